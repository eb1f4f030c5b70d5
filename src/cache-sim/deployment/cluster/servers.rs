//! The servers of the under-stores: one program a host, with what the scenario lists there.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use stormglass_cache::ufs::bucket::BucketUrl;
use stormglass_cache::ufs::hdfs::HdfsUrl;

use super::url_path;
use crate::base::Stream;
use crate::oracle::fault_ledger::SLOW_STORE;
use crate::oracle::history::Content;
use crate::rt::backend::BoxFuture;
use crate::scenario::fault::StoreFailure;
use crate::scenario::world::StoreKind;
use crate::scenario::{Credentials, KeyPair, Odds, SecretPair, UnderStore};
use stormglass_cache_peers::hdfs::{HdfsFaults, HdfsServer};
use stormglass_cache_peers::s3::{S3Faults, S3Server};
use stormglass_cache_peers::web::body::FileBytes;
use stormglass_cache_peers::web::{Ratio, WebFaults, WebServer, WebTree};

/// When the objects of a scenario were made: 2021-04-19 20:33 UTC, as the files of its mirrors.
const MTIME_S: u64 = 1_618_864_380;

/// The access key that a Secret holds, if there is such a Secret.
pub type Secrets<'a> = &'a dyn Fn(&SecretPair) -> Option<KeyPair>;

/// The server of one host. It outlives the program, as its files do.
#[derive(Clone)]
pub enum StoreServer {
    /// A mirror with index pages.
    Web(Arc<WebServer>),
    /// An object store.
    Objects(Arc<S3Server>, Vec<u16>),
    /// An HDFS.
    Hdfs(Arc<HdfsServer>),
}

impl fmt::Debug for StoreServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Web(_) => "a mirror",
            Self::Objects(..) => "an object store",
            Self::Hdfs(_) => "an HDFS",
        })
    }
}

/// The servers of all under-stores, by host.
pub fn servers(stores: &[UnderStore], secrets: Secrets<'_>) -> BTreeMap<String, StoreServer> {
    let mut hosts: BTreeMap<&str, Vec<&UnderStore>> = BTreeMap::new();
    stores
        .iter()
        .filter(|store| !store.is_directory())
        .for_each(|store| hosts.entry(store.host()).or_default().push(store));
    let server = |stores: Vec<&UnderStore>| match stores
        .iter()
        .map(|store| store.kind())
        .find(|kind| *kind != StoreKind::Mirror)
    {
        Some(StoreKind::Bucket) => objects(&stores, secrets),
        Some(StoreKind::Hdfs) => hdfs(&stores),
        _ => web(&stores),
    };
    hosts.into_iter().map(|(host, stores)| (host.to_owned(), server(stores))).collect()
}

fn web(stores: &[&UnderStore]) -> StoreServer {
    let mut tree = WebTree::new();
    for store in stores {
        let dir = url_path(&store.url).trim_end_matches('/');
        for file in &store.files {
            tree.put(&format!("{dir}/{}", file.path), file.size.get());
        }
    }
    StoreServer::Web(WebServer::new(tree))
}

fn hdfs(stores: &[&UnderStore]) -> StoreServer {
    let server = Arc::new(HdfsServer::default());
    server.with_tree(|tree| {
        for store in stores {
            let Ok(place) = store.url.parse::<HdfsUrl>() else { continue };
            for file in &store.files {
                tree.seed(
                    &format!("{}/{}", place.path().trim_end_matches('/'), file.path),
                    file.size.get(),
                    MTIME_S * 1000,
                );
            }
        }
    });
    StoreServer::Hdfs(server)
}

fn objects(stores: &[&UnderStore], secrets: Secrets<'_>) -> StoreServer {
    let pair = |store: &&UnderStore| match store.credentials.as_ref()? {
        Credentials::Keys(pair) => Some(pair.clone()),
        Credentials::Secret(pair) => secrets(pair),
    };
    let keys = stores.iter().filter_map(pair).map(|pair| (pair.id, pair.secret)).collect();
    let server = S3Server::new(BTreeMap::new(), keys);
    let mut ports = vec![80, 443];
    for store in stores {
        let port = store.endpoint.as_ref().and_then(|endpoint| endpoint.split_once(':')?.1.parse().ok());
        ports.extend(port.filter(|port| !ports.contains(port)));
        let Ok(place) = store.url.parse::<BucketUrl>() else { continue };
        server.with_bucket(&place.bucket, |bucket| {
            for file in &store.files {
                bucket.seed(&place.bucket, &place.child(&file.path, false).key, file.size.get(), MTIME_S);
            }
            // The stricter case: what works with versioning works without.
            bucket.enable_versioning();
        });
    }
    StoreServer::Objects(server, ports)
}

impl StoreServer {
    /// The program that serves it on a host with this address.
    pub fn program(&self, ip: Ipv4Addr) -> BoxFuture {
        let at = |ports: &[u16]| ports.iter().map(|port| SocketAddr::new(ip.into(), *port)).collect::<Vec<_>>();
        let run: BoxFuture = match self {
            Self::Web(server) => {
                let run = server.clone().run(at(&[80, 443]));
                Box::pin(async move { ended(run.await) })
            }
            Self::Objects(server, ports) => {
                let run = server.clone().run(at(ports));
                Box::pin(async move { ended(run.await) })
            }
            Self::Hdfs(server) => {
                let run = server.clone().run(ip.into());
                Box::pin(async move { ended(run.await) })
            }
        };
        run
    }

    /// Answers so from now on, in so many cases; well if nothing is wrong.
    pub fn answer(&self, wrong: Option<(StoreFailure, Odds)>) {
        let odds = |how| match wrong {
            Some((wrong, odds)) if wrong == how => Ratio { num: odds.num, den: odds.den },
            _ => Ratio::default(),
        };
        let is = |how| wrong.is_some_and(|(wrong, _)| wrong == how);
        let delay = if is(StoreFailure::Slow) { SLOW_STORE } else { Duration::ZERO };
        let truncate = odds(StoreFailure::Truncated);
        match self {
            Self::Web(server) => {
                let throttled = is(StoreFailure::Throttled);
                let unavailable = odds(if throttled { StoreFailure::Throttled } else { StoreFailure::Error });
                server.set_faults(WebFaults { unavailable, truncate, delay });
            }
            Self::Objects(server, _) => server.set_faults(S3Faults {
                errors: odds(StoreFailure::Error),
                throttle: odds(StoreFailure::Throttled),
                truncate,
                lose_answer: odds(StoreFailure::Lost),
                delay,
                stale_listing: is(StoreFailure::Stale),
            }),
            Self::Hdfs(server) => server.set_faults(HdfsFaults {
                errors: odds(if is(StoreFailure::Throttled) { StoreFailure::Throttled } else { StoreFailure::Error }),
                truncate,
                lose_answer: odds(StoreFailure::Lost),
                halve: odds(StoreFailure::Torn),
                delay,
            }),
        }
    }

    /// Answers that something was wrong with, so far.
    pub fn spoiled(&self) -> u64 {
        match self {
            Self::Web(server) => {
                let count = server.counters();
                count.unavailable + count.truncated + count.delayed
            }
            Self::Objects(server, _) => {
                let count = server.counters();
                let failed = count.errors + count.throttled + count.truncated + count.lost_answers;
                failed + count.delayed + count.stale
            }
            Self::Hdfs(server) => server.counters().spoiled,
        }
    }

    /// Replaces up to `most` of the files that were seeded, all if not given, by others of the same length. Gives how many.
    pub fn overwrite(&self, most: Option<u32>, chance: &mut Stream) -> u64 {
        let most = most.map_or(usize::MAX, |most| most as usize);
        match self {
            Self::Web(server) => server.with_tree(|tree| {
                let mut files: Vec<_> = tree.files().map(|(path, file)| (path.to_owned(), file.length)).collect();
                chance.shuffle(&mut files);
                files.truncate(most);
                for (path, length) in &files {
                    tree.put(path, *length);
                }
                files.len() as u64
            }),
            Self::Objects(server, _) => {
                let mut files = server.seeded();
                chance.shuffle(&mut files);
                files.truncate(most);
                for (name, key) in &files {
                    server.with_bucket(name, |bucket| bucket.seed_again(name, key));
                }
                files.len() as u64
            }
            Self::Hdfs(server) => server.with_tree(|tree| {
                let mut files: Vec<_> =
                    tree.seeded().map(|(path, file)| (path.to_owned(), file.length, file.mtime_ms)).collect();
                chance.shuffle(&mut files);
                files.truncate(most);
                for (path, length, mtime_ms) in &files {
                    tree.seed(path, *length, mtime_ms + 60_000);
                }
                files.len() as u64
            }),
        }
    }

    /// Bytes and number of the files below the directory at `url`, as they are now.
    pub fn bytes_below(&self, url: &str) -> (u64, u64) {
        let files = self.objects_below(url).into_iter().filter(|object| !object.path.ends_with('/'));
        files.fold((0, 0), |(bytes, count), file| (bytes + file.length, count + 1))
    }

    /// The files below the directory at `url` as they were seeded: path from there, with a leading slash, and content.
    pub fn files_below(&self, url: &str) -> Vec<(String, Content)> {
        match self {
            Self::Web(server) => {
                let dir = url_path(url).trim_end_matches('/');
                let below = |file: &str| file.strip_prefix(dir).filter(|rest| rest.starts_with('/')).map(str::to_owned);
                let content = |file: &str, version| Content { key: file.to_owned(), version };
                server.with_tree(|tree| {
                    let files = tree.files();
                    files.filter_map(|(file, web)| Some((below(file)?, content(file, web.version)))).collect()
                })
            }
            Self::Objects(server, _) => {
                let Ok(place) = url.parse::<BucketUrl>() else { return Vec::new() };
                let dir = place.into_dir();
                let content = |key: &str, version| Content { key: format!("/{}/{key}", dir.bucket), version };
                server.with_bucket(&dir.bucket, |bucket| {
                    let seeded = bucket.iter().filter(|(_, object)| matches!(object.bytes, FileBytes::Seeded(_)));
                    let below = seeded.filter_map(|(key, object)| {
                        Some((format!("/{}", key.strip_prefix(&dir.key)?), content(key, object.version)))
                    });
                    below.collect()
                })
            }
            Self::Hdfs(_) => {
                let below = self.seeded_below(url).into_iter();
                below.map(|(path, _, content)| (path, content)).collect()
            }
        }
    }

    /// Of an HDFS: path from the directory at `url`, length and content.
    fn seeded_below(&self, url: &str) -> Vec<(String, u64, Content)> {
        let (Self::Hdfs(server), Ok(place)) = (self, url.parse::<HdfsUrl>()) else { return Vec::new() };
        let dir = place.path().trim_end_matches('/').to_owned();
        server.with_tree(|tree| {
            let below = tree.seeded().filter_map(|(path, file)| {
                let rest = path.strip_prefix(&dir).filter(|rest| rest.starts_with('/'))?;
                Some((rest.to_owned(), file.length, Content { key: path.to_owned(), version: file.version }))
            });
            below.collect()
        })
    }
}

fn ended(result: std::io::Result<()>) {
    if let Err(error) = result {
        tracing::error!(%error, "an under-store's server ends");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Secret;
    use crate::scenario::world::UfsFile;
    use stormglass_kube::quantity::Quantity;

    fn store(url: &str, endpoint: Option<&str>, file: &str) -> UnderStore {
        let pair = KeyPair { id: url.into(), secret: Secret::new("s") };
        UnderStore {
            url: url.into(),
            endpoint: endpoint.map(str::to_owned),
            credentials: endpoint.map(|_| Credentials::Keys(pair)),
            files: vec![UfsFile { path: file.into(), size: Quantity::bytes(7) }],
        }
    }

    #[test]
    fn a_host_serves_all_that_is_listed_for_it() {
        let stores = [
            store("https://mirror/a/", None, "f"),
            store("oss://one/d/", Some("oss:9000"), "x/y"),
            store("oss://two/", Some("oss"), "z"),
            store("s3://one/", Some("minio"), "w"),
        ];
        let all = servers(&stores, &|_| None);
        assert_eq!(all.keys().collect::<Vec<_>>(), ["minio", "mirror", "oss"]);
        let names = |host: &str, url: &str| {
            let below = all[host].files_below(url).into_iter().map(|(path, content)| (path, content.key));
            below.collect::<Vec<_>>()
        };
        assert_eq!(names("mirror", "https://mirror/a"), [("/f".into(), "/a/f".into())]);
        assert_eq!(names("oss", "oss://one/d"), [("/x/y".into(), "/one/d/x/y".into())]);
        assert_eq!(names("oss", "oss://one/"), [("/d/x/y".into(), "/one/d/x/y".into())]);
        assert_eq!(names("oss", "oss://two/"), [("/z".into(), "/two/z".into())]);
        let StoreServer::Objects(_, ports) = &all["oss"] else { panic!("an object store") };
        assert_eq!(ports[..], [80, 443, 9000]);
    }

    #[test]
    fn keys_of_secrets_are_asked_for() {
        let pair = SecretPair { name: "access-key".into(), id: "i".into(), secret: "s".into() };
        let bucket = UnderStore { credentials: Some(Credentials::Secret(pair)), ..store("oss://b/", Some("h"), "f") };
        let asked = std::cell::RefCell::new(Vec::new());
        let all = servers(&[bucket], &|pair| {
            asked.borrow_mut().push(pair.name.clone());
            Some(KeyPair { id: "id".into(), secret: Secret::new("key") })
        });
        assert_eq!((asked.into_inner(), all.len()), (vec!["access-key".to_owned()], 1));
    }
}
