//! What must hold once the load has ended: background work finishes, files read cold and warm, and space is given back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::kube::store::Store;
use crate::oracle::cluster::PODS_CONVERGE;
use crate::oracle::{FinalTree, Reason};
use crate::sim::scenario::ExpectedVerdict;
use crate::sim::story::{End, Story};
use crate::sim::workload::scan::WHOLE_MAX;
use crate::stack::wire::BlockId;
use crate::stack::worker::store::format::Header;

/// Between two readings of the disks.
const POLL: Duration = Duration::from_secs(2);
/// How long work that needs no retry may take.
const FINISHES_WITHIN: Duration = Duration::from_secs(180);

/// For how long a recovered cluster must be at rest.
const REST: Duration = Duration::from_secs(10);
/// Trace events that a member at rest may cause in one heartbeat interval.
const EVENTS_PER_BEAT: u64 = 100;

impl Story<'_> {
    /// Waits until `wrong` finds nothing, and records the result as due. The bound counts from the last change of what it finds.
    fn require(
        &mut self,
        wanted: &str,
        within: Duration,
        wrong: impl Fn(&mut Self) -> Option<String>,
    ) -> Result<(), End> {
        let since = self.now();
        let mut progress = (since, None);
        loop {
            let instead = wrong(self);
            if instead != progress.1 {
                progress = (self.now(), instead.clone());
            }
            let waited = self.now().since(progress.0);
            if instead.is_none() || waited >= within || self.core.is_out() {
                self.recovered(wanted, since, instead);
                return Ok(());
            }
            self.advance(self.now() + POLL.max(waited / 8))?;
        }
    }

    /// The retry interval doubles, so a file waits at most as long again as it has been failing.
    pub(in crate::sim::story) fn require_persisted(&mut self) -> Result<(), End> {
        let failing = self.faults.ledger.entries.first().map_or(Duration::ZERO, |first| self.now().since(first.from));
        self.require("files reach their under-store", FINISHES_WITHIN + failing, |story| {
            story.audit();
            story.auditor.unpersisted.first().map(|path| format!("{path} is not persisted"))
        })
    }

    /// Reads what is cached, frees it, scans everything cold, and reads it again warm.
    pub(in crate::sim::story) fn require_readable(&mut self, within: Duration) -> Result<(), End> {
        let level = self.scenario.runtime.tieredstore().levels.iter().flat_map(|level| level.dirs());
        let room = level.map(|(_, quota)| quota).min().unwrap_or(0);
        let (since, scan) = (self.now(), self.workload.scan(&self.lab, &self.cluster, room));
        // A large tree takes longer: the bound is on the time without progress.
        let mut operations = 0;
        while !self.wait_for(within, |_| scan.is_done())? {
            if std::mem::replace(&mut operations, self.workload.recorder().len()) == operations || self.core.is_out() {
                break;
            }
        }
        let scanned = scan.take().unwrap_or_else(|| Err(format!("it did not end; {}", self.who_leads())));
        self.recovered("the final scan sees the whole tree", since, scanned.as_ref().err().cloned());
        let Ok((tree, rereads)) = scanned else { return Ok(()) };
        self.recovered("the cache keeps and frees files", since, rereads.wrong);
        (0..rereads.too_large).for_each(|_| self.auditor.skip("L3", Reason::TooLarge));
        let partly_read = tree.entries.iter().filter(|(_, seen)| seen.length > WHOLE_MAX);
        partly_read.for_each(|_| self.auditor.skip("S7", Reason::TooLarge));
        self.final_tree = Some(tree);
        self.require("workers give space back", FINISHES_WITHIN, |story| story.wasted_space(story.final_tree.as_ref()?))
    }

    /// After a storm, every standby redirects clients to the leader. Masters that share a journal leave that to ZooKeeper.
    pub(in crate::sim::story) fn require_redirects(&mut self) -> Result<(), End> {
        if self.scenario.spec.verdict != ExpectedVerdict::ByBudget || self.scenario.runtime.tachyon().is_some() {
            return Ok(());
        }
        if let Some(reason) = self.unrecovered() {
            self.auditor.skip("L3", reason);
            return Ok(());
        }
        let (since, bounds) = (self.now(), self.bounds());
        loop {
            let answer = self.workload.ask_masters(&self.lab, &self.cluster);
            self.wait_for(bounds.operation, |_| answer.is_done())?;
            let instead = answer.take().unwrap_or_else(|| Some("the masters did not answer".into()));
            // An election may be under way.
            if instead.is_none() || self.now().since(since) >= bounds.leader {
                self.recovered("every master names the leader", since, instead);
                return Ok(());
            }
            self.advance(self.now() + POLL)?;
        }
    }

    /// Why the cluster cannot be expected to work, if it cannot.
    pub(in crate::sim::story) fn unrecovered(&self) -> Option<Reason> {
        self.core.is_out().then_some(Reason::NoQuorum).or_else(|| self.observers.unmounted())
    }

    /// After a storm, without load, nothing logs or spins, and neither the journal nor an API object keeps changing.
    pub(in crate::sim::story) fn require_rest(&mut self) -> Result<(), End> {
        if self.scenario.spec.verdict != ExpectedVerdict::ByBudget {
            return Ok(());
        }
        if let Some(reason) = self.unrecovered() {
            self.auditor.skip("L3", reason);
            return Ok(());
        }
        let parameters = &self.scenario.spec.parameters;
        let beat = parameters.raft.heartbeat.0.min(parameters.worker.heartbeat.0).min(Duration::from_millis(500));
        let most =
            (REST.as_micros() / beat.as_micros().max(1)) as u64 * EVENTS_PER_BEAT * self.cluster.members.len() as u64;
        let journal = |story: &Self| story.auditor.committed.map(|committed| committed.entry);
        let objects = |story: &Self| {
            story.cluster.kubernetes.as_ref().map(|kubernetes| kubernetes.server.look(Store::decisive_revision))
        };
        let since = self.now();
        loop {
            let before = (journal(self), objects(self), self.lab.world.events());
            self.auditor.logs.line.take();
            self.advance(self.now() + REST)?;
            let instead = self
                .auditor
                .logs
                .line
                .take()
                .or_else(|| {
                    (self.lab.world.events() - before.2 > most).then(|| format!("more than {most} events in {REST:?}"))
                })
                .or_else(|| (journal(self) != before.0).then(|| "the journal keeps growing".into()))
                .or_else(|| (objects(self) != before.1).then(|| "API objects keep changing".into()));
            if instead.is_none() || self.now().since(since) >= PODS_CONVERGE {
                self.recovered("the cluster comes to rest", since, instead);
                return Ok(());
            }
        }
    }

    /// A block of no file, or more bytes than the quota, on a running worker.
    fn wasted_space(&self, tree: &FinalTree) -> Option<String> {
        let files: BTreeSet<_> = tree.entries.iter().map(|(_, seen)| seen.id).collect();
        let levels = &self.scenario.runtime.tieredstore().levels;
        let quota: u64 = levels.iter().flat_map(|level| level.dirs()).map(|(_, quota)| quota).sum();
        let (mut used, mut orphan) = (BTreeMap::<&str, u64>::new(), Vec::new());
        // Blocks are freed in batches, so these may wait behind others: each one that goes is progress.
        let mut all = 0;
        let workers = self.scenario.runtime.flavor().worker(&self.scenario.runtime.metadata().name);
        for place in self
            .auditor
            .storage
            .stores
            .iter()
            .filter(|place| place.owner.starts_with(&workers) && place.attended(&self.lab))
        {
            place.each_block(&self.lab, |block, bytes| {
                *used.entry(&place.owner).or_default() +=
                    Header::decode(block, bytes).map_or(0, |header| header.length);
                all += 1;
                if !files.contains(&block.file()) {
                    orphan.push((&place.owner, block));
                }
            });
        }
        let over = used.into_iter().find(|(_, bytes)| *bytes > quota);
        let kept = |(worker, block): &(_, BlockId)| {
            format!(
                "{} of {all} blocks belong to no file, such as one of inode {} on {worker}",
                orphan.len(),
                block.file().0
            )
        };
        orphan
            .first()
            .map(kept)
            .or(over.map(|(worker, bytes)| format!("{worker} holds {bytes} bytes with a quota of {quota}")))
    }
}
