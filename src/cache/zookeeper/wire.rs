//! ZooKeeper's protocol (jute): big endian, every message with its length before it. Pure.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::rt::time::Duration;

/// A longer message is damage: `jute.maxbuffer`, 1 MiB, and what goes around it.
pub(super) const FRAME_MAX: usize = (1 << 20) + 1024;
/// Of messages that the server sends unasked.
pub(super) const EVENT: i32 = -1;
/// Of a ping and its answer.
pub(super) const PING: i32 = -2;

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ZkError {
    /// The connection is gone. The session may go on, and the last request may have been carried out.
    #[error("the connection to ZooKeeper is lost: {0}")]
    Lost(String),
    /// The session is over, and so is all that was bound to it.
    #[error("the ZooKeeper session has expired")]
    Expired,
    /// The server refuses.
    #[error("ZooKeeper refuses: {0:?}")]
    Refused(Code),
}

/// What the server says of a request, by its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// There is no such node.
    NoNode,
    /// There is one already.
    NodeExists,
    /// Another one.
    Other(i32),
}

impl From<i32> for Code {
    fn from(code: i32) -> Self {
        match code {
            -101 => Self::NoNode,
            -110 => Self::NodeExists,
            other => Self::Other(other),
        }
    }
}

/// What kind of node to make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Create {
    /// It stays.
    Persistent = 0,
    /// It stays, and its name gets a number that no other had.
    Sequential = 2,
    /// It goes with the session, and its name gets a number that no other had.
    EphemeralSequential = 3,
}

/// A request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request<'a> {
    Create { path: &'a str, data: &'a [u8], kind: Create },
    Exists { path: &'a str, watch: bool },
    GetData { path: &'a str },
    GetChildren { path: &'a str, watch: bool },
    Ping,
    CloseSession,
}

/// What a session is known by.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) password: Vec<u8>,
}

/// Everybody may do everything: who reaches ZooKeeper is trusted, as by Tachyon.
const ACL: (i32, &str, &str) = (31, "world", "anyone");

fn text(out: &mut BytesMut, text: &str) {
    buffer(out, text.as_bytes());
}

fn buffer(out: &mut BytesMut, bytes: &[u8]) {
    out.put_i32(bytes.len() as i32);
    out.put_slice(bytes);
}

fn framed(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i32(0);
    write(&mut out);
    let length = out.len() as i32 - 4;
    out[..4].copy_from_slice(&length.to_be_bytes());
    out.freeze()
}

/// The first message of a connection: begins a session, or goes on with one. `seen`: the latest change that it knows.
pub(super) fn connect(identity: &Identity, timeout: Duration, seen: i64) -> Bytes {
    framed(|out| {
        out.put_i32(0);
        out.put_i64(seen);
        out.put_i32(i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX));
        out.put_i64(identity.id);
        buffer(out, if identity.password.is_empty() { &[0; 16] } else { &identity.password });
        // A server that hears no majority is of no use.
        out.put_u8(0);
    })
}

/// A request with its number.
pub(super) fn request(xid: i32, request: Request<'_>) -> Bytes {
    framed(|out| {
        out.put_i32(xid);
        match request {
            Request::Create { path, data, kind } => {
                out.put_i32(1);
                text(out, path);
                buffer(out, data);
                let (rights, scheme, who) = ACL;
                out.put_i32(1);
                out.put_i32(rights);
                text(out, scheme);
                text(out, who);
                out.put_i32(kind as i32);
            }
            Request::Exists { path, watch } => {
                out.put_i32(3);
                text(out, path);
                out.put_u8(watch.into());
            }
            Request::GetData { path } => {
                out.put_i32(4);
                text(out, path);
                out.put_u8(0);
            }
            Request::GetChildren { path, watch } => {
                out.put_i32(8);
                text(out, path);
                out.put_u8(watch.into());
            }
            Request::Ping => out.put_i32(11),
            Request::CloseSession => out.put_i32(-11),
        }
    })
}

/// Reads fields; none where the message ends too soon.
pub(super) struct Fields(pub(super) Bytes);

impl Fields {
    pub(super) fn int(&mut self) -> Option<i32> {
        self.0.try_get_i32().ok()
    }

    pub(super) fn long(&mut self) -> Option<i64> {
        self.0.try_get_i64().ok()
    }

    pub(super) fn buffer(&mut self) -> Option<Vec<u8>> {
        // -1 stands for no buffer.
        let length = usize::try_from(self.int()?.max(0)).ok()?;
        (length <= self.0.len()).then(|| self.0.split_to(length).to_vec())
    }

    pub(super) fn text(&mut self) -> Option<String> {
        String::from_utf8(self.buffer()?).ok()
    }

    pub(super) fn texts(&mut self) -> Option<Vec<String>> {
        let count = self.int()?.max(0);
        (0..count).map(|_| self.text()).collect()
    }
}

/// The answer to [`connect`]: the session, and the timeout that the server gives it; 0 if it has expired.
pub(super) fn connected(frame: Bytes) -> Option<(Identity, Duration)> {
    let mut fields = Fields(frame);
    fields.int()?;
    let timeout = u64::try_from(fields.int()?).unwrap_or(0);
    let identity = Identity { id: fields.long()?, password: fields.buffer()? };
    Some((identity, Duration::from_millis(timeout)))
}

/// What the server said.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) xid: i32,
    pub(super) zxid: i64,
    pub(super) code: i32,
    pub(super) body: Bytes,
}

/// A message of the server after the first.
pub(super) fn answer(frame: Bytes) -> Option<Answer> {
    let mut fields = Fields(frame);
    Some(Answer { xid: fields.int()?, zxid: fields.long()?, code: fields.int()?, body: fields.0 })
}
