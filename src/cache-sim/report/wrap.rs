//! Breaks text into the rows of a terminal.

use crate::base::visible_line;

/// Rows of at most `width` characters, broken between words where that is possible. The text cannot command the terminal.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    let letters = Vec::from_iter(visible_line(&words).chars());
    let width = width.max(1);

    let mut rest = &letters[..];
    let mut rows = Vec::new();
    while rest.len() > width {
        let end = rest[..=width].iter().rposition(|letter| *letter == ' ').unwrap_or(width);
        rows.push(String::from_iter(&rest[..end]));
        rest = rest[end..].strip_prefix(&[' ']).unwrap_or(&rest[end..]);
    }

    rows.push(String::from_iter(rest));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_break_between_words_and_within_a_word_that_is_too_long() {
        assert_eq!(wrap("a pod\n  moves to überallhin", 5), ["a pod", "moves", "to", "übera", "llhin"]);
        assert_eq!(wrap("\x1b[2J", 20), ["\\u{1b}[2J"]);
    }
}
