//! Which clusters the masters formed one after the other.
//!
//! A cluster has a name in its journal. Another name, once nobody has the first any more, is another cluster: its journals
//! began with nothing, or with a backup. Whether its user wanted that is seen at the runtime and at the masters' set.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use stormglass_cache::observe::Role as Raft;

use crate::base::SimTime;
use crate::deployment::cluster::Cluster;
use crate::deployment::kubernetes::Kubernetes;
use crate::scenario::Scenario;
use crate::scenario::target::Role;

/// How often the user had ended what there was: a runtime that was deleted and made again, masters that were scaled to none
/// and back. Those lose their journals only if nothing lasting holds them.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
struct Ends {
    runtimes: u32,
    masters: u32,
}

/// One cluster of masters.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Formed {
    /// When nobody knew the one before any more; masters answer before they know what theirs is called.
    from: SimTime,
    /// The same of each that was between, and had no name yet.
    between: Vec<SimTime>,
    /// When a master that knows it was seen last.
    last: SimTime,
    /// The same before it first came back from a journal that was left behind.
    left: Option<SimTime>,
    after: Ends,
}

/// A time in which no master knows a cluster.
#[derive(Debug, Clone)]
struct Nobody {
    since: SimTime,
    /// When none had even an entry of a journal, the last time.
    empty: SimTime,
    /// Whether one has.
    begun: bool,
    /// When none had again after that: each time a cluster was over before it had a name.
    over: Vec<SimTime>,
}

impl Nobody {
    /// When each cluster began that was over before it had a name: when the one before was over.
    fn beginnings(&self) -> Vec<SimTime> {
        [&self.since].into_iter().chain(&self.over).take(self.over.len()).copied().collect()
    }
}

/// All that were seen.
#[derive(Default)]
pub(crate) struct Clusters {
    formed: BTreeMap<u64, Formed>,
    nobody: Option<Nobody>,
    /// The masters that have not been seen with an empty journal since a cluster was last known.
    may_remember: BTreeSet<usize>,
    /// The last look.
    looked: SimTime,
    ends: Ends,
    runtime: Option<String>,
    masters_wanted: Option<bool>,
}

impl Clusters {
    /// Looks at what the masters tell.
    /// `committing` is a cluster that has just committed an entry: its master may be killed before it reports the ID.
    pub fn look(&mut self, cluster: &Cluster, committing: Option<u64>, now: SimTime) {
        let (mut known, mut begun) = (committing.is_some(), false);
        committing.into_iter().for_each(|name| self.saw(name, now));
        for index in cluster.of(Role::Master) {
            let member = &cluster.members[index];
            if !member.running() {
                continue;
            }
            member.observer.look(|facts| {
                begun |= facts.last_log.is_some();
                if facts.last_log.is_none() && facts.role != Raft::Down {
                    self.may_remember.remove(&index);
                }
                if let Some(name) = facts.cluster.filter(|_| facts.role != Raft::Down) {
                    known = true;
                    self.saw(name, now);
                }
            });
        }
        if known && self.may_remember.len() < cluster.of(Role::Master).len() {
            self.may_remember.extend(cluster.of(Role::Master));
        }
        self.note(known, begun, now);
    }

    /// Whether any master knows a cluster, or has at least begun a journal: one that was over before it had a name is none.
    fn note(&mut self, known: bool, begun: bool, now: SimTime) {
        if known {
            self.nobody = None;
        } else {
            let nobody = self.nobody.get_or_insert(Nobody { since: now, empty: now, begun, over: Vec::new() });
            if !begun {
                nobody.empty = now;
                nobody.over.extend(nobody.begun.then_some(now));
            }
            nobody.begun = begun;
        }
        self.looked = now;
    }

    /// Notes that a master knows the cluster `name`.
    fn saw(&mut self, name: u64, now: SimTime) {
        if let Some(known) = self.formed.get_mut(&name) {
            known.last = now;
            return;
        }
        let before = self.formed.values().map(|formed| formed.last).max();
        let unseen = self.looked + Duration::from_nanos(1);
        let nobody = self.nobody.as_ref().filter(|nobody| before.is_none_or(|before| nobody.since > before));
        let from = nobody.map_or(unseen, |nobody| nobody.empty);
        let between = nobody.map_or_else(Vec::new, Nobody::beginnings);
        self.formed.insert(name, Formed { from, between, last: now, left: None, after: self.ends });
    }

    /// The cluster `name` was over, and its journal is used again.
    pub fn returns(&mut self, name: u64) {
        if let Some(known) = self.formed.get_mut(&name) {
            known.left.get_or_insert(known.last);
        }
    }

    /// Looks whether the user ends the cache. Told whenever an object may have changed.
    pub fn look_at_wishes(&mut self, kubernetes: &Kubernetes, scenario: &Scenario) {
        let (meta, flavor) = (scenario.runtime.metadata(), scenario.runtime.flavor());
        if let Some(runtime) = kubernetes.object(&format!("{}runtimes", flavor.word()), &meta.namespace, &meta.name)
            && self.runtime.as_deref() != Some(runtime.uid())
        {
            let before = self.runtime.replace(runtime.uid().to_owned());
            self.ends.runtimes += u32::from(before.is_some());
        }
        let set = kubernetes.object("statefulsets", &meta.namespace, &flavor.master(&meta.name));
        let replicas = set.and_then(|set| set.at("spec.replicas").and_then(Value::as_u64));
        self.masters_are_wanted(replicas.is_some_and(|replicas| replicas > 0));
    }

    /// Whether there ever was a runtime.
    pub const fn were_wanted(&self) -> bool {
        self.runtime.is_some()
    }

    fn masters_are_wanted(&mut self, wanted: bool) {
        let before = self.masters_wanted.replace(wanted);
        // The set's first pods follow nobody: what counts is that there were some before.
        self.ends.masters += u32::from(wanted && before == Some(false) && !self.formed.is_empty());
    }

    /// What a cluster's masters are called together, so that those of one release are one. After an end that its user wanted
    /// another cluster under the old name is no second one; `volatile` if its journals are on nothing that lasts.
    pub fn group(&self, scenario: &Scenario, cluster: Option<u64>, volatile: bool) -> String {
        let meta = scenario.runtime.metadata();
        let after = cluster.and_then(|name| self.formed.get(&name)).map_or(self.ends, |formed| formed.after);
        match after.runtimes + if volatile { after.masters } else { 0 } {
            0 => format!("{}/{}", meta.namespace, meta.name),
            times => format!("{}/{}, made anew ({times})", meta.namespace, meta.name),
        }
    }

    /// When a cluster began that took nothing over from the one before: that one was over.
    pub fn lives(&self) -> Vec<SimTime> {
        let mut all: Vec<&Formed> = self.formed.values().collect();
        all.sort_by_key(|formed| (formed.from, formed.last));
        let mut last: Option<SimTime> = None;
        let mut lives = Vec::new();
        for formed in all {
            let begins = formed.between.iter().copied().chain([formed.from]);
            match last {
                Some(last) if formed.from > last => lives.extend(begins),
                // The first that there was follows none.
                None => lives.extend(begins.skip(1)),
                _ => {}
            }
            last = last.max(Some(formed.left.unwrap_or(formed.last)));
        }
        // The last cluster may never get a name. It is a new one only if every journal of the one before is gone.
        if let Some(nobody) = self.nobody.as_ref().filter(|_| last.is_some() && self.may_remember.is_empty()) {
            lives.extend(nobody.beginnings());
            lives.extend(nobody.begun.then_some(nobody.empty));
        }
        lives
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(secs: u64) -> SimTime {
        SimTime::from_secs(secs)
    }

    #[test]
    fn a_last_cluster_without_a_name_is_new_only_if_every_journal_was_empty() {
        let mut clusters = Clusters { may_remember: [2].into(), ..Clusters::default() };
        clusters.saw(7, at(1));
        clusters.note(true, true, at(1));
        clusters.note(false, false, at(2));
        clusters.note(false, true, at(3));
        assert_eq!(clusters.lives(), []);

        clusters.may_remember.clear();
        assert_eq!(clusters.lives(), [at(2)]);
    }

    #[test]
    fn a_cluster_is_another_life_once_the_one_before_is_over() {
        // Who is seen when; 0: nobody knows one, 1: there is one that has no name yet.
        for (why, looks, want) in [
            ("one cluster", &[(1, 7), (2, 7), (9, 7)][..], &[][..]),
            ("a restart", &[(1, 7), (2, 0), (3, 7)], &[]),
            ("another", &[(1, 7), (2, 0), (3, 0), (4, 1), (5, 8), (9, 8)], &[3]),
            ("one was over before it had a name", &[(1, 7), (2, 0), (3, 1), (4, 0), (5, 1), (6, 8)], &[2, 4]),
            ("two were", &[(1, 7), (2, 0), (3, 1), (4, 0), (5, 1), (6, 0), (7, 8)], &[2, 4, 6]),
            ("the first was over before it had a name", &[(1, 1), (2, 0), (3, 1), (4, 8)], &[2]),
            ("another, and nobody was gone", &[(1, 7), (5, 8)], &[1]),
            ("a third", &[(1, 7), (2, 0), (3, 8), (4, 0), (5, 9)], &[2, 4]),
            ("two at once", &[(1, 7), (2, 0), (3, 8), (4, 7)], &[]),
        ] {
            let mut clusters = Clusters::default();
            for (secs, name) in looks {
                if *name > 1 {
                    clusters.saw(*name, at(*secs));
                }
                clusters.note(*name > 1, *name > 0, at(*secs));
            }
            let seen: Vec<u64> = clusters.lives().iter().map(|life| life.elapsed().as_secs()).collect();
            assert_eq!(seen, want, "{why}");
        }
    }

    #[test]
    fn an_end_that_the_user_wanted_is_counted_when_masters_are_wanted_again() {
        let mut clusters = Clusters::default();
        for (wanted, ends) in [(false, 0), (true, 0), (false, 0), (true, 1), (true, 1), (false, 1), (true, 2)] {
            clusters.masters_are_wanted(wanted);
            assert_eq!(clusters.ends.masters, ends);
            if wanted {
                clusters.saw(7, at(1));
            }
        }
    }
}
