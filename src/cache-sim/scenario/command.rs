//! Command lines that a `run` step types, as an operator would.
//!
//! Rule: a line is parsed when the file is read, so that a typing error is found there and not in the middle of a run.
//! Lines with `kubectl` are typed on the user's host, others on a member of the cluster.

use std::fmt;
use std::str::FromStr;

use stormglass_cache::client::{CommandError, OperatorCommand};
use stormglass_kube::kubectl;
use stormglass_kube::quantity::text_value;

use super::diagnostic::closest;
use crate::shell::{Call, Line};

/// Starts a program of Tachyon on the host where it is typed.
pub const START: &str = "tachyon-start.sh";

/// Starts all masters of Alluxio.
pub const START_ALLUXIO: &str = "alluxio-start.sh";

/// Ends a command that may fail.
pub const MAY_FAIL: &str = " || true";

/// The programs that can be typed. `echo` is the shell's own.
const PROGRAMS: [&str; 9] = ["kubectl", "goosefs", "alluxio", "jindo", "tachyon", START, START_ALLUXIO, "echo", "true"];

/// What kubectl can do here.
const KUBECTL: &str = "get, describe, create, apply, patch, delete, exec, logs, taint, label, cordon, uncordon, drain, scale, set image, rollout, wait";

/// A command line as it was typed and what it means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandLine {
    text: String,
    line: Line,
    kubectl: bool,
}

impl CommandLine {
    /// What it means.
    pub const fn line(&self) -> &Line {
        &self.line
    }

    /// As it was typed; with single spaces unless something is quoted.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether it is typed on the user's host.
    pub(crate) const fn uses_kubectl(&self) -> bool {
        self.kubectl
    }

    /// Whether it has a [`MastersCommand`].
    pub(crate) fn acts_on_masters(&self) -> bool {
        let is_one = |call: &Call| MastersCommand::parse(&call.program, call.words.as_deref().unwrap_or_default());
        self.line.calls().iter().any(|call| is_one(call).is_some())
    }
}

impl FromStr for CommandLine {
    type Err = String;

    /// The error says what is wrong, and after a semicolon what to write instead.
    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Err(CommandError::Empty.to_string());
        }
        let plain = !text.contains(['\'', '"', '\\', '\n']);
        let text = if plain { text.split_whitespace().collect::<Vec<_>>().join(" ") } else { text.trim().to_owned() };
        let line: Line = text.parse().map_err(|error: crate::shell::LineError| error.to_string())?;
        let calls = line.calls();
        for call in &calls {
            check(call)?;
        }
        let runs = |names: &[&str]| calls.iter().any(|call| names.contains(&call.program.as_str()));
        let inside = runs(&OperatorCommand::PROGRAMS) || runs(&[START, START_ALLUXIO]);
        if inside && runs(&["kubectl"]) {
            return Err("kubectl and the cache's commands run on different hosts; write two steps".into());
        }
        Ok(Self { text, line, kubectl: !inside })
    }
}

/// A command that acts on the hosts of all masters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MastersCommand {
    Format,
    Start { backup: Option<String> },
}

impl MastersCommand {
    pub const FORMAT: &str = "alluxio formatMasters";

    /// None if it is another command.
    pub fn parse(program: &str, words: &[String]) -> Option<Result<Self, String>> {
        Some(match (program, &Vec::from_iter(words.iter().map(String::as_str))[..]) {
            ("alluxio", ["formatMasters"]) => Ok(Self::Format),
            ("alluxio", ["formatMasters", ..]) => Err(format!("too many arguments; write `{}`", Self::FORMAT)),
            (START_ALLUXIO, ["masters"]) => Ok(Self::Start { backup: None }),
            (START_ALLUXIO, ["-i", uri, "masters"]) => Ok(Self::Start { backup: Some((*uri).into()) }),
            (START_ALLUXIO, ["-i", "masters"]) => Err("`-i` has no value; check that the backup printed a URI".into()),
            (START_ALLUXIO, _) => Err(format!("unknown arguments; write `{START_ALLUXIO} [-i BACKUP] masters`")),
            _ => return None,
        })
    }
}

/// Refuses what could never run.
fn check(call: &Call) -> Result<(), String> {
    let program = call.program.as_str();
    if let Some(parsed) = call.words.as_ref().and_then(|words| MastersCommand::parse(program, words)) {
        return parsed.map(drop);
    }
    match (program, &call.words) {
        ("echo" | "true", _) | (_, None) if PROGRAMS.contains(&program) => Ok(()),
        ("kubectl", Some(words)) => kubectl::check(words).map_err(|error| {
            let text = error.to_string();
            let line = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
            let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
            format!("kubectl: {line}; known are {KUBECTL}")
        }),
        ("goosefs" | "alluxio" | "jindo" | "tachyon", Some(words)) => operator(program, words),
        (START, Some(words)) => match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            ["master"] | ["worker", "Mount" | "SudoMount" | "NoMount"] => Ok(()),
            _ => Err(format!("{START} starts one program; write `{START} master` or `{START} worker SudoMount`")),
        },
        ("sleep", _) => Err("sleep: command not found; write a step `wait: 10s`".into()),
        ("cd" | "mkdir" | "cat", _) => Err(format!(
            "{program}: command not found; leave it out: files are those of `manifests` and `kubernetes.files`"
        )),
        _ => Err(match closest(program, PROGRAMS) {
            Some(known) => format!("{program}: command not found; did you mean `{known}`?"),
            None => {
                format!("{program}: command not found; write `kubectl`, `goosefs`, `alluxio`, `jindo` or `tachyon`")
            }
        }),
    }
}

fn operator(program: &str, words: &[String]) -> Result<(), String> {
    let words: Vec<String> = std::iter::once(program.to_owned()).chain(words.iter().cloned()).collect();
    let error = match OperatorCommand::parse(&words) {
        Ok(_) => return Ok(()),
        Err(error) => error,
    };
    let all: Vec<String> = OperatorCommand::all().chain([MastersCommand::FORMAT.into()]).collect();
    // What it was given is no part of a slip in its name.
    let typed: Vec<&str> = words.iter().map(String::as_str).take_while(|word| !word.starts_with('/')).collect();
    match closest(&typed.join(" "), all.iter().map(String::as_str)) {
        Some(known) if matches!(error, CommandError::Unknown { .. }) => {
            let error = error.to_string();
            let wrong = error.split("; ").next().unwrap_or("no such command");
            Err(format!("{wrong}; did you mean `{known}`?"))
        }
        _ => Err(error.to_string()),
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

text_value!(
    CommandLine,
    "CommandLine",
    "a command such as `kubectl get pod` or `goosefs fs masterInfo`",
    r"(kubectl|goosefs|jindo|(alluxio|tachyon)(-start\.sh)?|echo) ",
    "A command line, of `kubectl` (on the user's host) or of the cache: `goosefs fs ls /`, `alluxio fsadmin report`, `jindo fs -report`, `tachyon tfs ls /`. With `&&`, `||`, `;`, variables, `$(…)`, quotes, and `| awk`, `grep`, `head`, `tail` or `wc`."
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_do_not_matter_and_slips_are_mended() {
        let line: CommandLine = "  goosefs  fs masterInfo ".parse().expect("legal");
        assert_eq!((line.text(), line.uses_kubectl()), ("goosefs fs masterInfo", false));
        let error = "goosefs fs masterinfo".parse::<CommandLine>().expect_err("a slip");
        assert_eq!(error, "fs masterinfo is an unknown command; did you mean `goosefs fs masterInfo`?");
        for text in ["", "goosefs", "goosefs fs masterInfo; rm -rf /", "kubectl", "kubectl fly", "kubectl get -q"] {
            assert!(text.parse::<CommandLine>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_documents_lines_are_typed_on_the_users_host() {
        for text in [
            "master_node=$(kubectl get pod -o wide | awk '/demo-jindofs-master-0/ {print $7}')",
            "kubectl taint node $master_node test-jindofs-master=reschedule:NoSchedule",
            "kubectl taint node $master_node test-jindofs-master-",
            "kubectl delete -f pod.yaml && kubectl create -f pod.yaml",
            "kubectl exec -it nginx -- ls /data",
            "kubectl exec -ti hbase-master-0 bash",
            "kubectl logs fluid-copy-test-b7fbq",
            "kubectl get pod -n fluid-system",
            "kubectl delete -f .",
            "echo $master_node",
        ] {
            let line: CommandLine = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
            assert!(line.uses_kubectl(), "{text}");
            assert_eq!(line.to_string(), text);
        }
    }

    #[test]
    fn other_programs_are_refused_by_name() {
        for (text, error) in [
            ("kubctl get pod", "kubctl: command not found; did you mean `kubectl`?"),
            (
                "kubectl get pod && rm -rf /",
                "rm: command not found; write `kubectl`, `goosefs`, `alluxio`, `jindo` or `tachyon`",
            ),
            ("x=$(jindo fs ls)", "fs ls is an unknown command; did you mean `jindo fs -ls`?"),
            ("goosefs fs lss /hbase", "fs lss /hbase is an unknown command; did you mean `goosefs fs ls`?"),
            ("goosefs fs ls -x /", "Unrecognized option: -x"),
            (
                "tachyon-start.sh all",
                "tachyon-start.sh starts one program; write `tachyon-start.sh master` or `tachyon-start.sh worker SudoMount`",
            ),
            ("alluxio-start.sh all", "unknown arguments; write `alluxio-start.sh [-i BACKUP] masters`"),
            ("alluxio formatMaster", "formatMaster is an unknown command; did you mean `alluxio formatMasters`?"),
            ("sleep 5", "sleep: command not found; write a step `wait: 10s`"),
            (
                "kubectl get pod && goosefs fs masterInfo",
                "kubectl and the cache's commands run on different hosts; write two steps",
            ),
            ("kubectl get 'pod", "column 13: this quote is not closed; write `'` at its end"),
        ] {
            assert_eq!(text.parse::<CommandLine>().expect_err(text), error, "{text}");
        }
    }
}
