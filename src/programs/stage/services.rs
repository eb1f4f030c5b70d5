//! The services of a compose file. Each container is a host, and this module does the work of Docker's daemon for them.

use std::cell::{Cell, RefCell};
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::container::{Gateway, Outages, Peer, time_to_recover};
use stormglass_kernel::ending::ChildCrashes;
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::settings::{Capture, Input, Settings};
use stormglass_kernel::{Exit, report_end_of_server, runtime};
use stormglass_lab::__private::{EndCause, Excuse, ProcessEnd};
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::{calling_process, world_now};
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::{Reporter, mistake};
use stormglass_lab::world::disk::Disks;
use stormglass_lab::world::engine::World;
use stormglass_lab::world::engine::glass::net::Owner;

use super::names::Directory;
use super::one_shots::COMPLETED;
use super::service::{Service, State};
use super::volumes::Volumes;
use super::{Place, Stage, kernel, volumes_from};
use crate::deployment::compose::{Condition, Container, Limits, Network};
use crate::images::OF_TESTS;
use crate::scenario::TEST_RUNNER;

/// Between two looks at the containers.
const TICK: Duration = Duration::from_millis(50);
/// Docker's delay before a restart doubles from the first to the second.
const RESTART_DELAYS: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(60)];
/// A container that has run for so long gets the first delay again.
const STABLE_AFTER: Duration = Duration::from_secs(10);

pub struct Services {
    pub(super) all: Vec<Service>,
    /// Until the setup has ended, a container may use its restart policy to wait for others.
    pub is_booting: Cell<bool>,
    /// In the order of `all`.
    hosts: RefCell<Vec<HostId>>,
    names: Rc<Directory>,
    outages: RefCell<Outages>,
    kernel: Rc<Kernel>,
    world: Rc<dyn World>,
    disks: Rc<Disks>,
    reporter: Reporter,
}

/// Marks a container as down, also if a fault ends its task.
struct Alive<'s>(&'s Cell<State>);

impl Drop for Alive<'_> {
    fn drop(&mut self) {
        self.0.set(State::Down);
    }
}

fn refuse(spec: &Container, why: &str) -> ! {
    mistake(&format!("{}: the service `{}` cannot start: {why}", spec.place, spec.service))
}

impl Services {
    pub fn start(sim: &Sim, stage: &Stage) -> Rc<Self> {
        let containers = &volumes_from::resolved(&stage.scenario.deployment.containers, &stage.images);
        let services = Rc::new(Self {
            all: containers
                .iter()
                .map(|spec| Service::new(stage, spec).unwrap_or_else(|why| refuse(spec, &why)))
                .collect(),
            is_booting: Cell::new(true),
            hosts: RefCell::default(),
            names: Rc::default(),
            outages: RefCell::default(),
            kernel: kernel(sim),
            world: sim.lab().world.clone(),
            disks: sim.lab().disks.clone(),
            reporter: sim.reporter(),
        });
        sim.reserve_addresses(
            containers.iter().filter_map(|spec| Some((spec.host.clone(), spec.network.address?))).collect(),
        );

        for (index, service) in services.all.iter().enumerate() {
            let never_healthy =
                |(other, condition): &(&Service, _)| *condition == Condition::Healthy && other.health.is_none();
            if let Some((other, _)) = services.unmet(service).find(never_healthy) {
                refuse(
                    &service.spec,
                    &format!("it waits until `{}` is healthy, which has no `healthcheck`", other.spec.service),
                );
            }

            let own = services.clone();
            sim.host(&service.spec.host, move || own.clone().supervise(index));
            services.hosts.borrow_mut().push(sim.machine(&service.spec.host).0);
        }

        // Docker fills a volume from the first container that it creates with that volume.
        let mut volumes = Volumes::new(containers, &stage.images);
        for service in services.in_order_of_creation() {
            service.contain(sim, &mut volumes, &services.names, None).unwrap_or_else(|why| refuse(&service.spec, &why));
        }

        let own = services.clone();
        services.kernel.judge_children_with(Box::new(move |program, end| own.has_lost_peer(program, end)));

        services.publish_names();
        services.clone().tick(sim);
        services
    }

    fn publish_names(&self) {
        self.names.connect(&*self.world, &self.all, &self.hosts.borrow());
    }

    fn address_at(&self, index: usize) -> Option<Ipv4Addr> {
        let host = self.hosts.borrow()[index];
        self.world.as_glass()?.network(|net, _| net.address(host))
    }

    /// Keeps a container from starting again, if a fault holds it down. Returns whether it has done so.
    pub fn end_if_down(&self, host: &str) -> bool {
        let service = self.named(host).filter(|service| service.state.get() == State::Down);
        service.inspect(|service| service.state.set(State::Ended(Exit::Signal(libc::SIGKILL)))).is_some()
    }

    /// What a command starts with in a new container that is like this one. It has the same mounts, with volumes of its own.
    pub fn container_like(&self, sim: &Sim, stage: &Stage, spec: &Container, gateway: Rc<dyn Gateway>) -> Settings {
        let networks = self.all.iter().flat_map(|other| &other.spec.network.networks).cloned().collect();
        let spec = Container {
            host: TEST_RUNNER.into(),
            image: OF_TESTS.into(),
            entrypoint: Some(vec![TEST_RUNNER.into()]),
            directory: None,
            network: Network { networks, extra_hosts: spec.network.extra_hosts.clone(), ..Network::default() },
            limits: Limits::default(),
            input: Input::Empty,
            is_read_only: false,
            has_init: true,
            ..spec.clone()
        };

        let service = Service::new(stage, &spec).unwrap_or_else(|why| refuse(&spec, &why));
        let mut volumes = Volumes::new(std::slice::from_ref(&spec), &stage.images);
        service.contain(sim, &mut volumes, &self.names, Some(gateway)).unwrap_or_else(|why| refuse(&spec, &why));
        service.settings.into_inner()
    }

    /// Each comes after those that it depends on.
    fn in_order_of_creation(&self) -> Vec<&Service> {
        let mut ordered = Vec::new();
        let mut waiting = Vec::from_iter(&self.all);

        while !waiting.is_empty() {
            let waits = |service: &Service| {
                waiting.iter().any(|other| service.spec.depends_on.contains_key(&other.spec.service))
            };
            let next = waiting.iter().position(|service| !waits(service)).unwrap_or(0);
            ordered.push(waiting.remove(next));
        }
        ordered
    }

    /// The containers that a service still waits for.
    fn unmet<'s>(&'s self, service: &'s Service) -> impl Iterator<Item = (&'s Service, Condition)> {
        let dependencies =
            self.all.iter().filter_map(|other| Some((other, *service.spec.depends_on.get(&other.spec.service)?)));
        dependencies.filter(|(other, condition)| !other.meets(*condition))
    }

    /// The program of a container's host. It ends at a crash, which the lab judges.
    async fn supervise(self: Rc<Self>, index: usize) {
        let service = &self.all[index];
        while service.state.get() == State::Waiting && self.unmet(service).next().is_some() {
            sleep(TICK).await;
        }

        service.was_hit.set(service.state.get() != State::Waiting);
        let has_own_network = service.spec.network.owner.is_none();
        if has_own_network && self.address_at(index).is_some_and(|address| !self.names.knows(address)) {
            self.publish_names();
        }

        let now = || world_now().elapsed();
        let mut delay = RESTART_DELAYS[0];
        for restarts in 0.. {
            if matches!(service.state.get(), State::Ended(_)) {
                break;
            }
            let began = now();
            let (exit, end) = self.run_once(index, began).await;

            // The end of the fault that has asked it to stop starts it again.
            if end.is_after_sigterm {
                if end.cause != EndCause::Clean {
                    self.report(service, end, service.may_crash.then_some(Excuse::MayCrash));
                }
                break;
            }

            service.last_life.set(Some((exit, now() - began)));
            // The container starts again after `out_of_memory` whatever its policy, as after any other fault.
            let starts_again = service.has_lacked_memory() || service.restarts_after(exit, restarts);
            if !self.judge_exit(index, end, starts_again) {
                break;
            }
            if !starts_again {
                service.state.set(State::Ended(exit));
                break;
            }

            if now() - began >= STABLE_AFTER {
                delay = RESTART_DELAYS[0];
            }
            sleep(delay).await;
            delay = RESTART_DELAYS[1].min(2 * delay);
        }
    }

    /// A tmpfs loses its content when the last container that has it stops.
    fn empty_unused_memory(&self, service: &Service) {
        for memory in service.memory.borrow().iter() {
            let has_it = |other: &Service| other.memory.borrow().iter().any(|own| own.disk == memory.disk);
            if !self.all.iter().any(|other| other.is_running() && has_it(other)) {
                memory.empty(&self.disks);
            }
        }
    }

    async fn run_once(&self, index: usize, began: Duration) -> (Exit, ProcessEnd) {
        let service = &self.all[index];
        self.empty_unused_memory(service);
        self.kernel.renew_network(self.hosts.borrow()[index]);
        service.renew_host_files(&self.disks, self.hosts.borrow()[index]);
        service.out_of_memory_at.take();
        self.kernel.forget_contacts(self.hosts.borrow()[index]);

        let child_crashes = if service.may_crash { ChildCrashes::Excused } else { ChildCrashes::Fail };
        let capture = Rc::new(Capture { child_crashes, ..Capture::default() });
        let settings = Settings {
            capture: Some(capture.clone()),
            is_under_init: service.spec.has_init,
            ..service.settings.borrow().clone()
        };
        let stop_signal = settings.stop_signal;

        service.state.set(State::Running(began));
        let _alive = Alive(&service.state);
        let (exit, _) = self.kernel.clone().execute(settings).await;
        (exit, capture.recent.classify(exit, stop_signal))
    }

    fn report(&self, service: &Service, end: ProcessEnd, excuse: Option<Excuse>) {
        report_end_of_server(&self.reporter, service.spec.host.clone(), end, excuse);
    }

    /// A restart policy hides no crash. Returns whether the policy decides what comes next.
    fn judge_exit(&self, index: usize, end: ProcessEnd, starts_again: bool) -> bool {
        let service = &self.all[index];
        let program = calling_process().map(|process| Owner { host: self.hosts.borrow()[index], process });
        let host = &service.spec.host;
        let is_first_boot = self.is_booting.get() && !service.was_hit.get();

        match end.cause {
            EndCause::Clean | EndCause::Killed | EndCause::Deliberate if service.has_lacked_memory() => {
                self.report(service, end, Some(Excuse::OutOfMemory));
            }
            EndCause::Clean if starts_again => {
                self.reporter.count("restarts after an exit with 0", 1);
                if !is_first_boot {
                    self.reporter
                        .warn(format!("`{host}` exited with 0 by itself, and its restart policy started it again"));
                }
            }
            EndCause::Clean => {
                self.reporter.count(COMPLETED, 1);
                let is_unexpected = is_first_boot && service.health.is_none() && !service.may_complete.get();
                if is_unexpected && !service.is_job.replace(true) {
                    self.reporter.warn(format!(
                        "`{host}` exited with 0 while it booted; name it in `jobs`, or keep it in the foreground"
                    ));
                }
            }
            _ if starts_again && is_first_boot && end.may_wait_for_peers() => {
                self.reporter.count("restarts in the first boot", 1);
                self.reporter.warn(format!("`{host}` restarted while it booted: {}", end.status));
                self.report(service, end, Some(Excuse::FirstBoot));
            }
            _ if starts_again && program.is_some_and(|program| self.has_lost_peer(program, &end)) => {
                self.report(service, end, Some(Excuse::PeerDown));
            }
            _ => {
                self.report(service, end, service.may_crash.then_some(Excuse::MayCrash));
                return service.may_crash;
            }
        }
        true
    }

    /// Whether a fault has kept from the program what it has tried to reach.
    fn has_lost_peer(&self, program: Owner, end: &ProcessEnd) -> bool {
        let resolver = |caller: &str, peer: &Peer| match peer {
            // A container that shares the network of another one reaches it on loopback.
            Peer::Address(address) if address.is_loopback() => {
                Vec::from_iter(self.named(caller).and_then(|service| service.spec.network.owner.clone()))
            }
            _ => self.names.hosts_of(peer),
        };
        self.outages.borrow_mut().explain(&self.kernel, &resolver, program, end)
    }

    pub fn note_out_of_memory(&self, host: &str, now: Duration) {
        if let Some(service) = self.named(host) {
            service.out_of_memory_at.set(Some(now));
        }
    }

    /// A fault has just stopped the container on this host.
    pub fn note_down(&self, host: &str, now: Duration) {
        self.outages.borrow_mut().note_down(host, now);
    }

    fn tick(self: Rc<Self>, sim: &Sim) {
        for service in &self.all {
            let is_ready = self.why_unready(service, sim.now()).is_none();
            self.outages.borrow_mut().observe(sim, &service.spec.host, None, is_ready);

            let state = service.state.get();
            if matches!(state, State::Ended(_)) {
                sim.retire(&service.spec.host);
            }
            if let Some(health) = &service.health {
                let since = if let State::Running(since) = state { Some(since) } else { None };
                health.borrow_mut().follow(sim, since, || service.place());
            }
        }
        sim.after(TICK, |sim| self.tick(sim));
    }

    pub fn doubt_health(&self, sim: &Sim) {
        for health in self.all.iter().filter_map(|service| service.health.as_ref()) {
            health.borrow_mut().doubt(sim);
        }
    }

    /// Each with the reason. A container that only waits for another comes last.
    pub fn unready(&self, now: Duration) -> Vec<(String, String)> {
        let mut services = Vec::from_iter(&self.all);
        services.sort_by_key(|service| service.state.get() == State::Waiting);

        services
            .into_iter()
            .filter_map(|service| Some((service.spec.host.clone(), self.why_unready(service, now)?)))
            .collect()
    }

    fn why_unready(&self, service: &Service, now: Duration) -> Option<String> {
        const IF_JOB: &str = "if that is its job, name it in the scenario's `jobs`";
        let (last_exit, last_life) = service.last_life.get().unzip();
        let has_completed = last_exit == Some(Exit::Code(0));

        Some(match service.state.get() {
            State::Waiting => {
                let others = Vec::from_iter(self.unmet(service).map(|(other, _)| other.spec.host.as_str()));
                format!("it waits for {}", others.join(", "))
            }
            State::Ended(Exit::Code(0)) if service.may_complete.get() => return None,
            _ if service.is_job.get() && has_completed => return None,
            _ if service.is_job.get() => "it has not completed".into(),
            State::Running(since) if now >= since + time_to_recover(last_life.unwrap_or_default()) => {
                service.health.as_ref()?.borrow().problem()?.into()
            }
            _ if has_completed => format!("it exits with 0; {IF_JOB}"),
            State::Ended(exit) => format!("it ended with {exit}, and its restart policy leaves it down"),
            State::Running(_) | State::Down => "it keeps exiting".into(),
        })
    }

    /// Each after its host and its image. A job is not meant to answer for good.
    pub fn declared_ports(&self) -> Vec<(String, String, u16)> {
        let mut all = Vec::new();
        for Service { spec, .. } in self.all.iter().filter(|service| !service.is_job.get()) {
            let image = runtime::Reference::parse(&spec.image).repository.rsplit('/').next().unwrap_or_default();
            all.extend(spec.ports.iter().map(|port| (spec.host.clone(), image.into(), *port)));
        }
        all
    }

    /// By its host, or else by any of its names.
    pub fn place(&self, name: &str) -> Option<Place> {
        self.named(name).map(Service::place)
    }

    fn named(&self, name: &str) -> Option<&Service> {
        let by_host = self.all.iter().find(|service| service.spec.host == name);
        by_host.or_else(|| self.all.iter().find(|service| service.spec.network.names.contains(name)))
    }

    pub fn running_since(&self, name: &str) -> Option<Duration> {
        if let State::Running(since) = self.named(name)?.state.get() { Some(since) } else { None }
    }

    /// Its next start is from this image, with the mounts that it has.
    pub fn set_image(&self, stage: &Stage, name: &str, image: &str) {
        let Some(service) = self.named(name) else { return };
        let spec = Container { image: image.into(), ..service.spec.clone() };
        let mut settings = Service::new(stage, &spec).unwrap_or_else(|why| refuse(&spec, &why)).settings.into_inner();

        settings.container.clone_from(&service.settings.borrow().container);
        service.settings.replace(settings);
    }
}
