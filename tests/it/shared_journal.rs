//! Two masters of one journal on HDFS, with ZooKeeper, two workers and a client in a world.
#![expect(clippy::disallowed_methods, reason = "the files that are kept lie on this machine")]

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::{Arc, Mutex};

use stormglass_cache::client::{ClientOptions, FileSystemClient, run_line};
use stormglass_cache::fuse::{Fuse, FuseOptions};
use stormglass_cache::master::raft::Peer;
use stormglass_cache::master::{Master, MasterConfig, SharedJournal};
use stormglass_cache::observe::Observer;
use stormglass_cache::ufs::{Stores, WebOptions};
use stormglass_cache::wire::master::Change;
use stormglass_cache::wire::{Medium, MountOptions, WorkerAddress};
use stormglass_cache::worker::Worker;
use stormglass_cache::worker::config::{Tuning, WorkerConfig};
use stormglass_cache::worker::store::LevelConfig;
use stormglass_cache::worker::store::plan::Level;
use stormglass_cache_peers::hdfs::HdfsServer;
use stormglass_cache_peers::zookeeper::Ensemble;
use stormglass_lab::base::{Content, HostId, ProcessId, Seed, lock};
use stormglass_lab::rt::time::Duration;
use stormglass_lab::world::disk::DiskConfig;
use stormglass_lab::world::engine::glass::Glass;
use stormglass_lab::world::lab::Lab;

const RPC: u16 = 19998;
const FOLDER: &str = "/tachyon/journal";
const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/shared_journal/formats");

struct Tachyon {
    lab: Lab,
    hdfs: Arc<HdfsServer>,
    ensemble: Arc<Ensemble>,
    masters: Vec<(HostId, Arc<Observer>, Option<ProcessId>)>,
    workers: Vec<ProcessId>,
    client: HostId,
    ends: Arc<Mutex<Vec<String>>>,
}

fn journal() -> SharedJournal {
    SharedJournal {
        folder: format!("hdfs://hdfs:9000{FOLDER}/"),
        zookeeper: vec!["zookeeper:2181".into()],
        session_timeout: Duration::from_secs(6),
        election: "/election".into(),
    }
}

impl Tachyon {
    /// Nothing but HDFS and ZooKeeper runs.
    fn new(seed: u64) -> Self {
        let lab = Lab::new(Seed(seed), Glass::plain(Seed(seed)));
        let host = |name: &str, last| lab.world.add_host(name, Ipv4Addr::new(10, 0, 0, last));
        let masters = [1, 2].map(|n| (host(&format!("master-{n}"), n), Arc::default(), None)).into();
        let (client, hdfs_host, zookeeper) = (host("client", 9), host("hdfs", 10), host("zookeeper", 11));
        let hdfs = Arc::new(HdfsServer::default());
        hdfs.with_tree(|tree| tree.seed("/data/words.txt", 150_000, 0));
        let serve = hdfs.clone().run(Ipv4Addr::new(10, 0, 0, 10).into());
        lab.world.start(hdfs_host, "hdfs", Box::pin(async move { serve.await.unwrap() })).unwrap();
        let ensemble = Ensemble::new(vec!["zookeeper".into()]);
        let serve = ensemble.clone().run(0, Ipv4Addr::new(10, 0, 0, 11).into());
        lab.world.start(zookeeper, "zookeeper", Box::pin(async move { serve.await.unwrap() })).unwrap();
        Self { lab, hdfs, ensemble, masters, workers: Vec::new(), client, ends: Arc::default() }
    }

    /// All of it, with a formatted journal.
    fn formed(seed: u64) -> Self {
        let mut tachyon = Self::new(seed);
        tachyon.run("format", async { journal().format().await.unwrap() });
        tachyon.start_masters();
        tachyon.start_workers();
        tachyon.run_for(15);
        tachyon
    }

    fn start_masters(&mut self) {
        (0..self.masters.len()).for_each(|n| self.start_master(n, [10, 0, 0, n as u8 + 1]));
    }

    fn start_master(&mut self, n: usize, listens: [u8; 4]) {
        let peer = |n: u64| (n, Peer { rpc: format!("master-{n}:{RPC}").into(), journal: "".into() });
        let bind = SocketAddr::from((listens, RPC));
        let mut config = MasterConfig::new(n as u64 + 1, (1..=2).map(peer).collect(), (bind, bind), "");
        config.shared = Some(journal());
        config.raft.snapshot_every = 30;
        config.ufs_block_size = 64 << 10;
        config.registry.worker_timeout = Duration::from_secs(10);
        self.masters[n].1 = Arc::default();
        let master = Master::new(config, Arc::new(Stores::new(WebOptions::default())), self.masters[n].1.clone());
        let ends = self.ends.clone();
        let program = async move {
            let ended = master.run(async { stormglass_lab::rt::signal::terminated().await.unwrap_or(()) }).await;
            lock(&ends).push(ended.map_or_else(|error| error.to_string(), |()| "in good order".into()));
        };
        self.masters[n].2 = Some(self.lab.world.start(self.masters[n].0, "master", Box::pin(program)).unwrap());
    }

    fn start_workers(&mut self) {
        for n in 1..=2u8 {
            let host = self.lab.world.add_host(&format!("worker-{n}"), Ipv4Addr::new(10, 0, 1, n));
            let disk = self.lab.disks.add_disk(DiskConfig::default());
            self.lab.disks.mount(host, "/mnt/ramdisk", disk).unwrap();
            let level = Level { medium: Medium::Mem, high_permille: 990, low_permille: 990, quotas: vec![64 << 20] };
            let config = WorkerConfig {
                address: WorkerAddress(format!("worker-{n}:29998")),
                listen: SocketAddr::from(([0, 0, 0, 0], 29998)),
                masters: (1..=2).map(|n| format!("master-{n}:{RPC}")).collect(),
                levels: vec![LevelConfig { level, paths: vec!["/mnt/ramdisk/blocks".into()] }],
                tuning: Tuning::default(),
                web: WebOptions::default(),
            };
            let program = async move { panic!("{:?}", Worker::run(config).await) };
            self.workers.push(self.lab.world.start(host, "worker", Box::pin(program)).unwrap());
        }
    }

    fn run_for(&self, seconds: u64) {
        self.lab.world.run_until(self.lab.world.world_now() + Duration::from_secs(seconds));
        assert_eq!(self.lab.world.panics(), []);
    }

    /// Runs a program on the client's host to its end.
    fn run<T: Send + 'static>(&self, name: &str, program: impl Future<Output = T> + Send + 'static) -> T {
        let out = Arc::new(Mutex::new(None));
        let result = out.clone();
        let program = async move {
            let got = program.await;
            *lock(&result) = Some(got);
        };
        self.lab.world.start(self.client, name, Box::pin(program)).unwrap();
        for _ in 0..300 {
            self.run_for(1);
            if let Some(got) = lock(&out).take() {
                return got;
            }
        }
        panic!("{name} does not end: {:#?} {:?}", self.lab.world.pending(), lock(&self.ends));
    }

    /// What a command prints.
    fn types(&self, line: &'static str) -> String {
        self.run(line, async move { run_line(line, &client()).await.text })
    }

    /// Compares a file with what it was made of.
    fn is_the_words(&self, path: &'static str) {
        let bytes = self.run("read", async move {
            let fuse = Fuse::new(client(), Arc::new(Stores::new(WebOptions::default())), FuseOptions::default());
            let open = fuse.open(fuse.node(path).unwrap(), libc::O_RDONLY).await.unwrap();
            fuse.read(open.handle, 0, 1 << 20).await.unwrap()
        });
        assert_eq!((bytes.len(), Content::of("/data/words.txt", 1).first_difference(0, &bytes)), (150_000, None));
    }

    fn mount(&self) {
        self.run("mount", async {
            let (path, url) = ("/underfs".into(), "hdfs://hdfs:9000/data".into());
            let change = Change::Mount { path, url, read_only: true, options: MountOptions::default() };
            let client = client();
            client.change(change, client.deadline()).await.answer().unwrap();
        });
    }

    /// The journal's files, by name.
    fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let own = |path: &str| path.strip_prefix(FOLDER)?.strip_prefix('/').map(str::to_owned);
        self.hdfs.with_tree(|tree| {
            tree.files().filter_map(|(path, file)| Some((own(path)?, file.content().to_vec()))).collect()
        })
    }
}

fn client() -> Arc<FileSystemClient> {
    let masters = (1..=2).map(|n| format!("master-{n}:{RPC}")).collect();
    Arc::new(FileSystemClient::new(ClientOptions { journal: Some(journal()), ..ClientOptions::new(masters) }))
}

#[test]
fn a_master_says_what_keeps_it_from_starting() {
    let mut tachyon = Tachyon::new(1);
    tachyon.start_masters();
    tachyon.run_for(5);
    let told = lock(&tachyon.ends).split_off(0);
    assert_eq!(told.len(), 2);
    assert!(told.iter().all(|why| why.contains("Tachyon was not formatted!")), "{told:?}");
    // Told the address of another machine.
    tachyon.start_master(0, [10, 0, 0, 2]);
    tachyon.run_for(1);
    let told = lock(&tachyon.ends).concat();
    assert!(told.starts_with("Could not create ServerSocket on address 10.0.0.2:19998. ("), "{told}");
}

#[test]
fn a_journal_that_is_formatted_is_another_one() {
    let tachyon = Tachyon::formed(4);
    tachyon.types("tachyon tfs mkdir /d");
    let before = tachyon.files();
    let refused = "master-1:19998 runs, and would lose its files: stop all masters first\n";
    assert_eq!((tachyon.types("tachyon format"), tachyon.files()), (refused.into(), before));
    // By somebody who does not ask.
    tachyon.run("format", async { journal().format().await.unwrap() });
    // The leader hears of it when it is asked for something.
    let refused = tachyon.types("tachyon tfs mkdir /e");
    assert!(refused.starts_with("unavailable: "), "{refused}");
    let told = lock(&tachyon.ends).split_off(0);
    assert_eq!(told.len(), 2);
    assert!(told.iter().all(|why| why.contains("formatted while this master ran: start it again")), "{told:?}");
    assert_eq!(tachyon.types("tachyon format"), "Formatting JOURNAL_FOLDER: hdfs://hdfs:9000/tachyon/journal/\n");
    let left: Vec<String> = tachyon.files().into_keys().collect();
    assert!(left.len() == 1 && left[0].starts_with("_format_"), "{left:?}");
}

#[test]
fn a_checkpoint_of_the_old_journal_removes_nothing_of_the_new() {
    let tachyon = Tachyon::formed(5);
    let load = async {
        let client = client();
        for n in 0..60 {
            let change = Change::Mkdir { path: format!("/{n}"), recursive: true };
            let _until_it_is_frozen = client.change(change, client.deadline()).await;
        }
    };
    let load = tachyon.lab.world.start(tachyon.client, "load", Box::pin(load)).unwrap();
    let until = |there: &dyn Fn(&str, &[u8]) -> bool| {
        for _ in 0..100_000 {
            if tachyon.files().iter().any(|(name, content)| there(name, content)) {
                return;
            }
            tachyon.lab.world.run_until(tachyon.lab.world.world_now() + Duration::from_micros(50));
        }
        panic!("no checkpoint was under way: {:?}", tachyon.files().keys());
    };
    // A leader that is asked for something notices by that.
    until(&|name, _| name.starts_with("0000000002-"));
    tachyon.lab.world.kill(load);
    // Written, and without its name.
    until(&|name, content| name.ends_with(".aside") && !content.is_empty());
    let masters = || tachyon.masters.iter().filter_map(|(.., process)| *process);
    masters().for_each(|master| tachyon.lab.world.freeze(master));
    tachyon.run("format", async { journal().format().await.unwrap() });
    let first = format!("{FOLDER}/0000000001-00000000000000aa.log");
    tachyon.hdfs.with_tree(|tree| tree.write(&first, "of the new one".into(), 0));
    let late: usize = masters().map(|master| tachyon.lab.world.thaw(master)).sum();
    assert!(late > 0, "nothing was waiting");
    tachyon.run_for(10);
    let left: Vec<String> = tachyon.files().into_keys().collect();
    assert!(left.len() == 2 && left.contains(&"0000000001-00000000000000aa.log".to_owned()), "{left:?}");
}

#[test]
fn a_lost_file_is_made_again_of_what_it_came_from() {
    let tachyon = Tachyon::formed(2);
    tachyon.mount();
    assert_eq!(tachyon.types("tachyon tfs mkdir /d"), "Successfully created directory /d\n");
    let made = tachyon.types("tachyon tfs createLineage /underfs/words.txt /d/copy");
    assert_eq!(made, "Lineage /d/copy has been created.\n");
    assert_eq!(tachyon.types("tachyon tfs createLineage /d/copy /d/second"), "Lineage /d/second has been created.\n");
    tachyon.is_the_words("/d/copy");
    let before = tachyon.types("tachyon tfs location /d/copy");
    assert!(before.starts_with("/d/copy with file id "), "{before}");
    // The worker that has it is gone for good.
    let gone = usize::from(!before.contains("worker-1"));
    tachyon.lab.world.kill(tachyon.workers[gone]);
    tachyon.run_for(60);
    for line in ["tachyon tfs location /d/copy", "tachyon tfs location /d/second"] {
        let after = tachyon.types(line);
        assert!(after.contains(&format!("worker-{}", 2 - gone)), "{after}");
        assert!(!after.contains(&format!("worker-{}", 1 + gone)), "{after}");
    }
    tachyon.is_the_words("/d/copy");
    tachyon.is_the_words("/d/second");
    let refused = tachyon.types("tachyon tfs createLineage /none /d/third");
    assert_eq!(refused, "/none does not exist.\n");
    // What it all came from is gone, and so nothing can be made of it that could be lost again.
    tachyon.run("unmount", async {
        let client = client();
        client.change(Change::Unmount { path: "/underfs".into() }, client.deadline()).await.answer().unwrap();
    });
    let refused = tachyon.types("tachyon tfs createLineage /d/second /d/third");
    assert!(refused.contains("/d/second may be lost itself"), "{refused}");
    tachyon.is_the_words("/d/second");
}

#[test]
fn a_change_that_is_longer_than_what_is_read_at_once_is_read_whole() {
    let tachyon = Tachyon::formed(5);
    tachyon.run("mount", async {
        let options = BTreeMap::from([("a-long-option".to_owned(), "x".repeat(6 << 20))]);
        let (path, url) = ("/underfs".into(), "hdfs://hdfs:9000/data".into());
        let options = MountOptions { options, ..MountOptions::default() };
        let client = client();
        client.change(Change::Mount { path, url, read_only: true, options }, client.deadline()).await.answer().unwrap();
    });
    let leads = tachyon.masters.iter().position(|(_, observer, _)| observer.facts().serving.is_some()).unwrap();
    tachyon.lab.world.kill(tachyon.masters[leads].2.unwrap());
    assert_eq!(
        tachyon.types("tachyon tfs count /underfs").lines().nth(1).unwrap().split_whitespace().next(),
        Some("1")
    );
}

/// A journal with a checkpoint that holds a lineage, and a log after it.
fn stored() -> BTreeMap<String, Vec<u8>> {
    let tachyon = Tachyon::formed(3);
    tachyon.mount();
    tachyon.types("tachyon tfs createLineage /underfs/words.txt /copy");
    tachyon.run("changes", async {
        let client = client();
        for _ in 0..20 {
            run_line("tachyon tfs mkdir /gone", &client).await;
            run_line("tachyon tfs rmr /gone", &client).await;
        }
        run_line("tachyon tfs mkdir /kept/below", &client).await;
    });
    tachyon.run_for(5);
    tachyon.files()
}

#[test]
fn what_every_release_stored_opens_whole() {
    let folders: Vec<_> = std::fs::read_dir(KEPT).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!folders.is_empty());
    for folder in folders {
        let mut tachyon = Tachyon::new(4);
        for file in std::fs::read_dir(&folder).unwrap().map(Result::unwrap) {
            let (name, bytes) = (file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap());
            tachyon.hdfs.with_tree(|tree| tree.write(&format!("{FOLDER}/{name}"), bytes.into(), 0));
        }
        tachyon.start_masters();
        tachyon.start_workers();
        tachyon.run_for(15);
        let all = tachyon.types("tachyon tfs lsr /");
        let paths: Vec<&str> = all.lines().filter_map(|line| line.split_whitespace().last()).collect();
        assert_eq!(paths, ["/copy", "/kept", "/kept/below", "/underfs", "/underfs/words.txt"], "{all}");
        // No worker has it: it is made again.
        tachyon.run_for(20);
        tachyon.is_the_words("/copy");
    }
}

#[test]
fn a_new_format_keeps_files_of_its_own() {
    let begins = |files: &BTreeMap<String, Vec<u8>>| {
        let one = |(name, bytes): (&String, &Vec<u8>)| {
            let kind: String = name.chars().filter(|c| !c.is_ascii_hexdigit()).collect();
            let state = bytes.windows(4).position(|window| window == b"SGst").map(|at| bytes[at..at + 6].to_vec());
            (kind, bytes[..bytes.len().min(4)].to_vec(), state)
        };
        files.iter().map(one).collect::<std::collections::BTreeSet<_>>()
    };
    let mut old = BTreeMap::new();
    for folder in std::fs::read_dir(KEPT).into_iter().flatten().map(Result::unwrap) {
        for file in std::fs::read_dir(folder.path()).unwrap().map(Result::unwrap) {
            old.insert(file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap());
        }
    }
    let new = stored();
    if !begins(&new).is_subset(&begins(&old)) {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("shared-journal");
        std::fs::create_dir_all(&folder).unwrap();
        new.iter().for_each(|(name, bytes)| std::fs::write(folder.join(name), bytes).unwrap());
        panic!("a new format: copy {} to a new folder in {KEPT}", folder.display());
    }
}

#[test]
fn a_standby_leads_after_zookeeper_was_rebuilt_empty() {
    let tachyon = Tachyon::formed(31);
    let serves = |n: &usize| tachyon.masters[*n].1.facts().serving.is_some();
    let leader = (0..2).find(serves).unwrap();
    tachyon.ensemble.wipe();
    tachyon.lab.world.kill(tachyon.masters[leader].2.unwrap());
    tachyon.run_for(30);
    assert!(serves(&(1 - leader)));
}
