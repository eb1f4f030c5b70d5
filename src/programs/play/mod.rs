//! The phases of a run: boot and setup; clients and faults; recovery and checks.

mod ahead;
mod calm;
mod cause;
mod changes;
mod conclusion;
mod enumerated;
mod faults;
mod trial;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::Duration;

use stormglass_kernel::linux::Kernel;
use stormglass_kernel::reports::Stall;
use stormglass_lab::__private::{
    Evidence, Failure, FailureKind, Finding, Lack, Listeners, REMOUNT, boot_of, keep_secret,
};
use stormglass_lab::Sim;
use stormglass_lab::base::{Seed, SimTime};
use stormglass_lab::session::{Panic, Session};

pub use self::ahead::in_fork;
use self::calm::Calm;
pub use self::cause::SILENT;
pub use self::trial::Facts;
use crate::evidence;
use crate::log::Log;
use crate::operator_log::OperatorLog;
use crate::outages::Outages;
use crate::runner::{Duty, Runner, SLICE, Task};
use crate::scenario::Scenario;
use crate::stage::{Stage, kernel};
use crate::worker::{Boot, Order};
use crate::workload::templates::{self, Command, Schedule};
use crate::workload::{self, Suspicion, Workload};

/// A deployment must stay ready for so long, since a server without a health check is ready as soon as it starts.
const STEADY: Duration = Duration::from_secs(2);
/// A server that replays its log may crash at the end of it. So a run goes on for this long after its last fault.
const UNCHECKED_RECOVERY: Duration = Duration::from_secs(30);
/// The same where a history has shown that the service is back.
const CHECKED_RECOVERY: Duration = Duration::from_secs(5);
/// The time that a caching server has to stop in order, before the final reads.
const REMOUNT_WITHIN: Duration = Duration::from_secs(5);

thread_local! {
    /// No Rust code of the user runs here, so a panic is the harness's own.
    static PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// Called under the load before each slice of time, with the end of that slice from the start of the load. It may fork.
pub type Checkpoint<'a> = &'a mut dyn FnMut(&Play<'_>, Duration);

pub struct Play<'s> {
    scenario: &'s Scenario,
    pub stage: Rc<Stage>,
    pub session: Session,
    log: Rc<RefCell<Log>>,
    booted: bool,
    /// The commands of the test templates in the containers.
    commands: RefCell<Vec<Command>>,
    /// When the clients have begun, and when the last has ended.
    load: Cell<[SimTime; 2]>,
    /// Whether a hunt has left this seed out.
    is_skipped: bool,
    /// When the scenario's `for` is over.
    end_of_faults: Rc<Cell<Duration>>,
    is_trial: bool,
    pub facts: RefCell<Facts>,
    /// Whether it is a canary that has yet to wipe the disks.
    is_wipe_due: Cell<bool>,
    /// How often a known bug had come when the canary wiped the disks.
    known_bugs_before_wipe: Cell<u64>,
    calm: Calm,
    /// If the team's tests have ended the run.
    suspicion: RefCell<Option<Suspicion>>,
    /// The service whose trial restart has ended the latest failure.
    cured_by: RefCell<Option<String>>,
    /// What has stayed wrong for the whole of `ready_within`, in this run or in an earlier one.
    lasting_troubles: RefCell<BTreeSet<String>>,
    /// Whether a wait for the servers has run out.
    has_unready_server: Cell<bool>,
    /// The time of the deletion or the crash that has failed the run.
    harm_at: Cell<Option<SimTime>>,
}

impl<'s> Play<'s> {
    pub fn new(boot: &'s Boot, stage: Rc<Stage>, trace: Option<Box<dyn Write>>) -> Self {
        keep_secret(boot.scenario.deployment.secrets.all());
        std::panic::set_hook(Box::new(|_| PANICKED.set(true)));

        let log = Rc::new(RefCell::new(Log::default()));
        let show = {
            let log = log.clone();
            move |line| log.borrow_mut().add(line)
        };

        let has_report = boot.alone.as_ref().is_some_and(|outputs| outputs.report.is_some());
        // The listeners must hear the boot, before the kind of run is known.
        let listeners = Listeners { has_report, gives_feedback: true, surveys: true };
        let session = Session::start(Seed(boot_of(boot.seed)), trace, listeners, show);
        session.sim.filesystem(boot.scenario.filesystem);
        if let Some(date) = boot.scenario.date {
            session.sim.set_date(date.since_unix_epoch());
        }
        // Between distant hosts, an outage would mostly measure the network.
        if boot.scenario.tests.as_ref().is_some_and(|tests| tests.timed) {
            session.sim.keep_hosts_close();
        }

        Self {
            scenario: &boot.scenario,
            stage,
            session,
            log,
            booted: false,
            commands: RefCell::default(),
            load: Cell::new([SimTime::NEVER; 2]),
            is_skipped: false,
            end_of_faults: Rc::default(),
            is_trial: boot.is_trial,
            facts: RefCell::default(),
            is_wipe_due: Cell::new(false),
            known_bugs_before_wipe: Cell::new(0),
            calm: Calm::default(),
            suspicion: RefCell::default(),
            cured_by: RefCell::default(),
            lasting_troubles: RefCell::default(),
            has_unready_server: Cell::default(),
            harm_at: Cell::new(None),
        }
    }

    pub fn kernel(&self) -> Rc<Kernel> {
        kernel(&self.session.sim)
    }

    fn runner(&self) -> Runner<'_> {
        Runner { stage: &self.stage, sim: &self.session.sim, end_of_faults: &self.end_of_faults }
    }

    /// Runs one phase of all workloads.
    fn run_workloads(&self, phase: fn(Rc<dyn Workload>, &Sim) -> Vec<Task>) -> bool {
        let workloads = self.stage.workloads.borrow().clone();
        let tasks = workloads.into_iter().flat_map(|workload| phase(workload, &self.session.sim)).collect();
        self.runner().finish(tasks)
    }

    /// Does all that comes before the first fault.
    pub fn boot(&mut self) -> Result<(), Panic> {
        catch_unwind(AssertUnwindSafe(|| {
            let sim = &self.session.sim;
            self.session.phase("boot");
            self.kernel().reports().declare(self.scenario.isolation);

            self.excuse_restores();
            self.kernel()
                .reports()
                .sdk
                .shows_details
                .set(self.scenario.antithesis.as_ref().is_some_and(|own| own.details));

            let stage = self.stage.clone();
            let resolver = self.stage.clone();
            sim.set_stage(
                Rc::new(move |sim, act| stage.carry_out(sim, act)),
                Rc::new(move |sim, name| resolver.resolve(sim, name)),
            );
            self.stage.deploy(sim);
            if let Some(services) = self.stage.services.get().filter(|_| self.is_trial) {
                services.let_complete(|_| true);
            }
            self.stage.keep_empty_disks(sim);

            // A storm needs to know the other ends of the servers' links.
            for host in self
                .scenario
                .clients
                .iter()
                .flat_map(|program| &program.hosts)
                .filter(|host| !self.stage.is_container(host))
                .chain(&self.scenario.clients_of_workloads())
            {
                sim.machine(host);
            }
            if self.scenario.boot.is_none() {
                self.set_up();
            }
        }))?;

        self.booted = true;
        Ok(())
    }

    /// As [`Self::boot`]. The boot and the first run must end within this real time.
    pub fn boot_within(&mut self, limit: Duration) -> Result<(), Panic> {
        if let Ok(kernel) = Kernel::of(&self.session.sim) {
            kernel.limit_real_time(limit);
        }
        self.boot()
    }

    fn set_up(&self) {
        let sim = &self.session.sim;
        self.wait_until_ready("its first boot");
        if self.is_trial {
            self.await_unnamed_jobs();
        }
        if self.stage.images.is_for_antithesis {
            templates::await_setup(&self.stage, sim);
            self.commands.replace(templates::find(&self.stage, sim));
        }

        let has_programs = !self.scenario.clients.is_empty() || self.scenario.has_checks();
        let is_unchecked = !has_programs && self.commands.borrow().is_empty() && self.scenario.control_plane.is_none();
        if is_unchecked && !self.scenario.is_application() {
            let warning = "without `workloads`, `clients` or `checks`, only crashes, readiness and ports are checked, and no data";
            sim.reporter().warn(warning.into());
        }
        let has_own_load =
            !self.scenario.clients.is_empty() || self.scenario.tests.is_some() || !self.commands.borrow().is_empty();
        if !has_own_load && self.scenario.control_plane.is_none() {
            evidence::note_idle_services(&self.stage, sim);
        }

        for program in &self.scenario.setup {
            self.runner().finish(Task::all_of(program, Duty::Setup));
        }

        // The probe of the ports comes last, when the servers of the other workloads are up.
        let workloads = workload::all_of(&self.stage, sim);
        self.stage.workloads.replace(workloads.clone());
        for workload in workloads {
            self.runner().finish(workload.set_up(sim));
        }
        if self.is_trial {
            self.ask_dependencies();
        }
        self.stage.wait_for_roles(sim);
        self.stage.end_boot();

        if self.scenario.write_back {
            sim.write_disks_back();
        }
    }

    /// Runs the clients under the faults, and then the checks.
    pub fn run(&mut self, order: &Order, checkpoint: Checkpoint<'_>) -> Result<(), Panic> {
        let mut lesser_failures = Vec::new();
        self.session.keep_listeners(order.variation.is_some(), order.small.is_some());
        self.is_wipe_due.set(order.is_canary);

        catch_unwind(AssertUnwindSafe(|| {
            if let Some(attempt) = order.ext4_attempt {
                self.session.attempt_on_ext4(attempt);
            }
            let steps = self.aimed_steps(order);
            self.session.reseed(Seed(order.seed), None);
            if !order.has_storm {
                self.session.follow(&steps);
            }
            self.kernel().reseed(Seed(order.seed));
            self.session.tolerate(self.scenario.known.clone());

            let [of_boot, others] = self.scenario.split(&steps);
            if let Some(boot) = &self.scenario.boot {
                self.start_faults(order, of_boot, boot.lasting.0, None);
                self.session.sim.run_for(boot.lasting.0);
                self.session.sim.heal();
                self.session.phase("setup");
                self.set_up();
            }

            self.take_order(order);
            if let Some(tests) = self.stage.tests.get() {
                tests.take_part(&self.session.sim, order.has_storm.then_some(order.seed));
            }
            self.prepare_comparison();
            if self.scenario.control_plane.is_some() {
                self.log.borrow_mut().operator_log = Some(OperatorLog::default());
            }

            let commands = self.commands.borrow();
            let mut schedule = Schedule::begin(&commands, &self.stage, &self.session.sim);

            self.session.phase("faults");
            self.stage.clone().keep_deposed_down(&self.session.sim, order.run_keys.stay_down.clone());
            self.kernel().reports().begin_load();
            if order.small.is_some() {
                self.survey_next_storm();
            }
            self.let_storm_take_disk(order);
            self.start_faults(
                order,
                others,
                order.run_keys.lasting.0,
                self.scenario.storm.as_ref().and_then(|storm| storm.lasting),
            );
            if order.avoids(&self.session.sim.drawn_steps()) {
                self.is_skipped = true;
                return;
            }
            self.load.set([self.session.sim.lab().now(), SimTime::NEVER]);
            let mut clients = self.run_clients(order.run_keys.lasting.0, &mut schedule, checkpoint);

            self.session.sim.heal();
            self.session.phase("recovery");
            self.judge_deletions();
            self.await_changes(&mut clients);
            self.runner().finish(clients);
            self.load.update(|[began, _]| [began, self.session.sim.lab().now()]);
            let last_command = schedule.as_mut().and_then(Schedule::end_drivers);
            self.wipe_if_canary();
            self.judge_deletions();
            self.wait_until_ready("the faults");
            self.restart_caching_servers();
            self.settle_calm_run();

            self.session.phase("checks");
            self.kernel().reports().begin_final_reads();
            if let Some(schedule) = schedule {
                schedule.end(last_command);
            }
            lesser_failures = self.run_checks();

            self.kernel().reports().close_history();
            self.watch_recovery();
            self.judge_objects();
        }))?;
        if self.is_skipped {
            return Ok(());
        }

        // A wrong history is the worse failure, so it is judged first.
        self.session.finish()?;
        catch_unwind(AssertUnwindSafe(|| {
            for (failure, workload) in lesser_failures {
                self.report_late(failure, &workload);
            }
            self.check_stalls();

            // Any report of a hang may have found that a service is lost, so this comes last.
            evidence::note_lost_service(&self.session.sim);
        }))
    }

    /// Takes what other runs have shown. A try is forked from the run of another order, so it takes its own again.
    pub fn take_order(&self, order: &Order) {
        self.learn_troubles(order);
        if let Some(services) = self.stage.services.get() {
            services.let_complete(|service| order.unnamed_jobs.contains(service));
        }
        for job in &order.unnamed_jobs {
            self.session.sim.reporter().warn(format!("`{job}` also exits with 0 without any fault; name it in `jobs`"));
        }

        if let Some(tests) = self.stage.tests.get() {
            tests.order.replace(order.tests.clone());
        }
    }

    fn report_late(&self, failure: Failure, workload: &Rc<dyn Workload>) {
        let failure = self.with_cause(failure, Some(workload));
        let tests = self.stage.tests.get().filter(|tests| std::ptr::addr_eq(Rc::as_ptr(tests), Rc::as_ptr(workload)));

        // The report returns only for a known bug.
        self.suspicion
            .replace(tests.and_then(|tests| tests.suspicion(failure.kind, self.cured_by.borrow().as_deref())));
        self.session.sim.report(failure);
        self.suspicion.take();
    }

    /// A cache that has kept a write would hide its loss.
    fn restart_caching_servers(&self) {
        let sim = &self.session.sim;
        self.run_workloads(Workload::await_service);

        let workloads = self.stage.workloads.borrow().clone();
        let servers = BTreeSet::from_iter(workloads.iter().flat_map(|workload| workload.caching_servers(&self.stage)));
        if servers.is_empty() {
            return;
        }

        for server in &servers {
            sim.restart_as(REMOUNT, server).lasts(REMOUNT_WITHIN);
        }
        sim.run_for(REMOUNT_WITHIN);
        self.wait_until_ready("the restart of the mounts");
        self.run_workloads(Workload::await_service);
    }

    /// Returns the failures that count only if the history is right, each with the workload that has found it.
    fn run_checks(&self) -> Vec<(Failure, Rc<dyn Workload>)> {
        let mut have_all_ended = self.run_workloads(Workload::final_reads);
        let mut failures = Vec::new();
        for workload in self.stage.workloads.borrow().iter() {
            failures.extend(workload.conclude().into_iter().map(|failure| (failure, workload.clone())));
        }

        evidence::warn_of_warm_mount(&self.stage, &self.session.sim);
        for program in &self.scenario.checks {
            have_all_ended &= self.runner().finish(Task::all_of(program, Duty::Check));
        }

        // A check that hangs by a known bug has checked nothing.
        if !self.scenario.checks.is_empty() {
            let lack = Lack::required("a check never ended, by a known bug; take that bug off the list, or fix it");
            self.session
                .sim
                .reporter()
                .note_covered(|covered| covered.claim("every check ended", have_all_ended, lack));
        }
        failures
    }

    fn outages(&self) -> Outages {
        let sim = &self.session.sim;
        let Ok(kernel) = Kernel::of(sim) else { return Outages::default() };

        let [began, ended] = self.load.get();
        let ended = ended.min(sim.lab().now());
        let [reads, writes] = kernel.reports().traffic(ended);

        let faults = sim.reporter().past_faults();
        let stalls = kernel.reports().stalls(ended);
        Outages { reads, writes, ..Outages::of(&faults, &stalls, &self.stage.roles.takeovers(), [began, ended]) }
    }

    fn check_stalls(&self) {
        let sim = &self.session.sim;
        let Some(limit) = self.scenario.max_stall else { return };

        let stalls = self.kernel().reports().stalls(self.load.get()[1]);
        let lack = Lack::required("`max_stall` has measured nothing; let the clients write a history");
        sim.reporter().note_covered(|covered| {
            covered.claim(&format!("no client stalled for more than {limit}"), !stalls.is_empty(), lack)
        });

        if let Some(open) = stalls.iter().find(|stall| !stall.has_ended) {
            let lack = Lack::optional(format!("`max_stall` on `{}`, whose clients ended within a stall", open.host));
            sim.reporter().note_covered(|covered| covered.require("every stall ended", false, lack));
        }

        let length = |stall: &Stall| stall.until.since(stall.from);
        if let Some(stall) = stalls.iter().max_by_key(|stall| length(stall)).filter(|stall| length(stall) > limit.0) {
            let text = format!(
                "stalled for {:.1} s from {:.3} on, and `max_stall` is {limit}",
                length(stall).as_secs_f64(),
                stall.from
            );
            let finding = Finding::new("a client stalled for longer than max_stall", text);
            sim.report(
                Failure::on(&stall.host, FailureKind::Stuck, Evidence::Finding(finding)).at(stall.from + limit.0),
            );
        }
    }

    /// The checks may have ended before every server has recovered.
    fn watch_recovery(&self) {
        let sim = &self.session.sim;
        let Some(last_fault) = sim.reporter().time_of_last_fault() else { return };

        let has_checked_history = self.kernel().reports().has_history() && self.scenario.has_checks();
        let time = if has_checked_history { CHECKED_RECOVERY } else { UNCHECKED_RECOVERY };
        sim.run_for((last_fault.elapsed() + time).saturating_sub(sim.now()));
    }

    fn wipe_if_canary(&self) {
        if self.is_wipe_due.take() {
            self.known_bugs_before_wipe.set(self.session.sim.count_known_bugs());
            self.stage.wipe(&self.session.sim);

            // A check must fail for the loss, and not for the restart.
            if self.scenario.has_checks() {
                self.session.sim.run_for(UNCHECKED_RECOVERY);
            }
        }
    }

    /// After faults, a deployment can look ready for this long although it is not.
    fn watch_time(&self) -> Duration {
        if !self.booted {
            return Duration::ZERO;
        }
        let of_probes = self.stage.cluster().map(|cluster| cluster.probe_delay()).unwrap_or_default();
        if self.scenario.has_checks() { of_probes } else { of_probes.max(UNCHECKED_RECOVERY) }
    }

    /// Waits for the commands of the steps, and then for the services or the pods.
    fn wait_until_ready(&self, after: &str) {
        let sim = &self.session.sim;
        let began = sim.now();
        while self.stage.settle_commands(sim, sim.now() - began) {
            sim.run_for(SLICE);
        }
        if !self.scenario.is_deployed() {
            return;
        }

        self.stage.doubt_health(sim);
        let within = self.stage.ready_within();
        let mut wait = self.begin_wait();
        let mut ready_since = sim.now();
        let earliest = sim.now() + self.watch_time().min(within);
        let trouble = || Some(format!("{:?}", self.stage.unready(sim.now()).first()?));
        loop {
            sim.run_for(5 * SLICE);
            let (excused, mut unready): (Vec<_>, Vec<_>) =
                self.stage.unready(sim.now()).into_iter().partition(|(host, _)| self.stage.may_stay_down(host));

            // No service can be ready without its dependency, so the failure is that of the dependency.
            unready.sort_by_key(|(host, _)| !self.scenario.is_host_of_dependency(host));

            match unready.first() {
                None if sim.now() - ready_since < STEADY || sim.now() < earliest => {}
                None => {
                    let deposed = excused.iter().filter(|(host, _)| self.stage.is_deposed(host)).count();
                    sim.reporter().count("deposed servers kept down", deposed as u64);
                    return sim
                        .reporter()
                        .count("damaged servers excused from being ready", (excused.len() - deposed) as u64);
                }
                Some(_) if !self.has_run_out(&mut wait, &trouble) => ready_since = sim.now(),
                Some((first, _)) => {
                    let reasons: String = unready.iter().map(|(name, why)| format!("\n  `{name}`: {why}")).collect();
                    let advice = format!("{}; see `ready_within`", wait.time_given());
                    self.has_unready_server.set(true);
                    let name = format!("is not ready after {after}");
                    let text = format!("{name}{reasons}\n  {advice}{}", self.runner().last_lines(first));
                    let failure = Failure::on(first, FailureKind::Stuck, Evidence::Finding(Finding::new(name, text)));
                    return sim.report(self.with_cause(failure, None));
                }
            }
        }
    }

    /// Lets the scenario's time pass. Returns the clients that still run.
    fn run_clients(
        &self,
        lasting: Duration,
        schedule: &mut Option<Schedule<'_>>,
        checkpoint: Checkpoint<'_>,
    ) -> Vec<Task> {
        let sim = &self.session.sim;
        let began = sim.now();
        let end = began + lasting;
        self.end_of_faults.set(end);

        let mut clients =
            Vec::from_iter(self.scenario.clients.iter().flat_map(|program| Task::all_of(program, Duty::Client)));
        clients.extend(
            self.stage
                .workloads
                .borrow()
                .iter()
                .flat_map(|workload| workload.clone().load(sim, self.end_of_faults.clone())),
        );
        self.runner().start(&mut clients);

        while sim.now() < end {
            checkpoint(self, sim.now() - began + SLICE);
            if self.runner().may_stop(&clients) && self.session.ends_load_early() {
                self.end_of_faults.set(sim.now());
                self.runner().stop_programs(&mut clients);
                break;
            }

            if let Some(schedule) = schedule {
                schedule.drive();
            }
            self.look_past_stop();
            self.runner().advance(SLICE.min(end - sim.now()), &mut clients);

            // Without checks, only the clients can notice the loss.
            if !self.scenario.has_checks() && end - sim.now() <= lasting / 2 {
                self.wipe_if_canary();
            }
        }
        clients
    }
}
