//! What the audit needs of the processes' logs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_cache::master::LEASE_EXPIRED;
use stormglass_cache::observe::{MOUNTS_CHANGED, STORE_CHANGE_LOADED};
use stormglass_cache::wire::OpId;
use stormglass_kube::client::BACKS_OFF;

use crate::base::{HostId, SimTime};
use crate::deployment::cluster::{Cluster, Store, StoredObject};
use crate::oracle::history::LEADER;
use crate::oracle::model::within;
use crate::oracle::{Call, Operation, Outcome};
use crate::scenario::Scenario;
use crate::trace::{Event, Kind};
use crate::world::lab::Lab;

/// What each store held at one time, by URL without the last slash.
type Contents = BTreeMap<String, Vec<StoredObject>>;

/// A handle; all clones hear the same.
#[derive(Default, Clone)]
pub(in crate::runner) struct Logs {
    /// Long back-offs of controllers, until they are taken.
    pub(super) backoffs: Rc<RefCell<Vec<Duration>>>,
    /// The hosts on which a worker has registered, until they are taken.
    pub(super) registered: Rc<RefCell<BTreeSet<HostId>>>,
    /// The first line since it was taken last.
    pub(super) line: Rc<RefCell<Option<String>>>,
    /// The last warning or error of each host.
    pub(super) warnings: Rc<RefCell<BTreeMap<HostId, (SimTime, String)>>>,
    /// The staged files that leaders have begun to remove, each with the time.
    expired: Rc<RefCell<Vec<(SimTime, String)>>>,
    /// The errors with which the processes of bare hosts have ended.
    pub(super) fatal_errors: Rc<RefCell<Vec<(HostId, SimTime, String)>>>,
    /// The buckets and directories, by URL without the last slash.
    buckets: Rc<[(String, Store)]>,
    /// What each held when a master applied a mount. By the end of that slice of time, clients may have changed it.
    at_mount: Rc<RefCell<Option<Contents>>>,
    /// The same when the first master loaded a change of a store, by journal index.
    at_load: Rc<RefCell<BTreeMap<u64, Contents>>>,
    /// The same when a leader last found the object of a path replaced: the lengths of all objects, by URL.
    at_replacement: Rc<RefCell<BTreeMap<String, BTreeMap<String, u64>>>>,
}

impl Logs {
    pub fn new(lab: &Lab, scenario: &Scenario, cluster: &Cluster) -> Self {
        let buckets =
            scenario.spec.under_stores.iter().filter(|store| store.takes_writes()).filter_map(|store| {
                Some((store.url.trim_end_matches('/').to_owned(), cluster.store_of(lab, &store.url)?))
            });
        Self { buckets: buckets.collect(), ..Self::default() }
    }

    /// The objects below `url` when a mount was applied in this slice of time, if one was and it is in a bucket.
    pub(super) fn mounted_objects(&self, url: &str) -> Option<Vec<StoredObject>> {
        objects_below(self.at_mount.borrow().as_ref()?, url)
    }

    /// The objects below `url` when the entry at `index` was applied, if it loaded a change of a store in this slice of time.
    pub(super) fn loaded_objects(&self, url: &str, index: u64) -> Option<Vec<StoredObject>> {
        objects_below(self.at_load.borrow().get(&index)?, url)
    }

    /// Forgets what the stores held during this slice of time.
    pub(super) fn end_slice(&self) {
        self.at_mount.take();
        self.at_load.take();
    }

    fn contents(&self) -> Contents {
        self.buckets.iter().map(|(url, server)| (url.clone(), server.objects_below(url))).collect()
    }

    /// The length that the object at `url` had when a leader found it replaced, if it is in a bucket.
    pub(super) fn replaced_length(&self, path: &str, url: &str) -> Option<u64> {
        self.at_replacement.borrow_mut().remove(path)?.remove(url)
    }

    /// Adds the leaders' deletes of staged files to the history. Nobody hears their answers.
    pub(super) fn add_expiries(&self, history: &mut Vec<Operation>) {
        for ((at, path), seq) in self.expired.borrow().iter().zip(1..) {
            let delete = Operation {
                client: LEADER,
                op: OpId { client: 0, seq },
                call: Call::Delete { path: path.clone(), recursive: false },
                invoked: *at,
                attempts: 1,
                outcome: Outcome::Unknown { returned: *at, error: "its lease has expired".into(), documented: true },
            };

            let position = history.iter().position(|later| later.invoked > *at).unwrap_or(history.len());
            history.insert(position, delete);
        }
    }

    pub fn hear(&self, event: &Event) {
        let Kind::Log { level, target, message } = &event.kind else { return };
        if let (Some(host), "WARN" | "ERROR") = (event.host, *level) {
            self.warnings.borrow_mut().insert(host, (event.at, message.clone()));
        }
        if *level == "ERROR"
            && target.starts_with("stormglass::deployment::cluster::")
            && let Some(host) = event.host
        {
            let error = message.split_once(" error=").map_or(message.as_str(), |(_, error)| error);
            self.fatal_errors.borrow_mut().push((host, event.at, error.into()));
        }
        if let Some(Ok(seconds)) = message.strip_prefix(BACKS_OFF).map(str::parse) {
            self.backoffs.borrow_mut().push(Duration::from_secs(seconds));
        }
        if message.starts_with("registered leader=") {
            self.registered.borrow_mut().extend(event.host);
        }
        if let Some(path) = message.strip_prefix(LEASE_EXPIRED) {
            self.expired.borrow_mut().push((event.at, path.trim_start().into()));
        }
        if message == MOUNTS_CHANGED {
            self.at_mount.borrow_mut().get_or_insert_with(|| self.contents());
        }
        if let Some(index) = loaded_index(message) {
            self.at_load.borrow_mut().entry(index).or_insert_with(|| self.contents());
        }
        if let Some(path) = message.strip_prefix("replaced in the under-store path=") {
            let lengths = self.buckets.iter().flat_map(|(url, server)| {
                server
                    .objects_below(url)
                    .into_iter()
                    .map(move |object| (format!("{url}{}", object.path), object.length))
            });
            self.at_replacement.borrow_mut().insert(path.into(), lengths.collect());
        }
        self.line.borrow_mut().get_or_insert_with(|| format!("{target} logs `{message}`"));
    }
}

fn loaded_index(message: &str) -> Option<u64> {
    message.strip_prefix(STORE_CHANGE_LOADED)?.strip_prefix(" index=")?.parse().ok()
}

/// Their paths are relative to `url`.
fn objects_below(contents: &Contents, url: &str) -> Option<Vec<StoredObject>> {
    let url = url.trim_end_matches('/');
    let (store, objects) = contents.iter().rfind(|(store, _)| within(url, store))?;

    let below = objects.iter().filter_map(|object| {
        let path = object.path.strip_prefix(&url[store.len()..]).filter(|rest| rest.starts_with('/'))?;
        Some(StoredObject { path: path.into(), length: object.length, written: object.written.clone() })
    });
    Some(below.collect())
}
