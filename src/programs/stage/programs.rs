//! The programs of a scenario as executables.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::container::{Container, Gateway};
use stormglass_kernel::settings::Settings;
use stormglass_kernel::{Executable, Image, runtime, serve_changing};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;
use stormglass_programs_kube::{Cluster, KUBECONFIG};

use super::{Place, Stage, kernel};
use crate::deployment::compose::signal_number;
use crate::images::OF_TESTS;
use crate::scenario::{Program, TEST_RUNNER, Tests, User};

const CLUSTER_DOMAINS: [&str; 3] = ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"];

impl Stage {
    /// Where the test command runs. Call it once, since it makes the volumes of that container.
    pub fn place_of_tests(&self, sim: &Sim, tests: &Tests, gateway: Rc<dyn Gateway>) -> Place {
        let mut settings = match self.services.get().zip(self.scenario.container_of_tests()) {
            Some((services, container)) => services.container_like(sim, self, container, gateway),
            None => {
                let search =
                    if self.cluster().is_some() { CLUSTER_DOMAINS.map(String::from).into() } else { Vec::new() };
                let container = Container { search, gateway: Some(gateway), ..Container::default() };
                Settings { container: Some(Rc::new(container)), ..self.defaults_of(&self.images.named[OF_TESTS]) }
            }
        };

        if let Some(kubeconfig) = self.cluster().and_then(Cluster::kubeconfig) {
            settings.add_file(KUBECONFIG, kubeconfig.as_bytes());
            settings.set_variable("KUBECONFIG".into(), KUBECONFIG.into());
        }
        for (name, value) in &tests.env {
            settings.set_variable(name.clone(), value.clone());
        }
        Place { host: TEST_RUNNER.into(), settings }
    }

    pub(super) fn start_servers(self: &Rc<Self>, sim: &Sim) {
        for program in &self.scenario.servers {
            for index in 0..program.hosts.len() {
                let Some(Place { host, settings }) = self.place_of(program, index) else { continue };
                let image = settings.image.clone().unwrap_or_default();

                // Each start asks again, since a step may have upgraded the image.
                let stage = self.clone();
                let own = program.clone();
                serve_changing(sim, &host, move || {
                    Executable::from(
                        stage.place_of(&own, index).map_or_else(|| settings.clone(), |place| place.settings),
                    )
                });
                if program.may_crash {
                    sim.may_crash(&host);
                }

                // A disk comes before those that are mounted within it.
                for path in BTreeSet::from_iter(program.disks.iter().map(|path| image.resolve(path))) {
                    sim.add_disk(&host, &path);
                }
            }
        }
    }

    /// Stops a server, and starts it from another image after a time.
    pub(super) fn upgrade(&self, sim: &Sim, host: &str, image: &str, downtime: Duration) {
        if self.upgrades.borrow_mut().insert(host.into(), image.into()).is_some_and(|current| current == image) {
            return sim.note_miss(format!("`{host}` had the image `{image}` already"));
        }
        if self.images.for_programs(image).is_none() {
            mistake(&format!("no step of the scenario names the image `{image}`, so it is not loaded"));
        }

        if let Some(services) = self.services.get() {
            services.set_image(self, host, image);
        }
        sim.restart_as("upgrade_image", host).lasts(downtime);
    }

    /// A server that was upgraded has another image than its entry names.
    fn image_of(&self, program: &Program, host: &str) -> Option<&Image> {
        match self.upgrades.borrow().get(host).filter(|_| self.scenario.servers.contains(program)) {
            Some(upgrade) => self.images.for_programs(upgrade),
            None => self.images.of(program),
        }
    }

    /// Lets the hosts of the programs resolve names as a pod in the namespace `default` does.
    pub(super) fn join_cluster_dns(&self, sim: &Sim) {
        let with_image = self.scenario.all_programs().filter(|program| self.images.of(program).is_some());
        for host in with_image.flat_map(|program| &program.hosts).filter(|host| !self.may_be_pod(host)) {
            let search = CLUSTER_DOMAINS.map(String::from).into();
            kernel(sim).set_container(sim.machine(host).0, Rc::new(Container { search, ..Container::default() }));
        }
    }

    fn executable(&self, image: &Image, command: Vec<String>) -> Executable {
        let mut executable = Executable::new(image, command);
        for call in &self.scenario.allow_unsupported {
            executable = executable.allow_unsupported(call);
        }
        if self.scenario.strict_files {
            executable = executable.strict_files();
        }
        if let Some(limit) = self.scenario.spin_limit {
            executable = executable.spin_limit(limit.0);
        }
        if self.scenario.throttle_busy_loops {
            executable = executable.throttle_busy_loops();
        }
        executable
    }

    /// What a container of this image starts with, unless its deployment says otherwise.
    pub(super) fn defaults_of(&self, image: &Image) -> Settings {
        let mut settings = self.executable(image, Vec::new()).into_settings();
        if let Some(signal) = runtime::config(image).stop_signal.as_deref().and_then(signal_number) {
            settings.stop_signal = signal;
        }
        settings
    }

    /// The program on its host with this index. None if it has no image, and that host is no container now.
    pub fn place_of(&self, program: &Program, index: usize) -> Option<Place> {
        self.place_in(program, index, &program.hosts[index])
    }

    /// As [`Self::place_of`], in the container that the host's pattern was resolved to.
    pub fn place_in(&self, program: &Program, index: usize, name: &str) -> Option<Place> {
        let scenario = &self.scenario;
        let container = self.container(name);
        let host = container.as_ref().map_or(&program.hosts[index], |place| &place.host).clone();
        let expand = |text: &str| text.replace("$(HOSTNAME)", &host).replace("$(NUMBER)", &(index + 1).to_string());

        let kubeconfig = self.cluster().and_then(Cluster::kubeconfig).filter(|_| container.is_none());
        let args = program.command.iter().map(|word| expand(word)).collect();
        let mut executable = match container {
            Some(place) => Executable::from(Settings { args, ..place.settings }),
            None if self.may_be_pod(&host) => return None,
            None => self.executable(self.image_of(program, &host)?, args),
        };
        match &program.user {
            Some(User::Number(id)) => executable = executable.user(*id, *id),
            Some(User::Name(name)) => executable = executable.user_named(name),
            None => {}
        }

        if let Some(kubeconfig) = kubeconfig {
            executable = executable.env("KUBECONFIG", KUBECONFIG).file(KUBECONFIG, kubeconfig);
        }
        executable = executable.env("STORMGLASS_SECONDS", scenario.lasting.0.as_secs_f64().to_string());
        for (name, value) in program.env_from.iter().flat_map(|source| &scenario.deployment.environments[source]) {
            executable = executable.env(name, value);
        }
        for (name, value) in scenario.env.iter().chain(&program.env) {
            executable = executable.env(name, expand(value));
        }
        for (path, text) in &program.files {
            executable = executable.file(path, expand(text.text()));
        }

        let mut settings = executable.into_settings();
        if let Some(directory) = &program.directory {
            settings.set_directory(directory);
        }
        if let Some(cpus) = program.cpus {
            settings.set_cpus(cpus);
        }
        if let Some(limit) = program.spin_limit {
            settings.set_spin_limit(limit.0);
        }
        settings.dirsync = program.dirsync;
        settings.auto_da_alloc = program.auto_da_alloc;
        Some(Place { host, settings })
    }
}
