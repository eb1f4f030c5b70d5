//! Moments that steps look out for: the scenario stops where one comes, or a fault strikes there while the scenario goes on.

mod until_rewritten;

use std::time::Duration;

pub(super) use self::until_rewritten::NOT_REWRITTEN;
use self::until_rewritten::Sleepers;
use super::{End, Runner, Simulated, System};
use crate::base::{SimTime, Stream};
use crate::oracle::Goal;
use crate::scenario::{ExpectedVerdict, Fault, Moment};
use crate::trace::{Awaited, Event};

/// A waiting fault is tried whenever a process starts or stops, and this often.
const RETRY: Duration = Duration::from_millis(250);

/// What is looked out for.
#[derive(Debug, Default)]
pub(super) struct Moments {
    sought: Vec<Sought>,
    /// Those whose `delay` is not over, each with the time at which it is.
    delayed: Vec<(SimTime, Sought)>,
    /// What the world was asked for last.
    asked: Option<Vec<Awaited>>,
    /// Which of them has come.
    came: Option<usize>,
    /// How many did not, of a scenario that may miss.
    missed: usize,
    /// Faults with nothing to hit yet: until when each waits, and the RNG of its step.
    early: Vec<(SimTime, Fault, Stream)>,
    /// When they were last tried, and the cluster's count of changes then.
    tried: (SimTime, u64),
    sleepers: Sleepers,
}

#[derive(Debug)]
struct Sought {
    moment: Moment,
    until: SimTime,
    /// That of the step.
    chance: Stream,
    /// The line of `after`, until it has come.
    first: Option<String>,
    /// How many more matching lines it lets pass.
    skips: u32,
}

impl Moments {
    /// The world stands still after a line that `which` of them looks out for. The line counts for all that match it, and ends the wait of
    /// at most one. Returns whether it does.
    pub(super) fn comes(&mut self, which: usize, recent: impl FnOnce() -> Vec<Event>) -> bool {
        if !self.sought.iter().any(|sought| sought.first.is_some() || sought.skips > 0) {
            self.came = Some(which);
            return true;
        }

        // The world goes on once it is asked again.
        let asked = self.asked.take().unwrap_or_default();
        let line = asked.get(which).and_then(|awaited| recent().into_iter().rfind(|event| awaited.matches(event)));

        for (index, (sought, awaited)) in self.sought.iter_mut().zip(&asked).enumerate() {
            if index != which && !line.as_ref().is_some_and(|event| awaited.matches(event)) {
                continue;
            }
            if sought.first.is_some() {
                sought.first = None;
            } else if sought.skips > 0 {
                sought.skips -= 1;
            } else {
                self.came.get_or_insert(index);
            }
        }
        self.came.is_some()
    }

    /// When the next `delay` is over.
    pub(super) fn next_due(&self) -> Option<SimTime> {
        self.delayed.iter().map(|(at, _)| *at).min()
    }

    /// Whether the one has come that the scenario waits for.
    pub(super) fn came(&self) -> bool {
        self.came.and_then(|at| self.sought.get(at)).is_some_and(|sought| sought.moment.then.is_none())
    }
}

impl<S: System> Runner<'_, S> {
    pub(super) fn await_moment(&mut self, moment: &Moment) -> Result<(), End> {
        let from = self.now() + moment.delay.unwrap_or_default().0;
        let until = from + moment.within.0;
        let sought = Sought {
            moment: moment.clone(),
            until,
            chance: self.chance.clone(),
            first: moment.after.clone(),
            skips: moment.nth.unwrap_or(1).saturating_sub(1),
        };

        // Until its time, such a moment must not change the run.
        if moment.delay.is_some() {
            self.moments.delayed.push((from, sought));
            return Ok(());
        }
        self.moments.sought.push(sought);
        self.system.seeks_moment();

        if moment.then.is_some() {
            return Ok(());
        }
        self.advance(until)?;
        if self.moments.came() {
            self.take_moment();
        }
        Ok(())
    }

    /// The lines that the triggers wait for. Their hosts are resolved again, because the leader and the pods can move.
    fn sought_lines(&mut self) -> Vec<Awaited> {
        let now = self.now();
        let Moments { sought, delayed, .. } = &mut self.moments;
        sought.extend(delayed.extract_if(.., |(at, _)| *at <= now).map(|(_, due)| due));

        let leader = self.watch.last_leader();
        let awaited = |sought: &Sought| {
            if let Some(first) = &sought.first {
                return Awaited { says: first.clone(), hosts: None };
            }

            let mut chance = sought.chance.clone();
            let on = sought.moment.on.as_ref();
            let on = on.map(|on| self.cluster.resolve(on, leader, &self.faults.victim, &mut chance));
            let hosts = on.map(|on| on.into_iter().map(|member| self.cluster.members[member].host).collect());
            Awaited { says: sought.moment.says.clone(), hosts }
        };
        self.moments.sought.iter().map(awaited).collect()
    }

    /// For a system that passes time by itself. `pass` gets the lines at which it must stop, and returns the one that
    /// came.
    pub(super) fn pass_to_moment(
        &mut self,
        pass: impl FnOnce(&mut Self, &[Awaited]) -> Result<Option<usize>, End>,
    ) -> Result<(), End> {
        let lines = self.sought_lines();

        if let Some(which) = pass(self, &lines)? {
            self.moments.asked = Some(lines);
            self.moments.comes(which, || self.system.lab().map(|lab| lab.world.recent()).unwrap_or_default());
        }
        Ok(())
    }

    /// Has the fault strike whose moment has come, and gives up what did not come in time.
    pub(super) fn strike_at_moment(&mut self) {
        if self.moments.sought.is_empty() || self.moments.came() {
            return;
        }

        if let Some(Sought { moment, chance, .. }) = self.take_moment()
            && let Some((fault, disks)) = moment.then.as_ref().zip(self.system.lab().map(|lab| lab.disks.clone()))
        {
            let own = std::mem::replace(&mut self.chance, chance);
            disks.with_crash_state(moment.crash_state, || S::strike(self, fault));
            self.chance = own;
        }
        self.give_up_moments(self.now());
    }

    /// The one that has come, which is not looked out for any more.
    fn take_moment(&mut self) -> Option<Sought> {
        let at = self.moments.came.take()?;
        self.moments.asked = None;
        self.system.lab().inspect(|lab| lab.world.look_out(Vec::new()));
        Some(self.moments.sought.remove(at))
    }

    /// No fault strikes after the steps.
    pub(super) fn end_moments(&mut self) {
        let Moments { sought, delayed, .. } = &mut self.moments;
        sought.extend(delayed.drain(..).map(|(_, never_due)| never_due));
        self.give_up_moments(SimTime::NEVER);
        if self.moments.missed > 0 {
            self.outcome.notes.push(format!("{} `moment` triggers never fired", self.moments.missed));
        }
    }

    /// Moments that had to come by then are told, as faults without effect are.
    fn give_up_moments(&mut self, by: SimTime) {
        let (late, rest) = std::mem::take(&mut self.moments.sought).into_iter().partition(|sought| sought.until <= by);
        self.moments.sought = rest;
        let late: Vec<Sought> = late;
        for Sought { moment, .. } in late {
            if self.scenario.spec.verdict == ExpectedVerdict::ByBudget {
                self.moments.missed += 1;
                self.system.missed_step();
            } else {
                self.goals.push(Goal { name: format!("{moment} did not come"), reached: 0 });
            }
        }
    }
}

impl Runner<'_, Simulated<'_>> {
    /// Tells the world what to look out for.
    pub(super) fn look_out(&mut self) {
        let all = self.sought_lines();
        self.step_store_calls();
        if self.moments.asked.as_ref() != Some(&all) {
            self.moments.asked = Some(all.clone());
            self.system.lab.world.look_out(all);
        }
    }

    /// Injects the faults that have waited for a target or for a moment, if that has come.
    pub(super) fn strike_now(&mut self) {
        let (at, changes) = self.moments.tried;
        if !self.moments.came() && (changes != self.cluster.changes() || at + RETRY <= self.now()) {
            self.moments.tried = (self.now(), self.cluster.changes());
            self.strike_early(self.now());
        }
        self.follow_sleepers();

        let sleeper = self.coming_sleeper();
        self.strike_at_moment();
        if let Some(sleeper) = sleeper {
            self.add_sleeper(sleeper);
        }
    }

    /// Injects the fault of a step, or lets it wait for a target.
    pub(super) fn strike(&mut self, fault: &Fault, chance: Stream) {
        match self.scenario.spec.parameters.fault_wait {
            Some(wait) if self.is_early(fault, &chance) => {
                self.moments.early.push((self.now() + wait.0, fault.clone(), chance));
            }
            _ => self.inject_with(fault, chance),
        }
    }

    fn is_early(&self, fault: &Fault, chance: &Stream) -> bool {
        self.faults.is_early((&self.system.lab, &self.cluster), fault, self.watch.last_leader(), chance.clone())
    }

    /// Injects the waiting faults that have a target now. One whose time is over `by` then is injected too, and counts as without effect.
    pub(super) fn strike_early(&mut self, by: SimTime) {
        for (until, fault, chance) in std::mem::take(&mut self.moments.early) {
            if until > by && self.is_early(&fault, &chance) {
                self.moments.early.push((until, fault, chance));
            } else {
                self.inject_with(&fault, chance);
            }
        }
    }

    fn inject_with(&mut self, fault: &Fault, chance: Stream) {
        let (own, before) = (std::mem::replace(&mut self.chance, chance), self.faults.count());
        self.inject(fault);
        self.chance = own;
        let wait = self.scenario.spec.parameters.fault_wait.filter(|_| self.faults.count() > before);
        if let Some((wait, lasting)) = wait.zip(fault.lasting()) {
            self.faults.injector.await_effect(&mut self.faults.ledger, lasting.0, wait.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;
    use crate::oracle::{Verdict, Violation};
    use crate::outcome::progress::Silent;
    use crate::outcome::{Outcome, Phase};
    use crate::runner::record::tests::scenario;
    use crate::scenario::{Role, Span};
    use crate::world::engine::glass::Glass;
    use crate::world::lab::Lab;

    fn told(says: &str) -> Outcome {
        run(&format!("[{{moment: {{says: {says}, within: 20s, then: {{kill: fuse/0}}}}}}, {{wait: 25s}}]"), None)
    }

    fn run(steps: &str, fault_wait: Option<Span>) -> Outcome {
        let (mut scenario, seed) = (scenario("{clients: 1, tail: 1s}", steps), Seed(1));
        scenario.spec.parameters.fault_wait = fault_wait;
        let mut progress = Silent;
        let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        let end = runner.run_phases().err();
        runner.judged(end)
    }

    #[test]
    fn a_fault_strikes_at_its_moment_while_the_scenario_goes_on() {
        let outcome = told("disk write *.journal");
        assert_eq!(outcome.verdict, Verdict::Pass, "{:?}", outcome.violations);
        let safety = outcome.phases.iter().find(|phase| phase.phase == Phase::Safety).expect("a story");
        let [fault] = outcome.faults.as_slice() else { panic!("{:?}", outcome.faults) };
        assert!(safety.from < fault.at && fault.at < safety.from + Duration::from_secs(20), "{fault:?}");
        assert_eq!(safety.until.since(safety.from), Duration::from_secs(26), "nothing stood still");
    }

    #[test]
    fn a_fault_waits_for_something_to_hit_and_is_counted_if_nothing_comes() {
        let steps = "[{kill: {target: worker/0, restart_after: 3s}}, {kill: {target: worker/0, restart_after: 1s}}, {wait: 9s}, \
                     {partition: {from: worker/0, to: masters, for: 1ms}}, {kill: fuse/1}, {kill: fuse/1}, {wait: 15s}]";
        let acted = |wait| run(steps, wait).faults.iter().map(|fault| fault.effects > 0).collect::<Vec<_>>();
        assert_eq!(acted(None), [true, false, false, true, false]);
        assert_eq!(acted(Some(Span::secs(10))), [true, true, true, true, false]);
    }

    #[test]
    fn a_fault_that_takes_over_what_another_has_stopped_waits_no_longer() {
        for fault in ["disk_stall: {target: masters", "hold: {from: fuse/0, to: masters"] {
            let steps = format!("[{{{fault}, for: 2s}}}}, {{wait: 1900ms}}, {{{fault}, for: 10ms}}}}, {{wait: 2s}}]");
            let outcome = run(&steps, Some(Span::secs(60)));
            assert!(outcome.faults.iter().all(|fault| fault.effects > 0), "{:?}", outcome.faults);
        }
    }

    #[test]
    fn a_partition_of_the_leader_waits_for_the_first_one() {
        let scenario = scenario("{clients: 1}", "[{partition: {from: leader, to: masters, for: 1s}}]");
        let (seed, mut progress) = (Seed(1), Silent);
        let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        let fault = scenario.spec.steps[0].fault().expect("the partition");
        assert!(runner.is_early(fault, &runner.chance));
        assert_eq!(runner.boot(), Ok(()));
        assert!(!runner.is_early(fault, &runner.chance));
    }

    #[test]
    fn a_trigger_counts_lines_after_another_one() {
        let struck = |keys: &str| {
            let steps = format!("[{{moment: {{says: 'op * begins', {keys}, then: {{kill: fuse/1}}}}}}, {{wait: 9s}}]");
            run(&steps, None).faults.first().map(|fault| fault.at)
        };

        assert!(struck("nth: 2") < struck("nth: 3"));
        assert_eq!(struck("nth: 2, after: 'op * begins'"), struck("nth: 3"));
        assert_eq!(struck("after: what nobody ever says"), None);
    }

    #[test]
    fn a_trigger_that_counts_takes_no_line_from_another() {
        let counts = "{moment: {says: 'op ', nth: 100000, then: {kill: fuse/1}}}";
        let steps =
            format!("[{counts}, {{moment: {{says: 'op * ends', nth: 2, then: {{kill: fuse/2}}}}}}, {{wait: 9s}}]");
        assert_eq!(run(&steps, None).faults.len(), 1);
    }

    #[test]
    fn a_trigger_sees_requests_and_stages() {
        for says in ["request worker commit", "stage block proposed", "stage block journaled"] {
            assert_eq!(told(says).faults.len(), 1, "{says}");
        }
    }

    #[test]
    fn a_reset_waits_for_a_connection() {
        let steps = "[{reset_connections: {from: worker/0, to: masters}}, {reset_connections: {from: worker/0, to: masters}}, {wait: 9s}]";
        let acted = |wait| run(steps, wait).faults.iter().map(|fault| fault.effects > 0).collect::<Vec<_>>();
        assert_eq!([acted(None), acted(Some(Span::secs(9)))], [[true, false], [true, true]]);
    }

    #[test]
    fn a_fault_that_waits_in_vain_excuses_nothing() {
        let steps = "[{disk_error: {target: master/0, on: read, for: 1ms}}, {partition: {from: fuse/1, to: fuse/2, for: 1ms}}, {wait: 5s}]";
        let (mut scenario, seed, mut progress) = (scenario("{clients: 1, tail: 1s}", steps), Seed(1), Silent);
        scenario.spec.parameters.fault_wait = Some(Span::secs(10));
        let mut runner = Runner::new(&scenario, seed, Lab::new(seed, Glass::plain(seed)), &mut progress);
        assert_eq!(runner.boot().and_then(|()| runner.steps()), Ok(()));
        let disk = runner.cluster.members[0].disk.expect("a master's disk");
        assert!(!runner.faults.none() && !runner.faults.on_disk(disk));
        let fuses = &runner.cluster.members[runner.cluster.of(Role::Fuse)];
        assert!(runner.faults.cut_anyone() && runner.faults.talk(fuses[1].host, fuses[2].host));
        assert_eq!(runner.faults.active().chain(runner.faults.ledger.during(SimTime::ZERO, runner.now())).count(), 0);
    }

    #[test]
    fn a_moment_that_does_not_come_is_told() {
        let outcome = told("what nobody ever says");
        assert_eq!(outcome.faults.len(), 0);
        let missed = |violation: &Violation| violation.to_string().contains("did not come");
        assert!(outcome.violations.iter().any(missed), "{:?}", outcome.violations);
    }
}
