//! The faults of a scenario's run. The harness's [`Injector`] keeps them, and its registry has the kinds that any system can suffer.
//! Here are the cache's targets, and the kinds that need its blocks, its under-stores or its Kubernetes.
//!
//! Faults act on hosts, links, disks and clocks; never on the memory of the cache.

mod images;
mod kubernetes;
mod needs;
mod site;
mod storage;
mod strike;
mod waiting;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub use needs::{lacking, left_out};
pub use site::Site;
pub use strike::Strike;

use stormglass_cache::wire::InodeId;

use self::images::VolumeImages;
pub(crate) use self::images::cannot_restore;
use crate::base::{HostId, SimTime, Stream};
use crate::deployment::cluster::{Cluster, Life};
pub use crate::harness::inject::Begun;
use crate::harness::inject::{self, Injector, Lasts, Ledgered, Part, Stacked};
use crate::oracle::fault_ledger::{Entry, FaultLedger};
use crate::oracle::{Damage, FaultEffect};
use crate::scenario::fault::StoreFailure;
use crate::scenario::{Direction, Fault, Odds, Role};
use crate::world::disk::DiskId;
use crate::world::lab::Lab;

/// What was injected and what is still to be taken back.
#[derive(Default)]
pub struct Faults {
    pub(crate) injector: Injector,
    /// Whom the last fault hit.
    pub victim: Vec<usize>,
    /// The partitions of masters without a `for`, by number.
    endless: Vec<usize>,
    /// How under-stores answer, by member.
    stores: Stacked<usize, (StoreFailure, Odds)>,
    images: VolumeImages,
    /// What the faults and the scenario's commands destroyed or blocked.
    pub(crate) ledger: FaultLedger,
    /// Copies of blocks that media destroyed so far.
    pub damage: Vec<Damage>,
    /// Files with blocks whose bits have rotted: nobody knows before they are read.
    pub rotten: BTreeSet<InodeId>,
}

/// Injects a fault into a simulated or a live cluster. `own` begins a `restart`, and the kinds that the registry does not have.
pub(crate) fn inject<S: Ledgered>(
    subject: &mut S,
    fault: &Fault,
    aim: &inject::Aim,
    own: impl FnOnce(&mut S, usize) -> Begun,
) {
    let injector = subject.injector().clone();
    match (fault, fault.action()) {
        (Fault::Thaw(_), _) => drop(injector.thaw(subject, &aim.members)),
        (Fault::Heal(_), _) => drop(injector.heal(subject, &aim.members)),
        (Fault::Restart(_), _) => drop(own(subject, injector.count())),
        (_, Some(action)) => {
            injector.inject(subject, aim, |subject, number| action.begin(&mut inject::Strike { subject, number, aim }));
        }
        (_, None) => _ = injector.inject(subject, aim, own),
    }
}

/// Takes back what is due. Gives the texts of the faults and the members, for progress.
pub(crate) fn end_due<S: Ledgered>(subject: &mut S) -> Vec<inject::Ended> {
    let (injector, now) = (subject.injector().clone(), subject.now());
    injector.unblock(subject, now, false);
    injector.expire(subject, now)
}

fn end_all<S: Ledgered>(subject: &mut S) {
    let (injector, now) = (subject.injector().clone(), subject.now());
    injector.end_parts(subject, |_, _| true);
    injector.unblock(subject, now, true);
}

/// Ends every fault, and starts whichever of so many members does not run.
pub(crate) fn heal_all<S: Ledgered>(subject: &mut S, members: usize) {
    end_all(subject);
    (0..members).for_each(|member| subject.start(member, subject.generation(member)));
}

/// Whether Kubernetes decides the member's address. Only under-stores are outside of it.
fn keeps_address(cluster: &Cluster, member: usize) -> bool {
    cluster.kubernetes.is_some() && !cluster.of(Role::UnderStore).contains(&member)
}

/// The warning for a fault that does less to these members than it says.
pub(crate) fn warning(cluster: &Cluster, fault: &Fault, members: &[usize]) -> Option<&'static str> {
    let asks_for_address = matches!(fault, Fault::Restart(restart) if restart.new_address);
    let is_kept = members.iter().any(|member| keeps_address(cluster, *member));

    (asks_for_address && is_kept).then_some(
        "warning: on Kubernetes, `restart` with `new_address` restarts the process at its old address; \
         `drain` or `taint` moves a pod to another node, and so to another address",
    )
}

fn begin_own(fault: &Fault, strike: &mut Strike<'_>) -> Begun {
    match fault {
        Fault::Restart(restart) => {
            let Site { lab, cluster, .. } = &mut strike.site;
            for &member in strike.members {
                if restart.new_address && !keeps_address(cluster, member) {
                    cluster.readdress(lab, member);
                }
                cluster.start(lab, member);
            }
            Begun::default()
        }
        Fault::StoreFails(fields) => storage::store_fails(fields, strike),
        Fault::Overwrite(fields) => storage::overwrite(fields, strike),
        Fault::BitRot(fields) => storage::bit_rot(fields, strike),
        Fault::OutOfMemory(_) => Begun::at_once("processes killed", strike.count(Cluster::out_of_memory)),
        Fault::DeletePod(fields) => kubernetes::delete_pod(fields, strike),
        Fault::Drain(fields) => kubernetes::drain(fields, strike),
        Fault::Taint(fields) => kubernetes::taint(fields, strike),
        Fault::SnapshotVolumes(fields) => kubernetes::snapshot_volumes(fields, strike),
        Fault::RestoreVolumes(fields) => kubernetes::restore_volumes(fields, strike),
        Fault::ApiFails(fields) => kubernetes::api_fails(fields, strike),
        Fault::AttachFails(fields) => kubernetes::attach_fails(fields, strike),
        _ => unreachable!("the registry has `{}`", fault.name()),
    }
}

impl Faults {
    /// Why the fault cannot be injected as things are.
    pub fn refusal(&self, cluster: &Cluster, fault: &Fault, members: &[usize]) -> Option<&'static str> {
        let Fault::RestoreVolumes(image) = fault else { return None };
        cannot_restore(cluster, &self.images.holders(cluster, members, &image.name))
    }

    /// Those of the members whose process runs on a volume of which there is this snapshot.
    pub(crate) fn running_holders(&self, cluster: &Cluster, snapshot: &str, members: &[usize]) -> Vec<usize> {
        let mut holders = self.images.holders(cluster, members, snapshot);
        holders.retain(|member| cluster.members[*member].running());
        holders
    }

    /// Injects a fault whose targets are resolved. A remedy takes faults back.
    pub(crate) fn inject_at(
        &mut self,
        lab: &Lab,
        cluster: &mut Cluster,
        (fault, aim): (&Fault, &inject::Aim),
        chance: &mut Stream,
    ) {
        self.ledger.note_peers(&aim.cause.step, aim.peers.iter().map(|peer| cluster.members[*peer].host));

        inject(&mut Site { lab, cluster, faults: self }, fault, aim, |site, number| {
            let site = Site { lab, cluster: site.cluster, faults: site.faults };
            begin_own(fault, &mut Strike { site, number, members: &aim.members, chance })
        });
    }

    /// Resolves the targets of the next fault.
    pub(crate) fn aim(
        &mut self,
        cluster: &Cluster,
        fault: &Fault,
        leader: Option<usize>,
        chance: &mut Stream,
    ) -> inject::Aim {
        let mut resolve = |targets: &_| cluster.resolve(targets, leader, &self.victim, chance);
        let members = resolve(fault.target());
        let (peers, direction) =
            fault.link().map_or((Vec::new(), Direction::Both), |(to, direction)| (resolve(&to), direction));
        let (lasts, masters) =
            (fault.lasting().map_or(Lasts::UntilHealed, |span| Lasts::For(span.0)), cluster.of(Role::Master));
        if matches!((fault, lasts), (Fault::Partition(_), Lasts::UntilHealed))
            && masters.len() > 1
            && members.iter().all(|member| masters.contains(member))
        {
            self.endless.push(self.count());
        }
        if !fault.is_remedy() {
            self.victim.clone_from(&members);
        }
        inject::Aim { cause: fault.into(), blocks: fault.blocks(), members, peers, direction, lasts }
    }

    /// How many faults there were: the number of the next.
    pub(crate) fn count(&self) -> usize {
        self.injector.count()
    }

    /// Adds to a fault something that is undone at `until`, or by a heal.
    pub(crate) fn undo_with(
        &self,
        number: usize,
        member: usize,
        until: Option<SimTime>,
        undo: impl FnOnce(&mut Site<'_>) + 'static,
    ) {
        let mut part = site::part(member, undo);
        part.until = until;
        self.injector.extend(number, vec![part]);
    }

    /// When the next part of a fault is due to be taken back.
    pub(crate) fn next_due(&self) -> Option<SimTime> {
        self.injector.next_due()
    }

    fn at<R>(&mut self, lab: &Lab, cluster: &mut Cluster, act: impl FnOnce(&Injector, &mut Site<'_>) -> R) -> R {
        act(&self.injector.clone(), &mut Site { lab, cluster, faults: self })
    }

    /// Takes back what is due. Gives the texts of the faults and the members, for progress.
    pub fn expire(&mut self, lab: &Lab, cluster: &mut Cluster, now: SimTime) -> Vec<inject::Ended> {
        self.at(lab, cluster, |injector, site| {
            injector.unblock(site, now, false);
            injector.expire(site, now)
        })
    }

    /// Takes everything back, and starts whatever does not run.
    pub(crate) fn heal_all(&mut self, lab: &Lab, cluster: &mut Cluster) {
        self.end_all(lab, cluster);
        Self::start_all(lab, cluster);
    }

    pub(crate) fn end_all(&mut self, lab: &Lab, cluster: &mut Cluster) {
        end_all(&mut Site { lab, cluster, faults: self });
    }

    /// As [`Self::heal_all`], but partitions of masters without a `for` stay. Returns whether there is one.
    pub(crate) fn heal_all_but_partitions(&mut self, lab: &Lab, cluster: &mut Cluster) -> bool {
        let kept = self.endless.clone();
        self.at(lab, cluster, |injector, site| injector.end_parts(site, |number, _| !kept.contains(&number)));
        Self::start_all(lab, cluster);
        !self.none()
    }

    fn start_all(lab: &Lab, cluster: &mut Cluster) {
        for index in 0..cluster.members.len() {
            if cluster.members[index].life == Life::Frozen {
                cluster.thaw(lab, index);
            }
            cluster.start(lab, index);
        }
    }

    /// The ledger entries that block a member now.
    pub(crate) fn active(&self) -> impl Iterator<Item = &Entry> {
        self.injector.open_entries().into_iter().map(|entry| &self.ledger.entries[entry])
    }

    /// Whether a cut keeps the member from others.
    pub fn cut_off(&self, member: usize) -> bool {
        self.injector.cut_off(member)
    }

    /// Whether any member was ever cut off.
    pub(crate) fn cut_anyone(&self) -> bool {
        self.injector.cut_anyone()
    }

    /// Whether all links are open and nothing is left to be taken back: everybody talks, and no disk refuses.
    pub fn none(&self) -> bool {
        self.injector.is_idle()
    }

    /// Whether two hosts hear each other, as far as cuts and holds go.
    pub fn talk(&self, a: HostId, b: HostId) -> bool {
        self.injector.talk(a, b)
    }

    /// Whether an under-store, a member, answers badly.
    pub(crate) fn spoils(&self, member: usize) -> bool {
        self.injector.any_began(self.stores.faults(&member))
    }

    /// Whether there is a fault on a disk.
    pub fn on_disk(&self, disk: DiskId) -> bool {
        self.injector.on_disk(disk)
    }

    /// Whether a disk takes no writes: it is full, stalled, or fails every write or sync.
    pub(crate) fn disk_refuses(&self, disk: DiskId) -> bool {
        self.injector.disk_refuses(disk)
    }

    /// Notes a fault that the engine cannot express.
    pub(crate) fn leave_out(&mut self, fault: &Fault, at: SimTime, why: String) {
        self.injector.skip(fault.into(), at, why);
    }

    /// What became of each fault so far.
    pub fn effects(&self, lab: &Lab) -> Vec<FaultEffect> {
        self.effects_in(Some(lab))
    }

    /// As [`Self::effects`], also for a live run.
    pub(crate) fn effects_in(&self, lab: Option<&Lab>) -> Vec<FaultEffect> {
        let effect = |inject::Summary { cause, at, counted, effects, skipped }| FaultEffect {
            fault: cause.step,
            kind: cause.kind,
            at,
            counted: counted.into(),
            effects,
            skipped,
        };
        self.injector.summaries(lab).into_iter().map(effect).collect()
    }
}
