//! The tables of flags and keys are generated from `--help` and from the schemas. `INSTA_UPDATE=always` writes them.

use std::fmt::Write;
use std::process::Command;

use serde_json::Value;

/// The row of a flag, for all commands that give it the same help.
struct Flag {
    usage: String,
    meaning: String,
    commands: Vec<String>,
}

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

/// The subcommands in a help text. A line that goes on from the one before it stands further in.
fn subcommands_in(help: &str) -> Vec<String> {
    let Some((_, list)) = help.split_once("<COMMAND>\n") else { return Vec::new() };
    let lines = list.split("Options:").next().unwrap().lines().filter_map(|line| line.strip_prefix("  "));

    let names = lines.filter_map(|line| line.split(' ').next());
    names.filter(|name| !["", "help"].contains(name)).map(String::from).collect()
}

/// The usage of each option, and the first paragraph of its help with its default.
fn options_in(help: &str) -> Vec<(String, String)> {
    let mut options: Vec<(String, String)> = Vec::new();
    let section = help.split_once("Options:\n").map_or("", |(_, rest)| rest);

    for line in section.lines().take_while(|line| line.is_empty() || line.starts_with(' ')) {
        if line.starts_with("      --") || line.starts_with("  -") {
            let (usage, meaning) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
            options.push((usage.replace(['<', '>'], ""), meaning.trim().into()));
        } else if let Some((_, meaning)) = options.last_mut() {
            *meaning = format!("{meaning} {}", line.trim()).trim().into();
        }
    }

    options.retain(|(usage, _)| !usage.ends_with("--help"));
    options
}

#[test]
fn the_table_of_flags_is_that_of_the_help() {
    let mut flags: Vec<Flag> = Vec::new();
    let mut commands = subcommands_in(&output_of(&["--help"]));
    assert!(commands.len() > 10, "{commands:?}");
    commands.reverse();

    while let Some(command) = commands.pop() {
        let help = output_of(&Vec::from_iter(command.split(' ').chain(["-h"])));
        commands.extend(subcommands_in(&help).iter().rev().map(|inner| format!("{command} {inner}")));

        for (usage, meaning) in options_in(&help) {
            match flags.iter_mut().find(|flag| flag.usage == usage && flag.meaning == meaning) {
                Some(flag) => flag.commands.push(command.clone()),
                None => flags.push(Flag { usage, meaning, commands: vec![command.clone()] }),
            }
        }
    }

    let mut rows = String::new();
    flags.sort_by_key(|flag| flag.usage.split("--").nth(1).map(String::from));
    for Flag { usage, meaning, commands } in flags {
        let cell = |text: &str| text.replace('|', "\\|");
        writeln!(rows, "| `{}` | {} | {} |", cell(&usage), commands.join(", "), cell(&meaning)).unwrap();
    }
    assert_ends_with_table("docs/reference/command-line.md", "| flag | commands | meaning |\n|---|---|---|\n", &rows);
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
