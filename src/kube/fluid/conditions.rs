//! Conditions of datasets and runtimes, with upstream's reasons and messages: scripts wait for them.

#[doc(hidden)]
use super::api::{Condition, DatasetPhase, RuntimePhase};
use crate::clock;

/// A condition that holds from now on. With the same status before, it keeps the times of before.
pub fn set(conditions: &mut Vec<Condition>, type_: &str, status: bool, reason: &str, message: &str) {
    let status = if status { "True" } else { "False" };
    let now = Some(clock::time_now());
    let next = Condition {
        type_: type_.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        last_update_time: now.clone(),
        last_probe_time: now.clone(),
        last_transition_time: now,
    };
    match conditions.iter_mut().find(|condition| condition.type_ == type_) {
        Some(before) if before.status == status => (before.reason, before.message) = (next.reason, next.message),
        Some(before) => *before = next,
        None => conditions.push(next),
    }
}

/// Whether there is a condition, whatever it says.
pub fn is_there(conditions: &[Condition], type_: &str) -> bool {
    conditions.iter().any(|condition| condition.type_ == type_)
}

/// What the phase of a dataset makes of its condition `Ready`.
pub(crate) fn of_dataset(conditions: &mut Vec<Condition>, phase: DatasetPhase) {
    let ready = phase == DatasetPhase::Bound;
    let message = if ready { "The ddc runtime is ready." } else { "The ddc runtime is not ready." };
    set(conditions, "Ready", ready, "DatasetReady", message);
}

/// What the phases of masters, workers and fuse pods make of theirs.
pub fn of_runtime(conditions: &mut Vec<Condition>, phases: [RuntimePhase; 3]) {
    let roles = [
        ("MasterReady", "Master is ready", "The master is"),
        ("WorkersReady", "Workers are ready", "The workers are"),
        ("FusesReady", "Fuses are ready", "The fuses are"),
    ];
    for ((type_, reason, who), phase) in roles.into_iter().zip(phases) {
        let (ready, how) = match phase {
            RuntimePhase::None => continue,
            RuntimePhase::Ready => (true, "ready"),
            RuntimePhase::PartialReady => (true, "partially ready"),
            RuntimePhase::NotReady => (false, "not ready"),
        };
        set(conditions, type_, ready, reason, &format!("{who} {how}."));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_keeps_its_time_until_it_changes() {
        let mut all = Vec::new();
        set(&mut all, "Ready", true, "first", "");
        let time = all[0].last_transition_time.clone();
        set(&mut all, "Ready", true, "second", "");
        assert_eq!((all.len(), all[0].reason.as_str()), (1, "second"));
        assert_eq!(all[0].last_transition_time, time);
        set(&mut all, "Ready", false, "third", "");
        assert_eq!((all.len(), all[0].status.as_str()), (1, "False"));
        assert!(is_there(&all, "Ready") && !is_there(&all, "Initialized"));
    }

    #[test]
    fn phases_are_told_in_upstreams_words() {
        let mut all = Vec::new();
        of_runtime(&mut all, [RuntimePhase::Ready, RuntimePhase::PartialReady, RuntimePhase::None]);
        of_runtime(&mut all, [RuntimePhase::NotReady, RuntimePhase::PartialReady, RuntimePhase::Ready]);
        of_dataset(&mut all, DatasetPhase::Failed);
        let told: Vec<_> = all.iter().map(|c| [&*c.type_, &*c.status, &*c.message]).collect();
        let want = [
            ["MasterReady", "False", "The master is not ready."],
            ["WorkersReady", "True", "The workers are partially ready."],
            ["FusesReady", "True", "The fuses are ready."],
            ["Ready", "False", "The ddc runtime is not ready."],
        ];
        assert_eq!(told, want);
    }
}
