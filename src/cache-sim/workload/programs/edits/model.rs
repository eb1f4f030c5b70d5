//! What each file of `edits` may be.
//!
//! A restore of older metadata makes the model wrong about the files of that time. So after a mismatch the model
//! retires all of its names, and the program goes on with new ones. A restore then excuses only a mismatch of names
//! that it has met.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use stormglass_cache::fuse::posix::{Kind, Stat};

use super::DIR;
use crate::base::{SimTime, Stream};
use crate::oracle::FinalTree;
use crate::oracle::deadlines::SHORT;

/// Files that are changed at a time.
const FILES: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum State {
    Absent,
    File { bytes: Vec<u8>, mode: u16 },
    Link(String),
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("absent"),
            Self::File { bytes, mode } => {
                let sum: u64 = bytes.iter().map(|byte| u64::from(*byte)).sum();
                write!(f, "{} bytes of mode {mode:o} and sum {sum}", bytes.len())
            }
            Self::Link(target) => write!(f, "a link to {target}"),
        }
    }
}

/// A file was in a state that no command has left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mismatch {
    pub seen: String,
    /// The file's name was not used before this time.
    names_since: SimTime,
    at: SimTime,
}

impl Mismatch {
    /// Whether a restore or a new cluster at this time can have changed the file. The harness sees those a moment late.
    pub fn may_follow_from(&self, restore: SimTime) -> bool {
        self.names_since <= restore && restore <= self.at + SHORT
    }
}

/// It outlives the client.
#[derive(Default)]
pub(in crate::workload) struct Model {
    pub(super) may_be: BTreeMap<String, Vec<State>>,
    /// The names whose state is certain, and that no command is at work on.
    pub(super) settled: Vec<String>,
    /// The log that both mounts append to, and its content.
    pub(super) log: Option<(String, Vec<u8>)>,
    /// The file that the second program goes on with, and its content.
    pub(super) held: Option<(String, Vec<u8>)>,
    /// The names of files in subdirectories, which only one command uses.
    nested: BTreeSet<String>,
    /// The names from before the last mismatch.
    retired: BTreeSet<String>,
    numbers: u64,
    mismatches: Vec<Mismatch>,
}

impl Model {
    /// The names that the model knows the states of.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        self.may_be.keys().filter(|name| self.knows(name))
    }

    pub(super) fn knows(&self, name: &str) -> bool {
        !self.retired.contains(name)
    }

    /// A name to work on, and what it is.
    pub(super) fn take(&mut self, dice: &mut Stream) -> (String, State) {
        if self.settled.len() < FILES {
            let name = format!("f{}", self.may_be.len());
            self.may_be.insert(name.clone(), vec![State::Absent]);
            return (name, State::Absent);
        }

        let name = self.settled.swap_remove(dice.below(self.settled.len() as u64) as usize);
        let state = self.may_be[&name][0].clone();
        (name, state)
    }

    /// A name to rename `source` to. The model knows no more about it than about the source.
    pub(super) fn take_target_for(&mut self, source: &str, dice: &mut Stream) -> String {
        let (target, _) = self.take(dice);
        if !self.knows(source) {
            self.retired.insert(target.clone());
        }
        target
    }

    /// Notes that a command begins to use this name in a subdirectory.
    pub(super) fn nest(&mut self, name: &str) {
        self.nested.insert(name.into());
    }

    /// One that no name has had.
    pub(super) const fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn allow(&mut self, name: &str, states: &[State]) {
        self.may_be.entry(name.into()).or_default().extend_from_slice(states);
    }

    pub(super) fn settle(&mut self, name: String, state: State) {
        self.may_be.insert(name.clone(), vec![state]);
        if self.knows(&name) {
            self.settled.push(name);
        }
    }

    pub(super) fn judge(&mut self, name: &str, may_be: &[State], seen: &State, at: SimTime) {
        if may_be.contains(seen) || !self.knows(name) {
            return;
        }

        let may_be: Vec<String> = may_be.iter().map(State::to_string).collect();
        let seen = format!("{DIR}/{name} is {seen}, and should be {}", may_be.join(" or "));
        self.mismatches.push(Mismatch { seen, names_since: self.names_since(), at });

        self.retired.extend(self.may_be.keys().chain(&self.nested).cloned());
        self.settled.clear();
    }

    pub(super) fn judge_stat(&mut self, name: &str, seen: Option<Stat>, at: SimTime) {
        let is = self.may_be[name][0].clone();
        let seen = match (seen, &is) {
            (None, _) => State::Absent,
            (Some(stat), State::Link(_)) if stat.kind == Kind::Link => is.clone(),
            (Some(stat), State::File { bytes, .. }) if stat.size == bytes.len() as u64 => {
                State::File { bytes: bytes.clone(), mode: stat.mode }
            }
            (Some(stat), _) => State::File { bytes: vec![0; stat.size as usize], mode: stat.mode },
        };
        self.judge(name, &[is], &seen, at);
    }

    fn names_since(&self) -> SimTime {
        self.mismatches.last().map_or(SimTime::ZERO, |last| last.at)
    }

    /// The wrong reads, and then the first name whose length in the final tree is wrong.
    pub fn mismatches(&self, root: &str, tree: Option<&FinalTree>) -> Vec<Mismatch> {
        let mut all = self.mismatches.clone();
        if let Some(tree) = tree {
            all.extend(self.names().find_map(|name| self.wrong_length(root, name, tree)));
        }
        all
    }

    fn wrong_length(&self, root: &str, name: &str, tree: &FinalTree) -> Option<Mismatch> {
        let path = format!("{root}/{DIR}/{name}");
        let length = tree.entries.iter().find(|(own, _)| *own == path).map(|(_, seen)| seen.length);
        let fits = |state: &State| match state {
            State::Absent => length.is_none(),
            State::File { bytes, .. } => length == Some(bytes.len() as u64),
            State::Link(_) => length == Some(0),
        };
        if self.may_be[name].iter().any(fits) {
            return None;
        }

        let seen = format!("in the end {path} has the length {length:?}, which no command left");
        Some(Mismatch { seen, names_since: self.names_since(), at: tree.at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;

    fn file(bytes: &[u8], mode: u16) -> State {
        State::File { bytes: bytes.to_vec(), mode }
    }

    #[test]
    fn a_state_that_no_command_left_is_wrong() {
        let may_be = [file(b"old", 0o644), file(b"new", 0o644)];
        let table = [(file(b"old", 0o644), 0), (file(b"nld", 0o644), 1), (file(b"new", 0o600), 1), (State::Absent, 1)];
        for (seen, wrong) in table {
            let mut model = Model::default();
            model.judge("f0", &may_be, &seen, SimTime::ZERO);
            assert_eq!(model.mismatches("/work", None).len(), wrong, "{seen:?}");
        }

        let mut model = Model::default();
        model.settle("f0".into(), file(b"new", 0o644));
        assert!(model.mismatches("/work", Some(&FinalTree::default()))[0].seen.contains("/work/edited/f0"));
    }

    #[test]
    fn a_restore_excuses_the_old_names_and_no_new_one() {
        let restore = SimTime::from_secs(10);
        let written = [file(b"new", 0o644)];
        let mut dice = Seed(1).stream("edits", 0);
        let mut model = Model::default();

        let (first, _) = model.take(&mut dice);
        let (second, _) = model.take(&mut dice);
        model.judge(&first, &written, &State::Absent, SimTime::from_secs(20));
        model.judge(&second, &written, &State::Absent, SimTime::from_secs(30));
        let moved = model.take_target_for(&second, &mut dice);
        model.judge(&moved, &written, &State::Absent, SimTime::from_secs(35));

        let (new, _) = model.take(&mut dice);
        model.judge(&new, &written, &State::Absent, SimTime::from_secs(40));

        let found = model.mismatches("/work", None);
        assert_eq!(Vec::from_iter(found.iter().map(|own| own.may_follow_from(restore))), [true, false]);
        assert!(found[1].seen.contains(&new));
        assert!(!found[0].may_follow_from(SimTime::from_secs(25)), "a later restore excuses nothing");
    }
}
