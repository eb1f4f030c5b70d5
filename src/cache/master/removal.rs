//! Deletes in an under-store. A delete removes the versions that the namespace shows, and nothing else.
//!
//! The store may have more: another program has added or replaced files since their directory was listed, or a restore has made the
//! masters forget them. Those files stay under their names, with the directories above them.

use futures_util::{StreamExt, TryStreamExt, stream};

use super::fencing::OpenStore;
use super::same_content::Likeness;
use super::service::Service;
use super::state::{Replaceable, ShownFile};
use super::term::Term;
use crate::ufs::{Expendable, REQUESTS_AT_ONCE, Removal};
use crate::wire::{FsError, FsResult};

impl Service {
    /// Lists the directories at and below `top` that show some entries and not yet the others. The caller has locked the path.
    pub(super) async fn load_below(&self, term: &Term, top: &str) -> FsResult<()> {
        loop {
            // A listing can make the subdirectories that clients have made wait for their own.
            let directories = self.replica.read(|state, _| state.partly_known_below(top));
            if directories.is_empty() {
                return Ok(());
            }

            for directory in directories {
                self.loaded(term, &directory, true).await?;
            }
        }
    }

    /// Removes the entry at `path`, whose URL is `top`, and all that the namespace shows below it. The caller has locked the path.
    ///
    /// A delete `is_resumed` if an earlier leader began it. Other programs may have used its names since.
    pub(super) async fn remove_shown(&self, term: &Term, path: &str, top: &str, is_resumed: bool) -> FsResult<()> {
        let tree = self.replica.read(|state, _| state.shown_tree(path, |file| term.uploads.may_have_landed(file)));
        if is_resumed
            && let [only] = &tree.files[..]
            && only.url == top
        {
            self.require_recorded(only, path).await?;
        }

        let open = self.open_store(term, top).await?;
        self.remove_files(term, &open, &tree.files, is_resumed).await?;

        for directory in &tree.unlisted {
            // A directory that nobody has listed would show whatever the store has in it now.
            let versions = self.listed_versions(directory).await?;
            if is_resumed {
                Box::pin(self.contest(term, &open, &versions)).await?;
            } else {
                self.remove_as_leader(term, &open, &versions).await?;
            }
            self.in_time(open.store.prune(&open.folder, directory)).await?;
        }
        if !tree.directories.is_empty() {
            self.in_time(open.store.remove_directories(&open.folder, &tree.directories)).await?;
        }
        Ok(())
    }

    /// Logs a directory that a recursive delete has had to leave.
    pub(super) async fn warn_if_left(&self, url: &str) {
        if let Some(entry) = self.in_time(self.ufs.list_with_hidden(url)).await.unwrap_or_default().first() {
            tracing::warn!(url, entry.name, "stays in the under-store, with an entry that the cache has not shown");
        }
    }

    /// Below protocol version 4, an older version of a pending file cannot be told from another program's object.
    async fn require_recorded(&self, file: &ShownFile, path: &str) -> FsResult<()> {
        let versions = self.replica.read(|state, _| state.replaceable(file.id, &file.url));
        let is_unknown = file.object.is_none() && versions.contains(&Replaceable::Unrecorded);

        if is_unknown && self.in_time(self.version(&file.url)).await?.is_some() {
            return Err(FsError::Busy(path.into()));
        }
        Ok(())
    }

    /// The versions of all objects below a directory.
    async fn listed_versions(&self, directory: &str) -> FsResult<Vec<Expendable>> {
        let listed = self.in_time(self.versions(directory, true)).await?;
        let versions = listed.iter().map(|(rest, found)| Expendable::recognized(&format!("{directory}{rest}"), found));

        Ok(versions.collect())
    }

    async fn remove_files(
        &self,
        term: &Term,
        open: &OpenStore<'_>,
        files: &[ShownFile],
        is_resumed: bool,
    ) -> FsResult<()> {
        let lookups: Vec<_> = files.iter().map(|file| self.shown_version(file)).collect();
        let shown: Vec<Option<Expendable>> = stream::iter(lookups).buffered(REQUESTS_AT_ONCE).try_collect().await?;

        let (files, versions): (Vec<&ShownFile>, Vec<Expendable>) =
            files.iter().zip(shown).filter_map(|(file, version)| Some((file, version?))).unzip();
        if is_resumed {
            Box::pin(self.contest(term, open, &versions)).await?;
        }
        let removals = self.remove_as_leader(term, open, &versions).await?;

        let mut lookalikes = Vec::new();
        for (file, removal) in files.into_iter().zip(removals) {
            let Removal::Spared(found) = removal else { continue };
            match &file.object {
                Some(known) if self.likeness(term, file.id, known, &found).await? == Likeness::Same => {
                    lookalikes.push(Expendable::recognized(&file.url, &found));
                }
                _ => tracing::warn!(url = file.url, "stays in the under-store: the cache has not shown this version"),
            }
        }
        if is_resumed {
            Box::pin(self.contest(term, open, &lookalikes)).await?;
        }
        self.remove_as_leader(term, open, &lookalikes).await.map(drop)
    }

    /// The version that a file has in the store. That of a pending file is the one that its upload would have replaced.
    async fn shown_version(&self, file: &ShownFile) -> FsResult<Option<Expendable>> {
        if let Some(object) = &file.object {
            return Ok(Some(Expendable::shown(object)));
        }

        let replaced = self.replaced_by_upload(file.id, &file.url).await?;
        if replaced.is_none() {
            // An earlier attempt may have removed it, and crashed before the sync.
            self.make_durable(&file.url).await?;
        }
        Ok(replaced)
    }

    /// Removes versions that were chosen by looking at the store. A deposed leader may have seen what its successor has written.
    pub(super) async fn remove_as_leader(
        &self,
        term: &Term,
        open: &OpenStore<'_>,
        versions: &[Expendable],
    ) -> FsResult<Vec<Removal>> {
        if versions.is_empty() {
            return Ok(Vec::new());
        }
        self.confirm(term).await?;
        self.in_time(open.store.remove(&open.folder, versions)).await
    }
}
