//! The real control plane: etcd, kube-apiserver, the scheduler and the controller manager, as executables on hosts of
//! their own.
//!
//! | module | job |
//! |---|---|
//! | `programs` | the command lines of the four programs, and their restarts |
//! | `pki` | the certificates and the keys |
//! | `api`, `route`, `discovery` | the harness's own requests |
//! | `gateway`, `writes`, `watches`, `troubles` | the proxy in front of kube-apiserver, where the faults of the API act |
//! | `written`, `locks` | what a write is about |
//! | `activity` | what the pods have done at the gateway |
//! | `observer`, `deletions` | the objects as the nodes, the network and the checks see them |
//! | `apply` | the first manifests |
//! | `user` | the scenario's changes that need no kubectl |
//! | `kubelet_port`, `streams` | `exec` and logs, as the real API server asks a kubelet for them |

mod activity;
mod api;
mod apply;
mod deletions;
mod discovery;
mod gateway;
mod kubelet_port;
mod locks;
mod observer;
mod pki;
mod programs;
mod route;
mod streams;
mod troubles;
mod user;
mod watches;
mod writes;
mod written;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_kernel::settings::Settings;
use stormglass_kube::volume::cloud::MemoryCloud;
use stormglass_lab::__private::ApiAnswer;
use stormglass_lab::Sim;
use stormglass_lab::base::{Stream, lock};
use stormglass_lab::harness::value::Odds;
use stormglass_lab::sim::mistake;

pub use self::activity::Activity;
use self::api::Api;
pub use self::discovery::Resource;
pub use self::observer::Observed;
use self::pki::Pki;
pub use self::programs::{ETCD, PROGRAMS};
use self::troubles::ApiTroubles;
pub use self::user::{Setback, User, Write};
use super::add_ons::AddOns;
use super::{API_SERVER, ControlPlane, InjectedErrors, Printed, USER, Watched};
use crate::machines::address_of;

/// What the programs of the control plane start with, by the names of [`PROGRAMS`].
pub type Programs = BTreeMap<&'static str, Settings>;

/// Where the clients of a scenario find their kubeconfig.
pub const KUBECONFIG: &str = "/stormglass/kubeconfig";

/// The API server must be ready within this time of its first start.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// What outlives the process of the API server.
struct Shared {
    pki: Pki,
    observed: Mutex<Observed>,
    troubles: ApiTroubles,
    /// The name of each address that may call the API.
    callers: Mutex<BTreeMap<IpAddr, Caller>>,
    activity: Mutex<Activity>,
    locks: Mutex<locks::Locks>,
    is_serving: AtomicBool,
}

#[derive(Clone)]
enum Caller {
    Pod(String),
    /// The host of kubectl.
    User,
    /// The pods on a node's network, by their UIDs. Only its token tells one from another.
    Node(BTreeMap<String, String>),
}

pub struct Real {
    shared: Arc<Shared>,
    add_ons: AddOns,
    kubectl: Settings,
    /// Where pods reach the API.
    pub endpoint: SocketAddrV4,
}

impl Real {
    /// Lets time pass until the API server is ready.
    pub fn start(sim: &Sim, cloud: Arc<MemoryCloud>, programs: &Programs) -> Self {
        let shared = Arc::new(Shared {
            pki: Pki::new(&mut sim.chance("pki")),
            observed: Mutex::new(Observed::new()),
            troubles: ApiTroubles::default(),
            callers: Mutex::default(),
            activity: Mutex::default(),
            locks: Mutex::default(),
            is_serving: AtomicBool::new(false),
        });
        lock(&shared.callers).extend(address_of(sim, USER).map(|address| (address.into(), Caller::User)));

        let launcher = programs::Launcher::new(sim, &shared, programs);
        launcher.start_api(sim);
        let deadline = sim.now() + READY_WITHIN;
        while !shared.is_serving.load(Ordering::Relaxed) {
            if let Some(why) = launcher.first_exit().or_else(|| (sim.now() > deadline).then(|| launcher.last_words())) {
                mistake(&format!("control_plane: the API server did not become ready: {why}"));
            }
            sim.run_for(Duration::from_millis(100));
        }
        launcher.start_controllers(sim);

        let address = address_of(sim, API_SERVER).unwrap_or_else(|| mistake("pods need the glass engine"));
        let endpoint = SocketAddrV4::new(address, gateway::TLS_PORT);
        let kubectl = programs["kubectl"].clone();
        let real = Self { shared: shared.clone(), add_ons: AddOns::start(sim, cloud), kubectl, endpoint };

        launcher.await_controllers(sim, || !real.objects("serviceaccounts").is_empty());
        real
    }

    /// Call it once the kubelets have registered. The attach-detach controller serves only the nodes that ask for it.
    pub fn finish_boot(&self, sim: &Sim, nodes: &[String]) {
        let api = self.remote();
        let paths = Vec::from_iter(nodes.iter().map(|node| format!("/api/v1/nodes/{node}")));
        let annotations = json!({"volumes.kubernetes.io/controller-managed-attach-detach": "true"});

        // An API server publishes its own address, and an operator may read that. Here it is the gateway's.
        let slice = json!({
            "metadata": {"name": "kubernetes", "labels": {"kubernetes.io/service-name": "kubernetes"}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [self.endpoint.ip()], "conditions": {"ready": true}}],
            "ports": [{"name": "https", "port": self.endpoint.port()}],
        });

        let annotated = sim.run_on(USER, async move {
            api.post("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices", &slice).await?;
            for path in paths {
                api.patch(&path, &json!({"metadata": {"annotations": annotations}})).await?;
            }
            Ok::<_, api::Refusal>(())
        });
        annotated.unwrap_or_else(|why| mistake(&format!("control_plane: a node has not registered: {why}")));
        lock(&self.shared.observed).end_of_boot();
    }

    /// For a task on another host than that of the API server.
    fn remote(&self) -> Api {
        Api::at((*self.endpoint.ip()).into())
    }

    /// Serves `exec` and logs on the calling node.
    pub fn kubelet_port(&self) -> impl Fn(IpAddr) -> kubelet_port::Serving + use<> {
        let acceptor = self.shared.pki.acceptor.clone();
        move |address| Box::pin(kubelet_port::serve(acceptor.clone(), address))
    }

    /// Returns the kubeconfig of its kubelet.
    pub fn add_node(&self, address: IpAddr, name: &str) -> String {
        lock(&self.shared.callers).insert(address, Caller::Node(BTreeMap::new()));
        self.shared.pki.kubeconfig_with(gateway::TLS_PORT, &pki::node_token(name))
    }

    pub fn note_pod(&self, address: IpAddr, name: &str, uid: &str) {
        let mut callers = lock(&self.shared.callers);

        match callers.get_mut(&address) {
            Some(Caller::Node(pods)) => _ = pods.insert(uid.into(), name.into()),
            _ => _ = callers.insert(address, Caller::Pod(name.into())),
        }
    }

    pub fn activity(&self) -> Activity {
        lock(&self.shared.activity).clone()
    }

    pub fn is_serving(&self) -> bool {
        self.shared.is_serving.load(Ordering::Relaxed)
    }

    pub fn observed<T>(&self, look: impl FnOnce(&Observed) -> T) -> T {
        look(&lock(&self.shared.observed))
    }

    pub fn troubles(&self) -> &ApiTroubles {
        &self.shared.troubles
    }

    /// The next reader of each lock that this client holds finds it released.
    pub fn abandon_locks(&self, client: IpAddr) {
        lock(&self.shared.locks).abandon(client);
    }

    pub fn user(&self) -> User {
        User::new(self.remote(), self.shared.clone())
    }

    /// The administrator's.
    pub fn kubeconfig(&self) -> String {
        self.shared.pki.kubeconfig(gateway::TLS_PORT)
    }

    /// What the real kubectl starts with, without its arguments.
    pub fn kubectl_settings(&self) -> Settings {
        let mut settings = self.kubectl.clone();
        settings.add_file(KUBECONFIG, self.kubeconfig().as_bytes());
        settings.set_variable("KUBECONFIG".into(), KUBECONFIG.into());
        settings
    }

    /// Lets time pass until the API server has taken all these objects. Each comes after its place in a file.
    pub fn apply(&self, sim: &Sim, objects: Vec<(String, Value)>, within: Duration) -> Result<(), String> {
        sim.run_on(USER, apply::all(self.remote(), self.shared.clone(), objects, within))
    }

    /// Begins to observe the resource that kubectl knows by this word. Returns the word for [`ControlPlane::objects`].
    pub fn follow(&self, sim: &Sim, word: &str) -> Result<String, String> {
        let api = self.remote();
        let known = sim.run_on(USER, async move { discovery::all(&api).await }).map_err(|why| why.to_string())?;

        let found = known.into_iter().find(|one| one.is_called(word));
        let resource = found.ok_or_else(|| format!("the API server has no resource type `{word}`"))?.resource;
        let name = resource.to_string();
        lock(&self.shared.observed).follow(resource);
        Ok(name)
    }
}

impl ControlPlane for Real {
    fn components(&self) -> Vec<String> {
        let mut all = AddOns::components();
        all.push(ETCD.into());
        all
    }

    fn objects(&self, kind: &str) -> Vec<Arc<Watched>> {
        lock(&self.shared.observed).objects(kind)
    }

    /// The harness's own commands use the kubectl of the model, which takes no time to start.
    fn kubectl(&self, words: Vec<String>, file: &str) -> Printed {
        self.add_ons.kubectl(words, file)
    }

    fn take_records(&self) -> Vec<(String, Vec<IpAddr>)> {
        self.add_ons.take_records()
    }

    fn inject_errors(&self, client: IpAddr, answer: ApiAnswer, odds: Odds, chance: Stream) -> InjectedErrors {
        crate::troubles::inject(&self.shared.troubles.answers, client, answer, odds, chance)
    }

    fn token(&self, pod: &Value, source: &Value) -> Option<String> {
        lock(&self.shared.observed).token(pod, source)
    }

    fn as_real(&self) -> Option<&Real> {
        Some(self)
    }
}
