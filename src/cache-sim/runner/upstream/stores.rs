//! The under-stores of real Alluxio. An `s3://` mount is on the simulated bucket. One shared directory stands for all others.

use std::collections::BTreeMap;

use stormglass_kube::fluid::api::Mount;

use super::parts::Parts;
use super::settings::{Differences, origin};
use crate::base::{self, Secret, SimTime};
use crate::deployment::cluster::{Cluster, StoreServer};
use crate::oracle::history::Content;
use crate::oracle::observation::UfsVersion;
use crate::scenario::Scenario;
use crate::scenario::mounts::FILE_SERVER;

/// The account of the JVMs. The user's keys never reach them, so no log of theirs can have one.
const KEY_ID: &str = "simulated";
const KEY: &str = "opens-only-the-simulated-bucket";

/// A file that an under-store has from the start.
pub struct Stored {
    pub version: UfsVersion,
    pub length: u64,
    pub is_on_s3: bool,
}

/// A mount of a bucket, as Alluxio gets it.
pub struct Bucket {
    pub path: String,
    pub url: String,
    pub is_read_only: bool,
    pub options: BTreeMap<String, String>,
}

/// The model reaches `pvc://` and `local://` through a bucket too. Fluid makes directories of them.
fn is_volume(mount: &Mount) -> bool {
    mount.options.get("fs.s3.endpoint").is_some_and(|endpoint| endpoint == FILE_SERVER)
}

pub fn is_on_s3(mount: &Mount) -> bool {
    mount.mount_point.starts_with("s3://") && !is_volume(mount)
}

/// The files of the under-stores, by their paths in the namespace.
pub fn stored(scenario: &Scenario) -> Vec<Stored> {
    let mut all = Vec::new();
    for mount in &scenario.dataset.spec.mounts {
        let point = format!("{}/", mount.mount_point.trim_end_matches('/'));
        for store in &scenario.spec.under_stores {
            for file in &store.files {
                let url = format!("{}{}", store.url, file.path);
                let Some(rest) = url.strip_prefix(&point) else { continue };

                // The bucket derives an object's bytes from `/BUCKET/KEY`.
                let path = format!("{}/{rest}", mount.path().trim_end_matches('/'));
                let content = Content { key: url.strip_prefix("s3:/").unwrap_or(&path).into(), version: 1 };
                let version = UfsVersion { path, content, from: SimTime::ZERO };
                all.push(Stored { version, length: file.size.get(), is_on_s3: is_on_s3(mount) });
            }
        }
    }
    all
}

impl Stored {
    pub fn bytes(&self) -> Vec<u8> {
        bytes(&self.version.content, 0, self.length)
    }
}

pub fn bytes(content: &Content, offset: u64, length: u64) -> Vec<u8> {
    base::Content::of(&content.key, content.version).bytes(offset, length as usize)
}

/// Whether the bucket of a mount has the bytes of a file that a client has written.
pub fn has_object(cluster: &Cluster, mount: &Mount, path: &str, length: u64) -> bool {
    let Some(StoreServer::Objects(server, _)) = cluster.programs().server_of(&mount.mount_point) else { return false };
    let within_mount = path.strip_prefix(mount.path().trim_end_matches('/')).unwrap_or(path);
    let url = format!("{}{within_mount}", mount.mount_point.trim_end_matches('/'));
    let Some((bucket, key)) = url.trim_start_matches("s3://").split_once('/') else { return false };

    let stored = server.with_bucket(bucket, |own| own.get(key).map(|object| object.bytes.range(0, object.length)));
    stored.is_some_and(|stored| stored == bytes(&super::workload::content_of(path), 0, length))
}

/// The mounts that are on the simulated bucket. It lists how these and the other mounts differ from the user's.
pub fn buckets(scenario: &Scenario, parts: Parts, differences: &mut Differences) -> Vec<Bucket> {
    let mut all = Vec::new();
    for mount in &scenario.dataset.spec.mounts {
        if is_on_s3(mount) && parts.buckets {
            all.push(bucket(scenario, mount, differences));
        } else {
            let own = if is_volume(mount) { "a volume".into() } else { origin(&mount.mount_point) };
            let why = if is_on_s3(mount) { parts.why_no_buckets() } else { "only s3:// has a server here".into() };
            differences.add(
                &format!("the mount {}", mount.path()),
                &own,
                "a shared directory, without `readOnly` and `options`",
                &why,
            );
        }
    }
    all
}

fn bucket(scenario: &Scenario, mount: &Mount, differences: &mut Differences) -> Bucket {
    let written = scenario.options_of(mount);
    let mut options = written.options;
    options.retain(|name, value| differences.passes(name, value));
    for name in written.secrets.keys() {
        differences.add(name, Secret::MASK, "the harness's own, or none", "it comes from a Secret");
    }

    let store = scenario.spec.under_stores.iter().find(|store| store.serves(&mount.mount_point));
    let endpoint = store.and_then(|store| store.endpoint.as_deref()).unwrap_or_default();
    options.insert("alluxio.underfs.s3.endpoint".into(), format!("http://{endpoint}"));
    options.insert("s3a.accessKeyId".into(), KEY_ID.into());
    options.insert("s3a.secretKey".into(), KEY.into());
    Bucket { path: mount.path(), url: mount.mount_point.clone(), is_read_only: mount.read_only, options }
}

impl Bucket {
    /// The request with which `Client.java` mounts it.
    pub fn request(&self) -> Vec<String> {
        let mut words = vec!["mount".into(), self.path.clone(), self.url.clone(), self.is_read_only.to_string()];
        words.extend(self.options.iter().flat_map(|(name, value)| [name.clone(), value.clone()]));
        words
    }

    /// Lets the JVMs in.
    pub fn add_account(&self, cluster: &Cluster) {
        if let Some(StoreServer::Objects(server, _)) = cluster.programs().server_of(&self.url) {
            server.set_key(KEY_ID, Some(Secret::new(KEY)));
        }
    }
}
