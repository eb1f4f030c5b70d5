//! Built-in workloads: clients and checks that run in the simulator, and need nothing in an image.
//!
//! Each goes through the same phases, and each phase is a list of tasks for the runner.

mod changes;
mod files;
mod pages;
mod ports;
mod recovery;
mod store;
pub mod templates;
mod tests;
mod wire;

use std::cell::Cell;
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::agent::{Fd, FileCall};
use stormglass_kernel::linux::Kernel;
use stormglass_kernel::runtime::matches;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::{Act, Failure};
use stormglass_lab::Sim;
use stormglass_lab::base::{HostId, SimTime};
use stormglass_lab::sim::mistake;
use stormglass_lab::world::engine::World;

pub use self::changes::Changes;
use self::files::FileWorkload;
use self::pages::Pages;
use self::ports::Ports;
use self::store::{Database, Failover, StoreWorkload};
pub use self::store::{ID_FIELDS, TOKEN_FIELDS, content_type, placeholders, watchers};
pub use self::tests::{Choice, Observed, OutageOfTests, Suspicion, TestOrder, Tests};
use crate::runner::Task;
use crate::scenario::{self, System};
use crate::stage::Stage;

/// The simulator's own host. It probes ports, asks for roles and sends admin commands.
pub const OBSERVER: &str = "test";
/// After a trial restart, a service has this long to serve a workload.
const RETRY_WITHIN: Duration = Duration::from_secs(20);
/// The time limit of a task that bounds itself.
const UNBOUNDED: Duration = Duration::from_secs(24 * 3600);

/// An admin command that is being carried out.
pub type Administration = Pin<Box<dyn Future<Output = Result<(), String>>>>;

/// When the load ends. An early check brings that time forward.
pub type EndOfLoad = Rc<Cell<Duration>>;

pub trait Workload {
    /// Waits until the system serves it. It runs after the scenario's `setup`.
    fn set_up(self: Rc<Self>, sim: &Sim) -> Vec<Task>;

    /// Makes operations until the end of the load.
    fn load(self: Rc<Self>, _sim: &Sim, _until: EndOfLoad) -> Vec<Task> {
        Vec::new()
    }

    /// The admin commands that storms draw.
    fn admin_steps(&self) -> Vec<Act> {
        Vec::new()
    }

    /// None unless it has this member and this command.
    fn administer(self: Rc<Self>, _member: &str, _command: &str) -> Option<Administration> {
        None
    }

    /// The failovers that it has seen among its members.
    fn failovers(&self) -> Vec<Failover> {
        Vec::new()
    }

    /// What has happened to its system, if that is a database.
    fn database(&self) -> Option<Database> {
        None
    }

    /// The servers whose caches could answer the final reads. They restart before those.
    fn caching_servers(&self, _stage: &Stage) -> Vec<String> {
        Vec::new()
    }

    /// Waits until those servers take a write. It runs before their restart, and after it.
    fn await_service(self: Rc<Self>, _sim: &Sim) -> Vec<Task> {
        Vec::new()
    }

    fn final_reads(self: Rc<Self>, sim: &Sim) -> Vec<Task>;

    /// Reports what it has found in the data, and what it has covered. Returns the failures that say less than wrong data does.
    fn conclude(&self) -> Vec<Failure>;

    /// Whether [`Self::retry`] can tell that the system has come back.
    fn can_retry(&self) -> bool {
        false
    }

    /// Tries again for a short time after its failure, and notes whether the system serves it now.
    fn retry(self: Rc<Self>, _sim: &Sim, _is_served: Rc<Cell<bool>>) -> Vec<Task> {
        Vec::new()
    }

    /// Says what it has sent to a server just before a crash, if the scenario has not asked for that.
    fn part_in_crash(&self, _message: &str, _at: SimTime) -> Option<String> {
        None
    }
}

/// The scenario's workloads, and the probe of its ports. Call it once the servers run, since a pattern must match one now.
pub fn all_of(stage: &Rc<Stage>, sim: &Sim) -> Vec<Rc<dyn Workload>> {
    let mut all: Vec<Rc<dyn Workload>> = Vec::new();

    for (entry, number) in stage.scenario.workloads.iter().zip(1..) {
        let hosts = hosts_of(stage, entry).unwrap_or_else(|why| mistake(&format!("workloads, entry {number}: {why}")));

        if let Some(settings) = &entry.files {
            all.push(Rc::new(FileWorkload::new(stage, sim, number, settings.clone(), hosts, entry.time_limit())));
        } else if let Some(workload) = StoreWorkload::start(stage, sim, entry, number) {
            all.push(workload);
        }
    }

    let is_http = |entry: &scenario::Workload| entry.store().is_some_and(|(system, _)| system == System::Http);
    if stage.scenario.workloads.iter().any(is_http) || stage.scenario.roles.values().any(scenario::Role::is_watched) {
        all.extend(watchers(stage, sim));
    }

    if let Some(changes) = Changes::new(stage, sim).filter(|_| !stage.scenario.changes().is_empty()) {
        all.push(stage.changes.get_or_init(|| Rc::new(changes)).clone());
    }
    all.push(Rc::new(Ports::new(stage, sim)));

    let has_requests = stage.scenario.tests.is_some() || stage.scenario.workloads.iter().any(is_http);
    if stage.scenario.is_application() && !has_requests {
        all.push(Rc::new(Pages::new(stage, sim)));
    }

    // The tests come last, when the probe has seen the ports answer.
    if let Some(tests) = &stage.scenario.tests {
        all.push(stage.tests.get_or_init(|| Rc::new(Tests::new(stage, sim, tests))).clone());
    }
    all
}

/// The host of the calling task.
fn host_name(world: &dyn World) -> String {
    world.host().map(|host| world.host_name(host)).unwrap_or_default()
}

fn address_of(world: &dyn World, host: HostId) -> Option<IpAddr> {
    world.as_glass()?.network(|net, _| net.address(host)).map(IpAddr::from)
}

/// Adds a line to the log of the calling task's host.
async fn say(kernel: &Rc<Kernel>, settings: &Settings, line: &str) {
    let line = format!("workload: {line}\n");
    let _is_only_a_log =
        kernel.agent(settings.clone()).call(FileCall::Write(Fd::STANDARD_ERROR, line.as_bytes())).await;
}

/// Where a workload's tasks run. A pod whose name does not last keeps the pattern, so that its task moves to its replacement.
fn hosts_of(stage: &Stage, entry: &scenario::Workload) -> Result<Vec<String>, String> {
    let servers = stage.servers();

    if let Some(name) = entry.service() {
        let service = stage.cluster().and_then(|cluster| cluster.service(name));
        let service = service.ok_or_else(|| format!("there is no Service `{name}` with an address; name its pods"))?;
        if service.pods.is_empty() {
            return Err(format!("the Service `{name}` selects no pod; compare its `selector` with their labels"));
        }
        return Ok(service.pods);
    }

    let mut hosts = Vec::new();
    for written in entry.hosts.names() {
        let (pattern, container) = written.split_at(written.find('/').unwrap_or(written.len()));
        let matching = Vec::from_iter(servers.iter().filter(|server| matches(pattern, server)));
        if matching.is_empty() {
            let is_service = stage.cluster().is_some_and(|cluster| cluster.service(pattern).is_some());
            let advice =
                if is_service { format!("; `http` takes the Service as `service/{pattern}`") } else { String::new() };
            return Err(format!("there is no `{pattern}`; there are: {}{advice}", servers.join(", ")));
        }

        for (index, server) in matching.into_iter().enumerate() {
            let name = if stage.has_lasting_name(server) { server.clone() } else { Stage::nth_match(pattern, index) };
            hosts.push(name + container);
        }
    }
    Ok(hosts)
}
