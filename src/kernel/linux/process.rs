//! A guest process: what it owns, and how it ends. Its [`Body`] runs its threads.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use stormglass_lab::base::{HostId, ProcessId, Stream};
use stormglass_lab::trace::Kind;
use stormglass_lab::world::engine::glass::net::Owner;

use super::descriptor::Table;
use super::memory::Memory;
use super::names::call_name;
use super::output::Lines;
use super::schedule::Scheduler;
use super::wait::WaitQueue;
use super::{Errno, Error, Kernel, Result};
use crate::Exit;
use crate::container::Container;
use crate::real::Arg;
use crate::settings::Settings;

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
}

/// What a process runs.
#[derive(Default, Clone)]
pub struct Program {
    pub path: String,
    pub args: Vec<String>,
}

pub struct Process {
    pub kernel: Rc<Kernel>,
    pub settings: Rc<Settings>,
    pub container: Rc<Container>,
    pub(super) owner: Owner,
    /// No other process of the simulation has it.
    pub id: u32,
    /// What the program knows it by.
    pub pid: u32,
    pub scheduler: Scheduler,
    pub(super) files: Table,
    pub(super) memory: RefCell<Rc<Memory>>,
    pub(super) directory: RefCell<String>,
    pub(super) umask: Cell<u32>,
    pub(super) user: Cell<[u32; 2]>,
    /// The soft and hard limits that it has set.
    pub(super) limits: RefCell<BTreeMap<u32, [u64; 2]>>,
    pub program: RefCell<Program>,
    pub(super) entropy: RefCell<Stream>,
    pub(super) lines: Lines,
    pub(super) body: Box<dyn Body>,
    pub(super) exit: Cell<Option<Exit>>,
    pub(super) ended: WaitQueue,
}

impl Process {
    /// A process within the calling task's process of the world. `stream` gives its RNGs by name.
    pub fn new(
        kernel: Rc<Kernel>,
        settings: Rc<Settings>,
        mut stream: impl FnMut(&str) -> Stream,
        body: impl Body,
    ) -> Self {
        let world = &kernel.world;
        let owner = Owner { host: world.host().unwrap_or(HostId(0)), process: world.process().unwrap_or(ProcessId(0)) };
        let (id, container) = (kernel.next_id(), settings.container.clone());
        Self {
            owner,
            id,
            pid: if settings.init { 1 } else { id },
            container: container
                .unwrap_or_else(|| kernel.containers.borrow_mut().entry(owner.host).or_default().clone()),
            scheduler: Scheduler::new(stream("guest/schedule"), stream("guest/temper"), settings.image.is_some()),
            files: Table::new(settings.image.is_some()),
            memory: RefCell::default(),
            directory: RefCell::new(settings.directory.clone()),
            umask: Cell::new(0o022),
            user: Cell::new(settings.user),
            limits: RefCell::default(),
            program: RefCell::default(),
            entropy: RefCell::new(stream("guest/entropy")),
            lines: Lines::default(),
            body: Box::new(body),
            exit: Cell::new(None),
            ended: WaitQueue::default(),
            settings,
            kernel,
        }
    }

    /// Puts its files in place, and returns its environment. None if that has ended it.
    pub fn prepare(&self) -> Option<Vec<String>> {
        if let Err(error) = self.preload() {
            self.tell("error", format!("cannot write the guest's files: {}", std::io::Error::from(error)));
            self.end(Exit::Code(127));
            return None;
        }
        let mut environment = self.settings.environment.clone();
        for (name, value) in [("HOME", "/root".into()), ("HOSTNAME", self.hostname())] {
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
            self.exit.get().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub const fn host(&self) -> HostId {
        self.owner.host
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

    /// Fails with `EINTR` if a signal comes while `work` waits.
    pub(super) async fn interruptible<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        let mut work = pin!(work);
        poll_fn(|cx| match work.as_mut().poll(cx) {
            Poll::Pending if self.body.is_interrupted() => Poll::Ready(Err(Errno(libc::EINTR))),
            other => other.map(Ok),
        })
        .await
    }

    /// Logs a call if that is wanted, and fails the test for an unsupported one. Returns what the thread gets.
    pub fn conclude(&self, thread: u32, number: i64, args: [Arg; 6], result: Result) -> i64 {
        if self.settings.strace {
            let args = args.map(|arg| format!("{:#x}", arg.size()))[..4].join(", ");
            self.tell("call", format!("[{thread}] {}({args}) = {result:?}", call_name(number)));
        }
        if let Err(Error::Unsupported(part)) = result {
            let (name, host) = (call_name(number), self.host_name());
            let which = match number {
                libc::SYS_setsockopt | libc::SYS_getsockopt => {
                    format!(" (level {}, name {})", args[1].int(), args[2].int())
                }
                libc::SYS_ioctl | libc::SYS_fcntl => format!(" ({:#x})", args[1].int()),
                libc::SYS_prctl => format!(" ({})", args[0].int()),
                _ => String::new(),
            };
            let call = format!("`{name}`{}{part}{which}", if part.is_empty() { "" } else { " with " });
            self.tell("unsupported", call.clone());
            if !self.settings.allowed.contains(&name) {
                let program =
                    self.settings.image.as_ref().map(|_| format!(" It was running {}.", self.program.borrow().path));
                let program = program.unwrap_or_default();
                self.kernel.reporter.mistake(format!(
                    "`{host}` called {call}, which is not simulated.{program} If the program can do without it, \
                     `allow_unsupported({name:?})`, or `allow_unsupported: [{name}]` in a scenario, lets the call fail with ENOSYS"
                ));
            }
        }
        result.map_or_else(|error| -i64::from(error.errno()), |value| value as i64)
    }

    /// Ends all threads, and closes all files. The first reason counts.
    pub fn end(&self, exit: Exit) {
        if self.has_ended() {
            return;
        }
        self.exit.set(Some(exit));
        self.flush_lines();
        self.body.stop(self);
        drop(self.memory.take());
        self.files.clear();
        self.kernel.locks.release_process(self.id, None);
        self.ended.wake();
    }
}
