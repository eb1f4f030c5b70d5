//! Copies of a whole simulation, with its executables and its linked guests. Seeds share a boot through them.
#![expect(clippy::disallowed_types, reason = "the input of a copy is a real pipe")]

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io;
use std::process::ExitStatus;
use std::rc::{Rc, Weak};

use stormglass_lab::__private::Bootable;
use stormglass_lab::base::Seed;

use super::{Kernel, Process};
use crate::real;

/// Switches the traps of linked guests on again in a fork.
pub type Rearm = fn() -> io::Result<()>;

/// The linked guests, which live in the simulator's own process.
#[derive(Default)]
pub struct Guests {
    all: RefCell<Vec<Weak<Process>>>,
    rearm: Cell<Option<Rearm>>,
    /// How many of them have had several threads.
    pub threaded: Cell<u64>,
}

impl Guests {
    pub fn add(&self, process: &Rc<Process>, rearm: Rearm) {
        let mut all = self.all.borrow_mut();
        all.retain(|other| other.strong_count() > 0);
        all.push(Rc::downgrade(process));
        self.rearm.set(Some(rearm));
    }

    fn existing(&self) -> Vec<Rc<Process>> {
        self.all.borrow().iter().filter_map(Weak::upgrade).collect()
    }
}

impl Process {
    pub(super) fn reseed(&self, seed: Seed) {
        self.scheduler.chance.replace(seed.stream("guest/schedule", 0));
        self.entropy.replace(seed.stream("guest/entropy", 0));
    }
}

impl Kernel {
    /// Copies the simulation with all its processes, between two slices of time. The copy gets `None`, and has only the
    /// calling thread. The original waits for its end, and is unchanged.
    ///
    /// # Errors
    /// In either of them, if the machine refuses a process or memory.
    pub fn fork(&self) -> io::Result<Option<ExitStatus>> {
        let ended = real::fork_simulator()?;
        if ended.is_none() {
            self.branch()?;
        }
        Ok(ended)
    }

    /// From now on this process only makes copies of the simulation, one for each of these requests of a `Resident`.
    /// The copies run side by side. Each returns with its input, and has a standard output of its own.
    pub fn serve_copies(&self, requests: impl Iterator<Item = String>, replies: impl io::Write) -> File {
        real::serve_copies(requests, replies, || self.branch())
    }

    /// In a fork of the simulator: leaves the stubs and the shared memory to the original, and goes on with copies.
    fn branch(&self) -> io::Result<()> {
        let mut mirrors = Vec::new();

        self.branch_executables(&mut mirrors)?;
        self.ipc.branch(&mut mirrors)?;
        for guest in self.guests.existing() {
            guest.memory().branch(&mut mirrors)?;
        }
        self.guests.rearm.get().map_or(Ok(()), |rearm| rearm())
    }
}

impl Bootable for Kernel {
    fn make_copies(&self, requests: &mut dyn Iterator<Item = String>, replies: &mut dyn io::Write) -> File {
        self.serve_copies(requests, replies)
    }

    fn end_boot(&self, seed: Seed) {
        self.reseed(seed);

        // Otherwise no seed of most boots would search for lock races.
        self.guests.threaded.set(0);
        for guest in self.guests.existing() {
            let seed = seed.fork("linked guest", guest.id.into());
            guest.reseed(seed);
            guest.scheduler.temper.draw_again(seed.stream("guest/temper", 0));
        }
    }
}
