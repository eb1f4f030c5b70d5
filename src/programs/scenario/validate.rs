//! The checks of a scenario beyond its form.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_kernel::runtime::Reference;
use stormglass_kernel::settings::absolute;
use stormglass_lab::__private::steps::Drawn;
use stormglass_lab::__private::{Detail, EMPTY_SNAPSHOT, Needs, Planned, StepKind};
use stormglass_lab::harness::search::failures::dashed;
use stormglass_lab::harness::value::Span;

use super::steps::{Numbered, waited};
use super::{Program, Scenario, Sources};

const MOST_HOSTS: usize = 100;
const MOST_DISKS: usize = 32;
const MOST_FAULTS: u64 = 100_000;
const LONGEST: Duration = Duration::from_secs(24 * 3600);

pub(super) fn require(condition: bool, why: &str) -> Result<(), String> {
    if condition { Ok(()) } else { Err(why.into()) }
}

pub(super) fn is_host_name(name: &str) -> bool {
    let is_plain = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    let is_reserved = ["test", "localhost"].contains(&name);

    is_plain && !is_reserved && name.len() < 64 && name.starts_with(|c: char| c.is_ascii_lowercase())
}

impl Scenario {
    /// Checks all but the steps.
    pub(super) fn validate_programs(&self) -> Result<(), String> {
        for image in self.image.iter().chain(self.images.values()) {
            require(
                image.directory.is_none() || image.archive.is_none(),
                "image: give `directory` or `archive`, not both",
            )?;
            for path in image.copy.keys().chain(image.files.keys()).chain(&image.workdir) {
                absolute(path)?;
            }
        }
        self.validate_stand_ins()?;
        self.validate_deployment()?;
        self.validate_application()?;
        self.validate_may_lose()?;
        self.validate_disk_loss()?;
        self.validate_control_plane()?;
        self.validate_boot().map_err(|why| format!("boot: {why}"))?;
        require((Duration::from_millis(1)..=LONGEST).contains(&self.lasting.0), "for: write a time from 1ms to 24h")?;

        for path in self.files.keys() {
            absolute(path)?;
        }
        if let Some(wrong) = self.known.iter().find(|signature| dashed(signature) != **signature) {
            return Err(format!("known: {wrong:?} is not a signature; write the name of a failure folder"));
        }
        self.validate_storm().map_err(|why| format!("storm: {why}"))?;

        for (workload, number) in self.workloads.iter().zip(1..) {
            self.validate_workload(workload).map_err(|why| format!("workloads, entry {number}: {why}"))?;
        }
        self.validate_tests().map_err(|why| format!("tests: {why}"))?;
        for (name, role) in &self.roles {
            self.validate_role(name, role).map_err(|why| format!("roles, `{name}`: {why}"))?;
        }
        let has_clients = !self.clients.is_empty() || !self.workloads.is_empty();
        require(self.max_stall.is_none() || has_clients, "`max_stall` needs `clients` or `workloads`")?;

        let mut servers = BTreeSet::new();
        for (key, programs) in self.programs() {
            for (program, number) in programs.iter().zip(1..) {
                let checked = self.validate_program(key, program, &mut servers);
                checked.map_err(|why| format!("{key}, entry {number}: {why}"))?;
            }
        }
        require(self.hosts().len() <= MOST_HOSTS, &format!("a scenario has at most {MOST_HOSTS} hosts"))
    }

    fn validate_deployment(&self) -> Result<(), String> {
        require(self.nodes.is_none() || self.is_on_kubernetes(), "`nodes` needs `manifests`")?;
        require(self.jobs.is_empty() || self.compose.is_some(), "`jobs` needs `compose`")?;
        if !self.is_deployed() {
            require(
                self.antithesis.is_none() && self.skip_ports.is_empty(),
                "`antithesis` and `skip_ports` need `compose` or `manifests`",
            )?;
            require(
                self.may_crash.is_empty() && self.ready_within.is_none(),
                "`may_crash` and `ready_within` at the top need `compose` or `manifests`",
            )?;
            require(
                !self.servers.is_empty(),
                "servers: add one, with `hosts` and a `command`; or name `compose` or `manifests`",
            )?;
            return require(
                !self.clients.is_empty() || self.has_checks(),
                "nothing would be checked; add `clients` or `checks`, or `workloads`",
            );
        }

        require(self.ready_within.is_none_or(|time| time.0 <= LONGEST), "`ready_within` is at most 24h")?;
        require(
            self.servers.is_empty() || !self.is_on_kubernetes(),
            "with `manifests`, each server is a pod; leave `servers` out",
        )?;

        let known: BTreeSet<&str> = if self.is_on_kubernetes() {
            // An operator may start pods of an image that no manifest names.
            self.deployment
                .images
                .keys()
                .chain(self.images.keys())
                .flat_map(|name| [name, Reference::parse(name).repository])
                .collect()
        } else {
            self.deployment.containers.iter().map(|container| container.service.as_str()).collect()
        };
        match self.may_crash.iter().chain(&self.jobs).find(|name| !known.contains(name.as_str())) {
            Some(unknown) => Err(format!(
                "there is no `{unknown}` for `may_crash` or `jobs`; there are: {}",
                Vec::from_iter(known).join(", ")
            )),
            None => Ok(()),
        }
    }

    fn validate_boot(&self) -> Result<(), String> {
        let Some(boot) = &self.boot else { return Ok(()) };
        require(
            (Duration::from_millis(1)..=LONGEST / 24).contains(&boot.lasting.0),
            "for: write a time from 1ms to 1h",
        )?;
        require(
            self.storm.is_some() || !boot.steps.is_empty() || self.is_plan(),
            "it has no fault; give it `steps`, or give the scenario a `storm`",
        )
    }

    fn validate_storm(&self) -> Result<(), String> {
        let Some(storm) = &self.storm else { return Ok(()) };

        if let Some(only) = &storm.only {
            require(storm.without.is_empty(), "give `only` or `without`, not both")?;
            require(!only.is_empty(), "`only` names no fault; for a run without faults, leave `storm` out")?;
        }

        let on_request =
            Vec::from_iter(StepKind::all().iter().filter(|kind| kind.is_on_request()).map(|kind| kind.name));
        if let Some(other) = storm.with.iter().find(|name| !on_request.contains(&name.as_str())) {
            return Err(format!("`with` takes no `{other}`; it takes: {}", on_request.join(", ")));
        }
        let named = storm.only.iter().flatten().chain(&storm.with).filter_map(|name| StepKind::named(name));
        for kind in named.filter(|kind| kind.needs == Needs::Servers) {
            self.require_servers(kind)?;
        }

        self.storm_commands()?;
        if let Some(spared) = storm.spare.as_ref().filter(|spared| !spared.names().is_empty()) {
            self.validate_servers_named(spared).map_err(|why| format!("`spare`: {why}"))?;
        }

        let opening = waited(self.steps.as_deref().unwrap_or_default());
        let left = self.lasting.0.saturating_sub(opening);
        require(!left.is_zero(), "the waits of `steps` leave it no time; raise the scenario's `for`")?;

        if let Some(rate) = storm.faults_per_minute {
            require((1..=6000).contains(&rate), "`faults_per_minute` is 1 to 6000")?;
            let faults = (storm.lasting.map_or(left, |own| own.0.min(left)) * rate).as_secs() / 60;
            require(faults <= MOST_FAULTS, &format!("it has at most {MOST_FAULTS} faults; lower `faults_per_minute`"))?;
        }
        let servers: usize = self.servers.iter().map(|program| program.hosts.len()).sum();
        let servers = servers + self.deployment.containers.len();
        require(
            !storm.spare_majority || !self.is_on_kubernetes(),
            "`spare_majority` does not apply to pods, which move between nodes",
        )?;
        require(!storm.spare_majority || servers >= 3, "`spare_majority` needs three servers or more")?;

        let fits = storm.lasting.is_none_or(|lasting| !lasting.0.is_zero() && lasting.0 <= left);
        require(fits, "its `for` must be positive, and end within the scenario's `for`")
    }

    /// `servers` are the hosts of the servers before it.
    fn validate_program<'s>(
        &self,
        key: &str,
        program: &'s Program,
        servers: &mut BTreeSet<&'s String>,
    ) -> Result<(), String> {
        let is_server = key == "servers";

        require(!program.hosts.is_empty(), "`hosts` is empty; name a host")?;
        let has_default = program.image.is_some() || self.image.as_ref().is_some_and(Sources::has_command);
        require(!program.command.is_empty() || has_default, "it needs a `command`, a list of words")?;
        require(program.cpus.is_none_or(|cpus| (1..=64).contains(&cpus)), "`cpus` is 1 to 64")?;
        require(!program.may_crash || is_server, "only servers have `may_crash`")?;
        require(program.within.is_none() || !is_server, "a server does not end, so it has no `within`")?;
        require(program.within.is_none_or(|time| time.0 <= LONGEST), "`within` is at most 24h")?;

        require(program.disks.is_empty() || is_server, "only servers have `disks`")?;
        require(program.disks.len() <= MOST_DISKS, &format!("a host has at most {MOST_DISKS} `disks`"))?;

        let mut mounts = BTreeSet::from(["/".to_owned()]);
        for path in &program.disks {
            require(mounts.insert(absolute(path)?), &format!("`disks`: the host has a disk at {path:?} already"))?;
        }
        for path in program.files.keys().chain(&program.directory) {
            absolute(path)?;
        }

        if let Some(unknown) = program.env_from.iter().find(|name| !self.deployment.environments.contains_key(*name)) {
            return Err(format!("`env_from`: there is no service, Secret or ConfigMap `{unknown}`"));
        }

        let may_be_in_container = !is_server && program.image.is_none();
        for host in &program.hosts {
            let is_service = self
                .deployment
                .containers
                .iter()
                .any(|container| container.host == *host || container.network.names.contains(host));
            // The names of pods are known only once they run.
            if may_be_in_container && (is_service || self.is_on_kubernetes()) {
                continue;
            }
            if is_service {
                return Err(format!(
                    "`{host}` is a service; only `setup`, `clients` and `checks` without an `image` run in one, so choose another host"
                ));
            }
            require(
                program.image.is_some() || self.image.is_some(),
                "it needs an `image`, of its own or of the scenario",
            )?;

            if !is_host_name(host) {
                let rule = "begin with a letter, use a-z, 0-9 and `-`, and not `test` or `localhost`";
                return Err(format!("{host:?} is no host name; {rule}"));
            }
            if is_server && !servers.insert(host) {
                return Err(format!("the host `{host}` has a server already; start several from a script"));
            }
        }
        Ok(())
    }

    pub(super) fn validate_steps(&self, steps: &[Numbered], lasting: Span) -> Result<(), String> {
        let mut at = Duration::ZERO;

        for Numbered { number, step } in steps {
            let wrong = |why: String| format!("steps, entry {number}: {why}");
            self.validate_step(step).map_err(wrong)?;

            at += step.wait();
            if at > lasting.0 {
                return Err(wrong("the waits come to more than `for`; raise that".into()));
            }
        }
        Ok(())
    }

    fn require_servers(&self, kind: &StepKind) -> Result<(), String> {
        let advice = match kind.drawn {
            Drawn::Never => "write `kubectl: set image statefulset/NAME CONTAINER=IMAGE`",
            Drawn::OnRequest | Drawn::ByDefault => "use `delete_pod` or `power_loss`",
        };
        let why = format!("`{}` needs `servers` or `compose`; on Kubernetes, {advice}", kind.name);
        require(!self.is_on_kubernetes(), &why)
    }

    pub(crate) fn validate_step(&self, step: &Planned) -> Result<(), String> {
        if let Some(act) = step.act().filter(|act| act.kind.needs == Needs::Servers) {
            self.require_servers(act.kind)?;

            let is_server = self.server_hosts().contains(&act.target) || self.roles.contains_key(&act.target);
            require(is_server, &format!("`{}` is no server, so `{}` cannot hit it", act.target, act.kind.name))?;
        }

        if let Some(Detail::Admin { command, .. }) = step.act().map(|act| &act.detail) {
            self.validate_admin(command)?;
        }

        if let Some(act) = step.act().filter(|act| act.kind.needs == Needs::ControlPlane) {
            require(
                self.control_plane.is_some(),
                &format!("`{}` needs a scenario with `control_plane`", act.kind.name),
            )?;
        }

        // The names of pods are checked once they run.
        if self.is_on_kubernetes() {
            return Ok(());
        }
        if let Some(act) = step.act().filter(|act| act.kind.needs == Needs::Cluster) {
            return Err(format!("`{}` needs Kubernetes, so the scenario needs `manifests`", act.kind.name));
        }

        let clients = self.clients_of_workloads();
        let mut hosts = self.hosts();
        hosts.extend(self.roles.keys().chain(&clients));
        if let Some(unknown) = step.names().iter().find(|name| *name != "test" && !hosts.contains(name)) {
            let names: Vec<&str> = hosts.iter().map(|name| name.as_str()).collect();
            return Err(format!("there is no host {unknown:?}; there are: {}", names.join(", ")));
        }
        Ok(())
    }

    /// Each restore by name needs an earlier snapshot.
    pub(super) fn validate_snapshots(&self) -> Result<(), String> {
        let mut taken = BTreeSet::new();

        for Numbered { number, step } in self.script.iter().flatten() {
            let Some(act) = step.act() else { continue };
            let target = &act.target;

            match &act.detail {
                Detail::SnapshotVolumes { name } => _ = taken.insert((target, name)),
                Detail::RestoreVolumes { name: Some(name) } if name == EMPTY_SNAPSHOT => {}
                Detail::RestoreVolumes { name: Some(name) } if !taken.contains(&(target, name)) => {
                    let advice = "add `snapshot_volumes` with the same target and name";
                    return Err(format!(
                        "steps, entry {number}: no earlier step takes the snapshot `{name}` of `{target}`; {advice}"
                    ));
                }
                _ => {}
            }
        }
        Ok(())
    }
}
