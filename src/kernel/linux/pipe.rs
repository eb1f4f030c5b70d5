//! Pipes, named pipes and `eventfd`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::io::Read;
use std::rc::{Rc, Weak};
use std::task::Waker;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT};
use stormglass_lab::world::disk::FileId;

use super::copies::Copies;
use super::descriptor::{Access, Description, Object};
use super::io::Buffers;
use super::process::Process;
use super::wait::WaitQueue;
use super::{AGAIN, Errno, INVALID, Result, require};
use crate::real::{Arg, Ptr};

const PIPE_CAPACITY: usize = 64 << 10;
/// `fs.pipe-max-size`.
const LARGEST_PIPE: usize = 1 << 20;

/// Bytes on their way within a host: a pipe, or one direction of a Unix stream.
pub struct Channel {
    bytes: RefCell<VecDeque<u8>>,
    capacity: Cell<usize>,
    pub reader_gone: Cell<bool>,
    pub writer_gone: Cell<bool>,
    pub readers: WaitQueue,
    pub writers: WaitQueue,
}

impl Channel {
    pub fn new(capacity: usize, readers: WaitQueue, writers: WaitQueue) -> Rc<Self> {
        let (reader_gone, writer_gone) = (Cell::new(false), Cell::new(false));
        Rc::new(Self {
            bytes: RefCell::default(),
            capacity: Cell::new(capacity),
            reader_gone,
            writer_gone,
            readers,
            writers,
        })
    }

    pub fn take_state_of(&self, original: &Self) {
        self.bytes.replace(original.bytes.borrow().clone());
        self.capacity.set(original.capacity.get());
        self.reader_gone.set(original.reader_gone.get());
        self.writer_gone.set(original.writer_gone.get());
    }

    pub fn len(&self) -> usize {
        self.bytes.borrow().len()
    }

    /// Whether a write of `PIPE_BUF` bytes, which is atomic, fits.
    pub fn has_room(&self) -> bool {
        self.len() + libc::PIPE_BUF <= self.capacity.get()
    }

    pub fn read(&self, into: &mut [u8], peek: bool) -> Result {
        let (was_full, mut bytes) = (!self.has_room(), self.bytes.borrow_mut());
        require(
            !bytes.is_empty() || into.is_empty() || self.writer_gone.get() || self.reader_gone.get(),
            libc::EAGAIN,
        )?;
        let (front, back) = bytes.as_slices();
        let count = into.len().min(bytes.len());
        front.chain(back).read_exact(&mut into[..count])?;
        if !peek {
            bytes.drain(..count);
            was_full.then(|| self.writers.wake());
        }
        Ok(count)
    }

    pub fn write(&self, bytes: &[u8]) -> Result {
        require(!self.reader_gone.get() && !self.writer_gone.get(), libc::EPIPE)?;
        let count = bytes.len().min(self.capacity.get() - self.len());
        require(count == bytes.len() || self.has_room(), libc::EAGAIN)?;
        self.bytes.borrow_mut().extend(&bytes[..count]);
        self.readers.wake();
        Ok(count)
    }

    /// Closes the reading or the writing end.
    pub fn close(&self, writer: bool) {
        if writer { &self.writer_gone } else { &self.reader_gone }.set(true);
        self.readers.wake();
        self.writers.wake();
    }
}

/// The descriptions that read a pipe, or those that write it.
#[derive(Default)]
struct Side {
    open: Cell<u32>,
    ever_opened: Cell<u64>,
}

struct Pipe {
    channel: Rc<Channel>,
    inode: u32,
    /// The readers, and the writers.
    sides: [Side; 2],
}

/// The named pipes that are open.
#[derive(Default)]
pub struct NamedPipes(RefCell<BTreeMap<FileId, Weak<Pipe>>>);

struct PipeEnd {
    pipe: Rc<Pipe>,
    reads: bool,
    writes: bool,
    /// The writers that had come and gone when it was opened. They are no hang-up to it.
    earlier_writers: u64,
}

impl Pipe {
    fn new(inode: u32) -> Rc<Self> {
        let channel = Channel::new(PIPE_CAPACITY, WaitQueue::default(), WaitQueue::default());
        Rc::new(Self { channel, inode, sides: Default::default() })
    }

    fn open(self: &Rc<Self>, flags: i32) -> PipeEnd {
        let [_, writers] = &self.sides;
        let end = PipeEnd {
            pipe: self.clone(),
            reads: flags & libc::O_ACCMODE != libc::O_WRONLY,
            writes: flags & libc::O_ACCMODE != libc::O_RDONLY,
            earlier_writers: writers.ever_opened.get() - u64::from(writers.open.get()),
        };

        end.count(|side| {
            side.open.update(|open| open + 1);
            side.ever_opened.update(|opened| opened + 1);
        });
        end
    }
}

impl PipeEnd {
    /// Changes the counts of its sides, and tells the other ends.
    fn count(&self, change: impl Fn(&Side)) {
        let Pipe { channel, sides: [readers, writers], .. } = &*self.pipe;
        if self.reads {
            change(readers);
        }
        if self.writes {
            change(writers);
        }

        channel.reader_gone.set(readers.open.get() == 0);
        channel.writer_gone.set(writers.open.get() == 0);
        channel.readers.wake();
        channel.writers.wake();
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        self.count(|side| side.open.update(|open| open - 1));
    }
}

impl Description {
    fn channel_of_pipe(&self) -> Result<&Channel> {
        Ok(&self.object_as::<PipeEnd>().ok_or(Errno(libc::EBADF))?.pipe.channel)
    }

    /// `F_GETPIPE_SZ`.
    pub fn pipe_size(&self) -> Result {
        Ok(self.channel_of_pipe()?.capacity.get())
    }

    /// `F_SETPIPE_SZ`. Only a privileged caller can make a pipe larger than `fs.pipe-max-size`.
    pub fn set_pipe_size(&self, wanted: u32, is_privileged: bool) -> Result {
        let channel = self.channel_of_pipe()?;
        require(wanted <= 1 << 31, libc::EINVAL)?;

        let size = (wanted as usize).next_power_of_two().max(libc::PIPE_BUF);
        require(is_privileged || size <= LARGEST_PIPE.max(channel.capacity.get()), libc::EPERM)?;
        require(size >= channel.len(), libc::EBUSY)?;

        channel.capacity.set(size);
        channel.writers.wake();
        Ok(size)
    }

    /// Takes exactly so many bytes from a pipe, as a `splice` into the FUSE device does. None for any other object.
    pub fn take_from_pipe(&self, len: usize) -> Option<Result<Vec<u8>>> {
        let end = self.object_as::<PipeEnd>()?;
        let take = || {
            require(end.reads, libc::EBADF)?;
            require(len <= end.pipe.channel.len(), libc::EINVAL)?;

            let mut bytes = vec![0; len];
            end.pipe.channel.read(&mut bytes, false)?;
            Ok(bytes)
        };
        Some(take())
    }
}

/// `event` if the condition holds.
pub const fn when(condition: bool, event: i32) -> i32 {
    if condition { event } else { 0 }
}

impl Object for PipeEnd {
    fn events(&self, waker: &Waker) -> i32 {
        let Pipe { channel, sides: [_, writers], .. } = &*self.pipe;
        let mut events = 0;

        if self.writes {
            channel.writers.add(waker);
            events |= when(channel.has_room(), EPOLLOUT) | when(channel.reader_gone.get(), EPOLLERR);
        }
        if self.reads {
            channel.readers.add(waker);
            let has_hung_up = channel.writer_gone.get() && writers.ever_opened.get() > self.earlier_writers;
            events |= when(channel.len() > 0, EPOLLIN) | when(has_hung_up, EPOLLHUP);
        }
        events
    }

    fn inode(&self) -> Option<u32> {
        Some(self.pipe.inode)
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        self.pipe.channel.read(into, false)
    }

    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        self.pipe.channel.write(bytes)
    }

    fn available(&self) -> Result {
        Ok(self.pipe.channel.len())
    }

    fn mode(&self) -> u32 {
        libc::S_IFIFO | 0o600
    }

    fn copy(&self, _: &Process, copies: &mut Copies) -> Option<Box<dyn Object>> {
        let pipe = copies.once(&*self.pipe, |_| {
            let pipe = Pipe::new(self.pipe.inode);
            pipe.channel.take_state_of(&self.pipe.channel);

            // A reader must see the hang-up of a writer that has gone before the copy.
            let [_, writers] = &self.pipe.sides;
            pipe.sides[1].ever_opened.set(writers.ever_opened.get() - u64::from(writers.open.get()));
            Some(pipe)
        })?;

        let flags = match (self.reads, self.writes) {
            (true, true) => libc::O_RDWR,
            (true, false) => libc::O_RDONLY,
            (false, _) => libc::O_WRONLY,
        };
        let mut end = pipe.open(flags);
        end.earlier_writers = self.earlier_writers;
        Some(Box::new(end))
    }
}

struct EventFd {
    count: Cell<u64>,
    semaphore: bool,
    queue: WaitQueue,
}

impl Object for EventFd {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        when(self.count.get() > 0, EPOLLIN) | when(self.count.get() < u64::MAX - 1, EPOLLOUT)
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        let into = into.first_chunk_mut::<8>().ok_or(INVALID)?;
        require(self.count.get() > 0, libc::EAGAIN)?;
        let taken = if self.semaphore { 1 } else { self.count.get() };
        self.count.update(|count| count - taken);
        self.queue.wake();
        *into = taken.to_ne_bytes();
        Ok(8)
    }

    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        let added = u64::from_ne_bytes(*bytes.first_chunk().ok_or(INVALID)?);
        require(added != u64::MAX, libc::EINVAL)?;
        self.count.set(self.count.get().checked_add(added).filter(|sum| *sum != u64::MAX).ok_or(AGAIN)?);
        self.queue.wake();
        Ok(8)
    }

    fn copy(&self, _: &Process, _: &mut Copies) -> Option<Box<dyn Object>> {
        Some(Box::new(Self { count: self.count.clone(), semaphore: self.semaphore, queue: WaitQueue::default() }))
    }
}

impl Process {
    pub fn pipe(&self, into: Ptr, flags: i32) -> Result {
        require(flags & !(libc::O_CLOEXEC | libc::O_NONBLOCK) == 0, libc::EINVAL)?;
        let pipe = Pipe::new(self.files.next_inode());

        let reader = self.files.add(pipe.open(libc::O_RDONLY), flags | libc::O_RDONLY)?;
        let writer = self.files.add(pipe.open(libc::O_WRONLY), flags | libc::O_WRONLY);
        let writer = writer.inspect_err(|_| _ = self.close(reader as i32))?;

        for end in [reader, writer] {
            self.files.by_number(end as i32)?.access.set(Some(Access::only_for(self.user())));
        }
        into.write([reader as i32, writer as i32]).map(|()| 0)
    }

    /// It moves what fits, and waits only for a first byte. `O_NONBLOCK` has no effect on it.
    ///
    /// Differs: the bytes are copied, so a later store does not change them, and they take no more room than a write's.
    pub(super) async fn vmsplice(&self, fd: Arg, buffers: Buffers, flags: u32) -> Result {
        let known = libc::SPLICE_F_MOVE | libc::SPLICE_F_NONBLOCK | libc::SPLICE_F_MORE | libc::SPLICE_F_GIFT;
        require(flags & !known == 0, libc::EINVAL)?;
        let description = self.files.get(fd)?;
        if buffers.len() == 0 {
            return Ok(0);
        }

        let end = description.object_as::<PipeEnd>().ok_or(Errno(libc::EBADF))?;
        let channel = &end.pipe.channel;
        let buffers = buffers.part(0, channel.capacity.get());
        let attempt = || {
            if end.writes {
                buffers.gather(|bytes| channel.write(bytes))
            } else {
                buffers.scatter(0, |into| channel.read(into, false))
            }
        };

        if flags & libc::SPLICE_F_NONBLOCK != 0 {
            return attempt();
        }
        let (queue, what) = if end.writes { (&channel.writers, "room to write") } else { (&channel.readers, "bytes") };
        self.retry(queue, what, None, attempt).await
    }

    /// Opens a description's pipe again, if it has one.
    pub(super) fn reopen_pipe(&self, description: &Description, flags: i32) -> Option<Result> {
        description.object_as::<PipeEnd>().map(|end| self.files.add(end.pipe.open(flags), flags))
    }

    /// It waits for the other side, as fifo(7) says.
    pub(super) async fn open_named_pipe(&self, file: FileId, flags: i32, path: String) -> Result {
        let all = &self.kernel.named_pipes.0;
        all.borrow_mut().retain(|_, pipe| pipe.strong_count() > 0);
        let pipe =
            all.borrow().get(&file).and_then(Weak::upgrade).unwrap_or_else(|| Pipe::new(self.files.next_inode()));
        all.borrow_mut().insert(file, Rc::downgrade(&pipe));

        let end = pipe.open(flags);
        let other = &pipe.sides[usize::from(end.reads)];

        if other.open.get() == 0 && flags & libc::O_NONBLOCK != 0 {
            require(end.reads, libc::ENXIO)?;
        } else if other.open.get() == 0 {
            let before = other.ever_opened.get();
            let opened = || require(other.ever_opened.get() > before, libc::EAGAIN);
            self.retry(&pipe.channel.readers, "the other end of a named pipe", None, opened).await?;
        }
        self.files.add_at(end, flags, Some(path))
    }

    pub fn eventfd(&self, count: i32, flags: i32) -> Result {
        let (count, semaphore) = (Cell::new(u64::from(count as u32)), flags & libc::EFD_SEMAPHORE != 0);
        self.files
            .add(EventFd { count, semaphore, queue: WaitQueue::default() }, flags & !libc::EFD_SEMAPHORE | libc::O_RDWR)
    }
}
