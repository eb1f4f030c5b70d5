//! Locks on subtrees of the namespace, so that a slow operation holds up only those that touch its paths.
//!
//! An exclusive lock covers its paths and all below them. A shared one waits only for exclusive locks that cover one of its paths.
//! Locks that conflict are granted in the order of their requests, each with all its paths at once. Nobody may wait for a second one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use crate::base::lock;

#[derive(Default, Clone)]
pub(crate) struct PathLocks(Arc<Mutex<BTreeMap<u64, Request>>>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Shared,
    Exclusive,
}

struct Request {
    paths: Vec<String>,
    mode: Mode,
    waits: Option<Waker>,
}

/// A place in the queue, and then the lock, until it is dropped.
pub(crate) struct PathGuard {
    locks: PathLocks,
    place: u64,
}

/// Whether `path` is `top` or lies below it.
pub(crate) fn within(path: &str, top: &str) -> bool {
    path.strip_prefix(top.trim_end_matches('/')).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Request {
    fn covers(&self, other: &Self) -> bool {
        self.mode == Mode::Exclusive && other.paths.iter().any(|path| self.paths.iter().any(|top| within(path, top)))
    }

    fn conflicts(&self, other: &Self) -> bool {
        self.covers(other) || other.covers(self)
    }
}

impl PathLocks {
    /// Takes a place in the queue at once.
    pub fn enqueue<'a>(&self, paths: impl IntoIterator<Item = &'a str>, mode: Mode) -> PathGuard {
        let request = Request { paths: paths.into_iter().map(Into::into).collect(), mode, waits: None };
        let mut queue = lock(&self.0);
        let place = queue.last_key_value().map_or(0, |(last, _)| last + 1);
        queue.insert(place, request);
        PathGuard { locks: self.clone(), place }
    }

    pub async fn lock(&self, path: &str, mode: Mode) -> PathGuard {
        self.enqueue([path], mode).granted().await
    }
}

impl PathGuard {
    pub async fn granted(self) -> Self {
        poll_fn(|context| {
            let mut queue = lock(&self.locks.0);
            let own = &queue[&self.place];
            if !queue.range(..self.place).any(|(_, earlier)| earlier.conflicts(own)) {
                return Poll::Ready(());
            }
            queue.entry(self.place).and_modify(|own| own.waits = Some(context.waker().clone()));
            Poll::Pending
        })
        .await;
        self
    }
}

impl Drop for PathGuard {
    fn drop(&mut self) {
        let mut queue = lock(&self.locks.0);
        let Some(own) = queue.remove(&self.place) else { return };
        let later = queue.range_mut(self.place..).map(|(_, later)| later);
        let woken: Vec<Waker> = later.filter_map(|later| later.conflicts(&own).then(|| later.waits.take())?).collect();
        drop(queue);
        woken.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::Mode::{Exclusive, Shared};
    use super::*;

    #[test]
    fn only_an_exclusive_lock_holds_up_others_and_only_on_its_paths() {
        for (held, asked, waits) in [
            (("/a", Exclusive), ("/a", Shared), true),
            (("/a", Exclusive), ("/a/b", Shared), true),
            (("/", Exclusive), ("/a", Shared), true),
            (("/a/b", Shared), ("/a", Exclusive), true),
            (("/a/b", Exclusive), ("/a", Exclusive), true),
            (("/a/b", Exclusive), ("/a", Shared), false),
            (("/a", Exclusive), ("/ab", Exclusive), false),
            (("/a", Shared), ("/a", Shared), false),
        ] {
            let locks = PathLocks::default();
            let first = locks.enqueue([held.0], held.1);
            let mut second = Box::pin(locks.lock(asked.0, asked.1));
            assert_eq!((&mut second).now_or_never().is_none(), waits, "{held:?}, then {asked:?}");
            drop(first);
            assert!(!waits || second.now_or_never().is_some(), "{held:?}, then {asked:?}");
        }
    }

    #[test]
    fn a_later_request_does_not_overtake() {
        let locks = PathLocks::default();
        let (_reader, rename) = (locks.enqueue(["/a/f"], Shared), locks.enqueue(["/a", "/b"], Exclusive));
        assert!(locks.lock("/b/g", Shared).now_or_never().is_none());
        drop(rename);
        assert!(locks.lock("/b/g", Shared).now_or_never().is_some());
    }
}
