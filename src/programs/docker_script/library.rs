//! Takes from `library.py` only the definitions that a script uses, so that the script stays short.

use std::collections::BTreeSet;

const LIBRARY: &str = include_str!("library.py");

/// An import, a constant, a function or a class.
struct Definition {
    name: &'static str,
    text: &'static str,
}

/// The parts of the library that a script needs, in the library's order.
pub struct Excerpt {
    pub imports: String,
    pub constants: String,
    pub functions: String,
}

const fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

fn first_name(text: &str) -> &str {
    text.split(|character| !is_in_name(character)).next().unwrap_or_default()
}

fn is_import(text: &str) -> bool {
    text.starts_with("import ") || text.starts_with("from ")
}

fn is_function(text: &str) -> bool {
    ["def ", "class ", "@"].iter().any(|start| text.starts_with(start))
}

/// The formatter puts two empty lines between functions, and each import or constant has one line.
fn definitions() -> Vec<Definition> {
    let mut all = Vec::new();
    let (head, functions) = LIBRARY.split_once("\n\n\n").unwrap_or_default();

    for text in head.lines().skip(1).filter(|line| !line.is_empty()) {
        let names = if is_import(text) { text.rsplit("import ").next().unwrap_or_default() } else { first_name(text) };
        all.push(Definition { name: first_name(names), text });
    }
    for text in functions.split("\n\n\n").map(str::trim_end) {
        let line = text.lines().find(|line| !line.starts_with('@')).unwrap_or_default();
        all.push(Definition { name: first_name(line.split_once(' ').unwrap_or_default().1), text });
    }
    all
}

/// The names that code calls or looks into, and its classes and constants. A word in a comment is none of those.
fn names_in(code: &str) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();

    for line in code.lines().map(str::trim).filter(|line| !line.starts_with('#') && !line.starts_with("\"\"\"")) {
        for (start, _) in line.match_indices(is_in_name) {
            if line[..start].ends_with(|before| is_in_name(before) || before == '.') {
                continue;
            }

            let name = first_name(&line[start..]);
            if name.starts_with(char::is_uppercase) || line[start + name.len()..].starts_with(['(', '.']) {
                names.insert(name);
            }
        }
    }
    names
}

pub fn excerpt_for(code: &str) -> Excerpt {
    let all = definitions();
    let mut used = BTreeSet::from(["annotations"]);
    let mut waiting = Vec::from_iter(names_in(code));

    while let Some(name) = waiting.pop() {
        if let Some(definition) = all.iter().find(|definition| definition.name == name)
            && used.insert(definition.name)
        {
            waiting.extend(names_in(definition.text));
        }
    }

    let joined = |fits: &dyn Fn(&str) -> bool, separator: &str| {
        let texts = all.iter().filter(|definition| used.contains(definition.name)).map(|definition| definition.text);
        Vec::from_iter(texts.filter(|text| fits(text))).join(separator)
    };
    Excerpt {
        imports: joined(&is_import, "\n"),
        constants: joined(&|text| !is_import(text) && !is_function(text), "\n"),
        functions: joined(&is_function, "\n\n\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excerpt_has_what_its_code_uses_and_nothing_else() {
        let Excerpt { imports, constants, functions } = excerpt_for("# kill(it)\nfreeze('db-1', 1)");

        for name in ["def freeze", "def if_running", "def call", "class Inconclusive"] {
            assert!(functions.contains(name), "{name}");
        }
        assert!(!functions.contains("def kill") && !functions.contains("class Http"));
        assert!(constants.contains("ENDING = ") && !constants.contains("CLIENT"));
        assert!(imports.starts_with("from __future__") && imports.contains("import threading"));
        assert!(!imports.contains("import ssl"));
    }
}
