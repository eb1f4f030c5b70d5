//! A pod on its node: a host of the simulation, on which each container is a guest with its own root and mounts.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use stormglass_kernel::Exit;
use stormglass_kernel::container::{Container as View, Outages, Peer, Source, time_to_recover};
use stormglass_kernel::ending::ChildCrashes;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::{Settings, Tail};
use stormglass_kube::csi::mount::below;
use stormglass_kube::machine::{FUSE_DEVICE, NodeMounts};
use stormglass_kube::runtime::{self, ContainerId, ContainerMount, ContainerSpec, ExecOutput, ExitReason, MountKind};
use stormglass_lab::__private::{EndCause, Ended, Evidence, Excuse, Failure, FailureKind, ProcessEnd};
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, ProcessId};
use stormglass_lab::rt::backend;
use stormglass_lab::rt::chan::oneshot;
use stormglass_lab::sim::{Client, mistake};
use stormglass_lab::world::engine::glass::net::Owner;

use crate::api_access::access_of;
use crate::container::{self, CommandOutput, Placement, Unmounted, code_of};
use crate::context::has_cluster_dns;
use crate::images::{self, Image, Process};
use crate::liveness;
use crate::network::Directory;
use crate::node::Node;
use crate::node_binds::Binds;
use crate::node_files::NodeFiles;
use crate::plane::{API_SERVER, Plane, list, text};
use crate::restarts::Restarts;
use crate::stand_in;
use crate::volumes::{self, Known, Volumes};

pub const SIGTERM: i32 = 15;

/// A command beside a container's first process.
struct Command {
    client: Client<Exit>,
    output: CommandOutput,
    answer: oneshot::Sender<ExecOutput>,
}

struct Container {
    id: ContainerId,
    name: String,
    since: Duration,
    client: Client<Exit>,
    may_crash: bool,
    is_stand_in: bool,
    inside: container::Container,
    /// The volume of each of the view's first mounts.
    volumes: Vec<String>,
    commands: Vec<Command>,
}

/// What the pods of a cluster share about the exits of their containers.
#[derive(Default)]
pub struct Exits {
    /// None in a Rust test, which has no phases.
    pub is_booting: Cell<Option<bool>>,
    /// By Job and container: how its last attempt has failed. The Job's object may be deleted by then.
    pub failed_jobs: RefCell<BTreeMap<(String, String), String>>,
    pub outages: RefCell<Outages>,
    pub directory: Rc<Directory>,
}

impl Exits {
    /// Whether a fault has kept from the program what it has tried to reach.
    pub fn has_lost_peer(&self, kernel: &Kernel, program: Owner, end: &ProcessEnd) -> bool {
        let resolver = |caller: &str, peer: &Peer| {
            let mut hosts = self.directory.hosts_of(peer);
            if hosts.iter().any(|host| host == API_SERVER) {
                hosts.push(access_of(caller));
            }
            hosts
        };
        self.outages.borrow_mut().explain(kernel, &resolver, program, end)
    }

    fn note(&self, pod: &Value, container: &Container, exit: Exit) {
        let Some(job) = list(&pod["metadata"]["ownerReferences"]).iter().find(|owner| owner["kind"] == "Job") else {
            return;
        };
        let key = (text(&job["name"]).into(), container.name.clone());

        let mut failed = self.failed_jobs.borrow_mut();
        if exit == Exit::Code(0) {
            failed.remove(&key);
        } else {
            failed.insert(key, container.inside.capture.failure(exit));
        }
    }
}

/// A sandbox that has a host.
pub struct Pod {
    /// The name of its host.
    pub name: String,
    pub host: HostId,
    pub node: Node,
    pub volumes: Volumes,
    /// As it was when the sandbox got its host.
    pub object: Value,
    containers: Vec<Container>,
    restarts: Restarts,
    started: u32,
    /// By name: what each container last started with.
    latest: BTreeMap<String, Settings>,
    /// By name: how long a container ran, if it last ended by itself.
    last_lives: BTreeMap<String, Duration>,
    /// Whether one of its containers was killed or stopped.
    was_hit: bool,
    exits: Rc<Exits>,
}

/// What a container needs of its cluster.
pub struct Surroundings<'a> {
    pub image: &'a Image,
    pub known: &'a mut Known,
    /// Of the Services.
    pub variables: Vec<(String, String)>,
    pub log: Tail,
    /// Whether the API server itself gives a pod the volume of its service account.
    pub has_admission: bool,
}

/// The kernel gives `/dev/fuse` to every container, so a volume for it adds nothing.
fn volume_mounts(spec: &ContainerSpec) -> impl Iterator<Item = &ContainerMount> {
    spec.mounts.iter().filter(|mount| mount.source != FUSE_DEVICE && mount.source.trim_end_matches('/') != "/dev")
}

/// Tells the kubelet of a container's end.
pub fn report(sim: &Sim, node: &Node, container: &ContainerId, code: i32, reason: ExitReason) {
    let exit = runtime::Exit { code, reason, finished: sim.lab().world.wall(), message: String::new() };
    if let Some(container) = node.base.state().container(container) {
        container.record.exit.get_or_insert(exit);
    }
    node.base.bump();
}

impl Pod {
    pub fn new(name: String, host: HostId, node: Node, object: Value, exits: Rc<Exits>) -> Self {
        Self {
            name,
            host,
            node,
            volumes: Volumes::new(host),
            object,
            containers: Vec::new(),
            restarts: Restarts::default(),
            started: 0,
            latest: BTreeMap::new(),
            last_lives: BTreeMap::new(),
            was_hit: false,
            exits,
        }
    }

    /// Without a name, of the first container that has started. An init container comes last.
    pub fn settings(&self, container: Option<&str>) -> Option<Settings> {
        let spec = &self.object["spec"];
        let names = list(&spec["containers"])
            .iter()
            .chain(list(&spec["initContainers"]).iter().rev())
            .map(|own| text(&own["name"]));
        names
            .filter(|name| container.is_none_or(|wanted| wanted == *name))
            .find_map(|name| self.latest.get(name).cloned())
    }

    /// The process of a container that runs. Without a name, that is the first container of the pod's spec.
    pub fn running(&self, sim: &Sim, container: Option<&str>) -> Option<ProcessId> {
        let name = container.unwrap_or_else(|| text(&self.object["spec"]["containers"][0]["name"]));
        let process = self.containers.iter().find(|own| own.name == name)?.client.process();
        sim.lab().world.running(process).then_some(process)
    }

    /// Whether a container may still be in a crash loop.
    pub fn is_unsteady(&self, now: Duration) -> bool {
        self.containers
            .iter()
            .any(|own| self.last_lives.get(&own.name).is_some_and(|life| now < own.since + time_to_recover(*life)))
    }

    pub fn process_of(&self, id: &ContainerId) -> Option<ProcessId> {
        self.containers.iter().find(|container| container.id == *id).map(|container| container.client.process())
    }

    /// Call it when the kubelet asks a container to stop. A Rust test may fail a probe on purpose.
    pub fn note_stop(&self, sim: &Sim, plane: &Plane, id: &ContainerId) {
        let container = self.containers.iter().find(|container| container.id == *id);

        if let Some((container, is_booting)) = container.zip(self.exits.is_booting.get()) {
            liveness::judge_stop(sim, plane, self, &container.name, !is_booting && !container.may_crash);
        }
    }

    pub fn kill(&self, sim: &Sim) {
        self.containers.iter().for_each(|container| sim.lab().world.kill(container.client.process()));
    }

    /// Tells the kubelet of the commands and the containers that have ended.
    pub fn settle(&mut self, sim: &Sim) {
        let world = &sim.lab().world;
        for container in &mut self.containers {
            // A command ends with its container, or when a probe has given up.
            let runs = world.running(container.client.process());
            container
                .commands
                .iter()
                .filter(|own| !runs || own.answer.is_closed())
                .for_each(|own| world.kill(own.client.process()));
            for Command { client, output, answer } in
                container.commands.extract_if(.., |own| !world.running(own.client.process()))
            {
                let _ = answer.send(output.after(client.take()));
            }
        }

        let ended =
            Vec::from_iter(self.containers.extract_if(.., |container| !world.running(container.client.process())));
        for container in ended {
            let exit = container.client.take();
            let out_of_memory = container.inside.view.out_of_memory.get();
            if let Some(exit) = exit.filter(|exit| *exit != Exit::Signal(SIGTERM)) {
                self.last_lives.insert(container.name.clone(), sim.now() - container.since);
                self.exits.note(&self.object, &container, exit);
            } else {
                self.was_hit = true;
            }

            if let Some(exit) = exit {
                self.judge_exit(sim, &container, exit);
            }
            let reason = match code_of(exit) {
                0 => ExitReason::Completed,
                _ if out_of_memory => ExitReason::OomKilled,
                _ => ExitReason::Error,
            };
            report(sim, &self.node, &container.id, code_of(exit), reason);
        }
    }

    fn judge_exit(&self, sim: &Sim, container: &Container, exit: Exit) {
        let at = sim.lab().now();
        if container.inside.view.out_of_memory.get() && !container.may_crash {
            let evidence = Evidence::Error("it used more than its memory limit".into());
            return sim.report(Failure::on(&self.name, FailureKind::Crash, evidence).at(at));
        }

        // A Rust guest reports its panics itself.
        let container::Container { settings, capture, .. } = &container.inside;
        let end = match settings.image {
            Some(_) => capture.recent.classify(exit, settings.stop_signal),
            None => ProcessEnd::of_status(exit.into()),
        };
        if end.cause == EndCause::Clean || end.cause == EndCause::Killed && exit == Exit::Signal(SIGTERM) {
            return;
        }

        let excuse = if container.may_crash {
            Some(Excuse::MayCrash)
        } else if self.exits.is_booting.get() == Some(true) && !self.was_hit && end.may_wait_for_peers() {
            sim.reporter().count("restarts in the first boot", 1);
            sim.reporter().warn(format!("`{}` exited while it booted: {exit}", self.name));
            Some(Excuse::FirstBoot)
        } else if self.has_lost_peer(sim, container, &end) {
            sim.reporter().count("restarts while a peer was down", 1);
            Some(Excuse::PeerDown)
        } else {
            None
        };
        sim.reporter().report_end(Ended {
            host: self.name.clone(),
            process: container.client.process(),
            at,
            end,
            excuse,
        });
    }

    /// Whether a fault on a peer explains the end of a container that the kubelet, or a Job, starts again.
    fn has_lost_peer(&self, sim: &Sim, container: &Container, end: &ProcessEnd) -> bool {
        let is_retried = list(&self.object["metadata"]["ownerReferences"]).iter().any(|owner| owner["kind"] == "Job");
        let starts_again = is_retried || self.object["spec"]["restartPolicy"] != "Never";

        let program = Owner { host: self.host, process: container.client.process() };
        starts_again && Kernel::of(sim).is_ok_and(|kernel| self.exits.has_lost_peer(&kernel, program, end))
    }

    /// Kills its main container, as Linux does at the memory limit. Returns whether that container ran.
    pub fn run_out_of_memory(&self, sim: &Sim) -> bool {
        let world = &sim.lab().world;
        let main = text(&self.object["spec"]["containers"][0]["name"]);
        let Some(container) =
            self.containers.iter().find(|own| own.name == main && world.running(own.client.process()))
        else {
            return false;
        };

        self.exits.outages.borrow_mut().note_down(&self.name, sim.now());
        container.inside.view.out_of_memory.set(true);
        world.kill(container.client.process());
        true
    }

    /// Shows its containers what has changed in ConfigMaps and Secrets. A `subPath` keeps the old file.
    pub fn refresh(&mut self, sim: &Sim, plane: &Plane) {
        self.volumes.refresh(sim, plane, &self.object);
        for (mount, volume) in
            self.containers.iter().flat_map(|container| container.inside.view.mounts.iter().zip(&container.volumes))
        {
            if let Source::Files(files, part) = &mount.source
                && part.is_empty()
            {
                files.replace(self.volumes.files(volume));
            }
        }
    }

    fn run(&self, sim: &Sim, process: Process) -> Client<Exit> {
        let domain = format!("{}.svc.cluster.local", text(&self.object["metadata"]["namespace"]));
        let searches = has_cluster_dns(&self.object);

        sim.start_client(&self.name, async move {
            if searches {
                backend::search(&domain);
            }
            process.await
        })
    }

    /// Adds the root and the mounts to what a container sees.
    fn mount(
        &mut self,
        sim: &Sim,
        spec: &ContainerSpec,
        settings: &Settings,
        known: &mut Known,
        has_admission: bool,
        view: &mut View,
    ) -> Option<()> {
        let own = &self.object["spec"];
        let image = settings.image.as_ref();

        let files = NodeFiles::of(sim, &self.node.base.name);
        let mut resolved = Vec::new();
        for mount in volume_mounts(spec) {
            let mount = ContainerMount { source: files.follow_links(sim, &below(&mount.source, "")), ..mount.clone() };
            let shown = self.volumes.mount(sim, &self.node, known, &self.object, &mount, settings)?;

            resolved.push(ContainerMount { target: shown.at.clone(), ..mount });
            view.mounts.push(shown);
        }

        view.propagation = Some(Rc::new(NodeMounts::new(self.node.base.clone(), resolved.clone())));
        if resolved.iter().any(|mount| mount.kind != MountKind::Files) {
            view.node_binds = Some(Rc::new(Binds::new(self.node.clone(), resolved)));
        }

        // The only container of a pod has the host's root, where the lab's own programs find its files.
        let is_alone = list(&own["containers"]).len() + list(&own["initContainers"]).len() == 1;
        self.started += 1;
        if !is_alone {
            view.root = format!("/.roots/{}-{}", spec.name, self.started);
            volumes::make_directories(sim, self.host, &view.root);
        }

        let mut of_runtime = vec![self.volumes.shared_memory(sim)?];
        if !has_admission && own["automountServiceAccountToken"] != false {
            of_runtime.push(volumes::account(&spec.pod.namespace, image));
        }
        // Below a writable root, a volume of the image is no different from a directory.
        if let Some(image) = image.filter(|_| spec.read_only_root) {
            for (target, number) in stormglass_kernel::runtime::config(image).volumes.iter().zip(0..) {
                let at = image.resolve(target);
                if view.mounts.iter().all(|mount| mount.at != at) {
                    let directory = format!("/.images/{}-{number}", self.started);
                    of_runtime.push(self.volumes.of_image(sim, image, at, directory)?);
                }
            }
        }

        of_runtime.retain(|new| view.mounts.iter().all(|mount| mount.at != new.at));
        view.mounts.extend(of_runtime);
        Some(())
    }

    /// None if it cannot start now.
    pub fn start(&mut self, sim: &Sim, id: ContainerId, spec: &ContainerSpec, around: Surroundings<'_>) -> Option<()> {
        let Surroundings { image, known, variables, log, has_admission } = around;
        self.settle(sim);
        if self.containers.is_empty() {
            let _ = sim.lab().disks.wipe(sim.machine(&self.name).1);
        }

        let node = &self.node.base.name;
        let placement = Placement {
            pod: &self.object,
            spec,
            hostname: self.node.base.state().hostnames.get(&spec.sandbox).cloned()?,
            node,
            node_host: Some(sim.machine(node).0),
            directory: self.exits.directory.clone(),
            variables,
        };
        let mut unmounted =
            Unmounted::new(image.settings(spec), placement, &sim.reporter()).unwrap_or_else(|why| mistake(&why));
        self.mount(sim, spec, &unmounted.settings, known, has_admission, &mut unmounted.view)?;

        let child_crashes = if image.may_crash { ChildCrashes::Excused } else { ChildCrashes::Fail };
        let inside = unmounted.finish(log, child_crashes);
        images::kernel(sim).set_container(self.host, inside.view.clone());
        self.latest.insert(spec.name.clone(), inside.settings.clone());
        self.restarts.note(sim, &self.name, &spec.name);

        let process = if image.is_stand_in() {
            let what = "its containers only become ready, and no server runs in them";
            sim.reporter().warn(format!("the image `{}` is a stand-in: {what}", spec.image));
            self.node.answer_probes(&spec.sandbox, stand_in::probed_ports(&self.object, spec));
            stand_in::first_process(&self.object, spec)
        } else {
            image.start(sim, spec, inside.first_process())
        };
        let client = self.run(sim, process);
        sim.container_starts(&self.name, client.process(), self.volumes.on_disks());
        let volumes = volume_mounts(spec).map(|mount| mount.volume.clone()).collect();
        self.containers.push(Container {
            id,
            name: spec.name.clone(),
            since: sim.now(),
            client,
            may_crash: image.may_crash,
            is_stand_in: image.is_stand_in(),
            inside,
            volumes,
            commands: Vec::new(),
        });
        Some(())
    }

    /// Runs a command in a container. Without the container, `answer` is dropped.
    pub fn exec(&mut self, sim: &Sim, id: &ContainerId, args: Vec<String>, answer: oneshot::Sender<ExecOutput>) {
        let Some(index) =
            self.containers.iter().position(|own| own.id == *id && sim.lab().world.running(own.client.process()))
        else {
            return;
        };
        let child_crashes = ChildCrashes::of_hook(self.containers[index].may_crash);
        let (settings, output) = self.containers[index].inside.command(args, child_crashes);
        let process =
            if self.containers[index].is_stand_in { stand_in::command() } else { images::exec(sim, settings) };
        let client = self.run(sim, process);
        self.containers[index].commands.push(Command { client, output, answer });
    }
}
