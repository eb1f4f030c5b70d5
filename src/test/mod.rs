//! Runs scenario files from a test in another crate: [`Test`], its [`Report`], and the [`Finding`]s in that.

mod enumerated;
mod program;
mod report;
mod run;

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

pub use self::enumerated::Enumerated;
use self::program::{fail, say};
pub use self::report::{Finding, Report};
use crate::harness::search::files;

/// A scenario file of the cache or of your own programs, or a folder of them, to run over seeds.
///
/// ```no_run
/// # /*
/// #[test]
/// # */
/// fn the_cache_survives_its_leader() {
///     let report = stormglass::Test::new("tests/failover.yaml").seeds(0..20).run();
///     insta::assert_snapshot!(report);
/// }
/// ```
///
/// Each run has a process of its own, on all cores. That process is the test's binary, so nothing has to be installed.
#[derive(Debug, Clone)]
#[must_use = "call `run`"]
pub struct Test {
    path: PathBuf,
    seeds: Option<Range<u64>>,
    timeout: Duration,
    failures: Option<PathBuf>,
}

impl Test {
    /// A relative path starts at the working directory, which cargo sets to the package's folder.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), seeds: None, timeout: Duration::from_secs(300), failures: None }
    }

    /// The seeds of each scenario. The default is the scenario's own `seed`, or 0.
    pub const fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.seeds = Some(seeds);
        self
    }

    /// The wall-clock time after which a run is killed and fails, in whole seconds. The default is five minutes.
    pub const fn timeout(mut self, time: Duration) -> Self {
        self.timeout = time;
        self
    }

    /// Where failures are kept, with their plan and timeline. The default is `target/stormglass/PACKAGE/TEST/`.
    pub fn failures(mut self, folder: impl Into<PathBuf>) -> Self {
        self.failures = Some(folder.into());
        self
    }

    /// Runs every seed.
    ///
    /// `STORMGLASS_SEED=7` or `STORMGLASS_SEEDS=0..200` runs those seeds first. The report is always of the test's own, so that its
    /// snapshot holds.
    ///
    /// # Panics
    /// If a run does not end as its scenario declares, with the command that replays it; or if a scenario is invalid.
    pub fn run(self) -> Report {
        if let Some(seeds) = program::chosen_seeds() {
            say(&self.require(Some(&seeds)).to_string());
        }
        self.require(self.seeds.as_ref())
    }

    /// Runs the test's own seeds, and leaves it to the caller to judge the [findings](Report::findings).
    ///
    /// # Panics
    /// If a scenario is invalid.
    pub fn report(self) -> Report {
        self.sweep(self.seeds.as_ref())
    }

    /// Runs each seed without faults, and then once for each fault at each of its disk calls, messages and requests.
    ///
    /// The default seed is 0. The scenario may be one of executables too.
    ///
    /// # Panics
    /// If a run fails, with the folder of its plan; if no fault had an effect; or if a scenario cannot be enumerated.
    pub fn enumerate(self) -> Enumerated {
        let folder = self.folder();
        let summary = program::enumerate(&self.path, self.seeds.as_ref(), self.timeout, &folder);
        Enumerated::read(summary.unwrap_or_else(|why| fail(&why)), &folder)
    }

    fn require(&self, seeds: Option<&Range<u64>>) -> Report {
        let report = self.sweep(seeds);
        match report.failure(program::test_name().as_deref(), &self.folder()) {
            Some(text) => fail(&text),
            None => report,
        }
    }

    fn sweep(&self, seeds: Option<&Range<u64>>) -> Report {
        Report::of(program::sweep(&self.path, seeds, self.timeout, &self.folder()).unwrap_or_else(|why| fail(&why)))
    }

    fn folder(&self) -> PathBuf {
        let own = program::package().into_iter().chain(program::test_name().map(|name| name.replace("::", ".")));
        self.failures.clone().unwrap_or_else(|| files::tests_folder().join(own.collect::<PathBuf>()))
    }
}
