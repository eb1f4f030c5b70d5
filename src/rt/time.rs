//! Time as tokio names it: [`Instant`], [`sleep`], [`timeout`], [`interval`], and the host's wall clock.
//!
//! An `Instant` is the host's own monotonic clock: it never goes back, and in a world it may run fast or slow by the
//! host's drift. The wall clock may jump; nothing here waits on it.
#![expect(clippy::disallowed_methods, reason = "the live side of the seam")]

use std::fmt;
use std::future::Future;
use std::io;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, Waker};
pub use std::time::Duration;
use std::time::SystemTime;

use pin_project_lite::pin_project;
use tokio::task::coop::{has_budget_remaining, unconstrained};

use super::backend::{TimerKey, simulated, with_engine};
use super::wait::note;
use crate::base::SimTime;
use crate::base::time::nanos;

/// A reading of the host's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(SimTime);

/// What clocks show in an [`Instant`] when they begin: there is a time before, a century of it.
const BEGINNING: u64 = 1 << 62;

/// Where live instants count from.
static ORIGIN: OnceLock<tokio::time::Instant> = OnceLock::new();

impl Instant {
    /// The clock now.
    pub fn now() -> Self {
        with_engine(|e| Self::of(e.now())).unwrap_or_else(|| {
            let origin = *ORIGIN.get_or_init(tokio::time::Instant::now);
            Self::beginning() + origin.elapsed()
        })
    }

    /// When the host's clock began; outside of a world, when this process first looked at it.
    pub const fn beginning() -> Self {
        Self(SimTime(BEGINNING))
    }

    fn of(clock: SimTime) -> Self {
        Self(SimTime(clock.0.saturating_add(BEGINNING)))
    }

    /// What the host's clock shows then.
    fn clock(self) -> SimTime {
        if self.0 == SimTime::NEVER { self.0 } else { SimTime(self.0.0.saturating_sub(BEGINNING)) }
    }

    /// Time since this instant; zero if it lies ahead.
    pub fn elapsed(self) -> Duration {
        Self::now().duration_since(self)
    }

    /// Time since `earlier`; zero if that is later.
    pub fn duration_since(self, earlier: Self) -> Duration {
        self.0.since(earlier.0)
    }

    /// This instant and `d`; none beyond the end of time.
    pub fn checked_add(self, d: Duration) -> Option<Self> {
        self.0.0.checked_add(u64::try_from(d.as_nanos()).ok()?).map(|at| Self(SimTime(at)))
    }

    /// This instant less `d`; none before the clock began.
    pub fn checked_sub(self, d: Duration) -> Option<Self> {
        self.0.0.checked_sub(u64::try_from(d.as_nanos()).ok()?).map(|at| Self(SimTime(at)))
    }

    /// Time since `earlier`; none if that is later.
    pub fn checked_duration_since(self, earlier: Self) -> Option<Duration> {
        (earlier <= self).then(|| self.duration_since(earlier))
    }

    /// As [`Self::duration_since`], by std's name.
    pub fn saturating_duration_since(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }

    fn live(self) -> tokio::time::Instant {
        let origin = *ORIGIN.get_or_init(tokio::time::Instant::now);
        match self.checked_duration_since(Self::beginning()) {
            Some(after) => origin + after,
            None => origin.checked_sub(Self::beginning().duration_since(self)).unwrap_or(origin),
        }
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, d: Duration) -> Self {
        Self(self.0 + d)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, d: Duration) {
        *self = *self + d;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, d: Duration) -> Self {
        Self(SimTime(self.0.0.saturating_sub(nanos(d))))
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, d: Duration) {
        *self = *self - d;
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        self.duration_since(earlier)
    }
}

/// The host's wall clock: time since the Unix epoch. May jump either way.
pub fn wall() -> Duration {
    with_engine(|e| e.wall())
        .unwrap_or_else(|| SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
}

/// Waits until a moment of the host's monotonic clock.
#[must_use = "a sleep that is not awaited does nothing"]
pub struct Sleep {
    deadline: Instant,
    kind: SleepKind,
}

enum SleepKind {
    Live(Pin<Box<tokio::time::Sleep>>),
    /// The timer, once polled, and the task that it wakes.
    World(Option<(TimerKey, Waker)>),
}

/// Waits for `d`.
pub fn sleep(d: Duration) -> Sleep {
    match with_engine(|e| e.now()) {
        Some(now) => Sleep { deadline: Instant::of(now + d), kind: SleepKind::World(None) },
        None => sleep_until(Instant::now() + d),
    }
}

/// Waits until `deadline`.
pub fn sleep_until(deadline: Instant) -> Sleep {
    let kind = if simulated() {
        SleepKind::World(None)
    } else {
        SleepKind::Live(Box::pin(tokio::time::sleep_until(deadline.live())))
    };
    Sleep { deadline, kind }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let deadline = self.deadline.clock();
        let timer = match &mut self.kind {
            SleepKind::Live(sleep) => return sleep.as_mut().poll(cx),
            SleepKind::World(timer) => timer,
        };
        let ready = with_engine(|e| {
            if e.now() >= deadline {
                // Fired: there is nothing left to cancel.
                *timer = None;
                return true;
            }
            let armed = timer.as_ref().map(|(key, _)| *key).filter(|key| e.timer_rewake(*key, cx.waker()));
            *timer = Some((armed.unwrap_or_else(|| e.timer_start(deadline, cx.waker())), cx.waker().clone()));
            e.waiting_for("time");
            false
        });
        // A world that is gone never wakes anybody.
        if ready == Some(true) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Sleep {
    /// When it ends.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Whether its time has come.
    pub fn is_elapsed(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Changes the deadline. A task that has polled it is woken at the new one.
    pub fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        self.deadline = deadline;
        match &mut self.kind {
            SleepKind::Live(sleep) => sleep.as_mut().reset(deadline.live()),
            SleepKind::World(None) => {}
            SleepKind::World(Some((key, waker))) => {
                with_engine(|e| {
                    e.timer_cancel(*key);
                    *key = e.timer_start(deadline.clock(), waker);
                });
            }
        }
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let SleepKind::World(Some((key, _))) = self.kind {
            with_engine(|e| e.timer_cancel(key));
        }
    }
}

/// The time ran out first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("deadline has elapsed")]
pub struct Elapsed;

impl From<Elapsed> for io::Error {
    fn from(_: Elapsed) -> Self {
        io::ErrorKind::TimedOut.into()
    }
}

pin_project! {
    /// A future with a deadline.
    #[must_use = "a timeout that is not awaited does nothing"]
    pub struct Timeout<F> {
        #[pin]
        future: F,
        sleep: Sleep,
    }
}

/// Gives `future` at most `d`.
pub fn timeout<F: Future>(d: Duration, future: F) -> Timeout<F> {
    Timeout { future, sleep: sleep(d) }
}

/// Gives `future` until `deadline`.
pub fn timeout_at<F: Future>(deadline: Instant, future: F) -> Timeout<F> {
    Timeout { future, sleep: sleep_until(deadline) }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let could = has_budget_remaining();
        if let Poll::Ready(out) = this.future.poll(cx) {
            return Poll::Ready(Ok(out));
        }
        // A future that used up its task's turn must not keep its deadline from being seen.
        let elapsed = if could && !has_budget_remaining() {
            Pin::new(&mut unconstrained(this.sleep)).poll(cx)
        } else {
            Pin::new(this.sleep).poll(cx)
        };
        elapsed.map(|()| Err(Elapsed))
    }
}

/// What ticks after a late one do.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum MissedTickBehavior {
    /// They come at once, until all are made up for.
    #[default]
    Burst,
    /// They are late as well.
    Delay,
    /// Those that were missed are left out, and the next comes when it would have.
    Skip,
}

/// Ticks at a fixed pace; see [`interval`].
#[derive(Debug)]
pub struct Interval {
    next: Instant,
    period: Duration,
    missed: MissedTickBehavior,
    /// A tick that is no later than this is in time.
    tolerance: Duration,
}

/// A tick at once, then one each `period`. A late tick delays those after it (tokio's `MissedTickBehavior::Delay`).
/// Differs: tokio takes a tick that is up to 5 ms late for one in time and delays nothing; here every lateness counts.
pub fn interval(period: Duration) -> Interval {
    interval_at(Instant::now(), period)
}

/// As [`interval`], with the first tick at `start`.
pub fn interval_at(start: Instant, period: Duration) -> Interval {
    Interval { next: start, period, missed: MissedTickBehavior::Delay, tolerance: Duration::ZERO }
}

impl Interval {
    /// Waits for the next tick and tells when it was due.
    pub async fn tick(&mut self) -> Instant {
        let due = self.next;
        sleep_until(due).await;
        self.next = match self.missed {
            _ if Instant::now().duration_since(due) <= self.tolerance => due + self.period,
            MissedTickBehavior::Burst => due + self.period,
            MissedTickBehavior::Delay => Instant::now().max(due) + self.period,
            MissedTickBehavior::Skip => {
                let late = nanos(Instant::now().duration_since(due));
                due + self.period + Duration::from_nanos(late - late % nanos(self.period).max(1))
            }
        };
        due
    }

    /// The next tick comes a period from now.
    pub fn reset(&mut self) {
        self.next = Instant::now() + self.period;
    }

    /// Time from tick to tick.
    pub fn period(&self) -> Duration {
        self.period
    }

    /// As tokio's own: late ticks come in a burst, and what is late by a few milliseconds is not.
    #[doc(hidden)]
    pub fn like_tokio(self) -> Self {
        Self { missed: MissedTickBehavior::Burst, tolerance: Duration::from_millis(5), ..self }
    }

    /// Says what happens after a late tick.
    pub fn set_missed_tick_behavior(&mut self, missed: MissedTickBehavior) {
        self.missed = missed;
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.clock().fmt(f)
    }
}

/// Lets every other ready task run once.
pub async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(|cx| {
        if yielded {
            return Poll::Ready(());
        }
        yielded = true;
        note("its turn");
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
