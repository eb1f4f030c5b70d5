//! The contents of under-stores, read past their servers.

use bytes::Bytes;

use super::{StoreServer, url_path};
use crate::stack::ufs::bucket::BucketUrl;
use crate::world::web::body::FileBytes;

/// A file of an under-store, or the marker of a directory.
pub(crate) struct StoredObject {
    /// From the directory that was asked for, with a leading slash. A marker's ends with one.
    pub path: String,
    pub length: u64,
    /// The ETag and the bytes, if the cache wrote it to a bucket.
    pub written: Option<(String, Bytes)>,
}

impl StoreServer {
    /// Everything below the directory at `url`.
    pub(crate) fn objects_below(&self, url: &str) -> Vec<StoredObject> {
        let plain = |path: &str, length| {
            let rest = path.strip_prefix(url_path(url).trim_end_matches('/')).filter(|rest| rest.starts_with('/'))?;
            Some(StoredObject { path: rest.into(), length, written: None })
        };
        match self {
            Self::Web(server) => {
                server.with_tree(|tree| tree.files().filter_map(|(path, file)| plain(path, file.length)).collect())
            }
            Self::Hdfs(server) => {
                server.with_tree(|tree| tree.files().filter_map(|(path, file)| plain(path, file.length)).collect())
            }
            Self::Objects(server, _) => {
                let Ok(dir) = url.parse().map(BucketUrl::into_dir) else { return Vec::new() };
                server.with_bucket(&dir.bucket, |bucket| {
                    let below = bucket.iter().filter_map(|(key, object)| {
                        let written = match &object.bytes {
                            FileBytes::Written(bytes) => Some((object.etag.clone(), bytes.clone())),
                            FileBytes::Seeded(_) => None,
                        };
                        Some(StoredObject {
                            path: format!("/{}", key.strip_prefix(&dir.key)?),
                            length: object.length,
                            written,
                        })
                    });
                    below.collect()
                })
            }
        }
    }

    /// The names and bytes of the files in an HDFS directory.
    pub(crate) fn hdfs_files(&self, url: &str) -> Vec<(String, Bytes)> {
        let Self::Hdfs(server) = self else { return Vec::new() };
        let dir = format!("{}/", url_path(url).trim_end_matches('/'));
        server.with_tree(|tree| {
            tree.files()
                .filter_map(|(path, file)| Some((path.strip_prefix(&dir)?.to_owned(), file.content())))
                .collect()
        })
    }
}
