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
//! For every detail of one run, load a [`Scenario`](sim::scenario::Scenario), call [`sim::run`], and read the
//! [`Outcome`](sim::outcome::Outcome). To test a service of your own, use the package `stormglass-guest`.
//!
//! The modules that this documentation hides are internals. They stay compatible, but new code should not need them.
#![cfg_attr(
    all(test, not(feature = "all-tests")),
    allow(dead_code, reason = "the slow tests are plain functions without that feature")
)]

#[doc(inline)]
pub use stormglass_base::base;
#[doc(hidden)]
pub use stormglass_kube::kube;
use stormglass_lab::__private::{driver, steps};
use stormglass_lab::{erased, harness};
#[doc(hidden)]
pub use stormglass_lab::{rt, trace, world};
#[doc(hidden)]
pub use stormglass_stack::stack;

mod cache;
// `cli` is a released path.
#[path = "cli/mod.rs"]
mod command_line;
mod compat;
mod test;

#[doc(hidden)]
pub use compat::{cli, hunt};
pub use compat::{oracle, report, sim};
pub use test::{Enumerated, Finding, Report, Test};
