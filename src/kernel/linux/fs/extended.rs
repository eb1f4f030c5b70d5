//! Extended attributes on the simulated disks, as xattr(7) describes them for ext4.

use libc::{ENODATA, EOPNOTSUPP, EPERM, ERANGE};
use stormglass_lab::world::disk::ExtendedAttributes;

use super::layers::{Fixed, Node};
use super::path::{Place, bytes_of, text_of};
use crate::container::Capability;
use crate::linux::process::Process;
use crate::linux::{Absent, Errno, Result, require};
use crate::real::{Arg, Ptr};

/// `XATTR_NAME_MAX` and `XATTR_SIZE_MAX`.
const LONGEST_NAME: usize = 255;
const LONGEST_VALUE: usize = 1 << 16;

/// Copies a value or a list into a buffer. Without room, the caller asks for the length.
fn give(bytes: &[u8], into: Ptr, room: usize) -> Result {
    if room > 0 {
        require(bytes.len() <= room, ERANGE)?;
        into.write_bytes(bytes)?;
    }
    Ok(bytes.len())
}

fn read_name(name: Ptr) -> Result<String> {
    let name = name.c_string()?;
    require((1..=LONGEST_NAME).contains(&name.len()), ERANGE)?;
    Ok(text_of(&name))
}

impl Process {
    /// The twelve calls are four operations, each on a path, on a link and on a descriptor.
    pub async fn extended_call(&self, number: i64, [a, b, c, d, e, _]: [Arg; 6]) -> Result {
        let index = (number - libc::SYS_setxattr) as usize;
        let (place, flags) =
            [(Place::path(a), 0), (Place::path(a), libc::AT_SYMLINK_NOFOLLOW), (Place::fd(a), 0)][index % 3];
        let (node, path) = self.find(place, flags)?;
        let mut all = self.extended_attributes(&node, path.as_deref());
        let shown = self.name_of(place, path.as_deref());

        match number - (index % 3) as i64 {
            libc::SYS_listxattr => {
                all.retain(|name, _| !name.starts_with("trusted.") || self.is_privileged());
                let list = Vec::from_iter(all.keys().flat_map(|name| bytes_of(name).into_iter().chain([0])));
                return give(&list, b.ptr(), c.size());
            }
            libc::SYS_getxattr => {
                let name = read_name(b.ptr())?;
                self.check_attribute(&node, &shown, &name, false)?;
                return give(all.get(&name).ok_or(Errno(ENODATA))?, c.ptr(), d.size());
            }
            libc::SYS_setxattr => {
                require(e.int() & !(libc::XATTR_CREATE | libc::XATTR_REPLACE) == 0, libc::EINVAL)?;
                let name = read_name(b.ptr())?;
                require(d.size() <= LONGEST_VALUE, libc::E2BIG)?;
                self.check_attribute(&node, &shown, &name, true)?;

                let exists = all.insert(name, c.ptr().with_bytes(d.size(), <[u8]>::to_vec)?).is_some();
                require(!exists || e.int() & libc::XATTR_CREATE == 0, libc::EEXIST)?;
                require(exists || e.int() & libc::XATTR_REPLACE == 0, ENODATA)?;
            }
            _ => {
                let name = read_name(b.ptr())?;
                self.check_attribute(&node, &shown, &name, true)?;
                all.remove(&name).ok_or(Errno(ENODATA))?;
            }
        }

        let node = match &path {
            Some(path) => self.to_change(path).and_then(|_| self.copy_up(path))?,
            None => node,
        };
        let timed = self.kernel.page_cache().set_extended_attributes(node.id, &shown, all);
        if timed.result.is_ok() {
            self.kernel.notify(node.id, libc::IN_ATTRIB | node.event_flag());
            self.kernel.update(&node, |_| ())?;
        }
        self.kernel.finish(timed).await.map(|()| 0)
    }

    /// Those that a file has on its disk, or in the image.
    pub(super) fn extended_attributes(&self, node: &Node, path: Option<&str>) -> ExtendedAttributes {
        if node.fixed.is_none() {
            return self.kernel.page_cache().extended_attributes(node.id);
        }

        let entry = path.zip(self.settings.image.as_ref()).and_then(|(path, image)| image.tree().get(path));
        entry.and_then(|entry| entry.extended.as_deref().cloned()).unwrap_or_default()
    }

    /// Whether the process may read an attribute, or change it.
    fn check_attribute(&self, node: &Node, path: &str, name: &str, changes: bool) -> Result<()> {
        let (namespace, rest) = name.split_once('.').ok_or(Errno(EOPNOTSUPP))?;
        let refusal = if changes { EPERM } else { ENODATA };
        let action = || format!("use the attribute `{name}` of {path}");

        match namespace {
            "user" | "trusted" | "security" if rest.is_empty() => Err(Errno(libc::EINVAL)),
            "user" => {
                require([libc::S_IFREG, libc::S_IFDIR].contains(&node.kind()), refusal)?;
                self.check_access(node, path, if changes { libc::W_OK } else { libc::R_OK })
            }
            _ if matches!(node.fixed, Some(Fixed::Device(_) | Fixed::Open(_))) => Err(Errno(EOPNOTSUPP)),
            // A server outside of a container is root of its whole machine.
            "trusted" if self.container.runtime.is_none() => require(self.is_privileged(), refusal),
            "trusted" => self.refuse_unless(self.has_capability(Capability::Administer), refusal, action),
            "security" if changes => {
                let is_administered = rest != "capability" && self.container.runtime.is_some();
                let needed = if is_administered { Capability::Administer } else { Capability::SetFileCapabilities };
                self.refuse_unless(self.has_capability(needed), EPERM, action)
            }
            "security" => Ok(()),
            // `cp` and `install` fall back on `chmod` after this error.
            "system" if changes && rest.starts_with("posix_acl_") => Err(Absent("an access control list", EOPNOTSUPP)),
            "system" if rest.starts_with("posix_acl_") => Err(Errno(ENODATA)),
            _ => Err(Errno(EOPNOTSUPP)),
        }
    }
}
