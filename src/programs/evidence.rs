//! What a pass needs beyond the absence of a failure: each written fault has acted, and the checks have seen the data.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_kernel::reports::{Loss, OLD_REGISTERS};
use stormglass_kernel::runtime::matches;
use stormglass_lab::__private::driver::{ACCEPTED_LOSS, counted};
use stormglass_lab::__private::steps::Class;
use stormglass_lab::__private::{Detail, Lack, Needs, Planned, Restore, StepKind, StepResult, masked};
use stormglass_lab::Sim;
use stormglass_lab::harness::search::failures::dashed;
use stormglass_lab::session::Answer;

use crate::Scenario;
use crate::stage::{Place, Stage, kernel};

/// Which of a run's given steps must act.
#[derive(Clone, Serialize, Deserialize)]
pub enum MustAct {
    /// A variant that the driver tries has no such duty.
    Nothing,
    /// Of each of these groups, one step. An entry of the file with several targets is one group.
    Written(Vec<Vec<usize>>),
    /// Those that acted when the plan was saved.
    Recorded(Vec<usize>),
    /// Any fault of a plan, in any of the command's runs. The plan is older, edited, or run with another seed.
    AnyFault,
}

impl MustAct {
    pub fn of(scenario: &Scenario, seed: u64) -> Self {
        let script = scenario.script.as_deref().unwrap_or_default();

        if scenario.is_plan() {
            let acted = scenario.recorded_at(seed).map(|recorded| &recorded.acted).filter(|acted| !acted.is_empty());
            return acted.map_or(Self::AnyFault, |acted| {
                Self::Recorded(acted.iter().map(|number| number.wrapping_sub(1)).collect())
            });
        }

        // The steps of the boot and the others are numbered apart.
        let mut groups: BTreeMap<(usize, usize), Vec<usize>> = BTreeMap::new();
        let mut storm = 0;
        for (index, entry) in script.iter().enumerate() {
            match entry.step {
                Planned::Wait(_) => {}
                Planned::NextStorm => storm += 1,
                Planned::Moment(_) | Planned::Act(_) => groups.entry((storm, entry.number)).or_default().push(index),
            }
        }
        Self::Written(groups.into_values().collect())
    }

    /// Why the run is vacuous, if a step has not acted. What the command's other runs may make up for goes into the answer.
    pub fn judge(&self, answer: &mut Answer) -> Option<String> {
        let all = answer.planned().iter().zip(answer.results());
        let given: Vec<(&Planned, &StepResult)> = all.filter(|(_, result)| !result.is_drawn).collect();
        let is_idle = |index: &usize| given.get(*index).is_some_and(|(_, result)| !result.has_acted);

        match self {
            Self::Nothing => None,
            Self::Written(groups) => {
                let group = groups.iter().find(|group| group.iter().all(is_idle))?;
                Some(why_idle(given[group[0]]))
            }
            Self::Recorded(acted) => {
                let index = acted.iter().find(|index| is_idle(index))?;
                Some(format!(
                    "{}\n  it acted when the plan was saved; hunt again for a plan that fits the programs",
                    why_idle(given[*index])
                ))
            }
            Self::AnyFault => {
                let faults = Vec::from_iter(
                    given.into_iter().filter(|(step, _)| step.act().is_some_and(|act| act.kind.is_fault())),
                );
                let has_acted = faults.iter().any(|(_, result)| result.has_acted);
                let lack =
                    Lack::required(format!("no fault of the plan had an effect; {}", why_idle(*faults.first()?)));

                answer.covered_mut().require("a fault of the plan acted", has_acted, lack);
                None
            }
        }
    }
}

fn why_idle((step, result): (&Planned, &StepResult)) -> String {
    let why = match (&result.missed, step.act()) {
        (Some(why), _) => why.clone(),
        // No report has the words of a command.
        (None, Some(act)) if act.is_command() => format!("a `{}` step never came", act.kind.name),
        (None, Some(act)) => format!("`{}` had no effect: {}", Planned::Act(act.clone()).line(), act.kind.effect),
        (None, None) => format!("`{}` never came", step.line()),
    };
    masked(&why).into_owned()
}

/// The kinds of fault that a system has. A crash at a disk call counts as that crash.
pub fn possible_faults(is_on_kubernetes: bool, has_control_plane: bool) -> BTreeSet<String> {
    let has = |kind: &&StepKind| match kind.needs {
        Needs::Hosts | Needs::Files => true,
        Needs::Servers => !is_on_kubernetes,
        Needs::Cluster => is_on_kubernetes,
        Needs::ControlPlane => has_control_plane,
    };
    let kinds = StepKind::all().iter().filter(has).filter(|kind| kind.properties.class == Class::Fault);

    kinds.map(|kind| kind.name.into()).collect()
}

/// An enumeration takes no disk, and neither does a scenario without a storm. Their reports must say so.
fn note_lost_disk(answer: &mut Answer) {
    let is_restore = |step: &Planned| step.act().is_some_and(|act| matches!(act.detail, Detail::RestoreVolumes { .. }));
    let mut steps = answer.planned().iter().zip(answer.results());
    let has_lost_disk = steps.any(|(step, result)| is_restore(step) && result.has_acted);

    let lack = Lack::optional("the loss of a disk, which only half of the storms have; see `must_survive_disk_loss`");
    answer.covered_mut().claim("a server lost its disk", has_lost_disk, lack);
}

/// A run whose service stays down by a known bug is no evidence.
pub fn note_lost_service(sim: &Sim) {
    let is_lost = sim.has_lost_service();
    if is_lost {
        sim.reporter().count("runs that a known bug has left without a service", 1);
        sim.reporter().note_covered(|covered| covered.withdraw_claims());
    }

    let lack = Lack::required("a known bug kept a service down; take that bug off the list, or fix it");
    sim.reporter().note_covered(|covered| covered.require("no known bug kept a service down", !is_lost, lack));
}

/// Completes what a run without a failure has covered.
pub fn complete(answer: &mut Answer, scenario: &Scenario, has_history: bool) {
    // A deployment without programs has a warning of its own.
    let has_programs = !scenario.clients.is_empty() || scenario.reads_data_back();
    if !has_history && has_programs {
        answer
            .warnings
            .insert("no program wrote a history, so only exit codes, assertions and crashes are checked".into());
    }

    if !scenario.redundant_names().is_empty() {
        note_lost_disk(answer);
    } else if scenario.storm.is_some() && !scenario.roles.is_empty() && !scenario.is_application() {
        // A role stands for replicas, and many of their bugs need a member that comes back empty.
        let lack =
            Lack::optional("the loss of a replica's disk; if the system must survive it, set `must_survive_disk_loss`");
        answer.covered_mut().require("a replica lost its disk", false, lack);
    }

    let covered = answer.covered_mut();
    covered.set_possible_faults(possible_faults(scenario.is_on_kubernetes(), scenario.control_plane.is_some()));
    let unchecked = match &scenario.tests {
        Some(_) => "lost or doubled writes, which only an `http` workload reads back after the faults",
        None => "the data, since there is no history",
    };
    covered.require("a history was checked", has_history, Lack::optional(unchecked));

    if scenario.is_plan() && scenario.recorded.is_none() {
        covered.waive(OLD_REGISTERS);
    }
}

/// Names the services of a deployment that no workload runs on. Nobody knows what the user's own programs call.
pub fn note_idle_services(stage: &Stage, sim: &Sim) {
    let scenario = &stage.scenario;
    let called = scenario.workloads.iter().filter_map(|entry| stage.cluster()?.service(entry.service()?));
    let mut patterns = Vec::from_iter(called.flat_map(|service| service.pods));
    patterns.extend(scenario.workloads.iter().flat_map(|entry| entry.hosts.names()).cloned());

    let has_workload = |host: &String| {
        let mut pods = patterns.iter().filter_map(|pattern| pattern.split('/').next());
        pods.any(|pattern| matches(pattern, host) || matches(host, pattern))
    };

    // The team's own services are the workload of a dependency.
    let mut idle = Vec::new();
    for (name, hosts) in &scenario.deployment.services {
        let is_job = scenario.deployment.jobs.contains(name) || scenario.jobs.contains(name);
        if !is_job && !scenario.is_dependency(name) && !hosts.iter().any(has_workload) {
            idle.push(format!("`{name}`"));
        }
    }

    if !idle.is_empty() {
        let idle = idle.join(", ");
        let lack = Lack::optional(if scenario.is_application() && scenario.workloads.is_empty() {
            format!("no workload writes data through {idle}; name your API tests in `tests`, or add an `http` workload")
        } else {
            format!(
                "no workload runs on {idle}; such a service gets only the probe of its ports, and what other services send"
            )
        });
        sim.reporter().note_covered(|covered| covered.require("each service had a workload", false, lack));
    }
}

/// Counts the losses that are known bugs. In earlier releases such a loss had the signature of its violation.
pub fn take_known_losses(losses: &mut Vec<Loss>, scenario: &Scenario, answer: &mut Answer) {
    losses.retain(|loss| {
        let is_listed_by = |signature: &&String| match signature.as_str() {
            "data-loss" => true,
            ACCEPTED_LOSS => loss.holders.iter().all(|host| scenario.may_lose_on(host)),
            _ => dashed(&loss.text).starts_with(*signature),
        };
        scenario.known.iter().find(is_listed_by).inspect(|signature| answer.count_known(signature)).is_none()
    });
}

/// The services that have lost writes by their settings, although the scenario does not accept that.
pub fn unaccepted_losers<'a>(losses: &'a [Loss], scenario: &'a Scenario) -> BTreeSet<&'a str> {
    let holders = losses.iter().flat_map(|loss| &loss.holders);
    holders.filter(|host| !scenario.may_lose_on(host)).map(|host| scenario.service_or_host(host)).collect()
}

/// The message of a run that has lost what its restores or its settings allow. None if nothing was lost.
pub fn loss(losses: &[Loss], restores: &[Restore], scenario: &Scenario) -> Option<String> {
    if losses.is_empty() {
        return None;
    }

    let mut lines = match restores {
        [] => Vec::new(),
        [only] => vec![only.describe()],
        [first, others @ ..] => {
            vec![format!(
                "{}, as {} did",
                first.describe(),
                counted(others.len() as u64, "more restore", "more restores")
            )]
        }
    };
    lines.extend(losses.iter().flat_map(|loss| loss.text.lines()).map(String::from));

    let unaccepted = Vec::from_iter(unaccepted_losers(losses, scenario)).join(", ");
    if !unaccepted.is_empty() {
        lines.push(format!("  change that setting, or accept such losses with `may_lose: [{unaccepted}]`"));
    }
    Some(masked(&lines.join(if restores.is_empty() { "\n" } else { "\n  " })).into_owned())
}

/// Warns if the checks read through no other mount than the one that the clients have written through.
pub fn warn_of_warm_mount(stage: &Stage, sim: &Sim) {
    let scenario = &stage.scenario;
    let checkers = BTreeSet::from_iter(scenario.checks.iter().flat_map(|program| &program.hosts));

    let writers = scenario.clients.iter().flat_map(|program| &program.hosts);
    for Place { host, settings } in
        writers.filter(|host| checkers == [*host].into()).filter_map(|host| stage.place(host))
    {
        if kernel(sim).sees_a_mount(sim.machine(&host).0, &settings) {
            sim.reporter().warn(format!(
                "the checks read through the mount of `{host}`, whose cache can hide the loss of its own writes; check on another host too"
            ));
        }
    }
}
