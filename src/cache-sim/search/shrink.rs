//! What the shrinker can take out of a cache's scenario besides steps: triggers, settings, clients, hosts and the task order.

use serde_json::{Value, json};

use crate::harness::search::shrink::{Pass, change_any, remove_any, walk, with};
pub use crate::harness::search::shrink::{Try, without};

pub(crate) const PASSES: [Pass; 4] = [moments, settings, hosts, order];

/// The smallest scenario that was found. `fails` is a scenario as `scenario::text::value` gives it.
#[cfg(test)]
pub fn shrink(fails: Value, attempt: Try<'_>) -> Value {
    crate::harness::search::shrink::shrink(fails, &PASSES, attempt)
}

/// A fault that waits for no moment, or for anybody's.
fn moments(best: &mut Value, attempt: Try<'_>) {
    change_any(best, attempt, &|scenario| {
        let mut less = Vec::new();
        for (at, step) in scenario["steps"].as_array().into_iter().flatten().enumerate() {
            let Some(fault) = step.pointer("/moment/then") else { continue };
            less.push(with(scenario, &format!("/steps/{at}"), fault.clone()));
            for key in ["on", "nth", "after"] {
                if step["moment"].get(key).is_some() {
                    less.push(without(scenario, &format!("/steps/{at}/moment/{key}")));
                }
            }
        }
        less
    });
}

/// Whatever is set can be left at its default: sections first, then what stands in them.
fn settings(best: &mut Value, attempt: Try<'_>) {
    remove_any(best, attempt, &|scenario| {
        let mut found = Vec::new();
        for section in ["links", "limits", "parameters", "workload", "usage", "upgrade"] {
            let place = format!("/{section}");
            if let Some(value) = scenario.get(section) {
                walk(value, place, &mut |place, _| found.push(place.to_owned()));
            }
        }
        found.sort_by_key(|place| place.matches('/').count());
        found
    });
}

/// Fewer clients, files, nodes, masters and workers.
fn hosts(best: &mut Value, attempt: Try<'_>) {
    change_any(best, attempt, &|scenario| {
        let mut less = Vec::new();
        for place in ["/workload/clients", "/workload/paths"] {
            let now = scenario.pointer(place).and_then(Value::as_u64).unwrap_or_default();
            less.extend([1, 2].into_iter().filter(|few| *few < now).map(|few| with(scenario, place, json!(few))));
        }
        let manifests = scenario["manifests"].as_array().map_or(0, Vec::len);
        for place in (0..manifests).map(|at| format!("/manifests/{at}/inline")) {
            let Some(text) = scenario.pointer(&place).and_then(Value::as_str) else { continue };
            less.extend(fewer(text).into_iter().map(|text| with(scenario, &place, json!(text))));
        }
        less
    });
    remove_any(best, attempt, &|scenario| {
        let mut found = Vec::new();
        for list in ["/nodes", "/under_stores"] {
            let all = scenario.pointer(list).and_then(Value::as_array).map_or(0, Vec::len);
            found.extend((0..all).rev().filter(|_| all > 1).map(|at| format!("{list}/{at}")));
        }
        found
    });
}

/// A manifest with a smaller number of replicas in one place, each such text once.
fn fewer(manifest: &str) -> Vec<String> {
    let lines: Vec<&str> = manifest.lines().collect();
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let Some((before, now)) = line.split_once("replicas: ") else { continue };
        let now: u64 = now.trim().parse().unwrap_or_default();
        for few in [1, 2, 3].into_iter().filter(|few| *few < now) {
            let changed = format!("{before}replicas: {few}");
            let with = |(other, line): (usize, &&str)| if other == at { changed.clone() } else { (*line).to_owned() };
            found.push(lines.iter().enumerate().map(with).collect::<Vec<_>>().join("\n") + "\n");
        }
    }
    found
}

/// Ready tasks in the order in which they came, if that fails too.
fn order(best: &mut Value, attempt: Try<'_>) {
    if best.pointer("/parameters/schedule") != Some(&json!("fifo")) {
        let mut calm = best.clone();
        calm["parameters"]["schedule"] = json!("fifo");
        if attempt(std::slice::from_ref(&calm)).is_some() {
            *best = calm;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::search::shrink::length;

    /// Shrinks with a rule in place of runs; gives the smallest and how many were tried.
    fn by(rule: impl Fn(&Value) -> bool, scenario: Value) -> (Value, usize) {
        let mut tried = 0;
        let mut attempt = |all: &[Value]| {
            let found = all.iter().position(&rule);
            tried += found.map_or(all.len(), |found| found + 1);
            found
        };
        (shrink(scenario, &mut attempt), tried)
    }

    fn storm() -> Value {
        let mut steps = Vec::new();
        for at in 0..40 {
            steps.push(json!({"wait": format!("{}s{}ms", at % 7, at * 13 + 1)}));
            match at {
                11 => steps.extend([json!({"moment": {"says": "sync", "within": "5s"}}), json!({"kill": "leader"})]),
                30 => steps.push(json!({"power_loss": {"target": ["x", "y", "z"], "restart_after": "3s497ms"}})),
                _ => steps.push(json!({"freeze": {"target": "worker/0", "for": "74ms"}})),
            }
        }
        json!({
            "name": "s", "nodes": ["a", "b", "c"], "steps": steps, "workload": {"clients": 8, "paths": 30},
            "parameters": {"raft": {"keep_entries": 0, "snapshot_every": 20}, "clock": {"drift_ppm": 500}},
            "manifests": ["dataset.yaml", {"inline": "spec:\n  replicas: 4\n  master:\n    replicas: 3\n"}],
        })
    }

    #[test]
    fn what_does_not_matter_goes() {
        let has = |scenario: &Value, text: &str| scenario.to_string().contains(text);
        // It fails if the moment's kill comes before y's power loss, with frequent snapshots and three masters.
        let rule = |s: &Value| {
            let text = s.to_string();
            let kill = text.find(r#""says":"sync""#).filter(|_| has(s, r#"{"kill":"leader"}"#));
            let loss = text.find("power_loss").filter(|_| has(s, r#""y""#));
            let order = kill.zip(loss).is_some_and(|(kill, loss)| kill < loss);
            order && has(s, r#""snapshot_every":20"#) && has(s, "master:\\n    replicas: 3")
        };
        let (least, tried) = by(rule, storm());
        assert_eq!(length(&storm()), 41);
        assert_eq!(
            least,
            json!({
                "name": "s",
                "nodes": ["a"],
                "steps": [{"moment": {"says": "sync", "within": "5s"}}, {"kill": "leader"}, {"power_loss": {"target": ["y"], "restart_after": "3s"}}],
                "parameters": {"raft": {"snapshot_every": 20}, "schedule": "fifo"},
                "manifests": ["dataset.yaml", {"inline": "spec:\n  replicas: 1\n  master:\n    replicas: 3\n"}],
            })
        );
        assert!(tried < 400, "{tried}");
    }

    #[test]
    fn where_everything_matters_nothing_goes() {
        let whole = storm();
        assert_eq!(by(|scenario| *scenario == whole, storm()).0, whole);
    }

    #[test]
    fn a_fault_keeps_its_moment_only_where_that_matters() {
        let steps = json!([{"moment": {"says": "sync", "on": "leader", "within": "30s", "then": {"kill": "leader"}}}]);
        let kills = |s: &Value| s.to_string().contains(r#"{"kill":"leader"}"#);
        let waits = |s: &Value| kills(s) && s.to_string().contains(r#""says":"sync""#);
        assert_eq!(by(kills, json!({ "steps": steps })).0["steps"], json!([{"kill": "leader"}]));
        let least = by(waits, json!({ "steps": steps })).0;
        assert_eq!(least["steps"][0]["moment"].get("on"), None, "{least}");
    }
}
