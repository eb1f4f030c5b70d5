//! `mount` and `umount`, and the list of FUSE mounts that each container has.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_lab::base::{HostId, SimTime};

use super::device::FuseDevice;
use super::filesystem::Filesystem;
use super::inode::Inode;
use super::open::FuseFile;
use crate::container::{Container, FuseMount, Propagation, Sharing, below};
use crate::linux::fs::Place;
use crate::linux::fs::mount_table::peer_group;
use crate::linux::memory::PAGE;
use crate::linux::process::Process;
use crate::linux::{Absent, Error, INVALID, Kernel, Result, Unsupported, require};
use crate::real::{Arg, Ptr};
use crate::settings::Settings;

/// As in a container without the capability.
const OTHER_MOUNT: Error = Absent("anything but a FUSE mount or a bind mount", libc::EPERM);
/// The minor numbers of the disks' devices are below this one.
const FIRST_ID: u32 = 256;

/// What a file system was mounted with.
#[derive(Default)]
pub struct Options {
    pub source: String,
    /// `fuse`, or `fuse.SUBTYPE`.
    pub kind: String,
    pub owner: [u32; 2],
    /// The host on which it was mounted.
    pub daemon: Option<HostId>,
    pub allows_others: bool,
    /// `default_permissions`.
    pub checks_modes: bool,
    pub longest_read: Option<usize>,
    pub read_only: bool,
    /// Those that `/proc/mounts` shows, each after a comma.
    pub shown: String,
}

impl Options {
    /// Reads the last argument of `mount`. Returns the descriptor of the device.
    fn read(&mut self, text: &str) -> Result<i32> {
        let mut device = None;
        for option in text.split(',').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let number = value.parse::<u32>().or(Err(INVALID));
            match name {
                "fd" => device = Some(number? as i32),
                "rootmode" if u32::from_str_radix(value, 8).is_ok_and(|mode| mode & libc::S_IFMT == libc::S_IFDIR) => {}
                "rootmode" => return Err(Absent("a FUSE mount on a file", libc::EINVAL)),
                "subtype" => self.kind = format!("fuse.{value}"),
                "ro" | "rw" => self.read_only = name == "ro",
                "user_id" => self.owner[0] = number?,
                "group_id" => self.owner[1] = number?,
                "allow_other" => self.allows_others = true,
                "default_permissions" => self.checks_modes = true,
                "max_read" => self.longest_read = Some(PAGE.max(number? as usize)),
                "async" | "dirsync" | "lazytime" | "nolazytime" => {}
                _ => return Err(INVALID),
            }
            if !["fd", "rootmode", "subtype", "ro", "rw"].contains(&name) {
                self.shown += &format!(",{option}");
            }
        }
        device.ok_or(INVALID)
    }
}

pub struct Mount {
    pub(super) filesystem: Rc<Filesystem>,
    pub at: String,
    /// The directory of the file system that it shows, and its inode once that has been looked up.
    pub(super) directory: String,
    pub(super) root: OnceCell<Rc<Inode>>,
    pub(super) read_only: Cell<bool>,
    /// Its number on the node, if it has come from there.
    on_node: Option<u64>,
}

impl Mount {
    fn new(filesystem: Rc<Filesystem>, line: FuseMount, on_node: Option<u64>) -> Rc<Self> {
        let FuseMount { at, directory, read_only, .. } = line;
        Rc::new(Self { filesystem, at, directory, root: OnceCell::new(), read_only: read_only.into(), on_node })
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.read_only.get() || self.filesystem.options.read_only
    }

    /// Its line in `/proc/mounts`, or with an ID its line in `mountinfo`. `sharing` is that of its volume.
    pub fn line(&self, id: Option<usize>, sharing: Sharing) -> String {
        let escape = |text: &str| {
            text.replace('\\', "\\134").replace(' ', "\\040").replace('\t', "\\011").replace('\n', "\\012")
        };
        let Options { source, kind, shown, .. } = &self.filesystem.options;
        let [source, kind, at, directory] = [source, kind, &self.at, &self.directory].map(|text| escape(text));
        let access = if self.is_read_only() { "ro" } else { "rw" };
        let flags = format!("{access},nosuid,nodev,relatime");

        match id {
            None => format!("{source} {at} {kind} {flags}{shown} 0 0\n"),
            Some(id) => {
                // All mounts of a file system on the node are binds of the first one, and so its peers.
                let device = self.filesystem.id;
                let peers = peer_group(self.on_node.map_or(Sharing::Nothing, |_| sharing), device);
                format!("{id} 1 0:{device} {directory} {at} {flags}{peers} - {kind} {source} {access}{shown}\n")
            }
        }
    }
}

/// The FUSE mounts of a container, oldest first.
#[derive(Default)]
pub struct MountList {
    mounts: RefCell<Vec<Rc<Mount>>>,
    /// The node's mounts that it has ever had. One that it has unmounted for itself does not come back.
    received: RefCell<BTreeSet<u64>>,
    /// The boot of the host in which they were made.
    booted: Cell<SimTime>,
}

impl MountList {
    pub fn clear(&self) {
        self.mounts.take();
    }
}

/// A file system that is mounted on a node.
struct OnNode {
    filesystem: Rc<Filesystem>,
    node: Rc<dyn Propagation>,
}

/// What the kernel keeps for all hosts.
#[derive(Default)]
pub struct Filesystems {
    /// Whether any process has opened the device. Until then, calls take no detour.
    pub is_in_use: Cell<bool>,
    count: Cell<u32>,
    on_nodes: RefCell<BTreeMap<u64, OnNode>>,
}

impl Filesystems {
    pub(super) fn next_id(&self) -> u32 {
        FIRST_ID + self.count.replace(self.count.get() + 1)
    }

    /// Brings a container's list up to date with its node's.
    fn propagate_to(&self, container: &Container) {
        let Some(node) = &container.propagation else { return };
        let list = &container.state.fuse_mounts;
        let visible = node.mounts();

        let mut mounts = list.mounts.take();
        mounts.retain(|mount| mount.on_node.is_none_or(|id| visible.iter().any(|(own, _)| *own == id)));
        for (id, line) in visible {
            if let Some(shared) = self.on_nodes.borrow().get(&line.session)
                && list.received.borrow_mut().insert(id)
            {
                mounts.push(Mount::new(shared.filesystem.clone(), line, Some(id)));
            }
        }
        list.mounts.replace(mounts);
    }
}

impl Kernel {
    /// Whether the programs with these settings have seen a FUSE mount, and still have it.
    pub fn sees_a_mount(&self, host: HostId, settings: &Settings) -> bool {
        let container = settings.container.clone().or_else(|| self.containers.borrow().get(&host).cloned());
        container.is_some_and(|container| !container.state.fuse_mounts.mounts.borrow().is_empty())
    }

    /// Takes in what kubelets and CSI plugins have unmounted. A daemon is told when its last mount has gone.
    pub fn follow_node_mounts(&self) {
        if self.fuse.on_nodes.borrow().is_empty() {
            return;
        }
        for process in self.executables.living() {
            self.fuse.propagate_to(&process.container);
        }

        let mut on_nodes = self.fuse.on_nodes.take();
        on_nodes.retain(|session, shared| shared.node.is_mounted(*session));
        self.fuse.on_nodes.replace(on_nodes);
    }
}

fn text_at(pointer: Ptr) -> Result<String> {
    let bytes = pointer.given().map_or(Ok(Vec::new()), Ptr::c_string)?;
    Ok(String::from_utf8_lossy(&bytes).into())
}

impl Process {
    /// The FUSE mounts that it sees, oldest first.
    pub(in crate::linux::fs) fn fuse_mounts(&self) -> Vec<Rc<Mount>> {
        if !self.kernel.fuse.is_in_use.get() {
            return Vec::new();
        }

        let list = &self.container.state.fuse_mounts;
        // Mounts go with the power, even if no process runs then.
        if list.booted.replace(self.machine.booted) != self.machine.booted {
            list.clear();
            list.received.take();
        }
        self.kernel.fuse.propagate_to(&self.container);
        list.mounts.borrow().clone()
    }

    /// The host of the daemon that serves a descriptor, if that is on a mount.
    pub fn daemon_of(&self, descriptor: i32) -> Option<HostId> {
        let open = self.files.by_number(descriptor).ok()?;
        open.object_as::<FuseFile>()?.spot.filesystem().options.daemon
    }

    /// A mount is known by its path, so it cannot follow a rename.
    pub(super) fn require_no_mount_below(&self, moved: &str) -> Result<()> {
        if self.fuse_mounts().iter().any(|mount| below(moved, &mount.at).is_some()) {
            return Err(Unsupported("a directory with a FUSE mount below it"));
        }
        Ok(())
    }

    /// Any user may mount, as through a set-user-ID `fusermount`.
    pub(super) async fn mount(&self, [source, target, kind, flags, options, _]: [Arg; 6]) -> Result {
        let has = |flag: u64| flags.size() as u64 & flag != 0;
        let read_only = has(libc::MS_RDONLY);

        if has(libc::MS_REMOUNT) {
            let at = self.mount_point(Place::path(target)).await?;
            let Some(mount) = self.mounted_at(&at) else { return self.remount_directory(&at, read_only) };

            // As on Linux, the flag of a mount does not propagate.
            mount.read_only.set(read_only);
            return Ok(0);
        }

        if has(libc::MS_BIND) {
            let Some(shown) = self.find_on_mount(Place::path(source), 0, false).await? else {
                if self.find_on_mount(Place::path(target), 0, false).await?.is_some() {
                    return Err(Unsupported("a bind mount of a disk's directory on a FUSE mount"));
                }
                let at = self.mount_point(Place::path(target)).await?;
                return self.bind_directory(Place::path(source), at, has(libc::MS_REC));
            };
            require(shown.inode.is_directory(), libc::ENOTDIR)?;
            let directory = format!("{}{}", shown.mount.directory.trim_end_matches('/'), shown.path_in_mount()?);
            let at = self.mount_point(Place::path(target)).await?;
            return self.add_mount(shown.mount.filesystem.clone(), &directory, at, shown.mount.read_only.get());
        }

        let kind = text_at(kind.ptr())?;
        if kind.split('.').next() != Some("fuse") {
            return Err(OTHER_MOUNT);
        }
        let at = self.mount_point(Place::path(target)).await?;
        let mut own = Options {
            source: text_at(source.ptr())?,
            kind,
            read_only,
            daemon: Some(self.host()),
            ..Options::default()
        };
        let device = self.files.by_number(own.read(&text_at(options.ptr())?)?).or(Err(INVALID))?;
        if has(libc::MS_SYNCHRONOUS | libc::MS_NOEXEC) {
            self.ignore("`mount` with `sync` or `noexec`")?;
        }

        let filesystem = Filesystem::new(&self.kernel, own);
        device.object_as::<FuseDevice>().ok_or(INVALID)?.attach(&filesystem)?;
        self.kernel.reporter.count("FUSE mounts", 1);
        self.add_mount(filesystem, "/", at, read_only)
    }

    /// The absolute path of a directory, which may be on a mount.
    async fn mount_point(&self, place: Place) -> Result<String> {
        if let Some(spot) = self.find_on_mount(place, 0, false).await? {
            require(spot.inode.is_directory(), libc::ENOTDIR)?;
            return spot.path();
        }

        let path = self.resolve(place, true)?;
        require(self.node_at(&path)?.is_directory(), libc::ENOTDIR)?;
        Ok(path)
    }

    fn mounted_at(&self, at: &str) -> Option<Rc<Mount>> {
        self.fuse_mounts().into_iter().rfind(|mount| mount.at == at)
    }

    fn add_mount(&self, filesystem: Rc<Filesystem>, directory: &str, at: String, read_only: bool) -> Result {
        if at == "/" {
            return Err(Absent("a mount on `/`", libc::EPERM));
        }
        self.tell("mounts", at.clone());

        let session = filesystem.id.into();
        let line = FuseMount { at, session, directory: format!("/{}", directory.trim_start_matches('/')), read_only };
        match &self.container.propagation {
            Some(node) if node.mount(&line) => {
                let told = node.clone();
                filesystem.connection.on_end.set(Some(Box::new(move || told.disconnect(session))));
                self.kernel.fuse.on_nodes.borrow_mut().insert(session, OnNode { filesystem, node: node.clone() });
            }
            _ => self.container.state.fuse_mounts.mounts.borrow_mut().push(Mount::new(filesystem, line, None)),
        }
        Ok(0)
    }

    pub(super) async fn umount(&self, place: Place, flags: i32) -> Result {
        let at = self.mount_point(place).await?;
        let Some(mount) = self.mounted_at(&at) else { return self.unmount_directory(&at, flags) };
        if flags & libc::MNT_FORCE != 0 {
            mount.filesystem.connection.end();
        }

        let mut leaving = self.fuse_mounts();
        leaving.retain(|other| below(&mount.at, &other.at).is_some_and(|rest| !rest.is_empty()));
        // The list has one reference, and this call has another.
        let is_idle = leaving.is_empty() && Rc::strong_count(&mount) == 2;
        require(is_idle || flags & libc::MNT_DETACH != 0, libc::EBUSY)?;

        self.tell("unmounts", mount.at.clone());
        leaving.insert(0, mount);
        for mount in leaving.iter().rev() {
            if let Some(node) = self.container.propagation.as_ref().filter(|_| mount.on_node.is_some()) {
                node.unmount(&mount.at);
            }
            self.container.state.fuse_mounts.mounts.borrow_mut().retain(|other| !Rc::ptr_eq(other, mount));
        }
        self.kernel.follow_node_mounts();
        Ok(0)
    }
}
