//! The files and the command of each JVM.

use std::collections::BTreeMap;

use stormglass_cache::wire::WriteType;
use stormglass_kube::fluid::api::{MediumType, Mount};

use super::Installation;
use super::parts::Parts;
use super::settings::{Differences, Jvm, PREFIX, QUICK_START, Settings, WRITE_TYPE, Written};
use super::stores;
use crate::deployment::cluster::quota;
use crate::oracle::model::within;
use crate::scenario::mounts::is_writable;
use crate::scenario::{PlannedHost, Role, Scenario};

/// Where the clients' JVM and the application listen, each on its loopback.
pub const CLIENT_PORT: u16 = 19_000;
/// Live processes share one address, so each member has ports of its own: for RPC, the web and the journal.
const FIRST_PORT: usize = 20_000;
/// The usual ports of the job master lie among those that Fluid hands out.
const JOB_PORTS: [(&str, u16); 3] =
    [("job.master.rpc.port", 27_001), ("job.master.web.port", 27_002), ("job.master.embedded.journal.port", 27_003)];

/// The FUSE daemon also logs the end of each `RELEASE`, which `closes` follows.
const LOG4J: &str = "\
rootLogger.level=info
rootLogger.appenderRef.out.ref=out
appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%p %c{1}: %m%n%notEmpty{%ex{1}%n}%notEmpty{Caused by: %rEx{1}%n}
appender.out.layout.alwaysWriteExceptions=false
logger.fuse.name=alluxio.fuse.AlluxioJniFuseFileSystem
logger.fuse.level=debug
logger.fuse.filter.calls.type=RegexFilter
logger.fuse.filter.calls.regex=(?s)Enter: .*|Exit [^:]*: Fuse.(?!Release).*|.*: path does not exist or is invalid
logger.fuse.filter.calls.onMatch=DENY
logger.fuse.filter.calls.onMismatch=NEUTRAL
";

/// The files that every JVM finds in one directory.
pub const SHARED_FILES: [(&str, &str); 3] = [
    ("Client.java", include_str!("Client.java")),
    ("Application.java", include_str!("Application.java")),
    ("log4j2.properties", LOG4J),
];

/// Properties, without the prefix `alluxio.`.
pub type Properties = Vec<(String, String)>;

/// The writable mount that holds the workload's root.
pub fn written_mount(scenario: &Scenario) -> Option<&Mount> {
    let root = &scenario.spec.workload.root;
    scenario.dataset.spec.mounts.iter().find(|mount| is_writable(mount) && within(root, &mount.path()))
}

/// How clients write below the workload's root.
pub fn write_type(scenario: &Scenario) -> WriteType {
    let of_mount =
        || written_mount(scenario).map_or(WriteType::MustCache, |mount| scenario.options_of(mount).write_type());
    Written::of(scenario, Jvm::Fuse).get(WRITE_TYPE).and_then(WriteType::of).unwrap_or_else(of_mount)
}

/// Whether a worker keeps its blocks in memory.
pub fn blocks_in_memory(scenario: &Scenario) -> bool {
    scenario.runtime.tieredstore().levels.iter().any(|level| level.mediumtype == MediumType::Mem)
}

/// Makes the commands of the JVMs.
pub struct Commands {
    scenario: Scenario,
    parts: Parts,
    java: String,
    /// The options and the properties that all have.
    options: Vec<String>,
    properties: BTreeMap<String, String>,
    /// The directory with the [`SHARED_FILES`].
    shared: String,
}

impl Commands {
    /// `store` is the directory that holds the files of all mounts without a bucket.
    pub fn new(scenario: &Scenario, parts: Parts, installation: &Installation, shared: String, store: String) -> Self {
        let mut properties = BTreeMap::new();
        let mut set = |name: &str, value: String| _ = properties.insert(format!("{PREFIX}{name}"), value);
        set("conf.dir", shared.clone());
        set("site.conf.dir", shared.clone());
        set("master.mount.table.root.ufs", store);
        for (name, port) in JOB_PORTS {
            set(name, port.to_string());
        }

        // Fluid makes a mount at `/` the root under-store.
        if let Some(root) =
            stores::buckets(scenario, parts, &mut Differences::default()).into_iter().find(|own| own.path == "/")
        {
            set("master.mount.table.root.ufs", root.url);
            properties.extend(root.options);
        }

        // An archive of classes is valid only for a class path that begins with the jars.
        let jars = installation.jars.iter().map(|jar| jar.display().to_string());
        let class_path = Vec::from_iter(jars.chain([shared.clone()])).join(":");
        let options = [
            "-Djava.net.preferIPv4Stack=true",
            "-Dfile.encoding=UTF-8",
            "-Dlog4j2.disable.jmx=true",
            // gRPC would print a stack trace for each name that does not resolve.
            "-Djava.util.logging.SimpleFormatter.format=%4$s: %5$.150s%n",
            "-cp",
            &class_path,
        ];

        let java = installation.jdk.join("bin/java").display().to_string();
        Self { scenario: scenario.clone(), parts, java, options: options.map(String::from).into(), properties, shared }
    }

    /// Adds an option of the JVM.
    pub fn with(mut self, option: Option<String>) -> Self {
        self.options.extend(option);
        self
    }

    /// The command of a JVM with its `own` addresses and paths. It writes to `scratch` what is neither a journal nor a block.
    pub fn of(&self, jvm: Jvm, scratch: &str, own: Properties) -> Vec<String> {
        let settings = Settings::of(&self.scenario, self.parts, jvm, &mut Differences::default());

        let mut own = BTreeMap::from_iter(own);
        // A list of one address is not enough for a worker.
        let first =
            own.get("master.rpc.addresses").and_then(|all| all.split(':').next()).unwrap_or_default().to_owned();
        own.entry("master.hostname".into()).or_insert(first);
        own.extend(["home", "tmp.dirs"].map(|name| (name.into(), scratch.into())));

        let mut properties = self.properties.clone();
        properties.insert("java.io.tmpdir".into(), scratch.into());
        properties.extend(own.into_iter().map(|(name, value)| (format!("{PREFIX}{name}"), value)));
        properties.extend(settings.properties);

        let mut words = [vec![self.java.clone()], settings.options, self.options.clone()].concat();
        words.extend(properties.iter().map(|(name, value)| format!("-D{name}={value}")));
        words.extend(match jvm {
            Jvm::Master => vec!["alluxio.master.AlluxioMaster".into()],
            Jvm::Worker => vec!["alluxio.worker.AlluxioWorker".into()],
            Jvm::JobMaster => vec!["alluxio.master.AlluxioJobMaster".into()],
            Jvm::JobWorker => vec!["alluxio.worker.AlluxioJobWorker".into()],
            Jvm::Fuse => vec!["alluxio.fuse.AlluxioFuse".into(), "-o".into(), settings.mount_options],
            Jvm::Client => vec![format!("{}/Client.java", self.shared), CLIENT_PORT.to_string()],
        });
        words
    }

    /// The command of the application, which finds the dataset at `mount`.
    pub fn application(&self, mount: &str) -> Vec<String> {
        let mut words = vec![self.java.clone()];
        words.extend(QUICK_START.into_iter().chain(["-Xmx768m", "-XX:+UseSerialGC"]).map(String::from));
        words.extend(self.options.clone());
        words.extend([format!("{}/Application.java", self.shared), CLIENT_PORT.to_string(), mount.into()]);
        words
    }
}

/// The JVM of a member that is a host.
pub const fn jvm_of(role: Role) -> Jvm {
    match role {
        Role::Master => Jvm::Master,
        Role::Worker => Jvm::Worker,
        _ => Jvm::Client,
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
            ("worker.tieredstore.level0.alias", "SSD".into()),
            ("worker.tieredstore.level0.dirs.path", data.into()),
            ("worker.tieredstore.level0.dirs.quota", quota(scenario).to_string()),
        ]),
        _ => set.push(("user.hostname", name.clone())),
    }
    set.into_iter().map(|(name, value)| (name.into(), value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::scenario::load::parse_for;

    const ON_PODS: Parts = Parts { pods: true, mount: true, jobs: true, buckets: true };

    /// Three masters on a bucket, with more fields in the runtime's spec and more keys in the scenario.
    fn scenario(runtime: &str, keys: &str) -> Scenario {
        let manifests = include_str!("../../../../scenarios/manifests/alluxio/cache-on-a-bucket.yaml");
        let store = "{url: 's3://demo/set/', endpoint: store.example.org, files: [{path: a, size: 9}]}";
        let text = format!(
            "name: own\nabout: A.\nnodes: [a, b, c]\nkubernetes: {{}}\nmanifests: [m.yaml]\nunder_stores: [{store}]\nsteps: [wait: 1s]\n{keys}"
        );
        let read = |_: &str| Ok(format!("{manifests}{runtime}").into_bytes());
        parse_for("own.yaml", text, &read, Some("/alluxio")).unwrap_or_else(|error| panic!("{error}"))
    }

    fn command(scenario: &Scenario, jvm: Jvm) -> String {
        let installation =
            Installation { version: "2.9.0".into(), jars: Vec::new(), jdk: "/jdk".into(), archive: None };
        Commands::new(scenario, ON_PODS, &installation, "/a".into(), "/b".into()).of(jvm, "/c", Vec::new()).join(" ")
    }

    fn differences(scenario: &Scenario) -> String {
        Vec::from_iter(Differences::of(scenario, ON_PODS).table().rows.iter().map(|row| row.join(" | "))).join("\n")
    }

    #[test]
    fn the_users_settings_reach_their_jvm_over_fluids_defaults() {
        let runtime = "
  properties: {alluxio.user.streaming.writer.close.timeout: 1min, alluxio.master.metastore: HEAP}
  worker: {jvmOptions: ['-Xmx2g -XX:+UseG1GC', -Dalluxio.worker.network.keepalive.timeout=7s]}
  fuse: {args: [fuse, '--fuse-opts=direct_io']}";
        let scenario = scenario(runtime, "");
        let [master, worker, fuse] = [Jvm::Master, Jvm::Worker, Jvm::Fuse].map(|jvm| command(&scenario, jvm));

        for (line, has, lacks) in [
            (&master, "metastore=HEAP", "keepalive"),
            (&master, "journal.log.size.bytes.max=500MB", "checkpoint.period"),
            (&worker, "-Xmx2g -XX:+UseG1GC", "SerialGC"),
            (&worker, "keepalive.timeout=7s", "768m"),
            (&fuse, "close.timeout=1min", "election"),
            (&fuse, "-o direct_io,allow_other", "kernel_cache"),
        ] {
            assert!(line.contains(has) && !line.contains(lacks), "{has}, {lacks}: {line}");
        }
        assert_eq!(scenario.notes, [""; 0], "nothing of it is without effect");
    }

    #[test]
    fn no_jvm_calls_home_or_gets_a_secret_and_the_report_names_each_difference() {
        let runtime = "
  properties: {aws.secretKey: hush, alluxio.master.update.check.enabled: 'true', alluxio.logs.dir: /var/log, hook: 'https://a/hush'}
  jvmOptions: ['-javaagent:agent.jar=hush', -Dalluxio.user.metrics.collection.enabled=true, -Dstore.password=hush hush]";
        let scenario = scenario(runtime, "");

        for jvm in ON_PODS.jvms().into_iter().chain([Jvm::Client]) {
            let line = command(&scenario, jvm);
            assert!(line.contains("update.check.enabled=false") && line.contains("collection.enabled=false"), "{line}");
            assert!(!line.contains("hush") && !line.contains("/var/log"), "{line}");
        }

        let listed = differences(&scenario);
        for row in
            ["aws.secretKey", "update.check.enabled | true | false", "logs.dir | /var/log", "-javaagent | left out"]
        {
            assert!(listed.contains(row), "{row}: {listed}");
        }
        assert!(!listed.contains("hush") && !listed.contains("example-key"), "{listed}");
    }

    #[test]
    fn a_storms_plan_has_the_written_parameters_and_no_drawn_ones() {
        let storm = scenario("", "parameters: {raft: {snapshot_every: 200}}\nstorm: {}");
        for seed in 0..4 {
            let plan = crate::storm::plan(&storm, Seed(seed)).unwrap().unwrap();
            assert_eq!(plan.written_cache_parameters(), ["/raft/snapshot_every"]);
            assert!(command(&plan, Jvm::Master).contains("period.entries=200 "));
            assert!(differences(&plan).contains("period.entries | Alluxio's default | 200"));
        }
    }
}
