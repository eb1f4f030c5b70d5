//! `store_fails`: an under-store has a bad day.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::always;
use super::kind::{Draw, Syntax, hits};
use crate::oracle::fault_ledger::Layer;
use crate::scenario::check::FaultCheck;
use crate::scenario::world::StoreKind;
use crate::scenario::{Odds, Role, Span, Targets};

/// How a response fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StoreFailure {
    /// `500 Internal Server Error`; of a mirror `503 Service Unavailable`.
    Error,
    /// `503 Slow Down`.
    Throttled,
    /// The connection breaks in the middle of a file.
    Truncated,
    /// The response is delayed by five seconds; for HDFS, only on writes.
    Slow,
    /// A change is made, and the connection breaks before the answer. Buckets and HDFS only.
    Lost,
    /// Listings show what was there when the fault began. Buckets only.
    Stale,
    /// Half of what is written arrives, and the connection breaks. HDFS only.
    Torn,
}

impl StoreFailure {
    /// All of them.
    pub const ALL: [Self; 7] =
        [Self::Error, Self::Throttled, Self::Truncated, Self::Slow, Self::Lost, Self::Stale, Self::Torn];

    /// Whether a store of that kind can do it.
    pub const fn fits(self, store: StoreKind) -> bool {
        match self {
            Self::Error | Self::Throttled | Self::Truncated | Self::Slow => true,
            Self::Lost => !matches!(store, StoreKind::Mirror),
            Self::Stale => matches!(store, StoreKind::Bucket),
            Self::Torn => matches!(store, StoreKind::Hdfs),
        }
    }
}

/// An under-store with injected errors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StoreFails {
    /// Target hosts.
    pub target: Targets,
    /// Failure mode.
    pub answers: StoreFailure,
    /// Probability that a request is affected.
    #[serde(default = "always")]
    pub odds: Odds,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(StoreFails: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = StoreFails;

    const NAME: &'static str = "store_fails";
    const BLOCKS: Option<Layer> = Some(Layer::Service);
    const DRAW: Option<Draw<StoreFails>> = Some(|scene, dice, lasting| {
        let (target, kind) = scene.store(dice)?;
        let fitting = |how: &StoreFailure| how.fits(kind);
        let all: Vec<StoreFailure> = StoreFailure::ALL.into_iter().filter(fitting).collect();
        let answers = dice.pick(&all).copied()?;
        // A mirror is asked seldom once its files are cached.
        let odds = Odds { num: 1, den: 1 << dice.below(if kind == StoreKind::Mirror { 2 } else { 4 }) };
        Some(StoreFails { target, answers, odds, lasting: Some(lasting) })
    });

    fn check(store: &StoreFails, check: &mut FaultCheck<'_>) {
        let role = check.only(&store.target, Role::UnderStore);
        check.field("target", role, "this is no under-store", "write under_store/0 or a name");
        let help = "write disk_error, disk_full or disk_stall, or name another under-store";
        check.field("target", !check.only_directory(&store.target), "a directory has no server that could fail", help);
        check.odds("odds", store.odds);
        let fits = check.stores(&store.target).into_iter().all(|kind| store.answers.fits(kind));
        check.field("answers", fits, "this under-store has no such answers", "write another one");
    }
}
