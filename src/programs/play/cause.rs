//! Leads from an application that does not recover to its cause: the service that has stopped working, and what it has logged.
//!
//! A stuck worker logs nothing, and the service that answers with an error may only pass it on. So once the verdict is certain,
//! the team's services restart one after the other. The one whose restart brings the application back has stopped working.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{Evidence, Failure, FailureKind, Finding, TRIAL_RESTART};
use stormglass_lab::base::SimTime;

use super::Play;
use crate::runner::{SLICE, last_lines, waits};
use crate::stage::Logged;
use crate::workload::Workload;

/// The finding of a service that has logged no lasting error. Many causes share it.
pub const SILENT: &str = "stops working in silence";
/// At most so many services get a trial restart.
const MOST_TRIALS: usize = 6;
/// The time that a service has to stop in order, and the time that it has to be ready again.
const STOPS_WITHIN: Duration = Duration::from_secs(10);
const READY_WITHIN: Duration = Duration::from_secs(60);
/// A process that ends of an error has logged that error at most so long before.
const LAST_WORDS_WITHIN: Duration = Duration::from_secs(1);

/// One of the team's services, and its new errors.
struct Suspect<'s> {
    service: &'s str,
    first_error: Option<Logged>,
    /// The latest one, if it came after the end of the last fault.
    lasting_error: Option<Logged>,
    /// What it waits for before its trial restart.
    waits: String,
}

fn indented(logged: &Logged) -> String {
    logged.lines.iter().map(|line| format!("\n    {line}")).collect()
}

impl Play<'_> {
    /// Adds the cause to a failure of liveness in an application. `workload` has found that failure, if one has.
    pub(super) fn with_cause(&self, failure: Failure, workload: Option<&Rc<dyn Workload>>) -> Failure {
        let sim = &self.session.sim;
        let is_of_dependency = self.scenario.are_all_dependencies(&failure.services());

        let Evidence::Finding(finding) = &failure.evidence else { return failure };
        // A control makes the same restarts as the run with the faults.
        let tests = self.stage.tests.get();
        let has_had_fault = !sim.reporter().past_faults().is_empty() || tests.is_some_and(|tests| tests.is_control());
        if failure.kind != FailureKind::Stuck {
            return failure;
        }
        if !self.scenario.is_application() || !has_had_fault {
            let stuck = failure.services();
            let hosts = if stuck.is_empty() { self.stage.servers() } else { stuck.clone() };
            let waits = waits(&self.kernel(), &hosts, |_| !stuck.is_empty());
            let text = finding.text.clone() + &waits;
            return Failure { evidence: Evidence::Finding(Finding { text, ..finding.clone() }), ..failure };
        }

        // The trial restarts add lines and time of their own.
        let at = failure.at.unwrap_or(sim.lab().now());
        let suspects = self.suspects();
        let own_hosts =
            Vec::from_iter(suspects.iter().flat_map(|suspect| self.stage.hosts_of_service(suspect.service)));
        let last_lines = last_lines(&self.kernel(), &own_hosts);
        let waits = waits(&self.kernel(), &own_hosts, |_| false);

        // A service can bring its dependency down, as when it leaks connections.
        let has_trials = workload.map_or(is_of_dependency, |workload| workload.can_retry());
        let is_cured = |suspect: &&Suspect<'_>| has_trials && self.restart_cures(suspect.service, workload);
        self.set_diagnosing(true);
        let cured = suspects.iter().take(MOST_TRIALS).find(is_cured);
        self.set_diagnosing(false);
        self.cured_by.replace(cured.map(|suspect| suspect.service.into()));

        if is_of_dependency && cured.is_none() {
            return failure.at(at);
        }

        let Some(culprit) = cured.or_else(|| suspects.iter().find(|suspect| suspect.lasting_error.is_some())) else {
            let errors: String = suspects.iter().filter_map(|suspect| self.first_error_of(suspect)).collect();
            let silence = if finding.text.contains(&last_lines) { "" } else { &last_lines };
            let text = format!("{}{errors}{silence}{waits}", finding.text);
            return Failure { evidence: Evidence::Finding(Finding { text, ..finding.clone() }), ..failure }.at(at);
        };

        let finding = self.blame(finding, culprit, cured.is_some());
        Failure { evidence: Evidence::Finding(finding), ..failure }.at(at)
    }

    /// A service may crash in its trial restart, as when its dependency is down. Neither that crash nor its lines are the failure.
    fn set_diagnosing(&self, is_diagnosing: bool) {
        self.log.borrow_mut().is_paused = is_diagnosing;
        self.session.sim.set_diagnosing(is_diagnosing);
    }

    /// The stack trace with which one of the team's own hosts has ended at this time.
    pub(super) fn trace_of_crash(&self, hosts: &[String], at: SimTime) -> Option<String> {
        let sim = &self.session.sim;
        let host = hosts.iter().find(|host| sim.host_names().contains(host))?;
        let [_, latest] = self.stage.errors.of(sim.machine(host).0)?;

        let is_its_trace = latest.lines.len() > 1 && at <= latest.at + LAST_WORDS_WITHIN;
        let is_own = !self.scenario.is_host_of_dependency(host);
        (is_its_trace && is_own).then(|| format!("its last error, at {:.3}:{}", latest.at, indented(&latest)))
    }

    /// Those that still log errors come first, and those that have logged none come last.
    fn suspects(&self) -> Vec<Suspect<'_>> {
        let sim = &self.session.sim;
        let calm_since = sim.reporter().past_faults().iter().map(|fault| fault.until).max().unwrap_or_default();
        let names = sim.host_names();

        let mut all = Vec::new();
        for service in self.scenario.own_services() {
            let hosts = names.iter().filter(|host| self.scenario.deployment.service_of(host) == Some(service));
            let errors = Vec::from_iter(hosts.filter_map(|host| self.stage.errors.of(sim.machine(host).0)).flatten());

            let first_error = errors.iter().min_by_key(|logged| logged.at).cloned();
            let lasting_error = errors.into_iter().max_by_key(|logged| logged.at);
            let lasting_error = lasting_error.filter(|logged| logged.at > calm_since + STOPS_WITHIN / 2);
            let waits = waits(&self.kernel(), &self.stage.hosts_of_service(service), |_| true);
            all.push(Suspect { service, first_error, lasting_error, waits });
        }

        all.sort_by_key(|suspect| (suspect.lasting_error.is_none(), suspect.first_error.is_none()));
        all
    }

    /// Without a workload, the deployment only has to become ready.
    fn restart_cures(&self, service: &str, workload: Option<&Rc<dyn Workload>>) -> bool {
        let sim = &self.session.sim;
        for host in self.stage.hosts_of_service(service) {
            sim.restart_as(TRIAL_RESTART, &host).lasts(STOPS_WITHIN);
        }
        sim.run_for(STOPS_WITHIN + 20 * SLICE);

        self.stage.doubt_health(sim);
        let deadline = sim.now() + READY_WITHIN;
        while sim.now() < deadline && !self.stage.unready(sim.now()).is_empty() {
            sim.run_for(5 * SLICE);
        }

        let Some(workload) = workload else { return self.stage.unready(sim.now()).is_empty() };
        let is_served = Rc::new(Cell::new(false));
        self.runner().finish(workload.clone().retry(sim, is_served.clone()));
        is_served.get()
    }

    /// The signature has the service and its lasting error. Its first error mostly names only the fault.
    fn blame(&self, finding: &Finding, culprit: &Suspect<'_>, is_cured: bool) -> Finding {
        let Suspect { service, first_error, lasting_error, waits } = culprit;
        let (symptom, details) = finding.text.split_at(finding.text.find('\n').unwrap_or(finding.text.len()));

        let state = if is_cured { "has stopped working until its restart" } else { "keeps failing" };
        let (name, logs) = match lasting_error {
            Some(error) => (format!("stops working: {}", error.headline), format!("and logs: {}", error.headline)),
            None => (SILENT.into(), "and prints no error after the faults".into()),
        };

        let mut text = format!("{symptom}\n  `{service}` {state}, {logs}{waits}");
        text.extend(self.first_error_of(culprit));
        for error in lasting_error.iter().filter(|error| error.lines.len() > 1) {
            if first_error.as_ref().is_none_or(|first| first.headline != error.headline) {
                text += &format!("\n  its error after the faults, at {:.3}:{}", error.at, indented(error));
            }
        }

        Finding { services: vec![(*service).into()], ..Finding::new(name, text + details).about(service) }
    }

    fn first_error_of(&self, Suspect { service, first_error, .. }: &Suspect<'_>) -> Option<String> {
        let error = first_error.as_ref()?;
        let after = self.fault_before(error.at).map(|fault| format!(", after {fault}")).unwrap_or_default();
        let trace = if error.lines.len() > 1 { indented(error) } else { String::new() };

        Some(format!(
            "\n  the first new error of `{service}` came at {:.3}{after}: {}{trace}",
            error.at, error.headline
        ))
    }

    fn fault_before(&self, time: SimTime) -> Option<String> {
        let faults = self.session.sim.reporter().past_faults();
        let fault = faults.iter().rfind(|fault| fault.from <= time)?;
        Some(format!("`{}` at {:.3}", fault.text, fault.from))
    }
}
