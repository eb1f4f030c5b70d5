//! HDFS as an under-store that is read.

use bytes::Bytes;

use super::{Hdfs, HdfsError, HdfsFile, HdfsUrl};
use crate::ufs::retry::{Retry, RetryPolicy};
use crate::ufs::{UfsEntry, UfsError, UfsFuture, UfsResult, UnderStore};

/// All HDFS that mounts name.
pub struct HdfsStore {
    hdfs: Hdfs,
    retry: Retry,
}

impl HdfsStore {
    /// Without open connections.
    pub fn new(retry: RetryPolicy) -> Self {
        Self { hdfs: Hdfs::default(), retry: Retry::new(retry) }
    }

    /// The bytes, if the file is of the version asked for before and after they are read.
    async fn part(&self, place: &HdfsUrl, expected: &str, offset: u64, length: u64) -> UfsResult<Bytes> {
        let url = place.to_string();
        let check = async || match self.hdfs.status(place).await {
            Ok(file) if fingerprint(&file) == expected => Ok(()),
            Ok(_) => Err(UfsError::Changed(url.clone())),
            Err(error) => Err(failed(&url, error)),
        };
        check().await?;
        let bytes = self.hdfs.read(place, offset, length).await.map_err(|error| failed(&url, error))?;
        check().await?;
        if bytes.len() as u64 != length {
            let reason = format!("{} bytes where {length} were asked for", bytes.len());
            return Err(UfsError::Malformed { url, reason });
        }
        Ok(bytes)
    }
}

/// Names one version of a file.
fn fingerprint(file: &HdfsFile) -> String {
    if file.is_dir() {
        String::new()
    } else {
        format!("{:x}-{:x}-{:x}", file.file_id, file.modification_time, file.length)
    }
}

fn entry(file: HdfsFile, name: String) -> UfsEntry {
    let (fingerprint, dir) = (fingerprint(&file), file.is_dir());
    UfsEntry { name, dir, length: if dir { 0 } else { file.length }, fingerprint, ..UfsEntry::default() }
}

fn failed(url: &str, error: HdfsError) -> UfsError {
    let (url, reason) = (url.to_owned(), error.to_string());
    match error {
        error if error.is_missing() => UfsError::NotFound(url),
        HdfsError::Refused { .. } => UfsError::Refused { url, reason },
        HdfsError::Silent(_) => UfsError::Unavailable { url, reason },
    }
}

impl UnderStore for HdfsStore {
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(async move {
            let place: HdfsUrl = dir.parse()?;
            let listed = async || self.hdfs.list(&place).await.map_err(|error| failed(dir, error));
            let found = self.retry.run(dir, listed).await?;
            Ok(found.into_iter().map(|file| (file.name.clone(), file)).map(|(name, file)| entry(file, name)).collect())
        })
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let place: HdfsUrl = url.parse()?;
            let found = async || self.hdfs.status(&place).await.map_err(|error| failed(url, error));
            Ok(entry(self.retry.run(url, found).await?, place.name().to_owned()))
        })
    }

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        Box::pin(async move {
            let place: HdfsUrl = url.parse()?;
            if length == 0 {
                return Ok(Bytes::new());
            }
            self.retry.run(url, async || self.part(&place, fingerprint, offset, length).await).await
        })
    }
}
