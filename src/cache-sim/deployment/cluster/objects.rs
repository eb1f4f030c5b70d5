//! The contents of under-stores, read past their servers.

use std::sync::Arc;

use bytes::Bytes;
use stormglass_cache::ufs::bucket::BucketUrl;

use super::directory::Directory;
use super::{Cluster, StoreServer, url_path};
use crate::base::SimTime;
use crate::oracle::history::Content;
use crate::scenario::Scenario;
use crate::workload::outside::Outside;
use crate::world::lab::Lab;
use crate::world::store_log::StoreChange;
use stormglass_cache_peers::s3::{Bucket, S3Server};
use stormglass_cache_peers::web::body::FileBytes;

/// A file of an under-store, or the marker of a directory.
pub(crate) struct StoredObject {
    /// From the directory that was asked for, with a leading slash. A marker's ends with one.
    pub path: String,
    pub length: u64,
    /// The fingerprint and the bytes, if a process wrote it.
    pub written: Option<(String, Bytes)>,
}

/// An under-store of any kind.
#[derive(Clone)]
pub(crate) enum Store {
    Server(StoreServer),
    Directory(Directory),
}

impl Store {
    /// Everything below the directory at `url`.
    pub fn objects_below(&self, url: &str) -> Vec<StoredObject> {
        match self {
            Self::Server(server) => server.objects_below(url),
            Self::Directory(directory) => directory.objects_below(url),
        }
    }

    /// The seeded files there: path from the directory, and content.
    pub fn files_below(&self, url: &str) -> Vec<(String, Content)> {
        match self {
            Self::Server(server) => server.files_below(url),
            Self::Directory(directory) => directory.files_below(url),
        }
    }

    /// Bytes and number of the files there.
    pub fn bytes_below(&self, url: &str) -> (u64, u64) {
        match self {
            Self::Server(server) => server.bytes_below(url),
            Self::Directory(directory) => directory.bytes_below(url),
        }
    }

    /// How another program writes there.
    pub fn outside(&self, url: &str) -> Option<Outside> {
        match self {
            Self::Server(StoreServer::Objects(server, _)) => Some(Outside::Bucket(server.clone(), url.parse().ok()?)),
            Self::Server(_) => None,
            Self::Directory(_) => Some(Outside::Directory(url_path(url).into())),
        }
    }
}

impl Cluster {
    /// The under-store that holds `url`.
    pub(crate) fn store_of(&self, lab: &Lab, url: &str) -> Option<Store> {
        let directory =
            self.directory.as_ref().map(|at| at.open(lab)).filter(|directory| directory.within(url).is_some());
        directory.map(Store::Directory).or_else(|| self.programs.server_of(url).cloned().map(Store::Server))
    }

    pub(crate) fn buckets(&self, scenario: &Scenario) -> Vec<(Arc<S3Server>, BucketUrl)> {
        let bucket = |url: &str| match self.programs.server_of(url)? {
            StoreServer::Objects(server, _) => Some((server.clone(), url.parse().ok()?)),
            _ => None,
        };
        scenario.spec.under_stores.iter().filter_map(|store| bucket(&store.url)).collect()
    }

    pub(super) fn watch_buckets(&self, scenario: &Scenario) {
        self.buckets(scenario).iter().for_each(|(server, place)| server.with_bucket(&place.bucket, Bucket::watch));
    }

    /// The changes of all buckets and directories from this time on, each with its path in its store.
    pub(crate) fn store_changes_since(&self, lab: &Lab, scenario: &Scenario, from: SimTime) -> Vec<StoreChange> {
        let mut changes = self.directory.as_ref().map(|at| at.open(lab).changes_since(from)).unwrap_or_default();
        for (server, place) in self.buckets(scenario) {
            changes.extend(server.with_bucket(&place.bucket, |bucket| bucket.changes_since(from)));
        }
        changes
    }

    /// The changes of all buckets and directories since the last call, with URLs for paths.
    pub(crate) fn take_store_changes(&self, lab: &Lab, scenario: &Scenario) -> StoreChanges {
        let mut changes = StoreChanges::default();

        for (server, place) in self.buckets(scenario) {
            let root = format!("{}://{}", place.scheme.as_str(), place.bucket);
            changes.all.extend(with_urls(&root, server.with_bucket(&place.bucket, Bucket::take_changes)));
            changes.empty_puts.extend(with_urls(&root, server.with_bucket(&place.bucket, Bucket::take_empty_puts)));
        }

        let store = scenario.spec.under_stores.iter().find(|store| store.is_directory());
        if let Some((store, directory)) = store.zip(self.directory.as_ref()) {
            let root = store.url.trim_end_matches('/');
            let directory = directory.open(lab);
            changes.all.extend(with_urls(root, directory.take_changes()));
            changes.empty_puts.extend(with_urls(root, directory.take_empty_puts()));
        }
        changes
    }
}

/// What the under-stores have logged.
#[derive(Default)]
pub(crate) struct StoreChanges {
    pub all: Vec<StoreChange>,
    /// The changes that stored an empty object.
    pub empty_puts: Vec<StoreChange>,
}

fn with_urls(root: &str, changes: Vec<StoreChange>) -> impl Iterator<Item = StoreChange> {
    changes.into_iter().map(move |change| StoreChange { path: format!("{root}{}", change.path), ..change })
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
