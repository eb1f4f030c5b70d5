//! Hunts with a corpus, from outside.

#![expect(clippy::disallowed_methods, reason = "a test looks at what the program wrote")]

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_cache_sim::outcome::{Outcome, Phase};
use stormglass_cache_sim::scenario::Span;

use crate::cli::{stormglass, text, variant};

pub fn short_storm(name: &str) -> String {
    let whole = include_str!("../../scenarios/goosefs-leader-crash.yaml");
    let own = "\
under_stores: [{url: 'https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/', files: [{path: a, size: 9}]}]
workload: {clients: 1, programs: [rewrites], tail: 1s}
storm: {for: 20s, faults: [kill, power_loss]}
";
    variant(name, &[(&whole[whole.find("under_stores:").expect("an under-store")..], own)])
}

fn lines(args: &[&str]) -> Vec<Value> {
    text(&stormglass(args).stdout).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
fn a_branch_at_an_event_strikes_at_that_event_after_the_same_run() {
    let storm = short_storm("branched");
    let run = |variation: Value| {
        lines(&["run", &storm, "--seed", "1", "--variation", &variation.to_string(), "--format", "json"])
    };
    let parent = run(json!([]));
    assert_eq!(parent[0]["trace_hash"], lines(&["run", &storm, "--seed", "1", "--format", "json"])[0]["trace_hash"]);
    let seen = parent[1]["seen"].as_array().expect("behaviours");
    for class in ["marker", "event", "state"] {
        assert!(seen.iter().any(|seen| seen["class"] == class), "{class}");
    }
    let event = seen.iter().find(|seen| seen["trigger"]["says"] == "disk rename */blocks/").expect("a block");
    let child = run(json!([{"at": event["at"], "seed": 1, "layers": 0, "trigger": event["trigger"]}]));
    let plan_time = |seen: &Value| serde_json::from_value::<Span>(seen["at"].clone()).ok().map(|at| at.0);
    let at = plan_time(event).expect("its time");
    // A run keeps one time of each behaviour; where both kept one before the branch, it is the same.
    let earlier = |seen: &&Value| plan_time(seen).is_some_and(|own| own < at);
    let later = child[1]["seen"].as_array().expect("behaviours");
    let in_child = |own: &Value| later.iter().filter(earlier).find(|other| other["id"] == own["id"]).cloned();
    let both: Vec<_> = seen.iter().filter(earlier).filter_map(|own| Some((own.clone(), in_child(own)?))).collect();
    assert!(both.len() >= 5 && both.iter().all(|(own, other)| own == other), "{both:?}");
    let strikes = |run: &[Value]| {
        let outcome: Outcome = serde_json::from_value(run[0].clone()).expect("an outcome");
        let from = outcome.phases.iter().find(|phase| phase.phase == Phase::Safety).expect("a storm").from + at;
        let struck =
            outcome.faults.into_iter().filter(|fault| (from..from + Duration::from_millis(25)).contains(&fault.at));
        struck.map(|fault| fault.fault).collect::<Vec<_>>()
    };
    // The load gathers around faults, so the parent may have one there too.
    assert!(strikes(&child).iter().any(|fault| !strikes(&parent).contains(fault)), "{at:?}: {}", child[0]["faults"]);
    assert!(later.iter().any(|seen| seen["class"] == "pair"));
}

#[cfg_attr(feature = "all-tests", test)]
fn a_failure_of_a_variation_replays_alone_and_the_page_links_it() {
    let (dir, storm) = (tempfile::tempdir().expect("a folder"), short_storm("learning"));
    let [corpus, found] = ["corpus", "found"].map(|name| dir.path().join(name).to_string_lossy().into_owned());
    let own = ["hunt", &storm, "--plant", "completed-early", "--seeds", "0..6", "--format", "json"];
    let runs = lines(&[&own[..], &["--corpus", &corpus, "--failures", &found]].concat());
    let failed = runs.iter().find(|run| run["failure"].is_string() && run["variation"].is_array());
    let signature = failed.and_then(|run| run["failure"].as_str()).expect("a variation that fails");
    let read = |path: &str| fs::read_to_string(format!("{found}/{path}")).expect("a file of the hunt");
    let saved: Value = serde_json::from_str(&read(&format!("{signature}/outcome.json"))).expect("an outcome");
    let replayed = lines(&["run", &format!("{found}/{signature}/{signature}.yaml"), "--format", "json"]);
    assert_eq!(replayed[0]["trace_hash"], saved["trace_hash"]);
    // So does any other run with that signature.
    let (seen, plan) = (failed.expect("a run"), format!("{found}/plan.yaml"));
    let (seed, variation) = (seen["seed"].to_string(), seen["variation"].to_string());
    let varied =
        ["run", &storm, "--plant", "completed-early", "--seed", &seed, "--variation", &variation, "--format", "json"];
    let written = lines(&[&varied[..], &["--write-plan", &plan]].concat());
    assert_eq!((&written[0]["trace_hash"], &written[0]["path"]), (&lines(&varied)[0]["trace_hash"], &json!(plan)));
    let quoted = json!(variation).to_string();
    for pasted in [&quoted[..], quoted.trim_matches('"')] {
        let again = lines(&[&varied[..7], &[pasted], &varied[8..]].concat());
        assert_eq!(again[0]["trace_hash"], written[0]["trace_hash"], "{pasted}");
    }
    let refused = stormglass(&varied[..8]);
    assert!(refused.status.code() == Some(2) && text(&refused.stderr).contains("add --write-plan"), "{refused:?}");
    let page = read("index.html");
    assert!(page.contains(&format!("href=\"{signature}/index.html\"")) && page.contains("<polyline"), "{page}");
    assert!(fs::read_dir(&corpus).expect("a corpus").count() > 1);

    let refused = stormglass(&["hunt", &storm, "--corpus", &storm, "--failures", &found]);
    assert!(refused.status.code() == Some(2) && text(&refused.stderr).contains("as a corpus"), "{refused:?}");
}

#[cfg_attr(feature = "all-tests", test)]
fn a_merge_keeps_a_failure_whose_seed_passed_in_another_hunt() {
    let (dir, storm) = (tempfile::tempdir().expect("a folder"), short_storm("merged"));
    let [clean, planted] = ["clean", "planted"].map(|name| dir.path().join(name).to_string_lossy().into_owned());
    let hunt =
        ["hunt", &storm, "--plant", "completed-early", "--until-failures", "1", "--seed-base", "1", "--jobs", "1"];
    assert_eq!(stormglass(&[&hunt[..], &["--failures", &planted]].concat()).status.code(), Some(10));
    // The same runs as a build without the bug would log them, in a hunt that was killed.
    let log = fs::read_to_string(format!("{planted}/hunt.jsonl")).expect("a log");
    let passed = log.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")).map(|mut line| {
        if let Some(run) = line.get_mut("run") {
            (run["verdict"], run["failure"]) = (json!("pass"), Value::Null);
        }
        line
    });
    let passed: String = passed.filter(|line| line.get("end").is_none()).map(|line| format!("{line}\n")).collect();
    fs::create_dir(&clean).and_then(|()| fs::write(format!("{clean}/hunt.jsonl"), passed)).expect("a copy");
    for folders in [[&clean, &planted], [&planted, &clean]] {
        let merged = stormglass(&["merge", folders[0], folders[1]]);
        assert_eq!(merged.status.code(), Some(10), "{merged:?}");

        let said = text(&merged.stdout);
        assert!(said.contains(&format!("vacuous: {clean} was interrupted")), "{said}");
    }
}
