//! What clients do, a program a file: what it makes first, what it does again and again, and what must be true in the end.
//!
//! All they ask is in the history and judged there. What a program checks besides holds whatever was interrupted, and whatever
//! was put back to an older state.

mod copies;
mod crowd;
pub(super) mod edits;
mod jobs;
mod mix;
mod reads;
mod rewrites;
mod ring;
mod writes;

pub use jobs::made_of;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::user::User;
use crate::base::Stream;
use crate::oracle::FinalTree;
use crate::stack::fuse::Errno;

/// A program.
trait Work {
    /// Makes what it works on; whoever is started again does so again. Errors are part of life.
    async fn set_up(user: &User<'_>) -> Result<(), Errno>;

    /// Does the next thing.
    async fn step(user: &User<'_>, dice: &mut Stream) -> Result<(), Errno>;

    /// Whether what it left below `root`, the directory of the work, is what it must leave, or what is wrong; none if it
    /// promises nothing of the kind.
    fn check(root: &str, tree: &FinalTree) -> Option<Result<(), String>> {
        let _ = (root, tree);
        None
    }
}

/// Lists the programs.
macro_rules! registry {
    ($($(#[$doc:meta])* $program:ident = $name:literal in $file:ident,)+) => {
        /// A workload that one client runs in a loop.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        #[serde(rename_all = "snake_case")]
        pub enum Program {
            $($(#[$doc])* $program,)+
        }

        impl Program {
            /// All of them.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$program),+];

            /// Its name in scenario files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$program => $name,)+
                }
            }

            pub(super) async fn set_up(self, user: &User<'_>) -> Result<(), Errno> {
                match self {
                    $(Self::$program => $file::Program::set_up(user).await,)+
                }
            }

            pub(super) async fn step(self, user: &User<'_>, dice: &mut Stream) -> Result<(), Errno> {
                match self {
                    $(Self::$program => $file::Program::step(user, dice).await,)+
                }
            }

            /// Whether what it left below `root`, the directory of the work, is what it must leave, or what is wrong; none
            /// if it promises nothing of the kind.
            pub fn check(self, root: &str, tree: &FinalTree) -> Option<Result<(), String>> {
                match self {
                    $(Self::$program => $file::Program::check(root, tree),)+
                }
            }
        }
    };
}

registry! {
    /// Random operations, weighted by `mix`, on a small set of shared paths.
    Mix = "mix" in mix,
    /// Renames one entry around a ring of names; exactly one of the names must exist.
    Ring = "ring" in ring,
    /// Reads whole under-store files twice in a row; the second read should hit the cache.
    Copies = "copies" in copies,
    /// Rewrites a few shared files with varying lengths, and reads other clients' writes.
    Rewrites = "rewrites" in rewrites,
    /// Changes and lists one directory with many entries.
    Crowd = "crowd" in crowd,
    /// Derives files from other files and records their lineage with the masters.
    Jobs = "jobs" in jobs,
    /// Only reads pieces of under-store files.
    Reads = "reads" in reads,
    /// Only writes new files, into a directory of its own.
    Writes = "writes" in writes,
    /// Appends, overwrites, truncates, links and renames as the kernel does it, and compares what it reads with a model.
    Edits = "edits" in edits,
}

/// The names directly in the directory `dir`, from a tree of everything.
fn entries<'t>(tree: &'t FinalTree, dir: &str) -> impl Iterator<Item = &'t str> {
    let below = format!("{dir}/");
    let names = tree.entries.iter().filter_map(move |(path, _)| path.strip_prefix(&below));
    names.filter(|name| !name.contains('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_scenario_files() {
        for program in Program::ALL {
            assert_eq!(serde_json::to_value(program).ok(), Some(program.name().into()));
        }
    }
}
