//! Writes values as Python. The text of a user never becomes code, and a secret is never written.

use std::fmt::Write;
use std::time::Duration;

use stormglass_lab::__private::masked;

/// A string literal that shows each invisible character as an escape.
pub fn text(text: &str) -> String {
    let mut literal = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => literal.extend(['\\', character]),
            '\n' => literal += "\\n",
            ' '..='~' => literal.push(character),
            _ if character.is_alphanumeric() => literal.push(character),
            _ => _ = write!(literal, "\\U{:08x}", u32::from(character)),
        }
    }
    literal + "\""
}

pub fn optional(value: Option<&str>) -> String {
    value.map_or_else(|| "None".into(), text)
}

pub fn list(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(", "))
}

pub fn texts(items: impl IntoIterator<Item: AsRef<str>>) -> String {
    list(items.into_iter().map(|item| text(item.as_ref())))
}

/// Each value is Python already.
pub fn dictionary<Key: AsRef<str>>(entries: impl IntoIterator<Item = (Key, String)>) -> String {
    let entries = entries.into_iter().map(|(key, value)| format!("{}: {value}", text(key.as_ref())));
    format!("{{{}}}", Vec::from_iter(entries).join(", "))
}

pub fn seconds(time: Duration) -> String {
    (time.as_millis() as f64 / 1000.0).to_string()
}

/// The texts of a scenario that contain a secret. A script takes each of them from its environment.
#[derive(Default)]
pub struct Withheld(Vec<String>);

impl Withheld {
    /// Python for a text that may contain a secret.
    pub fn text(&mut self, plain: &str) -> String {
        if masked(plain) == plain {
            return text(plain);
        }

        let index = self.0.iter().position(|known| known == plain).unwrap_or(self.0.len());
        if index == self.0.len() {
            self.0.push(plain.into());
        }
        format!("secret_{}", index + 1)
    }

    /// Each variable, with the masked form of its text.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        (1..).zip(&self.0).map(|(number, plain)| (format!("SECRET_{number}"), masked(plain).into_owned()))
    }
}
