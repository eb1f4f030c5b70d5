//! What the pods have done at the gateway.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::rt::backend::world_now;

use super::route::Route;
use crate::machines::host_of;

#[derive(Default, Clone)]
pub struct Activity {
    /// The pods that have connected.
    pub callers: BTreeSet<String>,
    /// The pods that have written. The latest writer comes last.
    pub writers: Vec<String>,
    /// Whether a pod has written anything but its lease.
    pub has_acted: bool,
    /// The last request that the API server has forbidden.
    pub last_refusal: Option<String>,
    /// By `TYPE/NAME`: which pod has last deleted the object, and when.
    pub deletions: BTreeMap<String, String>,
}

impl Activity {
    pub(super) fn note_write(&mut self, pod: String, route: &Route, what: &str) {
        self.has_acted |= !route.is_lease();

        if what.starts_with("DELETE ") {
            let namespace = if route.namespace.is_empty() { "default" } else { &route.namespace };
            let subject = format!("{}/{}", route.resource.plural, host_of(namespace, &route.name));
            self.deletions.insert(subject, format!("`{pod}` deleted it at {:.3}", world_now()));
        }

        self.writers.retain(|other| *other != pod);
        self.writers.push(pod);
    }
}
