//! Tells a plain setting from a value that may be a secret. In doubt, a value may be a secret.

use std::net::IpAddr;

use stormglass_lab::__private::may_name_credential;

/// The values of switches such as `ALLOW_EMPTY_PASSWORD`, and log levels.
const SWITCHES: &str =
    "true false yes no on off 0 1 trace debug info warn warning error fatal none null enabled disabled";
/// A name that ends with one of these words is that of a setting about a credential, as in `AUTH_METHOD`.
const SETTINGS: &str = "algorithm class count dir directory enabled encoding encryption format interval length lifetime \
    mechanism method methods mode path file plugin policy port provider required size timeout ttl type version";
/// A number with one of these after it is a size or a time.
const UNITS: &str = "k kb ki kib m mb mi mib g gb gi gib ms s h d %";

fn is_among(list: &str, word: &str) -> bool {
    list.split(' ').any(|own| own.eq_ignore_ascii_case(word))
}

pub fn is_switch(value: &str) -> bool {
    is_among(SWITCHES, value)
}

/// Whether the value under this name is a credential, as far as the two tell.
pub fn is_credential(name: &str, value: &str) -> bool {
    let last_word = name.rsplit(|letter: char| !letter.is_ascii_alphabetic()).next().unwrap_or_default();
    let last_word = match last_word.rfind(|letter: char| letter.is_ascii_uppercase()) {
        Some(start) if last_word.ends_with(|letter: char| letter.is_ascii_lowercase()) => &last_word[start..],
        _ => last_word,
    };

    let is_about_credential = is_among(SETTINGS, last_word) && (is_plain(value) || is_word(&value.to_lowercase()));
    may_name_credential(name) && !is_about_credential
}

/// Whether the value is a port, a size, a time, a path or an address without a login.
pub fn is_plain(value: &str) -> bool {
    let unit = value.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = value.len() - unit.len();
    let is_amount = (1..=5).contains(&digits) && (unit.is_empty() || is_among(UNITS, unit));

    is_amount || is_path(value) || value.split(',').all(is_address)
}

/// A generated token has capitals, or many digits, or is long.
fn is_word(text: &str) -> bool {
    let is_part = |part: &str| {
        let letters = part.trim_end_matches(|letter: char| letter.is_ascii_digit());
        part.len() <= 16 && part.len() - letters.len() <= 3 && letters.bytes().all(|byte| byte.is_ascii_lowercase())
    };
    text.split(['.', '-', '_']).all(is_part)
}

pub fn is_path(value: &str) -> bool {
    value.starts_with('/') && value.split('/').all(is_word)
}

/// A bare word may be anything, so a host needs a scheme or a port.
pub fn is_address(value: &str) -> bool {
    let (scheme, rest) = value.split_once("://").unwrap_or(("", value));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let with_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let host = with_port.map_or(authority, |(host, _)| host);

    let is_known = host == "localhost" || host.parse::<IpAddr>().is_ok();
    let is_marked = !scheme.is_empty() || with_port.is_some();
    (is_known || is_marked && is_word(host)) && (path.is_empty() || is_path(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cannot_be_a_token_is_plain() {
        for value in
            ["5432", "512M", "30s", "/var/lib/pg-15/data", "db:5432", "http://api.local/v1", "0.0.0.0", "a:1,b:2"]
        {
            assert!(is_plain(value), "{value}");
        }
        for value in
            ["hunter2", "48151623", "/hooks/T0aB9", "/a94a8fe5cc", "redis://:pw@db", "http://api/?key=a", "pw:123456"]
        {
            assert!(!is_plain(value), "{value}");
        }
    }

    #[test]
    fn a_setting_about_a_credential_is_none() {
        for (name, value) in
            [("DB_PASSWORD_FILE", "/run/secrets/db"), ("AUTH_METHOD", "scram-sha-256"), ("tokenTtl", "300")]
        {
            assert!(!is_credential(name, value), "{name}");
        }
        for (name, value) in [("PASSWORD", "5432"), ("DB_PASSWORD", "/data"), ("KEY_FILE", "MIIEvQ+IBADANBg9k")] {
            assert!(is_credential(name, value), "{name}");
        }
    }
}
