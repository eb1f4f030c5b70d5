//! Debian's etcd as a StatefulSet. It needs the packages `etcd-server` and `etcd-client`.
#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#![expect(clippy::expect_used, reason = "a test that cannot go on has failed")]

use std::time::Duration;

use stormglass_pods::Cluster;
use stormglass_pods::guest::{Executable, Image, seeds};

const SEC: Duration = Duration::from_secs(1);

fn image() -> Image {
    Image::from_paths(["/usr/bin/etcd", "/usr/bin/etcdctl"]).expect("apt-get install etcd-server etcd-client")
}

#[test]
fn a_grpc_probe_passes_only_for_a_service_that_is_serving() {
    let image = image();
    seeds(0..1).shrink_for(Duration::ZERO).run(|sim| {
        let cluster = Cluster::new(sim, 1);
        cluster.register_executable("etcd", Executable::new(&image, ["etcd"]));
        for (name, service) in [("known", ""), ("unknown", "other")] {
            cluster.apply(&format!(
                "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: etcd, image: etcd, \
                 command: [etcd, '--listen-client-urls=http://0.0.0.0:2379', '--advertise-client-urls=http://localhost:2379'], \
                 readinessProbe: {{grpc: {{port: 2379, service: '{service}'}}, periodSeconds: 1}}}}]}}}}"
            ));
        }
        sim.run_for(10 * SEC);
        for (pod, ready) in [("known", "1/1"), ("unknown", "0/1")] {
            let line = cluster.kubectl(&format!("get pod {pod}"))?;
            assert!(line.contains(ready) && line.contains("Running"), "{line}");
        }
        Ok::<_, String>(())
    });
}

#[test]
fn it_keeps_its_keys_through_a_taint_a_drain_and_a_restore() {
    let image = image();
    seeds(0..1).shrink_for(Duration::ZERO).run(|sim| {
        let cluster = Cluster::new(sim, 4);
        cluster.register_executable("etcd", Executable::new(&image, ["etcd"]));
        cluster.apply(include_str!("../../../examples/executables/manifests/etcd.yaml"));
        let settle = |seconds: u32| {
            sim.run_for(seconds * SEC);
            cluster.kubectl("rollout status statefulset/etcd").map(|_| sim.run_for(5 * SEC))
        };
        let ask = |pod: &str, words: &str| cluster.kubectl(&format!("exec {pod} -- etcdctl {words}"));
        let put = |key: &str| ask("etcd-2", &format!("--endpoints=etcd-client:80 put {key} {key}"));
        let node = |pod: &str| {
            let line = cluster.kubectl(&format!("get pod {pod} -o wide"))?;
            line.split_whitespace().find(|word| word.starts_with("node-")).map(String::from).ok_or(line.clone())
        };
        settle(1)?;
        put("a")?;

        let old = node("etcd-0")?;
        cluster.taint(&old).lasts(15 * SEC);
        settle(15)?;
        assert_ne!(node("etcd-0")?, old);
        put("b")?;

        let old = node("etcd-1")?;
        cluster.drain(&old).lasts(15 * SEC);
        settle(15)?;
        assert_ne!(node("etcd-1")?, old);
        put("c")?;

        // A member that forgets entries which it has acknowledged makes etcd panic, so all volumes go back together.
        let pods = ["etcd-0", "etcd-1", "etcd-2"];
        let snapshots = pods.map(|pod| cluster.restore_volumes(pod));
        put("d")?;
        snapshots.into_iter().for_each(|snapshot| snapshot.end());
        settle(20)?;
        put("e")?;
        for pod in pods {
            assert_eq!(ask(pod, "get a z --print-value-only")?, "a\nb\nc\ne\n", "{pod}");
        }
        Ok::<_, String>(())
    });
}
