//! Carries out what kubelets order: a pod is a host of the simulation, a container is a guest on it, and a volume is a disk.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass_guest::lab::base::{HostId, lock};
use stormglass_guest::lab::rt::backend::{self, Files};
use stormglass_guest::lab::sim::{Client, fail, mistake};
use stormglass_guest::lab::world::disk::{DiskConfig, DiskId, Timing};
use stormglass_guest::{Exit, Guest, Sim};
use stormglass_kube::kube::csi::mount::{FileSystem, is_within};
use stormglass_kube::kube::runtime::{
    self, ContainerId, ContainerMount, ContainerSpec, ExitReason, MountKind, SandboxId, Signal,
};

use crate::node::{Node, Order};
use crate::plane::Plane;
use crate::restarts::Restarts;

/// An order waits for at most so long.
const SLICE: Duration = Duration::from_millis(20);
const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;

type Start = Box<dyn Fn(&Sim, Guest) -> Pin<Box<dyn Future<Output = Exit>>>>;

pub struct Image {
    pub guest: Guest,
    pub start: Start,
    pub may_crash: bool,
}

/// What outlives a container's root file system.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Volume {
    /// A cloud disk, by its handle.
    Claim(String),
    /// A file system of a node, by the node's number, and a directory in it.
    Local(u8, FileSystem, String),
}

struct Container {
    id: ContainerId,
    client: Client<Exit>,
    may_crash: bool,
}

/// A sandbox that has a host.
pub struct Pod {
    /// The name of its host.
    pub name: String,
    host: HostId,
    node: Node,
    containers: Vec<Container>,
    /// By mount point.
    mounts: BTreeMap<String, (Volume, DiskId)>,
    restarts: Restarts,
}

impl Pod {
    /// The disks of its claims.
    pub fn claims(&self) -> impl Iterator<Item = DiskId> {
        self.mounts.values().filter(|(volume, _)| matches!(volume, Volume::Claim(_))).map(|(_, disk)| *disk)
    }

    pub fn node_name(&self) -> &str {
        &self.node.base.name
    }

    pub fn kill(&self, sim: &Sim) {
        self.containers.iter().for_each(|container| sim.lab().world.kill(container.client.process()));
    }

    /// Tells the kubelet of the containers that have ended.
    fn settle(&mut self, sim: &Sim) {
        let world = &sim.lab().world;
        for container in self.containers.extract_if(.., |container| !world.running(container.client.process())) {
            let exit = container.client.take();
            if let Some(exit) =
                exit.filter(|exit| !container.may_crash && ![Exit::Code(0), Exit::Signal(SIGTERM)].contains(exit))
            {
                let what = format!("ended at {:.3} with an error: {exit}", sim.lab().now());
                if !sim.excuses(container.client.process(), &what) {
                    fail(&format!("`{}` {what}", self.name));
                }
            }
            let code = match exit {
                Some(Exit::Code(code)) => code.into(),
                Some(Exit::Signal(signal)) => 128 + signal,
                _ => 128 + SIGKILL,
            };
            report(sim, &self.node, &container.id, code);
        }
    }
}

fn report(sim: &Sim, node: &Node, container: &ContainerId, code: i32) {
    let reason = if code == 0 { ExitReason::Completed } else { ExitReason::Error };
    let exit = runtime::Exit { code, reason, finished: sim.lab().world.wall(), message: String::new() };
    if let Some(container) = node.base.state().container(container) {
        container.record.exit.get_or_insert(exit);
    }
    node.base.bump();
}

/// The host name of a pod.
pub fn host_of(namespace: &str, pod: &str) -> String {
    if namespace == "default" { pod.into() } else { format!("{pod}.{namespace}") }
}

pub struct Machines {
    plane: Plane,
    /// Each with how often it has lost power.
    pub nodes: Vec<(Node, u64)>,
    pub images: BTreeMap<String, Image>,
    /// By the node's number and the sandbox.
    pub pods: BTreeMap<(u8, SandboxId), Pod>,
    disks: BTreeMap<Volume, DiskId>,
}

impl Machines {
    pub fn start(sim: &Sim, plane: &Plane, nodes: usize) -> Rc<RefCell<Self>> {
        let add = |number: usize| {
            let node = Node::new(number as u8, plane.cloud.clone());
            let (own, world) = (node.clone(), sim.lab().world.clone());
            sim.host(&node.base.name, move || {
                let address = world
                    .as_glass()
                    .zip(world.host())
                    .and_then(|(glass, host)| glass.network(|net, _| net.address(host)));
                own.clone().kubelet(address.unwrap_or_else(|| mistake("pods need the glass engine")))
            });
            (node, 0)
        };
        let (images, pods, disks) = Default::default();
        let machines = Rc::new(RefCell::new(Self {
            plane: plane.clone(),
            nodes: (1..=nodes).map(add).collect(),
            images,
            pods,
            disks,
        }));
        Self::keep_serving(machines.clone(), sim);
        machines
    }

    fn keep_serving(machines: Rc<RefCell<Self>>, sim: &Sim) {
        machines.borrow_mut().serve(sim);
        sim.after(SLICE, |sim| Self::keep_serving(machines, sim));
    }

    pub fn serve(&mut self, sim: &Sim) {
        for (name, addresses) in std::mem::take(&mut *lock(&self.plane.records.0)) {
            sim.lab().world.set_dns(&name, &addresses);
        }
        for index in 0..self.nodes.len() {
            let (node, (losses, _)) = (self.nodes[index].0.clone(), sim.power_losses(&self.nodes[index].0.base.name));
            if std::mem::replace(&mut self.nodes[index].1, losses) != losses {
                self.lose_power(sim, &node);
            }
            node.take_orders().into_iter().for_each(|order| self.carry_out(sim, &node, order));
        }
        for pod in self.pods.values_mut() {
            pod.settle(sim);
            // A disk that the cloud has detached by force is gone, and nothing is written to the directory below it.
            let detached = |_: &String, (volume, _): &mut (Volume, DiskId)| matches!(volume, Volume::Claim(handle) if !pod.node.base.has_disk(handle));
            for (at, _) in pod.mounts.extract_if(.., detached) {
                let disks = &sim.lab().disks;
                let _ = disks.detach(pod.host, &at);
                let _ = disks.mount(pod.host, &at, disks.add_disk(DiskConfig { capacity: 0, ..DiskConfig::default() }));
            }
        }
    }

    fn lose_power(&mut self, sim: &Sim, node: &Node) {
        let own =
            self.pods.iter().filter(|((on, _), _)| *on == node.base.number).map(|(id, pod)| (id.clone(), pod.host));
        for (id, host) in own.collect::<Vec<_>>() {
            sim.lab().power_loss(host);
            self.stop(sim, &id);
        }
        drop(node.take_orders());
        let containers: Vec<ContainerId> = {
            let mut state = node.base.state();
            state.lose_power();
            state.containers.iter().map(|container| container.record.id.clone()).collect()
        };
        containers.iter().for_each(|container| report(sim, node, container, 128 + SIGKILL));
    }

    fn stop(&mut self, sim: &Sim, sandbox: &(u8, SandboxId)) {
        let Some(mut pod) = self.pods.remove(sandbox) else { return };
        pod.kill(sim);
        pod.settle(sim);
        let disks = &sim.lab().disks;
        disks.mounts(pod.host).iter().filter(|(at, _)| at != "/").for_each(|(at, _)| _ = disks.unmount(pod.host, at));
    }

    fn carry_out(&mut self, sim: &Sim, node: &Node, order: Order) {
        match order {
            Order::Start(id, spec, started) => {
                let _ = started.send(true);
                if self.start_container(sim, node, id.clone(), &spec).is_none() {
                    report(sim, node, &id, 128);
                }
            }
            Order::Signal(id, signal) => {
                let (world, all) = (&sim.lab().world, self.pods.values().flat_map(|pod| &pod.containers));
                for process in all.filter(|container| container.id == id).map(|container| container.client.process()) {
                    // As for PID 1, SIGTERM without a handler does nothing.
                    if signal == Signal::Term { world.terminate(process) } else { world.kill(process) }
                }
            }
            Order::Stop(sandbox) => self.stop(sim, &(node.base.number, sandbox)),
            Order::Refuse(what) => mistake(&format!("{what}, which is not simulated")),
        }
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
        let (world, (host, _)) = (&sim.lab().world, sim.machine(&name));
        world.set_address(host, ip);
        world.set_dns(&name, &[]);
        if !sim.power_losses(&name).1 {
            world.power_on(host);
        }
        let pod = Pod {
            name,
            host,
            node: node.clone(),
            containers: Vec::new(),
            mounts: BTreeMap::new(),
            restarts: Restarts::default(),
        };
        self.pods.insert((node.base.number, spec.sandbox.clone()), pod);
        Some(())
    }

    /// None if it cannot start now.
    fn start_container(&mut self, sim: &Sim, node: &Node, id: ContainerId, spec: &ContainerSpec) -> Option<()> {
        let sandbox = (node.base.number, spec.sandbox.clone());
        if !self.pods.contains_key(&sandbox) {
            self.add_pod(sim, node, spec)?;
        }
        // A runtime cannot unpack an image onto a disk that fails.
        let pod =
            self.pods.get_mut(&sandbox).filter(|pod| !sim.is_kept_down(&pod.name) && !sim.root_fails(&pod.name))?;
        let untagged = spec
            .image
            .split('@')
            .next()
            .map(|name| name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(name, _)| name));
        let Some(image) = self.images.get(&spec.image).or_else(|| self.images.get(untagged?)) else {
            mistake(&format!("pod {} runs the image `{}`; register it with `cluster.register`", spec.pod, spec.image))
        };
        pod.settle(sim);
        if pod.containers.is_empty() {
            let _ = sim.lab().disks.wipe(sim.machine(&pod.name).1);
        }
        let hostname = node.base.state().hostnames.get(&spec.sandbox).cloned()?;
        let mut guest = image.guest.clone().hostname(hostname).args(spec.command.iter().skip(1).chain(&spec.args));
        guest = spec.env.iter().fold(guest, |guest, variable| guest.env(&variable.name, &variable.value));
        guest = spec.working_dir.iter().fold(guest, |guest, directory| guest.current_dir(directory));
        for mount in &spec.mounts {
            make_directories(sim, pod.host, if mount.kind == MountKind::Files { "" } else { &mount.target });
            guest = if mount.kind == MountKind::Files {
                with_files(sim, guest, node, mount)
            } else {
                pod.mount(sim, &mut self.disks, mount).map(|()| guest)?
            };
        }
        if image.may_crash {
            guest = guest.may_panic();
        }
        pod.restarts.note(sim, &pod.name, &spec.name);
        let (process, domain) = ((image.start)(sim, guest), format!("{}.svc.cluster.local", spec.pod.namespace));
        let client = sim.start_client(&pod.name, async move {
            backend::search(&domain);
            process.await
        });
        sim.container_starts(&pod.name, client.process(), pod.claims().collect());
        pod.containers.push(Container { id, client, may_crash: image.may_crash });
        Some(())
    }
}

/// Makes a mount point and its parents.
fn make_directories(sim: &Sim, host: HostId, path: &str) {
    let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]).filter(|end| *end > 0);
    ends.for_each(|end| _ = sim.lab().disks.create_dir(host, &path[..end]));
}

/// Adds the files of a ConfigMap or a Secret.
fn with_files(sim: &Sim, guest: Guest, node: &Node, mount: &ContainerMount) -> Guest {
    let files = sim.lab().disks.look(sim.machine(&node.base.name).1, |disk| {
        let own = disk.walk().into_iter().filter(|(path, _)| is_within(path, &mount.source));
        own.filter_map(|(path, content)| Some((path, content?.to_vec()))).collect::<Vec<_>>()
    });
    files.into_iter().flatten().fold(guest, |guest, (path, content)| {
        guest.file(&format!("{}{}", mount.target, &path[mount.source.len()..]), &content)
    })
}

impl Pod {
    /// None if another pod still has the disk.
    fn mount(&mut self, sim: &Sim, known: &mut BTreeMap<Volume, DiskId>, mount: &ContainerMount) -> Option<()> {
        let (place, disks) = (self.node.base.state().table.resolve(&mount.source).ok()?, &sim.lab().disks);
        let refuse = |what: &str| -> ! {
            mistake(&format!("pod {} mounts `{}` {what}, which is not simulated", self.name, mount.volume))
        };
        let (volume, config) = match place.fs {
            FileSystem::Device(_) if place.path != "/" => refuse("with a `subPath`"),
            FileSystem::Device(handle) => {
                let bytes =
                    self.node.base.cloud.with(|disks, now| disks.disks(now).get(&handle).map(|disk| disk.bytes))?;
                (
                    Volume::Claim(handle),
                    DiskConfig { capacity: bytes.try_into().ok()?, timing: Timing::CLOUD, ..DiskConfig::default() },
                )
            }
            other => {
                let config = DiskConfig { shared: true, volatile: other != FileSystem::Host, ..DiskConfig::default() };
                (Volume::Local(self.node.base.number, other, place.path), config)
            }
        };
        match self.mounts.get(&mount.target) {
            Some((mounted, _)) if *mounted == volume => return Some(()),
            Some(_) => refuse("where another of its containers has another volume"),
            None => {}
        }
        let disk = *known.entry(volume.clone()).or_insert_with(|| disks.add_disk(config));
        disks.mount(self.host, &mount.target, disk).ok()?;
        self.mounts.insert(mount.target.clone(), (volume, disk));
        Some(())
    }
}
