//! What fails a test or is worth a warning: crashes, assertions, and calls that leave the simulation.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use stormglass_rt::__private::masked;

use super::covered::Covered;
use super::crash_loop::CRASH_LOOP;
use super::excuse::Ended;
use super::failing::FailingServices;
use super::failure::{Evidence, Failure, FailureKind, end_as_void};
use super::gaps::{Gap, Gaps};
use super::machine::Machine;
use super::past::{PastFault, Restore};
use super::storm::Spared;
use super::tell::mistake;
use super::{Host, Sim, TEST};
use crate::base::{HostId, SimTime};
use crate::markers;
use crate::rt::escape;
use crate::world::engine::Panic;

type AtFinish = Box<dyn FnOnce(&Reporter)>;
/// Gets the host, the path and the line.
type FileLog = Rc<dyn Fn(HostId, &str, &str)>;

/// Until a program that may crash is started again, as a supervisor does.
const BACK_AFTER: Duration = Duration::from_secs(1);

/// In the panics of tokio's own timers, sockets and tasks.
const NO_RUNTIME: &str = "must be called from the context of a Tokio";
/// The name of a guest's tasks.
const GUEST_TASK: &str = "thread";
const AS_GUEST: &str = "run this program as a guest, with the package `stormglass-guest`";

/// Takes findings from within tasks, where the [`Sim`] is out of reach.
#[derive(Default, Clone)]
pub struct Reporter(Rc<RefCell<Findings>>);

/// A `slow_cpu` fault.
struct Slowness {
    /// None once it has ended.
    host: Option<HostId>,
    per_call: Duration,
    calls: u64,
}

#[derive(Default)]
struct Findings {
    failures: Vec<Failure>,
    /// The processes that have ended, and are not judged yet.
    ends: Vec<Ended>,
    covered: Covered,
    /// When a fault has last done something to its target.
    last_fault: Option<SimTime>,
    /// When the latest of those faults began.
    last_start_of_fault: SimTime,
    past_faults: Vec<PastFault>,
    restores: Vec<Restore>,
    /// Tells the servers of which any one may lose its disk without any harm to the system.
    is_redundant: Option<Spared>,
    /// Whether a kernel runs programs, whose calls a fault can slow down.
    has_processors: bool,
    slownesses: Vec<Slowness>,
    failing_services: FailingServices,
    /// Why the test shows nothing.
    void: Option<(FailureKind, String)>,
    warnings: BTreeSet<String>,
    gaps: Gaps,
    aiming: bool,
    watching: bool,
    /// Whether processes yield as for a moment all the time, so that a moment's start does not change the run.
    keeps_watching: bool,
    threads: Vec<Rc<dyn Fn() -> Vec<String>>>,
    at_finish: Vec<AtFinish>,
    file_log: Option<FileLog>,
    counts: BTreeMap<String, u64>,
    machine: Machine,
    /// The spin loops that this run may cut, those that it has cut, and one more that it needs.
    cuts: BTreeSet<u64>,
    used_cuts: Vec<u64>,
    needed_cut: Option<u64>,
}

impl Reporter {
    /// Fails the test, even on a host that may crash.
    pub fn fail(&self, what: String) {
        self.report_failure(Failure::new(FailureKind::Violation, Evidence::Said(what)));
    }

    /// Fails the test.
    pub fn report_failure(&self, failure: Failure) {
        self.0.borrow_mut().failures.push(failure);
    }

    /// Returns its place.
    pub(super) fn add_past_fault(&self, fault: PastFault) -> usize {
        let faults = &mut self.0.borrow_mut().past_faults;
        faults.push(fault);
        faults.len() - 1
    }

    /// Returns when it began.
    pub(super) fn end_past_fault(&self, place: usize, at: SimTime) -> SimTime {
        let fault = &mut self.0.borrow_mut().past_faults[place];
        fault.until = at;
        fault.from
    }

    /// The faults and the commands that have come.
    pub fn past_faults(&self) -> Vec<PastFault> {
        self.0.borrow().past_faults.clone()
    }

    pub(super) fn add_restore(&self, restore: Restore) {
        self.0.borrow_mut().restores.push(restore);
    }

    /// From now on the restores of the servers that this function picks excuse no loss, until a second one of them has had one.
    pub fn set_redundant_servers(&self, is_redundant: Spared) {
        self.0.borrow_mut().is_redundant = Some(is_redundant);
    }

    pub(super) fn all_restores(&self) -> Vec<Restore> {
        self.0.borrow().restores.clone()
    }

    /// The restores that have put a volume back, and that may excuse a loss.
    pub fn restores(&self) -> Vec<Restore> {
        let findings = self.0.borrow();
        let mut restores = findings.restores.clone();

        if let Some(is_redundant) = &findings.is_redundant {
            let targets = findings.restores.iter().map(|restore| &restore.target);
            let redundant_targets = BTreeSet::from_iter(targets.filter(|target| is_redundant(target)));
            if redundant_targets.len() == 1 {
                restores.retain(|restore| !redundant_targets.contains(&restore.target));
            }
        }
        restores
    }

    /// Says that programs make system calls, so that storms draw `slow_cpu`.
    pub fn note_processors(&self) {
        self.0.borrow_mut().has_processors = true;
    }

    pub(super) fn has_processors(&self) -> bool {
        self.0.borrow().has_processors
    }

    /// Returns its place.
    pub(super) fn slow_down(&self, host: HostId, per_call: Duration) -> usize {
        let all = &mut self.0.borrow_mut().slownesses;
        all.push(Slowness { host: Some(host), per_call, calls: 0 });
        all.len() - 1
    }

    /// Returns how many calls it has slowed down.
    pub(super) fn end_slowness(&self, place: usize) -> u64 {
        let slowness = &mut self.0.borrow_mut().slownesses[place];
        slowness.host = None;
        slowness.calls
    }

    /// Counts a system call of a host, and returns the mean time that `slow_cpu` adds to it.
    pub fn slowness_of_call(&self, host: HostId) -> Duration {
        let mut added = Duration::ZERO;
        for slowness in self.0.borrow_mut().slownesses.iter_mut().filter(|slowness| slowness.host == Some(host)) {
            slowness.calls += 1;
            added += slowness.per_call;
        }
        added
    }

    /// The faults that change what servers answer.
    #[doc(hidden)]
    pub fn failing_services(&self) -> FailingServices {
        self.0.borrow().failing_services.clone()
    }

    /// Has the end of a process under test judged.
    pub fn report_end(&self, ended: Ended) {
        self.0.borrow_mut().ends.push(ended);
    }

    /// Adds to what the run has covered.
    pub fn note_covered<R>(&self, change: impl FnOnce(&mut Covered) -> R) -> R {
        change(&mut self.0.borrow_mut().covered)
    }

    pub(super) fn note_fault(&self, began: SimTime, ended: SimTime) {
        let findings = &mut *self.0.borrow_mut();
        findings.last_fault = Some(ended);
        findings.last_start_of_fault = findings.last_start_of_fault.max(began);
    }

    /// When the latest of those faults began.
    pub fn start_of_last_fault(&self) -> SimTime {
        self.0.borrow().last_start_of_fault
    }

    /// When a fault has last done something to its target.
    pub fn time_of_last_fault(&self) -> Option<SimTime> {
        self.0.borrow().last_fault
    }

    /// Ends the test as one that cannot be carried out. That is no find for `catch`.
    pub fn mistake(&self, what: String) {
        self.void(FailureKind::Mistake, what);
    }

    /// Ends the test as one that shows nothing, for a reason of this kind.
    pub fn void(&self, kind: FailureKind, what: String) {
        self.0.borrow_mut().void.get_or_insert((kind, what));
    }

    /// Adds a warning; a test prints each once.
    pub fn warn(&self, what: String) {
        self.0.borrow_mut().warnings.insert(masked(&what).into_owned());
    }

    pub(crate) fn listen_to_files(&self, listener: FileLog) {
        self.0.borrow_mut().file_log = Some(listener);
    }

    /// Adds a line of a log file to the log of the run, but not to its trace.
    pub fn show_line_of_file(&self, host: HostId, path: &str, line: &str) {
        let listener = self.0.borrow().file_log.clone();
        if let Some(listener) = listener {
            listener(host, path, line);
        }
    }

    /// Adds what lists the threads of guests in the report of a deadlock.
    pub fn list_threads(&self, lines: impl Fn() -> Vec<String> + 'static) {
        self.0.borrow_mut().threads.push(Rc::new(lines));
    }

    /// Adds a check for when all clients have ended.
    pub fn at_finish(&self, check: impl FnOnce(&Self) + 'static) {
        self.0.borrow_mut().at_finish.push(Box::new(check));
    }

    /// Adds to a figure that the result shows.
    pub fn count(&self, what: &str, count: u64) {
        if count > 0 {
            *self.0.borrow_mut().counts.entry(what.into()).or_default() += count;
        }
    }

    /// Notes that an executable of this image runs, and on which processor.
    pub fn note_machine(&self, image: &str, cpu: impl FnOnce() -> String) {
        let machine = &mut self.0.borrow_mut().machine;
        machine.images.insert(image.into());
        machine.cpu.get_or_insert_with(cpu);
    }

    /// Whether this run cuts that turn of a thread.
    pub fn has_cut(&self, cut: u64) -> bool {
        let findings = &mut *self.0.borrow_mut();
        findings.cuts.contains(&cut).then(|| findings.used_cuts.push(cut)).is_some()
    }

    /// Asks for the run to start again with one more cut. The caller ends this one.
    pub fn needs_cut(&self, cut: u64) {
        self.0.borrow_mut().needed_cut.get_or_insert(cut);
    }

    /// As [`Self::needs_cut`], in place of the cut that was asked for before.
    pub fn needs_cut_instead(&self, cut: u64) {
        self.0.borrow_mut().needed_cut = Some(cut);
    }

    /// This run's cuts from `lowest` on. They count as used.
    pub fn use_cuts_from(&self, lowest: u64) -> Vec<u64> {
        let findings = &mut *self.0.borrow_mut();
        let cuts: Vec<u64> = findings.cuts.range(lowest..).copied().collect();
        findings.used_cuts.retain(|cut| *cut < lowest);
        findings.used_cuts.extend(&cuts);
        cuts
    }

    /// Whether this run has any of these cuts of spin loops.
    pub fn has_cut_among(&self, among: std::ops::Range<u64>) -> bool {
        self.0.borrow().cuts.range(among).next().is_some()
    }

    pub(crate) fn add_cuts(&self, cuts: &[u64]) {
        self.0.borrow_mut().cuts.extend(cuts);
    }

    /// The cuts that were used, and one that was missing.
    pub(crate) fn cuts(&self) -> (Vec<u64>, Option<u64>) {
        let findings = self.0.borrow();
        (findings.used_cuts.clone(), findings.needed_cut)
    }

    /// Lists a call in the result.
    pub fn note_gap(&self, gap: Gap, call: String) {
        self.0.borrow_mut().gaps.insert(gap, call);
    }

    pub(crate) fn gaps(&self) -> Gaps {
        self.0.borrow().gaps.clone()
    }

    pub(crate) fn machine(&self) -> Machine {
        self.0.borrow().machine.clone()
    }

    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        self.0.borrow().counts.clone()
    }

    /// Whether a fault may wait for a disk call.
    pub fn is_aiming(&self) -> bool {
        self.0.borrow().aiming || self.is_watching()
    }

    /// Whether a fault waits for a line of the trace. A process then yields after each line of its output.
    pub fn is_watching(&self) -> bool {
        let findings = self.0.borrow();
        findings.watching || findings.keeps_watching
    }

    pub(super) fn keep_watching(&self) {
        self.0.borrow_mut().keeps_watching = true;
    }

    pub(super) fn set_watching(&self, watching: bool) {
        self.0.borrow_mut().watching = watching;
    }

    pub(super) fn set_aiming(&self, aiming: bool) {
        self.0.borrow_mut().aiming = aiming;
    }

    pub(super) fn threads(&self) -> Vec<String> {
        // The places of a guest's threads say more than the kernel's list of names, which was added first.
        let lists = self.0.borrow().threads.clone();
        lists.iter().rev().flat_map(|lines| lines()).collect()
    }

    pub(crate) fn take_warnings(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.0.borrow_mut().warnings)
    }
}

impl Sim {
    /// For guests: where their findings go.
    #[doc(hidden)]
    pub fn reporter(&self) -> Reporter {
        self.reporter.clone()
    }

    /// For guests: whether this process runs nothing but this simulation.
    #[doc(hidden)]
    pub const fn is_alone(&self) -> bool {
        self.alone
    }

    /// Fails the test if an [`crate::always`] did not hold.
    pub(super) fn check_assertions(&self) {
        for (at, host, message) in markers::with(|notes| std::mem::take(&mut notes.violated)).unwrap_or_default() {
            let host = host.map_or_else(|| TEST.into(), |host| self.lab.world.host_name(host));
            self.report(Failure::on(&host, FailureKind::Violation, Evidence::Said(message)).at(at));
        }
    }

    pub(super) fn run_last_checks(&self) {
        let checks = std::mem::take(&mut self.reporter.0.borrow_mut().at_finish);
        checks.into_iter().for_each(|check| check(&self.reporter));
        self.check_findings();
    }

    fn check_findings(&self) {
        let (escapes, name) = (escape::take(), |host| self.lab.world.host_name(host));
        for (host, path) in escapes.read {
            self.reporter.warn(format!("`{}` read the real file {path:?}; no fault reaches it", name(host)));
        }
        if let Some((host, call)) = escapes.refused {
            let host = name(host);
            mistake(&format!("`{host}` left the simulation: {call}; {AS_GUEST}, or call `sim.allow_real_io()`"));
        }

        let void = self.reporter.0.borrow_mut().void.take();
        if let Some((FailureKind::Mistake, what)) = &void {
            mistake(what);
        }

        let failures = std::mem::take(&mut self.reporter.0.borrow_mut().failures);
        for failure in failures {
            // No run goes on beyond a limit.
            if failure.kind == FailureKind::Stopped {
                self.end_with(failure);
            }
            self.report(failure);
        }

        // A violation says more than a history that shows too little. A known bug does not.
        if let Some((kind, what)) = void {
            end_as_void(kind, &what);
        }
    }

    /// Fails the test unless all is well on the hosts, and schedules the restarts of those that may crash.
    pub(super) fn look_after(&self) {
        self.check_findings();
        let panics = self.lab.world.panics_after(self.panics_seen.get());
        self.panics_seen.update(|seen| seen + panics.len());
        let mut of_programs: Vec<Failure> = panics.into_iter().map(|panic| self.crash_of(panic)).collect();
        of_programs.extend(self.errors.take());
        // The world runs on after the end of a server, and what fails later may only follow from that end.
        of_programs.sort_by_key(|failure| failure.at);
        self.check_assertions();

        for failure in of_programs {
            self.judge_program(failure, false);
        }

        let ends = std::mem::take(&mut self.reporter.0.borrow_mut().ends);
        for ended in ends {
            let host = ended.host.clone();
            let at = ended.at;
            if self.judge_end(ended) {
                self.restart_after_crash(host, at);
            }
        }
        self.judge_crashed_children(false);

        for failure in self.client_errors.take() {
            self.judge_program(failure, true);
        }
    }

    /// Judges the panic or the error of a Rust program.
    fn judge_program(&self, failure: Failure, is_client: bool) {
        let host = failure.host.clone().unwrap_or_default();
        let at = failure.at.unwrap_or_default();

        // No client starts again, so its later checks would never run.
        let may_be_excused = !is_client || self.with(&host, |host| host.may_crash);
        match may_be_excused.then(|| self.excuse_of_program(&host, &failure.evidence)).flatten() {
            Some(excuse) => self.note_excused(excuse, &failure),
            None => self.report(failure),
        }
        self.restart_after_crash(host, at);
    }

    fn restart_after_crash(&self, name: String, at: SimTime) {
        // A guest reports its panic, and then its exit code.
        let is_new = |host: &mut Host| host.process.is_some_and(|process| host.crashed.insert(process));

        if self.running(&name).is_none() && self.with(&name, is_new) {
            self.with(&name, |host| host.streak.note_crash(at));
            self.after(BACK_AFTER, move |sim| sim.start(&name));
        }
    }

    /// A program that needs tokio's runtime can never start, so that fails the test even if its host may crash.
    fn crash_of(&self, Panic { at, host, task, message }: Panic) -> Failure {
        let failure = |message| Failure::on(&host, FailureKind::Crash, Evidence::Panic(message)).at(at);

        if message.contains(NO_RUNTIME) && task != GUEST_TASK {
            self.end_with(failure(format!("{message}\n  The lab has no tokio runtime: {AS_GUEST}")));
        }
        failure(message)
    }

    pub(super) fn warn_of_crash_loops(&self) {
        for (name, host) in self.hosts.borrow().iter() {
            if host.starts >= CRASH_LOOP && host.crashed.len() == host.starts {
                self.reporter.warn(format!("`{name}` crashed after each of its starts"));
            } else if host.may_crash && host.streak.is_loop(self.lab.now()) {
                self.reporter.warn(format!("`{name}` ended the test in a crash loop"));
            }
        }
    }
}
