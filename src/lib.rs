//! Stormglass: deterministic simulation and chaos for distributed caches on Kubernetes.
//!
//! Layers, each importing only from the left of itself:
//! `base -> trace -> rt -> { stack | kube | world } -> oracle -> sim -> hunt -> report -> cli`.
//! docs/architecture.md tells what each is for.

#[doc(inline)]
pub use stormglass_base::base;
#[doc(inline)]
pub use stormglass_kube::kube;
use stormglass_lab::harness;
#[doc(inline)]
pub use stormglass_lab::{rt, trace, world};
#[doc(inline)]
pub use stormglass_stack::stack;

pub mod oracle;

pub mod sim;

pub mod hunt;

pub mod report;

mod search;

pub mod cli;
