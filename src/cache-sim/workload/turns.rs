//! The order in which the programs take their steps. A run notes that order, and its twin repeats it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};

use crate::base::lock;
use crate::rt::chan::Notify;

/// Which of the programs on a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Seat {
    First,
    Neighbour,
}

/// One program of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Actor {
    pub client: u32,
    pub seat: Seat,
}

/// One step of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Turn {
    actor: Actor,
    /// The files that the step could choose from. That list depends on when the other programs' steps end.
    recent: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Turns {
    begun: Mutex<Vec<Turn>>,
    ended: AtomicUsize,
    /// The programs that have started, once for each start.
    started: Mutex<Vec<Actor>>,
    /// The order that a twin must follow.
    prescribed: OnceLock<Vec<Turn>>,
    changed: Notify,
}

impl Turns {
    /// Makes the programs take exactly these steps, one after another and without a pause.
    pub fn prescribe(&self, order: Vec<Turn>) {
        self.prescribed.get_or_init(|| order);
    }

    pub fn is_prescribed(&self) -> bool {
        self.prescribed.get().is_some()
    }

    /// Whether all prescribed steps have ended.
    pub fn are_used_up(&self) -> bool {
        self.prescribed.get().is_some_and(|order| self.ended.load(Ordering::Relaxed) >= order.len())
    }

    /// The order of the steps so far. None if a step has not ended, or if a program has started again with new dice.
    pub fn taken(&self) -> Option<Vec<Turn>> {
        let begun = lock(&self.begun).clone();
        let started = lock(&self.started);
        let has_restarted = started.iter().enumerate().any(|(place, actor)| started[..place].contains(actor));

        (begun.len() == self.ended.load(Ordering::Relaxed) && !has_restarted).then_some(begun)
    }

    pub(super) fn start(&self, actor: Actor) {
        lock(&self.started).push(actor);
    }

    /// Waits until the next prescribed step is this actor's, or until the load is over.
    pub(super) async fn wait_for(&self, actor: Actor, is_over: impl Fn() -> bool) {
        while self.due().is_none_or(|turn| turn.actor != actor) && !is_over() {
            self.changed.notified().await;
        }
    }

    /// The prescribed step that is next, or under way.
    fn due(&self) -> Option<&Turn> {
        self.prescribed.get()?.get(self.ended.load(Ordering::Relaxed))
    }

    /// The files that this step could choose from in the first run.
    pub(super) fn prescribed_files(&self) -> Option<Vec<String>> {
        self.due().map(|turn| turn.recent.clone())
    }

    pub(super) fn begin(&self, actor: Actor, recent: Vec<String>) {
        lock(&self.begun).push(Turn { actor, recent });
    }

    pub(super) fn end(&self) {
        self.ended.fetch_add(1, Ordering::Relaxed);
        self.wake();
    }

    pub(super) fn wake(&self) {
        self.changed.notify_waiters();
    }
}
