//! How masters, workers and clients behave under a scenario's [`Profile`]. Without one they are our own cache, unchanged.

use std::future::pending;

use stormglass_cache::client::ClientOptions;
use stormglass_cache::fuse::DataTimes;
use stormglass_cache::master::{Master, MasterError};
use stormglass_cache::worker::config::Tuning;

use crate::rt::time::sleep;
use crate::rt::{Either, select2, signal};
use crate::scenario::Parameters;
use crate::scenario::profile::{KEEPALIVE, Profile, START_UP, STREAM_TIMEOUT};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Behaviour(pub Option<Profile>);

async fn terminated() {
    if signal::terminated().await.is_err() {
        pending::<()>().await;
    }
}

impl Behaviour {
    pub fn client(self, own: ClientOptions) -> ClientOptions {
        ClientOptions { attempt: self.0.map_or(own.attempt, |_| KEEPALIVE), ..own }
    }

    pub fn worker(self, parameters: &Parameters, mut own: Tuning) -> Tuning {
        if self.0.is_some() {
            (own.master_call, own.leader.per_master) = (KEEPALIVE, parameters.client.request_timeout.0);
        }
        own
    }

    pub fn data_times(self) -> DataTimes {
        let (own, stream) = (DataTimes::default(), STREAM_TIMEOUT);
        self.0.map_or(own, |_| DataTimes { worker: stream, read_through: stream, commit: stream, ..own })
    }

    /// Waits for as long as a worker or a FUSE daemon takes to start.
    pub async fn start_worker(self) {
        if self.0.is_some() {
            sleep(START_UP).await;
        }
    }

    /// Runs a master until SIGTERM, unless it `ignores_sigterm`. Ours hands its leadership over then, and upstream's just ends.
    pub async fn run_master(self, master: Master, alone: bool, ignores_sigterm: bool) -> Result<(), MasterError> {
        if self.0.is_none() {
            return master.run_boxed(Box::pin(terminated())).await;
        }
        let life = async {
            sleep(Profile::master_start_up(alone)).await;
            master.run_boxed(Box::pin(pending())).await
        };
        match select2(life, async { if ignores_sigterm { pending().await } else { terminated().await } }).await {
            Either::Left(ended) => ended,
            Either::Right(()) => Ok(()),
        }
    }
}
