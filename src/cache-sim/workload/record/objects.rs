//! Which client's bytes a bucket object holds. A later cluster lists the object under a new inode.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::wire::{FileInfo, InodeId};

use super::{Recorder, State};
use crate::base::lock;
use crate::oracle::{Call, Content};
use crate::workload::expected::Expected;

impl State {
    /// Whether a file of unknown content may have this length.
    fn has_unknown_file_of(&self, length: u64) -> bool {
        self.operations.iter().any(|operation| match &operation.call {
            Call::Complete { file, length: own, .. } => *own == length && self.unknown.contains(file),
            _ => false,
        })
    }
}

impl Recorder {
    /// Whether a client created the file.
    pub(crate) fn is_written(&self, file: InodeId) -> bool {
        lock(&self.state).contents.contains_key(&file)
    }

    /// Whether an object has the bytes that were written to `file`, as far as those are known.
    pub(crate) fn object_holds(&self, etag: &str, bytes: &[u8], file: InodeId) -> bool {
        let mut state = lock(&self.state);
        let Some(content) = state.contents.get(&file).filter(|_| !state.unknown.contains(&file)).cloned() else {
            return true;
        };
        let holds = state.objects.get(etag) == Some(&content) || state.pods.expected(&content).is_in_object(bytes);
        if holds {
            // Pods can write equal bytes to several files. The object keeps the content that it was first taken for.
            state.objects.entry(etag.into()).or_insert(content);
        }
        holds
    }

    /// Finds the write that an object came from.
    pub(crate) fn identify_object(&self, etag: &str, bytes: &[u8]) {
        let mut state = lock(&self.state);
        if state.objects.contains_key(etag) {
            return;
        }

        let current = state.contents.values().map(|content| state.pods.expected(content));
        let source = current.chain(state.pods.files()).find(|expected| expected.is_in_object(bytes));
        if let Some(source) = source {
            state.objects.insert(etag.into(), source.content().clone());
        } else if state.has_unknown_file_of(bytes.len() as u64) {
            state.unknown_objects.insert(etag.into());
        }
    }

    /// What the bytes of an open file may be, likeliest first.
    pub(in crate::workload) fn candidates_of(&self, info: &FileInfo, path: &str) -> Vec<Expected> {
        let ufs = info.ufs.as_ref().filter(|_| !self.is_written(info.id));
        let object = ufs.and_then(|ufs| lock(&self.state).objects.get(&ufs.fingerprint).cloned());
        if object.is_none() && ufs.is_some_and(|ufs| lock(&self.state).unknown_objects.contains(&ufs.fingerprint)) {
            return Vec::new();
        }
        match object {
            Some(content) => vec![lock(&self.state).pods.expected(&content)],
            None => self.candidates(info.id, path),
        }
    }

    /// Another dataset may write to the under-store at `url`.
    pub(crate) fn mounted_by_another(&self, url: &str) {
        lock(&self.state).foreign_mounts.insert(url.into());
    }

    pub(crate) fn foreign_mounts(&self) -> BTreeSet<String> {
        lock(&self.state).foreign_mounts.clone()
    }

    /// What clients have written to each inode.
    pub(crate) fn contents(&self) -> BTreeMap<InodeId, Content> {
        lock(&self.state).contents.clone()
    }

    /// Goes back to earlier [`Self::contents`]: after a rollback the masters hand out the same inode numbers again.
    pub(crate) fn rewind(&self, contents: BTreeMap<InodeId, Content>) {
        lock(&self.state).contents = contents;
    }
}
