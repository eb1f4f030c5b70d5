//! What becomes of the steps of a test, and which steps are named as left out.

use super::*;
use crate::deployment::changes;
use crate::scenario::control_plane::{Entry, TestEntry};

const STORE: &str = "{apiVersion: example.org/v1, kind: Store, metadata: {name: a}, spec: {size: 1}}";

/// One line for each step of the tests in these files, and the warnings without their folder.
fn read_all(files: &[(&str, &str)], namespace: Option<&str>) -> Result<(Vec<String>, Vec<String>), String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        stormglass_lab::harness::search::files::write(&folder.path().join(name), text).unwrap();
    }

    let mut deployment = Deployment::default();
    let entry = Entry::Test(TestEntry { test: folder.path().into(), namespace: namespace.map(String::from) });
    changes::read(&[entry], &mut deployment)?;

    let line = |change: &changes::Change| match &change.action {
        Action::Kubectl(words) => format!("kubectl {}", words.join(" ")),
        Action::Wait(words) => format!("wait {}", words.join(" ")),
        Action::Write(how, own) => format!("{how:?} {} {} {}", own.subject(), own.namespace, own.object["spec"]),
        Action::Assert(own) => format!("assert {} {}", own.subject(), own.object["status"]),
        Action::Delete(own) => format!("delete {}", own.subject()),
        Action::CleanUp(own) => format!("clean up {} {}", own.subject(), own.namespace),
        Action::Deny(own) => format!("deny {}", own.subject()),
        Action::Sleep(time) => format!("sleep {time}"),
    };
    let prefix = format!("{}/", folder.path().display());
    let warnings = deployment.warnings.iter().map(|warning| warning.replace(&prefix, ""));
    Ok((deployment.changes.iter().map(line).collect(), warnings.collect()))
}

#[test]
fn a_step_of_kuttl_deletes_and_runs_commands_before_it_applies_and_asserts() {
    let step = "apiVersion: kuttl.dev/v1beta1
kind: TestStep
delete: [{apiVersion: v1, kind: Secret, name: old}]
commands:
  - {command: kubectl scale statefulset/a --replicas=0, namespaced: true}
  - script: kubectl get pods | grep a
";
    let files = [
        ("grow/10-step.yaml", step),
        ("grow/10-errors.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: a-0}}"),
        ("grow/2-assert.yaml", "{apiVersion: example.org/v1, kind: Store, status: {ready: true, size: '1'}}"),
        ("grow/2-install.yaml", STORE),
        ("grow/README.md", ""),
    ];
    let (steps, warnings) = read_all(&files, None).unwrap();

    assert_eq!(
        steps,
        [
            "Apply namespace/test-grow  null",
            r#"Apply store/a test-grow {"size":1}"#,
            r#"assert store {"ready":true,"size":"1"}"#,
            "delete secret/old",
            "kubectl scale statefulset/a --replicas=0 --namespace test-grow",
            "deny pod/a-0",
        ]
    );
    assert_eq!(warnings, ["grow/10-step.yaml:6: the `script` is left out"]);
}

#[test]
fn a_test_of_chainsaw_has_its_bindings_and_its_templates() {
    let test = "apiVersion: chainsaw.kyverno.io/v1alpha1
kind: Test
metadata: {name: Grow}
spec:
  bindings: [{name: size, value: 3}]
  steps:
    - use: {template: ../make.yaml, with: {bindings: [{name: name, value: b}]}}
    - try:
        - assert:
            resource:
              apiVersion: example.org/v1
              kind: Store
              status: {(size == $size): true, (parse_yaml(a)): b}
        - wait: {apiVersion: v1, kind: Pod, name: b-0, for: {condition: {name: Ready}}}
        - script: {content: ./check.sh}
        - apply: {file: ../make.yaml, expect: [check: {($error != null): true}]}
        - delete: {ref: {apiVersion: example.org/v1, kind: Store, name: b}}
      catch: [events: {}]
";
    let template = "kind: StepTemplate
spec:
  try:
    - apply:
        resource:
          apiVersion: example.org/v1
          kind: Store
          metadata: {name: ($name)}
          spec:
            size: ($size)
            url: (join('.', [$name, $namespace]))
";
    let files = [("a/chainsaw-test.yaml", test), ("make.yaml", template)];
    let (steps, warnings) = read_all(&files, Some("default")).unwrap();

    assert_eq!(
        steps,
        [
            r#"Apply store/b default {"size":3,"url":"b.default"}"#,
            r#"assert store {"(size == `3`)":true}"#,
            "wait pod/b-0 --for=condition=Ready -n default",
            "delete store/b",
        ]
    );
    assert_eq!(
        warnings,
        [
            "a/chainsaw-test.yaml: without effect: `catch` (line 18)",
            "a/chainsaw-test.yaml:10: the check of `(parse_yaml(a))` is left out, since only Chainsaw can compute it",
            "a/chainsaw-test.yaml:15: the `script` is left out",
            "a/chainsaw-test.yaml:16: the `apply` that must have no effect is left out",
        ]
    );
}

#[test]
fn an_object_is_cleaned_up_only_for_a_later_test_with_its_namespace_or_its_name() {
    let other = STORE.replace("name: a", "name: b");
    let clean_ups = |later: &str, namespace| {
        let files = [("a/00-install.yaml", STORE), ("a/00-assert.yaml", STORE), ("b/00-more/stores.yaml", later)];
        let (mut steps, _) = read_all(&files, namespace).unwrap();
        steps.retain(|step| step.starts_with("clean up"));
        steps.join(", ")
    };

    assert_eq!(clean_ups(&other, None), "");
    assert_eq!(clean_ups(&other, Some("default")), "clean up store/a default");
    assert_eq!(clean_ups(&format!("{{kind: List, items: [{STORE}]}}"), None), "clean up store/a test-b");
}

#[test]
fn numbered_manifests_are_no_test() {
    let error = read_all(&[("00-crd.yaml", STORE), ("01-operator.yaml", STORE)], None).unwrap_err();
    assert!(error.ends_with("has no test of Chainsaw or kuttl"), "{error}");
}

/// A file of Chainsaw whose first step is in line 6.
fn chainsaw_test(steps: &str) -> String {
    format!("apiVersion: chainsaw.kyverno.io/v1alpha1\nkind: Test\nmetadata: {{name: a}}\nspec:\n  steps:\n{steps}")
}

#[test]
fn each_key_of_chainsaw_acts_or_gets_a_warning() {
    let test = chainsaw_test(&format!(
        "    - tyr: [apply: {{resource: {STORE}}}]
    - use: {{template: ../shared/make.yaml}}
    - try:
        - patch: {{subresource: status, file: store.yaml, timeout: 5s}}
        - patch: {{subresource: scale, file: store.yaml}}
        - delete: {{file: store.yaml, deletionPropagationPolicy: Background}}
        - delete: {{file: store.yaml, deletionPropagationPolicy: Orphan}}
"
    ));
    let files = [
        (".chainsaw.yaml", "kind: Configuration"),
        ("a/chainsaw-test.yaml", test.as_str()),
        ("a/store.yaml", STORE),
        ("shared/make.yaml", "{kind: StepTemplate, spec: {try: [apply: {file: store.yaml}]}}"),
    ];
    let (steps, warnings) = read_all(&files, Some("default")).unwrap();

    assert_eq!(
        steps,
        [
            r#"Apply store/a default {"size":1}"#,
            r#"PatchStatus store/a default {"size":1}"#,
            "delete store/a",
            "delete store/a",
        ]
    );
    assert_eq!(
        warnings,
        [
            ".chainsaw.yaml: the configuration of the suite is left out",
            "a/chainsaw-test.yaml: without effect: `timeout` (line 9)",
            "a/chainsaw-test.yaml:10: the `patch` of that subresource is left out",
            "a/chainsaw-test.yaml:12: the key `deletionPropagationPolicy` is left out",
            "a/chainsaw-test.yaml:6: the key `tyr` is left out",
        ]
    );
}

#[test]
fn bindings_that_double_are_cut_off() {
    let doubling = "{name: text, value: '(concat($text, $text))'}, ".repeat(60);
    let test = chainsaw_test(&format!(
        "    - bindings: [{{name: text, value: ab}}, {doubling}]
      try: [apply: {{resource: {{apiVersion: v1, kind: ConfigMap, data: {{text: ($text)}}}}}}]
"
    ));
    let (steps, warnings) = read_all(&[("chainsaw-test.yaml", test.as_str())], Some("default")).unwrap();

    assert_eq!(steps, [""; 0]);
    assert_eq!(warnings, ["chainsaw-test.yaml:7: the object with a value that only Chainsaw can compute is left out"]);
}

#[test]
fn each_file_and_key_of_kuttl_acts_or_gets_a_warning() {
    let step = "apiVersion: kuttl.dev/v1beta1
kind: TestStep
comands: []
commands: [{command: kubectl label pod/a b=c -n other, namespaced: true}]
";
    let files = [
        ("a/00-label.yaml", step),
        ("a/01-errors.gotmpl.yaml", "{apiVersion: v1, kind: Pod, metadata: {name: in-{{ .Namespace }}}}"),
        ("a/02-install.gotmpl.yaml", "kind: Pod\nmetadata: {name: {{ .Vars.name }}}"),
        ("a/03-check/assert.yaml", STORE),
        ("a/04-assert.old.yaml", STORE),
    ];
    let (steps, warnings) = read_all(&files, Some("default")).unwrap();

    assert_eq!(steps, ["kubectl label pod/a b=c -n other", "deny pod/in-default", "assert store/a null"]);
    assert_eq!(
        warnings,
        [
            "a/00-label.yaml:3: the key `comands` is left out",
            "a/02-install.gotmpl.yaml:2: the file that only kuttl can fill in is left out",
            "a/04-assert.old.yaml: the file is left out, since it is no part of a step",
        ]
    );
}
