//! The key `image`: where the files of a scenario's hosts come from.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kernel::Image;

use super::{Scenario, User, is_default};

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Sources {
    /// A directory that becomes the root.
    #[serde(default, skip_serializing_if = "is_default")]
    pub directory: Option<PathBuf>,
    /// An OCI or `docker save` archive that becomes the root.
    #[serde(default, skip_serializing_if = "is_default")]
    pub archive: Option<PathBuf>,
    /// Paths of this machine, with the libraries that their executables need.
    #[serde(default, skip_serializing_if = "is_default")]
    paths: Vec<PathBuf>,
    /// Debian packages of this machine, with their dependencies. A map takes only the listed paths of each package.
    #[serde(default, skip_serializing_if = "is_default")]
    packages: Option<Packages>,
    /// Users to add to `/etc/passwd`, beside those of packages and programs.
    #[serde(default, skip_serializing_if = "is_default")]
    users: Vec<String>,
    /// Paths of this machine, by where they go.
    #[serde(default, skip_serializing_if = "is_default")]
    pub copy: BTreeMap<String, PathBuf>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "`packages` is a list of names, such as [nginx], or a list of paths for each name")]
enum Packages {
    Whole(Vec<String>),
    Paths(BTreeMap<String, Vec<PathBuf>>),
}

impl Sources {
    /// Makes each relative path start at `folder`.
    pub fn resolve(&mut self, folder: &Path) {
        let roots = self.directory.iter_mut().chain(&mut self.archive);
        let of_packages = match &mut self.packages {
            Some(Packages::Paths(paths)) => paths.values_mut().flatten().collect(),
            _ => Vec::new(),
        };

        for path in roots.chain(&mut self.paths).chain(of_packages).chain(self.copy.values_mut()) {
            *path = folder.join(&path);
        }
    }

    fn build(&self) -> io::Result<Image> {
        let root = match (&self.directory, &self.archive) {
            (Some(directory), _) => Image::from_directory(directory)?,
            (None, Some(archive)) => Image::from_archive(archive)?,
            (None, None) => Image::default(),
        };

        let mut image = self.add_packages(root)?.with_paths(&self.paths)?;
        for (at, source) in &self.copy {
            image = image.with_copy(at, source)?;
        }
        Ok(image)
    }

    /// Its error names all missing packages, so that one command installs them.
    fn add_packages(&self, mut image: Image) -> io::Result<Image> {
        let packages = match &self.packages {
            None => return Ok(image),
            Some(Packages::Whole(names)) => return image.with_packages(names),
            Some(Packages::Paths(paths)) => paths,
        };

        let mut missing = Vec::new();
        let mut first_error = None;

        for (package, paths) in packages {
            match image.clone().with_paths(paths) {
                Ok(larger) => image = larger,
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    missing.push(package.as_str());
                    first_error.get_or_insert(error);
                }
                Err(error) => return Err(error),
            }
        }

        match first_error {
            Some(error) => {
                Err(io::Error::other(format!("{error}; on Debian, `apt-get install {}`", missing.join(" "))))
            }
            None => Ok(image),
        }
    }
}

impl Scenario {
    pub(crate) fn build_image(&self) -> Result<Image, String> {
        let mut image = self.image.build().map_err(|error| format!("image: {error}"))?;
        for (path, text) in &self.files {
            image = image.with_file(path, text.text());
        }

        let programs = self.programs().into_iter().flat_map(|(_, programs)| programs);
        let of_programs = programs.filter_map(|program| match &program.user {
            Some(User::Name(name)) => Some(name),
            _ => None,
        });
        for name in self.image.users.iter().chain(of_programs) {
            image = image.with_user(name).map_err(|error| format!("image: {error}"))?;
        }
        Ok(image)
    }
}
