//! Rules for names and labels: apimachinery's `util/validation`.

use crate::store::failure::{FieldError, invalid_value};

pub(super) const SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', \
    and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is \
    '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
pub(super) const LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start \
    and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is \
    '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

/// Which texts fit, and the words for one that does not.
pub(super) struct Format(pub fn(&str) -> bool, pub &'static str);

pub(super) const DNS_LABEL: Format = Format(is_label, LABEL);
pub(super) const DNS_NAME: Format = Format(is_subdomain, SUBDOMAIN);
pub(super) const QUALIFIED: Format = Format(
    is_qualified,
    "a qualified name must consist of at most 63 alphanumeric characters, '-', '_' or '.', with an optional DNS subdomain prefix and '/'",
);
pub(super) const LABEL_VALUE: Format = Format(
    |text| label("", "a", text).is_none(),
    "a valid label must be an empty string or consist of at most 63 alphanumeric characters, '-', '_' or '.'",
);
pub(super) const CONFIG_KEY: Format = Format(
    |text| {
        let legal = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        legal && (1..=253).contains(&text.len()) && text != "." && !text.starts_with("..")
    },
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.', and must not start with '..'",
);
pub(super) const PORT_NAME: Format = Format(
    |text| is_label(text) && text.len() <= 15 && !text.contains("--") && text.contains(char::is_alphabetic),
    "must contain at most 15 alpha-numeric characters (a-z, 0-9) and single hyphens (-), and at least one letter",
);
pub(super) const NO_BACKSTEP: Format = Format(has_no_backstep, "must not contain '..'");
pub(super) const RELATIVE: Format = Format(
    |path| !path.starts_with('/') && has_no_backstep(path),
    "must be a relative path, and must not contain '..'",
);

fn has_no_backstep(path: &str) -> bool {
    path.split('/').all(|name| name != "..")
}

pub(super) fn is_qualified(text: &str) -> bool {
    label("", text, "").is_none()
}

pub(super) fn is_label(text: &str) -> bool {
    text.len() <= 63 && is_dns_part(text)
}

fn is_dns_part(text: &str) -> bool {
    let legal = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    text.bytes().all(|b| legal(b) || b == b'-')
        && text.bytes().next().is_some_and(legal)
        && text.bytes().last().is_some_and(legal)
}

pub(super) fn is_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_part)
}

/// The name part of a label's key, or its value.
fn is_word(text: &str) -> bool {
    let ends = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(ends) && text.ends_with(ends) && text.chars().all(|c| ends(c) || "-_.".contains(c))
}

/// What is wrong with a label.
pub(super) fn label(field: &str, key: &str, value: &str) -> Option<FieldError> {
    const WORD: &str =
        "alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character";
    const VALUE_EXAMPLES: &str = "(e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is \
        '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')";
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    let (shown, why) = match () {
        () if prefix.is_some_and(|prefix| !is_subdomain(prefix)) => (key, format!("prefix part {SUBDOMAIN}")),
        () if name.len() > 63 => (key, "name part must be no more than 63 characters".into()),
        () if !is_word(name) => (key, format!("name part must consist of {WORD}")),
        () if value.len() > 63 => (value, "must be no more than 63 characters".into()),
        () if !value.is_empty() && !is_word(value) => {
            (value, format!("a valid label must be an empty string or consist of {WORD} {VALUE_EXAMPLES}"))
        }
        () => return None,
    };
    Some(invalid_value(field, shown, &why))
}
