//! Properties of links as plans and scenario files write them.

use serde::{Deserialize, Serialize};

use super::value::{Odds, Span};
use crate::base::Stream;
use crate::world::engine::{self, Ratio};

/// Direction of the affected traffic, relative to `from`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// Both directions.
    #[default]
    Both,
    /// Traffic from `to` to `from`.
    In,
    /// Traffic from `from` to `to`.
    Out,
}

/// One-way delay of a link, drawn for each segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Latency {
    /// Constant.
    Const(Span),
    /// Uniformly distributed in the range.
    Uniform(SpanRange),
    /// Exponential above a minimum.
    Exponential(Exponential),
    /// Log-normal: most near the median, few far above it.
    Lognormal(Lognormal),
    /// Pareto: a long tail.
    Pareto(Pareto),
}

/// A closed range of durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SpanRange {
    /// Shortest.
    pub min: Span,
    /// Longest; not below `min`.
    pub max: Span,
}

impl SpanRange {
    /// One of them.
    pub fn draw(self, stream: &mut Stream) -> std::time::Duration {
        stream.duration(self.min.0, self.max.0)
    }
}

/// An exponential delay: `min` plus an exponential with mean `mean`, capped at `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Exponential {
    /// Shortest.
    pub min: Span,
    /// Mean of the delay added to `min`.
    pub mean: Span,
    /// Longest.
    pub max: Span,
}

/// A log-normal delay: half are shorter than `median`; about one in six is longer than `median` times e to the sigma.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Lognormal {
    /// Median delay.
    pub median: Span,
    /// Thousandths of sigma: 500 is a sigma of 0.5.
    pub sigma_milli: u32,
    /// Longest; not below `median`.
    pub max: Span,
}

/// A Pareto delay: the probability of exceeding x is `(min / x)` to the power of the shape.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Pareto {
    /// Shortest.
    pub min: Span,
    /// Thousandths of the shape: 1500 is a shape of 1.5. The smaller, the longer the tail.
    pub shape_milli: u32,
    /// Longest; not below `min`.
    pub max: Span,
}

/// Burst loss: every segment is lost until the burst ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Burst {
    /// Probability that a segment starts a burst.
    pub enter: Odds,
    /// Probability that a lost segment ends the burst.
    pub exit: Odds,
}

/// A plan's latency as the engine takes it.
pub fn latency(latency: Latency) -> engine::Latency {
    match latency {
        Latency::Const(span) => engine::Latency::Const(span.0),
        Latency::Uniform(range) => engine::Latency::Uniform { low: range.min.0, high: range.max.0 },
        Latency::Exponential(e) => engine::Latency::Exponential { min: e.min.0, mean: e.mean.0, max: e.max.0 },
        Latency::Lognormal(l) => {
            engine::Latency::LogNormal { median: l.median.0, sigma_milli: l.sigma_milli, max: l.max.0 }
        }
        Latency::Pareto(p) => engine::Latency::Pareto { min: p.min.0, shape_milli: p.shape_milli, max: p.max.0 },
    }
}

/// A plan's bursts as the engine takes them.
pub fn burst(burst: Burst) -> engine::Burst {
    engine::Burst { enter: ratio(burst.enter), exit: ratio(burst.exit) }
}

/// Odds as the network takes them: 32 bits each, scaled down together where they are larger.
pub fn ratio(odds: Odds) -> Ratio {
    let shift = 64 - (odds.num.max(odds.den) >> 32).leading_zeros();
    Ratio { num: (odds.num >> shift) as u32, den: (odds.den >> shift) as u32 }
}
