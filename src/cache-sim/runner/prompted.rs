//! Steps that somebody asks for while the run goes on.

use std::sync::Arc;
use std::time::Duration;

use super::{End, Runner, SLICE, System};
use crate::base::SimTime;
use crate::runner::prompt::{Answer, Ask, Prompt};
use crate::scenario::Step;
use crate::trace::{Event, Kind};

/// The finest time between two looks at how many events there were.
const FINEST: Duration = Duration::from_micros(1);
/// Events are waited for at most for this long: a world may have come to rest.
const EVENTS_WITHIN: Duration = Duration::from_secs(60);

impl<S: System> Runner<'_, S> {
    fn events(&self) -> u64 {
        self.system.lab().map_or(0, |lab| lab.world.events())
    }

    fn recent_events(&self) -> Vec<Event> {
        self.system.lab().map(|lab| lab.world.recent()).unwrap_or_default()
    }

    /// Does what it is asked until nothing more is. Of several ends the first is the run's.
    pub(super) fn prompted(&mut self, prompt: &mut dyn Prompt) -> Result<(), End> {
        self.system.stop_with(prompt.stop());
        let mut first = None;
        while let Some(ask) = prompt.next(self.now()) {
            let begun = (self.now(), self.events());
            let answer = match self.asked(&ask) {
                Ok(answer) => answer,
                Err(End::Stopped) => self.passed(begun),
                Err(end) => {
                    let goes_on = prompt.ended(self.now(), &why(&end));
                    first.get_or_insert(end);
                    if goes_on { continue } else { break }
                }
            };
            prompt.answer(self.now(), answer);
        }
        self.system.stop_with(Arc::default());
        first.map_or(Ok(()), Err)
    }

    /// Lets whoever sits at the prompt look at a cluster that did not form.
    pub(super) fn look_around(&mut self, prompt: &mut dyn Prompt, end: End) -> End {
        let due = self.due.len();
        if prompt.ended(self.now(), &why(&end)) {
            // The run has its end already: whatever is asked for now changes nothing about it.
            let _ = self.prompted(prompt);
            self.due.truncate(due);
        }
        end
    }

    fn asked(&mut self, ask: &Ask) -> Result<Answer, End> {
        match ask {
            Ask::Step(step) => self.asked_step(step),
            Ask::Events(count) => self.pass_events(*count),
            Ask::Trace(count) => {
                let recent = self.recent_events();
                let last = recent.iter().skip(recent.len().saturating_sub(*count));
                let name_of = |host| self.system.lab().map(|lab| lab.world.host_name(host)).unwrap_or_default();
                let line = |event: &Event| event.named(name_of).to_string();
                Ok(Answer::Trace(last.map(line).collect()))
            }
        }
    }

    /// What passed since then, when there had been so many events.
    fn passed(&self, (since, events): (SimTime, u64)) -> Answer {
        Answer::Passed { took: self.now().since(since), events: self.events() - events }
    }

    fn asked_step(&mut self, step: &Step) -> Result<Answer, End> {
        let begun = (self.now(), self.events());
        self.trace_step(step);
        match self.step(step) {
            // A scenario cannot go on without its step; whoever sits at a prompt can.
            Err(End::Stuck(why)) => return Ok(Answer::Refused(why)),
            other => other?,
        }
        let passed = self.passed(begun);
        Ok(match step {
            Step::Wait(_) | Step::Moment(_) => passed,
            Step::Run(_) => self.outcome.screens.last().cloned().map_or(passed, Answer::Screen),
            Step::Expect(_) => {
                let met = self.due.last().is_some_and(|due| due.instead.is_none());
                Answer::Expected { met, took: self.now().since(begun.0) }
            }
            Step::Fault(_) => self.last_fault().map_or(passed, Answer::Fault),
        })
    }

    /// What the trace says of the last fault.
    fn last_fault(&self) -> Option<String> {
        self.recent_events().into_iter().rev().find_map(|event| match event.kind {
            Kind::Harness { what: "fault", text } => Some(text),
            _ => None,
        })
    }

    /// Lets time pass in slices that are short where much happens, until there were `count` more events.
    fn pass_events(&mut self, count: u64) -> Result<Answer, End> {
        let since = self.now();
        let before = self.events();
        let (enough, end) = (before.saturating_add(count), since + EVENTS_WITHIN);
        let mut slice = FINEST;
        while self.events() < enough && self.now() < end {
            let seen = self.events();
            self.advance(self.now() + slice)?;
            let quiet = self.events() == seen;
            slice = if quiet { (slice * 2).min(SLICE) } else { (slice / 2).max(FINEST) };
        }
        Ok(self.passed((since, before)))
    }
}

/// An end in words.
fn why(end: &End) -> String {
    match end {
        End::OverBudget(what) => format!("over budget: {what}"),
        End::Deadlock(tasks) => format!("deadlock, no event is scheduled: {}", tasks.join("; ")),
        End::Stuck(why) => why.clone(),
        End::Stopped => "stopped".into(),
    }
}
