//! The runtime of a scenario, whichever cache it is of.

use stormglass_kube::fluid::api::{
    AlluxioRuntimeSpec, GooseFsRuntimeSpec, JindoRuntimeSpec, Manifest, ObjectMeta, TieredStore,
};
use stormglass_kube::fluid::flavor::Flavor;

use crate::scenario::tachyon::Tachyon;

/// A runtime manifest.
#[derive(Debug, Clone, PartialEq)]
pub enum RuntimeManifest {
    /// `AlluxioRuntime`.
    Alluxio(Manifest<AlluxioRuntimeSpec>),
    /// `GooseFSRuntime`.
    GooseFs(Manifest<GooseFsRuntimeSpec>),
    /// `JindoRuntime`.
    Jindo(Manifest<JindoRuntimeSpec>),
    /// None of Fluid's: a Tachyon by itself.
    Tachyon(Tachyon),
}

impl RuntimeManifest {
    /// Whether the master mounts a persistent volume claim.
    pub(crate) fn has_claim(&self) -> bool {
        let Self::Jindo(Manifest { spec, .. }) = self else { return false };
        let mounted = |name: &String| spec.master.volume_mounts.iter().any(|mount| mount.name == *name);
        spec.volumes.iter().any(|volume| volume.persistent_volume_claim.is_some() && mounted(&volume.name))
    }

    /// The kinds, as manifests write them.
    pub const KINDS: [&'static str; 3] = ["AlluxioRuntime", "GooseFSRuntime", "JindoRuntime"];

    /// Which cache. Tachyon is Alluxio's name of before 2016.
    pub const fn flavor(&self) -> Flavor {
        match self {
            Self::Alluxio(_) | Self::Tachyon(_) => Flavor::Alluxio,
            Self::GooseFs(_) => Flavor::GooseFs,
            Self::Jindo(_) => Flavor::Jindo,
        }
    }

    /// Name and namespace.
    pub const fn metadata(&self) -> &ObjectMeta {
        match self {
            Self::Alluxio(manifest) => &manifest.metadata,
            Self::GooseFs(manifest) => &manifest.metadata,
            Self::Jindo(manifest) => &manifest.metadata,
            Self::Tachyon(tachyon) => &tachyon.metadata,
        }
    }

    /// How many masters there will be: a JindoRuntime has three or one, whatever it asks for.
    pub const fn masters(&self) -> u32 {
        match self {
            Self::Alluxio(manifest) => manifest.spec.master.replicas,
            Self::GooseFs(manifest) => manifest.spec.master.replicas,
            Self::Jindo(manifest) => match manifest.spec.master.replicas {
                3 => 3,
                _ => 1,
            },
            Self::Tachyon(tachyon) => tachyon.count.0,
        }
    }

    /// How many workers it asks for.
    pub const fn workers(&self) -> u32 {
        match self {
            Self::Alluxio(manifest) => manifest.spec.replicas,
            Self::GooseFs(manifest) => manifest.spec.replicas,
            Self::Jindo(manifest) if manifest.spec.worker.disabled => 0,
            Self::Jindo(manifest) => manifest.spec.replicas,
            Self::Tachyon(tachyon) => tachyon.count.1,
        }
    }

    /// Where workers keep blocks.
    pub const fn tieredstore(&self) -> &TieredStore {
        match self {
            Self::Alluxio(manifest) => &manifest.spec.tieredstore,
            Self::GooseFs(manifest) => &manifest.spec.tieredstore,
            Self::Jindo(manifest) => &manifest.spec.tieredstore,
            Self::Tachyon(tachyon) => &tachyon.tieredstore,
        }
    }

    /// The spec as it was written, for checks of its fields.
    pub fn spec(&self) -> serde_json::Value {
        let spec = match self {
            Self::Alluxio(manifest) => serde_json::to_value(&manifest.spec),
            Self::GooseFs(manifest) => serde_json::to_value(&manifest.spec),
            Self::Jindo(manifest) => serde_json::to_value(&manifest.spec),
            Self::Tachyon(tachyon) => serde_json::to_value(tachyon),
        };
        spec.unwrap_or_default()
    }

    /// The Tachyon that it is, if it is one.
    pub const fn tachyon(&self) -> Option<&Tachyon> {
        match self {
            Self::Tachyon(tachyon) => Some(tachyon),
            _ => None,
        }
    }
}
