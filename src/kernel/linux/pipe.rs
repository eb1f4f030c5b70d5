//! Pipes and `eventfd`.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io::Read;
use std::rc::Rc;
use std::task::Waker;

use libc::{EPOLLERR, EPOLLHUP, EPOLLIN, EPOLLOUT};

use super::descriptor::Object;
use super::process::Process;
use super::wait::WaitQueue;
use super::{AGAIN, INVALID, Result, require};
use crate::real::Ptr;

pub const PIPE_CAPACITY: usize = 64 << 10;

/// Bytes on their way within a host: a pipe, or one direction of a Unix stream.
pub struct Channel {
    bytes: RefCell<VecDeque<u8>>,
    capacity: usize,
    pub reader_gone: Cell<bool>,
    pub writer_gone: Cell<bool>,
    pub readers: WaitQueue,
    pub writers: WaitQueue,
}

impl Channel {
    pub fn new(capacity: usize, readers: WaitQueue, writers: WaitQueue) -> Rc<Self> {
        let (reader_gone, writer_gone) = (Cell::new(false), Cell::new(false));
        Rc::new(Self { bytes: RefCell::default(), capacity, reader_gone, writer_gone, readers, writers })
    }

    pub fn len(&self) -> usize {
        self.bytes.borrow().len()
    }

    /// Whether a write of `PIPE_BUF` bytes, which is atomic, fits.
    pub fn has_room(&self) -> bool {
        self.len() + libc::PIPE_BUF <= self.capacity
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
        let count = bytes.len().min(self.capacity - self.len());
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

struct PipeEnd {
    channel: Rc<Channel>,
    writer: bool,
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        self.channel.close(self.writer);
    }
}

/// `event` if the condition holds.
pub const fn when(condition: bool, event: i32) -> i32 {
    if condition { event } else { 0 }
}

impl Object for PipeEnd {
    fn events(&self, waker: &Waker) -> i32 {
        let channel = &self.channel;
        if self.writer {
            channel.writers.add(waker);
            when(channel.has_room(), EPOLLOUT) | when(channel.reader_gone.get(), EPOLLERR)
        } else {
            channel.readers.add(waker);
            when(channel.len() > 0, EPOLLIN) | when(channel.writer_gone.get(), EPOLLHUP)
        }
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        self.channel.read(into, false)
    }

    fn write(&self, _: &Process, bytes: &[u8]) -> Result {
        self.channel.write(bytes)
    }

    fn available(&self) -> Result {
        Ok(self.channel.len())
    }

    fn mode(&self) -> u32 {
        libc::S_IFIFO | 0o600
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
}

impl Process {
    pub fn pipe(&self, into: Ptr, flags: i32) -> Result {
        let channel = Channel::new(PIPE_CAPACITY, WaitQueue::default(), WaitQueue::default());
        let reader = self.files.add(PipeEnd { channel: channel.clone(), writer: false }, flags | libc::O_RDONLY)?;
        let writer = self.files.add(PipeEnd { channel, writer: true }, flags | libc::O_WRONLY)?;
        into.write([reader as i32, writer as i32]).map(|()| 0)
    }

    pub fn eventfd(&self, count: i32, flags: i32) -> Result {
        let (count, semaphore) = (Cell::new(u64::from(count as u32)), flags & libc::EFD_SEMAPHORE != 0);
        self.files
            .add(EventFd { count, semaphore, queue: WaitQueue::default() }, flags & !libc::EFD_SEMAPHORE | libc::O_RDWR)
    }
}
