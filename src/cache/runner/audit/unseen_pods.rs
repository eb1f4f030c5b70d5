//! Pods that came and went while a fault had broken their controller's watch.
//!
//! A controller waits for the event of each pod that it has created. If no event comes, it goes on only after upstream's `ExpectationsTimeout`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::base::{HostId, SimTime};
use crate::cache::oracle::deadlines::RESPONSE;
use crate::cache::oracle::fault_ledger::{Effect, Entry, FaultLedger, before};
use crate::kube::controllers::expectations::TIMEOUT;
use crate::kube::controllers::meta::controller_of;

/// The kinds whose controllers keep expectations. A StatefulSet needs none, since its pods have fixed names.
const EXPECTING: [&str; 3] = ["DaemonSet", "Job", "ReplicaSet"];

/// The UID of a pod's owner, if its controller waits for the pod's event.
pub(super) fn expecting_owner(pod: &ObjectMeta) -> Option<&str> {
    let owner = controller_of(pod)?;
    EXPECTING.contains(&owner.kind.as_str()).then_some(owner.uid.as_str())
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
        // A watch is back within an informer's longest pause after the fault.
        let hides_the_pod = |entry: &&Entry| {
            entry.from <= created && matches!(entry.effect, Effect::Blocked { host, .. } if host == plane)
        };

        if let Some(fault) = ledger.during(before(now, RESPONSE), now).find(hides_the_pod)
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
    use crate::cache::oracle::fault_ledger::{Cause, Layer};
    use crate::cache::oracle::testing::at;

    /// A fault hits this host at 100 s. The controllers are on host 1.
    fn after_removal(host: u32, created: u64, removed: u64) -> UnseenPods {
        let mut ledger = FaultLedger::default();
        let effect = Effect::Blocked { layer: Layer::Service, member: "any".into(), host: HostId(host) };
        ledger.add(&Cause::fault("api_fails"), effect, at(100_000));

        let mut pods = UnseenPods::default();
        pods.note_removal("set", at(created), at(removed), HostId(1), &ledger);
        pods
    }

    #[test]
    fn only_a_controller_with_expectations_may_wait() {
        let pod_of = |kind: &str, controller| {
            let owner = OwnerReference { kind: kind.into(), uid: "set".into(), controller, ..Default::default() };
            ObjectMeta { owner_references: Some(vec![owner]), ..Default::default() }
        };

        assert_eq!(expecting_owner(&pod_of("ReplicaSet", Some(true))), Some("set"));
        assert_eq!(expecting_owner(&pod_of("ReplicaSet", None)), None);
        assert_eq!(expecting_owner(&pod_of("StatefulSet", Some(true))), None);
    }

    #[test]
    fn only_a_pod_that_lived_within_a_broken_watch_excuses_a_wait() {
        let ends = |mut pods: UnseenPods| Vec::from_iter(pods.take_evident(at(300_000)).iter().map(|wait| wait.until));
        assert_eq!(ends(after_removal(1, 101_000, 104_000)), [at(401_000)]);

        assert_eq!(ends(after_removal(2, 101_000, 104_000)), []);
        assert_eq!(ends(after_removal(1, 99_000, 104_000)), []);
        assert_eq!(ends(after_removal(1, 101_000, 140_000)), []);

        let mut replaced = after_removal(1, 101_000, 104_000);
        replaced.note_creation("set");
        assert_eq!(ends(replaced), []);
    }
}
