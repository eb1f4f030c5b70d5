//! What programs and power losses have done to each file, for the reports. Nothing in a run depends on it.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::rc::Rc;

use super::SECTOR;
use super::content::Content;
use super::disks::{DiskId, Disks, Mount, State};
use super::drive::Disk;
use super::fs::{FileSystem, Inode};
use super::status::FileId;
use crate::base::{HostId, SimTime};

/// Of one power loss, so many files are noted.
const NOTED: usize = 500;
/// A sentence names so many files.
const NAMED: usize = 4;

/// What a program has done to a file.
pub(crate) enum FileCall {
    /// With the path by which the file was opened.
    Write(Rc<str>, Range<usize>),
    /// It has succeeded.
    Sync,
}

pub(crate) type FileListener = Box<dyn Fn(SimTime, HostId, FileId, FileCall)>;

/// A file whose unsynced changes a power loss has undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undone {
    /// When the power went.
    pub at: SimTime,
    /// A host that had the disk.
    pub host: HostId,
    /// The file's path on that host.
    pub path: String,
    /// The file that had this path before the power loss, or else the one that has it now.
    pub file: FileId,
    effect: Effect,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Effect {
    Vanished,
    Reappeared,
    /// A rename over it is undone.
    Replaced,
    /// Its length has changed, or the `damaged` bytes within that length have.
    Changed {
        before: usize,
        after: usize,
        damaged: Vec<Range<usize>>,
    },
}

impl fmt::Display for Undone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = &self.path;
        let (before, after, damaged) = match &self.effect {
            Effect::Vanished => return write!(f, "{path} is gone, since its directory was not synced"),
            Effect::Reappeared => return write!(f, "the old name {path} is back"),
            Effect::Replaced => return write!(f, "{path} is the file that had this name before"),
            Effect::Changed { before, after, damaged } => (before, after, damaged.first()),
        };

        f.write_str(path)?;
        if before != after {
            write!(f, " went from {before} to {after} bytes{}", if damaged.is_some() { ", and" } else { "" })?;
        }
        damaged.map_or(Ok(()), |first| write!(f, " has zeros or older bytes at offset {}", first.start))
    }
}

impl Undone {
    /// Whether any of these bytes of the file are no longer at its path.
    pub(crate) fn has_lost(&self, bytes: &Range<usize>) -> bool {
        let overlaps = |lost: &Range<usize>| lost.start < bytes.end && bytes.start < lost.end;
        match &self.effect {
            Effect::Vanished | Effect::Replaced => true,
            Effect::Reappeared => false,
            Effect::Changed { after, damaged, .. } => bytes.end > *after || damaged.iter().any(overlaps),
        }
    }

    /// One sentence about the files of one power loss on the host `name`. The first files are named.
    pub fn sentence(name: &str, files: &[&Self]) -> Option<String> {
        let at = files.first()?.at;
        let named = Vec::from_iter(files.iter().take(NAMED).map(ToString::to_string)).join("; ");
        let more = if files.len() > NAMED { format!("; and {} more", files.len() - NAMED) } else { String::new() };

        Some(format!("the power loss of `{name}` at {at:.6} undid unsynced changes: {named}{more}"))
    }
}

/// A file before the power loss.
struct Before {
    inode: Inode,
    len: usize,
    /// None if all of its bytes were durable.
    content: Option<Content>,
}

/// For each sector with other bytes now: the range from the first of those to the last.
fn damaged_bytes(before: &Content, after: &Content) -> Vec<Range<usize>> {
    let mut damaged = Vec::new();
    let mut buffer = [0; SECTOR];

    for (start, bytes) in before.pieces(0..after.len()) {
        for (offset, old) in (start..).step_by(SECTOR).zip(bytes.chunks(SECTOR)) {
            let new = &mut buffer[..old.len()];
            after.read(offset, new);
            if old == new {
                continue;
            }

            let differs = |(one, other): (&u8, &u8)| one != other;
            let first = old.iter().zip(&*new).position(differs).unwrap_or_default();
            let last = old.iter().zip(&*new).rposition(differs).unwrap_or_default();
            damaged.push(offset + first..offset + last + 1);
        }
    }
    damaged
}

fn files_before(fs: &FileSystem) -> BTreeMap<String, Before> {
    let mut files = BTreeMap::new();
    for (path, status) in fs.statuses("") {
        let inode = status.inode as Inode;
        if let Ok(file) = fs.file(inode) {
            let content = (!file.is_durable()).then(|| file.content().clone());
            files.insert(path, Before { inode, len: file.len(), content });
        }
    }
    files
}

fn effects(mut before: BTreeMap<String, Before>, fs: &FileSystem) -> Vec<(String, Inode, Effect)> {
    let mut effects = Vec::new();

    for (path, status) in fs.statuses("") {
        let inode = status.inode as Inode;
        let Ok(file) = fs.file(inode) else { continue };

        match before.remove(&path) {
            None => effects.push((path, inode, Effect::Reappeared)),
            Some(old) if old.inode != inode => effects.push((path, old.inode, Effect::Replaced)),
            Some(old) => {
                let damaged = old.content.map(|old| damaged_bytes(&old, file.content())).unwrap_or_default();
                if old.len != file.len() || !damaged.is_empty() {
                    effects.push((path, inode, Effect::Changed { before: old.len, after: file.len(), damaged }));
                }
            }
        }
    }

    effects.extend(before.into_iter().map(|(path, old)| (path, old.inode, Effect::Vanished)));
    effects.truncate(NOTED);
    effects
}

impl Mount {
    /// The host's path of a path within the disk; none if this mount does not show it.
    fn path_of(&self, within: &str) -> Option<String> {
        let rest = within.strip_prefix(&self.directory).filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
        Some(format!("{}{rest}", self.at.trim_end_matches('/')))
    }
}

impl Disks {
    /// Tells `listener` of every write and sync from now on. The trace has neither their offsets nor their inodes.
    pub(crate) fn listen_to_files(&self, listener: FileListener) {
        self.file_listener.replace(Some(listener));
    }

    pub(super) fn note_call(&self, host: HostId, file: FileId, call: FileCall) {
        if let Some(listener) = &*self.file_listener.borrow() {
            listener((self.now)(), host, file, call);
        }
    }

    /// Lets `crash` take the power of a disk, and notes what that has undone.
    pub(super) fn note_crash(&self, state: &mut State, id: DiskId, crash: impl FnOnce(&mut Disk)) {
        let at = (self.now)();
        let Some(disk) = state.disk(id) else { return };

        disk.write_back(at);
        let may_lose = !disk.config.volatile && disk.fs.has_unsynced_changes();
        let before = may_lose.then(|| files_before(&disk.fs));
        crash(disk);

        let Some(before) = before else { return };
        let effects = effects(before, &disk.fs);

        let mut undone = self.undone.borrow_mut();
        for (host, mounts) in &state.mounts {
            for (within, inode, effect) in &effects {
                let file = FileId { disk: id, inode: *inode };
                let path = mounts.iter().filter(|mount| mount.disk == id).find_map(|mount| mount.path_of(within));
                undone.extend(path.map(|path| Undone { at, host: *host, path, file, effect: effect.clone() }));
            }
        }
    }

    /// The files that power losses have changed, in a list for each power loss and host, the earliest first.
    pub fn undone(&self) -> Vec<Vec<Undone>> {
        let mut all = self.undone.borrow().clone();
        all.sort_by_key(|file| (file.at, file.host));
        all.chunk_by(|one, other| (one.at, one.host) == (other.at, other.host)).map(<[Undone]>::to_vec).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::crash::{Newest, Oldest};
    use super::*;

    fn write(fs: &mut FileSystem, path: &str, offset: u64, bytes: &[u8]) {
        let inode = fs.open(path, true, false).unwrap();
        fs.write_at(inode, offset, bytes, u64::MAX).unwrap();
    }

    #[test]
    fn each_file_that_a_crash_changes_is_noted_and_no_other() {
        let mut fs = FileSystem::new(1 << 20);
        for path in ["/appended", "/overwritten", "/removed", "/replaced", "/untouched"] {
            write(&mut fs, path, 0, b"old");
        }
        fs.sync_all();

        write(&mut fs, "/appended", 9000, b"new");
        write(&mut fs, "/overwritten", 0, b"new");
        write(&mut fs, "/created", 0, b"new");
        write(&mut fs, "/next", 0, b"new");
        fs.rename("/next", "/replaced").unwrap();
        fs.remove_file("/removed").unwrap();

        let mut lucky = fs.clone();
        lucky.crash(&mut Newest);
        assert_eq!(effects(files_before(&fs), &lucky), []);

        let mut unlucky = fs.clone();
        unlucky.crash(&mut Oldest);
        let expected = [
            ("/appended", Effect::Changed { before: 9003, after: 3, damaged: Vec::new() }),
            ("/overwritten", Effect::Changed { before: 3, after: 3, damaged: Vec::from_iter(Some(0..3)) }),
            ("/removed", Effect::Reappeared),
            ("/replaced", Effect::Replaced),
            ("/created", Effect::Vanished),
        ];
        let found = effects(files_before(&fs), &unlucky);
        assert_eq!(Vec::from_iter(found.iter().map(|(path, _, effect)| (&**path, effect.clone()))), expected);
    }

    #[test]
    fn only_the_bytes_that_a_crash_has_changed_are_lost() {
        let effect = Effect::Changed { before: 100, after: 50, damaged: Vec::from_iter(Some(20..30)) };
        let file = FileId { disk: DiskId(0), inode: 1 };
        let undone = Undone { at: SimTime::ZERO, host: HostId(0), path: "/log".into(), file, effect };

        assert_eq!([0..20, 19..21, 30..50, 49..51].map(|bytes| undone.has_lost(&bytes)), [false, true, false, true]);
        assert_eq!(undone.to_string(), "/log went from 100 to 50 bytes, and has zeros or older bytes at offset 20");
    }
}
