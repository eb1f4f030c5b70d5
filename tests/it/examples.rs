//! Files in `examples/` that people copy.

use k8s_openapi::api::batch::v1::Job;
use serde_json::Value;

#[test]
fn the_job_for_kubernetes_holds_only_what_the_api_knows() {
    let written: Value = serde_saphyr::from_str(include_str!("../../examples/fleet/kubernetes.yaml")).expect("YAML");
    // What a type does not know is dropped when it is read.
    let known: Job = serde_json::from_value(written.clone()).expect("a job");
    assert_eq!(serde_json::to_value(known).expect("JSON"), written);
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn the_scenarios_of_juicefs_lack_only_their_images() {
    for name in ["failures", "frozen-leader", "storm"] {
        let path = format!("examples/juicefs/{name}.yaml");

        // Without Docker the images are missing on every machine. The scenario and its manifests are read before that.
        let output = crate::cli::program().env("STORMGLASS_DOCKER", "").args(["run", &path]).output().unwrap();

        let said = crate::cli::text(&output.stderr);
        let missing = Vec::from_iter(said.lines().filter(|line| line.contains("is not on this machine")));
        assert!(missing.len() == 2 && missing[0].contains("`juicedata/mount:"), "{name}: {said}");
    }
}

#[test]
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn the_three_failures_of_curvine_lack_only_their_image() {
    for name in ["leader-crash", "taint", "volume-restore"] {
        let path = format!("examples/curvine/{name}.yaml");
        let output = crate::cli::program().env("STORMGLASS_DOCKER", "").args(["run", &path]).output().unwrap();

        let said = crate::cli::text(&output.stderr);
        let missing = Vec::from_iter(said.lines().filter(|line| line.contains("is not on this machine")));
        assert!(missing.len() == 1 && missing[0].contains("`curvine"), "{name}: {said}");
    }
}
