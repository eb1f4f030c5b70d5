//! Changes below a writable mount: in the under-store first, then in the journal.
//!
//! Deletes and renames run alone. Creates, and files that come into place in the under-store, run beside each other.

use std::collections::BTreeSet;

use futures_util::future::try_join;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::jobs::Job;
use super::service::{Service, paths, wall_ms};
use super::state::{Command, Effect, Part, Reply};
use super::term::Term;
use crate::rt::time::{Duration, sleep, timeout};
use crate::stack::ufs::{REQUESTS_AT_ONCE, UfsEntry, UfsError, UfsResult, child_url};
use crate::stack::wire::master::Change;
use crate::stack::wire::{FsError, FsResult, InodeId, OpId, UfsRef};

/// Copies that one journal entry names.
const COPIES_MAX: usize = 500;
/// Between attempts at a change that the under-store did not answer.
const FINISH_INTERVAL: Duration = Duration::from_millis(500);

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
            self.loaded(term, path, true).await?;
        }
        let turn = match plain {
            Change::Create { .. } => term.through.shared().await,
            _ => term.through.exclusive().await,
        };
        // An earlier attempt may have held the turn.
        if let Some(reply) = self.replica.read(|state, _| state.recall(op)) {
            return Ok(reply);
        }
        paths(plain).try_for_each(|path| term.unfinished.admit(path))?;
        if let Some(url) = self.replica.read(|state, _| state.directory_to_store(plain)) {
            self.in_time(self.ufs.make_dir(&url)).await?;
        }
        match self.replica.read(|state, _| state.effect(plain)) {
            // As a job it outlives its client, and not the term.
            Ok(Some(effect)) => term.jobs.run(Job::Through(op, change, effect), turn).await,
            // A change that will be refused is refused by the journal, which remembers it.
            _ => self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await,
        }
    }

    /// The caller has the turn, which ends with `answer`. If the under-store does not answer, the work goes on without the turn.
    pub(super) async fn through(
        &self,
        term: &Term,
        op: OpId,
        change: Change,
        effect: Effect,
        answer: impl FnOnce(FsResult<Reply>),
    ) {
        // The wait for the turn may have been long, and a deposed leader could not journal what it does to the under-store.
        if let Err(error) = self.confirm(term).await {
            return answer(Err(error));
        }
        // A directory is renamed onto nothing, so its copy destroys nothing.
        let destroys = !matches!(effect, Effect::Rename { dir: true, .. });
        let done = self.attempt(term, op, change.clone(), effect).await;
        let in_doubt = destroys && matches!(done, Err(FsError::Unavailable(_)));
        let _claim = in_doubt.then(|| term.unfinished.claim(paths(&change)));
        answer(done);
        if in_doubt {
            self.finish(term, op, change).await;
        }
    }

    /// Repeats a change until the under-store answers, or nothing is left to do.
    async fn finish(&self, term: &Term, op: OpId, change: Change) {
        loop {
            sleep(FINISH_INTERVAL).await;
            if self.confirm(term).await.is_err() {
                continue;
            }
            let left = self.replica.read(|state, _| state.effect(&change).ok()?.filter(|_| state.recall(op).is_none()));
            let Some(effect) = left else { return };
            if !matches!(self.attempt(term, op, change.clone(), effect).await, Err(FsError::Unavailable(_))) {
                return;
            }
        }
    }

    /// A rename leaves the old name until the journal has the new one: nobody knows whether an under-store that does not answer has
    /// moved a file, and it would be looked for at the wrong place.
    async fn attempt(&self, term: &Term, op: OpId, change: Change, effect: Effect) -> FsResult<Reply> {
        match (&effect, &change) {
            (Effect::Rename { from, to, dir }, Change::Rename { from: path, .. }) => {
                let known = self.replica.read(|state, _| state.stored_files(path));
                for copies in self.in_time(self.copy(from, to, *dir, known)).await?.chunks(COPIES_MAX) {
                    self.journal(term, Command::Part(Part::Copies(copies.to_vec()))).await?;
                }
            }
            (Effect::Delete { url, dir }, _) => self.in_time(self.ufs.delete(url, *dir)).await?,
            (Effect::Rename { .. }, _) => unreachable!("only a rename has this effect"),
        }
        // Not in the queue, where it would be given up with its request: it is done in the under-store.
        let reply = self.group.propose(Command::Through { op, wall_ms: wall_ms(), change }).await?;
        if let (Effect::Rename { from, to, dir }, Ok(_)) = (&effect, &reply.result)
            && let Err(error) = self.in_time(self.remove_copied(from, to, *dir)).await
        {
            tracing::warn!(url = %from, %error, "the old name of what was renamed stays in the under-store");
        }
        Ok(reply)
    }

    /// Removes the old name of what was renamed, unless another program has added to it since it was copied.
    async fn remove_copied(&self, from: &str, to: &str, dir: bool) -> UfsResult<()> {
        let list = |url: String| async move {
            match self.ufs.list(&url).await {
                Err(UfsError::NotFound(_)) => Ok(Vec::new()),
                listed => listed,
            }
        };
        let mut dirs = Vec::from_iter(dir.then(|| (from.to_owned(), to.to_owned())));
        while let Some((old, new)) = dirs.pop() {
            let (entries, copies) = try_join(list(old.clone()), list(new.clone())).await?;
            let copied: BTreeSet<String> = copies.into_iter().map(|copy| copy.name).collect();
            for UfsEntry { name, dir, .. } in entries {
                if dir {
                    dirs.push((child_url(&old, &name, true)?, child_url(&new, &name, true)?));
                } else if !copied.contains(&name) {
                    return Err(UfsError::Changed(child_url(&old, &name, false)?));
                }
            }
        }
        self.ufs.delete(from, dir).await
    }

    async fn in_time<T>(&self, work: impl Future<Output = UfsResult<T>>) -> FsResult<T> {
        let late = |_| FsError::Unavailable("the under-store does not answer".into());
        Ok(timeout(self.config.ufs_timeout, work).await.map_err(late)??)
    }

    /// Copies what is renamed. Returns the copies of `known` files that got another fingerprint, as multipart objects do.
    async fn copy(
        &self,
        from: &str,
        to: &str,
        dir: bool,
        known: Vec<(InodeId, UfsRef)>,
    ) -> UfsResult<Vec<(InodeId, UfsRef)>> {
        self.ufs.copy(from, to, dir).await?;
        let verify = |(id, file): (InodeId, UfsRef)| async move {
            let Some(rest) = file.url.strip_prefix(from) else { return Ok(None) };
            let url = format!("{to}{rest}");
            let copy = match self.ufs.stat(&url).await {
                Ok(copy) if copy.fingerprint == file.fingerprint => return Ok(None),
                Ok(copy) if !dir => copy,
                // The listing may have been older than the file.
                Ok(_) | Err(UfsError::NotFound(_)) => {
                    self.ufs.copy(&file.url, &url, false).await?;
                    self.ufs.stat(&url).await?
                }
                Err(error) => return Err(error),
            };
            // The copy of an object that was replaced from outside is not the file's content.
            let same =
                copy.fingerprint != file.fingerprint && self.ufs.stat(&file.url).await?.fingerprint == file.fingerprint;
            Ok(same.then_some((id, UfsRef { url, fingerprint: copy.fingerprint })))
        };
        let copies: Vec<_> = stream::iter(known).map(verify).buffered(REQUESTS_AT_ONCE).try_collect().await?;
        Ok(copies.into_iter().flatten().collect())
    }
}
