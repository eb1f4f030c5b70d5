//! The latest messages, writes and syncs of a run. They show which way one operation of a client has gone.
//!
//! The trail has no contents. It relates a write to an operation by their times, and by the messages between their hosts.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;

use crate::base::{HostId, SimTime};
use crate::markers::Exchange;
use crate::trace::{Event, Kind};
use crate::world::disk::{FileCall, FileId};

/// The trail keeps so many moves, of 64 bytes each.
const MOVES: usize = 1 << 19;
/// Nobody keeps data there, and an access log is written for each request.
const LOGS: &str = "/var/log/";

enum Move {
    /// Its data has arrived at this host.
    Delivered(HostId),
    OnFile(FileId, FileCall),
}

/// A file that a host has written while an operation was under way, after data from the client had reached that host.
pub(super) struct Copy {
    pub host: HostId,
    pub file: FileId,
    pub path: Rc<str>,
    /// The time of the first of those writes, and the bytes of each.
    pub written: SimTime,
    pub bytes: Vec<Range<usize>>,
    /// The end of the next sync of that file.
    pub synced: Option<SimTime>,
}

/// Clones share the moves.
#[derive(Clone, Default)]
pub(crate) struct Trail(Rc<RefCell<VecDeque<(SimTime, HostId, Move)>>>);

impl Trail {
    pub fn note_event(&self, event: &Event) {
        if let (Some(host), Kind::Net { what: "data" | "fin", bytes: 1.., peer, .. }) = (event.host, &event.kind)
            && *peer != host
        {
            self.add(event.at, host, Move::Delivered(*peer));
        }
    }

    pub fn note_call(&self, at: SimTime, host: HostId, file: FileId, call: FileCall) {
        if !matches!(&call, FileCall::Write(path, _) if path.contains(LOGS)) {
            self.add(at, host, Move::OnFile(file, call));
        }
    }

    fn add(&self, at: SimTime, host: HostId, latest: Move) {
        let mut moves = self.0.borrow_mut();
        if moves.len() == MOVES {
            moves.pop_front();
        }
        moves.push_back((at, host, latest));
    }

    /// Whether it still has all moves from this time on.
    pub(super) fn reaches_back_to(&self, time: SimTime) -> bool {
        let moves = self.0.borrow();
        moves.len() < MOVES || moves.front().is_some_and(|(at, ..)| *at < time)
    }

    fn visit(&self, from: SimTime, until: SimTime, visit: &mut dyn FnMut(SimTime, HostId, &Move)) {
        let moves = self.0.borrow();
        let first = moves.partition_point(|(at, ..)| *at < from);

        for (at, host, own) in moves.range(first..).take_while(|(at, ..)| *at <= until) {
            visit(*at, *host, own);
        }
    }

    /// Of the hosts that got data from the client during an operation, the one whose data has reached the client last.
    pub(super) fn answerer(&self, exchange: &Exchange) -> Option<HostId> {
        let mut asked = BTreeSet::new();
        let mut last = None;

        self.visit(exchange.began, exchange.answered, &mut |_, host, own| match own {
            Move::Delivered(to) if host == exchange.host => _ = asked.insert(*to),
            Move::Delivered(to) if *to == exchange.host && asked.contains(&host) => last = Some(host),
            _ => {}
        });
        last
    }

    /// Each such file. The client's own files count only if no other host has answered.
    pub(super) fn copies(&self, exchange: &Exchange) -> Vec<Copy> {
        let bystander = self.answerer(exchange).map(|_| exchange.host);
        let mut reached = BTreeSet::from([exchange.host]);
        let mut copies: Vec<Copy> = Vec::new();

        self.visit(exchange.began, SimTime::NEVER, &mut |at, host, own| {
            let is_reached = at <= exchange.answered && reached.contains(&host);
            let place_of = |file: &FileId| copies.iter().position(|copy| copy.file == *file);

            match own {
                Move::Delivered(to) if is_reached => _ = reached.insert(*to),
                Move::OnFile(file, FileCall::Write(path, bytes)) if is_reached && Some(host) != bystander => {
                    let place = place_of(file).unwrap_or(copies.len());
                    if place == copies.len() {
                        copies.push(Copy {
                            host,
                            file: *file,
                            path: path.clone(),
                            written: at,
                            bytes: Vec::new(),
                            synced: None,
                        });
                    }
                    copies[place].bytes.push(bytes.clone());
                }
                Move::OnFile(file, FileCall::Sync) if let Some(place) = place_of(file) => {
                    copies[place].synced.get_or_insert(at);
                }
                _ => {}
            }
        });
        copies
    }

    /// The last file that a host has written between these times, and when.
    pub(super) fn last_write(&self, writer: HostId, from: SimTime, until: SimTime) -> Option<(Rc<str>, SimTime)> {
        let mut last = None;
        self.visit(from, until, &mut |at, host, own| match own {
            Move::OnFile(_, FileCall::Write(path, _)) if host == writer => last = Some((path.clone(), at)),
            _ => {}
        });
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::disk::DiskId;

    const CLIENT: HostId = HostId(0);
    const PRIMARY: HostId = HostId(1);
    const REPLICA: HostId = HostId(2);
    const OTHER: HostId = HostId(3);

    #[test]
    fn only_the_hosts_that_an_operation_has_reached_answer_it_and_hold_it() {
        let file = |inode| FileId { disk: DiskId(0), inode };
        let write = |inode, path: &str| Move::OnFile(file(inode), FileCall::Write(path.into(), 0..1));
        let moves = [
            (PRIMARY, write(1, "/before")),
            (CLIENT, Move::Delivered(PRIMARY)),
            (REPLICA, write(2, "/unrelated")),
            (PRIMARY, Move::OnFile(file(3), FileCall::Sync)),
            (PRIMARY, write(3, "/log")),
            (PRIMARY, Move::Delivered(REPLICA)),
            (REPLICA, write(4, "/log")),
            (PRIMARY, Move::Delivered(CLIENT)),
            (OTHER, Move::Delivered(CLIENT)),
            (CLIENT, write(5, "/output")),
            (PRIMARY, write(6, "/after")),
            (PRIMARY, Move::OnFile(file(3), FileCall::Sync)),
        ];

        let trail = Trail::default();
        for (at, (host, own)) in (0..).zip(moves) {
            trail.add(SimTime(at), host, own);
        }

        let exchange = Exchange { host: CLIENT, call: String::new(), began: SimTime(1), answered: SimTime(9) };
        let copies =
            Vec::from_iter(trail.copies(&exchange).iter().map(|copy| (copy.host, copy.written.0, copy.synced)));
        assert_eq!(trail.answerer(&exchange), Some(PRIMARY));
        assert_eq!(copies, [(PRIMARY, 4, Some(SimTime(11))), (REPLICA, 6, None)]);
    }
}
