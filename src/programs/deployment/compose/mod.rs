//! Compose files, by the Compose Specification.
//!
//! | module | job |
//! |---|---|
//! | `variables` | interpolation, and files of variables |
//! | `files` | one tree from several files, with `include` and `extends` |
//! | `keys` | which keys act, have no effect, or are refused |
//! | `project`, `service`, `mounts`, `network`, `ports`, `resources` | the containers of that tree |

mod files;
mod keys;
mod mounts;
mod network;
mod ports;
mod project;
mod resources;
mod service;
#[cfg(test)]
mod tests;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kernel::container::Identity;
use stormglass_kernel::settings::Input;

pub use self::project::load;
pub use self::service::signal_number;

/// The options of `docker compose`.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Options {
    /// Each overrides those before it.
    pub files: Vec<PathBuf>,
    /// The profiles to enable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub profiles: Vec<String>,
    /// The variables for interpolation. Default: `.env` beside the first file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub env_file: Option<PathBuf>,
}

/// One replica of a service. What is `None` comes from its image.
#[derive(Clone, Serialize, Deserialize)]
pub struct Container {
    pub host: String,
    pub service: String,
    /// The file and the line of its service.
    pub place: String,
    pub image: String,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// A variable without a value is removed from the image's.
    pub environment: BTreeMap<String, Option<String>>,
    pub identity: Identity,
    pub input: Input,
    pub limits: Limits,
    pub directory: Option<String>,
    pub network: Network,
    /// The TCP ports of `ports` and `expose`, within the container.
    pub ports: BTreeSet<u16>,
    /// By the port of the machine: that of the container.
    pub published: BTreeMap<u16, u16>,
    /// By target.
    pub mounts: BTreeMap<String, Mount>,
    /// The services whose volumes it mounts too.
    pub volumes_from: Vec<String>,
    /// By the path below `/proc/sys`.
    pub sysctls: BTreeMap<String, String>,
    /// By service.
    pub depends_on: BTreeMap<String, Condition>,
    pub healthcheck: Healthcheck,
    pub restart: Restart,
    pub stop_signal: Option<i32>,
    pub has_init: bool,
    pub is_read_only: bool,
}

impl Container {
    /// Whether its compose file leaves open that it only runs once.
    pub fn may_be_one_shot(&self) -> bool {
        self.ports.is_empty() && self.restart != Restart::Always
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Limits {
    pub memory: Option<u64>,
    /// Thousandths of a CPU.
    pub cpu: Option<u64>,
    pub processes: Option<u64>,
    /// The size of `/dev/shm`.
    pub shared_memory: Option<u64>,
    /// By resource: the soft and the hard limit of each process.
    pub of_processes: BTreeMap<u32, [u64; 2]>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Network {
    pub hostname: Option<String>,
    /// With its `domainname`.
    pub full_name: Option<String>,
    /// What Docker calls the container.
    pub container_name: String,
    /// What resolves to it on any of its networks.
    pub names: BTreeSet<String>,
    /// Those of the names that hold only on some networks, each with these networks.
    pub local_names: BTreeMap<String, BTreeSet<String>>,
    /// The service whose network it uses in place of its own.
    pub owner: Option<String>,
    pub address: Option<Ipv4Addr>,
    /// That of its fixed address.
    pub subnet: Option<Subnet>,
    pub networks: BTreeSet<String>,
    /// Lines of `/etc/hosts`.
    pub extra_hosts: String,
    pub search: Vec<String>,
    pub resolver_options: Vec<String>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Subnet {
    pub prefix: u8,
    pub gateway: Ipv4Addr,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Mount {
    pub source: Source,
    pub is_read_only: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Source {
    /// An anonymous volume has no name.
    Volume {
        name: Option<String>,
        copies_image: bool,
    },
    Bind(PathBuf),
    /// A bind mount of a device that the simulated machine has too, such as `/dev/null`.
    Device(String),
    Memory(Tmpfs),
    Text {
        content: String,
        mode: u32,
        owner: [u32; 2],
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tmpfs {
    /// The name of the volume, under which containers share it.
    pub name: Option<String>,
    pub size: Option<u64>,
    pub mode: Option<u32>,
    pub owner: [u32; 2],
    /// The option `exec` or `noexec`.
    pub runs_programs: Option<bool>,
}

impl Tmpfs {
    /// Docker adds `noexec` to the tmpfs of a container, but not to that of a named volume.
    pub fn is_noexec(&self) -> bool {
        !self.runs_programs.unwrap_or(self.name.is_some())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    Started,
    Healthy,
    Completed,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Healthcheck {
    /// It begins with `CMD`, `CMD-SHELL` or `NONE`.
    pub test: Option<Vec<String>>,
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub start_period: Option<Duration>,
    pub start_interval: Option<Duration>,
    pub retries: Option<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Restart {
    No,
    Always,
    /// At most so many times.
    OnFailure(Option<u32>),
}
