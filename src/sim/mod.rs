//! One run in detail: load a [`scenario`], [`run`] it, and read its [`outcome`].

mod fault_kind;
mod released_runner;

pub use crate::runner::{Options, run, run_interactively};

/// Scenario files. [`Spec`](scenario::Spec) is the YAML as written, and [`Scenario`](scenario::Scenario) a spec whose manifests were read and
/// whose names were checked.
pub mod scenario {
    /// The faults of scenario files.
    pub mod fault {
        pub use crate::scenario::fault::*;
        #[doc(hidden)]
        pub use crate::sim::fault_kind::FaultKind;
    }

    pub use crate::scenario::*;
}

/// The result of one run.
pub mod outcome {
    pub use crate::outcome::*;
}

/// Events of a run, reported while it goes on.
pub mod progress {
    pub use crate::outcome::progress::*;
}

#[doc(hidden)]
pub mod cluster {
    pub use crate::deployment::cluster::*;
}

#[doc(hidden)]
pub mod faults {
    pub use crate::faults::*;
    pub use crate::sim::scenario::fault as kinds;
}

#[doc(hidden)]
pub mod kubernetes {
    pub use crate::deployment::kubernetes::*;
}

#[doc(hidden)]
pub mod prompt {
    pub use crate::runner::prompt::*;
}

#[doc(hidden)]
pub mod shell {
    pub use crate::shell::*;
}

#[doc(hidden)]
pub mod storm {
    pub mod scene {
        pub use crate::scenario::fault::scene::*;
    }

    pub use crate::storm::*;
}

#[doc(hidden)]
pub mod story {
    pub use super::released_runner::Story;
    pub use crate::runner::{End, SLICE};
}

#[doc(hidden)]
pub mod watch {
    pub use crate::runner::watch::*;
}

#[doc(hidden)]
pub mod workload {
    pub use crate::workload::*;
}
