//! Under-stores in directories. Renames stand for the unmounting of their disk, so that no root is needed.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::steps::Rewrite;
use super::store::{Store, StoredFile, walk};

pub struct Directory {
    /// Where the cache looks for the areas.
    mounted: PathBuf,
    /// Where they are during an outage.
    away: PathBuf,
}

impl Directory {
    pub fn create(sandbox: &Path) -> Self {
        let directory = Self { mounted: sandbox.join("stores"), away: sandbox.join("away") };
        directory.make_areas();
        directory
    }

    fn make_areas(&self) {
        for area in ["main", "second"] {
            fs::create_dir_all(self.mounted.join(area)).unwrap();
        }
    }

    fn root(&self) -> &Path {
        if self.away.exists() { &self.away } else { &self.mounted }
    }
}

impl Store for Directory {
    fn url(&self, area: &str) -> String {
        format!("file://{}/{area}", self.mounted.display())
    }

    fn environment(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn directory(&self) -> Option<PathBuf> {
        Some(self.root().to_owned())
    }

    fn files(&self, top: &str) -> Vec<StoredFile> {
        let root = self.root();
        let mut files = Vec::new();
        for (path, metadata) in walk(&root.join(top)).unwrap() {
            // The cache may remove a temporary file of its own meanwhile.
            if metadata.is_file()
                && let Ok(bytes) = fs::read(&path)
            {
                let key = path.strip_prefix(root).unwrap().to_string_lossy().into_owned();
                files.push(StoredFile { key, bytes, mode: Some(metadata.mode() & 0o777) });
            }
        }
        files
    }

    fn write(&self, key: &str, bytes: &[u8], rewrite: Rewrite, mode: u32) {
        let path = self.root().join(key);
        fs::create_dir_all(path.parent().unwrap()).unwrap();

        let old = fs::symlink_metadata(&path).ok().filter(|old| old.is_file() && rewrite != Rewrite::ByRename);
        let Some(old) = old else {
            let temporary = self.root().join("temporary");
            fs::write(&temporary, bytes).unwrap();
            fs::set_permissions(&temporary, Permissions::from_mode(mode)).unwrap();
            fs::rename(&temporary, &path).unwrap();
            return;
        };

        fs::write(&path, bytes).unwrap();
        if rewrite == Rewrite::SameLengthAndTime {
            File::open(&path).unwrap().set_modified(old.modified().unwrap()).unwrap();
        }
    }

    fn remove(&self, top: &str) {
        let path = self.root().join(top);
        match fs::symlink_metadata(&path) {
            Ok(found) if found.is_dir() => fs::remove_dir_all(path).unwrap(),
            Ok(_) => fs::remove_file(path).unwrap(),
            Err(_) => {}
        }
    }

    fn go_away(&self, leaves_mount_point: bool) {
        fs::rename(&self.mounted, &self.away).unwrap();
        if leaves_mount_point {
            self.make_areas();
        }
    }

    fn come_back(&self) {
        // The disk covers whatever was written beneath its mount point.
        while fs::rename(&self.away, &self.mounted).is_err() {
            let beneath = tempfile::tempdir_in(self.mounted.parent().unwrap()).unwrap();
            fs::rename(&self.mounted, beneath.path()).unwrap();
        }
    }
}
