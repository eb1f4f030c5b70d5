//! Parses words: quotes, escapes and `$`.

use super::LineError;
use super::parse::{Parser, parse};
use super::syntax::{Piece, Word, is_name};

/// Ends an unquoted word.
pub fn is_delimiter(c: char) -> bool {
    " \t\r\n;&|<>()".contains(c)
}

fn push(pieces: &mut Vec<Piece>, c: char, quoted: bool) {
    match (pieces.last_mut(), quoted) {
        (Some(Piece::Plain(text)), false) | (Some(Piece::Quoted(text)), true) => text.push(c),
        (_, false) => pieces.push(Piece::Plain(c.into())),
        (_, true) => pieces.push(Piece::Quoted(c.into())),
    }
}

impl Parser {
    /// The next word; none before an operator or at the end.
    pub fn word(&mut self) -> Result<Option<Word>, LineError> {
        self.spaces();
        let (start, mut pieces) = (self.at, Vec::new());
        while let Some(c) = self.peek().filter(|c| !is_delimiter(*c)) {
            match c {
                '\'' => {
                    let open = self.error("this quote is not closed", "write `'` at its end");
                    self.at += 1;
                    pieces.push(Piece::Quoted(self.take_while(|c| c != '\'')));
                    self.eat("'").then_some(()).ok_or(open)?;
                }
                '"' => self.double_quoted(&mut pieces)?,
                _ if self.eat("\\\n") => {}
                '\\' => {
                    self.at += 1;
                    push(
                        &mut pieces,
                        self.peek().ok_or_else(|| self.error("`\\` escapes nothing", "remove it"))?,
                        true,
                    );
                    self.at += 1;
                }
                _ => self.character(c, &mut pieces, false)?,
            }
        }
        Ok((self.at > start).then_some(Word { pieces, column: start + 1 }))
    }

    pub fn words(&mut self) -> Result<Vec<Word>, LineError> {
        std::iter::from_fn(|| self.word().transpose()).collect()
    }

    fn double_quoted(&mut self, pieces: &mut Vec<Piece>) -> Result<(), LineError> {
        let open = self.error("this quote is not closed", "write `\"` at its end");
        self.at += 1;
        // An empty pair of quotes is still a word.
        pieces.push(Piece::Quoted(String::new()));
        while !self.eat("\"") {
            match (self.peek(), self.text.get(self.at + 1).copied()) {
                (None, _) => return Err(open),
                (Some('\\'), Some('\n')) => self.at += 2,
                (Some('\\'), Some(c @ ('$' | '"' | '\\' | '`'))) => {
                    push(pieces, c, true);
                    self.at += 2;
                }
                (Some(c), _) => self.character(c, pieces, true)?,
            }
        }
        Ok(())
    }

    /// What reads the same inside and outside double quotes.
    fn character(&mut self, c: char, pieces: &mut Vec<Piece>, quoted: bool) -> Result<(), LineError> {
        if c == '`' {
            let open = self.at;
            self.at += 1;
            let inner = self.take_while(|c| c != '`');
            if !self.eat("`") {
                return Err(self.error_at(open, "this back quote is not closed", "write `$(…)`"));
            }
            let list = parse(&inner).map_err(|error| LineError { column: error.column + open + 1, ..error })?;
            pieces.push(Piece::Output { list, quoted });
            return Ok(());
        }
        self.at += 1;
        match if c == '$' { self.expansion(quoted)? } else { None } {
            Some(piece) => pieces.push(piece),
            None => push(pieces, c, quoted),
        }
        Ok(())
    }

    /// After `${name:-`, up to and with the `}`.
    fn default_word(&mut self) -> Result<Word, LineError> {
        let mut word = Word { pieces: Vec::new(), column: self.at + 1 };
        while !self.eat("}") {
            match self.peek().ok_or_else(|| self.error("`}` is expected here", "add it"))? {
                '"' => self.double_quoted(&mut word.pieces)?,
                c => self.character(c, &mut word.pieces, true)?,
            }
        }
        Ok(word)
    }

    /// After a `$`. None if it is a plain character.
    fn expansion(&mut self, quoted: bool) -> Result<Option<Piece>, LineError> {
        let dollar = self.at - 1;
        if self.next_is("((") {
            return Err(self.unsupported("$(("));
        }
        if self.eat("(") {
            let list = self.commands(&[])?;
            if !self.eat(")") {
                return Err(self.error_at(dollar, "this `$(` is not closed", "write `)` at its end"));
            }
            return Ok(Some(Piece::Output { list, quoted }));
        }
        let braced = self.eat("{");
        let name = match self.peek() {
            Some(c) if "?#$@*".contains(c) || !braced && c.is_ascii_digit() => {
                self.at += 1;
                c.into()
            }
            _ => self.take_while(is_name),
        };
        let colon = self.next_is(":-");
        if braced && !name.is_empty() && (self.eat(":-") || self.eat("-")) {
            return Ok(Some(Piece::Default { name, colon, word: self.nested(Self::default_word)?, quoted }));
        }
        if braced && (name.is_empty() || !self.eat("}")) {
            return Err(self.error("`}` is expected here", "only `${name}` and `${name:-default}` are supported"));
        }
        Ok((!name.is_empty()).then_some(Piece::Variable { name, quoted }))
    }
}
