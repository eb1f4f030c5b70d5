//! The released [`Violation`], which is also the JSON of every violation.
//!
//! Its list of variants is closed. A later finding travels in the nearest variant, with a mark by which it is read back.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::marked_findings;
use crate::base::SimTime;
use crate::cache::oracle::{self as own, Content, LogId, Operation, Verdict};
use crate::stack::wire::BlockId;

/// Declares the enum, and converts each of its variants from and to the variant of the same name.
macro_rules! released {
    ($($(#[$doc:meta])* $variant:ident { $($field:ident: $type:ty),+ $(,)? },)+) => {
        /// One broken promise.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "violation")]
        #[expect(missing_docs, reason = "a variant's doc covers its fields")]
        pub enum Violation {
            $($(#[$doc])* $variant { $($field: $type),+ },)+
        }

        impl Violation {
            /// The names of all variants, as scenarios declare them.
            pub const NAMES: [&str; 49] = [$(stringify!($variant)),+];

            /// The variant's name, as scenarios declare it.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => stringify!($variant),)+
                }
            }
        }

        impl From<own::Violation> for Violation {
            fn from(found: own::Violation) -> Self {
                match found {
                    $(own::Violation::$variant { $($field),+ } => Self::$variant { $($field),+ },)+
                    later => marked_findings::mark(later),
                }
            }
        }

        impl From<Violation> for own::Violation {
            fn from(found: Violation) -> Self {
                if let Some(later) = marked_findings::read(&found) {
                    return later;
                }
                match found {
                    $(Violation::$variant { $($field),+ } => Self::$variant { $($field),+ },)+
                }
            }
        }
    };
}

released! {
    /// S2: a change was acknowledged and its effect is gone.
    LostAckedWrite { write: Box<Operation>, path: String, evidence: String },
    /// S2: a file was acknowledged whole, and its bytes can never be read again.
    LostAckedBytes { write: Box<Operation>, path: String, error: String },
    /// S2: a file counts as complete, and not all its bytes ever came.
    CompleteWithoutBytes { write: Box<Operation>, path: String, error: String },
    /// S1: no order of the operations explains an answer.
    NotLinearizable { operation: Box<Operation>, expected: String, around: Vec<String> },
    /// S1: the journal's order contradicts real time.
    OrderReversed { earlier: Box<Operation>, later: Box<Operation> },
    /// S1, S7: a read missed what was finished before it began.
    StaleRead { read: Box<Operation>, missed: Box<Operation>, late: Duration },
    /// S3: something that was removed is back.
    ResurrectedEntry { path: String, seen: String, removed_by: Box<Operation>, evidence: String },
    /// S3: one operation took effect more than once.
    AppliedTwice { operation: Box<Operation>, evidence: String },
    /// S3, S4: two changes were acknowledged at one journal index.
    TwoChangesOneIndex { index: u64, first: Box<Operation>, second: Box<Operation> },
    /// S4: two members led one term.
    TwoLeadersOneTerm { term: u64, first: String, second: String, at: SimTime },
    /// S4: a member's term is lower than it was.
    TermWentBack { member: String, was: u64, now: u64, at: SimTime },
    /// S4: a member voted for two candidates in one term.
    VotedTwice { member: String, term: u64, first: u64, second: u64, at: SimTime },
    /// S4: a leader of an old term acknowledged something out of its time.
    DeposedLeaderAcked { operation: Box<Operation>, newer: Box<Operation> },
    /// S4: a change was acknowledged although no majority could exist.
    AckedWithoutQuorum { operation: Box<Operation>, why: String },
    /// S5: two logs hold different entries under one name, or one log is out of order.
    LogsDisagree { first: String, second: String, index: u64, detail: String },
    /// S5: two members applied the same index and hold different states.
    StateDiverged { applied: u64, first: String, second: String, first_hash: String, second_hash: String },
    /// S5: a committed entry was replaced, or a member's commit went back for good.
    CommittedLost { committed: LogId, seen_by: String, now: String, at: SimTime },
    /// S7: a read gave bytes of no legal content.
    WrongBytes {
        read: Box<Operation>,
        offset: u64,
        expected: Vec<u8>,
        got: Vec<u8>,
        zeros: bool,
        worker: Option<String>,
    },
    /// S7: a read gave whole bytes of a content that the file never had, or not then.
    WrongVersion { read: Box<Operation>, got: Content, legal: Vec<Content> },
    /// S9: a worker dropped the only copy of what was acknowledged.
    EvictedUnpersisted { worker: String, block: BlockId, path: String, at: SimTime },
    /// S14: a program of the load left what it must never leave.
    ProgramBroken { program: String, seen: String },
    /// S15: an under-store has a file that the cache does not show.
    StoredFileUnseen { path: String },
    /// S10: bytes that the checksum condemns were handed out.
    CorruptionServed { worker: String, block: BlockId, times: u64, at: SimTime },
    /// S6: a master works with a home of metadata that holds less than it did, and says nothing.
    EpochWentBack { home: String, member: String, was: (u64, u64), now: (u64, u64), at: SimTime },
    /// S6: what was restored is no prefix of what was decided.
    RestoredOutsideLog { home: String, member: String, index: u64, detail: String, at: SimTime },
    /// S6: masters that should be one cluster are several.
    SplitCluster { group: String, first: String, second: String, at: SimTime },
    /// S11: one pod's container runs twice.
    TwoProcessesOnePod { pod: String, container: String, first: String, second: String, at: SimTime },
    /// S11: a disk for one node was written from two.
    TwoWritersOneDisk { disk: String, first: String, second: String, at: SimTime },
    /// S11: a disk was detached while it was mounted, and no rule of force applied.
    DiskTakenFromWriter { disk: String, node: String, at: SimTime },
    /// S11: a pod was put where it may not be.
    PlacedAgainstRules { pod: String, node: String, rule: String, at: SimTime },
    /// S12: a row shows what is not so, longer than it may lag.
    RowUntrue { object: String, column: String, shown: String, truth: String, since: SimTime, at: SimTime },
    /// S12: a row shows what can never be so.
    RowImpossible { object: String, column: String, shown: String, why: String, at: SimTime },
    /// S13: a secret's value stands where it should not.
    SecretExposed { secret: String, place: String, form: String, around: String },
    /// L1: nobody leads although a majority is well.
    NoLeader { since: SimTime, waited: Duration, bound: Duration },
    /// L2: an operation has no outcome although the system is well.
    OperationStuck { operation: Box<Operation>, waited: Duration, bound: Duration },
    /// L2: an operation failed in a way that nobody documents.
    UndocumentedFailure { operation: Box<Operation>, error: String },
    /// L3: something is not, long after the heal, as it should be.
    NotConverged { what: String, wanted: String, seen: String, waited: Duration, bound: Duration },
    /// L6: more is left than there was before.
    ResourceLeaked { what: String, baseline: u64, end: u64 },
    /// L6: more was heaped up than is ever needed.
    ResourceUnbounded { what: String, peak: u64, most: u64 },
    /// L3: something that is due after the heal did not come.
    NotRecovered { wanted: String, seen: String, since: SimTime, at: SimTime },
    /// L5: operations are pending and nothing is scheduled.
    Deadlock { pending: usize, tasks: Vec<String> },
    /// M1: two runs of one seed differ.
    TraceDiffers { seed: u64, hashes: Vec<String>, difference: Option<String> },
    /// M2: a fault was injected and did nothing.
    FaultWithoutEffect { fault: String, counted: String, at: SimTime },
    /// M3: what a step expects did not come to be.
    ExpectNotMet { step: String, wanted: String, seen: String, since: SimTime, at: SimTime },
    /// The scenario never reached what it is about.
    GoalNotReached { goal: String },
    /// The run gave an oracle that must not be idle nothing to judge.
    NothingChecked { what: String },
    /// Somebody panicked.
    Crashed { message: String },
    /// An oracle's search was cut short: it does not know.
    Undecided { steps: u64, unknown: usize, operation: Box<Operation> },
    /// The run was cut short.
    BudgetExhausted { what: String },
}

impl Violation {
    fn own(&self) -> own::Violation {
        self.clone().into()
    }

    /// Whether a scenario that declares `name` means this violation.
    pub fn is_called(&self, name: &str) -> bool {
        self.own().is_called(name)
    }

    /// Key for deduplication: violations that agree in it are reported once, with a count.
    pub fn cause(&self) -> (&'static str, &str) {
        let whose: &str = match self {
            Self::SplitCluster { group: whose, .. }
            | Self::TwoProcessesOnePod { container: whose, .. }
            | Self::TwoWritersOneDisk { disk: whose, .. }
            | Self::DiskTakenFromWriter { disk: whose, .. }
            | Self::PlacedAgainstRules { rule: whose, .. }
            | Self::RowUntrue { column: whose, .. }
            | Self::RowImpossible { column: whose, .. }
            | Self::SecretExposed { secret: whose, .. }
            | Self::NotConverged { what: whose, .. }
            | Self::ResourceLeaked { what: whose, .. }
            | Self::ResourceUnbounded { what: whose, .. }
            | Self::FaultWithoutEffect { fault: whose, .. }
            | Self::ExpectNotMet { step: whose, .. }
            | Self::ProgramBroken { program: whose, .. }
            | Self::GoalNotReached { goal: whose }
            | Self::Crashed { message: whose } => whose,
            _ => "",
        };
        (self.name(), whose)
    }

    /// The verdict that this violation alone gives a run.
    pub fn verdict(&self) -> Verdict {
        self.own().verdict()
    }

    /// The operations that it is about.
    pub fn operations(&self) -> Vec<&Operation> {
        match self {
            Self::LostAckedWrite { write: one, .. }
            | Self::LostAckedBytes { write: one, .. }
            | Self::CompleteWithoutBytes { write: one, .. }
            | Self::NotLinearizable { operation: one, .. }
            | Self::ResurrectedEntry { removed_by: one, .. }
            | Self::AppliedTwice { operation: one, .. }
            | Self::AckedWithoutQuorum { operation: one, .. }
            | Self::WrongBytes { read: one, .. }
            | Self::WrongVersion { read: one, .. }
            | Self::OperationStuck { operation: one, .. }
            | Self::UndocumentedFailure { operation: one, .. }
            | Self::Undecided { operation: one, .. } => vec![one],
            Self::OrderReversed { earlier: first, later: second }
            | Self::StaleRead { missed: first, read: second, .. }
            | Self::TwoChangesOneIndex { first, second, .. }
            | Self::DeposedLeaderAcked { newer: first, operation: second } => vec![first, second],
            _ => Vec::new(),
        }
    }

    /// When it showed: of operations, when the last of them ended. None for what was found at the end.
    pub fn shown_at(&self) -> Option<SimTime> {
        self.own().shown_at()
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own().fmt(f)
    }
}

impl own::Violation {
    /// Whether an earlier release reported it under this name, which scenarios of that time declare.
    pub(crate) fn had_name(&self, name: &str) -> bool {
        let released = Violation::from(self.clone());
        let was_goal = matches!(released, Violation::ExpectNotMet { .. } | Violation::NotRecovered { .. });

        name == released.name() || was_goal && name == "GoalNotReached"
    }
}

impl Serialize for own::Violation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Violation::from(self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for own::Violation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Violation::deserialize(deserializer).map(Self::from)
    }
}
