//! The rules that every sequence must keep, and where they are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::sequence::Sequence;
use super::steps::is_at_mount_point;
use super::store::{user_files, walk};
use super::versions::{Id, describe, is_wider};

/// Only a stuck upload takes so long.
const UPLOADS_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy)]
pub enum Rule {
    /// A version that was stored or acknowledged is in the store, under any name, or where a user has put it. Only a user to whom the
    /// mount showed that very version may destroy it.
    Conservation,
    /// One read returns one version, and the store holds whole versions.
    OneVersion,
    /// Neither the store nor the mount has a wider mode than a file or directory was given.
    Modes,
    /// A regular file of the mount can be read, unless the store is away, or has lost that file by no fault of the cache.
    Readable,
    /// After `fs loadMetadata`, the mount shows no version that another program has removed. Under a new leader, that also
    /// takes `fs checkConsistency -r`. Only a restore leaves the mount with versions that the store lacks.
    Current,
    /// The cache names each file of the store that the mount lacks, and each link of the mount that the store lacks.
    NothingHidden,
    /// Commands and uploads end, and the cluster starts and stops.
    Progress,
}

impl Sequence {
    /// Brings the store back, waits for the uploads, and checks the store.
    pub fn settle(&mut self) {
        self.end_outage();
        if self.is_settled {
            return;
        }

        let deadline = Instant::now() + UPLOADS_WITHIN;
        while !self.cluster().has_uploaded_all() {
            assert!(Instant::now() < deadline, "the uploads have not ended within {UPLOADS_WITHIN:?}");
            std::thread::sleep(POLL);
        }
        self.log("# the uploads have ended".into());
        self.check_store();

        self.is_settled = true;
        if std::mem::take(&mut self.may_change_by_itself) {
            self.outdate_mount();
        }
    }

    /// No upload may be pending. From here on, the cache owes exactly what the store has.
    pub fn check_store(&mut self) {
        let mut stored = BTreeSet::new();
        for file in user_files(&*self.store) {
            let Some(id) = self.check_one_version(&file.bytes, &file.key) else { continue };
            stored.insert(id);
            if let Some(mode) = file.mode {
                self.check_mode(mode, self.versions.all[id].mode, &format!("v{id} at {}", file.key));
            }
        }
        if let Some(root) = self.store.directory() {
            self.check_directory_modes(&root.join("main"));
        }

        // The users' copies are dropped, so that they cannot stand in for a later loss.
        let mut kept = stored.clone();
        let out = self.sandbox.join("out");
        for (path, _) in walk(&out).unwrap().into_iter().filter(|(_, found)| found.is_file()) {
            kept.extend(self.versions.identify(&fs::read(&path).unwrap()));
            fs::remove_file(path).unwrap();
        }

        let owed = std::mem::replace(&mut self.versions.owed, stored);
        self.versions.released.clear();
        for id in owed.difference(&kept) {
            if !self.versions.all[*id].is_behind_link {
                self.violate(Rule::Conservation, &format!("v{id} is lost"));
            }
        }
    }

    pub fn check_one_version(&mut self, bytes: &[u8], place: &str) -> Option<Id> {
        let id = self.versions.identify(bytes);
        if id.is_none() {
            self.violate(Rule::OneVersion, &format!("{place} has {}", describe(bytes)));
        }
        id
    }

    /// A program has failed, and may have left the start of a version at or below this path.
    pub fn accept_partial_files(&mut self, top: &Path) {
        self.versions.identify_partial(&[]);
        for (path, found) in walk(top).unwrap_or_default() {
            let is_unknown = found.is_file() && self.versions.with_length(found.len()).is_empty();
            if is_unknown && let Ok(bytes) = fs::read(path) {
                self.versions.identify_partial(&bytes);
            }
        }
    }

    fn check_mode(&mut self, mode: u32, limit: u32, what: &str) {
        if is_wider(mode, limit) {
            self.violate(Rule::Modes, &format!("{what} has the mode {:o}, and was given {limit:o}", mode & 0o777));
        }
    }

    fn check_directory_modes(&mut self, root: &Path) {
        let name = root.file_name().unwrap().display();
        for (path, limit) in self.versions.directory_modes.clone() {
            if let Ok(found) = fs::metadata(root.join(&path)) {
                self.check_mode(found.mode(), limit, &format!("the directory {name}/{path}"));
            }
        }
    }

    /// The versions that a regular file of the mount may have. The file is read only if its length does not tell.
    pub fn shown_at(&mut self, path: &Path, length: u64) -> Vec<Id> {
        let candidates = self.versions.with_length(length);
        if candidates.len() == 1 {
            return candidates;
        }

        let place = self.in_mount(path);
        let Ok(bytes) = fs::read(path) else {
            self.log(format!("cat mnt/{place}  # FAILED"));
            self.outdate_mount();
            self.await_mount();
            let length = fs::metadata(path).map_or(length, |found| found.len());
            return [candidates, self.versions.with_length(length)].concat();
        };
        self.check_read(&bytes, &place).map_or(candidates, |id| vec![id])
    }

    fn check_read(&mut self, bytes: &[u8], place: &str) -> Option<Id> {
        let id = self.check_one_version(bytes, &format!("mnt/{place}"))?;
        self.log(format!("cat mnt/{place}  # v{id}"));
        Some(id)
    }

    fn in_mount(&self, path: &Path) -> String {
        path.strip_prefix(self.mounted("")).unwrap().to_string_lossy().into_owned()
    }

    /// Reads a regular file of the mount. Once the store has changed, the cache may learn of that by a read that fails.
    pub fn read(&mut self, path: impl AsRef<Path>) -> Option<Id> {
        let path = self.mounted(path);
        let place = self.in_mount(&path);
        let mut tries = if self.has_diverged { 3 } else { 1 };
        loop {
            let length = fs::metadata(&path).ok()?.len();
            let error = match fs::read(&path) {
                Ok(bytes) => return self.check_read(&bytes, &place),
                Err(error) => error,
            };
            self.log(format!("cat mnt/{place}  # FAILED {error}"));
            self.outdate_mount();
            if self.outage.is_some() || self.is_gone_from_store(&place, length) {
                return None;
            }

            tries -= 1;
            if tries == 0 {
                self.violate(Rule::Readable, &format!("mnt/{place}: {error}"));
                return None;
            }
            self.await_mount();
        }
    }

    /// Whether another program, or a restore, has left the mount with a name that the store lacks.
    fn is_gone_from_store(&self, path: &str, length: u64) -> bool {
        let is_stale = self.versions.with_length(length).iter().any(|id| self.versions.all[*id].may_be_stale());
        is_stale && (is_at_mount_point(path) || self.store.files(&format!("main/{path}")).is_empty())
    }

    fn all_in_mount(&mut self) -> Vec<(PathBuf, fs::Metadata)> {
        self.await_mount();
        walk(&self.sandbox.join("mnt")).unwrap_or_else(|error| panic!("the mount cannot be listed: {error}"))
    }

    pub fn check_all_readable(&mut self) {
        for (path, _) in self.all_in_mount().into_iter().filter(|(_, found)| found.is_file()) {
            self.read(path);
        }
    }

    /// Runs `fs loadMetadata`, and compares the mount with the store.
    pub fn load_metadata(&mut self) {
        self.settle();
        let ran = self.fs("loadMetadata -R /");

        // A new leader cannot tell a removal from a restore. It keeps what it has cached until the user drops it.
        let leadership = Some(self.cluster().leadership());
        let has_new_leader = std::mem::replace(&mut self.last_leadership, leadership.clone()) != leadership;
        if has_new_leader && self.versions.all.iter().any(|version| version.is_withdrawn && !version.predates_restore) {
            self.fs("checkConsistency -r /");
        }
        self.settle();
        if !ran.is_ok {
            self.violate(Rule::Progress, "`fs loadMetadata` has failed");
            return;
        }

        let mut stored = BTreeMap::new();
        for file in user_files(&*self.store) {
            if let Some(path) = file.key.strip_prefix("main/").filter(|path| !is_at_mount_point(path)) {
                stored.extend(self.versions.identify(&file.bytes).map(|id| (path.to_owned(), id)));
            }
        }

        let mut shown = BTreeSet::new();
        for (path, found) in self.all_in_mount().into_iter().filter(|(_, found)| found.is_file()) {
            let ids = self.shown_at(&path, found.len());
            if let [id] = ids[..] {
                self.check_shown(id, found.mode(), &self.in_mount(&path), &stored);
            }
            shown.extend(ids);
        }
        if self.store.directory().is_some() {
            self.check_directory_modes(&self.sandbox.join("mnt"));
        }

        for (path, id) in stored {
            let is_named = ran.output.contains(path.trim_end_matches(char::REPLACEMENT_CHARACTER));
            if !is_named && !shown.contains(&id) && !self.versions.all[id].is_behind_link {
                self.violate(Rule::NothingHidden, &format!("main/{path} is neither shown nor named"));
            }
        }
    }

    /// `stored` has the version of each regular file of the main store, by its path.
    fn check_shown(&mut self, id: Id, mode: u32, path: &str, stored: &BTreeMap<String, Id>) {
        let what = format!("v{id} at mnt/{path}");
        let version = &self.versions.all[id];
        let leads_to_file = || self.store.directory().is_some_and(|root| root.join("main").join(path).is_file());
        let is_stored = match stored.get(path) {
            _ if is_at_mount_point(path) => self.versions.owed.contains(&id),
            Some(found) => *found == id,
            None => leads_to_file(),
        };

        if !is_stored && !version.predates_restore {
            self.violate(Rule::Current, &format!("{what} is shown, and the store lacks it there"));
        } else if is_stored && !version.may_be_stale() && self.store.directory().is_some() {
            self.check_mode(mode, version.mode, &what);
        }
    }

    /// The symbolic links of the mount that the main store lacks.
    pub fn links_not_stored(&mut self) -> Vec<String> {
        let root = self.store.directory();
        let is_stored = |path: &str| root.as_ref().is_some_and(|root| root.join("main").join(path).is_symlink());

        let links = self.all_in_mount().into_iter().filter(|(_, found)| found.is_symlink());
        let paths = links.map(|(path, _)| self.in_mount(&path));
        paths.filter(|path| !is_at_mount_point(path) && !is_stored(path)).collect()
    }

    /// `said` is the output of `up`, which has ended.
    pub fn check_links_named(&mut self, links: &[String], said: &str) {
        // After a restore, the mount may show a link that the store once had.
        let is_restored = self.versions.all.iter().any(|version| version.predates_restore);
        if let Some(link) = links.first().filter(|_| !is_restored && !said.contains("link")) {
            self.violate(Rule::NothingHidden, &format!("the link mnt/{link} is not stored, and `up` does not say so"));
        }
    }
}
