//! The shell that `kubectl exec -it POD bash` opens in a container.
//!
//! Each of its lines becomes a `kubectl exec` of its own, so a saved session is an ordinary scenario. This module carries the working
//! directory and the variables from one line to the next.

use std::collections::BTreeMap;

use stormglass_cache::client::OperatorCommand;
use stormglass_cache_sim::outcome::Screen;
use stormglass_cache_sim::shell::Line;

use crate::driver::shell_word;

const SHELLS: [&str; 4] = ["ash", "bash", "dash", "sh"];
/// The flags of `kubectl exec` whose value is the next word.
const VALUED_FLAGS: [&str; 4] = ["-c", "--container", "-n", "--namespace"];
/// Begins each line of output that reports the shell's state, and is not for the user.
const STATE: &str = "stormglass-state:";
/// The name under which the working directory is reported.
const DIRECTORY: &str = "PWD";
/// What kubectl adds to the output of a command that fails.
const TERMINATED: &str = "command terminated with exit code ";

/// An open shell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerShell {
    pod: String,
    /// The flags that choose the namespace and the container.
    flags: Vec<String>,
    program: String,
    /// None until a line has changed it.
    directory: Option<String>,
    variables: BTreeMap<String, String>,
    status: u8,
}

impl ContainerShell {
    /// The shell that a line opens, if the line is a `kubectl exec` of a shell with standard input and no script.
    pub fn opened_by(text: &str) -> Option<Self> {
        let calls = text.parse::<Line>().ok()?.calls();
        let [call] = &calls[..] else { return None };
        let mut words = call.words.as_ref().filter(|_| call.program == "kubectl")?.iter();

        let mut flags = Vec::new();
        let mut operands = Vec::new();
        let mut has_input = false;
        while let Some(word) = words.next() {
            match word.as_str() {
                "--" => operands.extend(words.by_ref()),
                "-i" | "-it" | "-ti" | "--stdin" | "--stdin=true" => has_input = true,
                "-t" | "--tty" | "--tty=true" => {}
                flag if VALUED_FLAGS.contains(&flag) => flags.extend([word.clone(), words.next()?.clone()]),
                flag if flag.starts_with('-') => flags.push(word.clone()),
                _ => operands.push(word),
            }
        }

        let [verb, pod, program, options @ ..] = &operands[..] else { return None };
        let is_interactive = options.iter().all(|option| ["-i", "-l", "--login"].contains(&option.as_str()));
        if *verb != "exec" || !has_input || !is_shell(program) || !is_interactive {
            return None;
        }

        let pod = (*pod).clone();
        Some(Self { pod, flags, program: (*program).clone(), directory: None, variables: BTreeMap::new(), status: 0 })
    }

    pub fn prompt(&self) -> String {
        let prompt =
            format!("root@{}:{}# ", self.pod.trim_start_matches("pod/"), self.directory.as_deref().unwrap_or("/"));
        crate::base::visible_line(&prompt).into_owned()
    }

    /// The command for the user's host that runs a line of this shell.
    pub fn command(&self, line: &str) -> String {
        let place = Vec::from_iter(self.flags.iter().chain([&self.pod]).map(|word| shell_word(word))).join(" ");
        let exec = format!("kubectl exec -t {place} --");

        // The checks recognize a command of the cache by its words, so it must not be quoted.
        let program = line.split_whitespace().next().and_then(|word| word.rsplit('/').next()).unwrap_or_default();
        if OperatorCommand::PROGRAMS.contains(&program) {
            return format!("{exec} {}", line.trim());
        }

        format!("{exec} {} -c {}", shell_word(&self.program), quoted(&self.script(line.trim())))
    }

    /// The line, after the commands that bring the state back, and before those that report its changes.
    fn script(&self, line: &str) -> String {
        let mut script = String::new();
        if let Some(directory) = &self.directory {
            script += &format!("cd {}; ", quoted(directory));
        }
        for (name, value) in &self.variables {
            script += &format!("export {name}={}; ", quoted(value));
        }
        if line.contains("$?") {
            script += &format!("{} -c 'exit {}'; ", self.program, self.status);
        }
        script += line;

        let changed = changed_names(line);
        if changed.is_empty() {
            return script;
        }

        // The line may end with a comment.
        script += "\nstormglass_status=$?; ";
        for name in changed {
            let value = if name == DIRECTORY { "$(pwd)".into() } else { format!("${name}") };
            script += &format!("echo \"{STATE}{name}={value}\"; ");
        }
        script + "exit $stormglass_status"
    }

    /// Takes the state out of a command's output. Returns false if the container is gone.
    pub fn read(&mut self, screen: &mut Screen) -> bool {
        self.status = screen.status;
        let has_run = screen.status == 0 || screen.text.contains(TERMINATED);
        let is_refused = screen.text.starts_with("Error from server") || screen.text.starts_with("error: ");

        let mut shown = String::new();
        for line in screen.text.split_inclusive('\n') {
            if line.starts_with("Defaulted container ") {
                continue;
            }

            let (text, state) = line.split_once(STATE).unwrap_or((line, ""));
            shown += text.split(TERMINATED).next().unwrap_or(text);
            match state.trim_end_matches('\n').split_once('=') {
                Some((DIRECTORY, directory)) => self.directory = Some(directory.to_owned()),
                Some((name, "")) => _ = self.variables.remove(name),
                Some((name, value)) if is_name(name) => _ = self.variables.insert(name.to_owned(), value.to_owned()),
                _ => {}
            }
        }

        screen.text = shown;
        has_run || !is_refused
    }
}

/// Whether a word names a shell, with or without its directory.
pub fn is_shell(word: &str) -> bool {
    SHELLS.contains(&word.strip_prefix("/usr").unwrap_or(word).trim_start_matches("/bin/"))
}

fn is_name(word: &str) -> bool {
    word.starts_with(|first: char| !first.is_ascii_digit())
        && word.chars().all(|own| own.is_ascii_alphanumeric() || own == '_')
}

/// The variables that a line may change. A name too many does no harm.
fn changed_names(line: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for command in line.split([';', '&', '|', '{']) {
        let mut words =
            command.split_whitespace().skip_while(|word| ["if", "then", "else", "do"].contains(word)).peekable();
        match words.peek().copied() {
            Some("cd") => names.push(DIRECTORY),
            Some("unset") => names.extend(words.skip(1)),
            Some(first) if first == "export" || first.contains('=') => {
                names.extend(words.filter_map(|word| Some(word.split_once('=')?.0)));
            }
            _ => {}
        }
    }

    names.retain(|name| is_name(name));
    names
}

/// The simulated shell has no `$'…'`, so a text always goes between single quotes.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shell_with_input_and_without_a_script_opens() {
        for (line, opens) in [
            ("kubectl exec -ti hbase-master-0 bash", true),
            ("kubectl exec -it hbase-master-0 /bin/bash", true),
            ("kubectl -n team exec --stdin --tty pod/nginx -c app -- sh", true),
            ("kubectl exec nginx -- bash", false),
            ("kubectl exec -it nginx -- bash -c ls", false),
            ("kubectl exec -it nginx -- ls /data", false),
            ("kubectl logs -i nginx bash", false),
            ("kubectl exec -it nginx -- bash && kubectl get pod", false),
        ] {
            assert_eq!(ContainerShell::opened_by(line).is_some(), opens, "{line}");
        }
    }

    #[test]
    fn a_line_goes_to_the_container_that_was_opened() {
        let shell = ContainerShell::opened_by("kubectl -n team exec -it nginx -c app -- sh").expect("a shell");

        assert_eq!(shell.command("ls /data/*"), "kubectl exec -t -n team -c app nginx -- sh -c 'ls /data/*'");
        assert_eq!(shell.command("alluxio fs ls /"), "kubectl exec -t -n team -c app nginx -- alluxio fs ls /");
    }
}
