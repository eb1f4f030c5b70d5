//! The properties that a runtime sets through `jvmOptions`, as `-Dalluxio.name=value` or `-Dgoosefs.name=value`.
//!
//! Fluid's chart writes a component's `jvmOptions` after its `properties`, Alluxio's `alluxio-config.sh` puts the options of all
//! components before those of one, and a JVM takes the last value. So the order of precedence, lowest first, is `spec.properties`,
//! `spec.jvmOptions`, the component's `properties`, and its `jvmOptions`.
//!
//! Differs: the types of the runtimes have no `jvmOptions`, so a stored object has these properties in `properties`.

use std::borrow::Cow;

use serde_json::Value;

use super::fluid::ALLUXIO_PROPERTIES;
use super::{Judged, Place, Refused, Rule, rule, says};
use crate::fluid::flavor::Flavor;

const FIELD: &str = "jvmOptions";

/// The parts of a runtime that have the field, and whether their JVMs are simulated.
const PARTS: [(&str, bool); 7] = [
    ("/spec", true),
    ("/spec/master", true),
    ("/spec/worker", true),
    ("/spec/fuse", true),
    ("/spec/jobMaster", false),
    ("/spec/jobWorker", false),
    ("/spec/apiGateway", false),
];

/// A property of Alluxio or GooseFS in `jvmOptions`.
#[derive(Debug)]
#[non_exhaustive]
pub struct JvmProperty<'a> {
    /// JSON pointer of the part that has the options, such as `/spec/master`.
    pub part: &'static str,
    /// Its index in the list.
    pub index: usize,
    /// With its prefix.
    pub name: &'a str,
    /// Whether the simulation reads it.
    pub acts: bool,
    value: &'a str,
}

/// What becomes of a property.
#[derive(PartialEq)]
enum Effect {
    Acts,
    Idle,
    Refused(&'static str),
}

/// The prefix of a kind's properties; none for a kind without JVMs.
fn prefix_of(kind: &str) -> Option<&'static str> {
    match kind {
        "AlluxioRuntime" => Some(Flavor::Alluxio.prefix()),
        "GooseFSRuntime" => Some(Flavor::GooseFs.prefix()),
        _ => None,
    }
}

/// The names and values that an item of the list defines. The chart joins the items with spaces, so one may hold several options.
fn definitions(item: &Value) -> impl Iterator<Item = (&str, &str)> {
    let words = item.as_str().unwrap_or_default().split_whitespace();
    words.filter_map(|word| word.strip_prefix("-D")).map(|option| option.split_once('=').unwrap_or((option, "")))
}

fn effect(kind: &str, name: &str, value: &str) -> Effect {
    if !prefix_of(kind).is_some_and(|prefix| name.starts_with(prefix)) {
        return Effect::Idle;
    }

    match rule(ALLUXIO_PROPERTIES, name) {
        Some(Rule::Acts) => Effect::Acts,
        Some(Rule::Only(words, _)) if says(words, value) => Effect::Acts,
        Some(Rule::Only(_, why)) => Effect::Refused(why),
        _ => Effect::Idle,
    }
}

/// Judges the list of options at `at`.
pub(super) fn judge(kind: &str, options: &Value, at: &[String], judged: &mut Judged) {
    let Some(items) = options.as_array() else {
        judged.refused.push(Refused { place: Place(at.to_vec()), why: "write a list of options" });
        return;
    };

    let mut idle = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let place = Place([at, &[index.to_string()]].concat());
        let mut is_idle = true;

        for (name, value) in definitions(item) {
            let effect = effect(kind, name, value);
            is_idle &= effect == Effect::Idle;

            if let Effect::Refused(why) = effect {
                judged.refused.push(Refused { place: place.clone(), why });
            }
        }

        if is_idle {
            idle.push(place);
        }
    }

    if idle.len() == items.len() {
        judged.idle.push(Place(at.to_vec()));
    } else {
        judged.idle.extend(idle);
    }
}

/// The properties in all `jvmOptions` of an object, those of each part in their order.
pub fn jvm_properties<'a>(kind: &str, object: &'a Value) -> Vec<JvmProperty<'a>> {
    let mut found = Vec::new();
    if prefix_of(kind).is_none() {
        return found;
    }

    for (part, is_simulated) in PARTS {
        let Some(items) = object.pointer(part).and_then(|part| part[FIELD].as_array()) else { continue };

        for (index, item) in items.iter().enumerate() {
            for (name, value) in definitions(item) {
                if name.starts_with(Flavor::Alluxio.prefix()) || name.starts_with(Flavor::GooseFs.prefix()) {
                    let acts = is_simulated && effect(kind, name, value) == Effect::Acts;
                    found.push(JvmProperty { part, index, name, acts, value });
                }
            }
        }
    }
    found
}

/// The object with the properties that act copied from each `jvmOptions` to the `properties` beside it. The others may be credentials.
pub fn with_jvm_properties<'a>(kind: &str, object: &'a Value) -> Cow<'a, Value> {
    let mut changed = Cow::Borrowed(object);

    for property in jvm_properties(kind, object).iter().filter(|property| property.acts) {
        let Some(part) = changed.to_mut().pointer_mut(property.part) else { continue };

        // Anything else is a mistake that the kind's type reports.
        let properties = &mut part["properties"];
        if properties.is_null() || properties.is_object() {
            properties[property.name] = property.value.into();
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_option_overrides_the_properties_beside_it() {
        let runtime = json!({"spec": {
            "jvmOptions": ["-Dalluxio.master.worker.timeout=1s", "-Dalluxio.root.option.secretKey=hush"],
            "master": {
                "properties": {"alluxio.master.worker.timeout": "2s"},
                "jvmOptions": ["-Dalluxio.master.worker.timeout=3s", " -Xmx1g  -Dalluxio.master.worker.timeout=4s"],
            },
            "worker": {"jvmOptions": ["-Dgoosefs.worker.block.heartbeat.interval=5s"]},
            "jobMaster": {"jvmOptions": ["-Dalluxio.master.worker.timeout=6s"]},
        }});

        let spec = &with_jvm_properties("AlluxioRuntime", &runtime)["spec"];

        assert_eq!(spec["properties"], json!({"alluxio.master.worker.timeout": "1s"}));
        assert_eq!(spec["master"]["properties"], json!({"alluxio.master.worker.timeout": "4s"}));
        assert_eq!(spec["worker"]["properties"], Value::Null);
        assert_eq!(spec["jobMaster"]["properties"], Value::Null);
    }

    #[test]
    fn each_option_is_judged_as_its_property() {
        let options = [
            "-Dgoosefs.user.file.writetype.default=THROUGH",
            "-Dsun.net.client.timeout=1",
            "-Dgoosefs.master.ufs.timeout=1s",
            "-Dgoosefs.user.file.writetype.default=SOON",
        ];
        let runtime = json!({"spec": {"fuse": {"jvmOptions": options}, "jvmOptions": "-Xmx1g"}});

        let judged = super::super::judge("GooseFSRuntime", &runtime);

        let idle = Vec::from_iter(judged.idle.iter().map(ToString::to_string));
        let refused = Vec::from_iter(judged.refused.iter().map(|field| field.place.to_string()));
        assert_eq!(idle, ["spec.fuse.jvmOptions[1]"]);
        assert_eq!(refused, ["spec.fuse.jvmOptions[2]", "spec.fuse.jvmOptions[3]", "spec.jvmOptions"]);
    }
}
