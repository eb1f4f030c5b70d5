//! Many seeds of a scenario, on all cores.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_lab::base::visible;
use stormglass_lab::harness::report::hunt::{Learning, Report, Section};
use stormglass_lab::harness::search::failures::{self, Store};
use stormglass_lab::harness::search::hunt::{Hunt, Limits, Log};
use stormglass_lab::harness::search::{child, files};
use stormglass_lab::session::StormTally;

use crate::shrink::{store, write_report};
use crate::{Outcome, Pool, Scenario, Verdict};

/// One run in so many is repeated without a fork, the first among them.
const TWICE: u64 = 50;

pub struct Request<'a> {
    /// The first seed; a random one without it.
    pub base: Option<u64>,
    pub limits: Limits,
    pub jobs: usize,
    /// Where failures are kept.
    pub folder: Option<&'a Path>,
    /// Whether it keeps a log there to resume from, and writes a page.
    pub resumes: bool,
    /// The name of this program, for commands.
    pub program: &'a str,
    pub interrupted: &'a (dyn Fn() -> bool + Sync),
}

/// What identifies a hunt in its log.
#[derive(Clone, Serialize, Deserialize)]
struct Header {
    base: u64,
    /// Of this program, the scenario and its image.
    digest: String,
}

/// One run in the log.
#[derive(Serialize, Deserialize)]
struct Record {
    verdict: Verdict,
    signature: Option<String>,
    storms: StormTally,
    counts: BTreeMap<String, u64>,
    /// Whether each marker was reached.
    markers: BTreeMap<String, bool>,
    warnings: BTreeSet<String>,
}

/// The runs, added up.
#[derive(Default)]
pub struct Hunted {
    pub runs: u64,
    /// By signature: the verdict, and how many runs.
    pub failures: BTreeMap<String, (Verdict, u64)>,
    /// Why it shows less than it should, and with which verdict.
    pub problems: Vec<(Verdict, String)>,
    /// Output that could not be written.
    pub unwritten: Vec<(String, std::io::Error)>,
    storms: StormTally,
    counts: BTreeMap<String, u64>,
    markers: BTreeMap<String, u64>,
    warnings: BTreeSet<String>,
}

impl Hunted {
    fn add(&mut self, record: &Record) {
        self.runs += 1;
        self.storms += record.storms;
        record.counts.iter().for_each(|(what, count)| *self.counts.entry(what.clone()).or_default() += count);
        record
            .markers
            .iter()
            .for_each(|(name, reached)| *self.markers.entry(name.clone()).or_default() += u64::from(*reached));
        self.warnings.extend(record.warnings.iter().cloned());
        record
            .signature
            .iter()
            .for_each(|name| self.failures.entry(name.clone()).or_insert((record.verdict, 0)).1 += 1);
    }

    /// The most severe.
    pub fn verdict(&self) -> Verdict {
        let all = self
            .failures
            .values()
            .map(|(verdict, _)| *verdict)
            .chain(self.problems.iter().map(|(verdict, _)| *verdict));
        all.max().unwrap_or(Verdict::Pass)
    }

    fn headline(&self, scenario: &str) -> String {
        format!("{scenario}: {} runs, {} failed", self.runs, self.failures.values().map(|(_, runs)| runs).sum::<u64>())
    }

    pub fn text(&self, scenario: &str, folder: Option<&Path>, program: &str) -> String {
        let mut text = String::new();
        self.warnings.iter().for_each(|warning| _ = writeln!(text, "warning: {warning}"));
        self.storms.summary().iter().for_each(|summary| _ = writeln!(text, "{summary}"));
        self.counts.iter().for_each(|(what, count)| _ = writeln!(text, "{what}: {count}"));
        self.markers
            .iter()
            .filter(|(_, runs)| **runs == 0)
            .for_each(|(name, _)| _ = writeln!(text, "never reached: {name}"));
        for (signature, (verdict, runs)) in &self.failures {
            let _ = writeln!(text, "{verdict} in {runs} runs: {signature}");
            let own = folder.map(|folder| folder.join(signature)).filter(|own| failures::plan(own).exists());
            own.iter().for_each(|own| {
                _ = writeln!(
                    text,
                    "  {program} run {}\n  {program} shrink {}",
                    failures::plan(own).display(),
                    own.display()
                )
            });
        }
        self.problems.iter().for_each(|(verdict, why)| _ = writeln!(text, "{verdict}: {why}"));
        visible(&format!("{text}{}\n", self.headline(scenario))).into_owned()
    }

    fn page(&self, scenario: &str, folder: &Path) -> std::io::Result<()> {
        let rows = |counts: &BTreeMap<String, u64>| {
            Vec::from_iter(counts.iter().map(|(name, count)| vec![name.clone(), count.to_string()]))
        };
        let sections = vec![
            Section::new("Faults", &["ALL RUNS"], self.storms.summary().map(|summary| vec![summary])),
            Section::new("Counts", &["WHAT", "ALL RUNS"], rows(&self.counts)),
            Section::new("Markers", &["MARKER", "RUNS THAT REACHED IT"], rows(&self.markers)),
        ];
        let failures = self.failures.iter().map(|(signature, (_, runs))| (signature.as_str(), *runs)).collect();
        let problems = self.problems.iter().map(|(_, why)| why.clone()).collect();
        Report { headline: self.headline(scenario), problems, failures, learning: &Learning::default(), sections }
            .write(folder)
    }

    /// Runs that pass prove nothing without faults that act, or without the markers that they must reach.
    fn check_coverage(&mut self, scenario: &Scenario) {
        let always = self.markers.keys().filter(|name| name.starts_with(stormglass_kernel::reports::ALWAYS));
        let missed = scenario
            .must_reach
            .iter()
            .chain(always)
            .filter(|name| self.markers.get(*name).is_none_or(|runs| *runs == 0));
        let missed = missed.map(|name| format!("none of {} runs reached {name:?}", self.runs));
        let idle = (scenario.storm.is_some() && self.storms.effective == 0)
            .then(|| "no fault had an effect; raise `for`, and use the servers meanwhile".into());
        let all: Vec<String> = if self.runs == 0 { vec!["no seed ran".into()] } else { missed.chain(idle).collect() };
        self.problems.extend(all.into_iter().map(|why| (Verdict::Vacuous, why)));
    }
}

fn open_log(
    pool: &Pool,
    request: &Request<'_>,
    folder: &Path,
    base: u64,
    hunted: &mut Hunted,
) -> Result<(Log, u64, BTreeSet<u64>, Duration), String> {
    let identity = [
        serde_json::json!(pool.scenario).to_string(),
        pool.scenario.build_image()?.digest().into(),
        format!("{:?}", request.limits.runs),
    ];
    let header = Header { base, digest: files::own_digest(&identity.map(Vec::from)).to_string() };
    let same = |old: &Header| old.digest == header.digest && request.base.is_none_or(|base| base == old.base);
    let (log, logged) = Log::open::<_, Record>(folder, header.clone(), same)?;
    logged.runs.iter().for_each(|(_, record)| hunted.add(record));
    Ok((log, logged.header.base, logged.runs.iter().map(|(number, _)| *number).collect(), logged.spent))
}

/// `told` gets each outcome as it comes.
pub fn hunt(pool: &Pool, request: &Request<'_>, mut told: impl FnMut(&Outcome)) -> Result<Hunted, String> {
    let (mut hunted, mut base) = (Hunted::default(), request.base.unwrap_or_else(files::fresh_seed));
    let (mut log, mut done, mut spent) = (None, BTreeSet::new(), Duration::ZERO);
    if let Some(folder) = request.folder.filter(|_| request.resumes) {
        let opened = open_log(pool, request, folder, base, &mut hunted)?;
        (log, base, done, spent) = (Some(opened.0), opened.1, opened.2, opened.3);
    }
    let (hunt, mut failures, mut refusal) = (Hunt::new(request.limits, spent), request.folder.map(Store::new), None);
    let refused = AtomicBool::new(false);
    let numbers = hunt
        .numbers()
        .take_while(|_| !refused.load(Relaxed) && !(request.interrupted)())
        .filter(|number| !done.contains(number));
    let run = |(count, number): (u64, u64)| {
        let outcome = pool.branch(base.wrapping_add(number));
        let outcome = if count.is_multiple_of(TWICE) && outcome.verdict == Verdict::Pass {
            pool.confirm(outcome)
        } else {
            outcome
        };
        (outcome.verdict != Verdict::Pass).then(|| hunt.fail());
        refused.fetch_or(outcome.verdict == Verdict::BadInput, Relaxed);
        (number, outcome)
    };
    child::each((0..).zip(numbers), request.jobs, run, |(number, outcome)| {
        if outcome.verdict == Verdict::BadInput {
            refusal.get_or_insert(format!("seed {}: {}", outcome.seed, outcome.message));
            return;
        }
        told(&outcome);
        if let Some(Err(error)) = failures.as_mut().map(|failures| store(failures, &pool.scenario, &outcome)) {
            hunted.unwritten.push((format!("the failure folder of seed {}", outcome.seed), error));
        }
        let (signature, Outcome { verdict, answer, .. }) = (outcome.signature(), outcome);
        let markers = answer.declared.iter().map(|name| (name.clone(), answer.reached.contains_key(name))).collect();
        let record = Record {
            verdict,
            signature,
            storms: answer.storms,
            counts: answer.counts,
            markers,
            warnings: answer.warnings,
        };
        hunted.add(&record);
        if let Some((log, Err(error))) = log.as_ref().map(|log| (log, log.run(number, hunt.spent(), &record))) {
            hunted.unwritten.push((log.path().display().to_string(), error));
        }
    });
    if let Some(why) = refusal {
        return Err(why);
    }
    log.into_iter().filter(|_| !(request.interrupted)()).for_each(Log::end);
    if hunted.failures.is_empty() {
        hunted.check_coverage(&pool.scenario);
    }
    if let Some(folder) = request.folder {
        let folders = hunted
            .failures
            .iter()
            .filter(|(_, (verdict, _))| ![Verdict::OverBudget, Verdict::Nondeterministic].contains(verdict));
        let plans = folders.map(|(signature, _)| failures::plan(&folder.join(signature))).filter(|plan| plan.exists());
        let report = |plan: std::path::PathBuf| write_report(pool, &plan, request.program).err();
        child::each(Vec::from_iter(plans), request.jobs, report, |why| {
            hunted.problems.extend(why.map(|why| (Verdict::Nondeterministic, why)))
        });
        if let Some(Err(error)) = request.resumes.then(|| hunted.page(&pool.scenario.name, folder)) {
            hunted.unwritten.push((folder.join(failures::REPORT).display().to_string(), error));
        }
    }
    Ok(hunted)
}
