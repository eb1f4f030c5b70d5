//! The surroundings of a scenario: nodes, under-stores, links and the budget of a run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use stormglass_cache::ufs::bucket::Scheme;
use stormglass_cache::ufs::hdfs::HdfsUrl;
use stormglass_kube::quantity::Quantity;

use super::target::Targets;
use super::url_host;
use super::value::{Odds, Span};
use crate::base::Secret;
pub use crate::harness::link::{Burst, Exponential, Latency, Lognormal, Pareto, SpanRange};

/// The name under which faults hit the disk of an under-store that is a directory.
const STORE_DISK: &str = "store-disk";

/// A server outside of the cluster that holds the data which is cached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnderStore {
    /// Where it is: scheme, host and base path, such as `https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/`.
    /// Or a bucket and a directory in it: `oss://bucket/dir/`, `cosn://bucket/dir/`, `s3://bucket/dir/`. Or a directory in HDFS:
    /// `hdfs://namenode:9000/dir/`. Or a volume: `pvc://claim/`, `local:///mnt/data/`.
    /// Or a directory on a disk that all hosts share: `file:///srv/data/`.
    /// Every `mountPoint` of the manifests lies under one of them.
    pub url: String,
    /// The host that serves a bucket, such as `oss-cn-beijing.aliyuncs.com`, with a port if it is not 80. The same host may
    /// serve several. Not for web locations, whose url names the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Credentials that a bucket accepts. A host accepts the credentials of all its entries. Default: the keys of the dataset's mount.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// The files. Their content is generated from path, version and offset.
    pub files: Vec<UfsFile>,
}

impl UnderStore {
    /// The host that serves it.
    pub fn host(&self) -> &str {
        if self.is_directory() {
            return STORE_DISK;
        }
        url_host(self.endpoint.as_deref().unwrap_or(&self.url))
    }

    /// Whether a mount point lies in it.
    pub(crate) fn serves(&self, mount_point: &str) -> bool {
        format!("{}/", mount_point.trim_end_matches('/')).starts_with(&self.url)
    }

    /// Whether it is a bucket of an object store.
    pub(crate) fn is_bucket(&self) -> bool {
        self.kind() == StoreKind::Bucket
    }

    /// Whether it is a directory that all hosts see.
    pub(crate) fn is_directory(&self) -> bool {
        self.url.starts_with("file://")
    }

    /// Whether clients can write through to it.
    pub(crate) fn takes_writes(&self) -> bool {
        self.is_bucket() || self.is_directory()
    }

    /// What kind of store serves it. A directory has no server, and counts as a mirror.
    pub fn kind(&self) -> StoreKind {
        match Scheme::of(&self.url) {
            Some(_) => StoreKind::Bucket,
            None if HdfsUrl::is(&self.url) => StoreKind::Hdfs,
            None => StoreKind::Mirror,
        }
    }
}

/// The kinds of under-stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// A web server with index pages, which is only read.
    Mirror,
    /// A bucket of an object store.
    Bucket,
    /// An HDFS.
    Hdfs,
}

/// Credentials that a bucket accepts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Credentials {
    /// The account with this access key.
    Keys(KeyPair),
    /// The account whose access key is in a Secret of the cluster.
    Secret(SecretPair),
}

/// An access key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeyPair {
    /// Access key ID.
    pub id: String,
    /// Secret access key. It is never printed.
    #[serde(serialize_with = "written")]
    #[schemars(with = "String")]
    pub secret: Secret,
}

/// Where in a Secret an access key is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretPair {
    /// The Secret's name.
    pub name: String,
    /// Key in the Secret that holds the access key ID, such as `fs.oss.accessKeyId`.
    pub id: String,
    /// Key in the Secret that holds the secret access key, such as `fs.oss.accessKeySecret`.
    pub secret: String,
}

/// A scenario that is written out must be one that can be read again.
fn written<S: Serializer>(secret: &Secret, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(secret.expose())
}

/// One file of an under-store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UfsFile {
    /// Path below the under-store's url; `a/b.txt` lies in the directory `a`.
    pub path: String,
    /// Length.
    pub size: Quantity,
}

/// Properties of the links between two groups. Later entries override earlier ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// One side; every host if not given. Roles that change in a run (`leader`, `follower`, `victim`) are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Targets>,
    /// The other side; every host if not given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Targets>,
    /// One-way latency, the same both ways.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<Latency>,
    /// Probability that a segment is lost and retransmitted by TCP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss: Option<Odds>,
    /// Losses in bursts, on top of `loss`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<Burst>,
    /// Bytes per second each way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Quantity>,
}

/// Resource limits of one run. A run that exceeds one ends as over budget.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Simulated time.
    pub time: Span,
    /// Events: polls, timers, messages.
    pub events: u64,
    /// Bytes of trace that are kept.
    pub trace: Quantity,
    /// Maximum events per simulated second, and task polls without time advancing; more counts as a livelock.
    pub events_per_second: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            time: Span::secs(1800),
            events: 50_000_000,
            trace: Quantity::bytes(256 << 20),
            events_per_second: 2_000_000,
        }
    }
}
