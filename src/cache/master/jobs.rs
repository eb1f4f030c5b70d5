//! Under-store work that may outlast a request: listing a directory, renaming or deleting.
//!
//! A job runs for as long as the term does, whether or not its client still waits. It holds a lock that a retry waits for, after
//! which the retry finds the work done.

use std::sync::Mutex;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::loading::Trust;
use super::service::{Service, paths};
use super::state::{Intent, Reply, Unloaded};
use super::term::Term;
use super::through::Work;
use crate::base::lock;
use crate::path_locks::{Mode, PathLocks};
use crate::rt::chan::{Notify, oneshot};
use crate::rt::{Either, select2};
use crate::wire::{FsError, FsResult};

pub(super) enum Job {
    /// Lists a directory and journals its entries.
    Load(Unloaded),
    /// The same for a directory that has been listed before.
    Reload(Unloaded, Trust),
    /// Makes a change in the under-store, then in the journal.
    Through(Box<Work>),
    /// Stores the missing file at this path again.
    Rescue(String),
}

type Queued = (Job, Box<dyn Send>, oneshot::Sender<FsResult<Reply>>);

/// The jobs of one term.
pub(super) struct Jobs {
    /// None once the term is over.
    queue: Mutex<Option<Vec<Queued>>>,
    more: Notify,
}

impl Jobs {
    /// Begins with what earlier leaders left unfinished. Their paths never overlap, so their locks are granted at once.
    pub fn new(intents: Vec<Intent>, locks: &PathLocks) -> Self {
        let resume = |intent: Intent| -> Queued {
            let turn = Box::new(locks.enqueue(paths(&intent.change), Mode::Exclusive));
            (Job::Through(Box::new(Work::resumed(intent))), turn, oneshot::channel().0)
        };
        Self { queue: Mutex::new(Some(intents.into_iter().map(resume).collect())), more: Notify::new() }
    }

    /// Starts a job, which holds `turn` until it ends, and waits for it.
    pub async fn run(&self, job: Job, turn: impl Send + 'static) -> FsResult<Reply> {
        let (reply, replied) = oneshot::channel();
        let queued: Queued = (job, Box::new(turn), reply);
        match &mut *lock(&self.queue) {
            Some(queue) => queue.push(queued),
            None => drop(queued),
        }
        self.more.notify_one();
        replied.await.unwrap_or(Err(FsError::NotLeader { hint: None }))
    }
}

struct Closing<'a>(&'a Jobs);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        let queued = lock(&self.0.queue).take();
        drop(queued);
    }
}

/// Runs jobs until it is dropped with the term.
pub(super) async fn run(service: &Service, term: &Term) {
    let (_closing, mut running) = (Closing(&term.jobs), FuturesUnordered::new());
    loop {
        let queued = lock(&term.jobs.queue).as_mut().map(std::mem::take).unwrap_or_default();
        running.extend(queued.into_iter().map(|(job, turn, reply)| async move {
            let answer = |done| drop(reply.send(done));
            match job {
                Job::Load(unloaded) => answer(service.list(term, unloaded, None).await),
                Job::Reload(unloaded, trust) => answer(service.list(term, unloaded, Some(trust)).await),
                Job::Through(work) => service.through(term, *work, answer).await,
                Job::Rescue(path) => answer(Box::pin(service.store_again(term, &path)).await),
            }
            drop(turn);
        }));
        if let Either::Right(None) = select2(term.jobs.more.notified(), running.next()).await {
            term.jobs.more.notified().await;
        }
    }
}
