//! What each key must be. A key has one writer, and changes no more after a change whose outcome is unknown.

use std::rc::Rc;

use stormglass_lab::base::SimTime;

/// Ends each value, so that a cut one is no value.
const END: char = 'z';

#[derive(Debug, Clone)]
pub struct Change {
    /// None for a deletion.
    pub value: Option<Rc<str>>,
    pub began: SimTime,
    /// Never, unless it has succeeded.
    pub acknowledged: SimTime,
    /// The member that has acknowledged it.
    pub member: String,
    /// Its place in the history.
    pub number: usize,
}

impl Change {
    pub fn is_acknowledged(&self) -> bool {
        self.acknowledged != SimTime::NEVER
    }
}

pub struct Key {
    pub name: String,
    /// The index of the client that may change it. None once it must stay as it is.
    pub writer: Option<usize>,
    pub changes: Vec<Change>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Damage {
    /// The key is missing, or has an earlier value.
    Lost,
    Resurrected,
    /// The key has a value that nobody wrote to it.
    Corrupt,
    /// A scan has the key more than once.
    Doubled,
}

/// Finds the value of a key in any text, such as a page or a JSON document.
pub fn value_within(text: &str, key: &str) -> Option<String> {
    let rest = &text[text.find(&format!("{key}v"))?..];
    let word = rest.split(|character: char| !character.is_ascii_alphanumeric()).next()?;

    word.split_inclusive(END).next().map(String::from)
}

/// The value of another key, if the text has no value but that. A search for this key may also find the longer keys.
pub fn foreign_value(text: &str, key: &str) -> Option<String> {
    let prefix = key.trim_end_matches(|character: char| character.is_ascii_digit());
    let words = text.split(|character: char| !character.is_ascii_alphanumeric());

    match Vec::from_iter(words.filter(|word| word.starts_with(prefix) && word.ends_with(END)))[..] {
        [only] if !only.starts_with(key) => Some(only.into()),
        _ => None,
    }
}

impl Key {
    /// A value that no other write has, of at least `len` bytes.
    pub fn next_value(&self, len: usize) -> Rc<str> {
        let part = format!("{}v{}", self.name, self.changes.len());
        format!("{}{END}", part.repeat(len.div_ceil(part.len()))).into()
    }

    /// Judges a read that began at this time, and has just ended. Returns the acknowledged changes that it has missed.
    pub fn judge(&self, seen: Option<&str>, began: SimTime) -> Option<(Damage, Vec<Change>)> {
        let later = match self.changes.iter().rposition(|change| change.value.as_deref() == seen) {
            Some(place) => &self.changes[place + 1..],
            None if seen.is_none() => &self.changes,
            None => return Some((Damage::Corrupt, Vec::new())),
        };

        let missed = Vec::from_iter(later.iter().filter(|change| change.acknowledged <= began).cloned());
        let damage = if missed.last()?.value.is_some() { Damage::Lost } else { Damage::Resurrected };
        Some((damage, missed))
    }
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::Seed;

    use super::*;

    #[test]
    fn a_read_is_right_if_a_naive_store_can_give_it() {
        for seed in 0..500 {
            let rng = &mut Seed(seed).stream("test", 0);
            let mut key = Key { name: "k1".into(), writer: None, changes: Vec::new() };
            let mut possible = vec![None];

            let count = rng.range(1..=4);
            for second in 1..=count {
                let is_last = second == count;
                let value = (!is_last || rng.ratio(1, 2)).then(|| key.next_value(9));
                let is_sure = !is_last || rng.ratio(1, 2);
                if is_sure {
                    possible.clear();
                }
                possible.push(value.clone());

                let began = SimTime::from_secs(second);
                let acknowledged = if is_sure { began } else { SimTime::NEVER };
                key.changes.push(Change { value, began, acknowledged, member: String::new(), number: 0 });
            }

            for seen in key.changes.iter().map(|change| change.value.clone()).chain([None, Some("k1v0".into())]) {
                let is_right = key.judge(seen.as_deref(), SimTime::from_secs(9)).is_none();
                assert_eq!(is_right, possible.contains(&seen), "seed {seed}: {seen:?}");
            }
        }
    }

    #[test]
    fn a_page_has_the_values_of_several_keys() {
        let page = r#"{"k1": "k12v0zk1v0z", "k3": "k3v0"}"#;

        assert_eq!(value_within(page, "k1").as_deref(), Some("k1v0z"));
        assert_eq!(value_within(page, "k3").as_deref(), Some("k3v0"));
        assert_eq!(value_within(page, "k2"), None);

        assert_eq!(foreign_value("[k12v0z]", "k2").as_deref(), Some("k12v0z"));
        assert_eq!(foreign_value("[k12v0z]", "k1"), None);
    }
}
