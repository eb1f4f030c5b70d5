//! Scenario files whose servers, clients and checks are executables.
//!
//! Each run is in a *worker*, which is this program started again. A worker boots the servers once, and forks the whole simulation for
//! each run. Sixteen consecutive seeds share a boot, so a seed is the same run with and without the fork.
//!
//! | module | job |
//! |---|---|
//! | `scenario` | the file format |
//! | `play` | the phases of a run |
//! | `worker`, `pool` | the processes that carry out runs |
//! | `system` | a scenario behind the driver's trait |
//! | `outcome`, `totals` | the result of a run, and of a hunt |
#![expect(clippy::disallowed_methods, reason = "it starts and keeps runs, outside of any simulation")]
#![expect(missing_docs, reason = "only the program uses it")]

mod outcome;
mod play;
mod pool;
mod scenario;
mod system;
mod totals;
mod worker;

pub use self::outcome::{Outcome, Verdict};
pub use self::pool::Outputs;
pub use self::scenario::{Scenario, schema};
pub use self::system::Executables;
pub use self::totals::{Coverage, Record, Totals};
pub use self::worker::serve_if_asked;
