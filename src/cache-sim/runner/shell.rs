//! Who runs the simple commands of a line: the user's shell with `kubectl`, or a member's with the cache's programs.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use stormglass_cache::client::OperatorCommand;
use stormglass_kube::client::Client;
use stormglass_kube::kubectl::Kubectl;
use stormglass_kube::release::Release;

use super::restore::Requests;
use crate::base::lock;
use crate::deployment::cluster::{MASTER_PORT, WORKER_PORT};
use crate::deployment::kubernetes::{API, kinds};
use crate::rt::net::{TcpListener, lookup_host};
use crate::scenario::command::START;
use crate::scenario::target::Role;
use crate::shell::{Output, Runner, Stream, Variables};
use crate::workload::Operator;

/// What bash gives for a program that is not there.
const NO_PROGRAM: u8 = 127;

type Status<'a> = Pin<Box<dyn Future<Output = u8> + Send + 'a>>;

/// The files that `kubectl -f` finds.
#[derive(Debug, Clone, Default)]
pub(super) struct Files(pub Arc<BTreeMap<String, String>>);

impl Files {
    /// By the path as listed, or by base name; `.` is all files.
    pub(super) fn text(&self, path: &str) -> Option<String> {
        let all = &self.0;
        if path == "." || path == "./" {
            return (!all.is_empty()).then(|| all.values().map(String::as_str).collect::<Vec<_>>().join("\n---\n"));
        }
        let path = path.strip_prefix("./").unwrap_or(path);
        let base = |name: &&String| name.rsplit('/').next() == Some(path);
        let found = all.get(path).or_else(|| all.get(all.keys().find(base)?));
        found.cloned()
    }
}

/// The shell of the user's host.
pub(super) struct UserShell {
    kubectl: Kubectl,
    files: Files,
}

impl UserShell {
    pub(super) fn new(files: Files, release: Release) -> Self {
        let kubectl = Kubectl::new(Client::new(API), Arc::new(kinds())).of(release);
        Self { kubectl, files }
    }

    async fn kubectl(&self, words: &[String], output: Output<'_>) -> u8 {
        let files = |path: &str| self.files.text(path);
        let stream = |text: &str| {
            if text.starts_with("Warning: ") || text.starts_with("error when ") { Stream::Err } else { Stream::Out }
        };
        match self.kubectl.run(words, &files, &|text| output(stream(text), text)).await {
            Ok(()) => 0,
            Err(error) => {
                output(Stream::Err, &format!("{error}\n"));
                error.exit_code()
            }
        }
    }
}

impl Runner for UserShell {
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Status<'a> {
        Box::pin(async move {
            match words[0].as_str() {
                "kubectl" => self.kubectl(&words[1..], output).await,
                _ => other(&words, output),
            }
        })
    }
}

/// Hosts whose programs a typed command wants started.
pub(super) type Starts = Arc<Mutex<Vec<String>>>;

/// The shell of a host of the cluster.
pub(super) struct MemberShell {
    pub operator: Operator,
    /// Where it is typed, and what runs there.
    pub host: (String, Role),
    pub variables: Arc<Variables>,
    pub starts: Starts,
    pub requests: Requests,
}

impl MemberShell {
    /// `tachyon-start.sh`, in the words of 0.5.
    async fn start(&self, words: &[String], output: Output<'_>) -> u8 {
        let (host, role) = &self.host;
        let what = words.get(1).map(String::as_str).unwrap_or_default();
        let due = if what == "master" { Role::Master } else { Role::Worker };
        if *role != due {
            output(Stream::Err, &format!("{START}: {host} has no {what} here; type it on another host\n"));
            return 1;
        }
        let named = lock(&self.variables).get("TACHYON_MASTER_ADDRESS").filter(|own| !own.is_empty()).cloned();
        let (name, port) = match due {
            Role::Master => (named.unwrap_or_else(|| host.clone()), MASTER_PORT),
            _ => (host.clone(), WORKER_PORT),
        };
        output(Stream::Out, &format!("Starting {what} @ {name}\n"));
        // The program's log would say it, and nobody looks there before an hour has passed.
        if listens(&format!("{name}:{port}")).await.is_err() {
            output(Stream::Err, &format!("Could not create ServerSocket on address {name}:{port}.\n"));
            return 1;
        }
        lock(&self.starts).push(host.clone());
        0
    }
}

/// Whether this host could be reached there.
async fn listens(address: &str) -> io::Result<()> {
    let own = lookup_host(address).await?;
    let first = own.first().ok_or(io::ErrorKind::AddrNotAvailable)?;
    TcpListener::bind(*first).await.map(drop)
}

impl Runner for MemberShell {
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Status<'a> {
        Box::pin(async move {
            if words[0] == START {
                return self.start(&words, output).await;
            }
            if let Some(status) = self.requests.run(&words, output).await {
                return status;
            }
            if !OperatorCommand::PROGRAMS.contains(&words[0].as_str()) {
                return other(&words, output);
            }
            let printed = self.operator.run(&words).await;
            output(Stream::Out, &printed.text);
            printed.status
        })
    }
}

pub(crate) fn other(words: &[String], output: Output<'_>) -> u8 {
    if words[0] == "true" {
        return 0;
    }
    if words[0] == "echo" {
        output(Stream::Out, &format!("{}\n", words[1..].join(" ")));
        return 0;
    }
    output(Stream::Err, &format!("bash: {}: command not found\n", words[0]));
    NO_PROGRAM
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_by_path_and_by_name() {
        let files = [("a/pod.yaml", "a"), ("b/pod.yaml", "b"), ("c.yaml", "c")];
        let files = Files(Arc::new(files.map(|(name, text)| (name.to_owned(), text.to_owned())).into()));
        for (path, text) in [
            ("b/pod.yaml", Some("b")),
            ("pod.yaml", Some("a")),
            ("./c.yaml", Some("c")),
            (".", Some("a\n---\nb\n---\nc")),
            ("d.yaml", None),
            ("yaml", None),
        ] {
            assert_eq!(files.text(path).as_deref(), text, "{path}");
        }
        assert_eq!(Files::default().text("."), None);
    }
}
