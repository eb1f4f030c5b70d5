//! `stormglass help PAGE`: the manual, for a user who has only the program.

use std::path::Path;
use std::sync::OnceLock;

use clap::Command;
use include_dir::Dir;

static PAGES: OnceLock<&Dir<'_>> = OnceLock::new();

/// Where a bare name is looked for. A page of the reference wins over one of the same name.
const FOLDERS: [&str; 7] = ["", "reference", "how-to", "tutorials", "explanation", "results", "internals"];

pub fn set(pages: &'static Dir<'static>) {
    PAGES.get_or_init(|| pages);
}

/// The page that the arguments of the process ask for. The help of a command wins over a page of the same name.
pub fn page_asked_for(program: &Command) -> Option<&'static str> {
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    let [help, name] = arguments.as_slice() else { return None };

    if help != "help" || program.find_subcommand(name).is_some() {
        return None;
    }
    page(name.to_str()?)
}

/// `name` is a bare name, or a path as messages and links have it.
fn page(name: &str) -> Option<&'static str> {
    let path = name.split('#').next()?.trim_start_matches(['.', '/']).trim_start_matches("docs/");
    let path = if path == "manual" { "README" } else { path };

    let pages = PAGES.get()?;
    let file = FOLDERS.iter().find_map(|folder| pages.get_file(Path::new(folder).join(path).with_extension("md")))?;
    file.contents_utf8()
}
