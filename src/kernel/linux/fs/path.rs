//! Resolves paths: the working directory, `..` and symbolic links. The disks get only absolute paths without them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use stormglass_lab::world::disk::FileId;

use super::directory::Directory;
use super::fuse::{Mount, ON_A_MOUNT};
use super::layers::{MISSING, Node};
use crate::container::{Capability, Source, below};
use crate::image::tree::MOST_LINKS;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, require};
use crate::real::{Arg, Ptr};

const NAME_MAX: usize = 255;
/// The disks keep names as text. A byte that is not UTF-8 becomes the character of private use that is so far above this one.
const RAW_BYTES: u32 = 0x10_fe00;

pub(super) fn text_of(path: &[u8]) -> String {
    let mut text = String::new();
    for chunk in path.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().filter_map(|byte| char::from_u32(RAW_BYTES + u32::from(*byte))));
    }
    text
}

/// A path as the program wrote it.
pub fn bytes_of(path: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(path.len());
    for character in path.chars() {
        match u32::from(character).checked_sub(RAW_BYTES) {
            Some(raw @ 0x80..=0xff) => bytes.push(raw as u8),
            _ => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

/// A file or a directory that is in use, and the path that it last had. It follows renames.
#[derive(Clone)]
pub struct Location {
    path: RefCell<String>,
    /// None if it was not on a disk, where nothing moves.
    id: Cell<Option<FileId>>,
}

impl Location {
    pub fn new(path: String, id: Option<FileId>) -> Self {
        Self { path: path.into(), id: id.into() }
    }
}

/// How a path ends. Calls that add or remove a name depend on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Name,
    /// It can only name a directory.
    Slash,
    Dot,
    DotDot,
}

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

    pub(super) fn text(self) -> Result<Vec<u8>> {
        self.path.map_or(Ok(b".".to_vec()), Ptr::c_string)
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

/// A path without the slashes at its end, unless it has nothing else.
pub(super) fn without_slashes(path: &[u8]) -> &[u8] {
    &path[..path.iter().rposition(|byte| *byte != b'/').map_or(path.len(), |last| last + 1)]
}

/// A path that is being resolved.
#[derive(Clone)]
pub(super) struct Walk {
    /// The directory that it has reached; empty for `/`.
    pub at: String,
    /// The names that remain, the next one last.
    pub left: Vec<String>,
    links: usize,
}

impl Walk {
    fn prepend(&mut self, process: &Process, path: &[u8]) {
        if path.starts_with(b"/") {
            self.at.clone_from(&process.root.borrow());
        }
        self.left.extend(text_of(path).split('/').rev().map(str::to_owned));
    }

    /// Goes on with the target of a symbolic link.
    pub fn follow(&mut self, process: &Process, target: &[u8]) -> Result<()> {
        self.links += 1;
        require(self.links <= MOST_LINKS, libc::ELOOP)?;
        self.prepend(process, target);
        Ok(())
    }
}

impl Process {
    /// The absolute path of a place, whose last name need not exist. `follow` says whether a link there is followed.
    pub(in crate::linux) fn resolve(&self, place: Place, follow: bool) -> Result<String> {
        self.resolve_at(place.fd, &place.text()?, follow)
    }

    /// The absolute path of a name that is to be added or removed. A link there is never followed.
    pub(super) fn resolve_name(&self, place: Place) -> Result<(String, Ending)> {
        let text = place.text()?;
        let end = without_slashes(&text).len();

        let ending = match text[..end].rsplit(|byte| *byte == b'/').next() {
            Some(b".") => Ending::Dot,
            Some(b"..") => Ending::DotDot,
            _ if end < text.len() => Ending::Slash,
            _ => Ending::Name,
        };
        Ok((self.resolve_at(place.fd, &text[..end], false)?, ending))
    }

    /// Whether a place leads through links to a target that ends with a slash. No file can be created there.
    pub(super) fn asks_for_directory(&self, place: Place) -> Result<bool> {
        let mut path = self.resolve(place, false)?;

        for _ in 0..MOST_LINKS {
            let link = self.node_at(&path).ok().filter(|node| node.kind() == libc::S_IFLNK);
            let Some(link) = link else { break };
            let target = self.content(&link)?.bytes(0, link.len)?;
            if target.ends_with(b"/") {
                return Ok(true);
            }
            path = self.resolve_from(parent(&path), &target, false)?;
        }
        Ok(false)
    }

    pub(in crate::linux) fn resolve_at(&self, fd: i32, path: &[u8], follow: bool) -> Result<String> {
        if self.settings.strace {
            self.tell("path", String::from_utf8_lossy(path).into());
        }

        match self.detour(fd, path) {
            Some(rest) => self.finish_walk(rest, follow),
            None => self.resolve_from(&self.start_of(fd, path)?, path, follow),
        }
    }

    /// The directory at which a path from a descriptor begins.
    pub(super) fn start_of(&self, fd: i32, path: &[u8]) -> Result<String> {
        if path.starts_with(b"/") {
            Ok(String::new())
        } else if self.path_on_mount(fd).is_some() {
            Err(ON_A_MOUNT)
        } else if fd == libc::AT_FDCWD {
            self.locate(&self.directory)
        } else {
            self.locate(&self.files.by_number(fd)?.object_as::<Directory>().ok_or(Errno(libc::ENOTDIR))?.location)
        }
    }

    pub(super) fn working_directory(&self) -> Result<String> {
        self.path_on_mount(libc::AT_FDCWD).unwrap_or_else(|| self.locate(&self.directory))
    }

    /// The path that it has now; `ENOENT` if it has been removed.
    pub(super) fn locate(&self, location: &Location) -> Result<String> {
        let known = location.path.borrow().clone();
        let Some(id) = location.id.get() else { return Ok(known) };

        let leads_to_it = |path: &String| {
            self.on_disk(path).is_some_and(|(path, _)| self.kernel.disks.find(self.host(), &path).ok() == Some(id))
        };
        if leads_to_it(&known) {
            return Ok(known);
        }
        require(self.kernel.node(id)?.links > 0, libc::ENOENT)?;

        let mut paths = Vec::new();
        for on_host in self.kernel.page_cache().paths_of(self.host(), id) {
            paths.extend(below(&self.container.root, &on_host).map(String::from));
            for mount in &self.container.mounts {
                if let Source::Disk(directory) = &mount.source {
                    paths.extend(below(directory, &on_host).map(|rest| format!("{}{rest}", mount.at)));
                }
            }
        }

        let found = paths.into_iter().find(leads_to_it).ok_or(MISSING)?;
        location.path.replace(found.clone());
        Ok(found)
    }

    pub(in crate::linux) fn resolve_from(&self, directory: &str, path: &[u8], follow: bool) -> Result<String> {
        self.finish_walk(self.begin_walk(directory, path)?, follow)
    }

    pub(super) fn begin_walk(&self, directory: &str, path: &[u8]) -> Result<Walk> {
        require(!path.is_empty(), libc::ENOENT)?;
        require(path.len() < libc::PATH_MAX as usize, libc::ENAMETOOLONG)?;

        let mut walk = Walk { at: directory.trim_end_matches('/').to_owned(), left: Vec::new(), links: 0 };
        walk.prepend(self, path);
        Ok(walk)
    }

    fn finish_walk(&self, mut walk: Walk, follow: bool) -> Result<String> {
        match self.advance(&mut walk, follow)? {
            Some(_) => Err(ON_A_MOUNT),
            None if walk.at.is_empty() => Ok("/".into()),
            None => Ok(walk.at),
        }
    }

    /// Walks to the end of the path, or to the first FUSE mount on it.
    pub(super) fn advance(&self, walk: &mut Walk, follow: bool) -> Result<Option<Rc<Mount>>> {
        let mounts = self.fuse_mounts();
        let may_enter_all = self.has_capability(Capability::OverrideModes);

        while let Some(name) = walk.left.pop() {
            if !may_enter_all && !name.is_empty() {
                self.check_search(&walk.at)?;
            }
            require(name.len() <= NAME_MAX || bytes_of(&name).len() <= NAME_MAX, libc::ENAMETOOLONG)?;
            match name.as_str() {
                "" | "." => continue,
                ".." if walk.at == *self.root.borrow() => continue,
                ".." => {
                    walk.at.truncate(walk.at.rfind('/').unwrap_or(0));
                    continue;
                }
                _ => {}
            }

            let path = format!("{}/{name}", walk.at);
            if let Some(mount) = mounts.iter().rfind(|mount| mount.at == path) {
                return Ok(Some(mount.clone()));
            }
            match self.node_at(&path) {
                Ok(node) if node.kind() == libc::S_IFLNK && (follow || !walk.left.is_empty()) => {
                    let target = self.content(&node)?.bytes(0, node.len)?;
                    if target.starts_with(b"/") && self.is_descriptor_off_mounts(&walk.at, &name) {
                        // It leads to the open file itself, even if that is a link or lies beneath a mount.
                        walk.at = text_of(&target).trim_end_matches('/').into();
                        require(
                            walk.left.is_empty() || self.node_at(&text_of(&target))?.is_directory(),
                            libc::ENOTDIR,
                        )?;
                    } else {
                        walk.follow(self, &target)?;
                    }
                    continue;
                }
                Ok(node) => require(node.is_directory() || walk.left.is_empty(), libc::ENOTDIR)?,
                Err(Errno(libc::ENOENT)) if walk.left.iter().all(String::is_empty) => {}
                Err(error) => return Err(error),
            }
            walk.at = path;
        }
        Ok(None)
    }

    /// A name can be looked up only in a directory that the user may enter.
    fn check_search(&self, directory: &str) -> Result<()> {
        let directory = if directory.is_empty() { "/" } else { directory };
        self.node_at(directory).map_or(Ok(()), |node| self.check_access(&node, directory, libc::X_OK))
    }

    /// Whether a name is that of a descriptor in its own `/proc/PID/fd`, which is on no FUSE mount.
    fn is_descriptor_off_mounts(&self, directory: &str, name: &str) -> bool {
        let process = directory.strip_prefix("/proc/").and_then(|rest| rest.strip_suffix("/fd"));
        let is_own = process.is_some_and(|process| process == "self" || process.parse() == Ok(self.pid));

        is_own && name.parse().is_ok_and(|fd| self.path_on_mount(fd).is_none())
    }

    /// What a place names, with these `AT_*` flags, and its path if that is known.
    pub(super) fn find(&self, place: Place, flags: i32) -> Result<(Node, Option<String>)> {
        if !place.is_descriptor(flags)? {
            let path = self.resolve(place, flags & libc::AT_SYMLINK_NOFOLLOW == 0)?;
            return Ok((self.node_at(&path)?, Some(path)));
        }
        let open = self.files.by_number(place.fd)?;
        if let Some(node) = open.lockable().and_then(|file| self.kernel.node(file.id).ok()) {
            return Ok((node, None));
        }
        match open.path.as_ref().and_then(|path| self.node_at(path).ok()) {
            Some(node) => Ok((node, open.path.clone())),
            None => Ok((self.open_node(&open), None)),
        }
    }

    /// The file at a path from the working directory.
    pub fn find_path(&self, path: &[u8]) -> Result<FileId> {
        Ok(self.node_at(&self.resolve_at(libc::AT_FDCWD, path, true)?)?.id)
    }

    /// The same for a Unix socket that the process connects or sends to.
    pub fn find_socket(&self, path: &[u8]) -> Result<FileId> {
        let path = self.resolve_at(libc::AT_FDCWD, path, true)?;
        let node = self.node_at(&path)?;
        self.check_access(&node, &path, libc::W_OK).map(|()| node.id)
    }

    pub fn getcwd(&self, into: Ptr, len: usize) -> Result {
        let whole = self.working_directory()?;
        let path = bytes_of(&match whole.strip_prefix(self.root.borrow().as_str()) {
            Some("") => "/\0".into(),
            Some(within) if within.starts_with('/') => format!("{within}\0"),
            _ => format!("(unreachable){whole}\0"),
        });

        require(path.len() <= len, libc::ERANGE)?;
        into.write_bytes(&path).map(|()| path.len())
    }

    pub fn chroot(&self, place: Place) -> Result {
        let path = self.resolve(place, true)?;
        require(self.node_at(&path)?.is_directory(), libc::ENOTDIR)?;
        self.require_privilege(Capability::Chroot, "call `chroot`")?;

        self.root.replace(path.trim_end_matches('/').into());
        Ok(0)
    }

    pub fn chdir(&self, place: Place) -> Result {
        self.enter(self.resolve(place, true)?)
    }

    /// Makes a resolved path the working directory.
    pub(super) fn enter(&self, path: String) -> Result {
        let node = self.node_at(&path)?;
        require(node.is_directory(), libc::ENOTDIR)?;
        self.check_access(&node, &path, libc::X_OK)?;

        self.fuse.leave_directory();
        self.directory.path.replace(path);
        self.directory.id.set(node.fixed.is_none().then_some(node.id));
        Ok(0)
    }
}
