//! Inodes, links, owners and modes, for a directory that other programs use too.
//!
//! For these calls a simulated disk has no symbolic links and no times, and its files all have one owner and mode.
#![expect(clippy::disallowed_methods, reason = "the live side of the seam")]

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use super::{FileKind, acl, live, timed};
use crate::backend::simulated;

/// The type of an inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Type {
    /// A regular file.
    File,
    /// A directory.
    Dir,
    /// A symbolic link.
    Link,
    /// A socket, a pipe or a device.
    Other,
}

/// What `stat` tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// What it is.
    pub kind: Type,
    /// Bytes.
    pub len: u64,
    /// The device.
    pub device: u64,
    /// The number on its device.
    pub inode: u64,
    /// How many names it has.
    pub links: u64,
    /// Permission bits.
    pub mode: u32,
    /// Those of them that its access control list withholds from some user. The status of an open file has none.
    pub withheld: u32,
    /// User and group.
    pub owner: (u32, u32),
    /// Seconds and nanoseconds since the Unix epoch.
    pub modified: Option<(i64, i64)>,
    /// The same for the last change of the inode, which no program can set.
    pub changed: Option<(i64, i64)>,
}

impl Status {
    #[doc(hidden)]
    pub const fn simulated(kind: FileKind, inode: u64, len: u64, links: u64) -> Self {
        let (kind, mode) = match kind {
            FileKind::File => (Type::File, 0o644),
            FileKind::Dir => (Type::Dir, 0o755),
        };
        Self { kind, len, device: 0, inode, links, mode, withheld: 0, owner: (0, 0), modified: None, changed: None }
    }

    pub(super) fn live(found: &std::fs::Metadata) -> Self {
        let kind = match found.file_type() {
            kind if kind.is_file() => Type::File,
            kind if kind.is_dir() => Type::Dir,
            kind if kind.is_symlink() => Type::Link,
            _ => Type::Other,
        };
        Self {
            kind,
            len: found.len(),
            device: found.dev(),
            inode: found.ino(),
            links: found.nlink(),
            mode: found.mode() & 0o7777,
            withheld: 0,
            owner: (found.uid(), found.gid()),
            modified: Some((found.mtime(), found.mtime_nsec())),
            changed: Some((found.ctime(), found.ctime_nsec())),
        }
    }

    fn live_at(path: &Path, found: &std::fs::Metadata) -> Self {
        let mut status = Self::live(found);
        if status.kind != Type::Link {
            status.withheld = acl::withheld(path, status.mode);
        }
        status
    }
}

async fn on_path<T: Send + 'static>(
    path: &str,
    call: impl FnOnce(&str) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let path = path.to_owned();
    live::call(move || call(&path)).await
}

/// `stat`.
pub async fn status(path: &str) -> io::Result<Status> {
    if simulated() {
        return timed(|f, host| f.path_status(host, path)).await;
    }
    on_path(path, |path| Ok(Status::live_at(path.as_ref(), &std::fs::metadata(path)?))).await
}

/// `lstat`.
pub async fn link_status(path: &str) -> io::Result<Status> {
    if simulated() {
        return status(path).await;
    }
    on_path(path, |path| Ok(Status::live_at(path.as_ref(), &std::fs::symlink_metadata(path)?))).await
}

/// The entries of a directory by name, with links not followed.
pub async fn entries(dir: &str) -> io::Result<Vec<(OsString, Status)>> {
    let mut found = Vec::new();
    if simulated() {
        for (name, _) in super::read_dir(dir).await? {
            match status(&format!("{dir}/{name}")).await {
                Ok(status) => found.push((name.into(), status)),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        return Ok(found);
    }

    on_path(dir, move |dir| {
        for entry in std::fs::read_dir(dir)? {
            let entry = entry?;
            match entry.metadata() {
                Ok(metadata) => found.push((entry.file_name(), Status::live_at(&entry.path(), &metadata))),
                // Another program has just removed it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        found.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(found)
    })
    .await
}

/// The target of a symbolic link.
pub async fn read_link(path: &str) -> io::Result<OsString> {
    if simulated() {
        return Err(ErrorKind::InvalidInput.into());
    }
    on_path(path, |path| Ok(std::fs::read_link(path)?.into_os_string())).await
}

/// Makes a symbolic link at `path`.
pub async fn symlink(target: &str, path: &str) -> io::Result<()> {
    if simulated() {
        return Err(ErrorKind::Unsupported.into());
    }
    let target = target.to_owned();
    on_path(path, move |path| std::os::unix::fs::symlink(target, path)).await
}

/// A rename that destroys nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rename {
    /// It fails with `AlreadyExists` if the new name is taken.
    NoReplace,
    /// Both names must exist, and each gets the other's file.
    Exchange,
}

/// `renameat2`. A file system that lacks the kind of rename, such as NFS, fails with `Unsupported`.
pub async fn rename(from: &str, to: &str, kind: Rename) -> io::Result<()> {
    if simulated() {
        return timed(|f, host| f.rename_as(host, from, to, kind)).await;
    }
    let to = to.to_owned();
    on_path(from, move |from| rename_live(from, &to, kind)).await
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "renameat2 has no safe wrapper in std")]
fn rename_live(from: &str, to: &str, kind: Rename) -> io::Result<()> {
    let from = std::ffi::CString::new(from)?;
    let to = std::ffi::CString::new(to)?;
    let flags = match kind {
        Rename::NoReplace => libc::RENAME_NOREPLACE,
        Rename::Exchange => libc::RENAME_EXCHANGE,
    };

    // SAFETY: both paths end with NUL and outlive the call.
    let result = unsafe {
        libc::syscall(libc::SYS_renameat2, libc::AT_FDCWD, from.as_ptr(), libc::AT_FDCWD, to.as_ptr(), flags)
    };
    if result == 0 {
        return Ok(());
    }

    // A file system answers a flag that it does not know with EINVAL.
    let error = io::Error::last_os_error();
    Err(if error.kind() == ErrorKind::InvalidInput { ErrorKind::Unsupported.into() } else { error })
}

#[cfg(not(target_os = "linux"))]
fn rename_live(_from: &str, _to: &str, _kind: Rename) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// Fails unless this process can open the directory for listing.
pub async fn require_listable(dir: &str) -> io::Result<()> {
    if simulated() {
        return super::read_dir(dir).await.map(drop);
    }
    on_path(dir, |dir| std::fs::read_dir(dir).map(drop)).await
}

/// Gives a file another name.
pub async fn hard_link(from: &str, to: &str) -> io::Result<()> {
    if simulated() {
        return timed(|f, host| f.hard_link(host, from, to)).await;
    }
    let to = to.to_owned();
    on_path(from, move |from| std::fs::hard_link(from, to)).await
}

/// Copies the content and the mode of a file. Not synced.
pub async fn copy(from: &str, to: &str) -> io::Result<()> {
    if simulated() {
        return super::write(to, &super::read(from).await?).await;
    }
    let to = to.to_owned();
    on_path(from, move |from| std::fs::copy(from, to).map(drop)).await
}

/// The path without symbolic links.
pub async fn canonical(path: &str) -> io::Result<String> {
    if simulated() {
        return status(path).await.map(|_| path.to_owned());
    }
    let text =
        |path: std::path::PathBuf| path.into_os_string().into_string().map_err(|_| ErrorKind::InvalidData.into());
    on_path(path, move |path| text(std::fs::canonicalize(path)?)).await
}

/// `lchown`. A user or group that is not given stays.
pub async fn set_owner(path: &str, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
    if simulated() {
        return status(path).await.map(drop);
    }
    on_path(path, move |path| std::os::unix::fs::lchown(path, user, group)).await
}

/// `chmod`, which follows a link.
pub async fn set_mode(path: &str, mode: u32) -> io::Result<()> {
    if simulated() {
        return status(path).await.map(drop);
    }
    on_path(path, move |path| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))).await
}

/// Gives the regular file at `path` the access control list that a new file in `dir` gets, or none. That may change its mode.
pub async fn inherit_acl(path: &str, dir: &str) -> io::Result<()> {
    if simulated() {
        return Ok(());
    }
    let dir = dir.to_owned();
    on_path(path, move |path| acl::inherit(path.as_ref(), dir.as_ref())).await
}

/// The text of `/proc/self/mountinfo`. It is empty in a simulation, and where Linux does not provide it.
pub async fn mount_table() -> String {
    if simulated() {
        return String::new();
    }
    let table = on_path("/proc/self/mountinfo", |path| std::fs::read(path)).await;
    String::from_utf8_lossy(&table.unwrap_or_default()).into_owned()
}

/// Fails unless this process may write to `path`.
#[expect(unsafe_code, reason = "access has no safe wrapper in std")]
pub async fn require_writable(path: &str) -> io::Result<()> {
    if simulated() {
        return status(path).await.map(drop);
    }
    on_path(path, |path| {
        let path = std::ffi::CString::new(path).map_err(io::Error::other)?;
        // SAFETY: `path` ends with NUL and outlives the call.
        if unsafe { libc::access(path.as_ptr(), libc::W_OK) } == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    })
    .await
}

/// The user who owns what this process makes.
#[expect(unsafe_code, reason = "geteuid has no safe wrapper in std")]
pub fn user() -> u32 {
    // SAFETY: it has no arguments and cannot fail.
    if simulated() { 0 } else { unsafe { libc::geteuid() } }
}

/// The group of this process.
#[expect(unsafe_code, reason = "getegid has no safe wrapper in std")]
pub fn group() -> u32 {
    // SAFETY: it has no arguments and cannot fail.
    if simulated() { 0 } else { unsafe { libc::getegid() } }
}

/// Removes a directory with all below it, and follows no link. Not synced.
pub async fn remove_dir_all(top: &str) -> io::Result<()> {
    if !simulated() {
        return on_path(top, |top| std::fs::remove_dir_all(top)).await;
    }
    let (mut dirs, mut next) = (vec![top.to_owned()], 0);
    while let Some(dir) = dirs.get(next).cloned() {
        for (name, kind) in super::read_dir(&dir).await? {
            match kind {
                FileKind::Dir => dirs.push(format!("{dir}/{name}")),
                FileKind::File => super::remove_file(&format!("{dir}/{name}")).await?,
            }
        }
        next += 1;
    }
    for dir in dirs.iter().rev() {
        super::remove_dir(dir).await?;
    }
    Ok(())
}
