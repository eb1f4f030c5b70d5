//! The calls that change an object store.
//!
//! A bucket cannot rename, so an upload is copied to its place. Each request that could destroy a file names the version that it
//! expects. That version is also asked for just before, because a store may ignore the condition.

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::bucket::BucketUrl;
use super::contested::has_parts;
use super::object::{Bucket, ObjectStore};
use super::upload::Upload;
use super::{
    Expendable, Modes, REQUESTS_AT_ONCE, Removal, Target, Temporary, TermFolder, UfsEntry, UfsError, UfsFuture,
    UfsResult, UfsWriter, WritableStore,
};
use crate::rt::time::Duration;

/// A copy gets a second more for so many bytes.
const SLOWEST_COPY: u64 = 4 << 20;
/// Versions of one temporary object that are removed for good; each failed try to persist a file leaves one.
const VERSIONS_MAX: usize = 16;

/// What [`ObjectStore::copy_object`] has done.
struct Copied {
    copy: UfsEntry,
    /// The source's version ID, in a bucket with versioning.
    source_version: Option<String>,
}

impl ObjectStore {
    /// Removes an object if its fingerprint is `version`, or without one in any version.
    async fn remove_object(&self, url: &str, version: Option<&str>) -> UfsResult<Removal> {
        let place: BucketUrl = url.parse()?;
        let bucket = self.bucket(&place)?;
        let found = match self.retry.run(url, || bucket.stat(&place)).await {
            Err(UfsError::NotFound(_)) => return Ok(Removal::Gone),
            found => found?.0,
        };
        if version.is_some_and(|version| version != found.fingerprint) {
            return Ok(Removal::Spared(found));
        }

        self.retry.run(url, || bucket.delete_if(url, &place.key, &found.fingerprint)).await?;
        Ok(Removal::Gone)
    }

    /// Removes the key that marks a directory. No file has such a key.
    async fn remove_marker(&self, url: &str) -> UfsResult<()> {
        let dir = url.parse::<BucketUrl>()?.into_dir();
        let bucket = self.bucket(&dir)?;
        self.retry.run(url, || bucket.delete(url, &dir.key, None)).await
    }

    async fn copy_object(&self, folder: &TermFolder, from: &str, to: &Target) -> UfsResult<Copied> {
        let source: BucketUrl = from.parse()?;
        let target: BucketUrl = to.url().parse()?;
        if (source.scheme, &source.bucket) != (target.scheme, &target.bucket) {
            return Err(UfsError::Unsupported(format!("{from} and {target} lie in two buckets")));
        }
        let bucket = self.bucket(&target)?;
        let (original, source_version) = self.retry.run(from, || bucket.stat(&source)).await?;

        // A copy in one request gets the tag of a single part, which only the tag of such a source tells beforehand.
        let would_be_contested = folder.contested_at(to.url()).is_some_and(|contested| {
            !has_parts(&contested) && (contested == original.fingerprint || has_parts(&original.fingerprint))
        });
        let etag = if would_be_contested {
            Box::pin(self.copy_in_parts(from, &original, to)).await?
        } else {
            // A copy is two requests.
            let more = Duration::from_secs(original.length / SLOWEST_COPY) + self.retry.per_try();
            let copy_once = || bucket.copy(from, (&source.key, &original), &target, to.replaced());
            self.retry.run_longer(from, more, copy_once).await?
        };

        // If another program has replaced the copy at once, that version must not pass for ours.
        let (mut copy, _) = self.retry.run(to.url(), || bucket.stat(&target)).await?;
        if let Some(etag) = etag.filter(|etag| !etag.eq_ignore_ascii_case(copy.fingerprint.trim_matches('"'))) {
            copy = UfsEntry { length: original.length, fingerprint: format!("\"{etag}\""), ..copy };
        }
        Ok(Copied { copy, source_version })
    }

    /// Whether a second conditional PUT to `scratch` is refused.
    async fn guards_puts(&self, bucket: &Bucket, scratch: &Temporary) -> UfsResult<bool> {
        if let Some(known) = bucket.conditions.guard_puts.get() {
            return Ok(*known);
        }

        let place: BucketUrl = scratch.url().parse()?;
        let mut guarded = false;
        let mut made = None;
        for _ in 0..2 {
            match bucket.put_new(&place, Bytes::new()).await {
                Ok((_, version)) => made = version,
                Err(UfsError::Changed(_)) => guarded = true,
                Err(UfsError::Malformed { .. } | UfsError::Unsupported(_)) => break,
                Err(error) => return Err(error),
            }
        }

        match made {
            Some(version) => self.purge(scratch, Some(version)).await?,
            None => drop(self.remove_object(scratch.url(), None).await?),
        }
        Ok(*bucket.conditions.guard_puts.get_or_init(|| guarded))
    }

    /// Removes a temporary object with its versions: behind a delete marker a bucket would keep every file twice.
    async fn purge(&self, upload: &Temporary, mut newest: Option<String>) -> UfsResult<()> {
        let url = upload.url();
        let place: BucketUrl = url.parse()?;
        let bucket = self.bucket(&place)?;

        for _ in 0..VERSIONS_MAX {
            let Some(version) = &newest else { break };
            match self.retry.run(url, || bucket.delete(url, &place.key, Some(version))).await {
                // The account may not delete versions.
                Err(UfsError::Refused { .. }) => break,
                deleted => deleted?,
            }
            match self.retry.run(url, || bucket.stat(&place)).await {
                Err(UfsError::NotFound(_)) => return Ok(()),
                older => newest = Some(older?.1.unwrap_or_else(|| "null".into())),
            }
        }
        self.retry.run(url, || bucket.delete(url, &place.key, None)).await
    }
}

impl WritableStore for ObjectStore {
    fn create<'a>(
        &'a self,
        _: &'a TermFolder,
        upload: &'a Temporary,
        length: u64,
        like: Option<&'a str>,
    ) -> UfsFuture<'a, Box<dyn UfsWriter>> {
        Box::pin(async move {
            let place: BucketUrl = upload.url().parse()?;
            let bucket = self.bucket(&place)?;

            let mut headers = None;
            if let Some(like) = like {
                let old: BucketUrl = like.parse()?;
                headers = match self.retry.run(like, || bucket.head(&old)).await {
                    Err(UfsError::NotFound(_)) => None,
                    found => Some(found?),
                };
            }
            Ok(Box::new(Upload::begin(bucket, place, length, headers).await?) as Box<dyn UfsWriter>)
        })
    }

    fn discard<'a>(&'a self, _: &'a TermFolder, upload: &'a Temporary) -> UfsFuture<'a, ()> {
        Box::pin(async move { self.remove_object(upload.url(), None).await.map(drop) })
    }

    fn land<'a>(
        &'a self,
        folder: &'a TermFolder,
        upload: &'a Temporary,
        to: &'a Target,
        _: &'a Modes,
    ) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move {
            let Copied { copy, source_version } = self.copy_object(folder, upload.url(), to).await?;
            self.purge(upload, source_version).await?;
            Ok(copy)
        })
    }

    fn put_new<'a>(
        &'a self,
        folder: &'a TermFolder,
        url: &'a str,
        bytes: Bytes,
        scratch: &'a Temporary,
    ) -> UfsFuture<'a, Option<UfsEntry>> {
        Box::pin(async move {
            let place: BucketUrl = url.parse()?;
            let bucket = self.bucket(&place)?;
            if folder.contested_at(url).is_some() || !self.guards_puts(&bucket, scratch).await? {
                return Ok(None);
            }
            match bucket.put_new(&place, bytes).await {
                Err(UfsError::Changed(_)) => Ok(None),
                put => put.map(|(entry, _)| Some(entry)),
            }
        })
    }

    fn copy<'a>(&'a self, folder: &'a TermFolder, from: &'a str, to: &'a Target) -> UfsFuture<'a, UfsEntry> {
        Box::pin(async move { Ok(self.copy_object(folder, from, to).await?.copy) })
    }

    fn remove<'a>(&'a self, _: &'a TermFolder, versions: &'a [Expendable]) -> UfsFuture<'a, Vec<Removal>> {
        let removals = versions.iter().map(|version| self.remove_object(version.url(), Some(version.fingerprint())));
        let removals: Vec<_> = removals.collect();
        Box::pin(stream::iter(removals).buffered(REQUESTS_AT_ONCE).try_collect())
    }

    fn make_dir<'a>(&'a self, _: &'a TermFolder, url: &'a str, _: &'a Modes) -> UfsFuture<'a, ()> {
        Box::pin(self.retry.run(url, move || async move {
            let dir = url.parse::<BucketUrl>()?.into_dir();
            Upload::begin(self.bucket(&dir)?, dir, 0, None).await?.close().await.map(drop)
        }))
    }

    fn remove_directories<'a>(&'a self, _: &'a TermFolder, urls: &'a [String]) -> UfsFuture<'a, ()> {
        // A directory's marker does not depend on the entries below it.
        let removals: Vec<_> = urls.iter().map(|url| self.remove_marker(url)).collect();
        Box::pin(stream::iter(removals).buffered(REQUESTS_AT_ONCE).try_collect())
    }

    fn prune<'a>(&'a self, _: &'a TermFolder, url: &'a str) -> UfsFuture<'a, ()> {
        Box::pin(async move {
            let dir = url.parse::<BucketUrl>()?.into_dir();
            let bucket = &self.bucket(&dir)?;
            let mut markers = self.pages(bucket, &dir, true).await?;
            markers.retain(|entry| entry.path().ends_with('/') && entry.metadata().content_length() == 0);

            let remove = |marker: opendal::Entry| async move {
                self.retry.run(url, || bucket.delete(url, marker.path(), None)).await
            };
            stream::iter(markers).map(remove).buffered(REQUESTS_AT_ONCE).try_collect().await
        })
    }
}
