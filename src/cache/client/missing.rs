//! Asks the leader which stored files their under-store lacks, and words the answer for an operator.

use std::collections::BTreeSet;

use super::core::{FileSystemClient, nonsense};
use crate::rt::time::{Duration, Instant, sleep};
use crate::wire::master::{Lack, MissingFile, Page, Query};
use crate::wire::{FsError, FsResult, InodeId};

/// What every release without [`Query::Missing`] calls itself. Such a master closes the connection at that query.
const RELEASES_WITHOUT_QUERY: &str = "0.1.0";
/// Between two questions while the leader compares.
const POLL: Duration = Duration::from_millis(200);
/// How long the comparison may stand still before its result so far is taken.
const STALL_MAX: Duration = Duration::from_secs(10);

/// What the leader's comparison has found below one path.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct MissingFiles {
    /// In the order of their paths.
    files: Vec<MissingFile>,
    /// How many files the leader could not compare.
    unchecked: u64,
}

impl FileSystemClient {
    /// Waits for the leader's comparison of the files at and below `path`. With `compare_again`, earlier results do not count.
    ///
    /// # Errors
    /// `Unknown` if the leader is of a release that does not compare.
    #[doc(hidden)]
    pub async fn missing_files(&self, path: &str, compare_again: bool) -> FsResult<MissingFiles> {
        if self.report(self.deadline()).await?.version == RELEASES_WITHOUT_QUERY {
            return Err(FsError::Unknown("request: the leader does not compare files; upgrade the masters".into()));
        }

        let (mut unchecked, mut page) = self.missing_page(path, None, compare_again).await?;
        let mut progressed = Instant::now();
        while unchecked > 0 && progressed.elapsed() < STALL_MAX {
            sleep(POLL).await;

            let before = unchecked;
            (unchecked, page) = self.missing_page(path, None, false).await?;
            if unchecked < before {
                progressed = Instant::now();
            }
        }

        let mut files = Vec::new();
        while let Some(last) = page.last().map(|missing| missing.file) {
            files.append(&mut page);
            (_, page) = self.missing_page(path, Some(last), false).await?;
        }

        files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(MissingFiles { files, unchecked })
    }

    /// As [`Self::missing_files`], for a command that also works with a leader that does not compare, and reports a wrong path itself.
    ///
    /// # Errors
    /// Those that a retry can cure.
    #[doc(hidden)]
    pub async fn await_comparison(&self, path: &str) -> FsResult<MissingFiles> {
        self.try_comparison(path, false).await
    }

    /// As [`Self::await_comparison`]. With `compare_again`, earlier results do not count.
    ///
    /// # Errors
    /// Those that a retry can cure.
    #[doc(hidden)]
    pub async fn try_comparison(&self, path: &str, compare_again: bool) -> FsResult<MissingFiles> {
        match self.missing_files(path, compare_again).await {
            Err(error) if !error.retryable() => Ok(MissingFiles::default()),
            found => found,
        }
    }

    async fn missing_page(
        &self,
        path: &str,
        after: Option<InodeId>,
        compare_again: bool,
    ) -> FsResult<(u64, Vec<MissingFile>)> {
        match self.query(Query::Missing { path: path.into(), after, compare_again }).await? {
            Page::Missing { unchecked, files } => Ok((unchecked, files)),
            other => Err(nonsense(&other)),
        }
    }
}

impl MissingFiles {
    /// Whether every file was compared.
    pub(crate) fn is_complete(&self) -> bool {
        self.unchecked == 0
    }

    /// The files that had cached blocks, and that are no longer missing `later`.
    pub(crate) fn no_longer_missing<'a>(&'a self, later: &Self) -> Vec<&'a MissingFile> {
        let still_missing: BTreeSet<InodeId> = later.files.iter().map(|file| file.file).collect();

        self.files.iter().filter(|file| file.cached > 0 && !still_missing.contains(&file.file)).collect()
    }

    /// Names at most `most` files, and the commands that decide about them. Empty if the store has all files.
    pub fn lines(&self, most: usize) -> Vec<String> {
        let mut lines = Vec::new();
        if !self.files.is_empty() {
            lines.push(format!("Files that the under-store lacks: {}", self.files.len()));
            lines.extend(self.files.iter().take(most).map(row));

            if self.files.len() > most {
                lines.push(format!("  and {} more; `fs checkConsistency /` names all", self.files.len() - most));
            }
            lines.push(
                "Their cached blocks are kept until you decide. `fs checkConsistency -r DIR` drops them all.".into(),
            );
        }

        if self.files.iter().any(|file| file.lack == Lack::Removed) {
            lines.push("  removed:  `fs persist PATH` stores the file again, and `fs rm PATH` drops it".into());
        }
        if self.files.iter().any(|file| file.lack == Lack::Replaced) {
            lines.push(
                "  replaced: `fs persist PATH` stores both versions, and `fs loadMetadata DIR` drops the cached one"
                    .into(),
            );
        }

        if !self.is_complete() {
            lines.push(format!("Files that could not be compared yet: {}. The leader's log says why.", self.unchecked));
        }
        lines
    }
}

fn row(file: &MissingFile) -> String {
    let lack = match file.lack {
        Lack::Removed => "removed",
        Lack::Replaced => "replaced",
    };
    let cached = match file.cached {
        all if all == file.length => "cached",
        0 => "not cached",
        _ => "partly cached",
    };
    format!("  {lack:<9} {cached:<14} {}", file.path)
}
