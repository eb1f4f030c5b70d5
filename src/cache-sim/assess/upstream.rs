//! What differs in the assessment of real Alluxio.

use super::setup::mounts_in_words;
use super::{Failure, Row, Setup};
use crate::outcome::Outcome;
use crate::outcome::signature::{KNOWN, LOST_TO_KNOWN};
use crate::runner::upstream::{Bug, Parts, can_use_mount};
use crate::scenario::{Access, LoadError, load, text};
use crate::world::engine::EngineKind;

impl Setup {
    /// The same configuration on the real Alluxio in `directory`.
    ///
    /// # Errors
    /// What is wrong with the manifests for that release.
    pub fn on_upstream(&self, directory: &str) -> Result<Self, LoadError> {
        let mut base = self.base.clone();
        let uses_mount = can_use_mount(&self.scenario);
        base.access = uses_mount.then_some(Access::Mount);
        // A confirmed bug is a result here, and the report counts what it has lost.
        base.known.extend(Bug::ALL.map(|bug| bug.signature().into()));

        let files = &self.scenario.files;
        let read = |path: &str| files.get(path).map(|text| text.clone().into_bytes()).ok_or("no such file".into());
        let written = text::text(&text::value(&base));
        let scenario = load::parse_for(&self.scenario.path, written, &read, Some(directory))?;

        let of_model = mounts_in_words(&self.mounts);
        let mut assumptions = Vec::from_iter(self.assumptions.iter().filter(|line| **line != of_model).cloned());
        assumptions.push(String::from(if uses_mount {
            "on real Alluxio, the clients are threads of one pod that mounts the dataset's claim"
        } else {
            "on real Alluxio, the clients use the Java client, because they write and the mount is read-only"
        }));

        let mut real = self.clone();
        real.scenario = scenario;
        real.base = base;
        real.assumptions = assumptions;
        Ok(real)
    }

    pub const fn is_real(&self) -> bool {
        self.scenario.upstream.is_some()
    }

    /// Why a failure cannot happen to the real Alluxio of this configuration, if it cannot.
    pub(super) fn lacks_on_upstream(&self, failure: &Failure) -> Option<&'static str> {
        if !self.is_real() {
            return None;
        }

        let parts = Parts::wanted(&self.scenario, EngineKind::Glass);
        match failure.name.as_str() {
            Failure::STORM => Some("`hunt --upstream` runs the storms of real Alluxio"),
            Failure::FUSE_CRASH if !parts.mount => Some("the clients of real Alluxio use no mount"),
            Failure::STORE_OUTAGE if !parts.buckets => Some("only an s3:// mount of real Alluxio can fail"),
            _ if failure.file.is_some() => Some("Chaos Mesh experiments run only on the model"),
            _ => None,
        }
    }
}

/// The signatures of the confirmed bugs that a run has met.
pub(super) fn bugs_of(outcome: &Outcome) -> impl Iterator<Item = &str> {
    outcome.counters.keys().filter_map(|counter| counter.strip_prefix(KNOWN))
}

/// How many acknowledged files those bugs have lost.
pub(super) fn files_lost_to_bugs(outcome: &Outcome) -> usize {
    outcome.counters.get(LOST_TO_KNOWN).map_or(0, |files| *files as usize)
}

/// Whether one of those bugs has undone a change, or has served wrong bytes.
pub(super) fn has_wrong_data(outcome: &Outcome) -> bool {
    let keep_data = [
        Bug::EmptyJournalVotesTwice,
        Bug::FollowerStaysOut,
        Bug::RenameKeepsLock,
        Bug::WebPortIsInUse,
        Bug::TornLogEntry,
    ];
    bugs_of(outcome).any(|bug| keep_data.iter().all(|harmless| harmless.signature() != bug))
}

impl Row {
    /// Notes each confirmed bug that its runs have met.
    pub(super) fn note_bugs(&mut self, outcomes: &[&Outcome]) {
        for bug in Bug::ALL.map(Bug::signature) {
            let runs = outcomes.iter().filter(|outcome| bugs_of(outcome).any(|own| own == bug)).count();
            if runs > 0 {
                self.notes.push(format!("{runs} of {} runs met the confirmed bug {bug}", self.runs));
            }
        }
    }
}
