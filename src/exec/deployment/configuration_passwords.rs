//! The passwords in the configuration files and the scripts that a deployment mounts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use stormglass_lab::__private::may_name_credential;

use super::command_passwords;
use super::plain_values::{is_address, is_path, is_word};
use super::secrets::passwords_in_addresses;
use crate::scenario::read_text;

/// Of one mount, so many files are read, those nearest to its root first.
const MOST_FILES: usize = 2000;
const LARGEST_FILE: u64 = 1 << 20;
/// In a file with one of these extensions, a value without quotes is an expression.
const SOURCE_CODE: &str = "c cc cpp cs ex exs go h java js jsx kt lua mjs php pl py rb rs scala ts tsx";
const QUOTES: [char; 2] = ['"', '\''];

/// The text files of a mount, each with its name.
pub fn texts_below(root: &Path) -> Vec<(String, String)> {
    let mut paths: Vec<PathBuf> = vec![root.into()];
    let mut texts = Vec::new();

    for index in 0..MOST_FILES {
        let Some(path) = paths.get(index).cloned() else { break };
        if let Ok(entries) = std::fs::read_dir(&path) {
            let inner = BTreeSet::from_iter(entries.flatten().map(|entry| entry.path()));
            paths.extend(inner.into_iter().filter(|inner| !inner.is_symlink() && !inner.ends_with(".git")));
        } else if path.metadata().is_ok_and(|status| status.is_file() && status.len() <= LARGEST_FILE) {
            // A comment may have any encoding.
            let lossy = || std::fs::read(&path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
            let text = read_text(&path).or_else(|_| lossy()).ok().filter(|text| !text.contains('\0'));
            texts.extend(text.map(|text| (path.to_string_lossy().into_owned(), text)));
        }
    }
    texts
}

pub fn find(file_name: &str, text: &str) -> Vec<String> {
    let extension = file_name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let is_code = SOURCE_CODE.split(' ').any(|own| own == extension);

    // A login module of Java has its users as `user_NAME="password"`.
    let is_jaas = text.contains("LoginModule");

    let mut found = private_key_lines(text);
    for line in text.split(['\n', '\r']).map(str::trim) {
        found.extend(passwords_in_addresses(line).map(String::from));
        found.extend(assigned(line, is_code));

        let words = Vec::from_iter(line.split_whitespace().map(String::from));
        if is_jaas {
            let users = words.iter().filter(|word| word.starts_with("user_"));
            found.extend(users.filter_map(|word| word.split('"').nth(1)).map(String::from));
        }
        if words.first().is_some_and(|first| first == "user") {
            // Redis writes the passwords of a user as `>password`.
            found.extend(words.iter().filter_map(|word| word.strip_prefix('>')).map(String::from));
        }
        if !is_code && !line.starts_with('#') && line.contains(" -") {
            found.extend(command_passwords::find(&[line.into()]).into_iter().filter(|value| !is_path(value)));
        }
    }

    found.retain(|value| !is_placeholder(value));
    found
}

/// A shell or a template engine puts the real value in its place.
fn is_placeholder(value: &str) -> bool {
    let is_variable = |name: &str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    ["${", "$(", "{{", "%("].iter().any(|start| value.starts_with(start))
        || value.strip_prefix('$').is_some_and(is_variable)
}

fn private_key_lines(text: &str) -> Vec<String> {
    let keys = text.split("PRIVATE KEY-----").skip(1).step_by(2);
    keys.flat_map(|key| key.lines().map(str::trim).filter(|line| !line.starts_with('-'))).map(String::from).collect()
}

/// Whether a setting is a credential. A name such as `sort_key` or `auth` says little, so its value must look generated.
fn is_secret_setting(name: &str, value: &str) -> bool {
    const CLEAR_ENDS: &str = "password passwd passphrase pwd pw secret token credentials masterauth primaryauth apikey secretkey \
        accesskey privatekey masterkey encryptionkey licensekey";

    let joined = name.to_lowercase().replace(['_', '-', '.'], "");
    let is_location = is_path(value) || value.contains(':') && is_address(value, true);

    if joined.starts_with("existing") || !may_name_credential(name) {
        false
    } else if joined.ends_with("pass") {
        // nginx has `proxy_pass` and its like.
        !(name.ends_with("_pass") && is_location)
    } else if joined.ends_with("key") && joined != "key" || joined.ends_with("auth") {
        CLEAR_ENDS.split(' ').any(|end| joined.ends_with(end)) && !is_location || !is_word(&value.replace('/', "."))
    } else {
        CLEAR_ENDS.split(' ').any(|end| joined.ends_with(end))
    }
}

/// The values that follow the name of a credential in a line.
fn assigned(line: &str, is_code: bool) -> Vec<String> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    let mut found = Vec::new();
    let mut rest = line;

    while let Some(start) = rest.find(is_in_name) {
        let is_first = rest.len() == line.len() && start == 0;
        let end = rest[start..].find(|letter| !is_in_name(letter)).map_or(rest.len(), |len| start + len);
        let name = &rest[start..end];
        let is_quoted_name = rest[..start].ends_with(QUOTES);
        rest = &rest[end..];

        // SQL has `IDENTIFIED BY 'password'`.
        let is_sql = name.eq_ignore_ascii_case("by") && line.to_lowercase().contains("identified");
        if !is_sql && !may_name_credential(name) {
            continue;
        }

        let after = if is_quoted_name { rest.trim_start_matches(QUOTES) } else { rest };
        let written = after.trim_start_matches([' ', '\t', '=', ':', '>', ',', ']']);
        let separator = &after[..after.len() - written.len()];

        let value = match written.strip_prefix("value=").unwrap_or(written).split_at_checked(1) {
            Some((quote @ ("\"" | "'"), inner)) => inner.split(quote).next(),
            _ if is_code || is_sql || separator.is_empty() => None,
            _ if separator == ">" => written.split('<').next(),
            // The value of a whole line may have spaces.
            _ if is_first && separator.contains(['=', ':']) => written.split(" #").next().map(str::trim_end),
            // Within a sentence, the next word is no value.
            _ if separator.contains(['=', ':']) || is_first && !written.contains(' ') => written.split(' ').next(),
            _ if is_first && written.contains(" #") => written.split(' ').next(),
            _ => None,
        };
        let value = value.map(|value| value.trim_end_matches([';', ',', '}']));
        found.extend(value.filter(|value| is_sql || is_secret_setting(name, value)).map(String::from));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_found_in_the_usual_formats() {
        for (name, text) in [
            ("redis.conf", "port 6379\r\nrequirepass made-up\r\n"),
            ("users.acl", "user app on >made-up ~* +@all"),
            ("my.cnf", "[client]\npassword = made-up # of root"),
            ("a.yaml", "db:\n  - {user: app, adminPassword: made-up}"),
            ("a.json", r#"{"user":"app","api_key":"made-up"}"#),
            ("a.xml", "<user><password>made-up</password></user>"),
            ("b.xml", r#"<property name="db.password" value="made-up"/>"#),
            ("init.sql", "CREATE USER app IDENTIFIED BY 'made-up';"),
            ("init.sql", "CREATE ROLE app WITH LOGIN PASSWORD 'made-up';"),
            ("wp-config.php", "define('DB_PASSWORD', 'made-up');"),
            ("jaas.conf", "Server { DigestLoginModule required\n  user_admin=\"made-up\"; };"),
            ("ping.sh", "redis-cli -a made-up ping"),
            ("a.properties", "url=postgres://app:made-up@db/shop"),
            ("tls.pem", "-----BEGIN PRIVATE KEY-----\nmade-up\n-----END PRIVATE KEY-----\nmore"),
        ] {
            let mut found = find(name, text);
            found.retain(|value| !value.is_empty());
            assert_eq!(found, ["made-up"], "{text}");
        }
    }

    #[test]
    fn a_password_may_have_any_characters() {
        for password in ["%Zq81", "{Zq81", "/slash", "$2b$10$abc"] {
            assert_eq!(find("redis.conf", &format!("requirepass {password}")), [password]);
        }
        assert_eq!(find("my.cnf", "password = correct horse"), ["correct horse"]);
    }

    #[test]
    fn settings_comments_and_code_have_none() {
        for (name, text) in [
            ("nginx.conf", "proxy_pass http://backend;\nfastcgi_pass app:9000;\nssl_certificate_key /etc/tls.key;"),
            ("my.cnf", "key_buffer_size = 16M\n# The password should be long.\npassword_encryption = md5"),
            ("a.yaml", "key: zone\npassword: ${PASSWORD}\nimage: valkey"),
            (
                "b.yaml",
                "sort_key: timestamp\nauth: basic\nexistingSecret: postgres\ntopologyKey: kubernetes.io/hostname",
            ),
            ("app.py", "self.password = password\ntoken = request.token"),
        ] {
            assert_eq!(find(name, text), [""; 0], "{text}");
        }
    }
}
