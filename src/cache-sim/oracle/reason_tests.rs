//! For each reason to skip: a run that it excuses, and a bug right beside it that is still caught.
//!
//! The reasons that observers decide are tested on whole runs, in `tests/it/reasons.rs`.

mod errors;
mod forgotten_names;
mod findings;
mod reach;
mod restores;

use std::time::Duration;

use stormglass_cache::wire::{BlockId, InodeId};

use super::cluster::{Aim, ClusterRecord, JournalSeen, PodProcess};
use super::evidence::{Audit, Copies, Evidence, Exit, ExitKind, Import, ImportKind, Imported, Run, Window};
use super::fault_ledger::{Cause, Effect, Layer};
use super::judge::assess;
use super::testing::{History, at, file, master, outage, seen};
use super::*;
use crate::base::HostId;

const FILE: InodeId = InodeId(7);

#[derive(Clone)]
struct Case {
    record: RunRecord,
    evidence: Evidence,
}

/// One master, and a file `/f` that is intact at audits after 1 s and 9 s.
fn healthy() -> Case {
    let mut history = History::default();
    history.create("/f").span(0, 10).acked_with(1, Answer::Info(seen("/f", FILE.0, false)));
    history.complete("/f", FILE.0, 5).span(20, 30).acked(2);
    let audit = |ms| Audit {
        at: at(ms),
        entries: 0,
        incarnation: 0,
        committed: LogId { term: 1, index: 2 },
        holders: vec!["m".into()],
        unsynced: Vec::new(),
        blank: Vec::new(),
        configurations: vec![vec![vec!["m".into()]]],
        inconsistent: None,
        superseded: false,
        files: [(FILE, Copies { path: "/f".into(), ..Copies::default() })].into(),
    };
    let leader = MasterObservation { role: Role::Leader, acks_writes: true, ..master(10_000, 0, 1) };
    Case {
        record: RunRecord {
            history: history.ops,
            masters: vec![leader],
            healed: Some(at(10_000)),
            ended: at(2_000_000),
            by_budget: true,
            ..RunRecord::default()
        },
        evidence: Evidence {
            audits: vec![audit(1_000), audit(9_000)],
            masters: vec!["m".into()],
            imports: Some(Vec::new()),
            ..Evidence::default()
        },
    }
}

impl Case {
    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn fault(self, ms: u64, effect: Effect) -> Self {
        self.with(|case| {
            case.evidence.ledger.add(&Cause::other("a fault"), effect, at(ms));
            case.evidence.audits.iter_mut().filter(|audit| audit.at >= at(ms)).for_each(|audit| audit.entries += 1);
        })
    }

    /// Changes the file's copies at the last audit.
    fn copies(self, change: impl FnOnce(&mut Copies)) -> Self {
        self.with(|case| change(case.evidence.audits.last_mut().unwrap().files.get_mut(&FILE).unwrap()))
    }

    fn block_missing(self) -> Self {
        self.copies(|copies| copies.missing = vec![BlockId::new(FILE, 0)])
    }

    fn asked(self, ask: impl FnOnce(&mut History)) -> Self {
        self.with(|case| {
            let mut history = History { ops: std::mem::take(&mut case.record.history) };
            ask(&mut history);
            case.record.history = history.ops;
        })
    }

    /// An aim with a bound of a minute, reached at that time or never.
    fn aim(self, seen: &str, reached: Option<u64>) -> Self {
        let aim = Aim {
            what: "it".into(),
            wanted: "well".into(),
            seen: seen.into(),
            since: reached.map(at),
            within: Duration::from_secs(60),
        };
        self.with(|case| case.record.cluster = Some(ClusterRecord { aims: vec![aim], ..ClusterRecord::default() }))
    }

    #[track_caller]
    fn excused(self, oracle: &str, reason: Reason, verdict: Verdict) {
        let (judgement, coverage) = assess(Run::new(&self.record, &self.evidence));
        assert_eq!((judgement.verdict, judgement.violations), (verdict, vec![]));
        assert!(coverage.skipped.get(oracle).is_some_and(|skipped| skipped.contains_key(&reason)), "{coverage:?}");
    }

    #[track_caller]
    fn caught(self, name: &str) {
        let (judgement, _) = assess(Run::new(&self.record, &self.evidence));
        let first = judgement.violations.first().map(|found| (found.name(), found.verdict()));
        assert_eq!(first, Some((name, judgement.verdict)), "{:?}", judgement.violations);
    }
}

fn destroys(block: u64) -> Effect {
    Effect::BlocksDestroyed([BlockId::new(FILE, block)].into())
}

fn cut() -> Effect {
    Effect::Blocked { layer: Layer::Network, member: "m".into(), host: HostId(0) }
}

fn journal_gone() -> Case {
    healthy().with(|case| {
        let last = &mut case.evidence.audits[1];
        (last.holders, last.files, last.superseded) = (Vec::new(), [].into(), true);
    })
}

#[test]
fn copies_destroyed_covers_that_block_at_that_time() {
    let lost = || healthy().block_missing();
    lost().fault(5_000, destroys(0)).excused("S2", Reason::CopiesDestroyed, Verdict::DataLoss);
    lost().fault(5_000, destroys(1)).caught("LostAckedBytes");
    lost().fault(500, destroys(0)).caught("LostAckedBytes");
    // The audit right after the fault found another copy.
    lost().fault(1_000, destroys(0)).caught("LostAckedBytes");
    lost().fault(9_500, destroys(0)).caught("LostAckedBytes");
    lost().copies(|copies| copies.object = Some(false)).fault(5_000, destroys(0)).caught("LostAckedBytes");
}

#[test]
fn nothing_excuses_a_write_through_file_that_is_not_in_the_under_store() {
    let owed = || healthy().copies(|copies| copies.owed = true);
    owed().caught("LostAckedBytes");
    owed().block_missing().fault(5_000, destroys(0)).caught("LostAckedBytes");
}

#[test]
fn older_state_covers_a_write_through_file_only_from_the_restore_on() {
    let restored = |ms| {
        let kind = ImportKind::Restore { mounts: Vec::new(), entries: Vec::new() };
        let import = Import { at: at(ms), index: 3, path: "/".into(), kind };
        healthy().copies(|copies| copies.owed = true).with(|case| case.evidence.imports = Some(vec![import]))
    };
    restored(6_000).excused("S2", Reason::OlderState, Verdict::Pass);
    restored(6_000).block_missing().caught("LostAckedBytes");
    restored(9_001).caught("LostAckedBytes");
    restored(9_001).fault(9_000, Effect::RolledBack(at(5_000))).excused("S2", Reason::OlderState, Verdict::Pass);
}

#[test]
fn a_smaller_quorum_still_needs_its_majority() {
    let voters = |sets: &[&[&str]]| {
        healthy().with(|case| {
            case.evidence.masters = ["m", "n", "o", "p"].map(String::from).into();
            for audit in &mut case.evidence.audits {
                audit.holders.push("n".into());
                audit.configurations =
                    vec![sets.iter().map(|set| set.iter().map(|name| (*name).into()).collect()).collect()];
            }
        })
    };
    let kept = voters(&[&["m", "n", "o"]]);
    assert_eq!(assess(Run::new(&kept.record, &kept.evidence)).0.violations, []);
    voters(&[&["m", "n", "o", "p"]]).caught("CommittedLost");
    voters(&[&["m", "n", "o"], &["m", "o"]]).caught("CommittedLost");
}

#[test]
fn a_removed_pod_excuses_only_blocks_that_no_running_worker_had() {
    let removed = healthy().block_missing().fault(500, destroys(0));
    let removed = removed.with(|case| case.evidence.ledger.entries[0].until = crate::base::SimTime::NEVER);
    removed.clone().caught("LostAckedBytes");
    removed
        .with(|case| case.evidence.audits[0].files.get_mut(&FILE).unwrap().unattended = vec![BlockId::new(FILE, 0)])
        .excused("S2", Reason::CopiesDestroyed, Verdict::DataLoss);
}

#[test]
fn copies_destroyed_needs_every_journal() {
    let destroyed = |ms| journal_gone().fault(ms, Effect::JournalDestroyed("m".into()));
    destroyed(5_000).excused("S6", Reason::CopiesDestroyed, Verdict::DataLoss);
    destroyed(500).caught("CommittedLost");
    // The master was still catching up, and had synced nothing.
    let catching_up = destroyed(500).with(|case| case.evidence.audits[0].unsynced.push("m".into()));
    catching_up.excused("S6", Reason::CopiesDestroyed, Verdict::DataLoss);
    destroyed(5_000).with(|case| case.evidence.masters.push("other".into())).caught("CommittedLost");
}

#[test]
fn a_journal_that_never_had_an_entry_need_not_be_destroyed() {
    let three = |blank: &[&str]| {
        let destroyed = |master: &str| Effect::JournalDestroyed(master.into());
        journal_gone().fault(5_000, destroyed("m")).fault(5_000, destroyed("n")).with(|case| {
            case.evidence.masters = ["m", "n", "o"].map(String::from).into();
            case.evidence.audits[0].blank = blank.iter().map(|master| (*master).into()).collect();
        })
    };
    three(&["o"]).excused("S6", Reason::CopiesDestroyed, Verdict::DataLoss);
    three(&[]).caught("CommittedLost");
    three(&["n", "o"]).with(|case| drop(case.evidence.ledger.entries.pop())).caught("CommittedLost");
}

#[test]
fn deleted_by_user_hides_no_earlier_loss() {
    let cause = Cause { discards: true, ..Cause::other("kubectl delete") };
    let deleted =
        journal_gone().with(|case| case.evidence.ledger.add(&cause, Effect::JournalDestroyed("m".into()), at(5_000)));
    deleted.clone().excused("S6", Reason::DeletedByUser, Verdict::Pass);
    deleted
        .with(|case| case.evidence.audits[0].files.get_mut(&FILE).unwrap().object = Some(false))
        .caught("LostAckedBytes");
}

#[test]
fn older_state_covers_only_files_that_changed_after_the_backup() {
    let entries = vec![Imported { path: "/f".into(), dir: false, length: 5, completed: true, id: Some(FILE) }];
    let import =
        Import { at: at(6_000), index: 1, path: "/".into(), kind: ImportKind::Restore { mounts: Vec::new(), entries } };
    let restored = healthy().with(|case| {
        (case.record.lives, case.evidence.imports) = (vec![at(5_000)], Some(vec![import]));
        case.evidence.audits[1].incarnation = 1;
    });
    restored.clone().block_missing().with(|case| case.evidence.audits[0].files.clear()).excused(
        "S2",
        Reason::OlderState,
        Verdict::Pass,
    );
    restored.clone().block_missing().caught("LostAckedBytes");
    restored
        .asked(|history| _ = history.stat("/f").span(7_000, 7_010).acked_with(2, Answer::Refused(Refusal::NotFound)))
        .caught("NotLinearizable");
}

#[test]
fn older_state_covers_a_served_rollback_only_if_no_worker_could_report_it() {
    let journal = |ms, last| JournalSeen {
        at: at(ms),
        home: "volume".into(),
        member: "m".into(),
        group: "demo".into(),
        cluster: "c1".into(),
        term: 1,
        last,
        kept: last,
        serving: true,
        noticed: None,
        volatile: false,
        state: None,
        log: Vec::new(),
    };
    let killed = |members: &[&str]| {
        let served = healthy().fault(5_000, Effect::RolledBack(at(4_000))).with(|case| {
            let journals = vec![journal(4_500, 9), journal(6_000, 2)];
            case.record.cluster = Some(ClusterRecord { journals, ..ClusterRecord::default() });
            (case.evidence.workers, case.evidence.bystanders) = (vec!["w0".into(), "w1".into()], vec!["fuse".into()]);
        });
        let kill = |member: &&str| Effect::Blocked { layer: Layer::Process, member: (*member).into(), host: HostId(1) };
        members.iter().map(kill).fold(served, |case, kill| case.fault(5_000, kill))
    };
    killed(&["w0", "w1"]).excused("S6", Reason::OlderState, Verdict::Pass);
    killed(&["w0", "m", "fuse"]).caught("EpochWentBack");
}

#[test]
fn blocked_covers_a_twin_only_after_a_deletion_by_force() {
    let process = |uid: &str, from, abandoned: Option<u64>| PodProcess {
        pod: "default/writer".into(),
        uid: uid.into(),
        container: "main".into(),
        node: uid.into(),
        from: at(from),
        until: None,
        abandoned: abandoned.map(at),
    };
    // The old pod's kubelet restarts its container while the new pod runs.
    let twins = |step: &str| {
        healthy().with(|case| {
            let processes = vec![process("new", 6_000, None), process("old", 7_000, Some(5_000))];
            case.record.cluster = Some(ClusterRecord { processes, ..ClusterRecord::default() });
            case.evidence.ledger.add(&Cause::other(step), Effect::PodRemoved("writer".into()), at(5_000));
        })
    };
    twins("kubectl delete pod writer --force").excused("S11", Reason::Blocked, Verdict::Pass);
    twins("kubectl delete pod writer").caught("TwoProcessesOnePod");
}

#[test]
fn no_quorum_excuses_neither_lost_bytes_nor_a_later_failure() {
    let out = |until| {
        healthy().with(|case| {
            case.record.core = Core::Beyond(vec![outage(5_000, until)]);
            case.record.due.push(Due {
                step: None,
                wanted: "a scan".into(),
                instead: Some("an error".into()),
                since: at(11_000),
                at: at(11_020),
                needs_core: true,
            });
        })
    };
    out(None).excused("L3", Reason::NoQuorum, Verdict::ExpectedUnavailability);
    out(None).block_missing().caught("LostAckedBytes");
    out(Some(8_000)).caught("NotRecovered");
}

#[test]
fn blocked_does_not_cover_a_time_within_tolerance() {
    let slow = healthy().asked(|history| _ = history.stat("/f").span(1_000, 9_000));
    slow.clone().excused("L2", Reason::Blocked, Verdict::Pass);
    let calm = Window { from: at(2_000), until: at(8_000) };
    slow.with(|case| case.evidence.calm = (vec![calm], Duration::from_secs(5))).caught("OperationStuck");
}

#[test]
fn a_silent_worker_excuses_only_a_close_and_only_for_half_a_minute() {
    let waiting = |is_close, until, is_silent: bool| {
        let calm = Window { from: at(0), until: at(100_000) };
        let case = healthy().with(|case| {
            (case.record.healed, case.record.ended) = (None, at(100_000));
            case.evidence.calm = (vec![calm], Duration::from_secs(5));
            case.evidence.silent_workers.extend(is_silent.then_some(calm));
        });
        case.asked(|history| {
            _ = if is_close { history.complete("/f", FILE.0, 5) } else { history.stat("/f") }.span(1_000, until)
        })
    };
    waiting(true, 36_000, true).excused("L2", Reason::Blocked, Verdict::Pass);
    for (is_close, until, is_silent) in [(true, 36_001, true), (true, 36_000, false), (false, 36_000, true)] {
        waiting(is_close, until, is_silent).caught("OperationStuck");
    }
}

#[test]
fn a_power_loss_excuses_only_the_close_that_was_open_and_only_until_its_timeout() {
    let waiting = |is_close, until, lost_at| {
        let case = healthy().with(|case| {
            (case.record.healed, case.record.ended) = (None, at(100_000));
            case.evidence.calm = (vec![Window { from: at(0), until: at(100_000) }], Duration::from_secs(5));
            case.evidence.worker_power_losses = (vec![at(lost_at), at(90_000)], Duration::from_secs(60));
        });
        case.asked(|history| {
            _ = if is_close { history.complete("/f", FILE.0, 5) } else { history.stat("/f") }.span(1_000, until)
        })
    };
    waiting(true, 67_000, 2_000).excused("L2", Reason::Blocked, Verdict::Pass);
    for (is_close, until, lost_at) in [
        (true, 67_001, 2_000),
        (true, 95_000, 2_000),
        (true, 60_000, 2_000),
        (true, 62_000, 999),
        (true, 62_000, 62_001),
        (false, 62_000, 2_000),
    ] {
        waiting(is_close, until, lost_at).caught("OperationStuck");
    }
}

#[test]
fn not_due_ends_at_the_bound() {
    let leaderless = |ms| {
        let window = Window { from: at(0), until: at(ms) };
        healthy().with(|case| {
            case.evidence.tolerated.push((window, window));
            case.evidence.calm.1 = Duration::from_secs(5);
        })
    };
    leaderless(45_000).excused("L1", Reason::NotDue, Verdict::Pass);
    leaderless(45_001).caught("NoLeader");
}

#[test]
fn no_reference_covers_only_the_answer_that_spans_a_bootstrap() {
    let found = |from| {
        let case = healthy().with(|case| case.record.lives = vec![at(5_000)]);
        case.asked(|history| {
            _ = history.stat("/f").span(from, 6_000).acked_with(2, Answer::Info(file("/f", FILE.0, 5)))
        })
    };
    found(4_999).excused("S1", Reason::NoReference, Verdict::Pass);
    found(5_000).caught("NotLinearizable");
}

#[test]
fn no_reference_covers_only_the_directory_whose_listing_was_stale() {
    let found = |path| {
        let case = healthy().with(|case| case.evidence.stale = vec![("/d".into(), at(50))]);
        case.asked(|history| _ = history.stat(path).span(100, 110).acked_with(2, Answer::Info(file(path, 9, 5))))
    };
    found("/d/old").excused("S1", Reason::NoReference, Verdict::Pass);
    found("/old").caught("NotLinearizable");
}

#[test]
fn a_file_that_is_created_across_a_bootstrap_and_then_completed_is_of_the_new_cluster() {
    let case = healthy().with(|case| case.record.lives = vec![at(5_000)]).asked(|history| {
        history.create("/g").span(4_000, 6_000).acked_with(1, Answer::Info(seen("/g", 9, false)));
        history.rename("/g", "/h").span(6_100, 6_200).acked(2);
        history.complete("/g", 9, 5).span(6_300, 6_400).acked(3);
    });
    let (judgement, coverage) = assess(Run::new(&case.record, &case.evidence));
    assert_eq!((judgement.violations, coverage.operations.part), (vec![], coverage.operations.of));
}

#[test]
fn too_large_is_no_check_and_leaves_the_other_checks_on() {
    let exhausted = healthy().with(|case| case.record.bounds.search_steps = 0);
    let (judgement, coverage) = assess(Run::new(&exhausted.record, &exhausted.evidence));
    assert_eq!((judgement.oracles[0].checks, coverage.operations.part, coverage.operations.of), (0, 0, 2));
    exhausted.clone().excused("S1", Reason::TooLarge, Verdict::Pass);
    exhausted.with(|case| case.record.final_tree = Some(FinalTree::default())).caught("LostAckedWrite");
}

#[test]
fn step_missed_explains_no_exit() {
    let inert = FaultEffect {
        fault: "kill m".into(),
        kind: "kill".into(),
        at: at(5_000),
        counted: "kills".into(),
        effects: 0,
        skipped: None,
    };
    let missed = healthy().with(|case| case.record.faults.push(inert));
    missed.clone().excused("M2", Reason::StepMissed, Verdict::Pass);
    missed.clone().with(|case| case.record.by_budget = false).caught("FaultWithoutEffect");
    missed
        .with(|case| {
            case.evidence.exits.push(Exit {
                kind: ExitKind::Process,
                what: "m exited".into(),
                at: at(5_000),
                explained: false,
            })
        })
        .caught("UnexplainedExit");
}

#[test]
fn controller_backoff_moves_the_bound_and_does_not_lift_it() {
    let reached = |ms| healthy().fault(1_000_000, Effect::Backoff).aim("well", ms);
    reached(Some(1_060_000)).excused("L3", Reason::ControllerBackoff, Verdict::Pass);
    reached(Some(1_060_001)).caught("NotConverged");
    reached(None).caught("NotConverged");
}

#[test]
fn mount_point_occupied_needs_a_destroyed_journal_and_a_refused_mount() {
    let entries = vec![
        ("/d".into(), seen("/d", 8, true)),
        ("/d/e".into(), seen("/d/e", 9, true)),
        ("/f".into(), file("/f", FILE.0, 5)),
    ];
    let occupied = healthy()
        .with(|case| case.record.final_tree = Some(FinalTree { at: at(20_000), entries, unreadable: Vec::new() }))
        .asked(|history| {
            history.mkdir("/d").span(40, 50).acked(3);
            history.mkdir("/d/e").span(60, 70).acked(4);
        });
    let occupied =
        occupied.with(|case| (case.record.lives, case.evidence.occupied) = (vec![at(0)], vec![("/d".into(), at(80))]));
    let destroyed = occupied.clone().fault(0, Effect::JournalDestroyed("m".into()));
    destroyed.clone().aim("without /d", None).excused("L3", Reason::MountPointOccupied, Verdict::Pass);
    destroyed.clone().with(|case| case.evidence.occupied.clear()).aim("without /d", None).caught("NotConverged");
    destroyed.aim("without /other", None).caught("NotConverged");
    occupied.aim("without /d", None).caught("NotConverged");
}

#[test]
fn store_changed_first_needs_an_interrupted_removal_of_that_file() {
    let removal = |path, ms| {
        healthy()
            .with(|case| case.evidence.audits[1].at = at(30_000))
            .with(|case| case.record.masters.insert(0, MasterObservation { role: Role::Leader, ..master(0, 0, 1) }))
            .copies(|copies| copies.object = Some(false))
            .asked(|history| _ = history.delete(path).span(ms, ms + 100))
    };
    removal("/f", 5_000).fault(5_050, cut()).excused("S2", Reason::StoreChangedFirst, Verdict::Pass);
    removal("/f", 5_000).fault(6_000, cut()).caught("LostAckedBytes");
    removal("/g", 5_000).fault(5_050, cut()).caught("LostAckedBytes");
    // The leader waits for a quorum, and deletes the object after the client has died.
    let no_quorum = |case: &mut Case| case.record.core = Core::Beyond(vec![outage(550, Some(2_000))]);
    removal("/f", 500).fault(550, cut()).with(no_quorum).excused(
        "S2",
        Reason::StoreChangedFirst,
        Verdict::ExpectedUnavailability,
    );
    removal("/f", 500).fault(550, cut()).caught("LostAckedBytes");
    // The leader is still at work for a dead client, or something has stopped it.
    let early = |case: &mut Case| case.evidence.audits[1].at = at(20_600);
    removal("/f", 500).with(early).fault(550, cut()).excused("S2", Reason::NotDue, Verdict::Pass);
    removal("/f", 500).fault(550, cut()).fault(1_000, cut()).excused("S2", Reason::StoreChangedFirst, Verdict::Pass);
    removal("/f", 500).fault(550, cut()).fault(20_601, cut()).caught("LostAckedBytes");
    let intact_after_the_wait = |case: &mut Case| case.evidence.audits[0].at = at(20_601);
    removal("/f", 500).with(intact_after_the_wait).fault(550, cut()).with(no_quorum).caught("LostAckedBytes");
    let slow = || Effect::Blocked { layer: Layer::Service, member: "bucket".into(), host: HostId(1) };
    removal("/f", 500).fault(550, slow()).excused("S2", Reason::StoreChangedFirst, Verdict::Pass);
    let intact_later = |case: &mut Case| case.evidence.audits[0].at = at(6_000);
    removal("/f", 500).with(intact_later).fault(550, slow()).caught("LostAckedBytes");
}

#[test]
fn slow_disks_excuse_no_election_after_the_heal() {
    let late = healthy().with(|case| {
        case.record.bounds.leader = Duration::from_secs(76);
        case.record.masters[0].at = at(80_000);
    });
    assert_eq!(assess(Run::new(&late.record, &late.evidence)).0.violations, []);
    late.with(|case| case.evidence.slow_votes = Duration::from_secs(31)).caught("NoLeader");
}

#[test]
fn a_file_gives_way_to_its_object_only_after_a_loss_or_a_restore() {
    let gives_way = |case: Case| {
        let kind = ImportKind::Revalidate { url: "s3://b/f".into(), length: Some(3), directory: Vec::new() };
        let import = Import { at: at(9_500), index: 3, path: "/f".into(), kind };
        let case = case.with(|case| case.evidence.imports.get_or_insert_default().push(import));

        let tally = super::stored::tally(Run::new(&case.record, &case.evidence));
        (tally.violations.len(), tally.skipped.keys().copied().collect::<Vec<_>>())
    };
    let restored_pending =
        |path: &str| healthy().with(|case| case.evidence.restored_unstored.push((path.into(), at(5_000))));
    let restored = |case: Case| {
        let entry = Imported { path: "/f".into(), dir: false, length: 5, completed: true, id: Some(FILE) };
        let kind = ImportKind::Restore { mounts: Vec::new(), entries: vec![entry] };
        let import = Import { at: at(5_000), index: 1, path: "/".into(), kind };
        case.with(|case| case.evidence.imports.get_or_insert_default().push(import))
    };
    let written_again =
        |case: Case, ms: u64| case.asked(|history| _ = history.complete("/f", ms, 5).span(ms, ms + 10).acked(3));

    assert_eq!(gives_way(healthy().block_missing()), (0, vec![Reason::CopiesDestroyed]));
    assert_eq!(gives_way(restored_pending("/f")), (0, vec![Reason::OlderState]));
    assert_eq!(gives_way(restored(written_again(healthy(), 4_000))), (0, vec![Reason::OlderState]));

    let worker_away = healthy().copies(|copies| copies.unattended = vec![BlockId::new(FILE, 0)]);
    let bugs = [
        healthy(),
        worker_away,
        restored_pending("/g"),
        restored(healthy()),
        // The file is no longer the restored one.
        written_again(restored_pending("/f"), 6_000),
        written_again(restored(written_again(healthy(), 4_000)), 6_000),
    ];
    for bug in bugs {
        assert_eq!(gives_way(bug), (1, vec![]));
    }
}
