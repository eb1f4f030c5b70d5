//! The files of a container: its own on the node's disk, its volumes, and what is mounted there.
//!
//! Every call looks the path up anew, as a kernel does; only open files stay where they are. Mounts without propagation
//! are those of the container's start: what a node mounts over them later is not seen.

use std::sync::Arc;

use stormglass_cache::fuse::Errno;

use super::fuse_tree::FuseTree;
use super::meter::{Caller, Meter};
use super::tree::{Done, FileTree, Reading, Space, Stat, Writing};
use super::{disk_tree, tree};
use crate::deployment::kubernetes::images::Launch;
use crate::deployment::kubernetes::machine::Spot;
use crate::outcome::outage::Access;
use crate::rt::errno;
use crate::rt::fs;

/// The files of one container.
pub struct NodeTree {
    launch: Launch,
}

/// Where a path leads.
enum At {
    Disk(String),
    Fuse(FuseTree, String),
}

impl NodeTree {
    /// Of a container that starts, or in which a program is to run. Makes its root and the places of its mounts.
    ///
    /// # Errors
    /// The disk's.
    pub async fn new(launch: Launch) -> Result<Self, Errno> {
        let root = launch.root();
        for dir in ["/tmp"].into_iter().chain(launch.spec.mounts.iter().map(|mount| mount.target.as_str())) {
            let made = fs::create_dir_all(&format!("{root}{}", tree::clean("/", dir))).await;
            made.map_err(|error| disk_tree::errno(&error))?;
        }
        Ok(Self { launch })
    }

    /// On a FUSE mount, dead or alive, waits count as an outage.
    fn meter(&self, path: &str) -> Meter {
        let on_fuse = matches!(self.launch.find(path), Ok((Spot::Fuse(..), _)) | Err(Errno(errno::ENOTCONN)));
        let recorder = self.launch.machine.images.recorder().filter(|_| on_fuse);

        // A stall lasts across restarts of a container. Each container has its own, since one may see a recovered mount and
        // another not.
        let spec = &self.launch.spec;
        Meter(recorder.map(|recorder| {
            let client = format!("pod-{}-{}-{}", spec.pod.name, spec.name, spec.pod.uid);
            Arc::new(Caller { recorder, client, pod: spec.pod.name.clone(), path: path.to_owned() })
        }))
    }

    fn find(&self, path: &str, write: bool) -> Result<At, Errno> {
        let (spot, read_only) = self.launch.find(path)?;
        if write && read_only {
            return Err(Errno::EROFS);
        }
        Ok(match spot {
            Spot::Disk(path) => At::Disk(path),
            Spot::Fuse(door, path) => At::Fuse(FuseTree::new(&self.launch.machine, door), path),
        })
    }
}

impl FileTree for NodeTree {
    fn stat<'a>(&'a self, path: &'a str) -> Done<'a, Stat> {
        self.meter(path).call("stat", Access::Read, async move {
            match self.find(path, false)? {
                At::Disk(path) => disk_tree::stat(&path).await,
                At::Fuse(fuse, path) => fuse.stat(path).await,
            }
        })
    }

    fn list<'a>(&'a self, path: &'a str) -> Done<'a, Vec<(String, bool)>> {
        self.meter(path).call("list", Access::Read, async move {
            match self.find(path, false)? {
                At::Disk(path) => disk_tree::list(&path).await,
                At::Fuse(fuse, path) => fuse.list(path).await,
            }
        })
    }

    fn open<'a>(&'a self, path: &'a str) -> Done<'a, Box<dyn Reading>> {
        let meter = self.meter(path);
        meter.clone().call("open", Access::Read, async move {
            match self.find(path, false)? {
                At::Disk(path) => disk_tree::open(&path).await,
                At::Fuse(fuse, path) => Ok(Box::new((fuse.open(path).await?, meter)) as Box<dyn Reading>),
            }
        })
    }

    fn create<'a>(&'a self, path: &'a str, append: bool) -> Done<'a, Box<dyn Writing>> {
        let meter = self.meter(path);
        meter.clone().call("create", Access::Write, async move {
            match self.find(path, true)? {
                At::Disk(path) => disk_tree::create(&path, append).await,
                At::Fuse(fuse, path) => Ok(Box::new((fuse.create(path, append).await?, meter)) as Box<dyn Writing>),
            }
        })
    }

    fn mkdir<'a>(&'a self, path: &'a str) -> Done<'a, ()> {
        self.meter(path).call("mkdir", Access::Write, async move {
            match self.find(path, true)? {
                At::Disk(path) => disk_tree::mkdir(&path).await,
                At::Fuse(fuse, path) => fuse.mkdir(path).await,
            }
        })
    }

    fn unlink<'a>(&'a self, path: &'a str) -> Done<'a, ()> {
        self.meter(path).call("unlink", Access::Write, async move {
            match self.find(path, true)? {
                At::Disk(path) => disk_tree::unlink(&path).await,
                At::Fuse(fuse, path) => fuse.remove(path, false).await,
            }
        })
    }

    fn rmdir<'a>(&'a self, path: &'a str) -> Done<'a, ()> {
        Box::pin(async move {
            if self.launch.spec.mounts.iter().any(|mount| mount.target.trim_end_matches('/') == path) {
                return Err(Errno::EBUSY);
            }
            let meter = self.meter(path);
            match self.find(path, true)? {
                At::Disk(path) => disk_tree::rmdir(&path).await,
                At::Fuse(fuse, path) => meter.change("rmdir", fuse.remove(path, true)).await,
            }
        })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> Done<'a, ()> {
        Box::pin(async move {
            let meter = self.meter(from);
            match (self.find(from, true)?, self.find(to, true)?) {
                (At::Disk(from), At::Disk(to)) => disk_tree::rename(&from, &to).await,
                (At::Fuse(fuse, from), At::Fuse(other, to)) if fuse.same(&other) => {
                    meter.change("rename", fuse.rename(from, to)).await
                }
                _ => Err(Errno::EXDEV),
            }
        })
    }

    fn mount_points(&self) -> Vec<String> {
        let targets = self.launch.spec.mounts.iter().map(|mount| tree::clean("/", &mount.target));
        std::iter::once("/".to_owned()).chain(targets).collect()
    }

    fn space<'a>(&'a self, path: &'a str) -> Done<'a, Space> {
        self.meter(path).call("statfs", Access::Read, async move {
            match self.find(path, false)? {
                At::Disk(on_node) => {
                    let space = fs::space(&on_node).await.map_err(|error| disk_tree::errno(&error))?;
                    let source = if path == "/" { "overlay" } else { "disk" };
                    Ok(Space { source, total: space.total, available: space.available })
                }
                At::Fuse(fuse, _) => fuse.space().await,
            }
        })
    }
}
