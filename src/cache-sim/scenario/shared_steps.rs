//! The steps of the shared registry that the cache has no fault for. Each becomes the cache's own steps, or is refused with the reason.
//!
//! | written | becomes |
//! |---|---|
//! | `kill_at_disk_call`, `power_loss_at_disk_call` | a `moment` on the target's disk calls |
//! | `clock_step` | a `clock_jump` without an end |
//! | `kubectl`, `rolling_update` | a `run` of kubectl |
//! | `restore_volumes` with `for` | a snapshot, and a restore after waits of that length |

use std::time::Duration;

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::command::MAY_FAIL;
use super::fault::{Fault, VolumeImage};
use super::step::{Run, Step};
use super::target::Targets;
use super::value::Span;
use crate::erased;
use crate::steps::{Act, Detail, DiskCall, InCache, StepKind, Words};

/// Begins the name of the command that a `rolling_update` becomes. Failure folders store the step in that form.
const ROLLING_UPDATE: &str = "rolling_update ";

/// The set whose pods a command must replace, if the command stands for a `rolling_update`.
pub(crate) fn rolled_set(run: &Run) -> Option<&str> {
    run.name.as_deref()?.strip_prefix(ROLLING_UPDATE)
}

/// The keys that are read here, each with its description.
pub(super) fn respelled() -> impl Iterator<Item = (&'static str, &'static str)> {
    StepKind::all().iter().filter_map(|kind| match kind.properties.in_cache {
        InCache::Respelled(description) => Some((kind.name, description)),
        InCache::Yes | InCache::Refused(_) => None,
    })
}

/// Why the cache has no such step, if other systems have it.
pub(super) fn refusal(key: &str) -> Option<String> {
    let InCache::Refused(why) = StepKind::named(key)?.properties.in_cache else { return None };
    Some(format!("`{key}` needs executables, since {why}"))
}

/// Reads a step whose key is among the [`respelled`] ones.
pub(super) fn respell(key: &str, keys: Value) -> Result<Step, String> {
    let act = Act::try_from(json!({ key: keys }))?;
    let target = &act.target;
    let at_disk_call = |crash: &str, calls: u64, only| {
        let then = json!({ crash: {"target": target, "restart_after": act.lasting} });
        json!({"moment": {"says": DiskCall::in_trace(only), "on": target, "nth": calls.max(1), "then": then}})
    };

    let own = match &act.detail {
        Detail::KillAtDiskCall { calls, only } => at_disk_call("kill", *calls, *only),
        Detail::PowerLossAtDiskCall { calls, only } => at_disk_call("power_loss", *calls, *only),
        Detail::ClockStep { seconds } => {
            json!({"clock_jump": {"target": target, "by": Span::secs(seconds.unsigned_abs()), "back": *seconds < 0}})
        }
        Detail::Kubectl { command, may_fail } => {
            let arguments = match command {
                Words::Text(text) => text.clone(),
                Words::List(words) => {
                    Vec::from_iter(words.iter().map(|word| crate::driver::shell_word(word))).join(" ")
                }
            };
            json!({"run": format!("kubectl {arguments}{}", if *may_fail { MAY_FAIL } else { "" })})
        }
        _ => {
            let command = format!("kubectl rollout restart {}", target.replacen('.', " -n ", 1));
            json!({"run": {"command": command, "name": format!("{ROLLING_UPDATE}{target}")}})
        }
    };
    erased::from_value(&own).map_err(|error| error.to_string())
}

/// The keys of `restore_volumes`, in both spellings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Restore {
    target: Targets,
    name: Option<String>,
    #[serde(rename = "for")]
    lasting: Option<Span>,
}

/// An entry of a list of steps.
pub(super) enum Entry {
    Step(Step),
    /// Takes a snapshot now, and restores it after this time.
    TimedRestore(Targets, Span),
}

impl Restore {
    pub(super) fn entry(self) -> Result<Entry, &'static str> {
        match (self.name, self.lasting) {
            (Some(name), None) => {
                Ok(Entry::Step(Step::Fault(Fault::RestoreVolumes(VolumeImage { target: self.target, name }))))
            }
            (None, Some(lasting)) => Ok(Entry::TimedRestore(self.target, lasting)),
            _ => Err("give `restore_volumes` either the `name` of an earlier snapshot, or `for`"),
        }
    }
}

/// Reads the key `steps`.
pub(super) fn read_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Step>, D::Error> {
    Vec::deserialize(from).map(expand)
}

fn expand(entries: Vec<Entry>) -> Vec<Step> {
    let mut list = List::default();

    for (entry, number) in entries.into_iter().zip(1..) {
        match entry {
            Entry::Step(Step::Wait(time)) if !list.restores.is_empty() => list.wait(time.0),
            Entry::Step(step) => list.steps.push(step),
            Entry::TimedRestore(target, lasting) => {
                let image = VolumeImage { target, name: format!("step-{number}") };
                list.steps.push(Step::Fault(Fault::SnapshotVolumes(image.clone())));
                list.restores.push((lasting.0, image));
                list.restores.sort_by_key(|(left, _)| *left);
            }
        }
    }

    if let Some((left, _)) = list.restores.last() {
        list.wait(*left);
    }
    list.steps
}

#[derive(Default)]
struct List {
    steps: Vec<Step>,
    /// The restores to come, each with the time that is left until then, the earliest first.
    restores: Vec<(Duration, VolumeImage)>,
}

impl List {
    /// Adds a wait, which the restores that are due interrupt.
    fn wait(&mut self, time: Duration) {
        let mut waited = Duration::ZERO;

        for (left, image) in self.restores.extract_if(.., |(left, _)| *left <= time) {
            if left > waited {
                self.steps.push(Step::Wait(Span(left - waited)));
            }
            self.steps.push(Step::Fault(Fault::RestoreVolumes(image)));
            waited = left;
        }
        if time > waited {
            self.steps.push(Step::Wait(Span(time - waited)));
        }

        for (left, _) in &mut self.restores {
            *left -= time;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::steps::{CACHE_ONLY, Needs};

    fn read(steps: &str) -> Result<String, String> {
        let entries: Vec<Entry> = serde_saphyr::from_str(steps).map_err(|error| error.to_string())?;
        Ok(Vec::from_iter(expand(entries).iter().map(Step::to_string)).join("; "))
    }

    #[test]
    fn a_shared_step_becomes_the_steps_of_the_cache() {
        for (written, want) in [
            ("[rolling_update: statefulset/db]", "run kubectl rollout restart statefulset/db"),
            ("[kubectl: {command: [get, pods], may_fail: true}]", "run kubectl get pods || true"),
            (
                "[kill_at_disk_call: {target: leader, calls: 2, for: 1s}]",
                "moment `disk ` number 2 on leader within 1m: kill leader for 1s",
            ),
            (
                "[restore_volumes: {target: leader, for: 5s}, wait: 2s, kill: leader, wait: 4s]",
                "snapshot_volumes leader; wait 2s; kill leader; wait 3s; restore_volumes leader; wait 1s",
            ),
            (
                "[restore_volumes: {target: leader, for: 5s}]",
                "snapshot_volumes leader; wait 5s; restore_volumes leader",
            ),
        ] {
            assert_eq!(read(written).as_deref(), Ok(want));
        }
        assert!(read("[flip_bit: leader]").unwrap_err().contains("use `bit_rot`"));
    }

    #[test]
    fn the_manual_has_the_table_of_steps_by_system() {
        let mut table = "| step | the cache | `servers` and `compose` | `manifests` |\n|---|---|---|---|\n".to_owned();

        for kind in StepKind::all() {
            let is_own = Fault::keys().chain(Step::ACTIONS).any(|key| key == kind.name);
            let is_respelled = respelled().any(|(key, _)| key == kind.name);
            assert!(
                is_own || is_respelled || refusal(kind.name).is_some(),
                "the cache must read or refuse `{}`",
                kind.name
            );

            let (on_cache, on_hosts) = match kind.needs {
                Needs::ControlPlane => ("no", "no"),
                _ if !is_own && !is_respelled => ("no", "yes"),
                Needs::Cluster => ("on Kubernetes", "no"),
                _ if kind.name == "out_of_memory" => ("on Kubernetes", "yes"),
                Needs::Hosts | Needs::Files | Needs::Servers => ("yes", "yes"),
            };
            let on_pods = match kind.needs {
                Needs::Servers => "no",
                Needs::ControlPlane => "with `control_plane`",
                Needs::Hosts | Needs::Files | Needs::Cluster => "yes",
            };
            table += &format!("| `{}` | {on_cache} | {on_hosts} | {on_pods} |\n", kind.name);
        }
        for kind in CACHE_ONLY {
            table += &format!("| `{}` | yes | no | no |\n", kind.name);
        }

        for key in Fault::keys().filter(|key| !["restart", "thaw", "heal"].contains(key)) {
            assert!(table.contains(&format!("| `{key}` |")), "other systems must read or refuse `{key}`");
        }
        assert!(
            include_str!("../../../docs/reference/faults.md").contains(&table),
            "docs/reference/faults.md must have:\n{table}"
        );
    }
}
