//! What `close` means on Alluxio's mount.
//!
//! The daemon completes a file at `RELEASE`, for which `close` does not wait. Its log tells how each release has ended. The oracles take
//! `close` as the acknowledgement, as an application must.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::diagnosis::Bug;
use super::logs::{CAUSE, shortened};
use crate::base::SimTime;
use crate::oracle::deadlines::SHORT;
use crate::oracle::history::{Answer, Call, Operation, Outcome, Seen};
use crate::oracle::model::split;
use crate::oracle::{RunRecord, Violation};

/// In lower case, what the error of a release says if a master or a worker was out of reach.
const UNREACHABLE: [&str; 10] = [
    "unavailable",
    "connection re",
    "connection timed out",
    "failed to connect",
    "failed to determine",
    "network closed",
    "io exception",
    "timeout waiting",
    "deadline",
    "no route to host",
];
/// How gRPC ends the open streams of a worker that shuts down.
const CANCELLED: &str = "Stream is canceled by server";
/// What a master answers to the commit of a worker that has not registered with it.
const UNKNOWN_WORKER: &str = "No worker with workerId";
/// What a master answers if a file has a block that no worker has written.
const UNWRITTEN_BLOCK: &str = "without all the blocks committed";
/// The low 24 bits of a block's id are its position in its file.
const BLOCKS_PER_FILE: u64 = 1 << 24;
/// A JVM that a fault has ended needs about this long to serve again.
const AFTERMATH: Duration = Duration::from_secs(30);

struct Release {
    at: SimTime,
    /// The exception and its root cause; none if it has succeeded.
    error: Option<String>,
}

#[derive(Default)]
pub struct Closes {
    /// The first release of each file, by its name. That is its writer's: nobody can open a file before it is complete.
    releases: BTreeMap<String, Release>,
    /// When a daemon was seen to have ended.
    pub daemon_ends: Vec<SimTime>,
    /// The times at which a fault was active, or the cluster had not recovered from one.
    pub disturbed: BTreeSet<SimTime>,
    /// When a worker was seen to shut down.
    worker_stops: Vec<SimTime>,
    /// The files whose request for a block was slow, as a retried one is, and did not get the file's first block.
    retried_blocks: BTreeSet<String>,
    /// The file whose exception is in the next lines.
    failing: Option<String>,
}

/// The entries that clients and the final scan have seen.
fn all_seen(record: &mut RunRecord) -> Vec<&mut Seen> {
    let mut all = Vec::new();
    for op in record.history.iter_mut().filter(|op| !op.call.changes()) {
        match &mut op.outcome {
            Outcome::Acked { answer: Answer::Info(seen), .. } => all.push(seen),
            Outcome::Acked { answer: Answer::Entries(entries), .. } => all.extend(entries),
            _ => {}
        }
    }
    all.extend(record.final_tree.iter_mut().flat_map(|tree| &mut tree.entries).map(|(_, seen)| seen));
    all
}

fn name_of(op: &Operation) -> &str {
    split(op.call.path()).1
}

/// The name of the file, if this warning is about a slow request that got a later block than the first.
fn retried_block(line: &str) -> Option<&str> {
    let (path, answer) = line.split_once("GetNewBlockIdForFile(path=")?.1.split_once(") returned ")?;
    let block: u64 = answer.split(' ').next()?.parse().ok()?;
    (!block.is_multiple_of(BLOCKS_PER_FILE)).then_some(split(path).1)
}

impl Closes {
    /// Follows a line of a daemon's or a worker's log.
    pub fn read(&mut self, line: &str, at: SimTime) {
        if line.contains("Stopping Alluxio worker") {
            self.worker_stops.push(at);
        }
        self.retried_blocks.extend(retried_block(line).map(String::from));

        if let Some(name) = self.failing.take()
            && let Some(Release { error: Some(error), .. }) = self.releases.get_mut(&name)
        {
            if error.is_empty() {
                shortened(line).clone_into(error);
                self.failing = Some(name);
            } else if line.starts_with(CAUSE) {
                *error += &format!("; {}", shortened(line));
            }
        }

        let Some((before, after)) = line.split_once("Fuse.Release(path=") else { return };
        let Some((path, _)) = after.split_once(",fd=") else { return };
        let name = split(path).1;
        if self.releases.contains_key(name) {
            return;
        }

        let error = if before.contains("Exit (0)") {
            None
        } else if before.contains("Exit (-") {
            Some(shortened(line).into())
        } else if before.ends_with("Failed to ") {
            self.failing = Some(name.into());
            Some(String::new())
        } else {
            return;
        };
        self.releases.insert(name.into(), Release { at, error });
    }

    /// Whether the daemon may still be completing the file of this operation.
    pub fn is_under_way(&self, close: &Operation, worker_losses: &[SimTime]) -> bool {
        let is_close = matches!(close.call, Call::Complete { .. }) && close.acked_change();
        is_close && !self.releases.contains_key(name_of(close)) && self.why_unreleased(close, worker_losses).is_none()
    }

    /// Finds the files that were closed and never completed. Their content is then unknown to the oracles, and so is that of a file whose
    /// write has failed. So one such file hides no other violation, and its name is still checked.
    ///
    /// `snapshots` are the times to which journals went back.
    pub fn settle(
        &self,
        record: &mut RunRecord,
        snapshots: &[SimTime],
        worker_losses: &[SimTime],
    ) -> Vec<(Option<Bug>, Violation)> {
        let created = record.history.iter().filter(|op| matches!(op.call, Call::Create { .. }));
        let mut unknown = BTreeSet::from_iter(created.map(|op| name_of(op).to_owned()));
        let closes = Vec::from_iter(record.history.iter().filter(|op| op.acked_change()).cloned());

        let mut lost = Vec::new();
        for close in closes {
            let Call::Complete { length, path, .. } = &close.call else { continue };
            let name = name_of(&close);
            let release = self.releases.get(name);
            if snapshots.iter().any(|at| close.invoked <= *at && release.is_some_and(|release| *at <= release.at)) {
                continue;
            }

            let is_incomplete =
                |seen: &&mut Seen| seen.name == name && (!seen.completed || seen.length == 0 && *length > 0);
            match self.why_unreleased(&close, worker_losses).filter(|_| all_seen(record).iter().any(is_incomplete)) {
                Some((bug, why)) => {
                    let evidence = format!("`close` has succeeded, and the file is empty: {why}");
                    lost.push((
                        bug,
                        Violation::LostAckedWrite { path: path.clone(), evidence, write: Box::new(close) },
                    ));
                }
                None => _ = unknown.remove(name),
            }
        }

        forget_contents(record, &unknown);
        lost
    }

    /// None if the daemon has completed the file, or if nothing explains why it has not. It is a known bug only with that bug's cause.
    fn why_unreleased(&self, close: &Operation, worker_losses: &[SimTime]) -> Option<(Option<Bug>, String)> {
        let closed = close.returned()?;
        let earliest = SimTime::ZERO + close.invoked.elapsed().saturating_sub(AFTERMATH);
        // Otherwise a release takes milliseconds.
        let was_disturbed = self.disturbed.range(earliest..=closed + SHORT).next().is_some();

        if let Some(Release { at, error }) = self.releases.get(name_of(close)) {
            let error = error.as_ref()?;
            let bug = if error.contains(UNKNOWN_WORKER) {
                Some(Bug::UnregisteredWorker)
            } else if error.contains(UNWRITTEN_BLOCK) {
                self.retried_blocks.contains(name_of(close)).then_some(Bug::RetryAddsBlock)
            } else if error.contains(CANCELLED) {
                self.worker_stops.iter().any(|stop| (earliest..=*at).contains(stop)).then_some(Bug::FailedRelease)
            } else {
                UNREACHABLE.iter().any(|words| error.to_lowercase().contains(words)).then_some(Bug::FailedRelease)
            };
            return Some((
                bug.filter(|_| was_disturbed),
                format!("the daemon failed to complete it at {at:.3} s, with `{error}`"),
            ));
        }

        if let Some(at) = self.daemon_ends.iter().find(|at| **at >= close.invoked) {
            let bug = (was_disturbed || *at <= closed + SHORT).then_some(Bug::DaemonEndsAfterClose);
            return Some((bug, format!("the daemon ended at {at:.3} s, before it had completed the file")));
        }

        let at = worker_losses.iter().find(|at| **at >= earliest)?;
        Some((
            was_disturbed.then_some(Bug::FailedRelease),
            format!("the daemon has not completed it, and a worker lost power at {at:.3} s"),
        ))
    }
}

fn forget_contents(record: &mut RunRecord, names: &BTreeSet<String>) {
    for seen in all_seen(record).into_iter().filter(|seen| names.contains(&seen.name)) {
        seen.completed = false;
        seen.length = 0;
    }

    for op in
        record.history.iter_mut().filter(|op| matches!(op.call, Call::Complete { .. }) && names.contains(name_of(op)))
    {
        if let Outcome::Acked { returned, .. } = op.outcome {
            op.outcome =
                Outcome::Unknown { returned, error: "the daemon had not completed the file".into(), documented: true };
        }
    }

    if let Some(tree) = &mut record.final_tree {
        tree.unreadable.retain(|file| !names.contains(split(&file.path).1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::testing::{History, at, seen};
    use crate::oracle::{FinalTree, durability};

    const RELEASED: &str = "DEBUG AlluxioJniFuseFileSystem: Exit (0): Fuse.Release(path=/f,fd=3) in 4 ms";
    const FAILED: &str =
        "ERROR AlluxioJniFuseFileSystem: Failed to Fuse.Release(path=/f,fd=3) with unexpected throwable";

    /// `/f` is closed at 3 ms, and is incomplete or missing at the end. Returns the bugs, and how many violations remain.
    fn settled(log: &str, faults: &[u64], exists: bool) -> (Vec<Option<Bug>>, usize) {
        let mut history = History::default();
        history.create("/f").span(0, 1).acked(1);
        history.complete("/f", 7, 10).span(2, 3).acked(2);
        let entries = Vec::from_iter(exists.then(|| ("/f".to_owned(), seen("/f", 7, false))));
        let tree = FinalTree { at: at(100), entries, unreadable: Vec::new() };
        let mut record = RunRecord { history: history.ops, final_tree: Some(tree), ..RunRecord::default() };

        // Each fault ends a daemon.
        let times = || faults.iter().copied().map(at);
        let mut closes = Closes { daemon_ends: times().collect(), disturbed: times().collect(), ..Closes::default() };
        for line in log.lines() {
            closes.read(line, at(7));
        }
        let bugs = closes.settle(&mut record, &[], &[]).into_iter().map(|(bug, _)| bug).collect();
        (bugs, durability::check(&record).violations.len())
    }

    #[test]
    fn only_a_release_that_failed_or_was_cut_short_explains_an_incomplete_file() {
        assert_eq!(settled("", &[9], true), (vec![Some(Bug::DaemonEndsAfterClose)], 0));
        assert_eq!(settled("", &[60_000], true), (vec![None], 0), "the release hung long before the fault");

        assert_eq!(settled(RELEASED, &[9], true), (vec![], 1), "a master has lost the completion");
        assert_eq!(settled("", &[1], true), (vec![], 1), "an earlier daemon has ended");
        assert_eq!(settled("", &[9], false), (vec![], 1), "the name is lost too");
    }

    #[test]
    fn a_release_is_under_way_until_it_ends_and_one_that_never_does_is_a_violation() {
        let mut history = History::default();
        history.complete("/f", 7, 10).span(2, 3).acked(2);
        let close = &history.ops[0];

        let mut closes = Closes::default();
        assert!(closes.is_under_way(close, &[]));
        assert_eq!(settled("", &[], true), (vec![], 1));

        closes.read(RELEASED, at(7));
        assert!(!closes.is_under_way(close, &[]));
        assert!(!Closes { daemon_ends: vec![at(5)], ..Closes::default() }.is_under_way(close, &[]));
    }

    #[test]
    fn an_unwritten_block_is_a_known_bug_only_after_a_retry_for_that_file() {
        const FIRST_BLOCK: u64 = 17_213_423_616;
        let error = "alluxio.exception.runtime.AlluxioRuntimeException: Cannot complete a file without all the blocks committed";

        for (path, block, faults, want) in [
            ("/f", FIRST_BLOCK + 1, &[1][..], Some(Bug::RetryAddsBlock)),
            ("/f", FIRST_BLOCK + 1, &[], None),
            ("/f", FIRST_BLOCK, &[1], None),
            ("/g", FIRST_BLOCK + 1, &[1], None),
        ] {
            let slow =
                format!("WARN FileSystemMasterClient: GetNewBlockIdForFile(path={path}) returned {block} in 30311 ms");
            assert_eq!(settled(&format!("{slow}\n{FAILED}\n{error}"), faults, true), (vec![want], 0), "{slow}");
        }
    }

    #[test]
    fn a_failed_release_is_a_known_bug_only_with_a_fault_and_that_bugs_error() {
        for (error, faults, want) in [
            ("No worker with workerId 7 is found", &[1][..], Some(Bug::UnregisteredWorker)),
            ("No worker with workerId 7 is found", &[], None),
            ("IOException\nCaused by: Connection refused", &[1], Some(Bug::FailedRelease)),
            ("IOException\nCaused by: Connection refused", &[], None),
            ("Stream is canceled by server\nStopping Alluxio worker", &[1], Some(Bug::FailedRelease)),
            ("Stream is canceled by server", &[1], None),
            ("NullPointerException\nWARN Other: Connection refused", &[1], None),
        ] {
            assert_eq!(settled(&format!("{FAILED}\n{error}"), faults, true), (vec![want], 0), "{error}");
        }
    }
}
