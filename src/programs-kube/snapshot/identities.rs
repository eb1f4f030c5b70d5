//! What a correct run is free to choose: times, UIDs, addresses, nodes, random names and certificates.

use std::collections::BTreeMap;

/// In a shape, `9` is a digit, `f` is a hexadecimal digit, and `z` is a letter or a digit. `+` repeats the mark before
/// it.
const SHAPES: [(&str, &str); 7] = [
    ("9999-99-99T99:99:99.9+", "<time>"),
    ("9999-99-99T99:99:99", "<time>"),
    ("9999-99-99 99:99:99", "<time>"),
    ("ffffffff-ffff-ffff-ffff-ffffffffffff", "<uid>"),
    ("10.9+.9+.9+", "<address>"),
    (NODE, "<node>"),
    ("kube-api-access-zzzzz", "kube-api-access"),
];
const NODE: &str = "node-9+";

/// The random names of a run, each with the pattern that stands for it.
#[derive(Clone, Copy)]
pub struct Identities<'a>(pub &'a BTreeMap<String, String>);

impl<'a> Identities<'a> {
    pub fn remove_from(self, text: &str) -> String {
        if is_pem(text) {
            return "<pem>".into();
        }

        let mut plain = String::new();
        let mut rest = text;

        while let Some(first) = rest.chars().next() {
            let own = (first.len_utf8(), &rest[..first.len_utf8()]);
            let (length, replacement) = self.at_start_of(rest, plain.chars().next_back()).unwrap_or(own);

            plain += replacement;
            rest = &rest[length..];
        }
        plain
    }

    /// The length of the identity with which a text begins, and what stands for it.
    fn at_start_of(self, text: &str, before: Option<char>) -> Option<(usize, &'a str)> {
        if before.is_some_and(|before| before.is_ascii_alphanumeric() || before == '.') {
            return None;
        }
        if let Some((name, pattern)) = self.0.iter().rfind(|(name, _)| text.starts_with(*name)) {
            return Some((name.len(), pattern));
        }

        // `redis-node-0` is the name of a pod.
        let mut shapes = SHAPES.iter().filter(|(shape, _)| *shape != NODE || before != Some('-'));
        shapes.find_map(|(shape, mark)| Some((length_of(shape, text)?, *mark)))
    }
}

/// An operator may make new certificates at each start.
pub fn is_pem(text: &str) -> bool {
    const IN_BASE64: &str = "LS0tLS1CRUdJTi";

    text.starts_with("-----BEGIN ") || text.starts_with(IN_BASE64)
}

/// How many bytes at the start of a text have this shape.
fn length_of(shape: &str, text: &str) -> Option<usize> {
    let fits = |mark: u8, byte: &u8| match mark {
        b'9' => byte.is_ascii_digit(),
        b'f' => byte.is_ascii_hexdigit(),
        b'z' => byte.is_ascii_alphanumeric(),
        literal => literal == *byte,
    };

    let mut length = 0;
    let mut previous = 0;
    for mark in shape.bytes() {
        if mark == b'+' {
            length += text.as_bytes()[length..].iter().take_while(|byte| fits(previous, byte)).count();
        } else {
            length += text.as_bytes().get(length).filter(|byte| fits(mark, byte)).map(|_| 1)?;
            previous = mark;
        }
    }
    Some(length)
}
