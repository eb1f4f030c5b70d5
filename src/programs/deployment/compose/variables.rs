//! Interpolation, and files of variables such as `.env`.

use std::collections::BTreeMap;
use std::path::Path;

use crate::deployment::Deployment;
use crate::scenario::{read_bytes, read_text};

/// Defaults within defaults.
const DEEPEST: usize = 32;
/// Bytes of one value. Linux passes no more to a program in all.
const LONGEST: usize = 4 << 20;

pub type Values = BTreeMap<String, String>;

/// Looks variables up, and notes in the deployment which secrets that has read.
pub struct Variables {
    /// Of this process. It wins over the files.
    pub environment: Values,
    pub from_files: Values,
    pub deployment: Deployment,
}

/// The name at the start of a text, and the rest.
fn split_name(text: &str) -> (&str, &str) {
    let len = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len());
    text.split_at(if text.starts_with(|c: char| c.is_ascii_digit()) { 0 } else { len })
}

/// What comes before the brace that closes an open one, and after it.
fn split_braces(text: &str) -> Option<(&str, &str)> {
    let mut open = 1;
    for (index, brace) in text.match_indices(['{', '}']) {
        open += if brace == "{" { 1 } else { -1 };
        if open == 0 {
            return Some((&text[..index], &text[index + 1..]));
        }
    }
    None
}

/// The value up to the closing quote, without its escapes, and the rest.
fn split_quoted(text: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.chars();
    loop {
        match characters.next()? {
            '\\' => match (quote, characters.next()?) {
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                ('"', '\\') => value.push('\\'),
                ('"', '$') => value.push_str("$$"),
                (_, escaped) if escaped == quote => value.push(quote),
                (_, other) => value.extend(['\\', other]),
            },
            end if end == quote => return Some((value, characters.as_str())),
            other => value.push(other),
        }
    }
}

impl Variables {
    pub fn get(&mut self, name: &str) -> Option<String> {
        let value = self.environment.get(name).or(self.from_files.get(name))?;
        if self.environment.contains_key(name) {
            self.deployment.variables.insert(name.into());
        }

        self.deployment.secrets.add_variable(name, value);
        Some(value.clone())
    }

    /// `local` has the variables that count if no other has their name.
    pub fn interpolate(&mut self, text: &str, local: &Values) -> Result<String, String> {
        self.expand(text, local, 0)
    }

    fn expand(&mut self, mut text: &str, local: &Values, depth: usize) -> Result<String, String> {
        let mut result = String::new();
        while let Some((before, after)) = text.split_once('$') {
            if depth > DEEPEST || result.len() > LONGEST {
                return Err(format!("variables expand to at most 4 MiB, and nest {DEEPEST} deep"));
            }
            result += before;

            let (expression, rest) = match after.strip_prefix('{') {
                Some(inner) => split_braces(inner).ok_or("`${` has no `}`; write `$$` for a dollar sign")?,
                None => split_name(after),
            };
            if rest.len() == after.len() {
                result.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
            } else {
                result += &self.evaluate(expression, local, depth + 1)?;
                text = rest;
            }
        }
        Ok(result + text)
    }

    /// `NAME`, or `NAME` with one of `-`, `+` and `?`. After `:`, an empty value counts as none.
    fn evaluate(&mut self, expression: &str, local: &Values, depth: usize) -> Result<String, String> {
        const INVALID: &str =
            "a variable is `${NAME}`, or `${NAME:-DEFAULT}` and the like; write `$$` for a dollar sign";

        let (name, rest) = split_name(expression);
        let value = self.get(name).or_else(|| local.get(name).cloned());
        let value = value.filter(|value| !value.is_empty() || !rest.starts_with(':'));

        match (rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1), value) {
            _ if name.is_empty() => Err(INVALID.into()),
            (None, Some(value)) if rest.is_empty() => Ok(value),
            (None, None) if rest.is_empty() => {
                self.deployment.warnings.insert(format!("the variable `{name}` is not set, so it is empty"));
                Ok(String::new())
            }
            (Some(("-" | "?", _)), Some(value)) => Ok(value),
            (Some(("-", other)), None) | (Some(("+", other)), Some(_)) => {
                self.expand(other, local, depth).inspect(|value| self.deployment.secrets.add_if_credential(name, value))
            }
            (Some(("+", _)), None) => Ok(String::new()),
            (Some(("?", why)), None) => {
                Err(format!("set the variable `{name}`, in the environment or in `.env`: {why}"))
            }
            _ => Err(INVALID.into()),
        }
    }

    /// Adds the variables of a file to `values`. A raw file has no quotes and no interpolation.
    /// The file cannot change the variables in `fixed`, so its references see those.
    pub fn read_file(&mut self, path: &Path, is_raw: bool, values: &mut Values, fixed: &Values) -> Result<(), String> {
        // Its comments may have any encoding.
        let text = read_text(path).or_else(|_| read_bytes(path).map(|bytes| String::from_utf8_lossy(&bytes).into()))?;
        let text = text.replace("\r\n", "\n") + "\n";

        let mut rest = text.trim_start();
        while !rest.is_empty() {
            let line = || text[..text.len() - rest.len()].matches('\n').count() + 1;
            let after =
                self.read_entry(rest, is_raw, values).map_err(|why| format!("{}:{}: {why}", path.display(), line()))?;
            rest = after.trim_start();
            values.extend(fixed.clone());
        }
        Ok(())
    }

    /// Returns the text after the entry.
    fn read_entry<'t>(&mut self, text: &'t str, is_raw: bool, values: &mut Values) -> Result<&'t str, String> {
        let text = text.strip_prefix("export ").unwrap_or(text);
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        if line.starts_with('#') {
            return Ok(rest);
        }

        let assignment = line.split_once(['=', ':']);
        let name = assignment.map_or(line, |(name, _)| name).trim();
        if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
            return Err("expected `NAME=VALUE`".into());
        }
        let Some((_, written)) = assignment else {
            values.extend(self.get(name).map(|value| (name.to_owned(), value)));
            return Ok(rest);
        };

        let start = written.trim_start();
        let value = match start.chars().next() {
            _ if is_raw => written.to_owned(),
            Some(quote @ ('"' | '\'')) => {
                let (value, after) =
                    split_quoted(&text[line.len() - start.len() + 1..], quote).ok_or("a quote is not closed")?;
                rest = after;
                if quote == '"' { self.interpolate(&value, values)? } else { value }
            }
            _ => self.interpolate(start.split(" #").next().unwrap_or_default().trim_end(), values)?,
        };

        if value.contains(char::REPLACEMENT_CHARACTER) {
            return Err("this value is not valid UTF-8; save the file in that encoding".into());
        }
        self.deployment.secrets.add_variable(name, &value);
        values.insert(name.into(), value);
        Ok(rest)
    }
}
