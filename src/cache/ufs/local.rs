//! A directory as an under-store: `file:///path`. Every master and worker must see the same one.
//!
//! Only what lies below a mount is touched. A change is synced before it returns. Symbolic links are listed as links.
//!
//! | file | what |
//! |---|---|
//! | `version` | fingerprints |
//! | `changes` | the calls of [`WritableStore`] |
//! | `folder` | the fence against deposed leaders, and how a file is destroyed behind it |
//! | `writer`, `placing`, `removal` | uploads; renames and copies; deletes |
//! | `modes` | modes and owners |
//! | `marker` | whether the store is there, and whether it is a copy |
//! | `siblings` | files with several hard links |
//! | `names` | lookups and syncs |

mod changes;
mod folder;
mod marker;
pub(crate) mod modes;
mod names;
mod placing;
mod removal;
mod siblings;
pub mod version;
mod writer;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use self::modes::attributes_of;
use self::names::{is, parent, require_storable, settle};
use self::siblings::Siblings;
use self::version::{fingerprint, is_version};
use super::writable::local_path;
use super::{Dated, UfsEntry, UfsError, UfsFuture, UfsResult, UnderStore, WritableStore};
use crate::base::lock;
use crate::path_locks::within;
use crate::rt::errno;
use crate::rt::fs::File;
use crate::rt::fs::unix::{self, Status, Type};
use crate::wire::master::{HiddenEntry, Obstacle};
use crate::wire::{MountInfo, MountOptions};

const STORE_AWAY: &str = "the store's directory is missing, or lacks its marker; is its disk mounted?";
const FOLDER_GONE: &str = "the folder of this leader's term has been taken away";

/// What a [`Guard`] finds.
pub type Finding<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Knows the files that no mount may read or change.
pub trait Guard: Send + Sync + std::panic::RefUnwindSafe {
    /// Refuses such a path.
    fn check(&self, path: &str) -> Finding<()>;
    /// The same for a call that does not follow a symbolic link at the end of the path.
    fn check_entry(&self, path: &str) -> Finding<()> {
        self.check(path)
    }
    /// Refuses a directory with such a path below it.
    fn check_below(&self, dir: &str) -> Finding<()>;
    /// Refuses an existing file that its attributes, or a mount on it, keep from being replaced.
    fn check_replaceable(&self, path: &str) -> Finding<()> {
        let _ = path;
        Box::pin(async { Ok(()) })
    }
    /// The entries that a listing leaves out.
    fn hidden(&self, dir: &str) -> Finding<BTreeSet<String>>;
}

/// The directories of all mounts that it was told.
#[derive(Default)]
pub struct LocalStore {
    roots: Mutex<Vec<Root>>,
    guard: Option<Arc<dyn Guard>>,
    siblings: Siblings,
}

/// The directory of one mount.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Root {
    path: String,
    /// The file in its directory of uploads that tells it from the empty mount point of its disk.
    marker: Option<String>,
}

/// A path that may be changed, and the directory of its mount.
struct Place {
    path: String,
    root: String,
}

fn failed(url: &str, error: &io::Error) -> UfsError {
    let (url, reason) = (url.to_owned(), error.to_string());
    match error.kind() {
        ErrorKind::NotFound => UfsError::NotFound(url),
        ErrorKind::StaleNetworkFileHandle => UfsError::Changed(url),
        ErrorKind::CrossesDevices => UfsError::Unsupported(format!("{url} would move to another file system")),
        _ => UfsError::Refused { url, reason },
    }
}

/// Whether `rename(2)` has refused to replace a directory with entries. A [`UfsError`] keeps only the text of that error.
pub(crate) fn is_not_empty(error: &UfsError) -> bool {
    let UfsError::Refused { reason, .. } = error else { return false };

    // POSIX allows either number.
    [errno::ENOTEMPTY, errno::EEXIST].into_iter().any(|number| *reason == errno::error(number).to_string())
}

/// Whether a new name was refused only because its store is away.
pub(crate) fn is_away(error: &UfsError) -> bool {
    matches!(error, UfsError::Refused { reason, .. } if reason == STORE_AWAY)
}

/// After an error of the device, or a failed sync, a change may have been made. It has to be repeated until that is known.
fn changed<T>(url: &str, done: io::Result<T>) -> UfsResult<T> {
    done.map_err(|error| match errno::number(&error) {
        Some(errno::EIO) => UfsError::Unavailable { url: url.into(), reason: error.to_string() },
        _ => failed(url, &error),
    })
}

/// The entry at `path`, which has the status `found`. A symbolic link counts as an empty file.
async fn describe(path: &str, found: &Status) -> io::Result<Dated> {
    let mut attributes = attributes_of(found);
    if found.kind == Type::Link {
        attributes.link = Some(unix::read_link(path).await?.into_string().map_err(|_| ErrorKind::InvalidData)?);
    }

    let dir = found.kind == Type::Dir;
    let entry = UfsEntry {
        name: path.rsplit('/').next().unwrap_or(path).to_owned(),
        dir,
        length: if found.kind == Type::File { found.len } else { 0 },
        fingerprint: if dir { String::new() } else { fingerprint(found) },
        attributes,
    };
    let ms = |(seconds, nanoseconds): (i64, i64)| seconds.saturating_mul(1000).saturating_add(nanoseconds / 1_000_000);
    Ok((entry, found.modified.and_then(|at| u64::try_from(ms(at)).ok())))
}

/// The path without links. Clients make links and name what a worker reads, so none may lead a read out of the store at `root`.
async fn within_store(path: &str, root: &str) -> io::Result<String> {
    let real = unix::canonical(path).await?;
    if within(&real, root) || within(&real, &unix::canonical(root).await?) {
        return Ok(real);
    }
    Err(io::Error::new(ErrorKind::PermissionDenied, "a link leads out of the store"))
}

/// The entries of a directory.
#[derive(Default)]
struct Listing {
    shown: Vec<Dated>,
    unusable: Vec<HiddenEntry>,
}

impl Listing {
    async fn add(&mut self, dir: &str, name: OsString, found: &Status) -> io::Result<()> {
        let behind = match name.to_str() {
            None => Obstacle::Name,
            Some(_) if found.kind == Type::Other => Obstacle::Kind,
            Some(name) => match describe(&format!("{dir}/{name}"), found).await {
                Ok(entry) => {
                    self.shown.push(entry);
                    return Ok(());
                }
                // Another program has just removed or replaced the link.
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidInput) => return Ok(()),
                Err(error) if error.kind() == ErrorKind::InvalidData => Obstacle::Kind,
                Err(error) => return Err(error),
            },
        };

        let name = match name.into_string() {
            Ok(name) => name,
            Err(name) => name.as_encoded_bytes().escape_ascii().to_string(),
        };
        self.unusable.push(HiddenEntry { name, is_dir: found.kind == Type::Dir, behind });
        Ok(())
    }
}

impl LocalStore {
    /// One that asks `guard` before every operation.
    pub fn guarded(guard: Arc<dyn Guard>) -> Self {
        Self { guard: Some(guard), ..Self::default() }
    }

    /// The directory of the innermost mount that holds `url`.
    fn root(&self, url: &str) -> UfsResult<Root> {
        let path = local_path(url).and_then(Result::ok);
        let root = lock(&self.roots).iter().rfind(|root| path.is_some_and(|path| within(path, &root.path))).cloned();

        root.ok_or_else(|| UfsError::Refused { url: url.into(), reason: "it lies below no mount".into() })
    }

    /// Fails while the store of `url` is away. What lies at its path then is no answer, and must not be changed.
    async fn require_present(&self, url: &str) -> UfsResult<()> {
        let is_present = self.root(url)?.is_present().await;
        if is_present { Ok(()) } else { Err(UfsError::Unavailable { url: url.into(), reason: STORE_AWAY.into() }) }
    }

    /// Reads from the store. It may go away or come back at any moment, so it has to be there both before and after.
    async fn look<T>(&self, url: &str, look: impl Future<Output = io::Result<T>>) -> UfsResult<T> {
        self.require_present(url).await?;
        let found = look.await;
        self.require_present(url).await?;

        found.map_err(|error| match error.kind() {
            ErrorKind::NotADirectory => UfsError::NotFound(url.into()),
            _ => failed(url, &error),
        })
    }

    /// The path of an entry, for a call that follows no link at its end. Only the top of a store is always followed.
    async fn path<'u>(&self, url: &'u str) -> UfsResult<&'u str> {
        let path = self.unguarded_path(url)?;
        if let Some(guard) = &self.guard {
            let checked = if self.root(url)?.path == path { guard.check(path) } else { guard.check_entry(path) };
            checked.await.map_err(|error| failed(url, &error))?;
        }
        Ok(path)
    }

    /// The path of a URL that is read or listed, which follows a link.
    async fn followed_path<'u>(&self, url: &'u str) -> UfsResult<&'u str> {
        let path = self.unguarded_path(url)?;
        if let Some(guard) = &self.guard {
            guard.check(path).await.map_err(|error| failed(url, &error))?;
        }
        Ok(path)
    }

    fn unguarded_path<'u>(&self, url: &'u str) -> UfsResult<&'u str> {
        let outside = || UfsError::Refused { url: url.into(), reason: "it lies below no mount".into() };
        let path = local_path(url).ok_or_else(outside)??;
        if self.knows(url) { Ok(path) } else { Err(outside()) }
    }

    async fn check_below(&self, dir: &str) -> io::Result<()> {
        let Some(guard) = &self.guard else { return Ok(()) };
        guard.check_below(dir).await
    }

    /// Refuses a place in a directory that is, or lies in, a symbolic link: the change would be made somewhere else.
    async fn own(&self, url: &str, dir: bool) -> UfsResult<Place> {
        let path = self.path(url).await?;
        let root = self.root(url)?.path;

        let mut above = if dir { path } else { parent(path) };
        while above.len() > root.len() {
            if is(unix::link_status(above).await, Type::Link) {
                return Err(UfsError::Refused { url: url.into(), reason: "a linked directory is read-only".into() });
            }
            above = parent(above);
        }
        Ok(Place { path: path.into(), root })
    }

    async fn entries(&self, url: &str) -> UfsResult<Listing> {
        let dir = self.followed_path(url).await?;
        let listed = async {
            let mut listing = Listing::default();
            let entries = match unix::entries(dir).await {
                // As in a bucket, a directory is empty once another program has removed it or put a file in its place.
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                    return Ok(listing);
                }
                entries => entries?,
            };
            let private = match &self.guard {
                Some(guard) => guard.hidden(dir).await?,
                None => BTreeSet::new(),
            };

            for (name, found) in entries {
                if name.to_str().is_none_or(|name| !private.contains(name)) {
                    listing.add(dir, name, &found).await?;
                }
            }
            Ok(listing)
        };
        self.look(url, listed).await
    }
}

impl UnderStore for LocalStore {
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(async move { Ok(self.list_dated(dir).await?.into_iter().map(|(entry, _)| entry).collect()) })
    }

    fn list_dated<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(async move { Ok(self.entries(url).await?.shown) })
    }

    fn list_unusable<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Vec<HiddenEntry>> {
        Box::pin(async move { Ok(self.entries(url).await?.unusable) })
    }

    fn probe<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            unix::require_listable(self.followed_path(url).await?).await.map_err(|error| failed(url, &error))
        })
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move { Ok(self.stat_dated(url).await?.0) })
    }

    fn stat_dated<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Dated> {
        Box::pin(async move {
            let path = self.path(url).await?;
            // The top of a store may be a link.
            let is_top = self.root(url)?.path == path;
            let found = async {
                let found = if is_top { unix::status(path).await? } else { unix::link_status(path).await? };
                describe(path, &found).await
            };
            self.look(url, found).await
        })
    }

    fn read<'a>(&'a self, url: &'a str, expected: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        Box::pin(async move {
            let path = self.followed_path(url).await?;
            let root = self.root(url)?.path;
            let read = async {
                let real = within_store(path, &root).await?;
                let file = File::open(&real).await?;
                // A directory on the way may have become a link just before the file was opened.
                if within_store(&real, &root).await? != real {
                    return Err(ErrorKind::StaleNetworkFileHandle.into());
                }

                let read = file.read_to_vec(offset, length as usize).await;
                // After the read, for a file may be written in place.
                if is_version(expected, &fingerprint(&file.status().await?)) {
                    read.map(Bytes::from)
                } else {
                    Err(ErrorKind::StaleNetworkFileHandle.into())
                }
            };

            let read = read.await;
            if read.is_err() {
                self.require_present(url).await?;
            }
            changed(url, read)
        })
    }

    fn admit<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let Place { path, root } = self.own(url, false).await?;
            if self.require_present(url).await.is_err() {
                return Err(UfsError::Refused { url: url.into(), reason: STORE_AWAY.into() });
            }

            let is_dir = url.ends_with('/');
            changed(url, require_storable(&path, &root, is_dir).await)?;
            match &self.guard {
                Some(guard) if !is_dir => changed(url, guard.check_replaceable(&path).await),
                _ => Ok(()),
            }
        })
    }

    fn settle<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let Place { path, root } = self.own(url, false).await?;
            changed(url, settle(&path, &root).await)?;
            self.require_present(url).await
        })
    }

    fn writable(&self, _: &str) -> Option<&dyn WritableStore> {
        Some(self)
    }

    /// Only a store of real servers has a guard. The simulated disks give the cache no modes and no links.
    fn keeps_attributes(&self, _: &str) -> bool {
        self.guard.is_some()
    }

    fn is_own_change(&self, _: &str, known: &str, found: &str) -> bool {
        self.siblings.leads_to(known, found)
    }

    fn is_new_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, bool> {
        Box::pin(async move { Ok(self.root(url)?.is_new_copy().await) })
    }

    fn accept_copy<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move { changed(url, self.root(url)?.accept_copy().await) })
    }

    fn knows(&self, url: &str) -> bool {
        self.root(url).is_ok()
    }

    fn learn(&self, mounts: &[MountInfo]) -> bool {
        let root_of = |mount: &MountInfo| {
            let marker = mount.options.options.get(MountOptions::STORE_MARKER).filter(|name| !name.is_empty());
            Some(Root { path: local_path(&mount.url)?.ok()?.into(), marker: marker.cloned() })
        };
        let mut roots: Vec<Root> = mounts.iter().filter_map(root_of).collect();
        roots.sort();

        std::mem::replace(&mut *lock(&self.roots), roots.clone()) != roots
    }
}
