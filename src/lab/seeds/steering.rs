//! What the packages of executables need of a simulation beyond its released methods.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::Duration;

use serde_json::Value;

use super::cause;
use super::session::{Answer, Session};
use crate::base::Seed;
use crate::harness::search::probe::Feedback;
use crate::harness::variation::Branch;
use crate::sim::failure::{FailureKind, KnownBugs};
use crate::sim::gaps::{Gap, Gaps};
use crate::sim::planned::Planned;
use crate::sim::tell::mistake;
use crate::sim::{Reporter, Sim};

/// Steers a session that boots once, and is forked for each run.
pub trait Steering {
    /// As [`Session::new`]. With `gives_feedback`, its answer has feedback for a corpus.
    fn start(
        seed: Seed,
        trace: Option<Box<dyn Write>>,
        has_report: bool,
        gives_feedback: bool,
        show: impl Fn(String) + 'static,
    ) -> Self;

    /// Changes the storms that the seed draws.
    fn vary(&self, variation: Vec<Branch>);

    /// Puts these steps before those of the next storm that the seed draws. `drawn_for` shortens the drawn part.
    fn open_with(&self, steps: &[Value], drawn_for: Option<Duration>);

    /// Sets the rate of the drawn faults, and whether they hit only a minority of the servers.
    fn limit_storm(&self, faults_per_minute: Option<u32>, spares_majority: bool);

    /// Makes this run one of the attempts to repeat a failure on ext4, which are counted from 1. Call it before [`Session::reseed`].
    fn attempt_on_ext4(&self, attempt: u64);

    /// From now on, the failures with these signatures are counted, and the run goes on.
    fn tolerate(&self, signatures: BTreeSet<String>);
}

impl Steering for Session {
    fn start(
        seed: Seed,
        trace: Option<Box<dyn Write>>,
        has_report: bool,
        gives_feedback: bool,
        show: impl Fn(String) + 'static,
    ) -> Self {
        Self::varied(seed, trace, has_report, gives_feedback.then(Vec::new), show)
    }

    fn vary(&self, variation: Vec<Branch>) {
        self.sim.storms.borrow_mut().variation = variation;
    }

    fn open_with(&self, steps: &[Value], drawn_for: Option<Duration>) {
        let read = |step: &Value| Planned::try_from(step.clone()).unwrap_or_else(|why| mistake(&why));

        let mut storms = self.sim.storms.borrow_mut();
        storms.opening = steps.iter().map(read).collect();
        storms.drawn_for = drawn_for;
    }

    fn limit_storm(&self, faults_per_minute: Option<u32>, spares_majority: bool) {
        let mut storms = self.sim.storms.borrow_mut();
        storms.faults_per_minute = faults_per_minute;
        storms.spares_majority = spares_majority;
    }

    fn attempt_on_ext4(&self, attempt: u64) {
        self.sim.lab().disks.attempt_on_ext4(attempt);
    }

    fn tolerate(&self, signatures: BTreeSet<String>) {
        let signature_of: fn(&Sim, _, &str) -> String = cause::signature;
        self.sim.known.replace(Some(KnownBugs { signatures, signature_of, seen: BTreeMap::new() }));
    }
}

/// As [`read_step`](super::session::read_step), also for the steps of a cluster. Those name pods, nodes or sets.
///
/// # Errors
/// Why it is no step.
pub fn read_any_step(step: &Value) -> Result<(String, Vec<String>), String> {
    let step = Planned::try_from(step.clone())?;
    Ok((super::plan::line(&step), targets_of(step)))
}

fn targets_of(mut step: Planned) -> Vec<String> {
    if let Planned::Moment(moment) = step {
        return [moment.on, moment.then.map(|fault| targets_of(*fault)).unwrap_or_default()].concat();
    }

    let peer = step.hosts_mut().1.cloned();
    step.target().cloned().into_iter().chain(peer).collect()
}

/// The rest of an [`Answer`].
pub trait Findings {
    /// Why the run has ended, if it has failed or shows nothing.
    fn failure_kind(&self) -> Option<FailureKind>;

    /// How often each known bug came.
    fn known(&self) -> &BTreeMap<String, u64>;

    /// The steps of its plan that never came, each with the reason.
    fn missed_steps(&self) -> &[String];

    /// The calls that the kernel did not carry out as Linux does.
    fn gaps(&self) -> &Gaps;

    /// Whether a power loss under `posix` met unsynced changes.
    fn has_used_posix(&self) -> bool;

    /// Takes its feedback for a corpus.
    fn take_feedback(&mut self) -> Option<Feedback>;
}

impl Findings for Answer {
    fn gaps(&self) -> &Gaps {
        &self.gaps
    }

    fn has_used_posix(&self) -> bool {
        self.has_used_posix
    }

    fn failure_kind(&self) -> Option<FailureKind> {
        self.kind
    }

    fn known(&self) -> &BTreeMap<String, u64> {
        &self.known
    }

    fn missed_steps(&self) -> &[String] {
        &self.missed_steps
    }

    fn take_feedback(&mut self) -> Option<Feedback> {
        self.feedback.take()
    }
}

/// The rest of a [`Reporter`].
pub trait Reporting {
    /// Ends the test as one that shows nothing, for a reason of this kind.
    fn void(&self, kind: FailureKind, why: String);

    /// Whether a fault waits for a line of the trace. A process then yields after each line of its output.
    fn is_watching(&self) -> bool;

    /// Whether this run cuts any spin loop.
    fn has_cuts(&self) -> bool;

    /// Lists a call in the result.
    fn note_gap(&self, gap: Gap, call: String);
}

impl Reporting for Reporter {
    fn void(&self, kind: FailureKind, why: String) {
        self.end_as_void(kind, why);
    }

    fn is_watching(&self) -> bool {
        self.has_moments()
    }

    fn has_cuts(&self) -> bool {
        self.any_cut()
    }

    fn note_gap(&self, gap: Gap, call: String) {
        self.add_gap(gap, call);
    }
}
