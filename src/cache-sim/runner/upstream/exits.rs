//! The exits of masters and workers, for L4.

use std::collections::{BTreeMap, BTreeSet};

use super::logs::Errors;
use super::torn_log::{RATIS_DOES_NOT_START, TORN_ENTRY, has_torn_log};
use super::{Upstream, is_server};
use crate::base::SimTime;
use crate::oracle::evidence::{Exit, ExitKind};
use crate::runner::Runner;
use crate::world::disk::{DiskId, FaultId};

#[derive(Default)]
pub struct Exits {
    pub judged: Vec<Exit>,
    /// What each member has logged since its start.
    pub errors: BTreeMap<usize, Errors>,
    /// Of JVMs whose disks failed.
    pub excused: usize,
    /// How many errors each fault had returned at the last exit that it excused.
    spent_errors: BTreeMap<FaultId, u64>,
    /// The members that ran at the last look, each with its incarnation.
    running: BTreeSet<(usize, u32)>,
    /// Those of them that have ended by themselves.
    unasked: BTreeSet<(usize, u32)>,
}

impl Upstream<'_> {
    pub(super) fn has_crashed(&self) -> bool {
        !self.crashes.is_empty() || self.exits.judged.iter().any(|exit| !exit.explained)
    }
}

impl Runner<'_, Upstream<'_>> {
    /// Whether a fault makes the disk return errors, and a call has got one since the last exit that it excused.
    fn take_errors(&mut self, disk: DiskId) -> bool {
        let (injector, Some(lab)) = (&self.faults.injector, self.system.place.lab()) else { return false };
        let errors = (0..injector.count()).flat_map(|fault| injector.errors_of(fault)).filter(|(own, _)| *own == disk);
        let hits = errors.map(|(_, fault)| (fault, lab.disks.hits(fault)));
        hits.filter(|&(fault, hits)| self.system.exits.spent_errors.insert(fault, hits).unwrap_or(0) < hits).count() > 0
    }

    /// A JVM has ended that nobody had asked to. It has crashed, unless its disk fails. Returns whether that does.
    pub(super) fn note_exit(&mut self, index: usize, how: &str, at: SimTime) -> bool {
        let disk_fails = self.cluster.members[index].disk.is_some_and(|disk| self.take_errors(disk));
        let (member, exits) = (&mut self.cluster.members[index], &mut self.system.exits);
        member.quit = !disk_fails;
        exits.unasked.insert((index, member.incarnation));
        exits.excused += usize::from(disk_fails);
        if !disk_fails {
            let mut first = exits.errors.remove(&index).and_then(|errors| errors.first_before(at));
            if first.as_ref().is_some_and(|error| error.contains(RATIS_DOES_NOT_START))
                && self.system.place.lab().is_some_and(|lab| has_torn_log(lab, member.host))
            {
                first = Some(TORN_ENTRY.into());
            }
            let what = format!(
                "{} exited{}",
                member.plan.name,
                first.map(|error| format!(" after `{error}`")).unwrap_or_default()
            );
            self.outcome.notes.push(format!("{what} at {at:.3} s: {how}"));
            exits.judged.push(Exit { kind: ExitKind::Process, what, at, explained: false });
        }
        disk_fails
    }

    /// A fault or a kubelet has ended every other JVM that no longer runs.
    pub(super) fn follow_exits(&mut self, at: SimTime) {
        let (members, exits) = (&self.cluster.members, &mut self.system.exits);
        let running = members.iter().enumerate().filter(|(_, own)| is_server(own.plan.role) && own.running());
        let ran = std::mem::replace(&mut exits.running, running.map(|(index, own)| (index, own.incarnation)).collect());
        for (index, _) in ran.difference(&exits.running).filter(|process| !exits.unasked.remove(process)) {
            exits.judged.push(Exit {
                kind: ExitKind::Process,
                what: format!("{} exited", members[*index].plan.name),
                at,
                explained: true,
            });
        }
    }
}
