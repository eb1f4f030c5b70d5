//! Makes the hosts, disks, clocks and links that a scenario asks for.

use std::net::Ipv4Addr;
use std::time::Duration;

use stormglass_cache::worker::store::blocks_dir;
use stormglass_kube::fluid::api::MediumType;

use super::directory::Directory;
use super::{Cluster, Member, Programs};
use crate::base::time::nanos;
use crate::base::{HostId, Seed, Stream};
use crate::deployment::kubernetes::{Ground, Kubernetes};
use crate::scenario::target::Role;
use crate::scenario::{self, PlannedHost, Scenario};
use crate::world::disk::{DiskConfig, DiskId, Timing};
use crate::world::engine::{Clock, Latency, LinkRule};
use crate::world::lab::Lab;

/// Where every member's disk is mounted.
pub const DATA: &str = "/";

/// Builds the cluster; nothing runs yet.
pub fn build(lab: &Lab, scenario: &Scenario, seed: Seed) -> Cluster {
    let mut clocks = seed.stream("clocks", 0);
    let mut disks = seed.stream("disks", 0);
    let kubernetes = scenario.spec.kubernetes.as_ref().map(|spec| {
        Kubernetes::build(lab, scenario, spec, seed, |_| Ground {
            disk: disk_config(scenario, &mut disks),
            clock: clock(scenario, &mut clocks),
        })
    });
    let mut members = Vec::new();
    for plan in scenario.hosts() {
        let place = kubernetes.as_ref().and_then(|kubernetes| kubernetes.place(&plan));
        members.push(match place {
            Some((host, ip)) => Member::new(plan, host, ip),
            None => member(lab, scenario, plan, &mut clocks, &mut disks),
        });
    }
    link(lab, scenario, &members);
    let directory = scenario.spec.under_stores.iter().find(|store| store.is_directory()).map(|store| {
        let config = DiskConfig { capacity: DiskConfig::default().capacity, ..disk_config(scenario, &mut disks) };
        let directory = Directory::new(lab, store, config);
        for member in &mut members {
            match member.plan.role {
                Role::UnderStore if member.plan.name == store.host() => member.disk = Some(directory.disk),
                Role::Master | Role::Worker | Role::Fuse | Role::Node => directory.mount(member.host),
                _ => {}
            }
        }
        directory.into()
    });
    let programs = Programs::new(scenario, &members);
    for member in &members {
        programs.bucket_hosts(&member.plan.name).iter().for_each(|name| lab.world.set_dns(name, &[member.ip.into()]));
    }
    for member in members.iter_mut().filter(|member| member.plan.role == Role::Worker) {
        member.store = programs.store_dirs().map(blocks_dir).collect();
    }
    let mut cluster = Cluster { directory, kubernetes, ..Cluster::of_members(members, programs) };
    let zone = |node: usize| Some((node, scenario.zone_of(&cluster.members[node].plan.name)?.into()));
    cluster.zones = cluster.of(Role::Node).filter_map(zone).collect();
    cluster.watch_buckets(scenario);
    cluster
}

/// The address of a member after `moves` changes of address.
pub(super) fn address(role: Role, index: u32, moves: u32) -> Ipv4Addr {
    let net = match role {
        Role::Master => 1,
        Role::Worker => 2,
        Role::Fuse => 3,
        Role::UnderStore => 9,
        Role::ZooKeeper => 8,
        // Theirs are given by Kubernetes.
        Role::Node | Role::Control => 10,
    };
    let net = net + 20 * (moves % 12) as u8;
    Ipv4Addr::new(10, net, (index / 250) as u8, (index % 250) as u8 + 1)
}

fn member(lab: &Lab, scenario: &Scenario, plan: PlannedHost, clocks: &mut Stream, disks: &mut Stream) -> Member {
    let ip = address(plan.role, plan.index, 0);
    let host = lab.world.add_host(&plan.name, ip);
    lab.world.set_clock(host, clock(scenario, clocks));
    // Tachyon's workers keep files in memory, and nothing else. So do Alluxio's, if all their tiers are MEM.
    let all_mem = || scenario.runtime.tieredstore().levels.iter().all(|level| level.mediumtype == MediumType::Mem);
    let memory = plan.role == Role::Worker
        && (scenario.runtime.tachyon().is_some() || scenario.profile().is_some() && all_mem());
    let disk = || disk(lab, host, DiskConfig { volatile: memory, ..disk_config(scenario, disks) });
    let disk = matches!(plan.role, Role::Master | Role::Worker).then(disk);
    Member { disk, memory, ..Member::new(plan, host, ip) }
}

/// Offset and drift within the scenario's bounds, either way.
fn clock(scenario: &Scenario, stream: &mut Stream) -> Clock {
    let bounds = &scenario.spec.parameters.clock;
    let mut either_way = |most: u64| {
        let size = i64::try_from(stream.range(0..=most)).unwrap_or(i64::MAX);
        if stream.ratio(1, 2) { -size } else { size }
    };
    Clock { drift_ppm: either_way(bounds.drift_ppm.into()), offset_ns: either_way(nanos(bounds.offset.0)) }
}

fn disk_config(scenario: &Scenario, stream: &mut Stream) -> DiskConfig {
    let params = &scenario.spec.parameters.disk;
    let timing =
        Timing { read: params.latency.draw(stream), sync: params.sync.draw(stream), bandwidth: params.bandwidth.get() };
    DiskConfig { capacity: params.size.get(), timing, ..DiskConfig::default() }
}

fn disk(lab: &Lab, host: HostId, config: DiskConfig) -> DiskId {
    let disk = lab.disks.add_disk(config);
    let mounted = lab.disks.mount(host, DATA, disk);
    assert!(mounted.is_ok(), "a new disk on a new host: {mounted:?}");
    disk
}

pub use crate::harness::link::{burst, latency, ratio};

fn link(lab: &Lab, scenario: &Scenario, members: &[Member]) {
    let default = LinkRule {
        latency: Latency::Uniform { low: Duration::from_micros(100), high: Duration::from_micros(500) },
        ..LinkRule::default()
    };
    lab.world.set_default_link(default);
    let matches = |targets: &Option<scenario::Targets>, member: &Member| {
        let in_zone = |target: &scenario::Target| {
            target.zone().is_some_and(|zone| scenario.zone_of(&member.plan.name) == Some(zone))
        };
        targets.as_ref().is_none_or(|targets| targets.0.iter().any(|t| super::target::names(t, member) || in_zone(t)))
    };
    for rule in &scenario.spec.links {
        let own = LinkRule {
            latency: rule.latency.map_or(default.latency, latency),
            loss: rule.loss.map(ratio).unwrap_or_default(),
            burst: rule.burst.map(burst),
            bandwidth: rule.bandwidth.as_ref().map(|b| b.get()),
        };
        for from in members.iter().filter(|m| matches(&rule.from, m)) {
            for to in members.iter().filter(|m| m.host != from.host && matches(&rule.to, m)) {
                lab.world.set_link(from.host, to.host, Some(own));
                lab.world.set_link(to.host, from.host, Some(own));
            }
        }
    }
}
