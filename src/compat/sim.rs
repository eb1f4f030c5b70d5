//! One run in detail: load a [`scenario`], [`run`] it, and read its [`outcome`].

use super::outcome::Outcome;
use super::progress::{Listener, Progress};
use super::prompt::{Asker, Prompt};
use super::scenario::Scenario;
use crate::cache::runner;
pub use crate::cache::runner::Options;

/// Runs a scenario in this thread, and judges it.
pub fn run(scenario: &Scenario, options: Options, progress: &mut dyn Progress) -> Outcome {
    runner::run(&scenario.own(), options, &mut Listener(progress)).into()
}

/// As [`run`], with steps that `prompt` gives one at a time.
pub fn run_interactively(
    scenario: &Scenario,
    options: Options,
    progress: &mut dyn Progress,
    prompt: &mut dyn Prompt,
) -> Outcome {
    runner::run_interactively(&scenario.own(), options, &mut Listener(progress), &mut Asker(prompt)).into()
}

/// Scenario files. [`Spec`](scenario::Spec) is the YAML as written, and [`Scenario`](scenario::Scenario) a spec whose manifests were read and
/// whose names were checked.
pub mod scenario {
    pub use self::load::load;
    pub use crate::cache::scenario::*;
    pub use crate::compat::fault::Fault;
    pub use crate::compat::scenario::{Scenario, Spec};
    pub use crate::compat::step::{Moment, Step};

    /// The faults of scenario files.
    pub mod fault {
        pub use crate::cache::scenario::fault::*;
        pub use crate::compat::fault::Fault;
        #[doc(hidden)]
        pub use crate::compat::fault_kind::FaultKind;
    }

    /// The steps of a scenario: wait, run a command, expect something, or inject a fault.
    pub mod step {
        pub use crate::cache::scenario::step::*;
        pub use crate::compat::step::{Moment, Step};
    }

    /// From files to a [`Scenario`] that can be run.
    pub mod load {
        use super::Scenario;
        use crate::cache::scenario::load as own;
        pub use crate::cache::scenario::load::{LoadError, Reader};

        /// Reads the scenario at `path` and its manifests.
        ///
        /// # Errors
        /// Every mistake that was found, each with its place and what to write instead.
        pub fn load(path: &str, read: Reader<'_>) -> Result<Scenario, LoadError> {
            own::load(path, read).map(Scenario::from)
        }

        /// The scenario that `text` holds, as if it had been read from `path`.
        ///
        /// # Errors
        /// As [`load`].
        pub fn parse(path: &str, text: String, read: Reader<'_>) -> Result<Scenario, LoadError> {
            own::parse(path, text, read).map(Scenario::from)
        }
    }

    /// The checks of a scenario beyond its form.
    pub mod check {
        use super::{Scenario, Spec};
        use crate::cache::scenario::check as own;
        pub use crate::cache::scenario::check::*;

        /// What exceeds the limits of a scenario.
        pub fn size(spec: &Spec) -> Vec<Problem> {
            own::size(&spec.own())
        }

        /// What is wrong with a spec, without its manifests.
        pub fn spec(path: &str, spec: &Spec) -> Vec<Problem> {
            own::spec(path, &spec.own())
        }

        /// The names that stand for no host.
        pub fn names(scenario: &Scenario) -> Vec<Problem> {
            own::names(&scenario.own())
        }

        /// What is wrong with its dataset.
        pub fn dataset(scenario: &Scenario) -> Vec<Problem> {
            own::dataset(&scenario.own())
        }

        /// What is wrong with its runtime.
        pub fn runtime(scenario: &Scenario) -> Vec<Problem> {
            own::runtime(&scenario.own())
        }
    }

    /// A spec as the file that a person would have written.
    pub mod text {
        pub use crate::cache::scenario::text::text;

        /// A spec as data, without what is at its default.
        pub fn value(spec: &super::Spec) -> serde_json::Value {
            crate::cache::scenario::text::value(&spec.own())
        }
    }

    /// The planted bug of a scenario, by its name in the registry.
    pub mod planted {
        pub use crate::cache::scenario::planted::{POSSIBLE, Planted};
    }
}

/// The result of one run.
pub mod outcome {
    pub use crate::cache::outcome::*;
    pub use crate::compat::outcome::Outcome;
}

/// Events of a run, reported while it goes on.
pub mod progress {
    pub use crate::cache::outcome::progress::*;
    pub use crate::compat::progress::{Both, Progress};
}

#[doc(hidden)]
pub mod cluster {
    use crate::base::Seed;
    pub use crate::cache::deployment::cluster::*;
    use crate::world::lab::Lab;

    pub fn build(lab: &Lab, scenario: &super::Scenario, seed: Seed) -> Cluster {
        crate::cache::deployment::cluster::build(lab, &scenario.own(), seed)
    }
}

#[doc(hidden)]
pub mod faults {
    pub use super::scenario::fault as kinds;
    use crate::cache::faults as own;
    pub use crate::cache::faults::*;
    use crate::world::engine::World;

    pub fn lacking(world: &dyn World, fault: &kinds::Fault) -> Option<String> {
        own::lacking(world, &fault.own())
    }

    pub fn left_out(world: &dyn World, scenario: &super::Scenario) -> Vec<String> {
        own::left_out(world, &scenario.own())
    }
}

#[doc(hidden)]
pub mod kubernetes {
    pub use crate::cache::deployment::kubernetes::*;
}

#[doc(hidden)]
pub mod prompt {
    pub use crate::cache::runner::prompt::Answer;
    pub use crate::compat::prompt::{Ask, Prompt};
}

#[doc(hidden)]
pub mod shell {
    pub use crate::cache::shell::*;
}

#[doc(hidden)]
pub mod storm {
    use super::scenario::{LoadError, Scenario, Spec};
    use crate::base::Seed;
    use crate::cache::storm as own;
    pub use crate::cache::storm::*;

    pub mod scene {
        pub use crate::cache::scenario::fault::scene::*;
    }

    pub fn can_bring(scenario: &Scenario, name: &str) -> bool {
        own::can_bring(&scenario.own(), name)
    }

    pub fn plan(scenario: &Scenario, seed: Seed) -> Result<Option<Scenario>, LoadError> {
        Ok(own::plan(&scenario.own(), seed)?.map(Scenario::from))
    }

    pub fn text(spec: &Spec) -> String {
        own::text(&spec.own())
    }
}

#[doc(hidden)]
pub mod story {
    pub use crate::cache::runner::{End, SLICE};
    pub use crate::compat::story::Story;
}

#[doc(hidden)]
pub mod watch {
    pub use crate::cache::runner::watch::*;
}

#[doc(hidden)]
pub mod workload {
    pub use crate::cache::workload::*;
}
