//! A simulated Kubernetes whose containers run on the simulated kernel. Rust tests use it through `stormglass-pods`, and scenario files
//! through `stormglass-programs`.
//!
//! It does not depend on `stormglass-guest`, which would replace `malloc` and other symbols of the program `stormglass`.
#![expect(missing_docs, reason = "only the packages of Stormglass use it")]

mod api_access;
mod conditions;
pub mod container;
mod context;
mod csi;
pub mod expected;
mod faults;
mod fields;
pub mod grpc;
mod images;
mod liveness;
mod machines;
mod network;
mod node;
mod node_binds;
mod node_files;
mod plane;
mod pod;
mod policies;
mod projection;
mod readiness;
mod resizer;
mod restarts;
mod snapshot;
mod stand_in;
mod storm;
mod troubles;
mod volumes;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stormglass_kernel::Exit;
use stormglass_kernel::settings::{Capture, Settings};
pub use stormglass_kube::compiled::documents;
pub use stormglass_kube::csi::disk::DISK_DRIVER;
use stormglass_kube::volume::cloud::{CloudTimes, MemoryCloud};
use stormglass_lab::Sim;
use stormglass_lab::base::ProcessId;
use stormglass_lab::sim::{Client, mistake};

pub use self::conditions::Condition;
use self::conditions::Required;
pub use self::fields::Reviewer;
use self::images::Image;
pub use self::images::{Launch, Process, Program};
use self::machines::Machines;
pub use self::network::Service;
use self::node::MOST_NODES;
use self::plane::real::Real;
pub use self::plane::real::{Activity, KUBECONFIG, PROGRAMS, Programs, Setback, User, Write};
pub use self::plane::{API_SERVER, Printed, USER};
use self::plane::{Model, Plane};
pub use self::snapshot::{CalmRuns, Deletion, Difference, Snapshot};
pub use self::storm::KINDS;
pub use self::troubles::GROUPS;

/// Its nodes are the hosts `node-1`, `node-2` and so on, and each component of its control plane is a host too. Clones are the same cluster.
#[derive(Clone)]
pub struct Cluster {
    plane: Plane,
    cloud: Arc<MemoryCloud>,
    machines: Rc<RefCell<Machines>>,
    /// The UIDs of the pods that were deleted without an eviction. No drain or taint counts them as evicted.
    deleted: Rc<RefCell<BTreeSet<String>>>,
    required: Rc<RefCell<Vec<Required>>>,
}

impl Cluster {
    /// With a default StorageClass of cloud disks, `standard`.
    pub fn start(sim: &Sim, nodes: usize) -> Self {
        Self::start_with(sim, nodes, None)
    }

    /// With `programs`, its control plane is the real one.
    pub fn start_with(sim: &Sim, nodes: usize, programs: Option<&Programs>) -> Self {
        if !(1..=MOST_NODES.into()).contains(&nodes) {
            mistake(&format!("a cluster has 1 to {MOST_NODES} nodes, not {nodes}"));
        }

        let cloud = Arc::new(MemoryCloud::new(CloudTimes::default()));
        let plane: Plane = match programs {
            Some(programs) => Rc::new(Real::start(sim, cloud.clone(), programs)),
            None => Rc::new(Model::start(sim, cloud.clone())),
        };
        let machines = Machines::start(sim, &plane, &cloud, nodes);

        let cluster = Self { plane, cloud, machines, deleted: Rc::default(), required: Rc::default() };
        let class = ("the default StorageClass".into(), plane::storage_class());
        cluster.apply_all(sim, &[class], Duration::ZERO).unwrap_or_else(|why| mistake(&why));
        cluster.wait_for_nodes(sim);

        if let Some(real) = cluster.plane.as_real() {
            real.finish_boot(sim, &cluster.nodes());
        }
        cluster
    }

    /// A name without a tag stands for all its tags.
    pub fn register(&self, image: &str, program: Program) {
        self.machines.borrow_mut().images.0.insert(image.into(), Image { program, may_crash: false });
    }

    pub fn may_crash(&self, image: &str) {
        match self.machines.borrow_mut().images.0.get_mut(image) {
            Some(image) => image.may_crash = true,
            None => mistake(&format!("there is no image `{image}`; register it first")),
        }
    }

    /// While it boots, an exit code of a container is a warning. Many wait for their peers by restarting.
    pub fn set_booting(&self, is_booting: bool) {
        self.machines.borrow().exits.is_booting.set(Some(is_booting));
    }

    /// `kubectl apply` of one or several YAML documents.
    pub fn apply(&self, sim: &Sim, manifest: &str) -> Result<(), String> {
        let words = ["apply", "-f", "manifest.yaml"].map(String::from).into();
        if let Err(mut error) = sim.run_on(plane::USER, self.plane.kubectl(words, manifest)) {
            if error.contains("no matches for kind") {
                error = format!("{error}\n{}", fields::UNKNOWN_KIND);
            }
            return Err(format!("cannot apply the manifest: {error}"));
        }

        fields::check_objects(sim, &self.plane);
        Ok(())
    }

    /// Applies these manifests, each of which comes after its place in a file. On a real control plane, an object may
    /// wait for this long, as for the webhook of an operator.
    pub fn apply_all(&self, sim: &Sim, manifests: &[(String, String)], within: Duration) -> Result<(), String> {
        let Some(real) = self.plane.as_real() else {
            return manifests
                .iter()
                .try_for_each(|(place, text)| self.apply(sim, text).map_err(|why| format!("{place}: {why}")));
        };

        let mut objects = Vec::new();
        for (place, text) in manifests {
            for document in documents(text).map_err(|why| format!("{place}: {}", why.without_snippet()))? {
                let items =
                    if document["kind"] == "List" { plane::list(&document["items"]).to_vec() } else { vec![document] };
                objects.extend(items.into_iter().map(|object| (place.clone(), object)));
            }
        }

        real.apply(sim, objects, within)?;
        fields::check_objects(sim, &self.plane);
        Ok(())
    }

    /// The client gives what kubectl prints.
    pub fn start_kubectl(&self, sim: &Sim, words: Vec<String>) -> Client<Result<String, String>> {
        sim.start_client(USER, self.kubectl_of_user(sim)(words))
    }

    /// Runs kubectl on the calling host. On a real control plane, that is the real program.
    pub fn kubectl_of_user(&self, sim: &Sim) -> Box<dyn Fn(Vec<String>) -> Printed> {
        let plane = self.plane.clone();
        let Some(settings) = plane.as_real().map(Real::kubectl_settings) else {
            return Box::new(move |words| plane.kubectl(words, ""));
        };

        let kernel = images::kernel(sim);
        Box::new(move |words| {
            let capture = Rc::new(Capture { quiet: true, ..Capture::default() });
            let mut settings = Settings { capture: Some(capture.clone()), ..settings.clone() };
            settings.add_args(words);

            let process = kernel.clone().execute(settings);
            Box::pin(async move {
                let (exit, _) = process.await;
                let [stdout, stderr] = capture.streams.each_ref().map(|stream| stream.text());
                if exit == Exit::Code(0) { Ok(stdout) } else { Err(stderr.trim_end().into()) }
            })
        })
    }

    /// The administrator's kubeconfig; none on the model.
    pub fn kubeconfig(&self) -> Option<String> {
        self.plane.as_real().map(Real::kubeconfig)
    }

    /// What the pods have done with the API; nothing on the model.
    pub fn activity(&self) -> Activity {
        self.plane.as_real().map(Real::activity).unwrap_or_default()
    }

    /// None on the model.
    pub fn user(&self) -> Option<User> {
        self.plane.as_real().map(Real::user)
    }

    /// How many objects an operator has made again from a stale view, and has then deleted.
    pub fn stale_copies(&self) -> u64 {
        self.plane.as_real().map_or(0, |real| real.observed(|observed| observed.deletions.stale_copies()))
    }

    /// The objects now; none on the model.
    pub fn snapshot(&self) -> Option<Snapshot> {
        self.plane.as_real().map(|real| real.observed(Snapshot::of))
    }

    /// Lets time pass until kubectl ends, and warns of what it may have added.
    pub fn kubectl(&self, sim: &Sim, words: Vec<String>) -> Result<String, String> {
        let printed = sim.wait(self.start_kubectl(sim, words));
        fields::check_objects(sim, &self.plane);
        printed
    }

    /// The hosts of the components of the control plane.
    pub fn components(&self) -> Vec<String> {
        self.plane.components()
    }

    /// The objects of a kind, as `NAME` or `NAME.NAMESPACE`.
    pub fn names(&self, kind: &str) -> Vec<String> {
        self.plane.objects(kind).iter().map(|object| machines::host_of(&object.namespace, &object.name)).collect()
    }

    /// The TCP ports that the containers of the lasting pods declare, each after the names of its pod and its container.
    pub fn declared_ports(&self) -> Vec<(String, String, u16)> {
        let mut all = Vec::new();
        for pod in self.plane.objects("pods").iter().filter(|pod| pod.value["spec"]["restartPolicy"] == "Always") {
            let host = machines::host_of(&pod.namespace, &pod.name);

            for container in plane::list(&pod.value["spec"]["containers"]) {
                if self.machines.borrow().images.named(plane::text(&container["image"])).is_some_and(Image::is_stand_in)
                {
                    continue;
                }

                let ports = plane::list(&container["ports"]).iter().filter(|port| port["protocol"] == "TCP");
                for port in ports.filter_map(|port| port["containerPort"].as_u64()) {
                    all.push((host.clone(), plane::text(&container["name"]).into(), port as u16));
                }
            }
        }
        all
    }

    /// By `NAME` or `NAME.NAMESPACE`. None for a headless Service.
    pub fn service(&self, name: &str) -> Option<Service> {
        self.machines.borrow().service(name)
    }

    /// The containers of all pods, as `POD/CONTAINER`.
    pub fn containers(&self) -> Vec<String> {
        let mut all = Vec::new();
        for pod in self.plane.objects("pods") {
            for container in plane::list(&pod.value["spec"]["containers"]) {
                all.push(format!(
                    "{}/{}",
                    machines::host_of(&pod.namespace, &pod.name),
                    plane::text(&container["name"])
                ));
            }
        }
        all
    }

    /// Whether the replacement of a pod would have its name.
    pub fn keeps_its_name(&self, name: &str) -> bool {
        let pods = self.plane.objects("pods");
        let pod = pods.iter().find(|pod| machines::host_of(&pod.namespace, &pod.name) == name);
        pod.is_none_or(|pod| {
            pod.value["metadata"]["generateName"].is_null()
                || pod.value["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet"
        })
    }

    /// The process of a container of a pod, while it runs. Without a name, that is the pod's main container.
    pub fn process(&self, sim: &Sim, pod: &str, container: Option<&str>) -> Option<ProcessId> {
        self.machines.borrow().pods.values().filter(|own| own.name == pod).find_map(|own| own.running(sim, container))
    }

    /// What a container of a pod last started with. Without a name, that is the pod's main container.
    pub fn settings(&self, pod: &str, container: Option<&str>) -> Option<Settings> {
        self.machines.borrow().pods.values().find(|own| own.name == pod)?.settings(container)
    }
}
