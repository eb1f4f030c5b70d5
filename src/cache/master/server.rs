//! A master's process: takes its place in the group, serves while it leads.
//!
//! The ports are open from the start; a standby refuses clients with a hint. On gaining leadership it proves it (an entry
//! of its own term is committed and applied) before it takes office; on losing it, office and all that
//! belongs to it are dropped. When the group ends, for a broken disk above all, the process ends: what a failed write left on
//! the disk is known only after recovery.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use futures_util::future::{OptionFuture, join3, join5};

use super::backup::{self, BackupError};
use super::comparison;
use super::config::MasterConfig;
use super::fencing::Changes;
use super::group::leads;
use super::jobs;
use super::leases;
use super::lineage;
use super::persist;
use super::raft;
use super::replica::Replica;
use super::service::{Service, wall_ms};
use super::shared;
use super::state::Command;
use super::term::Term;
use crate::base::boxed::Boxed;
use crate::base::lock;
use crate::imitation;
use crate::observe::{Observer, Role};
use crate::rt::chance;
use crate::rt::net::TcpListener;
use crate::rt::task::Scope;
use crate::rt::time::{Duration, Instant, sleep};
use crate::rt::{Either, select2};
use crate::ufs::{MountSource, Mounted, UfsFuture, UnderStore};
use crate::wire::rpc::{MasterProtocol, serve};
use crate::wire::{FsResult, MountInfo};

/// Between attempts of a new leader to prove its leadership.
const CONFIRM_RETRY: Duration = Duration::from_millis(200);

/// Why a master ended.
#[derive(Debug, thiserror::Error)]
pub enum MasterError {
    /// The configuration cannot be used.
    #[error("master configuration: {0}")]
    Config(String),
    /// A port could not be opened.
    #[error("cannot listen on {address}: {error}")]
    Bind {
        /// Which.
        address: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// Of a master that shares a journal: the words that Tachyon's users know.
    #[error(
        "Could not create ServerSocket on address {address}. ({error}) A master listens where TACHYON_MASTER_ADDRESS says: name \
         the machine that it is started on"
    )]
    ServerSocket {
        /// Which.
        address: SocketAddr,
        /// Why.
        error: io::Error,
    },
    /// The journal, or a snapshot in it, cannot be used.
    #[error("journal: {0}")]
    Journal(#[from] io::Error),
    /// There is no metadata yet, and the backup to begin from cannot be used.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// Raft stopped.
    #[error("raft stopped: {0}")]
    Raft(String),
}

/// A master about to run.
pub struct Master {
    config: MasterConfig,
    ufs: Arc<dyn UnderStore>,
    observer: Arc<Observer>,
}

impl Master {
    /// `ufs` lists under-stores; `observer` is kept up to date.
    pub fn new(config: MasterConfig, ufs: Arc<dyn UnderStore>, observer: Arc<Observer>) -> Self {
        Self { config, ufs, observer }
    }

    /// [`Self::run`], compiled in this package.
    #[doc(hidden)]
    #[inline(never)]
    pub fn run_boxed(self, stop: Boxed<'_, ()>) -> Boxed<'_, Result<(), MasterError>> {
        Box::pin(self.run(stop))
    }

    /// Runs until `stop` is ready ([`crate::rt::signal::terminated`], usually) and then hands over, or until it cannot go
    /// on. Dropping the future is a crash without notice to the peers.
    ///
    /// # Errors
    /// See [`MasterError`]; a process that gets one should end and may be started again.
    pub async fn run(self, stop: impl Future<Output = ()>) -> Result<(), MasterError> {
        let (rpc, group, replica) = match &self.config.shared {
            None => {
                let journal = listen(self.config.journal_bind).await?;
                let rpc = listen(self.config.rpc_bind).await?;
                let (group, replica) = raft::open(&self.config, journal, &self.observer).await?;
                (rpc, group, replica)
            }
            Some(shared) => {
                let address = self.config.rpc_bind;
                let rpc = TcpListener::bind(address).await;
                let rpc = rpc.map_err(|error| MasterError::ServerSocket { address, error })?;
                let (group, replica) = shared::open(&self.config, shared, &self.observer)?;
                (rpc, group, replica)
            }
        };
        let own_mounts = Arc::new(OwnMounts(replica.clone()));
        let stores = Arc::new(Mounted::new(self.ufs, own_mounts));
        let service = Arc::new(Service {
            config: self.config,
            group: group.clone(),
            replica,
            observer: self.observer.clone(),
            ufs: stores.clone(),
            changes: Changes::new(stores),
            office: Mutex::new(None),
            started: (Duration::from_millis(wall_ms()), Instant::now()),
            unusable: Mutex::default(),
            restored: Mutex::default(),
        });
        let scope = Scope::new();
        group.serve(&scope);
        scope.spawn("rpc-port", {
            let service = service.clone();
            serve::<MasterProtocol>(rpc, move |request, _| {
                let service = service.clone();
                async move { service.answer(request).await }
            })
        });
        group.join(&scope);
        let ended = select2(stop, follow(&service)).await;
        drop(scope);
        *lock(&service.office) = None;
        match ended {
            Either::Left(()) => {
                group.hand_over().await;
                self.observer.update(|facts| (facts.role, facts.serving) = (Role::Down, None));
                Ok(())
            }
            Either::Right(why) => {
                self.observer.update(|facts| (facts.role, facts.serving) = (Role::Down, None));
                Err(lock(&service.unusable).take().map_or(why, MasterError::Backup))
            }
        }
    }
}

/// The mounts of this master's own state.
struct OwnMounts(Replica);

impl MountSource for OwnMounts {
    fn mounts(&self) -> UfsFuture<'_, Vec<MountInfo>> {
        let mounts = self.0.read(|state, _| state.mounts().map(|(path, mount)| mount.info(path, true)).collect());
        Box::pin(async move { Ok(mounts) })
    }
}

async fn listen(address: SocketAddr) -> Result<TcpListener, MasterError> {
    TcpListener::bind(address).await.map_err(|error| MasterError::Bind { address, error })
}

/// Keeps the office in step with the group until its end; gives the reason.
async fn follow(service: &Arc<Service>) -> MasterError {
    // The attempt to take office, and the term it is for.
    let mut candidacy: Option<(u64, Scope)> = None;
    let mut leads = |leads: Option<u64>| {
        if candidacy.as_ref().map(|(term, _)| *term) != leads {
            leave_office(service);
            candidacy = leads.map(|term| {
                let scope = Scope::new();
                scope.spawn("take-office", take_office(service.clone(), term));
                (term, scope)
            });
        }
    };
    service.group.follow(&mut leads).await
}

fn leave_office(service: &Service) {
    if let Some(term) = lock(&service.office).take() {
        tracing::info!(term = term.number, "no longer the primary master");
        service.replica.keep_freed(false);
    }
    service.observer.count_missing(0);
    service.observer.update(|facts| {
        (facts.serving, facts.safe_mode, facts.live_workers, facts.cached) = (None, false, 0, 0);
    });
}

/// Proves leadership of `term`, begins a cluster if there is none yet, takes office, and then writes to
/// under-stores what is wanted there. Aborted when Raft says that the term is over.
async fn take_office(service: Arc<Service>, term: u64) {
    // 0 would do as well; it only looks like a name that was forgotten.
    let name = chance::stream("office").bits().max(1);
    while let Err(error) = prove(&service, name).await {
        tracing::info!(term, %error, "not in office yet");
        sleep(CONFIRM_RETRY).await;
    }
    let is_new = service.replica.read(|state, _| state.is_fresh());
    while let Err(error) = backup::begin(&service).await {
        tracing::error!(term, %error, "cannot begin");
        if !matches!(error, BackupError::Refused(_)) {
            *lock(&service.unusable) = Some(error);
            service.group.stop().await;
            return;
        }
        sleep(CONFIRM_RETRY).await;
    }
    if let Some(time) = imitation::promotion() {
        sleep(time).await;
    }
    if let Some(term) = enter_office(&service, term) {
        let upgrade = OptionFuture::from(is_new.then(|| service.upgrade_new_group(&term)));
        let compare = Box::pin(comparison::run(&service, &term));
        let expire = Box::pin(leases::run(&service, &term));
        join5(
            join3(upgrade, expire, Box::pin(super::attributes::run(&service, &term))),
            jobs::run(&service, &term),
            persist::run(&service, &term),
            lineage::run(&service, &term),
            compare,
        )
        .await;
    }
}

fn enter_office(service: &Service, term: u64) -> Option<Arc<Term>> {
    // Decided and entered under one lock, so that a newer term cannot come between.
    let mut office = lock(&service.office);
    let still = leads(&*service.group, term);
    if still {
        let own = (service.group.clone(), service.replica.clone());
        *office = Some(Term::begin(term, &service.config, own, &service.observer));
        tracing::info!(term, "primary master");
    }
    office.clone().filter(|_| still)
}

/// Leads: the group says so, and the name of this office is in the journal.
async fn prove(service: &Service, name: u64) -> FsResult<()> {
    service.group.confirm().await?;
    // All journals may have been restored from a snapshot, and workers may hold blocks under the numbers that come next.
    let restarted = service.config.shared.is_none() && service.replica.read(|state, _| state.offices() > 0);
    let command = if restarted { Command::Renumber { name } } else { Command::Office { name } };
    crate::stages::journaling(command.stage(), service.group.propose(command)).await.map(drop)
}
