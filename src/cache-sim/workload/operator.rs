//! Who types the cache's own commands: a client whose calls stand in the history, as everybody's do.
//!
//! Each command is a client of its own, under a number that no other has. When it goes, however it does, nobody waits for its
//! calls any more.

use std::sync::Arc;

use stormglass_cache::client::{ClientOptions, FileSystemClient, Locate, Printed, run_words, run_words_in};

use super::record::Recorder;

/// Somebody at a prompt.
pub struct Operator {
    client: Arc<FileSystemClient>,
    recorder: Arc<Recorder>,
    number: u32,
}

impl Operator {
    /// A client of the masters that `options` name.
    pub fn new(options: ClientOptions, recorder: Arc<Recorder>) -> Self {
        let number = recorder.next_operator();
        let client = Arc::new(FileSystemClient::audited(options, recorder.audit(number)));
        Self { client, recorder, number }
    }

    /// Runs a command of the cache, its program's name first.
    pub async fn run(&self, words: &[String]) -> Printed {
        run_words(words, &self.client).await
    }

    /// The same in a container.
    pub(crate) async fn run_in(&self, words: &[String], locate: Locate) -> Printed {
        run_words_in(words, &self.client, locate).await
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        self.recorder.abandon(self.number);
    }
}
