//! Finds the passwords that stand in a container's command.

use super::secrets::passwords_in_addresses;

/// How the name of an option ends if its value is a credential. `--key-file` and `--client-cert-auth` only speak of one.
const OPTIONS: &str = "pass password passwd passphrase pwd secret token masterauth apikey accesskey secretkey";
/// These end like a credential, and are followed by a name or a setting.
const OTHER_OPTIONS: &str = "nopassword askpass bypass clustertoken tlssecret pullsecret";
/// The settings of etcd's `--auth-token`.
const TOKEN_KINDS: [&str; 2] = ["simple", "jwt"];

pub fn find(command: &[String]) -> Vec<String> {
    let mut found = Vec::new();

    for (place, word) in command.iter().enumerate() {
        // It may be a script for `sh -c`.
        if word.contains(char::is_whitespace) {
            for inner in commands_of(word).iter().filter(|inner| inner[..] != command[place..=place]) {
                found.extend(find(inner));
            }
        }

        let next = command.get(place + 1).map(String::as_str).filter(|next| !is_option(next));
        let of_option = of_client(&command[..place], word, next).or_else(|| of_named_option(word, next));
        found.extend(passwords_in_addresses(word).chain(of_option).map(String::from));
    }

    found.retain(|value| !is_variable(value));
    found
}

/// Splits a script at the operators outside of quotes, and each part into words.
fn commands_of(script: &str) -> Vec<Vec<String>> {
    let mut quote = None;
    let mut is_escaped = false;
    let is_operator = |character: char| {
        match (quote, character) {
            _ if is_escaped => is_escaped = false,
            (None | Some('"'), '\\') => is_escaped = true,
            (Some(open), _) if open == character => quote = None,
            (None, '"' | '\'') => quote = Some(character),
            (None, _) => return ";|&<>()`\n".contains(character),
            (Some(_), _) => {}
        }
        false
    };

    let words = |part: &str| shlex::split(part).unwrap_or_else(|| part.split_whitespace().map(String::from).collect());
    script.split(is_operator).map(words).collect()
}

/// A password may begin with one dash.
fn is_option(word: &str) -> bool {
    word.starts_with("--") || word.starts_with('-') && word.len() <= 2
}

/// `$NAME`, `${NAME}` or `$(NAME)`.
fn is_variable(value: &str) -> bool {
    let Some(name) = value.strip_prefix('$') else { return false };

    name.starts_with(['{', '(']) || name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
}

/// The short options of well-known clients. `before` has the earlier words of the command.
fn of_client<'a>(before: &[String], word: &'a str, next: Option<&'a str>) -> Option<&'a str> {
    before.iter().find_map(|program| match program.rsplit('/').next()? {
        "redis-cli" | "valkey-cli" if word == "-a" => next,
        "mongo" | "mongosh" if word == "-p" => next,
        "mysql" | "mysqladmin" | "mysqldump" | "mariadb" | "mariadb-admin" | "mariadb-dump" => {
            word.strip_prefix("-p").filter(|attached| !attached.is_empty())
        }
        _ => None,
    })
}

/// `--password x`, `--password=x`, `PASSWORD=x` or `--user name:x`.
fn of_named_option<'a>(word: &'a str, next: Option<&'a str>) -> Option<&'a str> {
    let (option, value) = match word.split_once('=') {
        Some(assignment) => assignment,
        None if word.starts_with('-') => (word, next?),
        None => return None,
    };

    if ["-u", "--user"].contains(&option) {
        let (user, password) = value.split_once(':')?;
        let is_group = user.parse::<u32>().is_ok() || user == password;
        return (!is_group).then_some(password);
    }

    let letters = option.to_lowercase().replace(['-', '_', '.'], "");
    let ends_in = |names: &str| names.split(' ').any(|name| letters.ends_with(name));
    let is_setting = ends_in(OTHER_OPTIONS) || letters == "authtoken" && TOKEN_KINDS.contains(&value);
    (ends_in(OPTIONS) && !is_setting).then_some(value)
}

#[cfg(test)]
mod tests {
    fn found_in(line: &str) -> Vec<String> {
        super::find(&shlex::split(line).unwrap())
    }

    #[test]
    fn a_password_is_found_in_each_form() {
        for (line, password) in [
            ("redis-server --requirepass -Xy9abc", "-Xy9abc"),
            ("app --password '$3CR3T!'", "$3CR3T!"),
            ("app --password 'two\u{a0}words'", "two\u{a0}words"),
            ("java -Ddb.password=hunter2 Main", "hunter2"),
            ("sh -c 'PGPASSWORD=\"hunter;2\" psql'", "hunter;2"),
            ("sh -c '/usr/bin/redis-cli -a hunter2|grep PONG'", "hunter2"),
            ("sh -c 'test \"$(mysqladmin ping -phunter2)\"'", "hunter2"),
            ("etcdctl --user root:hunter2", "hunter2"),
            ("app --db=postgres://app:hunter2@db/shop", "hunter2"),
        ] {
            assert!(found_in(line).contains(&password.into()), "{line}");
        }
    }

    #[test]
    fn other_words_are_no_passwords() {
        for line in [
            "etcd --key-file /tls/key --client-cert-auth --initial-cluster-token etcd-cluster --auth-token simple",
            "psql --no-password shop -p 5432",
            "mysql -p shop",
            "app --user 1000:1000",
            "sh -c 'redis-cli -a $PASSWORD'",
            "sh -c 'mongosh --version; mkdir -p /data/db'",
        ] {
            assert!(found_in(line).is_empty(), "{line}");
        }
    }
}
