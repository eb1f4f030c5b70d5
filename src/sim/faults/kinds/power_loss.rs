//! `power_loss`: a host goes dark, and what was not synced may be lost.

use super::Stop;
use super::kind::{Draw, FaultKind};
use crate::oracle::fault_ledger::Layer;
use crate::oracle::observation::Damage;
use crate::sim::cluster::{Cluster, block_files};
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::Role;
use crate::sim::storm::scene;
use crate::world::engine::Capability;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Stop;

    const NAME: &'static str = "power_loss";
    const BLOCKS: Option<Layer> = Some(Layer::Power);
    const ENDS_LEADERSHIP: bool = true;
    const DRAW: Option<Draw<Stop>> = Some(|scene, dice, lasting| {
        Some(Stop { target: scene.machine(dice)?, restart_after: scene::back(dice, lasting) })
    });

    fn needs(_: &Stop) -> Vec<Capability> {
        vec![Capability::SilentPowerLoss]
    }

    fn begin(stop: &Stop, strike: &mut Strike<'_>) -> Begun {
        // Power comes back to the host that lost it, wherever its pods are by then.
        let cluster = &*strike.site.cluster;
        let host = |member: usize| cluster.members[member].host;
        let node = |&m: &usize| cluster.of(Role::Node).find(|&node| host(node) == host(m)).unwrap_or(m);
        let dark: Vec<usize> = strike.members.iter().map(node).collect();
        let (lab, now) = (strike.site.lab, strike.site.lab.now());
        for &index in strike.members.iter().filter(|&&index| cluster.members[index].memory) {
            let worker = &cluster.members[index].plan.name;
            let lost = block_files(lab, cluster, index).into_iter();
            let lost = lost.map(|file| Damage { worker: worker.clone(), block: file.block, at: now });
            strike.site.faults.damage.extend(lost);
        }
        let lost = strike.count(Cluster::power_loss);
        Begun::at_once("hosts without power", lost).with(strike.restarts(&dark, stop.restart_after))
    }
}
