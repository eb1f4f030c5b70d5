//! Takes out of a text what differs from pass to pass, so that two passes can be compared.

use std::collections::BTreeSet;

fn words_of(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn has_digit(word: &str) -> bool {
    word.contains(|character: char| character.is_ascii_digit())
}

/// The words of a text that have no digit. A number of three digits stays, since it is mostly a status.
pub fn plain_words_of(text: &str) -> impl Iterator<Item = &str> {
    let is_status = |word: &str| word.len() == 3 && word.parse().is_ok_and(|number: u16| (100..600).contains(&number));

    // The point keeps the fraction of a time from looking like a status.
    let words = text.split(|character: char| !character.is_alphanumeric() && character != '.');
    let words = words.map(|word| word.trim_end_matches('.'));
    words.filter(move |word| !word.is_empty() && (is_status(word) || !has_digit(word)))
}

/// The words that two passes without faults have both used. Any other word is taken for a fresh ID, a token or a time.
#[derive(Default, Clone)]
pub struct Vocabulary(BTreeSet<String>);

impl Vocabulary {
    pub fn of<'t>(first: impl Iterator<Item = &'t str>, second: impl Iterator<Item = &'t str>) -> Self {
        let first = BTreeSet::from_iter(first.flat_map(words_of));
        Self(second.flat_map(words_of).filter(|word| first.contains(word)).map(String::from).collect())
    }

    pub fn is_within(&self, other: &Self) -> bool {
        self.0.is_subset(&other.0)
    }

    pub fn known_words_of<'t>(&self, text: &'t str) -> impl Iterator<Item = &'t str> {
        words_of(text).filter(|word| self.0.contains(*word))
    }

    /// The text with a star for each word that it does not have, or that has a digit. A counter can repeat by chance.
    pub fn pattern_of(&self, text: &str) -> String {
        let mut pattern = String::new();

        for piece in text.split_inclusive(|character: char| !character.is_alphanumeric()) {
            let word = piece.trim_end_matches(|character: char| !character.is_alphanumeric());
            if word.is_empty() || self.0.contains(word) && !has_digit(word) {
                pattern += word;
            } else {
                pattern.push('*');
            }
            pattern += &piece[word.len()..];
        }
        pattern
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_failures_differ_in_their_status_and_not_in_their_times() {
        let words = |text| Vec::from_iter(plain_words_of(text));

        assert_eq!(words("got 409 for id 7f3a in 0.125 s."), words("got 409 for id 11 in 2.300 s"));
        assert_ne!(words("got 409."), words("got 500."));
    }

    #[test]
    fn a_word_that_only_one_pass_has_used_is_left_out() {
        let vocabulary = Vocabulary::of(["GET /v2/users/ada"].into_iter(), ["GET /v2/users/bob"].into_iter());

        assert_eq!(vocabulary.pattern_of("GET /v2/users/eve"), "GET /*/users/*");
    }
}
