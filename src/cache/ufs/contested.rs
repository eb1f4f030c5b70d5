//! Writes an object so that a late request cannot take it for an earlier one.
//!
//! An entity tag follows from the bytes alone. So the condition of a deposed leader's delete would also hold for a newer file with the
//! same bytes, such as a new `_SUCCESS`. An object that is uploaded in parts gets another tag, even if it has only one part.
//! Limit: a file of up to 5 MiB can have only these two tags, so only the last contested version of a URL is avoided.

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_TYPE, ETAG, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};

use super::bucket::BucketUrl;
use super::fence::if_match;
use super::http::Call;
use super::location::Location;
use super::object::{Bucket, ObjectStore};
use super::upload::part_bytes;
use super::{Target, UfsEntry, UfsError, UfsResult, UnderStore};
use crate::base::percent::encode;

/// Whether an entity tag is that of an object in parts.
pub(super) fn has_parts(fingerprint: &str) -> bool {
    fingerprint.contains('-')
}

impl ObjectStore {
    /// Copies the object `original` at `from` through this process, in parts. Returns the copy's entity tag, if the store tells it.
    pub(super) async fn copy_in_parts(
        &self,
        from: &str,
        original: &UfsEntry,
        to: &Target,
    ) -> UfsResult<Option<String>> {
        let place: BucketUrl = to.url().parse()?;
        let bucket = self.bucket(&place)?;
        let headers = headers_of(&bucket.head(&from.parse()?).await?);

        let begun = self.send(&bucket, &place, Method::POST, "uploads=", headers, Bytes::new()).await?;
        let id = element(begun.body(), "UploadId").ok_or_else(|| malformed(&place, "it has no upload ID"))?;
        let upload = format!("uploadId={}", encode(&id, b"-_.~"));

        let ended = self.send_parts(&bucket, (from, original), to, &upload).await;
        if ended.is_err() {
            let _best_effort =
                self.send(&bucket, &place, Method::DELETE, &upload, HeaderMap::new(), Bytes::new()).await;
        }
        ended
    }

    async fn send_parts(
        &self,
        bucket: &Bucket,
        (from, original): (&str, &UfsEntry),
        to: &Target,
        upload: &str,
    ) -> UfsResult<Option<String>> {
        let place: BucketUrl = to.url().parse()?;
        let part_bytes = part_bytes(original.length);

        let mut parts = String::new();
        for number in 1..=original.length.div_ceil(part_bytes).max(1) {
            let offset = (number - 1) * part_bytes;
            let bytes =
                self.read(from, &original.fingerprint, offset, part_bytes.min(original.length - offset)).await?;

            let query = format!("partNumber={number}&{upload}");
            let sent = self.send(bucket, &place, Method::PUT, &query, HeaderMap::new(), bytes).await?;
            let etag = sent.headers().get(ETAG).and_then(|etag| etag.to_str().ok()).unwrap_or_default();
            parts.push_str(&format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"));
        }

        // A store may ignore the condition.
        bucket.require_version(&place, to.replaced()).await?;
        let mut condition = HeaderMap::new();
        match to.replaced() {
            None => drop(condition.insert(IF_NONE_MATCH, HeaderValue::from_static("*"))),
            Some(version) => condition.extend(if_match(version).and_then(|tag| Some((IF_MATCH, tag.parse().ok()?)))),
        }

        let list = Bytes::from(format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"));
        let ended = match self.send(bucket, &place, Method::POST, upload, condition, list.clone()).await {
            Err(UfsError::Malformed { .. }) => {
                self.send(bucket, &place, Method::POST, upload, HeaderMap::new(), list).await?
            }
            ended => ended?,
        };

        // S3 can answer 200 with an error in the body.
        if let Some(code) = element(ended.body(), "Code") {
            return Err(UfsError::Unavailable { url: place.to_string(), reason: code });
        }
        let unquoted = |etag: String| etag.replace("&quot;", "").replace("&#34;", "").replace('"', "");
        Ok(element(ended.body(), "ETag").map(unquoted))
    }

    /// opendal uploads a small object only in one request.
    async fn send(
        &self,
        bucket: &Bucket,
        place: &BucketUrl,
        method: Method,
        query: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> UfsResult<Response<Bytes>> {
        let url = place.to_string();
        let location = Location { path: format!("/{}/{}", place.bucket, place.key), ..bucket.access.endpoint.parse()? };
        let call = Call { query: Some(query.into()), headers, body, ..Call::new(method, location) };

        let sent = bucket.fence(None).repeating(self.retry.clone()).send(call).await;
        let answer = sent.map_err(|error| bucket.failed(&url, error))?;
        let reason = answer.status().to_string();
        match answer.status() {
            status if status.is_success() => Ok(answer),
            // An earlier try may have ended the upload, and its answer was lost.
            StatusCode::PRECONDITION_FAILED | StatusCode::CONFLICT | StatusCode::NOT_FOUND => {
                Err(UfsError::Changed(url))
            }
            StatusCode::FORBIDDEN => Err(UfsError::Refused { url, reason }),
            _ => Err(UfsError::Malformed { url, reason }),
        }
    }
}

/// What a copy keeps besides the bytes.
fn headers_of(object: &opendal::Metadata) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let mut add = |name: Option<HeaderName>, value: Option<&str>| {
        headers.extend(name.zip(value.and_then(|value| HeaderValue::from_str(value).ok())));
    };

    add(Some(CONTENT_TYPE), object.content_type());
    add(Some(CONTENT_DISPOSITION), object.content_disposition());
    add(Some(CACHE_CONTROL), object.cache_control());
    for (name, value) in object.user_metadata().into_iter().flatten() {
        add(format!("x-amz-meta-{name}").parse().ok(), Some(value));
    }
    headers
}

fn element(body: &[u8], name: &str) -> Option<String> {
    let text = String::from_utf8_lossy(body);
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    rest.split('<').next().map(str::to_owned)
}

fn malformed(place: &BucketUrl, reason: &str) -> UfsError {
    UfsError::Malformed { url: place.to_string(), reason: reason.into() }
}
