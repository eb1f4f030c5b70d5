//! One client that asks whether a change goes through, for whoever wants to know without the load's help.
//!
//! It makes a directory and removes it, again and again, until it is killed. What it asks stands in the history as
//! anybody's: its changes are judged too, and explain what others see of them.

use std::sync::Arc;
use std::time::Duration;

use stormglass_cache::client::{ClientOptions, FileSystemClient};
use stormglass_cache::wire::master::Change;

use super::record::Recorder;
use crate::oracle::history::PROBE;
use crate::rt::time::sleep;

/// The name of the directory.
pub(crate) const PROBED: &str = "/.in-service";
/// Between two questions.
const EVERY: Duration = Duration::from_secs(1);

/// Nobody waits for the calls of a client that is gone.
struct Asking<'a>(&'a Recorder);

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        self.0.abandon(PROBE);
    }
}

/// Asks under the directory `root` until it is killed.
pub async fn probe(recorder: Arc<Recorder>, client: ClientOptions, root: String) {
    let _asking = Asking(&recorder);
    let client = FileSystemClient::audited(client, recorder.audit(PROBE));
    let path = format!("{}{PROBED}", root.trim_end_matches('/'));
    loop {
        // What came of them is in the history.
        let made = Change::Mkdir { path: path.clone(), recursive: true };
        let _ = client.change(made, client.deadline()).await;
        let removed = Change::Delete { path: path.clone(), recursive: false };
        let _ = client.change(removed, client.deadline()).await;
        sleep(EVERY).await;
    }
}
