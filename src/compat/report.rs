//! Texts made from stored outcomes: for one run, for a sweep, and the small one that snapshots keep.
//!
//! Nothing here runs, reads or prints anything; a report is a function of outcomes.

use super::outcome::Outcome;
use crate::cache::report as own;
pub use crate::cache::report::{Paint, ci};
#[doc(hidden)]
pub use crate::cache::report::{campaign, engines, paint, table};

fn own_outcomes(outcomes: &[Outcome]) -> Vec<crate::cache::outcome::Outcome> {
    outcomes.iter().map(Outcome::own).collect()
}

/// The report of one run.
pub mod run {
    use super::{Outcome, Paint, own};
    pub use crate::cache::report::run::*;

    /// The whole report. `program` is the name of this program, for the command that reproduces the run.
    pub fn report(outcome: &Outcome, program: &str, paint: Paint) -> String {
        own::run::report(&outcome.own(), program, paint)
    }

    /// The end of the report: the verdict, the violations and the trace hash.
    pub fn ending(outcome: &Outcome, program: &str, paint: Paint) -> String {
        own::run::ending(&outcome.own(), program, paint)
    }

    /// The scenario, the seed and the verdict in one line.
    pub fn headline(outcome: &Outcome, paint: Paint) -> String {
        own::run::headline(&outcome.own(), paint)
    }
}

/// The summary of many runs.
pub mod sweep {
    use super::{Outcome, Paint, own, own_outcomes};

    /// The verdicts and the failures of these runs.
    pub fn summary(outcomes: &[Outcome], program: &str, paint: Paint) -> String {
        own::sweep::summary(&own_outcomes(outcomes), program, paint)
    }

    /// 0 if every run ended as declared, or else the exit code of the most severe verdict.
    pub fn exit_code(outcomes: &[Outcome]) -> u8 {
        own::sweep::exit_code(&own_outcomes(outcomes))
    }
}

/// The HTML report of one run.
pub mod page {
    use super::{Outcome, own};
    pub use crate::cache::report::page::*;

    /// The page of a run that `film` has followed.
    pub fn page(film: Film, outcome: &Outcome, program: &str) -> String {
        own::page::page(film, &outcome.own(), program)
    }
}

#[doc(hidden)]
pub mod failure {
    use super::{Outcome, own};
    pub use crate::cache::report::failure::File;
    use crate::compat::scenario::Scenario;

    /// The files of the failure folder `name`.
    pub fn files(name: &str, plan: &Scenario, outcome: &Outcome, program: &str) -> Vec<File> {
        own::failure::files(name, &plan.own(), &outcome.own(), program)
    }
}

#[doc(hidden)]
pub mod snapshot {
    use super::{Outcome, own, own_outcomes};
    use crate::compat::violation::Violation;

    /// The text that a snapshot test keeps of these runs.
    pub fn snapshot(outcomes: &[Outcome]) -> String {
        let mut text = String::new();

        for (released, outcome) in outcomes.iter().zip(own_outcomes(outcomes)) {
            // Stored snapshots name a later finding by the released variant that carries it.
            let names = released.violations.iter().map(Violation::name).collect();
            text += &own::snapshot::snapshot(&outcome, names);
        }
        text
    }
}
