//! The JVMs as executables on the simulated kernel.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stormglass_kernel::lab::__private::{FailureKind, Listeners};
use stormglass_kernel::lab::session::{MISTAKE, MOST_CUTS, Panic, Session};
use stormglass_kernel::lab::sim::{Client, Sim};
use stormglass_kernel::linux::TimeStampTrap;
use stormglass_kernel::{Executable, Image};

use super::config::{self, Commands, Properties};
use super::containers::Containers;
use super::image::{self, SHARED};
use super::parts::Parts;
use super::settings::Jvm;
use super::{Installation, Order, Place, Play, Ran, Signal, application, has_jvm, is_server, stores};
use crate::base::{HostId, SimTime};
use crate::rt::backend::BoxFuture;
use crate::rt::time::sleep;
use crate::rt::{Either, select2, signal};
use crate::runner::End;
use crate::scenario::profile::{PROMOTION, Profile, START_UP};
use crate::scenario::{PlannedHost, Role, Scenario};
use crate::storm;
use crate::trace::Awaited;
use crate::world::disk::{DiskConfig, DiskId, DiskImage};
use crate::world::lab::Lab;

/// With a mount, the host of the Java client that serves the harness and Fluid.
const HARNESS: &str = "harness";
const DATA: &str = "/data";
pub const STORE: &str = "/store";
/// A JVM may work for seconds without a system call, and that must not be taken for a spin loop.
const SPIN_LIMIT: Duration = Duration::from_secs(100);

struct Machine {
    name: String,
    host: HostId,
    disk: Option<DiskId>,
    /// None if it runs no JVM.
    jvm: Option<(Jvm, Properties)>,
    process: Option<Client<Result<(), String>>>,
}

struct Simulated<'s> {
    session: &'s Session,
    sim: &'s Sim,
    launcher: Rc<Launcher>,
    machines: Vec<Machine>,
    /// The host of the clients' JVM.
    clients: String,
    lines: Rc<RefCell<Vec<String>>>,
    /// By member and number.
    snapshots: BTreeMap<(usize, usize), DiskImage>,
    /// Why the simulation cannot go on.
    broken: Option<Panic>,
}

/// What starts a JVM in the simulator.
pub struct Launcher {
    pub parts: Parts,
    image: Image,
    commands: Commands,
    has_one_master: bool,
}

impl Launcher {
    fn new(scenario: &Scenario, parts: Parts, installation: &Installation) -> Result<Self, String> {
        let image = image::build(scenario, parts, installation)?;
        let archive = installation.archive.as_ref().map(|path| format!("-XX:SharedArchiveFile={}", path.display()));
        let commands = Commands::new(scenario, parts, installation, SHARED.into(), STORE.into()).with(archive);
        Ok(Self { parts, image, commands, has_one_master: scenario.runtime.masters() == 1 })
    }

    pub fn executable(&self, words: Vec<String>) -> Executable {
        // A Ratis leader can spin while a follower does not answer.
        Executable::new(&self.image, words).spin_limit(SPIN_LIMIT).throttle_busy_loops()
    }

    pub fn program(&self, jvm: Jvm, own: Properties) -> Executable {
        self.executable(self.commands.of(jvm, "/tmp", own))
    }

    pub fn application(&self) -> Executable {
        self.executable(self.commands.application(application::MOUNT))
    }

    /// Computing takes no simulated time, so a JVM would start and serve at once.
    pub fn start_up_time(&self, jvm: Jvm) -> Duration {
        match jvm {
            Jvm::Fuse => START_UP,
            _ => Profile::jvm_start_up(jvm == Jvm::Master && self.has_one_master) + PROMOTION,
        }
    }
}

/// False if SIGTERM ends the JVM meanwhile.
pub async fn start_up(time: Duration, ignores_sigterm: bool) -> bool {
    let ended = async { if ignores_sigterm { pending().await } else { signal::terminated().await } };
    matches!(select2(sleep(time), ended).await, Either::Left(()))
}

/// The disk of the one under-store, with its files.
fn store(sim: &Sim, scenario: &Scenario, parts: Parts) -> Result<DiskId, String> {
    let disks = &sim.lab().disks;
    let store = disks.add_disk(DiskConfig { shared: true, ..DiskConfig::default() });
    for file in stores::stored(scenario).iter().filter(|file| !(file.is_on_s3 && parts.buckets)) {
        let path = &file.version.path;
        disks
            .put_file(store, path, &file.bytes())
            .map_err(|error| format!("the under-store cannot hold {path}: {error}"))?;
    }
    // It stays mounted on a node that loses its power.
    disks.watch(store);
    Ok(store)
}

fn machines(sim: &Sim, scenario: &Scenario, store: DiskId) -> Result<Vec<Machine>, String> {
    let (disks, hosts) = (&sim.lab().disks, scenario.hosts());
    let machine = |(member, plan @ PlannedHost { name, role, index, .. }): (usize, &PlannedHost)| {
        let name = if *role == Role::Fuse { &hosts[member - *index as usize].name } else { name };
        let (host, _) = sim.machine(name);
        let volatile = *role == Role::Worker && config::blocks_in_memory(scenario);
        let disk = is_server(*role).then(|| disks.add_disk(DiskConfig { volatile, ..DiskConfig::default() }));
        for (at, disk) in disk.into_iter().flat_map(|disk| [(DATA, disk), (STORE, store)]) {
            disks.mount(host, at, disk).map_err(|error| error.to_string())?;
        }
        let jvm = has_jvm(plan).then(|| (config::jvm_of(*role), config::on_host(scenario, member, DATA)));
        Ok(Machine { name: name.clone(), host, disk, jvm, process: None })
    };
    hosts.iter().enumerate().map(machine).collect()
}

/// Runs `play` in a new simulation.
pub fn run(
    order: &Order,
    parts: Parts,
    installation: &Installation,
    (trace, listeners): (Option<Box<dyn Write>>, Listeners),
    play: Play<'_>,
) -> Result<Ran, String> {
    let scenario = order.plan();
    let seed = storm::boot_seed(order.input.seed);
    let launcher = Rc::new(Launcher::new(scenario, parts, installation)?);

    let _trap = TimeStampTrap::permit();
    let lines = Rc::<RefCell<Vec<String>>>::default();
    let into = lines.clone();
    let mut session = Session::start(seed, trace, listeners, move |line| into.borrow_mut().push(line));
    session.cut(&order.cuts);
    let sim = &session.sim;
    // A lone master never syncs its journal, and relies on appends that stay in order.
    // Ratis syncs no directory. It relies on a file system such as ext4, where the sync of a file commits earlier renames too.
    sim.filesystem(scenario.spec.filesystem.unwrap_or(crate::world::disk::FileSystemKind::Ext4));
    let first_fuse = scenario.hosts().into_iter().find(|host| host.role == Role::Fuse && !parts.mount);
    let clients = first_fuse.map_or_else(|| HARNESS.into(), |host| host.name);
    let store = store(sim, scenario, parts)?;
    let (machines, pods) = match scenario.spec.kubernetes {
        None => (machines(sim, scenario, store)?, None),
        Some(_) => {
            (Vec::new(), Some(Containers::on_kubernetes(sim, (scenario, seed), launcher.clone(), store, &clients)?))
        }
    };
    let mut place = Simulated {
        session: &session,
        sim,
        launcher,
        machines,
        clients,
        lines,
        snapshots: BTreeMap::new(),
        broken: None,
    };
    let mut judged = play(&mut place, Arc::new(crate::rt::backend::world_now), pods);
    judged.outcome.events = sim.lab().world.events();
    judged.outcome.trace_hash = sim.lab().world.digest();

    let broken = place.broken.take();
    drop(place);
    let answer = session.conclude(broken.as_ref());
    let cuts = &answer.cuts[..];
    if let Some(cut) = answer.needed_cut.filter(|cut| cuts.len() < MOST_CUTS && !cuts.contains(cut)) {
        return Ok(Ran::NeedsCuts([cuts, &[cut]].concat()));
    }
    if let Some((_, why)) = answer.failure.as_ref().filter(|_| answer.failure_kind().is_some_and(FailureKind::is_void))
    {
        return Err(why.trim_start_matches(MISTAKE).into());
    }
    if !cuts.is_empty() {
        judged.outcome.counters.insert("upstream.spin_loops_cut".into(), cuts.len() as u64);
    }
    Ok(Ran::Judged(Box::new(judged)))
}

impl Place for Simulated<'_> {
    fn now(&self) -> SimTime {
        self.sim.lab().now()
    }

    fn lab(&self) -> Option<&Lab> {
        Some(self.sim.lab())
    }

    fn machine(&self, member: usize) -> (HostId, Option<DiskId>) {
        (self.machines[member].host, self.machines[member].disk)
    }

    fn session(&self) -> Option<&Session> {
        Some(self.session)
    }

    fn pass(&mut self, time: Duration, lines: &[Awaited]) -> Result<Option<usize>, End> {
        catch_unwind(AssertUnwindSafe(|| self.sim.run_until_line(time, lines))).map_err(|panic| {
            let why = panic.downcast_ref::<String>().cloned().unwrap_or_else(|| "the simulation failed".into());
            self.broken = Some(panic);
            End::OverBudget(why)
        })
    }

    fn spawn(&self, task: BoxFuture) {
        drop(self.sim.start_client(&self.clients, task));
    }

    fn start(&mut self, member: usize, more: Properties) -> Result<(), String> {
        let machine = &mut self.machines[member];
        let Some((jvm, own)) = machine.jvm.clone() else { return Ok(()) };
        self.sim.lab().world.power_on(machine.host);
        let program = self.launcher.program(jvm, [own, more].concat()).client(self.sim);
        let time = self.launcher.start_up_time(jvm);
        machine.process = Some(self.sim.start_client(&machine.name, async move {
            if start_up(time, false).await { program.await } else { Err("killed by SIGTERM".into()) }
        }));
        Ok(())
    }

    fn signal(&mut self, member: usize, signal: Signal) -> u64 {
        let (world, running) = (&self.sim.lab().world, &mut self.machines[member].process);
        let Some(process) = running.as_ref().map(Client::process) else { return 0 };
        match signal {
            Signal::Kill => {
                world.kill(process);
                *running = None;
            }
            Signal::Terminate => world.terminate(process),
            Signal::Stop => world.freeze(process),
            Signal::Continue => return world.thaw(process) as u64,
        }
        1
    }

    fn power_loss(&mut self, member: usize) {
        self.sim.lab().power_loss(self.machines[member].host);
        self.machines[member].process = None;
    }

    fn exits(&mut self) -> Vec<(usize, String)> {
        let world = &self.sim.lab().world;
        let ended = |(member, machine): (usize, &mut Machine)| {
            let how = machine.process.take_if(|process| !world.running(process.process()))?.take();
            Some((member, how.and_then(Result::err).unwrap_or_else(|| "exit status 0".into())))
        };
        self.machines.iter_mut().enumerate().filter_map(ended).collect()
    }

    fn lines(&mut self) -> Vec<(usize, String)> {
        // A line begins with the time and the host.
        let member =
            |line: &str| self.machines.iter().position(|own| line.split_whitespace().nth(1) == Some(&own.name));
        self.lines.take().into_iter().filter_map(|line| Some((member(&line)?, line))).collect()
    }

    fn files(&self, member: usize) -> Vec<String> {
        let all =
            self.machines[member].disk.and_then(|disk| self.sim.lab().disks.look(disk, |own| own.statuses("")).ok());
        all.into_iter().flatten().map(|(path, _)| path).collect()
    }

    fn wipe(&mut self, member: usize) {
        let _has_one = self.machines[member].disk.map(|disk| self.sim.lab().disks.wipe(disk));
    }

    fn snapshot(&mut self, member: usize, name: usize, _stop: bool) -> bool {
        let image = self.machines[member].disk.and_then(|disk| self.sim.lab().disks.snapshot(disk).ok());
        image.map(|image| self.snapshots.insert((member, name), image)).is_some()
    }

    fn restore(&mut self, member: usize, name: usize) -> bool {
        let both = self.machines[member].disk.zip(self.snapshots.get(&(member, name)));
        both.is_some_and(|(disk, image)| self.sim.lab().disks.restore(disk, image).is_ok())
    }
}
