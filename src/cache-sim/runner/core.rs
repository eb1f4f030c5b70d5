//! Whether a majority of masters were working and connected: the fault budget, watched.
//!
//! Within it a correct cluster must serve; beyond it the right behaviour is to refuse and to lose nothing. A master whose
//! disk takes nothing can talk and vote as far as it has written before, and no further: without a majority of sound disks
//! nothing is promised, but an acknowledgement is not proof of a mistake either. The same holds of a master whose name Kubernetes has not
//! told since it started: nobody finds it. Of masters that hear some others and not all it is not sure who leads, or whether anybody
//! does; but one that hears a majority may acknowledge. One that ends by itself is no excuse, unless its disk fails then.

use std::collections::BTreeMap;

use stormglass_cache::observe::Role as Raft;

use super::shared::{self, Lack};
use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Life};
use crate::faults::Faults;
use crate::oracle::deadlines::SHORT;
use crate::oracle::fault_ledger::{Effect, Entry, FaultLedger};
use crate::oracle::{Core, Outage};
use crate::scenario::target::Role;

/// When there was no majority.
#[derive(Debug, Default)]
pub struct CoreWatch {
    /// No master heard a majority.
    apart: Spans,
    /// One did, but there was no majority that hears each other and has disks that take what it writes.
    hampered: Spans,
    formed: bool,
    /// How often masters had started when a master's name was last known; none once something parted it from the others without one.
    found: BTreeMap<usize, Option<u32>>,
    /// When each master's name was last known.
    named: BTreeMap<usize, SimTime>,
    /// All masters had never worked at once when everything was healed.
    late: bool,
    /// How many waited for what their journals should hold, whether nobody had any entry, and when that look was.
    waited: (usize, bool, SimTime),
    /// When each master was last seen with a vote.
    voted: BTreeMap<usize, SimTime>,
    /// When a leader last served, and so told others how far its journal was; by the ledger's length then.
    served: BTreeMap<usize, SimTime>,
}

/// Of so many voters, `able` work and hear one of them; `sound` hear each other, with disks that take what they write and names that are known.
struct Count {
    of: usize,
    able: usize,
    sound: usize,
}

/// Times that lasted.
#[derive(Debug, Default)]
struct Spans {
    since: Option<SimTime>,
    /// (from, until, why); the last one may still go on.
    all: Vec<(SimTime, Option<SimTime>, String)>,
}

impl Spans {
    /// Gives whether one has ended.
    fn note(&mut self, why: Option<String>, now: SimTime) -> bool {
        let goes_on = self.all.last_mut().filter(|(_, until, _)| until.is_none());
        match (why, goes_on) {
            (None, going_on) => {
                self.since = None;
                if let Some((_, until, _)) = going_on {
                    *until = Some(now);
                    return true;
                }
            }
            (Some(_), Some(_)) => {}
            (Some(why), None) => {
                let since = *self.since.get_or_insert(now);
                if now.since(since) > SHORT {
                    self.all.push((since, None, why));
                }
            }
        }
        false
    }
}

impl CoreWatch {
    /// Masters that are wanted no more are no outage, and the next ones have to form first.
    pub const fn form_anew(&mut self) {
        self.formed = false;
    }

    /// Everything is healed.
    pub const fn heals(&mut self) {
        self.late = !self.formed;
    }

    /// Whether all masters have worked at once.
    pub const fn has_formed(&self) -> bool {
        self.formed
    }

    /// Whether the cluster could form only after the heal.
    pub const fn is_late(&self) -> bool {
        self.late
    }

    /// When the last outage that is over ended.
    pub fn last_end(&self) -> SimTime {
        self.apart.all.iter().chain(&self.hampered.all).filter_map(|(_, until, _)| *until).max().unwrap_or_default()
    }

    /// Whether a majority is missing now.
    pub fn is_out(&self) -> bool {
        [&self.apart, &self.hampered].iter().any(|spans| spans.all.last().is_some_and(|(_, until, _)| until.is_none()))
    }

    /// Looks at the masters. Before all of them have once worked, the cluster is still forming. Gives whether an outage has ended.
    pub fn look(&mut self, cluster: &Cluster, faults: &Faults, now: SimTime) -> bool {
        if let Some(lack) = shared::lack(cluster, faults) {
            self.formed |= lack.is_none();
            let (apart, hampered) = match lack {
                Some(Lack::Journal(why)) => (Some(why), None),
                Some(Lack::Choice(why)) => (None, Some(why)),
                None => (None, None),
            };
            return self.hold(apart, hampered, now);
        }
        let masters = cluster.of(Role::Master).count();
        let mut waiting = Vec::new();
        for i in cluster.of(Role::Master).filter(|&i| cluster.members[i].running()) {
            let (votes, outdated, serves) =
                cluster.members[i].observer.look(|facts| (facts.may_vote, facts.outdated, facts.serving.is_some()));
            if votes {
                self.voted.insert(i, now);
            }
            if cluster.members[i].observer.take_served_outdated() || serves {
                self.served.insert(faults.ledger.entries.len(), now);
            }
            if outdated && let Some(entry) = self.outdated_by(&faults.ledger) {
                return self.hold(None, Some(format!("the journal is outdated after `{}`", entry.cause.step)), now);
            }
            waiting.extend(self.waits_for_journal(cluster, faults, i).then_some(i));
        }
        let waits = move |i: &usize| waiting.contains(i);
        let lost = self.lost(cluster, faults, now);
        let found = |i: &usize| !lost.contains(i);
        let running = || cluster.of(Role::Master).filter(|&i| cluster.members[i].is_free());
        let waiting = running().filter(&waits).count();
        // One that still reads its journal may have entries.
        let holds =
            |i: usize| cluster.members[i].observer.look(|facts| facts.role == Raft::Down || facts.last_log.is_some());
        // Masters that have nothing form a new group, and for that all are needed.
        let empty = !running().any(holds);
        let enough = |able: usize| if empty && able < masters { 0 } else { able };
        let up = |i: &usize| counts(waiting, empty && waiting == masters, || waits(i));
        // One that catches up has no vote yet, but its copy of an entry counts for the commit.
        let replicates = |i: &usize| counts(waiting, empty && waiting == masters, || waits(i) && !holds(*i));
        let now = self.told(waiting, empty, now);
        let count = |voters: &Vec<usize>| {
            // A new group forms of all masters.
            let (of, votes) = (if empty { masters } else { voters.len() }, |i: &usize| empty || voters.contains(i));
            // Of two voters, one that lost its journal votes for the other.
            let pair = !empty && of == 2 && running().filter(votes).filter(&waits).count() == 1;
            let replicating = running().filter(votes).filter(|i| pair || replicates(i));
            let sound = running().filter(votes).filter(|i| pair || up(i)).filter(found);
            if faults.none() {
                // After nearly every slice of time: nothing is allocated.
                return Count { of, able: enough(replicating.count()), sound: enough(sound.count()) };
            }
            let takes = |i: &usize| cluster.members[*i].disk.is_none_or(|disk| !faults.disk_refuses(disk));
            let (host, talk) = (|i: usize| cluster.members[i].host, |a, b| faults.talk(a, b));
            let heard = most_heard(&replicating.map(host).collect::<Vec<_>>(), talk);
            let together = largest_group(&sound.filter(takes).map(host).collect::<Vec<_>>(), talk);
            Count { of, able: enough(heard), sound: enough(together) }
        };
        self.note_sets(masters, cluster.voters.iter().map(count), now)
    }

    /// While the quorum changes, any of its sets may suffice for an acknowledgement, and each may be needed.
    fn note_sets(&mut self, masters: usize, sets: impl IntoIterator<Item = Count>, now: SimTime) -> bool {
        let (mut apart, mut hampered, mut some_majority) = (None, None, false);
        for Count { of, able, sound } in sets {
            self.formed |= able == masters;
            some_majority |= able * 2 > of;
            if able * 2 <= of {
                apart = Some(format!("{able} of {of} masters were working and connected"));
            }
            if able.min(sound) * 2 <= of {
                hampered = Some(format!("{sound} of {of} masters were resolvable, writable and connected"));
            }
        }
        self.hold(apart.filter(|_| !some_majority), hampered.filter(|_| some_majority), now)
    }

    /// Whether a master has no vote, and may have none: the cluster still forms, or the ledger destroyed its journal after its last vote.
    pub fn waits_for_journal(&self, cluster: &Cluster, faults: &Faults, master: usize) -> bool {
        let member = &cluster.members[master];
        let wiped = || {
            let voted = self.voted.get(&master).copied().unwrap_or_default();
            faults.ledger.find(&Effect::JournalDestroyed(member.plan.name.clone()), voted, SimTime::NEVER).is_some()
        };
        member.observer.look(|facts| facts.role != Raft::Down && !facts.may_vote) && (!self.formed || wiped())
    }

    /// The rollback in force that undid a time in which a leader served.
    fn outdated_by<'l>(&self, ledger: &'l FaultLedger) -> Option<&'l Entry> {
        let undid = |position: usize, to| self.served.range(..=position).next_back().is_some_and(|(_, at)| *at > to);
        ledger.rollbacks_in_force().find(|(position, _, to)| undid(*position, *to)).map(|(_, entry, _)| entry)
    }

    /// Masters that others may not find: some have started since their names were known, or something parted them. Those who know each
    /// other go on without names, until a fault on a master costs them their leader: an election needs new connections.
    fn lost(&mut self, cluster: &Cluster, faults: &Faults, now: SimTime) -> Vec<usize> {
        let Some(kubernetes) = &cluster.kubernetes else { return Vec::new() };
        let starts = cluster.of(Role::Master).map(|i| cluster.members[i].incarnation).sum();
        let is_lost = |i: &usize| {
            let member = &cluster.members[*i];
            let parted = |other: usize| {
                let other = &cluster.members[other];
                other.life == Life::Up && other.host != member.host && !faults.talk(member.host, other.host)
            };
            if kubernetes.finds(&member.plan.name) {
                // A record that resolves helps later only if the masters have connected meanwhile.
                let connected = cluster.leader().is_some() && !cluster.of(Role::Master).any(parted);
                self.found.insert(*i, connected.then_some(starts));
                self.named.insert(*i, now);
                return false;
            }
            if let Some(known) = self.found.get_mut(i)
                && cluster.of(Role::Master).any(parted)
            {
                *known = None;
            }
            let on_a_master = |entry: &Entry| {
                cluster.members[cluster.of(Role::Master)]
                    .iter()
                    .any(|master| entry.effect.hits(&master.plan.name, master.host))
            };
            let deposed =
                |named: &SimTime| cluster.leader().is_none() && faults.ledger.during(*named, now).any(on_a_master);
            member.life == Life::Up
                && (self.found.get(i).is_some_and(|known| *known != Some(starts))
                    || self.named.get(i).is_some_and(deposed))
        };
        cluster.of(Role::Master).filter(is_lost).collect()
    }

    /// The time to note for a look that finds `waiting` masters, and whether all are `empty`. One that has caught up, or a group that has
    /// formed, did so since the last look, and may have acknowledged something at once: what was missing is sure until that look.
    fn told(&mut self, waiting: usize, empty: bool, now: SimTime) -> SimTime {
        let (before, were, looked) = std::mem::replace(&mut self.waited, (waiting, empty, now));
        if waiting < before || were && !empty { looked } else { now }
    }

    /// Notes what is missing now, once the cluster has formed.
    fn hold(&mut self, apart: Option<String>, hampered: Option<String>, now: SimTime) -> bool {
        if !self.formed {
            return false;
        }
        let together = self.apart.note(apart, now);
        self.hampered.note(hampered, now) || together
    }

    /// For the oracles.
    pub fn verdict(&self) -> Core {
        let outages = |spans: &Spans, quorum| {
            let outage =
                |(from, until, why): &_| Outage { from: *from, until: *until, why: String::clone(why), quorum };
            spans.all.iter().map(outage).collect::<Vec<_>>()
        };
        let mut all = outages(&self.apart, false);
        all.extend(outages(&self.hampered, true));
        all.sort_by_key(|outage| outage.from);
        if all.is_empty() { Core::Kept } else { Core::Beyond(all) }
    }
}

/// Whether a master that runs can be one of a majority, where `waiting` of them wait for what their journals should hold. Such a
/// one has no vote until a leader has told it everything, for one that is away may know what was acknowledged. Once all of them
/// have nothing they form `anew`; one that was told a part may know more than the others, and keeps them from it.
fn counts(waiting: usize, anew: bool, waits: impl FnOnce() -> bool) -> bool {
    waiting == 0 || anew || !waits()
}

/// Whether a member that takes itself for the leader runs and hears a majority that may vote: one that is cut off or stands
/// still may claim what it likes.
pub fn has_majority(cluster: &Cluster, faults: &Faults, leader: usize) -> bool {
    if let Some(writes) = shared::writes(cluster, faults, leader) {
        return writes;
    }
    let host = |i: usize| cluster.members[i].host;
    let up = |i: usize| cluster.members[i].life == Life::Up;
    let votes = |i: usize| cluster.members[i].observer.look(|facts| facts.may_vote);
    let heard = |&&i: &&usize| up(i) && (i == leader || votes(i) && faults.talk(host(leader), host(i)));
    up(leader) && cluster.voters.iter().any(|set| set.iter().filter(heard).count() * 2 > set.len())
}

/// How many hosts the one that hears most can count on, itself among them.
fn most_heard(hosts: &[HostId], talk: impl Fn(HostId, HostId) -> bool) -> usize {
    let heard = |&one: &HostId| hosts.iter().filter(|&&other| other == one || talk(one, other)).count();
    hosts.iter().map(heard).max().unwrap_or(0)
}

/// Size of the largest group of hosts that all hear each other.
pub(crate) fn largest_group(hosts: &[HostId], talk: impl Fn(HostId, HostId) -> bool) -> usize {
    fn grow(group: &mut Vec<HostId>, rest: &[HostId], talk: &impl Fn(HostId, HostId) -> bool) -> usize {
        let Some((&next, rest)) = rest.split_first() else { return group.len() };
        let mut largest = 0;
        if group.iter().all(|&other| talk(other, next)) {
            group.push(next);
            largest = grow(group, rest, talk);
            group.pop();
        }
        // Without `next` there is something to win only if it hears less than all.
        if group.len() + 1 + rest.len() > largest { largest.max(grow(group, rest, talk)) } else { largest }
    }
    grow(&mut Vec::new(), hosts, &talk)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(masters: u32, cuts: &[(u32, u32)]) -> usize {
        groups(masters, cuts).0
    }

    /// The largest group, and how many one of them hears at most.
    fn groups(masters: u32, cuts: &[(u32, u32)]) -> (usize, usize) {
        let hosts: Vec<HostId> = (0..masters).map(HostId).collect();
        let talk = |a: HostId, b: HostId| !cuts.contains(&(a.0, b.0)) && !cuts.contains(&(b.0, a.0));
        (largest_group(&hosts, talk), most_heard(&hosts, talk))
    }

    #[test]
    fn a_group_is_as_large_as_all_of_it_hear_each_other() {
        assert_eq!((group(0, &[]), group(3, &[]), group(5, &[])), (0, 3, 5));
        assert_eq!(group(3, &[(0, 1)]), 2, "one way is enough to be deaf");
        assert_eq!(group(3, &[(0, 1), (0, 2)]), 2, "one of three alone");
        assert_eq!(group(3, &[(0, 1), (1, 2), (2, 0)]), 1);
        assert_eq!(group(5, &[(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)]), 3, "two against three");
    }

    impl CoreWatch {
        fn note(&mut self, of: usize, able: usize, sound: usize, now: SimTime) {
            self.note_sets(of, [Count { of, able, sound }], now);
        }
    }

    #[test]
    fn a_rollback_excuses_a_refusal_only_if_it_undid_service() {
        use crate::oracle::fault_ledger::Cause;

        let at = SimTime::from_secs;
        let mut ledger = FaultLedger::default();
        ledger.add(&Cause::other("restore"), Effect::RolledBack(at(10)), at(20));

        let excuses = |ledger_length, served_s| {
            let core = CoreWatch { served: [(ledger_length, at(served_s))].into(), ..CoreWatch::default() };
            core.outdated_by(&ledger).is_some()
        };

        assert!(excuses(0, 15));
        assert!(!excuses(0, 5), "the snapshot has all that was served");
        assert!(!excuses(1, 25), "service from the restored journal does not outdate it");
    }

    #[test]
    fn a_half_done_change_promises_no_service_and_forbids_none() {
        let mut core = CoreWatch::default();
        core.note(3, 3, 3, SimTime::ZERO);
        for now in [1, 9] {
            core.note_sets(
                3,
                [Count { of: 3, able: 2, sound: 2 }, Count { of: 2, able: 1, sound: 1 }],
                SimTime::from_secs(now),
            );
        }
        assert!(matches!(core.verdict(), Core::Beyond(outages) if outages[0].quorum));
    }

    #[test]
    fn a_master_between_two_that_do_not_hear_each_other_may_acknowledge() {
        // Of five masters two are down.
        let (together, heard) = groups(3, &[(0, 1)]);
        assert_eq!((together, heard), (2, 3));
        let mut core = CoreWatch::default();
        for (able, sound, now) in [(5, 5, 0), (heard, together, 1_000), (heard, together, 9_000)] {
            core.note(5, able, sound, SimTime::from_millis(now));
        }
        let Core::Beyond(outages) = core.verdict() else { panic!("nobody has to lead there") };
        assert!(outages.iter().all(|outage| outage.quorum), "{outages:?}");
    }

    #[test]
    fn the_budget_is_spent_after_a_second_without_a_majority_once_the_cluster_had_formed() {
        let at = SimTime::from_millis;
        let mut core = CoreWatch::default();
        core.note(3, 1, 1, at(0));
        core.note(3, 1, 1, at(9_000));
        assert_eq!(core.verdict(), Core::Kept, "still forming");
        for (able, now) in [(3, 10_000), (1, 20_000), (2, 20_900), (1, 21_000)] {
            core.note(3, able, able, at(now));
        }
        assert_eq!(core.verdict(), Core::Kept, "a restart is no outage");
        for (able, now) in [(1, 22_020), (2, 30_000), (0, 40_000), (0, 41_020), (0, 50_000)] {
            core.note(3, able, able, at(now));
        }
        let Core::Beyond(outages) = core.verdict() else { panic!("not seen") };
        let spans: Vec<_> = outages.iter().map(|outage| (outage.from, outage.until, outage.quorum)).collect();
        assert_eq!(spans, [(at(21_000), Some(at(30_000)), false), (at(40_000), None, false)], "each by itself");

        let mut core = CoreWatch::default();
        core.note(3, 3, 3, at(0));
        core.form_anew();
        core.note(3, 0, 0, at(10_000));
        core.note(3, 1, 1, at(20_000));
        assert_eq!(core.verdict(), Core::Kept, "their user ended them, and the next ones form");
    }

    #[test]
    fn a_majority_of_lost_journals_is_beyond_the_budget_unless_all_are_lost() {
        let at = SimTime::from_millis;
        for (waiting, anew, beyond) in
            [(0, false, false), (1, false, false), (2, false, true), (3, true, false), (3, false, true)]
        {
            let able = (0..3).filter(|master| counts(waiting, anew, || *master < waiting)).count();
            let mut core = CoreWatch::default();
            for (able, now) in [(3, 0), (able, 1_000), (able, 3_000)] {
                core.note(3, able, able, at(now));
            }
            assert_eq!(core.verdict() != Core::Kept, beyond, "{waiting} of 3, anew: {anew}");
        }
    }

    #[test]
    fn what_is_missing_until_a_master_catches_up_is_sure_until_the_look_before() {
        let at = SimTime::from_millis;
        let mut core = CoreWatch::default();
        let times = [(0, 10, 10), (1, 20, 20), (1, 30, 30), (0, 40, 30), (0, 50, 50)];
        for (waiting, now, told) in times {
            assert_eq!(core.told(waiting, false, at(now)), at(told));
        }
        assert_eq!([core.told(0, true, at(60)), core.told(1, false, at(70))], [at(60), at(60)], "a group has formed");
    }

    #[test]
    fn a_majority_whose_disks_take_nothing_is_beyond_the_budget_and_may_acknowledge_what_it_had_written() {
        let at = SimTime::from_millis;
        let mut core = CoreWatch::default();
        for (able, sound, now) in [(3, 3, 0), (3, 2, 1_000), (3, 2, 9_000)] {
            core.note(3, able, sound, at(now));
        }
        assert_eq!(core.verdict(), Core::Kept, "one of three disks");
        for (able, sound, now) in [(3, 1, 10_000), (3, 1, 12_000), (1, 1, 13_000), (1, 1, 15_000), (3, 3, 20_000)] {
            core.note(3, able, sound, at(now));
        }
        let Core::Beyond(outages) = core.verdict() else { panic!("not seen") };
        let spans: Vec<_> = outages.iter().map(|outage| (outage.from, outage.until, outage.quorum)).collect();
        assert_eq!(
            spans,
            [(at(10_000), Some(at(13_000)), true), (at(13_000), Some(at(20_000)), false)],
            "full disks first, then no majority at all"
        );
    }
}
