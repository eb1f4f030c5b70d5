//! Requests to kube-apiserver itself, past its gateway.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use serde_json::Value;
use stormglass_kube::tls;
use stormglass_lab::base::lock;
use stormglass_lab::rt::hyper_io::HyperIo;
use stormglass_lab::rt::interpose::clock_unread;
use stormglass_lab::rt::net::TcpStream;
use stormglass_lab::rt::task::spawn;
use stormglass_lab::rt::time::timeout;

use super::pki::ADMIN_TOKEN;
use crate::plane::{API_SERVER, text};

/// Where kube-apiserver listens.
pub const PORT: u16 = 6444;
pub const JSON: &str = "application/json";

/// A request may wait for a webhook, whose timeout is at most 30 s.
const PATIENCE: Duration = Duration::from_secs(40);

/// A request has not succeeded.
#[derive(Debug)]
pub struct Refusal {
    /// None if there was no answer.
    pub code: Option<u16>,
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Refusal {
    pub fn without_answer(why: impl fmt::Display) -> Self {
        Self { code: None, message: why.to_string() }
    }
}

/// The connections of one process. Clones share them.
#[derive(Clone)]
pub struct Api {
    address: IpAddr,
    connections: Arc<Mutex<Vec<SendRequest<Full<Bytes>>>>>,
}

/// Replaces any token with the administrator's.
pub fn sign_as_admin(headers: &mut HeaderMap) {
    if let Ok(token) = HeaderValue::from_str(&format!("Bearer {ADMIN_TOKEN}")) {
        headers.insert(AUTHORIZATION, token);
    }
}

/// The headers of a request as the administrator.
pub fn as_admin() -> HeaderMap {
    let mut headers = HeaderMap::new();
    sign_as_admin(&mut headers);
    headers.insert(ACCEPT, HeaderValue::from_static(JSON));
    headers
}

pub fn request(method: Method, target: &str, headers: HeaderMap, body: Bytes) -> io::Result<Request<Full<Bytes>>> {
    let mut request = Request::builder().method(method).uri(target).body(Full::new(body)).map_err(io::Error::other)?;
    *request.headers_mut() = headers;
    request.headers_mut().entry(HOST).or_insert(HeaderValue::from_static(API_SERVER));
    Ok(request)
}

impl Api {
    pub fn at(address: IpAddr) -> Self {
        Self { address, connections: Arc::default() }
    }

    /// Returns at the head of the answer. Its connection takes another request once the body has been read.
    pub async fn send(&self, request: Request<Full<Bytes>>) -> io::Result<Response<Incoming>> {
        let mut sender = match self.take_idle() {
            Some(sender) => sender,
            None => self.connect().await?,
        };

        let response = sender.send_request(request).await.map_err(io::Error::other)?;
        lock(&self.connections).push(sender);
        Ok(response)
    }

    fn take_idle(&self) -> Option<SendRequest<Full<Bytes>>> {
        let mut connections = lock(&self.connections);
        connections.retain(|sender| !sender.is_closed());

        let place = connections.iter().rposition(SendRequest::is_ready)?;
        Some(connections.remove(place))
    }

    async fn connect(&self) -> io::Result<SendRequest<Full<Bytes>>> {
        let stream = TcpStream::connect(SocketAddr::new(self.address, PORT)).await?;
        let stream = tls::connect(self.address, stream).await?;

        let (sender, connection) = http1::handshake(HyperIo::new(stream)).await.map_err(io::Error::other)?;
        spawn("api-connection", async move { drop(clock_unread(connection.with_upgrades()).await) });
        Ok(sender)
    }

    /// The JSON of a successful answer.
    pub async fn call(&self, method: Method, target: &str, headers: HeaderMap, body: Bytes) -> Result<Value, Refusal> {
        let exchange = async {
            let response = self.send(request(method, target, headers, body)?).await?;
            let status = response.status();
            io::Result::Ok((status, response.into_body().collect().await.map_err(io::Error::other)?.to_bytes()))
        };
        let answered = timeout(PATIENCE, exchange).await.map_err(Refusal::without_answer)?;
        let (status, body) = answered.map_err(Refusal::without_answer)?;

        let value: Value = serde_json::from_slice(&body).unwrap_or_default();
        if status.is_success() {
            return Ok(value);
        }
        let message = if value["message"].is_string() { text(&value["message"]).into() } else { status.to_string() };
        Err(Refusal { code: Some(status.as_u16()), message })
    }

    pub async fn get(&self, target: &str) -> Result<Value, Refusal> {
        self.call(Method::GET, target, as_admin(), Bytes::new()).await
    }

    pub async fn post(&self, target: &str, object: &Value) -> Result<Value, Refusal> {
        self.write(Method::POST, target, JSON, object).await
    }

    pub async fn patch(&self, target: &str, patch: &Value) -> Result<Value, Refusal> {
        self.write(Method::PATCH, target, "application/merge-patch+json", patch).await
    }

    pub async fn write(
        &self,
        method: Method,
        target: &str,
        media_type: &'static str,
        body: &Value,
    ) -> Result<Value, Refusal> {
        let mut headers = as_admin();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        self.call(method, target, headers, body.to_string().into()).await
    }
}
