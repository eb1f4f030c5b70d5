//! The HTML report of a run of the cache.

use std::cell::RefCell;
use std::io::Write;
use std::rc::Rc;

use super::brief;
use super::chronicle::{Chronicle, is_instant, is_volume_step};
use super::lanes::Lanes;
use crate::base::SimTime;
use crate::harness::inject::ledger::Cause;
pub use crate::harness::report::page::is_page;
use crate::harness::report::page::{self, Summary, Violation};
use crate::harness::report::timeline::Timeline;
use crate::oracle::Verdict;
use crate::oracle::history::Asker;
use crate::outcome::placement::Placement;
use crate::outcome::progress::{FaultNews, HostState, Progress};
use crate::outcome::{Failover, Outcome, Phase, Screen, Stuck};
use crate::scenario::{Scenario, Step};
use crate::trace::written::Lines;

/// Losses that are marked on the timeline.
const LOSSES: usize = 10;

/// Collects a run for its report. Clones share the data.
#[derive(Clone, Default)]
pub struct Film {
    timeline: Timeline,
    chronicle: Rc<RefCell<Chronicle>>,
}

impl Film {
    /// The writer for the run's trace.
    pub fn trace(&self) -> Box<dyn Write> {
        self.timeline.trace()
    }

    /// As [`Self::trace`]. On Kubernetes, what a container does is shown on the lane of its pod.
    pub fn trace_of(&self, scenario: &Scenario) -> Box<dyn Write> {
        let mut timeline = self.trace();
        if scenario.spec.kubernetes.is_none() {
            return timeline;
        }

        let mut lanes = Lanes::new(scenario);
        Box::new(Lines::new(move |line: &str| writeln!(timeline, "{}", lanes.moved(line).as_deref().unwrap_or(line))))
    }
}

/// A member's lane. The API server has a host of its own, under which the trace shows its traffic.
fn lane(member: &str) -> &str {
    if member == "kube-apiserver" { "apiserver" } else { member }
}

impl Progress for Film {
    fn on_phase(&mut self, at: SimTime, phase: Phase) {
        self.chronicle.borrow_mut().on_phase(at, phase);
        self.timeline.phase(at, phase.to_string());
        if phase == Phase::Heal {
            self.timeline.heal(at, None);
        }
    }

    fn on_step(&mut self, at: SimTime, index: usize, count: usize, step: &Step) {
        self.chronicle.borrow_mut().on_step(at, index, count, step);
        self.timeline.step(at, &step.to_string());
    }

    fn on_fault(&mut self, at: SimTime, fault: &Cause, hosts: &[String], news: FaultNews) {
        self.chronicle.borrow_mut().on_fault(at, fault, hosts, news);

        let hosts: &[String] = &hosts.iter().map(|host| lane(host).to_owned()).collect::<Vec<_>>();
        match news {
            // The chronicle marks a snapshot and a restore.
            FaultNews::Begins if is_volume_step(fault) => {}
            FaultNews::Begins if is_instant(fault) => {
                self.timeline.fault(at, &fault.step, hosts);
                self.timeline.fault_ends(at, &fault.step, hosts);
            }
            FaultNews::Begins => self.timeline.fault(at, &fault.step, hosts),
            FaultNews::Ends => self.timeline.fault_ends(at, &fault.step, hosts),
            FaultNews::Remedies => self.timeline.heal(at, Some(hosts)),
        }
    }

    fn on_roles(&mut self, at: SimTime, hosts: &[HostState]) {
        self.chronicle.borrow_mut().on_roles(at, hosts);
        for host in hosts {
            // Fluid starts a FUSE pod only where it is needed, so its absence is no outage.
            if host.role == "fuse" && !self.chronicle.borrow().has_started(&host.name) {
                self.timeline.state(at, &host.name, "not started", "Up", None);
                continue;
            }
            self.timeline.state(at, lane(&host.name), host.role, &format!("{:?}", host.process), host.term);
        }
    }

    fn on_failover(&mut self, at: SimTime, failover: &Failover) {
        self.chronicle.borrow_mut().on_failover(at, failover);
    }

    fn on_service(&mut self, at: SimTime, leader: Option<(&str, u64)>, last_ack: Option<SimTime>) {
        self.chronicle.borrow_mut().on_service(at, leader, last_ack);
    }

    fn on_placement(&mut self, at: SimTime, placement: &dyn Fn() -> Placement) {
        self.chronicle.borrow_mut().on_placement(at, placement);
    }

    fn on_final_scan(&mut self, unreadable: usize) {
        self.chronicle.borrow_mut().on_final_scan(unreadable);
    }

    fn on_screen(&mut self, screen: &Screen) {
        self.chronicle.borrow_mut().on_screen(screen);
        self.timeline.command(screen.at, &screen.host, &screen.command, &screen.text);
    }

    fn on_objects(&mut self, at: SimTime, show: &dyn Fn() -> String) {
        self.timeline.objects(at, &show());
    }

    fn on_pending(&mut self, at: SimTime, pods: &dyn Fn() -> Vec<(String, String)>) {
        self.timeline.pending(at, &pods());
    }
}

/// The report of a run; `program` is this program's name in commands.
pub fn page(film: Film, outcome: &Outcome, program: &str) -> String {
    let violations = outcome.violations.iter().enumerate().map(|(index, found)| {
        let at = outcome.violation_times.get(index).copied().or_else(|| found.shown_at());
        let shown = Violation::new(at, found.name(), &found.to_string());
        if found.verdict() == Verdict::LivenessViolation { shown.missed_deadline() } else { shown }
    });
    let losses = outcome.coverage.losses.iter().take(LOSSES);
    let losses = losses.map(|loss| Violation::new(Some(loss.at), "DataLoss", &format!("DataLoss: {loss}")));
    // The timeline opens at the first entry.
    let stuck = Stuck::of(outcome).map(|stuck| Violation::new(Some(stuck.since), "Stuck", &format!("Stuck: {stuck}")));
    let evidence = outcome.violations.iter().flat_map(|found| found.operations());
    let chronicle = film.chronicle.take();
    let summary = Summary {
        scenario: outcome.scenario.clone(),
        seed: outcome.seed.to_string(),
        verdict: outcome.verdict.to_string(),
        as_declared: outcome.as_declared(),
        trace: outcome.trace_hash.to_string(),
        again: outcome.reproduce(program),
        ended: outcome.ended,
        violations: stuck.into_iter().chain(violations).chain(losses).collect(),
        account: outcome.lost_path(),
        lost: brief::losses(outcome, &chronicle),
        evidence: evidence.map(|op| Asker(op.client, op.op).to_string()).collect(),
    };

    for event in chronicle.events(outcome) {
        film.timeline.milestone(event.at, &event.label, &event.sentence(), &event.subjects);
    }
    for (at, pod, node) in chronicle.arrivals() {
        film.timeline.node(*at, pod, node);
        film.timeline.node(*at, &format!("pod/{pod}"), node);
    }

    page::page(film.timeline, &summary)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outcome::tests::sample;

    /// The data of a page.
    fn data(page: &str) -> serde_json::Value {
        let (_, data) = page.split_once("id=\"run\">").expect("data");
        serde_json::from_str(data.split_once("</script>").expect("an end").0).expect("JSON")
    }

    #[test]
    fn a_missed_deadline_opens_where_the_clients_stalled() {
        use crate::oracle::Violation;

        let opens_at = |has_waited: bool| {
            let film = Film::default();
            let mut trace = film.trace();
            writeln!(trace, "1.000000000 fuse op client 0 operation 1 begins: stat /a").unwrap();
            writeln!(trace, "2.000000000 fuse op client 0 operation 1 ends: done").unwrap();
            if has_waited {
                writeln!(trace, "3.000000000 fuse op client 0 operation 2 begins: stat /a").unwrap();
            }

            let deadline = SimTime::from_secs(200);
            let late = Violation::NoLeader { since: deadline, bound: Default::default(), waited: Default::default() };
            let outcome =
                Outcome { violations: vec![late], violation_times: vec![deadline], ended: deadline, ..sample() };
            data(&page(film, &outcome, "stormglass"))["moment"].as_u64()
        };

        assert_eq!(opens_at(true), Some(2_000_000));
        assert_eq!(opens_at(false), Some(200_000_000), "idle clients have not stalled");
    }

    #[test]
    fn texts_stay_texts_and_operations_have_their_ends() {
        let film = Film::default();
        let mut trace = film.trace();
        let hostile = "</script><script>alert(1)</script>";
        for line in [
            format!("1.000000000 fuse op client 0 operation 1 begins: stat /{hostile} ends: x"),
            "1.500000000 fuse net data master-0 c7 12B 00000000000000aa".into(),
            "1.600000000 master-0 disk sync /a journal 40B".into(),
            "2.000000000 fuse op client 0 operation 1 ends: NotFound (index 3, term 1)".into(),
            "no line of a trace".into(),
        ] {
            writeln!(trace, "{line}").unwrap();
        }
        let page = page(film, &sample(), "stormglass");
        assert_eq!(page.matches("</script>").count(), 2, "the page's own");
        let data = data(&page);
        assert_eq!(data["operations"][0]["call"], format!("stat /{hostile} ends: x"));
        assert_eq!(
            (data["operations"][0]["until"].as_u64(), data["moves"][1][5].as_u64()),
            (Some(2_000_000), Some(40))
        );
        assert_eq!(data["hosts"], serde_json::json!(["fuse", "master-0"]));
        assert_eq!(data["words"][1], "sync /a journal");
    }
}
