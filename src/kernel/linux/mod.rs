//! The kernel of guests: each system call as a function on the world's engine and disks. It has no unsafe code.
//!
//! It follows Linux on x86-64. What it lacks never reaches the machine; `gaps.rs` says what happens then.

mod calls;
mod copies;
mod credentials;
mod descriptor;
mod epoll;
mod exe;
mod forks;
mod fs;
mod futex;
mod gaps;
mod hosts;
mod io;
mod ipc;
mod limits;
mod log_files;
mod memory;
mod names;
mod output;
mod permissions;
mod pipe;
mod process;
mod schedule;
mod socket;
mod system;
mod temper;
mod terminal;
mod time;
mod wait;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::disk::Disks;
use stormglass_lab::world::engine::World;

pub use self::Error::{Absent, Errno, Unsupported};
pub use self::exe::Suspension;
pub use self::fs::MountList;
pub use self::process::{Body, Process, Program};
pub use self::socket::encode_address;
use crate::container::contacts::Contacts;
use crate::container::{ChildJudge, Container};
pub use crate::real::{TimeStampTrap, claim_core, leave_reaper_behind, release_core};
use crate::reports::Reports;

/// `libvoidstar.so`, through which the SDKs of Antithesis report.
pub const ANTITHESIS_LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/voidstar"));
/// The program that `$ANTITHESIS_STOP_FAULTS` names.
pub const STOP_FAULTS_PROGRAM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stop_faults"));

/// Why a system call failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Error {
    Errno(i32),
    /// The simulator lacks this part of the call, and fails with this errno, as a Linux without it does.
    Absent(&'static str, i32),
    /// The simulator lacks this part of the call, and no Linux does. To go on would falsify the result.
    Unsupported(&'static str),
}

pub type Result<T = usize> = std::result::Result<T, Error>;

const AGAIN: Error = Errno(libc::EAGAIN);
const INVALID: Error = Errno(libc::EINVAL);

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Errno(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

impl Error {
    /// What the program is told.
    pub const fn errno(self) -> i32 {
        match self {
            Errno(errno) | Absent(_, errno) => errno,
            Unsupported(_) => libc::ENOSYS,
        }
    }
}

impl From<Error> for std::io::Error {
    fn from(error: Error) -> Self {
        Self::from_raw_os_error(error.errno())
    }
}

/// `Err(Errno(errno))` unless the condition holds.
pub const fn require(condition: bool, errno: i32) -> Result<()> {
    if condition { Ok(()) } else { Err(Errno(errno)) }
}

/// What the guests of one simulation share.
pub struct Kernel {
    pub world: Rc<dyn World>,
    disks: Rc<Disks>,
    pub reporter: Reporter,
    /// The last ID given to a thread or an open file.
    last_id: Cell<u32>,
    /// The last inode given to a pipe, a socket or their like.
    last_inode: Rc<Cell<u32>>,
    /// Seeds the order of names in directories, and the boot IDs.
    salt: u64,
    hosts: hosts::Hosts,
    refusals: permissions::Refusals,
    ipc: ipc::Namespaces,
    named_pipes: pipe::NamedPipes,
    watchers: fs::Watchers,
    futexes: futex::Futexes,
    locks: fs::Locks,
    fuse: fs::Filesystems,
    mirrors: fs::Mirrors,
    unix_sockets: socket::UnixNames,
    output: output::Transcripts,
    output_watchers: RefCell<Vec<output::Watcher>>,
    unfinished_lines: log_files::UnfinishedLines,
    limits: limits::Limits,
    pub names: names::ThreadNames,
    groups: socket::Groups,
    /// What the processes of each host see, unless they have their own.
    containers: RefCell<BTreeMap<HostId, Rc<Container>>>,
    pub(crate) contacts: Contacts,
    pub(crate) child_judge: RefCell<Option<ChildJudge>>,
    pub(crate) servers: crate::test_steps::Servers,
    executables: exe::Executables,
    pub guests: forks::Guests,
    supervised: Rc<exe::Supervised>,
    reports: Rc<Reports>,
    /// A checksum of all that executables have written and sent. Events have only the lengths.
    written: Cell<u32>,
}

impl Kernel {
    /// The kernel of this thread's simulation.
    ///
    /// # Errors
    /// Why guests cannot run here.
    pub fn of(sim: &Sim) -> std::result::Result<Rc<Self>, String> {
        thread_local!(static KERNEL: OnceCell<Rc<Kernel>> = const { OnceCell::new() });
        if !sim.is_alone() {
            return Err("guests run only in a simulation from `seeds(..)`, which has a process to itself".into());
        }
        let reports = || {
            let reports = Rc::new(Reports::default());
            let checked = reports.clone();
            sim.reporter().at_finish(move |reporter| checked.check(reporter));
            reports
        };
        let supervised = || {
            let supervised = Rc::new(exe::Supervised::default());
            let checked = supervised.clone();
            let world = sim.lab().world.clone();
            sim.reporter().at_finish(move |reporter| checked.check(reporter, world.world_now()));
            supervised
        };
        let names = || {
            let names = names::ThreadNames::default();
            let listed = names.clone();
            sim.reporter().list_threads(move || listed.lines());
            names
        };
        let new = || Self {
            names: names(),
            world: sim.lab().world.clone(),
            disks: sim.lab().disks.clone(),
            reporter: sim.reporter(),
            last_id: Cell::new(1),
            last_inode: Rc::default(),
            salt: sim.chance("kernel").bits(),
            hosts: hosts::Hosts::default(),
            refusals: permissions::Refusals::default(),
            ipc: ipc::Namespaces::default(),
            named_pipes: pipe::NamedPipes::default(),
            watchers: fs::Watchers::default(),
            futexes: futex::Futexes::default(),
            locks: fs::Locks::default(),
            fuse: fs::Filesystems::default(),
            mirrors: fs::Mirrors::default(),
            unix_sockets: socket::UnixNames::default(),
            output: output::Transcripts::default(),
            output_watchers: RefCell::default(),
            unfinished_lines: log_files::UnfinishedLines::default(),
            limits: limits::Limits::default(),
            groups: socket::Groups::default(),
            containers: RefCell::default(),
            contacts: Contacts::default(),
            child_judge: RefCell::default(),
            servers: crate::test_steps::Servers::default(),
            executables: exe::Executables::new(sim.chance("executables")),
            guests: forks::Guests::default(),
            reports: reports(),
            supervised: supervised(),
            written: Cell::new(0),
        };
        sim.reporter().note_processors();

        let installed = || {
            let kernel = Rc::new(new());
            sim.set_kernel(kernel.clone());
            sim.set_stage_without_images(Rc::new(crate::test_steps::carry_out));
            kernel
        };
        Ok(KERNEL.with(|kernel| kernel.get_or_init(installed).clone()))
    }

    pub fn reports(&self) -> &Reports {
        &self.reports
    }

    pub fn next_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    /// Sets what the host's later processes see, unless they have their own.
    pub fn set_container(&self, host: HostId, container: Rc<Container>) {
        self.containers.borrow_mut().insert(host, container);
    }

    /// What the guests of a host have printed.
    pub fn output(&self, host: &str) -> String {
        self.output.of(|id: HostId| self.world.host_name(id) == host)
    }
}
