//! Shared blocks against a naive model: a file is a list of blocks, and a block lives while a file has it.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::wire::master::PosixChange;

#[derive(Debug, Clone, Copy)]
enum Step {
    /// A new file shares up to so many bytes of an older one.
    Stage {
        from: prop::sample::Index,
        length: u64,
    },
    /// It keeps up to so many of them, gets bytes of its own, and is completed.
    Publish {
        file: prop::sample::Index,
        length: u64,
        own: u64,
    },
    Persist(prop::sample::Index),
    Delete(prop::sample::Index),
}

fn step() -> impl Strategy<Value = Step> {
    let index = any::<prop::sample::Index>;
    prop_oneof![
        3 => (index(), 0u64..60).prop_map(|(from, length)| Step::Stage { from, length }),
        4 => (index(), 0u64..60, 0u64..25).prop_map(|(file, length, own)| Step::Publish { file, length, own }),
        2 => index().prop_map(Step::Persist),
        2 => index().prop_map(Step::Delete),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Phase {
    Staged,
    Pending,
    Stored,
}

struct File {
    path: String,
    blocks: Vec<(BlockId, u64)>,
    phase: Phase,
    /// Whether it began as a version of a file that had been stored.
    had_object: bool,
}

fn within(blocks: &[(BlockId, u64)], length: u64) -> Vec<(BlockId, u64)> {
    let fits = |count: &usize| blocks[..*count].iter().map(|(_, bytes)| bytes).sum::<u64>() <= length;
    blocks[..(0..=blocks.len()).rfind(fits).unwrap()].to_vec()
}

pub(super) fn share(file: InodeId, from: InodeId, length: u64, pinned: bool) -> Change {
    Change::Posix(PosixChange::Share { file, from, length, pinned })
}

fn with_a_file(write: &str) -> (Bench, InodeId) {
    let mut bench = Bench::new();
    let options = MountOptions { options: [(s(MountOptions::WRITE_TYPE[0]), s(write))].into(), ..Default::default() };
    bench.change(Change::Mount { path: s("/m"), url: s("s3://b/"), read_only: false, options });
    let first = bench.file("/m/first", 45);
    (bench, first)
}

fn persist(bench: &mut Bench, file: InodeId) -> Reply {
    let url = bench.state.wanted_file(file).unwrap().target;
    bench.command(&Command::Persisted { file, url, fingerprint: format!("etag{}", file.0) })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_block_lives_while_a_file_has_it_and_is_pinned_while_one_needs_it(steps in prop::collection::vec(step(), 1..40)) {
        let (mut bench, first) = with_a_file("ASYNC_THROUGH");
        let blocks = bench.state.blocks("/m/first").unwrap().1;
        let mut files = BTreeMap::from([(first, File { path: s("/m/first"), blocks, phase: Phase::Pending, had_object: false })]);
        let live = |files: &BTreeMap<_, File>| -> BTreeSet<BlockId> {
            files.values().flat_map(|file| &file.blocks).map(|(block, _)| *block).collect()
        };
        for (number, step) in steps.into_iter().enumerate() {
            let (before, mut freed) = (live(&files), Vec::new());
            let pick = |index: prop::sample::Index, such: &dyn Fn(Phase) -> bool| {
                let ids: Vec<InodeId> = files.iter().filter(|(_, file)| such(file.phase)).map(|(id, _)| *id).collect();
                (!ids.is_empty()).then(|| *index.get(&ids))
            };
            match step {
                Step::Stage { from, length } => {
                    let Some(from) = pick(from, &|phase| phase != Phase::Staged) else { continue };
                    let path = format!("/m/{number}");
                    let id = bench.create(&path).unwrap();
                    bench.change(share(id, from, length, false)).result.unwrap();
                    let (old, blocks) = (&files[&from], within(&files[&from].blocks, length));
                    let had_object = !blocks.is_empty() && (old.phase == Phase::Stored || old.had_object);
                    files.insert(id, File { path, blocks, phase: Phase::Staged, had_object });
                }
                Step::Publish { file, length, own } => {
                    let Some(id) = pick(file, &|phase| phase == Phase::Staged) else { continue };
                    let file = files.get_mut(&id).unwrap();
                    (file.blocks, file.phase) = (within(&file.blocks, length), Phase::Pending);
                    file.had_object &= !file.blocks.is_empty();
                    for sequence in 0..own.div_ceil(10) {
                        file.blocks.push((BlockId::new(id, sequence), (own - sequence * 10).min(10)));
                        bench.commit(id, sequence, (own - sequence * 10).min(10)).unwrap();
                    }
                    freed = bench.change(share(id, id, length, true)).freed;
                    let length = file.blocks.iter().map(|(_, bytes)| bytes).sum();
                    bench.change(Change::Complete { file: id, length }).result.unwrap();
                }
                Step::Persist(file) => {
                    let Some(id) = pick(file, &|phase| phase == Phase::Pending) else { continue };
                    freed = persist(&mut bench, id).freed;
                    files.get_mut(&id).unwrap().phase = Phase::Stored;
                }
                Step::Delete(file) => {
                    let Some(id) = pick(file, &|_| true) else { continue };
                    freed = bench.delete(&files.remove(&id).unwrap().path, false).freed;
                }
            }
            freed.sort_unstable();
            prop_assert_eq!(freed, Vec::from_iter(&before - &live(&files)));
            prop_assert_eq!(bench.state.block_count(), live(&files).len());
            for file in files.values() {
                prop_assert_eq!(&bench.state.blocks(&file.path).unwrap().1, &file.blocks);
                for block in &file.blocks {
                    let has = |phase| files.values().any(|file| file.phase == phase && file.blocks.contains(block));
                    let had_object = files.values().any(|file| file.had_object && file.blocks.contains(block));
                    prop_assert_eq!(bench.state.persisted(block.0), (has(Phase::Stored) || had_object) && !has(Phase::Pending));
                }
            }
            prop_assert_eq!(State::decode(&bench.state.encode()).unwrap().state_hash(), bench.state.state_hash());
        }
    }
}

#[test]
fn a_file_is_completed_only_with_its_head_pinned_and_within_its_length() {
    for (pinned, length, completes) in [(true, 40, true), (false, 40, false), (true, 30, false), (true, 41, false)] {
        let (mut bench, first) = with_a_file("ASYNC_THROUGH");
        let file = bench.create("/m/next").unwrap();
        bench.change(share(file, first, 44, pinned));
        assert_eq!(bench.change(Change::Complete { file, length }).result.is_ok(), completes, "{pinned} {length}");
    }
}

#[test]
fn a_write_type_that_uncaches_spares_what_a_later_version_shares() {
    let (mut bench, first) = with_a_file("THROUGH");
    let (file, block) = (bench.create("/m/next").unwrap(), |sequence| BlockId::new(first, sequence));
    bench.change(share(file, first, 30, true));
    bench.change(Change::Complete { file, length: 30 });
    assert_eq!(persist(&mut bench, first).freed, [3, 4].map(block));
    bench.delete("/m/first", false);
    assert_eq!(persist(&mut bench, file).freed, [0, 1, 2].map(block));
    // A read-through caches it again, although the file that it was written for is gone.
    assert_eq!([9, 10].map(|length| bench.commit(first, 1, length).is_ok()), [false, true]);
    assert_eq!(bench.delete("/m/next", false).freed, [block(1)]);
}
