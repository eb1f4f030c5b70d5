//! Signals: SIGTERM from the world, and those that a process sends to itself.
//!
//! Differs: a handler runs on a thread of its own, so no call is interrupted, and masks have no effect.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_kernel::linux::{Result, Unsupported, require};
use stormglass_kernel::real::{self, Arg, Ptr};
use stormglass_lab::rt::signal::terminated;

use super::Linked;
use crate::Exit;
use crate::cpu::Entry;

/// glibc sends it to every thread, under a lock that all processes share.
const SETXID: i32 = 33;
const HANDLER_STACK: usize = 1 << 20;
/// Linux ignores these by default, and Rust's runtime ignores SIGPIPE.
const IGNORED: [i32; 5] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH, libc::SIGPIPE];

#[derive(Default)]
pub struct Actions {
    /// The kernel's `struct sigaction`, which begins with the handler.
    actions: RefCell<BTreeMap<i32, [Arg; 4]>>,
    listens: Cell<bool>,
    pub has_got_sigterm: Cell<bool>,
}

impl Linked {
    pub fn sigaction(self: &Rc<Self>, signal: i32, new: Ptr, old: Ptr) -> Result {
        require((1..=64).contains(&signal), libc::EINVAL)?;
        let new = new.given().map(Ptr::read::<[Arg; 4]>).transpose()?;
        let mut actions = self.signals.actions.borrow_mut();
        old.given().map(|old| old.write(actions.get(&signal).copied().unwrap_or([Arg::ZERO; 4]))).transpose()?;
        let Some(new) = new else { return Ok(0) };
        require(!matches!(signal, libc::SIGKILL | libc::SIGSTOP), libc::EINVAL)?;
        actions.insert(signal, new);
        if signal == libc::SIGTERM && !self.signals.listens.replace(true) {
            let process = Rc::downgrade(self);
            real::spawn(&*self.kernel.world, "signal", async move {
                let _ = terminated().await;
                process.upgrade().filter(|process| !process.has_ended()).map(|process| process.deliver(libc::SIGTERM));
            });
        }
        Ok(0)
    }

    /// `kill` and `tgkill`. The handler has run when it returns, unless it waits for something.
    pub async fn kill(self: &Rc<Self>, process: Arg, signal: i32) -> Result {
        if process.int() != self.pid as i32 {
            return Err(Unsupported("another process"));
        }
        if signal == SETXID {
            return Err(Unsupported("the signal of `setuid` and its like"));
        }
        if signal != 0 {
            self.deliver(signal)?;
            stormglass_lab::rt::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        Ok(0)
    }

    fn deliver(self: &Rc<Self>, signal: i32) -> Result<()> {
        if signal == libc::SIGTERM {
            self.signals.has_got_sigterm.set(true);
        }

        let handler = self.signals.actions.borrow().get(&signal).map_or(Arg::ZERO, |action| action[0]);
        match handler.size() {
            libc::SIG_DFL if !IGNORED.contains(&signal) => self.end(Exit::Signal(signal)),
            libc::SIG_DFL | libc::SIG_IGN => {}
            _ => drop(self.spawn(Entry::signal(handler.ptr(), signal), HANDLER_STACK, self.kernel.next_id(), true)?),
        }
        Ok(())
    }
}
