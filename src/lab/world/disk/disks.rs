//! All disks of a world: which host sees which disk where, and what the harness does to them.
//!
//! Rule: a disk is not part of a host. It keeps its content while hosts come and go, is mounted on one host at a time
//! unless it is `shared`, and draws from a stream of its own. The file calls of processes are in `files.rs`.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use super::crash::{ByStream, CrashStates, FileSystemKind};
use super::device::{Device, Timing};
use super::drive::Disk;
use super::fault::{DiskFault, FaultId, Faults};
use super::files::Tables;
use super::flusher::Flusher;
use super::fs::FileSystem;
use super::store_calls::StoreCalls;
use super::undone::{FileListener, Undone};
use crate::base::{HostId, ProcessId, Seed, SimTime};
use crate::rt::backend::FileKind;
use crate::rt::errno;

/// ext4's mount option `commit`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// Names a disk of this world.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DiskId(pub u32);

/// What a disk is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskConfig {
    /// Size in bytes.
    pub capacity: u64,
    /// What it costs.
    pub timing: Timing,
    /// Memory (tmpfs): empty after a power loss.
    pub volatile: bool,
    /// May be mounted on several hosts (`ReadWriteMany`).
    pub shared: bool,
    /// Unsynced changes reach the platter on their own after this long, or up to a sixth later.
    pub writeback: Duration,
}

impl Default for DiskConfig {
    /// 64 GiB of NVMe, writeback as Linux's `dirty_expire_centisecs` (30 s).
    fn default() -> Self {
        let writeback = Duration::from_secs(30);
        Self { capacity: 64 << 30, timing: Timing::NVME, volatile: false, shared: false, writeback }
    }
}

/// What the harness asked of a disk and cannot have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// There is no such disk.
    #[error("there is no disk {0:?}")]
    NoDisk(DiskId),
    /// It is mounted and may not be mounted twice.
    #[error("{0:?} is in use by {1}")]
    InUse(DiskId, HostId),
    /// Something else is mounted there.
    #[error("{1} is taken on {0}")]
    Taken(HostId, String),
    /// Nothing is mounted there.
    #[error("nothing is mounted at {1} on {0}")]
    NotMounted(HostId, String),
}

/// The durable content of a disk at one time.
#[derive(Debug, Clone)]
pub struct DiskImage(FileSystem);

impl DiskImage {
    /// Changes that the disk had seen by then, since it was made or emptied.
    pub fn changes(&self) -> u64 {
        self.0.changes()
    }
}

pub(super) struct Mount {
    pub(super) at: String,
    pub(super) disk: DiskId,
    /// The directory of the disk that it shows; empty for the root.
    pub(super) directory: String,
}

/// Every disk of a world. Single-threaded; calls never re-enter.
pub struct Disks {
    pub(super) now: Rc<dyn Fn() -> SimTime>,
    pub(super) process: Rc<dyn Fn() -> Option<ProcessId>>,
    pub(super) state: RefCell<State>,
    seed: Seed,
    fault_ids: Cell<u32>,
    kind: Cell<FileSystemKind>,
    /// Above 0, every disk is ext4, and this number varies what its crashes keep.
    ext4_attempt: Cell<u64>,
    crash_state: Cell<Option<u8>>,
    crash_states: Cell<u8>,
    pub(super) read_listener: RefCell<Option<ReadListener>>,
    pub(super) store_calls: StoreCalls,
    pub(super) file_listener: RefCell<Option<FileListener>>,
    pub(super) undone: RefCell<Vec<Undone>>,
}

/// Gets the time, the host and the path of a read.
pub(crate) type ReadListener = Box<dyn Fn(SimTime, HostId, &str)>;

pub(super) struct State {
    pub(super) disks: Vec<Disk>,
    pub(super) mounts: BTreeMap<HostId, Vec<Mount>>,
    pub(super) tables: Tables,
}

impl State {
    pub(super) fn disk(&mut self, id: DiskId) -> Option<&mut Disk> {
        self.disks.get_mut(id.0 as usize)
    }

    /// The disk that holds `path` on `host`, and the path within it.
    pub(super) fn resolve<'p>(&self, host: HostId, path: &'p str) -> io::Result<(DiskId, Cow<'p, str>)> {
        if !path.starts_with('/') {
            return Err(errno::error(errno::EINVAL));
        }
        if path.split('/').any(|part| part == "..") {
            let direct = self.without_parent_steps(host, path)?;
            return self.resolve(host, &direct).map(|(disk, within)| (disk, within.into_owned().into()));
        }
        let mounts = self.mounts.get(&host).map_or(&[][..], Vec::as_slice);
        let below = |at: &str| {
            let rest = path.strip_prefix(at.trim_end_matches('/'))?;
            (rest.is_empty() || rest.starts_with('/')).then_some(rest)
        };
        let found = mounts.iter().find_map(|mount| Some((mount, below(&mount.at)?)));
        let (mount, rest) = found.ok_or_else(|| errno::error(errno::ENOENT))?;

        let within = if mount.directory.is_empty() { rest.into() } else { format!("{}{rest}", mount.directory).into() };
        Ok((mount.disk, within))
    }

    /// As on Linux, `..` leads out of a directory only if that directory exists.
    pub(super) fn without_parent_steps(&self, host: HostId, path: &str) -> io::Result<String> {
        let mut direct = String::new();
        for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
            if part != ".." {
                direct.push('/');
                direct.push_str(part);
            } else if let Some(slash) = direct.rfind('/') {
                let (disk, within) = self.resolve(host, &direct)?;
                let disk = self.disks.get(disk.0 as usize).ok_or_else(|| errno::error(errno::ENODEV))?;
                if disk.fs.metadata(&within)?.kind != FileKind::Dir {
                    return Err(errno::error(errno::ENOTDIR));
                }
                direct.truncate(slash);
            }
        }
        Ok(if direct.is_empty() { "/".into() } else { direct })
    }
}

impl Disks {
    /// No disks. `now` is the world's time, `process` the process whose task runs (the owner of what it opens).
    pub fn new(
        seed: Seed,
        now: impl Fn() -> SimTime + 'static,
        process: impl Fn() -> Option<ProcessId> + 'static,
    ) -> Self {
        let state = State { disks: Vec::new(), mounts: BTreeMap::new(), tables: Tables::default() };
        Self {
            crash_state: Cell::new(None),
            crash_states: Cell::new(0),
            read_listener: RefCell::new(None),
            store_calls: StoreCalls::default(),
            file_listener: RefCell::default(),
            undone: RefCell::default(),
            now: Rc::new(now),
            process: Rc::new(process),
            state: RefCell::new(state),
            seed: seed.fork("disk", 0),
            fault_ids: Cell::new(0),
            kind: Cell::default(),
            ext4_attempt: Cell::new(0),
        }
    }

    /// Every disk has ext4 from now on.
    #[doc(hidden)]
    pub fn behave_as_ext4(&self) {
        self.set_kind(FileSystemKind::Ext4);
    }

    /// Makes all changes on all disks durable, in no time.
    pub(crate) fn write_all_back(&self) {
        for disk in &mut self.state.borrow_mut().disks {
            disk.fs.sync_all();
        }
    }

    /// Sets the file system of every disk, also of later ones.
    pub(crate) fn set_kind(&self, kind: FileSystemKind) {
        if self.ext4_attempt.get() > 0 || self.kind.replace(kind) == kind {
            return;
        }

        for disk in &mut self.state.borrow_mut().disks {
            // The two kinds log unsynced changes differently.
            disk.fs.sync_all();
            disk.fs.kind = kind;
        }
    }

    /// Makes this run one of the attempts to repeat a failure on ext4, which are counted from 1.
    pub(crate) fn attempt_on_ext4(&self, attempt: u64) {
        self.behave_as_ext4();
        self.ext4_attempt.set(attempt);
    }

    /// Whether the run might have taken another course on ext4.
    pub(crate) fn has_used_posix(&self) -> bool {
        self.state.borrow().disks.iter().any(|disk| disk.has_used_posix)
    }

    fn crash_entity(&self, disk: u64) -> u64 {
        self.ext4_attempt.get() << 32 | disk
    }

    /// A new, empty disk, mounted nowhere.
    pub fn add_disk(&self, config: DiskConfig) -> DiskId {
        let mut state = self.state.borrow_mut();
        let entity = state.disks.len() as u32;
        let mut fs = FileSystem::new(config.capacity);
        fs.kind = self.kind.get();

        state.disks.push(Disk {
            fs,
            device: Device::new(config.timing),
            faults: Faults::default(),
            chance: self.seed.stream("fault", entity.into()),
            crash_chance: self.seed.stream("crash", self.crash_entity(entity.into())),
            waiting: Vec::new(),
            watch: None,
            config,
            flusher: Flusher::new(config.writeback),
            committer: Flusher::new(COMMIT_INTERVAL),
            has_used_posix: false,
        });
        DiskId(entity)
    }

    /// From now on another seed decides the faults and the crashes of the disks that exist.
    pub(crate) fn reseed(&self, seed: Seed) {
        for (disk, entity) in self.state.borrow_mut().disks.iter_mut().zip(0..) {
            disk.chance = seed.stream("disk/fault", entity);
            disk.crash_chance = seed.stream("disk/crash", self.crash_entity(entity));
        }
    }

    pub(super) fn with<T>(&self, id: DiskId, f: impl FnOnce(&mut Disk) -> T) -> Result<T, DiskError> {
        let mut state = self.state.borrow_mut();
        let disk = state.disk(id).ok_or(DiskError::NoDisk(id))?;

        disk.write_back((self.now)());
        Ok(f(disk))
    }

    /// Shows `disk` at the absolute path `at` of `host`; the longest mount that matches a path wins.
    ///
    /// # Errors
    /// `NoDisk`; `InUse` for a disk that is mounted on another host and not shared; `Taken`.
    pub fn mount(&self, host: HostId, at: &str, disk: DiskId) -> Result<(), DiskError> {
        self.mount_directory(host, at, disk, "")
    }

    /// As [`Self::mount`], for one directory of the disk.
    #[doc(hidden)]
    pub fn mount_directory(&self, host: HostId, at: &str, disk: DiskId, directory: &str) -> Result<(), DiskError> {
        let shared = self.with(disk, |d| d.config.shared)?;
        let mut state = self.state.borrow_mut();
        let users = state.mounts.iter().filter(|(_, mounts)| mounts.iter().any(|m| m.disk == disk));
        if let Some((user, _)) = users.into_iter().find(|(user, _)| **user != host && !shared) {
            return Err(DiskError::InUse(disk, *user));
        }
        let mounts = state.mounts.entry(host).or_default();
        if mounts.iter().any(|m| m.at == at) {
            return Err(DiskError::Taken(host, at.into()));
        }
        mounts.push(Mount { at: at.into(), disk, directory: directory.trim_end_matches('/').into() });
        mounts.sort_by(|a, b| b.at.len().cmp(&a.at.len()).then_with(|| a.at.cmp(&b.at)));
        Ok(())
    }

    /// Lets several hosts mount a disk, as the pods of a node do with its file system.
    #[doc(hidden)]
    pub fn share(&self, disk: DiskId) -> Result<(), DiskError> {
        self.with(disk, |own| own.config.shared = true)
    }

    /// Takes a disk away, cleanly: everything is written back. Open handles on it give `EBADF` from now on.
    ///
    /// # Errors
    /// `NotMounted`.
    pub fn unmount(&self, host: HostId, at: &str) -> Result<DiskId, DiskError> {
        let disk = self.take_mount(host, at)?;
        let mut state = self.state.borrow_mut();
        state.disk(disk).into_iter().for_each(|d| d.fs.sync_all());
        close_all(&mut state, (self.now)(), |owner| owner.disk == disk && owner.host == host);
        Ok(disk)
    }

    /// Takes a disk from one of the hosts that share it. The disk stays as it is, with all that is not synced.
    #[doc(hidden)]
    pub fn leave(&self, host: HostId, at: &str) -> Result<DiskId, DiskError> {
        let disk = self.take_mount(host, at)?;
        close_all(&mut self.state.borrow_mut(), (self.now)(), |owner| owner.disk == disk && owner.host == host);
        Ok(disk)
    }

    /// Takes a disk away without a sync, as a forced detach does: what was not durable may be lost.
    ///
    /// # Errors
    /// `NotMounted`.
    pub fn detach(&self, host: HostId, at: &str) -> Result<DiskId, DiskError> {
        let disk = self.take_mount(host, at)?;
        let mut state = self.state.borrow_mut();
        close_all(&mut state, (self.now)(), |owner| owner.disk == disk && owner.host == host);
        state.disk(disk).into_iter().for_each(|disk| disk.crash((self.now)()));
        Ok(disk)
    }

    fn take_mount(&self, host: HostId, at: &str) -> Result<DiskId, DiskError> {
        let mut state = self.state.borrow_mut();
        let mounts = state.mounts.entry(host).or_default();
        let index = mounts.iter().position(|m| m.at == at);
        index.map(|i| mounts.remove(i).disk).ok_or_else(|| DiskError::NotMounted(host, at.into()))
    }

    /// The disks that `host` sees, with their mount points.
    pub fn mounts(&self, host: HostId) -> Vec<(String, DiskId)> {
        let state = self.state.borrow();
        state.mounts.get(&host).into_iter().flatten().map(|m| (m.at.clone(), m.disk)).collect()
    }

    /// The host loses power: handles are gone, and of the unsynced changes a legal subset survives, drawn from each
    /// disk's own stream. Mounts stay.
    pub fn power_loss(&self, host: HostId) {
        let mut state = self.state.borrow_mut();
        close_all(&mut state, (self.now)(), |owner| owner.host == host);
        let mut disks: Vec<DiskId> = state.mounts.get(&host).into_iter().flatten().map(|m| m.disk).collect();
        disks.sort_unstable();
        disks.dedup();
        for id in disks {
            // Another host's page cache is its own; the model has one per disk, so a shared disk keeps it.
            let elsewhere = state.mounts.iter().any(|(other, m)| *other != host && m.iter().any(|m| m.disk == id));
            if !elsewhere {
                self.crash(&mut state, id);
            }
        }
    }

    /// Whether a power loss now could undo anything on this disk.
    pub(crate) fn has_unsynced_changes(&self, id: DiskId) -> bool {
        self.with(id, |disk| disk.fs.has_unsynced_changes()).unwrap_or(false)
    }

    /// The power loss of one disk, for all hosts that share it. Their handles on it are gone.
    pub(crate) fn power_loss_of_disk(&self, id: DiskId) {
        let mut state = self.state.borrow_mut();
        close_all(&mut state, (self.now)(), |owner| owner.disk == id);
        self.crash(&mut state, id);
    }

    fn crash(&self, state: &mut State, id: DiskId) {
        self.note_crash(state, id, |disk| {
            if let Some(count) = disk.crash_to((self.now)(), self.crash_state.get()) {
                self.crash_states.update(|most| most.max(count));
            }
        });
    }

    /// The power losses within `act` leave the state with this number, if there is one, and no drawn state.
    #[doc(hidden)]
    pub fn with_crash_state(&self, number: Option<u8>, act: impl FnOnce()) {
        self.crash_state.set(number);
        act();
        self.crash_state.set(None);
    }

    /// The most states that such a power loss could choose from.
    #[doc(hidden)]
    pub fn crash_states(&self) -> u8 {
        self.crash_states.get()
    }

    /// Tells `listener` of every read from now on, since the trace has no line for a read.
    pub(crate) fn tell_reads(&self, listener: ReadListener) {
        self.read_listener.replace(Some(listener));
    }

    /// The process is gone: its handles close; what it wrote stays in the page cache.
    pub fn process_died(&self, process: ProcessId) {
        close_all(&mut self.state.borrow_mut(), (self.now)(), |owner| owner.process == Some(process));
    }

    /// Turns a fault on.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn inject(&self, disk: DiskId, fault: DiskFault) -> Result<FaultId, DiskError> {
        let id = FaultId(self.fault_ids.get());
        let caller = super::fault::Caller { process: self.process.clone(), now: self.now.clone() };
        self.with(disk, |d| d.faults.inject(id, fault, d.fs.used(), caller))?;
        self.fault_ids.set(id.0 + 1);
        Ok(id)
    }

    /// Turns a fault off; its count stays readable. Whom it kept waiting goes on.
    pub fn clear(&self, fault: FaultId) {
        self.clear_faults(Some(fault));
    }

    /// Turns all faults of all disks off.
    pub fn clear_all(&self) {
        self.clear_faults(None);
    }

    /// Makes every disk that is slower as fast as this.
    #[doc(hidden)]
    pub fn limit_latency(&self, read: Duration, sync: Duration) {
        self.state.borrow_mut().disks.iter_mut().for_each(|disk| disk.device.limit_latency(read, sync));
    }

    fn clear_faults(&self, which: Option<FaultId>) {
        let mut state = self.state.borrow_mut();
        for disk in &mut state.disks {
            disk.write_back((self.now)());
            disk.faults.clear(which);
            disk.faults.take_over(disk.waiting.len() as u64);
        }
        let answer = state.disks.iter_mut().filter(|disk| !disk.faults.stalled());
        let waiting: Vec<Waker> = answer.flat_map(|disk| std::mem::take(&mut disk.waiting)).collect();
        drop(state);
        waiting.into_iter().for_each(Waker::wake);
    }

    /// How often a fault acted; 0 for one that was never injected.
    pub fn hits(&self, fault: FaultId) -> u64 {
        self.state.borrow().disks.iter().find_map(|disk| disk.faults.hits(fault)).unwrap_or(0)
    }

    /// How many syncs of a disk have failed.
    #[doc(hidden)]
    pub fn failed_syncs(&self, disk: DiskId) -> u64 {
        self.state.borrow_mut().disk(disk).map_or(0, |disk| disk.faults.failed_syncs())
    }

    /// When a fault last changed a call of this process.
    pub(crate) fn last_hit(&self, fault: FaultId, process: ProcessId) -> Option<SimTime> {
        self.state.borrow().disks.iter().find_map(|disk| disk.faults.last_hit(fault, process))
    }

    /// Drops from the page cache what failed syncs have left there.
    pub(crate) fn evict_lost(&self, disk: DiskId) {
        self.state.borrow_mut().disk(disk).into_iter().for_each(|disk| disk.fs.evict_lost());
    }

    /// Flips the bits of `mask` in one byte of a file, on the platter and in the cache. The path is the disk's own.
    ///
    /// # Errors
    /// `NotFound`; `InvalidInput` past the end of the file or for an empty mask.
    pub fn rot(&self, disk: DiskId, path: &str, offset: u64, mask: u8) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        let fs = &mut state.disk(disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs;
        let inode = fs.lookup(path)?;
        let offset = usize::try_from(offset).map_err(|_| errno::error(errno::EINVAL))?;
        if mask == 0 || offset >= fs.file(inode)?.len() {
            return Err(errno::error(errno::EINVAL));
        }
        fs.file_mut(inode)?.rot(offset, mask);
        Ok(())
    }

    /// A name vanishes, from the platter too: a damaged directory. The path is the disk's own.
    ///
    /// # Errors
    /// `NotFound`.
    pub fn lose_entry(&self, disk: DiskId, path: &str) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        state.disk(disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs.lose_entry(path)
    }

    /// A crash-consistent image, as a volume snapshot takes it: what a power loss now would leave.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn snapshot(&self, disk: DiskId) -> Result<DiskImage, DiskError> {
        self.with(disk, |d| {
            d.has_used_posix |= d.fs.is_open_to_posix_losses();

            let mut image = d.fs.clone();
            image.crash(&mut ByStream::new(&mut d.crash_chance, d.flusher.flushed, d.fs.seq()));
            DiskImage(image)
        })
    }

    /// As [`Self::snapshot`], but the rest of the run is the same as without this call.
    pub(crate) fn unnoticed_snapshot(&self, disk: DiskId) -> Result<DiskImage, DiskError> {
        self.with(disk, |d| {
            let mut image = d.fs.clone();
            image.crash(&mut ByStream::new(&mut d.crash_chance.clone(), d.flusher.flushed, d.fs.seq()));
            DiskImage(image)
        })
    }

    /// Rolls the disk back to an image. Handles on it are gone.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn restore(&self, disk: DiskId, image: &DiskImage) -> Result<(), DiskError> {
        self.with(disk, |d| d.replace(image.0.clone(), (self.now)()))?;
        close_all(&mut self.state.borrow_mut(), (self.now)(), |owner| owner.disk == disk);
        Ok(())
    }

    /// Empties the disk. Handles on it are gone.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn wipe(&self, disk: DiskId) -> Result<(), DiskError> {
        self.with(disk, |d| d.replace(FileSystem::new(d.config.capacity), (self.now)()))?;
        close_all(&mut self.state.borrow_mut(), (self.now)(), |owner| owner.disk == disk);
        Ok(())
    }

    /// Changes the size, as a volume expansion does. Never below what is used.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn resize(&self, disk: DiskId, capacity: u64) -> Result<(), DiskError> {
        self.with(disk, |d| {
            d.config.capacity = capacity.max(d.fs.used());
            d.fs.resize(d.config.capacity);
        })
    }

    /// A copy of the file system with its unsynced changes; [`CrashStates`] walks what a power loss may leave of it.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn file_system(&self, disk: DiskId) -> Result<FileSystem, DiskError> {
        self.with(disk, |d| d.fs.clone())
    }

    /// Looks at the file system, unsynced changes included, without a copy. `look` must not call back.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn look<T>(&self, disk: DiskId, look: impl FnOnce(&FileSystem) -> T) -> Result<T, DiskError> {
        self.with(disk, |d| look(&d.fs))
    }

    /// Replaces the content by a file system, one of [`CrashStates`] for example. Handles on it are gone.
    ///
    /// # Errors
    /// `NoDisk`.
    pub fn put_file_system(&self, disk: DiskId, fs: FileSystem) -> Result<(), DiskError> {
        self.restore(disk, &DiskImage(fs))
    }
}

impl FileSystem {
    /// All states that a power loss may leave, at most `limit`.
    pub fn crash_states(&self, limit: usize) -> CrashStates<'_> {
        CrashStates::new(self, limit)
    }
}

/// Closes handles and forgets syncs.
fn close_all(state: &mut State, now: SimTime, gone: impl Fn(&super::files::Owner) -> bool) {
    for (disk, inode) in state.tables.close_all(gone) {
        if let Some(disk) = state.disk(disk) {
            disk.write_back(now);
            disk.fs.closed(inode);
        }
    }
}
