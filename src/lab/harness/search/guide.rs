//! Chooses the runs of a hunt with a corpus: new seeds, and variations of the runs that showed something rare.
//!
//! A repeatable hunt learns from its runs in their order and with a fixed delay, so its choices depend neither on the number of cores nor
//! on which run ends first.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::corpus::{Corpus, ENTRIES, Entry, Input};
use super::files;
use super::probe::{Class, Feedback, Sighting};
use super::shard::Shard;
use crate::base::{Seed, Stream, lock};
use crate::harness::value::Span;
use crate::harness::variation::Branch;
use crate::trace::Digest;

/// One run in so many is a variation: new seeds show more new behaviour.
const VARIED: u64 = 4;
/// That share is reached after so many runs or entries.
const GROWN: u64 = 128;
/// The most layers of brief faults in a branch.
const LAYERS: u64 = 6;
/// The most branches of a variation.
const BRANCHES: usize = 8;
/// One run in so many repeats an entry of another build, and one in so many of the others is of a regression scenario.
const REPEATED: u64 = 4;
const REGRESSION: u64 = 8;
/// A parent is the best of so many entries.
const CANDIDATES: usize = 4;
/// A repeatable hunt has not learned from the last quarter of its runs, within these bounds. That many can run at a time.
const DELAY: (u64, u64) = (4, 256);
const HISTORY: &str = "history.jsonl";
/// Hunts that the history keeps.
const HISTORY_LINES: usize = 500;

/// How many behaviours of each class are new.
pub type Novelty = BTreeMap<Class, u64>;

/// What a corpus remembers of one hunt.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// Its runs.
    pub runs: u64,
    /// The behaviours that were new.
    pub new: u64,
    /// The behaviours that were known at its end.
    pub known: u64,
}

/// What a guide is for.
pub struct Setting<'a> {
    /// Of the corpus.
    pub folder: &'a Path,
    /// The names of the storms, which take turns, and then those of the regression scenarios.
    pub scenarios: Vec<String>,
    /// How many of them are storms.
    pub storms: usize,
    /// Of the program and the scenarios.
    pub build: Digest,
    /// Whether the same corpus and seeds must give the same runs.
    pub repeatable: bool,
    /// Each shard repeats its part of the old entries.
    pub shard: Option<Shard>,
}

/// A run that the guide has chosen, and waits for.
#[derive(Debug)]
pub struct Choice {
    /// Its place in [`Setting::scenarios`].
    pub scenario: usize,
    /// What to run.
    pub input: Input,
    sequence: u64,
}

struct State {
    corpus: Corpus,
    /// Entries of other builds that have not been run again.
    outdated: Vec<Input>,
    chosen: u64,
    learned: u64,
    /// Runs that have ended, and that the corpus has not had yet.
    ended: BTreeMap<u64, (Input, Option<Feedback>)>,
    /// The behaviours of the corpus and of all ended runs.
    known: BTreeSet<u64>,
    past: Past,
    unwritten: Option<std::io::Error>,
}

/// Shared by the threads of a hunt.
pub struct Guide<'a> {
    setting: Setting<'a>,
    state: Mutex<State>,
    reported: Condvar,
}

impl<'a> Guide<'a> {
    /// Opens the corpus. Also returns a warning for each file that is skipped.
    ///
    /// # Errors
    /// A message, if the folder cannot be used.
    pub fn open(setting: Setting<'a>) -> Result<(Self, Vec<String>), String> {
        let opened = Corpus::open(setting.folder, &setting.scenarios, ENTRIES);
        let (corpus, unreadable) = opened.map_err(|error| {
            format!("cannot use {} as a corpus: {error}; name a folder that can be written", setting.folder.display())
        })?;
        let own = |input: &Input| setting.shard.is_none_or(|shard| shard.has(input.digest().0 as u64));
        let outdated = corpus.entries().filter(|entry| entry.build != setting.build).map(|entry| entry.input.clone());
        let (outdated, known) = (outdated.filter(own).collect(), corpus.behaviours().collect());
        let state = State {
            corpus,
            outdated,
            chosen: 0,
            learned: 0,
            ended: BTreeMap::new(),
            known,
            past: Past::default(),
            unwritten: None,
        };
        let warning = |path: &PathBuf| {
            format!("{} is skipped: it is damaged or of a later release; delete it to end this warning", path.display())
        };
        Ok((
            Self { setting, state: Mutex::new(state), reported: Condvar::new() },
            unreadable.iter().map(warning).collect(),
        ))
    }

    /// What to run in place of `seed` of the storm at `place`. Each choice must be [reported](Self::report); this may wait for earlier ones.
    pub fn choose(&self, place: usize, seed: Seed) -> Choice {
        let mut state = lock(&self.state);
        let sequence = state.chosen;
        state.chosen += 1;
        while self.setting.repeatable && state.learned + (sequence / 4).clamp(DELAY.0, DELAY.1) <= sequence {
            let next = state.learned;
            state = self
                .reported
                .wait_while(state, |state| !state.ended.contains_key(&next))
                .unwrap_or_else(PoisonError::into_inner);
            state.learn(self.setting.build);
        }
        let (Setting { scenarios, storms, .. }, mut rng) = (&self.setting, seed.stream("guide", place as u64));
        let input = sequence.is_multiple_of(REPEATED).then(|| state.outdated.pop()).flatten().unwrap_or_else(|| {
            let regression = rng.ratio(1, REGRESSION).then(|| rng.pick(&scenarios[*storms..])).flatten();
            let scenario = regression.unwrap_or(&scenarios[place]);
            let varies = rng.ratio(state.learned.max(state.corpus.entries().len() as u64).min(GROWN), VARIED * GROWN);
            varies.then(|| vary(&state.corpus, scenario, &mut rng)).flatten().unwrap_or_else(|| {
                let dense = Some(Branch { adds: true, ..branch(Span::secs(0), &mut rng) })
                    .filter(|branch| branch.layers > 0 && regression.is_none());
                Input { scenario: scenario.clone(), seed, variation: dense.into_iter().collect() }
            })
        });
        // Two files may have one name.
        let named = [place].into_iter().chain(0..scenarios.len()).find(|at| scenarios[*at] == input.scenario);
        Choice { scenario: named.unwrap_or(place), input, sequence }
    }

    /// A run has ended. One that failed gives no feedback: its variations would find the same failure again and again.
    pub fn report(&self, choice: &Choice, feedback: Option<Feedback>) -> Novelty {
        let (mut state, mut new) = (lock(&self.state), Novelty::new());

        // The corpus forgets any other run, so each later hunt would count its behaviours again.
        let kept = feedback.as_ref().filter(|feedback| feedback.has_new_site(|id| state.known.contains(&id)));
        for seen in kept.iter().flat_map(|feedback| &feedback.seen).filter(|seen| state.known.insert(seen.id)) {
            *new.entry(seen.class).or_default() += 1;
        }
        state.past = Past {
            runs: state.past.runs + 1,
            new: state.past.new + new.values().sum::<u64>(),
            known: state.known.len() as u64,
        };
        state.ended.insert(choice.sequence, (choice.input.clone(), feedback));
        if !self.setting.repeatable {
            state.learn(self.setting.build);
        }
        self.reported.notify_all();
        new
    }

    /// Ends the hunt. Returns the hunts of this corpus, the last one last, and the first error in writing it.
    pub fn finish(self) -> (Vec<Past>, Option<std::io::Error>) {
        let mut state = lock(&self.state);
        while !state.ended.is_empty() {
            state.learn(self.setting.build);
        }
        let path = self.setting.folder.join(HISTORY);
        let line = |past: &Past| serde_json::to_string(past).unwrap_or_default();
        let mut written = files::end_line(&path);
        if state.past.runs > 0 {
            written = written.and_then(|()| files::append(&path, &line(&state.past)));
        }
        let mut history: Vec<Past> =
            files::read(&path).unwrap_or_default().lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        if history.len() > HISTORY_LINES {
            history.drain(..HISTORY_LINES / 2);
            written = written
                .and_then(|()| files::write(&path, &history.iter().map(|past| line(past) + "\n").collect::<String>()));
        }
        let named = |error: std::io::Error| std::io::Error::new(error.kind(), format!("{HISTORY}: {error}"));
        (history, state.unwritten.take().or(written.err().map(named)))
    }
}

impl State {
    /// Offers the earliest run that has ended to the corpus.
    fn learn(&mut self, build: Digest) {
        let Some((_, (input, feedback))) = self.ended.pop_first() else { return };
        self.learned += 1;
        if let Some(Err(error)) = feedback.map(|feedback| self.corpus.offer(input, build, feedback)) {
            self.unwritten.get_or_insert(error);
        }
    }
}

fn branch(at: Span, rng: &mut Stream) -> Branch {
    Branch { at, seed: Seed(rng.bits() >> 32), layers: rng.range(0..=LAYERS) as u8, adds: false, trigger: None }
}

/// Keeps an entry with rare behaviour up to one such behaviour, and changes what follows.
fn vary(corpus: &Corpus, scenario: &str, rng: &mut Stream) -> Option<Input> {
    let own: Vec<&Entry> =
        corpus.entries().filter(|entry| entry.input.scenario == scenario && !entry.feedback.length.is_zero()).collect();
    let rarity = |seen: &Sighting| corpus.rarity(seen.id);
    let worth =
        |entry: &&&Entry| (entry.feedback.seen.iter().map(rarity).sum::<u64>() << 10) / entry.feedback.cost.max(1);
    let Entry { input, feedback, .. } = *(0..CANDIDATES).filter_map(|_| rng.pick(&own)).max_by_key(worth)?;
    // States and pairs outnumber the rest, so the class is drawn first.
    let class = *rng.pick(&[Class::Event, Class::Event, Class::Marker, Class::State, Class::Pair])?;
    let timed = feedback.seen.iter().filter(|seen| seen.class == class && seen.at.is_some());
    let chosen = rng.weighted(timed, |seen| rarity(seen));
    let trigger = chosen.and_then(|seen| seen.trigger.clone());
    // Without a trigger, just after the behaviour: the fault that caused it stays.
    let after = Duration::from_millis(u64::from(trigger.is_none()));
    let at = chosen.and_then(|seen| seen.at).map(|at| Span(at.0 + after));
    let at = at.unwrap_or_else(|| Span::millis(rng.range(0..=feedback.length.as_millis() as u64)));
    let mut variation: Vec<Branch> =
        input.variation.iter().filter(|branch| branch.at.0 < at.0 || branch.adds).cloned().collect();
    variation.push(Branch { trigger, ..branch(at, rng) });
    (variation.len() <= BRANCHES).then(|| Input { variation, ..input.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::search::child;
    use crate::harness::search::corpus::tests::feedback;

    /// The runs of a hunt on a system whose behaviours follow from the input.
    fn hunt(folder: &Path, build: u128, jobs: usize, seeds: std::ops::Range<u64>) -> (Vec<Input>, Vec<Past>) {
        let scenarios = ["a", "b", "regression"].map(String::from).into();
        let setting = Setting { folder, scenarios, storms: 2, build: Digest(build), repeatable: true, shard: None };
        let (guide, mut ran) = (Guide::open(setting).unwrap().0, BTreeMap::new());
        let run = |choice: Choice| {
            let hash = choice.input.digest().0 as u64;
            (0..hash % 50).for_each(|_| std::thread::yield_now());
            guide.report(&choice, (!hash.is_multiple_of(7)).then(|| feedback([hash % 150])));
            choice
        };
        let choices = seeds.map(|seed| guide.choose(seed as usize % 2, Seed(seed)));
        child::each(choices, jobs, run, |choice| drop(ran.insert(choice.sequence, choice.input)));
        (ran.into_values().collect(), guide.finish().0)
    }

    #[test]
    fn the_runs_do_not_depend_on_the_number_of_cores() {
        let [one, many] = [1, 7].map(|jobs| hunt(tempfile::tempdir().unwrap().path(), 1, jobs, 0..300).0);
        assert_eq!(one, many);
        let varied = |(at, input): &(usize, &Input)| one[..*at].iter().any(|earlier| earlier.seed == input.seed);
        assert!((20..80).contains(&one.iter().enumerate().filter(varied).count()));
        assert!((15..60).contains(&one.iter().filter(|input| input.scenario == "regression").count()));
    }

    #[test]
    fn the_next_hunt_goes_on_and_another_build_repeats_the_entries() {
        let folder = tempfile::tempdir().unwrap();
        let (first, _) = hunt(folder.path(), 1, 2, 0..200);
        let repeated = |runs: &[Input]| runs.iter().filter(|input| first.contains(input)).count();
        let (second, history) = hunt(folder.path(), 1, 2, 200..400);
        assert_eq!((repeated(&second), second.iter().any(|input| input.seed.0 < 200)), (0, true));
        assert!(history[1].new < history[0].new && history[1].known == history[0].new + history[1].new, "{history:?}");
        assert_eq!(repeated(&hunt(folder.path(), 2, 2, 400..1100).0) as u64, history[0].new);
        assert_eq!(repeated(&hunt(folder.path(), 2, 2, 1100..1200).0), 0);
    }
}
