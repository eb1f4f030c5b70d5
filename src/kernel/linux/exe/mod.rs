//! Executables. A process has a real address space, in which its threads take turns: each is saved registers, and a task of the world.

mod calls;
mod core_file;
mod crash;
mod ends;
mod family;
mod frame;
mod load;
mod loaded;
mod pidfd;
mod shortcuts;
mod signal;
mod spin;
mod stopping;
mod supervised;
mod suspension;
mod thread;
mod timers;
mod waits;

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::{Rc, Weak};

use std::task::Waker;

use stormglass_lab::base::{HostId, Seed, Stream};

use self::family::Family;
use self::loaded::{Loaded, Watch};
use self::signal::Signals;
use self::stopping::Stopping;
pub use self::supervised::Supervised;
pub use self::suspension::Suspension;
use self::thread::{AtStop, Thread};
use self::timers::Timers;
use super::descriptor::Description;
use super::fs::Mirror;
use super::memory::Memory;
use super::process::{Body, Process};
use super::{Errno, Kernel};
use crate::inspect::EndedProcess;
use crate::settings::Settings;
use crate::{Exit, real};

/// On a plain host the first process has this ID, since 1 is special.
const FIRST_PID: u32 = 100;

/// What the executables of a simulation share.
pub struct Executables {
    /// Seeds each new process.
    chance: RefCell<Stream>,
    /// Those that have not ended, by ID.
    all: RefCell<BTreeMap<u32, Weak<Process>>>,
    /// How often any thread was resumed, by the simulator or by its stub.
    turns: Cell<u64>,
    /// The turn at which the real memory of a process was last looked at.
    memory_checked: Cell<u64>,
    /// The one that is being served.
    current: RefCell<Weak<Process>>,
    loaded: Loaded,
    /// The memories that no living process has: those of the suspended commands, and of the loaded programs.
    kept: RefCell<Vec<Weak<Memory>>>,
    remains: core_file::Remains,
    ended: RefCell<BTreeMap<HostId, Vec<EndedProcess>>>,
}

impl Executables {
    pub fn new(chance: Stream) -> Self {
        Self {
            chance: chance.into(),
            all: RefCell::default(),
            turns: Cell::new(0),
            memory_checked: Cell::new(0),
            current: RefCell::default(),
            loaded: Loaded::default(),
            kept: RefCell::default(),
            remains: core_file::Remains::default(),
            ended: RefCell::default(),
        }
    }

    pub(super) fn living(&self) -> Vec<Rc<Process>> {
        self.all.borrow().values().filter_map(Weak::upgrade).collect()
    }

    /// A fork of the simulation gets its own copy of this memory, as of those of the living processes.
    fn keep_through_forks(&self, memory: &Rc<Memory>) {
        let mut kept = self.kept.borrow_mut();
        kept.retain(|other| other.strong_count() > 0);
        kept.push(Rc::downgrade(memory));
    }

    fn next_seed(&self) -> Seed {
        Seed(self.chance.borrow_mut().bits())
    }
}

/// The body of an executable.
#[derive(Default)]
struct Exe {
    threads: RefCell<BTreeMap<u32, Rc<Thread>>>,
    /// The thread that is being served.
    current: RefCell<Rc<Thread>>,
    signals: Signals,
    timers: Timers,
    family: Family,
    /// Until its loader is done, if the result is to be kept.
    watch: RefCell<Option<Watch>>,
    is_older_than_faults: bool,
    /// Whether it has accepted a connection.
    has_accepted: Cell<bool>,
    /// Only a task can close a socket. So after a kill from outside of any task, its threads close its files.
    left_open: RefCell<Vec<Rc<Description>>>,
}

impl Body for Exe {
    fn stop(&self, process: &Process) {
        process.leave_remains();
        process.machine.executables.update(|count| count - 1);
        let own = process.kernel.executables.all.borrow_mut().remove(&process.id).unwrap_or_default();
        process.fuse.when_released(move || {
            if let Some(process) = own.upgrade() {
                process.tell_parent();
            }
        });
        // A lock in a mapped file stays locked through a power loss.
        if process.kernel.clocks_of(process.host()).is_some_and(|clocks| clocks.has_power()) {
            process.release_all_robust_futexes();
        }
        self.threads.take().values().for_each(|thread| thread.abort(process));
        self.timers.clear(process, |_| true);
        process.leave_family();
    }

    fn is_interrupted(&self) -> bool {
        let thread = self.current.borrow();
        self.signals.deliverable(&thread) || thread.at_stop.get() == AtStop::HasFailed
    }

    fn is_held(&self, waker: &Waker) -> bool {
        let is_stopped = self.family.is_stopped.get();
        if is_stopped {
            self.signals.changes.add(waker);
        }
        is_stopped
    }
}

impl Kernel {
    /// Runs an executable within the calling task's process of the world. Gives how it ended, and whether the world had asked it to.
    pub async fn execute(self: Rc<Self>, settings: Settings) -> (Exit, bool) {
        let image = settings.image.clone().unwrap_or_default();
        self.reporter.note_machine(image.digest(), real::cpu_model);
        let process = self.new_process(Rc::new(settings), None);
        let stopping = Stopping::of(&process);
        if let Some(environment) = process.prepare() {
            process.start(environment).await;
            process.end_run_at_limit_of_machine();

            real::spawn(&*self.world, "signal", stopping.relay(Rc::downgrade(&process)));
        }
        (process.run_to_end().await, stopping.end())
    }

    fn blank_process(self: &Rc<Self>, settings: Rc<Settings>) -> Process {
        let seed = self.executables.next_seed();
        let exe = Exe { is_older_than_faults: self.reporter.time_of_last_fault().is_none(), ..Exe::default() };
        Process::new(self.clone(), settings, |name| seed.stream(name, 0), exe)
    }

    fn new_process(self: &Rc<Self>, settings: Rc<Settings>, parent: Option<&Rc<Process>>) -> Rc<Process> {
        let mut process = self.blank_process(settings);
        if let Some(parent) = parent {
            process.inherit(parent);
        }
        if parent.is_some() || !process.settings.init {
            process.pid = process.next_pid();
        }

        let process = Rc::new(process);
        process.enlist(parent);
        process
    }

    /// Kills that process of a host's server which has the most private memory, as Linux does at a memory limit.
    /// Returns whether there was one.
    pub fn run_out_of_memory(&self, host: HostId) -> bool {
        let is_of_server = |process: &Rc<Process>| process.host() == host && process.is_of_server();
        let candidates = self.executables.living().into_iter().filter(is_of_server);
        let Some(victim) = candidates.max_by_key(|process| process.memory().private_size()) else { return false };

        victim.exe().left_open.replace(victim.files.descriptions());
        for thread in victim.exe().threads.borrow().values() {
            thread.wake();
        }
        victim.end(Exit::Signal(libc::SIGKILL));
        true
    }

    /// From now on another seed schedules the executables, and gives their entropy.
    pub fn reseed(&self, seed: Seed) {
        self.executables.chance.replace(seed.stream("executables", 0));
        for process in self.executables.living() {
            process.reseed(self.executables.next_seed());
        }
    }

    /// In a fork of the simulator: leaves the stubs to the original, and goes on with copies. `mirrors` are those that have parted.
    pub(super) fn branch_executables(&self, mirrors: &mut Vec<Rc<Mirror>>) -> io::Result<()> {
        let mut memories = Vec::new();

        // The child of a `vfork` has its parent's.
        let kept = Vec::from_iter(self.executables.kept.borrow().iter().filter_map(Weak::upgrade));
        for memory in self.executables.living().iter().map(|process| process.memory()).chain(kept) {
            if !memories.iter().any(|known| Rc::ptr_eq(known, &memory)) {
                memory.branch(mirrors)?;
                memories.push(memory);
            }
        }
        self.executables.remains.branch()
    }
}

impl Process {
    fn as_exe(&self) -> Option<&Exe> {
        (&*self.body as &dyn Any).downcast_ref()
    }

    fn exe(&self) -> &Exe {
        self.as_exe()
            .unwrap_or_else(|| unreachable!("only this module makes executables, and it serves no other process"))
    }

    /// Adds it to its family, and to the processes that run.
    fn enlist(self: &Rc<Self>, parent: Option<&Rc<Self>>) {
        self.join_family(parent);
        self.machine.executables.update(|count| count + 1);
        self.kernel.executables.all.borrow_mut().insert(self.id, Rc::downgrade(self));
    }

    async fn run_to_end(&self) -> Exit {
        let exit = self.wait().await;

        // So that two runs which differ only in data have different traces.
        if !self.settings.capture.as_ref().is_some_and(|capture| capture.quiet) {
            self.tell("exits", format!("{exit}; checksum of all writes {:08x}", self.kernel.written.get()));
        }
        exit
    }

    fn next_pid(&self) -> u32 {
        let first = if self.settings.container.is_some() { 2 } else { FIRST_PID };
        self.container.state.last_pid.update(|last| (last + 1).max(first));
        self.container.state.last_pid.get()
    }

    /// The executables that have its network.
    pub(super) fn executables_on_network(&self) -> Vec<Rc<Self>> {
        self.kernel.executables.living().into_iter().filter(|other| other.owner.host == self.owner.host).collect()
    }

    /// The executables in its container.
    pub(super) fn neighbours(&self) -> Vec<Rc<Self>> {
        self.kernel
            .executables
            .living()
            .into_iter()
            .filter(|other| Rc::ptr_eq(&other.container, &self.container))
            .collect()
    }

    pub(super) fn neighbour(&self, pid: u32) -> Option<Rc<Self>> {
        self.neighbours().into_iter().find(|other| other.pid == pid)
    }

    pub(super) fn thread_ids(&self) -> Vec<u32> {
        self.as_exe().map_or_else(|| vec![self.pid], |exe| exe.threads.borrow().keys().copied().collect())
    }

    /// The path of a program, as `execvp` finds it.
    fn find_program(&self, name: &str) -> String {
        let directories = self.settings.environment.get("PATH").filter(|_| !name.contains('/'));
        let mut paths =
            directories.into_iter().flat_map(|list| list.split(':')).map(|directory| format!("{directory}/{name}"));
        paths.find(|path| self.find_path(path.as_bytes()).is_ok()).unwrap_or_else(|| name.into())
    }

    async fn start(self: &Rc<Self>, environment: Vec<String>) {
        if self.kernel.fuse.is_in_use.get()
            && let Err(error) = self.enter_first_directory().await
        {
            self.tell("error", format!("cannot enter {}: {}", self.settings.directory, io::Error::from(error)));
            return self.end(Exit::Code(127));
        }

        let args: Vec<Vec<u8>> = self.settings.args.iter().map(|arg| arg.clone().into()).collect();
        let name = self.settings.args.first().map_or("", String::as_str);
        match self
            .load(self.find_program(name).as_bytes(), args, environment.into_iter().map(Vec::from).collect())
            .await
        {
            Ok((context, setup)) => {
                let thread = Thread::new(self.pid);
                setup.give_to(&thread);
                self.start_thread(thread, context);
            }
            Err(error) => {
                let why = match error {
                    Errno(libc::ENOENT) => "the image lacks it, the interpreter of its `#!` line, or its loader; add that to the image's `paths`".into(),
                    Errno(libc::ENOEXEC) => "it is no program for Linux on x86-64, and no script with `#!`".into(),
                    other => io::Error::from(other).to_string(),
                };
                let text = format!("`{}` cannot run {name:?}: {why}", self.host_name());
                // A probe or `kubectl exec` only fails.
                match self.settings.capture.as_ref().filter(|capture| capture.quiet) {
                    Some(capture) => [&capture.streams[1], &capture.both].into_iter().for_each(|tail| tail.push(&text)),
                    None => self.kernel.reporter.mistake(text),
                }
                self.end(Exit::Code(127));
            }
        }
    }
}
