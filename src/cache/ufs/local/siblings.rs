//! Remembers what the cache's own calls have done to the fingerprints of files with several hard links.
//!
//! A delete, a rename or a `chmod` of one name changes the fingerprint of the other names too. That must not pass for a new version.

use std::collections::BTreeMap;
use std::sync::Mutex;

use super::LocalStore;
use super::version::{fingerprint, is_same_file};
use crate::base::lock;
use crate::rt::fs::File;
use crate::rt::fs::unix::{self, Type};

/// How many changes are remembered.
const CHANGES_MAX: usize = 100_000;

/// The fingerprints that this process has changed, each with the one that it has become.
#[derive(Default)]
pub(super) struct Siblings(Mutex<BTreeMap<String, String>>);

impl Siblings {
    /// Whether the calls of this process alone have made the version `found` of the version `known`.
    pub fn leads_to(&self, known: &str, found: &str) -> bool {
        let changes = lock(&self.0);
        let later = std::iter::successors(changes.get(known), |version| changes.get(*version));

        // A clock that steps back could make a circle.
        later.take(changes.len()).any(|version| version == found)
    }

    fn note(&self, before: String, after: String) {
        let mut changes = lock(&self.0);
        if changes.len() >= CHANGES_MAX {
            changes.clear();
        }
        changes.insert(before, after);
    }
}

impl LocalStore {
    /// Runs a change of the files at `paths`, and notes what it does to those that have further names.
    pub(super) async fn minding_siblings<T>(&self, paths: &[&str], change: impl Future<Output = T>) -> T {
        let mut linked = Vec::new();
        // The fingerprints of a simulated disk have no change time.
        for path in paths.iter().filter(|_| self.guard.is_some()) {
            linked.extend(open_if_linked(path).await);
        }

        let done = change.await;

        for (file, before) in linked {
            let Ok(after) = file.status().await.map(|status| fingerprint(&status)) else { continue };
            if after != before && is_same_file(&before, &after) {
                self.siblings.note(before, after);
            }
        }
        done
    }
}

/// The open file and its fingerprint. The handle still tells the status once this name is gone.
async fn open_if_linked(path: &str) -> Option<(File, String)> {
    let found = unix::link_status(path).await.ok().filter(|found| found.kind == Type::File && found.links > 1)?;
    Some((File::open(path).await.ok()?, fingerprint(&found)))
}
