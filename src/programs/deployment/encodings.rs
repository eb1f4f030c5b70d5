//! Decodes a secret as its reader may, and encodes it in base64 as its writer may.
//!
//! The place of a value seldom tells how it is read. So every decoding that changes the value is tried: a wrong one only adds a text
//! that no program prints.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use percent_encoding::percent_decode_str;

/// A shorter piece of base64 would be masked only as a whole word, which it never is.
const SHORTEST_BASE64: usize = 6;
/// The program `base64` and MIME break their output into lines of this length.
const BASE64_LINE: usize = 76;
/// A token without a digit has at least so many characters.
const SHORTEST_TOKEN: usize = 12;
/// A value can be encoded twice, such as the password of a URL in a JSON file.
const ROUNDS: usize = 2;
/// A longer value is a whole file or a key. Its lines and its settings are decoded one by one.
const LONGEST_DECODED: usize = 1024;

/// What the value becomes in each format that can have escaped it. The value itself is not among them.
pub fn readings(value: &str) -> BTreeSet<String> {
    let mut readings = BTreeSet::from([value.to_owned()]);

    if value.len() <= LONGEST_DECODED {
        for _ in 0..ROUNDS {
            readings = readings.iter().flat_map(|reading| decoded_once(reading)).collect();
        }
    }

    readings.remove(value);
    readings
}

/// The first of them is the value itself.
fn decoded_once(value: &str) -> Vec<String> {
    let mut readings = vec![value.to_owned()];

    // A query has `+` for a space, and the login of a URL does not.
    for encoded in [value.to_owned(), value.replace('+', " ")] {
        readings.push(percent_decode_str(&encoded).decode_utf8_lossy().into_owned());
    }

    if value.contains('\\') {
        readings.push(without_backslashes(value, |_| None));
        readings.push(without_backslashes(value, escaped_character));
        readings.extend(serde_json::from_str(&format!("\"{value}\"")));
    }

    for doubled in ["''", "\"\"", "}}", "$$", "%%"] {
        readings.push(value.replace(doubled, &doubled[..1]));
    }
    readings.push(without_entities(value));

    // HTTP's basic login and Docker's `auth` are `user:password` in base64.
    if let Some(text) = text_of_base64(value) {
        readings.extend(text.split_once(':').map(|(_, password)| password.to_owned()));
        readings.push(text);
    }
    readings
}

/// `decode` gets the text after a backslash, and returns the character of the escape and the bytes that it takes.
/// Any other character after a backslash stands for itself.
fn without_backslashes(value: &str, decode: fn(&str) -> Option<(char, usize)>) -> String {
    let mut decoded = String::new();
    let mut rest = value;

    while let Some((before, after)) = rest.split_once('\\') {
        let itself = after.chars().next().map_or(('\\', 0), |character| (character, character.len_utf8()));
        let (character, len) = decode(after).unwrap_or(itself);

        decoded += before;
        decoded.push(character);
        rest = &after[len..];
    }
    decoded + rest
}

/// The escapes that C, YAML, Java and Python share.
fn escaped_character(text: &str) -> Option<(char, usize)> {
    let digits = match text.chars().next()? {
        'n' => return Some(('\n', 1)),
        'r' => return Some(('\r', 1)),
        't' => return Some(('\t', 1)),
        'x' => 2,
        'u' => 4,
        'U' => 8,
        _ => return None,
    };

    let code = u32::from_str_radix(text.get(1..=digits)?, 16).ok()?;
    Some((char::from_u32(code)?, 1 + digits))
}

fn without_entities(value: &str) -> String {
    let mut decoded = String::new();
    let mut rest = value;

    while let Some((before, after)) = rest.split_once('&') {
        let entity = after.split_once(';').and_then(|(name, behind)| Some((character_of_entity(name)?, behind)));
        let (character, behind) = entity.unwrap_or(('&', after));

        decoded += before;
        decoded.push(character);
        rest = behind;
    }
    decoded + rest
}

fn character_of_entity(name: &str) -> Option<char> {
    match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => match name.strip_prefix("#x") {
            Some(digits) => char::from_u32(u32::from_str_radix(digits, 16).ok()?),
            None => char::from_u32(name.strip_prefix('#')?.parse().ok()?),
        },
    }
}

/// None unless the value is base64 of printable text. Nearly every other word decodes to bytes that are no text.
fn text_of_base64(value: &str) -> Option<String> {
    let standard = value.trim().trim_end_matches('=').replace('-', "+").replace('_', "/");
    let text = String::from_utf8(BASE64_STANDARD_NO_PAD.decode(standard).ok()?).ok()?;

    let line = text.trim_end_matches('\n');
    (!line.contains(char::is_control)).then(|| line.to_owned())
}

/// The credentials after `Basic` and `Bearer`, as the header `Authorization` has them.
pub fn http_credentials(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    if !text.contains("Basic ") && !text.contains("Bearer ") {
        return found;
    }

    let words = Vec::from_iter(text.split([' ', '"', '\'', ';', ',', ':', '\\']).filter(|word| !word.is_empty()));
    for pair in words.windows(2) {
        let is_login = pair[0].ends_with("Basic") && text_of_base64(pair[1]).is_some_and(|login| login.contains(':'));

        // In a sentence a plain word follows, and in a program a placeholder.
        let is_token = pair[1].chars().all(|letter| letter.is_ascii_alphanumeric() || "-._~+/=".contains(letter));
        let looks_generated = is_token && (pair[1].len() >= SHORTEST_TOKEN || pair[1].contains(char::is_numeric));
        if is_login || pair[0].ends_with("Bearer") && looks_generated {
            found.push(pair[1].to_owned());
        }
    }
    found
}

/// The value in base64: alone, in lines, and within a longer text, as in HTTP's basic login.
pub fn in_base64(value: &str) -> Vec<String> {
    let whole = BASE64_STANDARD_NO_PAD.encode(value);

    let mut parts = Vec::new();
    for start in (0..whole.len()).step_by(BASE64_LINE) {
        parts.push(whole[start..whole.len().min(start + BASE64_LINE)].to_owned());
    }

    // What it becomes within a longer text depends on its offset modulo 3.
    for offset in 0..3_usize {
        let encoded = BASE64_STANDARD_NO_PAD.encode(" ".repeat(offset) + value);
        let start = (8 * offset).div_ceil(6);
        parts.extend(encoded.get(start..8 * (offset + value.len()) / 6).map(String::from));
    }
    parts.retain(|part| part.len() >= SHORTEST_BASE64);
    parts.push(whole);

    // URLs and JSON Web Tokens have another alphabet.
    let in_url_alphabet = Vec::from_iter(parts.iter().map(|part| part.replace('+', "-").replace('/', "_")));
    parts.extend(in_url_alphabet);
    parts
}
