//! Signs requests for object stores.
//!
//! opendal would, but takes the time from the operating system; here it is the host's wall clock, as the seam tells it.
//! When a store refuses that time, later requests are signed by the store's clock.
//! Keys go into the digest and nowhere else.

use std::collections::BTreeMap;
use std::iter::successors;
use std::sync::{Arc, Mutex, OnceLock};

use http::header::{AUTHORIZATION, DATE, HOST, HeaderName};
use http::{HeaderMap, HeaderValue};
use opendal::raw::Timestamp;

use super::access::Access;
use super::http::Call;
use crate::base::sigv4::{ALGORITHM, Signed, amz_date, payload_hash};
use crate::base::{Secret, lock};
use crate::rt::time;

const AMZ_DATE: HeaderName = HeaderName::from_static("x-amz-date");
const AMZ_TOKEN: HeaderName = HeaderName::from_static("x-amz-security-token");
const AMZ_CONTENT: HeaderName = HeaderName::from_static("x-amz-content-sha256");

/// A store that refuses a request whose date is further off than this may have refused that date. S3 allows 15 minutes.
const SKEW_SUSPECT_S: u64 = 5 * 60;

/// How far each store's clock is ahead of this host's, in seconds. It is known only for stores that have refused a date.
#[derive(Default)]
pub(super) struct StoreClocks(Mutex<BTreeMap<String, i64>>);

impl StoreClocks {
    /// The time at this store, in seconds since the epoch.
    pub fn now_s(&self, host: &str) -> u64 {
        let ahead = lock(&self.0).get(host).copied().unwrap_or_default();
        time::wall().as_secs().saturating_add_signed(ahead)
    }

    /// Learns the store's time from a refusal. Returns whether the request should be signed again.
    pub fn correct(&self, host: &str, signed_s: u64, refusal: &HeaderMap) -> bool {
        let Some(store_s) = date_s(refusal) else { return false };
        if store_s.abs_diff(signed_s) <= SKEW_SUSPECT_S {
            return false;
        }

        let ahead_s = store_s.cast_signed().saturating_sub_unsigned(time::wall().as_secs());
        tracing::warn!(host, ahead_s, "the store refused a request with another time; signing by its clock");
        lock(&self.0).insert(host.to_owned(), ahead_s);
        true
    }
}

fn date_s(headers: &HeaderMap) -> Option<u64> {
    let date = Timestamp::parse_rfc2822(headers.get(DATE)?.to_str().ok()?).ok()?;
    date.into_inner().as_second().try_into().ok()
}

/// The keys that have replaced a mount's since it was learnt. A long upload goes on with the newest, so that the old one can be revoked.
#[derive(Default)]
pub(super) struct LaterKeys(OnceLock<(Arc<Access>, Option<Secret>, Arc<Self>)>);

impl LaterKeys {
    /// `later` are those that will replace this key in turn.
    pub fn add(&self, access: Arc<Access>, token: Option<Secret>, later: Arc<Self>) {
        self.0.get_or_init(|| (access, token, later));
    }

    /// Each with its session token, the newest last.
    pub fn iter(&self) -> impl Iterator<Item = (&Access, Option<&Secret>)> {
        successors(self.0.get(), |(.., later)| later.0.get()).map(|(access, token, _)| (&**access, token.as_ref()))
    }
}

/// Adds date, digest and signature to a request.
pub(super) fn sign(call: &mut Call, access: &Access, token: Option<&Secret>, now_s: u64) {
    if access.key_id.expose().is_empty() {
        return;
    }
    if let Some(token) = token {
        put(&mut call.headers, AMZ_TOKEN, token.expose(), true);
    }
    let date = amz_date(now_s);
    let payload = payload_hash(&call.body);
    put(&mut call.headers, AMZ_DATE, &date, false);
    put(&mut call.headers, AMZ_CONTENT, &payload, false);
    let host = call.host();
    let mut headers = vec![(HOST.as_str(), host.as_str())];
    let amazon = call.headers.iter().filter(|(name, _)| name.as_str().starts_with("x-amz-"));
    headers.extend(amazon.filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?))));
    headers.sort_unstable();
    let signed = Signed {
        method: call.method.as_str(),
        path: &call.location.path,
        query: call.query.as_deref().unwrap_or_default(),
        headers: &headers,
        payload: &payload,
        date: &date,
        region: &access.region,
    };
    let authorization = format!(
        "{ALGORITHM} Credential={}/{},SignedHeaders={},Signature={}",
        access.key_id.expose(),
        signed.scope(),
        signed.header_names(),
        signed.signature(&access.key)
    );
    put(&mut call.headers, AUTHORIZATION, &authorization, true);
}

/// A key with characters that no header may have is left out: the server will refuse what it does not find signed.
fn put(headers: &mut HeaderMap, name: HeaderName, value: &str, sensitive: bool) {
    if let Ok(mut value) = HeaderValue::from_str(value) {
        value.set_sensitive(sensitive);
        headers.insert(name, value);
    }
}
