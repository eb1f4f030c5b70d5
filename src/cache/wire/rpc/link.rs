//! The write side of a connection, shared by the task that owns it and by everybody who sends through it.
//!
//! A sender appends its frame and tries the socket at once, in its own task: the usual request costs no wake-up of the
//! connection's task. What the socket does not take stays in the buffer and the connection's task carries on with it.
//! Lock order: this lock is a leaf; nothing is called under it but the socket and wakers.

use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, Bytes, BytesMut};
use stormglass_planted::thresholds::Threshold;

use super::RpcError;
use super::transport::Writer;
use crate::base::lock;

/// A buffer with more unsent bytes is not kept: the socket gets the buffer itself, in place of a copy.
const KEEP_BYTES: usize = 16 << 10;

pub(super) struct Link {
    state: Mutex<State>,
}

struct State {
    /// `None` once the connection is closed.
    socket: Option<Writer>,
    /// The unsent bytes: first `shared`, then `out`.
    shared: Bytes,
    out: BytesMut,
    /// Wakes the connection's task.
    owner: Option<Waker>,
    /// Why it was closed.
    closed: Option<RpcError>,
    /// Whether the owner's task waits for the socket to take more; senders then only append.
    blocked: bool,
    /// Requests being answered (server side).
    busy: usize,
    /// Whether the owner waits for one of those to end before it reads on.
    starved: bool,
}

impl Link {
    pub(super) fn new(socket: Writer) -> Self {
        Self {
            state: Mutex::new(State {
                socket: Some(socket),
                shared: Bytes::new(),
                out: BytesMut::new(),
                owner: None,
                closed: None,
                blocked: false,
                busy: 0,
                starved: false,
            }),
        }
    }

    /// Appends a frame and sends what the socket takes now. The inner error is `append`'s.
    pub(super) fn send<E>(
        &self,
        append: impl FnOnce(&mut BytesMut) -> Result<(), E>,
    ) -> Result<Result<(), E>, RpcError> {
        let mut state = lock(&self.state);
        if let Some(why) = &state.closed {
            return Err(why.clone());
        }
        if let Err(error) = append(&mut state.out) {
            return Ok(Err(error));
        }
        if !state.blocked && !matches!(state.write(&mut Context::from_waker(Waker::noop())), Poll::Ready(Ok(()))) {
            // The owner registers its own waker with the socket, or finds its error.
            state.blocked = true;
            state.wake();
        }
        Ok(Ok(()))
    }

    /// Appends without sending; the owner flushes at the end of its turn.
    pub(super) fn append<R>(&self, append: impl FnOnce(&mut BytesMut) -> R) -> R {
        append(&mut lock(&self.state).out)
    }

    /// The owner's turn to send. Ready when all is sent, with the error that ended the connection otherwise.
    pub(super) fn poll_flush(&self, cx: &mut Context<'_>) -> Poll<Result<(), RpcError>> {
        let mut state = lock(&self.state);
        if let Some(why) = &state.closed {
            return Poll::Ready(Err(why.clone()));
        }
        let written = state.write(cx).map_err(|error| RpcError::Closed(error.to_string()));
        state.blocked = written.is_pending();
        written
    }

    /// Notes the owner's waker; later senders and finishers wake it.
    pub(super) fn owner_waits(&self, cx: &Context<'_>) {
        let mut state = lock(&self.state);
        if !state.owner.as_ref().is_some_and(|w| w.will_wake(cx.waker())) {
            state.owner = Some(cx.waker().clone());
        }
    }

    /// Wakes the connection's task.
    pub(super) fn wake_owner(&self) {
        lock(&self.state).wake();
    }

    /// Lets go of the socket. The first reason stays.
    pub(super) fn close(&self, why: RpcError) {
        let mut state = lock(&self.state);
        if state.closed.is_none() {
            state.closed = Some(why);
            state.socket = None;
            state.shared = Bytes::new();
            state.out = BytesMut::new();
            state.wake();
        }
    }

    /// Why it is closed, if it is.
    pub(super) fn closed(&self) -> Option<RpcError> {
        lock(&self.state).closed.clone()
    }

    /// Whether the owner may take another request: fewer than `busy` being answered, fewer than `bytes` unsent. If not,
    /// it is woken when that may have changed.
    pub(super) fn has_room(&self, busy: usize, bytes: usize) -> bool {
        let mut state = lock(&self.state);
        state.starved = state.busy >= busy;
        !state.starved && state.shared.len() + state.out.len() < bytes
    }

    /// A request is being answered from now on, until the guard goes.
    pub(super) fn begin(self: &Arc<Self>) -> Busy {
        lock(&self.state).busy += 1;
        Busy(Arc::clone(self))
    }
}

impl State {
    fn write(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let Some(socket) = &mut self.socket else { return Poll::Ready(Ok(())) };
        while !self.shared.is_empty() || !self.out.is_empty() {
            if self.shared.is_empty() && Threshold::KeptBuffer.exceeded(KEEP_BYTES, self.out.len()) {
                self.shared = std::mem::take(&mut self.out).freeze();
            }

            let written = if self.shared.is_empty() {
                ready!(socket.poll_write(cx, &self.out)).inspect(|count| self.out.advance(*count))?
            } else {
                ready!(socket.poll_write_shared(cx, &self.shared)).inspect(|count| self.shared.advance(*count))?
            };
            if written == 0 {
                return Poll::Ready(Err(std::io::ErrorKind::WriteZero.into()));
            }
        }

        self.shared = Bytes::new();
        socket.poll_flush(cx)
    }

    fn wake(&self) {
        if let Some(owner) = &self.owner {
            owner.wake_by_ref();
        }
    }
}

/// Counts a request as being answered.
pub(super) struct Busy(Arc<Link>);

impl Drop for Busy {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        state.busy -= 1;
        if std::mem::take(&mut state.starved) {
            state.wake();
        }
    }
}
