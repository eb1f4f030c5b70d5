//! Moves what containers do from the lanes of their nodes to those of their pods: the calls of applications and of FUSE processes,
//! and the logs and the messages of real Alluxio.
//!
//! The containers use their node's network, so the trace names only the node. It also tells which task runs, and who has spawned it.

use std::collections::BTreeMap;

use crate::deployment::kubernetes::POD_CALL;
use crate::oracle::history::Asker;
use crate::scenario::{PlannedHost, Role, Scenario};
use crate::trace::written::Line;

pub struct Lanes {
    hosts: Vec<PlannedHost>,
    is_real_alluxio: bool,
    /// The lane of each task of a pod.
    tasks: BTreeMap<String, String>,
    /// That of the task that runs, or of the process that starts.
    current: Option<String>,
    /// By connection and node.
    sockets: BTreeMap<(String, String), String>,
}

impl Lanes {
    pub fn new(scenario: &Scenario) -> Self {
        Self {
            hosts: scenario.hosts(),
            is_real_alluxio: scenario.upstream.is_some(),
            tasks: BTreeMap::new(),
            current: None,
            sockets: BTreeMap::new(),
        }
    }

    /// The lane of a process that is called `POD/CONTAINER`.
    fn of_process(&self, node: &str, name: &str) -> Option<String> {
        let (pod, container) = name.split_once('/')?;
        let is_it = |host: &&PlannedHost| match host.role {
            Role::Fuse => container == "alluxio-fuse" && host.node.as_deref() == Some(node),
            _ => host.name == pod,
        };
        self.hosts.iter().find(is_it).map(|host| host.name.clone())
    }

    fn fuse_on(&self, node: &str) -> Option<&str> {
        let fuse = self.hosts.iter().find(|host| host.role == Role::Fuse && host.node.as_deref() == Some(node))?;
        Some(&fuse.name)
    }

    /// Follows a line of the trace. Returns the line with other hosts, if it belongs to a pod.
    pub fn moved(&mut self, text: &str) -> Option<String> {
        let Line { host, what, rest, .. } = Line::read(text)?;
        let node = host?;
        let (time, _) = text.split_once(' ')?;
        let (first, others) = rest.split_once(' ').unwrap_or((rest, ""));

        match what {
            POD_CALL => return Some(format!("{time} {first} op {rest}")),
            "op" if Asker::names_a_mount(rest) => return Some(format!("{time} {} op {rest}", self.fuse_on(node)?)),
            _ if !self.is_real_alluxio => {}
            "boot" => self.current = self.of_process(node, others),
            "poll" => self.current = self.tasks.get(first).cloned(),
            "spawn" => _ = self.tasks.insert(first.into(), self.current.clone()?),
            "end" => _ = self.tasks.remove(first),
            "exit" => self.current = None,
            "log" => return Some(format!("{time} {} log {rest}", self.current.as_ref()?)),
            "net" => return self.message(node, first, others).map(|line| format!("{time} {line}")),
            _ => {}
        }
        None
    }

    /// A message within one node stays on that node's lane: the trace does not tell its direction.
    fn message(&mut self, node: &str, kind: &str, rest: &str) -> Option<String> {
        let (peer, rest) = rest.split_once(' ').filter(|(peer, _)| *peer != node)?;
        let (connection, _) = rest.split_once(' ')?;
        let socket = |host: &str| (connection.to_owned(), host.to_owned());

        // These two happen in a call of the socket's owner.
        if kind == "syn" || kind == "accepted" {
            self.sockets.entry(socket(node)).or_insert_with(|| self.current.as_deref().unwrap_or(node).into());
        }

        let [from, to] = [node, peer].map(|host| self.sockets.get(&socket(host)).map_or(host, String::as_str));
        Some(format!("{from} net {kind} {to} {rest}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::load;

    fn lanes() -> Lanes {
        let text = include_str!("../../../examples/alluxio/leader-crash.yaml");
        let read = |_: &str| Ok(include_bytes!("../../../examples/alluxio/manifests/three-masters.yaml").to_vec());
        Lanes::new(&load::parse("leader-crash.yaml", text.into(), &read).unwrap())
    }

    #[test]
    fn the_calls_of_a_pod_and_of_its_mount_leave_the_lane_of_their_node() {
        let mut lanes = lanes();

        for (line, want) in [
            (
                "n2 pod pod/app operation 1 begins: read /data/a",
                Some("pod/app op pod/app operation 1 begins: read /data/a"),
            ),
            ("n2 op mount 0 operation 4 begins: stat /a", Some("demo-fuse-1 op mount 0 operation 4 begins: stat /a")),
            ("n2 op mount 1000000 operation 1 begins: stat /typed", None),
            ("n2 op client 0 operation 4 begins: stat /a", None),
        ] {
            assert_eq!(lanes.moved(&format!("1.000000000 {line}")), want.map(|want| format!("1.000000000 {want}")));
        }
    }

    #[test]
    fn the_threads_of_a_container_log_and_send_on_the_lane_of_its_pod() {
        let mut lanes = Lanes { is_real_alluxio: true, ..lanes() };

        for (line, want) in [
            ("n1 boot p1 demo-master-2/alluxio-master", None),
            ("n1 spawn t1.0 main", None),
            ("n1 poll t1.0", None),
            ("n1 spawn t2.0 thread", None),
            ("n1 poll t9.0", None),
            ("n1 log INFO kubelet: ready", None),
            ("n1 poll t2.0", None),
            ("n1 log INFO stdout: hello", Some("demo-master-2 log INFO stdout: hello")),
            ("n1 net syn n2 c7 0B 0", Some("demo-master-2 net syn n2 c7 0B 0")),
            ("n2 net data n1 c7 5B 0", Some("n2 net data demo-master-2 c7 5B 0")),
        ] {
            assert_eq!(lanes.moved(&format!("1.000000000 {line}")), want.map(|want| format!("1.000000000 {want}")));
        }
    }
}
