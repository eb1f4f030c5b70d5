//! What the kubelet and the runtime make of a pod's spec for one container: its identity, its names and its limits.

use std::rc::Rc;

use serde_json::Value;
use stormglass_kernel::container::{Capabilities, Container as View, Identity, Names, Runtime};
use stormglass_kernel::settings::{Input, Settings};
use stormglass_kube::runtime::ContainerSpec;
use stormglass_lab::base::HostId;
use stormglass_lab::sim::Reporter;

use crate::network::{Directory, NAME_SERVER, OutsideNames};
use crate::plane::{list, text};

/// Each node has a subnet of this size for its pods.
const SUBNET_PREFIX: u8 = 24;

pub struct Context<'a> {
    pod: &'a Value,
    container: &'a Value,
    spec: &'a ContainerSpec,
}

fn id(value: &Value) -> Option<u32> {
    value.as_u64()?.try_into().ok()
}

fn texts(value: &Value) -> Vec<&str> {
    list(value).iter().map(text).collect()
}

/// The group that gets the volumes of a pod.
pub fn volume_group(pod: &Value) -> Option<u32> {
    id(&pod["spec"]["securityContext"]["fsGroup"])
}

pub fn is_on_host_network(pod: &Value) -> bool {
    pod["spec"]["hostNetwork"] == true
}

/// On the host network, the policy `ClusterFirst` means the resolver of the node, which knows no Service.
pub fn has_cluster_dns(pod: &Value) -> bool {
    !is_on_host_network(pod) || pod["spec"]["dnsPolicy"] == "ClusterFirstWithHostNet"
}

impl<'a> Context<'a> {
    pub fn new(pod: &'a Value, spec: &'a ContainerSpec) -> Self {
        let mut all = list(&pod["spec"]["initContainers"]).iter().chain(list(&pod["spec"]["containers"]));
        Self { pod, container: all.find(|own| own["name"] == *spec.name).unwrap_or(&Value::Null), spec }
    }

    /// A field of the container's `securityContext`, or else of the pod's.
    fn security(&self, key: &str) -> &'a Value {
        let own = &self.container["securityContext"][key];
        if own.is_null() { &self.pod["spec"]["securityContext"][key] } else { own }
    }

    fn identity(&self) -> Identity {
        let changed = self.security("capabilities");
        // containerd ignores a name that it does not know.
        let [added, dropped] = ["add", "drop"].map(|key| {
            let is_known = |name: &&str| Capabilities::adjusted(&[name], &[]).is_ok();
            Vec::from_iter(texts(&changed[key]).into_iter().filter(is_known))
        });
        let adjusted = Capabilities::adjusted(&added, &dropped).unwrap_or_default();
        let added_groups =
            list(self.security("supplementalGroups")).iter().filter_map(id).chain(volume_group(self.pod));

        Identity {
            user: id(self.security("runAsUser")).map(|user| user.to_string()),
            group: id(self.security("runAsGroup")),
            added_groups: added_groups.map(|group| group.to_string()).collect(),
            ignores_listed_groups: *self.security("supplementalGroupsPolicy") == "Strict",
            capabilities: if self.spec.privileged { Capabilities::ALL } else { adjusted },
            has_no_new_privileges: *self.security("allowPrivilegeEscalation") == false,
        }
    }

    /// # Errors
    /// Why the kubelet refuses the container.
    pub fn set_identity(&self, reporter: &Reporter, settings: &mut Settings) -> Result<(), String> {
        let name = &self.spec.name;
        self.identity().apply(settings).map_err(|why| format!("container `{name}`: {why}"))?;

        if *self.security("runAsNonRoot") == true && settings.user[0] == 0 && settings.image.is_some() {
            let why = format!("container `{name}` has `runAsNonRoot` and would run as root, which the kubelet refuses");
            if settings.strict_files {
                return Err(format!("{why}; give its image a `user`, or the container a `runAsUser`"));
            }
            reporter.warn(why);
        }
        Ok(())
    }

    /// Of its first process.
    pub fn input(&self) -> Input {
        Input::of(self.container["stdin"] == true, self.container["tty"] == true)
    }

    /// The name of a pod with a `subdomain`.
    pub fn full_name(&self, hostname: &str) -> Option<String> {
        let domain = self.pod["spec"]["subdomain"].as_str()?;
        Some(format!("{hostname}.{domain}.{}.svc.cluster.local", self.spec.pod.namespace))
    }

    fn resolver_options(&self) -> Vec<String> {
        let mut options = Vec::new();
        for option in list(&self.pod["spec"]["dnsConfig"]["options"]) {
            let value = option["value"].as_str().map(|value| format!(":{value}")).unwrap_or_default();
            options.push(format!("{}{value}", text(&option["name"])));
        }

        if !options.iter().any(|option| option.starts_with("ndots")) {
            options.insert(0, "ndots:5".into());
        }
        options
    }

    /// All that the container sees, apart from its root and its mounts. `network_host` is the node of a pod on the host
    /// network.
    pub fn view(&self, hostname: &str, directory: Rc<Directory>, network_host: Option<HostId>) -> View {
        let own = &self.pod["spec"];

        let mut search = Vec::new();
        let mut names: Rc<dyn Names> = Rc::new(OutsideNames(directory.clone()));
        if has_cluster_dns(self.pod) {
            search.push(format!("{}.svc.cluster.local", self.spec.pod.namespace));
            search.extend(["svc.cluster.local", "cluster.local"].map(String::from));
            names = directory;
        }
        search.extend(texts(&own["dnsConfig"]["searches"]).into_iter().map(String::from));

        let line = |alias: &Value| format!("{}\t{}\n", text(&alias["ip"]), texts(&alias["hostnames"]).join("\t"));
        let runtime = Runtime {
            is_docker: false,
            cpu_limit: self.spec.resources.cpu_milli_limit.filter(|limit| *limit > 0),
            process_limit: None,
            subnet_prefix: SUBNET_PREFIX,
            router: None,
            has_only_loopback: false,
            sysctls: std::collections::BTreeMap::new(),
            working_directory: self.spec.working_dir.clone(),
            network_host,
            name_server: NAME_SERVER,
            resolver_options: self.resolver_options(),
            names,
        };
        View {
            read_only: self.spec.read_only_root,
            aliases: Vec::from_iter(self.full_name(hostname)),
            extra_hosts: list(&own["hostAliases"]).iter().map(line).collect(),
            search,
            memory_limit: self.spec.resources.memory_limit,
            runtime: Some(runtime),
            ..View::default()
        }
    }
}
