//! One client of a workload: it finds a member that takes writes, and follows failovers and redirections.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use stormglass_lab::base::Stream;
use stormglass_lab::rt::net::lookup_host;
use stormglass_lab::rt::time::sleep;

use super::members::Happening;
use super::systems::{Role, Session, Status};
use super::{LOAD_TIMEOUT, StoreWorkload};
use crate::workload::wire::{Error, Result};

const MOST_REDIRECTIONS: usize = 3;
/// Among peers, a client moves to another member after one call in so many.
const CALLS_PER_MOVE: u64 = 10;
/// Under a limit of the rate, the pause before each call doubles from the first of these to the second.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(2)];

/// Slows a client down until a server admits a series of its calls.
struct Pace {
    pause: Duration,
    has_last_call_succeeded: bool,
}

impl Pace {
    fn note<T>(&mut self, result: &Result<T>) {
        // A server that is down refuses call after call, and a longer pause would not help.
        if self.has_last_call_succeeded && matches!(result, Err(Error::Busy { .. })) {
            self.pause = (2 * self.pause).clamp(PAUSES[0], PAUSES[1]);
        }
        self.has_last_call_succeeded = result.is_ok();
    }
}

pub struct Client {
    pub workload: Rc<StoreWorkload>,
    pub rng: Stream,
    timeout: Duration,
    sessions: BTreeMap<String, Box<dyn Session>>,
    /// It stays with this member until a call fails, as a real client stays with a deposed primary.
    current: Option<String>,
    pace: Pace,
}

impl Client {
    pub const fn new(workload: Rc<StoreWorkload>, rng: Stream, timeout: Duration) -> Self {
        let pace = Pace { pause: Duration::ZERO, has_last_call_succeeded: false };
        Self { workload, rng, timeout, sessions: BTreeMap::new(), current: None, pace }
    }

    pub async fn call_on<T>(
        &mut self,
        member: &str,
        call: impl AsyncFnOnce(&mut dyn Session) -> Result<T>,
    ) -> Result<T> {
        let mut session = match self.sessions.remove(member) {
            Some(session) => session,
            None => self.workload.connect(member, self.timeout).await?,
        };

        let result = call(&mut *session).await;
        if matches!(result, Ok(_) | Err(Error::Moved(_))) {
            self.sessions.insert(member.into(), session);
        }
        result
    }

    /// Makes a call on a member that takes writes. Returns that member too.
    pub async fn call<T>(&mut self, call: impl AsyncFn(&mut dyn Session) -> Result<T>) -> Result<(T, String)> {
        // Only a survey needs a series of calls without an error. The load keeps its rate.
        if self.timeout > LOAD_TIMEOUT && !self.pace.pause.is_zero() {
            sleep(self.pace.pause).await;
        }
        let mut member = self.choose_member().await?;

        for _ in 0..MOST_REDIRECTIONS {
            let result = self.call_on(&member, &call).await;
            self.pace.note(&result);

            match result {
                Err(Error::Moved(address)) => member = self.member_at(&address).await?,
                Err(error) => return Err(error),
                Ok(answer) => {
                    if self.sessions.get_mut(&member).is_some_and(|session| session.take_fallback()) {
                        self.workload.note_event(&member, Happening::FellBack);
                    }
                    self.current = Some(member.clone());
                    return Ok((answer, member));
                }
            }
        }
        Err(Error::failed("the members redirect to each other"))
    }

    pub async fn status_of(&mut self, member: &str) -> Result<Status> {
        let mut status = self.call_on(member, async |session| session.status().await).await?;
        if status.may_be_promoted && self.is_promoted(member).await {
            status.role = Role::Primary;
        }

        self.workload.note_status(member, &status);
        Ok(status)
    }

    /// A replica may have been stopped for a backup. It is the primary only if no other member can be.
    async fn is_promoted(&mut self, member: &str) -> bool {
        if self.workload.names_with(|role| *role == Role::Primary).iter().any(|primary| primary == member) {
            return true;
        }

        for other in self.workload.names().iter().filter(|other| *other != member) {
            let status = self.call_on(other, async |session| session.status().await).await;
            if status.is_ok_and(|status| status.role != Role::Replica || status.may_be_promoted) {
                return false;
            }
        }
        true
    }

    async fn member_at(&self, address: &str) -> Result<String> {
        let member = lookup_host(address).await?.iter().find_map(|found| self.workload.member_at(found.ip()));
        member.ok_or_else(|| Error::Failed(format!("`{address}` is none of the workload's `hosts`")))
    }

    async fn choose_member(&mut self) -> Result<String> {
        let current = self.current.take();
        if current.is_none() || self.rng.ratio(1, CALLS_PER_MOVE) {
            let peers = self.workload.names_with(|role| matches!(role, Role::Peer { .. }));
            if let Some(peer) = self.rng.pick(&peers) {
                return Ok(peer.clone());
            }
        }

        match current {
            Some(member) => Ok(member),
            None => self.find_primary().await,
        }
    }

    async fn find_primary(&mut self) -> Result<String> {
        let sentinels = self.workload.names_with(|role| matches!(role, Role::Sentinel(_)));
        let mut candidates = self.workload.names();
        candidates.retain(|name| !sentinels.contains(name));
        self.rng.shuffle(&mut candidates);

        // A Sentinel may name the address of a Service. The members are then asked themselves.
        if let Some(sentinel) = self.rng.pick(&sentinels)
            && let Role::Sentinel(address) = self.status_of(sentinel).await?.role
            && let Ok(primary) = self.member_at(&address).await
        {
            candidates = vec![primary];
        }

        let mut problem = Error::failed("no member is a primary");
        for member in candidates {
            match self.status_of(&member).await.map(|status| status.role) {
                Ok(Role::Primary | Role::Peer { .. }) => return Ok(member),
                Ok(Role::Replica | Role::Sentinel(_)) => {}
                Err(error) => problem = error,
            }
        }
        Err(problem)
    }
}
