//! What a group of processes sees of its host: a root, mounts, names and process IDs. The processes of a plain host share the default.
//!
//! Compose services and pods are both built from this module, so a rule of the container runtimes stands here once.
//!
//! | module | job |
//! |---|---|
//! | `binds` | the bind mounts of directories, and their propagation |
//! | `identity` | the user, the groups and the capabilities of a container's processes |
//! | `volumes` | the disks that a runtime makes for a container |
//! | `contacts` | what has become of the connections and the lookups of programs |
//! | `peers` | whether a container has exited because a fault kept a peer from it |

mod binds;
pub(crate) mod contacts;
mod identity;
mod peers;
pub mod volumes;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::panic::RefUnwindSafe;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::SocketKey;
pub use stormglass_lab::rt::mounts::{FuseMount, Propagation};

use self::binds::OwnBinds;
pub use self::binds::{Bind, NodeBinds, Sharing};
pub use self::contacts::{Contact, Peer};
pub use self::identity::{Capabilities, Capability, Identity};
pub use self::peers::{ChildJudge, Outages};
use crate::Image;

#[derive(Default)]
pub struct Container {
    /// The host's directory that takes what is written outside of the mounts; empty for its `/`.
    pub root: String,
    pub read_only: bool,
    pub mounts: Vec<Mount>,
    /// The places of those mounts that have the option `noexec`.
    pub noexec_mounts: Vec<String>,
    /// None if it shares no mount with a node.
    pub propagation: Option<Rc<dyn Propagation>>,
    /// The same for the bind mounts of directories.
    pub node_binds: Option<Rc<dyn NodeBinds>>,
    /// More names of the host, for `/etc/hosts`.
    pub aliases: Vec<String>,
    /// More lines of `/etc/hosts`.
    pub extra_hosts: String,
    /// For `/etc/resolv.conf`.
    pub search: Vec<String>,
    /// None outside of a container runtime.
    pub runtime: Option<Runtime>,
    /// Bytes that a linked guest may allocate. An executable only sees the limit, in its cgroup.
    pub memory_limit: Option<u64>,
    /// Whether that limit has killed a process.
    pub out_of_memory: Cell<bool>,
    /// Only the container of a test command has one.
    pub gateway: Option<Rc<dyn Gateway>>,
    pub state: State,
}

impl RefUnwindSafe for Container {}

/// What a container runtime sets up beside the mounts.
pub struct Runtime {
    /// Scripts tell Docker by the file `/.dockerenv`.
    pub is_docker: bool,
    /// Thousandths of a CPU, as the cgroup shows them.
    pub cpu_limit: Option<u64>,
    pub process_limit: Option<u64>,
    /// The length of the prefix of its address on `eth0`.
    pub subnet_prefix: u8,
    /// Where its default route leads, if the deployment says so.
    pub router: Option<Ipv4Addr>,
    /// Whether it has no `eth0`.
    pub has_only_loopback: bool,
    /// What `/proc/sys` shows, by the path below it. Only those of `TCP_SYSCTLS` change what the kernel does.
    pub sysctls: BTreeMap<String, String>,
    /// The working directory that the deployment names. The runtime creates a missing one, so it belongs to root.
    pub working_directory: Option<String>,
    /// The host whose network it uses in place of its own.
    pub network_host: Option<HostId>,
    pub name_server: Ipv4Addr,
    /// For `/etc/resolv.conf`, such as `ndots:5`.
    pub resolver_options: Vec<String>,
    pub names: Rc<dyn Names>,
}

/// Stands between a container's TCP connections and the network.
pub trait Gateway {
    /// Where a connection to this port of `localhost` leads. None if it stays in the container.
    fn forward(&self, port: u16) -> Option<SocketAddr>;

    /// It is asked before each connection to another host. If it returns false, that connection is refused.
    fn lets_connect(&self) -> bool;

    /// It is asked before each `send` to another host. If it returns false, that call fails as after a reset.
    fn lets_send(&self, connection: SocketKey, bytes: &[u8]) -> bool;

    /// The same for the bytes that come from another host. It may change them.
    fn lets_receive(&self, connection: SocketKey, bytes: &mut [u8]) -> bool;
}

/// What the DNS server of a container runtime tells one container.
pub trait Names {
    /// Whether the container may learn this address of a name.
    fn shows(&self, _name: &str, _address: Ipv4Addr) -> bool {
        true
    }

    /// The name in the PTR record of an address.
    fn name_of(&self, _address: Ipv4Addr) -> Option<String> {
        None
    }

    /// The port and the target of each SRV record of a name.
    fn services(&self, _name: &str) -> Vec<(u16, String)> {
        Vec::new()
    }
}

/// What the kernel keeps.
#[derive(Default)]
pub struct State {
    /// Paths of the image that were deleted.
    pub(crate) removed: RefCell<BTreeSet<String>>,
    pub(crate) last_pid: Cell<u32>,
    pub(crate) fuse_mounts: crate::linux::MountList,
    binds: OwnBinds,
}

pub struct Mount {
    /// Without symbolic links.
    pub at: String,
    pub source: Source,
    pub read_only: bool,
}

pub enum Source {
    /// A directory of the host.
    Disk(String),
    /// A path in files that the kubelet provides, and may replace.
    Files(RefCell<Image>, String),
    /// A device of the simulated machine, by its path.
    Device(String),
}

/// How long a container must run to have recovered, if it ended by itself after `last_life`.
pub fn time_to_recover(last_life: Duration) -> Duration {
    Duration::from_secs(60).min(2 * last_life)
}

/// What is left of `path` below `directory`: nothing, or a text that begins with `/`.
pub fn below<'p>(directory: &str, path: &'p str) -> Option<&'p str> {
    path.strip_prefix(directory.trim_end_matches('/')).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Container {
    /// The innermost mount that holds a path, and the rest of the path.
    pub fn mount_of<'p>(&self, path: &'p str) -> Option<(&Mount, &'p str)> {
        self.mounts.iter().filter_map(|mount| Some((mount, below(&mount.at, path)?))).min_by_key(|(_, rest)| rest.len())
    }

    /// Whether a path is in a mount with `noexec`.
    pub(crate) fn forbids_programs_at(&self, path: &str) -> bool {
        self.mount_of(path).is_some_and(|(mount, _)| self.noexec_mounts.contains(&mount.at))
    }

    pub(crate) fn has_only_loopback(&self) -> bool {
        self.runtime.as_ref().is_some_and(|runtime| runtime.has_only_loopback)
    }

    /// The names in a directory that lead to mounts.
    pub fn names_in<'a>(&'a self, directory: &'a str) -> impl Iterator<Item = &'a str> {
        self.mounts.iter().filter_map(move |mount| below(directory, &mount.at)?.split('/').nth(1))
    }
}
