//! A directory of this machine as an under-store: `file:///path`. Every master and worker must see the same one.
//!
//! Only what lies below a mount is touched. A change is synced before it returns. Symbolic links are followed for reading only, and
//! names that are not UTF-8 are left out. Every operation refuses the cluster's [`private`] files.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use crate::base::lock;
use crate::private;
use crate::rt::chance;
use crate::stack::master::state::PERSISTENCE_DIR;
use crate::stack::reserve;
use crate::stack::ufs::writable::local_path;
use crate::stack::ufs::{Dated, UfsEntry, UfsError, UfsFuture, UfsResult, UfsWriter, UnderStore};
use crate::stack::wire::MountInfo;

#[derive(Default)]
pub struct LocalStore {
    roots: Mutex<Vec<PathBuf>>,
}

impl LocalStore {
    fn path(&self, url: &str) -> UfsResult<PathBuf> {
        let outside = || UfsError::Refused { url: url.into(), reason: "it lies below no mount".into() };
        let path = PathBuf::from(local_path(url).ok_or_else(outside)??);
        lock(&self.roots).iter().any(|root| path.starts_with(root)).then_some(path).ok_or_else(outside)
    }

    /// Refuses a place in a directory that is, or lies in, a symbolic link: the change would be made somewhere else. So would one in a
    /// store that has been moved away, which would be made again.
    fn own(&self, url: &str, dir: bool) -> UfsResult<PathBuf> {
        let (path, roots) = (self.path(url)?, lock(&self.roots).clone());
        if !roots.iter().any(|root| path.starts_with(root) && root.is_dir()) {
            return Err(UfsError::Refused { url: url.into(), reason: "the store's directory is missing".into() });
        }
        let mut above =
            path.ancestors().skip(usize::from(!dir)).take_while(|dir| !roots.iter().any(|root| root == dir));
        if above.any(Path::is_symlink) {
            return Err(UfsError::Refused { url: url.into(), reason: "a linked directory is read-only".into() });
        }
        Ok(path)
    }

    fn change<'a, T: Send + 'static>(
        &'a self,
        (url, dir): (&'a str, bool),
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> UfsFuture<'a, T> {
        Box::pin(async move {
            self.own(url, dir)?;
            self.at(url, work).await
        })
    }

    fn at<'a, T: Send + 'static>(
        &'a self,
        url: &'a str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> UfsFuture<'a, T> {
        Box::pin(async move {
            let path = self.path(url)?;
            blocking(url, move || private::check(&path).and_then(|()| work(&path))).await
        })
    }
}

async fn blocking<T: Send + 'static>(url: &str, work: impl FnOnce() -> io::Result<T> + Send + 'static) -> UfsResult<T> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other).flatten().map_err(|error| {
        let (url, reason) = (url.to_owned(), error.to_string());
        match error.kind() {
            ErrorKind::NotFound => UfsError::NotFound(url),
            ErrorKind::StaleNetworkFileHandle => UfsError::Changed(url),
            ErrorKind::CrossesDevices => UfsError::Unsupported(format!("{url} would move to another file system")),
            _ => UfsError::Refused { url, reason },
        }
    })
}

/// A hard link has the same one.
fn fingerprint(found: &Metadata) -> String {
    format!("{:x}-{:x}.{:x}-{:x}", found.ino(), found.mtime(), found.mtime_nsec(), found.len())
}

fn entry(path: &Path, found: &Metadata) -> Dated {
    let (name, dir) = (path.file_name().unwrap_or_default().to_string_lossy().into_owned(), found.is_dir());
    let (length, fingerprint) = if dir { (0, String::new()) } else { (found.len(), fingerprint(found)) };
    let mtime_ms = found.mtime().saturating_mul(1000).saturating_add(found.mtime_nsec() / 1_000_000);
    (UfsEntry { name, dir, length, fingerprint }, u64::try_from(mtime_ms).ok())
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

fn make_dirs(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    make_dirs(parent(dir))?;
    match fs::create_dir(dir) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists || dir.is_file() => Err(error),
        Err(_) => sync(parent(dir)),
        Ok(()) => {
            make_like(dir, &fs::metadata(parent(dir))?);
            sync(parent(dir))
        }
    }
}

fn make_like(dir: &Path, like: &Metadata) {
    let _only_root_may = std::os::unix::fs::chown(dir, Some(like.uid()), Some(like.gid()));
    let _not_every_file_system_has_modes = fs::set_permissions(dir, like.permissions());
}

/// Whether a file has only what [`fit`] gives a new one: nobody has chosen its mode or owner.
fn looks_new(file: &Metadata, dir: &Path) -> bool {
    let owners = |dir: &Metadata| [dir.uid(), rustix::process::geteuid().as_raw()];
    let like = |dir: Metadata| file.mode() & 0o7777 == dir.mode() & 0o666 && owners(&dir).contains(&file.uid());
    file.is_file() && file.nlink() == 1 && fs::metadata(dir).is_ok_and(like)
}

/// Gives a file the mode and owner of the one that it will replace, or else of its directory. This process makes only private ones.
fn fit(file: &Path, place: &Path) -> io::Result<()> {
    let (like, bits) = match fs::metadata(place) {
        Ok(old) if old.is_file() => (old, 0o777),
        _ => (fs::metadata(parent(place))?, 0o666),
    };
    let _only_root_may = std::os::unix::fs::chown(file, Some(like.uid()), Some(like.gid()));
    fs::set_permissions(file, fs::Permissions::from_mode(like.mode() & bits))
}

/// A name beside `path` for what is not whole yet.
fn aside(path: &Path) -> PathBuf {
    parent(path).join(format!(".stormglass-new.{:016x}", chance::stream("aside").bits()))
}

fn check_transfer(from: &Path, to: &Path) -> io::Result<()> {
    private::check_below(from)?;
    private::check(to)?;
    private::check_below(to)
}

/// Hard links where they can be made, so that renaming costs no bytes.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if fs::symlink_metadata(from)?.is_dir() {
        make_dirs(to)?;
        make_like(to, &fs::metadata(from)?);
        for child in fs::read_dir(from)? {
            let name = child?.file_name();
            copy(&from.join(&name), &to.join(&name))?;
        }
        return sync(to);
    }
    let aside = aside(to);
    fs::hard_link(from, &aside).or_else(|_| fs::copy(from, &aside).and_then(|_| sync(&aside)))?;
    let renamed = fs::rename(&aside, to);
    // A rename onto another link of the same file leaves both names.
    let _usually_gone = fs::remove_file(&aside);
    renamed
}

/// One `rename(2)`, except that a link to a file is listed as that file, and could point elsewhere from another directory, or to itself.
fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let source = fs::symlink_metadata(from)?;
    make_dirs(parent(to))?;
    let same_file = |other: Metadata| (other.dev(), other.ino()) == (source.dev(), source.ino());
    // Editors save to a new file and rename it. The mount does not show them the mode that they should keep.
    if to.is_file() && looks_new(&source, parent(from)) {
        let _not_every_file_system_has_modes = fit(from, to);
    }
    if source.is_symlink() && (parent(from) != parent(to) || to.exists()) {
        copy(&fs::canonicalize(from)?, to)?;
    } else if source.is_dir() || source.nlink() == 1 || !fs::symlink_metadata(to).is_ok_and(same_file) {
        fs::rename(from, to)?;
        return sync(parent(to)).and_then(|()| sync(parent(from)));
    }
    // A rename onto another link of the same file would leave both names.
    sync(parent(to))?;
    fs::remove_file(from).and_then(|()| sync(parent(from)))
}

impl UnderStore for LocalStore {
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(async move { Ok(self.list_dated(dir).await?.into_iter().map(|(entry, _)| entry).collect()) })
    }

    fn list_dated<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        let roots = lock(&self.roots).clone();
        self.at(dir, move |dir| {
            let mut entries = Vec::new();
            // As in a bucket, a directory that another program has removed is empty. One whose store is away is not.
            let in_store = || roots.iter().filter(|root| dir.starts_with(root)).all(|root| root.is_dir());
            let children = match fs::read_dir(dir) {
                Err(error) if error.kind() == ErrorKind::NotFound && in_store() && !dir.is_symlink() => None,
                children => Some(children?),
            };
            for child in children.into_iter().flatten() {
                let child = child?;
                if private::is_hidden(&child) {
                    continue;
                }
                let path = child.path();
                let found = fs::metadata(&path)
                    .ok()
                    .filter(|found| (found.is_file() || found.is_dir()) && path.to_str().is_some());
                entries.extend(found.map(|found| entry(&path, &found)));
            }
            entries.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
            Ok(entries)
        })
    }

    fn probe<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, ()> {
        self.at(dir, |dir| fs::read_dir(dir).map(drop))
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        self.at(url, |path| Ok(entry(path, &fs::metadata(path)?).0))
    }

    fn read<'a>(&'a self, url: &'a str, expected: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        let expected = expected.to_owned();
        self.at(url, move |path| {
            let (file, mut bytes) = (File::open(path)?, vec![0; length as usize]);
            let read = file.read_exact_at(&mut bytes, offset);
            // After the read, for a file may be written in place.
            if fingerprint(&file.metadata()?) == expected {
                read.map(|()| bytes.into())
            } else {
                Err(ErrorKind::StaleNetworkFileHandle.into())
            }
        })
    }

    fn create<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        let own = url.to_owned();
        self.change((url, false), move |path| {
            make_dirs(parent(path))?;
            // A temporary name is nobody's to read, and the next try writes over what this one leaves.
            let temporary = parent(path).ends_with(PERSISTENCE_DIR);
            let aside = if temporary { path.with_extension("part") } else { aside(path) };
            let _left_by_a_deposed_leader = fs::remove_file(&aside);
            let file = Arc::new(File::create_new(&aside)?);
            Ok(Box::new(Writer { url: own, path: path.into(), aside, file }) as Box<dyn UfsWriter>)
        })
    }

    fn admit<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        let file = !url.ends_with('/');
        self.change((url, false), move |path| {
            if file && path.is_dir() {
                return Err(ErrorKind::IsADirectory.into());
            }
            let dir = path.ancestors().skip(1).find(|dir| dir.exists()).unwrap_or(path);
            Ok(rustix::fs::access(dir, rustix::fs::Access::WRITE_OK)?)
        })
    }

    fn make_dir<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        self.change((url, true), make_dirs)
    }

    fn delete<'a>(&'a self, url: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        self.change((url, dir), move |path| {
            let removed = fs::symlink_metadata(path).and_then(|found| match (found.is_dir(), dir) {
                (true, true) => private::check_below(path).and_then(|()| fs::remove_dir_all(path)),
                (true, false) => fs::remove_dir(path),
                (false, _) => fs::remove_file(path),
            });
            match removed {
                // What somebody else has put into a directory stays, as in a bucket.
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty) => Ok(()),
                removed => removed.and_then(|()| sync(parent(path))),
            }
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        let to = self.own(to, dir);
        Box::pin(async move {
            let to = to?;
            self.change((from, dir), move |from| {
                check_transfer(from, &to)?;
                if parent(from).ends_with(PERSISTENCE_DIR) {
                    make_dirs(parent(&to))?;
                    let _not_every_file_system_has_modes = fit(from, &to);
                }
                rename(from, &to)
            })
            .await
        })
    }

    fn copy<'a>(&'a self, from: &'a str, to: &'a str, dir: bool) -> UfsFuture<'a, ()> {
        let to = self.own(to, dir);
        Box::pin(async move {
            let to = to?;
            // A directory may exist in the cache alone.
            let all = move |from: &Path| match check_transfer(from, &to).and_then(|()| make_dirs(parent(&to))) {
                Ok(()) if dir && !from.exists() => Ok(()),
                // A link to a file is listed as that file, so it is copied as that.
                made => made.and_then(|()| copy(&fs::canonicalize(from)?, &to)).and_then(|()| sync(parent(&to))),
            };
            self.change((from, dir), all).await
        })
    }

    fn knows(&self, url: &str) -> bool {
        self.path(url).is_ok()
    }

    fn learn(&self, mounts: &[MountInfo]) -> bool {
        let roots: Vec<PathBuf> =
            mounts.iter().filter_map(|mount| Some(local_path(&mount.url)?.ok()?.into())).collect();
        std::mem::replace(&mut *lock(&self.roots), roots.clone()) != roots
    }
}

struct Writer {
    url: String,
    path: PathBuf,
    aside: PathBuf,
    file: Arc<File>,
}

impl UfsWriter for Writer {
    fn write(&mut self, bytes: Bytes) -> UfsFuture<'_, ()> {
        let file = self.file.clone();
        Box::pin(async move {
            let room = reserve::admit(&self.aside.to_string_lossy(), bytes.len() as u64).await;
            blocking(&self.url, move || room.and_then(|()| (&*file).write_all(&bytes))).await
        })
    }

    fn close(&mut self) -> UfsFuture<'_, UfsEntry> {
        let (file, aside, path) = (self.file.clone(), self.aside.clone(), self.path.clone());
        Box::pin(blocking(&self.url, move || {
            file.sync_all()?;
            let written = file.metadata()?;
            // Another leader may have begun its own under this name.
            if fs::metadata(&aside)?.ino() != written.ino() {
                return Err(ErrorKind::StaleNetworkFileHandle.into());
            }
            fs::rename(aside, &path)?;
            sync(parent(&path)).map(|()| entry(&path, &written).0)
        }))
    }

    fn abort(&mut self) -> UfsFuture<'_, ()> {
        let aside = self.aside.clone();
        Box::pin(blocking(&self.url, move || fs::remove_file(aside)))
    }
}
