//! Which servers have sent data to which, and when. A database can have held a write only if the write can have reached it.
//!
//! It knows the amounts of data, and not their meaning. So it rules databases out, and proves no database to have had a write.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::base::{HostId, SimTime};

use super::model::Change;

/// A time in which a link has carried data.
#[derive(Clone, Copy)]
struct Period {
    from: SimTime,
    until: SimTime,
}

#[derive(Default)]
struct Link {
    bytes: u64,
    /// In the order of time.
    periods: Vec<Period>,
}

#[derive(Default)]
pub struct Exchanges {
    /// By the sender and the receiver.
    links: BTreeMap<(HostId, HostId), Link>,
    /// By server: the hosts whose network it has used. A pod may use that of its node.
    networks: BTreeMap<String, BTreeSet<HostId>>,
    /// The networks of the servers that take the clients' requests.
    entrances: BTreeSet<HostId>,
    observed_at: SimTime,
    /// Whether the service has a FUSE mount, through which it can reach a database without a connection of its own.
    pub has_mount: bool,
}

impl Exchanges {
    pub fn add_server(&mut self, name: &str, network: HostId, is_entrance: bool) {
        self.networks.entry(name.into()).or_default().insert(network);
        if is_entrance {
            self.entrances.insert(network);
        }
    }

    /// Call it often. `bytes_sent` tells how much one host has sent to another one so far.
    pub fn observe(&mut self, now: SimTime, bytes_sent: impl Fn(HostId, HostId) -> u64) {
        let from = std::mem::replace(&mut self.observed_at, now);
        let hosts = BTreeSet::from_iter(self.networks.values().flatten().copied());

        for &sender in &hosts {
            for &receiver in hosts.iter().filter(|receiver| **receiver != sender) {
                let bytes = bytes_sent(sender, receiver);
                if bytes > 0 {
                    self.links.entry((sender, receiver)).or_default().note(bytes, Period { from, until: now });
                }
            }
        }
    }

    /// Whether a change can have reached this server.
    ///
    /// The service must have passed it on before its acknowledgement. From there it may travel at any later time, as in a queue.
    pub fn may_have_reached(&self, server: &str, change: &Change) -> bool {
        let Some(wanted) = self.networks.get(server) else { return false };
        if self.has_mount || !wanted.is_disjoint(&self.entrances) {
            return true;
        }

        let mut arrivals = Vec::new();
        for (&(sender, receiver), link) in &self.links {
            let first = link.first_use_since(change.began).filter(|at| *at <= change.acknowledged);
            if let Some(at) = first.filter(|_| self.entrances.contains(&sender)) {
                arrivals.push((receiver, at));
            }
        }

        let mut earliest = BTreeMap::new();
        while let Some((host, at)) = arrivals.pop() {
            if earliest.get(&host).is_some_and(|known| *known <= at) {
                continue;
            }
            earliest.insert(host, at);

            for (&(_, receiver), link) in self.links.iter().filter(|((sender, _), _)| *sender == host) {
                arrivals.extend(link.first_use_since(at).map(|next| (receiver, next)));
            }
        }
        wanted.iter().any(|host| earliest.contains_key(host))
    }
}

impl Link {
    fn note(&mut self, bytes: u64, period: Period) {
        if std::mem::replace(&mut self.bytes, bytes) == bytes {
            return;
        }
        match self.periods.last_mut() {
            Some(last) if last.until == period.from => last.until = period.until,
            _ => self.periods.push(period),
        }
    }

    /// The earliest time, from this one on, at which it may have carried data.
    fn first_use_since(&self, time: SimTime) -> Option<SimTime> {
        let next = self.periods.partition_point(|period| period.until < time);
        self.periods.get(next).map(|period| period.from.max(time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVERS: [&str; 4] = ["web", "queue", "worker", "db"];

    /// The servers that a write to `web` at 10 s can have reached. Each message has its second, its sender and its receiver.
    fn reached(messages: &[(u64, &str, &str)]) -> Vec<&'static str> {
        let mut exchanges = Exchanges::default();
        for (number, name) in (0..).zip(SERVERS) {
            exchanges.add_server(name, HostId(number), name == "web");
        }

        for second in 1..30 {
            exchanges.observe(SimTime::from_secs(second), |sender, receiver| {
                let link = [sender, receiver].map(|host| SERVERS[host.0 as usize]);
                messages.iter().filter(|(at, from, to)| *at <= second && [*from, *to] == link).count() as u64
            });
        }

        let at = SimTime::from_secs(10);
        let write = Change { value: None, began: at, acknowledged: at, member: "web".into(), number: 0 };
        SERVERS[1..].iter().copied().filter(|server| exchanges.may_have_reached(server, &write)).collect()
    }

    #[test]
    fn a_write_reaches_only_what_the_service_has_talked_to_meanwhile() {
        assert_eq!(reached(&[(10, "web", "db")]), ["db"]);
        assert_eq!(reached(&[(5, "web", "db"), (15, "web", "db"), (10, "worker", "db")]), [""; 0]);
    }

    #[test]
    fn a_write_goes_on_from_a_queue_at_a_later_time_and_at_no_earlier_one() {
        let queued = |stored_at| reached(&[(10, "web", "queue"), (15, "queue", "worker"), (stored_at, "worker", "db")]);

        assert_eq!(queued(20), ["queue", "worker", "db"]);
        assert_eq!(queued(12), ["queue", "worker"]);
    }
}
