//! The start of a run's faults: its written steps, and its storm with the roles, the commands and the spared servers.

use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::runtime::matches;
use stormglass_lab::__private::{Lack, Needs, Planned, Role, StepKind};
use stormglass_lab::harness::value::Span;
use stormglass_lab::sim::mistake;

use super::Play;
use crate::evidence::MustAct;
use crate::scenario::Storm;
use crate::worker::Order;
use crate::workload::templates;

/// Whether the storms of an application draw this kind unasked. They have their crashes from the usual kinds.
const fn is_drawn_for_application(kind: &StepKind) -> bool {
    kind.is_on_request() && matches!(kind.needs, Needs::Servers) && !kind.is_crash()
}

impl Play<'_> {
    pub(super) fn aimed_steps(&self, order: &Order) -> Vec<Planned> {
        // A drawn step may name a pod that comes later.
        let aim = |step: &Planned| match self.stage.aim(&self.session.sim, step) {
            Ok(aimed) => aimed,
            Err(why) if matches!(order.must_act, MustAct::Written(_)) => mistake(&format!("steps: {why}")),
            Err(_) => step.clone(),
        };
        order.steps.iter().flatten().map(aim).collect()
    }

    /// A restore excuses what it has taken, unless the scenario says that the system must survive it.
    pub(super) fn excuse_restores(&self) {
        self.kernel().reports().excuse_restores();

        let stage = self.stage.clone();
        self.session.sim.reporter().set_redundant_servers(Rc::new(move |host| stage.scenario.is_redundant(host)));
    }

    /// Call it after the boot, whose storm would take a disk that has no data yet.
    pub(super) fn let_storm_take_disk(&self, order: &Order) {
        if self.scenario.redundant_names().is_empty() {
            return;
        }
        self.scenario.validate_redundant_among(&self.stage.servers()).unwrap_or_else(|why| mistake(&why));

        if order.has_storm && self.scenario.storm.is_some() {
            let stage = self.stage.clone();
            self.session.sim.let_storm_take_disk(Rc::new(move |host| stage.scenario.is_redundant(host)));
            self.session.sim.expect_kinds(&["restore_volumes"]);
        }
    }

    /// `drawn_for` shortens the storm.
    pub(super) fn start_faults(&self, order: &Order, steps: &[Planned], lasting: Duration, drawn_for: Option<Span>) {
        // A step may name the host of a check, which does not exist yet. Pods get their hosts in the same order in a storm and in its plan.
        for step in steps.iter().filter(|step| self.stage.cluster().is_none() || matches!(step, Planned::Moment(_))) {
            let targets = step
                .act()
                .filter(|act| ![Needs::Cluster, Needs::ControlPlane].contains(&act.kind.needs))
                .into_iter()
                .flat_map(|act| act.names());
            let is_host = |name: &&String| !self.scenario.roles.contains_key(*name) && !name.contains('*');
            for host in step.watched().iter().chain(targets).filter(is_host) {
                self.session.sim.machine(host);
            }
        }

        match &self.scenario.storm {
            Some(storm) if order.has_storm => {
                self.session.open_with(steps, drawn_for.map(Span::get));
                self.session.vary(order.variation.clone().unwrap_or_default());
                self.session.limit_storm(storm.faults_per_minute, storm.spare_majority);
                self.spare_servers(storm);
                self.extend_storm(storm);

                let named = storm.only.iter().flatten().chain(&storm.with);
                self.session.sim.expect_kinds(&Vec::from_iter(named.map(String::as_str)));
                self.start_storm(storm, lasting);
            }
            _ if order.steps.is_some() => {
                self.start_storm(&Storm { only: Some(Vec::new()), ..Storm::default() }, lasting)
            }
            _ => {}
        }
    }

    fn extend_storm(&self, storm: &Storm) {
        let mut kinds = Vec::from_iter(storm.only.iter().flatten().filter_map(|name| StepKind::named(name)));
        kinds.retain(|kind| kind.is_drawn_by_scenario());
        kinds.extend(storm.with.iter().filter_map(|name| StepKind::named(name)));

        if self.scenario.is_application() && !self.scenario.is_on_kubernetes() && storm.only.is_none() {
            let is_unnamed = |kind: &StepKind| storm.with.iter().chain(&storm.without).all(|name| name != kind.name);
            kinds.extend(StepKind::all().iter().filter(|kind| is_drawn_for_application(kind) && is_unnamed(kind)));
        }

        let roles = self
            .scenario
            .roles
            .iter()
            .map(|(name, role)| Role { name: name.clone(), hosts: self.stage.candidates(role) });
        let is_spared = self.session.sim.spared_in_storms();
        let roles = roles.filter(|role| !role.hosts.iter().any(|host| is_spared(host)));

        let mut commands = self.scenario.storm_commands().unwrap_or_else(|why| mistake(&why));
        for command in &commands {
            self.stage
                .aim(&self.session.sim, &Planned::Act(command.clone()))
                .unwrap_or_else(|why| mistake(&format!("storm: {why}")));
        }
        if storm.only.is_none() {
            commands.extend(self.stage.workloads.borrow().iter().flat_map(|workload| workload.admin_steps()));
        }
        self.session.sim.extend_storms(kinds.iter().map(|kind| kind.name).collect(), roles.collect(), commands);
    }

    fn start_storm(&self, storm: &Storm, lasting: Duration) {
        fn names(names: &[String]) -> Vec<&str> {
            names
                .iter()
                .map(String::as_str)
                .filter(|name| !StepKind::named(name).is_some_and(StepKind::is_drawn_by_scenario))
                .collect()
        }

        let sim = &self.session.sim;
        match (self.stage.cluster(), &storm.only) {
            (None, Some(only)) => sim.storm_named(&names(only), lasting),
            (None, None) => sim.full_storm_without(&names(&storm.without), lasting),
            (Some(cluster), Some(only)) => cluster.storm_named(sim, &names(only), lasting),
            (Some(cluster), None) => cluster.storm_without(sim, &names(&storm.without), lasting),
        }
    }

    pub(super) fn spare_servers(&self, storm: &Storm) {
        let sim = &self.session.sim;
        let patterns = match &storm.spare {
            Some(hosts) => hosts.names().to_vec(),
            None => templates::client_containers(&self.commands.borrow(), &self.stage, sim),
        };
        if patterns.is_empty() {
            return;
        }

        let lack = Lack::optional(format!("faults on {}; see `storm.spare`", patterns.join(", ")));
        sim.reporter().note_covered(|covered| covered.require("the storm could hit every server", false, lack));

        let is_spared = move |server: &str| patterns.iter().any(|pattern| matches(pattern, server));
        if self.stage.servers().iter().all(|server| is_spared(server)) {
            mistake("storm: `spare` leaves no server to hit");
        }
        sim.spare_in_storms(Rc::new(is_spared));
    }
}
