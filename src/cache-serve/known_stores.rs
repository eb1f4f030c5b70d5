//! The directories that a cluster of `up` has used as under-stores, so that it can refuse another directory at the same path.
//!
//! A disk that is not mounted yet leaves an empty directory there, and uploads into that would be hidden later. So a writable store gets
//! an empty marker file, which moves with its content. A store that cannot take one is known only by not being empty.
//! The masters learn the marker as an option of the mount, and look for it at each access.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, chown};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stormglass_cache::client::FileSystemClient;
use stormglass_cache::master::state::PERSISTENCE_DIR;
use stormglass_cache::ufs::writable;
use stormglass_cache::wire::master::Admin;
use stormglass_cache::wire::{MountInfo, MountOptions};

use crate::data_dir::{has_entries, write_secret};
use crate::rt::chance;
use crate::rt::time::Instant;
use crate::{Error, Result};

/// In the data directory.
pub const FILE: &str = "stores.json";

/// How a store is recognized.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Sign {
    /// A file of this name in its directory of uploads.
    Marker(String),
    NotEmpty,
    /// It was missing, or empty and read-only.
    None,
}

/// One store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownStore {
    pub directory: PathBuf,
    sign: Sign,
}

/// The stores by mount point.
pub struct KnownStores {
    file: PathBuf,
    stores: BTreeMap<String, KnownStore>,
    /// Whether this process has seen the cluster's mounts before.
    has_followed: bool,
}

/// The directory of a local store.
pub fn directory_of(mount: &MountInfo) -> Option<&Path> {
    writable::local_path(&mount.url)?.ok().map(Path::new)
}

/// Makes a marker durably, and returns its name.
fn mark(store: &Path) -> io::Result<String> {
    let uploads = store.join(PERSISTENCE_DIR);
    match fs::create_dir(&uploads) {
        // Like the store itself, as the masters would make it.
        Ok(()) => {
            let like = fs::metadata(store)?;
            let _only_root_may = chown(&uploads, Some(like.uid()), Some(like.gid()));
            let _not_every_file_system_has_modes = fs::set_permissions(&uploads, like.permissions());
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }

    let name = format!("store-{:016x}", chance::stream("store").bits());
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(uploads.join(&name))?.sync_all()?;
    for dir in [&uploads, store] {
        let _not_every_file_system_syncs_directories = File::open(dir).and_then(|dir| dir.sync_all());
    }
    Ok(name)
}

/// Has the masters look for this marker in the store at `point`. An empty name stands for none.
async fn announce(client: &FileSystemClient, point: &str, marker: &str, deadline: Instant) -> Result {
    let mut options = MountOptions::default();
    options.options.insert(MountOptions::STORE_MARKER.into(), marker.into());

    let update = Admin::UpdateMount { path: point.into(), options };
    client.admin(update, deadline).await.map_err(|error| Error::Failed(error.to_string()))
}

/// Gives the store of a new mount a marker, if it is a directory that can take one.
pub async fn mark_mounted(client: &FileSystemClient, mount: &MountInfo) -> Result {
    match directory_of(mount).filter(|_| !mount.read_only).map(mark) {
        Some(Ok(marker)) => announce(client, &mount.path, &marker, client.deadline()).await,
        Some(Err(_)) | None => Ok(()),
    }
}

impl KnownStore {
    fn adopt(directory: &Path, read_only: bool) -> Self {
        let marker = if read_only { None } else { mark(directory).ok() };
        let sign = match marker {
            Some(name) => Sign::Marker(name),
            None if has_entries(directory) => Sign::NotEmpty,
            None => Sign::None,
        };
        Self { directory: directory.into(), sign }
    }

    /// Why the directory at its path is not this store, if it is not.
    pub fn difference(&self) -> Option<String> {
        let is_there = match &self.sign {
            Sign::Marker(name) => self.directory.join(PERSISTENCE_DIR).join(name).exists(),
            Sign::NotEmpty => has_entries(&self.directory),
            Sign::None => true,
        };

        match &self.sign {
            _ if is_there => None,
            _ if !self.directory.exists() => Some("it is missing".into()),
            Sign::Marker(name) if has_entries(&self.directory) => Some(format!("it lacks {PERSISTENCE_DIR}/{name}")),
            _ => Some("it is empty".into()),
        }
    }
}

impl KnownStores {
    /// A new data directory knows none, and neither does one of an earlier release.
    pub fn read(data: &Path) -> Result<Self> {
        let file = data.join(FILE);
        let stores = match fs::read(&file) {
            Ok(text) => serde_json::from_slice(&text).map_err(|error| {
                let shown = file.display();
                Error::Refused(format!("{shown} is damaged: {error}; remove it to accept the stores as they are now"))
            })?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeMap::new(),
            Err(error) => return Err(Error::at(&file)(error)),
        };
        Ok(Self { file, stores, has_followed: false })
    }

    /// Each store with its mount point.
    pub fn all(&self) -> Vec<(String, KnownStore)> {
        self.stores.clone().into_iter().collect()
    }

    /// The directory that was mounted at `point`.
    pub fn directory_at(&self, point: &str) -> Option<&Path> {
        self.stores.get(point).map(|store| store.directory.as_path())
    }

    /// The next [`Self::follow`] adopts whatever is mounted at `point`.
    pub fn forget(&mut self, point: &str) {
        self.stores.remove(point);
    }

    /// Tells the masters the markers that their `mounts` lack. Restored journals may name older ones.
    pub async fn announce_markers(&self, client: &FileSystemClient, mounts: &[MountInfo], deadline: Instant) -> Result {
        for mount in mounts {
            let marker = match self.stores.get(&mount.path).map(|store| &store.sign) {
                Some(Sign::Marker(name)) => name.as_str(),
                Some(Sign::NotEmpty | Sign::None) => "",
                None => continue,
            };
            if mount.options.options.get(MountOptions::STORE_MARKER).map_or("", String::as_str) != marker {
                announce(client, &mount.path, marker, deadline).await?;
            }
        }
        Ok(())
    }

    /// These are the cluster's mounts now. Adopts the new stores among them, and forgets those that are gone.
    pub fn follow(&mut self, mounts: &[MountInfo]) -> Result {
        let mut stores = BTreeMap::new();
        for mount in mounts {
            let Some(directory) = directory_of(mount) else { continue };
            let marker = mount.options.options.get(MountOptions::STORE_MARKER).filter(|name| !name.is_empty());
            let store = match (self.stores.get(&mount.path), marker) {
                (Some(known), _) if known.directory == directory && known.sign != Sign::None => known.clone(),
                // `fs mount` has just marked it. Its disk may have left since, and a second marker would land beneath the mount point.
                (_, Some(name)) if self.has_followed => {
                    KnownStore { directory: directory.into(), sign: Sign::Marker(name.clone()) }
                }
                _ => KnownStore::adopt(directory, mount.read_only),
            };
            stores.insert(mount.path.clone(), store);
        }
        self.has_followed = true;

        if stores != self.stores || !self.file.exists() {
            write_secret(&self.file, &stores)?;
            self.stores = stores;
        }
        Ok(())
    }
}
