//! The directory of a mount. A mount that died stays on it until the next one is there, so that calls fail instead of reaching the
//! directory beneath, where the next mount would hide what they wrote.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use fuser::{Config, Filesystem, MountOption, Session, SessionACL};
use rustix::mount::{MountFlags, UnmountFlags};
use rustix::process::{getgid, getuid};

use crate::mount::is_mounted;
use crate::private::resolve;
use crate::{Error, Result, data_dir};

const SOURCE: &str = "stormglass";

/// An absolute path without links.
pub struct MountPoint(PathBuf);

impl MountPoint {
    pub fn new(path: &Path) -> Self {
        Self(resolve(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Makes the directory if it is missing. It must be empty, or have a dead mount.
    pub fn require_free(&self) -> Result {
        if self.is_dead() {
            return Ok(());
        }
        data_dir::create(&self.0)?;
        match fs::read_dir(&self.0).map_err(Error::at(&self.0))?.next() {
            _ if is_mounted(&self.0) => Err(Error::Refused(format!("{} is mounted already", self.0.display()))),
            Some(_) => Err(Error::Refused(format!("{} is not empty; name an empty directory", self.0.display()))),
            None => Ok(()),
        }
    }

    pub fn mount<F: Filesystem>(&self, files: F, allow_other: bool) -> Result<Session<F>> {
        let mut config = Config::default();
        config.mount_options =
            vec![MountOption::FSName(SOURCE.into()), MountOption::DefaultPermissions, MountOption::NoAtime];
        config.acl = if allow_other { SessionACL::All } else { SessionACL::Owner };
        let cannot = |error: io::Error| {
            let needs = "mounting needs /dev/fuse, and root or the package fuse3";
            Error::Refused(format!("cannot mount {}: {error}; {needs}", self.0.display()))
        };
        if self.is_dead() {
            match self.mount_over_dead(allow_other) {
                Ok(device) => return Session::from_fd(files, device, config.acl, config).map_err(cannot),
                // fusermount3 does not mount over a dead mount.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => self.detach_dead(),
                Err(error) => return Err(cannot(error)),
            }
        }
        self.require_free()?;
        let beneath = File::open(&self.0).map_err(Error::at(&self.0))?;
        let session = Session::new(files, &self.0, &config).map_err(cannot)?;
        // Dropping the session unmounts, which shows the files again.
        match fs::read_dir(format!("/proc/self/fd/{}", beneath.as_raw_fd())).into_iter().flatten().next() {
            Some(_) => Err(Error::Refused(format!(
                "a program wrote to {} while nothing was mounted there; move its files away, and start again",
                self.0.display()
            ))),
            None => Ok(session),
        }
    }

    /// fuser opens the directory before it mounts, which a dead mount refuses.
    fn mount_over_dead(&self, allow_other: bool) -> io::Result<OwnedFd> {
        // One dead mount is cover enough.
        while self.layers() > 1 && self.is_dead() {
            rustix::mount::unmount(&self.0, UnmountFlags::DETACH)?;
        }
        let device = File::options().read(true).write(true).open("/dev/fuse")?;
        let options = std::ffi::CString::new(format!(
            "fd={},rootmode=40000,user_id={},group_id={},default_permissions{}",
            device.as_raw_fd(),
            getuid().as_raw(),
            getgid().as_raw(),
            if allow_other { ",allow_other" } else { "" }
        ))?;
        let flags = MountFlags::NODEV | MountFlags::NOSUID | MountFlags::NOATIME;
        rustix::mount::mount(SOURCE, &self.0, "fuse", flags, options.as_c_str())?;
        Ok(device.into())
    }

    fn is_dead(&self) -> bool {
        rustix::fs::statfs(&self.0)
            .is_err_and(|errno| matches!(errno.raw_os_error(), libc::ENOTCONN | libc::ECONNABORTED))
    }

    /// How many mounts of the cache are stacked here.
    fn layers(&self) -> usize {
        let escaped = |byte: &u8| match byte {
            b' ' | b'\t' | b'\n' | b'\\' => format!("\\{byte:03o}").into_bytes(),
            _ => vec![*byte],
        };
        let path: Vec<u8> = self.0.as_os_str().as_bytes().iter().flat_map(escaped).collect();
        let start = [SOURCE.as_bytes(), &path, b"fuse "].join(&b' ');
        let table = fs::read("/proc/self/mounts").unwrap_or_default();
        table.split(|byte| *byte == b'\n').filter(|line| line.starts_with(&start)).count()
    }

    /// Unmounts the topmost mount, even if somebody is still in it. Gives whether it could.
    pub fn detach(&self) -> bool {
        let by_helper = || std::process::Command::new("fusermount3").arg("-uzq").arg(&self.0).status();
        let done = rustix::mount::unmount(&self.0, UnmountFlags::DETACH).is_ok()
            || by_helper().is_ok_and(|status| status.success());
        if !done {
            tracing::warn!(point = %self.0.display(), "cannot unmount");
        }
        done
    }

    /// Uncovers the directory, unless a live mount is on it.
    pub fn detach_dead(&self) {
        while self.is_dead() && self.detach() {}
    }
}
