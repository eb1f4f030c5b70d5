//! What the kernel of guests needs besides `rt`'s file calls: inodes, links, modes and times.

use std::io;
use std::time::Duration;

use super::disks::{DiskId, Disks};
use super::fs::Inode;
use crate::base::HostId;
use crate::rt::backend::{FileKey, FileKind, Timed};
use crate::rt::errno;

/// Names a file or a directory, whatever its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId {
    /// Its disk.
    pub disk: DiskId,
    /// Its number there.
    pub inode: usize,
}

/// What an inode holds besides its data. Times are since the Unix epoch.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Attributes {
    /// `st_mode`, with the type of file.
    pub mode: u32,
    /// `st_uid` and `st_gid`.
    pub owner: [u32; 2],
    /// `st_atime`.
    pub accessed: Duration,
    /// `st_mtime`.
    pub modified: Duration,
    /// `st_ctime`.
    pub changed: Duration,
    /// When it was made.
    pub created: Duration,
}

/// What `lstat` tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// Which it is.
    pub id: FileId,
    /// A symbolic link and a socket are files.
    pub kind: FileKind,
    /// Length in bytes.
    pub len: u64,
    /// How many names it has.
    pub links: u32,
    /// None until a guest sets them.
    pub attributes: Option<Attributes>,
}

#[doc(hidden)]
impl Disks {
    /// What is at `path`. This takes no time, even on a stalled disk.
    pub fn find(&self, host: HostId, path: &str) -> io::Result<FileId> {
        let mut state = self.state.borrow_mut();
        let (disk, within) = state.resolve(host, path)?;
        Ok(FileId { disk, inode: state.disk(disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs.lookup(&within)? })
    }

    /// Which file is open.
    pub fn id_of(&self, file: FileKey) -> io::Result<FileId> {
        self.inode_of(file).map(|(disk, inode)| FileId { disk, inode })
    }

    /// `lstat`.
    pub fn status(&self, id: FileId) -> io::Result<Status> {
        let mut state = self.state.borrow_mut();
        let fs = &mut state.disk(id.disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs;
        let (kind, len) = fs.file(id.inode).map_or((FileKind::Dir, 0), |file| (FileKind::File, file.len() as u64));
        let (links, attributes) = fs.attributes(id.inode)?;
        Ok(Status { id, kind, len, links, attributes: attributes.as_deref().copied() })
    }

    /// Replaces the attributes.
    pub fn set_attributes(&self, id: FileId, attributes: Attributes) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        let fs = &mut state.disk(id.disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs;
        **fs.attributes(id.inode)?.1.get_or_insert_default() = attributes;
        Ok(())
    }

    /// Looks at a file's content in the page cache. `look` must not call back.
    pub fn content<T>(&self, id: FileId, look: impl FnOnce(&[u8]) -> T) -> io::Result<T> {
        let mut state = self.state.borrow_mut();
        Ok(look(state.disk(id.disk).ok_or_else(|| errno::error(errno::ENODEV))?.fs.file(id.inode)?.bytes()))
    }

    /// Gives a file another name.
    pub fn link(&self, host: HostId, file: FileId, path: &str) -> Timed<()> {
        let same_disk = self.state.borrow().resolve(host, path).is_ok_and(|(disk, _)| disk == file.disk);
        self.change((host, path), ("link", &[path]), |disk, within| {
            if same_disk { disk.fs.link(file.inode, within) } else { Err(errno::error(errno::EXDEV)) }
        })
    }

    /// Makes a file whose content is as durable as its name: a symbolic link, or a socket.
    pub fn create_node(&self, host: HostId, path: &str, attributes: Attributes, content: &[u8]) -> Timed<()> {
        self.change((host, path), ("make", &[path]), |disk, within| {
            let inode: Inode = disk.fs.open(within, true, true)?;
            *disk.fs.attributes(inode)?.1 = Some(Box::new(attributes));
            disk.fs.write_at(inode, 0, content, u64::MAX)?;
            disk.fs.file_mut(inode)?.persist(u64::MAX);
            Ok(())
        })
    }
}
