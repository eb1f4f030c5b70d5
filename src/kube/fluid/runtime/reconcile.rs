//! One round: from the runtime's state to the next thing to do.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Resource;
use serde_json::json;
use stormglass_planted::Bug;

use super::{Controller, RoundError, RuntimeKind};
use crate::client::{EventType, Patch};
use crate::fluid::api::{Dataset, is_dns1035};
use crate::fluid::backup::{BackupLocation, Place};
use crate::fluid::conditions;
use crate::fluid::flavor::Flavor;
use crate::fluid::profile::EvenMasters;
use crate::kind::ObjectKey;
use crate::rt::time::Duration;

/// Reason of events about a runtime that cannot be served now.
pub(super) const PROCESS: &str = "ErrorProcessRuntime";

/// Reason of events about fields that make no sense.
const VALIDATE: &str = "ErrorValidateSpecFields";

/// Why the dataset cannot begin from the backup that it names.
fn no_restore(flavor: Flavor, dataset: &Dataset) -> Option<String> {
    let wanted = dataset.spec.data_restore_location.as_ref()?;
    if flavor == Flavor::Jindo {
        return Some("dataRestoreLocation: JindoFS has no backup".into());
    }
    let path = wanted.path.as_deref().unwrap_or_default();
    match BackupLocation::parse(path) {
        Err(error) => Some(format!("dataRestoreLocation.path: {error}")),
        Ok(location) if location.place == Place::Node && wanted.node_name.is_none() => {
            Some("dataRestoreLocation.nodeName: a local path is on a node".into())
        }
        Ok(_) => None,
    }
}

impl<K: RuntimeKind> Controller<K> {
    /// Keeps the runtime until its cache is taken down: `alluxio-runtime-controller-finalizer`.
    pub(super) fn finalizer() -> String {
        format!("{}-runtime-controller-finalizer", K::FLAVOR.word())
    }

    pub(super) async fn reconcile(&mut self, key: &ObjectKey) -> Result<Option<Duration>, RoundError> {
        let mut found = self.runtimes.find(key).await?;
        // What would be taken down has the name of what may have been made since.
        if found.as_ref().is_some_and(|runtime| runtime.meta().deletion_timestamp.is_some()) {
            found = self.runtimes.ask(key).await?;
        }
        let Some(runtime) = found else {
            self.engines.remove(key);
            return Ok(None);
        };
        if runtime.meta().deletion_timestamp.is_some() {
            return self.tear_down(key, &runtime).await.map(|()| None);
        }
        if !is_dns1035(&key.name) {
            return Ok(self.refuse(&runtime, PROCESS, "Failed to create ddc engine: the name is no DNS-1035 label"));
        }
        let mut found = self.datasets.find(key).await?;
        // Before one owns the runtime it must be the one that there is: the two caches may be of different times.
        if found.as_ref().is_some_and(|dataset| !Self::is_adopted(&runtime, dataset)) {
            found = self.datasets.ask(key).await?;
        }
        let Some(dataset) = found else {
            self.refuse(&runtime, PROCESS, "No dataset can be bound to the runtime, waiting.");
            return Ok((!Bug::RuntimeNotAskedAgain.is_planted()).then_some(self.config.retry_no_dataset));
        };
        if let Some(why) = no_restore(K::FLAVOR, &dataset) {
            return Ok(self.refuse(&runtime, VALIDATE, why));
        }
        if !Self::is_adopted(&runtime, &dataset) {
            self.adopt(key, &runtime, &dataset).await?;
        }
        let bound = dataset.status.as_ref().map_or(&[][..], |status| &status.runtimes);
        if bound.iter().any(|other| other.type_ != K::FLAVOR.word()) {
            let why = "the dataset can't be bound to the runtime, because it's already bound to another runtime";
            return Ok(self.refuse(&runtime, PROCESS, format!("{why} {}", key.name)));
        }
        let blueprint = runtime.blueprint(&dataset, self.config.profile, self.ports_of(key)?);
        if blueprint.masters == 0 {
            let why = "spec.master.disabled: a cache without masters is not supported";
            return Ok(self.refuse(&runtime, VALIDATE, why));
        }
        if blueprint.masters.is_multiple_of(2) {
            let message =
                format!("{} masters survive no more failures than {}", blueprint.masters, blueprint.masters - 1);
            self.events.event(&*runtime, EventType::Warning, "EvenMasters", &message);
            if self.config.profile.even_masters == EvenMasters::Refuse {
                return Ok(Some(self.config.retry));
            }
        }
        // Whatever the condition says by now: once there, it tells that the setup was done.
        let done = dataset.status.as_ref().is_some_and(|status| conditions::is_there(&status.conditions, "Ready"));
        if !done {
            match self.set_up(key, &dataset, &blueprint).await {
                Ok(true) => {}
                Ok(false) => return Ok(Some(self.config.retry)),
                Err(error) => {
                    let why = error.to_string();
                    self.update_dataset(key, |status| {
                        conditions::set(&mut status.conditions, "NotReady", true, "DatasetFailedToSetup", &why);
                    })
                    .await?;
                    self.refuse(&runtime, PROCESS, format!("Failed to setup ddc engine due to error {error}"));
                    return Err(error);
                }
            }
        }
        if let Err(error) = self.create_volume(&blueprint).await {
            self.refuse(&runtime, PROCESS, format!("Failed to setup volume due to error {error}"));
        }
        if let Err(error) = self.sync(key, &dataset, &blueprint).await {
            self.refuse(&runtime, PROCESS, format!("Failed to sync the ddc due to {error}"));
            return Err(error);
        }
        Ok(Some(self.config.resync))
    }

    /// Tells a runtime's owner what is wrong with it; gives when to look again.
    pub(super) fn refuse(&self, runtime: &K, reason: &str, message: impl Into<String>) -> Option<Duration> {
        self.events.event(runtime, EventType::Warning, reason, message);
        Some(self.config.retry)
    }

    pub(super) fn is_kept(runtime: &K) -> bool {
        runtime.meta().finalizers.iter().flatten().any(|finalizer| *finalizer == Self::finalizer())
    }

    fn is_adopted(runtime: &K, dataset: &Dataset) -> bool {
        let mut owners = runtime.meta().owner_references.iter().flatten();
        Self::is_kept(runtime) && owners.any(|owner| Some(&owner.uid) == dataset.metadata.uid.as_ref())
    }

    /// The dataset owns its runtime; the finalizer keeps the runtime until its cache is taken down.
    async fn adopt(&self, key: &ObjectKey, runtime: &K, dataset: &Dataset) -> Result<(), RoundError> {
        let meta = runtime.meta();
        let owner = OwnerReference {
            api_version: Dataset::api_version(&()).into(),
            kind: Dataset::kind(&()).into(),
            name: dataset.metadata.name.clone().unwrap_or_default(),
            uid: dataset.metadata.uid.clone().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: Some(true),
        };
        let mut finalizers = meta.finalizers.clone().unwrap_or_default();
        if !Self::is_kept(runtime) {
            finalizers.push(Self::finalizer());
        }
        let patch = Patch::Merge(json!({ "metadata": {
            "resourceVersion": meta.resource_version,
            "ownerReferences": [owner],
            "finalizers": finalizers,
        } }));
        let written = self.client.patch::<K>(&key.namespace, &key.name, &patch);
        Ok(self.runtimes.write(key, written).await?)
    }
}
