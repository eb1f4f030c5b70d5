//! S1: operations on the namespace are linearizable, per path and across renames.
//!
//! Every answer carries the journal index that it reflects, so the order is given and need not be searched: it is held
//! against real time (`order`), and a model replayed in that order must give every answer that clients saw. Only changes
//! whose outcome nobody knows are placed as the journal has them (`guided`), or else by search (`search`).
//! The scan after settling is replayed last, as listings.

mod components;
mod diagnose;
mod footprint;
mod guided;
mod order;
mod search;

#[cfg(test)]
mod generated;

use std::collections::BTreeMap;

use stormglass_cache::wire::OpId;

use super::coverage::{Fraction, Reason};
use super::evidence::{Checkpoint, Import, ImportKind, Run};
use super::history::{Answer, Call, Operation, Outcome, Seen};
use super::judge::Finding;
use super::model::{split, within};
use super::record::{RunRecord, Setup};
use super::tally::{Tally, alone};
use crate::base::SimTime;
use footprint::Whereabouts;
use search::{Placing, Search, Window};

/// `client` of the listings that the final scan is replayed as.
pub(crate) const SCAN_CLIENT: u32 = u32::MAX;

/// `client` of the operations that hold the places of imports.
const IMPORT: u32 = u32::MAX - 2;
/// Client ID on the wire of the operations that no client made.
const MADE_UP: u64 = u64::MAX;

/// Checks one run.
pub fn check(record: &RunRecord) -> Finding {
    alone(record, tally)
}

pub(super) fn tally(run: Run<'_>) -> Tally {
    // With imports the model starts empty and knows everything that comes in.
    let known = Setup { external: run.stale_directories().collect(), ..Setup::default() };
    let setup = if run.evidence.imports.is_some() { &known } else { &run.setup };
    let imports: Vec<&Import> = run.imports().collect();
    let mut extra: Vec<Operation> = imports.iter().zip(0..).map(|(import, seq)| place_of(import, seq)).collect();
    for checkpoint in run.evidence.checkpoints.iter().filter(|checkpoint| run.span.contains(checkpoint.at)) {
        extra.extend(listings(checkpoint, SimTime::ZERO));
    }
    if let Some(tree) = &run.final_tree {
        let scan =
            Checkpoint { at: SimTime::NEVER, index: u64::MAX, entries: tree.entries.clone(), unlisted: Vec::new() };
        extra.extend(listings(&scan, tree.at));
    }
    let history: Vec<&Operation> = run.history.iter().chain(&extra).collect();
    let mut sorted = order::sort(history.iter().copied());
    let mut tally = Tally::default();
    tally.violations.extend(order::against_time(&sorted.placed));

    // One journal entry has a whole listing, which is one change however many files it replaces.
    let mut changes = sorted.placed.clone();
    changes.dedup_by(|later, earlier| are_of_one_listing(later.op, earlier.op, &imports));
    tally.violations.extend(order::shared_indexes(&changes));

    let of_clients = |sorted: &order::Sorted<'_>| sorted.placed.iter().filter(|p| p.op.op.client != MADE_UP).count();
    let acked = of_clients(&sorted) + sorted.unplaced as usize;
    search::without_external(&mut sorted, setup);
    let replayed = of_clients(&sorted);
    tally.skip_many(Reason::NoReference, acked - replayed);
    tally.operations = Fraction { part: 0, of: acked as u64 };

    let is_in_budget = sorted.placed.len() as u64 <= run.bounds.search_steps;
    let guessed = is_in_budget.then(|| guided::replay(&sorted, setup, &imports, &guided::journaled(run)));
    let placing = guessed.flatten().unwrap_or_else(|| {
        let places = Whereabouts::new(history.iter().copied());
        let search = |window| {
            Search::new(&sorted, &history, &places, setup, window, run.bounds.search_steps).with_imports(&imports).run()
        };
        match search(Window::WhileAwaited) {
            found @ Placing::Found { .. } => found,
            _ => search(Window::AnyTime),
        }
    });
    match placing {
        Placing::Found { steps, effects } if !sorted.floating.is_empty() => tally.notes.push(format!(
            "{} of {} unknown outcomes take effect in the order found ({steps} steps)",
            effects.len(),
            sorted.floating.len()
        )),
        Placing::Found { .. } => {}
        Placing::Impossible(violation) => tally.violations.push(*violation),
        Placing::Undecided(undecided) => {
            // In a hunt this counts against the storm's minimum coverage.
            tally.skip_many(Reason::TooLarge, replayed);
            if run.by_budget {
                tally.notes.push(format!("not decided: {undecided}"));
            } else {
                tally.violations.push(*undecided);
            }
            return tally;
        }
    }
    tally.operations.part = replayed as u64;
    tally.checks = sorted.placed.iter().filter(|p| p.op.client != IMPORT).count() as u64;
    tally
}

/// An operation that touches the same paths as the import, so that the search orders unknown outcomes around it.
fn place_of(import: &Import, seq: u64) -> Operation {
    let path = import.path.clone();
    let call = match import.kind {
        ImportKind::Mount { .. } | ImportKind::Restore { .. } | ImportKind::Discover { .. } => {
            Call::Mkdir { path, recursive: false }
        }
        ImportKind::Unmount | ImportKind::Drop | ImportKind::Revalidate { .. } => {
            Call::Delete { path, recursive: true }
        }
    };
    let outcome = Outcome::Acked { returned: import.at, index: import.index, term: 0, answer: Answer::Done };
    Operation { client: IMPORT, op: OpId { client: MADE_UP, seq }, call, invoked: SimTime::ZERO, attempts: 1, outcome }
}

/// Whether both operations stand for revalidations or discoveries of different files in one directory, at one index.
fn are_of_one_listing(first: &Operation, second: &Operation, imports: &[&Import]) -> bool {
    let revalidation = |op: &Operation| {
        let import = imports.get(op.op.seq as usize)?;
        (op.client == IMPORT
            && matches!(import.kind, ImportKind::Revalidate { .. } | ImportKind::Discover { .. } | ImportKind::Drop))
        .then_some(*import)
    };
    let (Some(first), Some(second)) = (revalidation(first), revalidation(second)) else { return false };

    // One entry drops a whole tree.
    let are_drops = matches!((&first.kind, &second.kind), (ImportKind::Drop, ImportKind::Drop));
    let are_siblings = split(&first.path).0 == split(&second.path).0;
    first.index == second.index && first.path != second.path && (are_siblings || are_drops)
}

/// A whole tree as one listing for each directory.
fn listings(tree: &Checkpoint, invoked: SimTime) -> Vec<Operation> {
    let mut listings: BTreeMap<&str, Vec<Seen>> = BTreeMap::from([("/", vec![])]);
    for (path, seen) in &tree.entries {
        listings.entry(split(path).0).or_default().push(seen.clone());
        if seen.dir {
            listings.entry(path).or_default();
        }
    }
    listings.retain(|path, _| !tree.unlisted.iter().any(|dir| within(path, dir)));
    let listing = |((path, mut entries), seq): ((&str, Vec<Seen>), u64)| {
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        Operation {
            client: SCAN_CLIENT,
            op: OpId { client: MADE_UP, seq },
            call: Call::List { path: path.into() },
            invoked,
            attempts: 1,
            outcome: Outcome::Acked { returned: tree.at, index: tree.index, term: 0, answer: Answer::Entries(entries) },
        }
    };
    listings.into_iter().zip(0..).map(listing).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::FinalTree;
    use crate::oracle::evidence::Evidence;
    use crate::oracle::history::Refusal;
    use crate::oracle::testing::{History, at, file, seen};
    use crate::oracle::violation::Violation;

    fn names(h: &History) -> Vec<&'static str> {
        let record = RunRecord { history: h.ops.clone(), ..RunRecord::default() };
        check(&record).violations.iter().map(Violation::name).collect()
    }
    fn no(refusal: Refusal) -> Answer {
        Answer::Refused(refusal)
    }
    fn info(path: &str, id: u64, dir: bool) -> Answer {
        Answer::Info(seen(path, id, dir))
    }

    #[test]
    fn a_correct_history_passes() {
        let mut h = History::default();
        h.mkdir("/d").span(0, 1).acked_with(1, info("/d", 1, true));
        h.create("/d/f").span(2, 3).acked_with(2, info("/d/f", 2, false));
        h.create("/d/f").span(2, 4).acked_with(3, no(Refusal::AlreadyExists));
        h.complete("/d/f", 2, 10).span(4, 5).acked(4);
        h.rename("/d/f", "/d/g").span(6, 7).acked(5);
        h.list("/d").span(8, 9).acked_with(5, Answer::Entries(vec![file("/d/g", 2, 10)]));
        h.delete("/d").span(10, 11).acked(6);
        h.stat("/d/g").span(12, 13).acked_with(6, no(Refusal::NotFound));
        assert_eq!(names(&h), [""; 0]);
    }

    #[test]
    fn one_listing_may_replace_several_files_and_shares_its_index_with_nothing_else() {
        let import = |path: &str, kind| Import { at: at(5), index: 7, path: path.into(), kind };
        let replaced =
            |path| import(path, ImportKind::Revalidate { url: String::new(), length: None, directory: Vec::new() });

        for (imports, client_index, shared) in [
            (vec![replaced("/m/a"), replaced("/m/b"), replaced("/m/c")], 6, false),
            (vec![replaced("/m/a"), replaced("/m/b")], 7, true),
            (vec![replaced("/m/a"), replaced("/m/a")], 6, true),
            (vec![replaced("/m/a"), replaced("/n/b")], 6, true),
            (vec![replaced("/m/a"), import("/m/b", ImportKind::Unmount)], 6, true),
        ] {
            let mut history = History::default();
            history.mkdir("/d").span(0, 9).acked(client_index);
            let record = RunRecord { history: history.ops, ..RunRecord::default() };
            let evidence = Evidence { imports: Some(imports), ..Evidence::default() };

            let found = tally(Run::new(&record, &evidence)).finding.violations;
            let names: Vec<&str> = found.iter().map(Violation::name).collect();
            let wanted: &[&str] = if shared { &["TwoChangesOneIndex"] } else { &[] };
            assert_eq!(names, wanted, "{:?}", evidence.imports);
        }
    }

    #[test]
    fn an_unknown_change_may_be_seen_or_not_but_not_both() {
        for (answers, want) in [(&[true, true][..], 0), (&[false, false], 0), (&[false, true], 0), (&[true, false], 1)]
        {
            let mut h = History::default();
            h.create("/f").span(0, 1);
            for (i, there) in answers.iter().enumerate() {
                let answer = if *there { info("/f", 7, false) } else { no(Refusal::NotFound) };
                let t = 10 * i as u64;
                h.stat("/f").span(t + 2, t + 3).acked_with(5, answer);
            }
            // Both reads reflect index 5: the later of the two may see more only if the change came in between, which
            // one index forbids; the search is weaker than that and lets it pass.
            assert_eq!(names(&h).len(), want, "{answers:?}: {:?}", names(&h));
        }
    }

    #[test]
    fn an_unknown_change_takes_effect_once_at_most() {
        let mut h = History::default();
        h.create("/f").span(0, 1);
        h.delete("/f").span(2, 3).acked(5);
        assert_eq!(names(&h), [""; 0]);
        h.delete("/f").span(4, 5).acked(6);
        assert_eq!(names(&h), ["NotLinearizable"]);
    }

    #[test]
    fn an_unknown_change_has_no_effect_before_its_invocation() {
        let mut h = History::default();
        h.stat("/f").span(0, 1).acked_with(5, info("/f", 7, false));
        h.create("/f").span(2, 3);
        assert_eq!(names(&h), ["NotLinearizable"]);
    }

    #[test]
    fn unknown_renames_carry_files_along() {
        let mut h = History::default();
        h.create("/a").span(0, 1).acked_with(1, info("/a", 7, false));
        h.rename("/a", "/b").span(2, 3);
        h.rename("/b", "/c").span(2, 3);
        h.stat("/c").span(10, 11).acked_with(9, info("/c", 7, false));
        h.stat("/a").span(12, 13).acked_with(9, no(Refusal::NotFound));
        assert_eq!(names(&h), [""; 0]);
        h.stat("/b").span(14, 15).acked_with(9, info("/b", 7, false));
        assert_eq!(names(&h).len(), 1, "it cannot be at both places");
    }

    #[test]
    fn an_early_choice_is_revised() {
        // Placed late, the unknown rename would carry /c's file; only before the acknowledged rename it carries /a's.
        let mut h = History::default();
        h.create("/a").span(0, 1).acked_with(1, info("/a", 1, false));
        h.create("/c").span(0, 1).acked_with(2, info("/c", 2, false));
        h.rename("/a", "/b").span(2, 3);
        h.rename("/c", "/a").span(4, 5).acked(9);
        h.create("/x").span(6, 7).acked_with(10, info("/x", 3, false));
        h.stat("/b").span(8, 9).acked_with(10, info("/b", 1, false));
        h.stat("/a").span(8, 9).acked_with(10, info("/a", 2, false));
        assert_eq!(names(&h), [""; 0]);
    }

    #[test]
    fn an_unknown_completion_is_found_where_the_file_went() {
        let mut h = History::default();
        h.create("/t").span(0, 1).acked_with(1, info("/t", 1, false));
        h.complete("/t", 1, 10).span(2, 3);
        h.rename("/t", "/f").span(4, 5).acked(3);
        h.stat("/f").span(6, 7).acked_with(4, info("/f", 1, false));
        h.stat("/f").span(8, 9).acked_with(5, Answer::Info(file("/f", 1, 10)));
        assert_eq!(names(&h), [""; 0]);
    }

    #[test]
    fn what_is_wrong_is_called_by_its_name() {
        let mut h = History::default();
        h.create("/f").span(0, 1).acked_with(1, info("/f", 1, false));
        h.stat("/f").span(2, 3).acked_with(2, no(Refusal::NotFound));
        assert_eq!(names(&h), ["LostAckedWrite"]);

        let mut h = History::default();
        h.create("/f").span(0, 1).acked_with(1, info("/f", 1, false));
        h.delete("/f").span(2, 3).acked(2);
        h.stat("/f").span(4, 5).acked_with(3, info("/f", 1, false));
        assert_eq!(names(&h), ["ResurrectedEntry"]);

        let mut h = History::default();
        h.create("/f").span(0, 9).acked_with(2, no(Refusal::AlreadyExists)).attempts(2);
        assert_eq!(names(&h), ["AppliedTwice"]);

        let mut h = History::default();
        h.create("/f").span(0, 1).acked_with(1, info("/f", 1, false));
        h.stat("/f").span(2, 3).acked_with(2, no(Refusal::NotFound));
        h.stat("/f").span(4, 5).acked_with(3, info("/f", 1, false));
        assert_eq!(names(&h), ["StaleRead"]);

        let mut h = History::default();
        h.create("/f").span(0, 1).acked_with(1, info("/f", 1, false));
        h.complete("/f", 1, 10).span(2, 3).acked(2);
        h.stat("/f").span(4, 5).acked_with(2, info("/f", 1, false));
        assert_eq!(names(&h), ["LostAckedWrite"]);

        let mut h = History::default();
        for (id, path) in [(1, "/f"), (2, "/g")] {
            h.create(path).span(id * 4, id * 4 + 1).acked_with(id * 2, info(path, id, false));
            h.complete(path, id, 10).span(id * 4 + 2, id * 4 + 3).acked(id * 2 + 1);
        }
        h.stat("/g").span(20, 21).acked_with(5, Answer::Info(file("/g", 1, 10)));
        assert_eq!(names(&h), ["NotLinearizable"], "a whole file in the wrong place");
    }

    #[test]
    fn versions_of_one_inode_never_go_back() {
        let with = |version| Answer::Info(Seen { version, ..file("/f", 1, 10) });
        for (versions, want) in [([2, 2], 0), ([2, 3], 0), ([3, 2], 1)] {
            let mut h = History::default();
            h.create("/f").span(0, 1).acked_with(1, info("/f", 1, false));
            h.complete("/f", 1, 10).span(2, 3).acked(2);
            h.stat("/f").span(4, 5).acked_with(5, with(versions[0]));
            h.stat("/f").span(6, 7).acked_with(6, with(versions[1]));
            assert_eq!(names(&h).len(), want, "{versions:?}");
        }
    }

    #[test]
    fn the_final_tree_is_the_last_answer() {
        let mut h = History::default();
        h.mkdir("/d").span(0, 1).acked(1);
        h.create("/d/f").span(2, 3).acked_with(2, info("/d/f", 2, false));
        h.create("/d/g").span(2, 3);
        let with = |entries: Vec<(&str, Seen)>| RunRecord {
            history: h.ops.clone(),
            final_tree: Some(FinalTree {
                at: at(99),
                entries: entries.into_iter().map(|(path, seen)| (path.to_string(), seen)).collect(),
                unreadable: vec![],
            }),
            ..RunRecord::default()
        };
        let (d, f, g) = (seen("/d", 1, true), seen("/d/f", 2, false), seen("/d/g", 3, false));
        for (entries, want) in [
            (vec![("/d", d.clone()), ("/d/f", f.clone())], &[][..]),
            (vec![("/d", d.clone()), ("/d/f", f.clone()), ("/d/g", g.clone())], &[]),
            (vec![("/d", d.clone()), ("/d/g", g)], &["LostAckedWrite"]),
            (vec![("/d", d), ("/d/f", f.clone()), ("/x", Seen { name: "x".into(), ..f })], &["NotLinearizable"]),
        ] {
            let violations = check(&with(entries)).violations;
            assert_eq!(violations.iter().map(Violation::name).collect::<Vec<_>>(), want, "{violations:?}");
        }
    }
}
