//! The files that no mount may read or change: this cluster's server key and its data directories.
//!
//! They are recognized by content, not by path. A process therefore also protects the directories of the other members on its
//! machine, and copies of the key, whatever link leads to them. Limit: a local user can replace a link between check and use.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

use stormglass_cache::ufs::local::{Finding, Guard};

use crate::config::SERVER_FILE;
use crate::data_dir::IDENTITY;

/// A larger file is not searched for the key.
const CONFIG_BYTES_MAX: u64 = 16 << 10;

static CLUSTER: OnceLock<String> = OnceLock::new();
static OWN: OnceLock<PathBuf> = OnceLock::new();

/// Keeps a local under-store away from them.
pub struct PrivateFiles;

fn blocking<T: Send + 'static>(path: &str, work: fn(&Path) -> io::Result<T>) -> Finding<T> {
    let path = PathBuf::from(path);
    Box::pin(async move { tokio::task::spawn_blocking(move || work(&path)).await.map_err(io::Error::other)? })
}

impl Guard for PrivateFiles {
    fn check(&self, path: &str) -> Finding<()> {
        blocking(path, check)
    }

    fn check_entry(&self, path: &str) -> Finding<()> {
        blocking(path, check_entry)
    }

    fn check_below(&self, dir: &str) -> Finding<()> {
        blocking(dir, check_below)
    }

    #[cfg(target_os = "linux")]
    fn check_replaceable(&self, path: &str) -> Finding<()> {
        blocking(path, check_replaceable)
    }

    fn hidden(&self, dir: &str) -> Finding<BTreeSet<String>> {
        blocking(dir, |dir| {
            let entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
            Ok(entries.into_iter().filter(is_hidden).filter_map(|entry| entry.file_name().into_string().ok()).collect())
        })
    }
}

/// Refuses a file that is immutable, append-only, a mount point, or in an append-only directory.
#[cfg(target_os = "linux")]
fn check_replaceable(path: &Path) -> io::Result<()> {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

    let attributes =
        |path: &Path, flags| statx(CWD, path, flags, StatxFlags::empty()).map(|found| found.stx_attributes);
    let Ok(own) = attributes(path, AtFlags::SYMLINK_NOFOLLOW) else { return Ok(()) };
    let dir = attributes(path.parent().unwrap_or(path), AtFlags::empty())?;

    let is_fixed = own.intersects(StatxAttributes::IMMUTABLE | StatxAttributes::APPEND | StatxAttributes::MOUNT_ROOT);
    if is_fixed || dir.contains(StatxAttributes::APPEND) {
        return Err(io::Error::new(ErrorKind::PermissionDenied, "the file cannot be replaced"));
    }
    Ok(())
}

/// Sets the ID of this process's cluster.
pub fn protect(cluster: String) {
    CLUSTER.get_or_init(|| cluster);
}

/// Notes the data directory of `up` that this process belongs to, if `data` is one or lies directly in one.
pub fn belong_to(data: &Path) {
    let data = resolve(data);
    if let Some(up) = data.ancestors().take(2).find(|dir| is_data_of_up(dir)) {
        OWN.get_or_init(|| up.into());
    }
}

/// Whether a data directory is not the one that this process belongs to. The stores in a copy are that copy's alone.
fn is_other_copy(data: &Path) -> bool {
    let file = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    OWN.get().is_some_and(|own| file(own) != file(data))
}

/// The other copy of this process's data directory that holds `path`.
pub fn other_copy(path: &Path) -> Option<PathBuf> {
    resolve(path).ancestors().find(|dir| is_data(dir) && is_other_copy(dir)).map(Path::to_owned)
}

/// The absolute path without links or `..`. It need not exist.
pub fn resolve(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| {
        let mut real = PathBuf::new();
        for part in std::path::absolute(path).unwrap_or_default().components() {
            if part == Component::ParentDir {
                real.pop();
            } else {
                real.push(part);
                real = fs::canonicalize(&real).unwrap_or(real);
            }
        }
        real
    })
}

/// Whether a small file has a JSON string that starts with `prefix` and the cluster's ID.
fn names_cluster(file: &Path, prefix: &str) -> bool {
    let Some(cluster) = CLUSTER.get() else { return false };
    fs::metadata(file).is_ok_and(|found| found.is_file() && found.len() <= CONFIG_BYTES_MAX)
        && fs::read_to_string(file).is_ok_and(|text| text.contains(&format!("\"{prefix}{cluster}")))
}

fn is_key(file: &Path) -> bool {
    names_cluster(file, "server-")
}

/// Whether it is the data directory of a master, of a worker or of `up`.
fn is_data(dir: &Path) -> bool {
    names_cluster(&dir.join(IDENTITY), "") || is_data_of_up(dir)
}

fn is_data_of_up(dir: &Path) -> bool {
    is_key(&dir.join(SERVER_FILE)) && dir.join("logs").is_dir() && dir.join("master-1").is_dir()
}

/// Whether `path` is in a directory that `up` does not use inside its directory `data`, such as the default under-store.
pub fn is_beside_members(path: &Path, data: &Path) -> bool {
    let Some(first) = path.strip_prefix(data).ok().and_then(|below| below.iter().next()) else { return false };
    let name = first.to_string_lossy();
    let member = matches!(name.split_once('-'), Some(("master" | "worker", number)) if number.parse::<u16>().is_ok());
    !(member || name == "logs" || name == "spool" || data.join(first).is_file() || data.join(IDENTITY).exists())
}

fn refusal() -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, "the cluster's own key and data directories are not served")
}

/// Refuses a private path. `/proc` is private because it shows the servers' memory, arguments and environment.
pub fn check(path: &Path) -> io::Result<()> {
    let real = resolve(path);
    let in_data = real.ancestors().any(|dir| is_data(dir) && (is_other_copy(dir) || !is_beside_members(&real, dir)));
    if in_data || real.starts_with("/proc") || is_key(&real) { Err(refusal()) } else { Ok(()) }
}

/// Judges a symbolic link by its directory. Its target is no secret, and may lead into the cache's own mount, which waits for this call.
fn check_entry(path: &Path) -> io::Result<()> {
    check(path.parent().filter(|_| path.is_symlink()).unwrap_or(path))
}

/// Whether a listing omits this entry. Only `.json` files are opened: a key under another name is listed, but cannot be read.
fn is_hidden(entry: &fs::DirEntry) -> bool {
    let path = entry.path();
    match entry.file_type() {
        Ok(kind) if kind.is_dir() => is_data(&path),
        Ok(kind) if kind.is_symlink() => false,
        _ => path.extension().is_some_and(|extension| extension == "json") && is_key(&path),
    }
}

/// Refuses to copy, move or delete a directory with something private in it. Like those operations, it follows no link below `dir`.
fn check_below(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let kind = entry.file_type()?;
        if is_hidden(&entry) {
            return Err(refusal());
        }
        if kind.is_dir() {
            check_below(&entry.path())?;
        }
    }
    Ok(())
}
