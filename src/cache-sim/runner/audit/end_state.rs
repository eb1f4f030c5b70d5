//! What must hold once the load has ended: background work finishes, files read cold and warm, and space is given back.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_cache::wire::{BlockId, InodeId, UfsRef};
use stormglass_cache::worker::store::format::Header;
use stormglass_kube::store::Store;

use crate::oracle::Reason;
use crate::oracle::deadlines::{RESPONSE, REST, SHORT};
use crate::oracle::fault_ledger::Effect;
use crate::oracle::model::within;
use crate::oracle::shared_store::is_shared;
use crate::runner::Simulated;
use crate::runner::stuck::Wait;
use crate::runner::{End, Runner};
use crate::workload::scan::WHOLE_MAX;

/// Trace events that a member at rest may cause in one heartbeat interval.
const EVENTS_PER_BEAT: u64 = 100;

impl Runner<'_, Simulated<'_>> {
    pub(in crate::runner) fn unpersisted(&mut self) -> Option<Wait> {
        self.audit();
        let upload = |path: &String| Wait::new(path, "its upload", format!("{path} is not persisted"));
        let intent =
            |path: &String| Wait::new(path, "the under-store", format!("the delete or rename of {path} has not ended"));
        self.system
            .auditor
            .unpersisted
            .first()
            .map(upload)
            .or_else(|| self.system.auditor.unfinished.as_ref().map(intent))
    }

    /// Reads what is cached, frees it, scans everything cold, and reads it again warm.
    pub(in crate::runner) fn scan(&mut self) -> Result<Option<Wait>, End> {
        let within = self.bounds().operation + RESPONSE;
        // A runtime that is scaled to no workers caches nothing.
        let has_workers = self.wanted_workers() > 0;
        let room = if has_workers { crate::runner::load::smallest_quota(self.scenario) } else { 0 };
        self.audit_missing_files();
        let (since, scan) = (self.now(), self.system.workload.scan(&self.system.lab, &self.cluster, room));
        // A large tree takes longer: the bound is on the time without progress.
        let mut operations = 0;
        while !self.wait_for(within, |_| scan.is_done())? {
            if std::mem::replace(&mut operations, self.system.workload.recorder().len()) == operations
                || self.core.is_out()
            {
                break;
            }
        }
        let scanned = scan.take().unwrap_or_else(|| Err(format!("it did not end; {}", self.who_leads())));
        let (tree, rereads) = match scanned {
            Ok(scanned) => scanned,
            Err(why) => return Ok(Some(Wait::new("the final scan", "a listing", why))),
        };
        let mut wrong = rereads.wrong;
        if let Some((path, _)) = rereads.held.iter().find(|(path, object)| self.store_has(path, object)) {
            wrong = wrong.or(Some(format!("{path} cannot be freed, although the under-store has it")));
        }
        self.recovered("the cache keeps and frees files", since, wrong);
        (0..rereads.too_large).for_each(|_| self.system.auditor.skip("L3", Reason::TooLarge));
        let partly_read = tree.entries.iter().filter(|(_, seen)| seen.length > WHOLE_MAX);
        partly_read.for_each(|_| self.system.auditor.skip("S7", Reason::TooLarge));
        self.final_tree = Some(tree);

        // The scan leaves the shared directory out, and its last load there may have dropped files.
        if self.system.workload.shared_store().is_some() {
            self.audit();
        }
        Ok(None)
    }

    /// Whether the under-store of `path` has this version of its object.
    fn store_has(&self, path: &str, object: &UfsRef) -> bool {
        let mount = self.system.auditor.mounts.iter().rfind(|(point, _)| within(path, point));
        let Some((point, url)) = mount else { return false };
        let Some(found) = self.objects_at(point, url).into_iter().find(|found| found.path == path) else {
            return false;
        };

        match found.written {
            Some((fingerprint, _)) => fingerprint == object.fingerprint,
            // Only a fault replaces an object that the scenario has seeded. A rename may have moved the object since.
            None => !self.faults.ledger.entries.iter().any(|entry| matches!(entry.effect, Effect::ObjectReplaced(_))),
        }
    }

    pub(in crate::runner) fn misdirected(&mut self) -> Result<Option<Wait>, End> {
        let answer = self.system.workload.ask_masters(&self.system.lab, &self.cluster);
        self.wait_for(self.bounds().operation, |_| answer.is_done())?;
        let seen = answer.take().unwrap_or_else(|| Some("the masters did not answer".into()));
        Ok(seen.map(|seen| Wait::new("a client", "the address of the leader", seen)))
    }

    /// Why the cluster cannot be expected to work, if it cannot.
    pub(in crate::runner) fn unrecovered(&self) -> Option<Reason> {
        self.core.is_out().then_some(Reason::NoQuorum).or_else(|| self.system.observers.unmounted())
    }

    /// After a storm, without load, nothing logs or spins, and neither the journal nor an API object keeps changing.
    pub(in crate::runner) fn restless(&mut self) -> Result<Option<Wait>, End> {
        // Fluid keeps trying to mount.
        if let Some(reason) = self.system.observers.unmounted() {
            self.system.auditor.skip("L3", reason);
            return Ok(None);
        }
        let parameters = &self.scenario.spec.parameters;
        let beat = parameters.raft.heartbeat.0.min(parameters.worker.heartbeat.0).min(SHORT / 2);
        let most =
            (REST.as_micros() / beat.as_micros().max(1)) as u64 * EVENTS_PER_BEAT * self.cluster.members.len() as u64;
        let journal = |runner: &Self| runner.system.auditor.committed.map(|committed| committed.entry);
        let objects = |runner: &Self| {
            runner.cluster.kubernetes.as_ref().map(|kubernetes| kubernetes.server.look(Store::decisive_revision))
        };
        let before = (journal(self), objects(self), self.system.lab.world.events());
        self.system.auditor.logs.line.take();
        self.advance(self.now() + REST)?;
        let (what, seen) = match self.system.auditor.logs.line.take() {
            Some(line) => ("its logs to stop", line),
            None if self.system.lab.world.events() - before.2 > most => {
                ("a busy loop to end", format!("more than {most} events in {REST:?}"))
            }
            None if journal(self) != before.0 => ("its journal to settle", "the journal keeps growing".into()),
            None if objects(self) != before.1 => ("its objects to settle", "API objects keep changing".into()),
            None => return Ok(None),
        };
        Ok(Some(Wait::new("the cluster", what, seen)))
    }

    /// Whether a running worker has begun a block that is not committed.
    pub(in crate::runner) fn has_unfinished_block(&self) -> bool {
        let lab = &self.system.lab;
        self.system.auditor.storage.stores.iter().filter(|place| place.attended(lab)).any(|place| {
            let Some(root) = place.dir.as_deref().and_then(|dir| dir.strip_suffix("/blocks")) else { return false };
            lab.disks.look(place.disk, |disk| disk.files_of(&format!("{root}/tmp")).next().is_some()).unwrap_or(false)
        })
    }

    /// The files that the last audit has found in the directory that another program changes too.
    fn files_in_shared_directory(&self) -> Vec<InodeId> {
        let Some(state) = &self.system.auditor.undone.latest else { return Vec::new() };
        let mut files = Vec::new();
        let mut dirs = vec!["/".to_owned()];

        while let Some(dir) = dirs.pop() {
            for entry in state.list(&dir).unwrap_or_default() {
                let path = format!("{}/{}", dir.trim_end_matches('/'), entry.name);
                if entry.dir {
                    dirs.push(path);
                } else if is_shared(&path) {
                    files.push(entry.id);
                }
            }
        }
        files
    }

    /// A block of no file, or more bytes than the quota, on a running worker.
    pub(in crate::runner) fn wasted_space(&self) -> Option<Wait> {
        let tree = self.final_tree.as_ref()?;
        let mut files: BTreeSet<_> = tree.entries.iter().map(|(_, seen)| seen.id).collect();
        files.extend(self.files_in_shared_directory());
        let levels = &self.scenario.runtime.tieredstore().levels;
        let quota: u64 = levels.iter().flat_map(|level| level.dirs()).map(|(_, quota)| quota).sum();
        let (mut used, mut orphan) = (BTreeMap::<&str, u64>::new(), Vec::new());
        // Blocks are freed in batches, so these may wait behind others: each one that goes is progress.
        let mut all = 0;
        let workers = self.scenario.runtime.flavor().worker(&self.scenario.runtime.metadata().name);
        for place in self
            .system
            .auditor
            .storage
            .stores
            .iter()
            .filter(|place| place.owner.starts_with(&workers) && place.attended(&self.system.lab))
        {
            place.each_block(&self.system.lab, |block, bytes| {
                *used.entry(&place.owner).or_default() +=
                    Header::decode(block, bytes).map_or(0, |header| header.length);
                all += 1;
                if !files.contains(&block.file()) && !self.system.auditor.shared.contains(&block) {
                    orphan.push((&place.owner, block));
                }
            });
        }
        let over = used.into_iter().find(|(_, bytes)| *bytes > quota);
        let kept = |(worker, block): &(&String, BlockId)| {
            let seen = format!(
                "{} of {all} blocks belong to no file, such as one of inode {} on {worker}",
                orphan.len(),
                block.file().0
            );
            Wait::new(*worker, "an order to free blocks", seen)
        };
        orphan.first().map(kept).or(over.map(|(worker, bytes)| {
            Wait::new(worker, "an eviction", format!("{worker} holds {bytes} bytes with a quota of {quota}"))
        }))
    }
}
