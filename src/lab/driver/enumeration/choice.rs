//! Which tries follow from a calm run, and which follow from those tries.

use std::collections::{BTreeMap, BTreeSet};

use super::coverage::{Aim, Attack, Note, Offer, SiteCoverage};
use crate::base::Seed;
use crate::base::seed::mix;
use crate::harness::sites::{Harm, Site, Survey, Try};

/// So many tries run in the order of their times, so that one pass of the calm run gives them their checkpoints.
const PASS: usize = 32;

/// A try, and what it covers.
#[derive(Clone)]
pub(super) struct Candidate {
    pub aim: Aim,
    pub run: Try,
}

/// What the choices depend on, over all rounds.
#[derive(Default)]
pub(super) struct Chooser {
    pub coverage: SiteCoverage,
    /// The offers that no line of the log has yet.
    pub unlogged: Vec<Offer>,
    /// How often each attack was chosen: by call, and by site.
    chosen: BTreeMap<(u64, Attack), u64>,
}

impl Chooser {
    /// Takes up a line of the log that is resumed.
    pub fn resume(&mut self, note: &Note) {
        self.coverage.add(note);
        if let Some((aim, _)) = note.tried {
            self.count(aim);
        }
    }

    fn count(&mut self, Aim { site, call, attack }: Aim) {
        for subject in [site, call] {
            *self.chosen.entry((subject, attack)).or_default() += 1;
        }
    }

    fn times(&self, subject: u64, attack: Attack) -> u64 {
        self.chosen.get(&(subject, attack)).copied().unwrap_or_default()
    }

    fn offer(&mut self, site: u64, text: &str, attacks: impl IntoIterator<Item = Attack>) {
        self.unlogged.extend(self.coverage.offer(site, text, attacks));
    }

    /// Notes the faults that fit the sites of a calm run.
    pub fn offer_sites(&mut self, calm: &Survey) {
        for site in &calm.sites {
            let harms = site.harms(&calm.terms);
            if !harms.is_empty() {
                self.offer(site.id, &site.text, harms.into_iter().map(Attack::First));
            }
        }
    }

    /// At most `most` tries with one fault.
    pub fn first_faults(&mut self, calm: &Survey, seed: Seed, most: usize) -> Vec<Candidate> {
        let mut urgent = Vec::new();
        let mut others = Vec::new();
        for site in &calm.sites {
            for harm in site.harms(&calm.terms) {
                let aim = aim_at(site, Attack::First(harm));
                let is_urgent = site.urgent.contains(&harm) && self.times(aim.site, aim.attack) == 0;

                if is_urgent { &mut urgent } else { &mut others }.push((aim, (site, harm)));
            }
        }

        // Each seed has sites of its own, so the urgent tries must leave a share to the others.
        let urgent = self.pick(urgent, seed, most - most / 4);
        let others = self.pick(others, seed, most - urgent.len());

        let build = |(aim, (site, harm)): (Aim, (&Site, Harm))| {
            let run = site.try_with(harm, &calm.terms, seed)?;
            Some(Candidate { aim, run: Try { surveys: true, ..run } })
        };
        [urgent, others].map(|chosen| in_passes(chosen.into_iter().filter_map(build).collect())).concat()
    }

    /// At most `most` tries that follow from these: with another crash state, or with a fault in their recovery.
    pub fn later_faults(
        &mut self,
        calm: &Survey,
        tried: &[(Candidate, Survey)],
        seed: Seed,
        most: usize,
    ) -> Vec<Candidate> {
        let states = self.crash_states(tried);
        let mut chosen = self.pick(states, seed, most / 2);

        let second_faults = self.second_faults(calm, tried, seed);
        chosen.extend(self.pick(second_faults, seed, most - chosen.len()));

        in_passes(chosen.into_iter().map(|(aim, run)| Candidate { aim, run }).collect())
    }

    fn crash_states(&mut self, tried: &[(Candidate, Survey)]) -> Vec<(Aim, Try)> {
        let mut all = Vec::new();

        for (Candidate { aim, run }, survey) in
            tried.iter().filter(|(own, _)| own.aim.attack == Attack::First(Harm::PowerLoss))
        {
            for state in 1..survey.crash_states {
                let attack = Attack::CrashState(state);
                self.offer(aim.site, "", [attack]);
                all.push((Aim { attack, ..*aim }, Try { surveys: false, ..run.with_crash_state(state) }));
            }
        }
        all
    }

    /// One try for each site that only a recovery has. The seed picks its fault, and the first fault that leads there.
    fn second_faults(&mut self, calm: &Survey, tried: &[(Candidate, Survey)], seed: Seed) -> Vec<(Aim, Try)> {
        let mut seen = BTreeSet::from_iter(calm.sites.iter().map(|site| site.id));
        let mut shuffled = Vec::from_iter(tried);
        shuffled.sort_by_key(|(first, _)| lot(first.aim, seed));

        let mut all = Vec::new();
        for (first, survey) in shuffled {
            for site in &survey.sites {
                if seen.contains(&site.id) {
                    continue;
                }

                let harm = seed.stream("second fault", site.id).pick(&site.harms(&calm.terms)).copied();
                let second = harm.and_then(|harm| site.try_with(harm, &calm.terms, seed));
                let Some(run) = second.and_then(|second| first.run.followed_by(&second)) else { continue };

                seen.insert(site.id);
                self.offer(site.id, &site.text, [Attack::Second]);
                all.push((aim_at(site, Attack::Second), run));
            }
        }
        all
    }

    /// Each kind of call gets each fault once before any gets it again. Within a call, its states take turns.
    ///
    /// Within one such turn, the kinds of fault take turns too. A server has many more kinds of disk call than of
    /// message, so a short hunt would otherwise try hardly any fault of the network.
    fn pick<T>(&mut self, mut all: Vec<(Aim, T)>, seed: Seed, most: usize) -> Vec<(Aim, T)> {
        all.sort_by_cached_key(|(aim, _)| (self.times(aim.site, aim.attack), lot(*aim, seed)));

        let mut earlier: BTreeMap<(u64, Attack), u64> = BTreeMap::new();
        let mut of_same_fault: BTreeMap<(u64, Attack), u64> = BTreeMap::new();
        let mut ranked = Vec::new();
        for (aim, item) in all {
            let turn = earlier.entry((aim.call, aim.attack)).or_insert_with(|| self.times(aim.call, aim.attack));
            *turn += 1;

            let place = of_same_fault.entry((*turn, aim.attack)).or_default();
            *place += 1;
            ranked.push(((*turn, *place), aim, item));
        }
        ranked.sort_by_key(|(rank, ..)| *rank);
        ranked.truncate(most);

        for (_, aim, _) in &ranked {
            self.count(*aim);
        }
        ranked.into_iter().map(|(_, aim, item)| (aim, item)).collect()
    }
}

const fn aim_at(site: &Site, attack: Attack) -> Aim {
    Aim { site: site.id, call: site.call_id, attack }
}

/// A number that the seed draws for an attack. It breaks ties, and it assigns the shard.
pub(super) fn lot(aim: Aim, seed: Seed) -> u64 {
    let attack = match aim.attack {
        Attack::First(harm) => harm as u64,
        Attack::CrashState(state) => 0x100 + u64::from(state),
        Attack::Second => 0x200,
    };
    mix(mix(aim.site ^ seed.0) ^ attack)
}

fn in_passes(mut all: Vec<Candidate>) -> Vec<Candidate> {
    for pass in all.chunks_mut(PASS) {
        pass.sort_by_cached_key(|candidate| candidate.run.calm_for());
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_that_fits_few_calls_gets_its_share_of_a_short_round() {
        let aim = |call, harm| (Aim { site: call, call, attack: Attack::First(harm) }, ());

        for seed in 0..20 {
            let of_disks = (0..100).flat_map(|call| [aim(call, Harm::Kill), aim(call, Harm::PowerLoss)]);
            let of_messages = (100..104).map(|call| aim(call, Harm::Cut));
            let chosen = Chooser::default().pick(of_disks.chain(of_messages).collect(), Seed(seed), 12);

            let cuts = chosen.iter().filter(|(aim, ())| aim.attack == Attack::First(Harm::Cut));
            assert_eq!(cuts.count(), 4, "seed {seed}");
        }
    }
}
