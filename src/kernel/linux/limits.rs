//! Ends a run that takes too much real time, and names the programs that have kept it busy.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding};

use super::{Kernel, Process};
use crate::real::machine_time;

/// One turn in so many is sampled. It is a prime, so that the samples do not follow the period of a loop.
const SAMPLE_EVERY: u64 = 61;
/// The latest samples, which say who is busy.
const SAMPLES: usize = 1000;
const HOSTS_SHOWN: usize = 3;

#[derive(Default)]
pub struct Limits {
    /// The machine's time at which the run ends, and how long it had.
    deadline: Cell<Option<(Duration, Duration)>>,
    has_passed: Cell<bool>,
    turns: Cell<u64>,
    /// The host and the program of each.
    samples: RefCell<std::collections::VecDeque<(String, String)>>,
}

impl Kernel {
    /// Lets the run go on for this much real time from now. Until then the limit changes nothing in the run.
    pub fn limit_real_time(&self, limit: Duration) {
        self.limits.deadline.set(Some((machine_time().saturating_add(limit), limit)));
    }

    /// Whether that limit has ended the run.
    pub const fn has_run_out_of_time(&self) -> bool {
        self.limits.has_passed.get()
    }
}

impl Limits {
    fn finding(&self, limit: Duration) -> Finding {
        let samples = self.samples.borrow();
        let mut counts: BTreeMap<&(String, String), usize> = BTreeMap::new();
        for sample in samples.iter() {
            *counts.entry(sample).or_default() += 1;
        }
        let mut busiest = Vec::from_iter(counts);
        busiest.sort_by_key(|(_, count)| std::cmp::Reverse(*count));

        let mut shares = Vec::new();
        let mut programs = BTreeSet::new();
        for ((host, program), count) in busiest.into_iter().take(HOSTS_SHOWN) {
            let percent = 100 * count / samples.len();
            shares.push(format!("{program} on `{host}` {percent} %"));
            programs.extend((percent >= 25).then_some(program.as_str()));
        }

        Finding::new(
            format!("too long a run of {}", Vec::from_iter(programs).join(" ")),
            format!(
                "the run took longer than {limit:?}; see --timeout\n  its last system calls: {}",
                shares.join(", ")
            ),
        )
    }
}

impl Process {
    /// Counts a turn of an executable. Returns whether the run is out of time, and about to end.
    pub(super) fn is_out_of_time(&self) -> bool {
        let limits = &self.kernel.limits;
        let Some((deadline, limit)) = limits.deadline.get() else { return false };

        limits.turns.update(|turns| turns + 1);
        if limits.has_passed.get() || !limits.turns.get().is_multiple_of(SAMPLE_EVERY) {
            return limits.has_passed.get();
        }

        {
            let mut samples = limits.samples.borrow_mut();
            if samples.len() == SAMPLES {
                samples.pop_front();
            }
            let path = &self.program.borrow().path;
            samples.push_back((self.host_name(), path.rsplit('/').next().unwrap_or_default().into()));
        }

        if machine_time() >= deadline {
            limits.has_passed.set(true);
            let failure = Failure::new(FailureKind::Stopped, Evidence::Finding(limits.finding(limit)));
            self.kernel.reporter.report_failure(failure.at(self.kernel.world.world_now()));
        }
        limits.has_passed.get()
    }

    /// Ends the run, since this process has exceeded a limit. `what` continues a sentence about its host.
    pub(super) fn report_excess(&self, what: String) {
        let path = &self.program.borrow().path;
        let program = path.rsplit('/').next().unwrap_or_default();

        let finding = Finding::new(format!("{program} {what}"), what);
        let failure = Failure::on(&self.host_name(), FailureKind::Stopped, Evidence::Finding(finding));
        self.kernel.reporter.report_failure(failure.at(self.kernel.world.world_now()));
    }
}
