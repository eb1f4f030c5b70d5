//! The fuse client: POSIX operations on the cache as plain calls.
//!
//! | file | what |
//! |---|---|
//! | `fs` | [`Fuse`]: lookup, getattr, readdir, open, create, read, write, flush, fsync, release, rename, unlink, mkdir, rmdir, statfs |
//! | `errno` | errors as POSIX names them |
//! | `nodes` | node ids for names |
//! | `handles` | open files |
//! | `attrs` | attributes for a moment |
//! | `workers` | which worker to ask |
//! | `data` | what readers and writers share |
//! | `reader` | reads: workers, read-through, under-store |
//! | `direct` | reads of a local worker's block files |
//! | `writer` | writes: blocks to workers, then the length |
//! | `posix/` | what a kernel needs on top: attributes, links, and files that can be changed |

pub(crate) mod attrs;
pub(crate) mod data;
mod direct;
pub(crate) mod errno;
pub(crate) mod fs;
pub(crate) mod handles;
pub(crate) mod nodes;
pub mod posix;
pub(crate) mod reader;
pub mod workers;
pub(crate) mod writer;

pub use data::{DataCounters, DataTimes};
pub use errno::Errno;
pub use fs::{Attr, DirEntry, Entry, Fuse, FuseOptions, Opened, StatFs};
pub use handles::HandleId;
pub use nodes::NodeId;
pub use reader::{Piece, Source};
