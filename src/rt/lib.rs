//! The runtime API of Stormglass, with the types and the trace that it needs.
//!
//! The cache and the Kubernetes model depend on this package alone, so a change in the simulator does not rebuild them.
//! Users reach its modules through `stormglass-lab`.

pub mod base;

pub mod trace;

pub mod rt;

#[cfg(feature = "sim")]
#[doc(hidden)]
pub mod erased;

mod credentials;

/// What only the packages of Stormglass share. It is not API, and may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use crate::credentials::{may_name_credential, names_credential};
    #[cfg(feature = "sim")]
    pub use crate::trace::secrets::keep_secret;
    pub use crate::trace::secrets::masked;
}
