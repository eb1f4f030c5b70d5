//! Tells a plain setting from a value that may be a secret. In doubt, a value may be a secret.

use std::net::IpAddr;

use stormglass_lab::__private::may_name_credential;

/// The values of switches such as `ALLOW_EMPTY_PASSWORD`, and log levels.
const SWITCHES: &str =
    "true false yes no on off 0 1 trace debug info warn warning error fatal none null enabled disabled";
/// A name that ends with one of these words is that of a setting about a credential, as in `AUTH_METHOD`.
const CHOICES: &str = "algorithm class enabled encoding encryption format mechanism method methods mode plugin policy prefix provider serializer deserializer type";
/// The same, if its value is an amount, a path or an address.
const PLACES_AND_AMOUNTS: &str =
    "count dir directory file host interval length lifetime path port size timeout tokens ttl url version";
/// A name with one of these parts is that of an address.
const ADDRESSES: &str = "host addr server endpoint broker node peer member url uri listen bind domain upstream backend";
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

    let is_about_credential = is_among(CHOICES, last_word) && is_choice(value)
        || is_among(PLACES_AND_AMOUNTS, last_word) && is_plain(name, value);
    may_name_credential(name) && !is_about_credential
}

/// Whether the value is a port, a size, a time, a path or an address without a login.
pub fn is_plain(name: &str, value: &str) -> bool {
    let unit = value.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let digits = value.len() - unit.len();
    let is_amount = (1..=5).contains(&digits) && (unit.is_empty() || is_among(UNITS, unit));

    let name = name.to_lowercase();
    let names_address = ADDRESSES.split(' ').any(|part| name.contains(part));

    is_amount || is_path(value) || value.split(',').all(|address| is_address(address, names_address))
}

/// A generated token has capitals, or many digits, or is long.
pub fn is_word(text: &str) -> bool {
    let is_part = |part: &str| {
        let letters = part.trim_end_matches(|letter: char| letter.is_ascii_digit());
        part.len() <= 16 && part.len() - letters.len() <= 3 && letters.bytes().all(|byte| byte.is_ascii_lowercase())
    };
    text.split(['.', '-', '_']).all(is_part)
}

/// A word such as `SCRAM-SHA-256`, or the name of a Java class.
fn is_choice(value: &str) -> bool {
    let package = value.rsplit_once('.').filter(|(_, class)| class.chars().all(|letter| letter.is_ascii_alphabetic()));
    is_word(&package.map_or(value, |(package, _)| package).to_lowercase())
}

pub fn is_path(value: &str) -> bool {
    value.starts_with('/') && value.split('/').all(is_word)
}

/// Without a scheme, `admin:12345` may be a login, so the name of the value must announce an address.
pub fn is_address(value: &str, is_announced: bool) -> bool {
    let (scheme, rest) = value.split_once("://").unwrap_or(("", value));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let with_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let host = with_port.map_or(authority, |(host, _)| host);

    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok();
    let is_host = is_local || (is_announced || !scheme.is_empty()) && is_word(host);
    // At an outside host, such as that of a webhook, the path may be the secret.
    is_host && (path.len() <= 1 || (is_local || !host.contains('.')) && is_path(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cannot_be_a_token_is_plain() {
        for value in ["5432", "512M", "30s", "/var/lib/pg-15/data", "http://api/v1", "https://example.org/", "0.0.0.0"]
        {
            assert!(is_plain("A", value), "{value}");
        }
        for value in [
            "hunter2",
            "48151623",
            "/hooks/T0aB9",
            "redis://:pw@db",
            "http://api/?key=a",
            "https://a.org/topic",
            "admin:12345",
        ] {
            assert!(!is_plain("A", value), "{value}");
        }
        assert!(is_plain("DB_HOST", "db.internal") && is_plain("BROKERS", "one:9092,two:9092"));
    }

    #[test]
    fn a_setting_about_a_credential_is_none() {
        for (name, value) in
            [("DB_PASSWORD_FILE", "/run/secrets/db"), ("AUTH_METHOD", "scram-sha-256"), ("tokenTtl", "300")]
        {
            assert!(!is_credential(name, value), "{name}");
        }
        for (name, value) in [("PASSWORD", "5432"), ("DB_PASSWORD", "/data"), ("KEY_FILE", "letters")] {
            assert!(is_credential(name, value), "{name}");
        }
    }
}
