//! Open directories.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use stormglass_lab::rt::backend::{FileKind, Files};
use stormglass_lab::world::disk::FileId;

use super::layers::{MISSING, Node};
use super::path::parent;
use crate::linux::descriptor::Object;
use crate::linux::process::Process;
use crate::linux::{Errno, Kernel, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

pub struct Directory {
    kernel: Rc<Kernel>,
    pub(super) id: FileId,
    pub(super) token: u32,
    path: String,
    /// It was not on the disk when it was opened.
    fixed: bool,
    /// The names that are left to read, once reading has begun.
    names: RefCell<Option<VecDeque<String>>>,
}

impl Directory {
    pub(super) fn new(kernel: &Rc<Kernel>, node: &Node, path: String) -> Self {
        let (id, fixed) = (node.id, node.fixed.is_some());
        Self { kernel: kernel.clone(), id, token: kernel.next_id(), path, fixed, names: RefCell::default() }
    }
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

    fn seek(&self, offset: i64, whence: i32) -> Result {
        match (offset, whence) {
            (0, libc::SEEK_SET) => drop(self.names.take()),
            (0, libc::SEEK_CUR) if self.names.borrow().is_none() => {}
            _ => return Err(Unsupported("a position in a directory")),
        }
        Ok(0)
    }
}

impl Process {
    /// The path of an open directory.
    pub(super) fn path_of<'d>(&self, directory: &'d Directory) -> Result<&'d str> {
        match self.node_at(&directory.path) {
            Ok(node) if node.id == directory.id || directory.fixed => Ok(&directory.path),
            _ if self.kernel.node(directory.id).is_ok_and(|node| node.links > 0) => {
                Err(Unsupported("an open directory that was moved"))
            }
            _ => Err(MISSING),
        }
    }

    pub(super) async fn sync_directory(&self, directory: &Directory) -> Result {
        let path = self.path_of(directory)?;
        match self.on_disk(path).filter(|_| self.node_at(path).is_ok_and(|node| node.fixed.is_none())) {
            Some((on_disk, _)) => {
                self.kernel.finish_sync(self.kernel.disks.sync_dir_begin(self.host(), &on_disk)).await
            }
            None => Ok(0),
        }
    }

    /// Syncs each file and directory on the host's disks. It goes on after an error, and returns the first.
    pub(in crate::linux) async fn sync_all(&self) -> Result {
        let (kernel, host) = (&self.kernel, self.host());
        let mut left = BTreeSet::from_iter(
            kernel.disks.mounts(host).into_iter().map(|(at, _)| format!("/{}", at.trim_matches('/'))),
        );
        let mut result = Ok(0);
        while let Some(directory) = left.pop_first() {
            // Others may remove entries meanwhile.
            let Ok(entries) = kernel.disks.read_dir(host, &directory).result else { continue };
            for (name, kind) in entries {
                let path = format!("{}/{name}", directory.trim_end_matches('/'));
                if kind == FileKind::Dir {
                    left.insert(path);
                } else if let Ok(file) = self.open_file(&path, 0).result {
                    result = result.and(file.sync().await);
                }
            }
            result = result.and(kernel.finish_sync(kernel.disks.sync_dir_begin(host, &directory)).await);
        }
        result
    }

    /// The names of all layers.
    async fn list(&self, path: &str) -> Result<Vec<String>> {
        let mut names = Vec::new();
        if let Some((on_disk, _)) =
            self.on_disk(path).filter(|_| self.node_at(path).is_ok_and(|node| node.fixed.is_none()))
        {
            names.extend(
                self.kernel
                    .finish(self.kernel.disks.read_dir(self.host(), &on_disk))
                    .await?
                    .into_iter()
                    .map(|(name, _)| name),
            );
        }
        let mut lower = self.lower_names(path);
        names.iter().for_each(|name| _ = lower.remove(name));
        Ok(names.into_iter().chain(lower).collect())
    }

    /// The seed decides the order of the names, as a hash does in ext4.
    pub(in crate::linux) async fn getdents(&self, fd: Arg, into: Ptr, room: usize) -> Result {
        /// Of `struct linux_dirent64` before the name.
        const HEAD: usize = 19;
        let description = self.files.get(fd)?;
        let directory: &Directory = description.object_as().ok_or(Errno(libc::ENOTDIR))?;
        let path = self.path_of(directory)?;
        if directory.names.borrow().is_none() {
            let mut names = self.list(path).await?;
            names.extend([".".into(), "..".into()]);
            self.entropy.borrow_mut().shuffle(&mut names);
            directory.names.replace(Some(names.into()));
        }
        let (mut names, mut records) = (directory.names.borrow_mut(), Vec::new());
        while let Some(name) = names.as_mut().and_then(VecDeque::pop_front) {
            let size = (HEAD + name.len() + 1).next_multiple_of(8);
            let end = records.len() + size;
            if end > room {
                names.get_or_insert_default().push_front(name);
                require(!records.is_empty(), libc::EINVAL)?;
                break;
            }
            let entry = match &*name {
                "." => path.to_owned(),
                ".." => parent(path).to_owned(),
                _ => format!("{}/{name}", path.trim_end_matches('/')),
            };
            let Ok(node) = self.node_at(&entry) else { continue };
            let (inode, kind) = (node.id.inode as u64 + 1, (node.kind() >> 12) as u8);
            records.extend(
                [&inode.to_ne_bytes()[..], &[1; 8], &(size as u16).to_ne_bytes(), &[kind], name.as_bytes()].concat(),
            );
            records.resize(end, 0);
        }
        into.write_bytes(&records).map(|()| records.len())
    }
}
