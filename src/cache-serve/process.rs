//! What every real process of the cache does first: private files, logs, signals and a runtime.

use std::fmt;
use std::task::Poll;

use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;

use crate::{Error, Result};

/// Set for a child of `up` or of a live run: its name, which peers are told.
pub(crate) const NAME: &str = "STORMGLASS_CHILD";

fn failed(error: impl fmt::Display) -> Error {
    Error::Failed(error.to_string())
}

/// Runs `program` on this thread, with others beside it. Files that it makes have mode 0600.
///
/// # Errors
/// The program's.
pub fn run<T>(program: impl Future<Output = Result<T>>) -> Result<T> {
    Runtime::enter(|runtime| runtime.block_on(program))
}

/// The threads on which the tasks of a real process run.
pub struct Runtime(tokio::runtime::Runtime);

impl Runtime {
    /// Waits for a future on this thread.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.0.block_on(future)
    }

    /// As [`run`], for a program that is not async. It can spawn tasks.
    ///
    /// # Errors
    /// The program's.
    pub fn enter<T>(program: impl FnOnce(&Self) -> Result<T>) -> Result<T> {
        rustix::process::umask(Mode::from_raw_mode(0o077));
        // A mount holds a descriptor for each large file that is being written.
        let maximum = rustix::process::getrlimit(Resource::Nofile).maximum;
        let _best_effort = rustix::process::setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        // Two at least, so that a snapshot being encoded does not hold up heartbeats.
        let threads = std::thread::available_parallelism().map_or(2, usize::from).clamp(2, 8);
        let runtime = Self(
            tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build().map_err(failed)?,
        );
        let ended = {
            let _entered = runtime.0.enter();
            program(&runtime)
        };
        runtime.0.shutdown_background();
        ended
    }
}

/// Logs to standard error, and returns the name of this process. A panic ends the process: half of one must not go on serving.
pub(crate) fn daemon(default_name: &str, on_parent_death: rustix::process::Signal) -> Result<String> {
    let targets = match std::env::var("STORMGLASS_LOG") {
        Ok(text) => text.parse().map_err(|error| Error::Refused(format!("STORMGLASS_LOG={text}: {error}")))?,
        Err(_) => Targets::new().with_target("stormglass", LevelFilter::INFO),
    };
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_target(false);
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(lines).with(targets))
        .map_err(failed)?;
    stormglass_cache::reserve::keep();
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::abort();
    }));
    let Ok(name) = std::env::var(NAME) else { return Ok(default_name.into()) };
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(on_parent_death)).map_err(failed)?;
    #[cfg(not(target_os = "linux"))]
    let _ = on_parent_death;
    Ok(name)
}

/// A line of `/proc/PID/status`, such as `SigIgn`. Bit 0 is signal 1.
pub(crate) fn signal_set(status: &str, name: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}

/// SIGTERM, SIGINT and SIGHUP, from the moment it is made. A SIGHUP that `nohup` has ignored stays ignored.
pub(crate) struct Stop(Vec<Signal>);

impl Stop {
    pub fn listen() -> Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let hangup = (signal_set(&status, "SigIgn") & 1 << (libc::SIGHUP - 1) == 0).then(SignalKind::hangup);
        let kinds = [SignalKind::terminate(), SignalKind::interrupt()].into_iter().chain(hangup);
        kinds.map(signal).collect::<std::io::Result<_>>().map(Self).map_err(failed)
    }

    pub async fn asked(&mut self) {
        std::future::poll_fn(|context| {
            if self.0.iter_mut().any(|signal| signal.poll_recv(context).is_ready()) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}
