//! The passwords in the configuration files and the scripts that a deployment mounts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use stormglass_lab::__private::may_name_credential;

use super::assigned_passwords::{self, is_secret_setting};
use super::plain_values::is_path;
use super::secrets::passwords_in_addresses;
use super::yaml::{self, Content, Node};
use super::{command_passwords, encodings, login_files};
use crate::scenario::read_text;

/// These hold the history and the installed packages of a checkout. Their examples would mask many plain words.
const FOLDERS_OF_TOOLS: [&str; 3] = [".git", "node_modules", "site-packages"];
const LARGEST_FILE: u64 = 1 << 20;
/// In a file with one of these extensions, a value without quotes is an expression.
const SOURCE_CODE: &str = "c cc cpp cs ex exs go h java js jsx kt lua mjs php pl py rb rs scala ts tsx";

/// The text files of a mount, each with its name.
pub fn texts_below(root: &Path) -> impl Iterator<Item = (String, String)> {
    let mut files = Vec::new();
    let mut left: Vec<PathBuf> = vec![root.into()];

    while let Some(path) = left.pop() {
        if let Ok(entries) = std::fs::read_dir(&path) {
            let inner = BTreeSet::from_iter(entries.flatten().map(|entry| entry.path()));
            left.extend(inner.into_iter().filter(|inner| !inner.is_symlink() && !is_of_tool(inner)));
        } else if path.metadata().is_ok_and(|status| status.is_file() && status.len() <= LARGEST_FILE) {
            files.push(path);
        }
    }
    files.into_iter().filter_map(|path| Some((path.to_string_lossy().into_owned(), text_at(&path)?)))
}

fn is_of_tool(path: &Path) -> bool {
    FOLDERS_OF_TOOLS.iter().any(|name| path.ends_with(name)) || path.join("CACHEDIR.TAG").exists()
}

/// None for a binary file.
fn text_at(path: &Path) -> Option<String> {
    // A comment may have any encoding.
    let lossy = || std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    read_text(path).or_else(|_| lossy()).ok().filter(|text| !text.contains('\0'))
}

pub fn find(file_name: &str, text: &str) -> Vec<String> {
    let extension = file_name.rsplit_once('.').map_or("", |(_, extension)| extension);
    let is_code = SOURCE_CODE.split(' ').any(|own| own == extension);

    let mut found = private_key_lines(text);
    found.extend(in_lines(text, is_code));
    found.extend(in_triple_quotes(text));

    if !is_code {
        found.extend(login_files::find(file_name, text));
        found.extend(in_continued_lines(text));
        found.extend(in_xml_properties(text));

        // JSON is YAML too. The parser stops early in most other files.
        let path = Path::new(file_name);
        for document in yaml::parse(text, path, path).unwrap_or_default() {
            add_from_tree(&document.root, &mut found);
        }
    }

    found.retain(|value| !value.is_empty() && !is_placeholder(value));
    found.sort();
    found.dedup();
    found
}

fn in_lines(text: &str, is_code: bool) -> Vec<String> {
    // A login module of Java has its users as `user_NAME="password"`.
    let is_jaas = text.contains("LoginModule");

    let mut found = Vec::new();
    for line in text.split(['\n', '\r']).map(str::trim) {
        found.extend(passwords_in_addresses(line).map(String::from));
        found.extend(assigned_passwords::find(line, is_code));
        found.extend(encodings::http_credentials(line));

        let words = Vec::from_iter(line.split_whitespace());
        if is_jaas {
            let users = words.iter().filter(|word| word.starts_with("user_"));
            found.extend(users.filter_map(|word| word.split('"').nth(1)).map(String::from));
        }
        match words[..] {
            // Redis writes the passwords of a user as `>password`.
            ["user", ..] => found.extend(words.iter().filter_map(|word| word.strip_prefix('>')).map(String::from)),
            ["sentinel", "auth-pass" | "sentinel-pass", .., password] => found.push(password.trim_matches('"').into()),
            _ => {}
        }
        if !is_code && !line.starts_with('#') && line.contains(" -") {
            found.extend(command_passwords::find(&[line.into()]).into_iter().filter(|value| !is_path(value)));
        }
    }
    found
}

/// The name in a text that ends with `name =` or `name:`.
fn name_before(text: &str) -> &str {
    let name = text.trim_end().trim_end_matches(['=', ':']).trim_end().trim_end_matches(['"', '\'']);
    name.rsplit(|letter: char| !assigned_passwords::is_in_name(letter)).next().unwrap_or_default()
}

/// TOML and Python have values of several lines within three quotes.
fn in_triple_quotes(text: &str) -> Vec<String> {
    let mut found = Vec::new();

    for quotes in ["\"\"\"", "'''"] {
        let parts = Vec::from_iter(text.split(quotes));
        for [before, value] in parts.as_chunks::<2>().0 {
            if before.trim_end().ends_with('=') && is_secret_setting(name_before(before), value) {
                found.extend(value.lines().map(|line| line.trim().trim_end_matches('\\').to_owned()));
                found.push(without_continuations(value).trim().into());
            }
        }
    }
    found
}

/// Joins each line that ends with a backslash to the next one, as a shell, TOML and Java's properties do.
fn without_continuations(text: &str) -> String {
    text.replace("\\\r\n", "\\\n").split("\\\n").map(str::trim_start).collect()
}

/// The values that go on after a backslash, or on indented lines as in INI files and in a template of YAML that no parser takes.
fn in_continued_lines(text: &str) -> Vec<String> {
    let indentation = |line: &str| line.len() - line.trim_start_matches([' ', '\t', '-']).len();
    let lines = Vec::from_iter(text.lines());

    let mut found = Vec::new();
    if lines.iter().any(|line| line.ends_with('\\')) {
        found.extend(in_lines(&without_continuations(text), false));
    }

    for (place, line) in lines.iter().enumerate() {
        let Some((name, first)) = line.split_once(['=', ':']) else { continue };
        let name = name.trim_matches([' ', '\t', '-', '"', '\'']);
        if !name.chars().all(assigned_passwords::is_in_name) || !may_name_credential(name) {
            continue;
        }

        let below = lines[place + 1..].iter().take_while(|next| indentation(next) > indentation(line));
        let mut parts = Vec::from_iter(below.map(|next| next.trim()));
        let is_block = first.trim_start().starts_with(['>', '|']);
        let is_nested =
            |part: &&str| part.contains(": ") || part.contains(" = ") || part.ends_with(':') || part.starts_with("- ");
        if parts.is_empty() || !is_block && parts.iter().any(is_nested) {
            continue;
        }

        if !is_block && !first.trim().is_empty() {
            parts.insert(0, first.trim());
        }
        if is_secret_setting(name, &parts.join(" ")) {
            found.push(parts.join(" "));
            found.extend(parts.into_iter().map(String::from));
        }
    }
    found
}

/// Hadoop and its relatives have `<name>a.password</name><value>x</value>`. An element may also have its value on a line of its own.
fn in_xml_properties(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    if !text.trim_start().starts_with('<') {
        return found;
    }

    let text = text.replace("<![CDATA[", "").replace("]]>", "");
    let mut property = "";
    for element in text.split('<') {
        let Some((tag, content)) = element.split_once('>').filter(|(tag, _)| !tag.starts_with('/')) else { continue };
        let tag = tag.split_whitespace().next().unwrap_or_default();
        let content = content.trim();

        if is_secret_setting(if tag == "value" { property } else { tag }, content) {
            found.push(content.into());
        }
        if tag == "name" {
            property = content;
        }
    }
    found
}

/// The parser has undone the folding, the quotes, the escapes and the aliases.
fn add_from_tree(node: &Node, found: &mut Vec<String>) {
    match &node.content {
        Content::List(items) => {
            for item in items {
                add_from_tree(item, found);
            }
        }
        Content::Map(entries) => {
            for (key, value) in entries {
                // A list of variables has each name beside its value.
                let name = node.text_at("name").ok().flatten().filter(|_| key == "value").unwrap_or(key);

                match value.text() {
                    Ok(text) if name.chars().all(assigned_passwords::is_in_name) && is_secret_setting(name, text) => {
                        found.push(text.trim().into());
                        found.extend(text.lines().map(|line| line.trim().to_owned()));
                    }
                    Ok(text) => found.extend(in_lines(text, false)),
                    Err(_) => add_from_tree(value, found),
                }
            }
        }
        Content::Null | Content::Text { .. } => {}
    }
}

/// A shell or a template engine puts the real value in its place.
pub fn is_placeholder(value: &str) -> bool {
    let is_variable = |name: &str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    ["${", "$(", "{{", "%("].iter().any(|start| value.starts_with(start))
        || value.strip_prefix('$').is_some_and(is_variable)
}

fn private_key_lines(text: &str) -> Vec<String> {
    let keys = text.split("PRIVATE KEY-----").skip(1).step_by(2);
    keys.flat_map(|key| key.lines().map(str::trim).filter(|line| !line.starts_with('-'))).map(String::from).collect()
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
            assert_eq!(find(name, text), ["made-up"], "{text}");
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
    fn a_large_mount_is_searched_to_its_end() {
        let folder = tempfile::tempdir().unwrap();
        for number in 0..2100 {
            std::fs::write(folder.path().join(format!("{number}.txt")), "").unwrap();
        }
        for (inner, text) in [("z/deep", "password: made-up"), ("node_modules/driver", "password: example")] {
            std::fs::create_dir_all(folder.path().join(inner)).unwrap();
            std::fs::write(folder.path().join(inner).join("db.yaml"), text).unwrap();
        }

        let found = Vec::from_iter(texts_below(folder.path()).flat_map(|(name, text)| find(&name, &text)));
        assert_eq!(found, ["made-up"]);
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
