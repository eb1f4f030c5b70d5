//! The thread that waits for a FUSE request.
//!
//! The kernel lets no signal end a call that the file system has received. As on NFS, only a fatal signal ends one here: programs do
//! not expect `EINTR` from files. `FUSE_INTERRUPT` does not tell which signal came, comes only for the first one, and does not come
//! for the `close` of a killed process. So the caller's signals are read instead.

use std::time::Duration;

use tokio::sync::watch;

use crate::process::signal_set;
use crate::rt::time::sleep;

const POLL: Duration = Duration::from_millis(200);

/// The signals whose default action does not end a process.
const HARMLESS: [i32; 8] = [
    libc::SIGCHLD,
    libc::SIGCONT,
    libc::SIGSTOP,
    libc::SIGTSTP,
    libc::SIGTTIN,
    libc::SIGTTOU,
    libc::SIGURG,
    libc::SIGWINCH,
];

/// Ready once a fatal signal waits for the thread. Never for 0, which is the kernel or a thread outside this PID namespace.
pub async fn killed(thread: u32) {
    loop {
        sleep(POLL).await;
        if std::fs::read(format!("/proc/{thread}/status"))
            .is_ok_and(|status| is_dying(&String::from_utf8_lossy(&status)))
        {
            return;
        }
    }
}

fn is_dying(status: &str) -> bool {
    let set = |name| signal_set(status, name);
    let harmless = HARMLESS.iter().fold(0, |all, signal| all | 1 << (signal - 1));
    (set("SigPnd") | set("ShdPnd")) & !(set("SigBlk") | set("SigIgn") | set("SigCgt") | harmless) != 0
}

/// Counts the changes that go on for callers that were killed.
#[derive(Clone, Default)]
pub struct Abandoned(watch::Sender<usize>);

/// One of them, until it is dropped.
pub struct Counted<'a>(&'a Abandoned);

impl Abandoned {
    pub fn add(&self) -> Counted<'_> {
        self.0.send_modify(|count| *count += 1);
        Counted(self)
    }

    /// Ready when there are none.
    pub async fn ended(&self) {
        if *self.0.borrow() > 0 {
            drop(self.0.subscribe().wait_for(|count| *count == 0).await);
        }
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|count| *count -= 1);
    }
}
