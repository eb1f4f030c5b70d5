//! The port on which the real API server asks a node for logs and for `exec`. It passes both on to the simulated
//! kubelet.

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use serde_json::Value;
use stormglass_kube::client::{Client, ClientConfig, JSON};
use stormglass_kube::kubelet::server;
use stormglass_kube::query;
use stormglass_lab::rt::net::{TcpListener, TcpStream};
use stormglass_lab::rt::task::Scope;
use stormglass_lab::rt::time::sleep;
use tokio::io::{AsyncBufReadExt, AsyncWrite, AsyncWriteExt, BufStream};
use tokio_rustls::TlsAcceptor;

use super::streams::{self, Output, Wanted};
use crate::plane::text;

/// The simulated kubelet has the usual port, 10250.
pub const PORT: u16 = 10251;

/// A kubelet's `streamingConnectionIdleTimeout`.
const LONGEST_COMMAND: Duration = Duration::from_secs(4 * 3600);
const MOST_HEADERS: usize = 64;

pub type Serving = Pin<Box<dyn Future<Output = Infallible>>>;

/// The head of a request.
struct Asked {
    target: String,
    /// With their names in lower case.
    headers: Vec<(String, String)>,
}

impl Asked {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    fn has_flag(&self, name: &str) -> bool {
        let pairs = query::pairs(self.target.split_once('?').unwrap_or_default().1);
        pairs.iter().any(|(own, value)| own == name && value == "1")
    }
}

pub async fn serve(acceptor: TlsAcceptor, address: IpAddr) -> Infallible {
    let config = ClientConfig { request_timeout: LONGEST_COMMAND, ..ClientConfig::default() };
    let kubelet = Client::with_config(format!("{address}:{}", server::PORT), config);
    let connections = Scope::new();

    loop {
        if let Ok(listener) = TcpListener::bind((address, PORT).into()).await {
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn("kubelet-port", converse(acceptor.clone(), stream, kubelet.clone()));
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Answers one request.
async fn converse(acceptor: TlsAcceptor, stream: TcpStream, kubelet: Client) -> io::Result<()> {
    let mut stream = BufStream::new(acceptor.accept(stream).await?);

    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        if stream.read_until(b'\n', &mut head).await? == 0 {
            return Ok(());
        }
    }
    let asked = parse(&head).ok_or(io::ErrorKind::InvalidData)?;

    if asked.target.starts_with("/containerLogs/") {
        return match kubelet.raw(Method::GET, asked.target, JSON, Bytes::new()).await {
            Ok(log) => answer(stream, "200 OK", &log).await,
            Err(why) => answer(stream, "400 Bad Request", why.to_string().as_bytes()).await,
        };
    }
    if !asked.target.starts_with("/exec/") || asked.has_flag("input") || asked.has_flag("tty") {
        let why = b"a simulated node serves only logs, and `exec` without standard input or a terminal";
        return answer(stream, "400 Bad Request", why).await;
    }

    let wanted = Wanted { stdout: asked.has_flag("output"), stderr: asked.has_flag("error") };
    let command = run(&kubelet, asked.target.clone());
    match asked.header("sec-websocket-key") {
        Some(key) => {
            let protocols = asked.header("sec-websocket-protocol").unwrap_or_default();
            streams::exec_over_websocket(stream, key, protocols, wanted, command).await
        }
        None => streams::exec_over_spdy(stream, wanted, command).await,
    }
}

fn parse(head: &[u8]) -> Option<Asked> {
    let mut headers = [httparse::EMPTY_HEADER; MOST_HEADERS];
    let mut request = httparse::Request::new(&mut headers);
    request.parse(head).ok()?;

    let own =
        |header: &httparse::Header<'_>| (header.name.to_lowercase(), String::from_utf8_lossy(header.value).into());
    Some(Asked { target: request.path?.into(), headers: request.headers.iter().map(own).collect() })
}

async fn answer(mut stream: impl AsyncWrite + Unpin, status: &str, body: &[u8]) -> io::Result<()> {
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n"
    );

    stream.write_all(&[head.as_bytes(), body].concat()).await?;
    stream.shutdown().await
}

async fn run(kubelet: &Client, target: String) -> Output {
    match kubelet.raw(Method::POST, target, JSON, Bytes::new()).await {
        Ok(body) => {
            let ended: Value = serde_json::from_slice(&body).unwrap_or_default();
            let code = ended["code"].as_i64().ok_or_else(|| "the kubelet gave no exit code".into());
            Output { stdout: text(&ended["stdout"]).into(), stderr: text(&ended["stderr"]).into(), code }
        }
        Err(why) => Output { stdout: String::new(), stderr: String::new(), code: Err(why.to_string()) },
    }
}
