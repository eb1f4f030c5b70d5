//! A failure's folder: what is needed to see it again, on any machine that has this program.
//!
//! The plan stands in it as a plain scenario with the files that it names beside it, so that the folder can be moved, sent
//! and kept. Writing is the caller's.

use std::fmt::Write;
use std::path::{Component, Path};

use super::Paint;
use super::run::report;
use crate::base::{visible, visible_line};
use crate::outcome::{Outcome, Stuck, shell_word};
use crate::scenario::{Scenario, Spec};

/// One file: its path in the folder, and what it holds.
pub type File = (String, String);

/// The files of the folder `name`. `plan` is what was run, without a storm; `program` how this program is called.
pub fn files(name: &str, plan: &Scenario, outcome: &Outcome, program: &str) -> Vec<File> {
    let mut spec = Spec { name: name.to_owned(), ..plan.spec.clone() };
    let mut files = Vec::new();
    for named in spec.files_mut() {
        let inside = inside(named);
        files.extend(plan.files.get(named.as_str()).map(|text| (inside.clone(), text.clone())));
        *named = inside;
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
    // A relative path would not lead to the program from this folder.
    let absolute = std::path::absolute(program).ok().filter(|_| program.contains('/'));
    let program = absolute.as_deref().map_or(program.into(), std::path::Path::to_string_lossy);
    let (program, plan) = (shell_word(&program), shell_word(&format!("{name}.yaml")));
    // A backtick would end the code span.
    let scenario = visible_line(&outcome.scenario).replace('`', "'");
    let upstream = crate::outcome::upstream::flag();
    let mut out =
        format!("```sh\n{program} run {plan}{upstream}\n```\n\nreproduces the failure when run in this folder. ");
    let _ = write!(out, "It came from `{}`, seed {}, and ended as: {}.\n\n", scenario, outcome.seed, outcome.verdict);
    let stuck = Stuck::of(outcome).map(|stuck| stuck.to_string());
    for text in stuck.into_iter().chain(outcome.violations.iter().take(3).map(ToString::to_string)) {
        let _ = writeln!(out, "    {}", visible(&text).lines().collect::<Vec<_>>().join("\n    "));
    }
    let _ = writeln!(
        out,
        "\n`index.html` shows the run in a browser, unless it did not end. `report.txt` is the whole report, `outcome.json` the same as data, and \
         `seen.jsonl` lists all runs with this failure signature. The plan and its manifests are exact copies, including any \
         credentials: check them before you share this folder. stormglass {}",
        env!("CARGO_PKG_VERSION")
    );
    out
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
