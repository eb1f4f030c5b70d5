//! The changes of one file that are not durable, and the versions of its sectors and its length that a power loss can leave.
//!
//! Rule: the platter has the visible content with these changes undone, and the pins laid over it. An append saves no bytes here.
//! Versions are rebuilt when a crash asks for them.

use std::collections::BTreeMap;
use std::ops::Range;

use super::content::{Content, copy_overlap, zero_overlap};
use super::ranges::{overlap, units};
use super::{PAGE, SECTOR};

pub(super) type Sector = [u8; SECTOR];

/// One write, truncation or punched hole.
#[derive(Debug, Clone)]
pub(super) struct Change {
    /// Its position in the disk's order of changes.
    pub seq: u64,
    /// Empty unless it is a write.
    pub written: Range<usize>,
    pub len_before: usize,
    /// The pages that it wrote and that had no block. ext4 allocates their blocks only at the writeback.
    pub delayed_pages: Vec<usize>,
    /// It is a truncation, a punched hole or a direct write that the journal has.
    pub is_committed: bool,
    /// It is a write with `O_DIRECT`, which leaves no dirty page.
    pub is_direct: bool,
    /// The bytes that it replaced or removed, without holes, each piece with its offset.
    pub before: Vec<(usize, Box<[u8]>)>,
}

impl Change {
    fn sectors(&self) -> Vec<usize> {
        if !self.written.is_empty() {
            return units(&self.written, SECTOR).collect();
        }
        self.before.iter().flat_map(|(start, bytes)| units(&(*start..start + bytes.len()), SECTOR)).collect()
    }

    /// The sectors that its writeback replaces: the page cache writes whole pages.
    fn written_back(&self) -> Vec<usize> {
        if self.written.is_empty() { self.sectors() } else { sectors_of_pages(&self.written).collect() }
    }

    /// Returns whether the change only overwrote that sector.
    fn undo(&self, number: usize, sector: &mut Sector) -> bool {
        let start = number * SECTOR;
        zero_overlap(sector, start, &self.written);

        // Pieces part at pages, so a sector has at most one.
        let index = self.before.partition_point(|(offset, bytes)| offset + bytes.len() <= start);
        let Some((offset, bytes)) = self.before.get(index).filter(|(offset, _)| *offset < start + SECTOR) else {
            return false;
        };
        copy_overlap(sector, start, bytes, *offset);
        !self.written.is_empty()
    }

    fn is_overwrite(&self) -> bool {
        let replaced: usize = self.before.iter().map(|(_, bytes)| bytes.len()).sum();
        !self.written.is_empty() && replaced == self.written.len()
    }
}

/// What a sector or the length was after a change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Version<T> {
    /// 0 for the platter's version.
    pub seq: u64,
    pub value: T,
    /// Whether it can reach the platter without a commit of ext4's journal.
    pub is_in_place: bool,
}

impl<T> Version<T> {
    const fn durable(value: T) -> Self {
        Self { seq: 0, value, is_in_place: true }
    }
}

/// What the platter has of one sector or of the length, whatever the changes up to `seq` did.
#[derive(Debug, Clone, Copy)]
struct Pin<T> {
    seq: u64,
    value: T,
    /// A failed sync has dropped those changes. Otherwise they were made durable ahead of the rest of the file.
    is_lost: bool,
    /// A truncation has cut the data of this write, whose page had no block. The platter has a hole until the
    /// writeback.
    awaits_block: Option<u64>,
}

impl<T> Pin<T> {
    const fn kept(seq: u64, value: T) -> Self {
        Self { seq, value, is_lost: false, awaits_block: None }
    }

    const fn lost(seq: u64, value: T) -> Self {
        Self { seq, value, is_lost: true, awaits_block: None }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct History {
    changes: Vec<Change>,
    pins: BTreeMap<usize, Box<Pin<Sector>>>,
    len_pin: Option<Pin<usize>>,
}

/// Puts versions that were collected from the newest on in their order, and starts them at the pin.
fn in_order<T: Copy + PartialEq>(versions: &mut Vec<Version<T>>, pin: Option<&Pin<T>>) {
    if let Some(pin) = pin {
        versions.retain(|version| version.seq > pin.seq);
        versions.push(Version::durable(pin.value));
    }

    versions.reverse();
    versions.dedup_by(|later, earlier| later.value == earlier.value);
}

/// The index of the version that was current after the change `seq`.
pub(super) fn index_at<T>(versions: &[Version<T>], seq: u64) -> usize {
    versions.partition_point(|version| version.seq <= seq) - 1
}

impl History {
    pub fn push(&mut self, change: Change) {
        self.changes.push(change);
    }

    /// The last change has bypassed the page cache, so it has its blocks already.
    pub fn mark_direct(&mut self) {
        if let Some(change) = self.changes.last_mut() {
            change.is_direct = true;
            change.delayed_pages.clear();
        }
    }

    /// The journal has the blocks of the direct write `seq`.
    pub fn mark_committed(&mut self, seq: u64) {
        if let Ok(index) = self.changes.binary_search_by_key(&seq, |change| change.seq) {
            self.changes[index].is_committed = true;
        }
    }

    /// The writes up to `seq` that are not durable.
    pub fn writes(&self, seq: u64) -> impl Iterator<Item = &Change> {
        self.changes[..self.count_up_to(seq)].iter().filter(|change| !change.written.is_empty())
    }

    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    pub fn has_lost(&self) -> bool {
        self.len_pin.is_some_and(|pin| pin.is_lost) || self.pins.values().any(|pin| pin.is_lost)
    }

    /// Whether the journal lacks a change of the blocks or the length. With `with_times`, any write is such a change.
    pub fn needs_commit(&self, with_times: bool) -> bool {
        self.changes.iter().any(|change| !change.is_committed && (with_times || !change.is_overwrite()))
    }

    /// Whether the journal has the blocks of these bytes, so that a write to them needs no commit.
    pub fn has_durable_blocks(&self, range: &Range<usize>) -> bool {
        let is_elsewhere = |change: &Change| {
            !change.written.is_empty()
                && overlap(&sectors_of_pages(&change.written), &sectors_of_pages(range)).is_empty()
        };
        self.changes.iter().all(|change| change.is_committed || change.is_overwrite() || is_elsewhere(change))
    }

    pub fn has_delayed_blocks(&self) -> bool {
        self.changes.iter().any(|change| !change.delayed_pages.is_empty())
    }

    /// Whether every change up to `seq` is a write within these sectors.
    fn is_within(&self, numbers: &Range<usize>, seq: u64) -> bool {
        self.changes[..self.count_up_to(seq)].iter().all(|change| {
            let own = units(&change.written, SECTOR);
            !own.is_empty() && overlap(&own, numbers) == own
        })
    }

    fn count_up_to(&self, seq: u64) -> usize {
        self.changes.partition_point(|change| change.seq <= seq)
    }

    /// The lengths that a power loss can leave, oldest first.
    pub fn lengths(&self, content: &Content) -> Vec<Version<usize>> {
        let mut versions = Vec::new();
        let mut len = content.len();
        for change in self.changes.iter().rev() {
            versions.push(Version { seq: change.seq, value: len, is_in_place: false });
            len = change.len_before;
        }

        versions.push(Version::durable(len));
        in_order(&mut versions, self.len_pin.as_ref());
        versions
    }

    /// The same for each of these sectors that may differ on the platter.
    pub fn sectors(&self, content: &Content, numbers: Range<usize>) -> BTreeMap<usize, Vec<Version<Sector>>> {
        let mut all = self.versions_after(0, content, &numbers);
        for (number, _) in self.pins.range(numbers) {
            all.entry(*number).or_default();
        }

        for (number, versions) in &mut all {
            let pin = self.pins.get(number).map(|pin| &**pin);
            in_order(versions, pin);

            if let Some(write) = pin.and_then(|pin| pin.awaits_block) {
                versions[0].seq = write;
                versions.insert(0, Version::durable([0; SECTOR]));
            }
        }
        all
    }

    /// Undoes the changes after `seq`. Returns the versions of the sectors that they touch, newest first.
    fn versions_after(
        &self,
        seq: u64,
        content: &Content,
        numbers: &Range<usize>,
    ) -> BTreeMap<usize, Vec<Version<Sector>>> {
        let mut all: BTreeMap<usize, Vec<Version<Sector>>> = BTreeMap::new();

        for change in self.changes[self.count_up_to(seq)..].iter().rev() {
            for number in change.sectors().into_iter().filter(|number| numbers.contains(number)) {
                let versions = all.entry(number).or_insert_with(|| Vec::with_capacity(2));
                let after = versions.pop().map_or_else(|| sector_of(content, number), |oldest| oldest.value);

                let mut before = after;
                let is_in_place = change.undo(number, &mut before);
                versions.push(Version { seq: change.seq, value: after, is_in_place });
                versions.push(Version::durable(before));
            }
        }
        all
    }

    /// Everything up to `seq` is on the platter.
    pub fn persist(&mut self, seq: u64) {
        let count = self.count_up_to(seq);
        let done = self.changes.drain(..count);
        if self.pins.is_empty() && self.len_pin.is_none() {
            return;
        }

        for change in done {
            self.len_pin.take_if(|pin| pin.seq < change.seq);
            for number in change.written_back() {
                if self.pins.get(&number).is_some_and(|pin| pin.seq < change.seq) {
                    self.pins.remove(&number);
                }
            }
        }

        self.len_pin.take_if(|pin| !pin.is_lost && pin.seq <= seq);
        self.pins.retain(|_, pin| pin.is_lost || pin.seq > seq);
        self.note_blocks(0..usize::MAX, seq);
    }

    /// The writes up to `seq` have got the blocks of these sectors.
    fn note_blocks(&mut self, numbers: Range<usize>, seq: u64) {
        for (_, pin) in self.pins.range_mut(numbers) {
            pin.awaits_block.take_if(|write| *write <= seq);
        }
    }

    /// These sectors are on the platter as they were at `seq`, with a length that holds them.
    pub fn persist_sectors(&mut self, content: &Content, numbers: Range<usize>, seq: u64) {
        if self.is_within(&numbers, seq) {
            return self.persist(seq);
        }

        let mut dirty = Vec::new();
        for change in &self.changes[..self.count_up_to(seq)] {
            let is_dirty = |number: &usize| self.pins.get(number).is_none_or(|pin| pin.seq < change.seq);
            if change.written.is_empty() {
                dirty.extend(change.sectors().into_iter().filter(|number| numbers.contains(number)).filter(is_dirty));
            } else {
                dirty.extend(overlap(&sectors_of_pages(&change.written), &numbers).filter(is_dirty));
            }
        }
        self.pin_sectors(content, dirty, seq);
        self.note_blocks(numbers.clone(), seq);

        let lengths = self.lengths(content);
        let lengths = &lengths[..=index_at(&lengths, seq)];
        let needed = lengths[lengths.len() - 1].value.min(numbers.end.saturating_mul(SECTOR));
        if let Some(too_short) = lengths.iter().rposition(|length| length.value < needed) {
            self.pin_len(content, lengths[too_short + 1].seq);
        }
    }

    /// The truncation or the punched hole `seq` is on the platter. Earlier writes to other sectors need not be.
    pub fn persist_resize(&mut self, content: &Content, seq: u64) {
        let Ok(index) = self.changes.binary_search_by_key(&seq, |change| change.seq) else { return };
        self.changes[index].is_committed = true;

        let len = self.len_at(content, seq);
        let last_sector = len / SECTOR;
        let awaits_block = self.write_without_block(last_sector, seq);
        self.pin_sectors(content, self.changes[index].sectors(), seq);

        // A hole does not make the length of earlier appends durable.
        if len == self.changes[index].len_before {
            return;
        }
        self.pin_len(content, seq);

        // The journal has the new length, but a commit writes no page that lacks its block.
        if let Some(pin) = self.pins.get_mut(&last_sector).filter(|pin| pin.seq == seq && pin.value != [0; SECTOR]) {
            pin.awaits_block = awaits_block;
        }
    }

    /// The write before the change `seq` that has given this sector's page its data, if the page still has no block.
    fn write_without_block(&self, number: usize, seq: u64) -> Option<u64> {
        let pin = self.pins.get(&number);
        if let Some(write) = pin.and_then(|pin| pin.awaits_block) {
            return Some(write);
        }

        let mut unpinned = self.writes(seq).filter(|change| pin.is_none_or(|pin| pin.seq < change.seq));
        unpinned.find(|change| change.delayed_pages.contains(&(number * SECTOR / PAGE))).map(|change| change.seq)
    }

    fn len_at(&self, content: &Content, seq: u64) -> usize {
        self.changes.get(self.count_up_to(seq)).map_or(content.len(), |next| next.len_before)
    }

    fn pin_sectors(&mut self, content: &Content, mut numbers: Vec<usize>, seq: u64) {
        numbers.sort_unstable();
        numbers.dedup();
        let Some((first, last)) = numbers.first().zip(numbers.last()) else { return };

        let later = self.versions_after(seq, content, &(*first..last + 1));
        for number in numbers {
            let undone = later.get(&number).and_then(|versions| versions.last());
            let value = undone.map_or_else(|| sector_of(content, number), |version| version.value);

            if self.pins.get(&number).is_none_or(|pin| pin.seq < seq) {
                self.pins.insert(number, Box::new(Pin::kept(seq, value)));
            }
        }
    }

    fn pin_len(&mut self, content: &Content, seq: u64) {
        let value = self.len_at(content, seq);
        if self.len_pin.is_none_or(|pin| pin.seq < seq) {
            self.len_pin = Some(Pin::kept(seq, value));
        }
    }

    /// A sync of the changes up to `seq` failed, and the kernel marked the pages clean. They stay visible, and reach the platter only if
    /// they are written again. `only` has the sectors of a partial sync.
    pub fn lose(&mut self, content: &Content, only: Option<Range<usize>>, seq: u64) {
        let count = self.count_up_to(seq);
        if count == 0 {
            return;
        }

        // Only data is dropped. No failed sync undoes a truncation.
        for index in 0..count {
            if self.changes[index].written.is_empty() {
                self.persist_resize(content, self.changes[index].seq);
            }
        }

        for (number, versions) in self.sectors(content, only.clone().unwrap_or(0..usize::MAX)) {
            // A sector that an earlier failure has dropped stays dropped, although its page was written again.
            if index_at(&versions, seq) > 0 || self.pins.get(&number).is_some_and(|pin| pin.is_lost && pin.seq < seq) {
                self.pins.insert(number, Box::new(Pin::lost(seq, versions[0].value)));
            }
        }
        if only.is_some_and(|numbers| !self.is_within(&numbers, seq)) {
            return;
        }

        if self.len_pin.is_none_or(|pin| pin.seq < seq) {
            self.len_pin = Some(Pin::lost(seq, self.lengths(content)[0].value));
        }
        self.changes.drain(..count);
    }

    pub fn rot(&mut self, offset: usize, mask: u8) {
        if let Some(pin) = self.pins.get_mut(&(offset / SECTOR)) {
            pin.value[offset % SECTOR] ^= mask;
        }
    }
}

/// The sectors of the pages that these bytes touch.
pub(super) fn sectors_of_pages(bytes: &Range<usize>) -> Range<usize> {
    let pages = units(bytes, PAGE);
    pages.start * (PAGE / SECTOR)..pages.end * (PAGE / SECTOR)
}

pub(super) fn sector_of(content: &Content, number: usize) -> Sector {
    let mut sector = [0; SECTOR];
    content.read(number * SECTOR, &mut sector);
    sector
}
