//! What the audit needs of the processes' logs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use crate::base::{HostId, SimTime};
use crate::cache::deployment::cluster::{Cluster, Store, StoredObject};
use crate::cache::oracle::model::within;
use crate::cache::scenario::Scenario;
use crate::kube::client::BACKS_OFF;
use crate::stack::observe::MOUNTS_CHANGED;
use crate::trace::{Event, Kind};
use crate::world::lab::Lab;

/// A handle; all clones hear the same.
#[derive(Default, Clone)]
pub(in crate::cache::runner) struct Logs {
    /// Long back-offs of controllers, until they are taken.
    pub(super) backoffs: Rc<RefCell<Vec<Duration>>>,
    /// The hosts on which a worker has registered, until they are taken.
    pub(super) registered: Rc<RefCell<BTreeSet<HostId>>>,
    /// The first line since it was taken last.
    pub(super) line: Rc<RefCell<Option<String>>>,
    /// The last warning or error of each host.
    pub(super) warnings: Rc<RefCell<BTreeMap<HostId, (SimTime, String)>>>,
    /// The buckets and directories, by URL without the last slash.
    buckets: Rc<[(String, Store)]>,
    /// What each held when a master applied a mount. By the end of that slice of time, clients may have changed it.
    pub(super) at_mount: Rc<RefCell<BTreeMap<String, Vec<StoredObject>>>>,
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
        let (all, url) = (self.at_mount.borrow(), url.trim_end_matches('/'));
        let (store, objects) = all.iter().rfind(|(store, _)| within(url, store))?;
        let below = objects.iter().filter_map(|object| {
            let path = object.path.strip_prefix(&url[store.len()..]).filter(|rest| rest.starts_with('/'))?;
            Some(StoredObject { path: path.into(), length: object.length, written: object.written.clone() })
        });
        Some(below.collect())
    }

    /// The length that the object at `url` had when a leader found it replaced, if it is in a bucket.
    pub(super) fn replaced_length(&self, path: &str, url: &str) -> Option<u64> {
        self.at_replacement.borrow_mut().remove(path)?.remove(url)
    }

    pub fn hear(&self, event: &Event) {
        let Kind::Log { level, target, message } = &event.kind else { return };
        if let (Some(host), "WARN" | "ERROR") = (event.host, *level) {
            self.warnings.borrow_mut().insert(host, (event.at, message.clone()));
        }
        if let Some(Ok(seconds)) = message.strip_prefix(BACKS_OFF).map(str::parse) {
            self.backoffs.borrow_mut().push(Duration::from_secs(seconds));
        }
        if message.starts_with("registered leader=") {
            self.registered.borrow_mut().extend(event.host);
        }
        if message == MOUNTS_CHANGED {
            for (url, server) in self.buckets.iter() {
                self.at_mount.borrow_mut().entry(url.clone()).or_insert_with(|| server.objects_below(url));
            }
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
