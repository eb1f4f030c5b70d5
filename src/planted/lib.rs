//! What the cache and the Kubernetes model offer to the simulator: deliberate bugs, coverage markers and size thresholds.

mod bugs;
pub mod points;
pub mod thresholds;

pub use self::bugs::{Bug, Bugs, Plant, plant};
