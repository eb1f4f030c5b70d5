//! What the harness read past the system's own interfaces, beside the [`RunRecord`]: the fault ledger, disks and under-stores.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use stormglass_cache::wire::{BlockId, InodeId};

use super::coverage::Reason;
use super::fault_ledger::{Cause, Effect, FaultLedger};
use super::history::Seen;
use super::judge::Finding;
use super::observation::LogId;
use super::record::RunRecord;
use super::violation::Violation;
use crate::base::SimTime;

#[derive(Debug, Default, Clone)]
pub(crate) struct Evidence {
    pub ledger: FaultLedger,
    /// In order of time. None if nobody watched the mounts: then the model cannot know what is below them.
    pub imports: Option<Vec<Import>>,
    /// The operations whose intent a restored journal holds, and when it was restored.
    pub resumed: Vec<(stormglass_cache::wire::OpId, SimTime)>,
    /// The files below writable mounts that restored metadata did not count as stored, each with the time of the restore.
    pub restored_unstored: Vec<(String, SimTime)>,
    /// The restored files that the journal allows to replace an empty upload, each with the time of the restore.
    pub restored_empty_uploads: Vec<(String, SimTime)>,
    pub inventories: Vec<super::forgotten::Inventory>,
    /// Whether the cache imitates a product that does not notice an old journal.
    pub serves_old_journals: bool,
    /// What the restores have done to files; none without a restore.
    pub restore: Option<super::restored::RestoredFiles>,
    /// Whether every mount that takes writes shows its store as it is, whatever the journal says.
    pub shows_its_stores: bool,
    pub audits: Vec<Audit>,
    pub stores: Vec<super::store_keeps::StoreLog>,
    pub shared_store: super::shared_store::SharedStoreEvidence,
    /// The paths under which a listing or a read has made the cache show a new version from its store, each with the time.
    pub sightings: Vec<(String, SimTime)>,
    pub checkpoints: Vec<Checkpoint>,
    /// The masters' names.
    pub masters: Vec<String>,
    pub workers: Vec<String>,
    /// The members that no master or worker needs to reach another: FUSE processes and under-stores.
    pub bystanders: Vec<String>,
    /// The FUSE processes and the workers, with the hosts that they began on.
    pub mount_places: Vec<super::reach::Place>,
    pub worker_places: Vec<super::reach::Place>,
    /// The entries right below a mount point whose listings a fault had made stale when it was mounted, and when that was.
    pub stale: Vec<(String, SimTime)>,
    /// The mount points that the masters refused to Fluid as not empty, and when.
    pub occupied: Vec<(String, SimTime)>,
    /// Times before the heal in which a quorum was untouched, each with its longest wait for a leader.
    pub tolerated: Vec<(Window, Window)>,
    /// Times in which, besides, no link, disk or service was faulty, and how long an operation may take in them.
    pub calm: (Vec<Window>, Duration),
    /// The calm times in which a worker was frozen or without power, if files are written through.
    pub silent_workers: Vec<Window>,
    /// When workers of real Alluxio lost their power, and how long its client then waits in a close that was open.
    pub worker_power_losses: (Vec<SimTime>, Duration),
    pub exits: Vec<Exit>,
    /// For each command that reported success: what is wrong with it, if anything is.
    pub claims: Vec<Option<String>>,
    /// For each vote, snapshot, commit or block that was compared with the durable state of its disk: what is missing, if anything is.
    pub promises: Vec<Option<String>>,
    /// Since when nothing was left of a storm's faults, so that they excuse no later timeout.
    pub whole_since: Option<SimTime>,
    pub final_checks: Vec<CheckedScript>,
    /// Whether the run waited for its objects as long as a storm does, so that any that has not settled is late.
    pub objects_awaited: bool,
    /// The part of the bound on an election that is for a storm's slow disks, which end at the heal.
    pub slow_votes: Duration,
    /// The status fields that were exact at the end of a storm.
    pub status_fields: u64,
    /// Only storms have them.
    pub client_errors: Option<super::client_errors::ClientErrors>,
    /// What the registry's observers found, by oracle.
    pub observed: Vec<(&'static str, Finding)>,
    /// Facts that an observer left out: the oracle, and why.
    pub skipped: Vec<(&'static str, Reason)>,
}

impl Evidence {
    /// What a record tells by itself.
    pub fn of(record: &RunRecord) -> Self {
        let mut ledger = FaultLedger::default();
        for damage in &record.damage {
            let cause = Cause::other(format!("damage on {}", damage.worker));
            ledger.add(&cause, Effect::BlocksDestroyed([damage.block].into()), damage.at);
        }
        Self { ledger, ..Self::default() }
    }
}

/// A run, or one cluster incarnation of it, as an oracle sees it.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub record: &'a RunRecord,
    pub evidence: &'a Evidence,
    /// The time that `record` covers.
    pub span: Window,
}

impl<'a> Run<'a> {
    pub const fn new(record: &'a RunRecord, evidence: &'a Evidence) -> Self {
        Self { record, evidence, span: Window { from: SimTime::ZERO, until: SimTime::NEVER } }
    }

    pub const fn ledger(&self) -> &'a FaultLedger {
        &self.evidence.ledger
    }

    /// The paths of which nobody knows what the masters were shown.
    pub fn stale_directories(self) -> impl Iterator<Item = String> {
        self.evidence.stale.iter().filter(move |(_, at)| self.span.contains(*at)).map(|(path, _)| path.clone())
    }

    pub fn imports(self) -> impl DoubleEndedIterator<Item = &'a Import> {
        self.evidence.imports.iter().flatten().filter(move |import| self.span.contains(import.at))
    }
}

impl Deref for Run<'_> {
    type Target = RunRecord;

    fn deref(&self) -> &RunRecord {
        self.record
    }
}

/// A span of time, without its end.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    pub from: SimTime,
    pub until: SimTime,
}

impl Window {
    pub fn contains(self, at: SimTime) -> bool {
        (self.from..self.until).contains(&at)
    }

    pub fn length(self) -> Duration {
        self.until.since(self.from)
    }
}

impl Evidence {
    /// Whether the cache has come to show a version from its store at `path` between these times.
    pub fn is_sighted(&self, path: &str, from: SimTime, until: SimTime) -> bool {
        // A sighting is noted at the end of its slice of time.
        let is_in_time = |at: SimTime| from <= at && at.since(until.min(at)) <= super::deadlines::SHORT;
        self.sightings.iter().any(|(own, at)| own == path && is_in_time(*at))
    }
}

/// A change of the namespace that no client operation made. The journal gives its place; the harness reads its contents.
#[derive(Debug, Clone)]
pub(crate) struct Import {
    pub at: SimTime,
    pub index: u64,
    pub path: String,
    pub kind: ImportKind,
}

#[derive(Debug, Clone)]
pub(crate) enum ImportKind {
    /// An under-store with these entries is mounted.
    Mount {
        read_only: bool,
        entries: Vec<Imported>,
    },
    /// The cluster starts from a backup or a volume snapshot. Mounts are given with whether they are read-only.
    Restore {
        mounts: Vec<(String, bool)>,
        entries: Vec<Imported>,
    },
    Unmount,
    /// The masters have dropped this name, and all below it, because the under-store contradicted it.
    Drop,
    /// A later listing has found this name in the under-store. The entries are the name and all below it.
    Discover {
        entries: Vec<Imported>,
    },
    /// The file stands for another version of the object at `url`, of this length if the object is still there.
    Revalidate {
        url: String,
        length: Option<u64>,
        /// The directory that has the file's name in the under-store, if one has, and all below it.
        directory: Vec<Imported>,
    },
}

/// A file or directory of an import.
#[derive(Debug, Clone)]
pub(crate) struct Imported {
    pub path: String,
    pub dir: bool,
    pub length: u64,
    pub completed: bool,
    pub id: Option<InodeId>,
}

/// The namespace as a journal or a backup has it at a committed index.
#[derive(Debug, Default, Clone)]
pub(crate) struct Checkpoint {
    /// When the index was known to be committed.
    pub at: SimTime,
    pub index: u64,
    pub entries: Vec<(String, Seen)>,
    /// Directories that were not listed from their under-store yet.
    pub unlisted: Vec<String>,
}

/// One direct reading of all journals, worker disks and under-stores.
#[derive(Debug, Clone)]
pub(crate) struct Audit {
    pub at: SimTime,
    /// How many entries the ledger had. A fault and the audits around it share one instant.
    pub entries: usize,
    /// Counts bootstraps and rollbacks.
    pub incarnation: u32,
    /// The last entry that any master applied.
    pub committed: LogId,
    /// The masters whose journal holds it.
    pub holders: Vec<String>,
    /// The masters whose journal has writes that are only in the page cache.
    pub unsynced: Vec<String>,
    /// The masters whose journal has no entry.
    pub blank: Vec<String>,
    /// The configurations that may have committed it. A joint one has two sets of voters, and needs a majority of each.
    pub configurations: Vec<Vec<Vec<String>>>,
    /// Which of its own invariants the replayed state breaks, or how the holders' states differ.
    pub inconsistent: Option<String>,
    /// Whether another cluster has taken the place of this one.
    pub superseded: bool,
    /// The complete files that clients wrote; empty without a holder.
    pub files: BTreeMap<InodeId, Copies>,
}

/// Where the bytes of a file are.
#[derive(Debug, Default, Clone)]
pub(crate) struct Copies {
    pub path: String,
    /// Blocks without an intact copy on any disk. The disks are not searched for a file whose object is intact.
    pub missing: Vec<BlockId>,
    /// Blocks whose only intact copies are where no worker runs.
    pub unattended: Vec<BlockId>,
    /// Whether the object is intact; none if the file is not persisted.
    pub object: Option<bool>,
    /// Whether it is not persisted, although its write type promises that at `close`.
    pub owed: bool,
    /// Whether the journal has the intent to delete or replace its object.
    pub leaving: bool,
}

impl Copies {
    pub fn intact(&self) -> bool {
        self.object.unwrap_or(self.missing.is_empty())
    }
}

/// A process that ended, or a pod that was removed.
#[derive(Debug, Clone)]
pub(crate) struct Exit {
    pub kind: ExitKind,
    /// Such as `hbase-master-0 exited`.
    pub what: String,
    pub at: SimTime,
    /// Whether the ledger or a rule of upstream has its cause.
    pub explained: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum ExitKind {
    Process,
    Pod,
    /// A master has left the quorum.
    Voter,
}

impl Exit {
    /// The violation, if nothing explains it.
    pub fn unexplained_at(&self, at: SimTime) -> Violation {
        let event = self.what.clone();
        match self.kind {
            ExitKind::Process => Violation::UnexplainedExit { event, at },
            ExitKind::Pod => Violation::UnexplainedPodRemoval { event, at },
            ExitKind::Voter => Violation::UnexplainedVoterRemoval { event, at },
        }
    }
}

/// A script of the final checks that has run.
#[derive(Debug, Clone)]
pub(crate) struct CheckedScript {
    pub script: String,
    /// The first output that did not match.
    pub failure: Option<String>,
    pub since: SimTime,
    pub until: SimTime,
}
