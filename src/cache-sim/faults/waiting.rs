//! Faults that wait for something to hit: `parameters.fault_wait`.

use super::Faults;
use crate::base::Stream;
use crate::deployment::cluster::{Cluster, Life, Member, whole_blocks};
use crate::harness::inject::kinds::Hits;
use crate::scenario::fault::Stop;
use crate::scenario::{Fault, Target};
use crate::world::lab::Lab;

impl Faults {
    /// Whether a fault that acts at once has nothing to hit now.
    pub(crate) fn is_early(
        &self,
        (lab, cluster): (&Lab, &Cluster),
        fault: &Fault,
        leader: Option<usize>,
        mut chance: Stream,
    ) -> bool {
        let mut resolve = |targets| cluster.resolve(targets, leader, &self.victim, &mut chance);
        let targets = resolve(fault.target());
        let mut members = targets.iter().map(|&member| &cluster.members[member]);
        let aims_at = |hits| fault.registered().is_some_and(|fault| fault.kind.hits == hits);
        let hits = match fault {
            _ if aims_at(Hits::Process) => members.any(Member::running),
            _ if aims_at(Hits::Machine) => members.any(|member| member.life != Life::Dark),
            // It would outlast the step that starts its target again.
            Fault::Kill(Stop { restart_after: None, .. }) => true,
            Fault::PowerLoss(_) => members.any(|member| member.life != Life::Dark),
            Fault::Freeze(_) => members.any(|member| member.life == Life::Up),
            Fault::Kill(_) | Fault::Terminate(_) | Fault::OutOfMemory(_) | Fault::ClockJump(_) => {
                members.any(Member::running)
            }
            Fault::ResetConnections(links) => {
                let peers = resolve(&links.to);
                let with = |member: &Member| {
                    let host = member.host;
                    peers.iter().map(move |&peer| (host, cluster.members[peer].host)).filter(|(a, b)| a != b)
                };
                lab.world.any_connection(&members.flat_map(with).collect::<Vec<_>>())
            }
            Fault::BitRot(_) => targets.iter().any(|&member| !whole_blocks(lab, cluster, member).is_empty()),
            // A cluster that the steps create has no leader at first.
            _ => fault.is_remedy() || !targets.is_empty() || !fault.target().0.contains(&Target::Leader),
        };
        !hits
    }
}
