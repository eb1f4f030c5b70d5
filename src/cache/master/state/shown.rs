//! What the namespace shows of a directory tree in an under-store. A delete has named that, and nothing else.

use super::State;
use super::path::FsPath;
use super::tree::{Inode, Kind};
use crate::wire::{InodeId, UfsRef};

/// The entries at and below one path that the under-store may have.
#[derive(Debug, Default)]
pub(crate) struct ShownTree {
    pub files: Vec<ShownFile>,
    /// The URLs of the directories that nobody has listed, and that show no entry yet.
    pub unlisted: Vec<String>,
    /// The URLs of the other directories. Children come before their parents.
    pub directories: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct ShownFile {
    pub id: InodeId,
    pub url: String,
    /// None for a pending file, whose place may have an older version or an upload.
    pub object: Option<UfsRef>,
}

impl State {
    /// The tree at `top`. The upload of a file `may_have_landed` without a journal entry.
    pub(crate) fn shown_tree(&self, top: &str, may_have_landed: impl Fn(InodeId) -> bool) -> ShownTree {
        let mut tree = ShownTree::default();

        for inode in self.at_and_below(top) {
            let id = inode.id;
            let Some(url) = self.target(id) else { continue };

            match &inode.kind {
                Kind::Dir { children, loaded: false } if children.is_empty() => tree.unlisted.push(url),
                Kind::Dir { .. } => tree.directories.push(url),
                Kind::File { .. } if inode.ufs.is_some() || self.shadows(id) || may_have_landed(id) => {
                    tree.files.push(ShownFile { id, url, object: inode.ufs.as_deref().cloned() });
                }
                // A file that was never stored can only hide another program's object.
                Kind::File { .. } => {}
            }
        }
        tree.directories.reverse();
        tree
    }

    /// The directories at and below `top` that have entries, and still wait for their listing.
    pub(crate) fn partly_known_below(&self, top: &str) -> Vec<String> {
        let mut directories = self.at_and_below(top);
        directories.retain(|inode| matches!(inode.kind, Kind::Dir { loaded: false, .. }) && inode.has_children());

        // A rename can make a path too long to be listed.
        let paths = directories.iter().map(|inode| self.tree.path_of(inode.id));
        paths.filter(|path| FsPath::parse(path).is_ok()).collect()
    }

    /// Parents come before their children.
    pub(super) fn at_and_below(&self, top: &str) -> Vec<&Inode> {
        let top = FsPath::parse(top).and_then(|path| self.tree.walk(path));
        let mut open: Vec<&Inode> = top.into_iter().collect();
        let mut found = Vec::new();

        while let Some(inode) = open.pop() {
            let children = inode.children().into_iter().flat_map(|children| children.values());
            open.extend(children.filter_map(|id| self.tree.get(*id)));
            found.push(inode);
        }
        found
    }
}
