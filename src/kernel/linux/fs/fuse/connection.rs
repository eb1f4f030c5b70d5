//! The requests between the kernel and one daemon.
//!
//! What waits for an answer may send more requests when it runs or is dropped. So neither happens while a queue is borrowed.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::wire::{Agreement, Body, Opcode, Request, UNIMPLEMENTED};
use crate::linux::wait::WaitQueue;
use crate::linux::{AGAIN, Errno, Result, require};

/// An interrupt has the ID of its request, with this bit.
const INTERRUPT_BIT: u64 = 1;

pub type Answer = Result<Vec<u8>>;

struct Exchange {
    request: Request,
    is_interrupted: bool,
    /// The description of the device through which the daemon has read it.
    reader: u32,
    on_answer: Box<dyn FnOnce(Answer)>,
}

#[derive(Default)]
pub struct Connection {
    /// None until the daemon has answered `INIT`.
    pub agreement: Cell<Option<Agreement>>,
    has_ended: Cell<bool>,
    last_unique: Cell<u64>,
    unread: RefCell<BTreeMap<u64, Exchange>>,
    unanswered: RefCell<BTreeMap<u64, Exchange>>,
    interrupts: RefCell<VecDeque<u64>>,
    unimplemented: RefCell<BTreeSet<Opcode>>,
    /// Tells the node of the end.
    pub on_end: Cell<Option<Box<dyn FnOnce()>>>,
    pub readers: WaitQueue,
}

impl Connection {
    pub const fn has_ended(&self) -> bool {
        self.has_ended.get()
    }

    pub fn implements(&self, opcode: Opcode) -> bool {
        !self.unimplemented.borrow().contains(&opcode)
    }

    /// Queues a request, and returns its ID.
    pub fn send(&self, request: Request, on_answer: impl FnOnce(Answer) + 'static) -> u64 {
        self.last_unique.update(|last| last + 2);
        let unique = self.last_unique.get();

        if !self.implements(request.opcode) {
            on_answer(Err(UNIMPLEMENTED));
        } else if self.has_ended() {
            on_answer(Err(Errno(libc::ENOTCONN)));
        } else {
            let exchange = Exchange { request, is_interrupted: false, reader: 0, on_answer: Box::new(on_answer) };
            self.unread.borrow_mut().insert(unique, exchange);
            self.readers.wake();
        }
        unique
    }

    /// The caller has a signal. The daemon is told once it has read the request.
    pub fn interrupt(&self, unique: u64) {
        if let Some(exchange) = self.unread.borrow_mut().get_mut(&unique) {
            exchange.is_interrupted = true;
        }
        if let Some(exchange) = self.unanswered.borrow_mut().get_mut(&unique)
            && !std::mem::replace(&mut exchange.is_interrupted, true)
        {
            self.queue_interrupt(unique);
        }
    }

    fn queue_interrupt(&self, unique: u64) {
        if self.implements(Opcode::Interrupt) {
            self.interrupts.borrow_mut().push_back(unique);
            self.readers.wake();
        }
    }

    /// The caller is killed. A request that the daemon has not read is taken back, unless it is a `FLUSH`.
    pub fn abandon(&self, unique: u64) {
        self.interrupt(unique);

        let is_flush = self.unread.borrow().get(&unique).is_some_and(|own| own.request.opcode == Opcode::Flush);
        if !is_flush {
            let _dropped_after_the_borrow = self.unread.borrow_mut().remove(&unique);
        }
    }

    pub fn has_request(&self) -> bool {
        let awaits_init = self.agreement.get().is_none() && !self.unanswered.borrow().is_empty();
        !self.interrupts.borrow().is_empty() || !awaits_init && !self.unread.borrow().is_empty()
    }

    /// The next message for a daemon whose buffer has so much room.
    pub fn next_request(&self, reader: u32, room: usize) -> Result<Vec<u8>> {
        require(!self.has_ended(), libc::ENODEV)?;

        if let Some(unique) = self.interrupts.borrow_mut().pop_front() {
            let interrupt = Request::of_kernel(Opcode::Interrupt, 0, Body::default().longs([unique]));
            return Ok(interrupt.encode(unique | INTERRUPT_BIT));
        }

        while self.has_request() {
            let (unique, exchange) = self.unread.borrow_mut().pop_first().ok_or(AGAIN)?;
            let message = exchange.request.encode(unique);
            if message.len() > room {
                (exchange.on_answer)(Err(Errno(libc::EIO)));
                continue;
            }

            if exchange.is_interrupted {
                self.queue_interrupt(unique);
            }
            if exchange.request.opcode != Opcode::Forget {
                self.unanswered.borrow_mut().insert(unique, Exchange { reader, ..exchange });
            }
            return Ok(message);
        }
        Err(AGAIN)
    }

    /// Takes the daemon's answer to a request or to an interrupt. `len` counts the bytes after its header.
    pub fn answer(&self, reader: u32, unique: u64, answer: Answer, len: usize) -> Result<()> {
        let request = unique & !INTERRUPT_BIT;
        require(self.unanswered.borrow().get(&request).is_some_and(|own| own.reader == reader), libc::ENOENT)?;

        if unique != request {
            match answer {
                Err(UNIMPLEMENTED) => _ = self.unimplemented.borrow_mut().insert(Opcode::Interrupt),
                Err(AGAIN) => self.queue_interrupt(request),
                _ => {}
            }
            return Ok(());
        }

        let exchange = self.unanswered.borrow_mut().remove(&request).ok_or(Errno(libc::ENOENT))?;
        self.interrupts.borrow_mut().retain(|other| *other != request);

        if len > if answer.is_ok() { exchange.request.longest_answer() } else { 0 } {
            (exchange.on_answer)(Err(Errno(libc::EIO)));
            return Err(Errno(libc::EINVAL));
        }
        if answer == Err(UNIMPLEMENTED) && exchange.request.opcode.is_optional() {
            self.unimplemented.borrow_mut().insert(exchange.request.opcode);
        }
        (exchange.on_answer)(answer);
        Ok(())
    }

    /// The daemon has closed one description of the device. No other can answer the requests that it has read.
    pub fn abort_requests_of(&self, reader: u32) {
        let aborted = Vec::from_iter(self.unanswered.borrow_mut().extract_if(.., |_, own| own.reader == reader));
        for (unique, exchange) in aborted {
            self.interrupts.borrow_mut().retain(|other| *other != unique);
            (exchange.on_answer)(Err(Errno(libc::ECONNABORTED)));
        }
    }

    /// The daemon has closed the device, or the last mount has gone.
    pub fn end(&self) {
        self.has_ended.set(true);
        self.interrupts.take();
        self.readers.wake();

        for exchange in self.unanswered.take().into_values().chain(self.unread.take().into_values()) {
            (exchange.on_answer)(Err(Errno(libc::ECONNABORTED)));
        }
        if let Some(tell) = self.on_end.take() {
            tell();
        }
    }
}
