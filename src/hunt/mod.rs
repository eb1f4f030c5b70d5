//! Many runs: campaigns of storms, failures made small, two runs of one seed compared, and one seed on
//! several engines.
//!
//! How runs are started is the caller's; here is only what is decided about them.

pub mod signature;

pub mod shrink;

pub mod explain;

pub mod campaign;

pub(crate) mod totals;

pub mod canary;

pub mod check;

pub mod compare;
