//! The JVMs as the containers of the pods that Fluid creates, on the simulated Kubernetes.

use std::cell::RefCell;
use std::rc::Rc;

use send_wrapper::SendWrapper;
use stormglass_kernel::container::{Container, Mount, Source};
use stormglass_kernel::lab::sim::Sim;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::{Capture, Settings};
use stormglass_kernel::{Executable, Exit};

use super::config::{self, Properties};
use super::simulated::{Launcher, STORE, start_up};
use crate::base::Seed;
use crate::cache::deployment::cluster::{Cluster, build, quota};
use crate::cache::deployment::kubernetes::{Log, Outside, Server};
use crate::cache::scenario::{Role, Scenario};
use crate::kube::fluid::probe::{Capacity, Content};
use crate::rt::backend::BoxFuture;
use crate::world::disk::DiskId;

/// The name that events of the clients' JVM have in place of a container's.
const CLIENTS: &str = "the clients' JVM";

/// What a container has done.
pub enum Event {
    Started,
    Logged(String),
    /// Nobody had asked it to end.
    Exited(String),
}

pub struct Containers {
    kernel: Rc<Kernel>,
    launcher: Rc<Launcher>,
    masters_ignore_sigterm: bool,
    /// Where the masters are, as the last of them was told.
    cluster: RefCell<Properties>,
    running: RefCell<Vec<(String, Rc<Capture>, Log)>>,
    events: RefCell<Vec<(String, Event)>>,
}

fn search(namespace: &str) -> Vec<String> {
    vec![format!("{namespace}.svc.cluster.local")]
}

impl Containers {
    /// Builds the nodes and the control plane. The FUSE members stand for the clients, on their own host outside of the cluster.
    pub fn on_kubernetes(
        sim: &Sim,
        (scenario, seed): (&Scenario, Seed),
        launcher: Rc<Launcher>,
        store: DiskId,
        clients: &str,
    ) -> Result<(Cluster, Rc<Self>), String> {
        let ((host, _), mut cluster) = (sim.machine(clients), build(sim.lab(), scenario, seed));
        cluster.of(Role::Fuse).for_each(|member| cluster.members[member].host = host);
        for host in cluster.of(Role::Node).map(|node| cluster.members[node].host).chain([host]) {
            sim.lab().disks.mount(host, STORE, store).map_err(|error| error.to_string())?;
        }
        let (kernel, masters_ignore_sigterm) = (Kernel::of(sim)?, scenario.has_master_scripts());
        let (of_masters, running, events) = Default::default();
        let all = Rc::new(Self { kernel, launcher, masters_ignore_sigterm, cluster: of_masters, running, events });
        let (own, stored) = (SendWrapper::new(all.clone()), config::stored(scenario));
        let outside = Outside {
            run: Box::new(move |server| Box::pin(SendWrapper::new(Rc::clone(&own).serve(server)))),
            mounts: scenario.dataset.spec.mounts.iter().map(|mount| mount.path()).collect(),
            content: Content { bytes: stored.iter().map(|(_, length)| length).sum(), files: stored.len() as u64 },
            capacity: Capacity { total: quota(scenario) * u64::from(scenario.runtime.workers()), used: 0 },
        };
        cluster.kubernetes.as_ref().inspect(|kubernetes| kubernetes.replace_cache(outside));
        Ok((cluster, all))
    }

    /// The first process of a container. Returns its exit code.
    async fn serve(self: Rc<Self>, server: Server) -> i32 {
        let Server { container, is_master, node, namespace, root, mounts, properties, log } = server;
        self.events.borrow_mut().push((container.clone(), Event::Started));
        if is_master {
            let of_cluster =
                |(name, _): &&(&str, String)| ["master.rpc.addresses", "master.journal.type"].contains(name);
            self.cluster.replace(properties.iter().filter(of_cluster).cloned().collect());
        }
        let ignores_sigterm = is_master && self.masters_ignore_sigterm;
        let role = if is_master { Role::Master } else { Role::Worker };
        if !start_up(self.launcher.start_up_time(role), ignores_sigterm).await {
            return 128 + libc::SIGTERM;
        }
        let program = self.launcher.program(role, properties);
        // Process 1 of a container ignores a signal for which it has no handler, as Fluid's script does.
        let program =
            if ignores_sigterm { program.env("JDK_JAVA_OPTIONS", "-Xrs -XX:+DisableAttachMechanism") } else { program };
        let mounts = mounts.into_iter().chain([(STORE.into(), STORE.into())]);
        let mounts = mounts.map(|(at, real)| Mount { at, source: Source::Disk(real), read_only: false }).collect();
        let view = Container { root, mounts, search: search(&namespace), ..Container::default() };
        self.execute((container, log), program, (Some(node), view), ignores_sigterm).await
    }

    /// The clients' JVM. A master must have started.
    pub fn clients(self: Rc<Self>, namespace: &str) -> BoxFuture {
        let program = self.launcher.program(Role::Fuse, self.cluster.borrow().clone());
        let view = Container { search: search(namespace), ..Container::default() };
        Box::pin(SendWrapper::new(async move {
            self.execute((CLIENTS.into(), Log::default()), program, (None, view), true).await;
        }))
    }

    async fn execute(
        &self,
        (container, log): (String, Log),
        program: Executable,
        (hostname, view): (Option<String>, Container),
        never_ends: bool,
    ) -> i32 {
        let capture = Rc::new(Capture::default());
        self.running.borrow_mut().push((container.clone(), capture.clone(), log));
        let (view, captured) = (Some(Rc::new(view)), Some(capture.clone()));
        let settings = Settings { hostname, container: view, init: true, capture: captured, ..program.into_settings() };
        let (exit, asked) = self.kernel.clone().execute(settings).await;
        if never_ends || !asked {
            self.events.borrow_mut().push((container, Event::Exited(capture.failure(exit))));
        }
        match exit {
            Exit::Code(code) => code.into(),
            Exit::Signal(signal) => 128 + signal,
            _ => 1,
        }
    }

    /// What has happened since the last call, each with its container.
    pub fn events(&self) -> Vec<(String, Event)> {
        let mut events = Vec::new();
        self.running.borrow_mut().retain(|(container, capture, log)| {
            let text = capture.streams[0].take();
            log.write(&text);
            events.extend(text.lines().map(|line| (container.clone(), Event::Logged(line.into()))));
            Rc::strong_count(capture) > 1
        });
        events.extend(self.events.take());
        events
    }
}
