//! The servers of a deployment in one form for Compose and for Kubernetes, as far as its files tell without any image.

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_kernel::runtime::matches;

use super::Deployment;
use super::compose::{Condition, Container, Source};
use super::own_code::mounts_code;
use super::yaml::Node;
use crate::scenario::read_text;

/// Of a mounted folder, so many files are read.
const MOST_FILES: usize = 20;

/// A replica of a service, or a container of a set of pods.
#[derive(Clone, Default)]
pub struct Outline {
    /// Its service, or its set.
    pub name: String,
    /// Its hosts, or a pattern of them.
    pub hosts: Vec<String>,
    /// The names and the address under which others reach it.
    pub aliases: BTreeSet<String>,
    pub image: String,
    pub ports: BTreeSet<u16>,
    /// Those of its ports that a compose file publishes.
    pub published: BTreeSet<u16>,
    pub command: String,
    /// Its variables and its mounted text files. It has secrets.
    pub settings: String,
    pub is_job: bool,
    /// Whether the compose file builds its image.
    pub is_built: bool,
    pub mounts_code: bool,
    /// Whether it has `depends_on`.
    pub uses_others: bool,
    /// Whether a service with the team's own code has it in `depends_on`.
    pub is_used_by_own_code: bool,
    /// Whether its mounts reach its node, as those of a FUSE daemon's pod do.
    pub shares_mounts: bool,
}

impl Outline {
    /// Whether the team has made what it runs, or a part of that.
    pub const fn has_own_code(&self) -> bool {
        self.is_built || self.mounts_code
    }
}

/// The text of a file, or those of the files in a folder.
fn texts_at(path: &Path) -> Vec<String> {
    let Ok(entries) = std::fs::read_dir(path) else { return Vec::from_iter(read_text(path)) };

    let files = BTreeSet::from_iter(entries.flatten().map(|entry| entry.path()));
    files.iter().take(MOST_FILES).filter_map(|file| read_text(file).ok()).collect()
}

fn of_service(container: &Container, deployment: &Deployment) -> Outline {
    let all = &deployment.containers;
    let variables =
        container.environment.iter().filter_map(|(name, value)| Some(format!("{name}={}", value.as_ref()?)));
    let mut settings = Vec::from_iter(variables);
    for mount in container.mounts.values() {
        match &mount.source {
            Source::Bind(path) => settings.extend(texts_at(path)),
            Source::Text { content, .. } => settings.push(content.clone()),
            Source::Volume { .. } | Source::Memory(_) | Source::Device(_) => {}
        }
    }

    let is_built = |own: &Container| deployment.images.get(&own.image).is_some_and(|image| image.build.is_some());
    let network = &container.network;
    Outline {
        name: container.service.clone(),
        hosts: vec![container.host.clone()],
        aliases: network.names.iter().cloned().chain(network.address.map(|address| address.to_string())).collect(),
        image: container.image.clone(),
        ports: container.ports.clone(),
        published: container.published.values().copied().collect(),
        command: Vec::from_iter(container.entrypoint.iter().chain(&container.command).flatten().cloned()).join(" "),
        settings: settings.join("\n"),
        is_job: all.iter().any(|other| other.depends_on.get(&container.service) == Some(&Condition::Completed)),
        is_built: is_built(container),
        mounts_code: mounts_code(container),
        uses_others: !container.depends_on.is_empty(),
        is_used_by_own_code: all
            .iter()
            .any(|other| other.depends_on.contains_key(&container.service) && (is_built(other) || mounts_code(other))),
        shares_mounts: false,
    }
}

/// The containers of an object that keeps pods running. `text` is the whole object.
pub fn of_object(object: &Node, text: &str) -> Option<Vec<Outline>> {
    let metadata = object.get("metadata")?;
    let name = metadata.get("name")?.text().ok()?;
    let namespace = metadata.text_at("namespace").ok()?.filter(|namespace| !["", "default"].contains(namespace));
    let suffix = namespace.map(|namespace| format!(".{namespace}")).unwrap_or_default();

    // A pattern for a StatefulSet would also match the pods of a set with a longer name.
    let spec = object.get("spec")?;
    let pods = match object.get("kind")?.text().ok()? {
        "Pod" => vec![name.to_owned()],
        "StatefulSet" => {
            (0..spec.number_at("replicas").ok()?.unwrap_or(1).min(100)).map(|n| format!("{name}-{n}")).collect()
        }
        "Deployment" | "DaemonSet" | "ReplicaSet" => vec![format!("{name}-*")],
        _ => return None,
    };

    let mut outlines = Vec::new();
    for container in
        spec.get("template").and_then(|template| template.get("spec")).unwrap_or(spec).items_at("containers")
    {
        let ports =
            container.items_at("ports").iter().filter_map(|port| port.get("containerPort")?.text().ok()?.parse().ok());
        let is_shared = |mount: &Node| mount.text_at("mountPropagation") == Ok(Some("Bidirectional"));

        outlines.push(Outline {
            name: format!("{name}{suffix}"),
            hosts: pods.iter().map(|pod| format!("{pod}{suffix}")).collect(),
            aliases: pods.iter().cloned().chain([name.into()]).collect(),
            image: container.get("image")?.text().ok()?.into(),
            ports: ports.collect(),
            command: [container.texts_at("command").ok()?, container.texts_at("args").ok()?].concat().join(" "),
            settings: text.into(),
            is_job: spec.text_at("replicas") == Ok(Some("0")),
            shares_mounts: container.items_at("volumeMounts").iter().any(is_shared),
            ..Outline::default()
        });
    }
    Some(outlines)
}

impl Deployment {
    /// Notes what the runs need of the outlines.
    pub fn list_services(&mut self) {
        let outlines = self.outlines();
        self.databases = crate::starter::databases_among(&outlines);

        let without_data = outlines.iter().filter(|server| crate::starter::holds_no_data(server));
        self.without_data = without_data.map(|server| server.name.clone()).collect();

        for outline in outlines {
            let hosts = self.services.entry(outline.name.clone()).or_default();
            hosts.extend(Vec::from_iter(outline.hosts.into_iter().filter(|host| !hosts.contains(host))));
            if outline.is_job {
                self.jobs.insert(outline.name);
            }
        }
    }

    /// The service that has this host. The pattern of the set `web` also fits the pods of `web-worker`, so the longest one counts.
    pub fn service_of(&self, host: &str) -> Option<&str> {
        let pod = host.split('/').next().unwrap_or(host);
        let fits = |pattern: &&String| *pattern == pod || matches(pattern, pod);

        let all = self.services.iter().filter_map(|(name, hosts)| Some((hosts.iter().find(fits)?.len(), name)));
        all.max().map(|(_, name)| name.as_str())
    }

    /// Whether the container on this host cannot get another address, since it has a fixed one or shares one.
    pub fn has_fixed_address(&self, host: &str) -> bool {
        self.containers.iter().any(|container| {
            let network = &container.network;
            let is_fixed = network.address.is_some() || network.owner.is_some();
            container.host == host && is_fixed || network.owner.as_deref() == Some(host)
        })
    }

    /// It reads the files that the services mount.
    pub fn outlines(&self) -> Vec<Outline> {
        let mut all = self.pod_outlines.clone();

        for outline in &mut all {
            let named = Vec::from_iter(self.environments.iter().filter(|(name, _)| outline.settings.contains(*name)));
            for (key, value) in named.into_iter().flat_map(|(_, entries)| entries) {
                outline.settings += &format!("\n{key}={value}");
            }
        }
        all.extend(self.containers.iter().map(|container| of_service(container, self)));
        all
    }
}
