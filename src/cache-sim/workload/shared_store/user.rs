//! The calls of the shared directory's user. They are not in the history.

use std::sync::Arc;

use stormglass_cache::client::{FileSystemClient, Printed, run_words};
use stormglass_cache::fuse::{Fuse, FuseOptions};
use stormglass_cache::wire::master::{Change, Described};
use stormglass_cache::wire::{FsError, FsResult};

use super::moves::{Command, Shown, View};
use crate::oracle::deadlines::TAKEOVER;
use crate::rt::time::timeout;

pub(super) struct User {
    client: Arc<FileSystemClient>,
}

impl User {
    pub const fn new(client: Arc<FileSystemClient>) -> Self {
        Self { client }
    }

    /// The mount points that take writes.
    pub async fn writable_mounts(&self) -> FsResult<Vec<String>> {
        let mounts = self.client.mounts(false, self.client.deadline()).await?;
        Ok(mounts.into_iter().filter(|mount| !mount.read_only).map(|mount| mount.path).collect())
    }

    /// Lists each directory above `path`, and makes those below `root` that a restore has taken away.
    ///
    /// No later command then finds a directory unlisted, so none shows an entry that its user has not seen.
    pub async fn enter(&self, root: &str, path: &str) -> FsResult<()> {
        let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
        let mut names: Vec<String> = Vec::new();

        for end in ends {
            let directory = &path[..end.max(1)];
            let name = directory.rsplit('/').next().unwrap_or_default();

            if end > root.len() && !names.iter().any(|known| known == name) {
                self.change(Change::Mkdir { path: directory.into(), recursive: false }).await?;
            }
            if end < path.len() {
                names = self.client.list_pages(directory, |row, _| row.info.name).await?;
            }
        }
        Ok(())
    }

    /// Everything below the directory `top`.
    pub async fn look(&self, top: &str) -> FsResult<View> {
        let mut view = View::new();
        let mut open = vec![String::new()];

        while let Some(prefix) = open.pop() {
            let directory = format!("{top}/{prefix}");
            for row in self.client.list_pages(directory.trim_end_matches('/'), |row, _| row).await? {
                let path = format!("{prefix}{}", row.info.name);
                if row.info.dir {
                    open.push(format!("{path}/"));
                }
                view.insert(path, shown(&row));
            }
        }
        Ok(view)
    }

    /// Runs a command in the directory `top`. Returns whether it has had a definite answer.
    pub async fn run(&self, top: &str, command: &Command) -> bool {
        let at = |path: &String| format!("{top}/{path}");

        let answer = match command {
            Command::Mkdir(path) => self.change(Change::Mkdir { path: at(path), recursive: false }).await,
            Command::Touch(path) => self.touch(&at(path)).await,
            Command::Unlink(path) | Command::Rmdir(path) => {
                self.change(Change::Delete { path: at(path), recursive: false }).await
            }
            Command::RemoveTree(path) => self.change(Change::Delete { path: at(path), recursive: true }).await,
            Command::Rename { from, to } => self.change(Change::Rename { from: at(from), to: at(to) }).await,
            Command::LoadMetadata => return self.load_metadata(top).await.status == 0,
        };
        !answer.as_ref().is_err_and(FsError::retryable)
    }

    pub async fn load_metadata(&self, top: &str) -> Printed {
        let words = ["alluxio", "fs", "loadMetadata", "-R", top].map(str::to_owned);
        run_words(&words, &self.client).await
    }

    /// The file stays empty, so it takes no room from the other clients and cannot lose a block.
    async fn touch(&self, path: &str) -> FsResult<()> {
        let file = self.client.create(path, FuseOptions::default().block_size, self.client.deadline()).await?;
        self.client.complete(file.id, 0, self.client.deadline()).await.map(drop)
    }

    async fn change(&self, change: Change) -> FsResult<()> {
        self.client.change(change, self.client.deadline()).await.answer().map(drop)
    }
}

/// The length of a file, and up to `size` bytes from its start. None if they do not come promptly.
pub(super) async fn read(fuse: &Fuse, path: &str, size: u64) -> Option<(u64, Vec<u8>)> {
    let open = fuse.open(fuse.node(path).ok()?, libc::O_RDONLY).await.ok()?;
    let bytes = timeout(TAKEOVER, fuse.read(open.handle, 0, size)).await;
    let _a_reader_has_nothing_to_flush = fuse.release(open.handle).await;

    Some((open.info.length, bytes.ok()?.ok()?.into()))
}

fn shown(row: &Described) -> Shown {
    if row.info.dir {
        Shown::Directory
    } else if row.info.ufs.is_some() {
        Shown::StoredFile { length: row.info.length }
    } else {
        Shown::UnstoredFile { is_pending: row.wanted }
    }
}
