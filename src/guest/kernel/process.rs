//! A guest process: what it owns, how it starts and how it ends.

use std::cell::{Cell, RefCell};
use std::ffi::CString;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use stormglass_lab::base::{HostId, ProcessId, Stream};
use stormglass_lab::trace::Kind;
use stormglass_lab::world::engine::glass::net::Owner;

use super::descriptor::Table;
use super::output::Lines;
use super::schedule::Scheduler;
use super::temper::Temper;
use super::wait::WaitQueue;
use super::{Kernel, fs, signal};
use crate::cpu::{Image, Start};
use crate::{Exit, Guest};

/// The stack of the first thread, as `ulimit -s` usually has it.
const MAIN_STACK: usize = 8 << 20;

pub struct Process {
    pub kernel: Rc<Kernel>,
    pub settings: Guest,
    pub owner: Owner,
    /// Also the ID of its first thread.
    pub id: u32,
    pub scheduler: Scheduler,
    pub files: Table,
    pub mappings: fs::Mappings,
    pub directory: RefCell<String>,
    pub umask: Cell<u32>,
    pub signals: signal::Actions,
    pub entropy: RefCell<Stream>,
    pub lines: Lines,
    exit: Cell<Option<Exit>>,
    ended: WaitQueue,
    pub image: Image,
}

/// Runs `main` as a process, within the calling task's process of the world.
pub async fn run(kernel: Rc<Kernel>, settings: Guest, main: Box<dyn FnOnce() -> u8>) -> Exit {
    /// Ends the threads if the future is dropped.
    struct Running(Rc<Process>);
    impl Drop for Running {
        fn drop(&mut self) {
            self.0.end(Exit::Signal(libc::SIGKILL));
        }
    }
    let world = &kernel.world;
    let owner = Owner { host: world.host().unwrap_or(HostId(0)), process: world.process().unwrap_or(ProcessId(0)) };
    let running = Running(Rc::new(Process {
        owner,
        id: kernel.next_id(),
        scheduler: Scheduler::new(world.stream("guest/schedule"), Temper::new(world.stream("guest/temper"))),
        files: Table::new(),
        mappings: fs::Mappings::default(),
        directory: RefCell::new(settings.directory.clone()),
        umask: Cell::new(0o022),
        signals: signal::Actions::default(),
        entropy: RefCell::new(world.stream("guest/entropy")),
        lines: Lines::default(),
        exit: Cell::new(None),
        ended: WaitQueue::default(),
        image: Image::new(settings.isolated),
        settings,
        kernel,
    }));
    let process = &running.0;
    process.start(main);
    poll_fn(|cx| {
        process.ended.add(cx.waker());
        process.kernel.world.waiting_for("its threads");
        process.exit.get().map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

impl Process {
    fn start(self: &Rc<Self>, main: Box<dyn FnOnce() -> u8>) {
        if let Err(error) = self.preload() {
            self.tell("error", format!("cannot write the guest's files: {error:?}"));
            return self.end(Exit::Code(127));
        }
        let (settings, host) = (&self.settings, self.hostname());
        let mut environment = settings.environment.clone();
        for (name, value) in [("HOME", "/root"), ("HOSTNAME", &host)] {
            environment.entry(name.into()).or_insert_with(|| value.into());
        }
        let texts = |all: Vec<String>| all.into_iter().filter_map(|text| CString::new(text).ok()).collect();
        let start = Start {
            args: texts([host].into_iter().chain(settings.args.iter().cloned()).collect()),
            environment: texts(environment.iter().map(|(name, value)| format!("{name}={value}")).collect()),
            backtraces: std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0"),
            main,
        };
        if self.spawn(start.entry(), MAIN_STACK, self.id, true).is_err() {
            self.kernel.reporter.mistake("no memory is left for the stack of a guest".into());
            self.end(Exit::Code(127));
        }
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
        self.image.leave(|| self.kernel.world.tell(Kind::Harness { what, text }));
    }

    /// Ends all threads, and closes all files. The first reason counts.
    pub fn end(&self, exit: Exit) {
        if self.has_ended() {
            return;
        }
        self.exit.set(Some(exit));
        self.flush_lines();
        self.scheduler.abort_all(&*self.kernel.world);
        self.mappings.clear();
        self.files.clear();
        self.kernel.locks.release_process(self.id, None);
        self.ended.wake();
    }
}
