//! The program of an HDFS, its faults and what they did.
//!
//! Faults are drawn from the server process's own stream, so they move no other draw. Each counts its effects.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::header::HOST;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use serde_json::Value;

use super::answer::{Asked, Step, datanode, namenode, refused, said};
use super::tree::{HdfsTree, Refusal};
use crate::base::{Stream, lock};
use crate::rt::chance;
use crate::rt::hyper_io::HyperIo;
use crate::rt::interpose::clock_unread;
use crate::rt::net::{TcpListener, TcpStream};
use crate::rt::task::Scope;
use crate::rt::time::{sleep, wall};
use crate::web::Ratio;
use crate::web::answer::{Answer, AnswerBody};
use crate::web::body::WebBody;

/// `dfs.namenode.http-address` of Hadoop 2.
pub const NAMENODE_PORT: u16 = 50070;
/// `dfs.datanode.http.address` of Hadoop 2.
pub const DATANODE_PORT: u16 = 50075;

/// How it misbehaves. The default is not at all.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct HdfsFaults {
    /// Answers `500 Internal Server Error`.
    pub errors: Ratio,
    /// Breaks the connection in the middle of a file's body.
    pub truncate: Ratio,
    /// Does what a change asks for and breaks the connection without an answer.
    pub lose_answer: Ratio,
    /// Takes half of what is written, and breaks the connection.
    pub halve: Ratio,
    /// Takes so long for what is written.
    pub delay: Duration,
}

/// What it did.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct HdfsCounters {
    /// Requests that arrived.
    pub requests: u64,
    /// Effects of all faults.
    pub spoiled: u64,
}

/// An HDFS: outlives the host that serves it, as its files do.
#[derive(Default)]
pub struct HdfsServer {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    tree: HdfsTree,
    faults: HdfsFaults,
    counters: HdfsCounters,
}

/// Which of the two programs is asked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Namenode,
    Datanode,
}

/// A file that is being written, as long as this is kept.
struct Lease<'a> {
    server: &'a HdfsServer,
    file: u64,
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        lock(&self.server.state).tree.release(self.file);
    }
}

impl HdfsServer {
    /// From now on.
    pub fn set_faults(&self, faults: HdfsFaults) {
        lock(&self.state).faults = faults;
    }

    /// So far.
    pub fn counters(&self) -> HdfsCounters {
        lock(&self.state).counters
    }

    /// Looks at or changes the files.
    pub fn with_tree<R>(&self, f: impl FnOnce(&mut HdfsTree) -> R) -> R {
        f(&mut lock(&self.state).tree)
    }

    /// The program: both nodes, on a host's address, until its process dies.
    ///
    /// # Errors
    /// Those of binding and accepting.
    pub async fn run(self: Arc<Self>, ip: std::net::IpAddr) -> io::Result<()> {
        let chance = Arc::new(Mutex::new(chance::stream("hdfs")));
        let scope = Scope::new();
        let mut servers = Vec::new();
        for (port, part) in [(NAMENODE_PORT, Part::Namenode), (DATANODE_PORT, Part::Datanode)] {
            let listener = TcpListener::bind(SocketAddr::new(ip, port)).await?;
            servers.push(scope.spawn("hdfs-accept", self.clone().accept(listener, part, chance.clone())));
        }
        for server in servers {
            server.await.map_err(io::Error::other)??;
        }
        Ok(())
    }

    async fn accept(self: Arc<Self>, port: TcpListener, part: Part, chance: Arc<Mutex<Stream>>) -> io::Result<()> {
        let connections = Scope::new();
        loop {
            let (stream, _) = port.accept().await?;
            connections.spawn("hdfs-connection", self.clone().connection(stream, part, chance.clone()));
        }
    }

    async fn connection(self: Arc<Self>, stream: TcpStream, part: Part, chance: Arc<Mutex<Stream>>) {
        let service = service_fn(|request| self.clone().respond(request, part, chance.clone()));
        let mut http = http1::Builder::new();
        // hyper reads the machine's clock for both of these.
        http.auto_date_header(false).header_read_timeout(None);
        // For the date, hyper looks at the clock in every poll even so.
        if let Err(error) = clock_unread(http.serve_connection(HyperIo::new(stream), service)).await {
            tracing::debug!(%error, "hdfs connection ended");
        }
    }

    /// An error breaks the connection without an answer.
    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        part: Part,
        chance: Arc<Mutex<Stream>>,
    ) -> io::Result<Response<WebBody>> {
        crate::requests::trace(&request);
        let fault = self.arrived(&mut lock(&chance));
        let (parts, body) = request.into_parts();
        let host = parts.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let asked = Asked::new(&parts.method, parts.uri.path(), parts.uri.query().unwrap_or_default(), host);
        let answer = match asked {
            _ if fault.error => {
                self.spoil();
                said(StatusCode::INTERNAL_SERVER_ERROR, &Value::Null)
            }
            None => said(StatusCode::NOT_FOUND, &Value::Null),
            Some(asked) => self.answer(&asked, part, body, fault).await?.unwrap_or_else(|why| refused(&why)),
        };
        let cut = match answer.body {
            AnswerBody::Part { length, .. } if fault.truncate && length > 0 => {
                self.spoil();
                Some(fault.at % length)
            }
            _ => None,
        };
        let mut response = Response::new(WebBody::new(answer.body, cut));
        *response.status_mut() = answer.status;
        for (name, value) in answer.headers {
            if let Ok(value) = value.parse() {
                response.headers_mut().append(name, value);
            }
        }
        Ok(response)
    }

    async fn answer(
        &self,
        asked: &Asked<'_>,
        part: Part,
        body: Incoming,
        fault: Drawn,
    ) -> io::Result<Result<Answer, Refusal>> {
        let changes = asked.method != http::Method::GET;
        let answer = if part == Part::Namenode {
            let answer = namenode(&mut lock(&self.state).tree, asked, DATANODE_PORT);
            // Whoever is sent on has changed nothing yet.
            if !matches!(&answer, Ok(answer) if answer.status == StatusCode::OK) {
                return Ok(answer);
            }
            answer
        } else {
            let step = datanode(&lock(&self.state).tree, asked);
            match step {
                Ok(Step::Answer(answer)) => Ok(answer),
                Ok(write) => match self.write(asked, write, body, fault).await? {
                    Ok(status) => Ok(said(status, &Value::Null)),
                    Err(why) => return Ok(Err(why)),
                },
                Err(why) => return Ok(Err(why)),
            }
        };
        if changes && fault.lose {
            self.spoil();
            return Err(io::Error::other("the fault plan loses this answer"));
        }
        Ok(answer)
    }

    /// Takes a body as it comes: what has arrived before the connection breaks is in the file.
    async fn write(
        &self,
        asked: &Asked<'_>,
        step: Step,
        mut body: Incoming,
        fault: Drawn,
    ) -> io::Result<Result<StatusCode, Refusal>> {
        let now_ms = wall().as_millis() as u64;
        let begun = {
            let tree = &mut lock(&self.state).tree;
            match step {
                Step::Create { overwrite } => tree.create(&asked.path, overwrite, now_ms),
                _ => tree.lease(&asked.path),
            }
        };
        let lease = match begun {
            Ok(file) => Lease { server: self, file },
            Err(why) => return Ok(Err(why)),
        };
        // The file is taken, and the disks take their time.
        if !fault.delay.is_zero() {
            self.spoil();
            sleep(fault.delay).await;
        }
        while let Some(frame) = body.frame().await {
            let Ok(data) = frame.map_err(io::Error::other)?.into_data() else { continue };
            let taken = if fault.halve { data.len() / 2 } else { data.len() };
            if let Err(why) = lock(&self.state).tree.extend(lease.file, &data[..taken], now_ms) {
                return Ok(Err(why));
            }
            if fault.halve {
                self.spoil();
                return Err(io::Error::other("the fault plan breaks this write"));
            }
        }
        Ok(Ok(if matches!(step, Step::Create { .. }) { StatusCode::CREATED } else { StatusCode::OK }))
    }

    fn spoil(&self) {
        lock(&self.state).counters.spoiled += 1;
    }

    fn arrived(&self, chance: &mut Stream) -> Drawn {
        let mut state = lock(&self.state);
        let faults = state.faults;
        state.counters.requests += 1;
        let mut drawn = |odds: Ratio| chance.ratio(odds.num, odds.den);
        let (error, truncate) = (drawn(faults.errors), drawn(faults.truncate));
        let (lose, halve) = (drawn(faults.lose_answer), drawn(faults.halve));
        Drawn { delay: faults.delay, error, truncate, lose, halve, at: chance.bits() }
    }
}

/// What is wrong with one answer.
#[derive(Clone, Copy)]
struct Drawn {
    delay: Duration,
    error: bool,
    truncate: bool,
    lose: bool,
    halve: bool,
    at: u64,
}
