//! Kubernetes manifests, such as the output of `helm template`. The API server reads them; this finds their images and their secrets.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_programs_kube::{DISK_DRIVER, Reviewer};

use super::secrets::Secrets;
use super::yaml::{self, Content, Document, Node};
use super::{Deployment, ImageUse, operators, outline};

/// Charts often have these. They need traffic from outside, metrics, a schedule, or a program that calls the API.
const IDLE_KINDS: &str = "APIService CronJob CustomResourceDefinition HorizontalPodAutoscaler Ingress IngressClass LimitRange \
    MutatingWebhookConfiguration ResourceQuota ValidatingWebhookConfiguration";
/// The same holds for these, which a real API server does not know either unless the manifests define them.
const KINDS_OF_ADD_ONS: &str = "Gateway GRPCRoute HTTPRoute PodMonitor PodSecurityPolicy PrometheusRule Route ServiceMonitor VerticalPodAutoscaler";

/// The API groups of Kubernetes itself that have a dot, without their ending `.k8s.io`.
const GROUPS_OF_KUBERNETES: &str = "admissionregistration apiextensions apiregistration certificates coordination discovery \
    events flowcontrol.apiserver networking node rbac.authorization resource scheduling storage";

/// The names of hosts and of their addresses begin with the name of such an object.
const KINDS_OF_HOSTS: [&str; 6] = ["DaemonSet", "Deployment", "Job", "Pod", "Service", "StatefulSet"];

#[derive(Clone, Serialize, Deserialize)]
pub struct Object {
    /// Its file and its first line.
    pub place: String,
    pub text: String,
}

/// The file itself, or the manifests in a folder and below it.
fn files_at(path: &Path) -> Result<Vec<PathBuf>, String> {
    let Ok(entries) = std::fs::read_dir(path) else { return Ok(vec![path.into()]) };
    for (file, command) in [("Chart.yaml", "helm template NAME"), ("kustomization.yaml", "kubectl kustomize")] {
        if path.join(file).exists() {
            return Err(format!(
                "{0} needs rendering; run `{command} {0} > rendered.yaml`, and name that file",
                path.display()
            ));
        }
    }

    let mut files = Vec::new();
    for path in BTreeSet::from_iter(entries.flatten().map(|entry| entry.path())) {
        if path.is_dir() && !path.is_symlink() {
            files.extend(files_at(&path)?);
        } else if path.extension().is_some_and(|end| end == "yaml" || end == "yml" || end == "json") {
            files.push(path);
        }
    }
    Ok(files)
}

/// `is_real` says whether the real control plane runs them. Without it, that is so if they have an operator.
pub fn load(paths: &[PathBuf], is_real: Option<bool>) -> Result<Deployment, String> {
    let mut documents = Vec::new();
    for path in paths {
        for file in files_at(path)? {
            documents.extend(yaml::read(&file, &file)?);
        }
    }

    let mut deployment = Deployment { operators: operators::find(&documents), ..Deployment::default() };
    let is_real = is_real.unwrap_or(deployment.operators.sign.is_some());

    add_namespaces(&mut deployment, &documents);
    let reviewer = Reviewer::default();
    let mut refusals = Vec::from_iter(refuse_foreign_claims(&documents).err().filter(|_| !is_real));

    for Document { root, text, repeated_keys } in documents {
        deployment.warnings.extend(repeated_keys.iter().map(|what| format!("{what}; the later value counts")));
        if root.get("services").is_some() {
            return Err(root.error("this is a compose file, not a manifest; name it alone"));
        }
        let kind = root.required("kind")?.text()?;
        if is_other_hook(&root) {
            deployment.warnings.insert(root.error("this Helm hook is no part of an installation, so it is left out"));
            continue;
        }

        let is_listed = |kinds: &str| kinds.split(' ').any(|listed| listed == kind);
        let is_defined = is_real && deployment.operators.defined_kinds.contains(kind);
        if is_listed(IDLE_KINDS) && !is_real || is_listed(KINDS_OF_ADD_ONS) && !is_defined {
            deployment.warnings.insert(root.error(format_args!("the kind {kind} has no effect")));
            continue;
        }

        // The schema of a CRD names containers, and has none.
        if kind != "CustomResourceDefinition" {
            let has_no_replicas = root.get("spec").is_some_and(|spec| spec.text_at("replicas") == Ok(Some("0")));
            collect(&mut deployment, &root, has_no_replicas)?;
        }
        add_custom_credentials(&mut deployment.secrets, &root);
        // The real API server judges the objects itself, and a node then refuses what it does not simulate.
        for (path, why) in if is_real { Vec::new() } else { reviewer.refusals(&text) } {
            refusals.push(nearest(&root, &path).error(why));
        }
        for object in root.items_at("items").iter().chain([&root]) {
            deployment.pod_outlines.extend(outline::of_object(object, &text).unwrap_or_default());
        }
        if !["Secret", "List"].contains(&kind) {
            deployment.add_to_digest(&text);
        }
        deployment.objects.push(Object { place: root.place(), text });
    }

    if !refusals.is_empty() {
        return Err(Vec::from_iter(refusals.iter().map(|why| deployment.secrets.mask_error(why))).join("\n"));
    }
    if deployment.images.is_empty() {
        return Err("the manifests have no container; name those of a StatefulSet or a Deployment too".into());
    }
    Ok(deployment)
}

/// The node at a path of keys and indexes, or the last one on the way that exists.
fn nearest<'n>(mut node: &'n Node, path: &[String]) -> &'n Node {
    for step in path {
        let item = || node.items().ok()?.get(step.parse::<usize>().ok()?);
        match node.get(step).or_else(item) {
            Some(inner) => node = inner,
            None => break,
        }
    }
    node
}

/// As `helm install --create-namespace` does.
fn add_namespaces(deployment: &mut Deployment, documents: &[Document]) {
    let mut known = BTreeSet::from(["default"]);
    for namespace in documents.iter().filter_map(|document| document.root.get("metadata")?.get("namespace")) {
        if let Some(name) = namespace.text().ok().filter(|name| !name.is_empty() && known.insert(name)) {
            let text = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}).to_string();
            deployment.objects.push(Object { place: namespace.place(), text });
        }
    }
}

/// No CSI driver runs here but the simulated one, so a claim on a class of any other would wait for ever.
fn refuse_foreign_claims(documents: &[Document]) -> Result<(), String> {
    let of_kind = |kind: &'static str| {
        documents.iter().map(|document| &document.root).filter(move |root| root.text_at("kind") == Ok(Some(kind)))
    };
    let class_of = |object: &'_ Node| Some(object.get("spec")?.get("storageClassName")?.text().ok()?.to_owned());

    let templates =
        of_kind("StatefulSet").filter_map(|set| set.get("spec")).flat_map(|spec| spec.items_at("volumeClaimTemplates"));
    let claimed = BTreeSet::from_iter(of_kind("PersistentVolumeClaim").chain(templates).filter_map(class_of));
    let with_volumes = BTreeSet::from_iter(of_kind("PersistentVolume").filter_map(class_of));

    for class in of_kind("StorageClass") {
        let name = class.required("metadata")?.required("name")?.text()?;
        let provisioner = class.required("provisioner")?;

        if provisioner.text()? != DISK_DRIVER && claimed.contains(name) && !with_volumes.contains(name) {
            return Err(provisioner.error(format_args!(
                "the provisioner `{}` needs the API, so add `control_plane`; or use the class `standard`, or a PersistentVolume \
                 of your own",
                provisioner.text()?
            )));
        }
    }
    Ok(())
}

/// `helm template` also prints the hooks for tests, upgrades and deletions.
fn is_other_hook(object: &Node) -> bool {
    let hook =
        object.get("metadata").and_then(|metadata| metadata.get("annotations")?.get("helm.sh/hook")?.text().ok());
    hook.is_some_and(|events| !events.contains("-install"))
}

/// Finds the images and the secrets of an object that a test writes.
pub(super) fn collect_of_test(deployment: &mut Deployment, object: &Node) -> Result<(), String> {
    if object.text_at("kind") == Ok(Some("CustomResourceDefinition")) {
        return Ok(());
    }

    add_custom_credentials(&mut deployment.secrets, object);

    // A test may name an image that must never start.
    collect(deployment, object, true)
}

/// Finds the containers, Secrets and ConfigMaps at any depth.
fn collect(deployment: &mut Deployment, node: &Node, has_no_replicas: bool) -> Result<(), String> {
    if let (Ok(Some(kind @ ("Secret" | "ConfigMap"))), Some(metadata)) = (node.text_at("kind"), node.get("metadata")) {
        return collect_data(deployment, node, metadata.required("name")?.text()?, kind == "Secret");
    }

    let names_hosts = node.text_at("kind").is_ok_and(|kind| kind.is_some_and(|kind| KINDS_OF_HOSTS.contains(&kind)));
    if let Some(name) = node.get("metadata").and_then(|metadata| metadata.get("name")).filter(|_| names_hosts) {
        deployment.secrets.spare_name(name.text()?);
    }

    for container in node.items_at("containers").iter().chain(node.items_at("initContainers")) {
        if let Some(image) = container.get("image") {
            let first_use = ImageUse { may_be_missing: true, ..ImageUse::at(image.place()) };
            deployment.images.entry(image.text()?.into()).or_insert(first_use).may_be_missing &= has_no_replicas;
        }
        for variable in container.items_at("env") {
            if let Some((name, value)) = variable.text_at("name")?.zip(variable.text_at("value")?) {
                deployment.secrets.add_if_credential(name, value);
            }
        }
    }

    // Containers, probes and hooks have commands.
    let words = node.items_at("command").iter().chain(node.items_at("args")).filter_map(|word| word.text().ok());
    deployment.secrets.add_command(&Vec::from_iter(words.map(String::from)));

    match &node.content {
        Content::List(items) => items.iter().try_for_each(|item| collect(deployment, item, has_no_replicas)),
        Content::Map(entries) => entries.values().try_for_each(|value| collect(deployment, value, has_no_replicas)),
        Content::Null | Content::Text { .. } => Ok(()),
    }
}

/// An operator may install its CRDs itself, so only the group of an object tells that it is a custom resource.
fn add_custom_credentials(secrets: &mut Secrets, root: &Node) {
    for object in root.items_at("items").iter().chain([root]) {
        let version = object.text_at("apiVersion").ok().flatten().unwrap_or_default();
        let group = version.split_once('/').map_or("", |(group, _)| group);

        if group.contains('.') && !GROUPS_OF_KUBERNETES.split(' ').any(|own| group.strip_suffix(".k8s.io") == Some(own))
        {
            add_credentials(secrets, object);
        }
    }
}

/// A custom resource can have a password in any field, and in any list of variables.
fn add_credentials(secrets: &mut Secrets, node: &Node) {
    match &node.content {
        Content::List(items) => items.iter().for_each(|item| add_credentials(secrets, item)),
        Content::Map(entries) => {
            for (key, value) in entries {
                let name = node.text_at("name").ok().flatten().filter(|_| key == "value").unwrap_or(key);
                match value.text() {
                    Ok(text) => secrets.add_if_credential(name, text),
                    Err(_) => add_credentials(secrets, value),
                }
            }
        }
        Content::Null | Content::Text { .. } => {}
    }
}

fn collect_data(deployment: &mut Deployment, object: &Node, name: &str, is_secret: bool) -> Result<(), String> {
    for field in ["data", "stringData"] {
        for (key, node) in object.entries_at(field)?.into_iter().filter(|(_, node)| !node.is_null()) {
            let mut value = node.text()?.to_owned();
            if is_secret && field == "data" {
                let bytes = BASE64_STANDARD.decode(value.replace('\n', ""));
                let bytes = bytes.map_err(|_| {
                    node.error(format_args!("`{key}` is not base64; put plain text under `stringData`"))
                })?;

                // The text of a binary value has lost bytes, so its base64 would be another one.
                if std::str::from_utf8(&bytes).is_err() {
                    deployment.secrets.add(key, &value);
                }
                value = String::from_utf8_lossy(&bytes).into();
            }

            if is_secret {
                deployment.secrets.add(key, &value);
            } else if !value.contains('\n') {
                deployment.secrets.add_if_credential(key, &value);
            }
            deployment.secrets.add_configuration(key, &value);
            deployment.environments.entry(name.into()).or_default().insert(key.into(), value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_of_a_custom_resource_is_masked_without_its_crd_and_in_a_list() {
        let pod = "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: box}]}}";
        let custom = "{apiVersion: db.example.org/v1, kind: Db, metadata: {name: b}, spec: {password: hunter2-secret}}";
        let list = format!("{{apiVersion: v1, kind: List, items: [{custom}]}}");

        for document in [custom, &list] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("all.yaml");
            std::fs::write(&path, format!("{pod}\n---\n{document}\n")).unwrap();

            let deployment = load(&[path], Some(true)).unwrap();
            assert!(deployment.secrets.all().any(|(value, _)| value == "hunter2-secret"), "{document}");
        }
    }
}
