//! What containers of applications run: a small shell and the usual programs, over the files that the container sees.
//!
//! | module | what |
//! |---|---|
//! | `shell`, `glob` | what a container adds to `sim::shell`: builtins, redirections and file name patterns |
//! | `commands` | `ls`, `du`, `cp`, `cat`, `md5sum` and their like |
//! | `tree`, `output` | files and output, as programs see them |
//! | `node_tree`, `fuse_tree`, `disk_tree` | the files of a container: its own, its volumes, what is mounted there |
//!
//! Output and errors are coreutils' (a container whose image is busybox prints the same). Rule: files go through in
//! chunks, and every wait is one that the device, the network or `sleep` asked for; computing takes no time.

mod commands;
mod disk_tree;
mod errors;
mod fuse_tree;
mod glob;
mod meter;
mod node_tree;
mod output;
mod shell;
mod tree;

#[cfg(test)]
mod memory;
#[cfg(test)]
mod tests;

pub(crate) use meter::POD_CALL;
pub use node_tree::NodeTree;
pub use output::{Captured, Io, Out};
pub use shell::Shell;
