//! Whole runs: what excuses a skipped fact and what does not, data loss as a verdict, and runs that would pass empty.
#![expect(clippy::disallowed_methods, reason = "these tests write scenarios and read the manual")]

use std::fs;

use stormglass_cache_sim::oracle::{Reason, Verdict, Violation};
use stormglass_cache_sim::outcome::Outcome;

use crate::cli::{stormglass, text};

/// A copy of a scenario under `name`, with some texts replaced.
fn edited(source: &str, name: &str, edits: &[(&str, &str)]) -> String {
    let mut yaml =
        fs::read_to_string(format!("scenarios/{source}.yaml")).unwrap().replace("../manifests/", "manifests/");
    yaml = yaml.replace(source.rsplit('/').next().unwrap(), name);
    for (old, new) in edits {
        assert!(yaml.contains(old), "{old}");
        yaml = yaml.replace(old, new);
    }
    saved(name, &yaml)
}

/// A scenario of three Alluxio masters and two workers with SSDs, on a mirror, with more keys.
fn on_alluxio(name: &str, keys: &str) -> String {
    let runtime = include_str!("../../scenarios/manifests/alluxio/runtime.yaml");
    saved(&format!("{name}-runtime"), &runtime.replace("MEM", "SSD").replace("/dev/shm", "/var/cache"));
    let manifests = format!("[manifests/alluxio/dataset.yaml, {name}-runtime.yaml]");
    let store = "{url: 'https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/', files: [{path: a, size: 900}]}";
    let head =
        format!("name: {name}\nabout: A test.\nnodes: [n1, n2, n3]\nmanifests: {manifests}\nunder_stores: [{store}]");
    saved(name, &format!("{head}\n{keys}"))
}

fn saved(name: &str, yaml: &str) -> String {
    let folder = format!("{}/reasons", env!("CARGO_TARGET_TMPDIR"));
    fs::create_dir_all(&folder).unwrap();
    let _exists =
        std::os::unix::fs::symlink(fs::canonicalize("scenarios/manifests").unwrap(), format!("{folder}/manifests"));
    let path = format!("{folder}/{name}.yaml");
    fs::write(&path, yaml).unwrap();
    path
}

fn run(scenario: &str, more: &[&str]) -> Outcome {
    let output = stormglass(&[&["run", scenario, "--format", "json", "--quiet"], more].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)))
}

#[track_caller]
fn assert_finds(outcome: &Outcome, said: &str) {
    assert!(outcome.violations.iter().any(|found| found.to_string().contains(said)), "{:?}", outcome.violations);
}

#[test]
fn the_manual_lists_every_reason() {
    let manual = fs::read_to_string("docs/reference/promises.md").unwrap();
    for reason in Reason::ALL {
        assert!(manual.contains(&format!("| `{reason}` | {}", reason.meaning())), "{reason}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn each_hazard_has_a_scenario_that_meets_it() {
    for hazard in Reason::ALL.iter().filter(|reason| reason.is_upstream_hazard()) {
        let scenario = match hazard {
            Reason::ControllerBackoff => "goosefs-controller-that-failed-many-times".into(),
            _ => format!("hazard-{hazard}"),
        };
        assert_eq!(run(&scenario, &[]).coverage.hazards(), [*hazard].into(), "{scenario}");
    }
}

#[test]
fn an_occupied_mount_point_does_not_excuse_a_fluid_that_never_mounts() {
    assert_finds(&run("hazard-mount-point-occupied", &["--plant", "mounts-only-in-setup"]), "mount table of dataset");
}

#[test]
fn a_missed_remount_is_a_violation_if_the_timestamps_show_the_restart() {
    let later =
        edited("hazards/hazard-remount-missed", "remount", &[("  - delete_pod", "  - wait: 2s\n  - delete_pod")]);
    assert_finds(&run(&later, &["--plant", "mounts-only-in-setup"]), "mount table of dataset");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_dead_mount_does_not_excuse_a_pod_that_never_goes() {
    let delete = "  - run: kubectl delete -f nginx.yaml --wait=false";
    let deleted = edited("hazards/hazard-dead-fuse-mount", "dead-mount", &[("  - wait: 20s", delete)]);
    assert!(run(&deleted, &[]).as_declared());
    assert_finds(&run(&deleted, &["--plant", "unpublish-needs-fuse"]), "Terminating");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_mount_of_a_dead_twin_is_cleared_only_after_a_storm() {
    let name = "jindo-fuse-covered-by-a-dead-twin";
    assert!(run(name, &[]).coverage.hazards().contains(&Reason::DeadFuseMount));

    let plain = edited(&format!("regress/{name}"), "dead-twin", &[("verdict: by_budget\n", "")]);
    assert_finds(&run(&plain, &[]), "is not connected");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_master_that_the_harness_upgrades_must_still_join() {
    let name = "old-master-returns-to-an-upgraded-quorum";
    assert!(run(name, &[]).notes.iter().any(|note| note.contains("so it was upgraded")));
    assert_finds(&run(name, &["--plant", "learner-not-promoted"]), "is not in the quorum");
}

#[cfg_attr(feature = "all-tests", test)]
fn an_old_master_rejoins_a_quorum_that_still_has_its_version() {
    let edits = [("  - terminate: {target: master/1, restart_after: 1s}\n", ""), ("size\\t: 2", "size\\t: 3")];
    let outcome = run(&edited("regress/old-master-returns-to-an-upgraded-quorum", "still-old", &edits), &[]);

    assert!(outcome.as_declared(), "{:?}", outcome.violations);
    assert!(!outcome.notes.iter().any(|note| note.contains("so it was upgraded")));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_dead_staging_mount_does_not_excuse_a_wrong_read_after_it() {
    let reads = ("{clients: 0}", "{clients: 1, programs: [reads], think_time: {min: 2s, max: 6s}}");
    let rots = ("uncordon node-b\n", "uncordon node-b\n  - wait: 30s\n  - bit_rot: workers\n  - wait: 30s\n");
    let later = edited("hazards/hazard-dead-staging-mount", "dead-staging", &[reads, rots]);
    let outcome = run(&later, &["--plant", "unverified-block"]);
    assert!(outcome.coverage.hazards().contains(&Reason::DeadStagingMount));
    assert_finds(&outcome, "wrong bytes");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_return_to_an_old_journal_does_not_excuse_a_wrong_read_after_it() {
    let rots = ("\nverdict", "\n  - wait: 20s\n  - bit_rot: workers\n  - wait: 20s\nverdict");
    let later = edited("jindo-master-returns-to-an-old-journal", "old-journal", &[rots]);
    assert_finds(&run(&later, &["--plant", "unverified-block"]), "wrong bytes");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_scale_in_excuses_only_the_worker_that_it_removes() {
    let scaled = |name, rest: &str| {
        let steps = format!("run: kubectl scale alluxioruntime hbase --replicas=1, wait: 100s, {rest}");
        let keys = "kubernetes: {}\nworkload: {clients: 0}\nparameters: {master: {worker_timeout: 30s}}";
        run(&on_alluxio(name, &format!("{keys}\nsteps: [{steps}]")), &[])
    };
    assert_eq!(scaled("scaled-in", "").verdict, Verdict::Pass);
    let other_goes =
        "run: kubectl cordon n1, run: kubectl cordon n2, run: kubectl cordon n3, delete_pod: worker/0, wait: 60s";
    assert_finds(&scaled("scaled-too-far", other_goes), "the leader counts 0 of 1 workers");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_data_load_with_metadata_finds_a_replaced_object() {
    let keys = "
kubernetes: {files: [manifests/alluxio/nginx.yaml, manifests/alluxio/dataload.yaml]}
workload: {clients: 0}
steps:
  - run: kubectl create -f nginx.yaml && kubectl wait --for=condition=Ready pod/nginx --timeout=200s
  - &sum {run: kubectl exec nginx -- md5sum /data/hbase/a}
  - overwrite: under_store/0
  - wait: 11m
  - *sum
  - run: kubectl create -f dataload.yaml
  - wait: 11m
  - *sum";
    let outcome = run(&on_alluxio("reload", keys), &[]);
    let [first, stale, loaded] = [1, 2, 4].map(|screen| &outcome.screens[screen].text);
    assert!(outcome.as_declared() && first == stale && stale != loaded, "{:?}", outcome.screens);
}

#[test]
fn restored_disks_of_hosts_lose_only_what_no_other_has() {
    let image = |target: &str| format!("{{target: {target}, name: old}}");
    let (two, again) = ("[master/0, master/1]", format!("snapshot_volumes: {},", image("workers")));
    for (name, (before, between), (stopped, target), verdict) in [
        ("all-restored", ("", ""), ("masters", "masters"), Verdict::DataLoss),
        ("one-was-down", ("kill: follower,", ""), ("masters", "masters"), Verdict::DataLoss),
        ("name-used-again", ("", &*again), ("masters", "masters"), Verdict::DataLoss),
        ("one-restored", ("", ""), ("master/1", "master/1"), Verdict::Pass),
        ("workers-restored", ("", ""), ("workers", "workers"), Verdict::DataLoss),
        ("two-restored", ("", ""), (two, two), Verdict::Skipped),
        ("restored-in-use", ("", ""), ("master/1", "masters"), Verdict::Skipped),
    ] {
        let (image, stop) = (image(target), format!("power_loss: {{target: {stopped}, restart_after: 5s}}"));
        let steps = format!(
            "{before} wait: 5s, snapshot_volumes: {image}, wait: 5s, {between} {stop}, restore_volumes: {image}"
        );
        let outcome = run(&on_alluxio(name, &format!("workload: {{clients: 1}}\nsteps: [{steps}, wait: 30s]")), &[]);
        assert_eq!(outcome.verdict, verdict, "{name}: {:?}", outcome.violations);
    }
}

#[test]
fn formatted_masters_on_hosts_start_from_a_backup() {
    let (format, start) = ("alluxio formatMasters &&", "alluxio-start.sh -i $uri masters");
    let (restored, both) = ("contains: [/before], lacks: [/after]", "contains: [/before, /after]");
    for (name, stopped, command, said, listed, verdict) in [
        ("from-a-backup", "masters", &*format!("{format} {start}"), "", restored, Verdict::DataLoss),
        ("not-formatted", "masters", start, "", both, Verdict::Pass),
        (
            "no-backup",
            "masters",
            &format!("{format} alluxio-start.sh masters"),
            "",
            "lacks: [/before]",
            Verdict::DataLoss,
        ),
        ("formatted-in-use", "master/1", &format!("{format} {start}"), "stop all masters", both, Verdict::Vacuous),
        (
            "wrong-backup",
            "masters",
            "alluxio-start.sh -i /a masters || alluxio-start.sh masters",
            "no backup at `/a`",
            both,
            Verdict::Pass,
        ),
    ] {
        let keys = format!(
            "workload: {{clients: 1, tail: 2s}}
steps:
  - run: alluxio fs mkdir /before
  - run: uri=$(alluxio fsadmin backup | awk '/URI/ {{print $4}}')
  - run: alluxio fs mkdir /after
  - kill: {stopped}
  - run: {command}
  - wait: 30s
  - run: alluxio fs ls /
  - expect: {{output: {{{listed}}}}}"
        );
        let outcome = run(&on_alluxio(name, &keys), &[]);
        assert_eq!(outcome.verdict, verdict, "{name}: {:?}", outcome.violations);
        assert!(outcome.screens[3].text.contains(said), "{name}: {:?}", outcome.screens[3]);
        assert_eq!(outcome.notes.iter().any(|note| note.contains("they ignore it")), name == "not-formatted", "{name}");
    }
    let on_pods = on_alluxio("format-pods", "kubernetes: {}\nsteps: [run: alluxio formatMasters]");
    assert!(text(&stormglass(&["run", &on_pods]).stderr).contains("needs masters that are hosts"));
}

#[cfg_attr(feature = "all-tests", test)]
fn data_loss_fails_unless_declared_or_by_budget() {
    let declaring =
        |name, verdict| edited("jindo-writes-and-a-volume-restore", name, &[("verdict: data_loss", verdict)]);
    let (undeclared, by_budget) = (declaring("undeclared", ""), declaring("by-budget", "verdict: by_budget"));
    let as_violation = declaring("as-violation", "verdict: {violation: [CommittedLost]}");
    let (declared, as_outage) =
        (declaring("declared", "verdict: data_loss"), declaring("as-outage", "verdict: unavailable"));
    let cases: [(&[&str], i32); 9] = [
        (&[&declared], 0),
        (&[&undeclared], 20),
        (&[&as_outage], 20),
        (&[&as_violation], 20),
        (&[&undeclared, "--seeds", "0..1"], 20),
        (&[&as_violation, "--seeds", "0..1"], 0),
        (&[&by_budget], 20),
        (&[&by_budget, "--seeds", "0..1"], 0),
        (&[&by_budget, "--seeds", "0..1", "--fail-on", "data-loss"], 20),
    ];
    for (args, code) in cases {
        let output = stormglass(&[&["run", "--quiet"], args].concat());
        assert_eq!(output.status.code(), Some(code), "{args:?}");
        assert!(text(&output.stdout).contains("restore_volumes"), "it names the fault: {args:?}");
    }
}

const SMALL: &str = "regress/goosefs-object-replaced-before-its-first-read";

#[test]
fn a_failed_command_is_vacuous_unless_marked_or_checked() {
    let cases = [
        ("", Verdict::Vacuous),
        (" || true", Verdict::Pass),
        ("\n  - expect: {output: {contains: [does not exist]}}", Verdict::Pass),
        ("\n  - expect: {output: {}}", Verdict::Vacuous),
        ("\n  - expect: {leader: present}", Verdict::Vacuous),
    ];
    for (rest, verdict) in cases {
        let scenario = edited(SMALL, "failed-command", &[("load /hbase/CHANGES.md", &format!("load /nothing{rest}"))]);
        assert_eq!(run(&scenario, &[]).verdict, verdict, "{rest}");
    }
}

#[test]
fn clients_that_never_worked_are_vacuous() {
    let idle = "{clients: 0, programs: [copies], think_time: {min: 20m, max: 20m}}";
    assert_finds(&run(&edited(SMALL, "idle", &[("{clients: 0}", idle)]), &[]), "no client of the workload");
}

#[test]
fn a_final_check_that_fails_is_a_violation() {
    let scenario = edited(SMALL, "final-check", &[("{clients: 0}", "{clients: 0, final_checks: [{files: [ls.txt]}]}")]);
    let transcript = std::path::Path::new(&scenario).with_file_name("ls.txt");
    std::fs::write(transcript, "=== listing\n$ goosefs fs ls /hbase\n... /hbase/README\n").unwrap();
    assert_finds(
        &run(&scenario, &[]),
        "ls.txt:2: `goosefs fs ls /hbase`: from line 1 of its output, expected `... /hbase/README`",
    );
}

#[test]
fn check_uses_the_scenarios_seed() {
    let seeded = edited(SMALL, "seeded", &[("steps:", "seed: 5\nsteps:")]);
    let hash = run(&seeded, &[]).trace_hash.to_string();
    assert!(text(&stormglass(&["check", &seeded]).stdout).contains(&hash));
}

#[test]
fn a_fault_that_waits_in_vain_excuses_no_bug_beside_it() {
    // Errors of the journal's store would excuse an election that fails; at these odds none comes.
    let idle =
        "  - store_fails: {target: under_store/0, answers: error, odds: 1/1000000000, for: 2m}\n  - kill: leader";
    let caught = |name, parameters| {
        let edits = [("  - kill: leader", idle), ("parameters:", parameters)];
        let outcome = run(&edited("planted/planted-election-node-stays", name, &edits), &["--seed", "0"]);
        assert_eq!(outcome.faults[0].effects, 0);
        // After the heal it is caught in any case.
        outcome
            .violations
            .iter()
            .any(|found| matches!(found, Violation::NoLeader { since, .. } if since.elapsed().as_secs() < 60))
    };
    assert!(caught("waits-in-vain", "parameters:\n  fault_wait: 2m"));
    assert!(!caught("in-force-at-once", "parameters:"), "a fault that does not wait counts against fault tolerance");
}

#[test]
fn bit_rot_waits_for_a_block() {
    let acts = |name, parameters: &str| {
        let steps = format!("{parameters}verdict: by_budget\nsteps:\n  - bit_rot: workers");
        run(&edited(SMALL, name, &[("steps:", &steps)]), &[]).faults[0].effects > 0
    };
    assert!(acts("rot-waits", "parameters: {fault_wait: 2m}\n"));
    assert!(!acts("rot-at-once", ""));
}

#[test]
fn merge_names_an_interrupted_shard() {
    let (dir, scenario) = (tempfile::tempdir().unwrap(), format!("scenarios/{SMALL}.yaml"));
    let folder = dir.path().to_str().unwrap();
    stormglass(&["hunt", &scenario, "--for", "1s", "--shard", "1/1", "--plant", "keys-in-log", "--failures", folder]);
    let interrupted = || text(&stormglass(&["merge", folder]).stdout).contains("was interrupted");
    assert!(!interrupted());
    let log = dir.path().join("shard-1-of-1/hunt.jsonl");
    let lines = fs::read_to_string(&log).unwrap();
    fs::write(&log, lines.trim_end().rsplit_once('\n').unwrap().0.to_owned() + "\n").unwrap();
    assert!(interrupted());
}

#[test]
fn merge_names_a_missing_shard() {
    let (dir, scenario) = (tempfile::tempdir().unwrap(), format!("scenarios/{SMALL}.yaml"));
    let folder = dir.path().to_str().unwrap();
    for (shard, code) in [("1/2", 13), ("2/2", 0)] {
        // A plant that cannot act here saves the canary runs.
        stormglass(&[
            "hunt",
            &scenario,
            "--seeds",
            "0..2",
            "--shard",
            shard,
            "--plant",
            "keys-in-log",
            "--failures",
            folder,
        ]);
        let merged = stormglass(&["merge", folder]);
        assert_eq!(merged.status.code(), Some(code));
        assert_eq!(text(&merged.stdout).contains("shard-2-of-2 is missing"), code == 13);
    }
}

#[test]
fn merge_fails_on_data_loss_only_if_asked() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().to_str().unwrap();
    stormglass(&["hunt", "hazard-remount-missed", "--seeds", "0..1", "--plant", "late-pin", "--failures", folder]);
    for (flags, code) in [(&[][..], 0), (&["--fail-on", "data-loss"], 20)] {
        let merged = stormglass(&[&["merge", folder, "--format", "junit"], flags].concat());
        let xml = text(&merged.stdout);
        assert_eq!((merged.status.code(), xml.contains("<failure")), (Some(code), code == 20), "{xml}");
        assert!(xml.contains("LOST BY DESIGN"), "{xml}");
    }
}

#[test]
fn merge_names_a_hunt_that_stopped_before_its_last_seed() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().to_str().unwrap();
    let scenario = format!("scenarios/{SMALL}.yaml");
    stormglass(&[
        "hunt",
        &scenario,
        "--seeds",
        "0..5000",
        "--for",
        "1s",
        "--plant",
        "keys-in-log",
        "--failures",
        folder,
    ]);
    let merged = stormglass(&["merge", folder]);
    assert_eq!(merged.status.code(), Some(13));
    assert!(text(&merged.stdout).contains("of its runs"));
}

#[cfg_attr(feature = "all-tests", test)]
fn missing_names_excuse_no_slow_election_once_they_are_back() {
    let edits = [
        ("400ms, election_timeout: {min: 1200ms, max: 2400ms}", "2s, election_timeout: {min: 6s, max: 12s}"),
        ("how: refused}", "how: refused, for: 280s}"),
        ("to: masters}\n  - wait: 10s", "to: masters}\n  - wait: 200s\n  - partition: {from: leader}\n  - wait: 70s"),
    ];
    let plan = edited("regress/goosefs-reset-while-no-name-resolves", "names-are-back", &edits);
    assert_eq!(run(&plan, &[]).violations, []);
    assert_finds(&run(&plan, &["--plant", "slow-election"]), "no leader for");
}
