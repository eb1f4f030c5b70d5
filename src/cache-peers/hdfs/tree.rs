//! Names and files, as data.
//!
//! A file has a number of its own: whoever writes it goes on when its name changes, and nobody else may write it meanwhile.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};

use crate::base::Content;
use crate::web::body::FileBytes;

/// Why HDFS refuses, in Java's words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The exception, without its package.
    pub exception: &'static str,
    /// What it says.
    pub message: String,
}

/// What has a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Node {
    Dir,
    File(u64),
}

/// One file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    /// Its bytes.
    pub(super) bytes: FileBytes,
    /// How many.
    pub length: u64,
    /// Milliseconds since the epoch.
    pub mtime_ms: u64,
    /// Counts the contents that were seeded under its name.
    pub version: u64,
    /// Whether somebody writes it now.
    leased: bool,
}

impl File {
    /// All its bytes.
    pub fn content(&self) -> Bytes {
        self.bytes.range(0, self.length)
    }
}

/// All of it.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct HdfsTree {
    names: BTreeMap<String, Node>,
    files: BTreeMap<u64, File>,
    made: u64,
}

type Done<T> = Result<T, Refusal>;

fn refuse<T>(exception: &'static str, message: String) -> Done<T> {
    Err(Refusal { exception, message })
}

fn missing<T>(path: &str) -> Done<T> {
    refuse("FileNotFoundException", format!("File does not exist: {path}"))
}

/// Everything above a path but the root.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').skip(1).map(|(at, _)| &path[..at])
}

impl HdfsTree {
    /// Makes or replaces a file whose content follows from its path and version.
    pub fn seed(&mut self, path: &str, length: u64, mtime_ms: u64) {
        let version = self.file(path).map_or(1, |old| old.version + 1);
        let bytes = FileBytes::Seeded(Content::of(path, version));
        self.names.extend(parents(path).map(|dir| (dir.to_owned(), Node::Dir)));
        self.put(path, File { bytes, length, mtime_ms, version, leased: false });
    }

    /// Makes or replaces a file that holds these bytes.
    pub fn write(&mut self, path: &str, bytes: Bytes, mtime_ms: u64) {
        self.names.extend(parents(path).map(|dir| (dir.to_owned(), Node::Dir)));
        let (length, bytes) = (bytes.len() as u64, FileBytes::Written(bytes));
        self.put(path, File { bytes, length, mtime_ms, version: 1, leased: false });
    }

    fn put(&mut self, path: &str, file: File) -> u64 {
        self.made += 1;
        if let Some(Node::File(old)) = self.names.insert(path.to_owned(), Node::File(self.made)) {
            self.files.remove(&old);
        }
        self.files.insert(self.made, file);
        self.made
    }

    /// All files, by path.
    pub fn files(&self) -> impl Iterator<Item = (&str, &File)> {
        self.names.iter().filter_map(|(path, node)| match node {
            Node::File(id) => Some((path.as_str(), self.files.get(id)?)),
            Node::Dir => None,
        })
    }

    /// The files that were seeded and not written since, by path.
    pub fn seeded(&self) -> impl Iterator<Item = (&str, &File)> {
        self.files().filter(|(_, file)| matches!(file.bytes, FileBytes::Seeded(_)))
    }

    pub(super) fn node(&self, path: &str) -> Option<Node> {
        if path == "/" { Some(Node::Dir) } else { self.names.get(path).copied() }
    }

    /// A file by its path.
    pub fn file(&self, path: &str) -> Option<&File> {
        match self.node(path)? {
            Node::File(id) => self.files.get(&id),
            Node::Dir => None,
        }
    }

    pub(super) fn by_id(&self, id: u64) -> Option<&File> {
        self.files.get(&id)
    }

    /// What lies right below a directory: its name and what it is.
    pub(super) fn entries<'a>(&'a self, dir: &'a str) -> impl Iterator<Item = (&'a str, Node)> {
        let dir = dir.trim_end_matches('/');
        let below = self.names.range(format!("{dir}/")..format!("{dir}0"));
        below.filter_map(move |(path, node)| {
            let name = &path[dir.len() + 1..];
            (!name.is_empty() && !name.contains('/')).then_some((name, *node))
        })
    }

    pub(super) fn make_dirs(&mut self, path: &str) -> Done<bool> {
        let all: Vec<String> = parents(path).chain([path]).map(str::to_owned).collect();
        if let Some(file) = all.iter().find(|dir| matches!(self.node(dir), Some(Node::File(_)))) {
            return refuse("FileAlreadyExistsException", format!("Path is not a directory: {file}"));
        }
        self.names.extend(all.into_iter().filter(|dir| dir != "/").map(|dir| (dir, Node::Dir)));
        Ok(true)
    }

    /// Whether a file may be made there.
    pub(super) fn may_create(&self, path: &str, overwrite: bool) -> Done<()> {
        match self.node(path) {
            Some(Node::File(_)) if overwrite => self.may_append(path),
            Some(_) => refuse("FileAlreadyExistsException", format!("{path} already exists")),
            None => Ok(()),
        }
    }

    /// Makes an empty file for whoever writes it; gives its number.
    pub(super) fn create(&mut self, path: &str, overwrite: bool, now_ms: u64) -> Done<u64> {
        self.may_create(path, overwrite)?;
        let above = path.rsplit_once('/').map_or("", |(above, _)| above);
        if !above.is_empty() {
            self.make_dirs(above)?;
        }
        let bytes = FileBytes::Written(Bytes::new());
        Ok(self.put(path, File { bytes, length: 0, mtime_ms: now_ms, version: 1, leased: true }))
    }

    /// Whether somebody may write it now.
    pub(super) fn may_append(&self, path: &str) -> Done<()> {
        match self.file(path) {
            Some(file) if file.leased => {
                refuse("AlreadyBeingCreatedException", format!("Failed to APPEND_FILE {path}: it is being written"))
            }
            Some(_) => Ok(()),
            None => missing(path),
        }
    }

    /// Gives a file to whoever appends; gives its number.
    pub(super) fn lease(&mut self, path: &str) -> Done<u64> {
        self.may_append(path)?;
        let Some(Node::File(id)) = self.node(path) else { return missing(path) };
        self.files.entry(id).and_modify(|file| file.leased = true);
        Ok(id)
    }

    /// More of what is written.
    pub(super) fn extend(&mut self, id: u64, more: &[u8], now_ms: u64) -> Done<()> {
        let Some(file) = self.files.get_mut(&id) else {
            return refuse("LeaseExpiredException", "No lease: the file is gone".to_owned());
        };
        let held = std::mem::replace(&mut file.bytes, FileBytes::Written(Bytes::new())).range(0, file.length);
        // Without a copy, unless somebody reads it now: a journal grows by many small pieces.
        let mut all = BytesMut::from(held);
        all.extend_from_slice(more);
        (file.length, file.mtime_ms) = (all.len() as u64, now_ms);
        file.bytes = FileBytes::Written(all.freeze());
        Ok(())
    }

    /// Whoever wrote the file has ended.
    pub(super) fn release(&mut self, id: u64) {
        self.files.entry(id).and_modify(|file| file.leased = false);
    }

    pub(super) fn delete(&mut self, path: &str) -> bool {
        let below: Vec<String> = self.below(path);
        for path in &below {
            if let Some(Node::File(id)) = self.names.remove(path) {
                self.files.remove(&id);
            }
        }
        !below.is_empty()
    }

    /// At once, or not at all.
    pub(super) fn rename(&mut self, from: &str, to: &str) -> bool {
        let above = to.rsplit_once('/').map_or("", |(above, _)| above);
        let fits = above.is_empty() || self.node(above) == Some(Node::Dir);
        if self.node(from).is_none() || self.node(to).is_some() || !fits || to.starts_with(&format!("{from}/")) {
            return false;
        }
        for path in self.below(from) {
            if let Some(node) = self.names.remove(&path) {
                self.names.insert(format!("{to}{}", &path[from.len()..]), node);
            }
        }
        true
    }

    /// A path that exists, and all below.
    fn below(&self, path: &str) -> Vec<String> {
        let inside = format!("{}/", path.trim_end_matches('/'));
        let all = self.names.keys().filter(|name| *name == path || name.starts_with(&inside));
        all.cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_writes_a_file_goes_on_under_its_new_name_and_alone() {
        let mut tree = HdfsTree::default();
        let id = tree.create("/j/1.open", false, 5).unwrap();
        tree.extend(id, b"ab", 6).unwrap();
        assert!(tree.rename("/j/1.open", "/j/1.log"));
        let busy = tree.lease("/j/1.log").unwrap_err().exception;
        tree.extend(id, b"c", 7).unwrap();
        tree.release(id);
        let file = tree.file("/j/1.log").unwrap();
        assert_eq!((busy, file.bytes.range(0, 3)), ("AlreadyBeingCreatedException", Bytes::from_static(b"abc")));
        assert_eq!(tree.lease("/j/1.open").unwrap_err().exception, "FileNotFoundException");
        assert_eq!(tree.lease("/j/1.log"), Ok(id));
    }

    #[test]
    fn a_name_is_given_once() {
        let mut tree = HdfsTree::default();
        tree.seed("/a/b/c", 7, 0);
        assert_eq!(tree.create("/a/b/c", false, 0).unwrap_err().exception, "FileAlreadyExistsException");
        assert_eq!(tree.make_dirs("/a/b/c/d").unwrap_err().exception, "FileAlreadyExistsException");
        assert!(!tree.rename("/a", "/a/x") && !tree.rename("/x", "/y") && !tree.rename("/a/b/c", "/none/c"));
        assert!(tree.make_dirs("/z").unwrap() && tree.rename("/a", "/z/a"));
        assert_eq!(tree.entries("/z/a/b").collect::<Vec<_>>(), [("c", tree.node("/z/a/b/c").unwrap())]);
        assert_eq!(tree.entries("/").map(|(name, _)| name).collect::<Vec<_>>(), ["z"]);
        assert!(tree.delete("/z") && !tree.delete("/z") && tree.seeded().next().is_none());
    }
}
