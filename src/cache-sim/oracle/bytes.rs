//! S7: a read returns the bytes of one legal version; never zeros for what was not loaded, never a mixture; staleness within
//! the bound.
//!
//! The harness compares the bytes with those that it generated or that a pod wrote, and this oracle judges which content
//! was legal: for a file that a client wrote, what was completed under its inode; for an under-store's file, one of the versions
//! that were there by the end of the read, and always the same one for an inode. Cached blocks of a replaced object may be
//! served for ever, as with Alluxio's `metadata.sync.interval` of -1. Whether a file can be read at all is checked by S2.

use std::collections::BTreeMap;

use stormglass_cache::wire::InodeId;

use super::coverage::Reason;
use super::evidence::Run;
use super::history::{Answer, BytesSeen, Call, Content, Operation, Outcome};
use super::judge::Finding;
use super::model::within;
use super::record::RunRecord;
use super::tally::{Tally, alone};
use super::violation::Violation;
use crate::base::SimTime;

/// So many bytes tell one content from another.
const TELLING: u64 = 8;

/// Checks one run.
pub fn check(record: &RunRecord) -> Finding {
    alone(record, tally)
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    let (record, mut finding) = (run.record, Tally::default());
    let mut written: BTreeMap<InodeId, Vec<&Content>> = BTreeMap::new();
    for op in &record.history {
        if let Call::Complete { file, content, .. } = &op.call {
            written.entry(*file).or_default().push(content);
        }
    }
    let births = births(&record.history);
    let those = |kind: fn(&Call) -> bool| {
        record
            .history
            .iter()
            .filter(|op| kind(&op.call) && (op.acked_change() || op.answer().is_none()))
            .collect::<Vec<_>>()
    };
    let (renames, deletes) =
        (those(|call| matches!(call, Call::Rename { .. })), those(|call| matches!(call, Call::Delete { .. })));
    let mut shown: BTreeMap<InodeId, &Content> = BTreeMap::new();
    for op in &record.history {
        let (Call::Read { path, file, opened, length, .. }, Some(Answer::Bytes(bytes)), Some(returned)) =
            (&op.call, op.answer(), op.returned())
        else {
            continue;
        };
        match bytes {
            BytesSeen::NotCompared => finding.skip(Reason::NoReference),
            BytesSeen::Failed(_) => {}
            BytesSeen::Mismatch { offset, expected, got, zeros, worker } => {
                finding.check(Some(Violation::WrongBytes {
                    read: Box::new(op.clone()),
                    offset: *offset,
                    expected: expected.clone(),
                    got: got.clone(),
                    zeros: *zeros,
                    worker: worker.clone(),
                }))
            }
            BytesSeen::Matches(content) => {
                let legal: Vec<Content> = match written.get(file) {
                    Some(contents) => contents.iter().map(|c| (*c).clone()).collect(),
                    None => {
                        // A few bytes may be the same in several versions.
                        let first = (*length >= TELLING).then(|| *shown.entry(*file).or_insert(content));
                        let mut seeded_here = record.under_store.iter().filter(|version| version.path == *path);
                        if seeded_here.clone().next().is_none() {
                            // It was written in an earlier incarnation, or renamed: the harness has traced its content.
                            finding.check(None);
                            continue;
                        }
                        if seeded_here.any(|version| version.content == *content) {
                            there(record, path, returned, first)
                        } else {
                            // Such a file has replaced the under-store's own.
                            vec![first.unwrap_or(content).clone()]
                        }
                    }
                };
                let wrong = (!legal.contains(content)).then(|| Violation::WrongVersion {
                    read: Box::new(op.clone()),
                    got: content.clone(),
                    legal,
                });
                finding.check(wrong);
                match births.get(file).copied() {
                    Some(birth) if may_have_moved(&renames, birth) => finding.skip(Reason::NoReference),
                    Some(birth) => finding.check(stale(record, &deletes, op, birth, *opened)),
                    None => {}
                }
            }
        }
    }
    finding
}

/// Versions of an under-store's file that were there by the end of a read; only the one that was shown `first`, if any was.
fn there(record: &RunRecord, path: &str, returned: SimTime, first: Option<&Content>) -> Vec<Content> {
    let by_then = record.under_store.iter().filter(|v| v.path == path && v.from <= returned);
    by_then.map(|v| &v.content).filter(|content| first.is_none_or(|first| first == *content)).cloned().collect()
}

/// Where and at which index each inode was made, where an answer tells.
fn births(history: &[Operation]) -> BTreeMap<InodeId, (&str, u64)> {
    history
        .iter()
        .filter_map(|op| match (&op.call, &op.outcome) {
            (Call::Create { path }, Outcome::Acked { index, answer: Answer::Info(seen), .. }) => {
                Some((seen.id, (path.as_str(), *index)))
            }
            _ => None,
        })
        .collect()
}

/// Whether the file may have been renamed: a delete of its first path then says nothing about it.
fn may_have_moved(renames: &[&Operation], (path, made): (&str, u64)) -> bool {
    renames.iter().any(|op| {
        let later = !matches!(op.outcome, Outcome::Acked { index, .. } if index < made || !op.acked_change());
        later && matches!(&op.call, Call::Rename { from, .. } if within(path, from))
    })
}

/// A file whose removal was acknowledged longer ago than the bound when it was opened.
fn stale(
    record: &RunRecord,
    deletes: &[&Operation],
    read: &Operation,
    (path, made): (&str, u64),
    opened: SimTime,
) -> Option<Violation> {
    deletes.iter().copied().find_map(|op| match (&op.call, &op.outcome) {
        (Call::Delete { path: removed, .. }, Outcome::Acked { returned, index, .. })
            if op.acked_change()
                && within(path, removed)
                && *index > made
                && *returned + record.bounds.staleness < opened =>
        {
            Some(Violation::StaleRead {
                read: Box::new(read.clone()),
                missed: Box::new(op.clone()),
                late: opened.since(*returned),
            })
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::observation::UfsVersion;
    use crate::oracle::testing::{History, at, seen};

    fn content(key: &str, version: u64) -> Content {
        Content { key: key.into(), version }
    }
    fn matches(key: &str, version: u64) -> Answer {
        Answer::Bytes(BytesSeen::Matches(content(key, version)))
    }
    fn names(record: &RunRecord) -> Vec<&'static str> {
        check(record).violations.iter().map(Violation::name).collect()
    }

    #[test]
    fn a_written_file_has_the_bytes_of_its_completion() {
        for (key, version, want) in [("/f", 1, &[][..]), ("/f", 2, &["WrongVersion"]), ("/g", 1, &["WrongVersion"])] {
            let mut h = History::default();
            h.complete("/f", 7, 10).span(0, 1).acked(2);
            h.read("/moved", 7).span(2, 3).acked_with(0, matches(key, version));
            assert_eq!(names(&RunRecord { history: h.ops, ..RunRecord::default() }), want);
        }
    }

    #[test]
    fn wrong_bytes_are_wrong_and_failed_reads_are_not() {
        let wrong = BytesSeen::Mismatch { offset: 3, expected: vec![1], got: vec![0], zeros: true, worker: None };
        for (bytes, want) in [(wrong, &["WrongBytes"][..]), (BytesSeen::Failed("no worker".into()), &[])] {
            let mut h = History::default();
            h.read("/f", 7).span(2, 3).acked_with(0, Answer::Bytes(bytes));
            assert_eq!(names(&RunRecord { history: h.ops, ..RunRecord::default() }), want);
        }
    }

    #[test]
    fn an_under_store_file_keeps_the_version_that_was_shown_first() {
        let version = |version, from| UfsVersion { path: "/u".into(), content: content("/u", version), from: at(from) };
        for (reads, want) in [
            (&[(500, 1)][..], &[][..]),
            (&[(500, 2)], &["WrongVersion"]),
            (&[(90_000, 1), (95_000, 1)], &[]),
            (&[(90_000, 2), (95_000, 2)], &[]),
            (&[(500, 1), (90_000, 2)], &["WrongVersion"]),
        ] {
            let mut h = History::default();
            for (opened, got) in reads {
                h.read("/u", 9).span(*opened, opened + 5).acked_with(0, matches("/u", *got));
            }
            let under_store = vec![version(1, 0), version(2, 1_000)];
            let record = RunRecord { history: h.ops, under_store, ..RunRecord::default() };
            assert_eq!(names(&record), want, "{reads:?}");
        }
    }

    #[test]
    fn a_removed_file_is_read_only_within_the_bound() {
        for (opened, want) in [(9_000, &[][..]), (12_000, &["StaleRead"])] {
            let mut h = History::default();
            h.create("/f").span(0, 1).acked_with(1, Answer::Info(seen("/f", 7, false)));
            h.complete("/f", 7, 10).span(0, 1).acked(2);
            h.delete("/f").span(2, 3).acked(3);
            h.read("/f", 7).span(opened, opened + 1).acked_with(0, matches("/f", 1));
            assert_eq!(names(&RunRecord { history: h.ops, ..RunRecord::default() }), want);
        }
    }
}
