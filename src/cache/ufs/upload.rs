//! An object on its way up: in one request, or in parts.

use bytes::Bytes;
use http::Method;
use opendal::options::WriteOptions;

use super::bucket::BucketUrl;
use super::fence::sealed;
use super::http::Call;
use super::location::Location;
use super::object::Bucket;
use super::{UfsEntry, UfsError, UfsFuture, UfsResult, UfsWriter};
use crate::base::percent::encode;

/// Bytes of a part, unless the file would need too many.
const PART_BYTES: u64 = 8 << 20;
/// S3's limits: parts of one upload, and bytes of one object.
const PARTS_MAX: u64 = 10_000;
const OBJECT_BYTES_MAX: u64 = 5 << 40;

pub(super) fn part_bytes(length: u64) -> u64 {
    PART_BYTES.max(length.div_ceil(PARTS_MAX))
}

pub(super) struct Upload {
    bucket: Bucket,
    place: BucketUrl,
    writer: opendal::Writer,
}

impl Upload {
    /// `length` is 0 if it is not known. The content encoding of `like` is left out: it describes the old bytes.
    pub async fn begin(
        bucket: Bucket,
        place: BucketUrl,
        length: u64,
        like: Option<opendal::Metadata>,
    ) -> UfsResult<Self> {
        if length > OBJECT_BYTES_MAX {
            return Err(UfsError::Unsupported(format!(
                "{place} would have {length} bytes; an object has 5 TiB at most"
            )));
        }
        // The parts that a dead leader sent for this key are paid for until somebody aborts them.
        if length >= PART_BYTES
            && let Err(error) = abort_earlier(&bucket, &place).await
        {
            tracing::info!(%error, "earlier uploads may stay");
        }
        let mut options = WriteOptions { chunk: Some(part_bytes(length) as usize), ..WriteOptions::default() };
        if let Some(like) = like {
            options.content_type = like.content_type().map(Into::into);
            options.content_disposition = like.content_disposition().map(Into::into);
            options.cache_control = like.cache_control().map(Into::into);
            options.user_metadata = like
                .user_metadata()
                .map(|all| all.into_iter().map(|(name, value)| (name.to_string(), value.to_string())).collect());
        }
        let opened = bucket.operator(bucket.fence(None)).writer_options(&sealed(&place.key), options).await;
        let writer = opened.map_err(|error| bucket.failed(&place.to_string(), error))?;
        Ok(Self { bucket, place, writer })
    }
}

/// opendal cannot list uploads.
async fn abort_earlier(bucket: &Bucket, place: &BucketUrl) -> UfsResult<()> {
    let server: Location = bucket.access.endpoint.parse()?;
    let send = async |method, key: &str, query| {
        let location = Location { path: format!("/{}/{key}", place.bucket), ..server.clone() };
        let sent = bucket.fence(None).send(Call { query: Some(query), ..Call::new(method, location) }).await;
        sent.map_err(|error| bucket.failed(&place.to_string(), error))
    };
    let listed = send(Method::GET, "", format!("prefix={}&uploads=", encode(&place.key, b"-_.~"))).await?;
    for id in
        String::from_utf8_lossy(listed.body()).split("<UploadId>").skip(1).filter_map(|rest| rest.split('<').next())
    {
        // An upload of a longer key is not found under this one.
        send(Method::DELETE, &place.key, format!("uploadId={}", encode(id, b"-_.~"))).await?;
    }
    Ok(())
}

impl UfsWriter for Upload {
    fn write(&mut self, bytes: Bytes) -> UfsFuture<'_, ()> {
        Box::pin(async move {
            self.writer.write(bytes).await.map_err(|error| self.bucket.failed(&self.place.to_string(), error))
        })
    }

    fn close(&mut self) -> UfsFuture<'_, UfsEntry> {
        Box::pin(async move {
            let closed = self.writer.close().await;
            closed.map_err(|error| self.bucket.failed(&self.place.to_string(), error))?;
            Ok(self.bucket.stat(&self.place).await?.0)
        })
    }

    fn abort(&mut self) -> UfsFuture<'_, ()> {
        Box::pin(async move {
            self.writer.abort().await.map_err(|error| self.bucket.failed(&self.place.to_string(), error))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_object_fits_the_parts_of_one_upload() {
        for length in [0, 1, PART_BYTES * PARTS_MAX, PART_BYTES * PARTS_MAX + 1, OBJECT_BYTES_MAX] {
            let part = part_bytes(length);
            assert!(length.div_ceil(part) <= PARTS_MAX && (5 << 20..=5 << 30).contains(&part), "{length}: {part}");
        }
    }
}
