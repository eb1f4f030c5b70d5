//! The hook for an oracle that watches the API objects of a run and checks as it goes. It is one file, with a line in `registry`.

use stormglass_kube::store::Store;

use super::judge::Finding;
use super::registry::REGISTRY;
use crate::base::SimTime;

pub(crate) trait Observer {
    /// Called after every slice of simulated time, so it should return at once if nothing changed. It must change nothing.
    fn observe(&mut self, store: &Store, now: SimTime, finding: &mut Finding);
}

/// The registry's observers in one run, each with its oracle's id and what it has found.
pub(crate) struct Registered(Vec<(&'static str, Box<dyn Observer>, Finding)>);

impl Default for Registered {
    fn default() -> Self {
        Self(
            REGISTRY
                .iter()
                .filter_map(|entry| Some((entry.oracle.id, entry.observer?(), Finding::default())))
                .collect(),
        )
    }
}

impl Registered {
    pub fn observe(&mut self, store: &Store, now: SimTime) {
        self.0.iter_mut().for_each(|(_, observer, finding)| observer.observe(store, now, finding));
    }

    /// For checks of that oracle which need more than the API objects.
    pub fn finding_of(&mut self, oracle: &str) -> Option<&mut Finding> {
        self.0.iter_mut().find(|(id, ..)| *id == oracle).map(|(.., finding)| finding)
    }

    pub fn take_findings(&mut self) -> Vec<(&'static str, Finding)> {
        self.0.iter_mut().map(|(id, _, finding)| (*id, std::mem::take(finding))).collect()
    }
}
