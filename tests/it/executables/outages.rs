//! Roles, failovers, stalls and restores.

use serde_json::{Value, json};

use super::{LOG, Place, assert_has};

/// `a` leads for 3 s, and then `b`. Each says so, and has a file meanwhile.
fn elected(role: &str, keys: &str) -> Place {
    let server = "[ -e /ran ] && sleep 999; : >/ran; [ $HOSTNAME = a ] || sleep 3; \
                  echo $HOSTNAME leads now; : >/leads; [ $HOSTNAME = b ] || { sleep 3; rm /leads; }; sleep 999";
    Place::new(&format!(
        "name: s\nimage: {{paths: [/bin/sh, /bin/sleep, /bin/rm]}}\nfor: 8s\nroles: {{leader: {{on: [a, b], {role}}}}}\n\
         servers: [{{hosts: [a, b], command: [sh, -c, '{server}']}}]\nclients: [{{hosts: [c], command: [sleep, '1']}}]\n{keys}"
    ))
}

#[test]
fn a_role_is_resolved_when_its_fault_fires_and_the_plan_keeps_it() {
    let steps = "steps: [wait: 5s, kill: {target: leader, restart_after: 1s}]";

    for role in ["says: '$(HOSTNAME) leads *'", "command: test -e /leads"] {
        let place = elected(role, steps);
        assert_has(
            &place.exits(0, "run s.yaml --trace trace --write-plan plan"),
            &["failover: `leader` went from a to b"],
        );

        assert_has(&place.read("trace"), &["fault kill b"]);
        assert_has(&place.read("plan"), &["target: leader"]);
    }
}

#[test]
fn a_fault_on_a_role_that_nobody_has_is_no_pass() {
    let kill = "kill: {target: leader, restart_after: 1s}";
    let told =
        elected("says: leads now", &format!("steps: [wait: 4s, {kill}, wait: 2s, {kill}]")).exits(13, "run s.yaml");

    assert_has(&told, &["no host had the role `leader`"]);
    assert_has(&elected("says: x, command: x", "").exits(2, "run s.yaml"), &["roles, `leader`", "exactly one of"]);
}

fn log_with(keys: &str) -> Place {
    Place::new(&LOG.replace("storm: {only: [power_loss, freeze]}", keys))
}

#[test]
fn a_stall_is_reported_with_its_fault_and_can_be_bounded() {
    let steps = "clients: [{hosts: [c], command: [sleep, '1']}]\nsteps: [wait: 2s, disk_stall: {target: db, for: 12s}]";

    let run: Value = serde_json::from_str(&log_with(steps).exits(0, "run s.yaml --format json")).unwrap();
    let stall = &run["stalls"][0];
    assert_eq!(stall["fault"], json!("disk_stall db"));
    assert!((11.0..12.5).contains(&stall["clients"]["db"]["seconds"].as_f64().unwrap()), "{stall}");

    log_with(&format!("{steps}\nmax_stall: 13s")).exits(0, "run s.yaml");
    assert_has(&log_with(&format!("{steps}\nmax_stall: 10s")).exits(11, "run s.yaml"), &["`db` stalled for 1"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_restore_is_a_data_loss_that_fails_a_hunt_only_on_request() {
    let steps = "steps: [wait: 5s, restore_volumes: {target: db, for: 5s}]";
    let place = log_with(steps);

    assert_has(
        &place.exits(20, "run s.yaml"),
        &["data loss", "snapshot at 5.0", "writes between a snapshot and its restore"],
    );
    assert_has(&place.exits(0, "hunt s.yaml --seeds 0..2 --failures kept"), &["--fail-on data-loss", "0 failed"]);
    place.exits(20, "run kept/accepted-data-loss/accepted-data-loss.yaml");
    place.exits(20, "hunt s.yaml --seeds 0..2 --failures other --fail-on data-loss");

    // Without a sync, the snapshot lacks what was acknowledged before it.
    let unsynced = Place::new(&place.read("s.yaml").replace("SYNC: sync", "SYNC: ''"));
    assert_has(&unsynced.exits(10, "run s.yaml"), &["were lost", "only writes after that snapshot"]);
}

#[test]
fn a_role_that_several_hosts_have_at_once_gets_a_warning() {
    let steps = "steps: [wait: 5s, kill: {target: leader, restart_after: 1s}]";

    let printed = elected("command: 'true'", steps).exits(0, "run s.yaml");
    assert_has(
        &printed,
        &["several hosts had the role `leader` at once without a fault (a, b)", "check its `command`"],
    );

    let all_say_it = Place::new(
        "name: s\nimage: {paths: [/bin/sh, /bin/sleep]}\nfor: 1s\nroles: {leader: {on: [a, b], says: leads}}\n\
         servers: [{hosts: [a, b], command: [sh, -c, 'echo a leads; sleep 999']}]\nclients: [{hosts: [c], command: [sleep, '1']}]",
    );
    assert_has(&all_say_it.exits(0, "run s.yaml"), &["at once without a fault (a, b)", "check its `says`"]);

    for role in ["says: leads now", "command: test -e /leads"] {
        assert!(!elected(role, steps).exits(0, "run s.yaml").contains("at once"), "{role}");
    }
}
