//! A calm run or a try: the kinds of fault that its sites may get, and the faults of a try.

use std::collections::BTreeSet;

use stormglass_lab::__private::driver::Small;
use stormglass_lab::__private::{Needs, Planned, StepKind, steps_of};
use stormglass_lab::harness::value::Span;
use stormglass_lab::sim::mistake;

use super::Play;
use crate::scenario::Storm;
use crate::worker::Order;

/// Whether the storm may draw this kind of step. An isolation is a partition too.
fn allows(storm: &Storm, kind: &str) -> bool {
    let is_kind = |name: &String| name == kind || name == "isolate" && kind == "partition";
    storm.only.as_ref().is_none_or(|only| only.iter().any(is_kind)) && !storm.without.iter().any(|name| name == kind)
}

impl Play<'_> {
    /// The sites get only the kinds of fault that the scenario's storm has, and only on the servers that it hits.
    pub(super) fn survey_next_storm(&self) {
        let mut kinds = BTreeSet::from_iter(StepKind::all().iter().map(|kind| kind.name.to_owned()));

        // On Kubernetes, a storm has no fault that needs a plain server.
        if self.scenario.is_on_kubernetes() {
            kinds.retain(|name| StepKind::named(name).is_some_and(|kind| kind.needs != Needs::Servers));
        }
        if let Some(storm) = &self.scenario.storm {
            kinds.retain(|kind| allows(storm, kind));
            self.spare_servers(storm);
        }
        self.session.survey_next_storm(kinds);
    }

    /// Turns the calm run into the order's small run, if it has one.
    pub fn add_faults(&self, order: &Order) {
        let Some(small) = &order.small else { return };
        let aim = |step: &Planned| self.stage.aim(&self.session.sim, step).unwrap_or_else(|_| step.clone());
        let mut steps = Vec::from_iter(steps_of(small).unwrap_or_else(|why| mistake(&why)).iter().map(aim));

        if let (Small::Try(own), Some(Planned::Moment(last))) = (small, steps.last_mut())
            && self.may_end_early()
        {
            last.check_after = Some(Span(own.ends.0.saturating_sub(last.delay.unwrap_or_default().0)));
        }
        self.session.add_faults(small, steps);
    }

    /// Without checks, only the clients can notice a loss. Written steps, changes and test templates have a course of
    /// their own.
    fn may_end_early(&self) -> bool {
        let has_steps = self.scenario.script.as_ref().is_some_and(|script| !script.is_empty());
        self.scenario.has_checks()
            && !has_steps
            && self.scenario.changes().is_empty()
            && self.commands.borrow().is_empty()
    }
}
