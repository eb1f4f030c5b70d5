//! Looks into the future of a run, in a fork that leaves the run itself as it is.

use std::io::{BufRead, BufReader, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::channel;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use stormglass_kernel::linux::Kernel;
use stormglass_lab::erased;
use stormglass_programs_kube::{Cluster, Snapshot};

use super::Play;
use crate::worker::Order;

/// A wait may end early once nothing has moved for so long.
const STANDSTILL: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_secs(1);

/// Does some work in a fork of the simulation, and returns its result.
#[expect(clippy::disallowed_methods, reason = "the pipe must be read while this thread waits for the copy")]
pub fn in_fork<T: Serialize + DeserializeOwned>(kernel: &Kernel, work: impl FnOnce() -> T) -> Result<T, String> {
    let (reader, mut writer) = std::io::pipe().map_err(|error| error.to_string())?;
    let (confirm, has_started) = channel();
    let reading = std::thread::spawn(move || {
        let _ = confirm.send(());
        BufReader::new(reader).lines().next()
    });

    // A thread holds locks of std while it starts, and a fork must not inherit them.
    let _ = has_started.recv();
    match kernel.fork().map_err(|error| error.to_string())? {
        Some(status) if status.success() => drop(writer),
        Some(status) => return Err(format!("its fork ended with {status}")),
        None => {
            let result = catch_unwind(AssertUnwindSafe(work));
            let has_answered = result.is_ok_and(|result| writeln!(writer, "{}", json!(result)).is_ok());
            // The executables end with this process.
            std::process::exit(i32::from(!has_answered));
        }
    }

    let line = reading.join().ok().flatten().and_then(Result::ok).ok_or("its fork gave no answer")?;
    erased::from_json(&line).map_err(|error| error.to_string())
}

/// A wait for something that should come within `ready_within`.
pub(super) struct Wait {
    within: Duration,
    deadline: Duration,
    /// What was wrong at the last look, the objects then, and since when both have been the same.
    still: Option<(String, Snapshot, Duration)>,
    next_look: Duration,
    has_ended_early: bool,
}

impl Wait {
    /// For the report of what has not come.
    pub fn time_given(&self) -> String {
        if self.has_ended_early {
            format!("nothing has moved for {STANDSTILL:?} without a fault")
        } else {
            format!("it had {:?} without a fault", self.within)
        }
    }
}

impl Play<'_> {
    /// Only a try relies on earlier runs. A storm and a plan must have the same verdict alone.
    pub(super) fn learn_troubles(&self, order: &Order) {
        if order.small.is_some() {
            self.lasting_troubles.replace(order.lasting_troubles.clone());
        }
    }

    pub(super) fn begin_wait(&self) -> Wait {
        let within = self.stage.ready_within();
        let now = self.session.sim.now();
        Wait { within, deadline: now + within, still: None, next_look: now, has_ended_early: false }
    }

    /// Whether a wait has failed. `trouble` tells what is still wrong.
    ///
    /// An operator may act after minutes of silence. So a standstill ends the wait only if the same trouble has lasted for
    /// the whole time before: in an earlier run of the hunt, or else in a fork of this run.
    pub(super) fn has_run_out(&self, wait: &mut Wait, trouble: &dyn Fn() -> Option<String>) -> bool {
        let sim = &self.session.sim;
        if sim.now() >= wait.deadline {
            return true;
        }
        if sim.now() < wait.next_look || wait.deadline - sim.now() < STANDSTILL {
            return false;
        }

        wait.next_look = sim.now() + 5 * POLL;
        let objects = self.stage.cluster().and_then(Cluster::snapshot).filter(|_| self.booted);
        let Some((objects, now_wrong)) = objects.zip(trouble()) else { return false };

        let is_same = |(wrong, old, _): &(String, Snapshot, _)| *wrong == now_wrong && old.has_same_objects(&objects);
        let since = wait.still.take().filter(is_same).map_or(sim.now(), |(.., since)| since);
        wait.still = Some((now_wrong.clone(), objects, since));
        if sim.now() - since < STANDSTILL {
            return false;
        }

        let lasts = || {
            while sim.now() < wait.deadline && trouble().is_some() {
                sim.run_for(POLL);
            }
            trouble().is_some_and(|wrong| wrong == now_wrong)
        };
        let is_known = self.lasting_troubles.borrow().contains(&now_wrong);
        wait.has_ended_early = is_known || in_fork(&self.kernel(), lasts) == Ok(true);

        if wait.has_ended_early {
            self.lasting_troubles.borrow_mut().insert(now_wrong);
        }
        wait.next_look = wait.deadline;
        wait.has_ended_early
    }
}
