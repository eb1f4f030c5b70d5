//! Keeps an added outage of the API server from making a scenario's own `kubectl` commands fail.
//!
//! Those commands set up and take down the deployment. Without one of them, such as the `delete` of a dataset whose runtime is gone, no
//! correct cluster could recover. The outage is postponed and never left out. The commands of a storm are meant to fail, and still do.

use std::time::Duration;

use crate::scenario::control::Component;
use crate::scenario::{Fault, Step, Target};

/// Until an API server that has started again answers.
const STARTUP: Duration = Duration::from_secs(10);

/// When an added `step` that was drawn for `at` is taken. At the time of one of the `own` steps it comes after that one.
pub(super) fn time_of(step: &Step, at: Duration, own: &[(Duration, Step)], fault_wait: Duration) -> Duration {
    let Some(outage) = api_outage(step) else { return at };
    // A fault may wait for its target, and as long again for an effect.
    let outage = outage.saturating_add(fault_wait * 2);

    let mut begins = at;
    for (typed, step) in own {
        let uses_kubectl = matches!(step, Step::Run(run) if run.command.uses_kubectl());
        if uses_kubectl && (begins..begins.saturating_add(outage)).contains(typed) {
            begins = *typed;
        }
    }
    begins
}

/// For how long after this step the API server may not answer. Faults on links and `api_fails` never hit the host of `kubectl`.
fn api_outage(step: &Step) -> Option<Duration> {
    let fault = step.fault()?;
    let grace = match fault {
        Fault::Terminate(terminate) => terminate.grace.0,
        Fault::Kill(_) | Fault::Freeze(_) => Duration::ZERO,
        _ => return None,
    };
    if !fault.target().0.contains(&Target::Host(Component::ApiServer.name().into())) {
        return None;
    }

    let awaits_trigger = match step {
        Step::Moment(moment) => moment.within.0,
        _ => Duration::ZERO,
    };
    Some(fault.lasting().map_or(Duration::MAX, |lasting| awaits_trigger + grace + lasting.0 + STARTUP))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(yaml: &str) -> Step {
        serde_saphyr::from_str(yaml).unwrap()
    }

    #[test]
    fn only_an_outage_of_the_api_server_that_would_meet_a_command_is_postponed() {
        let seconds = Duration::from_secs;
        let own = [
            (seconds(0), step("run: kubectl get pod")),
            (seconds(40), step("run: kubectl get pod")),
            (seconds(100), step("run: kubectl get pod")),
            (seconds(110), step("run: goosefs fs ls /")),
        ];

        for (added, drawn, taken) in [
            ("kill: {target: kube-apiserver, restart_after: 5s}", 10, 10),
            ("kill: {target: kube-apiserver, restart_after: 5s}", 30, 40),
            ("kill: {target: kube-apiserver, restart_after: 5s}", 105, 105),
            ("freeze: {target: kube-apiserver, for: 1m}", 10, 100),
            ("terminate: {target: kube-apiserver, grace: 20s, restart_after: 5s}", 10, 40),
            ("moment: {says: create, within: 30s, then: {freeze: {target: kube-apiserver, for: 1s}}}", 10, 40),
            ("kill: kube-apiserver", 10, 100),
            ("kill: kube-scheduler", 10, 10),
            ("partition: {from: kube-apiserver, to: all}", 10, 10),
        ] {
            assert_eq!(time_of(&step(added), seconds(drawn), &own, Duration::ZERO), seconds(taken), "{added}");
        }
    }
}
