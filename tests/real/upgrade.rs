//! A cluster of an earlier release, named by `OLD_PROGRAM`, is upgraded one process at a time under load.
#![expect(clippy::disallowed_macros, reason = "a test writes to its own output")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, RwLock};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use stormglass_lab::base::Content;

use crate::up::{Up, stdout, until};

const NEW: &str = env!("CARGO_BIN_EXE_stormglass");
const UPGRADED: &str = "all masters speak protocol version 4";

type Files = BTreeMap<String, Vec<u8>>;

/// The members of `up`'s data directory as processes of their own, and the mounts `a` and `b`.
struct Cluster {
    dir: PathBuf,
    ports: Vec<u16>,
    running: BTreeMap<&'static str, Child>,
}

impl Cluster {
    fn new(dir: &Path) -> Self {
        let config: serde_json::Value =
            serde_json::from_slice(&fs::read(dir.join("stormglass-data/server.json")).unwrap()).unwrap();
        let port = |address: &serde_json::Value| address.as_str().unwrap().rsplit(':').next().unwrap().parse().unwrap();
        let mut ports: Vec<u16> = config["masters"].as_array().unwrap().iter().map(port).collect();
        ports.push(ports[2] + 3);
        Self { dir: dir.into(), ports, running: BTreeMap::new() }
    }

    fn port(&self, name: &str) -> Option<u16> {
        Some(self.ports[["master-1", "master-2", "master-3", "worker-1"].iter().position(|other| *other == name)?])
    }

    /// Stops the member if it runs, and starts it as `program`.
    fn replace(&mut self, program: &str, name: &'static str, more: &str) {
        let line = match name.split_once('-') {
            Some(("master", id)) => format!("serve master --id {id} --data stormglass-data/{name} {more}"),
            Some(_) => format!("serve worker --address 127.0.0.1:{} --data stormglass-data/{name}", self.ports[3]),
            None => format!("mount {name}"),
        };
        let log = File::options().create(true).append(true).open(self.dir.join("log")).unwrap();
        // The fork comes first: it closes its copies of the load's files, and that needs a working cache.
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read -r _; exec \"$@\" >&2", "sh", program]).stdin(Stdio::piped());
        command.args(line.split_whitespace()).current_dir(&self.dir).stderr(log).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        assert!(self.stop(name), "{name} did not end well");
        drop(child.stdin.take());
        self.running.insert(name, child);
    }

    fn get(&self, name: &str, path: &str) -> Option<String> {
        let (mut stream, mut answer) = (TcpStream::connect(("127.0.0.1", self.port(name)? + 1)).ok()?, String::new());
        write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
        stream.read_to_string(&mut answer).ok().map(|_| answer)
    }

    fn await_health(&self, name: &str) {
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        match self.port(name) {
            Some(_) => drop(until(name, || self.get(name, "/health").filter(|answer| answer.ends_with("\nok\n")))),
            None => drop(until(name, || device(&self.dir.join(name)).filter(|own| Some(*own) != device(&self.dir)))),
        }
    }

    fn start_all(&mut self, program: &str, more: &str) {
        for names in [&["master-1", "master-2", "master-3", "worker-1"][..], &["a", "b"]] {
            names.iter().for_each(|name| self.replace(program, name, more));
            names.iter().for_each(|name| self.await_health(name));
        }
    }

    /// Returns whether it ended well.
    fn stop(&mut self, name: &str) -> bool {
        let Some(mut child) = self.running.remove(name) else { return true };
        let _ended = kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGTERM);
        child.wait().unwrap().success()
    }

    fn leader(&self) -> &'static str {
        let leads =
            |name: &&str| self.get(name, "/metrics").is_some_and(|all| all.contains("\nstormglass_master_leader 1"));
        until("a leader", || ["master-1", "master-2", "master-3"].into_iter().find(leads))
    }

    fn await_uploads(&self) {
        let none = |all: &String| all.contains("\nstormglass_master_unpersisted_files 0");
        until("the uploads", || self.get(self.leader(), "/metrics").filter(none));
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        ["a", "b", "worker-1", "master-1", "master-2", "master-3"].into_iter().for_each(|name| _ = self.stop(name));
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

fn files(top: &Path, below: &str) -> Files {
    let entries = fs::read_dir(top.join(below)).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let one = |name: String| {
        let path = Path::new(below).join(name).display().to_string();
        if top.join(&path).is_dir() {
            files(top, &path)
        } else {
            [(path.clone(), fs::read(top.join(path)).unwrap())].into()
        }
    };
    entries.flat_map(one).collect()
}

/// Writes, appends, renames a file and a directory, and removes, in a directory of its own. No call may fail.
fn round(mount: &Path, n: u64, expected: &mut Files) {
    // An append to a large file shares its blocks, once every process can.
    let length = if n % 5 == 1 { 1 << 20 } else { 1000 } + n as usize * 777;
    let (dir, bytes) = (mount.join(format!("new-{n}")), Content::of("file", n).bytes(0, length));
    fs::create_dir(&dir).unwrap();
    for name in ["log", "gone"] {
        let mut file = File::create(dir.join(name)).unwrap();
        file.write_all(&bytes).and_then(|()| file.sync_all()).unwrap();
    }
    let mut log = File::options().append(true).open(dir.join("log")).unwrap();
    log.write_all(b"more").and_then(|()| log.sync_all()).unwrap();
    drop(log);
    fs::rename(dir.join("log"), dir.join("log.1")).unwrap();
    fs::remove_file(dir.join("gone")).unwrap();
    fs::rename(&dir, mount.join(format!("done-{n}"))).unwrap();
    expected.insert(format!("done-{n}/log.1"), [&bytes[..], b"more"].concat());
}

/// Ends the load also when the test fails.
struct Ending<'a>(&'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// `leader` stands for the master that leads at its turn, if it is still old, and `standby` for another.
fn upgrade_in_order(order: [&'static str; 6]) {
    let old = std::env::var("OLD_PROGRAM").expect("*** set OLD_PROGRAM, or run `.ci/nightly upgrade`");
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    ["a", "b", "store", "backups"].iter().for_each(|name| fs::create_dir(dir.join(name)).unwrap());
    Up::run(dir, Command::new(&old).args(["up", "--store", "store"])).stop();
    let mut cluster = Cluster::new(dir);
    cluster.start_all(&old, "");

    let mut expected = Files::new();
    round(&dir.join("a"), 0, &mut expected);
    cluster.await_uploads();
    stdout(Command::new(&old).args(["fs", "admin", "backup", "--local"]).arg(dir.join("backups")).current_dir(dir));
    let (backed_up, expected) = (expected.clone(), Mutex::new(expected));

    let (mount, rounds, ended) = (RwLock::new(dir.join("a")), AtomicU64::new(1), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _ending = Ending(&ended);
        let load = scope.spawn(|| {
            while !ended.load(Ordering::Relaxed) {
                round(&mount.read().unwrap(), rounds.load(Ordering::Relaxed), &mut expected.lock().unwrap());
                rounds.fetch_add(1, Ordering::Relaxed);
            }
        });
        let work = || {
            let enough = rounds.load(Ordering::Relaxed) + 5;
            until("the load", || (load.is_finished() || rounds.load(Ordering::Relaxed) >= enough).then_some(()));
        };
        let mut masters = vec!["master-1", "master-2", "master-3"];
        for name in order {
            work();
            let leader = cluster.leader();
            let name = match name {
                "leader" | "standby" => {
                    assert!(!cluster.log().contains(UPGRADED), "{masters:?} are still old");
                    let fits = masters.iter().position(|master| (*master == leader) == (name == "leader"));
                    masters.remove(fits.unwrap_or(0))
                }
                "a" | "b" => {
                    *mount.write().unwrap() = dir.join(if name == "a" { "b" } else { "a" });
                    name
                }
                _ => name,
            };
            cluster.replace(NEW, name, "");
            cluster.await_health(name);
        }
        until("version 4", || (load.is_finished() || cluster.log().contains(UPGRADED)).then_some(()));
        work();
    });
    cluster.await_uploads();
    let expected = expected.into_inner().unwrap();
    for top in ["a", "b", "store"] {
        let found = files(&dir.join(top), "");
        assert_eq!(found.keys().collect::<Vec<_>>(), expected.keys().collect::<Vec<_>>(), "{top}");
        assert!(found == expected, "{top} has other contents");
    }

    drop(cluster);
    let backup = fs::read_dir(dir.join("backups")).unwrap().next().unwrap().unwrap().path();
    (1..=3).for_each(|id| fs::remove_dir_all(dir.join(format!("stormglass-data/master-{id}"))).unwrap());
    let mut cluster = Cluster::new(dir);
    cluster.start_all(NEW, &format!("--restore {}", backup.display()));
    assert!(files(&dir.join("a"), "done-0") == backed_up);
}

#[test]
fn the_leader_before_the_standbys_and_clients_last() {
    upgrade_in_order(["worker-1", "leader", "leader", "leader", "a", "b"]);
}

#[test]
fn clients_first_and_the_leader_last() {
    upgrade_in_order(["a", "b", "worker-1", "standby", "standby", "leader"]);
}
