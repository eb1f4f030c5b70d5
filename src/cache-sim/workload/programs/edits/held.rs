//! Two programs keep one file open on one mount across faults: one writes to it, while the other reads and syncs it.

use std::time::Duration;

use futures_util::future::join;
use stormglass_cache::fuse::posix::SetAttr;
use stormglass_cache::fuse::{Errno, NodeId};

use super::{DIR, Kernel, LENGTH_MAX, State, WRITE_MAX, written};
use crate::base::{Content, Stream, lock};
use crate::oracle::deadlines::SHORT;
use crate::rt::fs;
use crate::rt::time::sleep;
use crate::workload::user::{SPOOL_DIR, User};

const PREFIX: &str = "held";
/// More bytes than a spool keeps in memory.
const SPILLS: u64 = 300_000;

/// Whether a name is one of these files. They change at any time, so the first program leaves them alone.
pub(super) fn owns(name: &str) -> bool {
    name.starts_with(PREFIX)
}

fn file(bytes: &[u8]) -> State {
    State::File { bytes: bytes.to_vec(), mode: 0o644 }
}

struct Held<'a> {
    user: &'a User<'a>,
    kernel: Kernel<'a>,
    name: String,
    node: NodeId,
    /// What both handles must read.
    bytes: Vec<u8>,
}

/// Opens the file, changes it a few times, closes it and reads it through the other mount. After an error the next file begins.
pub(in crate::workload) async fn step(user: &User<'_>, idle: &mut Duration, rng: &mut Stream) -> Result<(), Errno> {
    let mut kernel = match Kernel::enter(user.posix(), &user.at(DIR)).await {
        // The first program makes the directory.
        Err(Errno::ENOENT) => return Ok(()),
        entered => entered?,
    };
    let (name, bytes) = next_file(user);
    let node = kernel.open(&name, libc::O_RDWR).await?;
    let mut held = Held { user, kernel, name, node, bytes };

    let changed = held.change_beside_a_reader(idle, rng).await;
    held.kernel.close(node, changed).await?;
    lock(user.edits()).may_be.insert(held.name.clone(), vec![file(&held.bytes)]);

    let mut other_mount = Kernel::enter(user.second_posix(), &user.at(DIR)).await?;
    let seen = other_mount.look(&held.name).await?;
    held.judge(&[file(&held.bytes)], &seen);

    lock(user.edits()).held = Some((held.name, held.bytes));
    Ok(())
}

fn next_file(user: &User<'_>) -> (String, Vec<u8>) {
    let mut model = lock(user.edits());
    let last = model.held.take().filter(|(name, bytes)| (bytes.len() as u64) < LENGTH_MAX / 4 && model.knows(name));
    if let Some(last) = last {
        return last;
    }

    let name = format!("{PREFIX}{}", model.number());
    model.allow(&name, &[State::Absent, file(&[])]);
    (name, Vec::new())
}

impl Held<'_> {
    fn judge(&self, may_be: &[State], seen: &State) {
        lock(self.user.edits()).judge(&self.name, may_be, seen, self.user.recorder().now());
    }

    async fn change_beside_a_reader(&mut self, idle: &mut Duration, rng: &mut Stream) -> Result<(), Errno> {
        self.kernel.posix.open(self.node, libc::O_RDONLY).await?;
        let changed = self.change(idle, rng).await;

        let released = self.kernel.posix.release(self.node).await;
        changed.and(released)
    }

    async fn change(&mut self, idle: &mut Duration, rng: &mut Stream) -> Result<(), Errno> {
        for _ in 0..rng.range(1..=4) {
            match rng.below(8) {
                0 => self.truncate(rng.range(0..=self.bytes.len() as u64 + WRITE_MAX)).await?,
                1 => self.open_and_empty().await?,
                2 => self.spill().await?,
                _ => self.write(rng).await?,
            }
            if rng.ratio(1, 2) {
                self.user.linger(idle, rng).await;
            }

            self.compare().await?;
        }
        Ok(())
    }

    /// Reads as much as a lookup says that there is, as the kernel does.
    async fn compare(&mut self) -> Result<(), Errno> {
        let found = self.kernel.posix.lookup(self.kernel.dir, &self.name).await?;
        self.kernel.nodes.push(found.node);

        let mut seen = self.kernel.content(self.node).await?;
        self.judge(&[file(&self.bytes)], &file(&seen));
        seen.resize(found.size as usize, 0);
        self.judge(&[file(&self.bytes)], &file(&seen));
        Ok(())
    }

    fn expect_length(&mut self, length: u64) {
        self.bytes.resize(length as usize, 0);
        lock(self.user.edits()).allow(&self.name, &[file(&self.bytes)]);
    }

    async fn truncate(&mut self, length: u64) -> Result<(), Errno> {
        self.expect_length(length);
        self.kernel.posix.setattr(self.node, SetAttr { size: Some(length), ..SetAttr::default() }).await.map(drop)
    }

    /// `: > name` by a third program.
    async fn open_and_empty(&mut self) -> Result<(), Errno> {
        self.expect_length(0);
        self.kernel.posix.open(self.node, libc::O_WRONLY | libc::O_TRUNC).await?;
        self.kernel.close(self.node, Ok(())).await
    }

    /// Makes the file large for a moment, so that the mount keeps its later changes on disk.
    async fn spill(&mut self) -> Result<(), Errno> {
        // The disk may be failing.
        if fs::create_dir_all(SPOOL_DIR).await.is_err() {
            return Ok(());
        }

        let length = self.bytes.len() as u64;
        self.truncate(length + SPILLS).await?;
        self.truncate(length / 2).await?;
        self.truncate(length).await
    }

    /// Appends or overwrites, while the other program syncs or reads.
    async fn write(&mut self, rng: &mut Stream) -> Result<(), Errno> {
        let length = self.bytes.len() as u64;
        let offset = if rng.ratio(2, 3) { length } else { rng.range(0..=length) };
        let data = Content::of(&self.name, rng.bits()).bytes(0, rng.range(1..=WRITE_MAX) as usize);
        let new = written(&self.bytes, offset as usize, &data);

        let either = [file(&self.bytes), file(&new)];
        lock(self.user.edits()).allow(&self.name, &either[1..]);

        let delay = SHORT / (1 << rng.range(5..=12));
        let writer = async {
            sleep(delay).await;
            self.kernel.posix.write(self.node, offset, &data).await
        };
        let (beside, wrote) = join(self.sync_or_read(&either, rng), writer).await;

        self.bytes = new;
        beside.and(wrote)
    }

    /// The file is in `either` of two states meanwhile.
    async fn sync_or_read(&self, either: &[State], rng: &mut Stream) -> Result<(), Errno> {
        if rng.ratio(2, 3) {
            self.kernel.posix.fsync(self.node).await?;
            lock(self.user.edits()).may_be.insert(self.name.clone(), either.to_vec());
        } else {
            let seen = self.kernel.content(self.node).await?;
            self.judge(either, &file(&seen));
        }
        Ok(())
    }
}
