//! The steps that a Rust test writes itself, as a scenario file has them.
//!
//! They belong to the test, as its other faults do. So no plan has them, and they are not shrunk.

use std::collections::BTreeSet;
use std::panic::Location;
use std::rc::Rc;

use serde_json::Value;

use super::Sim;
use super::course::{Carrier, Course};
use super::covered::Lack;
use super::step::Planned;
use super::step::entries::{Numbered, read_entries};
use super::storm::Storms;
use super::tell::mistake;
use crate::erased;
use crate::harness::value::Span;

/// A fault without a duration ends after this time, unless the test heals it.
const LONGEST: Span = Span::secs(24 * 3600);

/// Where a test has written a step.
pub(crate) struct Written {
    call: &'static Location<'static>,
    entry: usize,
}

fn read(text: &str) -> Result<Vec<Numbered>, String> {
    let written: Value = erased::from_yaml(text, Default::default()).map_err(|error| format!("steps: {error}"))?;
    let Value::Array(entries) = written else {
        return Err("steps: write a list, such as `[kill: db, wait: 5s, restart: db]`".into());
    };

    read_entries(&entries, LONGEST, str::to_owned)
}

impl Sim {
    /// Carries out a YAML list of steps, as the key `steps` of a scenario file has it. Time passes until the last step has come.
    ///
    /// ```no_run
    /// # stormglass_lab::seeds(0..1).run(|sim| {
    /// sim.steps("[snapshot_volumes: {target: db, name: nightly}, wait: 5s, restore_volumes: {target: db, name: nightly}]");
    /// # });
    /// ```
    ///
    /// Each fault and each trigger must have an effect in some seed. `docs/reference/faults.md` lists the steps.
    #[track_caller]
    pub fn steps(&self, steps: &str) {
        self.steps_with(steps, None);
    }

    /// As [`Self::steps`]. A cluster has a carrier for its own kinds.
    #[doc(hidden)]
    #[track_caller]
    pub fn steps_with(&self, steps: &str, cluster: Option<Carrier>) {
        let steps = read(steps).unwrap_or_else(|why| mistake(&why));

        let mut storms = self.storms.borrow_mut();
        let first = storms.steps.len();
        for Numbered { number, step } in steps {
            let place = storms.add(step, self.now());
            storms.own_steps.insert(place, Written { call: Location::caller(), entry: number });
        }

        let course = Rc::new(Course {
            aim: Rc::new(|_, _, _| {}),
            on_pods: cluster.is_some(),
            carrier: cluster,
            ends: self.now() + LONGEST.0,
            end: storms.steps.len(),
            aimed_again: BTreeSet::new(),
            last_step_at: Default::default(),
        });
        drop(storms);

        self.schedule(&course, first);
        self.go_until_line(self.lab.now() + LONGEST.0, None, &[], &|| course.last_step_at.get().is_some());
        self.run_for(course.last_step_at.get().unwrap_or_default().saturating_sub(self.now()));
    }

    /// Notes which of the test's own steps have acted, and leaves only those of its storms.
    pub(crate) fn take_own_steps(&self, storms: &mut Storms) {
        for (place, Written { call, entry }) in std::mem::take(&mut storms.own_steps).into_iter().rev() {
            let step = storms.steps.remove(place);
            let result = storms.results.remove(place);
            storms.times.remove(place);

            if step.act().is_some() || matches!(step, Planned::Moment(_)) {
                let why = result.missed.or_else(|| Some(step.act()?.kind.effect.into())).unwrap_or_default();
                let name = format!("the step `{}` (entry {entry} at {}:{})", step.line(), call.file(), call.line());
                let lack = Lack::required(format!("{name} had no effect: {why}"));
                let claim = format!("{name} had an effect");

                // A loop may carry out one written step many times.
                self.reporter.note_covered(|covered| covered.require_once(&claim, result.has_acted, lack));
            }
        }
    }
}
