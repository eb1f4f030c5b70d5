//! Open files and directories.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use libc::{O_CREAT, O_DIRECTORY, O_EXCL, O_TRUNC};
use stormglass_lab::rt::backend::tell;
use stormglass_lab::rt::backend::{FileKey, FileKind, Files, OpenFlags, Timed};
use stormglass_lab::trace::Kind;
use stormglass_lab::world::disk::FileId;

use super::path::{Place, is_link, parent};
use super::status::mode_of;
use crate::cpu::{Arg, Ptr};
use crate::kernel::descriptor::{Description, Device, Object};
use crate::kernel::io::Buffers;
use crate::kernel::process::Process;
use crate::kernel::{Errno, INVALID, Kernel, Result, Unsupported, require};

/// The disks keep files in memory, and holes too.
const LARGEST: u64 = 4 << 30;
const TOO_LARGE: crate::kernel::Error = Unsupported("a file of more than 4 GiB");

pub struct File {
    pub(super) kernel: Rc<Kernel>,
    /// Open for reading and writing; the description says what the program may do.
    pub(super) key: FileKey,
    pub id: FileId,
    /// Names this description to the locks.
    pub(super) token: u32,
    pub(super) offset: Cell<u64>,
}

impl Object for File {
    fn available(&self) -> Result {
        Ok(self.len()?.saturating_sub(self.offset.get()) as usize)
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.kernel.locks.release_description(self.id, self.token);
        self.kernel.disks.close(self.key);
    }
}

impl File {
    pub(super) fn len(&self) -> Result<u64> {
        Ok(self.kernel.disks.file_len(self.key).result?)
    }

    fn position(&self, offset: Option<Arg>) -> Result<u64> {
        offset.map_or(Ok(self.offset.get()), |offset| u64::try_from(offset.long()).map_err(|_| INVALID))
    }

    pub async fn read_into(&self, buffers: &Buffers, offset: Option<Arg>) -> Result {
        let (at, mut timed) = (self.position(offset)?, None);
        self.collect_mapped(at..at.saturating_add(buffers.len() as u64))?;
        let count = buffers.scatter(0, |into| {
            Ok(*timed.insert(self.kernel.disks.read_at(self.key, at, into)).result.as_ref().unwrap_or(&0))
        })?;
        offset.is_none().then(|| self.offset.set(at + count as u64));
        self.kernel.finish(timed.ok_or(INVALID)?).await
    }

    pub async fn write_from(&self, buffers: &Buffers, offset: Option<Arg>, flags: i32) -> Result {
        let at = if flags & libc::O_APPEND == 0 { self.position(offset)? } else { self.len()? };
        if at.saturating_add(buffers.len() as u64) > LARGEST {
            return Err(TOO_LARGE);
        }
        let timed = buffers.gather(|bytes| {
            let timed = self.kernel.disks.write_at(self.key, at, bytes);
            let count = *timed.result.as_ref().unwrap_or(&0);
            offset.is_none().then(|| self.offset.set(at + count as u64));
            self.kernel.touch(self.id);
            self.mirror_write(at, &bytes[..count]).map(|()| timed)
        })?;
        let count = self.kernel.finish(timed).await?;
        // O_SYNC includes this bit.
        if flags & libc::O_DSYNC != 0 {
            self.sync().await?;
        }
        Ok(count)
    }

    pub(super) async fn sync(&self) -> Result {
        self.collect_mapped(0..u64::MAX)?;
        self.kernel.finish_sync(self.kernel.disks.sync_begin(self.key, false)).await
    }

    async fn set_len(&self, len: i64) -> Result {
        let len = u64::try_from(len).map_err(|_| INVALID)?;
        if len > LARGEST {
            return Err(TOO_LARGE);
        }
        let timed = self.kernel.disks.set_len(self.key, len);
        self.kernel.touch(self.id);
        self.mirror_len()?;
        self.kernel.finish(timed).await.map(|()| 0)
    }
}

pub struct Directory {
    kernel: Rc<Kernel>,
    pub(super) id: FileId,
    pub(super) token: u32,
    pub(super) path: String,
    /// The names that are left to read, once reading has begun.
    names: RefCell<Option<VecDeque<String>>>,
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.kernel.locks.release_description(self.id, self.token);
    }
}

impl Object for Directory {
    fn read(&self, _: &Process, _: &mut [u8]) -> Result {
        Err(Errno(libc::EISDIR))
    }
}

impl Description {
    /// The file, if it is open for writing.
    fn writable_file(&self, errno: i32) -> Result<&File> {
        self.object_as().filter(|_| self.allows(true)).ok_or(Errno(errno))
    }
}

impl Process {
    /// Opens the regular file at a resolved path.
    pub(super) fn open_file(&self, path: &str, flags: i32) -> Timed<File> {
        let (create, disks) = (flags & O_CREAT != 0, &self.kernel.disks);
        let (create_new, truncate) = (create && flags & O_EXCL != 0, flags & O_TRUNC != 0);
        let flags = OpenFlags { read: true, write: true, append: false, truncate, create, create_new };
        let Timed { result, takes, stalled } = disks.open(self.host(), path, flags);
        let (kernel, token) = (self.kernel.clone(), self.kernel.next_id());
        let result =
            result.and_then(|key| Ok(File { kernel, key, id: disks.id_of(key)?, token, offset: Cell::new(0) }));
        Timed { result, takes, stalled }
    }

    pub async fn open(&self, place: Place, flags: i32, mode: Arg) -> Result {
        if let Some(device) = Device::at(&place.path.ok_or(INVALID)?.c_string()?) {
            return self.files.add(device, flags);
        }
        // As on a file system without it: callers fall back to a named file.
        require(flags & libc::O_TMPFILE != libc::O_TMPFILE, libc::EOPNOTSUPP)?;
        let exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
        let path = self.resolve(place, flags & libc::O_NOFOLLOW == 0 && !exclusive)?;
        let exists = match self.status_at(&path) {
            Err(Errno(libc::ENOENT)) if flags & O_CREAT != 0 => false,
            Err(error) => return Err(error),
            Ok(_) if exclusive => return Err(Errno(libc::EEXIST)),
            Ok(status) if status.kind == FileKind::Dir => {
                require(flags & (libc::O_ACCMODE | O_CREAT) == libc::O_RDONLY, libc::EISDIR)?;
                let (kernel, token) = (self.kernel.clone(), self.kernel.next_id());
                return self
                    .files
                    .add(Directory { kernel, id: status.id, token, path, names: RefCell::default() }, flags);
            }
            Ok(status) => {
                require(flags & O_DIRECTORY == 0, libc::ENOTDIR)?;
                require(!is_link(&status), libc::ELOOP)?;
                require(mode_of(&status) & libc::S_IFMT == libc::S_IFREG, libc::ENXIO)?;
                true
            }
        };
        let opened = self.open_file(&path, flags);
        // A crash can be aimed at this change too.
        if opened.result.is_ok() && (!exists || flags & O_TRUNC != 0) {
            let what = if exists { "cut" } else { "create" };
            tell(|| Kind::Disk { what, file: path.as_str().into(), bytes: 0 });
        }
        match &opened.result {
            Ok(_) if !exists => self.note_created(&path, libc::S_IFREG, mode.int() as u32)?,
            Ok(file) if flags & O_TRUNC != 0 => {
                self.kernel.touch(file.id);
                file.mirror_len()?;
            }
            _ => {}
        }
        self.files.add(self.kernel.finish(opened).await?, flags)
    }

    pub fn lseek(&self, fd: Arg, offset: i64, whence: i32) -> Result {
        let description = self.files.get(fd)?;
        if let Some(directory) = description.object_as::<Directory>() {
            directory.names.take();
            return if (offset, whence) == (0, libc::SEEK_SET) {
                Ok(0)
            } else {
                Err(Unsupported("a position in a directory"))
            };
        }
        let file: &File = description.object_as().ok_or(Errno(libc::ESPIPE))?;
        let len = file.len()?;
        let position = match whence {
            libc::SEEK_SET => 0u64.checked_add_signed(offset),
            libc::SEEK_CUR => file.offset.get().checked_add_signed(offset),
            libc::SEEK_END => len.checked_add_signed(offset),
            libc::SEEK_DATA | libc::SEEK_HOLE if offset as u64 >= len => return Err(Errno(libc::ENXIO)),
            libc::SEEK_DATA => Some(offset as u64),
            libc::SEEK_HOLE => Some(len),
            _ => None,
        };
        file.offset.set(position.filter(|position| *position as i64 >= 0).ok_or(INVALID)?);
        Ok(file.offset.get() as usize)
    }

    pub async fn fsync(&self, fd: Arg) -> Result {
        let description = self.files.get(fd)?;
        if let Some(file) = description.object_as::<File>() {
            return file.sync().await;
        }
        let path = self.path_of(description.object_as().ok_or(INVALID)?)?;
        self.kernel.finish_sync(self.kernel.disks.sync_dir_begin(self.host(), path)).await
    }

    pub async fn ftruncate(&self, fd: Arg, len: i64) -> Result {
        self.files.get(fd)?.writable_file(libc::EINVAL)?.set_len(len).await
    }

    pub async fn truncate(&self, place: Place, len: i64) -> Result {
        self.kernel.finish(self.open_file(&self.resolve(place, true)?, 0)).await?.set_len(len).await
    }

    pub async fn fallocate(&self, fd: Arg, mode: i32, offset: i64, len: i64) -> Result {
        let description = self.files.get(fd)?;
        let (file, end) = (description.writable_file(libc::EBADF)?, offset.saturating_add(len));
        require(offset >= 0 && len > 0, libc::EINVAL)?;
        if mode != 0 {
            return self.lacks("modes of `fallocate`", libc::EOPNOTSUPP);
        }
        if end as u64 > file.len()? { file.set_len(end).await } else { Ok(0) }
    }

    /// The seed decides the order of the names, as a hash does in ext4.
    pub async fn getdents(&self, fd: Arg, into: Ptr, room: usize) -> Result {
        /// Of `struct linux_dirent64` before the name.
        const HEAD: usize = 19;
        let description = self.files.get(fd)?;
        let directory: &Directory = description.object_as().ok_or(Errno(libc::ENOTDIR))?;
        let path = self.path_of(directory)?;
        if directory.names.borrow().is_none() {
            let listed = self.kernel.finish(self.kernel.disks.read_dir(self.host(), path)).await?;
            let mut names: Vec<String> =
                listed.into_iter().map(|(name, _)| name).chain([".".into(), "..".into()]).collect();
            self.entropy.borrow_mut().shuffle(&mut names);
            directory.names.replace(Some(names.into()));
        }
        let (mut names, mut written) = (directory.names.borrow_mut(), 0);
        while let Some(name) = names.as_mut().and_then(VecDeque::pop_front) {
            let size = (HEAD + name.len() + 1).next_multiple_of(8);
            if written + size > room {
                names.get_or_insert_default().push_front(name);
                return require(written > 0, libc::EINVAL).map(|()| written);
            }
            let entry =
                if name == ".." { parent(path).to_owned() } else { format!("{}/{name}", path.trim_end_matches('/')) };
            let Ok(status) = self.status_at(&entry) else { continue };
            let (inode, kind) = (status.id.inode as u64 + 1, (mode_of(&status) >> 12) as u8);
            let mut record =
                [&inode.to_ne_bytes()[..], &[1; 8], &(size as u16).to_ne_bytes(), &[kind], name.as_bytes()].concat();
            record.resize(size, 0);
            into.add(written).write_bytes(&record)?;
            written += size;
        }
        Ok(written)
    }
}
