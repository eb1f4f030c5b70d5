//! The commands that back up and restore the metadata of real Alluxio, whose masters are hosts, and those that recover files afterwards.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use super::Upstream;
use super::losses::Move;
use super::workload::Clients;
use crate::base::lock;
use crate::outcome::Screen;
use crate::rt::time::timeout;
use crate::runner::restore::{Requests, backup_path, no_such_backup, start_masters};
use crate::runner::shell::other;
use crate::runner::{End, Runner};
use crate::scenario::command::{MastersCommand, START_ALLUXIO};
use crate::scenario::{Role, Run, Step};
use crate::shell::{self, Call, Output, Stream, TIMED_OUT};

/// `alluxio.master.backup.directory`.
const DEFAULT_DIRECTORY: &str = "/alluxio_backups";

#[derive(Clone)]
pub struct Backup {
    /// As the masters see it.
    uri: String,
    taken: Move,
}

/// By their paths in the under-store.
pub type Backups = Arc<Mutex<BTreeMap<String, Backup>>>;

/// The arguments of `alluxio fsadmin backup`, if these are its words after the program.
fn backup_arguments(words: &[String]) -> Option<&[String]> {
    words.split_at_checked(2).filter(|(command, _)| *command == ["fsadmin", "backup"]).map(|(_, rest)| rest)
}

/// Whether the step has only commands that run here.
pub fn is_supported(run: &Run) -> bool {
    let runs = |call: &Call| match (call.program.as_str(), &call.words) {
        ("echo" | "true" | START_ALLUXIO, _) => true,
        ("alluxio", Some(words)) => {
            backup_arguments(words).is_some() || MastersCommand::parse("alluxio", words).is_some()
        }
        _ => false,
    };
    run.command.line().calls().iter().all(runs)
}

/// The class and the arguments of a command that recovers forgotten files, if these are its words after the program.
fn recovery_request(words: &[String]) -> Option<Vec<String>> {
    let (class, arguments) = match words {
        [fs, name, arguments @ ..] if fs == "fs" && name == "loadMetadata" => ("LoadMetadata", arguments),
        // Any other `rm` would remove files behind the back of the oracles.
        [fs, name, arguments @ ..]
            if fs == "fs" && name == "rm" && arguments.iter().any(|word| word == "--alluxioOnly") =>
        {
            ("Rm", arguments)
        }
        _ => return None,
    };
    Some([&["shell".into(), class.into()], arguments].concat())
}

/// Whether the step only recovers forgotten files. Such a step runs on Kubernetes too.
pub fn is_recovery(run: &Run) -> bool {
    let recovers =
        |call: &Call| call.program == "alluxio" && call.words.as_deref().and_then(recovery_request).is_some();
    run.command.line().calls().iter().all(recovers)
}

struct Shell {
    clients: Arc<Clients>,
    backups: Backups,
    requests: Requests,
}

impl Shell {
    /// The file goes into the under-store even with `--local`: live, any other path would be this machine's.
    async fn backup(&self, arguments: &[String]) -> Result<String, String> {
        let directory = arguments.iter().find(|word| !word.starts_with('-')).map_or(DEFAULT_DIRECTORY, String::as_str);
        let is_plain =
            |part: &str| part != ".." && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        if !directory.starts_with('/') || !directory.split('/').all(is_plain) {
            return Err("name an absolute directory of letters, digits and `._-`, without `..`".into());
        }
        let all = &self.clients;
        let taken = Move::clients(&all.epoch, all.recorder.now());
        let answer = all.doors.administer(&["backup".into(), directory.into()]).await?;
        let [uri, entries] = <[String; 2]>::try_from(answer).map_err(|_| format!("cannot write to {directory}"))?;
        let path = format!("{}/{}", directory.trim_end_matches('/'), uri.rsplit('/').next().unwrap_or_default());
        lock(&self.backups).insert(path.clone(), Backup { uri, taken });
        Ok(format!("Backup URI         : file://{path}\nBackup Entry Count : {entries}\n"))
    }
}

impl shell::Runner for Shell {
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Pin<Box<dyn Future<Output = u8> + Send + 'a>> {
        Box::pin(async move {
            if let Some(status) = self.requests.run(&words, output).await {
                return status;
            }
            if words[0] != "alluxio" {
                return other(&words, output);
            }

            let result = if let Some(arguments) = backup_arguments(&words[1..]) {
                self.backup(arguments).await
            } else if let Some(request) = recovery_request(&words[1..]) {
                self.clients.doors.administer(&request).await.map(|_| String::new())
            } else {
                return other(&words, output);
            };
            match &result {
                Ok(text) => output(Stream::Out, text),
                Err(why) => output(Stream::Err, &format!("alluxio: {why}\n")),
            }
            result.is_err().into()
        })
    }
}

impl Runner<'_, Upstream<'_>> {
    /// Runs a line that [`is_supported`] on the clients' host.
    pub(super) fn type_command(&mut self, run: &Run) -> Result<(), End> {
        let (at, command, line) = (self.now(), run.command.to_string(), run.command.line().clone());
        let (clients, backups) = (self.system.clients.clone(), self.system.backups.clone());
        let shell = Shell { clients, backups, requests: Requests::default() };
        let (requests, variables, bound) = (shell.requests.clone(), self.variables.clone(), Step::COMMAND_BOUND);
        let (ended, text): (Arc<Mutex<Option<u8>>>, Arc<Mutex<String>>) = Default::default();
        let (status, printed) = (ended.clone(), text.clone());
        self.system.place.spawn(Box::pin(async move {
            let print = |_, piece: &str| lock(&printed).push_str(piece);
            let ran = timeout(bound, shell::run(&line, &shell, &variables, &print)).await;
            *lock(&status) = Some(ran.unwrap_or(TIMED_OUT));
        }));
        self.wait_for(2 * bound, |runner| {
            requests.answer(|asked| runner.carry_out(asked));
            lock(&ended).is_some()
        })?;
        let (name, took) = (run.name.clone().unwrap_or_else(|| command.clone()), self.now().since(at));
        let (status, text) = (lock(&ended).unwrap_or(TIMED_OUT), lock(&text).clone());
        self.show_screen(Screen { name, command, host: "clients".into(), at, took, status, text });
        Ok(())
    }

    fn carry_out(&mut self, command: MastersCommand) -> Result<(), String> {
        self.require_stopped_masters()?;
        match command {
            MastersCommand::Format => {
                for master in self.cluster.of(Role::Master) {
                    self.system.place.wipe(master);
                    self.cluster.members[master].storage += 1;
                }
                self.system.start_from = None;
                self.system.losses.format(self.cluster.of(Role::Master), self.now());
            }
            MastersCommand::Start { backup } => {
                if let Some(uri) = backup {
                    let backup = lock(&self.system.backups).get(backup_path(&uri)).cloned();
                    let backup = backup.ok_or_else(|| no_such_backup(&uri))?;
                    self.system.start_from = Some(backup.uri);
                    let is_formatted = self.system.losses.start_from(backup.taken);
                    self.note_restore(&uri, is_formatted);
                }
                self.inject(&start_masters());
            }
        }
        Ok(())
    }
}
