//! The images of a run: from the scenario's own sources, or from the local Docker or Podman. Nothing is pulled.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_kernel::Image;
use stormglass_kernel::container::below;
use stormglass_kernel::runtime::{self, Copies, Reference, SharedImage, Wanted};
use stormglass_lab::__private::driver::shell_word;
use stormglass_programs_kube::PROGRAMS;

use crate::deployment::ImageUse;
use crate::deployment::compose::Source;
use crate::scenario::control_plane::{INSTALL, Programs};
use crate::scenario::{Program, Sources, User};
use crate::workload::templates;
use crate::{Scenario, tested_code};

/// Names the one program to ask for images. If it is empty, none is asked.
const TOOL: &str = "STORMGLASS_DOCKER";
/// The name of the image that runs the test command. No image of a registry has a space in its name.
pub const OF_TESTS: &str = "the tests";
/// Where the image of a bind mount has its content.
pub const BOUND: &str = "/content";

#[derive(Default)]
pub struct Images {
    /// Of containers, by name.
    pub named: BTreeMap<String, Image>,
    /// Of programs, by their `image`. These have the scenario's `files` too.
    of_programs: BTreeMap<Option<String>, Image>,
    /// What the bind mounts have on this machine. A missing path has no entry.
    pub bound: BTreeMap<PathBuf, Image>,
    /// Whether the deployment was made for Antithesis. The named images then have what that gives each container.
    pub is_for_antithesis: bool,
}

/// The images of a scenario, held open for its workers. All its runs then have the same files, and share their memory.
pub struct Shared {
    pub paths: SharedPaths,
    _open: Vec<SharedImage>,
}

/// Where a worker finds each of the [`Images`].
#[derive(Clone, Serialize, Deserialize)]
pub struct SharedPaths {
    named: Vec<(String, String)>,
    of_programs: Vec<(Option<String>, String)>,
    bound: Vec<(PathBuf, String)>,
    is_for_antithesis: bool,
    /// Of the code in all images and bind mounts.
    pub digests: String,
}

fn share_each<K: Clone>(
    images: &BTreeMap<K, Image>,
    copies: Copies,
    open: &mut Vec<SharedImage>,
) -> io::Result<Vec<(K, String)>> {
    let mut paths = Vec::new();
    for (key, image) in images {
        let shared = SharedImage::new(image, copies)?;
        paths.push((key.clone(), shared.path()));
        open.push(shared);
    }
    Ok(paths)
}

fn open_each<K: Clone + Ord>(paths: &[(K, String)]) -> io::Result<BTreeMap<K, Image>> {
    paths.iter().map(|(key, path)| Ok((key.clone(), SharedImage::open(path)?))).collect()
}

impl Images {
    pub fn share(&self) -> io::Result<Shared> {
        let mut open = Vec::new();
        let paths = SharedPaths {
            named: share_each(&self.named, Copies::Kept, &mut open)?,
            of_programs: share_each(&self.of_programs, Copies::Kept, &mut open)?,
            bound: share_each(&self.bound, Copies::Dropped, &mut open)?,
            is_for_antithesis: self.is_for_antithesis,
            digests: self.digests(),
        };
        Ok(Shared { paths, _open: open })
    }

    pub fn open(paths: &SharedPaths) -> io::Result<Self> {
        Ok(Self {
            named: open_each(&paths.named)?,
            of_programs: open_each(&paths.of_programs)?,
            bound: open_each(&paths.bound)?,
            is_for_antithesis: paths.is_for_antithesis,
        })
    }

    pub fn build(scenario: &Scenario) -> Result<Self, String> {
        let mut images = Self::default();
        images.add_named(scenario)?;

        images.is_for_antithesis = templates::are_expected(scenario, &images.named);
        if images.is_for_antithesis {
            for image in images.named.values_mut() {
                *image = templates::equipped(image.clone());
            }
        }

        images.add_control_plane(scenario)?;
        images.add_for_tests(scenario).map_err(|error| format!("tests: {error}"))?;
        for program in scenario.all_programs() {
            if !images.of_programs.contains_key(&program.image) {
                images.add_for_programs(scenario, &program.image).map_err(|error| format!("image: {error}"))?;
            }
        }

        for container in &scenario.deployment.containers {
            for mount in container.mounts.values() {
                if let Source::Bind(path) = &mount.source
                    && path.exists()
                    && !images.bound.contains_key(path)
                {
                    let content =
                        runtime::snapshot(path, BOUND).map_err(|error| format!("{}: {error}", container.place))?;
                    images.bound.insert(path.clone(), content);
                }
            }
        }
        Ok(images)
    }

    /// Makes the image of the test command. Its working directory has the copies of the user's files.
    fn add_for_tests(&mut self, scenario: &Scenario) -> io::Result<()> {
        const PROJECT: &str = "/project";

        let Some(tests) = &scenario.tests else { return Ok(()) };
        let container = scenario.container_of_tests();
        let Some(name) = tests.image.as_ref().or(container.map(|container| &container.image)) else { return Ok(()) };

        let mut image = self.named[name].clone();
        let mut config = runtime::config(&image).clone();
        let usual = container.and_then(|container| container.directory.clone()).unwrap_or(config.directory);

        // A mount would hide the copies, and at the root they could replace folders of the image.
        let mut mounts = container.iter().flat_map(|container| container.mounts.keys()).chain(&config.volumes);
        let is_unfit = usual.trim_matches('/').is_empty() || mounts.any(|mount| below(mount, &usual).is_some());
        let usual = if is_unfit && !tests.copy.is_empty() { PROJECT.into() } else { usual };
        config.directory = tests.directory.clone().unwrap_or(usual);

        for path in &tests.copy {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            image = image.with_copy(&format!("{}/{name}", config.directory), path)?;
        }
        self.named.insert(OF_TESTS.into(), runtime::with_config(image, config));
        Ok(())
    }

    /// Makes an image of each program in the folder of the control plane.
    fn add_control_plane(&mut self, scenario: &Scenario) -> Result<(), String> {
        let Some(programs @ Programs::Folder(folder)) = scenario.control_plane.as_ref().map(|plane| &plane.programs)
        else {
            return Ok(());
        };

        for program in PROGRAMS {
            // A package manager may have linked the program into that folder.
            let copy = |path| Image::default().with_copy(&format!("/usr/local/bin/{program}"), path);
            let image = folder.join(program).canonicalize().and_then(copy).map_err(|error| {
                let advice = format!("`{INSTALL}` puts all programs into kubernetes/bin");
                format!("control_plane: cannot read {}: {error}\n  {advice}", folder.join(program).display())
            })?;
            self.named.insert(programs.image_of(program), image);
        }
        Ok(())
    }

    /// Its error names all images that are missing.
    fn add_named(&mut self, scenario: &Scenario) -> Result<(), String> {
        let mut wanted = scenario.deployment.images.clone();
        let of_tests = scenario.tests.iter().filter_map(|tests| tests.image.as_ref());
        for name in scenario.all_programs().filter_map(|program| program.image.as_ref()).chain(of_tests) {
            wanted.entry(name.clone()).or_insert(ImageUse::at("the scenario".into()));
        }

        if let Some(Programs::Images(names)) = scenario.control_plane.as_ref().map(|plane| &plane.programs) {
            for name in names.values() {
                wanted.entry(name.clone()).or_insert(ImageUse::at("`control_plane`".into()));
            }
        }

        for name in &scenario.deployment.upgrades {
            wanted.entry(name.clone()).or_insert(ImageUse::at("`upgrade_image`".into()));
        }

        // A step may roll out an image that no manifest names.
        let is_used =
            |key: &String| wanted.keys().any(|name| sources_of(scenario, name).is_some_and(|(own, _)| own == key));
        for key in Vec::from_iter(scenario.images.keys().filter(|key| scenario.is_on_kubernetes() && !is_used(key))) {
            wanted.insert(key.clone(), ImageUse::at("the scenario".into()));
        }

        let mut missing = Vec::new();
        for (name, used) in wanted {
            let found = match sources_of(scenario, &name) {
                Some((key, sources)) if Reference::parse(key).digest.is_some() => {
                    sources.build(Wanted::Vouched(&name)).map(Some)
                }
                Some((_, sources)) => sources.build(Wanted::Named(&name)).map(Some),
                None if used.may_be_missing => Ok(from_local_tool(&name).unwrap_or_default()),
                None => from_local_tool(&name),
            };

            match found.map_err(|error| format!("the image `{name}`: {error}"))? {
                Some(image) => _ = self.named.insert(name, image),
                None if used.may_be_missing => {}
                None => {
                    let command = used
                        .build
                        .unwrap_or_else(|| format!("docker pull --platform linux/amd64 {}", shell_word(&name)));
                    missing.push(format!("{}: the image `{name}` is not on this machine; run `{command}`", used.place));
                }
            }
        }

        if missing.is_empty() {
            for name in &scenario.deployment.upgrades {
                self.add_for_programs(scenario, &Some(name.clone())).map_err(|error| format!("image: {error}"))?;
            }
            return Ok(());
        }
        Err(missing.join("\n")
            + "\nWithout Docker or Podman, add each to the scenario: `images: {NAME: {archive: FILE}}`, or `{packages: [NAME]}`")
    }

    fn add_for_programs(&mut self, scenario: &Scenario, name: &Option<String>) -> io::Result<()> {
        let mut image = match (name, &scenario.image) {
            (Some(name), _) => self.named[name].clone(),
            (None, Some(sources)) => sources.build_with(Wanted::Only, &scenario.files)?,
            (None, None) => return Ok(()),
        };
        for (path, text) in scenario.files.iter().filter(|_| name.is_some()) {
            image = image.with_file(path, text.text());
        }

        // An image that no program names is one to upgrade to, which any server may come to have.
        let is_upgrade = scenario.all_programs().all(|program| program.image != *name);
        for program in scenario.all_programs().filter(|program| program.image == *name || is_upgrade) {
            if let Some(User::Name(user)) = &program.user {
                image = image.with_user(user)?;
            }
        }
        self.of_programs.insert(name.clone(), image);
        Ok(())
    }

    /// None for a program that can only run in a container.
    pub fn of(&self, program: &Program) -> Option<&Image> {
        self.of_programs.get(&program.image)
    }

    /// A named image, with the scenario's `files`.
    pub fn for_programs(&self, name: &str) -> Option<&Image> {
        self.of_programs.get(&Some(name.into()))
    }

    fn digests(&self) -> String {
        let all = self.of_programs.values().chain(self.named.values()).chain(self.bound.values());
        all.map(tested_code::of_image).collect()
    }
}

/// The entry of `images` for a name. A key without a tag stands for all tags that have no key of their own.
pub fn sources_of<'s>(scenario: &'s Scenario, name: &str) -> Option<(&'s String, &'s Sources)> {
    let wanted = Reference::parse(name);
    let find =
        |fits: &dyn Fn(Reference<'_>) -> bool| scenario.images.iter().find(|(key, _)| fits(Reference::parse(key)));

    // A key with a digest stands only for that digest.
    let same_digest = |key: Reference<'_>| key.repository == wanted.repository && key.digest == wanted.digest;
    let same_tag = |key: Reference<'_>| key.digest.is_none() && key.tag.is_some() && key.is_same_tag(&wanted);

    let exact = scenario.images.get_key_value(name).or_else(|| wanted.digest.and_then(|_| find(&same_digest)));
    exact.or_else(|| find(&same_tag)).or_else(|| find(&|key| key == Reference { tag: None, digest: None, ..wanted }))
}

fn local_tools() -> Vec<String> {
    let mut tools = std::env::var(TOOL).map_or_else(|_| vec!["docker".into(), "podman".into()], |own| vec![own]);
    tools.retain(|tool| !tool.is_empty());
    tools
}

/// Whether the local Docker or Podman has an image. That takes far less time than to read the image.
pub fn is_local(name: &str) -> bool {
    let has_it = |tool: &String| {
        Command::new(tool).args(["image", "inspect", name]).output().is_ok_and(|output| output.status.success())
    };
    name.starts_with(|c: char| c.is_ascii_alphanumeric()) && local_tools().iter().any(has_it)
}

/// None if no tool has the image. The tool saves an image only if the cache does not have its ID.
fn from_local_tool(name: &str) -> io::Result<Option<Image>> {
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return Err(io::Error::other("the name of an image begins with a letter or a digit"));
    }
    let tools = local_tools();

    let mut unreachable_tool = None;
    for tool in &tools {
        let Ok(inspected) = Command::new(tool).args(["image", "inspect", name]).output() else { continue };
        if !inspected.status.success() {
            let said = String::from_utf8_lossy(&inspected.stderr).to_lowercase();
            if said.contains("connect to") {
                unreachable_tool.get_or_insert(tool);
            }
            continue;
        }

        let description: Value = serde_json::from_slice(&inspected.stdout).unwrap_or_default();
        let id = description[0]["Id"].as_str().filter(|id| !id.is_empty());
        if let Some(image) = id.map(runtime::cached_archive).transpose()?.flatten() {
            return Ok(Some(image));
        }

        // Without a tag, the tool would save every tag of the repository.
        let Reference { tag, digest, .. } = Reference::parse(name);
        let is_id = id.is_some_and(|id| id.trim_start_matches("sha256:").starts_with(name));
        let saved = if tag.is_none() && digest.is_none() && !is_id { format!("{name}:latest") } else { name.into() };

        let mut command = Command::new(tool);
        let mut child =
            command.args(["save", &saved]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let image =
            runtime::read_archive(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?, Wanted::Vouched(name), id);

        let status = child.wait()?;
        let failed = |why: String| io::Error::other(format!("`{tool} save {saved}` ended with {status}{why}"));
        return match image {
            Ok(image) if status.success() => Ok(Some(image)),
            Ok(_) => Err(failed(String::new())),
            Err(error) => Err(failed(format!(", and its archive is unusable: {error}"))),
        };
    }

    match unreachable_tool {
        Some(tool) => Err(io::Error::other(format!(
            "`{tool}` cannot connect to its daemon; start that, or name an archive in the scenario's `images`"
        ))),
        None => Ok(None),
    }
}
