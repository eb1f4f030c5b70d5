//! Fault injection. A fault lasts until [`Fault::end`], [`Fault::lasts`] or [`Sim::heal`] ends it. A kind of fault that
//! has no effect in any seed fails the test.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use super::Sim;
use crate::base::{HostId, ProcessId};
use crate::harness::layers::Patch;
use crate::rt::signal::listens;
use crate::world::disk::{DiskFault, Odds, Pages};
use crate::world::engine::{Clock, Latency, LinkCounters, Ratio};

/// A handle to an active fault.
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
    /// Ends the fault after `time`.
    pub fn lasts(self, time: Duration) {
        let id = self.id;
        self.sim.after(time, move |sim| sim.end(id));
    }

    /// Ends the fault now.
    pub fn end(self) {
        self.sim.end(self.id);
    }
}

impl Sim {
    /// Notes a fault that has begun. `end` ends it, and returns how often it had an effect.
    #[doc(hidden)]
    pub fn fault(&self, kind: &'static str, hosts: &[&str], end: impl FnOnce(&Self) -> u64 + 'static) -> Fault<'_> {
        let said = format!("{kind} {}", hosts.join(" "));
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        self.timeline.fault(self.lab.now(), &said, &hosts);
        self.tell("fault", said.clone());
        self.begun.update(|count| count + 1);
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
                self.storms.borrow_mut().tally.effective += u64::from(acted > 0);
                return;
            }
            let mut all = self.acted.borrow_mut();
            let (came, effects) = all.entry(kind).or_default();
            (*came, *effects) = (*came + 1, *effects + acted);
        }
    }

    /// Ends all faults: restarts stopped hosts, and restores links and disks.
    pub fn heal(&self) {
        let standing: Vec<u64> = self.standing.borrow().keys().copied().collect();
        standing.into_iter().for_each(|id| self.end(id));
    }

    /// Kills a host's processes, as `kill -9` does. Connections are reset; written file data is kept. When the fault
    /// ends, the host's program restarts; clients do not.
    pub fn kill(&self, name: &str) -> Fault<'_> {
        let killed = self.all_running(name);
        killed.iter().for_each(|process| self.lab.world.kill(*process));
        self.keeps_down("kill", name, killed)
    }

    /// Sends SIGTERM to a host's processes; one without a handler exits at once. When the fault ends, remaining
    /// processes are killed and the host's program restarts.
    pub fn terminate(&self, name: &str) -> Fault<'_> {
        let asked = self.all_running(name);
        for process in &asked {
            if listens(*process) { self.lab.world.terminate(*process) } else { self.lab.world.kill(*process) }
        }
        self.keeps_down("terminate", name, asked)
    }

    /// Cuts a host's power. Peers get no reset, and unsynced data and directory entries may be lost. When the fault
    /// ends, the host boots and restarts its program.
    pub fn power_loss(&self, name: &str) -> Fault<'_> {
        let ran = self.all_running(name);
        self.lab.power_loss(self.with(name, |host| host.id));
        self.with(name, |host| host.power_losses += 1);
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
    #[doc(hidden)]
    pub fn is_kept_down(&self, name: &str) -> bool {
        ["kill", "terminate", "power_loss"].iter().any(|kind| self.stands(kind, name))
    }

    /// How many faults there have been; none while one lasts.
    #[doc(hidden)]
    pub fn faults_so_far(&self) -> Option<u64> {
        self.standing.borrow().is_empty().then(|| self.begun.get())
    }

    /// How often a host has lost power, and whether it has none now.
    #[doc(hidden)]
    pub fn power_losses(&self, name: &str) -> (u64, bool) {
        (self.with(name, |host| host.power_losses), self.stands("power_loss", name))
    }

    fn stands(&self, kind: &str, of: &str) -> bool {
        let said = format!("{kind} {of}");
        self.standing.borrow().values().any(|standing| standing.said == said)
    }

    /// Pauses a host's processes, like a long garbage collection.
    pub fn freeze(&self, name: &str) -> Fault<'_> {
        let frozen = self.all_running(name);
        for process in &frozen {
            *self.freezes.borrow_mut().entry(*process).or_default() += 1;
            self.lab.world.freeze(*process);
        }
        self.fault("freeze", &[name], move |sim| {
            let still = frozen.iter().filter(|process| sim.lab.world.running(**process));
            still.map(|process| sim.thaw(*process)).sum()
        })
    }

    /// Ends one freeze of a process, and returns its effects. The last of several that overlap counts those of all.
    fn thaw(&self, process: ProcessId) -> u64 {
        let mut freezes = self.freezes.borrow_mut();
        let left = freezes.entry(process).or_insert(1);
        *left -= 1;
        if *left == 0 { self.lab.world.thaw(process) as u64 } else { 0 }
    }

    /// Silently drops all traffic between two hosts.
    pub fn partition(&self, a: &str, b: &str) -> Fault<'_> {
        self.cut("partition", &[a, b], Links::new(RefCell::new(self.both_ways(&[a], &[b]))))
    }

    /// Drops all traffic between a host and all others, including hosts added later.
    pub fn isolate(&self, name: &str) -> Fault<'_> {
        let others: Vec<String> = self.hosts.borrow().keys().filter(|other| *other != name).cloned().collect();
        let others: Vec<&str> = others.iter().map(String::as_str).collect();
        let links = Links::new(RefCell::new(self.both_ways(&[name], &others)));
        self.isolated.borrow_mut().push((self.with(name, |host| host.id), links.clone()));
        self.cut("isolate", &[name], links)
    }

    /// Drops the traffic from `from` to `to` only.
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

    /// Sets the one-way latency between two hosts, in both directions.
    pub fn slow_link(&self, a: &str, b: &str, latency: Duration) -> Fault<'_> {
        self.ruled("slow_link", a, b, Patch { latency: Some(Latency::Const(latency)), ..Patch::default() })
    }

    /// Drops `percent` percent of the segments between two hosts; TCP retransmits them. Some datagrams arrive twice.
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

    /// Resets all connections between two hosts.
    pub fn reset_connections(&self, a: &str, b: &str) {
        let links = self.both_ways(&[a], &[b]);
        let reset = self.lab.world.reset_connections(links[0].0, links[0].1);
        self.fault("reset_connections", &[a, b], move |_| reset).end();
    }

    /// Injects a fault into a host's disk.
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
        let excuses = self.in_storm.get() && fault != DiskFault::Stall;
        let injected = self.lab.disks.inject(self.with(name, |host| host.disk), fault);
        let id = injected.unwrap_or_else(|error| super::mistake(&error.to_string()));
        if excuses {
            self.with(name, |host| host.disk_errors.add(id));
        }
        let (hosts, name) = ([name], name.to_owned());
        self.fault(kind, &hosts, move |sim| {
            sim.with(&name, |host| host.disk_errors.end(id, sim.now()));
            sim.lab.disks.clear(id);
            sim.lab.disks.hits(id)
        })
    }

    /// Fills a host's disk.
    pub fn disk_full(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::Full { free: 0 })
    }

    /// Stalls all calls to a host's disk.
    pub fn disk_stall(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::Stall)
    }

    /// Fails the syncs of a host's files; unsynced data is lost, as on Linux.
    pub fn disk_sync_error(&self, name: &str) -> Fault<'_> {
        self.disk_fault(name, DiskFault::SyncError { under: String::new(), odds: Odds::ALWAYS, pages: Pages::Lost })
    }

    /// Offsets a host's wall clock by `seconds`. Reads of the clock are not tracked.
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
