//! One term of office: what a leader has beside the replicated state, from when it was confirmed until it goes.
//!
//! Nothing in it survives the term. Workers have to register anew, and until they had time to, what depends on them is
//! refused (Alluxio's safe mode).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::config::MasterConfig;
use super::fencing::Folders;
use super::group::Group;
use super::hidden::Hidden;
use super::holds::Holds;
use super::jobs::Jobs;
use super::leases::Leases;
use super::reads::Reads;
use super::replica::Replica;
use super::uploads::Uploads;
use super::workers::Workers;
use super::writes::Writes;
use crate::base::lock;
use crate::observe::{Observer, Role};
use crate::path_locks::PathLocks;
use crate::rt::chan::{self, Notify, SharedLock};
use crate::rt::task::Scope;
use crate::rt::time::{Duration, Instant, sleep, sleep_until};
use crate::wire::master::MasterRequest;
use crate::wire::{FileInfo, FsError, FsResult, InodeId};

/// How many files' sync times are kept: `alluxio.master.ufs.path.cache.capacity`.
const SYNCED_MAX: usize = 100_000;

/// How often a lone master that waits for a worker checks that it still runs.
const DOUBT_STEP: Duration = Duration::from_millis(250);
/// A step that takes this long shows that the process was frozen.
const FROZEN_AFTER: Duration = Duration::from_secs(1);

/// A leader's own.
pub(super) struct Term {
    /// The group's term.
    pub(super) number: u64,
    /// Reads that wait for a confirmation.
    pub(super) reads: Arc<Reads>,
    /// Changes that wait for those before them.
    pub(super) writes: Arc<Writes>,
    /// The workers.
    pub(super) workers: Arc<Workers>,
    /// Listings of under-stores under way, by directory, so that each is made once.
    loads: Mutex<BTreeMap<String, SharedLock>>,
    /// Changes that go through to an under-store, and files that come into place there, lock their paths.
    pub(super) paths: PathLocks,
    pub(super) jobs: Jobs,
    pub(super) uploads: Arc<Uploads>,
    pub(super) folders: Folders,
    pub(super) holds: Holds,
    pub(super) hidden: Hidden,
    pub(super) leases: Leases,
    /// When the masters were last asked for their protocol versions, and the newest one that all of them named.
    pub(super) versions_asked: Mutex<Option<(Instant, u16)>>,
    /// The bytes that no worker may evict, and when they were counted.
    pub(super) unstored: Mutex<Option<(Instant, u64)>>,
    /// The directory that was listed last, and the journal index of that.
    listed: Mutex<Option<(InodeId, u64)>>,
    /// The backup that is being read in pages, and its journal index.
    pub(super) backup: Mutex<Option<(u64, Arc<Vec<u8>>)>>,
    /// Held while a mount or an unmount is being journaled.
    pub(super) mounting: chan::Mutex<()>,
    /// Held while the masters move to protocol version 5.
    pub(super) migrating: chan::Mutex<()>,
    /// Another file may be wanted in an under-store.
    pub(super) wanted: Notify,
    /// Wanted files that somebody waits for: they are tried without their back-off.
    pub(super) urgent: Mutex<BTreeSet<InodeId>>,
    /// When files were last compared with their under-store.
    synced: Mutex<BTreeMap<InodeId, Instant>>,
    /// Directories that clients made, and that are to be listed because a listing of their parent has found them.
    pub(super) found_dirs: Mutex<BTreeSet<InodeId>>,
    /// Another file can be made again.
    pub(super) derived: Notify,
    /// The journal index at which it began.
    first_index: u64,
    safe_until: Instant,
    /// Whether a lone master still waits for a worker to confirm that its journal was not rolled back. Until then it answers only
    /// workers. A group of masters does not wait: a majority vouches for each.
    in_doubt: Arc<AtomicBool>,
    /// Why nothing is answered at all.
    refusal: Mutex<Option<String>>,
    observer: Arc<Observer>,
    /// Its tasks end with it.
    _scope: Scope,
}

impl Term {
    /// Takes office, in safe mode. Leadership must have been confirmed, with the term's first entry applied.
    pub(super) fn begin(
        number: u64,
        config: &MasterConfig,
        (group, replica): (Arc<dyn Group>, Replica),
        observer: &Arc<Observer>,
    ) -> Arc<Self> {
        replica.keep_freed(true);
        // More than its own office: its journal was there before it.
        let recovered_alone = config.members.len() == 1 && replica.read(|state, _| state.offices() > 1);
        let first_index = replica.read(|_, index| index);
        let (reads, writes) = (Arc::new(Reads::default()), Arc::new(Writes::default()));
        let (paths, uploads) =
            (PathLocks::default(), Arc::new(Uploads::new(replica.read(|state, _| state.wanted().collect()))));
        let jobs = Jobs::new(replica.read(|state, _| state.intents().cloned().collect()), &paths);
        let holds = Holds::new(replica.read(|state, _| state.written_through_below("/")));
        let workers = Arc::new(Workers::new(config.registry, replica, uploads.clone(), observer.clone()));
        let safe_until = Instant::now() + config.safe_mode;
        let serving = (!recovered_alone).then_some(number);
        // Whether its journal is an old one is found out anew.
        observer.update(|facts| (facts.serving, facts.safe_mode, facts.outdated) = (serving, true, false));
        let scope = Scope::new();
        scope.spawn("read-rounds", {
            let (reads, group) = (reads.clone(), group.clone());
            async move { reads.rounds(&*group).await }
        });
        scope.spawn("write-groups", {
            let writes = writes.clone();
            async move { writes.groups(&*group, number).await }
        });
        scope.spawn("lost-workers", {
            let (workers, interval) = (workers.clone(), config.registry.detection_interval);
            async move { workers.detect_lost(interval).await }
        });
        scope.spawn("safe-mode", {
            let observer = observer.clone();
            async move {
                sleep_until(safe_until).await;
                observer.update(|facts| facts.safe_mode = false);
            }
        });

        let in_doubt = Arc::new(AtomicBool::new(recovered_alone));
        if recovered_alone {
            scope.spawn("doubt", end_doubt_after(config.safe_mode, in_doubt.clone(), observer.clone(), number));
        }
        Arc::new(Self {
            number,
            reads,
            writes,
            workers,
            loads: Mutex::default(),
            paths,
            jobs,
            uploads,
            folders: Folders::default(),
            holds,
            hidden: Hidden::default(),
            leases: Leases::default(),
            versions_asked: Mutex::default(),
            unstored: Mutex::default(),
            listed: Mutex::default(),
            backup: Mutex::default(),
            mounting: chan::Mutex::new(()),
            migrating: chan::Mutex::new(()),
            wanted: Notify::new(),
            urgent: Mutex::default(),
            synced: Mutex::default(),
            found_dirs: Mutex::default(),
            derived: Notify::new(),
            first_index,
            safe_until,
            in_doubt,
            refusal: Mutex::default(),
            observer: observer.clone(),
            _scope: scope,
        })
    }

    /// Nothing is answered from now on. Gives the refusal.
    pub(super) fn refuse(&self, why: String) -> FsError {
        *lock(&self.refusal) = Some(why.clone());
        self.observer.refuse_outdated();
        FsError::Unavailable(why)
    }

    /// Whether the journal has turned out to be an old one.
    pub(super) fn is_refused(&self) -> bool {
        lock(&self.refusal).is_some()
    }

    /// A worker has seen nothing that is not here.
    pub(super) fn vouch(&self) {
        if self.in_doubt.swap(false, Ordering::SeqCst) {
            serve(&self.observer, self.number);
        }
    }

    /// Refuses all if the journal is known to be an old one, and most while it may yet turn out to be.
    pub(super) fn may_answer(&self, request: &MasterRequest) -> FsResult<()> {
        if let Some(why) = &*lock(&self.refusal) {
            return Err(FsError::Unavailable(why.clone()));
        }
        let of_workers = matches!(
            request,
            MasterRequest::WhoLeads { .. } | MasterRequest::WorkerId { .. } | MasterRequest::Register { .. }
        );
        if !of_workers && self.in_doubt() {
            return Err(FsError::Unavailable("the master waits for a worker to tell what it has seen".into()));
        }
        Ok(())
    }

    /// Whether the journal may yet turn out to be an old one.
    pub(super) fn in_doubt(&self) -> bool {
        self.in_doubt.load(Ordering::SeqCst)
    }

    /// Whether what depends on workers is refused still.
    pub(super) fn safe_mode(&self) -> bool {
        Instant::now() < self.safe_until
    }

    /// The refusal, if so.
    pub(super) fn past_safe_mode(&self) -> FsResult<()> {
        if self.safe_mode() { Err(FsError::Unavailable("master in safe mode".into())) } else { Ok(()) }
    }

    /// Whether the file was last changed in an earlier term. Only such a file can come from a restored journal.
    pub(super) const fn inherited(&self, file: &FileInfo) -> bool {
        file.version <= self.first_index
    }

    /// Has a wanted file written at once.
    pub(super) fn hurry(&self, file: InodeId) {
        lock(&self.urgent).insert(file);
        self.wanted.notify_one();
    }

    /// Whether a file was last synced `interval` ago or more. If so, it counts as synced now.
    pub(super) fn sync_is_due(&self, file: InodeId, interval: Duration) -> bool {
        let mut synced = lock(&self.synced);
        let due = synced.get(&file).is_none_or(|at| at.elapsed() >= interval);
        if due {
            if synced.len() >= SYNCED_MAX {
                synced.clear();
            }
            synced.insert(file, Instant::now());
        }
        due
    }

    pub(super) fn listed(&self, dir: InodeId, index: u64) {
        *lock(&self.listed) = Some((dir, index));
    }

    pub(super) fn listed_since(&self, dir: InodeId, index: u64) -> bool {
        lock(&self.listed).is_some_and(|(last, at)| last == dir && at > index)
    }

    /// The lock under which `dir` is loaded from its under-store.
    pub(super) fn load_lock(&self, dir: &str) -> SharedLock {
        let mut loads = lock(&self.loads);
        // Locks that nobody holds any more go whenever another is made.
        if !loads.contains_key(dir) {
            loads.retain(|_, load| load.in_use());
        }
        loads.entry(dir.to_owned()).or_default().clone()
    }
}

/// Serves without a worker's confirmation once this process has run for `wait` without a freeze.
///
/// It counts steps, not time. A frozen process hears no worker, so a deadline could pass with their reports still unread.
async fn end_doubt_after(wait: Duration, in_doubt: Arc<AtomicBool>, observer: Arc<Observer>, number: u64) {
    let mut left = wait;
    while !left.is_zero() && in_doubt.load(Ordering::SeqCst) {
        let step = left.min(DOUBT_STEP);
        let began = Instant::now();
        sleep(step).await;

        // Workers may have given up their requests meanwhile, and wait before the next ones.
        left = if began.elapsed() >= FROZEN_AFTER { wait } else { left - step };
    }

    in_doubt.store(false, Ordering::SeqCst);
    serve(&observer, number);
}

/// Notes that the term's master answers, unless it refuses to, or the term is over: whoever is still being answered keeps it.
fn serve(observer: &Observer, number: u64) {
    observer.update(|facts| {
        if facts.role == Role::Leader && facts.term == number && !facts.outdated {
            facts.serving = Some(number);
        }
    });
}
