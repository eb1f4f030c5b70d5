//! What `shrink` and `explain` share.

use std::path::Path;

use super::timeout::Timeout;
use super::{os, upstream};
use crate::base::Seed;
use crate::harness::search::failures;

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
    /// Wall-clock time after which one run is killed, such as 90s or 20m.
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "60s")]
    pub timeout: Timeout,
    /// Print no progress.
    #[arg(long, short)]
    pub quiet: bool,
    #[command(flatten)]
    pub upstream: upstream::Flag,
}

impl Search {
    pub fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(os::cores)
    }

    /// The plan of a failure folder; any other path as it is.
    pub fn plan(&self) -> String {
        let inside = failures::plan(Path::new(&self.failure));
        if inside.exists() { inside.to_string_lossy().into_owned() } else { self.failure.clone() }
    }
}
