//! What the log of an Alluxio master tells of its role, its workers and its end.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use stormglass_cache::observe::{MasterFacts, Role};

use crate::base::SimTime;

/// The facts of a master that has just started. Ratis lets a member vote at once, even with an empty journal.
pub fn at_start() -> MasterFacts {
    MasterFacts { may_vote: true, last_log: Some(0), ..MasterFacts::default() }
}

/// The word after `before`, up to a space or a punctuation mark.
fn after<'l>(line: &'l str, before: &str) -> Option<&'l str> {
    line.split_once(before)?.1.trim_start().split([' ', ',', '(']).next()
}

/// Whether a master has taken a leader's configuration or leads itself, so that it has a journal again.
pub fn has_joined(line: &str) -> bool {
    line.contains(": set configuration ") || is_primary(line)
}

/// Whether a master has begun to serve.
pub fn is_primary(line: &str) -> bool {
    line.ends_with("AlluxioMasterProcess: Primary started")
}

/// The address of the worker that has told a master which blocks it has.
pub fn registered_worker(line: &str) -> Option<&str> {
    let registers =
        line.contains("DefaultBlockMaster: Worker successfully registered") || line.contains("registerWorker():");
    after(line, "host=").filter(|_| registers)
}

/// Follows one line. A lone master has no terms; the number of its `start` stands for one.
///
/// A master that leads a second time still has its `workers`, and they do not register again.
pub fn follow(line: &str, facts: &mut MasterFacts, workers: &mut BTreeSet<String>, start: u32) {
    if let Some((_, change)) = line.split_once(": changes role from ") {
        facts.term = after(change, " at term ").and_then(|term| term.parse().ok()).unwrap_or(facts.term);
        facts.role = match after(change, " to ") {
            Some("LEADER") => Role::Leader,
            Some("CANDIDATE") => Role::Candidate,
            _ => Role::Follower,
        };
        facts.serving = facts.serving.filter(|_| facts.role == Role::Leader);
    } else if is_primary(line) {
        if facts.role == Role::Down {
            (facts.role, facts.term) = (Role::Leader, start.into());
        }
        facts.serving = (facts.role == Role::Leader).then_some(facts.term);
    } else if let Some(worker) = registered_worker(line) {
        workers.insert(worker.into());
    } else if line.contains(" without a heartbeat!") {
        after(line, "host=").map(|host| workers.remove(host));
    }
    facts.live_workers = workers.len();
}

/// The master to which a leader has failed to send entries, and whether its name did not resolve.
pub fn failed_append(line: &str) -> Option<(&str, bool)> {
    let (appender, _) = line.split_once(": Failed appendEntries")?;
    let (peer, _port) = appender.split_once("->")?.1.split_once('_')?;
    Some((peer, line.contains("Unable to resolve host")))
}

/// An exception is logged as two lines after its message. This begins the second one, which has the root cause.
pub const CAUSE: &str = "Caused by: ";

pub fn shortened(line: &str) -> &str {
    &line[..line.floor_char_boundary(200)]
}

/// How a report quotes the exit of a new leader whose web server could not bind its port.
pub const WEB_PORT_IN_USE: &str = "Failed to listen on the port of the master's web server";

/// The latest errors of one JVM. The first of them tells why it exits, and the others follow from that.
#[derive(Default)]
pub struct Errors {
    recent: VecDeque<(SimTime, String)>,
    lines_since_the_last: usize,
}

impl Errors {
    /// An older error has been survived.
    const RECENT: Duration = Duration::from_secs(30);

    pub fn read(&mut self, line: &str, now: SimTime) {
        if line.contains("RuntimeException: Failed to listen on address") && line.ends_with("Master Web service") {
            // It ends the master, whatever errors came before it.
            self.recent = [(now, WEB_PORT_IN_USE.into())].into();
        }

        self.lines_since_the_last += 1;
        if self.lines_since_the_last == 2
            && let Some((_, cause)) = line.split_once(CAUSE)
            && let Some((_, last)) = self.recent.back_mut()
        {
            // Without the package of its class, so that the message fits into a signature.
            let package = cause.split(':').next().and_then(|class| class.rfind('.')).map_or(0, |dot| dot + 1);
            *last += &format!(": {}", shortened(&cause[package..]));
        }

        let Some((_class, message)) = line.split_once("ERROR ").and_then(|(_, rest)| rest.split_once(": ")) else {
            return;
        };
        // A line of the simulator's log has a level of its own.
        if message.starts_with("ERROR ") {
            return self.read(message, now);
        }

        self.recent.retain(|(at, _)| now.since(*at) <= Self::RECENT);
        self.recent.push_back((now, shortened(message).into()));
        self.lines_since_the_last = 0;
    }

    pub fn first_before(self, exit: SimTime) -> Option<String> {
        self.recent.into_iter().find(|(at, _)| exit.since(*at) <= Self::RECENT).map(|(_, message)| message)
    }
}

/// Keeps what most likely explains an exit: a fatal error with its exception, or else the last error. A shutdown logs errors of its own.
pub fn follow_errors(line: &str, kept: &mut String) {
    if line.starts_with('\t') || !["ERROR", "Error", "Exception"].iter().any(|word| line.contains(word)) {
        return;
    }
    if !kept.contains(": Fatal error") {
        line.clone_into(kept);
    } else if !kept.contains('\n') {
        *kept += &format!("\n  {line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exit_is_named_after_the_first_error_that_led_to_it() {
        let mut errors = Errors::default();
        for (second, line) in [
            (1, "ERROR DefaultBlockMaster: The worker timed out"),
            (60, "ERROR JournalStateMachine: Failed to install snapshot"),
            (60, "java.io.IOException: wrapped"),
            (60, "Caused by: java.io.EOFException"),
            (61, "ERROR ProcessUtils: Journal is not running"),
        ] {
            errors.read(line, SimTime::from_secs(second));
        }
        assert_eq!(errors.first_before(SimTime::from_secs(62)).unwrap(), "Failed to install snapshot: EOFException");
    }

    #[test]
    fn only_the_web_port_of_a_master_replaces_the_earlier_errors() {
        let failed = "java.lang.RuntimeException: Failed to listen on address /0.0.0.0:20001";

        for (server, want) in [(" for web server Alluxio Master Web service", WEB_PORT_IN_USE), ("", "No heartbeat")] {
            let mut errors = Errors::default();
            for line in ["ERROR Sync: No heartbeat", "ERROR Process: Fatal error", &format!("{failed}{server}")] {
                errors.read(line, SimTime::ZERO);
            }
            assert_eq!(errors.first_before(SimTime::ZERO).unwrap(), want);
        }
    }

    #[test]
    fn the_errors_of_a_shutdown_do_not_hide_the_fatal_one() {
        let fatal = "ERROR AlluxioMasterProcess: Fatal error: Exception thrown in main serving thread";
        let bind = "java.lang.RuntimeException: Failed to listen on address /0.0.0.0:20021";
        let closed = "WARN GrpcServerProtocolService: installSnapshot onError";
        for (lines, want) in [
            (&[closed, fatal, bind, "\tat Exception.run", closed][..], format!("{fatal}\n  {bind}")),
            (&[bind, closed, "INFO Stopped."], closed.into()),
        ] {
            let mut kept = String::new();
            lines.iter().for_each(|line| follow_errors(line, &mut kept));
            assert_eq!(kept, want);
        }
    }

    #[test]
    fn a_master_serves_from_its_start_as_primary_until_it_steps_down() {
        let (mut facts, mut workers) = (at_start(), BTreeSet::new());
        let division = "INFO RaftServer$Division: m_20002@group-ABB3109A44C1: changes role from";
        let address = "WorkerNetAddress{host=w-0, containerHost=, rpcPort=20030}";
        for (line, want) in [
            (format!("{division}      null to FOLLOWER at term 3 for startAsFollower"), (Role::Follower, 3, None, 0)),
            (format!("{division} CANDIDATE to LEADER at term 4 for changeToLeader"), (Role::Leader, 4, None, 0)),
            ("INFO AlluxioMasterProcess: Primary started".into(), (Role::Leader, 4, Some(4), 0)),
            (
                format!(
                    "INFO DefaultBlockMaster: Worker successfully registered: MasterWorkerInfo{{id=1, workerAddress={address}"
                ),
                (Role::Leader, 4, Some(4), 1),
            ),
            ("INFO AlluxioMasterProcess: Becoming a leader.".into(), (Role::Leader, 4, Some(4), 1)),
            (
                format!(
                    "ERROR DefaultBlockMaster: The worker 1({address}) timed out after 300001ms without a heartbeat!"
                ),
                (Role::Leader, 4, Some(4), 0),
            ),
            (format!("{division}    LEADER to FOLLOWER at term 5 for appendEntries"), (Role::Follower, 5, None, 0)),
        ] {
            follow(&line, &mut facts, &mut workers, 1);
            assert_eq!((facts.role, facts.term, facts.serving, facts.live_workers), want, "{line}");
        }
    }
}
