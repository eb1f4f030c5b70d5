//! The distributed cache as a system under test. The cache itself is the package in `src/stack`.
//!
//! | module | job |
//! |---|---|
//! | `scenario` | reads and checks scenario files |
//! | `storm` | draws a plan from a seed |
//! | `deployment` | puts the cache on hosts, or on Kubernetes |
//! | `workload`, `shell` | the clients, and the shell of commands in pods |
//! | `faults` | injects the faults, with those that only the cache has |
//! | `runner` | the phases of one run: simulated, live, or on real Alluxio |
//! | `oracle` | the invariants |
//! | `outcome`, `report` | the result of a run, and its texts and pages |
//! | `search` | the cache behind the driver's trait, for hunts and shrinking |
//! | `assess` | the figures of `stormglass assess` |

pub mod assess;
pub mod deployment;
pub mod faults;
pub mod oracle;
pub mod outcome;
pub mod report;
pub mod runner;
pub mod scenario;
pub mod search;
pub mod shell;
pub mod storm;
pub mod workload;
