//! S9: data that was acknowledged and has no other copy is not evicted.
//!
//! A worker may drop what an under-store has too. A block of a file that nobody can read at the end, and that lay whole on
//! a worker's disk and does so no more, was dropped before it was persisted. That holds of files that clients wrote.
//! S2 decides whether the ledger explains an unreadable file; this oracle names the worker for those that it does not.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Call, Operation};
use super::judge::Finding;
use super::observation::{Gone, Health, WorkerObservation};
use super::record::RunRecord;
use super::violation::Violation;

/// Checks one run: every block that lay whole on a disk and was looked for again.
pub fn check(record: &RunRecord) -> Finding {
    among(record, |_| true)
}

/// The same, for the unreadable files that are `unexplained`, by path.
pub(super) fn among(record: &RunRecord, unexplained: impl Fn(&str) -> bool) -> Finding {
    let mut finding = Finding::default();
    let completed = |op: &Operation| if let Call::Complete { file, .. } = op.call { Some(file) } else { None };
    let written: BTreeSet<_> = record.history.iter().filter_map(completed).collect();
    let unreadable: BTreeMap<_, _> = record
        .final_tree
        .iter()
        .flat_map(|tree| &tree.unreadable)
        .filter(|lost| written.contains(&lost.file) && unexplained(&lost.path))
        .map(|lost| (lost.file, lost.path.as_str()))
        .collect();
    let rotted = |worker: &str, block| record.damage.iter().any(|d| d.worker == worker && d.block == block);
    // Whoever drops a block while another worker has it takes no last copy: that was lost later. Nor does he who is given it again:
    // a client that got no answer writes a block anew.
    let elsewhere = |worker: &str, block, since| {
        let has = |seen: &WorkerObservation| seen.blocks.iter().any(|other| other.block == block);
        record.damage.iter().any(|damage| damage.worker != worker && damage.block == block)
            || record
                .workers
                .iter()
                .any(|seen| (seen.at > since || seen.name != worker && seen.at == since) && has(seen))
    };
    let mut told = BTreeSet::new();
    let last = |gone: &&Gone| !rotted(&gone.worker, gone.block) && !elsewhere(&gone.worker, gone.block, gone.at);
    for gone in record.gone.iter().filter(last) {
        let Some(path) = unreadable.get(&gone.block.file()) else { continue };
        if told.insert((gone.worker.as_str(), gone.block)) {
            finding.check(Some(Violation::EvictedUnpersisted {
                worker: gone.worker.clone(),
                block: gone.block,
                path: (*path).to_owned(),
                at: gone.at,
            }));
        }
    }
    if record.final_tree.is_none() {
        return finding;
    }
    let mut lives: BTreeMap<(&str, u32), Vec<&WorkerObservation>> = BTreeMap::new();
    record.workers.iter().for_each(|seen| lives.entry((&seen.name, seen.storage)).or_default().push(seen));
    for ((worker, _), looks) in lives {
        for pair in looks.windows(2) {
            let [before, after] = pair else { continue };
            for block in before.blocks.iter().filter(|block| block.health == Health::Good) {
                let there = after.blocks.iter().any(|other| other.block == block.block);
                let excused = || rotted(worker, block.block) || elsewhere(worker, block.block, after.at);
                let dropped = !there && !told.contains(&(worker, block.block)) && !excused();
                let path = unreadable.get(&block.block.file()).filter(|_| dropped);
                finding.check(path.map(|path| Violation::EvictedUnpersisted {
                    worker: worker.to_owned(),
                    block: block.block,
                    path: (*path).to_owned(),
                    at: after.at,
                }));
            }
        }
    }
    finding
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::HostId;
    use crate::oracle::observation::{BlockObservation, Damage, FinalTree, Gone, Unreadable};
    use crate::oracle::testing::{History, at};
    use stormglass_cache::wire::{BlockId, InodeId};

    /// A client has written file 1.
    fn written() -> Vec<Operation> {
        let mut history = History::default();
        history.complete("/f", 1, 9).span(0, 1).acked(1);
        history.ops
    }

    /// Two looks at a worker that held block 0 of file 1; then it is there still or not.
    fn run(still: bool, storage: u32, unreadable: bool, damage: Vec<Damage>) -> Finding {
        let block = BlockObservation {
            block: BlockId::new(InodeId(1), 0),
            length: 9,
            health: Health::Good,
            served_while_bad: 0,
        };
        let look =
            |t, storage, blocks| WorkerObservation { at: at(t), host: HostId(1), name: "w".into(), storage, blocks };
        let second = if still { vec![block.clone()] } else { vec![] };
        let lost = Unreadable { path: "/f".into(), file: InodeId(1), error: "no copy".into() };
        let tree = FinalTree { unreadable: if unreadable { vec![lost] } else { vec![] }, ..FinalTree::default() };
        check(&RunRecord {
            workers: vec![look(1, 0, vec![block]), look(2, storage, second)],
            final_tree: Some(tree),
            damage,
            history: written(),
            ..RunRecord::default()
        })
    }

    #[test]
    fn a_block_that_went_with_the_only_copy_of_a_file_is_told() {
        let finding = run(false, 0, true, vec![]);
        assert!(matches!(&finding.violations[..], [Violation::EvictedUnpersisted { .. }]), "{:?}", finding.violations);
        assert!(finding.violations[0].to_string().contains("/f"), "{}", finding.violations[0]);
    }

    #[test]
    fn a_block_that_is_written_again_was_not_the_last_copy() {
        let block = BlockId::new(InodeId(1), 0);
        let gone = Gone { worker: "w".into(), block, at: at(2) };
        let lost = Unreadable { path: "/f".into(), file: InodeId(1), error: "another block is damaged".into() };
        for (again, told) in [(false, 1), (true, 0)] {
            let seen = BlockObservation { block, length: 9, health: Health::Good, served_while_bad: 0 };
            let blocks = if again { vec![seen] } else { vec![] };
            let look = WorkerObservation { at: at(3), host: HostId(1), name: "w".into(), storage: 0, blocks };
            let final_tree = Some(FinalTree { unreadable: vec![lost.clone()], ..FinalTree::default() });
            let (gone, workers) = (vec![gone.clone()], vec![look]);
            let record = RunRecord { gone, workers, final_tree, history: written(), ..RunRecord::default() };
            assert_eq!(check(&record).violations.len(), told, "{again}");
        }
    }

    #[test]
    fn a_block_that_came_and_went_between_two_looks_is_told_once() {
        let gone = |file| Gone { worker: "w".into(), block: BlockId::new(InodeId(file), 0), at: at(2) };
        let lost = Unreadable { path: "/f".into(), file: InodeId(1), error: "no copy".into() };
        let final_tree = Some(FinalTree { unreadable: vec![lost], ..FinalTree::default() });
        let history = written();
        let record = RunRecord { gone: vec![gone(1), gone(1), gone(2)], final_tree, history, ..RunRecord::default() };
        assert_eq!(check(&record).violations.len(), 1);
        let of_the_store = RunRecord { history: vec![], ..record.clone() };
        assert_eq!(check(&of_the_store).violations, [], "nobody here wrote it");
        let damage = vec![Damage { worker: "w".into(), block: BlockId::new(InodeId(1), 0), at: at(1) }];
        assert_eq!(check(&RunRecord { damage, ..record }).violations, []);
    }

    #[test]
    fn what_others_have_or_what_was_destroyed_may_go() {
        let rotted = Damage { worker: "w".into(), block: BlockId::new(InodeId(1), 0), at: at(1) };
        for (still, storage, unreadable, damage, checks) in [
            (true, 0, true, vec![], 1),
            (false, 0, false, vec![], 1),
            (false, 1, true, vec![], 0),
            (false, 0, true, vec![rotted], 1),
        ] {
            let finding = run(still, storage, unreadable, damage);
            assert_eq!((finding.violations.len(), finding.checks), (0, checks));
        }
    }
}
