//! CSI node plugins that run as pods. A kubelet finds each through the registry of plugins, and calls it over gRPC on
//! its Unix socket.
//!
//! | module | job |
//! |---|---|
//! | this one | the registration, and the node's CSINode |
//! | `driver` | the calls that stage and publish a volume |
//! | `mount_points` | the directories of a volume, and their `vol_data.json` |
//! | `socket` | one call |

mod driver;
mod mount_points;
mod socket;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_kernel::file_mode;
use stormglass_kernel::linux::Kernel;
use stormglass_kube::csi::driver::CsiError;
use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::rt::backend::Files;
use stormglass_lab::rt::time::{sleep, timeout};
use stormglass_lab::world::disk::{Disks, FileId};

use self::driver::Driver;
use self::socket::{malformed, refusal};
use crate::grpc::Message;
use crate::node::Node;
use crate::node_files::PLUGIN_REGISTRY;
use crate::plane::Plane;

/// Between two looks at the registry, as `loopSleepDuration` of the kubelet's plugin manager.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A registrar that hangs must not hold up the other plugins of its node.
const INFO_WITHIN: Duration = Duration::from_secs(1);

/// The plugins of one node.
pub struct Plugins {
    node: Node,
    host: HostId,
    plane: Plane,
    /// None on a platform without guests, where no plugin runs.
    kernel: Option<Rc<Kernel>>,
    disks: Rc<Disks>,
    /// By target path: the handle of the volume that is published there. A power loss can take `vol_data.json`, but not this.
    published: RefCell<BTreeMap<String, String>>,
}

/// A socket in the registry, and when it was made. A registrar that starts again makes a new socket at the same path.
type Entry = (FileId, Duration);

/// While it lives, the kubelet calls the plugin.
struct Registration {
    node: Node,
    name: String,
    entry: Entry,
    /// As the CSINode lists the plugin.
    listed: Value,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.node.base.drivers.unregister(&self.name);
    }
}

impl Plugins {
    pub fn new(sim: &Sim, plane: Plane, node: Node) -> Rc<Self> {
        let (host, _) = sim.machine(&node.base.name);
        let kernel = Kernel::of(sim).ok();
        Rc::new(Self { node, host, plane, kernel, disks: sim.lab().disks.clone(), published: RefCell::default() })
    }

    /// Keeps the kubelet's plugins up to date, for as long as that kubelet runs.
    pub async fn watch(self: Rc<Self>) -> Infallible {
        // Most nodes never have a plugin.
        let mut changes = self.node.base.changes();
        while !self.node.shows_to_a_container(PLUGIN_REGISTRY) {
            let _node_lives = changes.changed().await;
        }

        let mut registered = BTreeMap::<String, Registration>::new();
        let mut announced = Vec::new();
        loop {
            let sockets = self.sockets();
            registered.retain(|path, known| sockets.get(path) == Some(&known.entry));

            for (path, entry) in sockets {
                // A plugin that does not answer yet is asked again at the next look.
                if !registered.contains_key(&path)
                    && let Ok(registration) = self.register(&path, entry).await
                {
                    registered.insert(path, registration);
                }
            }

            let listed = Vec::from_iter(registered.values().map(|known| known.listed.clone()));
            if listed != announced && self.announce(&listed).await.is_ok() {
                announced = listed;
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// By path.
    fn sockets(&self) -> BTreeMap<String, Entry> {
        let mut sockets = BTreeMap::new();

        for (name, _) in self.disks.read_dir(self.host, PLUGIN_REGISTRY).result.unwrap_or_default() {
            let path = format!("{PLUGIN_REGISTRY}/{name}");
            let Ok(id) = self.disks.find(self.host, &path) else { continue };

            let attributes = self.disks.status(id).ok().and_then(|status| status.attributes);
            if let Some(own) = attributes.filter(|own| own.mode & file_mode::TYPE == file_mode::SOCKET) {
                sockets.insert(path, (id, own.modified));
            }
        }
        sockets
    }

    async fn register(self: &Rc<Self>, path: &str, entry: Entry) -> Result<Registration, CsiError> {
        let request = Message::default();
        let info = timeout(INFO_WITHIN, self.call(path, "pluginregistration.Registration/GetInfo", &request)).await;
        let info = info.map_err(|_| refusal("DeadlineExceeded", "context deadline exceeded"))??;
        if info.text(1) != "CSIPlugin" {
            return Err(refusal("Unimplemented", "only CSI plugins are registered"));
        }
        let name = info.text(2);
        let endpoint = Some(info.text(3)).filter(|endpoint| !endpoint.is_empty()).unwrap_or_else(|| path.into());

        let node_info = self.call(&endpoint, "csi.v1.Node/NodeGetInfo", &Message::default()).await?;
        let topology = self.label_node(&node_info).await?;
        let mut listed = json!({"name": name, "nodeID": node_info.text(1), "topologyKeys": topology});
        if node_info.number(2) > 0 {
            listed["allocatable"] = json!({"count": node_info.number(2)});
        }

        let is_registered = Message::default().with_number(1, 1);
        self.call(path, "pluginregistration.Registration/NotifyRegistrationStatus", &is_registered).await?;

        self.node.base.drivers.register(Arc::new(Driver::new(self.clone(), name.clone(), endpoint)));
        Ok(Registration { node: self.node.clone(), name, entry, listed })
    }

    /// Gives the node the labels of a plugin's topology, and returns their keys.
    async fn label_node(&self, node_info: &Message) -> Result<Vec<String>, CsiError> {
        let mut keys = Vec::new();

        for topology in node_info.messages(3).map_err(malformed)? {
            for segment in topology.messages(1).map_err(malformed)? {
                let label = format!("{}={}", segment.text(1), segment.text(2));
                let words = ["label", "node", &self.node.base.name, &label, "--overwrite"].map(String::from);

                self.plane.kubectl(words.into(), "").await.map_err(|why| refusal("Internal", why))?;
                keys.push(segment.text(1));
            }
        }
        Ok(keys)
    }

    /// Writes the node's CSINode, from which provisioners and attachers learn of its plugins.
    async fn announce(&self, drivers: &[Value]) -> Result<String, String> {
        let object = json!({
            "apiVersion": "storage.k8s.io/v1",
            "kind": "CSINode",
            "metadata": {"name": self.node.base.name},
            "spec": {"drivers": drivers},
        });
        self.plane.kubectl(["apply", "-f", "csinode.json"].map(String::from).into(), &object.to_string()).await
    }
}
