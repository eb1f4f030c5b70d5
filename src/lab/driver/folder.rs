//! Failure folders: the plan of a failed run, its timeline, and the files that describe it.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::path::{Path, PathBuf};

use super::system::{Ending, Input, Run, SystemUnderTest};
use super::version::{version, with_version};
use crate::base::{Seed, visible, visible_line};
use crate::harness::search::failures::{self, REPORT, Seen, Store};
use crate::harness::search::files;

/// One file: its path in the folder, and its text.
pub type File = (String, String);

/// What a system puts into a failure folder.
pub struct FailureFiles {
    /// The scenario or the test, as the folder's list of runs names it.
    pub scenario: String,
    /// Tells runs with one signature apart; see `Store::keep_as`.
    pub variant: String,
    /// The steps of the plan.
    pub steps: usize,
    /// The plan is `SIGNATURE.yaml`.
    pub files: Vec<File>,
    /// Whether the plan is replayed at once, for its timeline.
    pub has_timeline: bool,
}

/// A folder of failure folders.
pub struct Folders {
    folder: PathBuf,
    store: Store,
    /// The runs of the hunt so far, if that hunt spaces its further plans.
    runs: Option<u64>,
    /// By signature and variant: after how many runs the last plan was offered to the store.
    offered: BTreeMap<(String, String), u64>,
}

/// Each plan that is kept costs a replay from the boot. So a hunt makes this many runs between two plans of one
/// failure, or else a common failure would take most of a short hunt.
const RUNS_BETWEEN_PLANS: u64 = 25;

impl Folders {
    /// The folder need not exist yet. With `replaces_plans`, a plan replaces those of earlier commands even if they are smaller.
    pub fn new(folder: &Path, replaces_plans: bool) -> Self {
        let store = Store::new(folder);
        let store = if replaces_plans { store.replacing() } else { store };
        Self { folder: folder.to_owned(), store, runs: None, offered: BTreeMap::new() }
    }

    /// Says how many runs the hunt has made. From then on, further plans of a failure are spaced.
    pub(super) const fn note_runs(&mut self, runs: u64) {
        self.runs = Some(runs);
    }

    /// Whether a plan may be kept now. A signature's shortest plan may always be kept, and so may a new variant.
    fn is_due(&mut self, signature: &str, kept: &FailureFiles) -> bool {
        let Some(runs) = self.runs else { return true };
        let failure = (signature.to_owned(), kept.variant.clone());

        let is_recent = self.offered.get(&failure).is_some_and(|last| runs < last + RUNS_BETWEEN_PLANS);
        if is_recent && !self.store.is_shortest(signature, kept.steps) {
            return false;
        }
        self.offered.insert(failure, runs);
        true
    }

    /// Keeps a run if it has failed. Returns its plan file if that did not fail the same way again.
    ///
    /// # Errors
    /// The failure folder that could not be written, and why.
    pub fn keep<S: SystemUnderTest>(
        &mut self,
        system: &S,
        input: &Input,
        run: &Run<S::Outcome>,
    ) -> Result<Option<PathBuf>, (PathBuf, io::Error)> {
        let Some(signature) = run.ending.signature() else { return Ok(None) };
        let own_folder = self.folder.join(signature);

        let mut kept = match system.failure_files(input, &run.outcome, signature) {
            Ok(Some(kept)) => kept,
            Ok(None) => return Ok(None),
            Err(error) => return Err((own_folder, error)),
        };

        let plan_name = format!("{signature}.yaml");
        if let Some((_, plan)) = kept.files.iter_mut().find(|(name, _)| *name == plan_name) {
            *plan = with_version(plan);
        }

        let seen = Seen { scenario: kept.scenario.clone(), seed: input.seed, variation: input.variation_text() };
        if !self.is_due(signature, &kept) {
            return self.store.list(signature, &seen).map(|()| None).map_err(|error| (own_folder, error));
        }

        let mut unrepeatable = None;
        let mut replay_error = None;
        let written = self.store.keep_as(signature, &kept.variant, seen, kept.steps, |folder| {
            if system.has_private_plan(input) {
                files::make_private_dir(folder)?;
            }
            write_all(folder, &kept.files)?;

            if kept.has_timeline {
                let plan = failures::plan(folder);
                match system.confirm(&plan, &folder.join(REPORT)) {
                    Some(again) if again.signature() == Some(signature) => {}
                    // A replay that cannot write its timeline, as on a full disk, says nothing about the plan.
                    Some(Ending::Void(why)) => replay_error = Some(io::Error::other(why)),
                    _ => unrepeatable = Some(plan),
                }
            }
            Ok(())
        });

        match written.err().or(replay_error) {
            Some(error) => Err((own_folder, error)),
            None => Ok(unrepeatable),
        }
    }

    /// The folder of the failure with the shortest plan.
    pub fn shortest(&self) -> Option<PathBuf> {
        self.store.shortest()
    }
}

/// Makes the timeline and the reports of a failure folder describe its shrunk plan. Returns the run of that plan.
///
/// # Errors
/// As std's.
pub fn report_shrunk<S: SystemUnderTest>(system: &S, folder: &Path) -> io::Result<Option<Run<S::Outcome>>> {
    let plan = failures::shrunk(&failures::plan(folder));
    let Some(run) = system.replay(&plan, &folder.join(REPORT)) else { return Ok(None) };

    let name = plan.file_stem().unwrap_or_default().to_string_lossy();
    write_all(folder, &system.describe(&run.outcome, &name))?;
    Ok(Some(run))
}

fn write_all(folder: &Path, all: &[File]) -> io::Result<()> {
    for (path, text) in all {
        files::write(&folder.join(path), text)?;
    }
    Ok(())
}

/// The `README.md` of a failure folder.
pub struct Readme<'a> {
    /// Reproduces the failure when run in the folder.
    pub command: &'a str,
    /// The name of the scenario.
    pub scenario: &'a str,
    /// The run's seed.
    pub seed: Seed,
    /// The run's verdict.
    pub verdict: &'a str,
    /// What went wrong, the most telling first.
    pub problems: &'a [String],
}

impl Readme<'_> {
    /// How the command names a program that was started as `program`. A relative path would not lead to it from the folder.
    pub fn program(program: &str) -> String {
        match std::path::absolute(program) {
            Ok(path) if program.contains('/') => path.to_string_lossy().into_owned(),
            _ => program.into(),
        }
    }

    /// The file's text.
    pub fn text(&self) -> String {
        let Self { command, seed, verdict, .. } = self;
        // A backtick would end the code span.
        let scenario = visible_line(self.scenario).replace('`', "'");

        let mut text = format!("```sh\n{command}\n```\n\nreproduces the failure when run in this folder. ");
        let _ = write!(text, "It came from `{scenario}`, seed {seed}, and ended as: {verdict}.\n\n");

        for problem in self.problems {
            let _ = writeln!(text, "    {}", visible(problem).lines().collect::<Vec<_>>().join("\n    "));
        }

        let _ = writeln!(
            text,
            "\n`index.html` shows the run in a browser, unless it did not end. `report.txt` is the whole report, `outcome.json` the same as \
             data, and `seen.jsonl` lists all runs with this failure signature. The plan and its manifests are exact copies, including any \
             credentials: check them before you share this folder. stormglass {}",
            version()
        );
        text
    }
}
