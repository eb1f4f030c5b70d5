//! Calls that the stub answers without a switch to the simulator: empty polls, reads of a drained socket, futex wakes,
//! short sleeps, and the repetition of a lookup that has failed.
//!
//! Before a thread runs, the kernel offers the stub what it needs to foretell their results. When the thread stops, the kernel catches up:
//! it carries out those calls as it does all others. So a run has the same trace with any of its shortcuts, or with none. Making an offer
//! must change nothing, since real time can decide how many are made.
//!
//! The stub never switches threads. The engine picks the next one, among all tasks of the world.

use std::rc::Rc;
use std::time::Duration;

use super::spin::cuts_near;
use super::thread::Thread;
use crate::linux::Result;
use crate::linux::fs::MISSING;
use crate::linux::names::call_name;
use crate::linux::process::Process;
use crate::real::{Answered, Arg, Lookup, Offer};

/// How far a thread may sleep ahead of the world. It is less than the wait of the writeback that any call can start.
const LONGEST_LEAD: Duration = Duration::from_secs(1);
/// Each offered call costs a draw, and only sleeps and lookups come in long rows.
const USUAL_CALLS: usize = 4;

/// What a thread is likely to call next. An offer covers only that, so that it is cheap to make.
#[derive(Default)]
pub struct Habits {
    /// The instance that it last polled without waiting.
    epoll: Option<i32>,
    /// The descriptor of its last read, if that got bytes.
    reads: Option<i32>,
    has_just_slept: bool,
    /// Its last call, if that has not found its path, and [`Thread::polls`] at the start of that call. Without `TZ`
    /// and `/etc/localtime`, glibc looks for that file at each conversion of a time.
    failed_lookup: Option<(Lookup, u64)>,
}

impl Habits {
    pub const fn note(&mut self, number: i64, [fd, _, _, timeout, ..]: [Arg; 6], result: i64) {
        self.has_just_slept = is_sleep(number);
        if !is_lookup(number) {
            self.failed_lookup = None;
        }

        match number {
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait if timeout.int() == 0 => self.epoll = Some(fd.int()),
            libc::SYS_read | libc::SYS_recvfrom => self.reads = if result > 0 { Some(fd.int()) } else { None },
            _ => {}
        }
    }

    /// For each call that the kernel has carried out itself.
    pub fn note_lookup(&mut self, number: i64, [a, b, c, d, ..]: [Arg; 6], result: Result, polls_before: u64) {
        let lookup = Lookup { number, args: [a.size(), b.size(), c.size(), d.size()] };
        self.failed_lookup = (is_lookup(number) && result == Err(MISSING)).then_some((lookup, polls_before));
    }
}

const fn is_lookup(number: i64) -> bool {
    matches!(number, libc::SYS_openat | libc::SYS_newfstatat)
}

const fn is_sleep(number: i64) -> bool {
    matches!(number, libc::SYS_nanosleep | libc::SYS_clock_nanosleep)
}

impl Process {
    /// Tells the stub which calls of the thread's next turns it may answer.
    pub(super) fn offer_shortcuts(&self, thread: &Thread, habits: &mut Habits) {
        let memory = self.memory.borrow();
        let Some(space) = &memory.space else { return };

        // A signal arrives at the next call. A cut can begin at any call, and the stub does not know which.
        if self.exe().signals.waiting(thread) & !thread.mask.get() != 0 || self.is_near_cut() {
            return;
        }

        let quiet = if habits.has_just_slept { self.quiet_for() } else { Duration::ZERO };
        let failed_lookup = self.repeatable_lookup(thread, habits);
        let most =
            if quiet > self.scheduler.slack || failed_lookup.is_some() { Offer::MOST_CALLS } else { USUAL_CALLS };
        let calls = if self.has_rivals() { self.scheduler.calm_turns(most) } else { Offer::MOST_CALLS };
        if calls == 0 {
            return;
        }

        habits.reads = habits.reads.filter(|fd| self.is_drained(*fd));
        let now = self.uptime().as_nanos() as u64;
        let offer = Offer {
            calls,
            now,
            busy_until: now + self.scheduler.owed(self.kernel.world.now()).as_nanos() as u64,
            quiet_until: now + quiet.as_nanos() as u64,
            slack: self.scheduler.slack.as_nanos() as u64,
            empty_epoll: habits.epoll.filter(|fd| self.is_empty_epoll(*fd)).unwrap_or(-1),
            drained_socket: habits.reads.unwrap_or(-1),
            failed_lookup: failed_lookup.unwrap_or_default(),
        };

        // The stub cannot tell at which of its addresses another process waits.
        let waiters = memory.futex_waiters.addresses();
        let are_all = !self.kernel.futexes.any_in_shared_memory();
        space.shortcuts().offer(offer, are_all.then_some(&waiters));
    }

    /// The thread's last call, if that lookup would fail again and change nothing.
    fn repeatable_lookup(&self, thread: &Thread, habits: &Habits) -> Option<Lookup> {
        let (lookup, polls) = habits.failed_lookup?;

        // While the thread has waited, anybody may have made the file. A FUSE daemon and the trace of calls must see
        // each lookup.
        let is_unseen = !self.settings.strace && !self.kernel.fuse.is_in_use.get();
        (polls == thread.polls.get() && is_unseen).then_some(lookup)
    }

    /// Whether one of the turns that an offer would cover may have a cut.
    fn is_near_cut(&self) -> bool {
        let next = self.kernel.executables.turns.get() + 1;
        let last = next + Offer::MOST_CALLS as u64;

        [next, last].into_iter().any(|turn| self.kernel.reporter.has_cut_among(cuts_near(turn)))
    }

    fn is_drained(&self, fd: i32) -> bool {
        self.files.by_number(fd).is_ok_and(|open| open.has(libc::O_NONBLOCK) && open.object.is_drained())
    }

    fn quiet_for(&self) -> Duration {
        // A fault that waits for a line of the trace can come at any time.
        if self.kernel.reporter.is_watching() {
            return Duration::ZERO;
        }
        self.kernel.clocks_of(self.host()).map_or(Duration::ZERO, |clocks| clocks.quiet_for().min(LONGEST_LEAD))
    }

    /// Carries out a call that the stub has answered. Fails if the kernel would have done anything else.
    pub(super) async fn catch_up(
        self: &Rc<Self>,
        thread: &Thread,
        call: &Answered,
        habits: &mut Habits,
    ) -> std::result::Result<(), String> {
        let id = thread.id.get();
        let args = call.args.map(Arg::of);
        let turns = self.kernel.executables.turns.get();
        self.scheduler.reading.update(|reading| reading.max(call.clock));

        let result = if is_sleep(call.number) {
            self.sleep_for(Duration::from_nanos(call.sleep)).await.map(|()| 0)
        } else if is_lookup(call.number) {
            // The memory of its path may have changed since.
            Err(MISSING)
        } else {
            self.call(id, call.number, args).await
        };
        let result = self.conclude(id, call.number, args, result);
        habits.note(call.number, args, result);

        self.scheduler.charge(self.kernel.world.now(), call.readings as u32).await;
        let is_preempted = self.has_rivals() && self.scheduler.preempts();
        let has_other_run = self.kernel.executables.turns.get() != turns;

        if result != call.result || is_preempted || has_other_run {
            return Err(format!("got a wrong answer to `{}`; this is a bug in Stormglass", call_name(call.number)));
        }
        Ok(())
    }
}
