//! The steps of a story: wait, run a command, expect something, or inject a fault.
//!
//! A step is a mapping with one key. Actions and faults share the key space but not the type, so that what runs a story
//! matches four arms and what injects faults matches only faults.

use std::sync::LazyLock;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::{EnumAccessDeserializer, MapAccessDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, EnumAccess, Error, IntoDeserializer, MapAccess, VariantAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::command::CommandLine;
use super::fault::Fault;
use super::shared_steps::{self, Entry, Restore, respelled};
use super::target::{Target, Targets};
use super::value::Span;
use crate::erased;

/// [`Step::NAMES`], and the faults that only the registry has.
static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| Step::ACTIONS.into_iter().chain(Fault::keys()).collect());

/// One step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Let simulated time pass.
    Wait(Span),
    /// Wait for a trace event, or inject a fault when it occurs.
    Moment(Moment),
    /// Run a command and record its output.
    Run(Run),
    /// Assert a condition; the run fails if it does not hold.
    Expect(Expect),
    /// Inject or heal a fault.
    Fault(Fault),
}

impl Step {
    /// How long an operator waits for a command: longer than any client's budget.
    pub(crate) const COMMAND_BOUND: std::time::Duration = std::time::Duration::from_secs(180);

    /// The keys that are not faults.
    pub(crate) const ACTIONS: [&str; 4] = ["wait", "moment", "run", "expect"];

    /// All keys, in the order in which they are documented.
    pub const NAMES: [&str; Self::ACTIONS.len() + Fault::NAMES.len()] = {
        let mut names = [""; Self::ACTIONS.len() + Fault::NAMES.len()];
        let mut i = 0;
        while i < names.len() {
            let actions = Self::ACTIONS.len();
            names[i] = if i < actions { Self::ACTIONS[i] } else { Fault::NAMES[i - actions] };
            i += 1;
        }
        names
    };

    /// The fault that it brings, now or at its moment.
    pub fn fault(&self) -> Option<&Fault> {
        match self {
            Self::Fault(fault) => Some(fault),
            Self::Moment(moment) => moment.then.as_deref(),
            _ => None,
        }
    }

    /// Its key.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Wait(_) => "wait",
            Self::Moment(_) => "moment",
            Self::Run(_) => "run",
            Self::Expect(_) => "expect",
            Self::Fault(fault) => fault.name(),
        }
    }
}

/// As progress views print it.
impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Wait(span) => write!(f, "wait {span}"),
            Self::Moment(moment) => write!(f, "moment {moment}"),
            Self::Run(run) => write!(f, "run {}", stormglass_cache::ufs::redact::text(run.command.text())),
            Self::Expect(expect) => write!(f, "expect {expect}"),
            Self::Fault(fault) => fault.fmt(f),
        }
    }
}

/// A trigger on a trace event. The next step starts at that event, for example between a write and its sync. With
/// `then`, the scenario continues at once and the fault is injected when the event occurs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Moment {
    /// Text to match in a trace line, after its time and host; `*` is a wildcard. Examples: `disk write *.journal`,
    /// `primary master`.
    pub says: String,
    /// Wait for so many matching lines. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nth: Option<u32>,
    /// Count lines only after one that matches this text, on any host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Hosts to watch. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Targets>,
    /// Count lines only after this time. It needs `then`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Span>,
    /// Maximum time to wait for the event.
    #[serde(default = "Moment::within")]
    pub within: Span,
    /// Fault to inject at the event, while later steps continue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub then: Option<Box<Fault>>,
    /// The number of the state that a power loss in `then` leaves; 0 keeps nothing that was not synced. Default: drawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_state: Option<u8>,
    /// Begin the `freeze` in `then` before the next call to an under-store takes effect, and end it once a successor has
    /// rewritten this path there. `same` is the path of the line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_rewritten: Option<String>,
}

impl Moment {
    /// The value of `until_rewritten` that stands for the path of the line.
    pub(crate) const SAME_PATH: &'static str = "same";

    /// Waits for the next such line.
    pub(crate) const fn new(says: String, on: Option<Targets>, within: Span, then: Option<Box<Fault>>) -> Self {
        Self { says, nth: None, after: None, on, delay: None, within, then, crash_state: None, until_rewritten: None }
    }

    const fn within() -> Span {
        Span::secs(60)
    }
}

impl std::fmt::Display for Moment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "`{}`", self.says)?;
        if let Some(nth) = self.nth {
            write!(f, " number {nth}")?;
        }
        if let Some(after) = &self.after {
            write!(f, " after `{after}`")?;
        }
        self.on.as_ref().map_or(Ok(()), |on| write!(f, " on {on}"))?;
        if let Some(delay) = self.delay {
            write!(f, " from {delay} on")?;
        }
        if let Some(state) = self.crash_state {
            write!(f, " with crash state {state}")?;
        }
        if let Some(path) = &self.until_rewritten {
            write!(f, " until {path} is rewritten")?;
        }
        write!(f, " within {}", self.within)?;
        self.then.as_ref().map_or(Ok(()), |fault| write!(f, ": {fault}"))
    }
}

/// A command to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, remote = "Self")]
#[schemars(transform = or_command)]
pub struct Run {
    /// The command line.
    pub command: CommandLine,
    /// Host to run it on. Default: the first running master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Target>,
    /// Name of its output in the outcome. Default: the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

impl Run {
    /// That command with nothing else said.
    pub const fn new(command: CommandLine) -> Self {
        Self { command, on: None, name: None }
    }
}

/// Conditions that must all hold at the same time.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// Expected state of the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<LeaderExpect>,
    /// Whether namespace changes are acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceExpect>,
    /// Workers that the leader counts as live.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_workers: Option<u32>,
    /// Minimum number of snapshots that masters have installed from a leader since the run started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshots_installed: Option<u32>,
    /// Expected output of the last `run` step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<OutputExpect>,
    /// Time within which the conditions must hold. Default: immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
}

/// What is expected of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeaderExpect {
    /// One master leads and a majority follows it.
    Present,
    /// No master leads with a majority behind it.
    Absent,
    /// A new leader has a majority since the last fault.
    Changed,
    /// The leader from before the last fault still leads.
    Unchanged,
}

/// What is expected of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceExpect {
    /// A change of the namespace is acknowledged.
    Available,
    /// No change of the namespace is acknowledged; with `within`, for all of that time.
    Unavailable,
}

/// Expected output of a command.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct OutputExpect {
    /// Strings that the output must contain.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub contains: Vec<String>,
    /// Strings that the output must not contain.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
}

impl OutputExpect {
    /// The first text that is missing or should be, with what is wrong about it; none if the screen is as expected.
    pub(crate) fn unmet(&self, screen: &str) -> Option<String> {
        let missing = self.contains.iter().find(|text| !screen.contains(text.as_str()));
        let found = self.lacks.iter().find(|text| screen.contains(text.as_str()));
        missing
            .map(|t| format!("the output lacks `{t}`"))
            .or_else(|| found.map(|t| format!("the output contains `{t}`")))
    }
}

impl Expect {
    /// Whether nothing is asked for.
    pub const fn is_empty(&self) -> bool {
        let cluster = self.leader.is_none() && self.service.is_none() && self.live_workers.is_none();
        cluster && self.snapshots_installed.is_none() && self.output.is_none()
    }
}

impl std::fmt::Display for Expect {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let leader = self.leader.map(|leader| match leader {
            LeaderExpect::Present => "a leader".to_string(),
            LeaderExpect::Absent => "no leader".into(),
            LeaderExpect::Changed => "a newly elected leader".into(),
            LeaderExpect::Unchanged => "the same leader".into(),
        });
        let service = self.service.map(|service| match service {
            ServiceExpect::Available => "service".to_string(),
            ServiceExpect::Unavailable => "no service".into(),
        });
        let workers = self.live_workers.map(|n| format!("{n} live workers"));
        let snapshots = self.snapshots_installed.map(|n| format!("{n} snapshots installed"));
        let output = self.output.as_ref().map(|_| "the output".to_string());
        let all: Vec<String> = [leader, service, workers, snapshots, output].into_iter().flatten().collect();
        f.write_str(&all.join(", "))?;
        self.within.map_or(Ok(()), |span| write!(f, " within {span}"))
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = match self {
            Self::Fault(fault) => return fault.serialize(serializer),
            _ => serializer.serialize_map(Some(1))?,
        };
        match self {
            Self::Wait(span) => map.serialize_entry("wait", span)?,
            Self::Moment(moment) => map.serialize_entry("moment", moment)?,
            Self::Run(run) => map.serialize_entry("run", run)?,
            Self::Expect(expect) => map.serialize_entry("expect", expect)?,
            Self::Fault(_) => unreachable!("returned above"),
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match Entry::deserialize(deserializer)? {
            Entry::Step(step) => Ok(step),
            Entry::TimedRestore(..) => Err(Error::custom(
                "only a list of steps can time a restore; use `snapshot_volumes`, and restore by its `name`",
            )),
        }
    }
}

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OneKey;

        impl<'de> Visitor<'de> for OneKey {
            type Value = Entry;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a step: a mapping with one key, such as `wait: 30s` or `kill: leader`")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entry, A::Error> {
                let Some(StepKey(key)) = map.next_key()? else {
                    return Err(Error::custom("a step needs one key, such as `wait: 30s` or `kill: leader`"));
                };
                let entry = match key {
                    "wait" => Entry::Step(Step::Wait(map.next_value()?)),
                    "moment" => Entry::Step(Step::Moment(map.next_value()?)),
                    "run" => Entry::Step(Step::Run(map.next_value()?)),
                    "expect" => Entry::Step(Step::Expect(map.next_value()?)),
                    "restore_volumes" => map.next_value::<Restore>()?.entry().map_err(Error::custom)?,
                    shared if !KEYS.contains(&shared) => {
                        Entry::Step(shared_steps::respell(shared, map.next_value()?).map_err(Error::custom)?)
                    }
                    fault => {
                        let keyed = KeyedVariant { key: fault, map: &mut map };
                        Entry::Step(Step::Fault(erased::deserialize(EnumAccessDeserializer::new(keyed))?))
                    }
                };
                match map.next_key::<String>()? {
                    None => Ok(entry),
                    Some(more) if KEYS.contains(&more.as_str()) => Err(Error::custom(format!(
                        "a step has one key, and this one has `{key}` and `{more}`; start another step with `- {more}:`"
                    ))),
                    Some(more) => Err(Error::custom(format!(
                        "a step has one key, and this one has `{key}` and `{more}`; what belongs to `{key}` goes into braces, \
                         such as `{key}: {{target: …, {more}: …}}`"
                    ))),
                }
            }
        }

        deserializer.deserialize_map(OneKey)
    }
}

/// The key of a step: refused as an unknown variant right at the key.
struct StepKey(&'static str);

impl<'de> Deserialize<'de> for StepKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Key;

        impl Visitor<'_> for Key {
            type Value = StepKey;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("the key of a step")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<StepKey, E> {
                let known = KEYS.iter().copied().chain(respelled().map(|(key, _)| key)).find(|key| *key == text);
                let unknown = || shared_steps::refusal(text).map_or_else(|| E::unknown_variant(text, &KEYS), E::custom);
                known.map(StepKey).ok_or_else(unknown)
            }
        }

        deserializer.deserialize_identifier(Key)
    }
}

/// An enum whose variant is known and whose content is the next value of a mapping.
struct KeyedVariant<'a, A> {
    key: &'static str,
    map: &'a mut A,
}

impl<'de, A: MapAccess<'de>> EnumAccess<'de> for KeyedVariant<'_, A> {
    type Error = A::Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), A::Error> {
        let key: StrDeserializer<'_, A::Error> = self.key.into_deserializer();
        seed.deserialize(key).map(|variant| (variant, self))
    }
}

impl<'de, A: MapAccess<'de>> VariantAccess<'de> for KeyedVariant<'_, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.map.next_value()
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, A::Error> {
        self.map.next_value_seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, _: V) -> Result<V::Value, A::Error> {
        Err(Error::custom("a fault holds one value"))
    }

    fn struct_variant<V: Visitor<'de>>(self, _: &'static [&'static str], _: V) -> Result<V::Value, A::Error> {
        Err(Error::custom("a fault holds one value"))
    }
}

impl JsonSchema for Step {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Step".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let arm = |key: &str, description: &str, value: Schema| {
            json_schema!({
                "type": "object",
                "description": description,
                "properties": { key: value },
                "required": [key],
                "additionalProperties": false
            })
        };
        let wait = arm("wait", "Let simulated time pass.", generator.subschema_for::<Span>());
        let moment = arm(
            "moment",
            "Wait for a trace event, or inject a fault when it occurs.",
            generator.subschema_for::<Moment>(),
        );
        let run = arm("run", "Run a command and record its output.", generator.subschema_for::<Run>());
        let expect = arm(
            "expect",
            "Assert a condition; the run fails if it does not hold.",
            generator.subschema_for::<Expect>(),
        );
        let fault = generator.subschema_for::<Fault>();
        let mut arms = vec![wait, moment, run, expect, fault];

        arms.extend(
            respelled()
                .map(|(key, description)| arm(key, description, json_schema!({"type": ["string", "array", "object"]}))),
        );
        let timed_restore = json_schema!({
            "type": "object",
            "properties": {"target": generator.subschema_for::<Targets>(), "for": generator.subschema_for::<Span>()},
            "required": ["target", "for"],
            "additionalProperties": false
        });
        arms.push(arm(
            "restore_volumes",
            "Take a snapshot of the targets' volumes, and restore it after `for`.",
            timed_restore,
        ));

        json_schema!({ "description": "One step: a mapping with one key.", "anyOf": arms })
    }
}

impl Serialize for Run {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.on.is_none() && self.name.is_none() {
            self.command.serialize(serializer)
        } else {
            Self::serialize(self, serializer)
        }
    }
}

impl<'de> Deserialize<'de> for Run {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Run;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a command such as `goosefs fs masterInfo`, or a mapping with `command`")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Run, E> {
                text.parse().map(Run::new).map_err(E::custom)
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Run, A::Error> {
                Run::deserialize(MapAccessDeserializer::new(map))
            }
        }

        deserializer.deserialize_any(Either)
    }
}

/// Adds the short form to the schema of [`Run`].
fn or_command(schema: &mut Schema) {
    let whole = std::mem::take(schema);
    *schema = json_schema!({ "anyOf": [{ "$ref": "#/$defs/CommandLine" }, whole] });
}
