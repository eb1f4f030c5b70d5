//! The sentences for runs that the built-in scenarios do not have.

use super::*;
use crate::oracle::FaultEffect;
use crate::outcome::placement::{DatasetState, PodState, Purpose};
use crate::outcome::tests::sample;

const fn at(seconds: u64) -> SimTime {
    SimTime::from_secs(seconds)
}

fn booted() -> Chronicle {
    let mut chronicle = Chronicle::default();
    chronicle.on_placement(at(0), &|| Placement { dataset: DatasetState::Bound, ..Placement::default() });
    chronicle.on_phase(at(0), Phase::Safety);
    chronicle
}

fn sentences(chronicle: &Chronicle, faults: Vec<FaultEffect>) -> Vec<String> {
    let events = chronicle.events(&Outcome { faults, ..sample() });
    events.iter().map(|event| format!("{:.0}: {}", event.at, event.sentence())).collect()
}

fn place(chronicle: &mut Chronicle, seconds: u64, pods: &[PodState]) {
    let placement = || Placement { pods: pods.to_vec(), dataset: DatasetState::Bound, ..Placement::default() };
    chronicle.on_placement(at(seconds), &placement);
}

fn pod(name: &str, node: Option<&str>) -> PodState {
    PodState {
        uid: name.into(),
        name: name.into(),
        purpose: Purpose::Application,
        replica_set: Some("web".into()),
        node: node.map(Into::into),
        unschedulable: node.is_none().then(|| "0/2 nodes are available. preemption: no help".into()),
        ..PodState::default()
    }
}

#[test]
fn the_pod_of_a_deployment_moves_under_another_name_and_only_a_long_wait_is_told() {
    let wait = "10: pod web-2 finds no node: 0/2 nodes are available";

    for (placed, waits) in [(12, &[][..]), (40, &[wait])] {
        let mut chronicle = booted();
        place(&mut chronicle, 1, &[pod("web-1", Some("a"))]);
        place(&mut chronicle, 10, &[pod("web-2", None)]);
        place(&mut chronicle, placed, &[pod("web-2", Some("b"))]);

        let moved = format!("{placed}: pod web-1 moves from a to b");
        assert_eq!(sentences(&chronicle, Vec::new()), [&["10: pod web-1 is deleted"], waits, &[&moved]].concat());
    }
}

#[test]
fn a_restore_that_found_no_snapshot_is_not_told_as_done() {
    let fault = "restore_volumes masters";
    let mut chronicle = booted();
    chronicle.on_fault(at(5), &Cause::fault("restore_volumes", fault), &["m".into()], FaultNews::Begins);
    chronicle.on_phase(at(9), Phase::Heal);

    let told = |effects| {
        let effect = FaultEffect {
            fault: fault.into(),
            kind: "restore_volumes".into(),
            at: at(5),
            counted: String::new(),
            effects,
            skipped: None,
        };
        sentences(&chronicle, vec![effect])
    };
    assert_eq!(told(1), ["5: the volume of m is restored from a snapshot"]);
    assert_eq!(told(0), ["5: `restore_volumes masters` has no effect"]);
}

#[test]
fn an_outage_lasts_from_the_first_loss_of_a_leader_to_the_first_write() {
    let mut chronicle = booted();
    for (seconds, leader, last_ack) in [
        (1, Some(("a", 1)), 1),
        (10, None, 9),
        (20, Some(("b", 2)), 9),
        (21, None, 9),
        (30, Some(("b", 3)), 9),
        (32, Some(("b", 3)), 32),
        (50, None, 49),
    ] {
        chronicle.on_service(at(seconds), leader, Some(at(last_ack)));
    }

    assert_eq!(
        sentences(&chronicle, Vec::new()),
        [
            "20: b is the new leader, after 10.0 s without a leader",
            "30: b is the leader again, after 9.0 s without a leader",
            "32: writes are acknowledged again, after an outage of 22.0 s",
            "50: no master leads from here to the end",
        ]
    );
}
