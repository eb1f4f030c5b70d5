//! Runs an unmodified Rust program, with its threads and its dependencies, in a deterministic simulation.
//!
//! A *guest* is an ordinary `main`. Its system calls are caught and served by the simulated network, disks and clocks of
//! [`stormglass_lab`], and the seed schedules its threads. Add this package as a dev-dependency; the program itself needs no change.
//!
//! ```no_run
//! use std::io::{self, Read, Write};
//! use std::net::{TcpListener, TcpStream};
//! use std::time::Duration;
//!
//! use stormglass_guest as guest;
//!
//! /// Remembers the last number that it was sent.
//! fn serve() -> io::Result<()> {
//!     for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
//!         let (mut stream, mut number) = (stream?, [0]);
//!         stream.read_exact(&mut number)?;
//!         std::fs::write("/last", number)?;
//!         stream.write_all(&number)?; // Bug: acknowledged before the file is synced.
//!     }
//!     Ok(())
//! }
//!
//! fn send(number: u8) -> io::Result<()> {
//!     let mut stream = TcpStream::connect("db:7000")?;
//!     stream.write_all(&[number])?;
//!     stream.read_exact(&mut [0])
//! }
//!
//! # /*
//! #[test]
//! # */
//! fn no_number_is_lost() {
//!     guest::seeds(0..200).run(|sim| {
//!         guest::server(sim, "db", serve);
//!         sim.run_for(Duration::from_secs(1));
//!         guest::call(sim, |number| send(number).unwrap(), 7);
//!         sim.power_loss("db").end();
//!         assert_eq!(guest::call_on(sim, "db", |()| std::fs::read("/last").unwrap(), ()), [7]);
//!     });
//! }
//! ```
//!
//! A program in another language runs as an [`Executable`], on the same kernel.
//!
//! Faults, storms, shrinking and reports are those of [`Sim`] and [`seeds`]. `docs/reference/guests.md` lists what is simulated, and the limits.
//!
//! Guests need Linux 5.11 or later on x86-64, and a dynamically linked glibc. Elsewhere this package builds, and a guest test fails with that
//! message.
//!
//! # Sharing values with a guest
//!
//! A guest has its own statics, thread-locals and file descriptors, so no pointer may cross between it and the test. The entry points take a
//! function, or a closure that captures nothing. Configure it with [`Guest::args`], [`Guest::env`] and [`Guest::file`]. [`call`] copies its
//! input and output, and [`remember`] keeps a value for the test and for later guests. Guests record their calls in a [`history()`],
//! which the test checks.

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu", not(target_feature = "crt-static")))]
mod cpu;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu", not(target_feature = "crt-static")))]
mod linked;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu", not(target_feature = "crt-static"))))]
#[path = "unsupported.rs"]
mod linked;

mod history;
mod notes;

use std::cell::Cell;
use std::fmt;
use std::process::{ExitCode, Termination};
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Settings;
pub use stormglass_kernel::{Executable, Exit, Image, Output};
use stormglass_lab::__private::{Evidence, Failure, FailureKind};
use stormglass_lab::sim::mistake;
pub use stormglass_lab::{self as lab, FileSystemKind, Seeds, Sim, seeds};

pub use self::history::history;
pub use self::notes::{recall, remember};

/// The arguments, environment and files of a guest. The free functions of this package use the defaults.
#[derive(Clone)]
#[must_use]
#[allow(dead_code, clippy::allow_attributes, reason = "only a supported platform reads all of it")]
pub struct Guest {
    settings: Settings,
    /// `argv[0]`.
    name: Option<String>,
    may_panic: bool,
}

/// It leaves out the environment and the files, which may hold secrets.
impl fmt::Debug for Guest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Guest")
            .field("directory", &self.settings.directory)
            .field("cpus", &self.settings.cpus)
            .finish_non_exhaustive()
    }
}

impl Default for Guest {
    fn default() -> Self {
        Self::new()
    }
}

async fn succeeds(process: impl Future<Output = Exit>) -> Result<(), Exit> {
    Some(process.await).filter(|exit| *exit != Exit::Code(0)).map_or(Ok(()), Err)
}

/// How the process of a guest has ended.
#[derive(Clone, Copy)]
struct End {
    exit: Exit,
    is_after_sigterm: bool,
}

/// A server that returns by itself serves nobody, whatever its exit code is.
async fn keeps_serving(process: impl Future<Output = End>) -> Result<(), String> {
    match process.await {
        End { exit: Exit::Code(0), is_after_sigterm: true } => Ok(()),
        End { exit: exit @ Exit::Code(0), .. } => {
            Err(format!("{exit}\n  a server must keep running; start a program that ends with `background`"))
        }
        End { exit, .. } => Err(exit.to_string()),
    }
}

fn kernel(sim: &Sim) -> Rc<Kernel> {
    linked::install(sim.is_alone()).and_then(|()| Kernel::of(sim)).unwrap_or_else(|why| mistake(&why))
}

impl Guest {
    /// No arguments, four CPUs, `/` as the working directory, and an environment that is almost empty.
    pub fn new() -> Self {
        Self { settings: Settings::default(), name: None, may_panic: false }
    }

    /// Adds arguments. The program's name, `argv[0]`, is its host's.
    pub fn args(mut self, args: impl IntoIterator<Item: Into<String>>) -> Self {
        self.settings.add_args(args);
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.settings.set_variable(name.into(), value.into());
        self
    }

    /// Puts a file on the host's disk, durably, before each start that does not find it there.
    pub fn file(mut self, path: &str, content: impl AsRef<[u8]>) -> Self {
        self.settings.add_file(path, content.as_ref());
        self
    }

    /// Sets the working directory, which is made if it is missing.
    pub fn current_dir(mut self, path: &str) -> Self {
        self.settings.set_directory(path);
        self
    }

    /// Sets the name that the program sees as its host's. For the program itself it resolves to the host's address.
    pub fn hostname(mut self, name: impl Into<String>) -> Self {
        self.settings.set_hostname(name.into());
        self
    }

    /// Sets how many CPUs the program sees, from 1 to 64. tokio and rayon start a thread for each.
    pub fn cpus(mut self, cpus: u32) -> Self {
        self.settings.set_cpus(cpus);
        self
    }

    /// Sets the real CPU time that a thread may use without a system call, in whole seconds. The default is 10.
    pub fn spin_limit(mut self, limit: Duration) -> Self {
        self.settings.set_spin_limit(limit);
        self
    }

    /// Lets the unsupported uses of a system call, such as `"fork"`, fail with `ENOSYS` without failing the test.
    pub fn allow_unsupported(mut self, call: &str) -> Self {
        self.settings.allowed.insert(call.into());
        self
    }

    /// For pods: its settings, and `argv[0]`.
    #[doc(hidden)]
    pub const fn parts(&mut self) -> (&mut Settings, &mut Option<String>) {
        (&mut self.settings, &mut self.name)
    }

    /// Logs the panics of its threads without failing the test.
    #[doc(hidden)]
    pub const fn may_panic(mut self) -> Self {
        self.may_panic = true;
        self
    }

    /// Adds a host that runs `main`, and runs it again with fresh statics after each restart. A panic in any thread, or an end that no
    /// SIGTERM has asked for, fails the test unless the host [may crash](Sim::may_crash).
    pub fn server<T: Termination + 'static>(&self, sim: &Sim, name: &str, main: fn() -> T) {
        let kernel = kernel(sim);
        let guest = self.clone();
        sim.host(name, move || keeps_serving(guest.start_on(kernel.clone(), main)));
    }

    /// Runs `main` once in the background on the host `name`, which is added if needed. The test waits for it, and fails if it fails.
    pub fn background<T: Termination + 'static>(&self, sim: &Sim, name: &str, main: fn() -> T) {
        sim.client(name, succeeds(self.start(sim, main)));
    }

    /// Runs `function` as a process on the host `name`, beside its program, and returns its output.
    ///
    /// Input and output are copied as JSON: a float may lose its last bit, and `Some(())` becomes `None`.
    pub fn call_on<I, O>(&self, sim: &Sim, name: &str, function: fn(I) -> O, input: I) -> O
    where
        I: Serialize + DeserializeOwned + 'static,
        O: Serialize + DeserializeOwned + 'static,
    {
        let input = notes::encode(&input);
        let output = Rc::new(Cell::new(None));
        let into = output.clone();
        let main = move || {
            let json = notes::encode(&function(notes::decode(&input)));

            // The world makes the copy, because the memory of a process goes when it ends.
            linked::visit(&mut || into.set(Some(json.clone())));
            0
        };
        let End { exit, .. } = sim.run_on(name, linked::run(kernel(sim), self.clone(), Box::new(main)));

        match output.take() {
            Some(json) => notes::decode(&json),
            None => sim.end_with(Failure::on(name, FailureKind::Violation, Evidence::Unreturned(exit.to_string()))),
        }
    }

    /// As [`Self::call_on`], on the test's own host.
    pub fn call<I, O>(&self, sim: &Sim, function: fn(I) -> O, input: I) -> O
    where
        I: Serialize + DeserializeOwned + 'static,
        O: Serialize + DeserializeOwned + 'static,
    {
        self.call_on(sim, "test", function, input)
    }

    /// For pods: `main` as a process of the host that polls this future, which gives how the process ended.
    #[doc(hidden)]
    pub fn start<T: Termination + 'static>(&self, sim: &Sim, main: fn() -> T) -> impl Future<Output = Exit> + use<T> {
        let process = self.start_on(kernel(sim), main);
        async { process.await.exit }
    }

    fn start_on<T>(&self, kernel: Rc<Kernel>, main: fn() -> T) -> impl Future<Output = End> + use<T>
    where
        T: Termination + 'static,
    {
        let code = |code: ExitCode| (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap_or(1);
        linked::run(kernel, self.clone(), Box::new(move || code(main().report())))
    }
}

/// Adds a host that runs `main`; see [`Guest::server`].
pub fn server<T: Termination + 'static>(sim: &Sim, name: &str, main: fn() -> T) {
    Guest::new().server(sim, name, main);
}

/// Runs `main` in the background; see [`Guest::background`].
pub fn background<T: Termination + 'static>(sim: &Sim, name: &str, main: fn() -> T) {
    Guest::new().background(sim, name, main);
}

/// Runs `function` on the test's own host, and returns its output; see [`Guest::call_on`].
pub fn call<I, O>(sim: &Sim, function: fn(I) -> O, input: I) -> O
where
    I: Serialize + DeserializeOwned + 'static,
    O: Serialize + DeserializeOwned + 'static,
{
    Guest::new().call(sim, function, input)
}

/// Runs `function` on the host `name`, and returns its output; see [`Guest::call_on`].
pub fn call_on<I, O>(sim: &Sim, name: &str, function: fn(I) -> O, input: I) -> O
where
    I: Serialize + DeserializeOwned + 'static,
    O: Serialize + DeserializeOwned + 'static,
{
    Guest::new().call_on(sim, name, function, input)
}

/// What the guests of a host have written to standard output and standard error: at least the last MiB of it.
pub fn output(sim: &Sim, host: &str) -> String {
    Kernel::of(sim).unwrap_or_else(|why| mistake(&why)).output(host)
}
