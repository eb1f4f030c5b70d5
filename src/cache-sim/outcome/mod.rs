//! The result of one run, from which reports, snapshots and sweeps are built.
//!
//! A child process passes it to its parent as JSON. It does not depend on the machine: the same scenario and seed give
//! the same outcome, byte for byte.

pub mod record;
pub mod compare;
pub mod outage;
pub(crate) mod pairs;
pub(crate) mod placement;
pub mod progress;
pub mod redact;
pub mod signature;
pub mod totals;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_planted::thresholds::Threshold;

use crate::base::{Seed, SimTime};
pub use crate::driver::shell_word;
use crate::oracle::{Coverage, FaultEffect, OracleReport, Verdict, Violation};
use crate::scenario::{ExpectedVerdict, Scenario};
use crate::trace::Digest;
use crate::world::engine::EngineKind;

/// One run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    /// Name of the scenario.
    pub scenario: String,
    /// Path of its file, as the user gave it.
    pub path: String,
    /// Seed.
    pub seed: Seed,
    /// Simulation engine.
    #[serde(default)]
    pub engine: EngineKind,
    /// The planted bug that the command line enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plant: Option<String>,
    /// The actual verdict.
    #[serde(with = "crate::oracle::verdict")]
    pub verdict: Verdict,
    /// The verdict that the scenario declares.
    pub expected: ExpectedVerdict,
    /// Violations, most severe first, deduplicated by cause.
    pub violations: Vec<Violation>,
    /// Occurrences of each violation; a missing entry means one.
    #[serde(default)]
    pub violation_counts: Vec<u64>,
    /// Time of each violation's first occurrence. Empty if the run did not finish.
    #[serde(default)]
    pub violation_times: Vec<SimTime>,
    /// What each oracle checked.
    pub oracles: Vec<OracleReport>,
    /// Skipped checks with their reasons, and data lost by design.
    #[serde(default)]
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
    /// Hit counts of coverage markers: see [`stormglass_planted::points`].
    #[serde(default)]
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
    #[serde(default)]
    pub final_state: Option<Digest>,
    /// Hash of the whole trace.
    pub trace_hash: Digest,
    /// The directory of the real Alluxio that it ran on.
    #[serde(skip)]
    pub upstream: Option<String>,
}

/// The phases of a run, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The cluster forms.
    Boot,
    /// The workload runs and faults are injected.
    Safety,
    /// All faults are removed, stopped hosts are started.
    Heal,
    /// The cluster recovers.
    Converge,
    /// The cluster serves requests again.
    Serve,
    /// The workload stops and the final checks run.
    Settle,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Boot => "boot",
            Self::Safety => "safety",
            Self::Heal => "heal",
            Self::Converge => "converge",
            Self::Serve => "serve",
            Self::Settle => "settle",
        })
    }
}

/// When a phase began and ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhaseTime {
    /// The phase.
    pub phase: Phase,
    /// Start time.
    pub from: SimTime,
    /// End time.
    pub until: SimTime,
}

/// One change of leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failover {
    /// The fault that took the leader away, in the scenario's words.
    pub fault: String,
    /// The previous leader.
    pub old_leader: String,
    /// When the fault hit.
    pub killed_at: SimTime,
    /// The new leader; `None` if none was elected before the run ended.
    pub new_leader: Option<String>,
    /// When the new leader was elected.
    pub new_leader_at: Option<SimTime>,
    /// When a client's change was acknowledged again.
    pub serving_at: Option<SimTime>,
}

/// The output of one command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Screen {
    /// Name of the step, or the command.
    pub name: String,
    /// The command line.
    pub command: String,
    /// Host on which it ran.
    pub host: String,
    /// Start time.
    pub at: SimTime,
    /// How long it took.
    pub took: std::time::Duration,
    /// Exit status.
    pub status: u8,
    /// What it printed.
    pub text: String,
}

/// A small table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// What it shows.
    pub title: String,
    /// Names of the columns.
    pub columns: Vec<String>,
    /// Rows, each as long as `columns`.
    pub rows: Vec<Vec<String>>,
}

/// Calls to the system's RNG and clocks that the simulator intercepted.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Escapes {
    /// Calls of `getrandom`.
    pub getrandom: u64,
    /// Calls of `clock_gettime`.
    pub clock: u64,
}

impl Outcome {
    /// An outcome in which nothing has happened yet.
    pub fn new(scenario: &Scenario, seed: Seed) -> Self {
        Self {
            scenario: scenario.spec.name.clone(),
            path: scenario.path.clone(),
            seed,
            engine: EngineKind::default(),
            plant: None,
            verdict: Verdict::Vacuous,
            expected: scenario.spec.verdict.clone(),
            violations: Vec::new(),
            violation_counts: Vec::new(),
            violation_times: Vec::new(),
            oracles: Vec::new(),
            coverage: Coverage::default(),
            notes: scenario.notes.clone(),
            phases: Vec::new(),
            failovers: Vec::new(),
            screens: Vec::new(),
            faults: Vec::new(),
            counters: BTreeMap::new(),
            reached: BTreeMap::new(),
            tables: Vec::new(),
            escapes: Escapes::default(),
            events: 0,
            ended: SimTime::ZERO,
            final_state: None,
            trace_hash: Digest::default(),
            upstream: scenario.upstream.clone(),
        }
    }

    /// Each violation with its number of occurrences.
    pub fn found(&self) -> impl Iterator<Item = (&Violation, u64)> {
        self.violations.iter().zip(self.violation_counts.iter().copied().chain(std::iter::repeat(1)))
    }

    /// Whether it ended as the scenario says it must.
    pub fn as_declared(&self) -> bool {
        match &self.expected {
            ExpectedVerdict::Pass => self.verdict == Verdict::Pass,
            ExpectedVerdict::Unavailable => self.verdict == Verdict::ExpectedUnavailability,
            ExpectedVerdict::ByBudget => self.verdict.is_good() || self.verdict == Verdict::DataLoss,
            ExpectedVerdict::DataLoss => self.verdict == Verdict::DataLoss,
            ExpectedVerdict::Violation(names) => {
                let lost = |name: &str| {
                    self.verdict == Verdict::DataLoss && self.coverage.losses.iter().any(|loss| loss.is_called(name))
                };
                names.iter().any(|name| lost(name) || self.violations.iter().any(|found| found.is_called(name)))
            }
        }
    }

    /// The exit code of a single run. An outage or a loss that the scenario declares is a success, and a violation never is.
    pub fn exit_code(&self) -> u8 {
        let declares_its_ending = matches!(self.expected, ExpectedVerdict::Unavailable | ExpectedVerdict::DataLoss);
        if declares_its_ending && self.as_declared() { 0 } else { self.verdict.exit_code() }
    }

    /// The command that reproduces this run; `program` is the name this binary was invoked by.
    pub fn reproduce(&self, program: &str) -> String {
        let engine = match self.engine {
            EngineKind::Glass => String::new(),
            other => format!(" --engine {other}"),
        };
        let plant = self.plant.as_ref().map(|bug| format!(" --plant {}", shell_word(bug))).unwrap_or_default();
        let (program, path) = (shell_word(program), shell_word(&self.path));
        format!("{program} run {path} --seed {}{engine}{plant}{}", self.seed, upstream_flag(self.upstream.as_deref()))
    }
}

/// `--upstream DIR` as the end of a shell command; empty if our own cache runs.
pub fn upstream_flag(directory: Option<&str>) -> String {
    directory.map(|directory| format!(" --upstream {}", shell_word(directory))).unwrap_or_default()
}

/// The coverage marker in [`Outcome::reached`] that counts the crossings of a size threshold.
pub(crate) fn crossing(threshold: Threshold) -> String {
    format!("threshold {} is crossed", threshold.name())
}

/// What a stuck component waits for. An outcome keeps it among its tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stuck {
    pub who: String,
    pub what: String,
    pub since: SimTime,
    pub seen: String,
}

impl Stuck {
    pub(crate) const TITLE: &str = "stuck";

    pub fn table(self) -> Table {
        let columns = ["COMPONENT", "WAITS FOR", "SINCE NS", "SEEN"].map(str::to_owned).into();
        Table {
            title: Self::TITLE.into(),
            columns,
            rows: vec![vec![self.who, self.what, self.since.0.to_string(), self.seen]],
        }
    }

    pub fn of(outcome: &Outcome) -> Option<Self> {
        let row = outcome.tables.iter().find(|table| table.title == Self::TITLE)?.rows.first()?;
        let [who, what, since, seen] = row.clone().try_into().ok()?;
        Some(Self { who, what, since: SimTime(since.parse().ok()?), seen })
    }
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} waits for {} since {:.3} s: {}", self.who, self.what, self.since, self.seen)
    }
}

/// The title of the table of faults that belongs to the first violation.
pub(crate) const TOUCHED: &str = "faults on what is lost or stuck";

/// The title of the table with the path of a lost write. It has one sentence in each row.
pub(crate) const LOST_PATH: &str = "how it came about";

impl Outcome {
    /// The path of its first lost write, in sentences.
    pub(crate) fn lost_path(&self) -> Vec<String> {
        let tables = self.tables.iter().filter(|table| table.title == LOST_PATH);
        tables.flat_map(|table| table.rows.concat()).collect()
    }
}

/// The counter of a run with several masters: how often another one took over before the heal.
pub(crate) const LEADER_CHANGES: &str = "raft.leader_changes";
/// The counter of a storm that ends with a dataset: 1 if every status field was compared at the end, else 0.
pub(crate) const STATUS_COMPARED: &str = "status.compared";

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A run as one could have ended, for tests of reports.
    pub(crate) fn sample() -> Outcome {
        let phase =
            |phase, from, until| PhaseTime { phase, from: SimTime::from_secs(from), until: SimTime::from_secs(until) };
        Outcome {
            scenario: "story".into(),
            path: "a b/story.yaml".into(),
            seed: Seed(7),
            engine: EngineKind::Glass,
            plant: None,
            verdict: Verdict::Pass,
            expected: ExpectedVerdict::Pass,
            violations: Vec::new(),
            violation_counts: Vec::new(),
            violation_times: Vec::new(),
            oracles: vec![OracleReport {
                id: "S1".into(),
                promise: "linearizable".into(),
                checks: 1200,
                violations: 0,
            }],
            coverage: Coverage::default(),
            notes: vec!["a note".into()],
            phases: vec![phase(Phase::Boot, 0, 12), phase(Phase::Safety, 12, 90)],
            failovers: vec![Failover {
                fault: "kill leader".into(),
                old_leader: "hbase-master-0".into(),
                killed_at: SimTime::from_secs(32),
                new_leader: Some("hbase-master-2".into()),
                new_leader_at: Some(SimTime::from_millis(45_500)),
                serving_at: Some(SimTime::from_millis(46_750)),
            }],
            screens: vec![Screen {
                name: "before".into(),
                command: "goosefs fs masterInfo".into(),
                host: "hbase-master-0".into(),
                at: SimTime::from_secs(31),
                took: std::time::Duration::from_millis(3),
                status: 0,
                text: "current leader master: hbase-master-0:26000\nAll masters: [hbase-master-0:26000]\n".into(),
            }],
            faults: vec![FaultEffect {
                fault: "kill leader".into(),
                kind: "kill".into(),
                at: SimTime::from_secs(32),
                counted: "processes killed".into(),
                effects: 1,
                skipped: None,
            }],
            counters: BTreeMap::from([("operations.acked".into(), 321)]),
            reached: BTreeMap::from([("a journal ends in a torn frame".into(), 2)]),
            tables: vec![Table {
                title: "hosts".into(),
                columns: vec!["NAME".into(), "ROLE".into()],
                rows: vec![vec!["hbase-master-2".into(), "leader".into()]],
            }],
            escapes: Escapes { getrandom: 2, clock: 0 },
            events: 123_456,
            ended: SimTime::from_secs(130),
            final_state: Some(Digest(41)),
            trace_hash: Digest(42),
            upstream: None,
        }
    }

    #[test]
    fn an_outcome_survives_json() {
        let json = serde_json::to_string(&sample()).expect("JSON");
        let again: Outcome = serde_json::from_str(&json).expect("JSON");
        assert_eq!(serde_json::to_string(&again).expect("JSON"), json);
    }

    #[test]
    fn a_declared_violation_must_be_among_those_found() {
        let expected = ExpectedVerdict::Violation(vec!["StaleRead".into(), "Crashed".into()]);
        let mut outcome = Outcome { expected, verdict: Verdict::Crash, ..sample() };
        assert!(!outcome.as_declared());
        outcome.violations.push(Violation::Crashed { message: "x".into() });
        assert!(outcome.as_declared());
    }

    #[test]
    fn odd_paths_are_quoted_for_the_shell() {
        for (word, want) in [
            ("scenarios/a.yaml", "scenarios/a.yaml"),
            ("a b", "'a b'"),
            ("", "''"),
            ("it's", r"'it'\''s'"),
            ("\x1b[2J'\u{9b}", r"$'\033[2J\'\302\233'"),
        ] {
            assert_eq!(shell_word(word), want);
        }
    }
}
