//! Runs Stormglass scenarios from Rust: a distributed cache, with Kubernetes and Fluid, on a simulated network, clock and disk.
//!
//! Load a [`Scenario`](sim::scenario::Scenario), call [`sim::run`], and read the [`Outcome`](sim::outcome::Outcome): its
//! [`Verdict`](oracle::Verdict) and [`Violation`](oracle::Violation)s. [`report`] formats it. To test a service of your own,
//! use the package `stormglass-lab`.
//!
//! The modules that this documentation hides are internals. They stay compatible, but new code should not need them.

#[doc(inline)]
pub use stormglass_base::base;
#[doc(hidden)]
pub use stormglass_kube::kube;
use stormglass_lab::harness;
#[doc(hidden)]
pub use stormglass_lab::{rt, trace, world};
#[doc(hidden)]
pub use stormglass_stack::stack;

pub mod oracle;

pub mod sim;

#[doc(hidden)]
pub mod hunt;

mod assess;

pub mod report;

mod search;

#[doc(hidden)]
pub mod cli;
