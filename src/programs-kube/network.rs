//! What kube-proxy and a network plugin do: the addresses and names of Services, and network policies.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::rc::Rc;
use std::sync::Arc;

use serde_json::Value;
use stormglass_kernel::container::{Names, Peer};
use stormglass_lab::Sim;

use crate::machines::host_of;
use crate::plane::{Plane, Watched, list, text};
use crate::policies::Policies;

/// As in kubeadm's default range. Only a real control plane answers at the address of the API.
pub const API: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 1);
pub const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 10);
/// The addresses of Services begin here.
const FIRST: Ipv4Addr = Ipv4Addr::new(10, 96, 0, 11);

/// What the containers of a cluster share about its names and addresses.
#[derive(Default)]
pub struct Directory {
    /// By name: the port and the target of each SRV record.
    services: RefCell<BTreeMap<String, Vec<(u16, String)>>>,
    /// The pods that have ever been behind an address, or behind a full name.
    pods: RefCell<BTreeMap<Peer, BTreeSet<String>>>,
}

impl Names for Directory {
    fn services(&self, name: &str) -> Vec<(u16, String)> {
        self.services.borrow().get(&name.to_ascii_lowercase()).cloned().unwrap_or_default()
    }
}

/// The names that a node's own resolver knows: all but those of the cluster.
pub struct OutsideNames(pub Rc<Directory>);

impl Names for OutsideNames {
    fn shows(&self, name: &str, address: Ipv4Addr) -> bool {
        let name = name.to_ascii_lowercase();
        let short = name.trim_end_matches(".cluster.local").trim_end_matches(".svc");
        let is_of_pods = self.0.pods.borrow().contains_key(&Peer::Name(format!("{short}.svc.cluster.local")));

        short == name && !is_of_pods && address.octets()[..2] != API.octets()[..2]
    }
}

impl Directory {
    pub fn note_pod(&self, peer: Peer, host: String) {
        self.pods.borrow_mut().entry(peer).or_default().insert(host);
    }

    pub fn hosts_of(&self, peer: &Peer) -> Vec<String> {
        self.pods.borrow().get(peer).into_iter().flatten().cloned().collect()
    }

    /// `address` is none for a headless Service, whose SRV records name its pods.
    fn add_service(&self, service: &Value, address: Option<Ipv4Addr>, slices: &[Value]) {
        let [name, namespace] = ["name", "namespace"].map(|key| text(&service["metadata"][key]));
        let domain = format!("{name}.{namespace}.svc.cluster.local");
        let endpoints = Vec::from_iter(slices_of(service, slices).flat_map(|slice| list(&slice["endpoints"])));

        for pod in endpoints.iter().filter_map(|endpoint| endpoint["targetRef"]["name"].as_str()) {
            let peers = [domain.clone(), format!("{pod}.{domain}")]
                .map(Peer::Name)
                .into_iter()
                .chain(address.map(Peer::Address));
            for peer in peers {
                self.note_pod(peer, host_of(namespace, pod));
            }
        }

        let ready = endpoints.iter().filter(|endpoint| endpoint["conditions"]["ready"] != false);
        let targets = match address {
            Some(_) => vec![domain.clone()],
            None => ready.filter_map(|endpoint| Some(format!("{}.{domain}", endpoint["hostname"].as_str()?))).collect(),
        };
        for own in list(&service["spec"]["ports"]) {
            let records = targets.iter().filter_map(|target| Some((port(own)?, target.clone())));
            let named = format!("_{}._{}.{domain}", text(&own["name"]), text(&own["protocol"]).to_lowercase());

            for name in [named, domain.clone()] {
                self.services.borrow_mut().entry(name).or_default().extend(records.clone());
            }
        }
    }
}

#[derive(Default)]
pub struct Network {
    /// The objects that the network was last set up from.
    seen: Vec<Arc<Watched>>,
    /// By the UID of a Service.
    addresses: BTreeMap<String, Ipv4Addr>,
    /// The Services that have an address.
    services: Vec<(Value, Ipv4Addr)>,
    /// The names of those, and the names that DNS has for endpoints.
    names: BTreeMap<String, Ipv4Addr>,
    records: BTreeMap<String, Vec<IpAddr>>,
}

/// Whether only TCP reaches a Service. The name of another resolves to its pods.
pub fn is_tcp(service: &Value) -> bool {
    list(&service["spec"]["ports"]).iter().all(|port| ["", "TCP"].contains(&text(&port["protocol"])))
}

fn port(value: &Value) -> Option<u16> {
    value["port"].as_u64()?.try_into().ok()
}

fn slices_of<'s>(service: &Value, slices: &'s [Value]) -> impl Iterator<Item = &'s Value> {
    let own = &service["metadata"];
    slices.iter().filter(|slice| {
        slice["metadata"]["namespace"] == own["namespace"]
            && slice["metadata"]["labels"]["kubernetes.io/service-name"] == own["name"]
    })
}

/// The ready endpoints behind a port of a Service. Without one, kube-proxy takes those that are terminating and still serve.
fn backends(service: &Value, wanted: &Value, slices: &[Value]) -> Vec<SocketAddrV4> {
    let mut ready = Vec::new();
    let mut leaving = Vec::new();

    for slice in slices_of(service, slices) {
        let target =
            list(&slice["ports"]).iter().find(|port| text(&port["name"]) == text(&wanted["name"])).and_then(port);
        for endpoint in list(&slice["endpoints"]) {
            let address =
                text(&endpoint["addresses"][0]).parse().ok().zip(target).map(|(ip, port)| SocketAddrV4::new(ip, port));
            let conditions = &endpoint["conditions"];

            if conditions["ready"] != false {
                ready.extend(address);
            } else if conditions["serving"] == true && conditions["terminating"] == true {
                leaving.extend(address);
            }
        }
    }
    if ready.is_empty() { leaving } else { ready }
}

/// The variables of one Service, with those of Docker's links, as in `pkg/kubelet/envvars`.
fn variables_of(name: &str, address: Ipv4Addr, ports: &[Value]) -> Vec<(String, String)> {
    let spelled = |name: &str| name.to_uppercase().replace('-', "_");
    let mut all = vec![("SERVICE_HOST".to_owned(), address.to_string())];

    for (index, own) in ports.iter().enumerate() {
        let number = own["port"].to_string();
        let url = format!("tcp://{address}:{number}");
        if index == 0 {
            all.extend([("SERVICE_PORT".into(), number.clone()), ("PORT".into(), url.clone())]);
        }
        if let Some(name) = own["name"].as_str().filter(|name| !name.is_empty()) {
            all.push((format!("SERVICE_PORT_{}", spelled(name)), number.clone()));
        }

        let link = [("", url), ("_PROTO", "tcp".into()), ("_PORT", number.clone()), ("_ADDR", address.to_string())];
        all.extend(link.map(|(end, value)| (format!("PORT_{number}_TCP{end}"), value)));
    }
    all.into_iter().map(|(end, value)| (format!("{}_{end}", spelled(name)), value)).collect()
}

/// A Service that has an address.
pub struct Service {
    pub address: Ipv4Addr,
    pub ports: Vec<u16>,
    /// The hosts of the pods that it has ever selected.
    pub pods: Vec<String>,
}

impl Network {
    /// By `NAME` or `NAME.NAMESPACE`.
    pub fn service(&self, name: &str, directory: &Directory) -> Option<Service> {
        let address = *self.names.get(name).or_else(|| self.names.get(&format!("{name}.default")))?;
        let (service, _) = self.services.iter().find(|(_, own)| *own == address)?;

        Some(Service {
            address,
            ports: list(&service["spec"]["ports"]).iter().filter_map(port).collect(),
            pods: directory.hosts_of(&Peer::Address(address)),
        })
    }

    fn publish(&self, sim: &Sim, name: &str) {
        let own = self.names.get(name).map(|address| vec![IpAddr::V4(*address)]);
        sim.lab().world.set_dns(name, own.as_ref().or_else(|| self.records.get(name)).map_or(&[], Vec::as_slice));
    }

    /// Passes on what the DNS server has learned.
    pub fn take_records(&mut self, sim: &Sim, plane: &Plane) {
        for (name, addresses) in plane.take_records() {
            self.records.insert(name.clone(), addresses);
            self.publish(sim, &name);
        }
    }

    pub fn update(&mut self, sim: &Sim, plane: &Plane, directory: &Directory) {
        let [services, slices, policies] =
            ["services", "endpointslices", "networkpolicies"].map(|kind| plane.objects(kind));
        let [pods, namespaces] =
            ["pods", "namespaces"].map(|kind| if policies.is_empty() { Vec::new() } else { plane.objects(kind) });
        let all = [services, slices, policies, pods, namespaces];
        if all.iter().flatten().map(Arc::as_ptr).eq(self.seen.iter().map(Arc::as_ptr)) {
            return;
        }
        self.seen = all.concat();
        let [services, slices, policies, pods, namespaces] =
            all.map(|objects| Vec::from_iter(objects.iter().map(|object| object.value.clone())));
        self.set_services(sim, services.clone());

        directory.services.take();
        for service in &services {
            let address = self.services.iter().find(|(own, _)| own == service).map(|(_, address)| *address);
            directory.add_service(service, address, &slices);
        }

        let mut table = BTreeMap::new();
        for (service, address) in &self.services {
            let ports = list(&service["spec"]["ports"]).iter();
            table
                .extend(ports.filter_map(|own| {
                    Some((SocketAddrV4::new(*address, port(own)?), backends(service, own, &slices)))
                }));
        }
        table.extend(plane.as_real().map(|real| (SocketAddrV4::new(API, 443), vec![real.endpoint])));

        let policies = (!policies.is_empty()).then_some(Policies { policies, pods, namespaces });
        sim.lab().world.as_glass().inspect(|glass| {
            glass.network(|net, _| {
                net.set_backends(table);
                net.set_policy(policies.map(|policies| Arc::new(move |from, to| policies.allow(from, to)) as _));
            });
        });
    }

    fn set_services(&mut self, sim: &Sim, services: Vec<Value>) {
        let before = std::mem::take(&mut self.names);
        self.services.clear();
        self.names.insert("kubernetes.default.svc.cluster.local".into(), API);

        for service in services
            .into_iter()
            .filter(|own| own["spec"]["clusterIP"] != "None" && own["spec"]["type"] != "ExternalName" && is_tcp(own))
        {
            let (own, next) =
                (&service["metadata"], Ipv4Addr::from_bits(FIRST.to_bits() + self.addresses.len() as u32));
            let address = *self
                .addresses
                .entry(text(&own["uid"]).into())
                .or_insert(text(&service["spec"]["clusterIP"]).parse().unwrap_or(next));
            let name = format!("{}.{}", text(&own["name"]), text(&own["namespace"]));
            self.names.extend(["", ".svc", ".svc.cluster.local"].map(|end| (format!("{name}{end}"), address)));
            self.services.push((service, address));
        }
        before.keys().chain(self.names.keys()).for_each(|name| self.publish(sim, name));
    }

    /// The variables in which a kubelet tells a pod of the API, and of the Services in its namespace.
    pub fn variables(&self, pod: &Value) -> Vec<(String, String)> {
        let mut all = variables_of("kubernetes", API, &[serde_json::json!({"name": "https", "port": 443})]);

        for (service, address) in self.services.iter().filter(|_| pod["spec"]["enableServiceLinks"] != false) {
            if service["metadata"]["namespace"] == pod["metadata"]["namespace"] {
                all.extend(variables_of(text(&service["metadata"]["name"]), *address, list(&service["spec"]["ports"])));
            }
        }
        all
    }
}
