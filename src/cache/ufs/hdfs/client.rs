//! The operations of WebHDFS that are needed here, one request each, or two where a datanode does the work.
//!
//! Nothing is tried again: what became of a change that was not answered is for the caller to find out.

use bytes::Bytes;
use http::header::LOCATION;
use http::{Method, Response, StatusCode};
use serde::Deserialize;

use super::HdfsUrl;
use crate::base::percent::encode;
use crate::rt::time::{Duration, timeout};
use crate::ufs::http::{Call, HttpClient, HttpError};
use crate::ufs::location::Location;

/// As whom files are made where nobody asks for more than a name.
const USER: &str = "tachyon";
/// Longest answer that is no file, in bytes.
const ANSWER_MAX: u64 = 16 << 20;
/// For one operation. `ipc.client.connect.timeout`'s 20 s are more than a client of ours would wait.
const TIMEOUT: Duration = Duration::from_secs(10);
/// More for each byte that is sent: a checkpoint is long.
const TIMEOUT_PER_BYTE: Duration = Duration::from_micros(1);

/// Why an operation did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HdfsError {
    /// HDFS refuses. Only a datanode may have written a part before it did.
    #[error("{exception}: {message}")]
    Refused {
        /// Java's name of it, without its package.
        exception: String,
        /// What it says.
        message: String,
    },
    /// There was no answer, or half of one: what was asked for may have been done, or a part of it.
    #[error("no answer from HDFS: {0}")]
    Silent(String),
}

impl HdfsError {
    /// Whether there is no such file.
    pub fn is_missing(&self) -> bool {
        self.is("FileNotFoundException")
    }

    /// Whether somebody else writes the file, or did until a moment ago.
    pub fn is_leased(&self) -> bool {
        // HttpFS wraps it in another exception, whose message names it.
        let says = |text: &str| matches!(self, Self::Refused { message, .. } if message.contains(text));
        self.is("AlreadyBeingCreatedException")
            || self.is("RecoveryInProgressException")
            || self.is("RemoteException") && (says("lease") || says("already being created"))
    }

    fn is(&self, name: &str) -> bool {
        matches!(self, Self::Refused { exception, .. } if exception == name)
    }
}

impl From<HttpError> for HdfsError {
    fn from(error: HttpError) -> Self {
        Self::Silent(error.to_string())
    }
}

/// What the namenode tells of a file or directory.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HdfsFile {
    /// Its name; empty for what was asked for itself.
    #[serde(rename = "pathSuffix")]
    pub name: String,
    /// Bytes.
    pub length: u64,
    #[serde(rename = "type")]
    kind: String,
    /// Milliseconds since the epoch.
    pub modification_time: u64,
    /// No other file ever had it. Hadoop 1 does not tell.
    #[serde(default)]
    pub file_id: u64,
}

impl HdfsFile {
    /// Whether it is a directory.
    pub fn is_dir(&self) -> bool {
        self.kind == "DIRECTORY"
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RemoteException {
    remote_exception: Exception,
}

#[derive(Deserialize)]
struct Exception {
    exception: String,
    #[serde(default)]
    message: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Status {
    file_status: HdfsFile,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    file_statuses: Files,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Files {
    file_status: Vec<HdfsFile>,
}

#[derive(Deserialize)]
struct Done {
    boolean: bool,
}

/// A client of any HDFS.
pub struct Hdfs {
    http: HttpClient,
}

impl Default for Hdfs {
    fn default() -> Self {
        Self { http: HttpClient::new(false) }
    }
}

impl Hdfs {
    /// One file or directory.
    ///
    /// # Errors
    /// [`HdfsError`], here and below.
    pub async fn status(&self, url: &HdfsUrl) -> Result<HdfsFile, HdfsError> {
        let found: Status = read(&self.ask(Method::GET, url, "GETFILESTATUS", ANSWER_MAX).await?)?;
        Ok(found.file_status)
    }

    /// The entries of a directory.
    pub async fn list(&self, dir: &HdfsUrl) -> Result<Vec<HdfsFile>, HdfsError> {
        let found: Listing = read(&self.ask(Method::GET, dir, "LISTSTATUS", ANSWER_MAX).await?)?;
        Ok(found.file_statuses.file_status)
    }

    /// Up to `length` bytes from `offset` on.
    pub async fn read(&self, url: &HdfsUrl, offset: u64, length: u64) -> Result<Bytes, HdfsError> {
        let op = format!("OPEN&offset={offset}&length={length}");
        self.redirected(Method::GET, url, &op, Bytes::new(), length.max(ANSWER_MAX)).await
    }

    /// Makes a file. Gives whether there was none.
    pub async fn create(&self, url: &HdfsUrl, content: Bytes) -> Result<bool, HdfsError> {
        match self.redirected(Method::PUT, url, "CREATE&overwrite=false", content, ANSWER_MAX).await {
            Ok(_) => Ok(true),
            Err(error) if error.is("FileAlreadyExistsException") => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Appends to a file. Nobody else can write it meanwhile.
    pub async fn append(&self, url: &HdfsUrl, content: Bytes) -> Result<(), HdfsError> {
        self.redirected(Method::POST, url, "APPEND", content, ANSWER_MAX).await.map(drop)
    }

    /// Renames a file or directory. Gives whether it did: not if there is something with the new name, or nothing with the old.
    pub async fn rename(&self, from: &HdfsUrl, to: &HdfsUrl) -> Result<bool, HdfsError> {
        let op = format!("RENAME&destination={}", encode(to.path(), b"/-_."));
        self.done(Method::PUT, from, &op).await
    }

    /// Removes a file, or a directory and all below. Gives whether there was one.
    pub async fn delete(&self, url: &HdfsUrl) -> Result<bool, HdfsError> {
        self.done(Method::DELETE, url, "DELETE&recursive=true").await
    }

    /// Makes a directory, and those above it.
    pub async fn make_dirs(&self, url: &HdfsUrl) -> Result<bool, HdfsError> {
        self.done(Method::PUT, url, "MKDIRS").await
    }

    async fn done(&self, method: Method, url: &HdfsUrl, op: &str) -> Result<bool, HdfsError> {
        let done: Done = read(&self.ask(method, url, op, ANSWER_MAX).await?)?;
        Ok(done.boolean)
    }

    /// What the namenode answers by itself.
    async fn ask(&self, method: Method, url: &HdfsUrl, op: &str, limit: u64) -> Result<Bytes, HdfsError> {
        let once = method != Method::GET;
        let answer =
            self.send(Call { query: Some(query(op)), once, ..Call::new(method, url.location()) }, limit).await?;
        judged(answer).map(Response::into_body)
    }

    /// What a datanode does: the namenode says which, and only it is sent the content.
    async fn redirected(
        &self,
        method: Method,
        url: &HdfsUrl,
        op: &str,
        content: Bytes,
        limit: u64,
    ) -> Result<Bytes, HdfsError> {
        let ask = Call { query: Some(query(op)), ..Call::new(method.clone(), url.location()) };
        let answer = self.send(ask, ANSWER_MAX).await?;
        if answer.status() != StatusCode::TEMPORARY_REDIRECT {
            // A file that is empty has no datanode, and a namenode that refuses names none.
            let body = judged(answer)?.into_body();
            let unsent = || HdfsError::Silent("the namenode named no datanode, so nothing was written".into());
            return if method == Method::GET { Ok(body) } else { Err(unsent()) };
        }
        let to = answer.headers().get(LOCATION).and_then(|to| to.to_str().ok()).unwrap_or_default();
        let (place, query) = to.split_once('?').unwrap_or((to, ""));
        let place: Location = place.parse().map_err(|error| HdfsError::Silent(format!("no datanode: {error}")))?;
        let once = method != Method::GET;
        let call = Call { query: Some(query.to_owned()), body: content, once, ..Call::new(method, place) };
        judged(self.send(call, limit).await?).map(Response::into_body)
    }

    async fn send(&self, call: Call, limit: u64) -> Result<Response<Bytes>, HdfsError> {
        let patience = TIMEOUT + TIMEOUT_PER_BYTE * u32::try_from(call.body.len()).unwrap_or(u32::MAX);
        let sent = self.http.send::<HdfsError>(call, |_| Ok(limit));
        timeout(patience, sent).await.unwrap_or_else(|_| Err(HdfsError::Silent("it takes too long".into())))
    }
}

fn query(op: &str) -> String {
    format!("op={op}&user.name={USER}")
}

/// The answer, if it is a good one.
fn judged(answer: Response<Bytes>) -> Result<Response<Bytes>, HdfsError> {
    if answer.status().is_success() {
        return Ok(answer);
    }
    match serde_json::from_slice::<RemoteException>(answer.body()) {
        // What is busy or failing itself tells nothing of the file.
        Ok(said) if !matches!(said.remote_exception.exception.as_str(), "StandbyException" | "SafeModeException") => {
            let Exception { exception, message } = said.remote_exception;
            Err(HdfsError::Refused { exception, message })
        }
        _ => Err(HdfsError::Silent(answer.status().to_string())),
    }
}

fn read<'a, T: Deserialize<'a>>(answer: &'a Bytes) -> Result<T, HdfsError> {
    serde_json::from_slice(answer).map_err(|error| HdfsError::Silent(format!("an answer that cannot be read: {error}")))
}
