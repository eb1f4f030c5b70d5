//! Finds the jars and the JDK of `--upstream DIR`.
#![expect(clippy::disallowed_methods, reason = "it reads the real installation, before the run")]

use std::path::{Path, PathBuf};
use std::process::Command;

const HOW: &str = "name an Alluxio installation, or a directory that examples/alluxio/assemble has made";
/// The name of a jar that has the master, up to its version: as Maven has it, and as an installation does.
const MASTER_JARS: [&str; 2] = ["alluxio-core-server-master-", "alluxio-server-"];

/// Alluxio 2.9, and JDK 11.
#[derive(Debug)]
pub struct Installation {
    pub(super) version: String,
    /// The class path.
    pub(super) jars: Vec<PathBuf>,
    pub(super) jdk: PathBuf,
    /// An archive of parsed classes, with which a JVM starts at half the cost.
    pub(super) archive: Option<PathBuf>,
}

fn jars_in(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut jars: Vec<PathBuf> = files.filter(|path| path.extension().is_some_and(|end| end == "jar")).collect();
    jars.sort();
    jars
}

fn stem(jar: &Path) -> &str {
    jar.file_stem().and_then(|name| name.to_str()).unwrap_or_default()
}

impl Installation {
    /// Whether it has the jar of a Maven artifact.
    pub(super) fn has(&self, artifact: &str) -> bool {
        self.jars.iter().any(|jar| stem(jar).starts_with(artifact))
    }

    /// `java_home` is the JDK to use if the directory has none.
    ///
    /// # Errors
    /// What is missing, and what to do.
    pub fn open(directory: &Path, java_home: Option<PathBuf>) -> Result<Self, String> {
        let failed = |why: String| format!("--upstream {}: {why}", directory.display());
        let root = directory.canonicalize().map_err(|error| failed(format!("{error}; {HOW}")))?;
        if root.to_str().is_none_or(|path| path.contains([':', '*'])) {
            return Err(failed("a class path cannot hold this path; move the directory".into()));
        }
        let (mut jars, mut assemblies) = (jars_in(&root.join("lib")), jars_in(&root.join("assembly")));
        if !assemblies.is_empty() {
            assemblies.retain(|jar| stem(jar).starts_with(MASTER_JARS[1]));
            jars.retain(|jar| {
                ["alluxio-underfs-local-", "alluxio-underfs-s3a-"].iter().any(|name| stem(jar).starts_with(name))
            });
        }
        jars.splice(0..0, assemblies);
        let version = jars.iter().find_map(|jar| MASTER_JARS.iter().find_map(|name| stem(jar).strip_prefix(name)));
        let version = version.ok_or_else(|| failed(format!("it has no jar of Alluxio's master; {HOW}")))?.to_owned();
        if !version.starts_with("2.9.") {
            return Err(failed(format!("this is Alluxio {version}; only 2.9 is supported")));
        }
        let homes = [root.join("jdk/lib/jvm"), root.join("jdk")].into_iter().chain(java_home);
        let is_jdk_11 = |home: &PathBuf| {
            // The launcher answers this without starting a JVM.
            let told = Command::new(home.join("bin/java")).arg("-fullversion").output();
            told.is_ok_and(|told| String::from_utf8_lossy(&told.stderr).contains(" \"11."))
                && home.join("bin/javac").is_file()
        };
        let jdk = homes.into_iter().find(is_jdk_11).and_then(|home| home.canonicalize().ok());
        let jdk = jdk.ok_or_else(|| failed("it needs JDK 11; set JAVA_HOME to one, or put one in its `jdk`".into()))?;
        Ok(Self { version, jars, jdk, archive: Some(root.join("classes.jsa")).filter(|path| path.is_file()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(files: &[&str], java: &str) -> Result<(String, Vec<String>), String> {
        let root = tempfile::tempdir().unwrap();
        for file in files.iter().chain(&["jdk/bin/java", "jdk/bin/javac"]) {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, format!("#!/bin/sh\necho 'openjdk full version \"{java}\"' >&2\n")).unwrap();
            std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        }
        let found = Installation::open(root.path(), None)?;
        Ok((found.version, found.jars.iter().map(|jar| stem(jar).to_owned()).collect()))
    }

    #[test]
    fn an_installation_gives_its_server_and_its_under_stores() {
        let files = [
            "assembly/alluxio-client-2.9.3.jar",
            "assembly/alluxio-server-2.9.3.jar",
            "lib/alluxio-underfs-local-2.9.3.jar",
            "lib/alluxio-underfs-s3a-2.9.3.jar",
        ];
        let (version, jars) = open(&files, "11.0.2").unwrap();
        assert_eq!(
            (&*version, &*jars.join(" ")),
            ("2.9.3", "alluxio-server-2.9.3 alluxio-underfs-local-2.9.3 alluxio-underfs-s3a-2.9.3")
        );
    }

    #[test]
    fn what_is_missing_is_named() {
        for (jar, java, want) in [
            ("lib/guava-31.jar", "11.0.2", "no jar of Alluxio's master"),
            ("lib/alluxio-core-server-master-2.8.1.jar", "11.0.2", "this is Alluxio 2.8.1"),
            ("lib/alluxio-core-server-master-2.9.0.jar", "17.0.1", "it needs JDK 11"),
        ] {
            let error = open(&[jar], java).unwrap_err();
            assert!(error.contains(want), "{error}");
        }
    }
}
