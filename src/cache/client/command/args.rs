//! Options and operands of a command, told apart by its usage.
//!
//! A usage is written as the real tools print it: `[-h] [-s] <path>`, `[--option <key=val>] <path> ...`. Rule: what it does not
//! name is refused before anything runs, and an operand that should be a path is one, without a slash at its end.

use super::CommandError;
use crate::master::state::FsPath;

/// What was typed after a command.
#[derive(Debug, Clone, Default)]
pub(super) struct Args {
    options: Vec<(&'static str, String)>,
    /// Operands; paths are clean.
    pub operands: Vec<String>,
}

impl Args {
    /// Sorts the words that follow the command `name`.
    pub fn parse(name: &'static str, usage: &'static str, words: &[String]) -> Result<Self, CommandError> {
        let mut args = Self::default();
        let (least, most) = operands(usage);
        let mut words = words.iter();
        while let Some(word) = words.next() {
            if !word.starts_with('-') && most > 0 {
                args.operands.push(clean(word)?);
                continue;
            }
            let unknown = || CommandError::Option(word.clone());
            let (option, joined) = match word.split_once('=') {
                Some((option, value)) => (option, Some(value.to_owned())),
                None => (word.as_str(), None),
            };
            match (known(usage, option), joined) {
                (Some((option, true)), value) => {
                    let value = value.or_else(|| words.next().cloned()).ok_or_else(unknown)?;
                    args.options.push((option, value));
                }
                (Some((option, false)), None) => args.options.push((option, String::new())),
                // Letters in one word, as `-hR`.
                (None, None) if !option.starts_with("--") => {
                    let each = option.chars().skip(1).map(|letter| known(usage, &format!("-{letter}")));
                    let flag = |known: Option<(&'static str, bool)>| known.filter(|(_, value)| !value);
                    let all: Option<Vec<_>> = each.map(|known| Some((flag(known)?.0, String::new()))).collect();
                    args.options.extend(all.filter(|all| !all.is_empty()).ok_or_else(unknown)?);
                }
                _ => return Err(unknown()),
            }
        }
        match args.operands.len() {
            given if (least..=most).contains(&given) => Ok(args),
            given => Err(CommandError::Operands { name, given, usage }),
        }
    }

    /// Whether an option was given.
    pub fn has(&self, option: &str) -> bool {
        self.options.iter().any(|(given, _)| *given == option)
    }

    /// The values of an option, in order.
    pub fn values<'a>(&'a self, option: &'a str) -> impl Iterator<Item = &'a str> {
        self.options.iter().filter(move |(given, _)| *given == option).map(|(_, value)| value.as_str())
    }
}

/// An option as the usage names it, and whether it takes a value.
fn known(usage: &'static str, option: &str) -> Option<(&'static str, bool)> {
    let groups = usage.split('[').skip(1).filter_map(|group| group.split(']').next());
    let options = groups.map(|group| group.split_once(' ').map_or((group, false), |(option, _)| (option, true)));
    options.into_iter().find(|(known, _)| *known == option)
}

/// How many operands there may be.
fn operands(usage: &str) -> (usize, usize) {
    let count = |text: &str| text.matches('<').count();
    let least = count(usage.rsplit(']').next().unwrap_or_default());
    let optional = usage.rfind("[<").map_or(0, |at| count(&usage[at..]));
    (least, if usage.ends_with("...") { usize::MAX } else { least + optional })
}

/// A path without the slash at its end; a location outside of the cache stays as it is.
fn clean(word: &str) -> Result<String, CommandError> {
    if word.contains("://") {
        return Ok(word.to_owned());
    }
    let path = match word.trim_end_matches('/') {
        "" if !word.is_empty() => "/",
        path => path,
    };
    match FsPath::parse(path) {
        Ok(path) => Ok(path.as_str().to_owned()),
        Err(error) => Err(CommandError::Path(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(usage: &'static str, line: &str) -> Result<Args, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Args::parse("x", usage, &words).map_err(|error| error.to_string())
    }

    #[test]
    fn options_and_operands_are_those_of_the_usage() {
        let args = parse("[-h] [-R] [--option <key=val>] <path> ...", "-hR /a/ --option a=b /b --option=c=d").unwrap();
        assert!(args.has("-h") && args.has("-R") && !args.has("-d"));
        assert_eq!(args.values("--option").collect::<Vec<_>>(), ["a=b", "c=d"]);
        assert_eq!(args.operands, ["/a", "/b"]);
        assert_eq!(parse("[<path> <ufsURI>]", "/ oss://b/ d/").unwrap_err(), "path \"d\" is not absolute");
        assert_eq!(parse("[<path> <ufsURI>]", "// oss://b/").unwrap().operands, ["/", "oss://b/"]);
    }

    #[test]
    fn the_rest_is_refused() {
        for (usage, line, error) in [
            ("[-h] <path>", "", "Command x does not take 0 arguments; usage: x [-h] <path>"),
            ("[-h] <path>", "/a /b", "Command x does not take 2 arguments; usage: x [-h] <path>"),
            ("[-h] <path>", "-x /a", "Unrecognized option: -x"),
            ("[-h] <path>", "-hx /a", "Unrecognized option: -hx"),
            ("[-h] <path>", "-h=1 /a", "Unrecognized option: -h=1"),
            ("[-h] <path>", "- /a", "Unrecognized option: -"),
            ("[-f <format>] <path>", "/a -f", "Unrecognized option: -f"),
            ("", "summary", "Unrecognized option: summary"),
            ("<path>", "/a//b", "path \"/a//b\" has the invalid part \"\""),
        ] {
            assert_eq!(parse(usage, line).unwrap_err(), error, "{usage}: {line}");
        }
    }
}
