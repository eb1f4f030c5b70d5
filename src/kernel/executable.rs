//! Unmodified executables as guests.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{EndCause, Ended, Excuse, ProcessEnd};
use stormglass_lab::Sim;
use stormglass_lab::base::ProcessId;
use stormglass_lab::rt::backend::{calling_process, world_now};
use stormglass_lab::sim::{Reporter, mistake};

use crate::ending::ChildCrashes;
use crate::linux::Kernel;
use crate::settings::{Capture, Settings};
use crate::{Exit, Image, reports};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A Linux program for x86-64, static or dynamic, with its arguments, environment and files.
///
/// It runs on the simulated kernel with its threads and child processes, and sees only its [`Image`] and its host's simulated disk.
/// **This is no sandbox**: run only programs that you would run on this machine anyway.
///
/// ```no_run
/// # use stormglass_kernel::{Executable, Image, lab::seeds};
/// let image = Image::from_paths(["/usr/bin/redis-server", "/usr/bin/redis-cli"]).unwrap();
/// seeds(0..20).run(|sim| {
///     Executable::new(&image, ["redis-server", "--protected-mode", "no"]).server(sim, "db");
///     sim.run_for(std::time::Duration::from_secs(1));
///     assert_eq!(Executable::new(&image, ["redis-cli", "-h", "db", "ping"]).run(sim).stdout, "PONG\n");
/// });
/// ```
#[derive(Clone)]
#[must_use]
pub struct Executable {
    settings: Settings,
    /// The images that the step `upgrade_image` may name.
    upgrades: BTreeMap<String, Image>,
}

/// It leaves out the arguments, the environment and the files, which may hold secrets.
impl fmt::Debug for Executable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Executable").field("program", &self.settings.args.first()).finish_non_exhaustive()
    }
}

#[doc(hidden)]
impl From<Settings> for Executable {
    fn from(settings: Settings) -> Self {
        Self { settings, upgrades: BTreeMap::new() }
    }
}

/// How a program ended, and at least the last MiB of what it printed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Output {
    /// Its exit code or signal.
    pub exit: Exit,
    /// Its standard output. Bytes that are not UTF-8 are replaced.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

impl Executable {
    /// The first word of `command` is the program, which is looked for in `PATH` unless it has a `/`. An empty command stands for the
    /// entry point and the arguments of an archive's image. The environment, working directory and user are that image's too.
    pub fn new(image: &Image, command: impl IntoIterator<Item: Into<String>>) -> Self {
        let (config, mut settings) =
            (image.config(), Settings { image: Some(image.clone()), cpus: 2, ..Settings::default() });
        settings.add_args(command);
        if settings.args.is_empty() {
            settings.add_args(config.entrypoint.iter().chain(&config.arguments));
        }
        let defaults = [("PATH", PATH)].into_iter().chain(reports::VARIABLES);
        for (name, value) in defaults.chain(config.environment.iter().filter_map(|entry| entry.split_once('='))) {
            settings.set_variable(name.into(), value.into());
        }
        settings.set_directory(&format!("/{}", config.directory));
        settings.user = config.user;
        settings.into()
    }

    /// Adds arguments.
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

    /// Sets the IDs of the user and the group. They own the files that it makes. See [`Self::strict_files`].
    pub const fn user(mut self, user: u32, group: u32) -> Self {
        self.settings.user = [user, group];
        self
    }

    /// Runs it as a user of its image, with that user's group, `HOME` and `USER`. See [`Image::with_user`].
    pub fn user_named(self, name: &str) -> Self {
        let Some(account) = self.settings.image.as_ref().and_then(|image| image.account(name)) else {
            mistake(&format!("the image has no user {name:?}; add one with `Image::with_user`"));
        };
        self.user(account.ids[0], account.ids[1]).env("HOME", account.home).env("USER", name)
    }

    /// Lets file permissions refuse what Linux refuses. Without it, such a call succeeds and the run warns.
    pub const fn strict_files(mut self) -> Self {
        self.settings.strict_files = true;
        self
    }

    /// Sets how many CPUs the program sees, from 1 to 64. The default is 2.
    pub fn cpus(mut self, cpus: u32) -> Self {
        self.settings.set_cpus(cpus);
        self
    }

    /// Sets the real CPU time that a thread may use without a system call, in whole seconds. The default is 10.
    pub fn spin_limit(mut self, limit: Duration) -> Self {
        self.settings.set_spin_limit(limit);
        self
    }

    /// Slows down a thread that keeps reading the clock. At full speed such a loop takes 20 s of CPU for each simulated second.
    #[doc(hidden)]
    pub const fn throttle_busy_loops(mut self) -> Self {
        self.settings.throttled = true;
        self
    }

    /// Makes each change of a directory durable before its call returns, as the mount option `dirsync` does. Without it, a power loss can
    /// undo any such change until the directory is synced.
    pub const fn dirsync(mut self) -> Self {
        self.settings.dirsync = true;
        self
    }

    /// Writes a file back when it is closed after a truncation to nothing, or renamed over another, as ext4 does by default. Without it, a
    /// power loss can leave neither the old content nor the new until the file is synced.
    pub const fn auto_da_alloc(mut self) -> Self {
        self.settings.auto_da_alloc = true;
        self
    }

    /// Lets the uses of a system call that would fail the test, such as `"clone"` with rare flags, fail with `ENOSYS`.
    pub fn allow_unsupported(mut self, call: &str) -> Self {
        if call.parse::<syscalls::Sysno>().is_err() {
            mistake(&format!("allow_unsupported: there is no system call {call:?}; use the name that the error gave"));
        }
        self.settings.allowed.insert(call.into());
        self
    }

    /// Names an image for the step `upgrade_image`. A server keeps its command, its environment and its disk in an upgrade.
    pub fn image_for_upgrade(mut self, name: &str, image: &Image) -> Self {
        self.upgrades.insert(name.into(), image.clone());
        self
    }

    pub(crate) fn upgraded_to(mut self, name: &str) -> Option<Self> {
        self.settings.image = Some(self.upgrades.get(name)?.clone());
        Some(self)
    }

    /// For pods.
    #[doc(hidden)]
    pub fn into_settings(self) -> Settings {
        self.settings
    }

    /// Gives how it ended, and what it printed.
    fn start(
        &self,
        kernel: Rc<Kernel>,
        child_crashes: ChildCrashes,
    ) -> impl Future<Output = (Exit, Rc<Capture>)> + use<> {
        let capture = Rc::new(Capture { child_crashes, ..Capture::default() });
        let process = kernel.execute(Settings { capture: Some(capture.clone()), ..self.settings.clone() });
        async move { (process.await.0, capture) }
    }

    /// Adds a host that runs the program, and runs it again after each restart. It must stay in the foreground: any end that no fault has
    /// caused fails the test, unless the host [may crash](Sim::may_crash).
    pub fn server(&self, sim: &Sim, name: &str) {
        let kernel = kernel(sim);
        let host = name.to_owned();
        let first = self.clone();

        kernel.servers.set(name, first.clone());
        serve_changing(sim, name, move || kernel.servers.get(&host).unwrap_or_else(|| first.clone()));
    }

    async fn serve(self, kernel: Rc<Kernel>, reporter: Reporter, host: String) {
        let (exit, capture) = self.start(kernel, ChildCrashes::Fail).await;
        let mut end = capture.recent.classify(exit, self.settings.stop_signal);

        if end.cause == EndCause::Clean {
            if end.is_after_sigterm {
                return;
            }

            const RULE: &str = "a server must stay in the foreground";
            end.released_line = Some(RULE.into());
            end.last_line = Some(end.last_line.map_or_else(|| RULE.into(), |line| format!("{line}\n  {RULE}")));
        }
        report_end_of_server(&reporter, host, end, None);
    }

    /// Runs the program once in the background on the host `name`, which is added if needed. The test waits for it, and fails unless it
    /// exits with 0.
    pub fn background(&self, sim: &Sim, name: &str) {
        sim.client(name, self.client(sim));
    }

    /// The program as a future, which fails unless it exits with 0.
    #[doc(hidden)]
    pub fn client(&self, sim: &Sim) -> impl Future<Output = Result<(), String>> + use<> {
        let (process, _) = run_as_client(self, sim);
        async move { process.await.map_err(|end| end.brief()) }
    }

    /// Runs the program on the host `name`, beside that host's own, and waits for it. The caller judges how it ended.
    pub fn run_on(&self, sim: &Sim, name: &str) -> Output {
        let (exit, capture) = sim.run_on(name, self.start(kernel(sim), ChildCrashes::Ignored));
        Output { exit, stdout: capture.streams[0].text(), stderr: capture.streams[1].text() }
    }

    /// As [`Self::run_on`], on the test's own host.
    pub fn run(&self, sim: &Sim) -> Output {
        self.run_on(sim, "test")
    }
}

/// As [`Executable::server`], for a program that may differ from start to start.
pub fn serve_changing(sim: &Sim, name: &str, program: impl Fn() -> Executable + 'static) {
    let kernel = kernel(sim);
    let reporter = sim.reporter();
    let host = name.to_owned();

    sim.host(name, move || program().serve(kernel.clone(), reporter.clone(), host.clone()));
}

/// As [`Executable::client`], with all that is known of the program's end, and with what it prints.
pub fn run_as_client(
    executable: &Executable,
    sim: &Sim,
) -> (impl Future<Output = Result<(), Box<ProcessEnd>>> + use<>, Rc<Capture>) {
    let capture = Rc::new(Capture { child_crashes: ChildCrashes::Warn, ..Capture::default() });
    let process = kernel(sim).execute(Settings { capture: Some(capture.clone()), ..executable.settings.clone() });

    let own = capture.clone();
    let client = async move {
        let (exit, _) = process.await;
        if exit == Exit::Code(0) {
            return Ok(());
        }

        // A client logs the errors of its operations, and those do not explain its exit.
        let mut end = own.recent.classify(exit, libc::SIGTERM);
        if let Some(line) = own.recent.parting_error().filter(|_| end.panic.is_none()) {
            end.released_line = end.last_line.replace(line);
        }
        Err(Box::new(end))
    };
    (client, capture)
}

/// Has the end of the calling host's server judged.
pub fn report_end_of_server(reporter: &Reporter, host: String, end: ProcessEnd, excuse: Option<Excuse>) {
    reporter.count("exits of servers", (!end.has_obeyed_sigterm() && excuse != Some(Excuse::FirstBoot)).into());

    let process = calling_process().unwrap_or(ProcessId(0));
    reporter.report_end(Ended { host, process, at: world_now(), end, excuse });
}

impl Capture {
    /// How a program ended, and the line that most likely says why.
    pub fn failure(&self, exit: Exit) -> String {
        self.recent.cause().map_or_else(|| exit.to_string(), |line| format!("{exit}\n  {line}"))
    }
}

fn kernel(sim: &Sim) -> Rc<Kernel> {
    Kernel::of(sim).unwrap_or_else(|why| mistake(&why))
}
