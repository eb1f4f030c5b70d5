//! What a scenario asks of all its runs together. A hunt's log has that, so that merged hunts are held to it too.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use stormglass_kernel::reports::ALWAYS;
use stormglass_lab::__private::driver::Duties;

use crate::Scenario;
use crate::evidence::possible_faults;

/// The duties as the header of a log has them.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    must_reach: BTreeSet<String>,
    has_storm: bool,
    is_on_kubernetes: bool,
    has_control_plane: bool,
    known: BTreeSet<String>,
}

impl Coverage {
    pub fn of(scenario: &Scenario) -> Self {
        Self {
            must_reach: scenario.must_reach.iter().cloned().collect(),
            has_storm: scenario.storm.is_some(),
            is_on_kubernetes: scenario.is_on_kubernetes(),
            has_control_plane: scenario.control_plane.is_some(),
            known: scenario.known.clone(),
        }
    }

    /// Adds what the header of a hunt asks for.
    pub fn add(&mut self, settings: &Map<String, Value>) {
        let other: Self = serde_json::from_value(settings.clone().into()).unwrap_or_default();

        self.must_reach.extend(other.must_reach);
        self.has_storm |= other.has_storm;
        self.is_on_kubernetes |= other.is_on_kubernetes;
        self.has_control_plane |= other.has_control_plane;
        self.known.extend(other.known);
    }

    pub fn settings(&self) -> Map<String, Value> {
        json!(self).as_object().cloned().unwrap_or_default()
    }

    /// `has_sites` says whether the runs are a whole enumeration.
    pub fn duties(self, has_sites: bool) -> Duties {
        Duties {
            must_reach: self.must_reach,
            assertions_begin: Some(ALWAYS),
            counts_seeds: false,
            has_storm: self.has_storm,
            has_sites,
            possible_faults: possible_faults(self.is_on_kubernetes, self.has_control_plane),
            known: self.known,
        }
    }
}
