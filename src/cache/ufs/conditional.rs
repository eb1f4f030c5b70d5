//! Changes of objects that hold only for the version that was seen.
//!
//! A request that got no answer can arrive minutes later. Its condition then keeps it from destroying a newer object with other
//! content. A store that refuses the conditions is asked without them.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use opendal::options::{CopyOptions, DeleteOptions, WriteOptions};

use super::bucket::BucketUrl;
use super::fence::{if_match, sealed, strong};
use super::object::Bucket;
use super::{UfsEntry, UfsError, UfsResult};

/// Up to this length a copy is one request, also if its source has grown since it was seen.
const COPY_AT_ONCE: u64 = 1 << 30;

/// The error codes of a store that does not know a header.
const REFUSALS: [&str; 3] = ["NotImplemented", "InvalidArgument", "InvalidRequest"];

/// What is known of a bucket's support for conditions.
#[derive(Default)]
pub(super) struct Conditions {
    refused: AtomicBool,
    /// Whether `If-None-Match` keeps a PUT from replacing an object. Some stores ignore it.
    pub guard_puts: OnceLock<bool>,
}

impl Bucket {
    /// `request` is told whether to name its condition.
    async fn conditionally<T, F: Future<Output = UfsResult<T>>>(&self, request: impl Fn(bool) -> F) -> UfsResult<T> {
        if !self.conditions.refused.load(Ordering::Relaxed) {
            match request(true).await {
                Err(UfsError::Malformed { reason, .. }) if REFUSALS.iter().any(|code| reason.contains(code)) => {}
                answer => return answer,
            }
        }
        request(false).await.inspect(|_| self.conditions.refused.store(true, Ordering::Relaxed))
    }

    /// Removes the object if it still has this fingerprint.
    pub async fn delete_if(&self, url: &str, key: &str, fingerprint: &str) -> UfsResult<()> {
        let delete = |conditional: bool| async move {
            let options =
                DeleteOptions { if_match: if_match(fingerprint).filter(|_| conditional), ..Default::default() };
            let deleted = self.operator(self.fence(None)).delete_options(&sealed(key), options).await;
            deleted.map_err(|error| self.failed(url, error))
        };
        match self.conditionally(delete).await {
            Err(UfsError::Changed(_) | UfsError::NotFound(_)) => Ok(()),
            deleted => deleted,
        }
    }

    /// [`UfsError::Changed`] unless `place` holds this version, or without one nothing.
    pub async fn require_version(&self, place: &BucketUrl, version: Option<&str>) -> UfsResult<()> {
        let there = match self.stat(place).await {
            Err(UfsError::NotFound(_)) => None,
            found => Some(found?.0.fingerprint),
        };
        if version == there.as_deref() { Ok(()) } else { Err(UfsError::Changed(place.to_string())) }
    }

    /// Copies the version `original` over the version `replaced`, or to a free key. Returns the copy's entity tag without
    /// its quotes, if the store tells it. [`UfsError::Changed`] if `to` holds anything else.
    pub async fn copy(
        &self,
        url: &str,
        (from, original): (&str, &UfsEntry),
        to: &BucketUrl,
        replaced: Option<&str>,
    ) -> UfsResult<Option<String>> {
        self.require_version(to, replaced).await?;

        let copy = |conditional: bool| async move {
            let options = CopyOptions {
                if_not_exists: conditional && replaced.is_none(),
                if_match: replaced.and_then(if_match).filter(|_| conditional),
                // Without it opendal names the source's version, which a late request would find behind its delete marker.
                source_content_length_hint: (original.length <= COPY_AT_ONCE).then_some(original.length),
                ..Default::default()
            };
            let fence = self.fence(None).copying(conditional.then_some(&original.fingerprint));
            let copied = self.operator(fence).copy_options(&sealed(from), &sealed(&to.key), options).await;
            let copy = copied.map_err(|error| self.failed(url, error))?;
            Ok(copy.etag().map(|etag| strong(etag).trim_matches('"').to_owned()).filter(|etag| !etag.is_empty()))
        };
        self.conditionally(copy).await.map_err(|error| match error {
            UfsError::Changed(url) => {
                UfsError::Unavailable { url, reason: "the source or the target changed during a copy".into() }
            }
            error => error,
        })
    }

    /// Makes an object in one request, and gives it with its version ID. [`UfsError::Changed`] if the key is taken.
    pub async fn put_new(&self, place: &BucketUrl, bytes: Bytes) -> UfsResult<(UfsEntry, Option<String>)> {
        let (length, options) = (bytes.len() as u64, WriteOptions { if_not_exists: true, ..Default::default() });
        let put = self.operator(self.fence(None)).write_options(&sealed(&place.key), bytes, options).await;
        let made = put.map_err(|error| self.failed(&place.to_string(), error))?;
        let Some(etag) = made.etag() else { return self.stat(place).await };
        let entry =
            UfsEntry { name: place.name().into(), length, fingerprint: strong(etag).into(), ..UfsEntry::default() };
        Ok((entry, made.version().map(str::to_owned)))
    }
}
