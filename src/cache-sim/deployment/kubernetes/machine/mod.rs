//! A node's machine: containers as processes of the world, mounts as disks of the world.
//!
//! It is the [`Executor`](stormglass_kube::machine::Executor) of the shared node, and adds FUSE mounts. Differs:
//! a container's processes run on the node's own host, so
//! an address that a pod has of its own is a name only, and a program that listens needs the node's network.

mod container;
mod error_exits;
mod roots;
mod runtime;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

pub use container::{Container, Home, Lived, Log, Part, mount_of, on_node};
pub use error_exits::quoted_error;
pub(crate) use error_exits::{EXITED_WITH_CODE, ErrorExit};
pub(crate) use roots::is_in_a_container;
pub(super) use roots::root_of;

use stormglass_cache::fuse::Errno;
use stormglass_kube::csi::driver::CsiDrivers;
use stormglass_kube::csi::fluid::FLUID_DRIVER;
use stormglass_kube::csi::mount::{FileSystem, MountTable, Place, below};
use stormglass_kube::machine::Base;
pub use stormglass_kube::machine::MachineTimes;
use stormglass_kube::volume::cloud::MemoryCloud;

use super::desk::Desk;
use super::fuse_server::FuseDoor;
use super::images::Images;
use crate::base::{HostId, ProcessId, SimTime};
use crate::rt::chan::watch;
use crate::rt::errno;

/// Which machine it is.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The node's name.
    pub node: String,
    /// Its host in the world.
    pub host: HostId,
    /// Its address.
    pub ip: Ipv4Addr,
    /// Its number, from which its pods' addresses follow.
    pub number: u8,
}

/// What the machine keeps beside the shared state.
#[derive(Default)]
pub struct Own {
    /// Where the world shows the disks of devices and memory: by file system.
    shown: BTreeMap<FileSystem, String>,
    doors: BTreeMap<u64, FuseDoor>,
    /// The containers that have ever mounted a fuse.
    mounted: BTreeSet<String>,
    /// The containers that have unmounted their fuse, in their `preStop` hook or at SIGTERM.
    unmounted: BTreeSet<String>,
    /// The containers whose fuse another server has unmounted.
    displaced: BTreeSet<String>,
    /// The containers that have unmounted another server's fuse in place of their own, each with the path.
    displacers: BTreeMap<String, String>,
    /// Containers that are forgotten.
    past: Vec<Lived>,
    error_exits: Vec<ErrorExit>,
    /// The directories of replaced or removed containers, until the harness removes them.
    unused_roots: Vec<String>,
}

/// Where a path of the node really is.
#[derive(Clone)]
pub enum Spot {
    /// On a disk, at this path of the node's host.
    Disk(String),
    /// Behind a fuse, at this path of it.
    Fuse(FuseDoor, String),
}

/// One node's machine. Clones are the same machine.
#[derive(Clone)]
pub struct Machine {
    /// Which it is.
    pub id: Identity,
    /// CSI plugins that are registered with its kubelet.
    pub drivers: CsiDrivers,
    pub(super) desk: Desk,
    pub(super) images: Arc<Images>,
    pub(super) base: Arc<Base<Self>>,
}

impl Machine {
    /// A machine with nothing on it.
    pub fn new(id: Identity, desk: Desk, images: Arc<Images>, cloud: Arc<MemoryCloud>, times: MachineTimes) -> Self {
        let base = Base::new(id.node.clone(), id.number, cloud, times);
        Self { id, drivers: base.drivers.clone(), desk, images, base }
    }

    /// Looks at the containers, oldest first.
    pub fn containers<R>(&self, look: impl FnOnce(&[Container]) -> R) -> R {
        look(&self.base.state().containers)
    }

    /// Counts beginnings, ends and removals of containers: whoever saw this number before finds the same ones running.
    pub fn turns(&self) -> u64 {
        self.base.turns()
    }

    /// Looks at the lives of all processes that containers ever had here, in no particular order.
    pub fn lives(&self, look: impl FnOnce(&[Lived])) {
        let state = self.base.state();
        let now = state.containers.iter().filter(|c| c.process.is_some()).map(Lived::of);
        let all: Vec<Lived> = state.own.past.iter().cloned().chain(now).collect();
        look(&all);
    }

    /// The mount table.
    pub fn table(&self) -> MountTable {
        self.base.state().table.clone()
    }

    /// Looks at the mount table.
    pub fn look_at_table<R>(&self, look: impl FnOnce(&MountTable) -> R) -> R {
        look(&self.base.state().table)
    }

    /// Told by the harness: notes which containers have ended. Gives how many had.
    pub fn settle(&self, now: SimTime, running: impl Fn(ProcessId) -> bool) -> usize {
        let mut state = self.base.state();
        let mut ended = Vec::new();
        let mut error_exits = Vec::new();
        for container in state.containers.iter_mut().filter(|c| c.runs()) {
            if container.process.is_some_and(|process| !running(process)) {
                container.ended(now);
                ended.push(container.record.id.0.clone());
                error_exits.extend(ErrorExit::of(container));
                if matches!(container.part, Part::CsiPlugin) {
                    self.drivers.unregister(FLUID_DRIVER);
                }
            }
        }
        state.own.error_exits.extend(error_exits);
        ended.iter().for_each(|id| state.table.server_died(id));
        drop(state);
        if !ended.is_empty() {
            self.base.bump();
        }
        ended.len()
    }

    /// The power goes: containers, sandboxes and mounts with it. Disks and images stay.
    pub fn power_lost(&self, now: SimTime) {
        self.drivers.unregister(FLUID_DRIVER);
        let mut state = self.base.state();
        state.containers.iter_mut().filter(|c| c.runs()).for_each(|c| c.ended(now));
        state.lose_power();
        state.own.doors.clear();
        state.own.shown.clear();
        drop(state);
        self.base.bump();
    }

    /// Notes that a container ends for want of memory. Gives whether it runs.
    pub fn out_of_memory(&self, container: &str) -> bool {
        let mut state = self.base.state();
        let found = state.containers.iter_mut().find(|c| c.runs() && c.record.id.0 == container);
        found.map(|container| container.oom = true).is_some()
    }

    /// Where the path is, mounts followed.
    ///
    /// # Errors
    /// `ENOTCONN` behind a fuse whose server is dead; `EIO` on a disk that the world does not show.
    pub fn find(&self, path: &str) -> Result<Spot, Errno> {
        let state = self.base.state();
        let place = state.table.resolve(path).map_err(|_| Errno(errno::ENOTCONN))?;
        state.own.spot(&place)
    }

    /// As [`Self::find`], for a container that still sees the mounts `own`. Also gives whether writes are refused.
    ///
    /// # Errors
    /// As [`Self::find`].
    pub fn find_in(&self, own: Option<&MountTable>, path: &str) -> Result<(Spot, bool), Errno> {
        let state = self.base.state();
        let gone = Errno(errno::ENOTCONN);
        let place = own.unwrap_or(&state.table).resolve(path).map_err(|_| gone)?;
        if !state.table.answers(&place.fs) {
            return Err(gone);
        }
        Ok((state.own.spot(&place)?, place.read_only))
    }

    /// A fuse server of the container has mounted itself at the node's path.
    pub fn mount_fuse(&self, target: &str, server: &str, door: FuseDoor) -> u64 {
        let mut state = self.base.state();
        let session = state.table.mount_fuse(target, server);
        state.own.doors.insert(session, door.of_session(session));
        state.own.mounted.insert(server.into());
        session
    }

    /// Whether this container has ever mounted a fuse here.
    pub(crate) fn has_mounted(&self, container: &str) -> bool {
        self.base.state().own.mounted.contains(container)
    }

    /// Unmounts what fuse servers that are dead by now left at the node's path.
    pub fn clear_dead_fuses(&self, target: &str) {
        let mut state = self.base.state();
        let dead = |table: &MountTable| table.at(target).last().is_some_and(|mount| !table.answers(&mount.place.fs));
        while dead(&state.table) && state.table.unmount(target).is_ok() {}
    }

    /// A fuse server has ended in good order; a mount on which others stand stays.
    pub fn unmount_fuse(&self, target: &str) {
        let state = &mut *self.base.state();
        if state.table.unmount(target).is_ok() {
            state.own.end_unused_sessions(&state.table);
        }
    }

    /// Unmounts the path for `server`, unless that has not mounted it or has unmounted it before.
    pub(crate) fn unmount_fuse_of(&self, target: &str, server: &str) {
        if self.has_mounted(server) && self.base.state().own.unmounted.insert(server.into()) {
            self.note_displaced(target, server);
            self.unmount_fuse(target);
        }
    }

    /// Call before `server` unmounts the path: the topmost mount there may be another server's.
    fn note_displaced(&self, target: &str, server: &str) {
        let mut state = self.base.state();
        let top = state.table.at(target).last().map(|mount| mount.place.fs.clone());
        if let Some(FileSystem::Fuse { server: other, .. }) = top
            && other != server
        {
            state.own.displaced.insert(other);
            state.own.displacers.insert(server.into(), target.into());
        }
    }

    /// A path whose topmost mount is dead, because its server has unmounted another server's mount in its place.
    pub(crate) fn covered_by_dead_twin(&self) -> Option<String> {
        let state = self.base.state();

        for (displacer, target) in &state.own.displacers {
            if let Some(top) = state.table.at(target).last()
                && matches!(&top.place.fs, FileSystem::Fuse { server, .. } if server == displacer)
                && !state.table.answers(&top.place.fs)
            {
                return Some(target.clone());
            }
        }
        None
    }

    /// Whether the container of this pod that ended last did so in good order, after another fuse server had unmounted it.
    pub(crate) fn was_displaced(&self, pod: &str) -> bool {
        let state = self.base.state();
        let ended = state.containers.iter().rfind(|one| one.spec.pod.uid == pod && one.record.exit.is_some());
        ended.is_some_and(|one| {
            state.own.displaced.contains(&one.record.id.0)
                && one.record.exit.as_ref().is_some_and(|exit| exit.code == 0)
        })
    }

    /// Whether the server of a fuse session lives.
    pub fn fuse_lives(&self, session: u64) -> bool {
        let state = self.base.state();
        let alive = state.table.answers(&FileSystem::Fuse { session, server: String::new() });
        alive && state.own.doors.contains_key(&session)
    }

    /// Told whenever a container has begun, ended or gone.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.base.changes()
    }
}

impl Own {
    /// As in Linux, a fuse session ends with its last mount, and its server is told so.
    fn end_unused_sessions(&mut self, table: &MountTable) {
        let mounts = table.mounts();
        self.doors.retain(|door, _| {
            mounts.iter().any(|mount| matches!(mount.place.fs, FileSystem::Fuse { session, .. } if session == *door))
        });
    }

    fn spot(&self, place: &Place) -> Result<Spot, Errno> {
        match &place.fs {
            FileSystem::Host => Ok(Spot::Disk(place.path.clone())),
            FileSystem::Fuse { session, .. } => {
                let door = self.doors.get(session).cloned().ok_or(Errno(errno::ENOTCONN))?;
                Ok(Spot::Fuse(door, place.path.clone()))
            }
            fs => self.shown.get(fs).map(|at| Spot::Disk(below(at, &place.path))).ok_or(Errno::EIO),
        }
    }
}
