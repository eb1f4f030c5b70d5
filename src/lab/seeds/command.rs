//! The commands that run a test again. `cargo test` passes if it finds no test, so each one must find this test.

use std::path::Path;

use super::env;
use crate::driver::shell_word;

/// These flags of cargo decide which tests are built.
const SWITCHES: [&str; 3] = ["--all-features", "--no-default-features", "--release"];
const FEATURES: [&str; 2] = ["--features", "-F"];

/// Those of the arguments of cargo that a replay needs too.
fn build_flags(arguments: &[String]) -> Vec<String> {
    let mut flags = Vec::new();
    let mut rest = arguments.iter().take_while(|word| *word != "--");

    // The `--profile` of nextest names settings of its own.
    let is_nextest = arguments.get(1).is_some_and(|command| command == "nextest");
    let profile_flag = if is_nextest { "--cargo-profile" } else { "--profile" };

    while let Some(word) = rest.next() {
        if let Some(attached) = word.strip_prefix(profile_flag) {
            let profile = attached.strip_prefix('=').or_else(|| rest.next().map(String::as_str));
            flags.extend(profile.map(|profile| format!("--profile={profile}")));
        } else if FEATURES.contains(&word.as_str()) {
            flags.extend([word].into_iter().chain(rest.next()).cloned());
        } else if SWITCHES.contains(&word.as_str()) || FEATURES.iter().any(|flag| word.starts_with(flag)) {
            flags.push(word.clone());
        }
    }
    flags
}

/// Runs only this test, also if it is ignored, or if its package is no default member of the workspace.
pub fn of_test(test: &str) -> String {
    let package = env::text("CARGO_PKG_NAME").into_iter().flat_map(|name| ["-p".into(), name]);
    let words = [test.to_owned()].into_iter().chain(package).chain(build_flags(&env::arguments_of_cargo()));

    let words = Vec::from_iter(words.map(|word| shell_word(&word)));
    format!("cargo test {} -- --exact --include-ignored", words.join(" "))
}

pub(super) fn of_seed(test: &str, seed: u64, date: u64) -> String {
    format!("{}={date} {}={seed} {}", env::DATE, env::SEED, of_test(test))
}

pub(super) fn of_plan(test: &str, plan: &Path) -> String {
    format!("{}={} {}", env::PLAN, shell_word(&plan.to_string_lossy()), of_test(test))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags_of(line: &str) -> Vec<String> {
        build_flags(&Vec::from_iter(line.split(' ').map(String::from)))
    }

    #[test]
    fn a_replay_builds_the_features_that_the_test_had() {
        let line = "cargo test -p db --features slow,tls -Fraft --release --jobs 2 night -- --all-features";
        assert_eq!(flags_of(line), ["--features", "slow,tls", "-Fraft", "--release"]);
    }

    #[test]
    fn a_replay_builds_with_the_profile_of_cargo() {
        for line in [
            "cargo test --profile fast night",
            "cargo test --profile=fast night",
            "cargo-nextest nextest run --profile ci --cargo-profile fast",
        ] {
            assert_eq!(flags_of(line), ["--profile=fast"], "{line}");
        }
    }
}
