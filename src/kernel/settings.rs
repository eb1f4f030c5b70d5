//! What a process starts with, whether it is a linked guest or an executable.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_lab::base::lock;
use stormglass_lab::sim::mistake;

use crate::Image;
use crate::container::{Capabilities, Container};
use crate::ending::{ChildCrashes, LastWords};
use crate::linux::Suspension;

/// The `sysctls` of a container that change what the kernel does, by their paths below `/proc/sys`.
pub const TCP_SYSCTLS: [&str; 5] = [
    "net/ipv4/tcp_keepalive_time",
    "net/ipv4/tcp_keepalive_intvl",
    "net/ipv4/tcp_keepalive_probes",
    "net/ipv4/tcp_retries2",
    "net/ipv4/tcp_syn_retries",
];

/// Of an output at least so many of the last bytes are kept.
const KEPT: usize = 1 << 20;

#[derive(Clone)]
pub struct Settings {
    /// Of an executable, the first is its name.
    pub args: Vec<String>,
    pub environment: BTreeMap<String, String>,
    pub files: BTreeMap<String, Rc<[u8]>>,
    pub directory: String,
    pub hostname: Option<String>,
    pub cpus: u32,
    /// In seconds.
    pub spin_limit: u32,
    pub allowed: BTreeSet<String>,
    pub strace: bool,
    /// As the mount option: each change of a directory is durable when its call returns.
    pub dirsync: bool,
    /// As ext4's mount option: a file that replaces another is written back at its close or its rename.
    pub auto_da_alloc: bool,
    /// Whether a thread that keeps reading the clock is slowed down.
    pub throttled: bool,
    /// User and group.
    pub user: [u32; 2],
    /// The supplementary groups.
    pub groups: Vec<u32>,
    pub capabilities: Capabilities,
    /// Whether the set-user-ID bit of a program has no effect.
    pub has_no_new_privileges: bool,
    /// Whether permissions refuse what Linux refuses. Otherwise such a call succeeds, with a warning.
    pub strict_files: bool,
    pub input: Input,
    /// By resource: the soft and the hard limit, where they are not the usual ones.
    pub limits: BTreeMap<u32, [u64; 2]>,
    pub image: Option<Image>,
    /// Without it, the process shares its host's.
    pub container: Option<Rc<Container>>,
    /// Whether it is process 1 of that container.
    pub init: bool,
    /// Whether it is the one child of the runtime's own process 1, as with `docker run --init`.
    pub is_under_init: bool,
    /// What it gets when the world asks it to end.
    pub stop_signal: i32,
    pub capture: Option<Rc<Capture>>,
    /// It takes a copy of the process and its descendants, just before one of them first uses the network.
    pub suspension: Option<Rc<Suspension>>,
}

/// What a process has as its standard input.
#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Input {
    /// `/dev/null`.
    Empty,
    /// A pipe that stays open, and to which nobody writes.
    Open,
    /// A terminal at which nobody types. The outputs go to that terminal too.
    Terminal,
}

impl Input {
    pub const fn of(is_open: bool, is_terminal: bool) -> Self {
        match (is_open, is_terminal) {
            (_, true) => Self::Terminal,
            (true, false) => Self::Open,
            (false, false) => Self::Empty,
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            args: Vec::new(),
            environment: BTreeMap::new(),
            files: BTreeMap::new(),
            directory: "/".into(),
            hostname: None,
            cpus: 4,
            dirsync: false,
            auto_da_alloc: false,
            throttled: false,
            spin_limit: 10,
            allowed: BTreeSet::new(),
            strace: std::env::var_os("STORMGLASS_STRACE").is_some_and(|value| !value.is_empty()),
            user: [0; 2],
            groups: Vec::new(),
            capabilities: Capabilities::default(),
            has_no_new_privileges: false,
            strict_files: false,
            input: Input::Empty,
            limits: BTreeMap::new(),
            image: None,
            container: None,
            init: false,
            is_under_init: false,
            stop_signal: libc::SIGTERM,
            capture: None,
            suspension: None,
        }
    }
}

fn without_nul(text: String) -> String {
    if text.contains('\0') { mistake("an argument or a variable of a guest contains NUL") } else { text }
}

/// An absolute path without `.` and empty names.
///
/// # Errors
/// If it is relative, or has `..`.
pub fn absolute(path: &str) -> Result<String, String> {
    let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty() && *name != ".").collect();
    if !path.starts_with('/') || names.contains(&"..") || path.contains('\0') {
        return Err(format!("{path:?} must be an absolute path without `..`"));
    }
    Ok(format!("/{}", names.join("/")))
}

impl Settings {
    pub fn add_args(&mut self, args: impl IntoIterator<Item: Into<String>>) {
        self.args.extend(args.into_iter().map(|arg| without_nul(arg.into())));
    }

    pub fn set_variable(&mut self, name: String, value: String) {
        self.environment.insert(without_nul(name), without_nul(value));
    }

    pub fn add_file(&mut self, path: &str, content: &[u8]) {
        self.files.insert(absolute(path).unwrap_or_else(|why| mistake(&why)), content.into());
    }

    pub fn set_directory(&mut self, path: &str) {
        self.directory = absolute(path).unwrap_or_else(|why| mistake(&why));
    }

    pub fn set_hostname(&mut self, name: String) {
        self.hostname = Some(without_nul(name));
    }

    pub fn set_cpus(&mut self, cpus: u32) {
        if !(1..=64).contains(&cpus) {
            mistake(&format!("a guest has 1 to 64 CPUs, not {cpus}"));
        }
        self.cpus = cpus;
    }

    pub fn set_spin_limit(&mut self, limit: Duration) {
        self.spin_limit = u32::try_from(limit.as_secs()).unwrap_or(u32::MAX).max(1);
    }
}

/// The end of a text that grows. Clones are one text.
#[derive(Default, Clone)]
pub struct Tail(Arc<Mutex<String>>);

impl Tail {
    pub fn push(&self, more: &str) {
        let mut text = lock(&self.0);
        text.push_str(more);
        if text.len() > 2 * KEPT {
            let start = text.floor_char_boundary(text.len() - KEPT);
            text.drain(..start);
        }
    }

    /// Empties it.
    pub fn take(&self) -> String {
        std::mem::take(&mut *lock(&self.0))
    }

    pub fn text(&self) -> String {
        lock(&self.0).clone()
    }
}

/// What a process and its children have printed.
#[derive(Default)]
pub struct Capture {
    /// Standard output, and standard error.
    pub streams: [Tail; 2],
    pub both: Tail,
    pub recent: LastWords,
    pub child_crashes: ChildCrashes,
    /// Whether it stays out of the host's log.
    pub quiet: bool,
    /// If there are any, they take the bytes of the two streams as they are, and nothing else does.
    pub raw: Option<[Mutex<Vec<u8>>; 2]>,
}
