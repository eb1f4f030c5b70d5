//! Removes the entries of a local under-store.
//!
//! As in a bucket, a file and a directory are different entries: removing one of them never removes the other. A directory goes only
//! if it is empty.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use stormglass_planted::Bug;

use super::folder::Folder;
use super::names::{parent, settle, sync_dir};
use super::version::{fingerprint, identity, is_version};
use super::{LocalStore, describe};
use crate::rt::fs::unix::{self, Status, Type};
use crate::rt::fs::{self, FileKind};
use crate::ufs::Removal;

impl LocalStore {
    /// Removes the file at `path` if it is this version. Not synced.
    pub(super) async fn remove_version(&self, folder: &Folder, path: &str, version: &str) -> io::Result<Removal> {
        let Some(found) = file_at(path).await? else { return Ok(Removal::Gone) };

        let present = fingerprint(&found);
        if is_version(version, &present) || self.siblings.leads_to(version, &present) {
            let names: &[&str] = if found.links > 1 { &[path] } else { &[] };
            if self.minding_siblings(names, folder.remove(path, &identity(&found))).await? {
                return Ok(Removal::Gone);
            }
        }

        let Some(other) = file_at(path).await? else { return Ok(Removal::Gone) };
        Ok(Removal::Spared(describe(path, &other).await?.0))
    }
}

async fn file_at(path: &str) -> io::Result<Option<Status>> {
    match unix::link_status(path).await {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        found => Ok(Some(found?).filter(|found| found.kind != Type::Dir)),
    }
}

impl Folder {
    /// Removes a directory if it is empty, or with `is_tree` if it holds nothing but directories. Not synced.
    pub async fn remove_directory(&self, path: &str, is_tree: bool) -> io::Result<()> {
        let path = self.via(path);
        let removed = if is_tree { remove_empty_tree(&path).await } else { fs::remove_dir(&path).await };

        removed.or_else(|error| match error.kind() {
            ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty | ErrorKind::NotADirectory => Ok(()),
            _ => Err(error),
        })?;
        if Bug::RmdirRemovesFile.is_planted() {
            let _usually_gone = fs::remove_file(&path).await;
        }
        Ok(())
    }

    /// Makes the absence of these names durable, with one sync of each directory. A name that was free before needs that too, since
    /// an earlier attempt may have crashed.
    pub async fn settle_all(&self, paths: &[String]) -> io::Result<()> {
        if let [only] = paths {
            return settle(only, &self.root).await;
        }

        let mut directories = BTreeSet::new();
        for path in paths {
            let mut path = path.as_str();
            while path.len() > self.root.len() && directories.insert(parent(path)) {
                path = parent(path);
            }
        }
        for directory in directories.into_iter().rev() {
            sync_dir(directory).await?;
        }
        Ok(())
    }
}

/// Fails with `DirectoryNotEmpty` at the first entry that is no directory.
async fn remove_empty_tree(top: &str) -> io::Result<()> {
    if unix::link_status(top).await?.kind != Type::Dir {
        return Err(ErrorKind::NotADirectory.into());
    }
    let entries = match fs::read_dir(top).await {
        // It has a name that is not UTF-8.
        Err(error) if error.kind() == ErrorKind::InvalidData => return Err(ErrorKind::DirectoryNotEmpty.into()),
        entries => entries?,
    };

    for (name, _) in entries.iter().filter(|(_, kind)| *kind == FileKind::Dir) {
        Box::pin(remove_empty_tree(&format!("{top}/{name}"))).await?;
    }
    fs::remove_dir(top).await
}
