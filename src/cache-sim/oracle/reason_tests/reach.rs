//! A fault excuses only the work that depends on what it has touched.

use stormglass_cache::fuse::Errno;

use super::errors::failed;
use super::*;
use crate::oracle::reach::Place;

/// The failing step is of the client on `fuse-1`.
fn with_members(case: Case) -> Case {
    let place = |name: &str, host| Place { name: name.into(), host: HostId(host) };

    case.with(|case| {
        case.evidence.mount_places = vec![place("fuse-0", 10), place("fuse-1", 11)];
        case.evidence.worker_places = vec![place("worker", 20)];
    })
}

fn blocked(layer: Layer, member: &str, host: u32) -> Effect {
    Effect::Blocked { layer, member: member.into(), host: HostId(host) }
}

fn timed_out() -> Case {
    with_members(failed(Errno::EIO, 10_000))
}

#[test]
fn a_fault_on_another_mount_explains_no_timeout() {
    for layer in [Layer::Process, Layer::Network, Layer::Power] {
        timed_out().fault(199_000, blocked(layer, "fuse-1", 11)).excused("S14", Reason::Blocked, Verdict::Pass);
        timed_out().fault(199_000, blocked(layer, "fuse-0", 10)).caught("UnexplainedClientError");
    }
}

#[test]
fn a_cut_explains_a_timeout_only_on_a_link_that_the_client_needs() {
    let cut_from = |peer| {
        let case = timed_out().fault(199_000, blocked(Layer::Network, "m", 1));
        case.with(|case| case.evidence.ledger.note_peers("a fault", [HostId(peer)]))
    };

    cut_from(11).excused("S14", Reason::Blocked, Verdict::Pass);
    cut_from(10).caught("UnexplainedClientError");
}

#[test]
fn a_fault_that_has_met_nothing_explains_nothing() {
    let with_effects = |effects| {
        let effect = FaultEffect {
            fault: "a fault".into(),
            kind: "a".into(),
            at: at(199_000),
            counted: "".into(),
            effects,
            skipped: None,
        };
        timed_out().fault(199_000, blocked(Layer::Network, "m", 1)).with(|case| case.record.faults.push(effect))
    };

    with_effects(1).excused("S14", Reason::Blocked, Verdict::Pass);
    with_effects(0).caught("UnexplainedClientError");
}

#[test]
fn a_failing_disk_explains_only_an_error_of_a_step_with_data() {
    let failing = |case: Case| with_members(case).fault(199_000, blocked(Layer::Disk, "worker", 20));
    let close = |history: &mut History| _ = history.complete("/f", 99, 5).span(200_000, 200_001).outcome(no_reply());

    failing(failed(Errno::EIO, 1).asked(close)).excused("S14", Reason::Blocked, Verdict::Pass);

    let list = |history: &mut History| _ = history.list("/").span(200_000, 200_001).outcome(no_reply());
    failing(failed(Errno::EIO, 1).asked(list)).caught("UnexplainedClientError");
}

fn no_reply() -> Outcome {
    Outcome::Unknown { returned: at(200_001), error: "no reply".into(), documented: true }
}

#[test]
fn a_concurrent_removal_explains_no_error_of_another_kind() {
    let findings = |errno| {
        let case = failed(errno, 1).asked(|history| _ = history.delete("/f").span(199_990, 200_001).acked(3));
        crate::oracle::client_errors::tally(Run::new(&case.record, &case.evidence)).violations.len()
    };

    assert_eq!([Errno::ESTALE, Errno::EROFS, Errno::ENOSPC].map(findings), [0, 1, 1]);
}

#[test]
fn a_restore_explains_a_missing_file_of_edits_only_if_that_name_is_older() {
    let findings = |path: &'static str| {
        let case = failed(Errno::ENOENT, 5).with(|case| {
            case.record.lives = vec![at(100_000)];
            case.evidence.client_errors.as_mut().unwrap().all[0].program = "edits";
        });
        let case = case.asked(|history| {
            history.ops.pop();
            history.stat(path).span(200_002, 200_003).acked_with(3, Answer::Refused(Refusal::NotFound));
        });
        crate::oracle::client_errors::tally(Run::new(&case.record, &case.evidence)).violations.len()
    };

    assert_eq!(["/f", "/new"].map(findings), [0, 1]);
}
