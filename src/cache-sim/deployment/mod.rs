//! The cache in the simulated world: its processes started directly, or as pods through Kubernetes and Fluid.

pub mod cluster;
pub mod kubernetes;
