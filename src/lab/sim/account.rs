//! The way from the faults to a failure, in sentences: the path of a lost write, or else what power losses have undone.
//!
//! Each sentence says only what the simulator has seen. No verdict and no signature depends on it.

use std::collections::BTreeSet;

use stormglass_rt::__private::masked;

use super::Sim;
use super::effects::Origin;
use super::failure::{Evidence, Failure, FailureKind};
use super::past::PastFault;
use super::step::StepKind;
use super::trail::Copy;
use crate::base::{HostId, SimTime, visible_line};
use crate::harness::step_kinds::{OnDisk, OnProcess};
use crate::harness::wording::counted;
use crate::markers::{Exchange, LostWrite};
use crate::world::disk::Undone;

/// A path names so many files, and so many faults.
const FILES: usize = 5;
const FAULTS: usize = 4;
/// A failure without a lost write names so many power losses, the latest ones.
const POWER_LOSSES: usize = 2;
/// Characters of an operation in a sentence.
const WIDTH: usize = 80;

/// What a fault has done to the hosts that had a write.
struct Blow {
    at: SimTime,
    sentence: String,
    /// The places of the copies that it has destroyed.
    destroyed: Vec<usize>,
    /// Whether such a fault can lose data by itself.
    is_destructive: bool,
}

/// One lost write, while its path is told.
struct Path<'a> {
    sim: &'a Sim,
    write: &'a Exchange,
    /// When the loss showed.
    until: SimTime,
    answerer: Option<HostId>,
    copies: Vec<Copy>,
    /// The answerer, and the hosts of the copies.
    holders: BTreeSet<HostId>,
}

fn brief(exchange: &Exchange) -> String {
    let call = masked(&exchange.call);
    match call.char_indices().nth(WIDTH) {
        Some((end, _)) => format!("{}…", &call[..end]),
        None => call.into_owned(),
    }
}

fn ends_processes(fault: &PastFault) -> bool {
    let on_process = StepKind::named(fault.kind).map(|kind| kind.properties.process);
    matches!(on_process, Some(OnProcess::StopsInOrder | OnProcess::KillsOne | OnProcess::Kills | OnProcess::CutsPower))
}

fn effect_on_disk(fault: &PastFault) -> OnDisk {
    StepKind::named(fault.kind).map_or(OnDisk::Nothing, |kind| kind.properties.disk)
}

impl Path<'_> {
    fn name(&self, host: HostId) -> String {
        self.sim.lab.world.host_name(host)
    }

    fn acknowledgement(&self) -> String {
        let Exchange { host, began, answered, .. } = self.write;
        let start = format!("`{}` began `{}` at {began:.6}", self.name(*host), brief(self.write));

        match self.answerer {
            Some(answerer) => {
                format!("{start}, and had the acknowledgement of `{}` at {answered:.6}", self.name(answerer))
            }
            None => format!("{start}, and it was acknowledged at {answered:.6} without a message from another host"),
        }
    }

    fn describe_copy(&self, copy: &Copy) -> String {
        let name = self.name(copy.host);
        let is_power_loss = |fault: &&PastFault| {
            effect_on_disk(fault) == OnDisk::DropsUnsynced && fault.hosts.contains(&name) && fault.from >= copy.written
        };
        let power_loss = self.sim.reporter.past_faults().iter().find(is_power_loss).map(|fault| fault.from);

        let sync = match (copy.synced.filter(|synced| power_loss.is_none_or(|at| *synced <= at)), power_loss) {
            (Some(at), _) if at <= self.write.answered => {
                format!("synced that file at {at:.6}, before the acknowledgement")
            }
            (Some(at), _) => format!("synced that file only at {at:.6}, after the acknowledgement"),
            (None, Some(_)) => "did not sync that file before its power loss".into(),
            (None, None) => "never synced that file".into(),
        };
        format!("meanwhile `{name}` wrote {} at {:.6}, and {sync}", copy.path, copy.written)
    }

    fn storage(&self) -> Vec<String> {
        if self.copies.is_empty() {
            return vec!["no host made a write call to a data file before that acknowledgement".into()];
        }

        let mut sentences = Vec::from_iter(self.copies.iter().take(FILES).map(|copy| self.describe_copy(copy)));
        if self.copies.len() > FILES {
            sentences.push(format!("the hosts wrote {} more files in that time", self.copies.len() - FILES));
        }
        sentences
    }

    fn places_of_copies(&self, is_meant: impl Fn(&Copy) -> bool) -> Vec<usize> {
        (0..self.copies.len()).filter(|place| is_meant(&self.copies[*place])).collect()
    }

    fn power_losses(&self) -> Vec<Blow> {
        let mut blows = Vec::new();

        for files in self.sim.lab.disks.undone() {
            let Undone { at, host, .. } = files[0];
            if !self.holders.contains(&host) || at < self.write.began || at > self.until {
                continue;
            }

            let mut files = Vec::from_iter(&files);
            files.sort_by_key(|undone| self.copies.iter().all(|copy| copy.file != undone.file));

            let destroyed = self.places_of_copies(|copy| {
                let has_lost = |undone: &&Undone| {
                    undone.file == copy.file && copy.bytes.iter().any(|bytes| undone.has_lost(bytes))
                };
                files.iter().any(has_lost)
            });
            let sentence = Undone::sentence(&self.name(host), &files).unwrap_or_default();
            blows.push(Blow { at, sentence, destroyed, is_destructive: true });
        }
        blows
    }

    fn restores(&self) -> Vec<Blow> {
        let mut blows = Vec::new();

        for restore in self.sim.reporter.all_restores() {
            let is_on_holder = self.holders.iter().any(|host| self.name(*host) == restore.target);
            if is_on_holder && restore.at <= self.until && restore.may_undo(self.write.began, self.write.answered) {
                let destroyed = self.places_of_copies(|copy| self.name(copy.host) == restore.target);
                blows.push(Blow { at: restore.at, sentence: restore.describe(), destroyed, is_destructive: true });
            }
        }
        blows
    }

    fn other_fault(&self, fault: &PastFault) -> Option<Blow> {
        let PastFault { text, from, .. } = fault;
        let is_of_checks = Origin { kind: fault.kind, step: None }.is_of_checks();
        let is_on_volumes = matches!(effect_on_disk(fault), OnDisk::Restores | OnDisk::TakesSnapshot);
        let holder = *self.holders.iter().find(|host| fault.hosts.contains(&self.name(**host)))?;
        if is_of_checks || is_on_volumes || fault.until < self.write.began || *from > self.until {
            return None;
        }

        let is_before = *from < self.write.began;
        let sentence = if is_before {
            format!("`{text}` had been in force since {from:.6}")
        } else if !ends_processes(fault) {
            format!("`{text}` came at {from:.6}")
        } else {
            let files = match self.sim.trail.last_write(holder, self.write.began, *from) {
                _ if !self.copies.is_empty() => String::new(),
                Some((file, at)) => format!(", which had last written {file} at {at:.6}"),
                None => ", which had still made no write call to a data file".into(),
            };
            format!("`{text}` at {from:.6} stopped `{}`{files}", self.name(holder))
        };

        let harms_disk = matches!(effect_on_disk(fault), OnDisk::FailsCalls | OnDisk::DamagesFile);
        let is_destructive = is_before || harms_disk || ends_processes(fault);
        Some(Blow { at: *from, sentence, destroyed: Vec::new(), is_destructive })
    }

    /// Up to the fault that has destroyed the last copy. Without a destructive fault, a partition may have moved the leader.
    fn faults(&self) -> Vec<String> {
        let mut blows = self.power_losses();
        let times_of_power_losses = Vec::from_iter(blows.iter().map(|blow| blow.at));

        blows.extend(self.restores());
        for fault in self.sim.reporter.past_faults() {
            let is_told =
                effect_on_disk(&fault) == OnDisk::DropsUnsynced && times_of_power_losses.contains(&fault.from);
            blows.extend(self.other_fault(&fault).filter(|_| !is_told));
        }
        if blows.iter().any(|blow| blow.is_destructive && blow.at >= self.write.began) {
            blows.retain(|blow| blow.is_destructive);
        }
        blows.sort_by_key(|blow| blow.at);
        // A partition has a fault for each of its links.
        blows.dedup_by(|later, earlier| later.at == earlier.at && !later.is_destructive && !earlier.is_destructive);

        let mut left = BTreeSet::from_iter(0..self.copies.len());
        let mut sentences = Vec::new();
        let mut untold = 0;
        for Blow { sentence, destroyed, .. } in blows {
            left.retain(|place| !destroyed.contains(place));
            if left.is_empty() && !destroyed.is_empty() {
                sentences.push(format!("{sentence}; that destroyed the last of those copies"));
                return sentences;
            }

            if sentences.len() < FAULTS || !destroyed.is_empty() {
                sentences.push(sentence);
            } else {
                untold += 1;
            }
        }

        if untold > 0 {
            sentences.push(format!("{} hit these hosts", counted(untold, "more fault", "more faults")));
        }
        if sentences.is_empty() && !self.holders.is_empty() {
            sentences.push("no fault hit any of these hosts from then on".into());
        }
        sentences.extend(left.first().map(|place| self.describe_survivor(&self.copies[*place])));
        sentences
    }

    fn describe_survivor(&self, copy: &Copy) -> String {
        format!(
            "no power loss or restore undid that write of `{}` to {}; so it held other data, or the change was lost in \
             another way, as in a recovery or a failover",
            self.name(copy.host),
            copy.path
        )
    }

    fn wrong_answer(&self, read: &Exchange) -> String {
        let when = format!("`{}` began at {:.6}, and got the wrong answer", brief(read), read.began);
        match self.sim.trail.answerer(read) {
            Some(host) if self.holders.contains(&host) => format!("{when} from `{}`", self.name(host)),
            Some(host) => format!(
                "{when} from `{}`, which had not written that change to a file by its acknowledgement",
                self.name(host)
            ),
            None => when,
        }
    }
}

impl Sim {
    /// `noted` is the write that a check of a history has last found to be lost. A run without a failure may have one too.
    pub(crate) fn account(&self, failure: Option<&Failure>, noted: Option<&LostWrite>) -> Vec<String> {
        let lost = match failure.map(|failure| &failure.evidence) {
            Some(Evidence::Finding(finding)) => finding.lost_write.as_deref(),
            Some(Evidence::Said(_)) | None => noted,
            Some(_) => None,
        };

        let sentences = match lost.filter(|lost| self.trail.reaches_back_to(lost.write.began)) {
            Some(lost) => self.path_of(lost),
            None => failure.map(|failure| self.undone_before(failure)).unwrap_or_default(),
        };
        sentences.iter().map(|sentence| visible_line(&masked(sentence)).into_owned()).collect()
    }

    fn path_of(&self, LostWrite { write, read }: &LostWrite) -> Vec<String> {
        let answerer = self.trail.answerer(write);
        let copies = self.trail.copies(write);
        let holders = copies.iter().map(|copy| copy.host).chain(answerer).collect();
        let until = read.as_ref().map_or(self.lab.now(), |read| read.answered);
        let path = Path { sim: self, write, until, answerer, copies, holders };

        let mut sentences = vec![path.acknowledgement()];
        sentences.extend(path.storage());
        sentences.extend(path.faults());
        sentences.extend(read.iter().map(|read| path.wrong_answer(read)));
        sentences
    }

    /// A host that has failed after a power loss of its own is told only of those.
    fn undone_before(&self, failure: &Failure) -> Vec<String> {
        if ![FailureKind::Violation, FailureKind::Crash].contains(&failure.kind) {
            return Vec::new();
        }

        let name_of = |files: &[Undone]| self.lab.world.host_name(files[0].host);
        let is_own = |files: &Vec<Undone>| failure.host == Some(name_of(files));

        let mut all = self.lab.disks.undone();
        if all.iter().any(is_own) {
            all.retain(is_own);
        }

        let latest = &all[all.len().saturating_sub(POWER_LOSSES)..];
        latest.iter().filter_map(|files| Undone::sentence(&name_of(files), &Vec::from_iter(files))).collect()
    }
}
