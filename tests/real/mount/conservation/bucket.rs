//! Under-stores in a bucket of MinIO.
//!
//! The server speaks plain HTTP on loopback, and its bucket is open to all, so the test needs no client of S3. Each cache reaches it
//! through a proxy of its own, which an outage closes.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tempfile::TempDir;

use super::cluster::Ports;
use super::steps::Rewrite;
use super::store::{Store, StoredFile};
use crate::up::{stdout, until};

const BUCKET: &str = "conservation";
const USER: &str = "stormglass";
const PASSWORD: &str = "for-this-test-only";
const OPEN_TO_ALL: &str = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["*"]},
    "Action": ["s3:*"], "Resource": ["arn:aws:s3:::conservation", "arn:aws:s3:::conservation/*"]}]}"#;

pub struct Minio {
    process: Child,
    address: SocketAddr,
    prefixes: AtomicU64,
    _ports: Ports,
    _data: TempDir,
}

impl Minio {
    pub fn start() -> Self {
        let data = tempfile::tempdir().unwrap();
        let ports = Ports::reserve();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, ports.first));

        let mut server = Command::new("minio");
        server.args(["server", "--quiet", "--address", &address.to_string()]).arg(data.path());
        server.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", PASSWORD)]);
        server.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]);
        let process = server.stdout(Stdio::null()).spawn();
        let process = process.expect("*** NOT RUN: this test needs MinIO; run it through .ci/lib/servers");
        let minio = Self { process, address, prefixes: AtomicU64::new(0), _ports: ports, _data: data };

        until("MinIO", || request(address, "GET", "/minio/health/cluster", &[]).ok());
        for (query, body) in [("", ""), ("?policy=", OPEN_TO_ALL)] {
            let mut curl = Command::new("curl");
            curl.args(["-fsS", "--noproxy", "*", "--retry", "10", "-X", "PUT", "--data-binary", body]);
            curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "-H", "x-amz-content-sha256:UNSIGNED-PAYLOAD"]);
            stdout(curl.args(["-u", &format!("{USER}:{PASSWORD}"), &format!("http://{address}/{BUCKET}{query}")]));
        }
        minio
    }

    /// An empty part of the bucket.
    pub(super) fn new_store(&self) -> Bucket {
        let prefix = format!("sequence-{}", self.prefixes.fetch_add(1, Ordering::Relaxed));
        Bucket { server: self.address, prefix, proxy: Proxy::start(self.address) }
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        let _may_have_ended = self.process.kill();
        self.process.wait().unwrap();
    }
}

/// The body of a successful answer.
fn request(server: SocketAddr, method: &str, path: &str, body: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server)?;
    let head = format!("{method} {path} HTTP/1.0\r\nHost: {server}\r\nContent-Length: {}\r\n\r\n", body.len());
    stream.write_all(&[head.as_bytes(), body].concat())?;

    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    let head_length = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n");
    match (answer.get("HTTP/1.0 ".len()..), head_length) {
        (Some([b'2', ..]), Some(length)) => Ok(answer.split_off(length + 4)),
        (Some([b'4', b'0', b'4', ..]), _) => Err(io::ErrorKind::NotFound.into()),
        _ => Err(io::Error::other(String::from_utf8_lossy(&answer))),
    }
}

pub struct Bucket {
    server: SocketAddr,
    prefix: String,
    proxy: Proxy,
}

impl Bucket {
    fn on_object(&self, method: &str, key: &str, body: &[u8]) -> io::Result<Vec<u8>> {
        request(self.server, method, &format!("/{BUCKET}/{}/{key}", self.prefix), body)
    }

    /// The keys at or below `top`, with the markers of directories.
    fn keys(&self, top: &str) -> Vec<String> {
        let query = format!("/{BUCKET}?list-type=2&prefix={}/{top}", self.prefix);
        let listing = String::from_utf8(request(self.server, "GET", &query, &[]).unwrap()).unwrap();

        let start = format!("<Key>{}/", self.prefix);
        let keys = listing.split(&start).skip(1).map(|rest| rest.split_once('<').unwrap().0);
        keys.filter(|key| std::path::Path::new(key).starts_with(top)).map(str::to_owned).collect()
    }
}

impl Store for Bucket {
    fn url(&self, area: &str) -> String {
        format!("s3://{BUCKET}/{}/{area}", self.prefix)
    }

    fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("AWS_ENDPOINT_URL", format!("http://{}", self.proxy.address)),
            ("AWS_REGION", "us-east-1".into()),
            ("AWS_ACCESS_KEY_ID", USER.into()),
            ("AWS_SECRET_ACCESS_KEY", PASSWORD.into()),
        ]
    }

    fn directory(&self) -> Option<PathBuf> {
        None
    }

    fn files(&self, top: &str) -> Vec<StoredFile> {
        let mut files = Vec::new();
        for key in self.keys(top).into_iter().filter(|key| !key.ends_with('/')) {
            match self.on_object("GET", &key, &[]) {
                Ok(bytes) => files.push(StoredFile { key, bytes, mode: None }),
                // The cache may remove a temporary object of its own meanwhile.
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::NotFound, "{error}"),
            }
        }
        files
    }

    fn write(&self, key: &str, bytes: &[u8], _: Rewrite, _: u32) {
        self.on_object("PUT", key, bytes).unwrap();
    }

    fn remove(&self, top: &str) {
        for key in self.keys(top).iter().rev() {
            self.on_object("DELETE", key, &[]).unwrap();
        }
    }

    fn go_away(&self, _: bool) {
        self.proxy.close(Gate::Closed);
    }

    fn come_back(&self) {
        *self.proxy.gate.lock().unwrap() = Gate::Open(Vec::new());
    }
}

enum Gate {
    /// With the connections of its clients.
    Open(Vec<TcpStream>),
    Closed,
    Ended,
}

struct Proxy {
    address: SocketAddr,
    gate: Arc<Mutex<Gate>>,
}

impl Proxy {
    fn start(server: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let proxy =
            Self { address: listener.local_addr().unwrap(), gate: Arc::new(Mutex::new(Gate::Open(Vec::new()))) };

        let gate = proxy.gate.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                match &mut *gate.lock().unwrap() {
                    Gate::Open(clients) => {
                        let upstream = TcpStream::connect(server).unwrap();
                        forward(&client, &upstream);
                        forward(&upstream, &client);
                        clients.retain(|client| client.peer_addr().is_ok());
                        clients.push(client);
                    }
                    Gate::Closed => {}
                    Gate::Ended => return,
                }
            }
        });
        proxy
    }

    fn close(&self, next: Gate) {
        if let Gate::Open(clients) = std::mem::replace(&mut *self.gate.lock().unwrap(), next) {
            for client in clients {
                let _may_be_closed = client.shutdown(Shutdown::Both);
            }
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.close(Gate::Ended);
        let _wakes_the_listener = TcpStream::connect(self.address);
    }
}

fn forward(from: &TcpStream, to: &TcpStream) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    let _may_be_closed = to.set_nodelay(true);

    std::thread::spawn(move || {
        let _may_be_cut = io::copy(&mut from, &mut to);
        let _may_be_closed = to.shutdown(Shutdown::Both);
    });
}
