//! What a connection waits for, as the report of a stuck program tells it. Asking changes nothing.

use std::time::Duration;

use super::Net;
use super::conn::Phase;
use crate::base::{HostId, SimTime};
use crate::rt::backend::SocketKey;

/// The state of a connection that its program takes to be open.
#[derive(Debug, Clone, Copy)]
pub struct Standing {
    /// The host of the other end.
    pub peer: HostId,
    /// The port of the other end, if this end has opened the connection.
    pub dialled_port: Option<u16>,
    /// When the other end was last heard.
    pub heard: SimTime,
    /// When the last bytes of this end arrived there.
    pub spoke: SimTime,
    /// When the other end lost its power, if it has.
    pub peer_vanished: Option<SimTime>,
    /// Whether this end has written since it last heard the other.
    pub awaits_answer: bool,
    /// Whether the kernel of the other end no longer has the connection.
    pub is_forgotten_by_peer: bool,
    /// Whether the other end has closed it, and the program has not.
    pub is_closed_by_peer: bool,
    /// The silence after which keepalive probes begin.
    pub keepalive: Option<Duration>,
}

impl Net {
    /// None unless the connection is established.
    #[doc(hidden)]
    pub fn standing_of(&mut self, stream: SocketKey) -> Option<Standing> {
        let (conn, side) = self.held(stream).filter(|(conn, side)| conn.end[*side].phase == Phase::Up)?;
        let other = &conn.end[1 - side];
        let output = &conn.flow[side];
        let input = &conn.flow[1 - side];
        let keepalive = conn.end[side].tuning.as_ref().and_then(|tuning| tuning.options.keepalive);

        Some(Standing {
            peer: other.host,
            dialled_port: (side == 0).then(|| other.addr.port()),
            heard: input.last_arrival,
            spoke: output.last_arrival,
            peer_vanished: (other.phase == Phase::Gone).then_some(other.vanished_at),
            awaits_answer: output.written > 0
                && (output.acked < output.total() || output.last_arrival > input.last_arrival),
            is_forgotten_by_peer: matches!(other.phase, Phase::Dead | Phase::Gone),
            is_closed_by_peer: input.fin_delivered(),
            keepalive: keepalive.map(|keepalive| keepalive.idle),
        })
    }
}
