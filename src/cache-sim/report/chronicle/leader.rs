//! The events of leadership: who leads after whom, and when writes are acknowledged again.

use std::time::Duration;

use super::{Event, Weight};
use crate::base::SimTime;
use crate::outcome::Failover;

/// A shorter time without a leader is not worth a figure.
const HANDOVER: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct LeaderLog {
    /// The name and the term of the latest leader.
    latest: Option<(String, u64)>,
    /// Since when no master leads.
    vacant_since: Option<SimTime>,
    /// When a fault hit the leader. A leader that is frozen or cut off goes on claiming to lead.
    hit_at: Option<SimTime>,
    /// When the outage began and when the new leader took over, until that leader acknowledges a write.
    unproven: Option<(SimTime, SimTime)>,
    /// While no master led, the most calls to the masters that were open at once; none if a master has always led.
    pub most_waiting_calls: Option<u64>,
}

impl LeaderLog {
    pub fn current(&self) -> Option<&str> {
        self.latest.as_ref().filter(|_| self.vacant_since.is_none()).map(|(name, _)| name.as_str())
    }

    /// The runner reports a failover just before it names the new leader, and once more at the first write.
    pub const fn note_failover(&mut self, failover: &Failover) {
        if failover.serving_at.is_none() {
            self.hit_at = Some(failover.killed_at);
        }
    }

    pub fn note_leader(&mut self, at: SimTime, leader: Option<(&str, u64)>) -> Option<Event> {
        let Some((name, term)) = leader else {
            if self.latest.is_some() {
                self.vacant_since.get_or_insert(at);
            }
            return None;
        };

        let is_unchanged = self.latest.as_ref().is_some_and(|latest| (latest.0.as_str(), latest.1) == (name, term));
        if is_unchanged && self.vacant_since.is_none() {
            return None;
        }
        let (previous, _) = self.latest.replace((name.to_owned(), term))?;

        let since = self.hit_at.take().into_iter().chain(self.vacant_since.take()).min().unwrap_or(at);
        let outage_began = self.unproven.map_or(since, |(earlier, _)| earlier);
        self.unproven = Some((outage_began, at));

        let takes_over = if previous == name { "is the leader again" } else { "is the new leader" };
        let sentence = if at.since(since) < HANDOVER {
            format!("{name} {takes_over}")
        } else {
            format!("{name} {takes_over}, after {:.1} s without a leader", at.since(since).as_secs_f64())
        };
        Some(Event { subjects: vec![name.to_owned()], ..Event::new(at, Weight::Effect, sentence) })
    }

    pub fn note_ack(&mut self, last_ack: Option<SimTime>) -> Option<Event> {
        let ack = last_ack?;
        let (outage_began, _) = self.unproven.take_if(|(_, took_over)| ack >= *took_over)?;

        let outage = ack.since(outage_began).as_secs_f64();
        Some(Event::new(
            ack,
            Weight::Effect,
            format!("writes are acknowledged again, after an outage of {outage:.1} s"),
        ))
    }

    pub fn note_open_calls(&mut self, open: u64) {
        if self.vacant_since.is_some() {
            self.most_waiting_calls = self.most_waiting_calls.max(Some(open));
        }
    }

    /// The loss of the leader, if no other has followed.
    pub fn vacancy(&self) -> Option<Event> {
        Some(Event::new(self.vacant_since?, Weight::Effect, "no master leads from here to the end".into()))
    }
}
