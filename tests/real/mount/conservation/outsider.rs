//! The steps of another program, which changes the store behind the cache.
//!
//! The model has to know which version such a step destroys. So the step never races with an upload: either the uploads have ended, or
//! they wait for a store that is away.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};

use super::sequence::Sequence;
use super::steps::{Fresh, Outsider, Rewrite, is_at_mount_point, split};
use super::versions::Id;

/// The key of the store that a path of the mount usually has.
fn key_of(path: &str) -> String {
    if !is_at_mount_point(path) {
        return format!("main/{path}");
    }
    match path.split_once('/') {
        Some((_, below)) => format!("second/{below}"),
        None => "second/c".into(),
    }
}

impl Sequence {
    pub fn outsider_step(&mut self, step: &Outsider) {
        let mut is_away = false;
        if let Some(outage) = self.outage.take_if(|outage| outage.began_settled) {
            is_away = outage.stop_timer();
        }
        if !is_away {
            self.settle();
        }

        match step {
            Outsider::Write(path, rewrite, fresh) => self.write_outside(&key_of(path), *rewrite, *fresh),
            Outsider::WriteOddName(path) => self.write_odd_name(&key_of(path)),
            Outsider::Remove(path) => {
                let key = key_of(path);
                self.log(format!("# outside: remove {key}"));
                self.withdraw(&key);
                self.store.remove(&key);
                self.versions.forget_directories(path);
            }
            Outsider::Link { path, target } => self.link_outside(&key_of(path), target),
            Outsider::MakePrivate(path) => self.make_private(path),
        }
        self.has_diverged = true;

        if is_away {
            self.bring_store_back();
            self.may_change_by_itself = true;
        }
    }

    /// Notes that the files at or below a key are destroyed. Returns the length of one.
    fn withdraw(&mut self, top: &str) -> Option<usize> {
        let files = self.store.files(top);
        for file in &files {
            self.versions.withdraw(&file.bytes);
        }
        files.first().map(|file| file.bytes.len())
    }

    /// A write makes the missing directories of a key, with the usual mode.
    fn forget_missing_directories(&mut self, key: &str) {
        let Some(root) = self.store.directory() else { return };
        let is_made = |path: &str| key.starts_with(&format!("main/{path}/")) && !root.join("main").join(path).exists();
        self.versions.directory_modes.retain(|path, _| !is_made(path));
    }

    fn write_outside(&mut self, key: &str, rewrite: Rewrite, fresh: Fresh) {
        let id = match self.withdraw(key) {
            Some(length) if rewrite == Rewrite::SameLengthAndTime && length > 0 => {
                self.versions.create_with_length(length)
            }
            _ => self.versions.create(fresh.is_large),
        };

        self.forget_missing_directories(key);
        self.store.write(key, &self.versions.all[id].bytes, rewrite, if fresh.is_private { 0o600 } else { 0o644 });
        self.note_written(key, id, &format!("{rewrite:?}"));
    }

    fn note_written(&mut self, key: &str, id: Id, how: &str) {
        let found = self.store.directory().and_then(|root| fs::metadata(root.join(key)).ok());
        let mode = found.map_or(0o777, |found| found.permissions().mode() & 0o777);
        self.versions.all[id].mode = mode;
        self.versions.owed.insert(id);

        let length = self.versions.all[id].bytes.len();
        self.log(format!("# outside: write v{id} to {key}, {length} bytes, mode {mode:o}, {how}"));
    }

    fn write_odd_name(&mut self, key: &str) {
        let Some(root) = self.store.directory() else { return };
        let id = self.versions.create(false);
        let key = format!("{}/latin-{id}-", split(key).0);

        self.forget_missing_directories(&key);
        self.store.write(&key, &self.versions.all[id].bytes, Rewrite::ByRename, 0o644);
        self.note_written(&key, id, "and append the byte E9 to its name");
        let odd_key = [key.as_bytes(), b"\xe9"].concat();
        fs::rename(root.join(&key), root.join(OsStr::from_bytes(&odd_key))).unwrap();
    }

    fn link_outside(&mut self, key: &str, target: &str) {
        let Some(root) = self.store.directory() else { return };
        let path = root.join(key);
        let is_other_file = |target: &std::path::Path| target.is_file() && target != path;
        if !path.with_file_name(target).canonicalize().is_ok_and(|target| is_other_file(&target)) {
            return;
        }

        self.log(format!("# outside: ln -sf {target} {key}"));
        self.withdraw(key);
        self.store.remove(key);
        symlink(target, path).unwrap();
    }

    fn make_private(&mut self, path: &str) {
        let Some(root) = self.store.directory() else { return };
        let key = key_of(path);
        let Some(found) = fs::symlink_metadata(root.join(&key)).ok().filter(|found| !found.is_symlink()) else {
            return;
        };

        let mode = found.permissions().mode() & 0o700;
        self.log(format!("# outside: chmod {mode:o} {key}"));
        fs::set_permissions(root.join(&key), Permissions::from_mode(mode)).unwrap();

        if found.is_file() {
            if let Some(id) = self.versions.identify(&fs::read(root.join(&key)).unwrap()) {
                self.versions.set_mode(id, mode);
            }
        } else if !is_at_mount_point(path) {
            self.versions.directory_modes.insert(path.to_owned(), mode);
        }
    }
}
