//! Changes below a writable mount: in the under-store first, then in the journal.
//!
//! Each holds a lock on its paths. A delete or rename is journaled as an intent before the under-store is touched, and keeps its lock
//! until it is finished or undone, by this leader or the next. While a master of protocol version 1 is in the group, intents last for
//! one term only.

use stormglass_planted::Bug;

use super::jobs::Job;
use super::listings::same_as;
use super::renames::Move;
use super::service::{Service, paths, wall_ms};
use super::state::{Command, Effect, Intent, Outcome, Part, Reply, Stage, Wanted};
use super::term::Term;
use super::transfer::{Copies, would_replace};
use crate::path_locks::{Mode, PathGuard, within};
use crate::rt::time::{Duration, Instant, sleep, timeout, timeout_at};
use crate::ufs::local::is_away;
use crate::ufs::{Modes, UfsResult, writable};
use crate::wire::master::{Change, MasterRequest, PosixChange, is_staged};
use crate::wire::{FsError, FsResult, OpId};

/// Between attempts at a change that the under-store did not answer.
const FINISH_INTERVAL: Duration = Duration::from_millis(500);
/// How long a request waits for its paths and for the under-store. A client whose attempt times out closes its connection, and so fails
/// its calls on other paths too.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const WAITING: &str = "a change of this path waits for the under-store";

/// A delete or rename that a leader works on.
pub(super) struct Work {
    intent: Intent,
    /// Whether its intent belongs in the journal.
    journaled: bool,
    /// Whether an earlier leader began it. Other programs may have used its names since.
    resumed: bool,
    copies: Copies,
}

impl Work {
    pub fn resumed(intent: Intent) -> Self {
        Self { intent, journaled: true, resumed: true, copies: Copies::default() }
    }
}

impl Service {
    /// `plain` is the change without its POSIX attributes.
    pub(super) async fn change_below_mount(
        &self,
        term: &Term,
        op: OpId,
        change: Change,
        plain: &Change,
    ) -> FsResult<Reply> {
        self.replica.read(|state, _| state.storable(plain))?;
        for path in paths(plain) {
            // A new name changes nothing in the under-store before its entry is committed, so it needs no confirmation.
            let known = self.replica.read(|state, _| matches!(state.unloaded(path, true), Ok(None)));
            if !(known && matches!(plain, Change::Create { .. })) {
                self.loaded(term, path, true).await?;
            }
        }
        let (by, late) = (Instant::now() + ANSWER_WITHIN, |_| FsError::Unavailable(WAITING.into()));
        let turn = timeout_at(by, self.turn_for(term, plain)).await.map_err(late)??;
        // An earlier attempt may have held the turn.
        if let Some(reply) = self.replica.read(|state, _| state.recall(op)) {
            return Ok(reply);
        }
        let mut is_store_away = false;
        if let Some((path, url)) = self.replica.read(|state, _| state.local_place(plain)) {
            match self.ufs.admit(&url).await {
                Ok(()) => {}
                // Most programs ignore an error of `close`, so the new version waits in the cache.
                Err(error) if is_away(&error) && paths(plain).any(is_staged) => is_store_away = true,
                Err(error) => {
                    tracing::warn!(path, %error, "the under-store cannot take it");
                    // An error of the device passes, and the client tries again.
                    return Err(if error.retryable() { error.into() } else { FsError::ReadOnly(path.into()) });
                }
            }
        }
        Box::pin(self.store_new_name(term, &change, plain)).await?;
        if let Change::Rename { to, .. } = plain
            && self.exists(to)
        {
            // The source notes which object it replaces, if it is not stored itself.
            self.guard_uploads(term).await?;
        }
        self.note_landings(term, plain).await?;
        if !is_store_away {
            timeout_at(by, Box::pin(self.reconcile_files(term, plain))).await.map_err(late)??;
        }
        timeout_at(by, Box::pin(self.load_above(term, plain))).await.map_err(late)??;
        if let Ok(Some(effect)) = self.replica.read(|state, _| state.effect(plain)) {
            let journaled = self.upgrade(term).await?;
            // A successor needs version 5 to contest this work, and cannot agree on it while this master is frozen.
            Box::pin(self.mirror(term)).await?;
            let stage = match &effect {
                // Without an intent, nobody would know after a failover that the files have moved.
                Effect::Rename { from, .. } if !journaled || writable::local_path(from).is_none() => Stage::Copying,
                _ => Stage::InPlace,
            };
            let work = Work {
                intent: Intent { op, change, effect, stage },
                journaled,
                resumed: false,
                copies: Copies::default(),
            };
            // As a job it outlives its client, and not the term.
            return timeout_at(by, term.jobs.run(Job::Through(Box::new(work)), turn)).await.map_err(late)?;
        }
        if let Change::Rename { from, to } = plain
            && is_staged(from)
            && let Ok((old, new)) = self.replica.read(|state, _| Ok::<_, FsError>((state.stat(to)?, state.stat(from)?)))
        {
            term.uploads.succeeds(old.id, new.id);
        }
        // A change that will be refused is refused by the journal, which remembers it.
        self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await
    }

    /// Makes a new directory in the under-store, if its mount asks for that. A new link is uploaded later, as a file is.
    async fn store_new_name(&self, term: &Term, change: &Change, plain: &Change) -> FsResult<()> {
        let Some(path) = paths(plain).next() else { return Ok(()) };
        let own = match change {
            Change::Posix(PosixChange::Make { attributes, .. }) => attributes.clone(),
            _ => Default::default(),
        };
        if own.link.is_some() && self.replica.read(|state, _| state.keeps_attributes(path)) {
            self.mirror(term).await?;
        }

        let Some(url) = self.replica.read(|state, _| state.directory_to_store(plain)) else { return Ok(()) };
        let modes = Modes { own, ..self.replica.read(|state, _| state.modes(path)) };
        let open = self.open_store(term, &url).await?;
        self.in_time(open.store.make_dir(&open.folder, &url, &modes)).await
    }

    /// Before a stored file of a local store is removed, renamed or replaced, while its blocks can still be compared with its object.
    ///
    /// This also keeps a change from becoming an intent while its store is away.
    async fn reconcile_files(&self, term: &Term, change: &Change) -> FsResult<()> {
        if !matches!(change, Change::Delete { .. } | Change::Rename { .. }) {
            return Ok(());
        }

        for path in paths(change) {
            if let Change::Rename { from, to } = change
                && path == to
                && self.withhold_as_replaced(term, from, to).await?
            {
                // The file stays a version that the cache has not shown, so an upload over it is narrowed too.
                continue;
            }

            let Ok(inode) = self.replica.read(|state, _| state.stat(path)) else { continue };
            match self.replica.read(|state, _| state.local_object(inode.id)) {
                Some(place) if inode.dir => drop(self.in_time(self.version(&place.url)).await?),
                Some(_) => self.reconcile(term, inode.id).await?,
                None => {}
            }
        }
        Ok(())
    }

    /// Finishes the first listing of each directory above a change that touches the under-store, and of those that a recursive delete
    /// knows in part. The caller has the turn.
    ///
    /// A first listing takes no lock on paths, so it could see the change half done, or be journaled after it. The parent is not enough:
    /// a listing further up makes a directory that was made through the cache unlisted.
    async fn load_above(&self, term: &Term, change: &Change) -> FsResult<()> {
        if !self.replica.read(|state, _| matches!(state.effect(change), Ok(Some(_)))) {
            return Ok(());
        }

        for path in paths(change) {
            for (end, _) in path.match_indices('/') {
                let dir = &path[..end.max(1)];
                let is_unlisted = self
                    .replica
                    .read(|state, _| state.goes_through(dir) && matches!(state.unloaded(dir, true), Ok(Some(_))));
                if is_unlisted {
                    self.loaded(term, dir, true).await?;
                }
            }
        }

        if let Change::Delete { path, recursive: true } = change {
            self.load_below(term, path).await?;
        }
        Ok(())
    }

    /// Before a file is removed, renamed or replaced: if its upload has landed without a journal entry, that object goes with it.
    async fn note_landings(&self, term: &Term, change: &Change) -> FsResult<()> {
        let moves = matches!(change, Change::Delete { .. } | Change::Rename { .. });
        for (path, is_source) in paths(change).zip([true, false]).filter(|_| moves) {
            let unmarked = self.replica.read(|state, _| {
                let file = state.stat(path).ok()?.id;
                let in_doubt = !state.shadows(file) && term.uploads.may_have_landed(file);
                Some((file, in_doubt.then(|| state.wanted_file(file))??))
            });
            // The `close` that replaces a file does not wait for the store.
            if let Some((file, wanted)) = unmarked
                && (!is_source || self.has_landed(&wanted).await?)
                && self.upgrade(term).await?
            {
                self.journal(term, Command::Part(Part::Shadow(file))).await?;
            }
        }
        Ok(())
    }

    /// A store that refuses the question must not keep a user from removing what it never took.
    async fn has_landed(&self, wanted: &Wanted) -> FsResult<bool> {
        match timeout(ANSWER_WITHIN, self.version(&wanted.target)).await {
            Ok(Ok(found)) => Ok(found.is_some_and(|found| wanted.may_be(&found))),
            Ok(Err(error)) if !error.retryable() => {
                tracing::warn!(url = wanted.target, %error, "an earlier upload may have left an object");
                Ok(false)
            }
            _ => Err(FsError::Unavailable(WAITING.into())),
        }
    }

    async fn turn_for(&self, term: &Term, change: &Change) -> FsResult<PathGuard> {
        // It will be refused, and need not wait for what is under way below.
        if let Change::Mkdir { path, .. } | Change::Create { path, .. } = change
            && self.exists(path)
        {
            let turn = term.paths.lock(path, Mode::Shared).await;
            if self.exists(path) {
                return Ok(turn);
            }
        }
        let turn = term.paths.enqueue(paths(change), Mode::Exclusive).granted().await;
        // A missing parent may be made before the refusal is applied. Masters of version 1 would then rename without the under-store.
        if self.replica.read(|state, _| state.effect(change)).is_err() && !self.upgrade(term).await? {
            drop(turn);
            return Ok(term.paths.lock("/", Mode::Exclusive).await);
        }
        Ok(turn)
    }

    /// Waits while the object of `path` may have been renamed in the under-store and not yet in the journal.
    pub(super) async fn await_move(&self, term: &Term, path: &str) -> FsResult<()> {
        if self.is_moving(path) {
            let waited = timeout(ANSWER_WITHIN, term.paths.lock(path, Mode::Shared)).await;
            waited.map_err(|_| FsError::Unavailable(format!("{path} is being renamed")))?;
        }
        Ok(())
    }

    pub(super) fn is_moving(&self, path: &str) -> bool {
        let moves = |intent: &Intent| {
            matches!((intent.stage, &intent.effect), (Stage::InPlace, Effect::Rename { .. }))
                && paths(&intent.change).any(|top| within(path, top))
        };
        self.replica.read(|state, _| state.intents().any(moves))
    }

    /// Refuses while a delete or rename is under way below `top`. To queue for the lock of `top` would hold up every path below it.
    pub(super) fn require_no_intent(&self, top: &str) -> FsResult<()> {
        self.replica.read(|state, _| {
            match state.intents().flat_map(|intent| paths(&intent.change)).find(|path| within(path, top)) {
                Some(path) => {
                    Err(FsError::Unavailable(format!("a delete or rename of {path} waits for the under-store")))
                }
                None => Ok(()),
            }
        })
    }

    pub(super) fn exists(&self, path: &str) -> bool {
        self.replica.read(|state, _| state.stat(path).is_ok())
    }

    /// Works on a change until it is finished or undone. The caller has the turn. The client is answered after the first attempt.
    pub(super) async fn through(&self, term: &Term, mut work: Work, answer: impl FnOnce(FsResult<Reply>)) {
        let (op, began) = (work.intent.op, Instant::now());
        let forgotten = work.resumed && Bug::IntentForgotten.is_planted();
        let mut done = if forgotten { Err(FsError::Busy("/".into())) } else { self.attempt(term, &mut work).await };
        let mut tidied = if forgotten { Ok(()) } else { self.tidy(term, &work, &done).await };
        answer(done.clone());
        while unanswered(&tidied) && began.elapsed() < self.config.ufs_timeout {
            sleep(FINISH_INTERVAL).await;
            if unanswered(&done) {
                done = self.attempt(term, &mut work).await;
            }
            tidied = self.tidy(term, &work, &done).await;
        }
        if let Err(error) = tidied {
            tracing::warn!(change = ?work.intent.change, %error, "given up: the under-store may have objects under both names, or none");
        }
        while self.replica.read(|state, _| state.intents().any(|intent| intent.op == op))
            && self.journal(term, Command::Part(Part::End(op))).await.is_err()
        {
            sleep(FINISH_INTERVAL).await;
        }
    }

    /// Makes the change in the under-store and journals it. Repeating it is harmless.
    async fn attempt(&self, term: &Term, work: &mut Work) -> FsResult<Reply> {
        let Intent { op, change, effect, stage } = work.intent.clone();
        // A journal that may be an old copy must not repeat its deletes.
        term.may_answer(&MasterRequest::Report)?;
        let source = paths(&change).next().unwrap_or_default();
        if let (Effect::Rename { from, to, dir: true }, Stage::Copying, None) = (&effect, stage, &work.copies.foreign)
            && !work.resumed
        {
            let expected = self.expected_below(term, source, from);
            let (sources, foreign) = self.in_time(self.before_copying((from, to), &expected)).await?;
            if would_replace(&sources, &foreign) {
                return Err(FsError::NotEmpty(paths(&change).last().unwrap_or_default().into()));
            }
            work.copies.foreign = Some(foreign);
        }
        // Both also show that this master still leads: a deposed one could not journal what it does to the under-store.
        if work.journaled && !self.replica.read(|state, _| state.intents().any(|intent| intent.op == op)) {
            self.journal(term, Command::Part(Part::Begin(work.intent.clone()))).await?;
        } else {
            self.confirm(term).await?;
        }
        let (recalled, now) = self.replica.read(|state, index| {
            let forgotten = Reply { index, result: Ok(Outcome::Done), freed: Vec::new() };
            (state.recall(op).or((stage == Stage::Removing).then_some(forgotten)), state.effect(&change))
        });
        match (recalled, now) {
            (Some(reply), _) => return Ok(reply),
            (None, Ok(Some(now))) if now == effect => {}
            // An entry whose client had given up was applied only now. The journal decides what becomes of the change.
            (None, Ok(None) | Err(_)) => {
                return self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await;
            }
            (None, Ok(Some(_))) => return Err(FsError::Busy(paths(&change).collect::<Vec<_>>().join(", "))),
        }
        Box::pin(self.carry_out(term, work)).await?;
        // Not in the queue, where it would be given up with its request: it is done in the under-store.
        let command = Command::Through { op, wall_ms: wall_ms(), change };
        crate::stages::journaling(command.stage(), self.group.propose(command)).await
    }

    /// Makes the change in the under-store.
    async fn carry_out(&self, term: &Term, work: &mut Work) -> FsResult<()> {
        let Intent { change, effect, stage, .. } = &work.intent;
        let source = paths(change).next().unwrap_or_default();
        let target = paths(change).last().unwrap_or_default();

        match effect {
            Effect::Delete { url, dir: false } if url.ends_with('/') => {
                let open = self.open_store(term, url).await?;
                self.in_time(open.store.remove_directories(&open.folder, std::slice::from_ref(url))).await
            }
            Effect::Delete { url, dir } => {
                self.remove_shown(term, source, url, work.resumed).await?;
                if *dir {
                    self.warn_if_left(url).await;
                }
                Ok(())
            }
            Effect::Rename { from, dir: false, .. }
                if Bug::RotationDeletesObject.is_planted()
                    && self.replica.read(|state, _| state.stored_files(source).is_empty()) =>
            {
                self.remove_shown(term, source, from, false).await
            }
            Effect::Rename { from, to, dir } => {
                let moving = Move { source, target, from, to, is_dir: *dir, is_resumed: work.resumed };
                if *stage == Stage::InPlace {
                    return self.rename_in_place(term, moving).await;
                }
                self.copy(term, moving, &mut work.copies).await?;
                self.note_copied_versions(term, (from, to), source).await
            }
        }
    }

    /// After a rename by copying, removes the old names. After one that has failed, removes the copies.
    async fn tidy(&self, term: &Term, work: &Work, done: &FsResult<Reply>) -> FsResult<()> {
        if unanswered(done) {
            return done.clone().map(drop);
        }
        let (Effect::Rename { from, to, dir }, Change::Rename { from: old, to: new }) =
            (&work.intent.effect, &work.intent.change)
        else {
            return Ok(());
        };
        if work.intent.stage == Stage::InPlace {
            return Ok(());
        }
        self.confirm(term).await?;
        let moving = Move { source: old, target: new, from, to, is_dir: *dir, is_resumed: work.resumed };
        if done.as_ref().is_ok_and(|reply| reply.result.is_ok()) {
            // A later leader has not seen the sources, and finds their names in the journal.
            let sources = work.copies.sources.as_ref();
            let expected = sources.map_or_else(|| self.expected_below(term, new, to), same_as);
            Box::pin(self.remove_copied(term, moving, &expected, sources)).await
        } else if *dir && self.exists(old) && (work.resumed || work.copies.foreign.is_some()) {
            let expected = self.expected_below(term, old, from);
            Box::pin(self.remove_copies(term, moving, &expected, &work.copies)).await
        } else {
            Ok(())
        }
    }

    pub(super) async fn in_time<T>(&self, work: impl Future<Output = UfsResult<T>>) -> FsResult<T> {
        let late = |_| FsError::Unavailable("the under-store does not answer".into());
        Ok(timeout(self.config.ufs_timeout, work).await.map_err(late)??)
    }
}

/// Whether it may or may not have been done.
fn unanswered<T>(result: &FsResult<T>) -> bool {
    result.as_ref().is_err_and(FsError::retryable)
}
