//! The lists of Fluid's kinds, with the fields of fluid-cloudnative/fluid v1.0.8 and later.
//!
//! A field that acts is one of its type in `kube::fluid::api`, which knows no other; the rest is named here only, and does
//! not get into the store.

use super::Rule::{Acts, ActsWith, Idle, In, JvmOptions, Only};
use super::kubernetes::OBJECT;
use super::{Fields, Rule};

pub(super) const KINDS: &[(&str, &Fields)] = &[
    ("Dataset", &[OBJECT, METADATA, ("spec", In(DATASET))]),
    ("AlluxioRuntime", &[OBJECT, METADATA, ("spec", In(ALLUXIO))]),
    ("GooseFSRuntime", &[OBJECT, METADATA, ("spec", In(ALLUXIO))]),
    ("JindoRuntime", &[OBJECT, METADATA, ("spec", In(JINDO))]),
    ("DataLoad", &[OBJECT, METADATA, ("spec", In(DATA_LOAD))]),
    ("DataBackup", &[OBJECT, METADATA, ("spec", In(DATA_BACKUP))]),
];

const METADATA: (&str, Rule) = ("metadata", In(&[("annotations", In(ANNOTATIONS)), ("*", Acts)]));

/// Fluid takes some settings from annotations.
const ANNOTATIONS: &Fields = &[("data.fluid.io/metadataList", ActsWith("symlink")), ("*fluid.io/*", Idle), ("*", Acts)];

/// What acts of a Dataset where no Kubernetes is simulated.
pub const DATASET_ALONE: &str = "mounts mountPoint name path readOnly options";
/// What acts of a runtime there.
pub const RUNTIME_ALONE: &str =
    "replicas tieredstore levels mediumtype path quota quotaList high low master worker fuse properties jvmOptions";

const DATASET: &Fields = &[
    ("accessModes dataRestoreLocation nodeAffinity placement sharedEncryptOptions sharedOptions tolerations", Acts),
    (
        "mounts",
        In(&[("encryptOptions name options path readOnly shared", Acts), ("mountPoint", Only(STORES, NO_STORE))]),
    ),
    ("owner", Idle),
];

const STORES: &str = "http://* https://* oss://* cosn://* s3://* pvc://* local://* file://*";
const NO_STORE: &str = "only web locations, buckets, pvc://, local:// and file:// are simulated, so JuiceFS and HDFS are not; JuiceFS runs as \
     real programs, as in Stormglass's examples/juicefs";

const ALLUXIO: &Fields = &[
    ("replicas volumes", Acts),
    ("master", In(&[("replicas", Acts), ASKS, NETWORK, ALLUXIO_OWN, JVM, ENV, PORTS, IMAGE])),
    ("worker", In(&[("replicas", Idle), ASKS, NETWORK, ALLUXIO_OWN, JVM, ENV, PORTS, IMAGE])),
    (
        "fuse",
        In(&[("cleanPolicy", Acts), ("global", Only("false", GLOBAL)), ASKS, NETWORK, ALLUXIO_OWN, JVM, ENV, IMAGE]),
    ),
    ("properties", In(ALLUXIO_PROPERTIES)),
    JVM,
    ("tieredstore", In(TIERS)),
    ("apiGateway", In(&[("enabled", Only("false", "no API gateway is simulated")), ("*", Idle)])),
    ("data", In(&[("replicas", Only("0 1", COPIES)), ("pin", Only("false", "every block may be evicted"))])),
    (
        "management",
        In(&[
            (
                "metadataSyncPolicy",
                In(&[("autoSync", Only("true", "the size of the under-store is always worked out"))]),
            ),
            ("cleanCachePolicy", Idle),
        ]),
    ),
    ("hadoopConfig", Only("", "HDFS is not simulated")),
    (
        "alluxioVersion disablePrometheus goosefsVersion imagePullSecrets initUsers jobMaster jobWorker podMetadata runAs",
        Idle,
    ),
];

const COPIES: &str = "blocks are copied when they are read; a DataLoad takes `replicas`";

const GLOBAL: &str = "fuses run where this version of Fluid puts them; see `kubernetes.fluid`";

/// What a role of Alluxio or GooseFS asks of its nodes.
const ASKS: (&str, Rule) = ("nodeSelector resources volumeMounts", Acts);
/// Pod addresses are not routed, so the cache always uses the node's network.
const NETWORK: (&str, Rule) = ("networkMode", Idle);
const ALLUXIO_OWN: (&str, Rule) = ("properties", In(ALLUXIO_PROPERTIES));
const JVM: (&str, Rule) = ("jvmOptions", JvmOptions);
/// The cache's programs are told properties by variables, too.
const ENV: (&str, Rule) = ("env", In(&[("*_JAVA_OPTS", Only("", "write `properties` instead")), ("*", Idle)]));
const PORTS: (&str, Rule) = ("ports", Only("", "ports are taken from the runtime's range"));
/// The program is built in.
const IMAGE: (&str, Rule) =
    ("args enabled image imagePullPolicy imagePullSecrets imageTag labels logConfig metrics podMetadata", Idle);

/// What the charts set may be set otherwise. `sim::scenario::properties` reads the times and sizes. The other times of masters and
/// workers decide a failover, and are refused. What is left are the times of clients, and pools, buffers, logs and the like.
pub(super) const ALLUXIO_PROPERTIES: &Fields = &[
    // The job service is not simulated, and its properties end as those of the masters do.
    ("alluxio.job.* goosefs.job.*", Idle),
    (
        "*.master.embedded.journal.addresses *.master.embedded.journal.port *.master.hostname *.master.journal.folder \
         *.master.journal.type *.master.rpc.addresses *.master.rpc.port *.worker.rpc.port *.worker.tieredstore.* \
         *.master.journal.init.from.backup",
        Acts,
    ),
    (
        "*.master.embedded.journal.election.timeout *.master.embedded.journal.election.timeout.min \
         *.master.embedded.journal.election.timeout.max *.master.embedded.journal.heartbeat.interval \
         *.master.journal.checkpoint.period.entries *.master.journal.log.size.bytes.max *.master.worker.timeout \
         *.master.worker.connect.wait.time *.master.lost.worker.detection.interval *.worker.block.heartbeat.interval \
         *.worker.master.connect.retry.timeout *.user.rpc.retry.base.sleep *.user.rpc.retry.max.sleep \
         *.user.rpc.retry.max.duration *.user.master.polling.timeout *.user.block.size.bytes.default \
         *.user.metadata.cache.enabled *.user.metadata.cache.expiration.time *.user.file.metadata.sync.interval",
        Acts,
    ),
    (
        "*.writetype.default",
        Only(
            "MUST_CACHE CACHE_THROUGH THROUGH ASYNC_THROUGH",
            "write MUST_CACHE, CACHE_THROUGH, THROUGH or ASYNC_THROUGH",
        ),
    ),
    ("*.user.file.replication.durable", Only("0 1 2 3 4 5 6 7 8 9", "write a number of copies below 10")),
    ("*.user.file.replication.min", Only("0", COPIES)),
    ("*.user.file.replication.max", Only("-1", COPIES)),
    ("*.user.file.replication.*", Only("", COPIES)),
    // The clients of the cache, of under-stores and of ZooKeeper, and the processes that are such clients.
    ("*.user.* *.fuse.* *.underfs.* *.ufs.*.timeout fs.* *.zookeeper.* *.proxy.* *.table.* *.security.*", Idle),
    ("alluxio.network.* goosefs.network.* *.metrics.*", Idle),
    ("*.embedded.journal.* *.journal.checkpoint.* *.heartbeat.* *.timeout", Only("", OTHER_TIME)),
    ("*.replication.*", Only("", COPIES)),
    ("*", Idle),
];

const OTHER_TIME: &str =
    "it is not simulated; remove it. `stormglass schema AlluxioRuntime` lists the properties that act";

const TIERS: &Fields = &[(
    "levels",
    In(&[
        ("high low mediumtype path quota quotaList volumeType", Acts),
        ("volumeSource", Only("", "a level is on the node or on an `emptyDir`")),
    ]),
)];

const JINDO: &Fields = &[
    ("replicas secret volumes", Acts),
    ("networkmode", Idle),
    ("master", In(&[("replicas", Acts), JINDO_ASKS, JINDO_OWN, JINDO_JVM, ENV, PORTS, IMAGE])),
    ("worker", In(&[("replicas", Idle), JINDO_ASKS, JINDO_OWN, JINDO_JVM, ENV, PORTS, IMAGE])),
    ("fuse", In(&[("cleanPolicy", Acts), JINDO_ASKS, JINDO_OWN, JINDO_JVM, ENV, IMAGE])),
    ("properties", In(JINDO_PROPERTIES)),
    ("tieredstore", In(TIERS)),
    ("hadoopConfig", Only("", "HDFS is not simulated")),
    ("cleanCachePolicy imagePullSecrets jindoVersion labels logConfig podMetadata runAs user", Idle),
];

const JINDO_ASKS: (&str, Rule) = ("disabled nodeSelector resources tolerations volumeMounts", Acts);
const JINDO_OWN: (&str, Rule) = ("properties", In(JINDO_PROPERTIES));
const JINDO_JVM: (&str, Rule) = ("jvmOptions", Idle);

const JINDO_PROPERTIES: &Fields = &[
    ("namespace.backend.*heartbeat* namespace.backend.*retry* namespace.backend.*timeout*", Idle),
    ("fs.jindofsx.namespace.rpc.address namespace.backend.* namespace.meta-dir namespace.rpc.port", Acts),
    ("storage.data-dirs* storage.namespaces storage.rpc.port storage.watermark.*", Acts),
    // The clients of the cache and of under-stores.
    ("fs.* jfs.* client.* *.oss.* *.s3.*", Idle),
    ("*heartbeat* *retry* *timeout*", Only("", "the scenario's `parameters` say such times")),
    ("*", Idle),
];

const DATA_LOAD: &Fields = &[
    ("dataset loadMetadata nodeSelector resources target tolerations ttlSecondsAfterFinished", Acts),
    ("policy", Only("Once", ONCE)),
    ("runAfter schedule", Only("", ONCE)),
    ("podMetadata", Idle),
    ("affinity options schedulerName", Only("", super::NOT_BUILT)),
];

const ONCE: &str = "an operation is done once, when it is created";

const DATA_BACKUP: &Fields =
    &[("backupPath dataset ttlSecondsAfterFinished", Acts), ("runAfter", Only("", ONCE)), ("runAs", Idle)];
