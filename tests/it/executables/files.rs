//! The built-in workload for file systems. Its file system is bindfs, whose store is a second disk.
//!
//! These tests need the Debian package `bindfs`.

use super::{Place, assert_has};

/// `start` runs before each start of the daemon. bindfs syncs no directory, so its disk does that by itself.
fn bindfs(start: &str, keys: &str) -> Place {
    let daemon = format!("fusermount -uzq /mnt; mkdir -p /mnt; {start} exec bindfs -f /store /mnt");
    Place::new(&format!(
        "name: s\nimage: {{packages: [bindfs]}}\nfilesystem: ext4\nfor: 8s\n\
         servers: [{{hosts: [node], disks: [/store], dirsync: true, command: [sh, -c, '{daemon}']}}]\n{keys}"
    ))
}

fn workload(durable: &str) -> String {
    format!("workloads: [{{hosts: node, within: 20s, files: {{path: /mnt, durable: {durable}}}}}]\n")
}

#[cfg_attr(feature = "all-tests", test)]
fn a_power_loss_takes_what_was_closed_and_leaves_what_was_synced() {
    let steps = "steps: [wait: 4s, power_loss: {target: node, restart_after: 2s}]";
    let synced = bindfs("", &(workload("fsync") + steps));

    let told = synced.exits(0, "run s.yaml");
    assert_has(&told, &["durable at `fsync`", "fresh mounts", "append", "overwrite", "rename", "remove"]);
    synced.exits(0, "check s.yaml");

    let closed = bindfs("", &(workload("close") + steps));
    assert_has(&closed.exits(10, "run s.yaml"), &["after their close", "/mnt/stormglass-1/0-"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_final_reads_name_each_damage_that_the_old_mount_would_hide() {
    for (command, damage) in [
        ("rm $file", "missing"),
        (": >$file", "empty"),
        ("echo more >>$file", "torn"),
        ("cp $file ${file%.*} || :", "resurrected"),
    ] {
        let start = format!("for file in /store/*/0-*; do [ ! -e $file ] || {{ {command}; }}; done;");
        let place = bindfs(&start, &workload("fsync"));

        assert_has(&place.exits(10, "run s.yaml"), &[&format!("files are {damage}")]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_restore_is_a_data_loss_and_excuses_no_older_file() {
    let keys = workload("fsync") + "steps: [wait: 3s, restore_volumes: {target: node, for: 3s}]";
    let place = bindfs("", &keys);
    assert_has(&place.exits(20, "run s.yaml"), &["data loss", "went back to its snapshot", "are missing"]);

    let loses_all = bindfs("rm -f /store/*/0-*;", &keys);
    assert_has(&loses_all.exits(10, "run s.yaml"), &["files are missing", "only writes after that snapshot"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_read_that_hangs_is_blamed_on_its_own_name() {
    let start = "[ ! -e /store/stormglass-1 ] || exec bindfs -f --read-rate=1 /store /mnt;";
    let place = bindfs(start, &workload("fsync, operations: [create, rename]"));

    // The first file was renamed, and its first name is rightly absent.
    let told = place.exits(10, "run s.yaml");
    assert_has(&told, &["files are unreadable", "/mnt/stormglass-1/0-0.", "no answer within"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn reads_go_on_while_no_change_succeeds() {
    const HOLES: &str = "for file in $(ls ../away); do truncate -r ../away/$file $file; done;";

    // For three seconds of the outage, the files are missing, or have only zeros.
    for (promise, damage, code, expected) in [
        (", visible_within: 1s", "", 10, "a file was missing for longer than visible_within"),
        ("", HOLES, 10, "reads returned bytes that nobody wrote"),
        ("", "", 0, "pass"),
    ] {
        let command =
            format!("cd /store/stormglass-1; mkdir ../away; mv 0-* ../away; {damage} sleep 3; mv ../away/* .");
        let steps = format!(
            "steps: [wait: 2s, disk_full: {{target: node, for: 6s}}, wait: 2s, run: {{on: node, command: '{command}'}}]"
        );

        let place = bindfs("", &(workload(&format!("fsync, operations: [create]{promise}")) + &steps));
        assert_has(&place.exits(code, "run s.yaml"), &[expected]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn an_outage_of_reads_alone_is_a_stall() {
    // Only the first daemon is too slow for any read.
    let start = "[ -e /store/stormglass-1 ] || exec bindfs -f --multithreaded --read-rate=1 /store /mnt;";
    let place = bindfs(start, &workload("fsync, operations: [create]"));

    assert_has(&place.exits(11, "run s.yaml"), &["the file system does not serve reads", "`within` is 20s"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn it_never_writes_to_a_directory_that_is_no_mount() {
    let keys = workload("fsync").replace("/mnt", "/store");
    let place = bindfs("", &keys);

    assert_has(&place.exits(11, "run s.yaml --trace trace"), &["it is on no FUSE mount"]);
    assert!(!place.read("trace").contains("stormglass-1"));
}

/// Its only server is the leader too.
fn assessed(durable: &str) -> Place {
    bindfs("", &(workload(durable) + "roles: {leader: {on: node, command: 'true', every: 5s}}"))
}

#[cfg_attr(feature = "all-tests", test)]
fn assess_measures_the_stalls_and_the_losses_of_a_mount() {
    let place = assessed("fsync");
    let printed = place.exits(0, "assess s.yaml --only fuse-crash,taint,volume-restored --format json --quiet");
    let assessment: serde_json::Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    let [taint, crash, restore] = &assessment["configurations"][0]["cells"].as_array().unwrap()[..] else {
        panic!("{printed}")
    };

    assert_eq!(taint["effect"], "not_run");
    assert!((1000..5000).contains(&crash["writes"]["max_ms"].as_u64().unwrap()), "{crash}");
    assert!(crash["loss"].is_null() && restore["loss"].is_string(), "{printed}");
    place.exits(20, "run assessment/a/volume-restored-masters.yaml");
    place.exits(0, "run assessment/a/fuse-crash-mount-daemon.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_limit_or_a_violation_fails_the_assessment_of_a_mount() {
    let synced = assessed("fsync");
    synced.exits(20, "assess s.yaml --only volume-restored --fail-on data-loss");
    assert_has(&synced.exits(11, "assess s.yaml --only fuse-crash --max-outage 500ms"), &["a client stalled for"]);

    let told = assessed("close").exits(10, "assess s.yaml --only node-power-loss");
    assert_has(&told, &["safety violation in 1", "after their close"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_assessment_of_a_mount_is_vacuous_if_nobody_leads() {
    let place = bindfs("", &(workload("fsync") + "roles: {leader: {on: node, says: never}}"));
    let told = place.exits(13, "assess s.yaml --only leader-killed,fuse-crash");
    assert_has(&told, &["no host had the role `leader`"]);
}

#[test]
fn the_assessment_of_a_mount_needs_a_leader() {
    assert_has(&bindfs("", &workload("fsync")).exits(2, "assess s.yaml"), &["no role `leader`"]);
}
