//! What each product does after a restore of its metadata, by whose word, and how an operator gets the forgotten files back.

use stormglass_cache::imitation::Product;

use super::mounts::is_writable;
use super::profile::Profile;
use super::{RuntimeManifest, Scenario};

const OWN_REFUSAL: &str = "only our own cache refuses an old journal: put the latest one back, or set a `profile` to see \
    what Alluxio or GooseFS does";
const JINDOFS_SERVES: &str = "no source says whether JindoFS serves an old metadata volume; our model does";
const JINDOFS_SHOWS_THE_BUCKET: &str =
    "with `metaPolicy: ALWAYS`, the default, JindoFS caches no metadata, and shows the bucket as it is";
const AS_ALLUXIO: &str =
    "no source says what this release does with an old journal; our model serves it, as Alluxio 2.9 does";
const OLD_LENGTH: &str = "real Alluxio reads a file that was replaced after the snapshot with its old length, until its \
    metadata is loaded again; our model reads the new version";
const SPARES_NEWER: &str = "no source says whether a real delete or upload spares an unseen object; our model's does";

impl Scenario {
    /// Whether every mount that takes writes shows its store as it is, whatever the journal says.
    pub(crate) fn shows_its_stores(&self) -> bool {
        let mut mounts = self.dataset.spec.mounts.iter().filter(|mount| is_writable(mount)).peekable();

        self.imitated() == Some(Product::JindoFs)
            && mounts.peek().is_some()
            && mounts.all(|mount| !self.options_of(mount).jindofs_caches_metadata())
    }

    /// The commands that make the cache list what its stores have. `unstored` are the paths at which a restored file
    /// that was never stored hides an object.
    pub(crate) fn recovery_commands<'a>(&self, unstored: impl Iterator<Item = &'a String>) -> Vec<String> {
        let (program, load) = match self.runtime {
            RuntimeManifest::Alluxio(_) => ("alluxio", "fs loadMetadata -R -F /"),
            RuntimeManifest::GooseFs(_) => ("goosefs", "fs loadMetadata -R /"),
            RuntimeManifest::Jindo(_) => return vec!["jindo fs -load -meta -s -R /".into()],
            RuntimeManifest::Tachyon(_) => return Vec::new(),
        };

        let removal = |path: &String| format!("{program} fs rm --alluxioOnly {}", quoted(path));
        unstored.map(removal).chain([format!("{program} {load}")]).collect()
    }

    /// Which of the behaviour after a restore of the masters' volumes is only our model's.
    pub(crate) fn notes_on_a_restore(&self, is_refused: bool) -> Vec<&'static str> {
        match (self.imitated(), self.profile()) {
            (None, _) if is_refused => vec![OWN_REFUSAL],
            (None, _) => Vec::new(),
            (_, Some(Profile::Alluxio29)) => vec![OLD_LENGTH, SPARES_NEWER],
            (_, Some(Profile::Alluxio27 | Profile::GooseFs)) => vec![AS_ALLUXIO, OLD_LENGTH, SPARES_NEWER],
            (_, None) if self.shows_its_stores() => vec![JINDOFS_SERVES, JINDOFS_SHOWS_THE_BUCKET],
            (_, None) => vec![JINDOFS_SERVES, SPARES_NEWER],
        }
    }
}

/// A path as one word of a shell.
fn quoted(path: &str) -> String {
    if path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter)) {
        return path.into();
    }
    format!("'{}'", path.replace('\'', r"'\''"))
}
