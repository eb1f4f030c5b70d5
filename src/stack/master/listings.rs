//! Corrects the listings of a bucket, which may be out of date, for deletes and renames of directories.
//!
//! A bucket always answers for a single object with its current version. Only objects on which a listing contradicts what the leader
//! knows are asked for. An object that neither the listing nor the journal has stays unknown.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::service::Service;
use super::term::Term;
use super::transfer::Versions;
use crate::stack::ufs::bucket::BucketUrl;
use crate::stack::ufs::{REQUESTS_AT_ONCE, UfsError, UfsResult};

/// The objects that should be below a directory, by the rest of their URLs, each with its fingerprint if that is known.
pub(super) type Expected = BTreeMap<String, Option<String>>;

/// Expects exactly these versions.
pub(super) fn same_as(objects: &Versions) -> Expected {
    objects.iter().map(|(rest, object)| (rest.clone(), Some(object.fingerprint.clone()))).collect()
}

impl Service {
    /// The objects of the files below the directory `path`, whose URL is `top`. None unless that is a directory in a bucket.
    pub(super) fn expected_below(&self, term: &Term, path: &str, top: &str) -> Expected {
        let mut expected = Expected::new();
        if !top.ends_with('/') || !is_in_bucket(top) {
            return expected;
        }

        self.replica.read(|state, _| {
            for (_, file) in state.stored_files(path) {
                if let Some(rest) = file.url.strip_prefix(top) {
                    expected.insert(rest.to_owned(), Some(file.fingerprint));
                }
            }

            // The journal has no fingerprint of a pending file's older version, or of an upload that it has not heard of.
            for file in state.unstored_files(path).unwrap_or_default() {
                let may_have_object = state.shadows(file) || term.uploads.may_have_landed(file);
                if may_have_object
                    && let Some(wanted) = state.wanted_file(file)
                    && let Some(rest) = wanted.target.strip_prefix(top)
                {
                    expected.insert(rest.to_owned(), None);
                }
            }
        });
        expected
    }

    /// Asks for each expected object that the listing of `top` does not confirm, and returns the listing with the answers.
    pub(super) async fn corrected(&self, top: &str, mut listed: Versions, expected: &Expected) -> UfsResult<Versions> {
        let look_up = |rest: String| async move {
            let found = self.version(&format!("{top}{rest}")).await?;
            Ok::<_, UfsError>((rest, found))
        };
        let doubtful = unconfirmed(top, &listed, expected);
        let answers: Vec<_> = stream::iter(doubtful).map(look_up).buffered(REQUESTS_AT_ONCE).try_collect().await?;

        for (rest, found) in answers {
            match found {
                Some(object) => listed.insert(rest, object),
                None => listed.remove(&rest),
            };
        }
        Ok(listed)
    }

    /// The objects below the directory `top`, without those that are still listed and gone.
    pub(super) async fn existing(&self, top: &str) -> UfsResult<Versions> {
        let listed = self.versions(top, true).await?;
        let each = listed.keys().map(|rest| (rest.clone(), None)).collect();

        self.corrected(top, listed, &each).await
    }

    /// Removes the expected objects that a delete of the directory `top` would miss, since that goes by a listing.
    pub(super) async fn remove_unlisted(&self, top: &str, expected: &Expected) -> UfsResult<()> {
        if expected.is_empty() {
            return Ok(());
        }

        let listed = self.versions(top, true).await?;
        let remove = |rest: String| async move { self.ufs.delete(&format!("{top}{rest}"), false).await };

        stream::iter(unconfirmed(top, &listed, expected)).map(remove).buffered(REQUESTS_AT_ONCE).try_collect().await
    }
}

/// False for other under-stores, and for a key that no object can have.
fn is_in_bucket(url: &str) -> bool {
    url.parse::<BucketUrl>().is_ok()
}

/// The expected objects that the listing of a bucket's directory lacks, or may show in another version.
fn unconfirmed(top: &str, listed: &Versions, expected: &Expected) -> Vec<String> {
    let mut doubtful = Vec::new();
    for (rest, fingerprint) in expected {
        let confirmed = listed.get(rest).is_some_and(|object| Some(&object.fingerprint) == fingerprint.as_ref());

        // An empty rest is a single file, which was not listed but asked for.
        if !confirmed && !rest.is_empty() && is_in_bucket(&format!("{top}{rest}")) {
            doubtful.push(rest.clone());
        }
    }
    doubtful
}
