//! Rules as tables: what each field of an object must be. `pod_fields` and `kind_fields` have the tables.

use serde_json::Value;

use super::text::{self, Format, LABEL_VALUE, QUALIFIED};
use super::{items, one_of, wrong};
use crate::store::failure::{FieldError, invalid_value, required};

/// What a field must be. Only [`Rule::Required`] minds its absence.
pub(super) enum Rule {
    /// An object, or each item of a list, follows these.
    In(&'static Rules),
    /// It is there, and not empty.
    Required,
    /// A text that is not empty, or each text of a list.
    Text(Format),
    /// A text that no message quotes, because the usual mistake is to write a name with its secret value.
    Unquoted(Format),
    /// The keys of a map.
    Keys(Format),
    /// A map of labels.
    Labels,
    OneOf(&'static [&'static str]),
    Range(i64, i64),
    /// No two items of a list agree in all of these fields, unless they lack the first. With none, no two are equal.
    Unique(&'static [&'static str]),
    /// An object has exactly one of these fields.
    OneField(&'static [&'static str]),
    /// The value satisfies this; the words for when it does not.
    Holds(fn(&Value) -> bool, &'static str),
}

/// Names, separated by spaces, each with a rule. The empty name is the object itself.
pub(super) type Rules = [(&'static str, Rule)];

pub(super) const NOT_NEGATIVE: Rule = Rule::Range(0, i64::MAX);
pub(super) const POSITIVE: Rule = Rule::Range(1, i64::MAX);

pub(super) const SELECTOR: &Rules = &[
    ("matchLabels", Rule::Labels),
    (
        "matchExpressions",
        Rule::In(&[
            ("key operator", Rule::Required),
            ("key", Rule::Text(QUALIFIED)),
            ("operator", Rule::OneOf(&["In", "NotIn", "Exists", "DoesNotExist"])),
            ("values", Rule::Text(LABEL_VALUE)),
            ("", Rule::Holds(has_its_values, VALUES)),
        ]),
    ),
];

pub(super) const VALUES: &str = "`In` and `NotIn` need values, `Gt` and `Lt` one, and the other operators take none";

pub(super) fn has_its_values(requirement: &Value) -> bool {
    let count = items(requirement.get("values")).len();
    match requirement["operator"].as_str() {
        Some("In" | "NotIn") => count > 0,
        Some("Gt" | "Lt") => count == 1,
        _ => count == 0,
    }
}

/// Whether Go would see another than the zero value.
pub(in crate::store) fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::String(text) => !text.is_empty(),
        Value::Array(all) => !all.is_empty(),
        _ => true,
    }
}

/// Adds an error for each field that has none yet, and breaks a rule. `path` is that of `object`.
pub(super) fn check(object: &Value, rules: &Rules, path: &str, errors: &mut Vec<FieldError>) {
    for (names, rule) in rules {
        for name in names.split(' ') {
            let value = if name.is_empty() { object } else { &object[name] };
            if value.is_null() && !matches!(rule, Rule::Required) {
                continue;
            }
            let dot = if path.is_empty() || name.is_empty() { "" } else { "." };
            let field = format!("{path}{dot}{name}");
            match (rule, value) {
                (Rule::In(rules), Value::Array(all)) => {
                    (0..).zip(all).for_each(|(index, item)| check(item, rules, &format!("{field}[{index}]"), errors));
                }
                (Rule::In(rules), _) => check(value, rules, &field, errors),
                _ if errors.iter().any(|error| error.field.starts_with(&field)) => {}
                _ => errors.extend(broken(rule, value, &field)),
            }
        }
    }
}

fn broken(rule: &Rule, value: &Value, field: &str) -> Option<FieldError> {
    let entries = || value.as_object().into_iter().flatten();
    let misfit = |Format(fits, why): &Format, text: &str| (!fits(text)).then(|| invalid_value(field, text, why));
    // No message quotes an object: it may hold a secret.
    let whole = |why: &str| FieldError {
        field: field.into(),
        reason: "FieldValueInvalid",
        message: format!("Invalid value: {why}"),
    };
    match rule {
        Rule::In(_) => None,
        Rule::Required => (!is_set(value)).then(|| required(field)),
        Rule::Text(format) => match value {
            Value::Array(all) => all.iter().find_map(|item| misfit(format, item.as_str()?)),
            _ => misfit(format, value.as_str().filter(|text| !text.is_empty())?),
        },
        Rule::Unquoted(Format(fits, why)) => (!fits(value.as_str()?)).then(|| whole(why)),
        Rule::Keys(format) => entries().find_map(|(key, _)| misfit(format, key)),
        Rule::Labels => entries().find_map(|(key, own)| text::label(field, key, own.as_str().unwrap_or_default())),
        Rule::OneOf(all) => one_of(field, Some(value), all),
        Rule::Range(least, most) => {
            let why = match *most {
                i64::MAX => format!("must be greater than or equal to {least}"),
                _ => format!("must be between {least} and {most}, inclusive"),
            };
            (!(least..=most).contains(&&value.as_i64()?)).then(|| wrong(field, value, &why))
        }
        Rule::Unique(names) => {
            let all = items(Some(value));
            let same = |a: &Value, b: &Value| match names {
                [] => a == b,
                [first, ..] => is_set(&a[first]) && names.iter().all(|name| a[name] == b[name]),
            };
            let index = (0..all.len()).find(|index| all[..*index].iter().any(|other| same(&all[*index], other)))?;
            let message = format!(
                "Duplicate value{}",
                names.first().map(|name| format!(": {}", all[index][name])).unwrap_or_default()
            );
            Some(FieldError { field: format!("{field}[{index}]"), reason: "FieldValueDuplicate", message })
        }
        Rule::OneField(names) => (entries().filter(|(name, _)| names.contains(&name.as_str())).count() != 1)
            .then(|| whole(&format!("must specify exactly one of: `{}`", names.join("`, `")))),
        Rule::Holds(holds, _) if holds(value) => None,
        Rule::Holds(_, why) if value.is_object() || value.is_array() => Some(whole(why)),
        Rule::Holds(_, why) => Some(wrong(field, value, why)),
    }
}
