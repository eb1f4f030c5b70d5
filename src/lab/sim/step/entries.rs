//! A written list of steps, of a scenario or of a Rust test. It may spell a step as a plan does, or as a scenario of the cache does. Loading turns both into
//! typed steps.
//!
//! | the cache's spelling | a plan's |
//! |---|---|
//! | `kill: a` | `kill: {target: a, restart_after: …}` |
//! | a list of targets | one step for each |
//! | no duration | until the end of `for`, or until a `restart`, `thaw` or `heal` step |
//! | `clock_jump: {by, back}` | `clock_jump: {seconds, nanos}` |
//! | `terminate: {grace, restart_after}` | `terminate: {grace, for}` |

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::{Act, Detail, Planned, StepKind};
use crate::harness::inject::ledger::Layer;
use crate::harness::value::Span;

/// The steps that end faults.
pub const REMEDIES: [&str; 3] = ["restart", "thaw", "heal"];
/// The cache's default for `terminate`, as in Kubernetes.
const GRACE: &str = "30s";

type Keys = Map<String, Value>;

/// A step, with the number of its entry in the file. An entry with a list of targets gives several steps.
#[derive(Clone)]
pub struct Numbered {
    /// It counts from 1.
    pub number: usize,
    /// The step.
    pub step: Planned,
}

/// The sum of the waits, before the steps are read.
pub fn waited(written: &[Value]) -> Duration {
    written.iter().filter_map(|step| span_of(&step["wait"])).sum()
}

fn span_of(value: &Value) -> Option<Duration> {
    Some(value.as_str()?.parse::<Span>().ok()?.0)
}

/// A fault that was written without a duration.
struct Open {
    /// Its place among the steps.
    place: usize,
    /// The sum of the waits before it.
    begins: Duration,
    /// Whether the plan has waited for a moment since, so that the time since is unknown.
    is_before_moment: bool,
}

/// The steps so far.
struct Plan {
    steps: Vec<Numbered>,
    open: Vec<Open>,
    waited: Duration,
    /// When the last of the faults with a duration ends.
    busy_until: Duration,
    /// The scenario's `for`.
    lasting: Span,
    reword: Reword,
}

/// Puts an error of the parser into the user's terms.
type Reword = fn(&str) -> String;

/// Reads the entries of a list. A fault without a duration gets `lasting`.
///
/// # Errors
/// What is wrong, and with which entry.
pub fn read_entries(written: &[Value], lasting: Span, reword: Reword) -> Result<Vec<Numbered>, String> {
    let mut plan = Plan {
        steps: Vec::new(),
        open: Vec::new(),
        waited: Duration::ZERO,
        busy_until: Duration::ZERO,
        lasting,
        reword,
    };

    for (step, number) in written.iter().zip(1..) {
        plan.add(number, step).map_err(|why| format!("steps, entry {number}: {why}"))?;
    }
    Ok(plan.steps)
}

impl Plan {
    fn read(&self, step: Value) -> Result<Planned, String> {
        let advice = "docs/reference/faults.md lists the steps";
        Planned::try_from(step).map_err(|why| format!("{}; {advice}", (self.reword)(&why)))
    }

    fn add(&mut self, number: usize, written: &Value) -> Result<(), String> {
        match only_key(written) {
            Some(("moment", Value::Object(keys))) => self.add_moment(number, keys.clone()),
            Some((name, keys)) if REMEDIES.contains(&name) => self.end_faults(name, keys),
            Some((name, keys)) if let Some(kind) = StepKind::named(name) => {
                let (spelled, is_open) = respell(kind, keys, self.lasting)?;

                for step in spelled {
                    let step = self.read(step)?;
                    if is_open {
                        self.open.push(Open { place: self.steps.len(), begins: self.waited, is_before_moment: false });
                    } else if let Some(lasting) = step.act().and_then(|act| act.lasting) {
                        self.busy_until = self.busy_until.max(self.waited + lasting.0);
                    }
                    self.steps.push(Numbered { number, step });
                }
                Ok(())
            }
            _ => {
                let step = self.read(written.clone())?;
                self.waited += step.wait();
                self.steps.push(Numbered { number, step });
                Ok(())
            }
        }
    }

    fn add_moment(&mut self, number: usize, mut keys: Keys) -> Result<(), String> {
        match keys.get("on") {
            Some(all) if all == "all" => drop(keys.remove("on")),
            Some(Value::String(host)) => drop(keys.insert("on".into(), json!([host]))),
            _ => {}
        }

        let then = keys.get("then").and_then(only_key);
        if let Some((kind, fields)) = then.and_then(|(name, fields)| Some((StepKind::named(name)?, fields))) {
            let (spelled, _) = respell(kind, fields, self.lasting)?;
            let [fault] = &spelled[..] else { return Err("`then` takes one target".into()) };
            keys.insert("then".into(), fault.clone());
        }

        if !keys.contains_key("then") {
            for open in &mut self.open {
                open.is_before_moment = true;
            }
        }
        self.steps.push(Numbered { number, step: self.read(json!({"moment": keys}))? });
        Ok(())
    }

    /// Gives the faults that a remedy ends their durations.
    fn end_faults(&mut self, remedy: &str, written: &Value) -> Result<(), String> {
        let targets = match written {
            Value::Object(keys) if keys.len() == 1 && keys.contains_key("target") => listed(&keys["target"]),
            Value::Object(_) => return Err(format!("`{remedy}` takes a host, a list of hosts, or `all`")),
            hosts => listed(hosts),
        };

        let is_on_target =
            |act: &Act| targets.iter().any(|target| target == "all" || act.names().any(|name| target == name));
        let is_ended = |open: &mut Open| {
            self.steps[open.place].step.act().is_some_and(|act| remedy_of(act.kind) == remedy && is_on_target(act))
        };
        let ended: Vec<Open> = self.open.extract_if(.., is_ended).collect();

        // A list of steps often ends with `heal: all`, when every fault is over anyway.
        let is_needless = *written == "all" && remedy == "heal" && self.waited >= self.busy_until;
        if ended.is_empty() && !is_needless {
            return Err(format!(
                "`{remedy}` has nothing to end; it ends an earlier fault of that host that has no duration"
            ));
        }

        for Open { place, begins, is_before_moment } in ended {
            let Some(act) = self.steps[place].step.act_mut() else { continue };
            if is_before_moment {
                let key = act.kind.lasts.unwrap_or("for");
                return Err(format!("`{remedy}` cannot end a fault from before a `moment`; give that fault `{key}`"));
            }

            let grace = if let Detail::OnHost(keys) = &act.detail { span_of(&keys["grace"]) } else { None };
            act.lasting = Some(Span((self.waited - begins).saturating_sub(grace.unwrap_or_default())));
        }
        Ok(())
    }
}

fn remedy_of(kind: &StepKind) -> &'static str {
    match kind.fault.and_then(|fault| fault.blocks) {
        Some(Layer::Process | Layer::Power) => "restart",
        Some(Layer::Scheduling) => "thaw",
        _ => "heal",
    }
}

fn only_key(step: &Value) -> Option<(&str, &Value)> {
    let (key, value) = step.as_object().filter(|keys| keys.len() == 1)?.iter().next()?;
    Some((key, value))
}

fn listed(hosts: &Value) -> Vec<Value> {
    hosts.as_array().cloned().unwrap_or_else(|| vec![hosts.clone()])
}

/// One step in a plan's spelling for each target and peer, and whether the entry was written without a duration.
fn respell(kind: &StepKind, written: &Value, lasting: Span) -> Result<(Vec<Value>, bool), String> {
    let Some(target_key) = kind.target_key() else { return Ok((vec![json!({kind.name: written})], false)) };

    let mut keys = match written {
        Value::Object(keys) => keys.clone(),
        _ if kind.name == "run" => return Err("`run` needs a host; write `run: {on: HOST, command: …}`".into()),
        target => Keys::from_iter([(target_key.to_owned(), target.clone())]),
    };
    if keys.get("to").is_some_and(|to| to == "all") {
        keys.remove("to");
    }

    match kind.name {
        "clock_jump" => respell_clock_jump(&mut keys)?,
        "terminate" => respell_terminate(&mut keys),
        "api_fails" => _ = keys.entry(target_key).or_insert("all".into()),
        _ => {}
    }

    // A restore has its `for`, or the name of a snapshot.
    let missing = kind.lasts.filter(|key| !keys.contains_key(*key) && kind.name != "restore_volumes");
    if let Some(key) = missing {
        keys.insert(key.into(), json!(lasting));
    }

    let mut all = Vec::new();
    for keys in each_of(keys, target_key)? {
        for keys in each_of(keys, "to")? {
            all.push(json!({kind.name: keys}));
        }
    }
    Ok((all, missing.is_some()))
}

/// One mapping for each host, if this key has a list of them.
fn each_of(keys: Keys, key: &str) -> Result<Vec<Keys>, String> {
    let Some(Value::Array(hosts)) = keys.get(key) else { return Ok(vec![keys]) };
    if hosts.is_empty() {
        return Err(format!("`{key}` is empty; name a host"));
    }

    let mut all = Vec::new();
    for host in hosts {
        let mut own = keys.clone();
        own.insert(key.into(), host.clone());
        all.push(own);
    }
    Ok(all)
}

fn respell_clock_jump(keys: &mut Keys) -> Result<(), String> {
    let Some(by) = keys.remove("by") else { return Ok(()) };
    if keys.contains_key("seconds") {
        return Err("give `by` or `seconds`, not both".into());
    }

    let by = span_of(&by).ok_or("`by` is a duration, such as 5s")?;
    let sign = match keys.remove("back") {
        None | Some(Value::Bool(false)) => 1,
        Some(Value::Bool(true)) => -1,
        Some(_) => return Err("`back` is true or false".into()),
    };

    let seconds = i64::try_from(by.as_secs()).map_err(|_| "`by` is too long")?;
    keys.insert("seconds".into(), json!(sign * seconds));
    if by.subsec_nanos() > 0 {
        keys.insert("nanos".into(), json!(sign * i64::from(by.subsec_nanos())));
    }
    Ok(())
}

fn respell_terminate(keys: &mut Keys) {
    if keys.contains_key("for") {
        return;
    }

    keys.entry("grace").or_insert(GRACE.into());
    if let Some(delay) = keys.remove("restart_after") {
        keys.insert("for".into(), delay);
    }
}
