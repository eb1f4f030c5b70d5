//! The faults and the restores that a run has had. Reports relate stalls and losses to them.

use crate::base::SimTime;

/// A fault or a command that has come.
#[derive(Debug, Clone)]
pub struct PastFault {
    /// Its kind, such as `kill`.
    pub kind: &'static str,
    /// Its kind and its targets.
    pub text: String,
    /// The hosts that it has hit; of a link, both sides.
    pub hosts: Vec<String>,
    /// When it began.
    pub from: SimTime,
    /// When it ended; never, if it is still in force.
    pub until: SimTime,
}

/// A restore that has put a volume back.
#[derive(Debug, Clone)]
pub struct Restore {
    /// The host or the pod that has the volume.
    pub target: String,
    /// When the snapshot was taken.
    pub snapshot: SimTime,
    /// When it was restored.
    pub at: SimTime,
}

impl Restore {
    /// Whether it may have undone an operation that began and was acknowledged at these times.
    pub fn may_undo(&self, began: SimTime, acknowledged: SimTime) -> bool {
        began <= self.at && acknowledged > self.snapshot
    }

    /// For a report.
    pub fn describe(&self) -> String {
        let Self { target, snapshot, at } = self;
        format!("`restore_volumes {target}` at {at:.3} went back to its snapshot at {snapshot:.3}")
    }
}
