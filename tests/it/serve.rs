//! The commands of a real cluster, and the live engine. What needs FUSE or an outside server is in `tests/real`.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "real processes, files and time")]

mod restores;
mod stores;
mod up;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;

use self::up::{Up, stdout, stormglass, until};

const SECRET: &str = "not-a-real-key-7f3a";

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let below =
        |path: PathBuf| if path.is_dir() { files(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() };
    fs::read_dir(dir).unwrap().flat_map(|entry| below(entry.unwrap().path())).collect()
}

fn holds(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|window| window == text.as_bytes())
}

fn fails(dir: &Path, line: &str, code: i32, why: &str) {
    let output = stormglass(dir, &line.split(' ').collect::<Vec<_>>()).output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(why), "{line}: {}\n{said}", output.status);
}

/// No mount of a running cluster serves its key or its data directory, or shows a credential.
fn mounts_expose_nothing(dir: &Path) {
    let run = |line: &str| stdout(&mut stormglass(dir, &line.split(' ').collect::<Vec<_>>()));
    let url = |name: &str| format!("file://{}", dir.join(name).display());
    fs::create_dir(dir.join("links")).unwrap();
    fs::write(dir.join("links/server.json"), "a user's file").unwrap();
    fs::hard_link(dir.join("stormglass-data/server.json"), dir.join("links/hard.json")).unwrap();
    for (link, target) in
        [("top", ".."), ("key", "../stormglass-data/server.json"), ("master", "../stormglass-data/master-1")]
    {
        symlink(target, dir.join("links").join(link)).unwrap();
    }
    for store in ["", "links/top", "links/master", "stormglass-data/logs"] {
        fails(dir, &format!("fs mount /refused {}", url(store)), 2, "data");
        fails(dir, &format!("up --store {}", url(store)), 2, "lies inside");
    }
    fs::create_dir(dir.join("stormglass-data/files")).unwrap();
    fs::write(dir.join("stormglass-data/files/a"), "beside the members").unwrap();
    run(&format!("fs mount /files {}", url("stormglass-data/files")));
    assert_eq!(run("fs cat /files/a"), "beside the members");
    fs::remove_file(dir.join("stormglass-data/files/a")).unwrap();
    run(&format!("fs mount --option fs.s3a.secret.key={SECRET} /links {}", url("links")));
    assert_eq!(run("fs cat /links/server.json"), "a user's file");
    for file in ["key", "hard.json", "master/identity.json", "top/stormglass-data/server.json"] {
        fails(dir, &format!("fs cat /links/{file}"), 255, "");
    }
    run(&format!("fs updateMount --option aws.sekretKye={SECRET} --option aws.secretKey{SECRET}= /links"));
    let shown = run("fs --config stormglass-data/client.json mount");
    assert!(shown.contains("fs.s3a.secret.key=******") && !shown.contains(SECRET), "{shown}");
}

#[test]
fn a_cluster_outlives_its_leader_and_guards_its_data() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, data) = (dir.path(), dir.path().join("stormglass-data"));
    let run = |line: &str| stdout(&mut stormglass(dir, &line.split(' ').collect::<Vec<_>>()));
    fs::create_dir(dir.join("store")).unwrap();
    fs::write(dir.join("store/old"), "from the store\n").unwrap();
    let up = Up::start(dir, &["--store", "store", "--option", &format!("fs.s3.accessKeySecret={SECRET}")]);
    assert_eq!(run("fs cat /old"), "from the store\n");
    run("fs mkdir /kept");
    up.kill(up.leader());
    assert!(run("fs ls /").contains("/kept"));
    for name in ["master-1", "master-2", "master-3", "worker-1"] {
        until("health", || up.get(name, "/health").filter(|answer| answer.ends_with("\nok\n")));
    }

    let config: serde_json::Value = serde_json::from_slice(&fs::read(data.join("server.json")).unwrap()).unwrap();
    let mut stranger = std::net::TcpStream::connect(config["masters"][0].as_str().unwrap()).unwrap();
    stranger.write_all(&[0xff; 256]).unwrap();
    let mut answer = Vec::new();
    let _reset = stranger.read_to_end(&mut answer);
    assert!(answer.len() < 256, "a peer without the key is dropped");
    assert!(run("fs --config stormglass-data/client.json ls /").contains("/kept"));
    assert!(!run("fs mount").contains(SECRET));
    mounts_expose_nothing(dir);
    fs::create_dir(dir.join("unused")).unwrap();
    run(&format!(
        "fs mount --option alluxio.user.file.writetype.default=MUST_CACHE /m file://{}",
        dir.join("unused").display()
    ));
    run("fs touch /m/only-cached");
    for line in ["fs unmount /m", "fs unmount /m/"] {
        fails(dir, line, 2, "/m/only-cached");
    }
    // A backup holds the keys of the under-stores.
    fails(dir, "fs --config stormglass-data/client.json admin backup /nowhere --local", 255, "the servers' key");
    let master = "serve master --id 1 --data stormglass-data/master-1";
    fails(dir, master, 2, "in use");
    fails(dir, "up", 2, "in use");
    up.stop();
    assert!(dir.join("store/kept").is_dir());

    for (path, bytes) in files(&data) {
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0, "{}", path.display());
        assert!(!(path.starts_with(data.join("logs")) && holds(&bytes, SECRET)), "{}", path.display());
    }

    run("serve init --masters 127.0.0.1:19998 other");
    let (journal, mut bytes) = files(&data.join("master-1/log")).pop_first().unwrap();
    bytes[60] ^= 1;
    fs::write(journal, bytes).unwrap();
    let before = files(&data);
    for (line, why) in [
        (master, "start this one empty"),
        (&format!("{master} --config other/server.json"), "belongs to cluster"),
        ("serve master --id 2 --data stormglass-data/master-1", "belongs to master 1"),
        ("serve worker --data stormglass-data/master-2", "belongs to master 2"),
        ("serve worker --data stormglass-data/logs", "not the cache's"),
        ("serve worker --data stormglass-data/worker-1 --config other/client.json", "a client's file"),
        ("serve worker --data stormglass-data/worker-1 --address node-1:29998", "--listen"),
        ("serve master --id 1 --data new --plant standby-reads", "--plant"),
    ] {
        fails(dir, line, 2, why);
        assert!(files(&data) == before, "{line} changed the data directory");
    }
    fs::set_permissions(data.join("server.json"), Permissions::from_mode(0o644)).unwrap();
    fails(dir, "fs ls /", 2, "chmod 600");
}

#[test]
fn up_outlives_its_terminal_and_its_file() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // Another process copies it: a thread that forks while this one has the copy open would make it busy.
    stdout(Command::new("cp").arg(env!("CARGO_BIN_EXE_stormglass")).arg(dir.join("program")));
    let up = Up::run(dir, Command::new("nohup").args(["./program", "up"]));
    up.signal("up", Signal::SIGHUP);
    fs::remove_file(dir.join("program")).unwrap();
    fs::write(dir.join("program"), "half of a newer one").unwrap();
    up.kill("worker-1");
    until("health", || up.get("worker-1", "/health").filter(|answer| answer.ends_with("\nok\n")));
    up.stop();
}

#[test]
fn a_copied_or_moved_data_directory_leaves_the_original_store_alone() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let run = |line: &str| stdout(&mut stormglass(dir, &line.split(' ').collect::<Vec<_>>()));
    let up = Up::start(dir, &["--data", "first"]);
    run("fs --config first/server.json mkdir /kept");
    up.stop();
    stdout(Command::new("cp").args(["-a", "first", "copy"]).current_dir(dir));
    fails(dir, "up --data copy", 2, "up --data NEW --store copy/store");

    // Its masters refuse too, whoever starts them.
    let master = |id| {
        stormglass(dir, &["serve", "master", "--config=copy/server.json"])
            .args([format!("--id={id}"), format!("--data=copy/master-{id}")])
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    let masters = [1, 2].map(master);
    let made = stormglass(dir, &["fs", "--config", "copy/server.json", "mkdir", "/from-the-copy"]).output().unwrap();
    for mut master in masters {
        master.kill().unwrap();
        master.wait().unwrap();
    }
    assert_eq!(made.status.code(), Some(255), "{made:?}");
    assert!(!dir.join("first/store/from-the-copy").exists());

    fs::rename(dir.join("first"), dir.join("moved")).unwrap();
    fails(dir, "up --data moved", 2, "copied or moved");
    assert!(!dir.join("first").exists());
    symlink("moved", dir.join("first")).unwrap();
    let up = Up::start(dir, &["--data", "moved"]);
    run("fs --config moved/server.json mkdir /kept/more");
    up.stop();
    assert!(dir.join("moved/store/kept/more").is_dir());
}

#[test]
fn a_rename_over_another_programs_directory_says_that_it_is_not_empty() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let up = Up::start(dir, &["--data", "data"]);
    stdout(&mut stormglass(dir, &["fs", "--config", "data/server.json", "mkdir", "/ours"]));

    // The masters have listed the root by now, so they do not see this.
    fs::create_dir(dir.join("data/store/theirs")).unwrap();
    fs::write(dir.join("data/store/theirs/file"), "kept").unwrap();

    fails(dir, "fs --config data/server.json mv /ours /theirs", 255, "/theirs is not empty");
    up.stop();
    assert_eq!(fs::read(dir.join("data/store/theirs/file")).unwrap(), b"kept");
}

#[test]
fn an_option_that_would_weaken_a_guarantee_unnoticed_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::create_dir(dir.join("store")).unwrap();
    stdout(&mut stormglass(dir, &["serve", "init", "--masters", "127.0.0.1:19998", "conf"]));
    for (option, why) in [
        ("alluxio.user.file.writetype.default=CACHE_THRU", "CACHE_THROUGH"),
        ("goosefs.user.file.writetype.default=through", "CACHE_THROUGH"),
        ("alluxio.user.file.writetype=THROUGH", "writetype.default"),
        ("alluxio.user.file.metadata.sync.interval=soon", "30s"),
        ("aws.secretKey:made-up-key", "--option number 1 has no `=`"),
        ("aws.secretKey:made-up-key==", "--option number 1 has no name"),
    ] {
        fails(dir, &format!("up --store store --option {option}"), 2, why);
        fails(dir, &format!("fs --config conf/server.json updateMount --option {option} /"), 2, why);
        let store = dir.join("store");
        fails(
            dir,
            &format!("fs --config conf/server.json mount --option={option} /a file://{}", store.display()),
            2,
            why,
        );
    }
}

#[test]
fn what_cannot_run_live_is_refused() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    fails(here, "run goosefs-storm-on-kubernetes --engine live", 2, "it uses Kubernetes");
    fails(here, "run planted-standby-reads --engine live", 2, "no planted bugs");
}
