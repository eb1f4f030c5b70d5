//! The under-stores of one sequence, as a program outside the cache sees them.
//!
//! A key begins with its area. The root of the cache is stored in `main`, and `second` is there for `fs mount`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use super::steps::Rewrite;

/// A command may wait for the store, so no outage is longer.
const OUTAGE_MAX: Duration = Duration::from_secs(3);

pub struct StoredFile {
    pub key: String,
    pub bytes: Vec<u8>,
    /// An object in a bucket has none.
    pub mode: Option<u32>,
}

pub trait Store: Send + Sync {
    fn url(&self, area: &str) -> String;

    /// The variables with which the program reaches the store.
    fn environment(&self) -> Vec<(&'static str, String)>;

    /// Where the areas are now, if this store is a directory.
    fn directory(&self) -> Option<PathBuf>;

    /// The regular files at or below a key, the cache's own ones included.
    fn files(&self, top: &str) -> Vec<StoredFile>;

    /// `mode` is that of a new file.
    fn write(&self, key: &str, bytes: &[u8], rewrite: Rewrite, mode: u32);

    /// Removes a file or a tree.
    fn remove(&self, top: &str);

    /// The cache cannot reach the store any more. The methods above still can.
    fn go_away(&self, leaves_mount_point: bool);

    fn come_back(&self);
}

/// The files that a user would find in the store.
pub fn user_files(store: &dyn Store) -> Vec<StoredFile> {
    let is_own = |name: &str| name == ".alluxio_ufs_persistence" || name.starts_with(".stormglass-new.");

    let mut files = store.files("main");
    files.extend(store.files("second"));
    files.retain(|file| !file.key.split('/').any(is_own));
    files
}

/// The entries at and below a path. Links are not followed, and a missing path has none.
pub fn walk(top: &Path) -> std::io::Result<Vec<(PathBuf, std::fs::Metadata)>> {
    let mut found = Vec::new();
    let mut paths = vec![top.to_owned()];
    while let Some(path) = paths.pop() {
        let listed = std::fs::symlink_metadata(&path).and_then(|metadata| {
            if metadata.is_dir() {
                for entry in std::fs::read_dir(&path)? {
                    paths.push(entry?.path());
                }
            }
            Ok(metadata)
        });
        match listed {
            Ok(metadata) => found.push((path, metadata)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}

/// A time in which the store is away. It ends when asked, or by itself.
pub struct Outage {
    /// Whether the cache had nothing to upload when the store left.
    pub began_settled: bool,
    cancel: Sender<()>,
    /// Returns whether it has brought the store back.
    timer: JoinHandle<bool>,
}

impl Outage {
    pub fn begin(store: Arc<dyn Store>, began_settled: bool, leaves_mount_point: bool) -> Self {
        store.go_away(leaves_mount_point);

        let (cancel, cancelled) = mpsc::channel();
        let timer = std::thread::spawn(move || {
            let is_over = cancelled.recv_timeout(OUTAGE_MAX).is_err();
            if is_over {
                store.come_back();
            }
            is_over
        });
        Self { began_settled, cancel, timer }
    }

    /// Returns whether the store is still away. If so, the caller has to bring it back.
    pub fn stop_timer(self) -> bool {
        let _may_be_over = self.cancel.send(());
        !self.timer.join().unwrap()
    }
}
