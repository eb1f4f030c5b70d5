//! The causes of client errors.

use stormglass_cache::fuse::Errno;
use stormglass_cache::wire::master::BLOCK_LOST;

use super::*;
use crate::oracle::client_errors::{ClientError, ClientErrors, tally};

/// A step on `/f` fails with `errno` after 200 s, and took `ms`.
pub(super) fn failed(errno: Errno, ms: u64) -> Case {
    let error = ClientError {
        client: 1,
        is_neighbour: false,
        program: "mix",
        errno,
        from: at(200_000),
        until: at(200_000 + ms),
        idle: Duration::ZERO,
    };
    let timeout = Duration::from_secs(10);
    let stores = vec![(HostId(1), "/".into()), (HostId(2), "/other".into())];
    let errors = ClientErrors {
        all: vec![error],
        timeout,
        room: 1_000,
        file_size: 100,
        heartbeat: Duration::from_secs(1),
        stores,
        slowed: Vec::new(),
        slow_stores: Vec::new(),
        of_neighbours: Default::default(),
        shared: Default::default(),
    };
    let stat = Answer::Info(file("/f", FILE.0, 5));
    healthy()
        .asked(|history| _ = history.stat("/f").span(200_000, 200_001).acked_with(2, stat))
        .with(|case| case.evidence.client_errors = Some(errors))
}

#[test]
fn a_client_error_needs_a_cause_that_can_reach_the_client() {
    let service = |host| Effect::Blocked { layer: Layer::Service, member: "s".into(), host: HostId(host) };
    let given_up = |ms| {
        let outcome = Outcome::Unknown { returned: at(ms), error: "no reply".into(), documented: true };
        move |history: &mut History| _ = history.delete("/f").span(ms - 1, ms).outcome(outcome)
    };
    let blocked = |case: Case| case.excused("S14", Reason::Blocked, Verdict::Pass);
    blocked(failed(Errno::EIO, 1).fault(199_000, service(1)));
    failed(Errno::EIO, 1).fault(199_000, service(2)).caught("UnexplainedClientError");

    // A cut explains a later timeout only until the cluster is whole again.
    let timed_out = |whole_since| {
        let link = Effect::Blocked { layer: Layer::Network, member: "worker".into(), host: HostId(3) };
        failed(Errno::EIO, 10_000).fault(150_000, link).with(|case| case.evidence.whole_since = Some(at(whole_since)))
    };
    blocked(timed_out(201_000));
    timed_out(199_000).caught("UnexplainedClientError");

    let unmounted = |path: &str, ms| {
        let mut case = failed(Errno::EIO, 1);
        let import = Import { at: at(ms), index: 3, path: path.into(), kind: ImportKind::Unmount };
        case.evidence.imports.get_or_insert_default().push(import);
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    assert_eq!([unmounted("/f", 200_001), unmounted("/g", 200_001), unmounted("/f", 199_000)], [0, 1, 1]);
    let closed = |error: &str, ms: u64, faults: &[u64]| {
        let outcome = Outcome::Unknown { returned: at(200_000 + ms), error: error.into(), documented: true };
        let close = |history: &mut History| {
            history.complete("/f", 99, 5).span(200_000, 200_000 + ms).outcome(outcome);
            // The program cleans up before it reports the error.
            history.delete("/staged").span(200_000 + ms, 200_000 + ms).acked(4);
        };
        let link = || Effect::Blocked { layer: Layer::Network, member: "worker".into(), host: HostId(3) };
        let mut case = faults.iter().fold(failed(Errno::EAGAIN, ms).asked(close), |case, ms| case.fault(*ms, link()));
        case.evidence.client_errors.as_mut().unwrap().timeout = Duration::from_secs(25);
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    let lost = &format!("unavailable: {BLOCK_LOST}");
    assert_eq!(
        [
            closed(lost, 20_000, &[201_000]),
            closed(lost, 20_000, &[]),
            closed(lost, 5_000, &[201_000]),
            closed("no reply", 20_000, &[201_000])
        ],
        [0, 1, 1, 1]
    );
    // A block that was written for inode 99 is destroyed, and `user` shares it.
    let shared = |user| {
        let block = BlockId::new(InodeId(99), 0);
        let mut case = failed(Errno::EIO, 1).fault(100_000, Effect::BlocksDestroyed([block].into()));
        case.evidence.client_errors.as_mut().unwrap().shared = [(block, [user].into())].into();
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    assert_eq!([shared(FILE), shared(InodeId(100))], [0, 1]);
    // `/e` was replaced after a snapshot that was then restored, and has been renamed since.
    let moved = |to: &'static str| {
        let renames = move |history: &mut History| {
            history.rename("/d", "/e").span(20_000, 20_001).acked(3);
            history.rename("/e", to).span(40_000, 40_001).acked(3);
        };
        let case = failed(Errno::ESTALE, 1).asked(renames).fault(30_000, Effect::RolledBack(at(15_000)));
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    assert_eq!((moved("/f"), moved("/g")), (0, 1));
    let written = |path: &'static str, ms| {
        let case =
            failed(Errno::ESTALE, 1).asked(|history| _ = history.complete(path, 99, 5).span(ms, ms + 1).acked(3));
        let case = case.fault(30_000, Effect::RolledBack(at(15_000)));
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    assert_eq!([written("/f", 20_000), written("/g", 20_000), written("/f", 31_000)], [0, 1, 1]);
    let refused = |errno, lives: &[u64]| {
        let outcome = Outcome::Unknown { returned: at(200_001), error: "not empty".into(), documented: true };
        let case =
            failed(errno, 1).asked(|history| _ = history.rename("/d", "/e").span(200_000, 200_001).outcome(outcome));
        let case = case.with(|case| case.record.lives = lives.iter().map(|ms| at(*ms)).collect());
        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };
    // `/f` was completed after that restart, so it is not of an earlier incarnation.
    assert_eq!(
        [refused(Errno::ENOTEMPTY, &[15]), refused(Errno::ENOTEMPTY, &[]), refused(Errno::EIO, &[15])],
        [0, 1, 1]
    );
    let disk = |member: &str| Effect::Blocked { layer: Layer::Disk, member: member.into(), host: HostId(3) };
    blocked(failed(Errno::EIO, 1).fault(199_000, disk("worker")));
    failed(Errno::EIO, 1).fault(199_000, disk("m")).caught("UnexplainedClientError");
    blocked(failed(Errno::EIO, 1).fault(199_000, Effect::ObjectReplaced("s3://b/f".into())));
    failed(Errno::EIO, 1).fault(199_000, Effect::ObjectReplaced("s3://b/g".into())).caught("UnexplainedClientError");
    // The object was replaced long before. Only a read of its old inode may fail for that.
    let read = |inode| {
        let read = |history: &mut History| _ = history.read("/f", inode).span(200_000, 200_001);
        failed(Errno::EIO, 1).asked(read).fault(100_000, Effect::ObjectReplaced("s3://b/f".into()))
    };
    blocked(read(FILE.0 - 1));
    read(FILE.0).caught("UnexplainedClientError");
    blocked(failed(Errno::EIO, 10_000).fault(199_000, cut()));

    // A fault explains only the errors that it can cause.
    for errno in [Errno::ENOENT, Errno::EBADF, Errno::ENOSPC, Errno::EROFS] {
        failed(errno, 10_000).fault(199_000, cut()).caught("UnexplainedClientError");
        failed(errno, 1).fault(199_000, service(1)).caught("UnexplainedClientError");
    }
    let by = |kind: &'static str| move |case: &mut Case| case.evidence.ledger.entries[0].cause.kind = kind.into();
    blocked(failed(Errno::ENOSPC, 1).fault(199_000, disk("worker")).with(by("disk_full")));
    failed(Errno::EIO, 1).fault(199_000, disk("worker")).with(by("disk_stall")).caught("UnexplainedClientError");

    let lingered = |case: &mut Case| case.evidence.client_errors.as_mut().unwrap().all[0].idle = Duration::from_secs(9);
    failed(Errno::EIO, 10_000).fault(199_000, cut()).with(lingered).caught("UnexplainedClientError");

    failed(Errno::EIO, 1).fault(199_000, cut()).caught("UnexplainedClientError");
    let slow = |case: &mut Case| case.evidence.client_errors.as_mut().unwrap().slowed.push(at(0)..=at(200_000));
    blocked(failed(Errno::EIO, 10_000).with(slow));
    failed(Errno::EIO, 1).with(slow).caught("UnexplainedClientError");
    failed(Errno::EIO, 10_000).caught("UnexplainedClientError");
    let leaderless = |case: &mut Case| case.record.masters[0].at = at(300_000);
    failed(Errno::EIO, 10_000).with(leaderless).caught("NoLeader");
    failed(Errno::EIO, 1).with(leaderless).caught("UnexplainedClientError");
    blocked(failed(Errno::EIO, 1).asked(given_up(190_000)));
    failed(Errno::EIO, 1).asked(given_up(20_000)).caught("UnexplainedClientError");
    failed(Errno::ENOSPC, 1).caught("UnexplainedClientError");
    // The cache is small, and two files fill half of it.
    let small = || {
        let create = |history: &mut History| _ = history.create("/d/g").span(40, 50).acked(3);
        failed(Errno::ENOSPC, 1).asked(create).with(|case| case.evidence.client_errors.as_mut().unwrap().room = 400)
    };
    let delete = |path, ms| move |history: &mut History| _ = history.delete(path).span(ms, ms + 1).acked(5);
    let moved = |history: &mut History| _ = history.rename("/d", "/e").span(60, 70).acked(4);
    for (case, full) in [
        (small(), true),
        (small().asked(delete("/d", 100_000)), false),
        (small().asked(moved).asked(delete("/e/g", 100_000)), false),
        (small().asked(delete("/d", 190_000)), true),
        (small().asked(delete("/d", 100_000)).fault(99_000, cut()), true),
    ] {
        let tally = tally(Run::new(&case.record, &case.evidence));
        assert_eq!(tally.violations.is_empty(), full, "{:?}", case.record.history);
    }
    failed(Errno::ENOSPC, 1).with(|case| case.evidence.client_errors.as_mut().unwrap().room = 200).excused(
        "S14",
        Reason::NoReference,
        Verdict::Pass,
    );
}

#[test]
fn the_rename_of_a_restored_directory_may_fail_only_on_an_outdated_file() {
    // `/d/f` is deleted after the snapshot, and `/d/g` is not.
    let violations_without = |url: &str| {
        let outcome =
            Outcome::Unknown { returned: at(200_001), error: format!("{url} does not exist"), documented: true };
        let mut history = History::default();
        history.delete("/d/f").span(2_000, 2_100).acked(3);
        history.rename("/d", "/e").span(200_000, 200_001).outcome(outcome);

        let error = ClientError {
            client: 1,
            is_neighbour: false,
            program: "mix",
            errno: Errno::ENOENT,
            from: at(200_000),
            until: at(200_001),
            idle: Duration::ZERO,
        };
        let mut case = healthy().fault(9_000, Effect::RolledBack(at(1_000)));
        case.record.history = history.ops;
        case.evidence.client_errors = Some(ClientErrors { all: vec![error], ..ClientErrors::default() });

        tally(Run::new(&case.record, &case.evidence)).violations.len()
    };

    assert_eq!(violations_without("s3://bucket/d/f"), 0);
    assert_eq!(violations_without("s3://d/d/f"), 0);
    assert_eq!(violations_without("s3://bucket/d/g"), 1);
}
