//! Writes an upload into the directory of uploads. It gets its name there only once it is whole and synced.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use stormglass_planted::Bug;

use super::folder::Folder;
use super::{changed, describe};
use crate::reserve;
use crate::rt::fs::{self, File, OpenOptions};
use crate::ufs::{TermFolder, UfsEntry, UfsError, UfsFuture, UfsWriter};

pub(super) struct Writer {
    url: String,
    term_folder: TermFolder,
    /// Both lead through the term's folder.
    path: String,
    part: String,
    file: File,
    length: u64,
}

impl Writer {
    pub async fn begin(term_folder: &TermFolder, folder: &Folder, url: &str, path: &str) -> io::Result<Self> {
        let path = folder.via(path);
        let part = format!("{path}.part");

        let _left_by_an_earlier_attempt = fs::remove_file(&part).await;
        let file = OpenOptions::new().write(true).create_new(true).open(&part).await?;
        Ok(Self { url: url.into(), term_folder: term_folder.clone(), path, part, file, length: 0 })
    }

    async fn finish(&self) -> io::Result<UfsEntry> {
        if !Bug::StoredFileUnsynced.is_planted() {
            self.file.sync_all().await?;
        }
        fs::rename(&self.part, &self.path).await?;
        Ok(describe(&self.path, &self.file.status().await?).await?.0)
    }

    fn outcome<T>(&self, done: io::Result<T>) -> Result<T, UfsError> {
        match done {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                self.term_folder.spoil();
                Err(UfsError::Unavailable { url: self.url.clone(), reason: super::FOLDER_GONE.into() })
            }
            done => changed(&self.url, done),
        }
    }
}

impl UfsWriter for Writer {
    fn write(&mut self, bytes: Bytes) -> UfsFuture<'_, ()> {
        Box::pin(async move {
            self.outcome(reserve::admit(&self.part, bytes.len() as u64).await)?;
            self.outcome(self.file.write_all_at(self.length, &bytes).await)?;
            self.length += bytes.len() as u64;
            Ok(())
        })
    }

    fn close(&mut self) -> UfsFuture<'_, UfsEntry> {
        Box::pin(async move { self.outcome(self.finish().await) })
    }

    fn abort(&mut self) -> UfsFuture<'_, ()> {
        Box::pin(async move { changed(&self.url, fs::remove_file(&self.part).await) })
    }
}
