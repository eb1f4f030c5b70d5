//! Whose a data directory is. One that is in use, or somebody else's, is refused before anything in it changes.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use stormglass_cache::worker::store::blocks_dir;

use crate::{Error, Result};

pub const IDENTITY: &str = "identity.json";
/// What a worker is in its identity.
pub const WORKER: &str = "a worker";

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub cluster: String,
    /// Such as `worker`, or `master 1 at node-1:19998`: the journal knows a master by its address.
    pub member: String,
}

/// A directory that this process has locked.
pub struct DataDir {
    path: PathBuf,
    identity: Identity,
    _lock: File,
}

/// Makes a directory that only its owner can enter, and syncs the names on the way to it.
pub fn create(dir: &Path) -> Result {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};

    DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(Error::at(dir))?;

    // Also the names that were there: a killed process may have made them.
    let whole = std::path::absolute(dir).map_err(Error::at(dir))?;
    for above in whole.ancestors().skip(1) {
        match File::open(above).and_then(|file| file.sync_all()) {
            // This process may not read that directory, or its file system cannot sync one.
            Err(error)
                if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput | Unsupported) => {}
            synced => synced.map_err(Error::at(above))?,
        }
    }
    Ok(())
}

/// Whether it is a directory that is not empty.
pub fn has_entries(dir: &Path) -> bool {
    fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
}

/// Holds a directory until the file is closed.
pub fn lock(dir: &Path) -> Result<File> {
    create(dir)?;
    let file = File::open(dir).map_err(Error::at(dir))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::Refused(format!(
            "{} is in use by another process; stop that, or name another --data",
            dir.display()
        ))),
        Err(TryLockError::Error(error)) => Err(Error::at(dir)(error)),
    }
}

/// Refuses a directory that holds anything but these names.
pub fn require_only(dir: &Path, own: &[&str]) -> Result {
    for entry in fs::read_dir(dir).map_err(Error::at(dir))? {
        let name = entry.map_err(Error::at(dir))?.file_name().to_string_lossy().into_owned();
        if !own.contains(&&*name) && name != "lost+found" && !name.ends_with(".json.new") {
            return Err(Error::Refused(format!(
                "{} holds `{name}`, which is not the cache's; name an empty --data",
                dir.display()
            )));
        }
    }
    Ok(())
}

/// Writes JSON with mode 0600, whole or not at all.
pub fn write_secret(path: &Path, value: &impl Serialize) -> Result {
    let write = || {
        let aside = path.with_extension("json.new");
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&aside)?;
        file.write_all(format!("{}\n", serde_json::to_string_pretty(value)?).as_bytes())?;
        file.sync_all()?;
        fs::rename(aside, path)?;
        File::open(std::path::absolute(path)?.parent().unwrap_or(path))?.sync_all()
    };
    write().map_err(Error::at(path))
}

/// When a member first used this data directory, in milliseconds since the epoch.
pub fn claimed_ms(data: &Path) -> Option<u64> {
    let claimed = fs::metadata(data.join(IDENTITY)).ok()?.modified().ok()?;
    u64::try_from(claimed.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}

/// The directory of the block files in the data directory of one of this cluster's workers.
pub fn blocks_of_worker(data: &Path, cluster: &str) -> Result<String> {
    let identity = fs::read(data.join(IDENTITY)).ok().and_then(|text| serde_json::from_slice::<Identity>(&text).ok());
    if identity.is_none_or(|found| found.cluster != cluster || found.member != WORKER) {
        return Err(Error::Refused(format!(
            "{} is not readable as the data directory of a worker of this cluster; start the worker first, as this user",
            data.display()
        )));
    }
    Ok(blocks_dir(&fs::canonicalize(data).map_err(Error::at(data))?.to_string_lossy()))
}

impl DataDir {
    /// A directory without an identity may hold only the names in `own`: a program on the library wrote them.
    pub fn open(path: &Path, identity: Identity, own: &[&str]) -> Result<Self> {
        let lock = lock(path)?;
        let (file, shown) = (path.join(IDENTITY), path.display());
        match fs::read(&file).map(|text| serde_json::from_slice::<Identity>(&text)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => require_only(path, own)?,
            Err(error) => return Err(Error::at(&file)(error)),
            Ok(Err(error)) => {
                return Err(Error::Refused(format!(
                    "{} is damaged: {error}; restore it, or name an empty --data",
                    file.display()
                )));
            }
            Ok(Ok(found)) if found.cluster != identity.cluster => {
                return Err(Error::Refused(format!(
                    "{shown} belongs to cluster {}, and the configuration to {}; use that cluster's file, or name an empty --data",
                    found.cluster, identity.cluster
                )));
            }
            Ok(Ok(found)) if found != identity => {
                return Err(Error::Refused(format!(
                    "{shown} belongs to {}, not to {}; start it as before, or name an empty --data",
                    found.member, identity.member
                )));
            }
            Ok(Ok(_)) => {}
        }
        Ok(Self { path: fs::canonicalize(path).map_err(Error::at(path))?, identity, _lock: lock })
    }

    /// The absolute path.
    pub fn path(&self) -> Result<String> {
        self.path
            .to_str()
            .map(str::to_owned)
            .ok_or_else(|| Error::Refused(format!("{} is not UTF-8", self.path.display())))
    }

    /// Writes the identity, if there is none.
    pub fn claim(&self) -> Result {
        let file = self.path.join(IDENTITY);
        if file.exists() { Ok(()) } else { write_secret(&file, &self.identity) }
    }
}
