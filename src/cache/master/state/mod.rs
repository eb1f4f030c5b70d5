//! The state that all masters hold: namespace, mounts, lengths of blocks, recent operations.
//!
//! Rule: it changes only by [`State::apply`], which is total and deterministic, and either does a command or changes
//! nothing. Where blocks are and which workers live is not here: that is known to the leader alone (`registry`).
//! Nothing here waits, draws chance, reads a clock or does I/O.

mod blocks;
mod change;
mod check;
mod command;
mod contested;
mod describe;
mod extras;
mod hash;
mod image;
mod intents;
mod invariants;
mod lineage;
mod load;
mod mirror;
mod mounts;
mod offices;
mod path;
mod replaces;
mod restore;
mod retry;
mod shares;
mod shown;
mod stored;
#[cfg(test)]
mod tests;
mod through;
mod tree;
mod unstored;

pub use check::Broken;
pub use command::{Command, Outcome, Part, Reply, UfsEntry, UfsListing};
pub use image::DecodeError;
#[doc(hidden)]
pub use intents::Intent;
pub(crate) use intents::Stage;
#[doc(hidden)]
pub use mirror::Observation;
pub use mounts::Mount;
pub use offices::Standing;
pub use path::{FsPath, NAME_MAX, PATH_MAX};
#[doc(hidden)]
pub use replaces::{Digest, Replaceable};
pub use retry::{RETRY_CACHE_SIZE, Recorded};
pub(crate) use shown::ShownFile;
pub use through::{Effect, PERSISTENCE_DIR, Wanted};

use blocks::BlockMap;
pub(crate) use contested::CONTESTED_MAX;
use contested::Contested;
use extras::Extras;
use intents::Upgraded;
use lineage::Lineages;
use mounts::MountTable;
use offices::Offices;
use replaces::Replaces;
use retry::RetryCache;
use shares::Shares;
use through::WantedFiles;
use tree::{Inode, Kind, Stamp, Tree, block_count, block_length};

use crate::wire::{BlockId, FileInfo, FsError, FsResult, InodeId, Mark, OpId};

/// Everything that the journal builds.
#[derive(Debug, Clone)]
pub struct State {
    tree: Tree,
    mounts: MountTable,
    blocks: BlockMap,
    retries: RetryCache,
    offices: Offices,
    wanted: WantedFiles,
    lineages: Lineages,
    extras: Extras,
    shares: Shares,
    replaces: Replaces,
    contested: Contested,
    /// The parts of a backup that have been journaled so far.
    restoring: Vec<u8>,
    upgraded: Option<Upgraded>,
    /// Whether all masters speak protocol version 5.
    mirrors: bool,
    /// Whether a symbolic link on a local mount is uploaded.
    stores_links: bool,
    applied: u64,
}

/// A directory whose under-store is to be listed before a path can be judged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unloaded {
    /// Its path.
    pub dir: String,
    /// Where to list.
    pub url: String,
}

/// A file's facts and its blocks, each with its length in bytes.
pub type FileBlocks = (FileInfo, Vec<(BlockId, u64)>);

impl Default for State {
    fn default() -> Self {
        Self::new(RETRY_CACHE_SIZE)
    }
}

impl State {
    /// An empty root. `retries` bounds the retry cache, in operations; it must be the same at all masters.
    pub fn new(retries: usize) -> Self {
        Self {
            tree: Tree::new(),
            mounts: MountTable::default(),
            blocks: BlockMap::default(),
            retries: RetryCache::new(retries),
            offices: Offices::default(),
            wanted: WantedFiles::default(),
            lineages: Lineages::default(),
            extras: Extras::default(),
            shares: Shares::default(),
            replaces: Replaces::default(),
            contested: Contested::default(),
            restoring: Vec::new(),
            upgraded: None,
            mirrors: false,
            stores_links: false,
            applied: 0,
        }
    }

    /// Applies the command at journal index `index`, counted from 1. An index that is not above the last one is refused.
    pub fn apply(&mut self, index: u64, command: &Command) -> Reply {
        let mut freed = Vec::new();
        if index <= self.applied {
            let result = Err(FsError::Invalid(format!("journal index {index} is behind {}", self.applied)));
            return Reply { index, result, freed };
        }
        self.applied = index;

        let before = self.namespace_hashes();
        let result = match command {
            Command::Change { op, wall_ms, change } | Command::Through { op, wall_ms, change } => {
                if let Some(reply) = self.recall(*op) {
                    return reply;
                }
                // The leader expected a refusal, and an entry before this one has removed the reason. Not remembered: the client asks again.
                if self.is_upgraded() && matches!((command, self.effect(change)), (Command::Change { .. }, Ok(Some(_))))
                {
                    return Reply {
                        index,
                        result: Err(FsError::Unavailable("the under-store must change first".into())),
                        freed,
                    };
                }
                let at = Stamp { index, wall_ms: *wall_ms };
                let result = match command {
                    Command::Through { .. } => self.change_through((*op, at), change, &mut freed),
                    _ => self.change(at, change, &mut freed),
                };
                self.retries.record(*op, Recorded { index, result: result.clone() });
                result
            }
            Command::CommitBlock { block, length } => self.commit_block(*block, *length, &mut freed),
            Command::LoadUfs(listing) => self.load(index, listing, true, &mut freed),
            Command::Part(Part::Listing(listing)) => self.load(index, listing, false, &mut freed),
            Command::Part(Part::Copies(copies)) => Ok(self.copied(copies)),
            Command::Part(Part::Backup { offset, bytes, last }) => self.restore_part(index, (*offset, &bytes.0), *last),
            Command::Part(Part::Upgrade) => {
                self.upgraded.get_or_insert_default();
                Ok(Outcome::Done)
            }
            Command::Part(Part::Begin(intent)) => Ok(self.begin(intent)),
            Command::Part(Part::End(op)) => Ok(self.end(*op)),
            Command::Part(Part::Shadow(file)) => self.shadow(*file),
            Command::Part(Part::Adopt(path)) => self.adopt(path),
            Command::Part(Part::GuardUploads) => Ok(self.guard_uploads()),
            Command::Part(Part::MayReplace { file, versions }) => self.note_versions(*file, versions),
            Command::Part(Part::Supersede { file, object, wall_ms, block_size }) => {
                self.supersede(Stamp { index, wall_ms: *wall_ms }, *file, object, *block_size, &mut freed)
            }
            Command::Part(Part::MoveStore { path, url }) => self.move_store(path, url),
            Command::Part(Part::Mirror { stores_links }) => Ok(self.begin_mirroring(*stores_links)),
            Command::Part(Part::AttributedListing { listing, attributes, last }) => {
                self.load(index, listing, *last, &mut freed).inspect(|_| self.load_attributes(listing, attributes))
            }
            Command::Part(Part::Observed(observation)) => self.observe(observation),
            Command::Part(Part::Drop(inodes)) => Ok(self.drop_inodes(index, inodes, &mut freed)),
            Command::Part(Part::Contest(versions)) => Ok(self.contest(versions)),
            Command::Persisted { file, url, fingerprint } => self.persist(*file, url, fingerprint, &mut freed),
            Command::Office { name } => {
                self.offices.take(index, *name);
                Ok(Outcome::Done)
            }
            Command::Renumber { name } => {
                self.renumber(index, *name);
                Ok(Outcome::Done)
            }
            Command::UpdateMount { path, options } => self.update_mount(path, options),
            Command::Want { file } => self.want_anyway(*file),
            Command::Restore { image } => self.restore(index, &image.0),
        };

        let reply = Reply { index, result, freed };
        self.assert_applied(command, &reply, before);
        reply
    }

    /// What an operation answered, if it is one that was applied and is still remembered.
    pub fn recall(&self, op: OpId) -> Option<Reply> {
        let recorded = self.retries.recall(op)?;
        Some(Reply { index: recorded.index, result: recorded.result.clone(), freed: Vec::new() })
    }

    /// `stat`.
    pub fn stat(&self, path: &str) -> FsResult<FileInfo> {
        self.tree.walk(FsPath::parse(path)?).map(Inode::info)
    }

    /// The entries of a directory, by name.
    pub fn list(&self, path: &str) -> FsResult<Vec<FileInfo>> {
        let inode = self.tree.walk(FsPath::parse(path)?)?;
        let Some(children) = inode.children() else {
            return Err(FsError::NotADirectory(path.into()));
        };
        Ok(children.values().filter_map(|id| self.tree.get(*id)).map(Inode::info).collect())
    }

    /// The blocks of a file: all that its length makes, or, while it is written, those committed so far.
    pub fn blocks(&self, path: &str) -> FsResult<FileBlocks> {
        let inode = self.tree.walk(FsPath::parse(path)?)?;
        if inode.is_dir() {
            return Err(FsError::IsADirectory(path.into()));
        }
        Ok((inode.info(), self.blocks_of(inode)))
    }

    fn blocks_of(&self, inode: &Inode) -> Vec<(BlockId, u64)> {
        let mut blocks = self.shares.head(inode.id).to_vec();
        match inode.kind {
            Kind::Dir { .. } => {}
            Kind::File { completed: false, .. } => blocks.extend(self.blocks.of(inode.id, 0)),
            Kind::File { length, block_size, .. } => {
                let length = self.own_length(inode.id, length);
                let own = |sequence| (BlockId::new(inode.id, sequence), block_length(length, block_size, sequence));
                blocks.extend((0..block_count(length, block_size)).map(own));
            }
        }
        blocks
    }

    /// How many of a file's `length` bytes are in blocks of its own.
    fn own_length(&self, file: InodeId, length: u64) -> u64 {
        length.saturating_sub(self.shares.length(file))
    }

    /// Bytes of a committed block; none if no worker ever committed it or its file is gone.
    pub fn block_length(&self, block: BlockId) -> Option<u64> {
        self.blocks.get(block)
    }

    /// The first directory on the way to `path` whose under-store must be listed before anything can be said about
    /// `path`, or, if `listing`, about its entries. Ask again after each [`Command::LoadUfs`], until there is none.
    pub fn unloaded(&self, path: &str, listing: bool) -> FsResult<Option<Unloaded>> {
        let path = FsPath::parse(path)?;
        // A root mount can cover existing directories. What they hold is known only after those above them are listed.
        if let Some((parent, _)) =
            path.split().filter(|_| self.mounts.resolve(path).is_some_and(|(point, _)| point == "/"))
            && let Some(above) = self.unloaded(parent.as_str(), true)?
        {
            return Ok(Some(above));
        }
        let (inode, rest) = self.tree.descend(path)?;
        let (Kind::Dir { loaded: false, .. }, Some(ufs)) = (&inode.kind, &inode.ufs) else {
            return Ok(None);
        };
        if rest.is_empty() && !listing {
            return Ok(None);
        }
        let dir = match path.as_str().strip_suffix(rest).unwrap_or(path.as_str()) {
            "/" => "/",
            above => above.trim_end_matches('/'),
        };
        Ok(Some(Unloaded { dir: dir.into(), url: ufs.url.clone() }))
    }

    /// The mount that `path` lies on, with its mount point: the longest prefix.
    pub fn mount_of(&self, path: &str) -> FsResult<Option<(&str, &Mount)>> {
        Ok(self.mounts.resolve(FsPath::parse(path)?))
    }

    /// All mounts, by path.
    pub fn mounts(&self) -> impl Iterator<Item = (&str, &Mount)> {
        self.mounts.iter()
    }

    /// The name of the cluster that this journal is of; none before its first leader took office.
    pub fn cluster(&self) -> Option<u64> {
        self.offices.cluster()
    }

    /// What to tell others of this journal, which reaches `index`; none before the first leader took office.
    pub fn mark(&self, index: u64) -> Option<Mark> {
        self.offices.mark(index)
    }

    /// Whether what `mark` stands for is in this journal, which reaches `index`.
    pub fn judge(&self, mark: Mark, index: u64) -> Standing {
        self.offices.judge(mark, index)
    }

    /// The journal's entry at `index` is the first of another term.
    pub(crate) fn term_began(&mut self, index: u64) {
        self.offices.term_began(index);
    }

    /// How many leaders have taken office, as far as that is remembered.
    pub fn offices(&self) -> usize {
        self.offices.list().len()
    }

    /// Journal index of the last command; 0 before the first.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Number of files and directories, the root included.
    pub(crate) fn inode_count(&self) -> usize {
        self.tree.len()
    }

    /// Number of committed blocks.
    pub(crate) fn block_count(&self) -> usize {
        self.blocks.len()
    }

    /// Fingerprint of the whole state: equal after equal commands. Compare within one build only.
    pub fn state_hash(&self) -> u128 {
        let parts = [
            self.tree.hash(),
            self.mounts.hash(),
            self.blocks.hash(),
            self.retries.hash(),
            self.offices.hash(),
            self.wanted.hash(),
        ];
        let all = hash::of(&(self.applied, self.tree.next(), self.retries.capacity(), parts));
        all.wrapping_add(self.lineages.hash())
            .wrapping_add(self.extras.hash())
            .wrapping_add(self.shares.hash())
            .wrapping_add(self.replaces.hash())
            .wrapping_add(self.contested.hash())
            .wrapping_add(self.restoring.len() as u128)
            .wrapping_add(u128::from(self.mirrors) << 64)
            .wrapping_add(u128::from(self.stores_links) << 65)
            .wrapping_add(self.upgraded.as_ref().map_or(0, Upgraded::hash))
    }

    fn commit_block(&mut self, block: BlockId, length: u64, freed: &mut Vec<BlockId>) -> FsResult<Outcome> {
        if self.shares.block_length(block) == Some(length) {
            self.blocks.insert(block, length);
            return Ok(Outcome::Done);
        }
        let Some(inode) = self.tree.get(block.file()) else {
            if let Some(known) = self.shares.block_length(block) {
                return Err(FsError::Invalid(format!("block {} has {known} bytes, not {length}", block.0)));
            }
            freed.push(block);
            return Err(FsError::Unknown(format!("block {}", block.0)));
        };
        let Kind::File { length: file_length, block_size, completed } = inode.kind else {
            return Err(FsError::Invalid(format!("block {} belongs to a directory", block.0)));
        };
        let file_length = self.own_length(inode.id, file_length);
        let most = if completed { block_length(file_length, block_size, block.sequence()) } else { block_size };
        let legal = block.sequence() <= BlockId::SEQUENCE_MAX && length > 0;
        if !legal || length > most || (completed && length < most) {
            return Err(FsError::Invalid(format!("block {} of {length} bytes where {most} fit", block.0)));
        }
        match self.blocks.get(block) {
            Some(known) if known != length => {
                Err(FsError::Invalid(format!("block {} has {known} bytes, not {length}", block.0)))
            }
            Some(_) => Ok(Outcome::Done),
            None => {
                self.blocks.insert(block, length);
                Ok(Outcome::Done)
            }
        }
    }
}
