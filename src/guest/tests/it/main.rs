//! Guests as their users meet them.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    clippy::unwrap_used,
    reason = "guests are ordinary programs"
)]
#![cfg_attr(
    not(feature = "all-tests"),
    allow(dead_code, clippy::expect_used, reason = "the slow tests are plain functions without that feature")
)]

mod boots;
mod channels;
mod documented_names;
mod evidence;
mod executables;
mod failovers;
mod faults;
mod histories;
mod locks;
mod logs;
mod loud;
mod processes;
mod signatures;
mod spin_loops;
mod storms;
mod syscalls;
mod threads;
mod tokio_programs;

use std::net::TcpListener;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use stormglass_guest::{Sim, seeds};

const MS: Duration = Duration::from_millis(1);
const SEC: Duration = Duration::from_secs(1);

/// Runs `work` on so many threads, and gives each its number.
fn on_threads(count: u64, work: impl Fn(u64) + Sync) {
    let work = &work;
    std::thread::scope(|scope| {
        for number in 0..count {
            scope.spawn(move || work(number));
        }
    });
}

/// Accepts each connection, and closes it at once.
fn accept_and_close(listener: &TcpListener) {
    for connection in listener.incoming() {
        drop(connection);
    }
}

/// Asserts that the test fails, and that its message has all these parts.
fn fails_with(parts: &[&str], test: impl Fn(&Sim) + Sync) {
    let result = catch_unwind(AssertUnwindSafe(|| seeds(0..1).shrink_for(Duration::ZERO).run(&test)));
    if std::env::var_os("STORMGLASS_ANSWER").is_some() {
        // The child process of a seed ends as usual. An attempt on ext4 may pass.
        return result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
    let said = result.unwrap_err().downcast::<String>().unwrap();
    parts.iter().for_each(|part| assert!(said.contains(part), "`{part}` is missing in:\n{said}"));
}
