//! The lists of Kubernetes' own kinds.

use super::Rule::{Acts, ActsAs, Beside, ByPods, Idle, In, Only};
use super::{Fields, Rule};

/// By kind. Nodes register themselves; what else is missing here is written by programs only.
pub(super) const KINDS: &[(&str, &Fields)] = &[
    ("Pod", &[OBJECT, ("metadata", In(POD_METADATA)), ("spec", In(POD))]),
    ("Deployment", &[OBJECT, METADATA, ("spec", In(DEPLOYMENT))]),
    ("ReplicaSet", &[OBJECT, METADATA, ("spec", In(REPLICA_SET))]),
    ("StatefulSet", &[OBJECT, METADATA, ("spec", In(STATEFUL_SET))]),
    ("DaemonSet", &[OBJECT, METADATA, ("spec", In(DAEMON_SET))]),
    ("Job", &[OBJECT, METADATA, ("spec", In(JOB))]),
    ("Service", &[OBJECT, METADATA, ("spec", In(SERVICE))]),
    ("PersistentVolumeClaim", &[OBJECT, METADATA, ("spec", In(CLAIM))]),
    ("PersistentVolume", &[OBJECT, METADATA, ("spec", In(VOLUME))]),
    ("StorageClass", STORAGE_CLASS),
    ("ConfigMap", &[OBJECT, METADATA, ("binaryData data immutable", Acts)]),
    ("Secret", &[OBJECT, METADATA, ("data immutable stringData type", Acts)]),
    (
        "PodDisruptionBudget",
        &[OBJECT, METADATA, ("spec", In(&[("maxUnavailable minAvailable selector unhealthyPodEvictionPolicy", Acts)]))],
    ),
    ("PriorityClass", &[OBJECT, METADATA, ("description globalDefault preemptionPolicy value", Acts)]),
    ("Namespace", &[OBJECT, METADATA, ("spec", Acts)]),
];

/// A status in a manifest is dropped, as upstream.
pub(super) const OBJECT: (&str, Rule) = ("apiVersion kind status", Acts);
const METADATA: (&str, Rule) = ("metadata", Acts);

/// The cache's pods have no users and no real files, so such a field has no effect on them.
const FOR_PROGRAMS: Rule = ByPods(&Idle, &Acts);
const ONLY_FOR_PROGRAMS: Rule = ByPods(&Only("", super::NOT_BUILT), &Acts);
/// It only tunes the cluster. A run of real programs warns of it.
const TUNING: Rule = ByPods(&Only("false 0", super::NOT_BUILT), &Idle);
const IDENTITY: &str = "allowPrivilegeEscalation capabilities fsGroup fsGroupChangePolicy runAsGroup runAsNonRoot runAsUser \
    supplementalGroups supplementalGroupsPolicy";

const POD_METADATA: &Fields = &[
    (
        "annotations labels",
        In(&[
            (
                "serverless.fluid.io/inject fuse.sidecar.fluid.io/inject",
                Only(
                    "false disabled",
                    "Fluid's FUSE sidecar is not simulated; remove this, and mount the dataset's claim",
                ),
            ),
            ("file-prefetcher.fluid.io/inject", Idle),
            ("*", Acts),
        ]),
    ),
    ("*", Acts),
];

const TEMPLATE: &Fields = &[("metadata", In(POD_METADATA)), ("spec", In(POD))];

const POD: &Fields = &[
    (
        "activeDeadlineSeconds affinity hostNetwork hostname nodeName nodeSelector overhead preemptionPolicy priority \
         priorityClassName readinessGates restartPolicy schedulerName schedulingGates subdomain terminationGracePeriodSeconds tolerations \
         topologySpreadConstraints",
        Acts,
    ),
    ("containers", In(&container(Only("", "only the pod has a policy; a sidecar is one of `initContainers`")))),
    ("initContainers", In(&container(Only("Always", "only sidecars have a policy of their own")))),
    ("volumes", In(POD_VOLUME)),
    ("dnsPolicy", ByPods(&Only("ClusterFirst ClusterFirstWithHostNet", BY_CLUSTER), &ActsAs("ClusterFirst*"))),
    (
        "dnsConfig",
        In(&[
            ("nameservers", ByPods(&Only("", BY_CLUSTER), &Idle)),
            ("searches", ByPods(&Only("", BY_CLUSTER), &Acts)),
            ("options", FOR_PROGRAMS),
        ]),
    ),
    ("hostAliases", ByPods(&Only("", "names are resolved by the cluster alone; a Service can have that name"), &Acts)),
    (
        "securityContext",
        In(&[("windowsOptions", Only("", "no node runs Windows")), (IDENTITY, FOR_PROGRAMS), ("*", Idle)]),
    ),
    // There are no accounts, no registries with passwords, no processes that see each other.
    (
        "hostIPC hostPID hostUsers imagePullSecrets os runtimeClassName serviceAccount serviceAccountName shareProcessNamespace",
        Idle,
    ),
    ("automountServiceAccountToken enableServiceLinks setHostnameAsFQDN", FOR_PROGRAMS),
    ("resources", TUNING),
];

const fn container(restart_policy: Rule) -> [(&'static str, Rule); 12] {
    [
        ("args command envFrom image imagePullPolicy name workingDir", Acts),
        ("env", In(&[("name value", Acts), ("valueFrom", In(VALUE_FROM))])),
        ("lifecycle", In(&[("postStart preStop", In(&[("exec httpGet sleep", Acts)])), ("stopSignal", TUNING)])),
        ("livenessProbe readinessProbe startupProbe", In(PROBE)),
        ("ports", In(&[("containerPort hostIP hostPort name protocol", Acts)])),
        (
            "resources",
            In(&[
                ("requests", Acts),
                ("limits", In(&[("ephemeral-storage", ByPods(&Only("", NO_EVICTION), &Idle)), ("*", Acts)])),
            ]),
        ),
        ("restartPolicy", restart_policy),
        (
            "securityContext",
            In(&[
                ("privileged readOnlyRootFilesystem", Acts),
                ("windowsOptions", Only("", "no node runs Windows")),
                (IDENTITY, FOR_PROGRAMS),
                ("*", Idle),
            ]),
        ),
        (
            "volumeMounts",
            In(&[
                ("mountPath mountPropagation name readOnly subPath subPathExpr", Acts),
                ("recursiveReadOnly", TUNING),
            ]),
        ),
        ("stdin", ByPods(&Only("false", "nobody types at a container; give it a command that lasts"), &Acts)),
        ("resizePolicy stdinOnce terminationMessagePath terminationMessagePolicy", Idle),
        ("tty", FOR_PROGRAMS),
    ]
}

const BY_CLUSTER: &str = "every name is resolved by the cluster";
/// Why a bound of a disk is refused.
const NO_EVICTION: &str = "no pod is evicted for what it writes; leave the bound out";

const VALUE_FROM: &Fields = &[
    ("configMapKeyRef fieldRef secretKeyRef", Acts),
    ("resourceFieldRef", In(&[("containerName divisor resource", Acts)])),
];

const PROBE: &Fields = &[
    ("exec failureThreshold grpc initialDelaySeconds periodSeconds successThreshold tcpSocket", Acts),
    ("terminationGracePeriodSeconds timeoutSeconds", Acts),
    (
        "httpGet",
        In(&[
            ("host httpHeaders path port", Acts),
            ("scheme", ByPods(&Only("HTTP", "nothing here speaks TLS"), &Acts)),
        ]),
    ),
];

const POD_VOLUME: &Fields = &[
    ("hostPath name persistentVolumeClaim", Acts),
    ("configMap secret", In(FILES)),
    ("emptyDir", In(&[("medium", Acts), ("sizeLimit", ByPods(&Beside("medium", "Memory", NO_EVICTION), &Idle))])),
    ("projected", In(&[("sources", In(PROJECTION)), ("defaultMode", FOR_PROGRAMS)])),
    ("downwardAPI", ONLY_FOR_PROGRAMS),
];

const PROJECTION: &Fields = &[("configMap secret", In(FILES)), ("downwardAPI serviceAccountToken", ONLY_FOR_PROGRAMS)];

const FILES: &Fields = &[
    ("items", In(&[("key path", Acts), ("mode", FOR_PROGRAMS)])),
    ("name optional secretName", Acts),
    ("defaultMode", FOR_PROGRAMS),
];

const DEPLOYMENT: &Fields = &[
    ("minReadySeconds paused progressDeadlineSeconds replicas revisionHistoryLimit selector strategy", Acts),
    ("template", In(TEMPLATE)),
];

const REPLICA_SET: &Fields = &[("minReadySeconds replicas selector", Acts), ("template", In(TEMPLATE))];

const STATEFUL_SET: &Fields = &[
    ("minReadySeconds ordinals podManagementPolicy replicas revisionHistoryLimit selector serviceName", Acts),
    (
        "persistentVolumeClaimRetentionPolicy",
        In(&[("*", ByPods(&Only("Retain", "claims stay when their pods go"), &ActsAs("Retain")))]),
    ),
    ("template", In(TEMPLATE)),
    (
        "updateStrategy",
        In(&[
            ("type", Acts),
            (
                "rollingUpdate",
                In(&[
                    ("partition", Acts),
                    ("maxUnavailable", ByPods(&Only("1", "members are replaced one by one"), &ActsAs("1"))),
                ]),
            ),
        ]),
    ),
    ("volumeClaimTemplates", In(&[OBJECT, METADATA, ("spec", In(CLAIM))])),
];

const DAEMON_SET: &Fields = &[
    ("minReadySeconds revisionHistoryLimit selector", Acts),
    ("template", In(TEMPLATE)),
    (
        "updateStrategy",
        In(&[
            ("type", Acts),
            (
                "rollingUpdate",
                In(&[
                    ("maxUnavailable", Acts),
                    (
                        "maxSurge",
                        ByPods(&Only("0 0%", "a node's new pod comes when the old one has gone"), &ActsAs("0 0%")),
                    ),
                ]),
            ),
        ]),
    ),
];

const JOB: &Fields = &[
    (
        "activeDeadlineSeconds backoffLimit completions manualSelector parallelism selector suspend \
         ttlSecondsAfterFinished",
        Acts,
    ),
    ("completionMode", Only("NonIndexed", "indexed Jobs are not simulated: no pod would know its index")),
    (
        "podReplacementPolicy",
        ByPods(
            &Only("TerminatingOrFailed", "a pod is replaced as soon as it is told to go"),
            &ActsAs("TerminatingOrFailed"),
        ),
    ),
    ("template", In(TEMPLATE)),
];

const SERVICE: &Fields = &[
    ("clusterIP clusterIPs ports publishNotReadyAddresses selector", Acts),
    ("type", Only("ClusterIP LoadBalancer NodePort", "a Service is no name for a host outside of the cluster")),
    ("sessionAffinity", ByPods(&Only("None", "clients choose among all addresses"), &ActsAs("None"))),
    ("internalTrafficPolicy", ByPods(&Only("Cluster", "clients choose among all addresses"), &ActsAs("Cluster"))),
    ("externalIPs sessionAffinityConfig", TUNING),
    // Nobody comes from outside of the cluster.
    (
        "allocateLoadBalancerNodePorts externalTrafficPolicy healthCheckNodePort ipFamilies ipFamilyPolicy \
         loadBalancerClass loadBalancerIP loadBalancerSourceRanges trafficDistribution",
        Idle,
    ),
];

const CLAIM: &Fields = &[
    ("accessModes selector storageClassName volumeName", Acts),
    ("dataSource dataSourceRef", Only("", RESTORE)),
    ("resources", In(&[("requests", Acts), ("limits", Idle)])),
    ("volumeAttributesClassName", TUNING),
    ("volumeMode", Only("Filesystem", BLOCK)),
];

const RESTORE: &str = "no disk is filled from a snapshot or another claim; the steps `snapshot_volumes` and \
    `restore_volumes` do that";
const BLOCK: &str = "volumes are file systems here";

const VOLUME: &Fields = &[
    ("accessModes capacity claimRef hostPath nodeAffinity storageClassName", Acts),
    ("csi", In(CSI_SOURCE)),
    ("local", In(&[("path", Acts), ("fsType", Idle)])),
    ("persistentVolumeReclaimPolicy", Only("Delete Retain", "no volume is wiped and used again")),
    ("volumeMode", Only("Filesystem", BLOCK)),
    ("mountOptions", FOR_PROGRAMS),
];

const CSI_SOURCE: &Fields = &[
    ("driver readOnly volumeAttributes volumeHandle", Acts),
    ("fsType nodePublishSecretRef nodeStageSecretRef", FOR_PROGRAMS),
    ("*", Idle),
];

const STORAGE_CLASS: &Fields = &[
    OBJECT,
    METADATA,
    ("allowedTopologies provisioner volumeBindingMode", Acts),
    ("reclaimPolicy", Only("Delete Retain", "no volume is wiped and used again")),
    // Disks are all alike, and a claim that is to grow is refused.
    ("allowVolumeExpansion mountOptions parameters", Idle),
];
