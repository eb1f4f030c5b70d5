//! The simulated Linux kernel of guests, and unmodified executables on it.
//!
//! Use it through the package `stormglass-guest`, which exports its public types.
#![cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64")),
    allow(dead_code, unused_imports, reason = "only the kernel uses some items, and here there is none")
)]

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[doc(hidden)]
pub mod linux;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
#[doc(hidden)]
#[path = "unsupported.rs"]
pub mod linux;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
#[doc(hidden)]
pub mod real;

#[doc(hidden)]
pub mod agent;
#[doc(hidden)]
pub mod container;
#[doc(hidden)]
pub mod damage;
#[doc(hidden)]
pub mod ending;
mod executable;
#[doc(hidden)]
pub mod file_mode;
mod image;
#[doc(hidden)]
pub mod inspect;
#[doc(hidden)]
pub mod reports;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod test_steps;

use std::fmt;

pub use stormglass_lab as lab;

pub use self::executable::{Executable, Output};
#[doc(hidden)]
pub use self::executable::{report_end_of_server, run_as_client, serve_changing};
pub use self::image::Image;
#[doc(hidden)]
pub use self::image::runtime;

/// How a guest process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exit {
    /// It exited with this code; 101 after a panic in `main`.
    Code(u8),
    /// This signal ended it.
    Signal(i32),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit status {code}"),
            Self::Signal(signal) => write!(f, "killed by signal {signal}"),
        }
    }
}

impl std::error::Error for Exit {}
