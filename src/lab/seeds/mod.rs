//! A test over many seeds. Each runs in a child process, on all cores; a failure is shrunk and kept in a folder.

mod alone;
mod call;
pub(crate) mod command;
mod copies;
mod env;
mod folder;
mod plan;
mod regressions;
mod replay;
pub mod session;
pub(crate) mod steering;
mod sweep;
mod system;

use std::any::type_name_of_val;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use self::alone::Request;
use self::call::Call;
use self::plan::Plan;
use self::sweep::Sweep;
use crate::rt::platform;
use crate::sim::tell::{fail, mistake, say};
use crate::sim::{Ending, Sim};

/// The seeds and the settings of a test; see [`seeds`].
#[derive(Debug, Clone)]
#[must_use = "call `run`"]
pub struct Seeds {
    range: Range<u64>,
    timeout: Duration,
    shrink: Duration,
    hunt: Option<Duration>,
    failures: Option<PathBuf>,
    corpus: Option<PathBuf>,
    must_reach: Vec<&'static str>,
    enumerates: bool,
    plans: Option<PathBuf>,
    known: BTreeSet<String>,
    boot: Option<fn(&Sim)>,
}

/// Runs a test with each of these seeds.
///
/// ```no_run
/// # async fn serve() {}
/// # async fn put(_: u32) {}
/// # async fn get() -> u32 { 0 }
/// # use std::time::Duration;
/// stormglass_lab::seeds(0..200).run(|sim| {
///     sim.host("db", serve);
///     sim.run(async { put(7).await });
///     sim.power_loss("db").lasts(Duration::from_secs(5));
///     assert_eq!(sim.run(async { get().await }), 7);
/// });
/// ```
pub const fn seeds(range: Range<u64>) -> Seeds {
    let (timeout, shrink) = (Duration::from_secs(120), Duration::from_secs(60));
    Seeds {
        range,
        timeout,
        shrink,
        hunt: None,
        failures: None,
        corpus: None,
        must_reach: Vec::new(),
        enumerates: false,
        plans: None,
        known: BTreeSet::new(),
        boot: None,
    }
}

/// Why a test did not pass.
#[derive(Debug)]
enum Failed {
    /// A seed failed.
    Found(String),
    /// Seeds have failed, and none in the expected way.
    Unexpected(String),
    /// The test could not be carried out.
    Void(String),
    /// All seeds passed, and that proves nothing.
    Vacuous(String),
}

impl Failed {
    fn said(&self) -> &str {
        match self {
            Self::Found(said) | Self::Unexpected(said) | Self::Void(said) | Self::Vacuous(said) => said,
        }
    }
}

impl Seeds {
    /// The wall-clock time after which one run is killed and fails the test. The default is two minutes.
    pub const fn timeout(mut self, time: Duration) -> Self {
        self.timeout = time;
        self
    }

    /// The wall-clock time for shrinking and explaining each failure. The default is one minute.
    pub const fn shrink_for(mut self, time: Duration) -> Self {
        self.shrink = time;
        self
    }

    /// Calls this function before the test, once for each sixteen consecutive seeds. Use it for a start that takes long.
    ///
    /// Those seeds go on from copies of that simulation. So they share all that the boot has drawn, such as the distances
    /// between the hosts. A boot must not start a storm.
    pub const fn boot(mut self, boot: fn(&Sim)) -> Self {
        self.boot = Some(boot);
        self
    }

    /// Runs new seeds for this wall-clock time in place of the range, and goes on after a failure. `STORMGLASS_FOR` does the same.
    pub const fn hunt_for(mut self, time: Duration) -> Self {
        self.hunt = Some(time);
        self
    }

    /// Replaces the test's first storm by an enumeration. Each seed runs once without faults. It then runs again for
    /// each fault of that storm at each of its disk calls and messages. Any later storm of the test has no faults.
    pub const fn enumerate(mut self) -> Self {
        self.enumerates = true;
        self
    }

    /// Failure folders go to `FOLDER/PACKAGE/TEST/`. The default is `target/stormglass`; `STORMGLASS_FAILURES` overrides both.
    pub fn failures(mut self, folder: impl Into<PathBuf>) -> Self {
        self.failures = Some(folder.into());
        self
    }

    /// Keeps the runs that show new behaviour in `FOLDER/PACKAGE/TEST/`, and runs variations of their storms. The range then only
    /// says how many runs there are. In a hunt, `STORMGLASS_CORPUS` does the same.
    pub fn corpus(mut self, folder: impl Into<PathBuf>) -> Self {
        self.corpus = Some(folder.into());
        self
    }

    /// Runs each plan in this folder before the seeds, as a regression test. All of them must be plans of this test.
    pub fn plans(mut self, folder: impl Into<PathBuf>) -> Self {
        self.plans = Some(folder.into());
        self
    }

    /// Counts the failures with this signature, which then fail no seed. A signature is the name of a failure's folder.
    /// Some seed must still run the test to its end.
    pub fn known(mut self, signature: &str) -> Self {
        self.known.insert(signature.into());
        self
    }

    /// Fails the test if no seed reaches this [`reachable!`](crate::reachable) or [`sometimes!`](crate::sometimes) marker.
    pub fn must_reach(mut self, marker: &'static str) -> Self {
        self.must_reach.push(marker);
        self
    }

    /// Runs the test. The closure must contain the whole test: it is called for each seed in a child process.
    ///
    /// # Panics
    /// If a seed fails.
    pub fn run<E: Ending>(self, test: impl Fn(&Sim) -> E + Sync) {
        if let Some(Err(failed)) = self.carry_out(&test, None) {
            fail(failed.said());
        }
    }

    /// Runs a test of code with a planted bug, to show that the test can fail. Any failure counts, so prefer [`Self::catch_failure`].
    ///
    /// # Panics
    /// If no seed fails.
    pub fn catch<E: Ending>(self, test: impl Fn(&Sim) -> E + Sync) {
        self.catch_failure("", test);
    }

    /// As [`Self::catch`], for the failure whose message or signature contains `expected`. The search goes on after any other failure.
    ///
    /// # Panics
    /// If no seed fails that way. The message lists the other failures.
    pub fn catch_failure<E: Ending>(self, expected: &str, test: impl Fn(&Sim) -> E + Sync) {
        let seeds = || chosen().unwrap_or_else(|| self.range.clone());

        match self.carry_out(&test, Some(expected)) {
            None => {}
            Some(Err(Failed::Found(found))) => say(&found),
            Some(Err(Failed::Void(why))) => fail(&why),
            Some(Err(Failed::Unexpected(others))) => fail(&format!(
                "none of the seeds {:?} fails with {expected:?}; they fail otherwise:\n{others}",
                seeds()
            )),
            Some(_) => fail(&format!("none of the seeds {:?} finds the bug", seeds())),
        }
    }

    /// The result of all seeds; none if the environment asked for a single run, which panics if it fails.
    fn carry_out<E: Ending>(
        &self,
        test: &(impl Fn(&Sim) -> E + Sync),
        expected: Option<&str>,
    ) -> Option<Result<(), Failed>> {
        // Elsewhere the service's hash maps and clocks would not follow the seed.
        platform::require_linux("a test with `seeds(..)`").unwrap_or_else(|why| fail(&why));

        let name = name(type_name_of_val(test));
        let call = Call::next(&name);
        if call.is_skipped() {
            return None;
        }
        let request = if let Some(path) = env::text(env::PLAN) {
            let plan = Plan::read(Path::new(&path)).unwrap_or_else(|why| mistake(&why));
            if plan.test != name {
                mistake(&format!(
                    "{path} is a plan of the test `{}`: run only that, or change `test` in the file",
                    plan.test
                ));
            }
            Request {
                command: call.selector() + &command::of_plan(&name, Path::new(&path)),
                test: name,
                seed: plan.seed,
                date: plan.date,
                plan: Some(plan),
            }
        } else if let Some(seed) = env::parsed(env::SEED) {
            let date = env::date();
            let command = call.selector() + &command::of_seed(&name, seed, date);
            Request { command, test: name, seed, date: Some(date), plan: None }
        } else {
            let known = sweep::markers();
            if let Some(unknown) = self.must_reach.iter().find(|marker| !known.contains(*marker)) {
                return Some(Err(Failed::Void(format!("the program has no marker \"{unknown}\"; it has {known:?}"))));
            }
            let result = Sweep::new(self, &name, &call, expected).run();
            if let (Err(failed), None) = (&result, expected) {
                Call::failed(&name, failed.said());
            }
            return Some(result);
        };
        if replay::runs_here() {
            alone::run(&request, self, test);
        } else {
            replay::in_child(&request.test);
        }
        None
    }
}

/// The test's full name: that of its thread, or else of the function around its closure.
fn name(closure: &str) -> String {
    let of_thread = env::thread_name().filter(|name| name != "main");
    of_thread.unwrap_or_else(|| {
        let path = closure.split("::{{closure}}").next().unwrap_or(closure);
        path.split_once("::").map_or(path, |(_, inside)| inside).to_owned()
    })
}

/// The seeds that the environment names.
fn chosen() -> Option<Range<u64>> {
    let text = env::text("STORMGLASS_SEEDS")?;
    let (from, to) = text.split_once("..").unwrap_or(("0", &text));
    let bad = |_| fail(&format!("STORMGLASS_SEEDS={text}: write a count or a range, such as 1000 or 1000..2000"));
    Some(from.parse().unwrap_or_else(bad)..to.parse().unwrap_or_else(bad))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;

#[cfg(test)]
mod rules {
    use super::*;

    #[test]
    fn a_test_is_found_by_what_its_closure_belongs_to() {
        assert_eq!(
            name("my_crate::tests::it_works::{{closure}}"),
            "seeds::rules::a_test_is_found_by_what_its_closure_belongs_to"
        );
        let other = std::thread::scope(|scope| {
            scope.spawn(|| name("it::raft::it_works::{{closure}}::{{closure}}")).join().unwrap()
        });
        assert_eq!(other, "raft::it_works");
    }
}
