//! Faults on links, connections and name lookups.

use std::collections::BTreeSet;

use crate::faults::part::{Meter, Part};
use crate::faults::{Begun, Site, Strike};
use crate::harness::layers::Patch;
use crate::harness::link::{burst, latency, ratio};
use crate::scenario::fault::{
    ConnectFails, ConnectFailure, Degrade, Direction, Dns, DnsFailure, Partition, ResetConnections,
};
use crate::world::engine::{DnsFault, SynPolicy};

pub fn partition(cut: &Partition, strike: &mut Strike<'_>) -> Begun {
    let number = strike.number;
    let parts = strike.on_links(
        (&cut.to, cut.direction),
        |counters| counters.blocked,
        move |site, way| {
            site.lab.world.block(way.from, way.to);
            site.faults.close(way, number);
        },
        move |site, way| {
            site.lab.world.unblock(way.from, way.to);
            site.faults.open(way, number);
        },
    );
    Begun::later("segments stopped", parts)
}

pub fn hold(hold: &Partition, strike: &mut Strike<'_>) -> Begun {
    let number = strike.number;
    let parts = strike.on_links(
        (&hold.to, hold.direction),
        |counters| counters.held,
        move |site, way| {
            site.lab.world.hold(way.from, way.to);
            site.faults.close(way, number);
        },
        move |site, way| {
            site.lab.world.release(way.from, way.to);
            site.faults.open(way, number);
        },
    );
    Begun::later("segments held", parts)
}

pub fn degrade(links: &Degrade, strike: &mut Strike<'_>) -> Begun {
    let patch =
        Patch { latency: links.latency.map(latency), loss: links.loss.map(ratio), burst: links.burst.map(burst) };
    let number = strike.number;
    let parts = strike.on_links(
        (&links.to, links.direction),
        |counters| counters.ruled,
        move |site, way| site.faults.layers.add(site.lab, (way.from, way.to), number, patch),
        move |site, way| site.faults.layers.remove(site.lab, (way.from, way.to), number),
    );
    Begun::later("segments under the rule", parts)
}

pub fn reset_connections(links: &ResetConnections, strike: &mut Strike<'_>) -> Begun {
    let ways = strike.ways(&links.to, Direction::Both);
    // Once a pair.
    let pairs: BTreeSet<_> = ways.iter().map(|way| (way.from.min(way.to), way.from.max(way.to))).collect();
    let world = &strike.site.lab.world;
    Begun::at_once("connections reset", pairs.into_iter().map(|(a, b)| world.reset_connections(a, b)).sum())
}

pub fn connect_fails(links: &ConnectFails, strike: &mut Strike<'_>) -> Begun {
    let policy = match links.how {
        ConnectFailure::Refused => SynPolicy::Refuse,
        ConnectFailure::Dropped => SynPolicy::Drop,
    };
    let number = strike.number;
    let parts = strike.on_links(
        (&links.to, links.direction),
        |counters| counters.syns,
        move |site, way| site.faults.doors.shut(site.lab, (way.from, way.to), number, policy),
        move |site, way| site.faults.doors.open(site.lab, (way.from, way.to), number),
    );
    Begun::later("connects refused or dropped", parts)
}

pub fn dns(dns: &Dns, strike: &mut Strike<'_>) -> Begun {
    let answers = dns.answers.map(|answers| match answers {
        DnsFailure::Unknown => DnsFault::NxDomain,
        DnsFailure::Silent => DnsFault::Silent,
        DnsFailure::Stale => DnsFault::Stale,
    });
    let (number, site) = (strike.number, &mut strike.site);
    let parts = strike.members.iter().map(|&member| {
        let host = site.cluster.members[member].host;
        let meter = Meter::new(site.lab, move |lab| lab.world.dns_affected(host));
        site.faults.doors.mislead(site.lab, host, number, answers, dns.latency.map(latency));
        let end = move |site: &mut Site<'_>| {
            site.faults.doors.set_right(site.lab, host, number);
            0
        };
        Part::new(member, end).metered(meter)
    });
    Begun::later("lookups spoiled", parts.collect())
}
