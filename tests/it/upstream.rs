//! What `--upstream` refuses before it starts a JVM. `.ci/nightly alluxio` runs real Alluxio.
#![expect(clippy::disallowed_methods, reason = "a test makes a directory that looks like an installation")]

use std::os::unix::fs::PermissionsExt;

use crate::cli::{program, text};

/// An installation whose `java` only tells its version.
fn installation() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for file in [
        "lib/alluxio-core-server-master-2.9.0.jar",
        "lib/alluxio-integration-fuse-2.9.0.jar",
        "jdk/bin/java",
        "jdk/bin/javac",
    ] {
        let path = root.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, "#!/bin/sh\necho 'openjdk full version \"11.0.2\"' >&2\n").unwrap();
        std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap();
    }
    root
}

#[test]
fn a_hunt_whose_boot_fails_runs_no_canary() {
    let root = installation();
    let line = "hunt examples/alluxio/storm.yaml --seeds 0..1 --jobs 1 --format json --failures";
    let mut hunt = program();
    let output = hunt.args(line.split(' ')).arg(root.path().join("found")).arg("--upstream").arg(root.path()).output();
    let output = output.unwrap();
    let runs = text(&output.stdout);
    assert!(runs.contains("examples/alluxio/storm.yaml") && !runs.contains(r#""canary":true"#), "{output:?}");
}

#[test]
fn what_cannot_run_on_real_alluxio_is_refused_with_the_reason() {
    let root = installation();
    for (line, directory, said) in [
        ("run alluxio-leader-crash", "none", "examples/alluxio/assemble"),
        ("check alluxio-leader-crash", "jdk", "no jar of Alluxio's master"),
        ("run examples/alluxio/bucket.yaml", "", "a DataLoad needs alluxio-job-server"),
        ("run goosefs-leader-crash", "", "it needs an AlluxioRuntime"),
        ("hunt alluxio-storm-on-kubernetes", "", "its steps apply the manifests"),
        ("run alluxio-master-replaced", "", "the output of a command that does not run"),
        ("run alluxio-leader-crash --engine turmoil", "", "glass or live"),
        ("run examples/executables/etcd.yaml", "", "leave out --upstream"),
        ("shell alluxio-leader-crash --engine turmoil", "", "leave out --engine"),
        ("assess examples/alluxio/manifests/three-masters.yaml --only storm", "", "nothing to run"),
        ("assess examples/alluxio/manifests/three-masters.yaml --against other.yaml", "", "cannot be used with"),
    ] {
        let output =
            program().args(line.split(' ')).arg("--upstream").arg(root.path().join(directory)).output().unwrap();
        assert!(output.status.code() == Some(2) && text(&output.stderr).contains(said), "{line}: {output:?}");
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn the_scenarios_for_real_alluxio_end_as_they_declare_on_the_model() {
    let files = ["leader-crash", "taint", "volume-restore", "restore-under-running-workers", "backup-restore"]
        .map(|name| format!("examples/alluxio/{name}.yaml"));
    let output = program().args(["run", "--quiet"]).args(files).output().unwrap();
    assert!(output.status.success(), "{}", text(&output.stdout));
}
