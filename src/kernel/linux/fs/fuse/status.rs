//! Attributes on a mount: `stat`, the calls that change them, extended attributes, and permissions.

use std::time::Duration;

use super::caller::unless_unimplemented;
use super::inode::WHOLE_FILE;
use super::walk::{Spot, Walker};
use super::wire::{Body, Fields, Opcode, Status, UNIMPLEMENTED};
use crate::linux::fs::status::{NewTime, Stat};
use crate::linux::memory::PAGE;
use crate::linux::process::Process;
use crate::linux::{Errno, Result, require};
use crate::real::{Arg, Ptr};

/// `XATTR_SIZE_MAX`.
const LONGEST_VALUE: usize = 64 << 10;

/// The `FATTR_*` flags.
mod sets {
    pub const MODE: u32 = 1;
    pub const OWNER: [u32; 2] = [1 << 1, 1 << 2];
    pub const LEN: u32 = 1 << 3;
    pub const TIME: [u32; 2] = [1 << 4, 1 << 5];
    pub const HANDLE: u32 = 1 << 6;
    pub const TIME_TO_NOW: [u32; 2] = [1 << 7, 1 << 8];
    pub const LOCK_OWNER: u32 = 1 << 9;
}

#[derive(Clone, Copy)]
pub enum Change {
    Mode(u32),
    /// `u32::MAX` leaves the user or the group as it is.
    Owner([u32; 2]),
    Times([NewTime; 2]),
    Len {
        len: i64,
        handle: Option<u64>,
    },
}

impl Process {
    /// The attributes. The daemon is asked if the cached ones have expired, or if one of the `wanted` ones is out of date.
    pub(super) async fn status_of(&self, spot: &Spot, wanted: u32, handle: Option<u64>) -> Result<Status> {
        let filesystem = spot.filesystem();
        let inode = &spot.inode;
        inode.require_current()?;
        if wanted == 0 || inode.outdated.get() & wanted == 0 && filesystem.now() < inode.valid_until.get() {
            return Ok(inode.status.get());
        }

        let asked_at = filesystem.version();
        let body = Body::default().ints([handle.is_some().into(), 0]).longs([handle.unwrap_or(0)]);
        let status = Fields(&self.ask(spot, Opcode::GetAttr, body).await?).attributes()?;
        filesystem.take_status(inode, status, asked_at)?;
        Ok(status)
    }

    pub(super) async fn describe_on_mount(&self, spot: &Spot, wanted: u32, flags: i32) -> Result<Stat> {
        self.require_admitted(spot)?;
        if flags & libc::AT_STATX_FORCE_SYNC != 0 {
            spot.inode.outdate(libc::STATX_BASIC_STATS);
        }

        let wanted = if flags & libc::AT_STATX_DONT_SYNC == 0 { wanted } else { 0 };
        let status = self.status_of(spot, wanted, None).await?;
        Ok(Stat {
            device: spot.filesystem().id.into(),
            inode: status.number,
            links: status.links.into(),
            len: status.len,
            block_size: status.block_size.checked_ilog2().map_or(PAGE as u64, |bits| 1 << bits),
            blocks: status.blocks,
            attributes: status.attributes,
        })
    }

    /// Without `allow_other`, a mount is its owner's alone. That keeps root out too.
    fn require_admitted(&self, spot: &Spot) -> Result<()> {
        let options = &spot.filesystem().options;
        require(options.allows_others || options.owner == self.user(), libc::EACCES)
    }

    /// Checks `R_OK`, `W_OK` and `X_OK` as far as the kernel does. Without `default_permissions`, modes are the daemon's affair.
    pub(super) async fn permit(&self, spot: &Spot, wanted: i32) -> Result<()> {
        self.require_admitted(spot)?;
        let checks_modes = spot.filesystem().options.checks_modes;
        let executes = wanted & libc::X_OK != 0 && !spot.inode.is_directory();
        if !checks_modes && !executes {
            return Ok(());
        }

        let version = spot.inode.version.get();
        let verdict = self.check_mode(spot, wanted, executes).await;
        if verdict != Err(Errno(libc::EACCES)) || spot.inode.version.get() != version {
            return verdict;
        }

        // A cached mode is not enough to refuse.
        spot.inode.outdate(libc::STATX_MODE);
        self.check_mode(spot, wanted, executes).await
    }

    /// In a sticky directory, only an owner may remove a name.
    pub(super) fn permit_removal(&self, directory: &Spot, victim: &Spot) -> Result<()> {
        let owns = |spot: &Spot| spot.inode.status.get().attributes.owner[0] == self.user()[0];
        let is_sticky = directory.filesystem().options.checks_modes
            && directory.inode.status.get().attributes.mode & libc::S_ISVTX != 0;

        require(!is_sticky || self.is_privileged() || owns(directory) || owns(victim), libc::EPERM)
    }

    async fn check_mode(&self, spot: &Spot, wanted: i32, executes: bool) -> Result<()> {
        let checks_modes = spot.filesystem().options.checks_modes;
        let own = self.status_of(spot, libc::STATX_MODE, None).await?.attributes;
        require(!executes || own.mode & 0o111 != 0, libc::EACCES)?;

        let granted = if !checks_modes || self.is_privileged() {
            0o7
        } else if own.owner[0] == self.user()[0] {
            own.mode >> 6
        } else if self.is_in_group(own.owner[1]) {
            own.mode >> 3
        } else {
            own.mode
        };
        require(wanted as u32 & !granted == 0, libc::EACCES)
    }

    pub(super) async fn access_on_mount(&self, spot: &Spot, wanted: i32) -> Result {
        require(wanted & !0o7 == 0, libc::EINVAL)?;
        if wanted & libc::W_OK != 0 {
            spot.require_writable()?;
        }
        self.permit(spot, wanted).await?;

        if spot.filesystem().options.checks_modes {
            return Ok(0);
        }
        unless_unimplemented(self.ask(spot, Opcode::Access, Body::default().ints([wanted as u32, 0])).await)
    }

    pub(super) async fn enter_on_mount(&self, spot: Spot) -> Result {
        require(spot.inode.is_directory(), libc::ENOTDIR)?;
        self.access_on_mount(&spot, libc::X_OK).await?;
        self.fuse.directory.replace(Some(spot));
        Ok(0)
    }

    /// Enters the first working directory, if its path leads into a mount.
    pub async fn enter_first_directory(&self) -> Result {
        let path = self.settings.directory.as_bytes();
        let mut walker = Walker::new(self, libc::AT_FDCWD, path, false)?;
        if let Some(spot) = walker.arrive(true).await? {
            return self.enter_on_mount(spot).await;
        }

        walker.hand_over();
        self.enter(self.resolve_at(libc::AT_FDCWD, path, true)?)
    }

    async fn permit_change(&self, spot: &Spot, change: Change) -> Result<()> {
        self.require_admitted(spot)?;
        if !spot.filesystem().options.checks_modes || self.is_privileged() {
            return Ok(());
        }

        let owner = spot.inode.status.get().attributes.owner;
        let is_owner = owner[0] == self.user()[0];
        match change {
            Change::Len { handle: Some(_), .. } => Ok(()),
            Change::Len { .. } => self.permit(spot, libc::W_OK).await,
            Change::Times([NewTime::Now, NewTime::Now]) if !is_owner => self.permit(spot, libc::W_OK).await,
            Change::Mode(_) | Change::Times(_) => require(is_owner, libc::EPERM),
            Change::Owner([user, group]) => {
                let may_set_user = user == u32::MAX || is_owner && user == owner[0];
                let may_set_group = group == u32::MAX || is_owner && (group == owner[1] || self.is_in_group(group));
                require(may_set_user && may_set_group, libc::EPERM)
            }
        }
    }

    pub(super) async fn change_on_mount(&self, spot: &Spot, change: Change) -> Result {
        if let Change::Len { len, .. } = change {
            require(!spot.inode.is_directory(), libc::EISDIR)?;
            require(len >= 0 && spot.inode.kind() == libc::S_IFREG, libc::EINVAL)?;
        }
        spot.require_writable()?;
        self.permit_change(spot, change).await?;

        let _locked = spot.inode.lock(self, true).await;
        let answer = self.ask(spot, Opcode::SetAttr, self.encode_change(spot, change)).await?;
        let status = Fields(&answer).attributes()?;
        require(status.kind() == spot.inode.kind() && status.is_sound(), libc::EIO)?;

        if status.len as usize != spot.inode.len() {
            spot.inode.pages.invalidate(WHOLE_FILE);
        }
        spot.filesystem().set_status(&spot.inode, status);
        Ok(0)
    }

    /// `fuse_setattr_in`.
    fn encode_change(&self, spot: &Spot, change: Change) -> Body {
        let mut flags = 0;
        let mut truncation = [0; 3];
        let mut times = [Duration::ZERO; 3];
        let mut mode = 0;
        let mut owner = [0; 2];

        match change {
            Change::Mode(permissions) => {
                flags = sets::MODE;
                mode = spot.inode.kind() | permissions & 0o7777;
            }
            Change::Owner(ids) => {
                for (index, id) in ids.into_iter().enumerate().filter(|(_, id)| *id != u32::MAX) {
                    flags |= sets::OWNER[index];
                    owner[index] = id;
                }
            }
            Change::Times(new) => {
                for (index, time) in new.into_iter().enumerate() {
                    times[index] = time.replacing(Duration::ZERO, self.kernel.world.wall());
                    flags |= match time {
                        NewTime::Unchanged => 0,
                        NewTime::Now => sets::TIME[index] | sets::TIME_TO_NOW[index],
                        NewTime::At(_) => sets::TIME[index],
                    };
                }
            }
            Change::Len { len, handle } => {
                flags = sets::LEN | sets::LOCK_OWNER | handle.map_or(0, |_| sets::HANDLE);
                truncation = [handle.unwrap_or(0), len as u64, self.id.into()];
            }
        }

        let body = Body::default().ints([flags, 0]).longs(truncation).longs(times.map(|time| time.as_secs()));
        body.ints(times.map(|time| time.subsec_nanos())).ints([mode, 0]).ints(owner).ints([0])
    }

    pub(super) async fn statfs_on_mount(&self, spot: &Spot, into: Ptr) -> Result {
        const FLAGS_ARE_VALID: u64 = 0x20;

        if self.require_admitted(spot).is_err() {
            into.write([0u64; 15])?;
            return into.write(libc::FUSE_SUPER_MAGIC as u64).map(|()| 0);
        }

        let answer = self.ask(spot, Opcode::StatFs, Body::default()).await?;
        let mut fields = Fields(&answer);
        let [blocks, free, available, files, free_files] = fields.longs()?;
        let [block, longest_name, fragment] = fields.ints()?.map(u64::from);

        let fragment = if fragment == 0 { block } else { fragment };
        let flags = FLAGS_ARE_VALID
            | libc::ST_NOSUID
            | libc::ST_NODEV
            | libc::ST_RELATIME
            | u64::from(spot.mount.is_read_only());
        let kind = libc::FUSE_SUPER_MAGIC as u64;
        into.write([
            kind,
            block,
            blocks,
            free,
            available,
            files,
            free_files,
            0,
            longest_name,
            fragment,
            flags,
            0,
            0,
            0,
            0,
        ])?;
        Ok(0)
    }

    /// Any of the calls on extended attributes, with the arguments after its first.
    pub(super) async fn extended_attribute(&self, spot: &Spot, opcode: Opcode, [b, c, d, e]: [Arg; 4]) -> Result {
        self.require_admitted(spot)?;
        let changes = matches!(opcode, Opcode::SetXattr | Opcode::RemoveXattr);
        if changes {
            spot.require_writable()?;
        }

        let [buffer, size] = if opcode == Opcode::ListXattr { [b, c] } else { [c, d] };
        let room = size.size().min(LONGEST_VALUE);
        let body = match opcode {
            Opcode::ListXattr => Body::default().ints([room as u32, 0]),
            Opcode::GetXattr => Body::default().ints([room as u32, 0]).name(&b.ptr().c_string()?),
            Opcode::SetXattr => {
                require(size.size() <= LONGEST_VALUE, libc::E2BIG)?;
                let head = Body::default().ints([room as u32, e.int() as u32]).name(&b.ptr().c_string()?);
                buffer.ptr().with_bytes(room, |value| head.bytes(value))?
            }
            _ => Body::default().name(&b.ptr().c_string()?),
        };
        let answer = match self.ask(spot, opcode, body).await {
            Err(UNIMPLEMENTED) => return Err(Errno(libc::EOPNOTSUPP)),
            other => other?,
        };

        if changes {
            spot.inode.outdate(libc::STATX_CTIME);
            Ok(0)
        } else if room == 0 {
            Fields(&answer).ints().map(|[len]| len as usize)
        } else {
            require(answer.len() <= room, libc::EIO)?;
            buffer.ptr().write_bytes(&answer).map(|()| answer.len())
        }
    }
}
