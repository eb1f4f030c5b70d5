//! Reads the command of `--tests`, as the user runs it on their own machine.

use std::collections::BTreeMap;

use serde_json::{Value, json};

const SHELL_SYNTAX: &str = "|&;<>()$`*?[{~#\n";
const SEPARATORS: [&str; 4] = ["&&", "||", "|", ";"];
const CONTAINER_TOOLS: [&str; 4] = ["docker", "docker-compose", "podman", "podman-compose"];
/// The options of Compose that only concern the terminal or the life of the container, without a value and with one.
const IDLE_FLAGS: &str = "-T -i -t -it -ti -q --build --interactive --no-TTY --no-tty --no-deps --quiet --quiet-pull \
                          --remove-orphans --rm --service-ports --tty --use-aliases";
const IDLE_OPTIONS: &str = "-f -p --env-file --file --index --name --profile --project-directory --project-name --pull";

#[derive(Default)]
pub struct TestCommand {
    /// A list of words if it needs no shell, which many images lack. Otherwise a text.
    pub written: Value,
    pub words: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// The service and the directory that `docker compose exec` or `run` names.
    pub service: Option<String>,
    pub directory: Option<String>,
}

/// The name and the value in `NAME=VALUE`.
fn assignment(word: &str) -> Option<(String, String)> {
    let (name, value) = word.split_once('=')?;
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then(|| (name.into(), value.into()))
}

fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace().any(|own| own == word)
}

fn ends_command(word: &str) -> bool {
    SEPARATORS.contains(&word) || word.ends_with(';')
}

impl TestCommand {
    pub fn parse(text: &str) -> Result<Self, String> {
        let words = shlex::split(text).ok_or("the command of --tests has a quote without an end")?;
        let mut command = Self { written: json!(text), words, ..Self::default() };

        let programs = command.programs();
        if programs.is_empty() {
            return Err("--tests needs a command, such as 'pytest tests/api'".into());
        }

        if programs.iter().any(|program| CONTAINER_TOOLS.contains(program)) {
            command.take_compose_call()?;
        } else if text.contains(|c| SHELL_SYNTAX.contains(c)) {
            return Ok(command);
        }

        while let Some((name, value)) = command.words.first().and_then(|word| assignment(word)) {
            command.env.insert(name, value);
            command.words.remove(0);
        }
        command.written = json!(command.words);
        Ok(command)
    }

    /// The program of each command in a list or a pipeline.
    pub fn programs(&self) -> Vec<&str> {
        let commands = self.words.split_inclusive(|word| ends_command(word));
        let programs =
            commands.filter_map(|words| words.iter().find(|word| *word != "env" && assignment(word).is_none()));
        programs.map(String::as_str).collect()
    }

    /// Replaces `docker compose exec SERVICE COMMAND`, or the same with `run`, by that command in that service.
    fn take_compose_call(&mut self) -> Result<(), String> {
        let refusal = || {
            "no Docker runs within the simulation, so --tests takes only the command of the tests, or one call of \
             `docker compose exec SERVICE COMMAND`; the scenario starts the services"
                .to_owned()
        };

        let all = std::mem::take(&mut self.words);
        let needs_shell =
            |word: &String| SEPARATORS.contains(&word.as_str()) || word.starts_with('>') || word == "2>&1";
        let arguments = match &all[..] {
            _ if all.iter().any(needs_shell) => return Err(refusal()),
            [tool, compose, rest @ ..] if CONTAINER_TOOLS.contains(&tool.as_str()) && compose == "compose" => rest,
            [tool, rest @ ..] if tool.ends_with("-compose") => rest,
            _ => return Err(refusal()),
        };

        let mut words = arguments.iter();
        let verb = self.take_options(&mut words)?.ok_or_else(refusal)?;
        if verb != "exec" && verb != "run" {
            return Err(refusal());
        }

        self.service = self.take_options(&mut words)?;
        self.words = words.cloned().collect();
        if self.programs().is_empty() { Err(refusal()) } else { Ok(()) }
    }

    /// Returns the first word after the options of Compose.
    fn take_options(&mut self, words: &mut std::slice::Iter<'_, String>) -> Result<Option<String>, String> {
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                return Ok(Some(word.clone()));
            }

            let option = word.split('=').next().unwrap_or_default();
            if is_among(option, IDLE_FLAGS) {
                continue;
            }

            let value = match word.split_once('=') {
                Some((_, attached)) => attached,
                None => words.next().map_or("", String::as_str),
            };
            match option {
                "-e" | "--env" if let Some((name, own)) = assignment(value) => _ = self.env.insert(name, own),
                "-w" | "--workdir" => self.directory = Some(value.into()),
                _ if is_among(option, IDLE_OPTIONS) => {}
                _ => return Err(format!("--tests cannot use this `{option}` of Compose; set it in the compose file")),
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_without_syntax_of_the_shell_is_split() {
        assert_eq!(TestCommand::parse("pytest -k 'not slow'").unwrap().written, json!(["pytest", "-k", "not slow"]));
        for text in ["a && b", "hurl *.hurl", "URL=$HOME pytest"] {
            assert_eq!(TestCommand::parse(text).unwrap().written, text);
        }

        let command = TestCommand::parse("BASE=x k6 run a.js").unwrap();
        assert_eq!(json!([command.env, command.written]), json!([{"BASE": "x"}, ["k6", "run", "a.js"]]));
        assert_eq!(TestCommand::parse("cd e2e; A=$B k6 run a.js | tee log").unwrap().programs(), ["cd", "k6", "tee"]);
    }

    #[test]
    fn a_call_of_compose_names_the_service_and_any_other_use_of_docker_is_refused() {
        let text = "docker compose -f c.yaml run --rm -e A=b --workdir=/app vote sh -c 'a && b'";
        let TestCommand { service, directory, env, written, .. } = TestCommand::parse(text).unwrap();
        assert_eq!(
            json!([service, directory, env, written]),
            json!(["vote", "/app", {"A": "b"}, ["sh", "-c", "a && b"]])
        );

        for text in [
            "docker compose up -d && pytest",
            "docker compose run tests",
            "docker compose exec web pytest >log",
            "docker compose run --entrypoint pytest web tests",
            "docker run --rm tests",
            "make up; docker-compose exec web pytest",
            "A=b",
        ] {
            assert!(TestCommand::parse(text).is_err(), "{text}");
        }
    }
}
