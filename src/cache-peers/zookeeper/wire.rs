//! Requests in, answers out, as ZooKeeper's jute has them.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::tree::{Code, Event, Node, Tree, Watcher};

/// The first message of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hello {
    /// The last transaction that it has seen.
    pub(super) seen: i64,
    pub(super) timeout: Duration,
    /// The session that it goes on with; 0 for a new one.
    pub(super) session: i64,
}

pub(super) struct Fields(pub(super) Bytes);

impl Fields {
    fn int(&mut self) -> Option<i32> {
        self.0.try_get_i32().ok()
    }

    fn long(&mut self) -> Option<i64> {
        self.0.try_get_i64().ok()
    }

    fn flag(&mut self) -> Option<bool> {
        self.0.try_get_u8().ok().map(|flag| flag != 0)
    }

    fn buffer(&mut self) -> Option<Vec<u8>> {
        let length = usize::try_from(self.int()?.max(0)).ok()?;
        (length <= self.0.len()).then(|| self.0.split_to(length).to_vec())
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.buffer()?).ok()
    }
}

fn framed(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i32(0);
    write(&mut out);
    let length = out.len() as i32 - 4;
    out[..4].copy_from_slice(&length.to_be_bytes());
    out.freeze()
}

fn buffer(out: &mut BytesMut, bytes: &[u8]) {
    out.put_i32(bytes.len() as i32);
    out.put_slice(bytes);
}

pub(super) fn hello(frame: Bytes) -> Option<Hello> {
    let mut fields = Fields(frame);
    let _version = fields.int()?;
    let seen = fields.long()?;
    let timeout = Duration::from_millis(u64::try_from(fields.int()?).ok()?);
    Some(Hello { seen, timeout, session: fields.long()? })
}

/// The answer to a hello; a timeout of 0 says that the session is over.
pub(super) fn welcome(session: i64, timeout: Duration) -> Bytes {
    framed(|out| {
        out.put_i32(0);
        out.put_i32(timeout.as_millis() as i32);
        out.put_i64(session);
        buffer(out, &[0; 16]);
        out.put_u8(0);
    })
}

/// What a watch tells.
pub(super) fn event(event: Event, path: &str) -> Bytes {
    framed(|out| {
        out.put_i32(-1);
        out.put_i64(-1);
        out.put_i32(0);
        out.put_i32(event as i32);
        // Connected.
        out.put_i32(3);
        buffer(out, path.as_bytes());
    })
}

fn stat(out: &mut BytesMut, node: &Node, children: usize) {
    out.put_i64(node.made);
    out.put_i64(node.made);
    // The times of its making and its last change: nobody here looks at them.
    out.put_i64(0);
    out.put_i64(0);
    out.put_i32(0);
    out.put_i32(node.next as i32);
    out.put_i32(0);
    out.put_i64(node.owner);
    out.put_i32(node.data.len() as i32);
    out.put_i32(children as i32);
    out.put_i64(node.children_changed.max(node.made));
}

/// Carries a request out. Gives the answer, and whether the client said goodbye; none if it cannot be read.
pub(super) fn answer(tree: &mut Tree, session: i64, watcher: Watcher, frame: Bytes) -> Option<(Bytes, bool)> {
    let mut fields = Fields(frame);
    let (xid, kind) = (fields.int()?, fields.int()?);
    let done = match tree.hear(session) {
        Some(_) => carry_out(tree, session, watcher, kind, &mut fields)?,
        None => Err(Code::SessionExpired),
    };
    let zxid = tree.zxid;
    let answer = framed(|out| {
        out.put_i32(xid);
        out.put_i64(zxid);
        out.put_i32(done.as_ref().err().map_or(0, |code| *code as i32));
        out.put_slice(done.as_deref().unwrap_or_default());
    });
    Some((answer, kind == -11))
}

type Done = Result<Vec<u8>, Code>;

fn carry_out(tree: &mut Tree, session: i64, watcher: Watcher, kind: i32, fields: &mut Fields) -> Option<Done> {
    let mut out = BytesMut::new();
    let done = match kind {
        // create
        1 => {
            let (path, data) = (fields.text()?, fields.buffer()?);
            for _ in 0..fields.int()? {
                let _right = (fields.int()?, fields.text()?, fields.text()?);
            }
            let flags = fields.int()?;
            let owner = if flags & 1 != 0 { session } else { 0 };
            tree.create(&path, data, owner, flags & 2 != 0).map(|made| buffer(&mut out, made.as_bytes()))
        }
        // delete
        2 => tree.delete(&fields.text()?),
        // exists, getData
        3 | 4 => {
            let (path, watch) = (fields.text()?, fields.flag()?);
            let children = tree.children(&path).count();
            let found = tree.get(&path).map(|node| {
                if kind == 4 {
                    buffer(&mut out, &node.data);
                }
                stat(&mut out, node, children);
            });
            // What does not exist can be watched for its beginning, by exists alone.
            if watch && (found.is_ok() || kind == 3) {
                tree.watch(&path, false, watcher);
            }
            found
        }
        // getChildren
        8 => {
            let (path, watch) = (fields.text()?, fields.flag()?);
            let found = tree.get(&path).map(drop);
            if found.is_ok() {
                let names: Vec<&str> = tree.children(&path).collect();
                out.put_i32(names.len() as i32);
                names.into_iter().for_each(|name| buffer(&mut out, name.as_bytes()));
                if watch {
                    tree.watch(&path, true, watcher);
                }
            }
            found
        }
        // ping
        11 => Ok(()),
        // closeSession
        -11 => {
            tree.end(session);
            Ok(())
        }
        _ => Err(Code::Unimplemented),
    };
    Some(done.map(|()| out.to_vec()))
}
