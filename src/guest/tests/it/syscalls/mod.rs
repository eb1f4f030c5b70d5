//! One table of system-call behaviours, on the real kernel and in a guest. Each case returns what it saw, and both must have seen the same.
#![expect(unsafe_code, reason = "some calls have no safe wrapper in std")]

mod files;
pub mod sockets;
mod waiting;

use std::fmt::Debug;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use stormglass_guest::{self as guest, seeds};

/// What a case saw, a line for each observation.
#[derive(Default)]
struct Seen(Vec<String>);

impl Seen {
    #[track_caller]
    fn value(&mut self, value: impl Debug) {
        self.0.push(format!("line {}: {value:?}", std::panic::Location::caller().line()));
    }

    #[track_caller]
    fn result(&mut self, result: io::Result<impl Debug>) {
        self.value(result.map_err(|error| (error.kind(), error.raw_os_error())));
    }

    /// Whether it succeeded, where the value differs between runs.
    #[track_caller]
    fn outcome<T>(&mut self, result: io::Result<T>) {
        self.result(result.map(drop));
    }

    /// The result of a function of glibc.
    #[track_caller]
    fn call(&mut self, answer: impl TryInto<u64>) {
        self.result(answer.try_into().map_err(|_| io::Error::last_os_error()));
    }

    /// The events of a descriptor, once loopback has delivered everything.
    #[track_caller]
    fn events(&mut self, fd: &impl AsRawFd) {
        settle();
        let mut entry =
            libc::pollfd { fd: fd.as_raw_fd(), events: libc::POLLIN | libc::POLLOUT | libc::POLLRDHUP, revents: 0 };
        // SAFETY: one entry.
        unsafe { libc::poll(&mut entry, 1, 0) };
        self.value(entry.revents);
    }
}

fn settle() {
    std::thread::sleep(20 * crate::MS);
}

/// Runs the case in a new directory, and returns what it saw.
fn observe(case: fn(&Path, &mut Seen), directory: &Path) -> Vec<String> {
    let mut seen = Seen::default();
    std::fs::create_dir(directory).unwrap();
    case(directory, &mut seen);
    seen.0
}

/// Runs `observe` in a guest, and then on the kernel.
fn compare(observe: fn(PathBuf) -> Vec<String>) {
    seeds(0..2).run(|sim| {
        let simulated = guest::call(sim, observe, "/tmp/case".into());
        let directory = std::env::temp_dir().join(format!("stormglass-syscalls-{}", std::process::id()));
        let real = observe(directory.clone());
        std::fs::remove_dir_all(directory).unwrap();
        assert!(!real.is_empty() && real.len() == simulated.len(), "{real:#?} {simulated:#?}");
        let differences = real.iter().zip(&simulated).filter(|(real, simulated)| real != simulated);
        let differences: String =
            differences.map(|(real, simulated)| format!("kernel {real}\n guest {simulated}\n")).collect();
        assert!(differences.is_empty(), "\n{differences}");
    });
}

macro_rules! cases {
    ($(fn $name:ident($directory:pat_param, $seen:ident) $body:block)*) => {$(
        #[test]
        fn $name() {
            super::compare(|path| super::observe(|$directory, $seen| $body, &path));
        }
    )*};
}
use cases;
