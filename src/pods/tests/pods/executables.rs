//! Pods of real programs: what each container sees, and what reaches it.

use std::time::Duration;

use stormglass_pods::guest::{Executable, Image, seeds};
use stormglass_pods::{Cluster, Sim};

use crate::SEC;

const MANIFEST: &str = r#"
{apiVersion: v1, kind: ServiceAccount, metadata: {name: app}}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: app}, rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: app}, data: {greeting: hello}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  serviceName: app
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      serviceAccountName: app
      initContainers:
        - {name: init, image: shell, command: [sh, -c, echo init >> /data/log; echo x > /own], volumeMounts: [{name: data, mountPath: /data}]}
        - {name: sidecar, image: shell, restartPolicy: Always}
      containers:
        - name: main
          image: shell
          command: [sh, -c]
          args: ["trap exit TERM; echo $(WORD) starts; sleep 3; : > /tmp/ready; sleep 9999 & wait"]
          env: [{name: WORD, value: main}]
          securityContext: {readOnlyRootFilesystem: true}
          readinessProbe: {exec: {command: [cat, /tmp/ready]}, periodSeconds: 1}
          lifecycle: {preStop: {exec: {command: [sh, -c, echo stop >> /all/log]}}}
          volumeMounts:
            - {name: data, mountPath: /all}
            - {name: data, mountPath: /part, subPath: below}
            - {name: scratch, mountPath: /tmp}
            - {name: config, mountPath: /config}
      volumes: [{name: scratch, emptyDir: {}}, {name: config, configMap: {name: app}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"#;

fn deployed(sim: &Sim) -> Cluster<'_> {
    let (cluster, image) = (Cluster::new(sim, 2), Image::from_paths(["/bin/sh", "/bin/cat", "/bin/sleep"]).unwrap());
    cluster.register_executable("shell", Executable::new(&image, ["sh", "-c", "trap exit TERM; sleep 9999 & wait"]));
    cluster.apply(MANIFEST);
    ready(sim, &cluster, SEC);
    cluster
}

fn ready(sim: &Sim, cluster: &Cluster<'_>, after: Duration) {
    sim.run_for(after);
    cluster.kubectl("rollout status statefulset/app").unwrap();
}

fn exec(cluster: &Cluster<'_>, container: &str, script: &str) -> Result<String, String> {
    cluster.kubectl_args(["exec", "app-0", "-c", container, "--", "sh", "-c", script])
}

#[test]
fn each_container_has_its_own_root_and_mounts() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim);
        assert_eq!(cluster.kubectl("logs app-0 -c main").unwrap(), "main starts\n");
        let script = "echo x > /part/a; cat /all/log /all/below/a /tmp/ready /var/run/secrets/kubernetes.io/serviceaccount/namespace";
        assert_eq!(exec(&cluster, "main", script).unwrap(), "init\nx\ndefault");
        for (container, script, words) in [
            ("main", "cat /own", "No such file"),
            ("main", "cat /data/log", "No such file"),
            ("main", ": > /new", "Read-only file system"),
            ("main", ": > /config/new", "Read-only file system"),
            ("sidecar", "cat /all/log", "No such file"),
            ("sidecar", "exit 3", "exit code 3"),
        ] {
            let error = exec(&cluster, container, script).unwrap_err();
            assert!(error.contains(words), "{script}: {error}");
        }
    });
}

#[test]
fn a_hook_runs_before_the_end_and_a_config_map_changes_in_a_running_container() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim);
        cluster.apply(&MANIFEST.replace("greeting: hello", "greeting: bye"));
        sim.run_for(70 * SEC);
        assert_eq!(exec(&cluster, "main", "cat /config/greeting").unwrap(), "bye");
        cluster.delete_pod("app-0");
        ready(sim, &cluster, 40 * SEC);
        assert_eq!(exec(&cluster, "main", "cat /all/log").unwrap(), "init\nstop\ninit\n");
    });
}

#[test]
fn a_full_disk_reaches_a_claim_and_an_empty_dir() {
    seeds(0..1).run(|sim| {
        let cluster = deployed(sim);
        let fault = sim.disk_full("app-0");
        for directory in ["/all", "/tmp"] {
            assert!(
                exec(&cluster, "main", &format!("cat /bin/sh > {directory}/copy"))
                    .unwrap_err()
                    .contains("No space left")
            );
        }
        fault.end();
        assert_eq!(exec(&cluster, "main", "cat /bin/sh > /all/copy").as_deref(), Ok(""));
    });
}
