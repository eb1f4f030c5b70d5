//! Hunts from outside: what is taken up again, what is not, and what parts come to together.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "a test looks at what the program wrote")]

use std::fs;
use std::process::Output;

use stormglass_cache_sim::oracle::Verdict;
use stormglass_cache_sim::outcome::record::Record;

use crate::cli::{program, stormglass, text, variant};
use crate::corpus::short_storm;
use crate::wide;

#[cfg_attr(feature = "all-tests", test)]
fn parts_of_a_hunt_are_merged_into_what_one_would_have_found() {
    let dir = tempfile::tempdir().expect("a folder");
    let at = |name: &str| dir.path().join(name).to_string_lossy().into_owned();
    let storm = short_storm("sharded");
    let hunt = |folder: &str, shard: &[&str]| {
        let own = ["hunt", &storm, "--seeds", "0..4", "--plant", "completed-early", "--quiet", "--failures", folder];
        stormglass(&[&own, shard].concat())
    };
    let (whole, parts, all) = (at("whole"), at("parts"), at("all"));
    let one = hunt(&whole, &[]);
    for part in ["1/2", "2/2"] {
        assert!(hunt(&parts, &["--shard", part]).status.code().is_some_and(|code| code != 2), "{part}");
    }
    let merged = stormglass(&["merge", &parts, "--into", &all]);
    assert_eq!(merged.status.code(), one.status.code());
    let last = |output: &Output| {
        text(&output.stdout).lines().last().and_then(|line| Some(line.split_once(": ")?.1.to_owned()))
    };
    assert!(last(&one).is_some_and(|line| line.contains("failed")), "{one:?}");
    assert_eq!(last(&merged), last(&one));
    let folders = |of: &str| {
        let entries = fs::read_dir(of).expect("a folder").flatten().filter(|entry| entry.path().is_dir());
        let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
        names.sort();
        names
    };
    assert_eq!(folders(&all), folders(&whole));
    let first = std::path::Path::new(&all).join(&folders(&all)[0]);
    assert!(["index.html", "README.md", "seen.jsonl"].iter().all(|file| first.join(file).exists()), "{first:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_folder_refers_to_a_secret_and_copies_the_other_manifests() {
    let dir = tempfile::tempdir().expect("a folder");
    let read = |name: &str| fs::read_to_string(format!("scenarios/{name}.yaml")).expect("a scenario");
    let scenario = read("planted/planted-keys-in-log").replace("../manifests/jindo/", "");

    for (name, text) in [
        ("planted-keys-in-log", scenario.replace("[SecretExposed]", "[LostAckedWrite]")),
        ("secret", read("manifests/jindo/secret")),
        ("dataset-without-volume", read("manifests/jindo/dataset-without-volume")),
    ] {
        fs::write(dir.path().join(format!("{name}.yaml")), text).expect("room for a scenario");
    }
    let run = program().args(["run", "planted-keys-in-log.yaml", "--failures", "out"]).current_dir(&dir).output();

    let mut entries = fs::read_dir(dir.path().join("out")).unwrap_or_else(|_| panic!("{run:?}")).flatten();
    let folder = entries.find(|entry| entry.path().is_dir()).expect("a failure").path();
    for file in fs::read_dir(&folder).expect("a folder").flatten() {
        assert!(!fs::read_to_string(file.path()).expect("a text").contains("NeverRealKey"), "{file:?}");
    }

    // Only a plan that has replayed has a timeline.
    assert!(["index.html", "dataset-without-volume.yaml"].iter().all(|name| folder.join(name).exists()));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_names_its_build_and_is_shrunk_from_inside_its_folder() {
    let printed = text(&stormglass(&["--version"]).stdout);
    let version = printed.trim_end();
    let release = concat!("stormglass ", env!("CARGO_PKG_VERSION"), " (build ");
    let build = version.strip_prefix(release).and_then(|rest| rest.strip_suffix(')')).expect("a build");
    assert!(build.len() == 12 && build.chars().all(|digit| digit.is_ascii_hexdigit()), "{version}");

    let dir = tempfile::tempdir().expect("a folder");
    let storm = short_storm("versioned");
    let folder = dir.path().to_string_lossy();
    let own = ["hunt", &storm, "--plant", "completed-early", "--seed-base", "0", "--until-failures", "1"];
    let hunt = stormglass(&[&own, &["--jobs", "1", "--failures", &folder][..]].concat());

    let log = fs::read_to_string(dir.path().join("hunt.jsonl")).expect("a log");
    let fields = format!(r#""stormglass":"{}","build":"{build}""#, env!("CARGO_PKG_VERSION"));
    assert!(log.contains(&fields), "{log}");

    let said = text(&hunt.stderr);
    let (_, failure) = said.trim_end().rsplit_once(" shrink ").expect("the next command");
    let failure = std::path::Path::new(failure);
    let shrink = program().args(["shrink", ".", "--for", "1ms", "--quiet"]).current_dir(failure).output();
    let shrink = shrink.expect("the program starts");
    assert!(shrink.status.success(), "{shrink:?}");

    let signature = failure.file_name().expect("a signature").to_string_lossy();
    for plan in [format!("{signature}.yaml"), format!("{signature}-small.yaml")] {
        let plan = fs::read_to_string(failure.join(plan)).expect("a plan");
        assert!(plan.starts_with(&format!("# Written by {version}.\n")), "{plan}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hunt_that_was_killed_goes_on_until_its_scenario_changes() {
    let dir = tempfile::tempdir().expect("a folder");
    let log = dir.path().join("hunt.jsonl");
    let folder = dir.path().to_string_lossy().into_owned();
    let scenario = variant("hunted", &[]);
    // A hunt with a planted bug runs no canaries, which can take a minute.
    let plant = if wide::is_on() { &[][..] } else { &["--plant", "late-pin"] };
    let hunt = || stormglass(&[&["hunt", &scenario, "--seeds", "43..45", "--failures", &folder], plant].concat());
    let kill = || {
        let text = fs::read_to_string(&log).expect("a log");
        fs::write(&log, text.strip_suffix("{\"end\":{}}\n").expect("a hunt that ended")).expect("a log");
    };
    let goes_on = |output: &Output| text(&output.stderr).contains("resuming after 2 runs");
    assert!(!goes_on(&hunt()), "there was none before");
    kill();
    assert!(goes_on(&hunt()), "it was killed");
    kill();
    variant("hunted", &[("name: hunted", "name: hunted\n# mended")]);
    assert!(goes_on(&hunt()), "a comment changes nothing");
    kill();
    variant("hunted", &[("about: >-", "seed: 3\nabout: >-")]);
    assert!(!goes_on(&hunt()), "what another scenario did is nothing to this one");

    let alone = fs::File::open(&log).expect("a log");
    alone.lock().expect("nobody else hunts there");
    let second = hunt();
    assert_eq!(second.status.code(), Some(2));
    assert!(text(&second.stderr).contains("another hunt is writing to "), "{second:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_shortest_hunt_catches_a_canary_and_runs_its_seed_without_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let folder = dir.path().to_string_lossy();
    let hunt =
        stormglass(&["hunt", "goosefs-leader-crash", "--seeds", "43..44", "--format", "json", "--failures", &folder]);
    let records =
        text(&hunt.stdout).lines().map(|line| serde_json::from_str(line).expect("a record")).collect::<Vec<Record>>();
    let (canaries, runs): (Vec<_>, Vec<_>) = records.iter().partition(|record| record.canary);
    assert!(canaries.iter().any(|canary| canary.verdict == Verdict::SafetyViolation), "{canaries:?}");
    assert_eq!((runs.len(), hunt.status.code()), (1, Some(0)));
}

#[cfg_attr(feature = "all-tests", test)]
fn the_budget_excuses_no_pod_that_its_set_never_makes_again() {
    let whole = include_str!("../../scenarios/goosefs-leader-crash.yaml");
    let story = &whole[whole.find("under_stores:").expect("an under-store")..];
    // The set lets go of a pod with other labels, and cannot make another of its name.
    let own = "\
under_stores: [{url: 'https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/', files: [{path: a, size: 9}]}]
kubernetes: {fluid: goosefs}
workload: {clients: 0}
verdict: by_budget
steps: [{run: kubectl label pod hbase-master-1 role=other --overwrite}]
";
    let run = stormglass(&["run", &variant("disowned", &[(story, own)]), "--seed", "0", "--quiet"]);
    let told = "NotConverged: status of statefulset default/hbase-master is `2 of 3 pods`";
    assert!(!run.status.success() && text(&run.stdout).contains(told), "{run:?}");
}

#[test]
fn a_hunt_ends_with_the_failure_that_it_was_to_end_with() {
    let dir = tempfile::tempdir().expect("a folder");
    let folder = dir.path().to_string_lossy();
    let storm = short_storm("stopped");
    let own = ["hunt", &storm, "--plant", "completed-early", "--seed-base", "0", "--until-failures", "1"];
    let hunt = stormglass(&[&own, &["--jobs", "1", "--format", "json", "--failures", &folder][..]].concat());
    let failed = text(&hunt.stdout).lines().filter(|line| line.contains("\"failure\":")).count();
    // One more may be under way.
    assert!((1..=2).contains(&failed), "{}", text(&hunt.stdout));
}
