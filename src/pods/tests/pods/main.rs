//! A small server as a StatefulSet: what its pods get, and what the cluster's faults do to them.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::unwrap_used,
    reason = "guests are ordinary programs"
)]

mod documented_names;
mod executables;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::time::Duration;

use stormglass_pods::guest::{self, seeds};
use stormglass_pods::{Cluster, Kind, Sim};

const SEC: Duration = Duration::from_secs(1);

const MANIFEST: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {greeting: hello}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: web}
spec:
  serviceName: web
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: example/web:1
          args: [--verbose]
          env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
          readinessProbe: {httpGet: {path: /ready, port: 80}, periodSeconds: 1}
          volumeMounts:
            - {name: data, mountPath: /var/lib/web}
            - {name: scratch, mountPath: /scratch}
            - {name: config, mountPath: /etc/web}
      volumes: [{name: scratch, emptyDir: {}}, {name: config, configMap: {name: web}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

/// Counts its starts on its claim, its `emptyDir` and its root, and tells each caller about itself.
fn serve() -> io::Result<()> {
    let count = |directory: &str| -> io::Result<u64> {
        let mut file = File::options().append(true).create(true).open(format!("{directory}/starts"))?;
        file.write_all(b"x").and_then(|()| file.sync_all()).and_then(|()| File::open(directory)?.sync_all())?;
        Ok(file.metadata()?.len())
    };
    let starts = [count("/var/lib/web")?, count("/scratch")?, count("/tmp")?];
    let (name, node) = (std::env::var("HOSTNAME").unwrap(), std::env::var("NODE").unwrap());
    let (args, greeting) = (std::env::args().skip(1).collect::<String>(), fs::read_to_string("/etc/web/greeting")?);
    for mut stream in TcpListener::bind("0.0.0.0:80")?.incoming().flatten() {
        BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
        let peers = "web:80".to_socket_addrs().map_or(0, Iterator::count);
        let _ = stream
            .write_all(format!("HTTP/1.1 200 OK\r\n\r\n{name} {args} {greeting} {peers};{starts:?};{node}").as_bytes());
    }
    Ok(())
}

/// What `web-0` tells: its settings, its starts and its node; and its address.
fn ask(sim: &Sim) -> [String; 4] {
    let ask_web_0 = |()| {
        let (mut stream, mut answer) =
            (TcpStream::connect("web-0.web.default.svc.cluster.local:80").unwrap(), String::new());
        let address = stream.peer_addr().unwrap();
        stream.write_all(b"\r\n").and_then(|()| stream.read_to_string(&mut answer)).unwrap();
        let answer = format!("{};{address}", answer.rsplit('\n').next().unwrap());
        answer.split(';').map(String::from).collect::<Vec<_>>().try_into().unwrap()
    };
    guest::call(sim, ask_web_0, ())
}

fn deployed<'s>(sim: &'s Sim, manifest: &str) -> Cluster<'s> {
    let cluster = Cluster::new(sim, 3);
    cluster.register("example/web", serve);
    cluster.apply(manifest);
    settle(sim, &cluster, 1);
    cluster
}

fn settle(sim: &Sim, cluster: &Cluster<'_>, seconds: u32) {
    sim.run_for(seconds * SEC);
    cluster.kubectl("rollout status statefulset/web --timeout=20m").unwrap();
    sim.run_for(2 * SEC);
}

#[test]
fn written_steps_move_a_pod_and_take_its_volume_back() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim, MANIFEST);
        let [_, _, first_node, _] = ask(sim);
        let after = |steps: &str| {
            cluster.steps(steps);
            settle(sim, &cluster, 10);
            ask(sim)
        };

        let [_, starts, node, _] = after("[snapshot_volumes: {target: web-0, name: nightly}, taint: web-0]");
        assert!(node != first_node && starts.starts_with("[2,"), "{starts} on {node}");

        let [_, starts, ..] = after("[restore_volumes: {target: web-0, name: nightly}]");
        assert!(starts.starts_with("[2, 2,"), "{starts}");

        let [_, starts, ..] = after("[restore_volumes: {target: web-0, name: empty}]");
        assert!(starts.starts_with("[1, 3,"), "{starts}");
    });
}

#[test]
fn each_fault_keeps_what_kubernetes_keeps() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim, MANIFEST);
        let mut before = ask(sim);
        assert_eq!(before[..2], ["web-0 --verbose hello 2", "[1, 1, 1]"]);
        // The starts on claim, emptyDir and root; whether the node must change, and whether the address does.
        type Inject = fn(&Sim, &Cluster<'_>, &str);
        let faults: [(Inject, &str, bool, bool); 7] = [
            (|sim, _, _| sim.kill("web-0").end(), "[2, 2, 1]", false, false),
            (|sim, _, node| sim.power_loss(node).lasts(SEC), "[3, 3, 1]", false, true),
            (|_, cluster, _| cluster.delete_pod("web-0"), "[4, 1, 1]", false, true),
            (|_, cluster, node| cluster.drain(node).lasts(20 * SEC), "[5, 1, 1]", true, true),
            (|_, cluster, node| cluster.taint(node).lasts(20 * SEC), "[6, 1, 1]", true, true),
            (|_, cluster, _| cluster.rolling_update("statefulset/web"), "[7, 1, 1]", false, true),
            (
                |sim, cluster, _| {
                    cluster.restore_volumes("web-0").lasts(10 * SEC);
                    sim.kill("web-0").end();
                },
                "[8, 3, 1]",
                false,
                false,
            ),
        ];
        for (inject, starts, moves, readdressed) in faults {
            inject(sim, &cluster, &before[2]);
            settle(sim, &cluster, 30);
            let after = ask(sim);
            assert!(after[1] == starts && (!moves || after[2] != before[2]), "{before:?} {after:?} {starts}");
            assert_eq!(after[3] != before[3], readdressed, "{starts}");
            before = after;
        }
    });
}

/// It takes a refusal for the death of its peer, which never dies here.
fn trusts_refusals() -> io::Result<()> {
    std::thread::spawn(serve);

    loop {
        for address in "web:80".to_socket_addrs().into_iter().flatten() {
            let error = TcpStream::connect_timeout(&address, SEC).err().map(|error| error.kind());
            assert_ne!(error, Some(io::ErrorKind::ConnectionRefused), "a peer has refused");
        }
        std::thread::sleep(SEC);
    }
}

#[test]
fn some_partitions_of_pods_refuse() {
    seeds(0..20).shrink_for(Duration::ZERO).catch_failure("a peer has refused", |sim| {
        let cluster = Cluster::new(sim, 3);
        cluster.register("example/web", trusts_refusals);
        cluster.apply(MANIFEST);
        settle(sim, &cluster, 1);

        cluster.storm_named(&["partition", "reset_connections"], 30 * SEC);
        sim.run_for(30 * SEC);
    });
}

#[test]
fn the_set_comes_back_after_a_storm() {
    seeds(0..3).run(|sim| {
        let cluster = deployed(sim, MANIFEST);
        cluster.storm(60 * SEC);
        cluster.storm_of(&[Kind::RestoreVolumes], 60 * SEC);
        settle(sim, &cluster, 70);
        assert_eq!(ask(sim)[0], "web-0 --verbose hello 2");
        assert!(!cluster.kubectl("get nodes").unwrap().contains("SchedulingDisabled"));
    });
}

#[test]
fn a_container_that_fails_fails_the_test() {
    seeds(0..1).catch_failure("os-code-kind-notfound", |sim| {
        drop(deployed(sim, &MANIFEST.replace("greeting: hello", "other: key")))
    });
}

/// Asserts that the manifest with one text replaced is refused with these words.
fn refuses(old: &str, new: &str, words: &str) {
    let test = || seeds(0..1).run(|sim| drop(deployed(sim, &MANIFEST.replace(old, new))));
    let panic = std::panic::catch_unwind(test).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains(words), "{:?}", panic.downcast_ref::<String>());
    // The child process of the seed fails as usual.
    assert!(std::env::var("STORMGLASS_ANSWER").is_err());
}

#[test]
fn a_custom_resource_is_refused() {
    refuses("v1\nkind: ConfigMap", "example.org/v1\nkind: Widget", "not custom resources");
}

#[test]
fn an_unknown_image_is_refused() {
    refuses("example/web:1", "busybox", "register it with `cluster.register`");
}

#[test]
fn an_exec_probe_of_a_rust_function_is_refused() {
    refuses("httpGet: {path: /ready, port: 80}", "exec: {command: [cat]}", "runs `cat` in a container");
}

const FRONT: &str = "{apiVersion: v1, kind: Service, metadata: {name: front}, spec: {selector: {app: web}, ports: [{port: 8, targetPort: 80}]}}";

/// The pods that answer some calls to an address.
fn answering(sim: &Sim, address: &str) -> Vec<String> {
    let call = |address: String| {
        let ask = || {
            let (address, mut answer) = (address.to_socket_addrs().ok()?.next()?, String::new());
            let mut stream = TcpStream::connect_timeout(&address, SEC).ok()?;
            stream.write_all(b"\r\n").and_then(|()| stream.read_to_string(&mut answer)).ok()?;
            Some(answer.rsplit('\n').next()?.split(' ').next()?.to_owned())
        };
        Vec::from_iter((0..16).filter_map(|_| ask()).collect::<std::collections::BTreeSet<_>>())
    };
    guest::call(sim, call, address.to_owned())
}

#[test]
fn a_service_translates_its_port_and_drops_the_pods_of_an_isolated_node() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim, &format!("{MANIFEST}---\n{FRONT}"));
        assert_eq!(answering(sim, "front.default:8"), ["web-0", "web-1"]);
        assert_eq!(answering(sim, "front.default:80"), [""; 0]);
        let fault = sim.isolate(&ask(sim)[2]);
        assert_eq!(answering(sim, "web-0.web.default:80"), [""; 0]);
        assert_eq!(answering(sim, "front.default:8"), ["web-1"]);
        fault.end();
        settle(sim, &cluster, 20);
        assert_eq!(answering(sim, "front.default:8"), ["web-0", "web-1"]);
    });
}

#[test]
fn a_network_policy_stops_connections_but_not_probes() {
    seeds(0..1).run(|sim| {
        let policy = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: web}, spec: {podSelector: {}, ingress: [{ports: [{port: 81}]}]}}";
        let cluster = deployed(sim, &format!("{MANIFEST}---\n{policy}"));
        assert_eq!(answering(sim, "web-0.web.default:80"), [""; 0]);
        cluster.apply(&policy.replace("81", "80"));
        sim.run_for(SEC);
        assert_eq!(answering(sim, "web-0.web.default:80"), ["web-0"]);
    });
}

#[test]
fn server_side_apply_is_refused() {
    seeds(0..1).run(|sim| {
        let refusal = Cluster::new(sim, 1).kubectl("apply --server-side -f web.yaml").unwrap_err();
        assert!(refusal.contains("--server-side"), "{refusal}");
    });
}

/// A Deployment of one pod with these containers.
fn deployment(containers: &str) -> String {
    let pod = format!(
        "{{metadata: {{labels: {{app: a}}}}, spec: {{terminationGracePeriodSeconds: 1, containers: {containers}}}}}"
    );
    let spec = format!("{{selector: {{matchLabels: {{app: a}}}}, template: {pod}}}");
    format!("{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: a}}, spec: {spec}}}")
}

#[test]
fn a_storm_also_deletes_the_pods_that_replace_others() {
    seeds(0..8).shrink_for(Duration::ZERO).catch_failure("a fourth start", |sim| {
        let cluster = Cluster::new(sim, 1);
        cluster.register("counter", || {
            let starts = guest::recall("starts").unwrap_or(0) + 1;
            guest::remember("starts", &starts);
            assert!(starts < 4, "a fourth start");
            std::thread::park();
        });
        cluster.apply(&deployment("[{name: a, image: counter}]"));
        sim.run_for(15 * SEC);
        cluster.storm_of(&[Kind::DeletePod], 60 * SEC);
        sim.run_for(60 * SEC);
    });
}

/// The pods have no connections to each other, and a test whose storms have no effect fails.
#[test]
fn link_faults_reach_a_call() {
    // The server answers after an empty line.
    let keep_asking = |()| {
        for _ in 0..60 {
            let stream = TcpStream::connect("web-0.web.default.svc.cluster.local:80");
            std::thread::sleep(SEC / 2);
            let _ = stream.and_then(|mut stream| stream.write_all(b"\r\n"));
        }
    };

    for (replicas, kind) in [(1, "reset_connections"), (2, "reset_connections"), (1, "partition")] {
        seeds(0..3).run(|sim| {
            let cluster = deployed(sim, &MANIFEST.replace("replicas: 2", &format!("replicas: {replicas}")));
            cluster.storm_named(&[kind], 30 * SEC);
            guest::call(sim, keep_asking, ());
        });
    }
}

#[test]
fn only_the_image_that_may_crash_does() {
    let with = |sim: &Sim, excused: &str| {
        let cluster = Cluster::new(sim, 1);
        cluster.register("quiet", std::thread::park);
        cluster.register("buggy", || drop((std::thread::spawn(|| panic!("a bug")), std::thread::park())));
        cluster.may_crash(excused);
        cluster.apply(&deployment("[{name: a, image: quiet}, {name: b, image: buggy}]"));
        sim.run_for(20 * SEC);
    };
    seeds(0..1).run(|sim| with(sim, "buggy"));
    seeds(0..1).catch_failure("a bug", |sim| with(sim, "quiet"));
}

/// The set `web`, whose containers keep writing to their claim and give up at the first error.
fn writers(sim: &Sim, image: fn()) -> Cluster<'_> {
    let cluster = Cluster::new(sim, 2);
    cluster.register("example/web", image);
    cluster.apply(&MANIFEST.replace("readinessProbe: {httpGet: {path: /ready, port: 80}, periodSeconds: 1}", ""));
    settle(sim, &cluster, 1);
    cluster
}

fn write_claim() -> io::Result<()> {
    loop {
        fs::write("/var/lib/web/file", "x")?;
        std::thread::sleep(SEC / 4);
    }
}

#[test]
fn a_disk_fault_reaches_a_claim_and_excuses_only_its_own_error() {
    let storm = |sim: &Sim, image| {
        writers(sim, image).storm_named(&["disk_read_only"], 30 * SEC);
        sim.run_for(40 * SEC);
    };
    seeds(0..2).run(|sim| storm(sim, || write_claim().unwrap()));
    seeds(0..2)
        .shrink_for(Duration::ZERO)
        .catch_failure("a bug", |sim| storm(sim, || assert!(write_claim().is_ok(), "a bug")));
}

#[test]
fn a_container_has_no_excuse_in_the_disk_error_of_another() {
    seeds(0..3).shrink_for(Duration::ZERO).catch_failure("exit status 7", |sim| {
        let cluster = Cluster::new(sim, 1);
        cluster.register("writer", || {
            while guest::recall::<bool>("failed").is_none() {
                std::thread::sleep(SEC / 4);
                fs::write("/file", "x").unwrap_or_else(|_| guest::remember("failed", &true));
            }
            std::thread::park();
        });
        cluster.register("buggy", || {
            while guest::recall::<bool>("failed").is_none() {
                std::thread::sleep(SEC / 4);
            }
            std::process::ExitCode::from(7)
        });
        cluster.apply(&deployment("[{name: a, image: writer}, {name: b, image: buggy}]"));
        sim.run_for(20 * SEC);
        cluster.storm_named(&["disk_read_only"], 30 * SEC);
        while guest::recall::<bool>("failed").is_none() && sim.now() < 50 * SEC {
            sim.run_for(SEC / 4);
        }
        // Within the time in which an exit code is excused.
        sim.run_for(SEC);
    });
}

#[test]
fn the_set_comes_back_after_every_fault_of_the_registry() {
    let kinds: Vec<&str> = guest::lab::harness::inject::kinds::REGISTRY.iter().map(|kind| kind.name).collect();
    seeds(0..3).run(|sim| {
        let cluster = deployed(sim, MANIFEST);
        cluster.storm_named(&kinds, 60 * SEC);
        cluster.full_storm(60 * SEC);
        settle(sim, &cluster, 70);
        assert_eq!(ask(sim)[0], "web-0 --verbose hello 2");
    });
}

#[test]
fn kubectl_sets_an_image_and_reads_an_octal_mode() {
    seeds(0..1).run(|sim| {
        let cluster =
            deployed(sim, &MANIFEST.replace("configMap: {name: web}", "configMap: {name: web, defaultMode: 0755}"));
        let set = |image: &str| cluster.kubectl(&format!("set image statefulset/web {image}"));
        assert_eq!(set("web=example/web:1").as_deref(), Ok(""));
        assert!(set("db=example/web:2").unwrap_err().contains("unable to find container named \"db\""));
        assert_eq!(set("*=example/web:2").as_deref(), Ok("statefulset.apps/web image updated\n"));
        settle(sim, &cluster, 10);
        let pod = cluster.kubectl("get pod web-0 -o yaml").unwrap();
        assert!(pod.contains("example/web:2") && pod.contains("defaultMode: 493"), "{pod}");
    });
}
