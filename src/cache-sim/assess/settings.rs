//! The settings that a report must name: timers that the model ignores, and settings that can keep a cache from serving.
//!
//! Only their names are shown, because a value may be a credential.

use std::collections::BTreeSet;

use stormglass_kube::fluid::backup::{BackupLocation, Place};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::kind::fields::{judge, jvm_properties};

use super::manifests::items;
use super::{Manifests, Setup};
use crate::scenario::journal::JournalPlace;

/// A property with one of these words in its name says how long a process waits, or how often it tries.
const TIMER_WORDS: [&str; 5] = ["timeout", "retry", "retries", "keepalive", "heartbeat"];
/// The properties by which the processes of a cache find each other have one of these words in their names.
const ADDRESS_WORDS: [&str; 5] =
    ["rpc.address", "rpc.port", "journal.addresses", "raft.initial-conf", "storage.namespaces"];

/// Whether a property sets a timeout, a retry or the like.
pub(super) fn is_timer(name: &str) -> bool {
    // A mistyped option, such as `name:value`, has its value in its name.
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));

    is_plain && TIMER_WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word))
}

impl Manifests {
    /// A sentence that names the timers in properties, `jvmOptions` and mount options that the model does not read.
    pub(super) fn idle_timers(&self) -> Option<String> {
        let mut names = BTreeSet::new();
        for object in &self.objects {
            let kind = object["kind"].as_str().unwrap_or_default();
            for place in judge(kind, object).idle {
                if let [.., parent, name] = &place.0[..]
                    && parent == "properties"
                {
                    names.insert(name.clone());
                }
            }

            for property in jvm_properties(kind, object).iter().filter(|property| !property.acts) {
                names.insert(property.name.into());
            }

            if kind == "Dataset" {
                let of_mounts = items(&object["spec"]["mounts"]).map(|mount| &mount["options"]);
                for options in of_mounts.chain([&object["spec"]["sharedOptions"]]) {
                    names.extend(options.as_object().into_iter().flat_map(|options| options.keys().cloned()));
                }
            }
        }

        names.retain(|name| is_timer(name));
        if names.is_empty() {
            return None;
        }
        Some(format!(
            "The model does not follow these timeouts and retries, so a real client may stall longer or fail sooner than \
             the table and --max-outage say: {}.",
            Vec::from_iter(names).join(", ")
        ))
    }
}

impl Setup {
    /// Notes on the settings that may be why the cache does not serve even without a failure.
    pub(crate) fn suspect_settings(&self) -> Vec<String> {
        let runtime = &self.scenario.runtime;
        let spec = runtime.spec();
        let mut notes = Vec::new();

        let parts = [&spec, &spec["master"], &spec["worker"], &spec["fuse"]];
        let names = parts.into_iter().filter_map(|part| part["properties"].as_object()).flat_map(|all| all.keys());
        let addresses = names.filter(|name| ADDRESS_WORDS.iter().any(|word| name.contains(word)));
        for name in BTreeSet::from_iter(addresses) {
            notes.push(format!("`{name}` replaces an address or a port that Fluid chooses; try without it"));
        }

        let masters = runtime.masters();
        if masters > 1
            && let JournalPlace::Claim(claim) = runtime.journal_place()
        {
            notes.push(format!(
                "`{}` puts the journals of all {masters} masters on the one claim {claim}; write `master.replicas: 1`",
                runtime.journal_property()
            ));
        }

        notes.extend(self.why_no_restore().map(|why| format!("`dataRestoreLocation` {why}")));
        notes
    }

    /// Why the masters cannot start from the dataset's backup, if they cannot.
    fn why_no_restore(&self) -> Option<String> {
        let restore = self.scenario.dataset.spec.data_restore_location.as_ref()?;
        if self.scenario.runtime.flavor() == Flavor::Jindo {
            return Some("is set, and JindoFS has no backups; remove it".into());
        }

        let masters = self.scenario.runtime.masters();
        match BackupLocation::parse(restore.path.as_deref()?).map(|backup| backup.place) {
            Err(error) => Some(format!("has a wrong `path`: {error}")),
            Ok(Place::Node) if restore.node_name.is_none() => Some("has a local path, and needs a `nodeName`".into()),
            Ok(_) if masters == 1 => None,
            Ok(Place::Node) => Some(format!("puts all {masters} masters on one node")),
            Ok(Place::Claim(claim)) => Some(format!("has all {masters} masters mount {claim}, a claim for one node")),
        }
    }
}
