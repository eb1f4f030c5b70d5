//! The tables of the fields of kinds other than Pod. `mod` has the rules whose errors users see most, in upstream's own words.

use std::net::IpAddr;

use serde_json::Value;

use super::items;
use super::pod_fields::{HOST_PATH, NODE_SELECTOR, PROTOCOL};
use super::rules::Rule::{Holds, In, Keys, Labels, OneOf, Range, Required, Text, Unique};
use super::rules::{NOT_NEGATIVE, Rule, Rules, SELECTOR, is_set};
use super::text::{
    CONFIG_KEY, DNS_LABEL, DNS_NAME, Format, NO_BACKSTEP, PORT_NAME, QUALIFIED, is_qualified, is_subdomain,
};
use crate::matching::amount::of_json;

/// The rules of everything in an object but its metadata.
pub(super) fn of(kind: &str) -> &'static Rules {
    match kind {
        "Deployment" => &[("spec", In(SET)), ("spec", In(DEPLOYMENT))],
        "ReplicaSet" => &[("spec", In(SET))],
        "StatefulSet" => &[("spec", In(SET)), ("spec", In(STATEFUL_SET))],
        "DaemonSet" => &[
            ("spec", In(SET)),
            ("spec", In(&[("revisionHistoryLimit", NOT_NEGATIVE), ("updateStrategy", In(DAEMON_STRATEGY))])),
        ],
        "Job" => &[("spec", In(JOB))],
        "Service" => &[("spec", In(SERVICE))],
        "PersistentVolumeClaim" => &[("spec", In(CLAIM))],
        "PersistentVolume" => &[("spec", Required), ("spec", In(VOLUME))],
        "StorageClass" => STORAGE_CLASS,
        "ConfigMap" => CONFIG_MAP,
        "Secret" => SECRET,
        "PodDisruptionBudget" => &[("spec", In(&[("selector", In(SELECTOR))]))],
        "PriorityClass" => &[("preemptionPolicy", OneOf(&["PreemptLowerPriority", "Never"]))],
        _ => &[],
    }
}

pub(super) const ANNOTATION: Format = Format(|key| is_qualified(&key.to_lowercase()), QUALIFIED.1);

const TEMPLATE: &Rules = &[("metadata", In(&[("annotations", Keys(ANNOTATION))]))];

const SET: &Rules = &[
    ("selector", In(SELECTOR)),
    ("template", In(TEMPLATE)),
    (
        "template",
        In(&[("spec", In(&[("activeDeadlineSeconds", Holds(|_| false, "only a Pod or a Job may have one"))]))]),
    ),
];

/// A number or a percentage, unless it is malformed.
fn share(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_str()?.strip_suffix('%')?.parse::<u32>().ok().map(i64::from))
}

const PART_OF_ALL: Rule = Holds(
    |own| share(own).is_some_and(|share| share >= 0 && (own.is_number() || share <= 100)),
    "must be a number that is not negative, or a percentage of at most 100%",
);

const DEPLOYMENT: &Rules = &[
    ("revisionHistoryLimit", NOT_NEGATIVE),
    ("strategy", In(&[("rollingUpdate", In(&[("maxSurge", NOT_NEGATIVE), ("maxUnavailable", PART_OF_ALL)]))])),
    (
        "",
        Holds(
            |own| own["progressDeadlineSeconds"].as_i64() > Some(own["minReadySeconds"].as_i64().unwrap_or(0)),
            "progressDeadlineSeconds must be greater than minReadySeconds",
        ),
    ),
];

const STRATEGY: Rule = OneOf(&["RollingUpdate", "OnDelete"]);

const STATEFUL_SET: &Rules = &[
    ("serviceName", Text(DNS_LABEL)),
    ("ordinals", In(&[("start", NOT_NEGATIVE)])),
    ("persistentVolumeClaimRetentionPolicy", In(&[("whenDeleted whenScaled", OneOf(&["Retain", "Delete"]))])),
    (
        "updateStrategy",
        In(&[
            ("type", STRATEGY),
            ("rollingUpdate", In(&[("partition", NOT_NEGATIVE)])),
            (
                "",
                Holds(
                    |own| own["type"] != "OnDelete" || own["rollingUpdate"].is_null(),
                    "rollingUpdate is only allowed for 'RollingUpdate'",
                ),
            ),
        ]),
    ),
    ("volumeClaimTemplates", In(&[("spec", In(CLAIM))])),
];

const DAEMON_STRATEGY: &Rules = &[
    ("type", STRATEGY),
    (
        "",
        Holds(
            |own| {
                let [surge, unavailable] = ["maxSurge", "maxUnavailable"].map(|name| &own["rollingUpdate"][name]);
                let fits = |own: &Value| matches!(PART_OF_ALL, Holds(fits, _) if fits(own));
                own["type"] == "OnDelete"
                    || fits(surge) && fits(unavailable) && (share(surge) == Some(0)) != (share(unavailable) == Some(0))
            },
            "exactly one of maxSurge and maxUnavailable must be 0, and the other a positive number or a percentage of at most 100%",
        ),
    ),
];

const JOB: &Rules = &[
    ("activeDeadlineSeconds ttlSecondsAfterFinished", NOT_NEGATIVE),
    ("completionMode", OneOf(&["NonIndexed", "Indexed"])),
    ("selector", In(SELECTOR)),
    ("template", In(TEMPLATE)),
    ("template", In(&[("metadata", In(&[("labels", Labels)]))])),
    ("", Holds(|own| own["manualSelector"] != true || is_set(&own["selector"]), "manualSelector needs a selector")),
];

const SERVICE: &Rules = &[
    ("type", OneOf(&["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"])),
    ("sessionAffinity", OneOf(&["ClientIP", "None"])),
    ("externalTrafficPolicy", OneOf(&["Cluster", "Local"])),
    ("selector", Labels),
    ("clusterIP", Text(Format(|text| text == "None" || text.parse::<IpAddr>().is_ok(), "must be a valid IP address"))),
    (
        "ports",
        In(&[
            ("name", Text(DNS_LABEL)),
            ("protocol", PROTOCOL),
            ("targetPort", Range(1, 65535)),
            ("targetPort", Text(PORT_NAME)),
            // Which of them may be used is a setting of the cluster.
            ("nodePort", Range(1, 65535)),
        ]),
    ),
    ("ports", Unique(&["name"])),
    ("ports", Unique(&["port", "protocol"])),
    ("ports", Unique(&["nodePort", "protocol"])),
    (
        "",
        Holds(
            |own| own["clusterIP"] != "None" || !is_outside(own),
            "clusterIP may not be 'None' for NodePort and LoadBalancer services",
        ),
    ),
    (
        "",
        Holds(
            |own| {
                let has_node_port = items(own.get("ports")).iter().any(|port| is_set(&port["nodePort"]));
                is_outside(own)
                    || !has_node_port && (is_set(&own["externalIPs"]) || !is_set(&own["externalTrafficPolicy"]))
            },
            "nodePort and externalTrafficPolicy may not be used when `type` is 'ClusterIP'",
        ),
    ),
];

/// Whether a Service is reached from outside of the cluster.
pub(in crate::store) fn is_outside(spec: &Value) -> bool {
    spec["type"] == "NodePort" || spec["type"] == "LoadBalancer"
}

const STORAGE: &Rules = &[
    ("accessModes", Required),
    (
        "accessModes",
        Text(Format(
            |mode| ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"].contains(&mode),
            "must be ReadOnlyMany, ReadWriteMany, ReadWriteOnce or ReadWriteOncePod",
        )),
    ),
    (
        "accessModes",
        Holds(
            |modes| {
                let (all, alone) = (items(Some(modes)), |mode: &Value| mode == "ReadWriteOncePod");
                all.iter().all(alone) || !all.iter().any(alone)
            },
            "may not use ReadWriteOncePod with other access modes",
        ),
    ),
    ("storageClassName", Text(DNS_NAME)),
    ("volumeMode", OneOf(&["Block", "Filesystem"])),
];

fn has_storage(amounts: &Value) -> bool {
    of_json(&amounts["storage"]) > Some(0)
}

const CLAIM: &Rules = &[
    ("", In(STORAGE)),
    ("selector", In(SELECTOR)),
    (
        "",
        Holds(|own| has_storage(&own["resources"]["requests"]), "resources.requests.storage must be greater than zero"),
    ),
];

/// The fields of a PersistentVolume's spec that are no source.
pub(super) const BESIDE_SOURCE: [&str; 9] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];

const DRIVER: Format = Format(
    |name| name.len() <= 63 && is_subdomain(&name.to_lowercase()),
    "must be a DNS name of at most 63 characters",
);

const VOLUME: &Rules = &[
    ("", In(STORAGE)),
    ("capacity", Required),
    (
        "capacity",
        Holds(
            |own| has_storage(own) && own.as_object().is_some_and(|all| all.len() == 1),
            "must have only a storage that is greater than zero",
        ),
    ),
    ("persistentVolumeReclaimPolicy", OneOf(&["Delete", "Recycle", "Retain"])),
    ("hostPath", In(HOST_PATH)),
    ("local", In(&[("path", Required), ("path", Text(NO_BACKSTEP))])),
    ("csi", In(&[("driver volumeHandle", Required), ("driver", Text(DRIVER))])),
    ("nodeAffinity", In(&[("required", Required), ("required", In(NODE_SELECTOR))])),
    ("", Holds(|own| own["local"].is_null() || is_set(&own["nodeAffinity"]), "a local volume requires node affinity")),
    (
        "",
        Holds(
            |own| {
                own.as_object()
                    .into_iter()
                    .flatten()
                    .filter(|(name, _)| !BESIDE_SOURCE.contains(&name.as_str()))
                    .count()
                    == 1
            },
            "must specify exactly one volume type",
        ),
    ),
];

const STORAGE_CLASS: &Rules = &[
    ("provisioner", Required),
    ("provisioner", Text(ANNOTATION)),
    ("reclaimPolicy", OneOf(&["", "Delete", "Retain"])),
    ("allowedTopologies", Unique(&[])),
    (
        "allowedTopologies",
        In(&[
            ("matchLabelExpressions", Required),
            ("matchLabelExpressions", Unique(&["key"])),
            (
                "matchLabelExpressions",
                In(&[("key values", Required), ("key", Text(QUALIFIED)), ("values", Unique(&[]))]),
            ),
        ]),
    ),
];

const CONFIG_MAP: &Rules = &[
    ("data binaryData", Keys(CONFIG_KEY)),
    (
        "",
        Holds(
            |own| own["data"].as_object().into_iter().flatten().all(|(key, _)| own["binaryData"][key].is_null()),
            "a key is both in data and in binaryData",
        ),
    ),
];

const SECRET: &Rules =
    &[("data", Keys(CONFIG_KEY)), ("", Holds(has_keys_of_type, "data lacks the keys that its type requires"))];

fn has_keys_of_type(secret: &Value) -> bool {
    let has = |key: &str| !secret["data"][key].is_null();
    match secret["type"].as_str().and_then(|name| name.strip_prefix("kubernetes.io/")) {
        Some("tls") => has("tls.crt") && has("tls.key"),
        Some("basic-auth") => has("username") || has("password"),
        Some("ssh-auth") => has("ssh-privatekey"),
        Some("dockercfg") => has(".dockercfg"),
        Some("dockerconfigjson") => has(".dockerconfigjson"),
        _ => true,
    }
}
