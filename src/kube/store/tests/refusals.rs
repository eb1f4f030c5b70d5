//! What the store refuses, and in which words.

use super::*;

#[test]
fn what_does_not_fit_is_refused_in_upstreams_words() {
    let mut store = store(StoreConfig::default());
    make(&mut store, "pods", pod("there")).unwrap();
    let set = |template: Value| json!({"metadata": {"name": "s"}, "spec": {"serviceName": "s", "selector": {"matchLabels": {"a": "b"}}, "template": template}});
    let rows = [
        ("pods", pod("there"), 409, "pods \"there\" already exists"),
        (
            "pods",
            json!({"metadata": {"name": "p"}, "spec": {"containers": [], "hostNetwrok": true}}),
            400,
            "Pod in version \"v1\" cannot be handled as a Pod: strict decoding error: unknown field \"spec.hostNetwrok\"",
        ),
        (
            "pods",
            json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": 7}]}}),
            400,
            "Pod in version \"v1\" cannot be handled as a Pod: spec.containers[0].name: expected a string, found a whole \
             number",
        ),
        (
            "pods",
            json!({"metadata": {"name": "p"}, "spec": {"containers": []}}),
            422,
            "Pod \"p\" is invalid: spec.containers: Required value",
        ),
        (
            "pods",
            json!({"spec": {"containers": []}}),
            422,
            "Pod \"\" is invalid: metadata.name: Required value: name or generateName is required",
        ),
        (
            "sts",
            set(json!({"metadata": {"labels": {"a": "c"}}, "spec": {"containers": [{"name": "c", "image": "x"}]}})),
            422,
            "StatefulSet.apps \"s\" is invalid: spec.template.metadata.labels: Invalid value: `selector` does not match \
             template `labels`",
        ),
        (
            "pvc",
            json!({"metadata": {"name": "c"}, "spec": {"storageClassName": "disk"}}),
            422,
            "PersistentVolumeClaim \"c\" is invalid: [spec.accessModes: Required value: at least 1 access mode is required, \
             spec.resources[storage]: Required value]",
        ),
        (
            "job",
            json!({"metadata": {"name": "j"}, "spec": {"template": {"spec": {"containers": [{"name": "c", "image": "x"}]}}}}),
            422,
            "Job.batch \"j\" is invalid: spec.template.spec.restartPolicy: Required value: valid values: [\"OnFailure\" \
             \"Never\"]",
        ),
        (
            "deploy",
            json!({"metadata": {"name": "d"}, "spec": {"replicas": 1_000_000, "selector": {"matchLabels": {"a": "b"}},
                "template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "x"}]}}}}),
            422,
            "Deployment.apps \"d\" is invalid: spec.replicas: Invalid value: 1000000: spec.replicas in body should be less \
             than or equal to 10000",
        ),
        (
            "cm",
            json!({"metadata": {"name": "m", "namespace": "other"}}),
            400,
            "the namespace of the provided object does not match the namespace sent on the request",
        ),
        (
            "cm",
            json!({"metadata": {"name": "m", "resourceVersion": "7"}}),
            400,
            "resourceVersion should not be set on objects to be created",
        ),
    ];
    for (word, value, code, message) in rows {
        let refusal = make(&mut store, word, value).unwrap_err();
        assert_eq!((refusal.code, refusal.message.as_str()), (code, message));
    }
    let pods = kind(&store, "pods");
    let refusal = store.create(pods, "nowhere", pod("p"), Validation::Strict, now(1)).unwrap_err();
    assert_eq!(refusal.message, "namespaces \"nowhere\" not found");
    let refusal = make(&mut store, "nodes", json!({"metadata": {"name": "A_b"}})).unwrap_err();
    assert!(refusal.message.starts_with("Node \"A_b\" is invalid: metadata.name: Invalid value: \"A_b\": a lowercase"));
    let ignored = json!({"metadata": {"name": "m"}, "dta": {}});
    let cm = kind(&store, "cm");
    assert!(store.create(cm, "default", ignored, Validation::Ignore, now(1)).is_ok());
}

#[test]
fn a_value_that_was_written_into_a_name_is_not_quoted() {
    let header = json!({"httpGet": {"port": 80, "httpHeaders": [{"name": "Authorization: hush", "value": ""}]}});
    for (field, value) in [("env", json!([{"name": "PASSWORD=hush"}])), ("livenessProbe", header)] {
        let mut wrong = pod("p");
        wrong["spec"]["containers"][0][field] = value;
        let refusal = make(&mut store(StoreConfig::default()), "pods", wrong).unwrap_err();
        assert!(refusal.message.contains(field) && !format!("{refusal:?}").contains("hush"), "{refusal:?}");
    }
}

#[test]
fn what_is_immutable_and_bound_stays() {
    let mut store = store(StoreConfig::default());
    let change = |store: &mut Store, word: &str, body: Value| {
        let (kind, patch) = (kind(store, word), Patch::Merge(body));
        store.patch(kind, &key("o"), &patch, Part::Whole, Validation::Strict).map_err(|error| error.message)
    };
    make(&mut store, "cm", json!({"metadata": {"name": "o"}, "data": {"a": "b"}, "immutable": true})).unwrap();
    let error = change(&mut store, "cm", json!({"data": {"a": "c"}})).unwrap_err();
    assert_eq!(error, "ConfigMap \"o\" is invalid: data: Forbidden: field is immutable when `immutable` is set");
    change(&mut store, "cm", json!({"metadata": {"labels": {"a": "b"}}})).unwrap();
    let storage = |size: &str| json!({"requests": {"storage": size}});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "volumeName": "v", "resources": storage("1Gi")});
    make(&mut store, "pvc", json!({"metadata": {"name": "o"}, "spec": spec})).unwrap();
    let error = change(&mut store, "pvc", json!({"spec": {"resources": storage("2Gi")}})).unwrap_err();
    assert!(error.ends_with("the storageclass that provisions the pvc must support resize"), "{error}");
}

#[test]
fn what_a_controller_wrote_does_not_hinder_a_user() {
    let mut store = store(StoreConfig::default());
    let mut limited = pod("p");
    limited["spec"]["volumes"] = json!([{"name": "v", "emptyDir": {"sizeLimit": "1Gi"}}]);
    let refusal = make(&mut store, "pods", limited.clone()).unwrap_err();
    assert!(refusal.message.contains("spec.volumes[0].emptyDir.sizeLimit: Forbidden: "), "{}", refusal.message);
    let pods = kind(&store, "pods");
    store.create(pods, "default", limited, Validation::Warn, now(1)).unwrap();
    let label = Patch::Strategic(json!({"metadata": {"labels": {"a": "b"}}}));
    store.patch(pods, &key("p"), &label, Part::Whole, Validation::Strict).unwrap();
    let more = Patch::Strategic(json!({"spec": {"hostAliases": [{"ip": "1.1.1.1"}]}}));
    let refusal = store.patch(pods, &key("p"), &more, Part::Whole, Validation::Strict).unwrap_err();
    assert!(refusal.message.contains("spec.hostAliases: Forbidden: "), "{}", refusal.message);
}
