//! Bounds of numbers and lists: what a type cannot say.
//!
//! Follows the kubebuilder marks of fluid-cloudnative/fluid v1.0.8 and the messages of kube-openapi's validation. Differs: how many
//! pods there may be of a set is bounded, too, because each takes memory. A kind without an entry has no bounds.

use serde_json::Value;

use super::failure::FieldError;
use crate::kind::{Body, Kind};

/// A bound of a field.
enum Bound {
    /// A number.
    AtLeast(i64),
    /// A number.
    AtMost(i64),
    /// A list.
    Items(usize),
}

/// Pods of one set: more than a thousand nodes could run in a story.
const PODS_MAX: i64 = 10_000;

/// Kinds, and paths below their spec.
const BOUNDS: &[(&[&str], &str, Bound)] = &[
    (&["Dataset"], "mounts", Bound::Items(1)),
    (&["AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"], "tieredstore.levels", Bound::Items(1)),
    (&["AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"], "master.replicas", Bound::AtLeast(1)),
    (&["AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"], "master.replicas", Bound::AtMost(PODS_MAX)),
    (&["AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"], "replicas", Bound::AtMost(PODS_MAX)),
    (&["Deployment", "ReplicaSet", "StatefulSet"], "replicas", Bound::AtMost(PODS_MAX)),
    (&["Job"], "parallelism", Bound::AtMost(PODS_MAX)),
];

/// Every field of a new or changed object that is out of its bounds.
pub(super) fn check(kind: &Kind, body: &Body, errors: &mut Vec<FieldError>) {
    let Some(spec) = body.get("spec") else { return };
    for (kinds, path, bound) in BOUNDS {
        if kinds.contains(&kind.kind.as_str()) {
            let steps: Vec<&str> = path.split('.').collect();
            walk(spec, "spec".into(), &steps, bound, errors);
        }
    }
}

fn walk(value: &Value, at: String, steps: &[&str], bound: &Bound, errors: &mut Vec<FieldError>) {
    match steps {
        [] => errors.extend(broken(value, at, bound)),
        [field, rest @ ..] => {
            if let Some(value) = value.get(field) {
                walk(value, format!("{at}.{field}"), rest, bound, errors);
            }
        }
    }
}

fn broken(value: &Value, at: String, bound: &Bound) -> Option<FieldError> {
    let (found, rule) = match (bound, value) {
        (Bound::AtLeast(least), Value::Number(number)) if number.as_i64().is_some_and(|number| number < *least) => {
            (number.to_string(), format!("should be greater than or equal to {least}"))
        }
        (Bound::AtMost(most), Value::Number(number)) if number.as_i64().is_none_or(|number| number > *most) => {
            (number.to_string(), format!("should be less than or equal to {most}"))
        }
        (Bound::Items(least), Value::Array(items)) if items.len() < *least => {
            (items.len().to_string(), format!("should have at least {least} items"))
        }
        _ => return None,
    };
    let message = format!("Invalid value: {found}: {at} in body {rule}");
    Some(FieldError { field: at, reason: "FieldValueInvalid", message })
}
