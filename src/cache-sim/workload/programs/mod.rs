//! What clients do, a program a file: what it makes first, what it does again and again, and what must be true in the end.
//!
//! All they ask is in the history and judged there. What a program checks besides holds whatever was interrupted, and whatever
//! was put back to an older state.

mod copies;
mod crowd;
pub(crate) mod edits;
mod jobs;
mod mix;
pub(super) mod neighbour;
mod reads;
mod reuses;
mod rewrites;
mod ring;
mod writes;

pub use jobs::made_of;

pub use crate::scenario::program::Program;

use stormglass_cache::fuse::Errno;

use super::user::User;
use crate::base::Stream;
use crate::oracle::FinalTree;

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

/// Names the file of each program.
macro_rules! registry {
    ($($program:ident in $file:ident,)+) => {
        impl Program {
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
    Mix in mix,
    Ring in ring,
    Copies in copies,
    Rewrites in rewrites,
    Crowd in crowd,
    Jobs in jobs,
    Reads in reads,
    Writes in writes,
    Edits in edits,
    Reuses in reuses,
}

/// The names directly in the directory `dir`, from a tree of everything.
fn entries<'t>(tree: &'t FinalTree, dir: &str) -> impl Iterator<Item = &'t str> {
    let below = format!("{dir}/");
    let names = tree.entries.iter().filter_map(move |(path, _)| path.strip_prefix(&below));
    names.filter(|name| !name.contains('/'))
}
