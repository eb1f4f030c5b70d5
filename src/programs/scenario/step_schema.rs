//! The JSON Schema of the key `steps`, from the registry of steps.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};
use stormglass_lab::__private::{Detail, StepKind, Targets};
use stormglass_lab::harness::value::Span;

use super::steps::REMEDIES;

fn one_key(key: &str, about: &Value, value: Value) -> Value {
    json!({"type": "object", "description": about, "properties": {key: value}, "required": [key], "additionalProperties": false})
}

/// The schema of the list of steps.
pub(super) fn schema(generator: &mut SchemaGenerator) -> Schema {
    let span = generator.subschema_for::<Span>().to_value();
    let hosts = json!({"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]});

    let mut faults = Vec::new();
    for kind in StepKind::all() {
        let (about, keys) = own_keys(kind);
        faults.push(one_key(kind.name, &about, json!({"anyOf": [hosts, with_shared_keys(kind, keys, &hosts, &span)]})));
    }

    let moment = json!({
        "type": "object",
        "properties": {
            "says": {"type": "string"},
            "nth": {"type": "integer", "minimum": 1},
            "after": {"type": "string"},
            "on": hosts,
            "delay": span,
            "within": span,
            "crash_state": {"type": "integer", "minimum": 0, "maximum": 255},
            "check_after": span,
            "then": {"anyOf": faults},
        },
        "required": ["says"],
        "additionalProperties": false
    });
    let mut steps = vec![
        one_key("wait", &json!("Let simulated time pass."), span),
        one_key("moment", &json!("Wait for a log line or a disk call, or inject a fault when it comes."), moment),
    ];
    for remedy in REMEDIES {
        let target = json!({"anyOf": [hosts, one_key("target", &json!("The hosts."), hosts.clone())]});
        steps.push(one_key(remedy, &json!("End earlier faults that have no duration."), target));
    }
    steps.extend(faults);

    json_schema!({"type": "array", "items": {"anyOf": steps}})
}

/// The description of a kind, and the schema of the keys that only it has.
fn own_keys(kind: &StepKind) -> (Value, Value) {
    let mut inlining = SchemaSettings::default().with(|settings| settings.inline_subschemas = true).into_generator();

    if let Some(fault) = kind.fault {
        let schema = (fault.schema)(&mut inlining).to_value();
        return (schema["description"].clone(), schema);
    }

    let details = Detail::json_schema(&mut inlining).to_value();
    let own = details["oneOf"].as_array().into_iter().flatten().find(|variant| variant["required"][0] == kind.name);
    own.map(|own| (own["description"].clone(), own["properties"][kind.name].clone())).unwrap_or_default()
}

/// Adds the keys of a kind's targets and of its duration, in both spellings.
fn with_shared_keys(kind: &StepKind, mut schema: Value, hosts: &Value, span: &Value) -> Value {
    let keys = &mut schema["properties"];
    if let Some(key) = kind.target_key() {
        keys[key] = hosts.clone();
    }
    if kind.targets == Targets::Link {
        keys["to"] = hosts.clone();
        keys["direction"] = json!({"enum": ["both", "in", "out"]});
    }
    if let Some(key) = kind.lasts {
        keys[key] = span.clone();
    }

    match kind.name {
        "clock_jump" => {
            keys["by"] = span.clone();
            keys["back"] = json!({"type": "boolean"});
            schema["required"] = json!([]);
        }
        "terminate" => keys["restart_after"] = span.clone(),
        _ => {}
    }

    let mut required = schema["required"].as_array().cloned().unwrap_or_default();
    required.extend(kind.target_key().filter(|_| kind.name != "api_fails").map(Value::from));
    schema["required"] = required.into();
    schema
}

/// Adds the cache's name for `only` to the schema of a storm.
pub(super) fn with_faults_key(schema: &mut Schema) {
    if let Some(Value::Object(keys)) = schema.get_mut("properties") {
        let list = json!({"description": "Another name for `only`.", "type": "array", "items": {"type": "string"}});
        keys.insert("faults".into(), list);
    }
}
