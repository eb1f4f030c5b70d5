//! What every program that talks to masters shares, and the operators' commands.
//!
//! | file | what |
//! |---|---|
//! | `leader` | finds the primary among the configured masters |
//! | `core` | [`FileSystemClient`]: operation ids, retries, budgets |
//! | `pages` | its calls whose answers come in pages |
//! | `missing` | the stored files that an under-store lacks |
//! | `hidden` | the entries of an under-store that the cache does not show |
//! | `command/` | the caches' own programs: `goosefs fs ls /` |

pub mod leader;

pub mod core;

mod hidden;
mod missing;
mod pages;

pub mod command;

pub use command::{CommandError, Locate, OperatorCommand, Printed, run_line, run_words, run_words_in};
pub use core::{Audit, ClientOptions, FileSystemClient, NoAudit, Replied};
pub use leader::{Leader, LeaderFinder, LeaderTimes};
#[doc(hidden)]
pub use missing::MissingFiles;
