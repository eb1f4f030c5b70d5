//! The tables of keys are generated from the schemas. `INSTA_UPDATE=always` writes them.

use std::fmt::Write;
use std::process::Command;

use serde_json::Value;

fn output_of(words: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_stormglass")).args(words).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// A page has written text, and then the table, which begins with its head.
fn assert_ends_with_table(page: &str, head: &str, rows: &str) {
    let text = std::fs::read_to_string(page).unwrap();
    let (written, _) = text.split_once(head).unwrap_or_else(|| panic!("{page} has no table that begins with {head}"));
    let generated = format!("{written}{head}{rows}");

    if std::env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        std::fs::write(page, generated).unwrap();
    } else {
        assert!(text == generated, "update {page} with `INSTA_UPDATE=always cargo test --test it docs::generated`");
    }
}

/// The definition of what a key holds, if that has keys of its own. It may be one of several, or be in a list or a map.
fn definition_within<'s>(schema: &'s Value, key: &Value) -> Option<(String, &'s Value)> {
    let mut inner = key;
    while let Some(deeper) = [&inner["items"], &inner["additionalProperties"]].into_iter().find(|it| it.is_object()) {
        inner = deeper;
    }

    let options = inner["anyOf"].as_array().into_iter().flatten().chain([inner]);
    let name = options.filter_map(|option| option["$ref"].as_str()).next()?.rsplit('/').next()?;
    let definition = &schema["$defs"][name];
    definition["properties"].is_object().then(|| (name.into(), definition))
}

/// A row for each key of a scenario, but for those of steps. `shown` has the first path of each definition.
fn add_keys(schema: &Value, of: &Value, path: &str, shown: &mut Vec<(String, String)>, rows: &mut String) {
    let Some(properties) = of["properties"].as_object() else { return };

    for (name, key) in properties.iter().filter(|(name, _)| !["steps", "planted"].contains(&name.as_str())) {
        let path = format!("{path}{name}");
        let mut meaning = key["description"].as_str().unwrap_or_default().replace(['\n', '|'], " ");

        let is_needed = of["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name));
        let default = match &key["default"] {
            _ if is_needed => "needed".to_owned(),
            Value::Null | Value::Object(_) => String::new(),
            Value::String(text) => format!("`{text}`"),
            other => format!("`{other}`"),
        };

        let mut within = definition_within(schema, key);
        if let Some((_, first)) = shown.iter().find(|(known, _)| within.as_ref().is_some_and(|(own, _)| own == known)) {
            meaning += &format!(" It has the keys of `{first}`.");
            within = None;
        }
        writeln!(rows, "| `{path}` | {meaning} | {default} |").unwrap();

        if let Some((definition, parts)) = within {
            let separator = match (key["items"].is_object(), key["additionalProperties"].is_object()) {
                (true, _) => "[].",
                (_, true) => ".NAME.",
                _ => ".",
            };
            shown.push((definition, path.clone()));
            add_keys(schema, parts, &format!("{path}{separator}"), shown, rows);
        }
    }
}

fn assert_has_keys(page: &str, schema: &str) {
    let schema: Value = serde_json::from_str(schema).unwrap();
    let mut rows = String::new();

    add_keys(&schema, &schema, "", &mut Vec::new(), &mut rows);
    assert_ends_with_table(page, "| key | | if not given |\n|---|---|---|\n", &rows);
}

#[test]
fn the_tables_of_keys_are_those_of_the_schemas() {
    assert_has_keys("docs/reference/scenario-keys.md", include_str!("../../../scenarios/schema.json"));
    assert_has_keys("docs/reference/executables-keys.md", &output_of(&["schema", "executables"]));
}
