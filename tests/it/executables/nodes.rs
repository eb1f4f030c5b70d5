//! What a storage operator needs of a node: the host network, one file system, bind mounts and CSI plugins.
//!
//! These tests need the Debian packages `busybox`, `bindfs`, `mount` and `python3-grpcio`.

use serde_json::{Value, json};

use super::{Place, assert_has};

const IMAGE: &str = "images: {box: {packages: [busybox], entrypoint: [sh, -ec]}}";

const CSI_SCENARIO: &str = include_str!("../../../examples/csi/csi.yaml");
const CSI_MANIFESTS: &str = include_str!("../../../examples/csi/manifests.yaml");
const CSI_PLUGIN: &str = include_str!("../../../examples/csi/plugin.py");

fn pod(name: &str, node: &str, script: &str) -> Value {
    let container = json!({"name": name, "image": "box", "args": [script], "securityContext": {"privileged": true}});
    let spec = json!({"nodeName": node, "terminationGracePeriodSeconds": 1, "containers": [container]});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

/// A pod on the host network that answers with its hostname.
fn web_server(name: &str, node: &str) -> Value {
    let mut pod = pod(name, node, "hostname >/index.html; exec busybox httpd -f -p 8080 -h /");
    pod["spec"]["hostNetwork"] = json!(true);
    pod
}

/// A pod that has a directory of the first node at `/v`.
fn on_directory(name: &str, directory: &str, propagation: &str) -> Value {
    let mut pod = pod(name, "node-1", "exec sleep 9999");
    pod["spec"]["volumes"] = json!([{"name": "v", "hostPath": {"path": directory, "type": "DirectoryOrCreate"}}]);
    pod["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "v", "mountPath": "/v", "mountPropagation": propagation}]);
    pod
}

/// `checks` are scripts, each with the pod that runs it.
fn cluster(pods: &[Value], steps: &str, checks: &[(&str, &str)]) -> Place {
    let check = |(pod, script): &(&str, &str)| json!({"hosts": [pod], "command": ["sh", "-exc", script]});
    let checks = json!(Vec::from_iter(checks.iter().map(check)));
    let manifests = Vec::from_iter(pods.iter().map(Value::to_string)).join("\n---\n");

    Place::new(&format!(
        "name: s\nmanifests: all.yaml\nnodes: 2\n{IMAGE}\nfor: 20s\nsteps: [{steps}]\nchecks: {checks}"
    ))
    .with("all.yaml", &manifests)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pod_on_the_host_network_serves_at_its_node_and_frees_the_port_when_it_is_killed() {
    let pods = [web_server("a", "node-1"), web_server("b", "node-2"), pod("client", "node-2", "exec sleep 9999")];
    let asks_both = "for node in node-1 node-2; do test $(busybox wget -qO- $node:8080) = $node; done";

    cluster(&pods, "kill: {target: a, restart_after: 1s}", &[("client", asks_both)]).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn two_pods_on_the_host_network_of_one_node_share_its_ports() {
    let pods = [web_server("a", "node-1"), web_server("b", "node-1")];

    let printed = cluster(&pods, "", &[("a", "true")]).exits(11, "run s.yaml");

    assert_has(&printed, &["Address already in use"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_cut_of_a_pod_on_the_host_network_cuts_off_its_node() {
    let pods = [web_server("a", "node-1"), web_server("b", "node-2"), pod("client", "node-2", "exec sleep 9999")];
    let asks = "run: {on: client, command: [sh, -c, 'timeout 2 busybox wget -qO- node-1:8080 || echo cut >/result']}";
    let steps = format!("partition: {{from: a, to: b, for: 10s}}, {asks}");

    cluster(&pods, &steps, &[("client", "test -s /result; busybox wget -qO- node-1:8080")]).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn nested_host_paths_show_the_same_files() {
    let pods = [on_directory("outer", "/srv", "None"), on_directory("inner", "/srv/a/b", "None")];
    let checks = [("inner", "echo 1 >/v/f"), ("outer", "mv /v/a/b/f /v/a/b/g"), ("inner", "test $(cat /v/g) = 1")];

    cluster(&pods, "", &checks).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_bind_mount_reaches_only_the_containers_that_its_propagation_names() {
    let pods = [
        on_directory("shares", "/srv", "Bidirectional"),
        on_directory("follows", "/srv", "HostToContainer"),
        on_directory("private", "/srv", "None"),
    ];
    let checks = [
        ("shares", "mkdir /v/from /v/to /v/own; echo 1 >/v/from/f; busybox mount --bind /v/from /v/to"),
        ("follows", "test -s /v/to/f; busybox mount --bind /v/from /v/own; test -s /v/own/f"),
        ("private", "test ! -e /v/to/f"),
        ("shares", "test ! -e /v/own/f; busybox umount /v/to"),
        ("follows", "test ! -e /v/to/f"),
    ];

    cluster(&pods, "", &checks).exits(0, "run s.yaml");
}

#[cfg_attr(feature = "all-tests", test)]
fn the_end_of_a_pod_does_not_sync_the_disk_of_its_node() {
    let pods = [on_directory("writer", "/srv", "None"), on_directory("other", "/var/log", "None")];
    let steps = "run: {on: writer, command: 'sync; echo 1 >/v/f'}, delete_pod: other, wait: 2500ms, \
                 power_loss: {target: node-1, restart_after: 1s}";
    let place = cluster(&pods, steps, &[("writer", "test -s /v/f")]);

    assert_has(&place.exits(10, "run s.yaml --seeds 0..6"), &["`writer` ended"]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_host_path_leads_through_symbolic_links() {
    let links =
        "mkdir -p /w/data/below /w/links; echo 1 >/w/data/below/f; ln -s b /w/links/a; ln -s ../data /w/links/b";
    let mut pod = on_directory("linked", "/srv", "None");
    pod["spec"]["volumes"] =
        json!([{"name": "v", "hostPath": {"path": "/srv/links/a/below"}}, {"name": "w", "hostPath": {"path": "/srv"}}]);
    pod["spec"]["initContainers"] =
        json!([{"name": "links", "image": "box", "args": [links], "volumeMounts": [{"name": "w", "mountPath": "/w"}]}]);

    cluster(&[pod], "", &[("linked", "test -s /v/f")]).exits(0, "run s.yaml");
}

fn with_plugin(scenario: &str, manifests: &str) -> Place {
    Place::new(scenario).with("manifests.yaml", manifests).with("plugin.py", CSI_PLUGIN)
}

#[cfg_attr(feature = "all-tests", test)]
fn a_plugin_mounts_its_volume_again_after_a_deletion_and_a_power_loss() {
    let place = with_plugin(CSI_SCENARIO, CSI_MANIFESTS);

    place.exits(0, "run s.yaml --trace trace");

    let trace = place.read("trace");
    assert_eq!(trace.matches("csi NodePublishVolume files succeeds").count(), 3);
    assert_eq!(trace.matches("csi NodeUnpublishVolume files succeeds").count(), 1);
    assert!(!trace.contains("only-for-this-example"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_pod_does_not_start_while_its_plugin_refuses_the_volume() {
    let manifests = CSI_MANIFESTS.replace("nodeStageSecretRef", "nodePublishSecretRef");

    let printed = with_plugin(&format!("{CSI_SCENARIO}ready_within: 20s\n"), &manifests).exits(11, "run s.yaml");

    assert_has(&printed, &["app-0", "wrong password"]);
}
