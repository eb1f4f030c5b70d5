//! Another program that writes to the under-store behind the cache's back.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use stormglass_cache::ufs::bucket::BucketUrl;

use crate::oracle::model::{split, within};
use crate::oracle::shared_store::content_of;
use crate::rt::fs::unix::{self, Type};
use crate::rt::fs::{self, FileKind};
use crate::rt::time::{Instant, wall};
use stormglass_cache_peers::s3::S3Server;

/// The name of its files. No client of the cache makes one.
pub(crate) const THEIRS: &str = "theirs";

/// Where the clients' directory lies in its under-store.
#[derive(Clone)]
pub(crate) enum Outside {
    Bucket(Arc<S3Server>, BucketUrl),
    Directory(String),
}

impl Outside {
    /// Makes its file in `dir`, but not after `until`: by then the masters may have to list that directory again.
    pub(super) async fn create(&self, dir: &str, until: Instant) {
        match self {
            Self::Bucket(..) if Instant::now() < until => self.put(dir, "first", true),
            Self::Bucket(..) => {}
            // Each call takes effect at once, and may then wait for a stalled disk.
            Self::Directory(root) => {
                if Instant::now() < until {
                    let _may_exist = fs::create_dir(&format!("{root}/{dir}")).await;
                }
                if Instant::now() < until {
                    let _the_disk_may_fail = fs::File::create(&format!("{root}/{dir}/{THEIRS}")).await;
                }
            }
        }
    }

    /// Gives its file in `dir` other content of the same length. A directory is renamed in one step, so only a bucket needs this.
    pub(super) fn replace(&self, dir: &str) {
        self.put(dir, "again", false);
    }

    /// The files below the directory `top`, each with its length.
    pub(super) async fn files(&self, top: &str) -> io::Result<BTreeMap<String, u64>> {
        let mut files = BTreeMap::new();
        match self {
            Self::Bucket(server, root) => {
                let prefix = root.child(top, true).key;
                server.with_bucket(&root.bucket, |bucket| {
                    for (key, object) in bucket.iter().filter(|(key, _)| !key.ends_with('/')) {
                        if let Some(rest) = key.strip_prefix(&prefix) {
                            files.insert(format!("{top}/{rest}"), object.length);
                        }
                    }
                });
            }
            Self::Directory(root) => {
                let mut open = vec![top.to_owned()];
                while let Some(dir) = open.pop() {
                    let names = match fs::read_dir(&format!("{root}/{dir}")).await {
                        Err(error) if error.kind() == ErrorKind::NotFound && dir == top => break,
                        names => names?,
                    };
                    for (name, kind) in names {
                        let path = format!("{dir}/{name}");
                        if kind == FileKind::Dir {
                            open.push(path);
                        } else {
                            let length = unix::status(&format!("{root}/{path}")).await?.len;
                            files.insert(path, length);
                        }
                    }
                }
            }
        }
        Ok(files)
    }

    /// Whether the store can hold a file and a directory of one name.
    pub(super) const fn is_bucket(&self) -> bool {
        matches!(self, Self::Bucket(..))
    }

    /// Removes the file at `path`, and the directory of that name with all below it.
    pub(super) async fn remove(&self, path: &str) -> io::Result<()> {
        match self {
            Self::Bucket(server, root) => {
                let top = root.child(path, false).key;
                server.with_bucket(&root.bucket, |bucket| {
                    let keys = bucket.iter().map(|(key, _)| key).filter(|key| within(key, &top));
                    for key in keys.map(str::to_owned).collect::<Vec<_>>() {
                        bucket.remove(&key);
                    }
                });
                Ok(())
            }
            Self::Directory(root) => {
                let place = format!("{root}/{path}");
                match unix::status(&place).await {
                    Ok(found) if found.kind == Type::Dir => unix::remove_dir_all(&place).await?,
                    Ok(_) => fs::remove_file(&place).await?,
                    Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                        return Ok(());
                    }
                    Err(error) => return Err(error),
                }
                sync_parents(&place).await
            }
        }
    }

    /// Makes a file of this length durably, or without a length a directory. Missing parents are made too.
    pub(super) async fn make(&self, path: &str, length: Option<u64>) -> io::Result<()> {
        let bytes = content_of(length.unwrap_or(0));
        match self {
            Self::Bucket(server, root) => {
                let key = root.child(path, length.is_none()).key;
                server.with_bucket(&root.bucket, |bucket| {
                    bucket.put(&key, bytes.into(), wall().as_secs());
                });
                Ok(())
            }
            Self::Directory(root) => {
                let place = format!("{root}/{path}");
                if length.is_some() {
                    fs::create_dir_all(split(&place).0).await?;
                    let file = fs::File::create(&place).await?;
                    file.write_all_at(0, &bytes).await?;
                    file.sync_all().await?;
                } else {
                    fs::create_dir_all(&place).await?;
                }
                sync_parents(&place).await?;

                // The store's disk loses its power with the masters, and this program goes on. Its syncs then succeed,
                // although the entry is gone or the file is short.
                let made = unix::status(&place).await?;
                if length.is_some_and(|length| length != made.len) {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                Ok(())
            }
        }
    }

    fn put(&self, dir: &str, word: &str, new: bool) {
        let Self::Bucket(server, root) = self else { return };
        let key = root.child(&format!("{dir}/{THEIRS}"), false).key;
        server.with_bucket(&root.bucket, |bucket| {
            if new || bucket.get(&key).is_some() {
                bucket.put(&key, format!("{word} {key}").into(), wall().as_secs());
            }
        });
    }
}

async fn sync_parents(mut path: &str) -> io::Result<()> {
    while path != "/" {
        path = split(path).0;
        match fs::sync_dir(path).await {
            // The store's disk is mounted at a path that lies on no other disk.
            Err(error) if error.kind() == ErrorKind::NotFound => break,
            synced => synced?,
        }
    }
    Ok(())
}
