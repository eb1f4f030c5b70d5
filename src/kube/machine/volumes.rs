//! The machine's kernel as volumes need it: a mount table, and the files of the node's disk. Binds are lines of the table only.

use std::collections::BTreeMap;
use std::io;

use super::{Executor, FUSE_DEVICE, Machine};
use crate::csi::host::{FileBytes, Mounted, VolumeHost};
use crate::csi::mount::{FileSystem, Mount, MountError, is_within};
use crate::rt::backend::FileKind;
use crate::rt::fs;
use crate::rt::time::sleep;

fn refused(path: &str, error: &io::Error) -> MountError {
    match error.kind() {
        io::ErrorKind::NotFound => MountError::NotFound(path.into()),
        _ => MountError::Io(path.into()),
    }
}

/// Removes what is there, directories with all that they hold.
async fn remove(path: &str) -> io::Result<()> {
    match fs::metadata(path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
        Ok(found) if found.kind == FileKind::File => return fs::remove_file(path).await,
        Ok(_) => {}
    }
    for (name, _) in fs::read_dir(path).await? {
        Box::pin(remove(&format!("{}/{name}", path.trim_end_matches('/')))).await?;
    }
    fs::remove_dir(path).await
}

impl<E: Executor> VolumeHost for Machine<E> {
    fn mounts(&self) -> Mounted<'_, Vec<(Mount, bool)>> {
        Box::pin(async {
            let state = self.0.base().state();
            let table = &state.table;
            Ok(table.mounts().iter().map(|mount| (mount.clone(), table.answers(&mount.place.fs))).collect())
        })
    }

    fn mount_device(&self, device: String, target: String, read_only: bool) -> Mounted<'_, ()> {
        Box::pin(async move {
            if !self.0.base().has_disk(&device) {
                return Err(MountError::NotFound(device));
            }
            self.0.mount(FileSystem::Device(device), target, read_only).await
        })
    }

    fn mount_tmpfs(&self, target: String, limit: Option<u64>) -> Mounted<'_, ()> {
        Box::pin(async move {
            let id = self.0.base().state().table.fresh();
            self.0.mount(FileSystem::Tmpfs { id, limit }, target, false).await
        })
    }

    fn bind(&self, source: String, target: String, read_only: bool) -> Mounted<'_, ()> {
        Box::pin(async move {
            sleep(self.0.base().times.mount).await;
            self.0.base().state().table.bind(&source, &target, read_only).map(drop)
        })
    }

    fn unmount(&self, target: String) -> Mounted<'_, ()> {
        Box::pin(async move {
            sleep(self.0.base().times.mount).await;
            let top = {
                let table = &mut self.0.base().state().table;
                let top = table.at(&target).last().map(|mount| mount.place.fs.clone());
                table.unmount(&target)?;
                top
            };
            self.0.unmounted(top).await
        })
    }

    fn make_dir(&self, path: String) -> Mounted<'_, ()> {
        Box::pin(async move {
            let real = self.0.on_disk(&path)?;
            // ext4 commits new names within 5 s, so a reboot finds the volumes of pods.
            fs::create_dir_all_synced(&real).await.map_err(|error| refused(&path, &error))
        })
    }

    fn exists(&self, path: String) -> Mounted<'_, bool> {
        Box::pin(async move {
            let place = self.0.base().state().table.resolve(&path)?;
            if path == FUSE_DEVICE || matches!(place.fs, FileSystem::Fuse { .. }) {
                return Ok(true);
            }

            let real = self.0.on_disk(&path)?;
            match fs::metadata(&real).await {
                Ok(_) => Ok(true),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
                Err(error) => Err(refused(&path, &error)),
            }
        })
    }

    fn remove_tree(&self, path: String) -> Mounted<'_, ()> {
        Box::pin(async move {
            if self.0.base().state().table.mounts().iter().any(|mount| is_within(&mount.target, &path)) {
                return Err(MountError::Busy(path));
            }
            let real = self.0.on_disk(&path)?;
            remove(&real).await.map_err(|error| refused(&path, &error))
        })
    }

    fn read_file(&self, path: String) -> Mounted<'_, FileBytes> {
        Box::pin(async move {
            let real = self.0.on_disk(&path)?;
            fs::read(&real).await.map(FileBytes).map_err(|error| refused(&path, &error))
        })
    }

    fn write_files(&self, dir: String, files: BTreeMap<String, FileBytes>) -> Mounted<'_, ()> {
        Box::pin(async move {
            let real = self.0.on_disk(&dir)?;
            for (name, bytes) in files {
                let path = format!("{}/{name}", real.trim_end_matches('/'));
                let parent = path.rsplit_once('/').map_or("/", |(parent, _)| parent);
                let aside = format!("{path}.new");
                let written = async {
                    fs::create_dir_all(parent).await?;
                    fs::write(&aside, &bytes.0).await?;
                    fs::rename(&aside, &path).await
                };
                written.await.map_err(|error| refused(&dir, &error))?;
            }
            Ok(())
        })
    }
}
