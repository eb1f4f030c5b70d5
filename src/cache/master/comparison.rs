//! Compares the files under a hold with their under-store, and has the workers keep the blocks of those that it lacks.
//!
//! The listing of a bucket may be out of date. So it can confirm only a file that has no blocks to lose, and every other file is asked
//! for by its name. Limit: an object that another program removes after its comparison goes unnoticed until the next one.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

use super::persist::step;
use super::same_content::Likeness;
use super::service::{Service, paths};
use super::state::State;
use super::term::Term;
use crate::path_locks::within;
use crate::rt::time::{Duration, Instant, sleep, timeout};
use crate::ufs::{REQUESTS_AT_ONCE, UfsEntry};
use crate::wire::master::{Lack, MissingFile, Page};
use crate::wire::rpc::{Channel, WorkerProtocol};
use crate::wire::worker::WorkerRequest;
use crate::wire::{BlockId, FsError, FsResult, InodeId, UfsRef, WorkerAddress};

/// Between two rounds, while a file is missing or its store does not answer.
const INTERVAL: Duration = Duration::from_secs(2);
/// Between two rounds, while a store refuses to tell about a file.
const AFTER_REFUSAL: Duration = Duration::from_secs(60);
/// How often a leader looks whether it may trust its journal yet.
const DOUBT_POLL: Duration = Duration::from_millis(50);
/// How long a request waits for the store or for a worker. A client waits longer for one attempt.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// How long a round waits for the next answer of a store.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Blocks in one request to a worker, which may sync each of them.
const KEEP_MAX: usize = 64;
/// Files in one page. With the longest paths it still fits a frame.
const PAGE_FILES: usize = 500;

/// The copies of blocks that their workers have pinned.
type Pinned = BTreeSet<(WorkerAddress, BlockId)>;

/// The files of one mount that wait for their comparison.
#[derive(Default)]
struct Unchecked {
    /// Those that have had blocks.
    cached: Vec<InodeId>,
    /// The others, by the URL of their directory.
    by_directory: BTreeMap<String, Vec<InodeId>>,
}

/// Works on the holds for as long as the term lasts.
pub(super) async fn run(service: &Service, term: &Term) {
    while term.in_doubt() {
        sleep(DOUBT_POLL).await;
    }

    let mut pinned = Pinned::new();
    let mut has_warned = false;
    let mut refused_at: Option<Instant> = None;
    let mut is_asked = true;
    let mut has_compared_all = false;
    while !term.is_refused() {
        if is_asked || refused_at.is_none_or(|at| at.elapsed() >= AFTER_REFUSAL) {
            let failure = service.compare_unchecked(term).await.err();
            refused_at = failure.as_ref().filter(|error| !error.retryable()).map(|_| Instant::now());

            if let Some(error) = failure.filter(|_| !has_warned) {
                tracing::warn!(%error, "files stay cached until they can be compared with their under-store");
                has_warned = true;
            }
        }

        if !has_compared_all && !term.holds.has_unchecked() {
            service.accept_copied_stores().await;
            has_compared_all = true;
        }

        service.replica.read(|state, _| term.holds.forget_removed(state));
        let missing = term.holds.missing(None);
        service.observer.count_missing(missing.len());
        service.pin_blocks(term, &missing, &mut pinned).await;

        if missing.is_empty() && !term.holds.has_unchecked() {
            term.holds.changed.notified().await;
            is_asked = true;
        } else {
            is_asked = timeout(INTERVAL, term.holds.changed.notified()).await.is_ok();
        }
    }
}

/// The first error, but one that a retry can cure goes before a refusal: the next round then comes soon.
fn first_to_retry(first: FsResult<()>, next: FsResult<()>) -> FsResult<()> {
    let has_precedence = |result: &FsResult<()>| result.as_ref().is_err_and(FsError::retryable);

    if has_precedence(&next) && !has_precedence(&first) { next } else { first.and(next) }
}

/// Whether a delete or rename is at work on the object of `path`.
fn is_changing(state: &State, path: &str) -> bool {
    state.intents().flat_map(|intent| paths(&intent.change)).any(|top| within(path, top))
}

impl Service {
    /// One round over the files that wait for their comparison. A store that fails does not hold up the files of another mount.
    async fn compare_unchecked(&self, term: &Term) -> FsResult<()> {
        let mut by_mount = BTreeMap::<String, Unchecked>::new();
        for file in term.holds.unchecked() {
            self.replica.read(|state, _| {
                let (Some(point), Some((_, object))) = (state.writable_mount_of(file), state.object_of(file)) else {
                    term.holds.lift(file);
                    return;
                };

                let unchecked = by_mount.entry(point.to_owned()).or_default();
                if state.was_cached(file) {
                    unchecked.cached.push(file);
                } else {
                    let directory = object.url.trim_end_matches(|letter| letter != '/');
                    unchecked.by_directory.entry(directory.to_owned()).or_default().push(file);
                }
            });
        }

        let rounds = join_all(by_mount.into_values().map(|unchecked| self.compare_mount(term, unchecked))).await;
        rounds.into_iter().fold(Ok(()), first_to_retry)
    }

    /// The files with blocks come first, because they hold space. The round ends early if the store is unwell.
    async fn compare_mount(&self, term: &Term, unchecked: Unchecked) -> FsResult<()> {
        let mut result = self.compare_each(term, unchecked.cached).await;

        for (directory, files) in unchecked.by_directory {
            if result.as_ref().is_err_and(FsError::retryable) {
                break;
            }

            let unconfirmed = self.confirm_by_listing(term, &directory, files).await;
            result = first_to_retry(result, self.compare_each(term, unconfirmed).await);
        }
        result
    }

    /// Lifts the holds of the files that a listing shows. Returns the others.
    async fn confirm_by_listing(&self, term: &Term, directory: &str, mut files: Vec<InodeId>) -> Vec<InodeId> {
        // After an error, the question for each file tells what is wrong.
        let listed = step(0, self.ufs.list(directory)).await.unwrap_or_default();
        let listed: BTreeMap<&str, &UfsEntry> = listed.iter().map(|entry| (entry.name.as_str(), entry)).collect();

        files.retain(|file| {
            let is_listed = self.replica.read(|state, _| {
                let Some((name, known)) = state.object_of(*file) else { return false };
                let found = listed.get(name).filter(|_| known.url.starts_with(directory));
                found.is_some_and(|found| !found.dir && found.fingerprint == known.fingerprint)
            });
            if is_listed {
                term.holds.lift(*file);
            }
            !is_listed
        });
        files
    }

    /// Gives up once the store has answered none of the requests for a while.
    async fn compare_each(&self, term: &Term, files: Vec<InodeId>) -> FsResult<()> {
        let comparisons = stream::iter(files).map(|file| self.compare(term, file));
        let mut comparisons = comparisons.buffer_unordered(REQUESTS_AT_ONCE);

        let mut result = Ok(());
        loop {
            match timeout(SILENCE_MAX, comparisons.next()).await {
                Ok(Some(next)) => result = first_to_retry(result, next),
                Ok(None) => return result,
                Err(_) => return Err(FsError::Unavailable("the under-store does not answer".into())),
            }
        }
    }

    /// Asks the store for the object of one file. The file stays unchecked if a client has moved it meanwhile.
    async fn compare(&self, term: &Term, file: InodeId) -> FsResult<()> {
        let object = |state: &State| state.object_of(file).map(|(_, object)| object.clone());
        let Some(known) = self.replica.read(|state, _| object(state)) else {
            term.holds.lift(file);
            return Ok(());
        };

        self.mirrors_store(term, &known.url).await?;
        let lack = match step(0, self.version(&known.url)).await? {
            Some(found) if self.is_stored_version(term, file, &known, &found).await? => {
                term.holds.lift(file);
                // A writer that waits for space sees that some may come.
                term.uploads.progress();
                return Ok(());
            }
            Some(_) => Lack::Replaced,
            None => Lack::Removed,
        };

        let settled_path = self.replica.read(|state, _| {
            state.locate(file).filter(|path| object(state).as_ref() == Some(&known) && !is_changing(state, path))
        });
        if let Some(path) = settled_path
            && term.holds.note_missing(file, lack)
        {
            tracing::warn!(path, ?lack, "the under-store lacks this file; see `fs checkConsistency`");
        }
        Ok(())
    }

    /// Whether the store has all that the cache knows of `file`. The namespace then follows the object that was `found`.
    async fn is_stored_version(&self, term: &Term, file: InodeId, known: &UfsRef, found: &UfsEntry) -> FsResult<bool> {
        match self.recognize(term, file, known, found).await? {
            Likeness::Same => Ok(true),
            // The cache has no bytes of it to lose.
            Likeness::Uncertain if !self.replica.read(|state, _| state.was_cached(file)) => {
                let Some(path) = self.replica.read(|state, _| state.locate(file)) else { return Ok(true) };
                let info = self.replica.read(|state, _| state.stat(&path))?;
                Box::pin(self.revalidate(term, &path, &info)).await.map(|()| true)
            }
            Likeness::Uncertain | Likeness::Different => Ok(false),
        }
    }

    /// Compares a file that is under a hold at once. If the store does not answer, the hold stays.
    pub(super) async fn compare_if_held(&self, term: &Term, file: InodeId) {
        if term.holds.is_held(file) {
            term.holds.doubt([file]);
            let _stays_held = timeout(ANSWER_WITHIN, Box::pin(self.compare(term, file))).await;
        }
    }

    /// Has the stored files of `dir` compared again, unless a new listing of it confirms what the leader knows.
    pub(super) fn doubt_unlisted(&self, term: &Term, dir: &str, listed: &BTreeSet<String>) {
        let mut files = self
            .replica
            .read(|state, _| if state.goes_through(dir) { state.list(dir).unwrap_or_default() } else { Vec::new() });
        files.retain(|file| !file.dir && file.ufs.is_some());
        files.retain(|file| !listed.contains(&file.name) || term.holds.is_held(file.id));

        term.holds.doubt(files.iter().map(|file| file.id));
    }

    /// Pins the blocks of missing files. A worker that has not restarted may have been told earlier that it can evict them.
    async fn pin_blocks(&self, term: &Term, missing: &[(InodeId, Lack)], pinned: &mut Pinned) {
        let mut copies = Pinned::new();
        for (file, _) in missing {
            let Some((_, blocks)) = self.replica.read(|state, _| state.file(*file)) else { continue };
            let places = term.workers.locations(blocks.iter().map(|(block, _)| *block));

            for ((block, _), workers) in blocks.iter().zip(places) {
                copies.extend(workers.into_iter().map(|worker| (worker, *block)));
            }
        }
        pinned.retain(|copy| copies.contains(copy));

        let mut by_worker = BTreeMap::<&WorkerAddress, Vec<BlockId>>::new();
        for (worker, block) in copies.iter().filter(|copy| !pinned.contains(*copy)) {
            by_worker.entry(worker).or_default().push(*block);
        }

        for (worker, blocks) in by_worker {
            let channel = Channel::<WorkerProtocol>::new(worker.0.clone());
            if !channel.version(Instant::now() + ANSWER_WITHIN).await.is_ok_and(|version| version >= 2) {
                continue;
            }

            for batch in blocks.chunks(KEEP_MAX) {
                // The next round repeats what has failed.
                let keep = WorkerRequest::Keep { blocks: batch.to_vec() };
                let Ok(reply) = channel.call(keep, ANSWER_WITHIN).await else { break };

                if reply.result.is_ok() {
                    pinned.extend(batch.iter().map(|block| (worker.clone(), *block)));
                }
            }
        }
    }

    /// Answers [`crate::wire::master::Query::Missing`].
    pub(super) async fn missing_page(
        &self,
        term: &Term,
        top: &str,
        after: Option<InodeId>,
        compare_again: bool,
    ) -> FsResult<Page> {
        // Until safe mode ends, a cached block may lack its location.
        term.past_safe_mode()?;
        self.loaded(term, top, false).await?;
        self.replica.read(|state, _| state.stat(top))?;

        if compare_again {
            term.holds.doubt(self.replica.read(|state, _| state.written_through_below(top)));
        }

        let path_below = |file| self.replica.read(|state, _| state.locate(file)).filter(|path| within(path, top));
        let unchecked = term.holds.unchecked().into_iter().filter(|file| path_below(*file).is_some()).count() as u64;

        let describe = |(file, lack): (InodeId, Lack)| {
            let path = path_below(file)?;
            let rows = self.replica.read(|state, _| state.describe(&path, false)).ok()?;
            let row = term.workers.with_cached(rows).pop()?;
            Some(MissingFile { file, path, lack, length: row.info.length, cached: row.cached })
        };
        let files = term.holds.missing(after).into_iter().filter_map(describe).take(PAGE_FILES).collect();
        Ok(Page::Missing { unchecked, files })
    }

    /// Refuses to free a file that is under a hold.
    pub(super) async fn require_no_hold(&self, term: &Term, file: InodeId, path: &str) -> FsResult<()> {
        self.compare_if_held(term, file).await;

        let why = match term.holds.lack_of(file) {
            Some(_) => "which is not persisted: the under-store lacks it; see `fs checkConsistency`",
            None if term.holds.is_held(file) => "until it has been compared with its under-store; try again",
            None => return Ok(()),
        };
        Err(FsError::Invalid(format!("Cannot free file {path} {why}")))
    }
}
