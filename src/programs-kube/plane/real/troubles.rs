//! The faults that act on the requests and the watches of one client.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_kube::trouble::Troubles;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::base::{SimTime, lock};

use crate::plane::InjectedErrors;

/// After a hold, a client acts on the old events for at most so long.
const CATCH_UP: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct ApiTroubles {
    /// Those of `api_fails`.
    pub answers: Troubles<IpAddr, ApiAnswer>,
    holds: Arc<Mutex<Vec<Hold>>>,
    /// By client: when it has last got an event that was held.
    late_events: Mutex<BTreeMap<IpAddr, SimTime>>,
    /// The objects whose last write by a client has met a conflict.
    overtaken: Mutex<BTreeSet<(IpAddr, String)>>,
}

/// The client hears of no change.
struct Hold {
    client: IpAddr,
    /// The revision at which the cache of its API server has stopped, if its reads see the past too.
    revision: Option<u64>,
    /// The one resource that is held, if the others are not.
    only: Option<String>,
    hits: u64,
    is_over: bool,
}

impl Hold {
    fn covers(&self, client: IpAddr, resource: &str) -> bool {
        self.client == client && !self.is_over && self.only.as_ref().is_none_or(|only| only == resource)
    }
}

impl ApiTroubles {
    /// Holds the events of a client's watches. With a revision, its reads from the cache see that revision.
    pub fn hold(&self, client: IpAddr, revision: Option<u64>, only: Option<String>) -> InjectedErrors {
        let place = lock(&self.holds).len();
        lock(&self.holds).push(Hold { client, revision, only, hits: 0, is_over: false });

        let counted = self.holds.clone();
        let ended = self.holds.clone();
        InjectedErrors {
            hits: Box::new(move || lock(&counted)[place].hits),
            end: Box::new(move || lock(&ended)[place].is_over = true),
        }
    }

    /// A client has got an answer from the past, or an event has come for it. That is an effect of each hold on that
    /// client.
    pub(super) fn count_effect_of_holds(&self, client: IpAddr, resource: &str) {
        for hold in lock(&self.holds).iter_mut().filter(|hold| hold.covers(client, resource)) {
            hold.hits += 1;
        }
    }

    /// Whether a client hears of no change of at least one resource.
    pub(super) fn has_hold(&self, client: IpAddr) -> bool {
        lock(&self.holds).iter().any(|hold| hold.client == client && !hold.is_over)
    }

    pub(super) fn note_late_event(&self, client: IpAddr, now: SimTime) {
        lock(&self.late_events).insert(client, now);
    }

    /// Whether a client's view is held, or still follows the events of that time.
    pub(super) fn is_behind(&self, client: IpAddr, now: SimTime) -> bool {
        self.has_hold(client) || lock(&self.late_events).get(&client).is_some_and(|at| now <= *at + CATCH_UP)
    }

    pub(super) fn is_held(&self, client: IpAddr, resource: &str) -> bool {
        lock(&self.holds).iter().any(|hold| hold.covers(client, resource))
    }

    /// Whether a client's watches stall, although its API server does not lag.
    pub(super) fn is_stalled(&self, client: IpAddr, resource: &str) -> bool {
        self.is_held(client, resource) && self.stale_revision(client, resource).is_none()
    }

    /// The revision that a read from the cache sees, if the client's API server lags.
    pub(super) fn stale_revision(&self, client: IpAddr, resource: &str) -> Option<u64> {
        lock(&self.holds).iter().rev().filter(|hold| hold.covers(client, resource)).find_map(|hold| hold.revision)
    }

    /// Whether this write of a client may meet a conflict. The write after a conflict may not.
    pub(super) fn take_turn_to_overtake(&self, client: IpAddr, path: &str) -> bool {
        !lock(&self.overtaken).remove(&(client, path.into()))
    }

    pub(super) fn note_overtaken(&self, client: IpAddr, path: String) {
        lock(&self.overtaken).insert((client, path));
    }

    pub fn has_had_errors(&self) -> bool {
        self.answers.hits_of(|_, _| true) > 0
    }

    /// How many requests of a client `api_fails` has hit so far.
    pub fn errors_of(&self, client: IpAddr) -> u64 {
        self.answers.hits_of(|whom, _| *whom == client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_behind_for_two_seconds_after_its_last_held_event() {
        let operator = IpAddr::from([10, 244, 1, 2]);
        let neighbour = IpAddr::from([10, 244, 1, 3]);
        let troubles = ApiTroubles::default();
        let is_behind = |client, millis| troubles.is_behind(client, SimTime::from_millis(millis));

        let hold = troubles.hold(operator, None, None);
        assert!(is_behind(operator, 9_000));

        (hold.end)();
        assert!(!is_behind(operator, 10_000), "a hold that has delayed no event leaves the view current");

        troubles.note_late_event(operator, SimTime::from_millis(10_000));
        assert!(is_behind(operator, 12_000));
        assert!(!is_behind(operator, 12_001));
        assert!(!is_behind(neighbour, 11_000));
    }
}
