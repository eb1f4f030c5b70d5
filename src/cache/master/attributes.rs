//! Keeps the modes and owners of a local under-store and those of the namespace equal.
//!
//! A `chmod` or `chown` changes the store first. So the store is never behind, and what a listing finds there counts.

use std::collections::BTreeMap;

use super::persist::step;
use super::service::{Service, wall_ms};
use super::state::{Command, Observation, Part, Reply};
use super::term::Term;
use crate::path_locks::Mode;
use crate::rt::time::{Duration, sleep, timeout};
use crate::ufs::local::modes::{shown_mode, to_show};
use crate::ufs::local::version::is_version;
use crate::ufs::{Dated, UfsEntry, UfsError, writable};
use crate::wire::master::{Change, is_staged};
use crate::wire::{Attributes, FsError, FsResult, InodeId, OpId, UfsRef};

/// How long a request waits for its path. A client waits longer for one attempt.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Between two attempts to read the top of a store.
const RETRY: Duration = Duration::from_secs(2);
const READ_BITS: u16 = 0o444;
/// The access of the group and of all other users.
const SHARED_BITS: u16 = 0o077;

/// Takes over the mode and owner of each local store's top directory, which no listing of a parent brings.
pub(super) async fn run(service: &Service, term: &Term) {
    if !service.directories_keep_attributes() {
        return;
    }

    let mut points: Vec<String> = service.replica.read(|state, _| {
        let local = state.mounts().filter(|(_, mount)| writable::local_path(&mount.url).is_some());
        local.map(|(point, _)| point.to_owned()).collect()
    });

    while let Some(point) = points.pop().filter(|_| !term.is_refused()) {
        if term.in_doubt() || service.observe_mount_point(term, &point).await.is_err_and(|error| error.retryable()) {
            points.insert(0, point);
            sleep(RETRY).await;
        }
    }
}

impl Service {
    /// Whether local under-stores have modes, owners and links. Where they have none, the namespace keeps its own.
    pub(super) fn directories_keep_attributes(&self) -> bool {
        self.ufs.keeps_attributes("file:///")
    }

    /// Sets attributes of the entry at `path` in its store, and then in the journal.
    pub(super) async fn set_attributes(
        &self,
        term: &Term,
        (op, change): (OpId, Change),
        path: &str,
        wanted: &Attributes,
    ) -> FsResult<Reply> {
        self.loaded(term, path, false).await?;
        self.mirror(term).await?;
        let turn = timeout(ANSWER_WITHIN, term.paths.lock(path, Mode::Exclusive)).await;
        let _turn = turn.map_err(|_| FsError::Unavailable(format!("{path} waits for the under-store")))?;
        // An earlier attempt may have held the turn.
        if let Some(reply) = self.replica.read(|state, _| state.recall(op)) {
            return Ok(reply);
        }

        if let Ok(inode) = self.replica.read(|state, _| state.stat(path)) {
            self.reconcile(term, inode.id).await?;
            self.store_attributes(term, inode.id, path, wanted).await?;
        }
        self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await
    }

    async fn store_attributes(&self, term: &Term, inode: InodeId, path: &str, wanted: &Attributes) -> FsResult<()> {
        // A pending file gets its attributes when it lands.
        let Some(object) = self.replica.read(|state, _| state.local_object(inode)) else { return Ok(()) };

        let unseen = self.unseen_version(&object).await?;
        let update = |found: &UfsEntry| {
            let mut next = updated(&found.attributes, wanted);
            // The user has not seen the mode of another version, so that one only loses access.
            if unseen.is_some() {
                next.mode = next.mode.map(|mode| mode & (shown_mode(&found.attributes, false) | !SHARED_BITS));
            }
            next
        };

        let present = unseen.as_ref().map_or(&object.fingerprint, |found| &found.fingerprint);
        let present = UfsRef { url: object.url.clone(), fingerprint: present.clone() };
        match self.update_object(term, &present, update).await? {
            Ok(Some(now)) if !now.dir && unseen.is_none() => self.observe(term, inode, &object.fingerprint, &now).await,
            Ok(_) => Ok(()),
            Err(error) if error.retryable() => Err(error.into()),
            Err(error) => {
                tracing::warn!(path, %error, "the under-store does not take the mode");
                Err(FsError::ReadOnly(path.into()))
            }
        }
    }

    /// The regular file that the store has in place of a stored file, if the cache does not show it.
    async fn unseen_version(&self, object: &UfsRef) -> FsResult<Option<UfsEntry>> {
        if object.fingerprint.is_empty() || !self.directories_keep_attributes() {
            return Ok(None);
        }

        let found = step(0, self.version(&object.url)).await?;
        let file = found.filter(|found| !found.dir && found.attributes.link.is_none());
        Ok(file.filter(|file| !is_version(&object.fingerprint, &file.fingerprint)))
    }

    /// Before a rename over a file that another program has made more private: the source loses that access too, since programs such as
    /// `sed -i` have copied the mode that the cache showed. Returns whether there was such access. The caller has locked both paths.
    pub(super) async fn withhold_as_replaced(&self, term: &Term, from: &str, to: &str) -> FsResult<bool> {
        let entries = self.replica.read(|state, _| state.stat_posix(from).ok().zip(state.stat_posix(to).ok()));
        let Some(((source, own), (target, shown))) = entries else { return Ok(false) };
        // The next version of a file takes the mode of that file by itself.
        if is_staged(from) || source.dir || own.link.is_some() || shown.link.is_some() {
            return Ok(false);
        }

        let Some(object) = self.replica.read(|state, _| state.local_object(target.id)) else { return Ok(false) };
        let Some(found) = self.unseen_version(&object).await? else { return Ok(false) };
        let withdrawn = shown_mode(&shown, false) & !shown_mode(&found.attributes, false) & SHARED_BITS;
        if withdrawn == 0 {
            return Ok(false);
        }

        let narrowed = Attributes { mode: Some(shown_mode(&own, false) & !withdrawn), ..Attributes::default() };
        self.store_attributes(term, source.id, from, &narrowed).await.map(|()| true)
    }

    /// Changes the attributes of a directory, or of one version of a file. None if the store lacks that, or has them already.
    async fn update_object(
        &self,
        term: &Term,
        object: &UfsRef,
        update: impl FnOnce(&UfsEntry) -> Attributes,
    ) -> FsResult<Result<Option<UfsEntry>, UfsError>> {
        let found = step(0, self.version(&object.url)).await?;
        let Some(found) = found.filter(|found| is_version(&object.fingerprint, &found.fingerprint)) else {
            return Ok(Ok(None));
        };
        let wanted = update(&found);
        if wanted == found.attributes {
            return Ok(Ok(None));
        }

        let open = self.open_store(term, &object.url).await?;
        let set = step(0, async { Ok(open.store.set_attributes(&open.folder, object, &wanted).await) }).await?;
        Ok(match set {
            Err(UfsError::Changed(_) | UfsError::NotFound(_)) => Ok(None),
            set => set.map(Some),
        })
    }

    /// Gives the store the modes and owners that the masters kept alone before protocol version 5.
    pub(super) async fn store_all_attributes(&self, term: &Term) -> FsResult<()> {
        for (object, own) in self.replica.read(|state, _| state.with_own_attributes()) {
            let narrowed = |found: &UfsEntry| {
                // The mount did not show that a stored file was private. Whoever may read a file may also be allowed to run it.
                let stored = shown_mode(&found.attributes, found.dir);
                let allowed = stored | (stored & READ_BITS) >> 2;
                updated(&found.attributes, &Attributes { mode: own.mode.map(|mode| mode & allowed), ..own.clone() })
            };

            match self.update_object(term, &object, narrowed).await? {
                Err(error) if error.retryable() => return Err(error.into()),
                Err(error) => tracing::warn!(%error, "the under-store does not take the mode"),
                Ok(_) => {}
            }
        }
        Ok(())
    }

    /// Journals what the store has for a directory, or for a file that had the fingerprint `known` and has kept its content.
    ///
    /// [`Self::mirror`] must have been called before the entry was `found`.
    pub(super) async fn observe(&self, term: &Term, inode: InodeId, known: &str, found: &UfsEntry) -> FsResult<()> {
        let (mirrors, shown) = self.replica.read(|state, _| (state.mirrors(), state.attributes(inode)));
        let attributes = if self.directories_keep_attributes() {
            to_show(&shown, &found.attributes, found.dir)
        } else {
            shown.clone()
        };
        if !mirrors || known == found.fingerprint && attributes == shown {
            return Ok(());
        }

        let observation =
            Observation { inode, known: known.into(), fingerprint: found.fingerprint.clone(), attributes };
        // It is refused only if the inode has changed meanwhile.
        self.journal(term, Command::Part(Part::Observed(observation))).await.map(drop)
    }

    pub(super) async fn observe_mount_point(&self, term: &Term, point: &str) -> FsResult<()> {
        let _turn = term.paths.lock(point, Mode::Shared).await;
        self.observe_directory(term, point).await
    }

    /// Takes over the attributes of a listed directory of a local store. The caller has locked the path.
    pub(super) async fn observe_directory(&self, term: &Term, path: &str) -> FsResult<()> {
        let directory = self.replica.read(|state, _| state.stat(path))?;
        let Some(place) = directory.ufs.filter(|place| writable::local_path(&place.url).is_some()) else {
            return Ok(());
        };
        if !self.mirror(term).await? {
            return Ok(());
        }

        match step(0, self.version(&place.url)).await? {
            Some(found) if found.dir => self.observe(term, directory.id, "", &found).await,
            _ => Ok(()),
        }
    }

    /// The attributes that the entries of `dir` are to have, by name. It leaves out those that have the default ones, and had them.
    pub(super) fn listed_attributes(&self, dir: &str, listed: &[Dated]) -> BTreeMap<String, Attributes> {
        let mut attributes = BTreeMap::new();
        for (entry, _) in listed {
            let path = format!("{}/{}", dir.trim_end_matches('/'), entry.name);
            let shown = self.replica.read(|state, _| state.stat_posix(&path)).map(|(_, own)| own).unwrap_or_default();

            if shown != Attributes::default() || entry.attributes != Attributes::default() {
                attributes.insert(entry.name.clone(), to_show(&shown, &entry.attributes, entry.dir));
            }
        }
        attributes
    }
}

fn updated(attributes: &Attributes, wanted: &Attributes) -> Attributes {
    let mut updated = attributes.clone();
    updated.update(wanted);
    updated
}
