//! The workload's directory on a mount, as one host's programs reach it. Every call is relative to the open directory, so none can
//! reach the bare mount point.

use std::collections::BTreeSet;
use std::io;

use stormglass_kernel::agent::{Agent, Fd, FileCall, Opening};
use stormglass_lab::base::HostId;

use super::model::Seen;
use crate::scenario::Durable;

/// Bytes of one read, and of one write.
const CHUNK: usize = 64 << 10;
/// No file of the workload is this long.
const LONGEST_FILE: usize = 16 << 20;

/// It closes its files when it is dropped.
pub struct Directory {
    agent: Box<dyn Agent>,
    fd: Fd,
    durable: Durable,
    pub daemon: HostId,
}

impl Directory {
    /// Opens the directory `name` below `path`, and makes it if it is missing.
    pub async fn open(agent: Box<dyn Agent>, path: &str, name: &str, durable: Durable) -> io::Result<Self> {
        let fd = Fd(agent.call(FileCall::Open(None, path, Opening::Directory)).await?);
        let daemon = agent.daemon_of(fd).ok_or_else(|| io::Error::other("it is on no FUSE mount"))?;
        let mut own = Self { agent, fd, durable, daemon };

        let opened = match own.open_file(name, Opening::Directory).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                match own.agent.call(FileCall::MakeDirectory(fd, name)).await {
                    Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
                    _ => own.sync(fd).await?,
                }
                own.open_file(name, Opening::Directory).await
            }
            other => other,
        };
        own.fd = opened?;
        own.agent.call(FileCall::Close(fd)).await?;
        Ok(own)
    }

    async fn open_file(&self, name: &str, opening: Opening) -> io::Result<Fd> {
        self.agent.call(FileCall::Open(Some(self.fd), name, opening)).await.map(Fd)
    }

    async fn sync(&self, fd: Fd) -> io::Result<()> {
        if self.durable == Durable::Fsync {
            self.agent.call(FileCall::Sync(fd)).await?;
        }
        Ok(())
    }

    pub async fn write(&self, name: &str, opening: Opening, mut bytes: &[u8]) -> io::Result<()> {
        let file = self.open_file(name, opening).await?;
        while !bytes.is_empty() {
            match self.agent.call(FileCall::Write(file, &bytes[..bytes.len().min(CHUNK)])).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => bytes = &bytes[written..],
            }
        }

        self.sync(file).await?;
        self.agent.call(FileCall::Close(file)).await?;
        if matches!(opening, Opening::Create) { self.sync(self.fd).await } else { Ok(()) }
    }

    pub async fn rename(&self, old: &str, new: &str) -> io::Result<()> {
        self.agent.call(FileCall::Rename(self.fd, old, new)).await?;
        self.sync(self.fd).await
    }

    pub async fn remove(&self, name: &str) -> io::Result<()> {
        self.agent.call(FileCall::Remove(self.fd, name)).await?;
        self.sync(self.fd).await
    }

    pub async fn look_at(&self, name: &str) -> Seen {
        match self.open_file(name, Opening::Read).await {
            Ok(file) => self.read(file).await.map_or_else(|error| Seen::Error(error.to_string()), Seen::Bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Seen::Absent,
            Err(error) => Seen::Error(error.to_string()),
        }
    }

    async fn read(&self, file: Fd) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let mut chunk = vec![0; CHUNK];
        while bytes.len() < LONGEST_FILE {
            match self.agent.call(FileCall::Read(file, &mut chunk)).await? {
                0 => break,
                len => bytes.extend(&chunk[..len]),
            }
        }

        self.agent.call(FileCall::Close(file)).await?;
        Ok(bytes)
    }

    pub async fn list(&self) -> io::Result<BTreeSet<String>> {
        /// In an entry of `getdents64`: where its length is, and where its name begins.
        const LENGTH: usize = 16;
        const NAME: usize = 19;

        let mut names = BTreeSet::new();
        let mut chunk = vec![0; CHUNK];
        loop {
            let len = self.agent.call(FileCall::List(self.fd, &mut chunk)).await?;
            if len == 0 {
                return Ok(names);
            }

            let mut entries = &chunk[..len];
            while entries.len() > NAME {
                let (entry, rest) = entries.split_at(u16::from_ne_bytes([entries[LENGTH], entries[LENGTH + 1]]).into());
                let name = entry[NAME..].split(|byte| *byte == 0).next().unwrap_or_default();
                names.insert(String::from_utf8_lossy(name).into());
                entries = rest;
            }
        }
    }
}
