//! Runs a script that only sets variables, such as `tachyon-env.sh`, on a Linux host without files or an environment.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

use super::interpreter::list;
use super::parse::parse;
use super::{Field, Host, Later, LineError, Pipe, Redirect, State, Stream};
use crate::base::lock;

/// The variables that a script leaves.
///
/// # Errors
/// Bad syntax, or a command whose result cannot be known.
pub fn variables_of(script: &str) -> Result<BTreeMap<String, String>, LineError> {
    let commands = parse(script)?;
    let mut shell = Bare::default();
    // Nothing in it waits, so one poll runs it to its end.
    let _ = list(&mut shell, &commands, &None, true).as_mut().poll(&mut Context::from_waker(Waker::noop()));
    let Some(wrong) = lock(&shell.refused).take() else { return Ok(shell.state.variables) };
    let named = wrong.split('`').nth(1).and_then(|word| script.find(word)).unwrap_or(0);
    Err(LineError { column: script[..named].chars().count() + 1, wrong, help: "write the values out".into() })
}

#[derive(Clone, Default)]
struct Bare {
    state: State,
    refused: Arc<Mutex<Option<String>>>,
}

/// The result of `test`; none if it is not supported.
fn test(words: &[&str], patterns: bool) -> Option<bool> {
    let equal = |left: &str, right: &str| match right.strip_suffix('*').filter(|_| patterns) {
        Some(head) => head.strip_prefix('*').map_or_else(|| left.starts_with(head), |inner| left.contains(inner)),
        None => left == right,
    };
    Some(match *words {
        ["!", ref rest @ ..] => !test(rest, patterns)?,
        [] | ["-d" | "-e" | "-f" | "-x", _] => false,
        // In `[[`, an empty variable is still a word.
        ["-n"] => !patterns,
        [word] | ["-n", word] => !word.is_empty(),
        ["-z", word] => word.is_empty(),
        [left, "=" | "==", right] => equal(left, right),
        [left, "!=", right] => !equal(left, right),
        _ => return None,
    })
}

impl Host for Bare {
    type Io = Option<Pipe>;

    const HAS_TIME: bool = false;

    fn state(&self) -> &State {
        &self.state
    }

    fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    fn pipe(_: &Self::Io) -> (Self::Io, Pipe) {
        let pipe = Pipe::default();
        (Some(pipe.clone()), pipe)
    }

    fn print<'a>(&'a self, io: &'a Self::Io, stream: Stream, text: &'a str) -> Later<'a, ()> {
        match stream {
            Stream::Out => io.iter().for_each(|pipe| pipe.write(text.as_bytes())),
            Stream::Err => drop(lock(&self.refused).get_or_insert_with(|| text.to_owned())),
        }
        Box::pin(ready(()))
    }

    fn glob<'a>(&'a self, _: &'a Field) -> Later<'a, Vec<String>> {
        Box::pin(ready(Vec::new()))
    }

    fn program<'a>(&'a mut self, words: &'a [String], _: &'a [Redirect<String>], io: &'a Self::Io) -> Later<'a, i32> {
        Box::pin(async move {
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            let printed = |text: &str| Some((true, text.to_owned()));
            let result = match words[..] {
                ["[", ref rest @ .., "]"] | ["test", ref rest @ ..] => {
                    test(rest, false).map(|holds| (holds, String::new()))
                }
                ["[[", ref rest @ .., "]]"] => test(rest, true).map(|holds| (holds, String::new())),
                ["unset", ref names @ ..] => {
                    self.state.variables.retain(|name, _| !names.contains(&name.as_str()));
                    printed("")
                }
                ["echo", ref rest @ ..] => printed(&rest.join(" ")),
                ["uname", ..] => printed("Linux"),
                ["hostname", ..] => printed("localhost"),
                ["dirname" | "pwd" | "readlink", ..] => printed("/opt/tachyon/conf"),
                ["false" | "which", ..] => Some((false, String::new())),
                [] | [":" | "true" | "export" | "cd" | "set" | "ulimit" | "umask", ..] => printed(""),
                _ => None,
            };
            let Some((holds, text)) = result else {
                self.print(io, Stream::Err, &format!("the result of `{}` cannot be known here", words[0])).await;
                return 127;
            };
            self.print(io, Stream::Out, &text).await;
            i32::from(!holds)
        })
    }
}
