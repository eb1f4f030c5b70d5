//! Follows the journal: applies what is whole, from where it was.

use std::io;

use stormglass_planted::reachable;
use stormglass_planted::thresholds::Threshold;

use super::folder::{Contents, Folder, Mark};
use crate::journal::{self, JournalError, decode_frames, decode_snapshot, encode_snapshot};
use crate::master::replica::{Entry, Replica};
use crate::master::state::{Command, State};
use crate::observe::EntryId;
use crate::ufs::hdfs::HdfsError;

/// What is read of a log at once, at first.
const PART_BYTES: u64 = 4 << 20;

/// Why the journal could not be followed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Trouble {
    /// It is tried again.
    #[error(transparent)]
    Hdfs(#[from] HdfsError),
    /// It cannot be used.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// It is another one, and what this master knows is of the old.
    #[error("the journal was formatted while this master ran: start it again")]
    Formatted,
}

/// Where in the journal a master is.
pub(super) struct Reader {
    replica: Replica,
    /// The mark that the journal had from the beginning.
    pub(super) formatted: Mark,
    /// The log that it reads; 0 before the first.
    pub(super) log: u64,
    offset: u64,
    /// The number of the next frame there.
    pub(super) frame: u64,
}

impl Reader {
    /// At the beginning.
    pub(super) fn new(replica: Replica) -> Self {
        Self { replica, formatted: None, log: 0, offset: 0, frame: 0 }
    }

    /// Applies all that was there when this was called.
    pub(super) async fn catch_up(&mut self, folder: &Folder) -> Result<Contents, Trouble> {
        loop {
            let contents = folder.look().await?;
            if self.formatted.is_some() && self.formatted != contents.formatted {
                return Err(Trouble::Formatted);
            }
            self.formatted.clone_from(&contents.formatted);
            match self.read(folder, &contents).await {
                // A leader has put a checkpoint in place of what is read here.
                Err(Trouble::Hdfs(error)) if error.is_missing() => {}
                done => return done.map(|()| contents),
            }
        }
    }

    async fn read(&mut self, folder: &Folder, contents: &Contents) -> Result<(), Trouble> {
        if let Some(checkpoint) =
            contents.checkpoint.filter(|before| self.log < *before && !contents.logs.contains_key(&self.log))
        {
            self.restore(folder, checkpoint).await?;
        }
        if self.log == 0 {
            self.begin(1);
        }
        // Before the first log, or after the last one, there is nothing to read; between two there must be.
        if !contents.logs.contains_key(&self.log) && contents.last() >= self.log {
            let (dir, segment) = (folder.to_string(), self.log);
            return Err(JournalError::Missing {
                dir,
                segment,
                why: "later ones are there, and no checkpoint covers it".into(),
            }
            .into());
        }
        // A log is read after the next one was seen: then it is read to its end.
        while let Some(log) = contents.logs.get(&self.log) {
            let mut part = Threshold::SharedRead.piece(PART_BYTES, log.length.saturating_sub(self.offset));
            while self.offset < log.length {
                let left = log.length - self.offset;
                let bytes = folder.read(log, (self.offset, part.min(left))).await?;
                let found = decode_frames(&bytes, self.frame, (&folder.name(log), self.offset))?;
                if found.bytes == 0 && part >= left {
                    break;
                }
                if found.bytes == 0 {
                    // One frame is longer than this.
                    part *= 2;
                    continue;
                }
                for entry in found.entries {
                    self.apply(&entry, || folder.name(log))?;
                }
                (self.offset, self.frame) = (self.offset + found.bytes, found.next);
            }
            if !contents.logs.contains_key(&(self.log + 1)) {
                break;
            }
            self.begin(self.log + 1);
        }
        Ok(())
    }

    /// Goes on with the first byte of a log.
    pub(super) fn begin(&mut self, log: u64) {
        (self.log, self.offset, self.frame) = (log, 0, 0);
    }

    /// This master has written a frame itself, and applies it.
    pub(super) fn wrote(&mut self, bytes: usize) {
        (self.offset, self.frame) = (self.offset + bytes as u64, self.frame + 1);
    }

    fn apply(&self, entry: &journal::Entry, file: impl Fn() -> String) -> Result<(), JournalError> {
        let id = EntryId { term: entry.epoch, index: entry.index };
        if entry.payload.is_empty() {
            self.replica.apply(id, Entry::TermBegan);
            return Ok(());
        }
        let command: Command = postcard::from_bytes(&entry.payload)
            .map_err(|error| JournalError::corrupt(&file(), self.offset, format!("a command: {error}")))?;
        self.replica.apply(id, Entry::Command(&command));
        Ok(())
    }

    async fn restore(&mut self, folder: &Folder, before: u64) -> Result<(), Trouble> {
        let file = folder.load(before).await?;
        let damaged = || JournalError::corrupt(&folder.checkpoint(before).to_string(), 0, "not what was saved");
        let (tag, image) = decode_snapshot(file).ok_or_else(damaged)?;
        let (term, index) = postcard::from_bytes(&tag).map_err(|_| damaged())?;
        let id = EntryId { term, index };
        // It may cover no more than is known.
        if self.replica.applied() < Some(id) {
            self.replica.restore(State::decode(&image).map_err(|_| damaged())?, Some(id));
            reachable!(CheckpointTaken);
        }
        self.begin(before);
        Ok(())
    }
}

/// The state now, as a checkpoint.
pub(super) fn checkpoint(replica: &Replica) -> io::Result<Vec<u8>> {
    let id = replica.applied().unwrap_or_default();
    let image = replica.read(|state, _| state.encode());
    let position = postcard::to_vec(&(id.term, id.index)).map_err(io::Error::other)?;
    Ok(encode_snapshot(&position, &image))
}
