//! The delay of Alluxio's job service, for a simulation that imitates Alluxio. Our own cache begins an upload at once.
//!
//! Alluxio's master looks for files to upload once a second. A job worker then gets each job with its next heartbeat.

use std::sync::atomic::Ordering;

use super::service::Service;
use super::term::Term;
use crate::imitation;
use crate::rt::time::{Duration, sleep};
use crate::wire::InodeId;

/// `alluxio.master.persistence.scheduler.interval`.
const SCHEDULER_INTERVAL_MS: u64 = 1000;
/// The mean wait for a heartbeat: half of `alluxio.job.master.worker.heartbeat.interval`.
const UNTIL_HEARTBEAT: Duration = Duration::from_millis(500);

impl Service {
    /// Waits until a job worker of Alluxio would begin to upload the file. A file that is written through needs no job.
    pub(super) async fn await_job_worker(&self, term: &Term, file: InodeId) {
        if !imitation::is_on() {
            return;
        }
        let wanted = self.replica.read(|state, _| state.wanted_file(file));
        if wanted.is_none_or(|wanted| wanted.write.waits()) {
            return;
        }

        let since_last_look = self.started.1.elapsed().subsec_millis();
        let until_next_look = Duration::from_millis(SCHEDULER_INTERVAL_MS - u64::from(since_last_look));

        // A job that waits takes no room from the uploads that run.
        term.uploads.waiting.fetch_add(1, Ordering::Relaxed);
        sleep(until_next_look + UNTIL_HEARTBEAT).await;
        term.uploads.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}
