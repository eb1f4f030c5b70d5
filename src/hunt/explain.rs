//! Which steps a failing scenario needs, and when they must come.

pub use crate::harness::search::explain::{Fails, Part, explain};
