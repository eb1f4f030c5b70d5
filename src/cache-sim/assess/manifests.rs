//! A user's manifests, read, with the objects that they refer to but lack.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stormglass_kube::csi::disk::DISK_DRIVER;
use stormglass_kube::fluid::api::{DatasetSpec, Manifest};
use stormglass_kube::kind::fields::jvm_properties;

use super::{backups, settings, tidy, workloads};
use crate::scenario::chaos::is_chaos;
use crate::scenario::diagnostic::Diagnostic;
use crate::scenario::documents::objects_in;
use crate::scenario::load::{Found, Reader, none, tell};
use crate::scenario::objects::Objects;
use crate::scenario::yaml::{Document, text_of};
use crate::scenario::{LoadError, RuntimeManifest, Scenario, check, properties};

const TEMPLATE: &str = "if this is a template, render it first: `helm template . | stormglass assess -`";

/// The files of one configuration.
pub struct Manifests {
    /// Paths and texts, those that create a namespace first.
    pub(super) files: Vec<(String, String)>,
    /// Paths and texts of the files that hold only Chaos Mesh experiments.
    pub experiments: Vec<(String, String)>,
    /// The first pair is assessed.
    pub(super) pairs: Vec<(Found<Manifest<DatasetSpec>>, Found<RuntimeManifest>)>,
    pub(super) objects: Vec<Value>,
    /// All objects as the user wrote them, also those that are skipped.
    pub(super) written: Vec<Value>,
    /// By path, the files that scenarios cannot refer to: their objects, tidied and without credentials.
    pub(super) copies: BTreeMap<String, Vec<Value>>,
    /// What was left out or made up, for the report.
    pub notes: Vec<String>,
}

/// What tidying has done so far.
#[derive(Default)]
struct Tidied {
    changes: usize,
    /// The objects that were left out, by why.
    skipped: BTreeMap<&'static str, Vec<String>>,
    keys_made_up: bool,
    /// The assumptions about backups, in words.
    backups: Vec<String>,
}

impl Tidied {
    /// The document and its object as they are assessed; none if it is left out. `all` are the objects of all files.
    fn take(
        &mut self,
        document: Document,
        datasets: &[&str],
        all: &[Value],
    ) -> Result<Option<(Document, Value)>, Diagnostic> {
        let written: Value = document.parse_manifest()?;
        let name = format!("{} {}", written["kind"], written["metadata"]["name"]).replace('"', "");
        if let Some(label) = workloads::sidecar_label(&written, datasets) {
            let (line, column) = document.locate("kind");
            let message = format!("{name} has the label `{label}`, and Fluid's FUSE sidecar is not simulated");
            let help = "remove the label to assess the same workload with a FUSE pod on its node".into();
            return Err(document.mistake(line, column, message, help));
        }
        if let Some(why) = tidy::why_skipped(&written, datasets) {
            self.changes += 1;
            self.skipped.entry(why).or_default().push(name);
            return Ok(None);
        }
        let mut object = written.clone();
        tidy::as_written(&mut object);
        self.keys_made_up |= object["kind"] == "Dataset" && tidy::add_keys(&mut object);
        self.backups.extend(backups::make_up(&mut object, all));
        if object == written {
            return Ok(Some((document, object)));
        }
        self.changes += 1;
        let mut shown = object.clone();
        tidy::mask(&mut shown);
        let text = serde_saphyr::to_string(&shown).unwrap_or_default();
        let line = document.lines + document.places().value(["kind"].into_iter()).0;
        let path = format!("{} ({name} at line {line}, as it is assessed)", document.path);
        Ok(Some((Document::whole(&path, text), object)))
    }

    fn notes(&self) -> Vec<String> {
        let skipped = self.skipped.iter().map(|(why, names)| format!("skipped, because {why}: {}", names.join(", ")));
        let keys = self
            .keys_made_up
            .then(|| "a bucket without keys is reached with the node's role; made-up keys stand for it".into());
        skipped.chain(keys).chain(self.backups.iter().cloned()).collect()
    }
}

impl Manifests {
    /// Reads the files as they are.
    ///
    /// # Errors
    /// Mistakes of form, each with its place.
    pub fn read(paths: &[String], read: Reader<'_>) -> Result<Self, LoadError> {
        Self::read_with(paths, read, None)
    }

    /// As [`Self::read`], for exports and Helm output too. `is_file` tells which paths can be read again.
    pub fn read_tidily(paths: &[String], read: Reader<'_>, is_file: &dyn Fn(&str) -> bool) -> Result<Self, LoadError> {
        Self::read_with(paths, read, Some(is_file)).map_err(|mut error| {
            let is_template = |own: &&mut Diagnostic| own.place.as_ref().is_some_and(|place| place.text.contains("{{"));
            error.0.iter_mut().filter(is_template).for_each(|own| own.help = TEMPLATE.into());
            error
        })
    }

    fn read_with(
        paths: &[String],
        read: Reader<'_>,
        is_file: Option<&dyn Fn(&str) -> bool>,
    ) -> Result<Self, LoadError> {
        let (mut files, mut found) = (Vec::new(), Objects::new(true));
        for path in paths {
            let unread = |why| Diagnostic {
                path: path.clone(),
                place: None,
                message: format!("cannot read it: {why}"),
                help: String::new(),
            };
            files.push((path.clone(), text_of(path, read(path).map_err(unread)?)?));
        }
        let only_chaos = |(_, text): &(String, String)| {
            Some(objects_in(text)).is_some_and(|all| !all.is_empty() && all.iter().all(is_chaos))
        };
        let (experiments, mut files): (Vec<_>, Vec<_>) = files.into_iter().partition(only_chaos);
        for (path, text) in &experiments {
            Document::whole(path, text.clone()).objects().iter().try_for_each(|part| found.look(part))?;
        }
        files.sort_by_key(|(_, text)| !objects_in(text).iter().any(|object| object["kind"] == "Namespace"));
        let all = Vec::from_iter(files.iter().flat_map(|(_, text)| objects_in(text)));
        let datasets = all.iter().filter(|object| object["kind"] == "Dataset");
        let datasets = Vec::from_iter(datasets.filter_map(|object| object["metadata"]["name"].as_str()));
        let (mut tidied, mut objects, mut copies) = (Tidied::default(), Vec::new(), BTreeMap::new());
        for (path, text) in &files {
            let written = Document::whole(path, text.clone()).objects();
            let Some(is_file) = is_file else {
                written.into_iter().try_for_each(|part| found.add(part))?;
                objects.extend(objects_in(text));
                continue;
            };
            let (changes, from) = (tidied.changes, objects.len());
            for part in written {
                let Some((part, object)) = tidied.take(part, &datasets, &all)? else { continue };
                found.add(part)?;
                objects.push(object);
            }
            if tidied.changes > changes || !is_file(path) {
                let mut own = objects[from..].to_vec();
                own.iter_mut().for_each(tidy::mask);
                own.sort_by_key(|object| object["kind"] != "Namespace");
                copies.insert(path.clone(), own);
            }
        }
        let pairs = found.pairs(&Document::whole(&paths.join(", "), String::new()))?;
        for (_, runtime) in &pairs {
            none(tell(&runtime.document, check::pods(&runtime.object)))?;
        }
        Ok(Self { files, experiments, pairs, objects, written: all, copies, notes: tidied.notes() })
    }

    /// A sentence for each property that looks misspelt.
    pub(super) fn typos(&self) -> Vec<String> {
        let typos = self.objects.iter().flat_map(properties::typos);
        typos.map(|(name, meant)| format!("The property `{name}` does nothing; did you mean `{meant}`?")).collect()
    }

    /// A sentence that names the properties in `jvmOptions` which the simulation does not read, if there are any.
    pub(super) fn idle_jvm_properties(&self) -> Option<String> {
        let mut names = BTreeSet::new();
        for object in &self.objects {
            for property in jvm_properties(object["kind"].as_str().unwrap_or_default(), object) {
                // A mistyped option, such as `-Dname:value`, has its value in its name, and that may be a credential.
                let name = property.name.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c)).next();
                if !property.acts && !settings::is_timer(property.name) {
                    names.extend(name);
                }
            }
        }

        let names = Vec::from_iter(names).join(", ");
        (!names.is_empty()).then(|| format!("These properties in `jvmOptions` have no effect on the figures: {names}."))
    }

    /// The first dataset and its runtime, with the files for their Secrets. It has no nodes and no steps.
    ///
    /// # Errors
    /// None that the files can cause.
    pub fn first(&self) -> Result<Scenario, LoadError> {
        let paths: Vec<&String> = self.files.iter().map(|(path, _)| path).collect();
        let spec = super::setup::spec(json!({"name": "up", "about": "", "nodes": [], "manifests": paths}))?;
        let (dataset, runtime) = (self.pairs[0].0.object.clone(), self.pairs[0].1.object.clone());
        Ok(Scenario {
            path: String::new(),
            spec,
            dataset,
            runtime,
            files: self.files.iter().cloned().collect(),
            notes: Vec::new(),
            is_as_written: false,
            upstream: None,
            written_parameters: Value::Null,
        })
    }

    fn has(&self, kind: &str, name: &str) -> bool {
        self.objects.iter().any(|object| object["kind"] == kind && object["metadata"]["name"] == name)
    }

    /// The claim that the masters of the first runtime mount.
    pub(super) fn master_claim(&self) -> Option<String> {
        let spec = self.pairs[0].1.object.spec();
        let mounted =
            |volume: &&Value| items(&spec["master"]["volumeMounts"]).any(|mount| mount["name"] == volume["name"]);
        items(&spec["volumes"]).filter(mounted).find_map(claim_of)
    }

    /// Stand-ins for the namespaces, Secrets, claims and storage classes that the files only name, in the order to create them.
    pub(super) fn stand_ins(&self) -> Vec<Value> {
        let object = |kind: &str, namespace: &str, name: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}});
        let experiments = Vec::from_iter(self.experiments.iter().flat_map(|(_, text)| objects_in(text)));
        let namespaces =
            self.objects.iter().chain(&experiments).filter_map(|object| object["metadata"]["namespace"].as_str());
        let namespaces: BTreeSet<&str> =
            namespaces.filter(|name| !matches!(*name, "" | "default" | "kube-system" | "fluid-system")).collect();
        let namespaces = namespaces.into_iter().filter(|name| !self.has("Namespace", name));
        let mut all: Vec<Value> = namespaces
            .map(|name| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}))
            .collect();
        let mut secrets: BTreeMap<(&str, &str), BTreeMap<&str, &str>> = BTreeMap::new();
        let mut claims = BTreeSet::new();
        for (dataset, runtime) in &self.pairs {
            let Manifest { metadata, spec, .. } = &dataset.object;
            for option in
                spec.mounts.iter().flat_map(|mount| &mount.encrypt_options).chain(&spec.shared_encrypt_options)
            {
                let from = &option.value_from.secret_key_ref;
                secrets.entry((&metadata.namespace, &from.name)).or_default().insert(&from.key, tidy::MADE_UP);
            }
            claims.extend(
                items(&runtime.object.spec()["volumes"]).filter_map(claim_of).map(|name| (&metadata.namespace, name)),
            );
        }
        for ((namespace, name), keys) in secrets.into_iter().filter(|((_, name), _)| !self.has("Secret", name)) {
            let mut secret = object("Secret", namespace, name);
            secret["stringData"] = json!(keys);
            all.push(secret);
        }
        for (namespace, name) in claims.into_iter().filter(|(_, name)| !self.has("PersistentVolumeClaim", name)) {
            let mut claim = object("PersistentVolumeClaim", namespace, &name);
            claim["spec"] = json!({"accessModes": ["ReadWriteOnce"], "storageClassName": "disk", "resources": {"requests": {"storage": "30Gi"}}});
            all.push(claim);
        }
        let claims = self.objects.iter().chain(&all).filter(|object| object["kind"] == "PersistentVolumeClaim");
        let classes: BTreeSet<Option<&str>> = claims.map(|claim| claim["spec"]["storageClassName"].as_str()).collect();
        let any = self.objects.iter().any(|object| object["kind"] == "StorageClass");
        let lacking = classes
            .into_iter()
            .filter(|name| name.map_or(!any, |name| !name.is_empty() && !self.has("StorageClass", name)));
        let class = |name: Option<&str>| {
            let annotations = json!({"storageclass.kubernetes.io/is-default-class": name.is_none().to_string()});
            json!({
                "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": DISK_DRIVER, "volumeBindingMode": "WaitForFirstConsumer",
                "metadata": {"name": name.unwrap_or("standard"), "annotations": annotations},
            })
        };
        let classes: Vec<Value> = lacking.map(class).collect();
        [classes, all].concat()
    }
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn claim_of(volume: &Value) -> Option<String> {
    volume["persistentVolumeClaim"]["claimName"].as_str().map(str::to_owned)
}
