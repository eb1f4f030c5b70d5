//! Carries out what kubelets order: a pod is a host of the simulation, a container is a guest on it, and a volume is a disk.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use stormglass_kernel::container::Peer;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Tail;
use stormglass_kube::runtime::{ContainerId, ContainerSpec, ExitReason, SandboxId, Signal};
use stormglass_kube::volume::cloud::MemoryCloud;
use stormglass_lab::Sim;
use stormglass_lab::rt::select2;
use stormglass_lab::world::disk::DiskId;

use crate::api_access::ApiAccess;
use crate::container::KILLED;
use crate::context::is_on_host_network;
use crate::csi::Plugins;
use crate::fields::refuse_unsimulated;
use crate::images::Images;
use crate::network::{Network, Service};
use crate::node::{Node, Order, name_of_node};
use crate::node_files::NodeFiles;
use crate::plane::{Plane, text};
use crate::pod::{Exits, Pod, Surroundings, report};
use crate::readiness::has_condition;
use crate::resizer::Resizer;
use crate::volumes::Known;

/// An order waits for at most so long.
const SLICE: Duration = Duration::from_millis(20);
/// Slices between two updates of the network, and of the files of ConfigMaps and Secrets: the kubelet's `syncFrequency`.
const NETWORK_EVERY: u64 = 5;
const FILES_EVERY: u64 = 3000;
/// Slices between two looks for claims that have to grow.
const RESIZE_EVERY: u64 = 100;

/// The host name of a pod.
pub fn host_of(namespace: &str, pod: &str) -> String {
    if namespace == "default" { pod.into() } else { format!("{pod}.{namespace}") }
}

/// The address of a host, which is added if it is new. None on another engine than glass.
pub fn address_of(sim: &Sim, name: &str) -> Option<Ipv4Addr> {
    let (host, _) = sim.machine(name);
    sim.lab().world.as_glass()?.network(|net, _| net.address(host))
}

/// A lasting pod that is being deleted counts as down, since only a step deletes one after the boot.
fn observe_outages(sim: &Sim, plane: &Plane, exits: &Exits) {
    let mut outages = exits.outages.borrow_mut();

    for pod in plane.objects("pods") {
        let host = host_of(&pod.namespace, &pod.name);
        outages.observe(sim, &host, pod.value["spec"]["nodeName"].as_str(), has_condition(&pod.value, "Ready"));

        // The controller of a Job deletes pods by itself.
        if pod.is_terminating() && pod.value["spec"]["restartPolicy"] == "Always" {
            outages.note_down(&host, sim.now());
        }
    }
}

/// A node's host runs its kubelet.
fn add_node(sim: &Sim, plane: &Plane, cloud: &Arc<MemoryCloud>, number: u8) -> Node {
    // The node needs the address of its host. The host's program runs only once time passes.
    let made = Rc::new(OnceCell::<(Node, Rc<Plugins>)>::new());
    let for_program = made.clone();
    let own_plane = plane.clone();

    sim.host(&name_of_node(number), move || {
        let made = for_program.clone();
        let port = own_plane.as_real().map(|real| real.kubelet_port());

        async move {
            let Some((node, plugins)) = made.get().cloned() else { return };
            let port = port.map(|serve| serve(node.address.into()));
            let kubelet = select2(node.kubelet(), plugins.watch());

            match port {
                Some(port) => drop(select2(kubelet, port).await),
                None => drop(kubelet.await),
            }
        }
    });

    let node = Node::new(sim, number, cloud.clone());
    let kubeconfig = plane.as_real().map(|real| real.add_node(node.address.into(), &node.base.name));
    NodeFiles::install(sim, &node.base.name, kubeconfig.as_deref());

    made.get_or_init(|| (node.clone(), Plugins::new(sim, plane.clone(), node.clone())));
    node
}

pub struct Machines {
    plane: Plane,
    /// Each with how often it has lost power.
    pub nodes: Vec<(Node, u64)>,
    pub images: Images,
    network: Network,
    /// By the node's number and the sandbox.
    pub pods: BTreeMap<(u8, SandboxId), Pod>,
    disks: Known,
    /// By the name of a pod that has stopped: its claims.
    last_claims: BTreeMap<String, Vec<DiskId>>,
    pub exits: Rc<Exits>,
    api_access: ApiAccess,
    resizer: Resizer,
}

impl Machines {
    pub fn start(sim: &Sim, plane: &Plane, cloud: &Arc<MemoryCloud>, nodes: usize) -> Rc<RefCell<Self>> {
        let add = |number: usize| (add_node(sim, plane, cloud, number as u8), 0);
        let (images, network, pods, disks) = Default::default();
        let machines = Rc::new(RefCell::new(Self {
            plane: plane.clone(),
            nodes: (1..=nodes).map(add).collect(),
            images,
            network,
            pods,
            disks,
            last_claims: BTreeMap::new(),
            exits: Rc::default(),
            api_access: ApiAccess::default(),
            resizer: Resizer::default(),
        }));

        if let Ok(kernel) = Kernel::of(sim) {
            let exits = machines.borrow().exits.clone();
            let own = kernel.clone();
            kernel.judge_children_with(Box::new(move |program, end| exits.has_lost_peer(&own, program, end)));
        }
        Self::keep_serving(machines.clone(), sim, 0);
        machines
    }

    pub fn service(&self, name: &str) -> Option<Service> {
        self.network.service(name, &self.exits.directory)
    }

    fn keep_serving(machines: Rc<RefCell<Self>>, sim: &Sim, slice: u64) {
        // First, so that a shell can go on after this slice has failed the run.
        let later = machines.clone();
        sim.after(SLICE, move |sim| Self::keep_serving(later, sim, slice + 1));

        let mut own = machines.borrow_mut();
        let Self { plane, network, pods, exits, resizer, disks, .. } = &mut *own;
        if slice.is_multiple_of(NETWORK_EVERY) {
            network.update(sim, plane, &exits.directory);
            observe_outages(sim, plane, exits);
            if let Some(real) = plane.as_real() {
                ApiAccess::observe(sim, real, pods.values(), exits);
            }
        }
        if slice.is_multiple_of(RESIZE_EVERY) {
            resizer.serve(sim, plane, disks);
        }
        if slice.is_multiple_of(FILES_EVERY) {
            for pod in pods.values_mut() {
                pod.refresh(sim, plane);
            }
        }
        own.serve(sim);
    }

    pub fn serve(&mut self, sim: &Sim) {
        if let Some(real) = self.plane.as_real() {
            self.api_access.note_errors(sim, real, self.pods.values(), &self.exits);
        }
        self.network.take_records(sim, &self.plane);
        self.pods.values_mut().for_each(|pod| pod.volumes.drop_detached(sim, &pod.node));
        for index in 0..self.nodes.len() {
            let (node, (losses, _)) = (self.nodes[index].0.clone(), sim.power_losses(&self.nodes[index].0.base.name));
            if std::mem::replace(&mut self.nodes[index].1, losses) != losses {
                self.lose_power(sim, &node);
            }
            node.take_orders().into_iter().for_each(|order| self.carry_out(sim, &node, order));
        }
        self.pods.values_mut().for_each(|pod| pod.settle(sim));
        if !self.pods.is_empty() {
            crate::images::kernel(sim).follow_node_mounts();
        }
    }

    /// The claims that a pod has, or had last.
    pub fn claims_of(&self, name: &str) -> Vec<DiskId> {
        let now =
            Vec::from_iter(self.pods.values().filter(|pod| pod.name == name).flat_map(|pod| pod.volumes.claims()));
        if now.is_empty() { self.last_claims.get(name).cloned().unwrap_or_default() } else { now }
    }

    pub fn wipe_volumes(&self, sim: &Sim) {
        for pod in self.pods.values() {
            pod.kill(sim);
        }
        self.disks.wipe(sim);
    }

    fn lose_power(&mut self, sim: &Sim, node: &Node) {
        let own =
            self.pods.iter().filter(|((on, _), _)| *on == node.base.number).map(|(id, pod)| (id.clone(), pod.host));
        for (id, host) in own.collect::<Vec<_>>() {
            sim.lab().power_loss(host);
            self.stop(sim, &id, true);
        }
        drop(node.take_orders());
        let containers: Vec<ContainerId> = {
            let mut state = node.base.state();
            state.lose_power();
            state.containers.iter().map(|container| container.record.id.clone()).collect()
        };
        containers.iter().for_each(|container| report(sim, node, container, KILLED, ExitReason::Error));
    }

    /// After a power loss, not even a disk that another pod shares is written back.
    fn stop(&mut self, sim: &Sim, sandbox: &(u8, SandboxId), lost_power: bool) {
        let Some(mut pod) = self.pods.remove(sandbox) else { return };
        if !pod.volumes.claims().is_empty() {
            self.last_claims.insert(pod.name.clone(), pod.volumes.claims());
        }

        pod.kill(sim);
        pod.settle(sim);
        let disks = &sim.lab().disks;
        let of_node = disks.mounts(sim.machine(&pod.node.base.name).0);
        for (at, disk) in disks.mounts(pod.host).iter().filter(|(at, _)| at != "/") {
            let _ = if lost_power {
                disks.detach(pod.host, at)
            } else if of_node.iter().any(|(_, own)| own == disk) {
                // The node keeps its own disks mounted, so the end of a pod syncs nothing on them.
                disks.leave(pod.host, at)
            } else {
                disks.unmount(pod.host, at)
            };
        }
    }

    fn carry_out(&mut self, sim: &Sim, node: &Node, order: Order) {
        match order {
            Order::Start(_, ref spec, ..) if self.is_unseen(node, spec) => node.order(order),
            Order::Start(id, spec, log, started) => {
                let _ = started.send(true);
                if self.start_container(sim, node, id.clone(), &spec, log).is_none() {
                    report(sim, node, &id, 128, ExitReason::Error);
                }
            }
            Order::Exec(id, command, answer) => {
                if let Some(pod) = self.pods.values_mut().find(|pod| pod.process_of(&id).is_some()) {
                    pod.exec(sim, &id, command, answer);
                }
            }
            Order::Signal(id, signal) => {
                let world = &sim.lab().world;
                for process in self.pods.values().filter_map(|pod| pod.process_of(&id)) {
                    // As for PID 1, SIGTERM without a handler does nothing.
                    if signal == Signal::Term { world.terminate(process) } else { world.kill(process) }
                }
                for pod in self.pods.values().filter(|_| signal == Signal::Term) {
                    pod.note_stop(sim, &self.plane, &id);
                }
            }
            Order::Stop(sandbox) => self.stop(sim, &(node.base.number, sandbox), false),
        }
    }

    /// Whether a kubelet has heard of a new pod before the observer of the real control plane has.
    fn is_unseen(&self, node: &Node, spec: &ContainerSpec) -> bool {
        let is_new = !self.pods.contains_key(&(node.base.number, spec.sandbox.clone()));
        if !is_new || self.plane.as_real().is_none() {
            return false;
        }

        let is_wanted = node.base.state().sandboxes.iter().any(|own| own.sandbox.id == spec.sandbox && own.ready);
        let object = self.plane.find("pods", &spec.pod.namespace, &spec.pod.name);
        is_wanted && (object["metadata"]["uid"] != *spec.pod.uid || object["spec"]["nodeName"].is_null())
    }

    /// Gives a sandbox its host. The host of an earlier pod of that name is used again, with the new address.
    fn add_pod(&mut self, sim: &Sim, node: &Node, spec: &ContainerSpec) -> Option<()> {
        let status = node.base.state().sandboxes.iter().find(|status| status.sandbox.id == spec.sandbox).cloned();
        let IpAddr::V4(ip) = status.filter(|status| status.ready)?.sandbox.ip else { return None };
        let mut name = host_of(&spec.pod.namespace, &spec.pod.name);
        // After a forced deletion two pods of one name may run.
        while self.pods.values().any(|pod| pod.name == name) {
            name.push('+');
        }

        let object = self.plane.find("pods", &spec.pod.namespace, &spec.pod.name);
        let uses_host_network = is_on_host_network(&object);
        let world = &sim.lab().world;
        let (host, _) = sim.machine(&name);
        let (carrier, _) = sim.machine(&node.base.name);

        if !uses_host_network {
            world.set_address(host, ip);
            crate::images::kernel(sim).renew_network(host);
        }
        world.set_dns(&name, &[]);
        if !sim.power_losses(&name).1 {
            world.power_on(host);
        }
        world.as_glass()?.network(|net, _| {
            net.set_carrier(host, carrier);
            net.set_host_network(host, uses_host_network);
        });
        self.exits.directory.note_pod(Peer::Address(ip), name.clone());

        if let Some(real) = self.plane.as_real() {
            refuse_unsimulated(&name, &object);
            real.note_pod(ip.into(), &name, text(&object["metadata"]["uid"]));
        }

        let pod = Pod::new(name, host, node.clone(), object, self.exits.clone());
        self.pods.insert((node.base.number, spec.sandbox.clone()), pod);
        Some(())
    }

    /// None if it cannot start now.
    fn start_container(
        &mut self,
        sim: &Sim,
        node: &Node,
        id: ContainerId,
        spec: &ContainerSpec,
        log: Tail,
    ) -> Option<()> {
        let sandbox = (node.base.number, spec.sandbox.clone());
        if !self.pods.contains_key(&sandbox) {
            self.add_pod(sim, node, spec)?;
        }
        // A runtime cannot unpack an image onto a disk that fails.
        let pod =
            self.pods.get_mut(&sandbox).filter(|pod| !sim.is_kept_down(&pod.name) && !sim.root_fails(&pod.name))?;
        let image = self.images.of(spec);
        let variables = self.network.variables(&pod.object);
        pod.refresh(sim, &self.plane);

        let has_admission = self.plane.as_real().is_some();
        pod.start(sim, id, spec, Surroundings { image, known: &mut self.disks, variables, log, has_admission })
    }
}
