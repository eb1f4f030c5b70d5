//! A failure's folder: what is needed to see it again, on any machine that has this program.
//!
//! The plan stands in it as a plain scenario with the files that it names beside it, so that the folder can be moved, sent
//! and kept. A file whose text the plan lacks stays where it is. Writing is the caller's.

use std::path::{Component, Path};

use super::Paint;
use super::run::report;
use crate::driver::Readme;
use crate::outcome::{Outcome, Stuck, shell_word, upstream_flag};
use crate::scenario::{Scenario, Spec};

/// One file: its path in the folder, and what it holds.
pub type File = (String, String);

/// The files of the folder `name`. `plan` is what was run, without a storm; `program` how this program is called.
pub fn files(name: &str, plan: &Scenario, outcome: &Outcome, program: &str) -> Vec<File> {
    let mut spec = Spec { name: name.to_owned(), ..plan.spec.clone() };
    let mut files = Vec::new();
    for named in spec.files_mut() {
        if let Some(text) = plan.files.get(named.as_str()) {
            *named = inside(named);
            files.push((named.clone(), text.clone()));
        }
    }
    files.push((format!("{name}.yaml"), plan.text_with(&spec)));
    files.extend(reports(name, outcome, program));
    files
}

/// The files that describe a run of the folder's plan `name`.
pub(crate) fn reports(name: &str, outcome: &Outcome, program: &str) -> [File; 3] {
    [
        ("outcome.json".into(), serde_json::to_string_pretty(outcome).unwrap_or_default()),
        ("report.txt".into(), report(outcome, program, Paint::PLAIN)),
        ("README.md".into(), readme(name, outcome, program)),
    ]
}

/// A path that stays below the folder.
fn inside(path: &str) -> String {
    let normal = Path::new(path).components().filter_map(|part| match part {
        Component::Normal(part) => Some(part.to_string_lossy()),
        _ => None,
    });
    normal.collect::<Vec<_>>().join("/")
}

fn readme(name: &str, outcome: &Outcome, program: &str) -> String {
    let program = shell_word(&Readme::program(program));
    let plan = shell_word(&format!("{name}.yaml"));
    let command = format!("{program} run {plan}{}", upstream_flag(outcome.upstream.as_deref()));

    let stuck = Stuck::of(outcome).map(|stuck| stuck.to_string());
    let problems: Vec<String> =
        stuck.into_iter().chain(outcome.violations.iter().take(3).map(ToString::to_string)).collect();

    let verdict = outcome.verdict.to_string();
    Readme {
        command: &command,
        scenario: &outcome.scenario,
        seed: outcome.seed,
        verdict: &verdict,
        problems: &problems,
    }
    .text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_stay_below_the_folder() {
        for (path, want) in [("manifests/a.yaml", "manifests/a.yaml"), ("../../etc/b.yaml", "etc/b.yaml"), ("./c", "c")]
        {
            assert_eq!(inside(path), want);
        }
    }
}
