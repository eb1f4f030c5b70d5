//! Reads scenario files: from disk, or else from those that are built into the program under `scenarios/`.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::OnceLock;

use include_dir::Dir;

use crate::harness::search::files::exists;
use crate::scenario::yaml;

/// Bytes of a file that are read: one more than are accepted, so that longer files are noticed.
const MAX_READ: u64 = yaml::MAX_BYTES as u64 + 1;

/// Folder where scenarios are looked for.
pub const FOLDER: &str = "scenarios";

static FILES: OnceLock<&'static Dir<'static>> = OnceLock::new();

/// Says which they are, once.
pub fn are(files: &'static Dir<'static>) {
    FILES.get_or_init(|| files);
}

/// At most [`MAX_READ`] bytes of a file, or one that comes with the program, so that a device or a huge file does no harm.
///
/// # Errors
/// In words, without the path.
pub fn read(path: &str) -> Result<Vec<u8>, String> {
    let explain = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => "no such file".to_string(),
        io::ErrorKind::PermissionDenied => "permission denied".into(),
        _ => error.to_string(),
    };
    if Path::new(path).is_dir() {
        return Err("it is a directory; name the file in it".into());
    }
    let mut bytes = Vec::new();
    if let (false, Some(own)) = (exists(path), builtin(path)) {
        return Ok(own.to_vec());
    }
    File::open(path).map_err(explain)?.take(MAX_READ).read_to_end(&mut bytes).map_err(explain)?;
    Ok(bytes)
}

/// Whether a file stands among those that scenarios name.
pub fn is_manifest(path: &str) -> bool {
    path.split('/').any(|part| part == "manifests")
}

/// What is below the folder of scenarios.
fn inside(path: &str) -> Option<&str> {
    path.strip_prefix(FOLDER)?.strip_prefix('/')
}

/// A built-in file. Manifests and transcripts are found wherever a plan that names them was saved.
pub fn builtin(path: &str) -> Option<&'static [u8]> {
    let path = &plain(path);
    let below = |folder| path.rfind(&format!("/{FOLDER}/{folder}/"));
    let saved = || below("manifests").or_else(|| below("transcripts")).map(|at| &path[at + 1..]);
    let inside = inside(path).or_else(|| inside(saved()?))?;
    Some(FILES.get()?.get_file(inside)?.contents())
}

/// A path without detours.
fn plain(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "." => {}
            ".." if parts.last().is_some_and(|last| !matches!(*last, "" | "..")) => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// The scenarios in a folder and below, sorted.
pub fn scenarios(folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut open: Vec<&Dir<'_>> = FILES.get().copied().into_iter().collect();
    while let Some(dir) = open.pop() {
        found.extend(dir.files().map(|file| format!("{FOLDER}/{}", file.path().display())));
        open.extend(dir.dirs());
    }
    let folder = format!("{}/", folder.trim_end_matches('/'));
    found.retain(|path| path.starts_with(&folder) && path.ends_with(".yaml") && !is_manifest(path));
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detours_are_left_out() {
        for (path, straight) in [
            ("scenarios/storms/../manifests/a.yaml", "scenarios/manifests/a.yaml"),
            ("./scenarios/a.yaml", "scenarios/a.yaml"),
            ("../x/../../scenarios/a.yaml", "../../scenarios/a.yaml"),
            ("/a/b", "/a/b"),
        ] {
            assert_eq!(plain(path), straight);
        }
    }
}
