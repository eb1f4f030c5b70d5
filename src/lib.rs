//! Runs a distributed cache, with Kubernetes and Fluid, on a simulated network, clock and disk, and checks it under faults.
//!
//! A [`Test`] runs a scenario file over seeds, and fails with the command that replays a bad one:
//!
//! ```no_run
//! # /*
//! #[test]
//! # */
//! fn the_cache_survives_its_leader() {
//!     let report = stormglass::Test::new("tests/failover.yaml").seeds(0..20).run();
//!     insta::assert_snapshot!(report);
//! }
//! ```
//!
//! The scenario may be that of a compose file too. To test the code of a Rust service, use the package `stormglass-guest`.
#![cfg_attr(
    all(test, not(feature = "all-tests")),
    allow(dead_code, reason = "the slow tests are plain functions without that feature")
)]

use stormglass_lab::__private::steps;
use stormglass_lab::{base, erased, harness, rt, trace, world};

/// The lab's driver, and the command that runs a Rust test again.
mod driver {
    pub use stormglass_lab::__private::command_of_test;
    pub use stormglass_lab::__private::driver::*;
}

#[doc(hidden)]
pub mod cli;
mod test;

pub use test::{Enumerated, Finding, Report, Test};
