//! Message queues. Differs: `IPC_SET` does not change a queue's size.

use std::cell::RefCell;

use crate::linux::process::Process;
use crate::linux::{AGAIN, Absent, Errno, Result, require};
use crate::real::Ptr;

/// `kernel.msgmax` and `kernel.msgmnb`.
const LONGEST_MESSAGE: usize = 8192;
const CAPACITY: usize = 16_384;

struct Message {
    kind: i64,
    text: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Queue(RefCell<Vec<Message>>);

impl Queue {
    fn bytes(&self) -> usize {
        self.0.borrow().iter().map(|message| message.text.len()).sum()
    }

    /// The place of the message that `msgrcv` takes.
    fn find(&self, wanted: i64, flags: i32) -> Option<usize> {
        let messages = self.0.borrow();
        let mut kinds = messages.iter().map(|message| message.kind);

        if wanted < 0 {
            let lowest = kinds.zip(0..).min().filter(|(kind, _)| *kind <= wanted.saturating_neg());
            return lowest.map(|(_, place)| place);
        }
        kinds.position(|kind| wanted == 0 || (kind == wanted) == (flags & libc::MSG_EXCEPT == 0))
    }
}

impl Process {
    pub(in crate::linux) fn msgget(&self, key: i32, flags: i32) -> Result {
        self.ipc().queues.get(self, key, flags, |_| true, || Ok(Queue::default()))
    }

    pub(in crate::linux) async fn msgsnd(&self, id: i32, from: Ptr, len: usize, flags: i32) -> Result {
        let entry = self.ipc().queues.by_id(id)?;
        let kind = from.read::<u64>()? as i64;
        require(kind > 0 && len <= LONGEST_MESSAGE, libc::EINVAL)?;
        let text = from.add(8).read_all(len)?;

        let has_room = || {
            entry.require_alive()?;
            require(entry.object.bytes() + len <= CAPACITY && entry.object.0.borrow().len() < CAPACITY, libc::EAGAIN)
        };
        if flags & libc::IPC_NOWAIT == 0 {
            self.retry(&entry.changes, "room in a message queue", None, has_room).await?;
        } else {
            has_room()?;
        }

        entry.object.0.borrow_mut().push(Message { kind, text });
        entry.changes.wake();
        Ok(0)
    }

    pub(in crate::linux) async fn msgrcv(&self, id: i32, into: Ptr, room: usize, wanted: i64, flags: i32) -> Result {
        if flags & libc::MSG_COPY != 0 {
            return Err(Absent("`MSG_COPY`", libc::ENOSYS));
        }
        let entry = self.ipc().queues.by_id(id)?;

        let find = || {
            // Linux hands a message to a waiter at once, so a removal that follows does not take it.
            if let Some(place) = entry.object.find(wanted, flags) {
                return Ok(place);
            }

            entry.require_alive()?;
            Err(if flags & libc::IPC_NOWAIT == 0 { AGAIN } else { Errno(libc::ENOMSG) })
        };
        let place = self.retry(&entry.changes, "a message", None, find).await?;

        let mut messages = entry.object.0.borrow_mut();
        require(messages[place].text.len() <= room || flags & libc::MSG_NOERROR != 0, libc::E2BIG)?;
        let Message { kind, mut text } = messages.remove(place);
        entry.changes.wake();

        text.truncate(room);
        into.write(kind as u64)?;
        into.add(8).write_bytes(&text).map(|()| text.len())
    }

    pub(in crate::linux) fn msgctl(&self, id: i32, command: i32, at: Ptr) -> Result {
        self.ipc().queues.control(id, command, at, |entry| {
            let count = entry.object.0.borrow().len();
            [0, 0, entry.created, entry.object.bytes() as u64, count as u64, CAPACITY as u64, 0, 0, 0]
        })
    }
}
