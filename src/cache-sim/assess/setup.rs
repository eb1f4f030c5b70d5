//! From manifests to scenarios: nodes, under-stores and a workload, with everything that was assumed in words.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stormglass_cache::ufs::access::Access;
use stormglass_cache::ufs::bucket::{BucketUrl, Scheme};
use stormglass_kube::fluid::api::Mount;

use super::workloads::{self, ClaimMount, ClaimMounts, WEBHOOK_LABEL};
use super::{Failure, Manifests};
use crate::base::Seed;
use crate::deployment::kubernetes::RELEASE_BEGINS;
use crate::erased;
use crate::scenario::check::Problem;
use crate::scenario::diagnostic::Diagnostic;
use crate::scenario::kubernetes::FluidVersion;
use crate::scenario::load::{self, tell};
use crate::scenario::mounts::{is_writable, on_file_server};
use crate::scenario::profile::Profile;
use crate::scenario::symlink::link_setting;
use crate::scenario::{LoadError, Scenario, Span, Spec, text};

/// Files in each under-store: enough that reads are both cold and warm.
const FILES: u32 = 64;
/// Seconds of load before the failure, by seed. They cover Fluid's round of 90 s, on which a remount may wait.
const LEAD_TIMES: [u64; 5] = [10, 28, 46, 64, 82];
/// The file with the pods that use a FUSE mount.
const PODS_FILE: &str = "assess-clients.yaml";
/// Files in each under-store of a starter scenario, which a person reads.
const STARTER_FILES: usize = 3;

/// What the manifests do not say.
#[derive(Debug, Clone)]
pub struct Choices {
    pub nodes: usize,
    pub zones: usize,
    /// Readers, and as many writers.
    pub clients: usize,
    /// Write even where the dataset's defaults would not allow it.
    pub writes: bool,
    pub fluid: FluidVersion,
    pub fuse_recovery: bool,
    /// One way.
    pub store_latency: Span,
    /// How long a failure lasts.
    pub lasting: Span,
}

/// One configuration, ready to run.
#[derive(Clone)]
pub struct Setup {
    /// The manifests' paths.
    pub files: Vec<String>,
    /// What was assumed, for the report.
    pub assumptions: Vec<String>,
    /// The scenario without a failure, loaded.
    pub scenario: Scenario,
    /// The same as a file has it, before the manifests' properties are applied.
    pub(super) base: Spec,
    pub(super) master_claim: Option<String>,
    /// Sentences about properties that do nothing.
    pub(super) warnings: Vec<String>,
    /// A sentence about the timeouts and retries that only real clients follow.
    pub(super) idle_timers: Option<String>,
    /// Whether the dataset's access modes let an application write, or `--writes` says that one does.
    pub(super) may_write: bool,
    /// How the user's workloads mount the dataset.
    pub(super) mounts: ClaimMounts,
    /// The setting by which the volume is published as a link, which FuseRecovery does not repair.
    link_setting: Option<&'static str>,
    fuse_recovery: bool,
    lasting: Span,
}

impl Setup {
    /// Derives and checks the scenario. `relative` gives a manifest's path from the working directory.
    ///
    /// # Errors
    /// What is wrong with the manifests, with its place.
    pub fn new(manifests: &Manifests, choices: &Choices, relative: impl Fn(&str) -> String) -> Result<Self, LoadError> {
        for (_, runtime) in &manifests.pairs {
            load::none(tell(&runtime.document, Vec::from_iter(runtime.object.journal_problem())))?;
        }

        let (dataset, runtime) = (&manifests.pairs[0].0.object, &manifests.pairs[0].1.object);
        let (nodes, stand_ins) = (manifests.nodes(choices.nodes, choices.zones), manifests.stand_ins());
        let settings: BTreeMap<_, _> = nodes
            .iter()
            .map(|node| (&node.name, json!({"zone": node.zone, "labels": node.labels, "cpu": 256, "memory": "4Ti"})))
            .collect();
        // Stand-ins may lie in a namespace that the user's files create.
        let (first, last): (Vec<_>, Vec<_>) =
            stand_ins.iter().partition(|object| object["metadata"]["namespace"].is_null());
        let inline = |object: &Value| json!({"inline": serde_saphyr::to_string(object).unwrap_or_default()});
        let files: BTreeMap<String, String> =
            manifests.files.iter().map(|(path, text)| (relative(path), text.clone())).collect();
        let own = manifests.files.iter().flat_map(|(path, _)| match manifests.copies.get(path) {
            Some(objects) => objects.iter().map(inline).collect(),
            None => vec![json!(relative(path))],
        });
        let sources: Vec<Value> =
            first.into_iter().map(inline).chain(own).chain(last.into_iter().map(inline)).collect();
        let mounts = workloads::mounts_of(&dataset.metadata, &manifests.written);
        let link_setting = link_setting(&dataset.metadata, &manifests.written);
        let fuse_recovery = choices.fuse_recovery && link_setting.is_none();
        let (workload, clients) = workload(&dataset.spec.mounts, &dataset.spec.access_modes, choices);
        let base = spec(json!({
            "name": Failure::NONE, "about": Failure::none().about,
            "nodes": nodes.iter().map(|node| &node.name).collect::<Vec<_>>(),
            "kubernetes": {"fluid": choices.fluid, "fuse_recovery": fuse_recovery, "nodes": settings},
            "manifests": sources,
            "links": [{"to": "under_stores", "latency": {"const": choices.store_latency}}],
            "workload": workload, "limits": {"time": Span(choices.lasting.0 + Span::secs(3 * 3600).0)},
            "verdict": "by_budget", "steps": [{"wait": "1s"}],
        }))?;
        let mut draft = Scenario {
            path: String::new(),
            spec: base,
            dataset: dataset.clone(),
            runtime: runtime.clone(),
            files,
            notes: Vec::new(),
            is_as_written: false,
            upstream: None,
            written_parameters: Value::Null,
        };
        let mut stores = BTreeMap::new();
        for (dataset, runtime) in &manifests.pairs {
            (draft.dataset, draft.runtime) = (dataset.object.clone(), runtime.object.clone());
            for (number, mount) in dataset.object.spec.mounts.iter().enumerate() {
                let located = |(message, help): (String, &str)| {
                    LoadError(tell(
                        &dataset.document,
                        vec![Problem { place: format!("spec.mounts.{number}"), message, help: help.into() }],
                    ))
                };
                let store = under_store(&draft, mount).map_err(located)?;
                stores.insert(store["url"].to_string(), store);
            }
        }
        let Scenario { spec: mut base, files, .. } = draft;
        base.under_stores = stores.into_values().filter_map(|store| erased::from_value(&store).ok()).collect();
        base.profile = Profile::installed(runtime, choices.fluid);

        let read =
            |path: &str| files.get(path).map(|text| text.clone().into_bytes()).ok_or_else(|| "no such file".to_owned());
        let scenario = load::parse(&format!("{}.yaml", base.name), text::text(&text::value(&base)), &read)?;
        let zones: BTreeSet<&str> = nodes.iter().map(|node| &*node.zone).collect();
        let labels: BTreeSet<String> =
            nodes.iter().flat_map(|node| &node.labels).map(|(key, value)| format!("{key}={value}")).collect();
        let made_up: Vec<String> = stand_ins
            .iter()
            .map(|object| format!("{} {}", object["kind"], object["metadata"]["name"]).replace('"', ""))
            .collect();
        let recovery = if choices.fuse_recovery { "on" } else { "off" };
        let assumptions = [
            Some(format!(
                "{} nodes in {} zones, large enough for every request (--nodes, --zones)",
                nodes.len(),
                zones.len()
            )),
            (!labels.is_empty()).then(|| {
                format!("nodes have the labels that the manifests select: {}", Vec::from_iter(labels).join(", "))
            }),
            Some(format!(
                "Fluid {} with FuseRecovery {recovery} (--fluid, --fuse-recovery)",
                choices.fluid.profile().version
            )),
            Some(format!(
                "each under-store holds {FILES} files of 16 KiB, {} away (--store-latency)",
                choices.store_latency
            )),
            Some(clients),
            Some(mounts_in_words(&mounts)),
            Some(format!("a node, zone or under-store that fails is repaired after {} (--for)", choices.lasting)),
            (!made_up.is_empty())
                .then(|| format!("these are named but not given, and are made up: {}", made_up.join(", "))),
        ];
        let may_write = allows_writes(&dataset.spec.access_modes, choices);
        Ok(Self {
            files: manifests.files.iter().map(|(path, _)| path.clone()).collect(),
            assumptions: assumptions
                .into_iter()
                .flatten()
                .chain([&manifests.notes[..], &scenario.notes].concat())
                .collect(),
            scenario,
            base,
            master_claim: manifests.master_claim(),
            warnings: manifests.typos().into_iter().chain(manifests.idle_jvm_properties()).collect(),
            idle_timers: manifests.idle_timers(),
            may_write,
            mounts,
            link_setting,
            fuse_recovery: choices.fuse_recovery,
            lasting: choices.lasting,
        })
    }

    /// Why a failure cannot happen here, if it cannot.
    pub fn lacks(&self, failure: &Failure) -> Option<&'static str> {
        if failure.name == Failure::VOLUME_RESTORED && self.master_claim.is_none() {
            return Some("the masters have no metadata volume");
        }
        self.lacks_on_upstream(failure)
    }

    /// The scenario of a failure for this seed. Manifests are named from the working directory.
    pub fn scenario(&self, failure: &Failure, seed: Seed) -> Spec {
        let mut all = json!(self.base);
        if failure.name == Failure::STORM {
            (all["name"], all["about"], all["storm"]) = (json!(failure.name), json!(failure.about), json!({}));
        } else if failure.name != Failure::NONE {
            let lead = Span::secs(LEAD_TIMES[(seed.0 % LEAD_TIMES.len() as u64) as usize]);
            let mut steps = vec![json!({"wait": lead})];
            steps.extend(super::manifests::items(&failure.steps).cloned());
            let lasting = self.lasting.max(failure.duration.unwrap_or(self.lasting));
            let drained = if failure.name == Failure::ROLLING_DRAIN { &self.base.nodes[..] } else { &[] };
            steps.extend(
                drained
                    .iter()
                    .flat_map(|node| [json!({"drain": {"target": node, "for": lasting}}), json!({"wait": lasting})]),
            );
            steps.push(json!({"wait": lasting}));
            let longer = lasting.0 * (1 + drained.len() as u32) - self.lasting.0;
            all["limits"]["time"] = json!(Span(self.base.limits.time.0 + longer));
            if let Some(file) = &failure.file {
                all["kubernetes"]["files"] = json!([file]);
            }
            if !self.is_real() && self.base.profile == Some(Profile::Alluxio29) && self.pod_writes() {
                all["access"] = json!("mount");
            }
            if failure.name == Failure::FUSE_CRASH && self.is_real() {
                // The clients are an application on the mount, and only its node has a FUSE daemon.
                steps[1] = json!({"kill": "fuses"});
                if self.pod_writes() {
                    steps[1] = after_a_close(&steps[1]);
                }
            } else if failure.name == Failure::FUSE_CRASH {
                let kubectl = |words: String| json!({"run": format!("kubectl {words}")});
                if self.pod_writes() && self.base.profile.is_some() {
                    steps[1] = after_a_close(&steps[1]);
                }

                // A step creates the pods, because Fluid's webhook refuses a pod until the dataset is bound.
                let namespace = &self.scenario.dataset.metadata.namespace;
                let mut start = vec![kubectl(format!("create -f {PODS_FILE}"))];
                let mut documents = Vec::new();
                for (name, pod) in self.pods() {
                    start.push(kubectl(format!("wait pod/{name} -n {namespace} --for=condition=Ready --timeout=300s")));
                    steps.push(kubectl(format!("delete pod/{name} -n {namespace} --wait=false")));
                    documents.push(serde_saphyr::to_string(&pod).unwrap_or_default());
                }

                steps = [start, steps].concat();
                all["kubernetes"]["files"] = json!([PODS_FILE]);
                all["inline_files"] = json!({PODS_FILE: documents.join("---\n")});
            }
            (all["name"], all["about"], all["steps"]) =
                (json!(format!("{}-after-{}s", failure.name, lead.0.as_secs())), json!(failure.about), json!(steps));
        }
        spec(all).unwrap_or_else(|_| self.base.clone())
    }

    /// A short scenario for a person to edit, in which the leader is killed.
    pub fn starter(&self) -> Spec {
        let mut all = json!(self.base);
        all["about"] = json!("The leading master is killed under load, and the cache must serve again.");
        all["steps"] = json!([{"wait": "10s"}, {"kill": "leader"}, {"wait": self.lasting}]);

        let mut starter = spec(all).unwrap_or_else(|_| self.base.clone());
        for store in &mut starter.under_stores {
            store.files.truncate(STARTER_FILES);
        }
        starter
    }

    /// The mounts through which `fuse-crash` is measured.
    fn measured_mounts(&self) -> Vec<ClaimMount> {
        if self.mounts.is_empty() { vec![ClaimMount::recommended()] } else { self.mounts.keys().cloned().collect() }
    }

    /// Whether a pod writes through its FUSE mount.
    pub(super) fn pod_writes(&self) -> bool {
        if self.is_real() {
            return self.scenario.spec.workload.writes();
        }
        self.measured_mounts().iter().any(|mount| self.writes_through(mount))
    }

    /// Fluid 1.0 mounts a dataset without `accessModes` read-only.
    fn writes_through(&self, mount: &ClaimMount) -> bool {
        let names_modes = !self.scenario.dataset.spec.access_modes.is_empty();
        let is_writable_by_default = self.base.kubernetes.as_ref().is_some_and(|own| own.fluid != FluidVersion::V10);

        self.scenario.spec.workload.writes() && !mount.read_only && (names_modes || is_writable_by_default)
    }

    /// For each measured mount, the name and the manifest of a pod on the first node. It reads, and writes if the clients do.
    fn pods(&self) -> Vec<(String, Value)> {
        let Scenario { dataset, spec, .. } = &self.scenario;
        let store = dataset.spec.mounts.first().map(Mount::path).unwrap_or_default();
        let quoted = |path: String| format!("'/data{}'", path.replace('\'', r"'\''"));
        let read = quoted(format!("{}/data/part-0.bin", store.trim_end_matches('/')));

        let mut pods = Vec::new();
        for (number, mount) in self.measured_mounts().iter().enumerate() {
            let name = format!("assess-client-{number}");
            let written = quoted(format!("{}/{name}.txt", spec.workload.root));
            let write = if self.writes_through(mount) { format!("echo x > {written}; ") } else { String::new() };
            let script = format!("while true; do cat {read} > /dev/null; {write}sleep 1; done");

            let pod = mount.pod(&name, &dataset.metadata, &spec.nodes[0], &script);
            pods.push((name, pod));
        }
        pods
    }

    /// What keeps FuseRecovery from the user's containers, in sentences. The report has them whether or not FuseRecovery is on.
    pub(super) fn recovery_obstacles(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(setting) = self.link_setting {
            lines.push(format!(
                "FuseRecovery does not repair this volume, because {setting} publishes it as a symlink. The runs have \
                 FuseRecovery off."
            ));
        }

        let unreached = self.mounts.iter().filter(|(mount, _)| !mount.sees_recovery());
        let unreached = Vec::from_iter(unreached.flat_map(|(_, containers)| containers.iter().map(String::as_str)));
        if !unreached.is_empty() {
            if !self.fuse_recovery && self.link_setting.is_none() {
                lines.push(
                    "A mount that survives a crash of its FUSE daemon needs both FuseRecovery, which is off without \
                     --fuse-recovery, and `mountPropagation`."
                        .into(),
                );
            }
            lines.push(format!(
                "FuseRecovery does not reach {} until that container restarts. Give its mount `mountPropagation: \
                 HostToContainer`; the pod label `{WEBHOOK_LABEL}: \"true\"` adds that to a container that sets none.",
                unreached.join(", ")
            ));
        }

        if self.mounts.is_empty() && self.fuse_recovery && self.link_setting.is_none() {
            lines.push(
                "FuseRecovery reaches only a container with `mountPropagation`, and no workload among the manifests mounts \
                 the dataset. Add yours to check it."
                    .into(),
            );
        }
        lines
    }

    /// Why the mount of a pod stays dead after the crash of its FUSE daemon.
    pub(super) const fn why_mount_stays_dead(&self) -> &'static str {
        if self.fuse_recovery {
            "the mount stays dead despite --fuse-recovery"
        } else {
            "the mount stays dead until the pod is deleted; compare --fuse-recovery"
        }
    }
}

/// The window after a close lasts milliseconds, and a busy application is in it much of the time.
fn after_a_close(fault: &Value) -> Value {
    json!({"moment": {"says": RELEASE_BEGINS, "within": "30s", "then": fault}})
}

/// The assumption about the pods of `fuse-crash`, in words.
pub(super) fn mounts_in_words(mounts: &ClaimMounts) -> String {
    if mounts.is_empty() {
        return "no workload mounts the dataset, so the pod of fuse-crash has `mountPropagation: HostToContainer`"
            .into();
    }

    let containers = Vec::from_iter(mounts.values().flatten().map(String::as_str));
    format!("the pods of fuse-crash have the mounts and Fluid's label, but no probes, of {}", containers.join(", "))
}

/// Whether a dataset with these `accessModes` may be written.
fn allows_writes(modes: &[String], choices: &Choices) -> bool {
    let allows = |mode: &str| mode != "ReadOnlyMany";
    if modes.is_empty() {
        choices.writes || allows(choices.fluid.profile().access_mode)
    } else {
        modes.iter().any(|mode| allows(mode))
    }
}

pub(super) fn spec(value: Value) -> Result<Spec, Diagnostic> {
    let invalid = |error: serde_json::Error| Diagnostic {
        path: "the derived scenario".into(),
        place: None,
        message: error.to_string(),
        help: String::new(),
    };
    erased::from_value(&value).map_err(invalid)
}

/// The workload, and what it does in words.
fn workload(mounts: &[Mount], modes: &[String], choices: &Choices) -> (Value, String) {
    let allowed = allows_writes(modes, choices);
    let mount = mounts
        .iter()
        .find(|mount| is_writable(mount) || !mount.read_only && on_file_server(&mount.mount_point).is_some());
    let writes = allowed && (mount.is_some() || choices.writes);
    // Below a directory of the under-store, so that nothing is written while the mount is missing.
    let root = mount.map_or("/work".into(), |mount| format!("{}/data/output", mount.path().trim_end_matches('/')));
    let count = choices.clients;
    let programs = [vec!["reads"; count], vec!["writes"; if writes { count } else { 0 }]].concat();
    let (s, pace) = (if count == 1 { "" } else { "s" }, "each with a call a second");
    let words = match (writes, allowed) {
        (true, _) => format!("{count} reader{s} and {count} writer{s}, {pace}; they write below {root} (--clients)"),
        (_, true) => {
            format!("{count} reader{s}, {pace}; nobody writes, since no mount is writable (--clients, --writes)")
        }
        _ if modes.is_empty() => format!(
            "{count} reader{s}, {pace}; nobody writes, since `accessModes` defaults to ReadOnlyMany (--clients, --writes)"
        ),
        _ => format!("{count} reader{s}, {pace} (--clients)"),
    };
    let workload = json!({
        "clients": 0, "programs": programs, "root": root, "tail": "0s",
        "think_time": {"min": "500ms", "max": "1500ms"}, "file_size": {"min": "1Ki", "max": "4Ki"},
    });
    (workload, words)
}

/// The entry of `under_stores` that serves a mount. A bucket takes the mount's own keys, so none is copied.
fn under_store(draft: &Scenario, mount: &Mount) -> Result<Value, (String, &'static str)> {
    const FILL_IN: &str = "fill in any placeholder; nothing outside of the simulation is contacted";
    let secrets = draft.secrets();
    for option in draft.dataset.spec.shared_encrypt_options.iter().chain(&mount.encrypt_options) {
        let from = &option.value_from.secret_key_ref;
        if secrets.get(&from.name).is_some_and(|keys| !keys.contains_key(&from.key)) {
            return Err((
                format!("the Secret {} has no key `{}`", from.name, from.key),
                "correct `secretKeyRef`, or add the key",
            ));
        }
    }
    let url = format!("{}/", mount.mount_point.trim_end_matches('/'));
    let files: Vec<Value> =
        (0..FILES).map(|number| json!({"path": format!("data/part-{number}.bin"), "size": "16Ki"})).collect();
    let mut store = json!({"url": url, "files": files});
    if let Some(scheme) = Scheme::of(&url) {
        url.parse::<BucketUrl>().map_err(|error| (error.to_string(), FILL_IN))?;
        let access = Access::of(scheme, &draft.options_of(mount));
        let access = access
            .map_err(|error| (error.to_string(), "add it to the mount's `options`; keys may be in `encryptOptions`"))?;
        let endpoint = access.endpoint.split_once("://").map_or("", |(_, rest)| rest);
        if !endpoint.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b':')) {
            return Err(("the mount's endpoint is not a host name".into(), FILL_IN));
        }
        store["endpoint"] = json!(endpoint);
    }
    Ok(store)
}
