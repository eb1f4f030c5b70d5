//! Images from archives, which the machine's `tar` writes.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use stormglass_guest::{Executable, Image, seeds};

/// Runs a script in `folder`.
fn sh(folder: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Two layers, `1.tar` and `2.tar`, and `config.json`. The second layer removes and replaces files, and tries to leave the image.
fn layers(folder: &Path) {
    sh(
        folder,
        "mkdir -p 1/data/old 2/data/old outside; for name in kept gone replaced old/a; do echo $name > 1/data/$name; done",
    );
    sh(
        folder,
        "echo new > 2/data/replaced; echo b > 2/data/old/b; touch 2/data/.wh.gone 2/data/old/.wh..wh..opq; echo x > escaped",
    );
    symlink(folder.join("outside"), folder.join("1/link")).unwrap();
    sh(
        folder,
        "tar -cf 1.tar -C 1 .; tar -cf 2.tar -C 2 .; tar -rf 2.tar --transform s,^,link/, escaped; gzip 2.tar; mv 2.tar.gz 2.tar",
    );
    let config = json!({"architecture": "amd64", "os": "linux", "config": {
        "Entrypoint": ["sh", "-c"], "Cmd": ["echo $GREETING * old/*; cat replaced"], "Env": ["GREETING=hi"], "WorkingDir": "/data"}});
    fs::write(folder.join("config.json"), config.to_string()).unwrap();
}

fn docker_save(folder: &Path) -> PathBuf {
    fs::write(folder.join("manifest.json"), r#"[{"Config": "config.json", "Layers": ["1.tar", "2.tar"]}]"#).unwrap();
    sh(folder, "tar -cf docker.tar manifest.json config.json 1.tar 2.tar");
    folder.join("docker.tar")
}

fn oci(folder: &Path) -> PathBuf {
    let blob = |name: &str| {
        let digest = sh(
            folder,
            &format!(
                "mkdir -p blobs/sha256; sum=$(sha256sum < {name} | cut -c-64); cp {name} blobs/sha256/$sum; echo $sum"
            ),
        );
        json!({"digest": format!("sha256:{}", digest.trim())})
    };
    let manifest = json!({"schemaVersion": 2, "config": blob("config.json"), "layers": [blob("1.tar"), blob("2.tar")]});
    fs::write(folder.join("image.json"), manifest.to_string()).unwrap();
    fs::write(folder.join("index.json"), json!({"schemaVersion": 2, "manifests": [blob("image.json")]}).to_string())
        .unwrap();
    sh(folder, "echo '{\"imageLayoutVersion\": \"1.0.0\"}' > oci-layout; tar -cf oci.tar oci-layout index.json blobs");
    folder.join("oci.tar")
}

#[test]
fn layers_apply_in_order_and_nothing_is_written_outside() {
    seeds(0..1).run(|sim| {
        let folder = tempfile::tempdir().unwrap();
        layers(folder.path());
        for archive in [docker_save(folder.path()), oci(folder.path())] {
            let image = Image::from_archive(archive).unwrap().with_paths(["/bin/sh", "/bin/cat"]).unwrap();
            assert_eq!(Executable::new(&image, [""; 0]).run(sim).stdout, "hi kept old replaced old/b\nnew\n");
        }
        assert_eq!(sh(folder.path(), "ls outside"), "");
    });
}

#[test]
fn a_file_that_is_no_archive_is_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    layers(folder.path());
    docker_save(folder.path());
    sh(folder.path(), "head -c 3000 docker.tar > short.tar; touch empty.tar");
    for name in ["config.json", "short.tar", "empty.tar", "missing.tar"] {
        let error = Image::from_archive(folder.path().join(name)).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn the_digest_follows_the_content_alone() {
    let digest = |script: &str| {
        let folder = tempfile::tempdir().unwrap();
        sh(folder.path(), script);
        Image::from_directory(folder.path()).unwrap().digest().to_owned()
    };
    assert_eq!(digest("echo 1 > a; echo 2 > b"), digest("echo 2 > b; echo 1 > a; touch -d 2001-01-01 a"));
    assert_ne!(digest("echo 1 > a"), digest("echo 2 > a"));
    assert_ne!(digest("echo 1 > a"), digest("echo 1 > a; chmod +x a"));
}
