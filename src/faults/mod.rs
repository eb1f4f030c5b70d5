//! Faults of a run: injected by step, taken back by time, by `heal`, or at the end; each with the proof that it acted.
//!
//! They act on hosts, links, disks and clocks; never on the memory of the stack.

mod blocking;
mod doors;
mod images;
mod inject;
mod needs;
mod part;
mod strike;
mod waiting;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use needs::{lacking, left_out};
pub use part::{Begun, Site};
pub use strike::{Strike, Way};

use self::doors::Doors;
use self::images::VolumeImages;
use self::part::{Active, EndedBy, Part};
use crate::base::{HostId, SimTime, Stream, always};
use crate::deployment::cluster::{Cluster, Life};
use crate::harness::layers::Layers;
use crate::oracle::fault_ledger::FaultLedger;
use crate::oracle::{Damage, FaultEffect};
use crate::scenario::Fault;
use crate::scenario::Role;
use crate::stack::wire::InodeId;
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// What it takes to find out whom a fault means.
pub struct Aim<'a> {
    /// Who leads now, or led last.
    pub leader: Option<usize>,
    /// Picks where one of several is meant, and which bit rots.
    pub chance: &'a mut Stream,
}

/// What was injected and what is still to be taken back.
#[derive(Default)]
pub struct Faults {
    all: Vec<Active>,
    /// Whom the last fault hit.
    pub victim: Vec<usize>,
    /// The cuts and holds that keep a member from others, by their faults' numbers.
    cuts: BTreeMap<usize, Vec<usize>>,
    /// Those that are on a direction.
    closed: BTreeMap<(HostId, HostId), Vec<usize>>,
    layers: Layers,
    /// The partitions of masters without a `for`, by number.
    endless: Vec<usize>,
    doors: Doors,
    images: VolumeImages,
    /// What the faults and the scenario's commands destroyed or blocked.
    pub(crate) ledger: FaultLedger,
    blocking: Vec<blocking::Blocking>,
    waiting: Vec<waiting::Waiting>,
    /// Copies of blocks that media destroyed so far.
    pub damage: Vec<Damage>,
    /// Files with blocks whose bits have rotted: nobody knows before they are read.
    pub rotten: BTreeSet<InodeId>,
}

impl Faults {
    /// Injects a fault, or for a remedy takes faults back. Gives the members it was aimed at.
    pub fn inject(&mut self, lab: &Lab, cluster: &mut Cluster, fault: &Fault, aim: Aim<'_>) -> Vec<usize> {
        let Aim { leader, chance } = aim;
        let members = cluster.resolve(fault.target(), leader, &self.victim, chance);
        let number = self.all.len();
        self.block(cluster, fault, &members, lab.now());
        let site = Site { lab, cluster, faults: self };
        let mut begun = inject::begin(fault, &mut Strike { site, number, members: &members, leader, chance });
        if fault.is_remedy() {
            return members;
        }
        let end = fault.lasting().map(|span| lab.now() + span.0);
        let masters = cluster.of(Role::Master);
        if matches!(fault, Fault::Partition(_))
            && end.is_none()
            && masters.len() > 1
            && members.iter().all(|member| masters.contains(member))
        {
            self.endless.push(number);
        }
        for part in &mut begun.parts {
            part.until = part.until.or(end);
        }
        self.all.push(Active {
            fault: fault.to_string(),
            hosts: cluster.names(&members),
            at: lab.now(),
            refuses_writes: fault.refuses_writes(),
            begun,
            skipped: None,
        });
        self.victim.clone_from(&members);
        members
    }

    /// How many faults there were: the number of the next.
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// Makes what is left of a fault due now.
    pub(crate) fn end(&mut self, number: usize, now: SimTime) {
        self.all[number].begun.parts.iter_mut().for_each(|part| part.until = Some(now));
    }

    /// Adds to a fault something that is undone at `until`, or by a heal.
    pub(crate) fn undo_with(
        &mut self,
        number: usize,
        member: usize,
        until: Option<SimTime>,
        undo: impl FnOnce(&mut Site<'_>) + 'static,
    ) {
        let mut part = Part::new(member, |site| {
            undo(site);
            0
        });
        part.until = until;
        self.all[number].begun.parts.push(part);
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        self.all.iter().flat_map(|active| &active.begun.parts)
    }

    /// When the next part of a fault is due to be taken back.
    pub fn next_due(&self) -> Option<SimTime> {
        self.parts().filter_map(|part| part.until).min()
    }

    /// Takes back what is due. Gives the texts of the faults and the members, for progress.
    pub fn expire(&mut self, lab: &Lab, cluster: &mut Cluster, now: SimTime) -> Vec<(String, Vec<String>)> {
        self.unblock(cluster, now, false);
        self.take_back(lab, cluster, |part| part.until.is_some_and(|at| at <= now))
    }

    /// Takes back what concerns `members`: cuts, disk faults, pauses. Stopped programs stay stopped.
    pub fn heal(&mut self, lab: &Lab, cluster: &mut Cluster, members: &[usize]) -> Vec<(String, Vec<String>)> {
        self.take_back(lab, cluster, |part| part.ended_by != EndedBy::Nobody && members.contains(&part.member))
    }

    /// Lets frozen `members` go on, and mends nothing else.
    pub fn thaw(&mut self, lab: &Lab, cluster: &mut Cluster, members: &[usize]) -> Vec<(String, Vec<String>)> {
        self.take_back(lab, cluster, |part| part.ended_by == EndedBy::Thaw && members.contains(&part.member))
    }

    /// Takes everything back, and starts whatever does not run.
    pub fn heal_all(&mut self, lab: &Lab, cluster: &mut Cluster) {
        self.take_back(lab, cluster, |_| true);
        self.unblock(cluster, lab.now(), true);
        Self::start_all(lab, cluster);
    }

    /// As [`Self::heal_all`], but partitions of masters without a `for` stay. Returns whether there is one.
    pub(crate) fn heal_all_but_partitions(&mut self, lab: &Lab, cluster: &mut Cluster) -> bool {
        let kept: Vec<_> =
            self.endless.iter().map(|&number| (number, std::mem::take(&mut self.all[number].begun.parts))).collect();
        self.take_back(lab, cluster, |_| true);
        kept.into_iter().for_each(|(number, parts)| self.all[number].begun.parts = parts);
        Self::start_all(lab, cluster);
        self.parts().next().is_some()
    }

    fn start_all(lab: &Lab, cluster: &mut Cluster) {
        for index in 0..cluster.members.len() {
            if cluster.members[index].life == Life::Frozen {
                cluster.thaw(lab, index);
            }
            cluster.start(lab, index);
        }
    }

    /// Whether a cut keeps the member from others.
    pub fn cut_off(&self, member: usize) -> bool {
        self.any_began(self.cuts.get(&member).into_iter().flatten().copied())
    }

    /// Whether any member was ever cut off.
    pub fn cut_anyone(&self) -> bool {
        !self.cuts.is_empty()
    }

    /// Whether all links are open and nothing is left to be taken back: everybody talks, and no disk refuses.
    pub fn none(&self) -> bool {
        self.closed.is_empty() && self.parts().next().is_none()
    }

    /// Whether two hosts hear each other, as far as cuts and holds go.
    pub fn talk(&self, a: HostId, b: HostId) -> bool {
        !self.any_began([(a, b), (b, a)].iter().filter_map(|way| self.closed.get(way)).flatten().copied())
    }

    /// Whether an under-store, a member, answers badly.
    pub fn spoils(&self, member: usize) -> bool {
        self.any_began(self.doors.spoiling(member))
    }

    /// Whether there is a fault on a disk.
    pub fn on_disk(&self, disk: DiskId) -> bool {
        self.any_began(self.faults_on(disk))
    }

    /// Whether a disk takes no writes: it is full, stalled, or fails every write or sync.
    pub fn disk_refuses(&self, disk: DiskId) -> bool {
        self.any_began(self.faults_on(disk).filter(|number| self.all[*number].refuses_writes))
    }

    fn faults_on(&self, disk: DiskId) -> impl Iterator<Item = usize> {
        (0..self.all.len())
            .filter(move |number| self.all[*number].begun.parts.iter().any(|part| part.disk == Some(disk)))
    }

    fn close(&mut self, way: Way, fault: usize) {
        self.cuts.entry(way.member).or_default().push(fault);
        self.closed.entry((way.from, way.to)).or_default().push(fault);
    }

    fn open(&mut self, way: Way, fault: usize) {
        let remove = |faults: &mut Vec<usize>| {
            let place = faults.iter().position(|own| *own == fault);
            always!(place.is_some(), "a way is opened that nobody closed");
            faults.drain(place.map_or(0..0, |place| place..place + 1));
            faults.is_empty()
        };
        remove(self.cuts.entry(way.member).or_default());
        if remove(self.closed.entry((way.from, way.to)).or_default()) {
            self.closed.remove(&(way.from, way.to));
        }
    }

    fn take_back(
        &mut self,
        lab: &Lab,
        cluster: &mut Cluster,
        due: impl Fn(&Part) -> bool,
    ) -> Vec<(String, Vec<String>)> {
        let mut ended = Vec::new();
        for number in 0..self.all.len() {
            // After nearly every slice of time nothing is.
            if !self.all[number].begun.parts.iter().any(&due) {
                continue;
            }
            let parts = std::mem::take(&mut self.all[number].begun.parts);
            let (now, later): (Vec<_>, Vec<_>) = parts.into_iter().partition(&due);
            self.all[number].begun.parts = later;
            let mut site = Site { lab, cluster, faults: self };
            let effects: u64 = now.into_iter().map(|part| part.end(&mut site)).sum();
            let active = &mut self.all[number];
            active.begun.effects += effects;
            ended.push((active.fault.clone(), active.hosts.clone()));
        }
        ended
    }

    /// Notes a fault that the engine cannot express.
    pub fn skip(&mut self, fault: &Fault, at: SimTime, why: String) {
        self.all.push(Active {
            fault: fault.to_string(),
            hosts: Vec::new(),
            at,
            refuses_writes: false,
            begun: Begun::default(),
            skipped: Some(why),
        });
    }

    /// What became of each fault so far.
    pub fn effects(&self, lab: &Lab) -> Vec<FaultEffect> {
        let told = |active: &Active| FaultEffect {
            fault: active.fault.clone(),
            at: active.at,
            counted: active.begun.counted.into(),
            effects: active.begun.effects + active.begun.parts.iter().map(|part| part.effects(lab)).sum::<u64>(),
            skipped: active.skipped.clone(),
        };
        self.all.iter().map(told).collect()
    }
}
