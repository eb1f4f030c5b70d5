//! The outage that clients see: how long calls of one kind went unserved.
//!
//! A stall starts when a client begins a call. It ends when one of its calls of the same kind is served, so failed calls
//! prolong it, or at its last call if the client exits. A run's outage is its longest stall.
//!
//! A client makes one call at a time, so one that waits for a write does not show whether reads are served. A kind of call that
//! hardly stalled counts as measured only if somebody made such a call during the failure.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use serde::Serialize;
use stormglass_cache::fuse::Errno;

use crate::base::{SimTime, lock};
use crate::oracle::FaultEffect;
pub(crate) use crate::oracle::client_errors::is_answer;
use crate::oracle::deadlines::SHORT;
use crate::outcome::{Outcome, Table};
use crate::rt::backend::tell;
use crate::trace::Kind;

/// A fault is measured by the calls that begin within this time.
const AFTER_A_FAULT: Duration = Duration::from_secs(5);
/// So is a stall of another kind, by those in its first half. The lower bound leaves a client time to think between two calls. After
/// the upper one, other clients may have recovered.
const DURING_A_STALL: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(10));
/// The counter that marks a kind of call which nobody made during the failure.
const UNMEASURED: &str = "unmeasured";
/// What reports show for a stall that nobody measured.
pub(crate) const UNKNOWN: &str = "-";

/// A kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    Read,
    Write,
    /// A read of a file whose metadata the client has cached.
    WarmRead,
}

impl Access {
    /// Those that every client may make.
    pub const ALL: [Self; 2] = [Self::Read, Self::Write];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::WarmRead => "warm_read",
        }
    }

    fn counter(self, what: &str) -> String {
        format!("clients.{}.{what}", self.name())
    }
}

/// What the clients of one run saw of one kind of call.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Outage {
    /// Calls that ended.
    pub calls: u64,
    /// Of those, the ones that failed.
    pub failed: u64,
    pub longest_stall_ms: u64,
    /// Clients whose last call failed or never ended.
    pub unrecovered: u64,
}

impl Outage {
    fn fields(&mut self) -> [(&'static str, &mut u64); 4] {
        let Self { calls, failed, longest_stall_ms, unrecovered } = self;
        [("calls", calls), ("failed", failed), ("longest_stall_ms", longest_stall_ms), ("unrecovered", unrecovered)]
    }

    /// Whether clients made such calls, but none during the failure.
    pub fn is_unmeasured(outcome: &Outcome, access: Access) -> bool {
        outcome.counters.contains_key(&access.counter(UNMEASURED))
    }

    /// None if no client made such a call, or none during the failure.
    pub fn of(outcome: &Outcome, access: Access) -> Option<Self> {
        if Self::is_unmeasured(outcome, access) {
            return None;
        }

        let mut outage = Self::default();
        for (name, field) in outage.fields() {
            *field = *outcome.counters.get(&access.counter(name))?;
        }
        Some(outage)
    }

    fn stalled(&mut self, stall: Duration) {
        self.longest_stall_ms = self.longest_stall_ms.max(u64::try_from(stall.as_millis()).unwrap_or(u64::MAX));
    }
}

/// The outages of many runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Spread {
    pub runs: usize,
    pub median_ms: u64,
    pub p95_ms: u64,
    pub max_ms: u64,
    /// Failed calls, and all calls, of all runs.
    pub failed: u64,
    pub calls: u64,
    /// Runs at whose end a client was still stalled. Their outages are lower bounds.
    pub unrecovered: usize,
}

impl Spread {
    /// Percentiles are by nearest rank. None without a run.
    pub fn of(outages: impl IntoIterator<Item = Outage>) -> Option<Self> {
        let mut all: Vec<Outage> = outages.into_iter().collect();
        all.sort_by_key(|outage| outage.longest_stall_ms);
        let rank =
            |percent: usize| Some(all.get((all.len() * percent).div_ceil(100).checked_sub(1)?)?.longest_stall_ms);
        Some(Self {
            runs: all.len(),
            median_ms: rank(50)?,
            p95_ms: rank(95)?,
            max_ms: rank(100)?,
            failed: all.iter().map(|outage| outage.failed).sum(),
            calls: all.iter().map(|outage| outage.calls).sum(),
            unrecovered: all.iter().filter(|outage| outage.unrecovered > 0).count(),
        })
    }
}

struct Stall {
    since: SimTime,
    /// Calls under way.
    pending: u32,
    failing: bool,
}

/// The time from the start of a stall to the end of one of its calls.
#[derive(Clone, Copy)]
struct Wait {
    access: Access,
    from: SimTime,
    until: SimTime,
}

impl Wait {
    fn length(&self) -> Duration {
        self.until.since(self.from)
    }

    fn is_long(&self) -> bool {
        self.length() > SHORT
    }
}

/// The waits of a run.
struct Waits(Vec<Wait>);

impl Waits {
    fn one_began(&self, access: Access, from: SimTime, before: SimTime) -> bool {
        self.0.iter().any(|wait| wait.access == access && (from..before).contains(&wait.from))
    }

    /// The longest of those that are longer than [`SHORT`] and `wanted`.
    fn longest(&self, wanted: impl Fn(&Wait) -> bool) -> Option<&Wait> {
        self.0.iter().filter(|wait| wait.is_long() && wanted(wait)).max_by_key(|wait| wait.length())
    }

    /// Whether the calls of a kind, whose longest stall is `own`, missed a much longer stall of another kind. They did if none was under
    /// way early in it. Those of its first moment may have been ahead of the failure.
    fn missed(&self, access: Access, own: Duration, other: &Wait) -> bool {
        let start = other.from + SHORT;
        let end = other.from + (other.length() / 2).clamp(DURING_A_STALL.0, DURING_A_STALL.1);

        let was_under_way = self.0.iter().any(|wait| wait.access == access && wait.from < end && wait.until >= start);
        !was_under_way && own < other.length() / 4
    }

    /// The longest stall of a kind that ended after a fault and began before the next; none if nobody measured it.
    fn after_fault(&self, access: Access, fault: SimTime, next: SimTime) -> Option<Duration> {
        let overlaps = |wait: &Wait| wait.until >= fault && wait.from < next;
        let own = self.longest(|wait| wait.access == access && overlaps(wait)).map_or(Duration::ZERO, Wait::length);

        let missed_the_fault = own.is_zero() && !self.one_began(access, fault, next.min(fault + AFTER_A_FAULT));
        let missed_the_outage = self.longest(overlaps).is_some_and(|other| self.missed(access, own, other));
        (!missed_the_fault && !missed_the_outage).then_some(own)
    }

    /// Whether the calls of a kind missed all faults of the run, or its longest stall.
    fn missed_the_failure(&self, access: Access, faults: &[FaultEffect]) -> bool {
        let own = self.longest(|wait| wait.access == access).map_or(Duration::ZERO, Wait::length);

        let saw_a_fault = faults.iter().any(|fault| self.one_began(access, fault.at, fault.at + AFTER_A_FAULT));
        let missed_the_faults = own.is_zero() && !faults.is_empty() && !saw_a_fault;
        missed_the_faults || self.longest(|_| true).is_some_and(|other| self.missed(access, own, other))
    }
}

#[derive(Default)]
struct State {
    stalls: BTreeMap<(String, Access), Stall>,
    outages: BTreeMap<Access, Outage>,
    /// Of the calls that have ended.
    ended: Vec<Wait>,
    /// When the latest call ended that had failed, or was abandoned after a long wait.
    last_unserved: Option<SimTime>,
}

impl State {
    /// With those of the calls that are still under way.
    fn waits(&self, now: SimTime) -> Waits {
        let mut waits = self.ended.clone();
        for ((_, access), stall) in &self.stalls {
            if stall.pending > 0 {
                waits.push(Wait { access: *access, from: stall.since, until: now });
            }
        }
        Waits(waits)
    }
}

/// Follows the calls of all clients, and writes them to the trace.
#[derive(Default)]
pub(crate) struct Stalls(Mutex<State>);

/// Ends a call, however its future ends.
struct Call<'a> {
    stalls: &'a Stalls,
    key: (String, Access),
    now: &'a (dyn Fn() -> SimTime + Sync),
    /// Whether it was served; none while it has not ended.
    served: Option<bool>,
}

fn trace(client: &str, what: std::fmt::Arguments<'_>) {
    tell(|| Kind::Harness { what: "call", text: format!("{client} {what}") });
}

impl Stalls {
    /// Makes a call of `client`. `is_answer` tells which errors count as served.
    pub async fn measure<T>(
        &self,
        key: (String, Access),
        now: &(dyn Fn() -> SimTime + Sync),
        is_answer: impl FnOnce(Errno) -> bool,
        call: impl Future<Output = Result<T, Errno>>,
    ) -> Result<T, Errno> {
        trace(&key.0, format_args!("{} begins", key.1.name()));
        lock(&self.0)
            .stalls
            .entry(key.clone())
            .or_insert(Stall { since: now(), pending: 0, failing: false })
            .pending += 1;
        let mut guard = Call { stalls: self, key, now, served: None };
        let result = call.await;
        guard.served = Some(result.as_ref().err().is_none_or(|errno| is_answer(*errno)));
        result
    }

    /// A client exits. If it starts again, it is a new one. One that is killed before its work is `done` is not unrecovered.
    pub fn exit(&self, client: &str, done: bool) {
        trace(client, format_args!("exits"));
        let mut state = lock(&self.0);
        for access in Access::ALL.into_iter().chain([Access::WarmRead]) {
            if state.stalls.remove(&(client.into(), access)).is_some_and(|stall| stall.failing && done) {
                state.outages.entry(access).or_default().unrecovered += 1;
            }
        }
    }

    /// Whether one of these clients has been stalled since before `time`, or its last call failed.
    pub fn stalled(&self, time: SimTime, client: impl Fn(&str) -> bool) -> bool {
        lock(&self.0).stalls.iter().any(|((name, _), stall)| (stall.failing || stall.since < time) && client(name))
    }

    /// Whether a call has ended unserved at `time` or later, or a change still waits.
    pub fn has_unserved_call_after(&self, time: SimTime) -> bool {
        let state = lock(&self.0);
        let mut stalls = state.stalls.iter();
        let a_change_waits = stalls.any(|((_, access), stall)| *access == Access::Write && stall.pending > 0);

        a_change_waits || state.last_unserved.is_some_and(|at| at >= time)
    }

    /// The counters that [`Outage::of`] reads.
    pub fn counters(&self, faults: &[FaultEffect], now: SimTime) -> BTreeMap<String, u64> {
        let state = lock(&self.0);
        let (mut outages, mut counters) = (state.outages.clone(), BTreeMap::new());
        for ((_, access), stall) in &state.stalls {
            let outage = outages.entry(*access).or_default();
            outage.unrecovered += 1;
            if stall.pending > 0 {
                outage.stalled(now.since(stall.since));
            }
        }
        let waits = state.waits(now);
        for (access, mut outage) in outages {
            // A failure is a result, whenever it came.
            if outage.failed == 0 && outage.unrecovered == 0 && waits.missed_the_failure(access, faults) {
                counters.insert(access.counter(UNMEASURED), 1);
            }

            counters.extend(outage.fields().map(|(name, value)| (access.counter(name), *value)));
        }
        counters
    }

    /// For each fault, the longest stalls that ended after it and began before the next. A stall of up to [`SHORT`] counts as 0, and one
    /// that nobody measured is [`UNKNOWN`].
    pub fn by_fault(&self, faults: &[FaultEffect], ended: SimTime) -> Option<Table> {
        let waits = lock(&self.0).waits(ended);
        let row = |(number, fault): (usize, &FaultEffect)| {
            let next = faults.get(number + 1).map_or(ended, |next| next.at);
            let longest = |access| match waits.after_fault(access, fault.at, next) {
                Some(stall) => format!("{:.1} s", stall.as_secs_f64()),
                None => UNKNOWN.to_owned(),
            };
            vec![fault.fault.clone(), format!("{:.1} s", fault.at), longest(Access::Read), longest(Access::Write)]
        };
        let (columns, rows) =
            (["FAULT", "AT", "READS", "WRITES"].map(String::from).into(), faults.iter().enumerate().map(row).collect());
        (!faults.is_empty()).then(|| Table { title: "longest stalls".into(), columns, rows })
    }
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        let ending = self.served.map_or("is abandoned", |served| if served { "is served" } else { "fails" });
        trace(&self.key.0, format_args!("{} {ending}", self.key.1.name()));
        let State { stalls, outages, ended, last_unserved } = &mut *lock(&self.stalls.0);
        let (Some(stall), outage, now) =
            (stalls.get_mut(&self.key), outages.entry(self.key.1).or_default(), (self.now)())
        else {
            return;
        };
        outage.stalled(now.since(stall.since));

        // A call that is soon abandoned, as when its client loses power, has measured nothing.
        let wait = Wait { access: self.key.1, from: stall.since, until: now };
        if self.served.is_some() || wait.is_long() {
            ended.push(wait);
        }

        if !self.served.unwrap_or(!wait.is_long()) {
            *last_unserved = Some(now);
        }

        outage.calls += u64::from(self.served.is_some());
        outage.failed += u64::from(self.served == Some(false));
        stall.pending -= 1;
        stall.failing = self.served.map_or(stall.failing, |served| !served);
        if stall.pending == 0 && !stall.failing {
            stalls.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stall_of_a_client_that_gave_up_ends_with_its_last_call() {
        let (stalls, key, [start, failed, end]) =
            (Stalls::default(), ("c".to_owned(), Access::Read), [10, 15, 99].map(SimTime::from_secs));
        lock(&stalls.0).stalls.insert(key.clone(), Stall { since: start, pending: 1, failing: false });
        drop(Call { stalls: &stalls, key, now: &|| failed, served: Some(false) });
        let fault = FaultEffect {
            fault: "kill".into(),
            kind: "kill".into(),
            at: start,
            counted: String::new(),
            effects: 1,
            skipped: None,
        };
        assert_eq!(stalls.by_fault(&[fault], end).unwrap().rows[0][2], "5.0 s");
    }

    /// Calls of one kind, one a second from `from` until `before`, that are served at once.
    fn served(access: Access, from: u64, before: u64) -> Vec<(Access, u64, u64)> {
        Vec::from_iter((from..before).map(|second| (access, second, second)))
    }

    #[test]
    fn a_stall_is_unknown_unless_somebody_called_during_the_failure() {
        let stalled_write = vec![(Access::Write, 10, 50)];
        let reads = |from, before| served(Access::Read, from, before);

        // The fault comes at 10 s.
        for (what, calls, want) in [
            ("a reader goes on", [reads(0, 60), stalled_write.clone()], ["0.0 s", "40.0 s"]),
            ("the load ends early", [reads(0, 20), stalled_write.clone()], ["0.0 s", "40.0 s"]),
            ("a read meets only the end", [vec![(Access::Read, 49, 51)], stalled_write.clone()], ["-", "40.0 s"]),
            ("a late read stalls long", [vec![(Access::Read, 30, 50)], stalled_write.clone()], ["20.0 s", "40.0 s"]),
            ("nobody writes", [reads(0, 60), Vec::new()], ["0.0 s", "-"]),
            ("the client waits for a write", [[reads(0, 11), reads(50, 60)].concat(), stalled_write], ["-", "40.0 s"]),
            ("the client is down", [reads(0, 10), reads(40, 60)], ["-", "-"]),
        ] {
            let stalls = Stalls::default();
            for (access, from, until) in calls.concat() {
                let key = ("c".to_owned(), access);
                let stall = Stall { since: SimTime::from_secs(from), pending: 1, failing: false };
                lock(&stalls.0).stalls.insert(key.clone(), stall);
                drop(Call { stalls: &stalls, key, now: &|| SimTime::from_secs(until), served: Some(true) });
            }

            let [at, end] = [10, 60].map(SimTime::from_secs);
            let faults = [FaultEffect {
                fault: "kill".into(),
                kind: "kill".into(),
                at,
                counted: String::new(),
                effects: 1,
                skipped: None,
            }];
            let outcome = Outcome { counters: stalls.counters(&faults, end), ..crate::outcome::tests::sample() };

            assert_eq!(stalls.by_fault(&faults, end).unwrap().rows[0][2..], want, "{what}");
            for (access, cell) in Access::ALL.into_iter().zip(want) {
                assert_eq!(Outage::of(&outcome, access).is_none(), cell == "-", "{what}: {access:?}");
            }
        }
    }

    #[test]
    fn percentiles_are_by_nearest_rank() {
        for (runs, want) in [(1, (1, 1, 1)), (2, (1, 2, 2)), (20, (10, 19, 20)), (21, (11, 20, 21))] {
            let outages = (1..=runs).rev().map(|longest_stall_ms| Outage { longest_stall_ms, ..Outage::default() });
            let spread = Spread::of(outages).unwrap();
            assert_eq!((spread.median_ms, spread.p95_ms, spread.max_ms), want);
        }
        assert_eq!(Spread::of([]), None);
    }
}
