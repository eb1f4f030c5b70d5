//! The test templates of Antithesis: executables in the containers, whose names say when they run.
//!
//! This module finds them and equips the images, and `schedule` runs those of one seed.

mod schedule;

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_kernel::inspect::{Found, Inspector};
use stormglass_kernel::linux::{ANTITHESIS_LIBRARY, STOP_FAULTS_PROGRAM};
use stormglass_kernel::{Image, runtime};
use stormglass_lab::Sim;
use stormglass_lab::sim::mistake;

pub use self::schedule::Schedule;
use crate::Scenario;
use crate::runner::SLICE;
use crate::stage::{Stage, kernel};

const HOME: &str = "/opt/antithesis";
const TEMPLATES: &str = "/opt/antithesis/test/v1";
const LIBRARY: &str = "/usr/lib/libvoidstar.so";
const STOP_FAULTS: &str = "/usr/lib/stormglass/stop-faults";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

const PREFIXES: [(&str, Kind); 7] = [
    ("first_", Kind::First),
    ("parallel_driver_", Kind::Parallel),
    ("serial_driver_", Kind::Serial),
    ("singleton_driver_", Kind::Singleton),
    ("anytime_", Kind::Anytime),
    ("eventually_", Kind::Eventually),
    ("finally_", Kind::Finally),
];

impl Kind {
    const fn is_driver(self) -> bool {
        matches!(self, Self::Parallel | Self::Serial | Self::Singleton)
    }
}

#[derive(Clone)]
pub struct Command {
    kind: Kind,
    template: String,
    file: String,
    /// Its service, or `POD/CONTAINER`. A pod whose name does not last is a pattern.
    container: String,
}

impl Command {
    fn name(&self) -> String {
        format!("{}/{}", self.template, self.file)
    }

    fn why_cut_short(&self) -> String {
        format!(
            "`{}` did not run to its end; keep `{}` running until that command has ended",
            self.name(),
            self.container
        )
    }
}

/// Whether the deployment was made for Antithesis.
pub fn are_expected(scenario: &Scenario, images: &BTreeMap<String, Image>) -> bool {
    let deployment = &scenario.deployment;
    let mut mounts = deployment.containers.iter().flat_map(|container| container.mounts.keys());
    let is_mounted =
        mounts.any(|path| path.starts_with(HOME)) || deployment.objects.iter().any(|own| own.text.contains(HOME));

    let is_in_image = scenario.is_deployed() && images.values().any(|image| runtime::has_path(image, HOME));
    scenario.antithesis.is_some() || is_mounted || is_in_image
}

/// The image with what Antithesis gives each container.
pub fn equipped(image: Image) -> Image {
    let mut config = runtime::config(&image).clone();
    config.environment.push(format!("ANTITHESIS_STOP_FAULTS={STOP_FAULTS}"));

    runtime::with_config(
        image.with_file(LIBRARY, ANTITHESIS_LIBRARY).with_file(STOP_FAULTS, STOP_FAULTS_PROGRAM),
        config,
    )
}

/// Lets time pass until a program says that the setup is complete. From then on, a program can stop the faults.
pub fn await_setup(stage: &Stage, sim: &Sim) {
    let kernel = kernel(sim);
    let sdk = &kernel.reports().sdk;

    let deadline = sim.now() + stage.ready_within();
    while !sdk.is_setup_complete.get() && sim.now() < deadline {
        sim.run_for(Duration::from_millis(250));
    }
    if !sdk.is_setup_complete.get() {
        let waited = stage.ready_within();
        sim.reporter()
            .warn(format!("no program sent `setup_complete` within {waited:?}, so the faults began without it"));
    }
    heal_on_request(sim);
}

fn heal_on_request(sim: &Sim) {
    sim.after(SLICE, heal_on_request);

    if sim.lab().now() < kernel(sim).reports().sdk.quiet_until.get() + SLICE {
        sim.heal();
    }
}

/// None unless the path leads to a directory.
fn names_in(inspector: &dyn Inspector, path: &str) -> Option<Vec<String>> {
    let Found::Directory(mut names) = inspector.find(&inspector.resolve(path).ok()?).ok()? else { return None };

    names.retain(|name| !name.starts_with("helper_") && !name.starts_with('.'));
    Some(names)
}

/// The commands in all containers that run.
pub fn find(stage: &Stage, sim: &Sim) -> Vec<Command> {
    let mut commands = Vec::new();

    for name in stage.containers() {
        let Some(place) = stage.container(&name) else { continue };
        let inspector = place.inspector(sim);
        let container = match place.host.rsplit_once('-') {
            Some((set, _)) if !stage.has_lasting_name(&place.host) => {
                name.replacen(&place.host, &format!("{set}-*"), 1)
            }
            _ => name,
        };

        for template in names_in(&*inspector, TEMPLATES).unwrap_or_default() {
            for file in names_in(&*inspector, &format!("{TEMPLATES}/{template}")).unwrap_or_default() {
                let is_directory = names_in(&*inspector, &format!("{TEMPLATES}/{template}/{file}")).is_some();

                match PREFIXES.iter().find(|(prefix, _)| file.starts_with(prefix)) {
                    _ if is_directory => {}
                    Some(&(_, kind)) => {
                        commands.push(Command { kind, template: template.clone(), file, container: container.clone() });
                    }
                    None => {
                        sim.reporter().warn(format!("`{template}/{file}` has no prefix of a command, so it never runs"))
                    }
                }
            }
        }
    }

    if let Some(wanted) = stage.scenario.antithesis.as_ref().and_then(|settings| settings.templates.as_ref()) {
        if let Some(unknown) = wanted.iter().find(|name| commands.iter().all(|command| command.template != **name)) {
            mistake(&format!("antithesis: no container has a command in {TEMPLATES}/{unknown}"));
        }
        commands.retain(|command| wanted.contains(&command.template));
    }
    commands
}

/// The services or pods that have commands and serve nothing. Antithesis kills no container by default, so they may not survive that.
pub fn client_containers(commands: &[Command], stage: &Stage, sim: &Sim) -> Vec<String> {
    let mut clients = Vec::new();
    for Command { container, .. } in commands {
        let pattern = container.split('/').next().unwrap_or_default().to_owned();
        let serves =
            stage.container(container).is_some_and(|own| !kernel(sim).listeners(sim.machine(&own.host).0).is_empty());

        if !serves && !clients.contains(&pattern) {
            clients.push(pattern);
        }
    }

    // An embedded database has no other container.
    let has_other =
        stage.servers().iter().any(|server| !clients.iter().any(|pattern| runtime::matches(pattern, server)));
    if has_other { clients } else { Vec::new() }
}
