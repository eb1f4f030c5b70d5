//! A hunt: runs by seed and from a corpus, until a limit is reached. Its log lets the same command resume it.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::boots::Boots;
use super::enumeration::{self, Enumeration, Enumerator, Note, SiteCoverage, Turn};
use super::execution::{Due, Execution, Finished, Learned, Plans, execute};
use super::header::{Header, SystemKind};
use super::system::{Ending, Input, Record, Run, SystemUnderTest};
use super::version;
use crate::base::Seed;
use crate::harness::search::files;
use crate::harness::search::guide::{Choice, Guide, Past, Setting};
use crate::harness::search::hunt::{self as budget, Limits, Log};
use crate::harness::sites::Small;
use crate::harness::wording::counted;
use crate::trace::{Digest, Rolling};

/// Canaries come after so many storms, or at the end of a shorter hunt, so that they do not delay its first failures.
const STORMS_BEFORE_CANARIES: usize = 100;
/// A random first seed is a multiple of this. Such a seed begins a boot, and its storm has the whole of a large suite.
pub const ROUND_SEED: u64 = 16;

/// What to hunt.
pub struct Hunt<'a> {
    /// The kind of system.
    pub system: SystemKind,
    /// The system's first scenarios, as the log names them. They take turns.
    pub storms: Vec<String>,
    /// The same as the corpus names them, and then the regression scenarios that a corpus runs now and then.
    pub corpus_names: Vec<String>,
    /// The places of the scenarios that canaries run in, and the most canaries.
    pub canaries: (Range<usize>, u64),
    /// The first seed. Without it, that of the resumed hunt or a random one.
    pub base: Option<Seed>,
    /// How many seeds each storm gets. Without it every run has a seed of its own, since storms of one seed are alike.
    pub seeds: Option<u64>,
    /// When the hunt ends, and this machine's shard.
    pub limits: Limits,
    /// The folder of the log; none for a hunt that cannot be resumed or merged.
    pub log: Option<&'a Path>,
    /// The folder of the corpus.
    pub corpus: Option<&'a Path>,
    /// Without it, only storms run.
    pub enumeration: Option<Enumeration>,
    /// What the runs depend on besides this program, such as the scenarios.
    pub contents: Vec<Vec<u8>>,
    /// The system's own settings, for the log. A hunt with other settings is not resumed.
    pub settings: Map<String, Value>,
    /// How the runs are carried out.
    pub execution: Execution<'a>,
}

/// What the caller hears of.
pub enum Event<'a, S: SystemUnderTest> {
    /// These runs were taken from this log, each with the time at which it ended.
    Resumed(Vec<(S::Record, Duration)>, &'a Path),
    /// A run has ended, after so much of the hunt's time.
    Ran(Box<Finished<S::Outcome>>, S::Record, Duration),
    /// The log or the corpus could not be written.
    Unwritten(&'a Path, io::Error),
    /// A file of the corpus is skipped.
    Warning(&'a str),
}

/// The end of a hunt.
pub struct Hunted<Outcome> {
    /// Its wall-clock time, with that before it was resumed.
    pub spent: Duration,
    /// The hunts of its corpus, this one last.
    pub history: Vec<Past>,
    /// The run that could not be carried out, and ended it.
    pub void: Option<Finished<Outcome>>,
    /// If it has ended before its limits, the sentence that says so. It is then no pass.
    pub interruption: Option<String>,
    /// Whether it has ended because two boots have failed the same way.
    pub cannot_boot: bool,
    /// What its enumeration has covered, if it has one.
    pub sites: Option<SiteCoverage>,
}

/// A run in the log.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry<R> {
    #[serde(flatten)]
    pub record: R,
    /// Only a small run has one. Its number is that of its round.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enumerated: Option<Note>,
    /// The number of such a run is its place among the usual failures.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_usual_failure: bool,
}

/// Who has chosen a run, and waits for its result.
enum Ticket {
    Nobody,
    Guide(Choice),
    Enumerator(enumeration::Ticket),
}

/// What a log has of the hunt that is resumed.
#[derive(Default)]
struct Earlier {
    base: Seed,
    spent: Duration,
    /// Each run's number, and whether it is a canary.
    done: BTreeSet<(u64, bool)>,
    /// The places of the usual failures that have run.
    usual_failures: BTreeSet<u64>,
    /// The small runs, each with its round.
    enumerated: Vec<(u64, Note)>,
    failed: usize,
    is_caught: bool,
}

/// Hunts until a limit is reached or the hunt is interrupted.
///
/// # Errors
/// A message, if the log or the corpus cannot be used.
pub fn hunt<S: SystemUnderTest>(
    system: &S,
    request: &Hunt<'_>,
    mut notify: impl FnMut(Event<'_, S>),
) -> Result<Hunted<S::Outcome>, String> {
    let header = request.header();
    let guide = request.corpus.map(|folder| request.open_corpus(folder, &header, &mut notify)).transpose()?;
    let (log, mut earlier) = request.open_log(header, &mut notify)?;

    let budget = budget::Hunt::new(request.limits, earlier.spent);
    for _ in 0..earlier.failed {
        budget.fail();
    }
    let is_caught = AtomicBool::new(earlier.is_caught);

    let has_failed = AtomicBool::new(earlier.failed > 0);

    // With a number of seeds, each storm gets each seed once.
    let count = request.storms.len();
    let turns = if request.seeds.is_some() { (0..count).collect() } else { system.turns(count) };

    let is_whole = request.enumeration == Some(Enumeration::Whole);
    let resumed = std::mem::take(&mut earlier.enumerated);
    let enumerator =
        request.enumeration.as_ref().map(|own| Enumerator::new(own, &request.storms, request.limits.shard, resumed));

    let numbers = budget.numbers().take_while(|_| !is_whole).filter(|number| !earlier.done.contains(&(*number, false)));

    // The runs of a boot that has failed would all repeat that failure, so the hunt goes on to the next boot.
    let is_futile = |input: &Input| request.limits.runs.is_none() && system.has_failed_boot(input);
    let numbers = numbers.filter(|number| !is_futile(&request.numbered(*number, &turns, earlier.base)));
    let storms = numbers.map(|number| request.storm(number, &turns, earlier.base, guide.as_ref()));

    // Canaries guard against a false pass, which a hunt with a failure cannot be.
    let needs_canary = || !is_caught.load(Ordering::Relaxed) && !has_failed.load(Ordering::Relaxed);
    let canaries = request.canaries(&earlier, is_futile).take_while(|_| needs_canary());
    let mut storms = inserted(storms, STORMS_BEFORE_CANARIES.saturating_sub(earlier.done.len()), canaries);

    let calm_run = |input: &Input| Input { small: Some(Small::Calm {}), ..input.clone() };
    let mut rounds = request.rounds(&turns, earlier.base).filter(|(_, input)| !is_futile(&calm_run(input)));
    let mut usual_failures = request.usual_failures(system, &earlier).filter(|due| !is_futile(&due.input));
    let boots = Boots::default();
    let due = std::iter::from_fn(|| {
        if boots.are_hopeless() {
            return None;
        }
        let Some(enumerator) = enumerator.as_ref().filter(|_| !budget.is_over()) else { return storms.next() };

        if let Some(due) = usual_failures.next() {
            return Some(due);
        }
        loop {
            match enumerator.next(&mut rounds) {
                Some(Turn::Small(_, input, _)) if is_futile(&input) => {}
                Some(Turn::Small(number, input, ticket)) => {
                    return Some(Due { number, input, ticket: Ticket::Enumerator(ticket) });
                }
                Some(Turn::Storm) | None => return storms.next(),
            }
        }
    });

    let learn = |due: &Due<Ticket>, run: &mut Run<S::Outcome>| {
        // At once: writing the failure folder takes longer than many runs.
        let is_failure = run.ending.signature().is_some() && system.is_failure(&run.outcome);
        if is_failure && !due.input.is_canary {
            budget.fail();
            has_failed.store(true, Ordering::Relaxed);
        }

        if request.log.is_some() && !due.input.is_canary {
            boots.note(system, &due.input, &run.ending);
        }

        let feedback = run.feedback.take().filter(|_| run.ending == Ending::Passed);
        match (&due.ticket, &guide, &enumerator) {
            (Ticket::Guide(choice), Some(guide), _) => {
                Learned { new: Some(guide.report(choice, feedback)), note: None }
            }
            (Ticket::Enumerator(ticket), _, Some(enumerator)) => {
                Learned { new: None, note: Some(enumerator.report(ticket, &run.ending, is_failure, run.survey.take())) }
            }
            _ => Learned::default(),
        }
    };
    let mut done = earlier.done.iter().filter(|(_, is_canary)| !is_canary).count() as u64;
    let plans = if request.limits.runs.is_some() { Plans::All } else { Plans::Spaced };
    let void = execute(system, due, &request.execution, plans, learn, |mut finished| {
        let is_usual_failure = matches!(finished.input.small, Some(Small::Failure(_)));
        let entry = Entry { record: system.record(&finished), enumerated: finished.note.take(), is_usual_failure };
        done += u64::from(!finished.input.is_canary);
        is_caught.fetch_or(entry.record.is_caught(), Ordering::Relaxed);

        if let Some(log) = &log
            && let Err(error) = log.run(finished.number, budget.spent(), &entry)
        {
            notify(Event::Unwritten(log.path(), error));
        }
        notify(Event::Ran(Box::new(finished), entry.record, budget.spent()));
    });

    drop(storms);
    let (history, unwritten) = guide.map(Guide::finish).unwrap_or_default();
    if let Some((corpus, error)) = request.corpus.zip(unwritten) {
        notify(Event::Unwritten(corpus, error));
    }

    // An enumeration of given seeds is complete only with its last try.
    let has_seeds_left = is_whole
        && request.seeds.is_some()
        && (enumerator.as_ref().is_some_and(Enumerator::has_runs_left) || rounds.next().is_some());

    // A hunt that a void run has ended is not complete: `merge` must say so, and the same command runs that seed again.
    if let Some(log) = log.filter(|_| void.is_none() && !has_seeds_left && !(request.execution.interrupted)()) {
        log.end();
    }

    let sites = enumerator.map(Enumerator::finish);
    if let Some((folder, sites)) = request.log.zip(sites.as_ref())
        && let Err(error) = sites.write(folder)
    {
        notify(Event::Unwritten(&folder.join(enumeration::SITES), error));
    }

    let mut interruption = request.interruption(done);
    if has_seeds_left && !has_failed.load(Ordering::Relaxed) {
        let why = "the enumeration ended before its last try; repeat its command to resume it, with a longer --for if it has one";
        interruption = Some(why.into());
    }
    Ok(Hunted { spent: budget.spent(), history, void, interruption, cannot_boot: boots.are_hopeless(), sites })
}

/// The items of `outer`, with those of `inner` after the first `count`. Each item is taken only when it is asked for.
fn inserted<T>(
    outer: impl Iterator<Item = T>,
    mut count: usize,
    inner: impl Iterator<Item = T>,
) -> impl Iterator<Item = T> {
    let mut outer = outer.fuse();
    let mut inner = inner.fuse();

    std::iter::from_fn(move || {
        if count == 0 {
            return inner.next().or_else(|| outer.next());
        }
        count -= 1;
        outer.next().or_else(|| inner.next())
    })
}

impl Hunt<'_> {
    fn interruption(&self, done: u64) -> Option<String> {
        if !(self.execution.interrupted)() {
            return None;
        }
        let Some(seeds) = self.seeds.filter(|_| self.enumeration.is_none()) else {
            let runs = counted(done, "run", "runs");
            return Some(format!("the hunt was interrupted after {runs}; repeat its command to resume it"));
        };

        let all = seeds.saturating_mul(self.storms.len() as u64);
        let own = self.limits.shard.map_or(all, |shard| shard.count(all));
        (done < own).then(|| format!("it was interrupted after {done} of its {}", counted(own, "run", "runs")))
    }

    fn header(&self) -> Header {
        // Hashing the program takes time, and a plain sweep has no use for the result.
        let is_kept = self.log.is_some() || self.corpus.is_some();

        Header {
            system: Some(self.system),
            stormglass: version::RELEASE.into(),
            build: Some(version::build().into()),
            scenarios: self.storms.clone(),
            base: self.base.unwrap_or_else(|| Seed(files::fresh_seed() / ROUND_SEED * ROUND_SEED)),
            seeds: self.seeds,
            digest: is_kept.then(|| files::own_digest(&self.contents).to_string()),
            contents: is_kept.then(|| digest_of(&self.contents).to_string()),
            shard: self.limits.shard,
            corpus: self.corpus.is_some(),
            is_enumeration: self.enumeration == Some(Enumeration::Whole),
            settings: self.settings.clone(),
        }
    }

    fn open_corpus<'f, S: SystemUnderTest>(
        &self,
        folder: &'f Path,
        header: &Header,
        notify: &mut impl FnMut(Event<'_, S>),
    ) -> Result<Guide<'f>, String> {
        let (guide, warnings) = Guide::open(Setting {
            folder,
            scenarios: self.corpus_names.clone(),
            storms: self.storms.len(),
            build: build_digest(header),
            repeatable: self.base.is_some(),
            shard: self.limits.shard,
        })?;

        for warning in &warnings {
            notify(Event::Warning(warning));
        }
        Ok(guide)
    }

    fn open_log<S: SystemUnderTest>(
        &self,
        header: Header,
        notify: &mut impl FnMut(Event<'_, S>),
    ) -> Result<(Option<Log>, Earlier), String> {
        let Some(folder) = self.log else { return Ok((None, Earlier { base: header.base, ..Earlier::default() })) };

        let is_same = |old: &Header| *old == Header { base: self.base.unwrap_or(old.base), ..header.clone() };
        let (log, logged) = Log::open::<_, Entry<S::Record>>(folder, header.clone(), is_same)?;

        let mut earlier = Earlier { base: logged.header.base, spent: logged.spent, ..Earlier::default() };
        let mut records = Vec::new();
        for (number, Entry { record, enumerated, is_usual_failure }) in logged.runs {
            match enumerated {
                None if is_usual_failure => _ = earlier.usual_failures.insert(number),
                Some(note) => earlier.enumerated.push((number, note)),
                None => _ = earlier.done.insert((number, record.is_canary())),
            }
            earlier.failed += usize::from(record.has_failed() && !record.is_canary());
            earlier.is_caught |= record.is_caught();
            records.push(record);
        }

        if !records.is_empty() {
            notify(Event::Resumed(records.into_iter().zip(logged.times).collect(), log.path()));
        }
        Ok((Some(log), earlier))
    }

    /// The seed's own run with this number.
    fn numbered(&self, number: u64, turns: &[usize], base: Seed) -> Input {
        let count = turns.len() as u64;
        let seed = Seed(base.0.wrapping_add(if self.seeds.is_some() { number / count } else { number }));
        Input::new(turns[(number % count) as usize], seed)
    }

    /// Those that are still to run. A hunt that has only storms, or only an enumeration, has none.
    fn usual_failures(
        &self,
        system: &impl SystemUnderTest,
        earlier: &Earlier,
    ) -> impl Iterator<Item = Due<Ticket>> + Send {
        let is_mixed = matches!(self.enumeration, Some(Enumeration::Beside(_)));
        let all = if is_mixed { system.usual_failures() } else { Vec::new() };

        let shard = self.limits.shard;
        let is_due = move |number: &u64| shard.is_none_or(|shard| shard.has(*number));
        let left = (0..).zip(all).filter(move |(number, _)| is_due(number) && !earlier.usual_failures.contains(number));

        left.map(|(number, failure)| {
            let input = Input { small: Some(Small::Failure(failure)), ..Input::new(0, earlier.base) };
            Due { number, input, ticket: Ticket::Nobody }
        })
    }

    /// The rounds of the enumeration, each with its number. The shards of a whole enumeration share every round.
    fn rounds(&self, turns: &[usize], base: Seed) -> impl Iterator<Item = (u64, Input)> + Send {
        let mut turns = turns.to_vec();
        let mut shard = None;
        if let Some(Enumeration::Beside(share)) = &self.enumeration {
            turns.retain(|scenario| share.scenarios.contains(scenario));
            shard = self.limits.shard;
        }

        let count = if turns.is_empty() { 0 } else { self.limits.runs.unwrap_or(u64::MAX) };
        let numbers = (0..count).filter(move |number| shard.is_none_or(|shard| shard.has(*number)));
        numbers.map(move |number| (number, self.numbered(number, &turns, base)))
    }

    /// The run with this number. With a corpus, the guide may choose another one in its place.
    fn storm(&self, number: u64, turns: &[usize], base: Seed, guide: Option<&Guide<'_>>) -> Due<Ticket> {
        let own = self.numbered(number, turns, base);
        let Some(guide) = guide else { return Due { number, input: own, ticket: Ticket::Nobody } };

        let choice = guide.choose(own.scenario, own.seed);
        let variation = Some(choice.input.variation.clone());
        let input = Input { variation, ..Input::new(choice.scenario, choice.input.seed) };
        Due { number, input, ticket: Ticket::Guide(choice) }
    }

    fn canaries(
        &self,
        earlier: &Earlier,
        is_futile: impl Fn(&Input) -> bool + Send,
    ) -> impl Iterator<Item = Due<Ticket>> + Send {
        let (scenarios, most) = &self.canaries;
        let numbered = (0..*most).zip(scenarios.clone().cycle());

        numbered.filter(|(number, _)| !earlier.done.contains(&(*number, true))).map(move |(number, scenario)| {
            let seed = Seed(earlier.base.0.wrapping_add(number));
            let mut input = Input { is_canary: true, ..Input::new(scenario, seed) };

            // No check could notice a canary whose boot fails.
            while is_futile(&input) {
                input.seed = Seed(input.seed.0.wrapping_add(1));
            }
            Due { number, input, ticket: Ticket::Nobody }
        })
    }
}

fn digest_of(contents: &[Vec<u8>]) -> Digest {
    let mut rolling = Rolling::default();
    for content in contents {
        rolling.bytes(content);
    }
    rolling.digest()
}

/// Identifies the code that gave a corpus its feedback. A setting such as a planted bug makes it other code.
fn build_digest(header: &Header) -> Digest {
    let mut rolling = Rolling::default();
    rolling.bytes(serde_json::json!([header.digest, header.settings]).to_string().as_bytes());
    rolling.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canaries_come_after_the_first_storms_or_at_the_end() {
        let order = |storms: &str, before| inserted(storms.chars(), before, "cc".chars()).collect::<String>();

        assert_eq!(
            [order("1234", 3), order("1", 3), order("12", 3), order("12", 0)],
            ["123cc4", "1cc", "12cc", "cc12"]
        );
    }
}
