//! Passes the kernel's FUSE requests to [`Posix`], and its answers back. It keeps nothing but open directories.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{
    FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, KernelConfig, LockOwner,
    Mode, OpenFlags, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen,
    ReplyStatfs, ReplyWrite, Request, SecurityContext, TimeOrNow, WriteFlags,
};
use stormglass_cache::fuse::posix::{Kind, Owner, Posix, SetAttr, Stat};
use stormglass_cache::fuse::{Errno, NodeId};
use tokio::runtime::Handle;

use crate::base::lock;
use crate::caller::{self, Abandoned};
use crate::rt::chan::SharedLock;
use crate::rt::{Either, select2};

/// How long the kernel keeps names and attributes: how late it may see what another mount did.
const TTL: Duration = Duration::from_secs(1);
const WRITE_BYTES: u32 = 1 << 20;

type Listing = Arc<Vec<(String, Kind, NodeId)>>;

pub struct Kernel {
    posix: Arc<Posix>,
    runtime: Handle,
    /// Shared by every request under way.
    requests: SharedLock,
    abandoned: Abandoned,
    listings: Arc<Mutex<BTreeMap<u64, Listing>>>,
    next_listing: AtomicU64,
}

/// Whether a later request may overtake one whose caller was killed.
#[derive(PartialEq)]
enum Order {
    /// It changes nothing, or its file's lock keeps the order.
    Any,
    /// The kernel's locks kept the order, and they go with the caller: a late `unlink` would remove a newer file.
    Kept,
}

/// Answers with what an async block gives. Most writes and reads end at once, so the first poll is on this thread.
///
/// A caller that is killed gets its answer at once. The call still runs to its end, and `undo` then gives back the lookup or
/// the handle that the kernel never got.
macro_rules! answer {
    (($self:ident, $request:ident, $reply:ident), $order:expr, |$posix:ident| $call:expr, |$value:pat_param| $send:expr
        $(, undo |$unsent:pat_param| $undo:expr)?) => {{
        let ($posix, requests, abandoned) = ($self.posix.clone(), $self.requests.clone(), $self.abandoned.clone());
        let (thread, order) = ($request.pid(), $order);
        $self.begin(Box::pin(async move {
            let _under_way = requests.shared().await;
            let mut killed = pin!(caller::killed(thread));
            if let Either::Right(()) = select2(abandoned.ended(), &mut killed).await {
                return $reply.error(fuser::Errno::EINTR);
            }
            let mut call = pin!(async {
                let result: Result<_, Errno> = $call;
                result
            });
            match select2(&mut call, killed).await {
                Either::Left(Ok($value)) => $send,
                Either::Left(Err(errno)) => $reply.error(errno_for_kernel(errno)),
                Either::Right(()) => {
                    let _first = (order == Order::Kept).then(|| abandoned.add());
                    $reply.error(fuser::Errno::EINTR);
                    let _unsent = call.await;
                    $(if let Ok($unsent) = _unsent {
                        $undo;
                    })?
                }
            }
        }));
    }};
}

/// Programs take `EAGAIN` for a reason to spin.
fn errno_for_kernel(errno: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(if errno == Errno::EAGAIN { libc::EIO } else { errno.0 })
}

fn text(name: &OsStr) -> Result<String, Errno> {
    name.to_str().map(str::to_owned).ok_or(Errno(libc::EILSEQ))
}

fn owner(owner: fuser::Owner) -> Owner {
    Owner { uid: owner.uid, gid: owner.gid }
}

/// The kernel has applied the umask.
fn permissions(mode: Mode) -> u16 {
    mode.bits()
}

fn file_type(kind: Kind) -> FileType {
    match kind {
        Kind::File => FileType::RegularFile,
        Kind::Dir => FileType::Directory,
        Kind::Link => FileType::Symlink,
    }
}

fn attr(stat: Stat) -> FileAttr {
    let time = UNIX_EPOCH + Duration::from_millis(stat.mtime_ms);
    FileAttr {
        ino: INodeNo(stat.node.0),
        size: stat.size,
        blocks: stat.size.div_ceil(512),
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: file_type(stat.kind),
        perm: stat.mode,
        // For a directory, 1 tells `find` that subdirectories are not counted.
        nlink: u32::from(stat.linked),
        uid: stat.owner.uid,
        gid: stat.owner.gid,
        rdev: 0,
        blksize: 128 << 10,
        flags: 0,
    }
}

fn millis(time: TimeOrNow) -> u64 {
    let time = if let TimeOrNow::SpecificTime(time) = time { time } else { SystemTime::now() };
    time.duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// No program hears of an error here.
async fn release(posix: &Posix, node: NodeId) {
    if let Err(errno) = posix.release(node).await {
        tracing::error!(inode = node.0, %errno, "the changes of a closed file are lost");
    }
}

impl Kernel {
    pub fn new(posix: Arc<Posix>, requests: SharedLock) -> Self {
        let (abandoned, listings, next_listing) = Default::default();
        Self { posix, runtime: Handle::current(), requests, abandoned, listings, next_listing }
    }

    fn begin(&self, mut request: crate::rt::backend::BoxFuture) {
        let _entered = self.runtime.enter();
        if request.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            self.runtime.spawn(request);
        }
    }
}

impl Filesystem for Kernel {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Each is an optimisation that an older kernel may lack. Without the first, `O_TRUNC` comes as a `setattr`.
        let _ = config.add_capabilities(InitFlags::FUSE_ATOMIC_O_TRUNC);
        let _ = config.add_capabilities(InitFlags::FUSE_PARALLEL_DIROPS);
        // The parts of one large direct write must arrive in their order.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        let _ = config.set_max_write(WRITE_BYTES);
        let _ = config.set_time_granularity(Duration::from_millis(1));
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let name = text(name);
        answer!(
            (self, request, reply),
            Order::Any,
            |posix| posix.lookup(NodeId(parent.0), &name?).await,
            |stat| reply.entry(&TTL.saturating_sub(stat.age), &attr(stat), Generation(0)),
            undo | stat | posix.forget(stat.node, 1)
        );
    }

    fn forget(&self, _: &Request, node: INodeNo, lookups: u64) {
        self.posix.forget(NodeId(node.0), lookups);
    }

    fn getattr(&self, request: &Request, node: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!((self, request, reply), Order::Any, |posix| posix.getattr(NodeId(node.0)).await, |stat| reply
            .attr(&TTL.saturating_sub(stat.age), &attr(stat)));
    }

    fn setattr(
        &self,
        request: &Request,
        node: INodeNo,
        changes: fuser::SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let fuser::SetAttr { mode, uid, gid, size, mtime, .. } = changes;
        let set = SetAttr { mode: mode.map(permissions), uid, gid, size, mtime_ms: mtime.map(millis) };
        // No `close` follows a truncation by name.
        let (node, by_name) = (NodeId(node.0), size.is_some() && handle.is_none());
        let change = move |posix: Arc<Posix>| async move {
            let stat = posix.setattr(node, set).await?;
            match if by_name { posix.fsync(node).await } else { Ok(()) } {
                Err(errno) if errno != Errno::EBADF => Err(errno),
                _ => Ok(stat),
            }
        };
        answer!((self, request, reply), Order::Kept, |posix| change(posix).await, |stat| reply.attr(&TTL, &attr(stat)));
    }

    fn readlink(&self, request: &Request, node: INodeNo, reply: ReplyData) {
        answer!((self, request, reply), Order::Any, |posix| posix.readlink(NodeId(node.0)), |target| reply
            .data(target.as_bytes()));
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        _: u32,
        by: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = if kind == FileType::RegularFile { text(name) } else { Err(Errno(libc::EPERM)) };
        let made = async move |posix: &Posix| {
            let stat = posix.create(NodeId(parent.0), &name?, permissions(mode), owner(by)).await?;
            posix.release(stat.node).await.map(|()| stat)
        };
        answer!(
            (self, request, reply),
            Order::Kept,
            |posix| made(&posix).await,
            |stat| reply.entry(&TTL, &attr(stat), Generation(0)),
            undo | stat | posix.forget(stat.node, 1)
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        by: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (name, mode) = (text(name), permissions(mode));
        answer!(
            (self, request, reply),
            Order::Kept,
            |posix| posix.mkdir(NodeId(parent.0), &name?, mode, owner(by)).await,
            |stat| reply.entry(&TTL, &attr(stat), Generation(0)),
            undo | stat | posix.forget(stat.node, 1)
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = text(name);
        answer!((self, request, reply), Order::Kept, |posix| posix.unlink(NodeId(parent.0), &name?).await, |()| reply
            .ok());
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = text(name);
        answer!((self, request, reply), Order::Kept, |posix| posix.rmdir(NodeId(parent.0), &name?).await, |()| reply
            .ok());
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        by: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let (name, target) = (text(name), text(target.as_os_str()));
        answer!(
            (self, request, reply),
            Order::Kept,
            |posix| posix.symlink(NodeId(parent.0), &name?, &target?, owner(by)).await,
            |stat| reply.entry(&TTL, &attr(stat), Generation(0)),
            undo | stat | posix.forget(stat.node, 1)
        );
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<fuser::Owner>,
        reply: ReplyEmpty,
    ) {
        // Programs fall back to a plain rename.
        let (from, to) = (if flags.is_empty() { text(name) } else { Err(Errno::EINVAL) }, text(new_name));
        answer!(
            (self, request, reply),
            Order::Kept,
            |posix| posix.rename((NodeId(parent.0), &from?), (NodeId(new_parent.0), &to?)).await,
            |()| reply.ok()
        );
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        flags: OpenFlags,
        _: bool,
        by: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let name = text(name);
        let created =
            async move |posix: &Posix| match posix.create(NodeId(parent.0), &name?, permissions(mode), owner(by)).await
            {
                // Another mount was faster. The kernel looks again, checks permissions and opens that file.
                Err(Errno::EEXIST) if flags.0 & libc::O_EXCL == 0 => Err(Errno::ESTALE),
                created => created,
            };
        answer!(
            (self, request, reply),
            Order::Kept,
            |posix| created(&posix).await,
            |stat| reply.created(&TTL, &attr(stat), Generation(0), FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE),
            undo | stat | {
                release(&posix, stat.node).await;
                posix.forget(stat.node, 1)
            }
        );
    }

    fn open(&self, request: &Request, node: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let reads = flags.0 & libc::O_ACCMODE == libc::O_RDONLY;
        let order = if flags.0 & libc::O_TRUNC == 0 { Order::Any } else { Order::Kept };
        let opened = move |posix: &Posix| {
            let mut flags = FopenFlags::empty();
            flags.set(FopenFlags::FOPEN_KEEP_CACHE, !posix.take_dropped(NodeId(node.0)));
            flags.set(FopenFlags::FOPEN_NOFLUSH, reads);
            flags
        };
        answer!(
            (self, request, reply),
            order,
            |posix| posix.open(NodeId(node.0), flags.0).await,
            |()| reply.opened(FileHandle(0), opened(&posix)),
            undo | () | release(&posix, NodeId(node.0)).await
        );
    }

    fn read(
        &self,
        request: &Request,
        node: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        answer!(
            (self, request, reply),
            Order::Any,
            |posix| posix.read(NodeId(node.0), offset, size.into()).await,
            |bytes| reply.data(&bytes)
        );
    }

    fn write(
        &self,
        request: &Request,
        node: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let (data, length) = (data.to_vec(), data.len() as u32);
        answer!((self, request, reply), Order::Any, |posix| posix.write(NodeId(node.0), offset, &data).await, |()| {
            reply.written(length)
        });
    }

    fn flush(&self, request: &Request, node: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        answer!((self, request, reply), Order::Any, |posix| posix.flush(NodeId(node.0)).await, |()| reply.ok());
    }

    fn release(
        &self,
        request: &Request,
        node: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let released = async move |posix: &Posix| {
            release(posix, NodeId(node.0)).await;
            Ok(())
        };
        answer!((self, request, reply), Order::Any, |posix| released(&posix).await, |()| reply.ok());
    }

    fn fsync(&self, request: &Request, node: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        answer!((self, request, reply), Order::Any, |posix| posix.fsync(NodeId(node.0)).await, |()| reply.ok());
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(self.next_listing.fetch_add(1, Ordering::Relaxed)), FopenFlags::empty());
    }

    fn readdir(&self, request: &Request, node: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listings = self.listings.clone();
        let listing = async move |posix: &Posix| {
            if let Some(listing) = lock(&listings).get(&handle.0).filter(|_| offset > 0) {
                return Ok(listing.clone());
            }
            let dots = [".", ".."].map(|name| (name.to_owned(), Kind::Dir, NodeId(node.0)));
            let listing: Listing = Arc::new(dots.into_iter().chain(posix.readdir(NodeId(node.0)).await?).collect());
            lock(&listings).insert(handle.0, listing.clone());
            Ok(listing)
        };
        answer!((self, request, reply), Order::Any, |posix| listing(&posix).await, |listing| {
            let mut rest = listing.iter().skip(offset as usize).zip(offset + 1..);
            let _full = rest.any(|((name, kind, node), next)| reply.add(INodeNo(node.0), next, file_type(*kind), name));
            reply.ok();
        });
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        lock(&self.listings).remove(&handle.0);
        reply.ok();
    }

    /// Changes of names are durable when they return.
    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        reply.ok();
    }

    fn statfs(&self, request: &Request, _: INodeNo, reply: ReplyStatfs) {
        answer!((self, request, reply), Order::Any, |posix| posix.statfs().await, |space| {
            let unit = space.block_size as u32;
            reply.statfs(space.blocks, space.free, space.free, 0, 0, unit, space.name_max, unit);
        });
    }
}
