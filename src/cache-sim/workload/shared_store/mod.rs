//! A directory that a user changes through the cache, and another program behind the cache's back.
//!
//! The two take turns in a few subdirectories, the cases. A case outlives restarts and restores. It ends with the first command
//! that has no prompt answer, because that command may still take effect. `oracle::shared_store` judges what is left.

mod moves;
mod user;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use stormglass_cache::client::{ClientOptions, FileSystemClient};
use stormglass_cache::fuse::Fuse;
use stormglass_cache::wire::FsError;
use stormglass_cache::wire::master::is_staged;

use self::moves::{Command, Intrusion, Reading, Shown, View};
use self::user::User;
use super::client::Load;
use super::outside::Outside;
use super::pace::Pauses;
use crate::base::{SimTime, Stream, lock};
use crate::oracle::deadlines::{NOTICE, SHORT, TAKEOVER};
use crate::oracle::model::within;
use crate::oracle::shared_store::{ForeignFile, LastLoad, NearMiss, SHARED_DIRECTORY, SharedRead, SharedStoreEvidence};
use crate::rt::backend::world_now;
use crate::rt::chance;
use crate::rt::time::Instant;

/// How many cases go on side by side.
const OPEN_CASES: usize = 2;
/// The final scan lists every case.
const CASES_MAX: usize = 40;
/// The turns that follow each other without a pause.
const TURNS_AT_ONCE: u64 = 3;
/// What a long file has more than a short one. It spans two of the small blocks of a storm. Short lengths are even, and this is odd.
const LONG_BY: u64 = 4_097;
/// The bytes that a peek reads, and more than any file has.
const PEEK: u64 = 16;
const WHOLE: u64 = 1 << 20;
/// How `fs loadMetadata` begins its list of hidden entries.
const HIDDEN_HEADING: &str = "Entries of the under-store that the cache does not show";

pub(crate) struct SharedStore {
    /// The root of the work in the namespace, and its place in the store.
    root: String,
    outside: Outside,
    /// The URL of the shared directory.
    url: String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    cases: Vec<Case>,
    /// How often the other program has changed the store.
    intrusions: u64,
    reads: Vec<SharedRead>,
    last_load: Option<LastLoad>,
}

#[derive(Default)]
struct Case {
    /// The files that the store must keep, by length.
    owed: BTreeMap<u64, ForeignFile>,
    /// While a turn is under way, and for good if it has no prompt answer: the lengths of the files that it may destroy.
    at_risk: Option<BTreeSet<u64>>,
}

/// What one turn begins with.
struct Turn {
    case: usize,
    /// The case's directory, from the root of the work.
    directory: String,
    looked_at: SimTime,
    view: View,
    /// The lengths of the store's files, by their paths within the case.
    stored: BTreeMap<String, u64>,
    /// Until then, no request has timed out, and no other leader can have changed what the view shows.
    due: Instant,
}

impl SharedStore {
    /// `root` is the root of the work, and `url` its place in the store.
    pub fn new(root: &str, url: &str, outside: Outside) -> Self {
        Self { root: root.into(), outside, url: format!("{url}/{SHARED_DIRECTORY}"), state: Mutex::default() }
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// `left` has the lengths of the files that the store has in the shared directory.
    pub fn evidence(&self, left: BTreeSet<u64>) -> SharedStoreEvidence {
        let state = lock(&self.state);
        let mut owed = BTreeMap::new();

        for case in &state.cases {
            let is_safe = |length: &u64| case.at_risk.as_ref().is_none_or(|at_risk| !at_risk.contains(length));
            owed.extend(case.owed.clone().into_iter().filter(|(length, _)| is_safe(length)));
        }
        SharedStoreEvidence { owed, left, last_load: state.last_load.clone(), reads: state.reads.clone() }
    }

    /// Takes turns as the user and as the other program, until the load ends.
    pub(super) async fn change_until_over(&self, load: &Load, fuse: &Fuse) {
        let user = User::new(fuse.client().clone());
        let mut rng = chance::stream("shared store");
        let mut pauses = Pauses::new(&load.pacer, (SHORT, NOTICE * 2), 1);

        while !load.over() {
            pauses.wait(&mut rng).await;

            for _ in 0..TURNS_AT_ONCE {
                if load.over() || load.paused.load(Ordering::Relaxed) {
                    break;
                }
                let Some(case) = lock(&self.state).pick_case(&mut rng) else { break };
                let Some(turn) = self.begin_turn(case, &user).await else { break };

                // An upload checks its place in a local store, and then renames. Nobody can guard what comes between.
                let is_uploading = turn.view.values().any(|shown| *shown == Shown::UnstoredFile { is_pending: true });
                if !is_uploading && rng.ratio(2, 5) {
                    self.intrude(&turn, load.recorder().now(), &mut rng).await;
                } else if let Some(reading) =
                    Reading::draw(&turn.view, &turn.stored, &mut rng).filter(|_| rng.ratio(1, 3))
                {
                    self.read(&turn, reading, &user, fuse).await;
                } else {
                    self.command(&turn, &user, Command::draw(&turn.view, &mut rng)).await;
                }
            }
        }
    }

    /// None if the cache or the store does not answer promptly.
    async fn begin_turn(&self, case: usize, user: &User) -> Option<Turn> {
        let directory = format!("{SHARED_DIRECTORY}/case-{case}");
        let path = self.path_of(&directory);
        let due = Instant::now() + TAKEOVER;

        user.enter(&self.root, &path).await.ok()?;
        let looked_at = world_now();
        let view = user.look(&path).await.ok()?;
        let stored = self.files_within(&directory).await.ok()?;

        (Instant::now() < due).then_some(Turn { case, directory, looked_at, view, stored, due })
    }

    async fn read(&self, turn: &Turn, reading: Reading, user: &User, fuse: &Fuse) {
        let (name, asked) = match &reading {
            Reading::Peek(name) => (name, PEEK),
            Reading::Take(name) => (name, WHOLE),
        };
        let path = self.path_of(&format!("{}/{name}", turn.directory));
        let Some((length, bytes)) = user::read(fuse, &path, asked).await else { return };
        lock(&self.state).reads.push(SharedRead { path, at: world_now(), length, asked, bytes });

        // The read may have made the cache show another version.
        if let Reading::Take(name) = reading
            && let Some(turn) = self.begin_turn(turn.case, user).await
        {
            self.command(&turn, user, Command::Unlink(name)).await;
        }
    }

    async fn command(&self, turn: &Turn, user: &User, command: Command) {
        let top = self.path_of(&turn.directory);
        let named = turn.lengths(|path, length| command.names(&turn.view, path, length));
        {
            let case = &mut lock(&self.state).cases[turn.case];
            case.at_risk = Some(named.clone());
            for file in case.owed.values_mut() {
                file.commands.push(format!("`{command}`"));
            }
            for (path, length) in turn.stored.iter().filter(|(path, _)| command.may_name(path)) {
                let Some(file) = case.owed.get_mut(length) else { continue };
                file.near_misses.push(NearMiss {
                    path: format!("{top}/{path}"),
                    from: turn.looked_at,
                    until: SimTime::NEVER,
                });
            }
        }

        let is_answered = user.run(&top, &command).await;
        if is_answered && Instant::now() < turn.due {
            lock(&self.state).cases[turn.case].end_turn(&named);
        }
    }

    async fn intrude(&self, turn: &Turn, now: SimTime, rng: &mut Stream) {
        let intrusion = Intrusion::draw(&turn.view, rng);
        let target = intrusion.path();

        // A bucket can keep an object and a directory of one name. Elsewhere, whatever is in the way has to go.
        let keeps_both = self.outside.is_bucket() && !matches!(intrusion, Intrusion::Remove(_)) && rng.ratio(1, 4);
        let file_above = turn.stored.keys().find(|path| within(target, path));
        let cleared = (!keeps_both).then(|| file_above.map_or(target, String::as_str));
        let removed = turn.lengths(|path, _| path == target || cleared.is_some_and(|top| within(path, top)));

        let length = {
            let mut state = lock(&self.state);
            state.cases[turn.case].at_risk = Some(removed.clone());
            state.intrusions += 1;
            2 * state.intrusions + if rng.ratio(1, 2) { LONG_BY } else { 0 }
        };

        let place = |path: &str| format!("{}/{path}", turn.directory);
        let changed = async {
            if let Some(top) = cleared {
                self.outside.remove(&place(top)).await?;
            }
            match intrusion {
                Intrusion::WriteFile(_) => self.outside.make(&place(target), Some(length)).await,
                Intrusion::MakeDirectory(_) => self.outside.make(&place(target), None).await,
                Intrusion::Remove(_) => Ok(()),
            }
        };
        if changed.await.is_err() || Instant::now() >= turn.due {
            return;
        }

        let case = &mut lock(&self.state).cases[turn.case];
        case.end_turn(&removed);
        if matches!(intrusion, Intrusion::WriteFile(_)) {
            let path = self.path_of(&place(target));
            let file = ForeignFile { path, stored_at: now, commands: Vec::new(), near_misses: Vec::new() };
            case.owed.insert(length, file);
        }
    }

    /// Runs `fs loadMetadata -R`, as the last step of a restore does, and notes what it shows and names.
    ///
    /// # Errors
    /// What has failed.
    pub async fn load_metadata(&self, options: ClientOptions) -> Result<(), String> {
        let user = User::new(Arc::new(FileSystemClient::new(options)));
        let top = self.path_of(SHARED_DIRECTORY);
        let failed = |error: &dyn std::fmt::Display| format!("cannot load the metadata of {top}: {error}");

        // A restore may have taken the mount or the root of the work away.
        let mounts = user.writable_mounts().await.map_err(|error| failed(&error))?;
        if !mounts.iter().any(|point| within(&top, point)) {
            return Ok(());
        }
        match user.enter(&self.root, &top).await {
            Err(FsError::NotFound(_)) => return Ok(()),
            entered => entered.map_err(|error| failed(&error))?,
        }

        let stored = self.files_within(SHARED_DIRECTORY).await.map_err(|error| failed(&error))?;
        let printed = user.load_metadata(&top).await;
        if printed.status != 0 {
            return Err(failed(&printed.text.trim_end()));
        }
        let view = user.look(&top).await.map_err(|error| failed(&error))?;

        let mut load = LastLoad::default();
        for (path, length) in stored.into_iter().filter(|(path, _)| !is_staged(path)) {
            load.stored.insert(format!("{top}/{path}"), length);
        }
        for (path, shown) in view {
            if let Shown::StoredFile { length } = shown {
                load.shown.insert(format!("{top}/{path}"), length);
            }
        }
        let hidden = printed.text.lines().skip_while(|line| !line.starts_with(HIDDEN_HEADING));
        for line in hidden {
            if let Some(start) = line.find(&top) {
                let end = if line.trim_start().starts_with("directory") { "/" } else { "" };
                load.named.push(format!("{}{end}", &line[start..]));
            }
        }

        lock(&self.state).last_load = Some(load);
        Ok(())
    }

    fn path_of(&self, below_root: &str) -> String {
        format!("{}/{below_root}", self.root)
    }

    /// The lengths of the store's files below a directory, by their paths within it.
    async fn files_within(&self, directory: &str) -> io::Result<BTreeMap<String, u64>> {
        let files = self.outside.files(directory).await?;
        Ok(files.into_iter().map(|(path, length)| (path[directory.len() + 1..].to_owned(), length)).collect())
    }
}

impl State {
    fn pick_case(&mut self, rng: &mut Stream) -> Option<usize> {
        let open: Vec<usize> = (0..self.cases.len()).filter(|case| self.cases[*case].at_risk.is_none()).collect();

        if open.len() < OPEN_CASES && self.cases.len() < CASES_MAX {
            self.cases.push(Case::default());
            return Some(self.cases.len() - 1);
        }
        rng.pick(&open).copied()
    }
}

impl Case {
    /// The store need not keep the files of the lengths that are `given_up`.
    fn end_turn(&mut self, given_up: &BTreeSet<u64>) {
        self.owed.retain(|length, _| !given_up.contains(length));
        self.at_risk = None;

        for command in self.owed.values_mut().flat_map(|file| &mut file.near_misses) {
            command.until = command.until.min(world_now());
        }
    }
}

impl Turn {
    /// The lengths of the store's files that are `chosen` by their path and length.
    fn lengths(&self, chosen: impl Fn(&str, u64) -> bool) -> BTreeSet<u64> {
        self.stored.iter().filter(|(path, length)| chosen(path, **length)).map(|(_, length)| *length).collect()
    }
}
