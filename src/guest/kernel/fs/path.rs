//! Resolves paths: the working directory, `..` and symbolic links. The disks get only absolute paths without them.

use stormglass_lab::rt::backend::FileKind;
use stormglass_lab::world::disk::{FileId, Status};

use super::file::{Directory, File};
use super::status::mode_of;
use crate::cpu::{Arg, Ptr};
use crate::kernel::process::Process;
use crate::kernel::{Errno, Result, Unsupported, require};

/// Linux's `MAXSYMLINKS`.
const MOST_LINKS: usize = 40;
const NAME_MAX: usize = 255;

/// What a system call names: a path from a directory, or a descriptor alone.
#[derive(Clone, Copy)]
pub struct Place {
    pub fd: i32,
    pub path: Option<Ptr>,
}

impl Place {
    pub const fn path(path: Arg) -> Self {
        Self { fd: libc::AT_FDCWD, path: Some(path.ptr()) }
    }

    pub const fn at(dir: Arg, path: Arg) -> Self {
        Self { fd: dir.int(), path: Some(path.ptr()) }
    }

    pub const fn fd(fd: Arg) -> Self {
        Self { fd: fd.int(), path: None }
    }

    /// Whether it names the descriptor itself, with these `AT_*` flags.
    pub fn is_descriptor(self, flags: i32) -> Result<bool> {
        let Some(path) = self.path else { return Ok(true) };
        Ok(path.read::<u8>()? == 0 && flags & libc::AT_EMPTY_PATH != 0 && self.fd != libc::AT_FDCWD)
    }
}

pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty()).unwrap_or("/")
}

pub fn is_link(status: &Status) -> bool {
    mode_of(status) & libc::S_IFMT == libc::S_IFLNK
}

impl Process {
    /// What is at a resolved path.
    pub(super) fn status_at(&self, path: &str) -> Result<Status> {
        let disks = &self.kernel.disks;
        Ok(disks.status(disks.find(self.host(), path)?)?)
    }

    /// The absolute path of a place, whose last name need not exist. `follow` says whether a link there is followed.
    pub(super) fn resolve(&self, place: Place, follow: bool) -> Result<String> {
        let path = place.path.map_or(Ok(b".".to_vec()), Ptr::c_string)?;
        if path.starts_with(b"/") || place.fd == libc::AT_FDCWD {
            return self.resolve_from(&self.directory.borrow(), &path, follow);
        }
        let description = self.files.by_number(place.fd)?;
        self.resolve_from(self.path_of(description.object_as().ok_or(Errno(libc::ENOTDIR))?)?, &path, follow)
    }

    /// The path of an open directory.
    pub(super) fn path_of<'d>(&self, directory: &'d Directory) -> Result<&'d str> {
        let disks = &self.kernel.disks;
        match disks.find(self.host(), &directory.path) {
            Ok(id) if id == directory.id => Ok(&directory.path),
            _ if disks.status(directory.id).is_ok_and(|status| status.links > 0) => {
                Err(Unsupported("an open directory that was moved"))
            }
            _ => Err(Errno(libc::ENOENT)),
        }
    }

    pub(super) fn resolve_from(&self, directory: &str, path: &[u8], follow: bool) -> Result<String> {
        require(!path.is_empty(), libc::ENOENT)?;
        require(path.len() < libc::PATH_MAX as usize, libc::ENAMETOOLONG)?;
        let (mut at, mut left, mut links) = (directory.trim_end_matches('/').to_owned(), Vec::new(), 0);
        let mut next = Some(path.to_vec());
        loop {
            if let Some(path) = next.take() {
                let path = String::from_utf8(path).map_err(|_| Unsupported("a path that is not UTF-8"))?;
                path.starts_with('/').then(|| at.clear());
                left.extend(path.split('/').rev().map(str::to_owned));
            }
            let Some(name) = left.pop() else { return Ok(if at.is_empty() { "/".into() } else { at }) };
            require(name.len() <= NAME_MAX, libc::ENAMETOOLONG)?;
            match name.as_str() {
                "" | "." => continue,
                ".." => {
                    at.truncate(at.rfind('/').unwrap_or(0));
                    continue;
                }
                _ => {}
            }
            let path = format!("{at}/{name}");
            match self.status_at(&path) {
                Ok(status) if is_link(&status) && (follow || !left.is_empty()) => {
                    links += 1;
                    require(links <= MOST_LINKS, libc::ELOOP)?;
                    next = Some(self.kernel.disks.content(status.id, <[u8]>::to_vec)?);
                    continue;
                }
                Ok(status) => require(status.kind == FileKind::Dir || left.is_empty(), libc::ENOTDIR)?,
                Err(Errno(libc::ENOENT)) if left.iter().all(String::is_empty) => {}
                Err(error) => return Err(error),
            }
            at = path;
        }
    }

    /// What a place names, with these `AT_*` flags; none for a descriptor of something that is not on a disk.
    pub(super) fn find(&self, place: Place, flags: i32) -> Result<Option<Status>> {
        if !place.is_descriptor(flags)? {
            return self.status_at(&self.resolve(place, flags & libc::AT_SYMLINK_NOFOLLOW == 0)?).map(Some);
        }
        let description = self.files.by_number(place.fd)?;
        let id = description
            .object_as::<File>()
            .map(|file| file.id)
            .or_else(|| Some(description.object_as::<Directory>()?.id));
        Ok(id.map(|id| self.kernel.disks.status(id)).transpose()?)
    }

    /// The file at a path from the working directory.
    pub fn find_path(&self, path: &[u8]) -> Result<FileId> {
        Ok(self.status_at(&self.resolve_from(&self.directory.borrow(), path, true)?)?.id)
    }

    pub fn getcwd(&self, into: Ptr, len: usize) -> Result {
        let path = [self.directory.borrow().as_bytes(), &[0]].concat();
        require(path.len() <= len, libc::ERANGE)?;
        into.write_bytes(&path).map(|()| path.len())
    }

    pub fn chdir(&self, place: Place) -> Result {
        let path = self.resolve(place, true)?;
        require(self.status_at(&path)?.kind == FileKind::Dir, libc::ENOTDIR)?;
        self.directory.replace(path);
        Ok(0)
    }
}
