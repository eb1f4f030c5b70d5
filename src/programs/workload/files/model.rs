//! What each file must be, given the changes that were begun and acknowledged.
//!
//! A file has one writer, and changes no more once the outcome of a change is in doubt. So its sure changes come first, and they give
//! one state. The changes after them each allow some more.

use std::rc::{Rc, Weak};

use stormglass_lab::__private::Restore;
use stormglass_lab::base::{Seed, SimTime};

use crate::scenario::Operation;

/// The bytes of one write. They follow from its number, and begin with that number.
#[derive(Debug, Clone, Copy)]
pub struct Piece {
    pub number: u64,
    pub len: usize,
}

impl Piece {
    pub fn bytes(self) -> Vec<u8> {
        let mut stream = Seed(self.number).stream("content", 0);
        let mut bytes = format!("stormglass write {}\n", self.number).into_bytes();
        while bytes.len() < self.len {
            bytes.extend(stream.bits().to_le_bytes());
        }
        bytes.truncate(self.len);
        bytes
    }
}

/// A change, with the state of the file after it.
pub struct Change {
    pub operation: Operation,
    /// The index of the file's name.
    name: usize,
    /// None once it is removed.
    content: Option<Vec<Piece>>,
    pub began: SimTime,
    pub acknowledged: Option<SimTime>,
    /// Its number in the history.
    pub number: usize,
}

impl Change {
    fn bytes(&self) -> Option<Vec<u8>> {
        Some(self.content.as_ref()?.iter().flat_map(|piece| piece.bytes()).collect())
    }
}

pub struct File {
    /// The index of its writer's host.
    pub writer: usize,
    /// Each name that it was given, the first one first.
    pub names: Vec<String>,
    pub changes: Vec<Change>,
    /// Whether a read of it was wrong. It then changes no more, so that the final reads judge it.
    pub is_suspect: bool,
    reservation: Weak<()>,
}

/// What a reader has found under one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Seen {
    Absent,
    Bytes(Vec<u8>),
    Error(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    Missing,
    Empty,
    /// It has bytes that it never had as a whole.
    Torn,
    /// It has an earlier content.
    Stale,
    /// It has a name that was removed, or renamed away.
    Resurrected,
    Unreadable,
    /// It can be read, and its directory does not list it.
    Unlisted,
}

impl Damage {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Empty => "empty",
            Self::Torn => "torn",
            Self::Stale => "stale",
            Self::Resurrected => "resurrected",
            Self::Unreadable => "unreadable",
            Self::Unlisted => "unlisted",
        }
    }
}

impl File {
    pub fn new(writer: usize, name: String) -> Self {
        Self { writer, names: vec![name], changes: Vec::new(), is_suspect: false, reservation: Weak::new() }
    }

    /// Keeps other operations from beginning on it, until the result is dropped. One mount thus never has a file open
    /// for a read and for a change at once.
    pub fn reserve(&mut self) -> Rc<()> {
        let reservation = Rc::new(());
        self.reservation = Rc::downgrade(&reservation);
        reservation
    }

    pub fn is_reserved(&self) -> bool {
        self.reservation.strong_count() > 0
    }

    pub fn name(&self) -> &str {
        self.names.last().map_or("", String::as_str)
    }

    pub fn exists(&self) -> bool {
        self.changes.last().is_some_and(|change| change.content.is_some())
    }

    /// `piece` is what the change writes, if it writes.
    pub fn begin(&mut self, operation: Operation, piece: Piece, began: SimTime, number: usize) {
        let old = self.changes.last().and_then(|change| change.content.clone()).unwrap_or_default();

        let content = match operation {
            Operation::Create | Operation::Overwrite => Some(vec![piece]),
            Operation::Append => Some([old, vec![piece]].concat()),
            Operation::Rename => Some(old),
            Operation::Remove => None,
        };
        if operation == Operation::Rename {
            self.names.push(format!("{}.{}", self.names[0], self.names.len()));
        }
        self.changes.push(Change { operation, name: self.names.len() - 1, content, began, acknowledged: None, number });
    }

    /// How many of its changes were acknowledged, and cannot have been undone by one of these restores.
    pub fn sure_changes(&self, restores: &[Restore]) -> usize {
        let is_sure = |change: &&Change| {
            change.acknowledged.is_some_and(|at| !restores.iter().any(|restore| restore.may_undo(change.began, at)))
        };
        self.changes.iter().take_while(is_sure).count()
    }

    pub fn is_settled(&self, restores: &[Restore]) -> bool {
        self.sure_changes(restores) == self.changes.len()
    }

    /// Whether each byte is one that the file has had at that offset, from the change with the index `first` on. A
    /// change in doubt may also leave zeros. The first `sure` changes are in no doubt.
    fn explains(&self, bytes: &[u8], first: usize, sure: usize) -> bool {
        let contents = Vec::from_iter(self.changes[first..].iter().filter_map(Change::bytes));
        if contents.iter().any(|content| content.starts_with(bytes)) {
            return true;
        }

        let in_doubt = &self.changes[sure..];
        let is_explained = |offset: usize| {
            let mut written = contents.iter().filter_map(|content| content.get(offset));
            written.any(|byte| *byte == bytes[offset] || bytes[offset] == 0 && !in_doubt.is_empty())
        };
        let Some(offset) = (0..bytes.len()).find(|offset| !is_explained(*offset)) else { return true };

        // Only a restore puts several changes in doubt. An append that meets it goes to the end of an older content.
        let rest = &bytes[offset..];
        match in_doubt {
            [_, .., Change { operation: Operation::Append, content: Some(pieces), .. }] => {
                pieces.last().is_some_and(|piece| piece.bytes().windows(rest.len()).any(|window| window == rest))
            }
            _ => false,
        }
    }

    /// A name under which a read has found bytes that nobody wrote to this file. No delay and no fault explains those.
    pub fn name_with_foreign_bytes(&self, seen: &[Seen], sure: usize) -> Option<usize> {
        seen.iter().position(|seen| matches!(seen, Seen::Bytes(bytes) if !self.explains(bytes, 0, sure)))
    }

    /// What is wrong with it, and under which of its names. `seen` has an entry for each name, and its first `sure` changes must hold.
    pub fn judge(&self, seen: &[Seen], sure: usize) -> Option<(Damage, usize)> {
        self.judge_sure_changes(seen, sure).or_else(|| Some((Damage::Torn, self.name_with_foreign_bytes(seen, sure)?)))
    }

    fn judge_sure_changes(&self, seen: &[Seen], sure: usize) -> Option<(Damage, usize)> {
        let base = &self.changes[sure.checked_sub(1)?];
        let may_have = |operation| self.changes[sure..].iter().any(|change| change.operation == operation);

        let expected = base.bytes();
        let gone = if expected.is_some() { 0..base.name } else { 0..seen.len() };
        match gone.into_iter().find(|name| seen[*name] != Seen::Absent) {
            Some(name) if matches!(seen[name], Seen::Error(_)) => return Some((Damage::Unreadable, name)),
            Some(name) => return Some((Damage::Resurrected, name)),
            None => {}
        }

        let expected = expected?;
        let mut present = (base.name..seen.len()).filter(|name| seen[*name] != Seen::Absent);
        let Some(first) = present.clone().next() else {
            return (!may_have(Operation::Remove)).then_some((Damage::Missing, base.name));
        };

        let is_right = |name: usize| match &seen[name] {
            Seen::Bytes(bytes) if may_have(Operation::Overwrite) => self.explains(bytes, sure - 1, sure),
            Seen::Bytes(bytes) => *bytes == expected || may_have(Operation::Append) && bytes.starts_with(&expected),
            // The old blocks may be gone while the metadata still names them, as after a restore of that metadata alone.
            Seen::Error(_) => may_have(Operation::Overwrite) || may_have(Operation::Remove),
            Seen::Absent => false,
        };
        if present.any(is_right) {
            return None;
        }

        let damage = match &seen[first] {
            Seen::Bytes(bytes) if bytes.is_empty() => Damage::Empty,
            Seen::Bytes(bytes) if self.changes.iter().any(|old| old.bytes().as_ref() == Some(bytes)) => Damage::Stale,
            Seen::Bytes(_) => Damage::Torn,
            Seen::Absent | Seen::Error(_) => Damage::Unreadable,
        };
        Some((damage, first))
    }

    /// Of its first `sure` changes, the one after the last whose content was seen. If there is none, the last of them.
    pub fn first_lost(&self, seen: &Seen, sure: usize) -> Option<&Change> {
        let changes = &self.changes[..sure];
        let kept = changes.iter().rposition(|change| change.bytes().map(Seen::Bytes).as_ref() == Some(seen));
        kept.and_then(|kept| changes.get(kept + 1)).or(changes.last())
    }

    /// The length that its first `changes` changes give it.
    pub fn len_after(&self, changes: usize) -> usize {
        self.changes[..changes]
            .last()
            .and_then(|change| change.content.as_ref())
            .into_iter()
            .flatten()
            .map(|piece| piece.len)
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    type Directory = BTreeMap<String, Vec<u8>>;

    /// Makes the changes in the model and in a naive directory. Returns that directory after each change.
    fn play(operations: &[Operation]) -> (File, Vec<Directory>) {
        let mut file = File::new(0, "f".into());
        let mut directory = Directory::new();
        let mut states = Vec::new();

        for (number, operation) in operations.iter().enumerate() {
            let piece = Piece { number: number as u64, len: 40 };
            let name = file.name().to_owned();
            file.begin(*operation, piece, SimTime::ZERO, number);

            match operation {
                Operation::Create | Operation::Overwrite => _ = directory.insert(name, piece.bytes()),
                Operation::Append => directory.entry(name).or_default().extend(piece.bytes()),
                Operation::Remove => _ = directory.remove(&name),
                Operation::Rename => {
                    let bytes = directory.remove(&name).unwrap();
                    directory.insert(file.name().into(), bytes);
                }
            }
            states.push(directory.clone());
        }
        (file, states)
    }

    fn look(file: &File, directory: &Directory) -> Vec<Seen> {
        file.names.iter().map(|name| directory.get(name).cloned().map_or(Seen::Absent, Seen::Bytes)).collect()
    }

    #[test]
    fn a_state_is_right_if_it_has_all_sure_changes_and_wrong_if_it_lacks_an_acknowledged_one() {
        for seed in 0..500 {
            let rng = &mut Seed(seed).stream("test", 0);
            let mut operations = vec![Operation::Create];
            while operations.last() != Some(&Operation::Remove) && operations.len() < 5 {
                operations.push(Operation::ALL[rng.range(1..=4) as usize]);
            }
            let (file, states) = play(&operations);

            for (index, state) in states.iter().enumerate() {
                let seen = look(&file, state);
                assert!((0..=index + 1).all(|sure| file.judge(&seen, sure).is_none()), "{operations:?}, state {index}");
                assert_eq!(file.judge(&seen, states.len()).is_none(), index + 1 == states.len(), "{operations:?}");
                assert_eq!(file.len_after(index + 1), state.values().map(Vec::len).sum::<usize>(), "{operations:?}");
            }
        }
    }

    #[test]
    fn each_damage_has_its_name_and_an_open_append_excuses_no_older_bytes() {
        let (file, states) = play(&[Operation::Create, Operation::Rename, Operation::Append, Operation::Append]);
        let whole = states[2]["f.1"].clone();
        let bytes = |len: usize| Seen::Bytes(whole[..len].to_vec());

        for (old, new, damage) in [
            (Seen::Absent, Seen::Absent, Damage::Missing),
            (Seen::Absent, bytes(0), Damage::Empty),
            (Seen::Absent, bytes(50), Damage::Torn),
            (Seen::Absent, bytes(40), Damage::Stale),
            (bytes(40), bytes(80), Damage::Resurrected),
            (Seen::Absent, Seen::Error("EIO".into()), Damage::Unreadable),
        ] {
            assert_eq!(file.judge(&[old, new], 3).map(|(found, _)| found), Some(damage));
        }
    }

    #[test]
    fn a_change_in_doubt_leaves_only_parts_of_its_own_writes_and_zeros() {
        let foreign = Piece { number: 99, len: 40 }.bytes();

        for seed in 0..500 {
            let rng = &mut Seed(seed).stream("test", 0);
            let last = [Operation::Create, Operation::Overwrite, Operation::Append][rng.below(3) as usize];
            let operations = if last == Operation::Create { vec![last] } else { vec![Operation::Create, last] };
            let (file, states) = play(&operations);
            let sure = states.len() - 1;

            // A naive disk keeps the new byte, the old byte or a zero at each offset that the change writes.
            let old = &states[0]["f"];
            let kept = if last == Operation::Append { old.len() } else { 0 };
            let mut bytes = states[sure]["f"].clone();
            for (offset, byte) in bytes.iter_mut().enumerate().skip(kept) {
                *byte = [*byte, old.get(offset).copied().unwrap_or(0), 0][rng.below(3) as usize];
            }
            bytes.truncate(kept + rng.below(41) as usize);
            assert_eq!(file.judge(&[Seen::Bytes(bytes.clone())], sure), None, "seed {seed}");

            for wrong in [[&bytes[..kept], &foreign].concat(), [bytes, vec![0; 41]].concat()] {
                assert_eq!(file.judge(&[Seen::Bytes(wrong)], sure), Some((Damage::Torn, 0)), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_change_in_doubt_excuses_no_older_content_and_no_foreign_bytes_under_another_name() {
        let (file, states) = play(&[Operation::Create, Operation::Overwrite, Operation::Overwrite]);
        assert_eq!(file.judge(&look(&file, &states[0]), 2), Some((Damage::Stale, 0)));

        let (file, states) = play(&[Operation::Create, Operation::Rename]);
        let seen = [Seen::Bytes(states[0]["f"].clone()), Seen::Bytes(b"another file".into())];
        assert_eq!(file.judge(&seen, 1), Some((Damage::Torn, 1)));
    }

    #[test]
    fn an_append_that_meets_a_restore_may_follow_an_older_content() {
        let (file, states) = play(&[Operation::Create, Operation::Append, Operation::Append]);
        let whole = &states[2]["f"];
        let seen = [Seen::Bytes([&whole[..40], &whole[80..]].concat())];

        assert_eq!(file.judge(&seen, 1), None);
        assert_eq!(file.judge(&seen, 2), Some((Damage::Torn, 0)));
    }

    #[test]
    fn a_delay_explains_old_bytes_and_no_zeros() {
        let (file, states) = play(&[Operation::Create, Operation::Overwrite]);
        let mixed = [&states[0]["f"][..30], &states[1]["f"][30..35]].concat();

        assert_eq!(file.name_with_foreign_bytes(&[Seen::Bytes(mixed)], 2), None);
        assert_eq!(file.name_with_foreign_bytes(&[Seen::Bytes(vec![0; 40])], 2), Some(0));
    }
}
