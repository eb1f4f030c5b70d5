//! Corrects the listings of a bucket, which may be out of date, for deletes, renames and reloads of directories.
//!
//! A bucket always answers for a single object with its current version. Only objects on which a listing contradicts what the leader
//! knows are asked for. An object that neither the listing nor the journal has stays unknown.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryStreamExt, stream};

use super::service::Service;
use super::state::Unloaded;
use super::term::Term;
use super::transfer::Versions;
use crate::base::lock;
use crate::ufs::bucket::BucketUrl;
use crate::ufs::{Dated, REQUESTS_AT_ONCE, UfsEntry, UfsError, UfsResult, child_url};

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

    /// Corrects the listing of a directory that clients may have changed. An old listing would bring back what they deleted or replaced.
    pub(super) async fn confirmed(
        &self,
        term: &Term,
        dir: &Unloaded,
        again: bool,
        found: Vec<Dated>,
    ) -> UfsResult<Vec<Dated>> {
        let may_have_changed = self.replica.read(|state, _| {
            let has_entries = || state.describe_page(&dir.dir, "", 1).is_ok_and(|first| !first.is_empty());
            let is_of_clients = || state.stat(&dir.dir).is_ok_and(|own| lock(&term.found_dirs).contains(&own.id));
            state.goes_through(&dir.dir) && (again || has_entries() || is_of_clients())
        });
        if !may_have_changed || !is_in_bucket(&dir.url) {
            return Ok(found);
        }

        let confirm = |listed: Dated| self.confirm_entry(term, dir, listed);
        let entries: Vec<_> = stream::iter(found).map(confirm).buffered(REQUESTS_AT_ONCE).try_collect().await?;
        Ok(entries.into_iter().flatten().collect())
    }

    /// An entry as it is now; none if it is gone.
    async fn confirm_entry(&self, term: &Term, dir: &Unloaded, listed: Dated) -> UfsResult<Option<Dated>> {
        let entry = &listed.0;
        let path = format!("{}/{}", dir.dir.trim_end_matches('/'), entry.name);
        let known = self.replica.read(|state, _| state.stat(&path)).ok().filter(|known| known.dir == entry.dir);

        if let Some(known) = known {
            if known.dir && known.ufs.is_none() {
                lock(&term.found_dirs).insert(known.id);
            }
            // A listing replaces only a stored file of another version.
            if known.dir || known.ufs.is_none_or(|stored| stored.fingerprint == entry.fingerprint) {
                return Ok(Some(listed));
            }
        }

        let Some(url) = child_url(&dir.url, &entry.name, entry.dir).ok().filter(|url| is_in_bucket(url)) else {
            return Ok(Some(listed));
        };
        if entry.dir {
            return Ok(self.has_objects(&url).await?.then_some(listed));
        }

        Ok(match self.version(&url).await? {
            Some(now) if now.fingerprint == entry.fingerprint => Some(listed),
            now => now.map(|now| (UfsEntry { name: entry.name.clone(), ..now }, None)),
        })
    }

    /// False if all objects that are listed below the directory `top` are gone.
    async fn has_objects(&self, top: &str) -> UfsResult<bool> {
        let listed = match self.versions(top, true).await {
            Err(UfsError::NotFound(_)) => return Ok(false),
            listed => listed?,
        };
        for rest in listed.keys() {
            let url = format!("{top}{rest}");
            if !is_in_bucket(&url) || self.version(&url).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(listed.is_empty())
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
