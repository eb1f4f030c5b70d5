//! The syntax tree of a script.

use std::time::Duration;

use super::filter::Filter;

/// Commands, each with the operator before it.
pub type List = Vec<(Join, Command)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Join {
    /// `;`, a newline, or the start.
    Then,
    And,
    Or,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    Simple(Simple),
    Pipeline(Box<Command>, Vec<Filter>),
    /// `{ …; }`.
    Group(List),
    Not(Box<Command>),
    /// Condition, `then` and `else`. An `elif` is an `if` in the `else`.
    If(List, List, List),
    /// `while`, or `until` if the flag is set.
    While(bool, List, List),
    For(String, Vec<Word>, List),
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Simple {
    /// `name=value` before the words.
    pub assigns: Vec<(String, Word)>,
    pub words: Vec<Word>,
    pub redirects: Vec<Redirect<Word>>,
    /// The shortest `timeout` before the words.
    pub timeout: Option<Duration>,
}

/// An output redirection, before or after its file name is expanded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Redirect<Name> {
    /// 1 or 2; 0 is both (`&>`).
    pub stream: u8,
    pub to: RedirectTo<Name>,
    pub column: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RedirectTo<Name> {
    File {
        name: Name,
        append: bool,
    },
    /// `>&n`.
    Stream(u8),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Word {
    pub pieces: Vec<Piece>,
    /// In characters, from 1.
    pub column: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Unquoted text: `*`, `?` and `[` are patterns.
    Plain(String),
    Quoted(String),
    /// `$name`, or one of `$?`, `$#`, `$$`, `$@`, `$*` and `$1`.
    Variable {
        name: String,
        quoted: bool,
    },
    /// `${name:-word}`; without the `colon`, an empty value stays.
    Default {
        name: String,
        colon: bool,
        word: Word,
        quoted: bool,
    },
    /// `$(…)`.
    Output {
        list: List,
        quoted: bool,
    },
}

impl Word {
    /// The text, if the word has no expansion.
    pub fn literal(&self) -> Option<String> {
        let text = |piece: &Piece| match piece {
            Piece::Plain(text) | Piece::Quoted(text) => Some(text.clone()),
            _ => None,
        };
        self.pieces.iter().map(text).collect()
    }

    /// Splits `name=value`. `name+=value` becomes `name=$name value`, without the space.
    pub fn assignment(&self) -> Option<(String, Self)> {
        let Piece::Plain(first) = self.pieces.first()? else { return None };
        let (name, value) = first.split_once('=')?;
        let (name, adds) = name.strip_suffix('+').map_or((name, false), |name| (name, true));
        (name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_name)).then(|| {
            let mut word = self.clone();
            word.pieces[0] = Piece::Plain(value.to_owned());
            if adds {
                word.pieces.insert(0, Piece::Variable { name: name.to_owned(), quoted: true });
            }
            (name.to_owned(), word)
        })
    }
}

pub const fn is_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}
