//! `service_fails`: a server's clients get errors or parts of answers, as from a proxy in front of it.
//!
//! The kernel sees the bytes, and asks here what becomes of them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::step::ServiceAnswer;
use super::{Fault, Sim};
use crate::base::{HostId, Stream};
use crate::harness::value::Odds;

struct Failing {
    host: HostId,
    answers: ServiceAnswer,
    odds: Odds,
    chance: Stream,
    has_ended: bool,
    /// The requests and answers, by the network of their client.
    affected: BTreeMap<HostId, u64>,
}

/// All such faults of a run.
#[derive(Default, Clone)]
pub struct FailingServices(Rc<RefCell<Vec<Failing>>>);

impl FailingServices {
    /// Whether such a fault is in force on this host.
    pub fn has(&self, host: HostId) -> bool {
        self.0.borrow().iter().any(|fault| fault.host == host && !fault.has_ended)
    }

    /// How many requests and answers between these two have been affected so far.
    pub fn affected(&self, host: HostId, client: HostId) -> u64 {
        let faults = self.0.borrow();
        faults.iter().filter(|fault| fault.host == host).filter_map(|fault| fault.affected.get(&client)).sum()
    }

    /// The status that a request of HTTP to this host gets in place of its answer.
    pub fn status_of_request(&self, host: HostId, client: HostId) -> Option<&'static str> {
        self.strike(host, client, ServiceAnswer::status, |status, _| status)
    }

    /// How many of the `len` bytes that this host writes get through before their connection ends.
    pub fn kept_of_answer(&self, host: HostId, client: HostId, len: usize) -> Option<usize> {
        let truncates = |answers: ServiceAnswer| answers.status().is_none().then_some(());
        self.strike(host, client, truncates, |(), chance| chance.below(len as u64) as usize)
    }

    fn strike<K, T>(
        &self,
        host: HostId,
        client: HostId,
        of_kind: impl Fn(ServiceAnswer) -> Option<K>,
        result: impl FnOnce(K, &mut Stream) -> T,
    ) -> Option<T> {
        for fault in self.0.borrow_mut().iter_mut().filter(|fault| fault.host == host && !fault.has_ended) {
            if let Some(kind) = of_kind(fault.answers)
                && fault.odds.draw(&mut fault.chance)
            {
                *fault.affected.entry(client).or_default() += 1;
                return Some(result(kind, &mut fault.chance));
            }
        }
        None
    }
}

impl Sim {
    pub(super) fn fail_service(&self, name: &str, answers: ServiceAnswer, odds: Odds) -> Fault<'_> {
        let all = self.reporter.failing_services().0;
        let place = all.borrow().len();
        let host = self.with(name, |host| host.id);

        // The time names the stream, so a plan that lacks an earlier fault cuts the same bytes.
        let chance = self.seed.stream("service_fails", self.now().as_nanos() as u64);
        all.borrow_mut().push(Failing { host, answers, odds, chance, has_ended: false, affected: BTreeMap::new() });

        self.fault("service_fails", &[name], move |_| {
            let fault = &mut all.borrow_mut()[place];
            fault.has_ended = true;
            fault.affected.values().sum()
        })
    }
}
