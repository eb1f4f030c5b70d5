//! What a power loss has done to each file, for the reports. Nothing in a run depends on it.

use std::collections::BTreeMap;
use std::fmt;

use super::SECTOR;
use super::disks::{DiskId, Disks, Mount, State};
use super::drive::Disk;
use super::file::FileData;
use super::fs::{FileSystem, Inode};
use crate::base::{HostId, SimTime};
use crate::rt::fs::unix::Type;

/// Of one power loss, so many files are noted.
const NOTED: usize = 500;
/// A sentence names so many files.
const NAMED: usize = 4;

/// A file whose unsynced changes a power loss has undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undone {
    /// When the power went.
    pub at: SimTime,
    /// A host that had the disk.
    pub host: HostId,
    /// The file's path on that host.
    pub path: String,
    effect: Effect,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Vanished,
    Reappeared,
    /// A rename over it is undone.
    Replaced,
    Resized {
        before: u64,
        after: u64,
    },
    OlderBytes,
}

impl fmt::Display for Undone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = &self.path;
        match self.effect {
            Effect::Vanished => write!(f, "{path} is gone, since its directory was not synced"),
            Effect::Reappeared => write!(f, "the removed file {path} is back"),
            Effect::Replaced => write!(f, "{path} is the file that had this name before"),
            Effect::Resized { before, after } => write!(f, "{path} went from {before} to {after} bytes"),
            Effect::OlderBytes => write!(f, "{path} has zeros or older bytes in place of some new ones"),
        }
    }
}

impl Undone {
    /// Whether the path no longer leads to the file, so that even its synced bytes are gone.
    pub const fn has_lost_name(&self) -> bool {
        matches!(self.effect, Effect::Vanished | Effect::Replaced)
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
    inode: u64,
    len: u64,
    /// None if all of its bytes were durable.
    checksum: Option<u32>,
}

/// A hole and written zeros give the same checksum, since a crash may turn one into the other.
fn checksum(file: &FileData) -> u32 {
    let mut sum = 0;
    for (start, bytes) in file.content().pieces(0..file.len()) {
        for (offset, sector) in (start..).step_by(SECTOR).zip(bytes.chunks(SECTOR)) {
            if *sector == [0; SECTOR][..sector.len()] {
                continue;
            }
            let end = sector.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
            sum = crc32c::crc32c_append(sum, &offset.to_le_bytes());
            sum = crc32c::crc32c_append(sum, &sector[..end]);
        }
    }
    sum
}

fn files_before(fs: &FileSystem) -> BTreeMap<String, Before> {
    let mut files = BTreeMap::new();
    for (path, status) in fs.statuses("") {
        if let Ok(file) = fs.file(status.inode as Inode) {
            let checksum = (!file.is_durable()).then(|| checksum(file));
            files.insert(path, Before { inode: status.inode, len: status.len, checksum });
        }
    }
    files
}

fn effects(mut before: BTreeMap<String, Before>, fs: &FileSystem) -> Vec<(String, Effect)> {
    let mut effects = Vec::new();

    for (path, status) in fs.statuses("").into_iter().filter(|(_, status)| status.kind == Type::File) {
        let has_other_bytes = |sum| fs.file(status.inode as Inode).is_ok_and(|file| checksum(file) != sum);
        let effect = match before.remove(&path) {
            None => Effect::Reappeared,
            Some(old) if old.inode != status.inode => Effect::Replaced,
            Some(old) if old.len != status.len => Effect::Resized { before: old.len, after: status.len },
            Some(old) if old.checksum.is_some_and(has_other_bytes) => Effect::OlderBytes,
            Some(_) => continue,
        };
        effects.push((path, effect));
    }

    effects.extend(before.into_keys().map(|path| (path, Effect::Vanished)));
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
            for (within, effect) in &effects {
                let path = mounts.iter().filter(|mount| mount.disk == id).find_map(|mount| mount.path_of(within));
                undone.extend(path.map(|path| Undone { at, host: *host, path, effect: *effect }));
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
            ("/appended", Effect::Resized { before: 9003, after: 3 }),
            ("/overwritten", Effect::OlderBytes),
            ("/removed", Effect::Reappeared),
            ("/replaced", Effect::Replaced),
            ("/created", Effect::Vanished),
        ];
        assert_eq!(effects(files_before(&fs), &unlucky), expected.map(|(path, effect)| (path.to_owned(), effect)));
    }
}
