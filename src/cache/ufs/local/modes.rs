//! Carries modes and owners between the cache and a directory.
//!
//! Rule: nobody but a master's own user gets more access on one side than the other side gives.

use std::io::{self, ErrorKind};

use crate::rt::fs::unix::{self, Status, Type};
use crate::wire::Attributes;

/// The modes that a mount shows for an inode without one.
const FILE_MODE: u16 = 0o644;
const DIRECTORY_MODE: u16 = 0o755;
/// Any client may choose a file's owner, so a stored file never gets the set-user-ID or set-group-ID bit.
const FILE_BITS: u16 = 0o777;
const GROUP_BITS: u16 = 0o070;
const OTHER_BITS: u16 = 0o007;

/// The mode that a mount shows.
pub(crate) fn shown_mode(attributes: &Attributes, is_dir: bool) -> u16 {
    attributes.mode.unwrap_or(if is_dir { DIRECTORY_MODE } else { FILE_MODE })
}

/// The mode that the store gets. A master that is not root must still read its files, and upload into its directories.
fn stored_mode(attributes: &Attributes, is_dir: bool) -> u16 {
    let shown = shown_mode(attributes, is_dir);
    let (mode, needed) = if is_dir { (shown, 0o700) } else { (shown & FILE_BITS, 0o400) };

    if unix::user() == 0 { mode } else { mode | needed }
}

/// The mode and owner of an entry, as far as they differ from what a mount shows by default.
pub(super) fn attributes_of(found: &Status) -> Attributes {
    let mode = (found.mode & !found.withheld) as u16;
    let default_mode = shown_mode(&Attributes::default(), found.kind == Type::Dir);
    let (user, group) = found.owner;

    Attributes {
        mode: (mode != default_mode && found.kind != Type::Link).then_some(mode),
        uid: (user != unix::user()).then_some(user),
        gid: (group != unix::group()).then_some(group),
        link: None,
    }
}

/// What the cache is to show of an entry that it has `shown` so far. It keeps what it was unable to give the store.
pub(crate) fn to_show(shown: &Attributes, found: &Attributes, is_dir: bool) -> Attributes {
    let mut next = found.clone();
    if found.link.is_none() && stored_mode(shown, is_dir) == shown_mode(found, is_dir) {
        next.mode = shown.mode;
    }
    if unix::user() != 0 && found.uid.is_none() {
        next.uid = shown.uid;
    }
    next
}

/// Gives the entry at `path` these attributes. Fails only if it stays open to more users than they allow.
pub(super) async fn apply(path: &str, wanted: &Attributes) -> io::Result<()> {
    let found = unix::link_status(path).await?;
    let user = wanted.uid.unwrap_or_else(unix::user);
    let group = wanted.gid.unwrap_or_else(unix::group);

    if found.owner.0 != user {
        let _only_root_may = unix::set_owner(path, Some(user), None).await;
    }
    let has_group = found.owner.1 == group || unix::set_owner(path, None, Some(group)).await.is_ok();
    if found.kind == Type::Link {
        return Ok(());
    }

    let mut mode = stored_mode(wanted, found.kind == Type::Dir);
    if !has_group {
        // The entry stays with another group, whose members get only what everybody gets.
        mode &= !GROUP_BITS | (mode & OTHER_BITS) << 3;
    }
    if u32::from(mode) == found.mode {
        return Ok(());
    }

    let is_too_open = found.mode & !u32::from(mode) & u32::from(GROUP_BITS | OTHER_BITS) != 0;
    match unix::set_mode(path, mode.into()).await {
        Err(error) if !is_too_open && is_refusal(&error) => Ok(()),
        set => set,
    }
}

/// As [`apply`], for an entry that this process has just made. It is private, unless its file system has no modes at all.
pub(super) async fn apply_to_new(path: &str, wanted: &Attributes) -> io::Result<()> {
    match apply(path, wanted).await {
        Err(error) if is_refusal(&error) => Ok(()),
        applied => applied,
    }
}

fn is_refusal(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported)
}
