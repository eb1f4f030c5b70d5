//! A test of Chainsaw: the steps in its `chainsaw-test.yaml`, and the files that those steps name.

use std::path::Path;

use serde_json::{Value, json};
use stormglass_programs_kube::Write;
use stormglass_programs_kube::expected::HIDDEN_EXPRESSION;

use super::bindings::Bindings;
use super::keys::{REFERENCE, chainsaw as keys};
use super::{Reader, identity_of, items_of, objects_in};
use crate::deployment::changes::{Action, InNamespace};
use crate::deployment::manifests::collect_of_test;
use crate::deployment::yaml::Node;

/// The keys beside an operation.
const OPTIONS: [&str; 4] = ["compiler", "continueOnError", "description", "timeout"];
/// These operations only print.
const REPORTS: [&str; 4] = ["describe", "events", "get", "podLogs"];

pub fn is_test(file: &Path) -> bool {
    file.file_name().is_some_and(|name| name == "chainsaw-test.yaml" || name == "chainsaw-test.yml")
}

pub fn read(file: &Path, reader: &mut Reader<'_>) -> Result<(), String> {
    for test in objects_in(file)? {
        let spec = test.required("spec")?;
        if spec.flag_at("skip") == Ok(Some(true)) {
            reader.warn(&test, "the test has `skip`, so it is left out");
            continue;
        }
        if let Some(cluster) = spec.get("cluster") {
            reader.warn(cluster, "the test on another cluster is left out");
            continue;
        }

        reader.begin_test(test.required("metadata")?.required("name")?.text()?, spec.text_at("namespace")?);
        reader.check_keys(&test, &keys::DOCUMENT)?;
        reader.check_keys(spec, &keys::TEST)?;

        // Each scenario runs the whole test with bindings of its own.
        let scenarios = spec.items_at("scenarios");
        if let Some(first) = scenarios.first() {
            reader.check_keys(first, &keys::SCENARIO)?;
        }
        for later in scenarios.iter().skip(1) {
            reader.warn(later, "this scenario of the test is left out");
        }
        let bindings = Bindings::of_namespace(&reader.namespace()).with(scenarios.first().unwrap_or(&test)).with(spec);

        let is_template = spec.flag_at("template")?.unwrap_or(true);
        for step in spec.items_at("steps") {
            let is_template = step.flag_at("template")?.unwrap_or(is_template);
            read_step(step, &Scope { bindings: bindings.with(step), is_template }, reader)?;
        }
    }
    Ok(())
}

/// What an operation gets from its test and its step.
#[derive(Clone)]
struct Scope {
    bindings: Bindings,
    /// Whether the objects that it writes have expressions.
    is_template: bool,
}

fn read_step(step: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<(), String> {
    if let Some(cluster) = step.get("cluster") {
        reader.leave_out(cluster, "the step on another cluster");
        return Ok(());
    }

    reader.check_keys(step, &keys::STEP)?;

    if let Some(used) = step.get("use") {
        reader.check_keys(used, &keys::USE)?;
        if let Some(with) = used.get("with") {
            reader.check_keys(with, &keys::WITH)?;
        }

        let path = used.required("template")?;
        for template in reader.objects_at(path, path.text()?)?.unwrap_or_default() {
            let spec = template.required("spec")?;
            reader.check_keys(&template, &keys::DOCUMENT)?;
            reader.check_keys(spec, &keys::STEP_TEMPLATE)?;

            // The bindings of a template are defaults, which may in turn use those of its caller.
            let with = used.get("with").unwrap_or(used);
            let bindings = scope.bindings.with(with).with(spec).with(with);
            read_operations(spec, &Scope { bindings, ..*scope }, reader)?;
        }
    }
    read_operations(step, scope, reader)
}

/// `catch` runs only after a failure, so it is no part of the test's work.
fn read_operations(step: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<(), String> {
    for entry in step.items_at("try").iter().chain(step.items_at("finally")) {
        for (kind, operation) in entry.entries()? {
            if OPTIONS.contains(&kind) {
                reader.check_key(kind, operation, &keys::OPTIONS);
                continue;
            }

            let is_template = operation.flag_at("template")?.unwrap_or(scope.is_template);
            let scope = Scope { bindings: scope.bindings.with(operation), is_template };

            if entry.flag_at("continueOnError")? == Some(true) || operation.get("cluster").is_some() {
                reader.leave_out(operation, format_args!("the `{kind}` that may fail, or that is on another cluster,"));
            } else {
                read_operation(kind, operation, &scope, reader)?;
            }
        }
    }

    for entry in step.items_at("cleanup") {
        reader.warn(entry, "the `cleanup` is left out");
    }
    Ok(())
}

fn read_operation(kind: &str, operation: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<(), String> {
    let expects_error = ["expect", "check"].iter().filter_map(|key| operation.get(key)).any(|own| {
        let text = own.json().to_string();
        text.contains("$error") && !text.contains(r#""($error == null)":true"#) && !text.contains(r#""($error)":null"#)
    });
    let check = operation.get("check").map(|check| check.json().to_string()).unwrap_or_default();
    if expects_error || check.contains("$stderr") || operation.flag_at("dryRun")? == Some(true) {
        reader.warn(operation, format_args!("the `{kind}` that must have no effect is left out"));
        return Ok(());
    }

    check_operation(kind, operation, reader)?;
    let subresource = operation.text_at("subresource")?.filter(|name| !name.is_empty());

    match kind {
        "patch" if subresource == Some("status") => read_write(Some(Write::PatchStatus), operation, scope, reader)?,
        _ if subresource.is_some() => reader.leave_out(operation, format_args!("the `{kind}` of that subresource")),
        "apply" | "create" => read_write(Some(Write::Apply), operation, scope, reader)?,
        "patch" => read_write(Some(Write::Patch), operation, scope, reader)?,
        "update" => read_write(Some(Write::Update), operation, scope, reader)?,
        "delete" => read_write(None, operation, scope, reader)?,
        "assert" | "error" => read_assertion(kind, operation, scope, reader)?,
        "wait" => read_wait(operation, scope, reader),
        "sleep" => match operation.required("duration")?.text()?.parse() {
            Ok(time) => reader.add(operation, Action::Sleep(time)),
            Err(_) => reader.leave_out(operation, "the `sleep` with more than one unit"),
        },
        "script" | "command" => {
            let line = match operation.text_at("content")? {
                Some(content) => content.to_owned(),
                None => {
                    let words = [operation.texts_at("entrypoint")?, operation.texts_at("args")?].concat();
                    let words =
                        Vec::from_iter(words.iter().map(|word| word.replace("$NAMESPACE", &reader.namespace())));
                    shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default()
                }
            };
            let words = reader.words_of(&line).filter(|_| operation.get("env").is_none());
            let is_read = reader.add_command(operation, kind, words);

            if let Some(check) = operation.get("check").filter(|_| is_read) {
                reader.warn(check, format_args!("the `check` of the `{kind}` is left out"));
            }
        }
        _ if REPORTS.contains(&kind) => {
            reader.warn(operation, format_args!("the `{kind}` only prints, and is left out"))
        }
        _ => reader.leave_out(operation, format_args!("the `{kind}`")),
    }
    Ok(())
}

/// Warns of the parts of an operation that do not act.
fn check_operation(kind: &str, operation: &Node, reader: &mut Reader<'_>) -> Result<(), String> {
    let known = match kind {
        "apply" | "create" | "patch" | "update" => keys::WRITE,
        "delete" => keys::DELETE,
        "assert" | "error" => keys::ASSERTION,
        "wait" => keys::WAIT,
        "sleep" => keys::SLEEP,
        "script" | "command" => keys::COMMAND,
        _ => return Ok(()),
    };
    reader.check_keys(operation, &known)?;

    if let Some(reference) = operation.get("ref") {
        reader.check_keys(reference, &REFERENCE)?;
    }
    // Each write must succeed anyway.
    for expectation in operation.items_at("expect") {
        if !expectation.json().to_string().contains("$error") {
            reader.warn(expectation, format_args!("the `expect` of the `{kind}` is left out"));
        }
    }
    Ok(())
}

/// The objects in the file of an operation, or the one within that operation.
fn objects_of(operation: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<Vec<Node>, String> {
    let Some(path) = operation.get("file") else {
        return Ok(items_of(operation.get("ref").map_or_else(|| operation.required("resource"), Ok)?.clone()));
    };

    if let Some(Value::String(written)) = scope.bindings.fill(&path.json()) {
        return Ok(reader.objects_at(path, &written)?.unwrap_or_default());
    }
    reader.leave_out(path, "the file whose name only Chainsaw can compute");
    Ok(Vec::new())
}

/// Without `how`, the operation is a deletion.
fn read_write(how: Option<Write>, operation: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<(), String> {
    for node in objects_of(operation, scope, reader)? {
        node.required("apiVersion")?;
        node.required("kind")?;

        let mut written = node.json();
        if operation.get("ref").is_some() {
            written["metadata"] = written.clone();
        }
        let filled = if scope.is_template { scope.bindings.fill(&written) } else { Some(written) };
        let Some(object) = filled else {
            reader.leave_out(&node, "the object with a value that only Chainsaw can compute");
            continue;
        };

        let own = InNamespace { object, namespace: reader.namespace() };
        match how {
            Some(how) => {
                collect_of_test(reader.deployment, &node.with_json(&own.object))?;
                reader.add(&node, Action::Write(how, own));
            }
            None => reader.add(&node, Action::Delete(identity_of(own))),
        }
    }
    Ok(())
}

fn read_assertion(kind: &str, operation: &Node, scope: &Scope, reader: &mut Reader<'_>) -> Result<(), String> {
    for node in objects_of(operation, scope, reader)? {
        let mut unread = Vec::new();
        let object = scope.bindings.expect(&node.json(), &mut unread).unwrap_or_default();

        // With fewer fields, an `error` would match more objects. Without its name, an assertion would too.
        let loses_name = node.json()["metadata"]["name"].is_string() && object["metadata"]["name"].is_null();
        let has_type = object["apiVersion"].is_string() && object["kind"].is_string();
        if !has_type || loses_name || kind == "error" && !unread.is_empty() {
            reader.leave_out(&node, format_args!("the `{kind}` that only Chainsaw can compute"));
            continue;
        }

        for key in &unread {
            let key = if object["kind"] == "Secret" { HIDDEN_EXPRESSION } else { key };
            reader.warn(&node, format_args!("the check of `{key}` is left out, since only Chainsaw can compute it"));
        }
        let own = InNamespace { object, namespace: reader.namespace() };
        reader.add(&node, if kind == "error" { Action::Deny(own) } else { Action::Assert(own) });
    }
    Ok(())
}

fn read_wait(operation: &Node, scope: &Scope, reader: &mut Reader<'_>) {
    let own = scope.bindings.fill(&operation.json()).unwrap_or_default();
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), String::from);
    let with_value =
        |test: &Value| if test["value"].is_null() { String::new() } else { format!("={}", text(&test["value"])) };

    let wanted = &own["for"];
    let test = match (&wanted["condition"], &wanted["jsonPath"]) {
        (condition @ Value::Object(_), _) => format!("condition={}{}", text(&condition["name"]), with_value(condition)),
        (_, field @ Value::Object(_)) => format!("jsonpath={}{}", text(&field["path"]), with_value(field)),
        _ if wanted["deletion"].is_object() => "delete".into(),
        _ => return reader.leave_out(operation, "the `wait`"),
    };

    let kind = text(&own["kind"]).to_lowercase();
    let selection = match (&own["name"], &own["selector"]) {
        (Value::String(name), _) => vec![format!("{kind}/{name}")],
        (_, Value::String(selector)) => vec![kind, format!("--selector={selector}")],
        _ => vec![kind, "--all".into()],
    };
    let namespace = text(own.get("namespace").unwrap_or(&json!(reader.namespace())));

    let words = [vec!["wait".into()], selection, vec![format!("--for={test}"), "-n".into(), namespace]].concat();
    reader.add(operation, Action::of_command(words));
}
