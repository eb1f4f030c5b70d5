//! Tasks without names of their own: the type of their future is one.

use std::any::type_name;
use std::collections::BTreeMap;
use std::future::Future;

use tokio::sync::mpsc;
pub use tokio::task::{LocalSet, spawn_local, unconstrained};

use crate::rt::backend::simulated;
use crate::rt::task as rt;
pub use crate::rt::task::{AbortHandle, JoinError, JoinHandle, yield_now};

/// Starts a task, which goes on if its handle is dropped.
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    rt::spawn(type_name::<F>(), future)
}

/// Runs a function where it may block. A world has no threads: there it runs at once, in no time.
pub fn spawn_blocking<F, T>(work: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    if simulated() { rt::spawn(type_name::<F>(), async { work() }) } else { rt::live_blocking(work) }
}

/// Runs a function that may block, on this thread.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    if simulated() { work() } else { tokio::task::block_in_place(work) }
}

/// Tasks that are joined as they end, and aborted when the set is dropped.
#[derive(Debug)]
pub struct JoinSet<T> {
    tasks: BTreeMap<u64, (JoinHandle<T>, AbortHandle)>,
    begun: u64,
    /// The task that is joined next, if it is known.
    next: Option<u64>,
    ended: (mpsc::UnboundedSender<u64>, mpsc::UnboundedReceiver<u64>),
}

/// Says that a task is over, however it ended.
struct Over(u64, mpsc::UnboundedSender<u64>);

impl Drop for Over {
    fn drop(&mut self) {
        // Without the set nobody waits.
        let _ = self.1.send(self.0);
    }
}

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self { tasks: BTreeMap::new(), begun: 0, next: None, ended: mpsc::unbounded_channel() }
    }
}

impl<T: Send + 'static> JoinSet<T> {
    /// An empty set.
    pub fn new() -> Self {
        Self::default()
    }

    /// How many tasks are not joined yet.
    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    /// Whether all tasks are joined.
    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    /// Starts a task of the set.
    pub fn spawn<F: Future<Output = T> + Send + 'static>(&mut self, future: F) -> AbortHandle {
        self.begun += 1;
        let over = Over(self.begun, self.ended.0.clone());
        let task = rt::spawn(type_name::<F>(), async move {
            let _over = over;
            future.await
        });
        let handle = task.abort_handle();
        self.tasks.insert(self.begun, (task, handle.clone()));
        handle
    }

    /// The next task that ends; none from an empty set.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        while !self.tasks.is_empty() {
            // Each step is kept, so that whoever stops waiting here loses nothing.
            let next = match self.next {
                Some(next) => next,
                None => *self.next.insert(self.ended.1.recv().await?),
            };
            let output = match self.tasks.get_mut(&next) {
                Some((task, _)) => Some(task.await),
                None => None,
            };
            self.next = None;
            self.tasks.remove(&next);
            if output.is_some() {
                return output;
            }
        }
        None
    }

    /// Joins all tasks, in the order in which they end.
    ///
    /// # Panics
    /// If one of them did.
    pub async fn join_all(mut self) -> Vec<T> {
        let mut all = Vec::with_capacity(self.len());
        while let Some(output) = self.join_next().await {
            match output {
                Ok(output) => all.push(output),
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            }
        }
        all
    }

    /// Asks all tasks to end; they are still to be joined.
    pub fn abort_all(&mut self) {
        self.tasks.values().for_each(|(_, task)| task.abort());
    }

    /// Ends all tasks, and waits until they have.
    pub async fn shutdown(&mut self) {
        self.abort_all();
        while self.join_next().await.is_some() {}
    }

    /// Lets all tasks go on by themselves.
    pub fn detach_all(&mut self) {
        self.tasks.clear();
    }
}

impl<T> Drop for JoinSet<T> {
    fn drop(&mut self) {
        self.tasks.values().for_each(|(_, task)| task.abort());
    }
}
