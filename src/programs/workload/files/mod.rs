//! The workload for file systems. Each host changes files of its own in one directory on a FUSE mount, and reads those of the others.
//!
//! | module | job |
//! |---|---|
//! | `model` | what each file must be |
//! | `directory` | the system calls |
//! | `load`, `reads` | the changes and the reads during the faults |
//! | `verify` | the final reads, and the findings |

mod directory;
mod load;
mod model;
mod reads;
mod verify;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::agent::Opening;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack};
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, Seed};
use stormglass_lab::rt::time::{sleep, timeout};
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::engine::World;

use self::directory::Directory;
use self::model::File;
use self::verify::Findings;
use super::recovery::{Recovery, Stalls};
use super::{UNBOUNDED, Workload, say};
use crate::runner::{Duty, Task};
use crate::scenario::Files;
use crate::stage::{Stage, kernel};
use crate::workload::EndOfLoad;

/// A call outside of the load is given up after this time. Some daemons retry a lost block for minutes.
const CALL_WITHIN: Duration = Duration::from_secs(20);
/// The pause after a call that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

pub struct FileWorkload {
    /// Its place among the workloads, from 1.
    number: usize,
    settings: Files,
    /// The name of its directory below the mount's path.
    directory: String,
    hosts: Vec<String>,
    within: Duration,
    stage: Rc<Stage>,
    kernel: Rc<Kernel>,
    world: Rc<dyn World>,
    reporter: Reporter,
    files: RefCell<Vec<File>>,
    /// Numbers the writes, and the files that only show that the mount serves.
    count: Cell<u64>,
    /// By the index of a host: the host of the daemon that has last served it.
    daemons: RefCell<BTreeMap<usize, HostId>>,
    findings: RefCell<Findings>,
    /// It is empty until the load begins.
    recovery: OnceCell<Rc<Recovery>>,
}

impl FileWorkload {
    pub fn new(
        stage: &Rc<Stage>,
        sim: &Sim,
        number: usize,
        settings: Files,
        hosts: Vec<String>,
        within: Duration,
    ) -> Self {
        Self {
            number,
            settings,
            directory: format!("stormglass-{number}"),
            hosts,
            within,
            stage: stage.clone(),
            kernel: kernel(sim),
            world: sim.lab().world.clone(),
            reporter: sim.reporter(),
            files: RefCell::default(),
            count: Cell::new(0),
            daemons: RefCell::default(),
            findings: RefCell::default(),
            recovery: OnceCell::new(),
        }
    }

    /// One task on each host. `work` gets the host's index.
    fn tasks<F: Future<Output = ()> + 'static>(
        self: Rc<Self>,
        duty: Duty,
        within: Duration,
        work: impl Fn(Rc<Self>, usize, Settings) -> F + Clone + 'static,
    ) -> Vec<Task> {
        let mut tasks = Vec::new();
        for (index, host) in self.hosts.iter().enumerate() {
            let own = self.clone();
            let work = work.clone();
            tasks.push(Task::built_in(
                host,
                duty,
                within,
                Rc::new(move |settings| Box::pin(work(own.clone(), index, settings))),
            ));
        }
        tasks
    }

    fn next_number(&self) -> u64 {
        self.count.replace(self.count.get() + 1)
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.settings.path.trim_end_matches('/'), self.directory)
    }

    async fn open(&self, index: usize, settings: &Settings) -> io::Result<Directory> {
        let agent = self.kernel.agent(settings.clone());
        let directory = Directory::open(agent, &self.settings.path, &self.directory, self.settings.durable).await?;

        let former = self.daemons.borrow_mut().insert(index, directory.daemon);
        if index == 0 && former != Some(directory.daemon) {
            self.pass_roles_on(former, directory.daemon);
        }
        Ok(directory)
    }

    /// The roles of this workload belong to the daemon that serves its first host.
    fn pass_roles_on(&self, former: Option<HostId>, daemon: HostId) {
        let now = self.world.world_now();

        for (name, _) in self.stage.scenario.roles.iter().filter(|(_, role)| role.workload == Some(self.number)) {
            if let Some(former) = former {
                self.stage.roles.set(name, &self.world.host_name(former), false, now);
            }
            self.stage.roles.set(name, &self.world.host_name(daemon), true, now);
        }
    }

    async fn write_probe(&self, index: usize, settings: &Settings, name: &str) -> io::Result<()> {
        bounded(async { self.open(index, settings).await?.write(name, Opening::Create, b"stormglass\n").await }).await
    }

    /// It is no part of the history, since a mount may take any time to come.
    async fn wait_until_writable(self: Rc<Self>, index: usize, settings: Settings) {
        loop {
            let name = format!("probe-{}", self.next_number());
            match self.write_probe(index, &settings, &name).await {
                Ok(()) => return,
                Err(error) => {
                    say(&self.kernel, &settings, &format!("cannot write to `{}`: {error}", self.settings.path)).await
                }
            }
            sleep(RETRY_AFTER).await;
        }
    }
}

async fn bounded<T>(call: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| Err(io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {CALL_WITHIN:?}")));
    timeout(CALL_WITHIN, call).await.unwrap_or_else(late)
}

impl Workload for FileWorkload {
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task> {
        self.await_service(sim)
    }

    fn await_service(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        let within = self.within;
        self.tasks(Duty::Workload, within, Self::wait_until_writable)
    }

    fn load(self: Rc<Self>, sim: &Sim, until: EndOfLoad) -> Vec<Task> {
        let seed = Seed(sim.chance(&self.directory).bits());
        let recovery = self.recovery.get_or_init(|| Recovery::follow(&self.stage, sim, self.within, until));

        let of_changes = recovery.clone();
        let mut tasks = self.clone().tasks(Duty::Client, self.within, move |workload, index, settings| {
            workload.make_changes(index, settings, seed, Stalls::new(of_changes.clone()))
        });

        // A reader gives up by itself, so that the final reads can name the files that stay unreadable.
        let of_reads = recovery.clone();
        tasks.extend(self.tasks(Duty::Client, UNBOUNDED, move |workload, index, settings| {
            workload.make_reads(index, settings, seed, Stalls::new(of_reads.clone()))
        }));
        tasks
    }

    fn caching_servers(&self, stage: &Stage) -> Vec<String> {
        let servers = stage.servers();
        let daemons = BTreeSet::from_iter(self.daemons.borrow().values().map(|daemon| self.world.host_name(*daemon)));

        // Nothing would start a daemon again that a `setup` program has left behind.
        let remounts = self.settings.remount != Some(false) && daemons.iter().all(|daemon| servers.contains(daemon));
        let lack = Lack::optional("a loss that the cache of a mount hides, since its daemon did not restart");
        self.reporter
            .note_covered(|covered| covered.claim("the final reads went through fresh mounts", remounts, lack));

        if remounts { daemons.into_iter().collect() } else { Vec::new() }
    }

    fn final_reads(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        self.tasks(Duty::Workload, UNBOUNDED, Self::read_back)
    }

    fn conclude(&self) -> Vec<Failure> {
        self.report();

        let Some((stall, line)) = self.recovery.get().and_then(|recovery| recovery.late_stall()) else {
            return Vec::new();
        };
        let name = format!("the file system does not serve {}", stall.traffic);
        let text = format!("{name}: {}\n  {line}", stall.last_error);
        vec![Failure::new(FailureKind::Stuck, Evidence::Finding(Finding::new(name, text)))]
    }
}
