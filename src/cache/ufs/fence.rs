//! Refuses an answer that is not of the version or the range asked for.
//!
//! Carries opendal's requests to our HTTP client. opendal takes a `200` for a ranged read and does not look at the ETag of
//! the answer; a file that is replaced between two reads would come out as a mixture. Here every answer to a read must
//! carry the expected fingerprint and exactly the asked range before its body is taken.
//!
//! opendal also tidies every path: it trims blanks and merges slashes, and another file would answer, or be overwritten. So
//! it gets names [`sealed`], in which there is nothing to tidy, and they are opened here, on their way out.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use http::header::CONTENT_LENGTH;
use http::response::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use opendal::raw::{parse_content_range, parse_into_metadata};
use opendal::{Buffer, Error, ErrorKind, HttpBody, HttpTransport, Metadata};

use super::access::{Access, Dialect};
use super::http::{Call, HttpClient, HttpError};
use super::location::Location;
use super::retry::Retry;
use super::sign::{LaterKeys, sign};
use super::web::failed;
use crate::base::percent::{decode, encode};

/// Longest body that is read of an answer that says how something stands, in bytes.
const TEXT_BYTES_MAX: u64 = 8 << 20;

/// Longest body of an error answer that is read, in bytes.
const ERROR_BODY_BYTES_MAX: u64 = 64 * 1024;

/// What a read must answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// Version of the file.
    pub fingerprint: String,
    /// First byte.
    pub offset: u64,
    /// Bytes; not 0.
    pub length: u64,
}

/// Where a copy's source is named.
const COPY_SOURCE: &str = "x-amz-copy-source";
/// The entity tag that the source must have.
const COPY_SOURCE_IF_MATCH: &str = "x-amz-copy-source-if-match";

/// A path or key as opendal may have it: letters, digits and `%` only.
pub fn sealed(name: &str) -> String {
    encode(name, b"")
}

/// Undoes it.
fn opened(sealed: &str) -> opendal::Result<String> {
    decode(sealed).ok_or_else(|| Error::new(ErrorKind::Unexpected, format!("`{sealed}` is no sealed name")))
}

/// Undoes it in what opendal encoded once more; what comes out is encoded once.
fn opened_value(encoded: &str) -> opendal::Result<String> {
    Ok(encode(&opened(&opened(encoded)?)?, b"/-_.~"))
}

/// A query whose `prefix` was sealed.
fn opened_query(query: &str) -> opendal::Result<String> {
    let pairs = query.split('&').map(|pair| match pair.strip_prefix("prefix=") {
        Some(prefix) => Ok(format!("prefix={}", opened_value(prefix)?)),
        None => Ok(pair.to_owned()),
    });
    Ok(pairs.collect::<opendal::Result<Vec<_>>>()?.join("&"))
}

/// opendal's transport, with a fence.
pub struct Fence {
    client: Arc<HttpClient>,
    expected: Option<Expected>,
    access: Option<Arc<Access>>,
    later_keys: Option<Arc<LaterKeys>>,
    dialect: Arc<Dialect>,
    /// Repeats single requests.
    retry: Option<Arc<Retry>>,
    /// The entity tag of the object to copy.
    source_tag: Option<HeaderValue>,
}

impl Fence {
    /// Lets answers through that fit `expected`; all of them if there is none (a HEAD).
    pub fn new(client: Arc<HttpClient>, expected: Option<Expected>) -> Self {
        Self {
            client,
            expected,
            access: None,
            later_keys: None,
            dialect: Arc::default(),
            retry: None,
            source_tag: None,
        }
    }

    /// Signs requests.
    pub fn signed(self, access: Arc<Access>) -> Self {
        Self { access: Some(access), ..self }
    }

    pub(super) fn speaking(self, dialect: Arc<Dialect>, later_keys: Arc<LaterKeys>) -> Self {
        Self { dialect, later_keys: Some(later_keys), ..self }
    }

    /// Gives each request its own time and retries, as a listing of many pages needs.
    pub(super) fn repeating(self, retry: Arc<Retry>) -> Self {
        Self { retry: Some(retry), ..self }
    }

    /// Lets a copy take only the version with this fingerprint. opendal has no option for that.
    pub(super) fn copying(self, fingerprint: Option<&str>) -> Self {
        let source_tag = fingerprint.and_then(if_match).and_then(|tag| tag.parse().ok());
        Self { source_tag, ..self }
    }

    /// Sends a request whose path begins with the bucket, if it is for one.
    pub(super) async fn send(&self, mut call: Call) -> opendal::Result<Response<Bytes>> {
        if let Some(bucket) = &self.dialect.virtual_host {
            let Location { host, path, .. } = &mut call.location;
            let key = path.get(1 + bucket.len()..).filter(|key| !key.is_empty()).unwrap_or("/");
            (*host, *path) = (format!("{bucket}.{host}"), key.to_owned());
        }
        let Some(access) = &self.access else { return self.send_repeating(call).await };

        let host = call.host();
        let clocks = &self.client.clocks;
        let mut may_correct = true;
        loop {
            let newest = self.later_keys.as_ref().and_then(|keys| keys.iter().last());
            let (access, token) = newest.unwrap_or((access, self.dialect.token.as_ref()));
            let signed_s = clocks.now_s(&host);
            let mut signed = call.clone();
            sign(&mut signed, access, token, signed_s);

            // The answer to a HEAD has no body to name the reason, so its date must tell. A refused request had no effect.
            let answer = self.send_repeating(signed).await?;
            let is_refused = answer.status() == StatusCode::FORBIDDEN;
            if !(is_refused && may_correct && clocks.correct(&host, signed_s, answer.headers())) {
                return Ok(answer);
            }
            may_correct = false;
        }
    }

    async fn send_repeating(&self, call: Call) -> opendal::Result<Response<Bytes>> {
        let Some(retry) = &self.retry else { return self.send_once(call).await };
        let url = call.location.to_string();
        let once = || async {
            match self.send_once(call.clone()).await {
                Ok(answer) if answer.status().is_server_error() || answer.status() == StatusCode::TOO_MANY_REQUESTS => {
                    Err(super::UfsError::Unavailable { url: url.clone(), reason: answer.status().to_string() })
                }
                Err(error) if error.is_temporary() => Err(failed(&url, error)),
                answer => Ok(answer),
            }
        };
        retry
            .run(&url, once)
            .await
            .map_err(|error| Error::new(ErrorKind::Unexpected, error.to_string()).set_temporary())?
    }

    async fn send_once(&self, call: Call) -> opendal::Result<Response<Bytes>> {
        let path = call.location.path.clone();
        let judge = |parts: &Parts| match &self.expected {
            _ if !parts.status.is_success() => Ok(ERROR_BODY_BYTES_MAX),
            Some(expected) => check(&path, parts, expected).map_err(Failure),
            None => Ok(TEXT_BYTES_MAX),
        };
        self.client.send::<Failure>(call, judge).await.map_err(|failure| failure.0)
    }
}

/// Names one version of a file: its ETag, else its length and modification time, else its length alone.
pub fn fingerprint(metadata: &Metadata) -> String {
    match (metadata.etag(), metadata.last_modified()) {
        (Some(etag), _) => strong(etag).to_owned(),
        (None, Some(modified)) => format!("len={};mtime={modified}", metadata.content_length()),
        (None, None) => format!("len={}", metadata.content_length()),
    }
}

/// Apache marks an ETag as weak for a second after a change; the version is the same.
pub(super) fn strong(etag: &str) -> &str {
    etag.strip_prefix("W/").unwrap_or(etag)
}

/// The value for `If-Match`, if the fingerprint is a strong ETag.
pub fn if_match(fingerprint: &str) -> Option<String> {
    fingerprint.starts_with('"').then(|| fingerprint.to_owned())
}

impl HttpTransport for Fence {
    async fn fetch(&self, request: Request<Buffer>) -> opendal::Result<Response<HttpBody>> {
        let (request, body) = request.into_parts();
        let url = request.uri.to_string();
        let (path, query) = url.split_once('?').map_or((&*url, None), |(path, query)| (path, Some(query)));
        let mut location: Location = path.parse().map_err(|e| Error::new(ErrorKind::Unsupported, format!("{e}")))?;
        location.path = opened(&location.path)?;
        let query = query.map(opened_query).transpose()?;
        let mut headers = request.headers;
        if let Some(source) = headers.get_mut(COPY_SOURCE) {
            let text = source.to_str().unwrap_or_default();
            let (name, version) = text.split_at(text.find("?versionId=").unwrap_or(text.len()));
            let name = opened_value(name)? + version;
            *source = name.parse().map_err(|e| Error::new(ErrorKind::Unexpected, format!("{e}")))?;
            if let Some(tag) = &self.source_tag {
                headers.insert(COPY_SOURCE_IF_MATCH, tag.clone());
            }
        }
        let head = request.method == Method::HEAD;
        let call = Call { method: request.method, location, query, headers, body: body.to_bytes(), once: false };
        let as_get = head.then(|| Call { method: Method::GET, ..call.clone() });
        let (mut parts, body) = self.send(call).await?.into_parts();
        // Apache gives no length for an empty file. Only its body tells that from a page that is made on request.
        if let Some(get) = as_get.filter(|_| parts.status.is_success() && !parts.headers.contains_key(CONTENT_LENGTH)) {
            let whole;
            (parts, whole) = self.send(get).await?.into_parts();
            parts.headers.insert(CONTENT_LENGTH, whole.len().into());
        }
        if let (Some(expected), true) = (&self.expected, parts.status.is_success())
            && body.len() as u64 != expected.length
        {
            let why = format!("{} bytes where {} were asked for", body.len(), expected.length);
            return Err(Error::new(ErrorKind::Unexpected, why).set_temporary());
        }
        // A HEAD names a length and has no body: opendal must not compare the two.
        let size = (!head).then_some(body.len() as u64);
        Ok(Response::from_parts(parts, HttpBody::new(stream::iter(chunks(body)), size)))
    }
}

fn chunks(body: Bytes) -> Option<opendal::Result<Buffer>> {
    (!body.is_empty()).then(|| Ok(Buffer::from(body)))
}

/// How many bytes of body to take: those asked for, if the answer is of the right version and range.
fn check(path: &str, parts: &Parts, expected: &Expected) -> opendal::Result<u64> {
    let metadata = parse_into_metadata(path, &parts.headers)?;
    let got = fingerprint(&metadata);
    if got != strong(&expected.fingerprint) {
        let why = format!("version {got} where {} was asked for", expected.fingerprint);
        return Err(Error::new(ErrorKind::ConditionNotMatch, why));
    }
    let range = match parts.status {
        StatusCode::PARTIAL_CONTENT => parse_content_range(&parts.headers)?.and_then(|r| r.range()),
        // A server without ranges may still answer a read of the whole file.
        _ => Some(0..metadata.content_length()),
    };
    let asked = expected.offset..expected.offset.saturating_add(expected.length);
    if range.as_ref() != Some(&asked) {
        let why = format!("range {range:?} where {asked:?} was asked for");
        return Err(Error::new(ErrorKind::Unexpected, why));
    }
    Ok(expected.length)
}

/// opendal's error, so that the client can add its own kinds to it.
struct Failure(Error);

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Self {
        let kind = match &error {
            HttpError::Tls(_) | HttpError::Request(_) => ErrorKind::Unsupported,
            _ => ErrorKind::Unexpected,
        };
        Self(Error::new(kind, error.to_string()).with_temporary(error.retryable()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, headers: &[(&'static str, &'static str)]) -> Parts {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        response.body(()).unwrap().into_parts().0
    }

    fn judged(status: u16, headers: &[(&'static str, &'static str)]) -> Result<u64, ErrorKind> {
        let expected = Expected { fingerprint: "\"v1\"".into(), offset: 10, length: 5 };
        check("/f", &answer(status, headers), &expected).map_err(|e| e.kind())
    }

    #[test]
    fn only_the_asked_range_of_the_asked_version_passes() {
        let range = ("content-range", "bytes 10-14/100");
        assert_eq!(judged(206, &[("etag", "\"v1\""), range, ("content-length", "5")]), Ok(5));
        assert_eq!(
            judged(206, &[("etag", "\"v2\""), range, ("content-length", "5")]),
            Err(ErrorKind::ConditionNotMatch)
        );
        assert_eq!(judged(206, &[range, ("content-length", "5")]), Err(ErrorKind::ConditionNotMatch));
        for other in ["bytes 0-4/100", "bytes 10-15/100", "bytes 10-13/100"] {
            let headers = [("etag", "\"v1\""), ("content-range", other), ("content-length", "5")];
            assert_eq!(judged(206, &headers), Err(ErrorKind::Unexpected), "{other}");
        }
        // The whole file where a part was asked for.
        assert_eq!(judged(200, &[("etag", "\"v1\""), ("content-length", "100")]), Err(ErrorKind::Unexpected));
    }

    #[test]
    fn a_sealed_name_comes_out_as_it_went_in() {
        for name in ["d/a b", " a ", "a//b", "/a", "a/", "%2F", "a+b?c#d", "a\nb", "\u{a0}x\u{3000}", ".."] {
            // What opendal makes of it.
            let tidied = encode(sealed(name).trim().trim_matches('/'), b"/-_.!~*'()");
            assert_eq!(decode(&opened_value(&tidied).unwrap()).as_deref(), Some(name));
        }
        let query = opened_query("list-type=2&prefix=d%252Fa%2520b&token=%2541").unwrap();
        assert_eq!(query, "list-type=2&prefix=d/a%20b&token=%2541");
        assert!(opened("%zz").is_err());
    }

    #[test]
    fn without_an_etag_length_and_time_name_the_version() {
        let modified = ("last-modified", "Mon, 19 Apr 2021 20:33:00 GMT");
        let of = |headers: &[(&'static str, &'static str)]| {
            fingerprint(&parse_into_metadata("/f", &answer(200, headers).headers).unwrap())
        };
        let whole = of(&[modified, ("content-length", "100")]);
        let part = of(&[modified, ("content-length", "5"), ("content-range", "bytes 10-14/100")]);
        assert_eq!(whole, part);
        assert_ne!(whole, of(&[modified, ("content-length", "101")]));
        assert_eq!((if_match("W/\"a\""), if_match(&whole), if_match("\"a\"")), (None, None, Some("\"a\"".into())));
    }
}
