//! `stormglass up` in a temporary directory, for `tests/it` and `tests/real`.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Only a broken cluster takes this long.
const PATIENCE: Duration = Duration::from_secs(180);

/// The first thing that `look` finds.
pub fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "waited in vain for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn stormglass(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.current_dir(dir).args(args).env_remove("STORMGLASS_CONFIG");
    command
}

/// Standard output of a command that must succeed.
pub fn stdout(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&stdout).into_owned();
    assert!(status.success(), "{:?}: {status}\n{stdout}{}", command.get_args(), String::from_utf8_lossy(&stderr));
    stdout
}

pub struct Up {
    dir: PathBuf,
    child: Child,
}

impl Up {
    /// Returns once it is ready.
    pub fn start(dir: &Path, args: &[&str]) -> Self {
        Self::run(dir, stormglass(dir, &["up"]).args(args))
    }

    /// As [`Self::start`], for a command that becomes `up`.
    pub fn run(dir: &Path, command: &mut Command) -> Self {
        let log = File::create(dir.join("up.log")).unwrap();
        let child = command.current_dir(dir).stderr(log.try_clone().unwrap()).stdout(log).spawn().unwrap();
        let mut up = Self { dir: dir.into(), child };
        until("the cluster", || {
            assert!(up.child.try_wait().unwrap().is_none(), "*** `up` cannot run here:\n{}", up.said());
            up.said().contains("\nready").then_some(())
        });
        up
    }

    pub fn said(&self) -> String {
        fs::read_to_string(self.dir.join("up.log")).unwrap()
    }

    /// The process and the HTTP address of a member, as they were last printed.
    pub fn member(&self, name: &str) -> (Pid, String) {
        let said = self.said();
        let words = said.lines().rev().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let words = { words }.find(|words| words.starts_with(&[name, "pid"])).unwrap();
        (Pid::from_raw(words[2].parse().unwrap()), words.last().unwrap().split('/').nth(2).unwrap().into())
    }

    /// The whole HTTP answer of a member.
    pub fn get(&self, name: &str, path: &str) -> Option<String> {
        let (mut stream, mut answer) = (TcpStream::connect(self.member(name).1).ok()?, String::new());
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
        stream.read_to_string(&mut answer).ok().map(|_| answer)
    }

    /// `kill -9`. Returns when `up` has started it again.
    pub fn kill(&self, name: &str) {
        let pid = self.signal(name, Signal::SIGKILL);
        until("a restart", || (self.member(name).0 != pid).then_some(()));
    }

    /// Signals a member, or `up` itself.
    pub fn signal(&self, name: &str, signal: Signal) -> Pid {
        let pid = if name == "up" { Pid::from_raw(self.child.id().try_into().unwrap()) } else { self.member(name).0 };
        kill(pid, signal).unwrap();
        pid
    }

    pub fn leader(&self) -> &'static str {
        let leads =
            |name: &&str| self.get(name, "/metrics").is_some_and(|all| all.contains("\nstormglass_master_leader 1"));
        until("a leader", || ["master-1", "master-2", "master-3"].into_iter().find(leads))
    }

    /// It must end well.
    pub fn stop(mut self) {
        assert!(self.end(), "{}", self.said());
    }

    fn end(&mut self) -> bool {
        if self.child.try_wait().unwrap().is_none() {
            self.signal("up", Signal::SIGTERM);
        }
        self.child.wait().unwrap().success()
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        self.end();
    }
}
