//! A scenario as a file in another folder has it.

use std::path::{Component, Path, PathBuf};

use crate::harness::search::files::absolute;
use crate::scenario::Spec;

/// The spec for a file in the folder `to`, with the files that it names found from there. Both folders are absolute.
pub fn moved(spec: &Spec, from: &Path, to: &Path) -> Spec {
    let mut spec = spec.clone();
    if from == to {
        return spec;
    }
    for path in spec.files_mut() {
        *path = relative(to, &from.join(&*path)).to_string_lossy().into_owned();
    }
    spec
}

/// As [`moved`], from one scenario file to another, whose name it takes.
pub fn saved_as(spec: &Spec, from: &str, to: &Path) -> Spec {
    let folder = |path: &str| Path::new(&absolute(path)).parent().map(Path::to_path_buf).unwrap_or_default();
    let name = to.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    Spec { name, ..moved(spec, &folder(from), &folder(&to.to_string_lossy())) }
}

/// A path as seen from the working directory.
pub fn from_here(path: &str) -> String {
    if Path::new(path).is_relative() {
        return path.into();
    }
    relative(Path::new(&absolute(".")), Path::new(path)).to_string_lossy().into_owned()
}

/// The way from the folder `from` to `to`; both are absolute.
fn relative(from: &Path, to: &Path) -> PathBuf {
    let (from, to) = (plain(from), plain(to));
    let shared = from.iter().zip(&to).take_while(|(a, b)| a == b).count();
    let up = from[shared..].iter().map(|_| Component::ParentDir);
    up.chain(to[shared..].iter().copied()).collect()
}

/// The parts of a path, without detours.
fn plain(path: &Path) -> Vec<Component<'_>> {
    let mut parts = Vec::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => {
                parts.pop();
            }
            part => parts.push(part),
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_leads_there() {
        for (from, to, way) in [
            ("/a/b", "/a/b/c.yaml", "c.yaml"),
            ("/a/b", "/a/c/d.yaml", "../c/d.yaml"),
            ("/tmp", "/a/c/d.yaml", "../a/c/d.yaml"),
            ("/", "/a/d.yaml", "a/d.yaml"),
            ("/a/./x/../b", "/a/b/../c.yaml", "../c.yaml"),
            ("/a/b", "/ab/c", "../../ab/c"),
        ] {
            assert_eq!(relative(from.as_ref(), to.as_ref()), Path::new(way), "{from} {to}");
        }
    }
}
