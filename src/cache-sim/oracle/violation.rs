//! What was found: each variant is named as the broken promise and carries what its sentence needs to explain itself.
//!
//! A violation is neither an error nor a panic: the system under test did wrong, or the run proves nothing.

mod explain;
mod moment;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_cache::wire::BlockId;

use super::history::{Content, Operation};
use super::observation::LogId;
use super::verdict::Verdict;
use crate::base::SimTime;

/// One broken invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "violation")]
pub enum Violation {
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
    /// S14: a client got an error that no fault explains.
    UnexplainedClientError { seen: String },
    /// S14: a command reported success, and its effect never came.
    SuccessWithoutEffect { seen: String },
    /// S15: a file of an under-store got a new inode, although its object is the same.
    InodeChanged { seen: String },
    /// S2: a power loss would take what a master or a worker has promised.
    NotDurable { seen: String },
    /// S17: the cache removed an object of its own unasked.
    ObjectDropped { seen: String },
    /// S17: the cache removed another program's object unasked.
    ForeignObjectDestroyed { seen: String },
    /// S17: an upload replaced a version that it was not meant to replace.
    NewerObjectOverwritten { seen: String },
    /// S17: an upload was kept as a conflict, although nothing was in its way.
    NeedlessConflict { seen: String },
    /// S17: in the end, an object belongs to no file.
    ObjectLeftBehind { seen: String },
    /// S17: in the end, a temporary object is still there.
    TemporaryObjectLeft { seen: String },
    /// S17: a closed file was not stored in time.
    UploadLate { seen: String },
    /// S17: an unmount dropped a file before its upload.
    UnmountDroppedFile { seen: String },
    /// S16: a field of an API object broke its rule.
    InvalidApiObject { object: String, field: String, shown: String, why: String, at: SimTime },
    /// L3: a transcript of the final checks did not match.
    FinalCheckFailed { script: String, seen: String, since: SimTime, at: SimTime },
    /// L4: a process exited without a cause.
    UnexplainedExit { event: String, at: SimTime },
    /// L4: a pod was removed without a cause.
    UnexplainedPodRemoval { event: String, at: SimTime },
    /// L4: a master was removed from the quorum without a cause.
    UnexplainedVoterRemoval { event: String, at: SimTime },
}

impl Violation {
    /// The names of all variants, as scenarios declare them.
    pub const NAMES: [&str; 66] = [
        "LostAckedWrite",
        "LostAckedBytes",
        "CompleteWithoutBytes",
        "NotLinearizable",
        "OrderReversed",
        "StaleRead",
        "ResurrectedEntry",
        "AppliedTwice",
        "TwoChangesOneIndex",
        "TwoLeadersOneTerm",
        "TermWentBack",
        "VotedTwice",
        "DeposedLeaderAcked",
        "AckedWithoutQuorum",
        "LogsDisagree",
        "StateDiverged",
        "CommittedLost",
        "WrongBytes",
        "WrongVersion",
        "EvictedUnpersisted",
        "ProgramBroken",
        "StoredFileUnseen",
        "CorruptionServed",
        "EpochWentBack",
        "RestoredOutsideLog",
        "SplitCluster",
        "TwoProcessesOnePod",
        "TwoWritersOneDisk",
        "DiskTakenFromWriter",
        "PlacedAgainstRules",
        "RowUntrue",
        "RowImpossible",
        "SecretExposed",
        "NoLeader",
        "OperationStuck",
        "UndocumentedFailure",
        "NotConverged",
        "ResourceLeaked",
        "ResourceUnbounded",
        "NotRecovered",
        "Deadlock",
        "TraceDiffers",
        "FaultWithoutEffect",
        "ExpectNotMet",
        "GoalNotReached",
        "NothingChecked",
        "Crashed",
        "Undecided",
        "BudgetExhausted",
        "UnexplainedClientError",
        "SuccessWithoutEffect",
        "InodeChanged",
        "NotDurable",
        "InvalidApiObject",
        "ObjectDropped",
        "ForeignObjectDestroyed",
        "NewerObjectOverwritten",
        "NeedlessConflict",
        "ObjectLeftBehind",
        "TemporaryObjectLeft",
        "UploadLate",
        "UnmountDroppedFile",
        "FinalCheckFailed",
        "UnexplainedExit",
        "UnexplainedPodRemoval",
        "UnexplainedVoterRemoval",
    ];

    /// The variant's name, as scenarios declare it.
    pub fn name(&self) -> &'static str {
        match self {
            Self::LostAckedWrite { .. } => "LostAckedWrite",
            Self::LostAckedBytes { .. } => "LostAckedBytes",
            Self::CompleteWithoutBytes { .. } => "CompleteWithoutBytes",
            Self::NotLinearizable { .. } => "NotLinearizable",
            Self::OrderReversed { .. } => "OrderReversed",
            Self::StaleRead { .. } => "StaleRead",
            Self::ResurrectedEntry { .. } => "ResurrectedEntry",
            Self::AppliedTwice { .. } => "AppliedTwice",
            Self::TwoChangesOneIndex { .. } => "TwoChangesOneIndex",
            Self::TwoLeadersOneTerm { .. } => "TwoLeadersOneTerm",
            Self::TermWentBack { .. } => "TermWentBack",
            Self::VotedTwice { .. } => "VotedTwice",
            Self::DeposedLeaderAcked { .. } => "DeposedLeaderAcked",
            Self::AckedWithoutQuorum { .. } => "AckedWithoutQuorum",
            Self::LogsDisagree { .. } => "LogsDisagree",
            Self::StateDiverged { .. } => "StateDiverged",
            Self::CommittedLost { .. } => "CommittedLost",
            Self::WrongBytes { .. } => "WrongBytes",
            Self::WrongVersion { .. } => "WrongVersion",
            Self::EvictedUnpersisted { .. } => "EvictedUnpersisted",
            Self::ProgramBroken { .. } => "ProgramBroken",
            Self::StoredFileUnseen { .. } => "StoredFileUnseen",
            Self::CorruptionServed { .. } => "CorruptionServed",
            Self::EpochWentBack { .. } => "EpochWentBack",
            Self::RestoredOutsideLog { .. } => "RestoredOutsideLog",
            Self::SplitCluster { .. } => "SplitCluster",
            Self::TwoProcessesOnePod { .. } => "TwoProcessesOnePod",
            Self::TwoWritersOneDisk { .. } => "TwoWritersOneDisk",
            Self::DiskTakenFromWriter { .. } => "DiskTakenFromWriter",
            Self::PlacedAgainstRules { .. } => "PlacedAgainstRules",
            Self::RowUntrue { .. } => "RowUntrue",
            Self::RowImpossible { .. } => "RowImpossible",
            Self::SecretExposed { .. } => "SecretExposed",
            Self::NoLeader { .. } => "NoLeader",
            Self::OperationStuck { .. } => "OperationStuck",
            Self::UndocumentedFailure { .. } => "UndocumentedFailure",
            Self::NotConverged { .. } => "NotConverged",
            Self::ResourceLeaked { .. } => "ResourceLeaked",
            Self::ResourceUnbounded { .. } => "ResourceUnbounded",
            Self::NotRecovered { .. } => "NotRecovered",
            Self::Deadlock { .. } => "Deadlock",
            Self::TraceDiffers { .. } => "TraceDiffers",
            Self::FaultWithoutEffect { .. } => "FaultWithoutEffect",
            Self::ExpectNotMet { .. } => "ExpectNotMet",
            Self::GoalNotReached { .. } => "GoalNotReached",
            Self::NothingChecked { .. } => "NothingChecked",
            Self::Crashed { .. } => "Crashed",
            Self::Undecided { .. } => "Undecided",
            Self::BudgetExhausted { .. } => "BudgetExhausted",
            Self::UnexplainedClientError { .. } => "UnexplainedClientError",
            Self::SuccessWithoutEffect { .. } => "SuccessWithoutEffect",
            Self::InodeChanged { .. } => "InodeChanged",
            Self::NotDurable { .. } => "NotDurable",
            Self::InvalidApiObject { .. } => "InvalidApiObject",
            Self::ObjectDropped { .. } => "ObjectDropped",
            Self::ForeignObjectDestroyed { .. } => "ForeignObjectDestroyed",
            Self::NewerObjectOverwritten { .. } => "NewerObjectOverwritten",
            Self::NeedlessConflict { .. } => "NeedlessConflict",
            Self::ObjectLeftBehind { .. } => "ObjectLeftBehind",
            Self::TemporaryObjectLeft { .. } => "TemporaryObjectLeft",
            Self::UploadLate { .. } => "UploadLate",
            Self::UnmountDroppedFile { .. } => "UnmountDroppedFile",
            Self::FinalCheckFailed { .. } => "FinalCheckFailed",
            Self::UnexplainedExit { .. } => "UnexplainedExit",
            Self::UnexplainedPodRemoval { .. } => "UnexplainedPodRemoval",
            Self::UnexplainedVoterRemoval { .. } => "UnexplainedVoterRemoval",
        }
    }

    /// Whether a scenario that declares `name` means this violation.
    pub(crate) fn is_called(&self, name: &str) -> bool {
        name == self.name() || self.former_names().contains(&name)
    }

    /// The wider names that earlier releases reported it under. Stored scenarios and plans declare those.
    fn former_names(&self) -> &'static [&'static str] {
        match self {
            Self::ExpectNotMet { .. } | Self::NotRecovered { .. } => &["GoalNotReached"],
            Self::FinalCheckFailed { .. } => &["NotRecovered", "GoalNotReached"],
            Self::InvalidApiObject { .. } => &["RowImpossible"],
            Self::UnexplainedExit { .. }
            | Self::UnexplainedPodRemoval { .. }
            | Self::UnexplainedVoterRemoval { .. } => &["Crashed"],
            Self::UnexplainedClientError { .. }
            | Self::SuccessWithoutEffect { .. }
            | Self::InodeChanged { .. }
            | Self::NotDurable { .. }
            | Self::ObjectDropped { .. }
            | Self::ForeignObjectDestroyed { .. }
            | Self::NewerObjectOverwritten { .. }
            | Self::NeedlessConflict { .. }
            | Self::ObjectLeftBehind { .. }
            | Self::TemporaryObjectLeft { .. }
            | Self::UploadLate { .. }
            | Self::UnmountDroppedFile { .. } => &["ProgramBroken"],
            _ => &[],
        }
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
            | Self::InvalidApiObject { field: whose, .. }
            | Self::UnexplainedExit { event: whose, .. }
            | Self::UnexplainedPodRemoval { event: whose, .. }
            | Self::UnexplainedVoterRemoval { event: whose, .. }
            | Self::Crashed { message: whose } => whose,
            _ => "",
        };
        (self.name(), whose)
    }

    /// When a run waited for something in vain that only a fault may have kept away, or brought about.
    pub(super) fn waited_until(&self) -> Option<SimTime> {
        match self {
            Self::ExpectNotMet { at, .. } | Self::NotRecovered { at, .. } | Self::FinalCheckFailed { at, .. } => {
                Some(*at)
            }
            _ => None,
        }
    }

    /// The verdict that this violation alone gives a run.
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::NoLeader { .. }
            | Self::OperationStuck { .. }
            | Self::UndocumentedFailure { .. }
            | Self::NotConverged { .. }
            | Self::ResourceLeaked { .. }
            | Self::ResourceUnbounded { .. }
            | Self::NotRecovered { .. }
            | Self::FinalCheckFailed { .. }
            | Self::ExpectNotMet { .. }
            | Self::Deadlock { .. } => Verdict::LivenessViolation,
            Self::TraceDiffers { .. } => Verdict::Nondeterministic,
            Self::FaultWithoutEffect { .. } | Self::GoalNotReached { .. } | Self::NothingChecked { .. } => {
                Verdict::Vacuous
            }
            Self::Crashed { .. }
            | Self::UnexplainedExit { .. }
            | Self::UnexplainedPodRemoval { .. }
            | Self::UnexplainedVoterRemoval { .. } => Verdict::Crash,
            Self::Undecided { .. } | Self::BudgetExhausted { .. } => Verdict::OverBudget,
            _ => Verdict::SafetyViolation,
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.name())?;
        match self.verdict() {
            Verdict::SafetyViolation => self.explain_safety(f),
            _ => self.explain_rest(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_the_name_of_the_finding_and_stored_scenarios_may_have_a_wider_one() {
        let at = SimTime::from_secs(1);
        let text = || "x".to_owned();

        for (found, former_name) in [
            (Violation::UnexplainedExit { event: text(), at }, "Crashed"),
            (Violation::ForeignObjectDestroyed { seen: text() }, "ProgramBroken"),
            (Violation::FinalCheckFailed { script: text(), seen: text(), since: at, at }, "NotRecovered"),
        ] {
            let json = serde_json::json!(found);
            assert_eq!(json["violation"], found.name());
            assert_eq!(serde_json::from_value::<Violation>(json).unwrap(), found);

            assert!(found.is_called(found.name()) && found.is_called(former_name), "{found}");
            assert!(!found.is_called("StaleRead"), "{found}");
        }
    }
}
