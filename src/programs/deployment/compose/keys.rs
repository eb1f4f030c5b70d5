//! Each key of the Compose Specification acts, has no effect, or is refused. No key is dropped in silence.

use std::collections::BTreeSet;
use std::path::Path;

use crate::deployment::idle_keys::IdleKeys;
use crate::deployment::yaml::Node;

/// The keys of one kind of mapping, with spaces between them.
pub struct Keys {
    acting: &'static str,
    idle: &'static str,
    /// Each with what to do instead.
    refused: &'static [(&'static str, &'static str)],
}

const fn keys(acting: &'static str, idle: &'static str) -> Keys {
    Keys { acting, idle, refused: &[] }
}

const REMOVE: &str = "remove it with `!reset` in a second compose file";

pub const PROJECT: Keys = keys("configs include name networks secrets services volumes", "models version");
pub const SERVICE: Keys = Keys {
    acting: "cap_add cap_drop command configs container_name cpu_period cpu_quota cpus depends_on deploy dns_opt dns_search \
        domainname entrypoint env_file environment expose extends extra_hosts group_add healthcheck hostname image init links \
        mem_limit network_mode networks pids_limit ports privileged profiles read_only restart scale secrets security_opt shm_size \
        stdin_open stop_signal sysctls tmpfs tty ulimits user volumes volumes_from working_dir",
    idle: "annotations attach blkio_config build cgroup cgroup_parent cpu_count cpu_percent cpu_rt_period cpu_rt_runtime \
        cpu_shares cpuset credential_spec develop device_cgroup_rules devices dns external_links ipc isolation label_file labels \
        logging mac_address mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj pid platform pull_policy \
        pull_refresh_after runtime stop_grace_period storage_opt userns_mode uts",
    refused: &[
        ("gpus", REMOVE),
        ("models", REMOVE),
        ("post_start", "run its command in the scenario's `setup`"),
        ("pre_start", "run its command in a service that this one depends on"),
        ("pre_stop", REMOVE),
        ("provider", "give the service an image"),
        ("use_api_socket", REMOVE),
    ],
};
pub const DEPLOY: Keys =
    keys("replicas resources restart_policy", "endpoint_mode labels mode placement rollback_config update_config");
pub const RESOURCES: Keys = keys("limits", "reservations");
pub const LIMITS: Keys = keys("cpus memory pids", "");
pub const RESTART_POLICY: Keys = keys("condition max_attempts", "delay window");
pub const HEALTHCHECK: Keys = keys("disable interval retries start_interval start_period test timeout", "");
pub const DEPENDENCY: Keys = keys("condition required", "restart");
pub const ENV_FILE: Keys = keys("format path required", "");
pub const ATTACHMENT: Keys = keys(
    "aliases ipv4_address",
    "driver_opts gw_priority interface_name ipv6_address link_local_ips mac_address priority",
);
pub const NETWORK: Keys =
    keys("name", "attachable driver driver_opts enable_ipv4 enable_ipv6 external internal ipam labels");
pub const VOLUME: Keys = keys("driver_opts name", "driver external labels");
pub const MOUNT: Keys = keys("read_only source target tmpfs type volume", "bind consistency image");
pub const MOUNT_TMPFS: Keys = keys("mode size", "");
pub const MOUNT_VOLUME: Keys =
    Keys { refused: &[("subpath", "mount a volume of its own")], ..keys("nocopy", "labels") };
pub const FILE: Keys = keys("content environment file", "driver driver_opts external labels name template_driver");
pub const FILE_MOUNT: Keys = keys("gid mode source target uid", "");

#[derive(Default)]
pub struct Idle {
    pub keys: IdleKeys,
    /// All that cannot run, so that a user can change it in one go.
    pub refusals: BTreeSet<String>,
}

impl Idle {
    /// Notes each key that has no effect, or is unknown or refused. Fails if the node is no mapping.
    pub fn check(&mut self, mapping: &Node, keys: &Keys) -> Result<(), String> {
        for (key, value) in mapping.entries()? {
            let is_among = |all: &str| all.split_whitespace().any(|own| own == key);

            if let Some((_, advice)) = keys.refused.iter().find(|(own, _)| *own == key) {
                self.refusals.insert(value.error(format_args!("`{key}` is not simulated; {advice}")));
            } else if is_among(keys.idle) {
                self.add(key, value);
            } else if !is_among(keys.acting) && !key.starts_with("x-") {
                self.refusals.insert(value.error(format_args!(
                    "the Compose Specification has no key `{key}` here; check its spelling and indentation"
                )));
            }
        }
        Ok(())
    }

    /// Notes an error as a refusal, and goes on with the default.
    pub fn or_refuse<T: Default>(&mut self, result: Result<T, String>) -> T {
        result.unwrap_or_else(|why| {
            self.refusals.insert(why);
            T::default()
        })
    }

    pub fn add(&mut self, key: &str, at: &Node) {
        let name = at.file.path.file_name().unwrap_or_default();
        self.keys.add(Path::new(name), key, at.line);
    }
}
