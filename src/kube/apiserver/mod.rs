//! The API server: the [`Store`] over HTTP/1.1 and JSON, with upstream's paths, parameters, `Status` bodies and watches.
//!
//! Its objects outlive its process, as those in etcd do: [`ApiServer`] is what etcd holds, [`ApiServer::run`] the program.
//! Rule: no body is ever logged, because it may be a Secret's. Differs: no authentication, no protobuf, no paging (a list
//! is given whole, whatever `limit` says).

mod answer;
mod body;
mod failure;
mod route;
mod watch;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use serde_json::{Value, json};

use super::clock;
use super::kind::{KindId, Kinds};
use super::store::failure::{bad_request, storage_failed, timed_out};
use super::store::{Change, Refusal, Selection, Store, StoreConfig};
use super::trouble::Troubles;
use crate::base::boxed::boxed_call;
use crate::base::{Seed, lock};
use crate::rt::hyper_io::HyperIo;
use crate::rt::interpose::clock_unread;
use crate::rt::net::{TcpListener, TcpStream};
use crate::rt::task::Scope;
use crate::rt::time::{Duration, Instant, interval, sleep};
use answer::{Answer, answer};
use body::ApiBody;
pub use failure::ApiFailure;
use route::{Route, WatchQuery};
use watch::{Hub, WatchBody, Watcher};

/// The server's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApiServerConfig {
    /// The store's.
    pub store: StoreConfig,
    /// How long a watch lasts that does not say. kube-apiserver's `--min-request-timeout`; it draws up to twice that.
    pub watch_timeout: Duration,
    /// Between two bookmarks of a watch: about a minute in `cacher`. With the first ping after it.
    pub bookmark_period: Duration,
    /// Between two signs of life on a watch: HTTP/2's `ReadIdleTimeout` of 30 s.
    pub ping_period: Duration,
    /// Lines that a watch may be behind before it is ended: of the order of `cacher`'s channels.
    pub watch_lines_max: usize,
    /// The longest body of a request: kube-apiserver's limit of 3 MiB.
    pub body_bytes_max: usize,
}

impl Default for ApiServerConfig {
    fn default() -> Self {
        Self {
            store: StoreConfig::default(),
            watch_timeout: Duration::from_secs(1800),
            bookmark_period: Duration::from_secs(60),
            ping_period: Duration::from_secs(30),
            watch_lines_max: 1000,
            body_bytes_max: 3 * 1024 * 1024,
        }
    }
}

/// What the server did.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct ApiCounters {
    /// Requests that arrived.
    pub requests: u64,
    /// Of them, those that were refused.
    pub refused: u64,
    /// Lines put on watches.
    pub told: u64,
}

struct State {
    store: Store,
    hub: Hub,
    counters: ApiCounters,
    /// The `User-Agent` of the request that began to delete each pod, by UID.
    deleters: BTreeMap<String, String>,
}

/// A cluster's objects and the program that serves them.
pub struct ApiServer {
    /// What goes wrong, by the address of the client.
    pub troubles: Troubles<IpAddr, ApiFailure>,
    config: ApiServerConfig,
    state: Mutex<State>,
}

impl ApiServer {
    /// A new cluster. `seed` gives uids and generated names.
    pub fn new(kinds: Kinds, config: ApiServerConfig, seed: Seed) -> Arc<Self> {
        let chance = seed.stream("apiserver", 0);
        let mut store = Store::new(Arc::new(kinds), config.store, chance, clock::now());
        store.take_events();
        let state = State { store, hub: Hub::default(), counters: ApiCounters::default(), deleters: BTreeMap::new() };
        Arc::new(Self { troubles: Troubles::default(), config, state: Mutex::new(state) })
    }

    /// Looks at the objects directly.
    pub fn look<R>(&self, f: impl FnOnce(&Store) -> R) -> R {
        f(&lock(&self.state).store)
    }

    /// Looks at or changes the objects directly, as somebody with access to etcd could; watches are told.
    pub fn with_store<R>(&self, f: impl FnOnce(&mut Store) -> R) -> R {
        let mut state = lock(&self.state);
        let result = f(&mut state.store);
        self.publish(&mut state, None);
        result
    }

    /// Who deleted the pod with this UID, as an audit log would say; none if no request did.
    #[doc(hidden)]
    pub fn deleter(&self, uid: &str) -> Option<String> {
        lock(&self.state).deleters.get(uid).cloned()
    }

    /// So far.
    pub fn counters(&self) -> ApiCounters {
        lock(&self.state).counters
    }

    /// Watches that are open.
    pub fn watches(&self) -> usize {
        lock(&self.state).hub.len()
    }

    /// The program: serves on `addr` (port 6443) until its process dies.
    ///
    /// # Errors
    /// Those of binding and accepting.
    pub async fn run(self: Arc<Self>, addr: SocketAddr) -> io::Result<()> {
        let server = self;
        boxed_call!(ApiServer::listen, (server: Arc<ApiServer>, addr: SocketAddr) -> io::Result<()>).await
    }

    async fn listen(self: Arc<Self>, addr: SocketAddr) -> io::Result<()> {
        lock(&self.state).hub.clear();
        let listener = TcpListener::bind(addr).await?;
        let connections = Scope::new();
        connections.spawn("api-ticks", self.clone().tick());
        loop {
            let (stream, peer) = listener.accept().await?;
            connections.spawn("api-connection", self.clone().connection(stream, peer.ip()));
        }
    }

    async fn connection(self: Arc<Self>, stream: TcpStream, peer: IpAddr) {
        let service = service_fn(|request| self.clone().respond(request, peer));
        let mut http = http1::Builder::new();
        // hyper reads the machine's clock for both of these.
        http.auto_date_header(false).header_read_timeout(None);
        // For the date, hyper looks at the clock in every poll even so.
        if let Err(error) = clock_unread(http.serve_connection(HyperIo::new(stream), service)).await {
            tracing::debug!(%error, "API connection ended");
        }
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        peer: IpAddr,
    ) -> Result<Response<ApiBody>, Infallible> {
        let (parts, body) = request.into_parts();
        let kinds = lock(&self.state).store.kinds().clone();
        let route = route::route(&kinds, &parts.method, parts.uri.path(), parts.uri.query().unwrap_or(""));
        trace_change(&parts.method, parts.uri.path());
        let draw = |route| self.look(|store| self.troubles.draw(&peer, |how| how.fits(route, store)));
        let trouble = route.as_ref().ok().and_then(draw);
        match (trouble, &route) {
            (Some(ApiFailure::Slow), _) => sleep(failure::SLOW).await,
            (Some(ApiFailure::Conflict), Ok(route)) => self.with_store(|store| failure::overtake(store, route)),
            _ => {}
        }
        let answered = match route {
            _ if trouble == Some(ApiFailure::Error) => Err(storage_failed()),
            Ok(Route::Watch(kind, selection, query)) => {
                lock(&self.state).counters.requests += 1;
                let watch = self.watch(kind, selection, &query, peer);
                return Ok(respond(StatusCode::OK, ApiBody::Watch(Box::new(watch))));
            }
            Ok(route) => match Limited::new(body, self.config.body_bytes_max).collect().await {
                Ok(body) => self.answer(&kinds, route, &parts.headers, &body.to_bytes()),
                Err(_) => Err(bad_request("the body of the request could not be read")),
            },
            Err(refusal) => Err(refusal),
        };
        let answered = if trouble == Some(ApiFailure::Lost) { Err(timed_out()) } else { answered };
        let mut state = lock(&self.state);
        state.counters.requests += 1;
        let (status, bytes) = answered.unwrap_or_else(|refusal| {
            state.counters.refused += 1;
            let code = StatusCode::from_u16(refusal.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (code, status_json(&refusal))
        });
        drop(state);
        // Method, path and code: never a body.
        tracing::trace!(method = %parts.method, path = parts.uri.path(), code = status.as_u16(), "API request");
        Ok(respond(status, ApiBody::Full(Some(bytes))))
    }

    /// Does what a request asks, all at once.
    fn answer(&self, kinds: &Kinds, route: Route, headers: &HeaderMap, body: &[u8]) -> Result<Answer, Refusal> {
        let mut state = lock(&self.state);
        let answered = answer(kinds, &mut state.store, route, headers, body, clock::now());
        let agent = headers.get(http::header::USER_AGENT).and_then(|agent| agent.to_str().ok());
        self.publish(&mut state, Some(agent.unwrap_or("an unnamed client")));
        answered
    }

    /// Begins a watch.
    fn watch(self: Arc<Self>, kind: KindId, selection: Selection, query: &WatchQuery, peer: IpAddr) -> WatchBody {
        let watcher = Watcher::new(selection.clone(), query.bookmarks, peer);
        let max = usize::MAX;
        let mut state = lock(&self.state);
        let State { store, hub, .. } = &mut *state;
        match query.version.filter(|_| !query.initial) {
            None => {
                for object in store.list(kind, &selection) {
                    watcher.push(watch::line(Change::Added, object), max);
                }
                if query.initial && query.bookmarks {
                    watcher.push(watch::bookmark(store.kinds().get(kind), store.revision(), true), max);
                }
            }
            Some(version) => match store.events_after(kind, version) {
                Ok(events) => {
                    for event in events {
                        if let Some(change) = selection.sees(event) {
                            watcher.push(watch::line_of(event, change), max);
                        }
                    }
                }
                // Upstream answers 200 and tells in the stream.
                Err(refusal) => {
                    watcher.push(watch::error(&status_json(&refusal)), max);
                    watcher.end();
                }
            },
        }
        let id = hub.add(kind, watcher.clone());
        drop(state);
        let lasts = query.timeout_seconds.map_or(self.config.watch_timeout, Duration::from_secs);
        WatchBody::new(self, watcher, id, lasts.min(Duration::from_secs(u64::from(u32::MAX))))
    }

    /// Gives every watch a sign of life and lets what happened grow old, for ever.
    async fn tick(self: Arc<Self>) {
        let mut ticks = interval(self.config.ping_period);
        // The first is at once: nothing has grown old yet, however often the program is started.
        ticks.tick().await;
        let mut marks_at = Instant::now() + self.config.bookmark_period;
        loop {
            let now = ticks.tick().await;
            let marks = now >= marks_at;
            if marks {
                marks_at = now + self.config.bookmark_period;
            }
            let mut state = lock(&self.state);
            state.store.age();
            let store = &state.store;
            state.hub.tick(store.kinds(), store.revision(), marks, self.config.watch_lines_max);
        }
    }

    /// A watch is over.
    fn forget(&self, id: (KindId, u64)) {
        lock(&self.state).hub.remove(id);
    }

    /// Tells the watches what has happened.
    fn publish(&self, state: &mut State, agent: Option<&str>) {
        let expires = |peer| self.troubles.draw(&peer, |how| how == ApiFailure::Expired).is_some();
        for (kind, event) in state.store.take_events() {
            let deletes = (event.change == Change::Deleted || event.object.is_deleting())
                && !event.previous.as_ref().is_some_and(|before| before.is_deleting());
            if let Some(agent) = agent.filter(|_| deletes && state.store.kinds().get(kind).kind == "Pod") {
                state.deleters.entry(event.object.uid().into()).or_insert_with(|| agent.into());
            }
            state.counters.told += state.hub.publish(kind, &event, self.config.watch_lines_max, expires);
        }
    }
}

/// Tells the trace of a request that changes an object, so that a trigger can put a fault between two steps of a controller.
fn trace_change(method: &http::Method, path: &str) {
    // `/api/v1/` or `/apis/GROUP/v1/`, and then perhaps `namespaces/NAME/`.
    let mut parts = path.split('/').skip(if path.starts_with("/apis/") { 4 } else { 3 });
    let first = parts.next().unwrap_or_default();
    let resource = if first == "namespaces" { parts.nth(1).unwrap_or(first) } else { first };

    if method != http::Method::GET && !matches!(resource, "events" | "leases") {
        crate::rt::backend::tell(|| crate::trace::Kind::Harness {
            what: "request",
            text: format!("api {method} {resource}"),
        });
    }
}

fn respond(status: StatusCode, body: ApiBody) -> Response<ApiBody> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// A `Status` object.
fn status_json(status: &kube::core::Status) -> Bytes {
    let mut value = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}});
    if let (Value::Object(head), Ok(Value::Object(rest))) = (&mut value, serde_json::to_value(status)) {
        head.extend(rest);
    }
    value.to_string().into()
}
