//! `disk_error`: calls to a disk fail with EIO.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::always;
use super::kind::{Draw, Syntax, hits};
pub use crate::harness::inject::kinds::disk_error::DiskCall;
use crate::harness::inject::kinds::{self, Action};
use crate::scenario::check::FaultCheck;
use crate::scenario::{Odds, Span, Targets};

/// A disk that answers with EIO.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskError {
    /// Hosts whose disk fails.
    pub target: Targets,
    /// Which calls.
    pub on: DiskCall,
    /// Probability that a call fails.
    #[serde(default = "always")]
    pub odds: Odds,
    /// Duration. Default: until healed.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Span>,
}

hits!(DiskError: target, for lasting);

/// How scenario files write this fault.
pub struct Kind;

impl Syntax for Kind {
    type Fields = DiskError;

    const NAME: &'static str = "disk_error";
    const DRAW: Option<Draw<DiskError>> = Some(|scene, dice, lasting| {
        let on = dice.pick(&[DiskCall::Read, DiskCall::Write, DiskCall::Sync]).copied()?;
        // A master reads its disk only when it starts or sends a snapshot.
        let target = if on == DiskCall::Read && dice.ratio(2, 3) { scene.worker(dice)? } else { scene.disk(dice)? };
        let odds = Odds { num: 1, den: 1 << dice.below(5) };
        Some(DiskError { target, on, odds, lasting: Some(lasting) })
    });

    fn refuses_writes(disk: &DiskError) -> bool {
        disk.on != DiskCall::Read && disk.odds.num >= disk.odds.den
    }

    fn check(disk: &DiskError, check: &mut FaultCheck<'_>) {
        check.odds("odds", disk.odds);
    }

    fn action(disk: &DiskError) -> Option<Box<dyn Action>> {
        Some(Box::new(kinds::disk_error::DiskError { on: disk.on, odds: disk.odds }))
    }
}
