//! The released paths of the search.

pub mod campaign {
    pub use crate::cache::outcome::campaign::{Campaign, Record};
}

pub mod canary {
    use crate::cache::search::canary as own;
    pub use crate::cache::search::canary::{BUG, HOME, MOST};
    use crate::compat::scenario::Scenario;

    /// Whether the storms of a scenario can catch a canary.
    pub fn fits(scenario: &Scenario) -> bool {
        own::fits(&scenario.own())
    }
}

pub mod check {
    pub use crate::compat::check::*;
}

pub mod compare {
    pub use crate::cache::outcome::compare::*;
}

pub mod explain {
    pub use crate::harness::search::explain::{Fails, Part, explain};
}

pub mod shrink {
    pub use crate::cache::search::shrink::*;
}

pub mod signature {
    use crate::compat::outcome::Outcome;

    /// The name of a run's failure; none for a run that ended as declared.
    pub fn signature(outcome: &Outcome) -> Option<String> {
        crate::cache::outcome::signature::signature(&outcome.own())
    }
}
