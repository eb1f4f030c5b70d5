//! Whether the network policies allow a TCP connection.

use std::net::{Ipv4Addr, SocketAddrV4};

use serde_json::Value;

use crate::plane::{list, text};

/// The objects, as JSON.
pub struct Policies {
    pub policies: Vec<Value>,
    pub pods: Vec<Value>,
    pub namespaces: Vec<Value>,
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |term: &Value| {
        let label = &labels[text(&term["key"])];
        match text(&term["operator"]) {
            "In" => list(&term["values"]).contains(label),
            "NotIn" => !list(&term["values"]).contains(label),
            "Exists" => !label.is_null(),
            _ => label.is_null(),
        }
    };
    selector["matchLabels"].as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
        && list(&selector["matchExpressions"]).iter().all(holds)
}

fn in_block(cidr: &Value, address: Ipv4Addr) -> bool {
    let block = text(cidr)
        .split_once('/')
        .and_then(|(first, bits)| Some((first.parse::<Ipv4Addr>().ok()?, bits.parse::<u32>().ok()?)));
    block.is_some_and(|(first, bits)| (first.to_bits() ^ address.to_bits()).leading_zeros() >= bits)
}

/// Whether an entry of a rule's `ports` means this port of the pod.
fn means(entry: &Value, port: u16, pod: Option<&Value>) -> bool {
    let named = pod
        .into_iter()
        .flat_map(|pod| list(&pod["spec"]["containers"]))
        .flat_map(|container| list(&container["ports"]));
    ["", "TCP"].contains(&text(&entry["protocol"]))
        && match entry["port"].as_u64() {
            Some(first) => (first..=entry["endPort"].as_u64().unwrap_or(first)).contains(&port.into()),
            None => {
                entry["port"].is_null()
                    || named.filter(|own| own["name"] == entry["port"]).any(|own| own["containerPort"] == port)
            }
        }
}

/// Whether a policy is about `Ingress` or `Egress`, with the API server's default.
fn governs(policy: &Value, direction: &str) -> bool {
    match list(&policy["spec"]["policyTypes"]) {
        [] => direction == "Ingress" || !list(&policy["spec"]["egress"]).is_empty(),
        types => types.iter().any(|own| own == direction),
    }
}

impl Policies {
    fn pod(&self, address: Ipv4Addr) -> Option<&Value> {
        self.pods.iter().find(|pod| text(&pod["status"]["podIP"]).parse() == Ok(address))
    }

    /// Whether a peer of a rule in `namespace` means this address.
    fn is_peer(&self, peer: &Value, namespace: &Value, address: Ipv4Addr) -> bool {
        let block = &peer["ipBlock"];
        if !block.is_null() {
            return in_block(&block["cidr"], address)
                && !list(&block["except"]).iter().any(|cidr| in_block(cidr, address));
        }
        let Some(own) = self.pod(address).map(|pod| &pod["metadata"]) else { return false };
        let in_namespace = match &peer["namespaceSelector"] {
            Value::Null => own["namespace"] == *namespace,
            selector => self
                .namespaces
                .iter()
                .map(|space| &space["metadata"])
                .any(|space| space["name"] == own["namespace"] && selects(selector, &space["labels"])),
        };
        in_namespace && selects(&peer["podSelector"], &own["labels"])
    }

    pub fn allow(&self, from: Ipv4Addr, to: SocketAddrV4) -> bool {
        [("Egress", "egress", "to", from, *to.ip()), ("Ingress", "ingress", "from", *to.ip(), from)].into_iter().all(
            |(direction, rules, peers, own, other)| {
                let Some(own) = self.pod(own).map(|pod| &pod["metadata"]) else { return true };
                let applies = |policy: &&Value| {
                    policy["metadata"]["namespace"] == own["namespace"]
                        && governs(policy, direction)
                        && selects(&policy["spec"]["podSelector"], &own["labels"])
                };
                let allows = |rule: &Value| {
                    let (peers, ports) = (list(&rule[peers]), list(&rule["ports"]));
                    (peers.is_empty() || peers.iter().any(|peer| self.is_peer(peer, &own["namespace"], other)))
                        && (ports.is_empty() || ports.iter().any(|entry| means(entry, to.port(), self.pod(*to.ip()))))
                };
                let mut policies = self.policies.iter().filter(applies).peekable();
                policies.peek().is_none() || policies.flat_map(|policy| list(&policy["spec"][rules])).any(allows)
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rule_admits_its_peers_and_ports_only() {
        let pod = |namespace: &str, app: &str, ip: &str| {
            let spec = json!({"containers": [{"ports": [{"name": "sql", "containerPort": 5432}]}]});
            json!({"metadata": {"namespace": namespace, "labels": {"app": app}}, "spec": spec, "status": {"podIP": ip}})
        };
        let web = json!({"matchLabels": {"app": "web"}});
        // From `web` of the same namespace, from `web` of another, and from outside.
        for (spec, want) in [
            (json!({}), [false, false, false]),
            (json!({"podSelector": web}), [true, true, true]),
            (json!({"ingress": [{}]}), [true, true, true]),
            (json!({"ingress": [{"from": [{"podSelector": web}]}]}), [true, false, false]),
            (
                json!({"ingress": [{"from": [{"podSelector": web, "namespaceSelector": {"matchLabels": {"team": "b"}}}]}]}),
                [false, true, false],
            ),
            (
                json!({"ingress": [{"from": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["172.16.0.0/12"]}}]}]}),
                [false, false, true],
            ),
            (json!({"ingress": [{"ports": [{"port": "sql"}]}]}), [true, true, true]),
            (
                json!({"ingress": [{"ports": [{"port": 1, "endPort": 5431}, {"protocol": "UDP"}]}]}),
                [false, false, false],
            ),
            (json!({"podSelector": web, "policyTypes": ["Egress"]}), [false, true, true]),
        ] {
            let policies = Policies {
                policies: vec![json!({"metadata": {"namespace": "a"}, "spec": spec})],
                pods: vec![pod("a", "db", "172.16.1.1"), pod("a", "web", "172.16.1.2"), pod("b", "web", "172.16.1.3")],
                namespaces: ["a", "b"].map(|name| json!({"metadata": {"name": name, "labels": {"team": name}}})).into(),
            };
            let allowed = ["172.16.1.2", "172.16.1.3", "10.0.0.1"]
                .map(|from| policies.allow(from.parse().unwrap(), "172.16.1.1:5432".parse().unwrap()));
            assert_eq!(allowed, want, "{spec}");
        }
    }
}
