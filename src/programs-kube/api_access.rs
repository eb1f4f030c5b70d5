//! When faults have kept a pod from the real API server. Many operators then exit on purpose, as when they lose their
//! lease.

use std::collections::BTreeMap;

use stormglass_kernel::container::Peer;
use stormglass_lab::Sim;
use stormglass_lab::harness::inject::ledger::Layer;

use crate::machines::address_of;
use crate::network::API;
use crate::plane::API_SERVER;
use crate::plane::real::{ETCD, Real};
use crate::pod::{Exits, Pod};

/// Among the outages, this name stands for what one pod gets of the API. No host can have it.
pub fn access_of(pod: &str) -> String {
    format!("{API_SERVER}/{pod}")
}

#[derive(Default)]
pub struct ApiAccess {
    /// By pod: how many of its requests had got an injected error at the last look.
    errors: BTreeMap<String, u64>,
}

impl ApiAccess {
    /// Call it before the exits are judged. An operator that starts may exit within milliseconds of an error.
    pub fn note_errors<'p>(&mut self, sim: &Sim, real: &Real, pods: impl Iterator<Item = &'p Pod>, exits: &Exits) {
        if !real.troubles().has_had_errors() {
            return;
        }

        for pod in pods {
            let Some(address) = address_of(sim, &pod.name) else { continue };
            let errors = real.troubles().errors_of(address.into());

            if self.errors.insert(pod.name.clone(), errors).unwrap_or_default() < errors {
                exits.outages.borrow_mut().note_down(&access_of(&pod.name), sim.now());
            }
        }
    }

    /// Call it often.
    pub fn observe<'p>(sim: &Sim, real: &Real, pods: impl Iterator<Item = &'p Pod>, exits: &Exits) {
        let mut outages = exits.outages.borrow_mut();
        for host in [API_SERVER, ETCD] {
            exits.directory.note_pod(Peer::Address(API), host.into());
            outages.observe(sim, host, None, real.is_serving());
        }

        for pod in pods {
            // A frozen pod cannot renew its lease either.
            let is_frozen = sim.is_blocked(&pod.name, &[Layer::Scheduling]);
            let is_node_cut_off = sim.is_blocked(&pod.node.base.name, &[Layer::Network]);
            if is_frozen || is_node_cut_off || sim.is_blocked(ETCD, &[Layer::Network, Layer::Disk]) {
                outages.note_down(&access_of(&pod.name), sim.now());
            }
        }
    }
}
