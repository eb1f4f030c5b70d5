//! What the clients of a run got done over time, and where that stopped.

use serde::Serialize;

use super::timeline::{Data, Operation};

/// A plot has at most so many periods.
const PERIODS: u64 = 200;
/// The shortest period, in microseconds.
const SHORTEST: u64 = 250_000;

/// Times are microseconds.
#[derive(Serialize)]
pub(super) struct Plot {
    period: u64,
    periods: Vec<Period>,
}

#[derive(Debug, Default, Clone, PartialEq, Serialize)]
struct Period {
    /// The operations that succeeded in it.
    succeeded: usize,
    /// The other operations that began in it.
    failed: usize,
    /// Latencies of those that succeeded.
    median: u64,
    longest: u64,
}

/// None for a run without operations.
pub(super) fn plot(operations: &[Operation], ended: u64) -> Option<Plot> {
    if operations.is_empty() {
        return None;
    }
    let period = (ended / PERIODS).max(1).next_multiple_of(SHORTEST);
    let index = |at: u64| (at.min(ended) / period) as usize;

    let mut periods = vec![Period::default(); index(ended) + 1];
    let mut latencies = vec![Vec::new(); periods.len()];
    for operation in operations {
        match operation.succeeded() {
            Some(at) => latencies[index(at)].push(at.saturating_sub(operation.from)),
            None => periods[index(operation.from)].failed += 1,
        }
    }

    for (own, mut latencies) in periods.iter_mut().zip(latencies) {
        latencies.sort_unstable();
        own.succeeded = latencies.len();
        own.median = latencies.get(latencies.len() / 2).copied().unwrap_or(0);
        own.longest = latencies.last().copied().unwrap_or(0);
    }
    Some(Plot { period, periods })
}

/// Where a run that has missed a deadline got stuck, and the label of that time.
pub(super) fn stall(data: &Data, deadline: u64) -> Option<(u64, &'static str)> {
    let last_success = data.operations.iter().filter_map(Operation::succeeded).filter(|at| *at <= deadline).max();
    if let Some(at) = last_success {
        return Some((at, "last success"));
    }

    let last_fault = data.faults.iter().map(|fault| fault.at).filter(|at| *at <= deadline).max();
    last_fault.map(|at| (at, "last fault"))
}

/// Whether an operation went without success at some time between `from` and `until`.
pub(super) fn has_waited(data: &Data, from: u64, until: u64) -> bool {
    let mut unsuccessful = data.operations.iter().filter(|operation| operation.succeeded().is_none());
    unsuccessful.any(|operation| operation.from < until && operation.until.is_none_or(|end| end > from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::SimTime;
    use crate::harness::report::timeline::Timeline;

    #[test]
    fn only_a_successful_operation_is_progress() {
        let timeline = Timeline::default();
        for (from, answer) in [(0, Some((10, "ok"))), (20, Some((60, "7"))), (300, Some((301, "fail"))), (400, None)] {
            let answer = answer.map(|(at, text)| (SimTime::from_millis(at), text));
            timeline.operation("a", "client".into(), (SimTime::from_millis(from), "read"), answer);
        }
        let data = timeline.finish(SimTime::from_millis(450));

        assert_eq!(stall(&data, 450_000), Some((60_000, "last success")));
        let busy = Period { succeeded: 2, failed: 0, median: 40_000, longest: 40_000 };
        assert_eq!(plot(&data.operations, 450_000).unwrap().periods, [busy, Period { failed: 2, ..Period::default() }]);
    }
}
