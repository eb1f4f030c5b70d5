//! The released [`Line`] and [`History`] of `stormglass shell`, whose steps are the released ones.

use std::time::Duration;

use super::convert_all;
use super::prompt::Ask;
use super::scenario::Spec;
use super::step::Step;
use crate::cache::runner::prompt::Answer;
use crate::cache::scenario::{Expect, Run, Span};
use crate::command_line::shell::{self as own, SaveError};

/// One line at the prompt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    /// Nothing, or a comment.
    Nothing,
    /// Go on by at least so many events; one or more.
    Events(u64),
    /// Go on for so long.
    Pass(Span),
    /// Go on until it is so, at most for as long as its `within` says.
    Until(Expect),
    /// Do a step: a command, a fault, an expectation.
    Do(Step),
    /// Run a command that would never end, for half a minute.
    Watch(Run),
    /// Show the last events.
    Trace(usize),
    /// Show what was typed.
    History,
    /// Write a scenario to this file.
    Save(String),
    /// Show the help.
    Help,
    /// End the run.
    Quit,
}

impl Line {
    /// The words that a line may begin with, beside commands.
    pub const WORDS: [&str; 10] = own::Line::WORDS;

    /// Reads a line.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<Self, String> {
        Ok(match own::Line::parse(text)? {
            own::Line::Nothing => Self::Nothing,
            own::Line::Events(count) => Self::Events(count),
            own::Line::Pass(span) => Self::Pass(span),
            own::Line::Until(expect) => Self::Until(expect),
            own::Line::Do(step) => Self::Do(step.into()),
            own::Line::Watch(run) => Self::Watch(run),
            own::Line::Trace(count) => Self::Trace(count),
            own::Line::History => Self::History,
            own::Line::Save(path) => Self::Save(path),
            own::Line::Help => Self::Help,
            own::Line::Quit => Self::Quit,
        })
    }
}

/// What was done at the prompt so far.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct History {
    own: own::History,
    /// Its steps, converted.
    steps: Vec<Step>,
}

impl History {
    /// An empty one.
    pub fn new() -> Self {
        Self { own: own::History::new(), steps: Vec::new() }
    }

    /// Notes a line that was typed.
    pub fn typed(&mut self, text: &str) {
        self.own.typed(text);
    }

    /// Notes what was asked, and what came of it.
    pub fn done(&mut self, ask: &Ask, answer: &Answer) {
        self.own.done(&ask.clone().into(), answer);
        self.steps = convert_all(self.own.steps().to_vec());
    }

    /// Notes what was asked, and was stopped after `took`.
    pub fn cut_short(&mut self, ask: &Ask, took: Duration) {
        self.own.cut_short(&ask.clone().into(), took);
        self.steps = convert_all(self.own.steps().to_vec());
    }

    /// The lines that were typed.
    pub fn lines(&self) -> &[String] {
        self.own.lines()
    }

    /// The steps that do the same.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// A scenario file with those steps, in the world of `base`.
    ///
    /// # Errors
    /// Why it cannot be saved.
    pub fn scenario(&self, base: &Spec, name: &str) -> Result<String, SaveError> {
        self.own.scenario(&base.own(), name)
    }
}
