//! What a newcomer sees first: the summaries on a terminal, their timelines, and the list of scenarios.
#![expect(clippy::disallowed_methods, reason = "these tests read the README and the pages that the program writes")]

use serde_json::Value;

use crate::cli::{stormglass, text};
use crate::prompt::Person;

/// The exit code of a command, and what it prints to a terminal of 100 columns.
fn on_a_terminal(args: &[&str]) -> (Option<i32>, String) {
    let state = tempfile::tempdir().unwrap();
    Person::running(args, state.path()).sees_all()
}

/// The exit code of a run, and its summary without the live view before it.
fn summary(args: &[&str]) -> (Option<i32>, String) {
    let (code, seen) = on_a_terminal(&[&["run"], args].concat());
    let start = seen.rfind("simulated  ").unwrap_or_else(|| panic!("no summary:\n{seen}"));
    (code, seen[start..].to_owned())
}

#[cfg_attr(feature = "all-tests", test)]
fn the_readme_shows_the_screens_of_a_crash_a_taint_and_a_restore() {
    let readme = std::fs::read_to_string("README.md").unwrap();
    let mut blocks = readme.split("```text\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);

    for scenario in ["goosefs-leader-crash", "jindo-writes-follow-the-master", "jindo-writes-and-a-volume-restore"] {
        assert!(readme.contains(&format!("cargo run -- run {scenario} --seed 7")), "{scenario}");
        let (ended, screen) = summary(&[scenario, "--seed", "7"]);
        assert_eq!(ended, Some(0), "{screen}");
        assert!(screen.lines().count() <= 24 && screen.contains(" FUSE process"), "{screen}");

        for line in blocks.next().unwrap().lines() {
            let is_printed = screen.lines().any(|printed| printed.trim_end() == line);
            assert!(is_printed, "README.md shows\n{line}\nbut the screen is\n{screen}");
        }
    }

    // `.ci/checks/tutorials` compares that page with the program.
    let tutorial = include_str!("../../docs/tutorials/compose.md");
    for line in blocks.flat_map(str::lines) {
        assert!(tutorial.lines().any(|shown| shown == line), "README.md shows\n{line}\nbut the tutorial does not");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn every_kind_of_declared_ending_fits_a_screen() {
    for (scenario, told) in [
        (
            "alluxio-copies-cold-and-warm",
            &["cold: `cp -r /data/hbase ./` took 4", "warm: `cp -r /data/hbase ./` took 0.4"][..],
        ),
        ("goosefs-document", &["shows 9 running pods: 3 hbase-fuse, 3 hbase-master", "masterInfo` shows the leader"]),
        ("jindo-master-moves-with-its-disk", &["is tainted with", "master-0 moves from", "no call went to a master"]),
        ("jindo-no-node-left-in-the-zone", &["finds no node: 0/3 nodes are available"]),
        ("alluxio-backup-and-restore", &["DataBackup ", "with a backup to restore"]),
        ("planted-standby-reads", &["violated   StaleRead"]),
        ("tachyon-journal-half-written", &["left out"]),
    ] {
        let (_, screen) = summary(&[scenario]);

        assert!(screen.lines().count() <= 45 && screen.lines().all(|line| line.chars().count() <= 100), "{screen}");
        assert!(told.iter().all(|part| screen.contains(part)) && screen.contains(" skipped"), "{screen}");
    }
}

#[test]
fn a_run_that_does_not_end_as_declared_prints_the_whole_report() {
    let (code, seen) = on_a_terminal(&["run", "goosefs-leader-crash", "--seed", "7", "--plant", "slow-election"]);

    assert_eq!(code, Some(11), "{seen}");
    assert!(seen.contains("VIOLATIONS") && seen.contains("\nreproduce: "), "{seen}");
}

/// The data of a run's HTML report, and whether its trace has calls through a FUSE pod.
fn timeline(scenario: &str) -> (Value, bool) {
    let folder = tempfile::tempdir().unwrap();
    let [page, trace] = ["run.html", "run.trace"].map(|name| folder.path().join(name).display().to_string());
    stormglass(&["run", scenario, "--seed", "7", "--quiet", "--report", &page, "--trace", &trace]);

    let page = std::fs::read_to_string(page).unwrap();
    let (data, _) = page.split_once("id=\"run\">").unwrap().1.split_once("</script>").unwrap();
    (serde_json::from_str(data).unwrap(), std::fs::read_to_string(trace).unwrap().contains("fuse-call"))
}

/// The time of the milestone with this label, which must be on a lane and in the first view.
fn marked(run: &Value, label: &str) -> u64 {
    let milestones = run["milestones"].as_array().unwrap();
    let found = milestones.iter().find(|own| own["label"].as_str().unwrap().starts_with(label));
    let milestone = found.unwrap_or_else(|| panic!("no `{label}` in {milestones:?}"));

    let at = milestone["at"].as_u64().unwrap();
    assert!(milestone["hosts"][0].is_u64(), "{milestone}");
    assert!((run["opens"][0].as_u64().unwrap()..run["opens"][1].as_u64().unwrap()).contains(&at), "{milestone}");
    at
}

#[test]
fn the_timeline_opens_at_the_taint_and_follows_the_master_to_its_new_node() {
    let (run, uses_fuse) = timeline("jindo-writes-follow-the-master");

    let times = ["tainted: ", "pod deleted", "moves from "].map(|label| marked(&run, label));
    assert!(times.is_sorted() && run["moment"] == times[0] && uses_fuse, "{times:?}");

    let master = run["hosts"].as_array().unwrap().iter().position(|host| host == "demo-jindofs-master-0").unwrap();
    let nodes =
        Vec::from_iter(run["nodes"].as_array().unwrap().iter().filter(|row| row[1] == master).map(|row| &row[2]));
    assert!(matches!(nodes[..], [from, to] if from != to), "{nodes:?}");
}

#[test]
fn pods_and_fuse_have_their_calls_on_their_own_lanes_and_the_losses_are_those_of_the_summary() {
    let scenario = "jindo-writes-and-a-volume-restore";
    let (run, _) = timeline(scenario);

    let lanes_of = |asker: &str| {
        let operations = run["operations"].as_array().unwrap().iter();
        let own = operations.filter(|operation| operation["asker"].as_str().unwrap().starts_with(asker));
        Vec::from_iter(own.map(|operation| run["hosts"][operation["host"].as_u64().unwrap() as usize].to_string()))
    };
    for (asker, lane) in [("pod/writer ", "pod/writer"), ("pod/reader ", "pod/reader"), ("mount 0 ", "-fuse-")] {
        let lanes = lanes_of(asker);
        assert!(!lanes.is_empty() && lanes.iter().all(|own| own.contains(lane)), "{asker}: {lanes:?}");
    }

    let (_, screen) = summary(&[scenario, "--seed", "7"]);
    let screen = Vec::from_iter(screen.split_whitespace()).join(" ");
    let first_loss = String::from_iter(run["lost"][0].as_str().unwrap().chars().take(60));
    assert!(screen.contains(&format!("lost {first_loss}")), "{first_loss}: {screen}");
}

#[test]
fn the_timeline_marks_a_snapshot_and_a_restore_as_instants() {
    let (run, uses_fuse) = timeline("jindo-writes-and-a-volume-restore");

    assert!(marked(&run, "snapshot taken") < marked(&run, "volume restored") && uses_fuse);
    let faults = Vec::from_iter(run["faults"].as_array().unwrap().iter().map(|fault| &fault["text"]));
    assert_eq!(faults, ["kill masters"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_terminal_lists_the_guides_first_and_the_planted_bugs_on_request() {
    let (_, listed) = on_a_terminal(&["list"]);
    let first = Vec::from_iter(listed.lines().filter(|line| line.starts_with("scenarios/")).take(4));
    let guides = [
        "goosefs-document",
        "alluxio-copies-cold-and-warm",
        "jindo-master-moves-with-its-disk",
        "tachyon-master-fails",
    ];
    assert_eq!(first, guides.map(|name| format!("scenarios/{name}.yaml")));
    assert!(listed.contains("goosefs-cold-start") && !listed.contains("planted-"), "{listed}");

    for (args, has_planted) in [(&["list", "--all"], true), (&["list", "planted"], true), (&["list", "leader"], false)]
    {
        assert_eq!(on_a_terminal(args).1.contains("scenarios/planted/"), has_planted, "{args:?}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_word_selects_from_what_a_pipe_gets_without_it() {
    let all = text(&stormglass(&["list"]).stdout);
    let lines = Vec::from_iter(all.lines());
    assert!(lines.iter().step_by(2).is_sorted(), "{all}");

    let mentions = |entry: &&[&str]| entry.concat().to_lowercase().contains("jindo");
    let wanted = Vec::from_iter(lines.chunks(2).filter(mentions).flatten().copied());
    assert!(wanted.iter().any(|line| line.starts_with("scenarios/regress/")));
    assert_eq!(Vec::from_iter(text(&stormglass(&["list", "Jindo"]).stdout).lines()), wanted);
}
