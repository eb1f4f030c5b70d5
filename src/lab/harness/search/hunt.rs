//! A hunt: numbered runs on all cores, until the time is over or enough have failed.
//!
//! Each result is appended to a log at once, so a hunt that was killed resumes where it stopped.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::files;
use super::shard::Shard;

/// The log's name in a hunt's folder.
pub const LOG: &str = "hunt.jsonl";

/// When a hunt ends, and which of its runs this machine does.
#[derive(Debug, Default, Clone, Copy)]
pub struct Limits {
    /// Wall-clock time after which no run starts.
    pub time: Option<Duration>,
    /// Runs of all shards together.
    pub runs: Option<u64>,
    /// Failed runs.
    pub failures: Option<u64>,
    /// This machine's shard.
    pub shard: Option<Shard>,
}

/// Hands out the numbers of runs within the limits.
pub struct Hunt {
    limits: Limits,
    before: Duration,
    began: Instant,
    failed: AtomicU64,
}

impl Hunt {
    /// `before` is the time that a resumed hunt has spent already.
    pub fn new(limits: Limits, before: Duration) -> Self {
        Self { limits, before, began: Instant::now(), failed: AtomicU64::new(0) }
    }

    /// Wall-clock time so far.
    pub fn spent(&self) -> Duration {
        self.before + self.began.elapsed()
    }

    /// Counts a failed run.
    pub fn fail(&self) {
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether its time is over, or enough runs have failed.
    pub(crate) fn is_over(&self) -> bool {
        let Limits { time, failures, .. } = self.limits;
        time.is_some_and(|time| self.spent() >= time)
            || failures.is_some_and(|most| self.failed.load(Ordering::Relaxed) >= most.max(1))
    }

    /// The numbers of this shard's runs. The limits are checked as each is taken.
    pub fn numbers(&self) -> impl Iterator<Item = u64> + Send {
        let Limits { runs, shard, .. } = self.limits;
        let within = move |number: &u64| !self.is_over() && runs.is_none_or(|runs| *number < runs);
        (0u64..).take_while(within).filter(move |number| shard.is_none_or(|shard| shard.has(*number)))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line<H, R> {
    Hunt(H),
    Run {
        number: u64,
        /// Milliseconds since the hunt began, without pauses.
        at: u64,
        #[serde(flatten)]
        record: R,
    },
    End {},
}

/// A hunt as its log has it: a header `H` that identifies it, and a record `R` for each run.
pub struct Logged<H, R> {
    /// What was hunted.
    pub header: H,
    /// The runs, with their numbers.
    pub runs: Vec<(u64, R)>,
    /// When each of them ended.
    pub times: Vec<Duration>,
    /// Wall-clock time up to the last run.
    pub spent: Duration,
    /// Whether it reached its limits.
    pub ended: bool,
}

/// The last hunt in a folder's log. A line that was cut short is skipped.
pub fn last<H: DeserializeOwned, R: DeserializeOwned>(folder: &Path) -> Option<Logged<H, R>> {
    let mut last: Option<Logged<H, R>> = None;
    for line in files::read(&folder.join(LOG))?.lines().filter_map(|line| serde_json::from_str(line).ok()) {
        match (line, &mut last) {
            (Line::Hunt(header), _) => {
                last = Some(Logged { header, runs: Vec::new(), times: Vec::new(), spent: Duration::ZERO, ended: false })
            }
            (Line::Run { number, at, record }, Some(hunt)) => {
                hunt.runs.push((number, record));
                hunt.spent = Duration::from_millis(at);
                hunt.times.push(hunt.spent);
            }
            (Line::End {}, Some(hunt)) => hunt.ended = true,
            (Line::Run { .. } | Line::End {}, None) => {}
        }
    }
    last
}

/// The log of a running hunt. It keeps other hunts out of its folder.
pub struct Log {
    path: PathBuf,
    /// None on a file system without locks.
    _lock: Option<File>,
}

impl Log {
    /// Resumes the folder's unfinished hunt if `same` accepts its header, or else starts one with `header`.
    ///
    /// # Errors
    /// A message: another hunt uses the folder, or the log cannot be written.
    pub fn open<H: Serialize + DeserializeOwned, R: DeserializeOwned>(
        folder: &Path,
        header: H,
        same: impl FnOnce(&H) -> bool,
    ) -> Result<(Self, Logged<H, R>), String> {
        let path = folder.join(LOG);
        let cannot = |error| format!("cannot write {}: {error}", path.display());
        files::make_dir(folder).map_err(cannot)?;
        let lock = files::alone(&path);
        if matches!(lock, Ok(None)) {
            return Err(format!(
                "another hunt is writing to {}; wait for it to finish, or choose another folder",
                path.display()
            ));
        }
        let log = Self { path: path.clone(), _lock: lock.ok().flatten() };
        files::end_line(&path).map_err(cannot)?;
        if let Some(unfinished) = last(folder).filter(|hunt| !hunt.ended && same(&hunt.header)) {
            return Ok((log, unfinished));
        }
        log.append(&Line::<_, ()>::Hunt(&header)).map_err(cannot)?;
        Ok((log, Logged { header, runs: Vec::new(), times: Vec::new(), spent: Duration::ZERO, ended: false }))
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends a run that ended after `spent`.
    ///
    /// # Errors
    /// As std's.
    pub fn run(&self, number: u64, spent: Duration, record: &impl Serialize) -> io::Result<()> {
        self.append(&Line::<(), _>::Run { number, at: spent.as_millis() as u64, record })
    }

    /// Marks the hunt as finished. If that fails, the next one resumes it and has nothing to do.
    pub fn end(self) {
        let _ = self.append(&Line::<(), ()>::End {});
    }

    fn append(&self, line: &impl Serialize) -> io::Result<()> {
        files::append(&self.path, &serde_json::to_string(line)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunt_keeps_to_its_limits() {
        let shard = "2/3".parse().ok();
        for (limits, failed, numbers) in [
            (Limits { runs: Some(3), ..Limits::default() }, 1, &[0, 1, 2][..]),
            (Limits { runs: Some(8), shard, ..Limits::default() }, 0, &[1, 4, 7]),
            (Limits { runs: Some(2), failures: Some(2), ..Limits::default() }, 1, &[0, 1]),
            (Limits { failures: Some(2), ..Limits::default() }, 2, &[]),
            (Limits { time: Some(Duration::from_secs(60)), ..Limits::default() }, 0, &[]),
        ] {
            let hunt = Hunt::new(limits, Duration::from_secs(60));
            (0..failed).for_each(|_| hunt.fail());
            assert_eq!(hunt.numbers().collect::<Vec<_>>(), numbers, "{limits:?}");
        }
    }
}
