//! One file: what the page cache shows, the space that it takes, and what a power loss leaves of it.

use std::ops::Range;

use super::content::Content;
use super::crash::{Oldest, Survival};
use super::history::{Change, History, Version, index_at, sector_of, sectors_of_pages};
use super::ranges::{Ranges, units};
use super::{PAGE, SECTOR};

/// How a power loss ties a file's length to its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ordering {
    None,
    /// As on ext4 with `data=ordered`, whose journal has lost every change from this one on.
    Journaled {
        first_lost: u64,
    },
}

/// Content of one file.
#[derive(Debug, Clone, Default)]
pub(super) struct FileData {
    content: Content,
    history: History,
    /// The bytes that take space. `fallocate` can reserve some beyond the end.
    allocated: Ranges,
    /// Bytes written since the last sync began: what the next one must move.
    pub(super) dirty: u64,
    /// Bytes that are not in the page cache.
    pub(super) cold: u64,
    /// A writeback has failed, and no descriptor has reported that yet.
    pub(super) has_unseen_error: bool,
}

impl FileData {
    pub(super) fn bytes(&self) -> &[u8] {
        self.content.bytes()
    }

    pub(super) const fn content(&self) -> &Content {
        &self.content
    }

    pub(super) const fn history(&self) -> &History {
        &self.history
    }

    pub(super) const fn allocated(&self) -> &Ranges {
        &self.allocated
    }

    pub(super) const fn len(&self) -> usize {
        self.content.len()
    }

    /// The bytes of the disk that it takes.
    pub(super) const fn used(&self) -> u64 {
        self.allocated.total() as u64
    }

    pub(super) fn is_durable(&self) -> bool {
        !self.history.has_changes() && !self.history.has_lost()
    }

    /// Bytes read at `offset` into `buf`.
    pub(super) fn read_at(&self, offset: u64, buf: &mut [u8]) -> usize {
        self.content.read(offset.min(self.len() as u64) as usize, buf)
    }

    /// What a write allocates: whole pages, as far as the file then reaches.
    fn pages_of(&self, written: &Range<usize>) -> Range<usize> {
        written.start / PAGE * PAGE..written.end.next_multiple_of(PAGE).min(self.len().max(written.end))
    }

    /// How many bytes of a write fit into `free` bytes of the disk.
    pub(super) fn fitting(&self, written: Range<usize>, free: usize) -> usize {
        self.allocated.fitting_end(self.pages_of(&written).start..written.end, free).saturating_sub(written.start)
    }

    /// Remembers a change of `range` that is about to be made.
    fn record(&mut self, seq: u64, range: Range<usize>, is_write: bool) {
        let before = self.content.pieces(range.clone()).map(|(start, bytes)| (start, bytes.into())).collect();
        let written = if is_write { range } else { 0..0 };
        let has_no_block = |page: &usize| self.allocated.within(page * PAGE..(page + 1) * PAGE).next().is_none();
        let delayed_pages = units(&written, PAGE).filter(has_no_block).collect();

        let len_before = self.len();
        self.history.push(Change {
            seq,
            written,
            len_before,
            delayed_pages,
            is_committed: false,
            is_direct: false,
            before,
        });
    }

    pub(super) fn write_at(&mut self, seq: u64, start: usize, bytes: &[u8]) {
        let written = start..start + bytes.len();
        self.record(seq, written.clone(), true);
        self.allocated.insert(self.pages_of(&written));

        self.content.write(start, bytes);
        self.dirty += bytes.len() as u64;
    }

    pub(super) fn set_len(&mut self, seq: u64, len: usize) {
        if len <= self.len() {
            self.allocated.remove(len..usize::MAX);
        }
        if len != self.len() {
            self.record(seq, len..usize::MAX, false);
            self.content.set_len(len);
        }
    }

    pub(super) fn allocate(&mut self, range: Range<usize>) {
        self.allocated.insert(range);
    }

    pub(super) fn punch_hole(&mut self, seq: u64, range: Range<usize>) {
        self.allocated.remove(range.start.next_multiple_of(PAGE)..range.end / PAGE * PAGE);
        self.record(seq, range.clone(), false);
        self.content.clear(range);
    }

    /// Everything up to `seq` is on the platter.
    pub(super) fn persist(&mut self, seq: u64) {
        self.history.persist(seq);
    }

    /// The same for the pages that a range of bytes touches.
    pub(super) fn persist_range(&mut self, range: &Range<usize>, seq: u64) {
        self.history.persist_sectors(&self.content, sectors_of_pages(range), seq);
    }

    /// See [`History::persist_resize`].
    pub(super) fn persist_resize(&mut self, seq: u64) {
        self.history.persist_resize(&self.content, seq);
    }

    /// See [`History::mark_direct`].
    pub(super) fn mark_direct(&mut self) {
        self.history.mark_direct();
    }

    /// The journal has committed the blocks and the length of the direct write `seq`.
    pub(super) fn commit_direct(&mut self, range: &Range<usize>, seq: u64) {
        self.history.mark_committed(seq);
        self.persist_range(range, seq);
    }

    /// See [`History::lose`]. A direct write has no dirty page to drop.
    pub(super) fn lose(&mut self, only: Option<&Range<usize>>, seq: u64) {
        let direct = self.history.writes(seq).filter(|change| change.is_direct);
        let direct = Vec::from_iter(direct.map(|change| (change.written.clone(), change.seq)));
        if !direct.is_empty() && direct.len() == self.history.writes(seq).count() {
            return;
        }

        // The history drops all its changes at once, so the device is taken to have stored the direct ones.
        for (range, own) in direct {
            self.persist_range(&range, own);
        }
        self.history.lose(&self.content, only.map(sectors_of_pages), seq);
    }

    /// The kernel evicts the pages of a failed sync, and writes the later changes back. Reads then show the platter.
    pub(super) fn evict_lost(&mut self) {
        if self.history.has_lost() {
            self.persist(u64::MAX);
            self.crash(&mut Oldest, Ordering::None);
            self.cold = 0;
        }
    }

    /// Changes bits on the platter and in the cache.
    pub(super) fn rot(&mut self, offset: usize, mask: u8) {
        let mut byte = [0];
        if self.content.read(offset, &mut byte) == 1 {
            self.content.write(offset, &[byte[0] ^ mask]);
        }
        self.history.rot(offset, mask);
    }

    /// The power goes: one version of the length and of each touched sector stays, as `survival` picks.
    pub(super) fn crash(&mut self, survival: &mut dyn Survival, ordering: Ordering) {
        if !self.is_durable() {
            self.keep_one_state(survival, ordering);
        }

        self.history = History::default();
        self.has_unseen_error = false;
        self.dirty = 0;
        self.cold = self.len() as u64;
    }

    fn keep_one_state(&mut self, survival: &mut dyn Survival, ordering: Ordering) {
        let first_lost = match ordering {
            Ordering::None => u64::MAX,
            Ordering::Journaled { first_lost } => first_lost,
        };
        let all_lengths = self.history.lengths(&self.content);
        let lengths = reachable(&all_lengths, first_lost);
        let written = pick(survival, lengths);

        // Writeback can stop at any page. Within a page that has its block, the length can be ahead of the data.
        let is_ordered = ordering != Ordering::None && lengths.is_sorted_by_key(|length| length.value);
        let mut len = written.value;
        if is_ordered {
            let other = pick(survival, lengths).value;
            len = len.max(other).min(len.min(other).next_multiple_of(PAGE));
        }
        let next_length = all_lengths.iter().map(|length| length.seq).find(|seq| *seq > written.seq);

        let sectors = self.history.sectors(&self.content, 0..len.div_ceil(SECTOR));
        if len < self.len() {
            self.allocated.remove(len..usize::MAX);
        }
        self.content.set_len(len);

        for (number, versions) in sectors {
            let start = number * SECTOR;
            let mut legal = reachable(&versions, first_lost);
            if is_ordered && (start + SECTOR).min(len) > lengths[0].value {
                // An appended sector has what it had while the file had that length.
                legal = &legal[index_at(legal, written.seq)..=index_at(legal, next_length.unwrap_or(u64::MAX) - 1)];
            }

            let kept = pick(survival, legal).value;
            if kept != sector_of(&self.content, number) {
                let end = len.min(start + SECTOR);
                self.content.write(start, &kept[..end - start]);
                self.allocated.insert(self.pages_of(&(start..end)));
            }
        }
    }
}

/// The versions before the first one that needs a lost commit.
fn reachable<T>(versions: &[Version<T>], first_lost: u64) -> &[Version<T>] {
    let count = versions.iter().take_while(|version| version.is_in_place || version.seq < first_lost).count();
    &versions[..count]
}

fn pick<T: Copy>(survival: &mut dyn Survival, versions: &[Version<T>]) -> Version<T> {
    if let [only] = versions {
        return *only;
    }

    let seqs: Vec<u64> = versions.iter().map(|version| version.seq).collect();
    versions[survival.pick(&seqs).min(versions.len() - 1)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::disk::crash::Newest;

    fn crashed(file: &FileData, survival: &mut dyn Survival) -> Vec<u8> {
        let mut file = file.clone();
        file.crash(survival, Ordering::None);
        file.bytes().to_vec()
    }

    #[test]
    fn an_unsynced_append_may_go_and_a_synced_one_may_not() {
        let mut file = FileData::default();
        file.write_at(1, 0, b"kept");
        file.persist(1);
        file.write_at(2, 4, b"gone");
        assert_eq!(file.bytes(), b"keptgone");
        assert_eq!(crashed(&file, &mut Oldest), b"kept");
        assert_eq!(crashed(&file, &mut Newest), b"keptgone");
    }

    #[test]
    fn on_ext4_a_write_in_place_can_survive_too() {
        for synced in [0, 1] {
            let mut file = FileData::default();
            file.write_at(1, 0, &[1; 1000]);
            file.persist(synced);
            file.write_at(2, 0, &[2; 1000]);
            file.crash(&mut Newest, Ordering::Journaled { first_lost: u64::MAX });
            assert_eq!(file.bytes(), [2; 1000]);
        }
    }

    #[test]
    fn what_was_written_after_the_sync_began_is_not_durable() {
        let mut file = FileData::default();
        file.write_at(1, 0, b"aaaa");
        file.write_at(2, 2, b"bbbb");
        file.persist(1);
        assert_eq!(crashed(&file, &mut Oldest), b"aaaa");
    }

    #[test]
    fn pages_lost_by_a_failed_sync_stay_visible_until_the_power_goes() {
        let mut file = FileData::default();
        file.write_at(1, 0, &[1; 600]);
        file.persist(1);
        file.write_at(2, 0, &[2; 700]);
        file.lose(None, 2);
        assert_eq!(file.bytes(), [2; 700]);
        assert_eq!(crashed(&file, &mut Newest), [1; 600]);
        file.persist(2);
        assert_eq!(crashed(&file, &mut Newest), [1; 600], "a later sync has nothing to write");
        file.write_at(3, 0, &[2; 700]);
        file.persist(3);
        assert_eq!(crashed(&file, &mut Oldest), [2; 700], "written again, it is");
    }

    #[test]
    fn a_failed_sync_drops_no_direct_write() {
        for has_buffered_write in [false, true] {
            let mut file = FileData::default();
            file.write_at(1, 0, &[1; 2 * PAGE]);
            file.persist(1);
            file.write_at(2, 0, &[2; PAGE]);
            file.mark_direct();
            if has_buffered_write {
                file.write_at(3, PAGE, &[3; PAGE]);
            }

            file.lose(None, 3);
            file.persist(4);
            assert!(crashed(&file, &mut Oldest) == [[2; PAGE], [1; PAGE]].concat());
        }
    }

    #[test]
    fn a_hole_does_not_make_an_append_durable() {
        let mut file = FileData::default();
        file.write_at(1, 0, &[1; 3 * PAGE]);
        file.punch_hole(2, 0..PAGE);
        file.persist_resize(2);
        assert_eq!(crashed(&file, &mut Oldest), b"");
    }

    #[test]
    fn a_committed_truncation_leaves_zeros_until_the_page_is_written_back() {
        let mut file = FileData::default();
        file.write_at(1, 0, &[1; 100]);
        for (seq, len) in [(2, 30), (3, 20)] {
            file.set_len(seq, len);
            file.persist_resize(seq);
        }
        assert_eq!(crashed(&file, &mut Oldest), [0; 20]);
        assert_eq!(crashed(&file, &mut Newest), [1; 20]);

        let mut in_part = file.clone();
        in_part.persist_range(&(0..1), 3);
        assert_eq!(crashed(&in_part, &mut Oldest), [1; 20]);

        // This sync has begun before the truncations.
        file.persist(1);
        assert_eq!(crashed(&file, &mut Oldest), [1; 20]);
    }

    /// The model has a cache and a platter of whole pages. A failed sync only marks its pages clean.
    #[test]
    fn after_failed_syncs_the_platter_has_what_a_page_cache_would_have_written() {
        const PAGES: usize = 3;

        for seed in 0..500 {
            let mut rng = crate::base::Seed(seed).stream("calls", 0);
            let mut platter = vec![0; PAGES * PAGE];
            let mut is_dirty = [false; PAGES];
            let mut file = FileData::default();
            file.write_at(1, 0, &platter);
            file.persist(1);

            for seq in 2..14 {
                let at = rng.below((PAGES * PAGE) as u64) as usize;
                if rng.ratio(1, 2) {
                    file.write_at(seq, at, &[seq as u8]);
                    is_dirty[at / PAGE] = true;
                    continue;
                }

                let only = rng.ratio(1, 2).then_some(at..at + 1);
                let fails = rng.ratio(1, 2);
                match &only {
                    _ if fails => file.lose(only.as_ref(), seq),
                    Some(range) => file.persist_range(range, seq),
                    None => file.persist(seq),
                }

                for page in only.map_or(0..PAGES, |range| units(&range, PAGE)) {
                    if std::mem::take(&mut is_dirty[page]) && !fails {
                        file.read_at((page * PAGE) as u64, &mut platter[page * PAGE..][..PAGE]);
                    }
                }
                assert!(crashed(&file, &mut Oldest) == platter, "seed {seed}, call {seq}");
            }
        }
    }

    #[test]
    fn a_failed_sync_undoes_no_truncation() {
        let mut file = FileData::default();
        file.write_at(1, 0, b"0123456789");
        file.persist(1);
        file.set_len(2, 3);
        file.write_at(3, 3, b"lost");
        file.lose(None, 3);

        file.evict_lost();
        assert_eq!(file.bytes(), b"012");
    }

    #[test]
    fn a_cut_and_a_gap_are_undone() {
        let mut file = FileData::default();
        file.write_at(1, 0, b"0123456789");
        file.persist(1);
        file.set_len(2, 3);
        file.write_at(3, 6, b"xy");
        assert_eq!(file.bytes(), b"012\0\0\0xy");
        assert_eq!(crashed(&file, &mut Oldest), b"0123456789");
        assert_eq!(crashed(&file, &mut Newest), b"012\0\0\0xy");
        file.persist(2);
        assert_eq!(crashed(&file, &mut Oldest), b"012");
    }
}
