//! The shell of scenario steps and of containers: one grammar and one interpreter.
//!
//! It has quotes, variables, `$(…)`, lists, `if`, `while`, `until`, `for`, groups, `timeout`, output redirection, and pipes into the
//! filters of `filter`. It refuses jobs, subshells, input redirection, `case` and functions, and names the column.
//!
//! A scenario's [`Line`] is checked when the file loads, and a [`Runner`] runs its programs. Containers add files and
//! coreutils: see `kubernetes::app`.

mod environment;
mod expand;
mod filter;
mod interpreter;
mod line;
mod parse;
mod pattern;
mod run;
mod syntax;
mod words;

pub use line::{Call, Line};
pub use run::{INTERRUPTED, Output, Runner, Stream, TIMED_OUT, Variables, run};

pub(crate) use environment::variables_of;
pub(crate) use expand::Field;
pub(crate) use interpreter::{Host, Later, Pipe, State, script};
pub(crate) use syntax::{Redirect, RedirectTo};

/// A syntax error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("column {column}: {wrong}; {help}")]
pub struct LineError {
    /// Where, in characters from 1.
    pub column: usize,
    /// What is wrong.
    pub wrong: String,
    /// What to write.
    pub help: String,
}
