//! The objects with which the replicas of an operator elect their leader. A leader renews its lock every few seconds,
//! whatever else it does.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::{Value, json};

use super::api::{Api, Refusal};
use super::route::Route;
use crate::plane::text;

/// Before Leases, client-go kept the record of its leader in this annotation of a ConfigMap or of Endpoints.
const RECORD: &str = "control-plane.alpha.kubernetes.io/leader";

/// Whether these bytes have an object with that annotation, in any encoding.
pub fn has_record(bytes: &[u8]) -> bool {
    String::from_utf8_lossy(bytes).contains(RECORD)
}

#[derive(Default)]
pub struct Locks {
    /// By the path of a lock: the client that has last written it.
    holders: BTreeMap<String, IpAddr>,
    /// The paths of the locks whose holders a stale view has restarted.
    abandoned: Vec<String>,
}

impl Locks {
    pub fn note_write(&mut self, path: String, client: IpAddr) {
        self.abandoned.retain(|other| *other != path);
        self.holders.insert(path, client);
    }

    pub fn is_lock(&self, route: &Route) -> bool {
        route.is_lease() || self.holders.contains_key(&route.object_path())
    }

    /// A new process would wait for the lock of the old one to expire, and a stale view may be over by then.
    pub fn abandon(&mut self, client: IpAddr) {
        let held = self.holders.iter().filter(|(_, holder)| **holder == client);
        self.abandoned.extend(held.map(|(path, _)| path.clone()));
    }

    /// Whether this lock must be released before it is read.
    pub fn take_if_abandoned(&mut self, route: &Route) -> bool {
        let path = route.object_path();
        self.abandoned.extract_if(.., |other| *other == path).count() > 0
    }
}

/// Does what client-go does for a leader that stops with `ReleaseOnCancel`.
pub async fn release(api: &Api, route: &Route) -> Result<(), Refusal> {
    let path = route.object_path();
    if route.is_lease() {
        return api.patch(&path, &json!({"spec": {"holderIdentity": "", "leaseDurationSeconds": 1}})).await.map(drop);
    }

    let lock = api.get(&path).await?;
    let Ok(Value::Object(mut record)) = serde_json::from_str(text(&lock["metadata"]["annotations"][RECORD])) else {
        return Ok(());
    };
    record.insert("holderIdentity".into(), "".into());
    record.insert("leaseDurationSeconds".into(), 1.into());

    api.patch(&path, &json!({"metadata": {"annotations": {RECORD: json!(record).to_string()}}})).await.map(drop)
}
