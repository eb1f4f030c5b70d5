//! The end of a boot that several seeds share.

use std::io::Write;
use std::rc::Rc;

use super::Sim;
use super::tell::mistake;
use crate::base::Seed;

/// So many consecutive seeds share a boot.
pub const SEEDS_PER_BOOT: u64 = 16;

/// The seed of the boot that a seed begins with.
pub const fn boot_of(seed: u64) -> u64 {
    seed / SEEDS_PER_BOOT
}

/// What a shared boot needs of the kernel that runs guests and executables.
pub trait Bootable {
    /// Makes a copy of this process for each request. It returns only in the copies, each with its input.
    #[expect(clippy::disallowed_types, reason = "the input is a real pipe")]
    fn make_copies(&self, requests: &mut dyn Iterator<Item = String>, replies: &mut dyn Write) -> std::fs::File;

    /// From now on this seed schedules the threads, and gives their entropy.
    fn end_boot(&self, seed: Seed);
}

impl Sim {
    /// Tells the simulation of its kernel.
    #[doc(hidden)]
    pub fn set_kernel(&self, kernel: Rc<dyn Bootable>) {
        self.kernel.get_or_init(|| kernel);
    }

    /// None before the first guest or executable.
    pub(crate) fn kernel(&self) -> Option<&dyn Bootable> {
        self.kernel.get().map(|kernel| &**kernel)
    }

    /// From now on this seed decides the storms, the order of tasks and threads, and the fate of each message.
    pub(crate) fn end_boot(&mut self, seed: Seed) {
        if self.storms.borrow().count > 0 {
            mistake("sixteen seeds would have the same storm; start it in `run`, and not in `boot`");
        }

        self.reseed(seed);
        if let Some(glass) = self.lab.world.as_glass() {
            glass.reseed(seed.fork("after boot", 0));
        }
        if let Some(kernel) = self.kernel() {
            kernel.end_boot(seed);
        }
    }
}
