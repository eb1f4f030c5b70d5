//! S16: API objects keep the invariants that Kubernetes documents, in every version that is seen.
//!
//! No fault excuses a violation: a controller may lag, but what it writes is consistent.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use stormglass_kube::store::{Object, Selection, Store};

use crate::base::SimTime;
use crate::oracle::Violation;
use crate::oracle::judge::Finding;
use crate::oracle::observer::Observer;

enum Rule {
    /// Once it has a value, it keeps it.
    SetOnce,
    NeverFalls,
    /// It is at most this other field.
    AtMost(&'static str),
    /// It keeps any of these values.
    Final(&'static [&'static str]),
    /// With this value, the other field is set.
    Needs(&'static str, &'static str),
    /// It grows when `spec` changes.
    FollowsSpec,
}

const SETS: &[&str] = &["Deployment", "ReplicaSet", "StatefulSet"];

/// The kinds, or none for all; the field; its rule.
const RULES: &[(&[&str], &str, Rule)] = &[
    (&[], "metadata.creationTimestamp", Rule::SetOnce),
    (&[], "metadata.generation", Rule::NeverFalls),
    (&[], "status.observedGeneration", Rule::AtMost("metadata.generation")),
    (&["DaemonSet", "Deployment", "Job", "ReplicaSet", "StatefulSet"], "metadata.generation", Rule::FollowsSpec),
    (SETS, "status.readyReplicas", Rule::AtMost("status.replicas")),
    (SETS, "status.availableReplicas", Rule::AtMost("status.readyReplicas")),
    (SETS, "status.updatedReplicas", Rule::AtMost("status.replicas")),
    (&["DaemonSet"], "status.numberReady", Rule::AtMost("status.currentNumberScheduled")),
    (&["DaemonSet"], "status.currentNumberScheduled", Rule::AtMost("status.desiredNumberScheduled")),
    (&["Job"], "status.succeeded", Rule::NeverFalls),
    (&["Job"], "status.failed", Rule::NeverFalls),
    (&["Job"], "status.completionTime", Rule::SetOnce),
    (&["PersistentVolumeClaim"], "spec.volumeName", Rule::SetOnce),
    (&["PersistentVolumeClaim"], "status.phase", Rule::Needs("Bound", "spec.volumeName")),
    (&["Pod"], "spec.nodeName", Rule::SetOnce),
    (&["Pod"], "status.phase", Rule::Final(&["Succeeded", "Failed"])),
    (&["Pod"], "status.phase", Rule::Needs("Running", "spec.nodeName")),
];

static NULL: Value = Value::Null;

impl Rule {
    /// Why `field` of the version `now` cannot follow the version `before`.
    fn broken<'a>(
        &self,
        field: &str,
        before: &dyn Fn(&str) -> &'a Value,
        now: &dyn Fn(&str) -> &'a Value,
    ) -> Option<String> {
        let (was, is) = (before(field), now(field));
        let number = |value: &Value| value.as_u64().unwrap_or(0);
        let changed = match self {
            Self::SetOnce => !was.is_null() && was != "" && was != is,
            Self::NeverFalls => number(is) < number(was),
            Self::Final(values) => values.iter().any(|value| was == value) && was != is,
            Self::AtMost(other) => {
                return (number(is) > number(now(other))).then(|| format!("{other} is {}", number(now(other))));
            }
            Self::Needs(value, other) => {
                return (is == value && now(other).is_null()).then(|| format!("{other} is not set"));
            }
            Self::FollowsSpec => {
                return (was == is && before("spec") != now("spec")).then(|| "the spec changed".into());
            }
        };
        changed.then(|| format!("it was {was}"))
    }
}

/// A version of an object. Its body is parsed only as far as the rules read it.
struct Version {
    object: Arc<Object>,
    created: Value,
    generation: Value,
}

impl Version {
    fn of(object: &Arc<Object>) -> Self {
        let created = json!(object.meta.creation_timestamp);
        Self { object: object.clone(), created, generation: json!(object.meta.generation) }
    }

    fn field(&self, path: &str) -> &Value {
        match path {
            "metadata.creationTimestamp" => &self.created,
            "metadata.generation" => &self.generation,
            _ => self.object.at(path).unwrap_or(&NULL),
        }
    }
}

/// The last version of each object, by uid.
#[derive(Default)]
pub(crate) struct ApiObjects {
    seen: BTreeMap<String, Version>,
    revision: u64,
}

impl Observer for ApiObjects {
    fn observe(&mut self, store: &Store, at: SimTime, finding: &mut Finding) {
        let since = std::mem::replace(&mut self.revision, store.decisive_revision());
        if since == self.revision {
            return;
        }

        let everything = Selection::default();
        for (id, kind) in store.kinds().iter().filter(|(_, kind)| !matches!(&*kind.kind, "Event" | "Lease")) {
            for object in store.list(id, &everything).filter(|object| object.version > since) {
                let now = Version::of(object);
                let before = self.seen.get(object.uid()).unwrap_or(&now);
                check(&kind.kind, &object.key.name, [&|path| before.field(path), &|path| now.field(path)], at, finding);
                self.seen.insert(object.uid().into(), now);
            }
        }
    }
}

/// The fields of a version, by their paths.
type Fields<'f, 'v> = &'f dyn Fn(&str) -> &'v Value;

fn check(kind: &str, name: &str, [before, now]: [Fields<'_, '_>; 2], at: SimTime, finding: &mut Finding) {
    for (_, field, rule) in RULES.iter().filter(|(kinds, ..)| kinds.is_empty() || kinds.contains(&kind)) {
        finding.check(rule.broken(field, before, now).map(|why| Violation::InvalidApiObject {
            object: format!("{} {name}", kind.to_lowercase()),
            field: (*field).into(),
            shown: now(field).to_string(),
            why,
            at,
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field<'a>(object: &'a Value, path: &str) -> &'a Value {
        path.split('.').try_fold(object, |value, key| value.get(key)).unwrap_or(&NULL)
    }

    #[test]
    fn each_rule_fires_and_lets_a_legal_change_pass() {
        let pod = |node, phase| json!({"spec": {"nodeName": node}, "status": {"phase": phase}});
        let set = |generation, spec, ready| json!({"metadata": {"generation": generation}, "spec": spec, "status": {"replicas": 2, "readyReplicas": ready}});
        for (kind, before, now, want) in [
            ("Pod", pod(None, "Pending"), pod(Some("a"), "Running"), None),
            ("Pod", pod(Some("a"), "Running"), pod(Some("b"), "Running"), Some("spec.nodeName")),
            ("Pod", pod(Some("a"), "Failed"), pod(Some("a"), "Running"), Some("status.phase")),
            ("Pod", pod(None, "Pending"), pod(None, "Running"), Some("status.phase")),
            ("StatefulSet", set(1, 1, 2), set(2, 2, 1), None),
            ("StatefulSet", set(1, 1, 2), set(1, 1, 3), Some("status.readyReplicas")),
            ("StatefulSet", set(1, 1, 2), set(1, 2, 2), Some("metadata.generation")),
            ("StatefulSet", set(2, 1, 2), set(1, 1, 2), Some("metadata.generation")),
        ] {
            let mut finding = Finding::default();
            check(kind, "x", [&|path| field(&before, path), &|path| field(&now, path)], SimTime::ZERO, &mut finding);
            assert!(finding.violations.iter().all(|found| found.name() == "InvalidApiObject"));
            let fields: Vec<_> = finding.violations.iter().map(|found| found.cause().1).collect();
            assert_eq!(fields, Vec::from_iter(want), "{before} {now}");
        }
    }
}
