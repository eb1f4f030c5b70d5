//! What a run checked, what it skipped and why, and what it lost.
//!
//! [`Reason`] is the only list of reasons to leave a fact unchecked. `docs/reference/promises.md` shows it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

pub use super::restored::RestoredFiles;
use crate::base::SimTime;

macro_rules! reasons {
    ($($variant:ident = $name:literal, $meaning:literal;)+) => {
        /// Why a fact was not checked.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Reason {
            $(#[doc = $meaning] #[serde(rename = $name)] $variant,)+
        }

        impl Reason {
            /// All reasons; the upstream hazards come last.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// The name in reports and JSON.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)+ }
            }

            /// What it means, in one line.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning,)+ }
            }
        }
    };
}

reasons! {
    CopiesDestroyed = "copies-destroyed", "faults destroyed every copy; reported as data loss";
    DeletedByUser = "deleted-by-user", "a command deleted the cache or formatted its journal";
    OlderState = "older-state", "a restore brought back metadata that had changed since";
    NoQuorum = "no-quorum", "faults left no quorum of masters";
    Blocked = "blocked", "a fault or a command blocked a component that the fact depends on";
    NotDue = "not-due", "the documented delay had not passed";
    NoReference = "no-reference", "the harness has no expected value to compare with";
    TooLarge = "too-large", "a search or a file exceeds the limit of its check";
    StepMissed = "step-missed", "a drawn fault hit nothing, or a drawn command failed";
    ControllerBackoff = "controller-backoff", "a controller waits up to 1,000 s after repeated failures, or 300 s for a pod that its watch has missed";
    RemountMissed = "remount-missed", "Fluid misses a master restart within a second of mounting";
    MountPointOccupied = "mount-point-occupied", "clients wrote below a mount point before Fluid remounted it";
    StoreChangedFirst = "store-changed-first", "an interrupted delete or rename changed only the under-store";
    DeadFuseMount = "dead-fuse-mount", "a pod keeps a dead mount after its FUSE process restarts";
    DeadStagingMount = "dead-staging-mount", "a pod inherits the staging mount of a disk that was detached by force";
}

impl Reason {
    /// Whether it is a known hazard that real Kubernetes, Fluid or Alluxio have too.
    pub fn is_upstream_hazard(self) -> bool {
        self >= Self::ControllerBackoff
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A part of a count.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fraction {
    /// The part.
    pub part: u64,
    /// The whole.
    pub of: u64,
}

impl Fraction {
    /// Counts one item.
    pub(crate) fn count(&mut self, in_part: bool) {
        *self += Self { part: u64::from(in_part), of: 1 };
    }

    /// Whether it is at least `percent`. A part of nothing reaches only 0.
    pub(crate) fn reaches(self, percent: u8) -> bool {
        self.part * 100 >= self.of.max(1) * u64::from(percent)
    }
}

impl AddAssign for Fraction {
    fn add_assign(&mut self, other: Self) {
        *self = Self { part: self.part + other.part, of: self.of + other.of };
    }
}

/// In percent, rounded down.
impl fmt::Display for Fraction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.part * 1000).checked_div(self.of) {
            Some(tenths) => write!(f, "{}.{} %", tenths / 10, tenths % 10),
            None => f.write_str("-"),
        }
    }
}

/// What kind of data was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LossKind {
    /// Committed journal entries.
    Metadata,
    /// The contents of one file.
    File,
}

/// Acknowledged data of which faults destroyed every copy that the configuration keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Loss {
    /// What kind.
    pub kind: LossKind,
    /// The file's path, or a description of the metadata.
    pub what: String,
    /// The fault or command that destroyed the last copy.
    pub fault: String,
    /// When it did.
    pub at: SimTime,
}

impl Loss {
    /// Whether a scenario that declares the violation `name` means this loss.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        match self.kind {
            LossKind::Metadata => matches!(name, "CommittedLost" | "LostAckedWrite"),
            LossKind::File => matches!(name, "LostAckedBytes" | "EvictedUnpersisted"),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: lost to `{}` at {:.3} s", self.what, self.fault, self.at)
    }
}

/// Counts of skipped facts, by reason.
pub type Skipped = BTreeMap<Reason, u64>;

/// How much of one run was checked.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Coverage {
    /// Skipped facts, by oracle ID. They are not among the oracle's checks.
    pub skipped: BTreeMap<String, Skipped>,
    /// Files checked, of the acknowledged files that should still exist.
    pub files: Fraction,
    /// Operations replayed against the model, of the acknowledged metadata operations.
    pub operations: Fraction,
    /// Whether the faults left a quorum of masters at all times.
    pub within_tolerance: bool,
    /// Whether the masters started from a backup or a volume snapshot.
    pub restored: bool,
    /// What was lost by design.
    pub losses: Vec<Loss>,
    /// What the restores of metadata have done to files; none without a restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoredFiles>,
}

impl Coverage {
    /// The known upstream hazards that the run met.
    pub fn hazards(&self) -> BTreeSet<Reason> {
        self.skipped.values().flat_map(BTreeMap::keys).copied().filter(|reason| reason.is_upstream_hazard()).collect()
    }
}
