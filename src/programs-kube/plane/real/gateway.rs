//! The proxy in front of kube-apiserver, as a load balancer stands there in a real cluster. The faults of the API act
//! here.
//!
//! Pods and kubectl call it over TLS, with their own tokens. The simulated kubelets and add-ons call it over plain
//! HTTP, and get the administrator's token.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join;
use http::header::{ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use serde_json::{Value, json};
use stormglass_kube::machine::plane::API_PORT;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::base::lock;
use stormglass_lab::rt::backend::tell;
use stormglass_lab::rt::hyper_io::HyperIo;
use stormglass_lab::rt::interpose::clock_unread;
use stormglass_lab::rt::net::TcpListener;
use stormglass_lab::rt::task::{Scope, spawn};
use stormglass_lab::rt::time::sleep;
use stormglass_lab::trace::Kind;
use tokio::io::{AsyncRead, AsyncWrite};

use super::activity::Refused;
use super::api::{self, Api, JSON, Refusal};
use super::route::Route;
use super::{Caller, Shared, locks, observer, streams, watches};

/// Ends the line of a request or an event about a leader's lock.
pub const LOCK: &str = " (lock)";
/// Where pods and kubectl call it.
pub const TLS_PORT: u16 = 443;

const POLL: Duration = Duration::from_millis(100);
/// How long a slow request waits, as in the model.
const SLOW: Duration = Duration::from_secs(5);
/// A fault that waits for a line of the trace comes within this time of it. The faults of the enumeration last just
/// beyond this time.
const BEFORE_ANSWER: Duration = Duration::from_micros(100);

pub type Answer = Response<UnsyncBoxBody<Bytes, io::Error>>;

/// One connection of a client.
#[derive(Clone)]
pub struct Client {
    pub shared: Arc<Shared>,
    pub api: Api,
    pub address: IpAddr,
    /// Whether it is a simulated kubelet or add-on.
    pub is_simulated: bool,
    /// Who has sent the current request.
    pub(super) caller: Option<Caller>,
}

/// While it lives, the gateway counts as serving.
struct Serving<'a>(&'a Shared);

impl Drop for Serving<'_> {
    fn drop(&mut self) {
        self.0.is_serving.store(false, Ordering::Relaxed);
    }
}

/// It refuses connections until kube-apiserver is ready, and until the nodes can see its objects.
pub(super) async fn serve(shared: Arc<Shared>) -> Infallible {
    let api = Api::at(Ipv4Addr::LOCALHOST.into());
    while api.get("/readyz").await.is_err() {
        sleep(POLL).await;
    }

    let tasks = Scope::new();
    observer::doubt(&shared);
    tasks.spawn("observer", observer::observe(api.clone(), shared.clone()));
    while !lock(&shared.observed).is_current() {
        sleep(POLL).await;
    }

    shared.is_serving.store(true, Ordering::Relaxed);
    let _serving = Serving(&shared);
    join(listen(&shared, &api, TLS_PORT), listen(&shared, &api, API_PORT)).await.0
}

async fn listen(shared: &Arc<Shared>, api: &Api, port: u16) -> Infallible {
    let connections = Scope::new();

    loop {
        if let Ok(listener) = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port).into()).await {
            while let Ok((stream, peer)) = listener.accept().await {
                let is_simulated = port == API_PORT;
                let address = peer.ip();
                let client = Client { shared: shared.clone(), api: api.clone(), address, is_simulated, caller: None };

                connections.spawn("gateway", async move {
                    if is_simulated {
                        client.converse(stream).await;
                    } else if let Ok(stream) = client.shared.pki.acceptor.accept(stream).await {
                        client.converse(stream).await;
                    }
                });
            }
        }
        sleep(POLL).await;
    }
}

pub fn whole(status: StatusCode, body: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Full::new(body.into()).map_err(|never| match never {}).boxed_unsync());
    *answer.status_mut() = status;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    answer
}

/// The object with which an API server refuses.
pub fn status_of(code: StatusCode, reason: &str, message: &str) -> Value {
    json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "message": message, "reason": reason, "code": code.as_u16(),
    })
}

pub fn failure(code: StatusCode, reason: &str, message: &str) -> Answer {
    whole(code, status_of(code, reason, message).to_string())
}

pub fn passed_on(response: Response<Incoming>) -> Answer {
    response.map(|body| body.map_err(io::Error::other).boxed_unsync())
}

/// The client's headers, for a request whose answer must be JSON. The client may still ask for a table, or for metadata
/// only.
pub fn for_json(headers: &HeaderMap) -> HeaderMap {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let forms = Vec::from_iter(accepted.split(',').map(str::trim).filter(|form| form.starts_with(JSON)).chain([JSON]));

    let mut headers = headers.clone();
    headers.insert(ACCEPT, HeaderValue::from_str(&forms.join(",")).unwrap_or(HeaderValue::from_static(JSON)));
    headers
}

impl Client {
    async fn converse(&self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let service = service_fn(|request| self.clone().respond(request));

        // hyper reads the machine's clock for both of these.
        let mut http = http1::Builder::new();
        http.auto_date_header(false).header_read_timeout(None);
        let _client_sees_the_end =
            clock_unread(http.serve_connection(HyperIo::new(stream), service).with_upgrades()).await;
    }

    /// Finds out who has sent a request.
    fn identify(&mut self, headers: &HeaderMap) {
        self.caller = lock(&self.shared.callers).get(&self.address).cloned();

        if let Some(Caller::Node(pods)) = &self.caller {
            let token = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
            let owner = token.and_then(|token| lock(&self.shared.observed).owner_of(token));
            if let Some(pod) = owner.and_then(|uid| pods.get(&uid)) {
                self.caller = Some(Caller::Pod(pod.clone()));
            }
        }

        if let Some(Caller::Pod(pod)) = &self.caller {
            lock(&self.shared.activity).callers.insert(pod.clone());
        }
    }

    pub fn draw(&self, fits: impl Fn(ApiAnswer) -> bool) -> Option<ApiAnswer> {
        self.shared.troubles.answers.draw(&self.address, fits)
    }

    /// Adds a line about a pod to the trace, and gives the faults that wait for it their time.
    pub async fn announce(&self, class: &str, what: &str) {
        if let Some(Caller::Pod(pod)) = &self.caller {
            tell(|| Kind::Harness { what: "api", text: format!("{class} {pod} {what}") });
            sleep(BEFORE_ANSWER).await;
        }
    }

    /// An error closes the connection, as the end of kube-apiserver would.
    async fn respond(mut self, mut request: Request<Incoming>) -> io::Result<Answer> {
        self.identify(request.headers());
        let upgrade = request.headers().contains_key(UPGRADE).then(|| hyper::upgrade::on(&mut request));
        let (mut head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();

        // The gateway reads some answers, and sends each body whole.
        for name in [ACCEPT_ENCODING, CONTENT_LENGTH, TRANSFER_ENCODING] {
            head.headers.remove(name);
        }
        if self.is_simulated {
            api::sign_as_admin(&mut head.headers);
        }

        let route = Route::of(&head.uri);
        if let Some(read) = route.as_ref().filter(|route| route.is_direct_read(&head.method)) {
            self.begin_direct_read(read).await;
        }

        match self.draw(|how| matches!(how, ApiAnswer::Error | ApiAnswer::Slow)) {
            Some(ApiAnswer::Error) => {
                return Ok(failure(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "InternalError",
                    "etcdserver: request timed out",
                ));
            }
            Some(_) => sleep(SLOW).await,
            None => {}
        }

        if let Some(upgrade) = upgrade {
            let mut response = self.forward(&head, body).await?;
            if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                spawn("tunnel", streams::tunnel(upgrade, hyper::upgrade::on(&mut response)));
            }
            return Ok(passed_on(response));
        }

        let Some(route) = route else { return self.forward(&head, body).await.map(passed_on) };
        match head.method {
            _ if route.is_write(&head.method) => self.write(&route, &head, body).await,
            Method::GET => {
                let answer = self.read(route.clone(), &head).await?;
                if answer.status() == StatusCode::FORBIDDEN {
                    self.note_refusal(&route, &head.method, answer.status());
                }
                Ok(answer)
            }
            _ => self.forward(&head, body).await.map(passed_on),
        }
    }

    async fn begin_direct_read(&self, route: &Route) {
        let is_abandoned = lock(&self.shared.locks).take_if_abandoned(route);
        if is_abandoned {
            let _expires_anyway = locks::release(&self.api, route).await;
        }

        if !route.is_lease() {
            let remark = if lock(&self.shared.locks).is_lock(route) { LOCK } else { "" };
            self.announce("read", &format!("{} {}{remark}", route.subject(), route.shown_name())).await;
        }
    }

    pub fn note_refusal(&self, route: &Route, method: &Method, status: StatusCode) {
        let Some(Caller::Pod(pod)) = &self.caller else { return };
        let request = format!("{method} {}", route.subject());
        let text = format!("refused {pod} {request} {} ({status})", route.shown_name());
        tell(|| Kind::Harness { what: "api", text });

        let pod = lock(&self.shared.observed).lasting_host(pod);
        lock(&self.shared.activity).refusals.insert(Refused { request, pod, status });
    }

    pub async fn forward(&self, head: &Parts, body: Bytes) -> io::Result<Response<Incoming>> {
        let target = head.uri.path_and_query().map_or("/", |target| target.as_str());
        self.api.send(api::request(head.method.clone(), target, head.headers.clone(), body)?).await
    }

    async fn read(&self, route: Route, head: &Parts) -> io::Result<Answer> {
        let mut revision = None;
        if route.takes_any_version() || route.has_flag("watch") {
            lock(&self.shared.activity).note_cache(self.caller.as_ref(), &route);
        }
        if route.takes_any_version() {
            revision = self.shared.troubles.stale_revision(self.address, &route.resource.plural);
        }
        if route.has_flag("watch") {
            return watches::open(self, route, head, revision).await;
        }

        let newest = self.forward(head, Bytes::new()).await?;
        let may_read = newest.status().is_success() || newest.status() == StatusCode::NOT_FOUND;
        if revision.is_none() || !may_read {
            return Ok(passed_on(newest));
        }

        // Only a list can name a revision, and a client that may get an object may lack the right to list it.
        let mut headers = head.headers.clone();
        api::sign_as_admin(&mut headers);

        // etcd may have compacted that revision.
        let listed = self.list_at(&route, &headers, revision).await;
        Ok(listed.map_or_else(|_| passed_on(newest), |listed| stale_answer(&route, listed)))
    }

    /// The objects that a route selects: now, or at a revision of the past.
    pub async fn list_at(&self, route: &Route, headers: &HeaderMap, revision: Option<u64>) -> Result<Value, Refusal> {
        let target = match revision.map(|revision| revision.to_string()) {
            Some(version) => route.collection_with(&[("resourceVersion", &version), ("resourceVersionMatch", "Exact")]),
            None => route.collection_with(&[]),
        };
        let listed = self.api.call(Method::GET, &target, for_json(headers), Bytes::new()).await?;

        if revision.is_some() {
            self.shared.troubles.count_effect_of_holds(self.address, &route.resource.plural);
        }
        Ok(listed)
    }
}

/// What a read gets of a list from the past.
fn stale_answer(route: &Route, listed: Value) -> Answer {
    if route.name.is_empty() {
        return whole(StatusCode::OK, listed.to_string());
    }

    match watches::items_of(listed).pop() {
        Some(object) => whole(StatusCode::OK, object.to_string()),
        None => failure(StatusCode::NOT_FOUND, "NotFound", &format!("{} \"{}\" not found", route.resource, route.name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_json_keeps_its_form_and_loses_protobuf() {
        let table = "application/json;as=Table;v=v1;g=meta.k8s.io";
        let accepted = format!("application/vnd.kubernetes.protobuf, {table}");
        let headers = for_json(&HeaderMap::from_iter([(ACCEPT, accepted.parse().unwrap())]));

        assert_eq!(Vec::from_iter(headers.get_all(ACCEPT)), [&format!("{table},{JSON}")]);
    }
}
