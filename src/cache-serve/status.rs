//! A process's HTTP port: `/health`, `/metrics` for Prometheus, and on a master `/facts`. It shows no names and no secrets.

use std::convert::Infallible;
use std::fmt::{Display, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Method, Response, StatusCode};
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use stormglass_cache::observe::MasterFacts;
use stormglass_cache::ufs::http::{Call, HttpClient, HttpError};
use stormglass_cache::ufs::location::Location;

use crate::rt::hyper_io::HyperIo;
use crate::rt::net::TcpListener;
use crate::rt::task::spawn;
use crate::rt::time::{Duration, sleep, timeout};
use crate::{Error, Result};

/// How long a connection may last.
const CONNECTION: Duration = Duration::from_secs(10);

/// What a process tells at one moment.
#[derive(Default)]
pub(crate) struct Status {
    /// Why it is not healthy.
    pub trouble: Option<&'static str>,
    pub facts: Option<MasterFacts>,
    pub metrics: String,
}

impl Status {
    /// A name that ends with `_total` is a counter.
    pub(crate) fn metric(&mut self, name: &str, help: &str, value: impl Display) {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        let _infallible = writeln!(
            self.metrics,
            "# HELP stormglass_{name} {help}\n# TYPE stormglass_{name} {kind}\nstormglass_{name} {value}"
        );
    }

    fn answer(self, path: &str) -> Response<Full<Bytes>> {
        let (status, kind, text) = match (path, self.trouble, self.facts) {
            ("/health", None, _) => (StatusCode::OK, "text/plain", "ok\n".into()),
            ("/health", Some(why), _) => (StatusCode::SERVICE_UNAVAILABLE, "text/plain", format!("{why}\n")),
            ("/metrics", ..) => (StatusCode::OK, "text/plain; version=0.0.4", self.metrics),
            ("/facts", _, Some(facts)) => {
                (StatusCode::OK, "application/json", serde_json::to_string(&facts).unwrap_or_default())
            }
            _ => (StatusCode::NOT_FOUND, "text/plain", "try /health or /metrics\n".into()),
        };
        let mut response = Response::new(Full::from(text));
        *response.status_mut() = status;
        response.headers_mut().insert(http::header::CONTENT_TYPE, http::HeaderValue::from_static(kind));
        response
    }
}

/// Serves until the process ends.
pub(crate) async fn serve(address: SocketAddr, look: impl Fn() -> Status + Send + Sync + 'static) -> Result {
    let bound = TcpListener::bind(address).await;
    let listener =
        bound.map_err(|error| Error::Refused(format!("cannot listen on {address}: {error}; name another --http")))?;
    let look = Arc::new(look);
    spawn("status", async move {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(Duration::from_millis(100)).await;
                continue;
            };
            let look = look.clone();
            let service =
                service_fn(move |request| std::future::ready(Ok::<_, Infallible>(look().answer(request.uri().path()))));
            let connection =
                http1::Builder::new().header_read_timeout(None).serve_connection(HyperIo::new(stream), service);
            spawn("status-connection", timeout(CONNECTION, connection));
        }
    });
    Ok(())
}

/// The body of a good answer from another process, within a second.
async fn get(client: &HttpClient, from: SocketAddr, path: &str) -> Option<Bytes> {
    let location = Location { secure: false, host: from.ip().to_string(), port: from.port(), path: path.into() };
    let asked = client.send::<HttpError>(Call::new(Method::GET, location), |_| Ok(1 << 20));
    timeout(Duration::from_secs(1), asked)
        .await
        .ok()?
        .ok()
        .filter(|answer| answer.status().is_success())
        .map(Response::into_body)
}

/// What a master tells of itself.
pub async fn facts(client: &HttpClient, from: SocketAddr) -> Option<MasterFacts> {
    serde_json::from_slice(&get(client, from, "/facts").await?).ok()
}

/// One metric of another process.
pub(crate) async fn metric(client: &HttpClient, from: SocketAddr, name: &str) -> Option<u64> {
    let (text, line) = (get(client, from, "/metrics").await?, format!("stormglass_{name} "));
    std::str::from_utf8(&text).ok()?.lines().find_map(|own| own.strip_prefix(&line)?.parse().ok())
}
