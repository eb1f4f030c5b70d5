//! What storms add for replicated systems: partitions that refuse, and a member that loses its disk.
//!
//! Each has a random stream of its own, so it changes no other fault of a seed.

use std::rc::Rc;
use std::time::Duration;

use super::Sim;
use super::shapes::Episode;
use super::step::{Act, Detail};
use super::storm::Spared;
use super::tell::mistake;
use super::volumes::EMPTY_SNAPSHOT;
use crate::base::Stream;
use crate::harness::inject::kinds::Kind;
use crate::harness::inject::kinds::connect_fails::{ConnectFails, ConnectFailure};
use crate::harness::inject::kinds::kill::Kill;
use crate::harness::inject::kinds::partition::Partition;
use crate::harness::inject::kinds::reset_connections::ResetConnections;
use crate::harness::link::Direction;
use crate::harness::value::Span;

/// The name of the snapshot that an older disk comes from.
const OLDER: &str = "before-the-loss";

pub(super) type Timed = Vec<(Duration, Episode)>;

impl Sim {
    /// Says that the system keeps its promises if one server comes back with an empty disk, or with an older one.
    /// Half of the seeds then add that to the next full storm, often after a long absence.
    pub fn must_survive_disk_loss(&self) {
        if self.storms.borrow().enumerated.is_some() {
            mistake("an enumeration takes no disk; call `must_survive_disk_loss` in a test without `enumerate`");
        }

        self.storms.borrow_mut().must_lose_disk = true;
        self.let_storm_take_disk(Rc::new(|_| true));
    }

    /// Lets the next full storm take the disk of one of the servers that this function picks.
    #[doc(hidden)]
    pub fn let_storm_take_disk(&self, may_lose_disk: Spared) {
        self.storms.borrow_mut().may_lose_disk = Some(may_lose_disk);
    }
}

/// Whether a storm with these kinds may turn its partitions into refusals.
pub(super) fn may_refuse(kinds: &[&str], left_out: &[&str]) -> bool {
    kinds.contains(&ResetConnections::NAME) && !left_out.contains(&ConnectFails::NAME)
}

/// Lets half of the partitions reject, as a firewall or a proxy does. Programs take other paths when errors come at once.
pub(super) fn refuse_some(faults: &mut Timed, on_pods: bool, rng: &mut Stream) {
    let is_cut = |act: &Act| act.kind.name == Partition::NAME && act.direction == Direction::Both;

    for (_, episode) in faults {
        // A single fault on pods must stay free to pick other targets, since the pods of a Deployment get new names.
        let is_of_servers = !on_pods || episode.keeps_targets && !episode.acts.iter().any(Act::hits_api_server);
        if !is_of_servers || !episode.acts.iter().all(is_cut) || rng.ratio(1, 2) {
            continue;
        }

        let mut acts = Vec::new();
        for Act { target, to, lasting, .. } in std::mem::take(&mut episode.acts) {
            let refusal = Act::on_host(&ConnectFails { how: ConnectFailure::Refused }, target.clone(), lasting);
            let reset = Act::on_host(&ResetConnections {}, target, None);
            acts.extend([refusal, reset].map(|act| Act { to: to.clone(), ..act }));
        }
        *episode = Episode::fixed(acts);
    }
}

/// One of these servers is away for up to half of the storm, and comes back without its disk.
pub(super) fn lose_disk(servers: &[String], storm: Duration, rng: &mut Stream) -> Timed {
    let Some(server) = rng.pick(servers).filter(|_| rng.ratio(1, 2)) else { return Vec::new() };
    let between = |rng: &mut Stream, from, to| Duration::from_millis(rng.duration(from, to).as_millis() as u64);

    let lost_at = between(rng, storm / 8, storm / 2);
    let absence = between(rng, Duration::ZERO, storm / 2);

    let mut faults = Vec::new();
    let name = if rng.ratio(1, 2) { EMPTY_SNAPSHOT } else { OLDER };
    if name == OLDER {
        let snapshot = Act::new(Detail::SnapshotVolumes { name: name.into() }, server.clone(), None);
        faults.push((between(rng, Duration::ZERO, lost_at), Episode::fixed(vec![snapshot])));
    }

    let kill = Act::on_host(&Kill {}, server.clone(), Some(Span(absence)));
    let restore = Act::new(Detail::RestoreVolumes { name: Some(name.into()) }, server.clone(), None);
    faults.push((lost_at, Episode::fixed(vec![kill, restore])));
    faults
}
