//! What non-blocking programs need of TCP sockets: readiness, peeking, and socket options with their timers.
//!
//! Differs: a keepalive probe and its answer take no time.

use std::task::Waker;
use std::time::Duration;

use super::conn::{Holder, Phase, Side};
use super::slab::SlabKey;
use super::{Ctx, Kind, Net, NetEvent, NetWhat, Target};
use crate::base::SimTime;
use crate::rt::backend::SocketKey;
use crate::rt::errno;

/// `TCP_KEEPIDLE`, `TCP_KEEPINTVL` and `TCP_KEEPCNT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keepalive {
    /// Silence before the first probe.
    pub idle: Duration,
    /// Between probes.
    pub interval: Duration,
    /// Unanswered probes that end the connection.
    pub count: u32,
}

/// The socket options that change what a connection does.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TcpOptions {
    /// `SO_KEEPALIVE`.
    pub keepalive: Option<Keepalive>,
    /// `TCP_USER_TIMEOUT`.
    pub user_timeout: Option<Duration>,
    /// `SO_LINGER` with no time: closing sends RST.
    pub abort: bool,
    /// `SO_SNDBUF`, in bytes.
    pub send_buffer: Option<u32>,
    /// `SO_RCVBUF`, in bytes.
    pub receive_buffer: Option<u32>,
    /// `tcp_retries2`, in place of that of the whole network.
    pub retries: Option<u32>,
    /// `tcp_syn_retries`, in the same way.
    pub syn_retries: Option<u32>,
}

/// An end's options and its keepalive timer.
#[derive(Debug, Default)]
pub struct Tuning {
    pub options: TcpOptions,
    /// Stale timers carry an older number.
    timer: u32,
    unanswered: u32,
    answered: SimTime,
    /// The timers of an earlier `TCP_USER_TIMEOUT` may come before this time.
    no_timeout_before: SimTime,
}

/// What a socket can do now.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Readiness {
    /// Bytes to read, or connections to accept.
    pub waiting: u64,
    /// The handshake is under way.
    pub connecting: bool,
    /// There is room to write.
    pub writable: bool,
    /// The peer's FIN has arrived.
    pub read_closed: bool,
    /// This end has sent its FIN.
    pub write_closed: bool,
    /// The connection was refused, reset or timed out.
    pub dead: bool,
    /// An error waits to be told.
    pub failed: bool,
}

impl Net {
    /// What a socket can do now. `waker` is woken when more arrives, and when there is room again if there is none.
    #[doc(hidden)]
    pub fn readiness(&mut self, socket: SocketKey, waker: &Waker) -> Readiness {
        if let Target::Listener(slot) = Target::of(socket)
            && let Some(listener) = self.listeners.get_mut(slot)
        {
            listener.wake_later(waker);
            return Readiness { waiting: listener.queue.len() as u64, ..Readiness::default() };
        }
        let Some((conn, side)) = self.held(socket) else { return Readiness { dead: true, ..Readiness::default() } };
        let (end, out, input) = (&mut conn.end[side], &conn.flow[side], &conn.flow[1 - side]);
        let writable = end.phase == Phase::Up && out.space() * 3 >= u64::from(out.send_buffer);
        end.reader = Some(waker.clone());
        if !writable {
            end.writer = Some(waker.clone());
        }
        Readiness {
            waiting: input.readable(),
            connecting: end.phase == Phase::SynSent,
            writable,
            read_closed: input.fin_delivered(),
            write_closed: out.fin,
            dead: !matches!(end.phase, Phase::Up | Phase::SynSent),
            failed: end.error.is_some(),
        }
    }

    /// `SO_ERROR`.
    #[doc(hidden)]
    pub fn take_error(&mut self, stream: SocketKey) -> Option<i32> {
        self.held(stream).and_then(|(conn, side)| conn.end[side].error.take())
    }

    /// Copies what could be read, and leaves it there.
    #[doc(hidden)]
    pub fn peek(&mut self, stream: SocketKey, into: &mut [u8]) -> usize {
        self.held(stream).map_or(0, |(conn, side)| conn.flow[1 - side].peek(into))
    }

    /// Sets a connection's options.
    #[doc(hidden)]
    pub fn set_options(&mut self, cx: &mut Ctx<'_>, stream: SocketKey, options: TcpOptions) {
        let (Target::Conn(key, _), Some((conn, side))) = (Target::of(stream), self.held(stream)) else { return };
        let flows = &mut conn.flow;
        flows[side].send_buffer = options.send_buffer.unwrap_or(flows[side].send_buffer);
        flows[1 - side].receive_buffer = options.receive_buffer.unwrap_or(flows[1 - side].receive_buffer);
        let end = &mut conn.end[side];
        let tuning = end.tuning.get_or_insert_default();
        let before = std::mem::replace(&mut tuning.options, options);
        if before.keepalive != options.keepalive {
            (tuning.timer, tuning.unanswered) = (tuning.timer.wrapping_add(1), 0);
            if let Some(keepalive) = options.keepalive {
                cx.at(cx.now + keepalive.idle, NetEvent::new(Kind::Keepalive, key, side, tuning.timer));
            }
        }

        let Some(limit) = options.user_timeout else { return };
        let flow = &conn.flow[side];
        let is_stuck = end.phase == Phase::SynSent || flow.attempts > 0 || flow.stalled;

        // Differs: a new limit counts from now, and on Linux from when the connection got stuck.
        if is_stuck && before.user_timeout != options.user_timeout {
            tuning.no_timeout_before = cx.now + limit;
            cx.at(cx.now + limit, NetEvent::new(Kind::UserTimeout, key, side, flow.acked as u32));
        }
    }

    /// `acked` is what had been acknowledged when the timer started.
    pub(super) fn on_user_timeout(&mut self, cx: &mut Ctx<'_>, key: SlabKey, side: Side, acked: u32) {
        let Some(conn) = self.conns.get(key) else { return };
        let tuning = conn.end[side].tuning.as_ref();
        if tuning.is_none_or(|tuning| tuning.options.user_timeout.is_none() || cx.now < tuning.no_timeout_before) {
            return;
        }

        let (phase, flow) = (conn.end[side].phase, &conn.flow[side]);
        if phase == Phase::SynSent
            || phase == Phase::Up && (flow.attempts > 0 || flow.is_shut()) && flow.acked as u32 == acked
        {
            self.time_out(cx, key, side);
        }
    }

    fn time_out(&mut self, cx: &mut Ctx<'_>, key: SlabKey, side: Side) {
        let Some(conn) = self.conns.get_mut(key) else { return };
        cx.note(conn.line(NetWhat::TimedOut, side, 0));
        conn.kill(side, Some(errno::ETIMEDOUT));
        self.arm_handshake(cx, key);
        self.reap(key);
    }

    pub(super) fn on_keepalive(&mut self, cx: &mut Ctx<'_>, key: SlabKey, side: Side, timer: u32) {
        let Some(conn) = self.conns.get_mut(key) else { return };
        let (peer, peer_ip) = (conn.end[1 - side].phase, *conn.end[1 - side].addr.ip());
        let end = &mut conn.end[side];
        let open = matches!(end.phase, Phase::Up | Phase::SynSent) && end.holder != Holder::Nobody;
        let Some(tuning) = end.tuning.as_mut().filter(|tuning| open && tuning.timer == timer) else { return };
        let Some(keepalive) = tuning.options.keepalive else { return };
        let again = NetEvent::new(Kind::Keepalive, key, side, timer);
        // Retransmission decides while something is unacknowledged.
        if end.phase == Phase::SynSent || conn.flow[side].acked < conn.flow[side].total() {
            return cx.at(cx.now + keepalive.idle, again);
        }
        let heard = conn.flow.iter().map(|flow| flow.last_arrival).fold(tuning.answered, SimTime::max);
        if cx.now < heard + keepalive.idle {
            tuning.unanswered = 0;
            return cx.at(heard + keepalive.idle, again);
        }
        let over = match tuning.options.user_timeout {
            Some(limit) => tuning.unanswered > 0 && cx.now.since(heard) >= limit,
            None => tuning.unanswered >= keepalive.count,
        };
        if over {
            return self.time_out(cx, key, side);
        }
        let mut passes = |link| self.links.send(link, cx.now, 0).is_ok() && self.links.acks(link);
        let arrives = passes(conn.link[side]) && (peer != Phase::Gone || self.hosts.answers(end.host, peer_ip));
        if arrives && peer == Phase::Up && passes(conn.link[1 - side]) {
            (tuning.unanswered, tuning.answered) = (0, cx.now);
            return cx.at(cx.now + keepalive.idle, again);
        }
        tuning.unanswered += 1;
        cx.at(cx.now + keepalive.interval, again);
        if arrives && matches!(peer, Phase::Dead | Phase::Gone) {
            self.send_reset(cx, key, 1 - side);
        }
    }
}
