//! What a `MEM` tier does to the memory requests and limits of the workers and the FUSE pods.
//!
//! Follows `transform_resources.go` of `pkg/ddc/{alluxio,goosefs}` and `pkg/ddc/jindocache/transform.go`. Differs: upstream also
//! writes a raised request into the runtime's spec, and drops some of the resources that have no memory limit.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::blueprint::{Blueprint, Part};
use crate::fluid::api::MediumType;
use crate::fluid::flavor::Flavor;
use crate::matching::amount;

const MEMORY: &str = "memory";

/// The workers, with the memory that Fluid gives them.
pub(super) fn worker(b: &Blueprint) -> Part {
    let quota = quota(b);
    if !workers_request_quota(b) {
        return with_raised_limit(&b.worker, quota);
    }

    let mut part = b.worker.clone();
    if quota > memory_in(part.resources.requests.as_ref()) {
        part.resources.requests.get_or_insert_default().insert(MEMORY.into(), quantity(quota));
    }
    part
}

/// The FUSE pods, with the memory that Fluid gives them.
pub(super) fn fuse(b: &Blueprint) -> Part {
    if b.flavor == Flavor::Jindo { b.fuse.clone() } else { with_raised_limit(&b.fuse, quota(b)) }
}

impl Blueprint {
    /// Why Fluid refuses to install the release, in upstream's words.
    pub(crate) fn refusal(&self) -> Option<String> {
        let quota = quota(self);
        let limit = memory_in(self.worker.resources.limits.as_ref());
        if !workers_request_quota(self) || limit == 0 || quota <= limit {
            return None;
        }

        // Upstream's message for JindoFS names the masters, although it compares the limit of the workers.
        let role = if self.flavor == Flavor::Jindo { "master" } else { "worker" };
        let (quota, limit) = (quantity(quota).0, quantity(limit).0);
        Some(format!("the memory tierdStore's size {quota} is greater than {role} limits memory {limit}"))
    }
}

fn workers_request_quota(b: &Blueprint) -> bool {
    b.flavor != Flavor::GooseFs && b.profile.requests_memory_tier()
}

/// The bytes of all `MEM` levels.
fn quota(b: &Blueprint) -> u64 {
    let levels = b.tiers.levels.iter().filter(|level| level.mediumtype == MediumType::Mem);
    levels.flat_map(|level| level.dirs()).fold(0, |sum, (_, bytes)| sum.saturating_add(bytes))
}

/// A role without a memory limit gets none.
fn with_raised_limit(part: &Part, quota: u64) -> Part {
    let mut part = part.clone();
    let limit = memory_in(part.resources.limits.as_ref());

    if limit > 0 && quota > 0 {
        part.resources.limits.get_or_insert_default().insert(MEMORY.into(), quantity(limit.saturating_add(quota)));
    }
    part
}

/// In bytes; 0 if the list names no memory.
fn memory_in(list: Option<&BTreeMap<String, Quantity>>) -> u64 {
    let bytes = list.and_then(|list| amount::whole(list.get(MEMORY)?));
    bytes.map_or(0, |bytes| bytes.max(0).unsigned_abs())
}

/// With the largest binary suffix that leaves a whole number.
fn quantity(bytes: u64) -> Quantity {
    for (suffix, bits) in [("Ti", 40), ("Gi", 30), ("Mi", 20), ("Ki", 10)] {
        if bytes.trailing_zeros() >= bits {
            return Quantity(format!("{}{suffix}", bytes >> bits));
        }
    }
    Quantity(bytes.to_string())
}
