//! `--upstream DIR`: a scenario on real Alluxio, in the simulator or live, judged by the oracles of our own cache.
//!
//! | file | what |
//! |---|---|
//! | `order`, `start` | one run as it is asked for; the boot, and its forks |
//! | `installation`, `image` | the jars and the JDK; the files of a simulated JVM |
//! | `parts` | what runs, and what is refused |
//! | `defaults`, `settings`, `config` | Fluid's properties, the user's over them, and the command of each JVM |
//! | `stores` | the under-stores |
//! | `simulated`, `live` | the two places where the JVMs run |
//! | `containers`, `pods` | the JVMs as pods of the simulated Kubernetes |
//! | `logs` | what a master's log tells of its role |
//! | `door`, `connection`, `Client.java` | one client of Alluxio, and its history |
//! | `application`, `closes`, `Application.java` | the same through the FUSE mount |
//! | `workload` | what the clients do, and the final scan |
//! | `faults`, `waiting`, `losses` | faults on hosts; those without a target yet; the losses that faults explain |
//! | `exits` | why a JVM ended |
//! | `backup` | the commands that back up and restore the metadata |
//! | `phases`, `record`, `diagnosis` | boot and recovery; the judgement; the confirmed bugs |

mod application;
mod backup;
mod closes;
mod config;
mod connection;
mod containers;
mod defaults;
mod diagnosis;
mod door;
mod exits;
mod faults;
mod image;
mod installation;
mod live;
mod logs;
mod losses;
mod order;
mod parts;
mod phases;
mod pods;
mod record;
mod settings;
mod simulated;
mod start;
mod stores;
#[cfg(test)]
mod tests;
mod torn_log;
mod waiting;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use stormglass_kernel::lab::session::Session;

use self::backup::Backups;
use self::closes::Closes;
use self::config::Properties;
use self::containers::Containers;
pub(crate) use self::diagnosis::Bug;
use self::diagnosis::Causes;
use self::exits::Exits;
pub use self::installation::Installation;
use self::losses::Losses;
pub use self::order::Order;
pub use self::parts::refusal;
pub(crate) use self::parts::{Parts, can_use_mount};
use self::pods::Pods;
pub use self::start::{Judged, Manner, Ran, run};
use self::workload::Clients;
use super::{End, Runner, SLICE, System};
use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Member};
use crate::deployment::kubernetes::RELEASE_BEGINS;
use crate::harness::inject::Way;
use crate::harness::inject::ledger::Cause;
use crate::rt::backend::BoxFuture;
use crate::scenario::{Fault, Moment, PlannedHost, Role, Run, Scenario, Step};
use crate::storm;
use crate::trace::Awaited;
use crate::workload::{Clock, Recorder};
use crate::world::disk::DiskId;
use crate::world::engine::EngineKind;
use crate::world::lab::Lab;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Signal {
    Kill,
    Terminate,
    Stop,
    Continue,
}

/// Runs the scenario in a place; on the simulated Kubernetes, with this cluster.
type Play<'a> = &'a mut dyn FnMut(&mut dyn Place, Clock, Option<OnPods>) -> Judged;
type OnPods = (Cluster, Rc<Containers>);

/// Where the JVMs run, unless a kubelet runs them. They are named by their members.
trait Place {
    fn now(&self) -> SimTime;
    /// None if the processes are real.
    fn lab(&self) -> Option<&Lab>;
    /// A member's host, and the disk with its journal or its blocks.
    fn machine(&self, member: usize) -> (HostId, Option<DiskId>);
    /// None if the processes are real.
    fn session(&self) -> Option<&Session> {
        None
    }
    /// Lets time pass. In the simulator it stops after the first of these lines, and returns which that was.
    fn pass(&mut self, time: Duration, lines: &[Awaited]) -> Result<Option<usize>, End>;
    /// Runs a task of the harness on the clients' host.
    fn spawn(&self, task: BoxFuture);

    /// Gives the member's host power, and starts its JVM with `more` than its usual properties.
    fn start(&mut self, member: usize, more: Properties) -> Result<(), String>;
    /// Returns its effects.
    fn signal(&mut self, member: usize, signal: Signal) -> u64;
    fn power_loss(&mut self, member: usize);
    /// The JVMs that have ended since the last call, each with how.
    fn exits(&mut self) -> Vec<(usize, String)>;
    /// The lines that were logged since the last call.
    fn lines(&mut self) -> Vec<(usize, String)>;

    /// The names of the files that hold a member's journal or blocks.
    fn files(&self, member: usize) -> Vec<String>;
    /// Removes them.
    fn wipe(&mut self, member: usize);
    /// Copies them aside, under a number. With `stop`, its JVM pauses meanwhile.
    fn snapshot(&mut self, member: usize, name: usize, stop: bool) -> bool;
    /// Replaces them by such a copy.
    fn restore(&mut self, member: usize, name: usize) -> bool;
    /// Drops or passes the packets of a link between real processes. Returns how many it has dropped.
    fn cut(&mut self, _way: Way, _dropped: bool) -> u64 {
        0
    }
}

/// Real Alluxio as the runner's system.
struct Upstream<'p> {
    place: &'p mut dyn Place,
    parts: Parts,
    clients: Arc<Clients>,
    /// The workers that each master counts as live.
    registered: BTreeMap<usize, BTreeSet<String>>,
    /// When the kubelet starts a member again.
    restarts: BTreeMap<usize, SimTime>,
    /// The snapshots that the place has taken, each with its name and its masters.
    snapshots: Vec<(String, Vec<usize>)>,
    backups: Backups,
    /// The URI of the backup that masters without metadata start from.
    start_from: Option<String>,
    /// None if the members are hosts.
    pods: Option<Pods>,
    losses: Losses,
    /// Whether the faults are those of a storm that was drawn for this run.
    is_drawn: bool,
    /// Whether the harness removes a file behind the backs of the oracles, which must notice that.
    is_canary: bool,
    /// Whether a user types the steps.
    is_prompted: bool,
    /// The scenario's own steps end at this time, and a user types the later ones.
    pause: Option<SimTime>,
    /// Set from outside to end a step that was typed.
    stop: Arc<AtomicBool>,
    /// The commands and the moments of a storm's plan that have failed, or have not come.
    missed_steps: usize,
    /// The faults that wait for a target, each until a time, and the number of those that found none.
    waiting: Vec<(SimTime, Fault)>,
    left_out: usize,
    /// The masters whose names did not resolve at a leader's last attempt to reach them.
    unresolved: BTreeSet<usize>,
    causes: Causes,
    closes: Closes,
    exits: Exits,
    worker_power_losses: Vec<SimTime>,
    crashes: Vec<String>,
}

impl Upstream<'_> {
    /// The number of the latest snapshot of this name, and those of the members that it has.
    fn snapshot_of(&self, members: &[usize], name: &str) -> (usize, Vec<usize>) {
        let Some(number) = self.snapshots.iter().rposition(|(own, _)| own == name) else { return (0, Vec::new()) };
        (number, self.snapshots[number].1.iter().copied().filter(|master| members.contains(master)).collect())
    }
}

impl System for Upstream<'_> {
    type Probe = Arc<AtomicBool>;

    fn now(&self) -> SimTime {
        self.place.now()
    }

    fn recorder(&self) -> &Recorder {
        &self.clients.recorder
    }

    fn lab(&self) -> Option<&Lab> {
        self.place.lab()
    }

    fn boot(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.boot()
    }

    fn under_load(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.system.clients.begin();
        runner.steps()
    }

    fn heal_and_recover(runner: &mut Runner<'_, Self>) -> Result<(), End> {
        runner.heal_and_recover()
    }

    fn advance(runner: &mut Runner<'_, Self>, until: SimTime) -> Result<(), End> {
        while runner.now() < until && !runner.moments.came() {
            let now = runner.now();
            let Self { stop, pause, .. } = &runner.system;
            if stop.load(Ordering::Relaxed) || pause.is_some_and(|at| now >= at) {
                return Err(End::Stopped);
            }

            let end = runner.moments.next_due().into_iter().chain(*pause).fold(until, SimTime::min);
            runner.pass_to_moment(|runner, lines| runner.system.place.pass(end.since(now).min(SLICE), lines))?;
            runner.look()?;
            runner.strike_at_moment();
        }
        Ok(())
    }

    fn stop_with(&mut self, stop: Arc<AtomicBool>) {
        self.stop = stop;
    }

    fn missed_step(&mut self) {
        self.missed_steps += 1;
    }

    fn shows(&self, member: &Member) -> bool {
        member.incarnation > 0 && self.parts.has(member.plan.role) || is_server(member.plan.role)
    }

    fn strike(runner: &mut Runner<'_, Self>, fault: &Fault) {
        runner.strike_or_wait(fault);
    }

    fn await_moment(runner: &mut Runner<'_, Self>, moment: &Moment) -> Result<(), End> {
        let is_close = moment.says == RELEASE_BEGINS;
        if runner.system.lab().is_some() && !is_close && !storm::names_own_event(&moment.says) {
            return runner.await_moment(moment);
        }

        if !runner.await_close(moment)? {
            let why = "real Alluxio does not show this event, so its fault came without it";
            runner.skip(Cause::other(Step::Moment(moment.clone())), why);
        }
        if let Some(fault) = &moment.then {
            runner.strike_or_wait(fault);
        }
        Ok(())
    }

    fn command(runner: &mut Runner<'_, Self>, run: &Run) -> Result<(), End> {
        if runner.system.parts.runs_kubectl(run) {
            return runner.kubectl(run);
        }
        if parts::runs_on_hosts(runner.scenario, run) {
            return runner.type_command(run);
        }

        let why = "real Alluxio runs only `fs loadMetadata`, the commands of a backup and its restore on hosts, and `kubectl` on the simulated \
            Kubernetes; `exec` needs `access: mount`, and has no `alluxio`";
        if runner.system.is_prompted {
            return Err(End::Stuck(why.into()));
        }
        runner.skip(Cause::other(Step::Run(run.clone())), why);
        Ok(())
    }

    fn probe(runner: &Runner<'_, Self>) -> Option<Self::Probe> {
        let ended = Arc::<AtomicBool>::default();
        runner.system.place.spawn(Box::pin(runner.system.clients.clone().probe(ended.clone())));
        Some(ended)
    }

    fn end_probe(&self, ended: Self::Probe) {
        ended.store(true, Ordering::Relaxed);
    }
}

/// Why a scenario that has no [`refusal`] cannot run on this installation, if it cannot.
pub fn lack(scenario: &Scenario, installation: &Installation, engine: EngineKind) -> Option<String> {
    Parts::of(scenario, installation, engine).err()
}

/// The first FUSE member stands for the one JVM of all clients.
fn has_jvm(host: &PlannedHost) -> bool {
    is_server(host.role) || (host.role, host.index) == (Role::Fuse, 0)
}

const fn is_server(role: Role) -> bool {
    matches!(role, Role::Master | Role::Worker)
}
