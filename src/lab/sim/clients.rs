//! The processes that a test starts beside the programs of its hosts.

use std::cell::RefCell;
use std::rc::Rc;

use super::program::{ClientEnd, Ending};
use super::tell::{fail, mistake};
use super::{PATIENCE, Sim, TEST, here};
use crate::base::ProcessId;

/// A handle to a client's output; see [`Sim::wait`].
#[derive(Debug)]
#[must_use = "wait for it, or start it with `client`"]
pub struct Client<T> {
    pub(super) name: String,
    pub(super) process: ProcessId,
    output: Rc<RefCell<Option<T>>>,
}

impl<T> Client<T> {
    /// Its process in the world.
    #[doc(hidden)]
    pub const fn process(&self) -> ProcessId {
        self.process
    }

    /// Its output, if it has returned.
    #[doc(hidden)]
    pub fn take(&self) -> Option<T> {
        self.output.take()
    }
}

impl Sim {
    /// Runs `future` in the background on the host `name`, which is added if needed. The test waits for all its
    /// clients, and fails if one returns an error.
    pub fn client<F>(&self, name: &str, future: F)
    where
        F: Future + 'static,
        F::Output: Ending,
    {
        self.add_client(name, name, future);
    }

    pub(super) fn add_client(
        &self,
        name: &str,
        label: &str,
        future: impl Future<Output: Ending> + 'static,
    ) -> ProcessId {
        let end = ClientEnd { errors: self.client_errors.clone(), host: name.to_owned() };
        let client = self.start_process(name, label, async move {
            // A local is dropped while a panic unwinds; a captured value only after that.
            let end = end;
            if let Some(error) = future.await.error() {
                end.fail(error);
            }
        });
        let process = client.process;
        self.clients.borrow_mut().insert(process, client);
        process
    }

    /// Like [`Self::client`], but returns a handle to the output.
    pub fn start_client<F>(&self, name: &str, future: F) -> Client<F::Output>
    where
        F: Future + 'static,
        F::Output: 'static,
    {
        self.start_process(name, name, future)
    }

    /// `label` names the process in the log.
    pub(super) fn start_process<F: Future<Output: 'static> + 'static>(
        &self,
        name: &str,
        label: &str,
        future: F,
    ) -> Client<F::Output> {
        let (host, _) = self.machine(name);
        let output = Rc::new(RefCell::new(None));
        let into = output.clone();
        let program = here::program(async move {
            let gave = future.await;
            into.replace(Some(gave));
        });
        match self.lab.world.start(host, label, program) {
            Ok(process) => {
                self.with(name, |host| {
                    host.clients.push(process);
                    host.latest = Some(process);
                });
                Client { name: name.to_owned(), process, output }
            }
            Err(error) => mistake(&format!("`{name}` cannot start a process now: {error}")),
        }
    }

    /// Advances time until the client finishes, and returns its output.
    pub fn wait<T>(&self, client: Client<T>) -> T {
        self.go(self.lab.now() + PATIENCE, Some((&client.name, client.process)));
        let output = client.output.take();
        output.unwrap_or_else(|| fail(&format!("`{}` was killed before it had ended", client.name)))
    }

    /// Runs `future` on the test's own host, and returns its output.
    pub fn run<F>(&self, future: F) -> F::Output
    where
        F: Future + 'static,
        F::Output: 'static,
    {
        self.run_on(TEST, future)
    }

    /// Runs `future` on the host `name`, alongside its program, and returns its output.
    pub fn run_on<F>(&self, name: &str, future: F) -> F::Output
    where
        F: Future + 'static,
        F::Output: 'static,
    {
        self.wait(self.start_client(name, future))
    }
}
