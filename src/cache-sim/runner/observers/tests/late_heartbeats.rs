//! S12 lets the leader count a removed worker for longer only if a fault has held that worker's last heartbeat.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{RUNTIME, dataset, with_runner};
use crate::oracle::Violation;
use crate::runner::Runner;

/// A worker moves to another node during the fault. `then` runs once the fault has ended.
fn untrue_fields(fault: &str, then: impl FnOnce(&mut Runner<'_>)) -> Vec<String> {
    let runtime = RUNTIME.replace("replicas: 1", "replicas: 2");
    let files = BTreeMap::from([("runtime.yaml", runtime), ("dataset.yaml", dataset(""))]);
    let head = "nodes: [a, b, c]
kubernetes: {by_hand: true}
manifests: [dataset.yaml, runtime.yaml]
workload: {clients: 0}
verdict: by_budget";
    let create = "run: kubectl create -f dataset.yaml -f runtime.yaml";
    let steps = [create, "wait: 200s", fault, "wait: 5s", "drain: {target: c, for: 60s}", "wait: 240s"];

    let outcome = with_runner(head, &steps, &files, |mut runner| {
        runner.boot().and_then(|()| runner.steps()).unwrap();
        then(&mut runner);
        runner.wait_for(Duration::from_secs(450), |_| false).unwrap();

        runner.faults.heal_all(&runner.system.lab, &mut runner.cluster);
        runner.judged(None)
    });

    let field = |violation: &Violation| match violation {
        Violation::RowUntrue { column, .. } => Some(column.clone()),
        _ => None,
    };
    outcome.violations.iter().filter_map(field).collect()
}

#[cfg_attr(feature = "all-tests", test)]
fn a_fault_can_deliver_a_heartbeat_long_after_its_worker_has_ended() {
    for fault in ["freeze: {target: masters, for: 200s}", "partition: {from: masters, to: workers, for: 220s}"] {
        assert_eq!(untrue_fields(fault, |_| {}), [""; 0], "{fault}");
    }
}

#[test]
fn a_leader_that_keeps_a_worker_for_longer_than_the_fault_explains_is_reported() {
    let shorten_in_the_ledger = |runner: &mut Runner<'_>| {
        let mut entries = runner.faults.ledger.entries.iter_mut();
        let freeze = entries.find(|entry| entry.cause.kind == "freeze").unwrap();
        freeze.until = freeze.from + Duration::from_secs(30);
    };

    assert_eq!(untrue_fields("freeze: {target: masters, for: 200s}", shorten_in_the_ledger), ["cacheCapacity"]);
}
