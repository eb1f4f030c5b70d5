//! The steps of a rename by copying. Each can be repeated, and none removes an object that has no copy.
//!
//! A bucket cannot rename. Its objects are copied, and the old names stay until the journal has the new ones.

use std::collections::BTreeMap;

use futures_util::future::try_join;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, TryStreamExt, stream};
use stormglass_planted::Bug;

use super::conflicts::LOOKS_MAX;
use super::listings::{Expected, same_as};
use super::renames::Move;
use super::service::Service;
use super::state::{Command, Part, Replaceable};
use super::term::Term;
use crate::ufs::{Expendable, Modes, REQUESTS_AT_ONCE, Target, UfsEntry, UfsError, UfsResult, child_url, writable};
use crate::wire::{FsError, FsResult, InodeId, UfsRef};

/// Copies that one journal entry names.
const COPIES_MAX: usize = 500;

/// The objects at a URL and below it, by the rest of their URLs.
pub(super) type Versions = BTreeMap<String, UfsEntry>;

/// What this leader has seen of a rename by copying.
#[derive(Default)]
pub(super) struct Copies {
    /// The objects of the source before they were copied.
    pub sources: Option<Versions>,
    /// What other programs had put below the target before.
    pub foreign: Option<Versions>,
    /// The copies that this leader has made.
    made: Versions,
}

/// What a store has at and below a URL.
#[derive(Default)]
struct Tree {
    files: Versions,
    /// By the rest of their URLs. Parents come before their children.
    directories: Vec<String>,
}

/// Whether copies of the `sources` would replace any of the `targets` by other content.
pub(super) fn would_replace(sources: &Versions, targets: &Versions) -> bool {
    targets
        .iter()
        .any(|(rest, target)| sources.get(rest).is_some_and(|source| source.fingerprint != target.fingerprint))
}

impl Service {
    /// The objects below the directory `from`, and those below the place `to` that it is about to be copied to.
    pub(super) async fn before_copying(
        &self,
        (from, to): (&str, &str),
        expected: &Expected,
    ) -> UfsResult<(Versions, Versions)> {
        let (sources, targets) = try_join(self.versions(from, true), self.versions(to, true)).await?;
        let sources = self.corrected(from, sources, expected).await?;

        // A listing may lack an object that a copy would replace, or have one that is gone.
        let doubtful = sources.keys().chain(targets.keys()).map(|rest| (rest.clone(), None)).collect();
        let targets = self.corrected(to, targets, &doubtful).await?;
        Ok((sources, targets))
    }

    /// Copies what is renamed, and journals the copies of stored files that got another fingerprint, as multipart objects do.
    pub(super) async fn copy(&self, term: &Term, moving: Move<'_>, copies: &mut Copies) -> FsResult<()> {
        let Move { from, to, is_dir, .. } = moving;
        let known = self.replica.read(|state, _| state.stored_files(moving.source));
        let expected = self.expected_below(term, moving.source, from);

        let listed = self.in_time(self.tree(from, is_dir)).await?;
        let sources = self.in_time(self.corrected(from, listed.files, &expected)).await?;
        // Before the first is copied: half a directory is of no use.
        for rest in sources.keys().chain(&listed.directories) {
            writable::check(&format!("{to}{rest}"))?;
        }

        self.copy_directories(term, moving, &listed.directories).await?;
        self.copy_files(term, moving, &sources, &mut copies.made).await?;
        if !is_dir && !known.is_empty() && copies.made.is_empty() {
            return Err(FsError::NotFound(from.into()));
        }

        let renamed = self.in_time(self.with_new_fingerprints(moving, known, &copies.made)).await?;
        for part in renamed.chunks(COPIES_MAX) {
            self.journal(term, Command::Part(Part::Copies(part.to_vec()))).await?;
        }
        copies.sources = Some(sources);
        Ok(())
    }

    /// Makes the directories that have a marker in a bucket. A local store needs all of them, and the one that a file is copied into.
    async fn copy_directories(&self, term: &Term, moving: Move<'_>, directories: &[String]) -> FsResult<()> {
        let open = self.open_store(term, moving.to).await?;
        let above = self.replica.read(|state, _| state.modes(moving.target).above);
        let is_local = writable::local_path(moving.to).is_some();

        if is_local
            && let (Some((parent, _)), Some((own, above))) =
                (moving.to.trim_end_matches('/').rsplit_once('/'), above.split_first())
            // What the store lacks gets no directory there either.
            && self.in_time(self.version(moving.from)).await?.is_some()
        {
            let modes = Modes { own: own.clone(), above: above.to_vec() };
            self.in_time(open.store.make_dir(&open.folder, parent, &modes)).await?;
        }

        let open = &open;
        let copy = |rest: String| async move {
            let Some(found) = self.version(&format!("{}{rest}", moving.from)).await? else { return Ok(()) };
            let modes = Modes { own: found.attributes, above: Vec::new() };
            open.store.make_dir(&open.folder, &format!("{}{rest}", moving.to), &modes).await
        };
        let at_once = if is_local { 1 } else { REQUESTS_AT_ONCE };
        self.in_time(stream::iter(directories.to_vec()).map(copy).buffered(at_once).try_collect()).await
    }

    async fn copy_files(&self, term: &Term, moving: Move<'_>, sources: &Versions, made: &mut Versions) -> FsResult<()> {
        let copy = |rest: String| async move {
            let copy = self.copy_file(term, moving, &rest).await;
            (rest, copy)
        };
        let mut waiting = sources.keys().cloned().collect::<Vec<_>>().into_iter();
        let mut running: FuturesUnordered<_> = waiting.by_ref().take(REQUESTS_AT_ONCE).map(copy).collect();

        // The copies under way are awaited after a failure, or they could appear after the rename has been undone.
        let mut outcome = Ok(());
        while let Some((rest, done)) = running.next().await {
            match done {
                Ok(copied) => made.extend(copied.map(|copied| (rest, copied))),
                Err(error) => outcome = outcome.and(Err(error)),
            }
            if outcome.is_ok() {
                running.extend(waiting.next().map(copy));
            }
        }
        outcome
    }

    /// Returns the copy, unless the source is gone.
    async fn copy_file(&self, term: &Term, moving: Move<'_>, rest: &str) -> FsResult<Option<UfsEntry>> {
        let from = format!("{}{rest}", moving.from);
        let to = format!("{}{rest}", moving.to);
        let path = if moving.is_dir { format!("{}/{rest}", moving.target) } else { moving.target.to_owned() };

        for look in 0..=LOOKS_MAX {
            // The names below a renamed directory are nearly always free.
            let is_taken_for_free = moving.is_dir && look == 0;
            let place = if is_taken_for_free {
                Target::Free(to.clone())
            } else {
                self.make_way(term, &from, &path, &to).await?
            };

            // A deposed leader would copy what its successor has written under the old name.
            self.confirm(term).await?;
            let open = self.open_store(term, &to).await?;
            if let (true, Target::Over(version)) = (moving.is_resumed, &place) {
                Box::pin(self.contest(term, &open, std::slice::from_ref(version))).await?;
            }
            match self.in_time(async { Ok(open.store.copy(&open.folder, &from, &place).await) }).await? {
                Ok(copy) => return Ok(Some(copy)),
                Err(UfsError::NotFound(_)) if self.in_time(self.version(&from)).await?.is_none() => {
                    // A listing that has an object which is gone may also lack one that is there.
                    return if moving.is_dir { Err(FsError::NotFound(from)) } else { Ok(None) };
                }
                Err(UfsError::Changed(_) | UfsError::NotFound(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(FsError::Unavailable(format!("{to} keeps changing in the under-store")))
    }

    /// The `known` files whose copy has another fingerprint, each with that copy.
    async fn with_new_fingerprints(
        &self,
        moving: Move<'_>,
        known: Vec<(InodeId, UfsRef)>,
        made: &Versions,
    ) -> UfsResult<Vec<(InodeId, UfsRef)>> {
        let verify = |(id, file): (InodeId, UfsRef)| async move {
            let Some(rest) = file.url.strip_prefix(moving.from) else { return Ok(None) };
            let Some(copy) = made.get(rest).filter(|copy| copy.fingerprint != file.fingerprint) else {
                return Ok(None);
            };

            // The copy of an object that was replaced from outside is not the file's content.
            let source = self.version(&file.url).await?;
            let copy = UfsRef { url: format!("{}{rest}", moving.to), fingerprint: copy.fingerprint.clone() };
            Ok::<_, UfsError>(source.filter(|source| source.fingerprint == file.fingerprint).map(|_| (id, copy)))
        };
        let copies: Vec<_> = stream::iter(known).map(verify).buffered(REQUESTS_AT_ONCE).try_collect().await?;
        Ok(copies.into_iter().flatten().collect())
    }

    /// The pending files at and below `path`, each with the URL of its place.
    fn pending_below(&self, path: &str) -> Vec<(InodeId, String)> {
        self.replica.read(|state, _| {
            let files = state.unstored_files(path).unwrap_or_default().into_iter();
            files.filter_map(|file| Some((file, state.wanted_file(file)?.target))).collect()
        })
    }

    /// The object of a pending file's older version moves with it. Journals the copies that got another fingerprint.
    pub(super) async fn note_copied_versions(
        &self,
        term: &Term,
        (from, to): (&str, &str),
        source: &str,
    ) -> FsResult<()> {
        for (file, url) in self.pending_below(source) {
            let Some(rest) = url.strip_prefix(from) else { continue };
            let noted = self.replica.read(|state, _| state.noted_versions(file).to_vec());
            if !noted.iter().any(|version| matches!(version, Replaceable::Stored(_))) {
                continue;
            }

            let Some(copy) = self.in_time(self.version(&format!("{to}{rest}"))).await? else { continue };
            let copy = Replaceable::Stored(copy.fingerprint);
            if noted.contains(&copy) {
                continue;
            }

            let original = self.in_time(self.version(&url)).await?;
            if original.is_some_and(|original| noted.contains(&Replaceable::Stored(original.fingerprint))) {
                self.note_versions(term, file, vec![copy]).await?;
            }
        }
        Ok(())
    }

    /// Removes the old names of exactly the versions that were copied. A later leader does not know `copied`, and goes by the copies.
    pub(super) async fn remove_copied(
        &self,
        term: &Term,
        moving: Move<'_>,
        expected: &Expected,
        copied: Option<&Versions>,
    ) -> FsResult<()> {
        let (old, new) = self.in_time(self.both_sides(moving, expected)).await?;
        let by_name = Bug::RenameComparesNames.is_planted();
        let copied = match copied {
            Some(copied) => copied.clone(),
            None => self.with_equal_copies(moving, &old, &new).await?,
        };

        let moved = |rest: &str, object: &UfsEntry| {
            let was_copied = by_name || has(&copied, rest, object);
            has(&new, rest, object) || new.contains_key(rest) && was_copied
        };
        self.remove_those(term, moving, moving.from, old, moved).await
    }

    /// The `old` objects whose `new` ones have the same bytes under another fingerprint, as copies to or from parts do.
    async fn with_equal_copies(&self, moving: Move<'_>, old: &Versions, new: &Versions) -> FsResult<Versions> {
        let mut equal = Versions::new();
        for (rest, object) in old {
            let Some(copy) = new.get(rest) else { continue };
            if copy.fingerprint == object.fingerprint || copy.length != object.length {
                continue;
            }

            let of_object = self.digest_of(&format!("{}{rest}", moving.from), object).await?;
            let of_copy = self.digest_of(&format!("{}{rest}", moving.to), copy).await?;
            if of_object == of_copy {
                equal.insert(rest.clone(), object.clone());
            }
        }
        Ok(equal)
    }

    /// Undoes the copying of a directory.
    pub(super) async fn remove_copies(
        &self,
        term: &Term,
        moving: Move<'_>,
        expected: &Expected,
        copies: &Copies,
    ) -> FsResult<()> {
        let (old, new) = self.in_time(self.both_sides(moving, expected)).await?;
        let is_copy = |rest: &str, object: &UfsEntry| {
            let is_foreign = copies.foreign.as_ref().is_some_and(|foreign| foreign.contains_key(rest));
            // The copy of a multipart object has another fingerprint.
            let is_made = old.contains_key(rest) && has(&copies.made, rest, object);
            !is_foreign && (has(&old, rest, object) || is_made)
        };
        self.remove_those(term, moving, moving.to, new, is_copy).await?;

        // The target was an empty directory before.
        if self.exists(moving.target) {
            let modes = self.replica.read(|state, _| state.modes(moving.target));
            let open = self.open_store(term, moving.to).await?;
            self.in_time(open.store.make_dir(&open.folder, moving.to, &modes)).await?;
        }
        Ok(())
    }

    /// The objects under the old name of a rename, where the `expected` ones should be, and under the new name.
    async fn both_sides(&self, moving: Move<'_>, expected: &Expected) -> UfsResult<(Versions, Versions)> {
        let Move { from, to, is_dir, .. } = moving;
        let (old, new) = try_join(self.versions(from, is_dir), self.versions(to, is_dir)).await?;
        let old = self.corrected(from, old, expected).await?;
        let new = self.corrected(to, new, &same_as(&old)).await?;

        Ok((old, new))
    }

    /// Removes the objects that `has_copy` chooses, and their directory if nothing else is left in it.
    async fn remove_those(
        &self,
        term: &Term,
        moving: Move<'_>,
        top: &str,
        objects: Versions,
        has_copy: impl Fn(&str, &UfsEntry) -> bool,
    ) -> FsResult<()> {
        let (goes, mut stays): (Versions, Versions) =
            objects.into_iter().partition(|(rest, object)| has_copy(rest, object));
        let versions: Vec<Expendable> =
            goes.iter().map(|(rest, object)| Expendable::copied(&format!("{top}{rest}"), object)).collect();

        let open = self.open_store(term, top).await?;
        if moving.is_resumed {
            Box::pin(self.contest(term, &open, &versions)).await?;
        }
        self.remove_as_leader(term, &open, &versions).await?;

        let dir = moving.is_dir;
        if dir && stays.is_empty() {
            stays = self.in_time(self.versions(top, dir)).await?;
        }
        match stays.keys().next() {
            Some(rest) => Err(UfsError::Changed(format!("{top}{rest}")).into()),
            None if dir => self.in_time(open.store.prune(&open.folder, top)).await,
            None => Ok(()),
        }
    }

    pub(super) async fn version(&self, url: &str) -> UfsResult<Option<UfsEntry>> {
        match self.ufs.stat(url).await {
            Err(UfsError::NotFound(_)) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The file at `top`, or with `dir` the files below it.
    pub(super) async fn versions(&self, top: &str, dir: bool) -> UfsResult<Versions> {
        Ok(self.tree(top, dir).await?.files)
    }

    async fn tree(&self, top: &str, dir: bool) -> UfsResult<Tree> {
        let mut tree = Tree::default();
        if !dir {
            tree.files.extend(self.version(top).await?.filter(|found| !found.dir).map(|file| (String::new(), file)));
            return Ok(tree);
        }

        let list = |url: String| async move {
            match self.ufs.list_with_hidden(&url).await {
                Err(UfsError::NotFound(_)) => Ok((url, Vec::new())),
                listed => listed.map(|entries| (url, entries)),
            }
        };
        let rest_of = |url: &str| url.strip_prefix(top).unwrap_or(url).to_owned();

        let mut dirs = vec![top.to_owned()];
        while !dirs.is_empty() {
            let level = stream::iter(std::mem::take(&mut dirs)).map(list).buffered(REQUESTS_AT_ONCE);
            for (parent, entries) in level.try_collect::<Vec<_>>().await? {
                tree.directories.push(rest_of(&parent));
                for entry in entries {
                    let url = child_url(&parent, &entry.name, entry.dir)?;
                    if entry.dir {
                        dirs.push(url);
                    } else {
                        tree.files.insert(rest_of(&url), entry);
                    }
                }
            }
        }
        Ok(tree)
    }
}

/// Whether `objects` have this very version under `rest`.
fn has(objects: &Versions, rest: &str, object: &UfsEntry) -> bool {
    objects.get(rest).is_some_and(|other| other.fingerprint == object.fingerprint)
}
