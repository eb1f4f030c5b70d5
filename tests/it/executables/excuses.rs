//! The exits that a fault explains: a peer that is down, and `out_of_memory`. A bug beside each is still a crash.

use super::containers::{pods, services};
use super::{Place, assert_has};

const SERVER: &str = "echo ok >/tmp/index.html; exec busybox httpd -f -h /tmp";

/// It asks `db` until that fails, and then does `end`.
fn application(end: &str) -> String {
    format!(
        "until busybox nc db 80 </dev/null; do sleep 1; done; while busybox nc db 80 </dev/null; do sleep 0.5; done; {end}"
    )
}

#[cfg_attr(feature = "all-tests", test)]
fn a_service_may_exit_only_while_a_fault_holds_its_own_peer_down() {
    let late = "sleep 20; exit 1";
    for (script, restart, target, code, want) in [
        (application("exit 1"), "always", "db", 0, "while a peer was down"),
        (application("exit 1"), "no", "db", 15, "exit status 1"),
        (application("sh -c \"kill -SEGV \\$$$$\""), "always", "db", 15, "signal 11"),
        (application(late), "always", "db", 15, "exit status 1"),
        ("busybox nc db 80 </dev/null || true; sleep 4; exit 1".into(), "always", "other", 15, "exit status 1"),
    ] {
        let compose = serde_json::json!({"services": {
            "app": {"image": "box", "command": [script], "restart": restart},
            "db": {"image": "box", "command": [SERVER]},
            "other": {"image": "box", "command": [SERVER]},
        }});
        let steps = format!("steps: [wait: 1s, kill: {{target: {target}, restart_after: 3s}}]");

        assert_has(&services(&steps, &compose.to_string()).exits(code, "run s.yaml"), &[want]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_fault_that_has_not_kept_the_peer_away_excuses_no_exit() {
    let polls = "for round in 1 2 3 4 5 6 7 8; do busybox nc -w 1 db 80 </dev/null || exit 1; sleep 0.5; done; exit 3";
    let times_out = polls.replace("|| exit 1", "|| { echo timed out >&2; exit 1; }");
    let times_out_anyway = polls.replace("exit 3", "echo timed out >&2; exit 3");
    let asserts = application("echo \"AssertionError: connection refused\" >&2; exit 1");
    let never_asks_again = "sleep 0.5; busybox nc db 80 </dev/null || true; sleep 3; echo refused >&2; exit 3";
    let forgets =
        "test -e /again && { sleep 3; exit 3; }; touch /again; busybox nc db 80 </dev/null || true; sleep 999";

    for (script, steps, code) in [
        (polls, "partition: {from: app, to: db, for: 1h}", 0),
        (&times_out, "degrade: {from: app, to: db, for: 1h, latency: {const: 2s}}", 0),
        (polls, "degrade: {from: app, to: db, for: 1h, latency: {const: 1ms}}", 15),
        (polls, "partition: {from: other, to: db, for: 1h}", 15),
        (&times_out_anyway, "partition: {from: other, to: db, for: 1h}", 15),
        (&times_out_anyway, "degrade: {from: app, to: db, for: 1h, latency: {const: 1ms}}", 15),
        (never_asks_again, "wait: 2s, kill: {target: db, restart_after: 3s}", 15),
        (&asserts, "kill: {target: db, restart_after: 3s}", 15),
        (forgets, "kill: {target: app, restart_after: 1s}, kill: {target: db, restart_after: 3s}", 15),
    ] {
        let once = format!("test -e /cut && sleep 999; trap 'touch /cut' EXIT; {script}");
        let compose = serde_json::json!({"services": {
            "app": {"image": "box", "command": [once], "restart": "always", "depends_on": ["db"]},
            "db": {"image": "box", "command": [SERVER]},
            "other": {"image": "box", "command": [SERVER]},
        }});

        services(&format!("steps: [wait: 1s, {steps}]"), &compose.to_string()).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failing_service_excuses_only_the_clients_whose_answers_it_has_changed() {
    // A request without a version of HTTP passes the proxy.
    let asks = "busybox wget -q -O /dev/null http://db/";
    let passes = "echo GET / | busybox nc db 80; exit 1";

    for (script, code) in [(asks, 0), (passes, 15)] {
        let once = format!("test -e /again && sleep 999; touch /again; sleep 3; {script}");
        let compose = serde_json::json!({"services": {
            "app": {"image": "box", "command": [once], "restart": "always"},
            "other": {"image": "box", "command": [format!("while sleep 0.5; do {asks} || true; done")]},
            "db": {"image": "box", "command": [SERVER]},
        }});

        let steps = "steps: [service_fails: {target: db, answers: unavailable, for: 4s}]";
        services(steps, &compose.to_string()).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_timeout_may_wait_for_the_next_retransmission_and_no_longer() {
    // The last SYN is lost after 15 s, and the next one is due after 31 s.
    let dials = "busybox nc -w 30 db 80 </dev/null || { echo timed out >&2; exit 1; }";
    let fails_later = "busybox nc -w 30 db 80 </dev/null || true; sleep 20; echo timed out >&2; exit 1";

    for (script, code) in [(dials, 0), (fails_later, 15)] {
        let once = format!("test -e /cut && sleep 999; touch /cut; sleep 5; {script}");
        let compose = serde_json::json!({"services": {
            "app": {"image": "box", "command": [once], "restart": "always", "depends_on": ["db"]},
            "db": {"image": "box", "command": [SERVER]},
        }});

        let place = services("steps: [partition: {from: app, to: db, for: 20s}]", &compose.to_string());
        let scenario = place.read("s.yaml").replace("for: 5s", "for: 70s");
        place.with("s.yaml", &scenario).exits(code, "run s.yaml");
    }
}

/// `app` runs its script only in its first life. `front` answers `/cgi-bin/ask` once `front_asks` has succeeded.
fn chain(app: &str, front_asks: &str, db: &str, steps: &str) -> Place {
    let front = format!(
        "mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\\n{front_asks} && echo Content-Type: text/plain && echo' >/tmp/cgi-bin/ask; \
         chmod +x /tmp/cgi-bin/ask; {SERVER}"
    );
    let once = format!("test -e /again && sleep 999; touch /again; sleep 1; {app}");
    let compose = serde_json::json!({"services": {
        "app": {"image": "box", "command": [once], "restart": "always"},
        "front": {"image": "box", "command": [front]},
        "db": {"image": "box", "command": [db]},
    }});

    let place = services(&format!("steps: [wait: 1s, {steps}]"), &compose.to_string());
    let scenario = place.read("s.yaml").replace("for: 5s", "for: 60s");
    place.with("s.yaml", &scenario)
}

const ASK_FRONT: &str = "busybox wget -q -O /dev/null http://front/cgi-bin/ask";
const ASK_DB: &str = "busybox nc db 80 </dev/null";
const KILL_DB: &str = "kill: {target: db, restart_after: 3s}";

#[cfg_attr(feature = "all-tests", test)]
fn a_peer_passes_a_fault_on_only_if_its_own_call_has_just_met_it() {
    let exits_on_error = format!("while {ASK_FRONT}; do sleep 0.5; done; exit 1");
    let exits_anyway =
        |seconds: u32| format!("for round in $$(seq {seconds}); do {ASK_FRONT} || true; sleep 1; done; exit 3");

    for (app, front_asks, code) in [
        (exits_on_error, ASK_DB, 0),
        (exits_anyway(4), "true", 15),
        (exits_anyway(4), "busybox nc app 80 </dev/null", 15),
        (exits_anyway(25), ASK_DB, 15),
        (format!("{ASK_FRONT}; sleep 6; busybox nc front 80 </dev/null; exit 3"), ASK_DB, 15),
    ] {
        chain(&app, front_asks, SERVER, KILL_DB).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stalled_disk_explains_only_an_exit_that_has_waited_for_it() {
    let impatient =
        |ask: &str| format!("for round in 1 2 3 4 5 6; do timeout 1 {ask} || exit 1; sleep 0.5; done; exit 3");
    let writes = format!("while true; do echo >/file; sync; sleep 0.5; done & {SERVER}");

    for (ask, front_asks, stalled, code) in
        [(ASK_FRONT, "echo >/file && sync", "front", 0), (ASK_DB, "true", "db", 15), (ASK_FRONT, "sleep 0.3", "db", 15)]
    {
        let stall = format!("disk_stall: {{target: {stalled}, for: 10s}}");
        chain(&impatient(ask), front_asks, &writes, &stall).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_server_is_down_until_it_listens_again() {
    let starts_slowly = format!("test -e /again && sleep 30; touch /again; {SERVER}");

    for (pause, code) in [(25, 0), (55, 15)] {
        let app = format!("sleep {pause}; {ASK_DB} || true; exit 1");
        chain(&app, "true", &starts_slowly, KILL_DB).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_connection_that_has_survived_a_fault_explains_no_later_exit() {
    let ships_logs = "for round in $$(seq 40); do echo line; sleep 1; done | timeout 35 busybox nc db 80 || exit 1";
    let collects = "busybox nc -ll -p 80 -e sh -c 'cat >/dev/null'";
    let waits = "(echo ask; sleep 99) | timeout 35 busybox nc db 80 || kill -USR1 $$$$";

    chain(ships_logs, "true", collects, "freeze: {target: db, for: 3s}").exits(15, "run s.yaml");

    // After a silent kill, the answer to an old request never comes.
    let gives_up = format!("trap 'exit 1' USR1; {waits}");
    chain(&gives_up, "true", collects, "silent_kill: {target: db, for: 3s}").exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_child_that_crashes_with_its_peer_must_start_again() {
    let worker = |last_words: &str, rounds: u32| {
        format!(
            "sh -c 'for round in $$(seq {rounds}); do {ASK_DB} || {{ printf \"{last_words}\" >&2; exit 2; }}; sleep 1; done'"
        )
    };
    let panics = worker("panic: closed\\n", 999);
    let raises = worker("Exception in thread \\\"main\\\" java.net.ConnectException\\n", 999);
    let respawns = |worker: &str| format!("while true; do {worker} || true; sleep 4; done");

    for (app, code) in [
        (respawns(&panics), 0),
        (respawns(&raises), 0),
        (format!("while true; do {} || true; sleep 35; done", worker("panic: closed\\n", 4)), 0),
        (format!("{panics} & sleep 999"), 15),
        (format!("{raises} & sleep 999"), 15),
        (format!("{panics} & {}", respawns(&worker("panic: closed\\n", 998))), 15),
    ] {
        chain(&app, "true", SERVER, KILL_DB).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pod_may_exit_only_while_a_fault_holds_its_own_peer_down() {
    let pod = |name: &str, script: &str| {
        let container = serde_json::json!({"name": name, "image": "box", "args": [script]});
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}, labels: {{app: {name}}}}}, spec: {{containers: [{container}]}}}}"
        )
    };
    let service =
        "{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [port: 80]}}";

    for (end, code, want) in [("exit 1", 0, "while a peer was down"), ("exit 139", 15, "exit status 139")] {
        let manifests = [service.into(), pod("db", SERVER), pod("app", &application(end))].join("\n---\n");
        let place = pods("steps: [wait: 4s, kill: {target: db, restart_after: 1s}]", &manifests);

        assert_has(&place.exits(code, "run s.yaml"), &[want]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn out_of_memory_kills_the_largest_process_and_excuses_no_crash_of_its_parent() {
    let large_child = "sh -c 'large=$(head -c 3000000 /dev/zero | tr \"\\0\" a); sleep 999; true'";

    for (afterwards, code, want) in [
        ("exit 1", 0, "after `out_of_memory`"),
        ("kill -SEGV $$", 15, "signal 11"),
        ("touch /torn; exit 1", 15, "exit status 4"),
    ] {
        let script = format!("test -e /torn && rm /torn && exit 4; {large_child}; {afterwards}");
        let command = serde_json::json!(["sh", "-c", script]);
        let place = Place::new(&format!(
            "name: s\nimage: {{packages: [dash]}}\nservers: [{{hosts: [db], command: {command}}}]\nfor: 5s\n\
             steps: [wait: 2s, out_of_memory: db]\nchecks: [{{hosts: [client], command: ['true']}}]"
        ));

        assert_has(&place.exits(code, "run s.yaml"), &[want]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_with_strict_files_and_a_crash_after_a_sync_replays() {
    let told = Place::new(include_str!("plan-6.yaml")).exits(15, "run s.yaml");
    assert_has(&told, &["Permission denied", "replay: the same failure"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_replica_of_redis_may_stop_when_its_disk_is_full() {
    let redis = "redis-server, --protected-mode, 'no', --appendonly, 'yes', --repl-diskless-sync-delay, '0'";
    let place = Place::new(&format!(
        "name: s\nimage: {{paths: [/usr/bin/redis-server]}}\nservers:\n\
         - {{hosts: [db], command: [{redis}], directory: /data}}\n\
         - {{hosts: [copy], command: [{redis}, --replicaof, db, '6379'], directory: /data}}\n\
         workloads: [{{hosts: [db, copy], redis: {{}}}}]\nfor: 5s\n\
         steps: [wait: 2s, disk_full: {{target: copy, for: 2s, free: 0}}]"
    ));

    assert_has(&place.exits(0, "run s.yaml"), &["exit tolerated after a disk error"]);
}
