//! The faults that a test injects by hand. A fault lasts until [`Fault::end`], [`Fault::lasts`] or [`Sim::heal`] ends it. A kind of fault
//! that has no effect in any seed fails the test.

use std::time::Duration;

use super::Sim;
use super::effects::Origin;
use super::past::PastFault;
use super::subject::{End, Hosts};
use crate::base::HostId;
use crate::base::SimTime;
use crate::harness::inject::kinds::clock_jump::ClockJump;
use crate::harness::inject::kinds::degrade::Degrade;
use crate::harness::inject::kinds::freeze::Freeze;
use crate::harness::inject::kinds::kill::Kill;
use crate::harness::inject::kinds::partition::Partition;
use crate::harness::inject::kinds::power_loss::PowerLoss;
use crate::harness::inject::kinds::reset_connections::ResetConnections;
use crate::harness::inject::kinds::terminate::Terminate;
use crate::harness::inject::kinds::{Hits, Kind};
use crate::harness::inject::ledger::Cause;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Aim, Begun, Lasts, Part, Placed, Strike};
use crate::harness::link::{Direction, Latency};
use crate::harness::value::{self, Span};
use crate::world::disk::{DiskFault, Odds, Pages};

/// A handle to an active fault.
pub struct Fault<'s> {
    sim: &'s Sim,
    number: usize,
}

/// A fault that has not ended, as the log and the report show it.
pub(super) struct Standing {
    pub origin: Origin,
    said: String,
    hosts: Vec<String>,
    /// Its aim, if it is on a host's links to all others. Those added later are cut off too.
    open_aim: Option<(Aim, Placed<String>)>,
    /// Its place among the faults that the run has had.
    past: usize,
    /// The faults that it has brought to other hosts. They end with it.
    followers: Vec<usize>,
}

impl Fault<'_> {
    /// Ends the fault after `time`.
    pub fn lasts(self, time: Duration) {
        let number = self.number;
        self.sim.after(time, move |sim| sim.end(number));
    }

    /// Ends the fault now.
    pub fn end(self) {
        self.sim.end(self.number);
    }
}

impl Sim {
    /// Notes a fault that has begun. `end` ends it, and returns how often it had an effect.
    #[doc(hidden)]
    pub fn fault(&self, kind: &'static str, hosts: &[&str], end: impl FnOnce(&Self) -> u64 + 'static) -> Fault<'_> {
        let end: End = Box::new(end);
        // Its targets need not be hosts.
        let aim = Aim { cause: Cause::fault(kind, said(kind, hosts)), ..self.aim(kind, &[], None) };
        self.begin(kind, hosts, &aim, |_| Begun::later("", vec![Part::own(usize::MAX, end)]))
    }

    fn member(&self, name: &str) -> usize {
        self.with(name, |host| host.id.0 as usize)
    }

    /// Aims at the first host, and at its links to the second.
    fn aim(&self, kind: &str, hosts: &[&str], blocks: Option<Layer>) -> Aim {
        let mut all = hosts.iter().map(|name| self.member(name));
        let (members, peers) = (Vec::from_iter(all.next()), all.collect());
        Aim {
            cause: Cause::fault(kind, said(kind, hosts)),
            blocks,
            members,
            peers,
            direction: Direction::Both,
            lasts: Lasts::UntilEnded,
        }
    }

    fn begin(
        &self,
        kind: &'static str,
        hosts: &[&str],
        aim: &Aim,
        begin: impl FnOnce(&mut Strike<'_>) -> Begun,
    ) -> Fault<'_> {
        let first_entry = self.ledger.borrow().entries.len();
        let number =
            self.injector.inject(&mut Hosts(self), aim, |subject, number| begin(&mut Strike { subject, number, aim }));
        let origin = self.origin(kind);
        if origin.step.is_none() {
            // A test need not end its faults.
            if origin.is_fault() {
                self.reporter.note_fault(self.lab.now(), self.lab.now());
            }
        } else if aim.blocks.is_some() {
            self.disk_errors.borrow_mut().add(self.injector.errors_of(number), first_entry);
        }
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        self.timeline.fault(self.lab.now(), &aim.cause.step, &hosts);
        self.tell("fault", aim.cause.step.clone());

        let fault = PastFault {
            kind,
            text: aim.cause.step.clone(),
            hosts: hosts.clone(),
            from: self.lab.now(),
            until: SimTime::NEVER,
        };
        let past = self.reporter.add_past_fault(fault);

        let followers = match hosts.first() {
            Some(host) if aim.blocks == Some(Layer::Power) => self.cut_power_of_shared_volumes(host),
            _ => Vec::new(),
        };
        let standing = Standing { origin, said: aim.cause.step.clone(), hosts, open_aim: None, past, followers };
        self.standing.borrow_mut().insert(number, standing);
        Fault { sim: self, number }
    }

    /// A volume has one page cache, and no program can outlive the loss of what it has read there. So the other hosts
    /// that mount it stop too, unless it has nothing to lose. Returns the faults that keep them down.
    fn cut_power_of_shared_volumes(&self, name: &str) -> Vec<usize> {
        // The step counts as one fault, however many hosts it stops.
        let step = self.striking.take();
        let mut followers = Vec::new();

        // The volumes that it has for itself have lost their page cache already.
        for disk in self.with(name, |host| host.volumes.clone()) {
            if !self.lab.disks.has_unsynced_changes(disk) {
                continue;
            }

            for other in self.hosts_with(disk) {
                if !self.all_running(&other).is_empty() {
                    followers.push(self.kill_silently(&other).number);
                }
            }
            self.lab.disks.power_loss_of_disk(disk);
        }

        self.striking.set(step);
        followers
    }

    fn inject<K: Kind>(&self, kind: &'static str, hosts: &[&str], fault: &K) -> Fault<'_> {
        self.begin(kind, hosts, &self.aim(kind, hosts, K::BLOCKS), |strike| fault.begin(strike))
    }

    /// Injects a fault as a plan has it.
    pub(super) fn inject_placed(&self, fault: &Placed<String>) -> Fault<'_> {
        let (mut hosts, mut direction) =
            (Vec::from_iter([&fault.target].into_iter().chain(&fault.to).map(String::as_str)), fault.direction);
        if let (Direction::In, [from, to]) = (direction, &mut hosts[..]) {
            std::mem::swap(from, to);
            direction = Direction::Out;
        }
        let kind = match (fault.kind.name, &fault.to, direction) {
            (Partition::NAME, None, Direction::Both) => "isolate",
            (Partition::NAME, _, Direction::In | Direction::Out) => "partition_one_way",
            (name, ..) => name,
        };
        let mut aim = Aim { direction, ..self.aim(kind, &hosts, fault.kind.blocks) };
        let to_all = fault.kind.hits == Hits::Link && fault.to.is_none();
        if to_all {
            aim.peers = self.hosts.borrow().values().map(|host| host.id.0 as usize).collect();
            // A node reaches its own pods without a network.
            let carrier = |peer: usize| self.lab.world.as_glass()?.network(|net, _| net.carrier(HostId(peer as u32)));
            aim.peers.retain(|peer| {
                !aim.members.contains(peer)
                    && carrier(*peer).is_none_or(|node| !aim.members.contains(&(node.0 as usize)))
            });
        }
        let begun = self.begin(kind, &hosts, &aim, |strike| fault.action().begin(strike));
        if let Some(standing) = self.standing.borrow_mut().get_mut(&begun.number).filter(|_| to_all) {
            standing.open_aim = Some((aim, fault.clone()));
        }
        begun
    }

    /// Extends the faults on links to all other hosts to a new one.
    pub(super) fn reach_new_host(&self, name: &str) {
        for (&number, standing) in self.standing.borrow().iter() {
            let Some((aim, fault)) = &standing.open_aim else { continue };
            let aim = &Aim { peers: vec![self.member(name)], ..aim.clone() };
            self.injector
                .extend(number, fault.action().begin(&mut Strike { subject: &mut Hosts(self), number, aim }).parts);
        }
    }

    fn end(&self, number: usize) {
        let standing = self.standing.borrow_mut().remove(&number);
        if let Some(Standing { origin, said, hosts, past, followers, .. }) = standing {
            let began = self.reporter.end_past_fault(past, self.lab.now());
            self.timeline.fault_ends(self.lab.now(), &said, &hosts);
            self.tell("ends", said);
            let acted = self.injector.end(&mut Hosts(self), number);
            self.injector.unblock(&mut Hosts(self), self.lab.now(), false);

            // A command may restart a server too. A restore does its harm at its end.
            if acted > 0 && !origin.is_of_checks() {
                let began = if origin.kind == "restore_volumes" { self.lab.now() } else { began };
                self.reporter.note_fault(began, self.lab.now());
            }
            if origin.step.is_none() {
                self.acted.borrow_mut().entry(origin.kind).or_default().0 += 1;
            }
            self.add_effects(origin, acted);

            for follower in followers {
                self.end(follower);
            }
        }
    }

    /// Ends all faults: restarts stopped hosts, and restores links and disks.
    pub fn heal(&self) {
        let standing: Vec<usize> = self.standing.borrow().keys().copied().collect();
        standing.into_iter().for_each(|number| self.end(number));
    }

    /// The faults that block something now, by the ledger.
    #[doc(hidden)]
    pub fn faults_in_force(&self) -> Vec<String> {
        let ledger = self.ledger.borrow();
        ledger
            .entries
            .iter()
            .filter(|entry| entry.until == SimTime::NEVER)
            .map(|entry| entry.cause.step.clone())
            .collect()
    }

    /// Kills a host's processes, as `kill -9` does. Connections are reset; written file data is kept. When the fault
    /// ends, the host's program restarts; clients do not.
    pub fn kill(&self, name: &str) -> Fault<'_> {
        self.inject("kill", &[name], &Kill {})
    }

    /// Sends SIGTERM to a host's processes; one without a handler exits at once. When the fault ends, remaining
    /// processes are killed and the host's program restarts.
    pub fn terminate(&self, name: &str) -> Fault<'_> {
        self.inject("terminate", &[name], &Terminate { grace: None })
    }

    /// Cuts a host's power. Peers get no reset, and unsynced data and directory entries may be lost. When the fault
    /// ends, the host boots and restarts its program.
    pub fn power_loss(&self, name: &str) -> Fault<'_> {
        self.inject("power_loss", &[name], &PowerLoss {})
    }

    /// Whether a fault that ended the host's program stands still: it comes back at the end of the last one.
    #[doc(hidden)]
    pub fn is_kept_down(&self, name: &str) -> bool {
        self.hosts
            .borrow()
            .get(name)
            .is_some_and(|host| self.injector.blocks(host.id.0 as usize, &[Layer::Process, Layer::Power]))
    }

    /// How many faults there have been; none while one lasts.
    #[doc(hidden)]
    pub fn faults_so_far(&self) -> Option<u64> {
        self.standing.borrow().is_empty().then(|| self.injector.count() as u64)
    }

    /// How often a host has lost power, and whether it has none now.
    #[doc(hidden)]
    pub fn power_losses(&self, name: &str) -> (u64, bool) {
        (self.with(name, |host| host.power_losses), self.injector.blocks(self.member(name), &[Layer::Power]))
    }

    /// Pauses a host's processes, like a long garbage collection.
    pub fn freeze(&self, name: &str) -> Fault<'_> {
        self.inject("freeze", &[name], &Freeze {})
    }

    /// Silently drops all traffic between two hosts.
    pub fn partition(&self, a: &str, b: &str) -> Fault<'_> {
        self.inject("partition", &[a, b], &Partition {})
    }

    /// Drops all traffic between a host and all others, including hosts added later.
    pub fn isolate(&self, name: &str) -> Fault<'_> {
        self.inject_placed(&Placed::of(&Partition {}, name.to_owned()))
    }

    /// Drops the traffic from `from` to `to` only.
    pub fn partition_one_way(&self, from: &str, to: &str) -> Fault<'_> {
        let (kind, hosts) = ("partition_one_way", [from, to]);
        let aim = Aim { direction: Direction::Out, ..self.aim(kind, &hosts, Partition::BLOCKS) };
        self.begin(kind, &hosts, &aim, |strike| Partition {}.begin(strike))
    }

    /// Sets the one-way latency between two hosts, in both directions.
    pub fn slow_link(&self, a: &str, b: &str, latency: Duration) -> Fault<'_> {
        self.inject(
            "slow_link",
            &[a, b],
            &Degrade { latency: Some(Latency::Const(Span(latency))), loss: None, burst: None },
        )
    }

    /// Drops `percent` percent of the segments between two hosts; TCP retransmits them. Some datagrams arrive twice.
    pub fn lossy_link(&self, a: &str, b: &str, percent: u32) -> Fault<'_> {
        let loss = Some(value::Odds { num: percent.min(100).into(), den: 100 });
        self.inject("lossy_link", &[a, b], &Degrade { latency: None, loss, burst: None })
    }

    /// Resets all connections between two hosts.
    pub fn reset_connections(&self, a: &str, b: &str) {
        self.inject("reset_connections", &[a, b], &ResetConnections {}).end();
    }

    /// Injects a fault into a host's disk, and into the claims of a pod.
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
        let aim = self.aim(kind, &[name], Some(Layer::Disk));
        self.begin(kind, &[name], &aim, move |strike| Begun::later("calls hit", strike.on_disks(&fault)))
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
        self.inject("wrong_clock", &[name], &ClockJump { seconds, nanos: 0 })
    }

    /// Steps a host's wall clock by `seconds`, for the rest of the test.
    pub fn step_clock(&self, name: &str, seconds: i64) {
        let aim = Aim { lasts: Lasts::UntilHealed, ..self.aim("clock_step", &[name], None) };
        self.begin("clock_step", &[name], &aim, |strike| ClockJump { seconds, nanos: 0 }.begin(strike)).end();
    }

    /// Adds a random time with the mean `per_call` to each system call of a host's guests and executables.
    pub fn slow_cpu(&self, name: &str, per_call: Duration) -> Fault<'_> {
        let slowness = self.reporter.slow_down(self.with(name, |host| host.id), per_call);
        self.fault("slow_cpu", &[name], move |sim| sim.reporter.end_slowness(slowness))
    }

    /// As [`Self::kill`]. The peers hear nothing until they send again, as after a failover behind one address.
    pub(super) fn kill_silently(&self, name: &str) -> Fault<'_> {
        let host = self.with(name, |host| host.id);
        if let Some(glass) = self.lab.world.as_glass() {
            glass.network(|net, cx| {
                net.power_loss(cx, host);
                net.boot(host);
            });
        }
        self.inject("silent_kill", &[name], &Kill {})
    }

    /// Stops a host's program in order. It starts again at an address that no host has had.
    pub(super) fn restart_at_new_address(&self, name: &str) -> Fault<'_> {
        self.with(name, |host| host.needs_new_address = true);
        self.restart_as("new_address", name)
    }

    /// Call it before a host's program starts. The old address must have sent the ends of its connections by then.
    pub(super) fn move_if_asked(&self, name: &str) {
        /// The hosts get their first addresses from the lower half of 10.0.0.0/16.
        const FIRST_NEW_ADDRESS: u32 = 0x0a00_8001;

        if !self.with(name, |host| std::mem::take(&mut host.needs_new_address)) {
            return;
        }

        let mut addresses = self.addresses.borrow_mut();
        let latest = addresses.values().map(|address| address.to_bits()).filter(|bits| bits >> 16 == 0x0a00).max();
        let address = FIRST_NEW_ADDRESS.max(latest.unwrap_or_default() + 1).into();

        addresses.insert(name.into(), address);
        self.lab.world.set_address(self.with(name, |host| host.id), address);
    }

    /// As [`Self::terminate`], under the name of what the restart is for.
    #[doc(hidden)]
    pub fn restart_as(&self, kind: &'static str, name: &str) -> Fault<'_> {
        self.inject(kind, &[name], &Terminate { grace: None })
    }
}

fn said(kind: &str, hosts: &[&str]) -> String {
    format!("{kind} {}", hosts.join(" "))
}
