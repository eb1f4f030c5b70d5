//! A TCP connection to the DNS server. Each message follows its length in two bytes, and queries may overlap (RFC 7766).
//!
//! Differs: as for UDP, no packet crosses a link. The server never closes an idle connection.

use std::cell::{Cell, RefCell};
use std::net::SocketAddr;
use std::rc::Rc;

use libc::{EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLRDHUP};

use super::{Asker, Transport};
use crate::linux::pipe::when;
use crate::linux::process::Process;
use crate::linux::wait::WaitQueue;
use crate::linux::{Result, require};

const PREFIX: usize = 2;

pub struct Connection {
    pub server: SocketAddr,
    /// The start of a query whose rest has not been sent yet.
    unfinished: RefCell<Vec<u8>>,
    /// The queries that have no reply yet.
    open_queries: Cell<usize>,
    replies: RefCell<Vec<u8>>,
    is_write_shut: Cell<bool>,
    /// Whether the program has stopped reading, or the server has given up after a malformed query.
    is_read_shut: Cell<bool>,
    /// That of the socket.
    queue: WaitQueue,
}

impl Connection {
    pub fn new(server: SocketAddr, queue: WaitQueue) -> Rc<Self> {
        Rc::new(Self {
            server,
            unfinished: RefCell::default(),
            open_queries: Cell::new(0),
            replies: RefCell::default(),
            is_write_shut: Cell::new(false),
            is_read_shut: Cell::new(false),
            queue,
        })
    }

    /// Whether no further reply will come.
    fn has_ended(&self) -> bool {
        self.is_read_shut.get() || self.is_write_shut.get() && self.open_queries.get() == 0
    }

    pub fn events(&self) -> i32 {
        EPOLLOUT
            | when(self.available() > 0, EPOLLIN)
            | when(self.has_ended(), EPOLLIN | EPOLLRDHUP)
            | when(self.has_ended() && self.is_write_shut.get(), EPOLLHUP)
    }

    pub fn available(&self) -> usize {
        self.replies.borrow().len()
    }

    pub fn send(self: &Rc<Self>, process: &Process, bytes: &[u8]) -> Result {
        require(!self.is_write_shut.get(), libc::EPIPE)?;
        self.unfinished.borrow_mut().extend(bytes);

        while let Some(query) = self.take_query() {
            let connection = self.clone();
            let asker = Asker::of(process);

            self.open_queries.update(|count| count + 1);
            crate::real::spawn(&*process.kernel.world, "dns", async move {
                connection.add_reply(asker.answer(&query, Transport::Tcp).await);
            });
        }
        Ok(bytes.len())
    }

    fn take_query(&self) -> Option<Vec<u8>> {
        let mut unfinished = self.unfinished.borrow_mut();
        let end = PREFIX + usize::from(u16::from_be_bytes(*unfinished.first_chunk()?));

        let query = unfinished.get(PREFIX..end)?.to_vec();
        unfinished.drain(..end);
        Some(query)
    }

    fn add_reply(&self, reply: Option<Vec<u8>>) {
        if let Some(reply) = reply {
            let mut replies = self.replies.borrow_mut();
            replies.extend((reply.len() as u16).to_be_bytes());
            replies.extend(reply);
        } else {
            self.is_read_shut.set(true);
        }

        self.open_queries.update(|count| count - 1);
        self.queue.wake();
    }

    pub fn receive(&self, into: &mut [u8], peek: bool) -> Result {
        require(self.available() > 0 || self.has_ended(), libc::EAGAIN)?;

        let mut replies = self.replies.borrow_mut();
        let count = into.len().min(replies.len());
        into[..count].copy_from_slice(&replies[..count]);
        if !peek {
            replies.drain(..count);
        }
        Ok(count)
    }

    pub fn shutdown(&self, reading: bool, writing: bool) {
        self.is_read_shut.update(|is_shut| is_shut || reading);
        self.is_write_shut.update(|is_shut| is_shut || writing);
        self.queue.wake();
    }
}
