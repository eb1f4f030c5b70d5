//! What a run of executables depends on besides its plan.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Empty if no executable ran.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Machine {
    /// The digests of the images.
    pub images: BTreeSet<String>,
    /// Programs choose their code by the processor's features.
    pub cpu: Option<String>,
}

impl Machine {
    /// Whether no executable ran.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Warnings for a run on this machine of a plan that was `recorded` on another.
    pub fn differences(&self, recorded: &Self) -> Vec<String> {
        let list = |images: &BTreeSet<String>| Vec::from_iter(images.iter().map(String::as_str)).join(", ");
        let images = (!recorded.is_empty() && !self.images.is_subset(&recorded.images))
            .then(|| format!("with the image {}, and this is {}", list(&recorded.images), list(&self.images)));
        let cpus = recorded.cpu.as_ref().zip(self.cpu.as_ref()).filter(|(then, now)| then != now);
        let cpus = cpus.map(|(then, now)| format!("on the CPU {then:?}, and this is {now:?}"));
        images
            .into_iter()
            .chain(cpus)
            .map(|how| format!("the plan was recorded {how}; the run may take another course"))
            .collect()
    }
}
