//! The steps of a live run, and what is looked at while time passes.

use std::os::unix::process::ExitStatusExt;
use std::pin::{Pin, pin};
use std::process::ExitStatus;
use std::sync::Mutex;

use super::Run;
use super::cluster::POLL;
use crate::base::{SimTime, lock};
use crate::deployment::cluster::{JOURNAL_PORT, MASTER_PORT, WORKER_PORT};
use crate::oracle::{Core, Due, Goal, Outage};
use crate::outcome::Screen;
use crate::rt::task::Scope;
use crate::rt::time::{Duration, sleep};
use crate::rt::{Either, select2};
use crate::runner::watch::observation;
use crate::runner::{SHORT, largest_group, most_heard, other_command};
use crate::scenario::{self, Expect, LeaderExpect, Role, ServiceExpect, Step};
use crate::shell::{self, Output, Runner, Stream, TIMED_OUT, Variables};
use crate::stack::client::OperatorCommand;
use crate::workload::Operator;
use crate::workload::probe::probe;

/// Runs commands with the addresses that the scenario knows, and prints those.
struct Shell {
    operator: Operator,
    /// Each simulated address, and the real one.
    addresses: Vec<(String, String)>,
}

impl Runner for Shell {
    fn run<'a>(&'a self, words: Vec<String>, output: Output<'a>) -> Pin<Box<dyn Future<Output = u8> + Send + 'a>> {
        Box::pin(async move {
            if !OperatorCommand::PROGRAMS.contains(&words[0].as_str()) {
                return other_command(&words, output);
            }
            let real = |word: String| self.addresses.iter().fold(word, |word, (known, real)| word.replace(known, real));
            let printed = self.operator.run(&words.into_iter().map(real).collect::<Vec<_>>()).await;
            output(
                Stream::Out,
                &self.addresses.iter().fold(printed.text, |text, (known, real)| text.replace(real, known)),
            );
            printed.status
        })
    }
}

impl Run<'_> {
    /// Looks at the cluster until `work` ends, at most for `bound`.
    pub(super) async fn during<T>(&mut self, bound: Duration, work: impl Future<Output = T>) -> Option<T> {
        let (end, mut work) = (self.now() + bound, pin!(work));
        loop {
            self.look();
            match select2(&mut work, sleep(POLL.min(end.since(self.now())))).await {
                Either::Left(done) => return Some(done),
                Either::Right(()) if self.now() >= end => return None,
                Either::Right(()) => {}
            }
        }
    }

    /// Whether `condition` came to hold within `bound`.
    pub(super) async fn wait_for(&mut self, bound: Duration, condition: impl Fn(&Self) -> bool) -> bool {
        let end = self.now() + bound;
        loop {
            self.look();
            if condition(self) || self.now() >= end {
                return condition(self);
            }
            sleep(POLL).await;
        }
    }

    fn look(&mut self) {
        self.expire();
        let now = self.now();
        for index in 0..self.cluster.members.len() {
            let ended = self.cluster.processes[index].take_if(|process| process.child.ended().is_some());
            // After SIGTERM it ends well, or by that signal if it was still starting.
            let asked = |status: ExitStatus| status.success() || status.signal() == Some(libc::SIGTERM);
            if let Some(mut process) = ended
                && !(process.ending && process.child.ended().is_some_and(asked))
            {
                let words = process.child.last_words();
                self.record
                    .crashes
                    .push(format!("{} exited without a cause at {now:.3} s: {words}", self.cluster.name(index)));
            }
            let (member, Some(facts)) = (&self.cluster.members[index], self.cluster.facts(index)) else { continue };
            let last = self
                .record
                .masters
                .iter()
                .rfind(|last| last.host == member.host)
                .filter(|last| last.incarnation == member.incarnation);
            let new = observation(member, &facts, last.map_or(0, |last| last.applied), now);
            let brief = |of: &crate::oracle::MasterObservation| {
                (of.term, of.voted_for, of.role, of.acks_writes, of.committed, of.applied)
            };
            let before_heal = |at: SimTime| self.record.healed.is_some_and(|healed| at < healed);
            if last.is_none_or(|last| brief(last) != brief(&new) || before_heal(last.at)) {
                self.record.masters.push(new);
            }
        }
        self.follow_leader(now);
        self.follow_majority(now);
    }

    fn follow_leader(&mut self, now: SimTime) {
        let elected = self
            .cluster
            .leader()
            .and_then(|(leader, facts)| Some((leader, facts.serving.filter(|term| *term > self.term.0)?)));
        self.term.0 = elected.map_or(self.term.0, |(_, term)| term);
        let (Some(failover), ack) = (self.outcome.failovers.last_mut(), self.load.recorder().last_ack()) else {
            return;
        };
        match (failover.new_leader_at, elected) {
            (None, Some((leader, _))) => {
                (failover.new_leader, failover.new_leader_at) = (Some(self.cluster.name(leader)), Some(now))
            }
            (Some(at), _) if failover.serving_at.is_none() && ack >= Some(at) => failover.serving_at = ack,
            _ => return,
        }
        self.progress.on_failover(now, failover);
    }

    fn follow_majority(&mut self, now: SimTime) {
        let (all, working) = (self.cluster.of(Role::Master).len(), self.cluster.working());
        let talk = |a, b| self.cluster.talk(a, b);
        let (short, heard) = (largest_group(&working, talk) * 2 <= all, most_heard(&working, talk) * 2 > all);
        if let Some((from, quorum)) =
            self.short.take_if(|(_, quorum)| !short || *quorum != heard).filter(|(from, _)| now.since(*from) > SHORT)
        {
            let outage = Outage {
                from,
                until: Some(now),
                why: format!("no majority of the {all} masters was working and connected"),
                quorum,
            };
            match &mut self.record.core {
                Core::Beyond(outages) => outages.push(outage),
                kept => *kept = Core::Beyond(vec![outage]),
            }
        }
        if short {
            self.short.get_or_insert((now, heard));
        }
    }

    pub(super) async fn steps(&mut self) {
        let (steps, variables) = (&self.scenario.spec.steps, Variables::default());
        for (index, step) in steps.iter().enumerate() {
            self.progress.on_step(self.now(), index, steps.len(), step);
            let name = format!("step {}, `{step}`", index + 1);
            match step {
                Step::Wait(span) => drop(self.wait_for(span.0, |_| false).await),
                Step::Moment(_) => self.skip(step.to_string(), "a live run has no trace to wait for"),
                Step::Fault(fault) => self.inject(fault),
                Step::Expect(expect) => self.expect(name, expect).await,
                Step::Run(run) => {
                    let status = self.command(run, &variables).await;
                    let mut own = steps[index + 1..].iter().take_while(|step| !matches!(step, Step::Run(_)));
                    let checked = own.any(|step| matches!(step, Step::Expect(expect) if expect.output.is_some()));
                    if status != 0 && !checked && !self.scenario.spec.is_plan() {
                        self.record
                            .goals
                            .push(Goal { name: format!("{name} failed with status {status}"), reached: 0 });
                    }
                }
            }
        }
    }

    async fn command(&mut self, run: &scenario::Run, variables: &Variables) -> u8 {
        let known = [(Role::Master, MASTER_PORT, 0), (Role::Master, JOURNAL_PORT, 2), (Role::Worker, WORKER_PORT, 0)];
        let cluster = &self.cluster;
        let addresses = known.into_iter().flat_map(|(role, port, more)| {
            let pair = move |index| {
                (format!("{}:{port}", cluster.name(index)), format!("127.0.0.1:{}", cluster.ports[index] + more))
            };
            cluster.of(role).into_iter().map(pair)
        });
        let shell = Shell {
            operator: Operator::new(cluster.client.clone(), self.load.recorder().clone()),
            addresses: addresses.collect(),
        };
        let (at, text, command) = (self.now(), Mutex::new(String::new()), run.command.to_string());
        let print = |_, piece: &str| lock(&text).push_str(piece);
        let status = self
            .during(Step::COMMAND_BOUND, shell::run(run.command.line(), &shell, variables, &print))
            .await
            .unwrap_or(TIMED_OUT);
        let (name, took, text) =
            (run.name.clone().unwrap_or_else(|| command.clone()), self.now().since(at), lock(&text).clone());
        let screen = Screen { name, command, host: "localhost".into(), at, took, status, text };
        self.progress.on_screen(&screen);
        self.outcome.screens.push(screen);
        status
    }

    /// A client that makes changes for as long as the scope lives.
    pub(super) fn probe(&self) -> Scope {
        let (scope, root) = (Scope::new(), self.load.spec().root().to_owned());
        scope.spawn("probe", probe(self.load.recorder().clone(), self.cluster.client.clone(), root));
        scope
    }

    async fn expect(&mut self, step: String, expect: &Expect) {
        let (since, term) = (self.now(), self.term.1.unwrap_or(self.term.0));
        let (mut bound, _probe) =
            (expect.within.map_or(Duration::ZERO, |span| span.0), expect.service.map(|_| self.probe()));
        if expect.service == Some(ServiceExpect::Unavailable) {
            self.wait_for(std::mem::take(&mut bound).max(SHORT), |_| false).await;
        }
        self.wait_for(bound, |run| run.unmet(expect, since, term).is_none()).await;
        let unmet = self.unmet(expect, since, term);
        let (needs_core, instead) =
            (unmet.as_ref().is_some_and(|(needs_core, _)| *needs_core), unmet.map(|(_, seen)| seen));
        self.record.due.push(Due {
            step: Some(step),
            wanted: expect.to_string(),
            instead,
            since,
            at: self.now(),
            needs_core,
        });
    }

    /// The first condition that does not hold: whether it needs a majority, and what there is instead.
    fn unmet(&self, expect: &Expect, since: SimTime, term: u64) -> Option<(bool, String)> {
        let (cluster, masters) = (&self.cluster, self.cluster.of(Role::Master));
        let followed = |(leader, _): &(usize, _)| {
            let heard =
                cluster.working().into_iter().filter(|other| cluster.talk(cluster.members[*leader].host, *other));
            cluster.works(*leader) && heard.count() * 2 > masters.len()
        };
        let leader = cluster.leader().filter(followed);
        let who = || {
            leader.as_ref().map_or_else(
                || "there is no leader".into(),
                |(index, facts)| {
                    format!(
                        "{} leads in term {}, and counts {} workers",
                        cluster.name(*index),
                        facts.term,
                        facts.live_workers
                    )
                },
            )
        };
        let leads = |wanted| match wanted {
            LeaderExpect::Present => leader.is_some(),
            LeaderExpect::Absent => leader.is_none(),
            LeaderExpect::Changed => self.term.0 > term,
            LeaderExpect::Unchanged => leader.is_some() && self.term.0 == term,
        };
        let acked = self.load.recorder().last_ack() > Some(since);
        let installed: u64 =
            masters.iter().filter_map(|index| cluster.facts(*index)).map(|facts| facts.installed).sum();
        let screen = self.outcome.screens.last().map_or("", |screen| &screen.text);
        let unmet = [
            expect.output.as_ref().and_then(|output| Some((false, format!("{}:\n{screen}", output.unmet(screen)?)))),
            (expect.service == Some(ServiceExpect::Unavailable) && acked)
                .then(|| (false, "a change was acknowledged".into())),
            expect.leader.filter(|wanted| !leads(*wanted)).map(|wanted| (wanted != LeaderExpect::Absent, who())),
            (expect.service == Some(ServiceExpect::Available) && !acked)
                .then(|| (true, "no change was acknowledged".into())),
            expect
                .live_workers
                .filter(|n| cluster.leader().is_none_or(|(_, facts)| facts.live_workers != *n as usize))
                .map(|_| (true, who())),
            expect
                .snapshots_installed
                .filter(|n| installed < (*n).into())
                .map(|_| (true, format!("there were {installed}"))),
        ];
        unmet.into_iter().flatten().next()
    }
}
