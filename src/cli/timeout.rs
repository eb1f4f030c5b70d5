//! The value of `--timeout`: a time such as `20m`, or a number of seconds.

use std::str::FromStr;
use std::time::Duration;

use crate::harness::value::Span;

#[derive(Debug, Clone, Copy)]
pub struct Timeout(pub Duration);

impl FromStr for Timeout {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(seconds) => Ok(Self(Duration::from_secs(seconds))),
            Err(_) => text.parse::<Span>().map(|span| Self(span.0)).map_err(|error| error.to_string()),
        }
    }
}
