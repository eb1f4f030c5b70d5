//! The faults that a scenario file writes as the harness's registry has them.
//!
//! These are the kinds without a variant in [`Fault`], and two kinds that scenarios of executables spell in another way.

use std::ops::Deref;

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema};
use serde_json::{Value, json};

use super::Fault;
use super::scene::{self, Scene};
use crate::base::Stream;
use crate::erased;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::{Entry, Hits, REGISTRY};
use crate::harness::inject::ledger::Layer;
use crate::scenario::{Span, Targets};

/// A fault of the registry with its targets.
#[derive(Debug, Clone)]
pub struct Registered(pub Placed<Targets>);

impl Deref for Registered {
    type Target = Placed<Targets>;

    fn deref(&self) -> &Placed<Targets> {
        &self.0
    }
}

impl PartialEq for Registered {
    fn eq(&self, other: &Self) -> bool {
        self.kind.name == other.kind.name && self.written() == other.written()
    }
}

impl Eq for Registered {}

impl From<Placed<Targets>> for Fault {
    fn from(fault: Placed<Targets>) -> Self {
        Self::Registered(Registered(fault))
    }
}

/// The kinds without a variant.
pub(super) fn kinds() -> impl Iterator<Item = &'static Entry> {
    REGISTRY.iter().filter(|kind| !Fault::NAMES.contains(&kind.name))
}

/// For a kind with two spellings: the key that only the registry's has.
pub(super) fn own_key(kind: &Entry) -> Option<&'static str> {
    match kind.name {
        "clock_jump" => Some("seconds"),
        "terminate" => Some("for"),
        _ => None,
    }
}

pub(crate) const fn ends_leadership(kind: &Entry) -> bool {
    matches!(kind.blocks, Some(Layer::Process | Layer::Scheduling | Layer::Power))
}

impl Fault {
    /// The keys of all faults in a scenario file.
    pub fn keys() -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().chain(kinds().map(|kind| kind.name))
    }

    /// The kinds that a storm brings only if its `faults` name them.
    pub(crate) fn on_request() -> impl Iterator<Item = &'static str> {
        kinds().filter(|kind| kind.on_request).map(|kind| kind.name)
    }

    /// The fault of the registry, if it is one.
    pub(crate) const fn registered(&self) -> Option<&Placed<Targets>> {
        match self {
            Self::Registered(fault) => Some(&fault.0),
            _ => None,
        }
    }

    /// Reads a kind that has two spellings.
    pub(super) fn read_either(kind: &'static Entry, written: Value) -> Result<Self, String> {
        if own_key(kind).is_some_and(|key| written.get(key).is_some()) {
            return Placed::read(kind, written).map(Self::from);
        }

        let read = match kind.name {
            "terminate" => erased::from_value(&written).map(Self::Terminate),
            _ => erased::from_value(&written).map(Self::ClockJump),
        };
        read.map_err(|error| error.to_string())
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
    for kind in kinds().chain(REGISTRY.iter().filter(|kind| own_key(kind).is_some())) {
        let mut fields = (kind.schema)(&mut generator).to_value();
        let about = fields.as_object_mut().and_then(|keys| keys.remove("description"));
        let key = kind.hits.key();
        let mut own = fields["required"].as_array().cloned().unwrap_or_default();
        if own.is_empty() {
            // It tells the two spellings apart.
            own.extend(own_key(kind).map(Value::from));
        }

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
    fn a_fault_is_read_in_the_spelling_of_executables_too() {
        for (text, shown) in [
            ("clock_jump: {target: leader, seconds: -5, for: 2s}", "clock_jump leader for 2s"),
            ("clock_jump: {target: leader, by: 5s, back: true}", "clock_jump leader"),
            ("terminate: {target: leader, for: 2s}", "terminate leader for 2s"),
            ("terminate: leader", "terminate leader"),
        ] {
            let step: Step = serde_saphyr::from_str(text).unwrap();
            let written = serde_json::to_string(&step).unwrap();

            assert_eq!(step.to_string(), shown);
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
