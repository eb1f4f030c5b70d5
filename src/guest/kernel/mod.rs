//! The kernel of guests: each system call as a function on the world's engine and disks. It has no unsafe code.
//!
//! It follows Linux on x86-64. What it lacks is [`Error::Unsupported`]: that fails the test by name, and never reaches the machine.

mod calls;
mod descriptor;
mod epoll;
mod fs;
mod futex;
mod io;
mod names;
mod output;
mod pipe;
mod process;
mod schedule;
mod signal;
mod socket;
mod system;
mod temper;
mod time;
mod wait;

use std::cell::{Cell, OnceCell};
use std::rc::Rc;

use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::disk::Disks;
use stormglass_lab::world::engine::World;

pub use self::Error::{Errno, Unsupported};
pub use self::process::run;
pub use self::socket::encode_address;
pub use crate::cpu::visit;

/// Why a system call failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Error {
    Errno(i32),
    /// The simulator lacks this part of the call.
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

/// `Err(Errno(errno))` unless the condition holds.
const fn require(condition: bool, errno: i32) -> Result<()> {
    if condition { Ok(()) } else { Err(Errno(errno)) }
}

/// What the guests of one simulation share.
pub struct Kernel {
    world: Rc<dyn World>,
    disks: Rc<Disks>,
    reporter: Reporter,
    /// The last ID given to a thread or an open file.
    last_id: Cell<u32>,
    futexes: futex::Futexes,
    locks: fs::Locks,
    mirrors: fs::Mirrors,
    unix_sockets: socket::UnixNames,
    output: output::Transcripts,
    names: names::ThreadNames,
}

impl Kernel {
    /// The kernel of this thread's simulation.
    ///
    /// # Errors
    /// Why guests cannot run here.
    pub fn of(sim: &Sim) -> std::result::Result<Rc<Self>, String> {
        thread_local!(static KERNEL: OnceCell<Rc<Kernel>> = const { OnceCell::new() });
        crate::cpu::install(sim.is_alone())?;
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
            futexes: futex::Futexes::default(),
            locks: fs::Locks::default(),
            mirrors: fs::Mirrors::default(),
            unix_sockets: socket::UnixNames::default(),
            output: output::Transcripts::default(),
        };
        Ok(KERNEL.with(|kernel| kernel.get_or_init(|| Rc::new(new())).clone()))
    }

    fn next_id(&self) -> u32 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    /// What the guests of a host have printed.
    pub fn output(&self, host: &str) -> String {
        self.output.of(|id: HostId| self.world.host_name(id) == host)
    }
}
