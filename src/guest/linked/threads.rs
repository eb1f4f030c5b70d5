//! Threads as tasks of the world. The seed decides where a thread is preempted: after a system call, at an allocation, around a
//! lock, or in a spin loop.

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::Poll;

use stormglass_kernel::linux::{Errno, Result, require};
use stormglass_kernel::real::{self, Arg};
use stormglass_lab::base::TaskId;
use stormglass_lab::rt::backend::Engine;

use super::Linked;
use super::backtraces::frames;
use super::spinning::Spinner;
use crate::Exit;
use crate::cpu::{self, Entry, Fatal, Request, Suspended, Thread, Turn};

/// A thread is preempted after at most so many allocations, so that time passes.
const LONGEST_TURN: u32 = 100_000;

enum State {
    Running {
        task: Option<TaskId>,
        detached: bool,
        suspended: Weak<Suspended>,
    },
    /// It waits to be joined.
    Ended(Thread),
}

/// By `pthread_t`.
#[derive(Default)]
pub struct Threads(RefCell<BTreeMap<usize, State>>);

impl Threads {
    pub fn running(&self) -> usize {
        self.0.borrow().values().filter(|state| matches!(state, State::Running { .. })).count()
    }

    /// Of the threads that wait in a system call, the oldest first. The statics of their process must be in place.
    pub fn backtraces(&self) -> Vec<Backtrace> {
        let mut waiting = Vec::new();
        for state in self.0.borrow().values() {
            if let State::Running { task: Some(task), suspended, .. } = state {
                waiting.extend(suspended.upgrade().map(|thread| (task.0, thread)));
            }
        }

        waiting.sort_by_key(|(task, _)| *task);
        waiting.iter().filter_map(|(_, thread)| thread.backtrace()).collect()
    }

    pub fn abort_all(&self, engine: &dyn Engine) {
        let tasks = self.0.take().into_values().filter_map(|state| match state {
            State::Running { task, .. } => task,
            State::Ended(_) => None,
        });
        let mut tasks: Vec<TaskId> = tasks.collect();
        tasks.sort_by_key(|task| task.0);
        tasks.into_iter().for_each(|task| engine.abort(task));
    }
}

/// Whether other threads may run right after a call. glibc makes other trapped calls under locks that all processes share.
fn may_preempt_after(number: i64, trapped: bool) -> bool {
    use libc::*;
    let sockets = [SYS_accept4, SYS_connect, SYS_recvfrom, SYS_recvmsg, SYS_sendto, SYS_sendmsg, SYS_poll, SYS_ppoll];
    let files = [SYS_fcntl, SYS_flock, SYS_statx, SYS_readv, SYS_getdents64, SYS_sched_yield];
    !trapped || sockets.contains(&number) || files.contains(&number)
}

impl Linked {
    pub(super) fn has_rivals(&self) -> bool {
        self.threads.0.borrow().len() > 1
    }

    fn preempts(&self) -> bool {
        self.has_rivals() && self.scheduler.preempts()
    }

    fn fuel(&self) -> u32 {
        if !self.preempts() {
            return LONGEST_TURN;
        }
        let mut chance = self.scheduler.chance.borrow_mut();
        let most = 1 << chance.below(9);
        1 + chance.below(most) as u32
    }

    /// Starts a thread, and returns its `pthread_t`.
    pub fn spawn(self: &Rc<Self>, entry: Entry, stack: usize, id: u32, detached: bool) -> Result {
        if self.threads.running() == 1 {
            self.expect_rivals();
        }
        let thread = Thread::new(entry, stack, id).ok_or(Errno(libc::EAGAIN))?;
        let (handle, process) = (thread.handle(), self.clone());
        let suspended = thread.suspended();
        let task = real::spawn(&*self.kernel.world, "thread", async move {
            let mut serve = pin!(process.serve(thread, id));
            poll_fn(|cx| {
                if !cpu::is_alone() {
                    process.kernel.reporter.mistake(cpu::NOT_ALONE.into());
                    return Poll::Pending;
                }
                cpu::set_spin_limit(process.settings.spin_limit);
                cpu::count_allocations(process.container.memory_limit.is_some());
                if process.has_ended() { Poll::Pending } else { process.image.enter(|| serve.as_mut().poll(cx)) }
            })
            .await;
        });
        self.threads.0.borrow_mut().insert(handle, State::Running { task, detached, suspended });
        Ok(handle)
    }

    /// Runs a thread until it ends.
    async fn serve(self: &Rc<Self>, mut thread: Thread, id: u32) {
        let (scheduler, mut answer, mut ticks) = (&self.scheduler, 0, 0);
        let mut spinner = Spinner::default();
        let mut turns = 0;
        let _alive = self.kernel.names.alive(id);
        loop {
            let (fuel, has_rivals) = (self.fuel(), self.has_rivals());
            let may_search = has_rivals && !spinner.is_spinning();
            let atomics = if may_search { scheduler.temper.atomics(turns, &self.kernel.guests.threaded) } else { 0 };
            let mut turn = Turn { clocks: self.clocks(), fuel, ticks, atomics, ..spinner.next_turn(self) };
            let request = thread.resume(answer, &mut turn);
            scheduler.reading.set(turn.clocks[0]);
            let has_left_loop = spinner.end_turn(self, &turn, &request);
            if self.has_ended() || self.exceeds_memory_limit() {
                return pending().await;
            }
            let (is_call, before) = (matches!(request, Request::Call { .. }), self.kernel.world.now());
            turns += u64::from(!matches!(request, Request::Yield));
            let preemptible;
            (answer, preemptible) = match request {
                Request::Call { number: libc::SYS_exit, .. } => return self.end_thread(thread),
                Request::Call { number, args, trapped } => {
                    let call = self.rivals.during_call(number, self.system_call(id, number, args));
                    (call.await, may_preempt_after(number, trapped))
                }
                Request::Preempt => {
                    scheduler.preempt(before, self.has_rivals()).await;
                    (0, true)
                }
                Request::Yield => {
                    spinner.give_way(self).await;
                    (0, false)
                }
                Request::Spin | Request::Suspect(_) => {
                    spinner.give_way(self).await;
                    (0, true)
                }
                other => (
                    self.answer(other).await.map_or_else(|error| -i64::from(error.errno()), |value| value as i64),
                    false,
                ),
            };
            if self.has_ended() {
                return pending().await;
            }
            // The CPU limit also ends threads that only hand over to each other, and a loop of calls that let no other thread run.
            let is_same_wait = spinner.spins > 0 && !has_left_loop;
            let has_let_others_run = is_call && (preemptible || self.kernel.world.now() > before);
            ticks = if is_same_wait || has_let_others_run { 0 } else { turn.ticks };
            if preemptible {
                let steps = fuel.saturating_sub(turn.fuel.max(1)).min(LONGEST_TURN) + turn.readings;
                scheduler.charge(self.kernel.world.now(), steps).await;
                if is_call {
                    self.wait_if_slow().await;
                }
                if self.preempts() {
                    scheduler.preempt(self.kernel.world.now(), true).await;
                }
            }
        }
    }

    async fn system_call(self: &Rc<Self>, thread: u32, number: i64, args: [Arg; 6]) -> i64 {
        self.kernel.names.calls(thread, number);
        let [a, b, c, ..] = args;
        let result = match number {
            libc::SYS_rt_sigaction => self.sigaction(a.int(), b.ptr(), c.ptr()),
            libc::SYS_rt_sigprocmask => c.ptr().give(0u64),
            libc::SYS_kill => self.kill(a, b.int()).await,
            libc::SYS_tgkill => self.kill(a, c.int()).await,
            _ => self.process.call(thread, number, args).await,
        };
        self.process.conclude(thread, number, args, result)
    }

    /// Serves what is no system call.
    async fn answer(self: &Rc<Self>, request: Request) -> Result {
        match request {
            Request::Spawn { entry, stack, detached, handle } => {
                handle.write(self.spawn(entry, stack, self.kernel.next_id(), detached)? as u64)?;
            }
            Request::Release { handle, joined } => self.release(handle, joined)?,
            Request::Lookup { name, into } => return self.look_up(&name, into, cpu::ADDRESSES).await,
            Request::Visit(visit) => visit.run(),
            // The copy is the world's, so it outlives the process.
            Request::Mistake(what) => self.kernel.reporter.mistake(what.clone()),
            Request::Panic(message, backtrace) => {
                self.flush_lines();
                if self.may_panic {
                    self.tell("panic", message);
                } else {
                    self.image.leave(|| self.kernel.world.panicked(&message));
                }
                backtrace.into_iter().for_each(|backtrace| self.print_backtrace(&backtrace));
            }
            Request::Fatal(why, backtrace) => self.crash(why, &backtrace),
            Request::Call { .. } | Request::Preempt | Request::Spin | Request::Yield | Request::Suspect(_) => {}
        }
        Ok(0)
    }

    fn end_thread(&self, mut thread: Thread) {
        self.wake_futex(thread.exit(), usize::MAX, u32::MAX);
        let mut threads = self.threads.0.borrow_mut();
        if let Some(State::Running { detached: false, .. }) = threads.remove(&thread.handle()) {
            threads.insert(thread.handle(), State::Ended(thread));
        } else if !threads.values().any(|state| matches!(state, State::Running { .. })) {
            drop(threads);
            self.end(Exit::Code(0));
        }
    }

    fn release(&self, handle: usize, joined: bool) -> Result<()> {
        let mut threads = self.threads.0.borrow_mut();
        if let State::Running { detached, .. } = threads.get_mut(&handle).ok_or(Errno(libc::ESRCH))? {
            return require(!std::mem::replace(detached, true), libc::EINVAL);
        }
        if let Some(State::Ended(thread)) = threads.remove(&handle).filter(|_| joined) {
            thread.joined();
        }
        Ok(())
    }

    /// Not into the trace: a seed is the same run with and without backtraces.
    fn print_backtrace(&self, backtrace: &Backtrace) {
        self.image.leave(|| stormglass_lab::sim::say(&frames(backtrace)));
    }

    fn crash(&self, why: Fatal, backtrace: &Backtrace) {
        let (host, reporter) = (self.host_name(), &self.kernel.reporter);
        self.flush_lines();
        let frames = self.image.leave(|| frames(backtrace));
        let signal = match why {
            Fatal::Signal(signal) => signal,
            Fatal::StackOverflow => {
                self.tell("error", "a thread has overflowed its stack".into());
                libc::SIGSEGV
            }
            Fatal::Spin(latest_loop) => {
                if let Some(at) = latest_loop {
                    self.retry_if_starved(at);
                }
                let limit = self.settings.spin_limit;
                reporter.mistake(format!(
                    "a thread of `{host}` ran for {limit} s of CPU time without a system call. No other thread runs meanwhile, so a \
                     loop that waits for one needs `std::thread::yield_now`. If this is real work, raise `Guest::spin_limit`\n{frames}"
                ));
                return self.end(Exit::Signal(libc::SIGKILL));
            }
            Fatal::Stuck => {
                reporter
                    .fail(format!("a thread of `{host}` has been in a spin loop for 90 s of simulated time\n{frames}"));
                return self.end(Exit::Signal(libc::SIGKILL));
            }
            Fatal::Heap => {
                reporter.mistake("guests have allocated 64 GiB; what a killed process held is not reclaimed".into());
                return self.end(Exit::Signal(libc::SIGKILL));
            }
            Fatal::Vdso => {
                reporter.mistake(format!("`{host}` read the machine's clock from the vDSO, past glibc\n{frames}"));
                return self.end(Exit::Signal(libc::SIGKILL));
            }
        };
        self.image.leave(|| stormglass_lab::sim::say(&frames));
        self.end(Exit::Signal(signal));
    }
}
