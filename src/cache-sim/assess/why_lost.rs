//! Which setting of the manifests allowed a loss.

use stormglass_cache::wire::WriteType;
use stormglass_kube::fluid::api::{MediumType, VolumeType};
use stormglass_kube::fluid::flavor::Flavor;

use super::manifests::items;
use super::{Failure, Setup};
use crate::oracle::LossKind;
use crate::scenario::journal::JournalPlace;
use crate::scenario::mounts::is_writable;
use crate::scenario::properties::durable_copies;

/// No setting prevents this loss.
pub(super) const CLOSE_IN_FAILOVER: &str = "a file that is closed on the mount just after a failover stays empty, with any \
    write type, if its worker has not yet registered with the new leader; open a file again before you rely on it";

impl Setup {
    /// The settings that allowed a loss of this kind, and what to change.
    pub(super) fn why_lost(&self, kind: LossKind, failure: &Failure) -> String {
        let runtime = &self.scenario.runtime;
        match kind {
            LossKind::File if failure.name == Failure::FUSE_CRASH => {
                "the FUSE daemon completes a file only after `close` has returned, with any write type, \
                 and this crash comes in between (Alluxio issue 17276); open a file again before you rely on it"
                    .into()
            }
            LossKind::File => self.why_files(),
            _ if let Some(why) = runtime.journal_on_no_volume() => why,
            _ if failure.name == Failure::VOLUME_RESTORED
                && matches!(runtime.journal_place(), JournalPlace::Claim(_)) =>
            {
                "the metadata volume has the only journal, and the snapshot is older".into()
            }
            _ => self.why_metadata(),
        }
    }

    fn why_files(&self) -> String {
        let (scenario, flavor) = (&self.scenario, self.scenario.runtime.flavor());
        let mount = scenario.dataset.spec.mounts.iter().find(|mount| is_writable(mount));
        let (setting, safe) = match flavor {
            Flavor::Jindo => ("the mount's `writePolicy`".into(), "WRITE_THROUGH"),
            _ => (format!("`{}user.file.writetype.default`", flavor.prefix()), "CACHE_THROUGH"),
        };
        let kept = match mount.map(|mount| scenario.options_of(mount).write_type()) {
            None => {
                return "no mount is writable, so one worker has the only copy of a file; mount a bucket or a volume"
                    .into();
            }
            Some(WriteType::MustCache) => format!("{setting} keeps a file on one worker only"),
            Some(_) => match durable_copies(&scenario.runtime) {
                0 | 1 => format!("{setting} is ASYNC_THROUGH, so one worker has the only copy until the upload"),
                copies => {
                    format!("{setting} is ASYNC_THROUGH, so {copies} workers have the only copies until the upload")
                }
            },
        };
        if let Some(name) = self.property_of_tiers() {
            return format!(
                "{kept}, and `{name}` moves its blocks; on no volume, they go with each restart of the container; set {safe}"
            );
        }

        let tier = scenario.runtime.tieredstore().levels.iter().min_by_key(|level| level.mediumtype).map(|level| {
            let place = match (level.volume_type, level.mediumtype) {
                (VolumeType::EmptyDir, _) => "an emptyDir",
                (_, MediumType::Mem) => "in memory",
                _ => "on its node's disk",
            };
            format!(", and `tieredstore` {} is {place}", level.path)
        });
        format!("{kept}{}; set {safe}", tier.unwrap_or_default())
    }

    /// The property that puts the workers' blocks elsewhere than `tieredstore` does, if one is set.
    fn property_of_tiers(&self) -> Option<String> {
        let spec = self.scenario.runtime.spec();
        let parts = [&spec, &spec["worker"]];

        let mut names = parts.into_iter().filter_map(|part| part["properties"].as_object()).flat_map(|all| all.keys());
        names.find(|name| name.ends_with(".dirs.path") || *name == "storage.data-dirs").cloned()
    }

    fn why_metadata(&self) -> String {
        let runtime = &self.scenario.runtime;
        let spec = runtime.spec();
        let place = match (&self.master_claim, runtime.flavor()) {
            (Some(claim), Flavor::Jindo | Flavor::Alluxio) => {
                let folder = runtime.journal_property();
                format!("the journal is not safe on the claim {claim}: check that `{folder}` lies on that mount")
            }
            (_, Flavor::GooseFs) if runtime.masters() == 1 => {
                "the journal is on the pod's emptyDir, and Fluid gives GooseFS no other volume; three masters survive the loss of one pod".into()
            }
            (_, Flavor::GooseFs) => "each journal is on its pod's emptyDir, and Fluid gives GooseFS no other volume".into(),
            _ if items(&spec["master"]["volumeMounts"]).next().is_some() => {
                "`master.volumeMounts` puts the journal on no claim".into()
            }
            (None, Flavor::Jindo) => {
                "`namespace.meta-dir` defaults to the first tier of the master's node; put it on a claim".into()
            }
            (None, _) => "each journal is on its pod's emptyDir; with one master, add a claim to `volumes`, mount it at /metadata in \
                          `master.volumeMounts`, and set `alluxio.master.journal.folder` to /metadata/journal"
                .into(),
        };
        // The recordings of `one-wiped` have it, and the model does not.
        let worse = match runtime.flavor() {
            Flavor::Alluxio => {
                ". With a new journal, real Alluxio can also serve another file's bytes from an old block"
            }
            _ => "",
        };
        format!("`master.replicas` is {}, and {place}{worse}", runtime.masters())
    }
}
