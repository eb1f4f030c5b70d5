//! Clocks, sleeps and `timerfd`.

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;

use stormglass_lab::__private::HostClocks;
use stormglass_lab::base::{HostId, SimTime};
use stormglass_lab::rt::backend::TimerKey;
use stormglass_lab::rt::time::{sleep, timeout};

use super::descriptor::Object;
use super::process::Process;
use super::wait::WaitQueue;
use super::{AGAIN, Absent, INVALID, Kernel, Result, require};
use crate::real::{Arg, Ptr};

/// What the monotonic clock shows at a host's boot: some programs take zero for "never".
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
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI => Ok(true),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_BOOTTIME => {
            Ok(false)
        }
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Ok(false),
        // The CPU time of another thread or process.
        ..0 => Ok(false),
        _ => Err(Absent("an unknown clock", libc::EINVAL)),
    }
}

impl Kernel {
    pub(super) fn clocks_of(&self, host: HostId) -> Option<HostClocks<'_>> {
        self.world.as_glass().map(|glass| HostClocks(glass, host))
    }

    /// The difference of the calling host's two clocks. It changes when the wall clock steps.
    fn wall_offset(&self) -> i128 {
        self.world.wall().as_nanos() as i128 - i128::from(self.world.now().0)
    }
}

/// Wakes a waker at each step of a host's wall clock, until it is dropped.
struct StepWatch {
    kernel: Rc<Kernel>,
    host: HostId,
    key: u64,
    offset: Cell<i128>,
}

impl StepWatch {
    fn new(process: &Process, waker: Waker) -> Self {
        let kernel = process.kernel.clone();
        let key = kernel.clocks_of(process.host()).map_or(0, |clocks| clocks.watch(waker));
        Self { offset: Cell::new(kernel.wall_offset()), kernel, host: process.host(), key }
    }

    /// The nanoseconds by which the clock has stepped since the last call.
    fn take_step(&self) -> i128 {
        let offset = self.kernel.wall_offset();
        offset - self.offset.replace(offset)
    }
}

impl Drop for StepWatch {
    fn drop(&mut self) {
        if let Some(clocks) = self.kernel.clocks_of(self.host) {
            clocks.unwatch(self.key);
        }
    }
}

impl Process {
    /// How far the readings on its host are ahead of that host's clock: each is later than the last, as on Linux.
    pub(super) fn lead(&self) -> Duration {
        Duration::from_nanos(self.scheduler.reading.get()).saturating_sub(self.uptime())
    }

    pub(super) fn uptime(&self) -> Duration {
        UPTIME + self.kernel.world.now().since(self.machine.booted) - self.clock_lag
    }

    /// The monotonic clock and the wall clock, in nanoseconds.
    pub fn clocks(&self) -> [u64; 2] {
        let (world, lead) = (&self.kernel.world, self.lead());
        [self.uptime(), world.wall()].map(|clock| (clock + lead).as_nanos() as u64)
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

    /// None if the wall clock reaches `deadline` first, by running or by a step.
    pub(super) async fn before_wall_time<T>(&self, deadline: Duration, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        let watch = StepWatch::new(self, poll_fn(|cx| Poll::Ready(cx.waker().clone())).await);

        loop {
            let until_step = poll_fn(|cx| match work.as_mut().poll(cx) {
                Poll::Pending if watch.take_step() != 0 => Poll::Ready(None),
                other => other.map(Some),
            });

            let mut left = deadline.saturating_sub(self.clock(true));
            if !left.is_zero() {
                left = left.saturating_add(self.lead() + self.scheduler.slack);
            }
            if let Some(done) = timeout(left, until_step).await.ok()? {
                return Some(done);
            }
        }
    }

    pub fn clock_gettime(&self, clock: Arg, into: Ptr) -> Result {
        into.write(timespec(self.clock(is_wall(clock)?))).map(|()| 0)
    }

    pub(super) async fn sleep_for(&self, time: Duration) -> Result<()> {
        self.interruptible(sleep(time.saturating_add(self.lead() + self.scheduler.slack))).await
    }

    /// With a `clock`, the time is a deadline on it.
    pub async fn clock_nanosleep(&self, clock: Option<Arg>, time: Ptr, left: Ptr) -> Result {
        if clock.map(is_wall).transpose()? == Some(true) {
            let deadline = read_span(time)?.ok_or(INVALID)?;
            return self.interruptible(self.before_wall_time(deadline, pending::<()>())).await.map(|_| 0);
        }

        let from = if clock.is_some() { self.clock(false) } else { Duration::ZERO };
        let (time, began) = (read_span(time)?.ok_or(INVALID)?.saturating_sub(from), self.clock(false));
        let slept = self.sleep_for(time).await;
        if slept.is_err() && clock.is_none() {
            left.give(timespec(time.saturating_sub(self.clock(false) - began)))?;
        }
        slept.map(|()| 0)
    }

    pub fn timerfd_create(&self, clock: Arg, flags: i32) -> Result {
        let (kernel, wall) = (self.kernel.clone(), is_wall(clock)?);
        self.files.add(
            Timer {
                kernel,
                wall,
                due: Cell::new(None),
                armed: Cell::new(None),
                steps: RefCell::default(),
                queue: WaitQueue::default(),
            },
            flags | libc::O_RDWR,
        )
    }

    pub fn timerfd_gettime(&self, fd: Arg, into: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let timer: &Timer = description.object_as().ok_or(INVALID)?;
        timer.follow_steps();

        let (due, period) = timer.due.get().unwrap_or_default();
        into.give([timespec(period), timespec(due.since(self.kernel.world.now()))])
    }

    pub fn timerfd_settime(&self, fd: Arg, flags: i32, new: Ptr, old: Ptr) -> Result {
        let description = self.files.get(fd)?;
        let timer: &Timer = description.object_as().ok_or(INVALID)?;
        let (period, first) = (read_span(new)?.ok_or(INVALID)?, read_span(new.add(16))?.ok_or(INVALID)?);
        let now = self.kernel.world.now();
        self.timerfd_gettime(fd, old)?;
        if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
            self.ignore("`TFD_TIMER_CANCEL_ON_SET`")?;
        }

        let follows_steps = timer.wall && flags & libc::TFD_TIMER_ABSTIME != 0;
        timer.steps.replace(follows_steps.then(|| StepWatch::new(self, timer.queue.waker())));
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
    /// If it was set to a time of the wall clock.
    steps: RefCell<Option<StepWatch>>,
    queue: WaitQueue,
}

impl Timer {
    fn arm(&self) {
        let world = &self.kernel.world;
        self.armed.take().into_iter().for_each(|timer| world.timer_cancel(timer));
        self.armed.set(self.due.get().map(|(due, _)| world.timer_start(due, &self.queue.waker())));
    }

    fn follow_steps(&self) {
        let step = self.steps.borrow().as_ref().map_or(0, StepWatch::take_step);
        if let Some((due, period)) = self.due.get().filter(|_| step != 0) {
            let moved = (i128::from(due.0) - step).clamp(0, u64::MAX.into());
            self.due.set(Some((SimTime(moved as u64), period)));
            self.arm();
        }
    }

    fn expired(&self) -> Option<(SimTime, Duration)> {
        self.follow_steps();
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
