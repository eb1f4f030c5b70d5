//! The simulated control plane. Its store outlives the process of its API server, as etcd does.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use serde_json::Value;
use stormglass_kube::apiserver::{ApiFailure, ApiServer, ApiServerConfig};
use stormglass_kube::client::Client;
use stormglass_kube::controllers::manager;
use stormglass_kube::kind::Kinds;
use stormglass_kube::machine::plane::{API, API_PORT, controller_manager};
use stormglass_kube::scheduler;
use stormglass_kube::store::{Object, Selection};
use stormglass_kube::volume::cloud::MemoryCloud;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::Sim;
use stormglass_lab::base::{Seed, Stream};
use stormglass_lab::harness::value::Odds;

use super::add_ons::{AddOns, endless};
use super::{API_SERVER, CONTROLLER_MANAGER, ControlPlane, InjectedErrors, Printed, SCHEDULER, Watched};
use crate::projection::TOKEN;
use crate::troubles::inject;

/// The objects of one kind that were last handed out, by the address of the stored version, which each keeps alive.
type Seen = BTreeMap<*const Object, (Arc<Object>, Arc<Watched>)>;

pub struct Model {
    server: Arc<ApiServer>,
    add_ons: AddOns,
    seen: RefCell<BTreeMap<String, Seen>>,
}

impl Model {
    pub fn start(sim: &Sim, cloud: Arc<MemoryCloud>) -> Self {
        let seed = Seed(sim.chance("apiserver").bits());
        let server = ApiServer::new(Kinds::of_charts(), ApiServerConfig::default(), seed);

        let served = server.clone();
        sim.host(API_SERVER, move || served.clone().run((Ipv4Addr::UNSPECIFIED, API_PORT).into()));

        sim.host(SCHEDULER, || endless(scheduler::run(Client::new(API), Default::default())));
        sim.host(CONTROLLER_MANAGER, || {
            let controllers = |informers| manager::run(informers, Default::default(), |_, objects| objects);
            controller_manager(Client::new(API), controllers)
        });

        Self { server, add_ons: AddOns::start(sim, cloud), seen: RefCell::default() }
    }
}

impl ControlPlane for Model {
    fn components(&self) -> Vec<String> {
        AddOns::components()
    }

    /// The model needs no connection for this watch, so no fault delays it.
    fn objects(&self, kind: &str) -> Vec<Arc<Watched>> {
        let all = Selection::default();
        let stored: Vec<Arc<Object>> = self.server.look(|store| {
            store.kinds().by_word(kind).into_iter().flat_map(|kind| store.list(kind, &all)).cloned().collect()
        });

        let mut seen = self.seen.borrow_mut();
        let seen = seen.entry(kind.into()).or_default();
        let before = std::mem::take(seen);

        let mut objects = Vec::new();
        for object in stored {
            let watched = match before.get(&Arc::as_ptr(&object)) {
                Some((_, watched)) => watched.clone(),
                None => Arc::new(Watched {
                    namespace: object.key.namespace.clone(),
                    name: object.key.name.clone(),
                    value: object.to_value(),
                }),
            };
            objects.push(watched.clone());
            seen.insert(Arc::as_ptr(&object), (object, watched));
        }
        objects
    }

    fn kubectl(&self, words: Vec<String>, file: &str) -> Printed {
        self.add_ons.kubectl(words, file)
    }

    fn take_records(&self) -> Vec<(String, Vec<IpAddr>)> {
        self.add_ons.take_records()
    }

    fn token(&self, _pod: &Value, _source: &Value) -> Option<String> {
        Some(TOKEN.into())
    }

    fn inject_errors(&self, client: IpAddr, answer: ApiAnswer, odds: Odds, chance: Stream) -> InjectedErrors {
        let how = match answer {
            ApiAnswer::Error => ApiFailure::Error,
            ApiAnswer::Slow => ApiFailure::Slow,
            ApiAnswer::Lost => ApiFailure::Lost,
            ApiAnswer::Conflict => ApiFailure::Conflict,
            ApiAnswer::Expired => ApiFailure::Expired,
        };
        inject(&self.server.troubles, client, how, odds, chance)
    }
}
