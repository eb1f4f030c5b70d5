//! Parses commands. `words` has the rest of the parser.

use std::time::Duration;

use super::LineError;
use super::filter::Filter;
use super::syntax::{Command, Join, List, Redirect, RedirectTo, Simple, Word};
use super::words::is_delimiter;
use crate::harness::value::Span;

/// How deep commands may nest.
const MAX_DEPTH: usize = 32;

/// Operator, stream and whether it appends; the longest first.
const REDIRECTS: [(&str, u8, bool); 7] = [
    ("1>>", 1, true),
    ("2>>", 2, true),
    (">>", 1, true),
    ("&>", 0, false),
    ("1>", 1, false),
    ("2>", 2, false),
    (">", 1, false),
];

/// Parses a script, which may be empty.
pub fn parse(script: &str) -> Result<List, LineError> {
    let mut parser = Parser { text: script.chars().collect(), at: 0, depth: 0 };
    let list = parser.list(&[])?;
    match parser.peek() {
        None => Ok(list),
        Some(')') => Err(parser.error("`)` closes nothing", "quote it, or open it with `$(`")),
        Some(_) => Err(parser.error("a separator is missing", "write `;`")),
    }
}

/// The error for a missing command at a character index.
pub fn missing(at: usize) -> LineError {
    LineError { column: at + 1, wrong: "a command is missing".into(), help: "write one or remove the operator".into() }
}

pub struct Parser {
    pub text: Vec<char>,
    pub at: usize,
    depth: usize,
}

impl Parser {
    pub fn error(&self, wrong: impl Into<String>, help: impl Into<String>) -> LineError {
        self.error_at(self.at, wrong, help)
    }

    pub fn error_at(&self, at: usize, wrong: impl Into<String>, help: impl Into<String>) -> LineError {
        LineError { column: at.min(self.text.len()) + 1, wrong: wrong.into(), help: help.into() }
    }

    pub fn unsupported(&self, what: &str) -> LineError {
        self.error(format!("`{what}` is not supported by the simulated shell"), "quote it, or do without it")
    }

    pub fn peek(&self) -> Option<char> {
        self.text.get(self.at).copied()
    }

    pub fn next_is(&self, text: &str) -> bool {
        text.chars().enumerate().all(|(i, c)| self.text.get(self.at + i) == Some(&c))
    }

    pub fn eat(&mut self, text: &str) -> bool {
        let found = self.next_is(text);
        if found {
            self.at += text.chars().count();
        }
        found
    }

    pub fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> String {
        let taken: String = self.text[self.at..].iter().take_while(|c| wanted(**c)).collect();
        self.at += taken.chars().count();
        taken
    }

    /// Skips white space and a comment, but no newline.
    pub fn spaces(&mut self) {
        while self.eat(" ") || self.eat("\t") || self.eat("\r") || self.eat("\\\n") {}
        if self.next_is("#") {
            self.take_while(|c| c != '\n');
        }
    }

    fn blank_lines(&mut self) {
        self.spaces();
        while self.eat("\n") {
            self.spaces();
        }
    }

    /// The next word as written, to compare with reserved words.
    fn keyword(&self) -> String {
        self.text[self.at..].iter().take_while(|c| !is_delimiter(**c)).collect()
    }

    fn require(&mut self, word: &str) -> Result<(), LineError> {
        self.blank_lines();
        if self.keyword() == word && self.eat(word) {
            return Ok(());
        }
        Err(self.error(format!("`{word}` is expected here"), "add it"))
    }

    /// Commands up to the end, a `)` or one of the reserved words `ends`.
    fn list(&mut self, ends: &[&str]) -> Result<List, LineError> {
        let (mut list, mut join) = (List::new(), Join::Then);
        loop {
            self.blank_lines();
            if join == Join::Then && (matches!(self.peek(), None | Some(')')) || ends.contains(&&*self.keyword())) {
                return Ok(list);
            }
            list.push((join, self.pipeline()?));
            join = match self.peek() {
                _ if self.eat("&&") => Join::And,
                _ if self.eat("||") => Join::Or,
                _ if self.eat(";") || self.eat("\n") => Join::Then,
                Some('&') => return Err(self.error("nothing can run in the background", "write `&&` or `;`")),
                _ => return Ok(list),
            };
        }
    }

    /// A list that must not be empty.
    pub fn commands(&mut self, ends: &[&str]) -> Result<List, LineError> {
        let list = self.list(ends)?;
        if list.is_empty() { Err(missing(self.at)) } else { Ok(list) }
    }

    fn body(&mut self, end: &str) -> Result<List, LineError> {
        let list = self.commands(&[end])?;
        self.require(end)?;
        Ok(list)
    }

    /// Every recursion goes through here, so that no script overflows the stack.
    pub fn nested<T>(&mut self, parse: fn(&mut Self) -> Result<T, LineError>) -> Result<T, LineError> {
        if self.depth == MAX_DEPTH {
            return Err(self.error(format!("commands nest more than {MAX_DEPTH} deep"), "use variables"));
        }
        self.depth += 1;
        let command = parse(self);
        self.depth -= 1;
        command
    }

    fn pipeline(&mut self) -> Result<Command, LineError> {
        self.spaces();
        if self.keyword() == "!" {
            self.at += 1;
            return Ok(Command::Not(Box::new(self.nested(Self::pipeline)?)));
        }
        let (head, mut filters) = (self.nested(Self::command)?, Vec::new());
        self.spaces();
        while !self.next_is("||") && self.eat("|") {
            self.blank_lines();
            let start = self.at;
            let words = self.nested(Self::words)?.iter().map(Word::literal).collect::<Option<Vec<_>>>();
            let words = words.ok_or_else(|| self.error_at(start, "a variable in a filter", "write it out"))?;
            let (name, rest) = words.split_first().ok_or_else(|| missing(self.at))?;
            filters.push(Filter::parse(name, rest).map_err(|(wrong, help)| self.error_at(start, wrong, help))?);
        }
        match (&head, self.peek()) {
            (_, Some('>')) => Err(self.error("only a simple command can be redirected", "redirect each command")),
            _ if filters.is_empty() => Ok(head),
            (Command::Simple(simple), _) if simple.words.is_empty() => {
                Err(self.error("an assignment prints nothing", "put the filter inside `$(…)`"))
            }
            _ => Ok(Command::Pipeline(Box::new(head), filters)),
        }
    }

    fn command(&mut self) -> Result<Command, LineError> {
        let word = self.keyword();
        if matches!(&*word, "{" | "if" | "while" | "until" | "for") {
            self.at += word.len();
        }
        match &*word {
            "{" => Ok(Command::Group(self.body("}")?)),
            "if" => self.rest_of_if(),
            "while" | "until" => Ok(Command::While(word == "until", self.body("do")?, self.body("done")?)),
            "for" => {
                let name = self.word()?.and_then(|word| word.literal()).unwrap_or_default();
                self.require("in")?;
                let words = self.words()?;
                self.eat(";");
                self.require("do")?;
                Ok(Command::For(name, words, self.body("done")?))
            }
            "case" | "function" | "select" => Err(self.unsupported(&word)),
            "then" | "else" | "elif" | "fi" | "do" | "done" | "}" => {
                Err(self.error(format!("`{word}` is not expected here"), "remove it, or quote it"))
            }
            _ => self.simple().map(Command::Simple),
        }
    }

    /// After `if` or `elif`.
    fn rest_of_if(&mut self) -> Result<Command, LineError> {
        let (condition, yes) = (self.body("then")?, self.commands(&["else", "elif", "fi"])?);
        let no = if self.require("elif").is_ok() {
            vec![(Join::Then, self.nested(Self::rest_of_if)?)]
        } else if self.require("else").is_ok() {
            self.body("fi")?
        } else {
            self.require("fi").map(|()| List::new())?
        };
        Ok(Command::If(condition, yes, no))
    }

    fn simple(&mut self) -> Result<Simple, LineError> {
        let mut simple = Simple::default();
        loop {
            if let Some(redirect) = self.redirect()? {
                simple.redirects.push(redirect);
                continue;
            }
            let Some(word) = self.word()? else { break };
            match word.assignment().filter(|_| simple.words.is_empty()) {
                Some(assign) => simple.assigns.push(assign),
                None => simple.words.push(word),
            }
        }
        if let Some(c @ ('<' | '(')) = self.peek() {
            return Err(self.unsupported(&c.to_string()));
        }
        // Every variable is exported, so `export A=1` only assigns.
        if let Some((first, rest)) = simple.words.split_first()
            && first.literal().as_deref() == Some("export")
            && rest.iter().any(|word| word.assignment().is_some())
        {
            simple.assigns.extend(rest.iter().filter_map(Word::assignment));
            simple.words.clear();
        }
        while let Some(span) = timeout(&simple.words) {
            simple.timeout = Some(simple.timeout.map_or(span, |outer| outer.min(span)));
            simple.words.drain(..2);
        }
        let empty = simple == Simple::default() || simple.timeout.is_some() && simple.words.is_empty();
        if empty { Err(missing(self.at)) } else { Ok(simple) }
    }

    fn redirect(&mut self) -> Result<Option<Redirect<Word>>, LineError> {
        self.spaces();
        let column = self.at + 1;
        let Some((_, stream, append)) = REDIRECTS.into_iter().find(|(operator, ..)| self.eat(operator)) else {
            return Ok(None);
        };
        let to = match self.peek() {
            _ if self.eat("&1") => RedirectTo::Stream(1),
            _ if self.eat("&2") => RedirectTo::Stream(2),
            Some('&') => return Err(self.unsupported(">&")),
            _ => {
                let name = self.word()?.ok_or_else(|| self.error("a redirection without a file", "name one"))?;
                RedirectTo::File { name, append }
            }
        };
        Ok(Some(Redirect { stream, to, column }))
    }
}

/// The time of a leading `timeout 30s`. As in coreutils, a bare number is seconds.
fn timeout(words: &[Word]) -> Option<Duration> {
    let [program, time, ..] = words else { return None };
    let time = time.literal().filter(|_| program.literal().as_deref() == Some("timeout"))?;
    time.parse().or_else(|_| format!("{time}s").parse::<Span>()).ok().map(|span| span.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shape of a script: words in brackets, structure in capitals.
    fn shape(list: &List) -> String {
        let one = |(join, command): &(Join, Command)| {
            let mark = match join {
                Join::Then => "",
                Join::And => "&&",
                Join::Or => "||",
            };
            let inner = match command {
                Command::Simple(simple) => {
                    let assigns = simple.assigns.iter().map(|(name, _)| format!("{name}="));
                    let words = simple.words.iter().map(|word| word.literal().unwrap_or_else(|| "$".into()));
                    let redirects = simple.redirects.iter().map(|redirect| format!("{}>", redirect.stream));
                    assigns.chain(words).chain(redirects).collect::<Vec<_>>().join(" ")
                }
                Command::Pipeline(head, filters) => {
                    format!("PIPE {}{}", filters.len(), shape(&vec![(Join::Then, (**head).clone())]))
                }
                Command::Group(list) => format!("GROUP{}", shape(list)),
                Command::Not(command) => format!("NOT{}", shape(&vec![(Join::Then, (**command).clone())])),
                Command::If(a, b, c) => format!("IF{}{}{}", shape(a), shape(b), shape(c)),
                Command::While(until, a, b) => format!("WHILE {until}{}{}", shape(a), shape(b)),
                Command::For(name, words, body) => format!("FOR {name} {}{}", words.len(), shape(body)),
            };
            format!("{mark}[{inner}]")
        };
        format!("({})", list.iter().map(one).collect::<String>())
    }

    #[test]
    fn scripts_have_the_shape_that_posix_gives_them() {
        for (script, want) in [
            ("", "()"),
            ("set -x; time cp -r /data/hbase ./", "([set -x][time cp -r /data/hbase ./])"),
            ("a && b || c\nd", "([a]&&[b]||[c][d])"),
            ("a &&\n b;", "([a]&&[b])"),
            ("A=1 B= c A=2 > /f 2>&1 d", "([A= B= c A=2 d 1> 2>])"),
            ("while true; do ls /d; sleep 5; done", "([WHILE false([true])([ls /d][sleep 5])])"),
            ("if a; then b; elif c; then d; else e; fi; f", "([IF([a])([b])([IF([c])([d])([e])])][f])"),
            ("for f in a b c\ndo echo x\ndone && y", "([FOR f 3([echo x])]&&[y])"),
            ("{ a; b; } ; ! c", "([GROUP([a][b])][NOT([c])])"),
            ("a # b; c\nd a#b", "([a][d a#b])"),
            ("{ a; } | grep b | wc -l || c", "([PIPE 2([GROUP([a])])]||[c])"),
            ("timeout 5 a $(b); timeout -s 9 c", "([a $][timeout -s 9 c])"),
            ("echo if then", "([echo if then])"),
        ] {
            assert_eq!(parse(script).map(|list| shape(&list)).as_deref(), Ok(want), "{script}");
        }
    }

    #[test]
    fn errors_name_what_is_wrong_or_unsupported() {
        for (script, want) in [
            ("a | b", "not a known filter"),
            ("a &", "background"),
            ("(a)", "`(`"),
            ("echo $((1))", "`$((`"),
            ("echo ${a:+b}", "`}` is expected"),
            ("cat <<EOF", "`<`"),
            ("case a in", "`case`"),
            (";;", "a command is missing"),
            ("if a; then b", "`fi` is expected"),
            ("while; do a; done", "a command is missing"),
            ("fi", "`fi` is not expected"),
            ("{ a; } > f", "only a simple command"),
            ("a >", "without a file"),
        ] {
            let error = parse(script).expect_err(script);
            assert!(error.wrong.contains(want), "{script}: {error}");
        }
        for opening in ["a $(", "a | $(", "! ", "{ ", "if a; then b; el"] {
            assert!(parse(&opening.repeat(10_000)).expect_err(opening).wrong.contains("nest"), "{opening}");
        }
    }
}
