//! The table of all kinds of step: first the faults of the injector, and then the kinds with a variant of `Detail`.
//!
//! Storms draw the kinds in this order, so a move of a row changes the runs of seeds.

use super::{
    CacheOnly, Class, Drawn, InCache, Needs, OnDisk, OnLink, OnProcess, Properties, StepKind, Targets, Weight,
};

const FOR: Option<&str> = Some("for");

const ONLY_BLOCKS_ROT: &str = "the cache's oracles know only damage to cached blocks; use `bit_rot`";
const ONLY_A_MODEL: &str = "the cache runs on the model of the control plane; use `api_fails`";

#[rustfmt::skip]
pub(super) static TABLE: &[StepKind] = &[
    StepKind::of_injector(
        "clock_jump",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "connect_fails",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::FailsConnections,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "degrade",
        Properties {
            forms: &["slow_link", "lossy_link"], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Degrades,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "disk_error",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 2 },
            process: OnProcess::Nothing, disk: OnDisk::FailsCalls, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "disk_full",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 2 },
            process: OnProcess::Nothing, disk: OnDisk::Fills, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "disk_read_only",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::MakesReadOnly, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "disk_stall",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 3 },
            process: OnProcess::Nothing, disk: OnDisk::Stalls, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "dns",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "freeze",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 3 },
            process: OnProcess::Pauses, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "hold",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Holds,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "kill",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 12, with_peers: 5 },
            process: OnProcess::Kills, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "partition",
        Properties {
            forms: &["partition_one_way", "isolate"],
            class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 5 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Cuts,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "power_loss",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 12, with_peers: 5 },
            process: OnProcess::CutsPower, disk: OnDisk::DropsUnsynced, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "reset_connections",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::FailsConnections,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    ),
    StepKind::of_injector(
        "terminate",
        Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 2 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    ),
    StepKind {
        name: "kill_at_disk_call", needs: Needs::Hosts, targets: Targets::Host, lasts: FOR, drawn: Drawn::Never,
        effect: "a process must run", fault: None,
        properties: Properties {
            forms: &[], class: Class::Brings("kill"), weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Kills, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true,
            in_cache: InCache::Respelled("Kill a process after so many calls of its disk: {target, calls, only, for}."),
        },
    },
    StepKind {
        name: "power_loss_at_disk_call", needs: Needs::Hosts, targets: Targets::Host, lasts: FOR, drawn: Drawn::Never,
        effect: "a process must run", fault: None,
        properties: Properties {
            forms: &[], class: Class::Brings("power_loss"), weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::CutsPower, disk: OnDisk::DropsUnsynced, link: OnLink::Nothing,
            deposes_leader: true,
            in_cache: InCache::Respelled(
                "Cut a host's power after so many calls of its disk: {target, calls, only, for}.",
            ),
        },
    },
    StepKind {
        name: "clock_step", needs: Needs::Hosts, targets: Targets::Host, lasts: None, drawn: Drawn::OnRequest,
        effect: "a program must run on the host", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Condition,
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false,
            in_cache: InCache::Respelled("Step a host's wall clock for good: {target, seconds}."),
        },
    },
    StepKind {
        name: "slow_cpu", needs: Needs::Hosts, targets: Targets::Host, lasts: FOR, drawn: Drawn::ByDefault,
        effect: "a program on the host must make a system call", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Condition,
            process: OnProcess::Slows, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false,
            in_cache: InCache::Refused("the cache makes no system calls; use `freeze` or `disk_stall`"),
        },
    },
    StepKind {
        name: "snapshot_volumes", needs: Needs::Hosts, targets: Targets::Host, lasts: None, drawn: Drawn::Never,
        effect: "the target must have a volume", fault: None,
        properties: Properties {
            forms: &[], class: Class::Harmless, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::TakesSnapshot, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "restore_volumes", needs: Needs::Hosts, targets: Targets::Host, lasts: FOR, drawn: Drawn::OnRequest,
        effect: "the target must have a volume, and must have had power since the snapshot", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Restores, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "flip_bit", needs: Needs::Files, targets: Targets::Container, lasts: None, drawn: Drawn::OnRequest,
        effect: "a file must have content", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::DamagesFile, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Refused(ONLY_BLOCKS_ROT),
        },
    },
    StepKind {
        name: "truncate", needs: Needs::Files, targets: Targets::Container, lasts: None, drawn: Drawn::OnRequest,
        effect: "a file must have content", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::DamagesFile, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Refused(ONLY_BLOCKS_ROT),
        },
    },
    StepKind {
        name: "run", needs: Needs::Files, targets: Targets::Container, lasts: None, drawn: Drawn::Never,
        effect: "the command must start", fault: None,
        properties: Properties {
            forms: &[], class: Class::Harmless, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "admin", needs: Needs::Files, targets: Targets::Host, lasts: None, drawn: Drawn::Never,
        effect: "the command must start", fault: None,
        properties: Properties {
            forms: &[], class: Class::Harmless, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false,
            in_cache: InCache::Refused("the cache has no built-in workload of a database; use `run`"),
        },
    },
    StepKind {
        name: "upgrade_image", needs: Needs::Servers, targets: Targets::Host, lasts: FOR, drawn: Drawn::Never,
        effect: "the server must run from another image", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Refused("the cache has no images; use the scenario's `upgrade`"),
        },
    },
    StepKind {
        name: "new_address", needs: Needs::Servers, targets: Targets::Host, lasts: FOR, drawn: Drawn::OnRequest,
        effect: "a server must run, and must have no fixed address", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 4, with_peers: 8 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Refused("write `restart` with `new_address: true`"),
        },
    },
    StepKind {
        name: "silent_kill", needs: Needs::Servers, targets: Targets::Host, lasts: FOR, drawn: Drawn::OnRequest,
        effect: "a process must run", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 2 },
            process: OnProcess::Kills, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Refused("use `power_loss`"),
        },
    },
    StepKind {
        name: "service_fails", needs: Needs::Servers, targets: Targets::Host, lasts: FOR, drawn: Drawn::OnRequest,
        effect: "the server must answer another host; a status needs HTTP/1 without TLS", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 2, with_peers: 4 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::FailsConnections,
            deposes_leader: false, in_cache: InCache::Refused("use `store_fails`"),
        },
    },
    StepKind {
        name: "kubectl", needs: Needs::Cluster, targets: Targets::Nothing, lasts: None, drawn: Drawn::Never,
        effect: "the command must start", fault: None,
        properties: Properties {
            forms: &[], class: Class::Harmless, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Respelled("Run kubectl with these arguments."),
        },
    },
    StepKind {
        name: "delete_pod", needs: Needs::Cluster, targets: Targets::Pod, lasts: None, drawn: Drawn::ByDefault,
        effect: "the pod must be deleted", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "out_of_memory", needs: Needs::Files, targets: Targets::Host, lasts: None, drawn: Drawn::OnRequest,
        effect: "a process must run", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::KillsOne, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "rolling_update", needs: Needs::Cluster, targets: Targets::Set, lasts: None, drawn: Drawn::ByDefault,
        effect: "a pod must be replaced", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false,
            in_cache: InCache::Respelled("Restart the pods of a set, such as statefulset/hbase-worker."),
        },
    },
    StepKind {
        name: "drain", needs: Needs::Cluster, targets: Targets::Node, lasts: FOR, drawn: Drawn::ByDefault,
        effect: "a pod must be evicted", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "taint", needs: Needs::Cluster, targets: Targets::Node, lasts: FOR, drawn: Drawn::ByDefault,
        effect: "a pod must be evicted, or a new pod kept off the node", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 3 },
            process: OnProcess::StopsInOrder, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: true, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "api_fails", needs: Needs::Cluster, targets: Targets::ApiClient, lasts: FOR, drawn: Drawn::ByDefault,
        effect: "a request must be affected", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 5, with_peers: 5 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
    StepKind {
        name: "api_lags", needs: Needs::ControlPlane, targets: Targets::ApiClient, lasts: FOR, drawn: Drawn::ByDefault,
        effect: "the pod must read from the cache, or an event of a watch must be held", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 5, with_peers: 5 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Refused(ONLY_A_MODEL),
        },
    },
    StepKind {
        name: "watch_stall", needs: Needs::ControlPlane, targets: Targets::ApiClient, lasts: FOR,
        drawn: Drawn::ByDefault,
        effect: "an event of a watch must be held", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 5, with_peers: 5 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Refused(ONLY_A_MODEL),
        },
    },
    StepKind {
        name: "attach_fails", needs: Needs::Cluster, targets: Targets::Nodes, lasts: FOR, drawn: Drawn::Never,
        effect: "a disk must be attached or detached meanwhile", fault: None,
        properties: Properties {
            forms: &[], class: Class::Fault, weight: Weight::Share { alone: 1, with_peers: 1 },
            process: OnProcess::Nothing, disk: OnDisk::Nothing, link: OnLink::Nothing,
            deposes_leader: false, in_cache: InCache::Yes,
        },
    },
];

/// The steps that only the cache has.
pub const CACHE_ONLY: [CacheOnly; 4] = [
    CacheOnly {
        name: "store_fails",
        is_instant: false,
        refusal: "it needs a simulated under-store; aim `partition` or `kill` at the host of your store",
    },
    CacheOnly {
        name: "overwrite",
        is_instant: true,
        refusal: "it needs a simulated under-store; change the file with `run`",
    },
    CacheOnly { name: "bit_rot", is_instant: true, refusal: "it needs the cache's blocks; use `flip_bit`" },
    CacheOnly { name: "expect", is_instant: true, refusal: "it needs the cache's state; use `checks`" },
];
