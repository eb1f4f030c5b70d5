//! Times as compose files and the shell take them, and the date of a scenario.

use std::time::Duration;

use chrono::{DateTime, Datelike, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};
use stormglass_lab::harness::value::Span;

const LONGEST: Duration = Duration::from_secs(366 * 24 * 3600);

/// A clock may step by 50 years in either direction, and must stay within the range of Unix time in nanoseconds.
const YEARS: std::ops::RangeInclusive<i32> = 2021..=2200;

/// A time of the wall clock, in whole seconds.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Date(DateTime<Utc>);

impl Date {
    /// A certificate that was made just now is valid at that time, even by a clock that is a little ahead.
    pub fn next_hour_but_one() -> Self {
        const HOUR: u64 = 3600;

        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        Self(DateTime::from_timestamp((now + HOUR).next_multiple_of(HOUR) as i64, 0).unwrap_or_default())
    }

    pub const fn since_unix_epoch(self) -> Duration {
        Duration::from_secs(self.0.timestamp().unsigned_abs())
    }
}

impl TryFrom<String> for Date {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parsed = DateTime::parse_from_rfc3339(&text).or_else(|_| format!("{text}T00:00:00Z").parse());
        let date = parsed.ok().filter(|date| YEARS.contains(&date.year()));

        let why = "expected a date from 2021 to 2200, such as 2030-01-31 or 2030-01-31T09:00:00Z";
        date.map(|date| Self(date.to_utc())).ok_or_else(|| why.into())
    }
}

impl From<Date> for String {
    fn from(date: Date) -> Self {
        date.0.to_rfc3339_opts(SecondsFormat::Secs, true)
    }
}

/// A time such as `41.2s`, `1m30s` or `0`.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    let time = if text == "0" { Some(Duration::ZERO) } else { as_span(text).parse::<Span>().ok().map(Span::get) };
    time.filter(|time| *time <= LONGEST)
        .ok_or_else(|| "expected a time of at most a year with its unit, such as 41.2s or 1m30s".into())
}

/// Go also writes `µs`, `.5s` and `5.s`.
fn as_span(text: &str) -> String {
    let mut spelled = String::new();
    for letter in text.chars() {
        let lacks_digit_before = letter == '.' && !spelled.ends_with(|last: char| last.is_ascii_digit());
        let lacks_digit_after = spelled.ends_with('.') && !letter.is_ascii_digit();
        if lacks_digit_before || lacks_digit_after {
            spelled.push('0');
        }
        spelled.push(if letter == 'µ' { 'u' } else { letter });
    }
    spelled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_units_and_may_have_fractions() {
        for (text, micros) in [("41.2s", 41_200_000), ("1m0.5s", 60_500_000), ("1.5ms", 1500), (".5ms", 500), ("0", 0)]
        {
            assert_eq!(parse_time(text), Ok(Duration::from_micros(micros)));
        }
        for text in ["", "5", "s", "-1s", "1.2.3s", "1x", "99999999999999999999h"] {
            assert!(parse_time(text).is_err(), "{text}");
        }
    }
}
