//! The driver: sweeps, hunts, repeats, shards, merging, failure folders, shrinking and explaining, for every [`SystemUnderTest`].
//!
//! | module | job |
//! |---|---|
//! | `system` | the trait, and what passes through it |
//! | `execution` | runs on all cores; a sweep is a list of them |
//! | `hunt` | chooses runs by seed and from a corpus, within limits, and keeps a log to resume from |
//! | `boots` | ends a hunt whose system cannot boot |
//! | `enumeration` | a calm run, and then each fault at each of its sites |
//! | `header` | what identifies a hunt in its log |
//! | `repeat` | runs a seed again, and compares the two runs |
//! | `folder` | failure folders |
//! | `failure` | shrinks and explains one failure |
//! | `ext4` | says whether a failure shows on ext4 too |
//! | `merge` | joins hunts and shards |
//! | `command` | quotes the commands that reports print |
//! | `known` | lists of known bugs |
//! | `version` | the release and the build of the program |
//!
//! The algorithms behind it are in `harness::search`. Nothing here prints: what the user must hear of goes to the caller.

#![expect(clippy::disallowed_types, reason = "the driver runs outside of the simulation")]

mod boots;
mod command;
mod enumeration;
mod execution;
mod ext4;
mod failure;
mod folder;
mod header;
mod hunt;
mod known;
mod merge;
mod repeat;
mod system;
mod version;

#[cfg(test)]
mod tests;

pub use crate::harness::search::boots::{Boots, NoCopy};
pub use crate::harness::search::resident::{CopyRequest, Resident, Unanswered};
pub use crate::harness::sites::{Part, Party, Small, Survey, Surveyor, Terms, Try, UsualFailure};
pub use crate::harness::wording::{counted, counter};
pub use command::shell_word;
pub use enumeration::{Enumeration, SITES, Share, SiteCoverage};
pub use execution::{Execution, Finished, sweep};
pub use ext4::OnExt4;
pub use failure::{Effort, Failure, NearestPass, Need, Shrunk, save_plan};
pub use folder::{FailureFiles, File, Folders, Readme, report_shrunk};
pub use header::{Header, SystemKind};
pub use hunt::{Event, Hunt, Hunted, ROUND_SEED, hunt};
pub use known::read_known;
pub use merge::{LoggedHunt, Merged, find_hunts, merge};
pub use repeat::{Difference, REPEAT_EVERY, repeat};
pub use system::{Ending, Fingerprint, Input, Record, Run, Start, SystemUnderTest};
pub use version::{version, with_version};
