//! The styles of many seeds, on three servers of which one leads.

use super::super::shapes::{Cast, Role};
use super::*;
use crate::base::Seed;

const LASTING: Duration = Duration::from_secs(20);

/// The storm of each of 300 seeds, on three servers of which one leads.
fn storms(kinds: &[&'static str]) -> Vec<Timed> {
    for_each_seed(kinds, |drawing, generator| drawing.draw(generator))
}

fn for_each_seed(kinds: &[&'static str], faults: impl Fn(&Drawing<'_>, &Generator<'_>) -> Timed) -> Vec<Timed> {
    let servers = Vec::from(["n1", "n2", "n3"].map(String::from));
    let cast = Cast { exposed: servers.clone(), machines: servers.clone(), clients: vec!["c".into()], servers };
    let roles = [Role { name: "leader".into(), hosts: cast.servers.clone() }];

    let draw = |kind: &str, rng: &mut Stream, lasting| {
        Act::draw(kind, rng.pick(&cast.servers)?.clone(), |_, _| Some("c".into()), lasting, rng)
    };
    let shapes = Shapes { draw: &draw, cast: &cast, roles: &roles };
    let drawing = Drawing { shapes, is_full: true, faults_per_minute: None, commands: &[] };

    let usual = Generator {
        seed: Seed(0),
        lasting: LASTING,
        kinds,
        second: LASTING / 120,
        density: 5,
        stretch: 1,
        brief: false,
    };
    (0..300).map(|seed| faults(&drawing, &Generator { seed: Seed(seed), ..usual })).collect()
}

#[test]
fn most_storms_have_few_and_long_faults_and_the_others_have_many() {
    let all = storms(&["kill", "freeze", "partition", "disk_stall"]);

    let sparse = Vec::from_iter(all.iter().filter(|storm| (1..=3).contains(&storm.len())));
    assert!((151..240).contains(&sparse.len()), "{}", sparse.len());

    let durations = Vec::from_iter(sparse.iter().copied().flatten().filter_map(|(_, episode)| episode.acts[0].lasting));
    assert!(3 * durations.iter().filter(|lasting| lasting.0 > LASTING / 20).count() > 2 * durations.len());
    assert!(all.iter().flatten().all(|(at, _)| *at < LASTING));
}

#[test]
fn some_storms_are_a_series_of_one_kind_of_crash_that_mostly_waits_for_syncs() {
    let waits_for_sync = |(_, episode): &&(Duration, Episode)| {
        let only = Some(DiskCall::Sync);
        matches!(episode.acts[0].detail, Detail::KillAtDiskCall { only: own, .. } if own == only)
    };
    let is_series = |storm: &&Timed| {
        let has_only_kills = storm.iter().all(|(_, episode)| episode.acts[0].kind.name == "kill_at_disk_call");
        storm.len() >= 8 && has_only_kills && 2 * storm.iter().filter(waits_for_sync).count() > storm.len()
    };

    let count = storms(&["kill", "freeze", "partition"]).iter().filter(is_series).count();
    assert!((15..45).contains(&count), "{count}");
}

#[test]
fn every_second_absence_is_soon_followed_by_a_crash_of_the_same_server() {
    let began = Duration::from_secs(2);
    let lasting = Duration::from_secs(5);
    let all = for_each_seed(&["kill", "freeze"], |drawing, generator| {
        let rng = &mut generator.seed.stream("test", 0);
        let absence = Act::draw("freeze", "n2".into(), |_, _| None, Span(lasting), rng).unwrap();
        Vec::from_iter(drawing.relapse(&vec![(began, Episode::single(absence))], generator))
    });

    let relapses = Vec::from_iter(all.iter().flatten());
    assert!((120..180).contains(&relapses.len()), "{}", relapses.len());
    for (at, Episode { acts, .. }) in relapses {
        assert!((began + lasting..=began + lasting + LASTING / 4).contains(at), "{at:?}");
        assert_eq!((acts[0].kind.name, &*acts[0].target), ("kill", "n2"));
    }
}

#[test]
fn storms_have_each_shape_and_only_the_kinds_that_they_may() {
    let all = storms(&["kill", "partition", CLOCK_STEP]);
    let has = |kind: &str, count: usize, target: &str| {
        all.iter().flatten().any(|(_, Episode { acts, .. })| {
            acts.len() == count && acts[0].kind.name == kind && acts.iter().any(|act| act.target == target)
        })
    };

    assert!(has("kill", 1, "leader") && has("kill", 3, "n2"));
    assert!(has("partition", 2, "n1") && has("partition", 3, "leader"));
    assert!(has(CLOCK_STEP, 1, "n3") && has(CLOCK_STEP, 4, "c"));

    for act in all.iter().flatten().flat_map(|(_, episode)| &episode.acts) {
        assert!(["kill", "kill_at_disk_call", "partition", CLOCK_STEP].contains(&act.kind.name));
    }
}
