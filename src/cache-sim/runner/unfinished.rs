//! Repeats after the heal the commands of a storm's plan that were to lift an obstacle, and failed under a fault.
//!
//! If a fault makes `kubectl uncordon` fail, the nodes stay cordoned and no cluster could recover. An operator would type the command
//! again. No other command is repeated, and no check of the recovery is left out.

use std::time::Duration;

use super::{End, Runner, Simulated};
use crate::oracle::deadlines::RESPONSE;
use crate::oracle::fault_ledger::{Effect, Entry, before};
use crate::outcome::Screen;
use crate::scenario::Run;
use crate::shell::Call;

/// The attempts at each command, and the pause after one that failed: the API server may still be starting.
const ATTEMPTS: u32 = 6;
const PAUSE: Duration = Duration::from_secs(10);

/// The commands that are to be repeated.
#[derive(Default)]
pub(super) struct Unfinished {
    commands: Vec<Run>,
    /// Whether a command has scaled something to zero. Only then does `kubectl scale` lift an obstacle.
    scaled_to_zero: bool,
}

impl Unfinished {
    fn note(&mut self, run: &Run, failed_under_fault: bool) {
        let calls = run.command.line().calls();
        self.scaled_to_zero |= calls.iter().any(scales_to_zero);

        if failed_under_fault && calls.iter().all(|call| self.lifts_obstacle(call)) {
            self.commands.push(run.clone());
        }
    }

    fn lifts_obstacle(&self, call: &Call) -> bool {
        let words = kubectl_words(call);
        let has = |verb: &str| words.iter().any(|word| word == verb);
        let removes_taint = has("taint") && words.iter().any(|word| word.ends_with('-'));
        let scales_back = has("scale") && self.scaled_to_zero && !scales_to_zero(call);

        !has("exec") && (has("uncordon") || removes_taint || scales_back)
    }
}

/// The arguments of a call of kubectl; none for another program, or if they have a variable.
fn kubectl_words(call: &Call) -> &[String] {
    match &call.words {
        Some(words) if call.program == "kubectl" => words,
        _ => &[],
    }
}

fn scales_to_zero(call: &Call) -> bool {
    let words = kubectl_words(call);

    words.iter().any(|word| word == "--replicas=0") || words.windows(2).any(|pair| pair == ["--replicas", "0"])
}

impl Runner<'_, Simulated<'_>> {
    /// Notes how the command of a step has ended.
    pub(super) fn note_command(&mut self, run: &Run, screen: &Screen) {
        // An API server does not answer as soon as its fault has ended.
        let since = before(screen.at, RESPONSE);
        let is_fault = |entry: &Entry| matches!(entry.effect, Effect::Blocked { .. });
        let under_fault = self.faults.ledger.during(since, self.now()).any(is_fault);

        self.system.unfinished.note(run, screen.status != 0 && under_fault);
    }

    /// Types the unfinished commands again, in their order.
    pub(super) fn finish_commands(&mut self) -> Result<(), End> {
        for run in std::mem::take(&mut self.system.unfinished.commands) {
            self.outcome
                .notes
                .push(format!("`{}` failed under a fault, and was repeated after the end of the faults", run.command));

            for _ in 0..ATTEMPTS {
                self.type_command(&run)?;
                if self.outcome.screens.last().is_some_and(|screen| screen.status == 0) {
                    break;
                }
                self.advance(self.now() + PAUSE)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCALE_DOWN: &str = "kubectl scale deployment web --replicas=0";
    const SCALE_UP: &str = "kubectl scale deployment web --replicas=2";

    fn run(line: &str) -> Run {
        Run::new(line.parse().unwrap())
    }

    #[test]
    fn only_a_command_that_lifts_an_obstacle_and_failed_under_a_fault_is_repeated() {
        for (earlier, line, failed_under_fault, repeated) in [
            ("kubectl cordon a", "kubectl uncordon a && kubectl uncordon b", true, true),
            ("kubectl cordon a", "kubectl uncordon a", false, false),
            ("kubectl cordon a", "kubectl uncordon a && kubectl delete pod web", true, false),
            ("kubectl get pod", "kubectl cordon a", true, false),
            ("kubectl get pod", "kubectl create -f dataset.yaml", true, false),
            ("kubectl taint node a key:NoExecute", "kubectl taint node a key:NoExecute-", true, true),
            ("kubectl get pod", "kubectl taint node a key:NoExecute", true, false),
            (SCALE_DOWN, SCALE_UP, true, true),
            ("kubectl scale deployment web --replicas 0", SCALE_UP, true, true),
            ("kubectl scale deployment web --replicas=3", SCALE_UP, true, false),
            (SCALE_DOWN, SCALE_DOWN, true, false),
        ] {
            let mut unfinished = Unfinished::default();
            unfinished.note(&run(earlier), false);
            unfinished.note(&run(line), failed_under_fault);

            assert_eq!(unfinished.commands.len(), usize::from(repeated), "`{line}` after `{earlier}`");
        }
    }
}
