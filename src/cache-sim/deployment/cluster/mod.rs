//! The cluster of a run, built from the manifests: hosts, disks, links, and the lives of their programs.
//!
//! A thin piece that stands where the simulated Kubernetes will: it knows names, addresses and roles as Fluid gives them,
//! and starts and stops programs. What the programs are is told by `programs.rs`.

mod blocks;
mod build;
mod directory;
mod member;
mod objects;
mod pods;
mod profiled;
mod programs;
mod servers;
mod target;

use std::ops::Range;
use std::sync::Arc;

pub(crate) use blocks::by_disk;
pub use blocks::{BlockFile, block_files, cached_bytes, disk_changes, whole_blocks};
use build::address;
pub use build::{build, burst, latency, ratio};
pub use member::{Life, Member};
pub(crate) use objects::{Store, StoredObject};
pub(crate) use profiled::Behaviour;
pub(crate) use programs::JOURNAL_DIR;
pub use programs::quota;
pub(crate) use programs::server_stores;
pub use programs::{
    JOURNAL_PORT, MASTER_PORT, Programs, WORKER_PORT, client_options, master_config, url_path, web_options,
    worker_tuning,
};
pub use servers::{Secrets, StoreServer, servers};

use stormglass_cache::observe::{MasterFacts, Observer};

use crate::base::{HostId, SimTime};
use crate::deployment::kubernetes::{Component, Kubernetes};
use crate::scenario::target::Role;
use crate::world::lab::Lab;

/// Hosts and what runs on them.
pub struct Cluster {
    /// All members: masters, workers, fuse clients, under-stores, in this order.
    pub members: Vec<Member>,
    /// The Kubernetes that starts and ends the members' programs, if the scenario has one.
    pub kubernetes: Option<Kubernetes>,
    /// The sets of masters of which a majority may be needed: all masters, unless the quorum was changed.
    pub(crate) voters: Vec<Vec<usize>>,
    /// Where the members of each role are. Asked for after every slice of time.
    roles: [Range<usize>; Role::ALL.len()],
    /// The members that are nodes in a zone, each with its zone.
    zones: Vec<(usize, String)>,
    programs: Programs,
    /// The under-store that is a directory, if there is one.
    pub(crate) directory: Option<directory::Location>,
    changes: u64,
    /// Whether the pods were looked at before.
    served: bool,
    /// Processes of the world that had ended when exits were noticed last, if the engine counts them.
    ended: Option<u64>,
}

impl Cluster {
    /// A cluster of these members, without Kubernetes.
    pub(crate) fn of_members(members: Vec<Member>, programs: Programs) -> Self {
        assert!(members.is_sorted_by_key(|member| member.plan.role), "roles stand together");
        let first = |role: Role| members.partition_point(|member| member.plan.role < role);
        let past = |role: Role| members.partition_point(|member| member.plan.role <= role);
        let roles = Role::ALL.map(|role| first(role)..past(role));
        let voters = vec![roles[Role::Master as usize].clone().collect()];
        let (zones, directory, kubernetes) = Default::default();
        Self { members, voters, roles, zones, programs, directory, kubernetes, changes: 0, served: false, ended: None }
    }

    /// Notes what became of a member's real process.
    pub(crate) fn set_life(&mut self, index: usize, life: Life) {
        self.members[index].life = life;
        self.changes += 1;
    }

    /// Indexes of the members of a role.
    pub fn of(&self, role: Role) -> Range<usize> {
        self.roles[role as usize].clone()
    }

    /// Counts the changes of any member's life: whoever saw this number before has nothing new to see.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// The programs' configurations.
    pub fn programs(&self) -> &Programs {
        &self.programs
    }

    /// Sets the backup that masters without metadata start from, on hosts.
    pub(crate) fn start_masters_from(&mut self, backup: Option<String>) {
        self.programs.backup = backup;
    }

    /// Starts a member's program, with power if it had none. Nothing if it runs.
    pub fn start(&mut self, lab: &Lab, index: usize) {
        if self.power_on(lab, index) {
            return;
        }
        let member = &mut self.members[index];
        if member.running() {
            return;
        }
        lab.world.power_on(member.host);
        if member.plan.role == Role::Master {
            member.shares(self.programs.journal_mark());
        }
        member.incarnation += 1;
        member.ending = false;
        member.observer = Arc::new(Observer::default());
        let program = self.programs.program(member);
        let name = member.plan.name.clone();
        // The host has power: starting cannot fail.
        member.process = lab.world.start(member.host, &name, program).ok();
        member.life = Life::Up;
        self.changes += 1;
    }

    /// On Kubernetes: the member's node gets its power and its kubelet back, which starts what was there. Gives whether the
    /// member is Kubernetes' to start.
    fn power_on(&mut self, lab: &Lab, index: usize) -> bool {
        let host = self.members[index].host;
        let role = self.members[index].plan.role;
        let Some(kubernetes) = &mut self.kubernetes else { return false };
        if role == Role::Control {
            let own = Component::ALL[self.members[index].plan.index as usize];
            let dark = self.members[index].life == Life::Dark;
            if dark {
                lab.world.power_on(host);
            }
            // A machine that has power again starts all that it ran.
            for component in Component::ALL.into_iter().filter(|component| dark || *component == own) {
                kubernetes.start_component(lab, component);
            }
            self.served = false;
            self.changes += 1;
            return true;
        }
        let Some(node) = kubernetes.node_on(host) else { return false };
        kubernetes.power_on(lab, node);
        for member in self.members.iter_mut().filter(|member| member.host == host && member.life == Life::Dark) {
            member.life = Life::Stopped;
        }
        self.changes += 1;
        true
    }

    /// The host loses its power, and on Kubernetes every member on it.
    fn pull_plug(&mut self, lab: &Lab, host: HostId) {
        let node = self.kubernetes.as_mut().and_then(|kubernetes| kubernetes.node_on(host).map(|n| (kubernetes, n)));
        match node {
            Some((kubernetes, node)) => drop(kubernetes.power_loss(lab, node)),
            None => lab.power_loss(host),
        }
        self.members.iter_mut().filter(|member| member.host == host).for_each(Member::darken);
        if self.members[self.of(Role::Master)].iter().all(|master| master.life == Life::Dark) {
            self.directory.iter().for_each(|directory| directory.open(lab).lose_power());
        }
        self.changes += 1;
    }

    /// Gives a member that does not run another address; its name follows.
    pub(crate) fn readdress(&mut self, lab: &Lab, index: usize) {
        let member = &mut self.members[index];
        if member.running() {
            return;
        }
        member.moves += 1;
        member.ip = address(member.plan.role, member.plan.index, member.moves);
        lab.world.set_address(member.host, member.ip);
        self.programs
            .bucket_hosts(&member.plan.name)
            .iter()
            .for_each(|name| lab.world.set_dns(name, &[member.ip.into()]));
    }

    /// Deletes the member's pod as a user would. Gives whether there was one.
    pub fn delete_pod(&self, index: usize) -> bool {
        let member = &self.members[index];
        match (&self.kubernetes, &member.pod) {
            (Some(kubernetes), Some(pod)) => kubernetes.delete_pod(pod),
            _ => false,
        }
    }

    /// The kernel kills the member's program at its memory limit. Gives whether there was one to kill.
    pub fn out_of_memory(&mut self, lab: &Lab, index: usize) -> bool {
        let member = &self.members[index];
        let (Some(kubernetes), Some(container)) = (&self.kubernetes, &member.container) else { return false };
        member.running() && kubernetes.out_of_memory(container) && self.kill(lab, index)
    }

    /// SIGKILL, for those who use the member's mount as well. Gives whether there was something to kill.
    pub fn kill(&mut self, lab: &Lab, index: usize) -> bool {
        let member = &mut self.members[index];
        let Some(process) = member.process.filter(|_| member.running()) else { return false };
        lab.world.kill(process);
        member.guests.drain(..).for_each(|guest| lab.world.kill(guest));
        (member.life, member.quit) = (Life::Stopped, false);
        self.changes += 1;
        true
    }

    /// SIGTERM. Gives whether there was somebody to tell.
    pub fn terminate(&mut self, lab: &Lab, index: usize) -> bool {
        let member = &mut self.members[index];
        let Some(process) = member.process.filter(|_| member.running()) else { return false };
        lab.world.terminate(process);
        member.ending = true;
        true
    }

    /// Pulls the plug: unsynced data are gone. Gives whether there was power.
    pub fn power_loss(&mut self, lab: &Lab, index: usize) -> bool {
        if self.members[index].life == Life::Dark {
            return false;
        }
        self.pull_plug(lab, self.members[index].host);
        true
    }

    /// Stops a program in its tracks.
    pub fn freeze(&mut self, lab: &Lab, index: usize) -> bool {
        let member = &mut self.members[index];
        let Some(process) = member.process.filter(|_| member.life == Life::Up) else { return false };
        lab.world.freeze(process);
        member.guests.iter().for_each(|guest| lab.world.freeze(*guest));
        member.life = Life::Frozen;
        self.changes += 1;
        true
    }

    /// Lets it go on; gives how many of its tasks were late.
    pub fn thaw(&mut self, lab: &Lab, index: usize) -> u64 {
        let member = &mut self.members[index];
        let Some(process) = member.process.filter(|_| member.life == Life::Frozen) else { return 0 };
        member.life = Life::Up;
        self.changes += 1;
        member.guests.iter().chain([&process]).map(|process| lab.world.thaw(*process) as u64).sum()
    }

    /// Notes programs that ended, and gives those that nobody had asked to.
    pub(crate) fn notice_exits(&mut self, lab: &Lab) -> Vec<usize> {
        let mut ended = Vec::new();
        if self.kubernetes.is_some() {
            // Its kubelets notice, and start again what they should.
            return ended;
        }
        let count = lab.world.ended();
        if count.is_some() && count == self.ended {
            return ended;
        }
        self.ended = count;
        for (index, member) in self.members.iter_mut().enumerate() {
            if member.running() && member.process.is_some_and(|p| !lab.world.running(p)) {
                member.guests.drain(..).for_each(|guest| lab.world.kill(guest));
                member.life = Life::Stopped;
                member.quit = !member.ending;
                self.changes += 1;
                ended.extend(member.quit.then_some(index));
            }
        }
        ended
    }

    /// On Kubernetes: carries out what was ordered, and takes over what its pods have come to.
    pub fn serve(&mut self, lab: &Lab) {
        let Some(kubernetes) = &mut self.kubernetes else { return };
        if kubernetes.serve(lab) || !self.served {
            self.served = true;
            for member in &mut self.members {
                if pods::follow(member, kubernetes, lab) {
                    self.changes += 1;
                }
            }
        }
        self.members.iter_mut().for_each(Member::settle);
    }

    /// The master that serves clients: of those that say so, the one with the highest term. A master that is frozen or
    /// cut off may still believe that it serves; its term tells.
    pub fn leader(&self) -> Option<usize> {
        let serving = |i: usize| {
            let member = &self.members[i];
            let term = if member.running() { member.observer.look(|facts| facts.serving) } else { None };
            term.map(|term| (term, i))
        };
        self.of(Role::Master).filter_map(serving).max().map(|(_, i)| i)
    }

    /// A master's facts, if its program runs.
    pub fn facts(&self, index: usize) -> Option<MasterFacts> {
        let member = &self.members[index];
        member.running().then(|| member.observer.facts())
    }

    /// Names of members.
    pub fn names(&self, indexes: &[usize]) -> Vec<String> {
        indexes.iter().map(|&i| self.members[i].plan.name.clone()).collect()
    }

    /// What a member is, in a word, for tables.
    pub(crate) fn role_word(&self, index: usize) -> &'static str {
        use stormglass_cache::observe::Role as Raft;
        let member = &self.members[index];
        match member.plan.role {
            Role::Worker => "worker",
            Role::Fuse => "fuse",
            Role::UnderStore => "under-store",
            Role::ZooKeeper => "zookeeper",
            Role::Node => "kubelet",
            Role::Control => "control plane",
            Role::Master if !member.running() => "follower",
            Role::Master => match member.observer.look(|facts| facts.role) {
                Raft::Leader => "leader",
                Raft::Candidate => "candidate",
                Raft::Learner => "learner",
                Raft::Follower | Raft::Down => "follower",
            },
        }
    }

    /// Start times of the programs at boot: each member a little after the other, as pods come up.
    pub(crate) fn boot_order(&self, jitter: &mut crate::base::Stream) -> Vec<(SimTime, usize)> {
        let here = |i: &usize| self.kubernetes.is_none() || self.members[*i].plan.role == Role::UnderStore;
        let mut order: Vec<_> = (0..self.members.len())
            .filter(here)
            .map(|i| {
                let late = match self.members[i].plan.role {
                    Role::UnderStore | Role::ZooKeeper => 0,
                    Role::Master => jitter.range(0..=2_000),
                    Role::Worker | Role::Fuse | Role::Node | Role::Control => jitter.range(1_000..=3_000),
                };
                (SimTime::from_millis(late), i)
            })
            .collect();
        order.sort();
        order
    }
}
