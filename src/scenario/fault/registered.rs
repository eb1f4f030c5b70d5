//! Faults of the harness's registry that have no variant in [`Fault`], which is released and cannot grow.
//!
//! Such a fault is kept as a [`Fault::SnapshotVolumes`] of its targets, under a name that no snapshot has: a NUL, its key, a space and
//! its fields as JSON. Code that matches that variant must ask [`Fault::registered`] first.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::scene::{self, Scene};
use super::{Fault, VolumeImage};
use crate::base::Stream;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Entry, Hits, REGISTRY};
use crate::scenario::{Span, Targets};

/// The kinds that are written as the registry has them.
pub(super) fn kinds() -> impl Iterator<Item = &'static Entry> {
    REGISTRY.iter().filter(|kind| !Fault::NAMES.contains(&kind.name))
}

impl From<Placed<Targets>> for Fault {
    fn from(fault: Placed<Targets>) -> Self {
        Self::SnapshotVolumes(VolumeImage {
            name: format!("\0{} {}", fault.kind.name, fault.written()),
            target: fault.target,
        })
    }
}

impl Fault {
    /// The keys of all faults in a scenario file.
    pub(crate) fn keys() -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().chain(kinds().map(|kind| kind.name))
    }

    /// The kinds that a storm brings only if its `faults` name them.
    pub(crate) fn on_request() -> impl Iterator<Item = &'static str> {
        kinds().filter(|kind| kind.on_request).map(|kind| kind.name)
    }

    /// The fault of the registry that it holds.
    pub(crate) fn registered(&self) -> Option<Placed<Targets>> {
        let (kind, Self::SnapshotVolumes(image)) = (self.registered_kind()?, self) else { return None };
        let mut fault =
            Placed::<Targets>::read(kind, serde_json::from_str(image.name.split_once(' ')?.1).ok()?).ok()?;
        fault.target.clone_from(&image.target);
        Some(fault)
    }

    /// Written with loops, because released callers are `const`.
    pub(super) const fn registered_kind(&self) -> Option<&'static Entry> {
        let Self::SnapshotVolumes(image) = self else { return None };
        let [0, written @ ..] = image.name.as_bytes() else { return None };
        let mut kinds = REGISTRY;
        while let [kind, others @ ..] = kinds {
            let (mut name, mut rest) = (kind.name.as_bytes(), written);
            while let ([a, name_rest @ ..], [b, written_rest @ ..]) = (name, rest)
                && *a == *b
            {
                (name, rest) = (name_rest, written_rest);
            }
            if let ([], [b' ', ..]) = (name, rest) {
                return Some(kind);
            }
            kinds = others;
        }
        None
    }
}

/// One of the kind `name`, as storms bring it.
pub(super) fn draw(name: &str, scene: &Scene, rng: &mut Stream, lasting: Span) -> Option<Fault> {
    let kind = kinds().find(|kind| kind.name == name)?;
    let (target, to) = match kind.hits {
        Hits::Process | Hits::Host => (scene.program(rng)?, None),
        Hits::Machine => (scene.machine(rng)?, None),
        Hits::Disk => (scene.disk(rng)?, None),
        Hits::Link => scene.link(rng).map(|(from, to)| (from, Some(to)))?,
    };
    let mut fault = Placed::draw(kind, target, to, lasting, rng);
    if kind.hits == Hits::Link {
        fault.direction = scene::direction(rng);
    }
    Some(fault.into())
}

/// Adds these kinds to the schema of [`Fault`].
pub(super) fn with_registered(schema: &mut Schema) {
    let mut generator = SchemaSettings::default().with(|settings| settings.inline_subschemas = true).into_generator();
    let shared = |name: &str, about: &str| json!({ "description": about, "$ref": format!("#/$defs/{name}") });
    for kind in kinds() {
        let mut fields = (kind.schema)(&mut generator).to_value();
        let about = fields.as_object_mut().and_then(|keys| keys.remove("description"));
        let (key, own) = (kind.hits.key(), fields["required"].as_array().cloned().unwrap_or_default());
        fields["required"] = [json!(key)].into_iter().chain(own.iter().cloned()).collect();
        fields["properties"][key] = shared("Targets", "Target hosts.");
        if kind.hits == Hits::Link {
            fields["properties"]["to"] = shared("Targets", "The other side; all other hosts if not given.");
            fields["properties"]["direction"] = shared("Direction", "Direction of the affected traffic.");
        }
        if let Some(key) = kind.lasts {
            fields["properties"][key] = shared(&Span::schema_name(), "Duration. Default: until healed.");
        }
        if own.is_empty() {
            fields = json!({ "anyOf": [{ "$ref": "#/$defs/Targets" }, fields] });
        }
        let variant = json!({
            "description": about,
            "type": "object",
            "properties": { kind.name: fields },
            "required": [kind.name],
            "additionalProperties": false
        });
        schema.get_mut("oneOf").and_then(Value::as_array_mut).into_iter().for_each(|all| all.push(variant.clone()));
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::Step;

    #[test]
    fn a_registered_fault_is_read_and_written_under_its_own_key() {
        for (text, shown) in [
            ("disk_read_only: {target: leader, for: 5s}", "disk_read_only leader for 5s"),
            ("disk_read_only: worker/0", "disk_read_only worker/0"),
            ("moment: {says: x, then: {disk_read_only: masters}}", "disk_read_only masters"),
        ] {
            let step: Step = serde_saphyr::from_str(text).unwrap();
            let fault = step.fault().unwrap();
            assert_eq!((fault.to_string().as_str(), fault.needs_kubernetes()), (shown, false));
            let written = serde_json::to_string(&step).unwrap();
            assert!(!written.contains("snapshot"), "{written}");
            assert_eq!(serde_json::from_str::<Step>(&written).unwrap(), step);
        }
    }

    #[test]
    fn its_keys_are_checked() {
        for (fields, error) in
            [("{target: leader, of: 5s}", "unknown field `of`"), ("{for: 5s}", "missing field `target`")]
        {
            let found = serde_saphyr::from_str::<Step>(&format!("disk_read_only: {fields}")).unwrap_err().to_string();
            assert!(found.contains(error), "{found}");
        }
    }
}
