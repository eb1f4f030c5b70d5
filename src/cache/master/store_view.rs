//! When an imitated product looks into its under-store for a name that the journal has already answered.
//!
//! | product | a lookup | a listing | `loadMetadata` |
//! |---|---|---|---|
//! | Alluxio | asks the store for a name that it lacks | asks the store the first time | also drops what the store lacks |
//! | JindoFS with `metaPolicy: ONCE` | from the journal | from the journal | the same |
//! | JindoFS with `metaPolicy: ALWAYS` | asks the store | asks the store | the same |
//!
//! What the store has answered is journaled, and the request is then answered from the journal as any other.
//! Differs: an empty directory that the store lacks stays, because a store need not have an object for it.

use std::collections::BTreeMap;

use super::loading::Trust;
use super::service::{Service, paths, wall_ms};
use super::state::{Command, FsPath, PERSISTENCE_DIR, State, Unloaded};
use super::term::Term;
use crate::imitation::Product;
use crate::path_locks::Mode;
use crate::rt::time::{Duration, timeout};
use crate::ufs::{UfsEntry, UfsError, writable};
use crate::wire::master::{Admin, Change, MasterRequest, Query, is_staged};
use crate::wire::{FileInfo, FsError, FsResult, OpId};

/// The client of the journal entries that drop a name. Their sequence number is the inode, which is dropped only once.
pub(super) const DROPS: u64 = u64::MAX - 0xd409;
/// The client of the journal entries that note the first listing of a directory. Their sequence number is its inode.
const FIRST_LISTINGS: u64 = DROPS - 1;
/// How long a lookup of Alluxio waits for the store, before it answers that the name does not exist.
const LOAD_WITHIN: Duration = Duration::from_secs(1);
/// How long any other request waits for the store. A client waits longer for one attempt.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);

/// What a request wants to know of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Question {
    Lookup,
    Listing,
    /// It is about to make or remove the name.
    Change,
    Reload,
}

fn questions(request: &MasterRequest) -> Vec<(Question, &str)> {
    match request {
        MasterRequest::Stat { path }
        | MasterRequest::Blocks { path }
        | MasterRequest::Describe { path, entries: false }
        | MasterRequest::Query(Query::Stat { path }) => vec![(Question::Lookup, path)],
        MasterRequest::List { path }
        | MasterRequest::Describe { path, entries: true }
        | MasterRequest::Query(Query::List { path, .. }) => vec![(Question::Listing, path)],
        MasterRequest::Admin(Admin::Reload { path }) | MasterRequest::Query(Query::Reload { path }) => {
            vec![(Question::Reload, path)]
        }
        MasterRequest::Change { change, .. } => paths(change).map(|path| (Question::Change, path)).collect(),
        _ => Vec::new(),
    }
}

/// The URL of `path`, if it lies in a bucket or a local directory.
fn url_of(state: &State, path: &str, is_dir: bool) -> Option<String> {
    let (point, mount) = state.mount_of(path).ok()??;
    let rest = path.strip_prefix(point.trim_end_matches('/'))?.trim_start_matches('/');

    writable::below(&mount.url, rest, is_dir)
}

fn child(dir: &str, name: &str) -> String {
    format!("{}/{name}", dir.trim_end_matches('/'))
}

/// The last directory on the way to `path` that the namespace has, and the name that it lacks there.
fn first_missing<'a>(state: &State, path: &'a str) -> Option<(&'a str, &'a str)> {
    let mut missing = None;
    let mut at = FsPath::parse(path).ok()?;
    while matches!(state.stat(at.as_str()), Err(FsError::NotFound(_))) {
        let (parent, name) = at.split()?;
        missing = Some((parent.as_str(), name));
        at = parent;
    }
    missing
}

impl Service {
    /// Brings the journal up to date with what `product` would learn from its store for this request.
    pub(super) async fn look_into_store(&self, term: &Term, product: Product, request: &MasterRequest) -> FsResult<()> {
        for (question, path) in questions(request) {
            let options = self.replica.read(|state, _| {
                let (_, mount) = state.mount_of(path).ok()??;
                writable::is(&mount.url).then(|| mount.options.clone())
            });
            let Some(options) = options.filter(|_| !is_staged(path)) else { continue };

            match (product, question) {
                (_, Question::Reload) => self.drop_outdated(term, product, path).await?,
                (Product::Alluxio { .. }, Question::Lookup | Question::Listing) => {
                    let _stays_unknown = timeout(LOAD_WITHIN, self.load_missing(term, path)).await;
                    if question == Question::Listing {
                        self.loaded(term, path, true).await?;
                        let _stays_unlisted = timeout(ANSWER_WITHIN, self.list_once(term, path)).await;
                    }
                }
                (Product::JindoFs, _) if !options.jindofs_caches_metadata() => {
                    // A first listing may take long, and has a limit of its own.
                    self.loaded(term, path, question == Question::Listing).await?;

                    let silence = |_| FsError::Unavailable("the under-store does not answer".into());
                    timeout(ANSWER_WITHIN, self.follow_store(term, question, path)).await.map_err(silence)??;
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Adds the entries that a directory lacks, if no client has listed it yet. A change in it does not count as a listing.
    ///
    /// A restore must take the fact of that listing back, so it is journaled: as a `mkdir` that is refused, and
    /// that the retry cache remembers.
    async fn list_once(&self, term: &Term, dir: &str) -> FsResult<()> {
        let entry = self.replica.read(|state, _| state.stat(dir))?;
        let op = OpId { client: FIRST_LISTINGS, seq: entry.id.0 };
        if !entry.dir || self.replica.read(|state, _| !state.goes_through(dir) || state.recall(op).is_some()) {
            return Ok(());
        }

        for name in self.listed_in(dir).await?.keys() {
            self.load_missing(term, &child(dir, name)).await?;
        }

        // The `mkdir` must not bring back a directory that a client has removed meanwhile.
        let _turn = term.paths.lock(dir, Mode::Exclusive).await;
        if self.replica.read(|state, _| state.stat(dir))?.id != entry.id {
            return Ok(());
        }
        let change = Change::Mkdir { path: dir.into(), recursive: false };
        self.journal(term, Command::Change { op, wall_ms: wall_ms(), change }).await.map(drop)
    }

    /// Makes the journal say of `path` what the store says.
    async fn follow_store(&self, term: &Term, question: Question, path: &str) -> FsResult<()> {
        self.load_missing(term, path).await?;
        let Ok(known) = self.replica.read(|state, _| state.stat(path)) else { return Ok(()) };

        if known.dir {
            return if question == Question::Listing { self.follow_directory(term, path).await } else { Ok(()) };
        }
        if self.is_outdated(term, Product::JindoFs, path, &known).await? {
            self.drop_name(term, Product::JindoFs, path).await?;
            return self.load_missing(term, path).await;
        }
        self.revalidate(term, path, &known).await
    }

    /// Lists a directory, and journals the listing if it has any news.
    async fn follow_directory(&self, term: &Term, dir: &str) -> FsResult<()> {
        self.drop_outdated(term, Product::JindoFs, dir).await?;

        let listed = self.listed_in(dir).await?;
        let is_news = |entry: &UfsEntry| match self.replica.read(|state, _| state.stat(&child(dir, &entry.name))) {
            Ok(known) if known.dir => false,
            Ok(known) => known.ufs.is_some_and(|stored| stored.fingerprint != entry.fingerprint),
            Err(_) => true,
        };
        if listed.values().any(is_news) { self.reload(term, dir, Trust::Cache).await } else { Ok(()) }
    }

    /// The entries that the store has in a directory, by name.
    async fn listed_in(&self, dir: &str) -> FsResult<BTreeMap<String, UfsEntry>> {
        let Some(url) = self.replica.read(|state, _| url_of(state, dir, true)) else { return Ok(BTreeMap::new()) };
        let entries = match self.ufs.list(&url).await {
            Err(UfsError::NotFound(_)) => Vec::new(),
            listed => listed?,
        };

        let of_users = entries.into_iter().filter(|entry| entry.name != PERSISTENCE_DIR);
        Ok(of_users.map(|entry| (entry.name.clone(), entry)).collect())
    }

    /// What the store has at `path`: an object, or else a directory.
    async fn stored_at(&self, path: &str, name: &str) -> FsResult<Option<UfsEntry>> {
        // The store cannot have a name that makes no URL.
        let url = self.replica.read(|state, _| url_of(state, path, false));
        let Some(url) = url.filter(|url| writable::check(url).is_ok()) else { return Ok(None) };
        if let Some(object) = self.version(&url).await? {
            return Ok(Some(UfsEntry { name: name.into(), ..object }));
        }

        // An empty directory of a bucket is only a marker, which its listing leaves out.
        let as_directory = format!("{url}/");
        let has_entries = match self.ufs.list(&as_directory).await {
            Err(UfsError::NotFound(_)) => false,
            listed => !listed?.is_empty(),
        };
        let exists = has_entries || self.version(&as_directory).await?.is_some();
        Ok(exists.then(|| UfsEntry { name: name.into(), dir: true, ..UfsEntry::default() }))
    }

    /// Adds the first name on the way to `path` that the namespace lacks, if the store has it. Its siblings stay unknown.
    async fn load_missing(&self, term: &Term, path: &str) -> FsResult<()> {
        let missing = || self.replica.read(|state, _| first_missing(state, path));
        let is_listed = |dir| self.replica.read(|state, _| matches!(state.unloaded(dir, true), Ok(None)));

        let Some((dir, name)) = missing().filter(|(dir, name)| is_listed(dir) && *name != PERSISTENCE_DIR) else {
            return Ok(());
        };
        let own = child(dir, name);
        if self.stored_at(&own, name).await?.is_none() {
            return Ok(());
        }

        // A delete or a rename changes the store before the journal: wait for it, and ask again.
        let _turn = term.paths.lock(&own, Mode::Exclusive).await;
        let Some(found) = self.stored_at(&own, name).await? else { return Ok(()) };
        let Some(url) = self.replica.read(|state, _| url_of(state, dir, true)) else { return Ok(()) };
        if missing() != Some((dir, name)) {
            return Ok(());
        }

        self.adopt(term, dir).await?;
        let known_url = self.replica.read(|state, _| state.stat(dir))?.ufs.map(|place| place.url);
        let place = Unloaded { dir: dir.into(), url: known_url.unwrap_or(url) };
        let entries = self.confirmed(term, &place, true, vec![(found, None)]).await?;
        self.journal(term, Command::LoadUfs(self.listing(&place, entries)?)).await.map(drop)
    }

    /// Drops the entries of a directory that the store contradicts.
    async fn drop_outdated(&self, term: &Term, product: Product, dir: &str) -> FsResult<()> {
        let mut entries = self.replica.read(|state, _| state.list(dir)).unwrap_or_default();
        // Only a restore makes an entry outdated, and each restore is followed by a new term.
        entries.retain(|entry| term.inherited(entry));
        if entries.is_empty() {
            return Ok(());
        }

        let listed = self.listed_in(dir).await?;
        for entry in entries {
            let path = child(dir, &entry.name);
            let is_confirmed = (entry.dir || entry.completed) && listed.contains_key(&entry.name);
            if !is_confirmed && self.is_outdated(term, product, &path, &entry).await? {
                self.drop_name(term, product, &path).await?;
            }
        }
        Ok(())
    }

    /// Whether the store contradicts an entry. It asks for single objects, because a listing may be out of date.
    async fn is_outdated(&self, term: &Term, product: Product, path: &str, entry: &FileInfo) -> FsResult<bool> {
        if !entry.dir && entry.ufs.is_none() {
            // A snapshot has caught the file before its close. Alluxio keeps such a file, whatever the store has.
            let may_give_way = product == Product::JindoFs && !entry.completed && term.inherited(entry);
            return Ok(may_give_way && self.stored_at(path, &entry.name).await?.is_some());
        }

        let (objects, has_unstored) = self.replica.read(|state, _| {
            (state.stored_below(path), state.unstored_files(path).is_ok_and(|files| !files.is_empty()))
        });
        if objects.is_empty() || has_unstored {
            return Ok(false);
        }
        for object in objects {
            if self.version(&object.url).await?.is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes an outdated name from the namespace. The store is not touched.
    async fn drop_name(&self, term: &Term, product: Product, path: &str) -> FsResult<()> {
        // A delete or a rename changes the store before the journal: wait for it, and ask again.
        let _turn = term.paths.lock(path, Mode::Exclusive).await;
        let entry = self.replica.read(|state, _| state.stat(path).ok().filter(|_| state.goes_through(path)));
        let Some(entry) = entry else { return Ok(()) };
        if !self.is_outdated(term, product, path, &entry).await? {
            return Ok(());
        }

        let op = OpId { client: DROPS, seq: entry.id.0 };
        let change = Change::Delete { path: path.into(), recursive: true };
        self.journal(term, Command::Through { op, wall_ms: wall_ms(), change }).await.map(drop)
    }
}
