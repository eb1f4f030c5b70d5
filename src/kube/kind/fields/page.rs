//! The lists as a table for people: a line for each field.

use std::fmt::Write;

use super::{DATASET_ALONE, Fields, RUNTIME_ALONE, Rule, fluid, kubernetes};

/// Parts of so many lines are written once, and named after that.
const LONG: usize = 5;

/// A field and what becomes of it.
type Line = (String, String);

/// The fields of a kind, or nothing if it has no list.
pub fn page(kind: &str) -> Option<String> {
    let (kind, fields) =
        kubernetes::KINDS.iter().chain(fluid::KINDS).find(|(name, _)| name.eq_ignore_ascii_case(kind))?;
    Some(write(&lines(kind, fields, &mut Vec::new())))
}

/// The fields of all kinds; what several have in common is written out for the first.
pub fn pages() -> String {
    let mut known = Vec::new();
    let mut all = Vec::new();
    for (kind, fields) in kubernetes::KINDS.iter().chain(fluid::KINDS) {
        all.extend(lines(kind, fields, &mut known));
    }
    let alone = format!(
        "\nWithout `kubernetes` in the scenario only these act:\n  Dataset  {DATASET_ALONE}\n  runtimes {RUNTIME_ALONE}\n"
    );
    write(&all) + &alone
}

fn write(lines: &[Line]) -> String {
    let width = lines.iter().map(|(field, _)| field.len()).max().unwrap_or_default();
    let mut text = String::new();
    for (field, what) in lines {
        let _ = writeln!(text, "{field:width$}  {what}");
    }
    text
}

fn lines(at: &str, fields: &Fields, known: &mut Vec<(Vec<Line>, String)>) -> Vec<Line> {
    let mut all = Vec::new();
    // What every object has goes without saying.
    for (names, rule) in fields.iter().filter(|(names, _)| *names != kubernetes::OBJECT.0) {
        for name in names.split_whitespace() {
            let field = format!("{at}.{name}");
            let what = match rule {
                Rule::In(inner) => {
                    let own = lines("", inner, &mut Vec::new());
                    match known.iter().find(|(lines, _)| *lines == own) {
                        Some((_, first)) => format!("as {first}"),
                        None => {
                            all.extend(lines(&field, inner, known));
                            if own.len() >= LONG {
                                known.push((own, field));
                            }
                            continue;
                        }
                    }
                }
                other => describe(other),
            };
            all.push((field, what));
        }
    }
    all
}

fn describe(rule: &Rule) -> String {
    match rule {
        Rule::Acts => "acts".to_owned(),
        Rule::In(_) => "acts in part".to_owned(),
        Rule::Idle => "no effect".to_owned(),
        Rule::Only("", why) => format!("refused: {why}"),
        Rule::Only(words, why) => format!("refused unless {}: {why}", words.replace(' ', " or ")),
        Rule::ActsWith(word) => format!("acts with `{word}` in it, and has no effect otherwise"),
        Rule::ActsAs(words) => format!("no effect unless {}", words.replace(' ', " or ")),
        Rule::Beside(other, word, why) => format!("refused unless beside `{other}: {word}`: {why}"),
        Rule::JvmOptions => "`-Dname=value` as in `properties`; other options have no effect".to_owned(),
        Rule::ByPods(of_cache, of_programs) => {
            format!("{}; with your own programs: {}", describe(of_cache), describe(of_programs))
        }
    }
}
