//! The requests that buckets have refused for their access keys, as after a rotation that reached only one side.

use std::collections::BTreeMap;

use super::{Runner, Simulated};
use crate::deployment::cluster::StoreServer;
use crate::driver::counted;
use crate::outcome::Outcome;

impl Runner<'_, Simulated<'_>> {
    /// How many requests each host of buckets has refused so far. A host that has refused none is left out.
    pub(super) fn wrong_keys(&self) -> BTreeMap<String, u64> {
        let mut refusals = BTreeMap::new();
        for store in &self.scenario.spec.under_stores {
            if let Some(StoreServer::Objects(server, _)) = self.cluster.programs().server(store.host()) {
                refusals.insert(store.host().to_owned(), server.counters().wrong_keys);
            }
        }
        refusals.retain(|_, count| *count > 0);
        refusals
    }

    /// Names those refusals first among the notes of a run that has failed.
    pub(super) fn note_wrong_keys(&self, outcome: &mut Outcome) {
        if outcome.as_declared() {
            return;
        }

        for (host, count) in self.wrong_keys() {
            let requests = counted(count, "request", "requests");
            let advice = "compare the mount's keys and its Secret with the bucket's `credentials`";
            outcome.notes.insert(0, format!("{host} refused the access keys of {requests}; {advice}"));
        }
    }
}
