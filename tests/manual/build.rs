//! Copies each Rust block of the manual into a module of `blocks.rs`, which `lib.rs` includes.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_macros,
    reason = "a build script reads files, and prints for cargo"
)]

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const ROOT: &str = "../..";
const SOURCES: [&str; 2] = ["README.md", "docs"];

fn collect_pages(path: PathBuf, pages: &mut Vec<PathBuf>) -> io::Result<()> {
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            collect_pages(entry?.path(), pages)?;
        }
    } else if path.extension().is_some_and(|extension| extension == "md") {
        pages.push(path);
    }
    Ok(())
}

/// The Rust blocks of a page, each with the number of its first line.
fn blocks(page: &str) -> Vec<(usize, String)> {
    let mut lines = page.lines().zip(1..);
    let mut blocks = Vec::new();

    while let Some((_, number)) = lines.find(|(line, _)| line.trim_start().starts_with("```rust")) {
        let code = lines.by_ref().map(|(line, _)| line).take_while(|line| line.trim() != "```");

        // A block is only compiled, since the user's programs that it names do not exist.
        let code: Vec<&str> = code.filter(|line| *line != "#[test]").collect();
        blocks.push((number, code.join("\n")));
    }
    blocks
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut pages = Vec::new();
    for source in SOURCES {
        println!("cargo::rerun-if-changed={ROOT}/{source}");
        collect_pages(Path::new(ROOT).join(source), &mut pages)?;
    }
    pages.sort();

    let mut modules = String::new();
    for page in pages {
        let name = page.strip_prefix(ROOT)?.to_string_lossy().to_lowercase().replace(['/', '-', '.'], "_");

        // The body of a function takes both items and statements.
        for (line, code) in blocks(&fs::read_to_string(&page)?) {
            writeln!(modules, "mod {name}_line_{line} {{\nuse crate::users_code::*;")?;
            writeln!(modules, "fn block() -> Result<(), Box<dyn std::error::Error>> {{\n{code}\nOk(())\n}}\n}}")?;
        }
    }
    assert!(!modules.is_empty(), "the manual has no Rust block");

    fs::write(Path::new(&env::var("OUT_DIR")?).join("blocks.rs"), modules)?;
    Ok(())
}
