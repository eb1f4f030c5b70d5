//! The state that all masters hold, as one of them has it: behind a short lock, for those who apply entries and those who look.
//!
//! Lock order: this lock is a leaf but for the observer's.

use std::sync::{Arc, Mutex};

use stormglass_planted::always;

use super::state::{Command, Part, Reply, State};
use crate::base::lock;
use crate::observe::{
    Applied, CarriedOut, EntryId, MOUNTS_CHANGED, NamespaceChange, NamespaceEvent, Observer, STORE_CHANGE_LOADED,
};
use crate::old_release;
use crate::wire::master::Change;
use crate::wire::{BlockId, FsError};

/// A handle; all clones see the same state.
#[derive(Clone)]
pub struct Replica {
    shared: Arc<Shared>,
}

struct Shared {
    inner: Mutex<Inner>,
    observer: Arc<Observer>,
}

struct Inner {
    state: State,
    applied: Option<EntryId>,
    /// Blocks whose files went since the leader asked last; kept only while this master leads.
    freed: Option<Vec<BlockId>>,
}

/// What an entry of the journal is for the state.
#[derive(Debug, Clone, Copy)]
pub(super) enum Entry<'a> {
    /// A change.
    Command(&'a Command),
    /// The first of another term.
    TermBegan,
    /// Nothing.
    Other,
}

impl Replica {
    /// An empty state. `retries` bounds the retry cache, in operations.
    pub(super) fn new(observer: Arc<Observer>, retries: usize) -> Self {
        let inner = Inner { state: State::new(retries), applied: None, freed: None };
        Self { shared: Arc::new(Shared { inner: Mutex::new(inner), observer }) }
    }

    /// Looks at the state, and at the index up to which it is applied.
    pub fn read<R>(&self, look: impl FnOnce(&State, u64) -> R) -> R {
        let inner = lock(&self.shared.inner);
        look(&inner.state, inner.applied.map_or(0, |id| id.index))
    }

    /// The last entry applied.
    pub(super) fn applied(&self) -> Option<EntryId> {
        lock(&self.shared.inner).applied
    }

    /// Begins, or stops, to keep the blocks that deletions free.
    pub fn keep_freed(&self, keep: bool) {
        lock(&self.shared.inner).freed = keep.then(Vec::new);
    }

    /// The blocks freed since the last call.
    pub fn take_freed(&self) -> Vec<BlockId> {
        lock(&self.shared.inner).freed.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Applies the next entry of the journal.
    pub(super) fn apply(&self, id: EntryId, entry: Entry<'_>) -> Reply {
        let mut inner = lock(&self.shared.inner);
        let mut carried_out = None;
        let reply = match entry {
            Entry::Command(command) => {
                always!(
                    command.version() <= old_release::version(),
                    "a master cannot read entry {id:?}, which is of a later protocol version"
                );

                let changes = namespace_changes(&inner.state, command);
                let reply = inner.state.apply(id.index, command);
                always!(
                    inner.state.protocol_version() <= old_release::version(),
                    "a master cannot read a backup of a later protocol version"
                );

                let took_effect = reply.result.is_ok();
                let changes = if took_effect && reply.index == id.index { changes } else { Vec::new() };
                if changes.iter().any(loads_store_change) {
                    tracing::info!(index = id.index, "{STORE_CHANGE_LOADED}");
                }
                for change in changes {
                    if matches!(change, NamespaceChange::Mounted { .. } | NamespaceChange::Bootstrapped) {
                        tracing::info!("{MOUNTS_CHANGED}");
                    }
                    self.shared.observer.event(NamespaceEvent { cluster: inner.state.cluster(), entry: id, change });
                }
                let applied_now = command.op().filter(|_| {
                    reply.index == id.index && !reply.result.as_ref().is_err_and(crate::wire::FsError::retryable)
                });
                carried_out = applied_now.map(|op| CarriedOut { op, took_effect });
                reply
            }
            Entry::TermBegan => {
                inner.state.term_began(id.index);
                nothing(id.index)
            }
            Entry::Other => nothing(id.index),
        };
        let before = inner.applied.replace(id);
        always!(before.is_none_or(|before| before.index < id.index), "entry {id:?} is applied after {before:?}");
        if let Some(freed) = &mut inner.freed {
            freed.extend_from_slice(&reply.freed);
        }
        self.shared.observer.applied(Applied { id, state_hash: inner.state.state_hash(), carried_out });
        reply
    }

    /// Takes over a state that reaches `applied`.
    pub(super) fn restore(&self, state: State, applied: Option<EntryId>) {
        always!(
            state.protocol_version() <= old_release::version(),
            "a master cannot read a snapshot of a later protocol version"
        );

        let mut inner = lock(&self.shared.inner);
        (inner.state, inner.applied) = (state, applied);
        if let Some(freed) = &mut inner.freed {
            freed.clear();
        }
        if let Some(id) = applied {
            self.shared.observer.applied(Applied { id, state_hash: inner.state.state_hash(), carried_out: None });
        }
        self.shared.observer.update(|facts| facts.snapshot = applied);
    }

    /// Tells the observer what the state knows of cluster and mounts.
    pub(super) fn tell(&self) {
        self.read(|state, _| {
            self.shared.observer.count(state.inode_count(), state.wanted_count());
            self.shared.observer.update(|facts| {
                facts.cluster = state.cluster();
                if !facts.mounts.iter().eq(state.mounts().map(|(path, _)| path)) {
                    facts.mounts = state.mounts().map(|(path, _)| path.to_owned()).collect();
                }
            });
        });
    }
}

/// The reply to an entry that is no command; nobody waits for it.
fn nothing(index: u64) -> Reply {
    Reply { index, result: Err(FsError::Invalid("not a command".into())), freed: Vec::new() }
}

fn loads_store_change(change: &NamespaceChange) -> bool {
    match change {
        NamespaceChange::Revalidated(_) => true,
        NamespaceChange::Listed { again, added, .. } => *again && !added.is_empty(),
        _ => false,
    }
}

/// What the observer is told if `command` takes effect on `state`.
fn namespace_changes(state: &State, command: &Command) -> Vec<NamespaceChange> {
    match command {
        Command::Restore { .. } | Command::Part(Part::Backup { last: true, .. }) => vec![NamespaceChange::Bootstrapped],
        Command::Change { change: Change::Mount { path, url, read_only, .. }, .. } => {
            vec![NamespaceChange::Mounted { path: path.clone(), url: url.clone(), read_only: *read_only }]
        }
        Command::Change { change: Change::Unmount { path }, .. } => vec![NamespaceChange::Unmounted(path.clone())],
        Command::LoadUfs(listing) | Command::Part(Part::Listing(listing) | Part::AttributedListing { listing, .. }) => {
            let mut changes: Vec<_> = state.replaced_by(listing).map(NamespaceChange::Revalidated).collect();
            if state.goes_through(&listing.dir) {
                let again = matches!(state.unloaded(&listing.dir, true), Ok(None));
                changes.push(NamespaceChange::Listed {
                    dir: listing.dir.clone(),
                    again,
                    added: state.added_by(listing),
                });
            }
            changes
        }
        Command::Through { op, change: Change::Delete { path, .. }, .. } if op.client == super::store_view::DROPS => {
            vec![NamespaceChange::Dropped(path.clone())]
        }
        Command::Part(Part::GuardUploads) => vec![NamespaceChange::UploadsGuarded],
        Command::Part(Part::Mirror { .. }) if !state.guards_uploads() => vec![NamespaceChange::UploadsGuarded],
        Command::Part(Part::Drop(inodes)) => {
            inodes.iter().filter_map(|inode| state.locate(*inode)).map(NamespaceChange::Dropped).collect()
        }
        Command::Part(Part::Supersede { file, .. }) => {
            state.locate(*file).map(NamespaceChange::Revalidated).into_iter().collect()
        }
        _ => Vec::new(),
    }
}
