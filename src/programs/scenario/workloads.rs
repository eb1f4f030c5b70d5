//! The key `workloads`. Each entry has its hosts, and one key that names the kind of workload and holds its settings.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kernel::settings::absolute;
use stormglass_lab::harness::value::Span;

use super::roles::Hosts;
use super::stores::{Store, System};
use super::validate::require;
use super::{Scenario, TEST_RUNNER, is_default};
use crate::stage::WITHIN;

/// The clients of a workload that reaches its system over the network.
const CLIENTS: usize = 2;

/// Clients and checks that are built in.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Workload {
    /// The servers or pods that it tests; `files` runs on them. `*` stands for any text. `http` also takes one `service/NAME`.
    pub hosts: Hosts,
    /// Changes files on a FUSE mount, and reads them back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: Option<Files>,
    /// Tests Redis or Valkey: alone, with replicas, with Sentinel, or as a Cluster.
    #[serde(default, alias = "valkey", skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    redis: Option<Store>,
    /// Tests PostgreSQL.
    #[serde(default, alias = "postgresql", skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    postgres: Option<Store>,
    /// Tests MySQL or MariaDB.
    #[serde(default, alias = "mariadb", skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    mysql: Option<Store>,
    /// Tests etcd.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    etcd: Option<Store>,
    /// Tests NATS JetStream.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    nats: Option<Store>,
    /// Tests a server that speaks S3.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    s3: Option<Store>,
    /// Tests an HTTP service, by the requests `write` and `read`.
    #[serde(default, skip_serializing_if = "is_default", deserialize_with = "super::or_default")]
    http: Option<Store>,
    /// The time in which the system must serve it once no fault is in force. Default: 2m.
    #[serde(default, skip_serializing_if = "is_default")]
    within: Option<Span>,
}

/// The workload for file systems.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Files {
    /// The mount point, or a directory on the mount.
    pub path: String,
    /// When the file system promises that a change is durable.
    pub durable: Durable,
    /// The time after which it promises that every mount sees a change. Without it, only the final reads must see it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub visible_within: Option<Span>,
    /// The changes that the file system supports. Default: all.
    #[serde(default, skip_serializing_if = "is_default")]
    pub operations: Option<Vec<Operation>>,
    /// Whether the mounts' daemons restart before the final reads, so that no cache answers those. Default: true.
    #[serde(default, skip_serializing_if = "is_default")]
    pub remount: Option<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Durable {
    /// Once `fsync` of the file and of its directory has returned.
    Fsync,
    /// Once `close`, `rename` or `unlink` has returned.
    Close,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    Create,
    Append,
    Overwrite,
    Rename,
    Remove,
}

impl Operation {
    pub const ALL: [Self; 5] = [Self::Create, Self::Append, Self::Overwrite, Self::Rename, Self::Remove];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Append => "append",
            Self::Overwrite => "overwrite",
            Self::Rename => "rename",
            Self::Remove => "remove",
        }
    }
}

impl Workload {
    fn stores(&self) -> impl Iterator<Item = (System, &Store)> {
        let all = [
            (System::Redis, &self.redis),
            (System::Postgres, &self.postgres),
            (System::Mysql, &self.mysql),
            (System::Etcd, &self.etcd),
            (System::Nats, &self.nats),
            (System::S3, &self.s3),
            (System::Http, &self.http),
        ];
        all.into_iter().filter_map(|(system, store)| Some((system, store.as_ref()?)))
    }

    /// None for `files`.
    pub fn store(&self) -> Option<(System, &Store)> {
        self.stores().next()
    }

    /// The Service of Kubernetes that its clients call.
    pub fn service(&self) -> Option<&str> {
        match self.hosts.names() {
            [only] if self.http.is_some() => only.strip_prefix("service/"),
            _ => None,
        }
    }

    pub fn time_limit(&self) -> Duration {
        self.within.map_or(WITHIN, Span::get)
    }
}

impl Scenario {
    /// The hosts that a workload adds for its clients. `number` counts from 1.
    pub(crate) fn clients_of_workload(&self, number: usize) -> Vec<String> {
        let count = if self.workloads[number - 1].store().is_some() { CLIENTS } else { 0 };
        (1..=count).map(|client| format!("workload{number}-{client}")).collect()
    }

    pub(crate) fn clients_of_workloads(&self) -> Vec<String> {
        let of_entries = (1..=self.workloads.len()).flat_map(|number| self.clients_of_workload(number));
        of_entries.chain(self.tests.as_ref().map(|_| TEST_RUNNER.into())).collect()
    }

    /// A server may print its password before a workload has looked for that, so the mask begins with the boot.
    pub(super) fn mask_logins(&mut self) {
        if self.workloads.iter().all(|workload| workload.store().is_none()) {
            return;
        }

        let outlines = self.deployment.outlines();
        let hosts = self.server_hosts();
        let secrets = &mut self.deployment.secrets;

        for outline in outlines {
            secrets.add_configuration("", &outline.settings);
        }
        for host in hosts {
            secrets.spare_name(&host);
        }
    }

    pub(super) fn validate_admin(&self, command: &str) -> Result<(), String> {
        let systems = self.workloads.iter().filter_map(Workload::store);
        let known = Vec::from_iter(systems.flat_map(|(system, _)| system.admin_commands()).copied());

        require(
            !known.is_empty(),
            "`admin` needs the built-in workload of a database; use `run` for any other command",
        )?;
        require(
            known.contains(&command),
            &format!("there is no admin command `{command}`; there are: {}", known.join(", ")),
        )
    }

    pub(super) fn validate_workload(&self, workload: &Workload) -> Result<(), String> {
        const LONGEST: Duration = Duration::from_secs(3600);

        self.validate_servers_named(&workload.hosts).map_err(|why| format!("`hosts`: {why}"))?;
        require(workload.within.is_none_or(|time| !time.0.is_zero() && time.0 <= LONGEST), "`within` is 1ms to 1h")?;

        let kinds = workload.stores().count() + usize::from(workload.files.is_some());
        require(kinds <= 1, "it has several kinds; give each an entry of its own")?;

        if let Some((system, store)) = workload.store() {
            let names_container = workload.hosts.names().iter().any(|name| name.contains('/'));
            require(
                !names_container || workload.service().is_some(),
                "`hosts`: name pods without their containers; only `http` takes a `service/NAME`, and only one",
            )?;

            if let Some(taken) = self.clients_of_workloads().iter().find(|client| self.hosts().contains(client)) {
                return Err(format!("the host `{taken}` is for a client of a workload; rename yours"));
            }
            return store.validate(system).map_err(|why| format!("`{}`: {why}", system.key()));
        }

        let files = workload
            .files
            .as_ref()
            .ok_or("name its kind, as in `redis: {}` or `files: {path: /mnt/fs, durable: fsync}`")?;
        absolute(&files.path)?;
        require(files.visible_within.is_none_or(|time| time.0 <= LONGEST), "`visible_within` is at most 1h")?;
        require(
            files.operations.as_ref().is_none_or(|all| all.contains(&Operation::Create)),
            "`operations` needs `create`",
        )
    }
}
