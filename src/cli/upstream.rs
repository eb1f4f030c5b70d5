//! `--upstream DIR`: the flag, and one run on real Alluxio.
#![expect(clippy::disallowed_methods, reason = "it starts this program again, outside of any run")]

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::os;
use crate::cache::outcome::Outcome;
use crate::cache::outcome::progress::Progress;
use crate::cache::runner::Options;
use crate::cache::runner::upstream::{Installation, Ran, lack, refusal};
use crate::cache::scenario::Scenario;
use crate::world::engine::EngineKind;

/// The spin loops that a run cuts, as JSON.
const CUTS: &str = "STORMGLASS_CUTS";
/// Set once this program has a network namespace of its own.
const ISOLATED: &str = "STORMGLASS_ISOLATED";

#[derive(Debug, Default, clap::Args)]
pub struct Flag {
    /// Run real Alluxio 2.9 in place of our cache: an installation, or a directory that examples/alluxio/assemble has made.
    #[arg(long, value_name = "DIR")]
    upstream: Option<PathBuf>,
}

fn open(directory: &Path) -> Result<Installation, String> {
    Installation::open(directory, std::env::var_os("JAVA_HOME").map(PathBuf::from))
}

impl Flag {
    /// Its directory as an absolute path, if it is given.
    ///
    /// # Errors
    /// Why the directory cannot be used.
    pub fn directory(&self) -> Result<Option<String>, String> {
        let Some(directory) = &self.upstream else { return Ok(None) };
        open(directory)?;

        let absolute = directory.canonicalize().map_err(|error| error.to_string())?;
        Ok(Some(absolute.display().to_string()))
    }
}

/// Whether the scenario can run on its cache; prints why not.
pub fn takes(scenario: &Scenario, engine: EngineKind) -> bool {
    let Some(directory) = &scenario.upstream else { return true };
    let refusal = refusal(scenario, engine).or_else(|| lack(scenario, &open(Path::new(directory)).ok()?, engine));
    os::or_error(refusal.map_or(Ok(()), Err)).is_some()
}

/// Whether this process is a new start of a run that has begun already.
pub fn is_restarted() -> bool {
    [CUTS, ISOLATED].into_iter().any(|name| std::env::var_os(name).is_some())
}

/// Replaces this process by a new start of itself, after the words of `through`. It returns only with an error.
fn again(through: &[&str], (name, value): (&str, &str)) -> String {
    let program = std::env::current_exe().map_or_else(|_| os::program().into(), OsString::from);
    let mut words = through.iter().map(OsString::from).chain([program]).chain(std::env::args_os().skip(1));
    let first = words.next().unwrap_or_default();
    let error = Command::new(&first).args(words).env(name, value).exec();
    format!("cannot start {}: {error}", first.display())
}

/// Runs a scenario on the Alluxio in `directory`.
///
/// # Errors
/// Why it cannot run on this machine.
pub fn run(
    directory: &str,
    scenario: &Scenario,
    options: Options,
    progress: &mut dyn Progress,
) -> Result<Outcome, String> {
    if options.engine == EngineKind::Live && std::env::var_os(ISOLATED).is_none() {
        return Err(again(&["unshare", "--user", "--map-root-user", "--net"], (ISOLATED, "1")));
    }
    let cuts: Vec<u64> = std::env::var(CUTS).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default();
    match crate::cache::runner::upstream::run(scenario, (&open(Path::new(directory))?, &cuts), options, progress)? {
        Ran::Judged(outcome) => Ok(*outcome),
        Ran::NeedsCuts(cuts) => {
            os::err("a thread spins without a system call; the run starts again, and cuts that loop\n");
            Err(again(&[], (CUTS, &serde_json::json!(cuts).to_string())))
        }
    }
}
