//! Finds the primary among the configured masters, as Alluxio's clients do: asks each in turn who leads.
//!
//! Rule: never a step back. A master that claims to lead in an older term than one already seen is not believed; a
//! restarted node may call itself leader of its old term for a moment.
//! Differs: a hint from a standby is asked next; the leader that was just given up is asked last; and a silent master does not
//! hold up the others, as with `alluxio.user.master.polling.concurrent`.

use std::collections::BTreeSet;
use std::sync::Mutex;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;

use crate::base::{Stream, lock};
use crate::imitation;
use crate::rt::chan;
use crate::rt::chance;
use crate::rt::time::{Duration, Instant, sleep, sleep_until, timeout_at};
use crate::wire::master::{MasterAnswer, MasterRequest};
use crate::wire::rpc::{Channel, MasterProtocol, RpcError};
use crate::wire::{FsError, FsResult, Mark};

/// How long a master may be silent before the next one is asked too.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long a search goes on before it suspects its connections. A master on a node that was given up can run on beside its successor.
const REDIAL_AFTER: Duration = Duration::from_secs(20);

/// How long to ask and to wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderTimes {
    /// For one master's answer, connecting included. Alluxio: 30 s.
    pub per_master: Duration,
    /// Wait after the first fruitless round: `alluxio.user.rpc.retry.base.sleep`, 50 ms. Doubles.
    pub wait_base: Duration,
    /// Longest wait between rounds: `alluxio.user.rpc.retry.max.sleep`, 3 s.
    pub wait_cap: Duration,
}

impl Default for LeaderTimes {
    fn default() -> Self {
        Self {
            per_master: Duration::from_secs(5),
            wait_base: Duration::from_millis(50),
            wait_cap: Duration::from_secs(3),
        }
    }
}

/// A primary, as it was when it was asked.
#[derive(Clone)]
pub struct Leader {
    /// Its rpc address, `host:port`, as configured.
    pub address: String,
    /// The term in which it said so.
    pub term: u64,
    /// Calls to it.
    pub channel: Channel<MasterProtocol>,
}

/// Knows the masters, and the leader if it has been found.
pub struct LeaderFinder {
    masters: Vec<Channel<MasterProtocol>>,
    times: LeaderTimes,
    state: Mutex<State>,
    /// One caller asks at a time; the others wait for what it finds.
    asking: chan::Mutex<()>,
}

struct State {
    leader: Option<Leader>,
    /// The highest term that any leader of the cluster answered with.
    term: u64,
    /// The latest that a leader told of the journal.
    seen: Option<Mark>,
    /// The last leader gave no mark, so its term may be of a journal that is replaced later.
    in_doubt: bool,
    /// Why the master that was asked last does not serve.
    why: Option<String>,
    /// Since when rounds have found no leader over the present connections.
    lost: Option<Instant>,
    /// The address to ask last.
    last: Option<String>,
    /// The address to ask first in the next round.
    first: Option<String>,
    chance: Stream,
}

impl LeaderFinder {
    /// `masters`: rpc addresses, in the order in which they are asked.
    pub fn new(masters: impl IntoIterator<Item = String>, times: LeaderTimes) -> Self {
        let state = State {
            in_doubt: false,
            leader: None,
            term: 0,
            seen: None,
            why: None,
            lost: None,
            last: None,
            first: None,
            chance: chance::stream("leader-finder"),
        };
        Self {
            masters: masters.into_iter().map(Channel::new).collect(),
            times,
            state: Mutex::new(state),
            asking: chan::Mutex::new(()),
        }
    }

    /// The leader that was found last and not given up since.
    pub fn current(&self) -> Option<Leader> {
        lock(&self.state).leader.clone()
    }

    /// The leader; asks round after round until there is one.
    ///
    /// # Errors
    /// [`FsError::Unavailable`] at `deadline`.
    pub async fn find(&self, deadline: Instant) -> FsResult<Leader> {
        if let Some(leader) = self.current() {
            return Ok(leader);
        }
        timeout_at(deadline, self.search()).await.unwrap_or_else(|_| {
            let why = lock(&self.state).why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
            Err(FsError::Unavailable(format!("no master leads{why}")))
        })
    }

    /// Gives a leader up, after a call to it failed or was refused. Nothing if another has been found meanwhile.
    pub fn forget(&self, leader: &Leader) {
        let mut state = lock(&self.state);
        if state.leader.as_ref().is_some_and(|l| l.address == leader.address && l.term <= leader.term) {
            state.leader = None;
            state.last = Some(leader.address.clone());
        }
    }

    /// Asks `address` first in the next round, if it is one of the masters: another one named it as the leader.
    pub fn suggest(&self, address: String) {
        lock(&self.state).first = Some(address);
    }

    /// Notes the term of a reply given as leader; one of an older term than already seen says false: do not believe it.
    /// Terms of followers do not count: one that is cut off raises its own for ever.
    pub(crate) fn believe(&self, term: u64) -> bool {
        let mut state = lock(&self.state);
        state.term = state.term.max(term);
        term == state.term
    }

    /// The latest that a leader told of the journal.
    pub fn seen(&self) -> Option<Mark> {
        lock(&self.state).seen
    }

    /// A leader that is believed told this of the journal.
    pub fn note(&self, mark: Option<Mark>) {
        if let Some(mark) = mark {
            let mut state = lock(&self.state);
            let older = state.seen.is_some_and(|seen| seen.office == mark.office && seen.index > mark.index);
            if !older {
                state.seen = Some(mark);
            }
        }
    }

    /// As [`Self::believe`], for the answer to who leads. Another cluster is believed at once: its terms are its own.
    fn believe_leader(&self, term: u64, mark: Option<Mark>) -> bool {
        {
            let mut state = lock(&self.state);
            let other = |mark: Mark| state.seen.is_some_and(|seen| seen.cluster != mark.cluster);
            if mark.is_some_and(other) {
                (state.term, state.seen) = (0, None);
            }
            // The clients of the imitated products know no terms, so they follow a master whose journal was put back.
            let was_in_doubt = std::mem::replace(&mut state.in_doubt, mark.is_none());
            if was_in_doubt || imitation::product().is_some() {
                state.term = 0;
            }
        }
        let believed = self.believe(term);
        if believed {
            self.note(mark);
        }
        believed
    }

    async fn search(&self) -> FsResult<Leader> {
        let _turn = self.asking.lock().await;
        if imitation::is_on() {
            return Ok(Box::pin(self.search_in_turn()).await);
        }
        let (mut asking, mut silent) = (FuturesUnordered::new(), BTreeSet::new());
        let (mut to_ask, mut wait) = (self.round(), self.times.wait_base);
        loop {
            if let Some(leader) = self.current() {
                return Ok(leader);
            }
            to_ask.retain(|i| !silent.contains(i));
            let next = (!to_ask.is_empty()).then(|| to_ask.remove(0));
            let until =
                Instant::now() + next.map_or_else(|| lock(&self.state).chance.duration(wait / 2, wait), |_| PATIENCE);
            if let Some(i) = next {
                silent.insert(i);
                asking.push(async move { (i, self.ask(&self.masters[i]).await) });
            }
            // Late answers of earlier questions come in here too.
            while let Ok(Some((i, asked))) = timeout_at(until, asking.next()).await {
                silent.remove(&i);
                match asked {
                    Asked::Leads(leader) => return Ok(self.found(leader)),
                    Asked::Hint(hint) => self.ask_next(&mut to_ask, &hint),
                    Asked::Nothing => {}
                }
                if next == Some(i) {
                    break;
                }
            }
            if next.is_none() {
                sleep_until(until).await;
                self.redial_if_lost().await;
                (to_ask, wait) = (self.round(), self.times.wait_cap.min(wait * 2));
            }
        }
    }

    fn found(&self, leader: Leader) -> Leader {
        let mut state = lock(&self.state);
        (state.leader, state.last, state.lost) = (Some(leader.clone()), None, None);
        leader
    }

    /// As `AbstractClient.connect`: it polls once for the leader's address, and again for the address of the configuration.
    async fn search_in_turn(&self) -> Leader {
        let (mut wait, mut polled) = (self.times.wait_base, false);
        loop {
            if let Some(leader) = self.current() {
                return leader;
            }
            match self.poll_in_turn().await {
                Some(leader) if polled => return self.found(leader),
                Some(_) => polled = true,
                None => {
                    let pause = lock(&self.state).chance.duration(wait, wait + wait / 10);
                    sleep(pause).await;
                    self.redial_if_lost().await;
                    wait = self.times.wait_cap.min(wait * 2);
                }
            }
        }
    }

    async fn poll_in_turn(&self) -> Option<Leader> {
        let timeout = self.times.per_master.min(imitation::UNACKNOWLEDGED);
        for master in &self.masters {
            let until = Instant::now() + imitation::silent_poll(timeout);
            loop {
                let asked = Instant::now();
                match self.ask(master).await {
                    Asked::Leads(leader) => return Some(leader),
                    _ if asked.elapsed() < timeout || Instant::now() >= until => break,
                    _ => {}
                }
            }
        }
        None
    }

    /// Under the [`imitation`], the finder for another service of the same masters.
    pub(crate) fn of_another_service(&self) -> Option<Box<Self>> {
        let masters = self.masters.iter().map(|master| master.address().to_owned());
        imitation::is_on().then(|| Box::new(Self::new(masters, self.times)))
    }

    /// Waits until a leader answers, or until a search has found none in `budget`. A frozen one holds it until it thaws.
    pub(crate) async fn reach(&self, budget: Duration) {
        while let Ok(leader) = self.find(Instant::now() + budget).await {
            let reply = leader.channel.call(MasterRequest::WhoLeads { seen: None }, imitation::HANDSHAKE).await;
            if reply.is_ok_and(|reply| reply.result.is_ok()) {
                return;
            }
            self.forget(&leader);
        }
    }

    async fn redial_if_lost(&self) {
        let since = *lock(&self.state).lost.get_or_insert_with(Instant::now);
        if since.elapsed() >= REDIAL_AFTER {
            lock(&self.state).lost = None;
            join_all(self.masters.iter().map(|master| master.redial(Instant::now() + PATIENCE))).await;
        }
    }

    /// As [`Self::forget`], for a leader that answers and does not serve: its name may stand for another process by now.
    pub(super) async fn doubt(&self, leader: &Leader, deadline: Instant) {
        leader.channel.redial(deadline.min(Instant::now() + PATIENCE)).await;
        self.forget(leader);
    }

    /// The masters in the order in which the next round asks them.
    fn round(&self) -> Vec<usize> {
        let mut to_ask = order(self.masters.len(), |i| self.is_last(i));
        if let Some(first) = lock(&self.state).first.take() {
            self.ask_next(&mut to_ask, &first);
        }
        to_ask
    }

    /// Moves a master to the front, unless it has been asked already.
    fn ask_next(&self, to_ask: &mut Vec<usize>, address: &str) {
        if let Some(at) = to_ask.iter().position(|i| self.masters[*i].address() == address) {
            let hinted = to_ask.remove(at);
            to_ask.insert(0, hinted);
        }
    }

    fn is_last(&self, i: usize) -> bool {
        lock(&self.state).last.as_deref() == Some(self.masters[i].address())
    }

    async fn ask(&self, master: &Channel<MasterProtocol>) -> Asked {
        let reply = match master.call(MasterRequest::WhoLeads { seen: self.seen() }, self.times.per_master).await {
            Ok(reply) => reply,
            Err(error) => {
                if let RpcError::Protocol(why) = &error {
                    lock(&self.state).why = Some(format!("{}: {why}", master.address()));
                }
                tracing::debug!(master = master.address(), %error, "does not say who leads");
                return Asked::Nothing;
            }
        };
        match reply.result {
            Ok(MasterAnswer::Leader { mark, .. }) if self.believe_leader(reply.term, mark) => {
                lock(&self.state).why = None;
                Asked::Leads(Leader { address: master.address().to_owned(), term: reply.term, channel: master.clone() })
            }
            Err(FsError::NotLeader { hint: Some(hint) }) => {
                // Asked under the leader's name, and none: an old answer of DNS led to a machine that has another master now. The
                // connection would last as long as that one.
                if hint == master.address() {
                    master.disconnect();
                }
                Asked::Hint(hint)
            }
            Err(FsError::Unavailable(why)) => {
                lock(&self.state).why = Some(why);
                Asked::Nothing
            }
            _ => Asked::Nothing,
        }
    }
}

enum Asked {
    Leads(Leader),
    Hint(String),
    Nothing,
}

/// `0..n`, with those that come last moved to the end.
fn order(n: usize, last: impl Fn(usize) -> bool) -> Vec<usize> {
    let (end, mut start): (Vec<_>, Vec<_>) = (0..n).partition(|i| last(*i));
    start.extend(end);
    start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_one_given_up_is_asked_last() {
        assert_eq!(order(3, |_| false), [0, 1, 2]);
        assert_eq!(order(3, |i| i == 0), [1, 2, 0]);
        assert_eq!(order(0, |_| true), [0; 0]);
    }
}
