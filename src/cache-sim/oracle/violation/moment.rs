//! When a promise was broken, and what proves it.

use std::time::Duration;

use super::Violation;
use crate::base::SimTime;
use crate::oracle::history::Operation;
use crate::oracle::{MasterObservation, RunRecord};

impl Violation {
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
        match self {
            Self::TwoLeadersOneTerm { at, .. }
            | Self::TermWentBack { at, .. }
            | Self::VotedTwice { at, .. }
            | Self::CommittedLost { at, .. }
            | Self::EvictedUnpersisted { at, .. }
            | Self::CorruptionServed { at, .. }
            | Self::EpochWentBack { at, .. }
            | Self::RestoredOutsideLog { at, .. }
            | Self::SplitCluster { at, .. }
            | Self::TwoProcessesOnePod { at, .. }
            | Self::TwoWritersOneDisk { at, .. }
            | Self::DiskTakenFromWriter { at, .. }
            | Self::PlacedAgainstRules { at, .. }
            | Self::RowUntrue { at, .. }
            | Self::RowImpossible { at, .. }
            | Self::NotRecovered { at, .. }
            | Self::InvalidApiObject { at, .. }
            | Self::FinalCheckFailed { at, .. }
            | Self::FaultWithoutEffect { at, .. }
            | Self::ExpectNotMet { at, .. } => Some(*at),
            Self::NoLeader { since, waited, .. } => Some(*since + *waited),
            _ => self.operations().iter().map(|one| one.returned().unwrap_or(one.invoked)).max(),
        }
    }

    /// When it first showed in this run. What only the final audit finds has the time of that audit.
    pub(in crate::oracle) fn time_in(&self, record: &RunRecord) -> SimTime {
        let first = |name: &str, shows: &dyn Fn(&MasterObservation) -> bool| {
            record.masters.iter().find(|master| master.name == name && shows(master)).map(|master| master.at)
        };
        let time = match self {
            Self::StateDiverged { applied, second, second_hash, .. } => first(second, &|master| {
                master.applied == *applied
                    && master.state_hash.is_some_and(|hash| format!("{hash:032x}") == *second_hash)
            }),
            Self::LogsDisagree { second, index, detail, .. } => {
                let holds = |payload: bool, master: &MasterObservation| {
                    let mut entries = master.log.iter().filter(|entry| entry.id.index == *index);
                    entries.any(|entry| !payload || detail.ends_with(&format!("{:032x}", entry.hash)))
                };
                first(second, &|master| holds(true, master)).or_else(|| first(second, &|master| holds(false, master)))
            }
            Self::UnexplainedExit { at, .. }
            | Self::UnexplainedPodRemoval { at, .. }
            | Self::UnexplainedVoterRemoval { at, .. } => Some(*at),
            // A panic's message starts with its time.
            Self::Crashed { message } => {
                let seconds = message.split(' ').next().and_then(|word| word.parse().ok());
                seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()).map(|span| SimTime::ZERO + span)
            }
            _ => self.shown_at(),
        };
        time.unwrap_or(record.ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::agreement;
    use crate::oracle::testing::{at, master};

    #[test]
    fn every_violation_has_a_time() {
        let state =
            |member, ms, hash| MasterObservation { applied: 3, state_hash: Some(hash), ..master(ms, member, 1) };
        let masters = vec![state(0, 10, 1), state(1, 20, 2), state(1, 30, 2)];
        let record = RunRecord { masters, ended: at(9_000), ..RunRecord::default() };
        let crashed = |message: &str| Violation::Crashed { message: message.into() };
        for (violation, ms) in [
            (agreement::check(&record).violations.remove(0), 20),
            (crashed("1.500 master-0 main: boom"), 1_500),
            (Violation::UnexplainedExit { event: "fuse-0 exited".into(), at: at(2_250) }, 2_250),
            (Violation::StoredFileUnseen { path: "/a".into() }, 9_000),
        ] {
            assert_eq!(violation.time_in(&record), at(ms), "{violation}");
        }
    }
}
