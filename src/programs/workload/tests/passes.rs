//! Runs the passes from the start of the load on, one at a time, and keeps them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::Sim;
use stormglass_lab::base::SimTime;

use super::Tests;
use super::command::{Running, Start};
use super::control::{Control, Interruptions};
use super::results::Results;
use super::schedule::Schedule;
use super::standing::{Pass, Standing, Terms};
use crate::runner::SLICE;
use crate::stage::kernel;
use crate::workload::EndOfLoad;
use crate::workload::recovery::{POLL_PERIOD, Recovery};

/// The last pass comes this long after the last fault. A service may go on for a while with what it has in its memory.
const END_AFTER_FAULTS: Duration = Duration::from_secs(30);

/// Who decides when the passes begin.
pub enum Course {
    Own { schedule: RefCell<Schedule>, recovery: Rc<Recovery>, end_of_load: EndOfLoad },
    OfControl(Control),
}

pub struct Passes {
    pub course: Course,
    pub start_of_load: Duration,
    pub start_of_checks: Cell<Option<Duration>>,
    pub all: RefCell<Vec<Pass>>,
    running: RefCell<Option<Running>>,
    /// The terms at the verdict. No pass of this course comes after it.
    pub verdict: Cell<Option<(Standing, Terms)>>,
}

impl Passes {
    pub fn new(course: Course, start_of_load: Duration) -> Self {
        Self {
            course,
            start_of_load,
            start_of_checks: Cell::new(None),
            all: RefCell::default(),
            running: RefCell::default(),
            verdict: Cell::new(None),
        }
    }

    /// None while a fault is in force, or a container waits for its start.
    fn terms(&self, within: Duration, now: Duration) -> Option<Terms> {
        let recovery = match &self.course {
            Course::Own { recovery, .. } => recovery,
            Course::OfControl(control) => {
                let judged = control.judged?;
                let [from, deadline, end] =
                    [judged.from, judged.deadline, judged.end].map(|at| self.start_of_load + at);

                // An interrupted pass must not count, even if it has begun late.
                let repeated = self.all.borrow()[..control.repetitions.len()].last().map(|pass| pass.results.ended);
                let calm_since = from.max(repeated.unwrap_or_default());
                return Some(Terms { calm_since, deadline, within, tries_from: from, end: Some(end) });
            }
        };

        let calm_since = recovery.calm_since(SimTime::ZERO + now).elapsed();
        if calm_since >= now.saturating_sub(POLL_PERIOD) {
            return None;
        }

        let checks = self.start_of_checks.get();
        if calm_since < self.start_of_load {
            let checks = checks?;
            let deadline = checks + within;
            return Some(Terms { calm_since: checks, deadline, within, tries_from: checks, end: Some(checks) });
        }

        // A test that still hangs on a connection of the outage keeps the next pass from beginning.
        let passes = self.all.borrow();
        let last_early = passes.iter().rfind(|pass| pass.results.began < calm_since);
        let free_since = last_early.map_or(calm_since, |pass| pass.results.ended.max(calm_since));

        // A try before the deployment is ready mostly fails, so the tries wait for the checks while time is ample.
        let halfway = free_since + within / 2;
        Some(Terms {
            calm_since,
            deadline: free_since + within,
            within,
            tries_from: checks.map_or(halfway, |checks| checks.min(halfway)),
            end: checks.map(|checks| checks.max(calm_since + END_AFTER_FAULTS)),
        })
    }
}

impl Tests {
    /// Looks at the passes now, and then after each slice until the verdict.
    pub(super) fn keep_running(self: Rc<Self>, sim: &Sim) {
        self.advance(sim);
        if self.passes.get().is_some_and(|passes| passes.verdict.get().is_none()) {
            sim.after(SLICE, |sim| self.keep_running(sim));
        }
    }

    /// An aimed pass begins between two slices.
    pub(super) fn advance_at(self: Rc<Self>, sim: &Sim, time: Duration) {
        sim.after(time.saturating_sub(sim.now()), move |sim| self.advance(sim));
    }

    fn advance(&self, sim: &Sim) {
        let Some(passes) = self.passes.get().filter(|passes| passes.verdict.get().is_none()) else { return };
        let now = sim.now();

        if let Some(running) = passes.running.take() {
            let Some(results) = self.command.results_of(sim, &running) else {
                passes.running.replace(Some(running));
                return;
            };
            let pass = self.pass_of(sim, results);
            passes.all.borrow_mut().push(pass);
            self.watch_copies(&passes.all.borrow());
        }

        let is_scheduled = match &passes.course {
            Course::Own { schedule, end_of_load, .. } => {
                let is_regular = now < end_of_load.get() && schedule.borrow().is_due(now);
                is_regular || self.is_timed_pass_due(&passes.all.borrow(), now)
            }
            Course::OfControl(control) => {
                let next = control.repetitions.get(passes.all.borrow().len());
                if let Some(next) = next {
                    if now >= passes.start_of_load + next.start {
                        self.begin(sim, passes, Start::Copy, Some(next.interruptions(&self.baseline.borrow())));
                    }
                    return;
                }
                false
            }
        };

        let terms = passes.terms(self.within, now);
        let standing = terms.map(|terms| Standing::of(&passes.all.borrow(), &terms, self.stage.most_replicas()));

        // Only a fresh start can fail for good.
        let start = if terms.is_some_and(|terms| now >= terms.deadline) { Start::Fresh } else { Start::Copy };
        match standing {
            Some(Standing::Open(due)) if now >= due => self.begin(sim, passes, start, None),
            Some(Standing::Last(Some(due))) if now >= due => self.begin(sim, passes, Start::Fresh, None),
            _ if is_scheduled => self.begin(sim, passes, start, None),
            // Until the checks, a later fault may begin the count again.
            Some(Standing::Recovered | Standing::Late(_)) if passes.start_of_checks.get().is_some() => {
                passes.verdict.set(standing.zip(terms));
            }
            _ => {}
        }
    }

    fn begin(&self, sim: &Sim, passes: &Passes, start: Start, interruptions: Option<Interruptions>) {
        if let Course::Own { schedule, .. } = &passes.course {
            schedule.borrow_mut().note_start(sim.now());
        }

        match self.command.start(sim, start, self.time_limit.get(), interruptions) {
            Some(running) => _ = passes.running.replace(Some(running)),
            None => {
                let pass = self.pass_of(sim, Results { began: sim.now(), ended: sim.now(), ..Results::default() });
                passes.all.borrow_mut().push(pass);
            }
        }
    }

    /// Whether it has its verdict, or is a control that needs none and has repeated its passes.
    pub(super) fn has_ended(passes: &Passes) -> bool {
        match &passes.course {
            Course::OfControl(Control { repetitions, judged: None }) => passes.all.borrow().len() >= repetitions.len(),
            _ => passes.verdict.get().is_some(),
        }
    }

    fn pass_of(&self, sim: &Sim, results: Results) -> Pass {
        let faults = self.reporter.past_faults();
        let end_of_faults = faults.iter().map(|fault| fault.until.elapsed()).max().unwrap_or_default();
        let mut pass = Pass { failures: self.baseline.borrow().failures_in(&results), results, ..Pass::default() };

        for host in self.own_hosts(sim) {
            let mut contacts = kernel(sim).contacts_of(sim.machine(&host).0);
            let open = contacts.iter().filter(|contact| contact.is_open()).count();

            contacts.retain(|contact| contact.opened_at <= end_of_faults && contact.has_had_answer());
            let mut failures = contacts.iter().filter_map(|contact| contact.first_failure());
            pass.has_used_up_connection |= failures.any(|time| time >= pass.results.began);

            if contacts.iter().any(|contact| contact.is_open() && contact.first_failure().is_some()) {
                pass.doubtful_connections += open;
            }
        }
        pass
    }
}
