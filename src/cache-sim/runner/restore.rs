//! Alluxio's restore of a backup on hosts: `alluxio formatMasters`, then `alluxio-start.sh -i BACKUP masters`.
//!
//! Both act on other hosts than the shell's, so the shell asks the runner and waits for its answer.

use std::sync::{Arc, Mutex};

use super::{Runner, SLICE, Simulated, System};
use crate::base::lock;
use crate::deployment::cluster::JOURNAL_DIR;
use crate::oracle::model::within;
use crate::rt::time::sleep;
use crate::scenario::command::MastersCommand;
use crate::scenario::fault::Restart;
use crate::scenario::{Fault, Role, Target};
use crate::shell::{Output, Stream};
use crate::world::disk::DiskId;

enum Request {
    Asked(MastersCommand),
    Answered(Result<(), String>),
}

/// Where a shell leaves a command for the runner.
#[derive(Clone, Default)]
pub(super) struct Requests(Arc<Mutex<Option<Request>>>);

impl Requests {
    /// Runs the words if they are such a command, and returns its exit code.
    pub(super) async fn run(&self, words: &[String], output: Output<'_>) -> Option<u8> {
        let result = match MastersCommand::parse(&words[0], &words[1..])? {
            Ok(command) => self.ask(command).await,
            Err(usage) => Err(usage),
        };
        result.as_ref().err().inspect(|why| output(Stream::Err, &format!("{}: {why}\n", words[0])));
        Some(result.is_err().into())
    }

    async fn ask(&self, command: MastersCommand) -> Result<(), String> {
        *lock(&self.0) = Some(Request::Asked(command));
        loop {
            sleep(SLICE).await;
            if let Some(Request::Answered(result)) = lock(&self.0).take_if(|own| matches!(own, Request::Answered(_))) {
                return result;
            }
        }
    }

    /// Carries out the command that waits, if there is one.
    pub(super) fn answer(&self, carry_out: impl FnOnce(MastersCommand) -> Result<(), String>) {
        let asked = lock(&self.0).take_if(|own| matches!(own, Request::Asked(_)));
        if let Some(Request::Asked(command)) = asked {
            let result = carry_out(command);
            *lock(&self.0) = Some(Request::Answered(result));
        }
    }
}

/// The path of a backup's URI.
pub(super) fn backup_path(uri: &str) -> &str {
    uri.strip_prefix("file://").unwrap_or(uri)
}

pub(super) fn no_such_backup(uri: &str) -> String {
    format!("no backup at `{uri}`; name the URI that `alluxio fsadmin backup` printed")
}

pub(super) fn start_masters() -> Fault {
    Fault::Restart(Restart { target: Target::Masters.into(), new_address: false })
}

impl<S: System> Runner<'_, S> {
    /// Nothing else in a report tells a restore from a start with the old metadata or with none.
    pub(super) fn note_restore(&mut self, uri: &str, is_formatted: bool) {
        let (at, more) = (self.now(), if is_formatted { "" } else { "; they ignore it, because they have metadata" });
        self.outcome.notes.push(format!("at {at:.3} s the masters were given the backup {uri}{more}"));
    }

    pub(super) fn require_stopped_masters(&self) -> Result<(), String> {
        let running = self.cluster.members[self.cluster.of(Role::Master)].iter().find(|master| master.running());
        running
            .map_or(Ok(()), |own| Err(format!("{} runs; stop all masters first, with `kill: masters`", own.plan.name)))
    }
}

impl Runner<'_, Simulated<'_>> {
    pub(super) fn carry_out(&mut self, command: MastersCommand) -> Result<(), String> {
        if self.cluster.kubernetes.is_some() || self.cluster.programs().journal_host().is_some() {
            return Err("it needs masters that are hosts, each with its own journal".into());
        }
        self.require_stopped_masters()?;
        let masters = &self.cluster.members[self.cluster.of(Role::Master)];
        let disks = Vec::from_iter(masters.iter().filter_map(|master| master.disk));
        match command {
            MastersCommand::Format => {
                self.note_format();
                self.cluster.of(Role::Master).for_each(|master| self.cluster.members[master].storage += 1);
                disks.into_iter().try_for_each(|disk| self.erase_journal(disk))?;
                self.cluster.start_masters_from(None);
            }
            MastersCommand::Start { backup } => {
                if let Some(uri) = backup {
                    self.share_backup(&uri, &disks)?;
                    self.note_restore(&uri, self.journals_are_blank());
                }
                self.inject(&start_masters());
            }
        }
        Ok(())
    }

    /// Backups on the same disk stay.
    fn erase_journal(&self, disk: DiskId) -> Result<(), String> {
        let disks = &self.system.lab.disks;
        let before = disks.file_system(disk).map_err(|error| error.to_string())?;
        disks.wipe(disk).map_err(|error| error.to_string())?;
        let files = before.walk().into_iter().filter_map(|(path, bytes)| Some((path, bytes?)));
        for (path, bytes) in files.filter(|(path, _)| !within(path, JOURNAL_DIR)) {
            disks.put_file(disk, &path, bytes).map_err(|error| format!("{path}: {error}"))?;
        }
        Ok(())
    }

    /// Any master may become the leader, so each gets a copy of the file, from whichever host has it.
    fn share_backup(&mut self, uri: &str, masters: &[DiskId]) -> Result<(), String> {
        let (path, disks) = (backup_path(uri), &self.system.lab.disks);
        let read =
            |disk: &DiskId| Some((*disk, disks.look(*disk, |own| own.contents(path).map(<[u8]>::to_vec)).ok()?.ok()?));
        let mut all = self.cluster.members.iter().filter_map(|member| member.disk.as_ref());
        let (holder, bytes) = all.find_map(read).ok_or_else(|| no_such_backup(uri))?;
        for disk in masters.iter().filter(|disk| **disk != holder) {
            disks.put_file(*disk, path, &bytes).map_err(|error| format!("{path}: {error}"))?;
        }
        self.cluster.start_masters_from(Some(path.into()));
        self.note_backup(holder, path);
        Ok(())
    }
}
