//! What is taken, what is refused, and that the lists are whole.

use serde_json::json;

use super::*;

#[test]
fn a_field_that_would_change_the_outcome_is_refused_with_its_place_and_the_reason() {
    let pod = |spec: Value| ("Pod", json!({"spec": spec}));
    let claim = |spec: Value| ("PersistentVolumeClaim", json!({"spec": spec}));
    let job = |spec: Value| ("Job", json!({"spec": spec}));
    let runtime = |spec: Value| ("AlluxioRuntime", json!({"spec": spec}));
    let rows = [
        (job(json!({"completionMode": "Indexed"})), "spec.completionMode: indexed Jobs are not simulated"),
        (job(json!({"completionMode": "NonIndexed", "backoffLimitPerIndex": 0})), ""),
        (
            job(json!({"podFailurePolicy": {"rules": [{"action": "Ignore"}]}})),
            "spec.podFailurePolicy: it is not simulated",
        ),
        (
            pod(
                json!({"initContainers": [{"name": "s", "restartPolicy": "Always"}, {"name": "s", "restartPolicy": "Never"}]}),
            ),
            "spec.initContainers[1].restartPolicy: only sidecars have a policy",
        ),
        (
            pod(json!({"volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1Gi"}}]})),
            "spec.volumes[0].emptyDir.sizeLimit: no pod is evicted for what it writes",
        ),
        (pod(json!({"volumes": [{"name": "v", "emptyDir": {"sizeLimit": "1Gi", "medium": "Memory"}}]})), ""),
        (pod(json!({"volumes": [{"name": "v", "nfs": {"server": "s"}}]})), "spec.volumes[0].nfs: it is not simulated"),
        (pod(json!({"hostPID": false, "imagePullSecrets": [{"name": "s"}], "securityContext": {"fsGroup": 1}})), ""),
        (pod(json!({"dnsPolicy": "None"})), "spec.dnsPolicy: every name is resolved by the cluster"),
        (
            claim(json!({"dataSource": {"kind": "VolumeSnapshot", "name": "s"}})),
            "spec.dataSource: no disk is filled from a snapshot",
        ),
        (claim(json!({"dataSource": null, "dataSourceRef": {}})), ""),
        (
            (
                "StatefulSet",
                json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete", "whenDeleted": "Retain"}}}),
            ),
            "spec.persistentVolumeClaimRetentionPolicy.whenScaled: claims stay when their pods go",
        ),
        (
            ("Dataset", json!({"spec": {"mounts": [{"mountPoint": "dataset://default/demo"}]}})),
            "spec.mounts[0].mountPoint: only web locations, buckets, pvc://, local:// and file://",
        ),
        (
            runtime(json!({"properties": {"alluxio.master.ufs.timeout": "20s"}})),
            "spec.properties[alluxio.master.ufs.timeout]: it is not simulated",
        ),
        (runtime(json!({"master": {"jvmOptions": ["-Xmx4G"], "properties": {"alluxio.web.ui.enabled": "false"}}})), ""),
        // Its programs write it.
        (("Lease", json!({"spec": {"fancy": 1}})), ""),
    ];
    for ((kind, object), want) in rows {
        let refused = judge(kind, &object).refused;
        let refused: Vec<String> = refused.iter().map(|field| format!("{}: {}", field.place, field.why)).collect();
        let fits = refused.len() == usize::from(!want.is_empty()) && refused.iter().all(|one| one.starts_with(want));
        assert!(fits, "{object}: {refused:?}\nwant {want}");
    }
}

#[test]
fn what_has_no_effect_is_taken_and_named() {
    let runtime = json!({"spec": {"master": {"jvmOptions": ["-Xmx4G"]}, "fuse": {"args": ["fuse"]}}});
    let judged = judge("GooseFSRuntime", &runtime);
    let idle: Vec<String> = judged.idle.iter().map(ToString::to_string).collect();
    assert_eq!((idle.join(" ").as_str(), judged.refused), ("spec.fuse.args spec.master.jvmOptions", Vec::new()));
}

#[test]
fn a_star_stands_for_any_text() {
    for (pattern, text, want) in [
        ("*", "a", true),
        ("a*", "a", true),
        ("a*c", "abbc", true),
        ("*.b", "a.b", true),
        ("*.b", "b", false),
        ("*a*b", "ba", false),
        ("*b*", "ab", true),
    ] {
        assert_eq!(fits(pattern, text), want, "{pattern} {text}");
    }
}

/// The paths of fields that act.
fn acting(at: &str, fields: &Fields) -> Vec<String> {
    let of = |(names, rule): &(&'static str, Rule)| {
        let names = names.split_whitespace().filter(|name| !name.contains('*'));
        let fields = names.map(|name| format!("{at}.{name}"));
        match rule {
            Rule::Acts => fields.collect(),
            Rule::In(inner) => fields.flat_map(|field| acting(&field, inner)).collect(),
            _ => Vec::new(),
        }
    };
    fields.iter().flat_map(of).filter(|field: &String| !field.contains("properties.")).collect()
}

/// Whether the kind's type asks for a field: in an object that has no other.
fn is_known(kind: &crate::kind::Kind, path: &str) -> bool {
    let step = |inner: Value, name: &str| {
        let listed = inner.is_object() && matches!(name, "mounts" | "levels");
        let inner = if listed { json!([inner]) } else { inner };
        json!({ name: inner })
    };
    let object = path.rsplit('.').fold(json!(0), step);
    kind.decode(&object).map_or_else(|misfit| misfit.unknown, |(_, unknown)| unknown).is_empty()
}

#[test]
fn fluid_s_types_know_what_acts_and_nothing_else() {
    let kinds = crate::fluid::kinds(crate::kind::Kinds::builtin());
    for (name, fields) in fluid::KINDS {
        let kind = kinds.get(kinds.by_word(name).unwrap());
        let acting = acting("", fields);
        assert!(acting.len() > 3, "{name}");
        for field in acting.iter().map(|field| field.trim_start_matches('.')).filter(|field| field.starts_with("spec"))
        {
            assert!(is_known(kind, field), "{name}: {field}");
        }
    }
}

/// Run `stormglass schema all > scenarios/fields.txt` when this fails.
#[test]
fn the_stored_table_is_current() {
    assert!(
        include_str!("../../../../scenarios/fields.txt") == pages(),
        "scenarios/fields.txt is out of date: run `stormglass schema all > scenarios/fields.txt`"
    );
}
