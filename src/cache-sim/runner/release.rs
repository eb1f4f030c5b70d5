//! Heals the damage that commands did to the objects of Fluid's release.
//!
//! Fluid installs its chart once. It does not create a deleted set, Service or ConfigMap again, does not scale the masters back, and
//! does not bind a released volume. Such a command is therefore a fault that lasts until the heal, which repairs the release as an
//! operator would. Each repair is noted in the report, and no check of the recovery is left out. An object that no command has named
//! is not repaired.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use stormglass_kube::clock;
use stormglass_kube::kind::ObjectKey;
use stormglass_kube::store::{DeleteOptions, Object, Part, Store, Validation};

use super::{Runner, Simulated};
use crate::oracle::fault_ledger::{Effect, Entry};

/// The kinds of the chart, in the order of their installation.
const KINDS: [&str; 4] = ["configmap", "service", "statefulset", "daemonset"];

/// The release as it was before the commands.
#[derive(Default)]
pub(super) struct Release {
    /// The UID of its runtime.
    runtime: String,
    /// The latest copy of each object, by the position of its kind and its name.
    objects: BTreeMap<(usize, String), Arc<Object>>,
    /// The replicas of the masters' set when it was first seen.
    masters: Option<u64>,
}

enum Repair {
    Create(&'static str, Arc<Object>),
    Scale(Arc<Object>, u64),
    /// Fluid then creates a new volume, which takes the new claim.
    DeleteVolume(Arc<Object>),
}

impl Repair {
    fn note(&self) -> String {
        match self {
            Self::Create(kind, object) => {
                format!("Fluid does not replace the deleted {kind} {}, so the heal created it again", object.key.name)
            }
            Self::Scale(set, replicas) => {
                format!("Fluid does not scale statefulset {} back to {replicas}, so the heal did", set.key.name)
            }
            Self::DeleteVolume(volume) => {
                format!("Fluid does not bind the released volume {} again, so the heal deleted it", volume.key.name)
            }
        }
    }

    /// Returns `None` if the API server refuses it.
    fn apply(&self, store: &mut Store) -> Option<()> {
        match self {
            Self::Create(kind, object) => {
                let kind = store.kinds().by_word(kind)?;
                let ObjectKey { namespace, name } = &object.key;

                let mut value = object.to_value();
                value["metadata"] = json!({"name": name, "namespace": namespace, "labels": object.labels()});
                store.create(kind, namespace, value, Validation::Warn, clock::now()).ok().map(drop)
            }
            Self::Scale(set, replicas) => {
                let kind = store.kinds().by_word("statefulset")?;

                let mut value = set.to_value();
                value["spec"]["replicas"] = (*replicas).into();
                store.update(kind, &set.key, &value, Part::Whole, Validation::Warn).ok().map(drop)
            }
            Self::DeleteVolume(volume) => {
                let kind = store.kinds().by_word("persistentvolume")?;
                store.delete(kind, &volume.key, &DeleteOptions::default(), clock::now()).ok().map(drop)
            }
        }
    }
}

fn replicas(set: &Object) -> Option<u64> {
    set.at("spec.replicas").and_then(Value::as_u64)
}

impl Runner<'_, Simulated<'_>> {
    /// Copies the objects of the release. Call before a command that can delete or scale them.
    pub(super) fn remember_release(&mut self) {
        let Some(runtime) = self.standing_runtime() else { return };
        if self.system.recovery.release.runtime != runtime.uid() {
            self.system.recovery.release = Release { runtime: runtime.uid().into(), ..Release::default() };
        }

        let masters = self.scenario.runtime.flavor().master(&runtime.key.name);
        for (position, kind) in KINDS.into_iter().enumerate() {
            for object in self.objects(kind) {
                let is_own = object.labels().get("release") == Some(&runtime.key.name);
                if !is_own || object.key.namespace != runtime.key.namespace || object.is_deleting() {
                    continue;
                }

                let release = &mut self.system.recovery.release;
                if kind == "statefulset" && object.key.name == masters {
                    release.masters = release.masters.or(replicas(&object));
                }
                release.objects.insert((position, object.key.name.clone()), object);
            }
        }
    }

    /// Repairs the release once the faults have ended. A request that a fault has delayed can damage it after that.
    pub(super) fn repair_release(&mut self) {
        let has_faults = self.healed.is_none() && !self.system.recovery.is_calm;
        if has_faults || self.system.recorded || self.system.recovery.release.objects.is_empty() {
            return;
        }

        for (name, repair) in self.repairs() {
            let Some(command) = self.command_for(&name) else { continue };
            let damage = Entry {
                cause: command.cause.clone(),
                effect: Effect::Reconfigured,
                from: command.from,
                until: self.now(),
            };

            let Some(kubernetes) = &self.cluster.kubernetes else { return };
            if kubernetes.server.with_store(|store| repair.apply(store)).is_some() {
                self.faults.ledger.entries.push(damage);
                self.outcome.notes.push(repair.note());
            }
        }
    }

    /// What is to be repaired, each with the name that its command had to use.
    fn repairs(&self) -> Vec<(String, Repair)> {
        let release = &self.system.recovery.release;
        let Some(runtime) = self.standing_runtime().filter(|runtime| runtime.uid() == release.runtime) else {
            return Vec::new();
        };
        let ObjectKey { namespace, name: dataset } = &runtime.key;

        let mut repairs = Vec::new();
        for ((position, name), object) in &release.objects {
            if self.object(KINDS[*position], namespace, name).is_none() {
                repairs.push((name.clone(), Repair::Create(KINDS[*position], object.clone())));
            }
        }

        let masters = self.scenario.runtime.flavor().master(dataset);
        if let Some(set) = self.object("statefulset", namespace, &masters)
            && let Some(wanted) = release.masters
            && replicas(&set) != Some(wanted)
        {
            repairs.push((masters, Repair::Scale(set, wanted)));
        }

        let volume = self.scenario.spec.kubernetes.as_ref().map(|spec| spec.fluid.profile().volume(namespace, dataset));
        if let Some(volume) = volume.and_then(|name| self.object("persistentvolume", "", &name))
            && volume.at("status.phase").is_some_and(|phase| phase == "Released")
            && !volume.is_deleting()
        {
            repairs.push((dataset.clone(), Repair::DeleteVolume(volume)));
        }
        repairs
    }

    /// The runtime, unless it or its dataset is being deleted.
    fn standing_runtime(&self) -> Option<Arc<Object>> {
        let meta = self.scenario.runtime.metadata();
        let kind = format!("{}runtimes", self.scenario.runtime.flavor().word());

        self.object(&kind, &meta.namespace, &meta.name).filter(|_| !self.cache_goes())
    }
}
