//! Finds and syncs the names of a local under-store, and tells beforehand whether one can be written.

use std::io::{self, ErrorKind};

use stormglass_planted::Bug;

use crate::master::state::{PATH_MAX, PERSISTENCE_DIR};
use crate::rt::chance;
use crate::rt::errno;
use crate::rt::fs;
use crate::rt::fs::unix::{self, Status, Type};
use crate::wire::master::STAGING_PREFIX;

/// Bytes by which a path gets longer on its way through the folder of a term, at most.
const DETOUR_BYTES: usize = 80;

/// In a directory with this mode bit, only the owner of a file or of the directory may replace the file.
const STICKY: u32 = 0o1000;

pub(super) fn parent(path: &str) -> &str {
    path.rsplit_once('/').map(|(dir, _)| dir).filter(|dir| !dir.is_empty()).unwrap_or("/")
}

pub(super) fn is(found: io::Result<Status>, kind: Type) -> bool {
    found.is_ok_and(|found| found.kind == kind)
}

/// The status of the file or directory at `path`, with a link not followed. An entry of the other kind is `NotFound`.
pub(super) async fn find(path: &str, is_dir: bool) -> io::Result<Status> {
    match unix::link_status(path).await {
        Ok(found) if (found.kind == Type::Dir) == is_dir => Ok(found),
        Err(error) if error.kind() != ErrorKind::NotADirectory => Err(error),
        _ => Err(ErrorKind::NotFound.into()),
    }
}

/// A name beside `path` for what is not whole yet.
pub(super) fn aside(path: &str) -> String {
    format!("{}/{STAGING_PREFIX}{:016x}", parent(path), chance::stream("aside").bits())
}

/// Its error is `EIO`, because the change before it has been made.
pub(super) async fn sync_dir(dir: &str) -> io::Result<()> {
    match fs::sync_dir(dir).await {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(()),
        // This process may not read it, or its file system cannot sync a directory. Waiting would change neither.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported
            ) =>
        {
            Ok(())
        }
        synced => synced.map_err(|_| errno::error(errno::EIO)),
    }
}

/// Makes the name `path` durable, or its absence. It syncs every directory up to `root`, because a crash may have left a new one unsynced.
pub(super) async fn settle(mut path: &str, root: &str) -> io::Result<()> {
    while path.len() > root.len() && !Bug::StoredNameUnsynced.is_planted() {
        path = parent(path);
        sync_dir(path).await?;
    }
    Ok(())
}

/// Fails if a file, or a directory with files, could never be uploaded to `path` in the store at `root`.
pub(super) async fn require_storable(path: &str, root: &str, is_dir: bool) -> io::Result<()> {
    if path.len() + DETOUR_BYTES >= PATH_MAX {
        return Err(ErrorKind::InvalidFilename.into());
    }
    let dir = nearest_directory(parent(path), root).await?;
    unix::require_writable(dir).await?;
    // Every upload passes through there.
    unix::require_writable(nearest_directory(&format!("{root}/{PERSISTENCE_DIR}"), root).await?).await?;

    let old = match unix::link_status(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    match (old.kind == Type::Dir, is_dir) {
        (true, true) => Ok(()),
        (true, false) => Err(ErrorKind::IsADirectory.into()),
        (false, true) => Err(ErrorKind::NotADirectory.into()),
        (false, false) => require_replaceable(path, dir).await,
    }
}

/// The innermost directory at or above `path` that exists. Fails if something else has the name of one.
async fn nearest_directory<'p>(mut path: &'p str, root: &str) -> io::Result<&'p str> {
    loop {
        match unix::status(path).await {
            Ok(found) if found.kind == Type::Dir => return Ok(path),
            Ok(_) => return Err(ErrorKind::NotADirectory.into()),
            Err(error) if error.kind() == ErrorKind::NotFound && path.len() > root.len() => path = parent(path),
            Err(error) => return Err(error),
        }
    }
}

/// Fails if the file at `path` is another user's, and `dir` keeps this one from replacing it.
async fn require_replaceable(path: &str, dir: &str) -> io::Result<()> {
    let old = unix::link_status(path).await?;
    let dir = unix::status(dir).await?;
    if dir.mode & STICKY != 0 && ![0, dir.owner.0, old.owner.0].contains(&unix::user()) {
        return Err(ErrorKind::PermissionDenied.into());
    }
    Ok(())
}
