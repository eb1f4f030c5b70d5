//! A test over many seeds: the runs, their totals, and the failures that they leave.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

use super::call::Call;
use super::system::{Test, variation_of};
use super::totals::Totals;
use super::{Failed, Seeds, env, folder};
use crate::base::Seed;
use crate::driver::{self, Ending, Enumeration, Event, Execution, Hunt, REPEAT_EVERY, SystemKind};
use crate::harness::report::junit;
use crate::harness::search::hunt::Limits;
use crate::harness::search::shard::Shard;
use crate::harness::search::{child, failures, files};
use crate::harness::value::Span;
use crate::markers::{DECLARED, declare_text};
use crate::sim::tell::{say, warn};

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

pub(super) struct Sweep<'a> {
    seeds: &'a Seeds,
    test: Test<'a>,
    /// The seeds, or none in a hunt, which takes new ones until its time is over.
    range: Option<Range<u64>>,
    limits: Limits,
    folder: PathBuf,
    corpus: Option<PathBuf>,
    expects_failure: bool,
}

impl<'a> Sweep<'a> {
    /// With `expects_failure` it is not sharded, and ends at the first failure, even in a hunt.
    pub fn new(seeds: &'a Seeds, name: &'a str, call: &'a Call, expects_failure: bool) -> Self {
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
        Self {
            seeds,
            test: Test { name, call, timeout: seeds.timeout },
            range,
            limits: Limits { time, runs, failures, shard },
            folder,
            corpus: corpus.map(|root| root.join(own)),
            expects_failure,
        }
    }

    pub fn run(&self) -> Result<(), Failed> {
        let (mut totals, mut found) = (Totals::default(), Vec::new());
        let result = self.explore(&mut totals).map_err(Failed::Void).and_then(|(unsaved, void)| {
            found = totals.failures.keys().map(|signature| self.describe(signature, &totals, &unsaved)).collect();
            let Some((seed, why)) = void else { return self.conclude(&totals, &found) };
            // The lowest seed decides, so that the result does not depend on the number of cores.
            let texts = found.iter().map(|found| found.text.as_str()).chain([why.as_str()]);
            let text = texts.collect::<Vec<_>>().join("\n");
            let failed_before = totals.failures.values().any(|(_, (lowest, _))| *lowest < seed);
            Err(if failed_before { Failed::Found(text) } else { Failed::Void(text) })
        });
        totals.warnings.iter().take(WARNINGS).for_each(|warning| warn(&format!("{}: {warning}", self.test.name)));
        for line in totals.gaps.lines() {
            say(&line);
        }
        totals.learning.summary().iter().for_each(|summary| say(summary));
        if self.limits.time.is_some() && totals.runs > 0 {
            let problem = result
                .as_ref()
                .err()
                .filter(|failed| !matches!(failed, Failed::Found(_)))
                .map(|failed| failed.said().to_owned());
            let page = self.folder.join(failures::REPORT);
            match totals.report(self.test.name, &markers(), problem).write(&self.folder) {
                Ok(()) => say(&format!("report: {}", page.display())),
                Err(error) => warn(&format!("cannot write {}: {error}", page.display())),
            }
        }
        match env::text("STORMGLASS_JUNIT") {
            Some(folder) => self.junit(Path::new(&folder), &found, result.as_ref().err()).and(result),
            None => result,
        }
    }

    /// Runs the seeds. Returns the logs of the failures whose folders could not be written, by signature, and the lowest void seed.
    fn explore(&self, totals: &mut Totals) -> Result<(BTreeMap<String, String>, Option<Void>), String> {
        if let Some(range) = self.range.as_ref().filter(|range| range.is_empty()) {
            return Err(format!("there is no seed in {range:?}"));
        }

        let mut unsaved = BTreeMap::new();
        let mut warnings = 0;
        let hunted = driver::hunt(&self.test, &self.request(), |event| match event {
            Event::Resumed(runs, _) => {
                for (record, at) in &runs {
                    totals.add(record, *at);
                }
            }
            Event::Ran(finished, record, at) => {
                // Those of executables are known only now.
                for marker in &finished.run.outcome.answer.declared {
                    declare_text(marker);
                }
                if let Some((signature, (_, error))) = record.failure.as_ref().zip(finished.unsaved) {
                    let log = finished.run.outcome.log;
                    let text = format!("seed {} fails:\n\n{log}\n{}", record.seed, self.unwritten(signature, &error));
                    unsaved.insert(signature.clone(), text);
                }
                totals.add(&record, at);
            }
            Event::Unwritten(path, error) => warn(&format!("cannot write {}: {error}", path.display())),
            Event::Warning(warning) => {
                warnings += 1;
                if warnings <= WARNINGS {
                    warn(warning);
                }
            }
        })?;
        totals.learning.history = hunted.history;
        totals.sites = hunted.sites;

        let void = hunted.void.and_then(|finished| {
            let Ending::Void(why) = finished.run.ending else { return None };
            let seed = finished.input.seed.0;
            let again = self.again(seed, &variation_of(&finished.input));
            Some((seed, format!("seed {seed} {why}:\n\n{}\n{again}", finished.run.outcome.log)))
        });
        Ok((unsaved, void))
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
            // Only a hunt is resumed.
            log: self.limits.time.map(|_| self.folder.as_path()),
            corpus: self.corpus.as_deref().filter(|_| !self.seeds.enumerates),
            enumeration: self.seeds.enumerates.then_some(Enumeration::Whole),
            contents: Vec::new(),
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
        let command = self.test.call.selector() + &super::command(self.test.name, seed);
        match variation {
            "" | "[]" => command,
            _ => format!("{}='{}' {command}", env::VARIATION, variation.replace('\'', r"'\''")),
        }
    }

    fn again(&self, seed: u64, variation: &str) -> String {
        format!("Run the seed with its whole log:\n\n    {}\n", self.command(seed, variation))
    }

    fn describe(&self, signature: &str, totals: &Totals, unsaved: &BTreeMap<String, String>) -> Found {
        let (count, (seed, ref variation)) = totals.failures[signature];
        let finished = match unsaved.get(signature) {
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
            totals.runs,
            if self.seeds.enumerates { "runs" } else { "seeds" },
            self.again(seed, variation)
        );
        Found { signature: signature.into(), text, command }
    }

    fn conclude(&self, totals: &Totals, found: &[Found]) -> Result<(), Failed> {
        if !found.is_empty() {
            return Err(Failed::Found(found.iter().map(|found| found.text.as_str()).collect::<Vec<_>>().join("\n")));
        }
        if totals.runs == 0 && self.limits.shard.is_some() && self.limits.time.is_none() {
            say("the other shards have all of this test's seeds");
            return Ok(());
        }
        match &totals.sites {
            // The other shards may have all tries, but every shard knows the sites.
            Some(sites) if sites.is_empty() || sites.tried() == 0 && self.limits.shard.is_none() => {
                let why = "the enumeration found no site; call `sim.storm` or `sim.full_storm` while the clients work";
                return Err(Failed::Vacuous(why.into()));
            }
            Some(sites) if sites.left() > 0 && self.range.is_some() && self.limits.shard.is_none() => {
                return Err(Failed::Vacuous(format!("the time ended before the last try; {}", sites.summary())));
            }
            Some(sites) => say(&format!("{}{} runs passed", sites.table(), totals.runs)),
            None => say(&format!("{} seeds passed", totals.runs)),
        }
        totals.storms.summary().iter().for_each(|summary| say(summary));
        totals.storms.warning().iter().for_each(|warning| warn(&format!("{}: {warning}", self.test.name)));
        let missed = markers().into_iter().filter(|name| !totals.reached.contains_key(*name));
        missed.for_each(|name| say(&format!("never reached: {name}")));
        let mut idle = totals.storms.vacuous();
        // A shard may have very few seeds.
        idle.take_if(|_| self.limits.shard.is_some())
            .iter()
            .for_each(|why| warn(&format!("{}: {why}", self.test.name)));
        totals.vacuous(&self.seeds.must_reach).or(idle).map_or(Ok(()), |why| Err(Failed::Vacuous(why)))
    }

    /// One case for each failure signature, and one for the other seeds.
    fn junit(&self, folder: &Path, found: &[Found], failed: Option<&Failed>) -> Result<(), Failed> {
        let suite = self.test.name;
        let again = format!("cargo test {suite}");
        // Where a failure is expected, it is the test's success.
        let expected = self.expects_failure;
        let cases = found.iter().map(|Found { signature, text, command }| junit::Case {
            suite,
            name: signature,
            failure: (!expected).then_some(junit::Failure { kind: signature, text, again: command }),
        });
        let text = match failed {
            Some(Failed::Found(_)) => None,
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
