//! Deletes and renames that the under-store did not answer. It may have carried them out, so the objects at their paths may not be
//! those that the journal names. Nothing else changes these paths until the leader has finished the work.

use std::sync::Mutex;

use super::state::FsPath;
use crate::base::lock;
use crate::stack::wire::{FsError, FsResult};

#[derive(Default)]
pub(super) struct Unfinished {
    paths: Mutex<Vec<String>>,
}

/// Keeps other changes off some paths until it is dropped.
pub(super) struct Claim<'a> {
    of: &'a Unfinished,
    paths: Vec<String>,
}

impl Unfinished {
    /// The caller has the exclusive turn, and has passed [`Self::admit`].
    pub fn claim<'a>(&self, paths: impl Iterator<Item = &'a str>) -> Claim<'_> {
        let paths: Vec<String> = paths.map(Into::into).collect();
        lock(&self.paths).extend(paths.iter().cloned());
        Claim { of: self, paths }
    }

    /// Refuses a change at, above or below a claimed path. The caller has a turn.
    pub fn admit(&self, path: &str) -> FsResult<()> {
        let overlaps = |claimed: &&String| match (FsPath::parse(claimed), FsPath::parse(path)) {
            (Ok(claimed), Ok(path)) => claimed == path || claimed.contains(path) || path.contains(claimed),
            _ => false,
        };
        lock(&self.paths).iter().find(overlaps).map_or(Ok(()), |claimed| {
            Err(FsError::Unavailable(format!("the under-store has not answered a delete or rename of {claimed}")))
        })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        lock(&self.of.paths).retain(|path| !self.paths.contains(path));
    }
}
