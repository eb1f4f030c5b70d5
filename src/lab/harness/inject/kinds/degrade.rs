//! `degrade`: links are slow or lose segments.

use serde::{Deserialize, Serialize};

use super::{Hits, Kind};
use crate::base::Stream;
use crate::harness::inject::ledger::Layer;
use crate::harness::inject::{Begun, Rule, Strike};
use crate::harness::layers::Patch;
use crate::harness::link::{Burst, Direction, Latency, burst, latency, ratio};
use crate::harness::value::{Odds, Span};
use crate::world::engine::Capability;

/// Add latency or loss to links.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Degrade {
    /// One-way latency.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Probability that a segment is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Odds>,
    /// Losses in bursts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<Burst>,
}

impl Kind for Degrade {
    const NAME: &'static str = "degrade";
    const HITS: Hits = Hits::Link;
    const BLOCKS: Option<Layer> = Some(Layer::Network);
    /// Storms draw its two forms as `slow_link` and `lossy_link`.
    const ON_REQUEST: bool = true;

    fn draw(rng: &mut Stream) -> Self {
        let (slow, loss) = (rng.ratio(1, 2), Odds { num: 1, den: 1 << rng.range(1..=7) });
        let latency = Latency::Const(Span::millis(1 << rng.range(0..=9)));
        Self { latency: slow.then_some(latency), loss: (!slow).then_some(loss), burst: None }
    }

    fn begin(&self, strike: &mut Strike<'_>) -> Begun {
        let patch =
            Patch { latency: self.latency.map(latency), loss: self.loss.map(ratio), burst: self.burst.map(burst) };
        Begun::later("segments under the rule", strike.on_links(Rule::Degrade(patch)))
    }

    fn needs(&self, _: Direction) -> Vec<Capability> {
        let lossy = self.loss.is_some() || self.burst.is_some();
        self.latency.map(|_| Capability::LinkLatency).into_iter().chain(lossy.then_some(Capability::LinkLoss)).collect()
    }
}
