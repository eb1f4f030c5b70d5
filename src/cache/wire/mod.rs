//! What masters, workers and clients say to each other.

pub(crate) mod error;
pub mod master;
pub mod property;
pub(crate) mod raw;
pub mod rpc;
pub(crate) mod types;
pub mod worker;

pub use error::{FsError, FsResult};
pub use types::*;
