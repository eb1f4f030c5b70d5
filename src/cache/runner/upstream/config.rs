//! The properties, files and command of each JVM, from the scenario and its manifests.

use std::collections::BTreeMap;

use super::Installation;
use crate::base::{self, SimTime};
use crate::cache::deployment::cluster::quota;
use crate::cache::oracle::history::Content;
use crate::cache::oracle::model::within;
use crate::cache::oracle::observation::UfsVersion;
use crate::cache::scenario::mounts::is_writable;
use crate::cache::scenario::{PlannedHost, Role, Scenario, Span};
use crate::cache::workload::programs::Program;
use crate::kube::fluid::api::MediumType;
use crate::stack::wire::WriteType;
use crate::world::engine::EngineKind;

/// Where the clients' JVM listens, on its loopback.
pub const CLIENT_PORT: u16 = 19_000;
/// Live processes share one address, so each member has ports of its own: for RPC, the web and the journal.
const FIRST_PORT: usize = 20_000;

const LOG4J: &str = "\
rootLogger.level=info
rootLogger.appenderRef.out.ref=out
appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%p %c{1}: %m%n%ex{2}
";

/// The files that every JVM finds in one directory.
pub const SHARED_FILES: [(&str, &str); 2] =
    [("Client.java", include_str!("Client.java")), ("log4j2.properties", LOG4J)];

/// Properties, without the prefix `alluxio.`.
pub type Properties = Vec<(&'static str, String)>;

/// What the commands of all JVMs have in common.
pub struct Commands {
    /// `java` and its options.
    words: Vec<String>,
    properties: Properties,
    /// The directory with the [`SHARED_FILES`].
    shared: String,
}

/// How clients write below the workload's root.
pub fn write_type(scenario: &Scenario) -> WriteType {
    let mounts = scenario.dataset.spec.mounts.iter().filter(|mount| is_writable(mount));
    let mut mounts = mounts.filter(|mount| within(&scenario.spec.workload.root, &mount.path()));
    mounts.next().map_or(WriteType::MustCache, |mount| scenario.options_of(mount).write_type())
}

/// Whether a worker keeps its blocks in memory.
pub fn blocks_in_memory(scenario: &Scenario) -> bool {
    scenario.runtime.tieredstore().levels.iter().any(|level| level.mediumtype == MediumType::Mem)
}

/// The files of the under-stores, by their paths in the namespace, each with its length.
pub fn stored(scenario: &Scenario) -> Vec<(UfsVersion, u64)> {
    let mut all = Vec::new();
    for mount in &scenario.dataset.spec.mounts {
        let point = format!("{}/", mount.mount_point.trim_end_matches('/'));
        for store in &scenario.spec.under_stores {
            for file in &store.files {
                let Some(rest) = format!("{}{}", store.url, file.path).strip_prefix(&point).map(str::to_owned) else {
                    continue;
                };
                let path = format!("{}/{rest}", mount.path().trim_end_matches('/'));
                let content = Content { key: path.clone(), version: 1 };
                all.push((UfsVersion { path, content, from: SimTime::ZERO }, file.size.get()));
            }
        }
    }
    all
}

pub fn bytes(content: &Content, offset: u64, length: u64) -> Vec<u8> {
    base::Content::of(&content.key, content.version).bytes(offset, length as usize)
}

/// The scenario's parameters, which already have what the manifests set.
fn parameters(scenario: &Scenario) -> [(&'static str, String); 15] {
    let (set, time) = (&scenario.spec.parameters, |span: Span| format!("{}ms", span.0.as_millis()));
    [
        ("master.embedded.journal.election.timeout.min", time(set.raft.election_timeout.min)),
        ("master.embedded.journal.election.timeout.max", time(set.raft.election_timeout.max)),
        ("master.journal.checkpoint.period.entries", set.raft.snapshot_every.to_string()),
        ("master.journal.log.size.bytes.max", set.raft.segment_size.get().to_string()),
        ("master.worker.connect.wait.time", time(set.master.safe_mode)),
        ("master.worker.timeout", time(set.master.worker_timeout)),
        ("master.lost.worker.detection.interval", time(set.master.lost_worker_detection)),
        ("worker.block.heartbeat.interval", time(set.worker.heartbeat)),
        ("worker.master.connect.retry.timeout", time(set.worker.connect_retry)),
        ("user.block.size.bytes.default", set.master.block_size.get().to_string()),
        ("user.rpc.retry.base.sleep", time(set.client.retry_base)),
        ("user.rpc.retry.max.sleep", time(set.client.retry_max)),
        ("user.rpc.retry.max.duration", time(set.client.retry_budget)),
        ("user.master.polling.timeout", time(set.client.request_timeout)),
        ("user.metadata.cache.enabled", (!set.client.attribute_cache.0.is_zero()).to_string()),
    ]
}

impl Commands {
    /// `store` is the one under-store, which holds the files of all mounts.
    pub fn new(scenario: &Scenario, installation: &Installation, shared: String, store: String) -> Self {
        let write_type = match write_type(scenario) {
            WriteType::MustCache => "MUST_CACHE",
            WriteType::CacheThrough => "CACHE_THROUGH",
            WriteType::Through => "THROUGH",
            WriteType::AsyncThrough => "ASYNC_THROUGH",
        };
        let expiry = scenario.spec.parameters.client.attribute_cache.0;
        let mut properties = Vec::from(parameters(scenario));
        properties.extend([
            // Alluxio must not call home, nor look for a cloud's metadata service.
            ("master.update.check.enabled", "false".into()),
            ("user.metrics.collection.enabled", "false".into()),
            ("web.ui.enabled", "false".into()),
            ("conf.dir", shared.clone()),
            ("site.conf.dir", shared.clone()),
            ("security.authorization.permission.enabled", "false".into()),
            ("security.group.mapping.class", "alluxio.security.group.provider.IdentityUserGroupsMapping".into()),
            ("master.metastore", "HEAP".into()),
            ("master.mount.table.root.ufs", store),
            // A tier called MEM would have to be a mounted ramdisk.
            ("worker.tieredstore.level0.alias", "SSD".into()),
            ("user.file.writetype.default", write_type.into()),
            ("user.short.circuit.enabled", "false".into()),
            ("user.update.file.accesstime.disabled", "true".into()),
            ("user.metadata.cache.expiration.time", format!("{}ms", expiry.as_millis())),
        ]);
        // An archive of classes is valid only for a class path that begins with the jars.
        let jars = installation.jars.iter().map(|jar| jar.display().to_string());
        let class_path = Vec::from_iter(jars.chain([shared.clone()])).join(":");
        // The -XX options make each start cheaper.
        let options = "-Xmx768m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -XX:-BytecodeVerificationRemote \
                       -Djava.net.preferIPv4Stack=true -Dfile.encoding=UTF-8 -Dlog4j2.disable.jmx=true -cp";
        let mut words = vec![installation.jdk.join("bin/java").display().to_string()];
        words.extend(options.split(' ').map(String::from).chain([class_path]));
        Self { words, properties, shared }
    }

    /// Adds an option of the JVM.
    pub fn with(mut self, option: Option<String>) -> Self {
        self.words.extend(option);
        self
    }

    /// The command of a master, of a worker, or of the clients' JVM. It writes to `scratch` what is neither a journal nor a block.
    pub fn of(&self, role: Role, scratch: &str, own: Properties) -> Vec<String> {
        let main = match role {
            Role::Master => vec!["alluxio.master.AlluxioMaster".into()],
            Role::Worker => vec!["alluxio.worker.AlluxioWorker".into()],
            _ => vec![format!("{}/{}", self.shared, SHARED_FILES[0].0), CLIENT_PORT.to_string()],
        };
        let mut all =
            BTreeMap::from_iter(own.into_iter().chain(self.properties.clone()).chain([("home", scratch.into())]));
        // A list of one address is not enough for a worker.
        let first =
            all.get("master.rpc.addresses").and_then(|all| all.split(':').next()).unwrap_or_default().to_owned();
        all.entry("master.hostname").or_insert(first);
        let set = all.iter().map(|(name, value)| format!("-Dalluxio.{name}={value}"));
        self.words.iter().cloned().chain([format!("-Djava.io.tmpdir={scratch}")]).chain(set).chain(main).collect()
    }
}

/// Where the cluster is, for a member that is a host. `data` is the directory of its journal or its blocks.
pub fn on_host(scenario: &Scenario, member: usize, data: &str) -> Properties {
    let hosts = scenario.hosts();
    let PlannedHost { name, role, .. } = &hosts[member];
    let port = |member: usize, more: usize| (FIRST_PORT + 10 * member + more).to_string();
    let masters = |more| {
        let masters = hosts.iter().enumerate().filter(|(_, host)| host.role == Role::Master);
        Vec::from_iter(masters.map(|(member, host)| format!("{}:{}", host.name, port(member, more)))).join(",")
    };
    let master = if *role == Role::Master { member } else { 0 };
    let mut set = vec![
        ("master.hostname", hosts[master].name.clone()),
        ("master.rpc.port", port(master, 0)),
        ("master.rpc.addresses", masters(0)),
        // As Fluid chooses it.
        ("master.journal.type", if scenario.runtime.masters() == 1 { "UFS" } else { "EMBEDDED" }.into()),
    ];
    match role {
        Role::Master => set.extend([
            ("master.web.port", port(member, 1)),
            ("master.embedded.journal.port", port(member, 2)),
            ("master.embedded.journal.addresses", masters(2)),
            ("master.journal.folder", data.into()),
        ]),
        Role::Worker => set.extend([
            ("worker.hostname", name.clone()),
            ("worker.rpc.port", port(member, 0)),
            ("worker.web.port", port(member, 1)),
            ("worker.tieredstore.level0.dirs.path", data.into()),
            ("worker.tieredstore.level0.dirs.quota", quota(scenario).to_string()),
        ]),
        _ => set.push(("user.hostname", name.clone())),
    }
    set
}

/// What a reader of the report should know: what is real, and what of the scenario is left out.
pub fn notes(scenario: &Scenario, installation: &Installation, engine: EngineKind) -> Vec<String> {
    let spec = &scenario.spec;
    let others = spec.workload.all().any(|program| !matches!(program, Program::Mix | Program::Reads | Program::Writes));
    let notes = [
        (true, &*format!("real Alluxio {} ran: masters, workers and the Java client", installation.version)),
        (true, "one shared directory stands for the under-stores"),
        (!spec.links.is_empty(), "`links` to the under-stores and to the clients are left out"),
        (
            spec.kubernetes.is_none() || engine == EngineKind::Live,
            "without the simulated Kubernetes, no `links` and no parameters of clocks and disks act",
        ),
        (engine == EngineKind::Live, "a live run cannot be replayed, and a power loss in it loses no unsynced data"),
        (others, "clients run `mix` in place of programs other than `reads` and `writes`"),
        (
            write_type(scenario) == WriteType::AsyncThrough,
            "the job service does not run, so no ASYNC_THROUGH file is uploaded",
        ),
        (
            spec.kubernetes.is_some() && engine == EngineKind::Live,
            "Kubernetes does not run: each pod is a host, on which a process that ends starts again",
        ),
        (
            spec.kubernetes.is_some() && engine != EngineKind::Live,
            "Kubernetes and Fluid are our models; the clients run outside of the cluster",
        ),
    ]
    .map(|(applies, note)| applies.then(|| note.to_owned()));
    notes.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cache::scenario::load;

    #[test]
    fn no_jvm_calls_home_or_gets_a_key() {
        let read = |path: &str| {
            let scenario = include_str!("../../../../scenarios/alluxio-leader-crash.yaml");
            let manifests = include_str!("../../../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml");
            let own = "kind: AlluxioRuntime\nmetadata:\n  name: demo\nspec:\n";
            assert!(manifests.contains(own));
            let manifests = manifests.replace(own, &format!("{own}  properties: {{aws.secretKey: hush}}\n"));
            Ok(if path.contains("manifests") { manifests.into_bytes() } else { scenario.into() })
        };
        let scenario = load("scenarios/alluxio-leader-crash.yaml", &read).unwrap();
        let installation =
            Installation { version: "2.9.0".into(), jars: Vec::new(), jdk: "/jdk".into(), archive: None };
        let commands = Commands::new(&scenario, &installation, "/a".into(), "/b".into());
        for (member, host) in scenario.hosts().iter().enumerate() {
            let mut own = on_host(&scenario, member, "/c");
            own.push(("master.update.check.enabled", "true".into()));
            let line = commands.of(host.role, "/d", own).join(" ");
            assert!(line.contains("update.check.enabled=false") && line.contains("collection.enabled=false"), "{line}");
            assert!(!line.contains("hush"), "{line}");
        }
    }
}
