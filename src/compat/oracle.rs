//! What the checks of a run have found: its [`Verdict`], its [`Violation`]s and its [`Coverage`].
//!
//! `src/cache/oracle/README.md` lists the invariants.

pub use super::judgement::{Judgement, judge};
pub use super::violation::Violation;
pub use crate::cache::oracle::*;

/// Declares the module of an oracle, whose checks give the released findings. `and` names one more item of that module.
macro_rules! oracles {
    ($($module:ident: $($check:ident),+ $(and $other:ident)?;)+) => {$(
        #[doc(hidden)]
        pub mod $module {
            $(pub use crate::cache::oracle::$module::$other;)?

            $(pub fn $check(record: &crate::cache::oracle::RunRecord) -> super::judge::Finding {
                crate::cache::oracle::$module::$check(record).into()
            })+
        }
    )+};
}

oracles! {
    agreement: check;
    bytes: check;
    converge: check, resources;
    corruption: check;
    durability: check;
    evicted: check;
    identity: check;
    leadership: check;
    linearizable: check and SCAN_CLIENT;
    liveness: completion, deadlock, leader, recovery;
    meta: determinism, effects, expectations;
    once: check;
    programs: check;
    restore: check;
    rows: check;
    secrets: check and Needles;
    stored: check;
}

#[doc(hidden)]
pub mod placed {
    use super::judge::Finding;
    use crate::cache::oracle::cluster::Placement;
    use crate::cache::oracle::{judge, placed};

    pub fn check(placements: &[Placement], finding: &mut Finding) {
        let mut own = judge::Finding::default();
        placed::check(placements, &mut own);

        let Finding { violations, checks, notes } = own.into();
        finding.violations.extend(violations);
        finding.checks += checks;
        finding.notes.extend(notes);
    }
}

#[doc(hidden)]
pub mod judge {
    pub use crate::cache::oracle::judge::OracleReport;
    pub use crate::compat::judgement::{Finding, Judgement, ORACLES, Oracle, judge};
}

#[doc(hidden)]
pub mod violation {
    pub use crate::compat::violation::Violation;
}
