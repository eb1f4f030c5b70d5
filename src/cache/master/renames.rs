//! A rename in a local under-store, and the way that any rename makes for itself at its target. Each step can be repeated.

use futures_util::future::try_join;

use super::conflicts::LOOKS_MAX;
use super::service::Service;
use super::state::{Command, Part, Replaceable};
use super::term::Term;
use crate::ufs::local::is_not_empty;
use crate::ufs::local::version::is_same_file;
use crate::ufs::{Expendable, Target, UfsEntry, UfsError, UfsResult};
use crate::wire::{FsError, FsResult, InodeId, UfsRef};

/// A rename, by its paths in the namespace and its URLs in the store.
#[derive(Clone, Copy)]
pub(super) struct Move<'a> {
    pub source: &'a str,
    pub target: &'a str,
    pub from: &'a str,
    pub to: &'a str,
    pub is_dir: bool,
    /// Whether an earlier leader began it. Other programs may have used its names since, and its requests may still arrive.
    pub is_resumed: bool,
}

impl Service {
    /// Renames in a store that can.
    pub(super) async fn rename_in_place(&self, term: &Term, moving: Move<'_>) -> FsResult<()> {
        // The earlier leader must not finish its rename after this one has looked.
        self.open_store(term, moving.to).await?;
        let known = self.replica.read(|state, _| state.stored_files(moving.source));

        let is_done = moving.is_resumed && self.in_time(self.has_moved(moving, &known)).await?
            || self.in_time(self.has_arrived(moving, &known)).await?;
        let is_renamed = match (is_done, moving.is_dir) {
            (true, _) => false,
            (false, true) => self.rename_directory(term, moving).await?,
            (false, false) => self.rename_file(term, moving, &known).await?,
        };

        // An earlier attempt may have crashed before its sync.
        if !is_renamed {
            self.make_durable(moving.to).await?;
            self.make_durable(moving.from).await?;
        }
        Ok(())
    }

    /// Whether an earlier leader has made the rename. If so, whatever has the old name is another program's.
    ///
    /// `known` are the source's files that the journal counts as stored. In doubt the answer is yes: that can leave an object behind,
    /// and destroys none.
    async fn has_moved(&self, moving: Move<'_>, known: &[(InodeId, UfsRef)]) -> UfsResult<bool> {
        if moving.is_dir {
            return match self.ufs.list(moving.to).await {
                Err(UfsError::NotFound(_)) => Ok(false),
                listed => listed.map(|entries| !entries.is_empty()),
            };
        }

        let (source, target) = try_join(self.version(moving.from), self.version(moving.to)).await?;
        let Some(target) = target else { return Ok(false) };
        let is_among = |found: &UfsEntry, files: &[(InodeId, UfsRef)]| {
            files.iter().any(|(_, file)| is_same_file(&file.fingerprint, &found.fingerprint))
        };

        // A file gets its new name before it loses the old one.
        let has_old_name = source
            .is_some_and(|source| is_among(&source, known) || is_same_file(&source.fingerprint, &target.fingerprint));
        let replaced = self.replica.read(|state, _| state.stored_files(moving.target));
        Ok(!is_among(&target, &replaced) && !has_old_name)
    }

    /// Whether an earlier attempt has moved the first of the `known` files.
    async fn has_arrived(&self, moving: Move<'_>, known: &[(InodeId, UfsRef)]) -> UfsResult<bool> {
        let Some((_, file)) = known.first() else { return Ok(false) };
        let Some(rest) = file.url.strip_prefix(moving.from) else { return Ok(false) };
        let is_file = |found: UfsEntry| is_same_file(&found.fingerprint, &file.fingerprint);

        Ok(self.version(&format!("{}{rest}", moving.to)).await?.is_some_and(is_file)
            && !self.version(&file.url).await?.is_some_and(is_file))
    }

    /// Returns whether the store had the directory.
    async fn rename_directory(&self, term: &Term, moving: Move<'_>) -> FsResult<bool> {
        let open = self.open_store(term, moving.to).await?;
        let modes = self.replica.read(|state, _| state.modes(moving.target));

        let renamed = open.store.rename_directory(&open.folder, moving.from, moving.to, &modes);
        match self.in_time(async { Ok(renamed.await) }).await? {
            Ok(()) => Ok(true),
            Err(UfsError::NotFound(_)) => Ok(false),
            Err(UfsError::Unsupported(_)) => Err(FsError::CrossMount(moving.source.into())),
            // The target has files that the masters have not listed.
            Err(error) if is_not_empty(&error) => Err(FsError::NotEmpty(moving.target.into())),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns whether the store had the file. Only a pending file can do without.
    async fn rename_file(&self, term: &Term, moving: Move<'_>, known: &[(InodeId, UfsRef)]) -> FsResult<bool> {
        let modes = self.replica.read(|state, _| state.modes(moving.target));

        for _ in 0..LOOKS_MAX {
            let Some(source) = self.in_time(self.version(moving.from)).await?.filter(|found| !found.dir) else {
                return if known.is_empty() { Ok(false) } else { Err(FsError::NotFound(moving.from.into())) };
            };
            let place = self.make_way(term, moving.from, moving.target, moving.to).await?;

            let open = self.open_store(term, moving.to).await?;
            let renamed = open.store.rename(&open.folder, moving.from, &place, &modes);
            match self.in_time(async { Ok(renamed.await) }).await? {
                Ok(moved) => return self.note_renamed(term, moving, &source, moved).await.map(|()| true),
                Err(UfsError::Changed(_) | UfsError::NotFound(_)) => {}
                Err(UfsError::Unsupported(_)) => return Err(FsError::CrossMount(moving.source.into())),
                Err(error) => return Err(error.into()),
            }
        }
        Err(FsError::Unavailable(format!("{} keeps changing in the under-store", moving.to)))
    }

    /// A rename changes a file's fingerprint. Journals the new one, if the old one was the version that the cache knows.
    async fn note_renamed(&self, term: &Term, moving: Move<'_>, before: &UfsEntry, after: UfsEntry) -> FsResult<()> {
        if before.fingerprint == after.fingerprint || !is_same_file(&before.fingerprint, &after.fingerprint) {
            return Ok(());
        }
        let file = self.replica.read(|state, _| state.stat(moving.source))?;
        let old = Replaceable::Stored(before.fingerprint.clone());

        if file.ufs.is_some_and(|known| known.fingerprint == before.fingerprint) {
            let moved = UfsRef { url: moving.to.into(), fingerprint: after.fingerprint };
            self.journal(term, Command::Part(Part::Copies(vec![(file.id, moved)]))).await?;
        } else if self.replica.read(|state, _| state.noted_versions(file.id).contains(&old)) {
            self.note_versions(term, file.id, vec![Replaceable::Stored(after.fingerprint)]).await?;
        }
        Ok(())
    }

    /// What the file at `from` may replace at `to`, the place of `path`. An object there that `path` does not show gets a conflict copy.
    pub(super) async fn make_way(&self, term: &Term, from: &str, path: &str, to: &str) -> FsResult<Target> {
        let Some(object) = self.in_time(self.version(to)).await?.filter(|object| !object.dir) else {
            return Ok(Target::Free(to.into()));
        };

        let known = self.replica.read(|state, _| state.versions_at(path, to));
        if known.contains(&Replaceable::Unrecorded) || self.find_among(&known, to, &object).await?.is_some() {
            return Ok(Target::Over(Expendable::recognized(to, &object)));
        }

        let Some(source) = self.in_time(self.version(from)).await? else { return Ok(Target::Free(to.into())) };
        // The copy of a multipart object has another fingerprint.
        let is_copy = source.fingerprint == object.fingerprint
            || source.length == object.length
                && self.digest_of(from, &source).await? == self.digest_of(to, &object).await?;
        if is_copy {
            return Ok(Target::Over(Expendable::copied(to, &object)));
        }
        Ok(Target::Over(self.keep_copy(term, to, &object).await?))
    }
}
