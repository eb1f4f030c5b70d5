//! Object stores, `oss://`, `cosn://` and `s3://`: opendal's S3 service over our HTTP client.
//!
//! Requests are signed here (`sign.rs`), so opendal never sees a key. A directory is the prefix of the keys below it: one
//! that has none is empty, not missing. An object whose key is no path (`a//b`, `a/../b`) is no file: it is not listed, and stays.
//! Differs: OSS and COS are spoken to in Amazon's protocol, which both offer beside their own.

use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Method;
use opendal::options::{DeleteOptions, ListOptions, ReadOptions, StatOptions};
use opendal::services::S3;
use opendal::{Executor, HttpTransporter, OperationContext, Operator};
use stormglass_planted::thresholds::Threshold;

use super::access::{Access, Dialect};
use super::bucket::{BucketUrl, is_part};
use super::conditional::Conditions;
use super::fence::{Expected, Fence, if_match, sealed};
use super::http::{Call, HttpClient};
use super::location::Location;
use super::retry::Retry;
use super::sign::LaterKeys;
use super::web::{Tasks, WebOptions, dated, failed};
use super::{Dated, REQUESTS_AT_ONCE, UfsEntry, UfsError, UfsFuture, UfsResult, UnderStore, WritableStore};
use crate::base::lock;
use crate::rt::time::{Duration, timeout};
use crate::wire::MountInfo;
use crate::wire::master::{HiddenEntry, Obstacle};

/// How long a listing waits to learn whether its bucket has versioning.
const ASK_VERSIONING: Duration = Duration::from_secs(5);

/// All object stores of the mounts it was told.
pub struct ObjectStore {
    client: Arc<HttpClient>,
    pub(super) retry: Arc<Retry>,
    mounts: Mutex<Vec<Known>>,
}

/// A mount and what its options gave.
struct Known {
    place: BucketUrl,
    mount: MountInfo,
    bucket: UfsResult<Bucket>,
}

/// One bucket, with the keys of one mount.
#[derive(Clone)]
pub(super) struct Bucket {
    operator: Operator,
    client: Arc<HttpClient>,
    pub access: Arc<Access>,
    dialect: Arc<Dialect>,
    later_keys: Arc<LaterKeys>,
    /// Whether it has had versioning, once it was asked.
    versioned: Arc<OnceLock<bool>>,
    pub conditions: Arc<Conditions>,
}

impl ObjectStore {
    /// Knows no mount.
    pub fn new(options: WebOptions) -> Self {
        let client = Arc::new(HttpClient::new(options.plain_https));
        Self { client, retry: Arc::new(Retry::new(options.retry)), mounts: Mutex::default() }
    }

    /// Whether a mount is known that has keys for it.
    pub fn knows(&self, url: &str) -> bool {
        url.parse().is_ok_and(|url| lock(&self.mounts).iter().any(|known| known.holds(&url)))
    }

    /// These are all mounts now; those on other kinds of under-stores are passed over. Gives whether any differs.
    pub fn learn(&self, mounts: &[MountInfo]) -> bool {
        let mut known = lock(&self.mounts);
        let ours: Vec<_> = mounts.iter().filter(|mount| mount.url.parse::<BucketUrl>().is_ok()).collect();
        if ours.len() == known.len() && ours.iter().zip(known.iter()).all(|(new, old)| **new == old.mount) {
            return false;
        }
        let learnt = ours.into_iter().filter_map(|mount| {
            let place: BucketUrl = mount.url.parse().ok()?;
            let bucket = Bucket::new(&self.client, &place, mount);
            let before = known.iter().find(|old| (&old.mount.path, &old.mount.url) == (&mount.path, &mount.url));
            if let (Some(Ok(old)), Ok(new)) = (before.map(|old| &old.bucket), &bucket)
                && old.access.endpoint == new.access.endpoint
            {
                old.later_keys.add(new.access.clone(), new.dialect.token.clone(), new.later_keys.clone());
            }
            Some(Known { place: place.into_dir(), mount: mount.clone(), bucket })
        });
        *known = learnt.collect();
        true
    }

    /// The bucket of the innermost mount that holds `url`.
    pub(super) fn bucket(&self, url: &BucketUrl) -> UfsResult<Bucket> {
        let mounts = lock(&self.mounts);
        let holding = mounts.iter().filter(|known| known.holds(url));
        match holding.max_by_key(|known| known.place.key.len()) {
            Some(known) => known.bucket.clone(),
            None => Err(UfsError::Refused { url: url.to_string(), reason: "no mount has keys for it".to_owned() }),
        }
    }

    /// Every key below a directory, its own mark included, or only its entries. Each page has its own time and retries.
    pub(super) async fn pages(
        &self,
        bucket: &Bucket,
        dir: &BucketUrl,
        recursive: bool,
    ) -> UfsResult<Vec<opendal::Entry>> {
        let options = ListOptions { recursive, limit: page_limit(), ..ListOptions::default() };
        let operator = bucket.operator(bucket.fence(None).repeating(self.retry.clone()));
        let listed = operator.list_options(&sealed(&dir.key), options).await;
        let mut listed = listed.map_err(|error| bucket.failed(&dir.to_string(), error))?;
        if listed.len() > page_limit().unwrap_or(PAGE_KEYS) {
            Threshold::ListingPage.crossed();
        }
        listed.retain(|entry| entry.path() != "/");
        Ok(listed)
    }

    async fn list_all(&self, url: &str) -> UfsResult<Vec<Dated>> {
        let mut entries = self.list_keys(url).await?;
        // A directory hides an object of its name.
        entries.dedup_by(|(later, _), (first, _)| later.name == first.name);
        Ok(entries)
    }

    /// By name, and a directory before an object of the same name.
    async fn list_keys(&self, url: &str) -> UfsResult<Vec<Dated>> {
        let dir = url.parse::<BucketUrl>()?.into_dir();
        let entry = |entry: opendal::Entry| {
            let rest = entry.path().strip_prefix(&dir.key)?;
            Some(rest.strip_suffix('/').unwrap_or(rest))
                .filter(|name| is_part(name))
                .map(|name| dated(name, entry.metadata()))
        };
        let bucket = &self.bucket(&dir)?;
        let mut entries: Vec<Dated> = self.pages(bucket, &dir, false).await?.into_iter().filter_map(entry).collect();
        // MinIO lists a prefix that holds only delete markers.
        if entries.iter().any(|(entry, _)| entry.dir) && self.is_versioned(bucket, &dir).await? {
            let dir = &dir;
            let existing = |dated: Dated| async move {
                let below = BucketUrl { key: format!("{}{}/", dir.key, dated.0.name), ..dir.clone() };
                Ok::<_, UfsError>((!dated.0.dir || self.has_entry(bucket, &below, true).await?).then_some(dated))
            };
            let checked: Vec<_> = stream::iter(entries).map(existing).buffered(REQUESTS_AT_ONCE).try_collect().await?;
            entries = checked.into_iter().flatten().collect();
        }
        entries.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name).then(b.dir.cmp(&a.dir)));
        entries.dedup_by(|(later, _), (first, _)| (&later.name, later.dir) == (&first.name, first.dir));
        Ok(entries)
    }

    async fn has_entry(&self, bucket: &Bucket, dir: &BucketUrl, recursive: bool) -> UfsResult<bool> {
        let operator = bucket.operator(bucket.fence(None).repeating(self.retry.clone()));
        let options = ListOptions { recursive, limit: Some(1), ..ListOptions::default() };
        let first = async { operator.lister_options(&sealed(&dir.key), options).await?.try_next().await };
        first.await.map(|entry| entry.is_some()).map_err(|error| bucket.failed(&dir.to_string(), error))
    }

    /// A bucket that refuses the question counts as one without versioning. Without a clear answer it may have it.
    async fn is_versioned(&self, bucket: &Bucket, place: &BucketUrl) -> UfsResult<bool> {
        if let Some(known) = bucket.versioned.get() {
            return Ok(*known);
        }
        let location = Location { path: format!("/{}/", place.bucket), ..bucket.access.endpoint.parse()? };
        let call = Call { query: Some("versioning=".into()), ..Call::new(Method::GET, location) };
        let answer = timeout(ASK_VERSIONING, bucket.fence(None).send(call)).await.ok().and_then(Result::ok);
        let clear = answer.filter(|answer| matches!(answer.status().as_u16(), 200 | 403 | 405 | 501));
        Ok(clear.is_none_or(|answer| {
            *bucket.versioned.get_or_init(|| String::from_utf8_lossy(answer.body()).contains("<Status>"))
        }))
    }
}

impl UnderStore for ObjectStore {
    fn list<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<UfsEntry>> {
        Box::pin(async move { Ok(self.list_all(dir).await?.into_iter().map(|(entry, _)| entry).collect()) })
    }

    fn list_dated<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(self.list_all(dir))
    }

    fn list_dated_with_hidden<'a>(&'a self, dir: &'a str) -> UfsFuture<'a, Vec<Dated>> {
        Box::pin(self.list_keys(dir))
    }

    fn probe<'a>(&'a self, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let dir = url.parse::<BucketUrl>()?.into_dir();
            self.has_entry(&self.bucket(&dir)?, &dir, false).await.map(drop)
        })
    }

    fn stat<'a>(&'a self, url: &'a str) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move { Ok(self.stat_dated(url).await?.0) })
    }

    fn stat_dated<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Dated> {
        Box::pin(async move {
            let place: BucketUrl = url.parse()?;
            let bucket = self.bucket(&place)?;
            let metadata = self.retry.run(url, || bucket.head(&place)).await?;
            Ok(dated(place.name(), &metadata))
        })
    }

    fn read<'a>(&'a self, url: &'a str, fingerprint: &'a str, offset: u64, length: u64) -> UfsFuture<'a, Bytes> {
        Box::pin(async move {
            let place: BucketUrl = url.parse()?;
            let bucket = self.bucket(&place)?;
            if length == 0 {
                return Ok(Bytes::new());
            }
            let expected = Expected { fingerprint: fingerprint.to_owned(), offset, length };
            self.retry.run(url, || bucket.read(&place, expected.clone())).await
        })
    }

    fn list_unusable<'a>(&'a self, url: &'a str) -> UfsFuture<'a, Vec<HiddenEntry>> {
        Box::pin(async move {
            let dir = url.parse::<BucketUrl>()?.into_dir();
            let unusable = |entry: opendal::Entry| {
                let rest = entry.path().strip_prefix(&dir.key).filter(|rest| !rest.is_empty())?;
                let name = rest.strip_suffix('/').unwrap_or(rest);
                let hidden = HiddenEntry { name: rest.into(), is_dir: name != rest, behind: Obstacle::Name };
                (!is_part(name)).then_some(hidden)
            };
            Ok(self.pages(&self.bucket(&dir)?, &dir, false).await?.into_iter().filter_map(unusable).collect())
        })
    }

    fn writable(&self, _: &str) -> Option<&dyn WritableStore> {
        Some(self)
    }

    fn knows(&self, url: &str) -> bool {
        self.knows(url)
    }

    fn needs_mounts(&self, _: &str) -> bool {
        true
    }

    fn learn(&self, mounts: &[MountInfo]) -> bool {
        self.learn(mounts)
    }
}

impl Known {
    fn holds(&self, url: &BucketUrl) -> bool {
        let inside = url.key.starts_with(&self.place.key) || format!("{}/", url.key) == self.place.key;
        (url.scheme, &url.bucket) == (self.place.scheme, &self.place.bucket) && inside
    }
}

impl Bucket {
    fn new(client: &Arc<HttpClient>, place: &BucketUrl, mount: &MountInfo) -> UfsResult<Self> {
        let access = Access::of(place.scheme, &mount.options)?;
        let service = S3::default()
            .root("/")
            .bucket(&place.bucket)
            .endpoint(&access.endpoint)
            .region(&access.region)
            .disable_config_load()
            .disable_ec2_metadata()
            .skip_signature();
        let operator = Operator::new(service).map_err(|error| failed(&place.to_string(), error))?;
        let dialect = Arc::new(Dialect::of(&access, &place.bucket, &mount.options));
        let (later_keys, versioned, conditions) = Default::default();
        Ok(Self {
            operator,
            client: client.clone(),
            access: Arc::new(access),
            dialect,
            later_keys,
            versioned,
            conditions,
        })
    }

    pub(crate) fn fence(&self, expected: Option<Expected>) -> Fence {
        Fence::new(self.client.clone(), expected)
            .signed(self.access.clone())
            .speaking(self.dialect.clone(), self.later_keys.clone())
    }

    /// opendal's view of the bucket, through a fence.
    pub fn operator(&self, fence: Fence) -> Operator {
        let context = OperationContext::from_parts(HttpTransporter::new(fence), Executor::with(Tasks));
        self.operator.clone().with_context(context)
    }

    pub fn failed(&self, url: &str, error: opendal::Error) -> UfsError {
        let scrub = |text: &str| {
            let keys = [(&*self.access, self.dialect.token.as_ref())].into_iter().chain(self.later_keys.iter());
            keys.fold(text.to_owned(), |text, (access, token)| {
                access.scrub(&token.cloned().unwrap_or_default().scrub(&text))
            })
        };
        match failed(url, error) {
            UfsError::Refused { url, reason } => UfsError::Refused { url, reason: scrub(&reason) },
            UfsError::Malformed { url, reason } => UfsError::Malformed { url, reason: scrub(&reason) },
            UfsError::Unavailable { url, reason } => UfsError::Unavailable { url, reason: scrub(&reason) },
            UfsError::Unsupported(reason) => UfsError::Unsupported(scrub(&reason)),
            other => other,
        }
    }

    /// An object, and its version ID in a bucket with versioning.
    pub async fn stat(&self, place: &BucketUrl) -> UfsResult<(UfsEntry, Option<String>)> {
        let metadata = self.head(place).await?;
        Ok((dated(place.name(), &metadata).0, metadata.version().map(str::to_owned)))
    }

    pub async fn head(&self, place: &BucketUrl) -> UfsResult<opendal::Metadata> {
        let found = self.operator(self.fence(None)).stat_options(&sealed(&place.key), StatOptions::default()).await;
        found.map_err(|error| self.failed(&place.to_string(), error))
    }

    async fn read(&self, place: &BucketUrl, expected: Expected) -> UfsResult<Bytes> {
        let options = ReadOptions {
            range: (expected.offset..expected.offset.saturating_add(expected.length)).into(),
            if_match: if_match(&expected.fingerprint),
            ..ReadOptions::default()
        };
        let length = expected.length;
        let read = self.operator(self.fence(Some(expected))).read_options(&sealed(&place.key), options).await;
        let bytes = read.map_err(|error| self.failed(&place.to_string(), error))?.to_bytes();
        if bytes.len() as u64 != length {
            let reason = format!("{} bytes where {length} were asked for", bytes.len());
            return Err(UfsError::Malformed { url: place.to_string(), reason });
        }
        Ok(bytes)
    }

    pub async fn delete(&self, url: &str, key: &str, version: Option<&str>) -> UfsResult<()> {
        let options = DeleteOptions { version: version.map(str::to_owned), ..DeleteOptions::default() };
        self.operator(self.fence(None))
            .delete_options(&sealed(key), options)
            .await
            .map_err(|error| self.failed(url, error))
    }
}

/// Keys of one page of a listing, unless the client asks for fewer: S3's default.
const PAGE_KEYS: usize = 1000;

fn page_limit() -> Option<usize> {
    Some(Threshold::ListingPage.value(PAGE_KEYS)).filter(|keys| *keys < PAGE_KEYS)
}
