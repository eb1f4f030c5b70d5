//! The containers of one service.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_kernel::settings::{Input, absolute};
use stormglass_lab::__private::driver::shell_word;

use super::project::Project;
use super::variables::Values;
use super::{Condition, Container, Healthcheck, Restart, keys, ports};
use crate::deployment::ImageUse;
use crate::deployment::yaml::{Content, Node};
use crate::scenario::parse_time;

const MOST_REPLICAS: u32 = 100;
/// In the order of their numbers on Linux, from 1.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG \
    XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";
/// The first real-time signal that glibc leaves to programs, and the last.
const RTMIN: u8 = 34;
const RTMAX: u8 = 64;

/// Reads a signal as Docker does: a number, or a name such as `SIGINT`, `quit` or `SIGRTMIN+3`.
pub fn signal_number(name: &str) -> Option<i32> {
    let name = name.to_uppercase();
    let name = name.trim_start_matches("SIG");

    let number = match name {
        "RTMIN" => RTMIN,
        "RTMAX" => RTMAX,
        _ if let Some(offset) = name.strip_prefix("RTMIN+") => RTMIN.checked_add(offset.parse().ok()?)?,
        _ if let Some(offset) = name.strip_prefix("RTMAX-") => {
            RTMAX.checked_sub(offset.parse().ok()?).filter(|number| *number >= RTMIN)?
        }
        "IOT" => return signal_number("ABRT"),
        "CLD" => return signal_number("CHLD"),
        "POLL" => return signal_number("IO"),
        _ if let Some((_, number)) = SIGNALS.split(' ').zip(1..).find(|(own, _)| *own == name) => number,
        _ => name.parse().ok()?,
    };
    (1..=RTMAX).contains(&number).then_some(number.into())
}

/// Splits a command as Compose does. Unlike a shell it has no comments, and a backslash in double quotes escapes any character.
/// Returns the words, and whether an operator such as `&&` has ended them.
fn split_words(text: &str) -> Option<(Vec<String>, bool)> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    // Nothing runs `$(a b)`, but it stays one word.
    let mut is_substitution = false;
    let mut is_cut = false;

    let mut characters = text.chars();
    while let Some(character) = characters.next().filter(|_| !is_cut) {
        match (quote, character) {
            (None | Some('"'), '\\') => word.get_or_insert_default().push(match characters.next()? {
                'n' => '\n',
                't' => '\t',
                other => other,
            }),
            (Some(open), _) if open == character => quote = None,
            (None, '"' | '\'') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, '`' | '(' | ')') => {
                is_substitution = character == '(' || character == '`' && !is_substitution;
                word.get_or_insert_default().push(character);
            }
            (None, _) if is_substitution => word.get_or_insert_default().push(character),
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The descriptor of a redirection, as in `2>`.
                word.take_if(|word| character == '>' && word.starts_with(|c: char| c.is_ascii_digit()));
                is_cut = true;
            }
            _ => word.get_or_insert_default().push(character),
        }
    }

    words.extend(word);
    quote.is_none().then_some((words, is_cut))
}

/// Compose reads a value without quotes as a number or a boolean where it can, and then prints that. So `1.10` becomes `1.1`.
fn variable_text(node: &Node) -> Result<String, String> {
    let text = node.text()?;
    if !matches!(node.content, Content::Text { is_plain: true, .. }) {
        return Ok(text.into());
    }
    if ["True", "TRUE", "False", "FALSE"].contains(&text) {
        return Ok(text.to_lowercase());
    }
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return Ok(text.into());
    }

    let digits = text.replace('_', "");
    let prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let integer = prefixes.iter().find_map(|(prefix, radix)| {
        let rest = digits.strip_prefix(prefix).filter(|rest| prefix.is_empty() || !rest.starts_with(['+', '-']))?;
        i128::from_str_radix(rest, *radix).ok()
    });
    let float = digits.parse::<f64>().ok().filter(|number| *number == 0.0 || (1e-4..1e21).contains(&number.abs()));
    Ok(integer
        .map(|number| number.to_string())
        .or(float.map(|number| number.to_string()))
        .unwrap_or_else(|| text.into()))
}

fn with_values(variables: &BTreeMap<String, Option<String>>) -> Values {
    variables.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect()
}

/// Zero stands for the default.
fn duration_at(node: &Node, key: &str) -> Result<Option<Duration>, String> {
    let Some(value) = node.get(key) else { return Ok(None) };
    let time =
        parse_time(value.text()?).map_err(|_| value.error(format_args!("`{key}` is a duration, such as 1m30s")))?;
    Ok(Some(time).filter(|time| !time.is_zero()))
}

impl Project<'_> {
    pub fn containers(&mut self, name: &str, service: &Node) -> Result<Vec<Container>, String> {
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
            return Err(service.error("the name of a service has only letters, digits, `.`, `_` and `-`"));
        }
        self.idle.check(service, &keys::SERVICE)?;

        let mut replicas = service.number_at("scale")?.unwrap_or(1);
        if let Some(deploy) = service.get("deploy") {
            self.idle.check(deploy, &keys::DEPLOY)?;
            replicas = deploy.number_at("replicas")?.unwrap_or(replicas);
        }
        if replicas > MOST_REPLICAS {
            return Err(service.error(format_args!("a service has at most {MOST_REPLICAS} replicas")));
        }

        let mut all = Vec::new();
        for number in 1..=replicas {
            let mut container = self.container(name, service)?;
            if replicas > 1 || ["test", "localhost"].contains(&name) {
                container.host = format!("{name}-{number}");
            }
            self.add_names(&mut container, service, number)?;
            all.push(container);
        }
        Ok(all)
    }

    fn container(&mut self, name: &str, service: &Node) -> Result<Container, String> {
        let stop_signal = service.get("stop_signal").map(|node| {
            signal_number(node.text()?).ok_or_else(|| node.error("`stop_signal` is a name such as SIGINT, or a number"))
        });
        let directory = service.get("working_dir").map(|node| {
            absolute(node.text()?).map_err(|_| node.error("`working_dir` is an absolute path without `..`"))
        });

        let container = Container {
            host: name.into(),
            service: name.into(),
            place: service.place(),
            image: self.image(name, service)?,
            entrypoint: self.command(service, "entrypoint")?,
            command: self.command(service, "command")?,
            environment: self.environment(name, service)?,
            identity: self.identity(service)?,
            input: Input::of(service.flag_at("stdin_open")? == Some(true), service.flag_at("tty")? == Some(true)),
            limits: self.limits(service)?,
            directory: directory.transpose()?,
            network: self.network(service)?,
            ports: ports::declared(service),
            published: ports::published(service),
            mounts: self.mounts(service)?,
            volumes_from: service
                .items_at("volumes_from")
                .iter()
                .map(|entry| self.lender(entry))
                .collect::<Result<_, _>>()?,
            sysctls: self.sysctls(service)?,
            depends_on: self.dependencies(service)?,
            healthcheck: self.healthcheck(service)?,
            restart: self.restart(service)?,
            stop_signal: stop_signal.transpose()?,
            has_init: service.flag_at("init")?.unwrap_or_default(),
            is_read_only: service.flag_at("read_only")?.unwrap_or_default(),
        };

        let secrets = &mut self.variables.deployment.secrets;
        let words = container.entrypoint.iter().chain(&container.command).flatten();
        secrets.add_command(&Vec::from_iter(words.cloned()));
        secrets.add_command(container.healthcheck.test.as_deref().unwrap_or_default());
        Ok(container)
    }

    fn image(&mut self, name: &str, service: &Node) -> Result<String, String> {
        let files: String =
            self.options.files.iter().map(|file| format!(" -f {}", shell_word(&file.to_string_lossy()))).collect();
        let build = service.get("build").map(|_| format!("docker compose{files} build {name}"));
        let at = service.get("image").unwrap_or(service);

        let image = match service.text_at("image")?.filter(|image| !image.is_empty()) {
            Some(image) => image.to_owned(),
            None if build.is_some() => format!("{}-{name}", self.name),
            None => {
                return Err(
                    at.error(format_args!("the service `{name}` needs `image` or `build`; is a variable not set?"))
                );
            }
        };

        let known = self.variables.deployment.images.entry(image.clone()).or_insert(ImageUse::at(at.place()));
        known.build = known.build.take().or(build);
        Ok(image)
    }

    fn command(&mut self, service: &Node, key: &str) -> Result<Option<Vec<String>>, String> {
        let Some(node) = service.get(key) else { return Ok(None) };
        let Ok(text) = node.text() else { return node.texts().map(Some) };

        let (words, is_cut) =
            split_words(text).ok_or_else(|| node.error(format_args!("a quote in `{key}` is not closed")))?;
        if is_cut {
            let why = format!("no shell runs `{key}`, so it ends at the first of `;&|<>`, as in Compose");
            self.variables.deployment.warnings.insert(node.error(why));
        }
        Ok(Some(words))
    }

    fn environment(&mut self, name: &str, service: &Node) -> Result<BTreeMap<String, Option<String>>, String> {
        let mut own = BTreeMap::new();
        for (key, node) in service.entries_at("environment")? {
            let value = if node.is_null() { self.variables.get(key) } else { Some(variable_text(node)?) };
            self.variables.deployment.secrets.add_if_credential(key, value.as_deref().unwrap_or_default());
            own.insert(key.to_owned(), value);
        }

        // A file may refer to those variables.
        let fixed = with_values(&own);
        let mut from_files = fixed.clone();
        for entry in service.items_at("env_file") {
            if entry.is_map() {
                self.idle.check(entry, &keys::ENV_FILE)?;
            }
            let path = self.variables.path(entry, entry.get("path").unwrap_or(entry).text()?);
            if entry.flag_at("required")? != Some(false) || path.exists() {
                let is_raw = entry.text_at("format")? == Some("raw");
                self.variables.read_file(&path, is_raw, &mut from_files, &fixed).map_err(|why| entry.error(why))?;
            }
        }

        let mut all = BTreeMap::from_iter(from_files.into_iter().map(|(key, value)| (key, Some(value))));
        all.extend(own);
        self.variables.deployment.environments.insert(name.into(), with_values(&all));
        Ok(all)
    }

    fn dependencies(&mut self, service: &Node) -> Result<BTreeMap<String, Condition>, String> {
        let mut named = Vec::new();
        if let Some(mode) = service.get("network_mode") {
            named.extend(self.network_owner(mode)?.map(|owner| (owner, mode)));
        }
        for link in service.items_at("links") {
            named.push((link.text()?.split(':').next().unwrap_or_default(), link));
        }
        for (name, dependency) in service.entries_at("depends_on")? {
            self.idle.check(dependency, &keys::DEPENDENCY)?;
            named.push((name, dependency));
        }

        let mut all = BTreeMap::new();
        for entry in service.items_at("volumes_from") {
            all.insert(self.lender(entry)?, Condition::Started);
        }
        for (name, node) in named {
            let condition = match node.text_at("condition")? {
                None | Some("service_started") => Condition::Started,
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                Some(_) => {
                    return Err(
                        node.error("`condition` is service_started, service_healthy or service_completed_successfully")
                    );
                }
            };

            if self.services.contains_key(name) {
                all.insert(name.into(), condition);
            } else if node.flag_at("required")? != Some(false) {
                return Err(node.error(format_args!("there is no service `{name}`, or its profile is not enabled")));
            }
        }
        Ok(all)
    }

    fn healthcheck(&mut self, service: &Node) -> Result<Healthcheck, String> {
        let Some(check) = service.get("healthcheck") else { return Ok(Healthcheck::default()) };
        self.idle.check(check, &keys::HEALTHCHECK)?;

        let test = match check.get("test") {
            _ if check.flag_at("disable")? == Some(true) => Some(vec!["NONE".into()]),
            Some(test) if let Ok(line) = test.text() => Some(vec!["CMD-SHELL".into(), line.into()]),
            Some(test) => match check.texts_at("test")?[..] {
                [] => None,
                ["NONE", ..] | ["CMD" | "CMD-SHELL", _, ..] => Some(test.texts()?),
                _ => return Err(test.error("a list in `test` is NONE, or CMD or CMD-SHELL and a command")),
            },
            None => None,
        };

        Ok(Healthcheck {
            test,
            interval: duration_at(check, "interval")?,
            timeout: duration_at(check, "timeout")?,
            start_period: duration_at(check, "start_period")?,
            start_interval: duration_at(check, "start_interval")?,
            retries: check.number_at("retries")?,
        })
    }

    fn restart(&mut self, service: &Node) -> Result<Restart, String> {
        let (node, name, attempts) =
            match (service.get("deploy").and_then(|deploy| deploy.get("restart_policy")), service.get("restart")) {
                (Some(policy), _) => {
                    self.idle.check(policy, &keys::RESTART_POLICY)?;
                    (
                        policy,
                        policy.text_at("condition")?.unwrap_or("any"),
                        policy.text_at("max_attempts")?.unwrap_or("0"),
                    )
                }
                (None, Some(node)) => {
                    let (name, attempts) = node.text()?.split_once(':').unwrap_or((node.text()?, "0"));
                    (node, name, attempts)
                }
                (None, None) => return Ok(Restart::No),
            };

        match (name, attempts.parse()) {
            ("" | "no" | "none", _) => Ok(Restart::No),
            ("always" | "unless-stopped" | "any", _) => Ok(Restart::Always),
            ("on-failure", Ok(attempts)) => Ok(Restart::OnFailure(Some(attempts).filter(|most| *most > 0))),
            _ => Err(node.error("a restart policy is \"no\", always, on-failure, on-failure:N or unless-stopped")),
        }
    }
}
