//! Transcripts: commands with the output that they must print. docs/reference/scenarios.md describes the format.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::command::CommandLine;
use super::diagnostic::{Diagnostic, Place, closest};
use super::value::Span;

/// Matches any text within a line, or any lines if it stands alone.
const ANY: &str = "...";

/// Scripts from transcript files.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FinalCheck {
    /// Transcript files, relative to this file.
    pub files: Vec<String>,
    /// The scripts to run, by name; all if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripts: Vec<String>,
    /// In a storm: how many of those scripts each seed picks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draw: Option<u32>,
}

impl FinalCheck {
    /// Its scripts, in the order of the files. `texts` has the files by name.
    pub(crate) fn scripts<'a>(&'a self, texts: &'a BTreeMap<String, String>) -> Result<Vec<Script<'a>>, Diagnostic> {
        let mut all = Vec::new();
        for (name, text) in self.files.iter().filter_map(|name| texts.get_key_value(name)) {
            all.extend(parse(name, text)?);
        }
        if let Some(unknown) = self.scripts.iter().find(|name| all.iter().all(|script| script.name != *name)) {
            let help = closest(unknown, all.iter().map(|script| script.name));
            return Err(Diagnostic {
                path: self.files.join(", "),
                place: None,
                message: format!("no script is named `{unknown}`"),
                help: help.map_or("name a script by its `===` line".into(), |name| format!("did you mean `{name}`?")),
            });
        }
        all.retain(|script| self.scripts.is_empty() || self.scripts.iter().any(|name| name == script.name));
        Ok(all)
    }
}

/// Commands that belong together, and the files that they use.
#[derive(Debug, Default)]
pub(crate) struct Script<'a> {
    pub path: &'a str,
    pub name: &'a str,
    pub files: BTreeMap<String, String>,
    pub exchanges: Vec<Exchange<'a>>,
}

/// A command and its output.
#[derive(Debug)]
pub(crate) struct Exchange<'a> {
    /// From 1.
    pub line: usize,
    pub command: &'a str,
    /// The command is repeated until its output matches.
    pub eventually: bool,
    output: Vec<&'a str>,
}

/// What an exchange does.
pub(crate) enum Action {
    Sleep(Span),
    Run(CommandLine),
}

fn mistake(path: &str, line: usize, text: &str, message: &str, help: &str) -> Diagnostic {
    let place = Place { line, column: 1, length: text.chars().count().max(1), text: text.into() };
    Diagnostic { path: path.into(), place: Some(place), message: message.into(), help: help.into() }
}

/// Splits a file into scripts. Commands are parsed later, since a run uses few of them.
fn parse<'a>(path: &'a str, text: &'a str) -> Result<Vec<Script<'a>>, Diagnostic> {
    let (mut scripts, mut file) = (Vec::<Script<'a>>::new(), None);
    for (line, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.starts_with('#') && !text.trim().is_empty()) {
        let wrong = |message, help| Err(mistake(path, line, text, message, help));
        let (mark, rest) = text.split_once(' ').map_or((text, ""), |(mark, rest)| (mark, rest.trim()));
        if mark == "===" {
            if rest.is_empty() || scripts.iter().any(|script| script.name == rest) {
                return wrong("a script needs a name of its own", "write one such as `=== rolling-update`");
            }
            scripts.push(Script { path, name: rest, ..Script::default() });
            file = None;
            continue;
        }
        let Some(script) = scripts.last_mut() else {
            return wrong("text before the first script", "begin with `=== NAME`; comments begin with `#`");
        };
        match (mark, file, script.exchanges.last_mut()) {
            (">", ..) => file = Some(rest),
            ("$" | "~", ..) => {
                script.exchanges.push(Exchange { line, command: rest, eventually: mark == "~", output: Vec::new() });
                file = None;
            }
            (_, Some(name), _) => script.files.entry(name.to_owned()).or_default().extend([text, "\n"]),
            (_, None, Some(exchange)) => exchange.output.push(text),
            (_, None, None) => return wrong("output without a command", "write `$ COMMAND` before it"),
        }
    }
    let empty = |message| Diagnostic { path: path.into(), place: None, message, help: "add `$ COMMAND`".into() };
    match scripts.iter().find(|script| script.exchanges.is_empty()) {
        Some(script) => Err(empty(format!("script `{}` has no command", script.name))),
        None if scripts.is_empty() => Err(empty("this transcript has no script".into())),
        None => Ok(scripts),
    }
}

impl Script<'_> {
    /// Each exchange with its parsed command.
    pub fn actions(&self, kubernetes: bool) -> Result<Vec<(&Exchange<'_>, Action)>, Diagnostic> {
        let mut actions = Vec::new();
        for exchange in &self.exchanges {
            let action = match exchange.command.strip_prefix("sleep ") {
                Some(seconds) => {
                    let seconds = seconds.parse::<u32>().map_err(|_| "invalid duration; write whole seconds".into());
                    seconds.map(|seconds| Action::Sleep(Span::secs(seconds.into())))
                }
                None => exchange.command.parse::<CommandLine>().and_then(|command| {
                    let refused = "kubectl without Kubernetes; add `kubernetes: {}` to the scenario";
                    if command.uses_kubectl() && !kubernetes { Err(refused.into()) } else { Ok(Action::Run(command)) }
                }),
            };
            let located = |error: String| {
                let (message, help) = error.split_once("; ").unwrap_or((&error, ""));
                mistake(self.path, exchange.line, exchange.command, message, help)
            };
            actions.push((exchange, action.map_err(located)?));
        }
        Ok(actions)
    }
}

impl Exchange<'_> {
    /// How the result differs from the transcript, if it does. An exit code other than 0 is a last line such as `[1]`.
    pub fn mismatch(&self, status: u8, output: &str) -> Option<String> {
        let squeezed = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let wanted: Vec<String> = self.output.iter().copied().map(squeezed).collect();
        let mut printed: Vec<String> = output.lines().map(squeezed).filter(|line| !line.is_empty()).collect();
        let code = format!("[{status}]");
        // A wildcard must not hide a failure.
        if status != 0 && wanted.last() != Some(&code) {
            return Some(format!("it exited with {status}: {}", printed.last().map_or("", String::as_str)));
        }
        printed.extend((status != 0).then_some(code));
        if matches(&wanted, &printed, |line| line == ANY, |wanted, line| line_matches(wanted, line)) {
            return None;
        }
        let agree =
            wanted.iter().zip(&printed).take_while(|(wanted, line)| *wanted != ANY && line_matches(wanted, line));
        let at = agree.count();
        let shown = |lines: &[String]| match lines[at..].join(" | ") {
            rest if rest.is_empty() => "nothing".to_owned(),
            rest => format!("`{}`", &rest[..rest.floor_char_boundary(300)]),
        };
        Some(format!("from line {} of its output, expected {} and got {}", at + 1, shown(&wanted), shown(&printed)))
    }
}

fn line_matches(wanted: &str, line: &str) -> bool {
    let pattern: Vec<u8> = wanted.replace(ANY, "\0").into_bytes();
    matches(&pattern, line.as_bytes(), |byte| *byte == 0, |wanted, byte| wanted == byte)
}

/// Glob matching: after a mismatch, the last wildcard takes one more item.
fn matches<T>(pattern: &[T], items: &[T], is_any: impl Fn(&T) -> bool, same: impl Fn(&T, &T) -> bool) -> bool {
    let (mut at, mut item, mut retry) = (0, 0, None);
    while item < items.len() {
        match (pattern.get(at), retry) {
            (Some(part), _) if is_any(part) => (at, retry) = (at + 1, Some((at + 1, item))),
            (Some(part), _) if same(part, &items[item]) => (at, item) = (at + 1, item + 1),
            (_, Some((after, from))) => (at, item, retry) = (after, from + 1, Some((after, from + 1))),
            (_, None) => return false,
        }
    }
    pattern[at..].iter().all(is_any)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn output_matches_but_for_spaces_and_wildcards() {
        for (wanted, status, printed, fine) in [
            ("a b\nc", 0, "a   b\n\n c\n", true),
            ("a b", 0, "a b\nc", false),
            ("web-... 1/1 ...", 0, "web-x7k2p 1/1 Running", true),
            ("web-... 1/1 ...", 0, "web-x7k2p 0/1 Running", false),
            ("...\nb\n...", 0, "a\nb", true),
            ("...\nb\n...", 0, "a\nc", false),
            ("", 0, "", true),
            ("no\n[1]", 1, "no", true),
            ("no\n[1]", 0, "no", false),
            ("...", 1, "no", false),
        ] {
            let exchange = Exchange { line: 1, command: "", eventually: false, output: wanted.lines().collect() };
            assert_eq!(exchange.mismatch(status, printed).is_none(), fine, "{wanted:?} {status} {printed:?}");
        }
    }

    #[test]
    fn a_script_has_files_and_commands() {
        let text = "# c\n=== one\n> a.yaml\nx: 1\n---\n  y: 2\n$ kubectl get pod\nnone\n~ kubectl get job\n$ sleep 5\n";
        let scripts = parse("t.txt", text).unwrap();
        assert_eq!(scripts[0].files["a.yaml"], "x: 1\n---\n  y: 2\n");
        let seen: Vec<_> =
            scripts[0].exchanges.iter().map(|one| (one.line, one.eventually, one.output.len())).collect();
        assert_eq!(seen, [(7, false, 1), (9, true, 0), (10, false, 0)]);
        assert!(scripts[0].actions(true).is_ok());
    }

    #[test]
    fn mistakes_name_their_line() {
        for (text, line, message) in [
            ("$ echo a", Some(1), "text before the first script"),
            ("=== a\nout", Some(2), "output without a command"),
            ("=== a\n$ echo a\n=== a", Some(3), "a script needs a name of its own"),
            ("=== a\n$ sleep 1m", Some(2), "invalid duration"),
            ("=== a\n\n$ kubectl get pod", Some(3), "kubectl without Kubernetes"),
            ("=== a", None, "script `a` has no command"),
            ("", None, "this transcript has no script"),
        ] {
            let error = parse("t.txt", text).and_then(|all| all[0].actions(false).map(drop)).unwrap_err();
            assert_eq!((error.place.map(|place| place.line), error.message.as_str()), (line, message));
        }
    }

    fn naive(pattern: &[u8], items: &[u8]) -> bool {
        match pattern.split_first() {
            None => items.is_empty(),
            Some((0, rest)) => (0..=items.len()).any(|skipped| naive(rest, &items[skipped..])),
            Some((first, rest)) => items.first() == Some(first) && naive(rest, &items[1..]),
        }
    }

    proptest! {
        #[test]
        fn matching_agrees_with_backtracking(
            pattern in prop::collection::vec(0u8..3, 0..7),
            items in prop::collection::vec(1u8..3, 0..8),
        ) {
            prop_assert_eq!(matches(&pattern, &items, |part| *part == 0, |a, b| a == b), naive(&pattern, &items));
        }
    }
}
