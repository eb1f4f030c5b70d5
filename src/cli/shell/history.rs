//! What was typed, and the scenario that does the same.
//!
//! Rule: a saved scenario tells the same story. Steps are kept as they were asked for; what was counted in events, or ended
//! with Ctrl-C, becomes the time that it took, in whole milliseconds, rounded up. A command that failed is marked as one that may.

use std::time::Duration;

use stormglass_cache_sim::runner::SLICE;
use stormglass_cache_sim::runner::prompt::{Answer, Ask};
use stormglass_cache_sim::scenario::command::MAY_FAIL;
use stormglass_cache_sim::scenario::yaml::Document;
use stormglass_cache_sim::scenario::{Span, Spec, Step};
use stormglass_cache_sim::shell::INTERRUPTED;

/// The scenario cannot be written, or not be read again as it was: why.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the scenario cannot be written as a file: {0}")]
pub struct SaveError(String);

/// The lines of a session and the steps that they were.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct History {
    lines: Vec<String>,
    steps: Vec<Step>,
}

impl History {
    /// Nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Keeps a line that was typed.
    pub fn typed(&mut self, text: &str) {
        let text = text.trim();
        if !text.is_empty() && self.lines.last().map(String::as_str) != Some(text) {
            self.lines.push(text.to_owned());
        }
    }

    /// Keeps what was done to the story.
    pub fn done(&mut self, ask: &Ask, answer: &Answer) {
        match (ask, answer) {
            (Ask::Trace(_), _) | (_, Answer::Refused(_)) => {}
            (Ask::Step(Step::Run(run)), Answer::Screen(screen)) if screen.status != 0 => {
                let mut run = run.clone();
                let bound = (screen.status == INTERRUPTED).then(|| format!("timeout {} ", whole(screen.took)));
                let marked = format!("{}{}{MAY_FAIL}", bound.unwrap_or_default(), run.command).parse();
                run.command = marked.unwrap_or(run.command);
                self.steps.push(Step::Run(run));
            }
            (_, Answer::Passed { took, .. }) => self.wait(whole(*took)),
            (Ask::Step(step), _) => self.steps.push(step.clone()),
            (Ask::Events(_), _) => {}
        }
    }

    /// Keeps what a limit cut short after `took`. A scenario may not wait for longer than its limit, so this waits for just so
    /// long that it is reached again.
    pub fn cut_short(&mut self, ask: &Ask, took: Duration) {
        match ask {
            Ask::Step(Step::Wait(_)) | Ask::Events(_) => self.wait(whole(took + SLICE)),
            Ask::Step(step) => self.steps.push(step.clone()),
            Ask::Trace(_) => {}
        }
    }

    /// Waits one after another are one.
    fn wait(&mut self, more: Span) {
        match self.steps.last_mut() {
            _ if more == Span::default() => {}
            Some(Step::Wait(span)) => span.0 = span.0.saturating_add(more.0),
            _ => self.steps.push(Step::Wait(more)),
        }
    }

    /// Lines in the order of typing, without repetitions in a row.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// What was done, as a scenario does it.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The scenario `base` with what was done in place of its steps, under another name, as a file's text.
    ///
    /// # Errors
    /// When it would not be read again as it was.
    pub fn scenario(&self, base: &Spec, name: &str) -> Result<String, SaveError> {
        self.written(base, name, stormglass_cache_sim::storm::text)
    }

    /// As [`Self::scenario`], with the function that writes a spec.
    pub(super) fn written(
        &self,
        base: &Spec,
        name: &str,
        write: impl Fn(&Spec) -> String,
    ) -> Result<String, SaveError> {
        let spec = Spec { name: name.to_owned(), steps: self.steps.clone(), ..base.clone() };
        let text = write(&spec);
        let again: Spec = Document::whole(name, text.clone()).parse().map_err(|error| SaveError(error.message))?;
        if again == spec {
            Ok(text)
        } else {
            Err(SaveError("the saved file would load as a different scenario".into()))
        }
    }
}

/// Whole milliseconds, rounded up.
fn whole(time: Duration) -> Span {
    let ms = time.as_nanos().div_ceil(1_000_000);
    Span::millis(u64::try_from(ms).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::SimTime;
    use crate::cli::shell::Line;
    use stormglass_cache_sim::outcome::Screen;

    const BASE: &str = include_str!("../../../scenarios/goosefs-leader-crash.yaml");

    fn base() -> Spec {
        Document::whole("base", BASE.into()).parse().expect("legal")
    }

    fn step(text: &str) -> Ask {
        match Line::parse(text).expect(text) {
            Line::Do(step) => Ask::Step(step),
            Line::Pass(span) => Ask::Step(Step::Wait(span)),
            other => panic!("{text}: {other:?}"),
        }
    }

    fn passed(micros: u64) -> Answer {
        Answer::Passed { took: Duration::from_micros(micros), events: 1 }
    }

    fn screen(micros: u64, status: u8) -> Answer {
        let took = Duration::from_micros(micros);
        let (name, command, host, text) = ("x".into(), "x".into(), "user".into(), String::new());
        Answer::Screen(Screen { name, command, host, at: SimTime::ZERO, took, status, text })
    }

    #[test]
    fn a_saved_session_is_a_scenario_with_its_steps() {
        let mut history = History::new();
        for (ask, answer) in [
            (step("run 20s"), passed(20_000_000)),
            (Ask::Events(3), passed(1_200)),
            (Ask::Events(1), passed(0)),
            (Ask::Trace(3), Answer::Trace(Vec::new())),
            (step("goosefs fs masterInfo"), screen(70_000, 0)),
            (step("kubectl wait pod/a --for=delete | head"), screen(4_000_100, INTERRUPTED)),
            (step("kill leader"), Answer::Fault("kill leader on a".into())),
            (step("thaw leader"), Answer::Refused("there is none".into())),
            (step("expect leader: changed, within: 1m"), Answer::Expected { met: true, took: Duration::from_secs(4) }),
            // Both were interrupted: nobody knows whether it would have come to be.
            (step("expect live_workers: 9, within: 10h"), passed(5_000_000)),
            (step("run 10h"), passed(1_000_000)),
        ] {
            history.done(&ask, &answer);
        }
        history.cut_short(&step("run 1h"), Duration::from_secs(9));
        let shown: Vec<String> = history.steps().iter().map(ToString::to_string).collect();
        let steps = [
            "wait 20s2ms",
            "run goosefs fs masterInfo",
            "run timeout 4s1ms kubectl wait pod/a --for=delete | head || true",
            "kill leader",
            "expect a newly elected leader within 1m",
            "wait 15s20ms",
        ];
        assert_eq!(shown, steps);
        let text = history.scenario(&base(), "my-own").expect("can be saved");
        let again: Spec = Document::whole("again", text).parse().expect("legal");
        assert_eq!((again.name.as_str(), again.steps.as_slice()), ("my-own", history.steps()));
        assert_eq!(again.nodes, base().nodes);
    }

    #[test]
    fn what_is_only_looked_at_is_no_story() {
        let mut history = History::new();
        ["trace", "history", "history ", "# x", ""].into_iter().for_each(|line| history.typed(line));
        history.done(&Ask::Trace(20), &Answer::Trace(Vec::new()));
        assert_eq!(history.lines(), ["trace", "history", "# x"]);
        assert_eq!(history.steps(), []);
    }
}
