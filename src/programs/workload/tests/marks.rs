//! Tells from the marks between the tests of a pass when each has run, and which dependencies it has used.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_lab::Sim;
use stormglass_lab::base::HostId;
use stormglass_lab::world::engine::World;

use super::results::{Activity, Case, Ending, Period};
use crate::stage::Stage;

struct Mark {
    at: Duration,
    /// For each dependency in turn: the bytes that it has been sent so far.
    bytes: Vec<u64>,
}

pub struct Marks {
    /// By dependency: the links that lead to it from other services. The tests may call it too, only to clean it.
    links: BTreeMap<String, Vec<[HostId; 2]>>,
    of_pass: RefCell<Vec<Mark>>,
}

impl Marks {
    pub fn new(sim: &Sim, stage: &Stage) -> Self {
        let scenario = &stage.scenario;
        let existing = sim.host_names();
        let mut hosts = stage.servers();
        hosts.retain(|host| existing.contains(host));

        let mut links: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for dependency in scenario.dependencies.iter().flatten() {
            let own = stage.hosts_of_service(dependency);
            for to in hosts.iter().filter(|host| own.contains(host)) {
                let callers = hosts.iter().filter(|host| !own.contains(host));
                let to_host = callers.map(|from| [sim.machine(from).0, sim.machine(to).0]);
                links.entry(dependency.clone()).or_default().extend(to_host);
            }
        }
        Self { links, of_pass: RefCell::default() }
    }

    pub fn add(&self, world: &dyn World) {
        let sum = |links: &Vec<[HostId; 2]>| links.iter().map(|[from, to]| world.link_counters(*from, *to).bytes).sum();
        let mark = Mark { at: world.world_now().elapsed(), bytes: self.links.values().map(sum).collect() };
        self.of_pass.borrow_mut().push(mark);
    }

    /// Gives each test of a pass its activity, if the marks fit the report.
    pub fn end_pass(&self, cases: &mut [Case]) {
        let activities = self.take_activities();

        // A report begins with the modules that have skipped themselves.
        let Some(modules) = cases.len().checked_sub(activities.len()) else { return };
        let (modules, tests) = cases.split_at_mut(modules);
        if modules.iter().all(|module| module.ending == Ending::Skipped) {
            for (test, activity) in tests.iter_mut().zip(activities) {
                test.activity = Some(activity);
            }
        }
    }

    /// What has happened between each two marks.
    fn take_activities(&self) -> Vec<Activity> {
        let mut activities = Vec::new();

        for [start, end] in self.of_pass.take().array_windows() {
            let dependencies = self.links.keys().enumerate();
            let used = dependencies.filter(|(place, _)| end.bytes[*place] > start.bytes[*place]);
            activities.push(Activity {
                time: Period { from: start.at, until: end.at },
                dependencies: used.map(|(_, dependency)| dependency.clone()).collect(),
            });
        }
        activities
    }
}
