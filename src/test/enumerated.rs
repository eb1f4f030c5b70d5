//! What the enumeration of a [`Test`](super::Test) has covered.

use std::fmt;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::driver::SITES;
use crate::harness::search::files;

/// The sites of an enumeration that has passed. Its text is the summary of `stormglass enumerate`.
#[derive(Debug, Clone)]
pub struct Enumerated {
    summary: String,
    /// For each site: its description, and the faults that had an effect there.
    sites: Vec<(String, Vec<String>)>,
}

impl Enumerated {
    /// Reads the list of sites in this folder, and those of its scenarios.
    pub(super) fn read(summary: String, folder: &Path) -> Self {
        let folders: Vec<PathBuf> =
            [folder.to_owned()].into_iter().chain(files::folders(folder).unwrap_or_default()).collect();
        let mut sites = Vec::new();

        for list in folders.iter().filter_map(|folder| files::read(&folder.join(SITES))) {
            for site in list.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
                let faults = site["faults"].as_object().into_iter().flatten();
                let tried = faults.filter(|(_, status)| *status == "passed").map(|(fault, _)| fault.clone());
                sites.push((site["site"].as_str().unwrap_or_default().to_owned(), tried.collect()));
            }
        }
        Self { summary, sites }
    }

    /// Each fault that had an effect, after the description of its site.
    pub fn tried(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sites.iter().flat_map(|(site, faults)| faults.iter().map(move |fault| (site.as_str(), fault.as_str())))
    }
}

impl fmt::Display for Enumerated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.summary)
    }
}
