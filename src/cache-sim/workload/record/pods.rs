//! What pods do to the contents of files: the bytes that they write, and the files of the under-store that they rename.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use stormglass_cache::wire::InodeId;

use super::{Recorder, State};
use crate::base::lock;
use crate::oracle::history::Content;
use crate::oracle::model::within;
use crate::workload::expected::{Expected, PodFile};

/// A restore takes none of this back, since the under-store may keep the files.
#[derive(Default)]
pub(super) struct PodChanges {
    files: BTreeMap<Content, PodFile>,
    /// Equal writes share their memory, so a loop that copies one file keeps it once.
    distinct_writes: BTreeSet<Bytes>,
    /// The old and the new path of each rename that may have moved a file of the under-store, oldest first.
    renames: Vec<(String, String)>,
    calls: u64,
}

impl PodChanges {
    pub fn files(&self) -> impl Iterator<Item = Expected> {
        self.files.iter().map(|(content, file)| Expected::Written(content.clone(), file.clone()))
    }

    /// The bytes of a content that a client or a pod has written.
    pub fn expected(&self, content: &Content) -> Expected {
        match self.files.get(content) {
            Some(file) => Expected::Written(content.clone(), file.clone()),
            None => Expected::Generated(content.clone()),
        }
    }

    /// `path`, and each path from which a rename may have brought a file there.
    pub fn origins(&self, path: &str) -> BTreeSet<String> {
        let mut origins = BTreeSet::from([path.to_owned()]);
        for (from, to) in self.renames.iter().rev() {
            let moved = origins.iter().filter(|origin| within(origin, to));
            let earlier: Vec<String> = moved.map(|origin| format!("{from}{}", &origin[to.len()..])).collect();
            origins.extend(earlier);
        }
        origins
    }
}

impl State {
    /// Notes a rename when it begins, since it may take effect without an answer.
    pub(super) fn note_rename(&mut self, from: &str, to: &str) {
        let is_seeded = self.under_store.iter().any(|version| within(&version.path, from));
        let was_moved = self.pods.renames.iter().any(|(_, place)| within(place, from) || within(from, place));
        if is_seeded || was_moved {
            self.pods.renames.push((from.to_owned(), to.to_owned()));
        }
    }
}

impl Recorder {
    /// A number for a pod's call on its mount.
    pub(crate) fn next_pod_call(&self) -> u64 {
        let mut state = lock(&self.state);
        state.pods.calls += 1;
        state.pods.calls
    }

    /// Begins the record of a file that a pod has just created.
    pub fn pod_creates(&self, file: InodeId) -> PodFile {
        let mut state = lock(&self.state);
        let written = PodFile::default();
        if let Some(content) = state.contents.get(&file).cloned() {
            state.pods.files.insert(content, written.clone());
        }
        written
    }

    /// Adds the bytes that the mount has taken from a pod.
    pub fn pod_appends(&self, file: &PodFile, bytes: Bytes) {
        let mut state = lock(&self.state);
        let shared = state.pods.distinct_writes.get(&bytes).cloned().unwrap_or(bytes);
        state.pods.distinct_writes.insert(shared.clone());
        file.append(shared);
    }
}
