//! What a system promises with its settings: which events may take an acknowledged write, and in which order reads see writes.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use crate::scenario::{Promised, Store};

/// What may take a write. Of the first three, each takes all that the one before it takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trigger {
    /// The server has stopped in order.
    Stop,
    /// The server has lost its memory. A stop that saves nothing counts too.
    Crash,
    /// What was not synced is gone. A sync that fails counts too.
    PowerLoss,
    Failover,
    /// A failover, for a write that its primary has acknowledged without waiting for a replica.
    FailoverAfterFallback,
    /// A failover to a replica that has restarted since the write.
    FailoverAfterRestart,
    /// A failover to a replica that has lost its unsynced data since the write.
    FailoverAfterPowerLoss,
    Eviction,
}

/// A loss that a setting allows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Allowance {
    pub trigger: Trigger,
    pub setting: String,
    /// A write is safe after this time without a fault. None if the setting gives no such time.
    pub window: Option<Duration>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Order {
    #[default]
    None,
    /// A read sees every earlier write, as long as the primary stays the same.
    OfPrimary,
    /// A read sees every earlier write, but two reads may disagree about a write that has not ended.
    ReadAfterWrite,
    Linearizable,
}

impl Order {
    pub const fn of_primary(members: usize) -> Self {
        if members > 1 { Self::OfPrimary } else { Self::Linearizable }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Promise {
    pub order: Order,
    /// Whether a scan has the values in the order of their writes.
    pub is_log: bool,
    /// The admin command after which no crash takes an earlier write.
    pub saving_command: Option<&'static str>,
    /// The signals on which the server stops without saving its data.
    pub unsaving_signals: Vec<i32>,
    pub allowances: BTreeSet<Allowance>,
    /// The settings that make writes durable.
    grounds: BTreeSet<String>,
}

impl Promise {
    pub fn new(order: Order) -> Self {
        Self { order, ..Self::default() }
    }

    pub fn allow(&mut self, setting: &str, trigger: Trigger, window: Option<Duration>) {
        self.allowances.insert(Allowance { setting: setting.into(), trigger, window });
    }

    /// Whether a write may be lost although no machine loses its power.
    pub fn may_lose_with_power(&self) -> bool {
        let needs_power_loss = |trigger| matches!(trigger, Trigger::PowerLoss | Trigger::FailoverAfterPowerLoss);
        self.allowances.iter().any(|allowance| !needs_power_loss(allowance.trigger))
    }

    pub fn rest_on(&mut self, setting: &str) {
        self.grounds.insert(setting.into());
    }

    /// This promise, with what the scenario says in place of its own parts.
    pub fn overridden(mut self, settings: &Store) -> Self {
        if let Some(is_linearizable) = settings.linearizable {
            self.order = if is_linearizable { Order::Linearizable } else { Order::None };
        }
        let Some(promised) = settings.promise else { return self };

        self.allowances.clear();
        self.grounds.clear();
        self.saving_command = None;
        match promised {
            Promised::Durable => self.rest_on("`promise: durable`"),
            Promised::Asynchronous => self.allow("`promise: asynchronous`", Trigger::Failover, None),
            Promised::Unsynced => self.allow("`promise: unsynced`", Trigger::PowerLoss, None),
            Promised::Volatile => {
                self.allow("`promise: volatile`", Trigger::Stop, None);
                self.allow("`promise: volatile`", Trigger::Failover, None);
            }
        }
        self
    }
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let event = match self.trigger {
            Trigger::Stop => "a restart",
            Trigger::Crash => "a crash or a stop that saves nothing",
            Trigger::PowerLoss => "a power loss or a disk error",
            Trigger::Failover => "a failover",
            Trigger::FailoverAfterFallback => "a failover",
            Trigger::FailoverAfterRestart => "a failover to a replica that has restarted",
            Trigger::FailoverAfterPowerLoss => "a failover to a replica that has had a power loss or a disk error",
            Trigger::Eviction => "an eviction",
        };

        write!(f, "with {}, {event} may take ", self.setting)?;
        match self.window {
            Some(window) => write!(f, "the writes of the last {window:?}"),
            None if self.trigger == Trigger::Failover => f.write_str("the writes that a replica lacks"),
            None if self.trigger == Trigger::FailoverAfterFallback => {
                f.write_str("the writes for which the primary has stopped waiting")
            }
            None if matches!(self.trigger, Trigger::FailoverAfterRestart | Trigger::FailoverAfterPowerLoss) => {
                f.write_str("the writes that it had not applied")
            }
            None => f.write_str("any write"),
        }
    }
}

impl fmt::Display for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if !self.grounds.is_empty() && self.allowances.iter().all(|allowance| allowance.trigger > Trigger::PowerLoss) {
            parts.push(format!("writes are durable, by {}", Vec::from_iter(self.grounds.clone()).join(" and ")));
        }
        parts.extend(self.allowances.iter().map(Allowance::to_string));

        parts.push(String::from(match self.order {
            Order::None => "reads may be stale",
            Order::OfPrimary => "reads are up to date until a failover",
            Order::ReadAfterWrite => "reads see each acknowledged write",
            Order::Linearizable => "reads are up to date",
        }));
        f.write_str(&parts.join("; "))
    }
}
