//! Planted bugs: deliberate mistakes that prove the oracles bite.
//!
//! Every one of them is asked for through [`Bug::is_planted`]. A build without the feature `planted` turns
//! the question into a constant `false`, and the compiler drops what stood behind it. A plant holds for the thread that
//! runs a world and for as long as its guard lives.

use std::fmt;
use std::str::FromStr;

/// Lists the bugs, each with its name in scenario files.
macro_rules! registry {
    ($($(#[doc = $doc:literal])+ $bug:ident = $name:literal,)+) => {
        /// A deliberate mistake in the cache, in Kubernetes or in Fluid.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $($(#[doc = $doc])+ $bug,)+
        }

        impl Bug {
            /// All of them.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$bug),+];

            /// Its name in scenario files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$bug => $name,)+
                }
            }
        }
    };
}

registry! {
    /// The journal acknowledges entries before they are synced (A-06, O-02).
    AckBeforeDurable = "ack-before-durable",
    /// A standby answers reads from its own state (E-08).
    StandbyReads = "standby-reads",
    /// The retry cache forgets: a retried operation is applied again.
    RetryCacheForgets = "retry-cache-forgets",
    /// A worker serves a block without verifying its checksums (J-16).
    UnverifiedBlock = "unverified-block",
    /// A worker acknowledges a written block that it has not synced.
    UnsyncedBlock = "unsynced-block",
    /// Fluid's fuse recovery does not hold the lock that an unpublish holds (F-08).
    RecoveryWithoutLock = "recovery-without-lock",
    /// A restarted kubelet does not look for containers that run already (K-01): one identity, two processes.
    KubeletForgetsContainers = "kubelet-forgets-containers",
    /// A worker pins a written block with its next heartbeat only.
    LatePin = "late-pin",
    /// A leader serves although its journal was put back to an older state (E-06).
    JournalRollbackUnnoticed = "journal-rollback-unnoticed",
    /// A restarted kubelet takes a container's readiness over without comparing the container's id (K-15).
    InheritedReadiness = "inherited-readiness",
    /// A driver lets an attachment go before the cloud has detached (K-05): a crash between leaves the disk where it was.
    DanglingAttachment = "dangling-attachment",
    /// A delayed volume is made in a zone by its name, and not in that of the node that was chosen for its pod (K-10).
    ProvisionerIgnoresNode = "provisioner-ignores-node",
    /// A disk is detached as soon as no pod needs it, though its node still uses it (K-04).
    DetachIgnoresUse = "detach-ignores-use",
    /// A pod that has ended still counts as a user of its disk (K-17).
    FinishedPodKeepsDisk = "finished-pod-keeps-disk",
    /// Fluid mounts under-stores when a runtime is set up and never again (F-01).
    MountsOnlyInSetup = "mounts-only-in-setup",
    /// Fluid's health check returns before it has written that something is unhealthy (F-03).
    StatusWriteSkipped = "status-write-skipped",
    /// The journal of several masters is left at its default, so that each is a cluster of its own (F-05).
    JournalLeftLocal = "journal-left-local",
    /// An unpublish fails while the fuse behind the mount is dead (F-10).
    UnpublishNeedsFuse = "unpublish-needs-fuse",
    /// Fluid's fuse recovery binds again what is well, each time that it looks (F-11).
    RecoveryEndless = "recovery-endless",
    /// A release of which anything is installed counts as installed (F-17).
    HalfInstallTakenForWhole = "half-install-taken-for-whole",
    /// A runtime that comes before its dataset is not looked at again (F-25).
    RuntimeNotAskedAgain = "runtime-not-asked-again",
    /// What is logged of a mount holds the values of its secrets, against what Fluid's `encryptOptions` promise.
    KeysInLog = "keys-in-log",
    /// A file is opened with the length that a listing told some time ago (J-01).
    ListingNotRevalidated = "listing-not-revalidated",
    /// A vote is given before it is durable (E-11).
    VoteNotDurable = "vote-not-durable",
    /// A snapshot gets its name before its bytes are synced.
    SnapshotUnsynced = "snapshot-unsynced",
    /// The journal is purged up to a snapshot whose name is not synced (B-03).
    SnapshotNameUnsynced = "snapshot-name-unsynced",
    /// A new segment of the journal is written to before its name is synced.
    SegmentNameUnsynced = "segment-name-unsynced",
    /// A journal that is opened trusts what the pages show, synced or not.
    TailTrusted = "tail-trusted",
    /// A snapshot from the leader is used and not saved.
    InstalledUnsaved = "installed-unsaved",
    /// A snapshot claims entries that were applied after it was taken.
    SnapshotAhead = "snapshot-ahead",
    /// Snapshots lack what recent operations answered.
    RetriesNotInSnapshot = "retries-not-in-snapshot",
    /// A leader answers reads without asking whether it still leads.
    ReadsUnconfirmed = "reads-unconfirmed",
    /// A deposed leader lets workers drop blocks that it does not know.
    FreedByDeposed = "freed-by-deposed",
    /// A cluster that begins anew numbers its files from the start again (J-11).
    FilesRenumbered = "files-renumbered",
    /// A directory that could not be listed counts as empty, for good.
    ListingErrorIsEmpty = "listing-error-is-empty",
    /// A client retries a change as another one.
    RetryAsNew = "retry-as-new",
    /// A file is completed before its last block is committed (J-02).
    CompletedEarly = "completed-early",
    /// A worker acknowledges a block whose name is not synced.
    BlockNameUnsynced = "block-name-unsynced",
    /// A worker that starts tells of blocks whose names were never synced.
    BlockNamesTrusted = "block-names-trusted",
    /// A worker that starts again may evict what has no other copy (J-06).
    AdoptedUnpinned = "adopted-unpinned",
    /// Whoever led before may go on writing the shared journal (B-02).
    DeposedWriter = "deposed-writer",
    /// A new leader reads the last log of the shared journal while a write is still under way there (B-05).
    LastWriteMissed = "last-write-missed",
    /// What a checkpoint of the shared journal covers is removed before the checkpoint has its name (B-03).
    CheckpointLast = "checkpoint-last",
    /// A write to the shared journal that got no answer is sent again.
    AppendRepeated = "append-repeated",
    /// A master's node in ZooKeeper stays when its session ends (B-01): nobody takes its place.
    ElectionNodeStays = "election-node-stays",
    /// A lost file whose job has died is never made again (B-07).
    JobForgotten = "job-forgotten",
    /// A backup counts as complete before its name is synced.
    BackupNameUnsynced = "backup-name-unsynced",
    /// Followers wait five times as long as configured before an election.
    SlowElection = "slow-election",
    /// A leader without a majority does not step down.
    LeaderStays = "leader-stays",
    /// `quorum remove` reports success before the change is committed.
    RemoveUnconfirmed = "remove-unconfirmed",
    /// A master that joins again stays a learner.
    LearnerNotPromoted = "learner-not-promoted",
    /// Closing a write-through file succeeds when the wait for its upload times out.
    CloseBeforeUpload = "close-before-upload",
    /// A failed `fsync` marks the file clean, so the next one succeeds without writing.
    FailedSyncForgotten = "failed-sync-forgotten",
    /// An open file loses its content when it is unlinked.
    UnlinkDropsOpenFile = "unlink-drops-open-file",
    /// A write fails with the first worker that does not answer.
    WriteNotRetried = "write-not-retried",
    /// Renaming a file whose new version is not uploaded yet deletes the object of the old one.
    RotationDeletesObject = "rotation-deletes-object",
    /// After a directory is copied, its old objects are removed by name, whatever their version.
    RenameComparesNames = "rename-compares-names",
    /// A new leader drops the deletes and renames that were under way.
    IntentForgotten = "intent-forgotten",
    /// An upload that may have landed counts as one that has not.
    LandingForgotten = "landing-forgotten",
    /// The temporary objects of uploads that were given up stay until the next upload.
    TemporariesStay = "temporaries-stay",
    /// An upload is thrown away when its file gets a new version.
    BusyFileStarves = "busy-file-starves",
    /// An unmount does not wait for uploads.
    UnmountDropsFiles = "unmount-drops-files",
    /// A changed file is published under the path that its mount knew.
    PublishedByPath = "published-by-path",
    /// Opening a file trusts the content that a reader keeps.
    SpoolNotRevalidated = "spool-not-revalidated",
    /// Uploads go on with a revoked key until another call fails with it.
    UploadsKeepOldKey = "uploads-keep-old-key",
    /// Workers may evict the blocks that a file shares with its stored older version.
    SharedBlockEvicted = "shared-block-evicted",
    /// A block from the under-store that a new version shares is pinned only until its worker restarts.
    SharedBlockStaysCached = "shared-block-stays-cached",
    /// A file is renamed into a local under-store before its bytes are synced.
    StoredFileUnsynced = "stored-file-unsynced",
    /// The directories of a local under-store are not synced.
    StoredNameUnsynced = "stored-name-unsynced",
    /// A mount keeps the attributes of a directory's entries after it has changed one.
    OwnChangeUnseen = "own-change-unseen",
    /// An upload replaces whatever object is at its place, also a newer one.
    UploadReplacesAnyObject = "upload-replaces-any-object",
    /// A leader trusts a restored journal about which files the under-store has.
    MissingObjectUnnoticed = "missing-object-unnoticed",
    /// Removing a directory removes the file that a local under-store has in its place.
    RmdirRemovesFile = "rmdir-removes-file",
}

impl Bug {
    /// Whether it is planted on this thread.
    #[inline]
    pub fn is_planted(self) -> bool {
        switch::any(1 << self as u32)
    }
}

/// A set of planted bugs, written as names with commas between them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Bugs(u128);

impl Bugs {
    /// Every bug.
    pub const ALL: Self = Self((1 << Bug::ALL.len()) - 1);

    /// Each bug alone, with its name.
    pub fn each(self) -> impl Iterator<Item = (Self, &'static str)> {
        let names = Bug::ALL.into_iter().map(Bug::name);
        names.enumerate().map(|(bit, name)| (Self(1 << bit), name)).filter(move |(one, _)| self.0 & one.0 != 0)
    }

    /// Plants them on this thread.
    ///
    /// # Errors
    /// If the set is not empty and this build lacks the feature `planted`.
    pub fn plant(self) -> Result<Plant, String> {
        switch::plant_all(self)
    }
}

impl From<Bug> for Bugs {
    fn from(bug: Bug) -> Self {
        Self(1 << bug as u32)
    }
}

impl FromIterator<Self> for Bugs {
    fn from_iter<I: IntoIterator<Item = Self>>(sets: I) -> Self {
        Self(sets.into_iter().fold(0, |all, set| all | set.0))
    }
}

impl fmt::Display for Bugs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.each().map(|(_, name)| name).collect::<Vec<_>>().join(","))
    }
}

impl FromStr for Bugs {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let one = |word: &str| {
            let known = || Self::ALL.to_string().replace(',', ", ");
            let found = Self::ALL.each().find(|(_, name)| *name == word);
            found.map(|(bug, _)| bug).ok_or_else(|| format!("no such bug as `{word}`; use one of {}", known()))
        };
        text.split(',').map(str::trim).map(one).collect()
    }
}

/// Plants `bugs` on this thread.
///
/// # Errors
/// If any bug is asked for and this build lacks the feature `planted`.
pub fn plant(bugs: &[Bug]) -> Result<Plant, String> {
    bugs.iter().copied().map(Bugs::from).collect::<Bugs>().plant()
}

#[cfg(feature = "planted")]
mod switch {
    use std::cell::Cell;

    use super::Bugs;

    thread_local! {
        static PLANTED: Cell<u128> = const { Cell::new(0) };
    }

    /// Takes its bugs back when dropped.
    #[must_use = "the bugs are gone when the guard is dropped"]
    pub struct Plant {
        before: u128,
    }

    pub(super) fn plant_all(bugs: Bugs) -> Result<Plant, String> {
        Ok(Plant { before: PLANTED.replace(PLANTED.get() | bugs.0) })
    }

    #[inline]
    pub(super) fn any(bits: u128) -> bool {
        PLANTED.get() & bits != 0
    }

    impl Drop for Plant {
        fn drop(&mut self) {
            PLANTED.set(self.before);
        }
    }
}

#[cfg(not(feature = "planted"))]
mod switch {
    use super::Bugs;

    /// Holds nothing: this build has no planted bugs.
    #[must_use = "for the same reason as in a build that has them"]
    pub struct Plant;

    pub(super) const fn any(_: u128) -> bool {
        false
    }

    pub(super) fn plant_all(bugs: Bugs) -> Result<Plant, String> {
        match bugs.each().next() {
            None => Ok(Plant),
            Some((_, bug)) => Err(format!("this build has no planted bugs ({bug}); build with the feature `planted`")),
        }
    }
}

pub use switch::Plant;

#[cfg(all(test, feature = "planted"))]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_tells_of_each() {
        let table = include_str!("../../docs/results/planted-bugs.md");
        let missing: Vec<_> = Bugs::ALL.each().filter(|(_, bug)| !table.contains(&format!("| `{bug}` |"))).collect();
        assert_eq!(missing, []);
    }

    #[test]
    fn a_plant_lasts_as_long_as_its_guard() {
        assert!(Bug::ALL.iter().all(|bug| !bug.is_planted()));
        let guard = plant(&[Bug::StandbyReads]).unwrap();
        assert!(Bug::StandbyReads.is_planted() && !Bug::UnverifiedBlock.is_planted());
        drop(guard);
        assert!(!Bug::StandbyReads.is_planted());
    }

    #[test]
    fn a_set_plants_exactly_the_bugs_that_it_names() {
        let _guard = "leader-stays, late-pin".parse::<Bugs>().unwrap().plant().unwrap();
        assert!(Bug::LatePin.is_planted() && Bug::LeaderStays.is_planted());
        assert!(!Bug::StandbyReads.is_planted() && !Bug::SlowElection.is_planted());
        assert_eq!(Bugs::ALL.to_string().parse(), Ok(Bugs::ALL));
        assert!("late-pin,".parse::<Bugs>().is_err());
    }

    #[test]
    fn names_read_back() {
        for bug in Bug::ALL {
            assert_eq!(bug.name().parse(), Ok(Bugs::from(bug)));
        }
        assert!("leap-second".parse::<Bugs>().unwrap_err().contains("ack-before-durable"));
    }
}
