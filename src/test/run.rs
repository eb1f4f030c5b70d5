//! One run of a [`Test`](super::Test), from a line of the command's JSON. The cache and executables each have their own form.

use std::time::Duration;

use serde::Deserialize;
use stormglass_cache_sim::outcome::Outcome;
use stormglass_cache_sim::outcome::signature::signature;
use stormglass_cache_sim::report::Paint;
use stormglass_cache_sim::report::run::ending;
use stormglass_programs::Verdict;

use super::report::Finding;
use crate::base::visible;

const PROGRAM: &str = "stormglass";

#[derive(Debug, Clone)]
pub struct Run {
    pub scenario: String,
    pub path: String,
    /// Its verdict, with the names of what went wrong. It is made for a snapshot.
    pub ending: String,
    pub slowest_election: Option<Duration>,
    pub finding: Option<Finding>,
}

/// The fields that a report needs of a run of executables.
#[derive(Deserialize)]
struct OfExecutables {
    scenario: String,
    path: String,
    seed: u64,
    verdict: Verdict,
    signature: Option<String>,
    message: String,
    reproduce: String,
}

impl Run {
    /// A command that has passed has tolerated the signatures of its runs, such as that of an accepted loss.
    pub fn read(line: &str, has_command_passed: bool) -> Option<Self> {
        let of_executables = |run| Self::of_executables(run, has_command_passed);
        let of_cache = serde_json::from_str(line).map(|outcome| Self::of_cache(&outcome));
        of_cache.or_else(|_| serde_json::from_str(line).map(of_executables)).ok()
    }

    fn of_cache(outcome: &Outcome) -> Self {
        let mut names = Vec::from_iter(outcome.violations.iter().map(|violation| violation.name()));
        names.sort_unstable();
        names.dedup();

        let names = if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) };
        let declared = if outcome.as_declared() { "" } else { ", NOT as declared" };
        let elections = outcome.failovers.iter().filter_map(|it| Some(it.new_leader_at? - it.killed_at));

        let finding = signature(outcome).map(|name| Finding {
            name,
            path: outcome.path.clone(),
            seed: outcome.seed.0,
            command: outcome.reproduce(PROGRAM),
            text: ending(outcome, PROGRAM, Paint::PLAIN).trim().into(),
        });
        Self {
            scenario: outcome.scenario.clone(),
            path: outcome.path.clone(),
            ending: format!("{}{names}{declared}", outcome.verdict),
            slowest_election: elections.max(),
            finding,
        }
    }

    fn of_executables(run: OfExecutables, is_tolerated: bool) -> Self {
        let OfExecutables { scenario, path, seed, verdict, signature, message, reproduce } = run;
        let ending = signature.as_ref().map_or_else(|| verdict.to_string(), |name| format!("{verdict} ({name})"));

        // The command names this test's binary as the program.
        let arguments = reproduce.split_once(" run ").map_or("", |(_, arguments)| arguments);
        let finding = signature.filter(|_| !is_tolerated).map(|name| Finding {
            name,
            path: path.clone(),
            seed,
            command: format!("{PROGRAM} run {arguments}"),
            text: visible(&format!("{scenario}, seed {seed}: {verdict}\n{message}")).into_owned(),
        });
        Self { scenario, path, ending, slowest_election: None, finding }
    }
}
