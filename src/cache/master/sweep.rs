//! Removes the temporary objects that no upload uses. A deposed leader, or a request that arrives late, can then not move one into place.

use stormglass_planted::Bug;

use super::persist::step;
use super::service::Service;
use super::term::Term;
use crate::rt::time::{Duration, sleep};
use crate::ufs::Temporary;
use crate::wire::{FsResult, InodeId};

/// Between two attempts while a store does not answer.
const RETRY: Duration = Duration::from_secs(5);

/// Sweeps what earlier leaders have left, and again after each upload that was given up.
pub(super) async fn run(service: &Service, term: &Term) {
    loop {
        let mut done = true;
        for temporaries in service.replica.read(|state, _| state.temporaries()) {
            done &= Bug::TemporariesStay.is_planted() || service.sweep(term, &temporaries).await.is_ok();
        }
        if done { term.uploads.given_up.notified().await } else { sleep(RETRY).await }
    }
}

impl Service {
    /// `temporary` is the URL of one of this cluster's temporary objects, or how those begin.
    pub(super) async fn sweep(&self, term: &Term, temporary: &str) -> FsResult<()> {
        let (dir, name) = temporary.split_at(temporary.rfind('/').map_or(0, |slash| slash + 1));
        let cluster = name.split_inclusive('-').next().unwrap_or(name);
        let Some(round) = term.uploads.needs_sweep(dir) else { return Ok(()) };
        let sweep = async {
            let open = self.open_store(term, dir).await?;
            for object in step(0, self.ufs.list(dir)).await? {
                let file = object.name.strip_prefix(cluster).map(|rest| rest.trim_end_matches(".part"));
                let file = file.and_then(|file| u64::from_str_radix(file, 16).ok());
                if file.is_some_and(|file| !term.uploads.is_running(InodeId(file))) {
                    let upload = Temporary::new(&format!("{dir}{}", object.name))?;
                    step(0, open.store.discard(&open.folder, &upload)).await?;
                }
            }
            FsResult::Ok(())
        };
        match sweep.await {
            Err(error) if error.retryable() => return Err(error),
            Err(error) => tracing::warn!(%error, "temporary objects of earlier uploads may stay"),
            Ok(()) => {}
        }
        term.uploads.swept(dir, round);
        Ok(())
    }
}
