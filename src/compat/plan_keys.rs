//! The later keys that a storm writes into its plan.
//!
//! A released `Spec` must hold a whole plan, because programs read and write plans with it. So it has these keys as one more inline manifest,
//! which is only a comment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cache::scenario::ManifestSource;
use crate::cache::scenario::upgrade::Upgrade;
use crate::cache::scenario::usage::Usage;

const MARK: &str = "# later keys of the plan: ";

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PlanKeys {
    pub inline_files: BTreeMap<String, String>,
    pub upgrade: Option<Upgrade>,
    pub usage: Option<Usage>,
}

impl PlanKeys {
    pub fn add_to(&self, manifests: &mut Vec<ManifestSource>) {
        if *self != Self::default() {
            manifests.push(ManifestSource::Inline(format!("{MARK}{}", serde_json::json!(self))));
        }
    }

    pub fn find_in(manifests: &[ManifestSource]) -> Self {
        manifests.iter().find_map(Self::read).unwrap_or_default()
    }

    pub fn take_from(manifests: &mut Vec<ManifestSource>) -> Self {
        let keys = Self::find_in(manifests);
        manifests.retain(|manifest| Self::read(manifest).is_none());
        keys
    }

    fn read(manifest: &ManifestSource) -> Option<Self> {
        let ManifestSource::Inline(text) = manifest else { return None };
        serde_json::from_str(text.strip_prefix(MARK)?).ok()
    }
}
