//! Faults on pods, nodes, volumes and the API server.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{Begun, Strike};
use crate::deployment::kubernetes::Barrier;
use crate::harness::inject::Part;
use crate::scenario::Targets;
use crate::scenario::fault::{ApiFails, AttachFails, Pause, Taint, TaintEffect, VolumeImage};

pub fn delete_pod(_: &Targets, strike: &mut Strike<'_>) -> Begun {
    Begun::at_once("pods deleted", strike.count(|cluster, _, member| cluster.delete_pod(member)))
}

pub fn drain(_: &Pause, strike: &mut Strike<'_>) -> Begun {
    let parts = strike.on_nodes(Barrier::Cordon);
    let (nodes, now) = (strike.nodes(), strike.site.lab.now());
    let kubernetes = strike.site.cluster.kubernetes.as_mut();
    let evicted = kubernetes.map_or(0, |own| nodes.iter().map(|(_, node)| own.drain(*node, now)).sum());
    Begun::at_once("pods evicted", evicted).with(parts)
}

pub fn taint(taint: &Taint, strike: &mut Strike<'_>) -> Begun {
    let effect = match taint.effect {
        TaintEffect::NoSchedule => "NoSchedule",
        TaintEffect::NoExecute => "NoExecute",
    };
    let nodes = strike.nodes();
    let parts = strike.on_nodes(Barrier::Taint(effect));

    let mut begun = Begun::at_once("nodes tainted", 0);
    let Some(kubernetes) = &strike.site.cluster.kubernetes else { return begun };

    // A taint counts only if it meets a pod: one that it could evict, or one that needs a node meanwhile.
    for (part, (member, node)) in parts.into_iter().zip(nodes) {
        if taint.effect == TaintEffect::NoExecute && kubernetes.has_residents(node) {
            begun.effects += 1;
            begun.parts.push(part);
        } else {
            let has_newcomers = kubernetes.await_newcomers();
            begun.parts.push(Part::new(member, move |subject| part.end(subject) + u64::from(has_newcomers())));
        }
    }
    begun
}

pub fn snapshot_volumes(image: &VolumeImage, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    let taken = site.faults.images.take(site.lab, site.cluster, strike.members, &image.name);
    Begun::at_once("snapshots taken", taken)
}

pub fn restore_volumes(image: &VolumeImage, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    let restored = site.faults.images.restore(site.lab, site.cluster, strike.members, &image.name);
    Begun::at_once("volumes put back", restored)
}

pub fn api_fails(api: &ApiFails, strike: &mut Strike<'_>) -> Begun {
    let cluster = &*strike.site.cluster;
    let Some(kubernetes) = &cluster.kubernetes else { return Begun::default() };
    let client = |&member: &usize| Some((kubernetes.address(cluster.members[member].host)?, member));
    let clients: BTreeMap<IpAddr, usize> = strike.members.iter().filter_map(client).collect();
    let troubles = kubernetes.server.troubles.clone();
    Begun::later("answers spoiled", strike.on_service(&troubles, clients, api.answers, api.odds))
}

pub fn attach_fails(attach: &AttachFails, strike: &mut Strike<'_>) -> Begun {
    let Some(kubernetes) = &strike.site.cluster.kubernetes else { return Begun::default() };
    let named = |(member, node): (usize, usize)| (kubernetes.nodes[node].machine.id.node.clone(), member);
    let machines = strike.nodes().into_iter().map(named).collect();
    let troubles = kubernetes.cloud.troubles.clone();
    Begun::later("attaches and detaches spoiled", strike.on_service(&troubles, machines, attach.answers, attach.odds))
}
