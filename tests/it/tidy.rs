//! The rules of the source tree that no compiler checks: who imports whom, what a file looks like, what belongs together.
//!
//! A finding points at `file:line` and says what to do. The rules are plain functions over text ([`rules`], [`pairs`]), each
//! with a small hand-made text that it must refuse. What clippy refuses already is not repeated here, except where a rule
//! must hold in files that are exempt from clippy's.
#![expect(clippy::disallowed_methods, reason = "this test reads the source tree")]

use std::fmt;
use std::path::Path;

mod code;

mod errors;

mod fault_lists;

mod rules;

mod pairs;

mod unrun;

use code::Source;

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Finding {
    path: String,
    /// From 1.
    line: usize,
    /// What is wrong and what to do.
    what: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.path, self.line, self.what)
    }
}

/// The paths of all files below `dir`, with `/` between the names, sorted.
fn walk(dir: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut open = vec![dir.to_string()];
    while let Some(dir) = open.pop() {
        for entry in std::fs::read_dir(Path::new(&dir)).unwrap() {
            let entry = entry.unwrap();
            let path = format!("{dir}/{}", entry.file_name().to_string_lossy());
            if entry.file_type().unwrap().is_dir() { open.push(path) } else { found.push(path) }
        }
    }
    found.sort();
    found
}

/// All Rust files of the project.
fn sources() -> Vec<Source> {
    let paths = ["src", "tests", "benches"].into_iter().flat_map(walk);
    let rust = paths.filter(|path| path.ends_with(".rs"));
    rust.map(|path| Source::new(&path, &std::fs::read_to_string(&path).unwrap())).collect()
}

/// Every file kept the rule.
fn hold(rule: impl Fn(&Source) -> Vec<Finding>) {
    let sources = sources();
    assert!(sources.len() > 200, "only {} files were found: run from the project's root", sources.len());
    none(&sources.iter().flat_map(rule).collect::<Vec<_>>());
}

fn none(findings: &[Finding]) {
    let lines: Vec<String> = findings.iter().map(ToString::to_string).collect();
    assert!(lines.is_empty(), "\n{}\n", lines.join("\n"));
}

#[test]
fn ten_durations_decide_a_storm() {
    // How often the harness samples; what it does itself; and the limits of written scenarios and of the prompt.
    let others = "EVERY POLL PAUSE SLICE OBSERVED_WITHIN RETRY MOUNTED_EVERY SERVES_WITHIN \
        RESTART_AFTER ROLLBACK_TAKES SLOW_STORE KUBECTL_WITHIN \
        WRITTEN_LIMIT FORMS_WITHIN NODES_WITHIN BOUND_WITHIN EVENTUALLY ASKED_FOR FINEST EVENTS_WITHIN \
        BACK_OFF_MAX PODS_GO DATASET_CONVERGES MOUNTS_CONVERGE";
    let paths = ["src/cache-sim/oracle", "src/cache-sim/runner", "src/cache-sim/workload"].into_iter().flat_map(walk);
    // A live run has no simulated clock, and is no storm. Real Alluxio has timers of its own.
    let paths = paths.filter(|path| {
        !path.starts_with("src/cache-sim/runner/live/") && !path.starts_with("src/cache-sim/runner/upstream/")
    });
    // A run replaces the default bounds in `record.rs`.
    for path in paths.filter(|path| {
        !path.contains("test") && !path.ends_with("generated.rs") && path != "src/cache-sim/oracle/record.rs"
    }) {
        let text = std::fs::read_to_string(&path).unwrap();
        let literal = |line: &&str| {
            line.split("Duration::from_")
                .skip(1)
                .filter_map(|call| call.split_once('('))
                // A nanosecond is the clock's resolution.
                .any(|(unit, value)| unit != "nanos" && value.starts_with(char::is_numeric))
        };
        let listed = |line: &&str| others.split(' ').any(|name| line.contains(&format!("const {name}:")));
        let found: Vec<_> =
            text.split("mod tests {").next().unwrap().lines().filter(literal).filter(|line| !listed(line)).collect();
        let most = if path == "src/cache-sim/oracle/deadlines.rs" { 10 } else { 0 };
        assert!(found.len() <= most, "{path}: use a duration of src/cache-sim/oracle/deadlines.rs in {found:?}");
    }
}

#[test]
fn layers_import_only_from_the_left() {
    hold(rules::imports);
}

/// The cache runs for real, and an edit in the simulator must not rebuild it or the Kubernetes model.
#[test]
fn the_cache_and_kubernetes_know_neither_the_simulator_nor_each_other() {
    for package in ["cache", "kube", "planted"] {
        let manifest = std::fs::read_to_string(format!("src/{package}/Cargo.toml")).unwrap();

        for (name, _) in manifest.lines().filter_map(|line| line.strip_prefix("stormglass-")?.split_once(' ')) {
            assert!(["planted", "rt"].contains(&name), "`{package}` depends on `{name}`");
        }
    }
}

#[test]
fn only_the_table_of_steps_lists_faults() {
    hold(fault_lists::lists);
}

#[test]
fn outside_crates_come_in_by_their_door() {
    hold(rules::doors);
}

#[test]
fn files_begin_with_what_they_are() {
    hold(rules::header);
}

#[test]
fn files_are_short() {
    hold(rules::length);
}

#[test]
fn words_that_do_not_belong() {
    hold(rules::words);
}

#[test]
fn only_the_command_line_prints() {
    hold(rules::prints);
}

#[test]
fn simulated_errors_are_those_of_linux() {
    hold(errors::native_errors);
}

#[test]
fn exemptions_say_why() {
    hold(rules::exemptions);
}

#[test]
fn every_file_is_part_of_the_build() {
    none(&pairs::orphans(&sources()));
}

#[test]
fn every_dependency_is_used() {
    let folders = walk("src");
    let packages = Vec::from_iter(folders.iter().filter_map(|path| path.strip_suffix("Cargo.toml")).chain([""]));
    let sources = sources();
    for path in packages.iter().map(|folder| format!("{folder}Cargo.toml")) {
        none(&pairs::dependencies(&path, &std::fs::read_to_string(&path).unwrap(), &packages, &sources));
    }
}

#[test]
fn every_scenario_has_its_snapshot() {
    let sources = sources();
    none(&pairs::snapshots(&walk("scenarios"), &walk("snapshots"), &sources));
}

#[test]
fn every_violation_is_shown_to_bite() {
    let scenarios = walk("scenarios/planted").into_iter().filter(|path| path.ends_with(".yaml"));
    let planted = scenarios.map(|path| std::fs::read_to_string(path).unwrap()).collect::<String>();
    none(&pairs::violations(&sources(), &planted));
}

/// Not a rule: the files that may soon want two rooms. `.ci/run` prints them.
#[test]
#[expect(clippy::disallowed_macros, reason = "a list for people, captured unless asked for")]
fn long_files() {
    let sources = sources();
    let mut long: Vec<_> = sources.iter().map(|s| (s.lines(), &s.path)).filter(|(n, _)| *n > rules::LONG).collect();
    long.sort_by(|a, b| b.cmp(a));
    long.iter().for_each(|(lines, path)| println!("{lines:>5} {path}"));
    assert!(long.len() * 20 < sources.len(), "one file in twenty is longer than {} lines", rules::LONG);
}
