//! The JVMs as executables on the simulated kernel.

use std::cell::RefCell;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stormglass_kernel::lab::session::{MISTAKE, MOST_CUTS, Panic, Session};
use stormglass_kernel::lab::sim::{Client, Sim};
use stormglass_kernel::{Executable, Image};

use super::config::{self, Folders, SHARED_FILES};
use super::{Installation, Place, Ran, Signal, is_server};
use crate::base::{HostId, Seed, SimTime};
use crate::outcome::Outcome;
use crate::rt::backend::BoxFuture;
use crate::rt::time::sleep;
use crate::rt::{Either, select2, signal};
use crate::runner::End;
use crate::scenario::profile::{PROMOTION, START_UP};
use crate::scenario::{PlannedHost, Role, Scenario};
use crate::workload::Clock;
use crate::world::disk::{DiskConfig, DiskId};
use crate::world::lab::Lab;

const SHARED: &str = "/stormglass";
const DATA: &str = "/data";
const STORE: &str = "/store";
/// A JVM may work for seconds without a system call, and that must not be taken for a spin loop.
const SPIN_LIMIT: Duration = Duration::from_secs(100);

struct Machine {
    name: String,
    host: HostId,
    disk: Option<DiskId>,
    program: Option<Executable>,
    process: Option<Client<Result<(), String>>>,
}

struct Simulated<'s> {
    sim: &'s Sim,
    machines: Vec<Machine>,
    /// The member of the clients' JVM.
    clients: usize,
    lines: Rc<RefCell<Vec<String>>>,
    /// Why the simulation cannot go on.
    broken: Option<Panic>,
}

fn image(installation: &Installation) -> Result<Image, String> {
    let jdk = ["bin/java", "conf", "lib"].map(|part| installation.jdk.join(part));
    let paths = installation.jars.iter().chain(&jdk);
    let image = Image::from_paths(paths).map_err(|error| format!("--upstream: {error}"))?;
    Ok(SHARED_FILES.iter().fold(image, |image, (name, text)| image.with_file(&format!("{SHARED}/{name}"), text)))
}

fn machines(
    sim: &Sim,
    scenario: &Scenario,
    installation: &Installation,
    image: &Image,
) -> Result<Vec<Machine>, String> {
    let (disks, hosts) = (&sim.lab().disks, scenario.hosts());
    let store = disks.add_disk(DiskConfig { shared: true, ..DiskConfig::default() });
    for (file, length) in config::stored(scenario) {
        let put = disks.put_file(store, &file.path, &config::bytes(&file.content, 0, length));
        put.map_err(|error| format!("the under-store cannot hold {}: {error}", file.path))?;
    }
    let folders = Folders { shared: SHARED.into(), data: DATA.into(), scratch: "/tmp".into(), store: STORE.into() };
    let machine = |(member, PlannedHost { name, role, index, .. }): (usize, &PlannedHost)| {
        let name = if *role == Role::Fuse { &hosts[member - *index as usize].name } else { name };
        let (host, _) = sim.machine(name);
        let volatile = *role == Role::Worker && config::blocks_in_memory(scenario);
        let disk = is_server(*role).then(|| disks.add_disk(DiskConfig { volatile, ..DiskConfig::default() }));
        for (at, disk) in disk.into_iter().flat_map(|disk| [(DATA, disk), (STORE, store)]) {
            disks.mount(host, at, disk).map_err(|error| error.to_string())?;
        }
        let runs = is_server(*role) || (*role, *index) == (Role::Fuse, 0);
        // Ratis syncs no directory. It relies on a file system such as ext4, where the sync of a file commits earlier renames too.
        let command = runs.then(|| config::command(scenario, installation, member, &folders));
        let program = command.map(|words| Executable::new(image, words).spin_limit(SPIN_LIMIT).dirsync());
        Ok(Machine { name: name.clone(), host, disk, program, process: None })
    };
    hosts.iter().enumerate().map(machine).collect()
}

/// Runs `play` in a new simulation.
pub fn run(
    scenario: &Scenario,
    (installation, cuts): (&Installation, &[u64]),
    (seed, trace): (Seed, Option<Box<dyn Write>>),
    play: &mut dyn FnMut(&mut dyn Place, Clock) -> Outcome,
) -> Result<Ran, String> {
    let (image, lines) = (image(installation)?, Rc::<RefCell<Vec<String>>>::default());
    let into = lines.clone();
    let mut session = Session::new(seed, trace, false, move |line| into.borrow_mut().push(line));
    session.cut(cuts);
    let sim = &session.sim;
    let clients = scenario.hosts().iter().position(|host| host.role == Role::Fuse).unwrap_or_default();
    let mut place =
        Simulated { sim, machines: machines(sim, scenario, installation, &image)?, clients, lines, broken: None };
    let mut outcome = play(&mut place, Arc::new(crate::rt::backend::world_now));
    (outcome.events, outcome.trace_hash) = (sim.lab().world.events(), sim.lab().world.digest());
    let broken = place.broken.take();
    drop(place);
    let answer = session.conclude(broken.as_ref());
    if let Some(cut) = answer.needed_cut.filter(|cut| cuts.len() < MOST_CUTS && !cuts.contains(cut)) {
        return Ok(Ran::NeedsCuts([cuts, &[cut]].concat()));
    }
    if let Some(why) = answer.failure.as_ref().and_then(|(_, why)| why.strip_prefix(MISTAKE)) {
        return Err(why.into());
    }
    outcome.counters.extend((!cuts.is_empty()).then(|| ("upstream.spin_loops_cut".into(), cuts.len() as u64)));
    Ok(Ran::Judged(Box::new(outcome)))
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

    fn pass(&mut self, time: Duration) -> Result<(), End> {
        catch_unwind(AssertUnwindSafe(|| self.sim.run_for(time))).map_err(|panic| {
            let why = panic.downcast_ref::<String>().cloned().unwrap_or_else(|| "the simulation failed".into());
            self.broken = Some(panic);
            End::OverBudget(why)
        })
    }

    fn spawn(&self, task: BoxFuture) {
        drop(self.sim.start_client(&self.machines[self.clients].name, task));
    }

    fn start(&mut self, member: usize) -> Result<(), String> {
        let machine = &mut self.machines[member];
        let Some(program) = &machine.program else { return Ok(()) };
        self.sim.lab().world.power_on(machine.host);
        let program = program.client(self.sim);
        // Computing takes no simulated time, so a JVM would start and serve at once.
        machine.process = Some(self.sim.start_client(&machine.name, async move {
            match select2(sleep(START_UP + PROMOTION), signal::terminated()).await {
                Either::Left(()) => program.await,
                Either::Right(_) => Err("killed by SIGTERM".into()),
            }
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
        let _has_none = self.machines[member].disk.map(|disk| self.sim.lab().disks.wipe(disk));
    }
}
