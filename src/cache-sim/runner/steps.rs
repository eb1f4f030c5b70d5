//! The steps of the scenario: wait, type a command, expect something, inject a fault.

use super::{End, Runner, System};
use crate::oracle::Goal;
use crate::outcome::Screen;
use crate::scenario::Step;
use crate::scenario::command::MAY_FAIL;
use crate::scenario::step::OutputExpect;

impl<S: System> Runner<'_, S> {
    pub(super) fn steps(&mut self) -> Result<(), End> {
        let steps = &self.scenario.spec.steps;
        for (index, step) in steps.iter().enumerate() {
            self.trace_step(step);
            self.progress.on_step(self.now(), index, steps.len(), step);
            self.at_step = Some(index);
            self.step(step)?;
            if matches!(step, Step::Run(_)) {
                self.require_success(&steps[index + 1..]);
            }
        }
        self.at_step = None;
        Ok(())
    }

    /// Without the mark that it may fail, which a saved session adds: it must replay with the same trace hash.
    pub(super) fn trace_step(&self, step: &Step) {
        // A command from the prompt may have credentials that the trace's writer does not know.
        let text = stormglass_cache::ufs::redact::text(step.to_string().trim_end_matches(MAY_FAIL));
        self.system.trace("step", text);
    }

    /// A command that failed makes the run vacuous, unless one of the `later` steps checks its output. In a storm's plan it is counted.
    fn require_success(&mut self, later: &[Step]) {
        let Some(screen) = self.outcome.screens.last().filter(|screen| screen.status != 0) else { return };
        let mut own = later.iter().take_while(|step| !matches!(step, Step::Run(_)));
        let checks = |output: &OutputExpect| output.contains.iter().chain(&output.lacks).any(|text| !text.is_empty());
        if own.any(|step| matches!(step, Step::Expect(expect) if expect.output.as_ref().is_some_and(checks))) {
            return;
        }
        if self.scenario.spec.is_plan() {
            return self.system.missed_step();
        }
        let (step, said) = (self.step_name(&screen.command), screen.text.lines().last().unwrap_or_default());
        let name = format!(
            "{step} failed with status {} ({said}); if it may fail, append `|| true` or `expect` its output",
            screen.status
        );
        self.goals.push(Goal { name, reached: 0 });
    }

    pub(super) fn step(&mut self, step: &Step) -> Result<(), End> {
        // Chance of its own, by what it says: a step that is taken out of the scenario changes none of the others.
        let text = step.to_string();
        let before = self.taken.entry(text.clone()).or_default();
        self.chance = self.seed.fork("story", 0).stream(&text, *before);
        *before += 1;

        self.follow_rolling_updates();
        let follows_wait = std::mem::replace(&mut self.has_waited, matches!(step, Step::Wait(_)));
        match step {
            Step::Wait(span) => self.advance(self.now() + span.0),
            Step::Moment(moment) => S::await_moment(self, moment),
            Step::Run(run) => {
                self.note_rolling_update(run);
                S::command(self, run)
            }
            Step::Expect(expect) => self.expect(expect),
            Step::Fault(fault) => {
                // Faults without a wait between them belong to one instant.
                if follows_wait {
                    S::lead_up_to_fault(self)?;
                }
                S::strike(self, fault);
                Ok(())
            }
        }
    }

    pub(super) fn show_screen(&mut self, screen: Screen) {
        self.progress.on_screen(&screen);
        self.outcome.screens.push(screen);
    }
}
