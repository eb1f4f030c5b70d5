//! Timers that send signals: `alarm`, `setitimer` and `timer_create`. Work takes no CPU time here, so timers on that never expire.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::{SimTime, TaskId};
use stormglass_lab::rt::time::sleep;

use super::signal::Info;
use crate::linux::process::Process;
use crate::linux::time::{is_wall, read_span, timespec};
use crate::linux::{INVALID, Result, require};
use crate::real::{self, Arg, Ptr};

/// The ID of `ITIMER_REAL`.
const ALARM: i32 = -1;
const ON_CPU_TIME: &str = "a timer on CPU time";
/// A shorter period would only fill the trace.
const SHORTEST: Duration = Duration::from_micros(50);
/// A timer that is set never shows zero.
const LEAST_LEFT: Duration = Duration::from_micros(1);

#[derive(Clone, Copy)]
struct Timer {
    /// Of signal 0 if it sends none.
    info: Info,
    thread: Option<u32>,
    wall: bool,
    due: Option<SimTime>,
    /// Its first expiry, if that was set as a time of the wall clock.
    wall_deadline: Option<Duration>,
    period: Duration,
    task: Option<TaskId>,
}

impl Timer {
    const fn new(info: Info, thread: Option<u32>, wall: bool) -> Self {
        Self { info, thread, wall, due: None, wall_deadline: None, period: Duration::ZERO, task: None }
    }
}

#[derive(Default)]
pub struct Timers(RefCell<BTreeMap<i32, Timer>>);

impl Timers {
    pub fn any(&self) -> bool {
        self.0.borrow().values().any(|timer| timer.due.is_some())
    }

    /// Whether the program has made one, or has set its alarm.
    pub fn exist(&self) -> bool {
        self.0.borrow().iter().any(|(id, timer)| *id != ALARM || timer.due.is_some())
    }

    /// Deletes the timers whose ID `goes` picks.
    pub fn clear(&self, process: &Process, goes: impl Fn(i32) -> bool) {
        let gone: Vec<_> = self.0.borrow_mut().extract_if(.., |id, _| goes(*id)).collect();
        gone.into_iter().filter_map(|(_, timer)| timer.task).for_each(|task| process.kernel.world.abort(task));
    }
}

impl Process {
    /// Replaces the period and the time left, if new ones are given, and returns the old ones.
    fn set_timer(self: &Rc<Self>, id: i32, new: Option<[Duration; 2]>) -> Result<[Duration; 2]> {
        let (world, mut timers) = (&self.kernel.world, self.exe().timers.0.borrow_mut());
        if id == ALARM {
            timers.entry(id).or_insert(Timer::new(Info::sent(libc::SIGALRM, libc::SI_KERNEL, 0), None, false));
        }
        let timer = timers.get_mut(&id).ok_or(INVALID)?;

        // The program counts from its own reading of the clock, which may be ahead of the world's.
        let lead = self.lead();
        let left = |due: SimTime| due.since(world.now()).saturating_sub(lead).max(LEAST_LEFT);
        let old = [timer.period, timer.due.map_or(Duration::ZERO, left)];

        if let Some([period, first]) = new {
            let first = if first.is_zero() { first } else { first.saturating_add(lead) };
            timer.task.take().inspect(|task| world.abort(*task));
            (timer.period, timer.due) = (period, (!first.is_zero()).then(|| world.now() + first));
            timer.task = timer.due.and_then(|_| real::spawn(&**world, "timer", self.clone().run_timer(id, first)));
        }
        Ok(old)
    }

    async fn run_timer(self: Rc<Self>, id: i32, first: Duration) {
        let (exe, mut wait) = (self.exe(), Some(first));
        while let Some(time) = wait {
            let deadline = exe.timers.0.borrow_mut().get_mut(&id).and_then(|timer| timer.wall_deadline.take());
            match deadline {
                Some(deadline) => _ = self.before_wall_time(deadline, std::future::pending::<()>()).await,
                None => sleep(time).await,
            }

            let Some(mut timer) = exe.timers.0.borrow().get(&id).copied() else { return };
            wait = (!timer.period.is_zero()).then(|| timer.period.max(SHORTEST));
            (timer.due, timer.task) =
                (wait.map(|time| self.kernel.world.now() + time), timer.task.filter(|_| wait.is_some()));
            exe.timers.0.borrow_mut().insert(id, timer);
            let thread = timer.thread.and_then(|id| exe.threads.borrow().get(&id).cloned());
            self.raise(thread.as_ref(), timer.info);
        }
    }

    pub(super) fn alarm(self: &Rc<Self>, seconds: u32) -> usize {
        let old = self.set_timer(ALARM, Some([Duration::ZERO, Duration::from_secs(seconds.into())]));
        old.map_or(0, |[_, left]| left.as_nanos().div_ceil(1_000_000_000) as usize)
    }

    pub(super) fn setitimer(self: &Rc<Self>, which: i32, new: Ptr, into: Ptr) -> Result {
        let new = new.given().map(Ptr::read::<[[u64; 2]; 2]>).transpose()?;
        require(
            new.iter().flatten().all(|[seconds, micros]| *seconds as i64 >= 0 && *micros < 1_000_000),
            libc::EINVAL,
        )?;
        let new = new.map(|times| times.map(|[seconds, micros]| Duration::new(seconds, 1000 * micros as u32)));
        require((libc::ITIMER_REAL..=libc::ITIMER_PROF).contains(&which), libc::EINVAL)?;
        if which != libc::ITIMER_REAL && new.is_some_and(|[_, first]| !first.is_zero()) {
            self.ignore(ON_CPU_TIME)?;
        }
        let old = if which == libc::ITIMER_REAL { self.set_timer(ALARM, new)? } else { Default::default() };
        into.give(old.map(|time| [time.as_secs(), time.subsec_micros().into()]))
    }

    pub(super) fn timer_create(&self, clock: Arg, event: Ptr, into: Ptr) -> Result {
        let mut timers = self.exe().timers.0.borrow_mut();
        let id = timers.last_key_value().map_or(0, |(last, _)| last + 1);
        let usual = [id, 0, libc::SIGALRM, libc::SIGEV_SIGNAL, 0];
        let [low, high, signal, how, thread] = event.given().map_or(Ok(usual), Ptr::read::<[i32; 5]>)?;
        let silent = how == libc::SIGEV_NONE
            || matches!(clock.int(), ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID);
        if silent && how != libc::SIGEV_NONE {
            self.ignore(ON_CPU_TIME)?;
        }
        require(silent || (1..=64).contains(&signal), libc::EINVAL)?;
        let value = u64::from(low as u32) | u64::from(high as u32) << 32;
        let info = Info { signal: if silent { 0 } else { signal }, code: libc::SI_TIMER, source: id as u64, value };
        timers.insert(id, Timer::new(info, (how == libc::SIGEV_THREAD_ID).then_some(thread as u32), is_wall(clock)?));
        into.give(id)
    }

    pub(super) fn timer_settime(self: &Rc<Self>, id: i32, flags: i32, new: Ptr, into: Ptr) -> Result {
        let wall = self.exe().timers.0.borrow().get(&id).ok_or(INVALID)?.wall;
        let mut times = new
            .given()
            .map(|new| {
                Ok::<_, crate::linux::Error>([read_span(new)?, read_span(new.add(16))?].map(Option::unwrap_or_default))
            })
            .transpose()?;
        if let Some(([_, first], timer)) = times.zip(self.exe().timers.0.borrow_mut().get_mut(&id)) {
            timer.wall_deadline = (wall && flags & libc::TIMER_ABSTIME != 0).then_some(first);
        }
        if let Some([_, first]) =
            times.as_mut().filter(|[_, first]| flags & libc::TIMER_ABSTIME != 0 && !first.is_zero())
        {
            *first = first.saturating_sub(self.clock(wall)).max(Duration::from_nanos(1));
        }
        into.give(self.set_timer(id, times)?.map(timespec))
    }

    pub(super) fn timer_delete(&self, id: i32) -> Result {
        require(id >= 0 && self.exe().timers.0.borrow().contains_key(&id), libc::EINVAL)?;
        self.exe().timers.clear(self, |own| own == id);
        Ok(0)
    }
}
