//! When the clients work, and how many programs use each of their mounts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When the clients work, and whether they share their mounts.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Usage {
    /// When the clients work.
    pub pace: Pace,
    /// Give the mount of each `mix`, `rewrites` and `edits` client a second program, which keeps files open across faults.
    pub shared_mounts: bool,
    /// Repeat the clients' steps without the faults. If the same changes succeed, both runs must end in the same state.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub twin: bool,
}

/// When the clients work.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Pace {
    /// With `think_time` between all operations.
    #[default]
    Steady,
    /// In a burst when a fault begins or ends, and slowly in between.
    AroundFaults,
    /// Steadily until the first fault, and around the faults from then on.
    SteadyUntilFault,
}
