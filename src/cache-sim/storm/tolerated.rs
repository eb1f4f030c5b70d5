//! Storms that stay within fault tolerance: whatever could cost the quorum hits the same minority of the masters.
//!
//! Without them most storms lose their quorum, and a cluster that refuses everything would look correct.

use serde_json::Value;

use super::{Scene, chance};
use crate::base::Seed;
use crate::erased;
use crate::harness::inject::kinds::Hits;
use crate::scenario::{Fault, Role, Spec, Targets};

/// Whether the seed's storm is such a one. Masters on hosts of their own keep their quorum more often anyway.
pub(super) fn drawn(spec: &Spec, seed: Seed) -> bool {
    let percent = match (&spec.kubernetes, &spec.tachyon) {
        (Some(_), _) => 50,
        (None, Some(_)) => 40,
        (None, None) => 25,
    };
    chance(seed, "tolerated", 0).ratio(percent, 100)
}

pub(super) struct Minority {
    pub masters: Targets,
    zookeeper: Targets,
}

impl Minority {
    pub fn draw(scene: &Scene, spec: &Spec, seed: Seed) -> Option<Self> {
        let (masters, zookeeper) = scene.minority(&mut chance(seed, "minority", 0)).filter(|_| drawn(spec, seed))?;
        Some(Self { masters, zookeeper })
    }

    /// The fault, aimed at the minority if it could hit the quorum; none if it cannot be.
    pub fn confine(&self, fault: Fault, scene: &Scene) -> Option<Fault> {
        // On Kubernetes the masters share their nodes with everything else.
        let whole_host = scene.on_kubernetes()
            && (fault.refuses_writes()
                || fault.registered().is_some_and(|fault| fault.kind.hits != Hits::Process)
                || matches!(fault, Fault::PowerLoss(_) | Fault::Partition(_) | Fault::Hold(_) | Fault::DiskError(_)));
        let target = match (&fault, scene.role(fault.target())) {
            (Fault::Drain(_) | Fault::Taint(_), _) => return None,
            (Fault::StoreFails(_), _) if scene.shares_journal() => return None,
            (Fault::ClockJump(_) | Fault::ResetConnections(_) | Fault::Degrade(_), _) => return Some(fault),
            (_, Some(Role::ZooKeeper)) => &self.zookeeper,
            (_, role) if whole_host || role == Some(Role::Master) => &self.masters,
            _ => return Some(fault),
        };
        aimed_at(&fault, target).filter(|_| !target.0.is_empty())
    }
}

/// Every kind names its target in one of three ways in a scenario file.
pub(super) fn aimed_at(fault: &Fault, target: &Targets) -> Option<Fault> {
    let mut step = serde_json::to_value(fault).ok()?;
    let place = match &mut step[fault.name()] {
        Value::Object(fields) => fields.iter_mut().find(|(key, _)| *key == "target" || *key == "from")?.1,
        alone => alone,
    };
    *place = serde_json::to_value(target).ok()?;
    erased::from_value(&step).ok()
}
