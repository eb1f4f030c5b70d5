//! `heal`: faults end; what was stopped stays so.

use super::kind::FaultKind;
use crate::sim::faults::part::Begun;
use crate::sim::faults::strike::Strike;
use crate::sim::scenario::Targets;

/// The registry entry of this fault.
pub struct Kind;

impl FaultKind for Kind {
    type Fields = Targets;

    const NAME: &'static str = "heal";
    const REMEDY: bool = true;

    fn begin(_: &Targets, strike: &mut Strike<'_>) -> Begun {
        let site = &mut strike.site;
        site.faults.heal(site.lab, site.cluster, strike.members);
        Begun::default()
    }
}
