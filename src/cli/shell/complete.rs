//! What a begun line may become: the prompt's words, faults and whom they hit, and conditions.

use stormglass_cache::client::command::OperatorCommand;
use stormglass_cache_sim::scenario::command::{START, START_ALLUXIO};
use stormglass_cache_sim::scenario::{Fault, Target};

use super::line::Line;

/// Conditions that `until` and `expect` know.
const CONDITIONS: [&str; 6] = ["leader", "service", "live_workers", "snapshots_installed", "output", "within"];

/// The whole lines that `begun` may become by its last word, sorted; empty where anything may follow.
pub fn complete(begun: &str) -> Vec<String> {
    let begun = begun.trim_start();
    let (before, part) = begun.split_at(begun.rfind([' ', ',', '[']).map_or(0, |at| at + 1));
    let words: Vec<&str> = before.split([' ', ':', ',', '[']).filter(|word| !word.is_empty()).collect();
    let faults: Vec<&str> = Fault::keys().collect();
    let (known, end): (Vec<&str>, _) = match words.as_slice() {
        [] => (
            [Line::WORDS.as_slice(), &["kubectl", START, START_ALLUXIO], &OperatorCommand::PROGRAMS, &faults].concat(),
            "",
        ),
        ["fault"] => (faults, ": "),
        ["until" | "expect", ..] if !before.trim_end().ends_with(':') => (CONDITIONS.into(), ": "),
        ["fault", name, ..] | [name, ..] if faults.contains(name) => (Target::words().collect(), ""),
        _ => return Vec::new(),
    };
    let fitting = known.into_iter().filter(|word| word.starts_with(part));
    let mut lines: Vec<String> = fitting.map(|word| format!("{before}{word}{end}")).collect();
    lines.sort();
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_cache_sim::scenario::yaml::Document;
    use stormglass_cache_sim::scenario::{Expect, Step};

    #[test]
    fn words_faults_targets_and_conditions_are_completed() {
        for (begun, expected) in [
            ("his", vec!["history"]),
            ("h", vec!["heal", "help", "history", "hold"]),
            ("go", vec!["goosefs"]),
            ("ji", vec!["jindo"]),
            ("tac", vec!["tachyon", "tachyon-start.sh"]),
            ("fault kil", vec!["fault kill: "]),
            ("fault kill: le", vec!["fault kill: leader"]),
            ("kill le", vec!["kill leader"]),
            ("freeze [leader, wor", vec!["freeze [leader, worker", "freeze [leader, workers"]),
            ("until lea", vec!["until leader: "]),
            ("until leader: ", vec![]),
            ("until leader: present, wi", vec!["until leader: present, within: "]),
            ("save x", vec![]),
            ("zz", vec![]),
        ] {
            assert_eq!(complete(begun), expected, "{begun}");
        }
        assert_eq!(complete("fault ").len(), Fault::keys().count());
    }

    #[test]
    fn conditions_are_those_of_an_expectation() {
        for name in CONDITIONS {
            let text = format!("{{expect: {{{name}: {{}}}}}}");
            let error = Document::whole("x", text).parse::<Step>().err().map(|error| error.message).unwrap_or_default();
            assert!(!error.contains("unknown field"), "{name}: {error}");
        }
        let unknown = Document::whole("x", "{expect: {nothing: 1}}".into()).parse::<Step>();
        assert!(unknown.is_err_and(|error| error.message == "unknown field `nothing`"));
        assert!(Expect::default().is_empty());
    }
}
