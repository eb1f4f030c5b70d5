//! What clients saw, and whether one order of their calls explains it: linearizability (Herlihy and Wing 1990) for a model of
//! your own.
//!
//! Clients note each call and its answer in a [`History`]. A [`Model`] says in plain code what the service promises, one call
//! after the other; [`Register`], [`Map`] and [`Queue`] are ready to use. The search is Wing and Gong's (1993) with Lowe's
//! memory of states (2017), and looks at each key by itself. A call without an answer may have taken effect at any time after
//! it was made, or never: no error proves that nothing happened.
//!
//! ```
//! use stormglass_lab::history::{Change, History, Map};
//!
//! let history = History::default();
//! history.call(1, Change::Put("x", 5)).returned(None);
//! let lost = history.call(2, Change::Get("x"));
//! lost.returned(None);
//! assert!(history.check(&Map::default()).is_err());
//! ```

mod models;
mod notes;
mod search;
#[cfg(feature = "sim")]
pub(crate) mod shown;

use std::fmt::{self, Debug, Write};
use std::sync::Arc;

pub use models::{Change, Map, Queue, Register, Turn, Value};
#[doc(hidden)]
pub use notes::{Notes, Remote};

use self::notes::Store;
use crate::base::SimTime;
use crate::markers::{self, Shown};
use crate::rt::backend::in_world;

/// What a service promises, as code without faults, clients or time.
pub trait Model: Clone + Ord {
    /// What clients ask.
    type Call: Clone + Debug;
    /// What they are told.
    type Answer: Clone + Debug + PartialEq;

    /// Carries out a call.
    fn apply(&mut self, call: &Self::Call) -> Self::Answer;

    /// Calls of different keys have nothing to do with each other, and each key is checked alone. One key, if not said.
    fn key(_call: &Self::Call) -> String {
        String::new()
    }
}

/// One call of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation<C, A> {
    /// Who called.
    pub client: u64,
    /// What was asked.
    pub call: C,
    /// The answer; none if nobody knows the outcome.
    pub answer: Option<A>,
    /// The order of calls and answers in the history.
    pub called: u64,
    /// As `called`; after everything where there is no answer.
    pub returned: u64,
    /// World time of the call, to find it in the log.
    pub at: SimTime,
}

/// The calls of all clients. Clones are one history: give each client its own.
#[derive(Debug)]
pub struct History<C, A>(Store<C, A>);

impl<C, A> History<C, A> {
    /// A history whose operations are kept outside of the calling process.
    #[doc(hidden)]
    pub fn remote(remote: Remote<C, A>) -> Self {
        Self(Store::Remote(Arc::new(remote)))
    }
}

impl<C, A> Default for History<C, A> {
    fn default() -> Self {
        Self(Store::Local(Arc::default()))
    }
}

impl<C, A> Clone for History<C, A> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// A call on its way. Dropped without an answer it stays open, as the call of a client that gave up.
#[derive(Debug)]
pub struct Open<C, A> {
    history: History<C, A>,
    index: usize,
}

impl<C, A> Open<C, A> {
    /// The answer came.
    pub fn returned(self, answer: A) {
        self.history.0.returned(self.index, answer);
    }
}

impl<C: Clone, A: Clone> History<C, A> {
    /// Notes that `client` makes a call, right before it does.
    #[must_use = "record the answer, or keep this until the caller gives up"]
    pub fn call(&self, client: u64, call: C) -> Open<C, A> {
        Open { history: self.clone(), index: self.0.call(client, call) }
    }

    /// All calls so far, in the order in which they were made.
    pub fn operations(&self) -> Vec<Operation<C, A>> {
        self.0.read(|notes| notes.operations.clone())
    }

    /// Looks for an order of the calls that `model` explains.
    ///
    /// # Errors
    /// There is none: the calls of one key that contradict each other. Or the search was given up.
    pub fn check<M: Model<Call = C, Answer = A>>(&self, model: &M) -> Result<(), NoOrder<C, A>> {
        let result = search::check(&self.operations(), model);
        self.0.read(|notes| in_world(|| report(notes, result.as_ref().err(), debug_of::<M>)));

        if let Err(wrong) = &result
            && let Some(write) = wrong.last_change(model)
        {
            self.0.read(|notes| in_world(|| note_lost_write::<M>(notes, write, wrong.first_stuck())));
        }
        result
    }

    /// As Jepsen writes histories, a line for each call and each answer, for Knossos, Elle, Porcupine and others. `words` gives
    /// the function and the value of a call, whose answer is there at its end.
    pub fn edn(&self, words: impl Fn(&C, Option<&A>) -> (String, String)) -> String {
        let operations = self.operations();
        let mut lines = Vec::new();
        for o in &operations {
            lines.push((o.called, o.client, "invoke", words(&o.call, None)));
            let (how, answer) = if o.answer.is_some() { ("ok", o.answer.as_ref()) } else { ("info", None) };
            lines.push((o.returned, o.client, how, words(&o.call, answer)));
        }
        lines.sort_by_key(|(moment, ..)| *moment);
        let mut text = String::new();
        for (index, (_, client, how, (f, value))) in lines.iter().enumerate() {
            // Writing to a String does not fail.
            let _ = writeln!(text, "{{:index {index}, :process {client}, :type :{how}, :f :{f}, :value {value}}}");
        }
        text
    }
}

/// Gives the simulation's report the operations, and those that contradict each other.
fn report<C, A>(own: &Notes<C, A>, wrong: Option<&NoOrder<C, A>>, debug: Words<C, A>) {
    let all = || own.operations.iter().zip(&own.places);
    let stuck = |operation: &Operation<C, A>| {
        wrong.is_some_and(|wrong| wrong.stuck.iter().any(|one| one.called == operation.called))
    };
    let last = wrong.and_then(|wrong| wrong.order.last()).map(|operation| operation.called);
    markers::with(|notes| {
        notes.contradiction = all().filter(|(operation, _)| stuck(operation)).map(|(_, (_, answered))| *answered).min();
        let Some(shown) = &mut notes.operations else { return };
        shown.extend(all().map(|(operation, (host, answered))| {
            let (call, answer) = debug(operation);
            Shown {
                host: *host,
                client: operation.client,
                call: (operation.at, call),
                answer: answer.map(|answer| (*answered, answer)),
                evidence: stuck(operation) || last == Some(operation.called),
            }
        }));
    });
}

type OperationOf<M> = Operation<<M as Model>::Call, <M as Model>::Answer>;

fn note_lost_write<M: Model>(own: &Notes<M::Call, M::Answer>, write: &OperationOf<M>, read: Option<&OperationOf<M>>) {
    let index_of = |operation: &OperationOf<M>| own.operations.partition_point(|other| other.called < operation.called);
    if let Some(lost) = own.lost_write(index_of(write), read.map(index_of)) {
        lost.note();
    }
}

/// The call of an operation and its answer, as the report shows them.
type Words<C, A> = fn(&Operation<C, A>) -> (String, Option<String>);

fn debug_of<M: Model>(operation: &Operation<M::Call, M::Answer>) -> (String, Option<String>) {
    debug(operation)
}

fn debug<C: Debug, A: Debug>(operation: &Operation<C, A>) -> (String, Option<String>) {
    (format!("{:?}", operation.call), operation.answer.as_ref().map(|answer| format!("{answer:?}")))
}

/// Why no order was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NoOrder<C, A> {
    /// Whose calls these are.
    pub key: String,
    /// The longest beginning of an order that fits.
    pub order: Vec<Operation<C, A>>,
    /// Calls of which one had to come next, and none can.
    pub stuck: Vec<Operation<C, A>>,
    /// The search took too long: nobody knows.
    pub undecided: bool,
}

#[doc(hidden)]
impl<C, A> NoOrder<C, A> {
    /// The last acknowledged call of the order that has changed the model. A lost or a stale read lacks that change.
    pub fn last_change<M: Model<Call = C, Answer = A>>(&self, model: &M) -> Option<&Operation<C, A>> {
        let mut state = model.clone();
        let mut last = None;

        for operation in &self.order {
            let before = state.clone();
            state.apply(&operation.call);
            if state != before && operation.answer.is_some() {
                last = Some(operation);
            }
        }
        last.filter(|_| !self.undecided)
    }

    /// Of the calls that cannot come next, the one that was answered first.
    pub fn first_stuck(&self) -> Option<&Operation<C, A>> {
        self.stuck.iter().filter(|operation| operation.answer.is_some()).min_by_key(|operation| operation.returned)
    }
}

/// How many calls of the order a report shows.
const SHOWN: usize = 12;

impl<C: Debug, A: Debug> fmt::Display for NoOrder<C, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, order, stuck, undecided } = self;
        let of = if key.is_empty() { String::new() } else { format!(" of {key}") };
        let what =
            if *undecided { "the search hit its limit before linearizing" } else { "no linearization exists for" };
        write!(f, "{what} the calls{of}")?;
        let line = |f: &mut fmt::Formatter<'_>, o: &Operation<C, A>| match &o.answer {
            Some(answer) => write!(f, "\n  {:.6} client {}: {:?} gave {answer:?}", o.at, o.client, o.call),
            None => write!(f, "\n  {:.6} client {}: {:?} was never answered", o.at, o.client, o.call),
        };
        if order.len() > SHOWN {
            write!(f, "\n  ... {} calls before", order.len() - SHOWN)?;
        }
        order.iter().skip(order.len().saturating_sub(SHOWN)).try_for_each(|o| line(f, o))?;
        f.write_str("\nnone of these calls can come next:")?;
        stuck.iter().take(SHOWN).try_for_each(|o| line(f, o))
    }
}

impl<C: Debug, A: Debug> std::error::Error for NoOrder<C, A> {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_history_is_written_as_jepsen_does() {
        let history = History::default();
        let open = history.call(0, Value::Write(3));
        history.call(1, Value::Read).returned(3);
        drop(open);
        let words = |call: &Value<i32>, answer: Option<&i32>| match call {
            Value::Read => ("read".to_owned(), answer.map_or("nil".into(), ToString::to_string)),
            Value::Write(value) => ("write".to_owned(), value.to_string()),
        };
        let want = "{:index 0, :process 0, :type :invoke, :f :write, :value 3}\n\
                    {:index 1, :process 1, :type :invoke, :f :read, :value nil}\n\
                    {:index 2, :process 1, :type :ok, :f :read, :value 3}\n\
                    {:index 3, :process 0, :type :info, :f :write, :value 3}\n";
        assert_eq!(history.edn(words), want);
    }

    #[test]
    fn a_contradiction_is_told_with_what_came_before() {
        let history = History::default();
        history.call(1, Change::Put("x", 5)).returned(None);
        history.call(1, Change::Put("y", 6)).returned(None);
        history.call(2, Change::Get("x")).returned(None);
        let said = history.check(&Map::default()).unwrap_err().to_string();
        let want = "no linearization exists for the calls of \"x\"\n  0.000000 client 1: Put(\"x\", 5) gave None\n\
                    none of these calls can come next:\n  0.000000 client 2: Get(\"x\") gave None";
        assert_eq!(said, want);
    }
}
