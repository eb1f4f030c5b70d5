//! Simulated disks: what is written is visible at once, and durable only after a sync.
//!
//! The model `posix` is that of ALICE (Pillai et al., OSDI '14). Until synced, each 512-byte sector, each file length and each
//! change of a directory reaches the platter or not. A rename is one change: it leaves the old name or the new, never neither.
//! A file's sync says nothing about its name. The model `ext4` adds the order of a journal. A power loss leaves one of those
//! states; a killed process loses nothing, because the page cache survives.
//!
//! | file | what |
//! |---|---|
//! | `content.rs`, `ranges.rs` | the pages of one file, and the bytes that take space |
//! | `history.rs` | the undo log of a file's unsynced changes |
//! | `file.rs` | one file, and what a crash leaves of it |
//! | `fs/` | one file system: directories, names and space; which of their changes are durable |
//! | `flusher.rs` | when changes become durable without a sync |
//! | `crash.rs` | who decides what a crash leaves: chance, or all states one by one |
//! | `device.rs` | how long things take: one queue per device |
//! | `fault.rs` | injected faults and the proof that they acted |
//! | `disks.rs` | all disks of a world: mounts, power loss, volumes; the harness's door |
//! | `files.rs` | the same as `rt`'s backend: handles and the file calls |
//! | `status.rs` | what guests need besides: inodes, links, modes and times |
//! | `page_cache.rs` | what the kernel needs for holes, mappings and partial syncs |
//! | `undone.rs` | what programs and power losses have done to each file, for the reports |
//! | `watched.rs` | a disk that holds an under-store |
//! | `store_calls.rs` | the calls on such a disk, one by one |
//!
//! Not modelled: the loss of modes and times in a crash, the space of metadata, and writeback under memory pressure.

mod content;
mod crash;
mod device;
mod disks;
mod drive;
mod fault;
mod file;
mod files;
mod flusher;
mod fs;
mod history;
pub(crate) mod page_cache;
mod numbered_states;
mod ranges;
mod status;
mod store_calls;
mod undone;
mod watched;
#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use self::fs::ExtendedAttributes;
pub use crash::{ByStream, CrashStates, FileSystemKind, Newest, Oldest, Survival};
pub use device::Timing;
pub use disks::{DiskConfig, DiskError, DiskId, DiskImage, Disks};
pub use fault::{DiskFault, FaultId, Odds, Pages};
pub use fs::FileSystem;
#[doc(hidden)]
pub use status::{Attributes, FileId, Status};
pub(crate) use store_calls::{StoreCall, stepped_line};
pub(crate) use undone::FileCall;
pub use undone::Undone;

/// Bytes that a disk writes all or not at all.
pub const SECTOR: usize = 512;

/// Bytes of a page of the page cache, and of a block of ext4.
const PAGE: usize = 4096;
