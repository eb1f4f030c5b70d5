//! What a run has deleted or replaced. A new object of the same name hides that from a look at the final objects.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use stormglass_lab::base::SimTime;
use stormglass_lab::rt::backend::world_now;

use super::discovery::Resource;
use crate::machines::host_of;
use crate::plane::{Watched, text};
use crate::readiness::has_condition;
use crate::snapshot::{Deleted, Deletion, hidden, is_compared};

struct Gone {
    what: Deleted,
    at: SimTime,
    was_broken: bool,
}

#[derive(Default)]
pub struct Deletions {
    /// By UID.
    deleted: BTreeMap<String, Gone>,
    /// By UID: the pod that has asked for the deletion, and when.
    authors: BTreeMap<String, (String, SimTime)>,
    /// The UIDs of the objects that pods have created while their watches were held, or just afterwards.
    created_in_holds: BTreeSet<String>,
    /// The UIDs of the objects that pods have deleted while their watches were held.
    deleted_in_holds: BTreeSet<String>,
    /// By the UID of a volume: that of its claim.
    claims: BTreeMap<String, String>,
    /// By Secret and key: the hashes of its values, each with the UID of the first Secret that had it.
    secret_values: BTreeMap<(String, String), BTreeMap<String, String>>,
}

/// Whether it is an operator's job to remove the object, since a fault may have broken it.
fn is_broken(resource: &Resource, object: &Watched) -> bool {
    match resource.to_string().as_str() {
        "pods" => !has_condition(&object.value, "Ready"),
        "jobs.batch" => has_condition(&object.value, "Failed"),
        _ => false,
    }
}

impl Deletions {
    /// Returns false if a pod has asked for that deletion before.
    pub(super) fn note_author(&mut self, uid: &str, pod: &str) -> bool {
        let is_first = uid.is_empty() || !self.authors.contains_key(uid);
        self.authors.entry(uid.into()).or_insert_with(|| (pod.into(), world_now()));
        is_first
    }

    pub(super) fn note_creation_in_hold(&mut self, uid: &str) {
        self.created_in_holds.insert(uid.into());
    }

    pub(super) fn note_deletion_in_hold(&mut self, uid: &str) {
        self.deleted_in_holds.insert(uid.into());
    }

    /// `random_names` has the pattern for each name that the API server has drawn.
    pub(super) fn note(
        &mut self,
        resource: &Resource,
        object: &Watched,
        random_names: &BTreeMap<String, String>,
        now: SimTime,
    ) {
        let lasting = |namespace: &str, name: &str| {
            let namespace = if namespace.is_empty() { "default" } else { namespace };
            host_of(namespace, random_names.get(name).map_or(name, String::as_str))
        };
        let name = lasting(&object.namespace, &object.name);
        let claim = &object.value["spec"]["claimRef"];

        let deleted = match resource.to_string().as_str() {
            "persistentvolumeclaims" => Deleted::Claim(name),
            "persistentvolumes" if claim.is_null() => Deleted::Volume(name),
            "persistentvolumes" => {
                self.claims.insert(object.uid().into(), text(&claim["uid"]).into());
                Deleted::VolumeOf(lasting(text(&claim["namespace"]), text(&claim["name"])))
            }
            // After a lost answer, an operator makes a second object with a drawn name, and rightly deletes one of the two.
            _ if random_names.contains_key(&object.name) => return,
            other if other != "pods" && !is_compared(resource, object) => return,
            _ => Deleted::Object { resource: resource.to_string(), name },
        };
        let gone = || Gone { what: deleted, at: now, was_broken: is_broken(resource, object) };
        self.deleted.entry(object.uid().into()).or_insert_with(gone);
    }

    pub(super) fn note_secret(&mut self, secret: &Watched) {
        let name = host_of(&secret.namespace, &secret.name);

        for (key, value) in secret.value["data"].as_object().into_iter().flatten() {
            let values = self.secret_values.entry((name.clone(), key.clone())).or_default();
            values.entry(hidden(text(value))).or_insert_with(|| secret.uid().into());
        }
    }

    /// Every operator with a cache makes an object again that its stale view still asks for, and deletes it when the view
    /// has caught up. That destroys nothing that the run had without the fault.
    fn is_stale_copy(&self, uid: &str) -> bool {
        let uid = self.claims.get(uid).map_or(uid, String::as_str);
        let Some(own) = self.deleted.get(uid) else { return false };

        let was_deleted_before = self.deleted.values().any(|other| other.what == own.what && other.at < own.at);
        was_deleted_before && self.created_in_holds.contains(uid) && !self.deleted_in_holds.contains(uid)
    }

    /// How many deletions are left out for that reason.
    pub fn stale_copies(&self) -> u64 {
        self.deleted.keys().filter(|uid| self.is_stale_copy(uid)).count() as u64
    }

    /// Each value of a Secret after its first one counts as a deletion too.
    pub fn all(&self) -> Vec<Deletion> {
        let mut all = Vec::new();
        for (uid, Gone { what, at, was_broken }) in self.deleted.iter().filter(|(uid, _)| !self.is_stale_copy(uid)) {
            let (author, asked_at) = self.authors.get(self.claims.get(uid).unwrap_or(uid)).cloned().unzip();
            all.push(Deletion { what: what.clone(), author, at: asked_at.or(Some(*at)), was_broken: *was_broken });
        }
        all.sort_by_key(|deletion| deletion.at);

        for ((name, key), values) in &self.secret_values {
            for _ in values.values().filter(|uid| !self.is_stale_copy(uid)).skip(1) {
                let what = Deleted::Value { secret: name.clone(), key: key.clone() };
                all.push(Deletion { what, author: None, at: None, was_broken: false });
            }
        }
        all
    }
}
