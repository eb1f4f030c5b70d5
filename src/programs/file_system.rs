//! The failures of `assess` on a file system with a mount. They have the names of the built-in cache's failures.

use serde_json::{Value, json};
use stormglass_kernel::runtime::matches;
use stormglass_lab::__private::driver::UsualFailure;
use stormglass_lab::harness::value::Span;

use crate::Scenario;
use crate::scenario::{Hosts, Role};
use crate::stage::NODES;

/// Each with what happens.
pub const OF_FILE_SYSTEM: [(&str, &str); 9] = [
    (LEADER_KILLED, "the leader's process is killed, and starts again"),
    (POD_DELETED, "the leader's pod is deleted"),
    (POWER_LOSS, "the leader's machine loses power for a minute"),
    (DRAIN, "the leader's node is drained for a minute"),
    (TAINT, "the leader's node has a NoExecute taint for a minute"),
    (WORKER_LOSS, "the machine of its first server loses power for a minute"),
    (FUSE_CRASH, "the daemon of one mount is killed, and starts again"),
    (ALL_POWER_LOST, "every machine loses power for a minute"),
    (VOLUME_RESTORED, "the masters' volumes are restored from snapshots that are 20 s old, while the others run"),
];
const LEADER_KILLED: &str = "leader-killed";
const POWER_LOSS: &str = "node-power-loss";
const POD_DELETED: &str = "master-pod-deleted";
const DRAIN: &str = "drain";
const TAINT: &str = "taint";
const WORKER_LOSS: &str = "worker-loss";
const FUSE_CRASH: &str = "fuse-crash";
const ALL_POWER_LOST: &str = "all-power-lost";
const VOLUME_RESTORED: &str = "volume-restored";

/// The user's role. The hosts that can have it are the masters.
const LEADER: &str = "leader";
/// The role that an assessment adds.
const DAEMON: &str = "mount-daemon";

/// The workload has written some files by then.
const WARM_UP: &str = "10s";
const DOWN_FOR: &str = "1m";
/// The load goes on for a little while after the longest failure.
const LASTING: Span = Span::secs(75);

impl Scenario {
    /// Whether `assess` takes it for a file system, and not for an application.
    pub fn is_file_system(&self) -> bool {
        self.tests.is_none() && self.workloads.iter().any(|workload| workload.files.is_some())
    }

    /// This file system as `assess` runs it. The error says why it cannot be assessed.
    pub(crate) fn for_assessment_of_mount(mut self) -> Result<Self, String> {
        if !self.roles.contains_key(LEADER) {
            return Err(format!("it has no role `{LEADER}`, whose hosts are the masters"));
        }
        if self.boot.is_some() || self.has_control_plane() {
            return Err("it has `boot` or `control_plane`".into());
        }

        let place = self.workloads.iter().position(|workload| workload.files.is_some()).unwrap_or_default();
        self.roles.insert(DAEMON.into(), Role::of_workload(place + 1, Hosts::One("*".into())));
        self.lasting = LASTING;
        Ok(self)
    }

    /// Its servers, in groups of equals. Each group has a name.
    fn groups_of_servers(&self) -> Vec<(String, Vec<String>)> {
        let is_job = |name: &String| self.jobs.contains(name) || self.deployment.jobs.contains(name);
        let mut groups = Vec::from_iter(self.deployment.services.clone().into_iter().filter(|(name, _)| !is_job(name)));

        for program in &self.servers {
            groups.extend(program.hosts.first().map(|first| (first.clone(), program.hosts.clone())));
        }
        groups
    }

    fn is_master(&self, host: &str) -> bool {
        self.roles.get(LEADER).is_some_and(|role| role.can_be_on(host))
    }

    /// The groups that are neither masters, nor the clients of the workload, nor their mounts.
    fn workers(&self) -> Vec<(String, Vec<String>)> {
        let clients = Vec::from_iter(self.workloads.iter().flat_map(|workload| workload.hosts.names()));
        let is_client =
            |host: &str| clients.iter().any(|client| matches(client.split('/').next().unwrap_or_default(), host));
        let outlines = self.deployment.outlines();
        let has_mounts = |name: &String| outlines.iter().any(|own| own.name == *name && own.shares_mounts);

        let mut groups = self.groups_of_servers();
        groups.retain(|(name, hosts)| {
            !has_mounts(name) && hosts.iter().all(|host| !self.is_master(host) && !is_client(host))
        });
        groups
    }

    /// What a failure of this name can hit. Each is one row of the table.
    pub(crate) fn parts_hit_by(&self, failure: &str) -> Vec<String> {
        match failure {
            WORKER_LOSS if self.workers().is_empty() => vec!["workers".into()],
            WORKER_LOSS => self.workers().into_iter().map(|(name, _)| name).collect(),
            FUSE_CRASH => vec![DAEMON.into()],
            ALL_POWER_LOST => vec!["machines".into()],
            VOLUME_RESTORED => vec!["masters".into()],
            _ => vec![LEADER.into()],
        }
    }

    /// The error says why it cannot have that failure.
    pub(crate) fn steps_on_file_system(&self, failure: &UsualFailure) -> Result<Vec<Value>, String> {
        let power_loss = |target: Value| json!({"power_loss": {"target": target, "restart_after": DOWN_FOR}});
        let servers = || self.groups_of_servers().into_iter().flat_map(|(_, hosts)| hosts);

        let step = match &*failure.name {
            POD_DELETED | DRAIN | TAINT if !self.is_on_kubernetes() => return Err("it needs `manifests`".into()),
            LEADER_KILLED | FUSE_CRASH => json!({"kill": {"target": failure.of, "restart_after": "1s"}}),
            POD_DELETED => json!({"delete_pod": LEADER}),
            POWER_LOSS => power_loss(json!(LEADER)),
            DRAIN => json!({"drain": {"target": LEADER, "for": DOWN_FOR}}),
            TAINT => json!({"taint": {"target": LEADER, "for": DOWN_FOR}}),
            WORKER_LOSS => {
                let group = self.workers().into_iter().find(|(name, _)| *name == failure.of);
                power_loss(json!(
                    group
                        .and_then(|(_, hosts)| hosts.into_iter().next())
                        .ok_or("it has only masters, clients and mounts")?
                ))
            }
            ALL_POWER_LOST if self.is_on_kubernetes() => {
                power_loss((1..=self.nodes.unwrap_or(NODES)).map(|number| format!("node-{number}")).collect())
            }
            ALL_POWER_LOST => power_loss(servers().collect()),
            VOLUME_RESTORED => {
                let masters = Vec::from_iter(servers().filter(|host| self.is_master(host)));
                if masters.is_empty() || masters.iter().any(|host| host.contains('*')) {
                    return Err("it needs masters whose names last, such as those of a StatefulSet".into());
                }
                json!({"restore_volumes": {"target": masters, "for": "20s"}})
            }
            _ => return Err("there is no such failure".into()),
        };
        Ok(vec![json!({"wait": WARM_UP}), step])
    }
}
