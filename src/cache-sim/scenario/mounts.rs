//! What a dataset's mounts mean for a run: the store behind each, its keys and write type, and where clients work.

use std::collections::BTreeMap;

use stormglass_cache::ufs::access::Access;
use stormglass_cache::ufs::bucket::Scheme;
use stormglass_cache::ufs::writable;
use stormglass_cache::wire::MountOptions;
use stormglass_kube::fluid::api::{DatasetSpec, Mount};
use stormglass_kube::fluid::chart::mount_options;

use super::profile::Profile;
use super::world::{Credentials, KeyPair, UnderStore};
use super::{Scenario, Workload};
use crate::base::Secret;
use crate::scenario::program::Program;

/// The host that serves `pvc://` and `local://` mounts. Differs: every node sees the same files, through the S3 protocol.
pub(crate) const FILE_SERVER: &str = "file-server";

/// The bucket that stands for a `pvc://` or `local://` location, and the options that reach it.
pub(crate) fn on_file_server(url: &str) -> Option<(String, BTreeMap<String, String>)> {
    let bucket = match url.split_once("://")? {
        ("pvc", rest) => format!("s3://pvc-{rest}"),
        ("local", rest) => format!("s3://local/{}", rest.trim_start_matches('/')),
        _ => return None,
    };
    let options =
        [("fs.s3.endpoint", FILE_SERVER), ("fs.s3.accessKeyId", "any-pod"), ("fs.s3.accessKeySecret", "no-key")];
    Some((bucket, options.map(|(name, value)| (name.into(), value.into())).into()))
}

/// Points `pvc://` and `local://` under-stores and mounts at the file server.
pub(super) fn use_file_server(stores: &mut [UnderStore], dataset: &mut DatasetSpec) {
    for store in stores {
        if let Some((bucket, _)) = on_file_server(&store.url) {
            (store.url, store.endpoint) = (bucket, Some(FILE_SERVER.into()));
        }
    }
    for mount in &mut dataset.mounts {
        if let Some((bucket, options)) = on_file_server(&mount.mount_point) {
            mount.mount_point = bucket;
            mount.options.extend(options);
        }
    }
}

/// Whether a mount takes writes through to its store.
pub(crate) fn is_writable(mount: &Mount) -> bool {
    writable::is(&mount.mount_point) && !mount.read_only
}

/// Lets clients use the dataset as its `accessModes` say. A dataset that names none changes nothing. Returns a note for the report.
pub(super) fn fit_workload(workload: &mut Workload, dataset: &DatasetSpec, root_is_given: bool) -> Option<String> {
    if dataset.access_modes.is_empty() || !workload.has_clients() {
        return None;
    }
    if dataset.access_modes.iter().all(|mode| mode == "ReadOnlyMany") {
        let mix = &mut workload.mix;
        (mix.mkdir, mix.create, mix.rename, mix.delete) = (0, 0, 0, 0);
        mix.read = mix.read.max(1);
        workload.programs.retain(|program| matches!(program, Program::Mix | Program::Copies | Program::Reads));
        return Some("the dataset is ReadOnlyMany, so clients only read".into());
    }
    let mount = dataset.mounts.iter().find(|mount| is_writable(mount)).filter(|_| !root_is_given)?;
    workload.root = format!("{}{}", mount.path().trim_end_matches('/'), workload.root);
    None
}

impl Scenario {
    /// The options with which Fluid mounts a mount of the dataset.
    pub fn options_of(&self, mount: &Mount) -> MountOptions {
        let (dataset, runtime) = (&self.dataset.spec, self.runtime.spec());
        let properties = |of: &serde_json::Value| serde_json::from_value(of["properties"].clone()).unwrap_or_default();
        let own = dataset.shared_options.clone().into_iter().chain(mount.options.clone()).collect();
        let options =
            mount_options(self.runtime.flavor(), [&properties(&runtime), &properties(&runtime["fuse"])], &own);
        let encrypted: Vec<_> = dataset.shared_encrypt_options.iter().chain(&mount.encrypt_options).collect();
        let secrets = if encrypted.is_empty() { BTreeMap::new() } else { self.secrets() };
        let secrets = encrypted.into_iter().filter_map(|option| {
            let from = &option.value_from.secret_key_ref;
            Some((option.name.clone(), Secret::new(secrets.get(&from.name)?.get(&from.key)?)))
        });
        let mut all = MountOptions { options, secrets: secrets.collect() };
        Profile::add_write_type(self.profile(), &mut all);
        all
    }

    /// The keys of the dataset's mount on a bucket.
    pub(crate) fn mount_keys(&self, store: &UnderStore) -> Option<Credentials> {
        let mount = self.dataset.spec.mounts.iter().find(|mount| store.serves(&mount.mount_point))?;
        let access = Access::of(Scheme::of(&store.url)?, &self.options_of(mount)).ok()?;
        Some(Credentials::Keys(KeyPair { id: access.key_id.expose().into(), secret: access.key }))
    }
}
