//! `dns`: the resolver of a host is broken or slow.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Strike};
use crate::harness::link::{Direction, Latency, latency};
use crate::world::engine::{Capability, DnsFault};

/// What a resolver answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DnsFailure {
    /// Every lookup fails with an unknown name.
    Unknown,
    /// No response: the lookup times out after 10 s.
    Silent,
    /// The records from when the fault began.
    Stale,
}

/// Break or slow down a host's resolver.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// Failure mode. Default: correct answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<DnsFailure>,
    /// Latency of a lookup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
}

impl Kind for Dns {
    const NAME: &'static str = "dns";
    const HITS: Hits = Hits::Host;
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    const ON_REQUEST: bool = true;

    fn draw(rng: &mut Stream) -> Self {
        Self {
            answers: rng.pick(&[DnsFailure::Unknown, DnsFailure::Silent, DnsFailure::Stale]).copied(),
            latency: None,
        }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let answers = self.answers.map(|answers| match answers {
            DnsFailure::Unknown => DnsFault::NxDomain,
            DnsFailure::Silent => DnsFault::Silent,
            DnsFailure::Stale => DnsFault::Stale,
        });
        Begun::later("lookups spoiled", strike.on_resolvers(answers, self.latency.map(latency)))
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        vec![Capability::ResolverFault]
    }

    fn problem(&self) -> Option<&'static str> {
        (self.answers.is_none() && self.latency.is_none()).then_some("nothing gets worse; add `answers` or `latency`")
    }
}
