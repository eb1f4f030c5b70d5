//! The manual says what the program does: its links lead somewhere, its scenarios can be read, its tables are whole.
#![expect(clippy::disallowed_methods, reason = "this test reads the manual")]

use std::path::{Path, PathBuf};
use std::process::Command;

use stormglass_cache_sim::scenario::load;

mod generated;

/// All Markdown pages of the repository together have at most so many words.
const MOST_WORDS: usize = 90_000;
const MOST_LINES_OF_README: usize = 125;

/// The folders of the repository. Any other folder of a checkout holds output, such as the failure folders of a hunt.
const FOLDERS: [&str; 10] =
    [".ci", ".github", "benches", "docs", "examples", "patches", "scenarios", "snapshots", "src", "tests"];

fn is_markdown(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "md")
}

/// All pages, with their texts.
fn pages() -> Vec<(String, String)> {
    let top_level = std::fs::read_dir(".").unwrap().map(|entry| PathBuf::from(entry.unwrap().file_name()));
    let mut paths: Vec<PathBuf> = top_level.filter(|path| is_markdown(path)).collect();
    let mut folders = Vec::from_iter(FOLDERS.map(PathBuf::from));

    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() && !path.ends_with("target") {
                folders.push(path);
            } else if is_markdown(&path) {
                paths.push(path);
            }
        }
    }

    paths.sort();
    let page = |path: &PathBuf| (path.display().to_string(), std::fs::read_to_string(path).unwrap());
    paths.iter().map(page).collect()
}

/// The pages whose blocks stand alone. `.ci/checks/tutorials` follows each tutorial from its start.
fn pages_but_tutorials() -> impl Iterator<Item = (String, String)> {
    pages().into_iter().filter(|(page, _)| !page.starts_with("docs/tutorials/"))
}

/// The fenced blocks of a language.
fn blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let open = format!("```{language}\n");
    text.split(&open).skip(1).filter_map(|rest| rest.split("```").next()).collect()
}

/// The targets of a page's links into the repository.
fn local_links(text: &str) -> impl Iterator<Item = &str> {
    let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    links.filter(|link| !link.starts_with("http"))
}

fn read(path: &str) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| error.to_string())
}

#[test]
fn links_lead_somewhere() {
    for (page, text) in pages() {
        let folder = Path::new(&page).parent().unwrap();
        for link in local_links(&text) {
            let (file, anchor) = link.split_once('#').map_or((link, None), |(file, anchor)| (file, Some(anchor)));
            assert!(folder.join(file).exists(), "{page} links to {link}, which is not there");
            if let Some(anchor) = anchor {
                let text = std::fs::read_to_string(folder.join(file)).unwrap();
                let mut headings = text.lines().filter_map(|line| line.strip_prefix('#'));
                let is_it = |heading: &str| heading.trim_matches(['#', ' ']).to_lowercase().replace(' ', "-") == anchor;
                assert!(headings.any(is_it), "{page} links to {link}, which has no such heading");
            }
        }
        // A tutorial names the files of its reader.
        if page.starts_with("docs/tutorials/") {
            continue;
        }
        let files = ["src/", "tests/", "scenarios/", "examples/", "benches/"];
        for name in text.split('`').skip(1).step_by(2).filter(|name| files.iter().any(|dir| name.starts_with(dir))) {
            assert!(
                name.contains([' ', '*', '$']) || Path::new(name).exists(),
                "{page} names {name}, which is not there"
            );
        }
    }
}

#[test]
fn no_page_is_under_src() {
    for (page, _) in pages() {
        assert!(!page.starts_with("src/"), "move {page} to docs/, or to docs/internals/ if only contributors need it");
    }
}

#[test]
fn the_manual_links_to_nothing_under_src() {
    let sources = std::fs::canonicalize("src").unwrap();

    for (page, text) in pages().into_iter().filter(|(page, _)| page.starts_with("docs/")) {
        let folder = Path::new(&page).parent().unwrap();
        for link in local_links(&text) {
            let file = link.split_once('#').map_or(link, |(file, _)| file);
            // `links_lead_somewhere` reports a missing file.
            let is_source = std::fs::canonicalize(folder.join(file)).is_ok_and(|target| target.starts_with(&sources));
            assert!(!is_source, "{page} links to {link}; state the fact in docs/ instead");
        }
    }
}

#[test]
fn scenarios_of_the_manual_can_be_read() {
    let mut whole = 0;
    for (page, text) in pages_but_tutorials() {
        for block in blocks(&text, "yaml").into_iter().filter(|block| block.starts_with("name: ")) {
            let name = block.lines().next().and_then(|line| line.strip_prefix("name: ")).unwrap();
            let path = format!("scenarios/{name}.yaml");
            load::parse(&path, block.into(), &read).unwrap_or_else(|error| panic!("{page}:\n{error}"));
            whole += 1;
        }
    }
    assert!(whole > 0, "the manual shows no whole scenario");
}

/// In a `console` block, `$ stormglass …` is run, and must print the lines below it in that order. `...` stands for any text.
#[cfg_attr(feature = "all-tests", test)]
fn output_in_the_manual_is_what_the_program_prints() {
    let shows = |line: &str, shown: &str| {
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let (line, shown) = (words(line), words(shown));
        let mut parts = shown.split("...");
        let rest = line.strip_prefix(parts.next().unwrap_or_default());
        let rest = parts.fold(rest, |rest, part| Some(rest?.split_once(part)?.1));
        rest.is_some_and(|rest| rest.is_empty() || shown.ends_with("..."))
    };
    let mut commands = 0;
    for (page, text) in pages_but_tutorials() {
        let folder = tempfile::tempdir().unwrap();
        for exchange in blocks(&text, "console").iter().flat_map(|block| block.split("$ stormglass ").skip(1)) {
            let (command, shown) = exchange.split_once('\n').unwrap();
            let mut program = Command::new(env!("CARGO_BIN_EXE_stormglass"));
            let output = program.args(command.split(' ')).current_dir(&folder).output().unwrap();
            let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            let printed = printed.replace(env!("CARGO_BIN_EXE_stormglass"), "stormglass");
            let mut lines = printed.lines();
            for shown in shown.lines().filter(|line| !["", "..."].contains(&line.trim())) {
                assert!(
                    lines.any(|line| shows(line, shown)),
                    "{page}: `{command}` does not print\n{shown}\nbut\n{printed}"
                );
            }
            commands += 1;
        }
    }
    assert!(commands > 0, "the manual shows no output");
}

#[test]
fn the_pages_and_the_readme_are_short() {
    let words: usize = pages().iter().map(|(_, text)| text.split_whitespace().count()).sum();
    assert!(
        words <= MOST_WORDS,
        "the pages have {words} words, over {MOST_WORDS}; delete what is repeated or obsolete"
    );

    let lines = include_str!("../../README.md").lines().count();
    assert!(lines <= MOST_LINES_OF_README, "README.md has {lines} lines");
}
