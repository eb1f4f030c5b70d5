//! The table of a pod's fields. `pod` has the rules whose errors users see most, in upstream's own words.

use serde_json::Value;

use super::items;
use super::rules::Rule::{Holds, In, Keys, Labels, OneField, OneOf, Range, Required, Text, Unique, Unquoted};
use super::rules::{NOT_NEGATIVE, POSITIVE, Rule, Rules, SELECTOR, VALUES, has_its_values, is_set};
use super::text::{
    CONFIG_KEY, DNS_LABEL, DNS_NAME, Format, LABEL_VALUE, NO_BACKSTEP, PORT_NAME, QUALIFIED, RELATIVE, is_qualified,
};
use crate::matching::amount::of_json;

pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
pub(super) const PROTOCOL: Rule = OneOf(&["SCTP", "TCP", "UDP"]);
const ID: Rule = Range(0, i32::MAX as i64);
const MODE: Rule = Range(0, 0o777);

pub(super) const POD: &Rules = &[
    ("activeDeadlineSeconds", Range(1, i32::MAX as i64)),
    ("hostname subdomain", Text(DNS_LABEL)),
    ("nodeName serviceAccountName priorityClassName", Text(DNS_NAME)),
    ("dnsPolicy", OneOf(&["ClusterFirstWithHostNet", "ClusterFirst", "Default", "None"])),
    ("preemptionPolicy", OneOf(&["PreemptLowerPriority", "Never"])),
    ("nodeSelector", Labels),
    ("readinessGates", In(&[("conditionType", Required), ("conditionType", Text(QUALIFIED))])),
    ("schedulingGates", In(&[("name", Required), ("name", Text(QUALIFIED))])),
    ("schedulingGates", Unique(&["name"])),
    ("securityContext", In(SECURITY)),
    ("tolerations", In(&[("key", Text(QUALIFIED)), ("value", Text(LABEL_VALUE))])),
    ("topologySpreadConstraints", In(SPREAD)),
    ("topologySpreadConstraints", Unique(&["topologyKey", "whenUnsatisfiable"])),
    ("affinity", In(&[("nodeAffinity", In(NODE_AFFINITY)), ("podAffinity podAntiAffinity", In(POD_AFFINITY))])),
    ("volumes", In(VOLUME)),
    ("containers initContainers", In(CONTAINER)),
    (
        "initContainers",
        In(&[("", Holds(may_be_probed, "only an init container with restartPolicy=Always may have hooks and probes"))]),
    ),
    (
        "",
        Holds(
            |pod| pod["shareProcessNamespace"] != true || pod["hostPID"] != true,
            "shareProcessNamespace and hostPID cannot both be enabled",
        ),
    ),
    ("", Holds(has_own_host_ports, "two containers have the same hostPort")),
    ("", Holds(maps_no_port, "hostPort must match `containerPort` when `hostNetwork` is true")),
    ("", Holds(sleeps_within_grace, "a hook's sleep must be non-negative and less than terminationGracePeriodSeconds")),
];

/// What holds of a Pod, and not yet of a template.
pub(super) const OF_POD_ALONE: &Rules = &[(
    "containers initContainers",
    In(&[("image", Text(Format(|image| image.trim() == image, "must not have leading or trailing whitespace")))]),
)];

const SECURITY: &Rules = &[
    ("runAsUser runAsGroup fsGroup", ID),
    (
        "seccompProfile",
        In(&[
            ("type", OneOf(&["Localhost", "RuntimeDefault", "Unconfined"])),
            (
                "",
                Holds(
                    |own| (own["type"] == "Localhost") == is_set(&own["localhostProfile"]),
                    "localhostProfile goes with the type Localhost",
                ),
            ),
        ]),
    ),
    (
        "",
        Holds(
            |own| own["privileged"] != true || own["allowPrivilegeEscalation"] != false,
            "cannot set `allowPrivilegeEscalation` to false and `privileged` to true",
        ),
    ),
];

const SPREAD: &Rules = &[
    ("minDomains", POSITIVE),
    ("nodeAffinityPolicy nodeTaintsPolicy", OneOf(&["Honor", "Ignore"])),
    ("labelSelector", In(SELECTOR)),
    (
        "",
        Holds(
            |own| own["minDomains"].is_null() || own["whenUnsatisfiable"] == "DoNotSchedule",
            "can only use minDomains if whenUnsatisfiable=DoNotSchedule",
        ),
    ),
];

const NODE_TERM: &Rules = &[
    (
        "matchExpressions",
        In(&[
            ("key", Required),
            ("key", Text(QUALIFIED)),
            ("operator", OneOf(&["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"])),
            ("", Holds(has_its_values, VALUES)),
        ]),
    ),
    (
        "matchFields",
        In(&[
            ("key", OneOf(&["metadata.name"])),
            ("operator", OneOf(&["In", "NotIn"])),
            ("values", Text(DNS_NAME)),
            ("", Holds(|own| items(own.get("values")).len() == 1, "a selector of a field must have exactly one value")),
        ]),
    ),
];

pub(super) const NODE_SELECTOR: &Rules = &[
    ("nodeSelectorTerms", Required),
    ("nodeSelectorTerms", In(NODE_TERM)),
    ("nodeSelectorTerms", In(&[("matchExpressions", In(&[("values", Text(LABEL_VALUE))]))])),
];

const NODE_AFFINITY: &Rules =
    &[(REQUIRED, In(NODE_SELECTOR)), (PREFERRED, In(&[("weight", Range(1, 100)), ("preference", In(NODE_TERM))]))];

const POD_TERM: &Rules = &[
    ("topologyKey", Required),
    ("topologyKey", Text(QUALIFIED)),
    ("labelSelector namespaceSelector", In(SELECTOR)),
    ("namespaces", Text(DNS_LABEL)),
];

const POD_AFFINITY: &Rules =
    &[(REQUIRED, In(POD_TERM)), (PREFERRED, In(&[("weight", Range(1, 100)), ("podAffinityTerm", In(POD_TERM))]))];

pub(super) const HOST_PATH: &Rules = &[
    ("path", Required),
    ("path", Text(NO_BACKSTEP)),
    (
        "type",
        OneOf(&["", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"]),
    ),
];

const FILES: &Rules =
    &[("defaultMode", MODE), ("items", In(&[("key path", Required), ("path", Text(RELATIVE)), ("mode", MODE)]))];

const VOLUME: &Rules = &[
    (
        "",
        Holds(|own| own.as_object().is_some_and(|fields| fields.len() <= 2), "may not specify more than 1 volume type"),
    ),
    (
        "emptyDir",
        In(&[(
            "sizeLimit",
            Holds(|size| of_json(size).is_some_and(|size| size >= 0), "must be a valid resource quantity"),
        )]),
    ),
    ("hostPath", In(HOST_PATH)),
    ("persistentVolumeClaim", In(&[("claimName", Required)])),
    ("configMap", In(&[("name", Required)])),
    ("secret", In(&[("secretName", Required)])),
    ("configMap secret projected", In(FILES)),
    (
        "projected",
        In(&[
            ("sources", In(&[("configMap secret", In(&[("name", Required)])), ("configMap secret", In(FILES))])),
            ("sources", Holds(have_own_paths, "conflicting duplicate paths")),
        ]),
    ),
];

const NAMED: &Rules = &[("name", Required), ("name", Text(DNS_NAME))];
const VARIABLE: Format = Format(
    |name| name.bytes().all(|byte| (b' '..=b'~').contains(&byte) && byte != b'='),
    "a valid environment variable name must consist only of printable ASCII characters other than '='",
);

const VALUE_FROM: &Rules = &[
    ("", OneField(&["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"])),
    ("configMapKeyRef secretKeyRef", In(NAMED)),
    ("configMapKeyRef secretKeyRef", In(&[("key", Required), ("key", Text(CONFIG_KEY))])),
    (
        "fieldRef",
        In(&[("apiVersion", OneOf(&["v1"])), ("fieldPath", Holds(is_field_of_pod, "field label not supported"))]),
    ),
    (
        "resourceFieldRef",
        In(&[
            (
                "resource",
                Holds(
                    is_amount_of_container,
                    "must be the limit or the request of cpu, memory, ephemeral-storage or hugepages",
                ),
            ),
            ("divisor", Holds(|divisor| of_json(divisor).is_some(), "must be a valid resource quantity")),
        ]),
    ),
];

const PORT: &Rules = &[("port", Range(1, 65535)), ("port", Required), ("port", Text(PORT_NAME))];
const HEADER: Format = Format(
    |name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'),
    "a valid HTTP header must consist of alphanumeric characters or '-'",
);

const HANDLER: &Rules = &[
    ("", OneField(&["exec", "httpGet", "tcpSocket", "grpc", "sleep"])),
    ("exec", In(&[("command", Required)])),
    ("httpGet tcpSocket grpc", In(PORT)),
    (
        "httpGet",
        In(&[
            ("scheme", OneOf(&["HTTP", "HTTPS"])),
            ("httpHeaders", In(&[("name", Required), ("name", Unquoted(HEADER))])),
        ]),
    ),
];

const PROBE: &Rules = &[
    ("", In(HANDLER)),
    ("initialDelaySeconds timeoutSeconds periodSeconds successThreshold failureThreshold", NOT_NEGATIVE),
    ("terminationGracePeriodSeconds", POSITIVE),
];

const RESOURCE: Format = Format(
    |name| {
        let is_standard = ["cpu", "memory", "ephemeral-storage"].contains(&name) || name.starts_with("hugepages-");
        is_qualified(name) && (is_standard || name.contains('/'))
    },
    "must be a standard resource type or fully qualified",
);

const CONTAINER: &Rules = &[
    ("imagePullPolicy", OneOf(&["Always", "IfNotPresent", "Never"])),
    ("terminationMessagePolicy", OneOf(&["File", "FallbackToLogsOnError"])),
    ("ports", In(&[("name", Text(PORT_NAME)), ("hostPort", Range(0, 65535)), ("protocol", PROTOCOL)])),
    ("ports", Unique(&["name"])),
    (
        "env",
        In(&[
            ("name", Required),
            ("name", Unquoted(VARIABLE)),
            ("valueFrom", In(VALUE_FROM)),
            (
                "",
                Holds(
                    |own| own["valueFrom"].is_null() || !is_set(&own["value"]),
                    "`valueFrom` may not be specified when `value` is not empty",
                ),
            ),
        ]),
    ),
    (
        "envFrom",
        In(&[
            ("", OneField(&["configMapRef", "secretRef"])),
            ("prefix", Unquoted(VARIABLE)),
            ("configMapRef secretRef", In(NAMED)),
        ]),
    ),
    (
        "resources",
        In(&[
            ("limits requests", Keys(RESOURCE)),
            (
                "",
                Holds(
                    has_whole_devices,
                    "an extended resource needs a limit that is an integer, and equal to its request",
                ),
            ),
        ]),
    ),
    ("securityContext", In(SECURITY)),
    (
        "volumeMounts",
        In(&[
            ("mountPath", Required),
            ("subPath subPathExpr", Text(RELATIVE)),
            ("mountPropagation", OneOf(&["Bidirectional", "HostToContainer", "None"])),
            (
                "",
                Holds(
                    |own| !is_set(&own["subPath"]) || !is_set(&own["subPathExpr"]),
                    "subPathExpr and subPath are mutually exclusive",
                ),
            ),
        ]),
    ),
    ("livenessProbe readinessProbe startupProbe", In(PROBE)),
    (
        "readinessProbe",
        In(&[("terminationGracePeriodSeconds", Holds(|_| false, "must not be set for readinessProbes"))]),
    ),
    ("lifecycle", In(&[("postStart preStop", In(HANDLER))])),
];

fn may_be_probed(container: &Value) -> bool {
    let has =
        ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"].iter().any(|name| is_set(&container[name]));
    !has || container["restartPolicy"] == "Always"
}

/// The ports of a pod's containers that are also ports of its node.
fn host_ports(pod: &Value) -> impl Iterator<Item = &Value> {
    let all = items(pod.get("containers")).iter().flat_map(|container| items(container.get("ports")));
    all.filter(|port| port["hostPort"].as_i64().is_some_and(|number| number != 0))
}

fn are_distinct<T: PartialEq>(all: &[T]) -> bool {
    (0..all.len()).all(|index| !all[..index].contains(&all[index]))
}

fn has_own_host_ports(pod: &Value) -> bool {
    let address = |port: &Value| port["hostIP"].as_str().unwrap_or_default().to_owned();
    are_distinct(&Vec::from_iter(host_ports(pod).map(|port| (&port["hostPort"], &port["protocol"], address(port)))))
}

fn maps_no_port(pod: &Value) -> bool {
    pod["hostNetwork"] != true || host_ports(pod).all(|port| port["hostPort"] == port["containerPort"])
}

fn sleeps_within_grace(pod: &Value) -> bool {
    let grace = pod["terminationGracePeriodSeconds"].as_i64().unwrap_or(i64::MAX);
    let containers = ["containers", "initContainers"].into_iter().flat_map(|list| items(pod.get(list)));
    let mut sleeps = containers.flat_map(|own| ["postStart", "preStop"].map(|hook| &own["lifecycle"][hook]["sleep"]));
    sleeps.all(|sleep| sleep["seconds"].as_i64().is_none_or(|seconds| (0..=grace).contains(&seconds)))
}

fn have_own_paths(sources: &Value) -> bool {
    let lists = items(Some(sources)).iter().flat_map(|source| [&source["configMap"], &source["secret"]]);
    are_distinct(&Vec::from_iter(lists.flat_map(|own| items(own.get("items"))).map(|item| &item["path"])))
}

fn has_whole_devices(resources: &Value) -> bool {
    let all = ["limits", "requests"].into_iter().flat_map(|bound| resources[bound].as_object().into_iter().flatten());
    all.filter(|(name, _)| name.contains('/') && !name.contains("kubernetes.io/")).all(|(name, amount)| {
        of_json(amount).is_some_and(|milli| milli % 1000 == 0) && of_json(amount) == of_json(&resources["limits"][name])
    })
}

fn is_field_of_pod(path: &Value) -> bool {
    const PLAIN: &str = "metadata.name metadata.namespace metadata.uid spec.nodeName spec.serviceAccountName \
                         status.hostIP status.hostIPs status.podIP status.podIPs";
    let path = path.as_str().unwrap_or_default();
    let key = |map: &str| path.strip_prefix(map)?.strip_prefix("['")?.strip_suffix("']");
    PLAIN.split(' ').any(|own| own == path)
        || key("metadata.labels")
            .or_else(|| key("metadata.annotations"))
            .is_some_and(|key| is_qualified(&key.to_lowercase()))
}

fn is_amount_of_container(name: &Value) -> bool {
    name.as_str().and_then(|name| name.split_once('.')).is_some_and(|(bound, resource)| {
        ["limits", "requests"].contains(&bound) && !resource.contains('/') && RESOURCE.0(resource)
    })
}
