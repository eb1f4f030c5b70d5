//! The runtime API of Stormglass: the only way to time, randomness, tasks, channels, network and disk.
//!
//! Names and semantics mirror tokio's and std's. Each call goes to the simulation that is installed on this thread
//! ([`backend::enter`]), or to tokio where there is none. Everything here is `Send`, so the same code runs on tokio's threads.
//!
//! The cache and the Kubernetes model depend on this package and not on the simulator, so a change there does not rebuild them.
//! Users reach it as `stormglass_lab::rt`.

pub mod base;
mod credentials;
#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod erased;
pub mod trace;

#[cfg(feature = "mimalloc")]
pub mod alloc;
pub mod backend;
pub mod chan;
pub mod chance;
#[doc(hidden)]
pub mod errno;
#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod escape;
pub mod fs;
#[cfg(feature = "sim")]
pub mod interpose;
#[cfg(feature = "sim")]
pub mod log;
#[cfg(feature = "sim")]
pub mod hyper_io;
#[doc(hidden)]
pub mod mounts;
pub mod net;
#[doc(hidden)]
pub mod platform;
#[cfg(feature = "openraft")]
pub mod raft;
mod select;
pub mod signal;
pub mod task;
pub mod time;
mod wait;

pub use select::{Either, select2};

/// What only the packages of Stormglass share. It is not API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::credentials::{may_name_credential, names_credential};
    #[cfg(feature = "sim")]
    pub use crate::trace::secrets::keep_secret;
    pub use crate::trace::secrets::masked;
}
