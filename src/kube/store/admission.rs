//! What a new object gets from the cluster that it enters.
//!
//! Of kube-apiserver's admission plugins: DefaultStorageClass, Priority and PersistentVolumeClaimResize; of its registries: a
//! Service's address, a Job's selector, a Pod's first status. Differs: no service accounts, limit ranges or quotas; the
//! protection controller adds the finalizers of StorageObjectInUseProtection.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::{Map, Value, json};

use super::failure::{FieldError, Refusal, forbidden, forbidden_field, invalid};
use super::meta::Meta;
use super::{Object, Selection, Store, validate};
use crate::kind::{Body, Kind};
use crate::matching::amount::whole;

/// The annotation of the class that claims without one get.
const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// Addresses of services: kubeadm's `10.96.0.0/12`; `.1` is the API server's and `.10` the DNS server's.
const SERVICE_NETWORK: u32 = u32::from_be_bytes([10, 96, 0, 0]);
/// The first address that is given.
const SERVICE_FIRST: u32 = 16;

pub(super) fn on_create(store: &mut Store, kind: &Kind, meta: &mut Meta, body: &mut Body) -> Result<(), Refusal> {
    match kind.kind.as_str() {
        "Pod" => {
            priority(store, body).map_err(|why| forbidden(kind, meta.name.as_deref().unwrap_or_default(), &why))?;
            let is_set = |field: &str| body.get("spec").is_some_and(|spec| validate::is_set(&spec[field]));
            if is_set("nodeName") && is_set("schedulingGates") {
                let error =
                    forbidden_field("spec.nodeName", "cannot be set until all schedulingGates have been cleared");
                return Err(invalid(kind, meta.name.as_deref().unwrap_or_default(), &[error]));
            }
            pod_status(body);
        }
        "PersistentVolumeClaim" => default_class(store, body),
        "Service" => address(store, body),
        "Job" => {
            job_selector(meta, body).map_err(|why| invalid(kind, meta.name.as_deref().unwrap_or_default(), &[why]))?
        }
        _ => {}
    }
    Ok(())
}

pub(super) fn on_update(store: &Store, kind: &Kind, old: &Object, body: &mut Body) -> Result<(), Refusal> {
    match kind.kind.as_str() {
        "PersistentVolumeClaim" => return resize(store, kind, old, body),
        "Service" => body.change("spec", |spec| keep_address(old.at("spec").unwrap_or(&Value::Null), spec)),
        _ => {}
    }
    Ok(())
}

/// A Service keeps what it was given, and drops what its new type has no use for.
fn keep_address(was: &Value, spec: &mut Value) {
    for field in ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"] {
        if !validate::is_set(&spec[field]) && !was[field].is_null() {
            spec[field] = was[field].clone();
        }
    }
    if validate::is_outside(was) && !validate::is_outside(spec) {
        let had =
            |port: &Value| was["ports"].as_array().into_iter().flatten().any(|own| own["nodePort"] == port["nodePort"]);
        for port in spec["ports"].as_array_mut().into_iter().flatten().filter(|port| had(port)) {
            port.as_object_mut().map(|port| port.remove("nodePort"));
        }
        for field in ["externalTrafficPolicy", "allocateLoadBalancerNodePorts"] {
            spec.as_object_mut().filter(|own| own.get(field) == was.get(field)).map(|own| own.remove(field));
        }
    }
}

/// A pod gets the priority of its class, or of the default class, and may not name another.
fn priority(store: &Store, body: &mut Body) -> Result<(), String> {
    const PREEMPTS: &str = "PreemptLowerPriority";
    let Some(spec) = body.get("spec").filter(|spec| spec.is_object()) else { return Ok(()) };
    let (named, all) = (spec["priorityClassName"].as_str().unwrap_or_default(), Selection::default());
    let classes = store.kinds.by_word("priorityclasses").into_iter().flat_map(|kind| store.list(kind, &all));
    let value = |class: &Object| class.at("value").and_then(Value::as_i64).unwrap_or(0);
    let fits = |class: &Object| {
        if named.is_empty() { class.at("globalDefault") == Some(&json!(true)) } else { class.key.name == named }
    };
    let class = classes.filter(|class| fits(class)).min_by_key(|class| value(class));
    let number = match (named, class) {
        (_, Some(class)) => value(class),
        ("", _) => 0,
        ("system-node-critical", _) => 2_000_001_000,
        ("system-cluster-critical", _) => 2_000_000_000,
        _ => return Err(format!("no PriorityClass with name {named} was found")),
    };
    let policy = class.and_then(|class| class.at("preemptionPolicy")).cloned().unwrap_or_else(|| PREEMPTS.into());
    let fields = [
        ("priority", "integer value of priority", json!(number)),
        ("preemptionPolicy", "string value of PreemptionPolicy", policy),
    ];
    for (field, what, computed) in &fields {
        // Without a class, upstream leaves a pod's own policy alone.
        if let Some(own) = spec.get(field).filter(|own| *own != computed && (class.is_some() || *field == "priority")) {
            return Err(format!(
                "the {what} ({own}) must not be provided in pod spec; priority admission controller computed {computed} from the given PriorityClass name"
            ));
        }
    }
    body.change("spec", |spec| {
        if let Some(class) = class {
            spec["priorityClassName"] = class.key.name.clone().into();
        }
        for (field, _, computed) in fields {
            if spec[field].is_null() {
                spec[field] = computed;
            }
        }
    });
    Ok(())
}

/// A bound claim may ask for more only if its class allows that.
fn resize(store: &Store, kind: &Kind, old: &Object, new: &Body) -> Result<(), Refusal> {
    let size =
        |body: &Body| whole(&Quantity(body.get("spec")?.pointer("/resources/requests/storage")?.as_str()?.to_owned()));
    let class = old
        .at("spec.storageClassName")
        .and_then(Value::as_str)
        .and_then(|name| store.find_word("storageclasses", "", name));
    if size(new) <= size(&old.body) || class.is_some_and(|class| class.at("allowVolumeExpansion") == Some(&json!(true)))
    {
        return Ok(());
    }
    let why = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
    Err(forbidden(kind, &old.key.name, why))
}

fn pod_status(body: &mut Body) {
    let class = qos(body.get("spec"));
    body.insert("status", json!({"phase": "Pending", "qosClass": class}));
}

/// `v1/helper/qos.GetPodQOS`, for CPU and memory.
fn qos(spec: Option<&Value>) -> &'static str {
    let lists = ["containers", "initContainers"].map(|list| spec.and_then(|spec| spec.get(list)));
    let containers: Vec<&Value> = lists.into_iter().flatten().filter_map(Value::as_array).flatten().collect();
    let amount = |container: &Value, bound: &str, resource: &str| {
        container.pointer(&format!("/resources/{bound}/{resource}")).cloned().filter(|amount| !amount.is_null())
    };
    let resources = ["cpu", "memory"];
    let any = |container: &&Value| {
        resources.iter().any(|r| amount(container, "limits", r).is_some() || amount(container, "requests", r).is_some())
    };
    let guaranteed = |container: &&Value| {
        resources.iter().all(|r| {
            let limit = amount(container, "limits", r);
            limit.is_some() && limit == amount(container, "requests", r)
        })
    };
    match () {
        () if !containers.iter().any(any) => "BestEffort",
        () if containers.iter().all(guaranteed) => "Guaranteed",
        () => "Burstable",
    }
}

/// A claim that says nothing of a class gets the default one; an empty name asks for none.
fn default_class(store: &Store, body: &mut Body) {
    let Some(classes) = store.kinds.by_kind("storage.k8s.io/v1", "StorageClass") else { return };
    if body.get("spec").is_none_or(|spec| !spec.is_object() || spec.get("storageClassName").is_some()) {
        return;
    }
    let all = Selection::default();
    let annotated = |annotations: &std::collections::BTreeMap<String, String>| {
        annotations.get(DEFAULT_CLASS).is_some_and(|value| value == "true")
    };
    let defaults = store.list(classes, &all).filter(|class| class.meta.annotations.as_ref().is_some_and(annotated));
    // Of several, the newest; then by name.
    let newest = defaults.max_by_key(|class| (class.meta.creation_timestamp.clone(), std::cmp::Reverse(&class.key)));
    if let Some(class) = newest {
        body.change("spec", |spec| spec["storageClassName"] = class.key.name.clone().into());
    }
}

/// The next address; upstream draws one at random.
fn address(store: &mut Store, body: &mut Body) {
    let Some(spec) = body.get("spec").filter(|spec| spec.is_object()) else { return };
    let external = spec.get("type").and_then(Value::as_str) == Some("ExternalName");
    let own = spec.get("clusterIP").and_then(Value::as_str).filter(|ip| !ip.is_empty()).map(str::to_owned);
    if external {
        return;
    }
    let ip = own.unwrap_or_else(|| {
        store.addresses = store.addresses.saturating_add(1);
        std::net::Ipv4Addr::from(SERVICE_NETWORK + SERVICE_FIRST + store.addresses).to_string()
    });
    body.change("spec", |spec| {
        spec["clusterIPs"] = json!([ip]);
        spec["clusterIP"] = ip.into();
        // Nothing says which family the endpoints of such a Service have.
        let (families, policy) =
            match spec["clusterIP"] == "None" && spec["selector"].as_object().is_none_or(Map::is_empty) {
                true => (json!(["IPv4", "IPv6"]), "RequireDualStack"),
                false => (json!(["IPv4"]), "SingleStack"),
            };
        for (field, usual) in [("ipFamilies", families), ("ipFamilyPolicy", policy.into())] {
            if spec.get(field).is_none() {
                spec[field] = usual;
            }
        }
    });
}

/// Unless it brings its own, a Job selects the pods that carry its uid.
fn job_selector(meta: &mut Meta, body: &mut Body) -> Result<(), FieldError> {
    let own = |spec: &Value| !spec.is_object() || spec.get("manualSelector") == Some(&Value::Bool(true));
    let Some(spec) = body.get("spec").filter(|spec| !own(spec)) else { return Ok(()) };
    if spec["selector"].as_object().is_some_and(|selector| !selector.is_empty()) {
        return Err(forbidden_field("spec.selector", "`selector` is generated, unless `manualSelector` is true"));
    }
    // Upstream's default shares the template's map, and so gets the generated labels too.
    let template = spec["template"]["metadata"]["labels"].as_object().filter(|labels| !labels.is_empty());
    let shares = template.is_some() && meta.labels.as_ref().is_some_and(|labels| json!(labels) == json!(template));
    let uid = meta.uid.clone().unwrap_or_default();
    let name = meta.name.clone().unwrap_or_default();
    let labels = [
        ("batch.kubernetes.io/controller-uid", &uid),
        ("batch.kubernetes.io/job-name", &name),
        ("controller-uid", &uid),
        ("job-name", &name),
    ];
    body.change("spec", |spec| {
        spec["selector"] = json!({"matchLabels": {"batch.kubernetes.io/controller-uid": uid}});
        for (label, value) in labels {
            spec["template"]["metadata"]["labels"][label] = json!(value);
        }
    });
    if shares || meta.labels.is_none() {
        meta.labels.get_or_insert_default().extend(labels.map(|(label, value)| (label.to_owned(), value.clone())));
    }
    Ok(())
}
