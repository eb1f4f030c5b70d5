//! The watches that go through the gateway.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::request::Parts;
use http::{Method, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use serde_json::{Value, json};
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::rt::backend::world_now;
use stormglass_lab::rt::time::{sleep, timeout};

use super::gateway::{Answer, Client, LOCK, for_json, passed_on, status_of};
use super::route::Route;
use super::{api, locks};
use crate::plane::text;

/// A simulated client gives up a watch that is silent for 45 s. An empty line stands for the pings of HTTP/2.
const PING_EVERY: Duration = Duration::from_secs(30);
const PING: &[u8] = b"\n";
/// Between two looks at a hold.
const POLL: Duration = Duration::from_millis(50);

/// The objects of a list. Those of a built-in resource get the type that only the list has.
pub fn items_of(mut listed: Value) -> Vec<Value> {
    let Value::Array(mut items) = listed["items"].take() else { return Vec::new() };

    for item in items.iter_mut().filter(|item| item.is_object() && item["kind"].is_null()) {
        item["apiVersion"] = listed["apiVersion"].clone();
        item["kind"] = text(&listed["kind"]).trim_end_matches("List").into();
    }
    items
}

fn line(kind: &str, object: &Value) -> String {
    format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n")
}

/// The events with which a watch of these objects begins. A streamed list ends with a bookmark.
fn initial_events(listed: Value, is_streamed_list: bool) -> String {
    let annotations = json!({"k8s.io/initial-events-end": "true"});
    let bookmark = json!({
        "apiVersion": listed["apiVersion"],
        "kind": text(&listed["kind"]).trim_end_matches("List"),
        "metadata": {"resourceVersion": listed["metadata"]["resourceVersion"], "annotations": annotations},
    });

    let mut events: String = items_of(listed).iter().map(|item| line("ADDED", item)).collect();
    if is_streamed_list {
        events += &line("BOOKMARK", &bookmark);
    }
    events
}

/// `revision` is the past in which the watch begins, if the client's API server lags.
pub async fn open(client: &Client, route: Route, head: &Parts, revision: Option<u64>) -> io::Result<Answer> {
    // The simulated clients ask for streamed lists, which an API server has only with etcd 3.4.31 or later.
    let is_streamed_list = route.has_flag("sendInitialEvents");
    let begins_with_list = revision.is_some() || is_streamed_list && client.is_simulated;
    let listed = if begins_with_list { client.list_at(&route, &head.headers, revision).await.ok() } else { None };

    let target = match &listed {
        Some(listed) => {
            let version = text(&listed["metadata"]["resourceVersion"]);
            route.collection_with(&[("watch", "true"), ("resourceVersion", version)])
        }
        None => head.uri.to_string(),
    };

    // The gateway must know where each event ends, so every watch is in JSON.
    let response = client.api.send(api::request(Method::GET, &target, for_json(&head.headers), Bytes::new())?).await?;
    if !response.status().is_success() {
        return Ok(passed_on(response));
    }

    let (answer, body) = response.into_parts();
    let watch = Watch {
        client: client.clone(),
        resource: route.resource.plural,
        first: listed.map(|listed| initial_events(listed, is_streamed_list).into()),
        body: Some(body),
        is_between_events: true,
    };

    let frames = stream::unfold(watch, |mut watch| async move { Some((watch.next().await?.map(Frame::data), watch)) });
    Ok(Response::from_parts(answer, StreamBody::new(frames).boxed_unsync()))
}

struct Watch {
    client: Client,
    resource: String,
    first: Option<Bytes>,
    /// None once it has expired.
    body: Option<Incoming>,
    is_between_events: bool,
}

impl Watch {
    /// The next bytes for the client; none at the end.
    async fn next(&mut self) -> Option<io::Result<Bytes>> {
        if let Some(events) = self.first.take().filter(|events| !events.is_empty()) {
            return Some(Ok(events));
        }

        let data = match self.receive().await? {
            Ok(data) => data,
            failure => return Some(failure),
        };

        let troubles = &self.client.shared.troubles;
        let address = self.client.address;

        let mut expires = false;
        if self.is_between_events && data != PING && !is_bookmark(&data) {
            let is_lock = !self.client.is_simulated && (self.resource == "leases" || locks::has_record(&data));
            self.client.announce("event", &format!("{}{}", self.resource, if is_lock { LOCK } else { "" })).await;
            troubles.count_effect_of_holds(address, &self.resource);

            // The client must then list again, and never sees the states in between.
            expires = troubles.is_stalled(address, &self.resource)
                || self.client.draw(|how| matches!(how, ApiAnswer::Expired)).is_some();
        }
        while data != PING && troubles.is_held(address, &self.resource) {
            sleep(POLL).await;
            troubles.note_late_event(address, world_now());
        }

        if expires {
            self.body = None;
            let gone = status_of(StatusCode::GONE, "Expired", "too old resource version");
            return Some(Ok(line("ERROR", &gone).into()));
        }
        self.is_between_events = data.ends_with(b"\n");
        Some(Ok(data))
    }

    /// The next bytes of the API server, or a ping.
    async fn receive(&mut self) -> Option<io::Result<Bytes>> {
        loop {
            let frame = self.body.as_mut()?.frame();
            let frame = if self.client.is_simulated && self.is_between_events {
                let Ok(frame) = timeout(PING_EVERY, frame).await else { return Some(Ok(Bytes::from_static(PING))) };
                frame
            } else {
                frame.await
            };
            let data = match frame? {
                Ok(frame) => frame.into_data().unwrap_or_default(),
                Err(error) => return Some(Err(io::Error::other(error))),
            };

            // A bookmark that waited for the end of a hold would hide the events behind it.
            let is_held = self.client.shared.troubles.is_held(self.client.address, &self.resource);
            if !(is_held && self.is_between_events && is_plain_bookmark(&data)) {
                return Some(Ok(data));
            }
        }
    }
}

/// Whether these bytes are one whole bookmark, which an API server need not send.
fn is_plain_bookmark(data: &[u8]) -> bool {
    let Ok(event) = serde_json::from_slice::<Value>(data) else { return false };

    event["type"] == "BOOKMARK" && event["object"]["metadata"]["annotations"].is_null() && data.ends_with(b"\n")
}

/// The type of an event is within its first bytes.
fn is_bookmark(data: &[u8]) -> bool {
    data.windows(8).take(16).any(|word| word == b"BOOKMARK")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_streamed_list_has_typed_objects_and_a_bookmark() {
        let items = json!([{"metadata": {"name": "a"}}]);
        let listed =
            json!({"apiVersion": "v1", "kind": "PodList", "metadata": {"resourceVersion": "7"}, "items": items});

        let events = initial_events(listed, true);
        let events = Vec::from_iter(events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));

        assert_eq!(events[0]["object"], json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}));
        assert_eq!(events[1]["object"]["metadata"]["resourceVersion"], "7");
        assert_eq!(
            Vec::from_iter(events.iter().map(|event| is_bookmark(line(text(&event["type"]), event).as_bytes()))),
            [false, true]
        );

        assert!(!is_plain_bookmark(line("BOOKMARK", &events[1]["object"]).as_bytes()));
        assert!(is_plain_bookmark(line("BOOKMARK", &json!({"metadata": {"resourceVersion": "8"}})).as_bytes()));
    }
}
