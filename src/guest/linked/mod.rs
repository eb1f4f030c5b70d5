//! Linked guests: Rust functions of the test's own binary as processes of the simulated kernel.

mod backtraces;
mod signal;
mod spinning;
mod threads;

use std::cell::Cell;
use std::ffi::CString;
use std::ops::Deref;
use std::rc::{Rc, Weak};

use stormglass_kernel::linux::{Body, Kernel, Process, Program};

use crate::cpu::{Image, Start, arm, has_counters};
pub use crate::cpu::{install, report_mistake, visit};
use crate::{End, Exit, Guest};

/// The stack of the first thread, as `ulimit -s` usually has it.
const MAIN_STACK: usize = 8 << 20;

/// No kernel can trap `rdrand` and `rdseed`. This variable hides them from aws-lc, BoringSSL and OpenSSL.
const NO_HARDWARE_RANDOMNESS: (&str, &str) = ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");
/// The test's process writes the counters of coverage, also those of its guests.
const NO_PROFILE: (&str, &str) = ("LLVM_PROFILE_FILE", "/dev/null");

pub struct Linked {
    process: Rc<Process>,
    threads: threads::Threads,
    rivals: spinning::Rivals,
    signals: signal::Actions,
    may_panic: bool,
    /// The simulated second in which its memory was last measured.
    measured: Cell<Option<u64>>,
    image: Image,
}

impl Deref for Linked {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

/// The kernel's view of it.
struct Handle(Weak<Linked>);

impl Body for Handle {
    fn stop(&self, process: &Process) {
        self.0.upgrade().inspect(|own| own.threads.abort_all(&*process.kernel.world));
    }

    fn in_world(&self, work: &mut dyn FnMut()) {
        match self.0.upgrade() {
            Some(own) => own.image.leave(work),
            None => work(),
        }
    }

    fn is_private(&self, address: usize) -> bool {
        Image::is_private(address)
    }
}

/// Runs `main` as a process, within the calling task's process of the world.
pub async fn run(kernel: Rc<Kernel>, guest: Guest, main: Box<dyn FnOnce() -> u8>) -> End {
    let Guest { mut settings, name, may_panic } = guest;
    for (name, value) in [NO_HARDWARE_RANDOMNESS].into_iter().chain(has_counters().then_some(NO_PROFILE)) {
        settings.environment.entry(name.into()).or_insert_with(|| value.into());
    }

    let stream = |name: &str| kernel.world.stream(name);
    let linked = Rc::new_cyclic(|this| Linked {
        process: Rc::new(Process::new(kernel.clone(), Rc::new(settings), stream, Handle(this.clone()))),
        threads: threads::Threads::default(),
        rivals: spinning::Rivals::default(),
        signals: signal::Actions::default(),
        may_panic,
        measured: Cell::new(None),
        image: Image::new(),
    });
    kernel.guests.add(&linked.process, arm);
    let own = Rc::downgrade(&linked);
    kernel.reporter.list_threads(move || own.upgrade().map(|own| own.places()).unwrap_or_default());

    linked.start(name, main);
    let exit = linked.wait().await;
    End { exit, is_after_sigterm: linked.signals.has_got_sigterm.get() }
}

impl Linked {
    fn start(self: &Rc<Self>, name: Option<String>, main: Box<dyn FnOnce() -> u8>) {
        let Some(environment) = self.prepare() else { return };
        let name = name.unwrap_or_else(|| self.hostname());
        let path = if name.starts_with('/') { name.clone() } else { format!("/usr/local/bin/{name}") };
        let args: Vec<String> = [name].into_iter().chain(self.settings.args.iter().cloned()).collect();
        self.program.replace(Program { path, args: args.clone(), ..Program::default() });
        let texts = |all: Vec<String>| all.into_iter().filter_map(|text| CString::new(text).ok()).collect();
        let backtraces = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
        let start = Start { args: texts(args), environment: texts(environment), backtraces, main };
        if self.spawn(start.entry(), MAIN_STACK, self.id, true).is_err() {
            self.kernel.reporter.mistake("no memory is left for the stack of a guest".into());
            self.end(Exit::Code(127));
        }
    }

    /// Kills the process if it uses more than its container may.
    fn exceeds_memory_limit(&self) -> bool {
        let Some(limit) = self.container.memory_limit.filter(|limit| self.image.allocated() > *limit) else {
            return false;
        };
        // Counting pages takes time.
        let second = Some(self.kernel.world.now().elapsed().as_secs());
        if self.measured.replace(second) == second || self.image.in_use() <= limit {
            return false;
        }
        self.container.out_of_memory.set(true);
        self.tell("error", format!("killed for using more than its memory limit of {limit} bytes"));
        self.end(Exit::Signal(libc::SIGKILL));
        true
    }
}
