//! One command at work: whom it asks, and what it has printed so far.

use std::sync::Arc;

use super::args::Args;
use super::{FAILED, Locate, Printed};
use crate::base::visible_line;
use crate::client::FileSystemClient;
use crate::master::screen::Flavour;
use crate::rt::time::Instant;
use crate::wire::master::{Change, Described, MasterAnswer};
use crate::wire::{FsError, FsResult};

/// A command that runs.
pub(super) struct Session {
    /// The masters.
    pub client: Arc<FileSystemClient>,
    /// Whose screens.
    pub flavour: Flavour,
    /// What was typed after the command.
    pub args: Args,
    pub locate: Locate,
    text: String,
    status: u8,
}

impl Session {
    pub fn new(client: &Arc<FileSystemClient>, flavour: Flavour, args: Args, locate: Locate) -> Self {
        Self { client: client.clone(), flavour, args, locate, text: String::new(), status: 0 }
    }

    /// When a call that begins now must have ended.
    pub fn deadline(&self) -> Instant {
        self.client.deadline()
    }

    /// The only path, or the first.
    pub fn path(&self) -> String {
        self.args.operands.first().cloned().unwrap_or_default()
    }

    /// Whether screens are Hadoop's.
    pub fn hadoop(&self) -> bool {
        self.flavour == Flavour::Jindo
    }

    /// Prints a line; names in it cannot command a terminal.
    pub fn line(&mut self, line: &str) {
        self.text.push_str(&visible_line(line));
        self.text.push('\n');
    }

    /// Prints a whole screen, or bytes of a file.
    pub fn screen(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Says what went wrong, in the program's words where it has some.
    pub fn fail(&mut self, error: &FsError) {
        self.status = FAILED;
        match error {
            FsError::NotFound(path) if self.flavour == Flavour::Tachyon => {
                self.line(&format!("{path} does not exist."))
            }
            FsError::NotFound(path) => self.line(&format!("Path \"{path}\" does not exist.")),
            other => self.line(&other.to_string()),
        }
    }

    /// What was printed.
    pub fn end(self) -> Printed {
        Printed { text: self.text, status: self.status }
    }

    /// A change, and what the masters say to it.
    pub async fn change(&self, change: Change) -> FsResult<MasterAnswer> {
        self.client.change(change, self.deadline()).await.answer()
    }

    /// One file or directory.
    pub async fn describe(&self, path: &str) -> FsResult<Described> {
        let found = self.client.describe(path, false, self.deadline()).await?;
        found.into_iter().next().ok_or_else(|| FsError::NotFound(path.into()))
    }

    /// Whether there is something.
    pub async fn exists(&self, path: &str) -> FsResult<bool> {
        match self.describe(path).await {
            Ok(_) => Ok(true),
            Err(FsError::NotFound(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// A file itself, or what a directory holds, with `deep` at any depth; each with its path, directories before what they
    /// hold. What goes meanwhile is left out.
    pub async fn below(&self, top: &str, deep: bool) -> FsResult<Vec<(String, Described)>> {
        let first = self.describe(top).await?;
        if !first.info.dir {
            return Ok(vec![(top.to_owned(), first)]);
        }
        let mut todo = self.entries(top).await?;
        let mut found = Vec::new();
        while let Some((path, entry)) = todo.pop() {
            if entry.info.dir && deep {
                match self.entries(&path).await {
                    Ok(entries) => todo.extend(entries),
                    Err(FsError::NotFound(_) | FsError::NotADirectory(_)) => continue,
                    Err(error) => return Err(error),
                }
            }
            found.push((path, entry));
        }
        Ok(found)
    }

    /// The files of [`Self::below`].
    pub async fn files(&self, top: &str) -> FsResult<Vec<(String, Described)>> {
        let mut found = self.below(top, true).await?;
        found.retain(|(_, entry)| !entry.info.dir);
        Ok(found)
    }

    /// The entries of a directory, last name first.
    async fn entries(&self, dir: &str) -> FsResult<Vec<(String, Described)>> {
        let entries = self.client.describe(dir, true, self.deadline()).await?;
        let path = |entry: &Described| format!("{}/{}", dir.trim_end_matches('/'), entry.info.name);
        Ok(entries.into_iter().rev().map(|entry| (path(&entry), entry)).collect())
    }
}
