//! What `shrink` and `explain` share.

use std::path::Path;

use super::run::Plain;
use super::timeout::Timeout;
use super::{os, upstream};
use crate::base::Seed;
use crate::driver::shell_word;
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
    #[arg(long, alias = "patience", value_name = "TIME", default_value = "5m")]
    pub timeout: Timeout,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Plain::Text)]
    pub format: Plain,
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

    /// The plan of a failure folder; any other path as it is. The folder of a whole hunt is refused, with the ways to
    /// give each of its failures to `command`.
    pub fn plan(&self, command: &str) -> Result<String, String> {
        let inside = failures::plan(Path::new(&self.failure));
        if inside.exists() {
            return Ok(inside.to_string_lossy().into_owned());
        }

        let folders = failure_folders(&self.failure);
        if folders.is_empty() {
            return Ok(self.failure.clone());
        }

        let mut error = format!("{} holds a whole hunt; name one failure:", self.failure);
        for folder in folders {
            error += &format!("\n  {} {command} {}", os::program(), shell_word(&folder));
        }
        Err(error)
    }
}

/// The failure folders at any depth, since each shard and each scenario of a hunt has a subfolder.
fn failure_folders(hunt: &str) -> Vec<String> {
    let mut folders = Vec::new();

    for file in os::yaml_files(hunt).unwrap_or_default() {
        if let Some(folder) = Path::new(&file).parent()
            && failures::plan(folder) == Path::new(&file)
        {
            folders.push(folder.to_string_lossy().into_owned());
        }
    }
    folders
}
