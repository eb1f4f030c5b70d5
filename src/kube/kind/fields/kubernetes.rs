//! The lists of Kubernetes' own kinds.

use super::Rule::{Acts, Beside, Idle, In, Only};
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
    ("dnsPolicy", Only("ClusterFirst ClusterFirstWithHostNet", "every name is resolved by the cluster")),
    (
        "dnsConfig",
        In(&[("nameservers searches", Only("", "every name is resolved by the cluster")), ("options", Idle)]),
    ),
    ("hostAliases", Only("", "names are resolved by the cluster alone; a Service can have that name")),
    (
        "securityContext",
        In(&[
            ("windowsOptions", Only("", "no node runs Windows")),
            // Files have no owners, processes no users.
            ("*", Idle),
        ]),
    ),
    // There are no accounts, no registries with passwords, no processes that see each other.
    (
        "automountServiceAccountToken enableServiceLinks hostIPC hostPID hostUsers imagePullSecrets os runtimeClassName \
         serviceAccount serviceAccountName setHostnameAsFQDN shareProcessNamespace",
        Idle,
    ),
];

const fn container(restart_policy: Rule) -> [(&'static str, Rule); 11] {
    [
        ("args command envFrom image imagePullPolicy name workingDir", Acts),
        ("env", In(&[("name value", Acts), ("valueFrom", In(VALUE_FROM))])),
        ("lifecycle", In(&[("postStart preStop", In(&[("exec httpGet sleep", Acts)]))])),
        ("livenessProbe readinessProbe startupProbe", In(PROBE)),
        ("ports", In(&[("containerPort hostIP hostPort name protocol", Acts)])),
        (
            "resources",
            In(&[("requests", Acts), ("limits", In(&[("ephemeral-storage", Only("", NO_EVICTION)), ("*", Acts)]))]),
        ),
        ("restartPolicy", restart_policy),
        (
            "securityContext",
            In(&[
                ("privileged readOnlyRootFilesystem", Acts),
                ("windowsOptions", Only("", "no node runs Windows")),
                ("*", Idle),
            ]),
        ),
        ("volumeMounts", In(&[("mountPath mountPropagation name readOnly subPath subPathExpr", Acts)])),
        ("stdin", Only("false", "nobody types at a container; give it a command that lasts")),
        ("resizePolicy stdinOnce terminationMessagePath terminationMessagePolicy tty", Idle),
    ]
}

/// Why a bound of a disk is refused.
const NO_EVICTION: &str = "no pod is evicted for what it writes; leave the bound out";

const VALUE_FROM: &Fields = &[
    ("configMapKeyRef fieldRef secretKeyRef", Acts),
    ("resourceFieldRef", In(&[("resource", Acts), ("divisor", Only("0 1", "amounts are told in whole units"))])),
];

const PROBE: &Fields = &[
    ("exec failureThreshold grpc initialDelaySeconds periodSeconds successThreshold tcpSocket", Acts),
    ("terminationGracePeriodSeconds timeoutSeconds", Acts),
    ("httpGet", In(&[("host httpHeaders path port", Acts), ("scheme", Only("HTTP", "nothing here speaks TLS"))])),
];

const POD_VOLUME: &Fields = &[
    ("hostPath name persistentVolumeClaim", Acts),
    ("configMap secret", In(FILES)),
    ("emptyDir", In(&[("medium", Acts), ("sizeLimit", Beside("medium", "Memory", NO_EVICTION))])),
    ("projected", In(&[("sources", In(&[("configMap secret", In(FILES))])), ("defaultMode", Idle)])),
];

const FILES: &Fields =
    &[("items", In(&[("key path", Acts), ("mode", Idle)])), ("name optional secretName", Acts), ("defaultMode", Idle)];

const DEPLOYMENT: &Fields = &[
    ("minReadySeconds paused progressDeadlineSeconds replicas revisionHistoryLimit selector strategy", Acts),
    ("template", In(TEMPLATE)),
];

const REPLICA_SET: &Fields = &[("minReadySeconds replicas selector", Acts), ("template", In(TEMPLATE))];

const STATEFUL_SET: &Fields = &[
    ("minReadySeconds ordinals podManagementPolicy replicas revisionHistoryLimit selector serviceName", Acts),
    ("persistentVolumeClaimRetentionPolicy", In(&[("*", Only("Retain", "claims stay when their pods go"))])),
    ("template", In(TEMPLATE)),
    (
        "updateStrategy",
        In(&[
            ("type", Acts),
            (
                "rollingUpdate",
                In(&[("partition", Acts), ("maxUnavailable", Only("1", "members are replaced one by one"))]),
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
                    ("maxSurge", Only("0 0%", "a node's new pod comes when the old one has gone")),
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
    ("podReplacementPolicy", Only("TerminatingOrFailed", "a pod is replaced as soon as it is told to go")),
    ("template", In(TEMPLATE)),
];

const SERVICE: &Fields = &[
    ("clusterIP clusterIPs ports publishNotReadyAddresses selector", Acts),
    ("type", Only("ClusterIP LoadBalancer NodePort", "a Service is no name for a host outside of the cluster")),
    ("sessionAffinity", Only("None", "clients choose among all addresses")),
    ("internalTrafficPolicy", Only("Cluster", "clients choose among all addresses")),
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
    ("volumeMode", Only("Filesystem", BLOCK)),
];

const RESTORE: &str = "no disk is filled from a snapshot or another claim; the steps `snapshot_volumes` and \
    `restore_volumes` do that";
const BLOCK: &str = "volumes are file systems here";

const VOLUME: &Fields = &[
    ("accessModes capacity claimRef hostPath nodeAffinity storageClassName", Acts),
    ("csi", In(&[("driver readOnly volumeAttributes volumeHandle", Acts), ("*", Idle)])),
    ("local", In(&[("path", Acts), ("fsType", Idle)])),
    ("persistentVolumeReclaimPolicy", Only("Delete Retain", "no volume is wiped and used again")),
    ("volumeMode", Only("Filesystem", BLOCK)),
    ("mountOptions", Idle),
];

const STORAGE_CLASS: &Fields = &[
    OBJECT,
    METADATA,
    ("allowedTopologies provisioner volumeBindingMode", Acts),
    ("reclaimPolicy", Only("Delete Retain", "no volume is wiped and used again")),
    // Disks are all alike, and a claim that is to grow is refused.
    ("allowVolumeExpansion mountOptions parameters", Idle),
];
