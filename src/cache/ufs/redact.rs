//! Recognizes under-store credentials by their names, and masks them in text.
//!
//! Names are matched by their words, not against a list of options: users also write options of vendors that we do not support.
//! Limit: a credential under a name that does not suggest one is not recognized.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use stormglass_rt::__private::names_credential;

use super::access::{is_name, resembles_key};
use crate::base::Secret;

/// A name that ends with one of these words is a setting about a credential.
const SETTINGS: &str = "provider endpoint enabled type class impl file path name secretname secretref secretkeyref";
/// A shorter value is masked only after its name or in backticks, because it also occurs by chance.
const DISTINCT: usize = 8;

/// Whether the value of an option must not be shown. This is wider than [`super::access::is_key`], which cannot change: it decides
/// how journal entries are applied.
pub fn is_credential(name: &str) -> bool {
    let last = name.rsplit(|letter: char| !letter.is_ascii_alphanumeric()).next().unwrap_or_default();

    names_credential(name) && !SETTINGS.split(' ').any(|word| word.eq_ignore_ascii_case(last))
}

/// The value of an option as it may be shown.
pub fn option(name: &str, value: &str) -> String {
    if is_credential(name) || resembles_key(name) { Secret::MASK.into() } else { text(value) }
}

/// Plain options as they may be shown. Those that have no effect and may have a key in their name are left out.
pub(crate) fn options(options: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut shown = BTreeMap::new();
    for (name, value) in options {
        // A key in Base64 can end with the only `=` of a mistyped option.
        if is_name(name) && !value.trim_matches('=').is_empty() {
            shown.insert(name.clone(), option(name, value));
        }
    }
    shown
}

/// Masks the credentials in a command line or in YAML.
pub fn text(text: &str) -> String {
    mask(text, credentials(text))
}

/// Masks `user:password` in every URL.
pub fn urls(text: &str) -> String {
    mask(text, userinfo(text))
}

/// The positions of the credentials in a command line or in YAML. They may overlap.
pub fn credentials(text: &str) -> Vec<Range<usize>> {
    let named = values(text, &is_credential);
    // `k=...; mount --option secret=$k`
    let variable = |range: &Range<usize>| Some(text[range.clone()].strip_prefix('$')?.trim_matches(['{', '}']));
    let variables: Vec<&str> = named.iter().filter_map(variable).collect();
    [values(text, &|name| variables.contains(&name)), named, userinfo(text)].concat()
}

fn mask(text: &str, mut ranges: Vec<Range<usize>>) -> String {
    ranges.sort_by_key(|range| range.start);
    let (mut out, mut done) = (String::new(), 0);
    for range in ranges {
        if range.start >= done {
            out.extend([&text[done..range.start], Secret::MASK]);
        }
        done = done.max(range.end);
    }
    out + &text[done..]
}

fn userinfo(text: &str) -> Vec<Range<usize>> {
    let of_url = |(at, mark): (usize, &str)| {
        let start = at + mark.len();
        let url = text[start..].split("://").next()?.split([' ', '\n', '"', '`']).next()?;
        let authority = url.split('/').next()?;
        // An AWS secret key may contain `/`.
        let is_cut = authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_err());
        Some(start..start + authority.rfind('@').or_else(|| url.find('@').filter(|_| is_cut))?)
    };
    if text.contains('@') { text.match_indices("://").filter_map(of_url).collect() } else { Vec::new() }
}

/// The values in `name=value`, `name: value` and `"name":"value"`, without their quotes.
fn values(text: &str, wanted: &dyn Fn(&str) -> bool) -> Vec<Range<usize>> {
    const QUOTES: [char; 2] = ['"', '\''];
    let mut found: Vec<Range<usize>> = Vec::new();
    for (at, sign) in text.match_indices(['=', ':']) {
        let named = text[..at].trim_end_matches(['"', '\'', '\\', ' ']);
        let before = named.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || "._-".contains(c));
        if found.last().is_some_and(|last| at < last.end) || !wanted(&named[before.len()..]) {
            continue;
        }
        let mut rest = text[at + 1..].lines().next().unwrap_or_default();
        let end = at + 1 + rest.len();
        if sign == ":" || text[..at].ends_with(' ') {
            rest = rest.trim_start();
        }
        let value = if let Some(quote) = ["\"", "'", "\\\""].into_iter().find(|quote| rest.starts_with(quote)) {
            rest = &rest[quote.len()..];
            until(rest, quote)
        } else if sign == "=" && before.ends_with(QUOTES) {
            until(rest, &before[before.len() - 1..])
        } else if sign == "=" {
            until(rest, " ").trim_end_matches(['"', '\'', '`', ';', ',', ')', '}'])
        } else if rest.starts_with(['{', '[']) || before.ends_with(['/', '@']) {
            // A nested value, or the port of a host.
            continue;
        } else if before.trim_end_matches(QUOTES).trim_end().ends_with(['{', ',']) {
            until(until(rest, ","), "}").trim_end()
        } else {
            until(rest, " #").trim_end()
        };
        let start = end - rest.len();
        found.extend((!value.is_empty()).then_some(start..start + value.len()));
    }
    found
}

/// The text before the first `end` that no backslash escapes.
fn until<'a>(text: &'a str, end: &str) -> &'a str {
    text.match_indices(end).map(|(at, _)| &text[..at]).find(|before| !before.ends_with('\\')).unwrap_or(text)
}

/// Masks known credentials in text of any form.
#[derive(Clone, Default)]
pub struct Redactor {
    /// Longest first, because one may contain another.
    values: Vec<String>,
}

impl Redactor {
    /// Adds the credentials in command lines or in YAML.
    pub fn add_text(&mut self, text: &str) {
        credentials(text).into_iter().for_each(|range| self.add(&text[range]));
    }

    /// Adds the credentials of an option.
    pub fn add_option(&mut self, name: &str, value: &str) {
        if is_credential(name) { self.add(value) } else { self.add_text(value) }
    }

    fn add(&mut self, value: &str) {
        let escaped = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"");
        for line in value.lines().map(str::trim).filter(|line| !line.is_empty()) {
            // As JSON, as JSON inside JSON, and as single-quoted YAML.
            for form in [line.to_owned(), escaped(line), escaped(&escaped(line)), line.replace('\'', "''")] {
                let place =
                    self.values.binary_search_by_key(&(Reverse(form.len()), &form), |own| (Reverse(own.len()), own));
                if let Err(at) = place {
                    self.values.insert(at, form);
                }
            }
        }
    }

    /// Whether it knows no credential.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    /// The text with every known credential masked, and `user:password` of every URL.
    pub fn text(&self, text: &str) -> String {
        let mut text = urls(text);
        for value in self.values.iter().map(String::as_str) {
            if !text.contains(value) {
                continue;
            }
            text = if value.len() >= DISTINCT {
                text.replace(value, Secret::MASK)
            } else {
                let mut named = values(&text, &is_credential);
                named.retain(|range| text[range.clone()].starts_with(value));
                mask(&text, named).replace(&format!("`{value}`"), &format!("`{}`", Secret::MASK))
            };
        }
        text
    }
}
