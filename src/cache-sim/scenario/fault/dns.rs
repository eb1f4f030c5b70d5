//! `dns`: the resolver of a host is broken or slow.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kind::{Draw, Syntax, hits};
use super::scene;
pub use crate::harness::inject::kinds::dns::DnsFailure;
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::check::FaultCheck;
use crate::scenario::{Latency, Span, Targets};

/// A resolver that is broken or slow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// Hosts whose resolver is affected.
    pub target: Targets,
    /// Failure mode. Default: correct answers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers: Option<DnsFailure>,
    /// Latency of a lookup during the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(Dns: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = Dns;

    const NAME: &'static str = "dns";
    const DRAW: Option<Draw<Dns>> = Some(|scene, dice, lasting| {
        let target = scene.caller(dice)?;
        let (answers, latency) = match dice.below(4) {
            0 => (Some(DnsFailure::Unknown), None),
            1 => (Some(DnsFailure::Silent), None),
            2 => (Some(DnsFailure::Stale), None),
            _ => (None, Some(scene::slowness(dice))),
        };
        Some(Dns { target, answers, latency, lasting: Some(lasting) })
    });

    fn check(dns: &Dns, check: &mut FaultCheck<'_>) {
        let fine = dns.answers.is_some() || dns.latency.is_some();
        check.whole(fine, "nothing gets worse", "add `answers` or `latency`");
        check.latency("latency", dns.latency.as_ref());
    }

    fn action(dns: &Dns) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::dns::Dns { answers: dns.answers, latency: dns.latency }))
    }
}
