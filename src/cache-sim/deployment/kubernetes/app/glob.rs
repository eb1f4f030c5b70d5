//! File name patterns.

use super::tree::{FileTree, clean};
use crate::shell::Field;

fn is_pattern(part: &[(char, bool)]) -> bool {
    part.iter().any(|(c, quoted)| !quoted && matches!(c, '*' | '?' | '['))
}

/// Paths that match, sorted. A directory that cannot be read holds nothing.
pub async fn glob(field: &Field, tree: &dyn FileTree, cwd: &str) -> Vec<String> {
    if !is_pattern(field) {
        return Vec::new();
    }
    let parts: Vec<&[(char, bool)]> = field.split(|(c, _)| *c == '/').collect();
    let mut found = vec![String::new()];
    let mut matched = false;
    for (i, part) in parts.iter().enumerate() {
        let last = i + 1 == parts.len();
        let slash = if last { "" } else { "/" };
        let literal: String = part.iter().map(|(c, _)| c).collect();
        let pattern = is_pattern(part);
        let mut next = Vec::new();
        for base in found {
            if !pattern {
                let path = format!("{base}{literal}");
                // After a pattern, what follows must be there.
                if !last || !matched || tree.stat(&clean(cwd, &path)).await.is_ok() {
                    next.push(format!("{path}{slash}"));
                }
                continue;
            }
            let dir = clean(cwd, if base.is_empty() { "." } else { &base });
            for (name, is_dir) in tree.list(&dir).await.unwrap_or_default() {
                if matches(part, &name) && (last || is_dir) {
                    next.push(format!("{base}{name}{slash}"));
                }
            }
        }
        matched |= pattern;
        found = next;
    }
    found.sort();
    found
}

/// Whether a name is one that the pattern means. A leading dot must be asked for.
fn matches(pattern: &[(char, bool)], name: &str) -> bool {
    if name.starts_with('.') && pattern.first().is_none_or(|(c, _)| *c != '.') {
        return false;
    }
    let name: Vec<char> = name.chars().collect();
    rest_matches(pattern, &name)
}

fn rest_matches(pattern: &[(char, bool)], name: &[char]) -> bool {
    let Some(((c, quoted), rest)) = pattern.split_first() else { return name.is_empty() };
    match (c, quoted, name.split_first()) {
        ('*', false, _) => (0..=name.len()).any(|skipped| rest_matches(rest, &name[skipped..])),
        (_, _, None) => false,
        ('?', false, Some((_, tail))) => rest_matches(rest, tail),
        ('[', false, Some((first, tail))) => match set(rest) {
            Some((set, negated, after)) => {
                let inside = set.iter().any(|(low, high)| (low..=high).contains(&first));
                inside != negated && rest_matches(after, tail)
            }
            None => *first == '[' && rest_matches(rest, tail),
        },
        (c, _, Some((first, tail))) => c == first && rest_matches(rest, tail),
    }
}

type Set<'a> = (Vec<(char, char)>, bool, &'a [(char, bool)]);

/// After a `[`: ranges, whether it is negated, and what follows the `]`.
fn set(pattern: &[(char, bool)]) -> Option<Set<'_>> {
    let negated = matches!(pattern.first(), Some(('!' | '^', false)));
    let body = &pattern[usize::from(negated)..];
    // A `]` right after the opening is a letter.
    let end = 1 + body.iter().skip(1).position(|(c, quoted)| *c == ']' && !quoted)?;
    let letters: Vec<char> = body[..end].iter().map(|(c, _)| *c).collect();
    let (mut ranges, mut at) = (Vec::new(), 0);
    while at < letters.len() {
        if letters.get(at + 1) == Some(&'-') && at + 2 < letters.len() {
            ranges.push((letters[at], letters[at + 2]));
            at += 3;
        } else {
            ranges.push((letters[at], letters[at]));
            at += 1;
        }
    }
    Some((ranges, negated, &body[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(pattern: &str) -> Field {
        pattern.chars().map(|c| (c, false)).collect()
    }

    #[test]
    fn patterns_match_as_a_shells() {
        for (pattern, name, want) in [
            ("*", "a", true),
            ("*", ".a", false),
            (".*", ".a", true),
            ("*.gz", "a.tar.gz", true),
            ("*.gz", "a.gz.asc", false),
            ("a*b*c", "a-b-b-c", true),
            ("?", "ab", false),
            ("[a-c]x", "bx", true),
            ("[!a-c]x", "bx", false),
            ("[]]", "]", true),
            ("[a", "[a", true),
        ] {
            assert_eq!(matches(&plain(pattern), name), want, "{pattern} {name}");
        }
        assert!(!matches(&[('*', true)], "a"));
    }
}
