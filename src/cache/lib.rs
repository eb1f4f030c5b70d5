//! The real distributed cache: masters that agree through Raft, workers that keep blocks, clients that read and write
//! through them, and the under-stores behind.
//!
//! Everything waits, connects and stores through [`crate::rt`]; nothing here knows whether the world is simulated.

pub mod journal;
pub mod client;
pub mod fuse;
pub mod master;
#[doc(hidden)]
pub mod imitation;
pub mod observe;
#[doc(hidden)]
pub mod old_release;
mod path_locks;
#[doc(hidden)]
pub mod reserve;
mod stages;
pub mod ufs;
pub mod wire;
pub mod worker;
pub mod zookeeper;

use stormglass_rt::{self as rt, base, trace};
