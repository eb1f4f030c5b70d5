//! The entry points that take closures. What a closure captures or returns may point into statics, of which each guest has its own.
#![expect(deprecated, reason = "they call each other")]

use std::process::Termination;

use crate::{Exit, Guest, Sim};

impl Guest {
    /// As [`Self::server`], with a closure.
    #[deprecated(note = "unsound if a shared value points into a static; use `server`")]
    pub fn host<T: Termination + 'static>(&self, sim: &Sim, name: &str, main: impl Fn() -> T + Send + 'static) {
        let guest = Self { isolated: size_of_val(&main) == 0, ..self.clone() };
        // Never dropped: its destructor would run in whichever process ends last.
        let (kernel, main) = (crate::kernel(sim), &*Box::leak(Box::new(main)));
        sim.host(name, move || crate::succeeds(guest.start_on(kernel.clone(), main)));
    }

    /// As [`Self::background`], with a closure.
    #[deprecated(note = "unsound if a shared value points into a static; use `background`")]
    pub fn client<T: Termination + 'static>(&self, sim: &Sim, name: &str, main: impl FnOnce() -> T + Send + 'static) {
        sim.client(name, crate::succeeds(self.process(sim, main)));
    }

    /// `main` as a future that gives how the process ended.
    #[deprecated(note = "unsound if a shared value points into a static; use `background`")]
    pub fn process<T, F>(&self, sim: &Sim, main: F) -> impl Future<Output = Exit> + use<T, F>
    where
        T: Termination + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.start_on(crate::kernel(sim), main)
    }

    /// `main` as a future for [`Sim::start_client`] and its like. It gives what `main` returned, or how the process ended before that.
    #[deprecated(note = "unsound if a shared value points into a static; use `background` and `remember`")]
    pub fn program<T, F>(&self, sim: &Sim, main: F) -> impl Future<Output = Result<T, Exit>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        self.output_of(sim, main)
    }

    /// As [`Self::call_on`], with a closure.
    #[deprecated(note = "unsound if a shared value points into a static; use `call_on`")]
    pub fn run_on<T: Send + 'static>(&self, sim: &Sim, name: &str, main: impl FnOnce() -> T + Send + 'static) -> T {
        self.output_on(sim, name, main)
    }

    /// As [`Self::call`], with a closure.
    #[deprecated(note = "unsound if a shared value points into a static; use `call`")]
    pub fn run<T: Send + 'static>(&self, sim: &Sim, main: impl FnOnce() -> T + Send + 'static) -> T {
        self.run_on(sim, "test", main)
    }
}

/// As [`server`](crate::server), with a closure.
#[deprecated(note = "unsound if a shared value points into a static; use `server`")]
pub fn host<T: Termination + 'static>(sim: &Sim, name: &str, main: impl Fn() -> T + Send + 'static) {
    Guest::new().host(sim, name, main);
}

/// As [`background`](crate::background), with a closure.
#[deprecated(note = "unsound if a shared value points into a static; use `background`")]
pub fn client<T: Termination + 'static>(sim: &Sim, name: &str, main: impl FnOnce() -> T + Send + 'static) {
    Guest::new().client(sim, name, main);
}

/// As [`call`](crate::call), with a closure.
#[deprecated(note = "unsound if a shared value points into a static; use `call`")]
pub fn run<T: Send + 'static>(sim: &Sim, main: impl FnOnce() -> T + Send + 'static) -> T {
    Guest::new().run(sim, main)
}

/// As [`call_on`](crate::call_on), with a closure.
#[deprecated(note = "unsound if a shared value points into a static; use `call_on`")]
pub fn run_on<T: Send + 'static>(sim: &Sim, name: &str, main: impl FnOnce() -> T + Send + 'static) -> T {
    Guest::new().run_on(sim, name, main)
}
