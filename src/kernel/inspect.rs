//! A look at a host from outside, between two slices of time. It needs no program of the image, and no power.

use std::io::{self, Seek, Write};
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::SimTime;

use crate::Exit;
use crate::settings::Settings;

/// What is at a path.
pub enum Found {
    Directory(Vec<String>),
    Link(String),
    File {
        len: u64,
    },
    /// A device, a pipe or a socket.
    Other,
}

/// A process that runs, or one that has failed.
pub struct ProcessInfo {
    pub pid: u32,
    pub threads: usize,
    /// The path of its program.
    pub program: String,
    pub args: Vec<String>,
    pub ended: Option<(SimTime, Exit)>,
    /// The paths of the files that it runs code from.
    pub libraries: Vec<String>,
}

/// A process that takes TCP connections from other hosts.
pub struct Listener {
    pub port: u16,
    pub args: Vec<String>,
    /// Those of its container or its server.
    pub settings: Rc<Settings>,
    /// Tells how the process has ended, once it has.
    pub exit: Box<dyn Fn() -> Option<Exit>>,
}

/// A process of a server that has ended.
#[derive(Clone)]
pub struct EndedProcess {
    pub at: SimTime,
    /// The file name of its program.
    pub program: String,
    pub exit: Exit,
    /// Whether it has accepted a connection, as a server or one of its workers does.
    pub has_accepted: bool,
    /// All signals that were sent to it.
    pub signals: Vec<i32>,
}

/// A long wait of some threads, or a silent connection.
pub struct LongWait {
    pub sentence: String,
    /// Whether a healthy server without work waits like this too.
    pub may_be_idle: bool,
}

pub trait CoreFile: Write + Seek {}

impl<T: Write + Seek> CoreFile for T {}

/// The files and the processes of a host, as one of its programs sees them.
pub trait Inspector {
    /// An absolute path without symbolic links.
    fn resolve(&self, path: &str) -> io::Result<String>;

    /// It does not follow a link at the end of the path.
    fn find(&self, path: &str) -> io::Result<Found>;

    fn read(&self, path: &str) -> io::Result<Vec<u8>>;

    /// The paths of the files on its disks that are not empty, each with whether it is likely to be a server's data.
    fn files_on_disks(&self) -> Vec<(String, bool)>;

    /// When such a file was last changed, by the host's clock.
    fn changed_at(&self, path: &str) -> io::Result<Duration>;

    /// Makes a new file in a directory that exists, durably and in no time.
    fn create(&self, path: &str, content: &[u8]) -> io::Result<()>;

    /// Deletes such a file.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// Flips the bits of `mask` in one byte of such a file.
    fn flip(&self, path: &str, offset: u64, mask: u8) -> io::Result<()>;

    fn truncate(&self, path: &str, len: u64) -> io::Result<()>;

    /// Those that run, and then those that have failed, the latest first.
    fn processes(&self) -> Vec<ProcessInfo>;

    /// Writes the process with this index in [`Self::processes`] as an ELF core file.
    fn write_core(&self, index: usize, to: &mut dyn CoreFile) -> io::Result<()>;
}
