//! Whom the faults of a storm can hit, and what their kinds have in common when they are drawn.

use std::time::Duration;

use super::Fault;
use crate::base::{Seed, Stream};
use crate::harness::storm::rng;
use crate::scenario::world::StoreKind;
use crate::scenario::{Direction, Latency, Role, Scenario, Span, SpanRange, Target, Targets, UnderStore};

impl Fault {
    /// Whether the scenario has anything that the kind of fault `name` can hit.
    pub(crate) fn has_target(scenario: &Scenario, name: &str) -> bool {
        let scene = Scene::new(scenario);
        // One draw may pick a role that nobody has.
        (0..32).any(|draw| Self::draw(name, &scene, &mut rng(Seed(draw), name, 0), Span::secs(1)).is_some())
    }
}

/// Whom faults can hit, by name.
pub struct Scene {
    masters: Vec<Target>,
    workers: Vec<Target>,
    fuses: Vec<Target>,
    /// How many of them have clients.
    used: usize,
    stores: Vec<(Target, StoreKind)>,
    /// The disk of an under-store that is a directory, and whether the scenario puts files there.
    directory: Option<(Target, bool)>,
    zookeeper: Vec<Target>,
    nodes: Vec<Target>,
    control: Vec<Target>,
    /// Whether the cloud has disks for them.
    volumes: bool,
}

impl Scene {
    /// The hosts of a scenario.
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let hosts = scenario.hosts();
        let kind = |host: &str| {
            scenario
                .spec
                .under_stores
                .iter()
                .find(|store| store.host() == host && !store.is_directory())
                .map(UnderStore::kind)
        };
        let directory = scenario.spec.under_stores.iter().find(|store| store.is_directory());
        let stores = hosts.iter().filter(|host| host.role == Role::UnderStore);
        let stores = stores.filter_map(|host| Some((Target::Host(host.name.clone()), kind(&host.name)?)));
        // For real Alluxio only a bucket has a server that faults can hit.
        let stores = stores.filter(|(_, kind)| scenario.upstream.is_none() || *kind == StoreKind::Bucket).collect();
        let of = |role: Role| {
            hosts.iter().filter(|host| host.role == role).map(|host| Target::Host(host.name.clone())).collect()
        };
        Self {
            masters: of(Role::Master),
            workers: of(Role::Worker),
            fuses: of(Role::Fuse),
            used: scenario.spec.workload.all().count().max(1),
            stores,
            directory: directory.map(|store| (Target::Host(store.host().into()), !store.files.is_empty())),
            zookeeper: of(Role::ZooKeeper),
            nodes: of(Role::Node),
            control: of(Role::Control),
            volumes: scenario.spec.kubernetes.as_ref().is_some_and(|spec| !spec.storage_classes.is_empty()),
        }
    }

    /// A minority of the masters and of ZooKeeper's servers; none unless the cluster can spare a master.
    pub(crate) fn minority(&self, dice: &mut Stream) -> Option<(Targets, Targets)> {
        let spare = if self.shares_journal() {
            self.masters.len().checked_sub(1)?
        } else {
            self.masters.len().checked_sub(1)? / 2
        };
        let mut part = |of: &[Target], count| {
            let mut all = of.to_vec();
            dice.shuffle(&mut all);
            all.truncate(count);
            all.sort();
            Targets(all)
        };
        (spare > 0)
            .then(|| (part(&self.masters, spare), part(&self.zookeeper, self.zookeeper.len().saturating_sub(1) / 2)))
    }

    pub(crate) fn shuffled_masters(&self, rng: &mut Stream) -> Vec<Target> {
        let mut all = self.masters.clone();
        rng.shuffle(&mut all);
        all
    }

    pub(crate) fn has_standbys(&self) -> bool {
        self.masters.len() > 1
    }

    /// Whether there are nodes.
    pub fn on_kubernetes(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Whether the masters share a journal.
    pub fn shares_journal(&self) -> bool {
        !self.zookeeper.is_empty()
    }

    /// Who keeps a journal that is shared, and who says whose it is.
    pub fn shared_journal(&self) -> Option<(Targets, Targets)> {
        let hdfs = self.stores.iter().filter(|(_, kind)| *kind == StoreKind::Hdfs);
        let hdfs = Targets(hdfs.map(|(store, _)| store.clone()).collect());
        (self.shares_journal() && !hdfs.0.is_empty()).then(|| (hdfs, Targets(self.zookeeper.clone())))
    }

    /// The role of those hosts, if they are no under-stores.
    pub fn role(&self, targets: &Targets) -> Option<Role> {
        let first = targets.0.first()?;
        let roles = [
            (Role::Master, &self.masters),
            (Role::Worker, &self.workers),
            (Role::Fuse, &self.fuses),
            (Role::Node, &self.nodes),
            (Role::Control, &self.control),
            (Role::ZooKeeper, &self.zookeeper),
        ];
        let named = roles.into_iter().find(|(_, hosts)| hosts.contains(first));
        named.map(|(role, _)| role).or_else(|| (*first == Target::Leader).then_some(Role::Master))
    }

    /// Masters mostly, for all depends on them: the leader, one by name, some, or all at once.
    fn masters(&self, dice: &mut Stream) -> Option<Targets> {
        match dice.below(8) {
            0..3 => Some(Target::Leader.into()),
            3 => some(&self.masters, dice),
            4 => Some(Targets(self.masters.clone())),
            _ => one(&self.masters, dice),
        }
    }

    /// One client, or all: on Kubernetes a mount runs only where somebody uses it.
    fn clients(&self, dice: &mut Stream) -> Option<Targets> {
        if dice.ratio(1, 2) {
            Some(Targets(self.fuses.clone()))
        } else {
            one(&self.fuses[..self.used.min(self.fuses.len())], dice)
        }
    }

    /// Whatever runs.
    pub fn program(&self, dice: &mut Stream) -> Option<Targets> {
        if self.shares_journal() && dice.ratio(1, 5) {
            return some(&self.zookeeper, dice);
        }
        match (dice.below(10), self.on_kubernetes()) {
            (0..5, _) => self.masters(dice),
            (5..7, _) => one(&self.workers, dice),
            (7, _) => self.clients(dice),
            (8, true) => one(&self.nodes, dice),
            (9, true) => one(&self.control, dice),
            _ => some(&self.workers, dice),
        }
    }

    /// Whatever has power of its own: on Kubernetes the nodes. Often it is all of a kind at once, for what was not synced then is
    /// nowhere else.
    pub fn machine(&self, dice: &mut Stream) -> Option<Targets> {
        if self.shares_journal() && dice.ratio(1, 5) {
            return some(&self.zookeeper, dice);
        }
        match (dice.below(8), self.on_kubernetes()) {
            (0 | 1, true) => Some(Targets(self.nodes.clone())),
            (2, true) => some(&self.nodes, dice),
            (_, true) => one(&self.nodes, dice),
            (0 | 1, false) => Some(Targets(self.masters.clone())),
            (2, false) => Some(Targets(self.workers.clone())),
            (3, false) => some(&self.workers, dice),
            (4, false) => self.clients(dice),
            (_, false) => self.masters(dice),
        }
    }

    /// Whoever keeps something on a disk.
    pub fn disk(&self, dice: &mut Stream) -> Option<Targets> {
        if let Some((directory, _)) = self.directory.as_ref().filter(|_| dice.ratio(1, 3)) {
            return Some(directory.clone().into());
        }
        if dice.ratio(2, 3) && !self.shares_journal() { self.masters(dice) } else { self.worker(dice) }
    }

    /// What a kubelet keeps running.
    pub fn pod(&self, dice: &mut Stream) -> Option<Targets> {
        self.on_kubernetes().then(|| if dice.ratio(2, 3) { self.masters(dice) } else { one(&self.workers, dice) })?
    }

    /// A worker, mostly on the node of a client: that is where clients write.
    pub fn worker(&self, dice: &mut Stream) -> Option<Targets> {
        let busy = if dice.ratio(1, 8) { self.workers.len() } else { self.used.min(self.workers.len()) };
        one(&self.workers[..busy], dice)
    }

    /// Hosts that look up names and open connections.
    pub(crate) fn caller(&self, dice: &mut Stream) -> Option<Targets> {
        match dice.below(8) {
            0 => self.program(dice),
            1 | 2 => Some(Target::Leader.into()),
            3 | 4 => Some(Targets(self.masters.clone())),
            5 | 6 => some(&self.workers, dice),
            _ => self.clients(dice),
        }
    }

    /// A node of Kubernetes.
    pub fn node(&self, dice: &mut Stream) -> Option<Targets> {
        one(&self.nodes, dice)
    }

    /// Some nodes, where disks of the cloud are attached to nodes.
    pub fn nodes_with_volumes(&self, dice: &mut Stream) -> Option<Targets> {
        some(&self.nodes, dice).filter(|_| self.volumes)
    }

    /// An under-store, and its kind.
    pub fn store(&self, dice: &mut Stream) -> Option<(Targets, StoreKind)> {
        dice.pick(&self.stores).map(|(store, kind)| (store.clone().into(), *kind))
    }

    /// An under-store whose files can be replaced.
    pub(crate) fn seeded_store(&self, dice: &mut Stream) -> Option<Targets> {
        let directory = self.directory.iter().filter(|(_, seeded)| *seeded).map(|(directory, _)| directory);
        one(&self.stores.iter().map(|(store, _)| store).chain(directory).cloned().collect::<Vec<_>>(), dice)
    }

    /// Two sides of a link.
    pub(crate) fn link(&self, dice: &mut Stream) -> Option<(Targets, Targets)> {
        let from = self.program(dice)?;
        let to = self.peers(&from, dice);
        Some((from, to))
    }

    /// The other side of a link, mostly one that `from` exchanges messages with.
    pub(crate) fn peers(&self, from: &Targets, dice: &mut Stream) -> Targets {
        // Workers and clients talk to the leader alone.
        let leads = from.0 == [Target::Leader] || from.0 == self.masters;
        let (masters, zookeeper) = (&self.masters, &self.zookeeper);
        let groups = match self.role(from) {
            _ if dice.ratio(1, 8) => return self.others(dice),
            Some(Role::Master) if leads => vec![masters, zookeeper, &self.workers, &self.fuses],
            Some(Role::Master) if !self.shares_journal() => vec![masters],
            Some(Role::Master) => vec![zookeeper],
            Some(Role::Worker) => vec![masters, &self.fuses],
            Some(Role::Fuse) => vec![masters, &self.workers],
            Some(Role::ZooKeeper) => vec![masters],
            _ => Vec::new(),
        };
        let talking =
            |group: &&Vec<Target>| !group.is_empty() && (*group != masters || self.masters.len() > 1 || !leads);
        let groups: Vec<&Vec<Target>> = groups.into_iter().filter(talking).collect();
        let group = dice.pick(&groups).filter(|_| dice.ratio(2, 3));
        group.map_or_else(|| Target::All.into(), |group| Targets((*group).clone()))
    }

    /// The other side of a link: everybody, or one group.
    pub fn others(&self, dice: &mut Stream) -> Targets {
        let group = |group: &Vec<Target>| Targets(group.clone());
        match dice.below(8) {
            0 if self.shares_journal() => group(&self.zookeeper),
            0 | 1 => group(&self.masters),
            2 => group(&self.workers),
            3 => group(&self.fuses),
            4 if !self.stores.is_empty() => Targets(self.stores.iter().map(|(store, _)| store.clone()).collect()),
            5 => one(&self.masters, dice).unwrap_or_else(|| Target::All.into()),
            _ => Target::All.into(),
        }
    }
}

fn one(of: &[Target], dice: &mut Stream) -> Option<Targets> {
    dice.pick(of).cloned().map(Targets::from)
}

/// Some of them, at least one.
fn some(of: &[Target], dice: &mut Stream) -> Option<Targets> {
    let mut all = of.to_vec();
    dice.shuffle(&mut all);
    all.truncate(dice.range(1..=(of.len() as u64).max(1)) as usize);
    all.sort();
    (!all.is_empty()).then_some(Targets(all))
}

/// After how long what was stopped starts again: mostly; else when the storm is over.
pub fn back(dice: &mut Stream, lasting: Span) -> Option<Span> {
    dice.ratio(7, 8).then_some(lasting)
}

/// Both ways mostly.
pub fn direction(dice: &mut Stream) -> Direction {
    match dice.below(4) {
        0 => Direction::In,
        1 => Direction::Out,
        _ => Direction::Both,
    }
}

/// From a millisecond to seconds.
pub fn slowness(dice: &mut Stream) -> Latency {
    let min = Span::millis(1 << dice.range(0..=9));
    Latency::Uniform(SpanRange { min, max: Span(min.0 * 4) })
}

/// Whole milliseconds read better.
pub fn whole(span: Span) -> Span {
    Span(Duration::from_millis(span.0.as_millis() as u64))
}
