//! Scenario files whose servers, clients and checks are executables.
//!
//! Each run is in a *worker*, which is this program started again. A worker boots the servers once, and forks the whole simulation for
//! each run. Sixteen consecutive seeds share a boot, so a seed is the same run with and without the fork.
#![expect(clippy::disallowed_methods, reason = "it starts and keeps runs, outside of any simulation")]
#![expect(missing_docs, reason = "only the program uses it")]

mod hunt;
mod outcome;
mod play;
mod pool;
mod scenario;
mod shrink;
mod worker;

pub use self::hunt::{Hunted, Request, hunt};
pub use self::outcome::{Outcome, Verdict};
pub use self::pool::{Outputs, Pool};
pub use self::scenario::Scenario;
pub use self::shrink::{Search, keep};
pub use self::worker::serve_if_asked;
