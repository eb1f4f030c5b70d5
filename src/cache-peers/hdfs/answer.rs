//! One request and the tree in, one answer out. No I/O.
//!
//! GETFILESTATUS, LISTSTATUS, OPEN, CREATE, APPEND, RENAME, DELETE, MKDIRS. What else WebHDFS offers is refused.

use http::header::{CONTENT_LENGTH, CONTENT_TYPE, LOCATION};
use http::{Method, StatusCode};
use serde_json::{Value, json};

use super::tree::{HdfsTree, Node, Refusal};
use crate::base::percent::decode;
use crate::web::answer::{Answer, AnswerBody};

/// Before every path.
const PREFIX: &str = "/webhdfs/v1";

/// A request that can be read.
#[derive(Debug, Clone)]
pub(super) struct Asked<'a> {
    pub(super) method: &'a Method,
    /// In HDFS.
    pub(super) path: String,
    query: &'a str,
    /// What the client calls this host.
    pub(super) host: &'a str,
}

/// What is to be done before there is an answer.
#[derive(Debug)]
pub(super) enum Step {
    Answer(Answer),
    /// Take the body as the content of a new file.
    Create {
        overwrite: bool,
    },
    /// Take the body as the end of a file.
    Append,
}

impl<'a> Asked<'a> {
    pub(super) fn new(method: &'a Method, path: &str, query: &'a str, host: &'a str) -> Option<Self> {
        let path = decode(path.strip_prefix(PREFIX)?)?;
        let path = if path.len() > 1 { path.trim_end_matches('/').to_owned() } else { "/".to_owned() };
        Some(Self { method, path, query, host })
    }

    fn param(&self, name: &str) -> Option<String> {
        let pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.into_iter().find(|(key, _)| *key == name).and_then(|(_, value)| decode(value))
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.param(name)?.parse().ok()
    }

    fn op(&self) -> String {
        self.param("op").unwrap_or_default().to_ascii_uppercase()
    }
}

pub(super) fn said(status: StatusCode, body: &Value) -> Answer {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let headers = vec![(CONTENT_TYPE, "application/json".to_owned()), (CONTENT_LENGTH, body.len().to_string())];
    Answer { status, headers, body: AnswerBody::Text(body) }
}

pub(super) fn refused(why: &Refusal) -> Answer {
    let status = match why.exception {
        "FileNotFoundException" => StatusCode::NOT_FOUND,
        "IllegalArgumentException" | "UnsupportedOperationException" => StatusCode::BAD_REQUEST,
        _ => StatusCode::FORBIDDEN,
    };
    let exception = json!({ "exception": why.exception, "message": why.message });
    said(status, &json!({ "RemoteException": exception }))
}

fn done(yes: bool) -> Answer {
    said(StatusCode::OK, &json!({ "boolean": yes }))
}

fn status(tree: &HdfsTree, name: &str, node: Node) -> Value {
    let (kind, id, file) = match node {
        Node::Dir => ("DIRECTORY", 0, None),
        Node::File(id) => ("FILE", id, tree.by_id(id)),
    };
    json!({
        "pathSuffix": name,
        "type": kind,
        "length": file.map_or(0, |file| file.length),
        "modificationTime": file.map_or(0, |file| file.mtime_ms),
        "fileId": id,
    })
}

/// What the namenode says. Who asks it to write, or to read a file, is sent on to the datanode at `datanode`.
pub(super) fn namenode(tree: &mut HdfsTree, asked: &Asked<'_>, datanode: u16) -> Result<Answer, Refusal> {
    let path = asked.path.as_str();
    let found = |tree: &HdfsTree| {
        tree.node(path).ok_or_else(|| Refusal {
            exception: "FileNotFoundException",
            message: format!("File does not exist: {path}"),
        })
    };
    let op = asked.op();
    Ok(match (asked.method, op.as_str()) {
        (&Method::GET, "GETFILESTATUS") => {
            said(StatusCode::OK, &json!({ "FileStatus": status(tree, "", found(tree)?) }))
        }
        (&Method::GET, "LISTSTATUS") => {
            let all: Vec<Value> = match found(tree)? {
                Node::Dir => tree.entries(path).map(|(name, node)| status(tree, name, node)).collect(),
                file @ Node::File(_) => vec![status(tree, "", file)],
            };
            said(StatusCode::OK, &json!({ "FileStatuses": { "FileStatus": all } }))
        }
        (&Method::PUT, "MKDIRS") => done(tree.make_dirs(path)?),
        (&Method::PUT, "RENAME") => done(tree.rename(path, &asked.param("destination").unwrap_or_default())),
        (&Method::DELETE, "DELETE") => done(tree.delete(path)),
        (&Method::GET, "OPEN") | (&Method::PUT, "CREATE") | (&Method::POST, "APPEND") => {
            match op.as_str() {
                "CREATE" => tree.may_create(path, asked.param("overwrite").as_deref() == Some("true"))?,
                "APPEND" => tree.may_append(path)?,
                _ => drop(found(tree)?),
            }
            let host = asked.host.split(':').next().unwrap_or_default();
            let path = crate::base::percent::encode(path, b"/-_.");
            let to = format!("http://{host}:{datanode}{PREFIX}{path}?{}", asked.query);
            let mut answer = said(StatusCode::TEMPORARY_REDIRECT, &Value::Null);
            answer.headers.push((LOCATION, to));
            answer
        }
        _ => return Err(unknown(&op)),
    })
}

/// What the datanode does.
pub(super) fn datanode(tree: &HdfsTree, asked: &Asked<'_>) -> Result<Step, Refusal> {
    match (asked.method, asked.op().as_str()) {
        (&Method::PUT, "CREATE") => Ok(Step::Create { overwrite: asked.param("overwrite").as_deref() == Some("true") }),
        (&Method::POST, "APPEND") => Ok(Step::Append),
        (&Method::GET, "OPEN") => {
            let path = &asked.path;
            let file = tree.file(path).ok_or_else(|| Refusal {
                exception: "FileNotFoundException",
                message: format!("File does not exist: {path}"),
            })?;
            let offset = asked.number("offset").unwrap_or(0);
            if offset > file.length {
                let message = format!("Offset={offset} out of the range [0, {}); OPEN, path={path}", file.length);
                return Err(Refusal { exception: "IOException", message });
            }
            let length = asked.number("length").unwrap_or(u64::MAX).min(file.length - offset);
            let headers =
                vec![(CONTENT_TYPE, "application/octet-stream".to_owned()), (CONTENT_LENGTH, length.to_string())];
            let body = AnswerBody::Part { content: file.bytes.clone(), offset, length };
            Ok(Step::Answer(Answer { status: StatusCode::OK, headers, body }))
        }
        (_, op) => Err(unknown(op)),
    }
}

fn unknown(op: &str) -> Refusal {
    let message = format!("Invalid value for webhdfs parameter \"op\": {op}");
    Refusal { exception: "IllegalArgumentException", message }
}
