//! The keys `image` and `images`: where the files of a scenario's hosts come from.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stormglass_kernel::Image;
use stormglass_kernel::runtime::{self, Wanted};

use super::validate::require;
use super::{Scenario, Text, User, is_default};
use crate::images::sources_of;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Sources {
    /// In a pod, its containers run no program, and only become ready. Such an image has no other key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stand_in: bool,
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
    /// Executable text files, by path.
    #[serde(default, skip_serializing_if = "is_default")]
    pub files: BTreeMap<String, Text>,
    /// As `ENTRYPOINT` in a Dockerfile.
    #[serde(default, skip_serializing_if = "is_default")]
    entrypoint: Option<Vec<String>>,
    /// As `CMD`.
    #[serde(default, skip_serializing_if = "is_default")]
    command: Option<Vec<String>>,
    /// As `ENV`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: BTreeMap<String, String>,
    /// As `WORKDIR`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub workdir: Option<String>,
    /// As `USER`.
    #[serde(default, skip_serializing_if = "is_default")]
    user: Option<User>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "`packages` is a list of names, such as [nginx], or a list of paths for each name")]
enum Packages {
    Whole(Vec<String>),
    Paths(BTreeMap<String, Vec<PathBuf>>),
}

impl Scenario {
    pub(crate) fn is_stand_in(&self, image: &str) -> bool {
        sources_of(self, image).is_some_and(|(_, sources)| sources.stand_in)
    }

    pub(super) fn validate_stand_ins(&self) -> Result<(), String> {
        let of_programs = self.all_programs().filter_map(|program| program.image.as_ref());
        let mut running = of_programs.chain(self.tests.iter().filter_map(|tests| tests.image.as_ref()));
        let has_program =
            self.image.as_ref().is_some_and(|image| image.stand_in) || running.any(|name| self.is_stand_in(name));
        require(!has_program, "a stand-in runs no program, so only a pod can have it as its image")?;

        let plain = Sources { stand_in: true, ..Sources::default() };
        for (name, image) in self.images.iter().filter(|(_, image)| image.stand_in) {
            require(self.is_on_kubernetes(), &format!("images: the stand-in `{name}` needs `manifests`"))?;
            require(*image == plain, &format!("images: the stand-in `{name}` runs no program; remove its other keys"))?;
        }
        Ok(())
    }
}

impl Sources {
    /// Makes the paths that the image has at the same place as this machine start at `folder`.
    pub fn resolve(&mut self, folder: &Path) {
        let of_packages = match &mut self.packages {
            Some(Packages::Paths(paths)) => paths.values_mut().flatten().collect(),
            _ => Vec::new(),
        };

        for path in self.paths.iter_mut().chain(of_packages) {
            *path = folder.join(&path);
        }
    }

    /// The files of this machine whose place there makes no difference to the image.
    pub fn sources_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let named = self.files.values_mut().filter_map(Text::path_mut);
        self.directory.iter_mut().chain(&mut self.archive).chain(self.copy.values_mut()).chain(named)
    }

    /// Those of `paths` that are no patterns.
    pub fn fixed_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.paths.iter().filter(|path| !path.to_string_lossy().contains('*'))
    }

    /// Takes those of [`Self::fixed_paths`] that are below one folder from another folder. They keep their place in the image.
    pub fn take_from_elsewhere(&mut self, folder: &Path, other: &Path) {
        for path in Vec::from_iter(self.fixed_paths().cloned()) {
            let Ok(relative) = path.strip_prefix(folder) else { continue };

            self.copy.insert(super::tidy(&path).to_string_lossy().into(), other.join(relative));
            self.paths.retain(|own| *own != path);
        }
    }

    pub const fn has_command(&self) -> bool {
        self.archive.is_some() || self.entrypoint.is_some() || self.command.is_some()
    }

    pub fn build(&self, wanted: Wanted<'_>) -> io::Result<Image> {
        self.build_with(wanted, &BTreeMap::new())
    }

    /// With more files, which come before the users because one may be `/etc/passwd`.
    pub fn build_with(&self, wanted: Wanted<'_>, files: &BTreeMap<String, Text>) -> io::Result<Image> {
        let root = match (&self.directory, &self.archive) {
            (Some(directory), _) => Image::from_directory(directory)?,
            (None, Some(archive)) => {
                let read = runtime::read_archive_file(archive, wanted);
                read.map_err(|error| io::Error::other(format!("{}: {error}", archive.display())))?
            }
            (None, None) => Image::default(),
        };

        let mut image = self.add_packages(root)?.with_paths(&self.paths)?;
        for (at, source) in &self.copy {
            image = image.with_copy(at, source)?;
        }
        for (path, text) in self.files.iter().chain(files) {
            image = image.with_file(path, text.text());
        }
        for user in &self.users {
            image = image.with_user(user)?;
        }
        self.configure(image)
    }

    fn configure(&self, mut image: Image) -> io::Result<Image> {
        let mut config = runtime::config(&image).clone();
        if let Some(entrypoint) = &self.entrypoint {
            config.entrypoint.clone_from(entrypoint);
            config.arguments.clear();
        }
        config.arguments = self.command.clone().unwrap_or(config.arguments);
        config.directory = self.workdir.clone().unwrap_or(config.directory);
        config.environment.extend(self.env.iter().map(|(name, value)| format!("{name}={value}")));

        config.names_group &= self.user.is_none();
        match &self.user {
            Some(User::Number(id)) => config.user = [*id; 2],
            // A number in quotes, as compose files have it, names no user to add.
            Some(User::Name(name)) if let Ok(id) = name.parse() => config.user = [id; 2],
            Some(User::Name(name)) => {
                image = image.with_user(name)?;
                config.user = runtime::ids_of(&image, name).map_err(io::Error::other)?;
            }
            None => {}
        }
        Ok(runtime::with_config(image, config))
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
