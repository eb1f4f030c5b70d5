//! The course of a storm: its steps come at their times and moments, and each goes to the part of the system that
//! carries it out.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Sim;
use super::step::{Act, Detail, Moment, Needs, Planned};
use super::storm::Aim;
use super::tell::mistake;
use crate::harness::inject::Placed;
use crate::harness::inject::kinds::Hits;
use crate::harness::inject::kinds::kill::Kill;
use crate::harness::inject::kinds::power_loss::PowerLoss;
use crate::harness::search::probe::host_kind;
use crate::harness::value::Span;

const RESTART_AFTER_OUT_OF_MEMORY: Duration = Duration::from_secs(1);

/// Carries out the steps that it knows, and returns false for any other. The plan keeps what it adds to a step's detail.
pub type Carrier = Rc<dyn Fn(&Sim, &mut Act) -> bool>;

/// Turns a role or a pattern into the host that it stands for now, and leaves any other name as it is. Its error says why there is no such host.
pub type Resolver = Rc<dyn Fn(&Sim, &str) -> Result<String, String>>;

/// What became of one step.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct StepResult {
    /// Whether a seed has drawn it.
    pub is_drawn: bool,
    /// Whether something happened to its target. For a `moment` without a fault: whether its line came.
    pub has_acted: bool,
    /// Why it never came.
    pub missed: Option<String>,
    /// The host or the pod that its target has stood for.
    #[serde(default)]
    pub hit: Option<String>,
}

/// What the steps of one storm share while they come.
pub(super) struct Course {
    pub aim: Aim,
    /// Of the cluster, if the storm hits pods.
    pub carrier: Option<Carrier>,
    /// Whether it hits pods, which have no host before their first container starts.
    pub on_pods: bool,
    /// When every fault of the storm has ended.
    pub ends: Duration,
    /// The place after its last step, among the steps of all storms.
    pub end: usize,
    /// The places of the steps whose targets may be picked again at injection.
    pub aimed_again: BTreeSet<usize>,
    /// It is known once the plan waits for no further moment.
    pub last_step_at: Cell<Option<Duration>>,
}

/// Shortens a fault to the time that is left.
pub(super) fn end_within(act: &mut Act, left: Duration) {
    act.lasting = act.lasting.map(|lasting| lasting.min(Span(left)));
}

impl Sim {
    /// Schedules a storm's steps from this one on, up to the next moment that the plan waits for.
    pub(super) fn schedule(&self, course: &Rc<Course>, first: usize) {
        let mut at = Duration::ZERO;

        for index in first..course.end {
            let step = self.storms.borrow().steps[index].clone();
            self.storms.borrow_mut().times[index] = self.now() + at;

            let course = course.clone();
            match step {
                Planned::Wait(span) => at += span.0,
                Planned::NextStorm => {}
                late if self.now() + at > course.ends => {
                    self.miss(index, format!("a moment has delayed `{}` beyond the end of the faults", late.label()));
                }
                Planned::Moment(moment) => {
                    let is_waited_for = moment.is_waited_for();
                    let at = at + moment.delay.unwrap_or_default().0;
                    // Tasks run before the steps of the same instant, so a server's first lines would pass unseen.
                    if (self.now() + at).is_zero() {
                        self.begin_moment(&course, index, moment);
                    } else {
                        self.after(at, move |sim| sim.begin_moment(&course, index, moment));
                    }
                    if is_waited_for {
                        return;
                    }
                }
                Planned::Act(act) => self.after(at, move |sim| sim.strike(&course, index, act)),
            }
        }
        course.last_step_at.set(Some(self.now() + at));
    }

    /// Notes why a step has not done what it says.
    pub(super) fn miss(&self, index: usize, why: String) {
        self.storms.borrow_mut().results[index].missed = Some(why);
    }

    pub(super) fn begin_moment(&self, course: &Rc<Course>, index: usize, mut moment: Moment) {
        moment.within = moment.within.min(Span(course.ends.saturating_sub(self.now())));
        if let Err(why) = self.resolve(moment.on.iter_mut()) {
            self.miss(index, format!("the moment `{}` has no host to watch: {why}", moment.says));
            if moment.is_waited_for() {
                self.schedule(course, index + 1);
            }
            return;
        }
        if course.on_pods {
            for pod in &moment.on {
                self.machine(pod);
            }
        }

        let course = course.clone();
        self.watch(&moment.clone(), move |sim, has_come| {
            if !has_come {
                sim.miss(index, format!("the moment `{}` did not come within {}", moment.says, moment.within));
            }
            if let Some(time) = moment.check_after.filter(|_| has_come) {
                sim.storms.borrow_mut().early_end = Some(sim.now() + time.0);
            }

            let is_waited_for = moment.is_waited_for();
            match moment.then {
                Some(act) if has_come => {
                    sim.lab.disks.with_crash_state(moment.crash_state, || sim.strike(&course, index, *act));
                }
                Some(_) => {}
                None => sim.storms.borrow_mut().results[index].has_acted = has_come,
            }
            if is_waited_for {
                sim.schedule(&course, index + 1);
            }
        });
    }

    fn strike(&self, course: &Rc<Course>, index: usize, mut act: Act) {
        if course.end > 0 && self.storms.borrow().has_ended_early {
            return self.miss(index, format!("`check_after` has ended the load before `{}`", act.kind.name));
        }
        if course.aimed_again.contains(&index) {
            (course.aim)(self, &mut act, &mut self.seed.stream("aim", index as u64));
            self.storms.borrow().spare_dependency(&mut act, course.on_pods);
            self.storms.borrow_mut().steps[index] = Planned::Act(act.clone());
        }
        let is_of_storm = !self.storms.borrow().own_steps.contains_key(&index);
        self.storms.borrow_mut().tally.due += u64::from(is_of_storm);
        self.probe(&act);

        // The plan keeps a role or a pattern, so that a smaller plan aims at the same.
        let name = Planned::Act(act.clone()).label();
        if let Err(why) = self.resolve(act.names_mut()) {
            return self.miss(index, format!("`{name}` had no target: {why}"));
        }
        if act.to.as_ref() == Some(&act.target) {
            return self.miss(index, format!("both ends of `{name}` were `{}`", act.target));
        }

        self.storms.borrow_mut().results[index].hit = Some(act.target.clone());
        let detail = self.carry_out(course, index, act);
        if let Planned::Act(planned) = &mut self.storms.borrow_mut().steps[index] {
            planned.detail = detail;
        }
    }

    fn resolve<'a>(&self, names: impl Iterator<Item = &'a mut String>) -> Result<(), String> {
        let resolver = self.storms.borrow().resolver.clone();
        for name in names {
            *name = match &resolver {
                Some(resolver) => resolver(self, name)?,
                None => self.host_of_role(name)?,
            };
        }
        Ok(())
    }

    /// Returns the step's detail, with the file and the offset that damage has hit.
    fn carry_out(&self, course: &Rc<Course>, index: usize, mut act: Act) -> Detail {
        // A moment or a disk call may have delayed it.
        end_within(&mut act, course.ends.saturating_sub(self.now()));

        self.striking.set(Some(index));
        let stage = self.storms.borrow().stage.clone();
        let is_taken = stage.iter().chain(&course.carrier).any(|carrier| carrier(self, &mut act));
        if !is_taken {
            self.carry_out_on_host(course, index, &act);
        }

        self.striking.set(None);
        act.detail
    }

    fn carry_out_on_host(&self, course: &Rc<Course>, index: usize, act: &Act) {
        let name = act.kind.name;
        match act.kind.needs {
            Needs::Hosts => {}
            Needs::Files | Needs::Servers => match act.detail {
                Detail::FlipBit(_) | Detail::Truncate(_) => {
                    mistake(&format!("`{name}` needs a guest or an executable"))
                }
                Detail::Run { .. } | Detail::UpgradeImage { .. } => {
                    mistake(&format!("`{name}` needs a host whose server is an `Executable`; `{}` is none", act.target))
                }
                Detail::Admin { .. } => mistake("`admin` needs a built-in workload of a scenario file"),
                _ => {}
            },
            Needs::ControlPlane => mistake(&format!("`{name}` needs a scenario with `control_plane`")),
            Needs::Cluster => {
                mistake(&format!("`{name}` needs a storm of a cluster, from the package `stormglass-pods`"))
            }
        }
        if course.on_pods {
            for pod in act.names() {
                self.machine(pod);
            }
        }

        let arm = |calls, only, crash: Act| {
            let course = course.clone();
            let latest = course.ends.saturating_sub(self.now()) / 2;
            self.arm(&act.target, calls, only, latest, move |sim| drop(sim.carry_out(&course, index, crash)));
        };
        match (&act.detail, act.placed()) {
            (_, Some(fault)) => self.inject_planned(&fault, course.on_pods),
            (Detail::KillAtDiskCall { calls, only }, _) => {
                arm(*calls, *only, Act::on_host(&Kill {}, act.target.clone(), act.lasting))
            }
            (Detail::PowerLossAtDiskCall { calls, only }, _) => {
                arm(*calls, *only, Act::on_host(&PowerLoss {}, act.target.clone(), act.lasting));
            }
            // A storm does not stop a host that is down already.
            (Detail::NewAddress {} | Detail::SilentKill {} | Detail::OutOfMemory {}, _)
                if self.running(&act.target).is_none() => {}
            (Detail::NewAddress {}, _) => {
                self.restart_at_new_address(&act.target).lasts(act.lasting.unwrap_or_default().0);
            }
            (Detail::SilentKill {}, _) => self.kill_silently(&act.target).lasts(act.lasting.unwrap_or_default().0),
            (Detail::ServiceFails { answers, odds }, _) => {
                self.fail_service(&act.target, *answers, *odds).lasts(act.lasting.unwrap_or_default().0);
            }
            // A server that is no executable has only one process.
            (Detail::OutOfMemory {}, _) => self.kill(&act.target).lasts(RESTART_AFTER_OUT_OF_MEMORY),
            (Detail::ClockStep { seconds }, _) => self.step_clock(&act.target, *seconds),
            (Detail::SlowCpu { per_call }, _) => {
                self.slow_cpu(&act.target, per_call.0).lasts(act.lasting.unwrap_or_default().0);
            }
            _ => self.snapshot_or_restore_host(act),
        }
    }

    fn inject_planned(&self, fault: &Placed<String>, on_pods: bool) {
        let is_up = || match fault.kind.hits {
            Hits::Process if on_pods => !self.all_running(&fault.target).is_empty(),
            Hits::Process | Hits::Machine => self.running(&fault.target).is_some(),
            Hits::Host | Hits::Disk | Hits::Link => true,
        };
        // A storm does not stop a host that is down already.
        if !is_up() {
            return;
        }

        match (self.inject_placed(fault), fault.lasting) {
            (begun, Some(span)) => begun.lasts(span.0),
            (begun, None) => begun.end(),
        }
    }

    /// Injects a fault that is no part of a storm. Returns why it has missed its target, if that is known at once.
    pub(super) fn strike_unplanned(&self, act: Act, carrier: Option<Carrier>) -> Option<String> {
        let course = Course {
            aim: Rc::new(|_, _, _| {}),
            on_pods: carrier.is_some(),
            carrier,
            ends: self.now() + super::PATIENCE,
            end: 0,
            aimed_again: BTreeSet::new(),
            last_step_at: Cell::new(None),
        };

        let index = self.storms.borrow_mut().add(Planned::Act(act.clone()), self.now());
        self.strike(&Rc::new(course), index, act);
        self.storms.borrow().results[index].missed.clone()
    }

    /// Tells the probe of a fault that is about to be injected. The abstract state is which kinds of hosts run.
    fn probe(&self, act: &Act) {
        let Some(probe) = self.storms.borrow().probe.clone() else { return };
        let names: Vec<String> = self.hosts.borrow().keys().cloned().collect();
        let running = names.iter().filter(|name| self.running(name).is_some());

        probe.state(self.lab.now(), running.map(|name| host_kind(name).to_owned()));
        probe.fault(self.lab.now(), act.kind.name);
    }
}
