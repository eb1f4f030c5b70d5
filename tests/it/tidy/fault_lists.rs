//! No file but the table of steps has a list of the names of faults, because a new fault would be missing from it.

use stormglass_lab::__private::steps::{CACHE_ONLY, StepKind};

use super::Finding;
use super::code::Source;

/// The table, and the two lists that give the order in which storms draw their own kinds.
const ALLOWED: [(&str, &str); 3] = [
    ("src/lab/harness/step_kinds/table.rs", ""),
    ("src/programs-kube/storm.rs", "const KINDS"),
    ("src/cache-sim/storm/losses.rs", "const DESTRUCTIVE"),
];

fn is_fault(name: &str) -> bool {
    StepKind::of_any_form(name).is_some_and(StepKind::is_fault) || CACHE_ONLY.iter().any(|kind| kind.name == name)
}

/// The string literals at the start of a text, as long as only a comma or a `|` is between them. Returns the rest too.
fn leading_list(mut text: &str) -> (Vec<&str>, &str) {
    let mut items = Vec::new();

    while let Some((item, rest)) = text.strip_prefix('"').and_then(|inside| inside.split_once('"')) {
        items.push(item);
        match rest.trim_start().strip_prefix([',', '|']) {
            Some(next) => text = next.trim_start(),
            None => return (items, rest),
        }
    }
    (items, text)
}

/// Whether the list at this offset is one of the [`ALLOWED`] ones.
fn is_allowed(source: &Source, at: usize) -> bool {
    let item = source.text[..at].rsplit("\n\n").next().unwrap_or_default();
    ALLOWED.iter().any(|(path, name)| source.path == *path && item.contains(name))
}

/// Finds the arrays and the patterns that consist of two or more names of faults.
pub fn lists(source: &Source) -> Vec<Finding> {
    let code = &source.text[..source.text.len() - source.tests().len()];
    if !source.path.starts_with("src/") {
        return Vec::new();
    }

    let mut found = Vec::new();
    let mut end_of_list = 0;
    for (at, _) in code.match_indices('"') {
        let (items, rest) = leading_list(&code[at..]);
        if at < end_of_list || items.len() < 2 {
            continue;
        }
        end_of_list = code.len() - rest.len();

        if items.iter().all(|item| is_fault(item)) && !is_allowed(source, at) {
            let what = "a list of faults: ask for a property of src/lab/harness/step_kinds/table.rs, or add one".into();
            found.push(Finding { path: source.path.clone(), line: code[..at].matches('\n').count() + 1, what });
        }
    }
    found
}

#[test]
fn an_array_or_a_pattern_of_faults_is_found() {
    for (text, count) in [
        ("const A: [&str; 2] = [\"kill\",\n    \"power_loss\"];", 1),
        ("matches!(kind, \"isolate\" | \"bit_rot\")", 1),
        ("const VERBS: [&str; 3] = [\"patch\", \"drain\", \"taint\"];", 0),
        ("inject(\"kill\", name)", 0),
        ("#[cfg(test)]\nconst A: [&str; 2] = [\"kill\", \"freeze\"];", 0),
    ] {
        assert_eq!(lists(&Source::new("src/programs/a.rs", text)).len(), count, "{text}");
    }
}
