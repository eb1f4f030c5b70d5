//! What is on the hosts of a run: the scenario's programs, and the containers of its deployment. Steps and the shell act through it.

mod application;
mod commands;
mod errors;
mod health;
mod names;
mod one_shots;
mod pods;
mod programs;
mod roles;
mod service;
mod services;
mod volumes;
mod volumes_from;
mod wipe;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::damage::{self, Site};
use stormglass_kernel::inspect::Inspector;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::steps::{Class, OnProcess, Properties};
use stormglass_lab::__private::{Act, Detail, keep_secret};
use stormglass_lab::Sim;
use stormglass_lab::base::ProcessId;
use stormglass_lab::sim::mistake;
use stormglass_programs_kube::Cluster;

pub use self::errors::Logged;
pub use self::one_shots::COMPLETED;
pub use self::pods::NODES;
pub use self::roles::Takeover;
use self::services::Services;
use crate::Scenario;
use crate::deployment::Secrets;
use crate::images::Images;
use crate::workload::{Changes, Tests, Workload};

/// The default for the time in which a program or a command must end.
pub const WITHIN: Duration = Duration::from_secs(120);

pub fn kernel(sim: &Sim) -> Rc<Kernel> {
    Kernel::of(sim).unwrap_or_else(|why| mistake(&why))
}

pub struct Stage {
    pub scenario: Scenario,
    pub images: Images,
    pub services: OnceCell<Rc<Services>>,
    cluster: OnceCell<Cluster>,
    commands: RefCell<Vec<commands::Running>>,
    pub roles: roles::Roles,
    /// It is empty unless the scenario has `dependencies`.
    pub errors: errors::Errors,
    pub workloads: RefCell<Vec<Rc<dyn Workload>>>,
    /// They are among the workloads too.
    pub tests: OnceCell<Rc<Tests>>,
    pub changes: OnceCell<Rc<Changes>>,
    /// Those of the deployment, and the passwords that workloads have found.
    secrets: RefCell<Secrets>,
    /// By host: the name of the image that a step has upgraded its server to.
    upgrades: RefCell<BTreeMap<String, String>>,
    /// The hosts on which a step has damaged a file.
    damaged: RefCell<BTreeSet<String>>,
    /// The hosts that stay down, since they have lost a role with `stays_down`.
    deposed: RefCell<BTreeSet<String>>,
    /// Why commands have failed that had to succeed.
    pub failed_commands: RefCell<Vec<String>>,
    /// Whether a step has run a command, which the runs without faults lack.
    pub has_run_commands: Cell<bool>,
    has_booted: Cell<bool>,
}

/// A host, and what a command on it starts with.
pub struct Place {
    pub host: String,
    pub settings: Settings,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Incarnation {
    Process(ProcessId),
    Since(Duration),
}

impl Place {
    pub fn inspector(&self, sim: &Sim) -> Box<dyn Inspector> {
        kernel(sim).inspect(sim.machine(&self.host).0, self.settings.clone())
    }
}

impl Stage {
    pub fn new(scenario: Scenario, images: Images) -> Rc<Self> {
        Rc::new(Self {
            images,
            secrets: scenario.deployment.secrets.clone().into(),
            workloads: RefCell::default(),
            tests: OnceCell::new(),
            changes: OnceCell::new(),
            scenario,
            services: OnceCell::new(),
            cluster: OnceCell::new(),
            commands: RefCell::default(),
            roles: roles::Roles::default(),
            errors: errors::Errors::default(),
            upgrades: RefCell::default(),
            damaged: RefCell::default(),
            deposed: RefCell::default(),
            failed_commands: RefCell::default(),
            has_run_commands: Cell::new(false),
            has_booted: Cell::new(false),
        })
    }

    /// Starts all that is under test.
    pub fn deploy(self: &Rc<Self>, sim: &Sim) {
        let scenario = &self.scenario;
        for warning in &scenario.deployment.warnings {
            sim.reporter().warn(warning.clone());
        }

        self.follow_roles(sim);
        self.tell_services_apart(sim);
        if scenario.is_on_kubernetes() {
            self.start_cluster(sim);
        } else if scenario.is_deployed() {
            self.services.get_or_init(|| Services::start(sim, self));
        }
        self.start_servers(sim);
    }

    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.get()
    }

    /// From now on, an exit of a container is a crash.
    pub fn end_boot(&self) {
        self.has_booted.set(true);
        if let Some(services) = self.services.get() {
            services.is_booting.set(false);
        }
        if let Some(cluster) = self.cluster() {
            cluster.set_booting(false);
        }
    }

    /// From now on, only a new health check makes a service ready.
    pub fn doubt_health(&self, sim: &Sim) {
        if let Some(services) = self.services.get() {
            services.doubt_health(sim);
        }
    }

    /// The time in which the services or the pods must be ready.
    pub fn ready_within(&self) -> Duration {
        self.scenario.time_to_be_ready()
    }

    /// What is not ready, each with the reason.
    pub fn unready(&self, now: Duration) -> Vec<(String, String)> {
        let of_services = self.services.get().map(|services| services.unready(now));
        let Some(cluster) = self.cluster() else { return of_services.unwrap_or_default() };

        // Before the faults, the scenario has yet to make its own changes.
        let scenario = &self.scenario;
        let has_programs = !scenario.setup.is_empty() || !scenario.clients.is_empty();
        let has_changes = has_programs || !scenario.changes().is_empty() || scenario.script.is_some();
        [cluster.unready(now), cluster.unmet_conditions(has_changes && !self.has_booted.get())].concat()
    }

    /// A server may refuse to start on a damaged file, if the scenario lets it crash. A deposed one is not started.
    pub fn may_stay_down(&self, host: &str) -> bool {
        let may_crash = match self.cluster() {
            Some(_) => self.has_image_that_may_crash(host),
            None => self
                .scenario
                .deployment
                .containers
                .iter()
                .any(|own| own.host == host && self.scenario.may_crash.contains(&own.service)),
        };
        may_crash && self.damaged.borrow().contains(host) || self.is_deposed(host)
    }

    /// The hosts under test now.
    pub fn servers(&self) -> Vec<String> {
        if let Some(cluster) = self.cluster() {
            return cluster.names("pods");
        }
        self.scenario.server_hosts()
    }

    /// How many hosts the largest of the team's own services has now.
    pub fn most_replicas(&self) -> usize {
        let servers = self.servers();
        let replicas =
            |name| servers.iter().filter(|host| self.scenario.deployment.service_of(host) == Some(name)).count();
        self.scenario.own_services().into_iter().map(replicas).max().unwrap_or(1)
    }

    /// The services, or the containers of the pods as `POD/CONTAINER`.
    pub fn containers(&self) -> Vec<String> {
        let services = self.scenario.deployment.containers.iter().map(|container| container.host.clone());
        self.cluster().map_or_else(|| services.collect(), Cluster::containers)
    }

    /// Each after its host, and after the image or the name of its container.
    pub fn declared_ports(&self) -> Vec<(String, String, u16)> {
        let of_services = self.services.get().map(|services| services.declared_ports());
        of_services.or_else(|| self.cluster().map(Cluster::declared_ports)).unwrap_or_default()
    }

    /// Masks a password from now on.
    pub fn keep_password(&self, password: &str) {
        let mut secrets = self.secrets.borrow_mut();
        secrets.add("PASSWORD", password);
        keep_secret(secrets.all());
    }

    /// Whether a name is that of a service, or of a pod that may come and go.
    pub fn is_container(&self, name: &str) -> bool {
        self.may_be_pod(name) || self.services.get().is_some_and(|services| services.place(name).is_some())
    }

    /// Tells one start of a container from the next. None while it does not run.
    pub fn incarnation(&self, sim: &Sim, name: &str) -> Option<Incarnation> {
        let Some(cluster) = self.cluster() else {
            return self.services.get()?.running_since(name).map(Incarnation::Since);
        };

        let (pod, container) = name.split_once('/').unzip();
        cluster.process(sim, pod.unwrap_or(name), container).map(Incarnation::Process)
    }

    /// A container by any name of its service, or as `POD` or `POD/CONTAINER`.
    pub fn container(&self, name: &str) -> Option<Place> {
        let mut place = match self.cluster() {
            Some(cluster) => {
                let (pod, container) = name.split_once('/').unzip();
                let host = self.pod_named(pod.unwrap_or(name))?;
                Place { settings: cluster.settings(&host, container)?, host }
            }
            None => self.services.get()?.place(name)?,
        };
        place.settings.init = false;
        Some(place)
    }

    /// A container, or the host of a program.
    pub fn place(&self, name: &str) -> Option<Place> {
        let of_program = |program: &crate::scenario::Program| {
            self.place_of(program, program.hosts.iter().position(|host| host == name)?)
        };
        self.container(name).or_else(|| self.scenario.all_programs().find_map(of_program))
    }

    /// Carries out the steps that need an image or kubectl. Returns false for any other.
    pub fn carry_out(&self, sim: &Sim, act: &mut Act) -> bool {
        if act.kind.is_fault() && sim.lab().now() < kernel(sim).reports().sdk.quiet_until.get() {
            sim.note_miss(format!("`{}` came while `$ANTITHESIS_STOP_FAULTS` kept faults away", act.kind.name));
            return true;
        }
        let target = &act.target;
        if matches!(act.detail, Detail::NewAddress {}) && self.scenario.deployment.has_fixed_address(target) {
            sim.note_miss(format!("`{target}` has a fixed or shared address, so `new_address` had no effect"));
            return true;
        }
        if act.is_command() {
            self.has_run_commands.set(true);
        }

        if let Some(tests) = self.tests.get().filter(|_| act.kind.is_fault()) {
            tests.note_fault(sim, act);
        }

        // A client can exit within milliseconds of this fault, long before the next look at the containers.
        let Properties { class, process, .. } = act.kind.properties;
        if let Some(services) = self.services.get()
            && class == Class::Fault
            && !matches!(process, OnProcess::Nothing | OnProcess::Slows)
        {
            services.note_down(target, sim.now());
        }

        match &act.detail {
            Detail::FlipBit(_) | Detail::Truncate(_) => self.damage(sim, act),
            Detail::Run { command, may_fail, within } => self.start_command(sim, target, command, *may_fail, *within),
            Detail::Admin { command, may_fail } => self.start_admin(sim, target, command, *may_fail),
            Detail::Kubectl { command, may_fail } => self.start_kubectl(sim, command, *may_fail),
            Detail::UpgradeImage { image } => self.upgrade(sim, target, image, act.lasting.unwrap_or_default().0),
            Detail::OutOfMemory {} if !self.may_be_pod(target) => self.run_out_of_memory(sim, target),
            _ => return false,
        }
        true
    }

    fn damage(&self, sim: &Sim, act: &mut Act) {
        let place = self.place(&act.target);
        let site = place.as_ref().map(|place| Site { host: &place.host, settings: &place.settings });

        if damage::carry_out(sim, site, act) {
            self.damaged.borrow_mut().extend(place.map(|place| place.host));
        }
    }

    fn run_out_of_memory(&self, sim: &Sim, host: &str) {
        let has_killed = stormglass_kernel::test_steps::run_out_of_memory(sim, host);
        if let Some(services) = self.services.get().filter(|_| has_killed) {
            services.note_out_of_memory(host, sim.now());
        }
    }
}
