//! FUSE, as in Linux's `fs/fuse`.
//!
//! The calls on disks resolve their paths without waiting. So `calls` sees each call first, and takes those that lead into a mount.
//!
//! | file | what |
//! |---|---|
//! | `wire` | the messages of the protocol |
//! | `connection`, `device` | the queues of requests, and `/dev/fuse` |
//! | `caller` | how a process waits for an answer, and what a signal or its end does to the request |
//! | `filesystem`, `inode` | the caches of names, attributes and pages |
//! | `turns` | the locks that order calls |
//! | `mounts` | `mount`, `umount`, and the mounts that a container shares with its node |
//! | `walk`, `calls` | which calls lead into a mount |
//! | `names`, `status`, `open`, `data`, `listing`, `locks` | those calls |

mod caller;
mod calls;
mod connection;
mod data;
mod device;
mod filesystem;
mod inode;
mod listing;
mod locks;
mod mapping;
mod mounts;
mod names;
mod open;
mod status;
mod turns;
mod walk;
mod wire;

pub use self::caller::Caller;
pub use self::device::FuseDevice;
pub use self::mounts::{Filesystems, Mount, MountList};
pub use self::open::FuseFile;
use crate::linux::{Error, Unsupported};

/// The error of a call that cannot follow its path into a mount. To use the directory below the mount would falsify the result.
pub const ON_A_MOUNT: Error = Unsupported("a path on a FUSE mount");
