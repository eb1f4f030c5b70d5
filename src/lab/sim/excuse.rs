//! Judges the end of a process. A fault excuses a deliberate stop, and never a runtime error.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::failure::{Evidence, Failure, FailureKind};
use super::process_end::{CORRUPTIONS, EndCause, ProcessEnd, Status, names_disk_error};
use super::{Host, Sim};
use crate::base::{ProcessId, SimTime};
use crate::world::disk::{DiskId, FaultId};

/// An exit code names no error, so it must come this soon after the fault. An abort must come this soon after the failed call.
const EXITS_WITHIN: Duration = Duration::from_secs(5);
/// A program that fails this soon after the crash of its child has failed because of it, and the two are one failure.
const PARENT_FOLLOWS_WITHIN: Duration = Duration::from_secs(10);

/// Why the end of a process does not fail the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Excuse {
    /// It has answered a fault's SIGTERM with an exit code.
    Sigterm,
    /// It has stopped because a fault has failed one of its disk calls.
    DiskError,
    /// The scenario lets it crash.
    MayCrash,
    /// A container waits for its peers by restarting.
    FirstBoot,
    /// A container has stopped with an error while a fault kept a peer from it, and its restart policy starts it again.
    PeerDown,
    /// `out_of_memory` has just killed it, or one of its children.
    OutOfMemory,
}

impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Sigterm => "after SIGTERM",
            Self::DiskError => "after a disk error",
            Self::MayCrash => "by `may_crash`",
            Self::FirstBoot => "in the first boot",
            Self::PeerDown => "while a peer was down",
            Self::OutOfMemory => "after `out_of_memory`",
        })
    }
}

/// A process under test that has ended.
pub struct Ended {
    /// Its host.
    pub host: String,
    /// The process of the world that it belongs to, with its parent and its children.
    pub process: ProcessId,
    /// When it has ended.
    pub at: SimTime,
    /// How it has ended.
    pub end: ProcessEnd,
    /// An excuse that only its deployment knows of.
    pub excuse: Option<Excuse>,
}

impl Ended {
    fn into_failure(self) -> Failure {
        Failure::on(&self.host, FailureKind::Crash, Evidence::End(Box::new(self.end))).at(self.at)
    }
}

/// What a Rust program's panic or error says of its end.
fn end_of(evidence: &Evidence) -> Option<ProcessEnd> {
    let (status, text) = match evidence {
        Evidence::Panic(message) => (None, message),
        Evidence::Error(error) => (Status::of_error(error), error),
        _ => return None,
    };

    // Without an exit code it is excused only if it names the error, as a panic is.
    let mut end = status.map_or(
        ProcessEnd { cause: EndCause::Panic, ..ProcessEnd::of_status(Status::Code(101)) },
        ProcessEnd::of_status,
    );
    end.names_disk_error = names_disk_error(text);
    if CORRUPTIONS.iter().any(|words| text.contains(words)) {
        end.cause = EndCause::RuntimeError;
    }
    Some(end)
}

/// A storm's fault that makes a disk return errors.
struct Failing {
    disk: DiskId,
    id: FaultId,
    /// Its position in the ledger.
    entry: usize,
}

#[derive(Default)]
pub(super) struct DiskErrors {
    faults: Vec<Failing>,
    /// A guest reports its panic, and then its exit code.
    excused: BTreeSet<ProcessId>,
}

impl DiskErrors {
    pub fn add(&mut self, faults: Vec<(DiskId, FaultId)>, entry: usize) {
        self.faults.extend(faults.into_iter().map(|(disk, id)| Failing { disk, id, entry }));
    }

    /// Whether a disk of the host ever had one.
    pub fn any_on(&self, host: &Host) -> bool {
        self.faults.iter().any(|failing| failing.disk == host.disk || host.volumes.contains(&failing.disk))
    }
}

impl Sim {
    /// After a storm's error, a new process reads what is on the disk. Linux may also keep the pages of a failed sync, which a program
    /// cannot tell from durable ones; [`Sim::disk_sync_error`] does that.
    pub(super) fn evict_lost_pages(&self, name: &str) {
        self.with(name, |host| {
            if self.disk_errors.borrow().any_on(host) {
                host.disks().into_iter().for_each(|disk| self.lab.disks.evict_lost(disk));
            }
        });
    }

    /// For pods: whether a host's root file system returns errors now.
    #[doc(hidden)]
    pub fn root_fails(&self, name: &str) -> bool {
        self.injector.disk_fails(self.with(name, |host| host.disk))
    }

    /// For pods: a container has started on the host, which has these claims.
    #[doc(hidden)]
    pub fn container_starts(&self, name: &str, process: ProcessId, volumes: Vec<DiskId>) {
        self.with(name, |host| {
            host.containers.retain(|other| self.lab.world.running(*other));
            host.containers.push(process);
            host.volumes = volumes;
        });
        self.evict_lost_pages(name);
    }

    /// Whether a process failed with the message `what` because a storm's disk error hit one of its own calls.
    #[doc(hidden)]
    pub fn excuses(&self, process: ProcessId, what: &str) -> bool {
        let error = what.split_once("with an error: ").map_or(what, |(_, error)| error);
        end_of(&Evidence::Error(error.into())).is_some_and(|end| self.has_disk_error_caused(process, &end))
    }

    /// The excuse for the panic or the error of a Rust program on this host.
    pub(super) fn excuse_of_program(&self, name: &str, evidence: &Evidence) -> Option<Excuse> {
        if self.with(name, |host| host.may_crash) {
            return Some(Excuse::MayCrash);
        }

        let end = end_of(evidence)?;
        let processes: Vec<ProcessId> =
            self.with(name, |host| host.process.iter().chain(&host.containers).copied().collect());
        processes.into_iter().any(|process| self.has_disk_error_caused(process, &end)).then_some(Excuse::DiskError)
    }

    /// Fails the run, or lists the end as excused. Returns whether a host's program that has ended so starts again.
    pub(super) fn judge_end(&self, mut ended: Ended) -> bool {
        let is_child = ended.end.child_program.is_some();

        // A process that ends by the panic of its thread is one failure, and has the status.
        if ended.end.cause == EndCause::RuntimeError && !ended.end.is_thread {
            self.crashed_children.borrow_mut().retain(|other| !other.end.is_thread || other.process != ended.process);
        }
        if !is_child {
            let mut children = self.crashed_children.borrow_mut();
            let first = children.iter().position(|child| child.process == ended.process);
            ended.end.crashed_child = first.map(|index| Box::new(children.remove(index).end));
        }

        let may_exit = self.storms.borrow().may_exit_after_peer.clone();
        if ended.excuse == Some(Excuse::PeerDown) && may_exit.is_some_and(|may_exit| !may_exit(&ended.host)) {
            self.report(ended.into_failure());
            return false;
        }

        let excuse = self.excuse_of(&ended);
        if !is_child && excuse.is_some() {
            // The supervisor of a service outlives its container, whose next start has no excuse.
            self.with(&ended.host, |host| host.out_of_memory_at = None);
        }

        // The end of the fault starts a program that its SIGTERM has stopped. A deployment with an excuse has a policy too.
        let starts_again = !is_child && excuse != Some(Excuse::Sigterm) && ended.excuse.is_none();

        match excuse {
            Some(excuse) => self.note_excused(excuse, &ended.into_failure()),
            None if is_child => self.crashed_children.borrow_mut().push(ended),
            None => self.report(ended.into_failure()),
        }
        starts_again
    }

    fn excuse_of(&self, ended: &Ended) -> Option<Excuse> {
        // No fault has excused the child, so none excuses its parent.
        if let Some(child) = &ended.end.crashed_child {
            return ended.excuse.filter(|excuse| *excuse == Excuse::FirstBoot && child.may_wait_for_peers());
        }

        if ended.end.has_obeyed_sigterm() {
            Some(Excuse::Sigterm)
        } else if ended.excuse.is_some() {
            ended.excuse
        } else if self.with(&ended.host, |host| host.may_crash) {
            Some(Excuse::MayCrash)
        } else if self.follows_out_of_memory(ended) {
            Some(Excuse::OutOfMemory)
        } else {
            self.has_disk_error_caused(ended.process, &ended.end).then_some(Excuse::DiskError)
        }
    }

    /// A supervisor may stop when it loses a child, but it may not crash.
    fn follows_out_of_memory(&self, ended: &Ended) -> bool {
        let killed_at = self.with(&ended.host, |host| host.out_of_memory_at);
        let killed_at = killed_at.filter(|(_, process)| *process == ended.process).map(|(at, _)| at);
        let is_stop = [EndCause::Clean, EndCause::Deliberate, EndCause::Killed].contains(&ended.end.cause);

        is_stop && killed_at.is_some_and(|at| ended.at <= at + EXITS_WITHIN)
    }

    /// Fails the run for the crashed children that their parents have outlived, or for all of them once the run is over.
    pub(super) fn judge_crashed_children(&self, is_over: bool) {
        let is_due = |child: &mut Ended| is_over || self.lab.now() >= child.at + PARENT_FOLLOWS_WITHIN;
        let due: Vec<Ended> = self.crashed_children.borrow_mut().extract_if(.., is_due).collect();

        for child in due {
            self.report(child.into_failure());
        }
    }

    pub(super) fn note_excused(&self, excuse: Excuse, failure: &Failure) {
        if excuse == Excuse::Sigterm {
            self.reporter.count("exit codes excused after SIGTERM", 1);
        }

        let signature = self.signatures_of(failure).own;
        self.reporter.note_covered(|covered| covered.add_excused(signature, excuse));
    }

    /// Whether a process has stopped because a storm's disk error hit one of its own calls. If so, that is counted.
    fn has_disk_error_caused(&self, process: ProcessId, end: &ProcessEnd) -> bool {
        let explains = |failing: &Failing| {
            let Some(hit) = self.lab.disks.last_hit(failing.id, process) else { return false };
            let until = self.ledger.borrow().entries[failing.entry].until;
            let is_soon = match end.status.fatal_signal() {
                Some(_) => self.lab.now() <= hit + EXITS_WITHIN,
                None => until == SimTime::NEVER || self.lab.now() <= until + EXITS_WITHIN,
            };

            match end.cause {
                EndCause::Clean | EndCause::Deliberate => end.names_disk_error || is_soon,
                EndCause::Panic => end.names_disk_error,
                EndCause::RuntimeError | EndCause::Killed => false,
            }
        };

        let errors = &mut *self.disk_errors.borrow_mut();
        let is_excused = errors.faults.iter().any(explains);
        if is_excused && errors.excused.insert(process) {
            self.storms.borrow_mut().tally.excused += 1;
        }
        is_excused
    }
}
