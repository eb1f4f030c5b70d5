//! What the pods have done at the gateway.

use std::collections::BTreeSet;
use std::fmt;

use http::StatusCode;

use super::Caller;
use super::route::Route;

#[derive(Default, Clone)]
pub struct Activity {
    /// The pods that have connected.
    pub callers: BTreeSet<String>,
    /// The pods that have written. The latest writer comes last.
    pub writers: Vec<String>,
    /// Whether a pod has written anything but a leader's lock.
    pub has_acted: bool,
    /// The resources that pods watch, or read from the cache.
    pub cached: BTreeSet<String>,
    pub refusals: BTreeSet<Refused>,
}

/// Requests that the API server has refused. Its message could quote a secret, so that is left out.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refused {
    /// The method and the resource.
    pub(super) request: String,
    pub(super) pod: String,
    pub(super) status: StatusCode,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the API server has refused `{}` of `{}` with {}", self.request, self.pod, self.status)
    }
}

impl Activity {
    pub(super) fn note_write(&mut self, pod: &str, is_lock: bool) {
        self.has_acted |= !is_lock;
        self.writers.retain(|other| other != pod);
        self.writers.push(pod.into());
    }

    pub(super) fn note_cache(&mut self, caller: Option<&Caller>, route: &Route) {
        if let Some(Caller::Pod(_)) = caller {
            self.cached.insert(route.resource.plural.clone());
        }
    }
}
