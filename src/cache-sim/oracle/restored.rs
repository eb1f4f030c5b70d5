//! What restores of the metadata have done to files, as of the end of a run, and the sentences that reports have for it.

use serde::{Deserialize, Serialize};

use crate::driver::counted;

/// The files whose changes a restore has undone. All paths are those of the cache.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RestoredFiles {
    /// The under-store has them, and the cache lists an older version or none.
    pub forgotten: Vec<String>,
    /// The commands that bring the forgotten files back, in order. They run in the pod of a master.
    pub recover_with: Vec<String>,
    /// Neither the cache nor an under-store has them. The path of an empty directory ends with a slash.
    pub gone: Vec<String>,
    /// They were deleted or renamed after the snapshot, and the cache lists them again.
    pub revived: Vec<String>,
    /// How many forgotten files the cache has found in the under-store since, or clients have replaced there.
    pub recovered: u64,
}

impl RestoredFiles {
    /// Whether the cache has every file as it was before the restore.
    pub(crate) fn lacks_nothing(&self) -> bool {
        self.forgotten.is_empty() && self.gone.is_empty() && self.revived.is_empty()
    }

    /// One sentence for each fate. Each names at most `most` files.
    pub(crate) fn sentences(&self, most: usize) -> Vec<String> {
        let mut sentences = Vec::new();
        if !self.forgotten.is_empty() {
            let files = counted(self.forgotten.len(), "file is", "files are");
            sentences
                .push(format!("{files} forgotten, but still in the under-store: {}", named(&self.forgotten, most)));
        }
        if !self.recover_with.is_empty() {
            sentences.push(format!("to recover them, run `{}`", self.recover_with.join("; ")));
        }
        if self.recovered > 0 && self.forgotten.is_empty() {
            let files = counted(self.recovered, "forgotten file was", "forgotten files were");
            sentences.push(format!("{files} found again in the under-store, or replaced since"));
        }

        sentences.push(self.sentence_on_gone(most));
        if !self.revived.is_empty() {
            let files = counted(self.revived.len(), "deleted or renamed file is", "deleted or renamed files are");
            sentences.push(format!("{files} listed again: {}", named(&self.revived, most)));
        }
        sentences
    }

    fn sentence_on_gone(&self, most: usize) -> String {
        let directories = self.gone.iter().filter(|path| path.ends_with('/')).count();
        let files = self.gone.len() - directories;

        let what = match (files, directories) {
            (0, 0) => return "no file is gone".into(),
            (_, 0) => counted(files, "file is", "files are"),
            (0, _) => counted(directories, "empty directory is", "empty directories are"),
            _ => {
                let directories = counted(directories, "empty directory", "empty directories");
                format!("{} and {directories} are", counted(files, "file", "files"))
            }
        };
        format!("{what} gone, and in no under-store: {}", named(&self.gone, most))
    }
}

fn named(paths: &[String], most: usize) -> String {
    if paths.len() <= most {
        return paths.join(", ");
    }
    format!("{}, and {} more", paths[..most].join(", "), paths.len() - most)
}
