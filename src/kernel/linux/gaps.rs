//! What happens to a call that the simulator does not carry out as Linux does.
//!
//! | the call | the program gets | the run |
//! |---|---|---|
//! | asks for a feature that a Linux or a container can lack | that kernel's error | goes on, and lists the call |
//! | only tunes the machine | success | goes on, and lists the call |
//! | needs what every Linux has | `ENOSYS` | ends, unless the call is allowed |
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use libc::*;
use stormglass_lab::__private::Gap;

use super::names::call_name;
use super::process::Process;
use super::{Absent, Error, Result, Unsupported};
use crate::real::Arg;

/// Nearly every process probes for these, so they stay out of its log.
const ROUTINE_PROBES: [i64; 2] = [SYS_rseq, SYS_clone3];

/// The error of a call that has no implementation.
pub fn missing(number: i64) -> Error {
    match number {
        // As in a container without the capability.
        SYS_pivot_root | SYS_unshare | SYS_setns | SYS_ptrace | SYS_reboot | SYS_settimeofday | SYS_clock_settime
        | SYS_sethostname | SYS_setdomainname | SYS_swapon | SYS_swapoff => Absent("", EPERM),
        // As on a file system without handles.
        SYS_name_to_handle_at => Absent("", EOPNOTSUPP),
        SYS_clone | SYS_fork | SYS_vfork | SYS_execve => Unsupported("a child process"),
        // A linked guest would wait for these in vain.
        SYS_alarm | SYS_setitimer | SYS_pause | SYS_rt_sigsuspend | SYS_rt_sigtimedwait => Unsupported(""),
        SYS_getdents => Unsupported(""),
        _ => Absent("", ENOSYS),
    }
}

/// The call, the part of it that is meant, and the arguments that select that part.
fn describe(number: i64, args: [Arg; 6], part: &str) -> String {
    let [first, second, third, ..] = args.map(Arg::int);
    let which = match number {
        SYS_setsockopt | SYS_getsockopt => format!(" (level {second}, name {third})"),
        SYS_socket => format!(" (domain {first}, protocol {third})"),
        SYS_ioctl | SYS_fcntl => format!(" ({second:#x})"),
        SYS_prctl => format!(" ({first})"),
        _ => String::new(),
    };

    let with = if part.is_empty() { "" } else { " with " };
    format!("`{}`{with}{part}{which}", call_name(number))
}

impl Process {
    /// Succeeds without an effect, and lists the call.
    pub fn ignore(&self, call: &str) -> Result {
        self.kernel.reporter.note_gap(Gap::Ignored, call.into());
        Ok(0)
    }

    pub(super) fn ignore_call(&self, number: i64, args: [Arg; 6]) -> Result {
        self.ignore(&describe(number, args, ""))
    }

    /// Lists a call that has failed for lack of a feature, or ends the run for it.
    pub(super) fn report_gap(&self, number: i64, args: [Arg; 6], error: Error) {
        let (Absent(part, _) | Unsupported(part)) = error else { return };
        let call = describe(number, args, part);
        let name = call_name(number);

        if !self.reported_gaps.borrow_mut().insert(call.clone()) {
            return;
        }
        if !ROUTINE_PROBES.contains(&number) {
            self.tell("unsupported", call.clone());
        }
        if matches!(error, Absent(..)) || self.settings.allowed.contains(&name) {
            return self.kernel.reporter.note_gap(Gap::Absent, call);
        }

        let host = self.host_name();
        let program = match self.settings.image {
            Some(_) => format!(" It was running {}.", self.program.borrow().path),
            None => String::new(),
        };
        self.kernel.reporter.mistake(format!(
            "`{host}` called {call}, which is not simulated.{program} If the program can do without it, \
             `allow_unsupported({name:?})`, or `allow_unsupported: [{name}]` in a scenario, lets the call fail with ENOSYS"
        ));
    }
}
