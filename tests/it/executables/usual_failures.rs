//! The usual failures of an application's dependencies, in `assess` and in a hunt. They need `python3` and `redis-server`.

use std::process::Command;

use serde_json::Value;

use super::applications::{IMAGES, checkout, shop, tests};
use super::{Place, assert_has, program};

/// More services for the compose file of the shop. Sentinel knows the servers by their addresses.
const REPLICAS: &str = "
  replica:
    image: redis
    command: redis-server --protected-mode no --replicaof db 6379
    depends_on: {db: {condition: service_healthy}}
  sentinel:
    image: redis
    command: redis-server /etc/redis/sentinel.conf --sentinel
    volumes: [./redis:/etc/redis]
    depends_on: {db: {condition: service_healthy}}
volumes:";
const SENTINEL: &str = "protected-mode no
sentinel resolve-hostnames yes
sentinel monitor shop db 6379 1
sentinel down-after-milliseconds shop 5000
";

/// A web server of Python, and a client that says how its requests have ended.
const WEB: &str = r#"
name: s
image: {packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}}
servers: [{hosts: [api], command: [python3, -m, http.server, "80", -d, /site]}]
files:
  /site/page: "0123456789"
  /client.py: |
    import http.client, sys, time
    seen = set()
    for _ in range(200):
        time.sleep(0.05)
        connection = http.client.HTTPConnection("api", timeout=3)
        try:
            connection.request("GET", "/page", body="it comes after the headers" if sys.argv[1:] else None)
            answer = connection.getresponse()
            seen.add(f"{answer.status}:{answer.read().decode()}")
        except http.client.IncompleteRead as error:
            seen.add(f"part:{error.partial.decode()}")
        except (OSError, http.client.HTTPException):
            seen.add("none")
        connection.close()
    sys.exit(f"seen {sorted(seen)}")
clients: [{hosts: [client], command: [python3, /client.py]}]
for: 5m
"#;

const ONLY_DATABASE: &str =
    "services: {db: {image: redis, command: redis-server --protected-mode no, ports: ['6379:6379']}}";
const PING: &str = r#"
import socket
connection = socket.create_connection(("localhost", 6379), 2)
connection.sendall(b"PING\r\n")
assert connection.recv(9) == b"+PONG\r\n"
"#;

/// The Service of the database is headless, so its name leads to the address of the pod.
const SHOP_PODS: &str = "
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {clusterIP: None, selector: {app: db}, ports: [port: 6379]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080, targetPort: 80}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec: {containers: [{name: db, image: redis, command: [redis-server, --protected-mode, 'no', --save, '']}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      volumes: [{name: code, configMap: {name: code}}]
      containers:
        - {name: web, image: shop, command: [python3, /app/shop.py, 'BUGS'], volumeMounts: [{name: code, mountPath: /app}]}
";

fn cells_of(printed: &str) -> Vec<Value> {
    let assessment: Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    assessment["configurations"][0]["cells"].as_array().unwrap().clone()
}

/// Has the scenario that `new` writes.
fn replicated_shop(bugs: &str) -> Place {
    let place = checkout(bugs).with("redis/sentinel.conf", SENTINEL);
    let compose = place.read("compose.yaml").replace("\nvolumes:", REPLICAS);
    let place = place.with("compose.yaml", &compose);

    let mut new = place.command("new shop --from compose.yaml --tests");
    new.arg("python3 tests/api.py visit");
    assert_has(&Place::ends(0, new), &["whose role is `primary`"]);

    let scenario = place.read("scenarios/shop.yaml") + IMAGES;
    place.with("scenarios/shop.yaml", &scenario)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_correct_application_recovers_from_each_failure() {
    let place = shop("", &[&tests("visit")]);
    let cells = cells_of(&place.exits(0, "assess s.yaml --format json --quiet"));

    let not_run = cells.iter().filter(|cell| cell["effect"] != "recovered").map(|cell| &cell["failure"]);
    assert_eq!(Vec::from_iter(not_run), ["http-429", "http-503", "primary-crash"], "{cells:#?}");

    // A database that is down must fail the tests, or the cell would prove nothing.
    for cell in cells.iter().filter(|cell| cell["failure"].as_str().unwrap().ends_with("-down")) {
        assert_eq!(cell["has_failed_test"], true, "{cell}");
    }
    assert_has(&place.read("assessment/index.html"), &["hour-down", "empty-volume"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_broken_cell_names_its_cure_and_replays() {
    let place = shop("caches-address", &[&tests("visit")]);
    let told = place.exits(11, "assess s.yaml --only restart,move");
    assert_has(&told, &["move of db: broken until web restarts\n", "run assessment/a/move-db.yaml"]);

    place.exits(11, "run assessment/a/move-db.yaml");
    place.exits(0, "run assessment/a/restart-db.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_outage_is_measured_and_only_that_of_the_first_scenario_has_a_limit() {
    let place = shop("breaks-circuit", &[&tests("visit").replace("10s", "60s")]);
    let quick_compose = place.read("compose.yaml").replace("breaks-circuit", "");
    let quick_scenario = place.read("s.yaml").replace("compose.yaml", "quick-compose.yaml");
    let place = place.with("quick-compose.yaml", &quick_compose).with("quick.yaml", &quick_scenario);

    // The circuit opens for 25 s at some time within the 2 s of the restart.
    let cells = cells_of(&place.exits(0, "assess s.yaml --only restart --format json --quiet"));
    assert!((22_000..32_000).contains(&cells[0]["outage_ms"].as_u64().unwrap()), "{cells:?}");

    let junit = place.exits(11, "assess s.yaml --against quick.yaml --only restart --max-outage 10s --format junit");
    assert_has(&junit, &["<failure", "restart of db", "db B"]);
    place.exits(0, "assess quick.yaml --against s.yaml --only restart --max-outage 10s");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pass_that_waits_has_an_outage_and_one_that_is_only_long_has_none() {
    let limit = "assess s.yaml --only restart --max-outage 5s";
    let patient = tests("visit_patiently").replace("10s", "60s");
    assert_has(&shop("breaks-circuit", &[&patient]).exits(11, limit), &["no test failed", "--max-outage is 5s"]);

    shop("", &[&patient.replace("visit_patiently", "visit_patiently rest")]).exits(0, limit);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_that_falls_between_the_calls_of_a_long_suite_is_prolonged() {
    let long_suite = tests("visit rest").replace("10s", "2m");
    let cells = cells_of(&shop("", &[&long_suite]).exits(0, "assess s.yaml --only silence --format json --quiet"));
    assert_eq!(cells[0]["has_failed_test"], true, "{cells:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn what_cannot_be_assessed_is_refused_and_an_empty_table_is_no_pass() {
    assert_has(&shop("", &[]).exits(2, "assess s.yaml"), &["it has no `tests`"]);

    let place = shop("", &[&tests("visit")]);
    assert_has(&place.exits(2, "assess s.yaml --writes"), &["--writes does not apply"]);
    assert_has(&place.exits(2, "assess s.yaml --only taint"), &["no failure `taint`"]);
    assert_has(&place.exits(13, "assess s.yaml --only primary-crash"), &["it has no replica"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_deposed_primary_stays_down_and_a_client_that_waits_for_it_is_broken() {
    let told = replicated_shop("follows-sentinel").exits(0, "assess shop --only primary-crash");
    assert_has(&told, &[" s after the crash"]);

    let told = replicated_shop("").exits(11, "assess shop --only primary-crash");
    assert_has(&told, &["primary-crash  broken\n"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_hunt_begins_with_a_long_outage_which_no_storm_has() {
    let place = shop("loses-patience", &[&tests("visit"), "storm: {}"]);
    let told = place.exits(11, "hunt s.yaml --seed-base 0 --jobs 1 --until-failures 1");
    assert_has(&told, &["in: minutes-down of db"]);

    let folder = told.lines().find_map(|line| line.split_once(" shrink ")).unwrap().1;
    place.exits(11, &format!("run {folder}/{}.yaml", folder.rsplit_once('/').unwrap().1));
    assert_has(&place.exits(11, "merge failures"), &["1 failed"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_dependency_is_lost_at_a_message_of_the_application_and_not_of_its_health_check() {
    let place = shop("", &[&tests("visit"), "storm: {}"]);
    let variation = r#"{"failure":{"name":"lost-at-message-2","of":"db"}}"#;
    place.exits(0, &format!("run s.yaml --variation {variation} --trace trace"));

    let trace = place.read("trace");
    let (_, recovery) = trace.split_once("fault reset_connections").unwrap();
    let (until_fault, _) = recovery.split_once("fault freeze db").unwrap();
    assert_eq!(until_fault.matches(" web net data db ").count(), 2, "{until_fault}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failing_service_answers_with_a_status_or_with_any_part_of_its_answer() {
    let seen_with = |keys: &str, arguments: &str| {
        let steps = format!("steps: [service_fails: {{target: api, for: 5m, {keys}}}]");
        let scenario = WEB.replace("/client.py]", &format!("/client.py{arguments}]")) + &steps;
        Place::new(&scenario).exits(10, "run s.yaml")
    };

    assert_has(&seen_with("answers: unavailable", ", body"), &["seen ['503:']"]);
    assert_has(&seen_with("answers: throttled, odds: 1/2", ""), &["seen ['200:0123456789', '429:']"]);
    assert_has(&seen_with("answers: truncated, odds: 1/2", ""), &["'200:0123456789'", "'none'", "'part:0123'"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_broken_answer_explains_an_exit_but_no_programming_error() {
    let steps = "steps: [service_fails: {target: db, answers: truncated, for: 4s}]";
    for (bugs, code) in [("exits-on-error", 0), ("exits-on-error divides", 15)] {
        shop(bugs, &[&tests("visit"), steps]).exits(code, "run s.yaml");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_stored_plan_with_a_primary_that_stays_down_replays() {
    let place = replicated_shop("").with("plan.yaml", include_str!("plan-13.yaml"));
    let told = place.exits(11, "run plan.yaml");
    assert_has(&told, &["`primary` went from db to replica", "3 had an effect", "1 deposed server kept down"]);
    assert!(!told.contains("db served again"), "{told}");
}

#[cfg_attr(feature = "all-tests", test)]
fn an_empty_volume_has_lost_everything_and_that_is_no_violation() {
    let notes = "workloads: [{hosts: web, http: {write: {path: /$(KEY), body: $(VALUE)}, read: {path: /$(KEY)}}}]";
    let steps = "steps: [wait: 3s, restore_volumes: {target: db, name: empty}]";
    assert_has(&shop("", &[notes, steps]).exits(20, "run s.yaml"), &["went back to its snapshot at 0.0"]);

    // Without a volume, the data is on the container's own disk.
    let place = shop("", &[notes, &tests("visit")]);
    let compose = place.read("compose.yaml").replace("--dir /data", "--dir /tmp").replace("volumes: [data:/data]", "");
    let told = place.with("compose.yaml", &compose).exits(0, "assess s.yaml --only restart,empty-volume --quiet");
    let rows = Vec::from_iter(told.lines().filter(|line| line.ends_with(", data lost")));
    assert!(matches!(rows[..], [row] if row.contains("empty-volume")), "{told}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_compose_file_of_only_databases_has_dependencies() {
    let place = Place::new("").with("compose.yaml", ONLY_DATABASE).with("tests/ping.py", PING);
    let mut new = place.command("new shop --from compose.yaml --tests");
    new.arg("python3 tests/ping.py");
    Place::ends(0, new);

    let written = place.read("scenarios/shop.yaml");
    assert_has(&written, &[r#"dependencies: ["db"]"#]);
    let scenario = written + IMAGES.replace("shop:", "python:").as_str();
    let place = place.with("scenarios/shop.yaml", &scenario);

    let cells = cells_of(&place.exits(0, "assess shop --only refused --format json --quiet"));
    assert_eq!(cells[0]["has_failed_test"], true, "{cells:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_pods_of_an_application_are_assessed() {
    let assessed = |bugs: &str, code| {
        let code_of_shop = serde_json::json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "code"},
            "data": {"shop.py": include_str!("shop.py")},
        });
        let manifests = format!("{code_of_shop}\n---{}", SHOP_PODS.replace("BUGS", bugs));
        let tests = "tests: {image: shop, copy: [tests], within: 20s, command: python3 tests/api.py visit}";

        let place = Place::new(&format!("name: s\nmanifests: m.yaml\nfor: 5s\ndependencies: [db]\n{tests}{IMAGES}"))
            .with("m.yaml", &manifests)
            .with("tests/api.py", &include_str!("shop_tests.py").replace("localhost", "web"));
        cells_of(
            &place.exits(code, "assess s.yaml --only refused,move,primary-crash,minutes-down --format json --quiet"),
        )
    };
    let effects = |cells: &[Value]| Vec::from_iter(cells.iter().map(|cell| cell["effect"].clone()));

    assert_eq!(effects(&assessed("", 0)), ["recovered", "recovered", "not_run", "recovered"]);
    assert_eq!(effects(&assessed("caches-address", 11)), ["recovered", "failed", "not_run", "recovered"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_pattern_of_a_deployment_stands_for_no_pod_of_one_with_a_longer_name() {
    let deployment = |name: &str| {
        let labels = serde_json::json!({"app": name});
        let pod = serde_json::json!({"containers": [{"name": "main", "image": "box", "args": ["sleep 999"]}]});
        serde_json::json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
        })
    };

    let manifests = format!("{}\n---\n{}", deployment("db"), deployment("db-0"));
    let place = super::containers::pods("steps: [kill: {target: db-*, restart_after: 1s}]", &manifests);
    place.exits(0, "run s.yaml --trace trace");

    let trace = place.read("trace");
    assert!(trace.contains("fault kill db-") && !trace.contains("fault kill db-0-"), "{trace}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_killed_hunt_resumes_within_the_list() {
    let place = shop("loses-patience", &[&tests("visit"), "storm: {}"]);
    let hunt = "hunt s.yaml --seed-base 0 --jobs 1 --until-failures 1";
    let script = format!(
        r#""$0" {hunt} &
        until grep -qs is_usual_failure failures/hunt.jsonl || ! kill -0 $!; do sleep 0.1; done
        kill -KILL $!; wait"#
    );

    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).arg(program().get_program()).current_dir(&place.0);
    Place::ends(0, shell);
    let before = place.read("failures/hunt.jsonl");

    // The third failure of the list shows the bug.
    place.exits(11, hunt);
    let after = place.read("failures/hunt.jsonl");
    assert!(after.starts_with(&before), "{after}");
    assert_eq!(after.matches("is_usual_failure").count(), 3, "{after}");
}

#[test]
fn a_stored_log_with_usual_failures_is_merged() {
    let place = Place::new("").with("old/hunt.jsonl", include_str!("hunt-2.jsonl"));
    assert_has(&place.exits(11, "merge old"), &["1 failed"]);
}
