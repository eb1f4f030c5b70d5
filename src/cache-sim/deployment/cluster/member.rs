//! One host of the cluster and the life of the program on it.

use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};

use stormglass_cache::observe::Observer;

use crate::base::{HostId, ProcessId};
use crate::deployment::kubernetes::Home;
use crate::outcome::progress::ProcessState;
use crate::scenario::PlannedHost;
use crate::world::disk::DiskId;

/// How a member's program is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Life {
    /// It runs.
    Up,
    /// It runs, but its tasks stand still.
    Frozen,
    /// It does not run; its host has power.
    Stopped,
    /// Its host has no power.
    Dark,
}

/// A host with a role.
pub struct Member {
    /// Name, role, place within the role.
    pub plan: PlannedHost,
    /// Its host in the world.
    pub host: HostId,
    /// Its address.
    pub ip: Ipv4Addr,
    /// Its disk, if its role keeps anything.
    pub disk: Option<DiskId>,
    /// How it is.
    pub life: Life,
    /// Whether its disk is memory.
    pub memory: bool,
    /// Its program, if it ever ran.
    pub process: Option<ProcessId>,
    /// Programs of others on its host: the clients that use a mount. They end with its program.
    pub guests: Vec<ProcessId>,
    /// Whether its program was asked to end: then nobody starts it again by itself.
    pub ending: bool,
    /// Whether its program has ended by itself, without a reason, since it was started last by somebody else.
    pub quit: bool,
    /// How often it was given another address.
    pub moves: u32,
    /// How often its program was started.
    pub incarnation: u32,
    /// How often its disk was replaced.
    pub storage: u32,
    /// What a master tells of itself; a new one each start.
    pub observer: Arc<Observer>,
    /// Directories of a worker's store, as its host sees them.
    pub store: Vec<String>,
    /// What a container says they are, once it knows; a new one each start.
    pub(super) told_store: Arc<OnceLock<Vec<String>>>,
    /// The container that its program is, on Kubernetes.
    pub container: Option<String>,
    /// Volumes of the cloud that the container mounts, by handle.
    pub volumes: Vec<String>,
    /// The pod object that the container is of: another one has another `emptyDir`.
    pub pod: Option<String>,
    /// What a master's journal is on, once its container knows; a new one each start.
    pub journal: Arc<OnceLock<Home>>,
    /// What it was on when that was looked at last, and where.
    pub(super) home: Option<(HostId, Home)>,
    /// The mark of the journal that it shares with the other masters, as it was at its last start.
    pub shared: Option<String>,
}

impl Member {
    /// A member that does not run, on a host without a disk of its own.
    pub fn new(plan: PlannedHost, host: HostId, ip: Ipv4Addr) -> Self {
        Self {
            plan,
            host,
            ip,
            disk: None,
            memory: false,
            life: Life::Stopped,
            process: None,
            guests: Vec::new(),
            ending: false,
            quit: false,
            moves: 0,
            incarnation: 0,
            storage: 0,
            observer: Arc::new(Observer::default()),
            store: Vec::new(),
            told_store: Arc::default(),
            container: None,
            volumes: Vec::new(),
            pod: None,
            journal: Arc::default(),
            home: None,
            shared: None,
        }
    }

    /// Takes over where the program says that its files are: it does not know when it starts.
    pub(super) fn settle(&mut self) {
        if let Some(told) = self.told_store.get().filter(|told| **told != self.store) {
            self.store.clone_from(told);
        }
        self.settle_journal();
    }

    /// Looks what a master's journal is on: another place is another journal. A volume is the same one wherever it is.
    fn settle_journal(&mut self) {
        let Some(now) = self.journal.get() else { return };
        let same =
            |(host, home): &(HostId, Home)| home == now && (*host == self.host || matches!(home, Home::Volume(_)));
        if self.home.as_ref().is_some_and(same) {
            return;
        }
        let before = self.home.replace((self.host, now.clone()));
        self.storage += u32::from(before.is_some());
    }

    /// It starts with a journal that all masters share: another mark is another journal.
    pub(super) fn shares(&mut self, mark: Option<String>) {
        let before = std::mem::replace(&mut self.shared, mark);
        self.storage += u32::from(before.is_some() && before != self.shared);
    }

    /// The power is gone, and a journal in memory with it.
    pub(super) fn darken(&mut self) {
        self.guests.clear();
        self.life = Life::Dark;
        self.storage += u32::from(self.memory);
        if matches!(self.home, Some((_, Home::Memory(_)))) {
            self.home = None;
            self.storage += 1;
        }
    }

    /// As progress shows it.
    pub fn process_state(&self, cut_off: bool) -> ProcessState {
        match self.life {
            Life::Up if cut_off => ProcessState::CutOff,
            Life::Up => ProcessState::Up,
            Life::Frozen => ProcessState::Frozen,
            Life::Stopped | Life::Dark => ProcessState::Down,
        }
    }

    /// Whether nobody keeps it from doing its part: it runs, or has ended by itself.
    pub fn is_free(&self) -> bool {
        self.life == Life::Up || self.quit && self.life == Life::Stopped
    }

    /// Whether its program runs, frozen or not.
    pub fn running(&self) -> bool {
        matches!(self.life, Life::Up | Life::Frozen)
    }
}
