//! The workers that are gone, and that the leader may still count.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::SimTime;

#[derive(Default)]
struct Worker {
    last_ran: SimTime,
    bytes: u64,
    /// Whether a late heartbeat has kept it in the count since it last ran.
    is_exempt: bool,
}

/// A node has at most one worker of a dataset.
#[derive(Default)]
pub(super) struct Workers {
    by_node: BTreeMap<String, Worker>,
    new_exemptions: usize,
}

impl Workers {
    /// Adds a worker that ran until then, which no sample may have seen.
    pub fn note_ended(&mut self, node: &str, until: SimTime) {
        let worker = self.by_node.entry(node.to_owned()).or_default();

        // A later worker needs an exemption of its own.
        if until > worker.last_ran {
            worker.last_ran = until;
            worker.is_exempt = false;
        }
    }

    /// Records the workers that run now, with their bytes.
    pub fn note_running(&mut self, running: &BTreeMap<String, u64>, now: SimTime) {
        for (node, &bytes) in running {
            self.by_node.insert(node.clone(), Worker { last_ran: now, bytes, is_exempt: false });
        }
    }

    /// The bytes and the number of the workers that are gone, and were heard within `patience`.
    ///
    /// `last_heard` gets a node and the end of its worker. It gives the latest arrival of that worker's last heartbeat.
    pub fn gone(
        &mut self,
        running: &BTreeMap<String, u64>,
        now: SimTime,
        patience: Duration,
        last_heard: impl Fn(&str, SimTime) -> SimTime,
    ) -> (u64, u64) {
        let mut bytes = 0;
        let mut count = 0;

        for (node, worker) in &mut self.by_node {
            if running.contains_key(node) || now.since(last_heard(node, worker.last_ran).min(now)) > patience {
                continue;
            }

            if now.since(worker.last_ran) > patience && !worker.is_exempt {
                worker.is_exempt = true;
                self.new_exemptions += 1;
            }
            bytes += worker.bytes;
            count += 1;
        }
        (bytes, count)
    }

    /// How many workers a late heartbeat has kept beyond their timeout since the last call.
    pub fn take_exemptions(&mut self) -> usize {
        std::mem::take(&mut self.new_exemptions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(310);

    /// The last heartbeat from the node `late` takes 100 s.
    fn sample(workers: &mut Workers, running: &[(&str, u64)], second: u64) -> (u64, u64) {
        let running = running.iter().map(|(node, bytes)| ((*node).to_owned(), *bytes)).collect();
        let now = SimTime::from_secs(second);
        let last_heard = |node: &str, ended| if node == "late" { ended + Duration::from_secs(100) } else { ended };

        workers.note_running(&running, now);
        workers.gone(&running, now, PATIENCE, last_heard)
    }

    #[test]
    fn a_worker_that_is_gone_counts_until_the_masters_miss_it() {
        let mut workers = Workers::default();

        assert_eq!(sample(&mut workers, &[("a", 10), ("b", 20)], 0), (0, 0));
        assert_eq!(sample(&mut workers, &[("a", 11)], 5), (20, 1));
        assert_eq!(sample(&mut workers, &[("a", 11)], 310), (20, 1));
        assert_eq!(sample(&mut workers, &[("a", 11)], 311), (0, 0));
        assert_eq!(sample(&mut workers, &[("a", 11), ("b", 0)], 320), (0, 0), "it is back");

        for (second, lost) in [(325, 1), (632, 0)] {
            workers.note_ended("c", SimTime::from_secs(321));
            assert_eq!(sample(&mut workers, &[("a", 11), ("b", 0)], second), (0, lost), "between samples");
        }
        assert_eq!(workers.take_exemptions(), 0);
    }

    #[test]
    fn a_late_heartbeat_keeps_only_its_worker_and_only_by_its_delay() {
        let mut workers = Workers::default();
        sample(&mut workers, &[("late", 10), ("b", 20)], 0);

        for (second, gone, exemptions) in [(310, (30, 2), 0), (311, (10, 1), 1), (410, (10, 1), 0), (411, (0, 0), 0)] {
            assert_eq!(sample(&mut workers, &[], second), gone, "at {second} s");
            assert_eq!(workers.take_exemptions(), exemptions, "at {second} s");
        }
    }
}
