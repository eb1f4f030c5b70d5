//! The replicated state behind openraft: applies committed entries, makes and installs snapshots.
//!
//! The state lives in memory, in a [`Replica`] that the master's handlers read. It is rebuilt from the newest snapshot and the
//! journal at every start.

use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};

use super::disk_reads::DiskReads;
use super::types::{LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use crate::base::lock;
use crate::journal::{self, SnapshotStore};
use crate::master::replica::Entry;
#[doc(hidden)]
pub use crate::master::replica::Replica;
use crate::master::state::{Reply, State};
use crate::observe::{EntryId, Observer};
use stormglass_planted::Bug;
use stormglass_planted::{reachable, sometimes};

/// openraft's side of the state.
pub struct Machine {
    shared: Arc<Shared>,
}

struct Shared {
    replica: Replica,
    /// What the state covers, in openraft's words. Only openraft's own task changes it, together with the state.
    covered: Mutex<SnapshotMeta>,
    store: SnapshotStore,
    reads: DiskReads,
    observer: Arc<Observer>,
}

impl Machine {
    pub(super) fn disk_reads(&self) -> DiskReads {
        self.shared.reads.clone()
    }

    /// The state of the newest snapshot, or an empty one. `retries` bounds the retry cache, in operations.
    ///
    /// # Errors
    /// The store's; `InvalidData` for a snapshot that cannot be used.
    pub async fn recover(store: SnapshotStore, observer: Arc<Observer>, retries: usize) -> io::Result<(Self, Replica)> {
        let replica = Replica::new(observer.clone(), retries);
        let covered = SnapshotMeta { last_log_id: None, last_membership: StoredMembership::default() };
        let shared = Shared {
            replica: replica.clone(),
            covered: Mutex::new(covered),
            store,
            reads: DiskReads::default(),
            observer,
        };
        if let Some(snapshot) = newest(&shared.store).await? {
            shared.restore(snapshot)?;
        }
        Ok((Self { shared: Arc::new(shared) }, replica))
    }
}

/// openraft's log id as an observer's.
pub(super) fn entry_id(id: &LogId) -> EntryId {
    EntryId { term: id.committed_leader_id().term, index: id.index }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let covered = lock(&self.shared.covered);
        Ok((covered.last_log_id, covered.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let reply = self.shared.apply(entry);
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let snapshot = self.shared.snapshot();
        Builder { shared: Arc::clone(&self.shared), snapshot }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: Bytes) -> io::Result<()> {
        let snapshot = Snapshot { meta: meta.clone(), snapshot: data };
        // Durable before it counts as installed: openraft purges the journal up to it next.
        if !Bug::InstalledUnsaved.is_planted() {
            self.shared.save(&snapshot).await?;
        }
        self.shared.restore(snapshot)?;
        reachable!(SnapshotInstalled);
        self.shared.observer.update(|facts| facts.installed += 1);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let _reading = self.shared.reads.begin();
        newest(&self.shared.store).await
    }
}

impl Shared {
    fn apply(&self, entry: openraft::alias::EntryOf<TypeConfig>) -> Reply {
        let id = entry.log_id();
        let reply = match &entry.payload {
            EntryPayload::Normal(command) => self.replica.apply(entry_id(&id), Entry::Command(command)),
            EntryPayload::Blank => self.replica.apply(entry_id(&id), Entry::TermBegan),
            EntryPayload::Membership(_) => self.replica.apply(entry_id(&id), Entry::Other),
        };
        let mut covered = lock(&self.covered);
        covered.last_log_id = Some(id);
        if let EntryPayload::Membership(membership) = entry.payload {
            covered.last_membership = StoredMembership::new(Some(id), membership);
        }
        reply
    }

    fn restore(&self, snapshot: Snapshot) -> io::Result<()> {
        let state = State::decode(&snapshot.snapshot).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
        self.replica.restore(state, snapshot.meta.last_log_id.as_ref().map(entry_id));
        *lock(&self.covered) = snapshot.meta;
        Ok(())
    }

    fn snapshot(&self) -> Snapshot {
        let state = self.replica.read(|state, _| state.encode());
        Snapshot { meta: lock(&self.covered).clone(), snapshot: Bytes::from(state) }
    }

    async fn save(&self, snapshot: &Snapshot) -> io::Result<()> {
        let id = snapshot.meta.last_log_id.as_ref().map(entry_id).unwrap_or_default();
        let tag = postcard::to_vec(&snapshot.meta).map_err(io::Error::other)?;
        let meta = journal::SnapshotMeta { index: id.index, epoch: id.term };
        self.store.save(meta, &tag, &snapshot.snapshot).await?;
        self.observer.update(|facts| facts.snapshot = snapshot.meta.last_log_id.as_ref().map(entry_id));
        Ok(())
    }
}

/// The newest snapshot of the store.
async fn newest(store: &SnapshotStore) -> io::Result<Option<Snapshot>> {
    let Some((_, tag, data)) = store.newest().await? else { return Ok(None) };
    let meta: SnapshotMeta = postcard::from_bytes(&tag).map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
    Ok(Some(Snapshot { meta, snapshot: Bytes::from(data) }))
}

/// A snapshot taken at one index; written by a task of its own while more entries are applied.
pub struct Builder {
    shared: Arc<Shared>,
    snapshot: Snapshot,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.shared.save(&self.snapshot).await?;
        if Bug::SnapshotAhead.is_planted() {
            self.snapshot.meta.last_log_id = lock(&self.shared.covered).last_log_id;
        }
        sometimes!(lock(&self.shared.covered).last_log_id > self.snapshot.meta.last_log_id, SnapshotOvertaken);
        Ok(self.snapshot.clone())
    }
}
