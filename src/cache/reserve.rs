//! The end of a disk is left to the journals: a master that cannot write must exit, while a write of file data can simply fail.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::rt::errno;
use crate::rt::fs;

/// Bytes that stay free, or an eighth of a smaller disk.
const RESERVE: u64 = 64 << 20;

static KEPT: AtomicBool = AtomicBool::new(false);

/// From now on this process keeps the reserve. For a process that may share its disk with a master.
pub fn keep() {
    KEPT.store(true, Ordering::Relaxed);
}

/// Fails as a full disk does, if `bytes` more on the disk of `path` would reach into the reserve.
pub async fn admit(path: &str, bytes: u64) -> io::Result<()> {
    if !KEPT.load(Ordering::Relaxed) {
        return Ok(());
    }
    match fs::space(path).await {
        // A file system that does not tell its size reports 0.
        Ok(disk) if disk.total > 0 && disk.available < bytes.saturating_add(RESERVE.min(disk.total / 8)) => {
            Err(errno::error(errno::ENOSPC))
        }
        _ => Ok(()),
    }
}
