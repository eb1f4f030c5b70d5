//! Calls whose answers come in pages. Each page has the client's whole budget.

use super::core::{FileSystemClient, nonsense};
use crate::wire::master::{Described, MasterAnswer, MasterRequest, Page, Query};
use crate::wire::{Attributes, FileInfo, FsError, FsResult, InodeId};

/// See [`Page::Uploads`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Uploads {
    pub unstored: u64,
    pub pending: bool,
    pub steps: u64,
}

impl FileSystemClient {
    pub(super) async fn query(&self, query: Query) -> FsResult<Page> {
        match self.call(MasterRequest::Query(query), self.deadline()).await.answer()? {
            MasterAnswer::Page(page) => Ok(page),
            other => Err(nonsense(&other)),
        }
    }

    /// None if the leader is too old to know the query.
    async fn new_query(&self, query: Query) -> FsResult<Option<Page>> {
        match self.query(query).await {
            Err(FsError::Unknown(_)) => Ok(None),
            answered => answered.map(Some),
        }
    }

    /// Where an inode is now. None if it is gone, or the leader cannot tell.
    pub(crate) async fn locate(&self, inode: InodeId) -> FsResult<Option<String>> {
        match self.new_query(Query::Locate { inode }).await? {
            Some(Page::Path(path)) => Ok(path),
            None => Ok(None),
            Some(other) => Err(nonsense(&other)),
        }
    }

    pub(crate) async fn uploads(&self) -> FsResult<Option<Uploads>> {
        match self.new_query(Query::Uploads).await? {
            Some(Page::Uploads { unstored, pending, steps }) => Ok(Some(Uploads { unstored, pending, steps })),
            None => Ok(None),
            Some(other) => Err(nonsense(&other)),
        }
    }

    /// How many files below `path` will never be uploaded unless somebody asks, and one of them.
    #[doc(hidden)]
    pub async fn cache_only(&self, path: &str) -> FsResult<Option<(u64, String)>> {
        match self.new_query(Query::CacheOnly { path: path.into() }).await? {
            Some(Page::Files { count, first }) => Ok(first.map(|first| (count, first))),
            None => Ok(None),
            Some(other) => Err(nonsense(&other)),
        }
    }

    /// `stat`, with the POSIX attributes.
    pub async fn stat_posix(&self, path: &str) -> FsResult<(FileInfo, Attributes)> {
        match self.query(Query::Stat { path: path.into() }).await? {
            Page::Inode(info, attributes) => Ok((info, attributes)),
            other => Err(nonsense(&other)),
        }
    }

    /// One page of a directory's entries, from the first name behind `after`.
    pub(crate) async fn list_page(&self, path: &str, after: &str) -> FsResult<Vec<(FileInfo, Attributes)>> {
        match self.query(Query::List { path: path.into(), after: after.into() }).await? {
            Page::Entries { entries, .. } => {
                Ok(entries.into_iter().map(|(row, attributes)| (row.info, attributes)).collect())
            }
            other => Err(nonsense(&other)),
        }
    }

    /// What `keep` takes from each entry of a directory of any size, by name.
    pub async fn list_pages<T>(&self, path: &str, keep: impl Fn(Described, Attributes) -> T) -> FsResult<Vec<T>> {
        let (mut all, mut after) = (Vec::new(), String::new());
        loop {
            let (entries, more) = match self.query(Query::List { path: path.into(), after }).await? {
                Page::Entries { entries, more } => (entries, more),
                other => return Err(nonsense(&other)),
            };
            let next = entries.last().filter(|_| more).map(|(row, _)| row.info.name.clone());
            all.extend(entries.into_iter().map(|(row, attributes)| keep(row, attributes)));
            let Some(next) = next else { return Ok(all) };
            after = next;
        }
    }

    pub(super) async fn backup_pages(&self) -> FsResult<Vec<u8>> {
        let (mut file, mut id) = (Vec::new(), 0);
        loop {
            match self.query(Query::Backup { id, offset: file.len() as u64 }).await? {
                Page::Backup { id: own, length, bytes } if !bytes.0.is_empty() => {
                    id = own;
                    file.extend_from_slice(&bytes.0);
                    if file.len() as u64 >= length {
                        return Ok(file);
                    }
                }
                other => return Err(nonsense(&other)),
            }
        }
    }
}
