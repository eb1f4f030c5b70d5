//! The calls that change a local under-store. Each checks its paths, and then works through the folder of its leader's term.

use std::io::{self, ErrorKind};

use super::folder::Folder;
use super::modes::{apply_to_new, attributes_of};
use super::names::{is, parent};
use super::placing::Destination;
use super::writer::Writer;
use super::{FOLDER_GONE, LocalStore, changed, describe};
use crate::path_locks::within;
use crate::rt::fs;
use crate::rt::fs::unix::{self, Status, Type};
use crate::ufs::{
    Expendable, Modes, Removal, Target, Temporary, TermFolder, UfsEntry, UfsError, UfsFuture, UfsResult, UfsWriter,
    WritableStore,
};
use crate::wire::{Attributes, UfsRef};

/// The mode of a term's folder.
const PRIVATE: u16 = 0o700;

/// Spoils a folder when it is dropped, unless its change has come to a known end.
struct Unfinished<'a>(Option<&'a TermFolder>);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some(folder) = self.0 {
            folder.spoil();
        }
    }
}

/// Runs a change. Whatever that has found means nothing if the folder has gone meanwhile.
async fn fenced<T>(
    (term_folder, folder): (&TermFolder, &Folder),
    url: &str,
    change: impl Future<Output = io::Result<T>>,
) -> UfsResult<T> {
    let mut unfinished = Unfinished(Some(term_folder));
    let done = changed(url, change.await);

    if !is(unix::status(&folder.path).await, Type::Dir) {
        return Err(UfsError::Unavailable { url: url.into(), reason: FOLDER_GONE.into() });
    }
    if !done.as_ref().is_err_and(UfsError::retryable) {
        unfinished.0 = None;
    }
    done
}

async fn entry(path: &str, found: io::Result<Status>) -> io::Result<UfsEntry> {
    Ok(describe(path, &found?).await?.0)
}

impl LocalStore {
    async fn folder(&self, folder: &TermFolder) -> UfsResult<Folder> {
        let root = self.path(folder.store()).await?;
        self.require_present(folder.store()).await?;
        Ok(Folder::new(root, folder.name()))
    }

    /// The path of a URL that may be changed through `folder`.
    async fn own_in(&self, folder: &Folder, url: &str, is_dir: bool) -> UfsResult<String> {
        let place = self.own(url, is_dir).await?;
        if !within(&place.path, &folder.root) {
            return Err(UfsError::Refused { url: url.into(), reason: "it lies in another store".into() });
        }
        Ok(place.path)
    }

    /// The same for an entry that is moved or removed with all below it.
    async fn own_tree(&self, folder: &Folder, url: &str, is_dir: bool) -> UfsResult<String> {
        let path = self.own_in(folder, url, is_dir).await?;
        if is_dir {
            changed(url, self.check_below(&path).await)?;
        }
        Ok(path)
    }
}

impl WritableStore for LocalStore {
    fn open_folder<'a>(&'a self, term_folder: &'a TermFolder) -> UfsFuture<'a, Vec<String>> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let uploads = parent(&folder.path);

            let opened = async {
                match fs::create_dir(uploads).await {
                    Ok(()) => apply_to_new(uploads, &attributes_of(&unix::status(&folder.root).await?)).await?,
                    Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                    Err(error) => return Err(error),
                }
                // Through a link, `..` would lead out of the store.
                if unix::link_status(uploads).await?.kind != Type::Dir {
                    return Err(ErrorKind::NotADirectory.into());
                }

                fs::create_dir(&folder.path).await?;
                apply_to_new(&folder.path, &Attributes { mode: Some(PRIVATE), ..Attributes::default() }).await?;
                unix::entries(uploads).await
            };
            let entries = changed(term_folder.store(), opened.await)?;

            let directories = entries.into_iter().filter(|(_, found)| found.kind == Type::Dir);
            let names = directories.filter_map(|(name, _)| name.into_string().ok());
            Ok(names.filter(|name| name != term_folder.name()).collect())
        })
    }

    fn take_away<'a>(&'a self, term_folder: &'a TermFolder, name: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            fenced((term_folder, &folder), term_folder.store(), folder.take_away(name)).await
        })
    }

    fn create<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        upload: &'a Temporary,
        _length: u64,
        _like: Option<&'a str>,
    ) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let path = self.own_in(&folder, upload.url(), false).await?;

            let begun = Writer::begin(term_folder, &folder, upload.url(), &path);
            Ok(Box::new(fenced((term_folder, &folder), upload.url(), begun).await?) as Box<dyn UfsWriter>)
        })
    }

    fn create_link<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        upload: &'a Temporary,
        target: &'a str,
    ) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let path = folder.via(&self.own_in(&folder, upload.url(), false).await?);

            let _left_by_an_earlier_attempt = fs::remove_file(&path).await;
            fenced((term_folder, &folder), upload.url(), unix::symlink(target, &path)).await
        })
    }

    fn discard<'a>(&'a self, term_folder: &'a TermFolder, upload: &'a Temporary) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let path = self.own_in(&folder, upload.url(), false).await?;

            let removed = async {
                match fs::remove_file(&folder.via(&path)).await {
                    Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
                    _ => folder.settle_all(std::slice::from_ref(&path)).await,
                }
            };
            fenced((term_folder, &folder), upload.url(), removed).await
        })
    }

    fn land<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        upload: &'a Temporary,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let from = self.own_in(&folder, upload.url(), false).await?;
            let path = self.own_in(&folder, to.url(), false).await?;

            let place = Destination { path: &path, replaced: to.replaced() };
            let landed = async { entry(&path, folder.land(&from, place, modes).await).await };
            fenced((term_folder, &folder), to.url(), self.minding_siblings(&[&path], landed)).await
        })
    }

    fn copy<'a>(&'a self, term_folder: &'a TermFolder, from: &'a str, to: &'a Target) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let source = self.own_in(&folder, from, false).await?;
            let path = self.own_in(&folder, to.url(), false).await?;

            let place = Destination { path: &path, replaced: to.replaced() };
            let copied = async { entry(&path, folder.copy(&source, place).await).await };
            fenced((term_folder, &folder), from, self.minding_siblings(&[&source, &path], copied)).await
        })
    }

    fn rename<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        from: &'a str,
        to: &'a Target,
        modes: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let source = self.own_in(&folder, from, false).await?;
            let path = self.own_in(&folder, to.url(), false).await?;

            let place = Destination { path: &path, replaced: to.replaced() };
            let renamed = async { entry(&path, folder.rename(&source, place, modes).await).await };
            fenced((term_folder, &folder), from, self.minding_siblings(&[&source, &path], renamed)).await
        })
    }

    fn rename_directory<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        from: &'a str,
        to: &'a str,
        modes: &'a Modes,
    ) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let source = self.own_tree(&folder, from, true).await?;
            let path = self.own_tree(&folder, to, true).await?;

            fenced((term_folder, &folder), from, folder.rename_directory(&source, &path, modes)).await
        })
    }

    fn remove<'a>(&'a self, term_folder: &'a TermFolder, versions: &'a [Expendable]) -> UfsFuture<'a, Vec<Removal>> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let mut paths = Vec::new();
            for version in versions {
                paths.push(self.own_in(&folder, version.url(), false).await?);
            }

            let removed = async {
                let mut removals = Vec::new();
                for (path, version) in paths.iter().zip(versions) {
                    removals.push(self.remove_version(&folder, path, version.fingerprint()).await?);
                }
                folder.settle_all(&paths).await.map(|()| removals)
            };
            let url = versions.first().map_or(term_folder.store(), Expendable::url);
            fenced((term_folder, &folder), url, removed).await
        })
    }

    fn make_dir<'a>(&'a self, term_folder: &'a TermFolder, url: &'a str, modes: &'a Modes) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let path = self.own_in(&folder, url, true).await?;

            fenced((term_folder, &folder), url, folder.make_dir(&path, modes)).await
        })
    }

    fn remove_directories<'a>(&'a self, term_folder: &'a TermFolder, urls: &'a [String]) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let mut paths = Vec::new();
            for url in urls {
                paths.push(self.own_in(&folder, url, false).await?);
            }

            let removed = async {
                for path in &paths {
                    folder.remove_directory(path, false).await?;
                }
                folder.settle_all(&paths).await
            };
            let url = urls.first().map_or(term_folder.store(), String::as_str);
            fenced((term_folder, &folder), url, removed).await
        })
    }

    fn prune<'a>(&'a self, term_folder: &'a TermFolder, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let folder = self.folder(term_folder).await?;
            let path = self.own_in(&folder, url, false).await?;

            let removed = async {
                folder.remove_directory(&path, true).await?;
                folder.settle_all(std::slice::from_ref(&path)).await
            };
            fenced((term_folder, &folder), url, removed).await
        })
    }

    fn set_attributes<'a>(
        &'a self,
        term_folder: &'a TermFolder,
        object: &'a UfsRef,
        wanted: &'a Attributes,
    ) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let version = Some(object.fingerprint.as_str()).filter(|version| !version.is_empty());
            let folder = self.folder(term_folder).await?;
            let path = self.own_in(&folder, &object.url, version.is_none()).await?;

            // The top of a store may be a link.
            let path = if path == folder.root { format!("{path}/.") } else { path };
            let set = async { entry(&path, folder.set_attributes(&path, version, wanted).await).await };
            fenced((term_folder, &folder), &object.url, self.minding_siblings(&[&path], set)).await
        })
    }
}
