//! A guest process: what it owns, and how it ends. Its [`Body`] runs its threads.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use stormglass_lab::__private::SocketDetails;
use stormglass_lab::base::{HostId, ProcessId, SimTime, Stream};
use stormglass_lab::trace::Kind;
use stormglass_lab::world::engine::glass::net::Owner;

use super::credentials::Credentials;
use super::descriptor::Table;
use super::fs::{Caller, Location};
use super::hosts::Host;
use super::memory::Memory;
use super::names::call_name;
use super::output::Lines;
use super::schedule::Scheduler;
use super::wait::WaitQueue;
use super::{Errno, Kernel, Result};
use crate::Exit;
use crate::container::Container;
use crate::ending::LastWords;
use crate::real::Arg;
use crate::settings::{Input, Settings};

/// The code of a process: that of a linked guest, or an executable.
pub trait Body: Any {
    /// Ends all threads.
    fn stop(&self, process: &Process);

    /// Runs `work` with the simulator's own statics, which all that prints needs.
    fn in_world(&self, work: &mut dyn FnMut()) {
        work();
    }

    /// Whether other processes have other memory at this address.
    fn is_private(&self, _address: usize) -> bool {
        true
    }

    /// Whether a signal waits for the thread that runs.
    fn is_interrupted(&self) -> bool {
        false
    }

    /// Whether a stop signal keeps the call of the thread that runs from going on. If so, `waker` is woken at the next signal.
    fn is_held(&self, _waker: &Waker) -> bool {
        false
    }
}

/// What a process runs.
#[derive(Default, Clone)]
pub struct Program {
    pub path: String,
    /// The file name that `execve` was given, which may be that of a script or a link, or what `PR_SET_NAME` has set.
    pub name: Option<String>,
    pub args: Vec<String>,
    /// Each variable, with a NUL after it.
    pub environment: Rc<[u8]>,
}

impl Program {
    /// The name in `/proc/PID/comm`, by which `pgrep` and `pidof` find it.
    pub fn short_name(&self) -> &str {
        const LONGEST: usize = 15;

        let name = self.name.as_deref().unwrap_or_else(|| self.path.rsplit('/').next().unwrap_or_default());
        &name[..name.floor_char_boundary(LONGEST)]
    }
}

pub struct Process {
    pub kernel: Rc<Kernel>,
    pub settings: Rc<Settings>,
    pub container: Rc<Container>,
    host: HostId,
    /// What it shares with the other processes of that host.
    pub(super) machine: Rc<Host>,
    /// Of its sockets. A container may use the network of another host.
    pub(super) owner: Owner,
    /// No other process of the simulation has it.
    pub id: u32,
    /// What the program knows it by.
    pub pid: u32,
    pub scheduler: Scheduler,
    /// How far its monotonic clock is behind that of its host. The clock of a suspended command stands still.
    pub(super) clock_lag: Duration,
    pub(super) files: Table,
    pub(super) memory: RefCell<Rc<Memory>>,
    pub(super) directory: Location,
    pub(super) fuse: Caller,
    /// What `chroot` has set; empty for `/`. Resolved paths begin with it.
    pub(super) root: RefCell<String>,
    pub(super) umask: Cell<u32>,
    pub(super) credentials: RefCell<Credentials>,
    /// Since when its shared mappings may have stores that the disk has not seen.
    pub(super) stores_since: Cell<Option<SimTime>>,
    /// The absent features that its log has named.
    pub(super) reported_gaps: RefCell<BTreeSet<String>>,
    /// It is kept, and has no effect.
    pub(super) nice: Cell<i32>,
    /// The soft and hard limits that it has set.
    pub(super) limits: RefCell<BTreeMap<u32, [u64; 2]>>,
    pub program: RefCell<Program>,
    pub(super) entropy: RefCell<Stream>,
    pub(super) lines: Lines,
    /// Its last lines, without those of its children.
    pub(super) own_words: LastWords,
    pub(super) body: Box<dyn Body>,
    pub(super) exit: Cell<Option<Exit>>,
    pub(super) ended: WaitQueue,
}

impl Process {
    /// A process within the calling task's process of the world. `stream` gives its RNGs by name.
    pub fn new(
        kernel: Rc<Kernel>,
        settings: Rc<Settings>,
        stream: impl FnMut(&str) -> Stream,
        body: impl Body,
    ) -> Self {
        let host = kernel.world.host().unwrap_or(HostId(0));
        Self::on_host(kernel, host, settings, stream, body)
    }

    pub(super) fn on_host(
        kernel: Rc<Kernel>,
        host: HostId,
        settings: Rc<Settings>,
        mut stream: impl FnMut(&str) -> Stream,
        body: impl Body,
    ) -> Self {
        let id = kernel.next_id();
        let of_host = || kernel.containers.borrow_mut().entry(host).or_default().clone();
        let container = settings.container.clone().unwrap_or_else(of_host);

        let network_host = container.runtime.as_ref().and_then(|runtime| runtime.network_host).unwrap_or(host);
        let owner = Owner { host: network_host, process: kernel.world.process().unwrap_or(ProcessId(0)) };
        if let Some(glass) = kernel.world.as_glass().filter(|_| network_host != host) {
            glass.network(|net, _| SocketDetails(net).lend_network(network_host, host));
        }

        let machine = kernel.host(host);
        let reading = machine.reading.clone();
        let scheduler =
            Scheduler::new(stream("guest/schedule"), stream("guest/temper"), settings.image.is_some(), reading);
        Self {
            host,
            machine,
            owner,
            id,
            pid: if settings.init { 1 } else { id },
            container,
            scheduler,
            clock_lag: Duration::ZERO,
            files: Table::new(&settings, kernel.last_inode.clone()),
            memory: RefCell::default(),
            directory: Location::new(settings.directory.clone(), None),
            fuse: Caller::default(),
            root: RefCell::default(),
            umask: Cell::new(0o022),
            credentials: RefCell::new(Credentials::new(&settings)),
            stores_since: Cell::new(None),
            reported_gaps: RefCell::default(),
            nice: Cell::new(0),
            limits: RefCell::new(settings.limits.clone()),
            program: RefCell::default(),
            entropy: RefCell::new(stream("guest/entropy")),
            lines: Lines::default(),
            own_words: LastWords::default(),
            body: Box::new(body),
            exit: Cell::new(None),
            ended: WaitQueue::default(),
            settings,
            kernel,
        }
    }

    /// Puts its files in place, and returns its environment. None if that has ended it.
    pub fn prepare(&self) -> Option<Vec<String>> {
        if let Err(error) = self.as_runtime(|| self.preload()) {
            self.tell("error", format!("cannot write the guest's files: {}", std::io::Error::from(error)));
            self.end(Exit::Code(127));
            return None;
        }

        // A container runtime looks the home directory up in the image.
        let image = self.settings.image.as_ref().filter(|_| self.container.runtime.is_some());
        let home = image.map_or_else(|| "/root".into(), |image| crate::runtime::home_of(image, self.user()[0]));

        let mut environment = self.settings.environment.clone();
        if self.settings.input == Input::Terminal {
            environment.entry("TERM".into()).or_insert("xterm".into());
        }
        for (name, value) in [("HOME", home), ("HOSTNAME", self.hostname())] {
            environment.entry(name.into()).or_insert(value);
        }
        Some(environment.iter().map(|(name, value)| format!("{name}={value}")).collect())
    }

    /// Waits for its end, and kills it if the future is dropped.
    pub async fn wait(&self) -> Exit {
        struct Running<'p>(&'p Process);
        impl Drop for Running<'_> {
            fn drop(&mut self) {
                self.0.end(Exit::Signal(libc::SIGKILL));
            }
        }
        let _running = Running(self);
        poll_fn(|cx| {
            self.ended.add(cx.waker());
            self.kernel.world.waiting_for("its threads");
            self.exit.get().filter(|_| self.fuse.is_released()).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub const fn host(&self) -> HostId {
        self.host
    }

    pub fn host_name(&self) -> String {
        self.kernel.world.host_name(self.host())
    }

    /// As the program sees it.
    pub fn hostname(&self) -> String {
        self.settings.hostname.clone().unwrap_or_else(|| self.host_name())
    }

    pub fn has_ended(&self) -> bool {
        self.exit.get().is_some()
    }

    /// Adds a line to the log.
    pub fn tell(&self, what: &'static str, text: String) {
        self.record(Kind::Harness { what, text });
    }

    pub(super) fn record(&self, event: Kind) {
        let mut event = Some(event);
        self.body.in_world(&mut || event.take().into_iter().for_each(|event| self.kernel.world.tell(event)));
    }

    /// Fails with `EINTR` if a signal comes while `work` waits. A stopped process does no work.
    pub(super) async fn interruptible<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let mut work = pin!(work);
        poll_fn(|cx| {
            if self.body.is_held(cx.waker()) {
                self.kernel.world.waiting_for("SIGCONT");
                return Poll::Pending;
            }

            match work.as_mut().poll(cx) {
                Poll::Pending if self.body.is_interrupted() => Poll::Ready(Err(Errno(libc::EINTR))),
                other => other.map(Ok),
            }
        })
        .await
    }

    /// Logs a call if that is wanted, and reports a feature that it lacked. Returns what the thread gets.
    pub fn conclude(self: &Rc<Self>, thread: u32, number: i64, args: [Arg; 6], result: Result) -> i64 {
        if self.settings.strace {
            let args = args.map(|arg| format!("{:#x}", arg.size()))[..4].join(", ");
            self.tell("call", format!("[{thread}] {}({args}) = {result:?}", call_name(number)));
        }
        if let Err(error) = result {
            self.report_gap(number, args, error);
        }

        self.expect_stores();
        self.fuse.end_call();
        result.map_or_else(|error| -i64::from(error.errno()), |value| value as i64)
    }

    /// Ends all threads, and closes all files. The first reason counts.
    pub fn end(&self, exit: Exit) {
        if self.has_ended() {
            return;
        }
        self.exit.set(Some(exit));
        self.flush_lines();
        self.note_end(exit);

        self.body.stop(self);
        self.collect_stores();
        drop(self.memory.take());
        for description in self.files.descriptions() {
            self.begin_flush(&description);
        }
        self.files.clear();
        self.kernel.locks.release_process(self.id, None);
        self.undo_semaphores();
        self.ended.wake();

        if self.pid == 1 {
            self.container.state.fuse_mounts.clear();
        }
        let ended = self.ended.clone();
        self.fuse.when_released(move || ended.wake());
        self.fuse.end();
    }
}
