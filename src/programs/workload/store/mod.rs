//! The workload for databases, object stores and HTTP services. Clients on hosts of their own write and delete keys, and every
//! member is read after the faults. All systems get the same operations and the same checks.
//!
//! | module | job |
//! |---|---|
//! | `systems` | the protocol of each system |
//! | `members`, `configuration` | the servers, and what each was started with |
//! | `client`, `load` | the choice of a member, and the operations |
//! | `model` | what each key must be |
//! | `crashes`, `failovers` | the events that can take a write |
//! | `promise`, `excuses` | which losses the servers' settings allow |
//! | `databases`, `exchanges` | what an HTTP service inherits from the databases that it has talked to |
//! | `survey`, `report` | the final reads, and the findings |

mod client;
mod configuration;
mod crashes;
mod databases;
mod exchanges;
mod excuses;
mod failovers;
mod load;
mod members;
mod model;
mod promise;
mod report;
mod survey;
mod systems;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::linux::Kernel;
use stormglass_kernel::reports::Begun;
use stormglass_kernel::settings::Settings;
use stormglass_lab::__private::{Act, Detail, Failure};
use stormglass_lab::Sim;
use stormglass_lab::base::{Seed, SimTime};
use stormglass_lab::rt::chance;
use stormglass_lab::rt::time::sleep;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::disk::DiskId;
use stormglass_lab::world::engine::World;

use self::client::Client;
pub use self::configuration::placeholders;
pub use self::databases::watchers;
use self::exchanges::Exchanges;
pub use self::excuses::Database;
pub use self::failovers::Failover;
use self::failovers::Rivalries;
use self::load::Access;
use self::members::{Event, Happening, Member};
use self::model::Key;
use self::promise::{Order, Promise};
use self::report::{Findings, Wrong};
use self::survey::{Survey, Trouble};
use self::systems::{FAILOVER, Role};
pub use self::systems::{ID_FIELDS, TOKEN_FIELDS, content_type};
use super::recovery::Recovery;
use super::wire::Error;
use super::{Administration, OBSERVER, RETRY_WITHIN, UNBOUNDED, Workload, host_name};
use crate::runner::{Duty, Task};
use crate::scenario::{self, Promised, Store, System};
use crate::stage::{Stage, WITHIN, kernel};
use crate::workload::EndOfLoad;

/// The timeout of a request during the faults, and that of any other.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3);
const CALM_TIMEOUT: Duration = Duration::from_secs(15);
/// Between two questions for a member's role.
const ROLE_PERIOD: Duration = Duration::from_secs(1);
/// A Sentinel asks the primary for its replicas every ten seconds, and cannot fail over before it knows them.
const SENTINEL_DISCOVERY: Duration = Duration::from_secs(11);
/// If reads may be stale, a change that a setting allows to be lost gets this long to show. Any other change gets all of `within`.
const SETTLES_WITHIN: Duration = Duration::from_secs(30);
/// The final reads may begin after their deadline, since they wait for other clients. They still get this time.
const SHORTEST_SURVEY: Duration = Duration::from_secs(5);

pub struct StoreWorkload {
    /// Its place among the scenario's workloads, counted from 1.
    number: usize,
    system: System,
    settings: Store,
    /// The names and patterns of its members.
    patterns: Vec<String>,
    /// The clients call this Service, and its pods are the members.
    service: Option<String>,
    client_hosts: Vec<String>,
    within: Duration,
    stage: Rc<Stage>,
    kernel: Rc<Kernel>,
    world: Rc<dyn World>,
    reporter: Reporter,
    /// Also those that are gone.
    members: RefCell<BTreeMap<String, Member>>,
    events: RefCell<Vec<Event>>,
    exchanges: Rc<RefCell<Exchanges>>,
    /// The peer that has last said that it leads.
    leading_peer: RefCell<Option<String>>,
    rivalries: RefCell<Rivalries>,
    /// How many syncs of each of the members' disks have failed.
    failed_syncs: RefCell<BTreeMap<DiskId, u64>>,
    /// It is empty until the load begins.
    recovery: OnceCell<Rc<Recovery>>,
    /// That of the members that took the writes of the setup.
    promise: RefCell<Promise>,
    /// Never, until the setup has succeeded.
    set_up_at: Cell<SimTime>,
    has_shards: Cell<bool>,
    keys: RefCell<Vec<Key>>,
    /// By the number of a register: the value that was last read from it.
    registers: RefCell<BTreeMap<u64, String>>,
    answer_style: Rc<systems::AnswerStyle>,
    findings: RefCell<Findings>,
}

impl StoreWorkload {
    /// None if the entry is of another kind.
    pub fn start(stage: &Rc<Stage>, sim: &Sim, entry: &scenario::Workload, number: usize) -> Option<Rc<Self>> {
        let (system, settings) = entry.store()?;
        let own = Rc::new(Self {
            number,
            client_hosts: stage.scenario.clients_of_workload(number),
            within: entry.time_limit(),
            service: entry.service().map(String::from),
            ..Self::new(stage, sim, system, settings.clone(), entry.hosts.names().into())
        });

        own.clone().follow_members(sim);
        Some(own)
    }

    /// It has neither a number nor clients yet.
    fn new(stage: &Rc<Stage>, sim: &Sim, system: System, settings: Store, patterns: Vec<String>) -> Self {
        Self {
            number: 0,
            system,
            settings,
            patterns,
            service: None,
            client_hosts: Vec::new(),
            within: WITHIN,
            stage: stage.clone(),
            kernel: kernel(sim),
            world: sim.lab().world.clone(),
            reporter: sim.reporter(),
            members: RefCell::default(),
            events: RefCell::default(),
            exchanges: Rc::default(),
            leading_peer: RefCell::default(),
            rivalries: RefCell::default(),
            failed_syncs: RefCell::default(),
            recovery: OnceCell::new(),
            promise: RefCell::default(),
            set_up_at: Cell::new(SimTime::NEVER),
            has_shards: Cell::new(false),
            keys: RefCell::default(),
            registers: RefCell::default(),
            answer_style: Rc::default(),
            findings: RefCell::default(),
        }
    }

    fn can_delete(&self) -> bool {
        self.system != System::Http || self.settings.delete.is_some()
    }

    /// The check of registers knows no loss that a setting allows.
    fn has_registers(&self) -> bool {
        let promise = self.promise.borrow();
        promise.order == Order::Linearizable && promise.allowances.is_empty() && self.system != System::Http
    }

    fn sentinels(&self) -> Vec<String> {
        self.names_with(|role| matches!(role, Role::Sentinel(_)))
    }

    fn begin_operation(&self, name: &'static str, key: &str, changes_data: bool) -> Begun {
        self.kernel.reports().begin_operation(&host_name(&*self.world), name, key, changes_data)
    }

    fn calm_client(self: &Rc<Self>) -> Client {
        Client::new(self.clone(), chance::stream("client"), CALM_TIMEOUT)
    }

    /// One task on the first client's host, which bounds its own time.
    fn calm_task<F: Future<Output = ()> + 'static>(self: Rc<Self>, work: fn(Rc<Self>) -> F) -> Vec<Task> {
        let host = self.client_hosts[0].clone();
        vec![Task::built_in(&host, Duty::Workload, UNBOUNDED, Rc::new(move |_| Box::pin(work(self.clone()))))]
    }

    async fn make_first_survey(self: Rc<Self>) {
        let mut client = self.calm_client();
        let has_a_write = |survey: &Survey| survey.scans.iter().any(|scan| !scan.pairs.is_empty());
        let survey = client.survey(self.world.world_now() + self.within, self.within, has_a_write).await;

        let refuse = |why: &str| self.reporter.mistake(format!("workloads, entry {}: {why}", self.number));
        match survey.troubles.first() {
            Some(
                Trouble::NoService(error @ Error::Denied(_))
                | Trouble::Unreadable { error: error @ Error::Denied(_), .. },
            ) => {
                let advice = match self.system {
                    System::Http if self.settings.login.is_some() => "check the workload's `login`",
                    System::Http => "give the workload a `login`, or a `user` and a `password_from`",
                    _ => "give the workload a `user` and a `password_from`",
                };
                return refuse(&format!("{error}; {advice}"));
            }
            Some(
                Trouble::NoService(error @ Error::Misconfigured(_))
                | Trouble::Unreadable { error: error @ Error::Misconfigured(_), .. },
            ) => return refuse(&error.to_string()),
            Some(trouble) => return self.reporter.report_failure(self.failure_of(trouble)),
            None if self.system == System::Http && !has_a_write(&survey) => {
                return refuse(
                    "no answer to `read` has had a value of `write`, without any fault; check both requests",
                );
            }
            None => {}
        }

        // The scans of NATS have moved its leader.
        for member in self.names() {
            let _keeps_its_last_role = client.status_of(&member).await;
        }
        self.adopt_promises(&survey);
        self.warn_of_unknown_failovers();
        self.keep_ports();
        self.events.take();
        if self.has_registers() {
            // Even a run whose storm lets no operation through then has each kind.
            for access in [Access::Write, Access::Read, Access::CompareAndSet] {
                let _is_in_the_history = client.access(access, 0).await;
            }
        }
        if !self.sentinels().is_empty() {
            sleep(SENTINEL_DISCOVERY).await;
        }
        self.set_up_at.set(self.world.world_now());
    }

    fn warn_of_unknown_failovers(&self) {
        if self.settings.promise == Some(Promised::Asynchronous) && self.stage.scenario.roles.is_empty() {
            let advice = "name the primary in `roles`, or give its database a workload";
            self.reporter
                .warn(format!("`promise: asynchronous` knows of no failover, and so allows no loss; {advice}"));
        }
    }

    fn adopt_promises(&self, survey: &Survey) {
        let members = self.members.borrow();
        let writers = survey.scans.iter().filter(|scan| scan.status.role != Role::Replica);

        for mut promise in writers.filter_map(|scan| members[&scan.member].promise.clone()) {
            promise.allowances.extend(self.promise.take().allowances);
            self.promise.replace(promise);
        }
        self.has_shards.set(survey.scans.iter().any(|scan| !scan.status.shard.is_empty()));
    }

    async fn make_last_survey(self: Rc<Self>) {
        let settled_at = self.world.world_now() + SETTLES_WITHIN;
        let is_final = |survey: &Survey| {
            if self.promise.borrow().order != Order::None {
                return true;
            }

            let past = self.past();
            let is_given_up = |wrong: &Wrong| self.world.world_now() >= settled_at && wrong.excuse(&past).is_ok();
            self.wrong_keys(survey).iter().flatten().all(is_given_up)
        };

        let mut deadline = self.world.world_now() + self.within.min(SHORTEST_SURVEY);
        if let Some(recovery) = self.recovery.get() {
            deadline = deadline.max(recovery.deadline());
        }

        let mut survey = self.calm_client().survey(deadline, self.within, is_final).await;

        // The earlier writes may wait in a queue whose worker has stopped, so they are not known to be lost.
        let has_queue = self.system == System::Http && self.stage.scenario.is_application();
        if has_queue && survey.troubles.is_empty() && !survey.shows_new_write {
            survey.troubles.push(Trouble::ShowsNoNewWrite);
        }
        self.findings.borrow_mut().last = survey;
    }

    fn watch_roles(self: &Rc<Self>, sim: &Sim, until: &EndOfLoad) {
        for index in (0..self.names().len()).filter(|_| self.system.has_leader()) {
            let _has_no_result = sim.start_command(OBSERVER, self.clone().watch_role(index, until.clone()));
        }
    }

    /// Keeps asking the member with this index for its role.
    async fn watch_role(self: Rc<Self>, index: usize, until: EndOfLoad) {
        let mut client = Client::new(self.clone(), chance::stream("client"), LOAD_TIMEOUT);

        // A failover during the recovery can take writes too.
        let may_fail_over = !self.names_with(|role| *role == Role::Replica).is_empty();
        while may_fail_over || self.world.world_now().elapsed() < until.get() {
            if let Some(member) = self.names().get(index).filter(|name| !self.sentinels().contains(name)) {
                let _keeps_its_last_role = client.status_of(member).await;
            }
            sleep(ROLE_PERIOD).await;
        }
    }

    /// The members that take an admin command for this one. Redis takes that for a failover on a Sentinel, or on the successor.
    fn executors_of(&self, command: &str, member: &str) -> Vec<String> {
        match self.system {
            System::Redis if command == FAILOVER && self.has_shards.get() => {
                self.names_with(|role| *role == Role::Replica)
            }
            System::Redis if command == FAILOVER => self.sentinels(),
            _ if command == FAILOVER && self.names().len() == 1 => Vec::new(),
            _ => vec![member.into()],
        }
    }
}

impl Workload for StoreWorkload {
    fn set_up(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        self.calm_task(Self::make_first_survey)
    }

    fn load(self: Rc<Self>, sim: &Sim, until: EndOfLoad) -> Vec<Task> {
        self.watch_roles(sim, &until);

        let recovery = self.recovery.get_or_init(|| Recovery::follow(&self.stage, sim, self.within, until.clone()));

        let mut tasks = Vec::new();
        for (index, host) in self.client_hosts.iter().enumerate() {
            let own = self.clone();
            let seed = Seed(sim.chance(host).bits());
            let until = until.clone();
            let recovery = recovery.clone();
            let work = move |settings: Settings| {
                let client = Client::new(own.clone(), seed.stream("load", 0), LOAD_TIMEOUT);
                client.make_load(index, settings, until.clone(), recovery.clone())
            };
            tasks.push(Task::built_in(
                host,
                Duty::Client,
                UNBOUNDED,
                Rc::new(move |settings| Box::pin(work(settings))),
            ));
        }
        tasks
    }

    fn admin_steps(&self) -> Vec<Act> {
        let mut roles = self.stage.scenario.roles.iter();
        let Some((leader, _)) = roles.find(|(_, role)| role.workload == Some(self.number)) else { return Vec::new() };

        let mut steps = Vec::new();
        for command in self.system.admin_commands().iter().map(ToString::to_string) {
            let is_wanted = self.settings.admin.as_ref().is_none_or(|wanted| wanted.contains(&command));
            if is_wanted && !self.executors_of(&command, leader).is_empty() {
                steps.push(Act::new(Detail::Admin { command, may_fail: true }, leader.clone(), None));
            }
        }
        steps
    }

    fn administer(self: Rc<Self>, member: &str, command: &str) -> Option<Administration> {
        let command = *self.system.admin_commands().iter().find(|known| **known == command)?;
        let executors = self.members.borrow().contains_key(member).then(|| self.executors_of(command, member))?;

        Some(Box::pin(async move {
            let mut client = self.calm_client();
            let executor = client.rng.pick(&executors).ok_or("this deployment cannot fail over")?;

            let began = self.world.world_now();
            let result = client.call_on(executor, async |session| session.administer(command).await).await;

            if result.is_ok() && self.promise.borrow().saving_command == Some(command) {
                self.events.borrow_mut().push(Event::exactly_at(began, executor, Happening::Saved));
            }
            result.map_err(|error| error.to_string())
        }))
    }

    fn failovers(&self) -> Vec<Failover> {
        self.failovers_of_members()
    }

    fn database(&self) -> Option<Database> {
        self.as_database()
    }

    fn final_reads(self: Rc<Self>, _: &Sim) -> Vec<Task> {
        self.calm_task(Self::make_last_survey)
    }

    fn can_retry(&self) -> bool {
        // A service that has come back late works without any restart.
        self.system == System::Http && !self.findings.borrow().last.troubles.is_empty()
    }

    fn retry(self: Rc<Self>, _: &Sim, is_served: Rc<Cell<bool>>) -> Vec<Task> {
        let host = self.client_hosts[0].clone();
        let work = |own: Rc<Self>, is_served: Rc<Cell<bool>>| async move {
            let deadline = own.world.world_now() + RETRY_WITHIN;
            let survey = own.calm_client().survey(deadline, RETRY_WITHIN, |survey| survey.shows_new_write).await;
            is_served.set(survey.troubles.is_empty() && survey.shows_new_write);
        };
        let code = move |_| -> Pin<Box<dyn Future<Output = ()>>> { Box::pin(work(self.clone(), is_served.clone())) };
        vec![Task::built_in(&host, Duty::Workload, UNBOUNDED, Rc::new(code))]
    }

    fn conclude(&self) -> Vec<Failure> {
        self.report();

        let troubles = &self.findings.borrow().last.troubles;
        let mut failures = Vec::from_iter(troubles.iter().map(|trouble| self.failure_of(trouble)));
        if !troubles.iter().any(|trouble| matches!(trouble, Trouble::NoService(_))) {
            failures.extend(self.failure_of_late_recovery());
        }
        failures
    }
}
