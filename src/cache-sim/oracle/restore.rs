//! S6: what a restored snapshot or volume shows equals a prefix of the log; an epoch never moves back unnoticed; the masters
//! of one release are one cluster.
//!
//! A home of metadata that was put back to an older state holds less than it was known to hold: its epoch is lower, or entries
//! are missing that were durable there and committed. Whoever works with it, votes or answers, breaks the promise; who
//! notices and refuses, or says what it does, keeps it (etcd issue 10166). Entries that were never committed may go: a later
//! leader replaces them. A master whose home is new begins with nothing and is judged by its group: another cluster id
//! under the same name is a second cluster (Fluid issue 3283). Masters whose journals go with their pods can lose them all
//! together and form a new cluster: that is no second one, but what the first had committed is lost, and is said to be.

use std::collections::{BTreeMap, BTreeSet};

use super::cluster::JournalSeen;
use super::coverage::Reason;
use super::evidence::{Evidence, Run};
use super::fault_ledger::{Effect, FaultLedger, Layer, before};
use super::judge::Finding;
use super::observation::{LogDigest, LogId, MasterObservation, Role};
use super::record::RunRecord;
use super::tally::{Tally, alone};
use super::violation::Violation;
use crate::base::SimTime;
use crate::oracle::deadlines::IN_FLIGHT;

/// Checks one run.
pub fn check(record: &RunRecord) -> Finding {
    alone(record, tally)
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let mut tally = super::journals::tally(run);
    let Some(cluster) = &run.cluster else { return tally };
    epochs(&cluster.journals, run, &mut tally);
    groups(&cluster.journals, run.ledger(), &mut tally);
    let rollbacks = || run.ledger().entries.iter().filter(|entry| matches!(entry.effect, Effect::RolledBack(_)));
    // A master that refuses an old journal still appends to it. That is not the cluster's log.
    let rolled_back = rollbacks().next().is_some();
    let masters: Vec<&MasterObservation> = run.masters.iter().filter(|seen| !rolled_back || seen.acks_writes).collect();
    // After a rollback that nobody could notice, the log goes on differently. The audit checks what the snapshot held.
    let served = |after| cluster.journals.iter().find(|journal| journal.at > after && journal.serving);
    let unnoticed = |at: &SimTime| served(*at).is_some_and(|journal| rollback_unwitnessed(run, journal.at));
    let forks: Vec<SimTime> = rollbacks().map(|entry| entry.from).filter(unnoticed).collect();
    tally.skip_many(Reason::OlderState, forks.len());
    let branch = |at| forks.partition_point(|fork| *fork < at);
    for journals in cluster.journals.chunk_by(|a, b| branch(a.at) == branch(b.at)) {
        let own = masters.iter().copied().filter(|seen| branch(seen.at) == branch(journals[0].at));
        prefixes(own, journals, &mut tally);
    }
    tally
}

/// Whether the journal was rolled back and no worker could tell the master so: workers remember the newer state only in memory,
/// and need the network to report it. The masters of an imitated product do not ask them.
fn rollback_unwitnessed(run: Run<'_>, now: SimTime) -> bool {
    let Evidence { masters, workers, bystanders, .. } = run.evidence;
    let mut rollbacks =
        run.ledger().during(SimTime::ZERO, now).filter(|entry| matches!(entry.effect, Effect::RolledBack(_)));
    rollbacks.any(|rollback| {
        if run.evidence.serves_old_journals {
            return true;
        }

        let mut silent = BTreeSet::new();
        let mut faults = run.ledger().during(before(rollback.from, IN_FLIGHT), now);
        faults.any(|fault| match &fault.effect {
            Effect::Blocked { layer: Layer::Process | Layer::Scheduling | Layer::Service, member, .. }
            | Effect::PodRemoved(member) => {
                if workers.contains(member) {
                    silent.insert(member);
                    silent.len() == workers.len()
                } else if masters.contains(member) {
                    // The restore itself needs the master to end. A later freeze only prolongs its wait for a worker.
                    fault.from < rollback.from
                } else {
                    !bystanders.contains(member)
                }
            }
            effect => matches!(effect, Effect::Blocked { .. }),
        })
    })
}

/// The most that a home was known to hold.
#[derive(Debug, Default, Clone, Copy)]
struct Held {
    term: u64,
    kept: u64,
}

impl Held {
    const fn is_missing_from(self, now: &JournalSeen) -> bool {
        now.term < self.term || now.last < self.kept
    }
}

/// Whether a restore dropped only what a lone master wrote after it last served. Such a master begins a term at each start, also on a
/// journal that it then refuses, and nobody relies on those terms.
fn dropped_only_unserved(run: Run<'_>, served: Option<&JournalSeen>, now: &JournalSeen) -> bool {
    run.evidence.masters.len() == 1
        && served.is_some_and(|served| {
            !Held { term: served.term, kept: served.kept }.is_missing_from(now)
                && run.ledger().during(served.at, now.at).any(|entry| matches!(entry.effect, Effect::RolledBack(_)))
        })
}

fn epochs(journals: &[JournalSeen], run: Run<'_>, finding: &mut Tally) {
    let mut homes: BTreeMap<&str, Held> = BTreeMap::new();
    let mut last_served: BTreeMap<&str, &JournalSeen> = BTreeMap::new();
    for now in journals {
        let held = homes.entry(&now.home).or_default();
        let back = held.is_missing_from(now);
        let served = if now.serving { last_served.insert(&now.home, now) } else { None };
        match &now.noticed {
            Some(said) if back => {
                finding.notes.push(format!(
                    "{} on {} was rolled back, and the rollback was detected: {said}",
                    now.member, now.home
                ));
                *held = Held { term: now.term, kept: now.kept };
                continue;
            }
            // Nothing is promised of a home that nobody works with; what it held before still counts.
            None if back && !now.serving => continue,
            None if back && (dropped_only_unserved(run, served, now) || rollback_unwitnessed(run, now.at)) => {
                finding.skip(Reason::OlderState);
                *held = Held { term: now.term, kept: now.kept };
                continue;
            }
            _ => {}
        }
        finding.check(back.then(|| Violation::EpochWentBack {
            home: now.home.to_string(),
            member: now.member.to_string(),
            was: (held.term, held.kept),
            now: (now.term, now.last),
            at: now.at,
        }));
        *held = Held { term: held.term.max(now.term), kept: held.kept.max(now.kept) };
        if back {
            // Told once: from here on it counts as what it is now.
            *held = Held { term: now.term, kept: now.kept };
        }
    }
}

fn groups(journals: &[JournalSeen], ledger: &FaultLedger, finding: &mut Finding) {
    // The most that each cluster was known to have committed.
    let mut kept: BTreeMap<&str, &JournalSeen> = BTreeMap::new();
    // The clusters of each group, the one that was presented last behind. Of a group that is split one pair is told.
    let mut formed: BTreeMap<&str, Vec<&JournalSeen>> = BTreeMap::new();
    let mut split: BTreeSet<&str> = BTreeSet::new();
    for now in journals.iter().filter(|journal| journal.serving && !journal.cluster.is_empty()) {
        let most = kept.entry(&now.cluster).or_insert(now);
        if most.kept < now.kept {
            *most = now;
        }
        let all = formed.entry(&now.group).or_default();
        let last = all.last().copied().filter(|last| last.cluster != now.cluster);
        // An earlier cluster that reappears without a rollback ran beside its successor: a split.
        let rolled_back = |last: &JournalSeen| {
            ledger.during(last.at, now.at).any(|entry| matches!(entry.effect, Effect::RolledBack(_)))
        };
        let back =
            last.is_some_and(|last| !rolled_back(last)) && all.iter().any(|before| before.cluster == now.cluster);
        // The audits check each journal, and report the loss.
        let destroyed = last.is_some_and(|last| ledger.journal_damage(last.at, now.at).is_some());
        let anew = (destroyed || now.volatile || now.noticed.is_some()) && !back;
        if let Some(lost) =
            last.filter(|_| anew && !destroyed && now.noticed.is_none()).and_then(|last| kept.get(&*last.cluster))
        {
            let why =
                format!("{} serves a new cluster, and no fault destroyed the journals of {}", now.member, now.group);
            finding.check((lost.kept > 0).then(|| Violation::CommittedLost {
                committed: LogId { term: lost.term, index: lost.kept },
                seen_by: lost.member.to_string(),
                now: why,
                at: now.at,
            }));
        }
        let second = last.filter(|_| !anew && split.insert(&now.group));
        finding.check(second.map(|first| Violation::SplitCluster {
            group: now.group.to_string(),
            first: format!("{} ({})", first.member, first.cluster),
            second: format!("{} ({})", now.member, now.cluster),
            at: now.at,
        }));
        if last.is_some() || all.is_empty() {
            all.retain(|before| before.cluster != now.cluster);
            all.push(now);
        }
    }
}

/// What is known of the log of one cluster.
#[derive(Default)]
struct Known<'a> {
    entries: BTreeMap<u64, (LogDigest, &'a str)>,
    states: BTreeMap<u64, (u128, &'a str)>,
}

fn prefixes<'a>(
    masters: impl Iterator<Item = &'a MasterObservation>,
    journals: &'a [JournalSeen],
    finding: &mut Finding,
) {
    let mut known: BTreeMap<(&str, &str, &str), Known> = BTreeMap::new();
    for now in journals {
        let of = known.entry(cluster_of(now)).or_default();
        for entry in now.log.iter().filter(|entry| entry.id.index <= now.kept) {
            of.entries.entry(entry.id.index).or_insert((*entry, &now.member));
        }
    }
    // Masters that were watched from within belong to the one cluster there is, if there is one. A journal that was gone before it
    // was presented may have been another's.
    let one = journals.iter().all(|journal| cluster_of(journal) == cluster_of(&journals[0]));
    let homes: BTreeSet<&str> = journals.iter().map(|journal| &*journal.home).collect();
    let lasting = journals.iter().any(|journal| !journal.volatile);
    let known_home = |master: &MasterObservation| {
        lasting || homes.contains(&*JournalSeen::home_within(&master.name, master.storage))
    };
    if let Some(mut only) = known.first_entry().filter(|_| one) {
        for master in masters.filter(|master| master.role != Role::Down && known_home(master)) {
            for entry in master.log.iter().filter(|entry| entry.id.index <= master.committed) {
                only.get_mut().entries.entry(entry.id.index).or_insert((*entry, &master.name));
            }
            if let Some(hash) = master.state_hash.filter(|_| master.applied > 0) {
                only.get_mut().states.entry(master.applied).or_insert((hash, &master.name));
            }
        }
    }
    for now in journals.iter().filter(|journal| journal.serving) {
        let Some(of) = known.get_mut(&cluster_of(now)) else { continue };
        finding.check(not_a_prefix(now, of).map(|(index, detail)| Violation::RestoredOutsideLog {
            home: now.home.to_string(),
            member: now.member.to_string(),
            index,
            detail,
            at: now.at,
        }));
    }
}

/// Whose log it is: group and cluster. Where nothing lasts and no id tells clusters apart, each home may be another one.
fn cluster_of(journal: &JournalSeen) -> (&str, &str, &str) {
    let home = if journal.volatile && journal.cluster.is_empty() { &*journal.home } else { "" };
    (&journal.group, &journal.cluster, home)
}

/// Where a home's log or state is not what was decided.
fn not_a_prefix<'a>(now: &'a JournalSeen, known: &mut Known<'a>) -> Option<(u64, String)> {
    if let Some(pair) = now.log.windows(2).find(|pair| pair[1].id.index != pair[0].id.index + 1) {
        return Some((pair[0].id.index + 1, format!("entry {} follows entry {}", pair[1].id.index, pair[0].id.index)));
    }
    for entry in now.log.iter().filter(|entry| entry.id.index <= now.kept) {
        let (decided, by) = known.entries.get(&entry.id.index)?;
        if !decided.is(entry) {
            let detail = format!("it holds an entry of term {}, {by} one of term {}", entry.id.term, decided.id.term);
            return Some((entry.id.index, detail));
        }
    }
    let (applied, hash) = now.state.filter(|(applied, _)| *applied > 0)?;
    let (other, by) = *known.states.entry(applied).or_insert((hash, &now.member));
    (other != hash).then(|| (applied, format!("its state there is {hash:032x}, that of {by} {other:032x}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::cluster::ClusterRecord;
    use crate::oracle::testing::{at, entry, master};

    fn journal(t: u64, home: &str, term: u64, last: u64) -> JournalSeen {
        JournalSeen {
            at: at(t),
            home: home.into(),
            member: "demo-jindofs-master-0".into(),
            group: "demo".into(),
            cluster: "c1".into(),
            term,
            last,
            kept: last,
            serving: true,
            noticed: None,
            volatile: false,
            state: None,
            log: vec![],
        }
    }

    fn record(journals: Vec<JournalSeen>) -> RunRecord {
        let cluster = Some(ClusterRecord { journals, ..ClusterRecord::default() });
        RunRecord { cluster, ..RunRecord::default() }
    }

    fn names(journals: Vec<JournalSeen>) -> Vec<&'static str> {
        check(&record(journals)).violations.iter().map(Violation::name).collect()
    }

    #[test]
    fn a_volume_that_was_put_back_is_noticed() {
        let before = || journal(1, "d1", 3, 40);
        let tail = JournalSeen { kept: 30, ..before() };
        let said =
            JournalSeen { noticed: Some("the volume is older than its cluster".into()), ..journal(2, "d1", 2, 20) };
        let stopped = JournalSeen { serving: false, ..journal(2, "d1", 2, 20) };
        for (why, all, want) in [
            ("it goes on", vec![before(), journal(2, "d1", 4, 41)], 0),
            ("a lower epoch", vec![before(), journal(2, "d1", 2, 60)], 1),
            ("entries are missing", vec![before(), journal(2, "d1", 3, 39)], 1),
            ("none that was committed is", vec![tail, journal(2, "d1", 4, 30)], 0),
            ("another volume", vec![before(), journal(2, "d2", 0, 0)], 0),
            ("it says so", vec![before(), said.clone()], 0),
            ("it said so and goes on from there", vec![before(), said, journal(3, "d1", 2, 21)], 0),
            ("it does not serve", vec![before(), stopped.clone()], 0),
            ("it did not serve, and now does", vec![before(), stopped, journal(3, "d1", 2, 21)], 1),
            ("it is told once", vec![before(), journal(2, "d1", 2, 20), journal(3, "d1", 2, 21)], 1),
        ] {
            assert_eq!(names(all), vec!["EpochWentBack"; want], "{why}");
        }
    }

    #[test]
    fn a_lone_master_may_lose_the_terms_of_a_journal_that_it_refused() {
        let refused = JournalSeen { serving: false, noticed: Some("it refuses".into()), ..journal(2, "d1", 3, 20) };
        let served_old = journal(3, "d1", 3, 21);
        for (why, masters, restored, between, last, want) in [
            ("the latest is put back", 1, true, None, 41, 0),
            ("it lacks what was served", 1, true, None, 39, 1),
            ("the old one served after all", 1, true, Some(served_old), 41, 1),
            ("nothing was restored", 1, false, None, 41, 1),
            ("others rely on its votes", 3, true, None, 41, 1),
        ] {
            let first = [journal(1, "d1", 1, 40), refused.clone()];
            let record = record(first.into_iter().chain(between).chain([journal(5, "d1", 2, last)]).collect());
            let mut evidence = Evidence { masters: vec!["m".into(); masters], ..Evidence::default() };
            if restored {
                let cause = crate::oracle::fault_ledger::Cause::fault("restore_volumes", "restore_volumes");
                evidence.ledger.add(&cause, Effect::RolledBack(at(1)), at(4));
            }
            assert_eq!(tally(Run::new(&record, &evidence)).violations.len(), want, "{why}");
        }
    }

    #[test]
    fn a_frozen_master_must_still_notice_a_rollback() {
        use crate::base::HostId;
        use crate::oracle::fault_ledger::Cause;

        for (frozen, violations) in [("master", 1), ("worker", 0)] {
            let record = record(vec![journal(1, "d1", 1, 40), journal(5, "d1", 2, 20)]);
            let mut evidence =
                Evidence { masters: vec!["master".into()], workers: vec!["worker".into()], ..Evidence::default() };

            let freeze = Effect::Blocked { layer: Layer::Scheduling, member: frozen.into(), host: HostId(1) };
            evidence.ledger.add(&Cause::fault("restore_volumes", "restore_volumes"), Effect::RolledBack(at(1)), at(3));
            evidence.ledger.add(&Cause::fault("freeze", "freeze"), freeze, at(4));

            assert_eq!(tally(Run::new(&record, &evidence)).violations.len(), violations, "{frozen}");
        }
    }

    #[test]
    fn a_product_that_serves_old_journals_goes_back_only_by_a_restore() {
        use crate::oracle::fault_ledger::Cause;

        for (serves_old_journals, is_restored, violations) in [(true, true, 0), (true, false, 1), (false, true, 1)] {
            let record = record(vec![journal(1, "d1", 1, 40), journal(5, "d1", 2, 20)]);
            let mut evidence = Evidence { masters: vec!["master".into()], serves_old_journals, ..Evidence::default() };
            if is_restored {
                evidence.ledger.add(
                    &Cause::fault("restore_volumes", "restore_volumes"),
                    Effect::RolledBack(at(1)),
                    at(3),
                );
            }

            let found = &tally(Run::new(&record, &evidence)).violations;
            assert_eq!(found.len(), violations, "{serves_old_journals} {is_restored}");
        }
    }

    #[test]
    fn masters_of_one_release_are_one_cluster() {
        let other = |t| JournalSeen { cluster: "c2".into(), ..journal(t, "d2", 1, 1) };
        let first = || journal(1, "d1", 1, 1);
        for (why, second, want) in [
            ("the same cluster", journal(2, "d2", 1, 1), 0),
            ("another cluster", other(2), 1),
            ("another release", JournalSeen { group: "other".into(), ..other(2) }, 0),
            ("it has none yet", JournalSeen { cluster: "".into(), ..other(2) }, 0),
            ("an operator formatted it", JournalSeen { noticed: Some("formatted".into()), ..other(2) }, 0),
        ] {
            assert_eq!(names(vec![first(), second]), vec!["SplitCluster"; want], "{why}");
        }
        let lost =
            |t, cluster: &str| JournalSeen { cluster: cluster.into(), volatile: true, ..journal(t, "pod", 1, 1) };
        let anew = |t, cluster| JournalSeen { group: "demo, made anew (1)".into(), ..lost(t, cluster) };
        let empty = JournalSeen { kept: 0, ..lost(1, "c1") };
        for (why, all, want) in [
            ("all journals went together", vec![lost(1, "c1"), lost(2, "c1"), lost(3, "c2")], &["CommittedLost"][..]),
            ("nothing was committed", vec![empty, lost(3, "c2")], &[]),
            ("their user ended the first", vec![lost(1, "c1"), anew(2, "c2"), anew(3, "c2")], &[]),
            ("and then they went", vec![lost(1, "c1"), anew(2, "c2"), anew(3, "c3")], &["CommittedLost"]),
            ("both at once", vec![lost(1, "c1"), lost(2, "c2"), lost(3, "c1")], &["CommittedLost", "SplitCluster"]),
        ] {
            assert_eq!(names(all), want, "{why}");
        }
    }

    #[test]
    fn a_restored_log_is_a_prefix_of_what_was_decided() {
        let long = || vec![entry(1, 1, 7), entry(1, 2, 8), entry(2, 3, 9)];
        let with = |t, home: &str, log: Vec<LogDigest>| JournalSeen { log, ..journal(t, home, 2, 3) };
        let whole = || with(1, "d1", long());
        for (why, log, kept, want) in [
            ("all of it", long(), 3, 0),
            ("a prefix", long()[..2].to_vec(), 2, 0),
            ("nothing", vec![], 0, 0),
            ("another entry", vec![entry(1, 1, 7), entry(1, 2, 99)], 2, 1),
            ("an entry that was never decided", vec![entry(1, 1, 7), entry(1, 2, 99)], 1, 0),
            ("a hole", vec![entry(1, 1, 7), entry(2, 3, 9)], 3, 1),
        ] {
            let restored = JournalSeen { kept, ..with(2, "d2", log) };
            assert_eq!(names(vec![whole(), restored]), vec!["RestoredOutsideLog"; want], "{why}");
        }
    }

    #[test]
    fn a_restored_state_is_that_of_its_index() {
        let state =
            |t, home: &str, applied, hash| JournalSeen { state: Some((applied, hash)), ..journal(t, home, 2, 9) };
        assert_eq!(names(vec![state(1, "d1", 5, 7), state(2, "d2", 5, 7), state(3, "d3", 4, 6)]), [""; 0]);
        assert_eq!(names(vec![state(1, "d1", 5, 7), state(2, "d2", 5, 8)]), ["RestoredOutsideLog"]);
        let fresh = |t, home, hash| JournalSeen { volatile: true, cluster: "".into(), ..state(t, home, 5, hash) };
        assert_eq!(names(vec![fresh(1, "pod u1", 7), fresh(2, "pod u2", 8)]), [""; 0], "nothing lasts");
        assert_eq!(names(vec![fresh(1, "pod u1", 7), fresh(2, "pod u1", 8)]), ["RestoredOutsideLog"]);
        let seen = MasterObservation { applied: 5, state_hash: Some(8), ..master(1, 1, 2) };
        let watched = RunRecord { masters: vec![seen.clone()], ..record(vec![state(2, "d2", 5, 7)]) };
        assert_eq!(check(&watched).violations.len(), 1, "held against the masters too");
        for (home, violations) in [("journal 1 of master-1", 1), ("journal 2 of master-1", 0)] {
            let volatile = JournalSeen { volatile: true, ..state(2, home, 5, 7) };
            let watched = RunRecord { masters: vec![seen.clone()], ..record(vec![volatile]) };
            assert_eq!(
                check(&watched).violations.len(),
                violations,
                "{home}: the first was gone before anybody saw its cluster"
            );
        }
    }
}
