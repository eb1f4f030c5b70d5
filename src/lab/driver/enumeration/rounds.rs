//! The order of the runs. A round has one seed: its calm run, the tries with one fault, and the tries that follow those.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use super::Enumeration;
use super::choice::{Candidate, Chooser, lot};
use super::coverage::{Aim, Attack, Note, SiteCoverage, Status};
use crate::base::{Seed, lock};
use crate::driver::system::{Ending, Input};
use crate::harness::search::shard::Shard;
use crate::harness::sites::{Small, Survey};

/// What the enumerator wants back with the result of a run.
pub struct Ticket {
    aim: Option<Aim>,
    /// Whether the round waits for it.
    is_awaited: bool,
}

/// What comes next in a hunt.
pub enum Turn {
    /// The hunt's next storm.
    Storm,
    /// A small run, with the number of its round.
    Small(u64, Input, Ticket),
}

#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    Over,
    Calm,
    FirstFaults,
}

#[derive(Default)]
struct State {
    chooser: Chooser,
    stage: Stage,
    queue: VecDeque<Turn>,
    /// The number of the round, and its scenario and seed.
    round: Option<(u64, Input)>,
    /// How many runs the round waits for.
    awaited: usize,
    /// None if the calm run has failed.
    calm: Option<Survey>,
    /// The round's tries with one fault, and the surveys of those that have passed.
    first_faults: Vec<Candidate>,
    surveys: BTreeMap<Aim, Survey>,
    /// By round: the tries that the resumed log has.
    logged: BTreeMap<u64, BTreeMap<Aim, Option<Survey>>>,
    /// The rounds whose calm runs the resumed log has.
    begun: BTreeSet<u64>,
}

/// Shared by the threads of a hunt.
pub struct Enumerator<'a> {
    enumeration: &'a Enumeration,
    shard: Option<Shard>,
    state: Mutex<State>,
    reported: Condvar,
}

impl<'a> Enumerator<'a> {
    /// `resumed` has the small runs of the log, each with its round.
    pub fn new(enumeration: &'a Enumeration, shard: Option<Shard>, resumed: Vec<(u64, Note)>) -> Self {
        let mut state = State::default();

        for (round, note) in resumed {
            state.chooser.resume(&note);
            state.begun.insert(round);
            if let Some((aim, _)) = note.tried {
                state.logged.entry(round).or_default().insert(aim, note.survey);
            }
        }
        Self { enumeration, shard, state: Mutex::new(state), reported: Condvar::new() }
    }

    /// The next turn; none after the last of the `rounds`. It may wait for the reports of earlier runs.
    pub fn next(&self, rounds: &mut impl Iterator<Item = (u64, Input)>) -> Option<Turn> {
        let mut state = lock(&self.state);

        loop {
            if let Some(turn) = state.queue.pop_front() {
                state.awaited += usize::from(matches!(&turn, Turn::Small(.., ticket) if ticket.is_awaited));
                return Some(turn);
            }

            state = self.wait_for_reports(state);
            state.stage = match state.stage {
                Stage::Over => {
                    // Beside storms, a round is a sample, and a new one is as good as the rest of an old one.
                    let is_whole = *self.enumeration == Enumeration::Whole;
                    let round = rounds.find(|(number, _)| is_whole || !state.begun.contains(number))?;
                    self.begin_round(&mut state, round);
                    Stage::Calm
                }
                Stage::Calm => {
                    self.add_first_faults(&mut state);
                    Stage::FirstFaults
                }
                Stage::FirstFaults => {
                    self.add_later_faults(&mut state);
                    Stage::Over
                }
            };
        }
    }

    fn wait_for_reports<'s>(&self, state: MutexGuard<'s, State>) -> MutexGuard<'s, State> {
        self.reported.wait_while(state, |state| state.awaited > 0).unwrap_or_else(PoisonError::into_inner)
    }

    /// The other runs of a round come where a thread would otherwise wait.
    fn begin_round(&self, state: &mut State, (number, input): (u64, Input)) {
        let calm = Input { small: Some(Small::Calm {}), ..input.clone() };
        state.queue.push_back(Turn::Small(number, calm, Ticket { aim: None, is_awaited: true }));

        if let Enumeration::Beside(share) = self.enumeration {
            for index in 0..share.small_storms {
                let seed = Seed(input.seed.0.wrapping_mul(share.small_storms).wrapping_add(index));
                let storm = Input { small: Some(Small::Storm {}), ..Input::new(input.scenario, seed) };
                state.queue.push_back(Turn::Small(number, storm, Ticket { aim: None, is_awaited: false }));
            }
            state.queue.extend((0..share.storms / 2).map(|_| Turn::Storm));
        }
        state.round = Some((number, input));
        state.calm = None;
    }

    fn add_first_faults(&self, state: &mut State) {
        let seed = state.seed();
        let most = self.most_tries();
        let mut chosen = match &state.calm {
            Some(calm) => state.chooser.first_faults(calm, seed, most),
            None => Vec::new(),
        };

        // Beside storms, each shard has rounds of its own.
        if let (Enumeration::Whole, Some(shard)) = (self.enumeration, self.shard) {
            chosen.retain(|candidate| shard.has(lot(candidate.aim, seed)));
        }
        state.surveys.clear();
        state.add_tries(&chosen);
        state.first_faults = chosen;

        if let Enumeration::Beside(share) = self.enumeration {
            state.queue.extend((0..share.storms.div_ceil(2)).map(|_| Turn::Storm));
        }
    }

    fn add_later_faults(&self, state: &mut State) {
        let Some(calm) = state.calm.take() else { return };

        let mut passed = Vec::new();
        for candidate in std::mem::take(&mut state.first_faults) {
            passed.extend(state.surveys.remove(&candidate.aim).map(|survey| (candidate, survey)));
        }

        let seed = state.seed();
        let chosen = state.chooser.later_faults(&calm, &passed, seed, self.most_tries() / 2);
        state.add_tries(&chosen);
    }

    const fn most_tries(&self) -> usize {
        match self.enumeration {
            Enumeration::Whole => usize::MAX,
            Enumeration::Beside(share) => share.tries,
        }
    }

    /// A run has ended. Returns what the log keeps of it.
    pub fn report(&self, ticket: &Ticket, ending: &Ending, survey: Option<Survey>) -> Note {
        let state = &mut *lock(&self.state);
        let has_struck = survey.as_ref().is_some_and(|survey| survey.has_struck);
        let mut note = Note::default();

        // Each try that follows from a failed run would find the same failure again.
        let survey = survey.filter(|_| *ending == Ending::Passed);
        match ticket.aim {
            Some(aim) => {
                let status = match ending {
                    Ending::Passed if has_struck => Status::Passed,
                    Ending::Passed => Status::NoEffect,
                    Ending::Failed { .. } => Status::Failed,
                    Ending::Void(_) => Status::Left,
                };
                note.tried = Some((aim, status));

                if let Some(survey) = survey.filter(|_| ticket.is_awaited && has_struck) {
                    let survey = state.without_calm_sites(survey);
                    note.survey = (*self.enumeration == Enumeration::Whole).then(|| survey.clone());
                    state.surveys.insert(aim, survey);
                }
            }
            None if ticket.is_awaited => {
                if let Some(calm) = &survey {
                    state.chooser.offer_sites(calm);
                }
                state.calm = survey;
            }
            None => {}
        }

        state.chooser.coverage.add(&note);
        note.offers = std::mem::take(&mut state.chooser.unlogged);

        state.awaited -= usize::from(ticket.is_awaited);
        self.reported.notify_all();
        note
    }

    /// Whether the round has runs that were not handed out.
    pub fn is_within_round(&self) -> bool {
        let state = lock(&self.state);
        !state.queue.is_empty() || !matches!(state.stage, Stage::Over)
    }

    pub fn finish(self) -> SiteCoverage {
        std::mem::take(&mut lock(&self.state).chooser.coverage)
    }
}

impl State {
    fn seed(&self) -> Seed {
        self.round.as_ref().map(|(_, input)| input.seed).unwrap_or_default()
    }

    fn without_calm_sites(&self, mut survey: Survey) -> Survey {
        let calm = BTreeSet::from_iter(self.calm.iter().flat_map(|calm| &calm.sites).map(|site| site.id));
        survey.sites.retain(|site| !calm.contains(&site.id));
        survey
    }

    /// Queues these tries, unless the resumed log has them.
    fn add_tries(&mut self, chosen: &[Candidate]) {
        let Some((number, input)) = &self.round else { return };

        for Candidate { aim, run } in chosen {
            if let Some(survey) = self.logged.get_mut(number).and_then(|logged| logged.remove(aim)) {
                self.surveys.extend(survey.map(|survey| (*aim, survey)));
                continue;
            }

            let ticket = Ticket { aim: Some(*aim), is_awaited: matches!(aim.attack, Attack::First(_)) };
            let input = Input { small: Some(Small::Try(run.clone())), ..input.clone() };
            self.queue.push_back(Turn::Small(*number, input, ticket));
        }
    }
}
