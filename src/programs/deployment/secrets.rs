//! The values of a deployment that a run masks, in the spellings that programs print.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_lab::__private::{keep_secret, masked};

use super::plain_values::{is_credential, is_plain, is_switch, is_word};
use super::{assigned_passwords, command_passwords, configuration_passwords, encodings};

/// A shorter value, such as `1` or `on`, is masked only under the name of a credential.
const SHORTEST: usize = 4;
/// A shorter login without a password is the name of a user.
const SHORTEST_TOKEN: usize = 16;

/// The name of each value. A value without a name is public.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets(BTreeMap<String, String>);

/// The passwords in `user:password@host`, and the tokens in `scheme://token@host`.
pub fn passwords_in_addresses(text: &str) -> impl Iterator<Item = &str> {
    let in_lists = text
        .split("://")
        .flat_map(|part| part.split([' ', ',', '\n']))
        .filter_map(|address| Some(address.rsplit_once('@')?.0.split_once(':')?.1));

    // A login may have a comma, and the query after it may have another `@`.
    let in_urls = text.split("://").skip(1).filter_map(|rest| {
        let (login, _) = rest.split(['/', ' ', '"', '\n']).next()?.split_once('@')?;
        match login.split_once(':') {
            Some((_, password)) => Some(password),
            None => (login.len() >= SHORTEST_TOKEN && !is_word(login)).then_some(login),
        }
    });
    in_lists.chain(in_urls)
}

/// The passwords in addresses, in headers, and in settings such as `password: x` or `--requirepass x`.
fn credentials_within(text: &str) -> Vec<String> {
    let mut found = Vec::from_iter(passwords_in_addresses(text).map(String::from));

    for line in text.lines() {
        let words =
            Vec::from_iter(line.split([' ', '\t', '=', ':', '"', '\'', ';', ',', '&']).filter(|word| !word.is_empty()));
        found.extend(
            words
                .windows(2)
                .filter(|pair| is_credential(pair[0], pair[1]) && pair[1].len() >= SHORTEST)
                .map(|pair| pair[1].into()),
        );
    }

    // A variable may hold a connection string or a whole file, whose values have quotes and escapes.
    found.extend(configuration_passwords::find("", text).into_iter().filter(|value| value.len() >= SHORTEST));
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
        for part in lines.map(String::from).chain(credentials_within(value)) {
            self.add_spellings(name, &part);
        }
    }

    /// A value that stands in the deployment's own file. It is a secret only if it looks like one.
    pub fn add_if_credential(&mut self, name: &str, value: &str) {
        if is_credential(name, value) {
            self.add(name, value);
        }
        for part in credentials_within(value) {
            self.add_spellings(name, &part);
        }
    }

    /// The credentials that stand in the words of a command.
    pub fn add_command(&mut self, command: &[String]) {
        for password in command_passwords::find(command) {
            self.add_spellings("PASSWORD", &password);
        }

        // An argument may be a connection string or a header.
        for word in command {
            for password in
                assigned_passwords::in_connection_string(word).into_iter().chain(encodings::http_credentials(word))
            {
                if password.len() >= SHORTEST && !configuration_passwords::is_placeholder(&password) {
                    self.add_spellings("PASSWORD", &password);
                }
            }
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

    /// A program may decode the value before it prints it, and may encode it in another way.
    fn add_spellings(&mut self, name: &str, value: &str) {
        let decoded = encodings::readings(value).into_iter().filter(|reading| reading.len() >= SHORTEST);

        for reading in decoded.chain([value.to_owned()]) {
            if reading.trim().is_empty() || is_switch(&reading) {
                continue;
            }

            // The mask itself finds the spellings with escapes.
            for spelling in encodings::in_base64(&reading).into_iter().chain([reading.trim().to_owned()]) {
                self.0.entry(spelling).or_insert_with(|| name.into());
            }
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
    use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE, Engine};

    use super::*;

    /// Asserts that a line with this text keeps nothing of it.
    #[track_caller]
    fn assert_hides(secrets: &Secrets, printed: &str, source: &str) {
        keep_secret(secrets.all());
        let line = masked(&format!("is <{printed}>")).into_owned();

        let rest = line.replace("${PASSWORD}", "").replace("${A}", "");
        assert_eq!(rest.trim_end_matches([' ', '=', '>']), "is <", "{source:?} leaves {line:?}");
    }

    #[test]
    fn the_parts_and_spellings_of_a_value_are_secret_too() {
        let mut secrets = Secrets::default();
        secrets.add("A", "a\"b c");
        secrets.add("A", "user: admin\npassword: hunter2\n");
        secrets.add("REPLICAS", "3");
        secrets.add_if_credential("A", "root:p@ss@tcp(db:3306)/x");
        secrets.add_if_credential("A", "postgres://app:s3cret@db/shop");
        secrets.add_if_credential("SERVICE_JWT", "eyJhbGci");
        secrets.add_if_credential("ALLOW_EMPTY_PASSWORD", "yes");

        for value in ["a\"b c", "a\\\"b c", "a%22b%20c", "YSJiIGM", "user: admin", "hunter2", "s3cret", "p@ss"] {
            assert_hides(&secrets, value, value);
        }
        assert_eq!(masked("eyJhbGci"), "${SERVICE_JWT}");
        for user in ["a", "ab", "abc"] {
            let login = BASE64_STANDARD.encode(format!("{user}:hunter2"));
            assert!(masked(&login).contains("${A}"), "{user}");
        }
        assert_eq!(masked("3 yes postgres://app:s3cret@db/shop"), "3 yes postgres://app:${A}@db/shop");
    }

    #[test]
    fn a_password_within_a_variable_is_secret_once_it_is_decoded() {
        for (value, password) in [
            ("amqp://app:made%40up%2F77@mq/", "made@up/77"),
            ("postgres://app:made,up@db/shop?mail=a@b", "made,up"),
            ("https://Zq81MadeUpToken0042@git/repo", "Zq81MadeUpToken0042"),
            ("jdbc:mysql://db/shop?user=app&password=made+up%26&ssl=true", "made up&"),
            (r"host=db password='ma de\'up' dbname=shop", "ma de'up"),
            ("password=ma:de,up dbname=shop", "ma:de,up"),
            ("Server=db;Password=ma de up;Database=shop", "ma de up"),
            (r#"Server=db;Password="ma;de""up";Database=shop"#, "ma;de\"up"),
            ("Driver=x;Uid=app;Pwd={ma;de}}up};Port=1", "ma;de}up"),
            (r#"{"db": {"password": "ma\u0064e\"up"}}"#, "made\"up"),
            ("Authorization: Basic YXBwOm1hZGUtdXA=", "made-up"),
            ("Authorization: Bearer Zq81.made-up", "Zq81.made-up"),
        ] {
            let mut secrets = Secrets::default();
            secrets.add_if_credential("A", value);

            assert_hides(&secrets, password, value);
            assert_hides(&secrets, &BASE64_STANDARD.encode(password), value);
        }
    }

    #[test]
    fn a_password_in_a_file_is_secret_once_it_is_decoded() {
        for (name, text, password) in [
            (".pgpass", "# shop\ndb:5432:*:app:made\\:up\\\\77\n", r"made:up\77"),
            ("logins", "*:*:*:app:made up\n", "made up"),
            ("userlist.txt", "; users\n\"app\" \"made\"\"up\"\n", "made\"up"),
            (".netrc", "machine db login app password made-up\n", "made-up"),
            ("logins", "machine db\n  login app\n  password\n  \"made \\\"up\"\n", "made \"up"),
            ("passwd-s3fs", "bucket:ID:made/up\n", "made/up"),
            ("/run/db_password.txt", "made up\n", "made up"),
            ("a.yaml", "db:\n  password: >-\n    made\n    up\n  user: app\n", "made up"),
            ("a.yaml", "password: |\n  made-up\n  as: well\n", "as: well"),
            ("a.yaml", "password:\n  made-up\n", "made-up"),
            ("a.yaml", "password: \"made\n  up\\x21\"\n", "made up!"),
            ("a.yaml", "password: 'made''up'\n", "made'up"),
            ("a.yaml", "shared: &one made-up\npassword: *one\n", "made-up"),
            ("a.yaml", "env:\n- name: DB_PASSWORD\n  value: made-up\n", "made-up"),
            ("a.tpl", "{{ if x }}: [\npassword: >-\n  made\n  up\n", "made up"),
            ("a.json", r#"{"dsn": "host=db password='made \\'up'"}"#, "made 'up"),
            ("config.json", r#"{"auths": {"hub": {"auth": "YXBwOm1hZGUtdXA="}}}"#, "made-up"),
            ("a.toml", "password = \"\"\"\nmade\\\n  -up\"\"\"\n", "made-up"),
            ("a.ini", "[db]\npassword = made%%up ; of app\n", "made%up"),
            ("a.ini", "[db]\npassword = made\n  up-77\n", "up-77"),
            ("a.properties", "db.password=made\\:\\\n  up\\u00e9\n", "made:upé"),
            ("a.sh", "PGPASSWORD=made-up psql", "made-up"),
            ("a.sh", r"export PGPASSWORD='made'\''up'", "made'up"),
            ("a.sh", r"export PGPASSWORD=made\ up\$", "made up$"),
            ("a.sh", r#"PGPASSWORD="made\"up;" psql"#, "made\"up;"),
            ("a.sh", r"PGPASSWORD=$'made\x21up' psql", "made!up"),
            ("a.py", r#"password = "made\\up\x21""#, r"made\up!"),
            ("a.py", "connect('host=db password=made-up')", "made-up"),
            ("init.sql", "CREATE ROLE app PASSWORD 'made''up';", "made'up"),
            ("a.xml", "<a><password>\n made&amp;up&#33;\n</password></a>", "made&up!"),
            ("site.xml", "<property>\n<name>db.password</name>\n<value>made-up</value>\n</property>", "made-up"),
            ("nginx.conf", "proxy_set_header Authorization \"Basic YXBwOm1hZGUtdXA=\";", "made-up"),
            ("sentinel.conf", "sentinel auth-pass main made-up", "made-up"),
        ] {
            let mut secrets = Secrets::default();
            secrets.add_configuration(name, text);

            assert_hides(&secrets, password, text);
        }
    }

    #[test]
    fn a_password_within_an_argument_is_secret() {
        for argument in [
            "host=db password='made up' port=1",
            "--dsn=Server=db;Pwd=made up;",
            "Authorization: Basic YXBwOm1hZGUgdXA=",
        ] {
            let mut secrets = Secrets::default();
            secrets.add_command(&["app".into(), argument.into()]);

            assert_hides(&secrets, "made up", argument);
        }
    }

    #[test]
    fn base64_is_secret_in_both_alphabets_and_in_lines() {
        let value = "made-up???>>>".repeat(6);
        let mut secrets = Secrets::default();
        secrets.add("A", &value);

        let encoded = BASE64_STANDARD.encode(&value);
        for printed in [&BASE64_URL_SAFE.encode(&value), &encoded.replace('/', "%2F"), &encoded[..76], &encoded[76..]] {
            assert_hides(&secrets, printed, &value);
        }
    }

    #[test]
    fn a_file_that_only_speaks_of_passwords_has_no_secret() {
        for (name, text) in [
            ("passwd", "root:x:0:0:root:/root:/bin/bash\n"),
            ("times.log", "12:30:45:100:started\nand then stopped\n"),
            ("words.txt", "\"hello\" \"world\"\nand more\n"),
            ("README", "The machine has a login page. A password protects it. Basic authentication works.\n"),
            ("a.yaml", "password:\n  secretKeyRef:\n    name: postgres\n"),
            ("a.sh", "PWD=/srv/data\nPASSWORD=$(cat /run/secrets/db)\n"),
            ("a.json", r#"{"about": "The Secret's name.", "expect": ["secret/access-key created"]}"#),
            ("a.py", "dsn = f'host=db password={password}'\nheader = f'Bearer {token}' # A Bearer Token\n"),
            ("reset_password.html", "<p>Hello</p>\n"),
        ] {
            let mut secrets = Secrets::default();
            secrets.add_configuration(name, text);

            assert!(secrets.0.is_empty(), "{name}: {:?}", secrets.0);
        }
    }
}
