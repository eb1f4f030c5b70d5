//! The built-in workloads of databases, on the machine's Redis. `.ci/real-programs/workloads` has the other systems.

use serde_json::json;

use super::{Place, assert_has};

const IMAGE: &str =
    "{paths: [/usr/bin/redis-server, /usr/bin/redis-cli, /bin/sh, /bin/rm, /bin/sleep], workdir: /data}";
const SERVE: &str = "exec redis-server --protected-mode no --repl-diskless-sync-delay 0 --appendonly yes";
const POWER_LOSS: &str = "wait: 6700ms, power_loss: {target: db, restart_after: 1s}";

/// The host `db` runs the first script, and `db2` the second.
fn redis(scripts: &[&str], settings: &str, steps: &str) -> Place {
    let server = |(script, host)| json!({"hosts": [host], "command": ["sh", "-c", script], "directory": "/data"});
    let servers = json!(Vec::from_iter(scripts.iter().zip(["db", "db2"]).map(server)));

    Place::new(&format!(
        "name: s\nimage: {IMAGE}\nfilesystem: ext4\nservers: {servers}\nfor: 10s\nsteps: [{steps}]\n\
         workloads: [{{hosts: db*, within: 10s, redis: {{{settings}}}}}]\n"
    ))
}

#[cfg_attr(feature = "all-tests", test)]
fn a_durable_server_passes_with_one_trace() {
    let steps =
        "wait: 2s, admin: {target: leader, command: rewrite_log}, wait: 2s, kill: {target: leader, restart_after: 1s}";
    let place = redis(&[&format!("{SERVE} --appendfsync always")], "", steps);

    assert_has(
        &place.exits(0, "run s.yaml"),
        &["durable, by `appendfsync always`", " cas, ", "db served again as `leader`"],
    );
    place.exits(0, "check s.yaml --seeds 0..2");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_loss_that_the_setting_allows_names_it_and_hides_no_other_loss() {
    let told = redis(&[SERVE], "", POWER_LOSS).exits(20, "run s.yaml");
    assert_has(&told, &["data loss", "`appendfsync everysec`", "keys whose loss a setting allows"]);

    let overridden = redis(&[SERVE], "promise: durable, linearizable: false", POWER_LOSS);
    assert_has(&overridden.exits(10, "run s.yaml"), &["lost acknowledged writes", "`promise: durable`"]);

    let forgetful = redis(&[&format!("rm -rf appendonlydir; {SERVE}")], "", POWER_LOSS);
    assert_has(&forgetful.exits(10, "run s.yaml"), &["lost acknowledged writes"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn without_a_log_a_crash_excuses_no_earlier_loss_and_nothing_that_was_saved() {
    const VOLATILE: &str = "rm -f dump.rdb; exec redis-server --protected-mode no";

    for (earlier, code) in [
        ("wait: 1ms", 20),
        ("run: {on: db, command: redis-cli flushall}", 10),
        ("admin: {target: db, command: snapshot}", 10),
    ] {
        redis(&[VOLATILE], "", &format!("wait: 2s, {earlier}, {POWER_LOSS}")).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_policy_of_eviction_excuses_a_loss_only_if_the_server_has_evicted() {
    let server = format!("{SERVE} --maxmemory 1gb --maxmemory-policy allkeys-lru");
    let after = |command: &str| redis(&[&server], "", &format!("wait: 2s, run: {{on: db, command: '{command}'}}"));

    let evicting = after("redis-cli config set maxmemory 1; redis-cli config set maxmemory 1gb");
    assert_has(&evicting.exits(20, "run s.yaml"), &["`maxmemory-policy allkeys-lru`"]);
    after("redis-cli flushall").exits(10, "run s.yaml");

    let later = "redis-cli config set maxmemory 1; redis-cli config set maxmemory 1gb; sleep 5; redis-cli flushall";
    after(later).exits(10, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stop_excuses_a_loss_only_if_it_is_meant_to_save_nothing() {
    const SERVE: &str = "redis-server --protected-mode no";
    const TERMINATE: &str = "terminate: {target: db, for: 1s}";
    let shutdown = |how: &str| format!("run: {{on: db, command: redis-cli shutdown {how}}}");

    for (script, step, code) in [
        (format!("exec {SERVE} --shutdown-on-sigterm nosave --logfile log"), TERMINATE.into(), 20),
        (format!("rm -f dump.rdb; exec {SERVE} --shutdown-on-sigint nosave"), TERMINATE.into(), 10),
        (format!("while :; do {SERVE}; done"), shutdown("nosave"), 20),
        (format!("while :; do rm -f dump.rdb; {SERVE}; done"), shutdown("save"), 10),
    ] {
        redis(&[&script], "", &format!("wait: 2s, {step}")).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_disk_that_refuses_writes_excuses_no_earlier_write() {
    for (fault, code) in [
        ("disk_full: {target: db, for: 2s}", 10),
        ("disk_read_only: {target: db, for: 2s}", 10),
        ("disk_error: {target: db, on: write, odds: 1/1, for: 2s}", 10),
        (
            "disk_error: {target: db, on: sync, odds: 1/1, for: 2s}, admin: {target: db, command: rewrite_log, may_fail: true}",
            20,
        ),
    ] {
        let steps = format!("wait: 2s, {fault}, wait: 6s, run: {{on: db, command: 'redis-cli del stormglass1:sg1k1'}}");
        redis(&[&format!("{SERVE} --appendfsync no")], "", &steps).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_value_that_nobody_wrote_counts_although_a_later_read_is_right() {
    let replica = format!("{SERVE} --replicaof db 6379 --replica-read-only no");
    let damage = "redis-cli set stormglass1:sg1k1 other; redis-cli replicaof db 1";
    let steps = format!("wait: 9s, run: {{on: db2, command: '{damage}'}}");

    // The replica gets a fresh copy while the final reads go on.
    let healing = format!("(sleep 15; redis-cli replicaof no one; redis-cli replicaof db 6379) & {replica}");
    assert_has(&redis(&[SERVE, &healing], "", &steps).exits(10, "run s.yaml"), &["values that nobody wrote"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_recovery_is_held_to_within_and_its_stall_is_followed_to_its_end() {
    for (recovery, within, keys, code, expected) in [
        (5, "10s", "for: 4s", 0, "pass"),
        (20, "10s", "for: 4s", 11, "s without a fault; `within` is 10s"),
        (15, "10s", "for: 20s", 11, "s without a fault; `within` is 10s"),
        (999, "10s", "for: 4s", 11, "does not serve"),
        (100, "2m", "for: 4s\nmax_stall: 90s", 11, "stalled for 10"),
        (100, "2m", "for: 4s\nmax_stall: 110s", 0, "no client stalled"),
    ] {
        let script = format!("[ ! -e appendonlydir ] || sleep {recovery}; {SERVE} --appendfsync always");
        let scenario = redis(&[&script], "", "wait: 2s, kill: {target: db, restart_after: 1s}").read("s.yaml");

        let place =
            Place::new(&scenario.replace("within: 10s", &format!("within: {within}")).replace("for: 10s", keys));
        assert_has(&place.exits(code, "run s.yaml"), &[expected]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stall_that_begins_with_the_end_of_the_load_is_measured() {
    let script = format!("[ ! -e appendonlydir ] || sleep 8; {SERVE} --appendfsync always");
    let scenario = redis(&[&script], "", "wait: 9s, restore_volumes: {target: db, for: 1s}").read("s.yaml");

    assert_has(&Place::new(&(scenario + "max_stall: 5s")).exits(11, "run s.yaml"), &["stalled for "]);
}

#[cfg_attr(feature = "all-tests", test)]
fn each_kind_of_damage_has_its_finding() {
    let replica = format!("{SERVE} --replicaof db 6379 --replica-read-only no");

    // The setup writes the first keys, and deletes the very first.
    for (host, command, code, finding) in [
        ("db", "del stormglass1:sg1k1", 10, "lost acknowledged writes"),
        ("db", "set stormglass1:sg1k1 other", 10, "values that nobody wrote"),
        ("db2", "del stormglass1:sg1k1", 10, "replicas that disagree"),
        ("db2", "replicaof db 1", 11, "a replica that stays behind"),
        ("db2", "replicaof no one", 11, "several primaries"),
        ("db", "config set min-replicas-to-write 2", 11, "does not serve"),
    ] {
        let steps = format!("wait: 9s, run: {{on: {host}, command: 'redis-cli {command}'}}");
        assert_has(&redis(&[SERVE, &replica], "", &steps).exits(code, "run s.yaml"), &[finding]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_new_scenario_checks_data_with_the_password_of_a_mounted_file() {
    const COMPOSE: &str = "services:
  db: {image: redis, command: redis-server /redis.conf, volumes: ['./redis.conf:/redis.conf:ro']}
  front: {image: nginx, command: sleep 9999}";

    let place = Place::new("").with("compose.yaml", COMPOSE).with("redis.conf", "requirepass hunter22\n");
    let told = place.exits(0, "new shop --from compose.yaml");
    assert_has(&told, &["covered: the data of Redis on db", "not covered: the data of `front`"]);

    let written = place.read("scenarios/shop.yaml").replace("\nstorm:", &format!("\nsteps: [{POWER_LOSS}]\n#"));
    let place = place.with("scenarios/shop.yaml", &format!("{written}images: {{redis: {IMAGE}, nginx: {IMAGE}}}\n"));
    let told = place.exits(20, "run shop --trace trace --report page --write-plan plan");

    assert_has(&told, &["`appendonly no`"]);
    for text in [told, place.read("trace"), place.read("page"), place.read("plan")] {
        assert!(!text.contains("hunter22"));
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_refused_login_is_bad_input() {
    let place = redis(&[&format!("{SERVE} --requirepass hunter22")], "password_from: PATH", "");
    assert_has(&place.exits(2, "run s.yaml"), &["the login is refused", "`password_from`"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_user_of_an_acl_file_that_may_write_is_found_and_needs_no_info() {
    const USERS: &str = "user default off\\nuser exporter on >only-reads ~* +@read +info\\n\
        user app on >hunter22 ~* +@all -@dangerous\\n";

    // A step prints the password, so that the trace must mask it.
    let start = format!("printf '{USERS}' >users.acl; {SERVE} --appendfsync always --aclfile users.acl");
    let steps = format!("run: {{on: db, command: 'echo hunter$((11 + 11))'}}, {POWER_LOSS}");
    let place = redis(&[&start], "", &steps);

    let printed = place.exits(0, "run s.yaml --trace trace");
    assert_has(&printed, &["durable, by `appendfsync always`", "`leader`"]);
    assert!(!printed.contains("hunter22") && !place.read("trace").contains("hunter22"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failover_moves_the_own_primary_of_a_sentinel_that_watches_two() {
    const SERVER: &str = "redis-server, --protected-mode, 'no', --repl-diskless-sync-delay, '0'";
    const WATCH: &str =
        "sentinel resolve-hostnames yes\\nsentinel monitor a a1 6379 1\\nsentinel monitor b b1 6379 1\\n";

    for (moved, kept) in [("a", "b"), ("b", "a")] {
        let check = format!(
            "case $(redis-cli -h {moved}2 role)/$(redis-cli -h {kept}2 role) in master*/slave*) ;; *) exit 1; esac"
        );
        let place = Place::new(&format!(
            "name: s\nimage: {IMAGE}\nfor: 5s\nservers:
  - {{hosts: [a1, b1], command: [{SERVER}], directory: /data}}
  - {{hosts: [a2], command: [{SERVER}, --replicaof, a1, '6379'], directory: /data}}
  - {{hosts: [b2], command: [{SERVER}, --replicaof, b1, '6379'], directory: /data}}
  - {{hosts: [watch], command: [redis-server, /data/s.conf, --sentinel], files: {{/data/s.conf: \"{WATCH}\"}}}}
workloads: [{{hosts: [{moved}*, watch], redis: {{}}}}]
steps: [admin: {{target: leader, command: failover}}]
checks: [{{hosts: [admin], command: [sh, -c, '{check}']}}]\n"
        ));

        // The clients stay with the old primary until the Sentinel demotes it, so the failover takes writes.
        assert_has(&place.exits(20, "run s.yaml"), &["a failover may take"]);
    }
}

#[test]
fn wrong_settings_are_refused_at_once() {
    for (workload, why) in [
        ("redis: {}, etcd: {}", "several kinds"),
        ("redis: {admin: [vacuum]}", "takes no `vacuum`"),
        ("etcd: {read: {path: /}}", "only `http`"),
        ("http: {}", "two requests"),
        ("http: {write: {path: /$(VALUE)}, read: {path: /$(VALUE)}}", "no other request"),
        ("http: {write: {path: /$(VALUE), headers: {Authorization: Bearer x}}}", "plans would keep"),
    ] {
        let place = Place::of_client("true", &format!("workloads: [{{hosts: db, {workload}}}]"));
        assert_has(&place.exits(2, "run s.yaml"), &["workloads, entry 1", why]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_with_a_workload_and_an_admin_command_replays() {
    let told = Place::new(include_str!("plan-5.yaml")).exits(10, "run s.yaml");
    assert_has(&told, &["lost acknowledged writes", "replay: the same failure"]);
}
