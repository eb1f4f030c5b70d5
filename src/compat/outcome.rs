//! The released [`Outcome`], whose violations are the released ones.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::convert_all;
use super::scenario::Scenario;
use super::violation::Violation;
use crate::base::{Seed, SimTime};
use crate::cache::oracle::{Coverage, FaultEffect, OracleReport, Verdict};
use crate::cache::outcome::{self as own, Escapes, Failover, PhaseTime, Screen, Table};
use crate::cache::scenario::ExpectedVerdict;
use crate::trace::Digest;
use crate::world::engine::EngineKind;

/// One run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// Name of the scenario.
    pub scenario: String,
    /// Path of its file, as the user gave it.
    pub path: String,
    /// Seed.
    pub seed: Seed,
    /// Simulation engine.
    pub engine: EngineKind,
    /// The planted bug that the command line enabled.
    pub plant: Option<String>,
    /// The actual verdict.
    pub verdict: Verdict,
    /// The verdict that the scenario declares.
    pub expected: ExpectedVerdict,
    /// Violations, most severe first, deduplicated by cause.
    pub violations: Vec<Violation>,
    /// Occurrences of each violation; a missing entry means one.
    pub violation_counts: Vec<u64>,
    /// Time of each violation's first occurrence. Empty if the run did not finish.
    pub violation_times: Vec<SimTime>,
    /// What each oracle checked.
    pub oracles: Vec<OracleReport>,
    /// Skipped checks with their reasons, and data lost by design.
    pub coverage: Coverage,
    /// Additional remarks for the report.
    pub notes: Vec<String>,
    /// Phases that were reached, in order.
    pub phases: Vec<PhaseTime>,
    /// Changes of leader that faults caused.
    pub failovers: Vec<Failover>,
    /// Output of the `run` steps, in order.
    pub screens: Vec<Screen>,
    /// The effect of each fault.
    pub faults: Vec<FaultEffect>,
    /// Named counts, such as `operations.acked` or `blocks.read`.
    pub counters: BTreeMap<String, u64>,
    /// Hit counts of coverage markers: see [`crate::base::points`].
    pub reached: BTreeMap<String, u64>,
    /// The cluster at the end.
    pub tables: Vec<Table>,
    /// Intercepted calls to the system's RNG and clocks.
    pub escapes: Escapes,
    /// Events of the trace.
    pub events: u64,
    /// Simulated time at the end.
    pub ended: SimTime,
    /// Hash of names, kinds and lengths in the final tree; none if there was no final scan.
    pub final_state: Option<Digest>,
    /// Hash of the whole trace.
    pub trace_hash: Digest,
}

impl Outcome {
    /// An outcome in which nothing has happened yet.
    pub fn new(scenario: &Scenario, seed: Seed) -> Self {
        own::Outcome::new(&scenario.own(), seed).into()
    }

    pub(super) fn own(&self) -> own::Outcome {
        self.clone().into()
    }

    /// Each violation with its number of occurrences.
    pub fn found(&self) -> impl Iterator<Item = (&Violation, u64)> {
        let counts = self.violation_counts.iter().copied().chain(std::iter::repeat(1));
        self.violations.iter().zip(counts)
    }

    /// Whether it ended as the scenario says it must.
    pub fn as_declared(&self) -> bool {
        self.own().as_declared()
    }

    /// The command that reproduces this run; `program` is the name this binary was invoked by.
    pub fn reproduce(&self, program: &str) -> String {
        self.own().reproduce(program)
    }
}

impl From<own::Outcome> for Outcome {
    fn from(outcome: own::Outcome) -> Self {
        Self {
            scenario: outcome.scenario,
            path: outcome.path,
            seed: outcome.seed,
            engine: outcome.engine,
            plant: outcome.plant,
            verdict: outcome.verdict,
            expected: outcome.expected,
            violations: convert_all(outcome.violations),
            violation_counts: outcome.violation_counts,
            violation_times: outcome.violation_times,
            oracles: outcome.oracles,
            coverage: outcome.coverage,
            notes: outcome.notes,
            phases: outcome.phases,
            failovers: outcome.failovers,
            screens: outcome.screens,
            faults: outcome.faults,
            counters: outcome.counters,
            reached: outcome.reached,
            tables: outcome.tables,
            escapes: outcome.escapes,
            events: outcome.events,
            ended: outcome.ended,
            final_state: outcome.final_state,
            trace_hash: outcome.trace_hash,
        }
    }
}

impl From<Outcome> for own::Outcome {
    fn from(outcome: Outcome) -> Self {
        Self {
            scenario: outcome.scenario,
            path: outcome.path,
            seed: outcome.seed,
            engine: outcome.engine,
            plant: outcome.plant,
            verdict: outcome.verdict,
            expected: outcome.expected,
            violations: convert_all(outcome.violations),
            violation_counts: outcome.violation_counts,
            violation_times: outcome.violation_times,
            oracles: outcome.oracles,
            coverage: outcome.coverage,
            notes: outcome.notes,
            phases: outcome.phases,
            failovers: outcome.failovers,
            screens: outcome.screens,
            faults: outcome.faults,
            counters: outcome.counters,
            reached: outcome.reached,
            tables: outcome.tables,
            escapes: outcome.escapes,
            events: outcome.events,
            ended: outcome.ended,
            final_state: outcome.final_state,
            trace_hash: outcome.trace_hash,
            upstream: None,
        }
    }
}

impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.own().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Outcome {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        own::Outcome::deserialize(deserializer).map(Self::from)
    }
}
