//! Clocks, sleeps and `timerfd`.

use std::cell::Cell;
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;

use stormglass_lab::base::SimTime;
use stormglass_lab::rt::backend::TimerKey;
use stormglass_lab::rt::time::{sleep, timeout};

use super::descriptor::Object;
use super::process::Process;
use super::wait::WaitQueue;
use super::{AGAIN, INVALID, Kernel, Result, Unsupported, require};
use crate::real::{Arg, Ptr};

/// What the monotonic clock shows at the start: some programs take zero for "never".
const UPTIME: Duration = Duration::from_secs(1000);

/// Reads a `timespec`; none for null.
pub fn read_span(at: Ptr) -> Result<Option<Duration>> {
    let Some([seconds, nanos]) = at.given().map(Ptr::read::<[u64; 2]>).transpose()? else { return Ok(None) };
    require(seconds as i64 >= 0 && nanos < 1_000_000_000, libc::EINVAL)?;
    Ok(Some(Duration::new(seconds, nanos as u32)))
}

pub fn timespec(time: Duration) -> [u64; 2] {
    [time.as_secs(), time.subsec_nanos().into()]
}

/// Whether a clock is the wall clock. CPU time passes as the monotonic clock does.
pub fn is_wall(clock: Arg) -> Result<bool> {
    match clock.int() {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Ok(true),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_BOOTTIME => {
            Ok(false)
        }
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Ok(false),
        // The CPU time of another thread or process.
        ..0 => Ok(false),
        _ => Err(Unsupported("this clock")),
    }
}

impl Process {
    /// How far the process's readings are ahead of its host's clock: each is later than the last, as on Linux.
    fn lead(&self) -> Duration {
        Duration::from_nanos(self.scheduler.reading.get()).saturating_sub(UPTIME + self.kernel.world.now().elapsed())
    }

    /// The monotonic clock and the wall clock, in nanoseconds.
    pub fn clocks(&self) -> [u64; 2] {
        let (world, lead) = (&self.kernel.world, self.lead());
        [UPTIME + world.now().elapsed(), world.wall()].map(|clock| (clock + lead).as_nanos() as u64)
    }

    pub fn clock(&self, wall: bool) -> Duration {
        Duration::from_nanos(self.clocks()[usize::from(wall)])
    }

    /// None if `limit` passes first; `EINTR` if a signal comes.
    pub(super) async fn within<T>(&self, limit: Option<Duration>, work: impl Future<Output = T>) -> Result<Option<T>> {
        let work = self.interruptible(work);
        match limit {
            None => work.await.map(Some),
            Some(Duration::ZERO) => timeout(Duration::ZERO, work).await.ok().transpose(),
            Some(limit) => {
                timeout(limit.saturating_add(self.lead() + self.scheduler.slack), work).await.ok().transpose()
            }
        }
    }

    pub fn clock_gettime(&self, clock: Arg, into: Ptr) -> Result {
        into.write(timespec(self.clock(is_wall(clock)?))).map(|()| 0)
    }

    /// A wall-clock deadline does not follow later jumps of the clock.
    pub async fn clock_nanosleep(&self, clock: Option<Arg>, time: Ptr, left: Ptr) -> Result {
        let from = clock.map(is_wall).transpose()?.map_or(Duration::ZERO, |wall| self.clock(wall));
        let (time, began) = (read_span(time)?.ok_or(INVALID)?.saturating_sub(from), self.clock(false));
        let slept = self.interruptible(sleep(time.saturating_add(self.lead() + self.scheduler.slack))).await;
        if slept.is_err() && clock.is_none() {
            left.give(timespec(time.saturating_sub(self.clock(false) - began)))?;
        }
        slept.map(|()| 0)
    }

    pub fn timerfd_create(&self, clock: Arg, flags: i32) -> Result {
        let (kernel, wall) = (self.kernel.clone(), is_wall(clock)?);
        self.files.add(
            Timer { kernel, wall, due: Cell::new(None), armed: Cell::new(None), queue: WaitQueue::default() },
            flags | libc::O_RDWR,
        )
    }

    pub fn timerfd_settime(&self, fd: Arg, flags: i32, new: Ptr, old: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let timer: &Timer = description.object_as().ok_or(INVALID)?;
        let (period, first) = (read_span(new)?.ok_or(INVALID)?, read_span(new.add(16))?.ok_or(INVALID)?);
        let now = self.kernel.world.now();
        let (due, before) = timer.due.get().unwrap_or_default();
        old.given().map(|old| old.write([timespec(before), timespec(due.since(now))])).transpose()?;
        let from = if flags & libc::TFD_TIMER_ABSTIME == 0 { Duration::ZERO } else { self.clock(timer.wall) };
        timer.due.set((!first.is_zero()).then(|| (now + first.saturating_sub(from) + self.lead(), period)));
        timer.arm();
        Ok(0)
    }
}

struct Timer {
    kernel: Rc<Kernel>,
    wall: bool,
    /// When it next expires, on the host's monotonic clock, and its period.
    due: Cell<Option<(SimTime, Duration)>>,
    armed: Cell<Option<TimerKey>>,
    queue: WaitQueue,
}

impl Timer {
    fn arm(&self) {
        let world = &self.kernel.world;
        self.armed.take().into_iter().for_each(|timer| world.timer_cancel(timer));
        self.armed.set(self.due.get().map(|(due, _)| world.timer_start(due, &self.queue.waker())));
    }

    fn expired(&self) -> Option<(SimTime, Duration)> {
        self.due.get().filter(|(due, _)| *due <= self.kernel.world.now())
    }
}

impl Object for Timer {
    fn events(&self, waker: &Waker) -> i32 {
        self.queue.add(waker);
        self.expired().map_or(0, |_| libc::EPOLLIN)
    }

    fn read(&self, _: &Process, into: &mut [u8]) -> Result {
        let into = into.first_chunk_mut::<8>().ok_or(INVALID)?;
        let (due, period) = self.expired().ok_or(AGAIN)?;
        let count =
            1 + self.kernel.world.now().since(due).as_nanos().checked_div(period.as_nanos()).unwrap_or(0) as u64;
        let next = due + Duration::from_nanos(count.saturating_mul(period.as_nanos() as u64));
        self.due.set((!period.is_zero()).then_some((next, period)));
        self.arm();
        *into = count.to_ne_bytes();
        Ok(8)
    }
}
