//! Where a runtime's settings put the masters' journal on Kubernetes, and the settings with which no journal works.

use serde_json::Value;
use stormglass_kube::csi::mount::clean;
use stormglass_kube::fluid::flavor::Flavor;

use super::check::Problem;
use super::{RuntimeManifest, Scenario};
use crate::oracle::model::within;

/// Fluid mounts an `emptyDir` here in the masters of Alluxio and GooseFS.
const FLUIDS_JOURNAL: &str = "/journal";

/// What a master's journal is on.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum JournalPlace {
    /// The `emptyDir` of Alluxio and GooseFS, or a tier of JindoFS.
    Default,
    Claim(String),
    /// One of `volumes` that is no claim.
    OtherVolume,
    /// This directory, which is on no volume. Each restart of the container loses it.
    Container(String),
}

/// A property as the masters get it.
struct Property {
    name: String,
    /// Where the manifest sets it.
    place: String,
    value: String,
}

impl RuntimeManifest {
    /// The property that names the journal's directory.
    pub(crate) fn journal_property(&self) -> String {
        match self.flavor() {
            Flavor::Jindo => "namespace.meta-dir".into(),
            flavor => format!("{}master.journal.folder", flavor.prefix()),
        }
    }

    pub(crate) fn journal_place(&self) -> JournalPlace {
        let Some(folder) = self.property_of_masters(self.journal_property()) else { return JournalPlace::Default };
        let folder = clean("/", folder.value.strip_prefix("file://").unwrap_or(&folder.value));
        let spec = self.spec();

        let mut mounts = Vec::from_iter(self.fluids_mounts().into_iter().map(|path| (path, JournalPlace::Default)));
        for mount in items(&spec["master"]["volumeMounts"]) {
            let volume = items(&spec["volumes"]).find(|volume| volume["name"] == mount["name"]);
            let place = match volume.and_then(|volume| volume["persistentVolumeClaim"]["claimName"].as_str()) {
                Some(claim) => JournalPlace::Claim(claim.into()),
                None => JournalPlace::OtherVolume,
            };
            mounts.push((clean("/", mount["mountPath"].as_str().unwrap_or_default()), place));
        }

        let deepest = mounts.into_iter().filter(|(path, _)| within(&folder, path)).max_by_key(|(path, _)| path.len());
        deepest.map_or_else(|| JournalPlace::Container(folder), |(_, place)| place)
    }

    /// Says that the journal is on no volume, and what to change, if it is on none.
    pub(crate) fn journal_on_no_volume(&self) -> Option<String> {
        let JournalPlace::Container(folder) = self.journal_place() else { return None };
        let spec = self.spec();

        let paths = items(&spec["master"]["volumeMounts"]).filter_map(|mount| mount["mountPath"].as_str());
        let advice = match Vec::from_iter(paths).join(" or ") {
            // Several masters would share a claim.
            _ if self.masters() > 1 => "remove that property".into(),
            paths if !paths.is_empty() => format!("name a directory below {paths}"),
            _ if self.flavor() == Flavor::GooseFs => format!("name a directory below {FLUIDS_JOURNAL}"),
            _ => "mount a claim there with `volumes` and `master.volumeMounts`".into(),
        };
        Some(format!(
            "`{}` is {folder}, which is on no volume, so each restart of a master's container loses its journal; {advice}",
            self.journal_property()
        ))
    }

    /// The setting with which the masters keep no common journal, or one that is not simulated.
    pub(crate) fn journal_problem(&self) -> Option<Problem> {
        let problem = |Property { name, place, value }: Property, what: &str, help: &str| {
            Some(Problem { place, message: format!("`{name}` is `{value}`, {what}"), help: help.into() })
        };

        let (name, replicated) = match self.flavor() {
            Flavor::Jindo => ("namespace.backend.type".into(), "raft"),
            flavor => (format!("{}master.journal.type", flavor.prefix()), "EMBEDDED"),
        };
        if let Some(kind) = self.property_of_masters(name) {
            if kind.value.eq_ignore_ascii_case("NOOP") {
                return problem(kind, "and a master without a journal is not simulated", "remove it");
            }
            if self.masters() > 1 && !kind.value.eq_ignore_ascii_case(replicated) {
                let what = format!("so each of the {} masters has a journal and a cluster of its own", self.masters());
                let help =
                    format!("write {replicated}, or run one master; a journal that masters share is not simulated");
                return problem(kind, &what, &help);
            }
        }

        let folder = self.property_of_masters(self.journal_property())?;
        if folder.value.split_once("://").is_some_and(|(scheme, _)| scheme != "file") {
            // A URL may have a password in it.
            let message = format!("`{}` is a URL, and a journal in an under-store is not simulated", folder.name);
            return Some(Problem { place: folder.place, message, help: "name a directory on a claim".into() });
        }
        if folder.value.contains("${") {
            return problem(folder, "and a variable in a property is not simulated", "write the directory in full");
        }
        None
    }

    /// Where Fluid mounts volumes in a master that can hold a journal.
    fn fluids_mounts(&self) -> Vec<String> {
        if self.flavor() != Flavor::Jindo {
            return vec![FLUIDS_JOURNAL.into()];
        }

        let meta = self.metadata();
        let tiers = self.tieredstore().levels.iter().flat_map(|level| level.dirs());
        tiers.map(|(path, _)| format!("{}/{}/{}", path.trim_end_matches('/'), meta.namespace, meta.name)).collect()
    }

    fn property_of_masters(&self, name: String) -> Option<Property> {
        let spec = self.spec();
        for (part, path) in [(&spec["master"], "spec.master"), (&spec, "spec")] {
            if let Some(value) = part["properties"][&name].as_str() {
                return Some(Property { place: format!("{path}.properties.{name}"), value: value.into(), name });
            }
        }
        None
    }
}

impl Scenario {
    /// A note for the report, if the masters cannot keep their journal. A scenario may want to show just that.
    pub(super) fn journal_note(&self) -> Option<String> {
        self.spec.kubernetes.as_ref()?;

        match self.runtime.journal_problem() {
            Some(problem) => Some(format!("{}; {}", problem.message, problem.help)),
            None => self.runtime.journal_on_no_volume(),
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
