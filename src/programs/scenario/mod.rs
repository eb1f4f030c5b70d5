//! The file format. A plan is the same format with a seed, the faults as `steps`, and the cuts.

mod application;
mod checkout;
pub(crate) mod control_plane;
mod deployed;
mod image;
mod load;
mod losses;
mod plan;
mod roles;
mod secrets;
mod step_schema;
mod steps;
mod stores;
mod tests_key;
mod time;
mod validate;
mod workloads;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use stormglass_kernel::reports::Isolation;
use stormglass_lab::__private::{Act, Detail, Planned};
use stormglass_lab::FileSystemKind;
use stormglass_lab::harness::value::Span;
use stormglass_lab::session::Machine;

use self::control_plane::ControlPlane;
use self::deployed::{Compose, Inputs, Paths};
pub(crate) use self::deployed::{environment, tidy};
pub(crate) use self::image::Sources;
pub(crate) use self::load::{read_bytes, read_text};
pub(crate) use self::plan::{Recorded, RunKeys, plan_of, tests_of_plan};
pub(crate) use self::roles::{Hosts, Role};
use self::secrets::SecretFile;
use self::steps::Numbered;
pub(crate) use self::steps::read_steps;
pub(crate) use self::stores::{HttpRequest, ID, KEY, Promised, Store, System, TOKEN, VALUE};
pub(crate) use self::tests_key::{TEST_RUNNER, Tests};
pub(crate) use self::time::Date;
pub use self::time::parse_time;
pub(crate) use self::workloads::{Durable, Files, Operation, Workload};
use crate::deployment::Deployment;

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Servers, clients and checks that are Linux executables, and the faults that they run under.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "Stormglass scenario of executables")]
pub struct Scenario {
    /// The scenario's name in reports and in a corpus.
    pub name: String,
    /// What happens and what must hold.
    #[serde(default, skip_serializing_if = "is_default")]
    about: String,
    /// The seed to use when none is given. Default: 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub seed: Option<u64>,
    /// The compose files whose services are under test.
    #[serde(default, skip_serializing_if = "is_default")]
    compose: Option<Compose>,
    /// The Kubernetes manifests whose pods are under test: files or folders, such as the output of `helm template`.
    #[serde(default, skip_serializing_if = "is_default")]
    manifests: Option<Paths>,
    /// The nodes of that Kubernetes. Default: 4.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) nodes: Option<usize>,
    /// Run the real control plane, whose API the pods can call. Without this key, a model of it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) control_plane: Option<ControlPlane>,
    /// Conditions that must hold before and after the faults, as arguments of `kubectl wait`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ready: Vec<String>,
    /// The sources of images, by name. Any other image comes from the local Docker or Podman.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) images: BTreeMap<String, Sources>,
    /// The services or sets of pods that the team only uses, such as its database. With this key, the others are the team's own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) dependencies: Option<BTreeSet<String>>,
    /// The services or sets of pods that must not exit while a peer is down, whatever their restart policy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) must_survive: BTreeSet<String>,
    /// The services, sets of pods or servers of which any one host may come back with an empty or an older disk. Storms do that, and it excuses no loss.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) must_survive_disk_loss: Option<Hosts>,
    /// The services, or on Kubernetes the images, whose containers may exit with an error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) may_crash: BTreeSet<String>,
    /// The services, sets of pods or servers whose settings may lose acknowledged writes without failing a hunt.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) may_lose: BTreeSet<String>,
    /// The compose services that do some work and then exit with 0. The setup waits for them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) jobs: BTreeSet<String>,
    /// The time in which the services or pods must be ready, after the boot and after the faults. Default: 3m, and 10m for pods.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) ready_within: Option<Span>,
    /// The declared ports that are not probed before and after the faults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) skip_ports: BTreeSet<u16>,
    /// How the deployment's tests for Antithesis run. Without this key, they run if a container has `/opt/antithesis`.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "or_default")]
    pub(crate) antithesis: Option<Antithesis>,
    /// What was read from `compose` or `manifests`. It has secrets, so no plan has it.
    #[serde(skip)]
    pub(crate) deployment: Deployment,
    /// The files of the programs that name no image.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) image: Option<Sources>,
    /// Decides what a power loss can undo. Default: posix.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) filesystem: FileSystemKind,
    /// Writes all disks back after the setup, so that no fault meets a server that is only seconds old.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) write_back: bool,
    /// The time at which the clocks begin, such as 2030-01-31 or 2030-01-31T09:00:00Z. Default: 2022-04-19T09:11:15Z.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "Option<String>")]
    pub(crate) date: Option<Date>,
    /// File permissions refuse what Linux refuses, and a new claim has `lost+found`. Without it, a run only warns.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) strict_files: bool,
    /// Text files that are added to the images of the programs, by path.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) files: BTreeMap<String, Text>,
    /// The environment of every program.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) env: BTreeMap<String, String>,
    /// System calls whose unsupported uses return an error, where they would end the run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) allow_unsupported: Vec<String>,
    /// The processor time that a thread of any container or program may take without a system call. Default: 10s.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) spin_limit: Option<Span>,
    /// Lets a thread that spins on the clock run only every 5 ms, in all programs and containers. That saves CPU time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) throttle_busy_loops: bool,
    /// The programs under test. Faults hit their hosts, and they restart after each.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) servers: Vec<Program>,
    /// Programs that run one after the other before the faults begin.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) setup: Vec<Program>,
    /// Programs that run together during the faults.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) clients: Vec<Program>,
    /// Programs that run one after the other when the faults have ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) checks: Vec<Program>,
    /// Clients and checks that are built in, and need nothing in an image.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) workloads: Vec<Workload>,
    /// The team's own tests, as a workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tests: Option<Tests>,
    /// Targets such as `leader`, each with how to tell which host has that role.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) roles: BTreeMap<String, Role>,
    /// The longest that the clients of a host may try without a success. A longer stall is a liveness violation.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) max_stall: Option<Span>,
    /// What the transactions of the history are checked against. Default: serializable.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "String", extend("enum" = ["read_committed", "snapshot_isolation", "serializable", "strict_serializable"]))]
    pub(crate) isolation: Isolation,
    /// Markers that some run of a hunt must reach.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) must_reach: Vec<String>,
    /// The signatures of known bugs. They are counted, and the run goes on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub known: BTreeSet<String>,
    /// For how long the clients and the faults go on.
    #[serde(rename = "for")]
    pub(crate) lasting: Span,
    /// Faults that the seed draws, after the steps.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "or_default")]
    pub(crate) storm: Option<Storm>,
    /// Faults during the first boot, before the setup.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) boot: Option<BootFaults>,
    /// In a plan: the deployment that it was found on.
    #[serde(default, skip_serializing_if = "is_default")]
    inputs: Option<Inputs>,
    /// In a plan: the image and the processor that it was found on.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "BTreeMap<String, Value>")]
    pub(crate) machine: Machine,
    /// In a plan: the top of the checkout that it was found in. Its relative paths start at the top of the checkout that replays it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) root: Option<PathBuf>,
    /// The recorded checkout, if the files come from there although the working directory is elsewhere.
    #[serde(skip)]
    other_checkout: Option<PathBuf>,
    /// Whether not everybody may read its file.
    #[serde(skip)]
    pub(crate) is_private: bool,
    /// In a plan: what came of the run that it was saved from.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) recorded: Option<Recorded>,
    /// In a plan: the spin loops that are cut.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) cuts: Vec<u64>,
    /// Written faults, with waits and moments between them.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(schema_with = "step_schema::schema")]
    steps: Option<Vec<Value>>,
    /// What loading has made of the steps. Those of the boot come first, as a storm of their own.
    #[serde(skip)]
    pub(crate) script: Option<Vec<Numbered>>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BootFaults {
    /// For how long they go on. The scenario's storm draws faults for this time too.
    #[serde(rename = "for")]
    pub lasting: Span,
    /// Written faults, from the start of the servers on.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "Vec<BTreeMap<String, Value>>")]
    steps: Vec<Value>,
}

/// A client library that comes with this program.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Library {
    Python,
}

/// A text, or the file that has it.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a file is a text in quotes, or `{from: PATH}`, or `{library: python}`"
)]
pub(crate) enum Text {
    Inline(String),
    From {
        from: PathBuf,
    },
    Library {
        library: Library,
    },
    // Loading makes it of a `from`.
    #[serde(skip_deserializing)]
    #[schemars(skip)]
    Secret(SecretFile),
}

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "`user` is a name or a number")]
pub(crate) enum User {
    Number(u32),
    Name(String),
}

/// One command on some hosts.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Program {
    /// The names of its hosts, which are their DNS names too.
    pub hosts: Vec<String>,
    /// The name of its image, in place of the scenario's `image`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub image: Option<String>,
    /// The services, Secrets or ConfigMaps whose variables it gets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env_from: Vec<String>,
    /// The program and its arguments. `$(HOSTNAME)` and `$(NUMBER)` are replaced.
    #[serde(default, skip_serializing_if = "is_default")]
    pub command: Vec<String>,
    /// Added to the scenario's environment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: BTreeMap<String, String>,
    /// Text files that are put on the host's disk, by path.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: BTreeMap<String, Text>,
    /// The working directory.
    #[serde(default, skip_serializing_if = "is_default")]
    pub directory: Option<String>,
    /// The mount points of more disks of the server's host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub disks: Vec<String>,
    /// The name of its user, or the number of its user and group.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<User>,
    /// The processors that it sees.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cpus: Option<u32>,
    /// The processor time that a thread may take without a system call.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spin_limit: Option<Span>,
    /// Whether the server may crash. It then restarts after a second.
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_crash: bool,
    /// Whether each change of a directory is durable at once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dirsync: bool,
    /// Whether a file that replaces another one is written out first, as on ext4.
    #[serde(default, skip_serializing_if = "is_default")]
    pub auto_da_alloc: bool,
    /// The time in which it must end once no fault is in force. Default: 2m.
    #[serde(default, skip_serializing_if = "is_default")]
    pub within: Option<Span>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(transform = step_schema::with_faults_key)]
pub(crate) struct Storm {
    /// The kinds of fault to draw. Default: the usual ones.
    #[serde(default, alias = "faults", skip_serializing_if = "is_default")]
    pub only: Option<Vec<String>>,
    /// The kinds of fault to leave out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub without: Vec<String>,
    /// The kinds of fault to draw beside the usual ones, such as `clock_step`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub with: Vec<String>,
    /// Steps of the kinds `run`, `admin`, `kubectl` and `upgrade_image`, of which each seed draws up to three.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(schema_with = "step_schema::schema")]
    pub commands: Vec<Value>,
    /// The length of the period for which faults are drawn. Default: until the end of the scenario's `for`.
    #[serde(default, rename = "for", skip_serializing_if = "is_default")]
    pub lasting: Option<Span>,
    /// How many faults are drawn for each minute. Default: the seed decides.
    #[serde(default, skip_serializing_if = "is_default")]
    pub faults_per_minute: Option<u32>,
    /// Whether the faults hit only a minority of the servers, which the seed picks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spare_majority: bool,
    /// The servers, services or pods that it treats as clients. Default: those that have only the commands of a test template.
    #[serde(default, skip_serializing_if = "is_default")]
    pub spare: Option<Hosts>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Antithesis {
    /// The test templates of which each seed runs one. Default: all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub templates: Option<Vec<String>>,
    /// Whether reports have the details of assertions and events, which may hold secrets.
    #[serde(default, skip_serializing_if = "is_default")]
    pub details: bool,
    /// The time in which a command must end once no fault is in force. Default: 10m.
    #[serde(default, skip_serializing_if = "is_default")]
    pub within: Option<Span>,
}

/// A key without a value asks for the defaults.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<Option<T>, D::Error> {
    Option::deserialize(from).map(|value| Some(value.unwrap_or_default()))
}

/// The JSON Schema (draft 2020-12) of these files, ending with a line feed.
pub fn schema() -> String {
    let schema = SchemaSettings::draft2020_12().into_generator().into_root_schema_for::<Scenario>();
    serde_json::to_string_pretty(&schema).unwrap_or_default() + "\n"
}

impl Text {
    /// Loading has replaced each `from` by its text.
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Inline(text) => text,
            Self::Secret(file) => &file.text,
            Self::From { .. } => "",
            Self::Library { library: Library::Python } => include_str!("../workload.py"),
        }
    }
}

impl Scenario {
    /// The lists of programs, each with its key.
    fn programs(&self) -> [(&'static str, &[Program]); 4] {
        [("servers", &self.servers), ("setup", &self.setup), ("clients", &self.clients), ("checks", &self.checks)]
    }

    pub(crate) fn all_programs(&self) -> impl Iterator<Item = &Program> {
        self.programs().into_iter().flat_map(|(_, programs)| programs)
    }

    /// Without the pods and nodes of Kubernetes.
    pub(crate) fn hosts(&self) -> BTreeSet<&String> {
        let containers = self.deployment.containers.iter().map(|container| &container.host);
        self.all_programs().flat_map(|program| &program.hosts).chain(containers).collect()
    }

    /// The hosts of its servers and services.
    pub(crate) fn server_hosts(&self) -> Vec<String> {
        let containers = self.deployment.containers.iter().map(|container| &container.host);
        containers.chain(self.servers.iter().flat_map(|program| &program.hosts)).cloned().collect()
    }

    /// Whether anything uses the servers after the faults.
    pub(crate) const fn has_checks(&self) -> bool {
        self.reads_data_back() || self.tests.is_some()
    }

    /// Whether anything reads the data of the clients after the faults. A test reads only what it has just written.
    pub(crate) const fn reads_data_back(&self) -> bool {
        !self.checks.is_empty() || !self.workloads.is_empty()
    }

    /// The commands that its storm draws. A fault may keep any of them from succeeding.
    pub(crate) fn storm_commands(&self) -> Result<Vec<Act>, String> {
        let written = self.storm.as_ref().map_or(&[][..], |storm| &storm.commands);

        let mut commands = Vec::new();
        for Numbered { number, step } in
            read_steps(written, Span::secs(1)).map_err(|why| why.replacen("steps", "commands", 1))?
        {
            let wrong = |why: String| format!("commands, entry {number}: {why}");
            self.validate_step(&step).map_err(wrong)?;

            match step {
                Planned::Act(mut act)
                    if act.is_command() || matches!(act.detail, Detail::Admin { .. } | Detail::UpgradeImage { .. }) =>
                {
                    if let Detail::Run { may_fail, .. }
                    | Detail::Admin { may_fail, .. }
                    | Detail::Kubectl { may_fail, .. } = &mut act.detail
                    {
                        *may_fail = true;
                    }
                    commands.push(act);
                }
                _ => return Err(wrong("write `run`, `admin`, `kubectl` or `upgrade_image`".into())),
            }
        }
        Ok(commands)
    }

    /// Its steps in one list, as a run and the driver have them.
    pub(crate) fn all_steps(&self) -> Option<Vec<Planned>> {
        Some(self.script.as_ref()?.iter().map(|entry| entry.step.clone()).collect())
    }

    /// Splits such a list into the steps of the boot, and the others.
    pub(crate) fn split<'s>(&self, steps: &'s [Planned]) -> [&'s [Planned]; 2] {
        if self.boot.is_none() {
            return [&[], steps];
        }
        let mut parts = steps.splitn(2, |step| matches!(step, Planned::NextStorm));
        [parts.next().unwrap_or_default(), parts.next().unwrap_or_default()]
    }

    /// The record of a plan, if a run of this seed repeats the recorded one.
    pub(crate) fn recorded_at(&self, seed: u64) -> Option<&Recorded> {
        let steps = self.all_steps().unwrap_or_default();
        self.recorded.as_ref().filter(|recorded| self.seed.unwrap_or_default() == seed && recorded.is_of(&steps))
    }
}
