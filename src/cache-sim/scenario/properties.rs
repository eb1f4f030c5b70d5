//! The properties of an AlluxioRuntime or a GooseFSRuntime that set a scenario's parameters.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stormglass_cache::wire::property::{bytes, duration};
use stormglass_kube::kind::fields::jvm_properties;

use super::check::{self, Problem};
use super::diagnostic::slips;
use super::profile::Profile;
use super::{Parameters, RuntimeManifest, Scenario, Span};
use crate::erased;

/// Reads a property's text as a parameter's value.
type Read = (fn(&str) -> Option<Value>, &'static str);

const TIME: Read = (|text| Some(json!(Span(duration(text)?))), "write a time such as 10sec");
const HALF: Read = (|text| Some(json!(Span(duration(text)? / 2))), TIME.1);
const TWICE: Read = (|text| Some(json!(Span(duration(text)?.checked_mul(2)?))), TIME.1);
const SIZE: Read = (|text| Some(json!(bytes(text)?.to_string())), "write a size such as 16MB");
const COUNT: Read = (|text| Some(json!(text.parse::<u64>().ok()?)), "write a whole number");
/// Alluxio's cache of metadata keeps entries for 10 min by default.
const CACHED: Read = (|text| Some(json!(Span::secs(if text.parse().ok()? { 600 } else { 0 }))), "write true or false");

pub(crate) const DURABLE_COPIES: &str = "user.file.replication.durable";
const CACHE_ENABLED: &str = "user.metadata.cache.enabled";
const CACHE_TIME: &str = "user.metadata.cache.expiration.time";

/// Property without its prefix, and JSON pointer of the parameter. A later row overrides an earlier one.
const TABLE: [(&str, &str, Read); 21] = [
    ("master.embedded.journal.election.timeout", "/raft/election_timeout/min", TIME),
    ("master.embedded.journal.election.timeout", "/raft/election_timeout/max", TWICE),
    ("master.embedded.journal.election.timeout", "/raft/heartbeat", HALF),
    ("master.embedded.journal.election.timeout.min", "/raft/election_timeout/min", TIME),
    ("master.embedded.journal.election.timeout.min", "/raft/heartbeat", HALF),
    ("master.embedded.journal.election.timeout.max", "/raft/election_timeout/max", TIME),
    ("master.embedded.journal.heartbeat.interval", "/raft/heartbeat", TIME),
    ("master.journal.checkpoint.period.entries", "/raft/snapshot_every", COUNT),
    ("master.journal.log.size.bytes.max", "/raft/segment_size", SIZE),
    ("master.worker.timeout", "/master/worker_timeout", TIME),
    ("master.worker.connect.wait.time", "/master/safe_mode", TIME),
    ("master.lost.worker.detection.interval", "/master/lost_worker_detection", TIME),
    ("worker.block.heartbeat.interval", "/worker/heartbeat", TIME),
    ("worker.master.connect.retry.timeout", "/worker/connect_retry", TIME),
    ("user.rpc.retry.base.sleep", "/client/retry_base", TIME),
    ("user.rpc.retry.max.sleep", "/client/retry_max", TIME),
    ("user.rpc.retry.max.duration", "/client/retry_budget", TIME),
    ("user.master.polling.timeout", "/client/request_timeout", TIME),
    ("user.block.size.bytes.default", "/master/block_size", SIZE),
    (CACHE_ENABLED, "/client/attribute_cache", CACHED),
    (CACHE_TIME, "/client/attribute_cache", TIME),
];

/// A parameter that a property sets.
pub(crate) struct Setting {
    property: &'static str,
    /// JSON pointer into [`Parameters`].
    pub parameter: &'static str,
    value: Value,
}

/// The settings among the properties that `get` finds by their names without prefix.
///
/// # Errors
/// The property that cannot be read, and what to write.
pub(crate) fn settings<'a>(
    profile: Option<Profile>,
    get: impl Fn(&str) -> Option<&'a str>,
) -> Result<Vec<Setting>, (&'static str, &'static str)> {
    let mut found = BTreeMap::new();
    for (property, parameter, (read, help)) in TABLE.into_iter().filter(|(name, ..)| !Profile::ignores(profile, name)) {
        let Some(text) = get(property).filter(|_| property != CACHE_TIME || get(CACHE_ENABLED) != Some("false")) else {
            continue;
        };
        let setting = Setting { property, parameter, value: read(text).ok_or((property, help))? };
        try_applied(&Parameters::default(), std::slice::from_ref(&setting)).ok_or((property, help))?;
        found.insert(parameter, setting);
    }
    Ok(found.into_values().collect())
}

/// The parameters with these values.
pub(crate) fn applied(parameters: &Parameters, settings: &[Setting]) -> Parameters {
    if settings.is_empty() {
        return parameters.clone();
    }
    try_applied(parameters, settings).unwrap_or_else(|| unreachable!("`settings` has tried each value"))
}

fn try_applied(parameters: &Parameters, settings: &[Setting]) -> Option<Parameters> {
    let mut all = json!(parameters);
    for setting in settings {
        if let Some(slot) = all.pointer_mut(setting.parameter) {
            slot.clone_from(&setting.value);
        }
    }
    erased::from_value(&all).ok()
}

/// The parameters without what the runtime sets: the defaults of the images, which other runtimes use too.
pub(crate) fn image_defaults(scenario: &Scenario) -> Parameters {
    let (parameters, runtime) = (&scenario.spec.parameters, &scenario.runtime);
    let (spec, defaults) = (runtime.spec(), json!(Parameters::default()));
    let mut own = settings(scenario.profile(), |name| Some(find(runtime, &spec, name)?.1)).unwrap_or_default();
    own.iter_mut().for_each(|setting| setting.value = defaults.pointer(setting.parameter).cloned().unwrap_or_default());
    applied(parameters, &own)
}

/// The properties of a runtime that are nearly spelt as one that acts, each with that one.
pub(crate) fn typos(runtime: &Value) -> Vec<(&str, String)> {
    let spec = &runtime["spec"];
    let others =
        ["user.file.writetype.default", "user.file.metadata.sync.interval", "master.journal.folder", DURABLE_COPIES];
    let known = TABLE.iter().map(|(name, ..)| *name).chain(others);
    let known = Vec::from_iter(known.flat_map(|name| [format!("alluxio.{name}"), format!("goosefs.{name}")]));
    let places = [spec, &spec["master"], &spec["worker"], &spec["fuse"]];
    let names = places.into_iter().filter_map(|place| place["properties"].as_object()).flat_map(|all| all.keys());
    let options = jvm_properties(runtime["kind"].as_str().unwrap_or_default(), runtime);
    let names = names.map(String::as_str).chain(options.iter().map(|option| option.name));
    let nearest = |name: &str| known.iter().filter_map(|known| Some((slips(name, known)?, known.clone()))).min();
    names.filter_map(|name| Some((name, nearest(name).filter(|(slips, _)| *slips > 0)?.1))).collect()
}

/// Whether the masters keep a UFS journal, as Fluid has a lone one do.
pub(crate) fn has_ufs_journal(runtime: &RuntimeManifest) -> bool {
    find(runtime, &runtime.spec(), "master.journal.type").map_or(runtime.masters() == 1, |(_, text)| text == "UFS")
}

/// How many workers get each block of an `ASYNC_THROUGH` write, as the runtime's clients are configured.
pub(crate) fn durable_copies(runtime: &RuntimeManifest) -> usize {
    find(runtime, &runtime.spec(), DURABLE_COPIES).and_then(|(_, text)| text.parse().ok()).unwrap_or(1)
}

/// The place and text of a property, where the role that reads it gets it from.
fn find<'a>(runtime: &RuntimeManifest, spec: &'a Value, name: &str) -> Option<(String, &'a str)> {
    let role = name.split('.').next().filter(|role| *role != "user").unwrap_or("fuse");
    let name = format!("{}{name}", runtime.flavor().prefix());
    let own = spec[role]["properties"][&name].as_str().map(|text| (format!("spec.{role}.properties.{name}"), text));
    own.or_else(|| Some((format!("spec.properties.{name}"), spec["properties"][&name].as_str()?)))
}

/// Sets the parameters that the runtime's properties name, and returns their pointers. `written` tells which ones the scenario sets.
///
/// # Errors
/// Properties that are malformed, that contradict the scenario, or that no cluster can run with.
pub(super) fn adopt(
    (runtime, profile): (&RuntimeManifest, Option<Profile>),
    parameters: &mut Parameters,
    written: impl Fn(&str) -> bool,
) -> Result<Vec<&'static str>, Vec<Problem>> {
    let spec = runtime.spec();
    let problem = |property: &str, what: &str, help: &str| {
        let (place, text) = find(runtime, &spec, property).unwrap_or_default();
        Problem { place, message: format!("`{property}` is `{text}`: {what}"), help: help.into() }
    };
    let own = settings(profile, |name| Some(find(runtime, &spec, name)?.1))
        .map_err(|(property, help)| vec![problem(property, "invalid value", help)])?;
    let before = parameters.clone();
    *parameters = applied(&before, &own);
    let dotted = |setting: &Setting| format!("parameters{}", setting.parameter.replace('/', "."));
    let differs = |setting: &Setting| applied(&before, std::slice::from_ref(setting)) != before;
    let mut problems: Vec<Problem> = (own.iter().filter(|setting| written(setting.parameter) && differs(setting)))
        .map(|setting| {
            problem(setting.property, &format!("the scenario sets another `{}`", dotted(setting)), "keep one of them")
        })
        .collect();
    let known = check::parameters(&before);
    for wrong in check::parameters(parameters).into_iter().filter(|wrong| !known.contains(wrong)) {
        let shared =
            |setting: &&Setting| dotted(setting).bytes().zip(wrong.place.bytes()).take_while(|(a, b)| a == b).count();
        let what = format!("this makes `{}` invalid: {}", wrong.place, wrong.message);
        problems.extend(own.iter().max_by_key(shared).map(|setting| problem(setting.property, &what, &wrong.help)));
    }
    if problems.is_empty() { Ok(own.iter().map(|setting| setting.parameter).collect()) } else { Err(problems) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_kube::kind::fields::{Judged, judge};

    #[test]
    fn a_typo_gets_the_nearest_property() {
        let name = |end| format!("alluxio.master.embedded.journal.election.timeout.{end}");
        let spec =
            json!({"master": {"properties": {name("mxa"): "1s", name("min"): "1s", "alluxio.web.threads": "1"}}});
        assert_eq!(typos(&json!({"spec": spec})), [(&*name("mxa"), name("max"))]);

        let runtime = json!({"kind": "AlluxioRuntime", "spec": {"jvmOptions": [format!("-D{}=1s", name("mni"))]}});
        assert_eq!(typos(&runtime), [(&*name("mni"), name("min"))]);
    }

    #[test]
    fn every_property_is_accepted_in_a_manifest_and_changes_its_parameter() {
        for (property, parameter, (read, _)) in TABLE {
            let text = ["7777", "true"].into_iter().find(|text| read(text).is_some()).unwrap();
            let runtime = json!({"spec": {"properties": {format!("alluxio.{property}"): text}}});
            assert_eq!(judge("AlluxioRuntime", &runtime), Judged::default(), "{property}");
            let set =
                applied(&Parameters::default(), &settings(None, |name| (name == property).then_some(text)).unwrap());
            assert_ne!(json!(set).pointer(parameter), json!(Parameters::default()).pointer(parameter), "{property}");
        }
    }
}
