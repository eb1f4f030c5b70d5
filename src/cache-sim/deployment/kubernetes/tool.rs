//! The cache's command line in the pod of an operation, on the cache's own client.
//!
//! Differs: `setReplication` has nothing to set, for no job takes copies above a bound away.

use stormglass_cache::client::{ClientOptions, FileSystemClient};
use stormglass_cache::fuse::FuseOptions;
use stormglass_cache::fuse::workers::Workers;
use stormglass_cache::master::backup;
use stormglass_cache::wire::master::Admin;
use stormglass_cache::wire::worker::{UfsBlock, WorkerAnswer, WorkerRequest};
use stormglass_cache::wire::{BlockInfo, FsError, FsResult, WorkerAddress};
use stormglass_kube::fluid::probe::{Answer, Content, ProbeError};
use stormglass_kube::fluid::tool::CacheTool;

use super::images::Launch;
use crate::deployment::kubernetes::probe::count;
use crate::rt::fs;
use crate::rt::time::Duration;

/// Bytes asked for at once while loading.
const PIECE: u64 = 1 << 20;

/// How long a worker may take for them.
const PIECE_MAX: Duration = Duration::from_secs(30);

/// A client in a container.
pub struct ClientTool {
    client: FileSystemClient,
    workers: Workers,
    launch: Launch,
}

fn failed(command: &str, message: impl ToString) -> ProbeError {
    ProbeError::Failed { command: command.into(), message: message.to_string() }
}

impl ClientTool {
    /// A client of the masters that `options` name, in the container of `launch`.
    pub fn new(options: ClientOptions, launch: Launch) -> Self {
        let workers = Workers::new(None, FuseOptions::default().worker_refresh);
        Self { client: FileSystemClient::new(options), workers, launch }
    }

    /// All files at or below `path`, in order. With `sync`, each directory is listed again in its under-store.
    async fn files(&self, path: &str, sync: bool) -> Result<Vec<String>, FsError> {
        let (mut found, mut todo) = (Vec::new(), vec![path.to_owned()]);
        while let Some(path) = todo.pop() {
            if !self.client.stat(&path, self.client.deadline()).await?.dir {
                found.push(path);
                continue;
            }
            if sync {
                match self.client.admin(Admin::Reload { path: path.clone() }, self.client.deadline()).await {
                    // It lies on no under-store.
                    Ok(()) | Err(FsError::Invalid(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            let entries = self.client.list(&path, self.client.deadline()).await?;
            todo.extend(entries.into_iter().map(|entry| format!("{}/{}", path.trim_end_matches('/'), entry.name)));
        }
        found.sort();
        Ok(found)
    }

    /// Has so many workers cache each block of a file: one that fails is left out while others are there.
    async fn cache(&self, path: &str, copies: usize) -> FsResult<()> {
        let (info, blocks) = self.client.blocks(path, self.client.deadline()).await?;
        let mut start = 0;
        for block in &blocks {
            let from = info.ufs.clone().map(|source| UfsBlock { source, offset: start, length: block.length });
            start += block.length;
            let mut lacking = copies.saturating_sub(block.locations.len());
            let mut last = FsError::Io(format!("{path}: too few workers for {copies} copies"));
            for worker in self.workers.for_block(&self.client, block.id, self.client.deadline()).await? {
                let Some(from) = from.as_ref().filter(|_| lacking > 0 && !block.locations.contains(&worker)) else {
                    continue;
                };
                match self.read_through(&worker, block, from).await {
                    Ok(()) => lacking -= 1,
                    Err(error) => last = error,
                }
            }
            if lacking > 0 {
                return Err(last);
            }
        }
        Ok(())
    }

    /// Reads a block through a worker, which keeps it.
    async fn read_through(&self, worker: &WorkerAddress, block: &BlockInfo, from: &UfsBlock) -> FsResult<()> {
        let mut offset = 0;
        while offset < block.length {
            let length = PIECE.min(block.length - offset);
            let ufs = Some(from.clone());
            let request = WorkerRequest::Read { block: block.id, offset, length: length as u32, ufs };
            match self.workers.call(worker, request, PIECE_MAX).await? {
                WorkerAnswer::Data { data, .. } if data.len() as u64 == length => offset += length,
                _ => return Err(FsError::Io(format!("worker {worker} gave too little of block {}", block.id.0))),
            }
        }
        Ok(())
    }

    /// Writes a file of the container, aside first, with its directories. It is durable then: people delete what it is a copy of.
    async fn put(&self, file: &str, bytes: &[u8]) -> Result<(), String> {
        let real = self.launch.real(file)?;
        let dir = real.rsplit_once('/').map(|(dir, _)| dir).filter(|dir| !dir.is_empty()).unwrap_or("/");
        let written = async {
            fs::create_dir_all_synced(dir).await?;
            backup::save(&real, bytes).await
        };
        written.await.map_err(|error| format!("{file}: {error}"))
    }
}

impl CacheTool for ClientTool {
    fn exists<'a>(&'a self, path: &'a str) -> Answer<'a, bool> {
        Box::pin(async move {
            match self.client.stat(path, self.client.deadline()).await {
                Ok(_) => Ok(true),
                Err(FsError::NotFound(_)) => Ok(false),
                Err(error) => Err(failed("fs stat", error)),
            }
        })
    }

    fn load_metadata<'a>(&'a self, path: &'a str) -> Answer<'a, ()> {
        Box::pin(async move { self.files(path, true).await.map(drop).map_err(|error| failed("fs ls -R", error)) })
    }

    fn set_replication<'a>(&'a self, path: &'a str, _: u32) -> Answer<'a, ()> {
        Box::pin(async move {
            let found = self.client.stat(path, self.client.deadline()).await;
            found.map(drop).map_err(|error| failed("fs setReplication", error))
        })
    }

    fn load<'a>(&'a self, path: &'a str, replication: u32) -> Answer<'a, ()> {
        Box::pin(async move {
            for file in self.files(path, false).await.map_err(|error| failed("fs distributedLoad", error))? {
                let cached = self.cache(&file, replication as usize).await;
                cached.map_err(|error| failed("fs distributedLoad", error))?;
            }
            Ok(())
        })
    }

    fn backup<'a>(&'a self, file: &'a str) -> Answer<'a, ()> {
        Box::pin(async move {
            let bytes = self.client.backup(self.client.deadline()).await;
            let bytes = bytes.map_err(|error| failed("fsadmin backup", error))?;
            self.put(file, &bytes).await.map_err(|why| failed("fsadmin backup", why))
        })
    }

    fn count(&self) -> Answer<'_, Content> {
        Box::pin(async move { count(&self.client).await.map_err(|error| failed("fs count", error)) })
    }

    fn write<'a>(&'a self, file: &'a str, text: &'a str) -> Answer<'a, ()> {
        Box::pin(async move { self.put(file, text.as_bytes()).await.map_err(|why| failed("write", why)) })
    }
}
