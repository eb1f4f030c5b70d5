//! Tells the confirmed bugs of Alluxio by their causes.
//!
//! The symptom of one, such as a lost write, is that of many others. So a violation gets a bug's name only if the run shows the bug's
//! cause, at the time and in the place that the violation is about. A list of known bugs with these names then hides no other.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use stormglass_cache::observe::Role as Raft;
use stormglass_cache::wire::InodeId;

use super::losses::containers_of;
use super::torn_log::TORN_ENTRY;
use super::{Upstream, logs};
use crate::base::SimTime;
use crate::deployment::cluster::Life;
use crate::oracle::deadlines::SHORT;
use crate::oracle::history::{Call, Operation, Outcome};
use crate::oracle::model::{split, within};
use crate::oracle::{RunRecord, Violation};
use crate::runner::Runner;
use crate::scenario::Role;

/// Linux writes a dirty page back within this time.
const WRITEBACK: Duration = Duration::from_secs(35);
/// How the report names a master that its leader never tries to reach again.
pub const UNRESOLVED: &str = "its leader has stopped resolving its name";

/// What the final scan says after the path of a directory whose listing hangs.
pub const LISTING_HANGS: &str = " gives no listing in time";

/// What a client is told about a block for which the master knows no worker.
const NO_LOCATION: &str = "is unavailable in both Alluxio and UFS";

/// `docs/results/findings.md` describes each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    DaemonEndsAfterClose,
    UnregisteredWorker,
    FailedRelease,
    RetryAddsBlock,
    EmptyJournalLosesWrites,
    EmptyJournalVotesTwice,
    UnsyncedJournal,
    FollowerStaysOut,
    RenameKeepsLock,
    OldBlockIsServed,
    LocationsAreForgotten,
    WebPortIsInUse,
    TornLogEntry,
}

impl Bug {
    pub const ALL: [Self; 13] = [
        Self::DaemonEndsAfterClose,
        Self::UnregisteredWorker,
        Self::FailedRelease,
        Self::RetryAddsBlock,
        Self::EmptyJournalLosesWrites,
        Self::EmptyJournalVotesTwice,
        Self::UnsyncedJournal,
        Self::FollowerStaysOut,
        Self::RenameKeepsLock,
        Self::OldBlockIsServed,
        Self::LocationsAreForgotten,
        Self::WebPortIsInUse,
        Self::TornLogEntry,
    ];

    pub const fn signature(self) -> &'static str {
        match self {
            Self::DaemonEndsAfterClose => "alluxio-17276-daemon-ends-before-it-completes-a-closed-file",
            Self::UnregisteredWorker => "alluxio-close-is-lost-until-its-worker-has-registered",
            Self::FailedRelease => "alluxio-close-is-lost-if-a-server-is-out-of-reach",
            Self::RetryAddsBlock => "alluxio-close-is-lost-if-a-retry-adds-a-block",
            Self::EmptyJournalLosesWrites => "ratis-1995-empty-journal-elects-a-master-that-lags",
            Self::EmptyJournalVotesTwice => "ratis-1995-empty-journal-votes-again-in-a-term",
            Self::UnsyncedJournal => "alluxio-ufs-journal-is-not-synced",
            Self::FollowerStaysOut => "ratis-leader-stops-resolving-a-replaced-follower",
            Self::RenameKeepsLock => "alluxio-failed-rename-keeps-its-target-locked",
            Self::OldBlockIsServed => "alluxio-14209-worker-serves-a-block-of-a-lost-journal",
            Self::LocationsAreForgotten => "alluxio-reelected-leader-forgets-where-blocks-are",
            Self::WebPortIsInUse => "alluxio-new-leader-cannot-bind-its-web-port",
            Self::TornLogEntry => "ratis-does-not-start-on-a-torn-log-entry",
        }
    }
}

/// The causes that a run has shown.
#[derive(Default)]
pub struct Causes {
    /// The changes that were acknowledged in these times may vanish at their ends.
    forgotten: Vec<(Bug, RangeInclusive<SimTime>)>,
    /// When snapshots of a UFS journal were taken. One loses something only if it is restored.
    pub unsynced_snapshots: Vec<SimTime>,
    /// How many faults had been injected at the last look.
    faults: usize,
    /// The name and the term of each leader that was elected while a master with an erased journal could vote.
    blank_elections: BTreeSet<(String, u64)>,
    /// From the last time that a leader had a majority until it stepped down, and went on running.
    depositions: Vec<RangeInclusive<SimTime>>,
    /// The containers of the blocks that workers had when journals were lost, and when that was.
    old_blocks: BTreeMap<u64, SimTime>,
    rollbacks: usize,
    /// Those of the history's files.
    pub containers: BTreeMap<InodeId, u64>,
    /// By master: when it last became the primary, and the workers that it has kept from an earlier term since then.
    kept_workers: BTreeMap<usize, (SimTime, BTreeSet<String>)>,
    /// The containers of the blocks on the workers that the last leader has kept, and when it became the primary.
    unreported_blocks: BTreeMap<u64, SimTime>,

    /// When each master last heard a serving leader, or was one.
    in_touch: BTreeMap<usize, SimTime>,
    /// The masters that led at the last look.
    leaders: Vec<usize>,
    had_blank_voter: bool,
}

impl Causes {
    /// The only master has a UFS journal, and loses what is not on its disk at this time.
    pub fn note_unsynced(&mut self, now: SimTime) {
        self.forgotten.push((Bug::UnsyncedJournal, SimTime::ZERO + now.elapsed().saturating_sub(WRITEBACK)..=now));
    }

    /// Follows a line of a master's log. `workers` are those that the master counts.
    pub fn read(&mut self, master: usize, line: &str, workers: &BTreeSet<String>, now: SimTime) {
        if logs::is_primary(line) {
            self.kept_workers.insert(master, (now, workers.clone()));
        }
        if let Some((worker, (_, kept))) = logs::registered_worker(line).zip(self.kept_workers.get_mut(&master)) {
            kept.remove(worker);
        }
    }

    /// The bug that can have made a master forget this change before that time.
    fn forgets(&self, change: &Operation, by: SimTime) -> Option<Bug> {
        let acknowledged = change.returned().filter(|_| change.call.changes())?;
        self.forgotten.iter().find(|(_, time)| time.contains(&acknowledged) && *time.end() <= by).map(|(bug, _)| *bug)
    }

    /// Takes out of the record what these bugs may have made a master forget. They then explain nothing more, so that whatever the
    /// oracles still find is another bug. Returns whether there was anything to take out.
    pub fn discount_forgotten(&mut self, is_known: impl Fn(Bug) -> bool, record: &mut RunRecord) -> bool {
        let times = Vec::from_iter(self.forgotten.extract_if(.., |(bug, _)| is_known(*bug)));

        let mut paths = BTreeSet::new();
        for change in record.history.iter_mut().filter(|op| op.call.changes()) {
            let Some(returned) = change.returned() else { continue };
            if times.iter().any(|(_, time)| *time.start() <= returned && change.invoked <= *time.end()) {
                change.outcome =
                    Outcome::Unknown { returned, error: "a known bug may have undone it".into(), documented: true };
                paths.insert(change.call.path().to_owned());
                if let Call::Rename { to, .. } = &change.call {
                    paths.insert(to.clone());
                }
            }
        }

        // Clients have seen such a change for a while, and a mount may have cached it. The bytes of reads are still judged.
        let is_touched = |seen: &str| paths.iter().any(|path| path == seen || split(path).0 == seen);
        record.history.retain(|op| !matches!(&op.call, Call::Stat { path } | Call::List { path } if is_touched(path)));
        if let Some(tree) = &mut record.final_tree {
            tree.unreadable.retain(|file| !paths.contains(&file.path));
        }

        !times.is_empty()
    }

    pub fn diagnose(&self, violation: &Violation, history: &[Operation]) -> Option<Bug> {
        match violation {
            Violation::LostAckedWrite { write: change, .. }
            | Violation::ResurrectedEntry { removed_by: change, .. } => self.forgets(change, SimTime::NEVER),
            Violation::StaleRead { read, missed, .. } => self.forgets(missed, read.returned()?),
            Violation::NotLinearizable { operation, .. } => {
                let path = operation.call.path();
                let is_related =
                    |other: &str| within(path, other) || split(other).0 == path || split(other).1 == split(path).1;
                let mut related = history.iter().filter(|change| is_related(change.call.path()));
                related.find_map(|change| self.forgets(change, operation.returned()?))
            }
            Violation::TwoLeadersOneTerm { second, term, .. } => {
                self.blank_elections.contains(&(second.clone(), *term)).then_some(Bug::EmptyJournalVotesTwice)
            }
            Violation::NotRecovered { seen, since, .. } if let Some(directory) = seen.strip_suffix(LISTING_HANGS) => {
                history
                    .iter()
                    .any(|rename| self.keeps_locked(rename, directory, *since))
                    .then_some(Bug::RenameKeepsLock)
            }
            Violation::NotRecovered { seen, .. } => {
                seen.split("; ").all(|lack| lack.ends_with(UNRESOLVED)).then_some(Bug::FollowerStaysOut)
            }
            Violation::OperationStuck { operation, .. } => {
                let is_cause = |rename: &Operation| self.keeps_locked(rename, operation.call.path(), operation.invoked);
                history.iter().any(is_cause).then_some(Bug::RenameKeepsLock)
            }
            // The bytes are those of another file.
            Violation::WrongVersion { read, .. } => {
                let Call::Read { file, .. } = read.call else { return None };
                (*self.old_blocks.get(self.containers.get(&file)?)? <= read.returned()?)
                    .then_some(Bug::OldBlockIsServed)
            }
            Violation::UnexplainedExit { event, .. } if event.contains(TORN_ENTRY) => Some(Bug::TornLogEntry),
            Violation::UnexplainedExit { event, .. } => {
                event.contains(logs::WEB_PORT_IN_USE).then_some(Bug::WebPortIsInUse)
            }
            Violation::LostAckedBytes { write, error, .. } if error.contains(NO_LOCATION) => {
                let Call::Complete { file, .. } = write.call else { return None };
                (write.returned()? <= *self.unreported_blocks.get(self.containers.get(&file)?)?)
                    .then_some(Bug::LocationsAreForgotten)
            }
            _ => None,
        }
    }

    /// Whether a call on this path, from this time on, needs the target of a rename that a leader could no longer
    /// journal.
    fn keeps_locked(&self, rename: &Operation, path: &str, since: SimTime) -> bool {
        let Call::Rename { to, .. } = &rename.call else { return false };
        let was_cut_short = |time: &RangeInclusive<SimTime>| {
            rename.invoked <= *time.end()
                && rename.returned().is_none_or(|at| at >= *time.start())
                && *time.end() <= since
        };
        [to.as_str(), split(to).0].contains(&path) && self.depositions.iter().any(was_cut_short)
    }
}

impl Runner<'_, Upstream<'_>> {
    /// A master that leads a second time has forgotten where the blocks are, and does not ask its workers again.
    pub(super) fn note_unreported_blocks(&mut self) {
        let kept = self.watch.last_leader().and_then(|leader| self.system.causes.kept_workers.get(&leader));
        let Some((since, addresses)) = kept.cloned() else { return };

        for worker in self.cluster.of(Role::Worker) {
            if addresses.contains(&self.address_of(worker)) {
                let files = self.files_of(worker);
                self.system.causes.unreported_blocks.extend(containers_of(&files).map(|container| (container, since)));
            }
        }
    }

    /// Looks at the masters for the causes of known bugs.
    pub(super) fn follow_causes(&mut self, now: SimTime) {
        let faults = self.faults.injector.count();
        let has_new_fault = std::mem::replace(&mut self.system.causes.faults, faults) != faults;
        if self.system.parts.mount
            && self.system.clients.has_begun()
            && (has_new_fault || !self.faults.none() || !self.together())
        {
            self.system.closes.disturbed.insert(now);
        }

        let rollbacks = self.system.losses.rollbacks() + self.system.causes.forgotten.len();
        if std::mem::replace(&mut self.system.causes.rollbacks, rollbacks) != rollbacks {
            let files = Vec::from_iter(self.cluster.of(Role::Worker).flat_map(|worker| self.files_of(worker)));
            for container in containers_of(&files) {
                self.system.causes.old_blocks.entry(container).or_insert(now);
            }
        }

        let serving = self.watch.leader().filter(|_| self.led());
        let members = &self.cluster.members;
        let Upstream { causes, losses, unresolved, .. } = &mut self.system;
        let running = Vec::from_iter(self.cluster.of(Role::Master).filter(|master| members[*master].running()));

        let led = std::mem::take(&mut causes.leaders);
        for &master in &running {
            let role = members[master].observer.look(|facts| facts.role);
            let in_touch = causes.in_touch.get(&master).map_or(Duration::ZERO, |at| at.elapsed());
            let absence = SimTime::ZERO + in_touch.saturating_sub(SHORT)..=now;

            match (led.contains(&master), role) {
                (false, Raft::Leader) if causes.had_blank_voter => {
                    let term = members[master].observer.look(|facts| facts.term);
                    causes.blank_elections.insert((members[master].plan.name.clone(), term));
                    causes.forgotten.push((Bug::EmptyJournalLosesWrites, absence));
                }
                (true, Raft::Follower) => causes.depositions.push(absence),
                _ => {}
            }
            if role == Raft::Leader {
                causes.leaders.push(master);
            }

            let hears =
                |leader: usize| leader == master || self.faults.talk(members[leader].host, members[master].host);
            let is_following = role != Raft::Down && !losses.blank.contains(&master) && !unresolved.contains(&master);
            if members[master].life == Life::Up && is_following && serving.is_some_and(hears) {
                causes.in_touch.insert(master, now);
            }
        }
        causes.had_blank_voter = running.len() > 1 && running.iter().any(|master| losses.blank.contains(master));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::history::{Answer, Refusal};
    use crate::oracle::testing::{History, at};

    #[test]
    fn an_unreadable_file_has_a_bugs_name_only_if_a_kept_worker_has_had_its_block_since_before_the_election() {
        let mut causes = Causes::default();
        causes.containers.extend([(InodeId(7), 1), (InodeId(8), 2)]);
        causes.unreported_blocks.insert(1, at(50));

        for (file, closed, error, want) in [
            (7, 40, NO_LOCATION, Some(Bug::LocationsAreForgotten)),
            (7, 60, NO_LOCATION, None),
            (8, 40, NO_LOCATION, None),
            (7, 40, "checksum", None),
        ] {
            let mut history = History::default();
            history.complete("/f", file, 10).span(closed - 1, closed).acked(1);

            let write = Box::new(history.ops[0].clone());
            let lost = Violation::LostAckedBytes { write, path: "/f".into(), error: error.into() };
            assert_eq!(causes.diagnose(&lost, &history.ops), want, "{file} {closed} {error}");
        }
    }

    #[test]
    fn a_worker_that_registers_again_is_not_kept() {
        let mut causes = Causes::default();
        let workers = BTreeSet::from(["w-0", "w-1"].map(String::from));

        causes.read(0, "INFO AlluxioMasterProcess: Primary started", &workers, at(5));
        causes.read(0, "INFO DefaultBlockMaster: Worker successfully registered: host=w-0,", &workers, at(6));

        assert_eq!(causes.kept_workers[&0], (at(5), BTreeSet::from(["w-1".into()])));
    }

    #[test]
    fn a_lost_write_has_a_bugs_name_only_if_it_was_made_in_that_bugs_time() {
        let mut causes = Causes::default();
        causes.note_unsynced(at(100_000));

        for (acknowledged, want) in [(60_000, None), (90_000, Some(Bug::UnsyncedJournal)), (110_000, None)] {
            let mut history = History::default();
            history.create("/f").span(acknowledged - 1, acknowledged).acked(1);
            let lost = Violation::LostAckedWrite {
                write: Box::new(history.ops[0].clone()),
                path: "/f".into(),
                evidence: String::new(),
            };
            assert_eq!(causes.diagnose(&lost, &history.ops), want, "{acknowledged}");
        }
    }

    #[test]
    fn a_forgotten_change_hides_no_later_contradiction() {
        let mut history = History::default();
        for (path, ms) in [("/forgotten", 90_000), ("/other", 110_000)] {
            history.create(path).span(ms, ms + 1).acked(ms);
            history.stat(path).span(ms + 15_000, ms + 15_001).acked_with(ms + 1, Answer::Refused(Refusal::NotFound));
        }
        let mut record = RunRecord { history: history.ops, ..RunRecord::default() };
        let mut causes = Causes::default();
        causes.note_unsynced(at(100_000));

        assert!(causes.discount_forgotten(|_| true, &mut record));
        let found = crate::oracle::judge::judge(&record).violations;
        assert!(found[0].to_string().contains("/other"), "{found:?}");
        assert_eq!(causes.diagnose(&found[0], &record.history), None);
    }

    #[test]
    fn a_second_leader_has_a_bugs_name_for_all_of_the_term_that_an_empty_journal_gave_it() {
        let mut causes = Causes::default();
        causes.blank_elections.insert(("m-2".into(), 2));

        for (second, term, want) in [("m-2", 2, Some(Bug::EmptyJournalVotesTwice)), ("m-2", 3, None), ("m-0", 2, None)]
        {
            let both =
                Violation::TwoLeadersOneTerm { term, first: "m-1".into(), second: second.into(), at: at(90_000) };
            assert_eq!(causes.diagnose(&both, &[]), want, "{second} {term}");
        }
    }

    #[test]
    fn a_scan_that_hangs_has_a_bugs_name_only_at_the_target_of_a_rename_that_was_cut_short() {
        let mut history = History::default();
        history.rename("/a/f", "/b/f").span(10, 30).acked(1);
        history.rename("/a/g", "/c/g").span(1, 2).acked(2);
        let causes = Causes { depositions: vec![at(10)..=at(25)], ..Causes::default() };

        for (directory, want) in [("/b", Some(Bug::RenameKeepsLock)), ("/a", None), ("/c", None)] {
            let seen = format!("{directory}{LISTING_HANGS}");
            let hang = Violation::NotRecovered { wanted: String::new(), seen, since: at(60), at: at(180) };
            assert_eq!(causes.diagnose(&hang, &history.ops), want, "{directory}");
        }
    }

    #[test]
    fn a_follower_that_stays_out_hides_no_other_missing_member() {
        let diagnose = |seen: String| {
            Causes::default()
                .diagnose(&Violation::NotRecovered { wanted: String::new(), seen, since: at(0), at: at(1) }, &[])
        };
        assert_eq!(diagnose(format!("m-1 has not joined: {UNRESOLVED}")), Some(Bug::FollowerStaysOut));
        assert_eq!(diagnose(format!("w-0 does not run; m-1 has not joined: {UNRESOLVED}")), None);
        assert_eq!(diagnose("m-1 has not joined".into()), None);
    }
}
