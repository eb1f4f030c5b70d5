//! What a container sees, by the rules of Docker and of the kubelet.

use super::{Place, assert_has};

const BUSYBOX: &str = "images: {box: {packages: [busybox], entrypoint: [sh, -ec], users: [shop]}}";

pub fn services(scenario: &str, compose: &str) -> Place {
    Place::new(&format!("name: s\ncompose: c.yaml\n{BUSYBOX}\nfor: 5s\n{scenario}")).with("c.yaml", compose)
}

pub fn pods(scenario: &str, manifests: &str) -> Place {
    Place::new(&format!("name: s\nmanifests: m.yaml\nnodes: 1\n{BUSYBOX}\nfor: 5s\n{scenario}"))
        .with("m.yaml", manifests)
}

/// A check in the container `app`, whose failure shows the line that has failed.
fn check(script: &str) -> String {
    format!("checks: [{{hosts: [app], command: [sh, -exc, {}]}}]\n", serde_json::json!(script))
}

#[cfg_attr(feature = "all-tests", test)]
fn a_service_sees_its_limits_its_groups_and_its_memory_mounts() {
    let compose = r#"
services:
  app:
    image: box
    command: ["test ! -e /dev/shm/old; touch /dev/shm/old; test -t 0; sleep 999"]
    user: "1000"
    group_add: ["77"]
    tty: true
    mem_limit: 64m
    shm_size: 1m
    ulimits: {nofile: {soft: 500, hard: 600}}
    tmpfs: ["/run/own:mode=700,uid=1000"]
    deploy: {resources: {limits: {cpus: "0.5", pids: 30}}}
"#;
    let script = r#"
cd /sys/fs/cgroup
test "$(cat memory.max cpu.max pids.max | busybox xargs)" = "67108864 50000 100000 30"
test "$(id -G) $(ulimit -n) $(stat -c %a,%u /run/own)" = "0 77 500 700,1000"
test -e /.dockerenv
grep 'nameserver 127.0.0.11' /etc/resolv.conf
if head -c 2000000 /dev/zero >/dev/shm/large; then exit 1; fi"#;

    let scenario = format!("strict_files: true\nsteps: [kill: {{target: app, restart_after: 1s}}]\n{}", check(script));
    services(&scenario, compose).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_name_resolves_only_on_its_network_and_only_while_its_container_runs() {
    let compose = r#"
services:
  app: {image: box, command: [sleep 999], networks: [front]}
  near: {image: box, command: [sleep 999], networks: {front: , back: {aliases: [hidden]}}}
  far: {image: box, command: [sleep 999], networks: [back]}
  done: {image: box, command: [exit 0], networks: [front]}
networks: {front: , back: }
"#;
    let script = "getent hosts near; for name in hidden far done; do if getent hosts $name; then exit 1; fi; done";
    services(&format!("jobs: [done]\n{}", check(script)), compose).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_service_shares_the_network_of_another_also_after_a_power_loss() {
    let compose = r#"
services:
  db: {image: box, command: ["echo ok >/tmp/index.html; exec busybox httpd -f -p 127.0.0.1:80 -h /tmp"]}
  app: {image: box, command: [sleep 999], network_mode: "service:db"}
"#;
    let steps = "steps: [power_loss: {target: db, restart_after: 1s}]\n";
    let script = "test $(hostname) = db; busybox wget -qO- http://127.0.0.1/";
    services(&format!("{steps}{}", check(script)), compose).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn permissions_refuse_with_the_key_and_warn_without_it() {
    let compose =
        r#"services: {app: {image: box, user: shop, command: ["echo >/data/a; sleep 999"], volumes: [/data]}}"#;

    assert_has(&services("strict_files: true", compose).exits(15, "run s.yaml"), &["Permission denied"]);
    assert_has(&services("", compose).exits(0, "run s.yaml"), &["Linux would not let the user", "strict_files"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pod_gets_its_group_its_fields_and_a_formatted_claim() {
    let manifests = r#"
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: my-db}, spec: {ports: [port: 5432]}}
---
apiVersion: v1
kind: Pod
metadata: {name: app, labels: {tier: front}}
spec:
  securityContext: {runAsUser: 1001, runAsGroup: 1002, fsGroup: 2000}
  hostAliases: [{ip: 10.9.9.9, hostnames: [legacy]}]
  containers:
    - name: app
      image: box
      args: [sleep 9999]
      resources: {limits: {memory: 128Mi, ephemeral-storage: 1Gi}}
      env: [{name: MIB, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}]
      volumeMounts: [{name: data, mountPath: /data}, {name: info, mountPath: /info}]
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data}}
    - {name: info, downwardAPI: {items: [{path: labels, fieldRef: {fieldPath: metadata.labels}}]}}
"#;
    let script = r#"
touch /data/new
test "$(id -G) $(stat -c %g /data/new) $MIB $MY_DB_SERVICE_PORT" = "1002 2000 2000 128 5432"
test -d /data/lost+found
test $(cat /sys/fs/cgroup/memory.max) = 134217728
grep 'tier="front"' /info/labels
getent hosts legacy"#;

    let told = pods(&format!("strict_files: true\n{}", check(script)), manifests).exits(0, "run s.yaml");
    assert_has(&told, &["`limits.ephemeral-storage` has no effect"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_repeated_key_warns_and_no_probe_runs_during_a_hook() {
    let manifests = r#"
apiVersion: v1
kind: Pod
metadata: {name: app}
spec:
  containers:
    - name: app
      image: box
      args: [exit 1]
      args: [sleep 9999]
      lifecycle: {postStart: {exec: {command: [sh, -c, sleep 5; touch /made]}}}
      livenessProbe: {exec: {command: [cat, /made]}, periodSeconds: 1, failureThreshold: 1}
"#;
    let told = pods("", manifests).exits(0, "run s.yaml");

    assert_has(&told, &["m.yaml:10: `args` is set in line 9 already"]);
    assert!(!told.contains("liveness"), "{told}");
}

#[cfg_attr(feature = "all-tests", test)]
fn new_lists_all_refusals_with_their_lines() {
    let manifests = "apiVersion: v1\nkind: Pod\nmetadata: {name: app}\nspec:\n  hostNetwrok: true\n  containers:\n    \
                     - name: app\n      image: box\n      comand: [a]\n---\n{apiVersion: a.io/v1, kind: Thing, metadata: {name: b}}";
    let compose =
        "services:\n  a:\n    image: box\n    comand: a\n    network_mode: host\n  b:\n    image: box\n    gpus: all";
    let place = Place::new("").with("m.yaml", manifests).with("c.yaml", compose);

    assert_has(&place.exits(2, "new a --from m.yaml"), &["m.yaml:5: ", "m.yaml:9: ", "m.yaml:11: "]);
    assert_has(&place.exits(2, "new a --from c.yaml"), &["c.yaml:4: ", "c.yaml:5: ", "c.yaml:8: "]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_mask_covers_mounted_passwords_and_spares_plain_settings() {
    let compose = r#"
services:
  app: {image: box, command: ["cat /conf/deep/app.conf; echo at $$PORT $$DIR $$WORD; sleep 999"], env_file: e, volumes: ["./conf:/conf"]}
"#;
    let place = services("", compose).with("e", "PORT=5432\nDIR=/data\nWORD=hunter-a");
    let place = place.with("conf/deep/app.conf", "requirepass hunter-b\n");
    place.exits(0, "run s.yaml --trace trace");

    assert_has(&place.read("trace"), &["at 5432 /data ${WORD}", "requirepass ${PASSWORD}"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_sweep_leaves_no_mounted_file_in_the_cache() {
    let compose = "services: {app: {image: box, command: [grep hunter /key; sleep 999], volumes: ['./key:/key:ro']}}";
    let place = services("", compose).with("key", "hunter-in-a-file");
    let mut sweep = place.command("run s.yaml --seeds 0..2");
    sweep.env("STORMGLASS_CACHE", place.0.path().join("cache"));
    Place::ends(0, sweep);

    let cache_has = |text: &str| {
        let search = std::process::Command::new("grep").args(["-rqF", text, "cache"]).current_dir(&place.0).status();
        search.unwrap().success()
    };
    assert!(cache_has("BusyBox") && !cache_has("hunter-in-a-file"));
}

/// `app` writes a file to a volume that `backup` reads. `SYNC` stands for what follows that write.
const SHARED_VOLUME: &str = "
services:
  app:
    image: box
    command: ['test -e /started || { touch /started; sync; sleep 2; echo kept >/data/a; SYNC; }; sleep 999']
    volumes: [data:/data]
  backup: {image: box, command: [echo >>/starts; sync /starts /; sleep 999], volumes: ['data:/data:ro']}
volumes: {data: }
";

#[cfg_attr(feature = "all-tests", test)]
fn a_power_loss_hits_a_shared_volume_and_stops_its_readers_only_if_it_has_unsynced_changes() {
    let scenario = |target: &str, starts: u32| {
        let steps = format!("steps: [{{wait: 3s}}, {{power_loss: {{target: {target}, restart_after: 1s}}}}]");
        let of_backup = format!("{{hosts: [backup], command: [sh, -c, 'test $(wc -l </starts) = {starts}']}}");
        format!("{steps}\nchecks: [{of_backup}, {{hosts: [app], command: [grep, kept, /data/a]}}]")
    };
    let unsynced = SHARED_VOLUME.replace("SYNC", "true");

    assert_has(&services(&scenario("app", 2), &unsynced).exits(10, "run s.yaml --seeds 0..8"), &["grep"]);
    services(&scenario("app", 1), &SHARED_VOLUME.replace("SYNC", "sync")).exits(0, "run s.yaml --seeds 0..8");
    services(&scenario("backup", 2), &unsynced).exits(0, "run s.yaml --seeds 0..8");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_disk_fault_hits_a_shared_volume() {
    let compose = "
services:
  app: {image: box, command: ['sleep 4; touch /data/a || touch /refused; sleep 999'], volumes: [data:/data]}
  other: {image: box, command: [sleep 999], volumes: [data:/data]}
volumes: {data: }
";
    let steps = "steps: [{wait: 1s}, {disk_read_only: {target: other, for: 3s}}]\n";
    services(&(check("test -e /refused") + steps), compose).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn nested_bind_mounts_share_their_files_and_each_has_its_own_user() {
    let compose = "
services:
  inner: {image: box, user: '999', command: [echo new >>/data/a; sleep 999], volumes: [./all/data:/data]}
  app: {image: box, user: '1000', command: [touch /all/b; sleep 999], volumes: [./all:/all]}
";
    let script =
        "grep old /all/data/a; grep new /all/data/a; test $(stat -c %u /all)/$(stat -c %u /all/data/a) = 1000/999";
    services(&check(script), compose).with("all/data/a", "old\n").exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_tcp_sysctls_of_a_service_end_its_dead_connections() {
    const CLIENT: &str = r#"
import socket, time
time.sleep(1)
idle, busy = socket.create_connection(("db", 1)), socket.create_connection(("db", 1))
idle.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
time.sleep(4)
busy.send(b"x")
for wait in [lambda: idle.recv(1), lambda: busy.recv(1), lambda: socket.create_connection(("db", 1))]:
    try:
        wait()
    except TimeoutError:
        open("/timeouts", "a").write(f"{time.monotonic()}\n")
time.sleep(999)
"#;
    let scenario = "
name: s
compose: c.yaml
images: {box: {packages: {python3: [/usr/bin/python3, /usr/lib/python3.*]}, entrypoint: [python3, -S]}}
for: 25s
steps: [{wait: 2s}, {partition: {from: app, to: db, for: 20s}}]
checks: [{hosts: [app], command: [python3, -S, -c, 'assert len(list(open(\"/timeouts\"))) == 3']}]
";
    let compose = |sysctls: &str| {
        format!(
            "services:
  db: {{image: box, command: [-c, 'import socket, time; s = socket.create_server((\"\", 1)); time.sleep(999)']}}
  app: {{image: box, command: [/client.py], volumes: ['./client.py:/client.py:ro'], sysctls: [{sysctls}]}}"
        )
    };
    let place = |sysctls: &str| Place::new(scenario).with("client.py", CLIENT).with("c.yaml", &compose(sysctls));

    let names = ["keepalive_time", "keepalive_intvl", "keepalive_probes", "retries2", "syn_retries"];
    let short = names.map(|name| format!("net.ipv4.tcp_{name}=2")).join(", ");
    assert!(!place(&short).exits(0, "run s.yaml").contains("`sysctls`"));
    assert_has(&place("net.core.somaxconn=9").exits(10, "run s.yaml"), &["without effect: `sysctls`"]);
}
