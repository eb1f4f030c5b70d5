//! Who uses a mount: the calls that programs make, as an application would make them.
//!
//! What they ask stands in the history by the recorder's hooks.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use stormglass_cache::fuse::posix::Posix;
use stormglass_cache::fuse::{Errno, Fuse, HandleId, NodeId};
use stormglass_cache::wire::master::Change;

use super::check::CheckedFile;
use super::client::Load;
use super::outside::Outside;
use super::plan::LoadSpec;
use super::programs::{Program, edits};
use super::record::Recorder;
use crate::base::{self, Stream};
use crate::oracle::deadlines::NOTICE;
use crate::outcome::outage::Access::{Read, Write};
use crate::outcome::outage::{Access, is_answer};
use crate::rt::time::{Duration, sleep};
use crate::scenario::profile::{LostClose, WORKER_LIST_REFRESH};

/// Longest single write call, in bytes; Linux's FUSE splits there by default.
const WRITE_MAX: u64 = 128 << 10;
/// Single read call of a whole file, in bytes: the page cache reads ahead so far.
const READ: u64 = 512 << 10;

/// Where a mount keeps the changes of a large file.
pub(super) const SPOOL_DIR: &str = "/tmp";

/// Between two looks for a mount that is not there.
const MOUNTED_EVERY: Duration = Duration::from_secs(1);

/// Somebody with a mount.
pub struct User<'a> {
    load: &'a Load,
    number: u32,
    fuse: Arc<Fuse>,
    posix: [Posix; 2],
    outside: Vec<String>,
}

impl<'a> User<'a> {
    pub(super) fn new(load: &'a Load, number: u32, fuse: Fuse) -> Self {
        let fuse = Arc::new(fuse);
        let posix = [(); 2].map(|()| Posix::new(fuse.clone(), edits::OWNER, SPOOL_DIR.into()));
        Self { load, number, fuse, posix, outside: load.recorder().under_store_paths() }
    }

    /// The mount as a kernel uses it.
    pub(super) const fn posix(&self) -> &Posix {
        &self.posix[0]
    }

    /// Another mount, which knows nothing of the first one's nodes and open files.
    pub(super) const fn second_posix(&self) -> &Posix {
        &self.posix[1]
    }

    /// Who writes to the under-store of the work past the cache.
    pub(super) fn another_program(&self) -> Option<&Outside> {
        self.load.outside.get()
    }

    /// Gives the mount of the work a new key, if it has keys that may be changed.
    pub(super) async fn change_key(&self, number: u64) -> Result<(), Errno> {
        let Some(keys) = self.load.keys.get() else { return Ok(()) };
        self.call(Write, false, async { Ok(keys.change(self.fuse.client(), number).await?) }).await
    }

    pub(super) const fn edits(&self) -> &Mutex<edits::Model> {
        &self.load.edits
    }

    /// Its number among the clients.
    pub(super) const fn number(&self) -> u32 {
        self.number
    }

    /// What the scenario says of all clients.
    pub(super) const fn spec(&self) -> &LoadSpec {
        self.load.spec()
    }

    /// Whether it should end.
    pub(super) fn over(&self) -> bool {
        self.load.over()
    }

    /// Whether nobody asked this of `what` before, in the whole run.
    pub(super) fn first(&self, what: &'static str) -> bool {
        self.load.first(what)
    }

    /// Files of the under-store.
    pub(super) fn outside(&self) -> &[String] {
        &self.outside
    }

    /// Files that were there lately.
    pub(super) fn recent(&self) -> Vec<String> {
        self.load.turns.prescribed_files().unwrap_or_else(|| self.recorder().recent())
    }

    /// The path `name` below the root of the work.
    pub(super) fn at(&self, name: &str) -> String {
        format!("{}/{name}", self.spec().root())
    }

    pub(super) fn recorder(&self) -> &Recorder {
        self.load.recorder()
    }

    /// Makes a call whose wait counts as an outage. With `must_exist`, so does a missing path.
    async fn call<T>(
        &self,
        access: Access,
        must_exist: bool,
        call: impl Future<Output = Result<T, Errno>>,
    ) -> Result<T, Errno> {
        let recorder = self.recorder();
        let is_answer = |errno| is_answer(errno) && !(must_exist && errno == Errno::ENOENT);
        recorder.stalls.measure((format!("client-{}", self.number), access), &|| recorder.now(), is_answer, call).await
    }

    /// Whether the under-store has this file, which no client removes.
    fn is_seeded(&self, path: &str) -> bool {
        self.outside.binary_search_by(|own| own.as_str().cmp(path)).is_ok()
    }

    pub(super) async fn mkdir(&self, path: &str) -> Result<(), Errno> {
        let (parent, name) = self.split(path)?;
        self.call(Write, false, self.fuse.mkdir(parent, name)).await.map(drop)
    }

    /// Waits for the mount that the work stands in.
    pub(super) async fn mounted(&self) {
        while !self.over() && self.at_mount().await == Err(Errno::ENOENT) {
            sleep(MOUNTED_EVERY).await;
        }
    }

    /// Looks at the directory above that of the work. Masters that lost their journal have no mounts until Fluid comes by, and where
    /// somebody has made a file by then it can mount nothing: upstream too.
    async fn at_mount(&self) -> Result<(), Errno> {
        match self.spec().root().rsplit_once('/') {
            Some((mount, _)) if !mount.is_empty() => {
                // A missing mount keeps the client from its work, which is an outage.
                let access = if self.spec().program(self.number) == Program::Writes { Write } else { Read };
                self.call(access, true, self.fuse.getattr(self.fuse.node(mount)?)).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// With all that is missing above, but for the mount.
    pub(super) async fn mkdir_all(&self, path: String) -> Result<(), Errno> {
        self.at_mount().await?;
        self.change(Change::Mkdir { path, recursive: true }).await
    }

    pub(super) async fn rename(&self, from: &str, to: &str) -> Result<(), Errno> {
        self.call(Write, false, self.fuse.rename(self.split(from)?, self.split(to)?)).await
    }

    /// A file or an empty directory.
    pub(super) async fn remove(&self, path: &str) -> Result<(), Errno> {
        let (parent, name) = self.split(path)?;
        match self.call(Write, false, self.fuse.unlink(parent, name)).await {
            Err(Errno::EISDIR) => self.call(Write, false, self.fuse.rmdir(parent, name)).await,
            other => other,
        }
    }

    /// With all below.
    pub(super) async fn remove_all(&self, path: String) -> Result<(), Errno> {
        self.change(Change::Delete { path, recursive: true }).await
    }

    /// The names in a directory.
    pub(super) async fn list(&self, path: &str) -> Result<Vec<String>, Errno> {
        let entries = self.call(Read, false, self.fuse.readdir(self.fuse.node(path)?)).await?;
        Ok(entries.into_iter().map(|entry| entry.name).collect())
    }

    pub(super) async fn stat(&self, path: &str) -> Result<(), Errno> {
        self.call(Read, false, self.fuse.getattr(self.fuse.node(path)?)).await.map(drop)
    }

    /// `open(O_CREAT | O_EXCL)`, or with `truncate` `O_TRUNC` where there is a file; writes of random lengths; `close`.
    pub(super) async fn write(&self, path: &str, size: u64, truncate: bool, dice: &mut Stream) -> Result<(), Errno> {
        let own_directory = self.spec().program(self.number) == Program::Writes;
        self.call(Write, own_directory, self.write_file(path, size, truncate, None, dice)).await
    }

    /// Makes no call until something has happened to the cluster, and adds that time to `idle`.
    pub(super) async fn linger(&self, idle: &mut Duration, rng: &mut Stream) {
        let since = self.recorder().now();
        // A twin has no fault to wait for.
        self.load.pacer.linger(rng, || self.over() || self.load.turns.is_prescribed()).await;
        *idle += self.recorder().now().since(since);
    }

    /// Reads two pieces through one handle, and lingers between them. At times it frees the file's blocks meanwhile.
    pub(super) async fn read_twice(
        &self,
        path: &str,
        size: u64,
        idle: &mut Duration,
        rng: &mut Stream,
    ) -> Result<(), Errno> {
        let file = CheckedFile::open(&self.fuse, self.recorder(), self.number, path).await?;
        let length = file.file.info.length.max(1);

        let mut read = file.read(rng.below(length), size).await;
        if read.is_ok() {
            self.linger(idle, rng).await;
            if rng.ratio(1, 2) {
                // A refusal leaves the file cached. Either way it must stay readable.
                let client = self.fuse.client();
                let _may_be_refused = client.free(path, client.deadline()).await;

                // Workers hear of it with their next heartbeat.
                sleep(NOTICE).await;
                *idle += NOTICE;
            }
            read = file.read(rng.below(length), size).await;
        }

        file.close().await;
        read.map(drop)
    }

    /// With `idle`, it lingers after its first write.
    pub(super) async fn write_file(
        &self,
        path: &str,
        size: u64,
        truncate: bool,
        mut idle: Option<&mut Duration>,
        dice: &mut Stream,
    ) -> Result<(), Errno> {
        let (parent, name) = self.split(path)?;
        let loses_closes = self.load.loses_closes.load(Ordering::Relaxed);
        let first_term = loses_closes.then(|| self.recorder().latest_term()).flatten();

        let open = match self.fuse.create(parent, name).await {
            Ok((_, open)) => open,
            Err(Errno::EEXIST) if truncate => {
                self.fuse.open(self.fuse.node(path)?, libc::O_WRONLY | libc::O_TRUNC).await?
            }
            Err(errno) => return Err(errno),
        };

        // A client and the worker both retry until the new leader serves, and the worker usually reaches it first.
        // The odds are fitted to the runs in `docs/results/recordings.md`.
        let has_new_leader = first_term.is_some() && self.recorder().latest_term() != first_term;
        if has_new_leader && size > 0 && dice.ratio(1, 6) {
            self.recorder().note_lost_after_close(path, LostClose::UnregisteredWorker);
            return Ok(());
        }

        // The recorder knew the content before the create returned.
        let content = self.recorder().content(open.info.id).ok_or(Errno::EIO)?;
        let bytes = base::Content::of(&content.key, content.version);
        let mut written = Ok(());
        let mut offset = 0;
        while offset < size && written.is_ok() {
            let length = dice.range(1..=WRITE_MAX).min(size - offset);
            let data = bytes.bytes(offset, length as usize);
            written = self.fuse.write(open.handle, offset, &data).await.map(drop);
            offset += length;
            if let Some(idle) = idle.take().filter(|_| written.is_ok()) {
                self.linger(idle, dice).await;
            }
        }
        if written.is_ok() && dice.ratio(1, 8) {
            written = self.fuse.fsync(open.handle).await;
        }
        self.close(open.handle, written).await
    }

    /// `close` of a file that was written, or as far as it was.
    async fn close(&self, handle: HandleId, written: Result<(), Errno>) -> Result<(), Errno> {
        let flushed = match written {
            Ok(()) => self.fuse.flush(handle).await,
            failed => failed,
        };
        let released = self.fuse.release(handle).await;
        flushed.and(released)
    }

    /// One piece of a file: `at` is where, as a fraction of 2^64.
    pub(super) async fn read(&self, path: &str, at: u64, size: u64) -> Result<(), Errno> {
        let read = async {
            let file = CheckedFile::open(&self.fuse, self.recorder(), self.number, path).await?;
            let offset = (u128::from(file.file.info.length) * u128::from(at)) >> 64;
            let read = file.read(offset as u64, size).await;
            file.close().await;
            read.map(drop)
        };
        self.call(Read, self.is_seeded(path), read).await
    }

    /// Reads pieces of one stored file until the load ends. It stays open, so its blocks are known without a master, as they are to a
    /// client of Alluxio that has cached the file's status. It is opened again after an error, and when that client would ask for the list of
    /// workers.
    pub(super) async fn read_warm(&self, mut dice: base::Stream) {
        let (Some(path), spec) = (dice.pick(&self.outside), self.spec()) else { return };
        let mut open: Option<CheckedFile<'_>> = None;
        let mut refresh_at = self.recorder().now() + dice.duration(std::time::Duration::ZERO, WORKER_LIST_REFRESH);

        while !self.over() {
            if self.recorder().now() >= refresh_at
                && let Some(file) = open.take()
            {
                refresh_at = self.recorder().now() + WORKER_LIST_REFRESH;
                file.close().await;
            }

            let read = async {
                let file = match open.take() {
                    Some(file) => file,
                    None => CheckedFile::open(&self.fuse, self.recorder(), self.number, path).await?,
                };
                let read = file.read(0, dice.range(spec.read_size.0..=spec.read_size.1)).await;
                if read.is_ok() {
                    open = Some(file)
                } else {
                    file.close().await
                }
                read.map(drop)
            };
            let _counted = self.call(Access::WarmRead, true, read).await;
            sleep(dice.duration(spec.think.0, spec.think.1)).await;
        }
    }

    /// A file from its beginning to its end.
    pub(super) async fn read_all(&self, path: &str) -> Result<(), Errno> {
        let open = CheckedFile::open(&self.fuse, self.recorder(), self.number, path);
        let file = self.call(Read, self.is_seeded(path), open).await?;
        let (length, mut at, mut read) = (file.file.info.length, 0, Ok(()));
        while at < length && read.is_ok() && !self.over() {
            read = self.call(Read, false, file.read(at, READ)).await.map(drop);
            at += READ;
        }
        file.close().await;
        read
    }

    /// Makes a file that is a copy of another, and has the masters remember it.
    pub(super) async fn derive(&self, from: &str, to: &str) -> Result<(), Errno> {
        let source = CheckedFile::open(&self.fuse, self.recorder(), self.number, from).await?;
        let read = source.read(0, source.file.info.length).await;
        let known = self.recorder().candidates(source.file.info.id, from);
        let (source_id, source_ufs) = (source.file.info.id, source.file.info.ufs.clone());
        source.close().await;
        let bytes: Vec<u8> = read?.iter().flat_map(|piece| piece.data.iter().copied()).collect();
        // Which version it was, of a file that somebody may have replaced.
        let version = known.iter().find(|expected| expected.first_difference(0, &bytes).is_none());
        let content = version.ok_or(Errno::EIO)?.content().clone();
        let (parent, name) = self.split(to)?;
        let (_, open) = self.fuse.create(parent, name).await?;
        self.recorder().unknown_content(open.info.id);
        let mut written = Ok(());
        for (offset, piece) in (0..).step_by(WRITE_MAX as usize).zip(bytes.chunks(WRITE_MAX as usize)) {
            if written.is_ok() {
                written = self.fuse.write(open.handle, offset, piece).await.map(drop);
            }
        }
        self.close(open.handle, written).await?;
        self.recorder().copied(open.info.id, &content);
        let derived = self.change(Change::Derive { path: to.into(), inputs: vec![from.into()] }).await;
        // Somebody may have replaced it meanwhile: then nobody knows what it would be made of.
        let now = CheckedFile::open(&self.fuse, self.recorder(), self.number, from).await;
        let same = now.as_ref().is_ok_and(|now| (now.file.info.id, &now.file.info.ufs) == (source_id, &source_ufs));
        if !same {
            self.recorder().unknown_content(open.info.id);
        }
        if let Ok(now) = now {
            now.close().await;
        }
        derived
    }

    /// What POSIX has no call for.
    async fn change(&self, change: Change) -> Result<(), Errno> {
        let client = self.fuse.client();
        self.call(Write, false, async { Ok(client.change(change, client.deadline()).await.answer().map(drop)?) }).await
    }

    /// The node of the directory, and the name in it.
    fn split<'p>(&self, path: &'p str) -> Result<(NodeId, &'p str), Errno> {
        let (dir, name) = path.rsplit_once('/').ok_or(Errno::EINVAL)?;
        Ok((self.fuse.node(if dir.is_empty() { "/" } else { dir })?, name))
    }
}
