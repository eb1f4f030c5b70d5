//! Runs a scenario's [`Line`]: a [`Runner`] gets each simple command.

use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Mutex;

use super::interpreter::list;
use super::{Field, Host, Later, Line, Pipe, Redirect, State};
use crate::base::lock;

/// Exit code of what `timeout` ends.
pub const TIMED_OUT: u8 = 124;
/// Exit code of what somebody ended with Ctrl-C, as bash gives it.
pub const INTERRUPTED: u8 = 130;

/// Variables of a user's shell. They outlive a line.
pub type Variables = Mutex<BTreeMap<String, String>>;

/// Where a piece of output goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Out,
    /// Standard error: never in a pipe or a variable.
    Err,
}

/// Takes output as it comes.
pub type Output<'a> = &'a (dyn Fn(Stream, &str) + Send + Sync);

/// Runs one simple command.
pub trait Runner: Send + Sync {
    /// Runs it to its end and gives its exit code. The first word is the program.
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Pin<Box<dyn Future<Output = u8> + Send + 'a>>;
}

/// Runs a line and returns its exit code.
pub fn run<'a>(line: &'a Line, shell: &'a dyn Runner, variables: &'a Variables, output: Output<'a>) -> Later<'a, u8> {
    Box::pin(async move {
        let state = State { variables: lock(variables).clone(), ..State::default() };
        let mut terminal = Terminal { runner: shell, output, state, kept: Some(variables) };
        u8::try_from(list(&mut terminal, &line.list, &None, true).await).unwrap_or(u8::MAX)
    })
}

struct Terminal<'a> {
    runner: &'a dyn Runner,
    output: Output<'a>,
    state: State,
    /// Where programs and later lines read the variables. A subshell keeps its own to itself.
    kept: Option<&'a Variables>,
}

impl Clone for Terminal<'_> {
    fn clone(&self) -> Self {
        self.publish();
        Self { state: self.state.clone(), kept: None, ..*self }
    }
}

/// Also when the line is interrupted.
impl Drop for Terminal<'_> {
    fn drop(&mut self) {
        self.publish();
    }
}

impl Terminal<'_> {
    fn publish(&self) {
        if let Some(kept) = self.kept {
            lock(kept).extend(self.state.variables.clone());
        }
    }

    fn write(&self, pipe: Option<&Pipe>, stream: Stream, text: &str) {
        match (pipe, stream) {
            (Some(pipe), Stream::Out) => pipe.write(text.as_bytes()),
            _ => (self.output)(stream, text),
        }
    }
}

impl Host for Terminal<'_> {
    type Io = Option<Pipe>;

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
        self.write(io.as_ref(), stream, text);
        Box::pin(ready(()))
    }

    fn glob<'a>(&'a self, _: &'a Field) -> Later<'a, Vec<String>> {
        Box::pin(ready(Vec::new()))
    }

    /// A [`Line`] has no redirections.
    fn program<'a>(&'a mut self, words: &'a [String], _: &'a [Redirect<String>], io: &'a Self::Io) -> Later<'a, i32> {
        Box::pin(async move {
            self.publish();
            let output = |stream, text: &str| self.write(io.as_ref(), stream, text);
            self.runner.run(words.to_vec(), &output).await.into()
        })
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    /// Prints its arguments in brackets; `fail` ends with 3, `say` prints them bare, `both` on two streams.
    struct Double;

    impl Runner for Double {
        fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Pin<Box<dyn Future<Output = u8> + Send + 'a>> {
            Box::pin(async move {
                match words[0].as_str() {
                    "fail" => output(Stream::Err, "failed\n"),
                    "say" => output(Stream::Out, &format!("{}\n\n", words[1..].join(" "))),
                    "both" => {
                        output(Stream::Out, "out\n");
                        output(Stream::Err, "err\n");
                    }
                    _ => output(Stream::Out, &format!("[{}]\n", words.join("|"))),
                }
                if words[0] == "fail" { 3 } else { 0 }
            })
        }
    }

    fn type_lines(lines: &[&str]) -> (String, u8) {
        let (screen, variables) = (Mutex::new(String::new()), Variables::default());
        let mut status = 0;
        for line in lines {
            let line: Line = line.parse().unwrap_or_else(|error| panic!("{line}: {error}"));
            let print = |_, text: &str| lock(&screen).push_str(text);
            let mut running = run(&line, &Double, &variables, &print);
            let Poll::Ready(code) = running.as_mut().poll(&mut Context::from_waker(Waker::noop())) else {
                panic!("the double never waits")
            };
            status = code;
        }
        let screen = lock(&screen).clone();
        (screen, status)
    }

    #[test]
    fn lines_do_what_bash_does() {
        let table: [(&[&str], &str, u8); 27] = [
            (&["a b"], "[a|b]\n", 0),
            (&["a && b"], "[a]\n[b]\n", 0),
            (&["fail && b"], "failed\n", 3),
            (&["fail; b"], "failed\n[b]\n", 0),
            (&["fail || b"], "failed\n[b]\n", 0),
            (&["fail && b || c"], "failed\n[c]\n", 0),
            (&["a || b && c"], "[a]\n[c]\n", 0),
            (&["x=1", "a $x ${x}2 '$x' \"$x\""], "[a|1|12|$x|1]\n", 0),
            (&["a $none b \"$none\""], "[a|b|]\n", 0),
            (&["x='1 2'; a $x \"$x\" p${x}q"], "[a|1|2|1 2|p1|2q]\n", 0),
            (&["x=$(say 1 2); a $x \"$x\""], "[a|1|2|1 2]\n", 0),
            (&["x=$(both)", "a $x"], "err\n[a|out]\n", 0),
            (&["x=$(fail)"], "failed\n", 3),
            (&["x=$(fail) || a no"], "failed\n[a|no]\n", 0),
            (&["x=$(fail); a \"$x\""], "failed\n[a|]\n", 0),
            (&["x=1; y=$(x=2; say $x); a $x $y"], "[a|1|2]\n", 0),
            (&["both | grep out"], "err\nout\n", 0),
            (&["both | grep err && a"], "err\n", 1),
            (&["fail | wc -l"], "failed\n0\n", 0),
            (&["n=$(say 'm-0 1/1 a' | awk '/m-0/ {print $3}'); taint node $n k=v:E"], "[taint|node|a|k=v:E]\n", 0),
            (&["x=1; a '$x' \\$x \"\\$x\" \"\\n\" $ *"], "[a|$x|$x|$x|\\n|$|*]\n", 0),
            (&["fail; a $?"], "failed\n[a|3]\n", 0),
            (&["for n in $(say 1 2); do a $n; done", "b $n"], "[a|1]\n[a|2]\n[b|2]\n", 0),
            (&["if ! both | grep no; then a; else b; fi"], "err\n[a]\n", 0),
            (&["if fail; then a; fi"], "failed\n", 0),
            (&["x=' 1 '; a p${x}q"], "[a|p|1|q]\n", 0),
            (&["a \"$(say \"$(say in)\")\""], "[a|in]\n", 0),
        ];
        for (lines, screen, status) in table {
            assert_eq!(type_lines(lines), (screen.to_owned(), status), "{lines:?}");
        }
    }
}
