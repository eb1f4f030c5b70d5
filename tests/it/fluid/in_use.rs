//! Who uses a dataset, and what that keeps or changes: claims in use, fuse pods on demand, pods that the webhook sees.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::core::params::DeleteParams;
use serde_json::{Value, json};
use stormglass_kube::client::{Client, EventType, Patch};
use stormglass_kube::csi::fluid::PluginApi;
use stormglass_kube::fluid::api::{AlluxioRuntime, DatasetPhase};
use stormglass_kube::fluid::node::OwnNode;
use stormglass_kube::fluid::profile::Profile;
use stormglass_lab::rt::time::sleep;

use super::stage::{SECOND, hbase, kubectl, object, of_the_document, row, tell};

async fn alluxio(client: &Client) {
    client.create(&hbase()).await.unwrap();
    client.create::<AlluxioRuntime>(&object(of_the_document("AlluxioRuntime", 2, 1))).await.unwrap();
    sleep(60 * SECOND).await;
    assert_eq!(row(client, "hbase").await.0, DatasetPhase::Bound);
}

/// What the controller of protection does while a pod mounts the claim, and when it has gone.
async fn protect(client: &Client, finalizers: &[&str]) {
    let patch = Patch::Merge(json!({ "metadata": { "finalizers": finalizers } }));
    client.patch::<PersistentVolumeClaim>("default", "hbase", &patch).await.unwrap();
}

#[test]
fn a_runtime_goes_only_when_nobody_mounts_its_volume() {
    tell(Profile::V1_0, |client, _| async move {
        alluxio(&client).await;
        let fuse = "fluid.io/f-default-hbase".to_string();
        OwnNode::new(client.clone(), "n1").label(fuse, Some("true".into())).await.unwrap();
        protect(&client, &["kubernetes.io/pvc-protection"]).await;
        client.delete::<AlluxioRuntime>("default", "hbase", &DeleteParams::default()).await.unwrap();
        sleep(100 * SECOND).await;
        client.get::<StatefulSet>("default", "hbase-worker").await.unwrap();
        assert_eq!(row(&client, "hbase").await.0, DatasetPhase::Bound, "the cache serves");
        let told = kubectl(&client, "describe alluxioruntime hbase").await.unwrap();
        assert!(told.contains("Failed to delete volume"), "{told}");
        protect(&client, &[]).await;
        sleep(60 * SECOND).await;
        assert!(client.find::<AlluxioRuntime>("default", "hbase").await.unwrap().is_none());
        assert_eq!(row(&client, "hbase").await.0, DatasetPhase::NotBound);
        let node: Node = client.get("", "n1").await.unwrap();
        assert!(node.metadata.labels.is_none_or(|labels| labels.is_empty()), "no fuse pod comes back by itself");
    });
}

#[test]
fn the_node_plugin_finds_dataset_and_policy_behind_a_volume() {
    tell(Profile::V1_0, |client, _| async move {
        alluxio(&client).await;
        let node = OwnNode::new(client.clone(), "n1");
        assert_eq!(node.clean_label("default-hbase").await, Ok(None));
        let on_demand = Patch::Merge(json!({ "spec": { "fuse": { "cleanPolicy": "OnDemand" } } }));
        client.patch::<AlluxioRuntime>("default", "hbase", &on_demand).await.unwrap();
        assert_eq!(node.clean_label("default-hbase").await, Ok(Some("fluid.io/f-default-hbase".into())));
        assert_eq!(node.clean_label("default-other").await, Ok(None), "a volume that has gone");
        let message = "Fuse recover /mount succeed".into();
        node.event("default-hbase", EventType::Normal, "FuseRecoverSucceed", message).await.unwrap();
        sleep(SECOND).await;
        let told = kubectl(&client, "describe dataset hbase").await.unwrap();
        assert!(told.contains("FuseRecoverSucceed"), "{told}");
    });
}

fn pod(name: &str, labels: &Value) -> Pod {
    object(json!({
        "metadata": { "name": name, "namespace": "default", "labels": labels },
        "spec": {
            "containers": [{
                "name": "c", "image": "nginx",
                "volumeMounts": [
                    { "name": "data", "mountPath": "/data" },
                    { "name": "data", "mountPath": "/own", "mountPropagation": "None" },
                    { "name": "tmp", "mountPath": "/tmp" },
                ],
            }],
            "volumes": [
                { "name": "data", "persistentVolumeClaim": { "claimName": "hbase" } },
                { "name": "tmp", "emptyDir": {} },
            ],
        },
    }))
}

#[test]
fn a_pod_with_fluids_label_sees_mounts_that_come_back_and_is_near_the_cache() {
    tell(Profile::V1_0, |client, _| async move {
        let asks = json!({ "fuse.serverful.fluid.io/inject": "true" });
        let early = client.create(&pod("early", &asks)).await.unwrap_err().to_string();
        assert!(early.contains("failed to get the following PVCs [hbase]"), "{early}");
        alluxio(&client).await;
        let required = json!({ "fuse.serverful.fluid.io/inject": "true", "fluid.io/dataset.hbase.sched": "required" });
        let near = json!([{ "key": "fluid.io/s-default-hbase", "operator": "In", "values": ["true"] }]);
        let preferred = json!([{ "weight": 100, "preference": { "matchExpressions": near } }]);
        let terms = json!({ "nodeSelectorTerms": [{ "matchExpressions": near }] });
        for (name, labels, propagation, affinity) in [
            ("plain", json!({}), Value::Null, Value::Null),
            (
                "asks",
                asks,
                json!("HostToContainer"),
                json!({ "preferredDuringSchedulingIgnoredDuringExecution": preferred }),
            ),
            (
                "must",
                required,
                json!("HostToContainer"),
                json!({ "requiredDuringSchedulingIgnoredDuringExecution": terms }),
            ),
        ] {
            client.create(&pod(name, &labels)).await.unwrap();
            let made: Pod = client.get("default", name).await.unwrap();
            let spec = serde_json::to_value(made.spec.unwrap()).unwrap();
            let seen = |mount: usize| spec["containers"][0]["volumeMounts"][mount]["mountPropagation"].clone();
            assert_eq!([seen(0), seen(1), seen(2)], [propagation, json!("None"), Value::Null], "{name}");
            assert_eq!(spec["affinity"]["nodeAffinity"], affinity, "{name}");
        }
    });
}
