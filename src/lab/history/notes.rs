//! What a [`History`](super::History) has recorded, and where it keeps that: in its own memory, or outside of the calling process.

use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use super::Operation;
use crate::base::{HostId, SimTime, lock};
use crate::markers::{Exchange, LostWrite};
use crate::rt::backend::{in_world, with_engine, world_now};

/// The operations of one history.
#[derive(Debug, Clone)]
pub struct Notes<C, A> {
    pub(super) operations: Vec<Operation<C, A>>,
    /// For each operation: the caller's host, and when the answer came.
    pub(super) places: Vec<(Option<HostId>, SimTime)>,
    moments: u64,
}

impl<C, A> Default for Notes<C, A> {
    fn default() -> Self {
        Self { operations: Vec::new(), places: Vec::new(), moments: 0 }
    }
}

impl<C, A> Notes<C, A> {
    /// Records a call of the current host, and returns the index of its operation.
    pub fn call(&mut self, client: u64, call: C) -> usize {
        let called = self.next_moment();
        let host = with_engine(|engine| engine.host()).flatten();

        self.operations.push(Operation { client, call, answer: None, called, returned: u64::MAX, at: world_now() });
        self.places.push((host, SimTime::NEVER));
        self.operations.len() - 1
    }

    /// Records the answer of the operation at `index`.
    pub fn returned(&mut self, index: usize, answer: A) {
        self.operations[index].returned = self.next_moment();
        self.operations[index].answer = Some(answer);
        self.places[index].1 = world_now();
    }

    /// A copy whose calls and answers have other types.
    pub fn convert<D, B>(&self, call: impl Fn(&C) -> D, answer: impl Fn(&A) -> B) -> Notes<D, B> {
        let convert = |operation: &Operation<C, A>| Operation {
            client: operation.client,
            call: call(&operation.call),
            answer: operation.answer.as_ref().map(&answer),
            called: operation.called,
            returned: operation.returned,
            at: operation.at,
        };
        let operations = self.operations.iter().map(convert).collect();
        Notes { operations, places: self.places.clone(), moments: self.moments }
    }

    const fn next_moment(&mut self) -> u64 {
        self.moments += 1;
        self.moments
    }
}

impl<C: Debug, A> Notes<C, A> {
    pub(super) fn lost_write(&self, write: usize, read: Option<usize>) -> Option<LostWrite> {
        Some(LostWrite { write: self.exchange(write)?, read: read.and_then(|read| self.exchange(read)) })
    }

    fn exchange(&self, index: usize) -> Option<Exchange> {
        let operation = self.operations.get(index).filter(|operation| operation.answer.is_some())?;
        let (host, answered) = self.places[index];
        Some(Exchange { host: host?, call: format!("{:?}", operation.call), began: operation.at, answered })
    }
}

/// The way to notes that are kept outside of the calling process, as those of guests are. Each function gets the history's name.
#[derive(Debug)]
pub struct Remote<C, A> {
    /// The history's name.
    pub name: String,
    /// Does [`Notes::call`] there.
    pub call: fn(&str, u64, C) -> usize,
    /// Does [`Notes::returned`] there.
    pub returned: fn(&str, usize, A),
    /// Returns a copy of the notes.
    pub fetch: fn(&str) -> Notes<C, A>,
}

/// Where the notes of a history are.
#[derive(Debug)]
pub(super) enum Store<C, A> {
    Local(Arc<Mutex<Notes<C, A>>>),
    Remote(Arc<Remote<C, A>>),
}

impl<C, A> Clone for Store<C, A> {
    fn clone(&self) -> Self {
        match self {
            Self::Local(notes) => Self::Local(notes.clone()),
            Self::Remote(remote) => Self::Remote(remote.clone()),
        }
    }
}

impl<C, A> Store<C, A> {
    pub fn call(&self, client: u64, call: C) -> usize {
        match self {
            Self::Local(notes) => in_world(|| lock(notes).call(client, call)),
            Self::Remote(remote) => (remote.call)(&remote.name, client, call),
        }
    }

    pub fn returned(&self, index: usize, answer: A) {
        match self {
            Self::Local(notes) => in_world(|| lock(notes).returned(index, answer)),
            Self::Remote(remote) => (remote.returned)(&remote.name, index, answer),
        }
    }

    pub fn read<R>(&self, read: impl FnOnce(&Notes<C, A>) -> R) -> R {
        match self {
            Self::Local(notes) => in_world(|| read(&lock(notes))),
            Self::Remote(remote) => read(&(remote.fetch)(&remote.name)),
        }
    }
}
