//! A thread of an executable: it runs until a system call or a fault, and the seed may preempt it there.
#![expect(non_upper_case_globals, reason = "the calls have libc's names")]

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use stormglass_lab::base::{SimTime, TaskId};
use stormglass_lab::rt::time::sleep;

use super::core_file::Registers;
use super::crash::Handled;
use super::loaded::Call;
use super::shortcuts::Habits;
use super::signal::Pending;
use super::spin::{Spins, Stop, Throttle};
use crate::Exit;
use crate::linux::process::Process;
use crate::linux::schedule::TURN_OF_CHILD;
use crate::linux::{Errno, Result};
use crate::real::register::{ARGUMENTS, RAX, RIP, RSP};
use crate::real::{self, Arg, Context, Ptr, Turn};

#[derive(Default)]
pub struct Thread {
    pub id: Cell<u32>,
    task: Cell<Option<TaskId>>,
    waker: RefCell<Option<Waker>>,
    pub mask: Cell<u64>,
    /// The mask to restore, while a call waits with another.
    pub usual_mask: Cell<Option<u64>>,
    pub pending: Pending,
    /// The start and the length of its alternate stack.
    pub stack: Cell<[u64; 2]>,
    /// For each signal frame that may still be in use: its address, and the XSAVE area that it interrupted.
    pub frames: RefCell<Vec<(u64, Vec<u8>)>>,
    /// The address of a futex that is cleared when it ends.
    pub clear_at_exit: Cell<u64>,
    pub robust_list: Cell<Option<Ptr>>,
    pub registers: Cell<Registers>,
    pub handled_crash: Cell<Option<Handled>>,
    pub at_stop: Cell<AtStop>,
    /// Whether it has just forked. As on Linux it goes on first, but only until its next call is done.
    pub owes_child_a_turn: Cell<bool>,
    /// While its command waits for its suspension: the registers with which the call that it is in would begin again.
    pub before_call: RefCell<Option<Context>>,
    /// The calls of a loader that its start has skipped, and whose time has yet to pass.
    pub skipped_calls: Cell<u32>,
    /// How often its task has been polled. While that number stays, nothing else has run.
    pub polls: Cell<u64>,
    /// When its system call began, while it is in one. `registers` has that call.
    pub in_call_since: Cell<Option<SimTime>>,
}

/// What a stop signal does to the call in which a thread waits.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
pub enum AtStop {
    /// The call goes on when the process does.
    #[default]
    Waits,
    /// The call fails with `EINTR`.
    Fails,
    /// The signal has come, and the call has yet to fail.
    HasFailed,
}

impl Thread {
    pub fn new(id: u32) -> Self {
        Self { id: Cell::new(id), ..Self::default() }
    }

    pub fn wake(&self) {
        self.waker.borrow().iter().for_each(Waker::wake_by_ref);
    }

    pub fn abort(&self, process: &Process) {
        self.task.take().into_iter().for_each(|task| process.kernel.world.abort(task));
    }
}

impl Process {
    pub(super) fn start_thread(self: &Rc<Self>, thread: Thread, context: Context) {
        thread.registers.set(Registers::of(&context));
        let (thread, process) = (Rc::new(thread), self.clone());
        self.exe().threads.borrow_mut().insert(thread.id.get(), thread.clone());
        let (own, mut work) = (thread.clone(), Box::pin(self.clone().run_thread(thread.clone(), context)));
        let task = poll_fn(move |cx| {
            let memory = process.memory();
            let Some(space) = &memory.space else {
                drop(process.exe().left_open.take());
                return Poll::Ready(());
            };
            own.waker.borrow_mut().get_or_insert_with(|| cx.waker().clone());
            own.polls.update(|polls| polls + 1);
            process.exe().current.replace(own.clone());
            process.kernel.executables.current.replace(Rc::downgrade(&process));
            space.enter(|| work.as_mut().poll(cx))
        });
        thread.task.set(real::spawn(&*self.kernel.world, "thread", task));
    }

    async fn run_thread(self: Rc<Self>, thread: Rc<Thread>, mut context: Context) {
        let (scheduler, world, mut spins) = (&self.scheduler, &self.kernel.world, Spins::default());
        let mut throttle = self.settings.throttled.then(Throttle::default);
        let _alive = self.kernel.names.alive(self.thread_key(&thread));
        let mut habits = Habits::default();
        let mut answered = Vec::new();

        loop {
            self.spend_time_of_calls(thread.skipped_calls.take()).await;
            self.handle_signals(&thread, &mut context);
            if self.has_ended() {
                return;
            }
            self.while_stopped().await;

            if self.is_out_of_time() {
                // The simulation notices the failure only once its tasks wait.
                return std::future::pending().await;
            }

            self.refresh_mappings().await;
            self.owe_lead();

            // A stub would answer several calls at the full speed.
            let is_slow = self.wait_if_slow().await;
            let owes_child_a_turn = thread.owes_child_a_turn.take();
            if !spins.is_in_loop() && !is_slow && !owes_child_a_turn {
                self.offer_shortcuts(&thread, &mut habits);
            }
            let mut turn = Turn { clocks: self.clocks(), thread: thread.id.get().into(), ..Turn::default() };
            let mut stop = self.take_turn(&mut context, &mut turn, &mut spins, &mut answered);
            thread.registers.set(Registers::of(&context));

            for call in &answered {
                if let Err(why) = self.catch_up(&thread, call, &mut habits).await {
                    stop = Stop::Broken(why);
                    break;
                }
            }
            answered.clear();

            scheduler.reading.update(|reading| reading.max(turn.clocks[0]));
            match stop {
                Stop::Call if context.registers[RAX] as i64 == libc::SYS_exit => {
                    return self.end_thread(&thread, &context);
                }
                Stop::Call => {
                    self.prepare_suspension(&thread, &context).await;
                    self.serve(&thread, &mut context, &mut habits).await;
                    thread.before_call.take();
                }
                Stop::Fault => match self.read_guarded_page(&turn).await {
                    Some(Ok(())) => {}
                    Some(Err(_)) => self.fail_mapped_read(&thread, &mut context, &turn),
                    None => self.fault(&thread, &mut context, &turn),
                },
                Stop::Pause(time) => sleep(time).await,
                Stop::Broken(why) => {
                    self.kernel.reporter.mistake(format!("`{}` {why}", self.host_name()));
                    self.end(Exit::Signal(libc::SIGKILL));
                }
                Stop::Exceeds(what) => {
                    self.report_excess(what);
                    self.end(Exit::Signal(libc::SIGKILL));
                }
            }
            if self.has_ended() {
                return;
            }
            scheduler.charge(world.now(), turn.readings as u32).await;
            if let Some(pause) = throttle.as_mut().and_then(|throttle| throttle.pause(&turn, world.now())) {
                sleep(pause).await;
            }
            if owes_child_a_turn {
                sleep(TURN_OF_CHILD).await;
            }
            self.preempt_by_chance().await;
        }
    }

    async fn preempt_by_chance(&self) {
        let now = self.kernel.world.now();
        if self.has_rivals() && self.scheduler.preempts() && !self.scheduler.is_starting(now) {
            self.scheduler.preempt(now, true).await;
        }
    }

    /// A copy of a start must be late as often as a fresh start is, or races with its parent would not show.
    async fn spend_time_of_calls(&self, calls: u32) {
        for _ in 0..calls {
            self.wait_if_slow().await;
            self.scheduler.charge(self.kernel.world.now(), 0).await;
            self.preempt_by_chance().await;
        }
    }

    /// Whether another thread could race with one of its own. The processes of a host share files, and may share memory.
    pub(super) fn has_rivals(&self) -> bool {
        self.exe().threads.borrow().len() > 1 || self.machine.executables.get() > 1
    }

    /// Delivers the SIGBUS of a page that the disk could not read.
    fn fail_mapped_read(&self, thread: &Thread, context: &mut Context, turn: &Turn) {
        self.own_words.note_failed_mapping();
        if let Some(capture) = &self.settings.capture {
            capture.recent.note_failed_mapping();
        }
        self.fault(thread, context, &Turn { signal: libc::SIGBUS as u64, code: libc::BUS_ADRERR as u64, ..*turn });
    }

    /// Names a thread in the whole simulation, above the IDs of linked guests.
    pub(super) fn thread_key(&self, thread: &Thread) -> u32 {
        1 << 31 | self.id << 14 | thread.id.get() & 0x3fff
    }

    async fn serve(self: &Rc<Self>, thread: &Rc<Thread>, context: &mut Context, habits: &mut Habits) {
        if let Some(space) = &self.memory.borrow().space {
            space.use_inputs();
        }

        // A call from above a handler's frame shows that `longjmp` has left that handler.
        if thread.handled_crash.get().is_some_and(|handled| !handled.is_running_at(context.registers[RSP])) {
            thread.handled_crash.set(None);
        }

        let (number, args) =
            (context.registers[RAX] as i64, ARGUMENTS.map(|register| Arg::of(context.registers[register])));
        self.kernel.names.calls(self.thread_key(thread), number);
        if self.fails_at_stop(number, args) {
            thread.at_stop.set(AtStop::Fails);
        }
        let polls_before = thread.polls.get();
        thread.in_call_since.set(Some(self.kernel.world.world_now()));
        let mut result = self.exe_call(thread, context, number, args).await;
        // The call may have met a page that is only closed to make its reader stop.
        if result == Err(Errno(libc::EFAULT)) && self.memory().lift_guard() {
            result = Box::pin(self.exe_call(thread, context, number, args)).await;
        }
        thread.in_call_since.take();
        thread.at_stop.take();
        habits.note_lookup(number, args, result, polls_before);
        self.end_run_at_limit_of_machine();

        if result == Err(Errno(libc::EINTR))
            && !self.fuse.has_final_interrupt.take()
            && self.restarts(thread, number, args)
        {
            // Back to the `syscall` instruction, after the handler.
            context.registers[RIP] -= 2;
            return;
        }
        if result == Err(Errno(libc::EPIPE)) && raises_sigpipe(number, args) {
            self.raise(Some(thread), self.signal_from(libc::SIGPIPE, libc::SI_USER));
        }
        if result == Err(Errno(libc::EFBIG)) && self.limit(libc::RLIMIT_FSIZE)[0] != libc::RLIM_INFINITY {
            self.raise(Some(thread), self.signal_from(libc::SIGXFSZ, libc::SI_USER));
        }
        if result != Err(Errno(libc::EINTR)) {
            thread.usual_mask.take().inspect(|mask| thread.mask.set(*mask));
        }
        context.registers[RAX] = self.conclude(thread.id.get(), number, args, result) as u64;
        habits.note(number, args, context.registers[RAX] as i64);
        self.follow_loader(thread, context, Call { number, args, result });
    }

    /// Whether an interrupted call begins again, as signal(7) lists them.
    fn restarts(&self, thread: &Thread, number: i64, [fd, _, _, limit, ..]: [Arg; 6]) -> bool {
        use libc::*;
        let may = [SYS_wait4, SYS_waitid, SYS_flock, SYS_fcntl, SYS_open, SYS_openat].contains(&number)
            || number == SYS_futex && limit == Arg::ZERO
            || self.has_timeout(number, fd) == Some(false);
        may && self.exe().signals.next_restarts(thread)
    }

    /// Whether a stop signal ends a call even without a handler, as signal(7) lists them.
    fn fails_at_stop(&self, number: i64, [fd, ..]: [Arg; 6]) -> bool {
        use libc::*;
        matches!(number, SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 | SYS_semop | SYS_semtimedop)
            || number == SYS_rt_sigtimedwait
            || self.has_timeout(number, fd) == Some(true)
    }

    /// Of a call that reads or writes a descriptor: whether that descriptor limits the wait.
    pub(super) fn has_timeout(&self, number: i64, fd: Arg) -> Option<bool> {
        use libc::*;
        let is_writing = match number {
            SYS_read | SYS_readv | SYS_accept | SYS_accept4 | SYS_recvfrom | SYS_recvmsg | SYS_recvmmsg => false,
            SYS_write | SYS_writev | SYS_connect | SYS_sendto | SYS_sendmsg | SYS_sendmmsg | SYS_sendfile => true,
            _ => return None,
        };
        Some(self.files.get(fd).ok()?.object.timeout(is_writing).is_some())
    }

    /// Clears the futex on which a thread is joined.
    pub(super) fn release_thread(&self, thread: &Thread) -> Result {
        let address = Arg::of(thread.clear_at_exit.take());
        address.ptr().give(0u32).map(|_| self.wake_futex(address.size(), 1, u32::MAX))
    }

    fn release_robust_list(&self, thread: &Thread) {
        if let Some((head, space)) = thread.robust_list.take().zip(self.memory().space.as_ref()) {
            let _list_may_be_broken = space.enter(|| self.release_robust_futexes(head, thread.id.get()));
        }
    }

    /// Its memory is about to go.
    pub(super) fn release_all_robust_futexes(&self) {
        for thread in self.exe().threads.borrow().values() {
            self.release_robust_list(thread);
        }
    }

    fn end_thread(&self, thread: &Thread, context: &Context) {
        self.release_robust_list(thread);
        let _ = self.release_thread(thread);
        let mut threads = self.exe().threads.borrow_mut();
        threads.remove(&thread.id.get());
        if threads.is_empty() {
            drop(threads);
            self.end(Exit::Code(context.registers[ARGUMENTS[0]] as u8));
        }
    }
}

fn raises_sigpipe(number: i64, [_, _, c, d, ..]: [Arg; 6]) -> bool {
    match number {
        libc::SYS_sendto | libc::SYS_sendmmsg => d.int() & libc::MSG_NOSIGNAL == 0,
        libc::SYS_sendmsg => c.int() & libc::MSG_NOSIGNAL == 0,
        _ => true,
    }
}
