//! The events at which storms inject faults: those that runs of the built-in storms produce.
//!
//! `.ci/measure/triggers` makes the table from a corpus. Each line has a kind of cluster, a role, the percentage of runs with the event, and its pattern.

use stormglass_kube::fluid::flavor::Flavor;

use super::Scene;
use crate::base::Stream;
use crate::scenario::Scenario;
use crate::scenario::{Fault, Role, Targets};

const TABLE: &str = include_str!("triggers.tsv");

struct Row {
    cluster: &'static str,
    role: &'static str,
    percent: u64,
    says: &'static str,
}

fn rows() -> impl Iterator<Item = Row> {
    TABLE.lines().filter_map(|line| {
        let mut fields = line.split('\t');
        Some(Row {
            cluster: fields.next()?,
            role: fields.next()?,
            percent: fields.next()?.parse().ok()?,
            says: fields.next()?,
        })
    })
}

impl Row {
    /// `disk`, `log`, `op` or `boot`.
    fn source(&self) -> &'static str {
        self.says.split(' ').next().unwrap_or_default()
    }
}

/// Whether the table has this line for a log or a disk of our own cache.
pub(super) fn is_of_own_programs(says: &str) -> bool {
    rows().any(|row| row.says == says && ["disk", "log"].contains(&row.source()))
}

/// Parts of the events that cannot occur in this scenario. The table has those of all built-in storms.
pub(super) fn impossible(scenario: &Scenario) -> Vec<&'static str> {
    let (spec, flavor, name) = (&scenario.spec, scenario.runtime.flavor(), &scenario.dataset.metadata.name);
    let has = |text: &str| scenario.files.values().any(|file| file.contains(text));
    let (load, mix) = (&spec.workload, &spec.workload.mix);
    let does = |weight: u32| load.clients > 0 && weight > 0;
    let needs: [(bool, &[&str]); 13] = [
        (flavor == Flavor::Jindo, &["jindo", "/config"]),
        (flavor == Flavor::Alluxio, &["/alluxio"]),
        (flavor == Flavor::GooseFs, &["/goosefs"]),
        (name == "hbase", &["/hbase"]),
        (name == "demo", &["/demo"]),
        (
            spec.kubernetes.as_ref().is_some_and(|spec| !spec.storage_classes.is_empty()),
            &["csi", "globalmount", "plugins/kubernetes.io"],
        ),
        (has("kind: DataBackup"), &["/backups", "p*tool"]),
        (has("name: nginx"), &["nginx", "rootfs", "/containers", "p*exec"]),
        (
            scenario.runtime.masters() > 1,
            &[
                "Leader vote",
                "HeartbeatWorker",
                "ReplicationCore",
                "caught up",
                "empty journal",
                "handing over",
                "update progress",
                "requesting vote",
            ],
        ),
        (load.has_clients(), &["op *", "p*client"]),
        (load.writes(), &["begins: complete", "begins: create", "begins: delete", "begins: mkdir"]),
        (does(mix.rename), &["begins: rename", "ends: Invalid"]),
        (does(mix.list), &["begins: list"]),
    ];
    needs.into_iter().filter(|(possible, _)| !possible).flat_map(|(_, parts)| parts).copied().collect()
}

/// An event for a fault, and the hosts to watch: mostly its targets, or else all.
pub(super) fn draw(
    fault: &Fault,
    scene: &Scene,
    impossible: &[&str],
    rng: &mut Stream,
) -> Option<(&'static str, Option<Targets>)> {
    let cluster = match (scene.on_kubernetes(), scene.shares_journal()) {
        (true, _) => "kubernetes",
        (false, true) => "shared-journal",
        (false, false) => "raft",
    };
    // The trace has a pod's events under its node.
    let of_trace = |role| if scene.on_kubernetes() && role != Role::Control { Role::Node } else { role };
    let role = scene.role(fault.target()).filter(|_| rng.ratio(3, 4)).map(|role| of_trace(role).as_str());
    let fitting: Vec<Row> = rows()
        .filter(|row| row.cluster == cluster && role.is_none_or(|role| role == row.role))
        .filter(|row| !impossible.iter().any(|part| row.says.contains(part)))
        .collect();
    let mut sources: Vec<&str> = fitting.iter().map(Row::source).collect();
    sources.sort_unstable();
    sources.dedup();
    // A power loss matters most while writes are not synced.
    let unsynced = matches!(fault, Fault::PowerLoss(_)) && sources.contains(&"disk") && rng.ratio(1, 2);
    let source = if unsynced { "disk" } else { *rng.pick(&sources)? };
    let row = rng.weighted(fitting.iter().filter(|row| row.source() == source), |row| row.percent)?;
    Some((row.says, role.map(|_| fault.target().clone())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_the_table_is_a_row() {
        let known =
            |row: &Row| Role::ALL.iter().any(|role| role.as_str() == row.role) && (1..=100).contains(&row.percent);
        assert_eq!(rows().filter(known).count(), TABLE.lines().count());
    }
}
