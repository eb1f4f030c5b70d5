//! Each violation in one sentence, for people.

use std::fmt;

use super::Violation;

impl Violation {
    /// Stands between an unexplained exit and the error of its process. The signature ignores all that follows.
    pub(crate) const WITH_ERROR: &str = " with the error ";

    pub(super) fn explain_safety(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LostAckedWrite { write, path, evidence } => {
                write!(f, "{write} was acknowledged, but its effect on {path} is gone: {evidence}")
            }
            Self::LostAckedBytes { write, path, error } => {
                write!(f, "{write} was acknowledged, but the bytes of {path} can no longer be read: {error}")
            }
            Self::CompleteWithoutBytes { write, path, error } => {
                write!(f, "{write} completed {path}, but its bytes cannot be read: {error}")
            }
            Self::NotLinearizable { operation, expected, around } => {
                write!(f, "{operation} is not linearizable: {expected}")?;
                around.iter().try_for_each(|line| write!(f, "\n    {line}"))
            }
            Self::OrderReversed { earlier, later } => {
                write!(
                    f,
                    "{earlier} had returned before {later} was invoked, but the journal has them in reverse order"
                )
            }
            Self::StaleRead { read, missed, late } => {
                write!(f, "{read} does not see {missed}, which had returned {late:?} before")
            }
            Self::ResurrectedEntry { path, seen, removed_by, evidence } => {
                write!(f, "{path} ({seen}) is back after {removed_by}: {evidence}")
            }
            Self::AppliedTwice { operation, evidence } => write!(f, "{operation} took effect twice: {evidence}"),
            Self::TwoChangesOneIndex { index, first, second } => {
                write!(f, "journal index {index} was acknowledged for two changes: {first}; and {second}")
            }
            Self::TwoLeadersOneTerm { term, first, second, at } => {
                write!(f, "term {term} has two leaders at {at:.3} s: {first} and {second}")
            }
            Self::TermWentBack { member, was, now, at } => {
                write!(f, "{member} was in term {was} and is in term {now} at {at:.3} s: its vote was not durable")
            }
            Self::VotedTwice { member, term, first, second, at } => {
                write!(
                    f,
                    "{member} voted for member {first} and, seen at {at:.3} s, for member {second} in term {term}"
                )
            }
            Self::DeposedLeaderAcked { operation, newer } => {
                write!(f, "{operation} was acknowledged by an old leader: a newer term had acknowledged {newer}")
            }
            Self::AckedWithoutQuorum { operation, why } => {
                write!(f, "{operation} was acknowledged while no majority could exist ({why})")
            }
            Self::LogsDisagree { first, second, index, detail } => {
                write!(f, "the logs of {first} and {second} disagree at index {index}: {detail}")
            }
            Self::StateDiverged { applied, first, second, first_hash, second_hash } => {
                write!(
                    f,
                    "state diverged at applied index {applied}: {first_hash} on {first}, then {second_hash} on {second}"
                )
            }
            Self::CommittedLost { committed, seen_by, now, at } => write!(
                f,
                "entry {} of term {} was committed ({seen_by}), but at {at:.3} s {now}",
                committed.index, committed.term
            ),
            Self::WrongBytes { read, offset, expected, got, zeros, worker } => {
                let from = worker.as_deref().unwrap_or("the under-store");
                write!(f, "{read}: from offset {offset} bytes {got:02x?} came from {from} instead of {expected:02x?}")?;
                f.write_str(if *zeros { "; all zero from there on" } else { "" })
            }
            Self::WrongVersion { read, got, legal } => {
                write!(f, "{read} returned version {} of {}; allowed:", got.version, got.key)?;
                legal.iter().try_for_each(|c| write!(f, " version {} of {}", c.version, c.key))?;
                f.write_str(if legal.is_empty() { " none" } else { "" })
            }
            Self::EvictedUnpersisted { worker, block, path, at } => write!(
                f,
                "{worker} dropped block {} of {path}, which no other worker and no under-store has (seen at {at:.3} s)",
                block.sequence()
            ),
            Self::UnexplainedClientError { seen }
            | Self::SuccessWithoutEffect { seen }
            | Self::InodeChanged { seen }
            | Self::NotDurable { seen }
            | Self::ObjectDropped { seen }
            | Self::ForeignObjectDestroyed { seen }
            | Self::NewerObjectOverwritten { seen }
            | Self::NeedlessConflict { seen }
            | Self::ObjectLeftBehind { seen }
            | Self::TemporaryObjectLeft { seen }
            | Self::UploadLate { seen }
            | Self::UnmountDroppedFile { seen } => f.write_str(seen),
            Self::ProgramBroken { program, seen } => write!(f, "workload `{program}` violated its invariant: {seen}"),
            Self::StoredFileUnseen { path } => write!(f, "an under-store has {path}, and the cache does not show it"),
            Self::CorruptionServed { worker, block, times, at } => write!(
                f,
                "{worker} answered {times} reads from block {} of inode {} while it was corrupt (seen at {at:.3} s)",
                block.sequence(),
                block.file().0
            ),
            _ => self.explain_cluster(f),
        }
    }

    /// What concerns Kubernetes and the homes of metadata.
    fn explain_cluster(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::EpochWentBack { home, member, was, now, at } => write!(
                f,
                "{home} held term {} and entries to {}, at {at:.3} s it holds term {} and entries to {}, and {member} uses \
                 it without detecting the rollback",
                was.0, was.1, now.0, now.1
            ),
            Self::RestoredOutsideLog { home, member, index, detail, at } => {
                write!(
                    f,
                    "the journal of {member} on {home} at {at:.3} s is not a prefix of the log, at index {index}: {detail}"
                )
            }
            Self::SplitCluster { group, first, second, at } => {
                write!(f, "the masters of {group} split into two clusters at {at:.3} s: {first} and {second}")
            }
            Self::TwoProcessesOnePod { pod, container, first, second, at } => {
                write!(f, "container {container} of {pod} runs twice at {at:.3} s: {first}; and {second}")
            }
            Self::TwoWritersOneDisk { disk, first, second, at } => {
                write!(f, "disk {disk} allows one writer, but {first} and {second} both write to it at {at:.3} s")
            }
            Self::DiskTakenFromWriter { disk, node, at } => {
                write!(f, "disk {disk} was detached from {node} at {at:.3} s while it was mounted there")
            }
            Self::PlacedAgainstRules { pod, node, rule, at } => {
                write!(f, "{pod} was scheduled on {node} at {at:.3} s, but {rule}")
            }
            Self::RowUntrue { object, column, shown, truth, since, at } => write!(
                f,
                "{object} shows {column} `{shown}` from {since:.3} s to {at:.3} s, but the actual value is `{truth}`"
            ),
            Self::RowImpossible { object, column, shown, why, at }
            | Self::InvalidApiObject { object, field: column, shown, why, at } => {
                write!(f, "{object} shows {column} `{shown}` at {at:.3} s, which is impossible: {why}")
            }
            Self::SecretExposed { secret, place, form, around } => {
                write!(f, "the value of {secret} is exposed in {place} ({form}): `{around}`")
            }
            _ => Ok(()),
        }
    }

    pub(super) fn explain_rest(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLeader { since, waited, bound } => {
                write!(
                    f,
                    "no leader for {waited:?}, although the cluster was healthy from {since:.3} s (bound {bound:?})"
                )
            }
            Self::OperationStuck { operation, waited, bound } => {
                write!(f, "{operation}, still pending after {waited:?} in a healthy cluster (bound {bound:?})")
            }
            Self::UndocumentedFailure { operation, error } => {
                write!(f, "{operation}: `{error}` is not a documented error")
            }
            Self::NotConverged { what, wanted, seen, waited, bound } => {
                write!(
                    f,
                    "{what} is `{seen}` and should be `{wanted}`, {waited:?} after the faults ended (bound {bound:?})"
                )
            }
            Self::ResourceLeaked { what, baseline, end } => {
                write!(f, "{what}: {baseline} before, {end} after teardown")
            }
            Self::ResourceUnbounded { what, peak, most } => {
                write!(f, "{what}: peak of {peak}, expected at most {most}")
            }
            Self::NotRecovered { wanted, seen, since, at } => write!(
                f,
                "recovery check `{wanted}` failed for {:.3} s from {since:.3} s: {seen}",
                (*at - *since).as_secs_f64()
            ),
            Self::FinalCheckFailed { script, seen, since, at } => write!(
                f,
                "recovery check `the final check {script} passes` failed for {:.3} s from {since:.3} s: {seen}",
                (*at - *since).as_secs_f64()
            ),
            Self::UnexplainedExit { event, at } if let Some((exit, error)) = event.split_once(Self::WITH_ERROR) => {
                write!(f, "{exit} without a cause at {at:.3} s: no fault or command explains its error {error}")
            }
            Self::UnexplainedExit { event, at }
            | Self::UnexplainedPodRemoval { event, at }
            | Self::UnexplainedVoterRemoval { event, at } => {
                write!(f, "{event} without a cause at {at:.3} s: no fault or command explains it")
            }
            Self::ExpectNotMet { step, wanted, seen, since, at } => {
                write!(f, "{step}, {since:.3} to {at:.3} s: wanted {wanted}, but {seen}")
            }
            Self::Deadlock { pending, tasks } => {
                write!(f, "{pending} operations are pending and nothing is scheduled")?;
                tasks.iter().try_for_each(|line| write!(f, "\n    {line}"))
            }
            Self::TraceDiffers { seed, hashes, difference } => {
                write!(f, "runs of seed {seed} ended with trace hashes {}", hashes.join(" and "))?;
                difference.iter().try_for_each(|text| write!(f, "; {text}"))
            }
            Self::FaultWithoutEffect { fault, counted, at } => {
                write!(f, "`{fault}`, injected at {at:.3} s, had no effect ({counted}: 0)")
            }
            Self::GoalNotReached { goal } => write!(f, "the scenario could not continue: {goal}"),
            Self::NothingChecked { what } => f.write_str(what),
            Self::Crashed { message } => f.write_str(message),
            Self::Undecided { steps, unknown, operation } => write!(
                f,
                "linearizability of {operation} is undecided after {steps} search steps with {unknown} unknown \
                 outcomes; raise the bound or shorten the run"
            ),
            Self::BudgetExhausted { what } => f.write_str(what),
            _ => Ok(()),
        }
    }
}
