//! The writes that go through the gateway: their faults, their lines in the trace, and what the checks keep of them.

use std::io;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::base::{SimTime, lock};
use stormglass_lab::rt::backend::{tell, world_now};
use stormglass_lab::trace::Kind;

use super::api::Api;
use super::gateway::{Answer, Client, LOCK, failure, whole};
use super::route::Route;
use super::written::{Written, objects_in};
use super::{Caller, locks};

/// What another writer changes, to give an object a new version.
const TOUCHED: &str = "stormglass.dev/touched";

/// Gives an object a new version, and leaves it as it was.
pub async fn touch(api: &Api, path: &str) {
    // The annotation goes again at once, since an operator may keep a copy of all annotations.
    for value in [json!("now"), Value::Null] {
        let patch = json!({"metadata": {"annotations": {TOUCHED: value}}});
        let _object_may_be_gone = api.patch(path, &patch).await;
    }
}

/// Adds the line that comes before a write of the scenario's `changes`.
pub fn announce_change(method: &Method, subject: &str, name: &str) {
    tell(|| Kind::Harness { what: "api", text: format!("change {method} {subject} {name}") });
}

/// Whether the same request would fail again, whatever the other writers do.
fn is_refusal(status: StatusCode, body: &[u8]) -> bool {
    let is_of_request = [400, 403, 405, 413, 415, 422].contains(&status.as_u16());
    is_of_request && !String::from_utf8_lossy(body).contains("NamespaceTerminating")
}

/// A write that the API server has accepted.
struct Accepted<'a> {
    route: &'a Route,
    method: &'a Method,
    objects: Vec<Written>,
    is_lock: bool,
    began: SimTime,
    /// The newest revision that was known then.
    revision_before: u64,
}

impl Client {
    pub async fn write(&self, route: &Route, head: &Parts, body: Bytes) -> io::Result<Answer> {
        if let Some(Caller::User) = self.caller.as_ref().filter(|_| !self.is_simulated) {
            announce_change(&head.method, &route.subject(), route.shown_name());
        }

        // A patch can meet a conflict only if it names a version.
        let names_version = String::from_utf8_lossy(&body).contains("resourceVersion");
        if head.method == Method::PUT || head.method == Method::PATCH && names_version {
            self.maybe_overtake(route).await;
        }

        let began = world_now();
        let revision_before = lock(&self.shared.observed).newest_revision();
        let (answer, body) = self.forward(head, body).await?.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();

        if answer.status.is_success() && !self.is_simulated {
            let is_lock = route.is_lease() || locks::has_record(&body);
            let objects = objects_in(&body);
            self.accept(&Accepted { route, method: &head.method, objects, is_lock, began, revision_before }).await;
        } else if is_refusal(answer.status, &body) {
            self.note_refusal(route, &head.method, answer.status);
        }

        if self.draw(|how| matches!(how, ApiAnswer::Lost)).is_some() {
            return Ok(failure(StatusCode::GATEWAY_TIMEOUT, "Timeout", "Timeout: the request timed out"));
        }
        Ok(Response::from_parts(answer, whole(StatusCode::OK, body).into_body()))
    }

    async fn accept(&self, write: &Accepted<'_>) {
        let Accepted { route, method, objects, .. } = write;
        let name = match &objects[..] {
            [created] if *method == Method::POST && route.name.is_empty() && !created.name.is_empty() => &created.name,
            _ => route.shown_name(),
        };
        let what = format!("{method} {} {name}", route.subject());

        if write.is_lock {
            let path = format!("{}/{name}", route.resource.collection(&route.namespace));
            lock(&self.shared.locks).note_write(path, self.address);
        }
        let has_changed = self.note_write(write, &what);

        let remark = match (write.is_lock, has_changed) {
            (true, _) => LOCK,
            (false, false) => " (unchanged)",
            (false, true) => "",
        };
        if !route.is_lease() {
            self.announce("write", &format!("{what}{remark}")).await;
        }
    }

    /// The checks compare each resource that a pod or a client has written to. Returns whether the write has changed
    /// anything.
    fn note_write(&self, write: &Accepted<'_>, what: &str) -> bool {
        let mut observed = lock(&self.shared.observed);
        observed.follow(write.route.resource.clone());
        for object in &write.objects {
            observed.note_revision(&object.version);
        }

        let pod = match &self.caller {
            Some(Caller::Pod(pod)) => pod,
            Some(Caller::User | Caller::Node(_)) => return true,
            None => {
                observed.writes_of_clients.insert(what.into());
                return true;
            }
        };
        observed.writes.push(write.began..=world_now());
        lock(&self.shared.activity).note_write(pod, write.is_lock);

        let mut has_changed = false;
        for object in &write.objects {
            if write.method == Method::DELETE {
                has_changed |= observed.deletions.note_author(&object.uid, pod);
            } else {
                has_changed |= !object.version.parse().is_ok_and(|version: u64| version <= write.revision_before);
            }

            let troubles = &self.shared.troubles;
            match *write.method {
                Method::POST if troubles.is_behind(self.address, world_now()) => {
                    observed.deletions.note_creation_in_hold(&object.uid)
                }
                Method::DELETE if troubles.has_hold(self.address) => {
                    observed.deletions.note_deletion_in_hold(&object.uid)
                }
                _ => {}
            }
        }
        has_changed
    }

    /// For a conflict, another writer annotates the object first. One that won every time would keep the client
    /// spinning.
    async fn maybe_overtake(&self, route: &Route) {
        if !self.shared.troubles.take_turn_to_overtake(self.address, &route.object_path()) {
            return;
        }

        if self.draw(|how| matches!(how, ApiAnswer::Conflict)).is_some() {
            self.shared.troubles.note_overtaken(self.address, route.object_path());
            touch(&self.api, &route.object_path()).await;
        }
    }
}
