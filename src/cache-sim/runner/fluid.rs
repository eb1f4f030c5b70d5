//! What a user does with any cache on the simulated Kubernetes: installs Fluid, creates the manifests, and runs `kubectl`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use stormglass_cache::client::Printed;
use stormglass_kube::csi::disk::DISK_DRIVER;
use stormglass_kube::fluid::flavor::Flavor;
use stormglass_kube::fluid::install::{NAMESPACE, install};
use stormglass_kube::release::Release;
use stormglass_kube::store::Object;

use super::shell::{Files, UserShell};
use super::{End, Runner, System};
use crate::outcome::Screen;
use crate::scenario::ManifestSource;
use crate::scenario::kubernetes::KubernetesSpec;
use crate::shell::{Line, LineError};

/// Nodes must be ready within this: a kubelet's first status, and some more.
pub const NODES_WITHIN: Duration = Duration::from_secs(120);
/// A user does not wait longer for a command.
const KUBECTL_WITHIN: Duration = Duration::from_secs(600);

impl<S: System> Runner<'_, S> {
    /// Starts Kubernetes, and creates Fluid and the storage classes.
    pub(super) fn install_fluid(&mut self, spec: &KubernetesSpec, nodes_within: Duration) -> Result<(), End> {
        let scenario = self.scenario;
        if let Some((kubernetes, lab)) = self.cluster.kubernetes.as_mut().zip(self.system.lab()) {
            kubernetes.start(lab);
        }
        let nodes = scenario.spec.nodes.len();
        let ready = self.wait_for(nodes_within, |runner| runner.ready_nodes() == nodes)?;
        if !ready {
            return Err(End::Stuck(format!("{} of {nodes} nodes were ready", self.ready_nodes())));
        }
        let objects = scenario.objects();
        let flavors: Vec<_> = Flavor::ALL
            .into_iter()
            .filter(|flavor| objects.iter().any(|object| object["kind"] == flavor.kind()))
            .collect();
        let objects: Vec<String> = install(&spec.fluid.profile(), &flavors).iter().map(ToString::to_string).collect();
        self.create(objects.join("\n---\n"))?;
        let installed = self.wait_for(nodes_within, |runner| runner.fluid_runs())?;
        if !installed {
            self.show("kubectl get pod -A -o wide")?;
            return Err(End::Stuck(format!("Fluid did not start within {nodes_within:?}")));
        }
        for class in &spec.storage_classes {
            self.create(class_manifest(class))?;
        }
        Ok(())
    }

    pub(super) fn create_manifests(&mut self) -> Result<(), End> {
        let scenario = self.scenario;
        for source in &scenario.spec.manifests {
            self.create(scenario.text_for_the_cluster(source)).map_err(|end| match (end, source) {
                (End::Stuck(why), ManifestSource::File(name)) => End::Stuck(why.replace("manifest.yaml", name)),
                (end, _) => end,
            })?;
        }
        Ok(())
    }

    /// Runs a command and records its output for the report.
    pub(super) fn show(&mut self, line: &str) -> Result<(), End> {
        self.show_as(line, line)
    }

    pub(super) fn show_as(&mut self, name: &str, line: &str) -> Result<(), End> {
        let at = self.now();
        let parsed = line.parse().map_err(|error: LineError| End::Stuck(format!("{line}: {error}")))?;
        let printed = self.type_as_user(&parsed, self.files())?;
        let (took, command) = (self.now().since(at), line.to_owned());
        let screen = Screen {
            name: name.into(),
            command,
            host: "user".into(),
            at,
            took,
            status: printed.status,
            text: printed.text,
        };
        self.show_screen(screen);
        Ok(())
    }

    /// Creates the objects of a manifest, as a user would.
    pub(super) fn create(&mut self, manifest: String) -> Result<(), End> {
        const LINE: &str = "kubectl create -f manifest.yaml";
        let line = LINE.parse().map_err(|error: LineError| End::Stuck(format!("{LINE}: {error}")))?;
        let files = Files(Arc::new([("manifest.yaml".to_owned(), manifest)].into()));
        let printed = self.type_as_user(&line, files)?;
        if printed.status == 0 { Ok(()) } else { Err(End::Stuck(printed.text)) }
    }

    /// The files of the scenario.
    pub(super) fn files(&self) -> Files {
        Files(Arc::new(self.scenario.files.clone()))
    }

    /// Runs a line on the user's host. What it printed until the bound is kept; its exit code then is 124.
    pub(super) fn type_as_user(&mut self, line: &Line, files: Files) -> Result<Printed, End> {
        let Some(kubernetes) = &self.cluster.kubernetes else {
            return Err(End::Stuck("this scenario has no Kubernetes".into()));
        };
        let host = kubernetes.user;
        let release = self.scenario.spec.kubernetes.as_ref().map_or_else(Release::default, KubernetesSpec::release);
        self.type_line(host, KUBECTL_WITHIN, line, move || UserShell::new(files, release))
    }

    pub(super) fn is_bound(&self) -> bool {
        self.has_phase("Bound")
    }

    /// Whether the scenario's dataset is in this phase.
    pub(super) fn has_phase(&self, wanted: &str) -> bool {
        let meta = &self.scenario.dataset.metadata;
        let dataset = self.object("datasets", &meta.namespace, &meta.name);
        dataset.is_some_and(|dataset| dataset.at("status.phase").is_some_and(|phase| phase == wanted))
    }

    /// An object as the API server has it.
    pub(super) fn object(&self, kind: &str, namespace: &str, name: &str) -> Option<Arc<Object>> {
        self.cluster.kubernetes.as_ref()?.object(kind, namespace, name)
    }

    /// All objects of a kind.
    pub(super) fn objects(&self, kind: &str) -> Vec<Arc<Object>> {
        self.cluster.kubernetes.as_ref().map(|kubernetes| kubernetes.objects(kind)).unwrap_or_default()
    }

    /// Whether every pod of Fluid's installation is ready.
    fn fluid_runs(&self) -> bool {
        let mut pods = self.objects("pods");
        pods.retain(|pod| pod.key.namespace == NAMESPACE);
        // The plugin on every node, and two controllers.
        pods.len() >= self.scenario.spec.nodes.len() + 2 && pods.iter().all(|pod| pod.is_true("Ready"))
    }

    fn ready_nodes(&self) -> usize {
        self.objects("nodes").iter().filter(|node| node.is_true("Ready")).count()
    }
}

fn class_manifest(name: &str) -> String {
    json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": { "name": name },
        "provisioner": DISK_DRIVER,
        "volumeBindingMode": "WaitForFirstConsumer",
    })
    .to_string()
}
