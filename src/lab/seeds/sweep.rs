//! A test over many seeds: the runs, their totals, and the failures that they leave.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::call::Call;
use super::plan::Plan;
use super::session::Answer;
use super::system::{Run, Test};
use super::totals::{Record, Totals};
use super::{Failed, Seeds, env, folder};
use crate::base::{Seed, lock};
use crate::harness::report::junit;
use crate::harness::search::failures::{self, Seen, Store};
use crate::harness::search::guide::{Choice, Guide, Setting};
use crate::harness::search::hunt::{Hunt, Limits, Log};
use crate::harness::search::shard::Shard;
use crate::harness::search::{child, files};
use crate::harness::value::Span;
use crate::markers::{DECLARED, declare_text};
use crate::sim::tell::{say, warn};

/// One seed in so many is run twice, the first among them.
const TWICE: u64 = 50;
/// A test prints at most so many warnings.
const WARNINGS: usize = 10;

/// What identifies a hunt in its log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Header {
    test: String,
    base: u64,
    /// Of the test's binary: runs of other code are not resumed.
    digest: String,
    #[serde(default)]
    corpus: bool,
}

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
        let guide = self.corpus.as_deref().map(|folder| self.guide(folder)).transpose()?;
        let mut base = self.range.as_ref().map_or_else(files::fresh_seed, |range| range.start);
        let (mut log, mut done, mut spent) = (None, BTreeSet::new(), Duration::ZERO);
        if self.limits.time.is_some() {
            let header = Header {
                test: self.test.name.into(),
                base,
                digest: files::own_digest(&[]).to_string(),
                corpus: guide.is_some(),
            };
            let same = |old: &Header| {
                (&old.digest, old.corpus) == (&header.digest, header.corpus)
                    && (self.range.is_none() || old.base == base)
            };
            let (opened, logged) = Log::open::<_, Record>(&self.folder, header.clone(), same)?;
            logged.runs.iter().zip(logged.times).for_each(|((_, record), at)| totals.add(record, at));
            done = logged.runs.iter().map(|(number, _)| *number).collect();
            (log, base, spent) = (Some(opened), logged.header.base, logged.spent);
        }
        let (hunt, mut store) = (Hunt::new(self.limits, spent), Store::new(&self.folder).replacing());
        let (mut void, mut unsaved) = (Mutex::new(None::<Void>), BTreeMap::new());
        let numbers = hunt.numbers().take_while(|_| lock(&void).is_none()).filter(|number| !done.contains(number));
        let twice = if env::text("STORMGLASS_TWICE").is_some() { 1 } else { TWICE };
        let choose = |number| (number, guide.as_ref().map(|guide| guide.choose(0, Seed(base.wrapping_add(number)))));
        let run = |(count, (number, choice)): (u64, (u64, Option<Choice>))| {
            let seed = choice.as_ref().map_or(base.wrapping_add(number), |choice| choice.input.seed.0);
            let variation =
                choice.iter().map(|choice| serde_json::json!(choice.input.variation).to_string()).collect::<String>();
            let mut run = self.checked(seed, &variation, count.is_multiple_of(twice));
            let feedback = run.answer.feedback.take().filter(|_| run.void.is_none() && run.answer.failure.is_none());
            let new = guide.as_ref().zip(choice).map(|(guide, choice)| guide.report(&choice, feedback));
            (number, seed, variation, run, new)
        };
        child::each((0..).zip(numbers.map(choose)), child::cores(), run, |(number, seed, variation, run, new)| {
            if let Some(why) = &run.void {
                let mut first = lock(&void);
                let this = (seed, format!("seed {seed} {why}:\n\n{}\n{}", run.log, self.again(seed, &variation)));
                *first = first.take().into_iter().chain([this]).min();
                return;
            }
            let failure = run.signature();
            if let Some(signature) = &failure {
                hunt.fail();
                if let Err(error) = self.keep(&mut store, signature, (seed, &variation), &run) {
                    let text = format!("seed {seed} fails:\n\n{}\n{}", run.log, self.unwritten(signature, &error));
                    unsaved.insert(signature.clone(), text);
                }
            }
            let Answer { acted, storms, reached, declared, warnings, .. } = run.answer;
            // Those of executables are known only now.
            declared.iter().for_each(|name| _ = declare_text(name));
            let record = Record { seed, variation, failure, acted, storms, reached, warnings, new };
            totals.add(&record, hunt.spent());
            if let Some(Err(error)) = log.as_ref().map(|log| log.run(number, hunt.spent(), &record)) {
                say(&format!("warning: cannot write the hunt's log in {}: {error}", self.folder.display()));
            }
        });
        log.into_iter().for_each(Log::end);
        if let Some((history, unwritten)) = guide.map(Guide::finish) {
            totals.learning.history = history;
            unwritten.iter().for_each(|error| warn(&format!("cannot write the corpus: {error}")));
        }
        Ok((unsaved, void.get_mut().ok().and_then(Option::take)))
    }

    fn guide<'f>(&self, folder: &'f Path) -> Result<Guide<'f>, String> {
        let (scenarios, build, repeatable) =
            (vec![self.test.name.into()], files::own_digest(&[]), self.range.is_some());
        let (guide, warnings) =
            Guide::open(Setting { folder, scenarios, storms: 1, build, repeatable, shard: self.limits.shard })?;
        warnings.iter().take(WARNINGS).for_each(|warning| warn(warning));
        Ok(guide)
    }

    fn checked(&self, seed: u64, variation: &str, twice: bool) -> Run {
        let run = self.test.varied(seed, variation);
        let passed = run.void.is_none() && run.answer.failure.is_none();
        match (twice && passed).then(|| self.test.differs(seed, variation, &run)).flatten() {
            Some(why) => Run { void: Some(why), ..Run::default() },
            None => run,
        }
    }

    fn keep(
        &self,
        store: &mut Store,
        signature: &str,
        (seed, variation): (u64, &str),
        run: &Run,
    ) -> std::io::Result<()> {
        let Answer { steps, machine, cuts, .. } = &run.answer;
        let plan = Plan {
            test: self.test.name.into(),
            seed,
            machine: machine.clone(),
            cuts: cuts.clone(),
            steps: steps.clone(),
        };
        let seen = Seen {
            scenario: plan.test.clone(),
            seed: Seed(seed),
            variation: Some(variation.to_owned()).filter(|text| !matches!(&**text, "" | "[]")),
        };
        store.keep(signature, seen, plan.steps.len(), |folder| files::write(&failures::plan(folder), &plan.text()))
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
                        self.test.varied(seed, variation).log,
                        self.unwritten(signature, &error)
                    )
                },
            ),
        };
        let (mut text, command) = finished.unwrap_or_else(|text| (text, self.command(seed, variation)));
        let _ = write!(
            text,
            "\n{count} of {} seeds failed this way, the lowest being {seed}. {}",
            totals.runs,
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
        say(&format!("{} seeds passed", totals.runs));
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
