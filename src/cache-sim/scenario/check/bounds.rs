//! How large a scenario may be.
//!
//! A bound stands for everything that takes memory or time for each of its kind; all of them are far above what a story
//! needs. They are looked at before anything is counted out.

use super::{Problem, Problems};
use crate::scenario::Spec;
use crate::scenario::runtime::RuntimeManifest;

/// Nodes, and workers.
const NODES_MAX: u64 = 1000;

/// Each master connects to every other.
const MASTERS_MAX: u64 = 99;
/// Programs that work on the cache at once: each takes about a megabyte, and more with every minute.
const CLIENTS_MAX: u64 = 2000;
/// Bytes of a file that a client writes, or of a piece that it reads.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// Problems of the spec's size.
pub fn size(spec: &Spec) -> Vec<Problem> {
    let (load, files) = (&spec.workload, spec.under_stores.iter().map(|store| store.files.len()).sum());
    let count = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
    check(&[
        ("nodes", "nodes", count(spec.nodes.len()), NODES_MAX),
        ("under_stores", "under-stores", count(spec.under_stores.len()), 100),
        ("under_stores", "files", count(files), 10_000),
        ("links", "links", count(spec.links.len()), 1000),
        ("workload.clients", "clients", load.clients.into(), CLIENTS_MAX),
        ("workload.programs", "programs", count(load.programs.len()), 100),
        ("workload.paths", "paths", load.paths.into(), 100_000),
        ("workload.file_size.max", "bytes", load.file_size.max.get(), FILE_BYTES_MAX),
        ("workload.read_size.max", "bytes", load.read_size.max.get(), FILE_BYTES_MAX),
        ("steps", "steps", count(spec.steps.len()), 10_000),
    ])
}

/// Problems of the runtime's size.
pub fn pods(runtime: &RuntimeManifest) -> Vec<Problem> {
    check(&[
        ("spec.replicas", "workers", runtime.workers().into(), NODES_MAX),
        ("spec.master.replicas", "masters", runtime.masters().into(), MASTERS_MAX),
    ])
}

/// Place, what is counted, how many there are and may be.
fn check(rows: &[(&str, &str, u64, u64)]) -> Vec<Problem> {
    let mut found = Problems::default();
    for (place, what, there, most) in rows {
        found.unless(there <= most, place, &format!("{there} {what}"), &format!("write at most {most}"));
    }
    found.0
}
