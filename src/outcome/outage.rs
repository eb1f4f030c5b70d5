//! The outage that clients see: how long calls of one kind went unserved.
//!
//! A stall starts when a client begins a call. It ends when one of its calls of the same kind is served, so failed calls
//! prolong it, or at its last call if the client exits. A run's outage is its longest stall.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use serde::Serialize;

use crate::base::{SimTime, lock};
use crate::oracle::FaultEffect;
use crate::oracle::deadlines::SHORT;
use crate::outcome::{Outcome, Table};
use crate::rt::backend::tell;
use crate::stack::fuse::Errno;
use crate::trace::Kind;

/// A kind of call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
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

/// Whether an error is the namespace's answer to a call, not a failure to serve it.
pub(crate) fn is_answer(errno: Errno) -> bool {
    use libc::{EBUSY, EEXIST, EINVAL, EISDIR, ENAMETOOLONG, ENOENT, ENOTDIR, ENOTEMPTY, EOPNOTSUPP, EROFS, EXDEV};
    [ENOENT, EEXIST, ENOTDIR, EISDIR, ENOTEMPTY, EINVAL, EBUSY, EXDEV, EROFS, EOPNOTSUPP, ENAMETOOLONG]
        .contains(&errno.0)
}

/// What the clients of one run saw of one kind of call.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize)]
pub(crate) struct Outage {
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

    /// None if no client made such a call.
    pub fn of(outcome: &Outcome, access: Access) -> Option<Self> {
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
pub(crate) struct Spread {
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

#[derive(Default)]
struct State {
    stalls: BTreeMap<(String, Access), Stall>,
    outages: BTreeMap<Access, Outage>,
    /// The stalls that were longer than [`SHORT`], from when until when.
    long: Vec<(Access, SimTime, SimTime)>,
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

    /// The counters that [`Outage::of`] reads.
    pub fn counters(&self, now: SimTime) -> BTreeMap<String, u64> {
        let state = lock(&self.0);
        let (mut outages, mut counters) = (state.outages.clone(), BTreeMap::new());
        for ((_, access), stall) in &state.stalls {
            let outage = outages.entry(*access).or_default();
            outage.unrecovered += 1;
            if stall.pending > 0 {
                outage.stalled(now.since(stall.since));
            }
        }
        for (access, mut outage) in outages {
            counters.extend(outage.fields().map(|(name, value)| (access.counter(name), *value)));
        }
        counters
    }

    /// For each fault, the longest stalls that ended after it and began before the next. A stall of up to [`SHORT`] counts as 0.
    pub fn by_fault(&self, faults: &[FaultEffect], ended: SimTime) -> Option<Table> {
        let state = lock(&self.0);
        // A stall whose calls have all ended is among the long ones already.
        let waiting = || state.stalls.iter().filter(|(_, stall)| stall.pending > 0);
        let open = || waiting().map(|((_, access), stall)| (*access, stall.since, ended));
        let row = |(number, fault): (usize, &FaultEffect)| {
            let next = faults.get(number + 1).map_or(ended, |next| next.at);
            let longest = |access| {
                let all = state.long.iter().copied().chain(open());
                let own = all.filter(|(kind, from, until)| *kind == access && *until >= fault.at && *from < next);
                let longest = own.map(|(_, from, until)| until.since(from)).max().unwrap_or_default();
                format!("{:.1} s", longest.as_secs_f64())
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
        let State { stalls, outages, long } = &mut *lock(&self.stalls.0);
        let (Some(stall), outage, now) =
            (stalls.get_mut(&self.key), outages.entry(self.key.1).or_default(), (self.now)())
        else {
            return;
        };
        outage.stalled(now.since(stall.since));
        long.extend((now.since(stall.since) > SHORT).then_some((self.key.1, stall.since, now)));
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
        let fault = FaultEffect { fault: "kill".into(), at: start, counted: String::new(), effects: 1, skipped: None };
        assert_eq!(stalls.by_fault(&[fault], end).unwrap().rows[0][2], "5.0 s");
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
