//! Strategic merge patch: as a JSON merge patch, but lists whose elements have a merge key are merged by it.
//!
//! Follows apimachinery `pkg/util/strategicpatch` with the merge keys of kubernetes' types, by the name of the field that
//! holds the list: no such name has two keys in the kinds that we know, except `ports`. Understands `$patch` (`delete`,
//! `replace`, `merge`), `$deleteFromPrimitiveList/…`, `$setElementOrder/…` and `$retainKeys`; another directive is refused.

use serde_json::{Map, Value};

use super::patch;

/// How the elements of a list are told apart.
enum Identity {
    /// By one of their fields.
    Key(&'static str),
    /// By themselves: texts.
    Whole,
    /// Not at all: the list is replaced.
    Atomic,
}

/// By the field's name. `items`: what the lists hold, to tell a container's ports from a service's.
fn identity(field: &str, lists: [&[Value]; 2]) -> Identity {
    let has = |key: &str| lists.iter().any(|list| list.iter().any(|item| item.get(key).is_some()));
    match field {
        "containers"
        | "initContainers"
        | "ephemeralContainers"
        | "volumes"
        | "env"
        | "imagePullSecrets"
        | "secrets" => Identity::Key("name"),
        "volumeMounts" => Identity::Key("mountPath"),
        "volumeDevices" => Identity::Key("devicePath"),
        "ports" if has("containerPort") => Identity::Key("containerPort"),
        "ports" => Identity::Key("port"),
        "conditions" | "addresses" => Identity::Key("type"),
        "ownerReferences" => Identity::Key("uid"),
        "hostAliases" | "podIPs" | "hostIPs" => Identity::Key("ip"),
        "topologySpreadConstraints" => Identity::Key("topologyKey"),
        "finalizers" | "podCIDRs" => Identity::Whole,
        // Taints, tolerations, volumesAttached, volumesInUse, subsets and all else have no merge key upstream.
        _ => Identity::Atomic,
    }
}

/// Merges `patch` into `target`.
///
/// # Errors
/// A directive that is not understood, or an element without its merge key.
pub fn merge(target: &mut Value, patch: &Value) -> Result<(), String> {
    let Value::Object(fields) = patch else {
        *target = patch.clone();
        return Ok(());
    };
    match fields.get("$patch").map(|directive| directive.as_str().unwrap_or_default()) {
        None | Some("merge") => {}
        Some("replace") => {
            *target = Value::Object(plain(fields));
            return Ok(());
        }
        Some("delete") => {
            *target = Value::Object(Map::new());
            return Ok(());
        }
        Some(other) => return Err(format!("unrecognized type: {other}")),
    }
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    let Value::Object(object) = target else { return Ok(()) };
    if let Some(keep) = fields.get("$retainKeys").and_then(Value::as_array) {
        object.retain(|key, _| keep.iter().any(|kept| kept.as_str() == Some(key)));
    }
    for (key, value) in fields {
        field(object, key, value)?;
    }
    // The order directives come last: they arrange what the others left.
    for (key, value) in fields {
        if let (Some(list), Value::Array(order)) = (key.strip_prefix("$setElementOrder/"), value) {
            arrange(object, list, order);
        }
    }
    Ok(())
}

/// The patch that makes what was applied `before` into what is applied `now`: `now` itself, and the removal of what only `before` had
/// (`CreateThreeWayMergePatch`; what others wrote stays). Without `lists` it is a JSON merge patch, which replaces them whole.
pub fn applied(before: &Value, now: &Value, lists: bool) -> Value {
    let mut patch = now.clone();
    remove_missing("", before, &mut patch, lists);
    patch
}

fn remove_missing(field: &str, before: &Value, patch: &mut Value, lists: bool) {
    match patch {
        Value::Object(patch) => {
            patch.iter_mut().for_each(|(key, new)| remove_missing(key, &before[key.as_str()], new, lists));
            for (key, old) in before.as_object().into_iter().flatten() {
                let Some(new) = patch.get(key) else {
                    patch.insert(key.clone(), Value::Null);
                    continue;
                };
                if let (Value::Array(old), Value::Array(new)) = (old, new)
                    && lists
                    && matches!(identity(key, [old, new]), Identity::Whole)
                {
                    let gone: Vec<Value> = old.iter().filter(|item| !new.contains(item)).cloned().collect();
                    patch.insert(format!("$deleteFromPrimitiveList/{key}"), gone.into());
                }
            }
            // A variable can name only those before it, so the order of the manifest counts.
            let order = |(field, list): (&String, &Value)| {
                let items = list.as_array().filter(|items| lists && items.len() > 1)?;
                let Identity::Key(key) = identity(field, [items, &[]]) else { return None };
                let kept = items.iter().filter(|item| item.get("$patch").is_none());
                Some((
                    format!("$setElementOrder/{field}"),
                    kept.map(|item| serde_json::json!({key: item[key]})).collect(),
                ))
            };
            let orders: Vec<(String, Value)> = patch.iter().filter_map(order).collect();
            patch.extend(orders);
            // The API knows one of these types at a time: what a default added for the one before goes too.
            if lists && matches!(field, "strategy" | "volumes") {
                let kept: Vec<Value> = patch.keys().map(|key| key.as_str().into()).collect();
                patch.insert("$retainKeys".into(), kept.into());
            }
        }
        Value::Array(patch) if lists => {
            let before = before.as_array().map_or(&[][..], Vec::as_slice);
            let Identity::Key(key) = identity(field, [before, patch]) else { return };
            for new in patch.iter_mut() {
                let old = before.iter().find(|old| old.get(key) == new.get(key));
                remove_missing(field, old.unwrap_or(&Value::Null), new, lists);
            }
            let gone = before.iter().filter(|old| !patch.iter().any(|new| new.get(key) == old.get(key)));
            let gone: Vec<Value> = gone.map(|old| serde_json::json!({"$patch": "delete", key: old[key]})).collect();
            patch.extend(gone);
        }
        _ => {}
    }
}

/// Without directives.
fn plain(fields: &Map<String, Value>) -> Map<String, Value> {
    fields.iter().filter(|(key, _)| !key.starts_with('$')).map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn field(object: &mut Map<String, Value>, key: &str, value: &Value) -> Result<(), String> {
    if let Some(list) = key.strip_prefix("$deleteFromPrimitiveList/") {
        if let (Some(Value::Array(items)), Value::Array(gone)) = (object.get_mut(list), value) {
            items.retain(|item| !gone.contains(item));
        }
        return Ok(());
    }
    if key.starts_with("$setElementOrder/") || matches!(key, "$patch" | "$retainKeys") {
        return Ok(());
    }
    if key.starts_with('$') {
        return Err(format!("unrecognized directive: {key}"));
    }
    match value {
        Value::Null => drop(object.remove(key)),
        Value::Array(items) => {
            let current = match object.remove(key) {
                Some(Value::Array(current)) => current,
                _ => Vec::new(),
            };
            object.insert(key.into(), Value::Array(list(key, current, items)?));
        }
        Value::Object(_) => merge(object.entry(key).or_insert(Value::Null), value)?,
        other => patch::merge(object.entry(key).or_insert(Value::Null), other),
    }
    Ok(())
}

fn list(field: &str, mut current: Vec<Value>, items: &[Value]) -> Result<Vec<Value>, String> {
    let directive = |item: &Value| item.get("$patch").and_then(Value::as_str).map(str::to_owned);
    if items.iter().any(|item| {
        item.get("$patch").is_some_and(|d| d == "replace") && item.as_object().is_some_and(|o| o.len() == 1)
    }) {
        return Ok(items.iter().filter(|item| directive(item).is_none()).cloned().collect());
    }
    let key = match identity(field, [&current, items]) {
        Identity::Atomic => return Ok(items.to_vec()),
        Identity::Whole => {
            for item in items {
                if !current.contains(item) {
                    current.push(item.clone());
                }
            }
            return Ok(current);
        }
        Identity::Key(key) => key,
    };
    for item in items {
        let id = item.get(key).ok_or_else(|| format!("map: {field} does not contain declared merge key: {key}"))?;
        let same = current.iter().position(|other| other.get(key) == Some(id));
        match (directive(item).as_deref(), same) {
            (Some("delete"), _) => current.retain(|other| other.get(key) != Some(id)),
            (_, Some(at)) => merge(&mut current[at], item)?,
            (_, None) => {
                let mut new = Value::Null;
                merge(&mut new, item)?;
                current.push(new);
            }
        }
    }
    Ok(current)
}

/// Puts the elements of a list in the order asked for; others keep their order, behind.
fn arrange(object: &mut Map<String, Value>, field: &str, order: &[Value]) {
    let Some(Value::Array(items)) = object.get_mut(field) else { return };
    let key = match identity(field, [items, order]) {
        Identity::Key(key) => Some(key),
        Identity::Whole => None,
        Identity::Atomic => return,
    };
    let same = |item: &Value, wanted: &Value| match key {
        Some(key) => item.get(key) == wanted.get(key),
        None => item == wanted,
    };
    items.sort_by_key(|item| order.iter().position(|wanted| same(item, wanted)).unwrap_or(order.len()));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_merge_by_their_keys() {
        let rows = [
            (
                json!({"containers": [{"name": "a", "image": "x"}, {"name": "b"}]}),
                json!({"containers": [{"name": "a", "image": "y"}, {"name": "c"}]}),
                Some(json!({"containers": [{"name": "a", "image": "y"}, {"name": "b"}, {"name": "c"}]})),
            ),
            (
                json!({"containers": [{"name": "a"}, {"name": "b"}]}),
                json!({"containers": [{"name": "a", "$patch": "delete"}]}),
                Some(json!({"containers": [{"name": "b"}]})),
            ),
            (json!({"containers": []}), json!({"containers": [{"image": "y"}]}), None),
            (
                json!({"taints": [{"key": "a"}]}),
                json!({"taints": [{"key": "b"}]}),
                Some(json!({"taints": [{"key": "b"}]})),
            ),
            (
                json!({"conditions": [{"type": "Ready", "status": "True"}, {"type": "X"}]}),
                json!({"conditions": [{"type": "Ready", "status": "False"}], "$setElementOrder/conditions": [
                    {"type": "X"}, {"type": "Ready"},
                ]}),
                Some(json!({"conditions": [{"type": "X"}, {"type": "Ready", "status": "False"}]})),
            ),
            (json!({"finalizers": ["a"]}), json!({"finalizers": ["b", "a"]}), Some(json!({"finalizers": ["a", "b"]}))),
            (
                json!({"finalizers": ["a", "b"]}),
                json!({"$deleteFromPrimitiveList/finalizers": ["a"]}),
                Some(json!({"finalizers": ["b"]})),
            ),
            (
                json!({"labels": {"a": "1", "b": "2"}}),
                json!({"labels": {"a": null}}),
                Some(json!({"labels": {"b": "2"}})),
            ),
            (
                json!({"strategy": {"type": "A", "rolling": {}}}),
                json!({"strategy": {"$retainKeys": ["type"], "type": "B"}}),
                Some(json!({"strategy": {"type": "B"}})),
            ),
            (
                json!({"spec": {"a": 1}}),
                json!({"spec": {"$patch": "replace", "b": 2}}),
                Some(json!({"spec": {"b": 2}})),
            ),
            (json!({}), json!({"$unknown": 1}), None),
            (
                json!({"ports": [{"port": 1, "name": "a"}]}),
                json!({"ports": [{"port": 1, "name": "b"}, {"port": 2}]}),
                Some(json!({"ports": [{"port": 1, "name": "b"}, {"port": 2}]})),
            ),
        ];
        for (object, patch, want) in rows {
            let mut merged = object.clone();
            let done = merge(&mut merged, &patch);
            assert_eq!(done.ok().map(|()| merged), want, "{object} {patch}");
        }
    }

    #[test]
    fn what_is_applied_no_more_goes_and_what_others_wrote_stays() {
        let rows = [
            // Before, now, there, after.
            (json!({"a": 1, "b": 2}), json!({"a": 1}), json!({"a": 1, "b": 2, "c": 3}), json!({"a": 1, "c": 3})),
            (
                json!({"spec": {"nodeSelector": {"disk": "ssd"}}}),
                json!({"spec": {}}),
                json!({"spec": {"nodeSelector": {"disk": "ssd"}, "replicas": 1}}),
                json!({"spec": {"replicas": 1}}),
            ),
            (
                json!({"containers": [{"name": "a", "tty": true}, {"name": "b"}]}),
                json!({"containers": [{"name": "a"}]}),
                json!({"containers": [{"name": "a", "tty": true, "image": "i"}, {"name": "b"}, {"name": "injected"}]}),
                json!({"containers": [{"name": "a", "image": "i"}, {"name": "injected"}]}),
            ),
            (
                json!({"finalizers": ["a", "b"]}),
                json!({"finalizers": ["b"]}),
                json!({"finalizers": ["a", "b", "c"]}),
                json!({"finalizers": ["b", "c"]}),
            ),
            (
                json!({"strategy": {"type": "RollingUpdate"}}),
                json!({"strategy": {"type": "Recreate"}}),
                json!({"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}}),
                json!({"strategy": {"type": "Recreate"}}),
            ),
            (
                json!({"volumes": [{"name": "v", "emptyDir": {}}]}),
                json!({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]}),
                json!({"volumes": [{"name": "v", "emptyDir": {}}]}),
                json!({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]}),
            ),
            (Value::Null, json!({"a": 1}), json!({"b": 2}), json!({"a": 1, "b": 2})),
        ];
        for (before, now, there, want) in rows {
            let mut after = there.clone();
            merge(&mut after, &applied(&before, &now, true)).unwrap();
            assert_eq!(after, want, "{before} {now} {there}");
        }
        let (before, now) = (json!({"mounts": [{"name": "a"}], "x": 1}), json!({"mounts": [{"name": "b"}]}));
        assert_eq!(applied(&before, &now, false), json!({"mounts": [{"name": "b"}], "x": null}));
    }
}
