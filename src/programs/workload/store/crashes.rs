//! Which ends of a server's processes can take what the server has in memory.
//!
//! The process that listens is not the only one that counts, and its exit code 0 does not show that it has
//! saved its data.

use stormglass_kernel::Exit;
use stormglass_kernel::inspect::EndedProcess;

use super::promise::{Promise, Trigger};
use crate::scenario::System;

/// The signals with which programs end their helpers in the normal course, as `timeout` or a closed pipe does.
const ROUTINE_SIGNALS: [i32; 5] = [libc::SIGPIPE, libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGALRM];

/// None if the end of this process takes nothing.
pub fn trigger_of(system: System, promise: &Promise, process: &EndedProcess) -> Option<Trigger> {
    if process.has_accepted && process.signals.iter().any(|signal| promise.unsaving_signals.contains(signal)) {
        return Some(Trigger::Crash);
    }

    match system {
        // After any other end of a child, the postmaster resets the shared memory, and recovers from the log. In an
        // immediate shutdown, the children exit with 2 and the postmaster with 0.
        System::Postgres => {
            let is_postgres = ["postgres", "postmaster"].contains(&process.program.as_str());
            (is_postgres && !matches!(process.exit, Exit::Code(0 | 1))).then_some(Trigger::Crash)
        }

        // Any process of an unknown server may hold data. A worker does even if it stops in order.
        System::Http | System::S3 => match process.exit {
            Exit::Code(0) if process.has_accepted => Some(Trigger::Stop),
            _ if process.has_accepted => Some(Trigger::Crash),
            Exit::Signal(signal) if !ROUTINE_SIGNALS.contains(&signal) => Some(Trigger::Crash),
            _ => None,
        },

        // The process that listens has all the data. A child only copies it, as that of a snapshot does.
        System::Redis | System::Mysql | System::Etcd | System::Nats => None,
    }
}

/// Whether the log of a Redis that has exited with 0 shows a `SHUTDOWN NOSAVE`.
pub fn has_shut_down_without_saving(log: &str) -> bool {
    // The lines about saving are notices, which have this mark. A higher `loglevel` hides them.
    if !log.contains(" * ") {
        return false;
    }

    let Some((_, since_request)) = log.rsplit_once("User requested shutdown") else { return false };
    let shutdown = since_request.split_once("ready to exit");

    shutdown.is_some_and(|(lines, _)| !lines.contains("Saving the final RDB") && !lines.contains("on the AOF file"))
}

#[cfg(test)]
mod tests {
    use stormglass_lab::base::SimTime;

    use super::*;

    fn ended(program: &str, exit: Exit, has_accepted: bool) -> EndedProcess {
        EndedProcess { at: SimTime::ZERO, program: program.into(), exit, has_accepted, signals: vec![libc::SIGTERM] }
    }

    #[test]
    fn only_a_process_that_can_hold_data_takes_any() {
        const KILLED: Exit = Exit::Signal(libc::SIGKILL);

        for (system, process, expected) in [
            (System::Postgres, ended("postgres", KILLED, false), Some(Trigger::Crash)),
            (System::Postgres, ended("postgres", Exit::Code(2), false), Some(Trigger::Crash)),
            (System::Postgres, ended("postgres", Exit::Code(0), true), None),
            (System::Postgres, ended("gzip", KILLED, false), None),
            (System::Redis, ended("redis-server", KILLED, false), None),
            (System::Redis, ended("redis-server", Exit::Code(0), true), None),
            (System::Http, ended("python3", KILLED, false), Some(Trigger::Crash)),
            (System::Http, ended("python3", Exit::Code(0), true), Some(Trigger::Stop)),
            (System::Http, ended("sleep", Exit::Signal(libc::SIGTERM), false), None),
            (System::Http, ended("grep", Exit::Code(2), false), None),
        ] {
            let trigger = trigger_of(system, &Promise::default(), &process);
            assert_eq!(trigger, expected, "{system}: {} after {}", process.program, process.exit);
        }
    }
}
