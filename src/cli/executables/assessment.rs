//! The assessment of an application or of a file system, in each format.

use std::time::Duration;

use serde::Serialize;
use stormglass_cache_sim::outcome::Table;
use stormglass_cache_sim::report::assess::{Section, html_sections, html_table, seconds, text_section};
use stormglass_cache_sim::report::table::render;
use stormglass_cache_sim::report::{Paint, assess_page, ci};
use stormglass_programs::{ASSESSED, OF_FILE_SYSTEM, Outcome, Verdict};

use super::stall_table::{self, Figures};

const TITLE: &str = "how long after each failure the tests passed again";

/// What is assessed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    Application,
    FileSystem,
}

impl Subject {
    /// Its failures, each with what happens.
    pub const fn failures(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Application => &ASSESSED,
            Self::FileSystem => &OF_FILE_SYSTEM,
        }
    }

    pub const fn in_words(self) -> &'static str {
        match self {
            Self::Application => "an application",
            Self::FileSystem => "a file system",
        }
    }
}

/// What fails the command, beside a run that fails.
#[derive(Clone, Copy)]
pub struct Limits {
    pub max_outage: Option<Duration>,
    pub allows_loss: bool,
}

/// What one failure of one dependency has done.
#[derive(Serialize)]
#[serde(tag = "effect", rename_all = "snake_case")]
pub enum Effect {
    NotRun {
        why: String,
    },
    /// `is_after_failover` says that the time counts from the crash of a primary which has stayed down.
    Recovered {
        outage_ms: u64,
        is_after_failover: bool,
        has_failed_test: bool,
        /// Whether data is gone that the scenario accepts to lose.
        has_lost_data: bool,
    },
    /// A file system has served again. `loss` says what is gone.
    Served {
        outage_ms: u64,
        loss: Option<String>,
    },
    Failed {
        verdict: Verdict,
        message: String,
        /// The service whose restart has ended the failure.
        cured_by: Option<String>,
        /// Whether only a dependency has failed. As in a hunt, that fails no command.
        of_dependency: bool,
    },
}

impl Effect {
    /// Every part of a file system is under test, and each failure that runs on it must have an effect.
    pub fn on_file_system(outcome: &Outcome) -> Self {
        let failed = |verdict, message| Self::Failed { verdict, message, cured_by: None, of_dependency: false };
        let [reads, writes] = outcome.traffic();
        let outage_ms = reads.longest_stall.max(writes.longest_stall).as_millis() as u64;

        match outcome.verdict {
            Verdict::Pass if !outcome.has_had_fault() => failed(Verdict::Vacuous, outcome.why_without_fault()),
            Verdict::Pass => Self::Served { outage_ms, loss: None },
            Verdict::DataLoss => Self::Served { outage_ms, loss: Some(outcome.message.clone()) },
            verdict => failed(verdict, outcome.message.clone()),
        }
    }

    pub fn on_application(outcome: &Outcome) -> Self {
        match outcome.outage_of_tests {
            _ if outcome.verdict == Verdict::Pass && !outcome.has_had_fault() => {
                Self::NotRun { why: "it met no request, connection or server".into() }
            }
            // A restore is meant to lose data.
            Some(outage) if outcome.verdict == Verdict::Pass || outcome.has_only_accepted_loss() => Self::Recovered {
                outage_ms: outage.time.as_millis() as u64,
                is_after_failover: outage.is_of_failover,
                has_failed_test: outage.is_noticed,
                has_lost_data: outcome.verdict == Verdict::DataLoss,
            },
            _ => Self::Failed {
                verdict: outcome.verdict.max(Verdict::Vacuous),
                message: outcome.message.clone(),
                cured_by: outcome.cured_by.clone(),
                of_dependency: outcome.is_of_dependency,
            },
        }
    }

    /// Whether the tests may have missed the failure.
    pub const fn is_unnoticed(&self) -> bool {
        matches!(self, Self::NotRun { .. } | Self::Recovered { has_failed_test: false, .. })
    }

    /// The worst of the runs of one cell. It shows a loss of any of them, also if another one had the longest outage.
    pub fn worst<Run>(runs: Vec<(Self, Run)>) -> Option<(Self, Run)> {
        let has_any_lost_data =
            runs.iter().any(|(effect, _)| matches!(effect, Self::Recovered { has_lost_data: true, .. }));
        let stalls = runs.iter().filter_map(|(effect, _)| match effect {
            Self::Served { outage_ms, .. } => Some(*outage_ms),
            _ => None,
        });
        let longest_stall = stalls.max().unwrap_or_default();
        let mut worst = runs.into_iter().max_by_key(|(effect, _)| effect.severity())?;

        match &mut worst.0 {
            Self::Recovered { has_lost_data, .. } => *has_lost_data = has_any_lost_data,
            Self::Served { outage_ms, .. } => *outage_ms = longest_stall,
            Self::NotRun { .. } | Self::Failed { .. } => {}
        }
        Some(worst)
    }

    /// It orders the runs of one cell.
    fn severity(&self) -> (bool, Option<Verdict>, u64) {
        match self {
            Self::NotRun { .. } => (false, None, 0),
            Self::Recovered { outage_ms, .. } => (false, Some(Verdict::Pass), *outage_ms),
            Self::Served { outage_ms, loss: None } => (false, Some(Verdict::Pass), *outage_ms),
            Self::Served { outage_ms, .. } => (false, Some(Verdict::DataLoss), *outage_ms),
            Self::Failed { verdict, of_dependency, .. } => (!of_dependency, Some(*verdict), 0),
        }
    }

    pub fn in_brief(&self) -> String {
        match self {
            Self::NotRun { .. } => "-".into(),
            Self::Recovered { outage_ms, is_after_failover, has_failed_test, has_lost_data } => {
                let remark = match (has_failed_test, is_after_failover) {
                    (false, _) => ", no test failed",
                    (true, true) => " after the crash",
                    (true, false) => "",
                };
                let loss = if *has_lost_data { ", data lost" } else { "" };
                format!("{}{remark}{loss}", seconds(*outage_ms))
            }
            Self::Served { outage_ms, loss } => {
                format!("{}{}", seconds(*outage_ms), if loss.is_some() { ", data lost" } else { "" })
            }
            Self::Failed { of_dependency: true, .. } => "a dependency fails".into(),
            Self::Failed { verdict: Verdict::LivenessViolation, cured_by, .. } => match cured_by {
                Some(service) => format!("broken until {service} restarts"),
                None => "broken".into(),
            },
            Self::Failed { verdict, .. } => verdict.to_string(),
        }
    }
}

#[derive(Serialize)]
pub struct Cell {
    pub failure: String,
    #[serde(rename = "dependency")]
    pub of: String,
    #[serde(flatten)]
    pub effect: Effect,
    /// Of a file system.
    #[serde(flatten)]
    pub figures: Option<Figures>,
    pub replay: Option<String>,
}

#[derive(Serialize)]
struct Configuration {
    scenario: String,
    cells: Vec<Cell>,
}

#[derive(Serialize)]
pub struct Assessment {
    /// Only the first one can fail the command.
    configurations: Vec<Configuration>,
    #[serde(skip)]
    subject: Subject,
    #[serde(skip)]
    limits: Limits,
}

impl Assessment {
    pub const fn new(subject: Subject, limits: Limits) -> Self {
        Self { configurations: Vec::new(), subject, limits }
    }

    pub fn add(&mut self, scenario: &str, cells: Vec<Cell>) {
        self.configurations.push(Configuration { scenario: scenario.into(), cells });
    }

    /// Each with the name of its column, and with whether it can fail the command.
    fn cells(&self) -> Vec<(&Cell, String, bool)> {
        let labels = if self.configurations.len() > 1 { [" A", " B"] } else { ["", ""] };

        let mut all = Vec::new();
        for (number, configuration) in self.configurations.iter().enumerate() {
            let column = |cell: &Cell| format!("{}{}", cell.of, labels[number]);
            all.extend(configuration.cells.iter().map(|cell| (cell, column(cell), number == 0)));
        }
        all
    }

    /// Why a cell of the first configuration fails the command.
    fn problem_of(&self, cell: &Cell) -> Option<(Verdict, String)> {
        let too_long = |what: &str, outage_ms: u64| {
            let limit = self.limits.max_outage.filter(|limit| Duration::from_millis(outage_ms) > *limit)?;
            Some((Verdict::LivenessViolation, format!("{what} {}; --max-outage is {limit:?}", seconds(outage_ms))))
        };

        match &cell.effect {
            Effect::Failed { verdict, message, of_dependency: false, .. } => Some((*verdict, message.clone())),
            Effect::Recovered { outage_ms, .. } => too_long("the tests passed again after", *outage_ms),
            Effect::Served { outage_ms, loss } => {
                let refused_loss = loss.clone().filter(|_| !self.limits.allows_loss);
                too_long("a client stalled for", *outage_ms).or(refused_loss.map(|loss| (Verdict::DataLoss, loss)))
            }
            _ => None,
        }
    }

    /// It is vacuous unless some failure has shown the application to recover or to fail.
    pub fn verdict(&self) -> Verdict {
        let cells = self.configurations.iter().take(1).flat_map(|first| &first.cells);
        let has_recovered =
            cells.clone().any(|cell| matches!(cell.effect, Effect::Recovered { .. } | Effect::Served { .. }));

        let worst = cells.filter_map(|cell| Some(self.problem_of(cell)?.0)).max();
        worst.unwrap_or(if has_recovered { Verdict::Pass } else { Verdict::Vacuous })
    }

    fn table(&self) -> Table {
        let mut cells = self.cells();
        if self.subject == Subject::FileSystem {
            cells.sort_by_key(|(cell, ..)| OF_FILE_SYSTEM.iter().position(|(name, _)| *name == cell.failure));
            let rows =
                cells.iter().map(|(cell, part, _)| (format!("{} of {part}", cell.failure), cell.figures.as_ref()));
            return stall_table::table(rows.collect());
        }

        let mut columns = vec!["FAILURE".to_owned()];
        for (_, column, _) in &cells {
            if !columns[1..].contains(column) {
                columns.push(column.clone());
            }
        }

        let mut rows = Vec::new();
        for (name, _) in ASSESSED {
            let own = Vec::from_iter(cells.iter().filter(|(cell, ..)| cell.failure == name));
            if !own.is_empty() {
                let texts = own.iter().map(|(cell, ..)| cell.effect.in_brief());
                rows.push([name.to_owned()].into_iter().chain(texts).collect());
            }
        }
        Table { title: TITLE.into(), columns, rows }
    }

    /// What fails comes last.
    fn sections(&self) -> Vec<Section> {
        let mut sections =
            ["configurations", "replay", "not run", "failed"].map(|title| (title.to_owned(), Vec::new()));
        let [configurations, replays, skipped, failed] = sections.each_mut().map(|(_, lines)| lines);

        if let [a, b] = &self.configurations[..] {
            configurations
                .extend([("A", a), ("B", b)].map(|(label, own)| (format!("{label}: {}", own.scenario), None)));
        }

        for (cell, column, can_fail) in self.cells() {
            let name = format!("{} of {column}", cell.failure);
            let first_line = |text: &str| format!("{name}: {}", text.lines().next().unwrap_or_default());
            let about =
                self.subject.failures().iter().find(|(own, _)| *own == cell.failure).map_or("", |(_, about)| about);

            match (&cell.effect, self.problem_of(cell).filter(|_| can_fail)) {
                (_, Some((_, why))) => failed.push((first_line(&why), cell.replay.clone())),
                (Effect::NotRun { why }, _) => skipped.push((first_line(why), None)),
                (Effect::Failed { message, .. } | Effect::Served { loss: Some(message), .. }, _) => {
                    replays.push((first_line(message), cell.replay.clone()))
                }
                (Effect::Recovered { .. } | Effect::Served { .. }, _) => {
                    replays.push((first_line(about), cell.replay.clone()))
                }
            }
        }
        sections.into_iter().filter(|(_, lines)| !lines.is_empty()).collect()
    }

    /// The table comes last, where the terminal stops, but for what fails.
    pub fn text(&self, paint: Paint) -> String {
        let (failed, others): (Vec<Section>, _) = self.sections().into_iter().partition(|(title, _)| title == "failed");
        let listed = |sections: &[Section]| String::from_iter(sections.iter().map(|own| text_section(own, paint)));

        let table = self.table();
        let text =
            format!("{}{}\n{}\n{}", listed(&others), paint.strong(&table.title), render(&table, 0), listed(&failed));
        format!("{}\n", text.trim_end())
    }

    fn html(&self) -> String {
        let mut sections = self.sections();
        sections.reverse();
        format!("<div class=\"wide\">{}</div>\n{}", html_table(&self.table()), html_sections(&sections))
    }

    pub fn markdown(&self) -> String {
        let result = if self.verdict() == Verdict::Pass { "passed" } else { "failed" };
        format!("### stormglass assess: {result}\n\n{}", self.html())
    }

    pub fn page(&self) -> String {
        let title = match self.subject {
            Subject::Application => "Recovery by failure and dependency",
            Subject::FileSystem => "Outages and losses by failure",
        };
        assess_page::document(title, &self.html())
    }

    /// A case for each cell of the first configuration that has judged the application.
    pub fn junit(&self) -> String {
        let mut cases = Vec::new();
        let is_unjudged =
            |cell: &Cell| matches!(cell.effect, Effect::NotRun { .. } | Effect::Failed { of_dependency: true, .. });

        for first in self.configurations.iter().take(1) {
            for cell in first.cells.iter().filter(|cell| !is_unjudged(cell)) {
                let again = cell.replay.clone().unwrap_or_default();
                let failure =
                    self.problem_of(cell).map(|(verdict, text)| ci::Failure { kind: verdict.to_string(), text, again });
                let name = format!("{} of {}", cell.failure, cell.of);
                cases.push(ci::Case { group: first.scenario.clone(), name, failure });
            }
        }
        if self.verdict() == Verdict::Vacuous && cases.iter().all(|case| case.failure.is_none()) {
            let text = format!("no failure has shown whether {} recovers", self.subject.in_words());
            let failure = Some(ci::Failure { kind: Verdict::Vacuous.to_string(), text, again: String::new() });
            cases.push(ci::Case { group: "assess".into(), name: "any failure".into(), failure });
        }
        ci::junit_with_output(&cases, "figures", &self.text(Paint::PLAIN))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_shows_the_longest_outage_and_a_loss_of_another_seed() {
        let recovered = |outage_ms, has_lost_data| Effect::Recovered {
            outage_ms,
            is_after_failover: false,
            has_failed_test: true,
            has_lost_data,
        };

        let (effect, seed) = Effect::worst(vec![(recovered(1000, true), 0), (recovered(9000, false), 1)]).unwrap();
        assert_eq!(effect.in_brief(), "9.0 s, data lost");
        assert_eq!(seed, 1);
    }
}
