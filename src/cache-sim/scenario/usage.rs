//! When the clients work, and how many programs use each of their mounts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Scenario;
use super::features::written_store;

/// When the clients work, and whether they share their mounts.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Usage {
    /// When the clients work.
    pub pace: Pace,
    /// Give the mount of each `mix`, `rewrites` and `edits` client a second program, which keeps files open across faults.
    pub shared_mounts: bool,
    /// Let another program change one directory of the written under-store, while a user changes it through the cache.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shared_store: bool,
    /// Repeat the clients' steps without the faults. If the same changes succeed, both runs must end in the same state.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub twin: bool,
}

impl Scenario {
    /// Why `usage.shared_store` cannot act in this scenario, if it cannot.
    pub(crate) fn why_no_shared_store(&self) -> Option<&'static str> {
        if self.spec.kubernetes.is_some() {
            Some("it needs a cache on hosts")
        } else if self.spec.upgrade.is_some() {
            Some("masters of an older protocol version do not guard the objects of another program")
        } else if !self.spec.workload.writes() || written_store(self).is_none() {
            Some("it needs a client that writes, and a `workload.root` in a bucket or a local directory")
        } else {
            None
        }
    }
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
