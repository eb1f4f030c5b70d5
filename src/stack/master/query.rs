//! Reads with POSIX attributes, and reads in pages.

use std::sync::Arc;

use super::backup;
use super::service::{Refusal, Service};
use super::term::Term;
use crate::base::lock;
use crate::stack::wire::master::{Described, MasterAnswer, Page, Query};
use crate::stack::wire::{FsError, HiddenBytes};

/// Entries of one page. With the longest names, URLs and link targets it still fits a frame.
const PAGE_ENTRIES: usize = 800;

impl Service {
    pub(super) async fn query(&self, term: &Term, query: Query) -> Result<(u64, MasterAnswer), Refusal> {
        let page = match query {
            Query::Stat { path } => {
                self.loaded(term, &path, false).await?;
                self.sync(term, &path).await?;
                let page = |(info, attributes)| MasterAnswer::Page(Page::Inode(info, attributes));
                return self.read(|state| state.stat_posix(&path).map(page));
            }
            Query::List { path, after } => {
                self.loaded(term, &path, true).await?;
                let mut rows = self.replica.read(|state, _| state.describe_page(&path, &after, PAGE_ENTRIES + 1))?;
                let more = rows.len() > PAGE_ENTRIES;
                rows.truncate(PAGE_ENTRIES);
                let (rows, attributes): (Vec<_>, Vec<_>) = rows.into_iter().unzip();
                let described: Vec<Described> = term.workers.with_cached(rows);
                Page::Entries { entries: described.into_iter().zip(attributes).collect(), more }
            }
            Query::Backup { id, offset } => self.backup_page(term, id, offset).await?,
        };
        Ok((0, MasterAnswer::Page(page)))
    }

    /// The term keeps one backup, until its last page is asked for.
    async fn backup_page(&self, term: &Term, mut id: u64, offset: u64) -> Result<Page, FsError> {
        if offset == 0 {
            self.confirm(term).await?;
            let file;
            (id, file) = self.replica.read(|state, index| (index, backup::seal(&state.encode())));
            *lock(&term.backup) = Some((id, Arc::new(file)));
        }
        let mut kept = lock(&term.backup);
        let file = kept.as_ref().filter(|(own, _)| *own == id).map(|(_, file)| file.clone());
        let file = file.ok_or_else(|| FsError::Unknown("backup: another one was begun; try again".into()))?;
        let rest = file.get(offset as usize..).unwrap_or_default();
        if rest.len() <= backup::PART_BYTES {
            *kept = None;
        }
        let bytes = HiddenBytes(rest[..rest.len().min(backup::PART_BYTES)].to_vec());
        Ok(Page::Backup { id, length: file.len() as u64, bytes })
    }
}
