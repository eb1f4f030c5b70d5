//! Assertions and coverage markers for users' code: [`crate::always`], [`crate::sometimes`] and [`crate::reachable`].
//!
//! Outside of a simulation a marker does nothing, and a failed assertion is only logged.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use crate::base::{HostId, SimTime, lock};
use crate::rt::backend::{in_world, with_engine, world_now};

/// Asserts a condition without panicking. A simulation fails at once, even if the host may crash; production logs an error and goes on.
///
/// ```
/// # let (committed, last) = (1, 2);
/// stormglass_lab::always!(committed <= last, "committed {committed} is beyond the log's end {last}");
/// ```
#[macro_export]
macro_rules! always {
    ($condition:expr $(,)?) => {
        $crate::always!($condition, "{}", ::core::stringify!($condition))
    };
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            $crate::markers::violate(::std::format!($($message)+), ::core::file!(), ::core::line!());
        }
    };
}

/// A coverage marker that counts when its condition holds. See [`reachable!`](crate::reachable).
#[macro_export]
macro_rules! sometimes {
    ($condition:expr, $name:literal $(,)?) => {
        if $condition {
            $crate::reachable!($name);
        }
    };
}

/// A coverage marker. A test lists the markers that none of its seeds reached, and fails for those that it names with `must_reach`.
///
/// ```
/// stormglass_lab::reachable!("a follower installs a snapshot");
/// ```
#[macro_export]
macro_rules! reachable {
    ($name:literal $(,)?) => {{
        $crate::__declare_marker!($name);
        $crate::markers::reach($name);
    }};
}

#[cfg(feature = "sim")]
#[doc(hidden)]
#[macro_export]
macro_rules! __declare_marker {
    ($name:literal) => {
        const _: () = {
            extern "C" fn declare() {
                $crate::markers::declare($name);
            }
            // The loader calls it before `main`.
            #[used]
            #[cfg_attr(not(target_os = "macos"), unsafe(link_section = ".init_array"))]
            #[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs"))]
            static DECLARE: extern "C" fn() = declare;
        };
    };
}

#[cfg(not(feature = "sim"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __declare_marker {
    ($name:literal) => {};
}

/// The markers that are in the program, reached or not.
pub(crate) static DECLARED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// For the markers' macros.
pub fn declare(name: &'static str) {
    lock(&DECLARED).insert(name);
}

/// Declares a marker whose name is known only at run time.
pub fn declare_text(name: &str) -> &'static str {
    let mut declared = lock(&DECLARED);
    let name = declared.get(name).copied().unwrap_or_else(|| name.to_owned().leak());
    declared.insert(name);
    name
}

/// What this thread's simulation has noted.
#[derive(Default)]
#[cfg_attr(not(feature = "sim"), expect(dead_code, reason = "only a simulation reads it"))]
pub(crate) struct Notes {
    /// For each marker: when it was first reached, and how often.
    pub reached: BTreeMap<&'static str, (SimTime, u64)>,
    pub violated: Vec<(SimTime, Option<HostId>, String)>,
    /// The operations of the histories that were checked, if a report wants them.
    pub operations: Option<Vec<Shown>>,
    /// When the last history that failed its check went wrong.
    pub contradiction: Option<SimTime>,
    /// When the last operation that shows its failure was answered. A write is lost only when a later read misses it.
    pub last_evidence: Option<SimTime>,
    /// The write that a check has last found to be lost.
    pub lost_write: Option<LostWrite>,
}

/// An operation of a client that has had its answer.
#[derive(Debug, Clone)]
pub struct Exchange {
    /// The client's host.
    pub host: HostId,
    /// What the client has asked.
    pub call: String,
    /// When it asked.
    pub began: SimTime,
    /// When it had the answer.
    pub answered: SimTime,
}

/// An acknowledged change that a later answer contradicts.
#[derive(Debug, Clone)]
pub struct LostWrite {
    /// The change.
    pub write: Exchange,
    /// The operation with that answer, if it is known.
    pub read: Option<Exchange>,
}

impl LostWrite {
    /// Lets the report of the run follow this write, unless its failure has another one.
    pub fn note(self) {
        with(|notes| notes.lost_write = Some(self));
    }
}

/// An operation of a history, for the report.
#[cfg_attr(not(feature = "sim"), expect(dead_code, reason = "only a simulation reads it"))]
pub(crate) struct Shown {
    pub host: Option<HostId>,
    pub client: u64,
    pub call: (SimTime, String),
    pub answer: Option<(SimTime, String)>,
    pub evidence: bool,
}

thread_local! {
    static NOTES: RefCell<Option<Notes>> = const { RefCell::new(None) };
}

/// Starts taking notes on this thread.
#[cfg(feature = "sim")]
pub(crate) fn begin() {
    NOTES.set(Some(Notes::default()));
}

/// The notes, if this thread simulates.
pub(crate) fn with<R>(f: impl FnOnce(&mut Notes) -> R) -> Option<R> {
    NOTES.try_with(|notes| notes.borrow_mut().as_mut().map(f)).ok().flatten()
}

/// For [`crate::reachable`].
#[inline]
pub fn reach(name: &'static str) {
    if cfg!(feature = "sim") {
        in_world(|| with(|notes| notes.reached.entry(name).or_insert_with(|| (world_now(), 0)).1 += 1));
    }
}

/// For [`crate::always`].
pub fn violate(message: String, file: &str, line: u32) {
    tracing::error!("assertion failed at {file}:{line}: {message}");
    in_world(|| {
        let (at, host) = (world_now(), with_engine(|engine| engine.host()).flatten());
        with(|notes| notes.violated.push((at, host, format!("assertion failed: {message}\n  at {file}:{line}"))));
    });
}
