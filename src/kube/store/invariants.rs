//! What holds between two versions of an object, whichever request wrote the second. Controllers rely on it.
//!
//! A violation is reported, and the write goes on. The object may be a Secret, so messages name no field of a body
//! except a pod's node.

use serde_json::Value;
use stormglass_planted::always;

use super::object::Object;
use crate::kind::Kind;

/// Checks that `new` may follow `old` under the same name.
pub(super) fn assert_successor(kind: &Kind, old: &Object, new: &Object) {
    let word = &kind.kind;

    always!(old.version < new.version, "{word} {new:?} replaced {old:?}, whose resource version is not lower");
    always!(old.uid() == new.uid(), "the uid of {word} {new:?} changed from {} to {}", old.uid(), new.uid());
    always!(!old.is_deleting() || new.is_deleting(), "{word} {new:?} lost its deletion timestamp");
    always!(
        old.meta.generation <= new.meta.generation,
        "the generation of {word} {new:?} went back from {:?} to {:?}",
        old.meta.generation,
        new.meta.generation
    );

    // Most writes of a pod leave its spec alone, and then the spec need not be parsed.
    if word == "Pod" && !kind.custom && old.body.field("spec") != new.body.field("spec") {
        let before = node_of(old);
        let after = node_of(new);
        always!(
            before.is_empty() || before == after,
            "pod {new:?} was bound to node {before:?} and is now on {after:?}"
        );
    }
}

/// The node that a pod is bound to; empty if it has none.
fn node_of(pod: &Object) -> &str {
    pod.at("spec.nodeName").and_then(Value::as_str).unwrap_or_default()
}
