//! Pods that came and went while a fault had broken their controller's watch.
//!
//! A controller waits for the event of each pod that it has created. If no event comes, it goes on only after upstream's `ExpectationsTimeout`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use stormglass_kube::controllers::expectations::TIMEOUT;
use stormglass_kube::controllers::meta::controller_of;

use crate::base::{HostId, SimTime};
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::fault_ledger::{Effect, Entry, FaultLedger, before};

/// The kinds whose controllers wait. A StatefulSet keeps no expectations, but no event wakes it either: ours looks again after the same time.
const EXPECTING: [&str; 4] = ["DaemonSet", "Job", "ReplicaSet", "StatefulSet"];

/// The UID of a pod's owner, if its controller waits for the pod's event.
pub(super) fn expecting_owner(pod: &ObjectMeta) -> Option<&str> {
    let owner = controller_of(pod)?;
    EXPECTING.contains(&owner.kind.as_str()).then_some(owner.uid.as_str())
}

/// The first of the faults that can have kept a watch broken from `created` to `removed`.
fn broke_the_watch(ledger: &FaultLedger, plane: HostId, created: SimTime, removed: SimTime) -> Option<&Entry> {
    let hits_the_plane = |entry: &&Entry| matches!(entry.effect, Effect::Blocked { host, .. } if host == plane);
    let mut broken_since = removed;

    loop {
        // An informer's longest back-off is 30 s, and jitter can double it.
        let faults = ledger.during(before(broken_since, RESPONSE * 2), broken_since).filter(hits_the_plane);
        let first = faults.min_by_key(|entry| entry.from)?;

        if first.from <= created {
            return Some(first);
        }
        if first.from >= broken_since {
            return None;
        }
        broken_since = first.from;
    }
}

/// The wait that each owner may be in, by its UID.
#[derive(Default)]
pub(super) struct UnseenPods(BTreeMap<String, Entry>);

impl UnseenPods {
    /// An owner that creates a pod does not wait.
    pub fn note_creation(&mut self, owner: &str) {
        self.0.remove(owner);
    }

    /// Somebody else has removed a pod of this owner. The controllers run on the host `plane`.
    pub fn note_removal(&mut self, owner: &str, created: SimTime, now: SimTime, plane: HostId, ledger: &FaultLedger) {
        if let Some(fault) = broke_the_watch(ledger, plane, created, now)
            && now < created + TIMEOUT
        {
            let wait =
                Entry { cause: fault.cause.clone(), effect: Effect::Backoff, from: now, until: created + TIMEOUT };
            self.0.insert(owner.into(), wait);
        }
    }

    /// The waits of the owners that have not replaced their pod in time.
    pub fn take_evident(&mut self, now: SimTime) -> Vec<Entry> {
        let evident = self.0.extract_if(.., |_, wait| now.since(wait.from) >= RESPONSE * 2);
        evident.map(|(_, wait)| Entry { from: now.min(wait.until), ..wait }).collect()
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

    use super::*;
    use crate::oracle::fault_ledger::{Cause, Layer};
    use crate::oracle::testing::at;

    /// A fault hits this host at 100 s. The controllers are on host 1.
    fn after_removal(host: u32, created: u64, removed: u64) -> UnseenPods {
        let mut ledger = FaultLedger::default();
        let effect = Effect::Blocked { layer: Layer::Service, member: "any".into(), host: HostId(host) };
        ledger.add(&Cause::fault("api_fails", "api_fails"), effect, at(100_000));

        let mut pods = UnseenPods::default();
        pods.note_removal("set", at(created), at(removed), HostId(1), &ledger);
        pods
    }

    #[test]
    fn only_the_controller_of_a_workload_may_wait() {
        let pod_of = |kind: &str, controller| {
            let owner = OwnerReference { kind: kind.into(), uid: "set".into(), controller, ..Default::default() };
            ObjectMeta { owner_references: Some(vec![owner]), ..Default::default() }
        };

        assert_eq!(expecting_owner(&pod_of("ReplicaSet", Some(true))), Some("set"));
        assert_eq!(expecting_owner(&pod_of("ReplicaSet", None)), None);
        assert_eq!(expecting_owner(&pod_of("StatefulSet", Some(true))), Some("set"));
        assert_eq!(expecting_owner(&pod_of("DataBackup", Some(true))), None);
    }

    #[test]
    fn faults_keep_a_watch_broken_only_without_a_long_gap() {
        let is_hidden = |seconds: &[u64]| {
            let mut ledger = FaultLedger::default();
            for second in seconds {
                let effect = Effect::Blocked { layer: Layer::Service, member: "any".into(), host: HostId(1) };
                ledger.add(&Cause::fault("api_fails", "api_fails"), effect, at(second * 1_000));
            }
            broke_the_watch(&ledger, HostId(1), at(101_000), at(220_000)).is_some()
        };

        assert!(is_hidden(&[100, 140, 180]));
        assert!(!is_hidden(&[100, 180]));
        assert!(!is_hidden(&[140, 180]));
    }

    #[test]
    fn only_a_pod_that_lived_within_a_broken_watch_excuses_a_wait() {
        let ends = |mut pods: UnseenPods| Vec::from_iter(pods.take_evident(at(300_000)).iter().map(|wait| wait.until));
        assert_eq!(ends(after_removal(1, 101_000, 104_000)), [at(401_000)]);

        assert_eq!(ends(after_removal(2, 101_000, 104_000)), []);
        assert_eq!(ends(after_removal(1, 99_000, 104_000)), []);
        assert_eq!(ends(after_removal(1, 101_000, 161_000)), []);

        let mut replaced = after_removal(1, 101_000, 104_000);
        replaced.note_creation("set");
        assert_eq!(ends(replaced), []);
    }
}
