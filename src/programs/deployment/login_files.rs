//! The passwords in files of logins, where only its position marks a password.
//!
//! Such a file can be mounted under any name. So it is known by its name, or by the shape of all of its lines.

use super::assigned_passwords::{is_in_name, is_secret_setting, quoted};

/// A file with the name of a credential has that credential alone only with one of these extensions.
const PLAIN_EXTENSIONS: [&str; 3] = [".txt", ".secret", ".key"];

pub fn find(path: &str, text: &str) -> Vec<String> {
    let name = path.rsplit('/').next().unwrap_or_default().to_lowercase();
    let is_entry = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with(['#', ';']);
    let lines = Vec::from_iter(text.lines().filter(is_entry));

    let mut found = Vec::new();
    found.extend(of_each_line(&lines, name.contains("pgpass"), in_pgpass));
    found.extend(of_each_line(&lines, name.contains("userlist"), in_userlist));

    let first_word = lines.first().and_then(|line| line.split_whitespace().next());
    if name.contains("netrc") || first_word == Some("machine") || text.trim_start().starts_with("default login ") {
        found.extend(in_netrc(&lines.join("\n")));
    }

    if name.contains("passwd") {
        found.extend(lines.iter().filter_map(|line| in_password_list(line)));
    }
    if let [only] = lines[..]
        && is_named_after_credential(&name, only)
    {
        found.push(only.trim().into());
    }
    found
}

fn of_each_line(lines: &[&str], has_known_name: bool, password_in: fn(&str) -> Option<String>) -> Vec<String> {
    if has_known_name || lines.iter().all(|line| password_in(line).is_some()) {
        lines.iter().filter_map(|line| password_in(line)).collect()
    } else {
        Vec::new()
    }
}

/// PostgreSQL has `host:port:database:user:password`, where a backslash escapes the next character.
fn in_pgpass(line: &str) -> Option<String> {
    let mut is_escaped = false;
    let is_separator = |character: char| {
        let separates = character == ':' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        separates
    };

    let [host, port, _, _, password] = Vec::from_iter(line.split(is_separator))[..] else { return None };
    let has_address = !host.contains(' ') && (port == "*" || port.parse::<u16>().is_ok());
    has_address.then(|| password.into())
}

/// PgBouncer has `"user" "password"`, with each quote in them doubled.
fn in_userlist(line: &str) -> Option<String> {
    let line = line.trim().strip_prefix('"')?;
    let after_user = &line[quoted(line, '"', false)?.len() + 1..];

    let password = after_user.trim_start().strip_prefix('"')?;
    quoted(password, '"', false).map(String::from)
}

/// The words of a `.netrc` may be on any lines, and in double quotes.
fn in_netrc(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut previous = "";
    let mut rest = text.trim_start();

    while !rest.is_empty() {
        let in_quotes = rest.strip_prefix('"').and_then(|inner| quoted(inner, '"', true));
        let word = in_quotes.or_else(|| rest.split_whitespace().next()).unwrap_or(rest);
        if ["password", "passwd", "account"].contains(&previous) {
            found.push(word.to_owned());
        }

        let len = if in_quotes.is_some() { word.len() + 2 } else { word.len() };
        rest = rest[len..].trim_start();
        previous = word;
    }
    found
}

/// Apache, Mosquitto and Pgpool have `user:password`, and s3fs may have a bucket before that. `/etc/passwd` has more fields.
fn in_password_list(line: &str) -> Option<String> {
    match Vec::from_iter(line.trim().split(':'))[..] {
        [user, password] | [_, user, password] if !user.contains(' ') && !password.starts_with(' ') => {
            Some(password.into())
        }
        _ => None,
    }
}

/// As `db_password.txt`, or Erlang's `.erlang.cookie`.
fn is_named_after_credential(name: &str, content: &str) -> bool {
    let stem = PLAIN_EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name);
    let is_list = name == "passwd";

    name == ".erlang.cookie" || !is_list && stem.chars().all(is_in_name) && is_secret_setting(stem, content)
}
