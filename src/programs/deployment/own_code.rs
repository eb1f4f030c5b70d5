//! Tells whether a service of a compose file runs code that it mounts from the checkout.

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_kernel::container::below;

use super::compose::{Container, Source};

/// The extensions of programs. Shell scripts are not among them, since those mostly start a stock server.
const CODE: [&str; 13] = ["cjs", "dll", "ex", "exs", "go", "jar", "java", "js", "mjs", "php", "py", "rb", "ts"];
/// A mounted folder may have much data, so the search ends after this many levels, and subfolders of each folder.
const DEEPEST: usize = 2;
const MOST_FOLDERS: usize = 50;

fn is_code(path: &Path) -> bool {
    path.extension().is_some_and(|own| CODE.iter().any(|extension| own == *extension)) && !path.is_dir()
}

fn has_code(path: &Path, levels: usize) -> bool {
    let Ok(entries) = std::fs::read_dir(path) else { return is_code(path) };
    if levels == 0 {
        return false;
    }

    // The order of a folder differs between file systems, and the guess must not.
    let paths = BTreeSet::from_iter(entries.flatten().map(|entry| entry.path()));
    let mut folders = paths.iter().filter(|path| path.is_dir()).take(MOST_FOLDERS);
    paths.iter().any(|path| is_code(path)) || folders.any(|folder| has_code(folder, levels - 1))
}

/// Whether a bind mount has source files, or the program of the container's command.
pub fn mounts_code(container: &Container) -> bool {
    let program = container.entrypoint.iter().chain(&container.command).flatten().next();
    let directory = container.directory.as_deref().unwrap_or("/");
    let program = program.filter(|name| name.contains('/') && !name.ends_with(".sh"));
    let program = program.map(|name| Path::new(directory).join(name.trim_start_matches("./")).display().to_string());

    container.mounts.iter().any(|(target, mount)| {
        let Source::Bind(path) = &mount.source else { return false };
        program.as_ref().is_some_and(|program| below(target, program).is_some()) || has_code(path, DEEPEST)
    })
}
