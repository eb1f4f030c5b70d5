//! What Fluid and the GooseFS document ask of the manifests.
//!
//! Upstream's own code does not refuse an even number of masters; the document does, and this is its scenario.

use serde::Serialize;
use serde_json::Value;
use stormglass_cache::wire::{MountOptions, WriteType};
use stormglass_kube::fluid::api::{self, Level};
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::kind::fields;
use stormglass_kube::quantity::Quantity;

use super::{ADD_KUBERNETES, Problem, Problems};
use crate::scenario::mounts::is_writable;
use crate::scenario::{RuntimeManifest, Scenario, on_hosts};

/// Problems of the dataset.
pub fn dataset(scenario: &Scenario) -> Vec<Problem> {
    let mut found = Problems::default();
    let dataset = &scenario.dataset;
    name(&mut found, &dataset.metadata.name);
    found.unless(!dataset.spec.mounts.is_empty(), "spec.mounts", "nothing is mounted", "add a mount");
    for (i, mount) in dataset.spec.mounts.iter().enumerate() {
        let place = format!("spec.mounts.{i}");
        let others = &dataset.spec.mounts[..i];
        let taken = others.iter().any(|other| other.name == mount.name);
        found.unless(!taken, &format!("{place}.name"), "duplicate mount name", "give it another name");
        let taken = others.iter().any(|other| other.path() == mount.path());
        found.unless(!taken, &format!("{place}.path"), "duplicate mount path", "give it another path");
        let path = mount.path();
        let root = path == "/" && scenario.spec.kubernetes.is_some();
        let fine = root || path.starts_with('/') && !path.contains("..") && path.len() > 1;
        found.unless(fine, &format!("{place}.path"), "not an absolute path below /", "write one such as /hbase");
        let load = &scenario.spec.workload;
        let inside = load.clients > 0
            && load.mix.writes()
            && !is_writable(mount)
            && format!("{}/", load.root).starts_with(&format!("{path}/"));
        let message = format!("the workload writes below {}, and this under-store is read-only", load.root);
        found.unless(!inside, &format!("{place}.path"), &message, "choose another workload.root");
        let served = scenario.spec.under_stores.iter().any(|store| store.serves(&mount.mount_point));
        let help = "add an entry with this url to `under_stores` of the scenario";
        found.unless(served, &format!("{place}.mountPoint"), "the scenario has no such under-store", help);
        let named = MountOptions::WRITE_TYPE
            .iter()
            .filter_map(|name| mount.options.get(*name).or(dataset.spec.shared_options.get(*name)));
        for unknown in named.filter(|text| WriteType::of(text).is_none()) {
            let help = "write MUST_CACHE, CACHE_THROUGH, THROUGH or ASYNC_THROUGH";
            found.add(format!("{place}.options"), format!("`{unknown}` is not a write type"), help);
        }
    }
    let namespace = &dataset.metadata.namespace;
    let made = |object: &Value| object["kind"] == "Namespace" && object["metadata"]["name"] == **namespace;
    let applied = scenario.spec.kubernetes.as_ref().is_some_and(|kubernetes| !kubernetes.by_hand);
    if applied
        && !matches!(&**namespace, "default" | "kube-system" | "fluid-system")
        && !scenario.objects().iter().any(made)
    {
        found.add(
            "metadata.namespace",
            format!("no manifest creates the namespace `{namespace}`"),
            "add a Namespace before this object",
        );
    }
    if scenario.spec.kubernetes.is_none() {
        needs_kubernetes(&mut found, &dataset.spec, fields::DATASET_ALONE);
    }
    found.0
}

/// Buckets that nobody has keys for.
pub(in crate::scenario) fn credentials(scenario: &Scenario) -> Vec<Problem> {
    let mut found = Problems::default();
    for (i, store) in scenario.spec.under_stores.iter().enumerate().filter(|(_, store)| store.is_bucket()) {
        let fine = store.credentials.is_some() || scenario.mount_keys(store).is_some();
        let help =
            "write `credentials: {keys: {id: ..., secret: ...}}`, or give the dataset's mount an endpoint and keys";
        found.unless(fine, &format!("under_stores.{i}"), "bucket has no `credentials`", help);
    }
    found.0
}

/// Problems of the runtime.
pub fn runtime(scenario: &Scenario) -> Vec<Problem> {
    let mut found = Problems::default();
    let runtime = &scenario.runtime;
    let (own, dataset) = (runtime.metadata(), &scenario.dataset.metadata);
    name(&mut found, &own.name);
    if own != dataset {
        let message = format!(
            "the runtime is {}/{} and the dataset {}/{}",
            own.namespace, own.name, dataset.namespace, dataset.name
        );
        let (place, fix) = if own.name == dataset.name {
            ("metadata", format!("`namespace: {}`", dataset.namespace))
        } else {
            ("metadata.name", dataset.name.clone())
        };
        found.add(place, message, format!("write {fix}: Fluid pairs them by name"));
    }
    if matches!(runtime, RuntimeManifest::Jindo(jindo) if jindo.spec.master.disabled) {
        let message = "a FUSE-only JindoRuntime is not simulated: its FUSE reads the bucket directly, with no master or cache to fail";
        found.add("spec.master.disabled", message, "remove `disabled` to test the cache");
        return found.0;
    }
    let masters = runtime.masters();
    let place = "spec.master.replicas";
    // What is typed by hand is Fluid's to refuse.
    let by_hand = scenario.spec.kubernetes.as_ref().is_some_and(|kubernetes| kubernetes.by_hand);
    if masters.is_multiple_of(2) && runtime.flavor() == Flavor::GooseFs && !by_hand {
        let help = match masters {
            0 => "write 1 or 3: it must be a positive odd number, as the GooseFS document requires".to_string(),
            n => format!(
                "write {} or {}: it must be odd, as the GooseFS document requires; {n} masters survive no more failures than {}",
                n - 1,
                n + 1,
                n - 1
            ),
        };
        found.add(place, format!("the number of masters is even: {masters}"), help);
    }
    let nodes = scenario.spec.nodes.len();
    let many = |count: u32, what: &str| format!("{count} {what} and {nodes} node{}", if nodes == 1 { "" } else { "s" });
    let fits = |count: u32| (count as usize) <= nodes;
    let help = "write at most one per node, or add nodes: masters use the same port of their host";
    let direct = scenario.spec.kubernetes.is_none();
    found.unless(!direct || fits(masters), place, &many(masters, "masters"), help);
    let workers = runtime.workers();
    found.unless(!direct || workers > 0, "spec.replicas", "no workers", "write 1 or more, or add `kubernetes: {}`");
    let help = "write at most one per node, or add nodes: a dataset uses its nodes exclusively";
    found.unless(!direct || fits(workers), "spec.replicas", &many(workers, "workers"), help);
    let levels = &runtime.tieredstore().levels;
    found.unless(!levels.is_empty(), "spec.tieredstore.levels", "no level", "add a level");
    for (i, one) in levels.iter().enumerate() {
        level(&mut found, &format!("spec.tieredstore.levels.{i}"), one);
        let taken = levels[..i].iter().any(|other| other.mediumtype == one.mediumtype);
        found.unless(
            !taken,
            &format!("spec.tieredstore.levels.{i}.mediumtype"),
            "a second level of this medium",
            "list its paths in one level",
        );
    }
    let mounts = runtime.spec()["master"]["volumeMounts"].as_array().cloned().unwrap_or_default();
    for (i, mount) in mounts.iter().enumerate().filter(|_| runtime.flavor() != Flavor::Jindo && !by_hand) {
        let help = format!(
            "mount it elsewhere, and set `{}master.journal.folder` to a directory in it",
            runtime.flavor().prefix()
        );
        let (place, message) = (
            format!("spec.master.volumeMounts.{i}.mountPath"),
            "Fluid mounts /journal itself, and Kubernetes refuses a second mount there",
        );
        found.unless(mount["mountPath"] != "/journal", &place, message, &help);
    }
    if direct {
        needs_kubernetes(&mut found, &runtime.spec(), fields::RUNTIME_ALONE);
        found.0.extend(on_hosts::problems(scenario));
    }
    found.0
}

/// Refuses the fields that only Fluid's controllers honour: a cluster that is built from its manifests has none.
fn needs_kubernetes(found: &mut Problems, spec: &impl Serialize, honoured: &str) {
    fn walk(found: &mut Problems, place: &str, value: &Value, honoured: &str) {
        match value {
            Value::Object(fields) => {
                for (name, value) in fields {
                    let place = format!("{place}.{name}");
                    if !honoured.split(' ').any(|field| field == name) {
                        found.add(place, format!("`{name}` needs Fluid's controllers"), ADD_KUBERNETES);
                    } else if !matches!(name.as_str(), "options" | "properties") {
                        walk(found, &place, value, honoured);
                    }
                }
            }
            Value::Array(all) => {
                all.iter().enumerate().for_each(|(i, one)| walk(found, &format!("{place}.{i}"), one, honoured));
            }
            _ => {}
        }
    }
    if let Ok(value) = serde_json::to_value(spec) {
        walk(found, "spec", &value, honoured);
    }
}

fn level(found: &mut Problems, place: &str, level: &Level) {
    let paths: Vec<&str> = level.path.split(',').map(str::trim).collect();
    let fine = paths.iter().all(|path| path.starts_with('/') && path.len() > 1);
    found.unless(fine, &format!("{place}.path"), "not an absolute path", "write one such as /mnt/disk1");
    match (&level.quota, &level.quota_list) {
        (Some(_), Some(_)) => {
            found.add(format!("{place}.quotaList"), "both `quota` and `quotaList`", "keep one of them");
        }
        (None, None) => found.add(place, "no quota", "add `quota`, such as 2G"),
        (Some(quota), None) => {
            let fine = quota.get() >= paths.len() as u64;
            found.unless(fine, &format!("{place}.quota"), "the quota must be positive", "write one such as 2G");
        }
        (None, Some(list)) => {
            let quotas: Vec<&str> = list.split(',').map(str::trim).collect();
            let place = format!("{place}.quotaList");
            let message = format!("{} quotas for {} paths", quotas.len(), paths.len());
            found.unless(quotas.len() == paths.len(), &place, &message, "write one per path");
            for error in quotas.iter().filter_map(|quota| quota.parse::<Quantity>().err()) {
                found.add(&place, error.to_string(), "write quantities such as 1Gi,2Gi");
            }
        }
    }
    let (high, low) = level.watermarks();
    let percent = |millionths: u32| f64::from(millionths) / 10_000.0;
    let message = format!("`low` is {} % and `high` is {} %", percent(low), percent(high));
    found.unless(low <= high, &format!("{place}.low"), &message, "write a `low` that is not above `high`");
}

fn name(found: &mut Problems, name: &str) {
    let help = "write lower-case letters, digits and `-`, beginning with a letter (a DNS-1035 label)";
    found.unless(api::is_dns1035(name), "metadata.name", &format!("Fluid refuses the name `{name}`"), help);
}
