//! The cache as real processes: what `stormglass up`, `serve`, `mount` and `fs` run. Internal to the program.
//!
//! | file | what |
//! |---|---|
//! | `config` | the file that names a cluster's masters and holds its key |
//! | `data_dir` | whose a data directory is |
//! | `process` | signals, logs and the runtime of one process |
//! | `status` | health, metrics and facts over HTTP |
//! | `servers` | a master and a worker |
//! | `mount`, `mount_point`, `kernel`, `caller` | the kernel mount |
//! | `stores` | under-stores, and the checks of a mount |
//! | `private` | the files that no mount serves |
//! | `fs` | the cache's own commands |
//! | `up`, `supervisor`, `child` | a whole cluster on one machine |
//! | `journals`, `known_stores` | what `up` checks before it starts a member |
//!
//! Nothing here is simulated, so nothing here decides about data: that is the cache's.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "this package is the real side of the cache")]
#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "only the mount uses some items, and here there is none")
)]

use stormglass_rt::{self as rt, base};

#[cfg(target_os = "linux")]
mod caller;
pub mod child;
pub mod config;
mod data_dir;
pub mod fs;
mod journals;
#[cfg(target_os = "linux")]
mod kernel;
mod known_stores;
pub mod mount;
#[cfg(target_os = "linux")]
mod mount_point;
mod private;
pub mod process;
pub mod servers;
pub mod status;
pub mod stores;
mod supervisor;
pub mod up;

/// Why a command ended early.
#[derive(Debug)]
pub enum Error {
    /// It cannot work as it was given; starting it again would not help.
    Refused(String),
    /// It failed under way.
    Failed(String),
}

/// The result of a command.
pub type Result<T = ()> = std::result::Result<T, Error>;

impl Error {
    /// The exit code of a refusal.
    pub const REFUSED: u8 = 2;

    /// The exit code.
    pub const fn code(&self) -> u8 {
        if matches!(self, Self::Refused(_)) { Self::REFUSED } else { 1 }
    }

    /// Refuses with an error about a path.
    fn at(path: &std::path::Path) -> impl Fn(std::io::Error) -> Self {
        move |error| Self::Refused(format!("{}: {error}", path.display()))
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Self::Refused(text) | Self::Failed(text)) = self;
        f.write_str(text)
    }
}
