//! What the operators' listings show beyond `stat`. Nothing is replicated for it, and nothing of it is promised.

use std::ops::Bound;

use super::State;
use super::path::FsPath;
use super::tree::Inode;
use crate::wire::master::Described;
use crate::wire::{Attributes, BlockId, FsError, FsResult};

/// One row, and the blocks of which some may be cached.
type Row = (Described, Vec<(BlockId, u64)>);

impl State {
    /// What stands at `path`, or with `entries` all that a directory holds, by name. What is cached, only the leader knows.
    pub fn describe(&self, path: &str, entries: bool) -> FsResult<Vec<Row>> {
        let inode = self.tree.walk(FsPath::parse(path)?)?;
        Ok(match inode.children().filter(|_| entries) {
            Some(children) => {
                children.values().filter_map(|id| self.tree.get(*id)).map(|inode| self.describe_one(inode)).collect()
            }
            None => vec![self.describe_one(inode)],
        })
    }

    /// At most `most` entries of a directory whose names follow `after`.
    pub(crate) fn describe_page(&self, path: &str, after: &str, most: usize) -> FsResult<Vec<(Row, Attributes)>> {
        let children =
            self.tree.walk(FsPath::parse(path)?)?.children().ok_or_else(|| FsError::NotADirectory(path.into()))?;
        let inodes = children
            .range::<str, _>((Bound::Excluded(after), Bound::Unbounded))
            .filter_map(|(_, id)| self.tree.get(*id));
        Ok(inodes.take(most).map(|inode| (self.describe_one(inode), self.extras.attributes(inode.id))).collect())
    }

    fn describe_one(&self, inode: &Inode) -> Row {
        let children = inode.children().map_or(0, |children| children.len() as u64);
        let wanted = self.wanted.contains(inode.id);
        (Described { info: inode.info(), children, cached: 0, wanted }, self.blocks_of(inode))
    }
}
