//! What clients, workers and operators ask a master, and what it answers.
#![expect(missing_docs, reason = "the doc of a variant names its fields")]

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{
    Attributes, BlockId, BlockInfo, FileInfo, FsResult, HiddenBytes, InodeId, Mark, MountInfo, MountOptions, OpId,
    TierUsage, WorkerAddress, WorkerId,
};

/// A request to a master's rpc port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MasterRequest {
    /// Is this the primary? Asked by clients that look for it (Alluxio's version service). Standbys answer `NotLeader`.
    /// `seen` is the latest that the asker was told of the journal.
    WhoLeads { seen: Option<Mark> },
    /// A change of the namespace, applied once per operation id.
    Change { op: OpId, change: Change },
    /// `stat`.
    Stat { path: String },
    /// The entries of a directory, by name. Loads them from the under-store at the first listing.
    List { path: String },
    /// The blocks of a file with their locations. Refused in safe mode.
    Blocks { path: String },
    /// Live workers with their space, for placing new blocks. Refused in safe mode.
    Workers,
    /// First contact of a worker: gives it an id.
    WorkerId { address: WorkerAddress },
    /// A worker's full state. Locations of the worker are replaced by `blocks`. `seen` as in `WhoLeads`.
    Register { worker: WorkerId, tiers: Vec<TierUsage>, blocks: Vec<BlockId>, seen: Option<Mark> },
    /// A worker is alive and changed.
    Heartbeat { worker: WorkerId, tiers: Vec<TierUsage>, added: Vec<BlockId>, removed: Vec<BlockId> },
    /// A worker holds a whole new block: its length is journaled, its location noted.
    CommitBlock { worker: WorkerId, block: BlockId, length: u64 },
    /// `fs masterInfo`, `journal quorum info`, `fsadmin report`: the facts from which the client prints its screen.
    QuorumInfo,
    /// See [`MasterRequest::QuorumInfo`].
    Report,
    /// Which of these blocks are in an under-store too, so that a worker may evict them.
    Persisted { blocks: Vec<BlockId> },
    /// All mounts by path. Clients of under-stores ask with `secrets`; everybody else gets the names of secret options only.
    Mounts { secrets: bool },
    /// `fsadmin backup`: all metadata, secrets of mounts included, as the content of a file.
    Backup,
    /// `fs ls`: what a listing shows of a file or directory, or with `entries` of all that a directory holds. Refused in safe
    /// mode.
    Describe { path: String, entries: bool },
    /// `fs free`: workers drop the blocks of a file that its under-store has too.
    Free { path: String },
    /// An operator's request.
    Admin(Admin),
    /// A read whose answer is a [`Page`].
    Query(Query),
}

/// Reads with POSIX attributes, and reads of what may not fit one frame.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// One file or directory.
    Stat { path: String },
    /// The entries of a directory whose names follow `after`. Pages are not one snapshot of it.
    List { path: String, after: String },
    /// Part of a backup. An offset of 0 takes a new one, and the answer gives its `id`.
    Backup { id: u64, offset: u64 },
    /// Where an inode is now. Since protocol version 2, as are those below.
    Locate { inode: InodeId },
    /// How much of the cache waits for uploads.
    Uploads,
    /// The files at and below `path` that are in the cache alone and not on their way to an under-store.
    CacheOnly { path: String },
    /// The stored files at and below `path` that their under-store lacks, from the inode behind `after`. Since release 0.1.6.
    #[doc(hidden)]
    Missing { path: String, after: Option<InodeId>, compare_again: bool },
    /// As [`Admin::Reload`], and answered with what the directory does not show. Since release 0.1.7.
    #[doc(hidden)]
    Reload { path: String },
    /// As [`Self::Reload`], and the cache gives up what may be the last copy of a file. Since protocol version 5.
    #[doc(hidden)]
    Repair { path: String },
}

impl MasterRequest {
    /// The protocol version that added it.
    pub(crate) fn version(&self) -> u16 {
        match self {
            Self::Change { change: Change::Posix(PosixChange::Share { .. }), .. } => 3,
            Self::Query(Query::Repair { .. }) => 5,
            Self::Query(Query::Locate { .. } | Query::Uploads | Query::CacheOnly { .. }) => 2,
            _ => 1,
        }
    }
}

/// The answer to a [`Query`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Page {
    /// To `Stat`.
    Inode(FileInfo, Attributes),
    /// To `List`, by name.
    Entries { entries: Vec<(Described, Attributes)>, more: bool },
    /// To `Backup`: the next bytes of `length` in all.
    Backup { id: u64, length: u64, bytes: HiddenBytes },
    /// To `Locate`; none if the inode is gone.
    Path(Option<String>),
    /// To `Uploads`: bytes that no worker may evict, whether an upload can free some, and a count that grows while uploads go on.
    Uploads { unstored: u64, pending: bool, steps: u64 },
    /// To `CacheOnly`: how many, and one of them.
    Files { count: u64, first: Option<String> },
    /// To `Missing`: how many files still wait for their comparison, and the next missing ones. The last page has none.
    #[doc(hidden)]
    Missing { unchecked: u64, files: Vec<MissingFile> },
    /// To `Reload`: how many entries of the under-store the directory does not show, and the first of them.
    #[doc(hidden)]
    Hidden { count: u64, entries: Vec<HiddenEntry> },
}

/// A file or directory of an under-store that the namespace does not show.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HiddenEntry {
    pub name: String,
    pub is_dir: bool,
    pub behind: Obstacle,
}

/// What keeps an entry of an under-store out of the namespace.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Obstacle {
    /// A directory has its name.
    Directory,
    /// A file or a symbolic link that is not stored has its name.
    UnstoredFile,
    /// Its name or its path is too long, or the name is not UTF-8, has a NUL, or is no part of a path.
    Name,
    /// It is a socket, a pipe, a device, or a link that the masters cannot keep.
    Kind,
}

/// A file that the journal counts as stored, and that its under-store lacks.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MissingFile {
    pub file: InodeId,
    pub path: String,
    pub lack: Lack,
    pub length: u64,
    /// Bytes of it that live workers have.
    pub cached: u64,
}

/// What an under-store has in place of a file.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Lack {
    /// Nothing.
    Removed,
    /// Another version, or a directory.
    Replaced,
}

/// Why a write-through `close` is unavailable and not worth a retry. The file is complete, so this is not a refusal.
pub const BLOCK_LOST: &str = "no worker has a block of the file, so it cannot reach its under-store";

/// What an operator asks the leader to do. The answer is `Done` once the work has begun.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Admin {
    /// `fs persist`: write a file to its under-store, whatever its write type.
    Persist { path: String },
    /// `journal quorum elect`: hand the leadership to the master at this journal address.
    Elect { address: String },
    /// `journal checkpoint`: take a snapshot.
    Checkpoint,
    /// `journal quorum remove`: take the unavailable master at this journal address out of the quorum. Answered when that is committed.
    Remove { address: String },
    /// `fs loadMetadata`: list a directory of an under-store again. Answered when what is new there is known.
    Reload { path: String },
    /// `fs updateMount`: set these options of a mount, such as new keys. Answered when that is committed.
    UpdateMount { path: String, options: MountOptions },
    /// The under-store of a mount lies at another URL now. Answered when that is committed. Since protocol version 4, as is the next.
    #[doc(hidden)]
    MoveStore { path: String, url: String },
    /// Every worker of the cluster has registered. Each has had its data directory since this time, in milliseconds since the epoch.
    #[doc(hidden)]
    AllWorkersPresent { since_ms: u64 },
}

/// A change that goes through the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// `mkdir`; with `recursive` makes the parents and accepts an existing directory.
    Mkdir { path: String, recursive: bool },
    /// Makes an empty, incomplete file; its parent must exist.
    Create { path: String, block_size: u64 },
    /// All blocks that `length` needs are committed: fixes it. A second time is `Invalid`, unless it is a retry.
    Complete { file: InodeId, length: u64 },
    /// POSIX `rename`: replaces an existing file, or an empty directory by a directory. Not across mounts.
    Rename { from: String, to: String },
    /// `unlink`, `rmdir`; with `recursive` a whole tree.
    Delete { path: String, recursive: bool },
    /// Attaches an under-store at a new path, at an empty directory, or at the root.
    Mount { path: String, url: String, read_only: bool, options: MountOptions },
    /// Detaches it and forgets everything below, without touching the under-store. Not the root, as in Alluxio.
    Unmount { path: String },
    /// Notes that a whole file is no more than these others, one after the other: it can be made again.
    Derive { path: String, inputs: Vec<String> },
    /// A change with POSIX attributes.
    Posix(PosixChange),
}

/// A change with POSIX attributes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PosixChange {
    /// As [`Change::Create`]; without a block size, as [`Change::Mkdir`]. A symbolic link is an empty file.
    Make { path: String, block_size: Option<u64>, attributes: Attributes },
    /// Sets the mode, owner and time that are given. The inode keeps its version.
    Set { path: String, attributes: Attributes, mtime_ms: Option<u64> },
    /// An incomplete file begins with the committed blocks of `from` that lie within its first `length` bytes. If `from` is `file`, it
    /// keeps that much of what it shares. It can be completed only if they are `pinned`. Since protocol version 3.
    Share { file: InodeId, from: InodeId, length: u64, pinned: bool },
}

impl PosixChange {
    /// What it does to names, without the attributes.
    pub fn plain(&self) -> Option<Change> {
        match self {
            Self::Make { path, block_size: Some(block_size), .. } => {
                Some(Change::Create { path: path.clone(), block_size: *block_size })
            }
            Self::Make { path, .. } => Some(Change::Mkdir { path: path.clone(), recursive: false }),
            Self::Set { .. } | Self::Share { .. } => None,
        }
    }
}

/// A file whose name begins so is the next content of another file. It is not persisted, and when it is renamed it takes over the
/// attributes of the file that it replaces.
pub const STAGING_PREFIX: &str = ".stormglass-new.";

/// A staged file whose name begins so has a lease: the leader removes the file once its mount has stopped asking for it
/// with [`Query::Locate`]. Mounts before release 0.1.7 neither make such names nor ask.
pub(crate) const LEASED_PREFIX: &str = ".stormglass-new.leased-";
/// How often a mount renews a lease.
pub(crate) const LEASE_RENEWAL: Duration = Duration::from_secs(5);
/// How long a lease lasts without a renewal.
#[doc(hidden)]
pub const LEASE: Duration = Duration::from_secs(30);

/// Whether a name, or the last part of a path, begins with [`STAGING_PREFIX`].
pub fn is_staged(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| name.starts_with(STAGING_PREFIX))
}

/// What comes back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterReply {
    /// Journal index that the answer reflects: of the change itself, or the read index. 0 where the journal plays no part.
    pub index: u64,
    /// Raft term of the master that answered.
    pub term: u64,
    /// The answer.
    pub result: FsResult<MasterAnswer>,
}

/// One arm per kind of request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MasterAnswer {
    /// To `WhoLeads`: this master's rpc address and those of all masters, and how far the journal is.
    Leader { address: String, masters: Vec<String>, mark: Option<Mark> },
    /// Done; nothing to tell.
    Done,
    /// To `Stat`, and to the changes that make an inode.
    Info(FileInfo),
    /// To `List`.
    Entries(Vec<FileInfo>),
    /// To `Blocks`.
    Blocks { info: FileInfo, blocks: Vec<BlockInfo> },
    /// To `Workers`.
    Workers(Vec<WorkerSummary>),
    /// To `WorkerId`.
    WorkerId(WorkerId),
    /// To `Register` and `Heartbeat`: what to do, and how far the journal is.
    Command(WorkerCommand, Option<Mark>),
    /// To `QuorumInfo`.
    Quorum(QuorumInfo),
    /// To `Report`.
    Report(ClusterReport),
    /// To `Persisted`.
    Persisted(Vec<BlockId>),
    /// To `Mounts`.
    Mounts(Vec<MountInfo>),
    /// To `Backup`.
    Backup(HiddenBytes),
    /// To `Describe`, by name.
    Described(Vec<Described>),
    /// To `Query`.
    Page(Page),
}

/// Most blocks in one [`WorkerCommand::Free`].
pub(crate) const FREE_MAX: usize = 10_000;

/// What a master tells a worker to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkerCommand {
    /// Nothing.
    Nothing,
    /// The id is unknown (a new leader, or counted as lost): get an id and register again with all blocks.
    Register,
    /// Drop these blocks: their files are gone.
    Free(Vec<BlockId>),
}

/// One row of the worker list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerSummary {
    /// Registration.
    pub id: WorkerId,
    /// Where it listens.
    pub address: WorkerAddress,
    /// Seconds since its last heartbeat.
    pub silent_s: u64,
    /// Space by level.
    pub tiers: Vec<TierUsage>,
}

/// What a listing shows beside a file's attributes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Described {
    /// The attributes.
    pub info: FileInfo,
    /// Entries of a directory, as far as they are loaded.
    pub children: u64,
    /// Bytes of a file that live workers have.
    pub cached: u64,
    /// Whether a file is on its way to its under-store.
    pub wanted: bool,
}

/// `journal quorum info`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumInfo {
    /// Journal address of the leader.
    pub leader: Option<String>,
    /// (journal address, available), sorted by address.
    pub members: Vec<(String, bool)>,
}

/// `fsadmin report summary`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterReport {
    /// Leader's rpc address.
    pub master: String,
    /// Leader's web port.
    pub web_port: u16,
    /// Leader's rpc port.
    pub rpc_port: u16,
    /// Version of the masters' software.
    pub version: String,
    /// Wall clock at start of this leader's process, milliseconds since the epoch.
    pub started_ms: u64,
    /// Milliseconds since then.
    pub uptime_ms: u64,
    /// Whether worker-dependent calls are refused still.
    pub safe_mode: bool,
    /// Journal addresses of all masters.
    pub journal: Vec<String>,
    /// (rpc address, is primary).
    pub masters: Vec<(String, bool)>,
    /// Workers that heartbeat.
    pub live: Vec<WorkerSummary>,
    /// Workers that stopped to.
    pub lost: Vec<WorkerSummary>,
}
