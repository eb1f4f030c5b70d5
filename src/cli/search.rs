//! The arguments that `shrink` and `explain` share.

use std::time::Duration;

use super::{os, scenario};
use crate::base::Seed;
use crate::search::variants::Variants;

/// A failure, and how it is searched.
#[derive(Debug, clap::Args)]
pub struct Search {
    /// A failure folder, or a scenario file.
    pub failure: String,
    /// Random seed [default: the scenario's].
    #[arg(long, value_name = "N")]
    pub seed: Option<Seed>,
    /// Parallel runs [default: the number of cores].
    #[arg(long, value_name = "N")]
    jobs: Option<usize>,
    /// Wall-clock seconds after which one run is killed.
    #[arg(long = "timeout", alias = "patience", value_name = "SECONDS", default_value_t = 60)]
    patience: u64,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
}

impl Search {
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(os::cores)
    }

    pub const fn timeout(&self) -> Duration {
        Duration::from_secs(self.patience)
    }

    /// The variants of a scenario file; prints what is wrong with it.
    pub fn variants(&self, path: &str) -> Option<Variants> {
        os::or_error(Variants::new(scenario::open(path)?, self.seed, self.timeout()))
    }
}
