//! Where blocks go and which ones leave: decisions only, no I/O.
//!
//! A block takes space from the moment its place is chosen until its file is gone. Rules: no directory ever holds more
//! than its quota (unless it did already when the worker started); blocks that are being written, read or are pinned are
//! never chosen to leave; of the others the least recently used leave first.
//! Watermarks are those of Alluxio before 2.3: a level fuller than `high` is emptied down to `low`, once the slower ones are too.
//! Differs: no promotion or demotion between levels; a new block goes to the fastest level with room.
//!
//! Nothing here looks at all blocks to decide about one: a worker may have millions.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::ops::Bound;

use stormglass_planted::always;

use crate::wire::{BlockId, Medium, TierUsage};

/// One level.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Level {
    /// Its medium.
    pub medium: Medium,
    /// Fuller than so many thousandths, and blocks leave …
    pub high_permille: u64,
    /// … until it is at most so full.
    pub low_permille: u64,
    /// Quota of each of its directories, in bytes.
    pub quotas: Vec<u64>,
}

/// Index of a directory: levels in order, directories in order within.
pub type Dir = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Being written; its length may grow.
    Writing,
    /// Whole and readable.
    Held,
    /// To be removed once nobody uses it.
    Going { sealed: bool },
}

#[derive(Debug)]
struct Slot {
    dir: Dir,
    bytes: u64,
    /// Time of the last use, on the plan's own clock; unique.
    used_at: u64,
    users: u32,
    pinned: bool,
    phase: Phase,
}

impl Slot {
    fn may_leave(&self) -> bool {
        self.phase == Phase::Held && self.users == 0 && !self.pinned
    }

    fn is_going(&self) -> bool {
        matches!(self.phase, Phase::Going { .. })
    }
}

#[derive(Debug)]
struct Space {
    level: usize,
    quota: u64,
    used: u64,
    /// How much of that will be free soon.
    going: u64,
    /// Blocks that may leave, by their last use.
    idle: BTreeMap<u64, BlockId>,
}

impl Space {
    fn new(level: usize, quota: u64) -> Self {
        Self { level, quota, used: 0, going: 0, idle: BTreeMap::new() }
    }

    /// Takes a block's slot into account.
    fn count(&mut self, block: BlockId, slot: &Slot) {
        self.used += slot.bytes;
        if slot.is_going() {
            self.going += slot.bytes;
        } else if slot.may_leave() {
            let other = self.idle.insert(slot.used_at, block);
            always!(other.is_none(), "block {block:?} took the place of {other:?} in the eviction order");
        }
    }

    /// Takes it out again, before it changes.
    fn discount(&mut self, slot: &Slot) {
        self.used -= slot.bytes;
        if slot.is_going() {
            self.going -= slot.bytes;
        } else if slot.may_leave() {
            let listed = self.idle.remove(&slot.used_at);
            always!(listed.is_some(), "an evictable block was missing from the eviction order: {slot:?}");
        }
    }

    /// What is taken by blocks that stay.
    fn staying(&self) -> u64 {
        self.used - self.going
    }
}

/// Why a block gets no place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoPlace {
    /// It is here already, or has not left yet.
    Exists,
    /// Nothing that may leave makes enough room.
    Full,
}

/// A file to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leaving {
    /// Which block.
    pub block: BlockId,
    /// Where.
    pub dir: Dir,
    /// Whether it was whole.
    pub sealed: bool,
}

/// All blocks of a worker and their space.
#[derive(Debug)]
pub struct Plan {
    levels: Vec<Level>,
    dirs: Vec<Space>,
    slots: BTreeMap<BlockId, Slot>,
    /// Those that are to go.
    going: BTreeSet<BlockId>,
    clock: u64,
    /// Calls of [`Plan::check_amortised`] since it last checked.
    unchecked: usize,
}

impl Plan {
    /// Evicts the least recently used blocks of `dir` that may go, `bytes` or more if there are that many.
    pub(super) fn evict(&mut self, dir: Dir, mut bytes: u64) {
        while bytes > 0
            && let Some(block) = self.dirs[dir].idle.values().next().copied()
        {
            bytes = bytes.saturating_sub(self.slots[&block].bytes);
            self.evict_block(block);
        }
    }

    /// Empty. `levels` fastest first.
    pub fn new(levels: Vec<Level>) -> Self {
        let dirs = levels
            .iter()
            .enumerate()
            .flat_map(|(level, l)| l.quotas.iter().map(move |quota| Space::new(level, *quota)))
            .collect();
        Self { levels, dirs, slots: BTreeMap::new(), going: BTreeSet::new(), clock: 0, unchecked: 0 }
    }

    /// Takes over a whole block found on disk; false if the block is known already.
    pub fn adopt(&mut self, block: BlockId, dir: Dir, bytes: u64, pinned: bool) -> bool {
        if self.slots.contains_key(&block) {
            return false;
        }
        self.insert(block, dir, bytes, Phase::Held);
        self.set_pinned(block, pinned);
        true
    }

    /// Chooses a directory for a new block of `bytes`, and what must leave it first. Those that leave are going from now
    /// on; call [`Plan::begin`] when they are gone.
    ///
    /// # Errors
    /// [`NoPlace`]; nothing leaves then.
    pub fn choose(&mut self, block: BlockId, bytes: u64) -> Result<Dir, NoPlace> {
        if self.slots.contains_key(&block) {
            return Err(NoPlace::Exists);
        }
        let roomy = (0..self.dirs.len()).filter(|dir| self.free(*dir) >= bytes);
        // The fastest level, in it the emptiest directory, of these the first.
        let best = roomy.min_by_key(|dir| (self.dirs[*dir].level, u64::MAX - self.free(*dir), *dir));
        if let Some(dir) = best {
            return Ok(dir);
        }
        let able = (0..self.dirs.len()).filter_map(|dir| Some((dir, self.victims(dir, bytes)?)));
        // The fastest level, in it the directory whose newest victim is the oldest.
        let newest = |victims: &[BlockId]| victims.last().map_or(0, |b| self.slots[b].used_at);
        let best = able.min_by_key(|(dir, victims)| (self.dirs[*dir].level, newest(victims), *dir));
        let (dir, victims) = best.ok_or(NoPlace::Full)?;
        victims.iter().for_each(|victim| self.evict_block(*victim));
        Ok(dir)
    }

    /// Chooses what must leave so that a block being written can grow by `more`.
    ///
    /// # Errors
    /// [`NoPlace::Full`]; nothing leaves then.
    pub(crate) fn choose_growth(&mut self, block: BlockId, more: u64) -> Result<(), NoPlace> {
        let dir = self.slots.get(&block).filter(|s| s.phase == Phase::Writing).ok_or(NoPlace::Full)?.dir;
        let victims = self.victims(dir, more).ok_or(NoPlace::Full)?;
        victims.iter().for_each(|victim| self.evict_block(*victim));
        Ok(())
    }

    /// Takes `bytes` in `dir` for a new block; false if they are not free (yet).
    pub fn begin(&mut self, block: BlockId, dir: Dir, bytes: u64) -> bool {
        let fits = !self.slots.contains_key(&block) && self.free(dir) >= bytes;
        if fits {
            self.insert(block, dir, bytes, Phase::Writing);
        }
        fits
    }

    /// Its writer uses a block that was just begun, until [`Plan::release`].
    pub(super) fn claim(&mut self, block: BlockId) {
        self.change(block, |slot| slot.users += 1);
    }

    /// Takes `more` bytes for a block being written; false if they are not free (yet).
    pub fn grow(&mut self, block: BlockId, more: u64) -> bool {
        let Some(slot) = self.slots.get(&block).filter(|s| s.phase == Phase::Writing) else {
            return false;
        };
        let fits = self.free(slot.dir) >= more;
        if fits {
            self.change(block, |slot| slot.bytes += more);
        }
        fits
    }

    /// A block being written is whole now and can be read. False if it has been dropped meanwhile.
    pub(crate) fn seal(&mut self, block: BlockId, pinned: bool) -> bool {
        let writing = self.slots.get(&block).is_some_and(|s| s.phase == Phase::Writing);
        if writing {
            self.touch(block, |slot| (slot.phase, slot.pinned) = (Phase::Held, pinned));
        }
        writing
    }

    /// Where a block can be read; it is in use until [`Plan::release`].
    pub(crate) fn acquire(&mut self, block: BlockId) -> Option<Dir> {
        let dir = self.slots.get(&block).filter(|s| s.phase == Phase::Held)?.dir;
        self.touch(block, |slot| slot.users += 1);
        Some(dir)
    }

    /// One use ends; true if the block can be removed now.
    pub fn release(&mut self, block: BlockId) -> bool {
        let last = self.change(block, |slot| {
            always!(slot.users > 0, "block {block:?} is let go of more often than it was taken");
            slot.users = slot.users.saturating_sub(1);
            slot.users == 0 && slot.is_going()
        });
        last.unwrap_or(false)
    }

    /// The block is to go, whatever speaks for it, as soon as nobody uses it. False if it was not here.
    pub(crate) fn drop_block(&mut self, block: BlockId) -> bool {
        let here = self.slots.get(&block).is_some_and(|s| !s.is_going());
        if here {
            self.go(block);
        }
        here
    }

    /// Whether a block is whole and here.
    pub fn holds(&self, block: BlockId) -> bool {
        self.slots.get(&block).is_some_and(|s| s.phase == Phase::Held)
    }

    /// The bytes that are set aside for a block; 0 if it is not here.
    pub(super) fn reserved(&self, block: BlockId) -> u64 {
        self.slots.get(&block).map_or(0, |slot| slot.bytes)
    }

    /// Whether a block is to go and has not gone yet.
    pub(crate) fn is_going(&self, block: BlockId) -> bool {
        self.going.contains(&block)
    }

    /// Keeps a block from being evicted, or no more.
    pub(crate) fn set_pinned(&mut self, block: BlockId, pinned: bool) {
        self.change(block, |slot| slot.pinned = pinned);
    }

    /// Pinned blocks above `after`, by id, at most `most`.
    pub fn pinned(&self, after: Option<BlockId>, most: usize) -> Vec<BlockId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let pinned = self.slots.range((from, Bound::Unbounded)).filter(|(_, s)| s.pinned && s.phase == Phase::Held);
        pinned.map(|(block, _)| *block).take(most).collect()
    }

    /// Brings a level that is above its high watermark down to its low one, as far as blocks may leave, unless a slower
    /// level has room for new blocks. Gives those that go from now on.
    pub(crate) fn enforce_watermarks(&mut self) -> Vec<BlockId> {
        let mut all = Vec::new();
        for (index, level) in self.levels.iter().enumerate().rev() {
            let dirs = || self.dirs.iter().filter(|dir| dir.level == index);
            let capacity: u64 = level.quotas.iter().sum();
            let limit = |permille: u64| (u128::from(capacity) * u128::from(permille) / 1000) as u64;
            let mut used: u64 = dirs().map(Space::staying).sum();
            if used <= limit(level.high_permille) {
                break;
            }
            for (block, bytes) in self.by_age(dirs()) {
                if used <= limit(level.low_permille) {
                    break;
                }
                used -= bytes;
                all.push(block);
            }
        }
        all.iter().for_each(|block| self.evict_block(*block));
        all
    }

    /// Files that can be removed now. Report each with [`Plan::gone`].
    pub fn leaving(&self) -> Vec<Leaving> {
        let leaving = |block: &BlockId| match self.slots[block] {
            Slot { phase: Phase::Going { sealed }, users: 0, dir, .. } => Some(Leaving { block: *block, dir, sealed }),
            _ => None,
        };
        self.going.iter().filter_map(leaving).collect()
    }

    /// A leaving block's file is removed: its space is free.
    pub fn gone(&mut self, block: BlockId) {
        if self.slots.get(&block).is_some_and(|s| s.is_going() && s.users == 0)
            && let Some(slot) = self.slots.remove(&block)
        {
            self.dirs[slot.dir].discount(&slot);
            self.going.remove(&block);
        }
    }

    /// Space by level, blocks that are being written or going included.
    pub fn usage(&self) -> Vec<TierUsage> {
        let of = |index: usize| self.dirs.iter().filter(move |d| d.level == index);
        let usage = self.levels.iter().enumerate().map(|(index, level)| TierUsage {
            medium: level.medium,
            capacity: of(index).map(|d| d.quota).sum(),
            used: of(index).map(|d| d.used).sum(),
        });
        usage.collect()
    }

    /// [`Self::check`] at a constant cost for each call: every time up to 32 blocks, and less often the more there are.
    pub(super) fn check_amortised(&mut self) -> Result<(), String> {
        self.unchecked += 1;
        if self.unchecked * 32 < self.slots.len() {
            return Ok(());
        }
        self.unchecked = 0;
        self.check()
    }

    /// The facts that always hold: what is counted is what there is, the clock is ahead of every use, uses are told apart.
    pub fn check(&self) -> Result<(), String> {
        let mut slots: Vec<(BlockId, &Slot)> = self.slots.iter().map(|(block, slot)| (*block, slot)).collect();
        if !slots.iter().filter(|(_, slot)| slot.is_going()).map(|(block, _)| block).eq(&self.going) {
            return Err(format!("other blocks are to go than {:?}", self.going));
        }
        slots.sort_unstable_by_key(|(_, slot)| slot.used_at);
        let last = slots.last().map_or(0, |(_, slot)| slot.used_at);
        if last > self.clock || slots.windows(2).any(|pair| pair[0].1.used_at == pair[1].1.used_at) {
            return Err("two blocks were used at once, or one in the future".to_owned());
        }
        // By their last use, idle blocks are compared without another map.
        let mut found: Vec<_> = self.dirs.iter().map(|dir| (0, 0, dir.idle.iter())).collect();
        for (block, slot) in &slots {
            let (used, going, idle) = &mut found[slot.dir];
            *used += slot.bytes;
            *going += if slot.is_going() { slot.bytes } else { 0 };
            if slot.may_leave() && idle.next() != Some((&slot.used_at, block)) {
                return Err(format!("{block:?} may leave, and is not known to"));
            }
        }
        for (dir, (used, going, mut idle)) in self.dirs.iter().zip(found) {
            if (dir.used, dir.going) != (used, going) || idle.next().is_some() {
                return Err(format!("a directory has {used} bytes, {going} of them going, and is taken for {dir:?}"));
            }
        }
        Ok(())
    }

    fn free(&self, dir: Dir) -> u64 {
        let space = &self.dirs[dir];
        space.quota.saturating_sub(space.used)
    }

    fn insert(&mut self, block: BlockId, dir: Dir, bytes: u64, phase: Phase) {
        self.clock += 1;
        let slot = Slot { dir, bytes, used_at: self.clock, users: 0, pinned: false, phase };
        self.dirs[dir].count(block, &slot);
        self.slots.insert(block, slot);
    }

    /// Changes a block, if it is here, and all that is counted by it.
    fn change<R>(&mut self, block: BlockId, change: impl FnOnce(&mut Slot) -> R) -> Option<R> {
        let slot = self.slots.get_mut(&block)?;
        let space = &mut self.dirs[slot.dir];
        space.discount(slot);
        let changed = change(slot);
        space.count(block, slot);
        Some(changed)
    }

    /// The same for a block that is used now.
    fn touch(&mut self, block: BlockId, change: impl FnOnce(&mut Slot)) {
        self.clock += 1;
        let now = self.clock;
        self.change(block, |slot| {
            slot.used_at = now;
            change(slot);
        });
    }

    /// Lets a block go to make room. Unlike a dropped block, it must be whole, unused and not pinned.
    fn evict_block(&mut self, block: BlockId) {
        let slot = self.slots.get(&block);
        always!(slot.is_some_and(Slot::may_leave), "block {block:?} is evicted although it must stay: {slot:?}");

        self.go(block);
    }

    fn go(&mut self, block: BlockId) {
        self.change(block, |slot| slot.phase = Phase::Going { sealed: slot.phase == Phase::Held });
        self.going.insert(block);
    }

    /// Blocks of these directories that may leave, least recently used first.
    fn by_age<'a>(&'a self, dirs: impl Iterator<Item = &'a Space>) -> impl Iterator<Item = (BlockId, u64)> {
        let mut ways: Vec<_> = dirs.map(|dir| dir.idle.iter().peekable()).collect();
        iter::from_fn(move || {
            let oldest =
                ways.iter_mut().filter_map(|way| Some((*way.peek()?.0, way))).min_by_key(|(used_at, _)| *used_at);
            let (_, block) = oldest?.1.next()?;
            Some((*block, self.slots[block].bytes))
        })
    }

    /// The least recently used blocks of `dir` that make room for `bytes`, no more than needed; none if that cannot be.
    fn victims(&self, dir: Dir, bytes: u64) -> Option<Vec<BlockId>> {
        let space = &self.dirs[dir];
        if bytes > space.quota {
            return None;
        }
        // What is going already will free its space too.
        let mut left = space.staying().saturating_add(bytes);
        let mut victims = Vec::new();
        for (block, freed) in self.by_age(iter::once(space)) {
            if left <= space.quota {
                break;
            }
            left -= freed;
            victims.push(block);
        }
        (left <= space.quota).then_some(victims)
    }
}
