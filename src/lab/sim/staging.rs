//! What a deployment of containers, and a shell on it, need of a simulation.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use super::course::{Carrier, Resolver};
use super::shapes::Role;
use super::step::{Act, Planned};
use super::storm::Spared;
use super::{Client, Sim};
use crate::base::ProcessId;
use crate::harness::inject::ledger::Layer;
use crate::world::disk::DiskId;

/// The name of a process beside a host's program. The log leaves out its start, which would look like a restart.
pub(crate) const COMMAND: &str = "command";

impl Sim {
    /// The address that is reserved for a new host, or else the next free one.
    pub(super) fn address_for(&self, name: &str) -> Ipv4Addr {
        let mut addresses = self.addresses.borrow_mut();
        let mut free = 0x0a00_0001 + self.hosts.borrow().len() as u32;
        while addresses.values().any(|taken| taken.to_bits() == free) {
            free += 1;
        }
        *addresses.entry(name.into()).or_insert(free.into())
    }
}

#[doc(hidden)]
impl Sim {
    /// While this is set, no failure ends the run. Set it only once the verdict is certain.
    pub fn set_diagnosing(&self, is_diagnosing: bool) {
        self.known.borrow_mut().is_diagnosing = is_diagnosing;
    }

    /// Storms and enumerations give these servers only the faults of a well-run dependency.
    pub fn set_dependencies(&self, is_dependency: Spared, unwanted_kinds: Vec<String>) {
        let mut storms = self.storms.borrow_mut();
        storms.dependencies = Some(is_dependency);
        storms.unwanted_kinds = unwanted_kinds;
    }

    /// Asks this function about each host that exits while a peer is down. The exit is a crash unless it returns true.
    pub fn judge_exits_after_peers(&self, may_exit: Spared) {
        self.storms.borrow_mut().may_exit_after_peer = Some(may_exit);
    }

    /// Lets all wall clocks begin at this Unix time. Call it before anything runs.
    pub fn set_date(&self, date: Duration) {
        if let Some(glass) = self.lab.world.as_glass() {
            glass.set_date(date);
        }
    }

    /// Puts all later hosts into one rack, whatever the seed has drawn.
    pub fn keep_hosts_close(&self) {
        self.farthest.set(0);
    }

    /// Makes all changes on all disks durable, as they are on a machine that has been up for long.
    pub fn write_disks_back(&self) {
        self.lab.disks.write_all_back();
    }

    /// Gives these hosts their addresses when they are added. No other host gets one of them.
    pub fn reserve_addresses(&self, addresses: BTreeMap<String, Ipv4Addr>) {
        self.addresses.borrow_mut().extend(addresses);
    }

    /// Lets the disk faults of a host hit this disk too.
    pub fn own_disk(&self, host: &str, disk: DiskId) {
        self.with(host, |host| {
            if !host.volumes.contains(&disk) {
                host.volumes.push(disk);
            }
        });
    }

    /// The host's program has done its work: it never starts again, and storms no longer aim at it.
    pub fn retire(&self, host: &str) {
        self.with(host, |host| host.program = None);
    }

    /// Keeps the faults on a host's processes away from this one. A power loss still ends it.
    pub fn spare_process(&self, host: &str, process: ProcessId) {
        self.with(host, |host| {
            host.clients.retain(|other| *other != process);
            host.latest = host.process.max(host.clients.last().copied());
        });
    }

    /// Starts such a process, for a health check or a command.
    pub fn start_command<F: Future<Output: 'static> + 'static>(&self, host: &str, future: F) -> Client<F::Output> {
        let client = self.start_process(host, COMMAND, future);
        self.spare_process(host, client.process);
        client
    }

    /// Starts such a command as a client: the test waits for it, and fails with its error.
    pub fn await_command(&self, host: &str, command: impl Future<Output = Result<(), String>> + 'static) {
        let process = self.add_client(host, COMMAND, command);
        self.spare_process(host, process);
    }

    /// The names of all hosts.
    pub fn host_names(&self) -> Vec<String> {
        self.hosts.borrow().keys().cloned().collect()
    }

    /// Whether a fault blocks one of these layers of a host now.
    pub fn is_blocked(&self, host: &str, layers: &[Layer]) -> bool {
        let id = self.hosts.borrow().get(host).map(|own| own.id);
        id.is_some_and(|id| self.injector.blocks(id.0 as usize, layers))
    }

    /// Notes that `out_of_memory` has just killed a process of this host.
    pub fn note_out_of_memory(&self, host: &str) {
        self.with(host, |own| own.out_of_memory_at = own.process.map(|process| (self.lab.now(), process)));
        self.fault("out_of_memory", &[host], |_| 1).end();
    }

    /// Sets what carries out the steps that need an image, and what resolves their roles and patterns.
    pub fn set_stage(&self, stage: Carrier, resolver: Resolver) {
        let mut storms = self.storms.borrow_mut();
        storms.stage = Some(stage);
        storms.resolver = Some(resolver);
    }

    /// Sets what carries out the steps that need the kernel, in a simulation that has no such stage.
    pub fn set_stage_without_images(&self, stage: Carrier) {
        self.storms.borrow_mut().stage.get_or_insert(stage);
    }

    /// Sets the kinds that storms draw beside their own, the roles that they aim at, and the commands that they draw.
    pub fn extend_storms(&self, kinds: Vec<&'static str>, roles: Vec<Role>, commands: Vec<Act>) {
        let mut storms = self.storms.borrow_mut();
        storms.more_kinds = kinds;
        storms.roles = roles;
        storms.commands = commands;
    }

    /// Keeps the faults of storms away from these servers. Their links to the other servers are still hit.
    pub fn spare_in_storms(&self, spared: Spared) {
        self.storms.borrow_mut().spared = Some(spared);
    }

    /// What [`Self::spare_in_storms`] has set.
    pub fn spared_in_storms(&self) -> Spared {
        self.storms.borrow().spared.clone().unwrap_or_else(|| Rc::new(|_| false))
    }

    /// When the faults will begin that the storm has fixed times for. Those after a moment that it waits for have none.
    pub fn times_of_coming_faults(&self) -> Vec<std::time::Duration> {
        let storms = self.storms.borrow();
        let mut times = Vec::new();

        for (step, time) in storms.steps.iter().zip(&storms.times).filter(|(_, time)| **time >= self.now()) {
            match step {
                Planned::Moment(moment) if moment.is_waited_for() => break,
                Planned::Act(act) if act.kind.is_fault() => times.push(*time),
                _ => {}
            }
        }
        times
    }

    /// The steps that the seed has drawn so far.
    pub fn drawn_steps(&self) -> Vec<Planned> {
        let storms = self.storms.borrow();
        storms
            .steps
            .iter()
            .zip(&storms.results)
            .filter(|(_, result)| result.is_drawn)
            .map(|(step, _)| step.clone())
            .collect()
    }

    /// Carries out a step now. A cluster has a carrier for its own kinds.
    ///
    /// # Errors
    /// Why it has missed its target, if that is known at once.
    pub fn inject_now(&self, act: Act, cluster: Option<Carrier>) -> Result<(), String> {
        self.strike_unplanned(act, cluster).map_or(Ok(()), Err)
    }

    /// Notes why the step that is being carried out has missed its target.
    pub fn note_miss(&self, why: String) {
        if let Some(index) = self.striking.get() {
            self.miss(index, why);
        }
    }

    /// All disks of a host.
    pub fn disks_of(&self, host: &str) -> Vec<DiskId> {
        self.with(host, |host| host.disks())
    }

    /// The host of the failure that has ended the run.
    pub fn failed_host(&self) -> Option<String> {
        self.failure.borrow().as_ref()?.host.clone()
    }
}
