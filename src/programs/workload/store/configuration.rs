//! What a server was started with: its arguments, its variables, and the files that its arguments name.

use std::collections::BTreeMap;
use std::path::Path;

use stormglass_kernel::inspect::{Found, Inspector};
use stormglass_kernel::runtime::matches;

use crate::scenario::{KEY, Store, VALUE};
use crate::workload::wire::text;

const LARGEST_FILE: u64 = 1 << 20;
/// With those that `include` names.
const MOST_FILES: usize = 16;
/// Garage reads this file unless an argument names another.
const USUAL_FILE: &str = "/etc/garage.toml";
/// The variables that name a file of settings.
const FILE_VARIABLES: [&str; 2] = ["ETCD_CONFIG_FILE", "GARAGE_CONFIG_FILE"];

#[derive(Clone, Default, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: Option<String>,
    pub database: Option<String>,
}

impl Login {
    pub fn new(user: &str, password: Option<String>) -> Self {
        Self { user: user.into(), password: password.filter(|password| !password.is_empty()), database: None }
    }

    /// This login, with what the scenario says in place of its own parts.
    pub fn overridden(mut self, settings: &Store, configuration: &Configuration) -> Result<Self, String> {
        if let Some(user) = &settings.user {
            self.user = configuration.expand(user)?;
        }
        if let Some(database) = &settings.database {
            self.database = Some(configuration.expand(database)?);
        }
        if let Some(source) = &settings.password_from {
            // The message leaves the name out, since a user may have written the password itself there.
            let password = configuration.variable(&[source]);
            self.password = Some(password.ok_or("`password_from` names no variable and no file of the server")?);
        }
        Ok(self)
    }
}

#[derive(Default)]
pub struct Configuration {
    program: String,
    /// Those of `NAME_FILE` are here as `NAME`, and the file of `password_from` is here under its path.
    variables: BTreeMap<String, String>,
    /// The words of each line of its files.
    file_lines: Vec<Vec<String>>,
    /// The words of each option.
    options: Vec<Vec<String>>,
}

/// The name in each `$(NAME)`.
pub fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    text.split("$(").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0))
}

fn read_file(inspector: &dyn Inspector, path: &str) -> Option<String> {
    let path = inspector.resolve(path).ok()?;
    let Ok(Found::File { len: ..=LARGEST_FILE }) = inspector.find(&path) else { return None };

    Some(text(&inspector.read(&path).ok()?).trim_end_matches(['\r', '\n']).into())
}

/// The value of a variable `NAME_FILE`, with this path.
fn read_secret(inspector: &dyn Inspector, name: &str, path: &str) -> Option<String> {
    if !name.starts_with("MINIO_") {
        return read_file(inspector, path);
    }

    // MinIO looks among Docker's secrets first, and ignores a file without text.
    let content = read_file(inspector, &format!("/run/secrets/{path}")).or_else(|| read_file(inspector, path))?;
    Some(content.trim().to_owned()).filter(|value| !value.is_empty())
}

fn read_variables(
    environment: &BTreeMap<String, String>,
    inspector: &dyn Inspector,
    store: &Store,
) -> BTreeMap<String, String> {
    let mut variables = environment.clone();

    for (name, path) in environment {
        let Some(name) = name.strip_suffix("_FILE") else { continue };
        variables.extend(read_secret(inspector, name, path).map(|value| (name.into(), value)));
    }
    if let Some(path) = store.password_from.as_ref().filter(|source| source.starts_with('/')) {
        variables.extend(read_file(inspector, path).map(|value| (path.clone(), value)));
    }

    // The file of `MINIO_CONFIG_ENV_FILE` overrides all other variables.
    let assignments = variables.get("MINIO_CONFIG_ENV").cloned().unwrap_or_default();
    for line in assignments.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        if let Some((name, value)) = line.trim_start_matches("export ").split_once('=') {
            variables.insert(name.trim().into(), value.trim_matches(['"', '\'']).into());
        }
    }
    variables
}

/// The paths that `include` may mean. NATS starts at the including file, and Redis at its working directory.
fn included_paths(inspector: &dyn Inspector, including: &str, included: &str) -> Vec<String> {
    if let Some((directory, pattern)) = included.rsplit_once('/').filter(|(_, name)| name.contains('*')) {
        let Ok(Found::Directory(names)) = inspector.resolve(directory).and_then(|path| inspector.find(&path)) else {
            return Vec::new();
        };
        return names.iter().filter(|name| matches(pattern, name)).map(|name| format!("{directory}/{name}")).collect();
    }

    let beside = Path::new(including).with_file_name(included).to_string_lossy().into_owned();
    if read_file(inspector, &beside).is_some() { vec![beside] } else { vec![included.into()] }
}

/// NATS begins a comment with `#` or `//`, also after a setting.
fn without_comment(line: &str) -> &str {
    let mut is_quoted = false;

    for (index, character) in line.char_indices() {
        is_quoted ^= character == '"';
        let begins_word = index == 0 || line[..index].ends_with([' ', '\t']);
        if !is_quoted && begins_word && (character == '#' || line[index..].starts_with("//")) {
            return &line[..index];
        }
    }
    line
}

/// Splits a file into settings. It takes `name value`, `name: value` and `name = value`, also within braces.
fn settings_in(content: &str) -> Vec<Vec<String>> {
    let mut lines = Vec::new();

    for line in content.lines().map(str::trim).filter(|line| !line.starts_with('#')) {
        // Redis has only the first form, and any character may be in its values.
        let words = shlex::split(line).unwrap_or_default();
        if let [name, value, ..] = &words[..]
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
            && !value.starts_with(['=', ':', '{', '['])
        {
            lines.push(words);
            continue;
        }

        let line = without_comment(line);
        let mut is_quoted = false;
        let ends_setting = |character: char| {
            is_quoted ^= character == '"';
            !is_quoted && "{}[],;".contains(character)
        };
        lines.extend(line.split(ends_setting).filter_map(|part| shlex::split(&part.replacen([':', '='], " ", 1))));
    }
    lines
}

fn options_in(args: &[String]) -> Vec<Vec<String>> {
    let mut options: Vec<Vec<String>> = Vec::new();

    for word in args {
        match (word.strip_prefix('-'), options.last_mut()) {
            // A value may begin with one dash.
            (Some(rest), Some(last)) if !rest.starts_with('-') && last[..] == ["requirepass"] => {
                last.push(word.clone())
            }
            (Some(rest), _) => {
                options.push(rest.trim_start_matches('-').splitn(2, ['=', ' ']).map(String::from).collect())
            }
            (None, Some(last)) => last.push(word.clone()),
            (None, None) => {}
        }
    }
    options
}

impl Configuration {
    pub fn read(
        args: &[String],
        environment: &BTreeMap<String, String>,
        inspector: &dyn Inspector,
        store: &Store,
    ) -> Self {
        let mut paths =
            Vec::from_iter(args.iter().skip(1).filter_map(|word| word.rsplit('=').next()).map(String::from));
        paths.extend(FILE_VARIABLES.iter().filter_map(|name| environment.get(*name).cloned()));
        paths.push(USUAL_FILE.into());

        let mut files = Vec::new();
        while let Some(path) = paths.pop().filter(|_| files.len() < MOST_FILES) {
            let Some(content) = read_file(inspector, &path) else { continue };
            let lines = settings_in(&content);

            for line in &lines {
                if let [name, included] = &line[..]
                    && name == "include"
                {
                    paths.extend(included_paths(inspector, &path, included));
                }
            }
            files.push(lines);
        }

        let mut configuration = Self {
            program: args.first().cloned().unwrap_or_default(),
            variables: read_variables(environment, inspector, store),
            file_lines: files.into_iter().rev().flatten().collect(),
            options: options_in(args),
        };
        configuration.read_acl_file(inspector);
        configuration
    }

    /// Adds the users of Redis's `aclfile`. That file has no quotes, and a relative path begins at `dir`.
    fn read_acl_file(&mut self, inspector: &dyn Inspector) {
        let Some(name) = self.setting(&["aclfile"]) else { return };
        let path = Path::new(&self.setting(&["dir"]).unwrap_or_default()).join(name);

        for line in read_file(inspector, &path.to_string_lossy()).unwrap_or_default().lines() {
            self.file_lines.push(line.split_whitespace().map(String::from).collect());
        }
    }

    pub fn program(&self) -> &str {
        &self.program
    }

    pub fn lines(&self) -> impl Iterator<Item = &Vec<String>> {
        self.file_lines.iter().chain(&self.options)
    }

    /// Only what its files say.
    pub fn of_files(&self) -> Self {
        Self { file_lines: self.file_lines.clone(), ..Self::default() }
    }

    /// The value of the first of these variables that is set.
    pub fn variable(&self, names: &[&str]) -> Option<String> {
        names.iter().find_map(|name| self.variables.get(*name).filter(|value| !value.is_empty())).cloned()
    }

    /// Each value of the settings with these names. A value such as `$NAME` is that setting, or else that variable.
    pub fn settings(&self, names: &[&str]) -> Vec<String> {
        let mut values = Vec::new();
        for (name, words) in self.lines().filter_map(|line| line.split_first()) {
            if names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name)) {
                let value = words.join(" ");
                values.push(value.strip_prefix('$').and_then(|name| self.referenced(name)).unwrap_or(value));
            }
        }
        values
    }

    /// A file of NATS may define variables of its own.
    fn referenced(&self, name: &str) -> Option<String> {
        for line in self.file_lines.iter().rev() {
            if let [defined, value] = &line[..]
                && defined == name
                && !value.starts_with('$')
            {
                return Some(value.clone());
            }
        }
        self.variable(&[name])
    }

    /// The last of those, which overrides the others.
    pub fn setting(&self, names: &[&str]) -> Option<String> {
        self.settings(names).pop()
    }

    /// Replaces each `$(NAME)` by that variable, except for the key and the value of a request.
    pub fn expand(&self, text: &str) -> Result<String, String> {
        self.expand_but(text, &[])
    }

    /// As [`Self::expand`]. It leaves these placeholders too.
    pub fn expand_but(&self, text: &str, kept: &[&str]) -> Result<String, String> {
        let mut expanded = text.to_owned();

        for name in placeholders(text) {
            let placeholder = format!("$({name})");
            if placeholder != KEY && placeholder != VALUE && !kept.contains(&placeholder.as_str()) {
                let value = self.variable(&[name]).ok_or_else(|| format!("the server has no variable `{name}`"))?;
                expanded = expanded.replace(&placeholder, &value);
            }
        }
        Ok(expanded)
    }
}

#[cfg(test)]
impl Configuration {
    pub fn of_texts(file: &str, command: &str, variables: &[(&str, &str)]) -> Self {
        let args = shlex::split(command).unwrap();
        Self {
            program: args.first().cloned().unwrap_or_default(),
            variables: variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
            file_lines: settings_in(file),
            options: options_in(&args),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_is_found_in_each_form() {
        for (file, args, name, value) in [
            ("# requirepass no\nrequirepass a:b,c{", "", "requirepass", "a:b,c{"),
            ("requirepass old", "redis --requirepass -new --port 1", "requirepass", "-new"),
            ("", "redis '--requirepass joined'", "requirepass", "joined"),
            ("save \"\"", "", "save", ""),
            ("authorization {user: app, password: \"a,b:c\"}", "", "password", "a,b:c"),
            ("  password = $WORD", "", "password", "from the variable"),
            ("s3_api = {s3_region = \"garage\"}", "", "s3_region", "garage"),
            ("sync: 1s # {sync: always}\n// jetstream {sync: always}", "", "sync", "1s"),
            ("MODE: always\njetstream {SYNC: $MODE}", "", "sync", "always"),
            ("token: \"a #b\"", "", "token", "a #b"),
            ("", "nats -js -auth=word", "auth", "word"),
        ] {
            let configuration = Configuration::of_texts(file, args, &[("WORD", "from the variable")]);
            assert_eq!(configuration.setting(&[name]).as_deref(), Some(value), "{file} {args}");
        }
    }
}
