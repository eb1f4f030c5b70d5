//! The JVMs as the containers of the pods that Fluid creates, on the simulated Kubernetes.
//!
//! The package `cluster` makes each container from its pod's spec. This file picks the program, and follows its life.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use send_wrapper::SendWrapper;
use serde_json::Value;
use stormglass_kernel::Executable;
use stormglass_kernel::container::{Container as View, Mount, Source};
use stormglass_kernel::ending::ChildCrashes;
use stormglass_kernel::lab::sim::{Reporter, Sim};
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::{Capture, Settings, Tail};
use stormglass_kube::apiserver::ApiServer;
use stormglass_kube::fluid::probe::{Capacity, Content};
use stormglass_kube::machine::NodeMounts;
use stormglass_kube::runtime::{ContainerSpec, ExecOutput};
use stormglass_programs_kube::container::{Container, Placement, Unmounted, code_of};

use super::config::Properties;
use super::door::Doors;
use super::settings::{Differences, Jvm};
use super::simulated::{Launcher, STORE, start_up};
use super::{application, defaults, stores};
use crate::base::Seed;
use crate::deployment::cluster::{Cluster, build, quota};
use crate::deployment::kubernetes::{Launch, Log, Machine, Outside, RealContainer, RealProgram};
use crate::rt::backend::BoxFuture;
use crate::rt::task::Scope;
use crate::scenario::{Role, Scenario};
use crate::world::disk::DiskId;

/// The name that events of the clients' JVM have in place of a container's.
const CLIENTS: &str = "the clients' JVM";

/// The exit code of a container that the runtime has not started.
const NOT_STARTED: i32 = 128;

/// What a container has done.
pub enum Event {
    Started,
    Logged(String),
    CannotStart(String),
    /// Nobody had asked it to end.
    Exited {
        name: String,
        how: String,
    },
}

/// Which ends of a program are events.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifetime {
    Endless,
    UntilTerminated,
    /// A user's own program may end when it likes.
    Any,
}

struct Running {
    capture: Rc<Capture>,
    log: Log,
    /// For `kubectl exec`. The clients' JVM is in no container.
    container: Option<Rc<Container>>,
}

pub struct Containers {
    kernel: Rc<Kernel>,
    reporter: Reporter,
    api_server: Arc<ApiServer>,
    launcher: Rc<Launcher>,
    pub doors: Arc<Doors>,
    masters_ignore_sigterm: bool,
    /// Where the masters are, as the last of them was told.
    addresses: RefCell<Properties>,
    /// The pod of the application, by its UID, and the mounts of its last container.
    application: RefCell<Option<(String, Rc<NodeMounts<Machine>>)>>,
    /// The task of a container shares its entry until that container ends or is killed.
    running: RefCell<BTreeMap<String, Rc<Running>>>,
    events: RefCell<Vec<(String, Event)>>,
}

fn name_of(launch: &Launch) -> String {
    format!("{}/{}", launch.spec.pod.name, launch.spec.name)
}

impl Containers {
    /// Builds the nodes and the control plane. Without a mount, the FUSE members stand for the clients on their own host.
    pub fn on_kubernetes(
        sim: &Sim,
        (scenario, seed): (&Scenario, Seed),
        launcher: Rc<Launcher>,
        store: DiskId,
        clients: &str,
    ) -> Result<(Cluster, Rc<Self>), String> {
        let (host, _) = sim.machine(clients);
        let mut cluster = build(sim.lab(), scenario, seed);
        for member in cluster.of(Role::Fuse).filter(|_| !launcher.parts.mount) {
            cluster.members[member].host = host;
        }
        for host in cluster.of(Role::Node).map(|node| cluster.members[node].host).chain([host]) {
            sim.lab().disks.mount(host, STORE, store).map_err(|error| error.to_string())?;
        }

        let kubernetes = cluster.kubernetes.as_ref().ok_or("the scenario has no Kubernetes")?;
        let all = Rc::new(Self {
            kernel: Kernel::of(sim)?,
            reporter: sim.reporter(),
            api_server: kubernetes.server.clone(),
            launcher,
            doors: Arc::default(),
            masters_ignore_sigterm: scenario.has_master_scripts(),
            addresses: RefCell::default(),
            application: RefCell::default(),
            running: RefCell::default(),
            events: RefCell::default(),
        });
        kubernetes.replace_cache(all.outside(scenario, &cluster));
        Ok((cluster, all))
    }

    fn outside(self: &Rc<Self>, scenario: &Scenario, cluster: &Cluster) -> Outside {
        let parts = self.launcher.parts;
        let stored = stores::stored(scenario);
        let buckets = stores::buckets(scenario, parts, &mut Differences::default());
        for bucket in &buckets {
            bucket.add_account(cluster);
        }

        let request =
            |path: &str| buckets.iter().find(|own| own.path == path && path != "/").map(stores::Bucket::request);
        let runs = SendWrapper::new(self.clone());
        let execs = SendWrapper::new(self.clone());
        let reports = SendWrapper::new(self.clone());
        let doors = self.doors.clone();
        Outside {
            cannot_start: Box::new(move |launch, why| reports.note_refusal(launch, why)),
            run: Box::new(move |container| Box::pin(SendWrapper::new(Rc::clone(&runs).serve(container)))),
            exec: Box::new(move |container, words| {
                Box::pin(SendWrapper::new(Rc::clone(&execs).exec(container, words)))
            }),
            ask: Box::new(move |words| {
                let doors = doors.clone();
                Box::pin(async move { doors.administer(&words).await })
            }),
            has_mount: parts.mount,
            has_jobs: parts.jobs,
            has_short_circuit: defaults::has_short_circuit(scenario),
            mounts: scenario.dataset.spec.mounts.iter().map(|mount| (mount.path(), request(&mount.path()))).collect(),
            content: Content { bytes: stored.iter().map(|file| file.length).sum(), files: stored.len() as u64 },
            capacity: Capacity { total: quota(scenario) * u64::from(scenario.runtime.workers()), used: 0 },
        }
    }

    fn note_refusal(&self, launch: &Launch, why: &str) {
        let note = format!("{} cannot start: {why}", name_of(launch));
        self.events.borrow_mut().push((launch.id.0.clone(), Event::CannotStart(note)));
    }

    /// The first process of a container. Returns its exit code.
    async fn serve(self: Rc<Self>, container: RealContainer) -> i32 {
        let RealContainer { launch, program, root, volumes, properties, node_mounts } = container;
        let spec = &launch.spec;
        let node_mounts = Rc::new(node_mounts);
        self.events.borrow_mut().push((launch.id.0.clone(), Event::Started));

        // The pod's object may be gone once the JVM has had its time to start.
        let pod = self.object_of(spec);
        let is_application = matches!(program, RealProgram::Application(_));

        let beside = Scope::new();
        let started = match program {
            RealProgram::Master => self.start_jvm(Jvm::Master, properties).await,
            RealProgram::Worker => self.start_jvm(Jvm::Worker, properties).await,
            RealProgram::Fuse => self.start_jvm(Jvm::Fuse, properties).await,
            RealProgram::JobMaster => self.start_jvm(Jvm::JobMaster, properties).await,
            RealProgram::JobWorker => self.start_jvm(Jvm::JobWorker, properties).await,
            RealProgram::Application(words) if words == [application::NAME] => {
                self.application.replace(Some((spec.pod.uid.clone(), node_mounts.clone())));
                let doors = self.doors.clone();
                beside.spawn("door", async move { doors.mount.attend().await });
                Some((self.launcher.application(), Lifetime::UntilTerminated))
            }
            RealProgram::Application(words) => Some((self.launcher.executable(words).current_dir("/"), Lifetime::Any)),
        };
        let Some((program, lifetime)) = started else { return 128 + libc::SIGTERM };

        // The chart's variables hold the user's credentials. The command of a JVM has all else that they say.
        let env = if is_application { spec.env.clone() } else { Vec::new() };
        let spec = ContainerSpec { env, ..spec.clone() };

        let mut unmounted = match self.apply_spec(&pod, &spec, &launch.machine.id.node, program) {
            Ok(unmounted) => unmounted,
            Err(why) => {
                self.note_refusal(&launch, &why);
                return NOT_STARTED;
            }
        };

        let view = &mut unmounted.view;
        view.root = root;
        view.propagation = Some(node_mounts);
        view.mounts.push(Mount { at: STORE.into(), source: Source::Disk(STORE.into()), read_only: false });
        for volume in volumes {
            // A FUSE mount hides the empty directory.
            let source = volume.on_disk.map_or_else(|| Source::Files(RefCell::default(), String::new()), Source::Disk);
            view.mounts.push(Mount { at: volume.at, source, read_only: volume.read_only });
        }

        let container = Rc::new(unmounted.finish(Tail::default(), ChildCrashes::Ignored));
        let settings = container.first_process();
        let running =
            Running { capture: container.capture.clone(), log: launch.log.clone(), container: Some(container) };
        self.execute(&launch.id.0, name_of(&launch), running, settings, lifetime).await
    }

    fn object_of(&self, spec: &ContainerSpec) -> Value {
        let found = self.api_server.look(|store| store.find_word("pods", &spec.pod.namespace, &spec.pod.name).cloned());
        found.map(|object| object.to_value()).unwrap_or_default()
    }

    fn apply_spec(
        &self,
        pod: &Value,
        spec: &ContainerSpec,
        node: &str,
        program: Executable,
    ) -> Result<Unmounted, String> {
        // The model's pods have no network of their own, so each has the name and the address of its node.
        let placement = Placement {
            pod,
            spec,
            hostname: node.into(),
            node,
            node_host: None,
            directory: Rc::default(),
            variables: Vec::new(),
        };
        Unmounted::new(program.into_settings(), placement, &self.reporter)
    }

    /// Waits for as long as the JVM takes to start. None if SIGTERM ends it meanwhile.
    async fn start_jvm(&self, jvm: Jvm, properties: Properties) -> Option<(Executable, Lifetime)> {
        if jvm == Jvm::Master {
            self.addresses
                .replace(properties.iter().filter(|(name, _)| name == "master.rpc.addresses").cloned().collect());
        }
        let ignores_sigterm = jvm == Jvm::Master && self.masters_ignore_sigterm;
        if !start_up(self.launcher.start_up_time(jvm), ignores_sigterm).await {
            return None;
        }

        let program = self.launcher.program(jvm, properties);
        if ignores_sigterm {
            // Process 1 of a container ignores a signal for which it has no handler, as Fluid's script does.
            return Some((program.env("JDK_JAVA_OPTIONS", "-Xrs -XX:+DisableAttachMechanism"), Lifetime::Endless));
        }
        Some((program, Lifetime::UntilTerminated))
    }

    pub fn knows_the_masters(&self) -> bool {
        !self.addresses.borrow().is_empty()
    }

    /// The clients' JVM. A master must have started.
    pub fn clients(self: Rc<Self>, namespace: &str) -> BoxFuture {
        let program = self.launcher.program(Jvm::Client, self.addresses.borrow().clone());
        let view = View { search: vec![format!("{namespace}.svc.cluster.local")], ..View::default() };
        let capture = Rc::new(Capture::default());
        let settings = Settings {
            init: true,
            container: Some(Rc::new(view)),
            capture: Some(capture.clone()),
            ..program.into_settings()
        };

        let running = Running { capture, log: Log::default(), container: None };
        Box::pin(SendWrapper::new(async move {
            self.execute(CLIENTS, CLIENTS.into(), running, settings, Lifetime::Endless).await;
        }))
    }

    async fn execute(&self, id: &str, name: String, running: Running, settings: Settings, lifetime: Lifetime) -> i32 {
        let running = Rc::new(running);
        self.running.borrow_mut().insert(id.into(), running.clone());

        let (exit, was_asked) = self.kernel.clone().execute(settings).await;
        if lifetime == Lifetime::Endless || lifetime == Lifetime::UntilTerminated && !was_asked {
            self.events.borrow_mut().push((id.into(), Event::Exited { name, how: running.capture.failure(exit) }));
        }
        code_of(Some(exit))
    }

    async fn exec(self: Rc<Self>, id: String, args: Vec<String>) -> ExecOutput {
        let Some(container) = self.running.borrow().get(&id).and_then(|running| running.container.clone()) else {
            return ExecOutput {
                code: 126,
                stdout: String::new(),
                stderr: "the container has not started its program\n".into(),
            };
        };

        let (settings, output) = container.command(args, ChildCrashes::Ignored);
        let (exit, _) = self.kernel.clone().execute(settings).await;
        output.after(Some(exit))
    }

    /// The UID of the application's pod, if the daemon of its mount has gone.
    pub fn disconnected_application(&self) -> Option<String> {
        self.application.borrow().as_ref().filter(|(_, mounts)| mounts.is_disconnected()).map(|(pod, _)| pod.clone())
    }

    /// What has happened since the last call, each with its container.
    pub fn events(&self) -> Vec<(String, Event)> {
        self.kernel.follow_node_mounts();

        let mut events = Vec::new();
        self.running.borrow_mut().retain(|container, running| {
            let text = running.capture.both.take();
            running.log.write(&text);
            events.extend(text.lines().map(|line| (container.clone(), Event::Logged(line.into()))));
            Rc::strong_count(running) > 1
        });
        events.extend(self.events.take());
        events
    }
}
