//! What each request that is no watch does to the store, and what it is answered.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, StatusCode};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::route::Route;
use crate::json;
use crate::kind::{KindId, Kinds};
use crate::store::failure::{bad_request, unsupported_patch};
use crate::store::{DeleteOptions, Deleted, Object, Part, Patch, Refusal, Selection, Store, Validation};

/// Status and body.
pub(super) type Answer = (StatusCode, Bytes);

pub(super) fn answer(
    kinds: &Kinds,
    store: &mut Store,
    route: Route,
    headers: &HeaderMap,
    body: &[u8],
    now: Timestamp,
) -> Result<Answer, Refusal> {
    let ok = |object: Arc<Object>| Ok((StatusCode::OK, object.json().clone()));
    let value = |value: Value| Ok((StatusCode::OK, Bytes::from(value.to_string())));
    match route {
        Route::Health => Ok((StatusCode::OK, Bytes::from_static(b"ok"))),
        Route::Version => value(json!({"major": "1", "minor": "37", "gitVersion": "v1.37.0", "platform": "glass"})),
        Route::List(kind, selection) => Ok((StatusCode::OK, list(kinds, store, kind, &selection))),
        Route::Watch(..) => Err(bad_request("a watch has no body")),
        Route::Get(kind, key) => ok(store.get(kind, &key)?),
        Route::Create(kind, namespace, validation) => {
            let entry = kinds.get(kind);
            let looked_at = entry.begins_without_status() || validation == Validation::Strict;
            let own = if looked_at { None } else { entry.decode_own(body) };
            let made = match own {
                Some(parts) => store.create_decoded(kind, &namespace, parts, now)?,
                None => store.create(kind, &namespace, parse(body)?, validation, now)?,
            };
            Ok((StatusCode::CREATED, made.json().clone()))
        }
        Route::Update(kind, key, part, validation) => {
            let entry = kinds.get(kind);
            let own = if part == Part::Status { entry.decode_own_status(body) } else { entry.decode_own(body) };
            ok(match own {
                Some(parts) => store.update_decoded(kind, &key, parts, part)?,
                None => store.update(kind, &key, &parse(body)?, part, validation)?,
            })
        }
        Route::Patch(kind, key, part, validation) => {
            ok(store.patch(kind, &key, &patch(headers, body)?, part, validation)?)
        }
        Route::Delete(kind, key) => {
            let options = options(body)?;
            Ok(deleted(kinds, kind, store.delete(kind, &key, &options, now)?))
        }
        Route::DeleteAll(kind, selection) => {
            store.delete_all(kind, &selection, &options(body)?, now)?;
            Ok((StatusCode::OK, list(kinds, store, kind, &selection)))
        }
        Route::GetScale(kind, key) => value(store.scale(kind, &key)?),
        Route::UpdateScale(kind, key) => value(store.update_scale(kind, &key, &parse(body)?)?),
        Route::PatchScale(kind, key) => value(store.patch_scale(kind, &key, &patch(headers, body)?)?),
        Route::Bind(kind, key) => {
            store.bind(kind, &key, &parse(body)?, now)?;
            let status =
                json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201});
            Ok((StatusCode::CREATED, status.to_string().into()))
        }
        Route::Evict(kind, key) => {
            store.evict(kind, &key, &parse(body)?, now)?;
            let status =
                json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201});
            Ok((StatusCode::CREATED, status.to_string().into()))
        }
    }
}

/// The error of serde_json would show nothing but line and column, and even those are not for a Secret's body.
fn parse(body: &[u8]) -> Result<Value, Refusal> {
    json::read(body).map_err(|_| bad_request("the body of the request is not valid JSON"))
}

fn options(body: &[u8]) -> Result<DeleteOptions, Refusal> {
    if body.is_empty() { Ok(DeleteOptions::default()) } else { Ok(DeleteOptions::of(&parse(body)?)) }
}

fn patch(headers: &HeaderMap, body: &[u8]) -> Result<Patch, Refusal> {
    let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    Patch::of(media_type, parse(body)?).ok_or_else(|| unsupported_patch(&Patch::MEDIA_TYPES))
}

/// A list, out of its objects' own JSON.
fn list(kinds: &Kinds, store: &Store, kind: KindId, selection: &Selection) -> Bytes {
    let entry = kinds.get(kind);
    let head = format!(
        "{{\"kind\":\"{}List\",\"apiVersion\":\"{}\",\"metadata\":{{\"resourceVersion\":\"{}\"}},\"items\":[",
        entry.kind,
        entry.api_version(),
        store.revision()
    );
    let mut all = BytesMut::from(head.as_bytes());
    for (index, object) in store.list(kind, selection).enumerate() {
        if index > 0 {
            all.extend_from_slice(b",");
        }
        all.extend_from_slice(object.json());
    }
    all.extend_from_slice(b"]}");
    all.freeze()
}

/// The object if it stays for a while, else a `Status` that names it.
fn deleted(kinds: &Kinds, kind: KindId, deleted: Deleted) -> Answer {
    let entry = kinds.get(kind);
    match deleted {
        Deleted::Marked(object) => (StatusCode::OK, object.json().clone()),
        Deleted::Gone(object) => {
            let details =
                json!({"name": object.key.name, "group": entry.group, "kind": entry.plural, "uid": object.uid()});
            let status = json!({
                "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details,
            });
            (StatusCode::OK, status.to_string().into())
        }
    }
}
