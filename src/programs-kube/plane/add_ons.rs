//! What is simulated on every control plane: the cloud's disk controller, DNS, and the kubectl of the harness.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_kube::client::Client;
use stormglass_kube::controllers::endpoints::{dns, records::DnsSink};
use stormglass_kube::kind::Kinds;
use stormglass_kube::kubectl::{Kubectl, KubectlError};
use stormglass_kube::machine::plane::{API, disk_controller};
use stormglass_kube::volume::cloud::MemoryCloud;
use stormglass_lab::Sim;
use stormglass_lab::base::lock;

use super::{API_SERVER, CONTROLLER_MANAGER, Printed, SCHEDULER};

pub const DISK_CONTROLLER: &str = "csi-disk-controller";
const DNS: &str = "coredns";

/// The DNS records that have changed, for the world's resolver.
#[derive(Default)]
struct Records(Mutex<Vec<(String, Vec<IpAddr>)>>);

impl DnsSink for Records {
    fn publish(&self, name: &str, addresses: &[IpAddr], _: Duration) {
        lock(&self.0).push((name.into(), addresses.to_vec()));
    }

    fn withdraw(&self, name: &str) {
        self.publish(name, &[], Duration::ZERO);
    }
}

pub struct AddOns {
    kinds: Arc<Kinds>,
    records: Arc<Records>,
}

pub async fn endless(component: impl Future<Output = Infallible>) {
    match component.await {}
}

impl AddOns {
    pub fn start(sim: &Sim, cloud: Arc<MemoryCloud>) -> Self {
        sim.host(DISK_CONTROLLER, move || disk_controller(Client::new(API), cloud.clone()));

        let records = Arc::new(Records::default());
        let published = records.clone();
        sim.host(DNS, move || endless(dns::run(Client::new(API), Default::default(), published.clone())));

        Self { kinds: Arc::new(Kinds::of_charts()), records }
    }

    /// The hosts that every control plane has.
    pub fn components() -> Vec<String> {
        [API_SERVER, SCHEDULER, CONTROLLER_MANAGER, DISK_CONTROLLER, DNS].map(String::from).into()
    }

    pub fn kubectl(&self, words: Vec<String>, file: &str) -> Printed {
        let kubectl = Kubectl::new(Client::new(API), self.kinds.clone());
        let file = file.to_owned();

        Box::pin(async move {
            let printed = Mutex::new(String::new());
            let read = |_: &str| (!file.is_empty()).then(|| file.clone());
            let print = |text: &str| lock(&printed).push_str(text);

            match kubectl.run(&words, &read, &print).await {
                // A command has only written to its standard error.
                Ok(()) | Err(KubectlError::Command { code: 0, .. }) => Ok(std::mem::take(&mut *lock(&printed))),
                Err(error) => Err(error.to_string()),
            }
        })
    }

    pub fn take_records(&self) -> Vec<(String, Vec<IpAddr>)> {
        std::mem::take(&mut *lock(&self.records.0))
    }
}
