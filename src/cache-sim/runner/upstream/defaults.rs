//! What Fluid 1.0.8 sets for Alluxio unless the user does. The source is its `pkg/ddc/alluxio/transform*.go`.

use serde_json::Value;
use stormglass_kube::fluid::api::VolumeType;

use super::settings::Jvm;
use crate::scenario::Scenario;

pub const LIBFUSE_VERSION: &str = "fuse.jnifuse.libfuse.version";

/// Without the prefix `alluxio.`.
const ALWAYS: &[(&str, &str)] = &[
    ("fuse.cached.paths.max", "1000000"),
    ("fuse.debug.enabled", "false"),
    ("fuse.jnifuse.enabled", "true"),
    (LIBFUSE_VERSION, "3"),
    ("fuse.logging.threshold", "1000ms"),
    ("fuse.user.group.translation.enabled", "true"),
    ("job.master.finished.job.retention.time", "30sec"),
    ("job.worker.threadpool.size", "32"),
    ("master.journal.log.size.bytes.max", "500MB"),
    ("master.metadata.sync.concurrency.level", "128"),
    ("master.metadata.sync.executor.pool.size", "128"),
    ("master.metadata.sync.ufs.prefetch.pool.size", "128"),
    ("master.metastore", "ROCKS"),
    ("master.metastore.inode.cache.max.size", "10000000"),
    ("master.rpc.executor.core.pool.size", "128"),
    ("master.rpc.executor.max.pool.size", "1024"),
    ("master.security.impersonation.root.groups", "*"),
    ("master.security.impersonation.root.users", "*"),
    ("security.authorization.permission.enabled", "false"),
    ("security.stale.channel.purge.interval", "365d"),
    ("underfs.object.store.breadcrumbs.enabled", "false"),
    ("user.block.avoid.eviction.policy.reserved.size.bytes", "2GB"),
    ("user.block.master.client.pool.gc.threshold", "10min"),
    ("user.block.master.client.threads", "1024"),
    ("user.block.size.bytes.default", "16MB"),
    ("user.block.worker.client.pool.min", "512"),
    ("user.block.write.location.policy.class", "alluxio.client.block.policy.LocalFirstAvoidEvictionPolicy"),
    ("user.client.cache.enabled", "false"),
    ("user.file.create.ttl.action", "FREE"),
    ("user.file.master.client.threads", "1024"),
    ("user.file.passive.cache.enabled", "false"),
    ("user.file.readtype.default", "CACHE"),
    ("user.file.replication.max", "1"),
    ("user.local.reader.chunk.size.bytes", "32MB"),
    ("user.logging.threshold", "1000ms"),
    ("user.metadata.cache.enabled", "true"),
    ("user.metadata.cache.expiration.time", "10min"),
    ("user.metadata.cache.max.size", "6000000"),
    ("user.metrics.collection.enabled", "true"),
    ("user.streaming.reader.chunk.size.bytes", "32MB"),
    ("user.ufs.block.read.location.policy", "alluxio.client.block.policy.LocalFirstPolicy"),
    ("user.update.file.accesstime.disabled", "true"),
    ("user.worker.list.refresh.interval", "2min"),
    ("worker.allocator.class", "alluxio.worker.block.allocator.MaxFreeAllocator"),
    ("worker.block.master.client.pool.size", "1024"),
    ("worker.network.reader.buffer.size", "32MB"),
];

/// These replace the others if every mount is a web location.
const FOR_THE_WEB: [(&str, &str); 5] = [
    ("user.block.size.bytes.default", "256MB"),
    ("user.local.reader.chunk.size.bytes", "256MB"),
    ("user.streaming.data.timeout", "300sec"),
    ("user.streaming.reader.chunk.size.bytes", "256MB"),
    ("worker.network.reader.buffer.size", "256MB"),
];

fn has_only_web_mounts(scenario: &Scenario) -> bool {
    scenario.dataset.spec.mounts.iter().all(|mount| mount.mount_point.starts_with("http"))
}

/// Whether Fluid mounts the dataset read-only.
pub fn is_read_only(scenario: &Scenario) -> bool {
    let fluid = scenario.spec.kubernetes.as_ref().map(|kubernetes| kubernetes.fluid).unwrap_or_default();
    match &scenario.dataset.spec.access_modes[..] {
        [] => fluid.profile().access_mode == "ReadOnlyMany",
        modes => modes.iter().any(|mode| mode == "ReadOnlyMany"),
    }
}

/// Whether a FUSE pod sees the blocks of its node's worker.
pub fn has_short_circuit(scenario: &Scenario) -> bool {
    scenario.runtime.tieredstore().levels.iter().all(|level| level.volume_type == VolumeType::HostPath)
}

/// A later one overrides an earlier one.
pub fn properties(scenario: &Scenario) -> Vec<(&'static str, &'static str)> {
    let mut all = ALWAYS.to_vec();
    all.push(("master.journal.type", if scenario.runtime.masters() == 1 { "UFS" } else { "EMBEDDED" }));

    if has_only_web_mounts(scenario) {
        all.extend(FOR_THE_WEB);
    }
    if !has_short_circuit(scenario) {
        all.push(("user.short.circuit.enabled", "false"));
    }
    let directories: usize = scenario.runtime.tieredstore().levels.iter().map(|level| level.dirs().len()).sum();
    if is_read_only(scenario) && directories == 1 {
        all.push(("user.direct.memory.io.enabled", "true"));
    }
    all
}

/// The heap and the collector of a JVM that has no `jvmOptions` of its own.
pub const fn heap(jvm: Jvm) -> Option<&'static str> {
    match jvm {
        Jvm::Master => Some("-Xmx16G"),
        Jvm::Worker => Some("-Xmx12G"),
        Jvm::Fuse => Some("-Xmx16G -Xms16G -XX:+UseG1GC"),
        _ => None,
    }
}

/// The options of the FUSE mount. `args` are those of the runtime's `fuse`.
pub fn mount_options(scenario: &Scenario, args: &Value, has_libfuse_2: bool) -> String {
    let mut args = args.as_array().into_iter().flatten().filter_map(Value::as_str);
    let mut options = match args.find_map(|arg| arg.strip_prefix("--fuse-opts=")) {
        Some(own) => own.to_owned(),
        None => {
            let usual = match (is_read_only(scenario), has_libfuse_2) {
                (true, true) => "kernel_cache,ro,max_read=131072,attr_timeout=7200,entry_timeout=7200,nonempty",
                (true, false) => "kernel_cache,ro,attr_timeout=7200,entry_timeout=7200",
                (false, true) => "kernel_cache,rw,max_read=131072",
                (false, false) => "kernel_cache,rw",
            };
            let read_ahead = if has_only_web_mounts(scenario) { ",max_readahead=0" } else { "" };
            format!("{usual}{read_ahead}")
        }
    };

    if !options.contains("allow_") {
        options += ",allow_other";
    }
    options
}
