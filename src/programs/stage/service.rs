//! One container of a compose file: what it starts with, and the state that it is in.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::container::{Container as View, Gateway, Runtime};
use stormglass_kernel::settings::Settings;
use stormglass_kernel::{Exit, runtime};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::{Files, world_now};
use stormglass_lab::world::disk::Disks;

use super::health::Monitor;
use super::names::{Directory, NAME_SERVER};
use super::volumes::{Memory, Volumes};
use super::{Place, Stage};
use crate::deployment::compose::{Condition, Container, Restart};

/// Docker gives each network a /16.
const SUBNET_PREFIX: u8 = 16;
/// A supervisor that has lost a child stops within this time.
const STOPS_WITHIN: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// For its dependencies.
    Waiting,
    Down,
    /// Since this time.
    Running(Duration),
    /// Its restart policy does not start it again.
    Ended(Exit),
}

pub struct Service {
    pub spec: Container,
    pub settings: RefCell<Settings>,
    /// Its `tmpfs` mounts.
    pub memory: RefCell<Vec<Memory>>,
    pub may_crash: bool,
    /// Whether it is meant to exit with 0.
    pub is_job: Cell<bool>,
    /// Whether it may exit with 0, although it is no job that the setup waits for.
    pub may_complete: Cell<bool>,
    /// Whether a fault has ended it.
    pub was_hit: Cell<bool>,
    /// How it last ended by itself, and after how long.
    pub last_life: Cell<Option<(Exit, Duration)>>,
    /// The name server reads it too.
    pub state: Rc<Cell<State>>,
    /// When `out_of_memory` has last hit it since its start.
    pub out_of_memory_at: Cell<Option<Duration>>,
    pub health: Option<RefCell<Monitor>>,
}

impl Service {
    pub fn new(stage: &Stage, spec: &Container) -> Result<Self, String> {
        let image = &stage.images.named[&spec.image];
        let config = runtime::config(image);
        let mut settings = stage.defaults_of(image);

        // An entry point of the service drops the image's arguments too.
        let usual = if spec.entrypoint.is_some() { &[][..] } else { &config.arguments };
        settings.args.clear();
        settings.add_args(spec.entrypoint.as_ref().unwrap_or(&config.entrypoint));
        settings.add_args(spec.command.as_deref().unwrap_or(usual));
        if settings.args.first().is_some_and(String::is_empty) {
            settings.args.remove(0);
        }
        if settings.args.first().is_none_or(|program| program.starts_with('-')) {
            return Err(format!(
                "it has no program; give the image `{}` an `entrypoint` in the scenario's `images`",
                spec.image
            ));
        }

        spec.identity.apply(&mut settings)?;
        settings.input = spec.input;
        settings.limits.clone_from(&spec.limits.of_processes);
        for (name, value) in &spec.environment {
            match value {
                Some(value) => settings.set_variable(name.clone(), value.clone()),
                None => _ = settings.environment.remove(name),
            }
        }

        settings.directory = spec.directory.clone().unwrap_or(settings.directory);
        settings.hostname.clone_from(&spec.network.hostname);
        settings.stop_signal = spec.stop_signal.unwrap_or(settings.stop_signal);
        settings.init = !spec.has_init;

        let mut all = stage.scenario.deployment.containers.iter();
        let is_awaited = all.any(|other| other.depends_on.get(&spec.service) == Some(&Condition::Completed));
        let may_crash = stage.scenario.may_crash.contains(&spec.service);
        Ok(Self {
            spec: spec.clone(),
            is_job: Cell::new(is_awaited || stage.scenario.jobs.contains(&spec.service)),
            may_complete: Cell::new(false),
            was_hit: Cell::new(false),
            last_life: Cell::new(None),
            settings: settings.into(),
            memory: RefCell::default(),
            may_crash,
            state: Rc::new(Cell::new(State::Waiting)),
            out_of_memory_at: Cell::new(None),
            health: Monitor::new(&spec.healthcheck, &config.healthcheck, may_crash).map(RefCell::new),
        })
    }

    /// Gives it its mounts, its limits and its network.
    pub fn contain(
        &self,
        sim: &Sim,
        volumes: &mut Volumes<'_>,
        names: &Rc<Directory>,
        gateway: Option<Rc<dyn Gateway>>,
    ) -> Result<(), String> {
        let mut settings = self.settings.borrow_mut();
        let mounted = volumes.mount(sim, &self.spec, settings.user)?;
        let Container { network, limits, .. } = &self.spec;

        let mut resolver_options = network.resolver_options.clone();
        if !resolver_options.iter().any(|option| option.starts_with("ndots")) {
            resolver_options.push("ndots:0".into());
        }
        let runtime = Runtime {
            is_docker: true,
            cpu_limit: limits.cpu,
            process_limit: limits.processes,
            subnet_prefix: network.subnet.map_or(SUBNET_PREFIX, |subnet| subnet.prefix),
            router: network.subnet.map(|subnet| subnet.gateway),
            has_only_loopback: network.networks.is_empty() && gateway.is_none(),
            sysctls: self.spec.sysctls.clone(),
            working_directory: self.spec.directory.clone(),
            network_host: network.owner.as_ref().map(|owner| sim.machine(owner).0),
            name_server: NAME_SERVER,
            resolver_options,
            names: names.seen_from(network),
        };

        self.memory.replace(mounted.memory);
        settings.container = Some(Rc::new(View {
            read_only: self.spec.is_read_only,
            mounts: mounted.mounts,
            noexec_mounts: mounted.noexec,
            aliases: Vec::from_iter(network.full_name.clone()),
            extra_hosts: network.extra_hosts.clone(),
            search: network.search.clone(),
            memory_limit: limits.memory,
            runtime: Some(runtime),
            gateway,
            ..View::default()
        }));
        Ok(())
    }

    /// Docker writes these files at each start. The generated ones show again once the changed copies are gone.
    pub fn renew_host_files(&self, disks: &Disks, host: HostId) {
        let Some(view) = self.settings.borrow().container.clone() else { return };

        for path in ["/etc/hostname", "/etc/hosts"] {
            if view.mount_of(path).is_none() && disks.find(host, path).is_ok() {
                let _stays_on_a_failing_disk = disks.remove_file(host, path);
            }
        }
    }

    /// Whether `out_of_memory` has just killed one of its processes.
    pub fn has_lacked_memory(&self) -> bool {
        self.out_of_memory_at.get().is_some_and(|at| world_now().elapsed() <= at + STOPS_WITHIN)
    }

    pub fn is_running(&self) -> bool {
        matches!(self.state.get(), State::Running(_))
    }

    pub fn place(&self) -> Place {
        Place { host: self.spec.host.clone(), settings: Settings { init: false, ..self.settings.borrow().clone() } }
    }

    pub fn meets(&self, condition: Condition) -> bool {
        match condition {
            Condition::Started => self.state.get() != State::Waiting,
            Condition::Healthy => self.health.as_ref().is_some_and(|health| health.borrow().problem().is_none()),
            Condition::Completed => self.state.get() == State::Ended(Exit::Code(0)),
        }
    }

    pub fn restarts_after(&self, exit: Exit, restarts: u32) -> bool {
        match self.spec.restart {
            Restart::No => false,
            Restart::Always => true,
            Restart::OnFailure(most) => exit != Exit::Code(0) && most.is_none_or(|most| restarts < most),
        }
    }
}
