//! Faults as functions. Each lasts until [`Fault::end`], [`Fault::lasts`] or [`Sim::heal`], and counts whether it had an effect:
//! one that never had any, in all seeds of a test, proves nothing, and fails it.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use super::Sim;
use crate::base::{HostId, ProcessId};
use crate::harness::layers::Patch;
use crate::rt::signal::listens;
use crate::world::disk::{DiskFault, Odds, Pages};
use crate::world::engine::{Clock, Latency, LinkCounters, Ratio};

/// A fault that stands.
pub struct Fault<'s> {
    sim: &'s Sim,
    id: u64,
}

/// Directions between hosts.
pub(super) type Links = Rc<RefCell<Vec<(HostId, HostId)>>>;

/// How a fault ends; gives how often it acted.
type End = Box<dyn FnOnce(&Sim) -> u64>;

pub(super) struct Standing {
    kind: &'static str,
    said: String,
    hosts: Vec<String>,
    /// Whether the test itself wanted it.
    wanted: bool,
    end: End,
}

impl Fault<'_> {
    /// Ends it after so much time.
    pub fn lasts(self, time: Duration) {
        let id = self.id;
        self.sim.after(time, move |sim| sim.end(id));
    }

    /// Ends it now.
    pub fn end(self) {
        self.sim.end(self.id);
    }
}

impl Sim {
    fn fault(&self, kind: &'static str, hosts: &[&str], end: impl FnOnce(&Self) -> u64 + 'static) -> Fault<'_> {
        let said = format!("{kind} {}", hosts.join(" "));
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        self.timeline.fault(self.lab.now(), &said, &hosts);
        self.tell("fault", said.clone());
        let id = self.number();
        self.standing
            .borrow_mut()
            .insert(id, Standing { kind, said, hosts, wanted: !self.in_storm.get(), end: Box::new(end) });
        Fault { sim: self, id }
    }

    fn end(&self, id: u64) {
        let standing = self.standing.borrow_mut().remove(&id);
        if let Some(Standing { kind, said, hosts, wanted, end }) = standing {
            self.timeline.fault_ends(self.lab.now(), &said, &hosts);
            self.tell("ends", said);
            let acted = end(self);
            if !wanted {
                return;
            }
            let mut all = self.acted.borrow_mut();
            let (came, effects) = all.entry(kind).or_default();
            (*came, *effects) = (*came + 1, *effects + acted);
        }
    }

    /// Ends all faults: hosts that are down come back, and links and disks are as they were.
    pub fn heal(&self) {
        let standing: Vec<u64> = self.standing.borrow().keys().copied().collect();
        standing.into_iter().for_each(|id| self.end(id));
    }

    /// Kills what runs on a host, as `kill -9`. Its connections are reset, and what it wrote to files is there. At the end of the fault
    /// the host's program is started again; clients are not.
    pub fn kill(&self, name: &str) -> Fault<'_> {
        let killed = self.all_running(name);
        killed.iter().for_each(|process| self.lab.world.kill(*process));
        self.keeps_down("kill", name, killed)
    }

    /// Asks what runs on a host to end (SIGTERM), which ends a program at once that does not listen. At the end of the fault what
    /// still runs is killed, and the host's program is started again.
    pub fn terminate(&self, name: &str) -> Fault<'_> {
        let asked = self.all_running(name);
        for process in &asked {
            if listens(*process) { self.lab.world.terminate(*process) } else { self.lab.world.kill(*process) }
        }
        self.keeps_down("terminate", name, asked)
    }

    /// Cuts the power of a host. Others hear nothing, and what was not synced may be lost, names of files without a sync of their
    /// directory too. At the end of the fault the host comes back and starts its program.
    pub fn power_loss(&self, name: &str) -> Fault<'_> {
        let ran = self.all_running(name);
        self.lab.power_loss(self.with(name, |host| host.id));
        self.keeps_down("power_loss", name, ran)
    }

    fn keeps_down(&self, kind: &'static str, name: &str, hit: Vec<ProcessId>) -> Fault<'_> {
        let (hosts, name) = ([name], name.to_owned());
        self.fault(kind, &hosts, move |sim| {
            let still = hit.iter().filter(|process| sim.lab.world.running(**process));
            still.for_each(|process| sim.lab.world.kill(*process));
            if !sim.stands("power_loss", &name) {
                sim.lab.world.power_on(sim.with(&name, |host| host.id));
            }
            sim.start(&name);
            hit.len() as u64
        })
    }

    /// Whether a fault that ended the host's program stands still: it comes back at the end of the last one.
    pub(super) fn is_kept_down(&self, name: &str) -> bool {
        ["kill", "terminate", "power_loss"].iter().any(|kind| self.stands(kind, name))
    }

    fn stands(&self, kind: &str, of: &str) -> bool {
        let said = format!("{kind} {of}");
        self.standing.borrow().values().any(|standing| standing.said == said)
    }

    /// Stops what runs on a host without telling it, as a long garbage collection does.
    pub fn freeze(&self, name: &str) -> Fault<'_> {
        let frozen = self.all_running(name);
        frozen.iter().for_each(|process| self.lab.world.freeze(*process));
        self.fault("freeze", &[name], move |sim| {
            let still = frozen.iter().filter(|process| sim.lab.world.running(**process));
            still.map(|process| sim.lab.world.thaw(*process) as u64).sum()
        })
    }

    /// Nothing passes between two hosts, and nobody is told.
    pub fn partition(&self, a: &str, b: &str) -> Fault<'_> {
        self.cut("partition", &[a, b], Links::new(RefCell::new(self.both_ways(&[a], &[b]))))
    }

    /// Nothing passes between a host and all others, those that come later included.
    pub fn isolate(&self, name: &str) -> Fault<'_> {
        let others: Vec<String> = self.hosts.borrow().keys().filter(|other| *other != name).cloned().collect();
        let others: Vec<&str> = others.iter().map(String::as_str).collect();
        let links = Links::new(RefCell::new(self.both_ways(&[name], &others)));
        self.isolated.borrow_mut().push((self.with(name, |host| host.id), links.clone()));
        self.cut("isolate", &[name], links)
    }

    /// Nothing passes from one host to another; the other way all does.
    pub fn partition_one_way(&self, from: &str, to: &str) -> Fault<'_> {
        let link = (self.with(from, |host| host.id), self.with(to, |host| host.id));
        self.cut("partition_one_way", &[from, to], Links::new(RefCell::new(vec![link])))
    }

    fn both_ways(&self, a: &[&str], b: &[&str]) -> Vec<(HostId, HostId)> {
        let id = |name: &&str| self.with(name, |host| host.id);
        a.iter().flat_map(|a| b.iter().flat_map(move |b| [(id(a), id(b)), (id(b), id(a))])).collect()
    }

    fn cut(&self, kind: &'static str, hosts: &[&str], links: Links) -> Fault<'_> {
        let before = self.counted(&links.borrow(), |counters| counters.blocked);
        links.borrow().iter().for_each(|(from, to)| self.lab.world.block(*from, *to));
        self.fault(kind, hosts, move |sim| {
            sim.isolated.borrow_mut().retain(|(_, others)| !Rc::ptr_eq(others, &links));
            let links = links.borrow();
            links.iter().for_each(|(from, to)| sim.lab.world.unblock(*from, *to));
            sim.counted(&links, |counters| counters.blocked) - before
        })
    }

    fn counted(&self, links: &[(HostId, HostId)], what: impl Fn(LinkCounters) -> u64) -> u64 {
        links.iter().map(|(from, to)| what(self.lab.world.link_counters(*from, *to))).sum()
    }

    /// Messages between two hosts take so long, each way.
    pub fn slow_link(&self, a: &str, b: &str, latency: Duration) -> Fault<'_> {
        self.ruled("slow_link", a, b, Patch { latency: Some(Latency::Const(latency)), ..Patch::default() })
    }

    /// Of a hundred messages between two hosts so many are lost, and sent again.
    pub fn lossy_link(&self, a: &str, b: &str, percent: u32) -> Fault<'_> {
        self.ruled(
            "lossy_link",
            a,
            b,
            Patch { loss: Some(Ratio { num: percent.min(100), den: 100 }), ..Patch::default() },
        )
    }

    pub(super) fn ruled(&self, kind: &'static str, a: &str, b: &str, patch: Patch) -> Fault<'_> {
        let links = self.both_ways(&[a], &[b]);
        let before = self.counted(&links, |counters| counters.ruled);
        let id = self.number() as usize;
        links.iter().for_each(|link| self.layers.borrow_mut().add(&self.lab, *link, id, patch));
        self.fault(kind, &[a, b], move |sim| {
            links.iter().for_each(|link| sim.layers.borrow_mut().remove(&sim.lab, *link, id));
            sim.counted(&links, |counters| counters.ruled) - before
        })
    }

    /// Resets all connections between two hosts, as a firewall that forgot them.
    pub fn reset_connections(&self, a: &str, b: &str) {
        let links = self.both_ways(&[a], &[b]);
        let reset = self.lab.world.reset_connections(links[0].0, links[0].1);
        self.fault("reset_connections", &[a, b], move |_| reset).end();
    }

    /// Breaks the disk of a host.
    pub fn disk_fault(&self, name: &str, fault: DiskFault) -> Fault<'_> {
        let kind = match &fault {
            DiskFault::ReadError { .. } => "disk_read_error",
            DiskFault::WriteError { .. } => "disk_write_error",
            DiskFault::SyncError { .. } => "disk_sync_error",
            DiskFault::LyingSync { .. } => "disk_lying_sync",
            DiskFault::Full { .. } => "disk_full",
            DiskFault::Stall => "disk_stall",
            DiskFault::Slow { .. } => "disk_slow",
            DiskFault::ReadOnly => "disk_read_only",
        };
        match self.lab.disks.inject(self.with(name, |host| host.disk), fault) {
            Err(error) => super::mistake(&error.to_string()),
            Ok(id) => self.fault(kind, &[name], move |sim| {
                sim.lab.disks.clear(id);
                sim.lab.disks.hits(id)
            }),
        }
    }

    /// The disk of a host has no room left.
    pub fn disk_full(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::Full { free: 0 })
    }

    /// The disk of a host answers nothing.
    pub fn disk_stall(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::Stall)
    }

    /// Syncs of a host's files fail, and what was not synced is lost, as on Linux.
    pub fn disk_sync_error(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::SyncError { under: String::new(), odds: Odds::ALWAYS, pages: Pages::Lost })
    }

    /// The wall clock of a host is wrong by so many seconds. Nothing counts who looks at it.
    pub fn wrong_clock(&self, name: &str, seconds: i64) -> Fault<'_> {
        let id = self.with(name, |host| host.id);
        let by = seconds.saturating_mul(1_000_000_000);
        let turn = move |sim: &Self, by: i64| {
            let clock = sim.lab.world.clock(id);
            sim.lab.world.set_clock(id, Clock { offset_ns: clock.offset_ns.saturating_add(by), ..clock });
        };
        turn(self, by);
        self.fault("wrong_clock", &[name], move |sim| {
            turn(sim, by.saturating_neg());
            1
        })
    }
}
