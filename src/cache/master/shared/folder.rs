//! The shared journal's files, all in one directory.
//!
//! | name | what |
//! |---|---|
//! | `N-owner.claim` | the start of a log whose writer claims number `N` |
//! | `N-owner.open` | the log that is written now |
//! | `N-owner.log` | one that no leader writes any more |
//! | `N.checkpoint` | all that came before log `N` |
//! | `_format_…` | an empty marker; a different timestamp means a different journal |
//!
//! Rules: a number belongs to one log for ever, and a name to one owner: what a deposed leader still sends finds no file, and never
//! another's. A log is final once the next number is taken. HDFS renames at once or not at all, and lets one client at a time append
//! to a file, whatever its name becomes meanwhile.
//!
//! Concurrent claimants see each other's claims, and at least one retries. A leader that gets no response from HDFS closes its own log as
//! a successor would, because it cannot know what was written.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use stormglass_planted::Bug;
use stormglass_planted::reachable;
use stormglass_planted::thresholds::Threshold;

use super::SharedJournal;
use crate::rt::chance;
use crate::rt::time::{Duration, Instant, sleep};
use crate::ufs::hdfs::{Hdfs, HdfsError, HdfsUrl};

/// Most of a checkpoint that is read at once.
const READ_BYTES: u64 = 8 << 20;
/// Between two looks whether somebody still writes.
const LEASE_RETRY: Duration = Duration::from_secs(1);
/// Then the takeover fails, and another master tries. HDFS ends the lease of a dead writer after 60 s.
const LEASE_WAIT: Duration = Duration::from_secs(90);

/// What becomes of a log, as its name ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Claim,
    Open,
    Log,
}

/// One log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Log {
    pub(super) number: u64,
    /// Chosen by whoever wants it.
    owner: u64,
    stage: Stage,
    /// Bytes, when it was looked at.
    pub(super) length: u64,
}

impl Log {
    fn parse(name: &str, length: u64) -> Option<Self> {
        let (stem, stage) = name.split_once('.')?;
        let (number, owner) = stem.split_once('-')?;
        let stage = match stage {
            "claim" => Stage::Claim,
            "open" => Stage::Open,
            "log" => Stage::Log,
            _ => return None,
        };
        Some(Self { number: number.parse().ok()?, owner: u64::from_str_radix(owner, 16).ok()?, stage, length })
    }

    /// What it is called at a stage.
    fn name(&self, stage: Stage) -> String {
        let ends = match stage {
            Stage::Claim => "claim",
            Stage::Open => "open",
            Stage::Log => "log",
        };
        format!("{:010}-{:016x}.{ends}", self.number, self.owner)
    }
}

/// What formatting left: another mark is another journal.
pub(super) type Mark = Option<String>;

/// What the directory held at one moment.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) formatted: Mark,
    pub(super) logs: BTreeMap<u64, Log>,
    /// The newest checkpoint.
    pub(super) checkpoint: Option<u64>,
    /// Logs that somebody wants to begin.
    claims: Vec<Log>,
}

impl Contents {
    fn of(names: impl Iterator<Item = (String, u64)>) -> Self {
        let mut found = Self::default();
        for (name, length) in names {
            if name.starts_with(SharedJournal::FORMATTED) {
                found.formatted = Some(name);
                continue;
            }
            match Log::parse(&name, length) {
                Some(log) if log.stage == Stage::Claim => found.claims.push(log),
                Some(log) => drop(found.logs.insert(log.number, log)),
                None => {
                    let covered = name.strip_suffix(".checkpoint").and_then(|number| number.parse().ok());
                    found.checkpoint = found.checkpoint.max(covered);
                }
            }
        }
        found
    }

    /// The highest number that was ever taken, as far as this tells.
    pub(super) fn last(&self) -> u64 {
        let logs = self.logs.last_key_value().map_or(0, |(last, _)| *last);
        logs.max(self.checkpoint.unwrap_or(1) - 1)
    }
}

/// The directory.
pub(super) struct Folder {
    hdfs: Hdfs,
    dir: HdfsUrl,
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.dir.fmt(f)
    }
}

impl Folder {
    pub(super) fn new(dir: HdfsUrl) -> Self {
        Self { hdfs: Hdfs::default(), dir }
    }

    fn place(&self, log: &Log, stage: Stage) -> HdfsUrl {
        self.dir.child(&log.name(stage))
    }

    pub(super) fn checkpoint(&self, before: u64) -> HdfsUrl {
        self.dir.child(&format!("{before:010}.checkpoint"))
    }

    /// The name of a log, for messages.
    pub(super) fn name(&self, log: &Log) -> String {
        self.place(log, log.stage).to_string()
    }

    /// Everything, at one moment.
    pub(super) async fn look(&self) -> Result<Contents, HdfsError> {
        match self.hdfs.list(&self.dir).await {
            Ok(files) => Ok(Contents::of(files.into_iter().map(|file| (file.name, file.length)))),
            Err(error) if error.is_missing() => Ok(Contents::default()),
            Err(error) => Err(error),
        }
    }

    /// Part of a log, which has that: from which byte on, and how many.
    pub(super) async fn read(&self, log: &Log, (offset, length): (u64, u64)) -> Result<Bytes, HdfsError> {
        let mut read = self.hdfs.read(&self.place(log, log.stage), offset, length).await;
        if log.stage == Stage::Open && read.as_ref().is_err_and(HdfsError::is_missing) {
            read = self.hdfs.read(&self.place(log, Stage::Log), offset, length).await;
        }
        match read {
            Ok(bytes) if (bytes.len() as u64) < length => {
                Err(HdfsError::Silent(format!("{} of {length} bytes of {}", bytes.len(), self.name(log))))
            }
            read => read,
        }
    }

    /// Takes the next number of the journal with that mark, with a log that begins so. None if another master wants it too, or was
    /// faster, or if the journal is another one by now.
    pub(super) async fn claim(&self, number: u64, begins: Bytes, mark: &Mark) -> Result<Option<Log>, HdfsError> {
        let owner = chance::stream("log").bits();
        let own = Log { number, owner, stage: Stage::Claim, length: begins.len() as u64 };
        self.hdfs.create(&self.place(&own, Stage::Claim), begins).await?;
        // Each looks after it has said what it wants: of two, one at least sees the other.
        let now = self.look().await?;
        let alone = now.claims.iter().all(|claim| claim.number != number || claim.owner == owner);
        if now.formatted == *mark && now.last() < number && alone && self.step(&own, Stage::Open).await? {
            return Ok(Some(Log { stage: Stage::Open, ..own }));
        }
        self.hdfs.delete(&self.place(&own, Stage::Claim)).await?;
        Ok(None)
    }

    /// Gives a log the name of another stage. Gives whether it was as it is said to be.
    async fn step(&self, log: &Log, to: Stage) -> Result<bool, HdfsError> {
        self.hdfs.rename(&self.place(log, log.stage), &self.place(log, to)).await
    }

    /// Appends to the log that this master claimed.
    pub(super) async fn append(&self, log: &Log, frame: Bytes) -> Result<(), HdfsError> {
        self.hdfs.append(&self.place(log, Stage::Open), frame).await
    }

    /// Whether a log still has the name that it is written under.
    pub(super) async fn is_open(&self, log: &Log) -> Result<bool, HdfsError> {
        match self.hdfs.status(&self.place(log, Stage::Open)).await {
            Ok(_) => Ok(true),
            Err(error) if error.is_missing() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Takes the name away that a log is written under. Gives whether it had it.
    pub(super) async fn close(&self, log: &Log) -> Result<bool, HdfsError> {
        self.step(log, Stage::Log).await
    }

    /// Makes sure that nobody writes any log any more, and gives the last number that was taken.
    pub(super) async fn fence(&self) -> Result<u64, HdfsError> {
        let contents = loop {
            let contents = self.look().await?;
            let open: Vec<&Log> = contents.logs.values().filter(|log| log.stage == Stage::Open).collect();
            if Bug::DeposedWriter.is_planted() || contents.claims.is_empty() && open.is_empty() {
                break contents;
            }
            for claim in &contents.claims {
                self.hdfs.delete(&self.place(claim, Stage::Claim)).await?;
            }
            for log in open {
                self.close(log).await?;
            }
            // What was a claim may be a log by now.
        };
        let last = contents.logs.last_key_value().map(|(_, last)| last);
        if let Some(last) = last.filter(|_| !Bug::LastWriteMissed.is_planted() && !Bug::DeposedWriter.is_planted()) {
            let since = Instant::now();
            // A write that found the file under its old name goes on. HDFS lets nobody else append before it has ended.
            while let Err(error) = self.hdfs.append(&self.place(last, Stage::Log), Bytes::new()).await {
                if !error.is_leased() || since.elapsed() >= LEASE_WAIT {
                    return Err(error);
                }
                tracing::info!(log = last.number, "waits for a write that is under way");
                reachable!(WriteWaitedOut);
                sleep(LEASE_RETRY).await;
            }
        }
        Ok(contents.last())
    }

    /// The checkpoint of all that came before a log.
    pub(super) async fn load(&self, before: u64) -> Result<Vec<u8>, HdfsError> {
        let place = self.checkpoint(before);
        let length = self.hdfs.status(&place).await?.length;
        let mut all = Vec::new();
        while (all.len() as u64) < length {
            let part = self
                .hdfs
                .read(&place, all.len() as u64, Threshold::SharedRead.piece(READ_BYTES, length - all.len() as u64))
                .await?;
            if part.is_empty() {
                return Err(HdfsError::Silent(format!("{place} ends early")));
            }
            all.extend_from_slice(&part);
        }
        Ok(all)
    }

    /// Writes a checkpoint aside, gives it its name, and then removes what it covers.
    pub(super) async fn save(&self, before: u64, checkpoint: Bytes, mark: &Mark) -> Result<(), HdfsError> {
        if Bug::CheckpointLast.is_planted() {
            self.purge(before).await?;
        }
        let aside = self.dir.child(&format!("{before:010}-{:016x}.aside", chance::stream("checkpoint").bits()));
        self.hdfs.create(&aside, checkpoint).await?;
        if self.look().await?.formatted != *mark {
            // Numbers are given anew there: what this one covers is not what stands under them.
            return self.hdfs.delete(&aside).await.map(drop);
        }
        if !self.hdfs.rename(&aside, &self.checkpoint(before)).await? {
            self.hdfs.delete(&aside).await?;
        }
        self.purge(before).await
    }

    async fn purge(&self, before: u64) -> Result<(), HdfsError> {
        for file in self.hdfs.list(&self.dir).await? {
            let number = file.name.split(['-', '.']).next().and_then(|number| number.parse::<u64>().ok());
            if number.is_some_and(|number| number < before) {
                self.hdfs.delete(&self.dir.child(&file.name)).await?;
            }
        }
        Ok(())
    }

    /// Removes all that is there and leaves an empty journal: `tachyon format`.
    pub(super) async fn format(&self, now_ms: u64) -> Result<(), HdfsError> {
        self.hdfs.delete(&self.dir).await?;
        self.hdfs.make_dirs(&self.dir).await?;
        let mark = self.dir.child(&format!("{}{now_ms}", SharedJournal::FORMATTED));
        self.hdfs.create(&mark, Bytes::new()).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_what_is_taken() {
        let cases: [(&[&str], &str); 4] = [
            (&["_format_1"], "[] claims [] last 0"),
            (&["0000000001-0a.log", "0000000002-ff.open"], "[(1, Log), (2, Open)] claims [] last 2"),
            (&["0000000002-ff.log", "0000000002-0a.claim", "0000000003-0b.claim"], "[(2, Log)] claims [2, 3] last 2"),
            // A log that a checkpoint covers is gone, and its number is not.
            (&["0000000003-0a.claim", "0000000004.checkpoint", "0000000005-ff.aside"], "[] claims [3] last 3"),
        ];
        for (names, want) in cases {
            let found = Contents::of(names.iter().map(|name| ((*name).to_owned(), 7)));
            let logs: Vec<_> = found.logs.values().map(|log| (log.number, log.stage)).collect();
            let claims: Vec<_> = found.claims.iter().map(|claim| claim.number).collect();
            assert_eq!(format!("{logs:?} claims {claims:?} last {}", found.last()), want);
        }
    }
}
