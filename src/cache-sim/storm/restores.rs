//! A restore of the disks of a cluster on hosts, from a snapshot that catches pending uploads.
//!
//! The store refuses writes until the snapshot is taken. Clients then go on overwriting their files, so that the store has newer objects
//! than the snapshot knows.

use std::time::Duration;

use serde_json::json;

use super::step_of;
use crate::base::Stream;
use crate::scenario::{Scenario, Span, Step};

/// How long before a snapshot the uploads begin to fail.
const PENDING_FOR: Duration = Duration::from_secs(6);

/// What goes back to the snapshot: the journals, the workers' disks, or both.
const RESTORED: [&[&str]; 4] = [&["masters"], &["workers"], &["masters", "workers"], &["masters", "workers"]];

/// The steps with their times before `end`; none on Kubernetes, or if the masters share a journal.
pub(super) fn draw(scenario: &Scenario, end: Duration, rng: &mut Stream) -> Vec<(Duration, Step)> {
    if scenario.spec.kubernetes.is_some() || scenario.spec.tachyon.is_some() {
        return Vec::new();
    }

    let snapshot_at = rng.duration(end / 8, end / 3);
    let restore_at = snapshot_at + rng.duration(end / 6, end / 3);
    let restored = rng.pick(&RESTORED).copied().unwrap_or_default();

    // A process that has seen the newer journal would report the rollback, and the masters would refuse to serve.
    let stopped: &[&str] = if restored.contains(&"masters") { &["masters", "workers", "fuses"] } else { &["workers"] };

    let mut steps = Vec::from_iter(hold_uploads(scenario, snapshot_at));
    steps.push((snapshot_at, step_of(json!({"snapshot_volumes": {"target": restored, "name": "old"}}))));
    steps.push((restore_at, step_of(json!({"power_loss": {"target": stopped, "restart_after": "5s"}}))));
    steps.push((restore_at, step_of(json!({"restore_volumes": {"target": restored, "name": "old"}}))));
    steps
}

/// The fault that keeps closed files from their store until just after a snapshot. None without a store that takes writes.
pub(super) fn hold_uploads(scenario: &Scenario, snapshot_at: Duration) -> Option<(Duration, Step)> {
    let store = scenario.spec.under_stores.iter().find(|store| store.takes_writes())?;
    let from = snapshot_at.saturating_sub(PENDING_FOR);
    let lasting = Span(snapshot_at - from + Duration::from_secs(1));

    let fault = if store.is_directory() {
        json!({"disk_full": {"target": "under_stores", "for": lasting}})
    } else {
        json!({"store_fails": {"target": "under_stores", "answers": "error", "for": lasting}})
    };
    Some((from, step_of(fault)))
}
