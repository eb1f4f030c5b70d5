//! Files of the search: logs that are appended to, and folders of failures.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::trace::{Digest, Rolling};

/// Makes a folder and those above it.
///
/// # Errors
/// As std's.
pub fn make_dir(path: &Path) -> io::Result<()> {
    fs::create_dir_all(path)
}

/// As [`make_dir`]. Only its owner can look into the folder.
///
/// # Errors
/// As std's.
pub fn make_private_dir(path: &Path) -> io::Result<()> {
    make_dir(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))
}

/// Whether something is there that not everybody may read.
pub fn is_private(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|status| status.permissions().mode() & 0o004 == 0)
}

/// `target/stormglass`, found from the test's binary, which lies below `target`.
pub fn tests_folder() -> PathBuf {
    let binary = std::env::current_exe().unwrap_or_default();
    let target = binary.ancestors().find(|folder| folder.join("CACHEDIR.TAG").exists());
    target.unwrap_or(Path::new("target")).join("stormglass")
}

/// The text of a file; none if it cannot be read.
pub fn read(path: &Path) -> Option<String> {
    fs::read(path).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// Appends a line. It is on its way to the disk when this returns; where there is no space for all of it, none of it stays.
///
/// # Errors
/// As std's.
pub fn append(path: &Path, line: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    let before = file.metadata()?.len();
    // A device such as /dev/full has no length.
    file.write_all(format!("{line}\n").as_bytes()).inspect_err(|_| drop(file.set_len(before)))
}

/// Keeps others from a file for as long as the value lives; none if somebody else does so now. The folders above it are made.
///
/// # Errors
/// As std's. Some file systems know no locks.
pub fn alone(path: &Path) -> io::Result<Option<File>> {
    path.parent().map_or(Ok(()), make_dir)?;
    let file = OpenOptions::new().create(true).append(true).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// A hash of this program's binary, as far as it can be read, and of `more`.
pub fn own_digest(more: &[Vec<u8>]) -> Digest {
    let (mut rolling, mut piece) = (Rolling::default(), vec![0; 1 << 20]);
    if let Ok(mut file) = std::env::current_exe().and_then(File::open) {
        while let Ok(length @ 1..) = file.read(&mut piece) {
            rolling.bytes(&piece[..length]);
        }
    }
    more.iter().for_each(|bytes| rolling.bytes(bytes));
    rolling.digest()
}

/// Ends a last line that was cut short, so that the next one stands for itself.
///
/// # Errors
/// As std's.
pub fn end_line(path: &Path) -> io::Result<()> {
    match read(path) {
        Some(text) if !text.is_empty() && !text.ends_with('\n') => append(path, ""),
        _ => Ok(()),
    }
}

/// Writes a whole file, with the folders above it. Whoever reads it sees the old text or the new one.
///
/// # Errors
/// As std's.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), make_dir)?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let beside = path.with_file_name(format!(".{name}.part"));
    let written = File::create(&beside).and_then(|mut file| file.write_all(text.as_bytes()));
    let written = written.and_then(|()| fs::rename(&beside, path));
    if written.is_err() {
        let _ = fs::remove_file(&beside);
    }
    written
}

/// All that is in a folder, by name.
///
/// # Errors
/// As std's.
pub fn entries(path: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// The folders in a folder, by name.
///
/// # Errors
/// As std's.
pub fn folders(path: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(entries(path)?.into_iter().filter(|path| path.is_dir()).collect())
}

/// Copies a folder with all that is in it; files of the same names give way.
///
/// # Errors
/// As std's.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    make_dir(to)?;
    for entry in fs::read_dir(from)? {
        let (entry, to) = (entry?.path(), to.to_owned());
        let to = to.join(entry.file_name().unwrap_or_default());
        if entry.is_dir() { copy(&entry, &to)? } else { fs::copy(&entry, &to).map(drop)? }
    }
    Ok(())
}

/// A seed that nobody chose, short enough to type.
pub fn fresh_seed() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    crate::base::seed::mix(now.as_nanos() as u64 ^ u64::from(std::process::id())) >> 32
}

/// Whether something is there.
pub fn exists(path: &str) -> bool {
    Path::new(path).exists()
}

/// Removes a file; one that is not there is fine.
pub fn remove(path: &Path) {
    let _ = fs::remove_file(path);
}

/// A path for a file of this process that goes away soon.
pub fn scratch(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("stormglass-{}-{name}", std::process::id()))
}

/// Gives `work` a temporary folder that only this user can read, since a plan may have credentials.
///
/// # Errors
/// If the folder cannot be made.
pub fn in_private_folder<T>(work: impl FnOnce(&Path) -> T) -> io::Result<T> {
    let folder = scratch(&fresh_seed().to_string());
    fs::DirBuilder::new().mode(0o700).create(&folder)?;

    let result = work(&folder);
    let _ = fs::remove_dir_all(&folder);
    Ok(result)
}

/// The path from the root, so that it holds in another directory.
pub fn absolute(path: &str) -> String {
    std::path::absolute(path).map_or_else(|_| path.into(), |path| path.to_string_lossy().into_owned())
}
