//! The faults that act on the requests and the watches of one client.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use stormglass_kube::kube::trouble::Troubles;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::base::lock;

use crate::plane::InjectedErrors;

#[derive(Default)]
pub struct ApiTroubles {
    /// Those of `api_fails`.
    pub answers: Troubles<IpAddr, ApiAnswer>,
    holds: Arc<Mutex<Vec<Hold>>>,
    /// The objects whose last write by a client has met a conflict.
    overtaken: Mutex<BTreeSet<(IpAddr, String)>>,
}

/// The client hears of no change.
struct Hold {
    client: IpAddr,
    /// The revision at which the cache of its API server has stopped, if its reads see the past too.
    revision: Option<u64>,
    hits: u64,
    is_over: bool,
}

impl ApiTroubles {
    /// Holds the events of a client's watches. With a revision, its reads from the cache see that revision.
    pub fn hold(&self, client: IpAddr, revision: Option<u64>) -> InjectedErrors {
        let place = lock(&self.holds).len();
        lock(&self.holds).push(Hold { client, revision, hits: 0, is_over: false });

        let counted = self.holds.clone();
        let ended = self.holds.clone();
        InjectedErrors {
            hits: Box::new(move || lock(&counted)[place].hits),
            end: Box::new(move || lock(&ended)[place].is_over = true),
        }
    }

    /// A client has got an answer from the past, or an event has come for it. That is an effect of each hold on that
    /// client.
    pub(super) fn count_effect_of_holds(&self, client: IpAddr) {
        for hold in lock(&self.holds).iter_mut().filter(|hold| hold.client == client && !hold.is_over) {
            hold.hits += 1;
        }
    }

    pub fn is_held(&self, client: IpAddr) -> bool {
        lock(&self.holds).iter().any(|hold| hold.client == client && !hold.is_over)
    }

    /// Whether a client's watches stall, although its API server does not lag.
    pub(super) fn is_stalled(&self, client: IpAddr) -> bool {
        self.is_held(client) && self.stale_revision(client).is_none()
    }

    /// The revision that a read from the cache sees, if the client's API server lags.
    pub(super) fn stale_revision(&self, client: IpAddr) -> Option<u64> {
        lock(&self.holds)
            .iter()
            .rev()
            .filter(|hold| hold.client == client && !hold.is_over)
            .find_map(|hold| hold.revision)
    }

    /// Whether this write of a client may meet a conflict. The write after a conflict may not.
    pub(super) fn take_turn_to_overtake(&self, client: IpAddr, path: &str) -> bool {
        !lock(&self.overtaken).remove(&(client, path.into()))
    }

    pub(super) fn note_overtaken(&self, client: IpAddr, path: String) {
        lock(&self.overtaken).insert((client, path));
    }

    /// How many requests of a client `api_fails` has hit so far.
    pub fn errors_of(&self, client: IpAddr) -> u64 {
        self.answers.hits_of(|whom, _| *whom == client)
    }
}
