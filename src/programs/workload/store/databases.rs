//! The databases behind an HTTP service. That service acknowledges what they have acknowledged, so it inherits their losses.
//!
//! A dependency has no workload of its own. It gets a *watcher*, which reads its settings and follows its members, and writes nothing.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::__private::{Failure, StepKind};
use stormglass_lab::Sim;
use stormglass_lab::rt::time::sleep;

use super::StoreWorkload;
use super::excuses::{Database, Past};
use super::members::{Event, Happening};
use super::promise::{Promise, Trigger};
use super::systems::Role;
use crate::runner::Task;
use crate::scenario::{Store, System};
use crate::stage::Stage;
use crate::workload::{EndOfLoad, OBSERVER, Workload};

/// A database without a health check may still be starting when the other workloads have been set up.
const TRIES: usize = 5;
const RETRY_AFTER: Duration = Duration::from_secs(2);

pub struct Watcher(Rc<StoreWorkload>);

/// A watcher for each dependency of a known system that has no workload.
pub fn watchers(stage: &Rc<Stage>, sim: &Sim) -> Vec<Rc<dyn Workload>> {
    let scenario = &stage.scenario;
    let has_workload = |host: &String| {
        let mut named = scenario.workloads.iter().flat_map(|entry| entry.hosts.names());
        named.any(|name| scenario.deployment.service_of(name) == scenario.deployment.service_of(host))
    };

    let mut all: Vec<Rc<dyn Workload>> = Vec::new();
    for (system, hosts) in &scenario.deployment.databases {
        if hosts.iter().all(|host| scenario.is_host_of_dependency(host) && !has_workload(host)) {
            let mut watcher = StoreWorkload::new(stage, sim, *system, Store::default(), hosts.clone());
            watcher.client_hosts = vec![OBSERVER.into()];

            let watcher = Rc::new(watcher);
            watcher.clone().follow_members(sim);
            all.push(Rc::new(Watcher(watcher)));
        }
    }
    all
}

impl StoreWorkload {
    /// None unless it is a database whose settings are known.
    pub(super) fn as_database(&self) -> Option<Database> {
        let members = self.members.borrow();
        if self.system == System::Http || members.values().all(|member| member.promise.is_none()) {
            return None;
        }

        let past = self.past();
        let was_primary = |name: &String| past.events.iter().any(|event| event.member == *name && event.changes_role());
        let is_primary = |name: &String| matches!(members[name].role, Some(Role::Primary | Role::Peer { .. }));
        let primaries = members.keys().filter(|name| is_primary(name) || was_primary(name)).cloned().collect();
        Some(Database { primaries, past })
    }

    /// Whether it is an HTTP service that promises nothing of its own, and may have a database behind it.
    pub(super) fn inherits_losses(&self) -> bool {
        let scenario = &self.stage.scenario;
        let may_have_databases = scenario.is_application() || scenario.workloads.len() > 1;
        self.system == System::Http && self.settings.promise.is_none() && may_have_databases
    }

    /// Those whose losses the scenario accepts come first, so that another one is blamed only for what they cannot have lost.
    pub(super) fn databases_behind(&self) -> Vec<Database> {
        if !self.inherits_losses() {
            return Vec::new();
        }

        let mut all = Vec::from_iter(self.stage.workloads.borrow().iter().filter_map(|workload| workload.database()));
        let known = BTreeSet::from_iter(all.iter().flat_map(|database| database.past.promises.keys().cloned()));

        let members = self.members.borrow();
        let scenario = &self.stage.scenario;
        let is_unknown = |host: &&String| {
            let service = scenario.deployment.service_of(host).unwrap_or_default();
            let may_hold_data = !scenario.deployment.without_data.contains(service);
            scenario.is_host_of_dependency(host) && may_hold_data && !known.contains(*host)
        };
        all.extend(members.keys().filter(is_unknown).map(|host| self.unknown_database(host)));

        all.sort_by_key(|database| !database.primaries.iter().all(|host| scenario.may_lose_on(host)));
        all
    }

    /// Nothing says what a dependency such as Kafka keeps in a crash. An orderly stop must keep everything.
    fn unknown_database(&self, host: &str) -> Database {
        let mut promise = Promise::default();
        promise.allow(&format!("the unknown settings of `{host}`"), Trigger::Crash, None);

        let mut past = Past { promises: [(host.into(), promise)].into(), ..Past::default() };
        for fault in self.reporter.past_faults() {
            let is_crash = StepKind::of_any_form(fault.kind).is_some_and(StepKind::is_crash);
            if is_crash && fault.text.split(' ').nth(1) == Some(host) {
                past.events.push(Event::exactly_at(fault.from, host, Happening::Ended(Trigger::Crash)));
            }
        }
        Database { primaries: vec![host.into()], past }
    }

    /// A member that refuses the watcher keeps unknown settings.
    async fn read_promises(self: Rc<Self>) {
        let mut client = self.calm_client();

        for member in self.names() {
            for _ in 0..TRIES {
                if client.status_of(&member).await.is_ok() && client.learn_promise(&member).await.is_ok() {
                    break;
                }
                sleep(RETRY_AFTER).await;
            }
        }

        self.keep_ports();
        self.events.take();
        self.set_up_at.set(self.world.world_now());
    }
}

impl Workload for Watcher {
    fn set_up(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        self.0.clone().calm_task(StoreWorkload::read_promises)
    }

    fn load(self: Rc<Self>, sim: &Sim, until: EndOfLoad) -> Vec<Task> {
        // A lone server has no role to lose. The process that serves it is followed without a request.
        if self.0.names().len() > 1 {
            self.0.watch_roles(sim, &until);
        }
        self.0.clone().follow_listeners(sim);
        Vec::new()
    }

    fn database(&self) -> Option<Database> {
        self.0.as_database()
    }

    fn final_reads(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        Vec::new()
    }

    fn conclude(&self) -> Vec<Failure> {
        Vec::new()
    }
}
