//! The periods in which a host's clients have tried, and no operation of theirs has succeeded.
//!
//! Writes and reads count apart, since a cache may answer reads while no write succeeds.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_lab::base::SimTime;

use super::calls::{Answer, Recorded, is_ok};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stall {
    pub host: String,
    pub from: SimTime,
    pub until: SimTime,
    /// Whether a success has ended it. If not, the clients have stopped trying.
    pub has_ended: bool,
}

/// When an operation began and ended.
#[derive(Clone, Copy)]
struct Attempt {
    began: SimTime,
    ended: SimTime,
    has_succeeded: bool,
}

/// What all clients have seen of the reads, or of the writes.
#[derive(Debug, Default, Clone, Copy, Serialize, Deserialize)]
pub struct Traffic {
    pub calls: u64,
    pub failed_calls: u64,
    pub longest_stall: Duration,
    /// The hosts whose last stall has not ended.
    pub stalled_hosts: u64,
}

/// The operations of a load, by their host and by whether they change data.
pub struct Attempts(BTreeMap<(String, bool), Vec<Attempt>>);

impl Attempts {
    pub fn stalls(&self) -> Vec<Stall> {
        self.0.iter().flat_map(|((host, _), attempts)| stalls_of(host, attempts)).collect()
    }

    pub fn traffic(&self, changes_data: bool) -> Traffic {
        let mut traffic = Traffic::default();

        for ((host, _), attempts) in self.0.iter().filter(|((_, own), _)| *own == changes_data) {
            traffic.calls += attempts.len() as u64;
            traffic.failed_calls += attempts.iter().filter(|attempt| !attempt.has_succeeded).count() as u64;

            for stall in stalls_of(host, attempts) {
                traffic.longest_stall = traffic.longest_stall.max(stall.until.since(stall.from));
                traffic.stalled_hosts += u64::from(!stall.has_ended);
            }
        }
        traffic
    }
}

/// `ends` has the time at which each operation has ended, and `hosts` the host of each client.
pub fn attempts_in(all: &[Recorded], ends: &[SimTime], hosts: &[String], end_of_load: SimTime) -> Attempts {
    let mut groups: BTreeMap<(&String, bool), Vec<Attempt>> = BTreeMap::new();
    for (one, ended) in all.iter().zip(ends) {
        let has_succeeded = is_ok(one) || one.answer == Some(Answer::Mismatch);
        let group = groups.entry((&hosts[one.client as usize], one.call.action.changes_data())).or_default();
        group.push(Attempt { began: one.at, ended: end_of_load.min(*ended), has_succeeded });
    }
    Attempts(groups.into_iter().map(|((host, changes_data), own)| ((host.clone(), changes_data), own)).collect())
}

/// The attempts are in the order in which they began.
fn stalls_of(host: &str, attempts: &[Attempt]) -> Vec<Stall> {
    let mut successes = Vec::from_iter(attempts.iter().filter(|attempt| attempt.has_succeeded));
    successes.sort_by_key(|success| success.ended);
    let since = |time: SimTime| &attempts[attempts.partition_point(|attempt| attempt.began < time)..];

    let mut stalls = Vec::new();
    let mut last_success = SimTime::ZERO;
    for success in successes {
        let own_start = success.began.max(last_success);
        // A success that has taken no time began at its own end, and is no part of the next stall.
        let is_open = |attempt: &&Attempt| !attempt.has_succeeded || attempt.ended > last_success;
        let from = since(last_success).iter().find(is_open).map_or(own_start, |first| first.began.min(own_start));

        stalls.push(Stall { host: host.into(), from, until: success.ended, has_ended: true });
        last_success = success.ended;
    }

    let mut in_vain = since(last_success).iter().filter(|attempt| !attempt.has_succeeded);
    if let Some(first) = in_vain.next() {
        let until = in_vain.next_back().unwrap_or(first).ended;
        stalls.push(Stall { host: host.into(), from: first.began, until, has_ended: false });
    }
    stalls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_has_the_failed_attempts_and_not_the_pauses_between_successes() {
        let attempts = [
            (0, 1, true),
            (10, 11, true),
            (12, 13, false),
            (14, 15, false),
            (16, 19, true),
            (30, 32, false),
            (33, 35, false),
        ];
        let attempts = attempts.map(|(began, ended, has_succeeded)| Attempt {
            began: SimTime::from_secs(began),
            ended: SimTime::from_secs(ended),
            has_succeeded,
        });

        let found = stalls_of("c", &attempts)
            .into_iter()
            .map(|stall| (stall.until.since(stall.from).as_secs(), stall.has_ended));
        assert_eq!(Vec::from_iter(found), [(1, true), (1, true), (7, true), (5, false)]);
    }

    #[test]
    fn the_pause_after_a_success_that_took_no_time_is_no_stall() {
        let instant = |second| {
            let at = SimTime::from_secs(second);
            Attempt { began: at, ended: at, has_succeeded: true }
        };

        let stalls = stalls_of("app", &[instant(1), instant(60)]);
        assert!(stalls.iter().all(|stall| stall.from == stall.until), "{stalls:?}");
    }
}
