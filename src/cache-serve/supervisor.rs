//! The processes of `up`. Each is started again when it dies, and they are stopped in an order that loses no file.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use stormglass_cache::ufs::http::HttpClient;

use crate::child::Child;
use crate::config::Address;
use crate::rt::time::{Duration, Instant, sleep};
use crate::rt::{Either, select2};
use crate::{Error, Result, mount, status};

pub const POLL: Duration = Duration::from_millis(100);
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// How long the end waits for the next file to be uploaded, and for the mount to publish its files.
const STALLED: Duration = Duration::from_secs(600);
/// How long the end waits for a leader, without which nothing is uploaded.
const LEADERLESS: Duration = Duration::from_secs(60);
/// How long a server may take to end.
const GRACE: Duration = Duration::from_secs(30);

pub struct Member {
    pub name: String,
    pub args: Vec<String>,
    /// Its RPC port; HTTP is on the next.
    pub port: u16,
    /// Its process, or when to start one.
    pub child: std::result::Result<Child, Instant>,
}

pub struct Cluster<'a> {
    pub logs: PathBuf,
    pub members: Vec<Member>,
    pub say: &'a dyn Fn(&str),
    /// False if the stores are not this cluster's, so that the end waits for no upload.
    pub can_upload: bool,
    /// Whether its stores were mounted and its workers had registered.
    pub has_served: bool,
    /// The directory of the mount, once that was started.
    pub point: Option<PathBuf>,
}

impl Drop for Cluster<'_> {
    fn drop(&mut self) {
        self.members.clear();
        self.point.iter().for_each(|point| mount::uncover(point));
    }
}

impl Cluster<'_> {
    /// Keeps the members running until `done` is.
    pub async fn until<T>(&mut self, done: impl Future<Output = T>) -> Result<T> {
        let mut done = std::pin::pin!(done);
        loop {
            self.supervise()?;
            if let Either::Left(done) = select2(&mut done, sleep(POLL)).await {
                return Ok(done);
            }
        }
    }

    fn supervise(&mut self) -> Result {
        for member in &mut self.members {
            let Member { name, args, port, child } = member;
            match child.as_mut().map(|child| (child.ended(), child)) {
                Ok((Some(status), child)) if status.code() == Some(Error::REFUSED.into()) => {
                    return Err(Error::Refused(format!("{name}: {}", child.last_words())));
                }
                Ok((Some(status), _)) => {
                    (self.say)(&format!("{name} ended with {status}, and is started again"));
                    *child = Err(Instant::now() + RESTART_AFTER);
                }
                Err(due) if *due <= Instant::now() => {
                    let log = self.logs.join(format!("{name}.log"));
                    let started = Child::start(name, args, &log).map_err(|error| {
                        Error::Refused(format!("cannot start {name} with the log {}: {error}", log.display()))
                    })?;
                    let rpc = if name == "mount" { String::new() } else { Address::local(*port).to_string() };
                    (self.say)(&format!(
                        "{name:<9} pid {:<7} {rpc:<15}  http://127.0.0.1:{}/metrics",
                        started.id(),
                        *port + 1
                    ));
                    *child = Ok(started);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The mount first, then the uploads, then workers and masters.
    pub async fn stop(&mut self) -> Result {
        let mut all = Ok(());
        if let Some(Member { child: Ok(mut mount), .. }) = self.members.pop_if(|member| member.name == "mount")
            && mount.ended().is_none()
            && !mount.stop(STALLED).await
        {
            all = Err(Error::Failed(format!(
                "the mount did not end well; see {}",
                self.logs.join("mount.log").display()
            )));
        }
        self.point.take().iter().for_each(|point| mount::uncover(point));
        let known = if self.can_upload { self.unpersisted().await } else { Some(0) };
        if known.is_none() {
            (self.say)("no master tells whether every file is in the under-store. Keep the data directory.");
        }
        let (mut left, mut since, mut told) = (known.unwrap_or(0), Instant::now(), false);
        let mut last_led = Instant::now();
        while left > 0 && since.elapsed() < STALLED && last_led.elapsed() < LEADERLESS {
            if of_masters(&self.masters(), "master_leader").await.contains(&1) {
                last_led = Instant::now();
            }
            if !std::mem::replace(&mut told, true) {
                (self.say)(&format!("waiting for files to reach the under-store: {left}. Ctrl-C stops at once."));
            }
            sleep(POLL).await;
            let before = left;
            left = self.unpersisted().await.unwrap_or(left);
            since = if left < before { Instant::now() } else { since };
        }
        if left > 0 {
            all = Err(Error::Failed(format!(
                "files that are only in the cache: {left}. Keep the data directory; the next start uploads them."
            )));
        }

        let missing: u64 = of_masters(&self.masters(), "master_missing_files").await.into_iter().sum();
        if missing > 0 {
            (self.say)(&format!(
                "files that the under-store lacks: {missing}. Keep the data directory; the next start names them."
            ));
        }

        while let Some(member) = self.members.pop() {
            if let Ok(child) = member.child {
                child.stop(GRACE).await;
            }
        }
        all
    }

    /// The most that a master knows of: a standby may lag.
    async fn unpersisted(&self) -> Option<u64> {
        sleep(POLL * 2).await;
        of_masters(&self.masters(), "master_unpersisted_files").await.into_iter().max()
    }

    /// The HTTP addresses of the masters.
    pub fn masters(&self) -> Vec<SocketAddr> {
        let masters = self.members.iter().filter(|member| member.name.starts_with("master"));
        masters.map(|master| (Ipv4Addr::LOCALHOST, master.port + 1).into()).collect()
    }
}

/// One metric of each master that answers.
pub async fn of_masters(masters: &[SocketAddr], name: &str) -> Vec<u64> {
    let http = HttpClient::new(false);
    let mut values = Vec::new();
    for master in masters {
        values.extend(status::metric(&http, *master, name).await);
    }
    values
}
