//! The simulation of one test run: named hosts, their programs, clients and simulated time.
//!
//! Everything runs in one [`Lab`], and only while a call such as [`Sim::run`] or [`Sim::run_for`] advances time. A
//! panic or an error that ends a program fails the test at once, unless the host may crash.

mod account;
mod at_disk_call;
pub(crate) mod boot;
mod checks;
mod clients;
pub(crate) mod course;
pub(crate) mod covered;
mod crash_loop;
mod dependencies;
mod disks;
mod draw;
pub(crate) mod effects;
pub(crate) mod enumerated;
mod evidence;
pub(crate) mod excuse;
mod failing;
pub(crate) mod failure;
mod faults;
pub(crate) mod gaps;
mod here;
mod known;
pub(crate) mod machine;
mod moment;
mod own_steps;
pub(crate) mod past;
pub(crate) mod pod_storm;
pub(crate) mod process_end;
mod program;
mod replicas;
mod roles;
pub(crate) mod shapes;
pub(crate) mod signature;
pub(crate) mod staging;
pub(crate) mod step;
mod storm;
mod styles;
mod subject;
pub(crate) mod tally;
pub(crate) mod tell;
pub(crate) mod trail;
pub(crate) mod volumes;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

#[doc(hidden)]
pub use checks::Reporter;
pub use clients::Client;
pub use draw::Kind;
pub use faults::Fault;
#[doc(hidden)]
pub use program::Ending;
#[doc(hidden)]
pub use program::Gives;
#[doc(hidden)]
pub use tell::{fail, mistake, say};

use self::failure::{Evidence, Failure, FailureKind};
use self::known::KnownBugs;
use self::program::Errors;
use crate::base::{HostId, ProcessId, Seed, SimTime, Stream};
use crate::harness::inject::Injector;
use crate::harness::inject::ledger::{Blocked, Ledger};
use crate::harness::report::timeline::Timeline;
use crate::markers;
use crate::rt::escape;
use crate::rt::signal::forget;
use crate::trace::{Awaited, Kind as Event};
use crate::world::disk::{DiskConfig, DiskId};
use crate::world::engine::{EngineKind, Latency, LinkRule, Plan, Stop, Unavailable, build};
use crate::world::lab::Lab;

/// Simulated time after which whoever waits has waited in vain.
const PATIENCE: Duration = Duration::from_secs(3600);

/// The shortest that a message is on its way.
const LATENCY: Duration = Duration::from_micros(100);
/// The host of [`Sim::run`].
pub(crate) const TEST: &str = "test";

type Program = Rc<dyn Fn() -> Pin<Box<dyn Future<Output = ()>>>>;
type Act = Box<dyn FnOnce(&Sim)>;

struct Host {
    id: HostId,
    disk: DiskId,
    /// The containers of a pod.
    containers: Vec<ProcessId>,
    /// Its other disks, such as the claims of a pod.
    volumes: Vec<DiskId>,
    /// The last process that started on it.
    latest: Option<ProcessId>,
    program: Option<Program>,
    process: Option<ProcessId>,
    /// Other programs that were started on it.
    clients: Vec<ProcessId>,
    may_crash: bool,
    /// How often its program was started, and its processes that crashed.
    starts: usize,
    crashed: BTreeSet<ProcessId>,
    streak: crash_loop::CrashStreak,
    power_losses: u64,
    /// Whether its program gets another address at its next start.
    needs_new_address: bool,
    /// When `out_of_memory` has last killed a process of its program, and which program that was.
    out_of_memory_at: Option<(SimTime, ProcessId)>,
}

impl Host {
    fn disks(&self) -> Vec<DiskId> {
        [self.disk].into_iter().chain(self.volumes.iter().copied()).collect()
    }
}

/// One simulation.
pub struct Sim {
    lab: Lab,
    seed: Seed,
    distance: RefCell<Stream>,
    /// How often the shortest latency may double.
    farthest: Cell<u64>,
    hosts: RefCell<BTreeMap<String, Host>>,
    /// The addresses that are given out or reserved, by host.
    addresses: RefCell<BTreeMap<String, Ipv4Addr>>,
    /// Those that the test waits for, each with what it leaves when it returns.
    clients: RefCell<BTreeMap<ProcessId, Client<()>>>,
    /// What comes at a time, in order.
    plan: RefCell<BTreeMap<(SimTime, u64), Act>>,
    numbered: Cell<u64>,
    injector: Injector,
    disk_errors: RefCell<excuse::DiskErrors>,
    ledger: RefCell<Ledger<Blocked>>,
    standing: RefCell<BTreeMap<usize, faults::Standing>>,
    /// Of the test's own faults, not of storms': how often each kind came, and how often it had an effect.
    acted: RefCell<BTreeMap<&'static str, (u64, u64)>>,
    /// The step that is being carried out, by its place among the steps of all storms.
    striking: Cell<Option<usize>>,
    late_effects: RefCell<Vec<effects::LateEffects>>,
    snapshots: RefCell<volumes::Snapshots>,
    /// The child processes that have crashed without an excuse, while their parents may still follow.
    crashed_children: RefCell<Vec<excuse::Ended>>,
    armed: RefCell<Vec<at_disk_call::Armed>>,
    watched: RefCell<Vec<moment::Watched>>,
    pub(crate) known: RefCell<KnownBugs>,
    /// By process: the freezes that hold it.
    freezes: RefCell<BTreeMap<ProcessId, u32>>,
    pub(crate) storms: RefCell<storm::Storms>,
    pub(crate) roles: roles::Roles,
    /// The faults, for the report.
    pub(crate) timeline: Timeline,
    pub(crate) trail: trail::Trail,
    /// The failure that ends the test.
    failure: RefCell<Option<Failure>>,
    errors: Errors,
    client_errors: Errors,
    panics_seen: Cell<usize>,
    names: Rc<RefCell<Vec<String>>>,
    pub(crate) reporter: Reporter,
    kernel: OnceCell<Rc<dyn boot::Bootable>>,
    /// Whether nothing else runs in this process.
    pub(crate) alone: bool,
}

impl Sim {
    /// Creates an empty simulation on this thread. Tests get theirs from [`crate::seeds()`].
    ///
    /// # Errors
    /// When this build does not have the engine.
    pub fn new(engine: EngineKind, plan: Plan) -> Result<Self, Unavailable> {
        forget();
        markers::begin();
        escape::watch(true);
        let seed = plan.seed;
        let lab = Lab::of(seed, build(engine, plan)?);
        let mut distance = seed.stream("distance", 0);
        // Hosts of one rack in half of the seeds; else each two have a distance of their own.
        let farthest = if distance.ratio(1, 2) { 0 } else { 9 };
        if let Some(glass) = lab.world.as_glass() {
            glass.network(|net, _| net.delay_acknowledgements());
            if seed.stream("packets", 0).ratio(1, 2) {
                glass.network(|net, _| net.split_messages());
            }
        }
        Ok(Self {
            lab,
            seed,
            distance: RefCell::new(distance),
            farthest: Cell::new(farthest),
            hosts: RefCell::default(),
            addresses: RefCell::default(),
            clients: RefCell::default(),
            plan: RefCell::default(),
            numbered: Cell::default(),
            standing: RefCell::default(),
            acted: RefCell::default(),
            injector: Injector::default(),
            disk_errors: RefCell::default(),
            ledger: RefCell::default(),
            striking: Cell::default(),
            late_effects: RefCell::default(),
            snapshots: RefCell::default(),
            crashed_children: RefCell::default(),
            armed: RefCell::default(),
            watched: RefCell::default(),
            known: RefCell::default(),
            freezes: RefCell::default(),
            storms: RefCell::default(),
            roles: roles::Roles::default(),
            timeline: Timeline::default(),
            trail: trail::Trail::default(),
            failure: RefCell::default(),
            errors: Errors::default(),
            client_errors: Errors::default(),
            panics_seen: Cell::default(),
            names: Rc::default(),
            reporter: Reporter::default(),
            kernel: OnceCell::new(),
            alone: false,
        })
    }

    /// The underlying engine, disks and servers.
    pub const fn lab(&self) -> &Lab {
        &self.lab
    }

    /// Simulated time since the start.
    pub fn now(&self) -> Duration {
        self.lab.now().elapsed()
    }

    /// A seeded RNG for the test. Each name gives an independent stream.
    pub fn chance(&self, name: &str) -> Stream {
        self.seed.fork("test", 0).stream(name, 0)
    }

    /// From now on this seed draws the storms, and decides what a disk loses.
    pub(crate) fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        self.lab.disks.reseed(seed);
    }

    /// Names of hosts by number, also for those that come later.
    pub(crate) fn names(&self) -> Rc<RefCell<Vec<String>>> {
        self.names.clone()
    }

    /// Adds a host that runs `program`, and reruns it after each restart. `name` is its DNS name. Its disk is mounted
    /// at `/`.
    pub fn host<P, F>(&self, name: &str, program: P)
    where
        P: Fn() -> F + 'static,
        F: Future + 'static,
        F::Output: Ending,
    {
        if self.hosts.borrow().contains_key(name) {
            mistake(&format!("host `{name}` already exists"));
        }
        let program: Program = {
            let (program, errors, name) = (Rc::new(program), self.errors.clone(), name.to_owned());
            Rc::new(move || {
                let (program, errors, name) = (program.clone(), errors.clone(), name.clone());
                Box::pin(async move {
                    if let Some(error) = program().await.error() {
                        errors.add(&name, error);
                    }
                })
            })
        };
        self.add(name);
        self.with(name, |host| host.program = Some(program));
        self.start(name);
    }

    /// Allows the program of `name` to panic or return an error; it restarts one second later. A test that ends while
    /// the program keeps crashing gets a warning.
    pub fn may_crash(&self, name: &str) {
        self.with(name, |host| host.may_crash = true);
    }

    /// Lets hosts use real files and sockets. Without it, a host that writes a real file or opens a real socket fails the test.
    pub fn allow_real_io(&self) {
        escape::watch(false);
    }

    /// Advances simulated time by `time`.
    pub fn run_for(&self, time: Duration) {
        self.go(self.lab.now() + time, None);
    }

    /// As [`Self::run_for`], but it stops after the first line of the trace that one of `lines` matches. Returns which.
    #[doc(hidden)]
    pub fn run_until_line(&self, time: Duration, lines: &[Awaited]) -> Option<usize> {
        self.go_until_line(self.lab.now() + time, None, lines, &|| false)
    }

    /// Schedules `act` to run after `time`.
    pub fn after(&self, time: Duration, act: impl FnOnce(&Self) + 'static) {
        self.plan.borrow_mut().insert((self.lab.now() + time, self.number()), Box::new(act));
    }

    /// The next number: what came later has a higher one.
    fn number(&self) -> u64 {
        self.numbered.replace(self.numbered.get() + 1)
    }

    /// The host of that name, which is added if needed, and its disk.
    #[doc(hidden)]
    pub fn machine(&self, name: &str) -> (HostId, DiskId) {
        if !self.hosts.borrow().contains_key(name) {
            self.add(name);
        }
        self.with(name, |host| (host.id, host.disk))
    }

    fn add(&self, name: &str) {
        let id = self.lab.world.add_host(name, self.address_for(name));
        let disk = self.lab.disks.add_disk(DiskConfig::default());
        if let Err(error) = self.lab.disks.mount(id, "/", disk) {
            mistake(&error.to_string());
        }
        let mut distance = self.distance.borrow_mut();
        for other in self.hosts.borrow().values() {
            let min = LATENCY * (1 << distance.range(0..=self.farthest.get()));
            let rule =
                LinkRule { latency: Latency::Exponential { min, mean: min, max: 20 * min }, ..LinkRule::default() };
            [(id, other.id), (other.id, id)]
                .iter()
                .for_each(|(from, to)| self.lab.world.set_link(*from, *to, Some(rule)));
        }
        let mut names = self.names.borrow_mut();
        names.resize(id.0 as usize + 1, String::new());
        names[id.0 as usize] = name.to_owned();
        drop(names);
        let (clients, crashed) = (Vec::new(), BTreeSet::new());
        let host = Host {
            id,
            disk,
            containers: Vec::new(),
            needs_new_address: false,
            volumes: Vec::new(),
            latest: None,
            program: None,
            process: None,
            clients,
            may_crash: false,
            starts: 0,
            crashed,
            streak: crash_loop::CrashStreak::default(),
            power_losses: 0,
            out_of_memory_at: None,
        };
        self.hosts.borrow_mut().insert(name.to_owned(), host);
        self.reach_new_host(name);
    }

    /// Looks at a host, or ends the test with the names that there are.
    fn with<R>(&self, name: &str, look: impl FnOnce(&mut Host) -> R) -> R {
        let mut hosts = self.hosts.borrow_mut();
        if let Some(host) = hosts.get_mut(name) {
            return look(host);
        }
        let there: Vec<&str> = hosts.keys().map(String::as_str).collect();
        mistake(&format!("there is no host `{name}`; there are: {}", there.join(", ")))
    }

    /// The process of a host's program, if it runs.
    pub(crate) fn running(&self, name: &str) -> Option<ProcessId> {
        self.with(name, |host| host.process).filter(|process| self.lab.world.running(*process))
    }

    /// All that runs on a host: its program and its clients.
    fn all_running(&self, name: &str) -> Vec<ProcessId> {
        self.with(name, |host| {
            host.clients.retain(|process| self.lab.world.running(*process));
            let own = host.process.filter(|process| self.lab.world.running(*process));
            own.into_iter().chain(host.clients.iter().copied()).collect()
        })
    }

    /// Starts the host's program, unless it runs or a fault keeps it down.
    fn start(&self, name: &str) {
        if self.running(name).is_some() || self.is_kept_down(name) {
            return;
        }
        let (id, program) = self.with(name, |host| (host.id, host.program.clone()));
        let Some(program) = program else { return };

        self.move_if_asked(name);
        if let Ok(process) = self.lab.world.start(id, name, here::program(async move { program().await })) {
            self.with(name, |host| {
                (host.process, host.latest, host.starts) = (Some(process), Some(process), host.starts + 1)
            });
            self.with(name, |host| host.streak.note_start(self.lab.now()));
            self.evict_lost_pages(name);
        }
    }

    /// Adds a line to the log.
    fn tell(&self, what: &'static str, text: String) {
        self.lab.world.record(None, Event::Harness { what, text });
    }

    /// Lets time pass until then, or until a process has ended.
    fn go(&self, until: SimTime, awaited: Option<(&str, ProcessId)>) {
        self.go_until_line(until, awaited, &[], &|| false);
    }

    fn go_until_line(
        &self,
        until: SimTime,
        awaited: Option<(&str, ProcessId)>,
        lines: &[Awaited],
        is_done: &dyn Fn() -> bool,
    ) -> Option<usize> {
        let world = &self.lab.world;
        let over = || awaited.is_some_and(|(_, process)| !world.running(process));
        loop {
            self.look_after();
            let due = self.plan.borrow().keys().next().map(|(at, _)| *at);
            // All that is due by then belongs to the time that passes.
            let reached = || world.world_now() >= until && due.is_none_or(|due| due > until);
            if over() || is_done() || (awaited.is_none() && reached()) {
                return None;
            }
            let exit = awaited.map(|(_, process)| Awaited { says: format!("exit {process} "), hosts: None });
            // A restart is due a second after the crash.
            let restarts = |host: &&Host| host.may_crash || self.disk_errors.borrow().any_on(host);
            let restarted = self.hosts.borrow().values().filter(restarts).map(|host| host.id).collect();
            let crash = Awaited { says: "exit ".into(), hosts: Some(restarted) };
            let disk_calls = self.awaited_disk_calls();
            let first_moment = disk_calls.len();
            let own = Vec::from_iter(disk_calls.into_iter().chain(self.awaited_moments()).chain(exit).chain([crash]));
            let first_line = own.len();
            world.look_out(own.into_iter().chain(lines.iter().cloned()).collect());
            let stop = world.run_until(due.unwrap_or(until).min(until));
            self.look_after();
            match stop {
                Stop::Came(which) if which >= first_line => return Some(which - first_line),
                Stop::Came(which) if which < first_moment => self.disk_call_came(which),
                Stop::Came(which) => self.moment_came(which - first_moment),
                Stop::Reached | Stop::Idle => {}
                stop => {
                    let why = format!("the simulation stopped: {stop:?}{}", self.waiting());
                    self.end_with(Failure::new(FailureKind::Stopped, Evidence::Said(why)))
                }
            }
            if due.is_some_and(|due| due <= world.world_now()) {
                let act = self.plan.borrow_mut().pop_first();
                act.into_iter().for_each(|(_, act)| act(self));
            } else if let Some((name, _)) = awaited
                && !over()
                && (stop == Stop::Idle || world.world_now() >= until)
            {
                let evidence = Evidence::NoEnd { is_deadlock: stop == Stop::Idle, waits: self.waiting() };
                self.end_with(Failure::on(name, FailureKind::Stuck, evidence));
            }
        }
    }

    /// What tasks wait for, a line each, and the faults in force.
    fn waiting(&self) -> String {
        let tasks = self.lab.world.pending().into_iter().take(20).map(|task| task.to_string());
        let faults = self.faults_in_force().into_iter().map(|fault| format!("fault in force: {fault}"));
        tasks
            .chain(self.reporter.threads().into_iter().take(20))
            .chain(faults)
            .map(|line| format!("\n  {line}"))
            .collect()
    }

    /// Waits for the clients, and tells of each kind of fault how often it came and how often it had an effect.
    pub(crate) fn finish(&self) -> BTreeMap<&'static str, (u64, u64)> {
        let until = self.lab.now() + PATIENCE;
        let clients = std::mem::take(&mut *self.clients.borrow_mut());
        for (process, client) in clients {
            self.go(until, Some((&client.name, process)));
            if client.take().is_none() {
                self.reporter.warn(format!("a client on `{}` was killed, so its later checks never ran", client.name));
            }
        }
        self.end_watches();
        self.check_assertions();
        self.judge_crashed_children(true);
        self.run_last_checks();
        self.warn_of_crash_loops();
        self.heal();
        self.count_last_effects();
        self.acted.take()
    }
}
