//! What the clients of real Alluxio do, and the final scan.
//!
//! Alluxio does not tell the journal index of an answer. So each client changes and looks at a directory of its own, its *home*: then the
//! order in which calls end is an order in which they took effect.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::WriteType;

use super::connection::{Connection, Inodes, Route};
use super::diagnosis::LISTING_HANGS;
use super::door::{Doors, UNCACHED};
use super::parts::Parts;
use super::{config, stores};
use crate::base::{Seed, Stream, lock};
use crate::oracle::deadlines::{REACTION, SHORT};
use crate::oracle::history::{Call, Content, PROBE, SCANNER, Seen};
use crate::oracle::model::split;
use crate::oracle::{FinalTree, Unreadable};
use crate::outcome::outage::{Access, is_answer};
use crate::rt::time::{sleep, timeout};
use crate::runner::SLICE;
use crate::scenario::Scenario;
use crate::workload::programs::Program;
use crate::workload::{Clock, LoadSpec, Recorder};

/// The final scan begins when all workers are back, so it need not wait minutes for each block that is lost.
/// No cache of a client or of the kernel may answer for the cluster.
const SCANNING: Route = Route::Java(&["alluxio.user.block.read.retry.max.duration", "1s", UNCACHED[0], UNCACHED[1]]);

/// What all clients share.
pub struct Clients {
    pub recorder: Arc<Recorder>,
    pub spec: LoadSpec,
    pub inodes: Arc<Mutex<Inodes>>,
    pub doors: Arc<Doors>,
    route: Route,
    probes: Route,
    /// Whether the job service must upload what clients write.
    pub expects_uploads: bool,
    /// What the check after the heal last waited for.
    pub awaited: Mutex<String>,
    seed: Mutex<Seed>,
    stored: Vec<File>,
    /// Each home, and the epoch in which it was chosen.
    pub homes: Mutex<Vec<(String, u32)>>,
    /// Clients move to new homes when it changes.
    pub epoch: Arc<AtomicU32>,
    /// Clients that have connected and not ended.
    pub running: AtomicU32,
    begun: AtomicBool,
    stopped: AtomicBool,
    steps: AtomicU64,
    names: AtomicU64,
}

#[derive(Clone)]
struct File {
    path: String,
    content: Content,
    length: u64,
}

/// One client, and what it knows to be in its home.
struct Client {
    all: Arc<Clients>,
    connection: Connection,
    dice: Stream,
    /// The home first. It is empty until the home is made.
    directories: Vec<String>,
    files: Vec<File>,
    removed: Option<String>,
    home: Option<(String, u32)>,
}

/// The content of a file that a client writes. Its name stays when it moves.
pub fn content_of(path: &str) -> Content {
    Content { key: split(path).1.into(), version: 1 }
}

impl Clients {
    pub fn new(scenario: &Scenario, parts: Parts, doors: Arc<Doors>, seed: Seed, clock: Clock) -> Arc<Self> {
        let stored = stores::stored(scenario);
        let file = |own: &stores::Stored| File {
            path: own.version.path.clone(),
            content: own.version.content.clone(),
            length: own.length,
        };
        Arc::new(Self {
            doors,
            route: if parts.mount { Route::Mount } else { Route::Java(&[]) },
            // The probes write, and Fluid may mount the dataset read-only.
            probes: if parts.mount && !super::settings::has_read_only_mount(scenario) {
                Route::Mount
            } else {
                Route::Java(&[])
            },
            expects_uploads: parts.jobs && config::write_type(scenario) == WriteType::AsyncThrough,
            awaited: Mutex::default(),
            stored: stored.iter().map(file).collect(),
            recorder: Recorder::new(clock, stored.into_iter().map(|own| own.version).collect()),
            spec: LoadSpec::new(&scenario.spec.workload),
            seed: seed.into(),
            inodes: Arc::default(),
            homes: Mutex::default(),
            epoch: Arc::default(),
            running: 0.into(),
            begun: false.into(),
            stopped: false.into(),
            steps: 0.into(),
            names: 0.into(),
        })
    }

    /// Call it before they begin.
    pub fn reseed(&self, seed: Seed) {
        *lock(&self.seed) = seed;
    }

    fn dice(&self, number: u32) -> Stream {
        lock(&self.seed).stream("upstream", number.into())
    }

    pub fn begin(&self) {
        self.begun.store(true, Relaxed);
    }

    pub fn has_begun(&self) -> bool {
        self.begun.load(Relaxed)
    }

    /// Each client ends after its current step.
    pub fn stop(&self) {
        self.stopped.store(true, Relaxed);
    }

    fn name(&self, kind: &str) -> String {
        format!("{kind}-{}", self.names.fetch_add(1, Relaxed))
    }

    async fn connect(self: &Arc<Self>, number: u32, route: Route) -> Client {
        let connection = Connection::open(number, self, route).await;
        let dice = self.dice(number);
        let (directories, files, removed, home) = Default::default();
        Client { all: self.clone(), connection, dice, directories, files, removed, home }
    }

    /// Client `number`. It connects at once, and works from [`Self::begin`] on.
    pub async fn run(self: Arc<Self>, number: u32) {
        let (mut client, name) = (self.connect(number, self.route).await, format!("client-{number}"));
        self.running.fetch_add(1, Relaxed);
        while !self.begun.load(Relaxed) {
            sleep(SLICE).await;
        }

        client.dice = self.dice(number);
        loop {
            sleep(client.dice.duration(self.spec.think.0, self.spec.think.1)).await;
            if self.stopped.load(Relaxed)
                || self.spec.operations.is_some_and(|most| self.steps.fetch_add(1, Relaxed) >= most)
            {
                break;
            }
            let kind = match self.spec.program(number) {
                Program::Reads => "read stored",
                Program::Writes => "create",
                _ => client.draw(),
            };
            let access =
                if ["list", "stat", "read", "read stored"].contains(&kind) { Access::Read } else { Access::Write };
            let now = || self.recorder.now();
            // What came of it is in the history.
            let _ = self.recorder.stalls.measure((name.clone(), access), &now, is_answer, client.work(kind)).await;
        }
        self.recorder.stalls.exit(&name, true);
        self.running.fetch_sub(1, Relaxed);
    }

    /// Asks for changes until `ended`.
    pub async fn probe(self: Arc<Self>, ended: Arc<AtomicBool>) {
        let mut client = self.connect(PROBE, self.probes).await;
        while !ended.load(Relaxed) {
            let _in_the_history = client.step("mkdir").await;
            sleep(SHORT).await;
        }
    }

    /// Writes a file, and reads from it and from every stored file. It tries until `ended`, which it sets once all of that has worked.
    pub async fn use_data_path(self: Arc<Self>, ended: Arc<AtomicBool>) {
        let mut reader = self.connect(PROBE, self.route).await;
        let mut writer = self.connect(PROBE, self.probes).await;
        let retries = async |lack: String| {
            *lock(&self.awaited) = lack;
            sleep(SHORT).await;
            !ended.load(Relaxed)
        };

        for file in &self.stored {
            while reader.read(file).await.is_err() && retries(format!("{} cannot be read", file.path)).await {}
        }
        while writer.write_and_read().await.is_err() && retries("no new file can be written and read".into()).await {}

        if let Some(file) = writer.files.last().filter(|_| self.expects_uploads) {
            let question = ["persisted".into(), file.path.clone()];
            while !self.doors.administer(&question).await.is_ok_and(|answer| answer == ["true"])
                && retries(format!("the job service does not upload {}", file.path)).await
            {}
        }
        ended.store(true, Relaxed);
    }

    /// Lists all homes, and reads every complete file in them.
    ///
    /// # Errors
    /// The directory that could not be listed.
    pub async fn scan(self: Arc<Self>) -> Result<FinalTree, String> {
        let mut connection = self.connect(SCANNER, SCANNING).await.connection;
        let mut tree = FinalTree { at: self.recorder.now(), ..FinalTree::default() };
        let mut open: Vec<String> = lock(&self.homes).iter().map(|(home, _)| home.clone()).collect();
        while let Some(directory) = open.pop() {
            let entries = match timeout(REACTION, connection.look(&directory)).await {
                Ok(Ok(entries)) => entries,
                Ok(Err(Errno::ENOENT)) => continue,
                Ok(Err(_)) => return Err(format!("{directory} cannot be listed")),
                Err(_) => return Err(format!("{directory}{LISTING_HANGS}")),
            };
            tree.entries.extend(self.with_parents(&directory));
            for seen in entries {
                let path = format!("{directory}/{}", seen.name);
                if seen.dir {
                    open.push(path);
                    continue;
                }
                if seen.completed
                    && let Err(error) = connection.read(&path, &content_of(&path), 0, seen.length).await
                {
                    tree.unreadable.push(Unreadable { path: path.clone(), file: seen.id, error });
                }
                tree.entries.push((path, seen));
            }
        }
        for file in &self.stored {
            connection.identify(&file.path, &file.content).await;
        }
        tree.entries.sort_by(|a, b| a.0.cmp(&b.0));
        tree.entries.dedup_by(|a, b| a.0 == b.0);
        Ok(tree)
    }

    /// A directory and those above it, as entries of the tree.
    pub fn with_parents(&self, directory: &str) -> Vec<(String, Seen)> {
        let ends = directory.match_indices('/').skip(1).map(|(end, _)| end).chain([directory.len()]);
        let entry = |end: usize| {
            let (path, name) = (&directory[..end], split(&directory[..end]).1);
            // Above the homes a name may occur twice.
            let id = lock(&self.inodes).of(if end <= self.spec.root().len() { path } else { name });
            (path.into(), Seen { name: name.into(), id, dir: true, length: 0, completed: true, version: 0 })
        };
        ends.map(entry).collect()
    }
}

impl Client {
    /// The next operation of the mix.
    fn draw(&mut self) -> &'static str {
        let mix = &self.all.spec.mix;
        let mut left = self.dice.below(mix.total().max(1));
        let drawn = mix.weights().into_iter().find(|(_, weight)| {
            let reached = left < u64::from(*weight);
            left = left.saturating_sub(u64::from(*weight));
            reached
        });
        let stored = self.files.is_empty() || !self.all.stored.is_empty() && self.dice.ratio(1, 2);
        match drawn.map_or("read", |(kind, _)| kind) {
            "rename" | "delete" if self.files.is_empty() => "create",
            "read" if stored => "read stored",
            "list" | "stat" if !mix.writes() => "read stored",
            kind => kind,
        }
    }

    /// A step that finds its home gone with the journals is taken again in a new one: the refusal does not end a stall.
    async fn work(&mut self, kind: &str) -> Result<(), Errno> {
        let done = self.step(kind).await;
        let has_moved = self.home.as_ref().is_some_and(|(_, made)| *made != self.all.epoch.load(Relaxed));
        if done == Err(Errno::ENOENT) && has_moved { self.step(kind).await } else { done }
    }

    async fn step(&mut self, kind: &str) -> Result<(), Errno> {
        if kind == "read stored" {
            let file = self.dice.pick(&self.all.stored).ok_or(Errno::ENOENT)?.clone();
            return self.read(&file).await;
        }
        self.settle().await?;
        let directory = self.dice.pick(&self.directories).ok_or(Errno::ENOENT)?.clone();
        let chosen = (!self.files.is_empty()).then(|| self.dice.below(self.files.len() as u64) as usize);
        match (kind, chosen) {
            ("mkdir", _) => {
                let path = format!("{}/{}", self.directories[0], self.all.name("directory"));
                self.connection.call(Call::Mkdir { path: path.clone(), recursive: false }).await?;
                self.directories.push(path);
            }
            ("create", _) => {
                let (path, sizes) = (format!("{directory}/{}", self.all.name("file")), self.all.spec.file_size);
                let (file, length, content) =
                    (self.connection.inode(&path), self.dice.range(sizes.0..=sizes.1), content_of(&path));
                self.connection.call(Call::Create { path: path.clone() }).await?;
                self.connection
                    .call(Call::Complete { file, path: path.clone(), length, content: content.clone() })
                    .await?;
                self.files.push(File { path, content, length });
            }
            // A file whose rename or delete has no known outcome is left alone from then on.
            ("rename", Some(chosen)) if split(&self.files[chosen].path).0 != directory => {
                let file = self.files.swap_remove(chosen);
                let path = format!("{directory}/{}", split(&file.path).1);
                self.connection.call(Call::Rename { from: file.path.clone(), to: path.clone() }).await?;
                self.files.push(File { path, ..file });
            }
            ("delete" | "rename", Some(chosen)) => {
                let path = self.files.swap_remove(chosen).path;
                self.removed = Some(path.clone());
                self.connection.call(Call::Delete { path, recursive: false }).await?;
            }
            ("stat", Some(chosen)) => {
                let path = self.removed.take().unwrap_or_else(|| self.files[chosen].path.clone());
                self.connection.call(Call::Stat { path }).await?;
            }
            ("read", Some(chosen)) => self.read(&self.files[chosen].clone()).await?,
            _ => drop(self.connection.call(Call::List { path: directory }).await?),
        }
        Ok(())
    }

    async fn write_and_read(&mut self) -> Result<(), Errno> {
        self.step("create").await?;
        let file = self.files.last().ok_or(Errno::ENOENT)?.clone();
        self.read(&file).await
    }

    /// Makes its home, or a new one in a new epoch.
    async fn settle(&mut self) -> Result<(), Errno> {
        let epoch = self.all.epoch.load(Relaxed);
        if self.home.as_ref().is_none_or(|(_, made)| *made != epoch) {
            let home = (format!("{}/{}", self.all.spec.root(), self.all.name("home")), epoch);
            lock(&self.all.homes).push(home.clone());
            (self.home, self.directories, self.files, self.removed) = (Some(home), Vec::new(), Vec::new(), None);
        }
        if let Some((path, _)) = self.home.clone().filter(|_| self.directories.is_empty()) {
            self.connection.call(Call::Mkdir { path: path.clone(), recursive: true }).await?;
            self.directories.push(path);
        }
        Ok(())
    }

    async fn read(&mut self, file: &File) -> Result<(), Errno> {
        let (sizes, offset) = (self.all.spec.read_size, self.dice.below(file.length.max(1)));
        let length = self.dice.range(sizes.0..=sizes.1).min(file.length - offset);
        self.connection.read(&file.path, &file.content, offset, length).await.map_err(|_| Errno(libc::EIO))
    }
}
