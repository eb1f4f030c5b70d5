//! The key `roles`: names such as `leader`, which stand for whichever host has that role when a fault fires.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_lab::__private::Words;
use stormglass_lab::harness::value::Span;

use super::validate::{is_host_name, require};
use super::{Scenario, is_default};

const EVERY: Duration = Duration::from_secs(1);

/// A host or a pattern, or a list of them.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "name a host, or a list of hosts")]
pub(crate) enum Hosts {
    One(String),
    Several(Vec<String>),
}

impl Hosts {
    pub fn names(&self) -> &[String] {
        match self {
            Self::One(name) => std::slice::from_ref(name),
            Self::Several(names) => names,
        }
    }
}

/// How to tell which host has a role.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Role {
    /// The servers or pods that can have it; `*` stands for any text.
    pub on: Hosts,
    /// A part of the line that a host logs when it takes the role. `*` stands for any text, and `$(HOSTNAME)` for that host.
    #[serde(default, skip_serializing_if = "is_default")]
    pub says: Option<String>,
    /// A command that exits with 0 on a host that has the role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<Words>,
    /// The number of the workload, counted from 1, that asks the hosts which of them leads. With `files`, the holder is the daemon of its first host's mount.
    #[serde(default, skip_serializing_if = "is_default")]
    pub workload: Option<usize>,
    /// The time between two runs of that command. Default: 1s.
    #[serde(default, skip_serializing_if = "is_default")]
    every: Option<Span>,
    /// Whether a service stays down for good if another one has taken this role from it while a fault has held it down.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stays_down: bool,
}

impl Role {
    /// The role that the workload with this number gives to one of these hosts.
    pub const fn of_workload(number: usize, on: Hosts) -> Self {
        Self { on, says: None, command: None, workload: Some(number), every: None, stays_down: false }
    }

    /// Whether the simulator asks the hosts in their own protocol, through a workload or through a dependency's watcher.
    pub const fn is_asked(&self) -> bool {
        self.says.is_none() && self.command.is_none()
    }

    pub const fn is_watched(&self) -> bool {
        self.is_asked() && self.workload.is_none()
    }

    pub fn can_be_on(&self, host: &str) -> bool {
        self.on.names().iter().any(|pattern| stormglass_kernel::runtime::matches(pattern, host))
    }

    pub fn period(&self) -> Duration {
        self.every.map_or(EVERY, Span::get)
    }
}

impl Scenario {
    fn has_leader(&self, number: usize) -> bool {
        let store = self.workloads.get(number.wrapping_sub(1)).and_then(|workload| workload.store());
        store.is_some_and(|(system, _)| system.has_leader())
    }

    /// Whether these hosts are dependencies, and the members of one database that can name its leader.
    fn is_replicated_dependency(&self, hosts: &Hosts) -> bool {
        let has_all = |members: &[String]| hosts.names().iter().all(|host| members.contains(host));
        let mut databases = self.deployment.databases.iter();

        hosts.names().iter().all(|host| self.is_host_of_dependency(host))
            && databases.any(|(system, members)| system.has_leader() && has_all(members))
    }

    /// Gives the leader of each workload a role, unless the scenario has one for it.
    pub(super) fn add_roles_of_workloads(&mut self) {
        for number in 1..=self.workloads.len() {
            let is_needed = self.has_leader(number) && self.roles.values().all(|role| role.workload != Some(number));
            let is_free = |name: &String| !self.roles.contains_key(name) && !self.hosts().contains(name);

            let name = ["leader".into(), format!("leader-{number}")].into_iter().find(is_free);
            if let Some(name) = name.filter(|_| is_needed) {
                let on = self.workloads[number - 1].hosts.clone();
                self.roles.insert(name, Role::of_workload(number, on));
            }
        }
    }

    pub(super) fn validate_role(&self, name: &String, role: &Role) -> Result<(), String> {
        let is_taken = self.hosts().contains(name) || ["all", "nodes"].contains(&name.as_str());
        require(is_host_name(name) && !is_taken, "give it a name of a-z, 0-9 and `-` that no host has")?;

        if let Some(number) = role.workload {
            require(
                role.says.is_none() && role.command.is_none(),
                "with `workload`, it has no `says` and no `command`",
            )?;
            let is_of_files = self.workloads.get(number.wrapping_sub(1)).is_some_and(|own| own.files.is_some());
            require(
                is_of_files || self.has_leader(number),
                "`workload` is the number of a workload of a database or of files, counted from 1",
            )?;
        } else if !role.is_watched() || !self.is_replicated_dependency(&role.on) {
            require(role.says.is_some() != role.command.is_some(), "give it exactly one of `says` and `command`")?;
        }
        let has_services = self.is_deployed() && !self.is_on_kubernetes();
        require(!role.stays_down || has_services, "`stays_down` needs `compose`")?;
        require(role.says.as_ref().is_none_or(|says| !says.trim_matches(['*', ' ']).is_empty()), "`says` is empty")?;
        require(role.every.is_none() || role.command.is_some(), "`every` needs a `command`")?;
        require(role.period() >= Duration::from_millis(100), "`every` is at least 100ms")?;
        self.validate_servers_named(&role.on).map_err(|why| format!("`on`: {why}"))
    }

    /// The names of pods are checked once they run.
    pub(super) fn validate_servers_named(&self, hosts: &Hosts) -> Result<(), String> {
        require(!hosts.names().is_empty(), "it is empty; name a host")?;

        let servers = self.server_hosts();
        let is_known =
            |pattern: &&String| servers.iter().any(|host| stormglass_kernel::runtime::matches(pattern, host));
        match hosts.names().iter().find(|name| !is_known(name) && !self.is_on_kubernetes()) {
            Some(unknown) => Err(format!("there is no server `{unknown}`; there are: {}", servers.join(", "))),
            None => Ok(()),
        }
    }
}
