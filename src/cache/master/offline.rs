//! Reads a master's metadata from the files of a journal or a backup, without a running master or a quorum.

use std::collections::BTreeMap;

use openraft::EntryPayload;

use super::raft::TypeConfig;
use super::raft::log_store::VOTE;
use super::raft::types::{SnapshotMeta, Vote};
use super::state::State;
use crate::journal::{self, decode_snapshot};
use crate::observe::EntryId;

/// One copy of a journal: the newest whole snapshot, and the entries that follow it without a gap.
pub struct StoredJournal {
    snapshot: Option<(EntryId, Vec<u8>)>,
    entries: Vec<journal::Entry>,
    shared: bool,
}

impl StoredJournal {
    /// Reads the files of a Raft journal or a shared one, given by name. Other files are ignored.
    pub fn read(files: &BTreeMap<&str, &[u8]>) -> Self {
        let ending = |ends: &'static [&str]| {
            files.iter().filter(move |(name, _)| ends.iter().any(|end| name.ends_with(end))).map(|(_, bytes)| *bytes)
        };
        let shared = ending(&[".journal", ".snapshot"]).next().is_none();
        let snapshot = ending(&[".snapshot", ".checkpoint"]).rev().find_map(|bytes| {
            let (tag, image) = decode_snapshot(bytes.to_vec())?;
            let (term, index) = if shared {
                postcard::from_bytes(&tag).ok()?
            } else {
                let id = postcard::from_bytes::<SnapshotMeta>(&tag).ok()?.last_log_id?;
                (id.committed_leader_id().term, id.index)
            };
            Some((EntryId { term, index }, image))
        });
        let mut all = journal::offline::entries(ending(&[".journal", ".log", ".open"]));
        let first = snapshot.as_ref().map_or(0, |(id, _)| id.index) + 1;
        Self { snapshot, entries: (first..).map_while(|index| all.remove(&index)).collect(), shared }
    }

    /// The term of the last vote in the files of a Raft journal; 0 if they have none.
    #[doc(hidden)]
    pub fn voted_term(files: &BTreeMap<&str, &[u8]>) -> u64 {
        let segments = files.iter().filter(|(name, _)| name.ends_with(".journal")).map(|(_, bytes)| *bytes);
        let vote = journal::offline::slot(segments, VOTE).and_then(|bytes| postcard::from_bytes::<Vote>(bytes).ok());

        vote.map_or(0, |vote| vote.leader_id().term)
    }

    /// The last index that its snapshot covers; 0 without a snapshot.
    #[doc(hidden)]
    pub fn snapshot_index(&self) -> u64 {
        self.snapshot.as_ref().map_or(0, |(id, _)| id.index)
    }

    /// The last entry that it holds.
    pub fn last(&self) -> EntryId {
        self.ids().last().unwrap_or_default()
    }

    /// Whether it has neither an entry nor a snapshot.
    pub fn is_blank(&self) -> bool {
        self.ids().next().is_none()
    }

    /// Whether it can be replayed to exactly this entry.
    pub fn holds(&self, id: EntryId) -> bool {
        self.ids().any(|held| held == id)
    }

    /// The entries that it can be replayed to, in order.
    #[doc(hidden)]
    pub fn ids(&self) -> impl Iterator<Item = EntryId> {
        let entries = self.entries.iter().map(|entry| EntryId { term: entry.epoch, index: entry.index });
        self.snapshot.iter().map(|(id, _)| *id).chain(entries)
    }

    /// The state after the entries up to `index`; none if something cannot be decoded. `retries` is the masters' retry cache size.
    pub fn replay(&self, index: u64, retries: usize) -> Option<State> {
        let mut state = match &self.snapshot {
            Some((_, image)) => State::decode(image).ok()?,
            None => State::new(retries),
        };
        for entry in self.entries.iter().take_while(|entry| entry.index <= index) {
            let payload = match (self.shared, &entry.payload[..]) {
                (true, []) => EntryPayload::Blank,
                (true, bytes) => EntryPayload::Normal(postcard::from_bytes(bytes).ok()?),
                (false, bytes) => postcard::from_bytes::<openraft::alias::EntryOf<TypeConfig>>(bytes).ok()?.payload,
            };
            match payload {
                EntryPayload::Normal(command) => drop(state.apply(entry.index, &command)),
                EntryPayload::Blank => state.term_began(entry.index),
                EntryPayload::Membership(_) => {}
            }
        }
        Some(state)
    }
}
