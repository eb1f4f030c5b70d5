//! Finds tests that neither `cargo test` nor a CI script runs.

use std::fs::read_to_string;

use super::code::Source;
use super::{Finding, none, walk};

/// The tests that the gate skips.
const HEAVY_TESTS: &str = ".ci/heavy-tests.txt";

/// Why the tests in `file` never run. `file` is relative to its package; `ci` has the `cargo test` commands of the CI scripts.
fn why_unrun(file: &str, (folder, manifest): (&str, &str), is_default: bool, ci: &str) -> Option<&'static str> {
    let has = |section: &str, start: &str| section.lines().any(|line| line.starts_with(start));
    let target = file.strip_prefix("tests/").and_then(|rest| rest.split(['/', '.']).next());
    let mut sections = manifest.split("\n[");
    let section = match target {
        Some(name) => sections.find(|own| own.starts_with("[test]]") && has(own, &format!("name = \"{name}\""))),
        None if file.ends_with("main.rs") || file.contains("/bin/") => sections.find(|own| own.starts_with("[bin]]")),
        None => sections.find(|own| own.starts_with("lib]")),
    };
    let section = section.unwrap_or_default();
    if file == "build.rs" || file.starts_with("benches/") || file.starts_with("examples/") {
        Some("cargo does not test this kind of target")
    } else if has(section, "harness = false") {
        Some("its target has `harness = false`")
    } else if target.is_some() && section.is_empty() && has(manifest, "autotests = false") {
        Some("its package has `autotests = false`")
    } else if target.is_some_and(|name| ci.contains(&format!("--test {name} "))) {
        None
    } else if has(section, "test = false") || has(section, "required-features") {
        Some("its target has `test = false` or `required-features`")
    } else if !is_default && !ci.contains(&format!("--manifest-path {folder}Cargo.toml")) {
        Some("its package is not in `default-members`")
    } else {
        None
    }
}

#[test]
fn every_test_runs() {
    let read = |path: &str| read_to_string(path).unwrap();
    let (root, scripts) = (read("Cargo.toml"), read(".ci/run") + &read(".ci/nightly"));
    let commands = scripts.lines().filter(|line| line.contains("cargo test ") && !line.contains("--no-run"));
    let ci = commands.collect::<Vec<_>>().join(" ") + " ";
    let members = root.lines().find(|line| line.starts_with("default-members")).unwrap();
    let is_default = |folder: &str| {
        let member = match folder.trim_end_matches('/').split('/').collect::<Vec<_>>()[..] {
            [""] => ".",
            ["examples", name] if name.contains('-') => "examples/*-*",
            _ => folder.trim_end_matches('/'),
        };
        members.contains(&format!("\"{member}\""))
    };
    let paths = ["src", "tests", "benches", "examples"].into_iter().flat_map(walk).chain(["build.rs".into()]);
    let paths: Vec<String> = paths.filter(|path| !path.contains("/target/")).collect();
    let packages: Vec<&str> = paths.iter().filter_map(|path| path.strip_suffix("Cargo.toml")).chain([""]).collect();
    let finding = |path: &String| {
        let folder = *packages.iter().filter(|own| path.starts_with(**own)).max_by_key(|own| own.len())?;
        let manifest = read(&format!("{folder}Cargo.toml"));
        let why = why_unrun(&path[folder.len()..], (folder, &manifest), is_default(folder), &ci)?;
        let source = Source::new(path, &read(path));
        let at =
            ["#[test]", ", test)]", "::test]", "tokio::test("].into_iter().find_map(|mark| source.code.find(mark))?;
        let what = format!("this test never runs, because {why}: move it to tests/it");
        Some(Finding { path: path.clone(), line: source.line(at), what })
    };
    none(&paths.iter().filter(|path| path.ends_with(".rs")).filter_map(finding).collect::<Vec<_>>());
}

#[test]
fn the_gate_and_the_nightly_checks_share_the_slow_tests() {
    for (script, command) in [
        (".ci/run", r#"cargo test --locked --features all-tests -- --exact "${skipped[@]}""#),
        (".ci/nightly", r#"cargo test --locked --features all-tests --lib --test it -- --exact "${names[@]}""#),
    ] {
        let text = read_to_string(script).unwrap();
        assert!(text.contains(command) && text.contains(HEAVY_TESTS), "{script}");
    }
}

/// A plain `#[test]` in that list would leave a part of the README's test command out of the gate.
#[test]
fn each_heavy_test_is_a_slow_one() {
    let paths = ["src", "tests"].into_iter().flat_map(walk).filter(|path| path.ends_with(".rs"));
    let code: String = paths.map(|path| read_to_string(path).unwrap()).collect();

    for test in read_to_string(HEAVY_TESTS).unwrap().lines() {
        let function = test.rsplit("::").next().unwrap();
        let (before, _) = code.split_once(&format!("fn {function}(")).unwrap_or_default();
        let is_slow = before.lines().rev().take(3).any(|line| line.contains("\"all-tests\""));
        assert!(is_slow, "{HEAVY_TESTS} names `{test}`, which is no test of the feature `all-tests`");
    }
}

#[test]
fn disabled_targets_are_found() {
    for (file, manifest, is_default, runs) in [
        ("a.rs", "\n[lib]\ndoctest = false", true, true),
        ("a.rs", "\n[lib]\ntest = false", true, false),
        ("a.rs", "", false, false),
        ("benches/a.rs", "", true, false),
        ("tests/a.rs", "\n[lib]\ntest = false", true, true),
        ("tests/a/b.rs", "\n[[test]]\nname = \"a\"\ntest = false", true, false),
        ("tests/real/b.rs", "\n[[test]]\nname = \"real\"\ntest = false", true, true),
        ("tests/real.rs", "\n[[test]]\nname = \"real\"\nharness = false", true, false),
    ] {
        assert_eq!(why_unrun(file, ("p/", manifest), is_default, "--test real ").is_none(), runs, "{file}{manifest}");
    }
}
