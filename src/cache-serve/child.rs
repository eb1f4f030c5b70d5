//! A process of this same program that belongs to its parent: it ends with the thread that started it.

use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use rustix::process::Pid;
pub use rustix::process::Signal;

use crate::rt::time::{Duration, Instant, sleep};

/// Killed when dropped.
pub struct Child {
    process: std::process::Child,
    log: PathBuf,
    /// Where this process's part of the log begins.
    log_from: u64,
}

/// The running program, even if its file has been replaced or removed. The file's name is preferred, because `ps` and `pkill` use it.
fn this_program() -> io::Result<Command> {
    let (named, running) = (std::env::current_exe()?, Path::new("/proc/self/exe"));
    let file = |path: &Path| std::fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    let mut command = Command::new(if running.exists() && file(running) != file(&named) { running } else { &named });
    command.arg0(std::env::args_os().next().unwrap_or_default());
    Ok(command)
}

/// Sends a signal to a child that has not ended. Returns whether it was there to get it.
#[doc(hidden)]
pub fn send(child: &mut std::process::Child, signal: Signal) -> bool {
    child.try_wait().is_ok_and(|ended| ended.is_none())
        && rustix::process::kill_process(Pid::from_child(child), signal).is_ok()
}

impl Child {
    /// Starts `stormglass ARGS`, which appends to `log`.
    ///
    /// # Errors
    /// The system's.
    pub fn start(name: &str, args: &[String], log: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        let (log_from, mut command) = (file.metadata()?.len(), this_program()?);
        command.args(args).env(crate::process::NAME, name).stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        // Keys of under-stores reach servers through the journal, and a mount not at all.
        for variable in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"] {
            command.env_remove(variable);
        }
        // Ctrl-C reaches the parent alone, which stops its children in order.
        Ok(Self { process: command.process_group(0).spawn()?, log: log.into(), log_from })
    }

    /// Its process ID.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// How it ended, if it has.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.try_wait().ok().flatten()
    }

    /// Whether it was there to get it.
    pub fn signal(&mut self, signal: Signal) -> bool {
        send(&mut self.process, signal)
    }

    /// Asks it to end, and waits so long. Returns whether it ended well.
    pub async fn stop(mut self, within: Duration) -> bool {
        let since = Instant::now();
        self.signal(Signal::TERM);
        while self.ended().is_none() && since.elapsed() < within {
            sleep(Duration::from_millis(10)).await;
        }
        self.ended().is_some_and(|status| status.success())
    }

    /// Its error message, or else the last lines of its log.
    pub fn last_words(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        let text = String::from_utf8_lossy(log.get(self.log_from as usize..).unwrap_or_default());
        let lines: Vec<&str> = text.lines().collect();
        let from = lines.iter().rposition(|line| line.starts_with("error: ")).unwrap_or(lines.len().saturating_sub(5));
        lines[from..].join("\n").trim_start_matches("error: ").to_owned()
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ended_already = self.process.kill();
        let _ = self.process.wait();
    }
}
