//! Points that runs should pass, after FoundationDB's code probes: what a hunt never reaches, it never tests.
//!
//! They stand in production code, where they cost a count. `always!` is for what must hold and is no reason to
//! take a service down: it logs an error there, and a simulated run that sees it fails.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// Lists the points, each with what a summary says of it.
macro_rules! registry {
    ($($of:ident: {$($point:ident = $said:literal,)+})+) => {
        /// The registry.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "each says what it is")]
        pub enum Point {
            $($($point,)+)+
        }

        impl Point {
            /// All of them.
            pub const ALL: &[Self] = &[$($(Self::$point),+),+];

            /// What happens there.
            pub const fn said(self) -> &'static str {
                match self {
                    $($(Self::$point => $said,)+)+
                }
            }

            /// Whose it is.
            pub const fn part(self) -> Part {
                match self {
                    $($(Self::$point)|+ => Part::$of,)+
                }
            }
        }
    };
}

/// What must run for a point to be reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Masters, workers and clients.
    Stack,
    /// Masters of one journal on HDFS.
    SharedJournal,
    /// Kubernetes and Fluid.
    Kubernetes,
    /// Disks that somebody put back to an older state, which no storm does: people must mend it.
    PutBack,
}

registry! {
    Stack: {
        SnapshotInstalled = "a master takes over a snapshot",
        SnapshotOvertaken = "entries are applied while a snapshot is written",
        TailTorn = "a journal ends in a torn frame",
        SealFinished = "a master that starts finishes the seal of a segment",
        SegmentBegun = "a journal begins a new segment",
        RetryAnswered = "a change that was carried out is asked for again",
        ReadUnconfirmed = "a leader cannot confirm that it leads",
        StandbyAsked = "a client asks a master that does not lead",
        UnknownBlocksTold = "a worker has blocks that the leader does not know",
        ListingFailed = "an under-store gives no listing",
        ChangeRetried = "a client sends a change again",
        BlocksAdopted = "a worker that starts finds whole blocks",
        BlockDamaged = "a worker finds a damaged block",
    }
    SharedJournal: {
        SharedCheckpoint = "a leader puts a checkpoint into the shared journal",
        CheckpointTaken = "a standby goes on from a checkpoint",
        LeaderFenced = "a leader finds that the journal is another's",
        WriteWaitedOut = "a new leader waits for a write that is under way",
        FileMadeAgain = "a lost file is made again from what it came from",
    }
    Kubernetes: {
        ContainersAdopted = "a kubelet that starts finds its containers",
        DetachForced = "a disk is taken from a node by force",
        MountsRenewed = "Fluid mounts under-stores again",
        MajorityLost = "too many journals are lost for the masters to go on",
        RoundBroken = "a round of Fluid's ends early",
    }
    PutBack: {
        OldJournalRefused = "a master finds that its journal is an old one",
    }
}

/// How many broken ones are kept.
const BROKEN_MAX: usize = 16;

thread_local! {
    static REACHED: [Cell<u64>; Point::ALL.len()] = const { [const { Cell::new(0) }; Point::ALL.len()] };
    static BROKEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Counts a point.
#[inline]
pub fn reach(point: Point) {
    REACHED.with(|all| all[point as usize].set(all[point as usize].get() + 1));
}

/// Notes that something is wrong that must never be. The first few tell it: a service goes on, maybe for years.
#[cold]
pub fn broken(what: String) {
    BROKEN.with(|all| {
        if all.borrow().len() < BROKEN_MAX {
            all.borrow_mut().push(what);
        }
    });
}

/// A run begins on this thread: nothing was passed yet.
pub fn begin() {
    REACHED.with(|all| all.iter().for_each(|count| count.set(0)));
    BROKEN.with(|all| all.borrow_mut().clear());
}

/// What this thread has passed since, how often, and what it found broken.
pub fn passed() -> (BTreeMap<String, u64>, Vec<String>) {
    let reached = |point: &Point| (point.said().to_owned(), REACHED.with(|all| all[*point as usize].get()));
    let reached = Point::ALL.iter().map(reached).filter(|(_, times)| *times > 0).collect();
    (reached, BROKEN.with(|all| all.borrow().clone()))
}

/// Notes that a point was reached.
#[macro_export]
macro_rules! reachable {
    ($point:ident) => {
        $crate::points::reach($crate::points::Point::$point)
    };
}

/// Notes that a point was reached if the condition holds.
#[macro_export]
macro_rules! sometimes {
    ($condition:expr, $point:ident) => {
        if $condition {
            $crate::points::reach($crate::points::Point::$point);
        }
    };
}

/// Says what is wrong unless the condition holds. The program goes on.
#[macro_export]
macro_rules! always {
    ($condition:expr, $($what:tt)+) => {
        if !$condition {
            let what = format!($($what)+);
            tracing::error!("this must never be: {what}");
            $crate::points::broken(what);
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_passed_is_told_once() {
        begin();
        reachable!(TailTorn);
        sometimes!(1 + 1 == 2, TailTorn);
        sometimes!(1 + 1 == 3, SegmentBegun);
        always!(1 + 1 == 2, "arithmetic holds");
        always!(1 + 1 == 3, "{} is {}", "1 + 1", 2);
        let reached = [(Point::TailTorn.said().to_owned(), 2)].into();
        assert_eq!(passed(), (reached, vec!["1 + 1 is 2".to_owned()]));
        begin();
        assert_eq!(passed(), (BTreeMap::new(), vec![]));
    }
}
