//! Follows the stalls of a workload's clients to their ends, and holds the system to the workload's `within`.
//!
//! That time counts from the end of the last fault. It begins again while a command of a step runs, and while a
//! container waits for its start, since the system has no say in either.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::Sim;
use stormglass_lab::base::SimTime;
use stormglass_lab::sim::Reporter;
use stormglass_lab::world::engine::World;

use super::{EndOfLoad, host_name};
use crate::stage::Stage;

/// The time between two looks at the commands and the containers.
pub const POLL_PERIOD: Duration = Duration::from_secs(1);
/// A client follows a stall for this long beyond `within`, so that the data of a late system is judged too.
const OVERTIME: Duration = Duration::from_secs(60);

/// Reads and writes stall apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    Reads,
    Writes,
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reads => "reads",
            Self::Writes => "writes",
        })
    }
}

/// A period in which no read, or no write, of one client has succeeded.
#[derive(Clone)]
pub struct Stall {
    host: String,
    pub traffic: Traffic,
    from: SimTime,
    /// When its latest operation has ended.
    until: SimTime,
    /// Whether a success has ended it.
    has_ended: bool,
    pub last_error: String,
}

pub struct Recovery {
    stage: Rc<Stage>,
    world: Rc<dyn World>,
    reporter: Reporter,
    within: Duration,
    end_of_load: EndOfLoad,
    /// The times at which a command ran or a container waited for its start, in their order.
    hindered_at: RefCell<Vec<SimTime>>,
    /// The stalls that have lasted longer than `within`, with or without a fault.
    long_stalls: RefCell<Vec<Stall>>,
}

impl Recovery {
    /// Call it when the load begins.
    pub fn follow(stage: &Rc<Stage>, sim: &Sim, within: Duration, end_of_load: EndOfLoad) -> Rc<Self> {
        let recovery = Rc::new(Self {
            stage: stage.clone(),
            world: sim.lab().world.clone(),
            reporter: sim.reporter(),
            within,
            end_of_load,
            hindered_at: RefCell::default(),
            long_stalls: RefCell::default(),
        });

        recovery.clone().poll(sim);
        recovery
    }

    fn poll(self: Rc<Self>, sim: &Sim) {
        let now = self.world.world_now();

        // A container that keeps exiting must not put the verdict off for ever.
        let may_wait_for_containers = now < self.end_of_faults(now) + self.stage.ready_within();
        if self.stage.has_running_command(sim) || may_wait_for_containers && self.is_waiting_for_container(sim) {
            self.hindered_at.borrow_mut().push(now);
        }
        sim.after(POLL_PERIOD, move |sim| self.poll(sim));
    }

    /// A container that runs and is not ready takes its own time, so it does not count.
    fn is_waiting_for_container(&self, sim: &Sim) -> bool {
        let mut unready = Vec::from_iter(self.stage.unready(sim.now()).into_iter().map(|(name, _)| name));
        unready.retain(|name| !self.stage.may_stay_down(name));
        if unready.is_empty() {
            return false;
        }

        // Only a set or the control plane is unready, so a pod has yet to be created.
        if !unready.iter().any(|name| self.stage.is_container(name)) {
            return true;
        }

        self.stage.containers().iter().any(|container| {
            let host = container.split('/').next().unwrap_or(container);
            unready.iter().any(|name| name == host) && self.stage.incarnation(sim, container).is_none()
        })
    }

    fn end_of_load(&self) -> SimTime {
        SimTime::ZERO + self.end_of_load.get()
    }

    /// The end of the last fault that began before `time`. It is never, while such a fault is in force.
    fn end_of_faults(&self, time: SimTime) -> SimTime {
        let faults = self.reporter.past_faults();
        faults.iter().filter(|fault| fault.from < time).map(|fault| fault.until).max().unwrap_or_default()
    }

    /// The time since which nothing has hindered the system, as seen at `time`.
    pub fn calm_since(&self, time: SimTime) -> SimTime {
        let hindered_at = self.hindered_at.borrow().iter().copied().rfind(|at| *at <= time);
        self.end_of_faults(time).max(hindered_at.unwrap_or_default())
    }

    /// The time from which `within` counts for a stall.
    fn start_of_clock(&self, stall: &Stall) -> SimTime {
        self.calm_since(stall.until.max(self.end_of_load())).max(stall.from)
    }

    fn is_late(&self, stall: &Stall) -> bool {
        stall.until > self.start_of_clock(stall) + self.within
    }

    fn is_worth_following(&self, stall: &Stall) -> bool {
        let max_stall = self.stage.scenario.max_stall.map_or(Duration::ZERO, |time| time.0);
        stall.until <= stall.from + max_stall || stall.until <= self.start_of_clock(stall) + self.within + OVERTIME
    }

    /// The time by which the system must be as it is without faults.
    pub fn deadline(&self) -> SimTime {
        let mut start = self.calm_since(self.world.world_now()).max(self.end_of_load());

        // A system that came back late has failed already. It gets new time, so that its data is judged too.
        for stall in self.long_stalls.borrow().iter().filter(|stall| stall.has_ended && self.is_late(stall)) {
            start = start.max(stall.until);
        }
        start + self.within
    }

    /// A stall that has outlasted `within`, with a line for its report. A stall of writes comes first.
    pub fn late_stall(&self) -> Option<(Stall, String)> {
        let stalls = self.long_stalls.borrow();
        let stall = stalls.iter().filter(|stall| self.is_late(stall)).max_by_key(|stall| stall.traffic)?;

        let Stall { host, traffic, from, until, has_ended, .. } = stall;
        let end = if *has_ended { format!("until {until:.3}") } else { "on".into() };
        let line = format!(
            "the {traffic} of `{host}` stalled from {from:.3} {end}, for {:.1} s without a fault; `within` is {:?}",
            until.since(self.start_of_clock(stall)).as_secs_f64(),
            self.within
        );
        Some((stall.clone(), line))
    }
}

/// The open stalls of one client.
pub struct Stalls {
    recovery: Rc<Recovery>,
    open: BTreeMap<Traffic, Stall>,
    /// Whether an operation has begun after the load.
    has_tried_after_load: bool,
}

impl Stalls {
    pub const fn new(recovery: Rc<Recovery>) -> Self {
        Self { recovery, open: BTreeMap::new(), has_tried_after_load: false }
    }

    pub fn is_stalled(&self) -> bool {
        !self.open.is_empty()
    }

    pub fn is_load_over(&self) -> bool {
        self.recovery.world.world_now() >= self.recovery.end_of_load()
    }

    /// Takes the result of an operation that has just ended.
    pub fn note(&mut self, traffic: Traffic, began: SimTime, result: &Result<(), impl fmt::Display>) {
        self.has_tried_after_load |= began > self.recovery.end_of_load();

        let world = &*self.recovery.world;
        let mut stall = self.open.remove(&traffic).unwrap_or_else(|| Stall {
            host: host_name(world),
            traffic,
            from: began,
            until: began,
            has_ended: false,
            last_error: "a call hangs".into(),
        });
        stall.until = world.world_now();

        if let Err(error) = result {
            stall.last_error = error.to_string();
            self.open.insert(traffic, stall);
        } else if stall.until.since(stall.from) > self.recovery.within {
            self.recovery.long_stalls.borrow_mut().push(Stall { has_ended: true, ..stall });
        }
    }

    /// Whether the client makes another operation. It makes at least one after the load, since the end of a fault can
    /// begin a stall. It then follows its open stalls, since a stall has a length only once it has ended.
    pub fn goes_on(&mut self) -> bool {
        let recovery = &self.recovery;
        if !self.has_tried_after_load || self.open.values().any(|stall| recovery.is_worth_following(stall)) {
            return true;
        }

        recovery.long_stalls.borrow_mut().extend(std::mem::take(&mut self.open).into_values());
        false
    }
}
