//! The distributed cache as a system under test. The cache itself is the package in `src/cache`.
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
#![expect(missing_docs, reason = "only the packages of Stormglass use it")]
#![cfg_attr(
    all(test, not(feature = "all-tests")),
    allow(dead_code, reason = "the slow tests are plain functions without that feature")
)]

pub mod assess;
pub mod deployment;
mod faults;
pub mod oracle;
pub mod outcome;
pub mod report;
pub mod runner;
pub mod scenario;
pub mod search;
pub mod shell;
pub mod storm;
pub mod workload;

use stormglass_lab::__private::{driver, steps};
use stormglass_lab::{base, erased, harness, rt, trace, world};
