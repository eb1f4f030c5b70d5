//! One thing that happened, where and when.

use std::fmt;
use std::rc::Rc;

use super::hash::Rolling;
use crate::base::{HostId, ProcessId, SimTime, TaskId, visible_line};

/// An entry of the trace. Prints as one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// World time.
    pub at: SimTime,
    /// Where; none for the world itself.
    pub host: Option<HostId>,
    /// What.
    pub kind: Kind,
}

/// What can happen. Texts never hold secrets: what enters here may end up in a report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// A task was spawned.
    Spawn(TaskId, &'static str),
    /// A task was polled.
    Poll(TaskId),
    /// A task ended: by itself, aborted, or with its process.
    End(TaskId),
    /// A process began.
    Boot(ProcessId, String),
    /// A process ended, and how.
    Exit(ProcessId, &'static str),
    /// Something moved on the network.
    Net {
        /// Such as `syn`, `segment`, `rst`, `lost`.
        what: &'static str,
        /// The other end.
        peer: HostId,
        /// Connection number.
        conn: u64,
        /// Payload bytes.
        bytes: u32,
        /// Of the payload.
        digest: u64,
    },
    /// A program changed what is on a disk.
    Disk {
        /// Such as `write`, `sync`, `rename`.
        what: &'static str,
        /// Path on the host.
        file: Rc<str>,
        /// Bytes written.
        bytes: u64,
    },
    /// A line of a program's own log.
    Log {
        /// `ERROR` to `TRACE`.
        level: &'static str,
        /// Module that logs.
        target: String,
        /// The line.
        message: String,
    },
    /// The harness acted: a phase, a step, a fault, an operation of a client, an observation.
    Harness {
        /// Such as `phase`, `fault`, `op`.
        what: &'static str,
        /// Details.
        text: String,
    },
}

impl Event {
    /// Adds all of the event to a hash.
    #[inline]
    pub fn feed(&self, r: &mut Rolling) {
        r.word(self.at.0);
        let host = self.host.map_or(u64::MAX >> 8, |h| u64::from(h.0));
        let mut head = |kind: u64, word: u64| {
            r.word(kind << 56 ^ host);
            r.word(word);
        };
        match &self.kind {
            Kind::Poll(task) => head(1, task.0),
            Kind::Spawn(task, name) => {
                head(2, task.0);
                r.bytes(name.as_bytes());
            }
            Kind::End(task) => head(3, task.0),
            Kind::Boot(process, name) => {
                head(4, u64::from(process.0));
                r.bytes(name.as_bytes());
            }
            Kind::Exit(process, how) => {
                head(5, u64::from(process.0));
                r.bytes(how.as_bytes());
            }
            Kind::Net { what, peer, conn, bytes, digest } => {
                head(6, u64::from(peer.0) << 32 ^ u64::from(*bytes));
                r.word(*conn ^ digest);
                r.bytes(what.as_bytes());
            }
            Kind::Disk { what, file, bytes } => {
                head(7, *bytes);
                r.bytes(what.as_bytes());
                r.bytes(file.as_bytes());
            }
            Kind::Log { level, target, message } => {
                head(8, level.len() as u64);
                r.bytes(target.as_bytes());
                r.bytes(message.as_bytes());
            }
            Kind::Harness { what, text } => {
                head(9, what.len() as u64);
                r.bytes(what.as_bytes());
                r.bytes(text.as_bytes());
            }
        }
    }
}

/// With hosts by their numbers.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.named(|host| host).fmt(f)
    }
}

impl Event {
    /// The event with hosts as `name` calls them.
    pub fn named<N: fmt::Display>(&self, name: impl Fn(HostId) -> N) -> impl fmt::Display {
        fmt::from_fn(move |f| self.line(f, &name))
    }

    fn line<N: fmt::Display>(&self, f: &mut fmt::Formatter<'_>, name: &impl Fn(HostId) -> N) -> fmt::Result {
        write!(f, "{} ", self.at)?;
        match self.host {
            Some(host) => write!(f, "{} ", name(host))?,
            None => f.write_str("- ")?,
        }
        self.kind.say(f, name)
    }
}

/// What happened, with hosts by their numbers.
impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.say(f, &|host| host)
    }
}

impl Kind {
    pub(super) fn say<N: fmt::Display>(&self, f: &mut fmt::Formatter<'_>, name: &impl Fn(HostId) -> N) -> fmt::Result {
        match self {
            Self::Spawn(task, name) => write!(f, "spawn {task} {name}"),
            Self::Poll(task) => write!(f, "poll {task}"),
            Self::End(task) => write!(f, "end {task}"),
            Self::Boot(process, name) => write!(f, "boot {process} {name}"),
            Self::Exit(process, how) => write!(f, "exit {process} {how}"),
            Self::Net { what, peer, conn, bytes, digest } => {
                write!(f, "net {what} {} c{conn} {bytes}B {digest:016x}", name(*peer))
            }
            Self::Disk { what, file, bytes: 0 } => write!(f, "disk {what} {}", visible_line(file)),
            Self::Disk { what, file, bytes } => write!(f, "disk {what} {} {bytes}B", visible_line(file)),
            Self::Log { level, target, message } => write!(f, "log {level} {target}: {}", visible_line(message)),
            Self::Harness { what, text } => write!(f, "{what} {}", visible_line(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_line() {
        let kind = Kind::Log { level: "INFO", target: "raft".into(), message: "a\nb\rc".into() };
        let event = Event { at: SimTime(1_500_000_000), host: Some(HostId(2)), kind };
        assert_eq!(event.to_string(), "1.500000000 h2 log INFO raft: a\\nb\\rc");
        assert_eq!(event.named(|_| "master-0").to_string(), "1.500000000 master-0 log INFO raft: a\\nb\\rc");
    }

    #[test]
    fn each_part_of_an_event_moves_the_hash() {
        let digest = |at, host, kind| {
            let mut r = Rolling::default();
            Event { at: SimTime(at), host, kind }.feed(&mut r);
            r.digest()
        };
        let disk = |what, file: &str, bytes| Kind::Disk { what, file: file.into(), bytes };
        let net = |what, bytes| Kind::Net { what, peer: HostId(1), conn: 1, bytes, digest: 5 };
        let all = [
            digest(1, None, Kind::Poll(TaskId(1))),
            digest(2, None, Kind::Poll(TaskId(1))),
            digest(1, Some(HostId(0)), Kind::Poll(TaskId(1))),
            digest(1, None, Kind::Poll(TaskId(2))),
            digest(1, None, Kind::End(TaskId(1))),
            digest(1, None, net("syn", 0)),
            digest(1, None, net("rst", 0)),
            digest(1, None, net("syn", 1)),
            digest(1, None, disk("write", "/a", 1)),
            digest(1, None, disk("write", "/a", 2)),
            digest(1, None, disk("write", "/b", 1)),
            digest(1, None, disk("sync", "/a", 1)),
        ];
        for (i, x) in all.iter().enumerate() {
            assert!(all[i + 1..].iter().all(|y| x != y), "{i}");
        }
    }
}
