//! MinIO and Apache, as `.ci/lib/servers` starts them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use stormglass_cache::ufs::{Stores, UnderStore, WebOptions};
use stormglass_lab::base::Content;

use crate::mount::conservation::{Minio, run_sequences};
use crate::table::{self, Failed, mount};
use crate::up::{Up, stdout, until};

fn variable(name: &str) -> String {
    std::env::var("SERVERS").expect("*** NOT RUN: this test needs MinIO and Apache; run it through .ci/lib/servers");
    std::env::var(name).unwrap()
}

fn stores() -> Stores {
    Stores::new(WebOptions::default())
}

fn holds(table: impl Future<Output = Failed>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    assert_eq!(runtime.block_on(table).0, [""; 0]);
}

fn keys<'a>(id: &'a str, key: &'a str) -> [(&'a str, &'a str); 2] {
    [("fs.s3.accessKeyId", id), ("fs.s3.accessKeySecret", key)]
}

#[test]
fn buckets_with_and_without_versioning_keep_the_table() {
    let [endpoint, id, key] = ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(variable);
    for root in ["s3://plain/work", "s3://versioned/work"] {
        let store = stores();
        store.learn(&[mount(root, &[("fs.s3.endpoint", &endpoint)], &keys(&id, &key))]);
        holds(table::writable(&store, root));
    }
}

#[test]
fn buckets_are_reached_in_every_way() {
    let [url, id, key] = ["AWS_ENDPOINT_URL", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(variable);
    let mut curl = Command::new("curl");
    curl.args(["-fsS", "--aws-sigv4", "aws:amz:us-east-1:sts", "-d", "Action=AssumeRole&Version=2011-06-15"]);
    let role = stdout(curl.args(["-u", &format!("{id}:{key}"), &format!("{url}/")]));
    let field = |name: &str| role.split(&format!("<{name}>")).nth(1).unwrap().split('<').next().unwrap();
    let temporary = keys(field("AccessKeyId"), field("SecretAccessKey"));
    let with_token = [temporary[0], temporary[1], ("fs.s3a.session.token", field("SessionToken"))];
    let endpoint = ("fs.s3.endpoint", &*url);
    let anonymous = [endpoint, ("fs.s3.anonymous", "true")];
    let good = [
        (
            "virtual host",
            mount("s3://plain/docs", &[endpoint, ("fs.s3a.path.style.access", "false")], &keys(&id, &key)),
        ),
        ("anonymous", mount("s3://public/docs", &anonymous, &[])),
        ("session token", mount("s3://plain/docs", &[endpoint], &with_token)),
    ];
    let bad = [
        ("anonymous, private bucket", mount("s3://plain/docs", &anonymous, &[])),
        ("no session token", mount("s3://plain/docs", &[endpoint], &temporary)),
        ("wrong key", mount("s3://plain/docs", &[endpoint], &keys(&id, "other"))),
        (
            "another name's certificate",
            mount("s3://public/docs", &[("fs.s3.endpoint", "https://localhost:9000"), anonymous[1]], &[]),
        ),
    ];
    holds(table::access(stores, &good, &bad));
}

#[test]
fn a_web_server_keeps_the_table() {
    let root = Path::new(&variable("SERVERS")).join("www/pub");
    let put = |name: &str, version, length: u64| {
        fs::write(root.join(name), Content::of(&format!("/pub/{name}"), version).bytes(0, length as usize)).unwrap();
    };
    fs::create_dir_all(root.join("sub")).unwrap();
    table::WEB_FILES.into_iter().for_each(|(name, length)| put(name, 1, length));
    fs::set_permissions(root.join(table::FORBIDDEN), Permissions::from_mode(0o600)).unwrap();
    holds(table::web(&stores(), "https://store.test:8443/pub", || put("fresh", 2, 500)));
}

/// 1 GiB: five large files and 1,024 small ones. rclone reads the bucket.
#[test]
fn a_tree_reaches_the_bucket_whole_while_three_leaders_are_killed() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, endpoint) = (dir.path(), variable("AWS_ENDPOINT_URL"));
    for n in 0..1029_usize {
        let (name, length) = (format!("tree/{}/{n}", n % 32), if n < 1024 { (64 << 10) + n } else { 192 << 20 });
        fs::create_dir_all(dir.join(&name).parent().unwrap()).unwrap();
        fs::write(dir.join(&name), Content::of(&name, 1).bytes(0, length)).unwrap();
    }
    for bucket in ["plain", "versioned"] {
        let up = Up::start(dir, &["--mount", "mnt", "--data", bucket, "--store", &format!("s3://{bucket}/copy")]);
        let mut copy = Command::new("cp").args(["-r", "tree", "mnt/"]).current_dir(dir).spawn().unwrap();
        for folders in [4, 14, 24] {
            until("the copy", || (fs::read_dir(dir.join("mnt/tree")).ok()?.count() >= folders).then_some(()));
            let leader = up.leader();
            assert!(copy.try_wait().unwrap().is_none(), "the copy ended before the kill");
            up.kill(leader);
        }
        assert!(copy.wait().unwrap().success());
        up.stop();
        let remote = format!(":s3,provider=Minio,env_auth=true,endpoint='{endpoint}':{bucket}/copy");
        let rclone = |args: &[&str]| stdout(Command::new("rclone").args(args).current_dir(dir));
        rclone(&["check", "--download", "tree", &format!("{remote}/tree")]);
        assert_eq!(rclone(&["lsf", "-R", "--files-only", &remote]).lines().count(), 1029, "nothing else is left");
    }
}

#[test]
fn no_version_is_lost_in_a_bucket() {
    run_sequences(Some(&Minio::start()), ".ci/lib/servers cargo test --test real stores::no_version_is_lost");
}
