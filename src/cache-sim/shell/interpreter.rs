//! Runs a script on a [`Host`]. The commands of a pipeline run one after the other.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use super::expand::{self, Field};
use super::parse::parse;
use super::run::{Stream, TIMED_OUT};
use super::syntax::{Command, Join, List, Redirect, RedirectTo, Simple};
use crate::base::lock;
use crate::rt::time::{timeout, yield_now};

/// The most bytes that a pipe or a `$(…)` holds.
const PIPE_BYTES: usize = 16 << 20;

/// A boxed future, as recursion needs.
pub type Later<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Where a script runs. A clone is a subshell.
pub trait Host: Clone + Send + Sync {
    /// Standard output and standard error.
    type Io: Send + Sync;

    /// Whether it runs in a simulation. Outside of one, nothing waits: `while` is an error, and `timeout` is ignored.
    const HAS_TIME: bool = true;

    fn state(&self) -> &State;

    fn state_mut(&mut self) -> &mut State;

    /// `io`, with standard output going into a new pipe.
    fn pipe(io: &Self::Io) -> (Self::Io, Pipe);

    fn print<'a>(&'a self, io: &'a Self::Io, stream: Stream, text: &'a str) -> Later<'a, ()>;

    /// The paths that a pattern matches; none if the field is no pattern.
    fn glob<'a>(&'a self, field: &'a Field) -> Later<'a, Vec<String>>;

    /// Runs a program or a builtin, and returns its exit code. `words` is empty for a bare redirection.
    fn program<'a>(
        &'a mut self,
        words: &'a [String],
        redirects: &'a [Redirect<String>],
        io: &'a Self::Io,
    ) -> Later<'a, i32>;
}

/// The variables and options of one shell.
#[derive(Debug, Clone, Default)]
pub struct State {
    pub variables: BTreeMap<String, String>,
    /// From `$0` on.
    pub arguments: Vec<String>,
    /// `set -x`.
    pub trace: bool,
    /// `set -e`.
    pub errexit: bool,
    pub status: i32,
    pub exited: bool,
}

impl State {
    pub(super) fn value(&self, name: &str) -> Vec<String> {
        match (name, name.parse::<usize>()) {
            ("?", _) => vec![self.status.to_string()],
            ("#", _) => vec![self.arguments.len().saturating_sub(1).to_string()],
            ("$", _) => vec!["1".into()],
            ("@" | "*", _) => self.arguments.iter().skip(1).cloned().collect(),
            (_, Ok(n)) => self.arguments.get(n).cloned().into_iter().collect(),
            _ => self.variables.get(name).cloned().into_iter().collect(),
        }
    }
}

/// Collects a command's standard output. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Pipe(Arc<Mutex<Vec<u8>>>);

impl Pipe {
    pub fn write(&self, bytes: &[u8]) {
        let mut held = lock(&self.0);
        // One byte more than the limit marks an overflow.
        let room = (PIPE_BYTES + 1).saturating_sub(held.len());
        held.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }
}

/// Empties a pipe. If it overflowed, the command fails and its output is dropped.
pub(super) async fn capture<H: Host>(host: &H, pipe: &Pipe, io: &H::Io, status: &mut i32) -> String {
    let bytes = std::mem::take(&mut *lock(&pipe.0));
    if bytes.len() <= PIPE_BYTES {
        return String::from_utf8_lossy(&bytes).into_owned();
    }
    host.print(io, Stream::Err, &format!("sh: a simulated pipe holds at most {} MiB\n", PIPE_BYTES >> 20)).await;
    *status = 2;
    String::new()
}

/// Parses and runs a script, and returns its exit code.
pub async fn script<H: Host>(host: &mut H, text: &str, io: &H::Io) -> i32 {
    match parse(text) {
        Ok(commands) => list(host, &commands, io, true).await,
        Err(error) => {
            host.print(io, Stream::Err, &format!("sh: {error}\n")).await;
            2
        }
    }
}

/// `fatal`: whether a failure ends the shell under `set -e`. It does not in a condition.
pub(super) fn list<'a, H: Host>(host: &'a mut H, list: &'a List, io: &'a H::Io, fatal: bool) -> Later<'a, i32> {
    Box::pin(async move {
        for (at, (join, next)) in list.iter().enumerate() {
            if *join != Join::Then && (*join == Join::And) != (host.state().status == 0) {
                continue;
            }
            let status = command(host, next, io).await;
            let tested = list.get(at + 1).is_some_and(|(join, _)| *join != Join::Then);
            let state = host.state_mut();
            state.status = status;
            state.exited |= state.errexit && status != 0 && fatal && !tested && !matches!(next, Command::Not(_));
            if state.exited {
                break;
            }
        }
        host.state().status
    })
}

fn command<'a, H: Host>(host: &'a mut H, next: &'a Command, io: &'a H::Io) -> Later<'a, i32> {
    Box::pin(async move {
        let mut status = 0;
        match next {
            Command::Simple(command) => status = simple(host, command, io).await,
            Command::Pipeline(head, filters) => {
                let (mut subshell, (piped, pipe)) = (host.clone(), H::pipe(io));
                command(&mut subshell, head, &piped).await;
                let mut text = capture(host, &pipe, io, &mut status).await;
                if status == 0 {
                    for filter in filters {
                        let (output, code) = filter.apply(&text);
                        (text, status) = (output, code.into());
                    }
                    host.print(io, Stream::Out, &text).await;
                }
            }
            Command::Group(commands) => status = list(host, commands, io, true).await,
            Command::Not(negated) => status = i32::from(command(host, negated, io).await == 0),
            Command::If(condition, yes, no) => {
                let branch = if list(host, condition, io, false).await == 0 { yes } else { no };
                if !host.state().exited && !branch.is_empty() {
                    status = list(host, branch, io, true).await;
                }
            }
            Command::While(..) if !H::HAS_TIME => host.print(io, Stream::Err, "`while` is not supported here").await,
            Command::While(until, condition, body) => {
                while !host.state().exited {
                    let holds = list(host, condition, io, false).await == 0;
                    if host.state().exited || holds == *until {
                        break;
                    }
                    status = list(host, body, io, true).await;
                    // A loop that never waits must not stop the world.
                    yield_now().await;
                }
                if host.state().exited {
                    status = host.state().status;
                }
            }
            Command::For(name, words, body) => {
                for word in expand::words(host, words, io).await {
                    host.state_mut().variables.insert(name.clone(), word);
                    status = list(host, body, io, true).await;
                    if host.state().exited {
                        break;
                    }
                }
            }
        }
        status
    })
}

async fn simple<H: Host>(host: &mut H, simple: &Simple, io: &H::Io) -> i32 {
    let words = expand::words(host, &simple.words, io).await;
    // Assignments before a program are for that program alone.
    let before = (!words.is_empty() && !simple.assigns.is_empty()).then(|| host.state().variables.clone());
    let mut status = 0;
    for (name, word) in &simple.assigns {
        let value = expand::text(host, word, io, &mut status).await;
        host.state_mut().variables.insert(name.clone(), value);
    }
    if host.state().trace && !words.is_empty() {
        let quoted: Vec<String> = words.iter().map(|word| quote(word)).collect();
        host.print(io, Stream::Err, &format!("+ {}\n", quoted.join(" "))).await;
    }
    let mut redirects = Vec::new();
    for Redirect { stream, to, column } in &simple.redirects {
        let to = match to {
            RedirectTo::Stream(other) => RedirectTo::Stream(*other),
            RedirectTo::File { name, append } => {
                RedirectTo::File { name: expand::text(host, name, io, &mut status).await, append: *append }
            }
        };
        redirects.push(Redirect { stream: *stream, to, column: *column });
    }
    if !words.is_empty() || !redirects.is_empty() {
        let running = host.program(&words, &redirects, io);
        status = match simple.timeout.filter(|_| H::HAS_TIME) {
            Some(span) => timeout(span, running).await.unwrap_or(TIMED_OUT.into()),
            None => running.await,
        };
    }
    if let Some(before) = before {
        host.state_mut().variables = before;
    }
    status
}

/// A word as `set -x` shows it.
fn quote(word: &str) -> String {
    let safe = |c: char| c.is_alphanumeric() || "_-./=:,+%@".contains(c);
    if !word.is_empty() && word.chars().all(safe) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::shell::Line;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn quoted_words_come_back(texts in prop::collection::vec("[ -~é\n]{0,12}", 0..5)) {
            let quoted: Vec<String> = texts.iter().map(|text| quote(text)).collect();
            let line: Line = format!("a {}", quoted.join(" ")).parse().unwrap();
            prop_assert_eq!(line.calls().remove(0).words, Some(texts));
        }
    }
}
