//! Rules for names and labels: apimachinery's `util/validation`.

use crate::kube::store::failure::{FieldError, invalid_value};

pub(super) const SUBDOMAIN: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', \
    and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is \
    '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
pub(super) const LABEL: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start \
    and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is \
    '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";

pub(super) fn is_label(text: &str) -> bool {
    let legal = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    !text.is_empty()
        && text.len() <= 63
        && text.bytes().all(|b| legal(b) || b == b'-')
        && text.bytes().next().is_some_and(legal)
        && text.bytes().last().is_some_and(legal)
}

pub(super) fn is_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(|part| is_label(part) || (part.len() > 63 && is_label(&part[..63])))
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
