//! What the faults of a run meant to its users: who took over each role, and how long the clients stalled.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use stormglass_kernel::reports::{Stall, Traffic};
use stormglass_lab::__private::PastFault;
use stormglass_lab::__private::driver::counted;
use stormglass_lab::base::SimTime;

use crate::stage::Takeover;

/// The text of a report has at most so many failovers, and so many faults with their stalls. JSON has all.
const LINES: usize = 8;
/// A stall that no fault explains is listed from so many seconds on.
const NOTABLE_SECONDS: f64 = 5.0;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outages {
    pub failovers: Vec<Failover>,
    pub stalls: Vec<FaultStalls>,
    pub reads: Traffic,
    pub writes: Traffic,
}

/// Times are in seconds.
#[derive(Debug, Serialize, Deserialize)]
pub struct Failover {
    role: String,
    from: Option<String>,
    to: String,
    at: f64,
    /// The fault that most likely caused it, and the time since its start.
    fault: Option<String>,
    after: Option<f64>,
}

/// The stalls that met a fault or its recovery.
#[derive(Debug, Serialize, Deserialize)]
pub struct FaultStalls {
    /// None for the time before the first fault.
    fault: Option<String>,
    pub kind: Option<String>,
    at: f64,
    /// By host: its longest stall.
    pub clients: BTreeMap<String, Longest>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Longest {
    pub seconds: f64,
    /// Whether a success has ended it.
    has_ended: bool,
}

fn seconds(time: SimTime) -> f64 {
    time.elapsed().as_millis() as f64 / 1000.0
}

/// Faults of one kind that began together, such as the cuts of one partition, are one fault.
fn merged(faults: &[PastFault]) -> Vec<PastFault> {
    let mut all = Vec::new();
    for group in faults.chunk_by(|one, next| one.from == next.from && one.kind == next.kind) {
        let targets = Vec::from_iter(group.iter().map(|fault| fault.text.split_once(' ').map_or("", |(_, rest)| rest)));
        let text = format!("{} {}", group[0].kind, targets.join(", ")).trim_end().into();
        let until = group.iter().map(|fault| fault.until).max().unwrap_or(SimTime::NEVER);
        all.push(PastFault { text, until, ..group[0].clone() });
    }
    all
}

fn longest_between(stalls: &[Stall], from: SimTime, until: SimTime) -> BTreeMap<String, Longest> {
    let mut clients: BTreeMap<String, Longest> = BTreeMap::new();
    for stall in stalls.iter().filter(|stall| stall.until > from && stall.from < until) {
        let own =
            Longest { seconds: seconds(SimTime::ZERO + stall.until.since(stall.from)), has_ended: stall.has_ended };
        if clients.get(&stall.host).is_none_or(|known| known.seconds < own.seconds) {
            clients.insert(stall.host.clone(), own);
        }
    }
    clients
}

impl Outages {
    /// `load` is the time in which the clients have run.
    pub fn of(faults: &[PastFault], stalls: &[Stall], takeovers: &[Takeover], load: [SimTime; 2]) -> Self {
        let is_of_load =
            |fault: &&PastFault| (load[0]..load[1]).contains(&fault.from) && fault.kind != "snapshot_volumes";
        let faults = merged(&Vec::from_iter(faults.iter().filter(is_of_load).cloned()));

        let mut outages = Self::default();
        let mut clients = longest_between(stalls, load[0], faults.first().map_or(SimTime::NEVER, |first| first.from));
        let first_fault = faults.first().map_or(SimTime::NEVER, |first| first.from);
        clients.retain(|host, longest| {
            let is_before = |stall: &Stall| stall.host == *host && stall.from < first_fault;
            let before = stalls
                .iter()
                .filter(|stall| is_before(stall))
                .map(|stall| stall.until.min(first_fault).since(stall.from))
                .max();
            longest.seconds >= NOTABLE_SECONDS && before.unwrap_or_default().as_secs_f64() >= NOTABLE_SECONDS
        });
        if !clients.is_empty() {
            outages.stalls.push(FaultStalls { fault: None, kind: None, at: seconds(load[0]), clients });
        }

        for fault in &faults {
            // Its recovery lasts until another fault comes.
            let next = faults.iter().map(|other| other.from).find(|from| *from > fault.until).unwrap_or(SimTime::NEVER);
            let clients = longest_between(stalls, fault.from, next);

            if !clients.is_empty() {
                let kind = Some(fault.kind.into());
                outages.stalls.push(FaultStalls {
                    fault: Some(fault.text.clone()),
                    kind,
                    at: seconds(fault.from),
                    clients,
                });
            }
        }

        for (index, takeover) in takeovers.iter().enumerate().filter(|(_, takeover)| takeover.at > load[0]) {
            let from = takeovers[..index]
                .iter()
                .rfind(|earlier| earlier.role == takeover.role)
                .map(|earlier| earlier.host.clone());

            let earlier = || faults.iter().rev().filter(|fault| fault.from <= takeover.at);
            let hits_holder =
                |fault: &&PastFault| fault.text.split([' ', ',']).any(|word| Some(word) == from.as_deref());
            let cause = earlier().find(hits_holder).or_else(|| earlier().next());

            outages.failovers.push(Failover {
                role: takeover.role.clone(),
                to: takeover.host.clone(),
                at: seconds(takeover.at),
                fault: cause.map(|fault| fault.text.clone()),
                after: cause.map(|fault| seconds(SimTime::ZERO + takeover.at.since(fault.from))),
                from,
            });
        }
        outages
    }

    /// How often a role has moved to another host. A lone server that restarts only takes its own role back.
    pub fn moves(&self) -> u64 {
        self.failovers.iter().filter(|failover| failover.from.as_ref() != Some(&failover.to)).count() as u64
    }

    /// By the kind of fault: the longest stall, in milliseconds.
    pub fn longest_by_kind(&self) -> BTreeMap<String, u64> {
        let mut longest: BTreeMap<String, u64> = BTreeMap::new();
        for stalls in &self.stalls {
            let known = longest.entry(stalls.kind.clone().unwrap_or_else(|| "no fault".into())).or_default();
            *known = stalls.longest().map_or(0, |(_, seconds)| (seconds * 1000.0) as u64).max(*known);
        }
        longest
    }

    pub fn lines(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.failovers.iter().take(LINES).map(Failover::to_string));
        if self.failovers.len() > LINES {
            let more = self.failovers.len() - LINES;
            let more = counted(more, "later failover or recovery is", "later failovers or recoveries are");
            lines.push(format!("{more} not shown"));
        }

        let mut shown = Vec::from_iter(&self.stalls);
        shown.sort_by_key(|stalls| Reverse(stalls.longest().map(|(_, seconds)| seconds.to_bits())));
        shown.truncate(LINES);
        shown.sort_by_key(|stalls| stalls.at.to_bits());

        lines.extend(shown.into_iter().map(FaultStalls::to_string));
        if self.stalls.len() > LINES {
            let more = counted(self.stalls.len() - LINES, "shorter stall is", "shorter stalls are");
            lines.push(format!("{more} not shown"));
        }
        lines
    }
}

impl FaultStalls {
    pub fn longest(&self) -> Option<(&String, f64)> {
        self.clients
            .iter()
            .map(|(host, longest)| (host, longest.seconds))
            .max_by(|one, other| one.1.total_cmp(&other.1))
    }
}

impl fmt::Display for FaultStalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.fault {
            Some(fault) => write!(f, "stall at `{fault}` ({:.1} s): ", self.at)?,
            None => f.write_str("stall without a fault: ")?,
        }

        let mut parts = Vec::new();
        for (host, Longest { seconds, has_ended }) in &self.clients {
            let length = format!("{seconds:.1} s");
            parts.push(if *has_ended {
                format!("{length} on {host}")
            } else if length == "0.0 s" {
                format!("{host} was still waiting when the run ended")
            } else {
                format!("{host} was still waiting when the run ended ({length})")
            });
        }
        f.write_str(&parts.join(", "))
    }
}

impl fmt::Display for Failover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { role, to, at, .. } = self;
        match &self.from {
            Some(from) if from == to => write!(f, "recovery: {to} served again as `{role}`")?,
            Some(from) => write!(f, "failover: `{role}` went from {from} to {to}")?,
            None => write!(f, "failover: `{role}` went to {to}")?,
        }
        write!(f, " at {at:.1} s")?;

        match self.fault.as_ref().zip(self.after) {
            Some((fault, after)) => write!(f, ", {after:.1} s after `{fault}`"),
            None => Ok(()),
        }
    }
}
