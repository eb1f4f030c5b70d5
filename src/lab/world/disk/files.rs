//! The disks as processes see them: open files, syncs under way, and the file calls of `rt`.
//!
//! Rule: a call acts at once and tells how long the device takes; a sync fixes what it covers when it begins, and makes
//! it durable when it ends. Whom a stall keeps waiting goes on when it ends, not at a time told before. A key of a closed
//! file names nothing: keys carry a generation.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::disks::{DiskId, Disks, State};
use super::drive::Disk;
use super::fault::Pages;
use super::fs::{FileSystem, Inode, Scope};
use super::status::FileId;
use super::store_calls::NEXT_TURN;
use super::undone::FileCall;
use crate::base::{HostId, ProcessId};
use crate::rt::backend::{DiskSpace, FileKey, FileKind, Files, Metadata, OpenFlags, Stalled, SyncKey, Timed, tell};
use crate::rt::errno;
use crate::rt::fs::unix::{Rename, Status};
use crate::trace::Kind;
use crate::world::store_log::Author;

/// Whose handle it is.
pub(super) struct Owner {
    pub(super) host: HostId,
    pub(super) process: Option<ProcessId>,
    pub(super) disk: DiskId,
}

struct Handle {
    owner: Owner,
    inode: Inode,
    flags: OpenFlags,
    path: Rc<str>,
    /// A writeback of the file has failed since this handle's last sync. Linux reports that to each open description, once.
    owes_error: Cell<bool>,
}

struct Sync {
    disk: DiskId,
    process: Option<ProcessId>,
    host: HostId,
    inode: Inode,
    scope: Scope,
    /// The handle that reports the result.
    through: Option<FileKey>,
    seq: u64,
    path: Rc<str>,
}

/// A table of things named by slot and generation.
struct Slab<T> {
    slots: Vec<(u32, Option<T>)>,
    free: Vec<u32>,
}

impl<T> Default for Slab<T> {
    fn default() -> Self {
        Self { slots: Vec::new(), free: Vec::new() }
    }
}

impl<T> Slab<T> {
    fn add(&mut self, value: T) -> u64 {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push((0, None));
            (self.slots.len() - 1) as u32
        });
        let (generation, place) = &mut self.slots[slot as usize];
        *generation = generation.wrapping_add(1);
        *place = Some(value);
        u64::from(*generation) << 32 | u64::from(slot)
    }

    fn get(&self, key: u64) -> Option<&T> {
        let (generation, value) = self.slots.get(key as u32 as usize)?;
        value.as_ref().filter(|_| u64::from(*generation) == key >> 32)
    }

    fn get_mut(&mut self, key: u64) -> Option<&mut T> {
        self.get(key)?;
        self.slots[key as u32 as usize].1.as_mut()
    }

    fn take(&mut self, key: u64) -> Option<T> {
        self.get(key)?;
        self.free.push(key as u32);
        self.slots[key as u32 as usize].1.take()
    }

    fn take_all(&mut self, mut which: impl FnMut(&T) -> bool) -> Vec<T> {
        let keys = self.slots.iter().enumerate().filter(|(_, (_, value))| value.as_ref().is_some_and(&mut which));
        let keys: Vec<u64> = keys.map(|(slot, (generation, _))| u64::from(*generation) << 32 | slot as u64).collect();
        keys.into_iter().filter_map(|key| self.take(key)).collect()
    }
}

/// Open files and syncs under way.
#[derive(Default)]
pub(super) struct Tables {
    handles: Slab<Handle>,
    syncs: Slab<Sync>,
}

impl Tables {
    fn note_failed_writeback(&self, file: FileId) {
        for handle in self.handles.slots.iter().filter_map(|(_, handle)| handle.as_ref()) {
            if handle.owner.disk == file.disk && handle.inode == file.inode {
                handle.owes_error.set(true);
            }
        }
    }

    /// The handle stays open when the process that has opened it ends.
    pub(super) fn disown(&mut self, file: FileKey) {
        if let Some(handle) = self.handles.get_mut(file.0) {
            handle.owner.process = None;
        }
    }

    /// Forgets what belongs to the owners that are `gone`; gives the files whose handle closed.
    pub(super) fn close_all(&mut self, gone: impl Fn(&Owner) -> bool) -> Vec<(DiskId, Inode)> {
        self.syncs.take_all(|sync| gone(&Owner { host: sync.host, process: sync.process, disk: sync.disk }));
        let closed = self.handles.take_all(|handle| gone(&handle.owner));
        closed.into_iter().map(|handle| (handle.owner.disk, handle.inode)).collect()
    }
}

/// What a call on an open file works on.
struct Target<'a> {
    disk: &'a mut Disk,
    handle: &'a Handle,
}

fn target(state: &mut State, file: FileKey) -> io::Result<Target<'_>> {
    let handle = state.tables.handles.get(file.0).ok_or_else(|| errno::error(errno::EBADF))?;
    let disk = state.disks.get_mut(handle.owner.disk.0 as usize).ok_or_else(|| errno::error(errno::ENODEV))?;
    Ok(Target { disk, handle })
}

impl Disks {
    fn on_file<T>(&self, file: FileKey, call: impl FnOnce(&mut Target<'_>) -> io::Result<T>) -> Timed<T> {
        let mut state = self.state.borrow_mut();
        match target(&mut state, file) {
            Ok(mut target) => {
                let stalled = stall(target.handle.owner.disk, target.disk);
                let result = call(&mut target);
                let Target { disk, handle } = target;
                let stalled = stalled.or_else(|| self.after_call(disk, handle.owner.host, &handle.path));
                Timed { result, takes: Duration::ZERO, stalled }
            }
            Err(error) => refused(error),
        }
    }

    fn on_path<T>(&self, host: HostId, path: &str, call: impl FnOnce(&mut Disk, &str) -> io::Result<T>) -> Timed<T> {
        let mut state = self.state.borrow_mut();
        let found = state.resolve(host, path);
        match found.map(|(id, within)| (id, state.disk(id), within)) {
            Ok((id, Some(disk), within)) => {
                let stalled = stall(id, disk);
                let result = call(disk, &within);
                let stalled = stalled.or_else(|| self.after_call(disk, host, path));
                Timed { result, takes: Duration::ZERO, stalled }
            }
            Ok((_, None, _)) => refused(errno::error(errno::ENODEV)),
            Err(error) => refused(error),
        }
    }

    fn announce_write(&self, file: FileKey) {
        let opened = self.state.borrow().tables.handles.get(file.0).map(|own| (own.owner.host, own.path.clone()));
        if let Some((host, path)) = opened {
            self.announce_change(host, "write", &[&path]);
        }
    }

    /// The path by which a file was opened.
    #[doc(hidden)]
    pub fn opened_as(&self, file: FileKey) -> Option<Rc<str>> {
        self.state.borrow().tables.handles.get(file.0).map(|handle| handle.path.clone())
    }

    /// The disk and the inode of an open file.
    pub(super) fn inode_of(&self, file: FileKey) -> io::Result<(DiskId, Inode)> {
        target(&mut self.state.borrow_mut(), file).map(|Target { handle, .. }| (handle.owner.disk, handle.inode))
    }

    /// A change of names at `path`, told as `what` of `which`.
    pub(super) fn change(
        &self,
        (host, path): (HostId, &str),
        (what, which): (&'static str, &[&str]),
        call: impl FnOnce(&mut Disk, &str) -> io::Result<()>,
    ) -> Timed<()> {
        self.announce_change(host, what, which);
        let now = (self.now)();
        self.on_path(host, path, |disk, within| {
            disk.write_back(now);
            writable(disk, path)?;
            call(disk, within)?;
            disk.note(now, within, Author::Process, Some(host));
            told(what, &which.join(" to ").into(), 0);
            Ok(())
        })
    }

    /// One of the kinds of rename, which all need both names on one disk.
    fn rename_by(
        &self,
        host: HostId,
        from: &str,
        to: &str,
        rename: fn(&mut FileSystem, &str, &str) -> io::Result<()>,
    ) -> Timed<()> {
        let target = self.state.borrow().resolve(host, to).map(|(id, within)| (id, within.into_owned()));
        let source = self.state.borrow().resolve(host, from).map(|(id, _)| id);
        self.change((host, from), ("rename", &[from, to]), |disk, within| {
            let (id, to) = target?;
            if id != source? {
                return Err(errno::error(errno::EXDEV));
            }
            rename(&mut disk.fs, within, &to)?;
            disk.note((self.now)(), &to, Author::Process, Some(host));
            Ok(())
        })
    }

    /// A change of an inode's metadata. `path` names it to faults and in the trace.
    pub(super) fn change_inode(
        &self,
        file: FileId,
        path: &str,
        call: impl FnOnce(&mut FileSystem) -> io::Result<()>,
    ) -> Timed<()> {
        let mut state = self.state.borrow_mut();
        let Some(disk) = state.disk(file.disk) else { return refused(errno::error(errno::ENODEV)) };
        disk.write_back((self.now)());

        let stalled = stall(file.disk, disk);
        let result = writable(disk, path).and_then(|()| call(&mut disk.fs));
        if result.is_ok() {
            told("attribute", &path.into(), 0);
        }
        Timed { result, takes: Duration::ZERO, stalled }
    }

    fn open_now(&self, host: HostId, path: &str, flags: OpenFlags) -> io::Result<(DiskId, Inode)> {
        let mut state = self.state.borrow_mut();
        let (id, within) = state.resolve(host, path)?;
        let within = &*within;
        let disk = state.disk(id).ok_or_else(|| errno::error(errno::ENODEV))?;
        let write = flags.write || flags.append;
        if (flags.create || flags.create_new || flags.truncate) && !write {
            return Err(errno::error(errno::EINVAL));
        }
        if write {
            disk.write_back((self.now)());
        }
        let exists = disk.fs.lookup(within).is_ok();
        if (flags.create || flags.create_new) && !exists || flags.truncate {
            writable(disk, path)?;
        }
        let inode = disk.fs.open(within, flags.create, flags.create_new)?;
        if flags.truncate && exists {
            disk.fs.set_len(inode, 0)?;
        }
        if flags.create || flags.create_new {
            disk.note((self.now)(), within, Author::Process, Some(host));
        }
        Ok((id, inode))
    }

    /// Opens a file that has been found. `path` names it to faults and in the trace.
    pub(super) fn add_handle(&self, host: HostId, file: FileId, flags: OpenFlags, path: &str) -> io::Result<FileKey> {
        let mut state = self.state.borrow_mut();
        let fs = &mut state.disk(file.disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs;
        let owes_error = Cell::new(fs.file(file.inode)?.has_unseen_error);
        fs.opened(file.inode);

        let owner = Owner { host, process: (self.process)(), disk: file.disk };
        Ok(FileKey(state.tables.handles.add(Handle { owner, inode: file.inode, flags, path: path.into(), owes_error })))
    }

    /// A change of an open file's length or blocks. `call` gets the bytes that faults leave free.
    pub(super) fn reshape(
        &self,
        file: FileKey,
        call: impl FnOnce(&mut FileSystem, Inode, u64) -> io::Result<()>,
    ) -> Timed<()> {
        self.on_file(file, |Target { disk, handle }| {
            if !(handle.flags.write || handle.flags.append) {
                return Err(errno::error(errno::EBADF));
            }
            disk.write_back((self.now)());
            writable(disk, &handle.path)?;

            let free = disk.faults.free(disk.fs.used());
            let result = call(&mut disk.fs, handle.inode, free);
            match &result {
                Ok(()) => told("cut", &handle.path, 0),
                Err(error) if error.kind() == io::ErrorKind::StorageFull => disk.faults.refused(),
                Err(_) => {}
            }
            result
        })
    }

    /// Whether a write error hits the writeback of a mapped page. No call waits for that, so the next sync reports the error.
    pub(super) fn mapped_write_fails(&self, file: FileKey) -> io::Result<bool> {
        let mut state = self.state.borrow_mut();
        let Target { disk, handle } = target(&mut state, file)?;
        if writable(disk, &handle.path).is_ok() {
            return Ok(false);
        }

        let id = FileId { disk: handle.owner.disk, inode: handle.inode };
        disk.fs.file_mut(id.inode)?.has_unseen_error = true;
        state.tables.note_failed_writeback(id);
        Ok(true)
    }

    /// Without `is_reported`, an error is left for the next sync through any handle.
    pub(super) fn begin_on_file(&self, file: FileKey, scope: Scope, is_reported: bool) -> Timed<SyncKey> {
        let sync = target(&mut self.state.borrow_mut(), file).map(|Target { disk, handle }| Sync {
            disk: handle.owner.disk,
            process: handle.owner.process,
            host: handle.owner.host,
            inode: handle.inode,
            scope,
            through: is_reported.then_some(file),
            seq: disk.fs.seq(),
            path: handle.path.clone(),
        });
        sync.map_or_else(refused, |sync| self.begin(sync))
    }

    fn begin(&self, sync: Sync) -> Timed<SyncKey> {
        let mut state = self.state.borrow_mut();
        let now = (self.now)();
        let Some(disk) = state.disk(sync.disk) else { return refused(errno::error(errno::ENODEV)) };
        let dirty = disk.fs.file_mut(sync.inode).map_or(0, |file| std::mem::take(&mut file.dirty));
        let slow = if disk.faults.none() { 1 } else { disk.faults.slow() };
        let (takes, stalled) = (disk.device.sync(now, dirty, slow), stall(sync.disk, disk));
        Timed { result: Ok(SyncKey(state.tables.syncs.add(sync))), takes, stalled }
    }
}

/// Tells the trace what became of a file.
fn told(what: &'static str, file: &Rc<str>, bytes: usize) {
    tell(|| Kind::Disk { what, file: file.clone(), bytes: bytes as u64 });
}

/// The disk, if a stall keeps a call waiting. What the device had taken before is answered.
fn stall(id: DiskId, disk: &mut Disk) -> Option<Stalled> {
    (!disk.faults.none() && disk.faults.stalls()).then_some(Stalled(id.0))
}

/// A call that no device saw.
fn refused<T>(error: io::Error) -> Timed<T> {
    Timed { result: Err(error), takes: Duration::ZERO, stalled: None }
}

/// Refuses a change that a fault does not let through.
fn writable(disk: &mut Disk, path: &str) -> io::Result<()> {
    if disk.faults.none() {
        return Ok(());
    }
    disk.faults.write_fails(path, &mut disk.chance).map_or(Ok(()), |code| Err(errno::error(code)))
}

/// The device's answer to a sync.
fn end(disk: &mut Disk, sync: &Sync) -> io::Result<()> {
    if !disk.faults.none() {
        if let Some(pages) = disk.faults.sync_fails(&sync.path, &mut disk.chance) {
            if let Ok(file) = disk.fs.file_mut(sync.inode) {
                file.has_unseen_error = true;
            }
            if pages == Pages::Lost {
                disk.fs.lose(sync.inode, &sync.scope, sync.seq);
            }
            return Err(errno::error(errno::EIO));
        }
        if disk.faults.sync_lies(&sync.path, &mut disk.chance) {
            return Ok(());
        }
    }
    disk.fs.sync(sync.inode, &sync.scope, sync.seq);
    disk.fs.flush_device(sync.seq);
    Ok(())
}

impl Files for Disks {
    fn open(&self, host: HostId, path: &str, flags: OpenFlags) -> Timed<FileKey> {
        if flags.create || flags.create_new || flags.truncate {
            self.announce_change(host, "create", &[path]);
        }
        let Timed { takes, stalled, .. } = self.on_path(host, path, |_, _| Ok(()));
        let found = self.open_now(host, path, flags);
        let result = found.and_then(|(disk, inode)| self.add_handle(host, FileId { disk, inode }, flags, path));
        Timed { result, takes, stalled }
    }

    fn read_at(&self, file: FileKey, offset: u64, buf: &mut [u8]) -> Timed<usize> {
        let mut device = Duration::ZERO;
        let timed = self.on_file(file, |Target { disk, handle }| {
            if !handle.flags.read {
                return Err(errno::error(errno::EBADF));
            }
            if let Some(listener) = &*self.read_listener.borrow() {
                listener((self.now)(), handle.owner.host, &handle.path);
            }
            if !disk.faults.none() && disk.faults.read_fails(&handle.path, &mut disk.chance) {
                return Err(errno::error(errno::EIO));
            }
            let content = disk.fs.file_mut(handle.inode)?;
            let n = content.read_at(offset, buf);
            if content.cold > 0 {
                content.cold = content.cold.saturating_sub(n as u64);
                let slow = disk.faults.slow();
                device = disk.device.read((self.now)(), n as u64, slow);
            }
            Ok(n)
        });
        Timed { takes: timed.takes.saturating_add(device), ..timed }
    }

    fn write_at(&self, file: FileKey, offset: u64, data: &[u8]) -> Timed<usize> {
        self.announce_write(file);
        self.on_file(file, |Target { disk, handle }| {
            if !(handle.flags.write || handle.flags.append) {
                return Err(errno::error(errno::EBADF));
            }
            disk.write_back((self.now)());
            writable(disk, &handle.path)?;
            let end = disk.fs.file(handle.inode)?.len() as u64;
            let offset = if handle.flags.append { end } else { offset };
            let free = disk.faults.free(disk.fs.used());
            let result = disk.fs.write_at(handle.inode, offset, data, free);
            if !result.as_ref().is_ok_and(|n| *n == data.len()) {
                disk.faults.refused();
            }
            if let Ok(n) = result {
                told("write", &handle.path, n);
                let written = FileCall::Write(handle.path.clone(), offset as usize..offset as usize + n);
                self.note_call(handle.owner.host, FileId { disk: handle.owner.disk, inode: handle.inode }, written);
            }
            result
        })
    }

    fn set_len(&self, file: FileKey, len: u64) -> Timed<()> {
        self.reshape(file, |fs, inode, _| fs.set_len(inode, len))
    }

    fn file_len(&self, file: FileKey) -> Timed<u64> {
        self.on_file(file, |Target { disk, handle }| Ok(disk.fs.file(handle.inode)?.len() as u64))
    }

    fn sync_begin(&self, file: FileKey, data_only: bool) -> Timed<SyncKey> {
        self.begin_on_file(file, if data_only { Scope::Data } else { Scope::All }, true)
    }

    fn sync_dir_begin(&self, host: HostId, path: &str) -> Timed<SyncKey> {
        let sync = {
            let mut state = self.state.borrow_mut();
            state.resolve(host, path).and_then(|(id, within)| {
                let fs = &mut state.disk(id).ok_or_else(|| errno::error(errno::ENODEV))?.fs;
                let (inode, seq) = (fs.lookup(&within)?, fs.seq());
                Ok(Sync {
                    disk: id,
                    process: (self.process)(),
                    host,
                    inode,
                    scope: Scope::All,
                    through: None,
                    seq,
                    path: path.into(),
                })
            })
        };
        sync.map_or_else(refused, |sync| self.begin(sync))
    }

    fn sync_end(&self, sync: SyncKey) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        // The disk was taken away, or rolled back, while the sync was under way.
        let sync = state.tables.syncs.take(sync.0).ok_or_else(|| errno::error(errno::EIO))?;
        let State { disks, tables, .. } = &mut *state;
        let disk = disks.get_mut(sync.disk.0 as usize).ok_or_else(|| errno::error(errno::ENODEV))?;
        disk.write_back((self.now)());

        let mut ended = end(disk, &sync);
        if ended.is_err() {
            tables.note_failed_writeback(FileId { disk: sync.disk, inode: sync.inode });
        }
        if sync.through.and_then(|file| tables.handles.get(file.0)).is_some_and(|handle| handle.owes_error.take()) {
            disk.fs.file_mut(sync.inode)?.has_unseen_error = false;
            ended = Err(errno::error(errno::EIO));
        }
        told(if ended.is_ok() { "sync" } else { "sync failed" }, &sync.path, 0);
        if ended.is_ok() {
            self.note_call(sync.host, FileId { disk: sync.disk, inode: sync.inode }, FileCall::Sync);
        }
        ended
    }

    fn poll_answers(&self, device: Stalled, cx: &mut Context<'_>) -> Poll<()> {
        if device == NEXT_TURN {
            return self.poll_next_turn(cx);
        }
        let mut state = self.state.borrow_mut();
        let Some(disk) = state.disk(DiskId(device.0)).filter(|disk| disk.faults.stalled()) else {
            return Poll::Ready(());
        };
        if !disk.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
            disk.waiting.push(cx.waker().clone());
        }
        Poll::Pending
    }

    fn close(&self, file: FileKey) {
        let mut state = self.state.borrow_mut();
        if let Some(handle) = state.tables.handles.take(file.0)
            && let Some(disk) = state.disk(handle.owner.disk)
        {
            disk.write_back((self.now)());
            disk.fs.closed(handle.inode);
        }
    }

    fn rename(&self, host: HostId, from: &str, to: &str) -> Timed<()> {
        self.rename_by(host, from, to, FileSystem::rename)
    }

    fn rename_as(&self, host: HostId, from: &str, to: &str, kind: Rename) -> Timed<()> {
        match kind {
            Rename::NoReplace => self.rename_by(host, from, to, FileSystem::rename_to_free_name),
            Rename::Exchange => self.rename_by(host, from, to, FileSystem::exchange),
        }
    }

    fn remove_file(&self, host: HostId, path: &str) -> Timed<()> {
        self.change((host, path), ("remove", &[path]), |disk, within| disk.fs.remove_file(within))
    }

    fn create_dir(&self, host: HostId, path: &str) -> Timed<()> {
        self.change((host, path), ("make", &[path]), |disk, within| disk.fs.create_dir(within))
    }

    fn remove_dir(&self, host: HostId, path: &str) -> Timed<()> {
        self.change((host, path), ("remove", &[path]), |disk, within| disk.fs.remove_dir(within))
    }

    fn read_dir(&self, host: HostId, path: &str) -> Timed<Vec<(String, FileKind)>> {
        self.on_path(host, path, |disk, within| disk.fs.read_dir(within))
    }

    fn metadata(&self, host: HostId, path: &str) -> Timed<Metadata> {
        self.on_path(host, path, |disk, within| disk.fs.metadata(within))
    }

    fn path_status(&self, host: HostId, path: &str) -> Timed<Status> {
        self.on_path(host, path, |disk, within| Ok(disk.fs.status(disk.fs.lookup(within)?)))
    }

    fn file_status(&self, file: FileKey) -> Timed<Status> {
        self.on_file(file, |Target { disk, handle }| Ok(disk.fs.status(handle.inode)))
    }

    fn hard_link(&self, host: HostId, from: &str, to: &str) -> Timed<()> {
        self.find(host, from).map_or_else(refused, |file| self.link(host, file, to))
    }

    fn space(&self, host: HostId, path: &str) -> Timed<DiskSpace> {
        self.on_path(host, path, |disk, within| {
            disk.fs.lookup(within)?;
            let left = disk.fs.capacity().saturating_sub(disk.fs.used());
            Ok(DiskSpace { total: disk.fs.capacity(), available: left.min(disk.faults.free(disk.fs.used())) })
        })
    }
}
