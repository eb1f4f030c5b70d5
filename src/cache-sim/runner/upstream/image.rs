//! The files of the simulated JVMs: the installation, and what Alluxio's own image has besides, taken from this machine.

use std::path::{Path, PathBuf};

use stormglass_kernel::Image;

use super::Installation;
use super::config::SHARED_FILES;
use super::parts::Parts;
use super::settings::{Jvm, Written};
use crate::scenario::Scenario;

/// The directory with the [`SHARED_FILES`].
pub const SHARED: &str = "/stormglass";

const DIRECTORIES: [&str; 6] =
    ["/bin", "/usr/bin", "/lib/x86_64-linux-gnu", "/usr/lib/x86_64-linux-gnu", "/usr/lib64", "/usr/lib"];
/// Alluxio runs these programs, and its native libraries load these.
const OF_SERVERS: &str = "bash chmod cut getent id mount libstdc++.so.6 libdl.so.2 libpthread.so.0 librt.so.1";
/// For the daemon's unmount, for the pods of applications, and for `kubectl exec`. They are left out if the machine lacks them.
const OPTIONAL: &str = "fusermount fusermount3 umount sh cat cmp cp date dd df du echo env find grep head ls md5sum mkdir mv rm rmdir sed \
                        seq sha256sum sleep stat sync tail tar test timeout touch true wc";

fn find(name: &str) -> Option<PathBuf> {
    DIRECTORIES.iter().map(|directory| Path::new(directory).join(name)).find(|path| path.is_file())
}

/// # Errors
/// What the machine lacks.
pub fn build(scenario: &Scenario, parts: Parts, installation: &Installation) -> Result<Image, String> {
    let mut paths = installation.jars.clone();
    paths.extend(["bin/java", "conf", "lib"].map(|part| installation.jdk.join(part)));
    paths.extend(installation.archive.clone());
    for name in OF_SERVERS.split(' ') {
        paths.push(find(name).ok_or_else(|| format!("--upstream: Alluxio needs `{name}`; install it"))?);
    }

    if parts.mount {
        let has_libfuse_2 = Written::of(scenario, Jvm::Fuse).has_libfuse_2();
        let [library, package] = if has_libfuse_2 { ["libfuse.so.2", "libfuse2"] } else { ["libfuse3.so.3", "fuse3"] };
        paths.push(
            find(library).ok_or_else(|| format!("`access: mount` needs {library}; install the package {package}"))?,
        );
        paths.extend(OPTIONAL.split(' ').filter_map(find));
    }

    let image = Image::from_paths(paths).map_err(|error| format!("--upstream: {error}"))?;
    Ok(SHARED_FILES.iter().fold(image, |image, (name, text)| image.with_file(&format!("{SHARED}/{name}"), text)))
}
