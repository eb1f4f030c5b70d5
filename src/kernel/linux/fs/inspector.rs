//! An [`Inspector`] is a process that never runs, so it sees the image, the mounts and the disks as its host's programs do.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use libc::{S_IFDIR, S_IFLNK, S_IFREG};
use stormglass_lab::base::{HostId, Seed};
use stormglass_lab::rt::backend::Files;

use super::layers::Node;
use super::path::parent;
use crate::container::below;
use crate::image::tree::EPOCH;
use crate::inspect::{CoreFile, Found, Inspector, ProcessInfo};
use crate::linux::{Body, Kernel, Process, Result};
use crate::settings::Settings;

/// Servers keep no data here.
const NO_DATA: [&str; 5] = ["/etc", "/run", "/usr/lib", "/var/log", "/var/run"];

struct Idle;

impl Body for Idle {
    fn stop(&self, _: &Process) {}
}

struct Onlooker(Process);

impl Kernel {
    /// Looks at a host as a program with these settings would.
    pub fn inspect(self: &Rc<Self>, host: HostId, mut settings: Settings) -> Box<dyn Inspector> {
        settings.container.get_or_insert_with(|| self.containers.borrow_mut().entry(host).or_default().clone());
        settings.init = false;

        let process = Process::on_host(self.clone(), host, Rc::new(settings), |name| Seed(0).stream(name, 0), Idle);
        process.credentials.borrow_mut().is_runtime = true;
        Box::new(Onlooker(process))
    }
}

impl Onlooker {
    fn path(&self, path: &str, follow: bool) -> Result<String> {
        self.0.resolve_from(&self.0.settings.directory, path.as_bytes(), follow)
    }

    /// A file with all that was stored into its mappings.
    fn file(&self, path: &str) -> Result<Node> {
        for process in self.0.executables_on_network() {
            process.collect_stores();
        }
        self.0.node_at(&self.path(path, true)?)
    }

    /// The names in a directory that are on a disk, or lead to one.
    fn names_on_disk(&self, path: &str, node: &Node) -> BTreeSet<String> {
        let kernel = &self.0.kernel;
        let mut names = BTreeSet::from_iter(self.0.container.names_in(path).map(String::from));
        if node.fixed.is_none() {
            names.extend(kernel.page_cache().names(node.id).unwrap_or_default());
        }
        names
    }

    fn is_data(&self, path: &str, node: &Node) -> bool {
        let is_provided = node.attributes.changed.as_secs() == EPOCH || self.0.settings.files.contains_key(path);
        !is_provided && NO_DATA.iter().all(|directory| below(directory, path).is_none())
    }
}

impl Inspector for Onlooker {
    fn resolve(&self, path: &str) -> io::Result<String> {
        Ok(self.path(path, true)?)
    }

    fn find(&self, path: &str) -> io::Result<Found> {
        let path = self.path(path, false)?;
        let node = self.0.node_at(&path)?;

        Ok(match node.kind() {
            S_IFDIR => {
                Found::Directory((&self.names_on_disk(&path, &node) | &self.0.lower_names(&path)).into_iter().collect())
            }
            S_IFLNK => Found::Link(String::from_utf8_lossy(&self.0.content(&node)?.bytes(0, node.len)?).into()),
            S_IFREG => Found::File { len: node.len },
            _ => Found::Other,
        })
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        let node = self.file(path)?;
        self.0.content(&node)?.bytes(0, node.len)
    }

    fn files_on_disks(&self) -> Vec<(String, bool)> {
        let mut files = Vec::new();
        let mut left = vec!["/".to_owned()];

        while let Some(path) = left.pop() {
            let Ok(node) = self.0.node_at(&path) else { continue };
            let is_on_disk = node.fixed.is_none() && !self.0.kernel.page_cache().is_volatile(node.id.disk);

            if node.is_directory() {
                left.extend(
                    self.names_on_disk(&path, &node)
                        .iter()
                        .map(|name| format!("{}/{name}", path.trim_end_matches('/'))),
                );
            } else if is_on_disk && node.kind() == S_IFREG && node.len > 0 {
                files.push((path.clone(), self.is_data(&path, &node)));
            }
        }
        files
    }

    fn changed_at(&self, path: &str) -> io::Result<Duration> {
        Ok(self.file(path)?.attributes.changed)
    }

    fn create(&self, path: &str, content: &[u8]) -> io::Result<()> {
        let path = self.path(path, false)?;
        self.0.copy_up(parent(&path))?;
        self.0.put(&path, self.0.new_attributes(S_IFREG | 0o644), Some(content))?;
        Ok(())
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let path = self.path(path, false)?;
        let on_disk = self.0.to_remove(&path)?;

        self.0.kernel.disks.remove_file(self.0.host(), &on_disk).result?;
        self.0.hide(&path);
        Ok(())
    }

    fn flip(&self, path: &str, offset: u64, mask: u8) -> io::Result<()> {
        let kernel = &self.0.kernel;
        let file = self.file(path)?.id;
        kernel.page_cache().flip(file, offset as usize, mask)?;

        let Some(mirror) = kernel.mirrors.of(file) else { return Ok(()) };
        let byte = kernel.disks.content(file, |bytes| bytes[offset as usize])?;
        mirror.write(offset as usize, &[byte])
    }

    fn truncate(&self, path: &str, len: u64) -> io::Result<()> {
        let kernel = &self.0.kernel;
        let file = self.file(path)?.id;
        kernel.page_cache().cut_off(file, len)?;
        kernel.mirrors.of(file).map_or(Ok(()), |mirror| mirror.set_len(len as usize))
    }

    fn processes(&self) -> Vec<ProcessInfo> {
        self.0.snapshots().iter().map(|snapshot| snapshot.info()).collect()
    }

    fn write_core(&self, index: usize, to: &mut dyn CoreFile) -> io::Result<()> {
        self.0.snapshots().get(index).ok_or(io::ErrorKind::NotFound)?.write_core(to)
    }
}
