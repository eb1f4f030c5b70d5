//! Changes on their way into the journal, a group at a time.
//!
//! A change that finds nothing under way goes at once. What arrives while it is being committed waits, and goes together
//! as soon as that has ended: the busier the master, the larger the groups and the fewer the waits for disks and peers.
//! Alluxio's journal has one flush thread, which writes whatever its queue holds (`AsyncJournalWriter`).

use std::sync::Mutex;

use super::group::{Group, Waiting};
use super::state::{Command, Reply};
use crate::base::lock;
use crate::rt::chan::{Notify, oneshot};
use crate::rt::time::{Duration, timeout};
use crate::wire::{FsError, FsResult};

/// How long a change that nobody waits for stays back.
const RIDE_WITHIN: Duration = Duration::from_millis(10);

/// The changes of one term of office.
#[derive(Default)]
pub(super) struct Writes {
    queue: Mutex<Queue>,
    more: Notify,
}

#[derive(Default)]
struct Queue {
    under_way: bool,
    waiting: Vec<Waiting>,
    /// Those that wait for another change to go with.
    riders: Vec<Waiting>,
}

fn over() -> FsResult<Reply> {
    Err(FsError::Unavailable("the term of office is over".into()))
}

impl Writes {
    /// Journals a command: ready when it is committed and applied here.
    ///
    /// # Errors
    /// Whether it was journaled is not known then.
    pub(super) async fn propose(&self, group: &dyn Group, command: Command) -> FsResult<Reply> {
        match self.enter(command) {
            Ok(command) => {
                let _turn = Turn(self);
                group.propose(command).await
            }
            Err(reply) => reply.await.unwrap_or_else(|_| over()),
        }
    }

    /// As [`Self::propose`], but it goes with the next change if one comes soon: a group costs little more than one change.
    pub(super) async fn propose_along(&self, command: Command) -> FsResult<Reply> {
        let (tx, mut reply) = oneshot::channel();
        lock(&self.queue).riders.push((command, tx));
        if let Ok(replied) = timeout(RIDE_WITHIN, &mut reply).await {
            return replied.unwrap_or_else(|_| over());
        }
        self.take_riders(&mut lock(&self.queue));
        reply.await.unwrap_or_else(|_| over())
    }

    /// Makes them part of the next group.
    fn take_riders(&self, queue: &mut Queue) {
        if !queue.riders.is_empty() {
            queue.waiting.append(&mut queue.riders);
            if !std::mem::replace(&mut queue.under_way, true) {
                self.more.notify_one();
            }
        }
    }

    /// Gives the command back if it can go at once, and a receiver for its reply if it waits.
    fn enter(&self, command: Command) -> Result<Command, oneshot::Receiver<FsResult<Reply>>> {
        let mut queue = lock(&self.queue);
        self.take_riders(&mut queue);
        if !std::mem::replace(&mut queue.under_way, true) {
            return Ok(command);
        }
        let (tx, rx) = oneshot::channel();
        queue.waiting.push((command, tx));
        Err(rx)
    }

    /// All that waits; if nothing does, nothing is under way any more.
    fn next_group(&self) -> Option<Vec<Waiting>> {
        let mut queue = lock(&self.queue);
        queue.under_way = !queue.waiting.is_empty();
        queue.under_way.then(|| std::mem::take(&mut queue.waiting))
    }

    /// Journals group after group of the term, as long as changes wait.
    pub(super) async fn groups(&self, masters: &dyn Group, term: u64) {
        loop {
            self.more.notified().await;
            while let Some(mut group) = self.next_group() {
                group.retain(|(_, waiting)| !waiting.is_closed());
                if !group.is_empty() {
                    masters.write(term, group).await;
                }
            }
        }
    }
}

/// The change that went at once.
struct Turn<'a>(&'a Writes);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = lock(&self.0.queue);
        queue.under_way = !queue.waiting.is_empty();
        if queue.under_way {
            self.0.more.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn office(name: u64) -> Command {
        Command::Office { name }
    }

    fn names(group: &[Waiting]) -> Vec<Command> {
        group.iter().map(|(command, _)| command.clone()).collect()
    }

    #[test]
    fn what_arrives_meanwhile_is_the_next_group() {
        let writes = Writes::default();
        assert_eq!(writes.enter(office(1)).unwrap(), office(1), "nothing is under way");
        let turn = Turn(&writes);
        let waiting: Vec<_> = (2..5).map(|name| writes.enter(office(name)).unwrap_err()).collect();
        drop(turn);
        let _fifth = writes.enter(office(5)).expect_err("the group is under way, though nobody has taken it yet");
        let group = writes.next_group().unwrap();
        assert_eq!(names(&group), [2, 3, 4, 5].map(office), "in the order of their arrival");
        let _sixth = writes.enter(office(6)).unwrap_err();
        assert_eq!(names(&writes.next_group().unwrap()), [office(6)]);
        assert!(writes.next_group().is_none());
        assert_eq!(writes.enter(office(7)).unwrap(), office(7), "nothing is under way any more");
        drop(waiting);
    }

    #[test]
    fn a_change_that_is_given_up_frees_the_way() {
        let writes = Writes::default();
        let _first = writes.enter(office(1)).unwrap();
        drop(Turn(&writes));
        assert_eq!(writes.enter(office(2)).unwrap(), office(2));
    }
}
