//! The properties and options of each JVM: Fluid's defaults, the user's own over them, and the few that a run must change.
//!
//! Each change is a row of [`Differences`], which the report shows.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use stormglass_cache::ufs::redact;
use stormglass_cache::wire::WriteType;

use super::parts::Parts;
use super::{config, defaults, stores};
use crate::base::SimTime;
use crate::deployment::kubernetes::is_set_by_chart;
use crate::outcome::{Screen, Table};
use crate::scenario::kubernetes::FluidVersion;
use crate::scenario::{Scenario, Span};

pub const PREFIX: &str = "alluxio.";
pub const WRITE_TYPE: &str = "user.file.writetype.default";
const METADATA_CACHE: &str = "user.metadata.cache.enabled";
const NOT_SET: &str = "not set";

/// A property whose name ends with one of these words holds an address or a path.
const PLACES: &str = "address addresses configuration dir directory dirs endpoint file folder home host hostname keyfile path point port \
                      script tmpdir ufs uri url";
/// These options of a JVM name a program, a file or a port.
const FOREIGN_OPTIONS: &str =
    "-agent -javaagent -Xrun -Xbootclasspath -Xloggc -XX:On -XX:Flags -XX:VMOptionsFile -XX:StartFlight";
/// These properties of Java would move its logs, or its connections.
const FOREIGN_PROPERTIES: &str = "com.sun.management. java.net.prefer log4j http. https. socksProxy";

/// These stay off.
const BUCKET_LIMITS: [(&str, &str); 2] = [
    ("alluxio.underfs.s3.secure.http.enabled", "the simulated bucket has no TLS"),
    ("alluxio.underfs.s3.list.objects.v1", "the simulated bucket has ListObjectsV2 only"),
];

const DIRECT_MEMORY: &str = "-XX:MaxDirectMemorySize=32g";
const SMALL_HEAP: &str = "-Xmx768m";
const SERIAL_COLLECTOR: &str = "-XX:+UseSerialGC";
/// They make each run cheaper.
///
/// Netty's task queue spins while another thread is adding a task. Interpreted, that loop counts its turns, and so needs a cut. With
/// `-Xbatch` it soon waits for the compiler instead, and the other thread can run.
pub const QUICK_START: [&str; 4] =
    ["-XX:TieredStopAtLevel=1", "-Xbatch", "-XX:-UsePerfData", "-XX:-BytecodeVerificationRemote"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Jvm {
    Master,
    Worker,
    Fuse,
    JobMaster,
    JobWorker,
    /// `Client.java`. It takes the settings of the FUSE daemon, which is a client too.
    Client,
}

impl Jvm {
    /// Its field in the runtime's spec.
    const fn field(self) -> &'static str {
        match self {
            Self::Master => "master",
            Self::Worker => "worker",
            Self::Fuse | Self::Client => "fuse",
            Self::JobMaster => "jobMaster",
            Self::JobWorker => "jobWorker",
        }
    }
}

/// Where a run differs from the user's cluster.
#[derive(Default)]
pub struct Differences(BTreeSet<[String; 4]>);

impl Differences {
    pub const TITLE: &str = "differences from your cluster";

    pub fn of(scenario: &Scenario, parts: Parts) -> Self {
        let mut all = Self::default();
        for jvm in parts.jvms() {
            Settings::of(scenario, parts, jvm, &mut all);
        }
        stores::buckets(scenario, parts, &mut all);

        all.add("jvmOptions", NOT_SET, &QUICK_START.join(" "), "it saves CPU time");
        if !parts.pods {
            all.add("tieredstore", "its levels", "one directory with their quota", "a host has one disk");
        }
        if let Some(kubernetes) = scenario.spec.kubernetes.as_ref().filter(|own| own.fluid != FluidVersion::V10) {
            let own = format!("those of {}", kubernetes.fluid.profile().version);
            all.add("Fluid's default properties", &own, "those of v1.0.8", "they are made for Alluxio 2.9");
        }
        all
    }

    /// The values must hold no secret.
    pub fn add(&mut self, setting: &str, on_the_cluster: &str, here: &str, why: &str) {
        self.0.insert([setting, on_the_cluster, here, why].map(String::from));
    }

    /// Whether a property of the user's is passed on. If not, it is listed.
    pub fn passes(&mut self, name: &str, value: &str) -> bool {
        if let Some((_, why)) = BUCKET_LIMITS.iter().find(|(own, _)| *own == name && value != "false") {
            self.add(name, value, "false", why);
            return false;
        }

        let last_word = name.rsplit('.').next().unwrap_or_default();
        let is_place = PLACES.split(' ').any(|word| word == last_word)
            || FOREIGN_PROPERTIES.split(' ').any(|start| name.starts_with(start))
            || name.starts_with("alluxio.worker.tieredstore.level") && !name.contains(".watermark.")
            || value.starts_with('/') && !name.ends_with("list") && !name.ends_with(".suffix")
            || value.contains("://");

        let shown = redact::option(name, value);
        let why = if shown != value && !name.starts_with("alluxio.security.authorization.") {
            "a credential"
        } else if is_place || value.contains(char::is_control) {
            "an address or a path"
        } else {
            return true;
        };
        self.add(without_value(name), &origin(&shown), "the harness's own, or none", why);
        false
    }

    /// For the page, which shows it until the first command.
    pub fn screen(&self) -> Screen {
        let line = |[setting, there, here, why]: &[String; 4]| format!("{setting}\n  {there} → {here} ({why})\n");
        Screen {
            name: Self::TITLE.into(),
            command: format!("# {}", Self::TITLE),
            host: "user".into(),
            at: SimTime::ZERO,
            took: std::time::Duration::ZERO,
            status: 0,
            text: self.0.iter().map(line).collect(),
        }
    }

    pub fn table(self) -> Table {
        let columns = ["SETTING", "ON YOUR CLUSTER", "IN THIS RUN", "WHY"].map(String::from).into();
        Table { title: Self::TITLE.into(), columns, rows: self.0.into_iter().map(Vec::from).collect() }
    }
}

/// A value up to the host of its first URL. A path or a query may hold a token.
pub fn origin(value: &str) -> String {
    let masked = redact::urls(value);
    let Some((scheme, rest)) = masked.split_once("://") else { return masked };

    match rest.split_once(['/', '?', '#', ';', ',', ' ']) {
        Some((host, _)) => format!("{scheme}://{host}/…"),
        None => masked,
    }
}

/// Whether the application may not write, by the claim's access mode or by the daemon's options.
pub fn has_read_only_mount(scenario: &Scenario) -> bool {
    let options = mount_options(scenario, &Written::of(scenario, Jvm::Fuse), &mut Differences::default());
    defaults::is_read_only(scenario) || options.split(',').any(|option| option == "ro")
}

/// The name of an option. Its value may be a secret.
fn without_value(option: &str) -> &str {
    let start = if option.starts_with("-XX:") { "-XX:".len() } else { 0 };
    &option[..option[start..].find([':', '=', ' ']).map_or(option.len(), |end| start + end)]
}

/// What the runtime's manifest sets for one JVM.
pub struct Written {
    /// By their full names, those in `jvmOptions` too.
    pub properties: BTreeMap<String, String>,
    options: Vec<String>,
    part: Value,
}

impl Written {
    pub fn of(scenario: &Scenario, jvm: Jvm) -> Self {
        let runtime =
            scenario.objects().into_iter().find(|object| object["kind"] == "AlluxioRuntime").unwrap_or_default();
        let spec = &runtime["spec"];
        let mut written = Self { properties: BTreeMap::new(), options: Vec::new(), part: spec[jvm.field()].clone() };

        // In the order of Fluid's chart. A JVM takes the last value.
        for part in [spec, &spec[jvm.field()]] {
            for (name, value) in
                part["properties"].as_object().into_iter().flatten().filter(|(_, value)| !value.is_null())
            {
                written.properties.insert(name.clone(), value.as_str().map_or_else(|| value.to_string(), String::from));
            }

            let items = part["jvmOptions"].as_array().into_iter().flatten().filter_map(Value::as_str);
            for word in items.flat_map(str::split_whitespace) {
                match word.strip_prefix("-D").map(|property| property.split_once('=').unwrap_or((property, ""))) {
                    Some((name, value)) => _ = written.properties.insert(name.into(), value.into()),
                    None => written.options.push(word.into()),
                }
            }
        }
        written
    }

    /// A property by its name without the prefix.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.properties.get(&format!("{PREFIX}{name}")).map(String::as_str)
    }

    pub fn has_libfuse_2(&self) -> bool {
        self.get(defaults::LIBFUSE_VERSION) == Some("2")
    }
}

/// What one JVM gets, besides the addresses and paths of its place.
pub struct Settings {
    /// By their full names.
    pub properties: BTreeMap<String, String>,
    pub options: Vec<String>,
    /// Empty unless it is the FUSE daemon.
    pub mount_options: String,
}

impl Settings {
    pub fn of(scenario: &Scenario, parts: Parts, jvm: Jvm, differences: &mut Differences) -> Self {
        let written = Written::of(scenario, jvm);
        let of_fluid = defaults::properties(scenario).into_iter();
        let mut properties =
            BTreeMap::from_iter(of_fluid.map(|(name, value)| (format!("{PREFIX}{name}"), value.to_owned())));

        for (name, value) in &written.properties {
            // A pod finds these in its environment, with the user's values.
            let is_in_the_pod = parts.pods && name.strip_prefix(PREFIX).is_some_and(is_set_by_chart);
            if !is_in_the_pod && differences.passes(name, value) {
                properties.insert(name.clone(), value.clone());
            }
        }

        for (name, (value, why)) in changes(scenario, jvm, &written, differences) {
            let name = format!("{PREFIX}{name}");
            let before = properties.insert(name.clone(), value.clone());
            if before.as_ref() != Some(&value) {
                differences.add(&name, before.as_deref().unwrap_or("Alluxio's default"), &value, why);
            }
        }

        let mount_options =
            if jvm == Jvm::Fuse { mount_options(scenario, &written, differences) } else { String::new() };
        Self { properties, options: options(jvm, &written, differences), mount_options }
    }
}

/// The properties that the harness sets, each with its value and its reason.
fn changes(
    scenario: &Scenario,
    jvm: Jvm,
    written: &Written,
    differences: &mut Differences,
) -> BTreeMap<&'static str, (String, &'static str)> {
    let mut all = BTreeMap::new();
    let mut set = |name, value: &str, why| _ = all.insert(name, (value.to_owned(), why));

    // Alluxio must not call home, nor look for a cloud's metadata service.
    set("master.update.check.enabled", "false", "no update check");
    set("user.metrics.collection.enabled", "false", "no telemetry");
    set("web.ui.enabled", "false", "its files are not installed");
    if jvm == Jvm::Fuse {
        set("fuse.update.check.enabled", "false", "no update check");
    }
    if jvm == Jvm::Client && written.get(METADATA_CACHE).is_none() {
        set(METADATA_CACHE, "false", "the Java client's reads ask a master");
    }

    if matches!(jvm, Jvm::Client | Jvm::Fuse) && written.get(WRITE_TYPE).is_none() {
        let why = match config::written_mount(scenario) {
            Some(_) => "the options of the mount, or the profile",
            None => "the workload's root is in no writable mount",
        };
        match config::write_type(scenario) {
            WriteType::MustCache => set(WRITE_TYPE, "MUST_CACHE", why),
            WriteType::CacheThrough => set(WRITE_TYPE, "CACHE_THROUGH", why),
            WriteType::Through => set(WRITE_TYPE, "THROUGH", why),
            WriteType::AsyncThrough => {}
        }
    }

    let known = parameters(scenario);
    for pointer in scenario.written_cache_parameters() {
        let mut own = known
            .iter()
            .filter(|(parameter, ..)| pointer.starts_with(parameter) || parameter.starts_with(&pointer))
            .peekable();
        if own.peek().is_none() {
            let value = json!(scenario.spec.parameters).pointer(&pointer).map(Value::to_string).unwrap_or_default();
            let name = format!("parameters{}", pointer.replace('/', "."));
            differences.add(&name, "-", value.trim_matches('"'), "without effect: it is a parameter of the model");
        }
        for (_, name, value) in own {
            set(name, value, "the scenario's `parameters`");
        }
    }
    all
}

/// The parameters that Alluxio has too: the JSON pointer of each, its property, and its value.
fn parameters(scenario: &Scenario) -> [(&'static str, &'static str, String); 16] {
    let set = &scenario.spec.parameters;
    let time = |span: Span| format!("{}ms", span.0.as_millis());
    [
        (
            "/raft/election_timeout/min",
            "master.embedded.journal.election.timeout.min",
            time(set.raft.election_timeout.min),
        ),
        (
            "/raft/election_timeout/max",
            "master.embedded.journal.election.timeout.max",
            time(set.raft.election_timeout.max),
        ),
        ("/raft/snapshot_every", "master.journal.checkpoint.period.entries", set.raft.snapshot_every.to_string()),
        ("/raft/segment_size", "master.journal.log.size.bytes.max", set.raft.segment_size.get().to_string()),
        ("/master/safe_mode", "master.worker.connect.wait.time", time(set.master.safe_mode)),
        ("/master/worker_timeout", "master.worker.timeout", time(set.master.worker_timeout)),
        (
            "/master/lost_worker_detection",
            "master.lost.worker.detection.interval",
            time(set.master.lost_worker_detection),
        ),
        ("/master/block_size", "user.block.size.bytes.default", set.master.block_size.get().to_string()),
        ("/worker/heartbeat", "worker.block.heartbeat.interval", time(set.worker.heartbeat)),
        ("/worker/connect_retry", "worker.master.connect.retry.timeout", time(set.worker.connect_retry)),
        ("/client/retry_base", "user.rpc.retry.base.sleep", time(set.client.retry_base)),
        ("/client/retry_max", "user.rpc.retry.max.sleep", time(set.client.retry_max)),
        ("/client/retry_budget", "user.rpc.retry.max.duration", time(set.client.retry_budget)),
        ("/client/request_timeout", "user.master.polling.timeout", time(set.client.request_timeout)),
        ("/client/attribute_cache", METADATA_CACHE, (!set.client.attribute_cache.0.is_zero()).to_string()),
        ("/client/attribute_cache", "user.metadata.cache.expiration.time", time(set.client.attribute_cache)),
    ]
}

/// The user's options come last, and so win.
fn options(jvm: Jvm, written: &Written, differences: &mut Differences) -> Vec<String> {
    let setting = format!("{}.jvmOptions", jvm.field());
    let mut own = Vec::new();
    for option in &written.options {
        let is_tuning =
            ["-X", "-verbose", "-server", "-ea", "-da", "-esa"].iter().any(|start| option.starts_with(start));
        let is_foreign = option.contains('/') || FOREIGN_OPTIONS.split(' ').any(|start| option.starts_with(start));
        if is_tuning && !is_foreign || option.starts_with("--add-") && option.contains('=') {
            own.push(option.clone());
        } else {
            let shown = if option.starts_with('-') { without_value(option) } else { "an argument" };
            differences.add(&setting, shown, "left out", "it may name a file, a program or a port");
        }
    }

    let mut added = Vec::new();
    if !own.iter().any(|option| option.starts_with("-Xm") || option.contains("RAM") || option.contains("HeapSize")) {
        added.push(SMALL_HEAP);
        // Direct memory would otherwise be limited to the small heap.
        if !own.iter().any(|option| option.contains("MaxDirectMemorySize")) {
            added.push(DIRECT_MEMORY);
        }
    }
    if !own.iter().any(|option| option.starts_with("-XX:+Use") && option.ends_with("GC")) {
        added.push(SERIAL_COLLECTOR);
    }
    if !added.is_empty() {
        let heap = own.iter().map(String::as_str).filter(|option| option.starts_with("-Xm"));
        let of_fluid = defaults::heap(jvm).filter(|_| written.part["jvmOptions"][0].is_null());
        differences.add(
            &setting,
            of_fluid.unwrap_or("the JVM's choice"),
            &Vec::from_iter(heap.chain(added.clone())).join(" "),
            "it saves memory",
        );
    }

    if own.iter().any(|option| option.starts_with("-XX:")) {
        const LENIENT: &str = "-XX:+IgnoreUnrecognizedVMOptions";
        differences.add(&setting, NOT_SET, LENIENT, "JDK 11 lacks some options of JDK 8");
        added.push(LENIENT);
    }
    QUICK_START.into_iter().chain(added).map(String::from).chain(own).collect()
}

/// Later releases take properties of Alluxio among them, so those are checked like any others.
fn mount_options(scenario: &Scenario, written: &Written, differences: &mut Differences) -> String {
    let all = defaults::mount_options(scenario, &written.part["args"], written.has_libfuse_2());
    for argument in written.part["args"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        if argument != "fuse" && !argument.starts_with("--fuse-opts=") {
            let shown = if argument.starts_with('-') { without_value(argument) } else { "an argument" };
            differences.add("fuse.args", shown, "left out", "only `--fuse-opts` is passed on");
        }
    }

    let mut kept = Vec::new();
    for option in all.split(',') {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        if name.contains("update.check") || name.contains("metrics.collection") {
            differences.add(name, value, "false", "no update check, and no telemetry");
        } else if differences.passes(name, value) {
            kept.push(option);
        }
    }
    kept.join(",")
}
