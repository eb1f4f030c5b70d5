//! Whom a fault can have held up. A fault excuses only the work that depends on what it has touched.

use super::evidence::Run;
use super::fault_ledger::{Effect, Entry, Layer};
use super::{Call, Operation};
use crate::base::HostId;

/// A member that is no master.
#[derive(Debug, Clone)]
pub(crate) struct Place {
    pub name: String,
    pub host: HostId,
}

/// Who must work for something to get done. The masters and Kubernetes always must.
#[derive(Clone, Copy)]
pub(super) struct Needs<'a> {
    /// No mount depends on another one.
    pub mount: Option<&'a Place>,
    pub workers: bool,
}

impl<'a> Needs<'a> {
    /// Uploads and other work that the masters carry out with the workers.
    pub const CLUSTER: Self = Self { mount: None, workers: true };
    /// The masters' own changes of an under-store.
    pub const MASTERS: Self = Self { mount: None, workers: false };

    /// The work of a client. Clients take the mounts in turn.
    pub fn of_client(run: Run<'a>, client: u32, workers: bool) -> Self {
        let mounts = &run.evidence.mount_places;
        Self { mount: mounts.get(client as usize % mounts.len().max(1)), workers }
    }

    /// Whether the entry can have held that work up.
    pub fn is_hit(self, run: Run<'_>, entry: &Entry) -> bool {
        let Effect::Blocked { layer, member, .. } = &entry.effect else { return true };
        if has_touched_nothing(run, entry) {
            return false;
        }

        let mounts =
            run.evidence.mount_places.iter().filter(|other| self.mount.is_none_or(|own| own.name != other.name));
        let workers = run.evidence.worker_places.iter().filter(|_| !self.workers);
        let unneeded = Vec::from_iter(mounts.chain(workers));

        // The links, the disk and the power of a node are those of all its pods.
        if run.cluster.is_some() && !matches!(layer, Layer::Process | Layer::Scheduling) {
            return true;
        }
        if unneeded.iter().any(|place| place.name == *member) {
            return false;
        }

        let is_needed = |peer: &HostId| !unneeded.iter().any(|place| place.host == *peer);
        run.ledger().peers_of(entry).is_none_or(|peers| peers.iter().any(is_needed))
    }
}

/// Whether a fault of a link, a disk or a service has met no segment, no call and no request.
fn has_touched_nothing(run: Run<'_>, entry: &Entry) -> bool {
    let mut own = run.record.faults.iter().filter(|fault| fault.fault == entry.cause.step).peekable();
    let is_counted = matches!(entry.effect.layer(), Some(Layer::Network | Layer::Disk | Layer::Service));

    is_counted && own.peek().is_some() && own.all(|fault| fault.effects == 0)
}

/// Whether the masters answer it without a worker. A rename or a delete may wait for an upload.
pub(super) const fn needs_no_worker(op: &Operation) -> bool {
    matches!(op.call, Call::Mkdir { .. } | Call::Stat { .. } | Call::List { .. })
}
