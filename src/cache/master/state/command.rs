//! What the journal holds, and what applying it answers.
//!
//! A command carries everything that applying it needs, the proposing leader's wall clock included: masters that apply
//! the same commands in the same order hold the same state.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Intent, Observation, Replaceable};
use crate::wire::master::{Change, MasterAnswer, PosixChange};
use crate::wire::{Attributes, BlockId, FileInfo, FsResult, HiddenBytes, InodeId, MountOptions, OpId, UfsRef};

/// One entry of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A client's change, applied once per operation id.
    Change {
        /// The client's operation.
        op: OpId,
        /// The proposing leader's wall clock, milliseconds since the epoch.
        wall_ms: u64,
        /// What to do.
        change: Change,
    },
    /// A worker holds this block whole. Repeating it is harmless.
    CommitBlock {
        /// Which.
        block: BlockId,
        /// Bytes, at least 1.
        length: u64,
    },
    /// What a directory of an under-store holds. Repeating it is harmless.
    LoadUfs(UfsListing),
    /// A client's change that was made in the under-store already: what it moves lies elsewhere there.
    Through {
        /// The client's operation.
        op: OpId,
        /// The proposing leader's wall clock, milliseconds since the epoch.
        wall_ms: u64,
        /// What to do.
        change: Change,
    },
    /// A file is in its under-store.
    Persisted {
        /// Which.
        file: InodeId,
        /// Where. If the file belongs elsewhere by now, this is refused.
        url: String,
        /// Names the version.
        fingerprint: String,
    },
    /// A leader takes office, under a random name. Repeating it is harmless.
    Office {
        /// The name.
        name: u64,
    },
    /// A group of masters without metadata takes over that of a backup.
    Restore {
        /// An image of the state: [`State::encode`](super::State::encode).
        image: HiddenBytes,
    },
    /// As [`Self::Office`], for each later leader: the numbers of new files skip ahead. Its journal may be an older copy,
    /// and workers may hold blocks under the numbers that came next in another copy.
    Renumber {
        /// The office's name.
        name: u64,
    },
    /// `fs persist`: a complete file is to be written to its under-store. Repeating it is harmless.
    Want {
        /// Which.
        file: InodeId,
    },
    /// A piece of work that may not fit one entry.
    Part(Part),
    /// Sets options of a mount; its others stay. Repeating it is harmless.
    UpdateMount {
        /// The mount point.
        path: String,
        /// The options.
        options: MountOptions,
    },
}

/// A piece of work that may not fit one entry. Repeating one is harmless.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Part {
    /// Some entries of a directory. It counts as listed with the [`Command::LoadUfs`] that has the last ones.
    Listing(UfsListing),
    /// Copies of objects that a rename has made, and whose fingerprints differ. They count once the rename is journaled.
    Copies(Vec<(InodeId, UfsRef)>),
    /// Bytes of an image, as in [`Command::Restore`].
    Backup {
        /// How many came before; 0 begins again.
        offset: u64,
        /// The bytes.
        bytes: HiddenBytes,
        /// Whether the image is whole with them.
        last: bool,
    },
    /// All masters speak protocol version 2. This kind of entry and those after it need that.
    Upgrade,
    /// A delete or rename is about to begin in the under-store.
    Begin(Intent),
    /// It has been finished or undone there.
    End(OpId),
    /// An older version of this wanted file is about to come to its place in the under-store.
    Shadow(InodeId),
    /// All masters speak protocol version 4. This kind of entry and those after it need that.
    GuardUploads,
    /// The upload of a file may replace these objects too.
    MayReplace {
        /// Which.
        file: InodeId,
        /// The objects.
        versions: Vec<Replaceable>,
    },
    /// The object at the place of a file that is not stored replaces the file.
    Supersede {
        /// Which.
        file: InodeId,
        /// The object, or a directory.
        object: UfsEntry,
        /// The proposing leader's wall clock, milliseconds since the epoch.
        wall_ms: u64,
        /// Block size of the new file, in bytes, at least 1.
        block_size: u64,
    },
    /// The under-store of a mount lies elsewhere now.
    MoveStore {
        /// The mount point.
        path: String,
        /// Where.
        url: String,
    },
    /// The directory at this path, made through the cache, stands for its place in the under-store from now on. It stays listed.
    Adopt(String),
    /// All masters speak protocol version 5. This kind of entry and those after it need that.
    Mirror {
        /// Whether the masters' local under-stores can hold symbolic links.
        stores_links: bool,
    },
    /// As [`Self::Listing`], with the modes, owners and link targets of a local under-store.
    AttributedListing {
        /// Some entries of a directory.
        listing: UfsListing,
        /// By the name of their entry.
        attributes: BTreeMap<String, Attributes>,
        /// Whether the directory counts as listed with them.
        last: bool,
    },
    /// A directory or a stored file has other attributes or another fingerprint in its under-store, and the same content.
    Observed(Observation),
    /// The under-store no longer has these files and directories. Children come before their parents.
    Drop(Vec<InodeId>),
    /// An earlier leader began to destroy these objects, and its requests may still arrive.
    Contest(Vec<UfsRef>),
}

impl Command {
    /// The protocol version that added it.
    pub(crate) const fn version(&self) -> u16 {
        match self {
            Self::Part(Part::Listing(_) | Part::Copies(_) | Part::Backup { .. }) => 1,
            Self::Part(Part::Upgrade | Part::Begin(_) | Part::End(_) | Part::Shadow(_)) => 2,
            Self::Change { change: Change::Posix(PosixChange::Share { .. }), .. } => 3,
            Self::Part(Part::Mirror { .. } | Part::AttributedListing { .. } | Part::Observed(_) | Part::Drop(_)) => 5,
            Self::Part(Part::Contest(_)) => 5,
            Self::Part(_) => 4,
            _ => 1,
        }
    }

    /// What a trace calls it, if it is one stage of work that has several.
    pub(crate) const fn stage(&self) -> Option<&'static str> {
        Some(match self {
            Self::Change { change: Change::Posix(PosixChange::Share { .. }), .. } => "share",
            Self::Change { .. } => return None,
            Self::CommitBlock { .. } => "block",
            Self::LoadUfs(_) | Self::Part(Part::Listing(_) | Part::Adopt(_)) => "listing",
            Self::Part(Part::AttributedListing { .. } | Part::Observed(_) | Part::Drop(_)) => "listing",
            Self::Part(Part::Begin(_)) => "intent",
            Self::Part(Part::Copies(_)) => "copies",
            Self::Part(Part::Contest(_)) => "contest",
            Self::Through { .. } => "through",
            Self::Part(Part::End(_)) => "end",
            Self::Want { .. } | Self::Part(Part::Shadow(_) | Part::MayReplace { .. }) => "upload",
            Self::Persisted { .. } => "persisted",
            Self::Part(Part::Supersede { .. }) => "conflict",
            Self::Office { .. } | Self::Renumber { .. } => "term",
            Self::Restore { .. } | Self::Part(Part::Backup { .. }) => "restore",
            Self::UpdateMount { .. } | Self::Part(Part::MoveStore { .. }) => "mount",
            Self::Part(Part::Upgrade | Part::GuardUploads | Part::Mirror { .. }) => "upgrade",
        })
    }

    /// The client's operation that it is, if it is one.
    pub fn op(&self) -> Option<OpId> {
        match self {
            Self::Change { op, .. } => Some(*op),
            Self::Through { op, .. } => Some(*op),
            Self::CommitBlock { .. }
            | Self::LoadUfs(_)
            | Self::Office { .. }
            | Self::Part(_)
            | Self::Persisted { .. }
            | Self::Renumber { .. }
            | Self::Restore { .. }
            | Self::UpdateMount { .. }
            | Self::Want { .. } => None,
        }
    }
}

/// One listing of an under-store's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UfsListing {
    /// The directory's path in the namespace.
    pub dir: String,
    /// The location that was listed. If the directory stands for another one by now, the listing is refused.
    pub url: String,
    /// The proposing leader's wall clock, milliseconds since the epoch.
    pub wall_ms: u64,
    /// Block size of new files, in bytes, at least 1.
    pub block_size: u64,
    /// What was found. Names that cannot be names of inodes are passed over.
    pub entries: Vec<UfsEntry>,
}

/// One entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UfsEntry {
    /// Last part of the path.
    pub name: String,
    /// Whether it is a directory.
    pub dir: bool,
    /// Bytes of a file.
    pub length: u64,
    /// Location and version. A directory's fingerprint is ignored.
    pub ufs: UfsRef,
    /// Time of its last change, milliseconds since the epoch, if the under-store tells.
    pub mtime_ms: Option<u64>,
}

/// What a command did.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// Journal index at which it was applied; of a retried operation, the index of its first time.
    pub index: u64,
    /// The answer for who asked. An error changed nothing.
    pub result: FsResult<Outcome>,
    /// Blocks that belong to no file any more: workers that hold them are to drop them.
    pub freed: Vec<BlockId>,
}

/// The answer of a command that was carried out.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// Done; nothing to tell.
    Done,
    /// The inode that was made or completed.
    Info(FileInfo),
}

impl From<Outcome> for MasterAnswer {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Done => Self::Done,
            Outcome::Info(info) => Self::Info(info),
        }
    }
}

/// One line for the log.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change { op, change, .. } => write!(f, "{change:?} as {:x}.{}", op.client, op.seq),
            Self::Through { op, change, .. } => write!(f, "{change:?}, done below, as {:x}.{}", op.client, op.seq),
            Self::Persisted { file, url, .. } => write!(f, "Persisted {} at {url}", file.0),
            Self::CommitBlock { block, length } => write!(f, "CommitBlock {} of {length} bytes", block.0),
            Self::Office { name } => write!(f, "Office {name:x}"),
            Self::Renumber { name } => write!(f, "Renumber {name:x}"),
            Self::Want { file } => write!(f, "Want {}", file.0),
            Self::Part(Part::Listing(listing) | Part::AttributedListing { listing, .. }) => {
                write!(f, "{} entries of {}", listing.entries.len(), listing.dir)
            }
            Self::Part(Part::Mirror { .. }) => write!(f, "Mirror"),
            Self::Part(Part::Observed(observation)) => write!(f, "Observed {}", observation.inode.0),
            Self::Part(Part::Drop(inodes)) => write!(f, "Drop {} inodes", inodes.len()),
            Self::Part(Part::Contest(versions)) => write!(f, "Contest {} objects", versions.len()),
            Self::Part(Part::Copies(copies)) => write!(f, "{} copies", copies.len()),
            Self::Part(Part::Backup { offset, bytes, .. }) => write!(f, "Restore {bytes:?} at {offset}"),
            Self::Part(Part::Upgrade) => write!(f, "Upgrade"),
            Self::Part(Part::Begin(Intent { op, change, .. })) => {
                write!(f, "{change:?}, begun below, as {:x}.{}", op.client, op.seq)
            }
            Self::Part(Part::End(op)) => write!(f, "End of {:x}.{}", op.client, op.seq),
            Self::Part(Part::Shadow(file)) => write!(f, "Shadow {}", file.0),
            Self::Part(Part::Adopt(path)) => write!(f, "Adopt {path}"),
            Self::Part(Part::GuardUploads) => write!(f, "GuardUploads"),
            Self::Part(Part::MayReplace { file, versions }) => {
                write!(f, "{} may replace {} objects", file.0, versions.len())
            }
            Self::Part(Part::Supersede { file, object, .. }) => write!(f, "Supersede {} by {}", file.0, object.ufs.url),
            Self::Part(Part::MoveStore { path, .. }) => write!(f, "MoveStore {path}"),
            Self::UpdateMount { path, .. } => write!(f, "UpdateMount {path}"),
            Self::Restore { image } => write!(f, "Restore {image:?}"),
            Self::LoadUfs(listing) => write!(f, "LoadUfs {} with {} entries", listing.dir, listing.entries.len()),
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Ok(_) => write!(f, "done at {}", self.index),
            Err(e) => write!(f, "refused at {}: {e}", self.index),
        }
    }
}
