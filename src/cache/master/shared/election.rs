//! Who leads, as ZooKeeper says: each master has a numbered node that goes with its session, and the lowest number leads.

use std::convert::Infallible;
use std::sync::Arc;

use stormglass_planted::Bug;

use super::SharedJournal;
use crate::rt::chan::{Notify, watch};
use crate::rt::time::{Duration, sleep};
use crate::rt::{Either, chance, select2};
use crate::zookeeper::{Code, Connection, Create, Heard, Session, ZkError};

/// Between two connections.
const RETRY: Duration = Duration::from_millis(500);

/// What ZooKeeper said last.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ballot {
    /// Counts how often this master was chosen.
    pub(super) chosen: u64,
    /// Whether it still is, as far as it has heard.
    pub(super) leads: bool,
    /// Counts how often ZooKeeper was asked, and answered.
    pub(super) heard: u64,
    /// The rpc address of whoever is.
    pub(super) leader: Option<String>,
    /// This master has resigned, and ZooKeeper knows.
    pub(super) resigned: bool,
}

/// One master's part in the election.
pub(super) struct Candidate {
    pub(super) config: SharedJournal,
    /// Its rpc address.
    pub(super) address: String,
    pub(super) ballot: watch::Sender<Ballot>,
    /// Told when this master does not want to lead any more.
    pub(super) resign: Arc<Notify>,
    /// Told when it has to know at once whether it still leads.
    pub(super) doubt: Arc<Notify>,
    /// Told when it cannot write the journal: it goes to the end of the queue, so that another master tries.
    pub(super) step_back: Arc<Notify>,
    /// Whether it could read the journal when it last tried. If not it stays out of the queue, where it would hold up the others.
    pub(super) fit: watch::Receiver<bool>,
}

impl Candidate {
    /// Takes part until it resigns.
    pub(super) async fn stand(self) {
        let resign = self.resign.clone();
        let mut session = Session::new(self.config.session_timeout);
        let Either::Left(()) = select2(resign.notified(), self.run(&mut session)).await;
        self.ballot.send_modify(|ballot| (ballot.leads, ballot.leader) = (false, None));
        // Without this the others would wait for the session's end.
        for server in &self.config.zookeeper {
            if let Ok(connection) = Connection::open(without_chroot(server).0, &mut session).await
                && connection.close().await.is_ok()
            {
                break;
            }
        }
        self.ballot.send_modify(|ballot| ballot.resigned = true);
    }

    async fn run(&self, session: &mut Session) -> Infallible {
        let servers = &self.config.zookeeper;
        let mut turn = chance::stream("zookeeper").range(0..=servers.len().saturating_sub(1) as u64) as usize;
        loop {
            let _sender_outlives_it = self.fit.clone().wait_for(|fit| *fit).await.is_ok();
            let opened = Connection::open(without_chroot(&servers[turn % servers.len()]).0, session).await;
            let ended = match opened {
                Ok(connection) => {
                    let Err(error) = self.take_part(connection).await;
                    error
                }
                Err(error) => error,
            };
            tracing::info!(error = %ended, "away from ZooKeeper");
            if ended == ZkError::Expired {
                *session = Session::new(self.config.session_timeout);
                self.ballot.send_modify(|ballot| (ballot.leads, ballot.leader) = (false, None));
            }
            turn += 1;
            sleep(RETRY).await;
        }
    }

    /// Takes part over one connection, until that ends.
    async fn take_part(&self, mut zookeeper: Connection<'_>) -> Result<Infallible, ZkError> {
        let chroot = self.config.zookeeper.last().map_or("", |last| without_chroot(last).1);
        let root = &format!("{chroot}{}", self.config.election);
        for (at, _) in root.match_indices('/').skip(1).chain([(root.len(), "")]) {
            match zookeeper.create(&root[..at], b"", Create::Persistent).await {
                Ok(_) | Err(ZkError::Refused(Code::NodeExists)) => {}
                Err(error) => return Err(error),
            }
        }
        // The answer to an earlier try may have been lost: what begins with the session's number is this master's.
        let own = format!("{:016x}-", zookeeper.session().id());
        loop {
            let mut names = zookeeper.children(root, false).await?;
            names.sort_by(|a, b| number(a).cmp(number(b)));
            let Some(place) = names.iter().position(|name| name.starts_with(&own)) else {
                let stays = Bug::ElectionNodeStays.is_planted();
                let kind = if stays { Create::Sequential } else { Create::EphemeralSequential };
                zookeeper.create(&format!("{root}/{own}"), self.address.as_bytes(), kind).await?;
                continue;
            };
            let first = match zookeeper.data(&format!("{root}/{}", names[0])).await {
                Ok(first) => String::from_utf8(first).ok(),
                Err(ZkError::Refused(Code::NoNode)) => continue,
                Err(error) => return Err(error),
            };
            self.ballot.send_modify(|ballot| {
                let leads = place == 0;
                ballot.chosen += u64::from(leads && !ballot.leads);
                ballot.leads = leads;
                // After a restart the first node can be that of this master's earlier session. Clients must not wait for that leader.
                ballot.leader = first.filter(|address| leads || *address != self.address);
                ballot.heard += 1;
            });
            // Each watches the one before it, so that an end wakes one master and not all.
            let watched = format!("{root}/{}", names[place.saturating_sub(1)]);
            if !zookeeper.exists(&watched, true).await? {
                continue;
            }
            loop {
                let mut fit = self.fit.clone();
                let unfit = async move { drop(fit.wait_for(|fit| !*fit).await) };
                let gives_way = select2(self.step_back.notified(), unfit);
                match select2(zookeeper.wait(), select2(gives_way, self.doubt.notified())).await {
                    Either::Left(heard) => {
                        if heard? == Heard::Changed {
                            break;
                        }
                    }
                    Either::Right(Either::Left(why)) if place == 0 || matches!(why, Either::Right(())) => {
                        // Its node goes with the session, at the latest when that expires.
                        let _unanswered = zookeeper.close().await;
                        return Err(ZkError::Expired);
                    }
                    Either::Right(_) => break,
                }
            }
        }
    }
}

/// The number that ZooKeeper gave a node, at the end of its name.
fn number(name: &str) -> &str {
    name.rsplit('-').next().unwrap_or(name)
}

/// `host:port` and the path after it, which a connect string has after its last server.
fn without_chroot(server: &str) -> (&str, &str) {
    let (address, chroot) = server.split_at(server.find('/').unwrap_or(server.len()));
    (address, chroot.trim_end_matches('/'))
}
