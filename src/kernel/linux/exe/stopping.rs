//! Judges a server that is killed after its SIGTERM: it had too little time, or its handler hangs.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::time::Duration;

use stormglass_lab::__private::steps::{OnProcess, StepKind};
use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, Lack, PastFault};
use stormglass_lab::base::SimTime;
use stormglass_lab::rt::signal::terminated;
use stormglass_lab::rt::time::sleep;

use super::signal::Info;
use crate::ending::ChildCrashes;
use crate::linux::process::Process;

/// A handler that has not ended its program after this time hangs. It is a little less than Kubernetes's default grace period.
const HANGS_AFTER: Duration = Duration::from_secs(25);

/// How far the stop of a program has come.
#[derive(Clone, Copy)]
enum Progress {
    NotAsked,
    Asked,
    /// It takes long, and something may explain that.
    Slow(&'static str),
    /// It has hung since the SIGTERM at this time.
    Hung(SimTime),
}

/// Follows the stop of one program. A kill drops it before [`Self::end`].
pub struct Stopping {
    /// None once the program has ended by itself.
    process: Option<Rc<Process>>,
    host: String,
    progress: Rc<Cell<Progress>>,
}

impl Stopping {
    pub fn of(process: &Rc<Process>) -> Self {
        Self { process: Some(process.clone()), host: process.host_name(), progress: Rc::new(Progress::NotAsked.into()) }
    }

    /// Passes the world's SIGTERM on to the program, and watches what comes of it.
    pub fn relay(&self, process: Weak<Process>) -> impl Future<Output = ()> + use<> {
        let progress = self.progress.clone();

        async move {
            let _ = terminated().await;
            progress.set(Progress::Asked);
            let Some(asked_at) = process.upgrade().map(|process| process.ask_to_stop()) else { return };

            sleep(HANGS_AFTER).await;
            if let Some(process) = process.upgrade() {
                progress.set(process.why_slow_to_stop(asked_at).map_or(Progress::Hung(asked_at), Progress::Slow));
            }
        }
    }

    /// The program has ended by itself. Returns whether the world had asked it to.
    pub fn end(mut self) -> bool {
        self.process = None;
        !matches!(self.progress.get(), Progress::NotAsked)
    }
}

impl Drop for Stopping {
    fn drop(&mut self) {
        let Some(process) = &self.process else { return };
        if process.settings.capture.as_ref().is_none_or(|capture| capture.child_crashes != ChildCrashes::Fail) {
            return;
        }

        let reporter = &process.kernel.reporter;
        let program = process.invoked_name();
        match self.progress.get() {
            Progress::NotAsked => return,
            Progress::Asked => {}
            Progress::Slow(why) => {
                reporter.warn(format!("`{program}` still ran {HANGS_AFTER:?} after SIGTERM, and was killed; {why}"));
            }
            Progress::Hung(asked_at) => {
                let text = format!(
                    "does not stop after SIGTERM\n  `{program}` handled the signal at {asked_at:.3}, and was killed after \
                     more than {HANGS_AFTER:?}; it had no open connection, and no other fault was in force"
                );
                let finding = Finding::new("does not stop after SIGTERM", text).about(&program);
                reporter.report_failure(Failure::on(&self.host, FailureKind::Stuck, Evidence::Finding(finding)));
            }
        }

        reporter.count("servers killed after SIGTERM", 1);
        let lack = Lack::optional(format!("the end of a stop of `{program}`, which was killed after its SIGTERM"));
        reporter.note_covered(|covered| covered.require(&format!("`{program}` stopped in order"), false, lack));
    }
}

impl Process {
    /// Returns the time.
    fn ask_to_stop(&self) -> SimTime {
        let now = self.kernel.world.world_now();
        if let Some(capture) = &self.settings.capture {
            capture.recent.note_sigterm(now);
        }

        self.raise(None, Info::sent(self.settings.stop_signal, libc::SI_USER, 0));
        now
    }

    fn why_slow_to_stop(&self, asked_at: SimTime) -> Option<&'static str> {
        let faults = Vec::from_iter(self.kernel.reporter.past_faults().into_iter().filter(|own| own.until >= asked_at));
        let is_orderly = |fault: &PastFault| {
            StepKind::named(fault.kind).is_some_and(|kind| kind.properties.process == OnProcess::StopsInOrder)
        };
        let mut family =
            self.executables_on_network().into_iter().filter(|other| other.owner.process == self.owner.process);

        if !self.exe().signals.action(self.settings.stop_signal).get().is_handled() {
            Some("it has no handler for that signal")
        } else if faults.len() > 1 || !faults.iter().all(is_orderly) {
            Some("another fault was in force")
        } else if family.any(|member| member.has_connection()) {
            // PostgreSQL, for one, waits until its last client has left.
            Some("it may have waited for its open connections")
        } else {
            None
        }
    }
}
