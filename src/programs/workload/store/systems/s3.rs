//! A bucket of a server that speaks S3, with requests in the path style.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use http::Response;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use stormglass_lab::base::time::civil;
use stormglass_lab::rt::time::wall;

use super::{Session, Target, hmac_sha256, sha256};
use crate::workload::store::configuration::{Configuration, Login};
use crate::workload::store::promise::{Order, Promise, Trigger};
use crate::workload::wire::{Error, Http, Result, body_of, read_patiently};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// The variables with the access key and the secret key.
const KEYS: [[&str; 2]; 5] = [
    ["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"],
    ["MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"],
    ["RUSTFS_ACCESS_KEY", "RUSTFS_SECRET_KEY"],
    ["GARAGE_DEFAULT_ACCESS_KEY", "GARAGE_DEFAULT_SECRET_KEY"],
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
];
/// Both keys of a MinIO that has none set.
const MINIO_DEFAULT: &str = "minioadmin";
/// A server's own limit is 1,000, which few runs would reach.
const KEYS_PER_PAGE: usize = 100;
/// The codes of a wrong region, and of a name that no bucket may have.
const WRONG_SETTINGS: [&str; 4] =
    ["AuthorizationHeaderMalformed", "InvalidRegion", "InvalidLocationConstraint", "InvalidBucketName"];

pub struct Bucket {
    http: Http,
    login: Login,
    region: String,
    name: String,
    prefix: String,
    /// By how many seconds the server's clock is ahead. AWS's SDKs correct their signatures for that too.
    skew: i64,
}

pub fn logins(configuration: &Configuration) -> Vec<Login> {
    let of_variables = |[user, password]: [&str; 2]| {
        Some(Login::new(&configuration.variable(&[user])?, configuration.variable(&[password])))
    };

    vec![match KEYS.into_iter().find_map(of_variables) {
        Some(login) => login,
        None if configuration.program().ends_with("minio") => Login::new(MINIO_DEFAULT, Some(MINIO_DEFAULT.into())),
        None => Login::default(),
    }]
}

/// The texts of the elements with this name. The workload's own keys need no escaping.
fn elements<'a>(xml: &'a str, name: &str) -> Vec<&'a str> {
    xml.split(&format!("<{name}>")).skip(1).filter_map(|rest| rest.split('<').next()).collect()
}

/// The server's clock, in seconds since 1970.
fn clock_of(response: &Response<String>) -> Option<u64> {
    let time = httpdate::parse_http_date(response.headers().get("date")?.to_str().ok()?).ok()?;
    Some(time.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs())
}

/// The XML of an error has the IDs of the request and the host, so only its code is kept.
fn success(response: Response<String>) -> Result<String> {
    if response.status().is_success() {
        return body_of(response);
    }

    let response = response.map(|body| elements(&body, "Code").concat());
    if WRONG_SETTINGS.contains(&response.body().as_str()) {
        return Err(Error::Misconfigured(format!("{}; check the `region` and the `bucket`", response.body())));
    }
    body_of(response)
}

/// The token of the page after this one. S3 may answer 200 and then send an error, or break off.
fn next_token(page: &str) -> Result<Option<String>> {
    let root = page.split('<').skip(1).find(|tag| !tag.starts_with(['?', '!'])).unwrap_or_default();
    let root = root.split(|character: char| character.is_whitespace() || character == '>').next().unwrap_or_default();
    if root == "Error" || !page.trim_end().ends_with(&format!("</{root}>")) {
        return Err(Error::failed("the listing is incomplete"));
    }

    let mut token = elements(page, "NextContinuationToken").concat();
    if token.is_empty() || elements(page, "IsTruncated") == ["false"] {
        return Ok(None);
    }

    // A token may have any characters. Go's encoder writes quotes as numbers.
    for (entity, character) in [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ] {
        token = token.replace(entity, character);
    }
    Ok(Some(token))
}

/// By the manual of Garage's configuration file.
fn promise_of_garage(configuration: &Configuration) -> Promise {
    // Before version 1, one setting had both parts, as in `3-degraded`.
    let older = configuration.setting(&["replication_mode"]).unwrap_or_default();
    let (older_factor, older_mode) = older.split_once('-').unwrap_or((&older, ""));
    let factor = configuration.setting(&["replication_factor"]).unwrap_or_else(|| older_factor.into());
    let mode = configuration.setting(&["consistency_mode"]).unwrap_or_else(|| older_mode.into());

    // Even with quorums that overlap, an object is no linearizable register.
    let copies = factor.parse::<u32>().unwrap_or(1);
    let may_be_stale = mode == "degraded" && copies > 2 || mode == "dangerous" && copies > 1;
    let mut promise = Promise::new(if may_be_stale { Order::None } else { Order::ReadAfterWrite });

    for name in ["metadata_fsync", "data_fsync"] {
        if configuration.setting(&[name]).as_deref() != Some("true") {
            promise.allow(&format!("`{name} = false`"), Trigger::PowerLoss, None);
        }
    }

    // Even that setting leaves the last commit of LMDB unsynced until the next one, which Garage's background work makes
    // at once. SQLite syncs only at its checkpoints.
    if configuration.setting(&["metadata_fsync"]).as_deref() == Some("true") {
        let engine = configuration.setting(&["db_engine"]).unwrap_or_else(|| "lmdb".into());
        let window = (!engine.starts_with("sqlite")).then_some(Duration::from_secs(1));
        promise.allow(&format!("`db_engine = {engine}`"), Trigger::PowerLoss, window);
    }
    promise
}

impl Bucket {
    pub fn new(target: &Target<'_>) -> Self {
        let of_variable = target.configuration.variable(&["MINIO_REGION", "MINIO_SITE_REGION", "MINIO_REGION_NAME"]);
        let region = of_variable.or_else(|| target.configuration.setting(&["s3_region"]));

        Self {
            http: Http::new(target.endpoint),
            login: target.login.clone(),
            region: target.settings.region.clone().or(region).unwrap_or_else(|| "us-east-1".into()),
            name: target.login.database.as_deref().unwrap_or(target.space).into(),
            prefix: format!("{}-", target.space),
            skew: 0,
        }
    }

    /// Signature Version 4. The parameters of the query are in alphabetical order.
    fn signed_headers(&self, method: &str, path: &str, query: &str, body: &str) -> Vec<(&'static str, String)> {
        const SIGNED: &str = "host;x-amz-content-sha256;x-amz-date";
        let Some(secret) = &self.login.password else { return Vec::new() };

        let now = wall().as_secs().saturating_add_signed(self.skew);
        let (year, month, day) = civil(now / 86400);
        let date = format!("{year}{month:02}{day:02}");
        let time = format!("{date}T{:02}{:02}{:02}Z", now / 3600 % 24, now / 60 % 60, now % 60);

        let content = hex::encode(sha256(body.as_bytes()));
        let values = [self.http.endpoint.address.to_string(), content.clone(), time.clone()];
        let mut headers = Vec::from_iter(SIGNED.split(';').zip(values));
        let lines: String = headers.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
        let request = hex::encode(sha256([method, path, query, &lines, SIGNED, &content].join("\n").as_bytes()));

        let scope = format!("{date}/{}/s3/aws4_request", self.region);
        let mut key = format!("AWS4{secret}").into_bytes();
        for part in scope.split('/') {
            key = hmac_sha256(&key, part);
        }
        let signature = hex::encode(hmac_sha256(&key, &format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{request}")));

        let credential = format!("Credential={}/{scope}", self.login.user);
        headers.push((
            "authorization",
            format!("AWS4-HMAC-SHA256 {credential}, SignedHeaders={SIGNED}, Signature={signature}"),
        ));
        headers
    }

    async fn request_once(&mut self, method: &str, path: &str, query: &str, body: &str) -> Result<Response<String>> {
        let headers = self.signed_headers(method, path, query, body);
        let target = if query.is_empty() { path.into() } else { format!("{path}?{query}") };
        let response = self.http.request(method, &target, &headers, body.into()).await?;

        if let Some(seconds) = clock_of(&response) {
            self.skew = seconds as i64 - wall().as_secs() as i64;
        }
        Ok(response)
    }

    /// Without a key, the request is for the bucket.
    async fn request(&mut self, method: &str, key: Option<&str>, query: &str, body: &str) -> Result<Response<String>> {
        const TOLERATED_SKEW: u64 = 60;

        let path = format!("/{}{}", self.name, key.map(|key| format!("/{}{key}", self.prefix)).unwrap_or_default());
        let assumed_skew = self.skew;
        let response = self.request_once(method, &path, query, body).await?;

        // A request with a wrong signature has changed nothing, so it may be repeated.
        if matches!(response.status().as_u16(), 400 | 403) && self.skew.abs_diff(assumed_skew) > TOLERATED_SKEW {
            return self.request_once(method, &path, query, body).await;
        }
        Ok(response)
    }

    /// The size of each object.
    async fn list(&mut self) -> Result<BTreeMap<String, String>> {
        let mut keys = BTreeMap::new();
        let mut tokens = BTreeSet::new();
        let mut continuation = String::new();

        loop {
            let query = format!("{continuation}list-type=2&max-keys={KEYS_PER_PAGE}&prefix={}", self.prefix);
            let page = read_patiently(async || success(self.request("GET", None, &query, "").await?)).await?;
            let token = next_token(&page)?;

            for (name, size) in elements(&page, "Key").into_iter().zip(elements(&page, "Size")) {
                if keys.insert(name.trim_start_matches(&self.prefix).into(), size.into()).is_some() {
                    return Err(Error::Inconsistent(format!("the listing repeats the object `{name}`")));
                }
            }

            let Some(token) = token else { return Ok(keys) };
            continuation = format!("continuation-token={}&", utf8_percent_encode(&token, RESERVED));
            if !tokens.insert(token) {
                return Err(Error::Inconsistent("the listing repeats a continuation token".into()));
            }
        }
    }
}

#[async_trait(?Send)]
impl Session for Bucket {
    async fn promise(&mut self, configuration: &Configuration) -> Result<Promise> {
        if configuration.program().ends_with("garage") {
            return Ok(promise_of_garage(configuration));
        }

        let mut promise = Promise::new(Order::Linearizable);
        promise.rest_on("the contract of S3");
        Ok(promise)
    }

    async fn prepare(&mut self) -> Result {
        if self.request("HEAD", None, "", "").await?.status().is_success() {
            return Ok(());
        }

        // AWS needs the region in the body, unless that is us-east-1. Other servers may refuse it there.
        let mut response = self.request("PUT", None, "", "").await?;
        if elements(response.body(), "Code") == ["IllegalLocationConstraintException"] {
            let constraint = format!("<LocationConstraint>{}</LocationConstraint>", self.region);
            let body = format!("<CreateBucketConfiguration>{constraint}</CreateBucketConfiguration>");
            response = self.request("PUT", None, "", &body).await?;
        }

        // The first request can fail for a bucket that exists.
        if elements(response.body(), "Code") == ["BucketAlreadyOwnedByYou"] {
            return Ok(());
        }
        success(response).map(drop)
    }

    async fn put(&mut self, key: &str, value: &str) -> Result {
        success(self.request("PUT", Some(key), "", value).await?).map(drop)
    }

    async fn get(&mut self, key: &str) -> Result<Option<String>> {
        let response = self.request("GET", Some(key), "", "").await?;
        if response.status() == 404 { Ok(None) } else { success(response).map(Some) }
    }

    async fn delete(&mut self, key: &str) -> Result {
        success(self.request("DELETE", Some(key), "", "").await?).map(drop)
    }

    async fn scan(&mut self, known: &[String]) -> Result<Vec<(String, String)>> {
        let listed = self.list().await?;

        let mut pairs = Vec::new();
        for key in BTreeSet::from_iter(listed.keys().chain(known)) {
            let wrong = |how: &str| Err(Error::Inconsistent(format!("the listing {how} object `{key}`")));

            match (read_patiently(async || self.get(key).await).await?, listed.get(key)) {
                (Some(value), Some(size)) if size.parse() == Ok(value.len()) => pairs.push((key.clone(), value)),
                (Some(_), Some(_)) => return wrong("has a wrong size for the"),
                (Some(_), None) => return wrong("lacks the"),
                (None, Some(_)) => return wrong("has the missing"),
                (None, None) => {}
            }
        }
        Ok(pairs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_says_whether_another_follows() {
        let page = |is_truncated: bool| {
            format!(
                "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"s3\"><IsTruncated>{is_truncated}</IsTruncated>\
                 <NextContinuationToken>a&amp;lt;&#34;</NextContinuationToken></ListBucketResult>\n"
            )
        };

        assert_eq!(next_token(&page(true)), Ok(Some("a&lt;\"".into())));
        assert_eq!(next_token(&page(false)), Ok(None));
        for broken in [&page(false)[..90], "<Error><Code>InternalError</Code></Error>", ""] {
            assert!(next_token(broken).is_err(), "{broken}");
        }
    }

    #[test]
    fn the_reads_of_garage_follow_its_table_of_quorums() {
        for (file, order) in [
            ("replication_factor = 3", Order::ReadAfterWrite),
            ("replication_factor = 2\nconsistency_mode = \"degraded\"", Order::ReadAfterWrite),
            ("replication_factor = 3\nconsistency_mode = \"degraded\"", Order::None),
            ("replication_factor = 2\nconsistency_mode = \"dangerous\"", Order::None),
            ("replication_mode = \"3-degraded\"", Order::None),
            ("replication_mode = \"none\"", Order::ReadAfterWrite),
        ] {
            assert_eq!(promise_of_garage(&Configuration::of_texts(file, "garage", &[])).order, order, "{file}");
        }
    }
}
