//! Assessing manifests: the scenarios that stand for a standard set of failures, and the figures that their runs add up to.
//!
//! Nothing here runs, reads or prints anything.

mod backups;
mod conclusion;
mod failure;
mod figures;
mod known_losses;
mod manifests;
mod nodes;
mod settings;
mod setup;
mod tidy;
mod upstream;
mod why_lost;
mod workloads;

pub(crate) use self::conclusion::comparison;
pub use failure::Failure;
pub use figures::{Assessment, Configuration, Limits, Row};
pub use manifests::Manifests;
pub use setup::{Choices, Setup};
