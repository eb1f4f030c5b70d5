//! Runs an assessment: writes its scenarios to a folder, and runs each seed in a child process.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::children::{self, Trial};
use super::moved::saved_as;
use super::program;
use super::warm::Warm;
use crate::assess::{Assessment, Configuration, Failure, Limits, Row, Setup};
use crate::base::Seed;
use crate::driver::Input;
use crate::harness::search::{child, files};
use crate::outcome::outage::{Access, Outage};
use crate::outcome::{Outcome, Phase};
use crate::scenario::Scenario;
use crate::storm;
use crate::world::engine::EngineKind;

/// The first line of the scenarios that it writes, and may replace.
const HEAD: &str = "# Written by stormglass assess.\n";

/// What to run.
pub struct Request<'a> {
    pub setups: &'a [Setup],
    pub failures: &'a [Failure],
    pub seeds: &'a [Seed],
    /// For the first configuration.
    pub limits: Limits,
    pub folder: &'a Path,
    pub jobs: usize,
    pub timeout: Duration,
}

/// Why there are no figures.
pub enum Stopped {
    /// This file could not be written.
    Unwritten(PathBuf, io::Error),
    /// The cache does not serve even without a failure.
    NotServing(Box<Outcome>),
}

/// Writes a file, unless one is there that does not begin with `head`.
pub fn replace(path: &Path, head: &str, text: &str) -> io::Result<()> {
    if files::read(path).is_some_and(|there| !there.starts_with(head)) {
        return Err(io::Error::other("it exists, and assess did not write it; choose another --out"));
    }
    files::write(path, text)
}

/// Says which calls of the clients still failed at the end of a run, if any did.
fn failing_calls(outcome: &Outcome) -> Option<String> {
    let still_fails = |access| Outage::of(outcome, access).is_some_and(|outage| outage.unrecovered > 0);
    let calls = match [Access::Read, Access::Write].map(still_fails) {
        [false, false] => return None,
        [true, false] => "reads",
        [false, true] => "writes",
        [true, true] => "reads and writes",
    };

    let errors = Vec::from_iter(outcome.counters.keys().filter_map(|name| name.strip_prefix("errno.")));
    if errors.is_empty() {
        return Some(format!("the {calls} of a client never end"));
    }
    Some(format!("the {calls} of a client fail until the end of the run; clients got {}", errors.join(", ")))
}

impl Request<'_> {
    /// Writes the scenario of a failure, unless it is among those `written`. Returns its path.
    fn write(
        &self,
        number: usize,
        failure: &Failure,
        seed: Seed,
        written: &mut BTreeMap<String, Scenario>,
    ) -> Result<String, Stopped> {
        let setup = &self.setups[number];
        let spec = setup.scenario(failure, seed);
        let folders = if self.setups[0].is_real() { ["real", "model"] } else { ["a", "b"] };
        let path = self.folder.join(folders[number % 2]).join(format!("{}.yaml", spec.name));
        let key = path.to_string_lossy().into_owned();
        if !written.contains_key(&key) {
            let mut spec = saved_as(&spec, "here.yaml", &path);
            if spec.storm.is_some() {
                // A storm is judged by what our own cache promises.
                spec.profile = None;
            }

            let text = storm::text(&spec);
            replace(&path, HEAD, &format!("{HEAD}{text}")).map_err(|error| Stopped::Unwritten(path, error))?;
            written.insert(key.clone(), Scenario { path: key.clone(), spec, ..setup.scenario.clone() });
        }
        Ok(key)
    }

    /// Runs everything. `progress` is told how many runs have ended, and how many there are.
    pub fn run(&self, mut progress: impl FnMut(usize, usize)) -> Result<Assessment, Stopped> {
        let (mut written, mut runs) = (BTreeMap::new(), Vec::new());
        let warm = Warm::default();
        let one = |scenario: &Scenario, seed| {
            if scenario.upstream.is_some() {
                return warm.run(scenario, &Input::new(0, seed), self.timeout).outcome;
            }
            children::run_unwatched(&Trial { scenario, engine: EngineKind::default(), seed }, Vec::new(), self.timeout)
        };
        for (number, setup) in self.setups.iter().enumerate() {
            let path = self.write(number, &Failure::none(), Seed(0), &mut written)?;
            let mut plain = one(&written[&path], Seed(0));
            let failing_calls = failing_calls(&plain);
            let has_settled = plain.phases.iter().any(|time| time.phase == Phase::Settle);
            if !plain.as_declared() || !has_settled || failing_calls.is_some() {
                // A terminal shows only the first notes.
                plain.notes.splice(0..0, failing_calls);
                plain.notes.extend(setup.suspect_settings());
                return Err(Stopped::NotServing(Box::new(plain)));
            }
            for failure in self.failures.iter().filter(|failure| setup.lacks(failure).is_none()) {
                for seed in self.seeds {
                    runs.push((
                        (number, failure.name.as_str(), *seed),
                        self.write(number, failure, *seed, &mut written)?,
                    ));
                }
            }
        }
        let mut outcomes = BTreeMap::new();
        child::each(
            &runs,
            self.jobs,
            |(key, path)| (*key, one(&written[path], key.2)),
            |(key, outcome)| {
                outcomes.insert(key, outcome);
                progress(outcomes.len(), runs.len());
            },
        );
        let configuration = |(number, setup): (usize, &Setup)| {
            let row = |failure: &Failure| {
                let own: Vec<&Outcome> = self
                    .seeds
                    .iter()
                    .filter_map(|seed| outcomes.get(&(number, failure.name.as_str(), *seed)))
                    .collect();
                Row::of(setup, failure, &own, if number == 0 { self.limits } else { Limits::default() }, &program())
            };
            Configuration::new(setup, self.failures.iter().map(row).collect())
        };
        Ok(Assessment::new(self.setups.iter().enumerate().map(configuration).collect()))
    }
}
