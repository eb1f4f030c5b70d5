//! L4 exempts some exits and removals that come long after their fault. Each exemption is counted, and a bug beside it is still caught.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{RUNTIME, dataset, pod, with_runner};
use crate::oracle::Reason;
use crate::outcome::Outcome;
use crate::runner::Runner;
use crate::scenario::target::Role;

/// What L4 made of a run.
#[derive(Debug, PartialEq)]
enum Judged {
    Exempt(Reason),
    Reported,
}

/// What happens after the steps. The ledger hears of none of it.
#[derive(Debug, Clone, Copy)]
enum Then {
    Wait(u64),
    Freeze(Role),
    Thaw(Role),
    Exit(Role),
    /// The first FUSE process exits, while its member follows another pod.
    TwinExit,
    Run(&'static str),
}

fn job(command: &str, mounts_the_dataset: bool) -> String {
    let (mount, volume) = if mounts_the_dataset {
        ("{mountPath: /data, name: v}", "{name: v, persistentVolumeClaim: {claimName: demo}}")
    } else {
        ("", "")
    };
    format!(
        "
apiVersion: batch/v1
kind: Job
metadata: {{name: copy}}
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers: [{{name: app, image: busybox, command: [/bin/sh, -c, {command}], volumeMounts: [{mount}]}}]
      volumes: [{volume}]
"
    )
}

fn wait(runner: &mut Runner<'_>, seconds: u64) {
    runner.wait_for(Duration::from_secs(seconds), |_| false).unwrap();
}

/// Runs on one node, with a pod that keeps a FUSE process there.
fn run(steps: &[&str], then: &[Then]) -> Outcome {
    let files = BTreeMap::from([
        ("runtime.yaml", RUNTIME.into()),
        ("dataset.yaml", dataset("")),
        ("app.yaml", pod("app", "demo")),
        ("reads.yaml", job("set -e; sleep 5; ls /data", true)),
        ("fails.yaml", job("cat /missing", false)),
    ]);
    let head = "nodes: [a]
kubernetes: {by_hand: true, files: [app.yaml, reads.yaml, fails.yaml]}
manifests: [dataset.yaml, runtime.yaml]
parameters: {worker: {connect_retry: 200s}}
workload: {clients: 0}
verdict: by_budget";
    let set_up = ["run: kubectl create -f dataset.yaml -f runtime.yaml -f app.yaml", "wait: 300s"];
    with_runner(head, &[&set_up, steps].concat(), &files, |mut runner| {
        runner.boot().and_then(|()| runner.steps()).unwrap();
        let fuse = runner.cluster.of(Role::Fuse).start;
        let first_fuse_process = runner.cluster.members[fuse].process;

        for event in then {
            match *event {
                Then::Wait(seconds) => wait(&mut runner, seconds),
                Then::Freeze(role) => {
                    let member = runner.cluster.of(role).start;
                    assert!(runner.cluster.freeze(&runner.system.lab, member));
                }
                Then::Thaw(role) => {
                    let member = runner.cluster.of(role).start;
                    runner.cluster.thaw(&runner.system.lab, member);
                }
                Then::Exit(role) => {
                    assert!(runner.cluster.of(role).any(|member| runner.cluster.kill(&runner.system.lab, member)));
                    wait(&mut runner, 1);
                }
                Then::TwinExit => {
                    assert_ne!(runner.cluster.members[fuse].process, first_fuse_process);
                    runner.system.lab.world.kill(first_fuse_process.unwrap());
                    wait(&mut runner, 1);
                }
                Then::Run(command) => {
                    let printed = runner.type_as_user(&command.parse().unwrap(), runner.files()).unwrap();
                    assert_eq!(printed.status, 0, "{}", printed.text);
                }
            }
        }
        runner.faults.heal_all(&runner.system.lab, &mut runner.cluster);
        runner.judged(None)
    })
}

#[track_caller]
fn assert_judged(steps: &[&str], then: &[Then], expected: &[Judged]) {
    let outcome = run(steps, then);
    let exempt = outcome.coverage.skipped.get("L4").into_iter().flat_map(BTreeMap::keys).copied().map(Judged::Exempt);
    let reported = outcome.violations.iter().filter(|violation| violation.to_string().contains("without a cause"));
    let judged: Vec<_> = exempt.chain(reported.map(|_| Judged::Reported)).collect();
    assert_eq!(judged, expected, "{steps:?}, {then:?}: {:?}", outcome.violations);
}

#[cfg_attr(feature = "all-tests", test)]
fn frozen_time_extends_only_the_frozen_process_and_only_by_that_time() {
    let full = "disk_full: {target: workers, for: 1s}";
    for (frozen, seconds, expected) in [
        ("workers", 65, Judged::Exempt(Reason::Blocked)),
        ("workers", 100, Judged::Reported),
        ("fuses", 65, Judged::Reported),
    ] {
        let steps = [full, &format!("freeze: {{target: {frozen}, for: 60s}}"), &format!("wait: {seconds}s")];
        assert_judged(&steps, &[Then::Exit(Role::Worker)], &[expected]);
    }
}

#[test]
fn a_past_outage_excuses_neither_a_mounted_fuse_process_nor_a_worker() {
    for role in [Role::Fuse, Role::Worker] {
        let then =
            [Then::Freeze(Role::Master), Then::Wait(10), Then::Thaw(Role::Master), Then::Wait(2), Then::Exit(role)];
        assert_judged(&[], &then, &[Judged::Reported]);
    }
}

#[test]
fn a_past_outage_excuses_an_unmounted_fuse_process_within_its_retry_budget() {
    for (seconds, expected) in [(2, Judged::Exempt(Reason::NoQuorum)), (130, Judged::Reported)] {
        // The pod's removal is reported too. Its successor is frozen while it waits for the master.
        let then = [
            Then::Freeze(Role::Master),
            Then::Run("kubectl delete pod -l role=alluxio-fuse"),
            Then::Wait(20),
            Then::Freeze(Role::Fuse),
            Then::Thaw(Role::Master),
            Then::Wait(seconds),
            Then::Exit(Role::Fuse),
        ];
        assert_judged(&[], &then, &[expected, Judged::Reported]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_fault_that_cannot_end_a_process_does_not_excuse_its_exit() {
    for (fault, role) in [
        ("freeze: {target: masters, for: 1s}", Role::Fuse),
        ("disk_full: {target: workers, for: 1s}", Role::Fuse),
        ("freeze: {target: kube-scheduler, for: 1s}", Role::Control),
    ] {
        assert_judged(&[fault, "wait: 5s"], &[Then::Exit(role)], &[Judged::Reported]);
    }
}

#[test]
fn a_worker_may_give_up_only_after_its_whole_wait() {
    let fault = "freeze: {target: masters, for: 1s}";

    assert_judged(&[fault, "wait: 5s"], &[Then::Exit(Role::Worker)], &[Judged::Reported]);
    assert_judged(&[fault, "wait: 200s"], &[Then::Exit(Role::Worker)], &[]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_fault_excuses_a_worker_only_for_its_wait_and_its_time_to_respond() {
    let fault = "freeze: {target: masters, for: 1s}";

    assert_judged(&[fault, "wait: 225s"], &[Then::Exit(Role::Worker)], &[]);
    assert_judged(&[fault, "wait: 235s"], &[Then::Exit(Role::Worker)], &[Judged::Reported]);
}

#[cfg_attr(feature = "all-tests", test)]
fn the_exit_of_a_twin_needs_a_cause() {
    let then =
        [Then::Run("kubectl label pod -l role=alluxio-fuse role=twin --overwrite"), Then::Wait(300), Then::TwinExit];

    assert_judged(&[], &then[..2], &[]);
    assert_judged(&[], &then, &[Judged::Reported]);
}

#[cfg_attr(feature = "all-tests", test)]
fn an_unmount_by_another_fuse_process_excuses_one_exit_and_not_that_removal() {
    let steps = ["run: kubectl label pod -l role=alluxio-fuse role=twin --overwrite", "wait: 300s"];
    let then = [Then::Run("kubectl delete pod -l role=twin"), Then::Wait(30), Then::Exit(Role::Fuse)];
    assert_judged(&steps, &then[..2], &[Judged::Exempt(Reason::Blocked), Judged::Reported]);
    assert_judged(&steps, &then, &[Judged::Exempt(Reason::Blocked), Judged::Reported, Judged::Reported]);
}

#[cfg_attr(feature = "all-tests", test)]
fn a_dead_mount_excuses_only_the_job_that_has_it() {
    for (file, expected) in [("reads", Judged::Exempt(Reason::DeadFuseMount)), ("fails", Judged::Reported)] {
        let create = format!("run: kubectl create -f {file}.yaml");
        let steps = [&create, "wait: 4s", "kill: fuses", "wait: 5s", "restart: fuses", "wait: 400s"];
        assert_judged(&steps, &[], &[expected]);
    }
}

#[cfg_attr(feature = "all-tests", test)]
fn a_lost_quorum_excuses_a_job_only_near_its_last_attempt() {
    // The last attempt fails after about 150 s.
    for (seconds, expected) in [(150, Judged::Exempt(Reason::Blocked)), (1, Judged::Reported)] {
        let then =
            [Then::Wait(seconds), Then::Freeze(Role::Master), Then::Wait(5), Then::Thaw(Role::Master), Then::Wait(400)];
        assert_judged(&["run: kubectl create -f fails.yaml"], &then, &[expected]);
    }
}
