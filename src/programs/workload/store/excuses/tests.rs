//! Which changes each event may take.

use stormglass_lab::base::{HostId, Seed};

use super::*;

const fn at(second: u64) -> SimTime {
    SimTime::from_secs(second)
}

fn fault(kind: &'static str, member: &str, from: u64, until: u64) -> PastFault {
    PastFault { kind, text: format!("{kind} {member}"), hosts: vec![member.into()], from: at(from), until: at(until) }
}

/// The members `a` and `b` have a setting that lets the event take the writes of the last 3 s.
fn past(trigger: Trigger, events: &[(u64, &str, Happening)], faults: Vec<PastFault>) -> Past {
    let mut promise = Promise::default();
    promise.allow("a setting", trigger, Some(Duration::from_secs(3)));

    let mut past = Past {
        promises: ["a", "b"].map(|name| (name.into(), promise.clone())).into(),
        clients: vec!["client".into()],
        faults,
        ..Past::default()
    };
    for &(second, member, what) in events {
        let event = Event::exactly_at(at(second), member, what);
        if event.changes_role() {
            past.failovers.push(Failover { earliest: event.at, seen_at: event.at, deposed_at: event.at });
        }
        past.events.push(event);
    }
    past
}

/// The seconds at which `a` has acknowledged a write that this read may miss.
fn missable(past: &Past, read: Read) -> Vec<u64> {
    let write =
        |second| Change { value: None, began: at(second), acknowledged: at(second), member: "a".into(), number: 0 };
    (0..30).filter(|second| past.excuse(&write(*second), read).is_some()).collect()
}

const fn read_at(second: u64) -> Read {
    Read { ended: at(second), has_found_key: false }
}

/// The writes that may be lost after one event at 20 s.
fn excused(trigger: Trigger, (member, what): (&str, Happening), faults: Vec<PastFault>) -> Vec<u64> {
    missable(&past(trigger, &[(20, member, what)], faults), read_at(40))
}

#[test]
fn a_disk_that_refuses_calls_excuses_only_the_writes_of_that_time() {
    for kind in ["disk_full", "disk_read_only", "disk_error"] {
        let past = past(Trigger::PowerLoss, &[], vec![fault(kind, "a", 20, 22)]);
        assert_eq!(missable(&past, read_at(40)), [20, 21, 22], "{kind}");
    }

    let failing = vec![fault("disk_error", "a", 20, 22)];
    assert_eq!(excused(Trigger::PowerLoss, ("a", Happening::SyncFailed), failing), Vec::from_iter(18..=22));
}

#[test]
fn a_stop_on_a_full_disk_saves_nothing() {
    let full = vec![fault("disk_full", "a", 15, 20)];
    assert_eq!(excused(Trigger::Crash, ("a", Happening::Ended(Trigger::Stop)), full), Vec::from_iter(13..=20));
}

#[test]
fn a_power_loss_takes_no_write_that_came_during_its_outage() {
    let mut past = past(Trigger::PowerLoss, &[], vec![fault("power_loss", "b", 20, 28)]);
    past.has_peers = true;

    assert_eq!(missable(&past, read_at(40)), [18, 19, 20]);
}

#[test]
fn a_fault_widens_a_window_only_where_and_when_it_has_hit() {
    let crash = ("a", Happening::Ended(Trigger::Crash));
    assert_eq!(excused(Trigger::Crash, crash, vec![fault("slow_cpu", "a", 10, 20)]), Vec::from_iter(16..=20));
    assert_eq!(excused(Trigger::Crash, crash, vec![fault("slow_cpu", "a", 1, 2)]), [18, 19, 20]);

    for harmless in [fault("partition", "a client", 5, 6), fault("snapshot_volumes", "a", 5, 5)] {
        assert_eq!(excused(Trigger::Failover, ("a", Happening::Demoted), vec![harmless]), Vec::from_iter(13..=20));
    }
}

#[test]
fn no_event_excuses_an_earlier_read() {
    for (trigger, what) in [
        (Trigger::Crash, Happening::Ended(Trigger::Crash)),
        (Trigger::Failover, Happening::Demoted),
        (Trigger::Eviction, Happening::Evicted),
    ] {
        let past = past(trigger, &[(20, "a", what)], Vec::new());
        assert!(missable(&past, read_at(19)).is_empty(), "{trigger:?}");
        assert!(missable(&past, read_at(21)).contains(&18), "{trigger:?}");
    }
}

#[test]
fn an_eviction_takes_no_later_write_and_leaves_no_earlier_value() {
    let past = past(Trigger::Eviction, &[(20, "a", Happening::Evicted)], Vec::new());

    assert_eq!(missable(&past, read_at(40)), Vec::from_iter(0..=20));
    assert!(missable(&past, Read { has_found_key: true, ..read_at(40) }).is_empty());
}

#[test]
fn the_restore_of_a_replica_counts_only_once_that_replica_has_taken_over() {
    let restore = Restore { target: "b".into(), snapshot: at(10), at: at(12) };

    for (events, expected) in [(vec![], vec![]), (vec![(20, "b", Happening::Promoted)], vec![11, 12])] {
        let past = Past { restores: vec![restore.clone()], ..past(Trigger::Eviction, &events, Vec::new()) };
        assert_eq!(missable(&past, read_at(40)), expected);
    }
}

#[test]
fn among_peers_a_failover_takes_the_writes_until_its_loser_is_deposed() {
    let failovers = vec![Failover { earliest: at(15), seen_at: at(20), deposed_at: at(24) }];
    let past = Past { failovers, has_peers: true, ..past(Trigger::Failover, &[], Vec::new()) };

    assert_eq!(missable(&past, read_at(40)), Vec::from_iter(13..=24));
}

#[test]
fn a_setting_excuses_only_its_window_before_its_own_event() {
    use Happening::{Demoted, Ended};
    use Trigger::{Crash, Failover, PowerLoss, Stop};

    assert_eq!(excused(Crash, ("a", Ended(Crash)), vec![fault("partition", "a", 5, 19)]), [18, 19, 20]);
    assert_eq!(
        excused(Crash, ("a", Ended(PowerLoss)), vec![fault("disk_stall", "a", 17, 19)]),
        Vec::from_iter(15..=20)
    );
    assert_eq!(excused(Failover, ("a", Demoted), vec![fault("partition", "a", 12, 14)]), Vec::from_iter(10..=20));

    for (trigger, event) in [
        (Crash, ("a", Ended(Stop))),
        (Crash, ("b", Ended(Crash))),
        (Crash, ("a", Demoted)),
        (PowerLoss, ("a", Ended(Crash))),
        (Failover, ("a", Ended(PowerLoss))),
    ] {
        assert!(excused(trigger, event, Vec::new()).is_empty(), "{trigger:?} {event:?}");
    }
}

#[test]
fn synchronous_replication_excuses_a_failover_only_after_its_own_event() {
    use Happening::{Ended, FellBack, Promoted};
    use Trigger::{Crash, FailoverAfterFallback, FailoverAfterPowerLoss, FailoverAfterRestart, PowerLoss};

    // The primary `a` is cut off at 10 s, and `b` takes over at 20 s.
    for (trigger, event, expected) in [
        (FailoverAfterFallback, (15, "a", FellBack), vec![15]),
        (FailoverAfterFallback, (15, "b", Ended(PowerLoss)), vec![]),
        (FailoverAfterPowerLoss, (11, "b", Ended(PowerLoss)), vec![9, 10, 11]),
        (FailoverAfterPowerLoss, (11, "b", Ended(Crash)), vec![]),
        (FailoverAfterPowerLoss, (11, "a", Ended(PowerLoss)), vec![]),
        (FailoverAfterPowerLoss, (25, "b", Ended(PowerLoss)), vec![]),
        (FailoverAfterRestart, (11, "b", Ended(Crash)), vec![9, 10, 11]),
    ] {
        let past = past(trigger, &[event, (20, "b", Promoted)], vec![fault("partition", "a", 10, 20)]);
        assert_eq!(missable(&past, read_at(40)), expected, "{trigger:?} after {event:?}");
    }
}

#[test]
fn a_service_may_lose_what_its_database_may_lose_and_no_more() {
    let behind = |crashed: &str, bytes_sent: u64| {
        let mut exchanges = Exchanges::default();
        exchanges.add_server("a", HostId(0), true);
        exchanges.add_server("b", HostId(1), false);
        exchanges.observe(at(30), |_, _| bytes_sent);

        let past = past(Trigger::Crash, &[(20, crashed, Happening::Ended(Trigger::Crash))], Vec::new());
        let databases = vec![Database { primaries: vec!["b".into()], past }];
        Past { databases, exchanges: Rc::new(exchanges.into()), ..Past::default() }
    };

    assert_eq!(missable(&behind("b", 1), read_at(40)), [18, 19, 20]);
    assert_eq!(missable(&behind("a", 1), read_at(40)), [0; 0]);
    assert_eq!(missable(&behind("b", 0), read_at(40)), [0; 0]);
}

#[test]
fn a_calm_stretch_is_found_where_a_naive_search_finds_one() {
    for seed in 0..2000 {
        let rng = &mut Seed(seed).stream("test", 0);
        let [from, until, length] = [rng.below(10), rng.below(30), rng.range(1..=6)];
        let periods = [(); 3].map(|()| rng.below(30)).map(|began| [began, began + rng.range(1..=5)]);

        let is_calm = |start: u64| periods.iter().all(|[began, ended]| *ended <= start || start + length <= *began);
        let naive = (from..until).any(|start| start + length <= until && is_calm(start));

        let periods = periods.map(|period| period.map(at)).into();
        assert_eq!(has_calm(at(from), at(until), Duration::from_secs(length), periods), naive, "seed {seed}");
    }
}
