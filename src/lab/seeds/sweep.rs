//! A test over many seeds: the runs, their totals, and the failures that they leave.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::call::Call;
use super::copies::Copies;
use super::system::{Test, variation_of};
use super::{Failed, Seeds, command, env, folder, regressions};
use crate::base::Seed;
use crate::driver::{self, Ending, Enumeration, Event, Execution, Hunt, REPEAT_EVERY, SystemKind, SystemUnderTest};
use crate::harness::report::junit;
use crate::harness::search::hunt::Limits;
use crate::harness::search::shard::Shard;
use crate::harness::search::{child, failures, files};
use crate::harness::value::Span;
use crate::harness::wording::counted;
use crate::markers::{DECLARED, declare_text};
use crate::sim::tell::{say, warn};
use crate::summary::{Duties, Length, Replays, Rules, Summary};

/// A test prints at most so many warnings.
const WARNINGS: usize = 10;

/// The markers in this program.
pub(super) fn markers() -> BTreeSet<&'static str> {
    crate::base::lock(&DECLARED).clone()
}

/// A seed whose run shows nothing, and why.
type Void = (u64, String);

/// A failure with its folder.
struct Found {
    signature: String,
    text: String,
    command: String,
}

/// What the runs have come to.
#[derive(Default)]
struct Explored {
    summary: Summary,
    /// By signature: the log of a failure whose folder could not be written.
    unsaved: BTreeMap<String, String>,
    /// By signature: a failure that is not the expected one. The summary does not have it.
    unexpected: BTreeMap<String, String>,
    /// The lowest seed whose run shows nothing.
    void: Option<Void>,
}

pub(super) struct Sweep<'a> {
    seeds: &'a Seeds,
    test: Test<'a>,
    /// The seeds, or none in a hunt, which takes new ones until its time is over.
    range: Option<Range<u64>>,
    limits: Limits,
    folder: PathBuf,
    corpus: Option<PathBuf>,
}

impl<'a> Sweep<'a> {
    /// With an `expected` failure it is not sharded, and ends at the first such failure, even in a hunt.
    pub fn new(seeds: &'a Seeds, name: &'a str, call: &'a Call, expected: Option<&'a str>) -> Self {
        let expects_failure = expected.is_some();
        let time = env::parsed::<Span>("STORMGLASS_FOR").map(Span::get).or(seeds.hunt);
        let shard = env::parsed::<Shard>("STORMGLASS_SHARD").filter(|_| !expects_failure);
        let range = super::chosen().or_else(|| time.is_none().then(|| seeds.range.clone()));
        let runs = range.as_ref().map(|range| range.end.saturating_sub(range.start));
        let failures = (expects_failure || time.is_none()).then_some(1);
        let root = env::text("STORMGLASS_FAILURES").map(PathBuf::from).or_else(|| seeds.failures.clone());
        let own = name.replace("::", ".") + &call.suffix();
        let own: PathBuf = env::text("CARGO_PKG_NAME").into_iter().chain([own]).collect();
        // A test that names its seeds must run them, whatever a nightly job has exported.
        let corpus = env::text("STORMGLASS_CORPUS")
            .filter(|_| time.is_some())
            .map(PathBuf::from)
            .or_else(|| seeds.corpus.clone());
        let mut folder = root.unwrap_or_else(files::tests_folder).join(&own);
        folder.extend(shard.map(Shard::folder));
        let folder = files::absolute(&folder.to_string_lossy()).into();
        let copies = seeds.boot.map(|_| Copies::default());
        Self {
            seeds,
            test: Test { name, call, timeout: seeds.timeout, date: env::date(), expected, copies },
            range,
            limits: Limits { time, runs, failures, shard },
            folder,
            corpus: corpus.map(|root| root.join(own)),
        }
    }

    pub fn run(&self) -> Result<(), Failed> {
        let mut explored = Explored { summary: Summary::new(Rules::PROGRAMS), ..Explored::default() };
        let mut found = Vec::new();

        let result = self.run_plans().and_then(|()| {
            self.explore(&mut explored).map_err(Failed::Void)?;
            found = explored.summary.failures.keys().map(|signature| self.describe(signature, &explored)).collect();
            self.conclude(&mut explored, &found)
        });

        let summary = &mut explored.summary;
        for warning in summary.warnings.iter().take(WARNINGS) {
            warn(&format!("{}: {warning}", self.test.name));
        }
        if self.limits.time.is_some() && summary.runs > 0 {
            if let Err(Failed::Void(why)) = &result {
                summary.add_shortfall(why.clone());
            }

            let page = self.folder.join(failures::REPORT);
            match summary.page(summary.headline(self.test.name), Vec::new()).write(&self.folder) {
                Ok(()) => say(&format!("report: {}", page.display())),
                Err(error) => warn(&format!("cannot write {}: {error}", page.display())),
            }
        }

        match env::text("STORMGLASS_JUNIT") {
            Some(folder) => self.junit(Path::new(&folder), &found, result.as_ref().err()).and(result),
            None => result,
        }
    }

    fn run_plans(&self) -> Result<(), Failed> {
        let Some(folder) = &self.seeds.plans else { return Ok(()) };

        if self.test.expected.is_some() {
            return Err(Failed::Void(
                "the plans of `plans` must pass, so use it with `run`, and not with `catch`".into(),
            ));
        }
        regressions::run(&self.test, folder)
    }

    fn explore(&self, explored: &mut Explored) -> Result<(), String> {
        if let Some(range) = self.range.as_ref().filter(|range| range.is_empty()) {
            return Err(format!("there is no seed in {range:?}"));
        }

        let mut warnings = 0;
        let mut hunted = driver::hunt(&self.test, &self.request(), |event| match event {
            Event::Resumed(runs, _) => {
                for (record, at) in &runs {
                    explored.summary.add(record, *at);
                }
            }
            Event::Ran(finished, record, at) => {
                // Those of executables are known only now.
                for marker in &finished.run.outcome.answer.declared {
                    declare_text(marker);
                }
                if let Some(signature) = &record.signature
                    && !self.test.is_failure(&finished.run.outcome)
                {
                    let message = record.lead.iter().flat_map(|lead| lead.message.first()).next();
                    let line = format!("seed {}: {}", finished.input.seed, message.unwrap_or(signature));
                    explored.unexpected.entry(signature.clone()).or_insert(line);
                    return;
                }
                if let Some((signature, (_, error))) = record.signature.as_ref().zip(finished.unsaved) {
                    let log = finished.run.outcome.log;
                    let text =
                        format!("seed {} fails:\n\n{log}\n{}", finished.input.seed, self.unwritten(signature, &error));
                    explored.unsaved.insert(signature.clone(), text);
                }
                explored.summary.add(&record, at);
            }
            Event::Unwritten(path, error) => warn(&format!("cannot write {}: {error}", path.display())),
            Event::Warning(warning) => {
                warnings += 1;
                if warnings <= WARNINGS {
                    warn(warning);
                }
            }
        })?;

        explored.void = hunted.void.take().and_then(|finished| {
            let Ending::Void(why) = finished.run.ending else { return None };
            let seed = finished.input.seed.0;
            let again = self.again(seed, &variation_of(&finished.input));
            Some((seed, format!("seed {seed} {why}:\n\n{}\n{again}", finished.run.outcome.log)))
        });
        // Each shard gives its own verdict, and need not reach the last try.
        if self.limits.shard.is_some() {
            hunted.interruption = None;
        }
        explored.summary.end_hunt(hunted);
        Ok(())
    }

    fn request(&self) -> Hunt<'_> {
        let repeat_every = if env::text("STORMGLASS_TWICE").is_some() { 1 } else { REPEAT_EVERY };

        Hunt {
            system: SystemKind::Test,
            storms: vec![self.test.name.into()],
            corpus_names: vec![self.test.name.into()],
            canaries: (0..0, 0),
            base: self.range.as_ref().map(|range| Seed(range.start)),
            seeds: self.limits.runs,
            limits: self.limits,
            // Only a hunt is resumed. A log does not say which failures were the expected one.
            log: self
                .limits
                .time
                .map(|_| self.folder.as_path())
                .filter(|_| self.test.expected.is_none_or(str::is_empty)),
            corpus: self.corpus.as_deref().filter(|_| !self.seeds.enumerates),
            enumeration: self.seeds.enumerates.then_some(Enumeration::Whole),
            // The seeds of another day are other runs, so a hunt does not resume after midnight.
            contents: vec![self.test.date.to_string().into()],
            settings: [("test".to_owned(), self.test.name.into())].into_iter().collect(),
            execution: Execution {
                jobs: child::cores(),
                repeat_every: Some(repeat_every),
                failures: Some(&self.folder),
                replaces_plans: true,
                interrupted: &|| false,
            },
        }
    }

    fn unwritten(&self, signature: &str, error: &std::io::Error) -> String {
        format!("The failure folder {} is incomplete: {error}\n", self.folder.join(signature).display())
    }

    fn command(&self, seed: u64, variation: &str) -> String {
        let command = self.test.call.selector() + &command::of_seed(self.test.name, seed, self.test.date);
        match variation {
            "" | "[]" => command,
            _ => format!("{}='{}' {command}", env::VARIATION, variation.replace('\'', r"'\''")),
        }
    }

    fn again(&self, seed: u64, variation: &str) -> String {
        format!("Run the seed with its whole log:\n\n    {}\n", self.command(seed, variation))
    }

    fn describe(&self, signature: &str, explored: &Explored) -> Found {
        let failed = &explored.summary.failures[signature];
        let count = failed.runs;
        let (Seed(seed), ref variation) = failed.lowest.clone().unwrap_or_default();
        let finished = match explored.unsaved.get(signature) {
            Some(text) => Err(text.clone()),
            None => folder::finish(&self.test, &self.folder.join(signature), signature, self.seeds.shrink).map_err(
                |error| {
                    format!(
                        "seed {seed} fails:\n\n{}\n{}",
                        self.test.log_of(seed, variation),
                        self.unwritten(signature, &error)
                    )
                },
            ),
        };
        let (mut text, command) = finished.unwrap_or_else(|text| (text, self.command(seed, variation)));
        let _ = write!(
            text,
            "\n{count} of {} {} failed this way, the lowest being {seed}. {}",
            explored.summary.runs,
            if self.seeds.enumerates { "runs" } else { "seeds" },
            self.again(seed, variation)
        );
        Found { signature: signature.into(), text, command }
    }

    fn conclude(&self, explored: &mut Explored, found: &[Found]) -> Result<(), Failed> {
        let mut texts = Vec::from_iter(found.iter().map(|found| found.text.as_str()));
        if let Some((seed, why)) = &explored.void {
            texts.push(why);

            // The lowest seed decides, so that the result does not depend on the number of cores.
            if explored.summary.failures.values().flat_map(|it| &it.lowest).all(|(lowest, _)| lowest.0 >= *seed) {
                return Err(Failed::Void(texts.join("\n")));
            }
        }
        if !texts.is_empty() {
            return Err(Failed::Found(texts.join("\n")));
        }

        if !explored.unexpected.is_empty() {
            return Err(Failed::Unexpected(Vec::from_iter(explored.unexpected.values().cloned()).join("\n")));
        }

        let summary = &mut explored.summary;
        let is_shard = self.limits.shard.is_some();
        if summary.runs == 0 && is_shard && self.limits.time.is_none() {
            say("the other shards have all of this test's seeds");
            return Ok(());
        }

        if summary.sites.as_ref().is_some_and(|sites| sites.is_empty()) {
            let why = "the enumeration found no site; call `sim.storm` or `sim.full_storm` while the clients work";
            return Err(Failed::Vacuous(why.into()));
        }

        // A shard may have very few seeds, and the other shards may have all tries.
        summary.warnings.extend(summary.storms.warning());
        summary.warnings.extend(summary.storms.vacuous().filter(|_| is_shard));
        summary.judge(Duties {
            must_reach: self.seeds.must_reach.iter().map(|marker| (*marker).into()).collect(),
            has_storm: (summary.storms.planned > 0 || summary.has_named_kinds()) && !is_shard,
            has_sites: !is_shard,
            counts_seeds: true,
            known: self.seeds.known.clone(),
            ..Duties::default()
        });

        if !summary.problems.is_empty() {
            let reasons = Vec::from_iter(summary.problems.iter().map(|(_, why)| why.as_str()));
            return Err(Failed::Vacuous(reasons.join("\n")));
        }
        let (one, several) = if self.seeds.enumerates { ("run", "runs") } else { ("seed", "seeds") };
        say(&format!("{} passed", counted(summary.runs, one, several)));
        for line in summary.text(Length::Full, &Replays::default()).lines().filter(|line| !line.starts_with("warning"))
        {
            say(line);
        }
        Ok(())
    }

    /// One case for each failure signature, and one for the other seeds.
    fn junit(&self, folder: &Path, found: &[Found], failed: Option<&Failed>) -> Result<(), Failed> {
        let suite = self.test.name;
        let again = command::of_test(suite);
        // Where a failure is expected, it is the test's success.
        let expected = self.test.expected.is_some();
        let cases = found.iter().map(|Found { signature, text, command }| junit::Case {
            suite,
            name: signature,
            failure: (!expected).then_some(junit::Failure { kind: signature, text, again: command }),
        });
        let text = match failed {
            // A plan that fails is no failure of a seed.
            Some(Failed::Found(_)) if !found.is_empty() => None,
            Some(Failed::Void(why)) => Some(why.as_str()),
            _ if expected => Some("no seed finds the bug"),
            other => other.map(Failed::said),
        };
        let failure = text.map(|text| junit::Failure { kind: "vacuous", text, again: &again });
        let xml = junit::xml(cases.chain([junit::Case { suite, name: "seeds without a failure", failure }]));
        let name = self.folder.iter().rev().take(2 + usize::from(self.limits.shard.is_some())).collect::<Vec<_>>();
        let name: Vec<_> = name.iter().rev().map(|part| part.to_string_lossy()).collect();
        let path = folder.join(format!("{}.xml", name.join(".")));
        files::write(&path, &xml).map_err(|error| Failed::Void(format!("cannot write {}: {error}", path.display())))
    }
}
