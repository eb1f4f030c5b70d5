//! The values of a deployment that a run masks, in the spellings that programs print.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};
use serde::{Deserialize, Serialize};
use stormglass_lab::__private::{keep_secret, masked};

use super::plain_values::{is_credential, is_plain, is_switch};
use super::{command_passwords, configuration_passwords};

/// A shorter value, such as `1` or `on`, is masked only under the name of a credential.
const SHORTEST: usize = 4;
/// A shorter piece of base64 would be masked only as a whole word, which it never is.
const SHORTEST_BASE64: usize = 6;

/// The name of each value. A value without a name is public.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets(BTreeMap<String, String>);

fn percent_encoded(value: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    value.bytes().map(|byte| if is_plain(byte) { char::from(byte).into() } else { format!("%{byte:02X}") }).collect()
}

/// What a value becomes within a longer text in base64, as in HTTP's basic login. That depends on its offset modulo 3.
fn base64_within_text(value: &str) -> impl Iterator<Item = String> {
    (0..3).map(move |offset: usize| {
        let encoded = BASE64_STANDARD_NO_PAD.encode(" ".repeat(offset) + value);
        let start = (8 * offset).div_ceil(6);
        encoded.get(start..8 * (offset + value.len()) / 6).unwrap_or_default().into()
    })
}

/// The passwords in `user:password@host`.
pub fn passwords_in_addresses(text: &str) -> impl Iterator<Item = &str> {
    text.split("://")
        .flat_map(|part| part.split([' ', ',', '\n']))
        .filter_map(|address| Some(address.rsplit_once('@')?.0.split_once(':')?.1))
}

/// The passwords in addresses, and in settings such as `password: x` or `--requirepass x`.
fn credentials_within(text: &str) -> Vec<&str> {
    let mut found = Vec::from_iter(passwords_in_addresses(text));

    for line in text.lines() {
        let words =
            Vec::from_iter(line.split([' ', '\t', '=', ':', '"', '\'', ';', ',', '&']).filter(|word| !word.is_empty()));
        found.extend(
            words
                .windows(2)
                .filter(|pair| is_credential(pair[0], pair[1]) && pair[1].len() >= SHORTEST)
                .map(|pair| pair[1]),
        );
    }
    found
}

impl Secrets {
    /// A variable from a file or from the environment. Such a file mixes secrets with plain settings.
    pub fn add_variable(&mut self, name: &str, value: &str) {
        if is_credential(name, value) || !is_plain(name, value) {
            self.add(name, value);
        }
    }

    /// A value from a source of secrets.
    pub fn add(&mut self, name: &str, value: &str) {
        if value.len() >= SHORTEST || is_credential(name, value) {
            self.add_spellings(name, value);
        }

        // Output is masked line by line.
        let lines = value.lines().map(str::trim).filter(|line| line.len() >= SHORTEST);
        for part in lines.chain(credentials_within(value)) {
            self.add_spellings(name, part);
        }
    }

    /// A value that stands in the deployment's own file. It is a secret only if it looks like one.
    pub fn add_if_credential(&mut self, name: &str, value: &str) {
        if is_credential(name, value) {
            self.add(name, value);
        }
        for part in credentials_within(value) {
            self.add_spellings(name, part);
        }
    }

    /// The credentials that stand in the words of a command.
    pub fn add_command(&mut self, command: &[String]) {
        for password in command_passwords::find(command) {
            self.add_spellings("PASSWORD", &password);
        }
    }

    /// The passwords in a configuration file or a script.
    pub fn add_configuration(&mut self, file_name: &str, text: &str) {
        for password in configuration_passwords::find(file_name, text) {
            if password.len() >= SHORTEST {
                self.add_spellings("PASSWORD", &password);
            }
        }
    }

    fn add_spellings(&mut self, name: &str, value: &str) {
        if value.trim().is_empty() || is_switch(value) {
            return;
        }

        let quoted = serde_json::json!(value).to_string();
        let escaped = &quoted[1..quoted.len() - 1];
        for spelling in
            [value.trim().into(), escaped.into(), percent_encoded(value), BASE64_STANDARD_NO_PAD.encode(value)]
        {
            self.0.entry(spelling).or_insert_with(|| name.into());
        }

        for part in base64_within_text(value).filter(|part| part.len() >= SHORTEST_BASE64) {
            self.0.entry(part).or_insert_with(|| name.into());
        }
    }

    /// A report names its hosts. A mask in such a name would tell the value, not hide it.
    pub fn spare_name(&mut self, host: &str) {
        self.0.insert(host.into(), String::new());
    }

    /// Masks the error of a load, outside of any run. The file and the line at its start stay.
    pub fn mask_error(&self, error: &str) -> String {
        let (place, why) = error.split_at(error.find(": ").unwrap_or(0));
        keep_secret(self.all());
        format!("{place}{}", masked(why))
    }

    /// Each value, with its name.
    pub fn all(&self) -> impl Iterator<Item = (String, String)> {
        self.0.clone().into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_and_spellings_of_a_value_are_secret_too() {
        let mut secrets = Secrets::default();
        secrets.add("A", "a\"b c");
        secrets.add("CONFIG", "user: admin\npassword: hunter2\n");
        secrets.add("REPLICAS", "3");
        secrets.add_if_credential("DSN", "root:p@ss@tcp(db:3306)/x");
        secrets.add_if_credential("URL", "postgres://app:s3cret@db/shop");
        secrets.add_if_credential("SERVICE_JWT", "eyJhbGci");
        secrets.add_if_credential("ALLOW_EMPTY_PASSWORD", "yes");

        for value in
            ["a\"b c", "a\\\"b c", "a%22b%20c", "YSJiIGM", "user: admin", "hunter2", "s3cret", "p@ss", "eyJhbGci"]
        {
            assert!(secrets.0.contains_key(value), "{value}");
        }
        for user in ["a", "ab", "abc"] {
            let login = BASE64_STANDARD_NO_PAD.encode(format!("{user}:hunter2"));
            assert!(secrets.0.keys().any(|spelling| spelling.len() > 6 && login.contains(spelling)), "{user}");
        }
        for value in ["3", "yes", "postgres://app:s3cret@db/shop"] {
            assert!(!secrets.0.contains_key(value), "{value}");
        }
    }
}
