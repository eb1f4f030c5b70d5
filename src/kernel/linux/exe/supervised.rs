//! Finds a child process that its supervisor starts again and again in vain, or that nobody starts again.
//!
//! One exit code of a child is its parent's business. A server that has not come back by the end of the run is not.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::time::Duration;

use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, ProcessEnd};
use stormglass_lab::base::SimTime;
use stormglass_lab::sim::Reporter;

use crate::linux::process::Process;

/// So many failures in a row, after the last fault, are a loop.
const LOOP: usize = 3;
/// A server has not recovered before it has run for so long.
const SHORTEST_RECOVERY: Duration = Duration::from_secs(1);

/// What stays the same from one start of a child to the next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Command {
    host: String,
    program: String,
    args: Vec<String>,
    /// They tell a server from its own forks.
    args_of_parent: Vec<String>,
}

#[derive(Default)]
struct Starts {
    /// When it last began to listen on a socket. That tells a server from a command that a script polls with.
    listened: Option<SimTime>,
    /// The process that did so.
    listener: Weak<Process>,
    /// The parent of the last one that failed.
    supervisor: Weak<Process>,
    /// The times of its latest failures in a row.
    failures: Vec<SimTime>,
    last_end: Option<ProcessEnd>,
}

fn living(process: &Weak<Process>) -> Option<Rc<Process>> {
    process.upgrade().filter(|process| process.exit.get().is_none())
}

impl Starts {
    /// `listened` is when the server last listened that it starts.
    fn is_loop(&self, listened: Option<SimTime>, last_fault: SimTime, now: SimTime) -> bool {
        let [first, .., last] = self.failures[..] else { return false };
        let is_down = listened.is_some_and(|listened| listened <= last);
        let may_fail_again = now.since(last) <= SHORTEST_RECOVERY.max(last.since(first));

        first >= last_fault && (is_down || may_fail_again)
    }
}

/// A wrapper never listens under its own command. It stands for the servers of its supervisor, if none of those runs any more.
fn when_wrapped_server_listened(wrapper: &Command, all: &BTreeMap<Command, Starts>) -> Option<SimTime> {
    living(&all[wrapper].supervisor).filter(|parent| parent.program.borrow().args == wrapper.args_of_parent)?;

    let is_sibling = |other: &Command| other.host == wrapper.host && other.args_of_parent == wrapper.args_of_parent;
    let siblings = Vec::from_iter(all.iter().filter(|(other, _)| is_sibling(other)).map(|(_, starts)| starts));

    let is_any_up = siblings.iter().any(|starts| living(&starts.listener).is_some());
    siblings.iter().filter_map(|starts| starts.listened).max().filter(|_| !is_any_up)
}

/// A child of the boot that has crashed with a peer. That is excused only if it, or its container, starts again.
struct Departed {
    command: Command,
    /// The first process of its container.
    root: Weak<Process>,
    /// Any process with a higher ID has started after its end.
    latest_id: u32,
    at: SimTime,
    end: ProcessEnd,
}

/// Those that have no successor in their container. A process is the successor of only one.
fn never_replaced(mut departed: Vec<Departed>) -> Vec<Departed> {
    departed.retain(|own| living(&own.root).is_some());
    let kernel = departed.iter().find_map(|own| living(&own.root)).map(|root| root.kernel.clone());

    for process in kernel.iter().flat_map(|kernel| kernel.executables.living()) {
        let command = process.command();
        let is_alike = |own: &Departed| {
            let Command { host, program, args_of_parent, .. } = &own.command;
            let has_same_role = *program == command.program && *args_of_parent == command.args_of_parent;
            process.id > own.latest_id && *host == command.host && has_same_role
        };

        // The arguments of a worker may have its number, or that of a descriptor.
        let same = departed.iter().position(|own| is_alike(own) && own.command == command);
        if let Some(place) = same.or_else(|| departed.iter().position(is_alike)) {
            departed.remove(place);
        }
    }
    departed
}

#[derive(Default)]
pub struct Supervised {
    starts: RefCell<BTreeMap<Command, Starts>>,
    departed: RefCell<Vec<Departed>>,
}

impl Supervised {
    /// Call it at the end of the run.
    pub fn check(&self, reporter: &Reporter, now: SimTime) {
        for Departed { command, at, end, .. } in never_replaced(self.departed.take()) {
            let evidence = Evidence::End(Box::new(end));
            reporter.report_failure(Failure::on(&command.host, FailureKind::Crash, evidence).at(at));
        }

        let last_fault = reporter.time_of_last_fault().unwrap_or_default();
        let all = self.starts.borrow();
        for (command @ Command { host, program, .. }, starts) in
            all.iter().filter(|(_, own)| own.failures.len() == LOOP)
        {
            let listened = starts.listened.or_else(|| when_wrapped_server_listened(command, &all));
            let Some(end) = starts.last_end.as_ref().filter(|_| starts.is_loop(listened, last_fault, now)) else {
                continue;
            };

            if listened.is_some() {
                let name = format!("keeps exiting {}", end.last_line.as_deref().unwrap_or_default());
                let text = format!("has a child process `{program}` that keeps exiting without a fault: {end}");
                let evidence = Evidence::Finding(Finding::new(name, text).about(program));
                reporter.report_failure(Failure::on(host, FailureKind::Crash, evidence));
            } else if end.last_line.is_some() {
                reporter.warn(format!("a child process `{program}` on `{host}` keeps ending with {}", end.status));
            }
        }
    }
}

impl Process {
    fn command(&self) -> Command {
        Command {
            host: self.host_name(),
            program: self.invoked_name(),
            args: self.program.borrow().args.clone(),
            args_of_parent: self.parent().map(|parent| parent.program.borrow().args.clone()).unwrap_or_default(),
        }
    }

    pub(in crate::linux) fn note_listening(&self) {
        let mut all = self.kernel.supervised.starts.borrow_mut();
        let own = self.kernel.executables.all.borrow().get(&self.id).cloned().unwrap_or_default();

        // The scripts between a supervisor and its server count as that server.
        let ancestors = std::iter::successors(own.upgrade(), |process| process.parent());
        for process in ancestors.take_while(|process| process.is_child()) {
            let starts = all.entry(process.command()).or_default();
            starts.listened = Some(self.kernel.world.world_now());
            starts.listener = own.clone();
        }
    }

    /// A later child may be a command that runs once, such as that of a cron job.
    pub(super) fn expect_successor(&self, end: &ProcessEnd) {
        let root = std::iter::successors(self.parent(), |ancestor| ancestor.parent()).last();
        let Some(root) = root.filter(|_| self.exe().is_older_than_faults) else { return };

        self.kernel.supervised.departed.borrow_mut().push(Departed {
            command: self.command(),
            root: Rc::downgrade(&root),
            latest_id: self.kernel.executables.all.borrow().keys().next_back().copied().unwrap_or_default(),
            at: self.kernel.world.world_now(),
            end: end.clone(),
        });
    }

    pub(super) fn note_success_of_child(&self) {
        // A job that runs periodically has come back.
        self.kernel.supervised.departed.borrow_mut().retain(|own| own.command != self.command());

        if let Some(starts) = self.kernel.supervised.starts.borrow_mut().get_mut(&self.command()) {
            starts.failures.clear();
        }
    }

    pub(super) fn note_failure_of_child(&self, end: ProcessEnd) {
        let mut all = self.kernel.supervised.starts.borrow_mut();
        let starts = all.entry(self.command()).or_default();

        if starts.failures.len() == LOOP {
            starts.failures.remove(0);
        }
        starts.failures.push(self.kernel.world.world_now());
        starts.last_end = Some(end);
        starts.supervisor = self.parent().as_ref().map(Rc::downgrade).unwrap_or_default();
    }
}
