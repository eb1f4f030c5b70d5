//! What mounts, restores and revalidations do to the model.

use super::{Attr, Model, NOBODY, Undo, name_key, split, within};
use crate::oracle::evidence::{Import, ImportKind, Imported};

impl Model {
    /// Applies a change that no client made.
    pub(crate) fn import(&mut self, import: &Import) {
        let path = &import.path;
        self.undo.push(Undo::Mounts { protected: self.protected.clone(), read_only: self.read_only.clone() });
        match &import.kind {
            ImportKind::Mount { read_only, entries } => {
                self.mount(path, *read_only);
                self.make_directories(path, NOBODY);
                entries.iter().for_each(|entry| self.add(entry, import.index));
            }
            ImportKind::Restore { mounts, entries } => {
                mounts.iter().for_each(|(path, read_only)| self.mount(path, *read_only));
                entries.iter().for_each(|entry| self.add(entry, import.index));
            }
            ImportKind::Discover { entries } => {
                for entry in entries {
                    self.add(entry, import.index);
                }
            }
            ImportKind::Unmount => {
                self.protected.retain(|mount| mount != path);
                self.read_only.retain(|mount| mount != path);
                let _removed = self.cut(path, NOBODY);
            }
            ImportKind::Drop => {
                let _removed = self.cut(path, NOBODY);
            }
            ImportKind::Revalidate { length, directory, .. } => {
                // Only an empty directory may give way. The model keeps any other, so the loss of its entries is reported.
                if self.has_known_children(path) {
                    return;
                }

                let Some(old) = self.cut(path, NOBODY) else { return };
                // It hides the file that is added below.
                for entry in directory {
                    self.add(entry, import.index);
                }
                let length = length.unwrap_or(self.attr(old).length);
                self.add(&Imported { path: path.clone(), dir: false, length, completed: true, id: None }, import.index);
            }
        }
    }

    /// Whether `path` has entries that the masters must know. They may never have listed the others.
    fn has_known_children(&self, path: &str) -> bool {
        let Ok(node) = self.walk(path) else { return false };
        let mut children = self.nodes[node as usize].children.values().map(|child| self.attr(*child));

        children.any(|child| child.maker != NOBODY || child.id.is_some())
    }

    /// Whether the innermost mount of `path` is read-only.
    pub(super) fn is_read_only(&self, path: &str) -> bool {
        let mount = self.protected.iter().filter(|mount| within(path, mount)).max_by_key(|mount| mount.len());
        mount.is_some_and(|mount| self.read_only.contains(mount))
    }

    fn mount(&mut self, path: &str, read_only: bool) {
        self.protected.push(path.into());
        self.read_only.extend(read_only.then(|| path.into()));
    }

    /// What clients made at that path stays, and hides the entry.
    fn add(&mut self, entry: &Imported, index: u64) {
        let (parent, name) = split(&entry.path);
        let Ok(parent) = self.walk(parent) else { return };
        let unmodelled = self.passing.iter().any(|dir| within(&entry.path, dir));
        if unmodelled || !self.attr(parent).dir || self.walk(&entry.path).is_ok() {
            return;
        }
        let node = self.make(entry.dir, NOBODY, name_key(&entry.path) ^ index);
        self.set(node, Attr { length: entry.length, completed: entry.completed, ..*self.attr(node) });
        if let Some(id) = entry.id {
            self.bind(node, id);
        }
        self.link(parent, name, node);
    }
}
