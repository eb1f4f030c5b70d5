//! A project as a whole: its name, its active services, and what holds between them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::files::{Files, Reader, folder_of};
use super::keys::{self, Idle};
use super::variables::{Values, Variables};
use super::{Container, Network, Options};
use crate::deployment::Deployment;
use crate::deployment::yaml::{self, Node};

const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

pub(super) struct Project<'a> {
    pub name: String,
    pub options: &'a Options,
    pub root: &'a Node,
    /// The services that its profiles enable.
    pub services: BTreeMap<&'a str, &'a Node>,
    pub variables: &'a mut Variables,
    pub idle: Idle,
    /// The mounted directories that were searched for passwords.
    pub searched: BTreeSet<PathBuf>,
}

/// `environment` is that of this process.
pub fn load(options: &Options, environment: Values) -> Result<Deployment, String> {
    let mut variables = Variables { environment, from_files: Values::new(), deployment: Deployment::default() };
    let read = read_containers(options, &mut variables);

    let mut deployment = variables.deployment;
    deployment.containers = read.map_err(|errors| {
        Vec::from_iter(errors.lines().map(|error| deployment.secrets.mask_error(error))).join("\n")
    })?;

    for container in &deployment.containers {
        for name in [&container.service, &container.host] {
            deployment.secrets.spare_name(name);
        }
    }
    Ok(deployment)
}

fn read_containers(options: &Options, variables: &mut Variables) -> Result<Vec<Container>, String> {
    let first = options.files.first().ok_or("`compose` names no file")?;
    let files = Files {
        paths: options.files.clone(),
        base: folder_of(first),
        env_files: Vec::from_iter(options.env_file.clone()),
    };

    variables.read_env_files(&files)?;
    let name = project_name(&files, variables)?;
    let root = Reader { variables, own: [(PROJECT_NAME.into(), name.clone())].into() }.project(&files, 0)?;

    let mut project = Project {
        name,
        options,
        root: &root,
        services: BTreeMap::new(),
        variables,
        idle: Idle::default(),
        searched: BTreeSet::new(),
    };
    project.check_sections()?;
    project.select_services()?;

    let mut containers = Vec::new();
    for (name, service) in project.services.clone() {
        let replicas = project.containers(name, service);
        containers.extend(project.idle.or_refuse(replicas));
    }
    if !project.idle.refusals.is_empty() {
        return Err(Vec::from_iter(project.idle.refusals).join("\n"));
    }
    if containers.is_empty() {
        return Err(
            root.error("no service would start; if they have profiles, name some in the scenario's `compose.profiles`")
        );
    }
    check_unique(&containers)?;
    check_order(&containers)?;
    share_networks(&mut containers)?;

    project.variables.deployment.warnings.extend(project.idle.keys.warnings());
    Ok(containers)
}

fn project_name(files: &Files, variables: &mut Variables) -> Result<String, String> {
    let mut name = files.base.file_name().unwrap_or_default().to_string_lossy().into_owned();
    for path in &files.paths {
        for written in yaml::read(path, path)?.iter().filter_map(|document| document.root.get("name")) {
            name = variables.interpolate(written.text()?, &Values::new()).map_err(|why| written.error(why))?;
        }
    }

    let mut name = variables.get(PROJECT_NAME).unwrap_or(name).to_lowercase();
    name.retain(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    Ok(name.trim_start_matches(['_', '-']).into())
}

impl<'a> Project<'a> {
    fn check_sections(&mut self) -> Result<(), String> {
        self.idle.check(self.root, &keys::PROJECT)?;
        for (section, keys) in
            [("networks", keys::NETWORK), ("volumes", keys::VOLUME), ("configs", keys::FILE), ("secrets", keys::FILE)]
        {
            for (_, definition) in self.root.entries_at(section)? {
                self.idle.check(definition, &keys)?;
            }
        }
        Ok(())
    }

    fn select_services(&mut self) -> Result<(), String> {
        let mut enabled = self.options.profiles.clone();
        if enabled.is_empty()
            && let Some(list) = self.variables.get("COMPOSE_PROFILES")
        {
            enabled.extend(list.split(',').map(|name| name.trim().to_owned()));
        }

        let mut known = BTreeSet::from(["*"]);
        for (name, service) in self.root.required("services")?.entries()? {
            let own = service.texts_at("profiles")?;
            if own.is_empty() || enabled.iter().any(|profile| profile == "*" || own.contains(&profile.as_str())) {
                self.services.insert(name, service);
            }
            known.extend(own);
        }

        match self.options.profiles.iter().find(|profile| !known.contains(profile.as_str())) {
            Some(unknown) => Err(format!("compose.profiles: no service has the profile `{unknown}`")),
            None => Ok(()),
        }
    }

    /// What a top-level section says of a name that `user` has.
    pub fn definition(&self, section: &str, name: &str, user: &Node) -> Result<&'a Node, String> {
        let found = self.root.entries_at(section)?.into_iter().find(|(own, _)| *own == name);
        found.map(|(_, node)| node).ok_or_else(|| user.error(format_args!("add `{name}` to the top-level `{section}`")))
    }
}

fn check_unique(containers: &[Container]) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for container in containers {
        if !seen.insert(container.host.to_lowercase()) {
            return Err(format!(
                "{}: two containers would be the host `{}`; rename a service",
                container.place, container.host
            ));
        }
        if container.network.address.is_some_and(|address| !seen.insert(address.to_string())) {
            return Err(format!("{}: another container has the same `ipv4_address`", container.place));
        }
    }
    Ok(())
}

fn check_order(containers: &[Container]) -> Result<(), String> {
    let mut waiting = Vec::from_iter(containers);
    while let Some(first) = waiting.first().copied() {
        let services = BTreeSet::from_iter(waiting.iter().map(|container| container.service.as_str()));
        let before = waiting.len();

        waiting.retain(|container| container.depends_on.keys().any(|other| services.contains(other.as_str())));
        if waiting.len() == before {
            return Err(format!(
                "{}: `depends_on` has a cycle among {}",
                first.place,
                Vec::from_iter(services).join(", ")
            ));
        }
    }
    Ok(())
}

/// A container on the network of another has that one's hostname and name server. Its `owner` becomes a host.
fn share_networks(containers: &mut [Container]) -> Result<(), String> {
    for index in 0..containers.len() {
        // The owner may use the network of a third service. `check_order` has ruled out a cycle.
        let mut owner = &containers[index];
        while let Some(name) = &owner.network.owner {
            let found = containers.iter().find(|other| other.service == *name || other.host == *name);
            owner = found.ok_or_else(|| format!("{}: the service `{name}` has no replica", owner.place))?;
        }

        if owner.host != containers[index].host {
            let mut of_network = owner.sysctls.clone();
            of_network.retain(|name, _| name.starts_with("net/"));

            containers[index].network = Network {
                owner: Some(owner.host.clone()),
                hostname: owner.network.hostname.clone().or_else(|| Some(owner.host.clone())),
                names: [containers[index].service.clone()].into(),
                address: None,
                ..owner.network.clone()
            };
            containers[index].sysctls.append(&mut of_network);
        }
    }
    Ok(())
}
