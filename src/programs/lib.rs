//! Scenario files whose servers, clients and checks are executables.
//!
//! Each run is in a *worker*, which is this program started again. A worker boots the servers once, and forks the whole simulation for
//! each run. Sixteen consecutive seeds share a boot, so a seed is the same run with and without the fork.
//!
//! | module | job |
//! |---|---|
//! | `scenario` | the file format |
//! | `deployment`, `images` | the compose files or manifests that a scenario names, and their images |
//! | `starter` | a new scenario for such files |
//! | `stage` | the programs and containers of a run |
//! | `play` | the phases of a run |
//! | `runner`, `workload` | the programs that are meant to end, and the built-in ones |
//! | `outages` | the failovers and the stalls of a run |
//! | `usual` | the usual failures of an application's dependencies |
//! | `steering` | the seeds that a hunt leaves out |
//! | `evidence`, `replay` | what a pass needs, and how a replay compares with its plan |
//! | `docker_script` | a failure as a script for real Docker |
//! | `shell` | a look inside a run |
//! | `worker`, `pool` | the processes that carry out runs |
//! | `system` | a scenario behind the driver's trait |
//! | `tested_code` | whether two hunts test the same code |
//! | `outcome`, `duties` | the result of a run, and what all runs of a hunt must show |
#![expect(clippy::disallowed_methods, reason = "it starts and keeps runs, outside of any simulation")]
#![expect(missing_docs, reason = "only the program uses it")]

mod deployment;
mod docker_script;
mod duties;
mod earlier;
mod evidence;
mod file_system;
mod images;
mod log;
mod outages;
mod outcome;
mod play;
mod pool;
mod replay;
mod runner;
mod scenario;
pub mod shell;
mod stage;
pub mod starter;
mod steering;
mod operator_log;
mod system;
mod tested_code;
mod usual;
mod worker;
mod workload;

pub use stormglass_lab::__private::driver::Verdict;

pub use self::docker_script::DockerScript;
pub use self::duties::Coverage;
pub use self::file_system::OF_FILE_SYSTEM;
pub use self::outcome::{Outcome, Verbosity};
pub use self::pool::Outputs;
pub use self::scenario::{Scenario, parse_time, schema};
pub use self::system::Executables;
pub use self::usual::{ASSESSED, prolonged};
pub use self::worker::serve_if_asked;
