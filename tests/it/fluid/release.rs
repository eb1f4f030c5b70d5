//! What Fluid 1.0.8 installs for each kind of runtime, and what it does when a part of that is deleted.

use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use serde_json::{Value, json};
use stormglass_kube::client::Client;
use stormglass_kube::fluid::api::DatasetPhase::{Bound, Failed, NotBound};
use stormglass_kube::fluid::api::{AlluxioRuntime, GooseFsRuntime, JindoRuntime};
use stormglass_kube::fluid::flavor::Flavor::{self, Alluxio, GooseFs, Jindo};
use stormglass_kube::fluid::profile::Profile;
use stormglass_lab::rt::time::sleep;

use super::stage::{SECOND, hbase, kubectl, object, of_the_document, row, tell};

/// Creates a dataset, and a runtime with a `MEM` tier of 2Gi and these resources of a worker.
async fn install(client: &Client, flavor: Flavor, resources: Value) {
    let mut runtime = of_the_document(flavor.kind(), 2, 1);
    runtime["spec"]["worker"] = json!({ "resources": resources });
    runtime["spec"]["tieredstore"]["levels"][0]["high"] = "0.9".into();

    client.create(&hbase()).await.unwrap();
    match flavor {
        Alluxio => drop(client.create::<AlluxioRuntime>(&object(runtime)).await.unwrap()),
        GooseFs => drop(client.create::<GooseFsRuntime>(&object(runtime)).await.unwrap()),
        Jindo => drop(client.create::<JindoRuntime>(&object(runtime)).await.unwrap()),
    }
    sleep(100 * SECOND).await;
}

#[test]
fn each_chart_has_its_own_memory_strategies_hook_and_watermarks() {
    let requested = json!({ "limits": { "memory": "3Gi" }, "requests": { "memory": "2Gi" } });
    let raised = json!({ "limits": { "memory": "5Gi" } });

    for (flavor, resources, fuse_strategy, hook, watermarks) in [
        (Alluxio, requested.clone(), "OnDelete", "alluxio-fuse", &[][..]),
        (GooseFs, raised, "RollingUpdate", "goosefs-fuse", &["high.ratio=0.9"]),
        (Jindo, requested, "OnDelete", "/prestop.sh", &["high.ratio = 0.9", "low.ratio = 0.6"]),
    ] {
        tell(Profile::V1_0, move |client, _| async move {
            install(&client, flavor, json!({ "limits": { "memory": "3Gi" } })).await;

            let workers = json!(client.get::<StatefulSet>("default", &flavor.worker("hbase")).await.unwrap());
            let containers = &workers["spec"]["template"]["spec"]["containers"];
            assert_eq!(containers[0]["resources"], resources, "{flavor:?}");
            assert!(containers[1]["resources"]["limits"].is_null(), "the job worker has none");
            assert_eq!(workers["spec"]["updateStrategy"]["type"], "RollingUpdate");

            let fuses = json!(client.get::<DaemonSet>("default", &flavor.fuse("hbase")).await.unwrap());
            let pod = &fuses["spec"]["template"]["spec"];
            assert_eq!(fuses["spec"]["updateStrategy"]["type"], fuse_strategy);
            assert_eq!(pod["priorityClassName"], "system-node-critical");
            let program = pod["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][0].as_str().unwrap();
            assert!(program.ends_with(hook), "{program}");

            let config = json!(client.get::<ConfigMap>("default", &flavor.config("hbase")).await.unwrap()).to_string();
            assert_eq!(config.matches("watermark").count(), watermarks.len(), "{config}");
            assert!(watermarks.iter().all(|watermark| config.contains(watermark)), "{config}");
        });
    }
}

#[test]
fn a_memory_tier_above_the_limit_is_refused_except_by_goosefs() {
    for (flavor, phase) in [(Alluxio, NotBound), (GooseFs, Bound), (Jindo, NotBound)] {
        tell(Profile::V1_0, move |client, _| async move {
            install(&client, flavor, json!({ "limits": { "memory": "1Gi" } })).await;

            assert_eq!(row(&client, "hbase").await.0, phase, "{flavor:?}");
            let events = kubectl(&client, "get events").await.unwrap();
            assert_eq!(events.contains("size 2Gi is greater than"), phase == NotBound, "{events}");
        });
    }
}

#[test]
fn a_deleted_set_fails_the_dataset_only_where_upstream_notices() {
    for (flavor, set, phase) in [
        (Alluxio, "statefulset hbase-worker", Failed),
        (Alluxio, "daemonset hbase-fuse", Failed),
        (GooseFs, "statefulset hbase-worker", Bound),
        (GooseFs, "statefulset hbase-master", Failed),
        (Jindo, "statefulset hbase-jindofs-master", Bound),
        (Jindo, "daemonset hbase-jindofs-fuse", Bound),
    ] {
        tell(Profile::V1_0, move |client, _| async move {
            install(&client, flavor, json!({})).await;

            kubectl(&client, &format!("delete {set} --wait=false")).await.unwrap();
            sleep(5 * SECOND).await;

            assert_eq!(row(&client, "hbase").await.0, phase, "{flavor:?} without {set}");
        });
    }
}

#[test]
fn fluid_scales_its_workers_back_and_replaces_its_claim() {
    tell(Profile::V1_0, |client, _| async move {
        install(&client, Alluxio, json!({})).await;
        let claim = || client.get::<PersistentVolumeClaim>("default", "hbase");
        let first = claim().await.unwrap().metadata.uid;

        kubectl(&client, "patch pvc hbase --type=merge -p {\"metadata\":{\"finalizers\":null}}").await.unwrap();
        kubectl(&client, "delete pvc hbase --wait=false").await.unwrap();
        kubectl(&client, "scale statefulset hbase-worker --replicas=0").await.unwrap();
        sleep(5 * SECOND).await;

        let workers: StatefulSet = client.get("default", "hbase-worker").await.unwrap();
        assert_eq!(workers.spec.replicas, Some(2));
        assert_ne!(claim().await.unwrap().metadata.uid, first);
    });
}
