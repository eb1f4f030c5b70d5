//! Faults on processes, hosts and clocks, and the steps that end them.

use crate::base::time::nanos;
use crate::deployment::cluster::{Cluster, Life, block_files};
use crate::faults::part::Part;
use crate::faults::{Begun, Strike};
use crate::oracle::Damage;
use crate::scenario::fault::{ClockJump, Pause, Restart, Stop, Terminate};
use crate::scenario::{Role, Span, Targets};

pub fn kill(stop: &Stop, strike: &mut Strike<'_>) -> Begun {
    let killed = strike.count(Cluster::kill);
    Begun::at_once("processes killed", killed).with(strike.restarts(strike.members, stop.restart_after))
}

pub fn power_loss(stop: &Stop, strike: &mut Strike<'_>) -> Begun {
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

pub fn terminate(stop: &Terminate, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    let told = strike.members.iter().copied().filter(|&m| site.cluster.terminate(site.lab, m));
    let told: Vec<usize> = told.collect();
    let end = site.lab.now() + stop.grace.0;
    let graces = told.iter().map(|&member| {
        let start = site.cluster.members[member].incarnation;
        Part::for_good(member, Some(end), move |site| {
            if site.cluster.members[member].incarnation == start {
                site.cluster.kill(site.lab, member);
            }
            0
        })
    });
    let graces: Vec<Part> = graces.collect();
    let after = stop.restart_after.map(|after| Span(after.0 + stop.grace.0));
    let restarts = strike.restarts(strike.members, after);
    Begun::at_once("processes told to end", told.len() as u64).with(graces).with(restarts)
}

pub fn freeze(_: &Pause, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    let frozen = strike.members.iter().copied().filter(|&m| site.cluster.freeze(site.lab, m));
    let frozen: Vec<usize> = frozen.collect();
    let pauses = frozen.into_iter().map(|member| {
        let start = site.cluster.members[member].incarnation;
        Part::pause(member, move |site| match &site.cluster.members[member] {
            now if (now.incarnation, now.life) == (start, Life::Frozen) => site.cluster.thaw(site.lab, member),
            // It ended before it could go on: its turns never came.
            _ => 1,
        })
    });
    Begun::at_once("turns of tasks delayed", 0).with(pauses.collect())
}

pub fn thaw(_: &Targets, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    site.faults.thaw(site.lab, site.cluster, strike.members);
    Begun::default()
}

pub fn restart(restart: &Restart, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    for &member in strike.members {
        if restart.new_address {
            site.cluster.readdress(site.lab, member);
        }
        site.cluster.start(site.lab, member);
    }
    Begun::default()
}

pub fn heal(_: &Targets, strike: &mut Strike<'_>) -> Begun {
    let site = &mut strike.site;
    site.faults.heal(site.lab, site.cluster, strike.members);
    Begun::default()
}

pub fn clock_jump(jump: &ClockJump, strike: &mut Strike<'_>) -> Begun {
    let (world, members) = (&strike.site.lab.world, &strike.site.cluster.members);
    let by = i64::try_from(nanos(jump.by.0)).unwrap_or(i64::MAX);
    for &member in strike.members {
        let host = members[member].host;
        let mut clock = world.clock(host);
        clock.offset_ns = clock.offset_ns.saturating_add(if jump.back { -by } else { by });
        world.set_clock(host, clock);
    }
    let ran = strike.members.iter().filter(|&&member| members[member].running()).count();
    Begun::at_once("clocks of running programs moved", ran as u64)
}

pub fn out_of_memory(_: &Targets, strike: &mut Strike<'_>) -> Begun {
    Begun::at_once("processes killed", strike.count(Cluster::out_of_memory))
}
