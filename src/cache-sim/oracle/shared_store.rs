//! S14, S15 and S17 in the shared directory, which another program changes behind the cache's back.
//!
//! The cache may destroy a file of that program only if its user has removed it while the cache showed that very version.
//! One read returns one version. In the end, `fs loadMetadata` must show
//! or name every file that the store has. The history has no calls on this directory, because the namespace model cannot
//! follow what the masters know of it.

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::{Import, ImportKind, Run};
use super::tally::Tally;
use super::violation::Violation;
use crate::base::{Content, SimTime};

/// The name of the directory, which lies in the root of the work.
pub(crate) const SHARED_DIRECTORY: &str = "shared-with-another-program";

/// Whether a path or a URL is at or below the shared directory.
pub(crate) fn is_shared(path: &str) -> bool {
    path.split('/').any(|name| name == SHARED_DIRECTORY)
}

/// The bytes of the other program's file of this length.
pub(crate) fn content_of(length: u64) -> Vec<u8> {
    Content::of(SHARED_DIRECTORY, length).bytes(0, length as usize)
}

/// What a run has left of the shared directory. Each file of the other program has a length of its own, which names it.
#[derive(Debug, Default, Clone)]
pub(crate) struct SharedStoreEvidence {
    /// The files that neither the other program has removed nor the user has named, by length.
    pub owed: BTreeMap<u64, ForeignFile>,
    /// The lengths of the files that the store has in the end.
    pub left: BTreeSet<u64>,
    /// None if the run has ended without its final scan.
    pub last_load: Option<LastLoad>,
    pub reads: Vec<SharedRead>,
}

/// A file that the other program has stored.
#[derive(Debug, Clone)]
pub(crate) struct ForeignFile {
    pub path: String,
    pub stored_at: SimTime,
    /// The user's commands near it since then.
    pub commands: Vec<String>,
    /// The commands that were aimed at its path while their user saw another version there, or none.
    pub near_misses: Vec<NearMiss>,
}

/// A command that names a file after all, if the cache comes to show that file before the command takes effect.
#[derive(Debug, Clone)]
pub(crate) struct NearMiss {
    pub path: String,
    /// When its user looked.
    pub from: SimTime,
    /// When it was answered, if ever.
    pub until: SimTime,
}

/// A read from the start of a file, through one handle.
#[derive(Debug, Clone)]
pub(crate) struct SharedRead {
    pub path: String,
    pub at: SimTime,
    /// The length of the file that was opened.
    pub length: u64,
    /// How many bytes were asked for.
    pub asked: u64,
    pub bytes: Vec<u8>,
}

/// The `fs loadMetadata -R` at the end of a run.
#[derive(Debug, Default, Clone)]
pub(crate) struct LastLoad {
    /// The lengths of the store's files, by path.
    pub stored: BTreeMap<String, u64>,
    /// The same for the stored files that the cache shows afterwards.
    pub shown: BTreeMap<String, u64>,
    /// The paths that the command has named as hidden. That of a directory ends with a slash.
    pub named: Vec<String>,
}

pub(super) fn kept(run: Run<'_>) -> Tally {
    let evidence = &run.evidence.shared_store;
    let mut tally = Tally::default();

    for (length, file) in &evidence.owed {
        let is_named = || file.near_misses.iter().any(|command| has_come_into_view(run, command));
        tally.check((!evidence.left.contains(length) && !is_named()).then(|| destroyed(file)));
    }
    tally
}

/// Whether the cache has shown another version at the command's path by the time of its answer. A restore may bring any back.
fn has_come_into_view(run: Run<'_>, NearMiss { path, from, until }: &NearMiss) -> bool {
    let restores =
        |import: &Import| matches!(import.kind, ImportKind::Restore { .. }) && (from..=until).contains(&&import.at);
    run.evidence.is_sighted(path, *from, *until) || run.imports().any(restores)
}

pub(super) fn reads(run: Run<'_>) -> Tally {
    let mut tally = Tally::default();

    for SharedRead { path, at, length, asked, bytes } in &run.evidence.shared_store.reads {
        let mut version = content_of(*length);
        version.truncate(*asked as usize);

        tally.check((*bytes != version).then(|| {
            let same = bytes.iter().zip(&version).take_while(|(read, stored)| read == stored).count();
            let seen =
                format!("at {at:.3} s a read of {path} left the version that it had opened, from byte {same} on");
            Violation::ProgramBroken { program: "shared_store".into(), seen }
        }));
    }
    tally
}

fn destroyed(ForeignFile { path, stored_at, commands, .. }: &ForeignFile) -> Violation {
    let commands = if commands.is_empty() { "none".into() } else { commands.join(", ") };
    let seen = format!(
        "another program stored {path} at {stored_at:.3} s; it is gone without a copy, and no command has named that version \
         (commands since then: {commands})"
    );
    Violation::ForeignObjectDestroyed { seen }
}

pub(super) fn visible(run: Run<'_>) -> Tally {
    let mut tally = Tally::default();
    let Some(load) = &run.evidence.shared_store.last_load else { return tally };

    for (path, length) in &load.stored {
        let names_it = |named: &String| named == path || named.ends_with('/') && path.starts_with(named);
        let is_found = load.shown.get(path) == Some(length) || load.named.iter().any(names_it);

        tally.check((!is_found).then(|| Violation::StoredFileUnseen { path: path.clone() }));
    }
    tally
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::RunRecord;
    use crate::oracle::evidence::Evidence;

    fn findings(shared_store: SharedStoreEvidence) -> Vec<&'static str> {
        findings_in(&Evidence { shared_store, ..Evidence::default() })
    }

    fn findings_in(evidence: &Evidence) -> Vec<&'static str> {
        let record = RunRecord::default();
        let run = Run::new(&record, evidence);

        kept(run).and(visible(run)).and(reads(run)).violations.iter().map(Violation::name).collect()
    }

    /// The store owes a file of 7 bytes, and has one of the length `left`.
    fn owing(near_misses: Vec<NearMiss>, left: u64) -> SharedStoreEvidence {
        let file = ForeignFile { path: "/d/a".into(), stored_at: SimTime::ZERO, commands: Vec::new(), near_misses };
        SharedStoreEvidence { owed: [(7, file)].into(), left: [left].into(), ..SharedStoreEvidence::default() }
    }

    #[test]
    fn a_file_that_nobody_has_named_must_be_left() {
        assert_eq!(findings(owing(Vec::new(), 7)), [""; 0]);
        assert_eq!(findings(owing(Vec::new(), 8)), ["ForeignObjectDestroyed"]);
    }

    #[test]
    fn a_command_on_its_path_may_destroy_a_file_only_once_the_cache_shows_it() {
        let with_sighting = |path: &str, second| {
            let unlink = NearMiss { path: "/d/a".into(), from: SimTime::from_secs(10), until: SimTime::from_secs(12) };
            let sightings = vec![(path.into(), SimTime::from_secs(second))];
            findings_in(&Evidence { shared_store: owing(vec![unlink], 8), sightings, ..Evidence::default() })
        };

        assert_eq!(with_sighting("/d/a", 11), [""; 0]);
        for (path, second) in [("/d/b", 11), ("/d/a", 9), ("/d/a", 20)] {
            assert_eq!(with_sighting(path, second), ["ForeignObjectDestroyed"], "{path} at {second} s");
        }
    }

    #[test]
    fn one_read_returns_one_version() {
        let reading = |asked, bytes: &[u8]| {
            let read = SharedRead { path: "/d/a".into(), at: SimTime::ZERO, length: 40, asked, bytes: bytes.into() };
            findings(SharedStoreEvidence { reads: vec![read], ..SharedStoreEvidence::default() })
        };
        let opened = content_of(40);
        let mixed = [&opened[..20], &content_of(50)[20..40]].concat();

        assert_eq!(reading(100, &opened), [""; 0]);
        assert_eq!(reading(20, &opened[..20]), [""; 0]);
        assert_eq!(reading(100, &mixed), ["ProgramBroken"]);
        assert_eq!(reading(100, &opened[..20]), ["ProgramBroken"]);
    }

    #[test]
    fn a_stored_file_must_be_shown_in_its_version_or_named() {
        for (shown, named, expected) in [
            (7, "/other", None),
            (8, "/d/a", None),
            (8, "/d/", None),
            (8, "/d", Some("StoredFileUnseen")),
            (8, "/other", Some("StoredFileUnseen")),
            (8, "/d/a/", Some("StoredFileUnseen")),
        ] {
            let load = LastLoad {
                stored: [("/d/a".into(), 7)].into(),
                shown: [("/d/a".into(), shown)].into(),
                named: vec![named.into()],
            };
            let evidence = SharedStoreEvidence { last_load: Some(load), ..SharedStoreEvidence::default() };

            assert_eq!(findings(evidence), Vec::from_iter(expected), "{shown} {named}");
        }
    }
}
