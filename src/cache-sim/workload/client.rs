//! One client: a mount, and one step of its program after the other on it until the load ends.
//!
//! Errors are part of life and end nothing. A client that is started again is a new one to the masters, with new operation ids.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::future::join;
use stormglass_cache::client::{ClientOptions, FileSystemClient};
use stormglass_cache::fuse::{Errno, Fuse, FuseOptions};
use stormglass_cache::ufs::UnderStore;
use stormglass_cache::wire::OpId;

use super::keys::Keys;
use super::outside::Outside;
use super::pace::{Pacer, Pauses};
use super::plan::LoadSpec;
use super::programs::{Program, edits, neighbour};
use super::record::Recorder;
use super::shared_store::SharedStore;
use super::turns::{Actor, Seat, Turns};
use super::user::User;
use crate::base::{SimTime, Stream, lock};
use crate::oracle::FinalTree;
use crate::oracle::client_errors::ClientError;
use crate::oracle::deadlines::SHORT;
use crate::rt::chance;
use crate::rt::time::sleep;

/// The load of one run, shared by all clients.
pub struct Load {
    spec: LoadSpec,
    recorder: Arc<Recorder>,
    stopped: AtomicBool,
    /// Clients begin no step meanwhile.
    pub(crate) paused: AtomicBool,
    /// Readers also read a file whose metadata they have cached.
    pub(crate) warm: AtomicBool,
    /// A file that waits for a new leader can stay empty after its `close`, as on the mount of Alluxio.
    pub(crate) loses_closes: AtomicBool,
    /// Mounts have a second program.
    pub(crate) shares_mounts: AtomicBool,
    /// The operations of those programs.
    pub(crate) of_neighbours: Mutex<BTreeSet<OpId>>,
    pub(crate) pacer: Pacer,
    /// A twin repeats the steps, so the pauses must not use the dice of the steps.
    pub(crate) has_twin: AtomicBool,
    pub(crate) turns: Turns,
    pub(crate) errors: Mutex<Vec<ClientError>>,
    running: AtomicU32,
    /// When each client began its latest step.
    last_steps: Mutex<BTreeMap<u32, SimTime>>,
    begun: AtomicU64,
    failed: Mutex<BTreeMap<Errno, u64>>,
    done_once: Mutex<BTreeSet<&'static str>>,
    pub(super) edits: Mutex<edits::Model>,
    pub(crate) outside: OnceLock<Outside>,
    pub(crate) keys: OnceLock<Keys>,
    /// Set if another program changes a directory of the store.
    pub(crate) shared_store: OnceLock<SharedStore>,
}

impl Load {
    /// A load that nobody carries yet.
    pub fn new(spec: LoadSpec, recorder: Arc<Recorder>) -> Arc<Self> {
        Arc::new(Self {
            spec,
            recorder,
            stopped: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            warm: AtomicBool::new(false),
            loses_closes: AtomicBool::new(false),
            shares_mounts: AtomicBool::new(false),
            of_neighbours: Mutex::default(),
            pacer: Pacer::default(),
            has_twin: AtomicBool::new(false),
            turns: Turns::default(),
            errors: Mutex::default(),
            running: AtomicU32::new(0),
            last_steps: Mutex::default(),
            begun: AtomicU64::new(0),
            failed: Mutex::default(),
            done_once: Mutex::default(),
            edits: Mutex::default(),
            outside: OnceLock::new(),
            keys: OnceLock::new(),
            shared_store: OnceLock::new(),
        })
    }

    /// What the scenario says of all clients.
    pub const fn spec(&self) -> &LoadSpec {
        &self.spec
    }

    fn has_neighbour(&self, program: Program) -> bool {
        self.shares_mounts.load(Ordering::Relaxed) && neighbour::fits(program)
    }

    /// Runs a step of a mount's second program, and notes its operations. They enter the history while the step is polled.
    async fn as_neighbour<T>(&self, step: impl Future<Output = T>) -> T {
        let mut step = Box::pin(step);
        let noting = poll_fn(|context| {
            let known = self.recorder.len();
            let polled = step.as_mut().poll(context);

            self.recorder.look(|all| lock(&self.of_neighbours).extend(all.iter().skip(known).map(|made| made.op)));
            polled
        });
        noting.await
    }

    /// Whether nobody asked this of `what` before.
    pub(super) fn first(&self, what: &'static str) -> bool {
        lock(&self.done_once).insert(what)
    }

    /// What the clients saw.
    pub fn recorder(&self) -> &Arc<Recorder> {
        &self.recorder
    }

    /// Asks all clients to end after the operation that is under way.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
        self.pacer.burst();
        self.turns.wake();
    }

    /// Client programs that have begun and neither ended nor died.
    pub fn running(&self) -> u32 {
        self.running.load(Ordering::Relaxed)
    }

    /// Whether every client that runs has begun a step since then.
    pub(crate) fn all_stepped_since(&self, since: SimTime) -> bool {
        lock(&self.last_steps).values().filter(|at| **at >= since).count() >= self.running() as usize
    }

    /// Whether no more operations will begin.
    pub fn over(&self) -> bool {
        let all = self.spec.operations.is_some_and(|most| self.begun() >= most);
        all || self.stopped.load(Ordering::Relaxed) || self.turns.are_used_up()
    }

    /// Steps that were begun.
    pub fn begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    /// What the programs say of the tree that everybody left: whose, and what is wrong, if anything is.
    pub(crate) fn left(&self, tree: &FinalTree) -> Vec<(String, Option<String>)> {
        let all = Program::ALL.into_iter().filter(|program| self.spec.programs.contains(program));
        all.filter_map(|program| Some((program.name().to_owned(), program.check(self.spec.root(), tree)?.err())))
            .collect()
    }

    /// What `edits` has found wrong, under way and in the final tree. None if that program does not run.
    pub(crate) fn wrong_edits(&self, tree: Option<&FinalTree>) -> Option<Vec<edits::Mismatch>> {
        let runs = self.spec.programs.contains(&Program::Edits);
        runs.then(|| lock(&self.edits).mismatches(self.spec.root(), tree))
    }

    /// What steps failed with, and how often.
    pub fn failed(&self) -> BTreeMap<Errno, u64> {
        lock(&self.failed).clone()
    }
}

/// Counts a client as running. When it goes, however it does, nobody waits for its calls any more.
struct Running<'a>(&'a Load, u32);

impl<'a> Running<'a> {
    fn new(load: &'a Load, number: u32) -> Self {
        load.running.fetch_add(1, Ordering::Relaxed);
        Self(load, number)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::Relaxed);
        self.0.recorder.abandon(self.1);
        self.0.recorder.stalls.exit(&format!("client-{}", self.1), self.0.over());
    }
}

/// Client `number`, which runs its program until the load is over.
pub async fn run(load: Arc<Load>, number: u32, client: ClientOptions, fuse: FuseOptions, store: Arc<dyn UnderStore>) {
    run_with(load, number, client, |client| Fuse::new(client, store, fuse)).await;
}

/// The same on the mount that `mount` makes.
pub(crate) async fn run_with(
    load: Arc<Load>,
    number: u32,
    client: ClientOptions,
    mount: impl FnOnce(Arc<FileSystemClient>) -> Fuse + Clone,
) {
    let _running = Running::new(&load, number);
    let shared_store = load.shared_store.get().filter(|_| number == 0);
    // Its user has a mount of its own, whose calls stay out of the history.
    let shared_store =
        shared_store.map(|store| (store, mount.clone()(Arc::new(FileSystemClient::new(client.clone())))));
    let client = Arc::new(FileSystemClient::audited(client, load.recorder.audit(number)));
    let user = User::new(&load, number, mount(client));
    let program = load.spec.program(number);
    let stream = chance::stream("workload");
    user.mounted().await;
    if let Err(errno) = program.set_up(&user).await {
        tracing::debug!(client = number, %errno, "not set up");
    }

    let first = async {
        let own = work(&load, &user, Seat::First, stream);
        match shared_store {
            Some((store, fuse)) => join(own, Box::pin(store.change_until_over(&load, &fuse))).await.0,
            None => own.await,
        }
    };
    if program == Program::Reads && load.warm.load(Ordering::Relaxed) {
        join(first, user.read_warm(chance::stream("warm reads"))).await;
    } else if load.has_neighbour(program) {
        join(first, work(&load, &user, Seat::Neighbour, chance::stream("neighbour"))).await;
    } else {
        first.await;
    }
}

async fn work(load: &Load, user: &User<'_>, seat: Seat, mut stream: Stream) {
    let client = user.number();
    let program = load.spec.program(client);
    let neighbours = load.spec.programs.iter().filter(|program| load.has_neighbour(**program)).count();
    let mut pauses = Pauses::new(&load.pacer, load.spec.think, (load.spec.programs.len() + neighbours) as u32);

    let has_twin = load.has_twin.load(Ordering::Relaxed);
    let mut pause_dice = has_twin.then(|| chance::stream("pauses"));
    let actor = Actor { client, seat };
    load.turns.start(actor);

    while !load.over() {
        if load.turns.is_prescribed() {
            load.turns.wait_for(actor, || load.over()).await;
        } else {
            pauses.wait(pause_dice.as_mut().unwrap_or(&mut stream)).await;
        }
        if load.over() {
            return;
        }
        if load.paused.load(Ordering::Relaxed) {
            sleep(SHORT).await;
            continue;
        }

        load.begun.fetch_add(1, Ordering::Relaxed);
        if has_twin {
            load.turns.begin(actor, user.recent());
        }
        let from = load.recorder.now();
        lock(&load.last_steps).insert(client, from);
        let mut idle = Duration::ZERO;
        let done = match seat {
            Seat::First => program.step(user, &mut stream).await,
            Seat::Neighbour => load.as_neighbour(neighbour::step(program, user, &mut idle, &mut stream)).await,
        };
        load.turns.end();

        if let Err(errno) = done {
            *lock(&load.failed).entry(errno).or_default() += 1;
            let until = load.recorder.now();
            lock(&load.errors).push(ClientError {
                client,
                is_neighbour: matches!(seat, Seat::Neighbour),
                program: program.name(),
                errno,
                from,
                until,
                idle,
            });
        }
    }
}
