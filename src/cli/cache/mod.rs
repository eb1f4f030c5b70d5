//! The commands on the cache: our own, or real Alluxio.

mod check;
pub mod hunt;
pub mod results;
mod run;
mod sweep;

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_cache_sim::outcome::upstream_flag;
use stormglass_cache_sim::scenario::Scenario;
use stormglass_cache_sim::search::system::Cache;

use super::search::Search;
use super::system::{Commands, Ended};
use super::{BAD_INPUT, explain, scenario, shrink};
use crate::driver::read_known;

/// The scenarios that a command names.
pub struct OnCache {
    /// Files, names and folders.
    pub named: Vec<String>,
    /// The directory of real Alluxio.
    pub upstream: Option<String>,
}

impl OnCache {
    /// Loads them. Prints every mistake.
    fn open(&self) -> Option<Vec<Scenario>> {
        scenario::open_all(&self.named, self.upstream.as_deref())
    }

    /// The signatures of `--known`.
    fn known(&self, file: Option<&Path>) -> Result<BTreeSet<String>, String> {
        match file {
            None => Ok(BTreeSet::new()),
            Some(file) if self.upstream.is_some() => read_known(file),
            Some(_) => {
                Err("--known is for scenarios of executables and for --upstream; the built-in cache has no list of known bugs, and a \
                     scenario with a profile names the bug of its release in the key `known`"
                    .into())
            }
        }
    }

    /// The one plan that is named. Prints the mistakes of its file.
    fn open_plan(&self, search: &Search) -> Result<Option<Cache>, String> {
        let scenario = self.named.first().and_then(|path| scenario::open_on(path, self.upstream.as_deref()));
        scenario.map(|scenario| Cache::of_plan(scenario, search.seed, search.timeout.0)).transpose()
    }
}

impl Commands for OnCache {
    fn run(&self, args: &super::run::Args) -> Ended {
        let known = self.known(args.known.as_deref())?;
        let Some(mut scenarios) = self.open() else { return Ok(BAD_INPUT) };
        for scenario in &mut scenarios {
            scenario.spec.known.extend(known.clone());
        }
        run::run(scenarios, args)
    }

    fn check(&self, args: &super::check::Args) -> Ended {
        Ok(self.open().map_or(BAD_INPUT, |scenarios| check::run(scenarios, args)))
    }

    fn hunt(&self, args: &super::hunt::Args) -> Ended {
        hunt::run(self, args)
    }

    fn shrink(&self, args: &shrink::Args, files: &shrink::Files) -> Ended {
        let Some(system) = self.open_plan(&args.search)? else { return Ok(BAD_INPUT) };
        let (failure, _) = system.failure()?;

        let wording = shrink::Wording { step: "step", flags: upstream_flag(self.upstream.as_deref()) };
        shrink::shrink(&system, failure, args, files, &wording)
    }

    fn explain(&self, args: &explain::Args) -> Ended {
        let Some(system) = self.open_plan(&args.search)? else { return Ok(BAD_INPUT) };
        let (failure, outcome) = system.failure()?;
        Ok(explain::explain(&failure, &outcome, args))
    }
}
