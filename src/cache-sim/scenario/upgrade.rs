//! A cluster that begins on an older release.

use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_cache::wire::rpc::{MasterProtocol, Protocol};

use super::Span;

/// The protocol versions of older releases.
pub(crate) const OLD_PROTOCOLS: RangeInclusive<u16> = MasterProtocol::VERSION..=MasterProtocol::NEWEST - 1;

/// A rolling upgrade. Each process keeps its protocol version until it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    /// The protocol version of the processes that start before `at`.
    pub from_protocol: u16,
    /// The time in the run from which processes start with the newest version.
    pub at: Span,
}
