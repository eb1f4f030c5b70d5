//! The command line of a scenario step. Its programs are known before it runs, and it has no files.

use std::str::FromStr;
use std::time::Duration;

use super::LineError;
use super::parse::{missing, parse};
use super::syntax::{Command, List, Piece, Simple, Word};

/// A parsed command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub(super) list: List,
    calls: Vec<Call>,
}

/// What is known of a command before it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// The program.
    pub program: String,
    /// Its arguments, if none has an expansion.
    pub words: Option<Vec<String>>,
    /// Where it begins, after any `timeout`, in characters from 1.
    pub column: usize,
    /// The time after which `timeout` ends it.
    pub within: Option<Duration>,
}

impl Line {
    /// All commands, including those in `$(…)`, but no filters.
    pub fn calls(&self) -> Vec<Call> {
        self.calls.clone()
    }

    /// The sum of its `timeout`s. A step gets that much extra time.
    pub fn bound(&self) -> Duration {
        self.calls.iter().filter_map(|call| call.within).fold(Duration::ZERO, Duration::saturating_add)
    }
}

impl FromStr for Line {
    type Err = LineError;

    fn from_str(text: &str) -> Result<Self, LineError> {
        let (list, mut calls) = (parse(text)?, Calls(Vec::new()));
        if list.is_empty() {
            return Err(missing(0));
        }
        calls.list(&list)?;
        Ok(Self { list, calls: calls.0 })
    }
}

/// Collects the calls, and refuses what only a container can run.
struct Calls(Vec<Call>);

fn refuse(column: usize, wrong: &str, help: &str) -> Result<(), LineError> {
    Err(LineError { column, wrong: wrong.into(), help: help.into() })
}

impl Calls {
    fn list(&mut self, list: &List) -> Result<(), LineError> {
        list.iter().try_for_each(|(_, command)| self.command(command))
    }

    fn command(&mut self, command: &Command) -> Result<(), LineError> {
        match command {
            Command::Simple(simple) => self.simple(simple),
            Command::Pipeline(head, _) | Command::Not(head) => self.command(head),
            Command::Group(list) => self.list(list),
            Command::If(condition, yes, no) => [condition, yes, no].into_iter().try_for_each(|list| self.list(list)),
            Command::While(_, condition, body) => self.list(condition).and_then(|()| self.list(body)),
            Command::For(_, words, body) => {
                words.iter().try_for_each(|word| self.word(word)).and_then(|()| self.list(body))
            }
        }
    }

    fn simple(&mut self, simple: &Simple) -> Result<(), LineError> {
        if let Some(redirect) = simple.redirects.first() {
            return refuse(redirect.column, "files cannot be written or read here", "quote it, or use `|`");
        }
        if let Some((first, words)) = simple.words.split_first() {
            let column = first.column;
            let Some(program) = first.literal() else {
                return refuse(column, "the program depends on a variable", "write one such as `kubectl`");
            };
            if !simple.assigns.is_empty() {
                return refuse(column, "a variable for one command only is not supported", "put `;` between the two");
            }
            if program == "timeout" {
                let column = words.first().map_or(column, |time| time.column);
                return refuse(column, "timeout: a time is expected", "write `timeout 30s COMMAND`");
            }
            let words = words.iter().map(Word::literal).collect();
            self.0.push(Call { program, words, column, within: simple.timeout });
        }
        simple.assigns.iter().map(|(_, word)| word).chain(&simple.words).try_for_each(|word| self.word(word))
    }

    fn word(&mut self, word: &Word) -> Result<(), LineError> {
        word.pieces.iter().try_for_each(|piece| match piece {
            Piece::Output { list, .. } => self.list(list),
            Piece::Variable { name, .. } if name.starts_with(|c: char| c.is_ascii_digit() || "#@*".contains(c)) => {
                refuse(word.column, "a step has no arguments", "quote the `$` with `'`")
            }
            _ => Ok(()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_the_documents_are_understood() {
        let calls = |text: &str| {
            let line: Line = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
            let show = |call: Call| {
                (call.program, call.words.map_or_else(|| "?".into(), |words| words.join("|")), call.column)
            };
            line.calls().into_iter().map(show).collect::<Vec<_>>()
        };
        let call = |program: &str, words: &str, column| (program.to_owned(), words.to_owned(), column);
        let line = "master_node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')";
        assert_eq!(calls(line), [call("kubectl", "get|pod|-o|wide", 15)]);
        let line = "kubectl taint node $master_node test-jindofs-master=reschedule:NoSchedule";
        assert_eq!(calls(line), [call("kubectl", "?", 1)]);
        let line = "kubectl delete -f pod.yaml && kubectl create -f pod.yaml";
        let two = [call("kubectl", "delete|-f|pod.yaml", 1), call("kubectl", "create|-f|pod.yaml", 31)];
        assert_eq!(calls(line), two);
        assert_eq!(calls("kubectl exec -it nginx -- ls /data"), [call("kubectl", "exec|-it|nginx|--|ls|/data", 1)]);
        let line = "kubectl get pod -o jsonpath='{.items[*].metadata.name}' # all";
        assert_eq!(calls(line), [call("kubectl", "get|pod|-o|jsonpath={.items[*].metadata.name}", 1)]);
        assert_eq!(calls("a 'x y' \"\" z\\ z\nb;"), [call("a", "x y||z z", 1), call("b", "", 17)]);
        assert_eq!(calls("x=$(timeout 5 a b) && timeout 1m c"), [call("a", "b", 15), call("c", "", 34)]);
        assert_eq!(calls("a \"$(b \"$(c d)\")\""), [call("a", "?", 1), call("b", "?", 6), call("c", "d", 11)]);
    }

    #[test]
    fn a_timeout_is_as_in_coreutils_or_as_in_a_scenario_and_the_shortest_counts() {
        let within = |text: &str| text.parse::<Line>().expect(text).calls()[0].within.map(|within| within.as_millis());
        for (text, ms) in [
            ("a 5", None),
            ("timeout 5 a", Some(5_000)),
            ("timeout 1m30s a", Some(90_000)),
            ("timeout 1500ms timeout 9s a 7", Some(1_500)),
            ("timeout 9s timeout 1500ms a", Some(1_500)),
        ] {
            assert_eq!(within(text), ms, "{text}");
        }
        let both: Line = "timeout 20m a && timeout 5 b".parse().expect("legal");
        assert_eq!(both.bound(), Duration::from_secs(1_205));
    }

    #[test]
    fn mistakes_are_told_by_column() {
        let table = [
            ("", 1, "a command is missing"),
            ("a &&", 5, "a command is missing"),
            ("a | ", 5, "a command is missing"),
            ("a && && b", 6, "a command is missing"),
            ("; a", 1, "a command is missing"),
            ("a &", 3, "nothing can run in the background"),
            ("a 'b", 3, "this quote is not closed"),
            ("a \"b'", 3, "this quote is not closed"),
            ("x=$(a", 3, "this `$(` is not closed"),
            ("x=$()", 5, "a command is missing"),
            ("a )", 3, "`)` closes nothing"),
            ("a $1", 3, "a step has no arguments"),
            ("a ${b", 6, "`}` is expected here"),
            ("a > b", 3, "files cannot be written or read here"),
            ("a `b", 3, "this back quote is not closed"),
            ("a | b c", 5, "b: not a known filter"),
            ("a | grep $x", 5, "a variable in a filter"),
            ("a | wc", 5, "wc only counts lines"),
            ("$x a", 1, "the program depends on a variable"),
            ("x=1 a", 5, "a variable for one command only is not supported"),
            ("(a)", 1, "`(` is not supported by the simulated shell"),
            ("timeout soon a", 9, "timeout: a time is expected"),
            ("timeout 5s", 11, "a command is missing"),
            ("x=1 timeout 5s | a", 16, "a command is missing"),
        ];
        for (text, column, wrong) in table {
            let error = text.parse::<Line>().expect_err(text);
            assert_eq!((error.column, error.wrong.as_str()), (column, wrong), "{text}");
            assert!(!error.help.is_empty(), "{text}");
        }
    }
}
