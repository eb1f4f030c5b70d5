//! The access control lists of Linux. A simulated disk has none, and those of other systems are not read.

use std::io;
use std::path::Path;

/// The tags of a list's entries, from `linux/posix_acl.h`.
const NAMED_USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const NAMED_GROUP: u16 = 0x08;
/// A list begins with its version. Each entry has a tag, permissions and an ID, all little-endian.
const HEADER_BYTES: usize = 4;
const ENTRY_BYTES: usize = 8;

/// The bits of `mode` that the entry at `path` does not give to every user whom they would cover without its list.
pub(super) fn withheld(path: &Path, mode: u32) -> u32 {
    system::access_list(path).map_or(0, |list| withheld_by(&list, mode))
}

/// Gives the file at `path` the list that it would have got if it had been made in `dir`. That may change its mode.
pub(super) fn inherit(path: &Path, dir: &Path) -> io::Result<()> {
    let wanted = system::default_list(dir);
    if wanted.is_none() && system::access_list(path).is_none() {
        return Ok(());
    }

    match system::set_access_list(path, &wanted.unwrap_or_default()) {
        // The file lies on another file system than `dir`.
        Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(()),
        set => set,
    }
}

/// With a list, the group bits of a mode are only the upper limit of its entries.
fn withheld_by(list: &[u8], mode: u32) -> u32 {
    let mask = mode >> 3 & 0o7;
    let mut for_group = mask;
    let mut for_others = mode & 0o7;

    let (entries, _) = list.get(HEADER_BYTES..).unwrap_or_default().as_chunks::<ENTRY_BYTES>();
    for entry in entries {
        let tag = u16::from_le_bytes([entry[0], entry[1]]);
        let granted = u32::from(entry[2]) & mask;
        if matches!(tag, NAMED_USER | OWNING_GROUP) {
            for_group &= granted;
        }
        if matches!(tag, NAMED_USER | NAMED_GROUP) {
            for_others &= granted;
        }
    }
    mode & 0o077 & !(for_group << 3 | for_others)
}

#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "extended attributes have no safe wrapper in std")]
mod system {
    use std::ffi::{CStr, CString};
    use std::io;
    use std::os::unix::ffi::OsStrExt;
    use std::path::Path;

    const ACCESS: &CStr = c"system.posix_acl_access";
    const DEFAULT: &CStr = c"system.posix_acl_default";

    pub fn access_list(path: &Path) -> Option<Vec<u8>> {
        read(path, ACCESS)
    }

    pub fn default_list(dir: &Path) -> Option<Vec<u8>> {
        read(dir, DEFAULT)
    }

    fn read(path: &Path, name: &CStr) -> Option<Vec<u8>> {
        let path = CString::new(path.as_os_str().as_bytes()).ok()?;
        let get = |list: &mut [u8]| {
            // SAFETY: both strings end with NUL, and the kernel writes at most the length of `list`.
            let length = unsafe { libc::getxattr(path.as_ptr(), name.as_ptr(), list.as_mut_ptr().cast(), list.len()) };
            usize::try_from(length).ok()
        };

        let mut list = vec![0; get(&mut [])?];
        let length = get(&mut list)?;
        list.truncate(length);
        Some(list)
    }

    /// An empty list removes the one that is there.
    pub fn set_access_list(path: &Path, list: &[u8]) -> io::Result<()> {
        let path = CString::new(path.as_os_str().as_bytes())?;
        // SAFETY: both strings end with NUL, and the kernel reads only the length of `list`.
        let result = unsafe { libc::lsetxattr(path.as_ptr(), ACCESS.as_ptr(), list.as_ptr().cast(), list.len(), 0) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::io;
    use std::path::Path;

    pub const fn access_list(_: &Path) -> Option<Vec<u8>> {
        None
    }

    pub const fn default_list(_: &Path) -> Option<Vec<u8>> {
        None
    }

    pub fn set_access_list(_: &Path, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(entries: &[(u16, u8)]) -> Vec<u8> {
        let bytes = entries.iter().flat_map(|(tag, granted)| [*tag as u8, 0, *granted, 0, 0, 0, 0, 0]);
        [2, 0, 0, 0].into_iter().chain(bytes).collect()
    }

    #[test]
    fn a_mode_keeps_only_what_every_entry_grants() {
        assert_eq!(withheld_by(&list(&[(NAMED_USER, 6), (OWNING_GROUP, 0)]), 0o660), 0o060);
        assert_eq!(withheld_by(&list(&[(NAMED_USER, 6), (OWNING_GROUP, 4)]), 0o664), 0o020);
        assert_eq!(withheld_by(&list(&[(NAMED_USER, 0), (OWNING_GROUP, 4)]), 0o644), 0o044);
        assert_eq!(withheld_by(&list(&[(OWNING_GROUP, 4), (NAMED_GROUP, 0)]), 0o644), 0o004);
    }
}
