//! Where the lines of a shell come from: `--command`, a terminal, or a pipe.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::typist::{Complete, Typist};
use crate::cli::os;

enum Source {
    Commands(VecDeque<String>),
    Terminal(Box<Typist>),
    Pipe,
}

pub struct Input {
    source: Source,
    /// Set by Ctrl-C. While nothing runs it is set all the time: then Ctrl-C ends the program, as everywhere.
    pub stop: Arc<AtomicBool>,
    /// The exit status of the last line.
    pub status: u8,
}

impl Input {
    pub fn new(commands: &[String], complete: Complete) -> Self {
        let stop = Arc::new(AtomicBool::new(true));
        let source = if !commands.is_empty() {
            Source::Commands(commands.iter().cloned().collect())
        } else if os::in_is_terminal()
            && let Ok(typist) = Typist::new(complete)
        {
            if let Err(error) = os::interrupt_sets(&stop) {
                os::err(&format!("Ctrl-C will end the session: {error}\n"));
            }
            Source::Terminal(Box::new(typist))
        } else {
            Source::Pipe
        };
        Self { source, stop, status: 0 }
    }

    pub const fn is_terminal(&self) -> bool {
        matches!(self.source, Source::Terminal(_))
    }

    /// None at the end of the input, and after a `--command` that has failed.
    pub fn line(&mut self, prompt: &str) -> Option<String> {
        let line = match &mut self.source {
            Source::Commands(left) => Ok(left.pop_front().filter(|_| self.status == 0)),
            Source::Terminal(typist) => typist.line(prompt),
            Source::Pipe => os::line(),
        };
        line.unwrap_or_else(|error| {
            os::err(&format!("error: cannot read the input: {error}\n"));
            None
        })
    }
}
