//! What a step expects: waited for, and where it does not come, told with what there was instead.
//!
//! Whether the service is available is asked by a client of the step's own: a load that thinks, or none, says nothing about
//! it. What that client asks stands in the history like everybody's.

use std::time::Duration;

use super::core::has_majority;
use super::{End, Runner, System};
use crate::base::SimTime;
use crate::oracle::Due;
use crate::oracle::history::PROBE;
use crate::scenario::{Expect, LeaderExpect, ServiceExpect};

/// No service is no service only if nothing is acknowledged for as long as this, whatever the step gives.
const ASKED_FOR: Duration = Duration::from_secs(1);
/// Lines of a screen that are shown where a text is missing.
const SHOWN: usize = 30;

/// What the conditions of a step are measured against.
struct Since {
    at: SimTime,
    /// Term of the leader before the last fault.
    term: u64,
}

/// One condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Leader(LeaderExpect),
    Service(ServiceExpect),
    Workers(u32),
    Snapshots(u32),
    Output,
}

impl<S: System> Runner<'_, S> {
    pub(super) fn expect(&mut self, expect: &Expect) -> Result<(), End> {
        let since = Since { at: self.now(), term: self.watch.term_before() };
        let old_leader = self.leader_of(since.term);
        let mut bound = expect.within.map_or(Duration::ZERO, |span| span.0);
        let probe = expect.service.and_then(|_| S::probe(self));
        if expect.service == Some(ServiceExpect::Unavailable) {
            // Not that it was away for a moment: it stays away, while somebody asks.
            bound = bound.max(ASKED_FOR);
            self.advance(since.at + bound)?;
        }
        let left = (since.at + bound).since(self.now());
        let met = self.wait_for(left, |runner| runner.unmet(expect, &since).next().is_none())?;
        let unmet: Vec<Part> = if met { Vec::new() } else { self.unmet(expect, &since).collect() };
        let told: Vec<(String, String)> = unmet.iter().map(|part| self.describe_part(*part, expect, &since)).collect();
        if let Some(probe) = probe {
            self.system.end_probe(probe);
        }
        if met && expect.leader == Some(LeaderExpect::Changed) {
            self.note_reelection(expect, old_leader);
        }
        let (wanted, instead): (Vec<String>, Vec<String>) = told.into_iter().unzip();
        self.due.push(Due {
            step: Some(self.step_name(&format!("expect {expect}"))),
            wanted: wanted.join(", and "),
            instead: (!met).then(|| instead.join("; ")),
            since: since.at,
            at: self.now(),
            needs_core: !unmet.is_empty() && unmet.iter().all(|part| part.needs_core()),
        });
        Ok(())
    }

    /// The master that led in `term`, which is the last leader's term or that of the last leader that a fault hit.
    fn leader_of(&self, term: u64) -> Option<String> {
        match self.watch.last_term() {
            Some((member, last)) if last == term => Some(self.cluster.members[member].plan.name.clone()),
            _ => self.watch.failovers.last().map(|failover| failover.old_leader.clone()),
        }
    }

    /// A master that is back in time may win the election, so that is no violation. But the run has then tested no takeover.
    fn note_reelection(&mut self, expect: &Expect, old_leader: Option<String>) {
        let Some((member, term)) = self.watch.last_term() else { return };
        let leader = &self.cluster.members[member].plan.name;
        if old_leader.as_ref() == Some(leader) {
            let step = self.step_name(&format!("expect {expect}"));
            let note = format!("{step}: no other master took over; {leader} was elected again, in term {term}");
            self.outcome.notes.push(note);
        }
    }

    /// How messages call the step that is done now.
    pub(super) fn step_name(&self, step: &str) -> String {
        self.at_step.map_or_else(|| format!("`{step}`"), |index| format!("step {}, `{step}`", index + 1))
    }

    /// The conditions that do not hold now.
    fn unmet<'e>(&'e self, expect: &'e Expect, since: &'e Since) -> impl Iterator<Item = Part> + 'e {
        let leader = expect.leader.map(Part::Leader);
        let service = expect.service.map(Part::Service);
        let workers = expect.live_workers.map(Part::Workers);
        let snapshots = expect.snapshots_installed.map(Part::Snapshots);
        let output = expect.output.as_ref().map(|_| Part::Output);
        let all = [leader, service, workers, snapshots, output].into_iter().flatten();
        all.filter(move |part| !self.holds(*part, expect, since))
    }

    fn holds(&self, part: Part, expect: &Expect, since: &Since) -> bool {
        match part {
            Part::Leader(LeaderExpect::Present) => self.led(),
            Part::Leader(LeaderExpect::Absent) => !self.led(),
            Part::Leader(LeaderExpect::Changed) => self.watch.last_term().is_some_and(|(_, term)| term > since.term),
            Part::Leader(LeaderExpect::Unchanged) => {
                self.led() && self.watch.last_term().is_some_and(|(_, term)| term == since.term)
            }
            Part::Service(ServiceExpect::Available) => self.acked_since(since.at),
            Part::Service(ServiceExpect::Unavailable) => !self.acked_since(since.at),
            Part::Workers(n) => self.live_workers() == Some(n as usize),
            Part::Snapshots(n) => self.snapshots_installed() >= u64::from(n),
            Part::Output => expect.output.as_ref().is_none_or(|output| {
                self.outcome.screens.last().is_some_and(|screen| output.unmet(&screen.text).is_none())
            }),
        }
    }

    /// A master that is cut off or stands still may go on claiming to serve: nobody is led by it.
    pub(super) fn led(&self) -> bool {
        self.watch.leader().is_some_and(|leader| has_majority(&self.cluster, &self.faults, leader))
    }

    fn acked_since(&self, since: SimTime) -> bool {
        self.system.recorder().last_ack().is_some_and(|ack| ack > since)
    }

    fn live_workers(&self) -> Option<usize> {
        self.watch.leader().and_then(|leader| self.cluster.facts(leader)).map(|facts| facts.live_workers)
    }

    fn snapshots_installed(&self) -> u64 {
        self.watch.installed.values().sum()
    }

    /// What a condition wants, and what there is instead.
    fn describe_part(&self, part: Part, expect: &Expect, since: &Since) -> (String, String) {
        match part {
            Part::Leader(leader) => {
                let wanted = match leader {
                    LeaderExpect::Present => "a leader that a majority follows".into(),
                    LeaderExpect::Absent => "no leader".into(),
                    LeaderExpect::Changed => format!("a leader after that of term {}", since.term),
                    LeaderExpect::Unchanged => format!("still the leader of term {}", since.term),
                };
                (wanted, self.who_leads())
            }
            Part::Service(ServiceExpect::Available) => ("a change acknowledged".into(), self.last_asked()),
            Part::Service(ServiceExpect::Unavailable) => {
                let ack = self.system.recorder().last_ack().unwrap_or_default();
                ("no change acknowledged".into(), format!("one was, at {ack:.3} s"))
            }
            Part::Workers(n) => {
                let seen = self.live_workers().map_or_else(|| self.who_leads(), |n| format!("the leader counts {n}"));
                (format!("{n} live workers"), seen)
            }
            Part::Snapshots(n) => {
                (format!("{n} snapshots installed"), format!("there were {}", self.snapshots_installed()))
            }
            Part::Output => self.screen_instead(expect),
        }
    }

    /// Who leads, in words.
    pub(super) fn who_leads(&self) -> String {
        let name = |member: usize| &self.cluster.members[member].plan.name;
        match (self.watch.leader(), self.watch.last_term()) {
            (Some(leader), Some((_, term))) if self.led() => format!("{} leads in term {term}", name(leader)),
            (Some(leader), _) => format!("{} claims leadership without a majority", name(leader)),
            (None, Some((last, term))) => format!("there is no leader; the last was {}, in term {term}", name(last)),
            (None, None) => "no leader was ever elected".into(),
        }
    }

    /// What became of the last change that the step's own client asked for.
    fn last_asked(&self) -> String {
        let last =
            self.system.recorder().look(|all| all.iter().rfind(|op| op.client == PROBE).map(ToString::to_string));
        last.unwrap_or_else(|| "no healthy host could send the request".into())
    }

    /// The texts that are missing or should be, and the lines of the screen that matter.
    fn screen_instead(&self, expect: &Expect) -> (String, String) {
        let Some(output) = &expect.output else { return Default::default() };
        let Some(screen) = self.outcome.screens.last() else {
            return ("command output".into(), "no command was run before".into());
        };
        let missing: Vec<_> = output.contains.iter().filter(|text| !screen.text.contains(text.as_str())).collect();
        let unwanted: Vec<_> = output.lacks.iter().filter(|text| screen.text.contains(text.as_str())).collect();
        let wanted = missing.iter().map(|text| format!("`{text}`"));
        let wanted: Vec<String> = wanted.chain(unwanted.iter().map(|text| format!("no `{text}`"))).collect();
        let matters = |line: &&str| !missing.is_empty() || unwanted.iter().any(|text| line.contains(text.as_str()));
        let lines: Vec<&str> = screen.text.lines().filter(matters).collect();
        let mut seen = format!("`{}` printed at {:.3} s", screen.command, screen.at);
        lines.iter().take(SHOWN).for_each(|line| seen += &format!("\n    {line}"));
        if lines.len() > SHOWN {
            seen += &format!("\n    and {} lines more", lines.len() - SHOWN);
        }
        (format!("{} in the output", wanted.join(" and ")), seen)
    }
}

impl Part {
    /// Whether it can be had of a majority of masters only.
    const fn needs_core(self) -> bool {
        !matches!(self, Self::Output | Self::Service(ServiceExpect::Unavailable) | Self::Leader(LeaderExpect::Absent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::oracle::{Verdict, Violation};
    use crate::outcome::Outcome;
    use crate::outcome::progress::Silent;
    use crate::runner::record::tests::scenario;
    use crate::world::engine::glass::Glass;
    use crate::world::lab::Lab;

    fn outcome(workload: &str, steps: &str) -> Outcome {
        let (scenario, seed, mut progress) = (scenario(workload, steps), Seed(1), Silent);
        Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress).run()
    }

    #[test]
    fn service_is_asked_for_whether_or_not_there_is_a_load() {
        let few = "{clients: 1, think_time: {min: 2m, max: 3m}}";
        let down = "{power_loss: [follower, leader]}";
        for (workload, steps, want) in [
            ("{clients: 0}", "[{expect: {service: available, within: 20s}}]", Verdict::Pass),
            (few, "[{expect: {service: available, within: 20s}}]", Verdict::Pass),
            (
                "{clients: 0}",
                &format!("[{down}, {{expect: {{service: unavailable, within: 20s}}}}]"),
                Verdict::ExpectedUnavailability,
            ),
        ] {
            let outcome = outcome(workload, steps);
            assert_eq!((outcome.verdict, &outcome.violations[..]), (want, &[][..]), "{workload} {steps}");
        }
    }

    #[test]
    fn what_does_not_come_is_a_failure_that_names_the_step_and_what_there_was() {
        let screen = "{run: goosefs fs masterInfo}, {expect: {output: {contains: [café], lacks: [leader]}}}";
        for (steps, words) in [
            (
                "[{kill: worker/0}, {expect: {leader: changed, within: 5s}}]",
                &["step 2, `expect a newly elected leader within 5s`", " leads in term 1"][..],
            ),
            ("[{expect: {service: unavailable, within: 1s}}]", &["step 1", "no change acknowledged, but one was, at"]),
            ("[{expect: {live_workers: 2}}]", &["wanted 2 live workers, but the leader counts 3"]),
            (
                &format!("[{screen}]"),
                &["step 2", "wanted `café` and no `leader` in the output", "\n    current leader master: "],
            ),
        ] {
            let outcome = outcome("{clients: 1}", steps);
            assert_eq!(outcome.verdict, Verdict::LivenessViolation, "{:?}", outcome.violations);
            let [found @ Violation::ExpectNotMet { .. }] = &outcome.violations[..] else {
                panic!("{:?}", outcome.violations)
            };
            let text = found.to_string();
            assert!(words.iter().all(|word| text.contains(word)), "{text}");
        }
    }

    #[test]
    fn nobody_owes_a_leader_where_no_majority_could_elect_one() {
        let outcome =
            outcome("{clients: 1}", "[{power_loss: [follower, leader]}, {expect: {leader: changed, within: 30s}}]");
        assert_eq!((outcome.verdict, &outcome.violations[..]), (Verdict::ExpectedUnavailability, &[][..]));
        assert!(
            outcome.notes.iter().any(|note| note.contains("was not met, which the faults excuse")),
            "{:?}",
            outcome.notes
        );
    }
}
