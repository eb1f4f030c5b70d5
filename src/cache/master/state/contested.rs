//! The versions in buckets that the late request of a deposed leader may still destroy.
//!
//! A leader journals them when it finishes the delete or rename of an earlier one. Nobody knows when that one wakes, so all later
//! leaders need them too. `ufs::contested` says how they are used.

use std::collections::{BTreeMap, VecDeque};

use super::State;
use super::command::Outcome;
use super::hash::SetHash;
use crate::wire::UfsRef;

/// How many URLs are remembered. The oldest is forgotten first.
pub const CONTESTED_MAX: usize = 10_000;

/// The last contested version of each URL.
#[derive(Debug, Clone, Default)]
pub(super) struct Contested {
    fingerprints: BTreeMap<String, String>,
    /// The keys of `fingerprints`, the oldest first.
    urls: VecDeque<String>,
    hash: SetHash,
}

impl Contested {
    pub fn insert(&mut self, version: UfsRef) {
        let UfsRef { url, fingerprint } = version;
        self.hash.add(&(&url, &fingerprint));
        if let Some(earlier) = self.fingerprints.insert(url.clone(), fingerprint) {
            self.hash.remove(&(&url, &earlier));
            self.urls.retain(|other| *other != url);
        }
        self.urls.push_back(url);

        if self.urls.len() > CONTESTED_MAX
            && let Some(oldest) = self.urls.pop_front()
            && let Some(fingerprint) = self.fingerprints.remove(&oldest)
        {
            self.hash.remove(&(&oldest, &fingerprint));
        }
    }

    /// The oldest comes first.
    pub fn versions(&self) -> Vec<UfsRef> {
        let version = |url: &String| UfsRef { url: url.clone(), fingerprint: self.fingerprints[url].clone() };
        self.urls.iter().map(version).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.urls.is_empty()
    }

    pub fn hash(&self) -> u128 {
        self.hash.get()
    }
}

impl State {
    /// The versions that no later object of their URL may look like.
    pub(crate) fn contested(&self) -> Vec<UfsRef> {
        self.contested.versions()
    }

    pub(super) fn contest(&mut self, versions: &[UfsRef]) -> Outcome {
        for version in versions {
            self.contested.insert(version.clone());
        }
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_url_is_forgotten_and_leaves_no_trace() {
        let version = |number: usize, tag: &str| UfsRef { url: format!("s3://b/{number}"), fingerprint: tag.into() };
        let mut overfull = Contested::default();
        let mut full = Contested::default();

        overfull.insert(version(1, "old"));
        overfull.insert(version(0, "old"));
        for number in 1..=CONTESTED_MAX {
            overfull.insert(version(number, "new"));
            full.insert(version(number, "new"));
        }

        assert_eq!(overfull.versions(), full.versions());
        assert_eq!(overfull.hash(), full.hash());
    }
}
