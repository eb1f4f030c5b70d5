//! What the checks of a history have in common.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::Value;
use stormglass_lab::__private::{Finding, masked};
use stormglass_lab::base::SimTime;

/// Bytes of a value in a message.
const WIDTH: usize = 200;

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Stage {
    Invoke,
    Ok,
    /// It had no effect, and never will.
    Fail,
    /// Nobody knows.
    Info,
    /// A `cas` has found another value, and changed nothing.
    Mismatch,
}

/// When an operation took place, and how it ended.
#[derive(Clone, Copy)]
pub struct Timing {
    pub client: u64,
    pub stage: Stage,
    /// Places in the order of all calls and answers. An operation without an answer returns after all others.
    pub called: u64,
    pub returned: u64,
    pub at: SimTime,
}

impl Timing {
    pub fn is_ok(&self) -> bool {
        self.stage == Stage::Ok
    }
}

impl fmt::Display for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {} at {:.6}", self.client, self.at)
    }
}

#[derive(Debug)]
pub enum Problem {
    /// With the numbers of the operations that prove it.
    Violated(Finding, Vec<usize>),
    /// The history shows nothing.
    Unchecked(String),
    /// The history is too hard to check.
    Undecided(String),
}

/// The violations of a check. Each kind is kept once, since a known one must not hide another.
#[derive(Default)]
pub struct Violations(Vec<(String, Problem)>);

impl Violations {
    /// `kind` is the name of the violation, and so its signature. Lists of known bugs have it, so it never changes.
    pub fn add(&mut self, kind: &str, evidence: &[usize], details: impl FnOnce() -> String) {
        self.add_narrower(kind, None, evidence, details);
    }

    /// As [`Self::add`], for a kind that shared the name `wider_name` with others in earlier releases.
    pub fn add_narrower(
        &mut self,
        kind: &str,
        wider_name: Option<&'static str>,
        evidence: &[usize],
        details: impl FnOnce() -> String,
    ) {
        if self.0.iter().all(|(known, _)| known != kind) {
            let wider_name = wider_name.map(String::from);
            let finding = Finding { wider_name, ..Finding::new(kind, format!("{kind}\n  {}", details())) };
            self.0.push((kind.into(), Problem::Violated(finding, evidence.into())));
        }
    }

    pub fn problems(self) -> Vec<Problem> {
        self.0.into_iter().map(|(_, problem)| problem).collect()
    }
}

/// Stands for a key or a value.
pub type Symbol = u32;

/// Gives each JSON value a small number, so that long lists are cheap to keep and to compare.
#[derive(Default)]
pub struct Symbols {
    integers: BTreeMap<i64, Symbol>,
    others: BTreeMap<String, Symbol>,
    texts: Vec<String>,
}

impl Symbols {
    pub fn of(&mut self, value: &Value) -> Symbol {
        let next = self.texts.len() as Symbol;
        let symbol = match value.as_i64() {
            Some(integer) => *self.integers.entry(integer).or_insert(next),
            None => *self.others.entry(value.to_string()).or_insert(next),
        };

        if symbol == next {
            self.texts.push(brief(value));
        }
        symbol
    }

    pub const fn len(&self) -> usize {
        self.texts.len()
    }

    pub fn text(&self, symbol: Symbol) -> &str {
        &self.texts[symbol as usize]
    }

    /// The end of a list.
    pub fn list(&self, symbols: &[Symbol]) -> String {
        let skipped = symbols.len().saturating_sub(5);
        let shown = Vec::from_iter(symbols[skipped..].iter().map(|symbol| self.text(*symbol))).join(", ");
        if skipped == 0 { format!("[{shown}]") } else { format!("[…, {shown}]") }
    }
}

/// A value as a message shows it.
pub fn brief(value: &Value) -> String {
    let text = value.to_string();
    let text = masked(&text);
    if text.len() <= WIDTH { text.into_owned() } else { format!("{}…", &text[..text.floor_char_boundary(WIDTH)]) }
}
