//! A step as plans and scenario files write it: a mapping with one key.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::{Act, CACHE_ONLY, Detail, Moment, Planned, StepKind};
use crate::erased;
use crate::harness::inject::Placed;
use crate::harness::link::Direction;

fn only_key(value: &Value) -> Result<(&str, &Value), String> {
    let first = value.as_object().filter(|keys| keys.len() == 1).and_then(|keys| keys.iter().next());
    let (key, value) = first.ok_or("a step is a mapping with one key, such as `wait: 5s` or `kill: db`")?;
    Ok((key, value))
}

fn read<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    T::deserialize(value).map_err(|error| error.to_string())
}

fn take<T: DeserializeOwned>(keys: &mut Map<String, Value>, key: Option<&str>) -> Result<Option<T>, String> {
    let Some((key, value)) = key.and_then(|key| keys.remove_entry(key)) else { return Ok(None) };
    read(&value).map_err(|why| format!("`{key}`: {why}"))
}

fn unknown(name: &str) -> String {
    match CACHE_ONLY.iter().find(|kind| kind.name == name) {
        Some(kind) => format!("there is no such step here: only the cache has `{name}`, since {}", kind.refusal),
        None => format!("there is no such step as `{name}`"),
    }
}

impl TryFrom<Value> for Planned {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        match only_key(&value)? {
            ("wait", time) => read(time).map(Self::Wait),
            ("next_storm", keys) if *keys == json!({}) => Ok(Self::NextStorm),
            ("moment", keys) => {
                let moment: Moment = read(keys)?;
                if moment.nth == Some(0) {
                    return Err("`nth` counts from 1".into());
                }
                let has_power_loss = moment.then.as_ref().is_some_and(|act| act.kind.name == "power_loss");
                if moment.crash_state.is_some() && !has_power_loss {
                    return Err("`crash_state` needs a `power_loss` in `then`".into());
                }
                Ok(Self::Moment(moment))
            }
            _ => Act::try_from(value).map(Self::Act),
        }
    }
}

impl TryFrom<Value> for Act {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        let (name, keys) = only_key(&value)?;
        if ["wait", "moment", "next_storm"].contains(&name) {
            return Err("`then` must be a fault".into());
        }

        let kind = StepKind::named(name).ok_or_else(|| unknown(name))?;
        let act = match kind.fault {
            Some(entry) => Placed::read(entry, keys.clone())?.into(),
            None => read_detailed(kind, keys)?,
        };

        match (&act.detail, kind.lasts, act.lasting) {
            (Detail::RestoreVolumes { name }, _, lasting) if name.is_some() == lasting.is_some() => {
                Err("give `restore_volumes` either the `name` of an earlier snapshot, or `for`".into())
            }
            (Detail::RestoreVolumes { .. }, ..) => Ok(act),
            (_, Some(key), None) => Err(format!("missing field `{key}`")),
            _ => Ok(act),
        }
    }
}

/// Reads a kind that has a variant of [`Detail`].
fn read_detailed(kind: &'static StepKind, written: &Value) -> Result<Act, String> {
    let mut keys = match written {
        Value::Object(keys) => keys.clone(),
        alone => Map::from_iter([(kind.target_key().unwrap_or("command").to_owned(), alone.clone())]),
    };

    let target = match (take(&mut keys, kind.target_key())?, kind.target_key()) {
        (None, Some(key)) => return Err(format!("missing field `{key}`")),
        (target, _) => target.unwrap_or_default(),
    };
    let lasting = take(&mut keys, kind.lasts)?;

    let detail = Detail::deserialize(json!({ kind.name: keys })).map_err(|error| error.to_string())?;
    match detail.problem() {
        Some(why) => Err(why.into()),
        None => Ok(Act { kind, target, to: None, direction: Direction::Both, lasting, detail }),
    }
}

impl From<Planned> for Value {
    fn from(step: Planned) -> Self {
        match step {
            Planned::Wait(time) => json!({ "wait": time }),
            Planned::NextStorm => json!({ "next_storm": {} }),
            Planned::Moment(moment) => json!({ "moment": moment }),
            Planned::Act(act) => act.into(),
        }
    }
}

impl From<Act> for Value {
    fn from(act: Act) -> Self {
        let name = act.kind.name;
        if let Some(placed) = act.placed() {
            return json!({ name: placed.written() });
        }

        let mut written = json!(act.detail);
        if let Some(key) = act.kind.target_key() {
            written[name][key] = json!(act.target);
        }
        if let Some((key, time)) = act.kind.lasts.zip(act.lasting) {
            written[name][key] = json!(time);
        }
        written
    }
}

impl Planned {
    /// Such as `kill: {target: a, restart_after: 2s}`.
    pub fn line(&self) -> String {
        let whole = flow(&json!(self));
        whole[1..whole.len() - 1].to_owned()
    }

    /// As [`Self::line`], for a report. No report has the words of a command.
    pub fn label(&self) -> String {
        self.act().filter(|act| act.is_command()).map_or_else(|| self.line(), |act| act.kind.name.into())
    }
}

/// A value as YAML on one line.
pub(crate) fn flow(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            // The targets come first.
            let (whom, rest): (Vec<_>, Vec<_>) =
                fields.iter().partition(|(key, _)| ["target", "from", "to"].contains(&key.as_str()));
            let fields: Vec<String> =
                whom.iter().chain(&rest).map(|(key, value)| format!("{key}: {}", flow(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        Value::String(text) if is_plain(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Whether YAML reads it as this text without quotes.
fn is_plain(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "_-/".contains(c))
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && erased::from_yaml::<Value>(text, Default::default()).is_ok_and(|read| read == text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::harness::value::Span;

    /// One step of each kind.
    fn sample(kind: &StepKind) -> Value {
        let rng = &mut Seed(1).stream("test", 0);
        if let Some(drawn) = Act::draw(kind.name, "db".into(), |_, _| Some("b".into()), Span::secs(2), rng) {
            return json!(drawn);
        }

        let mut keys = match kind.name {
            "kill_at_disk_call" | "power_loss_at_disk_call" => json!({"calls": 2}),
            "snapshot_volumes" => json!({"name": "before"}),
            "clock_step" => json!({"seconds": -5}),
            "slow_cpu" => json!({"per_call": "1ms"}),
            "service_fails" => json!({"answers": "truncated", "odds": "1/2"}),
            "api_lags" => json!({"by": "5s"}),
            "upgrade_image" => json!({"image": "next"}),
            "run" | "admin" | "kubectl" => json!({"command": "get pods"}),
            "api_fails" | "attach_fails" => json!({"answers": "lost", "odds": "1/2"}),
            _ => json!({}),
        };
        if let Some(key) = kind.target_key() {
            keys[key] = json!("db");
        }
        if let Some(key) = kind.lasts {
            keys[key] = json!("2s");
        }
        json!({ kind.name: keys })
    }

    #[test]
    fn every_kind_reads_back_and_refuses_other_keys() {
        for kind in StepKind::all() {
            let mut written = sample(kind);
            assert_eq!(json!(Planned::try_from(written.clone()).unwrap()), written);

            written[kind.name]["typo"] = json!(1);
            assert!(Planned::try_from(written).unwrap_err().contains("`typo`"), "{}", kind.name);
        }
    }

    #[test]
    fn a_step_that_makes_no_sense_says_why() {
        for (written, why) in [
            (json!({"restore_volumes": "db"}), "either the `name`"),
            (json!({"restore_volumes": {"target": "db", "name": "a", "for": "1s"}}), "either the `name`"),
            (json!({"taint": "db"}), "missing field `for`"),
            (json!({"bit_rot": "db"}), "use `flip_bit`"),
            (json!({"moment": {"says": "x", "nth": 0}}), "counts from 1"),
            (json!({"moment": {"says": "x", "then": {"wait": "1s"}}}), "must be a fault"),
        ] {
            assert!(Planned::try_from(written.clone()).unwrap_err().contains(why), "{written}");
        }
    }
}
