//! Resolves paths: the working directory, `..` and symbolic links. The disks get only absolute paths without them.

use stormglass_lab::world::disk::FileId;

use super::directory::Directory;
use super::file::File;
use super::layers::{Fixed, Node};
use crate::image::tree::{EPOCH, MOST_LINKS};
use crate::linux::process::Process;
use crate::linux::{Errno, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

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

impl Process {
    /// The absolute path of a place, whose last name need not exist. `follow` says whether a link there is followed.
    pub(super) fn resolve(&self, place: Place, follow: bool) -> Result<String> {
        let path = place.path.map_or(Ok(b".".to_vec()), Ptr::c_string)?;
        if self.settings.strace {
            self.tell("path", String::from_utf8_lossy(&path).into());
        }
        if path.starts_with(b"/") || place.fd == libc::AT_FDCWD {
            return self.resolve_from(&self.directory.borrow(), &path, follow);
        }
        let description = self.files.by_number(place.fd)?;
        self.resolve_from(self.path_of(description.object_as().ok_or(Errno(libc::ENOTDIR))?)?, &path, follow)
    }

    pub(in crate::linux) fn resolve_from(&self, directory: &str, path: &[u8], follow: bool) -> Result<String> {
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
            match self.node_at(&path) {
                Ok(node) if node.kind() == libc::S_IFLNK && (follow || !left.is_empty()) => {
                    links += 1;
                    require(links <= MOST_LINKS, libc::ELOOP)?;
                    next = Some(self.content(&node)?.bytes(0, node.len)?);
                    continue;
                }
                Ok(node) => require(node.is_directory() || left.is_empty(), libc::ENOTDIR)?,
                Err(Errno(libc::ENOENT)) if left.iter().all(String::is_empty) => {}
                Err(error) => return Err(error),
            }
            at = path;
        }
    }

    /// What a place names, with these `AT_*` flags, and its path if that is known.
    pub(super) fn find(&self, place: Place, flags: i32) -> Result<(Node, Option<String>)> {
        if !place.is_descriptor(flags)? {
            let path = self.resolve(place, flags & libc::AT_SYMLINK_NOFOLLOW == 0)?;
            return Ok((self.node_at(&path)?, Some(path)));
        }
        let open = self.files.by_number(place.fd)?;
        let id = open.object_as::<File>().map(|file| file.id).or_else(|| Some(open.object_as::<Directory>()?.id));
        if let Some(node) = id.and_then(|id| self.kernel.node(id).ok()) {
            return Ok((node, None));
        }
        match open.path.as_ref().and_then(|path| self.node_at(path).ok()) {
            Some(node) => Ok((node, open.path.clone())),
            None => Ok((self.fixed("", Fixed::Open(open.clone()), open.object.mode(), EPOCH), None)),
        }
    }

    /// The file at a path from the working directory.
    pub fn find_path(&self, path: &[u8]) -> Result<FileId> {
        Ok(self.node_at(&self.resolve_from(&self.directory.borrow(), path, true)?)?.id)
    }

    pub fn getcwd(&self, into: Ptr, len: usize) -> Result {
        let path = [self.directory.borrow().as_bytes(), &[0]].concat();
        require(path.len() <= len, libc::ERANGE)?;
        into.write_bytes(&path).map(|()| path.len())
    }

    pub fn chdir(&self, place: Place) -> Result {
        let path = self.resolve(place, true)?;
        require(self.node_at(&path)?.is_directory(), libc::ENOTDIR)?;
        self.directory.replace(path);
        Ok(0)
    }
}
